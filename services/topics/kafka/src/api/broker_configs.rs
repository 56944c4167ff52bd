//! The configuration of brokers. Its keys that can be changed are settings of the cluster, so a change
//! for one broker holds for all.

use super::Call;
use super::admin::replicas;
use super::membership::SESSION_TIMEOUTS_MS;
use crate::errors::Refusal;
use crate::frames::FRAME_BYTES_MAX;
use crate::transactions::TIMEOUT_MS_MAX;
use crate::wire::*;
use kit::settings::{self, Alias, Change, Entry, Origin, Protocol};
use topics::Config;

// Where a value comes from.
pub(super) const SET_FOR_CLUSTER: i8 = 3;
const SET_FOR_BROKER: i8 = 4;

/// The type of a value.
const STRING: i8 = 2;

/// What tools and stream frameworks ask a broker. Without an `id`, they ask for the defaults of all.
pub async fn describe(call: &Call, id: &str) -> Vec<DescribedConfig> {
    let described = |(name, value): (&str, String)| DescribedConfig {
        name: name.into(),
        value,
        read_only: true,
        source: SET_FOR_BROKER,
        kind: STRING,
        ..default()
    };
    let of_setting = |(entry, alias): (&Entry, &Alias)| {
        Some(DescribedConfig {
            read_only: entry.scope() == settings::Scope::Node,
            source: if entry.origin == Origin::Cluster { SET_FOR_CLUSTER } else { SET_FOR_BROKER },
            ..described((alias.name, alias.show(entry.value.as_ref()?)))
        })
    };
    let listeners = advertised_listeners(call, id).await.map(|it| ("advertised.listeners", it));
    let ids = ["broker.id", "node.id"].into_iter().filter(|_| !id.is_empty());
    let of_node = listeners.into_iter().chain(ids.map(|key| (key, id.to_owned())));
    let mut configs = Vec::from_iter(fixed(call).await.into_iter().chain(of_node).map(described));
    configs.extend(aliased(&call.broker.context.settings().all()).filter_map(of_setting));
    configs.sort_by(|one, other| one.name.cmp(&other.name));
    configs
}

/// Stores the named values, and removes those that are `None`. With `resets_others`, it also removes
/// the stored values of the keys that are not named.
pub async fn change(
    call: &Call,
    named: Vec<(String, Option<String>)>,
    resets_others: bool,
    validate_only: bool,
) -> Result<(), Refusal> {
    let context = &call.broker.context;
    let allowed = context.authorize_administrator(&call.caller, "change-setting").await;
    allowed.map_err(|why| Refusal::new(Code::CLUSTER_AUTHORIZATION_FAILED, why))?;
    let all = context.settings().all();
    let mut changes = Vec::new();
    for (name, value) in &named {
        let found = context.settings().aliased(Protocol::Kafka, name);
        let (entry, alias) = found.ok_or_else(|| unchangeable(name, &all))?;
        changes.push(Change::of_alias(&entry, alias, value.as_deref()).map_err(refusal)?);
    }
    for (entry, alias) in aliased(&all).filter(|(it, _)| resets_others && it.stored.is_some()) {
        if !named.iter().any(|(name, _)| name.eq_ignore_ascii_case(alias.name)) {
            changes.push(Change::of_alias(entry, alias, None).map_err(refusal)?);
        }
    }
    if validate_only || changes.is_empty() {
        return Ok(());
    }
    settings::change(context, Some(&call.caller), &changes).await.map_err(refusal)?;
    Ok(topics::defaults::adopt(context, &call.broker.topics).await?)
}

fn aliased(all: &[Entry]) -> impl Iterator<Item = (&Entry, &Alias)> {
    all.iter().flat_map(|entry| entry.aliases(Protocol::Kafka).map(move |alias| (entry, alias)))
}

fn unchangeable(name: &str, all: &[Entry]) -> Refusal {
    let key = match name {
        "listeners" => "listen.kafka",
        "advertised.listeners" => "listen.kafka_advertised",
        "broker.id" | "node.id" => "node.id",
        "log.dirs" => "node.data",
        _ => {
            let keys = Vec::from_iter(aliased(all).map(|(_, alias)| alias.name)).join(", ");
            return Refusal::invalid(format!("{name} cannot be changed; expected one of {keys}"));
        }
    };
    refusal(settings::Error::NeedsRestart(key.into()))
}

fn refusal(error: settings::Error) -> Refusal {
    let code = match error {
        settings::Error::Invalid(_) => Code::INVALID_CONFIG,
        settings::Error::NeedsRestart(_)
        | settings::Error::NotFinalized
        | settings::Error::Closed => Code::INVALID_REQUEST,
        settings::Error::Database(_) => Code::REQUEST_TIMED_OUT,
    };
    Refusal::new(code, error)
}

/// The keys that cannot be changed.
async fn fixed(call: &Call) -> Vec<(&'static str, String)> {
    let (settings, defaults) = (call.broker.context.settings(), Config::default());
    let of_topics = |key| defaults.get(key).to_owned();
    let replicas = replicas(call).await.to_string();
    let hours = |in_ms| {
        let (entry, alias) = settings.aliased(Protocol::Kafka, in_ms)?;
        let ms: i64 = alias.show(entry.value.as_ref()?).parse().ok()?;
        Some(if ms < 0 { ms } else { ms / 3_600_000 }.to_string())
    };
    let in_hours = [("log.retention.hours", "log.retention.ms"), ("log.roll.hours", "log.roll.ms")];
    let configs = [
        ("default.replication.factor", replicas.clone()),
        ("delete.topic.enable", "true".into()),
        ("group.coordinator.rebalance.protocols", "classic,consumer,share".into()),
        ("group.max.session.timeout.ms", SESSION_TIMEOUTS_MS.end().to_string()),
        ("group.min.session.timeout.ms", SESSION_TIMEOUTS_MS.start().to_string()),
        ("log.cleaner.enable", "true".into()),
        ("log.cleaner.max.compaction.lag.ms", of_topics("max.compaction.lag.ms")),
        ("log.cleaner.min.cleanable.ratio", of_topics("min.cleanable.dirty.ratio")),
        ("log.cleaner.min.compaction.lag.ms", of_topics("min.compaction.lag.ms")),
        ("log.cleanup.policy", of_topics("cleanup.policy")),
        ("log.dirs", "segments".into()),
        ("log.message.timestamp.type", of_topics("message.timestamp.type")),
        ("min.insync.replicas", of_topics("min.insync.replicas")),
        ("offsets.topic.replication.factor", replicas.clone()),
        ("process.roles", "broker,controller".into()),
        ("socket.request.max.bytes", FRAME_BYTES_MAX.to_string()),
        ("transaction.max.timeout.ms", TIMEOUT_MS_MAX.to_string()),
        ("transaction.state.log.replication.factor", replicas),
        ("unclean.leader.election.enable", "false".into()),
    ];
    let in_hours = in_hours.into_iter().filter_map(|(name, in_ms)| Some((name, hours(in_ms)?)));
    configs.into_iter().chain(in_hours).collect()
}

/// The addresses that Metadata gives for a broker, without and with TLS.
async fn advertised_listeners(call: &Call, id: &str) -> Option<String> {
    let nodes = call.broker.context.nodes().await;
    let node = nodes.iter().find(|node| id.parse() == Ok(node.id))?;
    let both = [("PLAINTEXT", &node.listeners), ("SSL", &node.tls_listeners)].into_iter();
    let urls =
        both.filter_map(|(name, of)| Some(format!("{name}://{}", of.get(crate::LISTENER.name)?)));
    Some(Vec::from_iter(urls).join(","))
}
