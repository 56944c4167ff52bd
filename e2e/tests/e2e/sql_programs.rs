//! Stored procedures, functions, triggers and events. The clients' code is in `e2e/sql`.

use std::net::TcpStream;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::files::succeed;
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{debian, wait};

const LONG: Duration = Duration::from_secs(300);

#[test]
fn stored_programs_have_only_the_privileges_that_mysql_gives_them() {
    let cases = "definer or privilege or new_account or changed_account";
    succeed(SqlServers::start(3).pytest("test_programs.py").args(["-k", cases]));
}

#[test]
#[ignore = "deep tier"]
fn deep_stored_programs_work_on_three_nodes() {
    succeed(&mut SqlServers::start(3).pytest("test_programs.py"));
}

#[test]
fn a_database_is_restored_with_its_programs() {
    let nodes = SqlServers::start(1);
    nodes.query(
        0,
        "CREATE DATABASE d; USE d; CREATE TABLE t (a INT);
         CREATE FUNCTION f(x INT) RETURNS INT NO SQL RETURN x + 1;
         CREATE VIEW v AS SELECT d.f(a) FROM t;
         CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW SET NEW.a = f(NEW.a);
         CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM d.t;
         INSERT INTO t VALUES (1)",
    );
    let backup = nodes.servers.home(0).join("programs.backup");
    let backup = backup.to_str().unwrap();
    nodes.servers.tell(0, &["backup", backup, "--without-tree"]);
    nodes.query(0, "DROP DATABASE d");
    nodes.servers.tell(0, &["restore", backup, "--only", "sql:d", "--as", "copy"]);
    let read = "INSERT INTO copy.t VALUES (10); SELECT * FROM copy.v;
                SELECT STATUS, EVENT_DEFINITION FROM information_schema.EVENTS";
    assert_eq!(nodes.query(0, read), "3\n12\nDISABLED\tDELETE FROM `copy`.t\n");
}

#[test]
fn the_memory_budget_ends_a_program_despite_its_handlers() {
    let nodes = SqlServers::start_with(1, "[limits]\nrequest_memory_bytes = 67108864\n");
    nodes.query(
        0,
        "CREATE DATABASE d; USE d; CREATE TABLE t (a LONGTEXT);\n\
         DELIMITER //
         CREATE PROCEDURE holds(n INT) BEGIN
           DECLARE x LONGTEXT; DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
           SET x = REPEAT('x', 2000000); IF n > 0 THEN CALL holds(n - 1); END IF;
         END//
         CREATE FUNCTION writes(n INT) RETURNS INT READS SQL DATA BEGIN
           DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
           WHILE n > 0 DO INSERT INTO t VALUES (REPEAT('x', 2000000)); SET n = n - 1; END WHILE;
           RETURN n;
         END//",
    );
    let set = |value: &str| String::from_iter((0..50).map(|n| format!("SET @v{n} = {value};")));
    let body = set("REPEAT('x', 2000000)") + &set("NULL");
    let head = "CREATE FUNCTION d.sets() RETURNS INT NO SQL";
    nodes.query(0, &format!("DELIMITER //\n{head} BEGIN {body} RETURN 1; END//"));
    nodes.query(0, "SET GLOBAL max_sp_recursion_depth = 255");
    nodes.query(0, "CALL d.holds(2); DO d.writes(1)");
    for statement in ["CALL d.holds(100)", "XA START 'x'; DO d.writes(100)", "DO d.sets()"] {
        let error = nodes.try_query(0, statement).unwrap_err();
        assert!(error.contains("ERROR 1041") || error.contains("ERROR 4081"), "{error}");
    }
    assert_eq!(nodes.query(0, "SELECT COUNT(*) FROM d.t"), "1\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_programs_are_created_after_a_restart_while_a_node_is_down() {
    let mut nodes = SqlServers::start(3);
    nodes.query(0, "CREATE DATABASE d; CREATE PROCEDURE d.one() DO 1");
    nodes.servers.kill(2);
    nodes.servers.kill(0);
    Cluster::start(&mut nodes.servers, 0);
    wait::until("SQL", LONG, || nodes.try_query(0, "CALL d.one()").ok());
    nodes.query(0, "CREATE PROCEDURE d.two() DO 2");
}

#[test]
#[ignore = "deep tier"]
fn deep_an_event_runs_once_while_nodes_are_killed() {
    let mut nodes = SqlServers::start(3);
    nodes.query(
        0,
        "CREATE DATABASE d; USE d; CREATE TABLE t (at INT);
         CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DO INSERT INTO t VALUES (UNIX_TIMESTAMP())",
    );
    let progress = |nodes: &SqlServers, node: usize| {
        let count = || nodes.try_query(node, "SELECT COUNT(*) FROM d.t").ok()?.trim().parse().ok();
        let before: u64 = wait::until("SQL", LONG, count);
        wait::until("two more runs", LONG, || count().filter(|now| *now >= before + 2));
    };
    for node in 0..3 {
        progress(&nodes, node);
        nodes.servers.kill(node);
        progress(&nodes, (node + 1) % 3);
        Cluster::start(&mut nodes.servers, node);
        cluster::ready(&nodes.servers);
    }
    // The nth run cannot come before the nth occurrence, however late each run is.
    let early = "SELECT COUNT(*) FROM (SELECT at, ROW_NUMBER() OVER (ORDER BY at) n FROM d.t) runs,
                 information_schema.EVENTS WHERE at < UNIX_TIMESTAMP(STARTS) + n - 1";
    assert_eq!(nodes.query(0, early), "0\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_programs_are_dumped_imported_and_replicated_with_mysql() {
    let (mysql, nodes) = (MySql::start(1), SqlServers::start(1));
    wait::until("MySQL to listen", LONG, || TcpStream::connect(mysql.address).ok());
    let mut tests = nodes.pytest("test_programs_with_mysql.py");
    tests.env("MYSQL_PORT", mysql.address.port().to_string());
    succeed(tests.env("MYSQL_BIN", MySql::program("mysql").parent().unwrap()));
}

#[test]
#[ignore = "deep tier"]
fn deep_zabbix_and_pt_online_schema_change_use_triggers() {
    let (folder, nodes) =
        (debian::unpacked("zabbix", &["zabbix-server-mysql"]), SqlServers::start(1));
    let schema = folder.join("usr/share/zabbix-server-mysql/schema.sql.gz");
    succeed(nodes.pytest("test_programs_in_tools.py").env("ZABBIX_SCHEMA", schema));
}
