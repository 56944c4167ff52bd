//! The definitions in the binlog mean on a replica what they meant in their session.

use super::servers::{Client, MySql, Underpin};
use super::{BY_GTID, LEDGER};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

/// Statements about temporary tables that hide stored ones.
const TEMPORARY: &str = "USE shop;
CREATE TABLE t (a INT PRIMARY KEY);
CREATE TABLE k (a INT);
INSERT INTO t VALUES (1), (2);
CREATE TEMPORARY TABLE t (a INT PRIMARY KEY);
INSERT INTO t VALUES (7);
ALTER TABLE t ADD b INT;
CREATE INDEX by_b ON t (b);
TRUNCATE t;
DROP TABLE t, k;
CREATE TABLE k (a INT);
CREATE TEMPORARY TABLE t (a INT);
DROP TABLE IF EXISTS missing, shop.t, k;
CREATE TEMPORARY TABLE t (a INT);
DROP TEMPORARY TABLE IF EXISTS t, total";

/// Foreign keys refer to a stored table even while a temporary one hides it.
const HIDDEN_PARENT: &str = "USE shop;
CREATE TABLE top (a INT PRIMARY KEY);
CREATE TABLE middle (a INT PRIMARY KEY, FOREIGN KEY (a) REFERENCES top (a) ON DELETE CASCADE);
CREATE TABLE bottom (a INT, FOREIGN KEY (a) REFERENCES middle (a) ON DELETE CASCADE);
INSERT INTO top VALUES (1), (2);
INSERT INTO middle VALUES (1), (2);
INSERT INTO bottom VALUES (1), (2);
CREATE TEMPORARY TABLE middle (a INT PRIMARY KEY);
INSERT INTO middle VALUES (7);
DELETE FROM top WHERE a = 1";

/// Statements whose text alone would give a replica other tables or other rows.
const SESSIONS: &str = r"CREATE TEMPORARY TABLE t (a INT, path VARCHAR(9) DEFAULT 'a\\b');
INSERT INTO t (a) VALUES (5);
SET sql_mode = 'NO_BACKSLASH_ESCAPES';
CREATE TABLE similar LIKE t;
CREATE TABLE selected SELECT * FROM t;
SET sql_mode = DEFAULT;
DROP TABLE t;
CREATE TABLE parent (id INT PRIMARY KEY, engine INT) ENGINE = MyISAM;
CREATE TABLE heir (id INT, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE) ENGINE 'MyISAM';
ALTER TABLE parent CHANGE engine memory INT;
INSERT INTO parent (id) VALUES (1), (2);
INSERT INTO heir VALUES (1), (2);
DELETE FROM parent WHERE id = 1;
CREATE TABLE clustered (a INT, u INT NOT NULL UNIQUE);
INSERT INTO clustered VALUES (1, 3), (2, 1), (3, 2);
ALTER TABLE clustered ADD id INT AUTO_INCREMENT PRIMARY KEY, AUTO_INCREMENT = 10;
CREATE TABLE zoned (at TIMESTAMP, day DATE AS (DATE(at)) STORED);
BEGIN;
SET time_zone = '+08:00';
INSERT INTO zoned (at) VALUES ('2024-01-01 01:00:00');
SET time_zone = '+00:00';
INSERT INTO zoned (at) VALUES ('2024-01-01 23:00:00');
COMMIT;
CREATE PROCEDURE widen() BEGIN SET sql_mode = 'NO_BACKSLASH_ESCAPES'; ALTER TABLE clustered ADD path CHAR(9) DEFAULT 'a\\b'; END;
CALL widen();
DROP VIEW IF EXISTS clustered;
CREATE VIEW passing AS SELECT 1;
DROP VIEW IF EXISTS passing, clustered;
CREATE TABLE keyless (a INT)";

fn run_all(underpin: &Underpin) -> Client {
    let (mut source, mut other) = (underpin.client(0), underpin.client(0));
    for script in [LEDGER, TEMPORARY, SESSIONS] {
        source.run(script);
    }
    // These two rows reach a replica in the other order.
    source.run("BEGIN;\nINSERT INTO keyless VALUES (1)");
    other.run("INSERT INTO shop.keyless VALUES (2)");
    source.run("COMMIT;\nALTER TABLE keyless ADD id INT AUTO_INCREMENT PRIMARY KEY");
    source.book(1);
    source
}

/// The packets with the query events of the first binlog file.
fn query_events(server: SocketAddr) -> Vec<Vec<u8>> {
    let stream = TcpStream::connect(server).unwrap();
    let read = || {
        let mut header = [0; 4];
        (&stream).read_exact(&mut header).unwrap();
        let mut payload = vec![0; (u32::from_le_bytes(header) & 0xff_ffff) as usize];
        (&stream).read_exact(&mut payload).unwrap();
        assert_ne!(payload[0], 0xff, "{}", String::from_utf8_lossy(&payload));
        payload
    };
    let send = |sequence: u32, payload: &[u8]| {
        let header = (payload.len() as u32 | (sequence << 24)).to_le_bytes();
        (&stream).write_all(&[&header, payload].concat()).unwrap();
    };
    read();
    // Protocol 4.1 with a plugin, as root without a password.
    send(
        1,
        &[b"\0\x82\x08\0\0\0\0\x01\x2d", &[0; 23][..], b"root\0\0mysql_native_password\0"].concat(),
    );
    // The server may ask for the password again, under another plugin.
    if read()[0] == 0xfe {
        send(3, b"");
        read();
    }
    send(0, b"\x03SET @source_binlog_checksum = 'CRC32'");
    read();
    // COM_BINLOG_DUMP from position 4, which ends at the end of the binlog.
    send(0, b"\x12\x04\0\0\0\x01\0\0\0\0\0binlog.000001");
    let events = std::iter::repeat_with(read).take_while(|packet| packet[0] == 0);
    events.filter(|packet| packet[5] == 2).collect()
}

/// The statements of that file, without `BEGIN`.
fn logged_statements(server: SocketAddr) -> Vec<String> {
    let statement = |packet: Vec<u8>| {
        let body = &packet[20..packet.len() - 4];
        let status = usize::from(u16::from_le_bytes([body[11], body[12]]));
        String::from_utf8_lossy(&body[14 + status + usize::from(body[8])..]).into_owned()
    };
    query_events(server).into_iter().map(statement).filter(|it| it != "BEGIN").collect()
}

fn logs_no_temporary_table(server: SocketAddr) {
    Client::connect(server).run(&format!("{LEDGER};\n{TEMPORARY}"));
    let expected = [
        "CREATE TABLE t (a INT PRIMARY KEY)",
        "CREATE TABLE k (a INT)",
        "DROP TABLE `k` /* generated by server */",
        "CREATE TABLE k (a INT)",
        "DROP TABLE IF EXISTS `k`,`missing` /* generated by server */",
    ];
    assert_eq!(logged_statements(server)[3..], expected);
}

fn ignores_a_temporary_parent(server: SocketAddr) {
    let mut client = Client::connect(server);
    client.run(HIDDEN_PARENT);
    assert_eq!(client.value("SELECT GROUP_CONCAT(a) FROM bottom"), "2");
    assert_eq!(client.error("INSERT INTO bottom VALUES (7)"), 1452);
    client.run("INSERT INTO bottom VALUES (2)");
}

#[test]
fn temporary_tables_stay_out_of_the_binlog_and_out_of_foreign_keys() {
    let underpin = Underpin::start(1);
    logs_no_temporary_table(underpin.addresses[0]);
    ignores_a_temporary_parent(underpin.addresses[0]);
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_treats_temporary_tables_as_is_expected_of_underpin() {
    let mysql = MySql::start(1);
    logs_no_temporary_table(mysql.address);
    ignores_a_temporary_parent(mysql.address);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_binlog_has_full_definitions_innodb_and_time_zones() {
    let underpin = Underpin::start(1);
    let mut source = run_all(&underpin);
    let logged = logged_statements(underpin.addresses[0]).split_off(8);
    assert!(logged[0].starts_with("CREATE TABLE `similar` (\n  `a` int"), "{logged:#?}");
    assert!(logged[1].ends_with(" START TRANSACTION"), "{logged:#?}");
    assert!(logged[2..4].iter().all(|it| it.ends_with(" InnoDB ")), "{logged:#?}");
    assert_eq!(logged[4], "ALTER TABLE parent CHANGE engine memory INT");
    assert_eq!(logged.iter().filter(|it| *it == "SAVEPOINT `time_zone`").count(), 2);
    assert_eq!(source.value("SELECT GROUP_CONCAT(id ORDER BY a) FROM clustered"), "12,10,11");
    let views = Vec::from_iter(logged.iter().filter(|it| it.starts_with("DROP VIEW")));
    assert_eq!(views, ["DROP VIEW IF EXISTS `shop`.`passing`"]);
    for (script, zone) in DOUBTS {
        let before = query_events(underpin.addresses[0]).len();
        underpin.client(0).run(&format!("USE shop;\n{script}"));
        let events = query_events(underpin.addresses[0]).split_off(before).concat();
        let has = |text: &str| events.windows(text.len()).any(|it| it == text.as_bytes());
        let found =
            [NO_ZONE, "UTC"].into_iter().find(|it| has(&format!("{}{it}", it.len() as u8 as char)));
        let listed = underpin.client(0).rows("SHOW BINLOG EVENTS");
        let assertion = super::servers::text(&listed[listed.len() - 2][5]);
        let failure = [NO_KEY, ZERO_DATE].into_iter().find(|it| assertion.contains(it));
        assert_eq!(found.or(failure), *zone, "{script}");
    }
}

#[test]
fn a_statement_that_may_move_timestamps_is_logged_in_utc_or_with_its_rows() {
    let underpin = Underpin::start(1);
    underpin.client(0).run(&format!(
        "{LEDGER};\nCREATE TABLE shop.t (a INT, at TIMESTAMP);\nSET time_zone = 'Europe/Berlin';
        ALTER TABLE shop.t MODIFY a BIGINT;
        ALTER TABLE shop.t MODIFY at TIMESTAMP DEFAULT '2020-01-01'"
    ));
    let has = |event: &[u8], text: &str| String::from_utf8_lossy(event).contains(text);
    let events = query_events(underpin.addresses[0]);
    let altered = events.iter().filter(|it| has(it, "MODIFY"));
    let seen = Vec::from_iter(altered.map(|it| [has(it, "Berlin"), has(it, "rows follow")]));
    assert_eq!(seen, [[false, false], [true, true]]);
}

/// The times are MySQL's.
#[test]
fn a_conversion_of_text_with_an_offset_keeps_its_zone() {
    let underpin = Underpin::start(1);
    let mut client = underpin.client(0);
    client.run(&format!(
        "{LEDGER};\nUSE shop;\nSET time_zone = 'Europe/Berlin';
        CREATE TABLE t (s VARCHAR(40), at TIMESTAMP);
        INSERT INTO t (s) VALUES ('2021-07-01 12:00:00+00:00');\nALTER TABLE t MODIFY s DATETIME"
    ));
    assert_eq!(client.value("SELECT s FROM t"), "2021-07-01 14:00:00");
}

/// The times are MySQL's.
#[test]
fn a_literal_with_an_offset_is_converted_to_the_sessions_zone_or_refused_in_a_definition() {
    const NOON: &str = "TIMESTAMP'2021-07-01 12:00:00+00:00'";
    let underpin = Underpin::start(1);
    let mut client = underpin.client(0);
    client.run(&format!("{LEDGER};\nUSE shop;\nCREATE VIEW made_in_utc AS SELECT {NOON} AS at"));
    for (zone, hour) in [("+00:00", 12), ("Europe/Berlin", 14), ("-03:00", 9)] {
        client.run(&format!("SET time_zone = '{zone}'"));
        assert_eq!(client.value(&format!("SELECT {NOON}")), format!("2021-07-01 {hour:02}:00:00"));
        assert_eq!(client.value("SELECT at FROM made_in_utc"), "2021-07-01 12:00:00");
    }
    assert_eq!(client.error(&format!("CREATE VIEW v AS SELECT {NOON} AS at")), 1235);
    assert_eq!(client.error(&format!("CREATE TABLE t (s DATETIME CHECK (s > {NOON}))")), 1235);
    client.run("CREATE TABLE t (s DATETIME CHECK (s > TIMESTAMP'2021-07-01 12:00:00'))");
    client.run("CREATE TABLE filled SELECT TIMESTAMP'2021-07-01 12:00:00.123+00:00' AS at");
    assert_eq!(client.value("SELECT at FROM filled"), "2021-07-01 09:00:00.123");
}

#[test]
fn a_statement_about_a_database_is_logged_with_that_database() {
    let underpin = Underpin::start(1);
    let script = "CREATE DATABASE used;\nUSE used;\nCREATE DATABASE other;\nDROP DATABASE other";
    underpin.client(0).run(script);
    let events = query_events(underpin.addresses[0]).concat();
    for expected in ["other\0CREATE DATABASE other", "other\0DROP DATABASE other"] {
        assert!(events.windows(expected.len()).any(|it| it == expected.as_bytes()), "{expected}");
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_cluster_keeps_the_hidden_table_and_copies_the_rows_that_it_may_number_otherwise() {
    let clusters = [1, 1].map(Underpin::start);
    let (mut source, mut replica) = (run_all(&clusters[0]), clusters[1].client(0));
    replica.follow(clusters[0].addresses[0], BY_GTID);
    replica.await_total(&mut source);
    assert!(clusters[1].copied_tables().contains(&"shop.keyless".into()));
    let query = "SELECT * FROM shop.keyless ORDER BY id";
    assert_eq!(replica.rows(query), source.rows(query));
    assert_eq!(replica.value("SELECT COUNT(*) FROM shop.t"), "2");
    assert_eq!(replica.value("SELECT path FROM shop.clustered"), r"a\b");
    assert_eq!(replica.value("SELECT DEFAULT(path) FROM shop.selected"), r"a\b");
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_keeps_the_hidden_table_and_gets_the_same_rows() {
    let (underpin, mysql) = (Underpin::start(1), MySql::start(1));
    let (mut source, mut replica) = (run_all(&underpin), Client::connect(mysql.address));
    replica.follow(underpin.addresses[0], BY_GTID);
    replica.catch_up(&mut source);
    assert_eq!(replica.value("SELECT DEFAULT(path) FROM shop.selected"), r"a\b");
}

const NO_ZONE: &str = "generated columns would differ";
const ZERO_DATE: &str = "may differ for a zero or invalid date";
const NO_KEY: &str = "generated columns need a primary key";

/// Rows whose generated columns MySQL may compute otherwise, each with the time zone or the
/// assertion at which a replica without time zone tables then stops.
const DOUBTS: &[(&str, Option<&str>)] = &[
    (
        "CREATE TABLE sure (f DOUBLE, s CHAR(3) KEY, d DATETIME, a TEXT AS (CONCAT(f, ',')) STORED,
            b INT AS (s LIKE 'a%') STORED, c DATETIME AS (CONVERT_TZ(d, '+00:00', '+02:00')) STORED);
        INSERT INTO sure (f, s, d) VALUES (52.5, 'ab', '2024-01-01');
        CREATE TABLE tiny (f DOUBLE, g DOUBLE AS (f * 2) STORED);
        INSERT INTO tiny (f) VALUES (1e-9)",
        None,
    ),
    (
        "CREATE TABLE printed (f FLOAT, g VARCHAR(99) AS (CONCAT(f * 3)) STORED);
        INSERT INTO printed (f) VALUES (1e-7)",
        None,
    ),
    (
        "SET sql_mode = 'NO_ZERO_DATE';
        CREATE TABLE unset (id INT KEY, t TIMESTAMP NULL, s DATE AS (DATE(t)) STORED,
            v DATE AS (DATE(t)), KEY (v));
        INSERT INTO unset (id, t) VALUES (1, 0)",
        Some(NO_ZONE),
    ),
    (
        "SET sql_mode = '';
        CREATE TABLE earliest (id INT KEY, d DATE, e DATE, v INT AS (LEAST(d, e) = d));
        INSERT INTO earliest (id, d, e) VALUES (1, 0, '2021-01-01')",
        Some(ZERO_DATE),
    ),
    ("ALTER TABLE tiny ADD h VARCHAR(99) AS (CONCAT(IFNULL(f, 0))) STORED", Some(NO_KEY)),
    (
        "CREATE TABLE waves (f DOUBLE, g DOUBLE AS (SIN(f)) VIRTUAL);
        INSERT INTO waves (f) VALUES (1)",
        Some(NO_KEY),
    ),
    (
        "CREATE TABLE due (a DECIMAL(9,2), b DECIMAL(9,2), g VARCHAR(20) AS (a - b) STORED);
        INSERT INTO due (a, b) VALUES (19.99, 19.99)",
        Some(NO_KEY),
    ),
    (
        r"CREATE TABLE matched (s CHAR(3), g INT AS (s LIKE 'a\\_') STORED);
        SET sql_mode = 'NO_BACKSLASH_ESCAPES';
        INSERT INTO matched (s) VALUES ('a_')",
        Some(NO_ZONE),
    ),
    (
        "CREATE TABLE zeroed (id SERIAL, a INT, g INT AS (a + 1) STORED NOT NULL);
        INSERT IGNORE INTO zeroed (a) VALUES (NULL);
        ALTER TABLE zeroed MODIFY g INT AS (a + 1) STORED NULL",
        Some(NO_ZONE),
    ),
    (
        "CREATE TABLE named (id SERIAL, d DATETIME, g DATETIME AS (CONVERT_TZ(d, '+00:00', 'Asia/Tokyo')) STORED);
        INSERT INTO named (d) VALUES ('2024-01-01')",
        Some("UTC"),
    ),
    (
        "SET sql_log_bin = 0;
        ALTER TABLE named ADD z TEXT, ADD h DATETIME AS (CONVERT_TZ(d, IFNULL(z, 'SYSTEM'), '+01:00')) STORED;
        SET sql_log_bin = 1;\nINSERT INTO named (d) VALUES ('2024-01-01')",
        Some(NO_ZONE),
    ),
];

#[test]
#[ignore = "deep tier"]
fn deep_mysql_stops_at_rows_that_it_may_compute_otherwise() {
    let (underpin, mysql) = (Underpin::start(1), MySql::start(1));
    let (mut source, mut replica) = (underpin.client(0), Client::connect(mysql.address));
    source.run(LEDGER);
    replica.run("SET GLOBAL replica_parallel_workers = 0");
    replica.follow(underpin.addresses[0], "SOURCE_LOG_FILE = 'binlog.000001', SOURCE_LOG_POS = 4");
    for (script, zone) in DOUBTS {
        underpin.client(0).run(&format!("USE shop;\n{script}"));
        let Some(zone) = zone else {
            source.book(1);
            replica.catch_up(&mut source);
            continue;
        };
        super::wait_for(&mut replica, "Replica_SQL_Running", "No");
        let status = replica.status();
        assert!(
            status["Last_SQL_Errno"]
                == if [NO_KEY, ZERO_DATE].contains(zone) { "1411" } else { "1298" }
                && status["Last_SQL_Error"].contains(zone),
            "{status:#?}"
        );
        let end = super::servers::text(&source.rows("SHOW BINARY LOG STATUS")[0][1]);
        replica.run("STOP REPLICA");
        replica.follow(
            underpin.addresses[0],
            &format!("SOURCE_LOG_FILE = 'binlog.000001', SOURCE_LOG_POS = {end}"),
        );
        source.book(1);
        replica.await_total(&mut source);
    }
}

/// Rows that a MySQL replica computes itself, and events that it must skip.
const COMPUTED: &str = "USE shop;
CREATE CHANGEFEED everything;
CREATE TABLE zoned (id INT PRIMARY KEY, at TIMESTAMP, day DATE AS (DATE(at)) STORED, n INT);
CREATE TABLE parsed (id INT PRIMARY KEY, s TEXT, t DATETIME AS (CAST(s AS DATETIME)) STORED);
SET time_zone = '+08:00', sql_mode = 'ALLOW_INVALID_DATES';
INSERT INTO zoned (id, at, n) VALUES (1, '2024-01-01 01:00:00', 1);
INSERT INTO parsed (id, s) VALUES (1, '2024-02-31'), (2, '2024-01-01 01:00:00+01:00');
CREATE TABLE kept LIKE zoned;
INSERT INTO kept (id, at) SELECT id, at FROM zoned;
CREATE TABLE unkeyed LIKE zoned;
INSERT INTO unkeyed (id, at) SELECT id, at FROM zoned;
SET time_zone = '+00:00', sql_mode = '';
ALTER TABLE unkeyed DROP PRIMARY KEY;
ALTER TABLE kept ADD CHECK (id > 0);
ALTER TABLE zoned MODIFY n INT NOT NULL, ADD KEY (n);
CREATE TABLE years (id INT PRIMARY KEY, d DATE, t TEXT);
INSERT INTO years VALUES (1, '2024-01-31', '10:20 PM');
ALTER TABLE years MODIFY d YEAR, MODIFY t TIME;
CREATE TABLE cut (id INT PRIMARY KEY, f FLOAT, t TEXT, at TIMESTAMP(3) NULL);
INSERT INTO cut VALUES (1, 1e9, REPEAT('é', 200), NULL);
ALTER TABLE cut MODIFY f FLOAT(6, 2);
ALTER TABLE cut MODIFY t TINYTEXT;
ALTER TABLE cut MODIFY at TIMESTAMP(3) NOT NULL;
ALTER TABLE cut ADD a INT /*!80499 DEFAULT 5 */, ADD b INT /*U! DEFAULT 5 */;
CREATE TABLE spelled (id INT PRIMARY KEY, e ENUM('a'), s CHAR(1) AS (CONCAT(e)) STORED);
INSERT INTO spelled (id, e) VALUES (1, 'a');
ALTER TABLE spelled MODIFY e ENUM('A');
CREATE TABLE stub (id INT PRIMARY KEY, a CHAR(3), g VARCHAR(2) AS (a) STORED,
    r DOUBLE(5, 1) AS (id + 0.25) STORED);
INSERT INTO stub (id, a) VALUES (1, 'abc');
ALTER TABLE stub MODIFY g VARCHAR(9) AS (a) STORED;
ALTER TABLE stub MODIFY r DOUBLE(6, 2) AS (id + 0.25) STORED;
CREATE TABLE invalid (id INT PRIMARY KEY, d DATE, s VARCHAR(10));
SET sql_mode = 'ALLOW_INVALID_DATES';
INSERT INTO invalid VALUES (1, '2020-02-31', '2020-02-31');
SET sql_mode = '';
ALTER TABLE invalid MODIFY s VARCHAR(900);
ALTER TABLE invalid ADD CHECK (DATE(s) IS NULL);
ALTER TABLE invalid ADD g DATE AS (DATE(s)) STORED, ADD same DATE AS (d) STORED;
RENAME TABLE years TO renamed;
CREATE TABLE heir (id INT, FOREIGN KEY (id) REFERENCES renamed (id) ON UPDATE CASCADE);
INSERT INTO heir VALUES (1);
UPDATE renamed SET id = 2;
CREATE DATABASE dropped;
CREATE TABLE dropped.t (a INT);
DROP DATABASE dropped";

#[test]
#[ignore = "deep tier"]
fn deep_mysql_computes_the_same_rows_behind_one_cluster_and_behind_two() {
    let clusters = [1, 1].map(Underpin::start);
    let [mut source, mut middle] = clusters.each_ref().map(|it| it.client(0));
    source.run(&format!("{LEDGER};\n{COMPUTED}"));
    source.book(1);
    middle.follow(clusters[0].addresses[0], BY_GTID);
    middle.catch_up(&mut source);
    for cluster in &clusters {
        let mysql = MySql::start_in_zone(1, "Asia/Tokyo");
        let mut replica = Client::connect(mysql.address);
        replica.follow(cluster.addresses[0], BY_GTID);
        replica.catch_up(&mut source);
    }
}

/// Adds columns with `DEFAULT (UUID())` to a table without a key, while another session writes it.
fn follows_new_defaults_under_writes(underpin: &Underpin, mut replica: Client) {
    let (mut source, mut writer) = (underpin.client(0), underpin.client(0));
    let rows = Vec::from_iter((0..200).map(|it| format!("({it}, 0)"))).join(", ");
    source.run(&format!(
        "{LEDGER};\nCREATE TABLE shop.t (a INT, n INT);\nINSERT INTO shop.t VALUES {rows}"
    ));
    std::thread::scope(|scope| {
        let altering = scope.spawn(|| {
            source.run("ALTER TABLE shop.t ADD u CHAR(36) NOT NULL DEFAULT (UUID())");
            source.run("ALTER TABLE shop.t ADD v CHAR(36) DEFAULT (UUID())");
        });
        for round in (0..200).take_while(|_| !altering.is_finished()) {
            writer.run(&format!(
                "INSERT INTO shop.t (a) VALUES (-1);\nUPDATE shop.t SET n = {round} WHERE a = 199"
            ));
        }
    });
    source.book(1);
    replica.follow(underpin.addresses[0], BY_GTID);
    replica.catch_up(&mut source);
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_and_a_cluster_follow_new_defaults_under_writes() {
    let (cluster, mysql) = (Underpin::start(1), MySql::start(1));
    for replica in [cluster.client(0), Client::connect(mysql.address)] {
        follows_new_defaults_under_writes(&Underpin::start(1), replica);
    }
}
