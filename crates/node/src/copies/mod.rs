//! Buckets without a leader: the node that a client is connected to works for it, whichever nodes have the
//! key.
//!
//! A key's copies are on the first nodes of a ring ([`protocols::ring`]) from its hash on. Each node has its
//! own in a shard of its own (`own`), and hears of a client's operation as a request to that shard, a *leg*:
//!
//! ```text
//! GET   R legs at once; when all have answered, what they hold together is the answer,
//!       and a copy that lacks some of it is given that
//! SET   R - 1 legs ask what other copies hold, so that a write replaces what was written before it;
//!       then one leg to a node that has a copy: it makes the write's dot (`protocols::versions`);
//!       then legs to the others, with all that it holds; W copies, its own included, are an answer
//! ```
//!
//! If a node is not heard of, the next one on the ring stands in for it. So either side of a cut network
//! takes writes, as long as it has W nodes at all. What stands in the wrong place, or differs, `agree` puts
//! right. While that follows a change of the ring, those who held a key are asked first (`handover`).

mod agree;
mod dropped;
mod handover;
mod own;
mod registers;
mod sought;
mod walk;

use crate::clients::Place;
use crate::control::SLICES_LEVEL;
use crate::core::Origin;
use crate::node::Node;
use crate::peer::{Forwarded, Message};
use agree::Agree;
use api::copies::{Ask, Quorum};
use api::{Call, Consistency, Reply, Request};
use base::{Bytes, ConnId, Failure, Index, Key, Mono, NodeId, NotDone, Refusal, Term};
pub use own::is_own;
pub(crate) use own::shard_of;
use protocols::paxos::Ballot;
use protocols::ring::Ring;
use protocols::versions::Versions;
use registers::{Question, Registers};
use sought::{About, Sought};
use state::copies::{Join, Parts, Step, sums};
use state::kv::scan::{Moment, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use state::meta::BucketRecord;
use std::collections::BTreeMap;
use std::time::Duration;

/// The connection of a node's own legs; no client has it.
pub(crate) const CONN: ConnId = ConnId(u64::MAX - 2);

/// Points of a node on the ring. All nodes must agree on it.
const POINTS: u32 = 128;
/// How long a copy may take to answer before another one is asked as well.
const PATIENCE: Duration = Duration::from_millis(200);
/// How long a request waits for those who held its key before.
const FORMER: Duration = Duration::from_secs(1);
/// How long a request waits for nodes that are just starting, until it is told that there are too few.
const STARTING: Duration = Duration::from_secs(2);
/// How long legs are waited for when the client has its answer.
const LEG: Duration = Duration::from_secs(5);

/// What a node does for clients of such buckets.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    asked: BTreeMap<u64, Asked>,
    works: BTreeMap<u64, Work>,
    legs: BTreeMap<u64, Leg>,
    next: u64,
    /// As of an index of the cluster's map.
    ring: Option<(Index, Ring)>,
    agree: Agree,
    handover: handover::Handover,
    walks: BTreeMap<u64, walk::Stroll>,
    registers: Registers,
    dropped: dropped::Dropped,
    sought: BTreeMap<u64, Sought>,
}

/// A client's request, which may be about several keys.
#[derive(Debug)]
struct Asked {
    origin: Origin,
    join: Join,
    writes: bool,
    answers: Vec<Option<Answer>>,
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
    /// Those who may have held it before its homes, and have not said what.
    former: Vec<NodeId>,
    /// What the others of them hold.
    inherited: Versions,
    /// How many copies must answer a read.
    reads: usize,
    /// How many must answer in all.
    quorum: usize,
    /// How many have.
    heard: usize,
    /// How many there should be.
    copies: usize,
    since: Mono,
    until: Mono,
    /// Nobody is left to ask: it begins anew in a moment.
    stalled: bool,
    stage: Stage,
    /// How often its stage has changed.
    round: u32,
}

#[derive(Debug)]
enum Stage {
    /// What the copies hold that have answered.
    Reads(Vec<(NodeId, Versions)>),
    /// The same, before one that is kept for it carries a write out.
    Looks(Vec<(NodeId, Versions)>),
    /// One copy carries it out, on top of this.
    Decides(Bytes),
    /// The others are told all that it holds.
    Spreads(Answer, Bytes),
}

/// A request to one node's own shard.
#[derive(Debug)]
struct Leg {
    to: NodeId,
    until: Mono,
    purpose: Purpose,
}

#[derive(Debug)]
enum Purpose {
    /// A page of sums or graves, of which some may be a dropped bucket's.
    Leftovers,
    /// A client's request, and how far it was.
    Work(u64, u32),
    /// What a former holder has of its key.
    Former(u64),
    /// How many keys a node holds of each part.
    Count(u64),
    Agree(agree::Purpose),
    /// A try to have copies agree.
    Try(u64, Ballot, Question),
    /// A page of a client's walk, and in which round it was asked for.
    Page(u64, u32),
    /// Which keys a member has of a bucket that moves.
    Keys(u64),
    /// A client wants to know how many copies this node holds.
    Held(Origin),
    /// A client wants something of a moment.
    Of(Origin),
    /// Nobody waits.
    Gift,
}

impl Copies {
    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Whether an answer of another node is for a leg that is under way.
    pub fn wants(&self, leg: u64) -> bool {
        self.legs.contains_key(&leg)
    }
}

impl Node {
    // ---- where copies are

    /// The nodes of a part's keys: those that should have copies first, then those that stand in for them.
    fn places(&mut self, part: u16) -> Vec<NodeId> {
        let Node { copies, map, map_at, core, .. } = self;
        if copies.ring.as_ref().is_none_or(|(at, _)| at != map_at) {
            let nodes: Vec<NodeId> = map.active().map(|record| record.node).collect();
            let nodes = if nodes.is_empty() { vec![core.me] } else { nodes };
            copies.ring = Some((*map_at, Ring::new(nodes, POINTS)));
        }
        let (_, ring) = copies.ring.as_ref().expect("just made");
        ring.homes(protocols::ring::mix(u64::from(part)), map.nodes.len().max(1))
    }

    /// Whether a node would hear of a leg.
    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        let (now, me) = (self.core.now.mono, self.core.me);
        let heard = self.core.liveness.supported_by(node, now).is_some();
        node == me || heard && self.roster.is_linked(node)
    }

    /// The nodes to ask for a part's keys, best first: those of them that can be reached, this one before others.
    fn candidates(&mut self, part: u16, copies: usize) -> Vec<NodeId> {
        let mut nodes = self.places(part);
        let homes = nodes[..copies.min(nodes.len())].to_vec();
        nodes.retain(|node| self.is_reachable(*node));
        let me = self.core.me;
        nodes.sort_by_key(|node| (!homes.contains(node), homes.contains(node) && *node != me));
        nodes
    }

    // ---- clients

    /// A client wants something.
    pub(crate) fn ask_copies(&mut self, request: &Request, ask: Ask) {
        let origin = Origin::Client(request.conn, request.seq);
        // A node that has just begun can't say that there is no such bucket.
        if self.map_at == Index(0) {
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        let answer = match ask {
            Ask::Find(name) => return self.seek(request, About::Bucket(name)),
            Ask::List => return self.seek(request, About::Buckets),
            Ask::Shards => return self.seek(request, About::Shards),
            Ask::Plan => return self.seek(request, About::Plan),
            Ask::Walk(WalkRequest { bucket, walk }) => match self.map.buckets.get(&bucket.0) {
                Some(record) if !record.name.is_empty() => {
                    let record = record.clone();
                    return self.begin_walk((origin, request.deadline), &record, walk);
                }
                _ => Answer::Error(NO_BUCKET.into()),
            },
            Ask::Moment => return self.begin_moment(origin, request.deadline),
            Ask::Of(_, WalkRequest { walk: Walk::Moment { step, .. }, .. })
                if matches!(step, Moment::Value { slice: Some(_), .. })
                    && self.map.apply_level < SLICES_LEVEL =>
            {
                let refusal = Refusal::Unsupported("slices, until all nodes are upgraded");
                return self.core.reply(origin, Err(Failure::Refused(refusal)));
            }
            Ask::Of(node, _) if !self.map.nodes.contains_key(&node) => {
                return self.core.reply(origin, Ok(Reply::Walk(WalkReply::Count(0))));
            }
            Ask::Of(node, walk) => {
                let call = Call::Walk(walk);
                return self.send_leg(node, request.deadline, call, Purpose::Of(origin));
            }
            Ask::Held(bucket) => {
                let names = (0..sums::PARTS).map(|part| sums::part_name(bucket, part)).collect();
                let call = Call::Kv(Batch::one(sums::BUCKET, Op::GetMany(names)));
                return self.send_leg(self.core.me, request.deadline, call, Purpose::Held(origin));
            }
            Ask::Do { bucket, op, quorum } => {
                let record = self.map.buckets.get(&bucket.0).filter(|it| !it.name.is_empty());
                let agrees = state::copies::agrees(bucket);
                let parts = if agrees { Parts::agreed(op) } else { Parts::of(op) };
                match (record.cloned(), parts.and_then(Parts::fitting)) {
                    (None, _) => Answer::Error(NO_BUCKET.into()),
                    (_, Err(wrong)) => Answer::Error(wrong.into_bytes()),
                    (Some(record), Ok(Parts { ops, join, writes }))
                        if agrees && !ops.is_empty() =>
                    {
                        if writes {
                            self.clients.went(request, Place::Logged(None));
                        }
                        let asked = (origin, request.deadline);
                        return self.begin_tries(asked, &record, (ops, join));
                    }
                    (Some(record), Ok(parts)) => {
                        return self.begin_works(request, &record, parts, quorum);
                    }
                }
            }
        };
        self.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(vec![answer]))));
    }

    fn begin_works(
        &mut self,
        request: &Request,
        record: &BucketRecord,
        parts: Parts,
        quorum: Quorum,
    ) {
        let origin = Origin::Client(request.conn, request.seq);
        if parts.ops.is_empty() {
            let answer = parts.join.of(Vec::new());
            return self.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(vec![answer]))));
        }
        let Quorum { read, write } = quorum;
        let (wanted, usual) = match parts.writes {
            true => (write, record.write),
            false => (read, record.read),
        };
        // A small cluster has fewer copies than it would like.
        let copies = usize::from(record.copies).min(self.map.active().count().max(1));
        let quorum = usize::from(if wanted == 0 { usual } else { wanted }).min(copies);
        let reads = usize::from(if read == 0 { record.read } else { read }).min(copies);
        if parts.writes {
            self.clients.went(request, Place::Logged(None));
        }
        let nodes: Vec<Vec<NodeId>> =
            parts.ops.iter().map(|(key, _)| self.candidates(sums::part(key), copies)).collect();
        if nodes.iter().any(|nodes| nodes.len() < quorum) {
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        let number = self.copies.number();
        let (join, writes, answers) = (parts.join, parts.writes, vec![None; parts.ops.len()]);
        self.copies.asked.insert(number, Asked { origin, join, writes, answers });
        let now = self.core.now.mono;
        for (at, ((key, op), left)) in parts.ops.into_iter().zip(nodes).enumerate() {
            let looked = Vec::new();
            let stage = if writes { Stage::Looks(looked) } else { Stage::Reads(looked) };
            let (bucket, part) = (Bucket(record.number), sums::part(&key));
            let work = Work {
                asked: (number, at),
                bucket,
                former: self.former_holders(bucket, part..=part),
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
                until: request.deadline.min(now + LEG),
                stalled: false,
                stage,
                round: 0,
            };
            let id = self.copies.number();
            self.copies.works.insert(id, work);
            self.begin_work(id);
        }
    }

    fn begin_work(&mut self, id: u64) {
        let Some(work) = self.copies.works.get(&id) else { return };
        let (reads, quorum) = (work.reads, work.quorum);
        match work.stage {
            // First, since they forget a copy only when the homes have it.
            _ if !work.former.is_empty() => {
                let call = Call::Kv(Batch::one(work.bucket, Op::Get(work.key.clone())));
                let until = work.since + FORMER;
                for node in work.former.clone() {
                    self.send_leg(node, until, call.clone(), Purpose::Former(id));
                }
            }
            Stage::Looks(_) if reads == 1 => self.decide(id, work.inherited.encode()),
            Stage::Looks(_) => (1..reads).for_each(|_| self.read_one_more(id)),
            _ => (0..quorum).for_each(|_| self.read_one_more(id)),
        }
    }

    fn former_answered(&mut self, id: u64, from: NodeId, result: Result<Heard, Failure>) {
        let Some(work) = self.copies.works.get_mut(&id) else { return };
        if let Ok(Heard::Answers(answers)) = result {
            work.inherited.merge(&held(answers.into_iter().next()));
        }
        work.former.retain(|node| *node != from);
        if work.former.is_empty() {
            self.begin_work(id);
        }
    }

    /// Nobody is left to ask, and nothing was done: those that start may be there in a moment.
    fn begin_again(&mut self) {
        let now = self.core.now.mono;
        let stalled = self.copies.works.iter().filter(|(_, work)| work.stalled);
        for id in stalled.map(|(id, _)| *id).collect::<Vec<_>>() {
            // It may have failed with another key of its request.
            let Some(work) = self.copies.works.get(&id) else { continue };
            if now >= work.since + STARTING {
                self.fail_work(id, Failure::NotDone(NotDone::NoQuorum));
                continue;
            }
            let left = self.candidates(sums::part(&work.key), work.copies);
            let Some(work) = self.copies.works.get_mut(&id) else { continue };
            (work.left, work.stalled) = (left, false);
            work.refused.clear();
            work.round += 1;
            work.stage = match work.stage {
                Stage::Reads(_) => Stage::Reads(Vec::new()),
                _ => Stage::Looks(Vec::new()),
            };
            self.begin_work(id);
        }
    }

    /// One more copy is asked what it holds.
    fn read_one_more(&mut self, id: u64) {
        let Some(work) = self.copies.works.get_mut(&id) else { return };
        // The first is kept for the write itself.
        let first = usize::from(matches!(work.stage, Stage::Looks(_)));
        if work.left.len() <= first {
            work.stalled = true;
            return;
        }
        let (to, until, round) = (work.left.remove(first), work.until, work.round);
        let call = Call::Kv(Batch::one(work.bucket, Op::Get(work.key.clone())));
        self.send_leg(to, until, call, Purpose::Work(id, round));
    }

    /// The next copy is to carry the operation out, on top of what others hold; nobody did yet.
    fn decide(&mut self, id: u64, seen: Bytes) {
        let Some(work) = self.copies.works.get_mut(&id) else { return };
        if work.left.is_empty() {
            work.stalled = true;
            return;
        }
        let (to, until) = (work.left.remove(0), work.until);
        work.stage = Stage::Decides(seen.clone());
        // From here on it may be done, and must not begin anew.
        work.stalled = false;
        work.round += 1;
        let purpose = Purpose::Work(id, work.round);
        let batch = Batch::one(work.bucket, work.op.clone());
        let call = Call::Copy(Box::new(Step::Do { node: 0, seen, batch }));
        self.send_leg(to, until, call, purpose);
    }

    // ---- legs

    /// Nobody wants what a node has of a moment.
    pub(crate) fn drop_moment(&mut self, node: NodeId, view: u64) {
        let walk = Walk::Moment { view, step: Moment::End };
        let call = Call::Walk(WalkRequest { bucket: Bucket(0), walk });
        let until = self.core.now.mono + LEG;
        self.send_leg(node, until, call, Purpose::Gift);
    }

    /// Sends a request to a node's own shard.
    fn send_leg(&mut self, to: NodeId, until: Mono, call: Call, purpose: Purpose) {
        self.send_leg_in(0, to, until, call, purpose);
    }

    /// The same about a bucket whose places have epochs.
    fn send_leg_in(&mut self, epoch: u64, to: NodeId, until: Mono, call: Call, purpose: Purpose) {
        let seq = self.copies.number();
        self.copies.legs.insert(seq, Leg { to, until, purpose });
        if to == self.core.me {
            return self.execute_own(Origin::Client(CONN, seq), until, epoch, call);
        }
        let wait_ms = until.since(self.core.now.mono) / base::time::MILLISECOND;
        let (conn, consistency) = (self.aliased(CONN), Consistency::Strong);
        let request = Forwarded { conn, seq, wait_ms, consistency, call, trace: None };
        self.core.send(to, &Message::Forward { shard: shard_of(to), term: Term(epoch), request });
    }

    /// A node answers a leg, or can't.
    pub(crate) fn leg_answered(&mut self, seq: u64, result: Result<Reply, Failure>) {
        let Some(Leg { to, purpose, .. }) = self.copies.legs.remove(&seq) else { return };
        let result = result.and_then(|reply| match reply {
            Reply::Kv(Outcome::Answers(answers)) => Ok(Heard::Answers(answers)),
            Reply::Walk(reply) => Ok(Heard::Walk(reply)),
            _ => Err(Failure::Unknown),
        });
        match purpose {
            Purpose::Work(id, round) => self.work_answered((id, round), to, result),
            Purpose::Former(id) => self.former_answered(id, to, result),
            Purpose::Count(id) => self.holder_counted(id, to, result),
            Purpose::Agree(purpose) => self.agree_answered(to, purpose, result),
            Purpose::Try(id, ballot, it) => self.try_answered((id, ballot, it), to, result),
            Purpose::Page(id, round) => self.page_answered((id, round), to, result),
            Purpose::Leftovers => self.leftovers_told(result),
            Purpose::Keys(number) => self.keys_told(number, result),
            Purpose::Held(origin) => {
                let answer = result.map(|heard| Answer::Integer(agree::count(heard) as i64));
                let reply = answer.map(|answer| Reply::Kv(Outcome::Answers(vec![answer])));
                self.core.reply(origin, reply);
            }
            Purpose::Of(origin) => {
                let reply = result.map(|heard| match heard {
                    Heard::Walk(reply) => Reply::Walk(reply),
                    Heard::Answers(answers) => Reply::Kv(Outcome::Answers(answers)),
                });
                // Its views are lost with a node, whatever becomes of that.
                self.core.reply(origin, Ok(reply.unwrap_or(Reply::Walk(WalkReply::Count(0)))));
            }
            Purpose::Gift => {}
        }
    }

    fn work_answered(
        &mut self,
        (id, round): (u64, u32),
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        // What a copy held is no answer to what it was told to do since.
        let work = self.copies.works.get_mut(&id).filter(|work| work.round == round);
        let Some(work) = work else { return };
        let answers = match result {
            Ok(Heard::Answers(answers)) => answers,
            Ok(Heard::Walk(_)) => return,
            Err(failure) => {
                if matches!(failure, Failure::NotDone(_)) {
                    work.refused.push(from);
                }
                return match (&work.stage, failure) {
                    (Stage::Reads(_) | Stage::Looks(_), _) => self.read_one_more(id),
                    (Stage::Decides(seen), Failure::NotDone(_)) => {
                        let seen = seen.clone();
                        self.decide(id, seen);
                    }
                    (Stage::Decides(_), failure) => self.fail_work(id, failure),
                    (Stage::Spreads(..), _) => self.tell_one_more(id),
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
                    self.finish_read(id);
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
                    self.decide(id, all.encode());
                }
            }
            Stage::Decides(_) => self.spread(id, answers),
            Stage::Spreads(..) if refuses(&answers) => self.tell_one_more(id),
            Stage::Spreads(..) => {
                work.heard += 1;
                if work.heard >= work.quorum {
                    self.finish_write(id);
                }
            }
        }
    }

    fn finish_read(&mut self, id: u64) {
        let Some(work) = self.copies.works.remove(&id) else { return };
        let Stage::Reads(copies) = work.stage else { return };
        let mut all = work.inherited;
        copies.iter().for_each(|(_, versions)| all.merge(versions));
        let now_ms = self.core.now.wall.0 / base::time::MILLISECOND;
        let answer = state::copies::read(&work.op, &all, now_ms);
        // Whoever lacks something is given it: the next read may ask only there.
        for (node, _) in copies.iter().filter(|(_, versions)| *versions != all) {
            self.give(*node, work.bucket, &work.key, all.encode());
        }
        self.part_answered(work.asked, answer);
    }

    /// Gives a copy what it lacks; if that fails, `agree` will see to it.
    fn give(&mut self, to: NodeId, bucket: Bucket, key: &Key, versions: Bytes) {
        let until = self.core.now.mono + LEG;
        let step = Step::Merge { node: 0, bucket, key: key.clone(), versions };
        self.send_leg(to, until, Call::Copy(Box::new(step)), Purpose::Gift);
    }

    /// One copy has carried the operation out: the others are told all that it holds now.
    fn spread(&mut self, id: u64, answers: Vec<Answer>) {
        let mut answers = answers.into_iter();
        let (answer, versions) = (answers.next().unwrap_or(Answer::Nil), answers.next());
        let Some(work) = self.copies.works.get_mut(&id) else { return };
        let Some(Answer::Bytes(versions)) = versions else {
            let asked = work.asked;
            self.copies.works.remove(&id);
            return self.part_answered(asked, answer);
        };
        work.heard = 1;
        let others = work.copies - 1;
        work.stage = Stage::Spreads(answer, versions);
        work.round += 1;
        // The client need not wait for those beyond its quorum.
        (0..others).for_each(|_| self.tell_one_more(id));
        if self.copies.works.get(&id).is_some_and(|work| work.heard >= work.quorum) {
            self.finish_write(id);
        }
    }

    /// One more copy is told what was written; the next one stands in for one that can't be reached.
    fn tell_one_more(&mut self, id: u64) {
        let Some(work) = self.copies.works.get_mut(&id).filter(|work| !work.left.is_empty()) else {
            return;
        };
        let Stage::Spreads(_, versions) = &work.stage else { return };
        let (bucket, key, versions) = (work.bucket, work.key.clone(), versions.clone());
        let (to, until, round) = (work.left.remove(0), work.until, work.round);
        let step = Step::Merge { node: 0, bucket, key, versions };
        self.send_leg(to, until, Call::Copy(Box::new(step)), Purpose::Work(id, round));
    }

    /// Those that could do nothing are told what was written.
    fn tell_refused(&mut self) {
        let spreads = |work: &Work| matches!(work.stage, Stage::Spreads(..));
        let refused = self.copies.works.iter_mut();
        let refused = refused.filter(|(_, work)| spreads(work) && !work.refused.is_empty());
        let again = refused.map(|(id, work)| {
            let count = work.refused.len();
            work.left.append(&mut work.refused);
            (*id, count)
        });
        for (id, count) in again.collect::<Vec<_>>() {
            (0..count).for_each(|_| self.tell_one_more(id));
        }
    }

    fn finish_write(&mut self, id: u64) {
        let Some(work) = self.copies.works.remove(&id) else { return };
        if let Stage::Spreads(answer, _) = work.stage {
            self.part_answered(work.asked, answer);
        }
    }

    // ---- answers to clients

    fn part_answered(&mut self, (number, at): (u64, usize), answer: Answer) {
        let Some(asked) = self.copies.asked.get_mut(&number) else { return };
        asked.answers[at] = Some(answer);
        if asked.answers.iter().all(Option::is_some) {
            let Asked { origin, join, answers, .. } =
                self.copies.asked.remove(&number).expect("just seen");
            let answer = join.of(answers.into_iter().flatten().collect());
            self.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(vec![answer]))));
        }
    }

    fn fail_work(&mut self, id: u64, failure: Failure) {
        if let Some(work) = self.copies.works.remove(&id) {
            self.fail_asked(work.asked.0, failure);
        }
    }

    fn fail_asked(&mut self, number: u64, failure: Failure) {
        let Some(asked) = self.copies.asked.remove(&number) else { return };
        // Of several keys, some may have been written.
        let failure = match failure {
            Failure::NotDone(_) if asked.writes && asked.answers.len() > 1 => Failure::Unknown,
            failure => failure,
        };
        self.copies.works.retain(|_, work| work.asked.0 != number);
        self.core.reply(asked.origin, Err(failure));
    }

    // ---- time

    /// Called every housekeeping period.
    pub(crate) fn tend_copies(&mut self) {
        self.found_own_shard();
        self.seek_buckets_again();
        self.empty_dropped();
        self.begin_again();
        self.walk_again();
        self.tell_refused();
        let now = self.core.now.mono;
        let slow = |work: &&Work| looks(&work.stage) && now >= work.since + PATIENCE;
        let slow = self.copies.works.iter().filter(|(_, it)| it.former.is_empty() && slow(it));
        let slow: Vec<u64> = slow.map(|(id, _)| *id).collect();
        slow.into_iter().for_each(|id| self.read_one_more(id));
        let late = self.copies.works.iter().filter(|(_, work)| work.until <= now);
        let late: Vec<(u64, bool)> = late.map(|(id, work)| (*id, looks(&work.stage))).collect();
        for (id, reads) in late {
            let failure = match reads {
                true => Failure::NotDone(NotDone::Deadline),
                false => Failure::Unknown,
            };
            self.fail_work(id, failure);
        }
        let over = self.copies.legs.iter().filter(|(_, leg)| leg.until <= now);
        self.fail_legs(over.map(|(seq, _)| *seq).collect());
        self.tend_registers();
        self.count_holders();
        self.agree();
    }

    /// A node can't be reached any more.
    pub(crate) fn copies_lost(&mut self, node: NodeId) {
        let lost = self.copies.legs.iter().filter(|(_, leg)| leg.to == node);
        self.fail_legs(lost.map(|(seq, _)| *seq).collect());
    }

    fn fail_legs(&mut self, legs: Vec<u64>) {
        legs.into_iter().for_each(|seq| self.leg_answered(seq, Err(Failure::Unknown)));
    }
}

fn looks(stage: &Stage) -> bool {
    matches!(stage, Stage::Reads(_) | Stage::Looks(_))
}

/// What a copy holds, by a node's answer; one that can't be read is as good as none.
fn held(answer: Option<Answer>) -> Versions {
    let Some(Answer::Bytes(value)) = answer else { return Versions::default() };
    let held = state::copies::Held::read(value);
    held.and_then(|held| Versions::decode(held.versions)).unwrap_or_default()
}

/// Whether a copy did not take in what it was given.
fn refuses(answers: &[Answer]) -> bool {
    answers.iter().any(|answer| matches!(answer, Answer::Error(_)))
}

/// What a node answered.
enum Heard {
    Answers(Vec<Answer>),
    Walk(state::kv::scan::WalkReply),
}

const NO_BUCKET: &str = "ERR there is no such bucket; `underpin bucket list` shows them";

/// What can't be asked of a node's own shard.
fn foreign() -> Failure {
    Failure::Refused(Refusal::Unsupported("not for a node's own shard"))
}
