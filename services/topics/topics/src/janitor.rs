//! Work on topics that no client asks for. All of it is safe on several nodes at once, so it needs
//! no election. Each node compacts the logs that it leads, and the live node with the lowest number
//! does the rest.

use crate::compaction;
use crate::lag::Survey;
use crate::lag_history::LagHistory;
use crate::queue::Queues;
use crate::{Result, Topics, purge, quota};
use kit::Context;
use kit::metrics::{Gauge, GaugeSet, Registry};
use kit::resources::tasks::supervise;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The pause between two rounds.
pub(crate) const PAUSE: Duration = Duration::from_secs(15);
/// A cluster without logs has little to tidy, and reads the catalog only once in this many rounds.
const IDLE_ROUNDS: u64 = 20;
/// The most pairs of a group and a topic whose lag is reported. Those with the most lag come first.
const LAG_SERIES_MAX: usize = 1_000;

/// The metrics of lag. Only the node that tidies reports any.
#[derive(Clone)]
pub struct LagMetrics {
    by_group: GaugeSet,
    largest: Gauge,
    by_queue: GaugeSet,
    history: LagHistory,
}

/// The quotas, and the bytes that count towards them. Only the node that tidies reports any.
#[derive(Clone)]
struct QuotaMetrics([GaugeSet; 2]);

pub fn start(context: &Context, topics: &Topics, history: &LagHistory) {
    let db = context.database();
    let (node, compacted) = (context.node(), topics.clone());
    let metrics =
        (LagMetrics::new(context.metrics(), history), QuotaMetrics::new(context.metrics()));
    let (context, topics) = (context.clone(), topics.clone());
    let tidy = move || keep_tidy(context.clone(), topics.clone(), metrics.clone());
    db.spawn(supervise("topics-tidying", tidy));
    db.spawn(supervise("topics-compaction", move || keep_compact(node, compacted.clone())));
}

async fn keep_tidy(
    context: Context,
    topics: Topics,
    (metrics, quotas): (LagMetrics, QuotaMetrics),
) {
    for round in 1..=u64::MAX {
        context.database().sleep(PAUSE).await;
        let has_logs = context.database().list_logs(None).await.is_ok_and(|logs| !logs.is_empty());
        let first = context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
        if first != Some(context.node()) || !(has_logs || round.is_multiple_of(IDLE_ROUNDS)) {
            metrics.report(&[]);
            metrics.report_queues(&[]);
            quotas.report(Default::default());
            continue;
        }
        for error in [
            tidy(&topics).await,
            quotas.measure(&topics).await,
            metrics.measure(&topics).await,
            metrics.measure_queues(&topics).await,
        ]
        .into_iter()
        .filter_map(Result::err)
        {
            tracing::debug!(%error, "could not tidy the topics or measure them");
        }
    }
}

async fn keep_compact(node: u64, topics: Topics) {
    loop {
        topics.database().sleep(PAUSE).await;
        let logs = topics.database().list_logs(None).await.unwrap_or_default();
        let led = Vec::from_iter(
            logs.into_iter().filter(|log| log.leader == Some(node)).map(|at| at.log),
        );
        if led.is_empty() {
            continue;
        }
        let all = topics.catalog().list().await.unwrap_or_default();
        let compacted = all.iter().filter(|topic| topic.config.is_compacted());
        for partition in Vec::from_iter(compacted.flat_map(|topic| topics.partitions(topic))) {
            if led.binary_search(&partition.id()).is_ok()
                && let Err(error) = compaction::compact(&topics, &partition).await
            {
                let (topic, partition) = (&partition.topic().name, partition.index());
                tracing::info!(topic, partition, %error, "a pass of compaction was interrupted");
            }
        }
    }
}

/// Finishes the creations, changes and deletions that were interrupted.
async fn tidy(topics: &Topics) -> Result<()> {
    purge::settled(topics).await?;
    let catalog = topics.catalog();
    for topic in catalog.list().await?.iter().filter(|topic| topic.pending) {
        catalog.provision(&topic.name).await?;
    }
    Ok(())
}

impl LagMetrics {
    fn new(registry: &Registry, history: &LagHistory) -> LagMetrics {
        LagMetrics {
            history: history.clone(),
            by_group: registry.gauge_set(
                "underpin_topics_consumer_lag",
                "How far a consumer group is behind in a topic. One node reports it.",
            ),
            largest: registry.gauge(
                "underpin_topics_consumer_lag_max",
                "The largest lag of any consumer group in any topic. One node reports it.",
                &[],
            ),
            by_queue: registry.gauge_set(
                "underpin_topics_queue_backlog",
                "How many offsets of a topic a share group or a group of RocketMQ has not reached. \
                 One node reports it.",
            ),
        }
    }

    async fn measure(&self, topics: &Topics) -> Result<()> {
        let (groups, mut lags) = (topics.groups().list().await?, BTreeMap::new());
        if !groups.is_empty() {
            let mut survey = Survey::new(topics).await?;
            for (name, group) in groups {
                for position in survey.positions(&name, &group).await? {
                    *lags.entry([name.clone(), position.topic.name.clone()]).or_default() +=
                        position.lag();
                }
            }
        }
        let mut lags = Vec::from_iter(lags);
        lags.sort_by_key(|(_, lag)| u64::MAX - lag);
        lags.truncate(LAG_SERIES_MAX);
        self.report(&lags);
        self.history.record(topics.now_ms().await?, &lags);
        Ok(())
    }

    async fn measure_queues(&self, topics: &Topics) -> Result<()> {
        let (queues, mut backlogs) = (Queues::new(topics), Vec::new());
        let read = BTreeSet::from_iter(queues.groups().await?.into_values().flatten());
        for topic in topics.catalog().list().await?.iter().filter(|it| read.contains(&it.id)) {
            let groups = queues.progress(topic).await?.into_iter();
            backlogs.extend(groups.map(|it| ([it.group, topic.name.clone()], it.backlog)));
        }
        backlogs.sort_by_key(|(_, backlog)| u64::MAX - backlog);
        backlogs.truncate(LAG_SERIES_MAX);
        self.report_queues(&backlogs);
        Ok(())
    }

    fn report_queues(&self, backlogs: &[([String; 2], u64)]) {
        self.by_queue.replace(["group", "topic"], backlogs);
    }

    /// The largest lag comes first.
    fn report(&self, lags: &[([String; 2], u64)]) {
        self.largest.set(lags.first().map_or(0, |(_, lag)| *lag));
        self.by_group.replace(["group", "topic"], lags);
    }
}

impl QuotaMetrics {
    fn new(registry: &Registry) -> QuotaMetrics {
        QuotaMetrics([
            registry
                .gauge_set("underpin_topics_quota_bytes", "A topic's quota. One node reports it."),
            registry.gauge_set(
                "underpin_topics_quota_used_bytes",
                "The bytes that count towards a topic's quota. One node reports it.",
            ),
        ])
    }

    async fn measure(&self, topics: &Topics) -> Result<()> {
        let (mut limits, mut used) = (Vec::new(), Vec::new());
        for topic in topics.catalog().list_cached().await?.iter() {
            let named = |bytes| ([topic.name.clone()], bytes);
            limits.extend(topic.config.quota_bytes().map(named));
            used.extend(quota::used_bytes(topics, topic).await.map(named));
        }
        self.report([limits, used]);
        Ok(())
    }

    fn report(&self, values: [Vec<([String; 1], u64)>; 2]) {
        self.0.iter().zip(values).for_each(|(gauges, values)| gauges.replace(["topic"], &values));
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::{partition, record};
    use crate::{Offset, Offsets, SERVICE};
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn lag_and_quotas_are_reported_and_the_offsets_of_a_deleted_topic_go() {
        let (topics, partition) = partition(&[("quota.bytes", "9000")]).await;
        let context = kit::testing::context(&SERVICE, topics.database().clone());
        super::start(&context, &topics, &super::LagHistory::start(&context.peers()));
        partition.produce(&vec![record("k", "v", 0); 10]).await.unwrap();
        let offsets = Offsets::from([(partition.id(), Offset { offset: 3, ..Offset::default() })]);
        topics.groups().reset("a\"b\n", &offsets).await.unwrap();
        let none = Offsets::from([(partition.id(), Offset { offset: -1, ..Offset::default() })]);
        topics.groups().reset("stuck", &none).await.unwrap();
        tokio::time::sleep(Duration::from_secs(20)).await;
        let text = context.metrics().text(1);
        assert!(
            text.contains(r#"consumer_lag{group="a\"b\n",topic="orders",node="1"} 7"#),
            "{text}"
        );
        assert!(text.contains(r#"quota_bytes{topic="orders",node="1"} 9000"#), "{text}");
        assert!(text.contains(r#"quota_used_bytes{topic="orders",node="1"}"#), "{text}");
        assert!(text.contains(r#"lag{group="stuck",topic="orders",node="1"} 10"#), "{text}");
        assert!(text.contains(r#"consumer_lag_max{node="1"} 10"#), "{text}");

        topics.catalog().delete("orders", None).await.unwrap();
        tokio::time::sleep(Duration::from_secs(330)).await;
        assert!(!context.metrics().text(1).contains("orders"));
        assert_eq!(topics.groups().offsets("a\"b\n").await.unwrap(), Offsets::new());
    }
}
