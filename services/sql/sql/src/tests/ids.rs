//! UUID_SHORT and Snowflake ids, whatever the nodes' clocks say.

use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::engine::SNOWFLAKE_COUNTER;
use sql_store::Isolation;
use std::time::Duration;

/// An id that a clock in the year 2060 gives.
const FUTURE: u64 = 1 << 62;

#[tokio::test(start_paused = true)]
async fn ids_do_not_repeat_when_the_clock_is_set_back_and_the_manager_changes() {
    let cluster = Cluster::new(2);
    let (manager, survivor) = (engine(&cluster, 1), engine(&cluster, 2));
    let (mut first, mut second) = (session(&manager).await, session(&survivor).await);
    let txn = manager.store.begin(Isolation::ReadCommitted);
    txn.raise_counter(SNOWFLAKE_COUNTER, FUTURE).await.unwrap();
    txn.commit().await.unwrap();

    // No client commits anything between this id and the failover.
    let before: u64 = run(&mut first, "SELECT UUID_SHORT()").await.unwrap().parse().unwrap();
    assert!(before > FUTURE, "{before}");
    cluster.stop(1);
    tokio::time::sleep(Duration::from_secs(60)).await;
    let table = "CREATE TABLE t (id BIGINT AUTO_INCREMENT SNOWFLAKE PRIMARY KEY,
        a BIGINT, b BIGINT DEFAULT (UUID_SHORT()));
        INSERT INTO t (a) VALUES (UUID_SHORT()); SELECT a, b, id FROM t";
    let row = run(&mut second, table).await.unwrap();
    let after: Vec<u64> = row.split(' ').map(|id| id.parse().unwrap()).collect();
    assert!(before < after[0] && after[0] < after[1] && after[1] < after[2], "{before}, {row}");
}

#[tokio::test(start_paused = true)]
async fn each_id_has_the_low_bits_of_the_server_id() {
    let cluster = Cluster::new(2);
    for node in [1, 2] {
        let client = &mut session(&engine(&cluster, node)).await;
        let query = "SELECT (UUID_SHORT() >> 12) % 1024 = @@server_id % 1024";
        assert_eq!(run(client, query).await.unwrap(), "1");
    }
}

#[tokio::test(start_paused = true)]
async fn a_definition_has_uuid_short_only_in_defaults() {
    let cluster = Cluster::new(1);
    let client = &mut session(&engine(&cluster, 1)).await;
    run(client, "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2)").await.unwrap();
    let added = "ALTER TABLE t ADD a BIGINT DEFAULT (UUID_SHORT() * 2 + n);
        UPDATE t SET a = DEFAULT WHERE n = 2; SELECT a % 2 FROM t ORDER BY a";
    assert_eq!(run(client, added).await.unwrap(), "1\n0");
    for (statement, code) in [
        ("ALTER TABLE t ADD b BIGINT AS (UUID_SHORT())", 3763),
        ("ALTER TABLE t ADD CHECK (a < UUID_SHORT())", 3814),
        ("SELECT UUID_SHORT(1)", 1582),
    ] {
        assert_eq!(run(client, statement).await.unwrap_err().code, code, "{statement}");
    }
}
