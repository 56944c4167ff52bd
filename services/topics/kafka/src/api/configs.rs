//! Reading and changing the configurations of topics, groups and brokers.

use super::admin::{replicas, update};
use super::membership::SESSION_TIMEOUTS_MS;
use super::{Call, all, broker_settings, group_settings, in_order, repeated};
use crate::errors::Refusal;
use crate::frames::FRAME_BYTES_MAX;
use crate::permissions::{CONFIGURE, SEE_CONFIGS};
use crate::transactions::TIMEOUT_MS_MAX;
use crate::wire::*;
use futures_util::FutureExt;
use kit::settings::{Alias, Entry, Origin, Protocol, Scope};
use std::collections::BTreeSet;
use topics::{
    CONFIG_KEYS, Config, ConfigKey, ConfigKind, Error, IMPORT_KEYS, REPLICAS, REPLICATION_FACTOR,
    Topic,
};

// Kinds of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

// Where a value comes from.
const SET_FOR_TOPIC: i8 = 1;
const SET_FOR_CLUSTER: i8 = 3;
const SET_FOR_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
const SET_FOR_GROUP: i8 = 8;

// Types of values.
const BOOLEAN: i8 = 1;
const STRING: i8 = 2;
const INT: i8 = 3;
const LONG: i8 = 5;
const DOUBLE: i8 = 6;
const LIST: i8 = 7;

// Operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

const OTHER_RESOURCE: &str = "only topics, groups and brokers have configurations";

pub async fn describe(call: &Call, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let (mut resources, mut seen) = (Vec::new(), BTreeSet::new());
    for ConfigQuery { kind, name, keys } in request.resources {
        if !seen.insert((kind, name.clone())) {
            continue;
        }
        let mut found = match kind {
            TOPIC => topic_configs(call, &name, request.with_documentation).await,
            GROUP => group_configs(call, &name).await,
            BROKER if is_broker(&name) => Ok(broker_configs(call, &name).await),
            _ => Err(Refusal::invalid(OTHER_RESOURCE)),
        };
        let mut configs = found.as_mut().map(std::mem::take).unwrap_or_default();
        configs.retain(|config| {
            keys.as_ref().is_none_or(|keys| keys.is_empty() || keys.contains(&config.name))
        });
        for config in configs.iter_mut().filter(|_| request.with_synonyms) {
            let (name, value) = (config.name.clone(), config.value.clone());
            config.synonyms = vec![ConfigSynonym { name, value, source: config.source }];
        }
        let Refusal { error, message } = Refusal::of(found);
        resources.push(DescribedResource { error, message, kind, name, configs });
    }
    DescribeConfigsResponse { resources, throttle_ms: 0 }
}

/// AlterConfigs, which returns the keys that it does not name to their defaults.
pub async fn replace(call: &Call, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let set = |ConfigValue { name, value }| ConfigChange { name, operation: SET, value };
    let resources = request.resources.into_iter().map(|ResourceConfigs { kind, name, configs }| {
        ResourceChanges { kind, name, changes: configs.into_iter().map(set).collect() }
    });
    alter_all(call, &Vec::from_iter(resources), true, request.validate_only).await
}

/// IncrementalAlterConfigs.
pub async fn change(call: &Call, request: IncrementalAlterConfigsRequest) -> AlterConfigsResponse {
    alter_all(call, &request.resources, false, request.validate_only).await
}

pub(super) fn config_of(values: &[ConfigValue]) -> topics::Result<Config> {
    let mut config = Config::default();
    for ConfigValue { name, value } in values {
        let null = || Error::InvalidConfig(format!("{name} is null, expected a value"));
        config.set(name, Some(value.as_deref().ok_or_else(null)?))?;
    }
    Ok(config)
}

/// The keys of a topic, without the state of an import. Tools would copy that to other clusters.
pub(super) fn shown_keys() -> impl Iterator<Item = &'static ConfigKey> {
    CONFIG_KEYS.iter().filter(|key| !IMPORT_KEYS.contains(&key.name))
}

/// Most topics are created with the usual factor. If that counted as a topic's own setting, tools
/// would remove it as unknown, or copy it to a Kafka that refuses it.
pub(super) fn source_of(config: &Config, key: &ConfigKey) -> i8 {
    let is_usual_factor =
        key.name == REPLICATION_FACTOR && config.replicas().map(u64::from) == Some(REPLICAS);
    match (config.explicit(key.name), config.inherited(key.name)) {
        (Some(_), _) if !is_usual_factor => SET_FOR_TOPIC,
        (_, Some(_)) => SET_FOR_CLUSTER,
        _ => DEFAULT,
    }
}

/// An empty name stands for all brokers.
fn is_broker(name: &str) -> bool {
    name.is_empty() || name.parse::<u16>().is_ok()
}

async fn alter_all(
    call: &Call,
    resources: &[ResourceChanges],
    replaces: bool,
    validate_only: bool,
) -> AlterConfigsResponse {
    let work = resources.iter().map(|one| {
        let alter = async move {
            let Refusal { error, message } =
                Refusal::of(alter(call, one, replaces, validate_only).await);
            AlteredResource { error, message, kind: one.kind, name: one.name.clone() }
        };
        alter.boxed()
    });
    // The changes of one resource take effect in their order.
    let resources = match repeated(resources.iter().map(|one| (one.kind, &one.name))).is_empty() {
        true => all(work).await,
        false => in_order(work).await,
    };
    AlterConfigsResponse { resources, throttle_ms: 0 }
}

async fn alter(
    call: &Call,
    ResourceChanges { kind, name, changes }: &ResourceChanges,
    replaces: bool,
    validate_only: bool,
) -> Result<(), Refusal> {
    if let Some(null) = changes.iter().find(|one| one.operation != DELETE && one.value.is_none()) {
        return Err(Refusal::invalid(format!("{} is null, expected a value", null.name)));
    }
    match *kind {
        TOPIC => {
            let change = |topic: &mut Topic| {
                if replaces {
                    // In Kafka, the factor is no part of a topic's configuration.
                    let mut keys = shown_keys().filter(|key| key.name != REPLICATION_FACTOR);
                    keys.try_for_each(|key| topic.config.set(key.name, None))?;
                }
                changes.iter().try_for_each(|one| apply(&mut topic.config, one))
            };
            update(call, &CONFIGURE, name, validate_only, &change).await
        }
        GROUP => {
            let named = plain(changes, "a group")?;
            let others = group_settings::names().filter(|_| replaces).map(|key| (key.into(), None));
            group_settings::change(call, name, others.chain(named).collect(), validate_only).await
        }
        BROKER if is_broker(name) => {
            // In Kafka, a request for one broker leaves the defaults of all alone.
            let resets_others = replaces && name.is_empty();
            let named = plain(changes, "a broker")?;
            let (context, caller) = (&call.broker.context, &call.caller);
            let changes = broker_settings::check(context, caller, named, resets_others).await?;
            if validate_only || changes.is_empty() {
                return Ok(());
            }
            broker_settings::store(context, caller, &call.broker.topics, &changes).await
        }
        _ => Err(Refusal::invalid(OTHER_RESOURCE)),
    }
}

/// The keys with their new values, for a resource that has no lists.
fn plain(changes: &[ConfigChange], owner: &str) -> Result<Vec<(String, Option<String>)>, Refusal> {
    let named = |one: &ConfigChange| match one.operation {
        SET => Ok((one.name.clone(), one.value.clone())),
        DELETE => Ok((one.name.clone(), None)),
        _ => Err(Refusal::new(Code::INVALID_CONFIG, format!("no setting of {owner} is a list"))),
    };
    changes.iter().map(named).collect()
}

async fn group_configs(call: &Call, group: &str) -> Result<Vec<DescribedConfig>, Refusal> {
    let describe = |(name, value, is_set): (&str, String, bool)| DescribedConfig {
        name: name.into(),
        source: if is_set { SET_FOR_GROUP } else { DEFAULT },
        kind: if value.parse::<u32>().is_ok() { INT } else { STRING },
        value,
        ..default()
    };
    Ok(group_settings::describe(call, group).await?.into_iter().map(describe).collect())
}

fn apply(
    config: &mut Config,
    ConfigChange { name, operation, value }: &ConfigChange,
) -> topics::Result<()> {
    let is_list = matches!(ConfigKey::named(name)?.kind, ConfigKind::List(_));
    match (*operation, value) {
        (SET, Some(value)) => config.set(name, Some(value)),
        (DELETE, _) => config.set(name, None),
        (APPEND | SUBTRACT, Some(value)) if is_list => {
            let named = Vec::from_iter(value.split(',').map(str::trim));
            let others =
                config.get(name).split(',').filter(|it| !it.is_empty() && !named.contains(it));
            let added = named.iter().copied().filter(|_| *operation == APPEND);
            let list = Vec::from_iter(others.chain(added)).join(",");
            config.set(name, Some(&list))
        }
        _ => {
            Err(Error::InvalidConfig(format!("the operation {operation} does not apply to {name}")))
        }
    }
}

async fn topic_configs(
    call: &Call,
    name: &str,
    with_documentation: bool,
) -> Result<Vec<DescribedConfig>, Refusal> {
    call.authorize(&SEE_CONFIGS, name)?;
    let topic = call.broker.topics.catalog().get(name).await?;
    let describe = |key: &ConfigKey| DescribedConfig {
        name: key.name.into(),
        value: topic.setting(key.name).into(),
        source: source_of(&topic.config, key),
        kind: match key.kind {
            ConfigKind::Number(_) => LONG,
            ConfigKind::Ratio => DOUBLE,
            ConfigKind::Choice(["true", "false"]) => BOOLEAN,
            ConfigKind::Choice(_) | ConfigKind::Text => STRING,
            ConfigKind::List(_) => LIST,
        },
        documentation: with_documentation.then(|| key.about.into()),
        ..default()
    };
    Ok(shown_keys().map(describe).collect())
}

/// What tools and stream frameworks ask a broker. Without an `id`, they ask for the defaults of all.
async fn broker_configs(call: &Call, id: &str) -> Vec<DescribedConfig> {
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
            read_only: entry.scope() == Scope::Node,
            source: if entry.origin == Origin::Cluster { SET_FOR_CLUSTER } else { SET_FOR_BROKER },
            ..described((alias.name, alias.show(entry.value.as_ref()?)))
        })
    };
    let listeners = advertised_listeners(call, id).await.map(|it| ("advertised.listeners", it));
    let fixed = fixed(call).await;
    let ids = ["broker.id", "node.id"].into_iter().filter(|_| !id.is_empty());
    let of_node = listeners.into_iter().chain(ids.map(|key| (key, id.to_owned())));
    let mut configs = Vec::from_iter(fixed.into_iter().chain(of_node).map(described));
    let settings = call.broker.context.settings().all();
    configs.extend(broker_settings::aliased(&settings).filter_map(of_setting));
    configs.sort_by(|one, other| one.name.cmp(&other.name));
    configs
}

/// The keys of a broker that cannot be changed.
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
