//! Ids are unique whatever clocks do.

use underpin_sim::ids::{Bug, Tally, run};

#[test]
fn no_id_comes_twice_and_each_makers_ids_grow() {
    explore(4_000);
}

#[test]
#[ignore = "deep tier"]
fn deep_no_id_comes_twice_and_each_makers_ids_grow() {
    explore(20_000);
}

/// 20,000 worlds make a billion ids. `UNDERPIN_ID_WORLDS` sets another number.
fn explore(default_worlds: u64) {
    let worlds = std::env::var("UNDERPIN_ID_WORLDS").ok().and_then(|worlds| worlds.parse().ok());
    let worlds = worlds.unwrap_or(default_worlds);
    let mut sum = Tally::default();
    for seed in 1..=worlds {
        let tally = run(seed, None).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}"));
        sum.ids += tally.ids;
        sum.windows += tally.windows;
        sum.refused += tally.refused;
        sum.inherited += tally.inherited;
    }
    let least = [sum.ids / 50_000, sum.windows, sum.refused, sum.inherited];
    assert!(least.iter().all(|count| *count > worlds), "too little happens: {sum:?}");
}

#[test]
fn each_mistake_makes_ids_come_twice() {
    for bug in [Bug::NoCeiling, Bug::GrantedUnheard, Bug::SequenceRestarts, Bug::SameEpoch] {
        assert!(
            (1..=1_000).any(|seed| run(seed, Some(bug)).is_err()),
            "{bug:?} is found by no seed"
        );
    }
}
