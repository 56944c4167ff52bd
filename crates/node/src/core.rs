//! What all shards of a node share: its engine, its support of other nodes, and the piles on which
//! a turn gathers what is to be done.

use crate::channels::Cached;
use crate::control::RAFT_FRAMES_LEVEL;
use crate::descriptor::DataIds;
use crate::effect::{Effect, Fetch, FetchId, Room};
use crate::failover::Retained;
use crate::logs::{BlockMessage, Files};
use crate::options::Options;
use crate::outbox::Outbox;
use crate::peer::Message;
use crate::raft_frames::{FRAME_BYTES, RaftFrames};
use crate::traces::Traces;
use crate::tree::Wanted;
use crate::work::Work;
use api::trace::{Context, Step};
use api::{Answer, Reply, Request, channel};
use base::codec::Writer;
use base::{Bytes, ConnId, Failure, Index, Mono, NodeId, Refusal, ReplicaId, ShardId, Stamp, Time};
use protocols::liveness::{self, Liveness, SupportEpoch};
use protocols::raft;
use state::events::Events;
use std::collections::BTreeMap;
use storage::engine::{Engine, FetchId as RowFetch, ViewId};
use storage::wal::Record;

/// Bytes of an answer that are no matter: at most 256 of them come in a turn.
const SMALL_ANSWER: usize = 4 << 10;

/// Who waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// A connection of this node.
    Client(ConnId, u64),
    /// A connection of another node, which forwarded the request.
    Peer(NodeId, ConnId, u64),
    /// Nobody: the node itself wanted it.
    Own,
}

impl Origin {
    /// The same stream, and no request of it.
    pub fn beside(self) -> Origin {
        match self {
            Origin::Client(conn, _) => Origin::Client(conn, 0),
            Origin::Peer(node, conn, _) => Origin::Peer(node, conn, 0),
            Origin::Own => Origin::Own,
        }
    }

    /// The stream whose order counts, if any.
    pub fn stream(self, me: NodeId) -> Option<(NodeId, ConnId)> {
        match self {
            Origin::Client(conn, _) => Some((me, conn)),
            Origin::Peer(node, conn, _) => Some((node, conn)),
            Origin::Own => None,
        }
    }
}

/// What an outstanding question to the tables is for.
#[derive(Clone, Debug)]
pub(crate) enum Asked {
    /// Rows that commands or reads of a shard wait for.
    Rows { shard: ShardId, rows: RowFetch, keys: Vec<Bytes> },
    /// A slice for a scan.
    Slice { scan: u64 },
}

/// What a shard asks of the node around it.
#[derive(Debug)]
pub(crate) enum Wish {
    /// A follower needs a snapshot.
    Snapshot { shard: ShardId, to: ReplicaId },
    /// Hash all rows as this view shows them.
    Hash { shard: ShardId, index: Index, view: ViewId },
    /// A script waits until this listing is filled.
    List(ShardId, Box<state::kv::listing::Listing>),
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
    pub now: Time,
    pub liveness: Liveness,
    /// Steps of the liveness so far.
    pub heard: u64,
    /// A node has another life, or there are other nodes: shards may want to be called earlier than they said.
    pub upset: bool,
    /// When the next support ends, as far as was known when this was last looked at.
    pub lapse_at: Option<Mono>,
    /// Messages of peers wait that there was no time for: somebody's silence may be this node's own.
    pub behind: bool,
    pub engine: Engine,
    pub ids: DataIds,
    pub files: Files,
    pub effects: Vec<Effect>,
    /// What goes to other nodes for clients.
    pub outbox: Outbox,
    pub raft_frames: RaftFrames,
    /// Log records of this turn, and the persist tickets that they fulfil.
    pub records: Vec<Record>,
    pub owed: Vec<(ShardId, u64)>,
    pub replies: Vec<(Origin, bool, Result<Reply, Failure>)>,
    /// Answers to this node's forwarded writes that its replicas found in their logs.
    pub receipts: Vec<(ConnId, u64, Result<Reply, Failure>)>,
    pub retained: Retained,
    pub wishes: Vec<Wish>,
    /// Who is told when which keys change.
    pub cached: Cached,
    /// Which events are said of keys.
    pub events: Events,
    /// What the tree's host wants to be done.
    pub wanted: Vec<Wanted>,
    pub fetches: BTreeMap<FetchId, Asked>,
    pub fetch_next: u64,
    pub room: Room,
    /// Bytes of large answers to this turn's reads.
    pub answered_bytes: usize,
    /// What is applied here of the keys when answers go out.
    pub position: Stamp,
    /// Whether other nodes are told.
    pub says_position: bool,
    /// Whether other nodes can read any reason for a refusal.
    pub says_reasons: bool,
    /// Whether logs may hold entries in parts.
    pub parts_entries: bool,
    /// The apply level that every node supports.
    pub apply_level: u32,
    /// How many replicas share this node.
    pub shards_here: usize,
    /// What was done since the driver last asked.
    pub work: Work,
    /// Requests whose steps are noted.
    pub traces: Traces,
    /// Percent of its usual work that a turn may do.
    pub share: usize,
    pub stopping: bool,
    /// Kept for their memory: what entries are encoded in, and the key of a row that is written.
    pub scratch: Writer,
    pub engine_key: Vec<u8>,
}

impl Core {
    /// Whether a node is this one, or known to live.
    pub fn hears(&self, node: NodeId) -> bool {
        node == self.me || self.liveness.supported_by(node, self.now.mono).is_some()
    }

    /// Asks the tables.
    pub fn fetch(&mut self, asked: Asked, fetch: Fetch) {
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
        self.send_body(to, bulk, message.encode());
    }

    /// The same, encoded already.
    pub fn send_body(&mut self, to: NodeId, bulk: bool, body: Bytes) {
        assert_ne!(to, self.me, "{to} has nothing to say to itself");
        self.outbox.note(to, bulk, body.len());
        self.effects.push(Effect::Peer { to, bulk, body });
    }

    /// Sends a Raft message of about `bytes`, in one frame with the others for that node.
    pub fn send_raft(&mut self, to: NodeId, message: &Message, bytes: usize) {
        let is_alone = self.apply_level < RAFT_FRAMES_LEVEL || bytes > FRAME_BYTES;
        let frame = match is_alone {
            true => self.raft_frames.take(to),
            false => self.raft_frames.add(to, message, bytes),
        };
        frame.into_iter().for_each(|body| self.send_body(to, false, body));
        if is_alone {
            self.send(to, message);
        }
    }

    /// Sends the Raft messages that have gathered.
    pub fn send_raft_frames(&mut self) {
        while let Some((to, body)) = self.raft_frames.take_any() {
            self.send_body(to, false, body);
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

    /// What Raft needs to know besides its input.
    pub fn context(&self) -> raft::Context<'_> {
        raft::Context { now: self.now, liveness: &self.liveness }
    }

    /// The liveness takes a step; what it wants to say is said.
    pub fn step_liveness(&mut self, input: liveness::Input) {
        self.heard += 1;
        let from =
            if let liveness::Input::Message { from, .. } = &input { Some(*from) } else { None };
        self.upset |= matches!(input, liveness::Input::Peers(_));
        let before = from.map(|from| self.epochs_with(from));
        let mut sends = Vec::new();
        self.liveness.step(self.now, input, &mut sends);
        self.upset |= before != from.map(|from| self.epochs_with(from));
        for liveness::Effect::Send { to, message } in sends {
            self.send(to, &Message::Liveness(message));
        }
    }

    /// Shards that rest don't watch over the support of nodes themselves: once some ends, all look.
    pub fn mind_lapses(&mut self) {
        let now = self.now.mono;
        self.upset |= self.lapse_at.is_some_and(|at| at <= now);
        self.lapse_at = self.liveness.next_lapse(now);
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
        let position = if self.says_position { self.position } else { Stamp(0) };
        if let Answer { conn, seq, result: Err(Failure::Refused(Refusal::Invalid(reason))), .. } =
            answer
            && self.says_reasons
            && !state::pack::is_word(reason)
        {
            return self
                .send(to, &Message::Invalid { conn, seq, at: position, reason: reason.into() });
        }
        self.outbox.answer(to, answer, position, &mut self.effects);
    }
}
