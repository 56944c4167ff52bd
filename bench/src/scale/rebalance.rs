//! Two nodes with larger disks join three that serve a skewed load.

use super::load::Load;
use crate::shards::{self, BUCKET_NAME};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::resp::{Conn, Reply};

const LOAD: Load = Load { rate: 300, hot_keys: 12 };
const SHARDS: usize = 42;
/// Values of 4 KiB that are stored first.
const VALUES: usize = 40_000;
/// The disks of the founders, and those of the two new nodes, in GiB.
const DISKS: [u64; 5] = [10, 10, 10, 15, 15];
/// The cluster has converged when nothing has moved or been planned for so long.
const CALM: Duration = Duration::from_secs(15);
const PATIENCE: Duration = Duration::from_secs(900);

/// What the moves came to.
struct Moves {
    seconds: f64,
    count: usize,
    /// How many went to a node that the shard had left.
    back: usize,
    replicas: BTreeMap<i64, usize>,
}

/// Returns a section of the page.
pub fn measure(time: Duration) -> io::Result<String> {
    let disk = |node: usize| format!("storage.capacity_bytes={} GiB", DISKS[node]);
    let mut servers = Servers::start_of(3, 5);
    for node in 0..3 {
        servers.kill(node);
        servers.start_with_setting(node, &disk(node));
    }
    cluster::ready(&servers);
    cluster::registered(&servers);
    shards::create(servers.address(0), SHARDS)?;
    let mut conn = Conn::open(servers.address(0), PATIENCE)?;
    conn.call(&["SELECT", BUCKET_NAME])?;
    let value = "v".repeat(4 << 10);
    (0..VALUES)
        .try_for_each(|number| conn.call(&["SET", &format!("cold:{number}"), &value]).map(drop))?;
    let founders = servers.addresses();
    let p99_ms = |work: &mut dyn FnMut() -> io::Result<()>| -> io::Result<f64> {
        let is_over = AtomicBool::new(false);
        let latencies = thread::scope(|scope| {
            let load = scope.spawn(|| LOAD.run(&founders, &|| is_over.load(Ordering::Relaxed)));
            let worked = work();
            is_over.store(true, Ordering::Relaxed);
            worked.and(load.join().expect("the load panicked"))
        })?;
        Ok(latencies.percentile(99.0) as f64 / 1e3)
    };
    let quiet = || {
        p99_ms(&mut || {
            thread::sleep(time);
            Ok(())
        })
    };
    p99_ms(&mut || converge(&mut conn).map(drop))?;
    let before = quiet()?;
    // A node that starts writes its disk's reserves. On this shared disk that is not to be measured.
    for node in 3..5 {
        servers.join_with(0, &["--set", &disk(node)]);
        servers.tell(0, &["node", "drain", &(node + 1).to_string()]);
    }
    p99_ms(&mut || converge(&mut conn).map(drop))?;
    let mut moves = None;
    let during = p99_ms(&mut || {
        (4..=5).for_each(|node| _ = servers.tell(0, &["node", "undrain", &node.to_string()]));
        moves = Some(converge(&mut conn)?);
        Ok(())
    })?;
    let (Moves { seconds, count, back, replicas }, after) =
        (moves.expect("it has converged"), quiet()?);
    Ok(format!(
        "## Rebalancing\n\nThree nodes with disks of 10 GiB hold {SHARDS} shards with {} MiB, and serve \
         {} requests a second, nine in ten of them for {} keys. Two nodes with 15 GiB join.\n\n\
         - The cluster converges in {seconds:.0} s, with {count} moves. {back} go back to a node that \
         the shard had left.\n- The nodes then have {:?} replicas.\n- The p99 is {before:.1} ms before, \
         {during:.1} ms meanwhile and {after:.1} ms afterwards.\n",
        VALUES / 256,
        3 * LOAD.rate,
        LOAD.hot_keys,
        Vec::from_iter(replicas.into_values()),
    ))
}

/// Follows the shards until they rest.
fn converge(conn: &mut Conn) -> io::Result<Moves> {
    let (began, mut changed) = (Instant::now(), Instant::now());
    let mut placed = replicas(conn)?.0;
    let (mut left, mut count, mut back) = (BTreeSet::new(), 0, 0);
    while changed.elapsed() < CALM {
        if began.elapsed() > PATIENCE {
            return Err(io::Error::other(format!("shards still move after {PATIENCE:?}")));
        }
        thread::sleep(Duration::from_millis(200));
        let (now, is_moving) = replicas(conn)?;
        if is_moving || now != placed {
            changed = Instant::now();
        }
        count += now.difference(&placed).count();
        back += now.difference(&placed).filter(|replica| left.contains(*replica)).count();
        left.extend(placed.difference(&now).copied());
        placed = now;
    }
    let mut replicas = BTreeMap::new();
    placed.iter().for_each(|(_, node)| *replicas.entry(*node).or_default() += 1);
    Ok(Moves { seconds: (changed - began).as_secs_f64(), count, back, replicas })
}

/// Each replica as its shard and node, and whether any shard is moving.
fn replicas(conn: &mut Conn) -> io::Result<(BTreeSet<(i64, i64)>, bool)> {
    let listed = conn.call(&["UNDERPIN.SHARD", "LIST"])?;
    let number =
        |shard: &Reply, name| shard.field(name).and_then(Reply::number).unwrap_or_default();
    let is_ours = |shard: &&Reply| shard.field("bucket").is_some_and(|it| it.text() == BUCKET_NAME);
    let mut replicas = BTreeSet::new();
    for shard in listed.items().iter().filter(is_ours) {
        let nodes = shard.field("nodes").map(Reply::items).unwrap_or_default();
        replicas
            .extend(nodes.iter().filter_map(|node| Some((number(shard, "shard"), node.number()?))));
    }
    Ok((replicas, listed.items().iter().any(|shard| number(shard, "moving") == 1)))
}
