//! A few worlds that must hold, twice the same, and broken ones that must be found out.

use base::Random;
use underpin_sim::check::levels::{LEVELS, WEAKER};
use underpin_sim::marks::Mark;
use underpin_sim::mutant::Mutant;
use underpin_sim::script::Script;
use underpin_sim::workload::levels;
use underpin_sim::{COLLECTION_SEEDS, Report, Run, Totals, replay, run};

fn world(seed: u64) -> Report {
    run(Run { seconds: 10, mutant: None, ..Run::of(seed) }, None)
}

#[test]
fn the_same_seed_is_the_same_run() {
    for seed in [1, 7411] {
        let once = run(Run { seconds: 5, ..Run::of(seed) }, None);
        let mut lines = 0;
        let again = run(Run { seconds: 5, ..Run::of(seed) }, Some(&mut |_: &str| lines += 1));
        assert_eq!(once, again);
        assert!(lines > 1000, "a run is told in {lines} lines");
        assert_ne!(once.hash, run(Run { seconds: 5, ..Run::of(seed + 1) }, None).hash);
    }
}

/// In world 38 a disk is lost and its node replaced.
#[test]
fn a_script_of_all_that_happened_is_the_same_run() {
    for seed in [2, 3, 38, 7411] {
        let once = run(Run { seconds: 5, ..Run::of(seed) }, None);
        let script: Script = once.script.to_string().parse().unwrap();
        assert!(script.planned.len() > 1 && script.clients.len() > 10, "{script}");
        let again = replay(&script, true, None);
        assert!(seed != 38 || again.totals.marks.count(Mark::NodeReplaced) > 0, "{script}");
        assert_eq!((again.hash, again.totals), (once.hash, once.totals), "seed {seed}\n{script}");
    }
}

#[test]
fn a_few_worlds_hold_and_do_what_they_are_for() {
    let reports = Vec::from_iter((1..16).map(world));
    let mut sum = Totals::default();
    for report in &reports {
        let (violation, tail) = (&report.violation, report.tail.join("\n"));
        assert_eq!(*violation, None, "seed {}\n{tail}", report.seed);
        sum.add(&report.totals);
    }
    assert!(sum.starts > 100 && sum.leaders > 60 && sum.flushes > 50, "{sum:?}");
    assert!(sum.fetches > 100 && sum.outcomes.iter().all(|count| *count > 20), "{sum:?}");
    assert_eq!(sum.unchecked, 0, "{sum:?}");
    assert!(sum.session_pairs.iter().all(|pairs| *pairs > 100), "{sum:?}");
    assert!(sum.looks > 100 && sum.walks > 10 && sum.ids > 1_000, "{sum:?}");
    assert!(sum.ends.ends > 150 && sum.ends.excused * 100 < sum.ends.ends, "{sum:?}");
    let usual = [
        Mark::PowerLost,
        Mark::SyncFailed,
        Mark::SuffixCut,
        Mark::ReadByLease,
        Mark::ReadByRound,
        Mark::ReadRefused,
        Mark::OnceRepeated,
        Mark::CasConflict,
    ];
    for mark in usual {
        assert!(sum.marks.count(mark) > 0, "never seen: {}; {:?}", mark.about(), sum.marks);
    }
}

#[test]
fn worlds_of_shards_hold_though_their_transactions_are_ambushed() {
    explore_shards(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_worlds_of_shards_hold_though_their_transactions_are_ambushed() {
    explore_shards(8);
}

/// Runs `least` worlds, and up to eight until enough has happened.
fn explore_shards(least: u64) {
    let mut sum = Totals::default();
    let is_enough = |sum: &Totals| sum.marks.count(Mark::Ambushed) > 5 && sum.transactions > 1_000;
    for number in 1..=8 {
        if number > least && is_enough(&sum) {
            break;
        }
        let report = world(1_000_000_000 + number);
        let (violation, tail) = (&report.violation, report.tail.join("\n"));
        assert_eq!(*violation, None, "seed {}\n{tail}", report.seed);
        sum.add(&report.totals);
    }
    assert!(is_enough(&sum), "{sum:?}");
}

#[test]
fn large_collections_hold_though_faults_meet_their_journals() {
    explore_collections(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_large_collections_hold_though_faults_meet_their_journals() {
    explore_collections(8);
}

/// Runs `least` worlds, and up to eight until enough has happened.
fn explore_collections(least: u64) {
    let mut sum = Totals::default();
    for number in 1..=8 {
        let lacks_marks = sum.marks.unseen().any(|it| it.name().starts_with("journal"));
        if number > least && !lacks_marks && sum.transactions > 1_000 {
            break;
        }
        let report = world(COLLECTION_SEEDS + number);
        let (violation, tail) = (&report.violation, report.tail.join("\n"));
        assert_eq!(*violation, None, "seed {}\n{tail}", report.seed);
        sum.add(&report.totals);
    }
    let unseen = Vec::from_iter(sum.marks.unseen().filter(|it| it.name().starts_with("journal")));
    assert!(unseen.is_empty() && sum.transactions > 1_000, "{unseen:?} in {sum:?}");
}

/// A world with clients of all levels, whose copies fall behind in one way after the other.
fn of_levels(seed: u64) -> Script {
    let faults = [
        "isolate",
        "halves",
        "one-way",
        "slow-disk",
        "pause",
        "power-loss",
        "leader-alone",
        "transfer",
    ];
    let (nodes, mut random) = (3 + seed % 2 * 2, Random::new(seed));
    let mut text = format!("world nodes\nseed {seed}\nnodes {nodes}\nuntil 10.000000s\n");
    for client in 0..levels::CLIENTS {
        text += &format!("client {client} {} from 1.000000s\n", levels::NAME);
    }
    for second in 3..10 {
        let (fault, node) = (random.pick(&faults).unwrap(), random.between(1, nodes));
        text += &format!("at {second}.000000s {fault} n{node} with {:016x}\n", random.u64());
    }
    text.parse().unwrap()
}

/// Each world checks that no level is violated.
#[test]
fn each_level_excludes_what_it_says_and_the_next_one_does_not() {
    explore_levels(2);
}

#[test]
#[ignore = "deep tier"]
fn deep_each_level_excludes_what_it_says_and_the_next_one_does_not() {
    explore_levels(8);
}

/// Runs `least` worlds, and up to eight until enough has happened.
fn explore_levels(least: u64) {
    let mut sum = Totals::default();
    for seed in 1..=8 {
        let mut levels = WEAKER.into_iter().enumerate();
        if seed > least && levels.all(|(level, weaker)| sum.excluded[weaker][level] > 0) {
            break;
        }
        let report = replay(&of_levels(seed), true, None);
        assert_eq!(report.violation, None, "{}", report.script);
        sum.add(&report.totals);
    }
    for (level, weaker) in WEAKER.into_iter().enumerate() {
        let (name, reads) = (LEVELS[level].0[0], sum.excluded[weaker][level]);
        assert!(reads > 0, "{name}: {:?}", sum.excluded);
    }
}

/// The first seed that finds a mutant.
fn found(mutant: Mutant) {
    const BUDGET: u64 = 60;
    for seed in 1..=BUDGET {
        let report = run(Run { seconds: 10, mutant: Some(mutant), ..Run::of(seed) }, None);
        if report.violation.is_some() {
            return;
        }
    }
    panic!("{mutant:?} lives on after {BUDGET} worlds");
}

macro_rules! zoo {
    ($($name:ident $mutant:ident)*) => {$(
        #[test]
        fn $name() {
            found(Mutant::$mutant);
        }
    )*};
}

zoo! {
    a_log_that_acknowledges_too_early_is_found AcksBeforeDurable
    a_wiped_node_under_its_old_identity_is_found ForgetsVote
    a_log_that_loses_votes_is_found LosesHardState
    a_start_that_forgets_promises_is_found ForgetsPromise
    a_clock_beyond_the_drift_bound_is_found SlowLeaseClock
    tables_that_are_lost_are_found LosesTable
    a_network_that_changes_bytes_is_found Corrupts
    a_network_that_repeats_messages_is_found Duplicates
    reads_that_anyone_answers_are_found StaleReads
    shard_time_that_jumps_is_found JumpsToClocks
    writes_that_are_refused_for_room_and_done_are_found RefusesAndLogs
    a_full_disk_that_drops_what_it_acknowledges_is_found DropsWhenFull
}
