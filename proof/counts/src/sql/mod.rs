//! What one SQL commit costs: an autocommit `UPDATE` of an indexed column, from one client on a node
//! without the manager, at 200 commits a second. No row is in a cache of SQL when it is updated, as is
//! usual in a large table. The work that is put off is counted too.

mod client;
#[cfg(test)]
mod large;
mod nodes;
pub mod statements;

use crate::allocations;
use crate::cluster::{NODES, Totals};
use client::Client;
use nodes::Nodes;
use std::time::Duration;
use tokio::time::{interval, sleep};

/// The name of its case.
pub const CASE: &str = "sql-update";
/// The commits that are counted, and the rows of the table.
pub const COMMITS: u64 = 1_600;
const PERIOD: Duration = Duration::from_millis(5);
/// Longer than the applier and the collector put their work off.
const SETTLING: Duration = Duration::from_secs(13);

/// Each is for one commit.
#[derive(Debug)]
pub struct Costs {
    /// The most syncs that one node begins between a statement and its answer, at the median.
    pub synced_rounds: u64,
    pub entries: f64,
    pub syncs: f64,
    /// Those between the nodes, with two for each call to the manager, and without heartbeats.
    pub messages: f64,
    pub calls: f64,
    pub keys: f64,
    /// Of all commits together.
    pub allocations: u64,
}

/// The rows, the index and the manager's records have shards of their own.
pub fn run(shards: u64, manager: usize) -> Costs {
    let runtime = runtime();
    let (nodes, mut client) = runtime.block_on(prepare(shards, manager));
    let sample = || {
        let sum = |name| nodes.metric(name).iter().sum::<u64>();
        let totals = nodes.shared().cluster.totals();
        (totals, sum("underpin_sql_manager_calls_total"), sum("underpin_sql_written_keys_total"))
    };
    let (before, allocated) = (sample(), allocations::so_far());
    let mut rounds = counted(&runtime, update_all(&nodes, &mut client));
    let (after, allocations) = (sample(), allocations::so_far() - allocated);
    rounds.sort_unstable();
    let each = |count: u64| count as f64 / COMMITS as f64;
    let total = |of: fn(&Totals) -> u64| each(of(&after.0) - of(&before.0));
    let calls = each(after.1 - before.1);
    Costs {
        synced_rounds: rounds[rounds.len() / 2],
        entries: total(|it| it.entries),
        syncs: total(|it| it.syncs.iter().sum()),
        messages: total(|it| it.messages) + 2.0 * calls,
        calls,
        keys: each(after.2 - before.2),
        allocations,
    }
}

fn runtime() -> tokio::runtime::Runtime {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().expect("it needs no threads")
}

/// What callgrind counts.
#[inline(never)]
fn counted<T>(runtime: &tokio::runtime::Runtime, work: impl Future<Output = T>) -> T {
    runtime.block_on(work)
}

async fn prepare(shards: u64, manager: usize) -> (Nodes, Client) {
    let nodes = Nodes::start();
    let mut client = Client::connect(&nodes.listeners[manager]).await;
    client.execute("CREATE DATABASE d").await;
    client.execute("CREATE TABLE d.t (id INT PRIMARY KEY, k INT, c CHAR(100), KEY (k))").await;
    let rows = (0..COMMITS).map(|id| format!("({id}, {id}, REPEAT('x', 100))"));
    client.execute(&format!("INSERT INTO d.t VALUES {}", Vec::from_iter(rows).join(","))).await;
    let rows = (1..shards - 2).map(|part| row_key(part * COMMITS / (shards - 2)));
    for key in rows.chain([index_key(1), b"e".to_vec()]) {
        split(&nodes, &key).await;
    }
    sleep(SETTLING).await;
    let takeovers = nodes.metric("underpin_sql_manager_takeovers_total");
    assert_eq!((takeovers[manager], takeovers.iter().sum()), (1, 1), "the manager has moved");
    let client = Client::connect(&nodes.listeners[(manager + 1) % NODES]).await;
    (nodes, client)
}

/// Returns the synced rounds of each commit.
async fn update_all(nodes: &Nodes, client: &mut Client) -> Vec<u64> {
    let (mut due, mut rounds) = (interval(PERIOD), Vec::new());
    let syncs = || nodes.shared().cluster.syncs();
    // The step is prime, so each row has one turn.
    for id in (0..COMMITS).map(|number| number * 7_919 % COMMITS) {
        due.tick().await;
        let before = syncs();
        client.execute(&format!("UPDATE d.t SET k = k + 1 WHERE id = {id}")).await;
        let after = syncs();
        rounds.push((0..NODES).map(|node| after[node] - before[node]).fold(0, u64::max));
    }
    sleep(SETTLING).await;
    rounds
}

/// Only the shard that has the key accepts, and only while it is not changing.
async fn split(nodes: &Nodes, key: &[u8]) {
    nodes.shared().cluster.open(0);
    let before = nodes.shared().cluster.shards().len();
    while nodes.shared().cluster.shards().len() == before {
        let shards = nodes.shared().cluster.shards();
        let shard = shards.last().expect("there are shards").to_string();
        let mut request = b"*4\r\n".to_vec();
        for word in [b"UNDERPIN.SHARD", &b"SPLIT"[..], shard.as_bytes(), key] {
            request.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
        }
        nodes.shared().cluster.send(0, &request);
        sleep(Duration::from_millis(500)).await;
        nodes.shared().cluster.take(|_, _| {});
    }
}

/// The stored key of a row of the first table. The rows are its index 0.
fn row_key(id: u64) -> Vec<u8> {
    let digits = &id.to_be_bytes()[id.leading_zeros() as usize / 8..];
    [&index_key(0)[..], &[0x80 + digits.len() as u8], digits].concat()
}

fn index_key(index: u32) -> Vec<u8> {
    [&b"dt"[..], &1_u64.to_be_bytes(), &index.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request to a shard takes two messages more if another node leads it. So the messages are
    /// the mean of three runs, in which each node is the manager once.
    fn check(shards: u64) {
        let runs: [Costs; NODES] = std::array::from_fn(|manager| run(shards, manager));
        for Costs { synced_rounds, entries, syncs, calls, keys, .. } in &runs {
            assert!(*synced_rounds == 1 && (1.0..=3.0).contains(calls), "{runs:?}");
            assert!((1.0..=1.3).contains(entries) && (2.0..=3.9).contains(syncs), "{runs:?}");
            assert!((3.0..=8.0).contains(keys), "{runs:?}");
        }
        println!("{runs:#?}");
        assert!(runs.iter().map(|it| it.messages).sum::<f64>() / NODES as f64 <= 12.0);
    }

    #[test]
    fn a_commit_on_4_shards_is_little_more_than_one_log_entry() {
        check(4);
    }

    #[test]
    fn a_commit_on_16_shards_is_little_more_than_one_log_entry() {
        check(16);
    }
}
