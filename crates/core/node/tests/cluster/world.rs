//! The nodes, their clients and what lies between them.

use api::{Answer, Call, Consistency, FromConn, Push, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ClusterId, ConnId, Incarnation, Mono, NodeId, Random, Time, Wall};
use state::kv::{self, Batch, Bucket, Expiry, Op, Outcome, When};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use storage::disk::SimDisk;
use storage::tables::{ModelTables, RangeLimit, Tables, Urgency};
use storage::wal::{Wal, WalOptions};
use underpin_node::{Boot, Effect, Fetch, FetchId, Fetched, Identity, Input, Node, Options};

pub const DELAY: u64 = MILLISECOND / 2;
pub const CONN: ConnId = ConnId(1);

pub struct Host {
    pub node: Node,
    pub incarnation: Incarnation,
    pub tables: ModelTables,
    /// What it was started with.
    identity: Identity,
    /// Its log, if that is kept.
    log: Option<(SimDisk, Wal)>,
}

pub struct Cluster {
    pub now: u64,
    pub hosts: BTreeMap<NodeId, Host>,
    /// What arrives when, in order of time.
    pub events: BTreeMap<(u64, u64), (NodeId, Input)>,
    pub numbered: u64,
    /// The event that wakes a node when its deadline has passed.
    pub ticks: BTreeMap<NodeId, (u64, u64)>,
    pub answers: VecDeque<(NodeId, Answer)>,
    /// What connections were told without asking.
    pub pushes: Vec<(NodeId, Push)>,
    /// Who has stopped last.
    pub stopped: Option<NodeId>,
    pub seq: u64,
    /// Nodes that no message reaches or leaves.
    pub cut: BTreeSet<NodeId>,
    /// Nodes that reach each other and nobody else, if the network is cut.
    pub parted: BTreeSet<NodeId>,
    /// Nothing that the first sends reaches the second.
    pub deaf: Option<(NodeId, NodeId)>,
    /// Every message between nodes in words, if somebody listens.
    pub heard: Option<Vec<String>>,
    /// How many messages have passed between nodes.
    pub messages: u64,
    /// Until then all bulk links are down.
    pub bulk_from: u64,
    /// Until then no log becomes durable.
    pub logs_from: u64,
    /// Nodes whose memtables are not written out now, and those that wait.
    pub slow: BTreeMap<NodeId, Vec<storage::engine::FlushJob>>,
    /// The dead data ids of each compaction that was asked for.
    pub compactions: Vec<Vec<u64>>,
    /// The oldest generation that each node's tables are to keep.
    pub oldest: BTreeMap<NodeId, u64>,
    /// A node whose next question about a range is answered later, and that question.
    pub late: Option<(NodeId, Option<(FetchId, Fetch)>)>,
    /// Questions about ranges so far.
    pub ranges: usize,
    /// How much longer the tables take to answer a question for a range.
    pub range_delay: u64,
    /// The same for each key of a question for keys.
    pub key_delay: u64,
    /// A node whose wall clock is behind by so much.
    pub behind: Option<(NodeId, u64)>,
    /// Nodes whose tables do not tell rows now, and what they were asked.
    pub silent: BTreeMap<NodeId, Vec<(FetchId, Fetch)>>,
}

pub fn time(ns: u64) -> Time {
    Time { mono: Mono(ns), wall: Wall(1_700_000_000_000 * MILLISECOND + ns) }
}

impl Cluster {
    pub fn new(nodes: u64, options: &Options) -> Cluster {
        let members: BTreeMap<NodeId, String> =
            (1..=nodes).map(|n| (NodeId(n), format!("node{n}:1"))).collect();
        let mut cluster = Cluster {
            now: 0,
            hosts: BTreeMap::new(),
            events: BTreeMap::new(),
            numbered: 0,
            ticks: BTreeMap::new(),
            answers: VecDeque::new(),
            pushes: Vec::new(),
            stopped: None,
            seq: 0,
            cut: BTreeSet::new(),
            parted: BTreeSet::new(),
            deaf: None,
            heard: None,
            messages: 0,
            bulk_from: 0,
            logs_from: 0,
            slow: BTreeMap::new(),
            compactions: Vec::new(),
            oldest: BTreeMap::new(),
            late: None,
            ranges: 0,
            range_delay: 0,
            key_delay: 0,
            behind: None,
            silent: BTreeMap::new(),
        };
        for id in members.keys().copied() {
            cluster.start(id, Incarnation(100 + id.0), true, &members, options);
        }
        cluster
    }

    /// Starts a node on a fresh directory.
    pub fn start(
        &mut self,
        id: NodeId,
        incarnation: Incarnation,
        founder: bool,
        members: &BTreeMap<NodeId, String>,
        options: &Options,
    ) {
        let (cluster, members) = (ClusterId(7), members.clone());
        let peers: Vec<NodeId> = members.keys().copied().filter(|peer| *peer != id).collect();
        let boot = Boot {
            boot: incarnation.0 + self.numbered,
            seed: id.0,
            identity: Identity { cluster, node: id, incarnation, founder, members },
            recovered: Default::default(),
            system_rows: Vec::new(),
            generation: 0,
            fresh: true,
            client_address: String::new(),
            version: "test".into(),
        };
        let identity = boot.identity.clone();
        let node = Node::new(options.clone(), boot, time(self.now)).unwrap();
        self.hosts.insert(
            id,
            Host { node, incarnation, tables: ModelTables::new(), identity, log: None },
        );
        self.send(self.now, id, Input::Tick);
        for peer in peers {
            self.send(self.now, id, Input::PeerUp(peer));
        }
    }

    /// Logs are really written; to be said before anything happens.
    pub fn keep_logs(&mut self) {
        for host in self.hosts.values_mut() {
            let mut disk = SimDisk::new();
            Wal::create(&mut disk, &small_log()).unwrap();
            let (wal, _) = Wal::open(Box::new(disk.clone()), small_log()).unwrap();
            host.log = Some((disk, wal));
        }
    }

    /// The power of all fails, and they start again from their logs and tables.
    pub fn lose_power(&mut self, options: &Options, random: &mut Random) {
        self.events.clear();
        for host in self.hosts.values_mut() {
            let (disk, _) = host.log.take().expect("logs are kept");
            disk.crash(random);
            let (wal, recovered) = Wal::open(Box::new(disk.clone()), small_log()).unwrap();
            host.log = Some((disk, wal));
            host.tables = host.tables.reopened();
            let generation = host.tables.generation();
            let all = RangeLimit { rows: usize::MAX, bytes: usize::MAX };
            let boot = Boot {
                boot: host.incarnation.0 + self.numbered,
                seed: random.u64(),
                identity: host.identity.clone(),
                recovered,
                system_rows: host
                    .tables
                    .range(&Boot::system_range(), generation, all)
                    .unwrap()
                    .rows,
                generation,
                fresh: false,
                client_address: String::new(),
                version: "test".into(),
            };
            host.node = Node::new(options.clone(), boot, time(self.now)).unwrap();
        }
        let all: Vec<NodeId> = self.hosts.keys().copied().collect();
        all.iter().for_each(|id| self.send(self.now, *id, Input::Tick));
        // Nobody is let in before the cluster's map is read.
        self.run_until(self.now + 50 * MILLISECOND);
        all.into_iter().for_each(|id| self.mend(id));
    }

    pub fn send(&mut self, at: u64, to: NodeId, input: Input) {
        self.numbered += 1;
        self.events.insert((at, self.numbered), (to, input));
    }

    pub fn run_until(&mut self, end: u64) {
        while let Some(entry) = self.events.first_entry() {
            if entry.key().0 > end {
                break;
            }
            let ((at, _), (id, input)) = entry.remove_entry();
            self.now = at;
            let host = self.hosts.get_mut(&id).unwrap();
            let mut effects = Vec::new();
            if let (Input::Logged { .. }, Some((_, wal))) = (&input, &mut host.log) {
                wal.sync().unwrap();
                while wal.maintain().unwrap() {
                    wal.sync().unwrap();
                }
            }
            let mut now = time(at);
            now.wall.0 -= self.behind.filter(|(of, _)| *of == id).map_or(0, |(_, by)| by);
            host.node.step(now, input, &mut effects);
            host.node.turn(now, &mut effects);
            if host.node.ends_traces() {
                host.node.end_traces(Mono(at), Mono(at));
            }
            if let Some(deadline) = host.node.deadline() {
                if let Some(former) = self.ticks.remove(&id) {
                    self.events.remove(&former);
                }
                let at = deadline.0.max(at + 10_000);
                self.send(at, id, Input::Tick);
                self.ticks.insert(id, (at, self.numbered));
            }
            for effect in effects {
                self.carry_out(id, effect);
            }
        }
        self.now = end;
    }

    pub fn carry_out(&mut self, id: NodeId, effect: Effect) {
        let soon = self.now + DELAY;
        match effect {
            Effect::Log { ticket, records, .. } => {
                if let Some((_, wal)) = self.hosts.get_mut(&id).and_then(|host| host.log.as_mut()) {
                    wal.append(&records).unwrap();
                }
                self.send(soon.max(self.logs_from), id, Input::Logged { ticket });
            }
            Effect::Peer { to, .. } if !self.linked(id, to) || self.deaf == Some((id, to)) => {}
            Effect::Peer { link: underpin_node::Link::Bulk, .. } if self.now < self.bulk_from => {}
            Effect::Peer { to, body, .. } => {
                self.messages += 1;
                if let Some(heard) = &mut self.heard {
                    heard.push(underpin_node::describe_message(body.clone()));
                }
                self.send(soon, to, Input::Peer(id, body));
            }
            Effect::Answer(answer) => self.answers.push_back((id, answer)),
            Effect::Fetch(fetch, asked @ Fetch::Range { .. })
                if self.late.as_ref().is_some_and(|(of, late)| *of == id && late.is_none()) =>
            {
                self.ranges += 1;
                self.late = Some((id, Some((fetch, asked))));
            }
            Effect::Fetch(fetch, asked) if self.silent.contains_key(&id) => {
                self.silent.get_mut(&id).expect("just seen").push((fetch, asked));
            }
            Effect::Fetch(fetch, asked) => {
                self.ranges += usize::from(matches!(asked, Fetch::Range { .. }));
                let delay = match &asked {
                    Fetch::Range { .. } => self.range_delay,
                    Fetch::Keys { keys, .. } => self.key_delay * keys.len() as u64,
                    Fetch::Walk(_) | Fetch::Sizes(_) => 0,
                };
                let fetched = self.fetch(id, asked);
                self.send(soon + delay, id, Input::Fetched(fetch, fetched));
            }
            Effect::Flush(job) => match self.slow.get_mut(&id) {
                Some(waiting) => waiting.push(job),
                None => self.write_out(id, &job),
            },
            Effect::Retain(retention) => {
                self.oldest
                    .insert(id, retention.older.keys().fold(retention.from, |a, b| a.min(*b)));
                self.compactions.push(retention.dead.iter().copied().collect());
                self.hosts[&id].tables.compact(&retention, Urgency::Busy).unwrap();
            }
            Effect::Push(push) => self.pushes.push((id, push)),
            Effect::Garbage(_) | Effect::Peers(_) | Effect::Segments(_) => {}
            Effect::Stopped => self.stopped = Some(id),
            Effect::Fatal(message) => panic!("{id}: {message}"),
            Effect::Unreadable { from, text } => panic!("{id}: from {from}: {text}"),
        }
    }

    /// Whether messages go from a node to another: nothing is cut, and each knows the other's life.
    pub fn linked(&self, from: NodeId, to: NodeId) -> bool {
        let (Some(here), Some(there)) = (self.hosts.get(&from), self.hosts.get(&to)) else {
            return false;
        };
        self.parted.contains(&from) == self.parted.contains(&to)
            && !self.cut.contains(&from)
            && !self.cut.contains(&to)
            && here.node.admits(ClusterId(7), to, there.incarnation).is_ok()
            && there.node.admits(ClusterId(7), from, here.incarnation).is_ok()
    }

    /// A node can be reached again: links to it come up where they are let in.
    pub fn mend(&mut self, id: NodeId) {
        self.cut.remove(&id);
        let linked = |peer: &NodeId| *peer != id && self.linked(id, *peer);
        let peers: Vec<NodeId> = self.hosts.keys().copied().filter(linked).collect();
        for peer in peers {
            self.send(self.now, id, Input::PeerUp(peer));
            self.send(self.now, peer, Input::PeerUp(id));
        }
    }

    /// What a node tells of the cluster's map.
    pub fn directory_of(&mut self, id: NodeId) -> Bytes {
        let (peer, now, mut effects) = (NodeId(5), time(self.now), Vec::new());
        self.hosts.get_mut(&id).unwrap().node.step(now, Input::PeerUp(peer), &mut effects);
        let told = effects.into_iter().filter_map(|effect| match effect {
            Effect::Peer { body, .. } => Some(body),
            _ => None,
        });
        let is_map =
            |body: &Bytes| underpin_node::describe_message(body.clone()).starts_with("Directory");
        told.into_iter().find(is_map).expect("a link came up")
    }

    /// A machine is gone.
    pub fn lose(&mut self, id: NodeId) {
        self.hosts.remove(&id);
        self.events.retain(|_, (to, _)| *to != id);
    }

    pub fn write_out(&mut self, id: NodeId, job: &storage::engine::FlushJob) {
        let generation = ingest(&self.hosts[&id].tables, job);
        self.send(self.now + DELAY, id, Input::Flushed { id: job.id, generation });
    }

    /// A node whose disk was slow has written everything out.
    pub fn fast_again(&mut self, id: NodeId) {
        for job in self.slow.remove(&id).unwrap_or_default() {
            self.write_out(id, &job);
        }
    }

    /// How often commands were run on all nodes since this was last asked.
    pub fn take_runs(&mut self) -> usize {
        self.hosts.values_mut().map(|host| host.node.take_work().runs).sum()
    }

    pub fn status(&self, id: NodeId) -> api::Status {
        self.hosts[&id].node.status(time(self.now))
    }

    pub fn fetch(&self, id: NodeId, asked: Fetch) -> Fetched {
        asked.run(&self.hosts[&id].tables).unwrap()
    }

    /// Asks `node` and waits up to ten seconds.
    pub fn call(&mut self, node: u64, call: Call) -> Result<Reply, base::Failure> {
        self.call_at(node, call, Consistency::Strong)
    }

    pub fn call_at(
        &mut self,
        node: u64,
        call: Call,
        consistency: Consistency,
    ) -> Result<Reply, base::Failure> {
        self.seq += 1;
        let seq = self.seq;
        let deadline = Mono(self.now + 10_000 * MILLISECOND);
        let request = Request { conn: CONN, seq, deadline, consistency, call };
        self.send(self.now, NodeId(node), Input::Client(FromConn::Request(request)));
        let end = self.now + 12_000 * MILLISECOND;
        while self.now < end {
            self.run_until(self.now + MILLISECOND);
            let ours = |(from, answer): &(NodeId, Answer)| {
                (*from, answer.conn, answer.seq) == (NodeId(node), CONN, seq)
            };
            if let Some(at) = self.answers.iter().position(ours) {
                return self.answers.remove(at).expect("just found").1.result;
            }
        }
        panic!("no answer in twelve seconds");
    }

    pub fn kv(&mut self, node: u64, op: Op) -> kv::Answer {
        match self.call(node, Call::Kv(Batch::one(Bucket(0), op))) {
            Ok(Reply::Kv(Outcome::Answers(mut answers))) => answers.remove(0),
            other => panic!("{other:?}"),
        }
    }

    pub fn set(&mut self, node: u64, key: &str, value: &str) {
        let (key, value) = (text(key), text(value));
        let set = Op::Set { key, value, expiry: Expiry::Never, when: When::Always, old: false };
        assert_eq!(self.kv(node, set), kv::Answer::Done);
    }

    pub fn get(&mut self, node: u64, key: &str) -> kv::Answer {
        self.kv(node, Op::Get(text(key)))
    }

    pub fn leader(&self) -> NodeId {
        let mut leaders = self.hosts.iter().filter(|(_, host)| {
            let status = host.node.status(time(self.now));
            status.shards.iter().any(|s| s.kind == "kv" && s.role == "leader")
        });
        *leaders.next_back().expect("somebody leads").0
    }
}

fn small_log() -> WalOptions {
    WalOptions { segment_bytes: 1 << 20, ..WalOptions::default() }
}

pub fn ingest(tables: &ModelTables, job: &storage::engine::FlushJob) -> u64 {
    let rows: Vec<_> = job.rows.rows().collect();
    tables.ingest(&mut rows.into_iter()).unwrap()
}

pub fn text(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}
