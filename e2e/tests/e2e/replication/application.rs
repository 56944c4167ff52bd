//! After a switchover, an application finds its accounts, and its programs run as their definers.

use super::migration::command;
use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::tenants::{follow_url, login};
use std::net::SocketAddr;
use underpin_e2e::place::Folder;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// `root`@`localhost` has no password, and defines all that names no other definer.
const APPLICATION: &str = "SET GLOBAL event_scheduler = ON;
CREATE DATABASE shop;\nUSE shop;
CREATE TABLE orders (id INT PRIMARY KEY);
CREATE TABLE audit (id INT PRIMARY KEY, secret INT);
CREATE TABLE runs (event CHAR(9) PRIMARY KEY, n INT, who CHAR(40));
INSERT INTO runs VALUES ('enabled', 0, ''), ('disabled', 0, ''), ('held', 0, '');
CREATE TRIGGER audited AFTER INSERT ON orders FOR EACH ROW INSERT INTO audit VALUES (NEW.id, 7);
CREATE PROCEDURE counted() SELECT COUNT(*) FROM audit;
CREATE USER cron ACCOUNT LOCK;\nGRANT SELECT, UPDATE, EVENT ON shop.* TO cron;
CREATE USER cron@'10.%' ACCOUNT LOCK;\nGRANT SELECT ON shop.audit TO cron@'10.%';
CREATE DEFINER = cron@'10.%' VIEW whose AS SELECT CURRENT_USER() AS who;
CREATE VIEW ids AS SELECT id FROM audit;
CREATE DEFINER = cron EVENT enabled ON SCHEDULE EVERY 1 SECOND
    DO UPDATE runs SET n = n + 1, who = CURRENT_USER() WHERE event = 'enabled';
CREATE DEFINER = cron EVENT disabled ON SCHEDULE EVERY 1 SECOND DISABLE
    DO UPDATE runs SET n = n + 1 WHERE event = 'disabled';
CREATE DEFINER = cron EVENT held ON SCHEDULE EVERY 1 SECOND DISABLE ON SLAVE
    DO UPDATE runs SET n = n + 1 WHERE event = 'held';
CREATE USER app IDENTIFIED BY 'a';\nGRANT INSERT, EXECUTE ON *.* TO app;
CREATE ROLE reading;\nGRANT SELECT ON *.* TO reading;
CREATE USER analyst IDENTIFIED BY 'b';\nGRANT reading TO analyst;
CREATE USER web@'web1.example' IDENTIFIED BY 'c';\nGRANT SELECT ON shop.ids TO web@'web1.example';
GRANT SELECT (id) ON shop.orders TO web@'web1.example';
CREATE USER mover IDENTIFIED BY 'p@ss: /%41';
GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, RELOAD, REPLICATION CLIENT, REPLICATION SLAVE, PROCESS
    ON *.* TO mover";

/// Returns the cluster after the switchover.
fn moves_the_application(address: SocketAddr, own_statements: &str) -> Underpin {
    let underpin = Underpin::of(SqlServers::start_with(1, "[sql]\naccount_hosts = \"enforce\"\n"));
    let (mut source, here) = (Client::connect(address), underpin.addresses[0]);
    source.run(APPLICATION);
    source.run(own_statements);
    let mut admin = Client::connect_as(here, "default");
    admin.run("DROP USER root;\nCREATE DATABASE other;\nCREATE TABLE other.t (n INT)");
    let folder = Folder::new("password");
    let file = folder.join("password").display().to_string();
    std::fs::write(&file, "p@ss: /%41\n").unwrap();
    let url = format!("mysql://mover@{address}");
    let check = ["import", &url, "--source-password-file", &file, "--check", "--accept-uncertain"];
    let (passed, report) = command(&underpin, &check);
    let url = format!("mysql://mover:p%40ss%3A%20%2F%2541@{address}");
    let said = follow_url(&underpin, &url, &["--accounts", "--accept-uncertain"]);

    // The copy and the report tell what a switchover is going to ask for.
    let definer = "`root`@`localhost` is the definer of the trigger shop.audited and of 2 more";
    let creation = "CREATE USER IF NOT EXISTS `root`@`localhost` IDENTIFIED BY";
    assert!(said.contains(creation) && !said.contains("`mover`"), "{said}");
    for line in [definer, creation, "`app`@`%` uses these", "`analyst`@`%` uses these"] {
        assert!(passed && report.contains(line), "{line}: {report}");
    }

    source.run("CREATE USER late IDENTIFIED BY 'd';\nGRANT SELECT ON shop.orders TO late");
    source.run("GRANT DELETE ON shop.* TO app");
    let switchover = ["sql", "switchover", "--accept-uncertain"];
    let (passed, said) = command(&underpin, &switchover);
    assert!(!passed && said.contains(definer), "{said}");
    assert_eq!(source.value("SELECT @@global.read_only"), "0");
    let (_, script) = said.split_once('\n').unwrap();
    let (passed, answer) = command(&underpin, &["sql", &format!("\n{script}")]);
    assert!(passed, "{script}{answer}");
    let (passed, said) = command(&underpin, &switchover);
    assert!(passed && !said.contains("definers"), "{said}");

    let mut app = login(here, "app", "a").unwrap();
    app.run("INSERT INTO shop.orders VALUES (1);\nDELETE FROM shop.orders");
    assert_eq!(app.value("CALL shop.counted()"), "1");
    assert_eq!(app.error("INSERT INTO other.t VALUES (1)"), 1142);
    let mut analyst = login(here, "analyst", "b").unwrap();
    assert_eq!(analyst.value("SELECT who FROM shop.whose"), "cron@10.%");
    assert_eq!(analyst.error("TABLE other.t"), 1142);
    assert_eq!(login(here, "web", "c").unwrap().value("TABLE shop.ids"), "1");
    login(here, "late", "d").unwrap().run("TABLE shop.orders");

    admin.run("UPDATE shop.runs SET who = ''");
    let ran = "SELECT GROUP_CONCAT(event, ' ', who) FROM shop.runs WHERE n > 0";
    wait::until("the event", PATIENCE, || (admin.value(ran) == "enabled cron@%").then_some(()));
    let events = admin.rows("SELECT status FROM information_schema.events ORDER BY event_name");
    assert_eq!(
        Vec::from_iter(events.concat().iter().map(text)),
        ["DISABLED", "ENABLED", "DISABLED"]
    );
    underpin
}

#[test]
fn a_switchover_names_what_the_application_lacks_and_starts_its_events() {
    let maria = MySql::start_mariadb_with(1, &["--binlog-format=ROW"]);
    // An anonymous account for `localhost` would take the logins of the others.
    let own = "DELETE FROM mysql.global_priv WHERE User = '';\nFLUSH PRIVILEGES;
        GRANT READ_ONLY ADMIN, SLAVE MONITOR ON *.* TO mover;\nSET DEFAULT ROLE reading FOR analyst";
    moves_the_application(maria.address, own);
}

#[test]
#[ignore = "deep tier"]
fn deep_an_application_moves_from_mysql_with_its_definers_and_events() {
    let mysql = MySql::start(1);
    let own = "GRANT SYSTEM_VARIABLES_ADMIN, XA_RECOVER_ADMIN ON *.* TO mover;
        SET DEFAULT ROLE reading TO analyst;\nSET GLOBAL partial_revokes = ON;
        CREATE USER partial IDENTIFIED BY 'e';\nGRANT SELECT, DELETE ON *.* TO partial;
        REVOKE DELETE ON shop.* FROM partial";
    let underpin = moves_the_application(mysql.address, own);
    let mut partial = login(underpin.addresses[0], "partial", "e").unwrap();
    partial.run("TABLE shop.audit");
    assert_eq!(partial.error("DELETE FROM shop.audit"), 1142);
}
