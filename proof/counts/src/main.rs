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
mod stage;

use callgrind::Profile;
use load::{CASES, Case, REQUESTS};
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
    cases: Vec<Case>,
    functions: usize,
    keep: bool,
    run: Option<Case>,
}

fn parse(words: &[String]) -> Result<Options, String> {
    let mut options = Options { cases: CASES.to_vec(), functions: 0, keep: false, run: None };
    let mut words = words.iter();
    let case = |word: Option<&String>| {
        let found = CASES.into_iter().find(|case| word.is_some_and(|word| word == case.name));
        found.ok_or_else(|| format!("no such case; there are {}", CASES.map(|c| c.name).join(", ")))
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
        load::run(case);
        return Ok(ExitCode::SUCCESS);
    }
    let mut counts = Vec::new();
    for case in &options.cases {
        let profile = callgrind::run(case.name)?;
        tell(*case, &profile, options.functions);
        counts.push((case.name.to_owned(), profile.total / REQUESTS));
    }
    if options.keep {
        kept::write(&counts)?;
        return Ok(ExitCode::SUCCESS);
    }
    let (verdicts, holds) = kept::compare(&kept::read()?, &counts);
    verdicts.iter().for_each(|verdict| println!("{verdict}"));
    Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn tell(case: Case, profile: &Profile, functions: usize) {
    let (name, instructions) = (case.name, profile.total / REQUESTS);
    let allocations = load::run(case) as f64 / REQUESTS as f64;
    println!("{name}: {instructions} instructions and {allocations:.1} allocations a request");
    for (function, what) in stage::STAGES {
        println!("{:>9}  {what}", profile.inside(&format!("stage::{function}")) / REQUESTS);
    }
    for (name, own) in profile.most(functions) {
        println!("{:>9}  {name}", own / REQUESTS);
    }
}
