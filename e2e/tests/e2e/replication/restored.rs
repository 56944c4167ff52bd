//! The replicas and changefeeds of a source that is restored from an older backup.

use super::servers::{Client, MySql, PATIENCE, Underpin};
use super::{BY_GTID, LEDGER};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

fn back_up(cluster: &Underpin) -> String {
    let path = cluster.nodes.servers.home(0).join("source.backup").display().to_string();
    cluster.nodes.servers.tell(0, &["backup", &path, "--without-tree"]);
    path
}

fn restore(path: &str) -> Underpin {
    let nodes = SqlServers::start_unused(1);
    nodes.servers.tell(0, &["restore", path, "--without-tree"]);
    Underpin::of(nodes)
}

/// The options that make a replica begin at the present end of the source's binlog.
fn position(source: &mut Client) -> String {
    let status = source.rows("SHOW BINARY LOG STATUS").remove(0);
    let [file, offset] = [0, 1].map(|at| String::from_utf8(status[at].clone().unwrap()).unwrap());
    format!("SOURCE_AUTO_POSITION = 0, SOURCE_LOG_FILE = '{file}', SOURCE_LOG_POS = {offset}")
}

/// One replica stops before the backup's end, and must go on. The other passes it, and must fail.
fn only_the_replica_behind_the_backup_follows(mut behind: Client, mut ahead: Client) {
    let original = Underpin::start(1);
    let mut source = original.client(0);
    source.run(LEDGER);
    for replica in [&mut behind, &mut ahead] {
        replica.follow(original.addresses[0], BY_GTID);
        replica.catch_up(&mut source);
    }
    behind.run("STOP REPLICA");
    source.book(2);
    let (backup, saved) = (back_up(&original), source.value("SELECT @@gtid_executed"));
    let saved_position = position(&mut source);
    source.book(3);
    ahead.catch_up(&mut source);
    ahead.run("STOP REPLICA");
    let lost_position = position(&mut source);

    let restored = restore(&backup);
    let mut source = restored.client(0);
    source.run("UPDATE shop.total SET amount = 100");
    source.book(4);
    ahead.follow(restored.addresses[0], BY_GTID);
    let error = wait::until("the replica to stop or go on", PATIENCE, || {
        let status = ahead.status();
        let is_unchanged = ahead.value("SELECT amount FROM shop.total") == "5";
        assert!(is_unchanged && status["Last_SQL_Error"].is_empty(), "it went on: {status:#?}");
        Some(status["Last_IO_Error"].clone()).filter(|error| !error.is_empty())
    });
    assert!(error.contains("Replica has more GTIDs than the source has"), "{error}");
    ahead.run("STOP REPLICA");
    ahead.follow(restored.addresses[0], &lost_position);
    let is_refused = |error: &String| error.contains("a backup that ends before the requested");
    wait::until("the position to be refused", PATIENCE, || {
        assert_eq!(ahead.value("SELECT amount FROM shop.total"), "5");
        ahead.status().remove("Last_IO_Error").filter(is_refused)
    });

    let added = format!("{}:1-5", source.value("SELECT @@server_uuid"));
    let executed = source.value("SELECT @@gtid_executed");
    let mut parts = Vec::from_iter(executed.split(',').map(str::trim));
    parts.sort_by_key(|part| *part == added);
    assert_eq!(parts, [&saved, &added]);
    behind.follow(restored.addresses[0], BY_GTID);
    behind.catch_up(&mut source);
    behind.run("STOP REPLICA;\nSTART REPLICA");
    source.book(1);
    behind.catch_up(&mut source);

    // The end of the backup is a valid position, and leads to the restored cluster's own file.
    assert_eq!(source.rows("SHOW BINARY LOGS").len(), 2);
    ahead.run("STOP REPLICA;\nSET GLOBAL super_read_only = OFF");
    ahead.run("DELETE FROM shop.ledger WHERE id > 2;\nUPDATE shop.total SET amount = 2");
    ahead.follow(restored.addresses[0], &saved_position);
    ahead.catch_up(&mut source);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_restored_source_does_not_use_gtids_or_positions_again() {
    let (behind, ahead) = (Underpin::start(1), Underpin::start(1));
    only_the_replica_behind_the_backup_follows(behind.client(0), ahead.client(0));
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_follows_a_restored_source_or_stops() {
    let (behind, ahead) = (MySql::start(1), MySql::start(2));
    let [first, second] = [behind.address, ahead.address].map(Client::connect);
    only_the_replica_behind_the_backup_follows(first, second);
}

fn repair_changefeed(cluster: &Underpin) -> bool {
    cluster.client(0).run("INSERT INTO shop.ledger (amount) VALUES (0)");
    repair_written_changefeed(cluster)
}

/// Creates the changefeed `ledger` again if it stops, as its error says. Returns whether it did.
/// The table must have been written since the restore.
pub fn repair_written_changefeed(cluster: &Underpin) -> bool {
    let mut copy = cluster.client(0);
    let error = wait::until("the changefeed to go on or stop", PATIENCE, || {
        let row = copy.rows("SHOW CHANGEFEEDS").remove(0);
        let [behind, error] = [3, 4].map(|at| row[at].clone().unwrap_or_default());
        (behind == b"0" || !error.is_empty()).then(|| String::from_utf8(error).unwrap())
    });
    if error.is_empty() {
        return false;
    }
    assert!(error.contains("is not in the restored tables"), "{error}");
    let first = error.rsplit_once(" FROM ").unwrap().1;
    copy.run("DROP CHANGEFEED ledger");
    cluster.nodes.servers.tell(0, &["topic", "delete", "ledger"]);
    copy.run(&format!("CREATE CHANGEFEED ledger FOR shop.ledger FROM {first}"));
    true
}

#[test]
#[ignore = "deep tier"]
fn deep_a_restored_changefeed_stops_if_its_topic_is_ahead_of_its_tables() {
    let original = Underpin::start(1);
    let mut source = original.client(0);
    source.run(LEDGER);
    source.run("CREATE CHANGEFEED ledger FOR shop.ledger FROM START");
    source.book(1);
    source.await_changefeeds();
    let level = restore(&back_up(&original));
    assert!(!repair_changefeed(&level));

    // This is what a commit between the snapshot and the reading of the topic leaves in a backup.
    let mut record = original.topic_values("ledger").remove(0);
    let gtid = record["source"]["gtid"].as_str().unwrap().to_owned();
    let (uuid, number) = gtid.split_once(':').unwrap();
    record["source"]["gtid"] = format!("{uuid}:{}", number.parse::<u64>().unwrap() + 1).into();
    original.nodes.servers.tell(0, &["topic", "produce", "ledger", &record.to_string()]);
    let restored = restore(&back_up(&original));
    let mut copy = restored.client(0);
    assert!(repair_changefeed(&restored));
    copy.await_changefeeds();
    let records = restored.topic_values("ledger");
    assert_eq!(records.last().unwrap()["after"]["amount"], 0);
    assert!(records.iter().all(|it| it["source"]["gtid"] != record["source"]["gtid"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_restored_cluster_publishes_every_change_and_can_follow_its_original() {
    let (original, is_saved) = (Underpin::start(1), AtomicBool::new(false));
    let mut source = original.client(0);
    source.run(LEDGER);
    source.run("CREATE CHANGEFEED ledger FOR shop.ledger FROM START");
    source.book(1);
    source.await_changefeeds();
    // The topic is saved after the tables, and so may be ahead of them.
    let backup = std::thread::scope(|scope| {
        scope.spawn(|| {
            (0..2000).take_while(|_| !is_saved.load(SeqCst)).for_each(|_| source.book(1))
        });
        let backup = back_up(&original);
        is_saved.store(true, SeqCst);
        backup
    });
    source.book(3);

    let restored = restore(&backup);
    let mut copy = restored.client(0);
    repair_changefeed(&restored);
    for amount in 2..22 {
        copy.run(&format!("INSERT INTO shop.ledger (amount) VALUES ({amount})"));
    }
    copy.await_changefeeds();
    let records = restored.topic_values("ledger");
    let amounts = records.iter().map(|it| it["after"]["amount"].as_i64().unwrap());
    assert_eq!(Vec::from_iter(amounts.filter(|amount| *amount > 1)), Vec::from_iter(2..22));
    let gtid = format!("{}:21", copy.value("SELECT @@server_uuid"));
    assert_eq!(records[records.len() - 1]["source"]["gtid"], gtid);

    copy.run("DELETE FROM shop.ledger WHERE amount <> 1");
    copy.follow(original.addresses[0], BY_GTID);
    copy.catch_up(&mut source);
}
