//! How a replica finds the rows of tables without a primary key.

use super::servers::{Client, Underpin, text};
use super::{BY_GTID, LEDGER, mariadb, wait_for};
use std::time::Instant;
use underpin_e2e::metrics::Metrics;

/// Large transactions, each with the table that it changes and how often it may read that.
const TRANSACTIONS: [(&str, f64, &str); 7] = [
    ("heap", 2.0, "UPDATE heap SET a = a + 1"),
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

fn examined(underpin: &Underpin) -> f64 {
    Metrics::of(underpin.nodes.servers.http(0)).unwrap().value("underpin_sql_rows_examined_total")
}

/// Runs a script on MariaDB, and returns how many rows its replica reads to apply it.
fn rows_examined(source: &mut Client, replica: &Underpin, script: &str) -> f64 {
    let before = examined(replica);
    source.run(script);
    let end = source.rows("SHOW MASTER STATUS").remove(0);
    wait_for(&mut replica.client(0), "Exec_Source_Log_Pos", &text(&end[1]));
    examined(replica) - before
}

#[test]
fn changes_of_a_table_without_an_index_take_one_scan_and_not_one_for_each_row() {
    const ROWS: f64 = 900.0;
    let (maria, underpin) = (mariadb(), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!(
        "{LEDGER};\nCREATE TABLE shop.heap (a INT);
        INSERT INTO shop.heap WITH RECURSIVE s (n) AS
            (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {ROWS}) SELECT n FROM s"
    ));
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    // In this order, a scan for each row would read all rows before it.
    let script = "UPDATE shop.heap SET a = -a ORDER BY a DESC;\nDELETE FROM shop.heap ORDER BY a";
    let scans = rows_examined(&mut source, &underpin, script) / ROWS;
    assert!((1.0..5.0).contains(&scans), "{scans} scans");
    assert_eq!(replica.value("SELECT COUNT(*) FROM shop.heap"), "0");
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
#[ignore = "deep tier"]
fn deep_a_large_transaction_takes_a_few_scans_and_not_one_for_each_piece() {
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

/// A column's type, and two different values of it that are equal or have the same text.
const TWINS: [(&str, &str, &str); 9] = [
    ("FLOAT", "0", "-0e0"),
    ("DOUBLE", "0", "-0e0"),
    ("JSON", "JSON_ARRAY(1.0)", "JSON_ARRAY(1.00)"),
    ("JSON", "JSON_ARRAY(1.5)", "JSON_ARRAY(1.5e0)"),
    ("JSON", "JSON_ARRAY(1)", "JSON_ARRAY(CAST(1 AS UNSIGNED))"),
    ("JSON", "JSON_ARRAY('2020-01-01')", "JSON_ARRAY(DATE'2020-01-01')"),
    ("JSON", "JSON_ARRAY('base64:type15:YQ==')", "JSON_ARRAY(x'61')"),
    ("ENUM('', 'a')", "1", "0"),
    ("SET('', 'a')", "0", "1"),
];

#[test]
fn of_two_equal_rows_in_different_forms_the_right_one_is_changed() {
    let (first, second) = (Underpin::start(1), Underpin::start(1));
    let (mut source, mut replica) = (first.client(0), second.client(0));
    source.run(&format!("{LEDGER};\nUSE shop;\nSET sql_mode = ''"));
    source.book(1);
    replica.follow(first.addresses[0], BY_GTID);
    for (number, (ty, one, other)) in TWINS.into_iter().enumerate() {
        let form = match ty {
            "JSON" => "CONCAT(v, JSON_TYPE(v->'$[0]'))",
            "FLOAT" | "DOUBLE" => "CONCAT(v)",
            _ => "v + 0",
        };
        source.run(&format!(
            "CREATE TABLE t{number} (n INT, v {ty});
            INSERT INTO t{number} VALUES (1, {one}), (1, {other}), (2, {other}), (2, {one})"
        ));
        let forms = source.rows(&format!("SELECT {form} FROM t{number} WHERE n = 1"));
        let [one, other] = [0, 1].map(|at| text(&forms[at][0]));
        assert_ne!(one, other, "{ty}");
        // Each statement means the later one of two rows.
        source.run(&format!(
            "DELETE FROM t{number} WHERE n = 1 AND {form} = '{other}';
            UPDATE t{number} SET n = 3 WHERE n = 2 AND {form} = '{one}'"
        ));
        source.book(1);
        replica.await_total(&mut source);
        let rows = replica.rows(&format!("SELECT {form} FROM shop.t{number} ORDER BY n"));
        let seen = Vec::from_iter(rows.iter().map(|row| text(&row[0])));
        assert_eq!(seen, [&one[..], &other, &one], "{ty}");
    }
}

#[test]
fn rows_whose_documents_a_dump_has_changed_take_a_few_scans() {
    const ROWS: usize = 200;
    let (first, second) = (Underpin::start(1), Underpin::start(1));
    let (mut source, mut replica) = (first.client(0), second.client(0));
    let (string, date) = ("JSON_ARRAY('2020-01-01')", "JSON_ARRAY(DATE'2020-01-01')");
    let rows = Vec::from_iter((1..=ROWS).map(|n| format!("({}, {string})", n / 2))).join(",");
    // Only the last row has its type on both sides.
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nCREATE TABLE t (n INT, j JSON);\nINSERT INTO t VALUES {rows};
        SET sql_log_bin = 0;\nUPDATE t SET j = {date};\nSET sql_log_bin = 1;
        INSERT INTO t VALUES (-1, {string}), (-1, {date})"
    ));
    source.book(1);
    replica.follow(first.addresses[0], BY_GTID);
    replica.await_total(&mut source);
    let before = examined(&second);
    source.run("UPDATE t SET n = n + 1000 WHERE JSON_TYPE(j->'$[0]') = 'DATE' ORDER BY n DESC");
    source.book(1);
    replica.await_total(&mut source);
    let scans = (examined(&second) - before) / ROWS as f64;
    assert!((1.0..4.0).contains(&scans), "{scans} scans");
    let query = "SELECT n, JSON_TYPE(j->'$[0]') FROM shop.t ORDER BY n";
    assert_eq!(replica.rows(query), source.rows(query));
}
