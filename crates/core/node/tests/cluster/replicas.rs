//! Numbers of replicas that change while clients write.

use super::sharded::{make, one, spans};
use super::*;
use base::time::SECOND;
use state::meta::{Command, Replicated};

fn tell(cluster: &mut Cluster, command: Command) -> Result<Reply, Failure> {
    cluster.call(1, Call::Members(Box::new(command)))
}

fn set(cluster: &mut Cluster, of: Replicated, count: u8) {
    tell(cluster, Command::SetReplicas { of, count }).unwrap();
}

/// For each shard of a bucket or a topic, oldest first, how many replicas and voters it has.
fn counts(cluster: &Cluster) -> Vec<(usize, usize)> {
    let mut shards = std::collections::BTreeMap::new();
    for shard in cluster.hosts.keys().flat_map(|node| spans(cluster, node.0)) {
        let (replicas, voters) = shards.entry(shard.shard).or_insert((0, 0));
        *replicas += 1;
        *voters = shard.voters.len().max(*voters);
    }
    shards.into_values().collect()
}

fn wait_for(cluster: &mut Cluster, expected: &[(usize, usize)]) {
    let end = cluster.now + 30 * SECOND;
    while counts(cluster) != expected {
        assert!(cluster.now < end, "{:?}, expected {expected:?}", counts(cluster));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
    }
}

#[test]
fn a_bucket_gains_and_loses_replicas_and_keeps_every_write() {
    let mut cluster = Cluster::new(6, &Options::default());
    let bucket = make(&mut cluster, "orders", 2, 3);
    let mut added = 0;
    for (count, voters) in [(5, 5), (3, 3), (1, 1), (4, 3), (5, 5), (1, 1)] {
        set(&mut cluster, Replicated::Bucket("orders".into()), count);
        let end = cluster.now + 30 * SECOND;
        while counts(&cluster) != [(count.into(), voters); 2] {
            assert!(cluster.now < end, "{:?} on the way to {count}", counts(&cluster));
            added += 1;
            let sum = one(&mut cluster, 1 + added % 6, bucket, Op::Add(text("n"), 1));
            assert_eq!(sum, kv::Answer::Integer(added as i64));
            cluster.run_until(cluster.now + 50 * MILLISECOND);
        }
    }
}

#[test]
fn topics_and_sql_follow_the_default_and_metadata_has_five_replicas() {
    let mut cluster = Cluster::new(5, &Options::default());
    cluster.run_until(3 * SECOND);
    let create = |name: &str, copies| Command::CreateSharded {
        name: name.into(),
        ordered: true,
        copies,
        split_bytes: 1 << 30,
        nodes: vec![Vec::new()],
    };
    let log = |set| Command::CreateLogs { set, nodes: vec![Vec::new()] };
    set(&mut cluster, Replicated::Logs(2), 1);
    // A late deletion of an earlier life of the set does not take the setting away.
    tell(&mut cluster, Command::DropLogsUpTo { set: 2, newest: base::ShardId(0) }).unwrap();
    for command in [create("_files", 3), create("_sql", 3), create("old", 0), log(1), log(2)] {
        tell(&mut cluster, command).unwrap();
    }
    wait_for(&mut cluster, &[(5, 5), (3, 3), (3, 3), (3, 3), (1, 1)]);
    set(&mut cluster, Replicated::Cluster, 5);
    set(&mut cluster, Replicated::Bucket("_files".into()), 3);
    cluster.run_until(cluster.now + SECOND);
    for name in ["old", "new"] {
        tell(&mut cluster, create(name, 0)).unwrap();
    }
    wait_for(&mut cluster, &[(3, 3), (5, 5), (3, 3), (5, 5), (1, 1), (5, 5)]);
    assert!(
        tell(&mut cluster, Command::SetReplicas { of: Replicated::Cluster, count: 2 }).is_err()
    );
}
