//! Clusters of more than seven nodes, where not all have a replica of the databases and the tree.

use super::members::begin_to_join;
use super::sharded::create;
use super::*;
use api::channel::{self, Caching};
use api::watch::{Watch, Watched};
use base::Random;
use state::meta::Command;

const SECOND: u64 = 1_000 * MILLISECOND;

/// Three founders, and others that have joined.
fn grown(nodes: u64) -> Cluster {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(3 * SECOND);
    for _ in 3..nodes {
        begin_to_join(&mut cluster, 1, &Options::default());
        cluster.run_until(cluster.now + 300 * MILLISECOND);
    }
    cluster.run_until(cluster.now + 6 * SECOND);
    cluster
}

fn holders(cluster: &Cluster, shard: base::ShardId) -> Vec<u64> {
    let holds = |node: &&NodeId| cluster.status(**node).shards.iter().any(|it| it.shard == shard);
    cluster.hosts.keys().filter(holds).map(|node| node.0).collect()
}

#[test]
fn a_node_without_the_databases_serves_them_through_failures_of_their_leader() {
    let cluster = &mut grown(9);
    assert_eq!(holders(cluster, underpin_node::KV), [1, 2, 3, 4, 5, 6, 7]);
    cluster.set(9, "k", "first");
    let watch = |after| {
        Call::Watch(Box::new(Watch {
            bucket: Bucket(0),
            keys: Watched::Key(text("k")),
            after,
            wait_ms: 0,
            is_brief: false,
        }))
    };
    let Ok(Reply::Watch(seen)) = cluster.call(9, watch(None)) else { panic!("no watch") };
    let leader = cluster.leader();
    cluster.cut.insert(leader);
    cluster.run_until(cluster.now + 2 * SECOND);
    cluster.set(9, "k", "second");
    assert_eq!(cluster.get(8, "k"), kv::Answer::Bytes(text("second")));
    let Ok(Reply::Watch(seen)) = cluster.call(9, watch(Some(seen.version))) else {
        panic!("no watch")
    };
    assert_eq!(seen.changes.len(), 1);
    cluster.run_until(cluster.now + 12 * SECOND);
    assert_eq!(holders(cluster, underpin_node::KV).len(), 8, "one takes the place of {leader}");
}

#[test]
fn a_node_gets_a_replica_when_a_client_of_the_tree_or_a_caching_client_comes() {
    let cluster = &mut grown(9);
    assert_eq!(holders(cluster, underpin_node::TREE), [1, 2, 3, 4, 5, 6, 7]);
    let command = tree::Command::Open { timeout_ms: 4_000, password: [1; 16] };
    cluster.call(9, Call::Tree(Box::new(api::tree::Call::Join { command, seen: 0 }))).unwrap();
    cluster.call(9, Call::Tree(Box::new(api::tree::Call::Ping))).unwrap();
    assert_eq!(holders(cluster, underpin_node::TREE), [1, 2, 3, 4, 5, 6, 7, 9]);

    let caching = channel::Call::Cache(Some(Caching { all: true, ..Caching::default() }));
    cluster.call(8, Call::Channel(Box::new(caching))).unwrap();
    assert_eq!(cluster.get(8, "k"), kv::Answer::Nil);
    cluster.set(1, "k", "changed");
    cluster.run_until(cluster.now + 2 * SECOND);
    let is_told = |(node, push): &(NodeId, api::Push)| {
        node.0 == 8 && matches!(push.told, api::Told::Changed(_))
    };
    assert!(cluster.pushes.iter().any(is_told), "{:?}", cluster.pushes);
}

#[test]
fn a_node_without_the_databases_knows_when_a_drained_voter_has_left_them() {
    let cluster = &mut grown(9);
    let node = cluster.leader();
    cluster.call(9, Call::Members(Box::new(Command::Drain { node, draining: true }))).unwrap();
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    let left = |cluster: &Cluster| cluster.status(NodeId(9)).nodes[node.0 as usize - 1].shards_left;
    assert!(left(cluster) > 0);
    cluster.run_until(cluster.now + 4 * SECOND);
    assert_eq!(left(cluster), 0);
    cluster.call(9, Call::Members(Box::new(Command::Remove { node }))).unwrap();
}

/// The processor time of this thread so far, in microseconds.
#[expect(clippy::disallowed_methods, reason = "the time is only printed")]
fn micros() -> u64 {
    let times = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    times.split(' ').next().and_then(|ns| ns.parse::<u64>().ok()).unwrap_or_default() / 1_000
}

/// The messages and microseconds that a second takes, with so many requests for each node.
fn cost(cluster: &mut Cluster, bucket: Bucket, rate: u64, seconds: u64) -> [f64; 2] {
    let (nodes, mut random) = (cluster.hosts.len() as u64, Random::new(cluster.now));
    let (count, end) = (rate * nodes * seconds, cluster.now + seconds * SECOND);
    let (began, before) = (micros(), cluster.messages);
    for number in 0..count {
        cluster.run_until(cluster.now + SECOND / (rate * nodes));
        let key = text(&format!("key{}", random.below(100_000)));
        let op = if random.chance(1, 2) { Op::Get(key) } else { Op::Add(key, 1) };
        cluster.seq += 1;
        let (conn, seq, deadline) = (ConnId(2 + number % 997), cluster.seq, Mono(end + SECOND));
        let (consistency, call) = (Consistency::Strong, Call::Kv(Batch::one(bucket, op)));
        let request = FromConn::Request(Request { conn, seq, deadline, consistency, call });
        cluster.send(cluster.now, NodeId(1 + random.below(nodes)), Input::Client(request));
    }
    cluster.run_until(end + 50 * MILLISECOND);
    assert_eq!(cluster.answers.drain(..).filter(|(_, it)| it.result.is_ok()).count() as u64, count);
    [(cluster.messages - before) as f64, (micros() - began) as f64].map(|it| it / seconds as f64)
}

/// Prints the simulated part of the scaling curve. Each node has four shards and 200 requests a second.
#[test]
#[ignore = "deep tier"]
#[expect(clippy::print_stdout, reason = "the table is for the docs")]
fn deep_the_messages_of_a_request_do_not_grow_with_the_cluster() {
    const RATE: u64 = 200;
    let mut costs = Vec::new();
    println!("nodes | messages, us for a request | messages, us for an idle node's second");
    for nodes in [3, 5, 9, 25, 50, 100] {
        let cluster = &mut grown(nodes);
        let bucket = create(cluster, "load", false, 3, 1 << 30, 4 * nodes as usize);
        let seconds = (150 / nodes).max(3);
        let (idle, busy) =
            (cost(cluster, bucket, 0, seconds), cost(cluster, bucket, RATE, seconds));
        let [messages, time] = [0, 1].map(|it| (busy[it] - idle[it]) / (RATE * nodes) as f64);
        let [idle_messages, idle_time] = idle.map(|it| it / nodes as f64);
        println!("{nodes} | {messages:.2}, {time:.1} | {idle_messages:.0}, {idle_time:.0}");
        costs.push(messages);
    }
    assert!(costs.iter().all(|messages| *messages < 1.2 * costs[0]), "{costs:?}");
}
