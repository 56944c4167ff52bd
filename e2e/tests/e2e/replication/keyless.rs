//! How a replica finds the rows of tables without a primary key.

use super::servers::{Client, Underpin, text};
use super::{BY_GTID, LEDGER, mariadb, wait_for};
use std::time::Instant;
use underpin_e2e::metrics::Metrics;

/// Large transactions, each with the table that it changes and how often it may read that.
const TRANSACTIONS: [(&str, f64, &str); 6] = [
    ("heap", 2.1, "UPDATE heap SET a = a + 1 ORDER BY a DESC"),
    ("sided", 2.1, "UPDATE sided SET a = a + 1 ORDER BY MD5(a)"),
    // The replica's notes of the rows are wrong after the rollback, and after the statement event.
    (
        "heap",
        3.1,
        "BEGIN;\nINSERT INTO heap VALUES (-1, 0, '');
        SAVEPOINT s;\nUPDATE heap SET a = a + 1;\nINSERT INTO plain VALUES (1);\nROLLBACK TO s;
        UPDATE heap SET a = a + 1 ORDER BY a DESC;\nCOMMIT",
    ),
    (
        "heap",
        3.1,
        "SET binlog_format = MIXED;\nBEGIN;\nUPDATE heap SET a = a + 1 WHERE LENGTH(UUID());
        UPDATE heap SET a = a + 1;\nUPDATE heap SET a = a + 1 WHERE LENGTH(UUID()) ORDER BY a DESC;
        COMMIT;\nSET binlog_format = ROW",
    ),
    // It changes only the first half.
    ("heap", 0.6, "DELETE FROM heap LIMIT HALF"),
    // The second statement looks for the rows that the first has written.
    (
        "sided",
        2.1,
        "BEGIN;\nUPDATE sided SET a = a DIV 100 ORDER BY MD5(a);
        DELETE FROM sided WHERE side = 1 ORDER BY a DESC;\nCOMMIT",
    ),
];

/// Runs a script on MariaDB, and returns how many rows its replica reads to apply it.
fn rows_examined(source: &mut Client, replica: &Underpin, script: &str) -> f64 {
    let examined = || {
        let metrics = Metrics::of(replica.nodes.servers.http(0)).unwrap();
        metrics.value("underpin_sql_rows_examined_total")
    };
    let before = examined();
    source.run(script);
    let end = source.rows("SHOW MASTER STATUS").remove(0);
    wait_for(&mut replica.client(0), "Exec_Source_Log_Pos", &text(&end[1]));
    examined() - before
}

fn check_scans(rows: usize, filler_bytes: usize) {
    let (maria, underpin) = (mariadb(), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    // Each value of the index has half of the rows.
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nSET binlog_format = ROW, max_recursive_iterations = {rows};
        CREATE TABLE plain (a INT) ENGINE = MyISAM;
        CREATE TABLE heap (a INT, side INT, filler TEXT);
        CREATE TABLE sided (a INT, side INT, filler TEXT, KEY (side));
        INSERT INTO heap WITH RECURSIVE s (n) AS
            (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n + 1 < {rows})
            SELECT n DIV 3, n % 2, REPEAT('x', {filler_bytes}) FROM s;
        INSERT INTO sided SELECT * FROM heap"
    ));
    source.book(1);
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    for (table, scans_max, transaction) in TRANSACTIONS {
        let (script, began) =
            (transaction.replace("HALF", &(rows / 2).to_string()), Instant::now());
        let scans = rows_examined(&mut source, &underpin, &script) / rows as f64;
        println!("{rows} rows: {scans:.2} scans in {:.1?}", began.elapsed());
        assert!((0.4..scans_max).contains(&scans), "{scans} scans for {transaction}");
        let query =
            format!("SELECT a, side, COUNT(*) FROM shop.{table} GROUP BY 1, 2 ORDER BY 1, 2");
        assert!(replica.rows(&query) == source.rows(&query), "the rows differ: {transaction}");
    }
}

#[test]
fn a_large_transaction_takes_a_few_scans_and_not_one_for_each_piece() {
    check_scans(400, 10_000);
}

#[test]
#[ignore = "deep tier"]
fn deep_ten_times_the_rows_take_no_more_scans() {
    check_scans(3_000, 500);
    check_scans(30_000, 500);
}

#[test]
fn a_row_that_a_cascade_has_changed_is_found_through_the_index_of_its_foreign_key() {
    const ROWS: usize = 60;
    let (maria, underpin) = (mariadb(), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let ids = Vec::from_iter((1..=ROWS).map(|id| format!("({id})"))).join(",");
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nSET binlog_format = ROW;\nCREATE TABLE parent (id INT PRIMARY KEY);
        CREATE TABLE child (a INT, same INT, n INT, KEY (same),
            FOREIGN KEY (a) REFERENCES parent (id) ON UPDATE CASCADE);
        INSERT INTO parent VALUES {ids};\nINSERT INTO child SELECT id, 0, 0 FROM parent"
    ));
    source.book(1);
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    let change = |id| {
        format!(
            "UPDATE parent SET id = -id WHERE id = {id};\nUPDATE child SET n = 1 WHERE a = -{id}"
        )
    };
    let changes = Vec::from_iter((1..=ROWS).map(change)).join(";\n");
    let examined = rows_examined(&mut source, &underpin, &format!("BEGIN;\n{changes};\nCOMMIT"));
    assert!(examined < 4.0 * ROWS as f64, "{examined} rows were read");
    let query = "SELECT * FROM shop.child ORDER BY a";
    assert_eq!(replica.rows(query), source.rows(query));
}

#[test]
fn of_two_equal_rows_in_different_forms_the_right_one_is_changed() {
    let (first, second) = (Underpin::start(1), Underpin::start(1));
    let (mut source, mut replica) = (first.client(0), second.client(0));
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nCREATE TABLE twins (f FLOAT, d DOUBLE, j JSON);
        INSERT INTO twins VALUES (0, 1, NULL), (-0e0, 1, NULL), (1, 0, NULL), (1, -0e0, NULL),
            (1, 1, JSON_ARRAY(1.0)), (1, 1, JSON_ARRAY(1.00))"
    ));
    source.book(1);
    replica.follow(first.addresses[0], BY_GTID);
    replica.await_total(&mut source);
    for second_twin in ["CONCAT(f) = '-0'", "CONCAT(d) = '-0'", "CONCAT(j) = '[1.00]'"] {
        source.run(&format!("DELETE FROM twins WHERE {second_twin}"));
        assert_eq!(source.0.affected_rows(), 1, "{second_twin}");
        source.book(1);
        replica.await_total(&mut source);
    }
    let query = "SELECT CONCAT_WS(' ', f, d, j) FROM shop.twins ORDER BY 1";
    assert_eq!(replica.rows(query), source.rows(query));
}
