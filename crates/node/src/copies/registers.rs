//! Keys whose copies agree on every change: this node as the proposer for its clients ([`protocols::paxos`]).
//!
//! ```text
//! GET   what do you hold?           a majority holds the same: that is it; if not, a round without a change
//! SET   prepare  ->  carry the command out on the newest value  ->  accept  ->  answer
//! ```
//!
//! Proposers that get into each other's way try again after a pause that is left to chance. One whose value
//! was accepted by some, but not by a majority, looks on its next try whether it was done after all.
//!
//! Which nodes have a key's copies follows from the bucket's members in the cluster's map. When nodes come,
//! go or lose their disks, whoever leads the `meta` shard has the bucket move (`tend_registers`): first
//! changes need majorities of both the old and the new places; then every key is agreed on once more; then
//! the old ones are left out. No node accepts anything from one that knows another epoch of this.

use super::{Heard, LEG, Purpose as Leg};
use crate::core::Origin;
use crate::node::{META, Node};
use api::Call;
use base::{Failure, Incarnation, Key, Mono, NodeId, NotDone};
use protocols::paxos::{self, Acceptor, Ballot, Fate};
use protocols::ring::Ring;
use state::Command as Logged;
use state::copies::{Join, Step, register, sums};
use state::kv::scan::{Cursor, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Batch, Bucket, Op};
use state::meta::{BucketRecord, Command, Members};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The longest pause after a first try that others got in the way of; twice as long after each further one.
const PAUSE_MS: u64 = 4;
/// In the place of a copy that is lost; no node has this number.
pub(super) const GONE: NodeId = NodeId(0);
/// Keys that are agreed on at a time when a bucket moves.
const MOVED_AT_ONCE: usize = 64;

/// What is under way.
#[derive(Debug, Default)]
pub(super) struct Registers {
    tries: BTreeMap<u64, Try>,
    moving: Option<Moving>,
    /// By bucket, as of an epoch: of the present members, and of those to come.
    rings: BTreeMap<u16, (u64, Vec<Ring>)>,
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

/// What a leg of a try asks. An answer counts for the stage that it was asked in, and for no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Question {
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

impl Node {
    /// The nodes of a part's copies: of the present members, and of those to come.
    fn places_of(&mut self, record: &BucketRecord, part: u16) -> Vec<Vec<NodeId>> {
        let known = self.copies.registers.rings.entry(record.number).or_default();
        if known.0 != record.epoch || known.1.is_empty() {
            let sets = [&record.members, &record.next];
            let sets = sets.into_iter().filter(|members| !members.is_empty());
            let ring = |members: &Members| Ring::new(members.keys().copied(), super::POINTS);
            *known = (record.epoch, sets.map(ring).collect());
        }
        let hash = protocols::ring::mix(u64::from(part));
        known.1.iter().map(|ring| ring.homes(hash, usize::from(record.copies))).collect()
    }

    /// The same for whoever counts majorities. A node that has lost its disk is to have copies again, but what it
    /// had as one of the present members is gone: it is none of their majority, and [`GONE`] has its place.
    pub(super) fn voices_of(&mut self, record: &BucketRecord, part: u16) -> Vec<Vec<NodeId>> {
        let mut places = self.places_of(record, part);
        let lost = |node: &NodeId| {
            record.next.get(node).is_some_and(|life| record.members.get(node) != Some(life))
        };
        // If most are gone, nobody knows what was agreed on: what is left goes on.
        let knows = |place: &&mut Vec<NodeId>| {
            2 * place.iter().filter(|node| lost(node)).count() < place.len()
        };
        if let Some(present) = places.first_mut().filter(knows) {
            present.iter_mut().filter(|node| lost(node)).for_each(|node| *node = GONE);
        }
        places
    }

    /// Begins with a client's operations on single keys.
    pub(super) fn begin_tries(
        &mut self,
        (origin, deadline): (Origin, Mono),
        record: &BucketRecord,
        (ops, join): (Vec<(Key, Op)>, Join),
    ) {
        let number = self.copies.number();
        let answers = vec![None; ops.len()];
        let writes = ops.iter().any(|(_, op)| op.writes());
        self.copies.asked.insert(number, super::Asked { origin, join, writes, answers });
        for (at, (key, op)) in ops.into_iter().enumerate() {
            self.begin_try(record, key, Some(op), Purpose::Asked((number, at)), deadline);
        }
    }

    fn begin_try(
        &mut self,
        record: &BucketRecord,
        key: Key,
        op: Option<Op>,
        purpose: Purpose,
        until: Mono,
    ) {
        let id = self.copies.number();
        let looks = op.as_ref().is_some_and(|op| !op.writes());
        let it = Try {
            purpose,
            bucket: Bucket(record.number),
            places: self.voices_of(record, sums::part(&key)),
            key,
            op,
            epoch: record.epoch,
            ballot: Ballot::default(),
            sent: Vec::new(),
            stage: if looks { Stage::Looks } else { Stage::Prepares },
            heard: BTreeMap::new(),
            above: 0,
            count: 0,
            began: self.core.now.mono,
            again_at: None,
            until: until.min(self.core.now.mono + LEG),
        };
        self.copies.registers.tries.insert(id, it);
        self.try_it(id, looks);
    }

    /// Asks all of the key's places.
    fn try_it(&mut self, id: u64, looks: bool) {
        let (life, now) = (self.identity.incarnation.0, self.core.now.mono);
        let Some(it) = self.copies.registers.tries.get_mut(&id) else { return };
        let nodes = it.nodes();
        it.heard.clear();
        (it.again_at, it.began) = (None, now);
        it.count += 1;
        // No two tries have one ballot: the node's life is in it, and the number of the try.
        let proposer = protocols::ring::mix(life ^ protocols::ring::mix(id));
        let number = it.above.max(it.ballot.number) + 1;
        it.ballot = Ballot { number, proposer };
        it.stage = if looks { Stage::Looks } else { Stage::Prepares };
        let (bucket, key, ballot, until) = (it.bucket, it.key.clone(), it.ballot, it.until);
        let (epoch, question) = (it.epoch, it.stage.asks());
        let call = match looks {
            true => Call::Kv(Batch::one(bucket, Op::Get(key))),
            false => Call::Copy(Box::new(Step::Prepare { bucket, key, ballot })),
        };
        for node in nodes {
            let leg = Leg::Try(id, ballot, question);
            self.send_leg_in(epoch, node, until, call.clone(), leg);
        }
    }

    pub(super) fn try_answered(
        &mut self,
        (id, ballot, question): (u64, Ballot, Question),
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        let Some(it) = self.copies.registers.tries.get_mut(&id) else { return };
        let Ok(Heard::Answers(answers)) = result else { return };
        if it.ballot != ballot || question != it.stage.asks() || it.again_at.is_some() {
            return; // Of an earlier stage or try.
        }
        let mut answers = answers.into_iter();
        let looks = question == Question::Look;
        let held = match (looks, answers.next(), answers.next()) {
            (true, Some(Answer::Bytes(value)), _) => state::copies::acceptor(value),
            (true, ..) => Ok(Acceptor::default()),
            (false, Some(Answer::Integer(1)), Some(Answer::Bytes(value))) => {
                state::copies::acceptor(value)
            }
            (false, Some(Answer::Integer(0)), Some(Answer::Bytes(above))) => {
                let above = Ballot::decode(&mut base::codec::Reader::new(above));
                it.above = above.map_or(it.above, |above| above.number.max(it.above));
                return self.rest(id);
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
                Stage::Looks => self.looked(id),
                Stage::Prepares => self.prepared(id),
                Stage::Accepts(answer) => {
                    let answer = answer.clone();
                    self.tried(id, Ok(answer));
                }
            }
        }
    }

    /// Somebody else is at it: goes on after a pause.
    fn rest(&mut self, id: u64) {
        let Some(it) = self.copies.registers.tries.get_mut(&id) else { return };
        let longest = PAUSE_MS << it.count.min(6);
        let pause = Duration::from_micros(self.random.between(200, 1_000 * longest));
        it.again_at = Some(self.core.now.mono + pause);
    }

    fn looked(&mut self, id: u64) {
        let Some(it) = self.copies.registers.tries.get(&id) else { return };
        match (paxos::settled(it.heard.values()), &it.op) {
            (Some(held), Some(op)) => {
                let now = self.core.now.wall.0;
                let changed = register::change(it.bucket, op, &held.value, now);
                self.tried(id, Ok(changed.answer));
            }
            _ => self.try_it(id, false),
        }
    }

    /// A majority listens to this try alone, and has told what it holds.
    fn prepared(&mut self, id: u64) {
        let now = self.core.now.wall.0;
        let Some(it) = self.copies.registers.tries.get_mut(&id) else { return };
        let held = std::mem::take(&mut it.heard);
        let held = paxos::newest(held.into_values().map(|held| (held.accepted, held.register)));
        let mut fates = it.sent.iter().map(|(ballot, answer)| (held.fate(*ballot), answer));
        let known = fates.find(|(fate, _)| *fate != Fate::NotDone);
        let known = known.map(|(fate, answer)| (fate, answer.clone()));
        if let Some((Fate::Unknown, _)) = known {
            return self.tried(id, Err(Failure::Unknown));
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
        let call = Call::Copy(Box::new(Step::Accept { bucket, key, ballot, register }));
        for node in nodes {
            let leg = Leg::Try(id, ballot, Question::Accept);
            self.send_leg_in(epoch, node, until, call.clone(), leg);
        }
    }

    fn tried(&mut self, id: u64, result: Result<Answer, Failure>) {
        let Some(it) = self.copies.registers.tries.remove(&id) else { return };
        match (it.purpose, result) {
            (Purpose::Asked(part), Ok(answer)) => self.part_answered(part, answer),
            (Purpose::Asked((number, _)), Err(failure)) => self.fail_asked(number, failure),
            (Purpose::Moves(number), result) => self.key_moved(number, it.key, result.is_ok()),
        }
    }

    /// When some try goes on.
    pub(crate) fn tries_again_at(&self) -> Option<Mono> {
        self.copies.registers.tries.values().filter_map(|it| it.again_at).min()
    }

    /// Goes on with those whose pause is over.
    pub(crate) fn try_again(&mut self) {
        let now = self.core.now.mono;
        let due = self.copies.registers.tries.iter();
        let due = due.filter(|(_, it)| it.again_at.is_some_and(|at| at <= now)).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            self.try_it(id, false);
        }
    }

    /// Whether a leg comes from a node that knows the same places of a bucket, and this node is one of them
    /// in the life that they know.
    pub(super) fn may_accept(&self, bucket: Bucket, epoch: u64) -> bool {
        let Some(record) = self.map.buckets.get(&bucket.0) else { return false };
        let (me, life) = (self.core.me, self.identity.incarnation);
        let members = [&record.members, &record.next];
        record.epoch == epoch && members.iter().any(|members| members.get(&me) == Some(&life))
    }

    // ---- time

    pub(super) fn tend_registers(&mut self) {
        let now = self.core.now.mono;
        let late = self.copies.registers.tries.iter().filter(|(_, it)| it.until <= now);
        let late: Vec<(u64, bool)> = late.map(|(id, it)| (*id, it.sent.is_empty())).collect();
        for (id, nothing_sent) in late {
            let failure = match nothing_sent {
                true => Failure::NotDone(NotDone::NoQuorum),
                false => Failure::Unknown,
            };
            self.tried(id, Err(failure));
        }
        // What was lost on its way, or came to a node that knew other places, is asked again.
        let slow = |it: &Try| it.again_at.is_none() && now >= it.began + super::PATIENCE;
        let slow = self.copies.registers.tries.iter().filter(|(_, it)| slow(it));
        for id in slow.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.rest(id);
        }
        // Places that changed under a try: it begins anew, and sees what it had sent.
        let map = &self.map;
        let moved = |it: &Try| map.buckets.get(&it.bucket.0).is_some_and(|to| to.epoch != it.epoch);
        let moved = self.copies.registers.tries.iter().filter(|(_, it)| moved(it));
        for id in moved.map(|(id, _)| *id).collect::<Vec<_>>() {
            let it = &self.copies.registers.tries[&id];
            let part = sums::part(&it.key);
            let Some(record) = self.map.buckets.get(&it.bucket.0).cloned() else { continue };
            let places = self.voices_of(&record, part);
            if let Some(it) = self.copies.registers.tries.get_mut(&id) {
                (it.places, it.epoch) = (places, record.epoch);
            }
            self.try_it(id, false);
        }
        if self.shards.get(&META).is_some_and(|meta| meta.leads()) {
            self.move_buckets();
        } else {
            self.copies.registers.moving = None;
        }
    }

    /// The leader of the `meta` shard sees to it that copies lie on the nodes that there are.
    fn move_buckets(&mut self) {
        let wanted = self.map.members();
        let buckets = self.map.buckets.values().filter(|it| it.agrees && !it.name.is_empty());
        let to_move = buckets.clone().find(|it| !it.next.is_empty()).cloned();
        if let Some(record) = to_move {
            // Those it goes to may never answer. All that was agreed on meanwhile, the present members have too.
            if record.next != wanted {
                return self.tell_moved(&record, wanted);
            }
            let ours = self.copies.registers.moving.as_ref();
            if ours.is_none_or(|it| it.epoch != record.epoch || it.bucket.0 != record.number) {
                self.begin_move(&record);
            }
            return self.go_on_moving(&record);
        }
        let changed = buckets.into_iter().find(|it| it.members != wanted).cloned();
        if let Some(record) = changed {
            self.tell_moved(&record, wanted);
        }
    }

    fn tell_moved(&mut self, record: &BucketRecord, next: Members) {
        let (number, epoch) = (record.number, record.epoch);
        let command = Command::MoveBucket { number, epoch, next };
        if let Some(meta) = self.shards.get_mut(&META) {
            meta.propose(Origin::Own, Logged::Meta(Box::new(command)));
        }
    }

    /// Every present member is to tell which keys it has.
    fn begin_move(&mut self, record: &BucketRecord) {
        let lives = |(node, life): &(&NodeId, &Incarnation)| {
            self.map.nodes.get(node).is_some_and(|known| known.incarnation == **life)
        };
        let mut left: Vec<(NodeId, Cursor)> =
            record.members.iter().filter(lives).map(|(node, _)| (*node, Cursor(0))).collect();
        let lost = record.members.len() - left.len();
        // A node that is drained and down may never come back. What was agreed on is known to a majority of
        // its places, so fewer than half of them need not be asked.
        let is_gone = |(node, _): &(NodeId, Cursor)| {
            self.map.draining.contains(node) && !self.is_reachable(*node)
        };
        let unasked = lost + left.iter().filter(|member| is_gone(member)).count();
        if 2 * unasked < usize::from(record.copies).min(record.members.len()) {
            left.retain(|member| !is_gone(member));
        }
        self.copies.registers.moving = Some(Moving {
            number: self.copies.next + 1,
            bucket: Bucket(record.number),
            epoch: record.epoch,
            left,
            lost,
            keys: BTreeSet::new(),
            under_way: 0,
        });
        self.copies.number();
        self.ask_for_keys();
    }

    fn ask_for_keys(&mut self) {
        let Some(moving) = &self.copies.registers.moving else { return };
        let Some((node, cursor)) = moving.left.last().copied() else { return };
        let (number, bucket) = (moving.number, moving.bucket);
        let (epoch, until) = (moving.epoch, self.core.now.mono + LEG);
        let walk = Walk::Page { cursor, matching: None, count: 1_000, values: false, kind: None };
        let call = Call::Walk(WalkRequest { bucket, walk });
        self.send_leg_in(epoch, node, until, call, Leg::Keys(number));
    }

    pub(super) fn keys_told(&mut self, number: u64, result: Result<Heard, Failure>) {
        let Some(moving) = self.copies.registers.moving.as_mut().filter(|it| it.number == number)
        else {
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
                self.ask_for_keys();
            }
            // It begins anew.
            _ => self.copies.registers.moving = None,
        }
    }

    fn go_on_moving(&mut self, record: &BucketRecord) {
        let Some(moving) = &mut self.copies.registers.moving else { return };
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
            self.copies.registers.moving = None;
            return self.tell_moved(record, Members::new());
        }
        let (number, until) = (moving.number, self.core.now.mono + LEG);
        for key in next {
            self.begin_try(record, key, None, Purpose::Moves(number), until);
        }
    }

    fn key_moved(&mut self, number: u64, key: Key, done: bool) {
        let moving = self.copies.registers.moving.as_mut().filter(|it| it.number == number);
        let Some(moving) = moving else { return };
        moving.under_way -= 1;
        if !done {
            moving.keys.insert(key);
        }
    }
}
