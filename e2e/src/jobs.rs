//! Programs that keep jobs in Redis, as they come, by the files in `e2e/jobs`: one process adds jobs,
//! another does them, and each job writes its number into a file when it is done. Where Redis has the lock
//! that guards the file, several processes count on in it.

use crate::place::{self, Folder};
use crate::process::Process;
use crate::wait;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fmt, fs, thread};

/// After so long without a job the rest is lost. BullMQ looks every 30 s for jobs that nobody does any more,
/// and RQ once a minute.
const PATIENCE: Duration = Duration::from_secs(100);
/// Jobs that a worker does at a time.
const AT_A_TIME: &str = "4";
/// Processes that want a lock.
const OWNERS: usize = 6;
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/jobs");

/// A program that keeps jobs in Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// Celery.
    Celery,
    /// RQ.
    Rq,
    /// BullMQ.
    BullMq,
    /// Sidekiq.
    Sidekiq,
    /// redis-py's `Lock`.
    RedisPy,
    /// redlock-py.
    RedlockPy,
}

/// What became of the jobs.
#[derive(Debug)]
pub struct Done {
    /// Those that were not done.
    pub lost: Vec<u64>,
    /// How many were done more than once.
    pub repeated: usize,
    /// How often adding one, or owning the lock, was tried again after a failure.
    pub again: usize,
    /// How often the worker ended and was started again.
    pub restarts: usize,
    /// How long no job was done, at most.
    pub pause: Duration,
    took: Duration,
}

impl fmt::Display for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Done { lost, repeated, again, restarts, pause, took } = self;
        let (pause, took) = (pause.as_secs_f64(), took.as_secs_f64());
        write!(
            f,
            "{} lost {lost:?}, {repeated} done again, {again} tried again, {restarts} new workers, \
             {took:.0} s, up to {pause:.1} s without a job",
            lost.len(),
        )
    }
}

impl Program {
    /// Whether it is installed, with Python's and Node's libraries where those look for them.
    pub fn is_here(self) -> bool {
        let mut look = match self {
            Program::Celery => python("import celery, redis"),
            Program::Rq => python("import rq"),
            Program::BullMq => command("node", &["-e", "require('bullmq')"]),
            Program::Sidekiq => command("sidekiq", &["--version"]),
            Program::RedisPy => python("import redis"),
            Program::RedlockPy => python("import redlock"),
        };
        look.stdout(Stdio::null()).stderr(Stdio::null());
        look.status().is_ok_and(|status| status.success())
    }

    /// Jobs that may be lost with each killed server, Redis' too: those that have left their list when nobody
    /// can read the answer any more. The others keep a job where it is until it is done.
    pub fn in_the_air(self) -> usize {
        match self {
            Program::Celery => 1,
            Program::Sidekiq => 4,
            Program::Rq | Program::BullMq | Program::RedisPy | Program::RedlockPy => 0,
        }
    }

    /// Whether it is a lock, which lets nobody do again what is done.
    pub fn locks(self) -> bool {
        matches!(self, Program::RedisPy | Program::RedlockPy)
    }

    /// Nothing, where the next job is always there.
    fn adds(self, count: u64) -> Option<Command> {
        let count = count.to_string();
        Some(match self {
            Program::Celery => command(celery_python(), &["celery_jobs.py", &count]),
            Program::Rq => command(place::python(), &["rq_jobs.py", &count]),
            Program::BullMq => command("node", &["bullmq.js", &count]),
            Program::Sidekiq => command("ruby", &["sidekiq_jobs.rb", &count]),
            Program::RedisPy | Program::RedlockPy => return None,
        })
    }

    fn works(self, at: &str) -> Command {
        match self {
            Program::Celery => {
                let words = ["-m", "celery", "--app", "celery_jobs", "worker", "--concurrency"];
                command(celery_python(), &[&words[..], &[AT_A_TIME]].concat())
            }
            Program::Rq => {
                // It forks for no job, which would take most of the time.
                let words =
                    ["-m", "rq.cli", "worker", "--worker-class", "rq.SimpleWorker", "--url"];
                command(place::python(), &[&words[..], &[&format!("redis://{at}")]].concat())
            }
            Program::BullMq => command("node", &["bullmq.js"]),
            Program::Sidekiq => {
                let words = ["--require", "./sidekiq_jobs.rb", "--concurrency", AT_A_TIME];
                command("sidekiq", &words)
            }
            Program::RedisPy => command(place::python(), &["lock_jobs.py", "redis-py"]),
            Program::RedlockPy => command(place::python(), &["lock_jobs.py", "redlock-py"]),
        }
    }

    /// The servers that each of its workers knows.
    fn workers(self, at: &[SocketAddr]) -> Vec<String> {
        let all: Vec<String> = at.iter().map(ToString::to_string).collect();
        match self {
            Program::Celery => vec![all.join(",")],
            Program::Rq | Program::BullMq | Program::Sidekiq => vec![all[0].clone()],
            Program::RedisPy | Program::RedlockPy => all.into_iter().cycle().take(OWNERS).collect(),
        }
    }

    /// Adds so many jobs and does them, at the first of some servers or, if the program knows how, at any;
    /// owners of a lock are spread over them.
    /// While that goes on, `hurt` is called after each of `hurts` equal parts.
    pub fn run(self, at: &[SocketAddr], count: u64, hurts: u64, mut hurt: impl FnMut()) -> Done {
        let folder = Folder::new("jobs");
        let file = folder.join("done");
        fs::write(&file, "").expect("a file for the numbers");
        let at = self.workers(at);
        let start = |mut command: Command, at: &str, name: &str| {
            command.env("UNDERPIN_JOBS_AT", at).env("UNDERPIN_JOBS_FILE", &file);
            Process::start(&mut command, &folder.join(name))
        };
        let work = |(one, at): (usize, &String)| start(self.works(at), at, &format!("worker{one}"));
        let started = Instant::now();
        let mut workers: Vec<Process> = at.iter().enumerate().map(work).collect();
        let mut adds = self.adds(count).map(|adds| start(adds, &at[0], "adds"));
        let (mut last, mut pause) = ((0, started), Duration::ZERO);
        let (mut hurt_times, mut restarts) = (0, 0);
        let done = loop {
            let done = read(&file);
            if done.len() > last.0 {
                pause = pause.max(if last.0 == 0 { Duration::ZERO } else { last.1.elapsed() });
                last = (done.len(), Instant::now());
            }
            if done.len() as u64 >= count || last.1.elapsed() > PATIENCE {
                break done;
            }
            if hurt_times < hurts && done.len() as u64 > count * (hurt_times + 1) / (hurts + 1) {
                hurt_times += 1;
                hurt();
            }
            for (one, worker) in workers.iter_mut().enumerate() {
                if worker.ended().is_some() {
                    // As whoever supervises it would.
                    restarts += 1;
                    thread::sleep(Duration::from_millis(500));
                    *worker = work((one, &at[one]));
                }
            }
            thread::sleep(Duration::from_millis(20));
        };
        let took = last.1.duration_since(started);
        if let Some(adds) = &mut adds {
            let added = adds.wait(wait::READY);
            assert!(added.success(), "{self:?} does not add jobs: {added}");
        }
        let logs: String = adds.iter().chain(&workers).map(Process::log).collect();
        let again = logs.lines().filter(|line| line.contains("once more: ")).count();
        let lost = (0..count).filter(|number| !done.contains_key(number)).collect();
        let repeated = done.values().filter(|times| **times > 1).count();
        Done { lost, repeated, again, restarts, pause, took }
    }
}

/// How often each job was done.
fn read(file: &Path) -> BTreeMap<u64, usize> {
    let mut done = BTreeMap::new();
    for line in fs::read_to_string(file).expect("the numbers").lines() {
        *done.entry(line.parse().expect("a number")).or_default() += 1;
    }
    done
}

fn command(program: impl AsRef<OsStr>, words: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(words).current_dir(FOLDER).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

/// A Python that has Celery. Celery needs a newer redis-py than the other tests pin, so it gets an
/// environment of its own unless it is there already.
fn celery_python() -> PathBuf {
    if Program::Celery.is_here() {
        return place::python();
    }
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/celery");
    let python = folder.join("bin/python");
    let succeeds = |command: &mut Command| command.status().is_ok_and(|status| status.success());
    if !folder.join("bin/celery").exists() {
        let install = ["-m", "pip", "install", "--quiet", "celery[redis]==5.7.0"];
        assert!(succeeds(Command::new("python3").args(["-m", "venv"]).arg(&folder)));
        assert!(succeeds(Command::new(&python).args(install)), "Celery can't be installed");
    }
    python
}

fn python(script: &str) -> Command {
    command(place::python(), &["-c", script])
}
