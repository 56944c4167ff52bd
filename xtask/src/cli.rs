//! The commands, their help, and what each runs.

use crate::deep::{beside_zookeeper, opponent};
use crate::steps::{END_TO_END, END_TO_END_PACKAGE, Steps, has_nextest, tests_except};
use crate::{
    bench, cargo, chaos, counts, deep, e2e, exit, fuzz, gate, package, redis, tidy, upgrade, zoo,
};
use std::process::ExitCode;

/// What `cargo xtask` and `cargo xtask help` print.
pub const HELP: &str = "\
cargo xtask COMMAND

  check            format, lints, tidy rules, and every test that needs no server. Changes nothing
  check --changed  the same for the crates that your changes can affect, which are those since the
                   upstream branch, or else since the last commit. It skips the documentation tests
  fix              format, and rewrite the expected outputs of script tests: read the diff
  lint             only the linters and type checkers: clippy, ruff, mypy and ESLint
  ci               the gate, which .ci/run runs: check, 48 simulated clusters, and the end-to-end
                   tests with real processes and clients. With cargo-nextest, it writes each
                   test's time to target/test-times.tsv
  deep [AREA…]     the deep tier, or some of its areas: simulation (250 clusters), zoo, raft (beside
                   raft-rs), chaos, counts, memcheck (unsafe code under valgrind), zookeeper (beside
                   a real one), and tests (the long tests and comparisons, named deep_…;
                   `deep tests FILTER` runs some of them, and UNDERPIN_BIN chooses their server)
  tidy             only the repository's own rules: arrows between crates, map, status, leftovers
  sizes            lines by crate, and the long files
  sim ARGS…        the simulator; `cargo xtask sim --help` for its own options
  models ARGS…     the model checker; `cargo xtask models --help` for its own options
  zoo ARGS…        known bugs, built in, must be found; `cargo xtask zoo --help` for its options
  e2e [FILTER]     only the end-to-end tests, or those whose names contain FILTER
  chaos-kill       the end-to-end tests that kill servers, with the full count: leader killed 20
                   times, stopped 10 times, everything killed 10 times
  upgrade          three servers of the previous release are upgraded, rolled back and finalized
                   while clients write
  redis-py         redis-py's own tests, from its source distribution, on a Redis and on a node: which pass
  jobs             Celery, RQ, BullMQ and Sidekiq do 3,000 jobs each, and locks of redis-py and
                   redlock-py guard as many, while nodes are killed, and on a Redis that is killed
  chaos ARGS…      real servers in network namespaces, hurt on purpose, and judged by the
                   simulator's checkers; `cargo xtask chaos --help` for its own options
                   (UNDERPIN_BIN chooses the server)
  opponent ARGS…   the same schedules through our Raft and through raft-rs, compared;
                   `cargo xtask opponent --help` for its own options
  tree ARGS…       the same random requests to a real ZooKeeper and to our coordination tree,
                   compared; --requests N, --seed S
  crash            crash images: every history of up to three operations on log and tables, cut off
                   at every sync, recovered and compared with a model; --images N for how many
  fuzz TARGET ARGS… a parser's body under libFuzzer, with its options (-runs=N); needs a nightly
                   toolchain. With --execs N [--seed N] instead: plain changes, on any toolchain.
                   Targets: resp_parser resp_session peer wal snapshot rdb sql geometry
  counts ARGS…     instructions for each request, by callgrind, beside those that are kept;
                   `cargo xtask counts --help` for its own options
  million          a million keys on three servers: figures, and every turn of a node within its
                   bound; `--keys N` for another number
  unique-ids       100 million ids of three servers that are killed again and again, one with its
                   clock set back: none twice; `--ids N` for another number
  bench services ARGS…  one workload of each service beside its peer, in one table and one chart
  bench cloud ARGS…  keys, S3 and SQL in three modelled zones on network volumes, beside their peers
  bench ids ARGS…  how fast ids are made, in a program and by a cluster
  bench jobs ARGS…  word count and sort beside PySpark, Dask and coreutils
  bench encodings ARGS…  Avro, Protobuf, Thrift and JSON in size and speed
  bench locks ARGS…  how fast the classic locks change hands, and which of them let two in
  bench balance ARGS…  the load balancer beside nginx, HAProxy and nsd, one thread each
  bench tls ARGS…     what TLS costs, beside Redis' own
  bench files ARGS…  PUT, GET and listings of S3 beside MinIO
  bench levels ARGS…  what each level of consistency costs, and R and W of buckets without a leader
  bench sql ARGS…    sysbench on a table of many shards, beside three Galera nodes and one MySQL
  bench sql-orders ARGS…  a load like TPC-C with its consistency conditions, beside the same peers
  bench sql-large ARGS…  large statements on one node beside MySQL, and small commits during one
  bench sql-scale ARGS…  each node's processor time for a commit, on 3, 5 and 9 nodes
  bench replication ARGS…  a backlog and the delay of a commit, beside a MySQL replica
  bench one-commit ARGS…  a message in a SQL transaction, beside MySQL with an outbox table
  bench redis ARGS…  one node beside Redis and Valkey: redis-benchmark's commands, a large sorted set
  bench scale ARGS…  the cost of a request on 3, 5 and 9 nodes, and latency during rebalancing
  bench cold ARGS…   a node with ten times as much data as cache, with and without compression
  bench size ARGS…   the bytes that tables write and keep, at two sizes beside Kvrocks
  bench kv ARGS…   throughput, latency, CPU and memory beside Redis, etcd, ZooKeeper and NATS;
                   `cargo xtask bench kv --help` for its own options. --suite goals measures
                   everything that has a goal, and says which are met
  bench recovery ARGS…  time without acknowledged writes after the leader is killed, beside etcd
                   and ZooKeeper
  package [--quick | BINARY]
                   a tarball, a Debian package, a Python wheel, a container image and their checksums, in
                   target/; of the dist build, the release build (--quick), or a given static binary
  package --try [BINARY [EARLIER]]
                   as root: boots a fresh Debian, installs the package (of EARLIER, if given), forms three
                   nodes by the guide's commands and upgrades them under load
  help             this

ci and e2e install what they test with by apt-get when it is missing and they may (redis-server,
mariadb-server, postgresql, zookeeper, chromium-driver, prometheus, python3-venv), and redis-py and others
into a virtual environment below target/; counts installs valgrind, chaos nftables and iproute2, and
chaos and bench the servers that they are told to compare with. Some deep tests need micromamba.
";

/// Runs what the words of a command line ask for.
pub fn run(words: &[String]) -> ExitCode {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        [] | ["help" | "--help" | "-h"] => {
            print!("{HELP}");
            ExitCode::SUCCESS
        }
        ["check"] => gate::check(),
        ["check", "--changed"] => gate::check_changed(),
        ["lint"] => gate::lint(),
        ["deep", ref areas @ ..] => deep::run(areas),
        ["fix"] => fix(),
        ["ci"] => gate::ci(),
        ["tidy"] => tidy_only(),
        ["sizes"] => {
            print!("{}", tidy::sizes::report(&tidy::Repository::open().sources));
            ExitCode::SUCCESS
        }
        ["sim", ref rest @ ..] => sim(rest),
        ["models", ref rest @ ..] => forward("underpin-models", rest, &[]),
        ["zoo", ref rest @ ..] => zoo::run(rest),
        ["e2e"] => end_to_end("", &[]),
        ["e2e", filter] => end_to_end(filter, &[]),
        ["upgrade"] => upgrade::run(),
        ["redis-py"] => redis::own_tests(),
        ["jobs"] => redis::jobs(),
        ["chaos", ref rest @ ..] => chaos::run(rest),
        ["chaos-kill"] => end_to_end("kill::", e2e::FULL_COUNTS),
        ["opponent", ref rest @ ..] => match opponent(rest).status() {
            Ok(status) if status.success() => ExitCode::SUCCESS,
            _ => ExitCode::FAILURE,
        },
        ["tree", ref rest @ ..] => tree(rest),
        ["crash"] => crash("200000"),
        ["crash", "--images", images] => crash(images),
        ["fuzz", name, "--execs", executions] => fuzz::plain(name, executions, "1"),
        ["fuzz", name, "--execs", executions, "--seed", seed] => {
            fuzz::plain(name, executions, seed)
        }
        ["fuzz", name, ref rest @ ..] => fuzz::guided(name, rest),
        ["counts", ref rest @ ..] => counts::run(rest),
        ["million", ref rest @ ..] => bench::run(&[&["million"], rest].concat()),
        ["unique-ids", ref rest @ ..] => bench::run(&[&["unique-ids"], rest].concat()),
        ["bench", ref rest @ ..] => bench::run(rest),
        ["package", ref rest @ ..] => match package::run(rest) {
            Ok(()) => ExitCode::SUCCESS,
            Err(reason) => {
                eprintln!("{reason}");
                ExitCode::FAILURE
            }
        },
        _ => {
            eprint!("cargo xtask {}: there is no such command\n\n{HELP}", words.join(" "));
            ExitCode::from(2)
        }
    }
}

/// Builds both, and compares them.
fn tree(words: &[&str]) -> ExitCode {
    let packages = ["--package", "underpin", "--package", "underpin-tree"];
    let built = cargo(&["build", "--quiet", "--locked"]).args(packages).status();
    if !built.is_ok_and(|status| status.success()) {
        return ExitCode::FAILURE;
    }
    match beside_zookeeper(words) {
        Ok(mut command) => exit(command.status()),
        Err(reason) => {
            eprintln!("{reason}");
            ExitCode::FAILURE
        }
    }
}

/// Formats, and lets script tests rewrite what they expect.
fn fix() -> ExitCode {
    let mut steps = Steps::default();
    steps.run("format", &mut cargo(&["fmt", "--all"]));
    let mut scripts = tests_except(&[END_TO_END_PACKAGE, "xtask"]);
    steps.run_tests("expected outputs", scripts.env("UPDATE", "1"));
    steps.finish()
}

/// The repository's own rules.
fn tidy_only() -> ExitCode {
    let problems = tidy::run(&tidy::Repository::open());
    for problem in &problems {
        println!("{problem}");
    }
    println!("{} problems", problems.len());
    if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Only the end-to-end tests whose names contain `filter`.
fn end_to_end(filter: &str, variables: &[(&str, &str)]) -> ExitCode {
    let mut steps = Steps::default();
    if !steps.run("build", cargo(&["build", "--quiet"]).args(END_TO_END)) {
        return steps.finish();
    }
    match e2e::prepare() {
        Ok(strangers) => {
            let mut command = if has_nextest() {
                let mut command = cargo(&["nextest", "run"]);
                command.args(&END_TO_END[..4]);
                if !filter.is_empty() {
                    command.args(["--no-capture", filter]);
                }
                command
            } else {
                let mut command = cargo(&["test", "--locked", "--package", "underpin-e2e"]);
                command.args(["--", "--nocapture", "--test-threads=1", filter]);
                command
            };
            strangers.tell(&mut command);
            steps.run_tests("end to end", command.envs(variables.iter().copied()));
        }
        Err(reason) => steps.fail("end to end", &reason),
    }
    steps.finish()
}

/// Looks at so many crash images, and prints what was looked at.
fn crash(images: &str) -> ExitCode {
    let mut steps = Steps::default();
    let words = ["test", "--locked", "--quiet", "--package", "underpin-storage", "--test", "crash"];
    let mut command = cargo(&words);
    command.args(["--", "--nocapture", "--test-threads=1"]).env("UNDERPIN_CRASH_IMAGES", images);
    steps.run_tests("crash images", &mut command);
    steps.finish()
}

/// One world is told by the build that tests use; thousands are worth a faster one.
fn sim(words: &[&str]) -> ExitCode {
    let long = ["--hours", "--speed", "--twice"];
    if !words.iter().any(|word| long.contains(word)) {
        return forward("underpin-campaign", words, &[]);
    }
    let built = ["run", "--release", "--quiet", "--locked", "--package", "underpin-campaign", "--"];
    exit(cargo(&built).args(words).status())
}

/// Builds a binary of the workspace and runs it.
fn forward(package: &str, words: &[&str], variables: &[(&str, &str)]) -> ExitCode {
    let mut command = cargo(&["run", "--quiet", "--locked", "--package", package, "--"]);
    exit(command.args(words).envs(variables.iter().copied()).status())
}
