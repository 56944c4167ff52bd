//! Reads and writes of a leaderless bucket, with R and W replicas.
//!
//! ```text
//! GET   R requests at once; when all have answered, what they hold together is the answer,
//!       and a replica that lacks some of it is given that
//! SET   R - 1 requests ask what other replicas hold, so that a write replaces what was written before it;
//!       then one request to a node that has a replica: it makes the write's dot (`algorithms::versions`);
//!       then requests to the others, with all that it holds; W replicas, its own included, are an answer
//! ```
//!
//! If a node is not heard of, the next one on the ring stands in for it. So either side of a network partition
//! takes writes, as long as it has W nodes at all. What stands in the wrong place, or differs, anti-entropy puts
//! right. While that follows a change of the ring, those who held a key are asked first (`handover`).

use super::joins::Joins;
use super::{Context, Heard, NodePurpose, PATIENCE, STARTING, TIMEOUT, refuses, repair};
use crate::core::Origin;
use algorithms::versions::Versions;
use api::Call;
use api::leaderless::Quorum;
use base::{Bytes, Failure, Key, Mono, NodeId, NotDone};
use state::kv::{Answer, Batch, Bucket, Op};
use state::leaderless::{Parts, Step, merkle};
use state::meta::BucketRecord;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a request waits for those who held its key before.
const FORMER: Duration = Duration::from_secs(1);

/// The operations in progress.
#[derive(Debug, Default)]
pub(super) struct Quorums {
    works: BTreeMap<u64, Work>,
    joins: Joins,
}

/// An operation on one key.
#[derive(Debug)]
struct Work {
    /// The request, and which part of it this is.
    asked: (u64, usize),
    bucket: Bucket,
    key: Key,
    op: Op,
    /// Nodes that were not asked yet, best first.
    left: Vec<NodeId>,
    /// Nodes that could do nothing yet, such as those that have just heard of their first bucket. They are told
    /// what was written in a moment.
    refused: Vec<NodeId>,
    /// Those who may have held it before its owners, and have not said what.
    former: Vec<NodeId>,
    /// What the others of them hold.
    inherited: Versions,
    /// How many replicas must answer a read.
    reads: usize,
    /// How many must answer in all.
    quorum: usize,
    /// How many have.
    heard: usize,
    /// How many there should be.
    copies: usize,
    since: Mono,
    until: Mono,
    /// Nobody is left to ask: it is retried in a moment.
    stalled: bool,
    stage: Stage,
    /// How often its stage has changed.
    round: u32,
}

#[derive(Debug)]
enum Stage {
    /// What the replicas hold that have answered.
    Reads(Vec<(NodeId, Versions)>),
    /// The same, before one that is kept for it executes a write.
    Looks(Vec<(NodeId, Versions)>),
    /// One replica executes it, on top of this.
    Decides(Bytes),
    /// The others are told all that it holds.
    Spreads(Answer, Bytes),
}

impl Quorums {
    pub(super) fn begin(
        &mut self,
        cx: &mut Context,
        (origin, deadline): (Origin, Mono),
        record: &BucketRecord,
        parts: Parts,
        quorum: Quorum,
    ) {
        let Quorum { read, write } = quorum;
        let (wanted, usual) = match parts.writes {
            true => (write, record.write),
            false => (read, record.read),
        };
        // A small cluster has fewer replicas than it would like.
        let copies = usize::from(record.copies).min(cx.cluster.map.active().count().max(1));
        let quorum = usize::from(if wanted == 0 { usual } else { wanted }).min(copies);
        let reads = usize::from(if read == 0 { record.read } else { read }).min(copies);
        let nodes: Vec<Vec<NodeId>> = parts
            .ops
            .iter()
            .map(|(key, _)| cx.cluster.candidates(cx.core, merkle::part(key), copies))
            .collect();
        if nodes.iter().any(|nodes| nodes.len() < quorum) {
            return cx.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        let writes = parts.writes;
        let number = self.joins.begin(cx, origin, parts.join, writes, parts.ops.len());
        let now = cx.core.now.mono;
        for (at, ((key, op), left)) in parts.ops.into_iter().zip(nodes).enumerate() {
            let looked = Vec::new();
            let stage = if writes { Stage::Looks(looked) } else { Stage::Reads(looked) };
            let (bucket, part) = (Bucket(record.number), merkle::part(&key));
            let work = Work {
                asked: (number, at),
                bucket,
                former: cx.cluster.former_owners(cx.core, bucket, part..=part),
                inherited: Versions::default(),
                key,
                op,
                left,
                refused: Vec::new(),
                reads,
                quorum,
                heard: 0,
                copies,
                since: now,
                until: deadline.min(now + TIMEOUT),
                stalled: false,
                stage,
                round: 0,
            };
            let id = cx.next_node_request_id();
            self.works.insert(id, work);
            self.begin_work(cx, id);
        }
    }

    fn begin_work(&mut self, cx: &mut Context, id: u64) {
        let Some(work) = self.works.get(&id) else { return };
        let (reads, quorum) = (work.reads, work.quorum);
        match work.stage {
            // First, since they forget a replica only when the owners have it.
            _ if !work.former.is_empty() => {
                let call = Call::Kv(Batch::one(work.bucket, Op::Get(work.key.clone())));
                let until = work.since + FORMER;
                for node in work.former.clone() {
                    cx.send_to_node(node, until, call.clone(), NodePurpose::Former(id));
                }
            }
            Stage::Looks(_) if reads == 1 => self.decide(cx, id, work.inherited.encode()),
            Stage::Looks(_) => (1..reads).for_each(|_| self.read_one_more(cx, id)),
            _ => (0..quorum).for_each(|_| self.read_one_more(cx, id)),
        }
    }

    pub(super) fn former_answered(
        &mut self,
        cx: &mut Context,
        id: u64,
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        let Some(work) = self.works.get_mut(&id) else { return };
        if let Ok(Heard::Answers(answers)) = result {
            work.inherited.merge(&held(answers.into_iter().next()));
        }
        work.former.retain(|node| *node != from);
        if work.former.is_empty() {
            self.begin_work(cx, id);
        }
    }

    /// Nobody is left to ask, and nothing was done: those that start may be there in a moment.
    pub(super) fn restart_stalled(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let stalled = self.works.iter().filter(|(_, work)| work.stalled);
        for id in stalled.map(|(id, _)| *id).collect::<Vec<_>>() {
            // It may have failed with another key of its request.
            let Some(work) = self.works.get(&id) else { continue };
            if now >= work.since + STARTING {
                self.fail_work(cx, id, Failure::NotDone(NotDone::NoQuorum));
                continue;
            }
            let left = cx.cluster.candidates(cx.core, merkle::part(&work.key), work.copies);
            let Some(work) = self.works.get_mut(&id) else { continue };
            (work.left, work.stalled) = (left, false);
            work.refused.clear();
            work.round += 1;
            work.stage = match work.stage {
                Stage::Reads(_) => Stage::Reads(Vec::new()),
                _ => Stage::Looks(Vec::new()),
            };
            self.begin_work(cx, id);
        }
    }

    /// One more replica is asked what it holds.
    fn read_one_more(&mut self, cx: &mut Context, id: u64) {
        let Some(work) = self.works.get_mut(&id) else { return };
        // The first is kept for the write itself.
        let first = usize::from(matches!(work.stage, Stage::Looks(_)));
        if work.left.len() <= first {
            work.stalled = true;
            return;
        }
        let (to, until, round) = (work.left.remove(first), work.until, work.round);
        let call = Call::Kv(Batch::one(work.bucket, Op::Get(work.key.clone())));
        cx.send_to_node(to, until, call, NodePurpose::Work(id, round));
    }

    /// The next replica is to execute the operation, on top of what others hold; nobody did yet.
    fn decide(&mut self, cx: &mut Context, id: u64, seen: Bytes) {
        let Some(work) = self.works.get_mut(&id) else { return };
        if work.left.is_empty() {
            work.stalled = true;
            return;
        }
        let (to, until) = (work.left.remove(0), work.until);
        work.stage = Stage::Decides(seen.clone());
        // From here on it may be done, and must not be retried.
        work.stalled = false;
        work.round += 1;
        let purpose = NodePurpose::Work(id, work.round);
        let batch = Batch::one(work.bucket, work.op.clone());
        let call = Call::LeaderlessStep(Box::new(Step::Do { node: 0, seen, batch }));
        cx.send_to_node(to, until, call, purpose);
    }

    pub(super) fn answered(
        &mut self,
        cx: &mut Context,
        (id, round): (u64, u32),
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        // What a replica held is no answer to what it was told to do since.
        let work = self.works.get_mut(&id).filter(|work| work.round == round);
        let Some(work) = work else { return };
        let answers = match result {
            Ok(Heard::Answers(answers)) => answers,
            Ok(Heard::Walk(_)) => return,
            Err(failure) => {
                if matches!(failure, Failure::NotDone(_)) {
                    work.refused.push(from);
                }
                return match (&work.stage, failure) {
                    (Stage::Reads(_) | Stage::Looks(_), _) => self.read_one_more(cx, id),
                    (Stage::Decides(seen), Failure::NotDone(_)) => {
                        let seen = seen.clone();
                        self.decide(cx, id, seen);
                    }
                    (Stage::Decides(_), failure) => self.fail_work(cx, id, failure),
                    (Stage::Spreads(..), _) => self.tell_one_more(cx, id),
                };
            }
        };
        match &mut work.stage {
            // It was asked twice.
            Stage::Reads(copies) | Stage::Looks(copies)
                if copies.iter().any(|(node, _)| *node == from) => {}
            Stage::Reads(copies) => {
                copies.push((from, held(answers.into_iter().next())));
                if copies.len() == work.quorum {
                    self.finish_read(cx, id);
                }
            }
            Stage::Looks(copies) => {
                copies.push((from, held(answers.into_iter().next())));
                if copies.len() + 1 == work.reads {
                    let mut all = work.inherited.clone();
                    copies.iter().for_each(|(_, versions)| all.merge(versions));
                    // They may be told what was written.
                    let asked: Vec<NodeId> = copies.iter().map(|(node, _)| *node).collect();
                    let place = work.left.len().min(1);
                    work.left.splice(place..place, asked);
                    self.decide(cx, id, all.encode());
                }
            }
            Stage::Decides(_) => self.spread(cx, id, answers),
            Stage::Spreads(..) if refuses(&answers) => self.tell_one_more(cx, id),
            Stage::Spreads(..) => {
                work.heard += 1;
                if work.heard >= work.quorum {
                    self.finish_write(cx, id);
                }
            }
        }
    }

    fn finish_read(&mut self, cx: &mut Context, id: u64) {
        let Some(work) = self.works.remove(&id) else { return };
        let Stage::Reads(copies) = work.stage else { return };
        let mut all = work.inherited;
        copies.iter().for_each(|(_, versions)| all.merge(versions));
        let now_ms = cx.core.now.wall.0 / base::time::MILLISECOND;
        let answer = state::leaderless::read(&work.op, &all, now_ms);
        // Whoever lacks something is given it: the next read may ask only there.
        for (node, _) in copies.iter().filter(|(_, versions)| *versions != all) {
            repair(cx, *node, work.bucket, &work.key, all.encode());
        }
        self.joins.answered(cx, work.asked, answer);
    }

    /// One replica has executed the operation: the others are told all that it holds now.
    fn spread(&mut self, cx: &mut Context, id: u64, answers: Vec<Answer>) {
        let mut answers = answers.into_iter();
        let (answer, versions) = (answers.next().unwrap_or(Answer::Nil), answers.next());
        let Some(work) = self.works.get_mut(&id) else { return };
        let Some(Answer::Bytes(versions)) = versions else {
            let asked = work.asked;
            self.works.remove(&id);
            return self.joins.answered(cx, asked, answer);
        };
        work.heard = 1;
        let others = work.copies - 1;
        work.stage = Stage::Spreads(answer, versions);
        work.round += 1;
        // The client need not wait for those beyond its quorum.
        (0..others).for_each(|_| self.tell_one_more(cx, id));
        if self.works.get(&id).is_some_and(|work| work.heard >= work.quorum) {
            self.finish_write(cx, id);
        }
    }

    /// One more replica is told what was written; the next one stands in for one that can't be reached.
    fn tell_one_more(&mut self, cx: &mut Context, id: u64) {
        let Some(work) = self.works.get_mut(&id).filter(|work| !work.left.is_empty()) else {
            return;
        };
        let Stage::Spreads(_, versions) = &work.stage else { return };
        let (bucket, key, versions) = (work.bucket, work.key.clone(), versions.clone());
        let (to, until, round) = (work.left.remove(0), work.until, work.round);
        let step = Step::Merge { node: 0, bucket, key, versions };
        cx.send_to_node(
            to,
            until,
            Call::LeaderlessStep(Box::new(step)),
            NodePurpose::Work(id, round),
        );
    }

    /// Those that could do nothing are told what was written.
    fn tell_refused(&mut self, cx: &mut Context) {
        let spreads = |work: &Work| matches!(work.stage, Stage::Spreads(..));
        let refused = self.works.iter_mut();
        let refused = refused.filter(|(_, work)| spreads(work) && !work.refused.is_empty());
        let again = refused.map(|(id, work)| {
            let count = work.refused.len();
            work.left.append(&mut work.refused);
            (*id, count)
        });
        for (id, count) in again.collect::<Vec<_>>() {
            (0..count).for_each(|_| self.tell_one_more(cx, id));
        }
    }

    fn finish_write(&mut self, cx: &mut Context, id: u64) {
        let Some(work) = self.works.remove(&id) else { return };
        if let Stage::Spreads(answer, _) = work.stage {
            self.joins.answered(cx, work.asked, answer);
        }
    }

    fn fail_work(&mut self, cx: &mut Context, id: u64, failure: Failure) {
        if let Some(work) = self.works.remove(&id) {
            self.works.retain(|_, other| other.asked.0 != work.asked.0);
            self.joins.fail(cx, work.asked.0, failure);
        }
    }

    /// Asks further replicas for the operations that are slow, and fails those that are late.
    pub(super) fn tend(&mut self, cx: &mut Context) {
        self.tell_refused(cx);
        let now = cx.core.now.mono;
        let slow = |work: &&Work| looks(&work.stage) && now >= work.since + PATIENCE;
        let slow = self.works.iter().filter(|(_, it)| it.former.is_empty() && slow(it));
        let slow: Vec<u64> = slow.map(|(id, _)| *id).collect();
        slow.into_iter().for_each(|id| self.read_one_more(cx, id));
        let late = self.works.iter().filter(|(_, work)| work.until <= now);
        let late: Vec<(u64, bool)> = late.map(|(id, work)| (*id, looks(&work.stage))).collect();
        for (id, reads) in late {
            let failure = match reads {
                true => Failure::NotDone(NotDone::Deadline),
                false => Failure::Unknown,
            };
            self.fail_work(cx, id, failure);
        }
    }
}

fn looks(stage: &Stage) -> bool {
    matches!(stage, Stage::Reads(_) | Stage::Looks(_))
}

/// What a replica holds, by a node's answer; one that can't be read is as good as none.
fn held(answer: Option<Answer>) -> Versions {
    let Some(Answer::Bytes(value)) = answer else { return Versions::default() };
    let held = state::leaderless::StoredReplica::read(value);
    held.and_then(|held| Versions::decode(held.versions)).unwrap_or_default()
}
