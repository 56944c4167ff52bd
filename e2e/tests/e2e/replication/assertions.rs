//! A MySQL replica compares the generated columns that it may compute otherwise.

use super::servers::{Client, MySql, Underpin, text};
use super::{BY_GTID, LEDGER, wait_for};

/// Types with two values each. They serve as the key and as the generated column of a table.
const TYPES: &[(&str, &str)] = &[
    ("BIGINT UNSIGNED", "(0), (18446744073709551615)"),
    ("DECIMAL(30,10)", "(-0.5), (12345678901234567890.1234567891)"),
    ("FLOAT", "(0), (1.1)"),
    ("DOUBLE(9,2)", "(-1.15), (622.44)"),
    ("BIT(64)", "(0), (18446744073709551615)"),
    ("YEAR", "(0), (2024)"),
    ("CHAR(9) CHARSET latin1", "(''), ('é€')"),
    ("VARCHAR(60) CHARSET gbk", "('中'), (REPEAT('文', 50))"),
    ("VARCHAR(60) COLLATE utf8mb4_bin", r"('''\\\0 😀 '), (REPEAT('é', 50))"),
    ("VARBINARY(9)", "(''), (x'00ff27')"),
    ("ENUM('2','1')", "('1'), ('2')"),
    ("SET('a','é')", "(''), ('a,é')"),
    ("DATE", "('1000-01-01'), ('2024-02-29')"),
    ("TIME(3)", "('-838:59:59'), ('00:00:00.5')"),
    ("TIMESTAMP(2)", "('2024-10-27 00:30:00.25'), ('2024-10-27 01:30:00')"),
];

const CHANGES: &str = r#"CREATE CHANGEFEED everything;
CREATE TABLE `order` (id INT NOT NULL UNIQUE, j JSON, n INT AS (JSON_VALUE(j, '$.n')) STORED,
    more JSON AS (JSON_SET(j, '$.d', DATE '2024-01-02', '$.m', 1.50)));
CREATE TABLE child (id INT PRIMARY KEY, doc INT, bits TEXT AS (BIN(doc)),
    FOREIGN KEY (doc) REFERENCES `order` (id) ON UPDATE CASCADE);
BEGIN;
INSERT INTO `order` (id, j) VALUES (1, '{"n": 1, "a": [[1700000000000, {"b": null}], 2.5]}'), (2, NULL);
INSERT INTO child (id, doc) VALUES (1, 1);
SAVEPOINT s;
UPDATE `order` SET j = '{"n": 2}';
ROLLBACK TO s;
UPDATE `order` SET id = id + 10;
DELETE FROM `order` WHERE id = 12;
COMMIT;
ALTER TABLE child ADD roman TEXT AS (ELT(id, 'I', 'II')) STORED"#;

/// Expressions that need the default collation, and a cascade that deletes a row which another
/// has updated.
const ORDINARY: &str =
    "CREATE TABLE months (d DATE PRIMARY KEY, CHECK (DATE_FORMAT(d, '%d') = '01'),
    is_low BOOL AS (CONCAT(DAY(d), '_') < '1a') STORED) COLLATE utf8mb4_0900_ai_ci;
INSERT INTO months (d) VALUES ('2020-01-01');
CREATE TABLE people (id INT PRIMARY KEY);
CREATE TABLE notes (id INT PRIMARY KEY, editor INT, owner INT, bits TEXT AS (BIN(editor)),
    FOREIGN KEY (editor) REFERENCES people (id) ON DELETE SET NULL,
    FOREIGN KEY (owner) REFERENCES people (id) ON DELETE CASCADE);
INSERT INTO people VALUES (1);
INSERT INTO notes (id, editor, owner) VALUES (1, 1, 1), (2, 1, NULL);
DELETE FROM people";

fn write_all(source: &mut Client) {
    source.run(&format!("{LEDGER};\nUSE shop;\n{CHANGES}"));
    for (number, (ty, rows)) in TYPES.iter().enumerate() {
        let copy = format!("{ty} AS (IF(SOUNDEX(k) IS NULL, k, k))");
        source.run(&format!(
            "CREATE TABLE t{number} (k {ty} PRIMARY KEY, s {copy} STORED, v {copy});
            INSERT INTO t{number} (k) VALUES {rows}"
        ));
    }
    source.book(1);
}

fn count_assertions(source: &mut Client) -> usize {
    source.rows("SHOW BINLOG EVENTS").iter().filter(|it| text(&it[5]).contains("; DO ")).count()
}

#[test]
#[ignore = "deep tier"]
fn deep_a_cluster_and_a_changefeed_skip_assertions() {
    let clusters = [1, 1].map(Underpin::start);
    let [mut source, mut replica] = clusters.each_ref().map(|it| it.client(0));
    write_all(&mut source);
    replica.follow(clusters[0].addresses[0], BY_GTID);
    replica.catch_up(&mut source);
    source.await_changefeeds();
    // CHANGES has three inserts, two updates, a cascade and the row that follows ALTER TABLE.
    assert_eq!([&mut source, &mut replica].map(count_assertions), [2 * TYPES.len() + 7; 2]);
}

#[test]
fn only_forms_that_the_list_does_not_cover_are_asserted() {
    let underpin = Underpin::start(1);
    let mut source = underpin.client(0);
    source.run("CREATE DATABASE d;\nUSE d");
    for (expression, is_asserted) in [
        ("CONCAT(LOWER(s), '!! in ((', id * 2)", false),
        ("CASE s WHEN 'a' THEN j->>'$.a' END", false),
        ("IF(id IN (1, 2) AND s IS NOT NULL, 1, NULL)", false),
        ("ROW(id, s) IN (ROW(1, 'a'), ROW(2, 'b'))", true),
        (r"REPLACE(s, '\0', '')", true),
        ("IF(id, TIMESTAMP '2024-01-02.03:04:05', NULL)", true),
        ("j BETWEEN 'a' AND 'b'", true),
        ("id AND s", true),
        ("!!id", true),
        ("CONCAT(id, '_') < '1a'", true),
        ("id / 7", true),
    ] {
        let before = count_assertions(&mut source);
        source.run(&format!(
            "CREATE TABLE t (id INT PRIMARY KEY, s TEXT, j JSON, g TEXT AS ({expression}));
            INSERT INTO t (id) VALUES (1);\nDROP TABLE t"
        ));
        assert_eq!(count_assertions(&mut source) > before, is_asserted, "{expression}");
    }
}

#[test]
fn a_statement_that_changes_the_inputs_of_such_a_column_is_followed_by_assertions() {
    let underpin = Underpin::start(1);
    let mut source = underpin.client(0);
    source.run(
        "CREATE DATABASE d;\nUSE d;\nSET sql_mode = '';
        CREATE TABLE t (id INT PRIMARY KEY, n INT, m INT AS (n + 1), g TEXT AS (BIN(m)),
            h TEXT DEFAULT (BIN(id)));
        INSERT INTO t (id) VALUES (1)",
    );
    for (change, expected) in [
        ("ADD other INT", 0),
        ("MODIFY m INT AS (n + 2)", 1),
        ("MODIFY n INT NOT NULL", 1),
        ("MODIFY h TEXT AS (BIN(id)) STORED", 1),
        ("MODIFY other INT COMMENT 'no copy'", 0),
        ("MODIFY other BIGINT", 1),
    ] {
        let before = count_assertions(&mut source);
        source.run(&format!("ALTER TABLE t {change}"));
        assert_eq!(count_assertions(&mut source) - before, expected, "{change}");
    }
}

#[test]
fn mariadb_stops_at_the_first_assertion() {
    let (underpin, maria) = (Underpin::start(1), MySql::start_mariadb(1));
    let (mut source, mut replica) = (underpin.client(0), Client::connect(maria.address));
    source.run(
        "SET collation_connection = utf8mb4_general_ci, collation_server = utf8mb4_general_ci;
        CREATE DATABASE d;\nCREATE TABLE d.plain (id INT PRIMARY KEY);\nINSERT INTO d.plain VALUES (1);
        CREATE TABLE d.t (id INT PRIMARY KEY, g TEXT AS (BIN(id)));\nINSERT INTO d.t (id) VALUES (1)",
    );
    let port = underpin.addresses[0].port();
    replica.run(&format!(
        "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = 'root';
        START SLAVE"
    ));
    wait_for(&mut replica, "Slave_SQL_Running", "No");
    let error = &replica.status()["Last_SQL_Error"];
    assert!(error.contains("generated columns"), "{error}");
    let counts = ["plain", "t"].map(|it| replica.value(&format!("SELECT COUNT(*) FROM d.{it}")));
    assert_eq!(counts, ["1", "0"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_follows_equal_columns_and_stops_at_the_first_that_differs() {
    let (underpin, mysql) = (Underpin::start(1), MySql::start_in_zone(1, "Europe/Berlin"));
    let (mut source, mut replica) = (underpin.client(0), Client::connect(mysql.address));
    write_all(&mut source);
    source.run(ORDINARY);
    source.book(1);
    replica.run("CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (shop.ignored)");
    replica.follow(underpin.addresses[0], BY_GTID);
    replica.catch_up(&mut source);

    source.run(
        "CREATE TABLE ignored (id INT PRIMARY KEY, g TEXT AS (BIN(id)));
        INSERT INTO ignored (id) VALUES (1)",
    );
    source.book(1);
    replica.await_total(&mut source);

    // This stands for a server that computes another value, which its collation takes for equal.
    replica.run("ALTER TABLE shop.child MODIFY roman TEXT AS (ELT(id, 'I', 'ii')) STORED");
    source.run("INSERT INTO child (id) VALUES (2)");
    wait_for(&mut replica, "Replica_SQL_Running", "No");
    assert_eq!(replica.status()["Last_SQL_Errno"], "1411");
    assert_eq!(replica.value("SELECT COUNT(*) FROM shop.child"), "1");
}
