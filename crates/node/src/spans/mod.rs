//! Shards of buckets that have their own: they are made, moved and dropped while the cluster works, and lie
//! on some of its nodes only.
//!
//! The cluster's map says where each is to have its replicas ([`SpanRecord`]). Whoever is to have one of the
//! first begins with it; a later one begins empty, once the shard's leader speaks to it. The leader changes the
//! membership until it is what the map says (`wanted`), and a replica that is none any more is dropped.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `leads` | which node leads a shard, for those that have no replica of it |
//! | `place` | where new shards go, and where to when nodes come and go |
//! | `split` | a shard that gives a part of its keys to a new one |
//!
//! **No replica comes twice.** One that was dropped has forgotten how it voted. A node that starts may know an
//! old map, by which it should still have that replica, or not have one yet that it has. So it begins and drops
//! none before it has applied what the cluster's leader had when it asked.

mod leads;
mod place;
mod split;

use crate::descriptor::Descriptor;
use crate::node::{META, Node};
use crate::placement::View;
use api::Call;
use base::{Bytes, Incarnation, Index, Membership, NodeId, ReplicaId, ShardId};
use leads::Leads;
pub(crate) use leads::{Lead, decode_leads, encode_leads};
pub(crate) use place::{Size, decode_sizes, encode_sizes};
use protocols::raft::Change;
pub(crate) use split::{Asked, SplitLeg};
use state::ShardKind;
use state::kv::sharded::is_ordered;
use state::kv::{Answer, Bucket};
use state::meta::{ClusterMap, GIVEN_FIRST, NodeRecord, SpanRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::segments::Job;
use storage::wal::Record;

/// What this node knows and does about such shards, besides those that are here.
#[derive(Debug, Default)]
pub(crate) struct Spans {
    leads: Leads,
    /// How far the cluster's map must be for replicas to begin here.
    since: Since,
    /// Shards that were dropped and may still stand in the tables.
    pub dropped: BTreeSet<ShardId>,
    place: place::Place,
    splits: split::Splits,
    /// Replicas may be missing here, or have to leave.
    pub unhosted: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Since {
    /// Nobody was asked in this process's life.
    #[default]
    Unknown,
    Asked,
    /// This index of the cluster's own log.
    Known(Index),
}

/// Whether a shard has a number that was given out while the cluster worked.
pub(crate) fn is_given(id: ShardId) -> bool {
    id.0 > GIVEN_FIRST && !crate::copies::is_own(id)
}

/// What a list of shards shows as the bucket of a log.
const LOGS_NAME: &str = "_logs";
/// How long the question for that may take.
const ASK: Duration = Duration::from_secs(2);

impl Node {
    /// Whether a shard is one of a sharded bucket's.
    pub(crate) fn is_span(&self, id: ShardId) -> bool {
        self.map.spans.contains_key(&id)
    }

    /// Whether a shard has gone with its bucket.
    pub(crate) fn was_dropped(&self, id: ShardId) -> bool {
        is_given(id) && id.0 <= self.map.given && !self.is_span(id)
    }

    /// Begins with the replicas that this node is to have from the first, and drops those that it is to have
    /// no more.
    pub(crate) fn host_spans(&mut self) {
        if self.map.given == 0 || self.core.stopping {
            return;
        }
        let me = (self.core.me, self.identity.incarnation);
        let founds = |span: &&SpanRecord| {
            !self.shards.contains_key(&span.shard) && span.founder_at(me).is_some()
        };
        let wanted: Vec<SpanRecord> = self.map.spans.values().filter(founds).cloned().collect();
        let leaving = self.leaving_spans();
        self.spans.unhosted = !wanted.is_empty() || !leaving.is_empty();
        if self.spans.unhosted && self.knows_map() {
            wanted.iter().for_each(|span| self.found_span(span));
            leaving.into_iter().for_each(|id| self.drop_span(id));
        }
    }

    /// Replicas and requests here hear what the map says anew of their shards.
    pub(crate) fn follow_spans(&mut self, before: &BTreeMap<ShardId, SpanRecord>) {
        for (id, span) in self.map.spans.iter().filter(|(id, span)| before.get(id) != Some(span)) {
            if before.get(id).is_none_or(|before| before.from != span.from) {
                self.clients.keys_moved();
            }
            if let Some(shard) = self.shards.get_mut(id) {
                shard.begins_empty.get_or_insert(span.from.is_some());
            }
        }
    }

    /// Whether the map here is as new as the cluster's was after this process began.
    pub(crate) fn knows_map(&mut self) -> bool {
        match self.spans.since {
            Since::Known(index) => self.map_at >= index,
            Since::Asked => false,
            Since::Unknown => {
                self.spans.since = Since::Asked;
                let until = self.core.now.mono + ASK;
                self.ask_for_mark(META, until);
                false
            }
        }
    }

    /// An index of the `meta` shard's log that was reached after this process began, and so is
    /// higher than that of any earlier start. It is asked for by the first call.
    pub(crate) fn first_meta_index(&mut self) -> Option<Index> {
        self.knows_map();
        if let Since::Known(index) = self.spans.since { Some(index) } else { None }
    }

    /// The cluster's own log had come to this index; `None`: nobody could say.
    pub(crate) fn map_is_at(&mut self, index: Option<Index>) {
        self.spans.since = index.map_or(Since::Unknown, Since::Known);
        if index.is_some() {
            self.host_spans(); // Otherwise somebody is asked again in a moment.
        }
    }

    fn found_span(&mut self, span: &SpanRecord) {
        let me = (self.core.me, self.identity.incarnation);
        let replica = span.founder_at(me).expect("it was looked at");
        let membership = Membership::of_voters(span.founders.clone());
        self.found_replica(span.shard, span.kind(), replica, membership);
    }

    /// Whether the map says that this replica of a shard is to be here, and that it begins empty.
    pub(crate) fn joins_span(&self, id: ShardId, replica: ReplicaId) -> bool {
        let me = (self.core.me, self.identity.incarnation);
        let span = self.map.spans.get(&id);
        span.is_some_and(|span| {
            span.copies.get(&replica) == Some(&me) && !span.founders.contains_key(&replica)
        })
    }

    /// Replicas of shards that are no more, and those that their shard has let go.
    fn leaving_spans(&self) -> Vec<ShardId> {
        let given = ShardId(GIVEN_FIRST)..=ShardId(self.map.given);
        let here = self.shards.range(given).map(|(id, shard)| (*id, shard.descriptor.replica));
        let leaves = |(id, replica): &(ShardId, ReplicaId)| match self.map.spans.get(id) {
            None => true,
            Some(span) => {
                let term = self.shards[id].raft.term();
                span.home_of(*replica).is_none() && self.spans.leads.let_go(*id, term, *replica)
            }
        };
        here.filter(leaves).map(|(id, _)| id).collect()
    }

    fn drop_span(&mut self, id: ShardId) {
        if self.shards[&id].installing.is_some() || self.shards[&id].is_half_way() {
            return; // In a moment.
        }
        let Some(mut shard) = self.shards.remove(&id) else { return };
        tracing::info!(node = %self.core.me, shard = %id, "dropping replica {}", shard.descriptor.replica);
        shard.abandon(&mut self.core);
        self.forget_snapshots(id);
        if shard.descriptor.kind == ShardKind::Log {
            self.transfers.forget(id);
            self.core.files.remove_later(Job::Retain(shard.owner(), u64::MAX, BTreeSet::new()));
        }
        for data in std::mem::take(&mut shard.descriptor.spaces).into_values() {
            self.core.ids.bury(data);
        }
        self.core.records.push(Record::Drop { shard: id });
        self.journal.forget(&mut self.core, id);
        self.forget_flushes(id);
        self.spans.dropped.insert(id);
        self.parked.forget(id);
    }

    /// A replica that was dropped still stands in the tables.
    pub(crate) fn forget_span(&mut self, descriptor: Descriptor) {
        descriptor.spaces.into_values().for_each(|data| self.core.ids.bury(data));
        self.spans.dropped.insert(descriptor.shard);
    }

    /// Whether the members of such a shard are just those that the map says, and all vote.
    pub(crate) fn has_its_members(&self, id: ShardId) -> bool {
        let Some(span) = self.map.spans.get(&id) else { return false };
        let membership = self.shards[&id].raft.membership();
        !membership.is_joint()
            && membership.learners.is_empty()
            && span.leaving.is_empty()
            && membership.voters.keys().eq(span.copies.keys())
    }

    /// In how many such shards a node that is drained may still vote, as their leaders say. A vote of which
    /// the map does not tell where it lies counts.
    ///
    /// Of a node that does not answer, only those count that have no majority without it.
    pub(crate) fn spans_left(&self, node: NodeId) -> usize {
        if !self.map.draining.contains(&node) {
            return 0;
        }
        let counts = |span: &&SpanRecord| {
            let is_there = |it: &ReplicaId| span.home_of(*it).is_none_or(|(home, _)| home == node);
            let voters = match self.lead_of(span.shard) {
                Some(lead) => lead.voters,
                None if span.copies.len() < 3 => {
                    return span.copies.keys().chain(span.leaving.keys()).any(is_there);
                }
                None => span.copies.keys().copied().collect(),
            };
            match self.is_reachable(node) {
                true => voters.iter().chain(span.leaving.keys()).any(is_there),
                false => voters.len() < 3 && voters.iter().any(is_there),
            }
        };
        self.map.spans.values().filter(counts).count()
    }

    /// Whether a shard may be waiting for its first election. Until then it stays where it is: nobody
    /// could move it.
    pub(crate) fn is_being_founded(&self, id: ShardId) -> bool {
        let Some(span) = self.map.spans.get(&id) else { return false };
        let mut founders = span.founders.keys().filter_map(|replica| span.copies.get(replica));
        self.lead_of(id).is_none()
            && self.shards.get(&id).is_none_or(|shard| shard.applied() == Index(0))
            && founders
                .any(|(node, life)| self.map.is_pinned(*node, *life) && self.is_reachable(*node))
    }

    /// Whether a shard's leader says that it has other members than it is to have.
    fn is_moving(&self, span: &SpanRecord) -> bool {
        self.lead_of(span.shard).is_none_or(|lead| {
            lead.members.len() != span.copies.len()
                || lead.members.iter().any(|replica| !span.copies.contains_key(replica))
        })
    }

    /// What the leader of such a shard is to change next, so that its members are those that the map says.
    pub(crate) fn wanted_of_span(&self, id: ShardId) -> Option<Change> {
        let (shard, now) = (&self.shards[&id], self.core.now.mono);
        let membership = shard.raft.membership();
        let map = self.map_of_span(&self.map.spans[&id], membership);
        let patience = Duration::from_nanos(self.core.options.lost_ns);
        let view = View {
            map: &map,
            membership,
            live: &|node| {
                node == self.core.me || self.core.liveness.supported_by(node, now).is_some()
            },
            lost: &|node| self.roster.is_silent_for(node, patience, now),
            caught_up: &|replica| shard.raft.is_caught_up(replica),
        };
        // A vote stays until the copy that is to have it is ready, also while that one's node is down.
        let votes = |node| membership.voters.values().any(|voter| *voter == node);
        let awaits = map.active().any(|record| !votes(record.node));
        let takes_a_vote = |change: &Change| change.demote.len() > change.promote.len();
        // And while one of those who stay is silent: without it they may be no majority.
        let is_risky = |change: &Change| {
            let mut stay = membership.voters.iter().filter(|(it, _)| !change.demote.contains(it));
            stay.any(|(replica, node)| !(view.live)(*node) || map.is_gone(*replica, *node))
        };
        view.next_change().filter(|change| !(takes_a_vote(change) && (awaits || is_risky(change))))
    }

    /// The leader of such a shard says when those who are leaving it vote no more.
    pub(crate) fn end_move(&mut self, id: ShardId) {
        let (shard, Some(span)) = (&self.shards[&id], self.map.spans.get(&id)) else { return };
        let memberships = [shard.raft.membership(), &shard.descriptor.applied.membership];
        let votes = |replica: &ReplicaId| memberships.iter().any(|it| it.votes(*replica));
        if shard.is_settled() && !span.leaving.is_empty() && !span.leaving.keys().any(votes) {
            self.tell_meta(state::meta::Command::EndMove { shard: id, epoch: span.epoch });
        }
    }

    /// A map of the nodes that are to have a replica of this shard, as if there were no others. Those that have
    /// one and are to have none are drained first, and gone once they have no vote and are off the record;
    /// only then does a node get the next one that it is to have.
    fn map_of_span(&self, span: &SpanRecord, membership: &Membership) -> ClusterMap {
        let mut map = ClusterMap::default();
        let record = |node, replica: ReplicaId| NodeRecord {
            node,
            incarnation: Incarnation(replica.0),
            ..NodeRecord::default()
        };
        let lives = |(node, life): &(NodeId, Incarnation)| self.map.is_pinned(*node, *life);
        for (replica, (node, _)) in span.copies.iter().filter(|(_, home)| lives(home)) {
            map.nodes.insert(*node, record(*node, *replica));
        }
        for (replica, node) in membership.all() {
            if let Some(home) = span.copies.get(&replica) {
                // Of one whose disk was replaced nothing is left.
                if !lives(home) {
                    map.dead.insert((node, Incarnation(replica.0)));
                }
                continue;
            }
            let is_known =
                span.founders.contains_key(&replica) || self.map.nodes.contains_key(&node);
            if span.leaving.get(&replica).map_or(membership.votes(replica) && is_known, lives) {
                map.nodes.insert(node, record(node, replica));
                map.draining.insert(node);
            } else {
                map.dead.insert((node, Incarnation(replica.0)));
            }
        }
        map
    }

    /// A shard for people: what it has, where it is, and who leads it as far as is known here.
    pub(crate) fn described_span(&self, id: ShardId) -> Option<Answer> {
        let span = self.map.spans.get(&id)?;
        let bucket = match span.log() {
            Some(_) => LOGS_NAME,
            None => &self.map.sharded.get(&span.bucket)?.name,
        };
        let text = |text: &str| Answer::Bytes(Bytes::copy_from_slice(text.as_bytes()));
        let leader = self.leader_of(id).map_or(0, |(node, _)| node.0 as i64);
        let nodes = span.copies.values().map(|(node, _)| Answer::Integer(node.0 as i64));
        let start = match is_ordered(Bucket(span.bucket)) {
            true => Answer::Bytes(span.start.clone()),
            false => span.log().map_or(Answer::Nil, |log| text(&log.to_string())),
        };
        let size = self.spans.place.size_of(id);
        let from = span.from.map_or(Answer::Nil, |from| Answer::Integer(from.0 as i64));
        Some(Answer::Map(vec![
            text("shard"),
            Answer::Integer(id.0 as i64),
            text("bucket"),
            text(bucket),
            text("from"),
            start,
            text("nodes"),
            Answer::List(nodes.collect()),
            text("leader"),
            Answer::Integer(leader),
            text("split-from"),
            from,
            text("bytes"),
            Answer::Integer(size.bytes as i64),
            text("requests"),
            Answer::Integer(size.load as i64),
            text("moving"),
            Answer::Integer(self.is_moving(span).into()),
        ]))
    }

    /// A command for whoever leads the cluster's own records; nobody waits for the answer.
    fn tell_meta(&mut self, command: state::meta::Command) {
        let until = self.core.now.mono + ASK;
        self.send_unheard(META, until, Call::Members(Box::new(command)));
    }

    /// Asks for a place in a shard's log that nothing was behind when this was asked.
    fn ask_for_mark(&mut self, shard: ShardId, until: base::Mono) {
        self.send_mark(shard, until, Call::Mark { shard });
    }
}
