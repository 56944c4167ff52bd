//! The metrics of files on one node.

use crate::namespace::Namespace;
use axum::http::{Method, StatusCode};
use chunks::Store;
use kit::Context;
use kit::metrics::{Counter, Histogram};
use std::time::Duration;

/// How often the chunk store's numbers are copied into the gauges. This sends no request.
const REFRESH: Duration = Duration::from_secs(2);
/// How often one node reads the quotas.
const QUOTAS_REFRESH: Duration = Duration::from_secs(15);

/// The series that requests update.
pub struct Metrics {
    /// Reads and writes, each by outcome: ok, refused, failed.
    requests: [[Counter; 3]; 2],
    duration: Histogram,
    pub received: Counter,
    pub sent: Counter,
}

impl Metrics {
    /// Registers all series, and keeps those of the chunk store up to date.
    pub fn start(context: &Context, store: &Store) -> Metrics {
        let registry = context.metrics();
        let requests = |kind| {
            ["ok", "refused", "failed"].map(|outcome| {
                let labels = [("kind", kind), ("outcome", outcome)];
                registry.counter("underpin_files_requests_total", "S3 requests.", &labels)
            })
        };
        let bytes = |direction| {
            let help = "Bytes of objects that clients uploaded and downloaded.";
            registry.counter("underpin_files_bytes_total", help, &[("direction", direction)])
        };
        let help = "Time from the head of an S3 request to the head of its answer.";
        follow_store(context, store.clone());
        Metrics {
            requests: ["read", "write"].map(requests),
            duration: registry.histogram("underpin_files_request_seconds", help, &[]),
            received: bytes("in"),
            sent: bytes("out"),
        }
    }

    /// Counts an answered request.
    pub fn answered(&self, method: &Method, status: StatusCode, took: Duration) {
        let outcome =
            usize::from(status.is_client_error()) + 2 * usize::from(status.is_server_error());
        self.requests[usize::from(!method.is_safe())][outcome].add(1);
        self.duration.observe(took);
    }
}

/// Lets the live node with the lowest number report the quotas.
pub fn follow_quotas(context: &Context, namespace: &Namespace) {
    let [limits, used] = [
        ("underpin_files_quota_bytes", "A bucket's quota. One node reports it."),
        (
            "underpin_files_quota_used_bytes",
            "The bytes that count towards a bucket's quota. One node reports it.",
        ),
    ]
    .map(|(name, help)| context.metrics().gauge_set(name, help));
    let (context, namespace) = (context.clone(), namespace.clone());
    namespace.db.clone().spawn(async move {
        loop {
            namespace.db.sleep(QUOTAS_REFRESH).await;
            let first = context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
            let all = match first == Some(context.node()) {
                true => namespace.quotas().await.unwrap_or_default(),
                false => Vec::new(),
            };
            let named =
                |(name, quota, bytes): (String, _, _)| (([name.clone()], quota), ([name], bytes));
            let (quotas, bytes): (Vec<_>, Vec<_>) = all.into_iter().map(named).unzip();
            limits.replace(["bucket"], &quotas);
            used.replace(["bucket"], &bytes);
        }
    });
}

fn follow_store(context: &Context, store: Store) {
    let (registry, db, node) = (context.metrics(), context.database().clone(), context.node());
    let gauges = [
        ("underpin_files_volume_bytes", "The size of this node's volume files."),
        ("underpin_files_live_bytes", "Bytes in this node's volume files that are not garbage."),
        ("underpin_files_free_bytes", "Space for files on this node; 0 until files are used."),
        ("underpin_files_degraded_blobs", "Uploads in the cluster that lack some redundancy."),
        ("underpin_files_unavailable_blobs", "Uploads in the cluster that may be unreadable."),
        ("underpin_files_failed_disks", "This node's disks for files that cannot be used."),
        ("underpin_files_rebalancing", "1 while this node moves files between nodes or disks."),
    ];
    let counters = [
        ("underpin_files_damaged_fragments_total", "Damaged fragments that this node has found."),
        ("underpin_files_rebuilt_fragments_total", "Fragments that repair wrote on this node."),
        ("underpin_files_rebalanced_bytes_total", "Bytes that this node had moved between nodes."),
    ];
    let gauges = gauges.map(|(name, help)| registry.gauge(name, help, &[]));
    let counters = counters.map(|(name, help)| registry.counter(name, help, &[]));
    context.database().spawn(async move {
        loop {
            db.sleep(REFRESH).await;
            let statuses = store.statuses();
            let own = statuses.get(&node).copied().unwrap_or_default();
            let health = statuses.values().find_map(|status| status.health).unwrap_or_default();
            let (degraded, unavailable) = (health.degraded, health.unavailable);
            let values = [
                own.volume_bytes,
                own.live_bytes,
                own.free_bytes,
                degraded,
                unavailable,
                store.failed_disks(),
                own.is_rebalancing.into(),
            ];
            gauges.iter().zip(values).for_each(|(gauge, value)| gauge.set(value));
            let (damaged, rebuilt) = store.repairs();
            for (counter, total) in counters.iter().zip([damaged, rebuilt, store.moved_bytes()]) {
                counter.add(total.saturating_sub(counter.get()));
            }
        }
    });
}
