//! Where a shard's replicas live, and which of them vote: a pure function from what its leader sees to
//! the next change of membership.
//!
//! Every node has a replica of `meta`. The databases and the tree get new replicas until seven usable
//! nodes have one, and on any node that asks for one. How many replicas vote follows from how many nodes
//! there are:
//!
//! | nodes | votes | survives |
//! | --- | --- | --- |
//! | 1, 2 | 1 | no loss: with two voters the loss of either would stop the shard |
//! | 3, 4 | 3 | the loss of one |
//! | 5 and more | 5 | the loss of two |
//!
//! A cluster that was founded with other numbers keeps them. Replicas learn first and vote once they have
//! caught up; two at a time, since an even number of voters survives no more than one less does. A vote
//! leaves a node that is drained, or was silent for long, for a replica that is ready to take it: so there is
//! never one vote less in between. A drained node keeps its replica, under the same id, until it is removed:
//! ids of replicas never come again.

use algorithms::raft::Change;
use base::{Membership, NodeId, ReplicaId};
use state::meta::ClusterMap;

/// The most votes that a shard is given.
const VOTERS_MAX: usize = 5;
/// So many nodes have a replica of the databases and the tree: the voters and two spares.
const REPLICAS_MAX: usize = 7;

/// What a leader sees.
pub(crate) struct View<'a> {
    pub map: &'a ClusterMap,
    pub membership: &'a Membership,
    /// Whether a node was heard of just now.
    pub live: &'a dyn Fn(NodeId) -> bool,
    /// Whether a node has been silent for so long that another one should have its vote.
    pub lost: &'a dyn Fn(NodeId) -> bool,
    /// Whether a replica has nearly all of the log.
    pub caught_up: &'a dyn Fn(ReplicaId) -> bool,
    /// Whether a node is to have a replica however many there are.
    pub needs_replica: &'a dyn Fn(NodeId) -> bool,
}

impl View<'_> {
    /// What to change next, if anything.
    pub fn next_change(&self) -> Option<Change> {
        if self.membership.is_joint() {
            return None;
        }
        // Votes are given before any is taken: what one voter hands to another is lost with that one.
        self.replace_gone()
            .or_else(|| self.add_copy())
            .or_else(|| self.add_votes())
            .or_else(|| self.hand_on_a_vote())
            .or_else(|| self.part_zones())
    }

    /// A replica whose data directory is gone for good makes way for one on its node's new directory, if
    /// the node is still a member.
    fn replace_gone(&self) -> Option<Change> {
        let members = self.membership.voters.iter().chain(&self.membership.learners);
        let (gone, node) = members
            .map(|(replica, node)| (*replica, *node))
            .find(|(replica, node)| self.map.is_gone(*replica, *node))?;
        let fresh = self.map.nodes.get(&node).map(|record| ReplicaId(record.incarnation.0));
        let fresh = fresh.filter(|fresh| self.membership.node_of(*fresh).is_none());
        let voted = self.membership.votes(gone);
        Some(Change {
            remove: [gone].into(),
            add_learners: fresh.map(|fresh| (fresh, node)).into_iter().collect(),
            promote: self.ready().filter(|_| voted).take(1).collect(),
            ..Change::default()
        })
    }

    /// Replicas that could vote at once.
    fn ready(&self) -> impl Iterator<Item = ReplicaId> {
        let learners = self.membership.learners.iter();
        let may = |node: NodeId| self.takes_votes(node) && (self.live)(node);
        learners
            .filter(move |(replica, node)| may(**node) && (self.caught_up)(**replica))
            .map(|(replica, _)| *replica)
    }

    fn takes_votes(&self, node: NodeId) -> bool {
        self.map.nodes.contains_key(&node) && !self.map.draining.contains(&node)
    }

    fn hand_on_a_vote(&self) -> Option<Change> {
        // Of a node that this map does not know yet, nothing is concluded.
        let drained = |node: &NodeId| self.map.draining.contains(node);
        let leaves = |node: &NodeId| drained(node) || (self.lost)(*node);
        // Those that are of no use go first: who stays must be a majority that answers.
        let answers =
            |replica: ReplicaId, node: NodeId| (self.live)(node) && (self.caught_up)(replica);
        let leaving = self.membership.voters.iter().filter(|(_, node)| leaves(node));
        let (from, node) = leaving.min_by_key(|(replica, node)| answers(**replica, **node))?;
        let to = self.ready().next();
        // Whoever is lost may come back. Whoever is drained is to go, if only nobody is about to be ready.
        if to.is_none() && (!drained(node) || self.has_hope()) {
            return None;
        }
        let (promote, demote) = (to.into_iter().collect(), [*from].into());
        Some(Change { promote, demote, ..Change::default() })
    }

    /// A vote goes from the zone with the most to one that has two fewer, so that the loss of a zone costs as
    /// few as it can.
    fn part_zones(&self) -> Option<Change> {
        let Membership { voters, learners, .. } = self.membership;
        let votes_beside = |node: &NodeId| {
            let zone = self.map.zone_of(*node);
            voters.values().filter(|voter| self.map.zone_of(**voter) == zone).count()
        };
        let (from, crowded) = voters.iter().max_by_key(|(_, node)| votes_beside(node))?;
        let to = self.ready().min_by_key(|replica| votes_beside(&learners[replica]))?;
        let (promote, demote) = ([to].into(), [*from].into());
        (votes_beside(&learners[&to]) + 2 <= votes_beside(crowded)).then(|| Change {
            promote,
            demote,
            ..Change::default()
        })
    }

    /// Whether a live node that takes votes has none yet.
    fn has_hope(&self) -> bool {
        let votes = |node| self.membership.voters.values().any(|voter| *voter == node);
        self.map.active().any(|record| !votes(record.node) && (self.live)(record.node))
    }

    fn add_copy(&self) -> Option<Change> {
        let members = self.membership.all();
        let lacks = |node| !members.values().any(|member| *member == node);
        let is_usable = |node: &&NodeId| self.takes_votes(**node) && !(self.lost)(**node);
        let usable: Vec<&NodeId> = members.values().filter(is_usable).collect();
        let in_zone = |node| {
            usable.iter().filter(|it| self.map.zone_of(***it) == self.map.zone_of(node)).count()
        };
        // A drained node serves its clients as well.
        let candidates = self.map.nodes.values().filter(|record| {
            let is_wanted = usable.len() < REPLICAS_MAX || (self.needs_replica)(record.node);
            record.incarnation.0 != 0 && lacks(record.node) && (self.live)(record.node) && is_wanted
        });
        let record = candidates.min_by_key(|it| (!self.takes_votes(it.node), in_zone(it.node)))?;
        let replica = ReplicaId(record.incarnation.0);
        Some(Change { add_learners: [(replica, record.node)].into(), ..Change::default() })
    }

    fn add_votes(&self) -> Option<Change> {
        let voters = self.membership.voters.len();
        let wanted = match self.map.active().count() {
            0..3 => 1,
            3..VOTERS_MAX => 3,
            _ => VOTERS_MAX,
        };
        let missing = if voters.is_multiple_of(2) { 1 } else { 2 };
        let promote: std::collections::BTreeSet<ReplicaId> = self.ready().take(missing).collect();
        let enough = promote.len() == missing && (missing == 1 || voters + missing <= wanted);
        enough.then(|| Change { promote, ..Change::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{ClusterId, Incarnation};
    use state::meta::{Command, NodeRecord};
    use std::collections::BTreeSet;

    /// A cluster whose founders and newcomers have the incarnation 100 and their number, and one shard.
    struct Replica {
        map: ClusterMap,
        membership: Membership,
        down: BTreeSet<u64>,
        slow: BTreeSet<u64>,
    }

    impl Replica {
        fn new(founders: u64) -> Replica {
            let node = |node| NodeRecord {
                node: NodeId(node),
                incarnation: Incarnation(100 + node),
                peer_address: format!("n{node}"),
                ..NodeRecord::default()
            };
            let nodes = (1..=founders).map(node).collect();
            let mut map = ClusterMap::default();
            let init = Command::Init { cluster: ClusterId(1), nodes, shards: Vec::new() };
            map.apply(&init, &mut Vec::new());
            let voters = (1..=founders).map(|node| (ReplicaId(node), NodeId(node)));
            let membership = Membership::of_voters(voters);
            Replica { map, membership, down: BTreeSet::new(), slow: BTreeSet::new() }
        }

        fn apply(&mut self, command: Command) {
            self.map.apply(&command, &mut Vec::new());
        }

        fn join(&mut self, node: u64) {
            let incarnation = Incarnation(100 + node);
            self.apply(Command::Join { incarnation, peer_address: format!("n{node}") });
        }

        fn drain(&mut self, node: u64) {
            self.apply(Command::Drain { node: NodeId(node), draining: true });
        }

        /// Changes until nothing is left to change: the voters after each step, and in the end the learners.
        fn settle(&mut self) -> String {
            let mut steps = Vec::new();
            for _ in 0..20 {
                let (down, slow) = (&self.down, &self.slow);
                let view = View {
                    map: &self.map,
                    membership: &self.membership,
                    live: &|node| !down.contains(&node.0),
                    lost: &|node| down.contains(&node.0),
                    caught_up: &|replica| !slow.contains(&replica.0),
                    needs_replica: &|_| false,
                };
                let Some(change) = view.next_change() else {
                    steps.push(format!("and {}", nodes(&self.membership.learners)));
                    return steps.join(", ");
                };
                let next = change.apply(&self.membership).unwrap();
                let mut learners = next.learners;
                learners.extend(&next.learners_next);
                if next.voters != self.membership.voters {
                    steps.push(nodes(&next.voters));
                }
                self.membership =
                    Membership { voters: next.voters, learners, ..Membership::default() };
            }
            panic!("it never settles: {steps:?}");
        }
    }

    fn nodes(members: &std::collections::BTreeMap<ReplicaId, NodeId>) -> String {
        let mut nodes: Vec<u64> = members.values().map(|node| node.0).collect();
        nodes.sort_unstable();
        nodes.iter().map(u64::to_string).collect()
    }

    #[test]
    fn one_node_grows_to_five_and_shrinks_to_three() {
        let mut shard = Replica::new(1);
        assert_eq!(shard.settle(), "and ");
        shard.join(2);
        assert_eq!(shard.settle(), "and 2", "two voters would be worse than one");
        shard.join(3);
        assert_eq!(shard.settle(), "123, and ");
        shard.join(4);
        assert_eq!(shard.settle(), "and 4");
        shard.join(5);
        assert_eq!(shard.settle(), "12345, and ");
        shard.drain(1);
        assert_eq!(shard.settle(), "2345, and 1");
        shard.drain(2);
        assert_eq!(shard.settle(), "345, and 12");
        shard.apply(Command::Remove { node: NodeId(1) });
        shard.apply(Command::Remove { node: NodeId(2) });
        assert_eq!(shard.settle(), "and ");
        shard.join(6);
        assert_eq!(shard.settle(), "and 6", "the numbers of those who left don't come again");
    }

    #[test]
    fn an_eighth_node_gets_a_replica_only_in_place_of_another() {
        let mut shard = Replica::new(3);
        (4..=9).for_each(|node| shard.join(node));
        assert_eq!(shard.settle(), "12345, and 67");
        shard.down.insert(2);
        assert_eq!(shard.settle(), "13456, and 278");
        shard.drain(7);
        assert_eq!(shard.settle(), "and 2789");
    }

    #[test]
    fn a_lonely_voter_that_is_drained_is_joined_before_it_leaves() {
        let mut shard = Replica::new(1);
        (2..=4).for_each(|node| shard.join(node));
        shard.drain(1);
        assert_eq!(shard.settle(), "123, 234, and 1");
    }

    #[test]
    fn a_node_that_is_drained_before_it_has_a_copy_gets_one() {
        let mut shard = Replica::new(3);
        shard.join(4);
        shard.drain(4);
        assert_eq!(shard.settle(), "and 4");
    }

    /// As it is for a moment when a cluster is founded, and for whoever has yet to read its rows.
    #[test]
    fn who_knows_no_map_changes_nothing() {
        let mut shard = Replica::new(3);
        shard.map = ClusterMap::default();
        assert_eq!(shard.settle(), "and ");
    }

    #[test]
    fn a_vote_moves_to_a_copy_that_is_ready() {
        let mut shard = Replica::new(3);
        shard.join(4);
        shard.slow.insert(104);
        shard.drain(3);
        assert_eq!(shard.settle(), "and 4", "it waits until the copy has caught up");
        shard.slow.clear();
        assert_eq!(shard.settle(), "124, and 3");
        shard.down.insert(2);
        assert_eq!(shard.settle(), "and 3", "a drained node is no help");
        shard.apply(Command::Drain { node: NodeId(3), draining: false });
        assert_eq!(shard.settle(), "134, and 2");
        shard.down.clear();
        assert_eq!(shard.settle(), "and 2", "who comes back is a spare from now on");
    }

    #[test]
    fn a_replaced_directory_gets_a_new_replica_and_its_vote_back() {
        let mut shard = Replica::new(3);
        let replace = |shard: &mut Replica, incarnation| {
            shard
                .apply(Command::Replace { node: NodeId(3), incarnation: Incarnation(incarnation) });
        };
        replace(&mut shard, 203);
        assert_eq!(shard.settle(), "12, 123, and ");
        shard.join(4);
        shard.settle();
        replace(&mut shard, 303);
        assert_eq!(shard.settle(), "124, and 3", "the spare takes over in the same step");
    }
}
