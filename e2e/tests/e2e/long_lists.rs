//! A job queue on its worst day.

use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::Conn;
use underpin_e2e::wait;

#[test]
#[ignore = "deep tier"]
fn deep_a_list_of_75_megabytes_is_searched_as_in_redis() {
    let (mut servers, redis) = (Servers::start(1), Redis::start(&[]));
    let job = |number: u64| format!("{:01000}", if number % 1_000 == 7 { 7 } else { number });
    let [mut ours, mut theirs] =
        [servers.address(0), redis.address].map(|it| Conn::open(it, wait::READY).unwrap());
    for batch in 0..75 {
        let jobs = (batch * 1_000..(batch + 1) * 1_000).map(job);
        let push = Vec::from_iter(["RPUSH", "jobs"].map(str::to_owned).into_iter().chain(jobs));
        assert_eq!(ours.repeated(&push), theirs.accepted(&push));
    }
    // The first search finds no page in memory.
    servers.kill(0);
    let servers = servers.started();
    ours = Conn::open(servers.address(0), wait::READY).unwrap();
    let (first, last, repeated) = (job(0), job(74_999), job(7));
    let script = "return redis.call('LREM', KEYS[1], -1, ARGV[1])";
    for words in [
        &["LREM", "jobs", "0", &repeated][..],
        &["LREM", "jobs", "1", "missing"],
        &["LPOS", "jobs", &last],
        &["LINSERT", "jobs", "BEFORE", &last, "new"],
        &["EVAL", script, "1", "jobs", &first],
        &["LRANGE", "jobs", "-3", "-1"],
        &["LLEN", "jobs"],
    ] {
        assert_eq!(ours.repeated(words), theirs.accepted(words), "{}", words[0]);
    }
}
