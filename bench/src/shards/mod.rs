//! What it costs that data lies on several shards: transfers between two of them, beside PostgreSQL's
//! prepared transactions on two servers; a load over many shards beside one; and shards at rest.
//!
//! All take turns, A B C, C B A, …, each with fresh servers.

mod idle;
mod many;
mod page;
mod transfers;

pub use many::{BUCKET_NAME, create};

use crate::closed_loop::Speed;
use crate::machine;
use crate::options::Shards as Options;
use crate::progress::Progress;
use crate::run;
use std::{fs, io};
use transfers::Bank;

/// What was measured, by subject.
#[derive(Debug, Default)]
struct Found {
    transfers: Vec<(Bank, Vec<Speed>)>,
    /// Requests a second by how many shards there were.
    many: Vec<(usize, Vec<[f64; 2]>)>,
    idle: [idle::Cost; 2],
}

/// Measures everything in turn, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let counts = [1, options.shards];
    let progress = Progress::new((options.rounds * (Bank::ALL.len() + counts.len())) as u64);
    let mut found = Found {
        transfers: Bank::ALL.map(|bank| (bank, vec![])).into(),
        many: counts.map(|shards| (shards, vec![])).into(),
        idle: idle::measure(3 * options.each)?,
    };
    for _ in 0..options.rounds {
        // Each turn in the other direction.
        found.transfers.reverse();
        for (bank, speeds) in &mut found.transfers {
            let speed = transfers::measure(*bank, options.each)?;
            progress.step(&format!("transfers, {}: {:.0} a second", bank.name(), speed.rate));
            speeds.push(speed);
        }
        found.many.reverse();
        for (shards, rates) in &mut found.many {
            let rate = many::measure(*shards, options.requests)?;
            progress.step(&format!("SET and GET over {shards}: {rate:.0?} a second"));
            rates.push(rate);
        }
    }
    progress.end();
    found.transfers.sort_by_key(|(bank, _)| *bank);
    found.many.sort_by_key(|(shards, _)| *shards);
    fs::write(folder.join("turns.jsonl"), page::raw(&found))?;
    let page = page::write(&options.name, &machine::facts(&folder), &found);
    fs::write(folder.join("summary.md"), &page)?;
    println!("{page}\nwritten to {}", folder.display());
    Ok(())
}
