//! What every change passes: `ci` is the whole gate, and `check` and `lint` are parts of it.

use crate::steps::{END_TO_END_PACKAGE, Steps, has_nextest, tests_except};
use crate::{background, cargo, changed, deep, e2e, exit, lints, root, tidy};
use std::ffi::OsString;
use std::process::{Command, ExitCode};
use std::time::Instant;
use std::{env, thread};

/// The first thing that the gate says.
const USUAL_TIME: &str = "The gate's first run is long. docs/verification.md says how long.";

/// Programs that steps run.
const PROGRAMS: [&str; 2] = ["underpin", "underpin-campaign"];

/// The gate. It starts itself again with its compiler settings, so that every step inherits them.
pub fn ci() -> ExitCode {
    // A clone is built once, so what would make a second build faster only costs time.
    let settings = [
        ("CARGO_INCREMENTAL", OsString::from("0")),
        ("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1".into()),
        ("RUSTC_WORKSPACE_WRAPPER", root().join("xtask/rustc").into()),
    ];
    if settings.iter().all(|(name, value)| env::var_os(name).as_ref() == Some(value)) {
        return all_steps();
    }
    exit(env::current_exe().and_then(|it| Command::new(it).arg("ci").envs(settings).status()))
}

/// Test clients are installed while the workspace compiles.
fn all_steps() -> ExitCode {
    eprintln!("{USUAL_TIME}");
    if !has_nextest() {
        eprintln!("With cargo-nextest it is faster, and shows the time of each test.");
    }
    let (started, mut steps) = (Instant::now(), Steps::default());
    let clients = thread::spawn(e2e::prepare);
    let is_built = format_and_build(&mut steps);
    let clients = clients.join().expect("installing fails without a panic");
    let tests = match clients {
        Ok(clients) => {
            let mut tests = tests_except(&[]);
            clients.tell(&mut tests);
            tests
        }
        Err(reason) => {
            steps.fail("end to end", &reason);
            tests_except(&[END_TO_END_PACKAGE])
        }
    };
    if is_built {
        test_beside_computing_steps(&mut steps, tests);
    }
    lints::scripts(&mut steps);
    steps.timings.report();
    eprintln!("── the gate took {:.1} minutes", started.elapsed().as_secs_f64() / 60.0);
    steps.finish()
}

/// The lints, and every test that needs no server.
pub fn check() -> ExitCode {
    let mut steps = Steps::default();
    all_lints(&mut steps);
    if format_and_build(&mut steps) {
        steps.run_tests("tests", &mut tests_except(&[END_TO_END_PACKAGE]));
        steps.run_tests("documentation tests", &mut doc_tests());
    }
    steps.timings.report();
    steps.finish()
}

/// The lints and tests of the crates that the changed files can affect.
///
/// Clippy and the build name the whole workspace all the same. Cargo skips what has not changed, and
/// fewer packages would select other features of their dependencies, which it would build again.
pub fn check_changed() -> ExitCode {
    let mut steps = Steps::default();
    let files = match changed::files() {
        Ok(files) => files,
        Err(reason) => {
            steps.fail("changed files", &reason);
            return steps.finish();
        }
    };
    let mut packages = changed::packages(&files, &tidy::Repository::open().sources);
    // The tests of xtask apply the repository's rules to every file.
    packages.extend([("xtask".into(), true), (END_TO_END_PACKAGE.into(), false)]);
    let names = |is_affected: bool| {
        Vec::from_iter(packages.iter().filter(|it| *it.1 == is_affected).map(|it| it.0.as_str()))
    };
    eprintln!("{} changed files can affect: {}", files.len(), names(true).join(", "));
    steps.run("clippy", &mut lints::clippy());
    if files.iter().any(|file| lints::concerns_scripts(file)) {
        lints::scripts(&mut steps);
    }
    if format_and_build(&mut steps) {
        steps.run_tests("tests", &mut tests_except(&names(false)));
    }
    steps.finish()
}

/// Only the linters and type checkers.
pub fn lint() -> ExitCode {
    let mut steps = Steps::default();
    all_lints(&mut steps);
    steps.finish()
}

fn all_lints(steps: &mut Steps) {
    steps.run("clippy", &mut lints::clippy());
    lints::scripts(steps);
}

/// Checks the format, and builds every library and test with the programs that steps run. That is
/// one build, so that later steps find each crate built once. Returns whether everything compiles.
fn format_and_build(steps: &mut Steps) -> bool {
    steps.run("format", &mut cargo(&["fmt", "--all", "--", "--check"]));
    let mut build = cargo(&["build", "--workspace", "--tests", "--locked"]);
    steps.run("build", build.args(PROGRAMS.iter().flat_map(|program| ["--bin", program])))
}

fn test_beside_computing_steps(steps: &mut Steps, mut tests: Command) {
    // Clippy comes last, because it holds the lock that the test runner needs in order to start.
    let computing = vec![
        ("simulation", deep::simulator("48")),
        ("documentation tests", doc_tests()),
        ("clippy", lints::clippy()),
    ];
    background::run(steps, computing, |steps| steps.run_tests("tests", &mut tests));
}

/// The examples in doc comments.
fn doc_tests() -> Command {
    cargo(&["test", "--doc", "--workspace", "--locked", "--quiet"])
}
