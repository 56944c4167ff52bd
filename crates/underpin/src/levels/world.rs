//! A few nodes in one thread, with wires and a clock of their own: the very nodes that `underpin server` runs,
//! and nothing listens anywhere.

use api::leaderless::{Ask, Quorum};
use api::{Answer, Call, Consistency, FromConn, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ClusterId, ConnId, Failure, Incarnation, Mono, NodeId, Time, Wall};
use lab::agenda::{Agenda, Ticket};
use node::{Boot, Effect, Fetch, Fetched, Identity, Input, Node, Options};
use state::kv::{self, Batch, Bucket, Op, Outcome};
use state::meta::{BucketRecord, Command, Members};
use std::collections::{BTreeMap, BTreeSet};
use storage::tables::{ModelTables, Tables};

/// From one node to another, in nanoseconds.
const TRIP: u64 = MILLISECOND / 2;
/// When they begin.
const NOON: u64 = 1_800_000_000_000 * MILLISECOND;
/// How long somebody waits for an answer.
const PATIENCE: u64 = 3_000 * MILLISECOND;

/// The nodes.
pub struct World {
    now: u64,
    nodes: BTreeMap<NodeId, (Node, ModelTables)>,
    /// What arrives when, in order.
    events: Agenda<(NodeId, Input)>,
    ticks: BTreeMap<NodeId, Ticket>,
    answers: Vec<Answer>,
    seq: u64,
    /// Nodes that reach each other and nobody else.
    pub apart: BTreeSet<NodeId>,
    /// Nothing that the first says reaches the second.
    pub deaf: Option<(NodeId, NodeId)>,
}

fn time(at: u64) -> Time {
    Time { mono: Mono(at), wall: Wall(NOON + at) }
}

impl World {
    /// So many nodes that have found each other.
    pub fn new(count: u64) -> World {
        let members: BTreeMap<NodeId, String> =
            (1..=count).map(|node| (NodeId(node), format!("n{node}"))).collect();
        let mut world = World {
            now: 0,
            nodes: BTreeMap::new(),
            events: Agenda::default(),
            ticks: BTreeMap::new(),
            answers: Vec::new(),
            seq: 0,
            apart: BTreeSet::new(),
            deaf: None,
        };
        for id in members.keys().copied() {
            let (cluster, incarnation) = (ClusterId(1), Incarnation(100 + id.0));
            let boot = Boot {
                boot: incarnation.0,
                seed: id.0,
                identity: Identity {
                    cluster,
                    node: id,
                    incarnation,
                    founder: true,
                    members: members.clone(),
                },
                recovered: Default::default(),
                system_rows: Vec::new(),
                generation: 0,
                fresh: true,
                client_address: String::new(),
                version: String::new(),
            };
            match Node::new(Options::default(), boot, time(0)) {
                Ok(node) => drop(world.nodes.insert(id, (node, ModelTables::new()))),
                Err(error) => unreachable!("a fresh node starts: {error}"),
            }
            world.send(0, id, Input::Tick);
        }
        world.link_all();
        world
    }

    fn link_all(&mut self) {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        for (a, b) in ids.iter().flat_map(|a| ids.iter().map(move |b| (*a, *b))) {
            if a != b {
                self.send(self.now, a, Input::PeerUp(b));
            }
        }
    }

    /// The network is whole again.
    pub fn heal(&mut self) {
        self.apart.clear();
        self.deaf = None;
        self.link_all();
        self.pass(10_000);
    }

    fn send(&mut self, at: u64, to: NodeId, input: Input) {
        self.events.schedule(at, (to, input));
    }

    /// Lets so many milliseconds pass.
    pub fn pass(&mut self, ms: u64) {
        self.run_until(self.now + ms * MILLISECOND);
    }

    fn run_until(&mut self, end: u64) {
        while let Some((at, (id, input))) = self.events.next_until(end) {
            self.now = at;
            let Some((node, _)) = self.nodes.get_mut(&id) else { continue };
            let mut effects = Vec::new();
            node.step(time(at), input, &mut effects);
            node.turn(time(at), &mut effects);
            let deadline = node.deadline();
            if let Some(deadline) = deadline {
                if let Some(former) = self.ticks.remove(&id) {
                    self.events.cancel(former);
                }
                let at = deadline.0.max(at + 10_000);
                self.ticks.insert(id, self.events.schedule(at, (id, Input::Tick)));
            }
            effects.into_iter().for_each(|effect| self.carry_out(id, effect));
        }
        self.now = end;
    }

    fn carry_out(&mut self, id: NodeId, effect: Effect) {
        let soon = self.now + TRIP;
        match effect {
            Effect::Log { ticket, .. } => self.send(soon, id, Input::Logged { ticket }),
            Effect::Peer { to, body, .. } => {
                let apart = self.apart.contains(&id) != self.apart.contains(&to);
                if !apart && self.deaf != Some((id, to)) {
                    self.send(soon, to, Input::Peer(id, body));
                }
            }
            Effect::Answer(answer) => self.answers.push(answer),
            Effect::Fetch(fetch, asked) => {
                if let Some(fetched) = self.fetch(id, asked) {
                    self.send(soon, id, Input::Fetched(fetch, fetched));
                }
            }
            Effect::Flush(job) => {
                let rows: Vec<_> = job.rows.rows().collect();
                let tables = self.nodes.get(&id).map(|(_, tables)| tables);
                let ingested = tables.and_then(|it| it.ingest(&mut rows.into_iter()).ok());
                if let Some(generation) = ingested {
                    self.send(soon, id, Input::Flushed { id: job.id, generation });
                }
            }
            _ => {}
        }
    }

    fn fetch(&self, id: NodeId, asked: Fetch) -> Option<Fetched> {
        let (_, tables) = self.nodes.get(&id)?;
        asked.run(tables).ok()
    }

    /// Who leads the keys.
    pub fn leader(&self) -> u64 {
        let leads = |node: &Node| {
            let status = node.status(time(self.now));
            status.shards.iter().any(|shard| shard.kind == "kv" && shard.role == "leader")
        };
        self.nodes.iter().rfind(|(_, (node, _))| leads(node)).map_or(1, |(id, _)| id.0)
    }

    /// Asks a node, on a connection of that number.
    pub fn ask(
        &mut self,
        node: u64,
        conn: u64,
        consistency: Consistency,
        call: Call,
    ) -> Result<Reply, Failure> {
        self.seq += 1;
        let (conn, seq, deadline) = (ConnId(conn), self.seq, Mono(self.now + PATIENCE));
        let request = Request { conn, seq, deadline, consistency, call };
        self.send(self.now, NodeId(node), Input::Client(FromConn::Request(request)));
        let end = self.now + 2 * PATIENCE;
        while self.now < end {
            self.pass(1);
            if let Some(at) = self.answers.iter().position(|it| (it.conn, it.seq) == (conn, seq)) {
                return self.answers.swap_remove(at).result;
            }
        }
        Err(Failure::Unknown)
    }

    /// An operation on the keys that have a leader.
    pub fn strong(&mut self, node: u64, conn: u64, level: Consistency, op: Op) -> String {
        told(self.ask(node, conn, level, Call::Kv(Batch::one(Bucket(0), op))))
    }

    /// One on keys without.
    pub fn leaderless(&mut self, node: u64, bucket: Bucket, op: Op, quorum: [u8; 2]) -> String {
        let [read, write] = quorum;
        let ask = Ask::Do { bucket, op, quorum: Quorum { read, write } };
        told(self.ask(node, 1, Consistency::Strong, Call::Leaderless(Box::new(ask))))
    }

    /// A bucket without a leader, ready for use.
    pub fn bucket(&mut self, name: &str) -> Bucket {
        let record = BucketRecord {
            number: 0,
            name: name.into(),
            copies: 3,
            read: 2,
            write: 2,
            agrees: false,
            members: Members::new(),
            next: Members::new(),
            epoch: 0,
        };
        let create = Call::Members(Box::new(Command::CreateBucket(record)));
        loop {
            let answer = self.ask(1, 1, Consistency::Strong, create.clone());
            self.pass(2_000);
            if let Ok(number) = told(answer).parse() {
                return Bucket(number);
            }
        }
    }
}

/// An answer in words.
fn told(result: Result<Reply, Failure>) -> String {
    match result {
        Ok(Reply::Kv(Outcome::Answers(answers))) => answers.first().map(text).unwrap_or_default(),
        Ok(Reply::Token(token)) => String::from_utf8_lossy(&token).into_owned(),
        Ok(other) => format!("{other:?}"),
        Err(Failure::NotDone(_)) => "refused: too few nodes".into(),
        Err(_) => "no answer: it may be done, or not".into(),
    }
}

/// One answer in words.
fn text(answer: &kv::Answer) -> String {
    let bytes = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    match answer {
        kv::Answer::Done => "OK".into(),
        kv::Answer::Nil | kv::Answer::NilList => "nothing".into(),
        kv::Answer::Integer(number) => number.to_string(),
        kv::Answer::Bytes(value) | kv::Answer::Error(value) | kv::Answer::Status(value) => {
            bytes(value)
        }
        kv::Answer::Text(word) => (*word).into(),
        answer => {
            let items: Vec<String> = answer.items().iter().map(text).collect();
            items.join(" | ")
        }
    }
}
