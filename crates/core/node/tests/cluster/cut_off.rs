//! A node whose packets vanish, while its connections seem to be up.

use super::sharded::{make, one};
use super::*;
use base::time::SECOND;

fn cluster_of(nodes: u64) -> Cluster {
    let mut cluster = Cluster::new(nodes, &Options::default());
    cluster.run_until(6 * SECOND);
    cluster
}

/// Sends a batch on a connection of its own, with a long deadline.
fn send(cluster: &mut Cluster, node: NodeId, conn: u64, batch: Batch) {
    let (deadline, consistency) = (Mono(cluster.now + 30 * SECOND), Consistency::Strong);
    let request =
        Request { conn: ConnId(conn), seq: 1, deadline, consistency, call: Call::Kv(batch) };
    cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
}

fn add(bucket: Bucket, keys: std::ops::Range<u64>) -> Batch {
    let ops = keys.map(|key| (bucket, Op::Add(text(&format!("k{key}")), 1))).collect();
    Batch { conditions: Vec::new(), ops }
}

#[test]
fn every_request_fails_within_two_seconds_and_later_ones_are_not_done() {
    for node in (1..=5).map(NodeId) {
        let mut cluster = cluster_of(5);
        let bucket = make(&mut cluster, "spread", 8, 3);
        cluster.run_until(cluster.now + 2 * SECOND);
        let mut batches = vec![add(Bucket(0), 0..1), add(bucket, 20..30)];
        batches.extend((0..12).map(|key| add(bucket, key..key + 1)));
        batches.extend((0..12).map(|key| Batch::one(bucket, Op::Get(text(&format!("r{key}"))))));
        cluster.cut.insert(node);
        for (conn, batch) in (100..).zip(&batches) {
            send(&mut cluster, node, conn, batch.clone());
        }
        cluster.run_until(cluster.now + 2 * SECOND);
        assert!(cluster.hosts[&node].node.is_cut_off());
        assert_eq!(cluster.answers.len(), batches.len(), "{node}: {:?}", cluster.answers);
        for (_, answer) in cluster.answers.drain(..) {
            let writes = batches[answer.conn.0 as usize - 100].writes();
            assert_eq!(answer.result.is_err() && writes, writes, "{answer:?}");
            assert!(writes || answer.result != Err(Failure::Unknown), "{answer:?}");
        }

        let later = [add(Bucket(0), 50..51), add(bucket, 50..51), add(bucket, 50..60)];
        for (conn, batch) in (200..).zip(later) {
            send(&mut cluster, node, conn, batch);
        }
        cluster.run_until(cluster.now + 300 * MILLISECOND);
        let results: Vec<_> = cluster.answers.drain(..).map(|(_, answer)| answer.result).collect();
        assert_eq!(results, vec![Err(Failure::NotDone(NotDone::NoQuorum)); 3], "{node}");

        cluster.mend(node);
        cluster.run_until(cluster.now + 3 * SECOND);
        assert!(!cluster.hosts[&node].node.is_cut_off());
        for bucket in [Bucket(0), bucket] {
            assert_eq!(one(&mut cluster, node.0, bucket, Op::Get(text("k50"))), kv::Answer::Nil);
        }
    }
}

#[test]
fn the_nodes_that_keep_a_majority_fail_no_request() {
    let mut cluster = cluster_of(3);
    let leader = cluster.leader();
    let other = NodeId(leader.0 % 3 + 1);
    cluster.cut.insert(leader);
    for conn in 100..130 {
        send(&mut cluster, other, conn, add(Bucket(0), 0..1));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        assert!(!cluster.hosts[&other].node.is_cut_off());
    }
    assert_eq!(cluster.answers.drain(..).filter(|(_, answer)| answer.result.is_ok()).count(), 30);
    assert_eq!(cluster.get(other.0, "k0"), kv::Answer::Bytes(text("30")));
}
