//! Constraints and indexes under concurrent writes.
//!
//! A seed decides the tables (`schema`), what several sessions on three nodes do to them
//! (`statements`), and how long each call between the nodes takes (`cluster`). The sessions work in
//! rounds (`workload`), and `checker` reads the store after each. `UNDERPIN_SEED` runs one seed
//! alone. What a seed has found is kept in `cases`.

#![allow(clippy::print_stdout)]

mod cases;
mod checker;
pub mod cluster;
mod schema;
mod statements;
mod workload;

use std::ops::RangeInclusive;
use workload::{Counts, run_seed};

fn chosen_seed() -> Option<u64> {
    Some(std::env::var("UNDERPIN_SEED").ok()?.parse().unwrap())
}

/// Runs the seeds, or the one that the environment names.
fn explore(seeds: RangeInclusive<u64>) {
    if let Some(seed) = chosen_seed() {
        run_seed(seed, &mut Counts::default());
        return;
    }
    let (runs, mut counts) = (seeds.clone().count() as u64, Counts::default());
    seeds.for_each(|seed| drop(run_seed(seed, &mut counts)));
    println!("{runs} runs: {counts:?}");
    assert!(counts.autocommits >= 10 * runs && counts.commits >= 3 * runs, "{counts:?}");
    assert!(counts.lock_waits >= 5 * runs && counts.children >= 20 * runs, "{counts:?}");
    assert!(counts.schema_changes.min(counts.bulk_rows) > 0, "{counts:?}");
    for code in [1062, 1213, 1451, 1452, 3819] {
        assert!(counts.errors.contains_key(&code), "no error {code} in {counts:?}");
    }
}

#[test]
fn constraints_hold_under_concurrent_writes() {
    explore(1..=24);
}

#[test]
#[ignore = "deep tier"]
fn deep_constraints_hold_under_concurrent_writes() {
    explore(1..=1_000);
}

#[test]
fn a_seed_repeats_its_run() {
    (1..=3).for_each(check_repeats);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_seed_repeats_its_run() {
    chosen_seed().map_or(1..=24, |seed| seed..=seed).for_each(check_repeats);
}

fn check_repeats(seed: u64) {
    let [first, second] = [seed; 2].map(|seed| run_seed(seed, &mut Counts::default()));
    assert_eq!(first.iter().zip(&second).find(|(one, other)| one != other), None, "seed {seed}");
    assert_eq!(first.len(), second.len(), "seed {seed}");
}
