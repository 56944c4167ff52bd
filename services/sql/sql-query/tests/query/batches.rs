//! The correlated scans of writes: their requests, their results and their locks.

use std::time::Duration;

use kit::metrics::Registry;
use sql_store::{Isolation, Options, Store};

use crate::connection::{Connection, State};

const LEVELS: [Isolation; 3] =
    [Isolation::RepeatableRead, Isolation::ReadCommitted, Isolation::Serializable];
const NUMBERS: &str = "WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r LIMIT 1000)";

/// Of the 1,000 rows of `a`, every tenth has no row in `b`, the row 505 has 201, and the others two.
async fn tables(metrics: &Registry) -> Connection {
    let store = Store::new(kit::testing::database(), None, Options::default(), metrics);
    let mut c = Connection::on(store, State::default());
    c.ok("CREATE TABLE a (id INT PRIMARY KEY, k INT, n INT)").await;
    c.ok("CREATE TABLE b (id INT PRIMARY KEY, a INT, n INT, u INT, KEY (a), UNIQUE KEY (u))").await;
    c.ok(&format!("INSERT INTO a {NUMBERS} SELECT i, NULLIF(i * 37 % 1100, 74), 0 FROM r")).await;
    c.ok("INSERT INTO b SELECT id, id, id % 7, id FROM a WHERE id % 10").await;
    c.ok("INSERT INTO b SELECT 1000 + 3 * id, id, id % 3, NULL FROM a WHERE id % 10").await;
    c.ok("INSERT INTO b SELECT 5000 + id, 505, 9, NULL FROM a WHERE id < 200").await;
    c
}

fn manager_calls(metrics: &Registry) -> u64 {
    let text = metrics.text(1);
    let lines = text.lines().filter(|it| it.starts_with("underpin_sql_manager_calls_total"));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[tokio::test]
async fn a_write_gets_the_values_of_a_query_with_few_requests() {
    let metrics = Registry::default();
    let mut c = tables(&metrics).await;
    for isolation in LEVELS {
        for value in [
            "(SELECT SUM(n) FROM b WHERE b.a = a.id)",
            "(SELECT COUNT(*) FROM b WHERE b.a IN (a.k, a.k + 1))",
            "(SELECT n FROM b WHERE b.id = a.k)",
            "(SELECT n FROM b WHERE b.u = a.id)",
            "(SELECT id FROM b WHERE b.a = a.k ORDER BY id DESC LIMIT 1)",
            "(SELECT MIN(id) FROM b WHERE b.a = a.id AND b.id > a.k)",
            "EXISTS (SELECT 1 FROM b WHERE b.a = a.k AND b.n = 2)",
            "IF(id % 2, 5, NOT EXISTS (SELECT 1 FROM b WHERE b.a = a.id))",
        ] {
            c.isolation = Isolation::RepeatableRead;
            let expected = c.ok(&format!("SELECT {value} FROM a ORDER BY id")).await;
            c.isolation = isolation;
            let before = manager_calls(&metrics);
            c.ok(&format!("UPDATE a SET n = {value}")).await;
            let calls = manager_calls(&metrics) - before;
            assert!((1..250).contains(&calls), "{calls} calls for {value} in {isolation:?}");
            assert_eq!(c.ok("SELECT n FROM a").await, expected, "{value} in {isolation:?}");
        }
    }
}

#[tokio::test]
async fn filters_joins_and_inserts_take_few_requests() {
    for isolation in LEVELS {
        let metrics = Registry::default();
        let mut c = tables(&metrics).await;
        c.isolation = isolation;
        let childless = "NOT EXISTS (SELECT 1 FROM b WHERE b.a = a.id)";
        for (sql, affected) in [
            (format!("UPDATE a SET n = 1 WHERE {childless}"), 100),
            ("UPDATE a STRAIGHT_JOIN b ON b.id = a.id SET a.n = b.u + 1".into(), 900),
            (format!("DELETE FROM a WHERE {childless} AND id > 500"), 50),
            (format!("INSERT INTO b (id, a) SELECT -id, id FROM a WHERE {childless}"), 50),
            (format!("DELETE FROM a WHERE {childless}"), 0),
        ] {
            let before = manager_calls(&metrics);
            assert_eq!(c.run(&sql, &[]).await.unwrap().outcome.affected_rows, affected, "{sql}");
            let calls = manager_calls(&metrics) - before;
            assert!(calls < 250, "{calls} calls for {sql} in {isolation:?}");
        }
        c.verify().await;
    }
}

#[tokio::test]
async fn a_batch_locks_the_rows_and_gaps_that_the_subquery_reads() {
    let mut c = tables(&Registry::default()).await;
    let mut other = c.another();
    other.state.settings.lock_wait = Duration::from_millis(1);
    c.ok("BEGIN; UPDATE a SET n = (SELECT SUM(n) FROM b WHERE b.a = a.id) WHERE id % 100 <> 1")
        .await;
    for (sql, code) in [
        ("UPDATE b SET n = 8 WHERE id = 402", 1205),
        ("UPDATE b SET n = 8 WHERE id = 2206", 1205),
        ("UPDATE b SET n = 8 WHERE id = 5199", 1205),
        ("INSERT INTO b (id, a) VALUES (9000, 410)", 1205),
        ("UPDATE b SET n = 8 WHERE id IN (401, 2203)", 0),
        ("INSERT INTO b (id, a) VALUES (9000, 401), (9001, 1001)", 0),
    ] {
        assert_eq!(other.code(sql).await, code, "{sql}");
    }

    // EXISTS locks its first row only.
    c.ok("COMMIT; BEGIN; DELETE FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE b.a = a.id)").await;
    assert_eq!(other.code("DELETE FROM b WHERE id = 402").await, 1205);
    assert_eq!(other.code("INSERT INTO b (id, a) VALUES (9002, 410)").await, 1205);
    assert_eq!(other.code("DELETE FROM b WHERE id = 2206").await, 0);
}

#[tokio::test]
async fn a_write_waits_only_for_the_rows_that_it_needs() {
    for isolation in LEVELS {
        let mut c = tables(&Registry::default()).await;
        let mut other = c.another();
        (c.isolation, c.state.settings.lock_wait) = (isolation, Duration::from_millis(1));
        other.ok("BEGIN; INSERT INTO b (id, a) VALUES (9000, 410)").await;
        other.ok("UPDATE b SET n = 8 WHERE id = 702").await;
        let delete = |spared: &str| {
            let childless = "NOT EXISTS (SELECT 1 FROM b WHERE b.a = a.id)";
            format!("DELETE FROM a WHERE IF(id IN ({spared}), FALSE, {childless})")
        };
        assert_eq!(c.code(&delete("410")).await, 1205, "{isolation:?}");
        assert_eq!(c.code(&delete("702")).await, 1205, "{isolation:?}");
        assert_eq!(c.run(&delete("410, 702"), &[]).await.unwrap().outcome.affected_rows, 99);
    }
}
