//! Buckets without a leader. The node that a client is connected to coordinates its request,
//! whichever nodes have the key.
//!
//! A key's replicas are on the first nodes of a hash ring. Each node stores its replicas in its local
//! shard, and gets a client's operation as a request to that shard.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `quorum` | reads and writes with R and W replicas, and version vectors |
//! | `paxos` | buckets whose replicas agree on every change |
//! | `scan` | `SCAN`, `KEYS`, `DBSIZE` and `RANDOMKEY` |
//! | `sizes` | the bytes of a bucket |
//! | `joins` | one answer for a request about several keys |
//! | `anti_entropy` | makes replicas equal, moves them to their owners and deletes tombstones |
//! | `handover` | which nodes may still hold keys after the ring has changed |
//! | `cleanup` | deletes what a dropped bucket has left |

mod anti_entropy;
mod cleanup;
mod handover;
mod joins;
mod paxos;
mod quorum;
mod scan;
mod sizes;

use super::Context;
use super::context::NodeRequest;
use crate::core::Origin;
use crate::core::shard_ids::local_shard;
use crate::router::Place;
use algorithms::paxos::Ballot;
use api::leaderless::Quorum;
use api::{Call, Reply, Request};
use base::{Bytes, Failure, Key, Membership, Mono, NodeId, ReplicaId};
use state::ShardKind;
use state::kv::scan::{SnapshotStep, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use state::leaderless::{Parts, Step, merkle};
use state::meta::BucketRecord;
use std::time::Duration;

pub(super) const NO_BUCKET: &str = "ERR there is no such bucket; `underpin bucket list` shows them";

/// How long a replica may take to answer before another one is asked as well.
const PATIENCE: Duration = Duration::from_millis(200);
/// How long a request waits for nodes that are just starting, before it fails for lack of a quorum.
const STARTING: Duration = Duration::from_secs(2);
/// How long a request to a node may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The tasks of leaderless buckets.
#[derive(Debug, Default)]
pub(crate) struct Leaderless {
    quorums: quorum::Quorums,
    proposer: paxos::Proposer,
    scans: scan::Scans,
    sizes: sizes::Sizes,
    anti_entropy: anti_entropy::AntiEntropy,
    handover: handover::Handover,
    cleanup: cleanup::Cleanup,
}

/// The purpose of a request to one node's local shard.
#[derive(Debug)]
pub(super) enum NodePurpose {
    /// A page of checksums or tombstones, some of which may belong to a dropped bucket.
    Leftovers,
    /// A client's operation, and its round.
    Work(u64, u32),
    /// What a former owner has of an operation's key.
    Former(u64),
    /// How many keys a node holds of each part.
    Count(u64),
    AntiEntropy(anti_entropy::Purpose),
    Paxos(u64, Ballot, paxos::Question),
    /// A page of a client's scan, and its round.
    Page(u64, u32),
    /// How many bytes a node has of a bucket.
    Size(u64),
    /// The keys that a member has of a Paxos bucket that moves.
    Keys(u64),
    /// A client wants to know how many keys this node holds.
    StoredReplica(Origin),
    /// A client reads from a node's part of a snapshot.
    SnapshotRead(Origin),
    /// Nobody waits for the answer.
    Nothing,
}

/// What a node has answered.
enum Heard {
    Answers(Vec<Answer>),
    Walk(WalkReply),
}

impl Leaderless {
    /// Executes a client's operation.
    pub fn execute(
        &mut self,
        cx: &mut Context,
        request: &Request,
        (bucket, op): (Bucket, Op),
        quorum: Quorum,
    ) {
        let origin = Origin::Client(request.conn, request.seq);
        let is_paxos = state::leaderless::agrees(bucket);
        let parts = if is_paxos { Parts::agreed(op) } else { Parts::of(op) };
        match (find_bucket(cx, bucket), parts.and_then(Parts::fitting)) {
            (None, _) => reply(cx, origin, Answer::Error(NO_BUCKET.into())),
            (_, Err(wrong)) => reply(cx, origin, Answer::Error(wrong.into_bytes())),
            (_, Ok(parts)) if parts.ops.is_empty() => reply(cx, origin, parts.join.of(Vec::new())),
            (Some(record), Ok(parts)) => {
                if parts.writes {
                    cx.router.clients.went(request, Place::Logged(None));
                }
                let client = (origin, request.deadline);
                match is_paxos {
                    true => self.proposer.begin(cx, client, &record, (parts.ops, parts.join)),
                    false => self.quorums.begin(cx, client, &record, parts, quorum),
                }
            }
        }
    }

    pub fn scan(
        &mut self,
        cx: &mut Context,
        (origin, until): (Origin, Mono),
        request: WalkRequest,
    ) {
        match find_bucket(cx, request.bucket) {
            Some(record) if matches!(request.walk, Walk::Sizes(_)) => {
                self.sizes.begin(cx, (origin, until), &record);
            }
            Some(record) => self.scans.begin(cx, (origin, until), &record, request.walk),
            None => reply(cx, origin, Answer::Error(NO_BUCKET.into())),
        }
    }

    /// A node has answered a request, or cannot.
    pub fn answered(&mut self, cx: &mut Context, seq: u64, result: Result<Reply, Failure>) {
        let Some(NodeRequest { to, purpose, .. }) = cx.end_node_request(seq) else { return };
        let result = result.and_then(|reply| match reply {
            Reply::Kv(Outcome::Answers(answers)) => Ok(Heard::Answers(answers)),
            Reply::Walk(reply) => Ok(Heard::Walk(reply)),
            _ => Err(Failure::Unknown),
        });
        match purpose {
            NodePurpose::Work(id, round) => self.quorums.answered(cx, (id, round), to, result),
            NodePurpose::Former(id) => self.quorums.former_answered(cx, id, to, result),
            NodePurpose::Count(id) => self.handover.counted(cx, id, to, result),
            NodePurpose::AntiEntropy(purpose) => {
                self.anti_entropy.answered(cx, to, purpose, result)
            }
            NodePurpose::Paxos(id, ballot, it) => {
                self.proposer.answered(cx, (id, ballot, it), to, result)
            }
            NodePurpose::Page(id, round) => self.scans.answered(cx, (id, round), to, result),
            NodePurpose::Size(id) => self.sizes.answered(cx, id, result),
            NodePurpose::Leftovers => self.cleanup.answered(cx, result),
            NodePurpose::Keys(number) => self.proposer.keys_told(cx, number, result),
            NodePurpose::StoredReplica(origin) => {
                let answer = result.map(|heard| Answer::Integer(anti_entropy::count(heard) as i64));
                let reply = answer.map(|answer| Reply::Kv(Outcome::Answers(vec![answer])));
                cx.core.reply(origin, reply);
            }
            NodePurpose::SnapshotRead(origin) => {
                let reply = result.map(|heard| match heard {
                    Heard::Walk(reply) => Reply::Walk(reply),
                    Heard::Answers(answers) => Reply::Kv(Outcome::Answers(answers)),
                });
                // Its views are lost with a node, whatever becomes of that.
                cx.core.reply(origin, Ok(reply.unwrap_or(Reply::Walk(WalkReply::Count(0)))));
            }
            NodePurpose::Nothing => {}
        }
    }

    /// When a Paxos round is next retried.
    pub fn deadline(&self) -> Option<Mono> {
        self.proposer.deadline()
    }

    pub fn tick(&mut self, cx: &mut Context) {
        self.proposer.retry_due(cx);
    }

    /// Called every housekeeping period.
    pub fn tend(&mut self, cx: &mut Context) {
        self.cleanup.tend(cx);
        self.quorums.restart_stalled(cx);
        self.scans.restart_stalled(cx);
        self.quorums.tend(cx);
        let now = cx.core.now.mono;
        self.fail(cx, |request| request.until <= now);
        self.proposer.tend(cx);
        self.handover.tend(cx);
        self.anti_entropy.tend(cx);
    }

    pub fn map_changed(&mut self, cx: &mut Context) {
        self.handover.follow_ring(cx);
    }

    pub fn link_down(&mut self, cx: &mut Context, node: NodeId) {
        self.fail(cx, |request| request.to == node);
    }

    fn fail(&mut self, cx: &mut Context, matches: impl Fn(&NodeRequest) -> bool) {
        for seq in cx.find_node_requests(matches) {
            self.answered(cx, seq, Err(Failure::Unknown));
        }
    }
}

/// Creates this node's local shard once a bucket needs it.
pub(crate) fn create_local_shard(cx: &mut Context) {
    let (id, map) = (local_shard(cx.core.me), &cx.cluster.map);
    if !map.buckets.is_empty() && !cx.store.replicas.contains_key(&id) && !cx.core.stopping {
        let replica = ReplicaId(cx.core.identity.incarnation.0);
        let membership = Membership::of_voters([(replica, cx.core.me)]);
        cx.store.create_replica(cx.core, map, (id, ShardKind::Kv), replica, membership);
    }
}

/// Tells a client how many keys of a bucket this node holds.
pub(crate) fn count_held(cx: &mut Context, (origin, until): (Origin, Mono), bucket: Bucket) {
    let names = (0..merkle::PARTS).map(|part| merkle::part_name(bucket, part)).collect();
    let call = Call::Kv(Batch::one(merkle::BUCKET, Op::GetMany(names)));
    cx.send_to_node(cx.core.me, until, call, NodePurpose::StoredReplica(origin));
}

/// Reads from the views that a node has opened for a snapshot of all shards.
pub(crate) fn read_view(
    cx: &mut Context,
    (origin, until): (Origin, Mono),
    node: NodeId,
    request: WalkRequest,
) {
    if cx.cluster.map.nodes.contains_key(&node) {
        cx.send_to_node(node, until, Call::Walk(request), NodePurpose::SnapshotRead(origin));
    } else {
        cx.core.reply(origin, Ok(Reply::Walk(WalkReply::Count(0))));
    }
}

/// Closes those views.
pub(super) fn close_view(cx: &mut Context, node: NodeId, view: u64) {
    let walk = Walk::Snapshot { view, step: SnapshotStep::End };
    let call = Call::Walk(WalkRequest { bucket: Bucket(0), walk });
    cx.send_to_node(node, cx.core.now.mono + TIMEOUT, call, NodePurpose::Nothing);
}

/// Gives a replica the versions that it lacks. If that fails, anti-entropy does it later.
fn repair(cx: &mut Context, to: NodeId, bucket: Bucket, key: &Key, versions: Bytes) {
    let step = Box::new(Step::Merge { node: 0, bucket, key: key.clone(), versions });
    cx.send_to_node(
        to,
        cx.core.now.mono + TIMEOUT,
        Call::LeaderlessStep(step),
        NodePurpose::Nothing,
    );
}

fn find_bucket(cx: &Context, bucket: Bucket) -> Option<BucketRecord> {
    cx.cluster.map.buckets.get(&bucket.0).filter(|record| !record.name.is_empty()).cloned()
}

fn reply(cx: &mut Context, origin: Origin, answer: Answer) {
    cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(vec![answer]))));
}

/// Whether a replica did not take in what it was given.
fn refuses(answers: &[Answer]) -> bool {
    answers.iter().any(|answer| matches!(answer, Answer::Error(_)))
}
