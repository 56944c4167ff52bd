//! Copies that differ are made the same, and each is where it belongs.
//!
//! Every second this node does a little of three things:
//!
//! - it compares its copies with those of one other node, by sums over ever smaller parts
//!   ([`state::copies::sums`]), and each gives the other what it lacks;
//! - copies that it holds for others (it stood in for a node, or nodes came and went) it gives to those
//!   whose they are, and then forgets them; while one of those is away it keeps them, and compares with the others;
//! - keys that were deleted are forgotten once every node of the cluster has said that it knows. One that
//!   is away keeps them from being forgotten, since it may hold an old value.

use super::{Heard, LEG, Purpose as Leg};
use crate::node::Node;
use api::Call;
use base::{Bytes, Failure, Key, Mono, NodeId};
use protocols::versions::Versions;
use state::copies::sums::{self, LEAVES, PARTS, Sum};
use state::copies::{Held, Step, graves};
use state::kv::scan::{Cursor, Found, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Batch, Bucket, Op};
use state::meta::BucketRecord;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How often it begins.
const PAUSE: Duration = Duration::from_secs(1);
/// The same while copies follow a change of the ring.
const HURRIED: Duration = Duration::from_millis(200);
/// Leaves that are looked through in one round.
const LEAVES_MAX: usize = 512;
/// Deleted keys that are looked at in one round.
const GRAVES_MAX: u64 = 64;

/// What is under way.
#[derive(Debug, Default)]
pub(super) struct Agree {
    at: Option<Mono>,
    turn: usize,
    round: Option<Round>,
    /// Where to go on among the deleted keys.
    graves: Cursor,
    burials: BTreeMap<u64, Burial>,
    moves: BTreeMap<u64, Move>,
    /// By bucket, leaf and node: copies that are kept here for somebody who is away, and that this one had all when
    /// they were like this.
    shown: BTreeMap<(u16, u16, NodeId), Sum>,
}

/// What a leg is for.
#[derive(Debug)]
pub(super) enum Purpose {
    /// What this node holds, in the round's present stage.
    Mine(u64),
    /// What the other one holds.
    Theirs(u64),
    /// A page of deleted keys.
    Graves,
    /// What a node holds of a deleted key.
    Burial(u64),
    /// A node was given a copy that was in the wrong place.
    Moved(u64),
}

/// Two nodes compare a bucket; or one looks for what it holds for others, if it is both.
#[derive(Debug)]
struct Round {
    number: u64,
    bucket: Bucket,
    copies: usize,
    peer: NodeId,
    /// Parts and leaves to look through.
    parts: VecDeque<u16>,
    leaves: VecDeque<u16>,
    /// This node's, of the part that these leaves are of.
    sums: Vec<Sum>,
    looked: usize,
    stage: Stage,
    mine: Option<Side>,
    theirs: Option<Side>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Parts,
    Leaves(u16),
    Keys(u16),
}

/// What one side holds, in the present stage.
#[derive(Debug)]
enum Side {
    Sums(Vec<Sum>),
    /// Keys so far, and whether these are all.
    Keys(BTreeMap<Key, Bytes>, bool),
}

/// A key that was deleted.
#[derive(Debug)]
struct Burial {
    bucket: Bucket,
    key: Key,
    homes: Vec<NodeId>,
    /// Who was asked and did not answer yet.
    waits: BTreeSet<NodeId>,
    /// What the first home holds.
    held: Option<Bytes>,
}

/// A copy on its way to where it belongs.
#[derive(Debug)]
struct Move {
    bucket: Bucket,
    key: Key,
    sum: u64,
    waits: usize,
}

impl Node {
    pub(super) fn agree(&mut self) {
        let now = self.core.now.mono;
        let ready = self.shards.contains_key(&super::shard_of(self.core.me));
        if !ready || self.copies.agree.at.is_some_and(|at| now < at) {
            return;
        }
        let whole = self.map.nodes.keys().all(|node| self.is_reachable(*node));
        let pause = if whole && self.copies.handover.goes_on() { HURRIED } else { PAUSE };
        self.copies.agree.at = Some(now + pause);
        self.begin_round();
        if self.copies.agree.burials.is_empty() {
            let (cursor, count) = (self.copies.agree.graves, GRAVES_MAX);
            let walk = Walk::Page { cursor, matching: None, count, values: true, kind: None };
            let call = Call::Walk(WalkRequest { bucket: graves::BUCKET, walk });
            self.agree_leg(self.core.me, call, Purpose::Graves);
        }
    }

    fn agree_leg(&mut self, to: NodeId, call: Call, purpose: Purpose) {
        self.send_leg(to, self.core.now.mono + LEG, call, Leg::Agree(purpose));
    }

    // ---- comparing

    /// Begins with the next other node, or this one, and the next bucket.
    fn begin_round(&mut self) {
        if self.copies.agree.round.is_some() {
            return;
        }
        let kept = |record: &&BucketRecord| !record.agrees && !record.name.is_empty();
        let buckets = self.map.buckets.values().filter(kept);
        let buckets: Vec<(Bucket, usize)> =
            buckets.map(|record| (Bucket(record.number), record.copies.into())).collect();
        let nodes: Vec<NodeId> = self.map.nodes.keys().copied().collect();
        if buckets.is_empty() || nodes.is_empty() {
            return;
        }
        let turn = self.copies.agree.turn;
        self.copies.agree.turn += 1;
        let (bucket, copies) = buckets[turn / nodes.len() % buckets.len()];
        let peer = nodes[turn % nodes.len()];
        if !self.is_reachable(peer) {
            return;
        }
        let number = self.copies.number();
        self.copies.agree.round = Some(Round {
            number,
            bucket,
            copies,
            peer,
            parts: VecDeque::new(),
            leaves: VecDeque::new(),
            sums: Vec::new(),
            looked: 0,
            stage: Stage::Parts,
            mine: None,
            theirs: None,
        });
        let names = (0..PARTS).map(|part| sums::part_name(bucket, part)).collect();
        self.ask_sums(names);
    }

    fn ask_sums(&mut self, names: Vec<Key>) {
        let Some(Round { number, peer, .. }) = self.copies.agree.round else { return };
        let call = Call::Kv(Batch::one(sums::BUCKET, Op::GetMany(names)));
        self.agree_leg(self.core.me, call.clone(), Purpose::Mine(number));
        if peer != self.core.me {
            self.agree_leg(peer, call, Purpose::Theirs(number));
        }
    }

    fn ask_keys(&mut self, to: NodeId, cursor: Cursor, mine: bool) {
        let Some(Round { number, bucket, .. }) = self.copies.agree.round else { return };
        let (matching, count, kind) = (None, 64, None);
        let walk = Walk::Page { cursor, matching, count, values: true, kind };
        let purpose = if mine { Purpose::Mine(number) } else { Purpose::Theirs(number) };
        self.agree_leg(to, Call::Walk(WalkRequest { bucket, walk }), purpose);
    }

    pub(super) fn agree_answered(
        &mut self,
        from: NodeId,
        purpose: Purpose,
        result: Result<Heard, Failure>,
    ) {
        let of_round =
            |number| self.copies.agree.round.as_ref().is_some_and(|it| it.number == number);
        match (purpose, result) {
            (Purpose::Mine(number) | Purpose::Theirs(number), _) if !of_round(number) => {}
            (Purpose::Mine(_) | Purpose::Theirs(_), Err(_)) => self.copies.agree.round = None,
            (Purpose::Mine(_), Ok(heard)) => self.side_answered(from, true, heard),
            (Purpose::Theirs(_), Ok(heard)) => self.side_answered(from, false, heard),
            (Purpose::Graves, Ok(Heard::Walk(WalkReply::Page { next, found }))) => {
                self.copies.agree.graves = next;
                found.into_iter().for_each(|found| self.look_at_grave(found));
            }
            (Purpose::Graves, _) => {}
            (Purpose::Burial(id), Ok(Heard::Answers(answers))) => {
                self.heard_of_grave(id, from, answers.into_iter().next());
            }
            (Purpose::Burial(id), _) => drop(self.copies.agree.burials.remove(&id)),
            (Purpose::Moved(id), Ok(Heard::Answers(answers))) if !super::refuses(&answers) => {
                self.moved(id);
            }
            // Somebody does not have it: it stays here.
            (Purpose::Moved(id), _) => drop(self.copies.agree.moves.remove(&id)),
        }
    }

    fn side_answered(&mut self, from: NodeId, mine: bool, heard: Heard) {
        let Some(round) = &mut self.copies.agree.round else { return };
        let side = if mine { &mut round.mine } else { &mut round.theirs };
        match heard {
            Heard::Answers(answers) => {
                *side = Some(Side::Sums(read_sums(answers)));
            }
            Heard::Walk(WalkReply::Page { next, found }) => {
                let Stage::Keys(leaf) = round.stage else { return };
                let mut keys = match side.take() {
                    Some(Side::Keys(keys, _)) => keys,
                    _ => BTreeMap::new(),
                };
                let beyond = found.last().is_some_and(|found| sums::leaf(&found.key) > leaf);
                let found = found.into_iter().filter(|found| sums::leaf(&found.key) == leaf);
                keys.extend(found.filter_map(|found| {
                    Some((found.key, Held::read(found.value?).ok()?.versions))
                }));
                let whole = beyond || next == Cursor(0) || next >= sums::begin(leaf + 1);
                *side = Some(Side::Keys(keys, whole));
                if !whole {
                    return self.ask_keys(from, next, mine);
                }
            }
            Heard::Walk(_) => return,
        }
        let whole = |side: &Option<Side>| !matches!(side, None | Some(Side::Keys(_, false)));
        let alone = round.peer == self.core.me;
        if whole(&round.mine) && (alone || whole(&round.theirs)) {
            let (mine, theirs) = (round.mine.take(), round.theirs.take());
            self.compare(mine, theirs);
        }
    }

    /// Both sides are here.
    fn compare(&mut self, mine: Option<Side>, theirs: Option<Side>) {
        let me = self.core.me;
        let Some(Round { bucket, copies, peer, stage, .. }) = self.copies.agree.round else {
            return;
        };
        match (stage, mine, theirs) {
            (Stage::Parts, Some(Side::Sums(mine)), theirs) => {
                let theirs = if let Some(Side::Sums(sums)) = theirs { sums } else { Vec::new() };
                let mut parts = VecDeque::new();
                if self.map.nodes.keys().all(|node| self.is_reachable(*node)) {
                    self.copies.agree.shown.clear();
                }
                for (part, sum) in (0..PARTS).zip(&mine) {
                    let places = self.places(part);
                    let homes = &places[..copies.min(places.len())];
                    let differs = match (homes.contains(&me), peer == me) {
                        (false, true) => sum.count > 0,
                        (true, true) => false,
                        (true, false) => {
                            homes.contains(&peer) && theirs.get(usize::from(part)) != Some(sum)
                        }
                        (false, false) => {
                            let away = |home: &NodeId| !self.is_reachable(*home);
                            sum.count > 0 && homes.contains(&peer) && homes.iter().any(away)
                        }
                    };
                    if differs {
                        parts.push_back(part);
                    }
                }
                self.set_round(|round| round.parts = parts);
            }
            (Stage::Leaves(part), Some(Side::Sums(mine)), theirs) => {
                let theirs = if let Some(Side::Sums(sums)) = theirs { sums } else { Vec::new() };
                let stands_in = self.stands_in(part, copies);
                let shown = &self.copies.agree.shown;
                let leaf = |at: usize| part * LEAVES + at as u16;
                let differs = |(at, sum): &(usize, &Sum)| match (peer == me, stands_in) {
                    (true, _) => sum.count > 0,
                    (_, true) => {
                        sum.count > 0 && shown.get(&(bucket.0, leaf(*at), peer)) != Some(sum)
                    }
                    _ => theirs.get(*at) != Some(sum),
                };
                let differing = mine.iter().enumerate().filter(differs);
                let leaves = differing.map(|(at, _)| leaf(at)).collect();
                self.set_round(|round| (round.leaves, round.sums) = (leaves, mine));
            }
            (Stage::Keys(leaf), Some(Side::Keys(mine, _)), theirs) => match theirs {
                Some(Side::Keys(mut theirs, _)) if self.stands_in(leaf / LEAVES, copies) => {
                    theirs.retain(|key, _| mine.contains_key(key));
                    if mine == theirs {
                        self.note_shown(bucket, leaf, peer);
                    }
                    self.exchange(bucket, peer, mine, theirs);
                }
                Some(Side::Keys(theirs, _)) => self.exchange(bucket, peer, mine, theirs),
                _ => mine
                    .into_iter()
                    .for_each(|(key, held)| self.move_home(bucket, copies, key, held)),
            },
            _ => return self.copies.agree.round = None,
        }
        self.next_stage();
    }

    fn set_round(&mut self, change: impl FnOnce(&mut Round)) {
        if let Some(round) = &mut self.copies.agree.round {
            change(round);
        }
    }

    fn next_stage(&mut self) {
        let me = self.core.me;
        let Some(round) = &mut self.copies.agree.round else { return };
        let (bucket, peer) = (round.bucket, round.peer);
        if round.looked >= LEAVES_MAX {
            self.copies.agree.round = None;
        } else if let Some(leaf) = round.leaves.pop_front() {
            round.looked += 1;
            round.stage = Stage::Keys(leaf);
            self.ask_keys(me, sums::begin(leaf), true);
            if peer != me {
                self.ask_keys(peer, sums::begin(leaf), false);
            }
        } else if let Some(part) = round.parts.pop_front() {
            round.stage = Stage::Leaves(part);
            let leaves = part * LEAVES..=part * LEAVES + (LEAVES - 1);
            self.ask_sums(leaves.map(|leaf| sums::leaf_name(bucket, leaf)).collect());
        } else {
            self.copies.agree.round = None;
        }
    }

    /// Whether copies of a part are here only for others.
    fn stands_in(&mut self, part: u16, copies: usize) -> bool {
        let me = self.core.me;
        !self.places(part).iter().take(copies).any(|home| *home == me)
    }

    /// Until they change, copies that are kept for somebody else need not be compared with this node's again.
    fn note_shown(&mut self, bucket: Bucket, leaf: u16, peer: NodeId) {
        let sums = self.copies.agree.round.as_ref().map(|round| &round.sums);
        let sum = sums.and_then(|sums| sums.get(usize::from(leaf % LEAVES))).copied();
        if let Some(sum) = sum {
            self.copies.agree.shown.insert((bucket.0, leaf, peer), sum);
        }
    }

    /// Each gets what it lacks.
    fn exchange(
        &mut self,
        bucket: Bucket,
        peer: NodeId,
        mut mine: BTreeMap<Key, Bytes>,
        mut theirs: BTreeMap<Key, Bytes>,
    ) {
        let keys: BTreeSet<Key> = mine.keys().chain(theirs.keys()).cloned().collect();
        for key in keys {
            let (here, there) = (mine.remove(&key), theirs.remove(&key));
            if here == there {
                continue;
            }
            let read = |held: &Option<Bytes>| {
                held.clone().map_or_else(|| Ok(Versions::default()), Versions::decode)
            };
            let (Ok(mut all), Ok(other)) = (read(&here), read(&there)) else { continue };
            all.merge(&other);
            let all = all.encode();
            if here.as_ref() != Some(&all) {
                self.give(self.core.me, bucket, &key, all.clone());
            }
            if there.as_ref() != Some(&all) {
                self.give(peer, bucket, &key, all);
            }
        }
    }

    // ---- copies in the wrong place

    /// Gives a copy to all whose it is; once they have it, it is forgotten here.
    fn move_home(&mut self, bucket: Bucket, copies: usize, key: Key, held: Bytes) {
        let places = self.places(sums::part(&key));
        let homes = &places[..copies.min(places.len())];
        if homes.contains(&self.core.me) || !homes.iter().all(|home| self.is_reachable(*home)) {
            return;
        }
        let (id, sum, waits) = (self.copies.number(), sums::of(&key, &held), homes.len());
        self.copies.agree.moves.insert(id, Move { bucket, key: key.clone(), sum, waits });
        for home in homes.iter().copied() {
            let (key, versions) = (key.clone(), held.clone());
            let step = Step::Merge { node: 0, bucket, key, versions };
            self.agree_leg(home, Call::Copy(Box::new(step)), Purpose::Moved(id));
        }
    }

    fn moved(&mut self, id: u64) {
        let Some(Move { waits, .. }) = self.copies.agree.moves.get_mut(&id) else { return };
        *waits -= 1;
        if *waits == 0
            && let Some(Move { bucket, key, sum, .. }) = self.copies.agree.moves.remove(&id)
        {
            self.forget_copy(self.core.me, bucket, key, sum);
        }
    }

    fn forget_copy(&mut self, at: NodeId, bucket: Bucket, key: Key, sum: u64) {
        let until = self.core.now.mono + LEG;
        let call = Call::Copy(Box::new(Step::Forget { bucket, key, sum }));
        self.send_leg(at, until, call, Leg::Gift);
    }

    // ---- deleted keys

    /// A key was deleted or has ended; the first of those who have it sees to it that all forget it.
    fn look_at_grave(&mut self, found: Found) {
        let value = found.value.unwrap_or_default();
        let Ok((bucket, key, from_ms)) = graves::read(&found.key, value) else { return };
        let record = self.map.buckets.get(&bucket.0).filter(|record| !record.name.is_empty());
        let Some(copies) = record.map(|record| usize::from(record.copies)) else { return };
        let places = self.places(sums::part(&key));
        let all: BTreeSet<NodeId> = self.map.nodes.keys().copied().collect();
        if from_ms > self.core.now.wall.0 / base::time::MILLISECOND
            || places.first() != Some(&self.core.me)
            || !all.iter().all(|node| self.is_reachable(*node))
        {
            return;
        }
        let homes = places[..copies.min(places.len())].to_vec();
        let id = self.copies.number();
        let burial = Burial { bucket, key: key.clone(), homes, waits: all.clone(), held: None };
        self.copies.agree.burials.insert(id, burial);
        for node in all {
            let call = Call::Kv(Batch::one(bucket, Op::Get(key.clone())));
            self.agree_leg(node, call, Purpose::Burial(id));
        }
    }

    fn heard_of_grave(&mut self, id: u64, from: NodeId, answer: Option<Answer>) {
        let now_ms = self.core.now.wall.0 / base::time::MILLISECOND;
        let Some(burial) = self.copies.agree.burials.get_mut(&id) else { return };
        let held = match answer {
            Some(Answer::Bytes(value)) => Held::read(value).ok().map(|held| held.versions),
            _ => None,
        };
        let is_over = |held: &Bytes| {
            Versions::decode(held.clone()).is_ok_and(|versions| graves::is_over(&versions, now_ms))
        };
        let agrees = match (burial.homes.contains(&from), &held) {
            (false, held) => held.is_none(),
            (true, Some(held)) => {
                is_over(held) && burial.held.as_ref().is_none_or(|first| first == held)
            }
            (true, None) => false,
        };
        if !agrees {
            self.copies.agree.burials.remove(&id);
            return;
        }
        burial.held = burial.held.take().or(held);
        burial.waits.remove(&from);
        if !burial.waits.is_empty() {
            return;
        }
        let Some(Burial { bucket, key, homes, held: Some(held), .. }) =
            self.copies.agree.burials.remove(&id)
        else {
            return;
        };
        let sum = sums::of(&key, &held);
        homes.into_iter().for_each(|home| self.forget_copy(home, bucket, key.clone(), sum));
    }
}

pub(super) fn read_sums(answers: Vec<Answer>) -> Vec<Sum> {
    let Some(Answer::List(sums)) = answers.into_iter().next() else { return Vec::new() };
    let value = |answer| if let Answer::Bytes(value) = answer { Some(value) } else { None };
    sums.into_iter().map(|answer| Sum::read(value(answer))).collect()
}

/// How many copies there are, by their sums.
pub(super) fn count(heard: Heard) -> u64 {
    let Heard::Answers(answers) = heard else { return 0 };
    read_sums(answers).iter().map(|sum| sum.count).sum()
}
