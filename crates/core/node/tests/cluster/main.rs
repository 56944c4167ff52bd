//! Nodes wired together by hand: no loss, a fixed delay, logs that are durable after a moment. What
//! happens when things break is the simulator's subject; here is what happens when nothing does.

mod ageing;
mod answers;
mod blocking;
mod caches;
mod catch_up;
mod channels;
mod collections;
mod computed;
mod costs;
mod cut_off;
mod direct_reads;
mod drops;
mod failover;
mod full_replicas;
mod groups;
mod index;
mod large;
mod large_reads;
mod leaderless;
mod leading;
mod levels;
mod many_shards;
mod members;
mod merges;
mod moves;
mod pacing;
mod parts;
mod range_reads;
mod ranges;
mod read_order;
mod recover;
mod replicas;
mod sharded;
mod sizes;
mod slow_scans;
mod snapshot_reads;
mod stopping;
mod traces;
mod two_phase;
mod world;

use api::{Answer, Call, Consistency, FromConn, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ClusterId, ConnId, Failure, Incarnation, Mono, NodeId, NotDone};
use state::id;
use state::keyspace::cursor;
use state::kv::{self, Batch, Bucket, Expiry, Op, Outcome, When};
use state::tree;
use std::collections::BTreeSet;
use storage::tables::Tables;
use underpin_node::snowflake::{Layout, Recipe};
use underpin_node::{Effect, Fetch, Input, Options, Room};
use world::*;

#[test]
fn what_is_set_through_any_node_is_read_through_any_other() {
    let mut cluster = Cluster::new(3, &Options::default());
    for writer in 1..=3 {
        cluster.set(writer, "k", &format!("v{writer}"));
        for reader in 1..=3 {
            let expected = kv::Answer::Bytes(text(&format!("v{writer}")));
            assert_eq!(cluster.get(reader, "k"), expected);
        }
    }
    assert_eq!(cluster.get(1, "absent"), kv::Answer::Nil);
}

/// Connections have the same numbers again when a node starts again. What its former life had asked
/// for, and somebody answers only now, is nothing to them.
#[test]
fn an_answer_to_the_former_life_of_a_node_is_nobodys() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "a", "1");
    cluster.set(1, "b", "2");
    let leader = cluster.leader();
    let node = NodeId(1 + leader.0 % 3);
    let ask = |cluster: &mut Cluster, key: &str| {
        let call = Call::Kv(Batch::one(Bucket(0), Op::Get(text(key))));
        let (deadline, consistency) =
            (Mono(cluster.now + 5_000 * MILLISECOND), Consistency::Strong);
        let request = Request { conn: CONN, seq: 1000, deadline, consistency, call };
        cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
    };
    ask(&mut cluster, "a");
    let is_answer = |(to, input): &(NodeId, Input)| match input {
        Input::Peer(_, body) if *to == node => {
            underpin_node::describe_message(body.clone()).starts_with("Answered")
        }
        _ => false,
    };
    while !cluster.events.values().any(is_answer) {
        cluster.run_until(cluster.now + DELAY / 10);
    }
    let (_, late) = cluster.events.values().find(|event| is_answer(event)).unwrap();
    let Input::Peer(from, body) = late else { unreachable!() };
    let (from, body) = (*from, body.clone());

    cluster.lose(node);
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    cluster.start(node, Incarnation(100 + node.0), true, &members, &Options::default());
    cluster.run_until(cluster.now + 2000 * MILLISECOND);
    ask(&mut cluster, "b");
    cluster.run_until(cluster.now);
    cluster.send(cluster.now, node, Input::Peer(from, body));
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    let answers: Vec<_> = cluster.answers.drain(..).map(|(_, answer)| answer.result).collect();
    let b = kv::Answer::Bytes(text("2"));
    assert_eq!(answers, [Ok(Reply::Kv(Outcome::Answers(vec![b])))]);
}

#[test]
fn one_node_is_a_cluster() {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.set(1, "k", "v");
    assert_eq!(cluster.get(1, "k"), kv::Answer::Bytes(text("v")));
}

#[test]
fn rows_that_went_to_tables_are_found_there() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 4 << 10;
    options.engine.cache_bytes = 1 << 10;
    let mut cluster = Cluster::new(3, &options);
    for n in 0..200 {
        cluster.set(1 + n % 3, &format!("key{n}"), &"x".repeat(64));
    }
    assert!(cluster.hosts.values().all(|host| host.tables.stats().tables > 0));
    for n in 0..200 {
        let found = cluster.get(1 + n % 3, &format!("key{n}"));
        assert_eq!(found, kv::Answer::Bytes(text(&"x".repeat(64))), "key{n}");
    }
    // A write that needs the old row waits for it on every replica.
    let appended = cluster.kv(2, Op::Append(text("key7"), text("y")));
    assert_eq!(appended, kv::Answer::Integer(65));
    let walk = kv::scan::WalkRequest { bucket: Bucket(0), walk: kv::scan::Walk::Count };
    let counted = cluster.call(3, Call::Walk(walk)).unwrap();
    assert_eq!(counted, Reply::Walk(kv::scan::WalkReply::Count(200)));
}

/// A client that asks for more walks than there is time for holds up nobody but itself.
#[test]
fn walks_beyond_the_bound_wait_and_are_forgotten_once_nobody_waits() {
    let mut options = Options { walks_max: 1, ..Options::default() };
    options.engine.memtable_bytes = 1 << 10;
    let mut cluster = Cluster::new(1, &options);
    (0..20).for_each(|n| cluster.set(1, &format!("key{n}"), &"x".repeat(100)));
    let walk = kv::scan::WalkRequest { bucket: Bucket(0), walk: kv::scan::Walk::Count };
    let before = cluster.ranges;
    cluster.late = Some((NodeId(1), None));
    for seq in 1000..1010 {
        let deadline = Mono(cluster.now + 1000 * MILLISECOND);
        let (consistency, call) = (Consistency::Strong, Call::Walk(walk.clone()));
        let request = Request { conn: ConnId(2), seq, deadline, consistency, call };
        cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    }
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    assert_eq!(cluster.get(1, "key7"), kv::Answer::Bytes(text(&"x".repeat(100))));
    cluster.run_until(cluster.now + 2000 * MILLISECOND);
    let too_late = Err(Failure::NotDone(NotDone::Deadline));
    let answers: Vec<_> = cluster.answers.drain(..).map(|(_, answer)| answer.result).collect();
    assert_eq!(answers, vec![too_late; 10]);

    let (_, late) = cluster.late.take().unwrap();
    let (fetch, asked) = late.expect("the first walk asked the tables");
    let fetched = cluster.fetch(NodeId(1), asked);
    cluster.send(cluster.now, NodeId(1), Input::Fetched(fetch, fetched));
    let counted = cluster.call(1, Call::Walk(walk)).unwrap();
    assert_eq!(counted, Reply::Walk(kv::scan::WalkReply::Count(20)));
    assert_eq!(cluster.ranges - before, 2, "nine walks were not begun");
}

/// A bucket is emptied, or a snapshot takes a replica's place, while somebody walks over it: the walk
/// sees the rows that were there when it began, so tables have to keep them for it.
#[test]
fn rows_that_die_under_a_walk_are_kept_to_its_end() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 1 << 10;
    let mut cluster = Cluster::new(1, &options);
    let fill = |cluster: &mut Cluster| {
        (0..20).for_each(|n| cluster.set(1, &format!("key{n}"), &"x".repeat(100)));
    };
    fill(&mut cluster);
    cluster.late = Some((NodeId(1), None));
    let walk = kv::scan::WalkRequest { bucket: Bucket(0), walk: kv::scan::Walk::Count };
    let (deadline, consistency) = (Mono(cluster.now + 10_000 * MILLISECOND), Consistency::Strong);
    let request =
        Request { conn: ConnId(2), seq: 1, deadline, consistency, call: Call::Walk(walk) };
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    assert_eq!(cluster.kv(1, Op::FlushAll), kv::Answer::Done);
    fill(&mut cluster);
    let dead = |cluster: &mut Cluster| cluster.compactions.drain(..).flatten().count();
    assert_eq!(dead(&mut cluster), 0, "rows would be dropped that a walk has yet to see");

    let (_, late) = cluster.late.take().unwrap();
    let (fetch, asked) = late.expect("the walk asked the tables");
    let fetched = cluster.fetch(NodeId(1), asked);
    cluster.send(cluster.now, NodeId(1), Input::Fetched(fetch, fetched));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    let counted = cluster.answers.pop_front().unwrap().1.result;
    assert_eq!(counted, Ok(Reply::Walk(kv::scan::WalkReply::Count(20))));
    fill(&mut cluster);
    assert!(dead(&mut cluster) > 0, "they are kept for good");
}

/// A page of a copy: its view, where to go on, and the keys with the first letter of their values.
fn copy(cluster: &mut Cluster, bucket: u16, view: u64, cursor: u64) -> (u64, u64, Vec<String>) {
    let cursor = cursor::Cursor(cursor);
    let walk = kv::scan::Walk::Copy { view, cursor };
    let walk = Call::Walk(kv::scan::WalkRequest { bucket: Bucket(bucket), walk });
    let Reply::Walk(kv::scan::WalkReply::Copy { view, next, found, .. }) =
        cluster.call(1, walk).unwrap()
    else {
        panic!("not a page of a copy")
    };
    let shown = |found: kv::scan::Found| {
        let value = found.value.expect("copies have values");
        format!("{}={}", String::from_utf8_lossy(&found.key), char::from(value[0]))
    };
    (view, next.0, found.into_iter().map(shown).collect())
}

#[test]
fn a_copy_is_of_one_moment_whatever_is_written_flushed_and_emptied_meanwhile() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 64 << 10;
    options.engine.cache_bytes = 0;
    let mut cluster = Cluster::new(1, &options);
    let fill = |cluster: &mut Cluster, letter: &str, bytes: usize| {
        (0..3).for_each(|n| cluster.set(1, &format!("key{n}"), &letter.repeat(bytes)));
    };
    // Two such values are as much as a page holds.
    fill(&mut cluster, "a", 2 << 20);
    let (view, next, mut keys) = copy(&mut cluster, 0, 0, 0);
    assert!(view > 0 && view <= 1 << 53 && next > 0 && keys.len() == 2, "{keys:?}");
    fill(&mut cluster, "b", 64 << 10);
    assert_eq!(cluster.kv(1, Op::FlushAll), kv::Answer::Done);
    fill(&mut cluster, "c", 64 << 10);
    let (same, end, rest) = copy(&mut cluster, 0, view, next);
    assert_eq!((same, end), (view, 0));
    keys.extend(rest);
    keys.sort();
    assert_eq!(keys, ["key0=a", "key1=a", "key2=a"]);
    assert_eq!(copy(&mut cluster, 1, view, 0), (view, 0, vec![]), "another bucket, as it was then");

    let others: Vec<u64> = (0..4).map(|_| copy(&mut cluster, 0, 0, 0).0).collect();
    assert_eq!(copy(&mut cluster, 0, view, 0), (0, 0, vec![]), "too many go on at a time");
    cluster.run_until(cluster.now + 61_000 * MILLISECOND);
    assert_eq!(copy(&mut cluster, 0, others[3], 0), (0, 0, vec![]), "nobody went on with it");
}

/// A commit takes 1.5 ms here, which makes a window of 18 entries.
#[test]
fn writes_share_an_entry_only_while_the_window_is_full() {
    assert_eq!(entries_for_writes_within_2_ms(20), 20);
    let entries = entries_for_writes_within_2_ms(200);
    assert!((19..=37).contains(&entries), "{entries} entries for 200 writes");
}

fn entries_for_writes_within_2_ms(count: u64) -> u64 {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let last = |cluster: &Cluster| cluster.status(leader).shards[1].last.0;
    let before = last(&cluster);
    for seq in 1000..1000 + count {
        let at = cluster.now + (seq - 1000) * 2 * MILLISECOND / count;
        let value = text(&seq.to_string());
        let op = Op::Append(text("k"), value);
        let (consistency, call) = (Consistency::Strong, Call::Kv(Batch::one(Bucket(0), op)));
        let deadline = Mono(at + 1000 * MILLISECOND);
        let request = Request { conn: ConnId(2), seq, deadline, consistency, call };
        cluster.send(at, leader, Input::Client(FromConn::Request(request)));
    }
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let answers: Vec<_> = cluster.answers.drain(..).map(|(_, answer)| answer.seq).collect();
    assert_eq!(answers, (1000..1000 + count).collect::<Vec<u64>>());
    last(&cluster) - before
}

#[test]
fn reads_with_large_answers_take_several_turns() {
    let options = Options { turn_answer_bytes: 10_000, ..Options::default() };
    let mut cluster = Cluster::new(1, &options);
    cluster.set(1, "k", &"x".repeat(6_000));
    cluster.set(1, "small", "x");
    let (now, node) = (time(cluster.now), &mut cluster.hosts.get_mut(&NodeId(1)).unwrap().node);
    let mut effects = Vec::new();
    for seq in 1000..1011 {
        let deadline = now.mono + std::time::Duration::from_secs(1);
        let (conn, key) = if seq == 1010 { (ConnId(3), "small") } else { (ConnId(2), "k") };
        let call = Call::Kv(Batch::one(Bucket(0), Op::Get(text(key))));
        let consistency = Consistency::Strong;
        let request = Request { conn, seq, deadline, consistency, call };
        node.step(now, Input::Client(FromConn::Request(request)), &mut effects);
    }
    let mut turns = Vec::new();
    while node.deadline() == Some(now.mono) {
        node.turn(now, &mut effects);
        let answers = effects.drain(..).filter(|effect| matches!(effect, Effect::Answer(_)));
        turns.push(answers.count());
    }
    assert_eq!(turns, [3, 2, 2, 2, 2], "the small read of another connection is in the first");
}

/// A thousand keys are work for a turn, so one that names many times as many takes many turns. It sees
/// one moment all the same, in memory and in tables, and nothing that has ended by then.
#[test]
fn a_read_of_many_keys_takes_many_turns_and_sees_one_moment() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 64 << 10;
    options.engine.cache_bytes = 1 << 10;
    let mut cluster = Cluster::new(3, &options);
    let set = |cluster: &mut Cluster, from: u64, value: &str| {
        let pairs = (from..from + 500).map(|n| (text(&format!("key{n}")), text(value)));
        let op = Op::SetMany { pairs: pairs.collect(), absent: false };
        assert_eq!(cluster.kv(1, op), kv::Answer::Done);
    };
    (0..10).for_each(|part| set(&mut cluster, part * 500, "old"));
    let (key, value) = (text("key4999"), text("ended"));
    let expiry = Expiry::InMs(200);
    cluster.kv(1, Op::Set { key, value, expiry, when: When::Always, old: false });
    cluster.run_until(cluster.now + 220 * MILLISECOND);

    let keys: Vec<Bytes> = (0..5_000).map(|n| text(&format!("key{n}"))).collect();
    let mut expected = vec![kv::Answer::Bytes(text("old")); 5_000];
    expected[4_999] = kv::Answer::Nil;
    for node in 1..=3 {
        let (many, turns) = (Op::GetMany(keys.clone()), cluster.numbered);
        assert!(cluster.kv(node, many) == kv::Answer::List(expected.clone()), "through n{node}");
        assert!(cluster.numbered - turns > 5, "in one go");
    }
    let mut batch = Batch::one(Bucket(0), Op::Exists(keys.clone()));
    batch.ops.push((Bucket(0), Op::Get(text("key7"))));
    let outcome = cluster.call(2, Call::Kv(batch));
    let both = vec![kv::Answer::Integer(4_999), kv::Answer::Bytes(text("old"))];
    assert_eq!(outcome, Ok(Reply::Kv(Outcome::Answers(both))));

    // What is written meanwhile is not seen, whichever piece it would be in.
    let call = Call::Kv(Batch::one(Bucket(0), Op::GetMany(keys)));
    let (consistency, deadline) = (Consistency::Strong, Mono(cluster.now + 5_000 * MILLISECOND));
    let request = Request { conn: ConnId(2), seq: 1, deadline, consistency, call };
    let leader = cluster.leader();
    cluster.send(cluster.now, leader, Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 2 * MILLISECOND);
    let pairs = (0..900).map(|n| (text(&format!("key{}", n * 5)), text("new"))).collect();
    let (seq, op) = (2, Op::SetMany { pairs, absent: false });
    let call = Call::Kv(Batch::one(Bucket(0), op));
    let request = Request { conn: ConnId(3), seq, deadline, consistency, call };
    cluster.send(cluster.now, leader, Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    let many = cluster.answers.iter().find(|(_, answer)| answer.conn == ConnId(2));
    let Ok(Reply::Kv(Outcome::Answers(many))) = &many.expect("an answer").1.result else {
        panic!("{many:?}");
    };
    let kv::Answer::List(many) = &many[0] else { panic!("{many:?}") };
    let new = many.iter().filter(|value| **value == kv::Answer::Bytes(text("new"))).count();
    assert!(new == 0 || new == 900, "{new} of 900 new values");
}

/// So does a write of many keys, on every replica; and nobody sees half of it, nor does a table.
#[test]
fn a_write_of_many_keys_takes_many_turns_and_nobody_sees_half_of_it() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 64 << 10;
    options.engine.cache_bytes = 1 << 10;
    let mut cluster = Cluster::new(3, &options);
    let keys: Vec<Bytes> = (0..6_000).map(|n| text(&format!("key{n}"))).collect();
    let store = |value: &str, absent: bool| Op::SetMany {
        pairs: keys.iter().map(|key| (key.clone(), text(value))).collect(),
        absent,
    };
    assert_eq!(cluster.kv(1, store("0", true)), kv::Answer::Integer(1));
    assert_eq!(cluster.kv(1, store("x", true)), kv::Answer::Integer(0));
    let ask = |cluster: &mut Cluster, node, conn, seq, consistency, call| {
        let deadline = Mono(cluster.now + 9_000 * MILLISECOND);
        let request = Request { conn: ConnId(conn), seq, deadline, consistency, call };
        cluster.send(cluster.now, NodeId(node), Input::Client(FromConn::Request(request)));
    };
    for round in 1..=5 {
        let call = Call::Kv(Batch::one(Bucket(0), store(&round.to_string(), false)));
        ask(&mut cluster, round % 3 + 1, 2, round, Consistency::Strong, call);
        for look in 0..40 {
            for node in 1..=3 {
                let ends = [0, 3_000, 5_999].map(|at| keys[at].clone()).to_vec();
                let call = Call::Kv(Batch::one(Bucket(0), Op::GetMany(ends)));
                let how = if look % 2 == 0 { Consistency::Strong } else { Consistency::Eventual };
                ask(&mut cluster, node, 3, round * 1_000 + look, how, call);
            }
            cluster.run_until(cluster.now + MILLISECOND / 10);
        }
        cluster.run_until(cluster.now + 100 * MILLISECOND);
    }
    let answers = std::mem::take(&mut cluster.answers);
    let mut looks = 0;
    for (_, answer) in answers.iter().filter(|(_, answer)| answer.conn == ConnId(3)) {
        let Ok(Reply::Kv(Outcome::Answers(seen))) = &answer.result else { panic!("{answer:?}") };
        let kv::Answer::List(seen) = &seen[0] else { panic!("{seen:?}") };
        assert!(seen.iter().all(|value| *value == seen[0]), "half of a batch: {seen:?}");
        looks += 1;
    }
    assert_eq!(looks, 5 * 40 * 3);
    assert_eq!(cluster.kv(2, Op::Delete(keys)), kv::Answer::Integer(6_000));
    let Ok(Reply::Index(_)) = cluster.call(1, Call::HashMark) else { panic!("no mark") };
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let hashes = (1..=3).map(|node| cluster.status(NodeId(node)).shards[1].hash.expect("a hash"));
    let hashes: BTreeSet<_> = hashes.collect();
    assert_eq!(hashes.len(), 1, "replicas differ");
}

#[test]
fn a_key_ends_when_its_time_has_come_and_is_swept() {
    let mut cluster = Cluster::new(3, &Options::default());
    let (key, value) = (text("k"), text("v"));
    let expiry = Expiry::InMs(500);
    cluster.kv(1, Op::Set { key, value, expiry, when: When::Always, old: false });
    assert_eq!(cluster.get(2, "k"), kv::Answer::Bytes(text("v")));
    cluster.run_until(cluster.now + 600 * MILLISECOND);
    assert_eq!(cluster.get(2, "k"), kv::Answer::Nil);
}

#[test]
fn every_node_hashes_the_same_state_at_a_mark() {
    let mut cluster = Cluster::new(3, &Options::default());
    for n in 0..50 {
        cluster.set(1, &format!("key{n}"), "v");
    }
    let Ok(Reply::Index(index)) = cluster.call(2, Call::HashMark) else { panic!("no mark") };
    cluster.set(1, "key0", "another");
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    let hashes: Vec<_> = cluster
        .hosts
        .values()
        .map(|host| host.node.status(time(cluster.now)).shards[1].hash.expect("a hash"))
        .collect();
    assert!(hashes.iter().all(|hash| *hash == hashes[0] && hash.0 == index), "{hashes:?}");
}

#[test]
fn the_hash_of_an_older_mark_does_not_replace_that_of_a_newer_one() {
    let mut cluster = Cluster::new(3, &Options { turn_rows: 1, ..Options::default() });
    let fill = |count| Op::SetMany {
        pairs: (0..count).map(|n| (text(&format!("key{n}")), text("v"))).collect(),
        absent: false,
    };
    cluster.kv(1, fill(40_000));
    let leader = cluster.leader().0;
    let late = NodeId(leader % 3 + 1);
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    cluster.cut.insert(late);
    cluster.call(leader, Call::HashMark).unwrap();
    cluster.kv(leader, fill(5_000));
    cluster.kv(leader, Op::Flush);
    let Ok(Reply::Index(newest)) = cluster.call(leader, Call::HashMark) else { panic!("no mark") };
    // The late node still hashes at the second mark. That has no rows, so its scan ends first.
    cluster.mend(late);
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert_eq!(cluster.status(late).shards[1].hash.map(|(index, _)| index), Some(newest));
}

#[test]
fn leadership_is_handed_over_and_clients_notice_nothing() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let old = cluster.leader();
    cluster.call(1, Call::Transfer { shard: underpin_node::KV, to: None }).unwrap();
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    assert_ne!(cluster.leader(), old);
    assert_eq!(cluster.get(old.0, "k"), kv::Answer::Bytes(text("v")));
}

#[test]
fn writes_do_not_pause_for_a_transfer_to_a_node_that_has_just_stopped() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let gone = NodeId(leader.0 % 3 + 1);
    cluster.lose(gone);
    cluster.send(cluster.now, leader, Input::PeerDown(gone));
    let before = cluster.now;
    let transfer = Call::Transfer { shard: underpin_node::KV, to: Some(gone) };
    assert!(matches!(cluster.call(leader.0, transfer), Err(base::Failure::NotDone(_))));
    cluster.set(leader.0, "k", "w");
    assert!(cluster.now - before < 50 * MILLISECOND);
}

#[test]
fn a_node_that_stops_passes_on_a_leadership_that_it_gets_meanwhile() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let stopping = NodeId(leader.0 % 3 + 1);
    // A write that the leader holds back keeps the node from stopping at once.
    cluster.send(cluster.now, leader, Input::Debt(100));
    let (deadline, consistency) = (Mono(cluster.now + 5_000 * MILLISECOND), Consistency::Strong);
    let request = Request { conn: ConnId(3), seq: 1, deadline, consistency, call: put(1) };
    cluster.send(cluster.now, stopping, Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + MILLISECOND);
    cluster.send(cluster.now, stopping, Input::Stop);
    let transfer = Call::Transfer { shard: underpin_node::KV, to: Some(stopping) };
    cluster.call(leader.0, transfer).unwrap();
    cluster.run_until(cluster.now + 200 * MILLISECOND);
    assert_eq!(cluster.stopped, Some(stopping));
    assert_ne!(cluster.leader(), stopping);
}

/// Clients of every node write without waiting for answers while the leadership goes round. What an old
/// leader did not do is done by the next one, in the order of each client.
#[test]
fn pipelines_notice_nothing_while_the_leadership_is_handed_over() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let (from, writes) = (cluster.now, 1_000);
    for number in 0..writes {
        let at = from + number * MILLISECOND * 3 / 10;
        for node in 1..=3 {
            let key = text(&format!("of{node}"));
            let op = match number % 10 {
                9 => Op::Get(key),
                _ => Op::Append(key, text(&format!("{number},"))),
            };
            let (consistency, call) = (Consistency::Strong, Call::Kv(Batch::one(Bucket(0), op)));
            let (conn, deadline) = (ConnId(2), Mono(at + 5_000 * MILLISECOND));
            let request = Request { conn, seq: 1 + number, deadline, consistency, call };
            cluster.send(at, NodeId(node), Input::Client(FromConn::Request(request)));
        }
    }
    for turn in 1..=3 {
        let at = from + turn * 70 * MILLISECOND;
        cluster.run_until(at);
        let leader = cluster.leader();
        let call = Call::Transfer { shard: underpin_node::KV, to: None };
        let (consistency, deadline) = (Consistency::Strong, Mono(at + 1_000 * MILLISECOND));
        let request = Request { conn: ConnId(3), seq: turn, deadline, consistency, call };
        cluster.send(at, leader, Input::Client(FromConn::Request(request)));
        cluster.run_until(at + 50 * MILLISECOND);
        assert_ne!(cluster.leader(), leader);
    }
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    let answers = std::mem::take(&mut cluster.answers);
    let failed: Vec<_> = answers.iter().filter(|(_, answer)| answer.result.is_err()).collect();
    assert_eq!(failed, Vec::<&(NodeId, Answer)>::new());
    assert_eq!(answers.len() as u64, 3 * writes + 3, "each has one answer");
    let appended = (0..writes).filter(|number| number % 10 != 9);
    let expected: String = appended.map(|number| format!("{number},")).collect();
    for node in 1..=3 {
        let found = cluster.get(1, &format!("of{node}"));
        assert!(found == kv::Answer::Bytes(text(&expected)), "of{node}: {found:?}");
    }
}

#[test]
fn without_a_quorum_clients_are_told_so_as_soon_as_it_is_known() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    for lost in [2, 3] {
        cluster.cut.insert(NodeId(lost));
        (1..=3).for_each(|node| {
            cluster.send(cluster.now, NodeId(node), Input::PeerDown(NodeId(lost)));
        });
    }
    let no_quorum = Err(Failure::NotDone(NotDone::NoQuorum));
    let get = Call::Kv(Batch::one(Bucket(0), Op::Get(text("k"))));
    let from = cluster.now;
    assert_eq!(cluster.call(1, get.clone()), no_quorum);
    let waited = (cluster.now - from) / MILLISECOND;
    assert!((500..=2_000).contains(&waited), "the first is told after {waited} ms");
    let from = cluster.now;
    assert_eq!(cluster.call(1, get), no_quorum);
    assert!(cluster.now - from <= 2 * MILLISECOND, "the others at once");
    cluster.mend(NodeId(2));
    cluster.mend(NodeId(3));
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert_eq!(cluster.get(1, "k"), kv::Answer::Bytes(text("v")));
}

#[test]
fn a_node_that_missed_what_the_log_has_dropped_comes_back_by_snapshot() {
    comes_back_by_snapshot(0, 4);
}

#[test]
fn a_snapshot_that_began_before_the_bulk_link_was_up_is_sent_all_the_same() {
    comes_back_by_snapshot(1000, 4);
}

#[test]
fn a_snapshot_whose_last_chunk_fills_the_window_is_over_when_that_is_acknowledged() {
    comes_back_by_snapshot(0, 1);
}

/// Three nodes, of which the first is cut off and needs a snapshot, and another one of them.
fn one_behind_the_log(chunks: usize) -> (Cluster, NodeId, NodeId) {
    let mut options = Options { snapshot_chunks: chunks, ..Options::default() };
    options.engine.memtable_bytes = 8 << 10;
    options.raft.retain_bytes_max = 4 << 10;
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "before", "v");
    let lost = *cluster.hosts.keys().find(|id| **id != cluster.leader()).unwrap();
    let other = *cluster.hosts.keys().find(|id| **id != lost).unwrap();
    cluster.cut.insert(lost);
    for n in 0..500 {
        cluster.set(other.0, &format!("key{n}"), &"x".repeat(100));
    }
    (cluster, lost, other)
}

/// The bulk links come up so many milliseconds after the others, and so many chunks may be under way.
fn comes_back_by_snapshot(bulk_late_ms: u64, chunks: usize) {
    let (mut cluster, lost, other) = one_behind_the_log(chunks);
    cluster.cut.clear();
    cluster.bulk_from = cluster.now + bulk_late_ms * MILLISECOND;
    cluster.run_until(cluster.now + 3 * bulk_late_ms * MILLISECOND + 3000 * MILLISECOND);
    let Ok(Reply::Index(index)) = cluster.call(other.0, Call::HashMark) else { panic!("no mark") };
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    for (id, host) in &cluster.hosts {
        let status = host.node.status(time(cluster.now));
        let kv = &status.shards[1];
        assert_eq!(kv.hash.map(|(at, _)| at), Some(index), "{id}");
        assert_eq!(kv.hash, cluster.hosts[&other].node.status(time(cluster.now)).shards[1].hash);
    }
    let kv = |id: &NodeId| cluster.hosts[id].node.status(time(cluster.now)).shards[1].clone();
    let first = kv(&lost).first;
    assert!(first > base::Index(100), "the log of {lost} begins at {first}, so no snapshot came");
    assert_eq!(kv(&lost).snapshots_installed, 1);
    let sent: u64 = cluster.hosts.keys().map(|id| kv(id).snapshots_sent).sum();
    assert_eq!(sent, 1);
}

/// All rows of a snapshot have come and are not on the disk yet, when its sender gives up and begins
/// with a newer one.
#[test]
fn no_snapshot_begins_while_another_is_installed() {
    let (mut cluster, lost, other) = one_behind_the_log(100);
    cluster.slow.insert(lost, Vec::new());
    cluster.cut.clear();
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    let applied = |cluster: &Cluster| cluster.status(lost).shards[1].applied;
    let first = applied(&cluster);
    assert!(first > base::Index(100), "no snapshot has come");
    for n in 0..250 {
        cluster.set(other.0, &format!("key{n}"), "newer");
    }
    cluster.run_until(cluster.now + 30_000 * MILLISECOND);
    assert_eq!(applied(&cluster), first, "another one has come");
    cluster.fast_again(lost);
    cluster.run_until(cluster.now + 10_000 * MILLISECOND);
    let Ok(Reply::Index(index)) = cluster.call(other.0, Call::HashMark) else { panic!("no mark") };
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let [back, there] = [lost, other].map(|node| cluster.status(node).shards[1].hash);
    assert_eq!(back.map(|(at, _)| at), Some(index));
    assert_eq!(back, there);
}

#[test]
fn a_log_that_is_kept_for_a_node_that_is_away_asks_for_no_flushes() {
    let options = Options { flush_log_bytes: 16 << 10, ..Options::default() };
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "before", "v");
    let away = *cluster.hosts.keys().find(|id| **id != cluster.leader()).unwrap();
    let other = *cluster.hosts.keys().find(|id| **id != away).unwrap();
    cluster.cut.insert(away);
    let value = "x".repeat(1 << 10);
    (0..160).for_each(|n| cluster.set(other.0, &format!("key{n}"), &value));
    // Two nodes, each with a flush for every 16 KiB of 160 and a little.
    let flushes = cluster.compactions.len();
    assert!((18..=26).contains(&flushes), "{flushes} flushes");
    // The third one has all of it to apply when it comes back.
    cluster.mend(away);
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    let more = cluster.compactions.len() - flushes;
    assert!((1..=13).contains(&more), "{more} flushes to catch up");
    let [back, there] = [away, other].map(|node| cluster.status(node).shards[1].clone());
    assert_eq!((back.applied, back.snapshots_installed), (there.applied, 0));
}

/// What the memtable that is being written out refers to is needed after a crash, so rows that died
/// since must not be dropped before the next one is on the disk.
#[test]
fn rows_die_no_sooner_than_their_death_is_on_the_disk() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 4 << 10;
    let mut cluster = Cluster::new(1, &options);
    cluster.slow.insert(NodeId(1), Vec::new());
    let fill = |cluster: &mut Cluster| {
        (0..5).for_each(|n| cluster.set(1, &format!("key{n}"), &"x".repeat(1_000)));
    };
    fill(&mut cluster);
    assert_eq!(cluster.kv(1, Op::FlushAll), kv::Answer::Done);
    let frozen = cluster.slow.remove(&NodeId(1)).expect("it was slow");
    assert_eq!(frozen.len(), 1, "a flush was to be under way");
    frozen.iter().for_each(|job| cluster.write_out(NodeId(1), job));
    fill(&mut cluster);
    cluster.run_until(cluster.now + 1_500 * MILLISECOND);
    let deaths: Vec<usize> = cluster.compactions.iter().map(Vec::len).collect();
    assert_eq!(deaths[..2], [0, 1], "{:?}", cluster.compactions);
}

fn room(cluster: &mut Cluster, node: NodeId, room: Room) {
    cluster.send(cluster.now, node, Input::Room(room));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
}

#[test]
fn what_takes_space_is_refused_unless_a_quorum_of_disks_has_room() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let followers: Vec<NodeId> = cluster.hosts.keys().copied().filter(|id| *id != leader).collect();
    room(&mut cluster, followers[0], Room::Reserve);
    cluster.set(1, "k", "one full disk of three");
    room(&mut cluster, followers[1], Room::Reserve);
    let value = text("two");
    let set =
        Op::Set { key: text("k"), value, expiry: Expiry::Never, when: When::Always, old: false };
    for node in 1..=3 {
        let refused = cluster.call(node, Call::Kv(Batch::one(Bucket(0), set.clone())));
        assert_eq!(refused, Err(Failure::NotDone(NotDone::DiskFull)));
        assert_eq!(cluster.get(node, "k"), kv::Answer::Bytes(text("one full disk of three")));
    }
    assert_eq!(cluster.kv(1, Op::Delete(vec![text("k")])), kv::Answer::Integer(1));
    room(&mut cluster, followers[0], Room::Ample);
    cluster.set(1, "k", "v");
}

#[test]
fn a_full_disk_refuses_a_script_only_when_it_adds_data() {
    let cluster = &mut Cluster::new(3, &Options::default());
    let buckets = [Bucket(0), sharded::make(cluster, "spread", 4, 3)];
    let eval = |cluster: &mut Cluster, bucket, script: &str| {
        sharded::one(cluster, 2, bucket, sharded::command(&["EVAL", script, "0"]))
    };
    for bucket in buckets {
        eval(cluster, bucket, "return redis.call('MSET', 'lock', 'me', 'other', 1)");
    }
    (1..=3).for_each(|node| room(cluster, NodeId(node), Room::Reserve));
    let release = "return redis.call('GET', 'lock') == 'me' and redis.call('DEL', 'lock')";
    for bucket in buckets {
        for script in
            ["redis.call('SET', 'a', 1)", "redis.call('DEL', 'lock') redis.call('INCR', 'a')"]
        {
            let answer = eval(cluster, bucket, script);
            let is_refused =
                matches!(&answer, kv::Answer::Error(it) if it.starts_with(b"OOM the disk"));
            assert!(is_refused, "{script}: {answer:?}");
        }
        assert_eq!(eval(cluster, bucket, release), kv::Answer::Integer(1));
        let left = eval(cluster, bucket, "return redis.call('EXISTS', 'lock', 'other', 'a')");
        assert_eq!(left, kv::Answer::Integer(1));
    }
    let loaded = cluster.kv(1, sharded::command(&["SCRIPT", "LOAD", release]));
    assert!(matches!(loaded, kv::Answer::Bytes(_)), "{loaded:?}");
}

#[test]
fn a_leader_whose_disk_stays_full_hands_over_to_one_with_room() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let full = cluster.leader();
    let other = *cluster.hosts.keys().find(|id| **id != full).unwrap();
    let third = *cluster.hosts.keys().find(|id| **id != full && **id != other).unwrap();
    room(&mut cluster, full, Room::Reserve);
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    assert_eq!(cluster.leader(), full, "a merge may be about to make room");
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert_ne!(cluster.leader(), full);
    cluster.set(full.0, "k", "w");
    // With two full disks there is nobody to hand over to.
    let leader = cluster.leader();
    room(&mut cluster, leader, Room::Reserve);
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    assert_eq!(cluster.leader(), leader, "{other} or {third}");
}

#[test]
fn a_leader_whose_disk_is_full_again_and_again_hands_over_too() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let full = cluster.leader();
    for state in [Room::Reserve, Room::Ample].repeat(3).into_iter().chain([Room::Reserve]) {
        room(&mut cluster, full, state);
        cluster.run_until(cluster.now + 500 * MILLISECOND);
    }
    assert_ne!(cluster.leader(), full);
}

#[test]
fn an_answer_larger_than_a_frame_reaches_a_client_of_another_node() {
    let mut cluster = Cluster::new(3, &Options::default());
    let keys: Vec<String> = (0..6).map(|n| format!("key{n}")).collect();
    for key in &keys {
        cluster.set(1, key, &"x".repeat(3 << 20));
    }
    let keys: Vec<Bytes> = keys.iter().map(|key| text(key)).collect();
    for node in 1..=3 {
        let kv::Answer::List(values) = cluster.kv(node, Op::GetMany(keys.clone())) else {
            panic!()
        };
        assert_eq!(values, vec![kv::Answer::Bytes(text(&"x".repeat(3 << 20))); 6]);
    }
}

#[test]
fn a_lost_disk_is_refused_under_its_old_name_and_joins_again_once_it_is_replaced() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    for n in 0..100 {
        cluster.set(1, &format!("key{n}"), "v");
    }
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    let (lost, fresh) = (NodeId(3), Incarnation(999));
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    cluster.hosts.remove(&lost);
    cluster.events.retain(|_, (to, _)| *to != lost);
    cluster.cut.insert(lost);
    cluster.run_until(cluster.now + 2000 * MILLISECOND);

    let refused = cluster.hosts[&NodeId(1)].node.admits(ClusterId(7), lost, fresh).unwrap_err();
    assert!(refused.contains("underpin node replace"), "{refused}");
    let other = cluster.hosts[&NodeId(1)].node.admits(ClusterId(8), lost, fresh).unwrap_err();
    assert!(other.contains("cluster"), "{other}");

    let replaced = cluster.call(1, Call::NodeReplace { node: lost, incarnation: fresh });
    assert!(replaced.is_ok(), "{replaced:?}");
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    assert_eq!(cluster.hosts[&NodeId(1)].node.admits(ClusterId(7), lost, fresh), Ok(()));
    let old = cluster.hosts[&NodeId(1)].node.admits(ClusterId(7), lost, Incarnation(103));
    assert!(old.is_err(), "the old directory is dead");

    cluster.start(lost, fresh, false, &members, &options);
    cluster.cut.clear();
    cluster.run_until(cluster.now + 10_000 * MILLISECOND);
    let Ok(Reply::Index(index)) = cluster.call(3, Call::HashMark) else { panic!("no mark") };
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    let leader = cluster.leader();
    let at = |id: NodeId| cluster.hosts[&id].node.status(time(cluster.now)).shards[1].clone();
    let parts: Vec<_> =
        at(leader).replicas.iter().map(|(_, node, part, _)| (*node, *part)).collect();
    assert_eq!(parts.len(), 3, "{parts:?}");
    assert!(parts.iter().all(|(_, part)| *part == "voter"), "{parts:?}");
    for id in [1, 2, 3].map(NodeId) {
        assert_eq!(at(id).hash, at(leader).hash, "{id}");
        assert_eq!(at(id).hash.map(|(index, _)| index), Some(index), "{id}");
    }
}

/// The new life of a node is there already when its old replicas leave: the node can be reached, and
/// the old replicas, who never heard of their removal, never will.
#[test]
fn a_replica_that_is_gone_is_not_spoken_to_any_more() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    let (lost, fresh) = (NodeId(3), Incarnation(999));
    cluster.set(1, "k", "v");
    cluster.lose(lost);
    cluster.run_until(cluster.now + 3000 * MILLISECOND);
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    cluster.start(lost, fresh, false, &members, &options);
    cluster.call(1, Call::NodeReplace { node: lost, incarnation: fresh }).unwrap();
    cluster.mend(lost);
    cluster.run_until(cluster.now + 5000 * MILLISECOND);
    let leader = cluster.status(cluster.leader());
    assert!(leader.shards[1].replicas.iter().any(|(id, ..)| id.0 == fresh.0), "{leader:?}");

    cluster.heard = Some(Vec::new());
    cluster.run_until(cluster.now + 3000 * MILLISECOND);
    let heard = cluster.heard.take().unwrap();
    let to_gone: Vec<_> = heard.iter().filter(|text| text.contains(" to: ReplicaId(3),")).collect();
    assert!(!heard.is_empty() && to_gone.is_empty(), "{} messages: {to_gone:?}", to_gone.len());
}

/// While the third node is away the second one loses its disk, is replaced, and comes to lead both
/// shards. The third one knows only the life that is dead, so it lets the leader not in; the others,
/// whom it knows, tell it.
#[test]
fn a_node_that_slept_through_a_replacement_learns_of_it_from_any_member() {
    let options = Options::default();
    let mut cluster = Cluster::new(5, &options);
    let (lost, sleeper, fresh) = (NodeId(2), NodeId(3), Incarnation(999));
    cluster.set(1, "k", "before");
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    let before = cluster.directory_of(NodeId(1));
    cluster.cut.insert(sleeper);
    cluster.lose(lost);
    cluster.run_until(cluster.now + 3000 * MILLISECOND);
    cluster.call(1, Call::NodeReplace { node: lost, incarnation: fresh }).unwrap();
    let members = (1..=5).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    cluster.start(lost, fresh, false, &members, &options);
    cluster.mend(lost);
    cluster.run_until(cluster.now + 5000 * MILLISECOND);
    for shard in [underpin_node::META, underpin_node::KV] {
        cluster.call(1, Call::Transfer { shard, to: Some(lost) }).unwrap();
    }
    cluster.run_until(cluster.now + 1000 * MILLISECOND);
    let leads = cluster.status(lost).shards.iter().filter(|s| s.role == "leader").count();
    assert_eq!(leads, 2, "the new life leads all");
    cluster.set(1, "k", "after");
    let admits =
        |cluster: &Cluster| cluster.hosts[&sleeper].node.admits(ClusterId(7), lost, fresh).is_ok();
    assert!(!admits(&cluster), "the sleeper knows nothing");

    cluster.mend(sleeper);
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    assert!(admits(&cluster), "somebody told it");
    cluster.send(cluster.now, sleeper, Input::Peer(NodeId(4), before));
    cluster.run_until(cluster.now + 10 * MILLISECOND);
    assert!(admits(&cluster), "an older map takes no newer one's place");
    let dead = cluster.hosts[&sleeper].node.admits(ClusterId(7), lost, Incarnation(102));
    assert!(dead.is_err(), "a life that was replaced is dead for the sleeper, too");
    cluster.mend(sleeper);
    cluster.run_until(cluster.now + 3000 * MILLISECOND);
    assert_eq!(cluster.get(sleeper.0, "k"), kv::Answer::Bytes(text("after")));
    let applied = |id: NodeId| cluster.status(id).shards[1].applied;
    assert_eq!(applied(sleeper), applied(lost), "it follows the new life");
}

/// The third founder's machine was lost before it ever started: the other two have a quorum, and a
/// fresh directory takes its place.
#[test]
fn a_founder_that_never_came_is_replaced() {
    let options = Options::default();
    let mut cluster = Cluster::new(3, &options);
    let (lost, fresh) = (NodeId(3), Incarnation(999));
    cluster.hosts.remove(&lost);
    cluster.events.retain(|_, (to, _)| *to != lost);
    cluster.cut.insert(lost);
    cluster.set(1, "k", "v");
    cluster.run_until(cluster.now + 1000 * MILLISECOND);

    let replaced = cluster.call(1, Call::NodeReplace { node: lost, incarnation: fresh });
    assert!(replaced.is_ok(), "{replaced:?}");
    let members = (1..=3).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
    cluster.start(lost, fresh, false, &members, &options);
    cluster.cut.clear();
    cluster.run_until(cluster.now + 10_000 * MILLISECOND);

    let leader = cluster.leader();
    let status = cluster.hosts[&leader].node.status(time(cluster.now));
    let kv = &status.shards[1];
    let parts: Vec<_> =
        kv.replicas.iter().map(|(id, node, part, _)| (id.0, node.0, *part)).collect();
    assert!(parts.contains(&(fresh.0, 3, "voter")) && parts.len() == 3, "{parts:?}");
    let first = cluster.hosts[&leader].node.admits(ClusterId(7), lost, Incarnation(103));
    assert!(first.is_err(), "the directory that never came is too late");
}

#[test]
fn a_request_whose_client_was_told_not_done_goes_nowhere_any_more() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let other = *cluster.hosts.keys().find(|id| **id != leader).unwrap();
    let start = cluster.now;
    let host = cluster.hosts.get_mut(&other).unwrap();
    let mut effects = Vec::new();
    host.node.step(time(start), Input::PeerDown(leader), &mut effects);
    let (key, value) = (text("k"), text("late"));
    let set = Op::Set { key, value, expiry: Expiry::Never, when: When::Always, old: false };
    let request = Request {
        conn: CONN,
        seq: 1000,
        deadline: Mono(start + 50 * MILLISECOND),
        consistency: Consistency::Strong,
        call: Call::Kv(Batch::one(Bucket(0), set)),
    };
    host.node.step(time(start), Input::Client(FromConn::Request(request)), &mut effects);
    host.node.turn(time(start), &mut effects);
    effects.clear();
    // The process stood still; the way to the leader opens in the very turn that finds it overdue.
    let late = time(start + 200 * MILLISECOND);
    host.node.step(late, Input::PeerUp(leader), &mut effects);
    host.node.turn(late, &mut effects);
    let refused = base::Failure::NotDone(base::NotDone::Deadline);
    let told =
        |effect: &Effect| matches!(effect, Effect::Answer(a) if a.result == Err(refused.clone()));
    assert!(effects.iter().any(told), "{effects:?}");
    let sent = effects.iter().filter_map(|effect| match effect {
        Effect::Peer { body, .. } => Some(underpin_node::describe_message(body.clone())),
        _ => None,
    });
    let forwarded: Vec<String> = sent.filter(|text| text.starts_with("Forward")).collect();
    assert!(forwarded.is_empty(), "{forwarded:?}");
}

/// The write is sent again only once another entry is committed in its place (Raft, figure 8).
#[test]
fn a_write_whose_entry_another_leader_cut_is_sent_to_that_leader() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "before", "v");
    let former = cluster.leader();
    cluster.cut.insert(former);
    let deadline = Mono(cluster.now + 60_000 * MILLISECOND);
    let (seq, consistency) = (1000, Consistency::Strong);
    let request = Request { conn: CONN, seq, deadline, consistency, call: put(1) };
    cluster.send(cluster.now, former, Input::Client(FromConn::Request(request)));
    // The partition ends before the node counts as cut off, which would fail the write.
    let has_successor = |cluster: &Cluster| {
        let others = [1, 2, 3].map(NodeId).into_iter().filter(|node| *node != former);
        let mut shards = others.flat_map(|node| cluster.status(node).shards);
        shards.any(|it| it.kind == "kv" && it.role == "leader" && it.commit == it.last)
    };
    while !has_successor(&cluster) && cluster.answers.is_empty() {
        cluster.run_until(cluster.now + 10 * MILLISECOND);
    }
    assert!(cluster.answers.is_empty(), "{:?}", cluster.answers);
    cluster.mend(former);
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    let (_, answer) = cluster.answers.pop_front().expect("its entry is cut");
    assert_eq!(
        (answer.seq, answer.result),
        (seq, Ok(Reply::Kv(Outcome::Answers(vec![kv::Answer::Done]))))
    );
}

#[test]
fn a_message_that_can_not_be_read_ends_its_link() {
    let mut cluster = Cluster::new(3, &Options::default());
    let host = cluster.hosts.get_mut(&NodeId(1)).unwrap();
    for wrong in [&b""[..], b"\xff", b"\x04\x01"] {
        let mut effects = Vec::new();
        let input = Input::Peer(NodeId(2), Bytes::copy_from_slice(wrong));
        host.node.step(time(0), input, &mut effects);
        let from = |effect: &Effect| match effect {
            Effect::Unreadable { from, .. } => Some(*from),
            _ => None,
        };
        assert_eq!(effects.iter().find_map(from), Some(NodeId(2)), "{wrong:?}");
    }
}

/// Memtables of 8 KiB, and no more than 32 KiB of them unwritten.
fn small_memtables() -> Options {
    let mut options = Options { memtables_bytes_max: 32 << 10, ..Options::default() };
    options.engine.memtable_bytes = 8 << 10;
    options
}

fn put(n: u64) -> Call {
    let (key, value) = (text(&format!("key{n}")), text(&"x".repeat(200)));
    let set = Op::Set { key, value, expiry: Expiry::Never, when: When::Always, old: false };
    Call::Kv(Batch::one(Bucket(0), set))
}

#[test]
fn a_leader_whose_memtables_are_not_written_out_refuses_writes_at_their_deadline_and_still_reads() {
    let mut cluster = Cluster::new(3, &small_memtables());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    cluster.slow.insert(leader, Vec::new());
    let refused = (0..400).find_map(|n| cluster.call(1 + n % 3, put(n)).err());
    let busy = base::Failure::NotDone(base::NotDone::Busy { retry_after_ms: 100 });
    assert_eq!(refused, Some(busy), "nothing was refused");
    let status = cluster.status(leader);
    assert_eq!(status.disk.pressure, 100);
    assert!(status.unflushed_bytes < (32 << 10) + 1024, "{} bytes", status.unflushed_bytes);
    assert_eq!(cluster.get(2, "k"), kv::Answer::Bytes(text("v")));

    cluster.fast_again(leader);
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    assert_eq!(cluster.status(leader).disk.pressure, 0);
    cluster.set(2, "k", "w");
}

/// A log may grow faster than the tables answer what its commands must know. Writes that could not be
/// answered in time stay out of it, and it comes to an end.
#[test]
fn writes_that_would_be_applied_too_late_are_refused() {
    let mut options = small_memtables();
    options.engine.cache_bytes = 1 << 10;
    let mut cluster = Cluster::new(3, &options);
    for n in 0..200 {
        cluster.set(1, &format!("count{n}"), "1");
    }
    let leader = cluster.leader();
    cluster.silent.insert(leader, Vec::new());
    let add = |n: u64| Call::Kv(Batch::one(Bucket(0), Op::Add(text(&format!("count{n}")), 1)));
    let ask = |cluster: &mut Cluster, n: u64| {
        cluster.seq += 1;
        let deadline = Mono(cluster.now + 1_000 * MILLISECOND);
        let (seq, consistency) = (cluster.seq, Consistency::Strong);
        let request = Request { conn: CONN, seq, deadline, consistency, call: add(n) };
        cluster.send(cluster.now, leader, Input::Client(FromConn::Request(request)));
        cluster.run_until(cluster.now + 100 * MILLISECOND);
        cluster.answers.pop_front().map(|(_, answer)| answer.result)
    };
    let answers: Vec<_> = (0..8).map(|n| ask(&mut cluster, n)).collect();
    let busy = Err(Failure::NotDone(NotDone::Busy { retry_after_ms: 100 }));
    let expected: Vec<_> = (0..8).map(|n| (n > 5).then(|| busy.clone())).collect();
    assert_eq!(answers, expected, "those that have less than twice the time are refused");

    for (fetch, asked) in cluster.silent.remove(&leader).expect("it was silent") {
        let fetched = cluster.fetch(leader, asked);
        cluster.send(cluster.now, leader, Input::Fetched(fetch, fetched));
    }
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    assert_eq!(cluster.answers.drain(..).filter(|(_, answer)| answer.result.is_ok()).count(), 6);
    assert_eq!(ask(&mut cluster, 0).map(|answer| answer.is_ok()), Some(true));
}

/// What may fill a memtable is refused while memtables are full; if the disk is full as well deletes
/// are not, for what they delete is the room that memtables wait for.
#[test]
fn deletes_pass_where_full_memtables_wait_for_a_full_disk() {
    let mut cluster = Cluster::new(3, &small_memtables());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let nodes: Vec<NodeId> = cluster.hosts.keys().copied().collect();
    for node in &nodes {
        cluster.slow.insert(*node, Vec::new());
    }
    let taken = (0..400).take_while(|n| cluster.call(1 + n % 3, put(*n)).is_ok()).count();
    let delete =
        |n: usize| Call::Kv(Batch::one(Bucket(0), Op::Delete(vec![text(&format!("key{n}"))])));
    let busy: Result<(), _> = Err(Failure::NotDone(NotDone::Busy { retry_after_ms: 100 }));
    let refused = (0..taken).find_map(|n| cluster.call(leader.0, delete(n)).err());
    assert_eq!(refused.map(Err), Some(busy), "the disk is only slow");

    for node in &nodes {
        room(&mut cluster, *node, Room::Reserve);
    }
    let full = Err(Failure::NotDone(NotDone::DiskFull));
    assert_eq!(cluster.call(leader.0, put(0)), full);
    for n in 0..taken {
        let answer = cluster.call(1 + n as u64 % 3, delete(n));
        assert!(answer.is_ok(), "{n}: {answer:?}");
    }
    assert_eq!(cluster.get(2, "key0"), kv::Answer::Nil);
    // All replicas took them up, though each has memtables enough.
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let applied: Vec<_> =
        nodes.iter().map(|node| cluster.status(*node).shards[1].applied).collect();
    assert!(applied.iter().all(|index| *index == applied[0]), "{applied:?}");

    for node in &nodes {
        cluster.fast_again(*node);
        room(&mut cluster, *node, Room::Ample);
    }
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert!(!cluster.status(leader).memtables_full);
    cluster.set(3, "k", "w");
    assert_eq!(cluster.get(1, "key1"), kv::Answer::Nil);
}

/// However long a flush takes, none behind it is of more than about a memtable: a full disk keeps
/// room for no more.
#[test]
fn full_memtables_behind_a_slow_flush_become_tables_of_their_own() {
    let mut cluster =
        Cluster::new(3, &Options { memtables_bytes_max: 64 << 10, ..small_memtables() });
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    cluster.slow.insert(leader, Vec::new());
    for n in 0..60 {
        cluster.call(leader.0, put(n)).unwrap();
    }
    assert_eq!(cluster.slow[&leader].len(), 1, "one flush at a time");
    let mut sizes = Vec::new();
    while let Some(job) = cluster.slow.get_mut(&leader).unwrap().pop() {
        sizes.push(job.rows.bytes());
        cluster.write_out(leader, &job);
        cluster.run_until(cluster.now + 10 * MILLISECOND);
    }
    assert!(sizes.len() >= 2, "{sizes:?}");
    assert!(sizes.iter().all(|bytes| *bytes < 12 << 10), "{sizes:?}");
    cluster.slow.remove(&leader);
    assert_eq!(cluster.get(2, "key59"), kv::Answer::Bytes(text(&"x".repeat(200))));
}

#[test]
fn a_full_follower_with_headroom_keeps_up_with_the_others() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 8 << 10;
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let full = cluster.hosts.keys().copied().find(|id| *id != leader).unwrap();
    room(&mut cluster, full, Room::Headroom);
    (0..300).for_each(|n| cluster.set(leader.0, &format!("key{n}"), &"x".repeat(100)));
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let status = cluster.status(full);
    assert!(status.disk_full);
    assert_eq!(status.shards[1].last, cluster.status(leader).shards[1].last);
}

/// If it took them all, it would have no reserve left for the deletes that follow.
#[test]
fn a_follower_that_is_full_first_refuses_the_writes_of_the_others() {
    let mut options = Options::default();
    options.engine.memtable_bytes = 8 << 10;
    let mut cluster = Cluster::new(3, &options);
    cluster.set(1, "kept", "v");
    let leader = cluster.leader();
    let followers: Vec<NodeId> = cluster.hosts.keys().copied().filter(|id| *id != leader).collect();
    let first = followers[0];
    room(&mut cluster, first, Room::Reserve);
    let keys = Vec::from_iter((0..300).map(|n| format!("key{n}")));
    keys.iter().for_each(|key| cluster.set(leader.0, key, &"x".repeat(100)));
    let last = |cluster: &Cluster, node| cluster.status(node).shards[1].last;
    let stuck_at = last(&cluster, first);
    assert!(stuck_at.0 < 50, "it has taken {stuck_at} entries");

    room(&mut cluster, followers[1], Room::Reserve);
    room(&mut cluster, leader, Room::Reserve);
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    assert_eq!(last(&cluster, first), stuck_at, "it still refuses them when all disks are full");
    let read = Call::Kv(Batch::one(Bucket(0), Op::Exists(vec![text("key299")])));
    let found = Reply::Kv(kv::Outcome::Answers(vec![kv::Answer::Integer(1)]));
    assert_eq!(cluster.call_at(first.0, read, api::Consistency::Eventual), Ok(found));
}

/// Were a table merged away that is still to be asked, the answer would pass for damage, and the node
/// would end.
#[test]
fn tables_keep_what_they_are_asked_for_though_nobody_wants_the_snapshot_any_more() {
    let (mut cluster, lost, _) = one_behind_the_log(1);
    let leader = cluster.leader();
    cluster.late = Some((leader, None));
    cluster.cut.clear();
    let asked = loop {
        cluster.run_until(cluster.now + MILLISECOND);
        if let Some((_, Some((id, asked)))) = &cluster.late {
            break (*id, asked.clone());
        }
    };
    cluster.cut.insert(lost);
    let more = |cluster: &mut Cluster| {
        for n in 0..300 {
            cluster.set(leader.0, &format!("more{n}"), &"x".repeat(100));
        }
        cluster.oldest[&leader]
    };
    cluster.run_until(cluster.now + 60_000 * MILLISECOND);
    let Fetch::Range { generation, .. } = asked.1 else { panic!("{asked:?}") };
    assert!(more(&mut cluster) <= generation, "generation {generation} may be merged away");
    let fetched = cluster.fetch(leader, asked.1);
    cluster.send(cluster.now, leader, Input::Fetched(asked.0, fetched));
    assert!(more(&mut cluster) > generation, "it is kept for good");
}

#[test]
fn a_snapshot_that_a_full_disk_refused_comes_again_once_there_is_room() {
    let (mut cluster, lost, other) = one_behind_the_log(4);
    cluster.cut.clear();
    room(&mut cluster, lost, Room::Reserve);
    cluster.run_until(cluster.now + 8_000 * MILLISECOND);
    assert_eq!(cluster.status(lost).shards[1].snapshots_installed, 0);
    let counts_as_full = |cluster: &Cluster| {
        cluster.status(other).nodes.iter().any(|it| it.node == lost && it.disk_full)
    };
    room(&mut cluster, lost, Room::Ample);
    assert!(counts_as_full(&cluster), "it is of no use to a quorum yet");
    cluster.run_until(cluster.now + 8_000 * MILLISECOND);
    assert!(!counts_as_full(&cluster));
    let status = cluster.status(lost);
    assert_eq!(status.shards[1].snapshots_installed, 1);
    assert_eq!(status.shards[1].applied, cluster.status(other).shards[1].applied);
}

/// The disk becomes full on the way. What is there of the snapshot may be all that the next flush
/// lacks the room for, so it is let go without waiting for that one.
#[test]
fn what_a_full_disk_has_of_a_refused_snapshot_is_merged_away_before_the_next_flush() {
    let (mut cluster, lost, other) = one_behind_the_log(1);
    for n in 0..100 {
        cluster.set(other.0, &format!("large{n}"), &"x".repeat(10_000));
    }
    cluster.cut.clear();
    let generation = cluster.hosts[&lost].tables.generation();
    while cluster.hosts[&lost].tables.generation() == generation {
        cluster.run_until(cluster.now + MILLISECOND);
    }
    assert_eq!(cluster.status(lost).shards[1].snapshots_installed, 0, "all came at once");
    cluster.slow.insert(lost, Vec::new());
    let known: BTreeSet<u64> = cluster.compactions.drain(..).flatten().collect();
    room(&mut cluster, lost, Room::Reserve);
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let dead: BTreeSet<u64> = cluster.compactions.drain(..).flatten().collect();
    assert!(!dead.is_subset(&known), "only {dead:?}, as before");
    // It stays so when flushes get through again, whose memtables were frozen before.
    cluster.fast_again(lost);
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    assert!(!cluster.compactions.is_empty());
    assert!(cluster.compactions.iter().flatten().any(|id| !known.contains(id)));
}

/// Few deletes fill no memtable; but on a full disk they are wanted in a table, to free something.
#[test]
fn on_a_full_disk_deletes_become_a_table_soon() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "k", "v");
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert_eq!(cluster.hosts[&NodeId(1)].tables.generation(), 0, "there is no hurry");
    room(&mut cluster, NodeId(1), Room::Reserve);
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let first = cluster.hosts[&NodeId(1)].tables.generation();
    assert!(first > 0);
    assert_eq!(cluster.kv(1, Op::Delete(vec![text("k")])), kv::Answer::Integer(1));
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    assert_eq!(cluster.hosts[&NodeId(1)].tables.generation(), first + 1);
    // Nothing new, nothing to write; and a disk with room has time.
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    assert_eq!(cluster.hosts[&NodeId(1)].tables.generation(), first + 1);
    assert_eq!(cluster.hosts[&NodeId(2)].tables.generation(), 0);
}

#[test]
fn a_follower_whose_memtables_are_not_written_out_takes_no_more_and_catches_up_later() {
    let mut cluster = Cluster::new(3, &small_memtables());
    cluster.set(1, "k", "v");
    let leader = cluster.leader();
    let follower = NodeId(leader.0 % 3 + 1);
    cluster.slow.insert(follower, Vec::new());
    for n in 0..400 {
        cluster.call(leader.0, put(n)).expect("the other two are a majority");
    }
    let status = cluster.status(follower);
    assert!(status.memtables_full);
    // What its log held already is applied; of that there is little here.
    assert!(status.unflushed_bytes < 40 << 10, "{} bytes", status.unflushed_bytes);

    cluster.fast_again(follower);
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    let applied = |id| cluster.status(id).shards[1].applied;
    assert_eq!(applied(follower), applied(leader));
}

fn ids(cluster: &mut Cluster, node: u64, name: &str, count: u64) -> Vec<u64> {
    match cluster.call(node, Call::Ids { name: text(name), count }) {
        Ok(Reply::Ids(runs)) => runs.into_iter().flat_map(|run| run.ids()).collect(),
        Ok(Reply::Id(answer)) => match *answer {
            id::Answer::Range { first, count } => (first..first + count).collect(),
            answer => panic!("{answer:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn ids_of_all_nodes_are_different_and_go_on_without_the_leader() {
    let mut cluster = Cluster::new(3, &Options::default());
    let mut seen = BTreeSet::new();
    let mut last = [0; 4];
    let mut make = |cluster: &mut Cluster, node: u64| {
        let made = ids(cluster, node, "default", 5_000);
        assert!(made.is_sorted() && made[0] > last[node as usize], "ids of a node grow");
        last[node as usize] = made[4_999];
        assert!(made.into_iter().all(|id| seen.insert(id)), "an id came twice");
    };
    for round in 0..20 {
        make(&mut cluster, 1 + round % 3);
        cluster.run_until(cluster.now + 400 * MILLISECOND);
    }
    // Nobody asks for a minute: the next id tells the time all the same.
    cluster.run_until(cluster.now + 60_000 * MILLISECOND);
    let made = Layout::SNOWFLAKE.parts(ids(&mut cluster, 1, "default", 1)[0]).unix_ms;
    let late = time(cluster.now).wall.0 / MILLISECOND - made;
    assert!(late < 1_000, "an id of {late} ms ago");
    let leader = cluster.leader();
    cluster.cut.insert(leader);
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    for node in (1..=3).filter(|node| NodeId(*node) != leader) {
        make(&mut cluster, node);
    }
    assert_eq!(seen.len(), 22 * 5_000);
}

#[test]
fn numbers_of_a_strict_namespace_come_in_order_from_whatever_node() {
    let mut cluster = Cluster::new(3, &Options::default());
    let kind = id::Kind::Ranges { first: 7, strict: true };
    let (name, about) = (text("orders"), Bytes::new());
    let create = id::Command::Create { name, kind, about, former: None };
    cluster.run_until(3_000 * MILLISECOND);
    let made = cluster.call(2, Call::Id(create));
    assert_eq!(made, Ok(Reply::Id(Box::new(id::Answer::Done))));
    let numbers: Vec<u64> =
        (0..9).flat_map(|n| ids(&mut cluster, 1 + n % 3, "orders", 1 + n)).collect();
    assert_eq!(numbers, (7..52).collect::<Vec<u64>>());
    let nothing = cluster.call(1, Call::Ids { name: text("nowhere"), count: 1 });
    assert_eq!(nothing, Ok(Reply::Id(Box::new(id::Answer::NoSuchNamespace))));
}

#[test]
fn a_namespace_goes_on_as_it_was_made_though_its_words_mean_something_else_by_now() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(3_000 * MILLISECOND);
    let about = |layout| Recipe { layout, ..Recipe::default() }.encode();
    let (then, now) = (about(Layout::SNOWFLAKE.former()), about(Layout::SNOWFLAKE));
    let mut create = |about: &Bytes, former: Option<&Bytes>| {
        let (name, kind) = (text("carts"), id::Kind::Workers { limit: 256 });
        let (about, former) = (about.clone(), former.cloned());
        match cluster.call(2, Call::Id(id::Command::Create { name, kind, about, former })) {
            Ok(Reply::Id(answer)) => *answer,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(create(&then, None), id::Answer::Done);
    assert_eq!(create(&now, Some(&then)), id::Answer::Done, "the same words again");
    assert_eq!(create(&now, None), id::Answer::Exists, "who says when time begins means it");
    let made = Layout::SNOWFLAKE.former().parts(ids(&mut cluster, 1, "carts", 1)[0]).unix_ms;
    assert!(time(cluster.now).wall.0 / MILLISECOND - made < 1_000);
}

/// Its name would be a key of the tables, which take none of that length.
#[test]
fn a_name_that_no_namespace_can_have_is_not_looked_for() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(3_000 * MILLISECOND);
    let name = Bytes::from(vec![b'x'; 70_000]);
    let none = Ok(Reply::Id(Box::new(id::Answer::NoSuchNamespace)));
    assert_eq!(cluster.call(1, Call::Ids { name: name.clone(), count: 1 }), none);
    assert_eq!(cluster.call(1, Call::Id(id::Command::Describe { name })), none);
}

#[test]
fn how_the_tree_is_can_be_asked_of_a_node_that_serves_nobody() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(2_000 * MILLISECOND);
    let facts = |cluster: &mut Cluster| {
        let call = Call::Tree(Box::new(api::tree::Call::Facts));
        let Ok(Reply::Tree(reply)) = cluster.call(1, call) else { panic!("no answer") };
        let api::tree::Reply::Facts(facts) = *reply else { panic!("{reply:?}") };
        (facts.serving, facts.uptime_ms)
    };
    let (serving, uptime_ms) = facts(&mut cluster);
    assert!(serving && uptime_ms >= 2_000, "{uptime_ms}");
    cluster.cut.insert(NodeId(1));
    cluster.run_until(cluster.now + 2_500 * MILLISECOND);
    let (serving, later_ms) = facts(&mut cluster);
    assert!(!serving && later_ms >= uptime_ms + 2_500, "{later_ms}");
}

/// Whoever stayed could rely on a session that the others have ended.
#[test]
fn a_node_that_lost_the_others_sends_the_trees_clients_away() {
    for node in 1..=3 {
        let mut cluster = Cluster::new(3, &Options::default());
        cluster.run_until(2_000 * MILLISECOND);
        let tree = |call| Call::Tree(Box::new(call));
        let command = tree::Command::Open { timeout_ms: 4000, password: [1; 16] };
        cluster.call(node, tree(api::tree::Call::Join { command, seen: 0 })).unwrap();
        cluster.call(node, tree(api::tree::Call::Ping)).unwrap();
        cluster.cut.insert(NodeId(node));
        cluster.run_until(cluster.now + 2_500 * MILLISECOND);
        assert!(cluster.call(node, tree(api::tree::Call::Ping)).is_err(), "at n{node}");
    }
}

/// Whoever stayed would wait for ever for a lock that is theirs.
#[test]
fn a_node_whose_disk_takes_no_more_of_the_tree_sends_its_clients_away() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(2_000 * MILLISECOND);
    let leader = cluster.status(NodeId(1)).shards[2].leader.unwrap().0;
    let (full, call) = (leader % 3 + 1, |call| Call::Tree(Box::new(call)));
    for node in [leader, full] {
        let command = tree::Command::Open { timeout_ms: 30_000, password: [1; 16] };
        cluster.call(node, call(api::tree::Call::Join { command, seen: 0 })).unwrap();
    }
    cluster.send(cluster.now, NodeId(full), Input::Room(Room::None));
    cluster.run_until(cluster.now + 2_500 * MILLISECOND);
    cluster.call(full, call(api::tree::Call::Ping)).expect("it lacks nothing so far");
    let op =
        tree::Op::SetData { path: "/".into(), data: Some(vec![0; 8 << 10].into()), version: -1 };
    let command = tree::Command::One(tree::By::default(), op);
    cluster.call(leader, call(api::tree::Call::Command(command))).unwrap();
    cluster.run_until(cluster.now + 2_500 * MILLISECOND);
    assert!(cluster.call(full, call(api::tree::Call::Ping)).is_err());
}

#[test]
fn a_scan_does_not_show_a_key_that_has_expired_since_the_last_write() {
    use kv::scan::{Walk, WalkReply, WalkRequest};
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.set(1, "stays", "v");
    for node in 1..=3 {
        let (expiry, when) = (kv::Expiry::InMs(20), kv::When::Always);
        cluster.kv(node, Op::Set { key: text("goes"), value: text("v"), expiry, when, old: false });
        let count = Call::Walk(WalkRequest { bucket: Bucket(0), walk: Walk::Count });
        assert_eq!(cluster.call(node, count.clone()), Ok(Reply::Walk(WalkReply::Count(2))));
        cluster.run_until(cluster.now + 21 * MILLISECOND);
        assert_eq!(cluster.call(node, count), Ok(Reply::Walk(WalkReply::Count(1))));
    }
}
