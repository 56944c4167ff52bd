//! Buckets with shards of their own: every key on one of them, and requests over several.

use super::*;
use state::keyspace::cursor::Cursor;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Condition};
use state::meta::Command;

const TIME: u64 = 3_000 * MILLISECOND;

/// Makes a bucket of so many shards.
pub fn make(cluster: &mut Cluster, name: &str, shards: usize, copies: u8) -> Bucket {
    cluster.run_until(cluster.now + TIME); // All nodes know each other's versions by then.
    create(cluster, name, false, copies, 64 << 20, shards)
}

/// Makes an ordered one, whose shards are split from so many bytes on.
pub fn make_ordered(cluster: &mut Cluster, name: &str, split_bytes: u64) -> Bucket {
    cluster.run_until(cluster.now + TIME);
    create(cluster, name, true, 3, split_bytes, 1)
}

pub fn create(
    cluster: &mut Cluster,
    name: &str,
    ordered: bool,
    copies: u8,
    split_bytes: u64,
    shards: usize,
) -> Bucket {
    let (name, nodes) = (name.into(), vec![Vec::new(); shards]);
    let command = Command::CreateSharded { name, ordered, copies, split_bytes, nodes };
    let made = cluster.call(1, Call::Members(Box::new(command)));
    let Ok(Reply::Kv(Outcome::Answers(answers))) = made else { panic!("{made:?}") };
    let [Answer::Integer(number)] = answers[..] else { panic!("{answers:?}") };
    cluster.run_until(cluster.now + TIME);
    Bucket(number as u16)
}

pub fn batch(cluster: &mut Cluster, node: u64, batch: Batch) -> Outcome {
    match cluster.call(node, Call::Kv(batch)) {
        Ok(Reply::Kv(outcome)) => outcome,
        other => panic!("{other:?}"),
    }
}

pub fn one(cluster: &mut Cluster, node: u64, bucket: Bucket, op: Op) -> Answer {
    match batch(cluster, node, Batch::one(bucket, op)) {
        Outcome::Answers(mut answers) => answers.remove(0),
        other => panic!("{other:?}"),
    }
}

pub fn command(words: &[&str]) -> Op {
    Op::Command(words.iter().map(|word| text(word)).collect())
}

pub fn keys(count: usize) -> Vec<Bytes> {
    (0..count).map(|n| text(&format!("key{n}"))).collect()
}

fn bytes(value: &str) -> Answer {
    Answer::Bytes(text(value))
}

#[test]
fn keys_lie_on_many_shards_and_look_like_one_bucket() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "orders", 5, 3);
    let status = cluster.status(NodeId(2));
    assert_eq!(status.shards.len(), 3 + 5);
    let leaders: BTreeSet<_> = status.shards[3..].iter().map(|shard| shard.leader).collect();
    assert_eq!(leaders.len(), 3, "every node has its part of the work");

    let pairs: Vec<(Bytes, Bytes)> = keys(40).into_iter().map(|key| (key.clone(), key)).collect();
    let stored = Op::SetMany { pairs, absent: false };
    assert_eq!(one(&mut cluster, 1, bucket, stored), Answer::Done);
    let expected = keys(40).into_iter().map(Answer::Bytes).collect();
    assert_eq!(one(&mut cluster, 2, bucket, Op::GetMany(keys(40))), Answer::List(expected));
    assert_eq!(one(&mut cluster, 3, bucket, Op::Add(text("n"), 5)), Answer::Integer(5));
    assert_eq!(one(&mut cluster, 1, bucket, Op::Exists(keys(50))), Answer::Integer(40));

    let walk = |walk| Call::Walk(WalkRequest { bucket, walk });
    let counted = cluster.call(2, walk(Walk::Count));
    assert_eq!(counted, Ok(Reply::Walk(WalkReply::Count(41))));
    let (mut cursor, mut seen) = (Cursor(0), BTreeSet::new());
    loop {
        let page = Walk::Page { cursor, matching: None, count: 3, values: false, kind: None };
        let page = cluster.call(3, walk(page));
        let Ok(Reply::Walk(WalkReply::Page { next, found })) = page else { panic!("{page:?}") };
        seen.extend(found.into_iter().map(|found| found.key));
        cursor = next;
        if cursor == Cursor(0) {
            break;
        }
    }
    assert_eq!(seen.len(), 41);

    assert_eq!(one(&mut cluster, 1, bucket, Op::Delete(keys(20))), Answer::Integer(20));
    assert_eq!(one(&mut cluster, 1, bucket, Op::Flush), Answer::Done);
    assert_eq!(cluster.call(2, walk(Walk::Count)), Ok(Reply::Walk(WalkReply::Count(0))));
    assert_eq!(cluster.get(1, "key30"), Answer::Nil, "other buckets have other keys");
}

#[test]
fn what_is_done_over_several_shards_is_done_whole_or_not() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "bank", 8, 3);
    one(&mut cluster, 1, bucket, Op::Add(text("key1"), 10));
    for (from, to) in (1..12).zip(2..) {
        let (from, to) = (text(&format!("key{from}")), text(&format!("key{to}")));
        let renamed = one(
            &mut cluster,
            1 + to.len() as u64 % 3,
            bucket,
            Op::Rename { from, to, absent: false },
        );
        assert_eq!(renamed, Answer::Done);
    }
    assert_eq!(one(&mut cluster, 2, bucket, Op::Get(text("key12"))), bytes("10"));
    assert_eq!(one(&mut cluster, 2, bucket, Op::Exists(keys(12))), Answer::Integer(0));

    let version = one(&mut cluster, 1, bucket, Op::Versions(vec![text("key12")]));
    let Answer::List(versions) = version else { panic!("{version:?}") };
    let Answer::Integer(version) = versions[0] else { panic!("{versions:?}") };
    let guarded = |version: i64| Batch {
        conditions: vec![Condition { bucket, key: text("key12"), version: version as u64 }],
        ops: (0..6).map(|n| (bucket, Op::Add(text(&format!("part{n}")), 1))).collect(),
    };
    assert_eq!(batch(&mut cluster, 1, guarded(version + 1)), Outcome::Aborted);
    assert_eq!(one(&mut cluster, 1, bucket, Op::Get(text("part3"))), Answer::Nil);
    let sums = batch(&mut cluster, 1, guarded(version));
    assert_eq!(sums, Outcome::Answers(vec![Answer::Integer(1); 6]));

    // With databases of the one shard that all have, too.
    let mixed = Batch {
        conditions: Vec::new(),
        ops: vec![(Bucket(0), Op::Add(text("a"), 1)), (bucket, Op::Add(text("a"), 2))],
    };
    let answers = vec![Answer::Integer(1), Answer::Integer(2)];
    assert_eq!(batch(&mut cluster, 3, mixed), Outcome::Answers(answers));
    assert_eq!(cluster.get(1, "a"), bytes("1"));
}

#[test]
fn commands_and_scripts_reach_over_shards() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "sets", 6, 3);
    for (set, members) in [("a", ["1", "2", "3"]), ("b", ["2", "3", "4"]), ("c", ["3", "4", "5"])] {
        let words = [&["SADD", set][..], &members[..]].concat();
        assert_eq!(one(&mut cluster, 1, bucket, command(&words)), Answer::Integer(3));
    }
    let stored = one(&mut cluster, 2, bucket, command(&["SINTERSTORE", "d", "a", "b", "c"]));
    assert_eq!(stored, Answer::Integer(1));
    assert_eq!(
        one(&mut cluster, 3, bucket, command(&["SMEMBERS", "d"])),
        Answer::Set(vec![bytes("3")])
    );
    let script =
        "for i = 1, 9 do redis.call('INCRBY', 'n' .. i, i) end return redis.call('GET', 'n9')";
    assert_eq!(one(&mut cluster, 1, bucket, command(&["EVAL", script, "0"])), bytes("9"));
    assert_eq!(one(&mut cluster, 2, bucket, Op::Get(text("n5"))), bytes("5"));
    // Nothing is there on any of them until somebody writes.
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let popped = one(&mut cluster, 2, bucket, command(&["BLPOP", "q1", "q2", "q3", "0.3"]));
    assert_eq!(popped, Answer::NilList);
    one(&mut cluster, 2, bucket, command(&["RPUSH", "q3", "x"]));
    let popped = one(&mut cluster, 2, bucket, command(&["BLPOP", "q1", "q2", "q3", "0.3"]));
    assert_eq!(popped, Answer::List(vec![bytes("q3"), bytes("x")]));
}

/// Shards of a node's sharded buckets, with who votes and who leads.
pub fn spans(cluster: &Cluster, node: u64) -> Vec<api::ShardStatus> {
    let shards = cluster.status(NodeId(node)).shards.into_iter();
    shards.filter(|shard| shard.shard.0 > 1 << 16 && shard.shard.0 < 1 << 32).collect()
}

/// How many replicas each node has.
pub fn spread(cluster: &Cluster) -> Vec<usize> {
    cluster.hosts.keys().map(|node| spans(cluster, node.0).len()).collect()
}

#[test]
fn shards_lie_on_some_nodes_and_are_reached_from_all() {
    let mut cluster = Cluster::new(5, &Options::default());
    let bucket = make(&mut cluster, "wide", 10, 3);
    assert_eq!(spread(&cluster), [6; 5]);
    for n in 0..20 {
        let (node, key) = (1 + n % 5, text(&format!("key{n}")));
        assert_eq!(one(&mut cluster, node, bucket, Op::Add(key, 1)), Answer::Integer(1));
    }
    for node in 1..=5 {
        assert_eq!(one(&mut cluster, node, bucket, Op::Exists(keys(20))), Answer::Integer(20));
    }
}

#[test]
fn shards_move_when_nodes_come_and_go() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    let bucket = make(&mut cluster, "moves", 9, 3);
    let pairs: Vec<(Bytes, Bytes)> = keys(90).into_iter().map(|key| (key.clone(), key)).collect();
    one(&mut cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    let all_there = |cluster: &mut Cluster| {
        for node in cluster.hosts.keys().copied().collect::<Vec<_>>() {
            let there = one(cluster, node.0, bucket, Op::Exists(keys(100)));
            assert_eq!(there, Answer::Integer(90), "{node}");
        }
    };
    assert_eq!(spread(&cluster), [9; 3]);
    for size in 4..=5 {
        members::join(&mut cluster, 1, &options);
        cluster.run_until(cluster.now + 20_000 * MILLISECOND);
        let spread = spread(&cluster);
        let (least, most) = (spread.iter().min().unwrap(), spread.iter().max().unwrap());
        assert!(most - least <= 1 && spread.iter().sum::<usize>() == 27, "{size}: {spread:?}");
        all_there(&mut cluster);
    }
    let node = NodeId(2);
    let drain = Command::Drain { node, draining: true };
    cluster.call(1, Call::Members(Box::new(drain))).unwrap();
    cluster.run_until(cluster.now + 20_000 * MILLISECOND);
    assert_eq!(spans(&cluster, 2).len(), 0);
    all_there(&mut cluster);
    cluster.call(1, Call::Members(Box::new(Command::Remove { node }))).unwrap();
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    cluster.lose(node);
    all_there(&mut cluster);

    // One that is lost for good has its replicas made again elsewhere.
    cluster.lose(NodeId(3));
    cluster.run_until(cluster.now + 60_000 * MILLISECOND);
    assert_eq!(spread(&cluster), [9; 3]);
    all_there(&mut cluster);
}

/// Lets a transaction over several shards begin, and loses the node that works for it after so many ms.
fn abandon(cluster: &mut Cluster, node: u64, bucket: Bucket, after: u64) {
    let ops = (0..10).map(|n| (bucket, Op::Add(text(&format!("part{n}")), 1))).collect();
    let call = Call::Kv(Batch { conditions: Vec::new(), ops });
    let (deadline, consistency) = (Mono(cluster.now + 5_000 * MILLISECOND), Consistency::Strong);
    let request = Request { conn: ConnId(77), seq: 1, deadline, consistency, call };
    cluster.send(cluster.now, NodeId(node), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + after);
}

#[test]
fn a_transaction_whose_node_dies_happens_everywhere_or_nowhere() {
    let mut happened = BTreeSet::new();
    for step in 0..14 {
        let mut cluster = Cluster::new(3, &Options::default());
        let bucket = make(&mut cluster, "left", 5, 3);
        abandon(&mut cluster, 3, bucket, step * MILLISECOND / 2);
        cluster.cut.insert(NodeId(3));
        cluster.run_until(cluster.now + 15_000 * MILLISECOND);
        let parts = (0..10).map(|n| text(&format!("part{n}"))).collect();
        let Answer::List(parts) = one(&mut cluster, 1, bucket, Op::GetMany(parts)) else {
            panic!()
        };
        let first = parts[0].clone();
        assert!(first == bytes("1") || first == Answer::Nil, "{first:?}");
        assert_eq!(parts, vec![first.clone(); 10], "after {step} steps");
        happened.insert(first == Answer::Nil);
        // Nothing is held for it any more.
        for n in 0..10 {
            let key = text(&format!("part{n}"));
            assert!(matches!(one(&mut cluster, 2, bucket, Op::Add(key, 1)), Answer::Integer(_)));
        }
    }
    assert_eq!(happened.len(), 2, "some were early enough, some were not");
}

/// Keys of a range, and how many shards there are for them.
pub fn range(
    cluster: &mut Cluster,
    node: u64,
    bucket: Bucket,
    start: &str,
    end: &str,
) -> Vec<Bytes> {
    let (mut range, mut keys) = (base::KeyRange { start: text(start), end: None }, Vec::new());
    range.end = (!end.is_empty()).then(|| text(end));
    loop {
        let (matching, goes_on) = (None, false);
        let walk = Walk::Range {
            range: range.clone(),
            count: 70,
            values: false,
            matching,
            goes_on,
            kind: None,
        };
        let page = cluster.call(node, Call::Walk(WalkRequest { bucket, walk }));
        let Ok(Reply::Walk(WalkReply::Range { next, found })) = page else { panic!("{page:?}") };
        keys.extend(found.into_iter().map(|found| found.key));
        match next {
            Some(next) => range.start = next,
            None => return keys,
        }
    }
}

#[test]
fn an_ordered_bucket_is_split_as_it_grows_and_stays_one() {
    let mut cluster = Cluster::new(5, &Options::default());
    let bucket = make_ordered(&mut cluster, "events", 20_000);
    let name = |n: usize| text(&format!("event:{n:05}"));
    for n in 0..400 {
        let (key, value) = (name(n * 7 % 400), text(&"x".repeat(300)));
        let set = Op::Set { key, value, expiry: Expiry::Never, when: When::Always, old: false };
        assert_eq!(one(&mut cluster, 1 + n as u64 % 5, bucket, set), Answer::Done, "{n}");
        if n == 200 {
            // A list that is too large for a row, and a key that will end.
            let members: Vec<String> = (0..900).map(|n| format!("{n:040}")).collect();
            let words: Vec<&str> = members.iter().map(String::as_str).collect();
            one(
                &mut cluster,
                1,
                bucket,
                command(&[&["RPUSH", "event:00350:all"], &words[..]].concat()),
            );
            one(&mut cluster, 1, bucket, command(&["SET", "event:00351:ends", "x", "EX", "100"]));
        }
    }
    cluster.run_until(cluster.now + 20_000 * MILLISECOND);
    let shards: BTreeSet<_> =
        (1..=5).flat_map(|node| spans(&cluster, node)).map(|shard| shard.shard).collect();
    assert!(shards.len() >= 5, "{shards:?}");
    let all = range(&mut cluster, 2, bucket, "", "");
    assert_eq!(all.len(), 402);
    assert!(all.is_sorted());
    let counted = cluster.call(2, Call::Walk(WalkRequest { bucket, walk: Walk::Count }));
    assert_eq!(counted, Ok(Reply::Walk(WalkReply::Count(402))));
    let some = range(&mut cluster, 3, bucket, "event:00100", "event:00200");
    assert_eq!(some, (100..200).map(name).collect::<Vec<_>>());
    for node in 1..=5 {
        let length = one(&mut cluster, node, bucket, command(&["LLEN", "event:00350:all"]));
        assert_eq!(length, Answer::Integer(900));
        let there = one(&mut cluster, node, bucket, Op::Exists((0..400).map(name).collect()));
        assert_eq!(there, Answer::Integer(400));
    }
    let last = one(&mut cluster, 4, bucket, command(&["LINDEX", "event:00350:all", "899"]));
    assert_eq!(last, bytes(&format!("{:040}", 899)));
    let scan = |cursor| Walk::Page { cursor, matching: None, count: 50, values: false, kind: None };
    let (mut cursor, mut seen) = (Cursor(0), BTreeSet::new());
    loop {
        let page = cluster.call(4, Call::Walk(WalkRequest { bucket, walk: scan(cursor) }));
        let Ok(Reply::Walk(WalkReply::Page { next, found })) = page else { panic!("{page:?}") };
        assert!(next.number() < 1 << 53);
        seen.extend(found.into_iter().map(|found| found.key));
        cursor = Cursor::of_number(next.number());
        if cursor == Cursor(0) {
            break;
        }
    }
    assert_eq!(seen.len(), 402);
    cluster.run_until(cluster.now + 100_000 * MILLISECOND);
    assert_eq!(
        range(&mut cluster, 1, bucket, "event:00351:", "event:00352"),
        [text("event:00351")][..0]
    );
}

#[test]
fn fast_appends_fill_their_shards_and_are_not_moved() {
    const KEYS: u32 = 6_000;
    let cluster = &mut Cluster::new(3, &Options::default());
    let bucket = make_ordered(cluster, "events", 1_000_000);
    let name = |n: u32| Bytes::from([&b"event:"[..], &n.to_be_bytes()].concat());
    for first in (0..KEYS).step_by(10) {
        let pairs = (first..first + 10).map(|n| (name(n), text(&"x".repeat(1_000)))).collect();
        assert_eq!(one(cluster, 1, bucket, Op::SetMany { pairs, absent: false }), Answer::Done);
        cluster.run_until(cluster.now + 100 * MILLISECOND);
    }
    cluster.run_until(cluster.now + TIME);
    // Splits in the middle would leave eleven shards that are half full.
    let shards = spans(cluster, 1).len();
    assert!((7..=8).contains(&shards), "{shards} shards");
    assert!(range(cluster, 2, bucket, "", "") == Vec::from_iter((0..KEYS).map(name)));
}

/// Whoever empties a bucket while keys are on their way to a new shard means these as well.
#[test]
fn a_bucket_that_is_being_split_is_emptied_whole() {
    let mut cluster = Cluster::new(3, &Options::default());
    let name = |n: usize| text(&format!("event:{n:05}"));
    let value = text(&"x".repeat(10_000));
    for wait in 0..8 {
        let bucket = make_ordered(&mut cluster, &format!("events{wait}"), 1 << 30);
        for from in (0..700).step_by(50) {
            let pairs = (from..from + 50).map(|n| (name(n), value.clone())).collect();
            let set = Op::SetMany { pairs, absent: false };
            assert_eq!(one(&mut cluster, 1, bucket, set), Answer::Done);
        }
        let shard = spans(&cluster, 1).last().expect("one was made").shard;
        let split = Command::SplitSpan { shard, at: name(50), nodes: Vec::new() };
        cluster.call(1, Call::Members(Box::new(split))).unwrap();
        let comes = |cluster: &Cluster| {
            let last = spans(cluster, 1).last().cloned().expect("the old one is there");
            last.shard > shard && last.last.0 >= 2 + wait
        };
        let end = cluster.now + 3_000 * MILLISECOND;
        while !comes(&cluster) && cluster.now < end {
            cluster.run_until(cluster.now + MILLISECOND / 4);
        }
        assert!(cluster.now < end, "it is not split");
        let there = one(&mut cluster, 2, bucket, Op::Exists((0..700).map(name).collect()));
        assert_eq!(there, Answer::Integer(700));
        assert_eq!(one(&mut cluster, 2, bucket, Op::Flush), Answer::Done);
        let there = one(&mut cluster, 3, bucket, Op::Exists((0..700).map(name).collect()));
        assert_eq!(there, Answer::Integer(0), "after {wait}");
        cluster.run_until(cluster.now + 5_000 * MILLISECOND);
        let count = Call::Walk(WalkRequest { bucket, walk: Walk::Count });
        assert_eq!(cluster.call(1, count), Ok(Reply::Walk(WalkReply::Count(0))), "after {wait}");
    }
}

/// Splits a bucket's newest shard, and waits for that.
pub fn split(cluster: &mut Cluster, at: &str) {
    let shard = spans(cluster, 1).last().expect("one was made").shard;
    let split = Command::SplitSpan { shard, at: text(at), nodes: Vec::new() };
    cluster.call(1, Call::Members(Box::new(split))).unwrap();
    cluster.run_until(cluster.now + TIME);
}

/// What a whole SCAN finds, in order.
pub fn scan(
    cluster: &mut Cluster,
    bucket: Bucket,
    kind: Option<state::keyspace::row::Kind>,
) -> Vec<Bytes> {
    let (mut cursor, mut seen) = (Cursor(0), Vec::new());
    loop {
        let walk = Walk::Page { cursor, matching: None, count: 40, values: false, kind };
        let page = cluster.call(2, Call::Walk(WalkRequest { bucket, walk }));
        let Ok(Reply::Walk(WalkReply::Page { next, found })) = page else { panic!("{page:?}") };
        seen.extend(found.into_iter().map(|found| found.key));
        cursor = Cursor::of_number(next.number());
        if cursor == Cursor(0) {
            seen.sort();
            return seen;
        }
    }
}

#[test]
fn walks_and_large_reads_miss_nothing_while_shards_are_split() {
    for (ordered, shards) in [(true, 1), (false, 1), (false, 3)] {
        let mut cluster = Cluster::new(3, &Options::default());
        cluster.run_until(cluster.now + TIME);
        let bucket = create(&mut cluster, "grows", ordered, 3, 500_000, shards);
        let (mut all, value) = (keys(1_200), text(&"x".repeat(2_000)));
        all.sort();
        let pairs = all.iter().map(|key| (key.clone(), value.clone())).collect();
        one(&mut cluster, 1, bucket, Op::SetMany { pairs, absent: false });
        let end = cluster.now + 8_000 * MILLISECOND;
        while cluster.now < end {
            assert!(scan(&mut cluster, bucket, None) == all, "at {}", cluster.now);
            assert_eq!(
                one(&mut cluster, 3, bucket, Op::Exists(all.clone())),
                Answer::Integer(1_200)
            );
            cluster.run_until(cluster.now + 130 * MILLISECOND);
        }
        assert!(spans(&cluster, 1).len() > shards + 1, "{ordered} {shards}");
        assert_eq!(create(&mut cluster, "grows", ordered, 3, 500_000, shards), bucket);
        assert_eq!(one(&mut cluster, 2, bucket, Op::Flush), Answer::Done);
        assert!(scan(&mut cluster, bucket, None).is_empty());
    }
}

#[test]
fn a_walk_goes_on_behind_a_shard_that_never_had_a_key() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make_ordered(&mut cluster, "events", 1 << 30);
    split(&mut cluster, "m");
    one(&mut cluster, 1, bucket, command(&["RPUSH", "queue", "x"]));
    one(&mut cluster, 1, bucket, Op::Add(text("sum"), 1));
    assert_eq!(range(&mut cluster, 2, bucket, "", ""), ["queue", "sum"]);
    assert_eq!(scan(&mut cluster, bucket, Some(state::keyspace::row::Kind::List)), ["queue"]);
}

#[test]
fn everything_outlives_the_loss_of_a_zone() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    let bucket = make(&mut cluster, "zoned", 6, 3);
    let pairs = keys(60).into_iter().map(|key| (key.clone(), key)).collect();
    one(&mut cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    for _ in 4..=7 {
        members::join(&mut cluster, 1, &options);
    }
    for (node, zone) in (1..).zip(["a", "a", "a", "b", "b", "c", "c"]) {
        let zone = Command::Zone { node: NodeId(node), zone: zone.into() };
        cluster.call(1, Call::Members(Box::new(zone))).unwrap();
    }
    cluster.run_until(cluster.now + 40_000 * MILLISECOND);
    (1..=3).for_each(|node| cluster.lose(NodeId(node)));
    cluster.run_until(cluster.now + TIME);
    assert_eq!(one(&mut cluster, 4, bucket, Op::Delete(keys(60))), Answer::Integer(60));
    cluster.set(6, "key", "value");
}

#[test]
fn a_node_is_not_removed_while_it_has_the_only_copy_of_a_shard() {
    let mut cluster = Cluster::new(5, &Options::default());
    let bucket = make(&mut cluster, "single", 40, 1);
    let pairs = keys(400).into_iter().map(|key| (key.clone(), key)).collect();
    one(&mut cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    let node = NodeId(5);
    cluster.call(1, Call::Members(Box::new(Command::Drain { node, draining: true }))).unwrap();
    let end = cluster.now + 60_000 * MILLISECOND;
    while cluster.call(1, Call::Members(Box::new(Command::Remove { node }))).is_err() {
        assert!(cluster.now < end, "it is never removed");
        cluster.run_until(cluster.now + 50 * MILLISECOND);
    }
    cluster.lose(node);
    cluster.run_until(cluster.now + TIME);
    assert_eq!(one(&mut cluster, 1, bucket, Op::Exists(keys(400))), Answer::Integer(400));
}

#[test]
fn keys_get_their_ends_and_versions_from_their_shards_whatever_a_clock_says() {
    let cluster = &mut Cluster::new(3, &Options::default());
    let bucket = make(cluster, "leases", 4, 3);
    one(cluster, 1, bucket, Op::Add(text("old"), 1));
    let script = "redis.call('GET', 'old') redis.call('SET', 'lease', 'mine', 'EX', 5)";
    one(cluster, 1, bucket, command(&["EVAL", script, "0"]));
    cluster.run_until(cluster.now + 3 * TIME);
    cluster.behind = Some((NodeId(2), 20 * TIME));
    let versions = [(); 2].map(|()| {
        one(cluster, 2, bucket, command(&["EVAL", script, "0"]));
        let version = one(cluster, 1, bucket, Op::Versions(vec![text("lease")]));
        assert_eq!(one(cluster, 1, bucket, Op::GetDelete(text("lease"))), bytes("mine"));
        version
    });
    assert_ne!(versions[0], versions[1]);
}

#[test]
fn a_script_may_make_a_large_value_and_delete_it_again() {
    let cluster = &mut Cluster::new(3, &Options::default());
    let bucket = make(cluster, "sets", 4, 3);
    let script =
        "for n = 1, 900 do redis.call('SADD', 'tmp', n) end return redis.call('DEL', 'tmp')";
    assert_eq!(one(cluster, 1, bucket, command(&["EVAL", script, "1", "tmp"])), Answer::Integer(1));
}

/// It would refuse writes until it has given the leadership back.
#[test]
fn a_node_with_a_full_disk_is_given_no_leaderships() {
    let mut cluster = Cluster::new(3, &Options::default());
    make(&mut cluster, "wide", 9, 3);
    room(&mut cluster, NodeId(3), Room::Reserve);
    let mut terms_after_a_minute = || {
        cluster.run_until(cluster.now + 60_000 * MILLISECOND);
        Vec::from_iter(spans(&cluster, 1).iter().map(|shard| shard.term))
    };
    assert_eq!(terms_after_a_minute(), terms_after_a_minute());
}
