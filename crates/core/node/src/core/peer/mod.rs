//! What nodes say to each other, as bodies of the peer protocol's frames.
//!
//! The frame around a body (length, checksum) and the handshake before it are `wire::peer`'s; who
//! may speak at all is [`crate::Node::admits`]'s. A body that does not decode closes the link:
//! peers of one protocol version never send one.

mod blocks;
mod channels;
mod reports;
mod shards;

pub(crate) use blocks::BlockMessage;
pub(crate) use reports::{Leadership, NodeLoad, Size};
pub(crate) use shards::ShardsMessage;

use crate::core::subscribers::Count;
use algorithms::{liveness, multicast, raft};
use api::channel::{Ask, Heard};
use api::failover::{Inquiry, Notice};
use api::recover::{kind_byte, kind_of};
use api::trace::Context;
use api::watch::{Seen, Watch};
use api::{Answer, Call, Consistency, Reply, leaderless, log, tree};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, ConnId, Failure, Incarnation, Index, NodeId, ReplicaId, ShardId, Stamp, Term};
use reports::{decode_leads, decode_sizes, encode_leads, encode_sizes};
use state::kv::pack::{decode_failure, encode_failure};
use state::kv::scan::{WalkReply, WalkRequest};
use state::kv::{Batch, Outcome};
use state::meta::ClusterMap;
use state::two_phase::Step;
use state::{ShardKind, id};
use topic_log::Codec;

/// One message between nodes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Message {
    /// Heartbeats and support.
    Liveness(liveness::Message),
    /// Raft, from one replica of a shard to another.
    Raft { shard: ShardId, kind: ShardKind, from: ReplicaId, to: ReplicaId, message: raft::Message },
    /// A request that belongs to a shard whose leader the receiver is, or was in `term`.
    Forward { shard: ShardId, term: Term, request: Forwarded },
    /// The answer to a forwarded request, or a part of it, and what the sender has applied of the keys.
    Answered(Answer, Stamp),
    /// Bytes of an [`Message::Answered`] that is too large for one frame, in order; the last one
    /// completes it (over the bulk link).
    Part { conn: ConnId, seq: u64, last: bool, data: Bytes },
    /// Part of a replica's state (over the bulk link).
    Chunk { shard: ShardId, from: ReplicaId, to: ReplicaId, stream: u64, number: u64, data: Bytes },
    /// Chunks below `next` have arrived; `next` of `u64::MAX` refuses the stream.
    ChunkAck { shard: ShardId, to: ReplicaId, stream: u64, next: u64 },
    /// Whether the sender's disk is full; said when a link comes up and whenever it changes.
    DiskFull(bool),
    /// The cluster's map as of an index of the meta shard's log; said when a link comes up and
    /// whenever the sender learns of a newer one.
    Directory { index: Index, map: Box<ClusterMap> },
    /// Sessions of the tree that the sender has heard of, for who leads it.
    Sessions(Vec<u64>),
    /// Nobody waits any more for what sleeps here for a connection of the sender, or for this request of
    /// it.
    Forget { conn: ConnId, seq: Option<u64> },
    /// About channels, and the sender waits for an answer.
    Ask { number: u64, ask: Ask },
    /// What shards have that the sender leads.
    Sizes(Vec<Size>),
    /// Shards that the sender leads.
    Leads(Vec<Leadership>),
    /// A piece of a [`Message::Forward`] that is too large for one frame.
    Piece(Piece),
    /// A [`Message::Answered`] that refuses a request as invalid, for a reason that has no code in
    /// `state::kv::pack`.
    Invalid { conn: ConnId, seq: u64, at: Stamp, reason: Bytes },
    /// The answer to [`Message::Ask`].
    Heard { number: u64, heard: Heard },
    /// A request for a block of a log, or the response (over the bulk link).
    Block(ShardId, BlockMessage),
    /// About the multicast tree of channels.
    Multicast(multicast::Message),
    /// Several [`Message::Raft`].
    Batch(Vec<Message>),
    /// The load of the sender.
    Load(NodeLoad),
    /// About shards that not every node knows.
    Shards(ShardsMessage),
    /// A blocking request of the sender is to time out now.
    Unblock { conn: ConnId, seq: u64 },
    /// New numbers of subscribers at the sender. With `reset`, its earlier ones no longer count.
    Subscribers { reset: bool, counts: Vec<Count> },
    /// Asks for all of those again. Only said to nodes that have sent some.
    AskSubscribers,
    /// Said when it changes, and when a link comes up. This and the following are of version 0.4.
    Disk(DiskState),
    /// To a leader: this replica has no room to catch up.
    NoRoom { shard: ShardId, replica: ReplicaId },
    /// From the leader of the databases: this is the receiver's replica by a committed membership.
    Successor(ReplicaId),
    /// The client that has last used the snapshot of this name is gone.
    ViewAbandoned(u64),
}

/// How a node's disk is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskState {
    /// See [`throttle`](crate::core::throttle).
    pub pressure: u8,
    /// The scrubber has found a damaged table file.
    pub is_damaged: bool,
}

/// Answers larger than this travel in parts of this size, in bytes: votes never wait behind them,
/// and no frame is larger than the peer protocol's bound.
pub(crate) const PART_BYTES: usize = 512 << 10;

/// A piece of a request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Piece {
    /// The request's connection, as its node numbers it.
    pub conn: ConnId,
    /// How many bytes come before it.
    pub at: u64,
    /// How many the request has.
    pub of: u64,
    pub data: Bytes,
}

/// A client's request on its way to another node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Forwarded {
    /// The connection, as the forwarding node numbers it.
    pub conn: ConnId,
    /// The request's number on it. That of a write is a whole
    /// [`Attempt`](crate::core::receipts::Attempt).
    pub seq: u64,
    /// Milliseconds until nobody waits any more.
    pub wait_ms: u64,
    /// What a read must see.
    pub consistency: Consistency,
    /// What is wanted.
    pub call: Call,
    /// Where its steps belong, if it is traced.
    pub trace: Option<Context>,
}

/// How the messages begin by which nodes know of each other that they live.
const HEARTBEAT: u8 = 1;
const RAFT: u8 = 2;
const BATCH: u8 = 20;

/// Whether a message says that a node lives. It goes before all others.
pub fn is_heartbeat(body: &[u8]) -> bool {
    body.first() == Some(&HEARTBEAT)
}

/// The step of a transaction that a message asks a shard to take, for tests that aim faults at it.
pub fn step_in_message(body: Bytes) -> Option<(ShardId, Step)> {
    match Message::decode(body).ok()? {
        Message::Forward {
            request: Forwarded { call: Call::TwoPhase { shard, step, .. }, .. },
            ..
        } => Some((shard, *step)),
        _ => None,
    }
}

/// A message between nodes in words, for traces.
pub fn describe_message(body: Bytes) -> String {
    match Message::decode(body) {
        Ok(Message::Chunk { shard, to, stream, number, data, .. }) => {
            format!("Chunk {number} of stream {stream} for {shard} {to}, {} bytes", data.len())
        }
        Ok(message) => format!("{message:?}"),
        Err(error) => error.to_string(),
    }
}

/// The body of a message between nodes, read and written again: what reading it understood, for
/// tests that feed it bytes of their own.
pub fn rewrite_message(body: Bytes) -> Result<Bytes, DecodeError> {
    Message::decode(body).map(|message| message.encode())
}

impl Message {
    /// The message as a frame's body.
    pub fn encode(&self) -> Bytes {
        let more = match self {
            Message::Forward { request: Forwarded { call: Call::Kv(batch), .. }, .. } => {
                batch.bytes()
            }
            Message::Raft { message, .. } => message.cost(),
            Message::Block(_, BlockMessage::Response(extent, Some(_))) => extent.length as usize,
            Message::Answered(Answer { result: Ok(Reply::Log(answer)), .. }, _) => {
                answer.bytes() + answer.bytes() / 8
            }
            _ => 0,
        };
        let mut out = Writer::with_capacity(128 + more);
        self.encode_to(&mut out);
        out.finish()
    }

    /// Begins a [`Message::Batch`]. Its messages follow, each with its length.
    pub fn begin_batch(out: &mut Writer) {
        out.u8(BATCH);
    }

    pub fn encode_to(&self, out: &mut Writer) {
        match self {
            Message::Liveness(message) => {
                out.u8(HEARTBEAT);
                message.encode(out);
            }
            Message::Raft { shard, kind, from, to, message } => {
                out.u8(RAFT);
                out.u64(shard.0);
                out.u8(kind_byte(*kind));
                out.u64(from.0);
                out.u64(to.0);
                message.encode(out);
            }
            Message::Forward { shard, term, request } => {
                out.u8(3);
                out.u64(shard.0);
                out.u64(term.0);
                out.u64(request.conn.0);
                out.u64(request.seq);
                out.u64(request.wait_ms);
                out.bool(request.consistency == Consistency::Eventual);
                encode_call(&request.call, out);
                if let Some(context) = &request.trace {
                    context.encode(out);
                }
            }
            Message::Answered(answer, at) => {
                out.u8(4);
                out.u64(answer.conn.0);
                out.u64(answer.seq);
                out.bool(answer.more);
                encode_result(&answer.result, out);
                if *at > Stamp(0) {
                    out.u64(at.0);
                }
            }
            Message::Part { conn, seq, last, data } => {
                out.u8(7);
                out.u64(conn.0);
                out.u64(*seq);
                out.bool(*last);
                out.bytes(data);
            }
            Message::Chunk { shard, from, to, stream, number, data } => {
                out.u8(5);
                for word in [shard.0, from.0, to.0, *stream, *number] {
                    out.u64(word);
                }
                out.bytes(data);
            }
            Message::ChunkAck { shard, to, stream, next } => {
                out.u8(6);
                for word in [shard.0, to.0, *stream, *next] {
                    out.u64(word);
                }
            }
            Message::DiskFull(full) => {
                out.u8(8);
                out.bool(*full);
            }
            Message::Directory { index, map } => {
                out.u8(9);
                out.u64(index.0);
                map.encode(out);
            }
            Message::Sessions(sessions) => {
                out.u8(10);
                out.u32(sessions.len() as u32);
                sessions.iter().for_each(|session| out.u64(*session));
            }
            Message::Forget { conn, seq } => {
                out.u8(11);
                out.u64(conn.0);
                out.option(*seq, Writer::u64);
            }
            Message::Ask { number, ask } => {
                out.u8(12);
                out.u64(*number);
                channels::encode_ask(ask, out);
            }
            Message::Sizes(sizes) => {
                out.u8(15);
                encode_sizes(sizes, out);
            }
            Message::Leads(leads) => {
                out.u8(14);
                encode_leads(leads, out);
            }
            Message::Piece(Piece { conn, at, of, data }) => {
                out.u8(16);
                [conn.0, *at, *of].into_iter().for_each(|word| out.u64(word));
                out.bytes(data);
            }
            Message::Invalid { conn, seq, at, reason } => {
                out.u8(17);
                [conn.0, *seq, at.0].into_iter().for_each(|word| out.u64(word));
                out.bytes(reason);
            }
            Message::Block(shard, message) => {
                out.u8(18);
                out.u64(shard.0);
                message.encode(out);
            }
            Message::Multicast(message) => {
                out.u8(19);
                message.encode(out);
            }
            Message::Unblock { conn, seq } => {
                out.u8(23);
                out.u64(conn.0);
                out.u64(*seq);
            }
            Message::Subscribers { reset, counts } => {
                out.u8(24);
                out.bool(*reset);
                channels::encode_counts(counts, out);
            }
            Message::AskSubscribers => out.u8(25),
            Message::Disk(state) => {
                out.u8(26);
                out.u8(state.pressure);
                out.bool(state.is_damaged);
            }
            Message::NoRoom { shard, replica } => {
                out.u8(27);
                out.u64(shard.0);
                out.u64(replica.0);
            }
            Message::Successor(replica) => {
                out.u8(28);
                out.u64(replica.0);
            }
            Message::ViewAbandoned(name) => {
                out.u8(29);
                out.u64(*name);
            }
            Message::Load(load) => {
                out.u8(21);
                load.encode(out);
            }
            Message::Shards(message) => {
                out.u8(22);
                message.encode(out);
            }
            Message::Batch(messages) => {
                Message::begin_batch(out);
                messages.iter().for_each(|message| out.nested(|out| message.encode_to(out)));
            }
            Message::Heard { number, heard } => {
                out.u8(13);
                out.u64(*number);
                channels::encode_heard(heard, out);
            }
        }
    }

    /// The inverse of [`Message::encode`].
    pub fn decode(body: Bytes) -> Result<Message, DecodeError> {
        let mut r = Reader::new(body);
        let message = match r.u8()? {
            HEARTBEAT => Message::Liveness(liveness::Message::decode(&mut r)?),
            RAFT => Message::Raft {
                shard: ShardId(r.u64()?),
                kind: kind_of(r.u8()?)?,
                from: ReplicaId(r.u64()?),
                to: ReplicaId(r.u64()?),
                message: raft::Message::decode(&mut r)?,
            },
            3 => Message::Forward {
                shard: ShardId(r.u64()?),
                term: Term(r.u64()?),
                request: Forwarded {
                    conn: ConnId(r.u64()?),
                    seq: r.u64()?,
                    wait_ms: r.u64()?,
                    consistency: match r.bool()? {
                        true => Consistency::Eventual,
                        false => Consistency::Strong,
                    },
                    call: decode_call(&mut r)?,
                    trace: match r.left() {
                        0 => None,
                        _ => Some(Context::decode(&mut r)?),
                    },
                },
            },
            4 => {
                let (conn, seq, more) = (ConnId(r.u64()?), r.u64()?, r.bool()?);
                let answer = Answer { conn, seq, more, result: decode_result(&mut r)? };
                let at = if r.left() > 0 { Stamp(r.u64()?) } else { Stamp(0) };
                Message::Answered(answer, at)
            }
            5 => Message::Chunk {
                shard: ShardId(r.u64()?),
                from: ReplicaId(r.u64()?),
                to: ReplicaId(r.u64()?),
                stream: r.u64()?,
                number: r.u64()?,
                data: r.bytes()?,
            },
            6 => Message::ChunkAck {
                shard: ShardId(r.u64()?),
                to: ReplicaId(r.u64()?),
                stream: r.u64()?,
                next: r.u64()?,
            },
            7 => Message::Part {
                conn: ConnId(r.u64()?),
                seq: r.u64()?,
                last: r.bool()?,
                data: r.bytes()?,
            },
            8 => Message::DiskFull(r.bool()?),
            9 => Message::Directory {
                index: Index(r.u64()?),
                map: Box::new(ClusterMap::decode(&mut r)?),
            },
            10 => {
                let count = r.count(8)?;
                Message::Sessions((0..count).map(|_| r.u64()).collect::<Result<_, _>>()?)
            }
            11 => Message::Forget { conn: ConnId(r.u64()?), seq: r.option(Reader::u64)? },
            12 => Message::Ask { number: r.u64()?, ask: channels::decode_ask(&mut r)? },
            13 => Message::Heard { number: r.u64()?, heard: channels::decode_heard(&mut r)? },
            14 => Message::Leads(decode_leads(&mut r)?),
            15 => Message::Sizes(decode_sizes(&mut r)?),
            16 => Message::Piece(Piece {
                conn: ConnId(r.u64()?),
                at: r.u64()?,
                of: r.u64()?,
                data: r.bytes()?,
            }),
            17 => Message::Invalid {
                conn: ConnId(r.u64()?),
                seq: r.u64()?,
                at: Stamp(r.u64()?),
                reason: r.bytes()?,
            },
            18 => Message::Block(ShardId(r.u64()?), BlockMessage::decode(&mut r)?),
            19 => Message::Multicast(multicast::Message::decode(&mut r)?),
            21 => Message::Load(NodeLoad::decode(&mut r)?),
            22 => Message::Shards(ShardsMessage::decode(&mut r)?),
            23 => Message::Unblock { conn: ConnId(r.u64()?), seq: r.u64()? },
            24 => {
                Message::Subscribers { reset: r.bool()?, counts: channels::decode_counts(&mut r)? }
            }
            25 => Message::AskSubscribers,
            26 => Message::Disk(DiskState { pressure: r.u8()?, is_damaged: r.bool()? }),
            27 => Message::NoRoom { shard: ShardId(r.u64()?), replica: ReplicaId(r.u64()?) },
            28 => Message::Successor(ReplicaId(r.u64()?)),
            29 => Message::ViewAbandoned(r.u64()?),
            BATCH => Message::Batch(decode_batch(&mut r)?),
            seen => return Err(DecodeError::unknown("peer message", seen)),
        };
        r.end()?;
        Ok(message)
    }
}

fn decode_batch(r: &mut Reader) -> Result<Vec<Message>, DecodeError> {
    let mut messages = Vec::new();
    while r.left() > 0 {
        let body = r.bytes()?;
        if body.first() != Some(&RAFT) {
            return Err(DecodeError::Invalid("batch: it may hold only Raft messages"));
        }
        messages.push(Message::decode(body)?);
    }
    Ok(messages)
}

fn encode_call(call: &Call, out: &mut Writer) {
    match call {
        Call::Kv(batch) => {
            out.u8(1);
            batch.encode(out);
        }
        Call::Once { session, number, batch } => {
            out.u8(2);
            out.u64(*session);
            out.u64(*number);
            batch.encode(out);
        }
        Call::Walk(walk) => {
            out.u8(3);
            walk.encode(out);
        }
        Call::SessionOpen { ttl_ms } => {
            out.u8(4);
            out.u64(*ttl_ms);
        }
        Call::SessionClose { session } => {
            out.u8(5);
            out.u64(*session);
        }
        Call::Status => out.u8(6),
        Call::HashMark => out.u8(7),
        Call::Transfer { shard, to } => {
            out.u8(8);
            out.u64(shard.0);
            out.option(*to, |out, to| out.u64(to.0));
        }
        Call::NodeReplace { node, incarnation } => {
            out.u8(9);
            out.u64(node.0);
            out.u64(incarnation.0);
        }
        Call::Register(record) => {
            out.u8(10);
            record.encode(out);
        }
        Call::Members(command) => {
            out.u8(14);
            command.encode(out);
        }
        Call::Id(command) => {
            out.u8(11);
            command.encode(out);
        }
        Call::Tree(call) => match &**call {
            tree::Call::Command(command) => {
                out.u8(12);
                command.encode(out);
            }
            tree::Call::Sync => out.u8(13),
            _ => unreachable!("every node reads its own replica of the tree"),
        },
        Call::LeaderlessStep(step) => {
            out.u8(15);
            step.encode(out);
        }
        Call::TwoPhase { shard, step, is_essential } => {
            out.u8(if *is_essential { 24 } else { 16 });
            out.u64(shard.0);
            step.encode(out);
        }
        Call::Mark { shard } => {
            out.u8(17);
            out.u64(shard.0);
        }
        Call::Inquiry(inquiry) => {
            let Inquiry { shard, term, conn, seq } = **inquiry;
            out.u8(19);
            [shard.0, term.0, conn.0, seq].into_iter().for_each(|word| out.u64(word));
        }
        Call::Log(call) => match &**call {
            log::Call::Write(log, write) => {
                out.u8(20);
                log.encode(out);
                write.encode(out);
            }
            log::Call::Query(log, query) => {
                out.u8(21);
                log.encode(out);
                query.encode(out);
            }
            log::Call::List(_) => unreachable!("every node has the map"),
        },
        Call::Ids { .. } => unreachable!("every node makes ids by itself"),
        Call::Watch(watch) => {
            out.u8(18);
            watch.encode(out);
        }
        Call::Channel(_) | Call::Token(_) => unreachable!("every node knows its own connections"),
        Call::Leaderless(ask) => match **ask {
            leaderless::Ask::Shards => out.u8(22),
            leaderless::Ask::Plan => out.u8(23),
            _ => unreachable!("every node works for its own clients"),
        },
    }
}

fn decode_call(r: &mut Reader) -> Result<Call, DecodeError> {
    Ok(match r.u8()? {
        1 => Call::Kv(Batch::decode(r)?),
        2 => Call::Once { session: r.u64()?, number: r.u64()?, batch: Batch::decode(r)? },
        3 => Call::Walk(WalkRequest::decode(r)?),
        4 => Call::SessionOpen { ttl_ms: r.u64()? },
        5 => Call::SessionClose { session: r.u64()? },
        6 => Call::Status,
        7 => Call::HashMark,
        8 => Call::Transfer { shard: ShardId(r.u64()?), to: r.option(|r| Ok(NodeId(r.u64()?)))? },
        9 => Call::NodeReplace { node: NodeId(r.u64()?), incarnation: Incarnation(r.u64()?) },
        10 => Call::Register(Box::new(state::meta::NodeRecord::decode(r)?)),
        11 => Call::Id(id::Command::decode(r)?),
        12 => Call::Tree(Box::new(tree::Call::Command(state::tree::Command::decode(r)?))),
        13 => Call::Tree(Box::new(tree::Call::Sync)),
        14 => Call::Members(Box::new(state::meta::Command::decode(r)?)),
        15 => Call::LeaderlessStep(Box::new(state::leaderless::Step::decode(r)?)),
        tag @ (16 | 24) => Call::TwoPhase {
            shard: ShardId(r.u64()?),
            step: Box::new(state::two_phase::Step::decode(r)?),
            is_essential: tag == 24,
        },
        17 => Call::Mark { shard: ShardId(r.u64()?) },
        18 => Call::Watch(Box::new(Watch::decode(r)?)),
        19 => Call::Inquiry(Box::new(Inquiry {
            shard: ShardId(r.u64()?),
            term: Term(r.u64()?),
            conn: ConnId(r.u64()?),
            seq: r.u64()?,
        })),
        20 => Call::Log(Box::new(log::Call::Write(Codec::decode(r)?, Codec::decode(r)?))),
        21 => Call::Log(Box::new(log::Call::Query(Codec::decode(r)?, Codec::decode(r)?))),
        22 => Call::Leaderless(Box::new(leaderless::Ask::Shards)),
        23 => Call::Leaderless(Box::new(leaderless::Ask::Plan)),
        seen => return Err(DecodeError::unknown("call", seen)),
    })
}

pub(crate) fn encode_result(result: &Result<Reply, Failure>, out: &mut Writer) {
    match result {
        Ok(Reply::Kv(outcome)) => {
            out.u8(1);
            outcome.encode(out);
        }
        Ok(Reply::Walk(reply)) => {
            out.u8(2);
            reply.encode(out);
        }
        Ok(Reply::Session(session)) => {
            out.u8(4);
            out.u64(*session);
        }
        Ok(Reply::Done) => out.u8(5),
        Ok(Reply::Index(index)) => {
            out.u8(6);
            out.u64(index.0);
        }
        Ok(Reply::Node(node)) => {
            out.u8(10);
            out.u64(node.0);
        }
        Ok(Reply::Id(answer)) => {
            out.u8(8);
            answer.encode(out);
        }
        Ok(Reply::Tree(reply)) => {
            let tree::Reply::Logged { at, answer } = &**reply else {
                unreachable!("every node reads its own replica of the tree")
            };
            out.u8(9);
            out.u64(*at);
            out.option(answer.as_ref(), |out, answer| answer.encode(out));
        }
        Ok(Reply::Watch(seen)) => {
            out.u8(11);
            seen.encode(out);
        }
        Ok(Reply::Notice(Notice::Blocked(args))) => {
            out.u8(12);
            out.u32(args.len() as u32);
            args.iter().for_each(|arg| out.bytes(arg));
        }
        Ok(Reply::Notice(Notice::NoReceipt { index, retained_ns })) => {
            out.u8(13);
            out.u64(index.0);
            out.u64(*retained_ns);
        }
        Ok(Reply::Log(answer)) => {
            out.u8(14);
            answer.encode(out);
        }
        // These are never forwarded: every node answers for itself.
        Ok(
            Reply::Status(_) | Reply::Ids(_) | Reply::Channel(_) | Reply::Token(_) | Reply::Logs(_),
        ) => out.u8(5),
        Err(failure) => {
            out.u8(7);
            encode_failure(failure, out);
        }
    }
}

pub(crate) fn decode_result(r: &mut Reader) -> Result<Result<Reply, Failure>, DecodeError> {
    Ok(match r.u8()? {
        1 => Ok(Reply::Kv(Outcome::decode(r)?)),
        2 => Ok(Reply::Walk(WalkReply::decode(r)?)),
        4 => Ok(Reply::Session(r.u64()?)),
        5 => Ok(Reply::Done),
        6 => Ok(Reply::Index(Index(r.u64()?))),
        7 => Err(decode_failure(r)?),
        8 => Ok(Reply::Id(Box::new(id::Answer::decode(r)?))),
        9 => {
            let (at, answer) = (r.u64()?, r.option(state::tree::Answer::decode)?);
            Ok(Reply::Tree(Box::new(tree::Reply::Logged { at, answer })))
        }
        10 => Ok(Reply::Node(NodeId(r.u64()?))),
        11 => Ok(Reply::Watch(Box::new(Seen::decode(r)?))),
        12 => {
            let args = (0..r.count(4)?).map(|_| r.bytes()).collect::<Result<_, _>>()?;
            Ok(Reply::Notice(Notice::Blocked(args)))
        }
        13 => {
            Ok(Reply::Notice(Notice::NoReceipt { index: Index(r.u64()?), retained_ns: r.u64()? }))
        }
        14 => Ok(Reply::Log(Box::new(Codec::decode(r)?))),
        seen => return Err(DecodeError::unknown("answer", seen)),
    })
}
