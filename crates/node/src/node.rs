//! The node itself: what comes in goes to the shard it is for, and a turn runs them all.

use crate::across::{self, Across, Route};
use crate::api::channel::Ask;
use crate::api::trace::{Span, Step};
use crate::api::{Answer, Call, Consistency, FromConn, Reply, Request, tree};
use crate::channels::{Asking, Channels};
use crate::clients::{Clients, Place};
use crate::control::{
    COMPUTED_LEVEL, COPIES_LEVEL, IDS_LEVEL, MEMBERS_LEVEL, PARTS_LEVEL, RANGES_LEVEL,
    SHARDS_LEVEL, TRACES_LEVEL, ZONES_LEVEL,
};
use crate::copies::{self, Copies};
use crate::core::{Asked, Core, Origin, Wish};
use crate::descriptor::{self, Descriptor};
use crate::effect::{Boot, Effect, FetchId, Fetched, Input, Room};
use crate::flush::Flush;
use crate::ids::{self, Ids};
use crate::levels::Fresh;
use crate::options::Options;
use crate::outbox::Outbox;
use crate::peer::{Forwarded, Message};
use crate::room::{Rooms, fills, grows};
use crate::scan::{Found, Scans, Wanted};
use crate::shard::{Read, Shard, Waiter, Walk};
use crate::shards::Shards;
use crate::snapshot::{ChunkMessage, Snapshots};
use crate::spans::{Spans, is_given};
use crate::traces::Traces;
use crate::work::Work;
use base::codec::{DecodeError, Writer};
use base::log::LogStart;
use base::{Bytes, ClusterId, Failure, Incarnation, Index, Membership, Mono, NodeId, NotDone};
use base::{Random, ReplicaId, ShardId, Stamp, Time};
use protocols::liveness::{self, Liveness};
use protocols::raft::{self, Raft};
use service::command::Command;
use service::kv::scan::{Moment, Walk as Sought, WalkRequest};
use service::kv::sharded::is_sharded;
use service::kv::{self, COST_MAX_BEFORE, WHOLE_BYTES_MAX};
use service::meta::ClusterMap;
use service::{Machine, ShardKind};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use storage::directory::Identity;
use storage::engine::Engine;
use storage::wal::Record;

/// The shard of the cluster's own records.
pub const META: ShardId = ShardId(1);
/// The shard that holds the sixteen default buckets.
pub const KV: ShardId = ShardId(2);
/// The shard of the coordination tree.
pub const TREE: ShardId = ShardId(3);
/// The shards that a cluster begins with.
pub(crate) const FOUNDING: [(ShardId, ShardKind); 3] =
    [(META, ShardKind::Meta), (KV, ShardKind::Kv), (TREE, ShardKind::Tree)];

/// The connection number of a node's own wishes; no client has it.
const OWN_CONN: base::ConnId = base::ConnId(u64::MAX);

/// How long after its start a node waits for the others to say which version they are.
const YOUTH: Duration = Duration::from_secs(5);

/// How often requests are looked at for passed deadlines, and links for lost answers.
const HOUSEKEEPING: Duration = Duration::from_millis(100);

/// So many shards elect their leaders at once within the usual timeout, on a slow machine too.
const AT_ONCE: usize = 200;

/// How long requests wait for a shard's voters to be heard of again before they are told that there is
/// no quorum: nodes that start, or hang for a moment, are back sooner.
const QUORUM_PATIENCE: Duration = Duration::from_secs(1);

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

    fn restore(
        &mut self,
        mut descriptors: BTreeMap<ShardId, Descriptor>,
        recovered: storage::wal::Recovered,
        random: &mut Random,
    ) -> Result<(), String> {
        let mut logs = recovered.shards;
        if self.identity.founder && logs.is_empty() && descriptors.is_empty() {
            for (shard, kind) in FOUNDING {
                descriptors.insert(shard, self.founding(shard, kind));
            }
        }
        // A log without a descriptor: the shard was never flushed, so it starts at the log's start.
        for (shard, log) in &logs {
            let Some((replica, about)) = &log.replica else { continue };
            let kind = match about[..] {
                [kind] => descriptor::kind_of(kind),
                _ => Err(DecodeError::Invalid("kind of a shard")),
            };
            let kind = kind.map_err(|error| format!("log of {shard}: {error}"))?;
            descriptors.entry(*shard).or_insert_with(|| Descriptor {
                shard: *shard,
                kind,
                replica: *replica,
                applied: log.log_start.clone(),
                spaces: BTreeMap::new(),
            });
        }
        for (id, descriptor) in descriptors {
            let log = logs.remove(&id);
            if log.is_none() && crate::spans::is_given(id) {
                // It was dropped, and only the tables have yet to learn it.
                self.forget_span(descriptor);
                continue;
            }
            self.restore_shard(descriptor, log, random.u64())?;
        }
        Ok(())
    }

    /// A replica of a shard as the founding members hold it: nothing applied, all of them voters.
    fn founding(&self, shard: ShardId, kind: ShardKind) -> Descriptor {
        let voters = self.identity.members.keys().map(|node| (ReplicaId(node.0), *node));
        let membership = Membership::of_voters(voters);
        Descriptor {
            shard,
            kind,
            replica: ReplicaId(self.identity.node.0),
            applied: LogStart { membership, ..LogStart::default() },
            spaces: BTreeMap::new(),
        }
    }

    fn restore_shard(
        &mut self,
        descriptor: Descriptor,
        log: Option<storage::wal::RecoveredShard>,
        seed: u64,
    ) -> Result<(), String> {
        let applied = descriptor.applied.clone();
        let (known, hard_state, log_start, entries) = match log {
            Some(log) => (true, log.hard_state, log.log_start, log.entries),
            None => (false, base::HardState::default(), applied.clone(), Vec::new()),
        };
        // The rows may be ahead of the log: a snapshot was installed and flushed, but the log's own
        // reset was not written before a crash. Then the log begins where the rows are.
        let reaches = applied.index <= log_start.index
            || entries.iter().any(|e| e.index == applied.index && e.term == applied.term);
        if applied.index < log_start.index {
            return Err(format!(
                "{}: rows reach entry {}, the log begins after {}: entries between are missing; run \
                 \"underpin node rebuild\"",
                descriptor.shard, applied.index, log_start.index
            ));
        }
        let (log_start, entries) =
            if reaches { (log_start, entries) } else { (applied.clone(), Vec::new()) };
        if !known || !reaches {
            self.note_replica(&descriptor, log_start.clone());
        }
        let last = entries.last().map_or(log_start.index, |entry| entry.index);
        let committed = hard_state.commit.max(applied.index).min(last);
        let restored = raft::Restored { hard_state, log_start, entries, applied: applied.index };
        self.add_shard(descriptor, restored, committed, seed);
        Ok(())
    }

    /// Notes in the log which replica lives here, and where its log starts.
    pub(crate) fn note_replica(&mut self, descriptor: &Descriptor, start: LogStart) {
        let (shard, replica) = (descriptor.shard, descriptor.replica);
        let about = Bytes::copy_from_slice(&[descriptor::kind_byte(descriptor.kind)]);
        self.core.records.push(Record::Replica { shard, replica, about });
        self.core.records.push(Record::Reset { shard, start });
    }

    /// Hosts a replica from now on.
    pub(crate) fn add_shard(
        &mut self,
        descriptor: Descriptor,
        restored: raft::Restored,
        committed: Index,
        seed: u64,
    ) {
        let mut options = self.core.options.raft.clone();
        if descriptor.kind == ShardKind::Tree {
            // Its clients are answered where they are connected, once that replica has applied what
            // they asked for: they wait for the commit index, not only for the commit. A lock goes from
            // client to client in 0.65 ms instead of 7.7.
            options.commit_ns = 0;
        }
        let raft = Raft::new(
            options,
            descriptor.shard,
            descriptor.replica,
            self.core.me,
            seed,
            restored,
            self.core.now,
        );
        let id = descriptor.shard;
        let machine = Machine::new(descriptor.kind);
        let mut shard = Shard::new(raft, machine, descriptor, committed);
        if is_given(id) {
            // Thousands may begin at once: one of each asks for votes first.
            let voters = &shard.raft.membership().voters;
            let before = voters.keys().take_while(|replica| **replica != shard.descriptor.replica);
            let before = before.count() as u32;
            shard.raft.stand_back(before);
        }
        // What the machine keeps in memory is in the rows; a shard without rows has nothing to load.
        let spans = shard.machine.memory_spans();
        if spans.iter().any(|(space, _)| shard.descriptor.spaces.contains_key(space)) {
            let scan = self.scans.load(&mut self.core, &shard.descriptor, &shard.machine);
            shard.loading = Some(scan);
        }
        self.shards.insert(id, shard);
    }

    /// Whether a peer that proved to be this node of this cluster may speak. The error is shown to
    /// the operator of the refused node.
    pub fn admits(
        &self,
        cluster: ClusterId,
        node: NodeId,
        incarnation: Incarnation,
    ) -> Result<(), String> {
        if cluster != self.identity.cluster {
            let ours = self.identity.cluster;
            return Err(format!("this is cluster {ours}, and you belong to {cluster}"));
        }
        if self.shards.get(&META).is_some_and(|meta| meta.loading.is_some()) {
            return Err("still starting; try again".into());
        }
        match self.map.nodes.get(&node) {
            Some(_) if self.given_up.contains(&(node, incarnation)) => Err(format!(
                "{node} was given up by an operator: run \"underpin node replace\" on it"
            )),
            Some(_) if self.map.is_pinned(node, incarnation) => Ok(()),
            Some(known) => Err(format!(
                "{node} is known with incarnation {}, not {incarnation}: its data directory was \
                 replaced or wiped; run \"underpin node replace\" on it to join with the new one",
                known.incarnation
            )),
            None if self.map.is_removed(node) => Err(format!(
                "{node} was removed from the cluster: its data directory can be deleted, and the machine \
                 join again with a new one by \"underpin node join\""
            )),
            None if self.identity.members.contains_key(&node) => Ok(()),
            None => Err(format!("{node} is not a member of this cluster")),
        }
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

    // ---- peers -------------------------------------------------------------------------------

    pub(crate) fn message(&mut self, from: NodeId, message: Message) {
        self.core.work.messages += 1;
        match message {
            Message::Liveness(message) => {
                self.core.step_liveness(liveness::Input::Message { from, message });
            }
            Message::Raft { shard, kind, from: sender, to, message } => {
                self.raft_message(from, (shard, kind), sender, to, message);
            }
            Message::Forward { shard, term, request } => {
                self.forwarded(from, shard, term, request);
            }
            Message::Answered(answer, at) => {
                let conn = self.aliased(answer.conn);
                self.answered(Answer { conn, ..answer }, at);
            }
            Message::Part { conn, seq, last, data } => {
                self.part(from, (self.aliased(conn), seq), last, data);
            }
            Message::Piece(piece) => self.take_piece(from, piece),
            Message::Chunk { shard, to, stream, number, data, .. } => {
                self.chunk(from, ChunkMessage { shard, to, stream, number, data });
            }
            Message::ChunkAck { shard, to, stream, next } => {
                self.acknowledged(shard, to, stream, next);
            }
            Message::DiskFull(full) => self.peer_room(from, full),
            Message::Directory { index, map } => self.learn_map(index, map),
            Message::Sessions(sessions) => self.hear_sessions(&sessions),
            Message::Ask { number, ask } => self.asked(from, number, &ask),
            Message::Heard { number, heard } => self.heard(from, number, heard),
            Message::Leads(leads) => self.hear_leads(from, leads),
            Message::Sizes(sizes) => self.hear_sizes(sizes),
            Message::Forget { conn, seq } => {
                let gone = |origin| matches!(origin, Origin::Peer(node, of, it) if node == from && of == conn && seq.is_none_or(|seq| seq == it));
                self.core.traces.forget(gone);
                self.forget(gone);
            }
        }
    }

    fn raft_message(
        &mut self,
        node: NodeId,
        (id, kind): (ShardId, ShardKind),
        from: ReplicaId,
        to: ReplicaId,
        message: raft::Message,
    ) {
        if !self.shards.contains_key(&id) {
            let joined = to == ReplicaId(self.identity.incarnation.0) && !self.identity.founder;
            if joined || self.joins_span(id, to) {
                tracing::info!(node = %self.core.me, shard = %id, "hosting replica {to}");
                self.found_replica(id, kind, to, Membership::default());
            }
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        if shard.descriptor.replica != to {
            tracing::debug!(%node, shard = %id, "message for {to}, here is {}", shard.descriptor.replica);
            return;
        }
        shard.heard(from, node);
        if self.too_much(&message) {
            return;
        }
        let shard = self.shards.get_mut(&id).expect("it is here");
        shard.drive(&mut self.core, |raft, context, effects| {
            raft.step(context, raft::Input::Message { from, message }, effects);
        });
        if self.core.traces.writes() {
            self.core.traces.stored(&shard.raft.status(), self.core.now.mono);
        }
    }

    /// A new replica, which is empty. Without members it learns everything from the leader that speaks to
    /// it; the first ones of a shard know each other.
    pub(crate) fn found_replica(
        &mut self,
        id: ShardId,
        kind: ShardKind,
        replica: ReplicaId,
        membership: Membership,
    ) {
        let log_start = LogStart { membership, ..LogStart::default() };
        let applied = log_start.clone();
        let descriptor = Descriptor { shard: id, kind, replica, applied, spaces: BTreeMap::new() };
        self.note_replica(&descriptor, log_start.clone());
        let restored = raft::Restored {
            hard_state: base::HardState::default(),
            log_start,
            entries: Vec::new(),
            applied: Index(0),
        };
        let seed = self.random.u64();
        self.spans.dropped.remove(&id);
        self.add_shard(descriptor, restored, Index(0), seed);
    }

    /// Another node answers a request that was sent there.
    fn answered(&mut self, answer: Answer, at: Stamp) {
        let Answer { conn, seq, more, result } = answer;
        if conn == copies::CONN {
            return self.leg_answered(seq, result);
        }
        if self.core.traces.any() {
            self.core.takes_step(Origin::Client(conn, seq), None);
        }
        let leader = if result.is_ok() { self.clients.went_to_leader(conn, seq) } else { None };
        let asked = leader.and_then(|(shard, asked)| (shard == KV).then_some(asked));
        if let Some(asked) = asked {
            self.heard_from_leader(asked, at);
        }
        self.clients.learn(conn, seq, at, asked.is_some());
        match result {
            Err(failure @ Failure::NotDone(NotDone::LeaderChanged)) => {
                self.redo_or_fail(conn, seq, failure);
            }
            result => self.answer_client_as_of(Origin::Client(conn, seq), more, result, at),
        }
    }

    /// Whoever a request was sent to can't be heard any more.
    fn fail_sent(&mut self, lost: Vec<(base::ConnId, u64, Failure)>) {
        for (conn, seq, failure) in lost {
            match failure {
                Failure::NotDone(_) => self.redo_or_fail(conn, seq, failure),
                failure => self.answer_client(Origin::Client(conn, seq), false, Err(failure)),
            }
        }
    }

    /// Shards have new leaders: the old ones may never answer what was sent to them.
    pub(crate) fn fail_outlived(&mut self) {
        let (liveness, now) = (&self.core.liveness, self.core.now.mono);
        let lives = |node| liveness.supported_by(node, now).is_some();
        let leader = |shard| self.leader_of(shard).map(|(node, _)| node);
        let lost = self.clients.outlived(leader, lives);
        let strays = self.clients.strays(leader, self.core.me);
        self.clients.note_strays(strays);
        self.fail_sent(lost);
    }

    /// A request that was sent to another node did not happen there.
    fn redo_or_fail(&mut self, conn: base::ConnId, seq: u64, failure: Failure) {
        match self.clients.redo(conn, seq, self.core.now.mono) {
            Some(request) => {
                let shard = self.only_shard_of(&request).unwrap_or(KV);
                self.parked.entry(shard).or_default().push_back(request);
            }
            None => self.answer_client(Origin::Client(conn, seq), false, Err(failure)),
        }
    }

    /// Part of an answer that is larger than a frame.
    fn part(&mut self, from: NodeId, request: (base::ConnId, u64), last: bool, data: Bytes) {
        let wanted = match request {
            (copies::CONN, seq) => self.copies.wants(seq),
            (conn, seq) => self.clients.wants(conn, seq),
        };
        if !wanted {
            self.parts.remove(&(from, request));
            return;
        }
        let gathered = self.parts.entry((from, request)).or_default();
        gathered.extend_from_slice(&data);
        if !last {
            return;
        }
        let whole = self.parts.remove(&(from, request)).unwrap_or_default();
        match Message::decode(whole.freeze()) {
            Ok(message @ Message::Answered(..)) => self.message(from, message),
            Ok(_) => self.unreadable(from, "parts of something that is no answer".into()),
            Err(error) => self.unreadable(from, format!("parts of an answer: {error}")),
        }
    }

    /// A peer of our version never sends this, so its links are not to be trusted further.
    pub(crate) fn unreadable(&mut self, from: NodeId, text: String) {
        self.core.effects.push(Effect::Unreadable { from, text });
    }

    fn link_down(&mut self, node: NodeId) {
        self.links.remove(&node);
        self.core.outbox.forget(node);
        self.rooms.link_down(node);
        self.unheard(node);
        self.parts.retain(|(from, _), _| *from != node);
        self.forget_pieces(node);
        self.forget(|origin| matches!(origin, Origin::Peer(from, ..) if from == node));
        self.core.traces.forget(|it| matches!(it, Origin::Peer(from, ..) if from == node));
        let lost = self.clients.lost(node);
        self.fail_sent(lost);
        self.copies_lost(node);
    }

    // ---- clients -----------------------------------------------------------------------------

    fn client(&mut self, from: FromConn) {
        match from {
            FromConn::Trace(begin) => {
                self.core.traces.begin(*begin, (self.core.me, self.core.now));
            }
            FromConn::Request(request) => {
                if self.clients.waiting() >= self.core.options.requests_max {
                    let busy = NotDone::Busy { retry_after_ms: 100 };
                    self.answer(request.conn, request.seq, Err(Failure::NotDone(busy)));
                } else {
                    self.clients.enqueue(request);
                }
            }
            FromConn::Cancel(conn, seq) => {
                self.nobody_waits(conn, Some(seq));
                self.clients.answered(conn, seq, false, Stamp(0));
                self.core.traces.answered(Origin::Client(conn, seq), true);
            }
            FromConn::Close(conn) => {
                self.nobody_waits(conn, None);
                self.clients.close(conn);
                self.core.traces.forget(|it| matches!(it, Origin::Client(of, _) if of == conn));
                self.channels.leave(conn);
                self.core.cached.set(conn, None);
                self.leave_tree(conn);
            }
        }
    }

    /// A client has left, or does not wait for this answer any more: whatever sleeps for it is woken no
    /// more, wherever that is.
    pub(crate) fn nobody_waits(&mut self, conn: base::ConnId, seq: Option<u64>) {
        self.forget(|origin| {
            matches!(origin, Origin::Client(of, it) if of == conn && seq.is_none_or(|seq| seq == it))
        });
        for node in self.clients.asleep(conn, seq) {
            let conn = self.aliased(conn);
            self.core.send(node, &Message::Forget { conn, seq });
        }
    }

    fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        self.shards.values_quietly().for_each(|shard| shard.forget(&gone));
    }

    fn answer(&mut self, conn: base::ConnId, seq: u64, result: Result<Reply, Failure>) {
        if conn == ids::CONN {
            return self.ids_answered(seq, result);
        }
        self.core.answer(Answer { conn, seq, more: false, result });
    }

    fn take_requests(&mut self) {
        self.take_early();
        let mut budget = self.core.share_of(self.core.options.turn_requests);
        let mut taken = std::mem::take(&mut self.taken);
        while budget > 0 && self.clients.take(budget.min(16), &mut taken) > 0 {
            self.core.work.requests += taken.len();
            for request in taken.drain(..) {
                budget = budget.saturating_sub(cost(&request.call));
                self.dispatch(request);
            }
        }
        self.core.work.full |= budget == 0;
        self.taken = taken;
    }

    /// Sends a request of an own connection where it belongs, in its order.
    pub(crate) fn dispatch(&mut self, request: Request) {
        if !self.keeps_place(&request) {
            self.dispatch_now(request);
        }
    }

    /// Sends a request where it belongs.
    pub(crate) fn dispatch_now(&mut self, mut request: Request) {
        if !self.early.is_empty() && self.early.iter().any(|early| early.conn == request.conn) {
            return self.early.push(request); // Behind what its connection asked before.
        }
        let origin = Origin::Client(request.conn, request.seq);
        if let Call::Ids { name, count } = &request.call {
            let (name, count) = (name.clone(), *count);
            return self.want_ids(request, name, count);
        }
        if let Call::Tree(call) = request.call {
            return self.ask_tree(request.conn, request.seq, *call);
        }
        if self.core.stopping {
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::Stopping)));
        }
        if let Call::Watch(watch) = &request.call
            && !is_sharded(watch.bucket)
        {
            return match self.shards.get_mut(&KV) {
                Some(shard) => shard.watch(&mut self.core, origin, (**watch).clone()),
                None => self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum))),
            };
        }
        if let Call::Token(token) = &request.call {
            return self.exchange_token(request.conn, request.seq, token.as_ref());
        }
        if let Call::Channel(call) = request.call {
            return self.channel_call(request.conn, request.seq, *call);
        }
        if let Call::Copies(ask) = &request.call {
            let ask = (**ask).clone();
            return self.ask_copies(&request, ask);
        }
        if matches!(request.call, Call::Status) {
            let status = Box::new(self.status(self.core.now));
            return self.core.reply(origin, Ok(Reply::Status(status)));
        }
        if self.core.cached.any()
            && let Call::Kv(batch) = &request.call
        {
            let Core { cached, effects, .. } = &mut self.core;
            cached.reads(request.conn, request.seq, batch, effects);
        }
        let level = match &request.call {
            Call::Id(_) => IDS_LEVEL,
            Call::Kv(batch) | Call::Once { batch, .. } if batch.computed() => COMPUTED_LEVEL,
            Call::Members(command) if command.is_of_shards() => SHARDS_LEVEL,
            Call::Members(command) if command.is_of_buckets() => COPIES_LEVEL,
            Call::Members(command) if matches!(**command, service::meta::Command::Zone { .. }) => {
                ZONES_LEVEL
            }
            Call::Members(_) => MEMBERS_LEVEL,
            Call::Watch(_) => RANGES_LEVEL,
            _ => 0,
        };
        if self.map.apply_level < level && self.is_young() {
            return self.early.push(request);
        }
        if self.map.apply_level < level {
            // Some node was not heard of yet, or is of a version that could not read this.
            let busy = NotDone::Busy { retry_after_ms: 100 };
            return self.core.reply(origin, Err(Failure::NotDone(busy)));
        }
        if let Call::Id(command) = &mut request.call
            && let Some(answer) = ids::admit(command, self.map.apply_level)
        {
            return self.core.reply(origin, Ok(Reply::Id(Box::new(answer))));
        }
        if let Err(refusal) = self.check(&request.call) {
            return self.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        match self.route_of(&request.call) {
            Ok(Route::One(_)) if self.is_bulky(&request.call) => self.begin_across(request),
            Ok(Route::One(shard)) => self.send_to(shard, request),
            Ok(Route::Several) => match fits_frame(&request.call) {
                Ok(()) => self.begin_across(request),
                Err(refusal) => self.core.reply(origin, Err(Failure::Refused(refusal))),
            },
            Err(refusal) => self.core.reply(origin, Err(Failure::Refused(refusal))),
        }
    }

    /// The shard of a request that went to one; none if its keys have come apart since.
    fn only_shard_of(&self, request: &Request) -> Option<ShardId> {
        match (self.across.shard_of_leg(request.conn), self.route_of(&request.call)) {
            (Some(shard), _) | (None, Ok(Route::One(shard))) => Some(shard),
            (None, Ok(Route::Several)) => None,
            (None, Err(_)) => Some(KV),
        }
    }

    /// What no other process's transactions are called by.
    pub(crate) fn life(&self) -> u64 {
        self.alias
    }

    /// Whether the cluster's nodes are still telling each other which version they are.
    fn is_young(&self) -> bool {
        self.map.apply_level < COMPUTED_LEVEL && self.has_just_begun()
    }

    /// Whether this node may not know yet which versions the others are.
    pub(crate) fn has_just_begun(&self) -> bool {
        self.core.now.mono < self.boot.started + YOUTH
    }

    /// What had to wait for that goes on.
    fn take_early(&mut self) {
        if !self.early.is_empty() && !self.is_young() {
            for request in std::mem::take(&mut self.early) {
                if self.clients.wants(request.conn, request.seq) {
                    self.dispatch(request);
                }
            }
        }
    }

    /// Sends a request to whoever leads a shard, after those that wait for that already.
    pub(crate) fn send_to(&mut self, id: ShardId, request: Request) {
        if !self.shards.contains_key(&id) && !self.is_span(id) {
            // Only a node that is just joining lacks one of the first shards.
            let origin = Origin::Client(request.conn, request.seq);
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        match self.parked.get_mut(&id) {
            Some(parked) => parked.push_back(request),
            None => self.route(id, request),
        }
    }

    fn check(&self, call: &Call) -> Result<(), base::Refusal> {
        match call {
            Call::Kv(batch) | Call::Once { batch, .. } => {
                let mut limits = self.core.options.limits.clone();
                // Versions before read no larger ones, and in a session one is carried out in one go.
                let small = self.map.apply_level < COMPUTED_LEVEL;
                if self.map.apply_level < PARTS_LEVEL || matches!(call, Call::Once { .. }) {
                    limits.batch_bytes_max = limits.batch_bytes_max.min(WHOLE_BYTES_MAX);
                }
                if small || matches!(call, Call::Once { .. }) {
                    limits.cost_max = limits.cost_max.min(COST_MAX_BEFORE);
                }
                service::kv::check(batch, &limits)
            }
            Call::SessionOpen { ttl_ms } => service::session::check_ttl(*ttl_ms),
            _ => Ok(()),
        }
    }

    fn route(&mut self, id: ShardId, mut request: Request) {
        let reads = reads_only(&request.call);
        let local = reads && self.answers_here(id, &request);
        // What is not answered by the copy here is answered by the leader, who has everything.
        request.consistency = if local { Consistency::Eventual } else { Consistency::Strong };
        if !local && self.clients.follows(&request, id) {
            return;
        }
        let links = &self.links;
        let leads = self.shards.get(&id).is_some_and(|shard| shard.raft.takes_proposals());
        let to = match self.leader_of(id).map(|(leader, _)| leader) {
            _ if local || leads => Some(self.core.me),
            Some(leader)
                if leader != self.core.me
                    && links.contains(&leader)
                    && self.core.outbox.takes_requests(leader) =>
            {
                Some(leader)
            }
            _ => None,
        };
        let led_here = to.is_none_or(|to| to == self.core.me);
        if !local && led_here && self.has_no_quorum(id) && !matches!(request.call, Call::Tree(_)) {
            let origin = Origin::Client(request.conn, request.seq);
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        if to.is_none() && self.core.traces.any() {
            let origin = Origin::Client(request.conn, request.seq);
            self.core.takes_step(origin, Some(Step::Leader));
        }
        match to {
            None => self.parked.entry(id).or_default().push_back(request),
            Some(_)
                if matches!(request.call, Call::Tree(_))
                    && !self.tree_goes(request.conn, request.seq) =>
            {
                let origin = Origin::Client(request.conn, request.seq);
                self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            Some(to) if to == self.core.me => {
                let place = match reads {
                    true => Place::Here,
                    false => Place::Logged(Some(id)),
                };
                self.clients.went(&request, place);
                let origin = Origin::Client(request.conn, request.seq);
                self.execute(id, origin, request.consistency, request.deadline, request.call);
            }
            Some(leader) => self.forward(id, leader, request),
        }
    }

    fn forward(&mut self, id: ShardId, leader: NodeId, request: Request) {
        // Who slept at a leader that is gone asks the next one, as a client of Redis would.
        let writes = !reads_only(&request.call) && !sleeps(&request.call);
        let since = self.core.now.mono;
        self.clients.went(&request, Place::Sent { to: leader, shard: id, writes, since });
        let term = self.leader_of(id).map(|(_, term)| term).unwrap_or_default();
        let wait_ms = request.deadline.since(self.core.now.mono) / 1_000_000;
        let Request { conn, seq, consistency, call, .. } = request;
        let trace = match self.core.traces.any() {
            true => self.core.takes_step(Origin::Client(conn, seq), Some(Step::Forward(leader))),
            false => None,
        };
        let trace = trace.filter(|_| self.map.apply_level >= TRACES_LEVEL);
        let alias = self.aliased(conn);
        let request = Forwarded { conn: alias, seq, wait_ms, consistency, call, trace };
        let body = Message::Forward { shard: id, term, request }.encode();
        // Requests of clients keep their order by going the same way.
        let in_pieces = self.core.parts_entries && across::is_leg(conn);
        match in_pieces && body.len() > self.core.options.entry_whole_bytes_max {
            true => self.core.outbox.ask(leader, alias, body, &mut self.core.effects),
            false => self.core.send_body(leader, false, body),
        }
    }

    /// A connection as other nodes know it, and as they are answered for.
    pub(crate) fn aliased(&self, conn: base::ConnId) -> base::ConnId {
        base::ConnId(conn.0 ^ self.alias)
    }

    fn forwarded(&mut self, from: NodeId, id: ShardId, term: base::Term, request: Forwarded) {
        self.core.work.forwarded += 1;
        let origin = Origin::Peer(from, request.conn, request.seq);
        if let Some(context) = request.trace {
            self.core.traces.join(origin, context);
        }
        if id == copies::shard_of(self.core.me) {
            let until = self.core.now.mono + Duration::from_millis(request.wait_ms);
            return self.execute_own(origin, until, term.0, request.call);
        }
        let open = self
            .shards
            .get(&id)
            .is_some_and(|shard| shard.raft.takes_proposals() && shard.raft.term() == term);
        if !open {
            // Never taken up under another leadership: a later request of the same connection may
            // have overtaken this one.
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        let until = self.core.now.mono + Duration::from_millis(request.wait_ms);
        self.execute(id, origin, request.consistency, until, request.call);
    }

    /// Carries out a request on a shard of this node; a write only at its leader. Nobody waits for
    /// the answer any longer than `until`.
    fn execute(
        &mut self,
        id: ShardId,
        origin: Origin,
        consistency: Consistency,
        until: Mono,
        call: Call,
    ) {
        if grows(&call) && !self.has_room(id) {
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::DiskFull)));
        }
        if self.memtables_refuse(&call) || self.comes_too_late(id, until, &call) {
            let busy = NotDone::Busy { retry_after_ms: 100 };
            return self.core.reply(origin, Err(Failure::NotDone(busy)));
        }
        if matches!(call, Call::NodeReplace { .. }) && self.map.nodes.is_empty() {
            // An operator may be faster than the first map, without which no node is known.
            self.propose_first_map();
        }
        if let Call::Members(command) = &call
            && let Some(refusal) = self.objection(command)
        {
            return self.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        let mut call = call;
        if let Call::Members(command) = &mut call {
            self.place_new(command);
        }
        if self.core.traces.any() {
            let step = if reads_only(&call) { Step::Read } else { Step::Queue };
            self.core.takes_step(origin, Some(step));
        }
        let shard = self.shards.get_mut(&id).expect("the caller found it");
        if let Call::Kv(batch) = &call
            && is_given(id)
            && let Some((_, key)) = kv::keys(batch).next()
        {
            shard.asked.note(key);
        }
        match call {
            Call::Kv(batch) if batch.writes() => shard.propose(origin, Command::Kv(batch)),
            Call::Kv(batch) if batch.is_large() => {
                if consistency == Consistency::Strong {
                    // It reads as of a stamp, by which all has ended that has by now. That is a write of
                    // the same connection, so it comes first; its answer is for nobody.
                    shard.propose(origin.beside(), Command::Stamp);
                }
                let request = Wanted::Read(batch);
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            Call::Kv(batch) => {
                let read = Read { origin, batch, consistency };
                shard.wait(Waiter::Read(read), consistency);
            }
            Call::Walk(WalkRequest { walk: Sought::Moment { view, step }, bucket }) => match step {
                Moment::Hold { ms } => {
                    let walk = Sought::Moment { view, step };
                    let request = Wanted::Walk(WalkRequest { bucket, walk });
                    shard.begin_moment(&self.core, Walk { origin, request, until }, ms);
                }
                _ => shard.end_moment(&mut self.core, origin, view),
            },
            Call::Walk(request) => {
                let request = Wanted::Walk(request);
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            Call::Watch(watch) if watch.after.is_some() => {
                shard.watch(&mut self.core, origin, *watch)
            }
            Call::Watch(_) => {
                let request = Wanted::Version;
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            Call::Once { session, number, batch } => {
                shard.propose(origin, Command::Once { session, number, batch });
            }
            Call::SessionOpen { ttl_ms } => {
                shard.propose(origin, Command::SessionOpen { ttl_ms });
            }
            Call::SessionClose { session } => {
                shard.propose(origin, Command::SessionClose { session });
            }
            Call::Id(command) => shard.propose(origin, Command::Id(command)),
            Call::HashMark => shard.propose(origin, Command::HashMark),
            Call::Mark { .. } => shard.propose(origin, Command::Stamp),
            Call::NodeReplace { node, incarnation } => {
                let command = service::meta::Command::Replace { node, incarnation };
                shard.propose(origin, Command::Meta(Box::new(command)));
            }
            Call::Register(record) => {
                let command = service::meta::Command::Register(*record);
                shard.propose(origin, Command::Meta(Box::new(command)));
            }
            Call::Members(command) => shard.propose(origin, Command::Meta(command)),
            Call::Tree(call) => self.lead_tree(origin, *call),
            Call::Leg { step, .. } => shard.propose(origin, Command::Leg(step)),
            Call::Transfer { to, .. } => self.transfer(id, origin, to),
            Call::Status
            | Call::Ids { .. }
            | Call::Channel(_)
            | Call::Copies(_)
            | Call::Copy(_)
            | Call::Token(_) => {
                self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
        }
    }

    /// Whether a write would be answered when nobody waits for it any more, since what went into the
    /// log before it has been waiting for half of the time that it has. If such writes were taken all
    /// the same, and sent again by their clients, there would never be an end of them.
    fn comes_too_late(&self, id: ShardId, until: Mono, call: &Call) -> bool {
        let now = self.core.now.mono;
        fills(call) && 2 * self.shards[&id].delay_ns(now) > until.since(now)
    }

    fn transfer(&mut self, id: ShardId, origin: Origin, to: Option<NodeId>) {
        let shard = self.shards.get_mut(&id).expect("the caller found it");
        let membership = shard.raft.membership().clone();
        let replica = to.map(|node| {
            membership.voters.iter().find(|(_, home)| **home == node).map(|(replica, _)| *replica)
        });
        let result = match replica {
            Some(None) => Err(Failure::Refused(base::Refusal::Invalid(
                "that node has no voting replica of the shard",
            ))),
            Some(Some(replica)) => shard.transfer(&mut self.core, Some(replica)),
            None => shard.transfer(&mut self.core, None),
        };
        self.core.reply(origin, result.map(|()| Reply::Done));
    }

    /// Requests that waited for a leader go on.
    fn unpark(&mut self) {
        for (id, parked) in std::mem::take(&mut self.parked) {
            let mut budget = self.core.share_of(self.core.options.turn_requests);
            for request in parked {
                if !self.clients.wants(request.conn, request.seq) {
                    continue;
                }
                if let Some(parked) = self.parked.get_mut(&id) {
                    parked.push_back(request); // There is nowhere to go yet.
                } else if budget == 0 {
                    self.parked.entry(id).or_default().push_back(request);
                    self.routes_changed = true; // The next turn goes on.
                } else {
                    budget = budget.saturating_sub(cost(&request.call));
                    self.send_to(id, request);
                }
            }
        }
    }

    /// Requests that were not done by a leader that is none any more go to the next one, before those
    /// that came later.
    fn send_again(&mut self) {
        if self.clients.has_strays() {
            let leader = |shard| self.leader_of(shard).map(|(node, _)| node);
            let strays = self.clients.strays(leader, self.core.me);
            self.clients.note_strays(strays);
        }
        let (again, late) = self.clients.take_undone();
        for request in again.into_iter().rev() {
            let Some(shard) = self.only_shard_of(&request) else {
                self.begin_across(request);
                continue;
            };
            self.parked.entry(shard).or_default().push_front(request);
            let (leader, me) = (self.leader_of(shard), self.core.me);
            self.routes_changed |= leader.is_some_and(|(it, _)| self.clients.may_try(it, me));
        }
        for (conn, seq) in late {
            let failure = Failure::NotDone(NotDone::LeaderChanged);
            self.answer_client(Origin::Client(conn, seq), false, Err(failure));
        }
    }

    /// Sees which shards can have no leader that this node could reach; those who wait for one are told
    /// when they are routed again, which is next.
    fn look_for_quorums(&mut self) {
        let now = self.core.now.mono;
        let Node { core, shards, alone, parked, .. } = self;
        let heard =
            |node: &NodeId| *node == core.me || core.liveness.supported_by(*node, now).is_some();
        // Of those that nobody wants anything of, nobody needs to know.
        let awake = shards.awake().map(|shard| shard.id);
        let wanted = parked.keys().chain(alone.keys()).copied().chain(awake);
        let wanted = wanted.chain(FOUNDING.map(|(id, _)| id)).collect::<BTreeSet<_>>();
        for (id, shard) in wanted.iter().filter_map(|id| Some((id, shards.get(id)?))) {
            let membership = shard.raft.membership();
            let sets = [&membership.voters, &membership.outgoing].into_iter();
            let has_quorum = sets
                .filter(|set| !set.is_empty())
                .all(|set| 2 * set.values().filter(|node| heard(node)).count() > set.len());
            match has_quorum {
                true => drop(alone.remove(id)),
                false => drop(alone.entry(*id).or_insert(now)),
            }
        }
        let far = self.parked.keys().filter(|id| !self.shards.contains_key(id));
        for id in far.copied().collect::<Vec<_>>() {
            let leader = self.leader_of(id).map(|(leader, _)| leader);
            let heard = |leader| self.core.liveness.supported_by(leader, now).is_some();
            match leader.is_some_and(heard) {
                true => drop(self.alone.remove(&id)),
                false => drop(self.alone.entry(id).or_insert(now)),
            }
        }
    }

    /// Whether a shard has been without a quorum for so long that nobody should wait for one.
    fn has_no_quorum(&self, id: ShardId) -> bool {
        let since = self.alone.get(&id);
        since.is_some_and(|since| *since + QUORUM_PATIENCE <= self.core.now.mono)
    }

    /// A wish of this node itself for a shard that another one leads; nobody waits for the answer.
    pub(crate) fn forward_own(&mut self, id: ShardId, leader: NodeId, call: Call) {
        let term = self.shards[&id].raft.term();
        let consistency = Consistency::Strong;
        let (conn, seq, wait_ms, trace) = (OWN_CONN, 0, 0, None);
        let request = Forwarded { conn, seq, wait_ms, consistency, call, trace };
        self.core.send(leader, &Message::Forward { shard: id, term, request });
    }

    // ---- a turn ------------------------------------------------------------------------------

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
            Found::Load { shard, scan, machine } => self.load_machine(shard, scan, machine),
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

    fn load_machine(&mut self, id: ShardId, scan: u64, machine: Result<Machine, DecodeError>) {
        // A snapshot may have taken the place of what was being read.
        let shard = self.shards.get_mut(&id).filter(|shard| shard.loading == Some(scan));
        let Some(shard) = shard else { return };
        match machine {
            Ok(machine) => shard.machine = machine,
            Err(error) => {
                let text = format!("rows of {id}: {error}; run \"underpin node rebuild\"");
                return self.core.effects.push(Effect::Fatal(text));
            }
        }
        shard.loading = None;
        let stamp = shard.descriptor.applied.stamp;
        shard.with_host(&mut self.core, |host, _, out| host.replaced(stamp, out));
        shard.tree_led(&mut self.core);
        if id == META {
            self.map_changed();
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
            while let Some(mut walk) = shard.next_walk(scans.takes_walks(core)) {
                if core.now.mono >= walk.until {
                    continue;
                }
                if let Some(name) = walk.opens() {
                    shard.open_moment(core, scans, &walk, name);
                    continue;
                }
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

    fn deliver_replies(&mut self) {
        self.trade_tokens();
        let mut replies = std::mem::take(&mut self.core.replies);
        self.core.work.answers += replies.len();
        self.core.answered_bytes = 0;
        let keys = self.shards.get(&KV);
        self.core.position = keys.map_or(Stamp(0), |shard| shard.descriptor.applied.stamp);
        // Nodes of versions before could not read it.
        self.core.says_position = self.map.apply_level >= MEMBERS_LEVEL;
        self.core.shards_here = self.shards.len();
        self.core.parts_entries = self.map.apply_level >= PARTS_LEVEL;
        while !replies.is_empty() {
            for (origin, more, result) in replies.drain(..) {
                self.answer_client(origin, more, result);
            }
            // What a client hears may let its next call go on, which may fail at once.
            std::mem::swap(&mut replies, &mut self.core.replies);
        }
        self.core.replies = replies;
    }

    pub(crate) fn answer_client(
        &mut self,
        origin: Origin,
        more: bool,
        result: Result<Reply, Failure>,
    ) {
        self.answer_client_as_of(origin, more, result, self.core.position);
    }

    /// The same, and whoever answered had applied the keys up to there.
    pub(crate) fn answer_client_as_of(
        &mut self,
        origin: Origin,
        more: bool,
        result: Result<Reply, Failure>,
        at: Stamp,
    ) {
        match origin {
            Origin::Client(copies::CONN, seq) => self.leg_answered(seq, result),
            Origin::Client(conn, seq) if self.is_word(conn, &result) => {
                self.word(conn, seq, result);
            }
            Origin::Client(conn, seq)
                if result == Err(Failure::NotDone(NotDone::Moved)) && self.has_moved(conn, seq) => {
            }
            // It goes again, in its order.
            Origin::Client(conn, seq)
                if result == Err(Failure::NotDone(NotDone::LeaderChanged))
                    && self.clients.undo(conn, seq, self.core.now.mono) => {}
            Origin::Client(conn, seq) => {
                let wanted = self.clients.answered(conn, seq, more, at);
                if wanted && conn == ids::CONN {
                    self.ids_answered(seq, result);
                } else if wanted && across::is_leg(conn) {
                    self.leg_over(conn, result, at);
                } else if wanted {
                    let answer = Answer { conn, seq, more, result };
                    self.core.answer(answer);
                }
            }
            Origin::Peer(node, conn, seq) => {
                self.core.answer_peer(node, Answer { conn, seq, more, result });
            }
            Origin::Own => {}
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

/// Refuses a request over several shards whose parts would be too large for one entry each.
fn fits_frame(call: &Call) -> Result<(), base::Refusal> {
    let (seen, allowed) = match call {
        Call::Kv(batch) => (batch.bytes(), WHOLE_BYTES_MAX),
        _ => return Ok(()),
    };
    let (what, allowed_bytes) = ("request over several shards", allowed as u64);
    match seen <= allowed {
        true => Ok(()),
        false => Err(base::Refusal::TooLarge { what, seen: seen as u64, allowed: allowed_bytes }),
    }
}

/// About how much work a request is, next to a `SET` of few bytes.
fn cost(call: &Call) -> usize {
    match call {
        Call::Kv(batch) | Call::Once { batch, .. } => {
            1 + batch.cost() as usize / 2 + batch.bytes() / 1024
        }
        _ => 1,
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
