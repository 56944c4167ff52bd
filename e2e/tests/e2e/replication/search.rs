//! FULLTEXT indexes, spatial columns and partitions in replication, dumps, backups and crashes, and
//! beside MySQL.

use super::servers::{Client, MySql, PATIENCE, Underpin, output, text};
use super::{BY_GTID, LEDGER};
use mysql::prelude::Queryable;
use std::fs::File;
use underpin_e2e::cluster::Cluster;
use underpin_e2e::files::succeed;
use underpin_e2e::place::Folder;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{debian, wait};

const TABLES: &str = "USE shop;
CREATE TABLE docs (id INT PRIMARY KEY, s TEXT, z TEXT, FULLTEXT (s)) ENCRYPTION = 'N';
INSERT INTO docs VALUES (1, 'ripe pear', '数据库'), (2, 'plum jam', '仓库'), (3, 'pear tart', NULL);
ALTER TABLE docs ADD FULLTEXT (z) WITH PARSER ngram;
DELETE FROM docs WHERE MATCH (s) AGAINST ('tart');
CREATE TABLE places (g GEOMETRY SRID 0 NOT NULL, name CHAR(1) CHARSET latin1 PRIMARY KEY, \
    p POINT, SPATIAL (g));
INSERT INTO places VALUES (POINT(1, 2), 'é', NULL), (POINT(3, 4), 'b', POINT(5, 6));
UPDATE places SET g = ST_GeomFromText('LINESTRING(0 0,1 1)'), p = ST_SRID(POINT(7, 8), 4326);
DELETE FROM places WHERE name = 'b';
CREATE TABLE days (d DATE PRIMARY KEY) PARTITION BY RANGE (YEAR(d)) \
    (PARTITION a VALUES LESS THAN (2000), PARTITION b VALUES LESS THAN (2010));
ALTER TABLE days ADD PARTITION (PARTITION c VALUES LESS THAN MAXVALUE);
INSERT INTO days VALUES ('1999-01-01'), ('2005-01-01'), ('2015-01-01'), ('2025-01-01');
UPDATE days SET d = '1998-01-01' WHERE d = '2005-01-01';
ALTER TABLE days REORGANIZE PARTITION c INTO \
    (PARTITION c VALUES LESS THAN (2020), PARTITION d VALUES LESS THAN MAXVALUE);
ALTER TABLE days DROP PARTITION a;
ALTER TABLE days TRUNCATE PARTITION d;
CREATE TABLE hashed (n INT) PARTITION BY KEY (n) PARTITIONS 4;
INSERT INTO hashed VALUES (1), (2), (3), (4), (5), (6), (7), (NULL);
ALTER TABLE hashed COALESCE PARTITION 1;
ALTER TABLE hashed TRUNCATE PARTITION p1";

/// What depends on the indexes and partitions of [`TABLES`] in a database.
fn answers(client: &mut Client, database: &str) -> Vec<String> {
    client.run(&format!("USE {database}"));
    let queries = [
        "SELECT id FROM docs WHERE MATCH (s) AGAINST ('pear')",
        "SELECT id FROM docs WHERE MATCH (z) AGAINST ('仓库')",
        "SELECT * FROM days PARTITION (c)",
        "SELECT COUNT(*) FROM days",
        "SELECT SUM(n) FROM hashed PARTITION (p2)",
        "SELECT CONCAT(ST_AsText(g), HEX(name), ST_AsText(p)) FROM places",
    ];
    let mut found = Vec::from_iter(queries.map(|query| client.value(query)));
    assert_eq!(found[..4], ["1", "2", "2015-01-01", "1"]);
    assert_eq!(found[5], "LINESTRING(0 0,1 1)E9POINT(8 7)");
    for table in ["docs", "days", "hashed", "places"] {
        assert_eq!(text(&client.rows(&format!("CHECK TABLE {table}"))[0][3]), "OK");
        let shown = text(&client.rows(&format!("SHOW CREATE TABLE {table}"))[0][1]);
        let words = ["FULLTEXT", "PARTITION", "SPATIAL", "SRID"];
        let lines = shown.lines().filter(|it| words.iter().any(|word| it.contains(word)));
        found.extend(lines.map(String::from));
    }
    found
}

#[test]
#[ignore = "deep tier"]
fn deep_searches_and_partitions_work_under_writes() {
    succeed(&mut SqlServers::start(1).pytest("test_search.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_indexes_and_partitions_reach_a_replica_and_come_back_from_a_backup() {
    let [first, second] = [1, 1].map(Underpin::start);
    let (mut source, mut replica) = (first.client(0), second.client(0));
    source.run(&format!("{LEDGER};\n{TABLES}"));
    source.book(1);
    replica.follow(first.addresses[0], BY_GTID);
    replica.catch_up(&mut source);
    let expected = answers(&mut source, "shop");
    assert_eq!(answers(&mut replica, "shop"), expected);
    drop(second);

    let backup = first.nodes.servers.home(0).join("sql.backup");
    let backup = backup.to_str().unwrap();
    first.nodes.servers.tell(0, &["backup", backup, "--without-tree"]);
    first.nodes.servers.tell(0, &["restore", backup, "--only=sql:shop", "--as=again"]);
    assert_eq!(answers(&mut source, "again"), expected);
    let restored = SqlServers::start_unused(1);
    restored.servers.tell(0, &["restore", backup, "--without-tree"]);
    wait::until("the tables", PATIENCE, || restored.try_query(0, "TABLE shop.docs").ok());
    assert_eq!(answers(&mut Underpin::of(restored).client(0), "shop"), expected);
}

#[test]
#[ignore = "deep tier"]
fn deep_mariadbs_collation_for_a_spatial_column_is_not_taken_for_the_next_columns() {
    let maria =
        MySql::start_mariadb_with(1, &["--binlog-row-metadata=FULL", "--binlog-format=ROW"]);
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!(
        "{LEDGER};
        CREATE TABLE shop.places (p POINT, c CHAR(3), l CHAR(3) CHARSET latin1) CHARSET utf8mb4;
        INSERT INTO shop.places VALUES (POINT(1, 2), 'é', 'é')"
    ));
    source.book(1);
    replica.follow(maria.address, "SOURCE_LOG_FILE = 'bin.000001', SOURCE_LOG_POS = 4");
    replica.await_total(&mut source);
    let query = "SELECT HEX(p), HEX(c), HEX(l) FROM shop.places";
    assert_eq!(replica.rows(query), source.rows(query));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_dropped_partition_goes_whole_although_the_node_is_killed() {
    let mut underpin = Underpin::start(1);
    let [mut client, mut first, mut second, mut dropper] = [(); 4].map(|()| underpin.client(0));
    first.run(
        "CREATE DATABASE d;
        CREATE TABLE d.t (n INT PRIMARY KEY) PARTITION BY LIST (n % 2) \
            (PARTITION even VALUES IN (0), PARTITION odd VALUES IN (1));
        INSERT INTO d.t WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s \
            WHERE n < 199) SELECT a.n * 200 + b.n FROM s a, s b;
        BEGIN;
        SELECT n FROM d.t WHERE n = 0",
    );
    let mut await_waiters = |count: usize| {
        let waiters = "SELECT 1 FROM information_schema.processlist WHERE state LIKE '%metadata%'";
        wait::until("the waiters", PATIENCE, || {
            (client.rows(waiters).len() == count).then_some(())
        });
    };
    // The statement locks the table at its start and at its end. The second transaction queues
    // behind the first of these locks, and keeps it from getting the second.
    std::thread::scope(|scope| {
        let dropping = scope.spawn(|| dropper.0.query_drop("ALTER TABLE d.t DROP PARTITION even"));
        await_waiters(1);
        second.run("BEGIN");
        let reading = scope.spawn(|| second.value("SELECT COUNT(*) FROM d.t WHERE n = 0"));
        await_waiters(2);
        first.run("COMMIT");
        assert_eq!(reading.join().unwrap(), "1");
        underpin.nodes.servers.kill(0);
        assert!(dropping.join().unwrap().is_err());
    });
    underpin.nodes.servers.start(0);
    wait::until("the end of the statement", PATIENCE, || {
        let counts = underpin.nodes.try_query(0, "SELECT COUNT(*), SUM(n % 2) FROM d.t").ok()?;
        assert!(["40000\t20000\n", "20000\t20000\n"].contains(&&*counts), "{counts}");
        counts.starts_with("20000").then_some(())
    });
    assert_eq!(underpin.client(0).error("INSERT INTO d.t VALUES (2)"), 1526);
}

#[test]
#[ignore = "deep tier"]
fn deep_indexes_and_partitions_pass_through_mysql_and_its_dumps() {
    let (mysql, [first, last]) = (MySql::start(9), [1, 1].map(Underpin::start));
    let mut clients = [first.client(0), Client::connect(mysql.address), last.client(0)];
    let [source, middle, replica] = &mut clients;
    source.run(&format!("{LEDGER};\n{TABLES}"));
    source.book(1);
    middle.follow(first.addresses[0], BY_GTID);
    replica.follow(mysql.address, BY_GTID);
    middle.catch_up(source);
    replica.catch_up(source);
    let expected = answers(middle, "shop");
    assert_eq!([answers(source, "shop"), answers(replica, "shop")], [&expected[..]; 2]);

    middle.run("STOP REPLICA");
    let (folder, ours) = (Folder::new("dumps"), first.addresses[0]);
    for (from, to, database) in [(mysql.address, ours, "loaded"), (ours, mysql.address, "back")] {
        let (file, mut client) = (folder.join(database), Client::connect(to));
        let options = ["--set-gtid-purged=OFF", "shop"];
        std::fs::write(&file, output(&mut MySql::tool("mysqldump", from, &options))).unwrap();
        client.run(&format!("CREATE DATABASE {database}"));
        succeed(MySql::tool("mysql", to, &[database]).stdin(File::open(file).unwrap()));
        assert_eq!(answers(&mut client, database), expected);
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_generated_searches_and_partitions_agree_with_mysql() {
    let (mysql, nodes) = (MySql::start(9), SqlServers::start(1));
    drop(Client::connect(mysql.address));
    let port = mysql.address.port().to_string();
    succeed(nodes.pytest("test_search_generated.py").env("UNDERPIN_REFERENCE", port));
}

/// It needs Debian's packages php-cli, php-intl, php-mbstring, php-mysql and php-xml.
#[test]
#[ignore = "deep tier"]
fn deep_mediawiki_installs_and_finds_a_page() {
    let folder = debian::unpacked("mediawiki", &["mediawiki", "mediawiki-classes"]);
    succeed(SqlServers::start(1).pytest("test_mediawiki.py").env("UNDERPIN_MEDIAWIKI", folder));
}
