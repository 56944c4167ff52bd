//! Buckets without a leader: what each side of a cut network does, and what is left when it is whole again.

use super::*;
use api::leaderless::{Ask, Quorum};
use base::Random;
use state::keyspace::cursor::Cursor;
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::leaderless::{merkle, tombstones};
use state::meta::{BucketRecord, Command, Members};

const SECOND: u64 = 1_000 * MILLISECOND;

pub fn cluster(nodes: u64) -> (Cluster, Bucket) {
    cluster_with(nodes, false)
}

fn cluster_with(nodes: u64, agrees: bool) -> (Cluster, Bucket) {
    let mut cluster = Cluster::new(nodes, &Options::default());
    cluster.set(1, "ready", "yes");
    let bucket = create(&mut cluster, "carts", agrees);
    (cluster, bucket)
}

fn create(cluster: &mut Cluster, name: &str, agrees: bool) -> Bucket {
    let bucket = create_at(cluster, 1, name, agrees);
    // The own shards elect themselves.
    cluster.run_until(cluster.now + 10 * SECOND);
    bucket
}

fn create_at(cluster: &mut Cluster, node: u64, name: &str, agrees: bool) -> Bucket {
    let record = BucketRecord {
        number: 0,
        name: name.into(),
        copies: 3,
        read: 2,
        write: 2,
        agrees,
        members: Members::new(),
        next: Members::new(),
        epoch: 0,
    };
    let create = Call::Members(Box::new(Command::CreateBucket(record)));
    let number = loop {
        match cluster.call(node, create.clone()) {
            Ok(Reply::Kv(Outcome::Answers(answers))) => match answers[0] {
                kv::Answer::Integer(number) => break number,
                ref other => panic!("{other:?}"),
            },
            Err(Failure::NotDone(_)) => cluster.run_until(cluster.now + SECOND),
            other => panic!("{other:?}"),
        }
    };
    Bucket(number as u16)
}

#[test]
fn a_node_that_is_behind_lists_what_was_made_and_one_that_is_cut_off_what_it_knows() {
    let (mut cluster, _) = cluster(3);
    let listed = |cluster: &mut Cluster, node: NodeId| {
        let reply = cluster.call(node.0, Call::Leaderless(Box::new(Ask::List)));
        let Ok(Reply::Kv(Outcome::Answers(answers))) = reply else { panic!("{reply:?}") };
        let [kv::Answer::List(buckets)] = &answers[..] else { panic!("{answers:?}") };
        buckets.len()
    };
    let leader = cluster.status(NodeId(1)).shards[0].leader.unwrap();
    let follower = NodeId(leader.0 % 3 + 1);
    cluster.deaf = Some((leader, follower));
    create_at(&mut cluster, leader.0, "more", false);
    cluster.deaf = None;
    assert_eq!(listed(&mut cluster, follower), 2);
    let shard = cluster.status(leader).shards[0].shard;
    cluster.call(leader.0, Call::Transfer { shard, to: Some(NodeId(follower.0 % 3 + 1)) }).unwrap();
    cluster.run_until(cluster.now + SECOND);
    let before = cluster.now;
    assert_eq!(listed(&mut cluster, follower), 2);
    assert!(cluster.now - before < 5 * MILLISECOND, "one trip, to a new leader too");
    cluster.cut.insert(follower);
    assert_eq!(listed(&mut cluster, follower), 2);
}

#[test]
fn a_restarted_node_says_that_it_is_loading_until_its_replicas_serve() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.keep_logs();
    cluster.set(1, "ready", "yes");
    let is_loading = |cluster: &Cluster| cluster.status(NodeId(1)).leaderless_loading;
    let bucket = create(&mut cluster, "carts", false);
    ask(&mut cluster, 1, bucket, put("v", "k")).unwrap();
    cluster.run_until(cluster.now + SECOND);
    assert!(!is_loading(&cluster));

    // A local shard serves only once the first entry of its new term is durable.
    cluster.logs_from = cluster.now + 2 * SECOND;
    cluster.lose_power(&Options::default(), &mut Random::new(1));
    cluster.run_until(cluster.now + SECOND);
    assert!(is_loading(&cluster));
    cluster.run_until(cluster.now + 5 * SECOND);
    assert!(!is_loading(&cluster));
    assert_eq!(ask(&mut cluster, 1, bucket, Op::Get(text("k"))), bytes("v"));
}

fn ask(cluster: &mut Cluster, node: u64, bucket: Bucket, op: Op) -> Result<kv::Answer, Failure> {
    let ask = Ask::Do { bucket, op, quorum: Quorum::default() };
    match cluster.call(node, Call::Leaderless(Box::new(ask)))? {
        Reply::Kv(Outcome::Answers(mut answers)) => Ok(answers.remove(0)),
        other => panic!("{other:?}"),
    }
}

fn put(value: &str, key: &str) -> Op {
    let (key, value, expiry) = (text(key), text(value), Expiry::Never);
    Op::Set { key, value, expiry, when: When::Always, old: false }
}

fn command(words: &str) -> Op {
    Op::Command(words.split(' ').map(text).collect())
}

fn bytes(value: &str) -> Result<kv::Answer, Failure> {
    Ok(kv::Answer::Bytes(text(value)))
}

/// All keys that a walk in pages shows.
fn scan(cluster: &mut Cluster, node: u64, bucket: Bucket) -> Vec<String> {
    let (mut cursor, mut keys) = (Cursor(0), Vec::new());
    loop {
        let walk = Walk::Page { cursor, matching: None, count: 10, values: false, kind: None };
        let call = Call::Leaderless(Box::new(Ask::Walk(WalkRequest { bucket, walk })));
        match cluster.call(node, call) {
            Ok(Reply::Walk(WalkReply::Page { next, found })) => {
                let text = |found: Found| String::from_utf8(found.key.to_vec()).unwrap();
                keys.extend(found.into_iter().map(text));
                cursor = next;
            }
            other => panic!("{other:?}"),
        }
        if cursor == Cursor(0) {
            keys.sort();
            return keys;
        }
    }
}

#[test]
fn a_walk_shows_each_key_once_though_no_node_has_all() {
    for agrees in [false, true] {
        let (mut cluster, bucket) = cluster_with(6, agrees);
        let mut expected: Vec<String> = (0..60).map(|key| format!("k{key}")).collect();
        for key in &expected {
            ask(&mut cluster, 1, bucket, put("v", key)).unwrap();
        }
        ask(&mut cluster, 3, bucket, Op::Delete(vec![text("k7")])).unwrap();
        expected.retain(|key| key != "k7");
        expected.sort();
        assert_eq!(scan(&mut cluster, 5, bucket), expected, "agrees: {agrees}");
        let count = WalkRequest { bucket, walk: Walk::Count };
        let counted = cluster.call(2, Call::Leaderless(Box::new(Ask::Walk(count))));
        assert_eq!(counted, Ok(Reply::Walk(WalkReply::Count(59))));
    }
}

fn heal(cluster: &mut Cluster) {
    let parted = std::mem::take(&mut cluster.parted);
    parted.into_iter().for_each(|node| cluster.mend(node));
}

/// How many copies a node holds of a bucket's keys.
fn held(cluster: &mut Cluster, node: u64, bucket: Bucket) -> u64 {
    match cluster.call(node, Call::Leaderless(Box::new(Ask::Held(bucket)))) {
        Ok(Reply::Kv(Outcome::Answers(answers))) => match answers[0] {
            kv::Answer::Integer(count) => count as u64,
            ref other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn both_sides_of_a_cut_network_take_writes_and_agree_afterwards() {
    let (mut cluster, bucket) = cluster(5);
    assert_eq!(ask(&mut cluster, 1, bucket, put("milk", "cart")), Ok(kv::Answer::Done));
    assert_eq!(ask(&mut cluster, 4, bucket, Op::Get(text("cart"))), bytes("milk"));
    ask(&mut cluster, 2, bucket, command("SADD tags a b")).unwrap();

    cluster.parted = [NodeId(1), NodeId(2)].into();
    cluster.run_until(cluster.now + 10 * SECOND);
    for (node, value, tag) in [(1, "bread", "SADD tags left"), (4, "eggs", "SREM tags a")] {
        assert_eq!(ask(&mut cluster, node, bucket, put(value, "cart")), Ok(kv::Answer::Done));
        assert_eq!(ask(&mut cluster, node, bucket, Op::Get(text("cart"))), bytes(value));
        assert_eq!(
            ask(&mut cluster, node, bucket, Op::Add(text("n"), 5)),
            Ok(kv::Answer::Integer(5))
        );
        ask(&mut cluster, node, bucket, command(tag)).unwrap();
    }
    // With a leader there is one side that goes on, and only one.
    let strong = put("x", "strong");
    let outcome = cluster.call(1, Call::Kv(Batch::one(Bucket(0), strong.clone())));
    assert!(matches!(outcome, Err(Failure::NotDone(_) | Failure::Unknown)), "{outcome:?}");
    assert!(cluster.call(3, Call::Kv(Batch::one(Bucket(0), strong))).is_ok());

    heal(&mut cluster);
    cluster.run_until(cluster.now + 60 * SECOND);
    for node in 1..=5 {
        let shown = ask(&mut cluster, node, bucket, command("UNDERPIN.VERSIONS cart")).unwrap();
        let kv::Answer::List(shown) = shown else { panic!("{shown:?}") };
        let both = ["bread", "eggs"].map(|value| kv::Answer::Bytes(text(value)));
        assert_eq!(shown[1], kv::Answer::List(both.to_vec()), "n{node}");
        assert_eq!(ask(&mut cluster, node, bucket, Op::Get(text("n"))), bytes("10"), "n{node}");
        let tags = ["b", "left"].map(|tag| kv::Answer::Bytes(text(tag)));
        let expected = Ok(kv::Answer::Set(tags.to_vec()));
        assert_eq!(ask(&mut cluster, node, bucket, command("SMEMBERS tags")), expected, "n{node}");
    }
    let copies: u64 = (1..=5).map(|node| held(&mut cluster, node, bucket)).sum();
    assert_eq!(copies, 9, "three keys, three copies each, none left over with those who stood in");
}

/// Two nodes that are cut off write, then one of them burns down: what the other one has of theirs is everywhere soon,
/// though some of those whose it is are gone.
#[test]
fn what_was_written_for_others_is_shown_though_one_of_them_is_gone() {
    let (mut cluster, bucket) = cluster(5);
    cluster.parted = [NodeId(1), NodeId(2)].into();
    cluster.run_until(cluster.now + 10 * SECOND);
    for key in 0..20 {
        let put = put("v", &format!("k{key}"));
        assert_eq!(ask(&mut cluster, 1, bucket, put), Ok(kv::Answer::Done));
    }
    cluster.lose(NodeId(2));
    heal(&mut cluster);
    cluster.run_until(cluster.now + 20 * SECOND);
    for node in [1, 3, 4, 5] {
        for key in (0..20).map(|key| format!("k{key}")) {
            let read = ask(&mut cluster, node, bucket, Op::Get(text(&key)));
            assert_eq!(read, bytes("v"), "{key} at n{node}");
        }
    }
}

#[test]
fn a_key_that_was_deleted_stays_so_and_is_forgotten_once_all_know() {
    let (mut cluster, bucket) = cluster(3);
    ask(&mut cluster, 1, bucket, put("v", "k")).unwrap();
    cluster.run_until(cluster.now + 5 * SECOND);
    cluster.cut.insert(NodeId(3));
    cluster.run_until(cluster.now + 10 * SECOND);
    assert_eq!(
        ask(&mut cluster, 1, bucket, Op::Delete(vec![text("k")])),
        Ok(kv::Answer::Integer(1))
    );
    cluster.run_until(cluster.now + 120 * SECOND);
    assert_eq!(held(&mut cluster, 1, bucket), 1, "n3 still has the value");
    cluster.mend(NodeId(3));
    cluster.run_until(cluster.now + 30 * SECOND);
    assert_eq!(ask(&mut cluster, 3, bucket, Op::Get(text("k"))), Ok(kv::Answer::Nil));
    cluster.run_until(cluster.now + 120 * SECOND);
    for node in 1..=3 {
        assert_eq!(held(&mut cluster, node, bucket), 0, "n{node}");
    }
    assert_eq!(ask(&mut cluster, 2, bucket, put("again", "k")), Ok(kv::Answer::Done));
    assert_eq!(ask(&mut cluster, 3, bucket, Op::Get(text("k"))), bytes("again"));
}

/// Members of sets are added from everywhere while the network is cut at random and a disk is lost; each
/// that was acknowledged is there in the end, on every node.
#[test]
fn nothing_acknowledged_is_lost_with_one_disk() {
    add_members_and_lose_a_disk(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_nothing_acknowledged_is_lost_with_one_disk() {
    add_members_and_lose_a_disk(6);
}

fn add_members_and_lose_a_disk(default_seeds: u64) {
    let seeds = std::env::var("SEEDS").ok().and_then(|it| it.parse().ok()).unwrap_or(default_seeds);
    for seed in 0..seeds {
        let (mut cluster, bucket) = cluster(4);
        let mut random = Random::new(seed);
        let mut acknowledged = Vec::new();
        for number in 0..60 {
            if number == 30 {
                // All copies are where they belong, then a machine burns down.
                heal(&mut cluster);
                cluster.run_until(cluster.now + 40 * SECOND);
                cluster.lose(NodeId(4));
                cluster.run_until(cluster.now + 5 * SECOND);
            }
            match random.below(6) {
                0 => heal(&mut cluster),
                1 if cluster.parted.is_empty() => {
                    cluster.parted = (1..=4).map(NodeId).filter(|_| random.chance(1, 2)).collect();
                }
                _ => cluster.run_until(cluster.now + random.below(4 * SECOND)),
            }
            let node = 1 + random.below(if number < 30 { 4 } else { 3 });
            let (key, member) = (random.below(3), number);
            let op = command(&format!("SADD set{key} {member}"));
            if ask(&mut cluster, node, bucket, op).is_ok() {
                acknowledged.push((key, member));
            }
        }
        heal(&mut cluster);
        cluster.run_until(cluster.now + 60 * SECOND);
        assert!(acknowledged.len() > 30, "seed {seed}: {} of 60 were done", acknowledged.len());
        for node in 1..=3 {
            for (key, member) in &acknowledged {
                let op = command(&format!("SISMEMBER set{key} {member}"));
                let there = ask(&mut cluster, node, bucket, op);
                assert_eq!(there, Ok(kv::Answer::Integer(1)), "seed {seed}: {member} at n{node}");
            }
        }
    }
}

/// Every node adds to the same number while the network is cut at random, nodes are drained and come back, and a
/// disk is replaced: what was acknowledged counts once, and each answer is higher than all that were there before.
#[test]
fn copies_that_agree_count_every_change_once_wherever_they_are() {
    count_under_faults(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_copies_that_agree_count_every_change_once_wherever_they_are() {
    count_under_faults(6);
}

fn count_under_faults(default_seeds: u64) {
    let seeds = std::env::var("SEEDS").ok().and_then(|it| it.parse().ok()).unwrap_or(default_seeds);
    for seed in 0..seeds {
        let (mut cluster, bucket) = cluster_with(5, true);
        let mut random = Random::new(seed);
        let (mut answers, mut unknown, mut drained) = (Vec::new(), 0, None);
        for turn in 0..100 {
            match random.below(10) {
                _ if turn == 50 => {
                    heal(&mut cluster);
                    cluster.run_until(cluster.now + 20 * SECOND);
                    replace(&mut cluster, 1 + random.below(5));
                }
                0 => heal(&mut cluster),
                1 if cluster.parted.is_empty() => {
                    cluster.parted = (1..=5).map(NodeId).filter(|_| random.chance(1, 2)).collect();
                }
                2 => cluster.run_until(cluster.now + random.below(2 * SECOND)),
                3 => {
                    let (node, draining) = match drained.take() {
                        Some(node) => (node, false),
                        None => (NodeId(1 + random.below(5)), true),
                    };
                    drained = draining.then_some(node);
                    // Nobody waits for it: it happens while others count.
                    let drain = Call::Members(Box::new(Command::Drain { node, draining }));
                    ask_only(&mut cluster, 1 + random.below(5), ConnId(60), drain);
                }
                _ => {}
            }
            // Two at a time, so that they get into each other's way.
            let (a, b) = (1 + random.below(5), 1 + random.below(5));
            let before = answers.iter().max().copied().unwrap_or(0);
            for outcome in together(&mut cluster, bucket, [a, b]) {
                match outcome {
                    Ok(kv::Answer::Integer(number)) => {
                        assert!(number > before, "seed {seed}: {number} after {before}");
                        answers.push(number);
                    }
                    Err(Failure::Unknown) => unknown += 1,
                    Err(Failure::NotDone(_)) => {}
                    other => panic!("seed {seed}: {other:?}"),
                }
            }
        }
        heal(&mut cluster);
        cluster.run_until(cluster.now + 10 * SECOND);
        let read = ask(&mut cluster, 1 + random.below(5), bucket, Op::Get(text("n"))).unwrap();
        let kv::Answer::Bytes(read) = read else { panic!("{read:?}") };
        let total: i64 = std::str::from_utf8(&read).unwrap().parse().unwrap();
        let sure = answers.len() as i64;
        assert!(
            (sure..=sure + unknown).contains(&total),
            "seed {seed}: {total} of {sure} + {unknown}"
        );
        answers.sort();
        answers.dedup();
        assert_eq!(answers.len() as i64, sure, "seed {seed}: two had the same answer");
        assert!(sure > 70, "seed {seed}: {sure} of 200 were done");
    }
}

/// A machine burns down, and another one takes its place with an empty disk.
fn replace(cluster: &mut Cluster, number: u64) {
    let members = (1..=5).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    let (node, incarnation) = (NodeId(number), Incarnation(200 + number));
    cluster.lose(node);
    cluster.run_until(cluster.now + 3 * SECOND);
    cluster.call(1 + number % 5, Call::NodeReplace { node, incarnation }).unwrap();
    cluster.start(node, incarnation, false, &members, &Options::default());
    cluster.mend(node);
}

fn ask_only(cluster: &mut Cluster, node: u64, conn: ConnId, call: Call) -> u64 {
    cluster.seq += 1;
    let (seq, deadline) = (cluster.seq, Mono(cluster.now + 3 * SECOND));
    let request = Request { conn, seq, deadline, consistency: Consistency::Strong, call };
    cluster.send(cluster.now, NodeId(node), Input::Client(FromConn::Request(request)));
    seq
}

/// One more at each of these nodes, at once.
fn together(
    cluster: &mut Cluster,
    bucket: Bucket,
    nodes: [u64; 2],
) -> Vec<Result<kv::Answer, Failure>> {
    let mut waits = Vec::new();
    for (conn, node) in (70..).map(ConnId).zip(nodes) {
        let (op, quorum) = (Op::Add(text("n"), 1), Quorum::default());
        let call = Call::Leaderless(Box::new(Ask::Do { bucket, op, quorum }));
        waits.push((conn, ask_only(cluster, node, conn, call)));
    }
    cluster.run_until(cluster.now + 200 * MILLISECOND);
    let mut outcomes = Vec::new();
    while outcomes.len() < waits.len() {
        cluster.run_until(cluster.now + 5 * MILLISECOND);
        let answers = std::mem::take(&mut cluster.answers).into_iter().map(|(_, answer)| answer);
        for answer in answers.filter(|answer| waits.contains(&(answer.conn, answer.seq))) {
            outcomes.push(answer.result.map(|reply| match reply {
                Reply::Kv(Outcome::Answers(mut answers)) => answers.remove(0),
                other => panic!("{other:?}"),
            }));
        }
    }
    outcomes
}

/// A disk is lost, and with it what it had promised: the bucket moves to the node's new life.
#[test]
fn copies_that_agree_survive_disks_that_are_replaced_one_after_the_other() {
    let (mut cluster, bucket) = cluster_with(3, true);
    for key in 0..20 {
        assert_eq!(
            ask(&mut cluster, 1, bucket, put("v", &format!("k{key}"))),
            Ok(kv::Answer::Done)
        );
    }
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    for lost in [2, 3, 1] {
        cluster.lose(NodeId(lost));
        cluster.run_until(cluster.now + 3 * SECOND);
        let (node, incarnation) = (NodeId(lost), Incarnation(200 + lost));
        let asked = 1 + lost % 3;
        cluster.call(asked, Call::NodeReplace { node, incarnation }).unwrap();
        cluster.start(node, incarnation, false, &members, &Options::default());
        cluster.mend(node);
        cluster.run_until(cluster.now + 40 * SECOND);
    }
    for key in 0..20 {
        let read = ask(&mut cluster, 2, bucket, Op::Get(text(&format!("k{key}"))));
        assert_eq!(read, bytes("v"), "k{key}");
    }
    assert_eq!(ask(&mut cluster, 3, bucket, Op::Add(text("n"), 1)), Ok(kv::Answer::Integer(1)));
}

/// Keys that only two nodes have are counted, or nobody counts, while one of the two has a new disk.
#[test]
fn a_walk_over_copies_that_move_misses_no_key() {
    let count = |cluster: &mut Cluster, node, bucket| {
        let walk = WalkRequest { bucket, walk: Walk::Count };
        cluster.call(node, Call::Leaderless(Box::new(Ask::Walk(walk))))
    };
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    let (mut counted, mut refused) = (0, 0);
    for pause in 0..12 {
        let (mut cluster, bucket) = cluster_with(3, true);
        cluster.cut.insert(NodeId(1));
        cluster.run_until(cluster.now + 5 * SECOND);
        for key in 0..20 {
            let put = put("v", &format!("k{key}"));
            assert_eq!(ask(&mut cluster, 2, bucket, put), Ok(kv::Answer::Done));
        }
        cluster.mend(NodeId(1));
        cluster.run_until(cluster.now + 3 * SECOND);
        cluster.lose(NodeId(2));
        cluster.run_until(cluster.now + 3 * SECOND);
        let (node, incarnation) = (NodeId(2), Incarnation(202));
        cluster.call(3, Call::NodeReplace { node, incarnation }).unwrap();
        cluster.start(node, incarnation, false, &members, &Options::default());
        cluster.mend(node);
        // The move begins within this time, or is over.
        cluster.run_until(cluster.now + pause * pause * 60 * MILLISECOND);
        cluster.cut.insert(NodeId(3));
        for asked in [1, 2, 1] {
            match count(&mut cluster, asked, bucket) {
                Ok(reply) => {
                    assert_eq!(reply, Reply::Walk(WalkReply::Count(20)), "{pause}: by n{asked}");
                    counted += 1;
                }
                Err(Failure::NotDone(_)) => refused += 1,
                other => panic!("{other:?}"),
            }
        }
        cluster.mend(NodeId(3));
        cluster.run_until(cluster.now + 20 * SECOND);
        assert_eq!(count(&mut cluster, 2, bucket), Ok(Reply::Walk(WalkReply::Count(20))));
    }
    assert!(counted > 0 && refused > 0, "{counted} counts, {refused} refusals");
}

#[test]
fn a_bucket_that_is_dropped_leaves_no_copies() {
    let (mut cluster, bucket) = cluster(3);
    assert_eq!(ask(&mut cluster, 1, bucket, put("milk", "cart")), Ok(kv::Answer::Done));
    cluster.run_until(cluster.now + SECOND);
    assert_eq!([1, 2, 3].map(|node| held(&mut cluster, node, bucket)), [1; 3]);
    let drop = Command::DropBucket { name: "carts".into() };
    cluster.call(2, Call::Members(Box::new(drop))).unwrap();
    cluster.run_until(cluster.now + 5 * SECOND);
    assert_eq!([1, 2, 3].map(|node| held(&mut cluster, node, bucket)), [0; 3]);
}

#[test]
fn a_bucket_that_is_dropped_takes_its_sums_and_graves_along_and_no_others() {
    let (mut cluster, kept) = cluster(3);
    let dropped = create(&mut cluster, "old", false);
    let fill = |cluster: &mut Cluster, bucket, keys| {
        for key in 0..keys {
            ask(cluster, 1, bucket, put("milk", &format!("cart{key}"))).unwrap();
        }
        ask(cluster, 1, bucket, Op::Delete(vec![text("cart0")])).unwrap();
    };
    let rows = |cluster: &mut Cluster| {
        cluster.run_until(cluster.now + 3 * SECOND);
        [merkle::BUCKET, tombstones::BUCKET].map(|bucket| {
            let ask = Ask::Of(NodeId(2), WalkRequest { bucket, walk: Walk::Count });
            cluster.call(2, Call::Leaderless(Box::new(ask))).unwrap()
        })
    };
    fill(&mut cluster, kept, 10);
    let before = rows(&mut cluster);
    fill(&mut cluster, dropped, 400);
    let with = rows(&mut cluster);
    assert!(with[0] != before[0] && with[1] != before[1], "{with:?}");
    cluster.call(2, Call::Members(Box::new(Command::DropBucket { name: "old".into() }))).unwrap();
    assert_eq!(rows(&mut cluster), before);
}

#[test]
fn a_node_that_is_gone_can_be_removed_though_it_had_copies_that_agree() {
    let (mut cluster, bucket) = cluster_with(5, true);
    let keys: Vec<String> = (0..30).map(|key| format!("seat{key}")).collect();
    for key in &keys {
        assert_eq!(ask(&mut cluster, 1, bucket, put(key, key)), Ok(kv::Answer::Done));
    }
    for node in [NodeId(5), NodeId(4)] {
        cluster.lose(node);
        cluster.run_until(cluster.now + 3 * SECOND);
        cluster.call(1, Call::Members(Box::new(Command::Drain { node, draining: true }))).unwrap();
        cluster.run_until(cluster.now + 10 * SECOND);
        cluster.call(1, Call::Members(Box::new(Command::Remove { node }))).unwrap();
    }
    cluster.lose(NodeId(3));
    for key in &keys {
        assert_eq!(ask(&mut cluster, 2, bucket, Op::Get(text(key))), bytes(key));
    }
}

#[test]
fn a_request_of_several_keys_whose_quorum_goes_away_is_not_done() {
    let (mut cluster, bucket) = cluster(3);
    cluster.cut.insert(NodeId(1));
    let read = ask(&mut cluster, 1, bucket, Op::GetMany(vec![text("a"), text("b")]));
    assert!(matches!(read, Err(Failure::NotDone(_))), "{read:?}");
}

/// Takes a node out as soon as the cluster lets it go.
fn remove(cluster: &mut Cluster, through: u64, node: NodeId) {
    let drain = Command::Drain { node, draining: true };
    cluster.call(through, Call::Members(Box::new(drain))).unwrap();
    let until = cluster.now + 60 * SECOND;
    while let Err(why) = cluster.call(through, Call::Members(Box::new(Command::Remove { node }))) {
        assert!(cluster.now < until, "{why:?}");
        cluster.run_until(cluster.now + SECOND / 5);
    }
}

fn one_node_with_many_keys() -> (Cluster, Bucket, Vec<Bytes>) {
    let (mut cluster, bucket) = cluster(1);
    let keys: Vec<Bytes> = (0..8_000).map(|key| text(&format!("k{key}"))).collect();
    for some in keys.chunks(100) {
        let pairs = some.iter().map(|key| (key.clone(), text("7"))).collect();
        ask(&mut cluster, 1, bucket, Op::SetMany { pairs, absent: false }).unwrap();
    }
    (cluster, bucket, keys)
}

#[test]
fn keys_are_found_before_their_new_homes_have_them() {
    let (mut cluster, bucket, keys) = one_node_with_many_keys();
    for _ in 0..3 {
        members::begin_to_join(&mut cluster, 1, &Options::default());
    }
    cluster.run_until(cluster.now + SECOND);
    (2..=4).for_each(|node| cluster.mend(NodeId(node)));
    cluster.run_until(cluster.now + 2 * SECOND);
    let count = Ask::Walk(WalkRequest { bucket, walk: Walk::Count });
    let counted = cluster.call(4, Call::Leaderless(Box::new(count)));
    assert_eq!(counted, Ok(Reply::Walk(WalkReply::Count(keys.len() as u64))));
    for some in keys[..900].chunks(3) {
        let [read, added, deleted] = [0, 1, 2].map(|at| some[at].clone());
        assert_eq!(ask(&mut cluster, 4, bucket, Op::Get(read)), bytes("7"));
        assert_eq!(ask(&mut cluster, 4, bucket, Op::Add(added, 1)), Ok(kv::Answer::Integer(8)));
        let deleted = ask(&mut cluster, 4, bucket, Op::Delete(vec![deleted]));
        assert_eq!(deleted, Ok(kv::Answer::Integer(1)));
    }
}

#[test]
fn a_node_is_not_removed_before_others_have_its_copies() {
    let (mut cluster, bucket, keys) = one_node_with_many_keys();
    members::join(&mut cluster, 1, &Options::default());
    remove(&mut cluster, 2, NodeId(1));
    assert_eq!(held(&mut cluster, 2, bucket), keys.len() as u64);
}

#[test]
fn copies_that_agree_stay_if_the_node_they_move_to_never_comes() {
    let (mut cluster, bucket) = cluster_with(1, true);
    ask(&mut cluster, 1, bucket, put("v", "k")).unwrap();
    let join = Command::Join { incarnation: Incarnation(500), peer_address: "new:1".into() };
    cluster.call(1, Call::Members(Box::new(join))).unwrap();
    cluster.run_until(cluster.now + 2 * SECOND);
    remove(&mut cluster, 1, NodeId(2));
    assert_eq!(ask(&mut cluster, 1, bucket, Op::Get(text("k"))), bytes("v"));
}
