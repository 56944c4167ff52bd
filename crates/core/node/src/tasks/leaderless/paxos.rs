//! Keys whose replicas agree on every change: this node as the proposer for its clients ([`algorithms::paxos`]).
//!
//! ```text
//! GET   what do you hold?           a majority holds the same: that is it; if not, a round without a change
//! SET   prepare  ->  execute the command on the newest value  ->  accept  ->  answer
//! ```
//!
//! Proposers that get into each other's way try again after a pause that is left to chance. One whose value
//! was accepted by some, but not by a majority, looks on its next try whether it was done after all.
//!
//! Which nodes have a key's replicas follows from the bucket's members in the cluster's map. When nodes come,
//! go or lose their disks, whoever leads the `meta` shard has the bucket move (`tend`): first
//! changes need majorities of both the old and the new places; then every key is agreed on once more; then
//! the old ones are left out. No node accepts anything from one that knows another epoch of this.

use super::joins::Joins;
use super::{Context, Heard, NodePurpose, TIMEOUT};
use crate::cluster::GONE;
use crate::core::Origin;
use crate::core::shard_ids::META;
use algorithms::paxos::{self, Acceptor, Ballot, Fate};
use api::Call;
use base::Backoff;
use base::{Failure, Incarnation, Key, Mono, NodeId, NotDone};
use state::Command as Logged;
use state::keyspace::cursor::Cursor;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Batch, Bucket, Op};
use state::leaderless::{Join, Step, merkle, register};
use state::meta::{BucketRecord, Command, Members};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The longest pause after a first try that others got in the way of; twice as long after each further one.
const PAUSES: Backoff = Backoff::millis(4, 256);
/// Keys that are agreed on at a time when a bucket moves.
const MOVED_AT_ONCE: usize = 64;

/// What is under way.
#[derive(Debug, Default)]
pub(super) struct Proposer {
    tries: BTreeMap<u64, Try>,
    moving: Option<Moving>,
    joins: Joins,
}

/// A change of one key, or a look at it.
#[derive(Debug)]
struct Try {
    purpose: Purpose,
    bucket: Bucket,
    key: Key,
    /// Nothing: the value is to stay as it is, and be accepted where it belongs.
    op: Option<Op>,
    epoch: u64,
    /// Each must have a majority.
    places: Vec<Vec<NodeId>>,
    ballot: Ballot,
    /// Ballots of accepts that were sent, each with what the client hears if it was done.
    sent: Vec<(Ballot, Answer)>,
    stage: Stage,
    heard: BTreeMap<NodeId, Acceptor>,
    /// The highest ballot that was heard of.
    above: u64,
    count: u32,
    began: Mono,
    /// When the next try begins.
    again_at: Option<Mono>,
    until: Mono,
}

impl Try {
    /// All that are asked.
    fn nodes(&self) -> BTreeSet<NodeId> {
        self.places.iter().flatten().copied().filter(|node| *node != GONE).collect()
    }
}

#[derive(Debug)]
enum Purpose {
    Asked((u64, usize)),
    /// A key of a bucket on its way; with the number of [`Moving`].
    Moves(u64),
}

#[derive(Debug, PartialEq)]
enum Stage {
    Looks,
    Prepares,
    Accepts(Answer),
}

/// What a request of a try asks. An answer counts for the stage that it was asked in, and for no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Question {
    Look,
    Prepare,
    Accept,
}

impl Stage {
    fn asks(&self) -> Question {
        match self {
            Stage::Looks => Question::Look,
            Stage::Prepares => Question::Prepare,
            Stage::Accepts(_) => Question::Accept,
        }
    }
}

/// A bucket on its way to other nodes.
#[derive(Debug)]
struct Moving {
    number: u64,
    bucket: Bucket,
    epoch: u64,
    /// Members that are still to tell their keys, and from where on.
    left: Vec<(NodeId, Cursor)>,
    /// How many could not be asked.
    lost: usize,
    keys: BTreeSet<Key>,
    under_way: usize,
}

impl Proposer {
    /// Begins with a client's operations on single keys.
    pub(super) fn begin(
        &mut self,
        cx: &mut Context,
        (origin, deadline): (Origin, Mono),
        record: &BucketRecord,
        (ops, join): (Vec<(Key, Op)>, Join),
    ) {
        let writes = ops.iter().any(|(_, op)| op.writes());
        let number = self.joins.begin(cx, origin, join, writes, ops.len());
        for (at, (key, op)) in ops.into_iter().enumerate() {
            self.begin_try(cx, record, key, Some(op), Purpose::Asked((number, at)), deadline);
        }
    }

    fn begin_try(
        &mut self,
        cx: &mut Context,
        record: &BucketRecord,
        key: Key,
        op: Option<Op>,
        purpose: Purpose,
        until: Mono,
    ) {
        let id = cx.next_node_request_id();
        let looks = op.as_ref().is_some_and(|op| !op.writes());
        let it = Try {
            purpose,
            bucket: Bucket(record.number),
            places: cx.cluster.acceptors_of(record, merkle::part(&key)),
            key,
            op,
            epoch: record.epoch,
            ballot: Ballot::default(),
            sent: Vec::new(),
            stage: if looks { Stage::Looks } else { Stage::Prepares },
            heard: BTreeMap::new(),
            above: 0,
            count: 0,
            began: cx.core.now.mono,
            again_at: None,
            until: until.min(cx.core.now.mono + TIMEOUT),
        };
        self.tries.insert(id, it);
        self.try_it(cx, id, looks);
    }

    /// Asks all of the key's places.
    fn try_it(&mut self, cx: &mut Context, id: u64, looks: bool) {
        let (life, now) = (cx.core.identity.incarnation.0, cx.core.now.mono);
        let Some(it) = self.tries.get_mut(&id) else { return };
        let nodes = it.nodes();
        it.heard.clear();
        (it.again_at, it.began) = (None, now);
        it.count += 1;
        // No two tries have one ballot: the node's life is in it, and the number of the try.
        let proposer = algorithms::ring::mix(life ^ algorithms::ring::mix(id));
        let number = it.above.max(it.ballot.number) + 1;
        it.ballot = Ballot { number, proposer };
        it.stage = if looks { Stage::Looks } else { Stage::Prepares };
        let (bucket, key, ballot, until) = (it.bucket, it.key.clone(), it.ballot, it.until);
        let (epoch, question) = (it.epoch, it.stage.asks());
        let call = match looks {
            true => Call::Kv(Batch::one(bucket, Op::Get(key))),
            false => Call::LeaderlessStep(Box::new(Step::Prepare { bucket, key, ballot })),
        };
        for node in nodes {
            let purpose = NodePurpose::Paxos(id, ballot, question);
            cx.send_to_node_in(epoch, node, until, call.clone(), purpose);
        }
    }

    pub(super) fn answered(
        &mut self,
        cx: &mut Context,
        (id, ballot, question): (u64, Ballot, Question),
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        let Some(it) = self.tries.get_mut(&id) else { return };
        let Ok(Heard::Answers(answers)) = result else { return };
        if it.ballot != ballot || question != it.stage.asks() || it.again_at.is_some() {
            return; // Of an earlier stage or try.
        }
        let mut answers = answers.into_iter();
        let looks = question == Question::Look;
        let held = match (looks, answers.next(), answers.next()) {
            (true, Some(Answer::Bytes(value)), _) => state::leaderless::acceptor(value),
            (true, ..) => Ok(Acceptor::default()),
            (false, Some(Answer::Integer(1)), Some(Answer::Bytes(value))) => {
                state::leaderless::acceptor(value)
            }
            (false, Some(Answer::Integer(0)), Some(Answer::Bytes(above))) => {
                let above = Ballot::decode(&mut base::codec::Reader::new(above));
                it.above = above.map_or(it.above, |above| above.number.max(it.above));
                return self.rest(cx, id);
            }
            _ => return,
        };
        let Ok(held) = held else { return };
        it.above = it.above.max(held.promised.number);
        it.heard.insert(from, held);
        let heard = &it.heard;
        let majority = |place: &Vec<NodeId>| {
            2 * place.iter().filter(|node| heard.contains_key(node)).count() > place.len()
        };
        if it.places.iter().all(majority) {
            match &it.stage {
                Stage::Looks => self.looked(cx, id),
                Stage::Prepares => self.prepared(cx, id),
                Stage::Accepts(answer) => {
                    let answer = answer.clone();
                    self.tried(cx, id, Ok(answer));
                }
            }
        }
    }

    /// Somebody else is at it: goes on after a pause.
    fn rest(&mut self, cx: &mut Context, id: u64) {
        let Some(it) = self.tries.get_mut(&id) else { return };
        let longest = PAUSES.millis_after(it.count);
        let pause = Duration::from_micros(cx.core.random.between(200, 1_000 * longest));
        it.again_at = Some(cx.core.now.mono + pause);
    }

    fn looked(&mut self, cx: &mut Context, id: u64) {
        let Some(it) = self.tries.get(&id) else { return };
        match (paxos::settled(it.heard.values()), &it.op) {
            (Some(held), Some(op)) => {
                let now = cx.core.now.wall.0;
                let changed = register::change(it.bucket, op, &held.value, now);
                self.tried(cx, id, Ok(changed.answer));
            }
            _ => self.try_it(cx, id, false),
        }
    }

    /// A majority listens to this try alone, and has told what it holds.
    fn prepared(&mut self, cx: &mut Context, id: u64) {
        let now = cx.core.now.wall.0;
        let Some(it) = self.tries.get_mut(&id) else { return };
        let held = std::mem::take(&mut it.heard);
        let held = paxos::newest(held.into_values().map(|held| (held.accepted, held.register)));
        let mut fates = it.sent.iter().map(|(ballot, answer)| (held.fate(*ballot), answer));
        let known = fates.find(|(fate, _)| *fate != Fate::NotDone);
        let known = known.map(|(fate, answer)| (fate, answer.clone()));
        if let Some((Fate::Unknown, _)) = known {
            return self.tried(cx, id, Err(Failure::Unknown));
        }
        let change = |op: &Op| register::change(it.bucket, op, &held.value, now);
        let (answer, register) = match (known, it.op.as_ref().map(change)) {
            // It was done before, if this value is.
            (Some((_, answer)), _) => (answer, held),
            (None, None) => (Answer::Done, held),
            (None, Some(register::Changed { answer, row: None })) => (answer, held),
            (None, Some(register::Changed { answer, row: Some(row) })) => {
                it.sent.push((it.ballot, answer.clone()));
                (answer, held.changed(it.ballot, row))
            }
        };
        it.stage = Stage::Accepts(answer);
        let nodes = it.nodes();
        let (bucket, key, ballot, until) = (it.bucket, it.key.clone(), it.ballot, it.until);
        let epoch = it.epoch;
        let call = Call::LeaderlessStep(Box::new(Step::Accept { bucket, key, ballot, register }));
        for node in nodes {
            let purpose = NodePurpose::Paxos(id, ballot, Question::Accept);
            cx.send_to_node_in(epoch, node, until, call.clone(), purpose);
        }
    }

    fn tried(&mut self, cx: &mut Context, id: u64, result: Result<Answer, Failure>) {
        let Some(it) = self.tries.remove(&id) else { return };
        match (it.purpose, result) {
            (Purpose::Asked(part), Ok(answer)) => self.joins.answered(cx, part, answer),
            (Purpose::Asked((number, _)), Err(failure)) => self.joins.fail(cx, number, failure),
            (Purpose::Moves(number), result) => self.key_moved(number, it.key, result.is_ok()),
        }
    }

    /// When some try goes on.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.tries.values().filter_map(|it| it.again_at).min()
    }

    /// Goes on with those whose pause is over.
    pub(super) fn retry_due(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let due = self.tries.iter();
        let due = due.filter(|(_, it)| it.again_at.is_some_and(|at| at <= now)).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            self.try_it(cx, id, false);
        }
    }

    // ---- time

    pub(super) fn tend(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let late = self.tries.iter().filter(|(_, it)| it.until <= now);
        let late: Vec<(u64, bool)> = late.map(|(id, it)| (*id, it.sent.is_empty())).collect();
        for (id, nothing_sent) in late {
            let failure = match nothing_sent {
                true => Failure::NotDone(NotDone::NoQuorum),
                false => Failure::Unknown,
            };
            self.tried(cx, id, Err(failure));
        }
        // What was lost on its way, or came to a node that knew other places, is asked again.
        let slow = |it: &Try| it.again_at.is_none() && now >= it.began + super::PATIENCE;
        let slow = self.tries.iter().filter(|(_, it)| slow(it));
        for id in slow.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.rest(cx, id);
        }
        // Places that changed under a try: it is retried, and sees what it had sent.
        let map = &cx.cluster.map;
        let moved = |it: &Try| map.buckets.get(&it.bucket.0).is_some_and(|to| to.epoch != it.epoch);
        let moved = self.tries.iter().filter(|(_, it)| moved(it));
        for id in moved.map(|(id, _)| *id).collect::<Vec<_>>() {
            let it = &self.tries[&id];
            let part = merkle::part(&it.key);
            let Some(record) = cx.cluster.map.buckets.get(&it.bucket.0).cloned() else { continue };
            let places = cx.cluster.acceptors_of(&record, part);
            if let Some(it) = self.tries.get_mut(&id) {
                (it.places, it.epoch) = (places, record.epoch);
            }
            self.try_it(cx, id, false);
        }
        if cx.store.leads(META) {
            self.move_buckets(cx);
        } else {
            self.moving = None;
        }
    }

    /// The leader of the `meta` shard sees to it that replicas lie on the nodes that there are.
    fn move_buckets(&mut self, cx: &mut Context) {
        let wanted = cx.cluster.map.members();
        let buckets = cx.cluster.map.buckets.values().filter(|it| it.agrees && !it.name.is_empty());
        let to_move = buckets.clone().find(|it| !it.next.is_empty()).cloned();
        if let Some(record) = to_move {
            // Those it goes to may never answer. All that was agreed on meanwhile, the present members have too.
            if record.next != wanted {
                return self.tell_moved(cx, &record, wanted);
            }
            let ours = self.moving.as_ref();
            if ours.is_none_or(|it| it.epoch != record.epoch || it.bucket.0 != record.number) {
                self.begin_move(cx, &record);
            }
            return self.go_on_moving(cx, &record);
        }
        let changed = buckets.into_iter().find(|it| it.members != wanted).cloned();
        if let Some(record) = changed {
            self.tell_moved(cx, &record, wanted);
        }
    }

    fn tell_moved(&mut self, cx: &mut Context, record: &BucketRecord, next: Members) {
        let (number, epoch) = (record.number, record.epoch);
        let command = Command::MoveBucket { number, epoch, next };
        if let Some(meta) = cx.store.replicas.get_mut(&META) {
            meta.propose(Logged::Meta(Box::new(command)));
        }
    }

    /// Every present member is to tell which keys it has.
    fn begin_move(&mut self, cx: &mut Context, record: &BucketRecord) {
        let lives = |(node, life): &(&NodeId, &Incarnation)| {
            cx.cluster.map.nodes.get(node).is_some_and(|known| known.incarnation == **life)
        };
        let mut left: Vec<(NodeId, Cursor)> =
            record.members.iter().filter(lives).map(|(node, _)| (*node, Cursor(0))).collect();
        let lost = record.members.len() - left.len();
        // A node that is drained and down may never come back. What was agreed on is known to a majority of
        // its places, so fewer than half of them need not be asked.
        let is_gone = |(node, _): &(NodeId, Cursor)| {
            cx.cluster.map.draining.contains(node) && !cx.core.is_reachable(*node)
        };
        let unasked = lost + left.iter().filter(|member| is_gone(member)).count();
        if 2 * unasked < usize::from(record.copies).min(record.members.len()) {
            left.retain(|member| !is_gone(member));
        }
        self.moving = Some(Moving {
            number: cx.next_node_request_id(),
            bucket: Bucket(record.number),
            epoch: record.epoch,
            left,
            lost,
            keys: BTreeSet::new(),
            under_way: 0,
        });
        self.ask_for_keys(cx);
    }

    fn ask_for_keys(&mut self, cx: &mut Context) {
        let Some(moving) = &self.moving else { return };
        let Some((node, cursor)) = moving.left.last().copied() else { return };
        let (number, bucket) = (moving.number, moving.bucket);
        let (epoch, until) = (moving.epoch, cx.core.now.mono + TIMEOUT);
        let walk = Walk::Page { cursor, matching: None, count: 1_000, values: false, kind: None };
        let call = Call::Walk(WalkRequest { bucket, walk });
        cx.send_to_node_in(epoch, node, until, call, NodePurpose::Keys(number));
    }

    pub(super) fn keys_told(
        &mut self,
        cx: &mut Context,
        number: u64,
        result: Result<Heard, Failure>,
    ) {
        let Some(moving) = self.moving.as_mut().filter(|it| it.number == number) else {
            return;
        };
        match result {
            Ok(Heard::Walk(WalkReply::Page { next, found })) => {
                moving.keys.extend(found.into_iter().map(|found| found.key));
                let place = moving.left.len() - 1;
                match next {
                    Cursor(0) => drop(moving.left.pop()),
                    next => moving.left[place].1 = next,
                }
                self.ask_for_keys(cx);
            }
            // It is retried.
            _ => self.moving = None,
        }
    }

    fn go_on_moving(&mut self, cx: &mut Context, record: &BucketRecord) {
        let Some(moving) = &mut self.moving else { return };
        if !moving.left.is_empty() {
            return;
        }
        // As long as one of each key's places was asked, it is known.
        if moving.lost >= usize::from(record.copies).div_ceil(2).max(1) && moving.lost > 0 {
            tracing::warn!(
                bucket = record.name,
                "too many of the nodes that had its replicas are lost"
            );
        }
        let most = MOVED_AT_ONCE.saturating_sub(moving.under_way);
        let next: Vec<Key> = moving.keys.iter().take(most).cloned().collect();
        moving.keys.retain(|key| !next.contains(key));
        moving.under_way += next.len();
        if moving.under_way == 0 {
            self.moving = None;
            return self.tell_moved(cx, record, Members::new());
        }
        let (number, until) = (moving.number, cx.core.now.mono + TIMEOUT);
        for key in next {
            self.begin_try(cx, record, key, None, Purpose::Moves(number), until);
        }
    }

    fn key_moved(&mut self, number: u64, key: Key, done: bool) {
        let moving = self.moving.as_mut().filter(|it| it.number == number);
        let Some(moving) = moving else { return };
        moving.under_way -= 1;
        if !done {
            moving.keys.insert(key);
        }
    }
}
