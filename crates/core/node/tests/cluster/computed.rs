//! Commands that the leader carries out before they enter the log, and those who wait: blocking pops,
//! locks, watchers.

use crate::world::*;
use api::watch::{Seen, Watch, Watched};
use api::{Call, Consistency, FromConn, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ConnId, Mono, NodeId};
use state::keyspace::cursor::Cursor;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::kv::{self, Answer, Batch, Bucket, Op, Outcome};
use state::redis::rdb::Value;
use std::collections::BTreeMap;
use underpin_node::{Input, Options};

/// A command as a client types it.
fn words(line: &str) -> Op {
    Op::Command(line.split(' ').map(text).collect())
}

fn bytes(value: &str) -> Answer {
    Answer::Bytes(text(value))
}

fn popped(key: &str, value: &str) -> Answer {
    Answer::List(vec![bytes(key), bytes(value)])
}

impl Cluster {
    /// Carries out a command, at a cluster that may still be gathering its versions.
    pub fn does(&mut self, node: u64, line: &str) -> Answer {
        for _ in 0..100 {
            match self.call(node, Call::Kv(Batch::one(Bucket(0), words(line)))) {
                Ok(Reply::Kv(Outcome::Answers(mut answers))) => return answers.remove(0),
                Err(base::Failure::NotDone(_)) => self.run_until(self.now + 50 * MILLISECOND),
                other => panic!("{line}: {other:?}"),
            }
        }
        panic!("{line}: not done for five seconds");
    }

    /// Sends a request of a connection of its own and waits for nothing.
    fn asks(&mut self, node: u64, conn: u64, call: Call) {
        let (conn, deadline) = (ConnId(conn), Mono(self.now + 3_600_000 * MILLISECOND));
        let consistency = Consistency::Strong;
        let request = Request { conn, seq: 1, deadline, consistency, call };
        self.send(self.now, NodeId(node), Input::Client(FromConn::Request(request)));
        self.run_until(self.now + MILLISECOND / 10);
    }

    fn types(&mut self, node: u64, conn: u64, line: &str) {
        self.asks(node, conn, Call::Kv(Batch::one(Bucket(0), words(line))));
    }

    /// What came by now, by connection; in the order in which it came.
    fn told(&mut self) -> Vec<(u64, Answer)> {
        let answers = self.answers.drain(..).map(|(_, answer)| match answer.result {
            Ok(Reply::Kv(Outcome::Answers(mut answers))) => (answer.conn.0, answers.remove(0)),
            other => panic!("{:?}: {other:?}", answer.conn),
        });
        answers.collect()
    }
}

#[test]
fn what_one_node_computes_all_have() {
    let mut cluster = Cluster::new(3, &Options::default());
    assert_eq!(cluster.does(1, "HSET h a 1 b 2"), Answer::Integer(2));
    assert_eq!(cluster.does(2, "HSET h b 3 c 4"), Answer::Integer(1));
    for node in 1..=3 {
        assert_eq!(cluster.does(node, "HGET h b"), bytes("3"));
    }
    cluster.set(1, "s", "text");
    assert!(matches!(cluster.does(3, "HGET s a"), Answer::Error(_)));
    let Ok(Reply::Index(_)) = cluster.call(1, Call::HashMark) else { panic!("no mark") };
    cluster.run_until(cluster.now + 500 * MILLISECOND);
    let hashes: Vec<_> = (1..=3)
        .map(|node| {
            cluster.status(NodeId(node)).shards.iter().find(|s| s.kind == "kv").unwrap().hash
        })
        .collect();
    assert!(hashes[0].is_some() && hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
}

#[test]
fn a_command_sees_what_the_log_will_do_before_any_disk_has_it() {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.does(1, "HSET warm up 1");
    let set = |value: &str| Op::Set {
        key: text("k"),
        value: text(value),
        expiry: kv::Expiry::Never,
        when: kv::When::Always,
        old: false,
    };
    // All of them arrive before the first is durable.
    let start = cluster.now;
    let lines =
        [set("\0"), words("SETBIT k 7 1"), words("SETBIT k 6 1"), set("a"), words("SETBIT k 6 0")];
    for (at, op) in lines.into_iter().enumerate() {
        let call = Call::Kv(Batch::one(Bucket(0), op));
        let (conn, deadline) = (ConnId(10 + at as u64), Mono(start + 1_000 * MILLISECOND));
        let consistency = Consistency::Strong;
        let request = Request { conn, seq: 1, deadline, consistency, call };
        cluster.send(start + at as u64, NodeId(1), Input::Client(FromConn::Request(request)));
    }
    cluster.run_until(start + 20 * MILLISECOND);
    let answers: BTreeMap<u64, Answer> = cluster.told().into_iter().collect();
    assert_eq!(answers[&11], Answer::Integer(0));
    assert_eq!(answers[&14], Answer::Integer(0));
    // `a` is 0x61: its second lowest bit was 0 already.
    assert_eq!(cluster.get(1, "k"), bytes("a"));
}

#[test]
fn rows_that_only_the_tables_have_are_fetched_and_the_command_runs_again() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 16 << 10;
    options.engine.cache_bytes = 0;
    let mut cluster = Cluster::new(1, &options);
    cluster.does(1, "HSET h first 1");
    for n in 0..200 {
        cluster.set(1, &format!("k{n}"), &"v".repeat(500));
    }
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    assert_eq!(cluster.does(1, "HSET h second 2"), Answer::Integer(1));
    assert_eq!(cluster.does(1, "HGET h first"), bytes("1"));
    // A large one has pages of its own.
    for n in 0..600 {
        cluster.does(1, &format!("HSET large field{n} value{n}"));
    }
    for n in 0..200 {
        cluster.set(1, &format!("k{n}"), &"w".repeat(500));
    }
    for n in (0..600).step_by(37) {
        assert_eq!(cluster.does(1, &format!("HGET large field{n}")), bytes(&format!("value{n}")));
    }
}

#[test]
fn who_waited_longest_gets_the_first_element() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET warm up 1");
    for (conn, node) in [(10, 1), (11, 2), (12, 3)] {
        cluster.types(node, conn, "BLPOP q 0");
        cluster.run_until(cluster.now + 2 * MILLISECOND);
    }
    assert_eq!(cluster.told(), []);
    assert_eq!(cluster.does(2, "LPUSH q x"), Answer::Integer(1));
    cluster.run_until(cluster.now + 5 * MILLISECOND);
    assert_eq!(cluster.told(), [(10, popped("q", "x"))]);
    // Whoever leaves gets nothing: the element is the next one's.
    cluster.send(cluster.now, NodeId(2), Input::Client(FromConn::Close(ConnId(11))));
    cluster.run_until(cluster.now + 2 * MILLISECOND);
    cluster.does(1, "LPUSH q y");
    cluster.run_until(cluster.now + 5 * MILLISECOND);
    assert_eq!(cluster.told(), [(12, popped("q", "y"))]);
    cluster.does(1, "LPUSH q z");
    assert_eq!(cluster.does(3, "BLPOP q 1"), popped("q", "z"));
}

#[test]
fn who_waits_in_vain_is_told_in_time() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET warm up 1");
    let start = cluster.now;
    cluster.types(2, 10, "BLPOP q 1.5");
    cluster.run_until(start + 1_490 * MILLISECOND);
    assert_eq!(cluster.told(), []);
    cluster.run_until(start + 1_520 * MILLISECOND);
    assert_eq!(cluster.told(), [(10, Answer::NilList)]);
}

#[test]
fn those_who_wait_go_on_waiting_at_the_next_leader() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET warm up 1");
    for (conn, node) in [(10, 1), (11, 2), (12, 3)] {
        cluster.types(node, conn, "BLPOP q 0");
    }
    let leader = cluster.leader();
    let to = NodeId(1 + leader.0 % 3);
    let transfer = Call::Transfer { shard: base::ShardId(2), to: Some(to) };
    cluster.call(leader.0, transfer).unwrap();
    cluster.run_until(cluster.now + 500 * MILLISECOND);
    assert_eq!(cluster.leader(), to);
    for value in ["x", "y", "z"] {
        cluster.does(1, &format!("LPUSH q {value}"));
        cluster.run_until(cluster.now + 5 * MILLISECOND);
    }
    let mut told = cluster.told();
    told.sort_by_key(|(conn, _)| *conn);
    assert_eq!(told.iter().map(|(conn, _)| *conn).collect::<Vec<_>>(), [10, 11, 12]);
}

// ---- ranges of keys --------------------------------------------------------------------------

/// As new as the newest change of a key that begins so.
fn version_of(cluster: &mut Cluster, node: u64, prefix: &str) -> u64 {
    let versions = Batch::one(Bucket(0).range(), Op::Versions(vec![text(prefix)]));
    match cluster.call(node, Call::Kv(versions)) {
        Ok(Reply::Kv(Outcome::Answers(answers))) => match &answers[..] {
            [Answer::List(versions)] => match versions[..] {
                [Answer::Integer(version)] => version as u64,
                _ => panic!("{versions:?}"),
            },
            _ => panic!("{answers:?}"),
        },
        other => panic!("{other:?}"),
    }
}

/// Something that takes place only if no key that begins so has changed.
fn unless_changed(prefix: &str, version: u64, op: Op) -> Call {
    let mut batch = Batch::one(Bucket(0), op);
    let (bucket, key) = (Bucket(0).range(), text(prefix));
    batch.conditions.push(kv::Condition { bucket, key, version });
    Call::Kv(batch)
}

#[test]
fn what_read_a_range_is_refused_once_any_key_in_it_has_changed() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET job:0 a 1");
    for (change, holds) in [
        ("SET other 1", true),
        ("SET job:1 new", false),
        ("HINCRBY job:0 a 1", false),
        ("DEL job:1", false),
        ("DEL job:1", true),
        ("FLUSHDB", false),
    ] {
        for op in [Op::Add(text("n"), 1), words("HINCRBY h n 1"), Op::Get(text("n"))] {
            if change == "DEL job:1" && !holds {
                cluster.does(1, "SET job:1 x");
            }
            let version = version_of(&mut cluster, 2, "job:");
            cluster.does(3, change);
            let outcome = cluster.call(1, unless_changed("job:", version, op.clone()));
            let done = match outcome {
                Ok(Reply::Kv(Outcome::Answers(_))) => true,
                Ok(Reply::Kv(Outcome::Aborted)) => false,
                other => panic!("{change}, {op:?}: {other:?}"),
            };
            assert_eq!(done, holds, "{change}, {op:?}");
        }
    }
}

#[test]
fn of_two_that_read_a_range_and_add_to_it_at_once_only_one_does() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET warm up 1");
    let leader = cluster.leader();
    let version = version_of(&mut cluster, 1, "job:");
    for conn in [10, 11] {
        let set =
            Op::SetMany { pairs: vec![(text(&format!("job:{conn}")), text("x"))], absent: false };
        let (seq, deadline) = (1, Mono(cluster.now + 3_600_000 * MILLISECOND));
        let call = unless_changed("job:", version, set);
        let (conn, consistency) = (ConnId(conn), Consistency::Strong);
        let request = Request { conn, seq, deadline, consistency, call };
        cluster.send(cluster.now, leader, Input::Client(FromConn::Request(request)));
    }
    cluster.run_until(cluster.now + 50 * MILLISECOND);
    let outcomes: Vec<_> = cluster.answers.drain(..).map(|(_, answer)| answer.result).collect();
    let done = |it: &&Result<Reply, _>| matches!(it, Ok(Reply::Kv(Outcome::Answers(_))));
    assert_eq!((outcomes.len(), outcomes.iter().filter(done).count()), (2, 1), "{outcomes:?}");
}

#[test]
fn the_next_leader_knows_whether_a_range_has_changed() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET job:0 a 1");
    let (leader, version) = (cluster.leader(), version_of(&mut cluster, 1, "job:"));
    let to = NodeId(1 + leader.0 % 3);
    let transfer = Call::Transfer { shard: base::ShardId(2), to: Some(to) };
    cluster.call(leader.0, transfer).unwrap();
    cluster.run_until(cluster.now + 500 * MILLISECOND);
    assert_eq!(cluster.leader(), to);
    for (call, holds) in [
        (unless_changed("job:", version, Op::Add(text("job:1"), 1)), true),
        (unless_changed("job:", version, Op::Add(text("job:1"), 1)), false),
        (unless_changed("job:", 1, Op::Add(text("job:1"), 1)), false),
    ] {
        let outcome = cluster.call(1, call);
        assert_eq!(matches!(outcome, Ok(Reply::Kv(Outcome::Answers(_)))), holds, "{outcome:?}");
    }
}

// ---- leaving ---------------------------------------------------------------------------------

#[test]
fn a_node_that_stops_brings_home_what_it_was_asked_and_sends_the_rest_elsewhere() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "n", "1");
    let other = 1 + cluster.leader().0 % 3;
    let add = || Call::Kv(Batch::one(Bucket(0), Op::Add(text("n"), 1)));
    cluster.asks(other, 10, add());
    cluster.send(cluster.now, NodeId(other), Input::Stop);
    cluster.asks(other, 11, add());
    let told = |cluster: &Cluster, conn| {
        let answer = cluster.answers.iter().find(|(_, answer)| answer.conn == ConnId(conn));
        answer.map(|(_, answer)| answer.result.clone())
    };
    assert_eq!(told(&cluster, 11), Some(Err(base::Failure::NotDone(base::NotDone::Stopping))));
    assert_eq!((told(&cluster, 10), cluster.stopped), (None, None));
    while cluster.stopped.is_none() {
        cluster.run_until(cluster.now + MILLISECOND);
    }
    assert!(matches!(told(&cluster, 10), Some(Ok(_))), "it left before the answer came");
}

// ---- locks -----------------------------------------------------------------------------------

fn fence(answer: &Answer) -> i64 {
    match answer {
        Answer::List(items) => match items[..] {
            [Answer::Integer(fence), Answer::Integer(_)] => fence,
            _ => panic!("{items:?}"),
        },
        other => panic!("{other:?}"),
    }
}

/// A write that takes place only under a fence.
fn fenced(lock: &str, fence: i64, op: Op) -> Call {
    let mut batch = Batch::one(Bucket(0), op);
    let (bucket, key) = (state::keyspace::lock::BUCKET, text(lock));
    batch.conditions.push(kv::Condition { bucket, key, version: fence as u64 });
    Call::Kv(batch)
}

#[test]
fn a_lock_goes_down_the_line_and_its_old_fence_is_refused() {
    let mut cluster = Cluster::new(3, &Options::default());
    let first = fence(&cluster.does(1, "LOCK.ACQUIRE l a 10000"));
    cluster.types(2, 10, "LOCK.ACQUIRE l b 10000 WAIT 60000");
    cluster.run_until(cluster.now + 2 * MILLISECOND);
    cluster.types(3, 11, "LOCK.ACQUIRE l c 10000 WAIT 60000");
    cluster.run_until(cluster.now + 2 * MILLISECOND);
    assert_eq!(cluster.does(3, "LOCK.ACQUIRE l d 10000"), Answer::NilList);
    let write = |fence| fenced("l", fence, words("HSET h x 1"));
    assert!(matches!(cluster.call(2, write(first)), Ok(Reply::Kv(Outcome::Answers(_)))));
    assert_eq!(cluster.does(1, "LOCK.RELEASE l a"), Answer::Integer(0));
    cluster.run_until(cluster.now + 5 * MILLISECOND);
    let told = cluster.told();
    assert_eq!(told.len(), 1, "{told:?}");
    let second = fence(&told[0].1);
    assert!(told[0].0 == 10 && second > first);
    for (fence, holds) in [(first, false), (second, true)] {
        for op in [words("HSET h x 1"), Op::Add(text("n"), 1)] {
            let outcome = cluster.call(1, fenced("l", fence, op));
            let done = matches!(outcome, Ok(Reply::Kv(Outcome::Answers(_))));
            assert_eq!(done, holds, "{outcome:?}");
        }
    }
}

#[test]
fn a_lock_whose_holder_is_silent_goes_on_when_its_lease_is_over() {
    let mut cluster = Cluster::new(3, &Options::default());
    let first = fence(&cluster.does(1, "LOCK.ACQUIRE l a 1000"));
    let start = cluster.now;
    cluster.types(2, 10, "LOCK.ACQUIRE l b 1000 WAIT 60000");
    cluster.run_until(start + 900 * MILLISECOND);
    assert_eq!(cluster.told(), []);
    cluster.run_until(start + 1_050 * MILLISECOND);
    let told = cluster.told();
    assert!(told.len() == 1 && fence(&told[0].1) > first, "{told:?}");
    assert_eq!(cluster.does(1, "LOCK.RENEW l a"), Answer::Nil);
    assert_eq!(cluster.does(1, "LOCK.RELEASE l a"), Answer::Nil);
}

#[test]
fn the_line_outlives_the_leader() {
    let mut cluster = Cluster::new(3, &Options::default());
    fence(&cluster.does(1, "LOCK.ACQUIRE l a 60000"));
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|node| *node != leader.0).collect();
    for n in 0..20 {
        let line = format!("LOCK.ACQUIRE l w{n} 60000 WAIT 600000");
        cluster.types(others[n % 2], 10 + n as u64, &line);
        cluster.run_until(cluster.now + 2 * MILLISECOND);
    }
    cluster.lose(leader);
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    assert_eq!(cluster.told(), []);
    assert_eq!(cluster.does(others[0], "LOCK.RELEASE l a"), Answer::Integer(0));
    let (mut order, mut last) = (Vec::new(), 0);
    for n in 0..20 {
        cluster.run_until(cluster.now + 10 * MILLISECOND);
        let told = cluster.told();
        assert_eq!(told.len(), 1, "after {n}: {told:?}");
        let fence = fence(&told[0].1);
        assert!(fence > last);
        last = fence;
        order.push(told[0].0);
        assert_eq!(cluster.does(others[1], &format!("LOCK.RELEASE l w{n}")), Answer::Integer(0));
    }
    assert!(order.is_sorted(), "{order:?}");
}

// ---- watching --------------------------------------------------------------------------------

fn watch(prefix: &str, after: Option<u64>, wait_ms: u64) -> Call {
    let keys = Watched::Prefix(text(prefix));
    Call::Watch(Box::new(Watch {
        bucket: Bucket(0),
        keys,
        after: after.map(api::watch::Version::One),
        wait_ms,
        is_brief: false,
    }))
}

impl Cluster {
    pub fn seen(&mut self, node: u64, call: Call) -> Seen {
        match self.call(node, call) {
            Ok(Reply::Watch(seen)) => *seen,
            other => panic!("{other:?}"),
        }
    }
}

fn keys(seen: &Seen) -> Vec<Bytes> {
    seen.changes.iter().map(|change| change.key.clone()).collect()
}

#[test]
fn a_watcher_goes_from_node_to_node_and_misses_nothing() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "job:0", "before");
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let mut version = cluster.seen(1, watch("job:", None, 0)).version.number();
    let mut all = Vec::new();
    for n in 1..=30 {
        cluster.set(n % 3 + 1, &format!("job:{n}"), "x");
        cluster.set(n % 3 + 1, "other", "x");
        if n % 10 == 0 {
            let leader = cluster.leader();
            let to = Some(NodeId(1 + leader.0 % 3));
            cluster.call(leader.0, Call::Transfer { shard: base::ShardId(2), to }).unwrap();
            cluster.run_until(cluster.now + 500 * MILLISECOND);
        }
        let seen = cluster.seen((n + 1) % 3 + 1, watch("job:", Some(version), 20));
        assert!(!seen.read_again && seen.version.number() >= version);
        version = seen.version.number();
        all.extend(keys(&seen));
    }
    let expected: Vec<Bytes> = (1..=30).map(|n| text(&format!("job:{n}"))).collect();
    assert_eq!(all, expected);
}

#[test]
fn a_watcher_waits_for_a_change_and_no_longer_than_it_said() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "a", "1");
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    cluster.asks(2, 10, watch("a", None, 5_000));
    cluster.asks(2, 11, watch("b", None, 50));
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let (_, late) = cluster.answers.pop_front().unwrap();
    assert_eq!(late.conn, ConnId(11));
    assert!(cluster.answers.is_empty());
    cluster.does(3, "HSET a1 f v");
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    let (_, told) = cluster.answers.pop_front().unwrap();
    let Ok(Reply::Watch(seen)) = told.result else { panic!("{told:?}") };
    assert_eq!(keys(&seen), [text("a1")]);
}

#[test]
fn a_copy_has_small_values_of_every_type() {
    let mut cluster = Cluster::new(1, &Options::default());
    assert_eq!(cluster.does(1, "HSET h f v"), Answer::Integer(1));
    let walk = Walk::Copy { view: 0, cursor: Cursor(0) };
    let walk = Call::Walk(WalkRequest { bucket: Bucket(0), walk });
    let Ok(Reply::Walk(WalkReply::Copy { found, .. })) = cluster.call(1, walk) else {
        panic!("not a page of a copy")
    };
    let payload = found[0].value.clone().expect("it is small");
    let hash = Value::Hash(vec![(text("f"), text("v"))]);
    assert!(found[0].dumped && Value::restore(payload) == Ok(hash));
}

impl Cluster {
    /// The connections that are answered within so many milliseconds.
    fn answered_in(&mut self, ms: u64) -> Vec<u64> {
        self.run_until(self.now + ms * MILLISECOND);
        self.answers
            .drain(..)
            .filter(|(_, it)| it.result.is_ok())
            .map(|(_, it)| it.conn.0)
            .collect()
    }
}

#[test]
fn who_changes_its_mode_in_line_gets_no_exclusive_lock_beside_a_reader() {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.does(1, "LOCK.ACQUIRE l writer 10000");
    cluster.types(1, 10, "LOCK.ACQUIRE l reader 10000 WAIT 60000 SHARED");
    cluster.types(1, 11, "LOCK.ACQUIRE l other 10000 WAIT 60000 SHARED");
    assert_eq!(cluster.answered_in(10), []);
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Close(ConnId(11))));
    cluster.types(1, 12, "LOCK.ACQUIRE l other 10000 WAIT 60000");
    cluster.does(1, "LOCK.RELEASE l writer");
    assert_eq!(cluster.answered_in(10), [10]);
}

#[test]
fn nobody_sleeps_by_the_lease_of_a_former_holder() {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.does(1, "LOCK.ACQUIRE l a 3600000");
    cluster.types(1, 10, "LOCK.ACQUIRE l b 1000 WAIT 60000");
    cluster.types(1, 11, "LOCK.ACQUIRE l c 1000 WAIT 60000");
    cluster.does(1, "LOCK.RELEASE l a");
    assert_eq!(cluster.answered_in(1_100), [10, 11]);
}

#[test]
fn who_wakes_when_a_lease_ends_keeps_its_place_before_a_newcomer() {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.does(1, "LOCK.ACQUIRE l a 5000");
    cluster.types(1, 10, "LOCK.ACQUIRE l b 5000 WAIT 60000");
    assert_eq!(cluster.answered_in(4_990), []);
    // The node's next turn is late, and finds both.
    cluster.events.clear();
    cluster.now += 20 * MILLISECOND;
    cluster.types(1, 11, "LOCK.ACQUIRE l c 5000 WAIT 60000");
    assert_eq!(cluster.answered_in(10), [10]);
}

#[test]
fn a_lock_that_is_taken_again_counts_each_request_once() {
    let mut cluster = Cluster::new(1, &Options::default());
    for id in [1, 2, 2] {
        cluster.does(1, &format!("LOCK.ACQUIRE l a 5000 ID {id}"));
    }
    assert_eq!(cluster.does(1, "LOCK.RELEASE l a"), Answer::Integer(1));
}

#[test]
fn who_found_no_room_in_the_log_for_its_place_in_line_asks_again() {
    let mut options = Options::default();
    options.raft.uncommitted_bytes_max = 1;
    let mut cluster = Cluster::new(1, &options);
    cluster.does(1, "LOCK.ACQUIRE l a 60000");
    cluster.types(1, 10, "RPUSH busy x");
    cluster.types(1, 11, "LOCK.ACQUIRE l b 5000 WAIT 60000");
    assert_eq!(cluster.answered_in(10), [10]);
    cluster.does(1, "LOCK.RELEASE l a");
    assert_eq!(cluster.answered_in(100), [11]);
}

#[test]
fn a_leader_that_comes_back_waits_for_nothing_that_was_cut_off_its_log() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.does(1, "HSET h a 1");
    let first = cluster.leader();
    cluster.cut.insert(first);
    let pairs: Vec<_> = (0..2_000).map(|n| (text(&format!("{n:080}")), text("x"))).collect();
    for conn in 10..20 {
        let set = Op::SetMany { pairs: pairs.clone(), absent: false };
        cluster.asks(first.0, conn, Call::Kv(Batch::one(Bucket(0), set)));
    }
    cluster.answered_in(3_000);
    cluster.mend(first);
    cluster.answered_in(1_000);
    cluster.call(1, Call::Transfer { shard: underpin_node::KV, to: Some(first) }).unwrap();
    cluster.answered_in(100);
    cluster.types(first.0, 30, "HSET h b 2");
    assert_eq!(cluster.answered_in(100), [30]);
}
