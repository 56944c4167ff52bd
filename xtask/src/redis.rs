//! Programs made for Redis: redis-py's own tests, and those that keep jobs in it.
//!
//! Both take minutes, so CI does not bring them and the end-to-end tests that need them are ignored there.

use crate::debian::need;
use crate::steps::{END_TO_END, Steps, end_to_end};
use crate::{cargo, target};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// redis-py, whose source distribution has its tests, and what they are run with.
const REDIS_PY: &str = "8.2.1";
const PYTEST: [&str; 6] = [
    "pytest==9.2.0",
    "pytest-asyncio==1.5.0",
    "pytest-timeout==2.4.0",
    "numpy==2.4.6",
    "redis-entraid==1.2.2",
    "pybreaker==1.4.1",
];

const JOBS_IN_PYTHON: [&str; 3] = ["celery[redis]==5.7.0", "rq==3.1.0", "redlock-py==1.0.8"];
const JOBS_IN_NODE: [&str; 2] = ["bullmq@6.9.14", "ioredis@6.2.0"];

/// What tells the tests where everything is.
type Variables = Vec<(&'static str, OsString)>;

/// redis-py's own tests, on a Redis and on a node.
pub fn own_tests() -> ExitCode {
    run_tests("redis_py::tests_of", || {
        let folder = target().join("redis-py");
        let sources = folder.join(format!("redis-{REDIS_PY}"));
        let python = environment(&folder)?;
        if !sources.exists() {
            let (package, place) = (format!("redis=={REDIS_PY}"), folder.to_string_lossy());
            let words = ["-m", "pip", "download", "--quiet", "--no-deps", "--no-binary", "redis"];
            run(Command::new(&python).args(words).args(["--dest", &place, &package]))?;
            let archive = folder.join(format!("redis-{REDIS_PY}.tar.gz"));
            run(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(&folder))?;
        }
        install(&python, &PYTEST)?;
        run(Command::new(&python).args(["-m", "pip", "install", "--quiet"]).arg(&sources))?;
        Ok(vec![("UNDERPIN_PYTHON", python.into()), ("UNDERPIN_REDIS_PY", sources.into())])
    })
}

/// Celery, RQ, BullMQ and Sidekiq do jobs, and locks guard a count, while nodes are killed.
pub fn jobs() -> ExitCode {
    run_tests("jobs::", || {
        need("sidekiq", &["--version"], "ruby-sidekiq")?;
        crate::e2e::need_node()?;
        let folder = target().join("jobs");
        let python = environment(&folder)?;
        install(&python, &JOBS_IN_PYTHON)?;
        let mut npm = Command::new("npm");
        run(npm.args(["install", "--silent", "--prefix"]).arg(&folder).args(JOBS_IN_NODE))?;
        Ok(vec![
            ("UNDERPIN_PYTHON", python.into()),
            ("NODE_PATH", folder.join("node_modules").into()),
            ("UNDERPIN_JOBS", "3000".into()),
        ])
    })
}

/// A virtual environment of Python's.
fn environment(folder: &Path) -> Result<PathBuf, String> {
    let python = folder.join("bin/python");
    if !python.exists() {
        run(Command::new("python3").args(["-m", "venv"]).arg(folder))?;
    }
    Ok(python)
}

fn install(python: &Path, packages: &[&str]) -> Result<(), String> {
    run(Command::new(python).args(["-m", "pip", "install", "--quiet"]).args(packages))
}

/// Brings what is needed, builds, and runs the end-to-end tests whose names begin so.
fn run_tests(names: &str, bring: impl FnOnce() -> Result<Variables, String>) -> ExitCode {
    let (mut steps, mut variables) = (Steps::default(), Variables::new());
    steps.run_own("what is needed", || {
        need("redis-server", &["--version"], "redis-server")?;
        variables = bring()?;
        Ok(())
    });
    if !variables.is_empty() && steps.run("build", cargo(&["build", "--quiet"]).args(END_TO_END)) {
        let mut test = end_to_end(names);
        test.env("UNDERPIN_BIN", target().join("debug/underpin")).envs(variables);
        steps.run_tests("end to end", &mut test);
    }
    steps.finish()
}

fn run(command: &mut Command) -> Result<(), String> {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{command:?} ended with {status}")),
        Err(error) => Err(format!("{command:?}: {error}")),
    }
}
