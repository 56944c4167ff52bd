//! Transactions that are too large to be held in memory, on their way through the binlog and the
//! relay log.

use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::{BY_GTID, LEDGER, mariadb, wait_for};
use std::io::{self, Read};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use underpin_e2e::cluster::Cluster;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// So many rows of [`wide_rows`] make a transaction of six pieces.
const ROWS: usize = 300;
const WIDE: &str = "CREATE TABLE shop.wide (id INT PRIMARY KEY, filler TEXT)";

/// A query for rows of 10 KB.
fn wide_rows(first: usize, count: usize) -> String {
    format!(
        "WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n + 1 < {count}) \
         SELECT n + {first} AS id, REPEAT(MD5(n), 320) AS filler FROM s"
    )
}

/// Passes connections on to a server. It ends each one when the server has sent so many bytes.
fn cutting_proxy(server: SocketAddr, bytes_max: Arc<AtomicU64>) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let pass = |from: &TcpStream, to: &TcpStream, bytes_max: u64| {
        let (from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
        std::thread::spawn(move || {
            let _ = io::copy(&mut from.take(bytes_max), &mut to);
            let _ = to.shutdown(Shutdown::Write);
        });
    };
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            if let Ok(server) = TcpStream::connect(server) {
                pass(&client, &server, u64::MAX);
                pass(&server, &client, bytes_max.load(SeqCst));
            }
        }
    });
    address
}

#[test]
#[ignore = "deep tier"]
fn deep_a_large_transaction_is_applied_whole_after_a_lost_connection_and_a_kill() {
    let (first, mut second) = (Underpin::start(1), Underpin::start(1));
    let (mut source, mut replica) = (first.client(0), second.client(0));
    source.run(&format!("{LEDGER};\n{WIDE};\nCREATE CHANGEFEED wide FOR shop.wide"));
    let bytes_max = Arc::new(AtomicU64::new(2_500_000));
    replica.follow(cutting_proxy(first.addresses[0], Arc::clone(&bytes_max)), BY_GTID);
    replica.await_total(&mut source);
    let mut holder = second.client(0);
    holder.run("BEGIN;\nSELECT * FROM shop.total FOR SHARE");
    let start = source.rows("SHOW BINARY LOG STATUS").remove(0);
    let rows = wide_rows(0, ROWS);
    source.run(&format!(
        "BEGIN;\nINSERT INTO shop.wide {rows};\nUPDATE shop.total SET amount = 1;\nCOMMIT"
    ));

    wait::until("a lost connection", PATIENCE, || {
        (replica.status()["Last_IO_Errno"] != "0").then_some(())
    });
    bytes_max.store(u64::MAX, SeqCst);
    wait::until("the applier to wait with its last piece", PATIENCE, || {
        replica.rows("SELECT * FROM performance_schema.data_lock_waits").pop()
    });
    assert_eq!(replica.value("SELECT COUNT(*) FROM shop.wide"), "0");
    second.nodes.servers.kill(0);
    second.nodes.servers.start(0);
    second.client(0).catch_up(&mut source);

    source.await_changefeeds();
    let ids = first.topic_values("wide").into_iter().map(|it| it["after"]["id"].as_u64().unwrap());
    let mut ids = Vec::from_iter(ids);
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(0..ROWS as u64));

    // Its events follow each other up to the end of the binlog, also from one in the middle.
    let list =
        |from: &_| format!("SHOW BINLOG EVENTS IN '{}' FROM {}", text(&start[0]), text(from));
    let (events, end) = (source.rows(&list(&start[1])), source.rows("SHOW BINARY LOG STATUS"));
    assert!(events.windows(2).all(|pair| pair[0][4] == pair[1][1]));
    assert_eq!((&events[0][1], &events[events.len() - 1][4]), (&start[1], &end[0][1]));
    let later = &events[events.len() * 2 / 3..];
    assert_eq!(source.rows(&list(&later[0][1])), later);
}

#[test]
#[ignore = "deep tier"]
fn deep_savepoints_xa_and_definitions_reach_across_the_pieces_of_a_transaction() {
    let (maria, underpin) = (mariadb(), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let [one, two, three] = [0, ROWS, 2 * ROWS].map(|first| wide_rows(first, ROWS / 2));
    source.run(&format!(
        "{LEDGER};\n{WIDE};\nUSE shop;\nCREATE TABLE plain (a INT) ENGINE = MyISAM;
        CREATE TABLE heap (id INT, filler TEXT) {};
        BEGIN;\nINSERT INTO wide VALUES (-1, '');\nSAVEPOINT s;\nINSERT INTO wide {one};
        INSERT INTO plain VALUES (1);\nROLLBACK TO s;\nCOMMIT;
        XA START 'a';\nINSERT INTO wide {two};\nXA END 'a';\nXA PREPARE 'a';\nXA COMMIT 'a';
        XA START 'a';\nINSERT INTO wide {three};\nXA END 'a';\nXA PREPARE 'a';\nXA ROLLBACK 'a'",
        wide_rows(0, ROWS)
    ));
    source.book(1);
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);

    replica.catch_up(&mut source);

    // The source keeps the row of the first statement, which the last piece seems to take back.
    let long = |id| format!("INSERT INTO wide VALUES ({id}, LEFT('{}', 1))", "x".repeat(200_000));
    let statements = Vec::from_iter((1000..1010).map(long)).join(";\n");
    source.run(&format!(
        "SET binlog_format = STATEMENT;\nBEGIN;\nINSERT INTO wide VALUES (-2, '');\nSAVEPOINT s;
        INSERT INTO plain VALUES (2);\n{statements};\nROLLBACK TO s;\nCOMMIT"
    ));
    wait_for(&mut replica, "Last_SQL_Errno", "1235");
    let error = &replica.status()["Last_SQL_Error"];
    assert!(error.contains("rolling back a statement event on shop.plain"), "{error}");
    assert_eq!(replica.value("SELECT COUNT(*) FROM shop.wide WHERE id = -2"), "0");
}

#[test]
fn a_table_is_made_from_more_rows_than_a_statement_may_keep_in_memory() {
    let nodes = SqlServers::start_with(1, "[sql]\nquery_memory = \"4 MiB\"\n");
    let underpin = Underpin::of(nodes);
    let mut client = underpin.client(0);
    let rows = wide_rows(1, 2 * ROWS);
    client.run(&format!(
        "CREATE DATABASE d;\nCREATE TABLE d.t (place INT AUTO_INCREMENT PRIMARY KEY) {rows}"
    ));
    assert_eq!(client.0.affected_rows(), 2 * ROWS as u64);
    let right = "SELECT COUNT(*) FROM d.t WHERE place = id AND filler = REPEAT(MD5(id - 1), 320)";
    assert_eq!(client.value(right), (2 * ROWS).to_string());
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replica_needs_little_memory_for_a_large_transaction_of_mysql() {
    const GROWTH_MIB_MAX: u64 = 600;
    // The caches of the storage would otherwise take their share of the whole machine.
    let nodes = SqlServers::start_with(1, "[storage]\nmemory_bytes = \"256 MiB\"\n");
    let (mysql, underpin) = (MySql::start(1), Underpin::of(nodes));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nSET cte_max_recursion_depth = 1000000;
        CREATE TABLE many (id INT PRIMARY KEY, k INT, c CHAR(120), pad CHAR(60), KEY (k));\n{WIDE}"
    ));
    replica.follow(mysql.address, BY_GTID);
    replica.await_total(&mut source);
    let process = underpin.nodes.servers.process(0).unwrap();
    let narrow = "INSERT INTO many WITH RECURSIVE s (n) AS \
        (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 340000) \
        SELECT n, n % 1000, LEFT(SHA2(n, 512), 120), LEFT(SHA2(n, 256), 60) FROM s";
    let compressed = format!(
        "SET binlog_transaction_compression = ON;\nINSERT INTO wide {}",
        wide_rows(0, 6_400)
    );
    for (name, statements) in [("narrow rows", narrow), ("compressed wide rows", &compressed)] {
        let before = process.fact("VmRSS");
        process.forget_peak();
        source.run(statements);
        source.book(1);
        replica.await_total(&mut source);
        let growth = process.fact("VmHWM").saturating_sub(before) >> 10;
        println!("66 MB of {name}: the replica has grown from {} by {growth} MiB", before >> 10);
        assert!(growth < GROWTH_MIB_MAX, "{name} took {growth} MiB");
    }
    for sums in
        ["SUM(CRC32(CONCAT(id, k, c, pad))) FROM shop.many", "SUM(CRC32(filler)) FROM shop.wide"]
    {
        let query = format!("SELECT COUNT(*), {sums}");
        assert_eq!(replica.rows(&query), source.rows(&query));
    }
}
