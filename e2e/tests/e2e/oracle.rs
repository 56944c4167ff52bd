//! Underpin answers as Redis 7.0.15 does.

use std::net::SocketAddr;
use underpin_e2e::cluster::{Dev, Servers};
use underpin_e2e::oracle;
use underpin_e2e::place::number;
use underpin_e2e::redis::Redis;

#[test]
fn oracle_finds_no_unexplained_difference() {
    compare(3_000);
}

#[test]
fn oracle_finds_no_difference_with_io_threads() {
    let servers = Servers::formatted(1).set("limits.io_threads=2").started();
    let redis = Redis::start(&[]);
    let report = oracle::compare(redis.address, servers.address(0), 1, 3_000).expect("both answer");
    assert_eq!(report.different, 0, "{report}");
}

#[test]
#[ignore = "deep tier"]
fn deep_oracle_finds_no_unexplained_difference_in_a_long_run() {
    compare(50_000);
}

/// UNDERPIN_ORACLE_ADDRESS compares with a server that runs already; UNDERPIN_ORACLE_SEED and
/// UNDERPIN_ORACLE_REQUESTS choose the run.
fn compare(requests: u64) {
    let redis = Redis::start(&[]);
    let running = std::env::var("UNDERPIN_ORACLE_ADDRESS").ok();
    let dev = running.is_none().then(Dev::start);
    let ours: SocketAddr = match (&running, &dev) {
        (Some(address), _) => address.parse().expect("an address"),
        (None, Some(dev)) => dev.addresses()[0],
        (None, None) => unreachable!("one of the two is there"),
    };
    let seed = number("UNDERPIN_ORACLE_SEED", 1);
    let requests = number("UNDERPIN_ORACLE_REQUESTS", requests);
    let report = oracle::compare(redis.address, ours, seed, requests).expect("both answer");
    println!("{report}");
    assert_eq!(report.different, 0, "{report}");
    let total = report.total();
    assert!(total.succeeded * 2 >= total.sent, "most requests must make sense: {report}");
}
