//! The statements that control a replica, beside an applier that has not ended yet.

use super::{engine, run, session};
use kit::testing::Cluster;
use sql_store::{Isolation, Mode, Wait};
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn a_change_of_the_source_waits_for_the_last_batch_of_a_stopped_applier() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let mut admin = session(&engine).await;
    let statement = "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'";
    run(&mut admin, statement).await.unwrap();
    // A batch holds the lock on the position until its commit is visible.
    let batch = engine.store.begin(Isolation::ReadCommitted);
    batch.lock(&["r/applied".into()], Mode::Exclusive, Wait::No).await.unwrap();
    let mut change = Box::pin(run(&mut admin, statement));
    assert!(tokio::time::timeout(Duration::from_secs(5), &mut change).await.is_err());
    batch.rollback().await;
    change.await.unwrap();
}
