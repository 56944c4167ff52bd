//! What every part of a node shares: the time, the storage engine, what it knows of its peers, and
//! the queues in which a turn collects its output.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `effect`, `options` | the inputs, effects and settings of a node |
//! | `range_read` | a slice of a range read, as work for a fetch thread |
//! | `origin`, `shard_ids` | callers and well-known shards |
//! | `peer`, `outbox`, `raft_frames`, `heartbeats`, `peer_roster` | messages to other nodes, and links |
//! | `log_batches` | what a turn writes to the log |
//! | `receipts` | records in the log that tell a node the outcome of a write that it forwarded |
//! | `descriptor`, `segment_files` | where a replica's rows and batches are stored |
//! | `client_cache`, `tree_action` | what applied commands mean for this node's connections |
//! | `key_counts` | what `DBSIZE` has counted before |
//! | `traces`, `work` | request traces and counters |

pub mod client_cache;
pub mod descriptor;
pub mod effect;
pub mod heartbeats;
pub mod key_counts;
pub mod log_batches;
pub mod options;
mod origin;
pub mod outbox;
pub mod peer;
mod peer_roster;
mod raft_frames;
pub mod range_read;
pub mod receipts;
pub mod segment_files;
pub mod shard_ids;
pub mod subscribers;
pub mod throttle;
mod traces;
mod tree_action;
pub mod work;

pub(crate) use origin::{Caller, Origin};
pub(crate) use tree_action::TreeAction;

use algorithms::liveness::{self, Liveness, SupportEpoch};
use algorithms::raft;
use api::trace::{Context, Step};
use api::{Answer, Reply, Request, channel};
use base::codec::Writer;
use base::{
    Bytes, ClusterVersion, ConnId, Failure, Incarnation, Index, Mono, NodeId, NotDone, Random,
    Refusal, ReplicaId, ShardId, Stamp, Time,
};
use client_cache::Cached;
use descriptor::DataIds;
use effect::{Boot, Effect, Fetch, FetchId, Link, Room};
use log_batches::LogBatches;
use options::Options;
use outbox::Outbox;
use peer::{BlockMessage, Message};
use peer_roster::PeerRoster;
use raft_frames::{FRAME_BYTES, RaftFrames};
use receipts::Retained;
use segment_files::Files;
use state::ShardKind;
use state::keyspace::events::Events;
use state::kv::{Bucket, CollectionCache};
use state::meta::ClusterMap;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::directory::Identity;
use storage::engine::{Engine, FetchId as RowFetch, ViewId};
use storage::tables::upkeep::Report;
use traces::Traces;
use work::Work;

/// Makes the caller try again soon.
pub(crate) const TRY_AGAIN: Failure = Failure::NotDone(NotDone::Busy { retry_after_ms: 20 });
/// Makes the caller back off.
pub(crate) const BUSY: Failure = Failure::NotDone(NotDone::Busy { retry_after_ms: 100 });

/// How long after its start a node waits for the others to say which version they are.
const STARTUP: Duration = Duration::from_secs(5);

/// Bytes of an answer that are no matter: at most 256 of them come in a turn.
const SMALL_ANSWER: usize = 4 << 10;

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

/// What a read from the tables is for.
#[derive(Clone, Debug)]
pub(crate) enum FetchPurpose {
    /// Rows that commands or reads of a shard wait for.
    Rows { shard: ShardId, rows: RowFetch, keys: Vec<Bytes> },
    /// A slice for a scan.
    Slice { scan: u64 },
}

/// What a replica or a task leaves for the node to do later in the turn.
#[derive(Debug)]
pub(crate) enum Followup {
    /// A follower needs a snapshot.
    Snapshot { shard: ShardId, to: ReplicaId },
    /// Hash all rows as this view shows them.
    Hash { shard: ShardId, index: Index, view: ViewId },
    /// A script waits until this listing is filled.
    List(ShardId, Box<state::keyspace::listing::Listing>),
    /// A request of a client here waited at this shard, which this node leads no more.
    Again(ShardId, Request),
    /// A transaction or a script took effect that says this.
    Say(channel::Message),
    /// The cluster map changed.
    Map,
    /// The shard has a new membership or leader: waiting requests may have somewhere to go.
    Routes(ShardId),
}

/// The shared part of a node.
#[derive(Debug)]
pub(crate) struct Core {
    pub options: Options,
    pub me: NodeId,
    pub identity: Identity,
    pub boot: BootFacts,
    pub random: Random,
    pub roster: PeerRoster,
    pub now: Time,
    pub liveness: Liveness,
    /// Steps of the liveness so far.
    pub heard: u64,
    /// A node has another life, or there are other nodes: shards may want to be called earlier than they said.
    pub upset: bool,
    /// No support ends before this. It is usually extended before then.
    pub lapse_at: Option<Mono>,
    /// Messages of peers wait that there was no time for: somebody's silence may be this node's own.
    pub behind: bool,
    /// The cluster's version, which says what may be sent and stored.
    pub version: ClusterVersion,
    pub engine: Engine,
    pub collections: CollectionCache,
    pub ids: DataIds,
    pub key_counts: key_counts::KeyCounts,
    pub files: Files,
    pub effects: Vec<Effect>,
    /// What goes to other nodes for clients.
    pub outbox: Outbox,
    pub raft_frames: RaftFrames,
    pub log: LogBatches,
    pub replies: Vec<(Origin, bool, Result<Reply, Failure>)>,
    /// Answers to this node's forwarded writes that its replicas found in their logs.
    pub receipts: Vec<(ConnId, u64, Result<Reply, Failure>)>,
    pub retained: Retained,
    pub followups: Vec<Followup>,
    /// Who is told when which keys change.
    pub cached: Cached,
    pub subscribers: subscribers::Subscribers,
    /// Which keyspace notifications to publish.
    pub events: Events,
    /// What the tree's host wants to be done.
    pub tree_actions: Vec<TreeAction>,
    pub fetches: BTreeMap<FetchId, FetchPurpose>,
    pub fetch_next: u64,
    pub room: Room,
    /// What the tables have last reported.
    pub tables: Arc<Report>,
    pub throttle: throttle::Throttle,
    /// Bytes of large answers to this turn's reads.
    pub answered_bytes: usize,
    /// What is applied here of the keys when answers go out.
    pub position: Stamp,
    /// How many replicas share this node.
    pub shards_here: usize,
    /// How many of them remember more changes than their even share.
    pub history_borrowers: usize,
    /// What was done since the driver last asked.
    pub work: Work,
    /// Requests whose steps are noted.
    pub traces: Traces,
    /// Expired keys that this node has deleted as a leader.
    pub expired_keys: u64,
    /// Keys that it has evicted from each cache as a leader.
    pub evicted_keys: BTreeMap<Bucket, u64>,
    /// Whether the map has every entry that this node's `meta` replica knows of. If not, a cache's limit
    /// may have been lifted, so nothing is evicted. It is kept up to date only while there are caches.
    pub is_map_current: bool,
    /// Percent of its usual work that a turn may do.
    pub share: usize,
    pub stopping: bool,
    /// Kept for their memory: what entries are encoded in, and the key of a row that is written.
    pub scratch: Writer,
    pub engine_key: Vec<u8>,
}

impl Core {
    pub fn new(options: Options, boot: &Boot, ids: DataIds, random: Random, now: Time) -> Core {
        let me = boot.identity.node;
        let liveness = Liveness::new(options.liveness.clone(), me, boot.boot, boot.fresh, now.mono);
        Core {
            me,
            boot: BootFacts {
                life: boot.boot,
                started: now.mono,
                client_address: boot.client_address.clone(),
                version: boot.version.clone(),
            },
            identity: boot.identity.clone(),
            roster: PeerRoster::default(),
            random,
            now,
            liveness,
            heard: 0,
            upset: false,
            lapse_at: None,
            behind: false,
            version: ClusterVersion::PREVIOUS,
            engine: Engine::new(options.engine.clone(), boot.generation),
            collections: CollectionCache::new(options.engine.cache_bytes / 4),
            ids,
            key_counts: Default::default(),
            files: Files::default(),
            effects: Vec::new(),
            outbox: Outbox::default(),
            raft_frames: RaftFrames::default(),
            log: LogBatches::default(),
            replies: Vec::new(),
            receipts: Vec::new(),
            retained: Retained::new(now.mono),
            followups: Vec::new(),
            cached: Default::default(),
            subscribers: Default::default(),
            events: Default::default(),
            tree_actions: Vec::new(),
            fetches: BTreeMap::new(),
            fetch_next: 0,
            room: Room::Ample,
            tables: Arc::new(Report { spare_bytes: u64::MAX, ..Report::default() }),
            throttle: Default::default(),
            work: Work::default(),
            traces: Traces::new(boot.boot),
            expired_keys: 0,
            evicted_keys: BTreeMap::new(),
            is_map_current: false,
            share: 100,
            answered_bytes: 0,
            position: Stamp(0),
            shards_here: 0,
            history_borrowers: 0,
            stopping: false,
            scratch: Writer::new(),
            engine_key: Vec::new(),
            options,
        }
    }

    /// This node and the incarnation of its data directory.
    pub fn home(&self) -> (NodeId, Incarnation) {
        (self.me, self.identity.incarnation)
    }

    /// Whether this node may not know yet which versions the others are.
    pub fn has_just_started(&self) -> bool {
        self.now.mono < self.boot.started + STARTUP
    }

    /// Translates between a connection's number here and the one by which other nodes know it.
    pub fn aliased(&self, conn: ConnId) -> ConnId {
        ConnId(conn.0 ^ self.boot.life)
    }

    /// Whether a node is this one, or is alive and has a link to this one.
    pub fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me || self.hears(node) && self.roster.is_linked(node)
    }

    /// Notes which members are silent now.
    pub fn note_silence(&mut self, map: &ClusterMap) {
        let members = map.nodes.keys().map(|node| (*node, self.hears(*node))).collect();
        self.roster.note_silence(&members, self.now.mono);
    }

    /// Sends a message to every node that has a link to this one.
    pub fn broadcast(&mut self, message: &Message) {
        let linked: Vec<NodeId> = self.roster.linked().collect();
        linked.into_iter().for_each(|node| self.send(node, message));
    }

    /// Reports a message that no peer of this version would send. The driver closes the link.
    pub fn unreadable(&mut self, from: NodeId, text: String) {
        self.effects.push(Effect::Unreadable { from, text });
    }

    /// Whether a node is this one, or known to live.
    pub fn hears(&self, node: NodeId) -> bool {
        node == self.me || self.liveness.supported_by(node, self.now.mono).is_some()
    }

    /// Asks the tables.
    pub fn fetch(&mut self, asked: FetchPurpose, fetch: Fetch) {
        self.fetch_next += 1;
        let id = FetchId(self.fetch_next);
        self.fetches.insert(id, asked);
        self.effects.push(Effect::Fetch(id, fetch));
    }

    /// Sends to another node.
    pub fn send(&mut self, to: NodeId, message: &Message) {
        let bulk = matches!(
            message,
            Message::Chunk { .. }
                | Message::Part { .. }
                | Message::Piece(_)
                | Message::Block(_, BlockMessage::Response(..))
        );
        self.send_body(to, if bulk { Link::Bulk } else { Link::Normal }, message.encode());
    }

    /// The same, encoded already.
    pub fn send_body(&mut self, to: NodeId, link: Link, body: Bytes) {
        assert_ne!(to, self.me, "{to} has nothing to say to itself");
        self.outbox.note(to, link, body.len());
        self.effects.push(Effect::Peer { to, link, body });
    }

    /// Sends a Raft message of about `bytes`, in one frame with the others for that node.
    pub fn send_raft(&mut self, to: NodeId, message: &Message, bytes: usize) {
        let link = match message {
            // Also those without entries, which a follower would reject if they overtook the others.
            Message::Raft { kind: ShardKind::Log, message, .. }
                if matches!(message.body, raft::Body::Append { .. }) =>
            {
                Link::Topics
            }
            _ => Link::Normal,
        };
        let is_alone = bytes > FRAME_BYTES;
        let frame = match is_alone {
            true => self.raft_frames.take((to, link)),
            false => self.raft_frames.add((to, link), message, bytes),
        };
        frame.into_iter().for_each(|body| self.send_body(to, link, body));
        if is_alone {
            self.send_body(to, link, message.encode());
        }
    }

    /// Sends the Raft messages that have gathered.
    pub fn send_raft_frames(&mut self) {
        while let Some(((to, link), body)) = self.raft_frames.take_any() {
            self.send_body(to, link, body);
        }
    }

    /// Answers whoever waits.
    pub fn reply(&mut self, origin: Origin, result: Result<Reply, Failure>) {
        if origin != Origin::Own {
            self.replies.push((origin, false, result));
        }
    }

    /// Whether this turn may answer a read with so many bytes; if not, a later one does. Small answers
    /// pass, and so do those that will be refused for want of room.
    pub fn takes_answer(&mut self, origin: Origin, bytes: usize) -> bool {
        let refused = matches!(origin, Origin::Peer(node, ..) if self.outbox.refuses(node, bytes));
        if bytes <= SMALL_ANSWER || refused {
            return true;
        }
        let takes = !self.answered_enough();
        self.answered_bytes += if takes { bytes } else { 0 };
        takes
    }

    /// Whether further large answers are the next turn's.
    pub fn answered_enough(&self) -> bool {
        self.answered_bytes >= self.share_of(self.options.turn_answer_bytes)
    }

    /// So much of a turn's usual work as may be done now.
    pub fn share_of(&self, usual: usize) -> usize {
        (usual * self.share / 100).max(1)
    }

    /// Whether memtables wait for their flush in such a number that nothing more may go into them.
    /// The same holds for batches that wait for their segment files to be synced.
    /// What is committed is applied all the same: the log holds only so much of that.
    pub fn memtables_full(&self) -> bool {
        let most = self.options.memtables_bytes_max;
        self.engine.unflushed_bytes() >= most || self.files.unsynced_bytes() >= most as u64
    }

    /// Whether only what frees space may be taken up.
    pub fn disk_full(&self) -> bool {
        self.room != Room::Ample
    }

    /// Whether the disk is so full that a leader's entries and snapshots could use up its reserve.
    pub fn needs_reserve(&self) -> bool {
        self.room > Room::Headroom
    }

    /// What Raft needs to know besides its input.
    pub fn context(&self) -> raft::Context<'_> {
        raft::Context { now: self.now, liveness: &self.liveness }
    }

    /// The liveness takes a step; what it wants to say is said.
    pub fn step_liveness(&mut self, input: liveness::Input) {
        self.mind_lapses(); // The step may replace or forget support that has ended.
        self.heard += 1;
        let from =
            if let liveness::Input::Message { from, .. } = &input { Some(*from) } else { None };
        self.upset |= matches!(input, liveness::Input::Peers(_));
        let before = from.map(|from| self.epochs_with(from));
        let mut sends = Vec::new();
        self.liveness.step(self.now, input, &mut sends);
        self.upset |= before != from.map(|from| self.epochs_with(from));
        let lapse = from.and_then(|from| self.liveness.next_lapse_with(from, self.now.mono));
        self.lapse_at = self.lapse_at.into_iter().chain(lapse).min();
        for liveness::Effect::Send { to, message } in sends {
            self.send(to, &Message::Liveness(message));
        }
    }

    /// Shards that rest don't watch over the support of nodes themselves: once some ends, all look.
    pub fn mind_lapses(&mut self) {
        let now = self.now.mono;
        // This visits every peer, so it is done once in a period of support, not for each heartbeat.
        if let Some(at) = self.lapse_at.filter(|at| *at <= now) {
            let first = self.liveness.next_lapse(Mono(at.0 - 1));
            self.upset |= first.is_some_and(|end| end <= now);
            self.lapse_at = self.liveness.next_lapse(now);
        }
    }

    /// The epochs under which a node supports this one, and the other way round.
    fn epochs_with(&self, node: NodeId) -> [Option<SupportEpoch>; 2] {
        let (live, now) = (&self.liveness, self.now.mono);
        [live.supported_by(node, now), live.supports(node, now)]
            .map(|grant| grant.map(|it| it.epoch))
    }

    /// An answer for a connection here.
    pub fn answer(&mut self, answer: Answer) {
        if self.traces.any() && !answer.more {
            let origin = Origin::Client(answer.conn, answer.seq);
            self.traces.answered(origin, answer.result.is_err());
        }
        if self.cached.any() {
            self.cached.answered(&answer, &mut self.effects);
        }
        self.effects.push(Effect::Answer(answer));
    }

    /// A request that is traced takes this step now, or waits for its entry. Says where it goes on.
    pub fn takes_step(&mut self, origin: Origin, step: Option<Step>) -> Option<Context> {
        self.traces.enter(origin, step, (self.me, self.now))
    }

    /// An answer on its way to another node's connection.
    pub fn answer_peer(&mut self, to: NodeId, answer: Answer) {
        if self.traces.any() && !answer.more {
            let origin = Origin::Peer(to, answer.conn, answer.seq);
            self.traces.answered(origin, answer.result.is_err());
        }
        let position = self.position;
        if let Answer { conn, seq, result: Err(Failure::Refused(ref refusal)), .. } = answer
            && let Some(reason) = Refusal::reason(refusal)
            && !state::kv::pack::is_word(reason)
        {
            return self
                .send(to, &Message::Invalid { conn, seq, at: position, reason: reason.into() });
        }
        self.outbox.answer(to, answer, position, &mut self.effects);
    }
}
