//! An index with two levels: nodes know only the shards that they hold or use.

use super::members::join;
use super::sharded::{batch, command, create, keys, make, one, range, scan};
use super::*;
use api::leaderless::Ask;
use api::watch::{Watch, Watched};
use base::{Random, ShardId};
use state::kv::Answer;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::meta::{ClusterMap, Command, META_BUCKET};

const SECOND: u64 = 1_000 * MILLISECOND;

fn options(cached_ranges_max: usize) -> Options {
    Options { root_ranges_max: 4, meta_split_bytes: 2_000, cached_ranges_max, ..Options::default() }
}

fn rest(cluster: &mut Cluster, seconds: u64) {
    cluster.run_until(cluster.now + seconds * SECOND);
}

fn map(cluster: &Cluster, node: u64) -> &ClusterMap {
    cluster.hosts[&NodeId(node)].node.map()
}

fn controller(cluster: &Cluster) -> u64 {
    let status =
        cluster.status(*cluster.hosts.keys().find(|it| !cluster.cut.contains(it)).unwrap());
    status.shards[0].leader.unwrap().0
}

/// A node that is not the controller.
fn other(cluster: &Cluster) -> u64 {
    controller(cluster) % 3 + 1
}

fn ask(cluster: &mut Cluster, node: u64, ask: Ask) -> Vec<Answer> {
    let reply = cluster.call(node, Call::Leaderless(Box::new(ask)));
    let Ok(Reply::Kv(Outcome::Answers(answers))) = reply else { panic!("{reply:?}") };
    answers[0].items().to_vec()
}

fn order(cluster: &mut Cluster, command: Command) {
    cluster.call(controller(cluster), Call::Members(Box::new(command))).unwrap();
    rest(cluster, 4);
}

fn fill(cluster: &mut Cluster, bucket: Bucket, count: usize) {
    let pairs = keys(count).into_iter().map(|key| (key.clone(), key)).collect();
    assert_eq!(
        one(cluster, other(cluster), bucket, Op::SetMany { pairs, absent: false }),
        Answer::Done
    );
}

fn assert_filled(cluster: &mut Cluster, node: u64, bucket: Bucket, count: usize) {
    for key in keys(count) {
        assert_eq!(one(cluster, node, bucket, Op::Get(key.clone())), Answer::Bytes(key));
    }
}

fn replicas(cluster: &Cluster, node: u64) -> usize {
    let shards = cluster.status(NodeId(node)).shards;
    let is_meta =
        |id| map(cluster, node).spans.get(id).is_some_and(|it| it.bucket == META_BUCKET.0);
    shards[3..].iter().filter(|shard| !is_meta(&shard.shard)).count()
}

#[test]
fn a_node_knows_only_the_shards_that_it_holds_or_uses_and_all_requests_work() {
    let cluster = &mut Cluster::new(3, &options(2));
    let bucket = make(cluster, "orders", 60, 1);
    rest(cluster, 15);
    let node = other(cluster);
    let known = |cluster: &Cluster| map(cluster, node).spans_of(bucket.0).count();
    assert!(map(cluster, node).spans_of(META_BUCKET.0).count() > 2, "Meta was not split");
    assert_eq!(known(cluster), replicas(cluster, node) + 2);
    assert_eq!(map(cluster, controller(cluster)).spans_of(bucket.0).count(), 60);

    fill(cluster, bucket, 200);
    rest(cluster, 6);
    assert_filled(cluster, node, bucket, 200);
    assert!(known(cluster) < 60);
    let script = "local n = 0 for i = 0, 49 do n = n + #redis.call('GET', 'key' .. i) end return n";
    assert_eq!(one(cluster, node, bucket, command(&["EVAL", script, "0"])), Answer::Integer(240));
    rest(cluster, 6);
    assert_eq!(scan(cluster, bucket, None).len(), 200);
    let count = Call::Walk(WalkRequest { bucket, walk: Walk::Count });
    assert_eq!(cluster.call(node, count.clone()), Ok(Reply::Walk(WalkReply::Count(200))));
    rest(cluster, 6);
    let watch = Watch {
        bucket,
        keys: Watched::Prefix(text("key")),
        after: None,
        wait_ms: 0,
        is_brief: false,
    };
    assert!(matches!(cluster.call(node, Call::Watch(Box::new(watch))), Ok(Reply::Watch(_))));
    rest(cluster, 6);
    assert_eq!(ask(cluster, node, Ask::Snapshot(Default::default())).len(), 1 + 3 * 61);
    rest(cluster, 6);
    assert_eq!(one(cluster, node, bucket, Op::Flush), Answer::Done);
    assert_eq!(cluster.call(node, count), Ok(Reply::Walk(WalkReply::Count(0))));

    rest(cluster, 6);
    assert_eq!(known(cluster), replicas(cluster, node) + 2);
    let meta_shards = map(cluster, node).spans_of(META_BUCKET.0).count();
    assert_eq!(ask(cluster, node, Ask::Shards).len(), 60 + meta_shards);
    let buckets = ask(cluster, node, Ask::List);
    assert!(buckets.len() == 1 && buckets[0].items().contains(&Answer::Integer(60)), "{buckets:?}");
    let way = ask(cluster, node, Ask::Locate(bucket, text("key1")));
    let levels: Vec<&Answer> = way.iter().map(|step| &step.items()[1]).collect();
    assert_eq!(levels, ["root", "meta", "shard"].map(|it| Answer::Bytes(text(it))).each_ref());
}

#[test]
fn a_warm_request_makes_no_extra_trip() {
    let cluster = &mut Cluster::new(3, &options(100));
    let bucket = make(cluster, "orders", 30, 3);
    rest(cluster, 10);
    let node = join(cluster, 1, &options(100)).0;
    let forwarded = |cluster: &mut Cluster, key: &Bytes| {
        cluster.heard = Some(Vec::new());
        one(cluster, node, bucket, Op::Get(key.clone()));
        let heard = cluster.heard.take().unwrap();
        let is_read = |it: &&String| it.starts_with("Forward") || it.starts_with("Shards(WhoLeads");
        heard.iter().filter(is_read).count()
    };
    let is_cold = |key: &Bytes| map(cluster, node).shard_of(bucket, key) == Some(state::meta::GAP);
    let key = keys(100).into_iter().find(is_cold).unwrap();
    assert!(forwarded(cluster, &key) > 1);
    assert_eq!(forwarded(cluster, &key), 1);
}

#[test]
fn a_node_that_was_cut_off_while_shards_were_split_and_merged_finds_every_key() {
    let cluster = &mut Cluster::new(3, &options(100));
    make(cluster, "others", 8, 3);
    let bucket = create(cluster, "events", true, 3, 1 << 30, 1);
    fill(cluster, bucket, 40);
    let at = |cluster: &Cluster, key: &str| {
        map(cluster, controller(cluster)).shard_of(bucket, key.as_bytes()).unwrap()
    };
    let split = |cluster: &mut Cluster, key: &str| {
        let shard = at(cluster, key);
        order(cluster, Command::SplitSpan { shard, at: text(key), nodes: Vec::new() });
    };
    split(cluster, "key2");
    let away = other(cluster);
    assert_filled(cluster, away, bucket, 40);
    let merged: ShardId = at(cluster, "key2");
    cluster.cut.insert(NodeId(away));
    rest(cluster, 3);
    order(cluster, Command::Merge { shard: merged });
    split(cluster, "key3");
    cluster.mend(NodeId(away));
    rest(cluster, 5);
    assert_filled(cluster, away, bucket, 40);
    assert_eq!(range(cluster, away, bucket, "", "").len(), 40);
    let shards = cluster.status(NodeId(away)).shards;
    let has = |id| shards.iter().any(|shard| shard.shard == id);
    let rows = range(cluster, away, META_BUCKET, "", "");
    assert_eq!(rows.len(), 1 + 8 + 2, "Meta has more than the fence and the entries");
    assert!(!has(merged) && has(at(cluster, "key3")), "{shards:?}");
}

#[test]
fn the_index_survives_a_power_failure_and_a_dropped_bucket_leaves_nothing() {
    let (options, random) = (options(2), &mut Random::new(1));
    let cluster = &mut Cluster::new(3, &options);
    cluster.keep_logs();
    let bucket = make(cluster, "orders", 30, 1);
    fill(cluster, bucket, 100);
    rest(cluster, 10);
    cluster.lose_power(&options, random);
    rest(cluster, 3);
    (1..=3).for_each(|node| assert_filled(cluster, node, bucket, 100));
    assert_eq!((1..=3).map(|node| replicas(cluster, node)).sum::<usize>(), 30);
    order(cluster, Command::DropBucket { name: "orders".into() });
    assert_eq!((1..=3).map(|node| replicas(cluster, node)).sum::<usize>(), 0);
    assert_eq!(range(cluster, 1, META_BUCKET, "", ""), ["\0\0"], "only the fence is left");
}

#[test]
fn a_new_node_fills_and_a_drained_one_empties() {
    let cluster = &mut Cluster::new(3, &options(2));
    let bucket = make(cluster, "orders", 16, 3);
    fill(cluster, bucket, 100);
    let new = join(cluster, 1, &options(2)).0;
    rest(cluster, 60);
    assert!(replicas(cluster, new) >= 10, "{}", replicas(cluster, new));
    let (node, asked) = (NodeId(other(cluster)), NodeId(new));
    let left = |cluster: &Cluster| cluster.status(asked).nodes[node.0 as usize - 1].shards_left;
    cluster.call(new, Call::Members(Box::new(Command::Drain { node, draining: true }))).unwrap();
    cluster.run_until(cluster.now + 50 * MILLISECOND);
    let end = cluster.now + 120 * SECOND;
    assert!(left(cluster) > 0);
    while left(cluster) > 0 {
        assert!(cluster.now < end, "{} shards are left", left(cluster));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
    }
    cluster.call(new, Call::Members(Box::new(Command::Remove { node }))).unwrap();
    cluster.lose(node);
    rest(cluster, 3);
    let all = batch(cluster, new, Batch::one(bucket, Op::Exists(keys(100))));
    assert_eq!(all, Outcome::Answers(vec![Answer::Integer(100)]));
}

#[test]
fn a_node_learns_the_leaders_although_the_answers_to_its_questions_were_lost() {
    // One of the two nodes may lead Meta, which must be heard.
    for (asker, silent) in [(1, 2), (2, 1)] {
        let cluster = &mut Cluster::new(3, &Options { meta_split_bytes: 1 << 20, ..options(2) });
        let bucket = make(cluster, "orders", 30, 1);
        rest(cluster, 15);
        let [asker, silent] =
            [asker, silent].map(|it| NodeId((controller(cluster) + it - 1) % 3 + 1));
        cluster.deaf = Some((silent, asker));
        // The node looks up all entries, and asks for their leaders.
        let count = Call::Walk(WalkRequest { bucket, walk: Walk::Count });
        let (deadline, consistency) = (Mono(cluster.now + SECOND), Consistency::Strong);
        let request =
            Request { conn: ConnId(7), seq: 1, deadline, consistency, call: count.clone() };
        cluster.send(cluster.now, asker, Input::Client(FromConn::Request(request)));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        cluster.deaf = None;
        cluster.send(cluster.now, silent, Input::PeerUp(asker));
        assert_eq!(cluster.call(asker.0, count), Ok(Reply::Walk(WalkReply::Count(0))));
    }
}
