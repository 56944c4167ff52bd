//! Instructions that a request takes on its way through three nodes.
//!
//! A machine's mood changes how long something takes, and not how many instructions it is. So CI can
//! see a step in the hot paths' work that it could not see in their time. What the count leaves out:
//! sockets, threads, the disk, the kernel's part, and whether a byte was in the cache.

#![allow(clippy::print_stdout, clippy::print_stderr)]

mod allocations;
mod callgrind;
mod cluster;
mod kept;
mod load;
mod sql;
mod stage;

use self::sql::statements;
use callgrind::Profile;
use load::{CASES, REQUESTS};
use std::process::ExitCode;

const HELP: &str = "\
cargo xtask counts [OPTIONS]

Instructions and allocations for each request on its way through three nodes, beside those that are kept in
proof/counts/kept.tsv. More than 5 % above them is a failure. Needs valgrind.

  --case NAME       only this one; a wrong name lists all. Those with -16 use pipelines of 16
  --functions N     for each case the N functions that take most by themselves
  --keep            these counts are right: keep them
  --run NAME        a case by itself, without callgrind: for a profiler
";

struct Options {
    cases: Vec<&'static str>,
    functions: usize,
    keep: bool,
    run: Option<&'static str>,
}

fn parse(words: &[String]) -> Result<Options, String> {
    let of_sql = [sql::CASE].into_iter().chain(statements::CASES.map(|(name, _)| name));
    let names = Vec::from_iter(CASES.iter().map(|case| case.name).chain(of_sql));
    let mut options = Options { cases: names.clone(), functions: 0, keep: false, run: None };
    let mut words = words.iter();
    let case = |word: Option<&String>| {
        let found = names.iter().copied().find(|name| word.is_some_and(|word| word == name));
        found.ok_or_else(|| format!("no such case; there are {}", names.join(", ")))
    };
    while let Some(word) = words.next() {
        match word.as_str() {
            "--case" => options.cases = vec![case(words.next())?],
            "--run" => options.run = Some(case(words.next())?),
            "--keep" => options.keep = true,
            "--functions" => {
                let number = words.next().and_then(|word| word.parse().ok());
                options.functions = number.ok_or("--functions needs a number")?;
            }
            "--help" => return Err(HELP.into()),
            _ => return Err(format!("{word}: there is no such option\n\n{HELP}")),
        }
    }
    Ok(options)
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match parse(&words).and_then(|options| count(&options)) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn count(options: &Options) -> Result<ExitCode, String> {
    if let Some(case) = options.run {
        run(case);
        return Ok(ExitCode::SUCCESS);
    }
    let mut counts = Vec::new();
    for name in &options.cases {
        let profile = callgrind::run(name)?;
        let (requests, allocations) = run(name);
        tell(name, &profile, (requests, allocations), options.functions);
        counts.push(((*name).to_owned(), profile.total / requests));
    }
    if options.keep {
        kept::write(&counts)?;
        return Ok(ExitCode::SUCCESS);
    }
    let (verdicts, holds) = kept::compare(&kept::read()?, &counts);
    verdicts.iter().for_each(|verdict| println!("{verdict}"));
    Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs a case. Returns the number of its requests, and their allocations.
fn run(name: &str) -> (u64, u64) {
    if let Some(case) = CASES.into_iter().find(|case| case.name == name) {
        return (REQUESTS, load::run(case));
    }
    if let Some(case) = statements::CASES.into_iter().find(|(own, _)| *own == name) {
        return (statements::RUNS, statements::run(case));
    }
    let sql::Costs { synced_rounds, entries, syncs, messages, calls, keys, allocations } =
        sql::run(4, 0);
    println!(
        "a SQL commit: {synced_rounds} synced round, {entries:.2} log entries, {syncs:.2} syncs, \
         {messages:.1} messages, {calls:.2} calls to the manager and {keys:.1} keys"
    );
    (sql::COMMITS, allocations)
}

fn tell(name: &str, profile: &Profile, (requests, allocations): (u64, u64), functions: usize) {
    let (instructions, allocations) =
        (profile.total / requests, allocations as f64 / requests as f64);
    println!("{name}: {instructions} instructions and {allocations:.1} allocations a request");
    for (function, what) in stage::STAGES {
        println!("{:>9}  {what}", profile.inside(&format!("stage::{function}")) / requests);
    }
    for (name, own) in profile.most(functions) {
        println!("{:>9}  {name}", own / requests);
    }
}
