//! The namespace and the chunk store under concurrent clients, while nodes die and pause.
//!
//! The same runs take place in three worlds. In the simulator, the rows are in shards that split,
//! merge and move, and whose nodes and disks fail too. A database in memory is much faster, and
//! leaves some writes without an answer. A calm world has no faults at all, so there every request
//! must succeed, every download must finish, and quotas must be exact.
//!
//! `UNDERPIN_SEEDS` sets the number of runs, and `UNDERPIN_FIRST_SEED` where they begin.

#![allow(clippy::print_stdout)]

mod audit;
mod client;
#[allow(dead_code, reason = "the tests of the SQL store use the rest")]
#[path = "../../../../sql/sql-store/tests/store/clock.rs"]
mod clock;
mod history;
mod lossy;
mod model;
mod run;
mod shared;
mod waits;

use handle::Later;
use handle::db::{Database, Memory};
use lossy::Lossy;
use run::{Connect, Run};
use shared::{Counts, Shared};
use sim::Hosts;
use std::sync::Arc;
use std::time::Duration;

/// What the clients must get done.
const WORK: [&str; 12] = [
    "puts",
    "downloads",
    "copies",
    "renames",
    "renames of directories",
    "deletes",
    "parts",
    "completions",
    "aborts",
    "listings",
    "listings of versions",
    "PreconditionFailed",
];
const FAULTS: [&str; 3] = ["deaths", "pauses", "unknown outcomes"];

/// Runs a seed, and returns what has happened or what is wrong.
type Explorer = fn(u64) -> Result<Counts, String>;

fn on_shards(seed: u64) -> Result<Counts, String> {
    on_shards_for(seed, 8)
}

fn on_shards_for(seed: u64, seconds: u64) -> Result<Counts, String> {
    let shared = Arc::new(Shared::new(Duration::from_secs(seconds), false));
    let program = |hosts: Hosts| -> Later<Result<(), String>> {
        let (world, operators) =
            (hosts.world(), ["_files", "_chunks"].map(|it| hosts.operator(it)));
        let connect: Connect = Box::new(move |node, world| hosts.database(node, world));
        Box::pin(Run::new(world, connect, Arc::clone(&shared)).run(Some(operators)))
    };
    // System buckets have five replicas, which need a sixth node to move to.
    let run = sim::Run { seconds, nodes: 6, ..sim::Run::of(seed) };
    let violation = sim::run_hosted(run, &program, None).violation;
    violation.map_or_else(|| Ok(shared.records().counts.clone()), Err)
}

fn in_memory(seed: u64, is_calm: bool) -> Result<Counts, String> {
    let (memory, world) = (Memory::new(clock::slow_world()), clock::world());
    let end = Duration::from_secs(5);
    let until = if is_calm { Duration::ZERO } else { end };
    let backend = Arc::new(Lossy { memory, world, until });
    let connect: Connect = Box::new(move |_, world| Database::new(world, backend.clone()));
    clock::run_seed(seed, async move {
        let shared = Arc::new(Shared::new(end, is_calm));
        Run::new(clock::world(), connect, Arc::clone(&shared)).run(None).await?;
        Ok(shared.records().counts.clone())
    })
}

fn with_faults(seed: u64) -> Result<Counts, String> {
    in_memory(seed, false)
}

fn calm(seed: u64) -> Result<Counts, String> {
    in_memory(seed, true)
}

fn explore(explorer: Explorer, seeds: u64, expected: &[&[&str]]) {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, count) = (setting("UNDERPIN_FIRST_SEED", 1), setting("UNDERPIN_SEEDS", seeds));
    let mut counts = Counts::default();
    for seed in first..first + count {
        let more = explorer(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        more.0.into_iter().for_each(|(what, count)| counts.add(what, count));
    }
    println!("{count} clusters: {counts:?}");
    // A few seeds that are run again need not bring about everything.
    if count >= seeds {
        let missing = Vec::from_iter(expected.concat().into_iter().filter(|it| counts.of(it) == 0));
        assert!(missing.is_empty(), "there were no {missing:?}");
        assert!(counts.of("undecided histories") <= 1 + counts.of("histories") / 10, "{counts:?}");
    }
}

#[test]
fn objects_are_consistent_on_shards_that_split_and_move() {
    // Requests are slow here, so a few runs need not have one of the rarer kinds.
    explore(on_shards, 2, &[&["puts", "splits"]]);
}

#[test]
fn objects_are_consistent_while_nodes_die_and_pause() {
    explore(with_faults, 12, &[&WORK, &FAULTS, &["puts into deleted buckets"]]);
}

#[test]
fn without_faults_no_request_fails_and_quotas_are_exact() {
    explore(calm, 8, &[&WORK, &["QuotaExceeded"]]);
}

#[test]
fn a_seed_repeats_its_run() {
    assert_eq!(on_shards_for(1, 3), on_shards_for(1, 3));
    assert_eq!(with_faults(1), with_faults(1));
}

#[test]
#[ignore = "deep tier"]
fn deep_objects_are_consistent_in_many_clusters() {
    explore(on_shards, 150, &[&WORK, &FAULTS, &["splits", "merges", "moves"]]);
    explore(with_faults, 600, &[&WORK, &FAULTS]);
    explore(calm, 300, &[&WORK]);
}
