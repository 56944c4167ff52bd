//! The node itself: what comes in goes to the shard it is for, and a turn runs them all.
//!
//! A request passes `requests`, `routing`, `execute` and `answers`, in this order.

mod answers;
mod execute;
mod peers;
mod replicas;
mod requests;
mod routing;

use crate::across::Across;
use crate::api::channel::Ask;
use crate::api::trace::Span;
use crate::api::{Call, Reply, Request, tree};
use crate::channels::{Asking, Channels};
use crate::clients::Clients;
use crate::copies::{self, Copies};
use crate::core::{Asked, Core, Origin, Wish};
use crate::descriptor::{self};
use crate::effect::{Boot, Effect, FetchId, Fetched, Input, Room};
use crate::flush::Flush;
use crate::ids::Ids;
use crate::levels::Fresh;
use crate::options::Options;
use crate::outbox::Outbox;
use crate::peer::Message;
use crate::room::Rooms;
use crate::scan::{Found, Scans};
use crate::shards::Shards;
use crate::snapshot::Snapshots;
use crate::spans::Spans;
use crate::traces::Traces;
use crate::work::Work;
use base::codec::Writer;
use base::{Bytes, Failure, Incarnation, Index, Mono, NodeId};
use base::{Random, ShardId, Stamp, Time};
use protocols::liveness::{self, Liveness};
use protocols::raft::{self};
use service::ShardKind;
use service::meta::ClusterMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use storage::directory::Identity;
use storage::engine::Engine;

/// The shard of the cluster's own records.
pub const META: ShardId = ShardId(1);
/// The shard that holds the sixteen default buckets.
pub const KV: ShardId = ShardId(2);
/// The shard of the coordination tree.
pub const TREE: ShardId = ShardId(3);
/// The shards that a cluster begins with.
pub(crate) const FOUNDING: [(ShardId, ShardKind); 3] =
    [(META, ShardKind::Meta), (KV, ShardKind::Kv), (TREE, ShardKind::Tree)];

/// How often requests are looked at for passed deadlines, and links for lost answers.
const HOUSEKEEPING: Duration = Duration::from_millis(100);

/// So many shards elect their leaders at once within the usual timeout, on a slow machine too.
const AT_ONCE: usize = 200;

/// One node.
#[derive(Debug)]
pub struct Node {
    pub(crate) core: Core,
    pub(crate) shards: Shards,
    pub(crate) clients: Clients,
    pub(crate) scans: Scans,
    pub(crate) snapshots: Snapshots,
    pub(crate) flush: Flush,
    pub(crate) rooms: Rooms,
    pub(crate) ids: Ids,
    pub(crate) channels: Channels,
    pub(crate) asking: Asking,
    pub(crate) copies: Copies,
    pub(crate) across: Across,
    pub(crate) spans: Spans,
    pub(crate) map: ClusterMap,
    /// The index of the meta shard's log at which the map was like that.
    pub(crate) map_at: Index,
    pub(crate) identity: Identity,
    pub(crate) boot: BootFacts,
    pub(crate) random: Random,
    pub(crate) links: BTreeSet<NodeId>,
    /// Those who were removed a moment ago: until when they are spoken with, and where.
    pub(crate) leaving: BTreeMap<NodeId, (Mono, Incarnation, String)>,
    /// Those whom an operator gave up, until the map says so.
    pub(crate) given_up: BTreeSet<(NodeId, Incarnation)>,
    /// How old the copy of the keys here may be.
    pub(crate) fresh: Fresh,
    /// Who waits for a token, and what they bring.
    pub(crate) trades: Vec<(base::ConnId, u64, Option<Bytes>)>,
    /// Members that are not heard of, and since when.
    pub(crate) silent: BTreeMap<NodeId, Mono>,
    /// What other nodes know this process's connections by: their numbers with this taken into them.
    /// Numbers come again when a node starts again, and so may an answer to its former life.
    alias: u64,
    pub(crate) control_at: Mono,
    /// When this node was last in touch with who leads the tree.
    pub(crate) tree_led_at: Mono,
    /// When that was last looked at.
    pub(crate) tree_watched_at: Mono,
    pub(crate) stop_by: Option<Mono>,
    ticket: u64,
    owed: BTreeMap<u64, Vec<(ShardId, u64)>>,
    housekeeping_at: Mono,
    /// Requests that wait for a leader may have somewhere to go now.
    pub(crate) routes_changed: bool,
    /// Requests for shards without a leader that can be reached, oldest first.
    parked: BTreeMap<ShardId, VecDeque<Request>>,
    /// Shards of which too few voters are heard from to have a leader, and since when.
    pub(crate) alone: BTreeMap<ShardId, Mono>,
    /// Answers that come in parts, as far as they are here.
    parts: BTreeMap<(NodeId, (base::ConnId, u64)), bytes::BytesMut>,
    taken: Vec<Request>,
    /// Requests that came before the nodes knew each other's versions.
    early: Vec<Request>,
}

/// What is known from the start and shown in status.
#[derive(Debug)]
pub(crate) struct BootFacts {
    pub started: Mono,
    pub client_address: String,
    pub version: String,
}

impl Node {
    /// A node as its data directory left it. The error says what is damaged and what to do.
    pub fn new(options: Options, boot: Boot, now: Time) -> Result<Node, String> {
        let me = boot.identity.node;
        let mut random = Random::new(boot.seed);
        let (descriptors, ids) = descriptor::load(boot.system_rows)?;
        let liveness = Liveness::new(options.liveness.clone(), me, boot.boot, boot.fresh, now.mono);
        let core = Core {
            me,
            now,
            liveness,
            heard: 0,
            upset: false,
            lapse_at: None,
            behind: false,
            engine: Engine::new(options.engine.clone(), boot.generation),
            ids,
            effects: Vec::new(),
            outbox: Outbox::default(),
            records: Vec::new(),
            owed: Vec::new(),
            replies: Vec::new(),
            wishes: Vec::new(),
            cached: Default::default(),
            events: Default::default(),
            wanted: Vec::new(),
            fetches: BTreeMap::new(),
            fetch_next: 0,
            room: Room::Ample,
            work: Work::default(),
            traces: Traces::new(boot.boot),
            share: 100,
            answered_bytes: 0,
            position: Stamp(0),
            says_position: false,
            parts_entries: false,
            shards_here: 0,
            stopping: false,
            scratch: Writer::new(),
            rows: Vec::new(),
            options,
        };
        let mut node = Node {
            core,
            shards: Shards::default(),
            clients: Clients::default(),
            scans: Scans::default(),
            snapshots: Snapshots::default(),
            flush: Flush::default(),
            rooms: Rooms::default(),
            ids: Ids::default(),
            channels: Channels::default(),
            asking: Asking::new(boot.boot),
            copies: Copies::default(),
            across: Across::default(),
            spans: Spans::default(),
            map: ClusterMap::default(),
            map_at: Index(0),
            boot: BootFacts {
                started: now.mono,
                client_address: boot.client_address,
                version: boot.version,
            },
            links: BTreeSet::new(),
            leaving: BTreeMap::new(),
            given_up: BTreeSet::new(),
            fresh: Fresh::default(),
            trades: Vec::new(),
            silent: BTreeMap::new(),
            alias: boot.boot,
            control_at: now.mono,
            tree_led_at: now.mono,
            tree_watched_at: now.mono,
            stop_by: None,
            ticket: 0,
            owed: BTreeMap::new(),
            housekeeping_at: now.mono + HOUSEKEEPING,
            routes_changed: false,
            parked: BTreeMap::new(),
            alone: BTreeMap::new(),
            parts: BTreeMap::new(),
            taken: Vec::new(),
            early: Vec::new(),
            identity: boot.identity,
            random: random.fork(),
        };
        node.restore(descriptors, boot.recovered, &mut random)?;
        node.tell_peers();
        Ok(node)
    }

    /// When to call [`Node::step`] with [`Input::Tick`] and [`Node::turn`], if nothing else happens
    /// first.
    pub fn deadline(&self) -> Option<Mono> {
        if self.busy() {
            return Some(self.core.now.mono);
        }
        let own = [
            self.core.liveness.deadline(),
            self.core.lapse_at,
            Some(self.housekeeping_at),
            self.ids.deadline(),
            self.tree_deadline(),
            self.tries_again_at(),
            self.across.deadline(),
        ];
        own.into_iter().flatten().chain(self.shards.deadline(self.core.now.mono)).min()
    }

    fn busy(&self) -> bool {
        self.clients.has_queued()
            || self.routes_changed
            || self.scans.busy()
            || self.core.outbox.is_busy()
            || !self.core.effects.is_empty()
            || !self.core.wanted.is_empty()
            || !self.core.records.is_empty()
    }

    /// Takes one input. What follows from it is done in the next [`Node::turn`], except for what
    /// consensus answers at once.
    pub fn step(&mut self, now: Time, input: Input, effects: &mut Vec<Effect>) {
        self.core.now = now;
        match input {
            Input::Tick => {}
            Input::Client(from) => self.client(from),
            Input::PeerUp(node) => {
                self.links.insert(node);
                self.routes_changed = true;
                self.snapshots.link_up(&mut self.core, node);
                self.tell_room(node);
                self.tell_map(node);
                self.tell_events(node);
                self.tell_leads_to(node);
                self.tell_sizes_to(node);
            }
            Input::PeerDown(node) => self.link_down(node),
            Input::Backlog { peer, bulk, bytes } => self.core.outbox.told(peer, bulk, bytes),
            Input::Peer(from, body) => match Message::decode(body) {
                Ok(message) => self.message(from, message),
                Err(error) => self.unreadable(from, error.to_string()),
            },
            Input::Logged { ticket } => self.logged(ticket),
            Input::Room(room) => self.room_changed(room),
            Input::Fetched(id, fetched) => self.fetched(id, fetched),
            Input::Flushed { id, generation } => self.flushed(id, generation),
            Input::Stop => self.stop(),
        }
        effects.append(&mut self.core.effects);
    }

    /// Works off what has gathered, up to a budget.
    pub fn turn(&mut self, now: Time, effects: &mut Vec<Effect>) {
        self.core.now = now;
        self.routes_changed |= self.core.outbox.may_go_on();
        self.tick();
        self.make_ids();
        self.take_requests();
        self.run_shards();
        self.run_scans();
        self.serve_tree();
        self.grant_wishes();
        self.flush_if_due();
        self.deliver_replies();
        self.go_on_across();
        self.send_again();
        self.stop_if_ready();
        self.drop_garbage();
        self.write_log();
        self.shards.rest(&self.core);
        self.core.outbox.go_on(&mut self.core.effects);
        effects.append(&mut self.core.effects);
        self.core.outbox.handed_over();
    }

    /// How much turns do from now on, in percent of what [`Options`] say, which suits a machine of
    /// today that is not busy otherwise. A driver that has a clock knows better.
    pub fn set_share(&mut self, percent: usize) {
        self.core.share = percent.clamp(1, 100);
    }

    /// Whether messages of peers wait that there was no time for. Who is behind asks for no votes: whom it
    /// takes for silent may have spoken long ago.
    pub fn set_behind(&mut self, behind: bool) {
        self.core.behind = behind;
    }

    /// What was done since this was last asked.
    pub fn take_work(&mut self) -> Work {
        std::mem::take(&mut self.core.work)
    }

    /// Whether the last turn ended steps of requests that are traced: then [`Node::end_traces`].
    pub fn ends_traces(&self) -> bool {
        self.core.traces.ended()
    }

    /// What is known of traces since this was last asked. The last turn was over at `worked`, and its
    /// answers were with the clients' sockets at `sent`.
    pub fn end_traces(&mut self, worked: Mono, sent: Mono) -> Vec<Span> {
        self.core.traces.end(worked, sent);
        self.core.traces.take()
    }

    /// Notes a step that was taken before a request came here.
    pub fn note_span(&mut self, span: Span) {
        self.core.traces.keep(span);
    }

    fn tick(&mut self) {
        let now = self.core.now;
        if self.core.liveness.deadline().is_some_and(|at| at <= now.mono) {
            self.core.step_liveness(liveness::Input::Tick);
        }
        self.core.mind_lapses();
        if std::mem::take(&mut self.core.upset) {
            self.shards.wake_all();
        }
        self.shards.wake(now.mono, self.scans.takes_walks(&self.core));
        let core = &mut self.core;
        let patience = 1 + (self.shards.headless() / AT_ONCE) as u32;
        self.shards.each_awake(|shard| {
            let waits = core.behind && shard.role != raft::Role::Leader;
            if !waits && shard.raft.deadline(core).is_some_and(|at| at <= now.mono) {
                shard.drive(core, |raft, context, effects| {
                    raft.set_patience(patience);
                    raft.step(context, raft::Input::Tick, effects);
                });
            }
        });
        if self.housekeeping_at <= now.mono {
            self.housekeeping_at = now.mono + HOUSEKEEPING;
            self.routes_changed = true;
            let (clients, copies) = (&self.clients, &self.copies);
            self.parts.retain(|(_, (conn, seq)), _| match *conn {
                copies::CONN => copies.wants(*seq),
                conn => clients.wants(conn, *seq),
            });
            // At once: whoever was told "not done" must not be sent on by this same turn.
            for (conn, seq, failure) in self.clients.overdue(now.mono) {
                self.nobody_waits(conn, Some(seq));
                self.answer_client(Origin::Client(conn, seq), false, Err(failure));
            }
            self.end_asking();
            self.control();
            self.watch_tree();
            self.look_for_quorums();
            self.fail_outlived();
            self.tend_copies();
            self.core.traces.tend(now.mono);
        }
        self.tend_tree();
        self.try_again();
    }

    /// What no other process's transactions are called by.
    pub(crate) fn life(&self) -> u64 {
        self.alias
    }

    fn run_scans(&mut self) {
        let mut found = Vec::new();
        let budget = self.core.share_of(self.core.options.turn_rows);
        self.scans.run(&mut self.core, budget, &mut found);
        for found in found {
            self.found(found);
        }
    }

    fn found(&mut self, found: Found) {
        match found {
            Found::Walk { origin, more, reply } => {
                self.core.replies.push((origin, more, Ok(Reply::Walk(reply))));
            }
            Found::Read { origin, outcome } => self.core.reply(origin, Ok(Reply::Kv(outcome))),
            Found::Hash { shard, index, hash } => {
                if let Some(shard) = self.shards.get_mut(&shard) {
                    shard.hash = Some((index, hash));
                }
            }
            Found::Load { shard, scan, machine } => self.load_machine(shard, scan, *machine),
            Found::Sweep { shard, found } => {
                if let Some(shard) = self.shards.get_mut(&shard)
                    && shard.leads()
                    && let Some(command) = shard.machine.sweep_command(found)
                {
                    shard.propose(Origin::Own, command);
                }
            }
            Found::Snapshot { shard, to, scan, rows, last } => {
                self.send_rows(shard, to, scan, rows, last);
            }
        }
    }

    fn run_shards(&mut self) {
        let budget = self.core.share_of(self.core.options.turn_commands);
        let Node { core, scans, shards, .. } = self;
        shards.each_awake(|shard| {
            shard.flush_proposals(core);
            shard.run_late(core);
            shard.start_waiters(core);
            shard.flush(core);
            let left = shard.apply(core, budget);
            core.work.full |= left == 0;
            shard.run_waiting(core);
            shard.tell_watchers(core);
            while let Some(walk) = shard.next_walk(scans.takes_walks(core)) {
                if core.now.mono >= walk.until {
                    continue;
                }
                if let Some(name) = walk.opens() {
                    shard.open_moment(core, scans, &walk, name);
                    continue;
                }
                let Some(mut walk) = shard.unless_open(walk) else { continue };
                match shard.bound_walk(&mut walk) {
                    Ok(()) => scans.begin(core, &shard.descriptor, walk.origin, walk.request),
                    Err(moved) => core.reply(walk.origin, Err(Failure::NotDone(moved))),
                }
            }
        });
    }

    fn grant_wishes(&mut self) {
        let mut new_routes = BTreeSet::new();
        for wish in std::mem::take(&mut self.core.wishes) {
            match wish {
                Wish::Snapshot { shard, to } => self.start_snapshot(shard, to),
                Wish::Hash { shard, index, view } => {
                    let descriptor = &self.shards[&shard].descriptor;
                    self.scans.hash(descriptor, index, view);
                }
                Wish::Again(shard, mut request) => {
                    if let Some(until) = self.clients.deadline(request.conn, request.seq) {
                        request.deadline = until;
                        self.send_to(shard, request);
                    }
                }
                Wish::Say(message) => self.ask_all(Origin::Own, &Ask::Publish(message)),
                Wish::Map => self.map_changed(),
                Wish::Routes(shard) => drop(new_routes.insert(shard)),
            }
        }
        if !new_routes.is_empty() {
            self.tell_leads(new_routes);
            self.fail_outlived();
            self.routes_changed = true;
        }
        if std::mem::take(&mut self.routes_changed) {
            self.unpark();
        }
    }

    /// Everything that this turn must make durable goes out as one batch.
    fn write_log(&mut self) {
        if self.core.records.is_empty() && self.core.owed.is_empty() {
            return;
        }
        self.ticket += 1;
        let records = std::mem::take(&mut self.core.records);
        self.owed.insert(self.ticket, std::mem::take(&mut self.core.owed));
        self.core.effects.push(Effect::Log { ticket: self.ticket, records });
        self.flush.logged_through(self.ticket);
    }

    /// A replica is gone. That something of its log is durable says nothing about the next one's here.
    pub(crate) fn forget_owed(&mut self, id: ShardId) {
        let under_way = self.owed.values_mut().chain([&mut self.core.owed]);
        under_way.for_each(|owed| owed.retain(|(shard, _)| *shard != id));
    }

    fn drop_garbage(&mut self) {
        let garbage = self.core.engine.take_garbage();
        if !garbage.is_empty() {
            self.core.effects.push(Effect::Garbage(garbage));
        }
    }

    fn logged(&mut self, ticket: u64) {
        let later = self.owed.split_off(&(ticket + 1));
        for (id, ticket) in std::mem::replace(&mut self.owed, later).into_values().flatten() {
            if let Some(shard) = self.shards.get_mut(&id) {
                shard.drive(&mut self.core, |raft, context, effects| {
                    raft.step(context, raft::Input::Persisted { ticket }, effects);
                });
                if self.core.traces.writes() {
                    self.core.traces.stored(&shard.raft.status(), self.core.now.mono);
                }
            }
        }
        self.flush.durable_through(&mut self.core, ticket);
    }

    fn fetched(&mut self, id: FetchId, fetched: Fetched) {
        let Some(asked) = self.core.fetches.remove(&id) else { return };
        match (asked, fetched) {
            (_, Fetched::Damaged(message)) => self.core.effects.push(Effect::Fatal(message)),
            (Asked::Rows { shard, rows: fetch, keys }, Fetched::Keys(rows)) => {
                if let Some(shard) = self.shards.get_mut(&shard) {
                    shard.fetched(&mut self.core, fetch, keys, rows);
                }
            }
            (Asked::Slice { scan }, Fetched::Range(rows, until)) => {
                self.scans.sliced(&mut self.core, scan, rows, until);
            }
            (Asked::Slice { scan }, Fetched::Keys(rows)) => {
                self.scans.found(&mut self.core, scan, rows);
            }
            (asked, fetched) => panic!("asked {asked:?}, answered {fetched:?}"),
        }
    }
}

/// Whether a request changes nothing, so that repeating or losing it does no harm.
pub(crate) fn reads_only(call: &Call) -> bool {
    match call {
        Call::Kv(batch) => !batch.writes(),
        Call::Walk(_) | Call::Status | Call::Watch(_) | Call::Channel(_) | Call::Token(_) => true,
        Call::Tree(call) => matches!(**call, tree::Call::Sync),
        Call::Copies(ask) => !ask.writes(),
        Call::Leg { step, .. } => !step.writes(),
        Call::Copy(_)
        | Call::Once { .. }
        | Call::Id(_)
        | Call::Ids { .. }
        | Call::SessionOpen { .. }
        | Call::SessionClose { .. }
        | Call::HashMark
        | Call::Mark { .. }
        | Call::Transfer { .. }
        | Call::Register(_)
        | Call::Members(_)
        | Call::NodeReplace { .. } => false,
    }
}

/// Whether a request may wait until somebody else writes.
pub(crate) fn sleeps(call: &Call) -> bool {
    matches!(call, Call::Kv(batch) if batch.blocks()) || matches!(call, Call::Watch(_))
}
