//! Changes of definitions beside writers and across crashes.

use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;
use sql_store::{Direction, Isolation, KeyRange, View};
use std::time::Duration;

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT);
    INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)
    SELECT i, i FROM n; ANALYZE TABLE t";

/// Runs a query until it returns `expected`.
pub async fn until(session: &mut Session, query: &str, expected: &str) {
    for _ in 0..10_000 {
        if run(session, query).await.is_ok_and(|found| found == expected) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{query} never returned {expected}");
}

/// Starts a build, and holds it up in the middle: `blocker` locks a row once the build has begun.
async fn stalled_build(
    mut builder: Session,
    blocker: &mut Session,
    statement: &'static str,
) -> handle::Task<sql_types::Result<String>> {
    let table = blocker.base_table(&blocker.resolve(&table_name()).unwrap()).unwrap();
    let rows = sql_query::layout::index_range(table.table.id, sql_query::schema::IndexId::PRIMARY);
    run(blocker, "BEGIN").await.unwrap();
    // A statement would take the metadata lock too, and so stop the build before it begins.
    let txn = blocker.transactions.open().unwrap();
    let keys = txn.scan(rows, Direction::Forward, View::Newest).collect().await.unwrap();
    txn.lock(&[keys[200].0.clone()], sql_store::Mode::Exclusive, sql_store::Wait::No)
        .await
        .unwrap();
    let database = builder.engine().store.database().clone();
    database.spawn(async move { run(&mut builder, statement).await })
}

fn table_name() -> sql_engine::syntax::cursor::Name {
    sql_engine::syntax::cursor::Name { database: None, name: "t".into() }
}

const STALLED: &str =
    "SELECT state FROM information_schema.processlist WHERE state LIKE 'building%: 200 rows%'";
const STALLED_STATE: &str = "building index: 200 rows done of about 300";
const INDEXES: &str = "SELECT COUNT(*) FROM information_schema.statistics WHERE table_name = 't'";

#[tokio::test(start_paused = true)]
async fn a_build_lets_writers_go_on_and_another_node_finishes_it() {
    let cluster = Cluster::new(2);
    let (first, second) = (engine(&cluster, 1), engine(&cluster, 2));
    let (mut writer, mut blocker) = (session(&first).await, session(&first).await);
    run(&mut writer, TABLE).await.unwrap();
    blocker.refresh().await.unwrap();
    stalled_build(session(&second).await, &mut blocker, "CREATE UNIQUE INDEX u ON t (a)").await;
    until(&mut writer, STALLED, STALLED_STATE).await;
    let progress = run(&mut writer, "SELECT progress FROM sys.session WHERE progress > 0").await;
    assert_eq!(progress.unwrap(), "66.67");

    let writes = "UPDATE t SET a = -a WHERE id IN (5, 250); DELETE FROM t WHERE id IN (6, 251);
                  INSERT INTO t VALUES (0, 6), (400, 251)";
    run(&mut writer, writes).await.unwrap();
    assert_eq!(run(&mut writer, INDEXES).await.unwrap(), "1");
    cluster.stop(2);
    run(&mut blocker, "ROLLBACK").await.unwrap();

    until(&mut writer, INDEXES, "2").await;
    assert_eq!(run(&mut writer, "CHECK TABLE t").await.unwrap(), "d.t check status OK");
    let found = run(&mut writer, "SELECT id FROM t FORCE INDEX (u) WHERE a < 0 ORDER BY a").await;
    assert_eq!(found.unwrap(), "250\n5");
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_that_is_written_during_a_build_makes_it_fail() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let (mut writer, mut blocker) = (session(&engine).await, session(&engine).await);
    run(&mut writer, TABLE).await.unwrap();
    blocker.refresh().await.unwrap();
    let build =
        stalled_build(session(&engine).await, &mut blocker, "ALTER TABLE t ADD UNIQUE (a)").await;
    until(&mut writer, STALLED, STALLED_STATE).await;
    run(&mut writer, "INSERT INTO t VALUES (0, 299)").await.unwrap();
    run(&mut blocker, "ROLLBACK").await.unwrap();
    assert_eq!(build.await.unwrap_err().code, 1062);
    assert_eq!(run(&mut writer, INDEXES).await.unwrap(), "1");
    run(&mut writer, "INSERT INTO t VALUES (-1, 1); CREATE INDEX i ON t (a)").await.unwrap();
    assert_eq!(run(&mut writer, "CHECK TABLE t").await.unwrap(), "d.t check status OK");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_missed_many_definitions_catches_up() {
    let cluster = Cluster::new(2);
    let (mut busy, mut idle) =
        (session(&engine(&cluster, 1)).await, session(&engine(&cluster, 2)).await);
    run(&mut idle, "CREATE TABLE gone (a INT); SELECT * FROM gone").await.unwrap();
    run(&mut busy, "DROP TABLE gone").await.unwrap();
    for number in 0..=sql_engine::catalog::stored::LOG_LENGTH {
        run(&mut busy, &format!("CREATE OR REPLACE VIEW v AS SELECT {number}")).await.unwrap();
    }
    assert_eq!(run(&mut idle, "SELECT * FROM gone").await.unwrap_err().code, 1146);
    assert_eq!(run(&mut idle, "SELECT * FROM v").await.unwrap(), "256");
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_removes_the_temporary_tables_that_it_had() {
    let cluster = Cluster::new(2);
    let observer = engine(&cluster, 1);
    session(&observer).await;
    let mut crashed = session(&engine(&cluster, 2)).await;
    run(&mut crashed, "CREATE TEMPORARY TABLE t AS SELECT 1 AS a").await.unwrap();
    let stored_keys = async || {
        let txn = observer.store.begin(Isolation::ReadCommitted);
        let keys = txn.scan(KeyRange::of_prefix(b"t"), Direction::Forward, View::Newest);
        keys.collect().await.unwrap().len()
    };
    cluster.stop(2);
    std::mem::forget(crashed);
    assert_eq!(stored_keys().await, 1);
    cluster.start(2);
    session(&engine(&cluster, 2)).await;
    for _ in 0..1_000 {
        if stored_keys().await == 0 {
            return;
        }
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    panic!("the rows of the temporary table are still there");
}

#[tokio::test(start_paused = true)]
async fn a_session_that_has_lost_its_named_lock_cannot_write() {
    let cluster = Cluster::new(2);
    // The first node that is used keeps the locks.
    run(&mut session(&engine(&cluster, 1)).await, "CREATE TABLE t (a INT)").await.unwrap();
    let survivor = engine(&cluster, 2);
    let (mut holder, mut waiter) = (session(&survivor).await, session(&survivor).await);
    assert_eq!(run(&mut holder, "SELECT GET_LOCK('job', 0)").await.unwrap(), "1");
    super::lost_locks::fail_over(&cluster).await;
    until(&mut waiter, "SELECT GET_LOCK('job', 0)", "1").await;
    assert_eq!(run(&mut holder, "INSERT INTO t VALUES (1)").await.unwrap_err().code, 1213);
    assert!(holder.process().is_killed());
    assert_eq!(run(&mut waiter, "SELECT COUNT(*) FROM t").await.unwrap(), "0");
}
