//! The requests that statements need, and what becomes of those that travel with others.

use super::constraints::cluster::Nodes;
use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;
use std::time::Duration;
use tokio::time::sleep;

const TABLE: &str = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, k INT, c INT, KEY (k));
    INSERT INTO t VALUES (1, 1, 0), (2, 2, 0), (3, 3, 0)";
const APPEND: &str = "INSERT INTO t (k) VALUES (7)";
/// The statements of sysbench's transaction.
const READ_WRITE: &str = "BEGIN; SELECT c FROM t WHERE id = 1; SELECT SUM(k) FROM t WHERE id <= 3;
    UPDATE t SET k = k + 1 WHERE id = 1; UPDATE t SET c = 5 WHERE id = 2;
    DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (3, 9, 9); COMMIT";
/// Gives a node a snapshot, from which it then guesses the locks of index entries.
const BEGIN_AND_READ: &str = "BEGIN; SELECT * FROM t WHERE id = 1";
/// Longer than the shards take to get a commit.
const APPLIED: Duration = Duration::from_secs(15);

/// A session on the manager's node, and one on another.
async fn pair() -> (Cluster, Session, Session) {
    let cluster = Cluster::new(2);
    let mut near = session(&engine(&cluster, 1)).await;
    run(&mut near, TABLE).await.unwrap();
    let mut far = session(&engine(&cluster, 2)).await;
    sleep(APPLIED).await;
    run(&mut far, "TABLE t").await.unwrap();
    (cluster, near, far)
}

fn calls(manager: &Session) -> u64 {
    let metrics = manager.engine().context.metrics().text(1);
    let line = metrics.lines().find(|it| it.starts_with("underpin_sql_manager_calls_total"));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap()
}

/// Runs `text` in one session while the other waits for a second and then runs `later`.
async fn beside(
    (waiting, text): (&mut Session, &str),
    (other, later): (&mut Session, &str),
) -> Result<String, u16> {
    let began = tokio::time::Instant::now();
    let waiting = async { (run(waiting, text).await, began.elapsed()) };
    let ((result, took), ()) = tokio::join!(waiting, async {
        sleep(Duration::from_secs(1)).await;
        run(other, later).await.unwrap();
    });
    assert!(took >= Duration::from_secs(1), "{text} has not waited for {later}");
    result.map_err(|error| error.code)
}

#[tokio::test(start_paused = true)]
async fn usual_statements_make_few_calls_to_the_manager() {
    let (_cluster, near, mut far) = pair().await;
    for (text, expected) in [
        (APPEND, 2),
        ("UPDATE t SET k = k + 1 WHERE id = 1", 2),
        ("BEGIN; UPDATE t SET c = 1 WHERE id = 1; COMMIT", 2),
        ("BEGIN; INSERT INTO t (k) VALUES (7); COMMIT", 3),
        (READ_WRITE, 6),
    ] {
        let before = calls(&near);
        run(&mut far, text).await.unwrap();
        assert_eq!(calls(&near) - before, expected, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_for_no_read_that_a_cache_has_or_that_can_run_beside_its_lock() {
    const READ_MS: u128 = 5;
    const CALL_MS: u128 = 2 * READ_MS;
    let nodes = Nodes::with_delays(base::Random::new(1), false, |_| READ_MS as u64);
    let (mut near, _stopped) = (nodes.session(1).await, nodes.stop_sampling().await);
    run(&mut near, &format!("{TABLE}, (100, 0, 0), (200, 0, 0)")).await.unwrap();
    sleep(APPLIED).await;
    let mut far = nodes.session(2).await;
    run(&mut far, "BEGIN; SELECT SUM(k) FROM t WHERE id <= 3").await.unwrap();
    for (text, expected_ms) in [
        ("UPDATE t SET k = k + 1 WHERE id = 1", CALL_MS),
        ("DELETE FROM t WHERE id = 3", CALL_MS),
        ("UPDATE t SET c = 5 WHERE id = 100", CALL_MS),
        ("UPDATE t SET k = 5 WHERE id = 200", READ_MS + CALL_MS),
    ] {
        let began = tokio::time::Instant::now();
        run(&mut far, text).await.unwrap();
        assert_eq!(began.elapsed().as_millis(), expected_ms, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_has_guessed_wrong_locks_and_changes_the_right_entries() {
    let (_cluster, mut near, mut far) = pair().await;
    for (write, locked, expected) in [
        ("UPDATE t SET k = k + 1 WHERE id = 1", 51, "2 2\n3 3\n52 1"),
        ("UPDATE t SET k = k + 1 WHERE id = 1", 103, "2 2\n3 3\n103 1"),
        ("DELETE FROM t WHERE id = 1", 153, "2 2\n3 3"),
    ] {
        run(&mut far, BEGIN_AND_READ).await.unwrap();
        run(&mut near, "UPDATE t SET k = k + 50 WHERE id = 1").await.unwrap();
        run(&mut far, write).await.unwrap();
        let read = format!("SELECT id FROM t FORCE INDEX (k) WHERE k = {locked} FOR UPDATE");
        beside((&mut near, &read), (&mut far, "COMMIT")).await.unwrap();
        let entries = run(&mut near, "SELECT k, id FROM t FORCE INDEX (k) ORDER BY k").await;
        assert_eq!(entries.unwrap(), expected, "{write}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_guessed_lock_is_not_waited_for_and_is_not_taken_without_need() {
    let (_cluster, mut near, mut far) = pair().await;
    let lock_entries = "SELECT id FROM t FORCE INDEX (k) WHERE k IN (1, 11) FOR UPDATE NOWAIT";
    let update = "UPDATE t SET k = k + 10 WHERE id = 1";
    // The row's holder would deadlock with a writer that locked the entries first.
    run(&mut near, "BEGIN; SELECT * FROM t WHERE id = 1 FOR UPDATE").await.unwrap();
    run(&mut far, BEGIN_AND_READ).await.unwrap();
    beside((&mut far, update), (&mut near, &format!("{lock_entries}; COMMIT"))).await.unwrap();

    // The row does not match, so it keeps its entry, and gets no other.
    run(&mut far, &format!("ROLLBACK; {BEGIN_AND_READ}; {update} AND c = 7")).await.unwrap();
    let new_entry = "SELECT id FROM t FORCE INDEX (k) WHERE k = 11 FOR UPDATE NOWAIT";
    assert_eq!(run(&mut near, new_entry).await.unwrap(), "");

    // The entries of the row as it was are locked, and those of the row as it is are free.
    run(&mut far, &format!("ROLLBACK; {BEGIN_AND_READ}")).await.unwrap();
    let moved = format!("UPDATE t SET k = 50 WHERE id = 1; BEGIN; {lock_entries}");
    run(&mut near, &moved).await.unwrap();
    let updated = run(&mut far, &format!("{update}; SELECT k FROM t WHERE id = 1")).await;
    assert_eq!(updated.unwrap(), "60");
}

#[tokio::test(start_paused = true)]
async fn a_guess_leaves_no_effect_and_no_warning() {
    let (_cluster, _near, mut far) = pair().await;
    for (text, expected) in [
        ("SET @n = 0; UPDATE t SET k = (@n := @n + 1) WHERE id = 1; SELECT @n", "1"),
        ("SET @n = 0; DELETE FROM t WHERE id = 1 AND (@n := @n + 1); SELECT @n", "1"),
        ("UPDATE IGNORE t SET k = '7 up' WHERE id = 1; SELECT @@warning_count", "1"),
    ] {
        let result = run(&mut far, &format!("{BEGIN_AND_READ}; {text}")).await;
        assert_eq!(result.unwrap(), expected, "{text}");
        run(&mut far, "ROLLBACK").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_generated_id_is_locked_and_waits_for_the_locks_of_others() {
    let (_cluster, mut near, mut far) = pair().await;
    run(&mut far, &format!("BEGIN; {APPEND}")).await.unwrap();
    let same_id = (&mut near, "INSERT INTO t VALUES (4, 0, 0)");
    assert_eq!(beside(same_id, (&mut far, "COMMIT")).await, Err(1062));

    run(&mut near, "BEGIN; SELECT * FROM t WHERE id > 4 FOR UPDATE").await.unwrap();
    let append = (&mut far, &*format!("{APPEND}; SELECT LAST_INSERT_ID()"));
    assert_eq!(beside(append, (&mut near, "COMMIT")).await.as_deref(), Ok("5"));

    run(&mut near, "BEGIN; SELECT * FROM t WHERE id = 6 FOR UPDATE").await.unwrap();
    let taken = (&mut near, "INSERT INTO t VALUES (6, 0, 0); COMMIT");
    assert_eq!(beside((&mut far, APPEND), taken).await, Err(1062));

    run(&mut near, "BEGIN; SELECT * FROM t WHERE k = 7 FOR UPDATE").await.unwrap();
    beside((&mut far, APPEND), (&mut near, "COMMIT")).await.unwrap();
    assert_eq!(run(&mut far, "SELECT COUNT(*) FROM t WHERE k = 7").await.unwrap(), "3");
}

#[tokio::test(start_paused = true)]
async fn rows_at_the_end_of_a_table_are_found_wherever_they_were_written() {
    let (_cluster, mut near, mut far) = pair().await;
    let large = "INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n
        LIMIT 150) SELECT 1000 + a.i * 150 + b.i, 0, 0 FROM n a, n b";
    for (written, id) in [("INSERT INTO t VALUES (50, 0, 0)", 50), (large, 1_000)] {
        run(&mut far, APPEND).await.unwrap();
        run(&mut near, written).await.unwrap();
        for _ in 0..2 {
            let again = run(&mut far, &format!("INSERT INTO t VALUES ({id}, 0, 0)")).await;
            assert_eq!(again.map_err(|it| it.code), Err(1062), "{id}");
            sleep(APPLIED).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_in_a_transaction_waits_for_its_table_and_keeps_the_earlier_writes() {
    let (_cluster, mut near, mut far) = pair().await;
    run(&mut near, "CREATE TABLE u (n INT)").await.unwrap();
    let update = "UPDATE t SET c = c + 1 WHERE id = 1; COMMIT; SELECT * FROM t WHERE id = 1";
    run(&mut far, "BEGIN; INSERT INTO u VALUES (1)").await.unwrap();
    run(&mut near, "ALTER TABLE t ADD d INT DEFAULT 4").await.unwrap();
    assert_eq!(run(&mut far, update).await.unwrap(), "1 1 1 4");

    run(&mut far, "BEGIN; INSERT INTO u VALUES (2)").await.unwrap();
    run(&mut near, "LOCK TABLES t WRITE").await.unwrap();
    let updated = beside((&mut far, update), (&mut near, "UNLOCK TABLES")).await;
    assert_eq!(updated.as_deref(), Ok("1 1 2 4"));
    assert_eq!(run(&mut far, "SELECT SUM(n) FROM u").await.unwrap(), "3");

    run(&mut far, "BEGIN; DELETE FROM t WHERE id = 1").await.unwrap();
    beside((&mut near, "DROP TABLE t"), (&mut far, "COMMIT")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_write_that_takes_a_named_lock_is_run_once() {
    let (_cluster, mut near, mut far) = pair().await;
    run(&mut near, "LOCK TABLES t WRITE").await.unwrap();
    let insert = "INSERT INTO t (k) VALUES (GET_LOCK('job', 0)); SELECT RELEASE_ALL_LOCKS()";
    assert_eq!(beside((&mut far, insert), (&mut near, "UNLOCK TABLES")).await.as_deref(), Ok("1"));
}
