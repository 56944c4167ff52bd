//! Ranges of keys that lie on several shards: watched, and as what transactions rest on.

use super::sharded::{batch, make, make_ordered, one, spans, split};
use super::*;
use api::watch::{Version, Watch, Watched};
use state::kv::Condition;

fn watch(bucket: Bucket, after: Option<Version>, wait_ms: u64) -> Call {
    Call::Watch(Box::new(Watch {
        bucket,
        keys: Watched::Prefix(text("job:")),
        after,
        wait_ms,
        is_brief: false,
    }))
}

fn add(cluster: &mut Cluster, bucket: Bucket, key: &str) {
    one(cluster, 1, bucket, Op::Add(text(key), 1));
}

/// Whether a transaction on the jobs takes place after this has happened between its reads and its write.
fn survives(cluster: &mut Cluster, bucket: Bucket, between: impl FnOnce(&mut Cluster)) -> bool {
    let Version::Each(shards) = cluster.seen(2, watch(bucket, None, 0)).version else { panic!() };
    between(cluster);
    let on = |(shard, at)| Condition::on_shard(bucket, b"job:", shard, at);
    let ops = vec![(bucket, Op::Add(text("job:count"), 1)), (Bucket(0), Op::Add(text("n"), 1))];
    let conditions = shards.into_iter().map(on).collect();
    batch(cluster, 2, Batch { conditions, ops }) != Outcome::Aborted
}

#[test]
fn a_transaction_takes_place_unless_its_range_has_changed_on_some_shard() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "hashed", 5, 3);
    for n in 0..12 {
        assert!(survives(&mut cluster, bucket, |it| add(it, bucket, &format!("other:{n}"))));
        assert!(!survives(&mut cluster, bucket, |it| add(it, bucket, &format!("job:{n}"))));
    }
    let bucket = make_ordered(&mut cluster, "ordered", 1 << 30);
    let comes_elsewhere = |cluster: &mut Cluster| {
        split(cluster, "job:5");
        add(cluster, bucket, "job:7");
    };
    assert!(!survives(&mut cluster, bucket, comes_elsewhere));
    assert!(survives(&mut cluster, bucket, |it| add(it, bucket, "other")));
    assert!(!survives(&mut cluster, bucket, |it| add(it, bucket, "job:1")));
    assert_eq!(cluster.get(1, "n"), kv::Answer::Bytes(text("13")));
}

#[test]
fn a_transaction_conflicts_only_with_changes_inside_the_bounds_that_it_read() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make_ordered(&mut cluster, "ordered", 1 << 30);
    split(&mut cluster, "job:4");
    let read = base::KeyRange { start: text("job:2"), end: Some(text("job:6")) };
    let keys = state::keyspace::guarded::Guarded::encode(&read);
    for key in ["job:1", "job:2", "job:3", "job:5z", "job:6", "job:7"] {
        let Version::Each(shards) = cluster.seen(2, watch(bucket, None, 0)).version else {
            panic!()
        };
        add(&mut cluster, bucket, key);
        let on = |(shard, at)| Condition::on_shard(bucket, &keys, shard, at);
        let ops = vec![(bucket, Op::Add(text("count"), 1))];
        let conditions = shards.into_iter().map(on).collect();
        let aborted = batch(&mut cluster, 2, Batch { conditions, ops }) == Outcome::Aborted;
        assert_eq!(aborted, read.contains(key.as_bytes()), "{key}");
    }
}

#[test]
fn a_watcher_of_many_shards_sees_each_change_once_whoever_leads() {
    let mut cluster = Cluster::new(5, &Options::default());
    let bucket = make(&mut cluster, "jobs", 6, 3);
    let mut version = cluster.seen(1, watch(bucket, None, 0)).version;
    for n in 0..20 {
        let keys = [format!("job:{n}:a"), format!("job:{n}:b")];
        keys.iter().for_each(|key| add(&mut cluster, bucket, key));
        add(&mut cluster, bucket, "other");
        let shard = spans(&cluster, 1 + n % 5)[0].shard;
        cluster.call(1, Call::Transfer { shard, to: None }).unwrap();
        cluster.run_until(cluster.now + 500 * MILLISECOND);
        let after = version.to_string().parse().unwrap();
        let seen = cluster.seen(1 + n % 5, watch(bucket, Some(after), 20));
        let mut told: Vec<Bytes> = seen.changes.into_iter().map(|change| change.key).collect();
        told.sort();
        assert!(told == keys && !seen.read_again, "{told:?}");
        version = seen.version;
    }
}

#[test]
fn a_watcher_of_many_shards_waits_and_hears_of_a_split() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "jobs", 4, 3);
    let (deadline, call) = (Mono(u64::MAX), watch(bucket, None, 60_000));
    let consistency = Consistency::Strong;
    let request = Request { conn: ConnId(77), seq: 1, deadline, consistency, call };
    cluster.send(cluster.now, NodeId(2), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    assert!(cluster.answers.is_empty());
    let call = Call::Kv(Batch::one(bucket, Op::Add(text("job:1"), 1)));
    let request = Request { conn: ConnId(78), seq: 1, deadline, consistency, call };
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    let told = cluster.answers.drain(..).find(|(_, answer)| answer.conn == ConnId(77));
    let Ok(Reply::Watch(told)) = told.expect("it is woken").1.result else { panic!() };
    assert_eq!(told.changes[0].key, "job:1");
    assert_eq!(cluster.status(NodeId(2)).requests_waiting, 0, "the other shards are called off");

    split(&mut cluster, "");
    let again = cluster.seen(3, watch(bucket, Some(told.version), 0));
    assert!(again.read_again && again.changes.is_empty());
    assert!(!cluster.seen(3, watch(bucket, Some(again.version), 30)).read_again);
}

#[test]
fn an_idle_shard_gives_up_history_for_new_shards() {
    let cluster = &mut Cluster::new(1, &Options::default());
    let bucket = make(cluster, "idle", 1, 1);
    let start = cluster.seen(1, watch(bucket, None, 0)).version;
    for _ in 0..8 {
        let pairs = vec![(text("job:1"), Bytes::from(vec![0; 1 << 19]))];
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    }
    assert!(!cluster.seen(1, watch(bucket, Some(start.clone()), 0)).read_again);
    // Its share of 64 MiB is now less than those 4 MiB.
    make(cluster, "new", 20, 1);
    assert!(cluster.seen(1, watch(bucket, Some(start), 0)).read_again);
}
