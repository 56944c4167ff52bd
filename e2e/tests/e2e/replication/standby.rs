//! A cluster as the standby of another server: switchover, promotion, and forwarded writes.

use super::servers::{Client, MySql, PATIENCE, Underpin};
use super::{BY_GTID, LEDGER, READ_ONLY, mariadb, switch_over};
use mysql::prelude::Queryable;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Instant;
use underpin_e2e::cluster::Cluster;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

#[test]
fn a_switchover_reverses_the_direction_and_a_lost_source_is_replaced() {
    let (first, mut second) = (Underpin::start(1), Underpin::start(1));
    let (mut one, mut two) = (first.client(0), second.client(0));
    one.run(LEDGER);
    two.follow(first.addresses[0], BY_GTID);
    one.run("CREATE SQL SECURITY DEFINER VIEW shop.sum AS SELECT amount FROM shop.total");
    one.book(5);
    switch_over(&mut one, &mut two);
    assert_eq!(two.rows("SHOW CREATE VIEW shop.sum"), one.rows("SHOW CREATE VIEW shop.sum"));
    one.follow(second.addresses[0], &format!("{BY_GTID}, AUTO_PROMOTE_SECONDS = 1"));
    two.run("CREATE EVENT shop.daily ON SCHEDULE EVERY 1 DAY DO DO 1");
    two.book(5);
    one.catch_up(&mut two);
    forwards_writes(&mut two, first.addresses[0]);

    let count = "SELECT COUNT(*), MAX(id) + 1 FROM shop.ledger";
    // This id lies above those that were rolled back, of which a replica knows nothing.
    two.book(1);
    let (rows, next_id): (u64, u64) = two.0.query_first(count).unwrap().unwrap();
    one.catch_up(&mut two);
    second.nodes.servers.kill(0);
    wait::until("the promotion", PATIENCE, || {
        one.rows("SHOW REPLICA STATUS").is_empty().then_some(())
    });
    one.book(1);
    assert_eq!(one.0.query_first(count).unwrap(), Some((rows + 1, next_id + 1)));
    assert_eq!(one.value("SELECT status FROM information_schema.events"), "ENABLED");
}

/// What a client of a replica can do once that forwards writes.
pub fn forwards_writes(source: &mut Client, replica: SocketAddr) {
    let mut admin = Client::connect(replica);
    assert_eq!(admin.error("DELETE FROM shop.ledger"), READ_ONLY);
    admin.run("SET GLOBAL replica_forward_writes = ON");
    let mut client = Client::connect(replica);
    client.run("USE shop;\nSET @amount = 40");
    let amount_of = |client: &mut Client, id: &str| {
        client.value(&format!("SELECT amount FROM shop.ledger WHERE id = {id}"))
    };
    for amount in 0..5 {
        client.0.exec_drop("INSERT INTO ledger (amount) VALUES (@amount + ?)", (amount,)).unwrap();
        assert_eq!(client.0.affected_rows(), 1);
        assert_eq!(amount_of(&mut client, "LAST_INSERT_ID()"), (40 + amount).to_string());
    }
    let id = client.value("SELECT LAST_INSERT_ID()");
    assert_eq!(amount_of(source, &id), "44");
    assert_eq!(client.error(&format!("INSERT INTO ledger VALUES ({id}, 0)")), 1062);

    forwards_the_session(source, &mut client);
    forwards_character_sets(source, &mut client);
    forwards_no_session_into_programs(source, &mut client);

    // A read waits for the session's own writes, and for no others.
    admin.run("STOP REPLICA SQL_THREAD");
    let set = |amount: u32| format!("UPDATE ledger SET amount = {amount} WHERE id = {id}");
    client.run(&format!("BEGIN;\n{};\nSAVEPOINT s;\n{};\nROLLBACK TO s", set(1), set(2)));
    let read = "SELECT amount, amount / 4, DATE '2024-02-29' FROM ledger WHERE id = ? FOR UPDATE";
    let row: (i32, String, mysql::Value) = client.0.exec_first(read, (&id,)).unwrap().unwrap();
    assert_eq!(row, (1, "0.2500".into(), mysql::Value::Date(2024, 2, 29, 0, 0, 0, 0)));
    client.run(&format!("SET @seen = (SELECT -amount / 4 FROM ledger WHERE id = {id})"));
    assert_eq!(client.value("SELECT @seen * 2"), "-0.500000000000000000000000000000");
    assert_eq!(amount_of(source, &id), "44");
    client.run("COMMIT;\nSET innodb_lock_wait_timeout = 1");
    assert_eq!((amount_of(source, &id), amount_of(&mut admin, &id)), ("1".into(), "44".into()));
    assert_eq!(client.error("SELECT * FROM ledger"), 1205);
    admin.run("START REPLICA");
    client.run("SET innodb_lock_wait_timeout = 180");
    assert_eq!(amount_of(&mut client, &id), "1");

    client.run(&format!("SET autocommit = 0;\n{};\nROLLBACK", set(3)));
    assert_eq!(amount_of(source, &id), "1");
    client.run(&format!("{};\nSET autocommit = 1", set(4)));
    assert_eq!(amount_of(&mut client, &id), "4");
    client.run("START TRANSACTION READ ONLY");
    assert_eq!(client.error(&set(5)), 1792);
    client.run("COMMIT");
    assert_eq!(client.error("DROP TABLE ledger"), READ_ONLY);

    // The source's account may do more than the client, and MariaDB would execute this comment.
    client.run("UPDATE ledger SET amount = 6 WHERE FALSE /*M! OR TRUE */");
    assert_eq!(client.0.affected_rows(), 0);
    admin.run("CREATE USER viewer;\nGRANT SELECT ON shop.* TO viewer");
    assert_eq!(Client::connect_as(replica, "viewer").error("DELETE FROM shop.ledger"), 1142);
    admin.run("DROP USER viewer;\nSET GLOBAL replica_forward_writes = OFF");
}

/// A variable keeps its bytes and its character set on its way to the source.
fn forwards_character_sets(source: &mut Client, client: &mut Client) {
    client.run("SET @bytes = UNHEX('C3A9'), @digits = BINARY '12', @latin = _latin1 X'E9'");
    client.run("SET @exact = _utf8mb4 'a' COLLATE utf8mb4_bin");
    for (expression, expected) in [
        ("CHAR_LENGTH(@bytes)", "2"),
        ("@digits + 1", "13"),
        ("LENGTH(@latin)", "1"),
        ("@exact = 'A'", "0"),
    ] {
        client.run(&format!("INSERT INTO ledger (amount) VALUES ({expression})"));
        let last = source.value("SELECT amount FROM shop.ledger ORDER BY id DESC LIMIT 1");
        assert_eq!(last, expected, "{expression}");
    }
}

/// On the source, a program would have the variables and the privileges of the replica's user.
fn forwards_no_session_into_programs(source: &mut Client, client: &mut Client) {
    let functions = [
        ("tenant", "RETURN @tenant"),
        ("invoked", "SQL SECURITY INVOKER RETURN 1"),
        ("indirect", "RETURN invoked()"),
        ("locking", "RETURN GET_LOCK('local', 0)"),
        ("counted", "RETURN (SELECT COUNT(*) FROM ledger)"),
    ];
    for (name, body) in functions {
        source.run(&format!("CREATE FUNCTION shop.{name}() RETURNS INT READS SQL DATA {body}"));
    }
    // The read waits for this write, and so for the functions.
    client.run("UPDATE ledger SET amount = LAST_INSERT_ID(0) WHERE id = 1;\nTABLE total");
    assert_eq!(client.value("SELECT LAST_INSERT_ID()"), "0");
    for (name, _) in &functions[..4] {
        assert_eq!(client.error(&format!("DELETE FROM ledger WHERE id = -{name}()")), 1235);
    }
    assert_eq!(client.error("SELECT locking()"), 1235);
    let catalog = "INSERT INTO ledger (amount) SELECT ID FROM information_schema.PROCESSLIST";
    assert_eq!(client.error(catalog), 1235);
    client.run("BEGIN;\nDELETE FROM ledger");
    assert_eq!(client.value("SELECT counted()"), "0");
    client.run("ROLLBACK");
}

/// A forwarded statement behaves as if the client's session were on the source.
fn forwards_the_session(source: &mut Client, client: &mut Client) {
    let count = source.value("SELECT COUNT(*) FROM shop.ledger");
    client.run("BEGIN;\nSELECT SQL_CALC_FOUND_ROWS id FROM ledger LIMIT 1");
    let found = client.value("SELECT FOUND_ROWS()");
    client.run(
        "SET auto_increment_increment = 1000, auto_increment_offset = 777, timestamp = 12345;\n\
         INSERT INTO ledger (amount) VALUES (UNIX_TIMESTAMP());\n\
         SET auto_increment_increment = 1, auto_increment_offset = 1, timestamp = DEFAULT",
    );
    let last = "FROM ledger WHERE id = LAST_INSERT_ID()";
    let row = client
        .value(&format!("SELECT CONCAT_WS(' ', id, amount, UNIX_TIMESTAMP() > amount) {last}"));
    let session = "SELECT CONCAT(CONNECTION_ID(), USER(), CURRENT_USER)";
    assert_eq!(client.value(&format!("{session} {last}")), client.value(session));
    client.run("ROLLBACK");
    let taken = client.value("SELECT GET_LOCK('job', 0)");
    let also_taken = source.value("SELECT GET_LOCK('job', 0)");
    assert_eq!([found, row, taken, also_taken], [&*count, "777 12345 1", "1", "0"]);
    assert_eq!(client.value("SELECT RELEASE_LOCK('job')"), "1");
    assert_eq!(source.value("SELECT IS_FREE_LOCK('job')"), "1");
}

#[test]
#[ignore = "deep tier"]
fn deep_writes_are_forwarded_to_mariadb_and_mysql() {
    let (maria, mysql) = (MySql::start_mariadb_with(2, &["--binlog-format=ROW"]), MySql::start(1));
    for (address, position) in
        [(maria.address, "SOURCE_AUTO_POSITION = 0"), (mysql.address, BY_GTID)]
    {
        let (mut source, underpin) = (Client::connect(address), Underpin::start(1));
        source.run(LEDGER);
        let mut replica = underpin.client(0);
        replica.follow(address, position);
        replica.catch_up(&mut source);
        forwards_writes(&mut source, underpin.addresses[0]);
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_restored_replica_goes_on_where_its_backup_was() {
    let (maria, first) = (mariadb(), Underpin::start(1));
    let mut source = Client::connect(maria.address);
    source.run(LEDGER);
    first.client(0).follow(maria.address, BY_GTID);
    first.client(0).run("CREATE CHANGEFEED ledger FOR shop.ledger FROM START");
    first.client(0).catch_up(&mut source);
    let backup = first.nodes.servers.home(0).join("replica.backup");
    let words = |verb| [verb, backup.to_str().unwrap(), "--without-tree"];
    std::thread::scope(|scope| {
        scope.spawn(|| source.book(300));
        first.nodes.servers.tell(0, &words("backup"));
    });
    let restored = SqlServers::start_unused(1);
    restored.servers.tell(0, &words("restore"));
    drop(first);
    restored.servers.tell(0, &["resume"]);
    source.book(10);
    let restored = Underpin::of(restored);
    let mut replica = restored.client(0);
    replica.catch_up(&mut source);
    assert_eq!(replica.error("DELETE FROM shop.ledger"), READ_ONLY);
    // The topic was saved after the tables, and so may be ahead of them.
    super::restored::repair_written_changefeed(&restored);
    replica.await_changefeeds();
}

/// Prints what each kind of failover means for a client that writes one row after the other.
#[test]
#[ignore = "deep tier"]
fn deep_the_time_without_writes_and_the_lost_transactions_are_reported() {
    for manner in ["switchover", "promote", "automatic"] {
        let (mut first, second) = (Underpin::start(3), Underpin::start(3));
        let (mut source, mut standby) = (first.client(0), second.client(0));
        source.run(LEDGER);
        let seconds = if manner == "automatic" { 2 } else { 0 };
        standby.follow(first.addresses[0], &format!("{BY_GTID}, AUTO_PROMOTE_SECONDS = {seconds}"));
        standby.catch_up(&mut source);
        let last_id = AtomicU64::new(0);
        let (old, new) = (first.client(1), second.client(1));
        let (acknowledged, pause) = std::thread::scope(|scope| {
            let writer = scope.spawn(|| write_through_failover([old, new], &last_id));
            wait::until("writes", PATIENCE, || (last_id.load(SeqCst) > 300).then_some(()));
            match manner {
                "switchover" => switch_over(&mut source, &mut standby),
                _ => first.nodes.servers.kill_all(),
            }
            if manner == "promote" {
                second.nodes.servers.tell(0, &["sql", "promote"]);
            }
            writer.join().unwrap()
        });
        let stored: Vec<u64> = standby.0.query("SELECT id FROM shop.ledger").unwrap();
        let lost = acknowledged.iter().filter(|id| !stored.contains(id)).count();
        let total = acknowledged.len();
        println!("{manner}: {pause:.3} s without writes, {lost} of {total} transactions lost");
        assert!(manner != "switchover" || lost == 0);
    }
}

/// Writes to the first server until that fails, and then once to the second. Returns the
/// acknowledged ids, and the seconds between the last two.
fn write_through_failover([mut old, mut new]: [Client; 2], last_id: &AtomicU64) -> (Vec<u64>, f64) {
    let insert = |client: &mut Client| {
        let id = last_id.fetch_add(1, SeqCst) + 1;
        client.0.query_drop(format!("INSERT INTO shop.ledger VALUES ({id}, 0)")).ok().map(|()| id)
    };
    let (mut acknowledged, mut last_at) = (Vec::new(), Instant::now());
    while let Some(id) = insert(&mut old) {
        acknowledged.push(id);
        last_at = Instant::now();
    }
    acknowledged.push(wait::until("a write to the standby", PATIENCE, || insert(&mut new)));
    (acknowledged, last_at.elapsed().as_secs_f64())
}
