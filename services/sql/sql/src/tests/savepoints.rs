//! The metadata locks that ROLLBACK TO SAVEPOINT releases, and those that it keeps.

use super::lost_locks::fail_over;
use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;
use std::time::Duration;
use tokio::time::sleep;

const READ: &str = "BEGIN; SELECT * FROM a; SAVEPOINT s; SELECT * FROM a, b";

/// Two sessions on node 2. Node 1 keeps the locks, because it is used first.
async fn pair() -> (Cluster, Session, Session) {
    let cluster = Cluster::new(2);
    let mut creator = session(&engine(&cluster, 1)).await;
    for table in ["a", "b", "c"] {
        let create = format!("CREATE TABLE {table} (id INT PRIMARY KEY, v INT)");
        run(&mut creator, &format!("{create}; INSERT INTO {table} VALUES (1, 0)")).await.unwrap();
    }
    let survivor = engine(&cluster, 2);
    let (first, second) = (session(&survivor).await, session(&survivor).await);
    (cluster, first, second)
}

/// The tables that a schema change would have to wait for.
async fn locked(session: &mut Session) -> String {
    let mut found = String::new();
    for table in ["a", "b", "c"] {
        let change = format!("SET lock_wait_timeout = 1; ALTER TABLE {table} COMMENT 'changed'");
        if let Err(error) = run(session, &change).await {
            assert_eq!(error.code, 1205, "{error}");
            found += table;
        }
    }
    found
}

#[tokio::test(start_paused = true)]
async fn a_dump_holds_only_the_table_that_it_reads() {
    let (_cluster, mut dump, mut other) = pair().await;
    run(&mut dump, "START TRANSACTION WITH CONSISTENT SNAPSHOT; SAVEPOINT sp").await.unwrap();
    run(&mut dump, "SELECT * FROM a").await.unwrap();
    assert_eq!(locked(&mut other).await, "a");
    run(&mut dump, "ROLLBACK TO SAVEPOINT sp").await.unwrap();
    let change = "ALTER TABLE a MODIFY v CHAR(9); UPDATE a, b SET a.v = 'x', b.v = 1";
    run(&mut other, change).await.unwrap();
    assert_eq!(run(&mut dump, "SELECT * FROM b").await.unwrap(), "1 0");
    assert_eq!(locked(&mut other).await, "b");
    assert_eq!(run(&mut dump, "SELECT * FROM a").await.map_err(|it| it.code), Err(1412));
    run(&mut dump, "ROLLBACK TO SAVEPOINT sp").await.unwrap();
    assert_eq!(locked(&mut other).await, "");
    run(&mut dump, "RELEASE SAVEPOINT sp; COMMIT").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn each_savepoint_keeps_the_locks_from_before_it() {
    for level in ["READ COMMITTED", "REPEATABLE READ"] {
        let (_cluster, mut reader, mut other) = pair().await;
        let begin = format!("SET TRANSACTION ISOLATION LEVEL {level}; {READ}");
        run(&mut reader, &format!("{begin}; SAVEPOINT t; SELECT * FROM c")).await.unwrap();
        for (statement, expected) in [
            ("DO 0", "abc"),
            ("ROLLBACK TO t", "ab"),
            ("ROLLBACK TO s", "a"),
            ("SELECT * FROM c", "ac"),
            ("ROLLBACK TO s", "a"),
            ("UPDATE b SET v = 1", "ab"),
            ("COMMIT", ""),
        ] {
            run(&mut reader, statement).await.unwrap();
            assert_eq!(locked(&mut other).await, expected, "{level}: {statement}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiting_change_gets_a_released_table_and_no_other() {
    let (_cluster, mut reader, mut other) = pair().await;
    run(&mut reader, READ).await.unwrap();
    let mut changes = Vec::new();
    for change in ["DROP TABLE a", "ALTER TABLE b ADD w INT DEFAULT 5"] {
        let mut session = session(other.engine()).await;
        changes.push(tokio::spawn(async move { run(&mut session, change).await }));
    }
    sleep(Duration::from_secs(5)).await;
    assert!(changes.iter().all(|change| !change.is_finished()));
    run(&mut reader, "ROLLBACK TO s").await.unwrap();
    sleep(Duration::from_secs(5)).await;
    assert_eq!([changes[0].is_finished(), changes[1].is_finished()], [false, true]);
    run(&mut reader, "INSERT INTO b (id) VALUES (2); COMMIT").await.unwrap();
    for change in changes {
        change.await.unwrap().unwrap();
    }
    assert_eq!(run(&mut other, "SELECT w FROM b").await.unwrap(), "5\n5");
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_has_locked_a_row_keeps_all_its_tables() {
    for begin in [
        format!("{READ}; UPDATE b SET v = 1"),
        format!("{READ}; INSERT INTO b VALUES (2, 0)"),
        format!("{READ} FOR SHARE"),
        format!("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; {READ}"),
        "BEGIN; UPDATE a SET v = 1; SAVEPOINT s; SELECT * FROM b".to_owned(),
    ] {
        let (_cluster, mut writer, mut other) = pair().await;
        run(&mut writer, &format!("{begin}; ROLLBACK TO s")).await.unwrap();
        assert_eq!(locked(&mut other).await, "ab", "{begin}");
        run(&mut writer, "COMMIT").await.unwrap();
        assert_eq!(run(&mut other, "SELECT * FROM b").await.unwrap(), "1 0");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_manager_gets_only_the_locks_that_were_kept() {
    let (cluster, mut reader, mut other) = pair().await;
    run(&mut reader, &format!("{READ}; SAVEPOINT t; SELECT * FROM c; ROLLBACK TO t"))
        .await
        .unwrap();
    cluster.stop(1);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(locked(&mut other).await, "ab");
    run(&mut reader, "ROLLBACK TO s").await.unwrap();
    assert_eq!(locked(&mut other).await, "a");
    run(&mut reader, "UPDATE a SET v = 1; COMMIT").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_lost_lock_does_not_come_back() {
    let (cluster, mut reader, mut other) = pair().await;
    run(&mut reader, READ).await.unwrap();
    fail_over(&cluster).await;
    run(&mut other, "CREATE INDEX v ON a (v)").await.unwrap();
    run(&mut reader, "ROLLBACK TO s").await.unwrap();
    assert_eq!(run(&mut reader, "UPDATE a SET v = 1").await.map_err(|it| it.code), Err(1213));
}
