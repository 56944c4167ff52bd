//! What must hold when a cluster parts from its source: its position belongs to its rows, its
//! definitions are the source's, and no write that it has acknowledged stays behind.

use super::migration::{command, copy_during, differences, source_options};
use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::{BY_GTID, LEDGER};
use mysql::prelude::Queryable;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use underpin_e2e::place::Folder;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

#[test]
#[ignore = "deep tier"]
fn deep_a_position_belongs_to_its_rows_and_forwarded_writes_survive_a_switchover() {
    let maria = MySql::start_mariadb_with(1, &["--innodb-rollback-on-timeout"]);
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    starts_only_at_its_own_position(&maria, &mut source, &mut replica);
    replica.run("SET GLOBAL replica_forward_writes = ON");
    shares_the_transaction(&mut source, &mut underpin.client(0));

    // The channel is never started.
    source.run(&format!(
        "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}",
        maria.address.port()
    ));
    assert_eq!(replica.error("SWITCHOVER"), 1872);
    source.run("RESET SLAVE ALL");
    runs_alone(&underpin, &mut source);
    let mut holder = underpin.client(0);
    assert_eq!(holder.value("SELECT GET_LOCK('job', 0)"), "1");
    // This one has waited in vain for the first lock, and has released the second.
    let mut idle = underpin.client(0);
    idle.run("DO GET_LOCK('job', 0), GET_LOCK('own', 0);\nDO RELEASE_LOCK('own')");
    keeps_acknowledged_writes(&underpin, "SWITCHOVER ACCEPT UNCERTAIN");
    idle.run("SELECT 1");
    assert_eq!(holder.error("DELETE FROM shop.a"), 1213);
    holder.run("DELETE FROM shop.a");

    let topic = ["topic", "create", "latest", "--config", "cleanup.policy=compact"];
    underpin.nodes.servers.tell(0, &topic);
    assert_eq!(replica.error("CREATE CHANGEFEED latest FOR shop.* WITH SNAPSHOT"), 1210);
    assert_eq!(replica.error("CREATE CHANGEFEED latest FOR shop.y, shop.z"), 1210);
    replica.run("CREATE CHANGEFEED latest FOR shop.ledger");
}

/// Leaves the replica following the database `shop`.
fn starts_only_at_its_own_position(maria: &MySql, source: &mut Client, replica: &mut Client) {
    let copied = copy_during(maria, replica, "ALL", "ALTER TABLE z ENGINE = MyISAM");
    assert!(matches!(&copied, Err(mysql::Error::MySqlError(it)) if it.code == 1412), "{copied:?}");
    // A switchover would ask for these accounts.
    source.run("DROP USER mover@'127.0.0.1', mover@localhost");
    assert_eq!(replica.error("RESET REPLICA"), 1872);
    let change = format!("CHANGE REPLICATION SOURCE TO {}", source_options(maria.address));
    replica.run(&format!("RESET REPLICA ALL;\n{change}, {BY_GTID}"));
    assert_eq!(replica.error("START REPLICA"), 1872);
    assert_eq!(replica.value("SELECT @@global.gtid_slave_pos"), "");

    source.run("ALTER TABLE shop.z ENGINE = InnoDB;\nCREATE DATABASE early");
    source.run("CREATE TABLE early.t (n INT)");
    replica.run("DROP DATABASE shop");
    for name in ["early", "shop"] {
        if name == "shop" {
            source.run("DROP DATABASE early");
        }
        replica.run(&format!(
            "RESET REPLICA ALL;\n{change};\nCHANGE REPLICATION FILTER REPLICATE_DO_DB = ({name});
            COPY FROM REPLICATION SOURCE"
        ));
    }
    replica.run("CHANGE REPLICATION FILTER REPLICATE_DO_DB = ()");
    assert_eq!(replica.error("START REPLICA"), 1872);
    replica.run("DROP DATABASE early;\nSTART REPLICA");
}

/// The source rolls a transaction back at a timeout, and chains transactions by default.
fn shares_the_transaction(source: &mut Client, client: &mut Client) {
    source.run("SET GLOBAL completion_type = CHAIN;\nBEGIN;\nUPDATE shop.y SET n = 5");
    client.run("SET autocommit = 0, innodb_lock_wait_timeout = 1;\nINSERT INTO shop.a VALUES (1)");
    assert_eq!(client.error("UPDATE shop.y SET n = 6"), 1213);
    client.run("INSERT INTO shop.a VALUES (2);\nROLLBACK;\nINSERT INTO shop.a VALUES (3);\nCOMMIT");
    client.run("SET autocommit = 1;\nINSERT INTO shop.a VALUES (4)");
    source.run("ROLLBACK;\nSET GLOBAL completion_type = DEFAULT");
    assert_eq!(source.value("SELECT GROUP_CONCAT(n ORDER BY n) FROM shop.a"), "3,4");
}

/// Holds a switchover up at the source's table, and tries what would interfere with it.
fn runs_alone(underpin: &Underpin, source: &mut Client) {
    let (mut first, mut second) = (underpin.client(0), underpin.client(0));
    let id = first.value("SELECT CONNECTION_ID()");
    source.run("LOCK TABLES shop.a WRITE");
    std::thread::scope(|scope| {
        let switchover = scope.spawn(|| first.error("SWITCHOVER"));
        let waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST \
                       WHERE state LIKE 'Waiting for % lock'";
        wait::until("the switchover", PATIENCE, || (source.value(waiting) != "0").then_some(()));
        assert_eq!(second.error("PROMOTE REPLICA"), 1205);
        second.run(&format!("KILL QUERY {id}"));
        assert_eq!(switchover.join().unwrap(), 1317);
    });
    source.run("UNLOCK TABLES");
}

/// Runs a promotion on the first node while clients write through the last.
fn keeps_acknowledged_writes(underpin: &Underpin, promotion: &str) {
    let (last_id, is_done) = (AtomicU64::new(0), AtomicBool::new(false));
    let write = || {
        let (mut client, mut ids) = (underpin.client(underpin.addresses.len() - 1), Vec::new());
        while !is_done.load(SeqCst) {
            let id = last_id.fetch_add(1, SeqCst) + 1;
            let written = client.0.query_drop(format!("INSERT INTO shop.ledger VALUES ({id}, 0)"));
            ids.extend(written.ok().map(|()| id));
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        ids
    };
    let mut admin = underpin.client(0);
    let acknowledged = std::thread::scope(|scope| {
        let writers = [scope.spawn(write), scope.spawn(write)];
        wait::within(PATIENCE, || (last_id.load(SeqCst) > 10).then_some(()));
        let promoted = admin.0.query_drop(promotion);
        is_done.store(true, SeqCst);
        promoted.unwrap();
        writers.map(|it| it.join().unwrap()).concat()
    });
    let stored: Vec<u64> = admin.0.query("SELECT id FROM shop.ledger").unwrap();
    let lost = Vec::from_iter(acknowledged.iter().filter(|id| !stored.contains(id)));
    assert!(!acknowledged.is_empty() && lost.is_empty(), "{lost:?} of {acknowledged:?}");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_promotion_keeps_the_writes_that_another_node_has_forwarded() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(3));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!("{LEDGER};\nCREATE TABLE shop.logs (n INT)"));
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO {};\nCOPY FROM REPLICATION SOURCE;
        CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (shop.logs);
        START REPLICA;\nSTOP REPLICA;\nSET GLOBAL replica_forward_writes = ON",
        source_options(maria.address)
    ));
    let mut client = underpin.client(1);
    assert_eq!(client.error("INSERT INTO shop.logs VALUES (1)"), 1235);
    client.run("UPDATE shop.total SET amount = 1");
    assert_eq!(replica.error("PROMOTE REPLICA WITH FENCING"), 1872);
    replica.run("START REPLICA");
    keeps_acknowledged_writes(&underpin, "PROMOTE REPLICA WITH FENCING");
    assert_eq!(client.value("SELECT amount FROM shop.total"), "1");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_comparison_notices_each_part_of_a_definition() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let cases = [
        ("e ENUM('a', 'b'))", "MODIFY e ENUM('a', 'b', 'c')", "different"),
        ("e SET('a', 'b'))", "MODIFY e SET('b', 'a')", "different"),
        ("e CHAR(9) CHARSET latin1)", "MODIFY e CHAR(9) CHARSET utf8mb4", "different"),
        ("e INT)", "MODIFY e INT AS (k * 2) STORED", "different"),
        ("e DOUBLE(8, 2))", "MODIFY e DOUBLE(8, 4)", "different"),
        ("e INT, f INT)", "MODIFY f INT AFTER k", "different"),
        ("e INT)", "MODIFY e INT INVISIBLE", "different"),
        ("e INT AS (k + 1) STORED)", "MODIFY e INT AS (k * 2) STORED", "uncertain"),
        ("e CHAR(9) CHARSET latin1)", "MODIFY e CHAR(9) COLLATE latin1_bin", "uncertain"),
        ("e INT, KEY (e))", "ADD FOREIGN KEY (e) REFERENCES t0 (k)", "uncertain"),
        (
            "e INT) PARTITION BY RANGE (k) (PARTITION p VALUES LESS THAN (5))",
            "REMOVE PARTITIONING",
            "uncertain",
        ),
    ];
    source.run("CREATE DATABASE d;\nUSE d;\nCREATE TABLE s (e SET('', 'a'))");
    source.run("INSERT INTO s VALUES (0), (1), (3)");
    for (at, (definition, ..)) in cases.iter().enumerate() {
        source.run(&format!("CREATE TABLE t{at} (k INT PRIMARY KEY, {definition}"));
    }
    let (options, compare) = (source_options(maria.address), "COMPARE WITH REPLICATION SOURCE");
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {options};\nCOPY FROM REPLICATION SOURCE"));
    assert_eq!(replica.value("SELECT SUM(e + 0) FROM d.s"), "4");
    assert_eq!(differences(&mut replica, compare), [""; 0]);
    for (at, (_, change, _)) in cases.iter().enumerate() {
        source.run(&format!("ALTER TABLE t{at} {change}"));
    }
    let rows = replica.rows(compare);
    for (at, (_, change, verdict)) in cases.iter().enumerate() {
        let row = rows.iter().find(|row| text(&row[0]) == format!("`d`.`t{at}`")).unwrap();
        assert_eq!(text(&row[3]), *verdict, "{change}");
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_the_fence_command_spares_a_shared_source_and_does_not_hold_up_read_only() {
    let (maria, folder) = (MySql::start_mariadb(1), Folder::new("hook"));
    let (started, released) = (folder.join("started"), folder.join("released"));
    let script = r#"touch "$0"; until [ -e "$1" ]; do sleep 0.1; done"#;
    let setting =
        format!("[sql]\nfence_command = ['sh', '-c', {script:?}, {started:?}, {released:?}]");
    let underpin = Underpin::of(SqlServers::start_with(1, &setting));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let change =
        format!("CHANGE REPLICATION SOURCE TO {}, {BY_GTID}", source_options(maria.address));
    source.run(LEDGER);
    replica.run(&format!("{change};\nCHANGE REPLICATION FILTER REPLICATE_DO_DB = (shop)"));
    replica.run("START REPLICA");
    replica.catch_up(&mut source);
    replica.run("PROMOTE REPLICA");
    let former = replica.rows("SHOW FORMER SOURCE").concat();
    assert_eq!((&*text(&former[2]), &former[3]), ("shared", &None));
    // The command's loop looks once in a second.
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert!(!started.exists());

    source.book(1);
    replica.run(&format!("{change};\nSTART REPLICA"));
    replica.catch_up(&mut source);
    replica.run("PROMOTE REPLICA WITH FENCING");
    let mut is_fenced = || started.exists() && source.value("SELECT @@global.read_only") == "1";
    wait::until("the fence", PATIENCE, || is_fenced().then_some(()));
    // A channel that has not connected yet may be about to follow the cluster.
    source.run(&format!(
        "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}",
        underpin.addresses[0].port()
    ));
    source.book(1);
    let former = wait::until("the next visit", PATIENCE, || {
        Some(replica.rows("SHOW FORMER SOURCE").concat()).filter(|row| text(&row[3]) == "1")
    });
    assert_eq!(text(&former[2]), "read-only");
    // The first run has neither ended nor timed out.
    assert_eq!(text(&replica.rows("SHOW FORMER SOURCE")[0][8]), "");
    std::fs::write(released, "").unwrap();
}

#[test]
#[ignore = "deep tier"]
fn deep_what_may_give_other_results_stops_an_import_and_a_switchover_until_it_is_accepted() {
    let maria = MySql::start_mariadb_with(1, &["--innodb-ft-min-token-size=2"]);
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    // An import needs no flag for what means the same everywhere.
    source.run(
        "CREATE DATABASE d;\nUSE d;
        CREATE TABLE p (k INT, twice INT AS (k * 2), s CHAR(9), j JSON, CHECK (k > 0));
        CREATE VIEW plain AS SELECT a.s, b.k + 1 FROM p a LEFT JOIN p b ON a.k = b.k WHERE a.k > 9",
    );
    let url = format!("mysql://root@{}", maria.address);
    let (passed, said) = command(&underpin, &["import", &url, "--check"]);
    let warnings = ["DIALECT", "SETTING sql_mode"];
    assert!(passed && warnings.iter().all(|it| said.contains(it)), "{said}");

    source.run(
        "CREATE TABLE t (at DATETIME, s SET('', 'a'), b TEXT, FULLTEXT (b));
        CREATE TABLE checked (s CHAR(9) CHECK (s > 1));
        CREATE TABLE computed (k INT, half INT AS (k / 2));
        CREATE TABLE parted (at DATE) PARTITION BY HASH (YEAR(at));
        CREATE VIEW mixed AS SELECT k FROM p WHERE s = k;
        CREATE VIEW nested AS SELECT s FROM plain;
        CREATE PROCEDURE cuts(t DATETIME(6)) INSERT INTO t (at) VALUES (t);
        SET GLOBAL time_zone = '+08:00'",
    );
    for words in [&["import", &url, "--check"][..], &["import", &url]] {
        let (passed, said) = command(&underpin, words);
        let advice = ["SET GLOBAL time_zone = '+08:00'", "--accept-uncertain"];
        assert!(!passed && advice.iter().all(|it| said.contains(it)), "{said}");
    }
    let change = format!("CHANGE REPLICATION SOURCE TO {}", source_options(maria.address));
    replica.run(&change);
    assert_eq!(replica.error("COPY FROM REPLICATION SOURCE"), 1235);
    assert!(replica.rows("SHOW DATABASES LIKE 'd'").is_empty());
    let mut expected = vec![
        "PROCEDURE `d`.`cuts`",
        "SETTING innodb_ft_min_token_size",
        "VIEW `d`.`mixed`",
        "VIEW `d`.`nested`",
        "`d`.`checked`",
        "`d`.`computed`",
        "`d`.`parted`",
        "`d`.`t`",
    ];
    // The report's advice removes the other settings from it.
    for row in replica.rows("CHECK REPLICATION SOURCE") {
        if let Some((_, advice)) = text(&row[2]).split_once(", so run ") {
            replica.run(advice.trim_end_matches(" here"));
        }
    }
    assert_eq!(named(replica.rows("CHECK REPLICATION SOURCE"), (0, "MEANING"), 1), expected);
    replica.run("RESET REPLICA ALL");
    let (passed, said) = command(&underpin, &["import", &url, "--accept-uncertain"]);
    assert!(passed && said.contains("warning: VIEW `d`.`mixed`"), "{said}");

    replica.run(&format!("{change}, {BY_GTID};\nSTART REPLICA"));
    source.run("CREATE VIEW late AS SELECT CAST(at AS DATETIME) AS at FROM t");
    expected.insert(2, "VIEW `d`.`late`");
    let compared = replica.rows("COMPARE WITH REPLICATION SOURCE");
    assert_eq!(named(compared, (3, "uncertain"), 0), expected);
    assert_eq!(replica.error("SWITCHOVER"), 1235);
    assert_eq!(source.value("SELECT @@global.read_only"), "0");
    let warning = text(&replica.rows("SWITCHOVER ACCEPT UNCERTAIN")[0][3]);
    assert!(warning.contains("VIEW `d`.`late`"), "{warning}");
    for server in [&mut source, &mut replica] {
        server.run("CALL d.cuts('2020-12-31 23:59:59.7')");
        assert_eq!(server.value("SELECT at FROM d.t"), "2020-12-31 23:59:59");
    }
}

/// The sorted names in the rows that have a word in some column.
fn named(rows: Vec<Vec<Option<Vec<u8>>>>, (at, word): (usize, &str), name: usize) -> Vec<String> {
    let rows = rows.iter().filter(|row| text(&row[at]) == word);
    Vec::from_iter(BTreeSet::from_iter(rows.map(|row| text(&row[name]))))
}

#[test]
#[ignore = "deep tier"]
fn deep_an_import_from_mysql_stops_only_at_settings_that_a_definition_may_use() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    replica.run(&format!("CHANGE REPLICATION SOURCE TO {}", source_options(mysql.address)));
    let mut after = |script: &str| {
        source.run(script);
        named(replica.rows("CHECK REPLICATION SOURCE"), (0, "MEANING"), 1)
    };
    let defaults = "CREATE DATABASE d;\nUSE d;\nCREATE TABLE t (k INT, s CHAR(9) DEFAULT (UUID()));
        CREATE VIEW v AS SELECT GROUP_CONCAT(s) FROM t;\nCREATE PROCEDURE p() DO 1";
    assert_eq!(after(defaults), [""; 0]);
    assert_eq!(after("SET GLOBAL group_concat_max_len = 9"), ["SETTING group_concat_max_len"]);
    let plain = "DROP PROCEDURE p;\nALTER TABLE t ALTER s DROP DEFAULT;
        ALTER VIEW v AS SELECT s FROM t WHERE k > 1;\nSET GLOBAL time_zone = '+08:00'";
    assert_eq!(after(plain), [""; 0]);
    assert_eq!(after("ALTER TABLE t ADD at DATETIME DEFAULT NOW()"), ["SETTING time_zone"]);
    assert_eq!(after("ALTER TABLE t MODIFY at TIMESTAMP"), ["SETTING time_zone"]);
    let searched = "SET innodb_ft_enable_stopword = OFF;\nALTER TABLE t DROP at, ADD FULLTEXT (s)";
    assert_eq!(after(searched), ["`d`.`t`"]);

    // What only clients depend on stops the switchover, and not the import.
    source.run("DROP DATABASE d;\nSET GLOBAL transaction_isolation = 'READ-COMMITTED'");
    let report = replica.rows("CHECK REPLICATION SOURCE");
    let inherited =
        ["SETTING group_concat_max_len", "SETTING time_zone", "SETTING transaction_isolation"];
    assert_eq!(named(report.clone(), (0, "CLIENTS"), 1), inherited);
    replica.run("COPY FROM REPLICATION SOURCE;\nSTART REPLICA");
    assert_eq!(replica.error("SWITCHOVER"), 1235);
    for row in report {
        if let Some((_, advice)) = text(&row[2]).split_once(", so run ") {
            replica.run(advice.trim_end_matches(" here"));
        }
    }
    replica.run("SWITCHOVER");
}
