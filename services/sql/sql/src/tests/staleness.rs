//! Queries that accept an older snapshot.

use super::{engine, run, session};
use kit::testing::Cluster;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn a_stale_query_misses_only_recent_writes_of_other_sessions() {
    let cluster = Cluster::new(2);
    let mut writer = session(&engine(&cluster, 1)).await;
    let mut reader = session(&engine(&cluster, 2)).await;
    let (read, add) = ("SELECT n FROM t WHERE id = 1", "UPDATE t SET n = n + 1");
    let table = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0)";
    run(&mut writer, table).await.unwrap();
    assert_eq!(run(&mut reader, read).await.unwrap(), "0");
    run(&mut writer, add).await.unwrap();
    assert_eq!(run(&mut reader, read).await.unwrap(), "1", "by default, nothing is missed");

    run(&mut reader, "SET underpin_max_staleness = 500").await.unwrap();
    run(&mut writer, add).await.unwrap();
    assert_eq!(run(&mut reader, read).await.unwrap(), "1");
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(run(&mut reader, read).await.unwrap(), "2");

    let in_xa = format!("XA START 'x'; {add}; XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'");
    for (own_write, expected) in [(add, "3"), (&in_xa, "4"), ("TRUNCATE t", "")] {
        run(&mut reader, own_write).await.unwrap();
        assert_eq!(run(&mut reader, read).await.unwrap(), expected, "{own_write}");
    }
}
