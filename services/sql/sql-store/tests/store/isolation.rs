//! Each isolation level and the order of the feed, while stores die, pause and lose their calls.
//!
//! The same runs take place in two worlds. In the simulator, the bucket has many shards that split,
//! merge and move, and its nodes and disks fail too. A bucket in memory has no faults of its own,
//! but a run on it is much faster. `UNDERPIN_SEEDS` sets the number of runs, and
//! `UNDERPIN_FIRST_SEED` where they begin.

#![allow(clippy::print_stdout)]

use crate::clock;
use crate::faults::{Connect, Run, SECONDS};
use crate::workload::{Bug, Counts, Shared};
use handle::Later;
use handle::db::{Database, Memory};
use sim::Hosts;
use std::cell::Cell;
use std::sync::{Arc, Mutex, Once};
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead, Serializable};

type Explorer = fn(u64, Bug, &Arc<Mutex<Counts>>) -> Option<String>;

thread_local! {
    /// The store outlives a failed assertion in one of its tasks, but the test must not.
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

fn shared(bug: Bug, counts: &Arc<Mutex<Counts>>) -> Shared {
    let (history, violation) = Default::default();
    Shared { bug, history, violation, counts: Arc::clone(counts) }
}

fn on_shards(seed: u64, bug: Bug, counts: &Arc<Mutex<Counts>>) -> Option<String> {
    let program = |hosts: Hosts| -> Later<Result<(), String>> {
        let (world, nodes, operator) = (hosts.world(), hosts.count(), hosts.operator("_sql"));
        let connect: Connect = Box::new(move |node, world| hosts.database(node, world));
        Box::pin(Run::new(world, nodes, connect, shared(bug, counts)).run(Some(operator)))
    };
    sim::run_hosted(sim::Run { seconds: SECONDS, ..sim::Run::of(seed) }, &program, None).violation
}

fn in_memory(seed: u64, bug: Bug, counts: &Arc<Mutex<Counts>>) -> Option<String> {
    let memory = Arc::new(Memory::new(clock::slow_world()));
    let connect: Connect = Box::new(move |_, world| Database::new(world, memory.clone()));
    let shared = shared(bug, counts);
    clock::run_seed(seed, async { Run::new(clock::world(), 3, connect, shared).run(None).await })
        .err()
}

/// Whether the runs have had each kind of transaction and fault.
fn has_all_cases(counts: &Counts) -> bool {
    let rare =
        [counts.survivors, counts.large_appends, counts.branches, counts.deadlocks, counts.aborts];
    counts.appends.min(counts.transfers).min(counts.audits) > 20
        && !rare.contains(&0)
        && counts.pipelined_batches > 0
        && counts.managers_killed.min(counts.pauses) > 0
}

fn check_seed(explorer: Explorer, seed: u64, counts: &Arc<Mutex<Counts>>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.set(true);
            report(panic);
        }));
    });
    assert_eq!(explorer(seed, Bug::None, counts), None, "seed {seed}");
    assert!(!HAS_PANICKED.get(), "seed {seed}: a task has panicked");
}

/// Runs so many seeds, and up to four times as many until all cases have occurred.
fn explore(explorer: Explorer, seeds: u64) -> Counts {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, seeds) = (setting("UNDERPIN_FIRST_SEED", 1), setting("UNDERPIN_SEEDS", seeds));
    let (counts, mut runs) = (Arc::<Mutex<Counts>>::default(), 0);
    while runs < seeds || (runs < 4 * seeds && !has_all_cases(&counts.lock().unwrap())) {
        check_seed(explorer, first + runs, &counts);
        runs += 1;
    }
    let counts = std::mem::take(&mut *counts.lock().unwrap());
    println!("{runs} clusters: {counts:?}");
    assert!(has_all_cases(&counts), "{counts:?}");
    counts
}

/// The gate has time for one cluster, in which not all cases occur.
#[test]
fn each_isolation_level_holds_in_a_simulated_cluster() {
    if crate::is_zoo() {
        explore_shards();
    } else {
        check_seed(on_shards, 1, &Arc::default());
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_each_isolation_level_holds_on_shards_that_split_and_move() {
    explore_shards();
}

fn explore_shards() {
    let counts = explore(on_shards, 6);
    assert!(counts.shards_max >= 5 && counts.merges.min(counts.moves) > 0, "{counts:?}");
}

#[test]
fn each_isolation_level_holds_while_stores_die_and_pause() {
    explore(in_memory, if crate::is_zoo() { 20 } else { 5 });
}

#[test]
#[ignore = "deep tier"]
fn deep_each_isolation_level_holds_in_many_clusters() {
    explore(on_shards, 300);
    explore(in_memory, 1_000);
}

#[test]
fn the_checker_finds_deliberate_bugs() {
    for (bug, expected) in [
        (Bug::AppendsWithoutLock, "the lists differ from the feed"),
        (Bug::Weaker(RepeatableRead, ReadCommitted), "its reads violate RepeatableRead"),
        (Bug::Weaker(Serializable, RepeatableRead), "its reads violate Serializable"),
    ] {
        let mut found = (1..=40).filter_map(|seed| in_memory(seed, bug, &Arc::default()));
        assert!(found.any(|violation| violation.contains(expected)), "not found: {expected}");
    }
}
