//! Programs that keep jobs in Redis lose no more here when nodes are killed than with a killed Redis, and a
//! lock has one owner at a time.
//!
//! `cargo xtask jobs` brings the programs and runs the full count (UNDERPIN_JOBS).

use crate::discovery::{FAULTS, Stage};
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::jobs::{Done, Program};
use underpin_e2e::place::number;
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::{self, Conn, Outcome};
use underpin_e2e::wait;

/// How long a killed server is away.
const AWAY: Duration = Duration::from_secs(2);

/// Whether a kill meets a job on its way is chance, so a run here is compared with the worst of so many there.
const REDIS_RUNS_MAX: usize = 6;

/// Servers killed in one run.
fn kills(program: Program) -> u64 {
    if program.locks() { 6 } else { 2 }
}

/// The leader is killed, then the node that the program is connected to, and so on round.
fn here(program: Program, jobs: u64) -> Done {
    let mut servers = Servers::start(3);
    let leader = cluster::leader(&servers);
    let mut at = servers.addresses();
    at.rotate_left((leader + 1) % 3);
    let mut victims = (leader..).map(|node| node % 3);
    program.run(&at, jobs, kills(program), || {
        let node = victims.next().expect("there is always a next one");
        servers.kill(node);
        thread::sleep(AWAY);
        servers.start(node);
        cluster::caught_up(&servers);
    })
}

fn in_redis(program: Program, jobs: u64) -> Done {
    let mut redis = Redis::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    program.run(&[redis.address], jobs, kills(program), || redis.kill_and_restart())
}

fn loses_no_more(program: Program) {
    assert!(program.is_here(), "{program:?} is missing: `cargo xtask jobs` brings it");
    let jobs = number("UNDERPIN_JOBS", 500);
    let ours = here(program, jobs);
    println!("{program:?}, {jobs} jobs\n  Underpin: {ours}");
    let as_many = (0..REDIS_RUNS_MAX).any(|_| {
        let redis = in_redis(program, jobs);
        println!("  Redis:    {redis}");
        redis.lost.len() >= ours.lost.len()
    });
    assert!(as_many, "{program:?} lost fewer in each of {REDIS_RUNS_MAX} runs with Redis");
    let most = program.in_the_air() * kills(program) as usize;
    assert!(ours.lost.len() <= most, "{program:?} lost jobs that it had not asked for: {ours}");
    assert!(ours.repeated == 0 || !program.locks(), "{program:?} let two in: {ours}");
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn celery_loses_no_more_jobs_than_with_redis() {
    loses_no_more(Program::Celery);
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn rq_loses_no_more_jobs_than_with_redis() {
    loses_no_more(Program::Rq);
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn bullmq_loses_no_more_jobs_than_with_redis() {
    loses_no_more(Program::BullMq);
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn sidekiq_loses_no_more_jobs_than_with_redis() {
    loses_no_more(Program::Sidekiq);
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn redis_pys_lock_has_one_owner_while_nodes_are_killed() {
    loses_no_more(Program::RedisPy);
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn redlock_pys_lock_has_one_owner_while_nodes_are_killed() {
    loses_no_more(Program::RedlockPy);
}

#[test]
fn nothing_is_popped_for_a_worker_that_has_left() {
    let servers = Servers::start(3);
    for (queue, address) in ["a", "b", "c"].into_iter().zip(servers.addresses()) {
        let [mut worker, mut conn] = [(); 2].map(|()| Conn::open(address, wait::READY).unwrap());
        let mut until = |words: &[&str], said: &str| {
            wait::until(said, wait::READY, || {
                matches!(conn.once(words), Outcome::Done(reply) if reply.text().contains(said))
                    .then_some(())
            });
        };
        until(&["RPUSH", "ready", "yes"], "");
        worker.send_raw(&resp::encode(&["BLPOP", queue, "0"])).unwrap();
        until(&["INFO", "clients"], "blocked_clients:1");
        drop(worker);
        until(&["INFO", "clients"], "blocked_clients:0");
        until(&["RPUSH", queue, "job"], "");
        until(&["LPOP", queue], "job");
    }
}

#[test]
#[ignore = "takes minutes: cargo xtask jobs"]
fn bullmq_sidekiq_and_celery_outlive_their_node_in_sentinel_mode() {
    let workers = [
        "node with_node.js bullmq",
        "sidekiq --require ./with_sidekiq.rb --concurrency 2",
        "python -m celery --app with_celery worker --pool solo --without-mingle",
    ];
    for has_tls in [false, true] {
        Stage::start(has_tls).outlive(&FAULTS, &workers, &["python with_celery.py"]);
    }
}
