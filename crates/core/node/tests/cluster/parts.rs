//! Entries that are too large for the log, and requests that are too large for a frame.

use crate::world::*;
use api::{Call, Consistency, FromConn, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ConnId, Failure, Mono, NodeId};
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use std::collections::BTreeSet;
use underpin_node::{Input, Options};

/// A log that takes 2 KiB at once.
fn narrow() -> Options {
    let mut options = Options::default();
    (options.entry_whole_bytes_max, options.entry_part_bytes) = (2 << 10, 300);
    options.entry_bytes_max = 1 << 10;
    options.engine.memtable_bytes = 16 << 10;
    options.engine.cache_bytes = 1 << 10;
    options
}

fn keys() -> Vec<Bytes> {
    (0..100).map(|n| text(&format!("key{n}"))).collect()
}

fn store(value: &str) -> Call {
    let pairs = keys().into_iter().map(|key| (key, text(&value.repeat(200)))).collect();
    Call::Kv(Batch::one(Bucket(0), Op::SetMany { pairs, absent: false }))
}

impl Cluster {
    fn sends(&mut self, node: u64, conn: u64, call: Call) {
        self.seq += 1;
        let (conn, seq, deadline) = (ConnId(conn), self.seq, Mono(self.now + 9_000 * MILLISECOND));
        let request = Request { conn, seq, deadline, consistency: Consistency::Strong, call };
        self.send(self.now, NodeId(node), Input::Client(FromConn::Request(request)));
    }

    /// The value that all keys have.
    fn only_value(&mut self, node: u64) -> Answer {
        let Answer::List(seen) = self.kv(node, Op::GetMany(keys())) else { panic!("no list") };
        assert!(seen.iter().all(|value| *value == seen[0]), "half of a batch: {seen:?}");
        seen[0].clone()
    }

    fn are_equal(&mut self) {
        let Ok(Reply::Index(_)) = self.call(1, Call::HashMark) else { panic!("no mark") };
        self.run_until(self.now + 1_000 * MILLISECOND);
        let nodes: Vec<NodeId> = self.hosts.keys().copied().collect();
        let hashes =
            nodes.into_iter().map(|node| self.status(node).shards[1].hash.expect("a hash"));
        assert_eq!(hashes.collect::<BTreeSet<_>>().len(), 1, "replicas differ");
    }
}

fn ready(options: &Options) -> Cluster {
    let mut cluster = Cluster::new(3, options);
    cluster.set(1, "k", "v");
    cluster.run_until(cluster.now + 3_000 * MILLISECOND); // The nodes have told each other their versions.
    cluster
}

#[test]
fn large_batches_through_any_node_take_effect_as_a_whole_while_others_are_served() {
    let mut cluster = ready(&narrow());
    for round in 0..6 {
        let (value, node) = (["a", "b"][round % 2], round as u64 % 3 + 1);
        cluster.sends(node, 7, store(value));
        // A later request of the connection, which must not overtake it.
        cluster.sends(node, 7, Call::Kv(Batch::one(Bucket(0), Op::Get(text("key99")))));
        let mut before = 0;
        while !cluster.answers.iter().any(|(_, answer)| answer.conn == ConnId(7)) {
            cluster.only_value(3);
            before += 1;
        }
        assert!(before > 2, "reads waited for the batch");
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        let answers = std::mem::take(&mut cluster.answers);
        let last = answers.into_iter().rfind(|(_, answer)| answer.conn == ConnId(7));
        let value = Answer::Bytes(text(&value.repeat(200)));
        let expected = Ok(Reply::Kv(Outcome::Answers(vec![value.clone()])));
        assert_eq!(last.expect("an answer").1.result, expected);
        assert_eq!(cluster.only_value(1), value);
    }
    cluster.are_equal();
}

#[test]
fn what_a_command_changes_may_be_more_than_an_entry() {
    let mut cluster = ready(&narrow());
    let fields = (0..200).map(|n| format!("field{n} {}", "x".repeat(n)));
    let line = format!("HSET h {}", fields.collect::<Vec<_>>().join(" "));
    let command = |line: &str| Op::Command(line.split(' ').map(text).collect());
    cluster.sends(2, 7, Call::Kv(Batch::one(Bucket(0), command("HSET h field0 before"))));
    cluster.sends(2, 7, Call::Kv(Batch::one(Bucket(0), command(&line))));
    cluster.sends(2, 7, Call::Kv(Batch::one(Bucket(0), command("HSET h field1 after"))));
    cluster.run_until(cluster.now + 200 * MILLISECOND);
    let answers = std::mem::take(&mut cluster.answers).into_iter();
    let new = answers.map(|(_, answer)| match answer.result {
        Ok(Reply::Kv(Outcome::Answers(answers))) => answers[0].clone(),
        other => panic!("{other:?}"),
    });
    assert_eq!(new.collect::<Vec<_>>(), [1, 199, 0].map(Answer::Integer));
    assert_eq!(cluster.kv(1, command("HLEN h")), Answer::Integer(200));
    assert_eq!(cluster.kv(1, command("HGET h field1")), Answer::Bytes(text("after")));
    cluster.are_equal();
}

/// The leader is gone sooner or later: nothing of the batch is there then, or all.
#[test]
fn a_leader_that_is_lost_between_parts_leaves_all_or_nothing() {
    let mut outcomes = BTreeSet::new();
    for moment in 0..24 {
        let mut cluster = ready(&narrow());
        cluster.sends(1, 7, store("a"));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        let leader = cluster.leader();
        cluster.sends(leader.0, 7, store("b"));
        cluster.run_until(cluster.now + moment * DELAY * 3 / 2);
        cluster.lose(leader);
        let other = leader.0 % 3 + 1;
        cluster.run_until(cluster.now + 3_000 * MILLISECOND);
        outcomes.insert(cluster.only_value(other) == Answer::Bytes(text(&"b".repeat(200))));
        cluster.sends(other, 8, store("c"));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        assert_eq!(cluster.only_value(other), Answer::Bytes(text(&"c".repeat(200))));
    }
    assert_eq!(outcomes.len(), 2, "both should happen");
}

/// The leader keeps its lease, but the disks are too slow to commit in time.
#[test]
fn a_read_does_not_overtake_a_large_write_whose_outcome_was_unknown() {
    let mut cluster = ready(&narrow());
    let leader = cluster.leader().0;
    cluster.logs_from = cluster.now + 11_000 * MILLISECOND;
    cluster.sends(leader, 7, store("a"));
    cluster.run_until(cluster.now + 10_000 * MILLISECOND);
    cluster.sends(leader, 7, Call::Kv(Batch::one(Bucket(0), Op::Get(text("key0")))));
    cluster.run_until(cluster.now + 9_000 * MILLISECOND);
    let answers = std::mem::take(&mut cluster.answers).into_iter();
    let value = Answer::Bytes(text(&"a".repeat(200)));
    let read = Ok(Reply::Kv(Outcome::Answers(vec![value])));
    assert_eq!(Vec::from_iter(answers.map(|(_, it)| it.result)), [Err(Failure::Unknown), read]);
}

/// The disks stall at some moment of a transaction, for longer than it waits for its commit.
#[test]
fn a_read_does_not_overtake_a_transaction_whose_outcome_was_unknown() {
    let mut unknown = 0;
    for moment in 4..20 {
        let mut cluster = ready(&Options::default());
        let bucket = crate::sharded::make(&mut cluster, "orders", 3, 3);
        let pairs = keys().into_iter().map(|key| (key, text("a"))).collect();
        let write = Batch::one(bucket, Op::SetMany { pairs, absent: false });
        cluster.sends(1, 7, Call::Kv(write));
        cluster.run_until(cluster.now + moment * DELAY);
        cluster.logs_from = cluster.now + 8_500 * MILLISECOND;
        let gets = || keys().into_iter().map(|key| Call::Kv(Batch::one(bucket, Op::Get(key))));
        gets().for_each(|get| cluster.sends(1, 7, get));
        cluster.run_until(cluster.now + 10_000 * MILLISECOND);
        let mut answers = Vec::from(std::mem::take(&mut cluster.answers));
        answers.sort_by_key(|(_, answer)| answer.seq);
        unknown += usize::from(answers[0].1.result == Err(Failure::Unknown));
        assert_eq!(answers.len(), 101);
        for ((_, read), get) in answers[1..].iter().zip(gets()) {
            assert!(read.result.is_err() || read.result == cluster.call(1, get), "moment {moment}");
        }
    }
    assert!(unknown > 0, "the disks never stalled during a commit");
}
