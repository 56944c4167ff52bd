//! Numbers for Prometheus: seconds and bytes, totals that only grow, one series per node and per
//! shard, never one per client or key.

use crate::Site;
use crate::health::ANSWER_MAX;
use api::{CacheStatus, IdCounts, Status};
use axum::extract::State;
use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use kit::Denied;
use kit::metrics::Family;
use runtime::Metrics;
use runtime::metrics::{BOUNDS_US, Histogram};
use runtime::usage;
use std::collections::BTreeMap;
use std::sync::Arc;

const FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) async fn all(State(site): State<Arc<Site>>, head: Parts) -> Response {
    if site.metrics_need_login.get()
        && let Err(denied) = authorize(&site, &head).await
    {
        return denied.into_response();
    }
    let mut page = Page::default();
    for (name, kind, help, value) in crate::process::facts(site.since_ms) {
        page.family(name, kind, help).sample(&[], value);
    }
    for cluster in &site.nodes {
        let node = cluster.node().to_string();
        page.counted(&node, cluster.metrics());
        let status = cluster.status(ANSWER_MAX).await;
        page.gauge(
            "underpin_up",
            "1 if the node's main thread responds.",
            &[("node", &node)],
            status.is_some(),
        );
        if let Some(status) = status {
            page.status(&node, &status);
            crate::usage::refresh(&site, &status).await;
            for (bucket, keys) in runtime::key_estimates(cluster, status.nodes.len() as u32).await {
                let labels = [("node", &*node), ("bucket", &bucket.0.to_string())];
                let help = "Keys in a database or bucket of the cluster; an estimate above 10,000.";
                page.gauge("underpin_keys", help, &labels, keys);
            }
        }
        if let Some(space) = usage::disk_space(cluster).await {
            page.disk_space(&node, space);
        }
    }
    let services = site.service_metrics.text(site.nodes[0].node().0);
    ([(header::CONTENT_TYPE, FORMAT)], page.finish() + &services).into_response()
}

/// This does not ask the node's thread, so the metrics can still tell that it hangs.
async fn authorize(site: &Site, head: &Parts) -> Result<(), Denied> {
    let context = site.context.as_ref().ok_or(Denied::Login)?.with_authority("monitor");
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    context.authorize(&caller, &kit::metrics::READ, "*")
}

/// The page as it grows: per metric its description and its samples, since those of all nodes must
/// stand together.
#[derive(Default)]
struct Page {
    families: BTreeMap<&'static str, Family>,
}

impl Page {
    fn family(
        &mut self,
        name: &'static str,
        kind: &'static str,
        help: &'static str,
    ) -> &mut Family {
        self.families.entry(name).or_insert_with(|| Family::new(name, kind, help))
    }

    fn counter(
        &mut self,
        name: &'static str,
        help: &'static str,
        labels: &[(&str, &str)],
        value: u64,
    ) {
        self.family(name, "counter", help).sample(labels, value);
    }

    fn gauge(
        &mut self,
        name: &'static str,
        help: &'static str,
        labels: &[(&str, &str)],
        value: impl Into<u64>,
    ) {
        self.family(name, "gauge", help).sample(labels, value.into());
    }

    fn histogram(&mut self, name: &'static str, help: &'static str, node: &str, it: &Histogram) {
        self.labelled_histogram(name, help, &[("node", node)], it);
    }

    fn labelled_histogram(
        &mut self,
        name: &'static str,
        help: &'static str,
        labels: &[(&str, &str)],
        it: &Histogram,
    ) {
        let (bounds, mut below) = (BOUNDS_US.map(|us| seconds(us * 1_000)), 0);
        let counts = it.cumulative().map(|count| count - std::mem::replace(&mut below, count));
        let sum = seconds(it.sum().as_nanos() as u64);
        self.family(name, "histogram", help).histogram(labels, bounds, counts, sum);
    }

    fn finish(self) -> String {
        self.families.values().map(Family::text).collect()
    }
}

/// What the runtime counts.
impl Page {
    fn counted(&mut self, node: &str, metrics: &Metrics) {
        self.counted_of_clients(node, metrics);
        self.counted_of_peers(node, metrics);
        self.counted_of_disks(node, metrics);
        let time = &metrics.request;
        let help = "Time from a client's request to its reply, including queueing.";
        self.histogram("underpin_request_seconds", help, node, time);
        for (group, time) in metrics.commands.groups() {
            let help = "How long Redis commands took, by group, without the wait of blocking ones.";
            let labels = [("node", node), ("group", group.name())];
            self.labelled_histogram("underpin_command_seconds", help, &labels, time);
        }
        let help = "How long the requests of ZooKeeper's clients took, without pings.";
        self.histogram("underpin_tree_request_seconds", help, node, &metrics.tree_request);
        let turn = &metrics.turn;
        self.histogram("underpin_turn_seconds", "Duration of event loop turns.", node, turn);
        let cpu = &metrics.turn_cpu;
        self.histogram(
            "underpin_turn_cpu_seconds",
            "Processor time of event loop turns.",
            node,
            cpu,
        );
        for (name, help, turn) in [
            ("underpin_turn_longest_seconds", "The longest turn since the node started.", turn),
            (
                "underpin_turn_cpu_longest_seconds",
                "The most processor time that one turn has taken.",
                cpu,
            ),
        ] {
            let longest = seconds(turn.max().as_nanos() as u64);
            self.family(name, "gauge", help).sample(&[("node", node)], longest);
        }
        self.counter(
            "underpin_elections_won_total",
            "Elections won by replicas on this node.",
            &[("node", node)],
            metrics.elections_won.get(),
        );
        self.counter(
            "underpin_elections_unplanned_total",
            "Those elections that filled the place of a missing leader, which had not handed over.",
            &[("node", node)],
            metrics.elections_unplanned.get(),
        );
    }

    fn disk_space(&mut self, node: &str, space: usage::DiskSpace) {
        for (name, help, bytes) in [
            ("underpin_disk_used_bytes", "Space that the data directory occupies.", space.used),
            ("underpin_disk_free_bytes", "Space left on its file system.", space.free),
            ("underpin_disk_size_bytes", "The size of that file system.", space.size),
        ] {
            self.gauge(name, help, &[("node", node)], bytes);
        }
    }

    fn cache(&mut self, node: &str, cache: &CacheStatus) {
        let labels = [("node", node), ("cache", &cache.name)];
        let help = "The size limit of a cache in the whole cluster.";
        self.gauge("underpin_cache_limit_bytes", help, &labels, cache.limit.bytes);
        let help = "The size of a cache in the shards that the node leads. Sum it over the nodes.";
        self.gauge("underpin_cache_used_bytes", help, &labels, cache.used_bytes);
        let (name, help) = (
            "underpin_cache_evicted_keys_total",
            "Keys that the node has evicted from a cache, in the shards that it has led.",
        );
        self.family(name, "counter", help).sample(&labels, cache.evicted_keys);
    }

    fn counted_of_clients(&mut self, node: &str, metrics: &Metrics) {
        let labels = [("node", node)];
        let counters = [
            ("underpin_requests_total", "Client requests.", &metrics.requests),
            ("underpin_answers_total", "Replies to clients.", &metrics.answers),
            ("underpin_failures_total", "Replies that were failures.", &metrics.failures),
            (
                "underpin_command_errors_total",
                "Errors that were sent to Redis clients, for any reason.",
                &metrics.command_errors,
            ),
            (
                "underpin_tree_errors_total",
                "Requests of ZooKeeper's clients that got an error code, such as NoNode.",
                &metrics.tree_errors,
            ),
            (
                "underpin_tree_failures_total",
                "Connections of ZooKeeper's clients that were closed because a request failed.",
                &metrics.tree_failures,
            ),
            (
                "underpin_trace_spans_lost_total",
                "Trace spans dropped because the collector was too slow.",
                &metrics.spans_lost,
            ),
            (
                "underpin_client_connections_accepted_total",
                "Client connections accepted.",
                &metrics.connections_accepted,
            ),
            (
                "underpin_client_connections_refused_total",
                "Client connections refused at the connection limit.",
                &metrics.connections_refused,
            ),
            (
                "underpin_client_connections_stalled_total",
                "Client connections closed because they made no progress.",
                &metrics.connections_stalled,
            ),
            (
                "underpin_client_received_bytes_total",
                "Bytes received from clients.",
                &metrics.client_bytes_received,
            ),
            (
                "underpin_client_sent_bytes_total",
                "Bytes sent to clients.",
                &metrics.client_bytes_sent,
            ),
        ];
        for (name, help, counter) in counters {
            self.counter(name, help, &labels, counter.get());
        }
        self.gauge(
            "underpin_client_connections",
            "Client connections open now.",
            &labels,
            metrics.connections.get(),
        );
        self.gauge(
            "underpin_client_held_bytes",
            "Bytes buffered for large incomplete requests.",
            &labels,
            metrics.client_bytes_held.get(),
        );
        self.gauge(
            "underpin_io_threads",
            "Threads that read and write the sockets of Redis and ZooKeeper clients.",
            &labels,
            metrics.io_threads.get(),
        );
        let name = "underpin_io_threads_cpu_seconds_total";
        let help = "Processor time that the I/O threads have used together.";
        let used = seconds(metrics.io_threads_cpu_ns.get());
        self.family(name, "counter", help).sample(&[("node", node)], used);
    }

    fn counted_of_peers(&mut self, node: &str, metrics: &Metrics) {
        let labels = [("node", node)];
        let counters = [
            (
                "underpin_peer_received_bytes_total",
                "Bytes received from peers.",
                &metrics.peer_bytes_received,
            ),
            ("underpin_peer_sent_bytes_total", "Bytes sent to peers.", &metrics.peer_bytes_sent),
            (
                "underpin_peer_received_messages_total",
                "Messages received from peers.",
                &metrics.peer_messages_received,
            ),
            (
                "underpin_peer_sent_messages_total",
                "Messages sent to peers.",
                &metrics.peer_messages_sent,
            ),
            (
                "underpin_peer_dropped_messages_total",
                "Messages to peers dropped because the link was down or full.",
                &metrics.peer_messages_dropped,
            ),
            (
                "underpin_peer_unreadable_messages_total",
                "Malformed messages from peers. Each one closes its link.",
                &metrics.peer_messages_unreadable,
            ),
            (
                "underpin_links_connected_total",
                "Links to peers that were established.",
                &metrics.links_connected,
            ),
            (
                "underpin_links_refused_total",
                "Links that either side refused.",
                &metrics.links_refused,
            ),
            (
                "underpin_links_overflowed_total",
                "Links closed because their queue was full.",
                &metrics.links_overflowed,
            ),
        ];
        for (name, help, counter) in counters {
            self.counter(name, help, &labels, counter.get());
        }
        let up = metrics.links_up.get();
        self.gauge("underpin_links_up", "Outgoing links that are up.", &labels, up);
        let help = "Peers that are reached through another node, since the direct link is broken.";
        self.gauge("underpin_peers_tunneled", help, &labels, metrics.peers_tunneled.get());
        let help = "Connections that this node carries between two others.";
        self.gauge("underpin_tunnels_carried", help, &labels, metrics.tunnels_carried.get());
        let help = "1 while the node reaches no majority of the voters.";
        self.gauge("underpin_cut_off", help, &labels, metrics.cut_off.get());
    }

    fn counted_of_disks(&mut self, node: &str, metrics: &Metrics) {
        let labels = [("node", node)];
        let counters = [
            ("underpin_log_syncs_total", "Syncs of the log.", &metrics.log_syncs),
            (
                "underpin_log_batches_total",
                "Batches written to the log. Several can share a sync.",
                &metrics.log_batches,
            ),
            ("underpin_log_records_total", "Records written to the log.", &metrics.log_records),
            (
                "underpin_log_written_bytes_total",
                "Bytes of the records written to the log.",
                &metrics.log_bytes,
            ),
            ("underpin_fetches_total", "Reads from tables on disk.", &metrics.fetches),
            ("underpin_flushes_total", "Memtables flushed to disk.", &metrics.flushes),
            ("underpin_compactions_total", "Compaction steps completed.", &metrics.compactions),
        ];
        for (name, help, counter) in counters {
            self.counter(name, help, &labels, counter.get());
        }
        let histograms = [
            ("underpin_log_sync_seconds", "Time to write and sync the log.", &metrics.log_sync),
            ("underpin_fetch_seconds", "Duration of reads from tables.", &metrics.fetch),
            ("underpin_flush_seconds", "Time to flush a memtable.", &metrics.flush),
            ("underpin_compaction_seconds", "Time per compaction step.", &metrics.compaction),
        ];
        for (name, help, histogram) in histograms {
            self.histogram(name, help, node, histogram);
        }
        let full = metrics.log_full.get();
        self.gauge("underpin_log_full", "1 if the log is out of disk space.", &labels, full);
    }
}

/// What the node says of itself.
impl Page {
    fn status(&mut self, node: &str, status: &Status) {
        let labels = [("node", node)];
        let uptime = seconds(status.uptime_ms * 1_000_000);
        let out = self.family("underpin_uptime_seconds", "gauge", "Time since the node started.");
        out.sample(&labels, uptime);
        let out = self.family("underpin_info", "gauge", "The version, as a label.");
        let info = [("node", node), ("version", &*status.version)];
        out.sample(&info, 1);
        self.gauge(
            "underpin_disk_full",
            "1 if writes are refused because the disk is full.",
            &labels,
            status.disk_full,
        );
        self.gauge(
            "underpin_time_ahead_seconds",
            "How far shard time is ahead of the nodes' clocks, if that is five seconds or more.",
            &labels,
            status.time_ahead_ms / 1_000,
        );
        let (name, help) = (
            "underpin_damaged_segments_total",
            "Segment files of topics that were found damaged. Each is fetched again from a replica.",
        );
        self.family(name, "counter", help).sample(&labels, status.damaged_segments);
        let (name, help) = (
            "underpin_expiry_lag_seconds",
            "How long the oldest expired key has waited for its deletion, in the shards that the node leads.",
        );
        let lag = seconds(status.expiry_lag_ms.saturating_mul(1_000_000));
        self.family(name, "gauge", help).sample(&labels, lag);
        let (name, help) = (
            "underpin_evicted_keys_total",
            "Keys that the node has evicted from caches, in the shards that it has led.",
        );
        self.family(name, "counter", help).sample(&labels, status.evicted_keys);
        status.caches.iter().for_each(|cache| self.cache(node, cache));
        let (name, help) = (
            "underpin_rows_visited_total",
            "Rows that range reads have visited, deleted ones too.",
        );
        self.family(name, "counter", help).sample(&labels, status.rows_visited);
        self.gauge(
            "underpin_requests_waiting",
            "Requests waiting in the node.",
            &labels,
            status.requests_waiting,
        );
        self.gauge(
            "underpin_memory_rows_bytes",
            "Bytes in memtables, row cache, journals of collections and histories for watchers.",
            &labels,
            status.memory_bytes,
        );
        self.gauge(
            "underpin_memtables_unflushed_bytes",
            "Bytes in memtables that are not flushed yet.",
            &labels,
            status.unflushed_bytes,
        );
        self.gauge(
            "underpin_memtables_full",
            "1 if all writes wait until memtables are flushed.",
            &labels,
            status.memtables_full,
        );
        self.disk(&labels, &status.disk);
        self.ids(&labels, status.ids);
        self.peers(node, status);
        self.shards(node, status);
    }

    fn disk(&mut self, labels: &[(&str, &str)], disk: &api::DiskStatus) {
        let gauges = [
            (
                "underpin_write_pressure_percent",
                "How much writers are slowed down because the disk is behind. At 100 they wait.",
                disk.pressure.into(),
            ),
            ("underpin_tables_bytes", "Bytes of the table files.", disk.tables_bytes),
            (
                "underpin_tables_garbage_bytes",
                "Estimated bytes of overwritten and deleted rows in the table files.",
                disk.garbage_bytes,
            ),
            ("underpin_tables_runs", "Sorted runs that a read of the tables may visit.", disk.runs),
            (
                "underpin_tables_damaged",
                "1 if the scrubber has found a damaged table file.",
                disk.damage.is_some().into(),
            ),
        ];
        for (name, help, value) in gauges {
            self.gauge(name, help, labels, value);
        }
        let counters = [
            ("underpin_paced_writes_total", "Writes that were slowed down.", disk.paced_writes),
            (
                "underpin_flush_written_bytes_total",
                "Bytes that flushes have written.",
                disk.flushed_bytes,
            ),
            (
                "underpin_compaction_written_bytes_total",
                "Bytes that compactions have written.",
                disk.merged_bytes,
            ),
            (
                "underpin_split_copied_bytes_total",
                "Bytes of rows that were copied to split or merge shards.",
                disk.split_bytes,
            ),
        ];
        for (name, help, value) in counters {
            self.counter(name, help, labels, value);
        }
    }

    fn ids(&mut self, labels: &[(&str, &str)], ids: IdCounts) {
        let counters = [
            ("underpin_ids_total", "IDs generated for clients.", ids.made),
            ("underpin_ids_waited_total", "ID requests that waited for the clock.", ids.waited),
            ("underpin_ids_refused_total", "ID requests refused by the clock policy.", ids.refused),
        ];
        for (name, help, count) in counters {
            self.counter(name, help, labels, count);
        }
        let out = self.family(
            "underpin_ids_borrowed_seconds_max",
            "gauge",
            "The furthest that an ID's timestamp was ahead of the clock.",
        );
        let borrowed = seconds(ids.borrowed_ms * 1_000_000);
        out.sample(labels, borrowed);
    }

    fn peers(&mut self, node: &str, status: &Status) {
        for peer in &status.nodes {
            let name = peer.node.to_string();
            let labels = [("node", node), ("peer", &*name)];
            self.gauge(
                "underpin_peer_live",
                "1 if the peer was heard from within raft.support_ms.",
                &labels,
                peer.live,
            );
            if let Some(offset_ms) = peer.clock_offset_ms {
                let out = self.family(
                    "underpin_peer_clock_offset_seconds",
                    "gauge",
                    "How far the peer's wall clock is ahead of this node's.",
                );
                let offset = offset_ms as f64 / 1_000.0;
                out.sample(&labels, offset);
            }
        }
    }

    fn shards(&mut self, node: &str, status: &Status) {
        for shard in &status.shards {
            let name = shard.shard.to_string();
            let labels = [("node", node), ("shard", &*name), ("kind", shard.kind)];
            let gauges = [
                ("underpin_shard_term", "The Raft term.", shard.term.0),
                ("underpin_shard_commit_index", "Highest committed index.", shard.commit.0),
                ("underpin_shard_applied_index", "Highest applied index.", shard.applied.0),
                ("underpin_shard_first_index", "First index in the log.", shard.first.0),
                ("underpin_shard_last_index", "Last index in the log.", shard.last.0),
                (
                    "underpin_shard_leader",
                    "The leader's node; 0 if none is known.",
                    shard.leader.map_or(0, |leader| leader.0),
                ),
            ];
            for (name, help, value) in gauges {
                self.gauge(name, help, &labels, value);
            }
            let counters = [
                (
                    "underpin_shard_snapshots_sent_total",
                    "Snapshots sent completely to other replicas.",
                    shard.snapshots_sent,
                ),
                (
                    "underpin_shard_snapshots_installed_total",
                    "Snapshots that replaced this replica's state.",
                    shard.snapshots_installed,
                ),
            ];
            for (name, help, value) in counters {
                self.counter(name, help, &labels, value);
            }
            let [node_label, shard_label, kind_label] = labels;
            let role = [node_label, shard_label, kind_label, ("role", shard.role)];
            self.gauge("underpin_shard_role", "The replica's role, as a label.", &role, 1u64);
        }
    }
}

/// Nanoseconds as a decimal number of seconds, without rounding.
fn seconds(ns: u64) -> String {
    let text = format!("{}.{:09}", ns / 1_000_000_000, ns % 1_000_000_000);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{NodeStatus, ShardStatus};
    use base::{NodeId, ShardId, Term};
    use std::time::Duration;

    #[test]
    fn nanoseconds_become_seconds_exactly() {
        assert_eq!(seconds(0), "0");
        assert_eq!(seconds(10_000), "0.00001");
        assert_eq!(seconds(2_500_000_000), "2.5");
        assert_eq!(seconds(10_000_000_000), "10");
    }

    #[test]
    fn the_page_is_what_prometheus_reads() {
        let metrics = Metrics::default();
        metrics.requests.add(7);
        metrics.turn.observe(Duration::from_micros(15));
        let mut page = Page::default();
        page.counted("n1", &metrics);
        page.counted("n2", &metrics);
        let shard = ShardStatus {
            shard: ShardId(2),
            kind: "kv",
            role: "leader",
            term: Term(3),
            ..ShardStatus::default()
        };
        let peer = NodeStatus {
            node: NodeId(2),
            live: true,
            clock_offset_ms: Some(-1_500),
            ..NodeStatus::default()
        };
        let status = Status {
            version: "a\"b".into(),
            shards: vec![shard],
            nodes: vec![peer],
            ..Status::default()
        };
        page.status("n1", &status);
        let page = page.finish();
        for line in [
            "# TYPE underpin_requests_total counter\n\
             underpin_requests_total{node=\"n1\"} 7\n\
             underpin_requests_total{node=\"n2\"} 7\n",
            "underpin_turn_seconds_bucket{node=\"n1\",le=\"0.00001\"} 0\n\
             underpin_turn_seconds_bucket{node=\"n1\",le=\"0.00002\"} 1\n",
            "underpin_turn_seconds_bucket{node=\"n1\",le=\"+Inf\"} 1\n\
             underpin_turn_seconds_sum{node=\"n1\"} 0.000015\n\
             underpin_turn_seconds_count{node=\"n1\"} 1\n",
            "underpin_info{node=\"n1\",version=\"a\\\"b\"} 1\n",
            "underpin_peer_clock_offset_seconds{node=\"n1\",peer=\"n2\"} -1.5\n",
            "underpin_shard_term{node=\"n1\",shard=\"s2\",kind=\"kv\"} 3\n",
            "underpin_shard_role{node=\"n1\",shard=\"s2\",kind=\"kv\",role=\"leader\"} 1\n",
        ] {
            assert!(page.contains(line), "{line} is missing in\n{page}");
        }
        let types = page.lines().filter(|line| line.starts_with("# TYPE ")).count();
        let mut names: Vec<&str> = page
            .lines()
            .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next())
            .collect();
        names.dedup();
        assert_eq!(names.len(), types, "a metric is described twice");
    }
}
