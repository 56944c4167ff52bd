//! Prepared XA branches across failures.

use super::{engine, run, session};
use kit::testing::Cluster;

const TABLE: &str = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a MEDIUMTEXT);
    INSERT INTO t VALUES (1, 'old'), (2, 'old'), (3, 'old')";

#[tokio::test(start_paused = true)]
async fn a_prepared_branch_keeps_its_writes_and_locks_when_its_node_dies() {
    let cluster = Cluster::new(2);
    // The first node that is used keeps the locks.
    let mut first = session(&engine(&cluster, 1)).await;
    let mut second = session(&engine(&cluster, 2)).await;
    let branches = "XA START 'large'; UPDATE t SET a = REPEAT('x', 2700000) WHERE id = 1;
        INSERT INTO t (a) VALUES ('new'); XA END 'large'; XA PREPARE 'large';
        XA START 'reader'; SELECT * FROM t WHERE id = 2 FOR SHARE; DELETE FROM t WHERE id = 3;
        XA END 'reader'; XA PREPARE 'reader'; XA START 'open'; INSERT INTO t VALUES (-1, '')";
    run(&mut first, &format!("{TABLE}; {branches}")).await.unwrap();
    cluster.stop(1);
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;

    assert_eq!(run(&mut second, "XA RECOVER").await.unwrap(), "1 5 0 large\n1 6 0 reader");
    for id in 1..=4 {
        let locking = format!("SELECT id FROM t WHERE id = {id} FOR UPDATE NOWAIT");
        assert_eq!(run(&mut second, &locking).await.unwrap_err().code, 3572, "row {id}");
    }
    let truncate = "SET lock_wait_timeout = 1; TRUNCATE t";
    assert_eq!(run(&mut second, truncate).await.unwrap_err().code, 1205);
    let rows = "SELECT id, LENGTH(a) FROM t";
    assert_eq!(run(&mut second, rows).await.unwrap(), "1 3\n2 3\n3 3");
    let finish = "INSERT INTO t (a) VALUES (''); XA COMMIT 'large'; XA ROLLBACK 'reader'";
    run(&mut second, finish).await.unwrap();
    let found = run(&mut second, &format!("{rows} FOR UPDATE NOWAIT")).await.unwrap();
    assert_eq!(found, "1 2700000\n2 3\n3 3\n4 3\n5 0");
    assert_eq!(run(&mut second, "TRUNCATE t; XA RECOVER").await.unwrap(), "");
}

#[tokio::test(start_paused = true)]
async fn a_branch_that_lost_its_locks_cannot_be_prepared() {
    let cluster = Cluster::new(2);
    run(&mut session(&engine(&cluster, 1)).await, TABLE).await.unwrap();
    let mut client = session(&engine(&cluster, 2)).await;
    run(&mut client, "XA START 'x'; DELETE FROM t WHERE id = 1; XA END 'x'").await.unwrap();
    super::lost_locks::fail_over(&cluster).await;
    assert_eq!(run(&mut client, "XA PREPARE 'x'").await.unwrap_err().code, 1614);
    assert_eq!(run(&mut client, "XA RECOVER").await.unwrap(), "");
    assert_eq!(run(&mut client, "SELECT COUNT(*) FROM t FOR UPDATE").await.unwrap(), "3");
}
