//! A row and a value of 16 MiB, on every way that data takes.

use super::BY_GTID;
use super::servers::{Client, MySql, PATIENCE, Underpin};
use mysql::prelude::Queryable;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};
use underpin_e2e::cluster::Cluster;
use underpin_e2e::place::Folder;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

const BYTES: usize = 16 << 20;
const SCHEMA: &str = "CREATE DATABASE d;\nCREATE TABLE d.small (n INT PRIMARY KEY);
CREATE TABLE d.t (n INT PRIMARY KEY, b LONGBLOB, s VARCHAR(99) DEFAULT 'beside');
INSERT INTO d.small VALUES (0)";

/// Bytes that cannot be compressed.
fn noise(seed: u64) -> Vec<u8> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let halves = std::iter::successors(Some(seed), next).map(|state| (state >> 32) as u32);
    halves.take(BYTES / 4).flat_map(u32::to_le_bytes).collect()
}

fn store(client: &mut Client, value: &[u8]) {
    let statement = "INSERT INTO d.t (n, b) VALUES (1, ?) ON DUPLICATE KEY UPDATE b = VALUES(b)";
    client.0.exec_drop(statement, (value,)).unwrap();
}

fn has_row(client: &mut Client, value: &[u8]) -> bool {
    let found = client.0.exec_first::<Vec<u8>, _, _>("SELECT b FROM d.t WHERE n = 1", ());
    found.is_ok_and(|found| found.as_deref() == Some(value))
}

/// Waits until a node gives out the row and the key with this value.
fn await_both(underpin: &Underpin, node: usize, value: &[u8]) {
    let address = underpin.nodes.servers.address(node);
    wait::until("the row", PATIENCE, || has_row(&mut underpin.client(node), value).then_some(()));
    assert!(resp::ask_patiently(address, &["GET", "large"]) == Reply::Bulk(value.to_vec()));
}

/// Runs `work` beside a client of small requests, and prints how long those have taken.
fn beside_small_requests(underpin: &Underpin, work: impl FnOnce()) {
    let (is_done, mut sql) = (AtomicBool::new(false), underpin.client(0));
    let mut keys = Conn::open(underpin.nodes.servers.address(0), PATIENCE).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut times = Vec::new();
            while !is_done.load(SeqCst) {
                let began = Instant::now();
                match times.len() % 2 {
                    0 => drop(keys.repeated(&["SET", "small", "1"])),
                    _ => sql.run("UPDATE d.small SET n = n + 1"),
                }
                times.push(began.elapsed());
                std::thread::sleep(Duration::from_millis(10));
            }
            times.sort();
            println!("{} small writes, p99 {:?}", times.len(), times.get(times.len() * 99 / 100));
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_done.store(true, SeqCst);
        result.unwrap();
    });
}

#[test]
fn a_row_and_a_string_have_up_to_16_mib() {
    let underpin = Underpin::start(1);
    let mut client = underpin.client(0);
    let mut keys = Conn::open(underpin.nodes.servers.address(0), PATIENCE).unwrap();
    client.run(&format!("{SCHEMA};\nINSERT INTO d.t (n, b) VALUES (1, REPEAT('x', {BYTES}))"));
    assert_eq!(client.error("UPDATE d.t SET b = CONCAT(b, REPEAT('y', 65536))"), 1118);
    let value = vec![b'x'; BYTES];
    keys.accepted(&[b"SET", &b"large"[..], &value]);
    await_both(&underpin, 0, &value);
    keys.accepted(&["SETBIT", "large", "7", "1"]);
    keys.accepted(&[b"EVAL", &b"return redis.call('SET', 'copy', ARGV[1])"[..], b"0", &value]);
    let longer = [&value[..], b"x"].concat();
    for words in [[b"SET", &b"k"[..], &longer], [b"SADD", &b"k"[..], &value[..5 << 20]]] {
        assert!(matches!(keys.call(&words).unwrap(), Reply::Error(_)));
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_row_and_a_value_of_16_mib_survive_a_snapshot_a_kill_a_backup_the_archive_and_a_replica() {
    let (mysql, mut underpin, folder) = (MySql::start(1), Underpin::start(3), Folder::new("large"));
    let [backup, archive] = ["backup", "archive"].map(|it| folder.join(it).display().to_string());
    let (mut writer, mut reader) = (underpin.client(1), underpin.client(2));
    let mut keys = Conn::open(underpin.nodes.servers.address(1), PATIENCE).unwrap();
    let (old, new) = (noise(1), noise(2));
    writer.run(SCHEMA);
    // The old versions lie in another shard than the rows.
    underpin.nodes.split_sql_shard_at(0, b"u");
    let mut replica = Client::connect(mysql.address);
    replica.follow(underpin.addresses[1], BY_GTID);
    underpin.nodes.servers.tell(0, &["archive", "run", &archive, "--once"]);
    beside_small_requests(&underpin, || {
        store(&mut writer, &old);
        keys.repeated(&[b"SET", &b"large"[..], &old]);
        reader.run("START TRANSACTION WITH CONSISTENT SNAPSHOT");
        store(&mut writer, &new);
        keys.repeated(&[b"SET", &b"large"[..], &new]);
        assert!(has_row(&mut reader, &old));
        reader.run("COMMIT");
    });
    println!("{}", underpin.nodes.servers.tell(0, &["archive", "run", &archive, "--once"]));
    wait::until("MySQL's row", PATIENCE, || {
        let status = replica.status();
        assert_eq!(status["Last_SQL_Error"], "", "{status:?}");
        has_row(&mut replica, &new).then_some(())
    });

    // The row moves to another shard.
    let shards = underpin.nodes.sql_shards(0).len();
    underpin.nodes.split_sql_shard_at(0, b"dt");
    wait::until("the split", PATIENCE, || {
        (underpin.nodes.sql_shards(0).len() > shards).then_some(())
    });
    (0..3).for_each(|node| underpin.nodes.servers.kill(node));
    (0..3).for_each(|node| Cluster::start(&mut underpin.nodes.servers, node));
    await_both(&underpin, 2, &new);
    underpin.nodes.servers.tell(0, &["backup", &backup]);
    drop((underpin, mysql));
    for restore in [&["restore", &backup][..], &["archive", "restore", &archive, "--time=latest"]] {
        let restored = Underpin::of(SqlServers::start_unused(1));
        restored.nodes.servers.tell(0, &[restore, &["--without-tree"]].concat());
        await_both(&restored, 0, &new);
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_row_of_16_mib_is_imported_and_followed() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(SCHEMA);
    store(&mut source, &noise(1));
    let options = super::migration::source_options(mysql.address);
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {options};\nCOPY FROM REPLICATION SOURCE"));
    assert!(has_row(&mut replica, &noise(1)));
    replica.run("START REPLICA");
    store(&mut source, &noise(2));
    replica.run("SWITCHOVER");
    assert!(has_row(&mut replica, &noise(2)));
}
