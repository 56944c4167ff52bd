//! An unmodified redis-py exercises every command, and its own tests pass here as they do on Redis.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;
use underpin_e2e::cluster::{Cluster, Dev, Servers};
use underpin_e2e::place;
use underpin_e2e::redis::Redis;
use underpin_e2e::suite::{self, Beside};

#[test]
fn redis_py_exercises_every_command() {
    exercise(1);
}

#[test]
#[ignore = "deep tier"]
fn deep_redis_py_exercises_every_command_on_every_node() {
    exercise(3);
}

fn exercise(nodes: usize) {
    let python = place::python();
    let found = Command::new(&python).args(["-c", "import redis"]).output();
    assert!(
        found.is_ok_and(|output| output.status.success()),
        "{} has no redis-py: run `pip install redis`, or name another with UNDERPIN_PYTHON",
        python.display()
    );
    let dev = Dev::start();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/redis_py/exercise.py");
    for address in dev.addresses().into_iter().take(nodes) {
        let (host, port) = (address.ip().to_string(), address.port().to_string());
        let output = Command::new(&python).args([script, &host, &port]).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stdout);
        let wrong = String::from_utf8_lossy(&output.stderr);
        println!("{address}: {said}");
        assert!(output.status.success(), "{address}: {said}{wrong}");
    }
}

/// Of the tests that pass on Redis, so many in a hundred must pass here.
const SHARE_MIN: usize = 97;
/// The rest, each under its reason.
const FAILURES: &str = include_str!("../../redis_py/failures.txt");

#[test]
#[ignore = "takes minutes: cargo xtask redis-py"]
fn tests_of_redis_py_pass_here() {
    let sources = suite::sources().expect("UNDERPIN_REDIS_PY, which `cargo xtask redis-py` brings");
    let redis = Redis::start(&["--enable-debug-command", "yes"]);
    let servers = Servers::start(1);
    // Most of the time they wait.
    let (theirs, ours) = thread::scope(|scope| {
        let theirs = scope.spawn(|| suite::run(&sources, redis.address));
        let ours = suite::run(&sources, servers.addresses()[0]);
        (theirs.join().expect("pytest runs"), ours)
    });
    let beside = Beside::new(&theirs, &ours);
    println!("{beside}");
    let [there, here] = beside.total();
    assert!(there > 1_500, "only {there} tests pass on Redis");
    assert!(here * 100 >= there * SHARE_MIN, "only {here} of {there} tests pass here");
    let named: BTreeSet<&str> =
        FAILURES.lines().filter(|line| line.starts_with("tests/")).collect();
    let failed: BTreeSet<&str> = beside.failed().collect();
    let (more, fewer) = (&failed - &named, &named - &failed);
    assert!(failed == named, "failures.txt lacks {more:#?} and has too many: {fewer:#?}");
}
