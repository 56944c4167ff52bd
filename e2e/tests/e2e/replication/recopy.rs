//! A replica copies single tables again. The source's own rows are what is expected.

use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::{BY_GTID, LEDGER, switch_over, wait_for};
use underpin_e2e::cluster::Cluster;
use underpin_e2e::gate::Gate;
use underpin_e2e::wait;

/// One step a line. Those that end with a comment may cause copies of the tables that it names.
const MIGRATIONS: &str = include_str!("migrations.sql");

const ORDERS: &str = "USE shop;
    CREATE TABLE users (id INT PRIMARY KEY);\nINSERT INTO users VALUES (1);
    CREATE TABLE orders (id INT PRIMARY KEY, user INT, n INT,
        CONSTRAINT placed FOREIGN KEY (user) REFERENCES users (id));
    CREATE TABLE items (id INT PRIMARY KEY, o INT,
        FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE);
    CREATE TABLE notes (o INT, FOREIGN KEY (o) REFERENCES orders (id));
    CREATE TRIGGER counts BEFORE INSERT ON orders FOR EACH ROW SET NEW.n = NEW.id * 2;
    INSERT INTO orders (id, user) VALUES (1, 1), (2, 1);\nINSERT INTO items VALUES (1, 1), (2, 2)";

/// Begins a copy of `orders` and `items`, which waits on the source until `locker` unlocks them.
fn begin_copy(source: &mut Client, locker: &mut Client, replica: &mut Client) {
    replica.await_total(source);
    replica.run("STOP REPLICA");
    source.run(
        "ALTER TABLE orders ADD price CHAR(9), MODIFY n CHAR(9);
        INSERT INTO orders (id, user) VALUES (3, 1);\nINSERT INTO notes VALUES (3);
        CREATE VIEW prices AS SELECT id, price FROM orders",
    );
    locker.run("USE shop;\nLOCK TABLES orders WRITE, items WRITE, notes WRITE, users WRITE");
    replica.run("START REPLICA");
    let waiting = "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting%lock'";
    wait::until("the copy", PATIENCE, || {
        assert_eq!(replica.status()["Last_SQL_Error"], "");
        source.rows(waiting).pop()
    });
}

/// Writes behind the snapshot of that copy, and lets it go on.
fn end_copy(source: &mut Client, locker: &mut Client, replica: &mut Client) {
    locker.run(
        "INSERT INTO users VALUES (2);\nINSERT INTO orders (id, user) VALUES (4, 2);
        INSERT INTO notes VALUES (4);\nUPDATE orders SET price = 'free';
        DELETE FROM orders WHERE id = 1",
    );
    source.book(1);
    let total = "SELECT amount FROM shop.total";
    wait::until("the rest", PATIENCE, || {
        (replica.value(total) == source.value(total)).then_some(())
    });
    assert!(replica.status()["Copying_Tables"].contains("shop.items: "));
    assert_eq!(replica.value("SELECT COUNT(*) FROM shop.orders"), "2");
    assert_eq!(
        [replica.error("PROMOTE REPLICA WITH FENCING"), replica.error("SWITCHOVER")],
        [1872; 2]
    );
    locker.run("UNLOCK TABLES");
}

fn differences(replica: &mut Client) -> Vec<String> {
    let rows = replica.rows("COMPARE WITH REPLICATION SOURCE").into_iter();
    let rows = rows.filter(|row| !["same", "uncertain"].contains(&&*text(&row[3])));
    rows.map(|row| format!("{} {}: {}", text(&row[0]), text(&row[3]), text(&row[4]))).collect()
}

#[test]
fn tables_are_copied_again_while_the_rest_follows() {
    let maria = MySql::start_mariadb_with(1, &["--binlog-format=ROW"]);
    let (underpin, downstream) = (Underpin::start(1), Underpin::start(1));
    let [mut source, mut locker] = [maria.address; 2].map(Client::connect);
    let (mut replica, mut last) = (underpin.client(0), downstream.client(0));
    source.run(&format!("{LEDGER};\n{ORDERS}"));
    replica.run("CREATE CHANGEFEED changes");
    replica.follow(maria.address, BY_GTID);
    last.follow(underpin.addresses[0], BY_GTID);
    begin_copy(&mut source, &mut locker, &mut replica);
    end_copy(&mut source, &mut locker, &mut replica);
    replica.catch_up(&mut source);
    assert_eq!(differences(&mut replica), [""; 0]);
    assert_eq!(underpin.copied_tables(), ["shop.items", "shop.orders"]);
    assert_eq!(replica.rows("SHOW DATABASES LIKE '%copy%'").len(), 0);

    source.run("SET sql_log_bin = 0;\nINSERT INTO users VALUES (9);\nSET sql_log_bin = 1");
    assert_eq!(differences(&mut replica).len(), 1);
    assert_eq!(replica.error("COPY TABLE shop.nothing FROM REPLICATION SOURCE"), 1146);
    replica.run("COPY TABLE shop.users FROM REPLICATION SOURCE");
    assert_eq!(differences(&mut replica), [""; 0]);
    source.book(1);
    last.catch_up(&mut source);

    replica.await_changefeeds();
    let mut ids = Vec::new();
    for record in underpin.topic_values("changes") {
        assert_eq!(record["source"]["db"], "shop");
        if record["source"]["table"] == "orders" {
            ids.retain(|id| record["op"] != "t" && *id != record["before"]["id"]);
            ids.extend(record["after"].get("id").cloned());
        }
    }
    assert_eq!(ids, [2, 3, 4]);

    replica.run("PROMOTE REPLICA WITHOUT FENCING;\nUSE shop;\nINSERT INTO orders (id) VALUES (5)");
    assert_eq!(replica.value("SELECT n FROM orders WHERE id = 5"), "10");
    assert_eq!(replica.error("INSERT INTO orders (id, user) VALUES (6, 7)"), 1452);
    assert_eq!(replica.error("DELETE FROM orders WHERE id = 3"), 1451);
}

#[test]
fn a_copy_gives_way_to_a_schema_change_on_the_source() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!("{LEDGER};\nUSE shop;\nCREATE TABLE t (a INT);\nINSERT INTO t VALUES (1)"));
    let gate = Gate::start(maria.address, "SELECT `a` FROM");
    replica.follow(gate.address(), BY_GTID);
    replica.await_total(&mut source);
    replica.run("COPY TABLE shop.t FROM REPLICATION SOURCE");
    wait::until("the copy", PATIENCE, || gate.is_reached().then_some(()));
    let migration = std::thread::spawn(move || {
        source.run("ALTER TABLE t ADD b INT DEFAULT 2");
        source
    });
    let log = || underpin.nodes.servers.process(0).unwrap().log();
    wait::until("a new snapshot", PATIENCE, || log().find("is waiting for the table"));
    gate.open();
    let mut source = migration.join().unwrap();
    source.book(1);
    replica.catch_up(&mut source);
}

#[test]
fn a_copy_that_the_source_denies_stops_the_replica_until_it_is_granted() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    let grant = |what: &str| format!("GRANT {what} ON *.* TO reader@'127.0.0.1', reader@localhost");
    source.run("CREATE USER reader@'127.0.0.1', reader@localhost");
    source.run(&grant("REPLICATION SLAVE, REPLICATION CLIENT, TRIGGER"));
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nCREATE TABLE t (a INT) ENGINE = MyISAM;\nINSERT INTO t VALUES (2), (1);
        ALTER TABLE t ADD COLUMN IF NOT EXISTS id INT AUTO_INCREMENT PRIMARY KEY;
        CREATE TABLE u LIKE t;\nINSERT INTO u SELECT * FROM t;\nRENAME TABLE t TO v"
    ));
    replica.follow(maria.address, &format!("{BY_GTID}, SOURCE_USER = 'reader'"));
    wait_for(&mut replica, "Replica_SQL_Running", "No");
    let error = &replica.status()["Last_SQL_Error"];
    assert!(error.contains("grant SELECT"), "{error}");
    source.run(&grant("SELECT, LOCK TABLES"));
    source.book(1);
    replica.run("START REPLICA");
    replica.catch_up(&mut source);
}

#[test]
fn unknown_views_and_indexes_are_left_out_and_an_own_table_is_not_replaced() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!(
        "{LEDGER};\nUSE shop;\nCREATE VIEW v AS SELECT SYS_GUID() AS g;
        CREATE TABLE t (s TEXT, n INT, UNIQUE (s), KEY (n));\nINSERT INTO t VALUES ('a', 1)"
    ));
    source.book(1);
    replica.follow(maria.address, BY_GTID);
    replica.await_total(&mut source);
    assert_eq!(replica.rows("SELECT * FROM shop.t"), source.rows("SELECT * FROM shop.t"));
    assert_eq!(replica.rows("SHOW INDEX FROM shop.t").len(), 1);
    source.run("DROP INDEX s ON t");
    source.book(1);
    replica.await_total(&mut source);
    assert_eq!(underpin.logged_tables("without an index"), ["shop.t"; 2]);
    assert!(underpin.nodes.servers.process(0).unwrap().log().contains("without a view"));

    replica.run("SET GLOBAL read_only = OFF;\nCREATE TABLE shop.own (a INT)");
    source.run("CREATE TABLE own (a INT DEFAULT x'31')");
    wait_for(&mut replica, "Last_SQL_Errno", "1050");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_copy_outlasts_its_node_and_reaches_mysql_but_not_the_former_source() {
    let (first, last, mut underpin) = (MySql::start(1), MySql::start(2), Underpin::start(1));
    let [mut source, mut locker] = [first.address; 2].map(Client::connect);
    let (mut replica, mut end) = (underpin.client(0), Client::connect(last.address));
    source.run(&format!("{LEDGER};\n{ORDERS}"));
    replica.follow(first.address, BY_GTID);
    end.follow(underpin.addresses[0], BY_GTID);
    begin_copy(&mut source, &mut locker, &mut replica);
    locker.run("UPDATE orders SET price = 'low'");
    underpin.nodes.servers.kill(0);
    underpin.nodes.servers.start(0);
    let mut replica = underpin.client(0);
    end_copy(&mut source, &mut locker, &mut replica);
    replica.catch_up(&mut source);
    source.book(1);
    end.catch_up(&mut source);

    let table = "SELECT TABLE_ID FROM information_schema.INNODB_TABLES WHERE NAME = 'shop/orders'";
    let id = source.value(table);
    switch_over(&mut source, &mut replica);
    source.follow(underpin.addresses[0], BY_GTID);
    replica.book(1);
    source.catch_up(&mut replica);
    assert_eq!(source.value(table), id);
    let executed = replica.value("SELECT @@global.gtid_executed");
    assert_eq!(source.value(&format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 180)")), "0");
}

#[test]
#[ignore = "deep tier"]
fn deep_migrations_in_a_zone_with_daylight_saving_copy_only_what_is_uncertain() {
    let (mysql, underpin) = (MySql::start_in_zone(1, "Europe/Berlin"), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(&format!("{LEDGER};\nUSE shop;\nSET time_zone = SYSTEM"));
    replica.follow(mysql.address, BY_GTID);
    let mut failures = Vec::new();
    for line in MIGRATIONS.lines().filter(|it| !it.is_empty() && !it.starts_with("--")) {
        let (step, allowed) = line.split_once(" -- ").unwrap_or((line, ""));
        let known = underpin.copied_tables().len();
        source.run(step);
        source.book(1);
        replica.await_total(&mut source);
        // The log's line follows the copy's last commit.
        let expected = Vec::from_iter(allowed.split_whitespace().map(|it| format!("shop.{it}")));
        let copied = || Some(underpin.copied_tables().split_off(known));
        let copied =
            wait::until(step, PATIENCE, || copied().filter(|it| it.len() >= expected.len()));
        failures.extend((copied != expected).then(|| format!("{step} has copied {copied:?}")));
    }
    assert_eq!(failures, [""; 0]);
    assert_eq!(differences(&mut replica), [""; 0]);
}
