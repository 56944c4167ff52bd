//! What a node's tables write and how much of the disk they take, as the data grows.
//!
//! | module | what it gives |
//! | --- | --- |
//! | [`overwrites`] | overwrites at several sizes, beside Kvrocks |
//! | [`rows`] | the load and the drop of a SQL table at several sizes, beside MySQL |
//! | [`space`] | the bytes that a backup, `OPTIMIZE TABLE`, `DROP TABLE` and a cache cost |
//! | [`backups`] | the cost of a backup and of an archive for each GB, at two sizes |
//! | [`long`] | one large store with expiry, a reader, a backup and a restart |
//! | [`cluster`] | three nodes whose replicas move and restart under a steady load |
//! | [`keys`], [`node`], [`watch`] | the load generator, the server, and the measuring |
//! | [`options`], [`page`] | the command line and the report |

mod backups;
mod cluster;
pub mod keys;
mod long;
pub mod node;
mod options;
mod overwrites;
mod page;
mod rows;
mod space;
pub mod watch;

pub use options::Options;

use crate::progress::Progress;
use crate::run;
use options::Scenario;
use page::Page;
use std::{io, thread};
use underpin_e2e::cluster::use_all_memory;

const MIB: u64 = 1 << 20;

/// Runs the scenarios. If one fails, the others still run and the page has their figures.
pub fn run(options: &Options) -> io::Result<()> {
    if options.has(Scenario::Long) {
        long::check_room(options)?;
    }
    use_all_memory();
    let folder = run::folder(&options.timed.out, &options.timed.name)?;
    let progress = Progress::new(options.timed.rounds as u64);
    let mut page = Page::default();
    for round in 1..=options.timed.rounds {
        for &count in options.keys.iter().filter(|_| options.has(Scenario::Overwrites)) {
            progress.say(&format!("overwrites of {count} keys"));
            let done = overwrites::measure(options, count as u64, round, &mut page);
            page.note_failure(Scenario::Overwrites, done);
        }
        for &count in options.rows.iter().filter(|_| options.has(Scenario::Rows)) {
            progress.say(&format!("a table of {count} rows"));
            let done = rows::measure(options, count as u64, round, &mut page);
            page.note_failure(Scenario::Rows, done);
        }
        progress.say("the scenarios that count bytes");
        side_by_side(options, &mut page);
        if options.has(Scenario::Backups) {
            progress.say("backups and archives at two sizes");
            let done = backups::measure(options, &mut page);
            page.note_failure(Scenario::Backups, done);
        }
        if options.has(Scenario::Long) {
            progress.say("the long run");
            let done = long::measure(options, &mut page);
            page.note_failure(Scenario::Long, done);
        }
        if options.has(Scenario::Cluster) {
            progress.say("the cluster");
            let done = cluster::measure(options, &mut page);
            page.note_failure(Scenario::Cluster, done);
        }
        progress.step(&format!("round {round} is done"));
    }
    progress.end();
    run::publish(&folder, page.text(options))?;
    page.outcome()
}

/// These scenarios mostly wait and measure no time, so they run at once, each on its own node.
fn side_by_side(options: &Options, page: &mut Page) {
    thread::scope(|scope| {
        let chosen = space::SCENARIOS.into_iter().filter(|(scenario, _)| options.has(*scenario));
        let threads = chosen.map(|(it, measure)| (it, scope.spawn(move || measure(options))));
        for (scenario, thread) in Vec::from_iter(threads) {
            let done = watch::joined(thread).map(|(goal, value)| page.goal(goal, value));
            page.note_failure(scenario, done);
        }
    });
}
