//! Anti-entropy makes replicas equal, and brings each to the nodes where it belongs.
//!
//! Every second this node does a little of three things:
//!
//! - It compares its replicas with those of one other node, by checksums over ever smaller parts
//!   ([`state::leaderless::merkle`]), and each gets what it lacks.
//! - It hands the replicas that it holds for other nodes to their owners, and then deletes them. While
//!   an owner is away it keeps them, and compares them with the other owners.
//! - It purges a tombstone once every node has confirmed it. A node that is away prevents that, since
//!   it may hold an old value.

use super::{Context, Heard, NodePurpose, TIMEOUT, repair};
use crate::core::shard_ids::local_shard;
use algorithms::versions::Versions;
use api::Call;
use base::{Bytes, Failure, Key, Mono, NodeId};
use state::keyspace::cursor::Cursor;
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Batch, Bucket, Op};
use state::leaderless::merkle::{self, LEAVES, PARTS, Sum};
use state::leaderless::{Step, StoredReplica, tombstones};
use state::meta::BucketRecord;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How often it begins.
const PAUSE: Duration = Duration::from_secs(1);
/// The same while replicas follow a change of the ring.
const HURRIED: Duration = Duration::from_millis(200);
/// Leaves that are looked through in one round.
const LEAVES_MAX: usize = 512;
/// Deleted keys that are looked at in one round.
const TOMBSTONES_MAX: u64 = 64;

/// What is under way.
#[derive(Debug, Default)]
pub(super) struct AntiEntropy {
    at: Option<Mono>,
    turn: usize,
    round: Option<Round>,
    /// Where to go on among the deleted keys.
    tombstones_at: Cursor,
    purges: BTreeMap<u64, Purge>,
    moves: BTreeMap<u64, Move>,
    /// By bucket, leaf and node: the checksum of the hinted replicas when that node was last found
    /// to have them all.
    shown: BTreeMap<(u16, u16, NodeId), Sum>,
}

/// What a request is for.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// What this node holds, in the round's present stage.
    Mine(u64),
    /// What the other one holds.
    Theirs(u64),
    /// A page of deleted keys.
    Tombstones,
    /// What a node holds of a deleted key.
    Purge(u64),
    /// A node was given a replica that was in the wrong place.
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
struct Purge {
    bucket: Bucket,
    key: Key,
    homes: Vec<NodeId>,
    /// Who was asked and did not answer yet.
    waits: BTreeSet<NodeId>,
    /// What the first owner holds.
    held: Option<Bytes>,
}

/// A replica on its way to where it belongs.
#[derive(Debug)]
struct Move {
    bucket: Bucket,
    key: Key,
    sum: u64,
    waits: usize,
}

impl AntiEntropy {
    pub(super) fn tend(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let ready = cx.store.replicas.contains_key(&local_shard(cx.core.me));
        if !ready || self.at.is_some_and(|at| now < at) {
            return;
        }
        let whole = cx.cluster.map.nodes.keys().all(|node| cx.core.is_reachable(*node));
        let pause = if whole && cx.cluster.locations.values().any(|parts| !parts.is_empty()) {
            HURRIED
        } else {
            PAUSE
        };
        self.at = Some(now + pause);
        self.begin_round(cx);
        if self.purges.is_empty() {
            let (cursor, count) = (self.tombstones_at, TOMBSTONES_MAX);
            let walk = Walk::Page { cursor, matching: None, count, values: true, kind: None };
            let call = Call::Walk(WalkRequest { bucket: tombstones::BUCKET, walk });
            self.send(cx, cx.core.me, call, Purpose::Tombstones);
        }
    }

    fn send(&mut self, cx: &mut Context, to: NodeId, call: Call, purpose: Purpose) {
        cx.send_to_node(to, cx.core.now.mono + TIMEOUT, call, NodePurpose::AntiEntropy(purpose));
    }

    // ---- comparing

    /// Begins with the next other node, or this one, and the next bucket.
    fn begin_round(&mut self, cx: &mut Context) {
        if self.round.is_some() {
            return;
        }
        let kept = |record: &&BucketRecord| !record.agrees && !record.name.is_empty();
        let buckets = cx.cluster.map.buckets.values().filter(kept);
        let buckets: Vec<(Bucket, usize)> =
            buckets.map(|record| (Bucket(record.number), record.copies.into())).collect();
        let nodes: Vec<NodeId> = cx.cluster.map.nodes.keys().copied().collect();
        if buckets.is_empty() || nodes.is_empty() {
            return;
        }
        let turn = self.turn;
        self.turn += 1;
        let (bucket, copies) = buckets[turn / nodes.len() % buckets.len()];
        let peer = nodes[turn % nodes.len()];
        if !cx.core.is_reachable(peer) {
            return;
        }
        let number = cx.next_node_request_id();
        self.round = Some(Round {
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
        let names = (0..PARTS).map(|part| merkle::part_name(bucket, part)).collect();
        self.ask_sums(cx, names);
    }

    fn ask_sums(&mut self, cx: &mut Context, names: Vec<Key>) {
        let Some(Round { number, peer, .. }) = self.round else { return };
        let call = Call::Kv(Batch::one(merkle::BUCKET, Op::GetMany(names)));
        self.send(cx, cx.core.me, call.clone(), Purpose::Mine(number));
        if peer != cx.core.me {
            self.send(cx, peer, call, Purpose::Theirs(number));
        }
    }

    fn ask_keys(&mut self, cx: &mut Context, to: NodeId, cursor: Cursor, mine: bool) {
        let Some(Round { number, bucket, .. }) = self.round else { return };
        let (matching, count, kind) = (None, 64, None);
        let walk = Walk::Page { cursor, matching, count, values: true, kind };
        let purpose = if mine { Purpose::Mine(number) } else { Purpose::Theirs(number) };
        self.send(cx, to, Call::Walk(WalkRequest { bucket, walk }), purpose);
    }

    pub(super) fn answered(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        purpose: Purpose,
        result: Result<Heard, Failure>,
    ) {
        let of_round = |number| self.round.as_ref().is_some_and(|it| it.number == number);
        match (purpose, result) {
            (Purpose::Mine(number) | Purpose::Theirs(number), _) if !of_round(number) => {}
            (Purpose::Mine(_) | Purpose::Theirs(_), Err(_)) => self.round = None,
            (Purpose::Mine(_), Ok(heard)) => self.side_answered(cx, from, true, heard),
            (Purpose::Theirs(_), Ok(heard)) => self.side_answered(cx, from, false, heard),
            (Purpose::Tombstones, Ok(Heard::Walk(WalkReply::Page { next, found }))) => {
                self.tombstones_at = next;
                found.into_iter().for_each(|found| self.check_tombstone(cx, found));
            }
            (Purpose::Tombstones, _) => {}
            (Purpose::Purge(id), Ok(Heard::Answers(answers))) => {
                self.tombstone_checked(cx, id, from, answers.into_iter().next());
            }
            (Purpose::Purge(id), _) => drop(self.purges.remove(&id)),
            (Purpose::Moved(id), Ok(Heard::Answers(answers))) if !super::refuses(&answers) => {
                self.moved(cx, id);
            }
            // Somebody does not have it: it stays here.
            (Purpose::Moved(id), _) => drop(self.moves.remove(&id)),
        }
    }

    fn side_answered(&mut self, cx: &mut Context, from: NodeId, mine: bool, heard: Heard) {
        let Some(round) = &mut self.round else { return };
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
                let beyond = found.last().is_some_and(|found| merkle::leaf(&found.key) > leaf);
                let found = found.into_iter().filter(|found| merkle::leaf(&found.key) == leaf);
                keys.extend(found.filter_map(|found| {
                    Some((found.key, StoredReplica::read(found.value?).ok()?.versions))
                }));
                let whole = beyond || next == Cursor(0) || next >= merkle::begin(leaf + 1);
                *side = Some(Side::Keys(keys, whole));
                if !whole {
                    return self.ask_keys(cx, from, next, mine);
                }
            }
            Heard::Walk(_) => return,
        }
        let whole = |side: &Option<Side>| !matches!(side, None | Some(Side::Keys(_, false)));
        let alone = round.peer == cx.core.me;
        if whole(&round.mine) && (alone || whole(&round.theirs)) {
            let (mine, theirs) = (round.mine.take(), round.theirs.take());
            self.compare(cx, mine, theirs);
        }
    }

    /// Both sides are here.
    fn compare(&mut self, cx: &mut Context, mine: Option<Side>, theirs: Option<Side>) {
        let me = cx.core.me;
        let Some(Round { bucket, copies, peer, stage, .. }) = self.round else {
            return;
        };
        match (stage, mine, theirs) {
            (Stage::Parts, Some(Side::Sums(mine)), theirs) => {
                let theirs = if let Some(Side::Sums(sums)) = theirs { sums } else { Vec::new() };
                let mut parts = VecDeque::new();
                if cx.cluster.map.nodes.keys().all(|node| cx.core.is_reachable(*node)) {
                    self.shown.clear();
                }
                for (part, sum) in (0..PARTS).zip(&mine) {
                    let places = cx.cluster.preference_list(cx.core, part);
                    let homes = &places[..copies.min(places.len())];
                    let differs = match (homes.contains(&me), peer == me) {
                        (false, true) => sum.count > 0,
                        (true, true) => false,
                        (true, false) => {
                            homes.contains(&peer) && theirs.get(usize::from(part)) != Some(sum)
                        }
                        (false, false) => {
                            let away = |home: &NodeId| !cx.core.is_reachable(*home);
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
                let stands_in = self.stands_in(cx, part, copies);
                let shown = &self.shown;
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
                Some(Side::Keys(mut theirs, _)) if self.stands_in(cx, leaf / LEAVES, copies) => {
                    theirs.retain(|key, _| mine.contains_key(key));
                    if mine == theirs {
                        self.note_shown(bucket, leaf, peer);
                    }
                    self.exchange(cx, bucket, peer, mine, theirs);
                }
                Some(Side::Keys(theirs, _)) => self.exchange(cx, bucket, peer, mine, theirs),
                _ => mine
                    .into_iter()
                    .for_each(|(key, held)| self.move_home(cx, bucket, copies, key, held)),
            },
            _ => return self.round = None,
        }
        self.next_stage(cx);
    }

    fn set_round(&mut self, change: impl FnOnce(&mut Round)) {
        if let Some(round) = &mut self.round {
            change(round);
        }
    }

    fn next_stage(&mut self, cx: &mut Context) {
        let me = cx.core.me;
        let Some(round) = &mut self.round else { return };
        let (bucket, peer) = (round.bucket, round.peer);
        if round.looked >= LEAVES_MAX {
            self.round = None;
        } else if let Some(leaf) = round.leaves.pop_front() {
            round.looked += 1;
            round.stage = Stage::Keys(leaf);
            self.ask_keys(cx, me, merkle::begin(leaf), true);
            if peer != me {
                self.ask_keys(cx, peer, merkle::begin(leaf), false);
            }
        } else if let Some(part) = round.parts.pop_front() {
            round.stage = Stage::Leaves(part);
            let leaves = part * LEAVES..=part * LEAVES + (LEAVES - 1);
            self.ask_sums(cx, leaves.map(|leaf| merkle::leaf_name(bucket, leaf)).collect());
        } else {
            self.round = None;
        }
    }

    /// Whether replicas of a part are here only for others.
    fn stands_in(&mut self, cx: &mut Context, part: u16, copies: usize) -> bool {
        let me = cx.core.me;
        !cx.cluster.preference_list(cx.core, part).iter().take(copies).any(|home| *home == me)
    }

    /// Until they change, replicas that are kept for somebody else need not be compared with this node's again.
    fn note_shown(&mut self, bucket: Bucket, leaf: u16, peer: NodeId) {
        let sums = self.round.as_ref().map(|round| &round.sums);
        let sum = sums.and_then(|sums| sums.get(usize::from(leaf % LEAVES))).copied();
        if let Some(sum) = sum {
            self.shown.insert((bucket.0, leaf, peer), sum);
        }
    }

    /// Each gets what it lacks.
    fn exchange(
        &mut self,
        cx: &mut Context,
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
                repair(cx, cx.core.me, bucket, &key, all.clone());
            }
            if there.as_ref() != Some(&all) {
                repair(cx, peer, bucket, &key, all);
            }
        }
    }

    // ---- replicas in the wrong place

    /// Gives a replica to all whose it is; once they have it, it is forgotten here.
    fn move_home(
        &mut self,
        cx: &mut Context,
        bucket: Bucket,
        copies: usize,
        key: Key,
        held: Bytes,
    ) {
        let places = cx.cluster.preference_list(cx.core, merkle::part(&key));
        let homes = &places[..copies.min(places.len())];
        if homes.contains(&cx.core.me) || !homes.iter().all(|home| cx.core.is_reachable(*home)) {
            return;
        }
        let (id, sum, waits) = (cx.next_node_request_id(), merkle::of(&key, &held), homes.len());
        self.moves.insert(id, Move { bucket, key: key.clone(), sum, waits });
        for home in homes.iter().copied() {
            let (key, versions) = (key.clone(), held.clone());
            let step = Step::Merge { node: 0, bucket, key, versions };
            self.send(cx, home, Call::LeaderlessStep(Box::new(step)), Purpose::Moved(id));
        }
    }

    fn moved(&mut self, cx: &mut Context, id: u64) {
        let Some(Move { waits, .. }) = self.moves.get_mut(&id) else { return };
        *waits -= 1;
        if *waits == 0
            && let Some(Move { bucket, key, sum, .. }) = self.moves.remove(&id)
        {
            self.delete_replica(cx, cx.core.me, bucket, key, sum);
        }
    }

    fn delete_replica(&mut self, cx: &mut Context, at: NodeId, bucket: Bucket, key: Key, sum: u64) {
        let until = cx.core.now.mono + TIMEOUT;
        let call = Call::LeaderlessStep(Box::new(Step::Forget { bucket, key, sum }));
        cx.send_to_node(at, until, call, NodePurpose::Nothing);
    }

    // ---- deleted keys

    /// A key was deleted or has ended; the first of those who have it sees to it that all forget it.
    fn check_tombstone(&mut self, cx: &mut Context, found: Found) {
        let value = found.value.unwrap_or_default();
        let Ok((bucket, key, from_ms)) = tombstones::read(&found.key, value) else { return };
        let record = cx.cluster.map.buckets.get(&bucket.0).filter(|record| !record.name.is_empty());
        let Some(copies) = record.map(|record| usize::from(record.copies)) else { return };
        let places = cx.cluster.preference_list(cx.core, merkle::part(&key));
        let all: BTreeSet<NodeId> = cx.cluster.map.nodes.keys().copied().collect();
        if from_ms > cx.core.now.wall.0 / base::time::MILLISECOND
            || places.first() != Some(&cx.core.me)
            || !all.iter().all(|node| cx.core.is_reachable(*node))
        {
            return;
        }
        let homes = places[..copies.min(places.len())].to_vec();
        let id = cx.next_node_request_id();
        let purge = Purge { bucket, key: key.clone(), homes, waits: all.clone(), held: None };
        self.purges.insert(id, purge);
        for node in all {
            let call = Call::Kv(Batch::one(bucket, Op::Get(key.clone())));
            self.send(cx, node, call, Purpose::Purge(id));
        }
    }

    fn tombstone_checked(
        &mut self,
        cx: &mut Context,
        id: u64,
        from: NodeId,
        answer: Option<Answer>,
    ) {
        let now_ms = cx.core.now.wall.0 / base::time::MILLISECOND;
        let Some(purge) = self.purges.get_mut(&id) else { return };
        let held = match answer {
            Some(Answer::Bytes(value)) => StoredReplica::read(value).ok().map(|held| held.versions),
            _ => None,
        };
        let is_over = |held: &Bytes| {
            Versions::decode(held.clone())
                .is_ok_and(|versions| tombstones::is_over(&versions, now_ms))
        };
        let agrees = match (purge.homes.contains(&from), &held) {
            (false, held) => held.is_none(),
            (true, Some(held)) => {
                is_over(held) && purge.held.as_ref().is_none_or(|first| first == held)
            }
            (true, None) => false,
        };
        if !agrees {
            self.purges.remove(&id);
            return;
        }
        purge.held = purge.held.take().or(held);
        purge.waits.remove(&from);
        if !purge.waits.is_empty() {
            return;
        }
        let Some(Purge { bucket, key, homes, held: Some(held), .. }) = self.purges.remove(&id)
        else {
            return;
        };
        let sum = merkle::of(&key, &held);
        homes.into_iter().for_each(|home| self.delete_replica(cx, home, bucket, key.clone(), sum));
    }
}

pub(super) fn read_sums(answers: Vec<Answer>) -> Vec<Sum> {
    let Some(Answer::List(sums)) = answers.into_iter().next() else { return Vec::new() };
    let value = |answer| if let Answer::Bytes(value) = answer { Some(value) } else { None };
    sums.into_iter().map(|answer| Sum::read(value(answer))).collect()
}

/// How many replicas there are, by their sums.
pub(super) fn count(heard: Heard) -> u64 {
    let Heard::Answers(answers) = heard else { return 0 };
    read_sums(answers).iter().map(|sum| sum.count).sum()
}
