//! Shards that are moved or split at the worst moments.

use super::sharded::{make, make_ordered, one, range, spans};
use super::*;
use base::time::SECOND;
use base::{Random, ShardId};
use state::meta::Command;

fn tell(cluster: &mut Cluster, command: Command) {
    cluster.call(1, Call::Members(Box::new(command))).unwrap();
}

fn place(cluster: &mut Cluster, shard: ShardId, nodes: [u64; 3]) {
    tell(cluster, Command::PlaceSpan { shard, nodes: nodes.map(NodeId).into() });
}

fn wait(cluster: &mut Cluster, what: &str, holds: impl Fn(&Cluster) -> bool) {
    let end = cluster.now + 10 * SECOND;
    while !holds(cluster) {
        assert!(cluster.now < end, "waited in vain until {what}");
        cluster.run_until(cluster.now + MILLISECOND);
    }
}

/// A bucket of one shard, which begins on nodes 1 to 3 while these are cut off.
fn one_shard(cluster: &mut Cluster, cut: &[u64]) -> (Bucket, ShardId) {
    cluster.run_until(3 * SECOND);
    cluster.cut.extend(cut.iter().copied().map(NodeId));
    cluster.run_until(5 * SECOND);
    let (name, nodes, split_bytes) = ("one".into(), vec![[1, 2, 3].map(NodeId).into()], 1 << 30);
    tell(cluster, Command::CreateSharded { name, ordered: false, copies: 3, split_bytes, nodes });
    cluster.run_until(cluster.now + SECOND);
    (Bucket(state::keyspace::bucket::HASHED), spans(cluster, 1)[0].shard)
}

fn count(cluster: &mut Cluster, bucket: Bucket) -> kv::Answer {
    one(cluster, 1, bucket, Op::Add(text("n"), 1))
}

#[test]
fn a_founder_that_was_down_when_its_shard_was_sent_away_still_gives_its_vote() {
    let mut cluster = Cluster::new(5, &Options::default());
    let (bucket, shard) = one_shard(&mut cluster, &[3, 4]);
    count(&mut cluster, bucket);
    place(&mut cluster, shard, [1, 2, 4]);
    cluster.lose(NodeId(2));
    cluster.mend(NodeId(3));
    cluster.run_until(cluster.now + 5 * SECOND);
    assert_eq!(count(&mut cluster, bucket), kv::Answer::Integer(2));
}

#[test]
fn a_shard_that_is_sent_away_and_back_has_three_votes_at_every_moment() {
    for after_ms in (0..1_200).step_by(150) {
        let mut cluster = Cluster::new(4, &Options::default());
        let (_, shard) = one_shard(&mut cluster, &[]);
        for (nodes, ms) in [([1, 2, 4], after_ms), ([1, 2, 3], 3_000)] {
            place(&mut cluster, shard, nodes);
            for _ in 0..ms / 10 {
                cluster.run_until(cluster.now + 10 * MILLISECOND);
                assert_eq!(spans(&cluster, 1)[0].voters.len(), 3, "back after {after_ms} ms");
            }
        }
        assert_eq!(sharded::spread(&cluster), [1, 1, 1, 0], "back after {after_ms} ms");
    }
}

#[test]
fn a_node_that_a_shard_left_and_came_back_to_starts_with_its_new_replica() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 64 << 10;
    let mut cluster = Cluster::new(5, &options);
    cluster.keep_logs();
    let (bucket, shard) = one_shard(&mut cluster, &[]);
    count(&mut cluster, bucket);
    // The tables come to tell of the first replica, and of nothing later.
    cluster.set(1, "large", &"x".repeat(100_000));
    wait(&mut cluster, "it is flushed", |it| it.hosts[&NodeId(3)].tables.generation() > 0);
    cluster.slow.insert(NodeId(3), Vec::new());
    place(&mut cluster, shard, [1, 2, 4]);
    wait(&mut cluster, "it has left", |it| spans(it, 3).is_empty());
    place(&mut cluster, shard, [1, 2, 3]);
    wait(&mut cluster, "it is back", |it| !spans(it, 3).is_empty());
    cluster.run_until(cluster.now + SECOND);
    let replica = spans(&cluster, 3)[0].replica;
    cluster.slow.clear();
    cluster.lose_power(&options, &mut Random::new(1));
    assert_eq!(spans(&cluster, 3)[0].replica, replica);
}

#[test]
fn what_was_asked_for_an_earlier_bit_of_a_split_says_nothing_of_a_later_one() {
    let keys: Vec<Bytes> = (0..300).map(|n| text(&format!("event:{n:05}"))).collect();
    let (value, mut options) = (text(&"x".repeat(10_000)), Options::default());
    options.engine.memtable_bytes = 1 << 20;
    for late in 0..8 {
        let cluster = &mut Cluster::new(3, &options);
        let bucket = make_ordered(cluster, "events", 1 << 30);
        let pairs = keys.iter().map(|key| (key.clone(), value.clone())).collect();
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
        cluster.run_until(cluster.now + SECOND);
        let (shard, first) = (spans(cluster, 1)[0].shard, spans(cluster, 1)[0].leader.unwrap());
        cluster.late = Some((first, None));
        tell(cluster, Command::SplitSpan { shard, at: keys[10].clone(), nodes: Vec::new() });
        wait(cluster, "the leader looks", |it| matches!(it.late, Some((_, Some(_)))));
        let Some((_, Some((fetch, asked)))) = cluster.late.take() else { unreachable!() };
        // Another one leads and moves some bits; then the first does.
        for to in [None, Some(first)] {
            cluster.call(1, Call::Transfer { shard, to }).unwrap();
            cluster.run_until(cluster.now + 20 * MILLISECOND);
            let before = spans(cluster, 1)[1].last.0;
            wait(cluster, "bits go", |it| spans(it, 1)[1].last.0 >= before + 5);
        }
        let fetched = Input::Fetched(fetch, cluster.fetch(first, asked));
        cluster.send(cluster.now + late * MILLISECOND, first, fetched);
        cluster.run_until(cluster.now + 10 * SECOND);
        assert!(range(cluster, 2, bucket, "", "") == keys, "after {late} ms");
        assert_eq!(one(cluster, 3, bucket, Op::Delete(keys.clone())), kv::Answer::Integer(300));
    }
}

#[test]
fn a_shard_keeps_its_votes_while_it_is_sent_to_nodes_that_are_down_and_back() {
    let mut cluster = Cluster::new(5, &Options::default());
    let bucket = make(&mut cluster, "restless", 1, 3);
    let (has, lacks): (Vec<u64>, Vec<u64>) =
        (1..=5).partition(|it| !spans(&cluster, *it).is_empty());
    let shard = spans(&cluster, has[0])[0].shard;
    cluster.cut.extend(lacks.iter().copied().map(NodeId));
    cluster.run_until(cluster.now + 3 * SECOND);
    for (count, nodes) in (1..).zip([vec![has[0], lacks[0], lacks[1]], has.clone()]) {
        let nodes = nodes.into_iter().map(NodeId).collect();
        cluster.call(has[0], Call::Members(Box::new(Command::PlaceSpan { shard, nodes }))).unwrap();
        cluster.run_until(cluster.now + 9 * SECOND);
        assert_eq!(spans(&cluster, has[0])[0].voters.len(), 3, "after move {count}");
        assert_eq!(
            one(&mut cluster, has[0], bucket, Op::Add(text("n"), 1)),
            kv::Answer::Integer(count)
        );
    }
}

#[test]
fn a_silent_node_is_removed_only_if_its_shards_can_be_mended_without_it() {
    for copies in [1, 3] {
        let cluster = &mut Cluster::new(5, &Options::default());
        make(cluster, "wide", 10, copies);
        let node = NodeId(if cluster.status(NodeId(1)).shards[0].leader == Some(NodeId(5)) {
            4
        } else {
            5
        });
        cluster.lose(node);
        cluster.run_until(cluster.now + 2 * SECOND);
        tell(cluster, Command::Drain { node, draining: true });
        let removed = (0..200).any(|_| {
            cluster.run_until(cluster.now + 50 * MILLISECOND);
            cluster.call(1, Call::Members(Box::new(Command::Remove { node }))).is_ok()
        });
        assert_eq!(removed, copies == 3);
        cluster.run_until(cluster.now + 15 * SECOND);
        assert!(!removed || sharded::spread(cluster).iter().sum::<usize>() == 30);
    }
}

#[test]
fn a_shard_that_begins_while_a_node_is_down_has_all_its_votes() {
    let cluster = &mut Cluster::new(3, &Options::default());
    cluster.run_until(3 * SECOND);
    cluster.cut.insert(NodeId(3));
    let bucket = make_ordered(cluster, "events", 1 << 30);
    sharded::split(cluster, "m");
    count(cluster, bucket);
    // Also when it is given up for lost, and nobody can take its place.
    cluster.run_until(cluster.now + 60 * SECOND);
    assert_eq!(spans(cluster, 1).iter().map(|it| it.voters.len()).collect::<Vec<_>>(), [3, 3]);
    cluster.lose(NodeId(2));
    cluster.mend(NodeId(3));
    cluster.run_until(cluster.now + 5 * SECOND);
    assert_eq!(count(cluster, bucket), kv::Answer::Integer(2));
}

/// The seconds that a move of about 4 MiB takes, while `written` bytes a second go to its shard.
fn seconds_of_a_move(move_bytes_per_second: u64, written: usize) -> u64 {
    let mut options = Options { move_bytes_per_second, ..Options::default() };
    options.engine.memtable_bytes = 1 << 20; // A flush cuts the log, so a snapshot is needed.
    let cluster = &mut Cluster::new(4, &options);
    let (bucket, shard) = one_shard(cluster, &[]);
    let write = |cluster: &mut Cluster, key: usize, bytes: usize| {
        let pairs = vec![(text(&key.to_string()), text(&"x".repeat(bytes)))];
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    };
    (0..64).for_each(|key| write(cluster, key, 64 << 10));
    place(cluster, shard, [1, 2, 4]);
    let votes = |cluster: &Cluster| spans(cluster, 1)[0].voters.contains(&NodeId(4));
    let seconds = (1..1_000).find(|_| {
        write(cluster, 0, written);
        cluster.run_until(cluster.now + SECOND);
        votes(cluster)
    });
    seconds.expect("the move ends")
}

#[test]
fn a_move_keeps_to_its_rate_however_low_that_is() {
    assert!(seconds_of_a_move(32 << 20, 1) <= 2);
    assert!((3..=6).contains(&seconds_of_a_move(1 << 20, 1)));
    // Each chunk now waits longer than a stalled snapshot would be kept.
    assert!((450..=520).contains(&seconds_of_a_move(8 << 10, 1)));
}

#[test]
fn a_node_that_gets_many_replicas_faster_than_it_flushes_never_slows_its_writers() {
    let mut options =
        Options { snapshot_chunks: 1, memtables_bytes_max: 32 << 20, ..Options::default() };
    options.engine.memtable_bytes = 4 << 20;
    let (cluster, receiver) = (&mut Cluster::new(4, &options), NodeId(4));
    cluster.run_until(3 * SECOND);
    cluster.cut.insert(receiver);
    cluster.run_until(5 * SECOND);
    let (name, nodes, split_bytes) =
        ("many".into(), vec![[1, 2, 3].map(NodeId).into(); 8], 1 << 30);
    tell(cluster, Command::CreateSharded { name, ordered: false, copies: 3, split_bytes, nodes });
    cluster.run_until(cluster.now + SECOND);
    let (bucket, value) = (Bucket(state::keyspace::bucket::HASHED), text(&"x".repeat(64 << 10)));
    for key in 0..800 {
        let pairs = vec![(text(&key.to_string()), value.clone())];
        one(cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    }
    cluster.slow.insert(receiver, Vec::new());
    cluster.mend(receiver);
    spans(cluster, 1).iter().for_each(|span| place(cluster, span.shard, [1, 2, 4]));
    let end = cluster.now + 60 * SECOND;
    while spans(cluster, 4).iter().filter(|it| it.voters.contains(&receiver)).count() < 6 {
        assert!(cluster.now < end, "the moves end");
        cluster.run_until(cluster.now + 500 * MILLISECOND);
        assert_eq!(cluster.status(receiver).disk.pressure, 0);
        cluster.fast_again(receiver);
        cluster.slow.insert(receiver, Vec::new());
    }
}

#[test]
fn a_move_hurries_when_the_log_of_its_shard_grows_too_much() {
    assert!(seconds_of_a_move(8 << 10, 1 << 20) <= 8);
}
