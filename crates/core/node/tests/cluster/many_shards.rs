//! Creating, recovering or deleting a shard must not visit all the others.

use super::sharded::{spans, spread};
use super::*;
use base::Random;
use base::time::SECOND;
use state::meta::{Command, Replicated};

const LOGS: usize = 1_000;
/// Visits that one log may cost a node, periodic work included. One visit of every other log would
/// be 500 on average.
const VISITS_MAX: usize = 150;

fn tell(cluster: &mut Cluster, command: Command) {
    cluster.call(1, Call::Members(Box::new(command))).unwrap();
}

/// Creates logs one by one, as for topics of one partition that name their number of replicas.
fn create_logs(cluster: &mut Cluster, count: usize) {
    for set in 0..count as u128 {
        tell(cluster, Command::SetReplicas { of: Replicated::Logs(set), count: 1 });
        tell(cluster, Command::CreateLogs { set, nodes: vec![Vec::new()] });
    }
}

fn check_step(cluster: &mut Cluster, step: &str, leaders: usize) {
    cluster.run_until(cluster.now + 2 * SECOND);
    assert_eq!(
        spans(cluster, 1).iter().filter(|it| it.role == "leader").count(),
        leaders,
        "{step}"
    );
    let visits = cluster.hosts.get_mut(&NodeId(1)).unwrap().node.take_work().shards / LOGS;
    assert!((1..=VISITS_MAX).contains(&visits), "{step}: {visits} visits for each log");
}

#[test]
fn the_work_for_a_log_does_not_grow_with_the_number_of_logs() {
    let options = Options::default();
    let mut cluster = Cluster::new(1, &options);
    cluster.keep_logs();
    cluster.run_until(3 * SECOND);
    create_logs(&mut cluster, LOGS);
    check_step(&mut cluster, "creation", LOGS);
    cluster.lose_power(&options, &mut Random::new(1));
    check_step(&mut cluster, "restart", LOGS);
    (0..LOGS as u128).for_each(|set| tell(&mut cluster, Command::DropLogs { set }));
    check_step(&mut cluster, "deletion", 0);
}

#[test]
fn logs_that_are_created_one_by_one_are_spread_evenly() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(3 * SECOND);
    create_logs(&mut cluster, 300);
    cluster.run_until(cluster.now + 50 * MILLISECOND);
    let spread = spread(&cluster);
    assert!(spread.iter().all(|count| (98..=102).contains(count)), "{spread:?}");
}
