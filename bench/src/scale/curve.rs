//! Processor time and messages for each request, on 3, 5 and 9 nodes.

use super::load::Load;
use crate::{machine, shards};
use std::fmt::Write;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::metrics::Metrics;

const LOAD: Load = Load { rate: 200, hot_keys: 100_000 };
const SHARDS_PER_NODE: usize = 4;
/// Until leaders are balanced, and the disks' reserves are written.
const SETTLING: Duration = Duration::from_secs(20);

/// Returns a section of the page.
pub fn measure(time: Duration) -> io::Result<String> {
    let mut page = format!(
        "## Cost of a request\n\nEach node has {SHARDS_PER_NODE} shards with three replicas, and gets \
         {} requests a second, half of them writes. What the idle cluster uses is subtracted.\n\n\
         | nodes | processor µs a request | messages a request | idle node, % of a core | idle node, \
         messages a second |\n| --- | --- | --- | --- | --- |\n",
        LOAD.rate
    );
    for nodes in [3, 5, 9] {
        let mut servers = Servers::start_of(3, nodes);
        cluster::registered(&servers);
        (3..nodes).for_each(|_| _ = servers.join(0));
        cluster::ready(&servers);
        shards::create(servers.address(0), SHARDS_PER_NODE * usize::from(nodes))?;
        thread::sleep(SETTLING);
        let (idle, ()) = use_per_second(&servers, || thread::sleep(time))?;
        let end = Instant::now() + time;
        let load = || LOAD.run(&servers.addresses(), &|| Instant::now() > end);
        let (busy, latencies) = use_per_second(&servers, load)?;
        let rate = latencies?.count() as f64 / time.as_secs_f64();
        let [seconds, messages] = [0, 1].map(|it| (busy[it] - idle[it]) / rate);
        let [idle_share, idle_messages] = idle.map(|it| it / f64::from(nodes));
        let (micros, percent) = (1e6 * seconds, 100.0 * idle_share);
        let _ = writeln!(
            page,
            "| {nodes} | {micros:.0} | {messages:.2} | {percent:.1} | {idle_messages:.0} |"
        );
    }
    Ok(page)
}

/// The processor seconds and messages of all nodes for each second of `work`.
fn use_per_second<T>(servers: &Servers, work: impl FnOnce() -> T) -> io::Result<([f64; 2], T)> {
    let used = || -> io::Result<[f64; 2]> {
        let sent =
            |node| Ok(Metrics::of(servers.http(node))?.value("underpin_peer_sent_messages_total"));
        let messages = (0..servers.ids().len()).map(sent).sum::<io::Result<f64>>()?;
        Ok([machine::cpu_seconds(&servers.ids()), messages])
    };
    let (before, began) = (used()?, Instant::now());
    let result = work();
    let (after, seconds) = (used()?, began.elapsed().as_secs_f64());
    Ok(([0, 1].map(|it| (after[it] - before[it]) / seconds), result))
}
