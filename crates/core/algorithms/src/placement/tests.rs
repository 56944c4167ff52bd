//! Small clusters, whose shards are few.

use super::*;
use base::random::Random;
use base::time::SECOND;

const GB: u64 = 1_000_000_000;

/// Machines with a terabyte each, whose steps are done as soon as they are planned.
struct Cluster {
    machines: BTreeMap<NodeId, Machine>,
    shard_infos: BTreeMap<ShardId, ShardInfo>,
    replicas: usize,
    now: Mono,
    random: Random,
    planner: Planner,
}

impl Cluster {
    /// A machine for each zone, and shards of one size; each is given by its machines' numbers, the leader first.
    fn new(zones: &str, shards: &[&str]) -> Cluster {
        let replicas = shards.iter().map(|shard| shard.len()).max().unwrap_or(1);
        let mut cluster = Cluster {
            machines: BTreeMap::new(),
            shard_infos: BTreeMap::new(),
            replicas,
            now: Mono(SECOND),
            random: Random::new(1),
            planner: Planner::default(),
        };
        zones.chars().for_each(|zone| cluster.join(zone));
        for shard in shards {
            let replicas = shard.chars().map(|node| NodeId(u64::from(node.to_digit(10).unwrap())));
            cluster.add(replicas.collect());
        }
        cluster
    }

    fn join(&mut self, zone: char) {
        let node = NodeId(self.machines.len() as u64 + 1);
        let (capacity, zone) = (1_000 * GB, zone.to_string());
        self.machines.insert(
            node,
            Machine {
                node,
                capacity,
                lead_share: 100,
                is_strained: false,
                zone,
                takes: true,
                leaving: false,
            },
        );
    }

    fn add(&mut self, replicas: Vec<NodeId>) {
        let shard = ShardId(self.shard_infos.len() as u64 + 1);
        let leader = replicas.first().copied();
        let info = ShardInfo { shard, bytes: GB, load: 1_000, replicas, leader, moved_at: None };
        self.shard_infos.insert(shard, info);
    }

    fn machine(&mut self, node: u64) -> &mut Machine {
        self.machines.get_mut(&NodeId(node)).unwrap()
    }

    fn leave(&mut self, node: u64) {
        let machine = self.machine(node);
        (machine.takes, machine.leaving) = (false, true);
    }

    fn view<'a>(&'a self, under_way: &'a [Move]) -> View<'a> {
        let (machines, shard_infos) = (&self.machines, &self.shard_infos);
        View { machines, shard_infos, under_way, replicas: self.replicas, now: self.now }
    }

    fn plan(&mut self) -> Vec<Planned> {
        let (machines, shard_infos) = (&self.machines, &self.shard_infos);
        let view =
            View { machines, shard_infos, under_way: &[], replicas: self.replicas, now: self.now };
        self.planner.plan(&view, &mut self.random)
    }

    fn carry_out(&mut self, step: Move) {
        let info = self.shard_infos.get_mut(&step.shard()).unwrap();
        info.moved_at = Some(self.now);
        match step {
            Move::Copy { from, to, .. } => {
                assert!(
                    !to.is_some_and(|to| info.replicas.contains(&to)),
                    "{step}: two on one machine"
                );
                info.replicas.retain(|node| Some(*node) != from);
                info.replicas.extend(to);
                assert!(!info.replicas.is_empty(), "{step}: the last one");
                if info.leader == from {
                    info.leader = to.or(info.replicas.first().copied());
                }
            }
            Move::Lead { to, .. } => {
                assert!(info.replicas.contains(&to), "{step}: without a copy");
                info.leader = Some(to);
            }
        }
    }

    /// Rounds until nothing is left to do, a quarter of an hour apart: all steps.
    fn settle(&mut self) -> Vec<String> {
        let mut steps = Vec::new();
        for _ in 0..500 {
            self.now = self.now + std::time::Duration::from_secs(900);
            let plan = self.plan();
            if plan.is_empty() {
                return steps;
            }
            plan.iter().for_each(|planned| self.carry_out(planned.step));
            steps.extend(plan.iter().map(Planned::to_string));
        }
        panic!("it never rests: {:?}", &steps[steps.len() - 20..]);
    }

    /// How many replicas each machine has, and how many shards it leads.
    fn counts(&self) -> (Vec<usize>, Vec<usize>) {
        let shard_infos = || self.shard_infos.values();
        let replicas =
            |node: &NodeId| shard_infos().filter(|info| info.replicas.contains(node)).count();
        let leads = |node: &NodeId| shard_infos().filter(|info| info.leader == Some(*node)).count();
        (self.machines.keys().map(replicas).collect(), self.machines.keys().map(leads).collect())
    }
}

#[test]
fn a_cluster_grows_from_one_machine_to_four() {
    let mut cluster = Cluster::new("a", &["1", "1", "1", "1"]);
    cluster.replicas = 3;
    assert_eq!(cluster.settle(), [""; 0], "there is nowhere else");
    cluster.join('b');
    assert!(cluster.settle().contains(&"s1: new copy on n2 (only 1 copies)".to_owned()));
    assert_eq!(cluster.counts(), (vec![4, 4], vec![2, 2]));
    cluster.join('c');
    cluster.settle();
    assert_eq!(cluster.counts().0, [4, 4, 4]);
    cluster.join('d');
    cluster.settle();
    assert_eq!(cluster.counts(), (vec![3, 3, 3, 3], vec![1, 1, 1, 1]));
}

#[test]
fn two_of_four_shards_on_each_of_two_machines_give_a_third_one_one() {
    let mut cluster = Cluster::new("abc", &["1", "1", "2", "2"]);
    let steps = cluster.settle();
    assert_eq!(steps, ["s1: copy from n1 to n3 (they hold 150 % and 0 % of their share)"]);
    assert_eq!(cluster.counts().0, [1, 2, 1], "a difference of one rests");
}

/// However many machines and shards, and wherever they begin: they end with a difference of one at most.
#[test]
fn few_shards_of_one_size_end_within_one() {
    for machines in 1..=5 {
        for replicas in 1..=machines.min(3) {
            for shards in 3..=50 {
                let zones: String = ('a'..).take(machines).collect();
                let mut cluster = Cluster::new(&zones, &[]);
                cluster.replicas = replicas;
                for _ in 0..shards {
                    cluster.add((1..=replicas as u64).map(NodeId).collect());
                }
                cluster.settle();
                let (held, led) = cluster.counts();
                let name = format!("{shards} shards, {replicas} copies: {held:?}, led {led:?}");
                let spread = |of: &[usize]| of.iter().max().unwrap() - of.iter().min().unwrap();
                assert!(spread(&held) <= 1, "{name}");
                assert!(spread(&led) <= 2, "{name}");
            }
        }
    }
}

/// Sizes and loads are never quite the same twice.
#[test]
fn what_changes_a_little_all_the_time_moves_nothing() {
    let mut cluster = Cluster::new("abcde", &["123"; 40]);
    cluster.settle();
    let mut moved = 0;
    for _ in 0..500 {
        cluster.now = cluster.now + std::time::Duration::from_secs(900);
        for info in cluster.shard_infos.values_mut() {
            info.bytes = cluster.random.between(97 * GB / 100, 103 * GB / 100);
            info.load = cluster.random.between(900, 1_100);
        }
        let plan = cluster.plan();
        moved += plan.len();
        plan.iter().for_each(|planned| cluster.carry_out(planned.step));
    }
    assert_eq!(moved, 0);
}

#[test]
fn a_drained_machine_is_emptied_into_other_zones() {
    let mut cluster = Cluster::new("aabbcc", &["135", "146", "235"]);
    cluster.leave(1);
    let steps = cluster.settle();
    assert!(
        steps.contains(&"s2: copy from n1 to n2 (n1 is drained or lost)".to_owned()),
        "{steps:?}"
    );
    assert_eq!(cluster.counts().0[0], 0);
    let zone = |node: &NodeId| cluster.machines[node].zone.clone();
    for info in cluster.shard_infos.values() {
        let zones: std::collections::BTreeSet<String> = info.replicas.iter().map(zone).collect();
        assert_eq!(zones.len(), 3, "{info:?}");
    }
}

#[test]
fn copies_that_have_nowhere_to_go_are_dropped_but_never_the_last() {
    let mut cluster = Cluster::new("abc", &["123", "231", "312"]);
    cluster.leave(1);
    assert!(cluster.settle().contains(&"s1: drop n1's copy (n1 is drained or lost)".to_owned()));
    cluster.leave(2);
    cluster.settle();
    cluster.leave(3);
    assert_eq!(cluster.settle(), [""; 0]);
    assert_eq!(cluster.counts().0, [0, 0, 3]);
}

#[test]
fn copies_in_one_zone_part_when_there_is_another() {
    let mut cluster = Cluster::new("aab", &["123", "231"]);
    assert_eq!(cluster.settle(), [""; 0]);
    cluster.join('c');
    let steps = cluster.settle();
    assert!(steps.iter().all(|step| step.contains("several copies in zone \"a\"")), "{steps:?}");
    assert_eq!(cluster.counts().0, [1, 1, 2, 2]);
}

#[test]
fn a_spare_copy_is_dropped_where_another_is_near() {
    let mut cluster = Cluster::new("abbc", &["1234"]);
    cluster.replicas = 3;
    assert_eq!(cluster.settle(), ["s1: drop n3's copy (4 copies are too many)"]);
}

#[test]
fn a_full_disk_is_given_nothing() {
    let mut cluster = Cluster::new("abc", &["12", "12", "12"]);
    cluster.machine(3).capacity = GB;
    cluster.leave(2);
    assert_eq!(cluster.settle(), [""; 0]);
}

#[test]
fn a_machine_that_was_silent_for_a_moment_is_left_alone() {
    let mut cluster = Cluster::new("abcd", &["123", "231", "312"]);
    cluster.machine(1).takes = false;
    assert!(cluster.settle().iter().all(|step| !step.contains("n1")));
    assert_eq!(cluster.counts().0[0], 3);
}

#[test]
fn a_shard_without_a_leader_waits_for_one() {
    let mut cluster = Cluster::new("abcd", &["123"]);
    cluster.leave(3);
    cluster.shard_infos.get_mut(&ShardId(1)).unwrap().leader = None;
    assert_eq!(cluster.settle(), [""; 0]);
}

/// A report that shows nothing yet is no reason to fill the same gap again.
#[test]
fn what_was_ordered_counts_until_it_shows_or_is_given_up() {
    let mut cluster = Cluster::new("ab", &["1", "1"]);
    let first = cluster.plan();
    assert_eq!(first.len(), 1);
    cluster.now = cluster.now + std::time::Duration::from_secs(59);
    assert_eq!(cluster.plan(), []);
    cluster.now = cluster.now + std::time::Duration::from_secs(1);
    assert_eq!(cluster.plan().len(), 1, "it failed, or was lost");
    // Another controller learns of it from the view.
    let mut planner = Planner::default();
    let under_way = [first[0].step];
    let view = cluster.view(&under_way);
    assert_eq!(planner.plan(&view, &mut Random::new(1)), []);
}

/// Rest is only a preference: if nothing else fits, what moved just now moves again.
#[test]
fn the_last_gap_is_filled_by_what_moved_lately() {
    let mut cluster = Cluster::new("ab", &["1", "1", "1", "1"]);
    for info in cluster.shard_infos.values_mut() {
        info.moved_at = Some(cluster.now);
    }
    assert_eq!(cluster.plan().len(), 1);
}

#[test]
fn new_shards_go_where_there_is_room_and_to_different_zones() {
    let mut cluster = Cluster::new("aabbc", &[]);
    let placed = place(&View { replicas: 3, ..cluster.view(&[]) }, 5);
    placed.into_iter().for_each(|replicas| cluster.add(replicas));
    assert_eq!(cluster.counts(), (vec![3, 2, 3, 2, 5], vec![1, 1, 1, 1, 1]));
    let placed = place(&View { replicas: 9, ..cluster.view(&[]) }, 1);
    assert_eq!(placed[0].len(), 5, "no more than there are machines");
}

#[test]
fn an_overloaded_machine_leads_less() {
    let mut cluster = Cluster::new("aaa", &["123"; 30]);
    cluster.settle();
    assert_eq!(cluster.counts().1, [10, 10, 10]);
    cluster.machine(1).lead_share = 50;
    cluster.settle();
    assert_eq!(cluster.counts().1, [6, 12, 12]);
}

#[test]
fn a_strained_machine_is_filled_only_for_a_repair_that_no_other_can_take() {
    let mut cluster = Cluster::new("aaa", &["123"; 8]);
    cluster.join('a');
    cluster.machine(4).is_strained = true;
    cluster.settle();
    assert_eq!(cluster.counts().0, [8, 8, 8, 0]);
    cluster.leave(1);
    cluster.settle();
    assert_eq!(cluster.counts().0, [0, 8, 8, 8]);
}

#[test]
fn a_lead_that_was_ordered_for_a_lost_replica_does_not_delay_the_repair() {
    let mut cluster = Cluster::new("abc", &["123"; 6]);
    let Move::Lead { shard, to, .. } = cluster.plan()[0].step else { panic!("all are led by 1") };
    cluster.shard_infos.get_mut(&shard).unwrap().replicas.retain(|node| *node != to);
    let repair = Move::Copy { shard, from: None, to: Some(to) };
    assert!(cluster.plan().iter().any(|planned| planned.step == repair));
}

#[test]
fn a_silent_replica_is_the_first_to_be_dropped() {
    let mut cluster = Cluster::new("abc", &["123"]);
    (cluster.replicas, cluster.machine(2).takes) = (1, false);
    let step = Move::Copy { shard: ShardId(1), from: Some(NodeId(2)), to: None };
    assert_eq!(cluster.plan()[0].step, step);
}

/// The first machine leads all six shards, until the planner moves four. Three of those return.
fn cluster_with_returned_leaders(meanwhile: fn(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::new("abc", &["123"; 6]);
    cluster.settle();
    assert_eq!(cluster.counts().1, [2, 2, 2]);
    meanwhile(&mut cluster);
    let moved = cluster.shard_infos.values_mut().filter(|info| info.leader != Some(NodeId(1)));
    moved.take(3).for_each(|info| (info.leader, info.moved_at) = (Some(NodeId(1)), None));
    cluster
}

#[test]
fn leaders_that_are_brought_back_stay_for_half_an_hour_and_others_move_instead() {
    let mut cluster = cluster_with_returned_leaders(|_| {});
    for planned in cluster.plan() {
        cluster.carry_out(planned.step);
    }
    assert_eq!(cluster.counts().1[0], 3);
    assert_eq!(cluster.settle(), [""; 0]);
    cluster.settle();
    assert_eq!(cluster.counts().1, [2, 2, 2]);
}

#[test]
fn leaders_that_return_after_a_failure_are_spread_again() {
    let mut cluster = cluster_with_returned_leaders(|cluster| {
        for takes in [false, true] {
            (cluster.machine(2).takes, cluster.machine(3).takes) = (takes, takes);
            cluster.plan();
        }
    });
    for planned in cluster.plan() {
        cluster.carry_out(planned.step);
    }
    assert_eq!(cluster.counts().1, [2, 2, 2]);
}

#[test]
fn a_leader_that_was_brought_back_still_leaves_a_drained_machine() {
    let mut cluster = cluster_with_returned_leaders(|_| {});
    cluster.leave(1);
    for planned in cluster.plan() {
        cluster.carry_out(planned.step);
    }
    assert_eq!(cluster.counts().1[0], 0);
}
