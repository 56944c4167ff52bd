//! Counts the syncs and round trips that a lone request waits for, one after the other.
//!
//! The world has three nodes with default options, and nothing goes wrong. A sync of the log takes
//! exactly [`SYNC`], and a message between nodes half of [`ROUND_TRIP`]. All else takes no time, so a
//! request's latency is a sum of these two, and can be taken apart again:
//!
//! ```text
//! SET: 1 sync + 1 trip | 1 sync + 2 trips | 1 sync + 2 trips
//! ```
//!
//! A row has a cell for each node at which the request can arrive, from the fastest to the slowest.
//! A latency that is no such sum has a timer or a queue in it, and is shown in microseconds.

use crate::executor::{Hosts, Program};
use crate::profile::Steady;
use crate::script::{Kind, Script};
use crate::world::Setup;
use handle::{Later, World};
use std::sync::Arc;
use std::time::Duration;

/// The number of nodes.
pub const NODES: usize = 3;
/// The time of every sync.
pub const SYNC: Duration = Duration::from_micros(1_000);
/// The time to another node and back.
pub const ROUND_TRIP: Duration = Duration::from_micros(700);
/// Up to so many syncs, no two sums lie closer than twice [`TOLERANCE`].
const SYNCS_MAX: u32 = 6;
/// A task that yields sleeps for a microsecond.
const TOLERANCE: Duration = Duration::from_micros(24);
/// How often a request is sent to each node. The median leaves out those that have filled a cache,
/// or have met background work.
const SAMPLES: usize = 7;
/// What the previous request has left to do is over after this.
const PAUSE: Duration = Duration::from_millis(23);

/// The latencies of requests, by their names and nodes.
pub struct Waits {
    world: Arc<dyn World>,
    rows: Vec<(&'static str, [Vec<Duration>; NODES])>,
}

/// Runs a test's requests, and panics unless they have waited for what the `expected` rows say.
/// The message has the actual rows.
#[track_caller]
pub fn check<F>(expected: &'static str, requests: impl Fn(Hosts) -> F)
where
    F: Future<Output = Waits> + Send + 'static,
{
    let program = |hosts| -> Later<Result<(), String>> {
        let waits = requests(hosts);
        Box::pin(async move {
            let rows = waits.await.rows();
            let is_expected = rows.iter().eq(expected.trim().lines().map(str::trim));
            let changed = || format!("the requests now wait for\n\n{}\n", rows.join("\n"));
            is_expected.then_some(()).ok_or_else(changed)
        })
    };
    let script = Script::empty(Kind::Nodes, 1, NODES as u64);
    let layer = Some(Program::Hosted(&program));
    let [sync_ns, latency_ns] = [SYNC, ROUND_TRIP / 2].map(|time| time.as_nanos() as u64);
    let setup = Setup {
        layer,
        steady: Some(Steady { sync_ns, latency_ns }),
        ..crate::scripted(&script, true)
    };
    if let Some(violation) = crate::play(&setup, None).violation {
        panic!("{violation}");
    }
}

/// The node of each turn, counted from 0. A test sends each of its requests once in a turn.
pub fn turns() -> impl Iterator<Item = usize> + Send {
    (0..NODES).flat_map(|node| std::iter::repeat_n(node, SAMPLES))
}

/// Hands all shards of a bucket to a node, which is counted from 0.
pub async fn lead(hosts: &Hosts, bucket: &'static str, node: usize) {
    let operator = hosts.operator(bucket);
    let shards = operator.shards().await;
    assert!(!shards.is_empty(), "{bucket} has no shards");
    for (shard, _) in shards {
        assert!(
            operator.transfer(shard, node as i64 + 1).await,
            "shard {shard} is not handed over"
        );
    }
}

impl Waits {
    /// Waits until the cluster has started.
    pub async fn new(hosts: &Hosts) -> Waits {
        let world = hosts.world();
        world.sleep(Duration::from_secs(2)).await;
        Waits { world, rows: Vec::new() }
    }

    /// Times a request that arrives at `node`. It must not be sent before it is polled.
    pub async fn time<T>(
        &mut self,
        name: &'static str,
        node: usize,
        request: impl Future<Output = T>,
    ) -> T {
        self.world.sleep(PAUSE).await;
        let began = self.world.now();
        let answer = request.await;
        let row = self.rows.iter().position(|row| row.0 == name).unwrap_or_else(|| {
            self.rows.push((name, Default::default()));
            self.rows.len() - 1
        });
        self.rows[row].1[node].push(self.world.now() - began);
        answer
    }

    fn rows(self) -> Vec<String> {
        let median = |mut samples: Vec<Duration>| {
            samples.sort();
            samples[samples.len() / 2]
        };
        let row = |(name, nodes): (&str, [Vec<Duration>; NODES])| {
            let mut medians = nodes.map(median);
            medians.sort();
            format!("{name}: {}", medians.map(describe).join(" | "))
        };
        self.rows.into_iter().map(row).collect()
    }
}

fn describe(latency: Duration) -> String {
    let one_way = ROUND_TRIP / 2;
    let split = |syncs: u32| {
        let rest = latency.checked_sub(SYNC * syncs)?.as_nanos();
        let is_whole = rest % one_way.as_nanos() <= TOLERANCE.as_nanos();
        is_whole.then_some((f64::from(syncs), (rest / one_way.as_nanos()) as f64 / 2.0))
    };
    let Some((syncs, trips)) = (0..=SYNCS_MAX).find_map(split) else {
        return format!("{} µs", latency.as_micros());
    };
    let term = |count: f64, unit: &str| {
        (count > 0.0).then(|| format!("{count} {unit}{}", if count > 1.0 { "s" } else { "" }))
    };
    match Vec::from_iter(term(syncs, "sync").into_iter().chain(term(trips, "trip"))) {
        terms if terms.is_empty() => "nothing".into(),
        terms => terms.join(" + "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latency_is_taken_apart_only_if_it_is_a_sum() {
        let described =
            [3, 700, 1_702, 3_050, 8_100, 1_500].map(Duration::from_micros).map(describe);
        let sums =
            ["nothing", "1 trip", "1 sync + 1 trip", "2 syncs + 1.5 trips", "6 syncs + 3 trips"];
        assert_eq!(described[..5], sums);
        assert_eq!(described[5], "1500 µs");
    }
}
