//! Reads that a service makes on its own thread.

use super::sharded::{make_ordered, one, split};
use super::*;
use base::KeyRange;
use state::two_phase::{Step, TransactionId};
use storage::tables::Snapshot;
use underpin_node::{AdmittedRead, DirectRead};

const SECOND: u64 = 1_000 * MILLISECOND;

fn uncached(nodes: u64) -> (Cluster, Bucket) {
    let mut options = Options::default();
    options.engine.cache_bytes = 0;
    let mut cluster = Cluster::new(nodes, &options);
    let bucket = make_ordered(&mut cluster, "_data", 1 << 30);
    (cluster, bucket)
}

fn set(cluster: &mut Cluster, bucket: Bucket, key: &str, value: &str, expiry: Expiry) {
    let (key, value) = (text(key), text(value));
    one(cluster, 1, bucket, Op::Set { key, value, expiry, when: When::Always, old: false });
}

fn flush(cluster: &mut Cluster) {
    cluster.send(cluster.now, NodeId(1), Input::Flush);
    cluster.run_until(cluster.now + SECOND);
}

fn get(bucket: Bucket, keys: &[&str]) -> Call {
    let ops = keys.iter().map(|key| (bucket, Op::GetVersioned(text(key)))).collect();
    Call::Kv(Batch { conditions: Vec::new(), ops })
}

fn admit<'a>(
    cluster: &mut Cluster,
    node: u64,
    call: &'a Call,
    tables: Option<Snapshot>,
) -> Option<AdmittedRead<'a>> {
    let host = cluster.hosts.get_mut(&NodeId(node)).unwrap();
    let read = DirectRead::of(call, || tables.unwrap_or_else(|| host.tables.snapshot()))?;
    read.admit(&mut host.node, time(cluster.now))
}

fn read(cluster: &mut Cluster, node: u64, call: &Call) -> Option<Reply> {
    admit(cluster, node, call, None)?.finish()
}

#[test]
fn it_answers_as_a_request_does_from_memory_and_from_the_tables() {
    let (cluster, bucket) = &mut uncached(1);
    for key in ["cold", "changed", "deleted"] {
        set(cluster, *bucket, key, "old", Expiry::Never);
    }
    flush(cluster);
    set(cluster, *bucket, "changed", "new", Expiry::Never);
    one(cluster, 1, *bucket, Op::Delete(vec![text("deleted")]));
    let call = get(*bucket, &["cold", "changed", "deleted", "none"]);
    let admitted = admit(cluster, 1, &call, None).unwrap();
    assert!(admitted.needs_tables());
    assert_eq!(admitted.finish(), Some(cluster.call(1, call.clone()).unwrap()));
}

#[test]
fn only_the_leader_answers_and_only_under_its_lease() {
    let (cluster, bucket) = &mut uncached(3);
    set(cluster, *bucket, "k", "v", Expiry::Never);
    let call = get(*bucket, &["k"]);
    assert_eq!((1..=3).filter_map(|node| read(cluster, node, &call)).count(), 1);
    // A frozen leader has taken no step that could have told it.
    cluster.now += 10 * SECOND;
    assert_eq!((1..=3).filter_map(|node| read(cluster, node, &call)).count(), 0);
}

#[test]
fn a_due_key_several_shards_and_an_old_snapshot_need_a_request() {
    let (cluster, bucket) = &mut uncached(1);
    split(cluster, "m");
    let before = cluster.hosts[&NodeId(1)].tables.snapshot();
    set(cluster, *bucket, "a", "v", Expiry::Never);
    flush(cluster);
    assert!(admit(cluster, 1, &get(*bucket, &["a"]), Some(before)).is_none());
    assert_eq!(read(cluster, 1, &get(*bucket, &["a", "z"])), None);

    set(cluster, *bucket, "due", "v", Expiry::InMs(20));
    let due = get(*bucket, &["due"]);
    assert!(read(cluster, 1, &due).is_some());
    cluster.now += 30 * MILLISECOND;
    assert_eq!(read(cluster, 1, &due), None);
}

#[test]
fn an_admitted_read_keeps_its_rows_when_their_shard_is_emptied() {
    let (cluster, bucket) = &mut uncached(1);
    split(cluster, "m");
    set(cluster, *bucket, "z", "v", Expiry::Never);
    flush(cluster);
    let call = get(*bucket, &["z"]);
    let admitted = admit(cluster, 1, &call, None).unwrap();
    assert!(admitted.needs_tables());
    let expected = cluster.call(1, call.clone()).unwrap();

    let shard = super::sharded::spans(cluster, 1)[1].shard;
    let range = KeyRange { start: text("m"), end: None };
    let step = Step::Empty { name: TransactionId::default(), bucket: *bucket, range };
    cluster.call(1, Call::step(shard, step)).unwrap();
    flush(cluster);
    let nil = Reply::Kv(Outcome::Answers(vec![kv::Answer::Nil]));
    assert_eq!((admitted.finish(), read(cluster, 1, &call)), (Some(expected), Some(nil)));
}
