//! Views of all shards as of one moment, while clients write over shards and leaders are lost.

use super::*;
use api::leaderless::Ask;
use base::Random;
use state::kv::Answer;
use state::kv::scan::{SnapshotStep, Walk, WalkReply, WalkRequest};
use std::collections::BTreeMap;

const ACCOUNTS: u64 = 12;
const SLOTS: i64 = 10;

/// Writes one request after the other, until it is told to stop.
struct Client {
    conn: ConnId,
    node: u64,
    seq: u64,
    random: Random,
    /// The number that goes to the next shard; a client without one moves money.
    chain: Option<i64>,
    waits: bool,
    sent_at: u64,
}

struct World {
    cluster: Cluster,
    buckets: [Bucket; 3],
    clients: Vec<Client>,
    done: u64,
    /// How long the slowest request on one key took.
    slowest: u64,
}

/// What a moment shows: values by bucket and key.
type Seen = BTreeMap<(u16, Bytes), i64>;

impl World {
    fn new(seed: u64) -> World {
        let mut cluster = Cluster::new(3, &Options::default());
        let hashed = sharded::make(&mut cluster, "accounts", 5, 3);
        let ordered = sharded::make_ordered(&mut cluster, "events", 3_000);
        let buckets = [Bucket(0), hashed, ordered];
        for account in 0..ACCOUNTS {
            let (bucket, key) = place(&buckets, account);
            sharded::one(&mut cluster, 1, bucket, Op::Add(key, 100));
        }
        let client = |number: u64| Client {
            conn: ConnId(100 + number),
            node: 1 + number % 3,
            seq: 0,
            random: Random::new(seed * 100 + number),
            chain: number.is_multiple_of(2).then_some(1),
            waits: false,
            sent_at: 0,
        };
        let clients = (0..6).map(client).collect();
        World { cluster, buckets, clients, done: 0, slowest: 0 }
    }

    /// Clients go on for a while.
    fn run(&mut self, until: u64) {
        while self.cluster.now < until {
            for client in self.clients.iter_mut().filter(|client| !client.waits) {
                client.seq += 1;
                client.waits = true;
                let batch = client.next(&self.buckets);
                let deadline = Mono(self.cluster.now + 3_000 * MILLISECOND);
                let (consistency, call) = (Consistency::Strong, Call::Kv(batch));
                let (conn, seq) = (client.conn, client.seq);
                let request = Request { conn, seq, deadline, consistency, call };
                let at = self.cluster.now + client.random.below(2 * MILLISECOND);
                let input = Input::Client(FromConn::Request(request));
                client.sent_at = at;
                self.cluster.send(at, NodeId(client.node), input);
            }
            self.cluster.run_until(self.cluster.now + MILLISECOND / 4);
            for client in &mut self.clients {
                let ours = |(_, answer): &(NodeId, api::Answer)| answer.conn == client.conn;
                while let Some(at) = self.cluster.answers.iter().position(ours) {
                    let (_, answer) = self.cluster.answers.remove(at).expect("just found");
                    if answer.seq == client.seq {
                        client.waits = false;
                        if client.chain.is_some() {
                            self.slowest = self.slowest.max(self.cluster.now - client.sent_at);
                        }
                        self.done += u64::from(answer.result.is_ok());
                        client.chain = client.chain.map(|at| at + i64::from(answer.result.is_ok()));
                    }
                }
            }
        }
    }

    fn ask(&mut self, node: u64, ask: Ask) -> Result<Reply, Failure> {
        self.cluster.seq += 1;
        let seq = self.cluster.seq;
        let deadline = Mono(self.cluster.now + 10_000 * MILLISECOND);
        let (consistency, call) = (Consistency::Strong, Call::Leaderless(Box::new(ask)));
        let request = Request { conn: CONN, seq, deadline, consistency, call };
        self.cluster.send(
            self.cluster.now,
            NodeId(node),
            Input::Client(FromConn::Request(request)),
        );
        loop {
            self.run(self.cluster.now + MILLISECOND);
            let ours =
                |(_, answer): &(NodeId, api::Answer)| (answer.conn, answer.seq) == (CONN, seq);
            if let Some(at) = self.cluster.answers.iter().position(ours) {
                return self.cluster.answers.remove(at).expect("just found").1.result;
            }
        }
    }

    /// Opens a moment and reads all of it; `None` if a node was lost under it.
    fn moment(&mut self, node: u64) -> Option<Seen> {
        let opened = self.ask(node, Ask::Snapshot(Default::default()));
        let Ok(Reply::Kv(Outcome::Answers(mut answers))) = opened else { return None };
        let Some(Answer::List(answers)) = answers.pop() else { panic!("{answers:?}") };
        let Answer::Bytes(view) = &answers[0] else { panic!("{answers:?}") };
        let view = std::str::from_utf8(view).unwrap().parse().unwrap();
        let mut seen = Seen::new();
        for shard in answers[1..].as_chunks::<3>().0 {
            let number = |at: usize| match &shard[at] {
                Answer::Integer(number) => *number as u64,
                other => panic!("{other:?}"),
            };
            let (shard, holder, bucket) =
                (base::ShardId(number(0)), NodeId(number(1)), number(2) as u16);
            let mut from = Bytes::new();
            loop {
                let step = SnapshotStep::Page { shard, from };
                let walk = Walk::Snapshot { view, step };
                let page =
                    self.ask(node, Ask::Of(holder, WalkRequest { bucket: Bucket(bucket), walk }));
                let Ok(Reply::Walk(WalkReply::Part { next, found })) = page else { return None };
                for found in found {
                    let value = String::from_utf8(found.value.unwrap().to_vec()).unwrap();
                    let before = seen.insert((bucket, found.key.clone()), value.parse().unwrap());
                    assert_eq!(before, None, "{:?} lies on two shards", found.key);
                }
                match next {
                    Some(next) => from = next,
                    None => break,
                }
            }
        }
        let walk = Walk::Snapshot { view, step: SnapshotStep::End };
        self.ask(node, Ask::Of(NodeId(node), WalkRequest { bucket: Bucket(0), walk })).ok();
        Some(seen)
    }

    fn check(&self, seen: &Seen) {
        let accounts = (0..ACCOUNTS).map(|account| place(&self.buckets, account));
        let money: i64 = accounts.map(|(bucket, key)| seen[&(bucket.0, key)]).sum();
        assert_eq!(money, 100 * ACCOUNTS as i64, "{seen:?}");
        for client in self.clients.iter().filter(|client| client.chain.is_some()) {
            let link = |at: i64| {
                let (bucket, key) = client.link(&self.buckets, at);
                seen.get(&(bucket.0, key)).copied().unwrap_or_default()
            };
            let last = (0..SLOTS).map(link).max().unwrap();
            for at in (last - SLOTS + 1).max(1)..=last {
                assert_eq!(link(at), at, "{} came to {last}: {seen:?}", client.conn);
            }
        }
    }
}

/// Where an account is.
fn place(buckets: &[Bucket; 3], account: u64) -> (Bucket, Bytes) {
    (buckets[account as usize % 3], text(&format!("account:{account}")))
}

impl Client {
    fn link(&self, buckets: &[Bucket; 3], at: i64) -> (Bucket, Bytes) {
        let slot = at.rem_euclid(SLOTS);
        (buckets[slot as usize % 3], text(&format!("{slot}:{}", self.conn.0)))
    }

    fn next(&mut self, buckets: &[Bucket; 3]) -> Batch {
        if let Some(at) = self.chain {
            let (bucket, key) = self.link(buckets, at);
            let (value, expiry) = (text(&at.to_string()), Expiry::Never);
            let set = Op::Set { key, value, expiry, when: When::Always, old: false };
            return Batch::one(bucket, set);
        }
        let (from, amount) = (self.random.below(ACCOUNTS), 1 + self.random.below(9) as i64);
        let to = (from + 1 + self.random.below(ACCOUNTS - 1)) % ACCOUNTS;
        let add = |account, amount| {
            let (bucket, key) = place(buckets, account);
            (bucket, Op::Add(key, amount))
        };
        Batch { conditions: Vec::new(), ops: vec![add(from, -amount), add(to, amount)] }
    }
}

#[test]
fn a_moment_has_every_transaction_whole_and_no_effect_without_its_cause() {
    let (mut moments, mut done) = (0, 0);
    for seed in 0..3 {
        let mut world = World::new(seed);
        world.run(world.cluster.now + 50 * MILLISECOND);
        for round in 0..16 {
            let node = NodeId(1 + (seed + round) % 3);
            if round % 8 == 5 {
                world.cluster.cut.insert(node);
                world.run(world.cluster.now + (1 + round) * 40 * MILLISECOND);
            }
            if let Some(seen) = world.moment(1 + (seed + round + 1) % 3) {
                world.check(&seen);
                moments += 1;
            }
            if world.cluster.cut.contains(&node) {
                world.cluster.mend(node);
            }
        }
        done += world.done;
    }
    assert!(moments > 30 && done > 1_000, "{moments} moments, {done} writes");
}

#[test]
fn writers_hardly_wait_for_a_moment() {
    let mut world = World::new(7);
    world.run(world.cluster.now + 200 * MILLISECOND);
    let alone = std::mem::take(&mut world.slowest);
    for node in 1..=20 {
        let seen = world.moment(1 + node % 3).expect("no node was lost");
        world.check(&seen);
    }
    let beside = world.slowest;
    let trip = 2 * DELAY;
    // It waits for pledges, too: three to four and a half trips, by the seed.
    assert!(beside <= alone + 5 * trip, "{beside} ns in place of {alone}, a trip takes {trip}");
}

/// A snapshot of the databases on one node, whose keys have all been overwritten since; and its name.
fn overwritten_under_a_snapshot() -> (Cluster, u64) {
    let mut cluster = Cluster::new(1, &small_memtables());
    let write =
        |cluster: &mut Cluster| (0..600).for_each(|n| drop(cluster.call(1, put(n)).unwrap()));
    cluster.run_until(2_000 * MILLISECOND);
    write(&mut cluster);
    let opened = cluster.call(1, Call::Leaderless(Box::new(Ask::Snapshot(Default::default()))));
    let Ok(Reply::Kv(Outcome::Answers(answers))) = opened else { panic!("{opened:?}") };
    let [Answer::List(answers)] = &answers[..] else { panic!("{answers:?}") };
    let Answer::Bytes(view) = &answers[0] else { panic!("{answers:?}") };
    write(&mut cluster);
    (cluster, std::str::from_utf8(view).unwrap().parse().unwrap())
}

fn step(cluster: &mut Cluster, view: u64, step: SnapshotStep) -> WalkReply {
    let request = WalkRequest { bucket: Bucket(0), walk: Walk::Snapshot { view, step } };
    let reply = cluster.call(1, Call::Leaderless(Box::new(Ask::Of(NodeId(1), request))));
    let Ok(Reply::Walk(reply)) = reply else { panic!("{reply:?}") };
    reply
}

#[test]
fn keys_that_a_client_has_given_up_are_gone_for_it_and_the_others_stay() {
    let (mut cluster, view) = overwritten_under_a_snapshot();
    let (shard, half) = (underpin_node::KV, Bytes::from_static(&[1, 0x40]));
    let from_half = || SnapshotStep::Page { shard, from: half.clone() };
    let before = step(&mut cluster, view, from_half());
    assert!(matches!(&before, WalkReply::Part { found, .. } if !found.is_empty()), "{before:?}");
    step(&mut cluster, view, SnapshotStep::Done { shard, until: half.clone() });
    let (tables, old) = (&cluster.hosts[&NodeId(1)].tables, cluster.oldest[&NodeId(1)]);
    let all = storage::tables::RangeLimit { rows: usize::MAX, bytes: usize::MAX };
    let read = tables.range(&base::KeyRange::all(), old, all);
    assert!(
        matches!(read, Err(storage::tables::TablesError::Released { .. })),
        "no file is released"
    );
    assert_eq!(step(&mut cluster, view, from_half()), before);
    let from_start = SnapshotStep::Page { shard, from: Bytes::new() };
    assert_eq!(step(&mut cluster, view, from_start), WalkReply::Count(0));
    step(&mut cluster, view, SnapshotStep::Done { shard, until: Bytes::new() });
    assert_eq!(step(&mut cluster, view, from_half()), WalkReply::Count(0));
}

#[test]
fn a_snapshot_ends_soon_after_its_connection_unless_its_client_comes_back() {
    let (mut cluster, view) = overwritten_under_a_snapshot();
    let mut views_after = |is_closed: bool, seconds: u64| {
        if is_closed {
            cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Close(CONN)));
        }
        cluster.run_until(cluster.now + seconds * 1_000 * MILLISECOND);
        step(&mut cluster, view, SnapshotStep::Keep) != WalkReply::Count(0)
    };
    assert!(views_after(false, 30) && views_after(true, 3) && views_after(false, 30));
    assert!(!views_after(true, 6));
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    assert_eq!(cluster.oldest[&NodeId(1)], cluster.hosts[&NodeId(1)].tables.generation());
}
