//! Single keys of a bucket with one shard, or with many.

use crate::redis::cases::{CASES, Case};
use std::thread;
use std::time::{Duration, Instant};
use std::{io, net::SocketAddr};
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::resp::{Conn, Reply};

/// What is asked, in this order.
pub const ASKED: [&str; 2] = ["SET", "GET"];
/// Connections to each node, and requests in flight on each.
const CONNECTIONS: usize = 22;
const PIPELINE: usize = 16;
/// The number that clients select the bucket by: the first that has several shards.
const BUCKET: u32 = 5000;
/// Its name.
pub const BUCKET_NAME: &str = "many";
/// Bytes that no shard comes to: their number is to stay.
const NEVER: &str = "1000000000000";
const PATIENCE: Duration = Duration::from_secs(60);

/// Requests a second of each kind, on three fresh nodes that are asked alike.
pub fn measure(shards: usize, requests: usize) -> io::Result<[f64; 2]> {
    let servers = Servers::start(3);
    let addresses = servers.addresses();
    create(addresses[0], shards)?;
    let mut rates = [0.0; 2];
    for (rate, name) in rates.iter_mut().zip(ASKED) {
        let case = CASES.iter().find(|case| case.name == name).expect("one of redis-benchmark's");
        *rate = ask(case, &addresses, requests)?;
    }
    Ok(rates)
}

/// Makes the bucket, and waits until every shard has a leader.
pub fn create(at: SocketAddr, shards: usize) -> io::Result<()> {
    let mut conn = Conn::open(at, PATIENCE)?;
    let count = shards.to_string();
    let made =
        conn.call(&["UNDERPIN.BUCKET", "CREATE", BUCKET_NAME, "SHARDS", &count, "SPLIT", NEVER])?;
    if let Reply::Error(text) = made {
        return Err(io::Error::other(text));
    }
    let until = Instant::now() + PATIENCE;
    let led = |shard: &&Reply| shard.field("leader").and_then(Reply::number) > Some(0);
    while conn.call(&["UNDERPIN.SHARD", "LIST"])?.items().iter().filter(led).count() < shards {
        if Instant::now() > until {
            return Err(io::Error::other(format!("no leaders of {shards} shards in {PATIENCE:?}")));
        }
        thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn ask(case: &Case, addresses: &[SocketAddr], requests: usize) -> io::Result<f64> {
    let numbers = [CONNECTIONS, PIPELINE, requests / addresses.len()];
    thread::scope(|scope| {
        let threads: Vec<_> = addresses
            .iter()
            .map(|address| scope.spawn(move || case.run_in(*address, BUCKET, numbers)))
            .collect();
        threads.into_iter().map(|thread| Ok(thread.join().expect("a benchmark")?.rate)).sum()
    })
}
