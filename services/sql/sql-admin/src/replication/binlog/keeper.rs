//! Drops the oldest transactions when the binlog must shrink, and reports what that costs.

use super::nodes::{self, Findings, Inbox, Shortened};
use super::room::Cuts;
use super::survey::{Reader, State, Survey, Who};
use kit::cli::units::{duration, size};
use kit::metrics::{Counter, GaugeSet, Registry};
use kit::resources::tasks::supervise;
use sql_engine::engine::Engine;
use sql_engine::settings::SERVES_BACKUP;
use sql_query::store_error;
use sql_replication::source::replicas;
use sql_types::Result;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);
/// The limit spares for so long what a reader needs, so a burst costs no reader that keeps up.
const GRACE: Duration = Duration::from_secs(600);
/// How long the status tells that transactions were dropped for lack of space.
const SHORTENED_SHOWN_FOR: Duration = Duration::from_secs(3600);
/// A lost replica is forgotten when it has been away this much longer than the retention.
const LOST_SHOWN_FOR: Duration = Duration::from_secs(86_400);
/// Some tools draw a new server id at each start, so only the most recent replicas are remembered.
const REPLICAS_MAX: usize = 100;

/// Starts this node's keeper, which works while the transaction manager runs here.
pub fn start(engine: &Arc<Engine>) {
    if engine.context.settings().is_set(SERVES_BACKUP) {
        return;
    }
    let (own, inbox) = (Arc::clone(engine), Inbox::open(&engine.context));
    let metrics = Metrics::new(engine.context.metrics());
    engine.store.database().spawn(supervise("sql-binlog", move || {
        let (engine, inbox, metrics) = (Arc::clone(&own), Arc::clone(&inbox), metrics.clone());
        Keeper { engine, inbox, metrics, cuts: Cuts::default(), logged: BTreeMap::new() }.run()
    }));
}

struct Keeper {
    engine: Arc<Engine>,
    inbox: Arc<Inbox>,
    metrics: Metrics,
    cuts: Cuts,
    /// The state of each reader, as the log has it.
    logged: BTreeMap<String, State>,
}

#[derive(Clone)]
struct Metrics {
    bytes: GaugeSet,
    capacity: GaugeSet,
    age: GaugeSet,
    lag: GaugeSet,
    risk: GaugeSet,
    dropped_for_limit: Counter,
    dropped_for_disks: Counter,
}

impl Keeper {
    async fn run(mut self) {
        loop {
            self.engine.store.database().sleep(PERIOD).await;
            // Until the stored settings are read, a file's limit may be lower than the cluster's.
            if !self.engine.store.is_manager() || !self.engine.context.settings().are_read() {
                self.metrics.set(None);
            } else if let Err(error) = self.round().await {
                tracing::debug!(%error, "the binlog is looked at later");
            }
        }
    }

    async fn round(&mut self) -> Result<()> {
        let engine = Arc::clone(&self.engine);
        let Some(mut survey) = Survey::take_if_used(&engine).await? else { return Ok(()) };
        let before = self.inbox.findings();
        let mut shortened = before.shortened.filter(|it| survey.now < it.at + SHORTENED_SHOWN_FOR);
        if self.keep_limit(&survey).await? {
            survey = Survey::take(&engine).await?;
        }
        if let Some(node) = self.make_room(&survey).await? {
            shortened = Some(Shortened { at: survey.now, node });
            survey = Survey::take(&engine).await?;
        }
        self.metrics.set(Some(&survey));
        self.log_changes(&survey);
        let of_readers = survey.readers.iter().filter_map(|it| problem_of(&survey, it));
        let problems =
            shortened.map(|it| problem_of_disks(&survey, it)).into_iter().chain(of_readers);
        let findings = Findings { problems: problems.collect(), shortened };
        if !findings.problems.is_empty() || !before.problems.is_empty() {
            nodes::tell(&engine.context, &findings).await;
        }
        for server_id in outdated_replicas(&survey) {
            replicas::forget(engine.store.database(), server_id).await?;
        }
        Ok(())
    }

    /// Returns whether it has dropped anything.
    async fn keep_limit(&self, survey: &Survey) -> Result<bool> {
        let (store, extent) = (&self.engine.store, &survey.extent);
        let Some(limit) = survey.bytes_max.filter(|it| extent.bytes() > *it) else {
            return Ok(false);
        };
        let mut first = extent.last_bytes(store, limit - limit / 16).await?;
        if let Some(needed) = survey.intact_readers().map(|it| it.next).min() {
            let recent = store.find_in_feed(|it| it.is_since(survey.now.saturating_sub(GRACE)));
            first = first.min(needed.max(recent.await.map_err(store_error)?.sequence));
        }
        let dropped = self.drop_before(survey, first).await?;
        self.metrics.dropped_for_limit.add(dropped);
        Ok(dropped > 0)
    }

    /// Returns the node for whose disk it has dropped something.
    async fn make_room(&mut self, survey: &Survey) -> Result<Option<u64>> {
        let (engine, bytes) = (Arc::clone(&self.engine), survey.extent.bytes());
        let Some(room) = survey.room else { return Ok(None) };
        let due = self.cuts.due(&room, survey.extent.end.offset, engine.store.database().now());
        if due == 0 || bytes <= room.harmless {
            return Ok(None);
        }
        let kept = bytes.saturating_sub(due).max(room.harmless);
        let first = survey.extent.last_bytes(&engine.store, kept).await?;
        let spared = survey.intact_readers().filter(|_| !room.is_critical).map(|it| it.next);
        let dropped = self.drop_before(survey, spared.fold(first, u64::min)).await?;
        if dropped == 0 {
            return Ok(None);
        }
        tracing::warn!(
            "the disk of n{} is about to be full, so the binlog has dropped its oldest {}",
            room.node,
            size(dropped)
        );
        self.cuts.note(dropped);
        self.metrics.dropped_for_disks.add(dropped);
        sql_engine::purge::request(&engine.context).await;
        Ok(Some(room.node))
    }

    /// Returns the bytes that are gone.
    async fn drop_before(&self, survey: &Survey, first: u64) -> Result<u64> {
        let (store, extent) = (&self.engine.store, &survey.extent);
        let place = extent.place(store, first).await?;
        let Some(place) = place.filter(|it| it.sequence > extent.first.sequence) else {
            return Ok(0);
        };
        store.trim_feed(place.sequence).await.map_err(store_error)?;
        for who in survey.losers(first) {
            tracing::warn!("the binlog has dropped transactions that {who} has not read");
        }
        Ok(extent.bytes() - extent.bytes_from(&place))
    }

    fn log_changes(&mut self, survey: &Survey) {
        let before = std::mem::take(&mut self.logged);
        for reader in &survey.readers {
            let (who, state) = (reader.who.to_string(), survey.state(reader));
            if before.get(&who) != Some(&state)
                && let Some([what, help]) = problem_of(survey, reader)
            {
                tracing::warn!("{what}; {help}");
            }
            self.logged.insert(who, state);
        }
    }
}

fn problem_of_disks(survey: &Survey, Shortened { at, node }: Shortened) -> [String; 2] {
    let [ago, kept] = [survey.now.saturating_sub(at), survey.age(&survey.extent.first)]
        .map(|it| duration(it.as_millis() as u64));
    let what = format!(
        "the binlog dropped its oldest part {ago} ago, because the disk of n{node} was about to be \
         full; it has the last {kept}"
    );
    let help = "enlarge the disks or delete data, or set sql.binlog_bytes_max to what they can \
                hold: underpin usage";
    [what, help.into()]
}

fn problem_of(survey: &Survey, reader: &Reader) -> Option<[String; 2]> {
    let who = &reader.who;
    let (renewal, removal) = match who {
        Who::Replica(it) => ("copy its data again", format!("DROP BINLOG READER {}", it.server_id)),
        Who::Changefeed(topic) => ("create it again", format!("DROP CHANGEFEED '{topic}'")),
        Who::Archive => ("start the archiver", "underpin archive forget".into()),
    };
    let (what, remedy) = match (survey.state(reader), &reader.place) {
        (State::Safe, _) => return None,
        (_, None) => (format!("the binlog has dropped transactions that {who} needs"), renewal),
        (_, Some(place)) => {
            let what = format!(
                "the binlog may soon drop transactions that {who} needs: it is {} and {} behind, \
                 which is {} % of what the binlog keeps",
                duration(survey.age(place).as_millis() as u64),
                size(survey.extent.bytes_from(place)),
                survey.risk_percent(reader)
            );
            (what, "let it catch up, or give the binlog more time and room")
        }
    };
    Some([what, format!("{remedy}. If it is no longer wanted: {removal}")])
}

/// The server ids of the replicas that are no longer worth a record.
fn outdated_replicas(survey: &Survey) -> Vec<u32> {
    let mut known = Vec::from_iter(survey.readers.iter().filter_map(|reader| match &reader.who {
        Who::Replica(record) => Some((record, reader.place.is_none())),
        Who::Changefeed(_) | Who::Archive => None,
    }));
    known.sort_by_key(|(record, _)| Reverse(record.seen));
    let mut outdated = survey.former_replicas.clone();
    for (rank, (record, is_lost)) in known.into_iter().enumerate() {
        let has_left = survey.now > record.seen + survey.retention + LOST_SHOWN_FOR;
        outdated.extend((is_lost && has_left || rank >= REPLICAS_MAX).then_some(record.server_id));
    }
    outdated
}

impl Metrics {
    fn new(registry: &Registry) -> Metrics {
        let dropped = |labels| {
            let help = "Bytes that the binlog has dropped before their time, by the reason.";
            registry.counter("underpin_sql_binlog_dropped_bytes_total", help, labels)
        };
        Metrics {
            bytes: registry.gauge_set(
                "underpin_sql_binlog_bytes",
                "The size of the binlog's events. One node reports it.",
            ),
            capacity: registry.gauge_set(
                "underpin_sql_binlog_capacity_bytes",
                "The size from which on the binlog is shortened, for its limit or for the disks.",
            ),
            age: registry.gauge_set(
                "underpin_sql_binlog_age_seconds",
                "How long ago the oldest transaction of the binlog has committed.",
            ),
            lag: registry.gauge_set(
                "underpin_sql_binlog_reader_lag_bytes",
                "How much of the binlog a replica, a changefeed or the archive has yet to read.",
            ),
            risk: registry.gauge_set(
                "underpin_sql_binlog_reader_risk_percent",
                "How much of the binlog's retention or capacity a reader is behind. At 100, the \
                 binlog has dropped what it needs.",
            ),
            dropped_for_limit: dropped(&[("reason", "limit")]),
            dropped_for_disks: dropped(&[("reason", "disk")]),
        }
    }

    /// Without a survey, this node reports no gauges.
    fn set(&self, survey: Option<&Survey>) {
        let one = |gauge: &GaugeSet, value: fn(&Survey) -> Option<u64>| {
            gauge.replace([], &Vec::from_iter(survey.and_then(value).map(|it| ([], it))));
        };
        one(&self.bytes, |it| Some(it.extent.bytes()));
        one(&self.capacity, Survey::capacity);
        one(&self.age, |it| Some(it.age(&it.extent.first).as_secs()));
        let (mut lags, mut risks) = (Vec::new(), Vec::new());
        if let Some(survey) = survey {
            for reader in &survey.readers {
                let labels = [reader.who.kind().to_owned(), reader.who.name()];
                lags.extend(reader.place.map(|it| (labels.clone(), survey.extent.bytes_from(&it))));
                risks.push((labels, survey.risk_percent(reader)));
            }
        }
        self.lag.replace(["kind", "name"], &lags);
        self.risk.replace(["kind", "name"], &risks);
    }
}
