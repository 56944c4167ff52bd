//! What two transactions see of each other, and which rows they lock.

use std::time::Duration;

use sql_store::Isolation;

use crate::connection::Connection;

/// The second connection does not wait for locks.
async fn pair() -> (Connection, Connection) {
    let mut a = Connection::new();
    a.ok("CREATE TABLE t (id INT PRIMARY KEY, k INT, n INT, KEY (k))").await;
    a.ok("INSERT INTO t VALUES (10, 1, 1), (20, 2, 1), (30, 2, 1), (40, 3, 1)").await;
    let mut b = a.another();
    b.state.settings.lock_wait = Duration::from_millis(1);
    (a, b)
}

#[tokio::test]
async fn writes_read_the_newest_row_and_queries_the_snapshot() {
    let (mut a, mut b) = pair().await;
    assert_eq!(a.ok("BEGIN; SELECT SUM(n) FROM t").await, "4");
    b.ok("UPDATE t SET n = 2").await;
    assert_eq!(a.ok("UPDATE t SET n = n + 10 WHERE id = 10; SELECT n FROM t").await, "12, 1, 1, 1");
    assert_eq!(a.ok("SELECT n FROM t WHERE k = 3 FOR SHARE").await, "2");
}

#[tokio::test]
async fn indexes_agree_with_rows_that_changed_after_the_snapshot() {
    let (mut a, mut b) = pair().await;
    a.ok("BEGIN; SELECT * FROM t").await;
    b.ok("UPDATE t SET k = k + 10; INSERT INTO t VALUES (50, 5, 1)").await;
    a.ok("UPDATE t SET n = 0 WHERE id IN (10, 50); UPDATE t SET k = 7 WHERE id = 20").await;
    a.ok("DELETE FROM t WHERE id = 30").await;
    for hint in ["FORCE", "IGNORE"] {
        let sql = format!("SELECT id, k FROM t {hint} INDEX (k) WHERE k > 0 ORDER BY k");
        assert_eq!(a.ok(&sql).await, "40|3, 50|5, 20|7, 10|11");
    }
    a.ok("COMMIT").await;
    a.verify().await;
}

#[tokio::test]
async fn repeatable_read_locks_gaps_and_read_committed_does_not() {
    let (mut a, mut b) = pair().await;
    a.ok("BEGIN; SELECT id FROM t WHERE k = 2 FOR UPDATE").await;
    a.ok("SELECT id FROM t WHERE k = 9 LIMIT 1 FOR UPDATE").await;
    assert_eq!(b.code("INSERT INTO t VALUES (1, 2, 0)").await, 1205);
    assert_eq!(b.code("INSERT INTO t VALUES (1, 9, 0)").await, 1205);
    assert_eq!(b.code("UPDATE t SET n = 5 WHERE id = 20").await, 1205);
    assert_eq!(b.code("SELECT * FROM t WHERE id = 30 FOR SHARE NOWAIT").await, 3572);
    b.ok("UPDATE t SET n = 5 WHERE id = 40").await;
    a.isolation = Isolation::ReadCommitted;
    a.ok("COMMIT; BEGIN; UPDATE t SET n = 6 WHERE n = 5").await;
    b.ok("INSERT INTO t VALUES (1, 2, 5); UPDATE t SET n = 0 WHERE id = 10").await;
    assert_eq!(b.code("DELETE FROM t WHERE id = 40").await, 1205);
}

#[tokio::test]
async fn a_limit_leaves_later_rows_unlocked() {
    let (mut a, mut b) = pair().await;
    assert_eq!(a.ok("BEGIN; SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE").await, "10");
    let take = "SELECT id FROM t WHERE k > 0 ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED";
    assert_eq!(b.ok(&format!("BEGIN; {take}")).await, "20");
    assert_eq!(a.another().ok(take).await, "30");
}

#[tokio::test]
async fn concurrent_increments_are_not_lost() {
    for isolation in [Isolation::ReadCommitted, Isolation::RepeatableRead] {
        let (mut a, _) = pair().await;
        let tasks = (0..4).map(|_| {
            let mut connection = a.another();
            connection.isolation = isolation;
            tokio::spawn(async move {
                for _ in 0..10 {
                    connection.ok("UPDATE t SET n = n + 1 WHERE k = 2").await;
                }
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await.unwrap();
        }
        assert_eq!(a.ok("SELECT n FROM t").await, "1, 41, 41, 1");
    }
}

#[tokio::test]
async fn a_locking_read_under_read_committed_finds_all_rows_of_many_pages() {
    let (mut a, mut b) = pair().await;
    let rows = Vec::from_iter((100..1300).map(|id| format!("({id}, {}, {})", id % 40, id % 3)));
    a.ok(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    b.isolation = Isolation::ReadCommitted;
    b.ok("BEGIN; DELETE FROM t WHERE id BETWEEN 500 AND 520; UPDATE t SET k = 7 WHERE n = 2").await;
    let keys = Vec::from_iter((0..38).map(|k| k.to_string())).join(", ");
    for search in [
        "WHERE n < 2 ORDER BY id DESC".to_owned(),
        "FORCE INDEX (k) WHERE k > 3 AND n = 1 ORDER BY k DESC, id DESC".to_owned(),
        format!("FORCE INDEX (k) WHERE k IN ({keys}) ORDER BY k, id"),
        format!("FORCE INDEX (k) WHERE k IN ({keys}) AND n = 0 ORDER BY k, id LIMIT 70"),
        "WHERE k = 5 OR id > 1250 OR id = 10 ORDER BY id".to_owned(),
    ] {
        let query = format!("SELECT id FROM t {search}");
        assert_eq!(b.ok(&format!("{query} FOR UPDATE")).await, b.ok(&query).await, "{search}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_is_replaced_by_a_successor_is_always_found() {
    for hint in ["FORCE", "IGNORE"] {
        let (mut a, _) = pair().await;
        let tasks = (0..4).map(|_| {
            let mut connection = a.another();
            connection.isolation = Isolation::ReadCommitted;
            tokio::spawn(async move {
                let live = format!("SELECT id FROM t {hint} INDEX (k) WHERE k = 3 AND n = 1");
                for _ in 0..15 {
                    let id = connection.ok(&format!("BEGIN; {live} FOR UPDATE")).await;
                    let id: u32 = id.parse().expect("exactly one row is live");
                    connection.ok(&format!("UPDATE t SET n = 0 WHERE id = {id}")).await;
                    connection.ok(&format!("INSERT INTO t VALUES ({id} + 1, 3, 1); COMMIT")).await;
                }
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await.unwrap();
        }
        assert_eq!(a.ok("SELECT id FROM t WHERE k = 3 AND n = 1").await, "100");
    }
}

#[tokio::test]
async fn an_uncommitted_child_keeps_its_parent() {
    let (mut a, mut b) = pair().await;
    a.ok("CREATE TABLE c (p INT, FOREIGN KEY (p) REFERENCES t (id))").await;
    a.ok("BEGIN; INSERT INTO c VALUES (10)").await;
    assert_eq!(b.code("DELETE FROM t WHERE id = 10").await, 1205);
    a.ok("COMMIT").await;
    assert_eq!(b.code("DELETE FROM t WHERE id = 10").await, 1451);
}

#[tokio::test]
async fn a_sorted_view_is_locked_like_its_table() {
    let (mut a, mut b) = pair().await;
    a.ok("CREATE VIEW v (id) AS SELECT id FROM t ORDER BY n").await;
    a.ok("BEGIN; SELECT * FROM v WHERE id = 20 FOR UPDATE").await;
    assert_eq!(b.code("DELETE FROM t WHERE id = 20").await, 1205);
    b.ok("DELETE FROM t WHERE id = 30").await;
}
