//! Locks in every kind of server: what they cost, and which of them let two in.
//!
//! Each kind runs by itself, on the SDK's lock for it. Its servers share the machine with whoever asks them.

mod clocks;
mod holder;
mod incidents;
mod lock_servers;
mod others;
mod page;
mod speed;

pub use holder::hold;
pub use lock_servers::Kind;

use crate::machine;
use crate::options::Locks as Options;
use crate::progress::Progress;
use crate::run;
use incidents::{Incident, Outcome};
use lock_servers::LockServers;
use serde_json::json;
use speed::{CROWD, Speed};
use std::fs;
use std::io;
use std::time::Duration;

/// What was found out about a kind.
pub struct Found {
    /// Which.
    kind: Kind,
    /// One owner, in each turn.
    alone: Vec<Speed>,
    /// Many, in each turn.
    crowd: Vec<Speed>,
    /// What happened to its holders.
    outcomes: Vec<(Incident, Outcome)>,
}

/// Measures everything in turn, and writes the table and the picture.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let each = Duration::from_secs(options.seconds as u64);
    let progress = Progress::new((options.kinds.len() * (options.rounds + 1)) as u64);
    let mut all = vec![];
    for kind in &options.kinds {
        let name = kind.name();
        progress.say(name);
        let mut lock_servers = LockServers::start(*kind, None);
        let (mut alone, mut crowd) = (vec![], vec![]);
        for _ in 0..options.rounds {
            alone.push(speed::measure(&lock_servers, 1, each)?);
            crowd.push(speed::measure(&lock_servers, CROWD, each)?);
            let rates =
                [&alone, &crowd].map(|speeds| speeds.last().map_or(0.0, |speed| speed.rate));
            progress.step(&format!(
                "{name}: {:.0} a second alone, {:.0} of {CROWD}",
                rates[0], rates[1]
            ));
        }
        let outcomes = incidents::all(*kind, &mut lock_servers)?;
        let told: Vec<String> = outcomes
            .iter()
            .map(|(incident, outcome)| format!("{}: {}", incident.name(), outcome.name()))
            .collect();
        progress.step(&format!("{name}: {}", told.join("; ")));
        all.push(Found { kind: *kind, alone, crowd, outcomes });
    }
    progress.say("other libraries");
    let others = others::measure(each)?;
    progress.end();
    let raw: String = all.iter().map(|found| found.json() + "\n").collect();
    fs::write(folder.join("locks.jsonl"), raw)?;
    fs::write(folder.join("locks.svg"), page::draw(&all))?;
    let page = page::write(&options.name, &machine::facts(&folder), &all) + &others::page(&others);
    fs::write(folder.join("summary.md"), &page)?;
    println!("{page}\nwritten to {}", folder.display());
    Ok(())
}

impl Found {
    fn json(&self) -> String {
        let speeds = |speeds: &[Speed]| speeds.iter().map(Speed::json).collect::<Vec<_>>();
        let outcome = |(incident, outcome): &(Incident, Outcome)| {
            (incident.name().to_owned(), json!(outcome.name()))
        };
        json!({
            "kind": self.kind.name(),
            "alone": speeds(&self.alone),
            "crowd": speeds(&self.crowd),
            "outcomes": self.outcomes.iter().map(outcome).collect::<serde_json::Map<_, _>>(),
        })
        .to_string()
    }
}
