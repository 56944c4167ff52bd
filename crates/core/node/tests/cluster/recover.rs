//! Most copies of all shards are lost for good, and what is left goes on.

use super::sharded::{make, one};
use super::*;
use api::channel::{self, Ask, Heard};
use api::recover::{Copy, Stranded, TakeOver, stranded};

fn ask(cluster: &mut Cluster, node: u64, ask: Ask) -> Heard {
    let call = Call::Channel(Box::new(channel::Call::Ask(ask)));
    let Ok(Reply::Channel(reply)) = cluster.call(node, call) else { panic!("no answer") };
    let channel::Reply::Heard(heard) = *reply else { panic!("{reply:?}") };
    heard
}

fn copies(cluster: &mut Cluster, node: u64) -> Vec<Copy> {
    let Heard::Leaderless(copies) = ask(cluster, node, Ask::Leaderless) else {
        panic!("no copies")
    };
    copies
}

/// Has the stranded shards go on which `which` names: how many did.
fn take_over(
    cluster: &mut Cluster,
    node: u64,
    lost: &[u64],
    which: impl Fn(&Stranded) -> bool,
) -> u64 {
    let stranded = stranded(&copies(cluster, node));
    let heirs = stranded.into_iter().filter(which).map(|it| it.heir).collect();
    let lost = lost.iter().copied().map(NodeId).collect();
    let Heard::By(taken) = ask(cluster, node, Ask::TakeOver(TakeOver { lost, heirs })) else {
        panic!("no number")
    };
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    taken
}

#[test]
fn one_of_three_goes_on_and_the_others_never_come_back() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    let bucket = make(&mut cluster, "orders", 4, 3);
    cluster.set(1, "k", "v");
    one(&mut cluster, 1, bucket, Op::Add(text("n"), 7));
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    assert_eq!(stranded(&copies(&mut cluster, 1)), []);
    let all = |_: &Stranded| true;
    assert_eq!(take_over(&mut cluster, 1, &[], all), 0);

    let old: Vec<_> = [2, 3].map(|n| (NodeId(n), cluster.hosts.remove(&NodeId(n)).unwrap())).into();
    cluster.events.retain(|_, (to, _)| *to == NodeId(1));
    cluster.ticks.retain(|node, _| *node == NodeId(1));
    cluster.run_until(cluster.now + 10_000 * MILLISECOND);
    let left = stranded(&copies(&mut cluster, 1));
    assert_eq!(left.len(), 3 + 4);
    assert!(left.iter().all(|it| (it.left, it.voters, it.node) == (1, 3, NodeId(1))), "{left:?}");

    let is_meta = |it: &Stranded| it.heir.shard == underpin_node::META;
    assert_eq!(take_over(&mut cluster, 1, &[2, 3], is_meta), 1);
    for node in [2, 3] {
        let (node, incarnation) = (NodeId(node), Incarnation(900 + node));
        cluster.call(1, Call::NodeReplace { node, incarnation }).unwrap();
    }
    assert_eq!(take_over(&mut cluster, 1, &[2, 3], all), 2 + 4);
    assert_eq!(cluster.get(1, "k"), kv::Answer::Bytes(text("v")));
    cluster.set(1, "k", "w");
    assert_eq!(one(&mut cluster, 1, bucket, Op::Add(text("n"), 1)), kv::Answer::Integer(8));
    assert_eq!(stranded(&copies(&mut cluster, 1)), []);

    // The old disks come back together: they would be a majority.
    for (node, host) in old {
        assert!(cluster.hosts[&NodeId(1)].node.is_over(node, host.incarnation));
        cluster.hosts.insert(node, host);
        cluster.send(cluster.now, node, Input::Tick);
        assert!(!cluster.linked(node, NodeId(1)));
    }
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    cluster.set(1, "k", "x");
    cluster.lose(NodeId(2));
    cluster.lose(NodeId(3));

    // New ones take their places.
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    for node in [2, 3] {
        let (node, incarnation) = (NodeId(node), Incarnation(700 + node));
        cluster.call(1, Call::NodeReplace { node, incarnation }).unwrap();
        cluster.start(node, incarnation, false, &members, &options);
        cluster.mend(node);
    }
    cluster.run_until(cluster.now + 20_000 * MILLISECOND);
    assert_eq!(cluster.get(3, "k"), kv::Answer::Bytes(text("x")));
    let voters = |shard: &api::ShardStatus| shard.voters.len() == 3;
    let status = cluster.status(NodeId(1));
    assert!(status.shards.iter().all(voters), "{:?}", status.shards);
    cluster.lose(NodeId(1));
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    assert_eq!(one(&mut cluster, 2, bucket, Op::Add(text("n"), 1)), kv::Answer::Integer(9));
}

fn shards(cluster: &mut Cluster) -> Vec<kv::Answer> {
    let ask = Call::Leaderless(Box::new(api::leaderless::Ask::Shards));
    let Ok(Reply::Kv(Outcome::Answers(mut answers))) = cluster.call(1, ask) else { panic!("none") };
    let kv::Answer::List(shards) = answers.remove(0) else { panic!("{answers:?}") };
    shards
}

fn field(shard: &kv::Answer, name: &str) -> kv::Answer {
    let kv::Answer::Map(parts) = shard else { panic!("{shard:?}") };
    let at = parts.iter().position(|part| *part == kv::Answer::Bytes(text(name)));
    parts[at.expect("it is told") + 1].clone()
}

#[test]
fn a_shard_of_which_nothing_is_left_begins_again() {
    let mut cluster = Cluster::new(4, &Options::default());
    let bucket = make(&mut cluster, "orders", 8, 1);
    let keys: Vec<Bytes> = (0..80).map(|n| text(&format!("key{n}"))).collect();
    let pairs = keys.iter().map(|key| (key.clone(), key.clone())).collect();
    one(&mut cluster, 1, bucket, Op::SetMany { pairs, absent: false });
    cluster.lose(NodeId(4));
    cluster.ticks.remove(&NodeId(4));
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert_eq!(stranded(&copies(&mut cluster, 1)), [], "there is nobody to be asked for it");
    let (node, incarnation) = (NodeId(4), Incarnation(900));
    cluster.call(1, Call::NodeReplace { node, incarnation }).unwrap();
    let on = |node: u64| kv::Answer::List(vec![kv::Answer::Integer(node as i64)]);
    for shard in shards(&mut cluster) {
        if field(&shard, "nodes") == on(4) {
            let kv::Answer::Integer(shard) = field(&shard, "shard") else { panic!("{shard:?}") };
            let (shard, nodes) = (base::ShardId(shard as u64), vec![NodeId(2)]);
            let place = state::meta::Command::PlaceSpan { shard, nodes };
            cluster.call(1, Call::Members(Box::new(place))).unwrap();
        }
    }
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let left = stranded(&copies(&mut cluster, 1));
    assert!(!left.is_empty() && left.iter().all(|it| it.stamp.0 == 0), "{left:?}");
    assert_eq!(take_over(&mut cluster, 1, &[], |_| true), left.len() as u64);
    let there = one(&mut cluster, 2, bucket, Op::Exists(keys.clone()));
    let kv::Answer::Integer(there) = there else { panic!("{there:?}") };
    assert!((30..80).contains(&there), "{there} of 80 keys");
    let pairs = keys.iter().map(|key| (key.clone(), key.clone())).collect();
    one(&mut cluster, 3, bucket, Op::SetMany { pairs, absent: false });
    assert_eq!(one(&mut cluster, 1, bucket, Op::Exists(keys)), kv::Answer::Integer(80));
}
