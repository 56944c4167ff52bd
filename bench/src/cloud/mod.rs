//! Keys, S3 and SQL in three zones and on network volumes, both of which [`crate::zones`] models.
//!
//! | module | what it gives |
//! | --- | --- |
//! | [`lines`], [`options`] | what is measured |
//! | [`floor`] | the time of one sync and one round trip |
//! | [`nodes`], [`semi_sync`] | Underpin and MySQL in the zones |
//! | [`systems`], [`clients`] | requests on an otherwise idle system |
//! | [`bulk`] | `SET`s beside a producer, an upload, a merge, a backup and a move |
//! | [`latency`], [`page`] | the figures and the report |

mod bulk;
mod clients;
mod floor;
mod latency;
mod lines;
mod nodes;
mod options;
mod page;
mod semi_sync;
mod systems;

pub use floor::probe_syncs;
pub use options::Options;

use crate::run;
use crate::servers::{minio, valkey};
use crate::size::watch::joined;
use crate::zones::{Model, Speed, Zones};
use bulk::{BusyCluster, Disturbed};
use floor::Floor;
use lines::System;
use page::{Round, SLOW_VOLUME_MIB_PER_S, VOLUME_MIB_PER_S};
use std::time::Duration;
use std::{io, thread};
use systems::{Served, Turn};
use underpin_e2e::cluster::use_all_memory;
use underpin_e2e::mysql::MySql;

/// Takes all rounds. If a system fails, the others still run and the page has their figures.
pub fn run(options: &Options) -> io::Result<()> {
    prepare_peers(&options.systems())?;
    use_all_memory();
    let folder = run::folder(&options.timed.out, &options.timed.name)?;
    let model = Model::compile()?;
    let (mut rounds, mut failures) = (Vec::new(), Vec::new());
    for number in 1..=options.timed.rounds {
        for &sync_ms in &options.syncs_ms {
            rounds.push(take_round(options, &model, number, sync_ms, &mut failures)?);
        }
    }
    run::publish(&folder, page::text(options, &rounds, &failures))?;
    if failures.is_empty() { Ok(()) } else { Err(io::Error::other(failures.join("\n"))) }
}

/// MinIO needs a network namespace, in which nothing can be installed any more.
fn prepare_peers(systems: &[System]) -> io::Result<()> {
    if systems.contains(&System::Valkey) {
        valkey::program();
    }
    if systems.contains(&System::MySql) {
        MySql::program("mysqld");
    }
    if systems.contains(&System::Minio) { minio::enter_namespace() } else { Ok(()) }
}

fn take_round(
    options: &Options,
    model: &Model,
    number: usize,
    sync_ms: usize,
    failures: &mut Vec<String>,
) -> io::Result<Round> {
    let speed = Speed { sync: Duration::from_millis(sync_ms as u64), mib_per_s: VOLUME_MIB_PER_S };
    let hold = floor::calibrate(model)?;
    let floor = Floor::measure(model, speed, hold)?;
    let place = format!("round {number}, syncs of {sync_ms} ms");
    eprintln!(
        "{place}: a sync {:.2} ms, a round trip {:.2} ms",
        floor.sync_ms, floor.round_trip_ms
    );
    let mut round = Round { sync_ms, floor, served: Vec::new(), disturbed: Vec::new() };
    let mut attempt = |name: &str, work: &mut (dyn FnMut() -> io::Result<()> + Send)| {
        // A server that does not start is a panic, which only a thread of its own survives.
        if let Err(error) = thread::scope(|scope| joined(scope.spawn(work))) {
            eprintln!("  {name} failed: {error}");
            failures.push(format!("{name} failed in {place}: {error}"));
        }
    };
    let mut systems = options.systems();
    if number.is_multiple_of(2) {
        systems.reverse();
    }
    for system in systems {
        attempt(system.name(), &mut || {
            let report = &mut |served: Served| {
                eprintln!("  {}, {}: {}", served.system.name(), served.line.name, served.latency);
                round.served.push(served);
            };
            let zones = Zones::new(model, hold)?;
            Turn { zones, speed, time: options.time(), report }
                .take(system, &options.requests(system))
        });
    }
    if !options.bulks().is_empty() {
        attempt("Underpin's bulk work", &mut || {
            let speed = Speed { mib_per_s: SLOW_VOLUME_MIB_PER_S, ..speed };
            let zones = Zones::new(model, hold)?;
            let mut cluster = BusyCluster::start(&zones, speed, options.time());
            for bulk in options.bulks() {
                let disturbed @ Disturbed { latency, mib_per_s, elections, .. } =
                    cluster.measure(bulk)?;
                let work = bulk.title();
                eprintln!(
                    "  beside {work} of {mib_per_s:.1} MiB/s: {latency}, {elections} elections"
                );
                round.disturbed.push(disturbed);
            }
            Ok(())
        });
    }
    Ok(round)
}
