//! A cluster that grows from one node to five, and shrinks again.

use super::*;
use state::meta::Command;

/// A machine joins through a node: it is given a number, and starts.
pub fn join(cluster: &mut Cluster, through: u64, options: &Options) -> NodeId {
    let node = begin_to_join(cluster, through, options);
    cluster.run_until(cluster.now + 6_000 * MILLISECOND);
    node
}

/// The same, and nobody waits for it to have its copies.
pub fn begin_to_join(cluster: &mut Cluster, through: u64, options: &Options) -> NodeId {
    let incarnation = Incarnation(500 + cluster.hosts.len() as u64);
    let peer_address = format!("new{}:1", incarnation.0);
    let command = Command::Join { incarnation, peer_address: peer_address.clone() };
    let joined = cluster.call(through, Call::Members(Box::new(command)));
    let Ok(Reply::Node(node)) = joined else { panic!("{joined:?}") };
    let status = cluster.status(NodeId(through));
    let others = status.nodes.iter().map(|node| (node.node, node.address.clone()));
    let members = others.chain([(node, peer_address)]).collect();
    cluster.start(node, incarnation, false, &members, options);
    cluster.mend(node);
    node
}

fn members(cluster: &mut Cluster, node: u64, command: Command) -> Result<Reply, Failure> {
    cluster.call(node, Call::Members(Box::new(command)))
}

/// Who votes in each shard, as a node sees it.
fn voters(cluster: &Cluster, node: u64) -> Vec<Vec<u64>> {
    let shards = cluster.status(NodeId(node)).shards;
    assert_eq!(shards.len(), 3, "{shards:?}");
    let voters = |shard: &api::ShardStatus| {
        let mut voters: Vec<u64> = shard.voters.iter().map(|node| node.0).collect();
        voters.sort_unstable();
        voters
    };
    shards.iter().map(voters).collect()
}

#[test]
fn a_cluster_grows_from_one_node_to_five_and_shrinks_to_three() {
    let options = Options::default();
    let mut cluster = Cluster::new(1, &options);
    cluster.set(1, "k1", "v");
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    for (size, votes) in
        [(2, vec![1]), (3, vec![1, 2, 3]), (4, vec![1, 2, 3]), (5, vec![1, 2, 3, 4, 5])]
    {
        assert_eq!(join(&mut cluster, size - 1, &options), NodeId(size));
        cluster.set(size, &format!("k{size}"), "v");
        for node in 1..=size {
            assert_eq!(voters(&cluster, node), vec![votes.clone(); 3], "n{node} of {size}");
            let keys = (1..=size).map(|n| cluster.get(node, &format!("k{n}")));
            assert!(keys.into_iter().all(|value| value == kv::Answer::Bytes(text("v"))));
        }
    }
    // The founder goes first: it leads, and most replicas were copied from it.
    for gone in [1, 4] {
        let node = NodeId(gone);
        let early = members(&mut cluster, 2, Command::Remove { node });
        assert!(matches!(early, Err(Failure::Refused(_))), "{early:?}");
        members(&mut cluster, 2, Command::Drain { node, draining: true }).unwrap();
        cluster.run_until(cluster.now + 3_000 * MILLISECOND);
        assert!(voters(&cluster, 2).iter().flatten().all(|voter| *voter != gone));
        cluster.set(gone, "through a drained node", "v");
        members(&mut cluster, 2, Command::Remove { node }).unwrap();
        cluster.run_until(cluster.now + 3_000 * MILLISECOND);
        let refused = cluster.hosts[&NodeId(2)].node.admits(ClusterId(7), node, Incarnation(1));
        assert!(refused.unwrap_err().contains("removed"), "n{gone}");
        cluster.lose(node);
        cluster.set(2, "k2", &format!("without n{gone}"));
    }
    assert_eq!(voters(&cluster, 5), vec![vec![2, 3, 5]; 3]);
    let replicas = cluster.status(cluster.leader()).shards[1].replicas.len();
    assert_eq!(replicas, 3, "nobody speaks to those who left");
    assert_eq!(cluster.get(5, "k2"), kv::Answer::Bytes(text("without n4")));
}

#[test]
fn a_dead_voter_gives_its_vote_to_a_copy_and_comes_back_as_one() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "k", "v");
    join(&mut cluster, 1, &options);
    let dead = NodeId(1 + cluster.leader().0 % 3);
    cluster.cut.insert(dead);
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    let alive = 1 + dead.0 % 3;
    assert_eq!(voters(&cluster, alive), vec![vec![1, 2, 3]; 3], "it may be back soon");
    cluster.run_until(cluster.now + 10_000 * MILLISECOND);
    let expected: Vec<u64> = (1..=4).filter(|node| *node != dead.0).collect();
    assert_eq!(voters(&cluster, alive), vec![expected.clone(); 3]);
    cluster.set(alive, "k", "w");
    cluster.mend(dead);
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    assert_eq!(voters(&cluster, dead.0), vec![expected; 3]);
    assert_eq!(cluster.get(dead.0, "k"), kv::Answer::Bytes(text("w")));
}
