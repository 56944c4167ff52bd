//! Transactions and sessions that keep or lose their locks when the node that keeps them fails.

use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;
use std::time::Duration;

const DRAW: &str =
    "BEGIN; INSERT IGNORE INTO t VALUES (1, 0); SELECT v FROM t WHERE id = 1 FOR UPDATE";
const SET: &str = "UPDATE t SET v = 1 WHERE id = 1";

/// Two sessions on node 2. Node 1 keeps the locks, because it is used first.
async fn pair() -> (Cluster, Session, Session) {
    let cluster = Cluster::new(2);
    let table = "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 0), (2, 0)";
    run(&mut session(&engine(&cluster, 1)).await, table).await.unwrap();
    let survivor = engine(&cluster, 2);
    let (first, second) = (session(&survivor).await, session(&survivor).await);
    (cluster, first, second)
}

/// Node 2 is silent for so long that its locks are freed, and then it takes over.
pub async fn fail_over(cluster: &Cluster) {
    cluster.network().update(2, |node| node.alive = false);
    tokio::time::sleep(Duration::from_secs(15)).await;
    cluster.stop(1);
    cluster.network().update(2, |node| node.alive = true);
    tokio::time::sleep(Duration::from_secs(60)).await;
}

#[tokio::test(start_paused = true)]
async fn transactions_and_named_locks_outlive_the_node_that_keeps_the_locks() {
    let (cluster, mut writer, mut reader) = pair().await;
    run(&mut reader, "CREATE TABLE u (n INT); BEGIN; SELECT * FROM t").await.unwrap();
    run(&mut writer, &format!("DO GET_LOCK('job', 0); {DRAW}")).await.unwrap();
    cluster.stop(1);
    tokio::time::sleep(Duration::from_secs(60)).await;
    let locked = run(&mut reader, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT").await;
    assert_eq!(locked.map_err(|it| it.code), Err(3572));
    assert_eq!(run(&mut reader, "SELECT GET_LOCK('job', 0)").await.unwrap(), "0");
    run(&mut writer, &format!("{SET}; INSERT INTO u VALUES (1); COMMIT")).await.unwrap();
    assert_eq!(run(&mut reader, "SELECT COUNT(*) FROM u").await.unwrap(), "0");
    assert_eq!(run(&mut reader, "COMMIT; SELECT SUM(v) FROM t").await.unwrap(), "1");
}

#[tokio::test(start_paused = true)]
async fn a_lost_lock_fails_the_next_statement_or_the_commit() {
    let statements =
        [SET, "SELECT v FROM t WHERE id = 1 FOR UPDATE", "SELECT 1", "COMMIT", "BEGIN"];
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        for next in statements {
            let (cluster, mut first, mut second) = pair().await;
            let begin = format!("SET TRANSACTION ISOLATION LEVEL {level}; {DRAW}");
            assert_eq!(run(&mut first, &begin).await.unwrap(), "0");
            fail_over(&cluster).await;
            run(&mut second, &format!("{DRAW}; {SET}; COMMIT")).await.unwrap();
            assert_eq!(run(&mut first, next).await.map_err(|it| it.code), Err(1213), "{next}");
            assert!(first.transactions.open().is_none());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_reader_of_one_snapshot_outlasts_its_metadata_locks() {
    for (level, expected) in
        [("REPEATABLE READ", Ok("2".to_owned())), ("READ COMMITTED", Err(1213))]
    {
        let (cluster, mut reader, mut other) = pair().await;
        let begin = format!("SET TRANSACTION ISOLATION LEVEL {level}; BEGIN; SELECT * FROM t");
        run(&mut reader, &begin).await.unwrap();
        fail_over(&cluster).await;
        run(&mut other, "TRUNCATE t").await.unwrap();
        let count = run(&mut reader, "SELECT COUNT(*) FROM t").await;
        assert_eq!(count.map_err(|it| it.code), expected);
        run(&mut reader, "COMMIT").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_that_has_lost_its_locks_is_closed_at_any_statement() {
    let named = "DO GET_LOCK('job', 0)";
    for (lock, next) in [
        (named, "SELECT * FROM t"),
        (named, "UPDATE t SET v = 0"),
        (named, "DO RELEASE_LOCK('job')"),
        (named, named),
        ("LOCK TABLES t READ", "SELECT * FROM t"),
        ("FLUSH TABLES WITH READ LOCK", "UNLOCK TABLES"),
    ] {
        let (cluster, mut holder, _) = pair().await;
        run(&mut holder, lock).await.unwrap();
        fail_over(&cluster).await;
        assert_eq!(run(&mut holder, next).await.map_err(|it| it.code), Err(1213), "{next}");
        assert!(holder.process().is_killed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_that_reaches_no_manager_is_reported_as_a_rollback() {
    let branch = format!("XA START 'x'; {SET}; XA END 'x'");
    let plain = format!("BEGIN; {SET}");
    for (work, ending, code) in [
        (&plain, "COMMIT", 1213),
        (&plain, "BEGIN", 1213),
        (&branch, "XA COMMIT 'x' ONE PHASE", 1614),
        (&branch, "XA PREPARE 'x'", 1614),
    ] {
        let (cluster, mut client, _) = pair().await;
        run(&mut client, work).await.unwrap();
        client.engine().store.stop();
        cluster.stop(1);
        assert_eq!(run(&mut client, ending).await.map_err(|it| it.code), Err(code), "{ending}");
        if ending == "COMMIT" {
            assert_eq!(run(&mut client, "COMMIT").await.unwrap_err().code, 1213);
            run(&mut client, "ROLLBACK; COMMIT").await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_user_of_a_pooled_connection_does_not_inherit_a_failed_commit() {
    let (cluster, mut client, _) = pair().await;
    run(&mut client, &format!("SET autocommit = 0; {SET}")).await.unwrap();
    fail_over(&cluster).await;
    for _ in 0..2 {
        assert_eq!(run(&mut client, "COMMIT").await.unwrap_err().code, 1213);
    }
    run(&mut client, "SELECT 1; COMMIT").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_statement_that_assigns_variables_is_not_run_twice() {
    let (cluster, mut client, mut blocker) = pair().await;
    run(&mut blocker, "BEGIN; SELECT * FROM t WHERE id = 3 FOR UPDATE").await.unwrap();
    let numbered = run(&mut client, "SET @n = 0; INSERT INTO t VALUES (3, @n := @n + 1)");
    let (result, ()) = tokio::join!(numbered, async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        fail_over(&cluster).await;
    });
    assert_eq!(result.map_err(|it| it.code), Err(1213));
}
