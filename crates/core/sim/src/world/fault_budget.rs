//! Limits disk faults to those that Underpin guarantees to survive.
//!
//! No acknowledged write is lost, and service returns, as long as at most a minority of disks is
//! lost or damaged at a time. A disk counts from the time it is hit until the node with its
//! replacement votes again in every shard, by a committed membership. Any number of processes may
//! die and any number of machines may lose power, together and repeatedly, because synced data
//! survives that. The [`FaultBudget`] tracks the state of each disk and refuses a fault that would
//! exceed the limit. It also knows which damage a node cannot detect, and has the operator replace
//! such a disk at once:
//!
//! - A flipped bit in the newest batch of a log looks like a torn tail. Bits therefore flip only in
//!   data that a later batch vouches for.
//! - A misdirected write is detected after two more syncs. If the process ends before that, its
//!   disk counts as lost.
//! - A disk that is rolled back to an old image has forgotten its promises. This happens only with
//!   `--beyond`.
//!
//! A full disk has lost nothing and does not count, so all disks may be full at once. Writes that
//! need space must succeed again once there is space, which is after the fault phase at the latest.
//! `world::full_disks` lists the guarantees until then.
//!
//! # Beyond the guarantees
//!
//! With `--beyond`, every fault is allowed: a majority of disks may be lost, and old images come
//! back. Data and service may then be gone. The run ends with the fault phase, and only these
//! invariants are checked:
//!
//! - No assertion fails and nothing panics, whatever the disks contain. Data from a disk is either
//!   read or refused.
//! - A node that cannot start or continue has a damaged disk, and tells the operator what to do.
//! - No client reads a value that no client tried to write (`check::invented`), and every answer
//!   fits its request.
//!
//! Durability of committed entries, linearizability, session guarantees, deadlines and agreement
//! between replicas are not checked.

use super::World;
use base::{NodeId, ReplicaId, ShardId};
use node::{KV, META, TREE};
use std::collections::BTreeSet;

/// How a node's disk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// Nothing was done to it.
    #[default]
    Sound,
    /// It was damaged, and its node does not know yet.
    Damaged,
    /// Its node does not start on it any more, or it is gone: the operator brings a new one.
    Gone,
    /// A new one, whose replicas do not all vote yet.
    New,
    /// Its machine is no node of the cluster yet.
    Outside,
}

/// The account.
#[derive(Debug)]
pub struct FaultBudget {
    beyond: bool,
    /// So many disks may be anything but sound at a time.
    most: usize,
    health: Vec<Health>,
}

impl FaultBudget {
    /// All disks are sound.
    pub fn new(nodes: usize, beyond: bool) -> FaultBudget {
        FaultBudget { beyond, most: (nodes - 1) / 2, health: vec![Health::Sound; nodes] }
    }

    /// Some shards, or keys of a bucket without a leader, have three copies, however many nodes there are.
    pub fn has_small_shards(&mut self) {
        self.most = self.most.min(1);
    }

    /// Whether nothing is promised any more.
    pub fn is_beyond(&self) -> bool {
        self.beyond
    }

    /// Whether a disk may be damaged or lost now.
    pub fn may_damage(&self, host: usize) -> bool {
        let hit = self.health.iter().filter(|health| **health != Health::Sound).count();
        match self.health[host] {
            Health::Sound => self.beyond || hit < self.most,
            Health::Damaged | Health::New => self.beyond,
            Health::Gone | Health::Outside => false,
        }
    }

    /// Whether more disks are gone than the cluster stands.
    pub fn too_many_gone(&self) -> bool {
        let gone = |health: &&Health| matches!(health, Health::Gone | Health::New);
        self.health.iter().filter(gone).count() > (self.health.len() - 1) / 2
    }

    /// How a disk is.
    pub fn health(&self, host: usize) -> Health {
        self.health[host]
    }

    /// It is so from now on.
    pub fn set(&mut self, host: usize, health: Health) {
        self.health[host] = health;
    }

    /// Hosts whose disk is so.
    pub fn those(&self, health: Health) -> Vec<usize> {
        (0..self.health.len()).filter(|host| self.health[*host] == health).collect()
    }
}

impl World<'_> {
    /// A new disk is sound once all its node's replicas vote.
    pub(super) fn look_at_new_disks(&mut self) {
        for host in self.fault_budget.those(Health::New) {
            if [META, KV, TREE].iter().all(|shard| self.votes(host, *shard)) && self.all_are_whole()
            {
                self.fault_budget.set(host, Health::Sound);
                self.hit(crate::marks::Mark::ReplacedVotes);
                self.say(format!("n{} has a sound disk again", host + 1));
            }
        }
    }

    /// Whether all shards of sharded buckets have as many copies that vote as they are to have, or as there
    /// are nodes, and no copy of a bucket without a leader is on its way.
    fn all_are_whole(&self) -> bool {
        let nodes = self.hosts.iter().filter_map(|host| Some((host, host.node.as_ref()?)));
        if !nodes.clone().all(|(_, node)| node.copies_rest()) {
            return false;
        }
        let statuses: Vec<_> =
            nodes.map(|(host, node)| node.status(host.clock.at(self.now))).collect();
        let here = statuses.iter().flat_map(|status| {
            status.shards.iter().map(|shard| (shard.shard, (shard.replica, status.node)))
        });
        let here: BTreeSet<_> = here.collect();
        let small = here.iter().filter(|(shard, _)| shard.0 > 1 << 16 && shard.0 < 1 << 32);
        let whole = |shard: ShardId| {
            let leader = statuses.iter().flat_map(|status| &status.shards).find(|status| {
                status.shard == shard && status.role == "leader" && status.commit == status.last
            });
            let voters = leader.into_iter().flat_map(|leader| &leader.replicas);
            let voters = voters.filter(|(replica, node, part, _)| {
                *part == "voter" && here.contains(&(shard, (*replica, *node)))
            });
            voters.count() >= 3
        };
        small.map(|(shard, _)| *shard).collect::<BTreeSet<_>>().into_iter().all(whole)
    }

    /// Whether some leader knows a committed membership in which the newest replica of a host votes.
    fn votes(&self, host: usize, shard: base::ShardId) -> bool {
        let place: (ReplicaId, NodeId) =
            (ReplicaId(self.hosts[host].incarnation.0), World::node_of(host));
        self.hosts.iter().any(|leader| {
            let Some(node) = &leader.node else { return false };
            let joint = node.observe().any(|seen| seen.shard == shard && seen.joint);
            let status = node.status(leader.clock.at(self.now));
            let found = status.shards.iter().find(|status| status.shard == shard);
            found.is_some_and(|status| {
                let voter = |(replica, node, part, _): &(_, _, &str, _)| {
                    (*replica, *node) == place && *part == "voter"
                };
                !joint && status.commit == status.last && status.replicas.iter().any(voter)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_a_minority_of_disks_is_hit_until_new_ones_vote() {
        let mut fault_budget = FaultBudget::new(5, false);
        assert!(fault_budget.may_damage(0));
        fault_budget.set(0, Health::Damaged);
        assert!(!fault_budget.may_damage(0));
        fault_budget.set(1, Health::New);
        assert!(!fault_budget.may_damage(2));
        fault_budget.set(1, Health::Sound);
        assert!(fault_budget.may_damage(2));
        assert!(!FaultBudget::new(2, false).may_damage(0), "two nodes stand no loss");
    }

    #[test]
    fn beyond_everything_may_happen() {
        let mut fault_budget = FaultBudget::new(3, true);
        (0..3).for_each(|host| fault_budget.set(host, Health::Damaged));
        assert!(fault_budget.may_damage(1) && !fault_budget.too_many_gone());
        (0..2).for_each(|host| fault_budget.set(host, Health::Gone));
        assert!(fault_budget.too_many_gone() && !fault_budget.may_damage(0));
    }
}
