//! Elections and calls on a cluster in memory.

#![allow(missing_docs)]

mod roles;

use base::Bytes;
use handle::db::election::{Election, Leader, Lease};
use handle::db::{Bucket, Database, Error, Range, Transaction, Version};
use std::time::Duration;
use underpin_kit::testing::Cluster;
use underpin_kit::{CallError, Service};

const SERVICE: Service = Service { name: "test", ..Service::EMPTY };
const DATA: Bucket = Bucket::system("_data");
const SECOND: Duration = Duration::from_secs(1);

fn candidate(cluster: &Cluster, node: u64) -> Election {
    Election::new(cluster.context(&SERVICE, node).database(), "test", node)
}

async fn fenced_write(db: &Database, lease: &Lease) -> Result<(), Error> {
    db.transact(|txn| async move {
        lease.fence(&txn).await?;
        txn.set(&DATA, "key", "value");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn nothing_is_written_before_the_first_question_and_the_leader_stays() {
    let cluster = Cluster::new(2);
    let (db, one, two) = (cluster.database(), candidate(&cluster, 1), candidate(&cluster, 2));
    db.sleep(10 * SECOND).await;
    assert_eq!(db.range(&Bucket::system("_elections"), &Range::prefix("")).await, Ok(vec![]));

    let (first, second) = tokio::join!(one.leader(), two.leader());
    assert_eq!(first, second);
    for _ in 0..100 {
        db.sleep(SECOND / 3).await;
        assert!(one.lease().is_some() != two.lease().is_some());
        assert_eq!((&one.leader().await, &two.leader().await), (&first, &first));
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_waits_for_the_lease_and_fences_the_old_leader() {
    let cluster = Cluster::new(2);
    let (db, one, two) = (cluster.database(), candidate(&cluster, 1), candidate(&cluster, 2));
    let old = one.lead().await;
    assert_eq!(fenced_write(&db, &old).await, Ok(()));
    cluster.stop(1);
    let new = two.lead().await;
    assert!(!old.is_valid() && new.is_valid() && new.epoch() > old.epoch());
    assert_eq!(fenced_write(&db, &old).await, Err(Error::Conflict));
    assert_eq!(fenced_write(&db, &new).await, Ok(()));
    assert!(old.has_ended());
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_begins_a_new_epoch_and_resigning_saves_the_wait() {
    let cluster = Cluster::new(2);
    let old = candidate(&cluster, 1).lead().await;
    cluster.start(1);
    let one = candidate(&cluster, 1);
    assert_eq!(one.leader().await, Ok(Leader { node: 1, epoch: 2 }));
    assert!(!old.is_valid());
    one.resign().await.unwrap();
    assert!(one.lease().is_none());
    assert_eq!(candidate(&cluster, 2).leader().await, Ok(Leader { node: 2, epoch: 3 }));
}

#[tokio::test(start_paused = true)]
async fn a_failed_call_says_whether_the_handler_may_have_run() {
    let cluster = Cluster::new(3);
    let (caller, callee) = (cluster.context(&SERVICE, 1).peers(), cluster.context(&SERVICE, 2));
    callee.peers().serve(|from, _| async move {
        tokio::time::sleep(2 * SECOND).await;
        Bytes::from(from.to_string())
    });
    assert_eq!(caller.call(2, "", 3 * SECOND).await, Ok("1".into()));
    assert!(matches!(caller.call(2, "", SECOND).await, Err(CallError::Unknown(_))));
    assert!(matches!(caller.call(3, "", SECOND).await, Err(CallError::NotDone(_))));

    let crash = async {
        tokio::time::sleep(SECOND).await;
        cluster.stop(2);
    };
    let (interrupted, ()) = tokio::join!(caller.call(2, "", 3 * SECOND), crash);
    assert!(matches!(interrupted, Err(CallError::Unknown(_))));
    assert!(matches!(caller.call(2, "", SECOND).await, Err(CallError::NotDone(_))));
    let alive: Vec<bool> = caller.nodes().await.iter().map(|node| node.alive).collect();
    assert_eq!(alive, [true, false, true]);
}

#[tokio::test]
async fn a_directory_is_made_on_first_use_and_survives_a_restart() {
    let cluster = Cluster::new(1);
    let context = cluster.context(&SERVICE, 1);
    assert!(!context.directory_path().exists());
    std::fs::write(context.directory().unwrap().join("file"), "kept").unwrap();
    cluster.start(1);
    let file = cluster.context(&SERVICE, 1).directory_path().join("file");
    assert!(file.exists());
    drop(cluster);
    assert!(!file.exists());
}

#[tokio::test]
async fn ranges_are_read_backwards_and_deleted() {
    let db = &underpin_kit::testing::database();
    let key = |n: u32| Bytes::from(format!("n/{n:04}"));
    for n in 0..1200 {
        db.set(&DATA, key(n), "").await.unwrap();
    }
    let last = db.transact(|txn| async move {
        txn.delete(&DATA, key(899));
        txn.range(&DATA, &Range::prefix("n/").reverse().before(key(900)).limit(2)).await
    });
    assert_eq!(last.await, Ok(vec![(key(898), Bytes::new()), (key(897), Bytes::new())]));
    assert_eq!(db.delete_range(&DATA, &Range::prefix("n/").after(key(0))).await, Ok(1198));
    assert_eq!(db.range(&DATA, &Range::prefix("")).await, Ok(vec![(key(0), Bytes::new())]));
}

#[tokio::test]
async fn a_conditional_commit_applies_whole_or_not_at_all() {
    let db = &underpin_kit::testing::database();
    let commit = async |row: Version, other: Version, value: &'static str| {
        let fill = |txn: &Transaction| {
            txn.set(&DATA, "row", value);
            txn.set(&DATA, "index", value);
        };
        db.commit_if(&DATA, &[("row".into(), row), ("other".into(), other)], fill).await
    };
    let first = commit(Version::ABSENT, Version::ABSENT, "1").await.unwrap();
    assert_eq!(db.get(&DATA, "row").await.unwrap().unwrap().version, first);
    assert_eq!(commit(Version::ABSENT, Version::ABSENT, "2").await, Err(Error::Conflict));
    assert_eq!(commit(first, first, "3").await, Err(Error::Conflict));
    assert_eq!(db.get(&DATA, "index").await.unwrap().unwrap().value, "1");
    assert!(commit(first, Version::ABSENT, "4").await.unwrap() > first);
}
