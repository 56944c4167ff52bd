//! The model checker drives the [core](super::core), in every order of a few transactions and faults.
//!
//! The core, the records that it writes and their recovery are the shipped code. `bucket` stands for
//! the storage, `cluster` for the tasks around the core and the takeover, and `transaction` for the
//! nodes. A write lands in one step, and its manager learns of that in another. A replaced manager may
//! never act again, which is its death, or act at any later time, which is a pause. Batches in flight
//! land in any order, and one that was given up may land at any later time.
//!
//! How rows reach their shards is one step here. The models in `proof/models` take that apart.

mod bucket;
mod cluster;
mod transaction;

use cluster::{Bug, Cluster, Step};
use stateright::{Checker, Model, Property};
use std::collections::BTreeSet;
use transaction::Size::{self, Large, Small};

const SAFE: &str = "no update is lost, and answers and snapshots agree with what is durable";
const LIVE: &str = "every transaction ends, without waiting for a timeout";

/// The key that each transaction increments, and its size.
type Transactions = &'static [(u8, Size)];

struct Case {
    transactions: Transactions,
    faults: u8,
    bug: Option<Bug>,
}

impl Model for Case {
    type State = Cluster;
    type Action = Step;

    fn init_states(&self) -> Vec<Cluster> {
        vec![Cluster::new(self.transactions, self.faults, self.bug)]
    }

    fn actions(&self, cluster: &Cluster, steps: &mut Vec<Step>) {
        steps.extend(cluster.steps().into_iter().chain(cluster.faults()));
    }

    fn next_state(&self, before: &Cluster, step: Step) -> Option<Cluster> {
        let mut cluster = before.clone();
        cluster.take(step);
        Some(cluster)
    }

    fn properties(&self) -> Vec<Property<Case>> {
        let mut properties = vec![Property::always(SAFE, |_, it: &Cluster| it.check().is_ok())];
        if self.bug.is_none() {
            properties.push(Property::always(LIVE, |_, it: &Cluster| {
                it.has_ended() || !it.steps().is_empty()
            }));
        }
        if self.bug.is_none() && self.faults > 0 {
            properties.extend([
                Property::sometimes("all commit across a takeover", |case: &Case, it: &Cluster| {
                    it.has_taken_over() && it.commits().len() == case.transactions.len()
                }),
                Property::sometimes("one does not commit", |case: &Case, it: &Cluster| {
                    it.has_ended() && it.commits().len() < case.transactions.len()
                }),
            ]);
        }
        let small = self.transactions.iter().filter(|(_, size)| *size == Small);
        if self.bug.is_none() && BTreeSet::from_iter(small.map(|(key, _)| key)).len() > 1 {
            properties.push(Property::sometimes(
                "two batches land before the first is published",
                |_, it: &Cluster| it.has_pipelined(),
            ));
        }
        properties
    }
}

fn check(transactions: Transactions, faults: u8) {
    let checker = Case { transactions, faults, bug: None }.checker().spawn_dfs().join();
    if let Some(path) = checker.discovery(SAFE) {
        panic!("{:?} after {:#?}", path.last_state().check(), path.into_actions());
    }
    if let Some(path) = checker.discovery(LIVE) {
        panic!("nothing can happen after {:#?}", path.into_actions());
    }
    checker.assert_properties();
    assert!(checker.unique_state_count() > 1_000, "{}", checker.unique_state_count());
}

#[test]
fn two_small_commits_are_right_after_any_fault() {
    check(&[(0, Small), (0, Small)], 1);
    check(&[(0, Small), (1, Small)], 1);
}

#[test]
fn a_large_commit_beside_a_small_one_is_right_after_any_fault() {
    check(&[(0, Large), (0, Small)], 1);
    check(&[(0, Large), (1, Small)], 1);
}

#[test]
fn two_large_commits_are_right_after_any_fault() {
    check(&[(0, Large), (1, Large)], 1);
}

#[test]
#[ignore = "deep tier"]
fn deep_three_commits_are_right_after_any_fault() {
    check(&[(0, Small), (0, Small), (1, Small)], 1);
    check(&[(0, Large), (1, Small), (1, Small)], 1);
}

/// A batch that overtakes another fails without any fault, and those behind it are given up.
#[test]
#[ignore = "deep tier"]
fn deep_batches_in_flight_are_right_in_any_order() {
    check(&[(0, Small), (1, Small), (2, Small)], 0);
    check(&[(0, Large), (1, Small), (2, Small)], 0);
}

#[test]
#[ignore = "deep tier"]
fn deep_two_commits_are_right_after_any_two_faults() {
    check(&[(0, Small), (0, Small)], 2);
    check(&[(0, Small), (1, Small)], 2);
    check(&[(0, Large), (0, Small)], 2);
}

#[test]
fn the_checker_finds_deliberate_bugs() {
    for (bug, transactions) in [
        (Bug::SuccessorDoesNotFenceTheSlots, &[(0, Small), (0, Small)]),
        (Bug::SuccessorIgnoresTheSlots, &[(0, Small), (0, Small)]),
        (Bug::SuccessorDoesNotAwaitTheLease, &[(0, Small), (0, Small)]),
        (Bug::SuccessorForgetsTheStoredLocks, &[(0, Large), (0, Small)]),
        (Bug::BatchIsReportedBeforeItLands, &[(0, Small), (0, Small)]),
        (Bug::GatesAreTrustedAfterAFailure, &[(0, Small), (1, Small)]),
    ] {
        let checker = Case { transactions, faults: 1, bug: Some(bug) }.checker().spawn_dfs().join();
        assert!(checker.discovery(SAFE).is_some(), "{bug:?} is not found");
    }
}

#[test]
fn the_checker_finds_a_gap_if_a_batch_is_not_conditional_on_its_predecessor() {
    let (transactions, bug) = (&[(0, Small), (1, Small)], Some(Bug::BatchIgnoresItsGate));
    let checker = Case { transactions, faults: 0, bug }.checker().spawn_dfs().join();
    let path = checker.discovery(SAFE).expect("the gap is found");
    assert_eq!(path.last_state().check(), Err(bucket::GAP));
}
