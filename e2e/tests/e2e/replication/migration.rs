//! A move from another server: the report, filters, resuming, the comparison, the switchover, and
//! the fencing of the former source.

use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::{BY_GTID, LEDGER, mariadb, wait_for};
use mysql::prelude::Queryable;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use underpin_e2e::cluster::Cluster;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

const SCHEMA: &str = "USE shop;
CREATE TABLE searched (id INT PRIMARY KEY, t TEXT CHARACTER SET utf16);
CREATE TABLE hits (id INT, FOREIGN KEY (id) REFERENCES searched (id) ON DELETE CASCADE);
CREATE TABLE logs (a INT);
CREATE TABLE moods (id INT PRIMARY KEY, e ENUM('ok', '👍', '?'), s SET('a', '😀'));
INSERT INTO moods VALUES (1, 'ok', 'a'), (2, 'ok', 'a');
CREATE TABLE zeros (n INT PRIMARY KEY);
INSERT INTO zeros WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 99)
    SELECT a.n * 100 + b.n FROM s a, s b;
CREATE DATABASE other;
CREATE TABLE other.t (a INT)";

/// Returns whether the command succeeds, and all that it prints.
pub fn command(underpin: &Underpin, words: &[&str]) -> (bool, String) {
    let mut command = Command::new(place::underpin());
    command.args(words).args(["--endpoint", &underpin.nodes.servers.address(0).to_string()]);
    let output = command.output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

pub fn source_options(address: SocketAddr) -> String {
    format!("SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {}, SOURCE_USER = 'root'", address.port())
}

/// The tables that a comparison does not find the same, with what differs.
pub fn differences(client: &mut Client, statement: &str) -> Vec<String> {
    let rows = client.rows(statement).into_iter().filter(|row| text(&row[3]) != "same");
    rows.map(|row| format!("{}: {}", text(&row[0]), text(&row[4]))).collect()
}

/// The same without what is only uncertain.
fn certain_differences(client: &mut Client) -> Vec<String> {
    let rows = client.rows("COMPARE WITH REPLICATION SOURCE").into_iter();
    let rows = rows.filter(|row| !["same", "uncertain"].contains(&&*text(&row[3])));
    rows.map(|row| format!("{}: {}", text(&row[0]), text(&row[4]))).collect()
}

/// Runs `work` while the server is written, and while a query on a written table is running.
fn while_busy<T>(server: SocketAddr, work: impl FnOnce() -> T) -> T {
    let (is_done, mut holder) = (AtomicBool::new(false), Client::connect(server));
    holder.run("DO GET_LOCK('long', 0)");
    std::thread::scope(|scope| {
        scope.spawn(|| Client::connect(server).run("SELECT GET_LOCK('long', 600) FROM shop.total"));
        scope.spawn(|| {
            let mut writer = Client::connect(server);
            // The load is bounded, so that a slow replica catches up.
            for _ in (0..100).take_while(|_| !is_done.load(SeqCst)) {
                writer.book(1);
                std::thread::sleep(std::time::Duration::from_millis(50));
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let result = work();
            // A server that had been told to flush its tables would make this wait for the query.
            holder.run("SET lock_wait_timeout = 60");
            holder.book(1);
            result
        }));
        is_done.store(true, SeqCst);
        drop(holder);
        result.unwrap()
    })
}

fn moves_from(address: SocketAddr) {
    let (mut underpin, mut source) = (Underpin::start(1), Client::connect(address));
    source.run(&format!("{LEDGER};\n{SCHEMA}"));
    let url = format!("mysql://root@{address}");
    let (passed, said) = command(&underpin, &["import", &url, "--only", "other"]);
    assert!(passed && said.contains("copied 1 tables"), "{said}");
    underpin.client(0).run("DROP DATABASE other");
    let (passed, report) = command(&underpin, &["import", &url, "--check"]);
    for line in ["shop.searched is not copied: ", "shop.hits is not copied: it has a foreign key"] {
        assert!(!passed && report.contains(line), "{report}");
    }

    // The node is killed in the last table. The others are kept, and get what they have missed.
    let mut replica = underpin.client(0);
    let filter = "CHANGE REPLICATION FILTER REPLICATE_DO_DB = (shop), \
                  REPLICATE_IGNORE_TABLE = (shop.logs)";
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {};\n{filter}", source_options(address)));
    let mut copier = underpin.client(0);
    std::thread::scope(|scope| {
        scope.spawn(|| copier.0.query_drop("COPY FROM REPLICATION SOURCE"));
        wait::until("the first rows of the last table", PATIENCE, || {
            let state = "SELECT 1 FROM information_schema.processlist WHERE state LIKE '%zeros%'";
            let is_copying = !replica.rows(state).is_empty();
            let row = replica.0.query_first::<u32, _>("SELECT n FROM shop.zeros LIMIT 1");
            (is_copying || row.is_ok_and(|it| it.is_some())).then_some(())
        });
        underpin.nodes.servers.kill(0);
    });
    source.run(
        "INSERT INTO moods VALUES (3, '👍', '😀');\nALTER TABLE moods ADD n INT;
        INSERT INTO logs VALUES (1);\nDELETE FROM zeros WHERE n = 5;
        SET sql_log_bin = 0;\nINSERT INTO moods (id) VALUES (4);\nSET sql_log_bin = 1",
    );
    underpin.nodes.servers.start(0);
    wait::until("the node", PATIENCE, || underpin.nodes.try_query(0, "SELECT 1").ok());
    let mut replica = underpin.client(0);
    let compare = "COMPARE WITH REPLICATION SOURCE";
    replica.run(filter);
    while_busy(address, || {
        let tables = replica.rows("COPY FROM REPLICATION SOURCE");
        let left_out = tables.iter().filter(|row| row[1].is_none()).map(|row| text(&row[0]));
        assert_eq!(Vec::from_iter(left_out), ["`shop`.`hits`", "`shop`.`searched`"]);
        replica.run("START REPLICA");
        source.run(
            "INSERT INTO searched VALUES (1, 'a');\nINSERT INTO other.t VALUES (1);
            DROP TABLE logs, other.t;\nUPDATE moods SET e = '?' WHERE id = 1;
            SET sql_log_bin = 0;\nUPDATE moods SET s = '' WHERE id = 2;\nSET sql_log_bin = 1",
        );
        let expected = [
            "`shop`.`moods`: (id=2) differs in s; (id=4) only on the source",
            "`shop`.`hits`: it is only on the source, because the import has left it out",
            "`shop`.`searched`: it is only on the source, because the import has left it out",
        ];
        assert_eq!(differences(&mut replica, compare), expected);
    });
    assert_eq!(replica.value("SELECT CONCAT(e, s) FROM shop.moods WHERE id = 3"), "👍😀");

    // A switchover refuses tables that differ. This filter leaves only single tables out.
    source.run("DROP DATABASE IF EXISTS other");
    replica.run("STOP REPLICA;\nCHANGE REPLICATION FILTER REPLICATE_DO_DB = ();\nSTART REPLICA");
    assert_eq!(replica.error("SWITCHOVER"), 1032);
    source.run("SET sql_log_bin = 0;\nDELETE FROM moods WHERE id = 4;\nUPDATE moods SET s = 'a' WHERE id = 2");
    source.run("SET sql_log_bin = 1");
    source.book(1);
    let mut branch = Client::connect(address);
    if !branch.value("SELECT VERSION()").contains("MariaDB") {
        // While a client keeps reading the list of transactions, MySQL does not refresh it.
        let (is_done, list) =
            (AtomicBool::new(false), "SELECT 1 FROM information_schema.innodb_trx");
        source.rows(list);
        let hidden = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(SeqCst) {
                    source.rows(list);
                    std::thread::sleep(std::time::Duration::from_millis(5));
                }
            });
            let written = branch.0.query_drop("XA START 'a'; INSERT INTO shop.zeros VALUES (-1)");
            let result = written.and_then(|()| replica.0.query_drop("SWITCHOVER ACCEPT UNCERTAIN"));
            is_done.store(true, SeqCst);
            result
        });
        assert!(
            matches!(&hidden, Err(mysql::Error::MySqlError(it)) if it.code == 1399),
            "{hidden:?}"
        );
        assert_eq!(replica.error("SWITCHOVER ACCEPT UNCERTAIN"), 1399);
        branch.run("XA END 'a';\nXA PREPARE 'a';\nXA COMMIT 'a'");
    }
    // The source shows two labels of `moods` as the same.
    let (passed, said) = command(&underpin, &["sql", "switchover", "--accept-uncertain"]);
    assert!(passed && said.contains("only on the source: shop.hits"), "{said}");
    assert_eq!(source.value("SELECT @@global.read_only"), "1");
    let total = "SELECT amount FROM shop.total";
    assert_eq!(replica.value(total), source.value(total));
    replica.book(1);
}

#[test]
fn an_import_from_mariadb_reports_filters_resumes_compares_and_switches_over() {
    let maria = MySql::start_mariadb(1);
    moves_from(maria.address);
}

#[test]
#[ignore = "deep tier"]
fn deep_an_import_from_mysql_reports_filters_resumes_compares_and_switches_over() {
    let mysql = MySql::start(1);
    Client::connect(mysql.address).run("SET GLOBAL binlog_row_metadata = MINIMAL");
    moves_from(mysql.address);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_report_names_the_privileges_that_a_switchover_from_mysql_needs() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run("CREATE USER mover;\nGRANT SELECT, REPLICATION CLIENT ON *.* TO mover");
    let options = source_options(mysql.address).replace("root", "mover");
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {options}"));
    let mut named =
        || Vec::from_iter(replica.rows("CHECK REPLICATION SOURCE").iter().map(|row| text(&row[1])));
    assert_eq!(
        named(),
        ["REPLICATION SLAVE", "PROCESS", "XA_RECOVER_ADMIN", "SYSTEM_VARIABLES_ADMIN"]
    );
    source.run("GRANT REPLICATION SLAVE, PROCESS, XA_RECOVER_ADMIN ON *.* TO mover");
    source.run("GRANT SYSTEM_VARIABLES_ADMIN ON *.* TO mover");
    assert!(named().is_empty());
    source.run("SET GLOBAL gtid_mode = ON_PERMISSIVE;\nSET GLOBAL gtid_mode = OFF_PERMISSIVE");
    source.run("SET GLOBAL gtid_mode = OFF");
    assert_eq!(named(), ["gtid_mode"]);
}

#[test]
fn an_import_keeps_missing_labels_compares_cascades_and_minds_the_case_of_names() {
    let maria = MySql::start_mariadb_with(1, &["--lower-case-table-names=1"]);
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "CREATE DATABASE d;\nUSE d;\nCREATE TABLE p (id INT PRIMARY KEY, e ENUM('a', 'b'));
        CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES p (id) ON DELETE CASCADE);
        SET sql_mode = '';\nINSERT INTO p SELECT seq, IF(seq % 9, 'wrong', 'b') FROM seq_1_to_1500",
    );
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO {};
        CHANGE REPLICATION FILTER REPLICATE_DO_DB = (d);\nCOPY FROM REPLICATION SOURCE",
        source_options(maria.address)
    ));
    let labels = "SELECT SUM(e + 0), COUNT(*) FROM d.p";
    assert_eq!(replica.rows(labels), source.rows(labels));
    let compare = "COMPARE WITH REPLICATION SOURCE";
    assert_eq!(differences(&mut replica, compare), [""; 0]);
    replica.run("ALTER TABLE d.c ALTER a SET DEFAULT 7, ADD CHECK (a < 9)");
    let expected = "`d`.`c`: check a < 9 only here; default 7 of a only here";
    assert_eq!(differences(&mut replica, compare), [expected]);
    replica.run("ALTER TABLE d.c DROP FOREIGN KEY c_ibfk_1");
    let found = differences(&mut replica, compare).concat();
    assert!(found.contains("on delete cascade only on the source"), "{found}");

    replica.run("START REPLICA");
    source.run("TRUNCATE D.c");
    wait_for(&mut replica, "Replica_SQL_Running", "No");
    assert!(replica.status()["Last_SQL_Error"].contains("in another case than the filter"));
}

#[test]
#[ignore = "deep tier"]
fn deep_programs_and_views_are_compared_and_the_status_names_those_that_are_missing() {
    let maria = MySql::start_mariadb_with(1, &["--binlog-format=ROW"]);
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let own_dialect = "FOR i IN 1..2 DO DO i; END FOR";
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nCREATE PROCEDURE early() {own_dialect};
        CREATE FUNCTION f(t TEXT) RETURNS INT DETERMINISTIC RETURN t = 'it''s é';
        CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DO 1;\nCREATE VIEW v AS SELECT id FROM ledger;
        ALTER DATABASE shop COLLATE utf8mb4_bin"
    ));
    let options = source_options(maria.address);
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO {options};\nCOPY FROM REPLICATION SOURCE ACCEPT UNCERTAIN;
        START REPLICA"
    ));
    // The function has its former collation, and the database has never had it.
    assert_eq!(replica.value("SELECT shop.f('IT''S É')"), "1");
    let events = replica.rows("SHOW BINLOG EVENTS");
    assert!(!events.iter().any(|row| text(&row[5]).contains("ALTER DATABASE")));
    source.run(&format!(
        "CREATE TRIGGER late BEFORE DELETE ON ledger FOR EACH ROW {own_dialect};
        CREATE TRIGGER shop.plain BEFORE UPDATE ON ledger FOR EACH ROW SET NEW.amount = 1"
    ));
    let found = certain_differences(&mut replica);
    assert!(
        found[0].starts_with("PROCEDURE `shop`.`early`: it is only on the source"),
        "{found:?}"
    );
    assert!(found.len() == 2 && found[1].starts_with("TRIGGER `shop`.`late`"), "{found:?}");
    let missing = replica.status()["Missing_Programs"].clone();
    let names = Vec::from_iter(missing.lines().filter_map(|line| line.split(':').next()));
    assert_eq!(names, ["PROCEDURE shop.early", "TRIGGER shop.late"]);
    assert_eq!(replica.error("SWITCHOVER"), 1032);

    source.run(
        "DROP PROCEDURE early;\nDROP TRIGGER late;\nSET sql_log_bin = 0;\nDROP VIEW v;
        ALTER EVENT e ON SCHEDULE EVERY 2 DAY DO DO 2;\nSET sql_log_bin = 1",
    );
    let found = certain_differences(&mut replica);
    assert!(found[0].starts_with("EVENT `shop`.`e`: it differs in its body"), "{found:?}");
    assert_eq!(found[1..], ["VIEW `shop`.`v`: it is only here"]);
    assert_eq!(replica.status()["Missing_Programs"], "");

    // The source prints these otherwise, and makes up other names for the columns of the first.
    source.run(
        "CREATE VIEW kept AS SELECT 1 /* one */ + id, 'q ', NOW(6) FROM ledger WHERE NOT id > 5;
        CREATE VIEW other_rows AS SELECT COUNT(*) AS n FROM ledger;
        CREATE VIEW other_table AS SELECT 1 AS n FROM ledger WHERE FALSE;\nSET sql_log_bin = 0;
        ALTER VIEW other_rows AS SELECT COUNT(*) + 1 AS n FROM ledger;
        ALTER SQL SECURITY INVOKER VIEW other_table AS SELECT 1 AS m FROM total WHERE FALSE;
        SET sql_log_bin = 1",
    );
    let expected = [
        "VIEW `shop`.`other_rows`: it differs in its query",
        "VIEW `shop`.`other_table`: it differs in its SQL SECURITY, columns, query",
        "VIEW `shop`.`v`: it is only here",
    ];
    assert_eq!(certain_differences(&mut replica)[1..], expected);
    let compare = "COMPARE WITH REPLICATION SOURCE";
    let found = differences(&mut replica, compare).concat();
    assert!(found.contains("VIEW `shop`.`kept`: a column has the generated name"), "{found}");

    // Equal views may give other rows, and some views cannot be compared at all.
    source.run(
        "DROP VIEW kept, other_rows, other_table;\nCREATE VIEW chance AS SELECT UUID() AS u;
        CREATE VIEW place AS SELECT DATABASE() AS d;\nCREATE VIEW failing AS SELECT 1 AS n;
        SET sql_log_bin = 0;\nALTER VIEW failing AS SELECT COLUMN_EXISTS('', 1) AS n;
        SET sql_log_bin = 1",
    );
    let rows = replica.rows(compare);
    let result = |view: &str| {
        let row = rows.iter().find(|row| text(&row[0]) == format!("VIEW `shop`.`{view}`"));
        row.map_or("same".into(), |row| text(&row[3]))
    };
    assert_eq!([result("chance"), result("place")], ["uncertain", "uncertain"]);
    assert!(result("failing").starts_with("it could not be compared"), "{rows:?}");

    source.run(&format!("CREATE OR REPLACE EVENT e ON SCHEDULE EVERY 1 DAY DO {own_dialect}"));
    wait_for(&mut replica, "Replica_SQL_Running", "No");
    assert!(replica.status()["Last_SQL_Error"].contains("drop the program here"));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_former_source_that_comes_back_is_made_read_only_and_its_own_transactions_are_reported() {
    let (mut maria, folder) = (mariadb(), Folder::new("fence"));
    let setting = format!("[sql]\nfence_command = [\"touch\", {:?}]", folder.join("{port}"));
    let underpin = Underpin::of(SqlServers::start_with(1, &setting));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(maria.address, BY_GTID);
    replica.catch_up(&mut source);
    replica.run("STOP REPLICA");
    source.book(3);
    replica.run("PROMOTE REPLICA WITH FENCING");
    // Restarting the server runs one more statement on it.
    for count in ["3", "4"] {
        let mut source = Client::connect(maria.address);
        wait::until("the fence", PATIENCE, || {
            let former = replica.rows("SHOW FORMER SOURCE").concat();
            let is_reported = [text(&former[2]), text(&former[3])] == ["read-only", count];
            (is_reported && source.value("SELECT @@global.read_only") == "1").then_some(())
        });
        maria.kill_and_restart();
    }
    assert!(folder.join(&maria.address.port().to_string()).exists());
    command(&underpin, &["import", &format!("mysql://root@{}", maria.address), "--check"]);
    assert_eq!(replica.rows("SHOW FORMER SOURCE").len(), 1);
    replica.run("RESET REPLICA ALL");
    assert!(replica.rows("SHOW FORMER SOURCE").is_empty());
}

#[test]
#[ignore = "deep tier"]
fn deep_the_report_names_what_is_left_out_or_stops_the_replica_and_its_remedies_work() {
    let maria = MySql::start_mariadb_with(1, &["--binlog-format=ROW"]);
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    source.run(
        "CREATE DATABASE own;\nUSE own;\nSET GLOBAL mysql56_temporal_format = OFF;
        CREATE TABLE old (id INT, v DATETIME);\nSET GLOBAL mysql56_temporal_format = ON;
        CREATE TABLE packed (id INT, v TEXT COMPRESSED);\nCREATE SEQUENCE ids;
        CREATE TABLE history (id INT) WITH SYSTEM VERSIONING;
        CREATE TABLE aria (id INT) ENGINE=Aria TRANSACTIONAL=1;\nCREATE TABLE uuids (id UUID);
        CREATE TABLE spans (a DATE, b DATE, PERIOD FOR p (a, b));
        CREATE TABLE counted (id INT DEFAULT NEXTVAL(ids));
        CREATE FUNCTION twice(n INT) RETURNS INT DETERMINISTIC RETURN 2 * n;
        CREATE VIEW good AS SELECT twice(id) n FROM old;\nCREATE VIEW better AS SELECT n FROM good;
        CREATE VIEW recent AS SELECT id FROM history;\nCREATE VIEW newest AS SELECT id FROM recent;
        CREATE VIEW odd AS SELECT twice(id) n, JSON_DETAILED(id) j FROM old",
    );
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {}", source_options(maria.address)));
    let expect = |replica: &mut Client, expected: &[(&str, &str)]| {
        let rows = replica.rows("CHECK REPLICATION SOURCE").into_iter();
        let rows = rows.filter(|row| matches!(&*text(&row[0]), "TABLE" | "STOP"));
        let mut found = Vec::from_iter(rows.map(|row| (text(&row[1]), text(&row[2]))));
        found.retain(|it| it.0.starts_with("own."));
        found.sort();
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        for ((name, effect), (wanted, words)) in found.iter().zip(expected) {
            assert!(name[4..] == **wanted && effect.contains(words), "{name}: {effect}");
        }
    };
    let lasting = [("ids", "is a sequence"), ("odd", "json_detailed")];
    expect(
        &mut replica,
        &[
            ("aria", "ENGINE=InnoDB"),
            ("counted", "ALTER `id` DROP DEFAULT"),
            ("history", "DROP SYSTEM VERSIONING"),
            lasting[0],
            ("newest", "own.recent"),
            lasting[1],
            ("old.v", "FORCE"),
            ("packed.v", "is COMPRESSED"),
            ("recent", "own.history"),
            ("spans", "DROP PERIOD FOR `p`"),
            ("uuids", "MODIFY `id` VARCHAR(45)"),
        ],
    );
    source.run(
        "ALTER TABLE aria ENGINE=InnoDB;\nALTER TABLE counted ALTER id DROP DEFAULT;
        ALTER TABLE history DROP SYSTEM VERSIONING;\nALTER TABLE old FORCE;
        ALTER TABLE packed MODIFY v TEXT;\nALTER TABLE spans DROP PERIOD FOR p;
        ALTER TABLE uuids MODIFY id VARCHAR(45);\nCREATE TABLE late (v TEXT COMPRESSED)",
    );
    expect(&mut replica, &[lasting[0], ("late.v", "is COMPRESSED"), lasting[1]]);
    replica.run("COPY FROM REPLICATION SOURCE ACCEPT UNCERTAIN;\nSTART REPLICA");
    source.run("INSERT INTO old VALUES (1, NOW());\nINSERT INTO packed VALUES (1, 'a')");
    source.book(1);
    replica.catch_up(&mut source);
    assert_eq!(replica.value("SELECT CONCAT(n, v) FROM own.better, own.packed"), "2a");
    let rows = replica.rows("COMPARE WITH REPLICATION SOURCE").into_iter();
    let left_out = rows.filter(|row| text(&row[4]).contains("the import has left it out"));
    let left_out = Vec::from_iter(left_out.map(|row| text(&row[0]) + " " + &text(&row[3])));
    assert_eq!(left_out, ["`own`.`ids` uncertain", "VIEW `own`.`odd` uncertain"]);
    source.run("INSERT INTO late VALUES ('a')");
    wait::until("the stop", PATIENCE, || {
        let status = replica.rows("SHOW REPLICA STATUS").concat();
        status.iter().any(|it| text(it).contains("column 'v' is COMPRESSED")).then_some(())
    });
}

/// Runs a copy as a user with these privileges, during which the source swaps two tables' names.
fn copy_during_swap(maria: &MySql, replica: &mut Client, privileges: &str) -> mysql::Result<()> {
    copy_during(maria, replica, privileges, "RENAME TABLE y TO x, z TO y, x TO z")
}

/// The same with any change, which comes after the snapshot and before the copy of `y` and `z`.
pub fn copy_during(
    maria: &MySql,
    replica: &mut Client,
    privileges: &str,
    change: &str,
) -> mysql::Result<()> {
    let (mut source, mut renamer) =
        (Client::connect(maria.address), Client::connect(maria.address));
    source.run(&format!(
        "CREATE USER mover@'127.0.0.1', mover@localhost;
        GRANT {privileges} ON *.* TO mover@'127.0.0.1', mover@localhost;
        {LEDGER};\nCREATE TABLE shop.a (n INT);\nCREATE TABLE shop.y (n INT);
        CREATE TABLE shop.z (n INT);\nINSERT INTO shop.y VALUES (1);\nINSERT INTO shop.z VALUES (2);
        LOCK TABLES shop.a WRITE"
    ));
    let options = source_options(maria.address).replace("root", "mover");
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {options}"));
    std::thread::scope(|scope| {
        let copy =
            scope.spawn(|| replica.0.query_drop("COPY FROM REPLICATION SOURCE ACCEPT UNCERTAIN"));
        wait::until("the copy of the first table", PATIENCE, || {
            // Statements before the snapshot pass through states such as "System lock".
            let waits = "SELECT 1 FROM information_schema.processlist \
                         WHERE state LIKE 'Waiting for table%' AND info LIKE 'SELECT %`shop`.`a`%'";
            renamer.rows(waits).pop()
        });
        renamer.run(&format!("USE shop;\n{change}"));
        source.run("UNLOCK TABLES");
        copy.join().unwrap()
    })
}

#[test]
#[ignore = "deep tier"]
fn deep_a_running_import_keeps_other_sessions_from_moving_the_replica() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!("{LEDGER};\nCREATE TABLE shop.a (n INT);\nLOCK TABLES shop.a WRITE"));
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {}", source_options(maria.address)));
    let refusals = std::thread::scope(|scope| {
        scope.spawn(|| replica.run("COPY FROM REPLICATION SOURCE ACCEPT UNCERTAIN"));
        let waits =
            "SELECT 1 FROM information_schema.processlist WHERE state LIKE 'Waiting for t%'";
        wait::until("the copy of the locked table", PATIENCE, || source.rows(waits).pop());
        let attempts = ["START REPLICA", "RESET REPLICA ALL", "SET GLOBAL gtid_slave_pos = ''"]
            .map(|statement| (underpin.client(0), statement))
            .map(|(mut other, statement)| scope.spawn(move || other.0.query_drop(statement)));
        let refusals = attempts.map(|it| format!("{:?}", it.join().unwrap()));
        source.run("UNLOCK TABLES");
        refusals
    });
    assert!(refusals.iter().all(|it| it.contains("An import is running")), "{refusals:?}");
    source.book(1);
    replica.run("START REPLICA");
    replica.await_total(&mut source);
}

#[test]
#[ignore = "deep tier"]
fn deep_names_that_are_swapped_during_an_import_are_not_swapped_twice() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run("CREATE DATABASE gone;\nCREATE FUNCTION gone.f() RETURNS INT NO SQL RETURN 1");
    let copied = copy_during_swap(&maria, &mut replica, "ALL");
    assert!(matches!(&copied, Err(mysql::Error::MySqlError(it)) if it.code == 1412), "{copied:?}");
    // Clients cannot change an unfinished import, and it follows what the source drops meanwhile.
    for change in ["INSERT INTO shop.a VALUES (1)", "TRUNCATE shop.a"] {
        assert_eq!(replica.error(change), 1290);
    }
    source.run("DROP DATABASE gone");
    replica.run("COPY FROM REPLICATION SOURCE;\nDELETE FROM shop.a;\nSTART REPLICA");
    assert!(replica.rows("SHOW DATABASES LIKE 'gone'").is_empty());
    replica.catch_up(&mut source);
    assert_eq!(replica.value("SELECT n FROM shop.y"), "2");
}

/// What a client may not do while the import of `shop` is unfinished.
fn refuses_changes(client: &mut Client) {
    client.run("CREATE DATABASE IF NOT EXISTS own;\nCREATE TABLE IF NOT EXISTS own.t (n INT)");
    for change in [
        "INSERT INTO shop.a VALUES (1)",
        "UPDATE own.t, shop.a SET a.n = 1",
        "ALTER TABLE shop.a ADD b INT",
        "RENAME TABLE shop.a TO own.a",
        "RENAME TABLE own.t TO shop.t",
        "DROP DATABASE shop",
    ] {
        assert_eq!(client.error(change), 1290, "{change}");
    }
    for step in ["START REPLICA", "PROMOTE REPLICA WITH FENCING"] {
        assert_eq!(client.error(step), 1872, "{step}");
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_an_unfinished_import_is_protected_and_resumes_on_every_node_and_from_a_backup() {
    let (maria, mut first) = (MySql::start_mariadb(1), Underpin::start(3));
    let mut clients = [0, 1, 2].map(|node| first.client(node));
    copy_during_swap(&maria, &mut clients[0], "ALL").unwrap_err();
    clients.iter_mut().for_each(refuses_changes);
    let backup = first.nodes.servers.home(1).join("import.backup");
    let words = |verb| [verb, backup.to_str().unwrap(), "--without-tree"];
    first.nodes.servers.tell(1, &words("backup"));
    let restored = SqlServers::start_unused(1);
    restored.servers.tell(0, &words("restore"));
    let restored = Underpin::of(restored);
    refuses_changes(&mut restored.client(0));

    first.nodes.servers.kill(0);
    let mut source = Client::connect(maria.address);
    source.book(3);
    wait::until("the other nodes", PATIENCE, || first.nodes.try_query(1, "DELETE FROM own.t").ok());
    for (mut resuming, mut other) in
        [(first.client(1), first.client(2)), (restored.client(0), restored.client(0))]
    {
        resuming.run("COPY FROM REPLICATION SOURCE");
        other.run("DELETE FROM shop.a;\nSTART REPLICA");
        source.book(1);
        other.catch_up(&mut source);
        other.run("STOP REPLICA");
    }
}

#[test]
fn a_replica_stops_at_a_rename_that_its_import_could_not_look_for() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let mut replica = underpin.client(0);
    copy_during_swap(&maria, &mut replica, "SELECT, RELOAD, REPLICATION CLIENT").unwrap();
    replica.follow(maria.address, BY_GTID);
    wait_for(&mut replica, "Last_SQL_Errno", "1412");
    assert_eq!(replica.value("SELECT n FROM shop.y"), "2");
}

#[test]
#[ignore = "deep tier"]
fn deep_prepared_xa_transactions_stop_a_switchover_and_are_never_applied_with_other_rows() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let prepare = |source: &mut Client, statement: &str| {
        source.run(&format!("XA START 'a';\n{statement};\nXA END 'a';\nXA PREPARE 'a'"));
    };
    let follow = format!(
        "CHANGE REPLICATION SOURCE TO {};\nCOPY FROM REPLICATION SOURCE;\nSTART REPLICA",
        source_options(maria.address)
    );
    source.run(&format!("{LEDGER};\nCREATE TABLE shop.t (n INT PRIMARY KEY)"));
    replica.run(&follow);
    prepare(&mut source, "INSERT INTO shop.t VALUES (1)");
    let mut writer = Client::connect(maria.address);
    writer.book(1);
    replica.await_total(&mut writer);
    replica
        .run("STOP REPLICA;\nRESET REPLICA ALL;\nSET GLOBAL read_only = OFF;\nDROP DATABASE shop");
    source.run("XA ROLLBACK 'a'");
    prepare(&mut source, "INSERT INTO shop.t VALUES (2)");
    replica.run(&follow);
    assert_eq!(replica.error("SWITCHOVER ACCEPT UNCERTAIN"), 1399);
    source.run("XA COMMIT 'a'");
    wait_for(&mut replica, "Last_SQL_Errno", "1397");

    replica.run("SET GLOBAL sql_replica_skip_counter = 1;\nSTART REPLICA");
    source.run("SET binlog_format = STATEMENT");
    prepare(&mut source, "INSERT INTO shop.t SELECT n + 1 FROM shop.t");
    source.run("XA COMMIT 'a'");
    wait_for(&mut replica, "Last_SQL_Errno", "1235");
    assert!(replica.rows("SELECT n FROM shop.t").is_empty());
}

#[test]
fn a_table_that_was_defined_by_hand_stops_the_replica_before_a_value_changes() {
    let (maria, underpin) = (mariadb(), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let cases = [
        ("a DOUBLE", "a DOUBLE(8, 2)", "1.234", "has other digits"),
        ("a CHAR(4) CHARSET latin1", "a BINARY(4)", "'ab'", "is CHAR"),
        ("a ENUM('x', 'y')", "a ENUM('y', 'x')", "'x'", "has other labels"),
        ("a INT, b INT", "b INT, a INT", "1, 2", "has another position"),
    ];
    source.run(LEDGER);
    replica.follow(maria.address, BY_GTID);
    replica.catch_up(&mut source);
    for (number, (theirs, ours, values, error)) in cases.into_iter().enumerate() {
        let table = format!("shop.t{number}");
        replica.run(&format!("SET GLOBAL super_read_only = OFF;\nCREATE TABLE {table} ({ours})"));
        source.run(&format!(
            "SET sql_log_bin = 0;\nCREATE TABLE {table} ({theirs});\nSET sql_log_bin = 1;
            INSERT INTO {table} VALUES ({values})"
        ));
        wait_for(&mut replica, "Last_SQL_Errno", "1677");
        assert!(replica.status()["Last_SQL_Error"].contains(error), "{:#?}", replica.status());
        replica.run("SET GLOBAL sql_replica_skip_counter = 1;\nSTART REPLICA");
    }
    // A table that the source has altered since the event does not count as different.
    replica.run("STOP REPLICA");
    source.run(
        "INSERT INTO shop.total VALUES (-1);\nDELETE FROM shop.total WHERE amount < 0;
        ALTER TABLE shop.total MODIFY amount INT UNSIGNED",
    );
    source.book(1);
    replica.run("START REPLICA");
    replica.await_total(&mut source);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_mysql_replica_follows_all_definitions_and_is_compared_while_the_cluster_is_written() {
    let (underpin, mysql) = (Underpin::start(1), MySql::start(1));
    let (mut source, mut replica) = (underpin.client(0), Client::connect(mysql.address));
    source.run(LEDGER);
    source.book(3);
    source.run(
        "USE shop;\nCREATE TABLE keyless (a INT);\nINSERT INTO keyless VALUES (1), (1);
        ALTER TABLE keyless ADD u CHAR(36) NOT NULL DEFAULT (UUID());
        ALTER TABLE ledger ADD r DOUBLE DEFAULT (RAND()), ADD KEY (r);
        ALTER TABLE keyless ADD KEY (a), ALGORITHM = INPLACE, LOCK = NONE;
        CREATE TABLE empty_one (a INT);\nALTER TABLE empty_one ADD KEY (a), ALGORITHM = INSTANT",
    );
    source.book(1);
    replica.follow(underpin.addresses[0], BY_GTID);
    replica.catch_up(&mut source);
    assert!(text(&replica.rows("SHOW CREATE TABLE shop.keyless")[0][1]).contains("(uuid())"));
    replica.run("DELETE FROM shop.ledger WHERE id = 2");
    let compare = format!("COMPARE WITH REPLICA {}", source_options(mysql.address));
    let found = while_busy(underpin.addresses[0], || differences(&mut source, &compare));
    assert_eq!(found, ["`shop`.`ledger`: (id=2) only here"]);
    replica.await_total(&mut source);
}
