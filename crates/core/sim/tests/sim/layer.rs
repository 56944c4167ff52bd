//! A service on the handle, under the faults of whole worlds. `UNDERPIN_SEEDS` says in how many.

#![allow(clippy::print_stdout)]

use ::layer::trial::{self, Tally};
use handle::Later;
use resp_client::Cluster;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_sim::script::Script;
use underpin_sim::{Run, replay_layer, run_layer};

const SECONDS: u64 = 8;

fn world(seed: u64) -> Run {
    Run { seconds: SECONDS, ..Run::of(seed) }
}

/// Open as long as there are faults.
fn office(sum: &Arc<Mutex<Tally>>) -> impl Fn(Cluster) -> Later<Result<(), String>> {
    move |cluster| {
        let (sum, clock) = (Arc::clone(sum), cluster.clone());
        Box::pin(async move {
            let tally = trial::run(cluster, "7", move || clock.now().as_secs() < SECONDS).await?;
            sum.lock().unwrap().add(tally);
            Ok(())
        })
    }
}

#[test]
fn a_service_holds_under_faults_and_meets_every_outcome() {
    explore(3);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_service_holds_under_faults_and_meets_every_outcome() {
    explore(8);
}

fn explore(default_seeds: u64) {
    let seeds =
        std::env::var("UNDERPIN_SEEDS").map_or(default_seeds, |seeds| seeds.parse().unwrap());
    let sum = Arc::default();
    for seed in 1..=seeds {
        let report = run_layer(world(seed), &office(&sum), None);
        assert_eq!(report.violation, None, "seed {seed}\n{}", report.tail.join("\n"));
    }
    let sum = *sum.lock().unwrap();
    println!("{seeds} worlds: {sum:?}");
    assert!(sum.served > 100 && sum.watched > sum.served / 2 && sum.full > 0, "{sum:?}");
    assert!(sum.not_done > 0 && sum.unknown > sum.found_done && sum.found_done > 0, "{sum:?}");
}

#[test]
fn the_same_seed_or_its_script_is_the_same_run_of_a_service() {
    let sums: [Arc<Mutex<Tally>>; 3] = Default::default();
    let once = run_layer(world(3), &office(&sums[0]), None);
    assert_eq!(run_layer(world(3), &office(&sums[1]), None), once);
    let script: Script = once.script.to_string().parse().unwrap();
    assert_eq!(replay_layer(&script, &office(&sums[2]), None).hash, once.hash);
    let sums = sums.map(|sum| *sum.lock().unwrap());
    assert!(sums[0].served > 0 && sums == [sums[0]; 3], "{sums:?}");
}

#[test]
fn a_guest_who_counts_the_seats_outside_its_transaction_is_found() {
    async fn careless(cluster: Cluster) {
        loop {
            let seats = cluster.range(&handle::Range::prefix("seat:")).await;
            if seats.is_ok_and(|seats| seats.len() < ::layer::office::SEATS) {
                drop(
                    cluster
                        .call(&resp_client::Command::write(["SET", "seat:careless", "taken"]))
                        .await,
                );
            }
            drop(cluster.call(&resp_client::Command::write(["DEL", "seat:careless"])).await);
            cluster.sleep(Duration::from_millis(20)).await;
            if cluster.now().as_secs() >= SECONDS - 1 {
                return;
            }
        }
    }
    let sum = Arc::default();
    let layer = |cluster: Cluster| {
        cluster.spawn(careless(cluster.bucket("7")));
        office(&sum)(cluster)
    };
    let mut found = (1..=20).filter_map(|seed| run_layer(world(seed), &layer, None).violation);
    assert!(found.any(|found| found.starts_with("layer: ") && found.ends_with("on 2 seats")));
}

#[test]
fn a_layer_that_never_ends_is_found() {
    let run = Run { seconds: 1, nodes: 3, ..Run::of(1) };
    let report = run_layer(run, &|_| Box::pin(std::future::pending()), None);
    assert_eq!(report.violation.as_deref(), Some("the layer is still unfinished since peace"));
}
