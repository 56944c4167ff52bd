//! The small bounds of every model hold and reach what they must; and every deliberate mistake of
//! the harness is found, by the invariant that it breaks.

use underpin_models::cases::{self, Case};
use underpin_models::cluster::Cluster;
use underpin_models::run::{run, watching};

fn case(name: &str) -> Case {
    cases::all().into_iter().find(|case| case.name == name).expect("a model of that name")
}

fn holds(name: &str) {
    let case = case(name);
    let outcome = run(Cluster::new(case.small, &case.marks, None), 1, case.steps_max_small);
    assert!(outcome.is_good(), "{name}: {outcome}");
}

fn finds_mistakes(name: &str) {
    let case = case(name);
    assert!(!case.mutations.is_empty(), "nothing shows that {name} can find anything");
    for (mutation, invariant) in case.mutations {
        let cluster = Cluster::new(case.small.clone(), &[], Some(mutation));
        let outcome = run(watching(cluster, invariant), 1, 8 * case.steps_max_small);
        assert!(!outcome.broken.is_empty(), "{name} does not notice {mutation:?}: {outcome}");
    }
}

macro_rules! models {
    ($($name:ident { $(#[$holds_tier:meta])* $holds:ident, $(#[$finds_tier:meta])* $finds:ident })*) => {
        $(mod $name {
            #[test]
            $(#[$holds_tier])*
            fn $holds() {
                super::holds(stringify!($name));
            }

            #[test]
            $(#[$finds_tier])*
            fn $finds() {
                super::finds_mistakes(stringify!($name));
            }
        })*

        #[test]
        fn every_model_is_tested() {
            let tested = [$(stringify!($name)),*];
            assert!(cases::all().iter().all(|case| tested.contains(&case.name)));
        }
    };
}

// The longest searches are in the deep tier.
models! {
    elections {
        holds_within_its_small_bounds,
        #[ignore = "deep tier"]
        deep_finds_the_mistakes_it_is_for
    }
    replication {
        holds_within_its_small_bounds,
        finds_the_mistakes_it_is_for
    }
    membership {
        #[ignore = "deep tier"]
        deep_holds_within_its_small_bounds,
        finds_the_mistakes_it_is_for
    }
    snapshots {
        holds_within_its_small_bounds,
        finds_the_mistakes_it_is_for
    }
    reads {
        holds_within_its_small_bounds,
        finds_the_mistakes_it_is_for
    }
    leases {
        holds_within_its_small_bounds,
        #[ignore = "deep tier"]
        deep_finds_the_mistakes_it_is_for
    }
    transfer {
        #[ignore = "deep tier"]
        deep_holds_within_its_small_bounds,
        finds_the_mistakes_it_is_for
    }
    late {
        #[ignore = "deep tier"]
        deep_holds_within_its_small_bounds,
        finds_the_mistakes_it_is_for
    }
}
