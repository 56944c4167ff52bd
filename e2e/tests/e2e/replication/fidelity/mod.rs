//! A replica has its source's rows, or says that it may not. The source's own rows are what is expected.

mod any_source;
mod mariadb;
mod mysql;
mod past;

use super::servers::{Client, MySql, PATIENCE, Underpin, output, text};
use super::{BY_GTID, LEDGER, mariadb_in_zone, wait_for};
use Expected::{Copied, Same, Stop, Warned};
use any_source::ANY_SOURCE;
use mariadb::MARIADB;
use mysql::MYSQL;
use past::PAST;
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::{place, wait};

enum Expected {
    /// This query has the same result on both sides.
    Same(&'static str),
    /// The replica copies tables again, and then has their rows.
    Copied,
    /// The replica warns of a virtual column.
    Warned,
    /// The applier stops with an error that has this text.
    Stop(&'static str),
}

/// Statements that run in a new session of the source, which is in its system's time zone.
type Case = (&'static str, Expected);

/// A statement event that reads more than one table, or does more than search it.
const WIDE: Expected = Stop("more than a search of one table");
/// A statement event that updates a table with a stored generated column.
const RECOMPUTED: Expected = Stop("computes stored generated columns again");

/// Runs all cases, and then fails with those that went otherwise.
fn check(address: SocketAddr, options: &str, cases: [&[Case]; 2]) {
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(address, options);
    replica.await_total(&mut source);
    source.run("USE shop");
    replica.run("USE shop");
    let mut failures = Vec::new();
    let current = cases.into_iter().flatten().map(|case| (case, false));
    for ((script, expected), is_past) in PAST.iter().map(|case| (case, true)).chain(current) {
        let logged =
            || [underpin.copied_tables(), underpin.logged_tables("a virtual column itself")];
        let [copies, warnings] = logged().map(|it| it.len());
        replica.run(if is_past { "STOP REPLICA" } else { "" });
        Client::connect(address).run(&format!("USE shop;\nSET time_zone = SYSTEM;\n{script}"));
        replica.run(if is_past { "START REPLICA" } else { "" });
        let errors = skip_to_the_end(&mut source, &mut replica);
        let holds = match expected {
            Same(query) => errors.is_empty() && replica.rows(query) == source.rows(query),
            Copied => {
                let tables = underpin.copied_tables().split_off(copies);
                let is_same = |table: &String| {
                    stored_rows(&mut replica, table) == stored_rows(&mut source, table)
                };
                errors.is_empty() && !tables.is_empty() && tables.iter().all(is_same)
            }
            Warned => errors.is_empty() && logged()[1].len() > warnings,
            Stop(part) => errors.iter().any(|error| error.contains(part)),
        };
        failures.extend((!holds).then(|| format!("{script}\nstopped with {errors:#?}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Lets the replica catch up, and returns the errors of the transactions that it had to skip.
fn skip_to_the_end(source: &mut Client, replica: &mut Client) -> Vec<String> {
    source.book(1);
    let (total, mut errors) = ("SELECT amount FROM total", Vec::new());
    wait::until("the replica", PATIENCE, || {
        let status = replica.status();
        if status["Replica_SQL_Running"] == "No" {
            let error = status["Last_SQL_Error"].clone();
            match error.strip_prefix("Could not copy `").and_then(|it| it.split_once(" again")) {
                Some((table, _)) => {
                    source.run(&format!("SET foreign_key_checks = 0;\nDROP TABLE `{table}"))
                }
                None if error.starts_with("Could not copy") => panic!("{error}"),
                None => replica.run("SET GLOBAL sql_replica_skip_counter = 1"),
            }
            replica.run("START REPLICA");
            errors.push(error);
        }
        let has_total = replica.value(total) == source.value(total);
        (has_total && replica.status()["Copying_Tables"].is_empty()).then_some(())
    });
    errors
}

/// The sorted rows of a table without its virtual columns.
fn stored_rows(client: &mut Client, table: &str) -> Vec<Vec<Option<Vec<u8>>>> {
    let columns = client.rows(&format!("SHOW COLUMNS FROM {table}")).into_iter();
    let stored = columns.filter(|column| !text(&column[5]).contains("VIRTUAL"));
    let names = Vec::from_iter(stored.map(|column| format!("`{}`", text(&column[0]))));
    let mut rows = client.rows(&format!("SELECT {} FROM {table}", names.join(", ")));
    rows.sort();
    rows
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replica_of_mariadb_has_the_same_rows_or_stops() {
    let maria = mariadb_in_zone("CST-8");
    check(maria.address, "SOURCE_AUTO_POSITION = 0", [ANY_SOURCE, MARIADB]);
}

#[test]
fn a_text_of_mariadb_does_not_lose_its_end_in_a_json_column() {
    let (maria, underpin) = (mariadb_in_zone("UTC"), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!(
        "CREATE DATABASE d;\nCREATE TABLE d.t (j LONGTEXT CHARSET utf8mb4);\n{LEDGER}"
    ));
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    replica.run("SET GLOBAL read_only = OFF;\nALTER TABLE d.t MODIFY j JSON");
    source.run(r"INSERT INTO d.t VALUES ('[1]\0x')");
    wait_for(&mut replica, "Replica_SQL_Running", "No");
    let error = &replica.status()["Last_SQL_Error"];
    assert!(error.contains("Invalid JSON text"), "{error}");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replace_in_a_function_of_mariadb_does_not_pass_for_an_update() {
    const CASES: &[Case] = &[
        (
            "CREATE TABLE called (id INT PRIMARY KEY, a INT, n INT DEFAULT 7);
            INSERT INTO called VALUES (1, 1, 1), (2, 2, 2);
            CREATE FUNCTION cleaned(t TEXT) RETURNS TEXT DETERMINISTIC RETURN REPLACE(t, ' ', '');
            SET binlog_row_image = MINIMAL;\nUPDATE called SET a = cleaned('1 0')",
            Same("SELECT * FROM called ORDER BY id"),
        ),
        (
            "CREATE FUNCTION mixes() RETURNS INT DETERMINISTIC BEGIN \
                UPDATE called SET id = 1, a = 30 WHERE id = 1; \
                REPLACE INTO called (id, a) VALUES (2, 40); RETURN 1; END;
            SET binlog_row_image = MINIMAL;\nDO mixes()",
            Stop("may stand for MariaDB's REPLACE"),
        ),
    ];
    let maria = MySql::start_mariadb_with(1, &["--binlog-format=ROW"]);
    check(maria.address, "SOURCE_AUTO_POSITION = 0", [CASES, &[]]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replica_of_mysql_has_the_same_rows_or_stops() {
    let mysql = MySql::start_in_zone(1, "Europe/Berlin");
    check(mysql.address, BY_GTID, [ANY_SOURCE, MYSQL]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_time_of_the_repeated_hour_is_the_sources_instant_or_stops_the_replica() {
    const CASES: &[Case] = &[
        (
            "CREATE TABLE autumn (s TEXT, t TIMESTAMP NULL DEFAULT '2024-10-27 02:30:00');
            INSERT INTO autumn (s) VALUES ('2024-10-27 02:30:00');
            ALTER TABLE autumn ADD u TIMESTAMP NULL DEFAULT '2024-10-27 02:15:00'",
            Same("SELECT DEFAULT(t), u FROM autumn"),
        ),
        (
            "SET binlog_format = MIXED;\nCREATE TABLE parsed (s TIMESTAMP NULL) SELECT s FROM autumn",
            Copied,
        ),
    ];
    let maria = mariadb_in_zone("Europe/Berlin");
    check(maria.address, "SOURCE_AUTO_POSITION = 0", [CASES, &[]]);
}

fn import(underpin: &Underpin, source: SocketAddr) {
    let mut command = Command::new(place::underpin());
    command.args(["import", &format!("mysql://root@{source}"), "--endpoint"]);
    output(command.arg(underpin.nodes.servers.address(0).to_string()));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_copy_has_every_row_and_byte_or_fails() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (a CHAR(1) CHARSET ascii, n DOUBLE(6, 2));
        INSERT INTO d.t VALUES ('a', 1.1), ('b', 2), ('?', 3);\nSET GLOBAL sql_select_limit = 2",
    );
    let port = maria.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root';\nCOPY FROM REPLICATION SOURCE"
    ));
    assert_eq!(replica.value("SELECT GROUP_CONCAT(a ORDER BY n) FROM d.t"), "a,b,?");
    let mut verdict = || replica.rows("COMPARE WITH REPLICATION SOURCE")[0][3].clone().unwrap();
    assert_eq!(verdict(), b"same");
    source.run("SET sql_mode = '';\nUPDATE d.t SET a = x'e9' WHERE a = '?'");
    assert_eq!(verdict(), b"different");
    replica.run("DROP DATABASE d");
    assert_eq!(replica.error("COPY FROM REPLICATION SOURCE"), 1366);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_copy_tells_an_empty_label_from_a_wrong_value() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (id INT, e ENUM('2', '', '0'));\nSET sql_mode = '';
        INSERT INTO d.t VALUES (1, 'wrong'), (2, ''), (3, '0'), (4, '2'), (5, NULL)",
    );
    let port = maria.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root';\nCOPY FROM REPLICATION SOURCE"
    ));
    let query = "SELECT e, CAST(e AS UNSIGNED) FROM d.t ORDER BY id";
    assert_eq!(replica.rows(query), source.rows(query));
    let mut verdict = || replica.rows("COMPARE WITH REPLICATION SOURCE")[0][3].clone().unwrap();
    assert_eq!(verdict(), b"same");
    source.run("ALTER TABLE d.t ADD UNIQUE (id)");
    assert_eq!(verdict(), b"different");
    source.run("ALTER TABLE d.t DROP KEY id;\nUPDATE d.t SET e = 2 WHERE id = 1");
    assert_eq!(verdict(), b"different");

    // An import of another database keeps the first, and forgets what was to be skipped.
    source.run("CREATE DATABASE e;\nCREATE TABLE e.t (f FLOAT DEFAULT 16777215)");
    replica.run(
        "SET GLOBAL sql_replica_skip_counter = 1;\nCHANGE REPLICATION FILTER REPLICATE_DO_DB = (e);
        COPY FROM REPLICATION SOURCE;\nINSERT INTO e.t VALUES ()",
    );
    assert_eq!(replica.value("SELECT COUNT(*) FROM d.t"), "5");
    assert_eq!(replica.value("SELECT f + 0e0 FROM e.t"), "16777215");
    let status = replica.status();
    assert_eq!([&status["Skip_Counter"], &status["Source_Server_Id"]], ["0", "1"]);
    source.run("DROP DATABASE e");
    let rows = replica.rows("COMPARE WITH REPLICATION SOURCE");
    assert_eq!(rows[0][3].as_deref(), Some(&b"uncertain"[..]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_prepared_cascade_does_not_reach_a_child_that_was_added_later() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    replica.run("USE shop");
    source.run(
        "USE shop;
        CREATE TABLE parent (id INT PRIMARY KEY);\nINSERT INTO parent VALUES (1), (2);
        CREATE TABLE child (a INT, FOREIGN KEY (a) REFERENCES parent (id) ON DELETE CASCADE)",
    );
    let mut other = Client::connect(maria.address);
    other.run("USE shop;\nSET binlog_format = ROW");
    let mut overtake = |change: &str, id: u32| {
        other.run(&format!(
            "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;\nXA START 'a';\n{change};\nXA END 'a';
            XA PREPARE 'a'"
        ));
        source.run(&format!("SET foreign_key_checks = 0;\nINSERT INTO child VALUES ({id})"));
        other.run("XA COMMIT 'a'");
        skip_to_the_end(&mut source, &mut replica).concat()
    };
    assert_eq!(overtake("INSERT INTO parent VALUES (3)", 3), "");
    assert!(overtake("DELETE FROM parent WHERE id = 1", 1).contains("did not see"));
    reports_discarded_inserts(&underpin, &mut source, &mut replica);
}

/// MariaDB logs the first insert, although the failure of the second discards it.
fn reports_discarded_inserts(underpin: &Underpin, source: &mut Client, replica: &mut Client) {
    let cases = [("kept", "ROW", false), ("by_row", "ROW", true), ("by_text", "STATEMENT", true)];
    for (table, format, fails) in cases {
        source.run(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY);
            SET binlog_format = {format}, unique_checks = 0, foreign_key_checks = 0;
            BEGIN;\nINSERT INTO {table} VALUES (1)"
        ));
        if fails {
            source.error(&format!("INSERT INTO {table} VALUES (1)"));
        }
        source.run("COMMIT;\nSET unique_checks = 1");
        assert_eq!(skip_to_the_end(source, replica), [""; 0]);
        let query = format!("SELECT id FROM {table} ORDER BY id");
        let log = underpin.nodes.servers.process(0).unwrap().log();
        let is_reported = log.lines().any(|it| it.contains("discarded") && it.contains(table));
        let differs = source.rows(&query) != replica.rows(&query);
        assert_eq!((differs, is_reported), (fails, fails), "{table}: {log}");
    }
}

#[test]
fn a_source_that_hides_tables_or_does_not_log_all_changes_is_reported() {
    let filters = ["--binlog-ignore-db=mysql", "--binlog-ignore-db=unlogged"];
    let (maria, underpin) = (MySql::start_mariadb_with(1, &filters), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "SET sql_log_bin = 0;\nCREATE USER reader@'127.0.0.1';\nCREATE USER reader@localhost;
        GRANT REPLICATION SLAVE ON *.* TO reader@'127.0.0.1', reader@localhost",
    );
    let port = maria.address.port();
    let mut obstacles = |user: &str| {
        replica.run(&format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
             SOURCE_USER = '{user}'"
        ));
        let kinds = replica.rows("CHECK REPLICATION SOURCE").into_iter();
        let kinds = kinds.map(|row| String::from_utf8(row[0].clone().unwrap()).unwrap());
        // Every MariaDB with the format MIXED has the first three, and the last stops no import.
        let usual = ["STOP", "WAY BACK", "CLIENTS", "SWITCHOVER"];
        Vec::from_iter(kinds.filter(|kind| !usual.contains(&&**kind)))
    };
    assert!(obstacles("root").is_empty());
    assert_eq!(obstacles("reader"), ["PRIVILEGE"]);
    source.run("CREATE DATABASE d;\nCREATE TABLE d.t (e CHAR(2) CHARSET utf8mb4 DEFAULT 'a?')");
    assert_eq!(obstacles("root"), ["COLUMN"]);
    // Tables, triggers, events and routines may be hidden.
    source.run("ALTER TABLE d.t ALTER e DROP DEFAULT");
    source.run("GRANT SELECT ON d.* TO reader@'127.0.0.1', reader@localhost");
    assert_eq!(obstacles("reader").iter().filter(|kind| *kind == "PRIVILEGE").count(), 4);
    source.run("DROP DATABASE d;\nCREATE DATABASE unlogged");
    assert_eq!(obstacles("root"), ["SETTING"]);
    source.run("DROP DATABASE unlogged");
    source.run(&format!("CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}"));
    assert_eq!(obstacles("root"), ["SETTING"]);
    replica.run("START REPLICA");
    wait_for(&mut replica, "Last_IO_Errno", "13117");
    assert!(replica.status()["Last_IO_Error"].contains("log_slave_updates"));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_import_keeps_generated_values_and_decimals_and_the_comparison_covers_them() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(LEDGER);
    source.run(
        r#"USE shop;
        SET time_zone = '+08:00';
        CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP, day DATE AS (DATE(at)) STORED,
            next DATE AS (day + INTERVAL 1 DAY), j JSON, KEY (day));
        INSERT INTO t (id, at, j) VALUES (1, '2024-01-01 01:00:00', JSON_OBJECT('k''"\\', JSON_ARRAY(
            1.50, -12345678901234567890.123456789, 2.5e0, 1e30, 7, TRUE, NULL, '1.50 ]', JSON_OBJECT()))),
            (2, NULL, CAST(0.10 AS JSON)),
            (3, NULL, JSON_ARRAY(1.5, 1.5e0, DATE '2024-01-02', '2024-01-02', REPEAT(x'ff', 60))),
            (4, NULL, JSON_ARRAY(94.95886283158103e0, 6.27267e-31));
        SET time_zone = '+00:00'"#,
    );
    import(&underpin, mysql.address);
    let types = (0..5).map(|at| format!("JSON_TYPE(j->'$[{at}]')")).collect::<Vec<_>>().join(", ");
    for items in ["day, next", "j", &types] {
        let query = &format!("SELECT {items} FROM shop.t ORDER BY id");
        assert_eq!(replica.rows(query), source.rows(query), "{query}");
    }
    let port = mysql.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root'"
    ));
    let mut different = || {
        let verdicts = replica.rows("COMPARE WITH REPLICATION SOURCE");
        verdicts.iter().filter(|row| row[3].as_deref() != Some(b"same")).count()
    };
    assert_eq!(different(), 0);
    // This computes the column again, in another time zone.
    source.run("ALTER TABLE t FORCE, ALGORITHM = COPY");
    assert_eq!(different(), 1);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_myisam_table_is_copied_as_of_the_position_of_the_import() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(LEDGER);
    source.run("CREATE TABLE shop.visits (n INT) ENGINE = MyISAM");
    let port = mysql.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root'"
    ));
    std::thread::scope(|scope| {
        let copy = scope.spawn(|| replica.run("COPY FROM REPLICATION SOURCE"));
        for n in (0..5_000).take_while(|_| !copy.is_finished()) {
            source.run(&format!("INSERT INTO shop.visits VALUES ({n})"));
        }
    });
    source.book(1);
    replica.run("START REPLICA");
    replica.catch_up(&mut source);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_copy_and_a_comparison_tell_a_garbled_label_from_an_empty_one() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (s SET('é', 'a'), e ENUM('', 'a')) CHARSET latin1;
        INSERT INTO d.t VALUES ('a', ''), (NULL, NULL);
        ALTER TABLE d.t CONVERT TO CHARACTER SET utf8mb4",
    );
    let port = mysql.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root';\nCOPY FROM REPLICATION SOURCE"
    ));
    let verdict = |it: &mut Client| text(&it.rows("COMPARE WITH REPLICATION SOURCE")[0][3]);
    assert_eq!(verdict(&mut replica), "same");
    source.run("UPDATE d.t SET s = 3");
    replica.run("UPDATE d.t SET s = 3");
    assert_eq!(verdict(&mut replica), "different");
    replica.run("DROP DATABASE d");
    assert_eq!(replica.error("COPY FROM REPLICATION SOURCE"), 1265);
}
