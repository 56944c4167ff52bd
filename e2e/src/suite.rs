//! redis-py's own tests, as its source distribution has them, on any server.

use crate::place::{self, Folder};
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Modules and folders that are left out, also those for asyncio: they are about other servers than a plain
/// Redis. All others run.
const ELSEWHERE: [&str; 14] = [
    // Redis' modules
    "test_bloom.py",
    "test_json.py",
    "test_search*",
    "test_timeseries.py",
    "test_vsets.py",
    // Its cluster, sentinels, several servers, certificates
    "test_cluster*",
    "test_sentinel.py",
    "test_multidb",
    "test_ssl.py",
    // Redis Enterprise, providers of identities, collectors of metrics
    "maint_notifications",
    "test_scenario",
    "test_http*",
    "test_auth",
    "test_observability",
];

/// What needs servers that are not there: of a cluster, with modules, with certificates, replicas.
const MARKS: &str = "not onlycluster and not redismod and not ssl and not replica and not cp_integration \
                     and not experimental";

/// How tests ended that spoke with the server, and why if they did not pass.
pub type Outcomes = BTreeMap<String, (String, String)>;

/// Where the sources are, if somebody brought them: `UNDERPIN_REDIS_PY`.
pub fn sources() -> Option<PathBuf> {
    std::env::var_os("UNDERPIN_REDIS_PY").map(PathBuf::from)
}

/// Runs the tests.
pub fn run(sources: &Path, server: SocketAddr) -> Outcomes {
    let folder = Folder::new("redis-py");
    let (outcomes, log) = (folder.join("outcomes"), folder.join("log"));
    let url = format!("redis://{server}/0");
    let log = std::fs::File::create(log).expect("a log file");
    let status = Command::new(place::python())
        .args(["-m", "pytest", "-q", "-p", "outcomes", "-p", "no:cacheprovider", "-m", MARKS])
        .args(["--redis-url", &url, "--redis-mod-url", &url])
        .args(ELSEWHERE.map(|name| format!("--ignore-glob=*/{name}")))
        .arg("tests")
        .current_dir(sources)
        .env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/redis_py"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("UNDERPIN_OUTCOMES", &outcomes)
        .stdout(log.try_clone().expect("a second handle"))
        .stderr(log)
        .status()
        .expect("Python runs");
    // 1: some tests failed.
    assert!(matches!(status.code(), Some(0 | 1)), "pytest ended with {status}");
    let lines = std::fs::read_to_string(outcomes).expect("the outcomes");
    let lines = lines.strip_suffix("end\n").expect("pytest came to its end");
    let outcome = |line: &str| {
        let (name, outcome, why) = serde_json::from_str(line).expect("three texts");
        (name, (outcome, why))
    };
    lines.lines().map(outcome).collect()
}

/// The tests that pass on Redis, and what became of them here.
#[derive(Debug)]
pub struct Beside {
    /// By file: how many pass on Redis, and how many of these here.
    files: BTreeMap<String, [usize; 2]>,
    /// Those that do not pass here, and why.
    failed: Vec<(String, String)>,
}

impl Beside {
    /// Compares what became of the same tests.
    pub fn new(redis: &Outcomes, ours: &Outcomes) -> Beside {
        let (mut files, mut failed) = (BTreeMap::new(), Vec::new());
        for (name, _) in redis.iter().filter(|(_, (outcome, _))| outcome == "passed") {
            let file = name.split("::").next().unwrap_or_default().to_owned();
            let [there, here] = files.entry(file).or_insert([0, 0]);
            *there += 1;
            match ours.get(name) {
                Some((outcome, _)) if outcome == "passed" => *here += 1,
                Some((_, why)) => failed.push((name.clone(), why.clone())),
                None => failed.push((name.clone(), "it did not come to speak with us".into())),
            }
        }
        Beside { files, failed }
    }

    /// The names of those that do not pass here.
    pub fn failed(&self) -> impl Iterator<Item = &str> {
        self.failed.iter().map(|(name, _)| name.as_str())
    }

    /// How many pass on Redis, and how many of these here.
    pub fn total(&self) -> [usize; 2] {
        let sum = |which: usize| self.files.values().map(|counts| counts[which]).sum();
        [sum(0), sum(1)]
    }
}

impl fmt::Display for Beside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<58} {:>6} {:>9}", "tests that pass on", "Redis", "Underpin")?;
        for (file, [there, here]) in &self.files {
            writeln!(f, "{file:<58} {there:>6} {here:>9}")?;
        }
        let [there, here] = self.total();
        let share = 100.0 * here as f64 / there.max(1) as f64;
        writeln!(f, "{:<58} {there:>6} {here:>9}   {share:.1} %", "all")?;
        for (name, why) in &self.failed {
            writeln!(f, "{name}\n    {}", why.lines().next().unwrap_or_default())?;
        }
        Ok(())
    }
}
