//! Changefeeds. The expected values are those of the type mappings in Debezium's documentation.

use super::{run, session};
use kit::testing::Cluster;
use serde_json::{Value, json};
use sql_engine::catalog::metadata_lock;
use sql_engine::engine::Engine;
use sql_query::schema::TableName;
use sql_store::{Isolation, Mode, Wait};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use topics::Topics;

fn engine(cluster: &Cluster, node: u64) -> Arc<Engine> {
    let engine = super::engine(cluster, node);
    crate::replication::start(&engine);
    engine
}

/// The keys and values of each partition, once the changefeed has caught up.
async fn published(engine: &Arc<Engine>, topic: &str) -> Vec<Vec<(Value, Value)>> {
    let mut session = session(engine).await;
    for attempt in 0.. {
        let listing = run(&mut session, "SHOW CHANGEFEEDS").await.unwrap();
        if listing.ends_with(" 0 ") {
            break;
        }
        assert!(attempt < 600, "{listing}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let (topics, mut all) = (Topics::new(engine.store.database()), Vec::new());
    for partition in topics.partitions(&topics.catalog().get(topic).await.unwrap()) {
        let parse = |bytes: Option<bytes::Bytes>| {
            bytes.map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).unwrap())
        };
        let (mut records, mut offset) = (Vec::new(), 0);
        while offset < partition.bounds().await.unwrap().end {
            let fetched = partition.fetch(offset, usize::MAX, 0).await.unwrap();
            records.extend(fetched.records.into_iter().map(|it| (parse(it.key), parse(it.value))));
            offset = fetched.next;
        }
        all.push(records);
    }
    all
}

#[tokio::test(start_paused = true)]
async fn changes_become_debeziums_records() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "SET sql_mode = ''; CREATE TABLE other (a INT);
        CREATE TABLE t (id INT PRIMARY KEY, y YEAR, u TINYINT UNSIGNED, f FLOAT, n DECIMAL(6, 2),
            b1 BIT(1), b BIT(10), d DATE, z DATE, dt DATETIME, dt6 DATETIME(6), ts TIMESTAMP,
            t TIME, c CHAR(100), l VARCHAR(5) CHARACTER SET latin1, x BINARY(3), tx TEXT,
            e ENUM('s', 'größer'), s SET('a', 'b', 'c'), j JSON);
        CREATE CHANGEFEED 'd.t' FOR d.t;
        INSERT INTO t VALUES (1, 2024, 200, 0.1, -12.5, 1, 258, '1970-01-11', 0,
            '2018-06-20 06:37:03', '1970-01-01 00:00:01.000002', '2018-06-20 13:37:03', '-00:00:01',
            'c', 'é', x'ff', 'text', 'größer', 'a,c', '{\"k\": [1]}');
        INSERT INTO other VALUES (1); UPDATE t SET u = 7; ALTER TABLE t DROP j; UPDATE t SET id = 2";
    run(&mut session(&engine).await, script).await.unwrap();
    let records = published(&engine, "d.t").await.concat();
    let summary = records.iter().map(|(key, value)| format!("{key} {}", value["op"]));
    assert_eq!(
        Vec::from_iter(summary).join(", "),
        r#"{"id":1} "c", {"id":1} "u", {"id":1} "d", {"id":1} null, {"id":2} "c""#
    );
    let row = json!({
        "id": 1, "y": 2024, "u": 200, "f": 0.1, "n": "-12.50", "b1": true, "b": "AgE=", "d": 10,
        "z": null, "dt": 1_529_476_623_000_u64, "dt6": 1_000_002, "ts": "2018-06-20T13:37:03Z",
        "t": -1_000_000, "c": "c", "l": "é", "x": "/wAA", "tx": "text", "e": "größer", "s": "a,c",
        "j": "{\"k\": [1]}",
    });
    assert_eq!((&records[0].1["before"], &records[0].1["after"]), (&Value::Null, &row));
    assert_eq!((&records[1].1["before"], &records[1].1["after"]["u"]), (&row, &json!(7)));
    assert_eq!(records[4].1["after"].get("j"), None);
    assert_eq!(records[4].1["source"]["table"], "t");
}

#[tokio::test(start_paused = true)]
async fn a_date_that_does_not_exist_is_not_published_as_another() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "SET sql_mode = 'ALLOW_INVALID_DATES'; CREATE TABLE t (a DATE, b DATE);
        CREATE CHANGEFEED dates; INSERT INTO t VALUES ('2020-02-31', '2020-02-29')";
    run(&mut session(&engine).await, script).await.unwrap();
    let records = published(&engine, "dates").await.concat();
    assert_eq!(records[0].1["after"], json!({"a": null, "b": 18_321}));
    assert_eq!(records[0].1["invalid_dates"], json!({"after": {"a": "2020-02-31"}}));
}

#[tokio::test(start_paused = true)]
async fn each_change_is_published_once_and_in_order_while_nodes_die() {
    const ROWS: u64 = 12;
    const ROUNDS: u64 = 12;
    let cluster = Cluster::new(3);
    // The first node only runs the statements, so the others publish.
    let first = super::engine(&cluster, 1);
    let topics = Topics::new(first.store.database());
    topics.catalog().create("all", 3, topics::Config::default()).await.unwrap();
    let mut session = session(&first).await;
    // Each update of all rows takes several of the publisher's rounds.
    let rows = Vec::from_iter((0..ROWS).map(|id| format!("({id}, 0, REPEAT('x', 50000))")));
    let script = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, n INT, filler TEXT); INSERT INTO t VALUES {};
         CREATE CHANGEFEED `all` FROM START",
        rows.join(", ")
    );
    run(&mut session, &script).await.unwrap();
    for round in 0..ROUNDS {
        run(&mut session, "UPDATE t SET n = n + 1").await.unwrap();
        let node = 2 + round % 2;
        cluster.start(node);
        let _publisher = engine(&cluster, node);
        let topic = topics.catalog().get("all").await.unwrap();
        let partition = topics.partition(&topic, round as u32 % 3).unwrap();
        let end = async || partition.bounds().await.unwrap().end;
        // Requests take no time here, and the node acts once a second. It dies right after it has
        // appended something, before it can note that.
        let (before, mut seconds) = (end().await, tokio::time::interval(Duration::from_secs(1)));
        for poll in 0.. {
            if end().await != before {
                break;
            } else if poll % 200 == 0 {
                assert!(poll < 200 * 60, "nothing is published");
                seconds.tick().await;
            }
        }
        cluster.stop(node);
    }
    cluster.start(2);
    let _last = engine(&cluster, 2);
    let mut seen = vec![0; ROWS as usize];
    for (key, value) in published(&first, "all").await.concat() {
        let count = &mut seen[key["id"].as_u64().unwrap() as usize];
        assert_eq!(value["after"]["n"], *count, "the row {key}");
        *count += 1;
    }
    assert_eq!(seen, vec![ROUNDS + 1; ROWS as usize]);
}

#[tokio::test(start_paused = true)]
async fn a_truncate_or_a_drop_reaches_every_partition() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let topics = Topics::new(engine.store.database());
    topics.catalog().create("t", 2, topics::Config::default()).await.unwrap();
    let script = "CREATE TABLE t (a INT); CREATE TABLE other (a INT); CREATE CHANGEFEED t FOR d.t;
        TRUNCATE other; TRUNCATE t; truncate TABLE d.`t`; DROP TABLE other, t";
    run(&mut session(&engine).await, script).await.unwrap();
    for records in published(&engine, "t").await {
        let summary =
            records.iter().map(|(key, it)| format!("{key} {} {}", it["op"], it["source"]["table"]));
        assert_eq!(Vec::from_iter(summary), [r#"null "t" "t""#; 3]);
    }
}

/// The operation, the table and the row of each record that is no tombstone.
async fn summary(engine: &Arc<Engine>, topic: &str) -> Vec<String> {
    let describe = |(_, value): &(Value, Value)| {
        let row = value.get("after").filter(|it| !it.is_null()).unwrap_or(&value["before"]);
        let line = format!("{} {} {row}", value.get("op")?, value["source"]["table"]);
        Some(line.replace('"', "").replace(" null", ""))
    };
    published(engine, topic).await.concat().iter().filter_map(describe).collect()
}

#[tokio::test(start_paused = true)]
async fn the_rows_that_a_cascade_changes_are_published() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "CREATE TABLE p (id INT PRIMARY KEY);
        CREATE TABLE c (p INT UNIQUE,
            FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE ON UPDATE CASCADE);
        CREATE TABLE g (c INT, FOREIGN KEY (c) REFERENCES c (p) ON DELETE SET NULL);
        CREATE TABLE keep (p INT, FOREIGN KEY (p) REFERENCES p (id));
        INSERT INTO p VALUES (1), (2), (3), (4); INSERT INTO c VALUES (1), (2), (4);
        INSERT INTO g VALUES (1); INSERT INTO keep VALUES (4); CREATE CHANGEFEED f FOR d.c, d.g;
        DELETE FROM p WHERE id = 3; UPDATE p SET id = 5 WHERE id = 2;
        DELETE IGNORE FROM p WHERE id IN (1, 4)";
    run(&mut session(&engine).await, script).await.unwrap();
    assert_eq!(summary(&engine, "f").await, ["u c {p:5}", "d c {p:1}", "u g {c:null}"]);
}

#[tokio::test(start_paused = true)]
async fn a_definition_publishes_the_rows_that_it_moves_changes_or_removes() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "CREATE TABLE t (a DECIMAL(3, 1)); CREATE TABLE u LIKE t; CREATE CHANGEFEED f;
        INSERT INTO u VALUES (1.5); RENAME TABLE t TO old, u TO t; DROP TABLE old;
        ALTER TABLE t MODIFY a DECIMAL(9, 2); ALTER TABLE t MODIFY a INT;
        ALTER TABLE t MODIFY a BIGINT; ALTER TABLE t RENAME v; DROP DATABASE d";
    run(&mut session(&engine).await, script).await.unwrap();
    assert_eq!(
        summary(&engine, "f").await.join(", "),
        "c u {a:1.5}, t t, t u, c t {a:1.5}, t old, t t, c t {a:2}, t t, c v {a:2}, t v"
    );
}

#[tokio::test(start_paused = true)]
async fn rows_are_published_again_if_a_column_takes_the_name_of_a_former_one() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "CREATE TABLE t (a INT, b INT, c INT); CREATE CHANGEFEED f;
        INSERT INTO t VALUES (1, 2, 3); ALTER TABLE t DROP b; ALTER TABLE t ADD INDEX (a);
        ALTER TABLE t ADD d INT DEFAULT 4; ALTER TABLE t ADD b INT DEFAULT 5;
        ALTER TABLE t DROP c; ALTER TABLE t MODIFY a BIGINT; ALTER TABLE t RENAME COLUMN d TO c;
        ALTER TABLE t ADD d INT DEFAULT 6";
    run(&mut session(&engine).await, script).await.unwrap();
    assert_eq!(
        summary(&engine, "f").await.join(", "),
        "c t {a:1,b:2,c:3}, t t, c t {a:1,b:5,c:3,d:4}, t t, c t {a:1,b:5,c:4}"
    );
}

#[tokio::test(start_paused = true)]
async fn rows_are_published_again_if_a_type_changes_their_keys_or_generated_columns() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "CREATE TABLE t (a DECIMAL(3, 1) PRIMARY KEY); INSERT INTO t VALUES (1.5);
        CREATE TABLE u (e ENUM('a', 'b'), x INT AS (e + 0)); INSERT INTO u (e) VALUES ('a');
        CREATE CHANGEFEED f; ALTER TABLE t MODIFY a DECIMAL(9, 2);
        ALTER TABLE u MODIFY e ENUM('b', 'a')";
    run(&mut session(&engine).await, script).await.unwrap();
    assert_eq!(summary(&engine, "f").await, ["t t", "c t {a:1.50}", "t u", "c u {e:a,x:2}"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_type_publishes_rows_again_only_if_one_has_another_generated_value() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "SET sql_mode = ''; CREATE TABLE t (a INT, g DECIMAL(5, 1) AS (a / 8) STORED);
        CREATE TABLE u (a CHAR(3), g VARCHAR(2) AS (a)); CREATE TABLE v LIKE u;
        CREATE TABLE w (at DATETIME PRIMARY KEY, n DECIMAL(3, 1) UNIQUE);
        INSERT INTO t (a) VALUES (1); INSERT INTO u (a) VALUES ('abc');
        INSERT INTO v (a) VALUES ('ab'); INSERT INTO w VALUES (NOW(), 1); CREATE CHANGEFEED f;
        ALTER TABLE t MODIFY g DECIMAL(9, 3) AS (a / 8) STORED, LOCK = SHARED;
        ALTER TABLE v MODIFY g VARCHAR(9) AS (a);
        ALTER TABLE w MODIFY at DATETIME(3), MODIFY n DECIMAL(4, 2);
        ALTER TABLE u MODIFY g VARCHAR(9) AS (a)";
    run(&mut session(&engine).await, script).await.unwrap();
    let mut records = summary(&engine, "f").await;
    // Replicas get the stored value as an update of its row to itself.
    records.retain(|record| !record.starts_with("u t"));
    assert_eq!(records, ["t t", "c t {a:1,g:0.125}", "t u", "c u {a:abc,g:abc}"]);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_replaces_the_rows_that_a_definition_has_not_recorded() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "CREATE TABLE u (a INT); CREATE TABLE other (a INT); INSERT INTO u VALUES (1);
        RENAME TABLE u TO t; INSERT INTO t VALUES (2); INSERT INTO other VALUES (7);
        UPDATE t SET a = 3 WHERE a = 1; CREATE CHANGEFEED f FROM START";
    let session = &mut session(&engine).await;
    run(session, script).await.unwrap();
    let mut expected = vec!["c u {a:1}", "t u", "t t", "r t {a:3}", "r t {a:2}", "c other {a:7}"];
    assert_eq!(summary(&engine, "f").await, expected);
    run(session, "DELETE FROM t WHERE a = 2").await.unwrap();
    expected.push("d t {a:2}");
    assert_eq!(summary(&engine, "f").await, expected);
}

#[tokio::test(start_paused = true)]
async fn another_node_logs_the_numbered_rows_of_a_node_that_dies() {
    let cluster = Cluster::new(2);
    let (first, second) = (engine(&cluster, 1), super::engine(&cluster, 2));
    let (mut watcher, mut doomed) = (session(&first).await, session(&second).await);
    let rows = Vec::from_iter((0..100).map(|it| format!("({it})"))).join(", ");
    let script =
        format!("CREATE TABLE t (a INT); INSERT INTO t VALUES {rows}; CREATE CHANGEFEED t");
    run(&mut watcher, &script).await.unwrap();
    // A reader holds the statement up, so that a lock can queue between it and its rows.
    run(&mut watcher, "BEGIN; SELECT COUNT(*) FROM t FOR SHARE").await.unwrap();
    let statement = "ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY";
    second.store.database().spawn(async move { run(&mut doomed, statement).await });
    tokio::time::sleep(Duration::from_secs(1)).await;
    let name = TableName { database: "d".into(), name: "t".into() };
    let (blocker, lock) = (first.store.begin(Isolation::ReadCommitted), metadata_lock(&name));
    let release = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        run(&mut watcher, "COMMIT").await.unwrap();
    };
    let locked = blocker.lock_name(&lock, Mode::Exclusive, Wait::For(Duration::from_secs(60)));
    futures_util::future::join(locked, release).await.0.unwrap();
    watcher.refresh().await.unwrap();
    assert!(watcher.catalog().table(&name).unwrap().repeats_rows);
    cluster.stop(2);
    blocker.rollback().await;
    // This waits for the last row.
    run(&mut watcher, "ALTER TABLE t COMMENT 'done'").await.unwrap();
    let records = published(&first, "t").await.concat();
    let ids = BTreeSet::from_iter(records.iter().map(|(key, _)| key["id"].as_u64().unwrap()));
    assert_eq!(ids.len(), 100);
}

#[tokio::test(start_paused = true)]
async fn the_value_of_a_new_default_is_logged_once_and_before_other_changes_of_its_row() {
    let cluster = Cluster::new(2);
    let (first, second) = (engine(&cluster, 1), super::engine(&cluster, 2));
    let (mut writer, mut doomed) = (session(&first).await, session(&second).await);
    let rows = Vec::from_iter((0..300).map(|it| format!("({it}, 0)"))).join(", ");
    let script = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES {rows}; CREATE CHANGEFEED t"
    );
    run(&mut writer, &script).await.unwrap();
    let before = first.store.newest().await.unwrap().feed_sequence;
    let statement = "ALTER TABLE t ADD u CHAR(36) DEFAULT (UUID())";
    second.store.database().spawn(async move { run(&mut doomed, statement).await });
    // The node dies when it has logged the statement and its first rows.
    first.store.read_feed(before + 2, Duration::from_secs(600)).await.unwrap();
    cluster.stop(2);
    writer.refresh().await.unwrap();
    let name = TableName { database: "d".into(), name: "t".into() };
    assert!(writer.catalog().table(&name).unwrap().repeats_rows);
    run(&mut writer, "UPDATE t SET n = 1 WHERE id = 299").await.unwrap();
    let records = published(&first, "t").await.concat();
    let changes = records.iter().map(|(key, it)| (key["id"].clone(), it["before"]["u"].is_null()));
    let expected = (0..300).map(|id| (json!(id), true)).chain([(json!(299), false)]);
    assert_eq!(Vec::from_iter(changes), Vec::from_iter(expected));
}

#[tokio::test(start_paused = true)]
async fn a_changefeed_of_an_earlier_version_keeps_its_keys() {
    let cluster = Cluster::new(1);
    let engine = super::engine(&cluster, 1);
    let (session, db) = (&mut session(&engine).await, engine.store.database());
    let script = "CREATE TABLE t (a INT NOT NULL UNIQUE); CREATE TABLE u (a INT PRIMARY KEY);
        CREATE CHANGEFEED earlier; CREATE CHANGEFEED later";
    run(session, script).await.unwrap();
    let row = db.get(&sql_replication::changefeed::BUCKET, "earlier").await.unwrap().unwrap().value;
    let row = String::from_utf8_lossy(&row).replace(r#","takes_unique_keys":true"#, "");
    db.set(&sql_replication::changefeed::BUCKET, "earlier", row).await.unwrap();
    crate::replication::start(&engine);
    let keys = async |topic| {
        let records = published(&engine, topic).await.concat();
        Vec::from_iter(records.iter().map(|(key, _)| key.to_string())).join(" ")
    };
    run(session, "INSERT INTO t VALUES (1); INSERT INTO u VALUES (2)").await.unwrap();
    assert_eq!(keys("later").await, r#"{"a":1} {"a":2}"#);
    run(session, "DROP CHANGEFEED later; ALTER TABLE t ADD PRIMARY KEY (a)").await.unwrap();
    assert_eq!(keys("earlier").await, r#"null {"a":2} null {"a":1}"#);
}
