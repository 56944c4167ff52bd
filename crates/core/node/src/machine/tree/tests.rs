//! Hosts of one tree on several nodes, whose replicas apply the log when they get to it, whose messages
//! take their time and whose leader changes; and clients who check what they are told.

use super::host::Host;
use crate::core::TreeAction;
use api::tree::{Call, Reply};
use base::time::{MILLISECOND, SECOND};
use base::{ConnId, Failure, Mono, NotDone, Random, Stamp};
use state::Changes;
use state::tree::acl::{self, Acl, Id};
use state::tree::query::{Found, Notice, Query, Rewatch, What};
use state::tree::{Answer, By, Command, Done, Event, Form, Op, Tree};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const NODES: u64 = 3;
const CLIENTS: usize = 5;
const TIMEOUT_MS: u32 = 4000;
const PATHS: [&str; 4] = ["/a", "/a/b", "/c", "/d"];

/// Stands for the paths of a request that watches again.
const REWATCH: &str = "";

/// What happens, and when.
enum Happens {
    Request { node: u64, conn: ConnId, seq: u64, call: Call },
    Proposed { from: u64, conn: ConnId, seq: u64, command: Command },
    Asked { from: u64, conn: ConnId, seq: u64 },
    Word { node: u64, conn: ConnId, seq: u64, word: Result<(Stamp, Option<Answer>), Failure> },
    Heard(Vec<u64>),
    Apply(u64),
    Act(usize),
    Elect,
}

struct Member {
    tree: Tree,
    host: Host,
    applied: usize,
}

/// An entry of the log.
struct Entry {
    stamp: Stamp,
    command: Command,
}

struct World {
    now: u64,
    random: Random,
    queue: BTreeMap<(u64, u64), Happens>,
    count: u64,
    log: Vec<Entry>,
    /// The tree with the whole log applied.
    truth: Tree,
    /// When what happened to each path.
    changes: BTreeMap<String, Vec<u64>>,
    nodes: Vec<Member>,
    leader: u64,
    /// The last time at which something was sent from one node to another: links keep the order.
    links: BTreeMap<(u64, u64), u64>,
    /// To which leader a connection's unanswered writes went: others must follow them.
    bound: BTreeMap<ConnId, (u64, BTreeSet<u64>)>,
    clients: Vec<Client>,
    seen: Seen,
}

/// That a run has done what it is for.
#[derive(Default)]
struct Seen {
    replies: u64,
    events: u64,
    moves: u64,
    expired: u64,
    unknown: u64,
}

#[derive(Default)]
struct Client {
    conn: ConnId,
    node: u64,
    seq: u64,
    by: By,
    /// Whether it may ask.
    is_open: bool,
    /// The newest zxid that it was told.
    zxid: u64,
    /// What it waits for: by number, the path on which a read leaves a watch.
    asked: BTreeMap<u64, Option<String>>,
    /// Replies and events that have come, which it is handed in their order, as by a gateway.
    replies: BTreeMap<u64, Reply>,
    events: VecDeque<(u64, Notice)>,
    /// Watches, with the zxid as of which nothing has happened; and whether the node was missing.
    watches: BTreeMap<String, (u64, bool)>,
    last_heard: u64,
    late_until: u64,
}

impl World {
    fn new(seed: u64) -> World {
        let node = || Member { tree: Tree::default(), host: Host::default(), applied: 0 };
        let mut world = World {
            now: SECOND,
            random: Random::new(seed),
            queue: BTreeMap::new(),
            count: 0,
            log: Vec::new(),
            truth: Tree::default(),
            changes: BTreeMap::new(),
            nodes: (0..NODES).map(|_| node()).collect(),
            leader: 0,
            links: BTreeMap::new(),
            bound: BTreeMap::new(),
            clients: (0..CLIENTS).map(|_| Client::default()).collect(),
            seen: Seen::default(),
        };
        let first = &mut world.nodes[0];
        first.host.lead(Mono(world.now), &first.tree);
        (0..CLIENTS).for_each(|client| world.later(1, Happens::Act(client)));
        world.later(2000, Happens::Elect);
        world
    }

    fn later(&mut self, ms: u64, what: Happens) {
        self.at(self.now + ms * MILLISECOND, what);
    }

    fn at(&mut self, at: u64, what: Happens) {
        self.count += 1;
        self.queue.insert((at, self.count), what);
    }

    /// A message between nodes, behind all before it.
    fn send(&mut self, from: u64, to: u64, what: Happens) {
        let slow = if self.random.chance(1, 20) { 300 } else { 5 };
        let at = self.now + self.random.below(slow * MILLISECOND);
        let last = self.links.entry((from, to)).or_default();
        *last = at.max(*last);
        let at = *last;
        self.at(at, what);
    }

    fn run(&mut self, until: u64) {
        while self.now < until {
            let deadline = self.nodes.iter().filter_map(|node| node.host.deadline()).min();
            let ((at, _), _) = self.queue.first_key_value().expect("somebody always acts");
            match deadline.filter(|deadline| deadline.0 < *at) {
                Some(deadline) => self.now = self.now.max(deadline.0),
                None => {
                    let ((at, _), what) = self.queue.pop_first().expect("just seen");
                    self.now = at;
                    self.happen(what);
                }
            }
            for node in 0..NODES {
                self.tick(node);
            }
        }
    }

    fn happen(&mut self, what: Happens) {
        let now = Mono(self.now);
        let mut effects = Vec::new();
        match what {
            Happens::Request { node, conn, seq, call } => {
                let client = self.clients.iter_mut().find(|client| client.conn == conn);
                client.into_iter().for_each(|client| {
                    // The leader may not know yet that a session which was silent for too long is back.
                    if now.0 - client.last_heard >= u64::from(TIMEOUT_MS) * MILLISECOND {
                        client.late_until = now.0 + SECOND;
                    }
                    client.last_heard = now.0;
                });
                let at = &mut self.nodes[node as usize];
                at.host.request(now, &at.tree, (conn, seq), call, &mut effects);
                self.carry_out(node, effects);
            }
            Happens::Proposed { from, conn, seq, command } => {
                let word = match self.is_led(conn) {
                    true => Ok(self.append(command)),
                    false => Err(Failure::NotDone(NotDone::LeaderChanged)),
                };
                let to = self.leader;
                self.send(to, from, Happens::Word { node: from, conn, seq, word });
            }
            Happens::Asked { from, conn, seq } => {
                let word = match self.is_led(conn) {
                    true => Ok((self.log.last().map_or(Stamp(0), |entry| entry.stamp), None)),
                    false => Err(Failure::NotDone(NotDone::LeaderChanged)),
                };
                let to = self.leader;
                self.send(to, from, Happens::Word { node: from, conn, seq, word });
            }
            Happens::Word { node, conn, seq, word } => {
                if let Some((_, away)) = self.bound.get_mut(&conn) {
                    away.remove(&seq);
                    if away.is_empty() {
                        self.bound.remove(&conn);
                    }
                }
                let at = &mut self.nodes[node as usize];
                at.host.committed(&at.tree, (conn, seq), word, &mut effects);
                self.carry_out(node, effects);
            }
            Happens::Heard(sessions) => {
                let at = &mut self.nodes[self.leader as usize];
                at.host.heard(now, &at.tree, &sessions);
            }
            Happens::Apply(node) => {
                let at = &mut self.nodes[node as usize];
                // Who was elected has caught up at once.
                let Some(Entry { stamp, command }) = self.log.get(at.applied) else { return };
                at.applied += 1;
                let (mut changes, mut events) = (Changes::new(), Vec::new());
                at.tree.apply(*stamp, command, &mut changes, &mut events);
                let entry = (*stamp, &events[..]);
                at.host.applied(now, &at.tree, entry, &mut effects);
                self.carry_out(node, effects);
            }
            Happens::Act(client) => self.act(client),
            Happens::Elect => {
                // Who leads has applied what was committed before it.
                let next = self.random.below(NODES);
                while self.nodes[next as usize].applied < self.log.len() {
                    self.happen(Happens::Apply(next));
                }
                self.nodes[self.leader as usize].host.follow();
                let at = &mut self.nodes[next as usize];
                at.host.lead(now, &at.tree);
                self.leader = next;
                let ms = self.random.between(500, 20_000);
                self.later(ms, Happens::Elect);
            }
        }
    }

    /// Whether what `conn` has sent came to who leads now.
    fn is_led(&self, conn: ConnId) -> bool {
        self.bound.get(&conn).is_none_or(|(leader, _)| *leader == self.leader)
    }

    fn append(&mut self, command: Command) -> (Stamp, Option<Answer>) {
        let stamp = Stamp(self.now + self.log.len() as u64 + 1);
        let (mut changes, mut events) = (Changes::new(), Vec::new());
        let answer = self.truth.apply(stamp, &command, &mut changes, &mut events);
        for event in events {
            if let Event::Created(of) | Event::Deleted(of) | Event::Changed(of) = event {
                self.changes.entry(of.path).or_default().push(answer.zxid);
            }
        }
        self.log.push(Entry { stamp, command });
        for node in 0..NODES {
            // In order: each apply takes the next entry, whichever that is.
            let slow = if self.random.chance(1, 10) { 200 } else { 3 };
            let ms = self.random.below(slow);
            self.later(ms, Happens::Apply(node));
        }
        (stamp, Some(answer))
    }

    fn tick(&mut self, node: u64) {
        let at = &mut self.nodes[node as usize];
        if at.host.deadline().is_some_and(|deadline| deadline.0 <= self.now) {
            let mut effects = Vec::new();
            at.host.tick(Mono(self.now), &at.tree, Stamp(self.now), &mut effects);
            self.carry_out(node, effects);
        }
    }

    fn carry_out(&mut self, node: u64, effects: Vec<TreeAction>) {
        for effect in effects {
            match effect {
                TreeAction::Propose { conn, seq, command } => {
                    let to = self.bind(conn, seq);
                    self.send(node, to, Happens::Proposed { from: node, conn, seq, command });
                }
                TreeAction::Sync { conn, seq } => {
                    let to = self.bind(conn, seq);
                    self.send(node, to, Happens::Asked { from: node, conn, seq });
                }
                TreeAction::Log(command) => {
                    if let Command::Close { session, .. } = &command {
                        self.expires(*session);
                    }
                    self.append(command);
                }
                TreeAction::Heard(sessions) => {
                    let to = self.leader;
                    self.send(node, to, Happens::Heard(sessions));
                }
                TreeAction::Answer { conn, result: Err(_), .. } => {
                    self.seen.unknown += 1;
                    self.ended(conn);
                }
                TreeAction::Answer { conn, seq, result: Ok(result) } => {
                    self.client(conn).into_iter().for_each(|client| {
                        client.replies.insert(seq, result.clone());
                    });
                    self.hand_out(conn);
                }
                TreeAction::Push { conn, after, notice } => {
                    self.client(conn).into_iter().for_each(|client| {
                        client.events.push_back((after, notice.clone()));
                    });
                    self.hand_out(conn);
                }
                TreeAction::End { conn } => self.ended(conn),
            }
        }
    }

    fn bind(&mut self, conn: ConnId, seq: u64) -> u64 {
        let (leader, away) = self.bound.entry(conn).or_insert((self.leader, BTreeSet::new()));
        away.insert(seq);
        *leader
    }

    // ---- clients

    fn client(&mut self, conn: ConnId) -> Option<&mut Client> {
        self.clients.iter_mut().find(|client| client.conn == conn)
    }

    fn hand_out(&mut self, conn: ConnId) {
        while let Some(client) = self.client(conn) {
            let next = client.asked.first_key_value().map_or(client.seq + 1, |(seq, _)| *seq);
            if let Some((_, notice)) = client.events.pop_front_if(|(after, _)| *after < next) {
                self.told(conn, &notice);
            } else if let Some(result) = client.replies.remove(&next) {
                self.answered(conn, next, result);
            } else {
                return;
            }
        }
    }

    fn ask(&mut self, client: usize, call: Call, watch: Option<String>) {
        let of = &mut self.clients[client];
        of.seq += 1;
        of.asked.insert(of.seq, watch);
        let (node, conn, seq) = (of.node, of.conn, of.seq);
        // Its socket keeps the order.
        self.send(
            1000 + client as u64 * NODES + node,
            node,
            Happens::Request { node, conn, seq, call },
        );
    }

    /// Connects, to any node.
    fn come(&mut self, client: usize) {
        self.count += 1;
        let (conn, node) = (ConnId(self.count), self.random.below(NODES));
        let of = &mut self.clients[client];
        (of.conn, of.node, of.seq, of.is_open) = (conn, node, 0, false);
        of.asked.clear();
        of.replies.clear();
        of.events.clear();
        self.nodes[node as usize].host.open(conn);
        let of = &mut self.clients[client];
        let (seen, password) = (of.zxid, [1; 16]);
        let command = match of.by.session {
            0 => Command::Open { timeout_ms: TIMEOUT_MS, password },
            session => Command::Join { session, password, timeout_ms: TIMEOUT_MS },
        };
        self.ask(client, Call::Join { command, seen }, None);
    }

    fn act(&mut self, client: usize) {
        let silent = self.random.chance(1, 200);
        let ms = if silent { self.random.below(9000) } else { self.random.between(1, 40) };
        self.later(ms, Happens::Act(client));
        if self.clients[client].conn == ConnId(0) || self.random.chance(1, 100) {
            self.seen.moves += 1;
            return self.come(client);
        }
        if !self.clients[client].is_open {
            return;
        }
        let by = self.clients[client].by.clone();
        let path = PATHS[self.random.below(4) as usize].to_string();
        let acls = vec![Acl { perms: acl::ALL, id: Id::new("world", "anyone") }];
        let mode = self.random.below(2) as i32;
        let op = match self.random.below(8) {
            0 | 1 => Op::Create { form: Form::Plain, path, data: None, acls, mode, ttl_ms: -1 },
            2 => Op::Delete { path, version: -1 },
            3 | 4 => Op::SetData { path, data: None, version: -1 },
            5 => return self.ask(client, Call::Sync, None),
            _ => {
                let query = Query::Exists { path: path.clone(), watch: true };
                return self.ask(client, Call::Query(by, query), Some(path));
            }
        };
        self.ask(client, Call::Command(Command::One(by, op)), None);
    }

    fn answered(&mut self, conn: ConnId, seq: u64, reply: Reply) {
        let Some(client) = self.clients.iter().position(|client| client.conn == conn) else {
            return;
        };
        self.seen.replies += 1;
        let of = &mut self.clients[client];
        let watch = of.asked.remove(&seq).expect("it was asked, and not answered yet");
        if let Reply::Did(Answer { result, .. }) = &reply
            && seq == 1
        {
            match result {
                Ok(Done::Joined { session, at }) => {
                    of.by = By { session: *session, at: *at, ..By::default() };
                    of.is_open = true;
                    return self.watch_again(client);
                }
                // It has expired. Somebody else begins.
                _ => {
                    *of = Client { zxid: of.zxid, ..Client::default() };
                    return;
                }
            }
        }
        let (zxid, found) = match &reply {
            Reply::Did(answer) => (answer.zxid, None),
            Reply::Found(zxid, found) => (*zxid, Some(found)),
            Reply::At(zxid) => (*zxid, None),
            Reply::Facts(_) | Reply::Logged { .. } => return,
        };
        assert!(zxid >= of.zxid, "zxid {zxid} came after {}", of.zxid);
        of.zxid = zxid;
        if watch.as_deref() == Some(REWATCH) {
            // A node that came and went meanwhile is still missing, and nobody is told.
            let missing = of.watches.values_mut().filter(|(_, missing)| *missing);
            missing.for_each(|(since, _)| *since = zxid);
        }
        for (path, (since, _)) in &of.watches {
            let changes = self.changes.get(path).into_iter().flatten();
            let missed = changes.filter(|at| **at > *since && **at <= zxid).count();
            assert_eq!(missed, 0, "{path} changed after {since}; {zxid} came before its event");
        }
        if let Some((path, found)) = watch.zip(found)
            && path != REWATCH
        {
            of.watches.insert(path, (zxid, !matches!(found, Ok(Found::Stat(_)))));
        }
    }

    fn watch_again(&mut self, client: usize) {
        let of = &mut self.clients[client];
        let mut rewatch = Rewatch { since: of.zxid, ..Rewatch::default() };
        for (path, (since, missing)) in &mut of.watches {
            *since = of.zxid;
            let list = if *missing { &mut rewatch.missing } else { &mut rewatch.data };
            list.push(path.clone());
        }
        let by = of.by.clone();
        let query = Query::Rewatch(Box::new(rewatch));
        self.ask(client, Call::Query(by, query), Some(REWATCH.into()));
    }

    fn told(&mut self, conn: ConnId, notice: &Notice) {
        let changes = self.changes.get(&notice.path[..]).cloned().unwrap_or_default();
        let Some(of) = self.client(conn) else { return };
        let (since, missing) = of.watches.remove(&notice.path[..]).expect("nobody else watches");
        assert!(changes.iter().any(|at| *at > since), "{notice:?} tells nothing new");
        assert!(
            !missing || notice.what == What::Created,
            "{notice:?} of a node that was not there"
        );
        self.seen.events += 1;
    }

    fn ended(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.iter().position(|client| client.conn == conn) {
            self.come(client);
        }
    }

    fn expires(&mut self, session: u64) {
        self.seen.expired += 1;
        if let Some(of) = self.clients.iter().find(|client| client.by.session == session) {
            let silent_ms = (self.now - of.last_heard) / MILLISECOND;
            let is_late = self.now < of.late_until;
            assert!(
                silent_ms >= u64::from(TIMEOUT_MS) || is_late,
                "silent for {silent_ms} ms only"
            );
        }
    }
}

#[test]
fn clients_of_several_nodes_are_told_the_truth_in_its_order() {
    let Seen { replies, events, .. } = explore(10);
    assert!(replies > 1000 && events > 100, "{replies}, {events}");
}

#[test]
#[ignore = "deep tier"]
fn deep_clients_of_several_nodes_are_told_the_truth_in_its_order() {
    let Seen { replies, events, moves, expired, unknown } = explore(60);
    let done = [replies > 100_000, events > 10_000, moves > 1000, expired > 50, unknown > 50];
    assert_eq!(done, [true; 5], "{replies}, {events}, {moves}, {expired}, {unknown}");
}

fn explore(seeds: u64) -> Seen {
    let mut all = Seen::default();
    for seed in 0..seeds {
        let mut world = World::new(seed);
        world.run(60 * SECOND);
        // Whoever is behind catches up, and all are the same.
        for node in 0..NODES {
            while world.nodes[node as usize].applied < world.log.len() {
                world.happen(Happens::Apply(node));
            }
            assert_eq!(world.nodes[node as usize].tree, world.truth, "seed {seed}, node {node}");
        }
        let seen = world.seen;
        all.replies += seen.replies;
        all.events += seen.events;
        all.moves += seen.moves;
        all.expired += seen.expired;
        all.unknown += seen.unknown;
    }
    all
}
