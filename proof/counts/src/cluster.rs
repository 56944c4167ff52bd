//! Three nodes in one thread, with their gateways and logs, and without sockets, threads or a disk:
//! everything that a request passes and that is ours, the same at each run.
//!
//! Time goes in rounds. What a node sends arrives in the next one, a sync takes two, and clients
//! have their next requests ready as soon as they were answered. So batches form as they do under
//! load on a real machine.

use crate::stage;
use api::{Call, Consistency, FromConn, Gateway, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ClusterId, ConnId, Failure, Incarnation, Mono, NodeId, Time, Wall};
use gateway::resp::{self, Resp};
use node::{Boot, Effect, Fetch, Fetched, Identity, Input, KV, Node, Options};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::disk::SimDisk;
use storage::tables::{ModelTables, Tables};
use storage::wal::queue::WriteQueue;
use storage::wal::{Wal, WalOptions};

/// Nodes, and replicas of each shard.
pub const NODES: usize = 3;
/// A round: about what a turn and a way through loopback take.
pub const ROUND_NS: u64 = 50_000;
/// Rounds that a sync takes.
const SYNC_ROUNDS: u64 = 2;
/// Rounds after which nobody waits any more for a leader, or for an answer.
const PATIENCE_ROUNDS: u64 = 200_000;
/// The calls of services are connections with numbers from here on.
const SERVICE_CONNS: u64 = 1 << 60;

/// One node with what is around it.
struct Member {
    node: Node,
    gateway: Resp,
    wal: Wal,
    line: WriteQueue,
    tables: ModelTables,
    inbox: Vec<Input>,
    /// What a sync under way makes durable, and when it is done.
    syncing: Option<(u64, u64)>,
    syncs: u64,
}

/// The cluster, and the clients' connections to its leader.
pub struct Cluster {
    members: Vec<Member>,
    round: u64,
    leader: usize,
    /// Messages on their way: to whom, from whom, what.
    flying: Vec<(usize, NodeId, Bytes)>,
    asked: Vec<FromConn>,
    effects: Vec<Effect>,
    /// Without heartbeats.
    messages: u64,
    calls: u64,
    answers: Vec<(u64, Result<Reply, Failure>)>,
}

/// What a cluster has done so far.
pub struct Totals {
    /// The committed entries of all shards.
    pub entries: u64,
    pub syncs: [u64; NODES],
    /// The messages between nodes, without heartbeats.
    pub messages: u64,
}

impl Cluster {
    /// A cluster that has elected the leader of its keys.
    pub fn start() -> Cluster {
        let members = (0..NODES).map(Member::start).collect();
        let mut cluster = Cluster {
            members,
            round: 0,
            leader: 0,
            flying: Vec::new(),
            asked: Vec::new(),
            effects: Vec::new(),
            messages: 0,
            calls: 0,
            answers: Vec::new(),
        };
        cluster.elect();
        cluster
    }

    fn elect(&mut self) {
        while self.round < PATIENCE_ROUNDS {
            self.round();
            let now = self.now();
            let leads = |member: &Member| {
                let shards = member.node.status(now).shards;
                shards.iter().any(|shard| shard.shard == KV && shard.role == "leader")
            };
            if self.round.is_multiple_of(100)
                && let Some(leader) = self.members.iter().position(leads)
            {
                self.leader = leader;
                return;
            }
        }
        panic!("three healthy nodes elected no leader in {PATIENCE_ROUNDS} rounds");
    }

    pub fn now(&self) -> Time {
        let since = self.round * ROUND_NS;
        Time { mono: Mono(since), wall: Wall(1_700_000_000_000 * MILLISECOND + since) }
    }

    /// A client connects to the leader.
    pub fn open(&mut self, conn: u64) {
        let now = self.now();
        self.members[self.leader].gateway.open(now, ConnId(conn), "client:1".into());
    }

    /// A client sends whole requests.
    pub fn send(&mut self, conn: u64, bytes: &[u8]) {
        let now = self.now();
        let Member { gateway, node, inbox, .. } = &mut self.members[self.leader];
        let taken = stage::bytes_in((gateway, node), now, ConnId(conn), bytes, &mut self.asked);
        assert_eq!(taken, bytes.len(), "a client within its credits is read to the end");
        inbox.extend(self.asked.drain(..).map(Input::Client));
    }

    /// What the leader has answered since this was last asked, by connection.
    pub fn take(&mut self, mut answered: impl FnMut(u64, &[u8])) {
        let gateway = &mut self.members[self.leader].gateway;
        for conn in gateway.touched() {
            while let Some(output) = stage::bytes_out(gateway, conn) {
                answered(conn.0, &output);
            }
        }
    }

    /// A service calls its node. Returns the number that the answer will have.
    pub fn call(&mut self, node: usize, call: Call, timeout: Duration) -> u64 {
        self.calls += 1;
        let (conn, deadline) = (ConnId(SERVICE_CONNS + self.calls), self.now().mono + timeout);
        let request = Request { conn, seq: 1, deadline, consistency: Consistency::Strong, call };
        self.members[node].inbox.push(Input::Client(FromConn::Request(request)));
        conn.0
    }

    /// The answers to those calls since this was last asked.
    pub fn take_answers(&mut self) -> Vec<(u64, Result<Reply, Failure>)> {
        std::mem::take(&mut self.answers)
    }

    /// The numbers of all shards, in ascending order.
    pub fn shards(&self) -> Vec<u64> {
        self.commit_indexes().into_keys().collect()
    }

    /// How many syncs each node has begun.
    pub fn syncs(&self) -> [u64; NODES] {
        std::array::from_fn(|number| self.members[number].syncs)
    }

    pub fn totals(&self) -> Totals {
        let entries = self.commit_indexes().values().sum();
        Totals { entries, syncs: self.syncs(), messages: self.messages }
    }

    fn commit_indexes(&self) -> BTreeMap<u64, u64> {
        let mut highest = BTreeMap::new();
        for replica in self.members.iter().flat_map(|it| it.node.status(self.now()).shards) {
            let index = highest.entry(replica.shard.0).or_default();
            *index = replica.commit.0.max(*index);
        }
        highest
    }

    /// Everybody does what there is to do.
    pub fn round(&mut self) {
        self.round += 1;
        let now = self.now();
        for (to, from, body) in self.flying.drain(..) {
            self.members[to].inbox.push(Input::Peer(from, body));
        }
        for number in 0..NODES {
            let member = &mut self.members[number];
            member.synced(self.round);
            let due = member.node.deadline().is_some_and(|deadline| deadline <= now.mono);
            if !due && member.inbox.is_empty() {
                continue;
            }
            if due {
                member.inbox.push(Input::Tick);
            }
            let turn = if number == self.leader { stage::leader } else { stage::follower };
            turn(&mut member.node, now, &mut member.inbox, &mut self.effects);
            for effect in std::mem::take(&mut self.effects) {
                self.carry_out(number, effect);
            }
            self.members[number].write(self.round, now);
        }
    }

    fn carry_out(&mut self, number: usize, effect: Effect) {
        let now = self.now();
        let member = &mut self.members[number];
        match effect {
            Effect::Log { ticket, class, records } => member.line.enqueue(class, ticket, records),
            Effect::Peer { to, body, .. } => {
                self.messages += u64::from(!node::is_heartbeat(&body));
                self.flying.push((to.0 as usize - 1, node_id(number), body));
            }
            Effect::Answer(answer) if answer.conn.0 >= SERVICE_CONNS => {
                member.inbox.push(Input::Client(FromConn::Close(answer.conn)));
                self.answers.push((answer.conn.0, answer.result));
            }
            Effect::Answer(answer) => {
                stage::answer(&mut member.gateway, now, answer, &mut self.asked);
                member.inbox.extend(self.asked.drain(..).map(Input::Client));
            }
            Effect::Fetch(id, fetch) => member.inbox.push(Input::Fetched(id, member.fetch(fetch))),
            Effect::Flush(job) => {
                let generation = member.tables.ingest(&mut job.rows.rows());
                let generation = generation.expect("tables in memory have room");
                member.inbox.push(Input::Flushed { id: job.id, generation });
            }
            Effect::Peers(_)
            | Effect::Push(_)
            | Effect::Garbage(_)
            | Effect::Retain(_)
            | Effect::Segments(_) => {}
            Effect::Unreadable { text, .. } | Effect::Fatal(text) => panic!("{text}"),
            Effect::Stopped => panic!("a node stopped that nobody told to"),
        }
    }
}

impl Member {
    fn start(number: usize) -> Member {
        let incarnation = Incarnation(number as u64 + 1);
        let disk = SimDisk::new();
        let options = WalOptions { owner: incarnation.0, ..WalOptions::default() };
        Wal::create(&mut disk.clone(), &options).expect("an empty disk takes a log");
        let (wal, recovered) = Wal::open(Box::new(disk), options).expect("a new log opens");
        let members: BTreeMap<NodeId, String> =
            (0..NODES).map(|other| (node_id(other), format!("node{other}:1"))).collect();
        let boot = Boot {
            boot: incarnation.0,
            seed: incarnation.0,
            identity: Identity {
                cluster: ClusterId(1),
                node: node_id(number),
                incarnation,
                founder: true,
                members,
            },
            recovered,
            system_rows: Vec::new(),
            generation: 0,
            fresh: true,
            client_address: String::new(),
            version: "counts".into(),
        };
        let start = Time { mono: Mono(0), wall: Wall(0) };
        let node = Node::new(Options::default(), boot, start).expect("an empty directory is fine");
        let others = (0..NODES).filter(|other| *other != number);
        Member {
            node,
            gateway: Resp::new(resp::Options::default()),
            wal,
            line: WriteQueue::default(),
            tables: ModelTables::new(),
            inbox: others.map(|other| Input::PeerUp(node_id(other))).collect(),
            syncing: None,
            syncs: 0,
        }
    }

    /// Begins a sync of what waits, unless one is under way.
    fn write(&mut self, round: u64, now: Time) {
        if self.syncing.is_none()
            && let Some(ticket) = stage::log(&mut self.line, &mut self.wal, now)
        {
            self.syncing = Some((round + SYNC_ROUNDS, ticket));
            self.syncs += 1;
        }
    }

    fn synced(&mut self, round: u64) {
        if let Some((_, ticket)) = self.syncing.take_if(|(done, _)| *done <= round) {
            self.inbox.push(Input::Logged { ticket });
        }
    }

    fn fetch(&self, fetch: Fetch) -> Fetched {
        fetch.run(&self.tables).expect("tables in memory are whole")
    }
}

fn node_id(number: usize) -> NodeId {
    NodeId(number as u64 + 1)
}
