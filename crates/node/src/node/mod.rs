//! The node itself: what comes in goes to the shard it is for, and a turn runs them all.
//!
//! A request passes `requests`, `routing`, `execute` and `answers`, in this order.

mod answers;
mod execute;
mod gathered;
mod journal;
mod parked;
mod peers;
mod reasons;
mod replicas;
mod requests;
mod routing;

use crate::across::Across;
use crate::channels::{Asking, Channels, Multicast};
use crate::clients::Clients;
use crate::control::Agenda;
use crate::copies::Copies;
use crate::core::{Asked, Core, Origin, Wish};
use crate::descriptor::{self};
use crate::effect::{Boot, Effect, FetchId, Fetched, Input, Room};
use crate::failover::{Doubts, Retained};
use crate::flush::Flush;
use crate::ids::Ids;
use crate::levels::Levels;
use crate::logs::{Files, Scrubber, Transfers};
use crate::options::Options;
use crate::outbox::Outbox;
use crate::peer::Message;
use crate::raft_frames::RaftFrames;
use crate::room::Rooms;
use crate::roster::Roster;
use crate::scan::{Found, Scans};
use crate::shards::Shards;
use crate::snapshot::Snapshots;
use crate::spans::Spans;
use crate::traces::Traces;
use crate::tree::Touch;
use crate::work::Work;
use api::channel::Ask;
use api::trace::Span;
use api::{Call, Reply, tree};
use base::codec::Writer;
use base::{Failure, Index, Mono, Random, ShardId, Stamp, Time};
use gathered::Gathered;
use journal::Journal;
use parked::Parked;
use protocols::liveness::{self, Liveness};
use protocols::multicast;
use protocols::raft::{self};
use reasons::Reasons;
use requests::Intake;
use state::ShardKind;
use state::meta::ClusterMap;
use std::collections::{BTreeMap, BTreeSet};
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

/// So many shards elect their leaders at once within the usual timeout, on a slow machine too.
const AT_ONCE: usize = 200;

/// One node: its parts, each of which keeps its own state to itself.
#[derive(Debug)]
pub struct Node {
    /// What every part needs: time, rows, and what is to go out.
    pub(crate) core: Core,
    pub(crate) random: Random,

    // Who is who.
    pub(crate) identity: Identity,
    pub(crate) boot: BootFacts,
    pub(crate) map: ClusterMap,
    /// The index of the meta shard's log at which the map was like that.
    pub(crate) map_at: Index,
    pub(crate) roster: Roster,

    // Requests on their way.
    pub(crate) clients: Clients,
    pub(crate) doubts: Doubts,
    intake: Intake,
    pub(crate) parked: Parked,
    gathered: Gathered,
    reasons: Reasons,
    pub(crate) levels: Levels,
    pub(crate) across: Across,

    // Replicas and their disks.
    pub(crate) shards: Shards,
    pub(crate) journal: Journal,
    pub(crate) scans: Scans,
    pub(crate) snapshots: Snapshots,
    pub(crate) flush: Flush,
    pub(crate) rooms: Rooms,
    pub(crate) transfers: Transfers,
    pub(crate) scrubber: Scrubber,

    // Services that have a part in the node itself.
    pub(crate) ids: Ids,
    pub(crate) channels: Channels,
    pub(crate) asking: Asking,
    pub(crate) multicast: Multicast,
    pub(crate) copies: Copies,
    pub(crate) touch: Touch,

    // What it does on its own account.
    pub(crate) spans: Spans,
    pub(crate) agenda: Agenda,
}

/// What is known from the start.
#[derive(Debug)]
pub(crate) struct BootFacts {
    /// A number that no other process of this node has had. Other nodes know this one's connections and
    /// transactions by it: their numbers come again when a node starts again, and so may an answer to its
    /// former life.
    pub life: u64,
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
            files: Files::default(),
            effects: Vec::new(),
            outbox: Outbox::default(),
            raft_frames: RaftFrames::default(),
            records: Vec::new(),
            owed: Vec::new(),
            replies: Vec::new(),
            receipts: Vec::new(),
            retained: Retained::new(now.mono),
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
            says_reasons: false,
            parts_entries: false,
            apply_level: 0,
            shards_here: 0,
            stopping: false,
            scratch: Writer::new(),
            engine_key: Vec::new(),
            options,
        };
        let mut node = Node {
            transfers: Transfers::default(),
            scrubber: Scrubber::new(&core),
            core,
            shards: Shards::default(),
            clients: Clients::default(),
            doubts: Doubts::default(),
            scans: Scans::default(),
            snapshots: Snapshots::default(),
            flush: Flush::default(),
            rooms: Rooms::default(),
            ids: Ids::default(),
            channels: Channels::default(),
            asking: Asking::new(boot.boot),
            multicast: Multicast::new(now.wall),
            copies: Copies::default(),
            across: Across::default(),
            spans: Spans::default(),
            map: ClusterMap::default(),
            map_at: Index(0),
            boot: BootFacts {
                life: boot.boot,
                started: now.mono,
                client_address: boot.client_address,
                version: boot.version,
            },
            roster: Roster::default(),
            intake: Intake::default(),
            parked: Parked::default(),
            gathered: Gathered::default(),
            reasons: Reasons::default(),
            levels: Levels::default(),
            journal: Journal::default(),
            touch: Touch::new(now.mono),
            agenda: Agenda::new(now.mono),
            identity: boot.identity,
            random: random.fork(),
        };
        node.restore(descriptors, boot.recovered, &mut random)?;
        node.remove_orphaned_segments();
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
            Some(self.agenda.deadline()),
            self.ids.deadline(),
            self.multicast.deadline(),
            self.tree_deadline(),
            self.tries_again_at(),
            self.across.deadline(),
        ];
        own.into_iter().flatten().chain(self.shards.deadline(self.core.now.mono)).min()
    }

    fn busy(&self) -> bool {
        self.clients.has_queued()
            || self.parked.is_stirred()
            || self.scans.busy()
            || self.core.outbox.is_busy()
            || !self.core.effects.is_empty()
            || !self.core.wanted.is_empty()
            || self.core.wishes.iter().any(|wish| matches!(wish, Wish::List(..)))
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
                self.roster.link_up(node);
                self.parked.stir();
                self.snapshots.link_up(&mut self.core, node);
                self.tell_room(node);
                self.tell_map(node);
                self.tell_events(node);
                self.step_multicast(multicast::Input::Reconnected(node));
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
            Input::Segments(done) => self.segments_done(done),
            Input::Stop => self.stop(),
        }
        self.core.send_raft_frames();
        effects.append(&mut self.core.effects);
    }

    /// Works off what has gathered, up to a budget.
    pub fn turn(&mut self, now: Time, effects: &mut Vec<Effect>) {
        self.core.now = now;
        if self.core.outbox.may_go_on() {
            self.parked.stir();
        }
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
        self.core.send_raft_frames();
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
        if self.agenda.is_housekeeping_due(now.mono) {
            self.parked.stir();
            self.forget_unwanted_parts();
            // At once: whoever was told "not done" must not be sent on by this same turn.
            for (conn, seq, failure) in self.clients.overdue(now.mono) {
                self.nobody_waits(conn, Some(seq));
                self.answer_client(Origin::Client(conn, seq), false, Err(failure));
            }
            self.end_asking();
            self.tend_multicast();
            self.control();
            self.watch_tree();
            self.look_for_quorums();
            self.fail_outlived();
            self.tend_doubts();
            self.tend_copies();
            self.core.traces.tend(now.mono);
        }
        if self.multicast.deadline().is_some_and(|at| at <= now.mono) {
            self.step_multicast(multicast::Input::Tick);
        }
        self.tend_tree();
        self.try_again();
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
            Found::List(shard, listing) => {
                if let Some(shard) = self.shards.get_mut(&shard) {
                    shard.listed(&mut self.core, *listing);
                }
            }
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
            shard.answer_polls(core);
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
                Wish::List(shard, listing) => {
                    if let Some(shard) = self.shards.get(&shard) {
                        self.scans.list(&mut self.core, &shard.descriptor, listing);
                    }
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
            self.parked.stir();
        }
        self.unpark();
    }

    fn write_log(&mut self) {
        if let Some(ticket) = self.journal.write(&mut self.core) {
            self.flush.logged_through(ticket);
        }
    }

    fn drop_garbage(&mut self) {
        let garbage = self.core.engine.take_garbage();
        if !garbage.is_empty() {
            self.core.effects.push(Effect::Garbage(garbage));
        }
    }

    fn logged(&mut self, ticket: u64) {
        for (id, ticket) in self.journal.durable(ticket) {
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
        Call::Inquiry(_) => true,
        Call::Log(call) => call.write().is_none(),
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

/// Whether a request only waits for something and takes nothing, so that it is safe to repeat.
pub(crate) fn only_waits(call: &Call) -> bool {
    matches!(call, Call::Kv(batch) if batch.only_waits())
}

/// Whether a request may wait until somebody else writes.
pub(crate) fn sleeps(call: &Call) -> bool {
    matches!(call, Call::Kv(batch) if batch.blocks()) || matches!(call, Call::Watch(_))
}
