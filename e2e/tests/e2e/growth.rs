//! A cluster grows from one node to five and shrinks to three, by the guide's commands and under load.

use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::wait;
use underpin_e2e::writers::{self, Writers};

const WRITERS: usize = 12;

/// Waits until so many nodes vote in every shard.
fn votes(cluster: &Servers, at: usize, expected: usize) {
    wait::until(&format!("{expected} voters"), wait::READY, || {
        let status = cluster::status(cluster.address(at))?;
        let shards = status["shards"].as_array()?;
        let all = |shard: &serde_json::Value| {
            shard["voters"].as_array().is_some_and(|voters| voters.len() == expected)
        };
        (shards.len() == 3 && shards.iter().all(all)).then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_cluster_grows_to_five_nodes_and_shrinks_to_three_under_load() {
    let mut cluster = Servers::start_of(1, 5);
    let all: Vec<_> = (0..5).map(|node| cluster.address(node)).collect();
    let load = Writers::start(&all, WRITERS);
    for voters in [1, 3, 3, 5] {
        load.everyone(20);
        let node = cluster.join(cluster.addresses().len() - 1);
        votes(&cluster, node, voters);
    }
    load.everyone(20);
    // A node dies while another is drained, which takes the founder's votes and leaderships.
    cluster.kill(3);
    cluster.tell(1, &["node", "drain", "1"]);
    load.everyone(20);
    cluster.start(3);
    cluster::ready(&cluster);
    for number in ["1", "n4"] {
        let said = cluster.tell(1, &["node", "remove", number]);
        assert!(said.contains("out of the cluster"), "{said}");
    }
    load.everyone(20);
    for gone in [0, 3] {
        // It hears that it was removed, and ends by itself; or it was killed before it could.
        let status = cluster.end_of(gone).0;
        assert!(status.success(), "n{} ended with {status}", gone + 1);
    }
    votes(&cluster, 1, 3);
    load.everyone(20);
    let diaries = load.finish();
    println!("{}", writers::summary(&diaries));
    for node in [1, 2, 4] {
        let wrong = writers::verify(cluster.address(node), &diaries);
        assert!(wrong.is_empty(), "asked at n{}:\n{}", node + 1, wrong.join("\n"));
    }
    let listed = cluster.tell(1, &["node", "list"]);
    assert_eq!(listed.lines().count(), 4, "{listed}");
}
