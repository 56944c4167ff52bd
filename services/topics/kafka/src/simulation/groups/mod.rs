//! A consumer group on whole brokers that die, pause and disagree about who is alive.
//!
//! Members of both protocols join, leave, pause and die. They commit offsets directly or in
//! transactions, over connections that lose and delay requests. The same runs take place in two
//! worlds. In the simulator, the database's nodes, network and disks fail too. A database in memory
//! has no faults of its own, but a run on it is much faster. `UNDERPIN_SEEDS` sets the number of
//! runs, and `UNDERPIN_FIRST_SEED` where they begin.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `run` | one run: its members, their faults, and its end |
//! | `cluster` | the brokers and their faults |
//! | `host` | what a broker sees of its node and of the others |
//! | `link` | a client's connection to its coordinator |
//! | `member` | a consumer, and its part in the two protocols |
//! | `offsets` | reading and committing offsets |
//! | `history` | what the clients have seen, and the rules that it must follow |
//! | `clock` | the world of a database in memory |

#![allow(clippy::print_stdout)]

mod clock;
mod cluster;
mod history;
mod host;
mod link;
mod member;
mod offsets;
mod run;

use cluster::{Cluster, Connect};
use handle::Later;
use handle::db::{Database, Memory};
use history::{Counts, History};
use sim::Hosts;
use std::sync::Arc;
use std::time::Duration;

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 6;
const GROUP: &str = "billing";
/// How long the faults last in the simulator.
const SECONDS: u64 = 20;
/// How many seeds are added at most, until a rare event has happened.
const FURTHER_SEEDS_MAX: u64 = 200;

type Explorer = fn(u64, &History) -> Option<String>;

fn on_shards(seed: u64, history: &History) -> Option<String> {
    let program = |hosts: Hosts| -> Later<Result<(), String>> {
        let world = hosts.world();
        let connect: Connect =
            Box::new(move |node, world| hosts.database(node as usize - 1, world));
        // Some worlds have slow disks, on which a shorter session would end during each commit.
        let (session, faults) = (Duration::from_secs(3), Duration::from_secs(SECONDS));
        Box::pin(run::run(Cluster::new(world, connect, session, faults, history.clone())))
    };
    let run = sim::Run { nodes: cluster::BROKERS, seconds: SECONDS, ..sim::Run::of(seed) };
    sim::run_hosted(run, &program, None).violation
}

fn in_memory(seed: u64, history: &History) -> Option<String> {
    let result = clock::run(seed, |world| {
        let memory = Arc::new(Memory::new(world.clone()));
        let connect: Connect = Box::new(move |_, world| Database::new(world, memory.clone()));
        // A group that is stuck shows only if no later fault frees it, so many runs are short.
        let (session, faults) = (Duration::from_secs(1), Duration::from_secs(2 + seed % 10));
        run::run(Cluster::new(world, connect, session, faults, history.clone()))
    });
    result.err()
}

/// Runs so many seeds, and further ones until each of the `expected` events has happened.
fn explore(explorer: Explorer, seeds: u64, expected: &[&str]) -> Counts {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, seeds) = (setting("UNDERPIN_FIRST_SEED", 1), setting("UNDERPIN_SEEDS", seeds));
    let (mut counts, mut done) = (Counts::new(), 0);
    while done < seeds || !expected.iter().all(|what| counts.contains_key(what)) {
        assert!(done < seeds + FURTHER_SEEDS_MAX, "not all of {expected:?} happened: {counts:?}");
        let (seed, history) = (first + done, History::default());
        assert_eq!(explorer(seed, &history), None, "seed {seed}");
        history.counts().into_iter().for_each(|(what, n)| *counts.entry(what).or_default() += n);
        done += 1;
    }
    println!("{done} clusters: {counts:?}");
    counts
}

#[test]
fn a_group_is_safe_and_converges_while_brokers_and_members_fail() {
    // The zoo runs no deep tests, and hunts its mutants with more seeds than the gate has time for.
    let seeds = if std::env::var_os("UNDERPIN_ZOO").is_some() { 55 } else { 28 };
    let expected = [
        "acknowledged commits",
        "refused commits",
        "committed transactions",
        "aborted transactions",
        "unstable offsets",
        "late requests",
        "fenced instances",
        "changes of owner",
        "changes of protocol",
    ];
    explore(in_memory, seeds, &expected);
}

#[test]
fn a_group_is_safe_and_converges_while_the_database_fails_too() {
    let counts = explore(on_shards, 2, &[]);
    assert!(counts.contains_key("acknowledged commits"), "{counts:?}");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_group_is_safe_and_converges_in_many_clusters() {
    explore(on_shards, 100, &[]);
    explore(in_memory, 1_000, &[]);
}

#[test]
fn a_seed_repeats_its_run() {
    for explorer in [in_memory, on_shards] {
        let [first, second] = [(); 2].map(|()| {
            let history = History::default();
            (explorer(5, &history), format!("{history:?}"))
        });
        assert!(first == second, "two runs of one seed differ");
    }
}
