//! Changefeeds. The expected values are those of the type mappings in Debezium's documentation.

use super::{run, session};
use crate::engine::Engine;
use kit::testing::Cluster;
use serde_json::{Value, json};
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

#[tokio::test(start_paused = true)]
async fn a_cascade_stops_only_the_changefeeds_of_the_tables_that_it_reaches() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let script = "CREATE TABLE p (id INT PRIMARY KEY, n INT);
        CREATE TABLE c (p INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
        CREATE CHANGEFEED c FOR d.c; CREATE CHANGEFEED p FOR d.p; INSERT INTO p VALUES (1, 0);
        UPDATE p SET n = 1; INSERT INTO c VALUES (1); DELETE FROM p";
    let session = &mut session(&engine).await;
    run(session, script).await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    let listing = run(session, "SHOW CHANGEFEEDS").await.unwrap();
    assert!(listing.lines().next().unwrap().contains("may have changed d.c"), "{listing}");
    run(session, "DROP CHANGEFEED c").await.unwrap();
    assert_eq!(published(&engine, "c").await.concat().len(), 1);
    assert_eq!(published(&engine, "p").await.concat().len(), 4);
}
