//! Reading and changing configurations. Those of topics and share groups can be changed, and a
//! broker's only read.

use super::Call;
use super::admin::update;
use super::shares::check_group;
use crate::errors::Refusal;
use crate::wire::*;
use std::collections::BTreeSet;
use topics::queue::Queues;
use topics::{CONFIG_KEYS, Config, ConfigKey, ConfigKind, Error, Topic};

// Kinds of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

// Where a value comes from.
const SET_FOR_TOPIC: i8 = 1;
const SET_FOR_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
const SET_FOR_GROUP: i8 = 8;

/// The only key of a group.
const START: &str = "share.auto.offset.reset";

// Types of values.
const STRING: i8 = 2;
const LONG: i8 = 5;
const DOUBLE: i8 = 6;
const LIST: i8 = 7;

// Operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub async fn describe(call: &Call, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let (mut resources, mut seen) = (Vec::new(), BTreeSet::new());
    for ConfigQuery { kind, name, keys } in request.resources {
        if !seen.insert((kind, name.clone())) {
            continue;
        }
        let is_own = |name: &str| name.is_empty() || name.parse::<u16>().is_ok();
        let mut found = match kind {
            TOPIC => topic_configs(call, &name, request.with_documentation).await,
            GROUP => group_configs(call, &name).await,
            BROKER if is_own(&name) => Ok(broker_configs(call)),
            _ => Err(Refusal::new(
                Code::INVALID_REQUEST,
                "only topics, groups and brokers have configurations",
            )),
        };
        let mut configs = found.as_mut().map(std::mem::take).unwrap_or_default();
        configs.retain(|config| {
            keys.as_ref().is_none_or(|keys| keys.is_empty() || keys.contains(&config.name))
        });
        let Refusal { error, message } = Refusal::of(found);
        resources.push(DescribedResource { error, message, kind, name, configs });
    }
    DescribeConfigsResponse { resources, throttle_ms: 0 }
}

/// AlterConfigs, which returns the keys that it does not name to their defaults.
pub async fn replace(call: &Call, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let mut resources = Vec::new();
    for ResourceConfigs { kind, name, configs } in request.resources {
        let replace = |topic: &mut Topic| config_of(&configs).map(|config| topic.config = config);
        resources.push(alter(call, kind, name, request.validate_only, &replace).await);
    }
    AlterConfigsResponse { resources, throttle_ms: 0 }
}

/// IncrementalAlterConfigs.
pub async fn change(call: &Call, request: IncrementalAlterConfigsRequest) -> AlterConfigsResponse {
    let mut resources = Vec::new();
    for ResourceChanges { kind, name, changes } in request.resources {
        if kind == GROUP {
            let changed = change_group(call, &name, &changes, request.validate_only).await;
            let Refusal { error, message } = Refusal::of(changed);
            resources.push(AlteredResource { error, message, kind, name });
            continue;
        }
        let change =
            |topic: &mut Topic| changes.iter().try_for_each(|one| apply(&mut topic.config, one));
        resources.push(alter(call, kind, name, request.validate_only, &change).await);
    }
    AlterConfigsResponse { resources, throttle_ms: 0 }
}

pub(super) fn config_of(values: &[ConfigValue]) -> topics::Result<Config> {
    let mut config = Config::default();
    values.iter().try_for_each(|one| config.set(&one.name, one.value.as_deref()))?;
    Ok(config)
}

pub(super) fn source_of(config: &Config, key: &ConfigKey) -> i8 {
    if config.explicit(key.name).is_some() { SET_FOR_TOPIC } else { DEFAULT }
}

async fn alter(
    call: &Call,
    kind: i8,
    name: String,
    validate_only: bool,
    change: &(dyn Fn(&mut Topic) -> topics::Result<()> + Sync),
) -> AlteredResource {
    let Refusal { error, message } = match kind {
        TOPIC => Refusal::of(update(call, &name, validate_only, change).await),
        _ => Refusal::new(
            Code::INVALID_REQUEST,
            "only topics can be configured here; use the section [kafka] of the configuration file",
        ),
    };
    AlteredResource { error, message, kind, name }
}

async fn change_group(
    call: &Call,
    group: &str,
    changes: &[ConfigChange],
    validate_only: bool,
) -> Result<(), Refusal> {
    check_group(call, group)?;
    let mut last = None;
    for ConfigChange { name, operation, value } in changes {
        last = Some(match (name.as_str(), *operation, value) {
            (START, SET, Some(value)) => Queues::check_start(value).map(|()| Some(&value[..]))?,
            (START, DELETE, _) => None,
            _ => {
                let why = format!("of a group's configuration, only {START} can be set or deleted");
                return Err(Refusal::new(Code::INVALID_CONFIG, why));
            }
        });
    }
    match last.filter(|_| !validate_only) {
        Some(start) => Ok(call.broker.queues.set_start(group, start).await?),
        None => Ok(()),
    }
}

async fn group_configs(call: &Call, group: &str) -> Result<Vec<DescribedConfig>, Refusal> {
    check_group(call, group)?;
    let start = call.broker.queues.start(group).await?;
    Ok(vec![DescribedConfig {
        name: START.into(),
        source: if start.is_some() { SET_FOR_GROUP } else { DEFAULT },
        value: start.unwrap_or_else(|| "earliest".into()),
        kind: STRING,
        ..default()
    }])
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
            let others = config.get(name).split(',').filter(|item| !named.contains(item));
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
    call.see(name)?;
    let config = &call.broker.topics.catalog().get(name).await?.config;
    let describe = |key: &ConfigKey| DescribedConfig {
        name: key.name.into(),
        value: config.get(key.name).into(),
        source: source_of(config, key),
        kind: match key.kind {
            ConfigKind::Number(_) => LONG,
            ConfigKind::Ratio => DOUBLE,
            ConfigKind::Choice(_) => STRING,
            ConfigKind::List(_) => LIST,
        },
        documentation: with_documentation.then(|| key.about.into()),
        ..default()
    };
    Ok(CONFIG_KEYS.iter().map(describe).collect())
}

/// What tools and stream frameworks ask a broker.
fn broker_configs(call: &Call) -> Vec<DescribedConfig> {
    let (options, defaults) = (&call.broker.options, Config::default());
    let configs = [
        ("auto.create.topics.enable", options.auto_create_topics.to_string()),
        ("delete.topic.enable", "true".into()),
        ("log.cleanup.policy", defaults.get("cleanup.policy").into()),
        ("log.retention.ms", defaults.get("retention.ms").into()),
        ("message.max.bytes", defaults.get("max.message.bytes").into()),
        ("num.partitions", options.partitions.to_string()),
        ("offsets.retention.minutes", (options.offsets_retention_ms / 60_000).to_string()),
    ];
    let describe = |(name, value): (&str, String)| DescribedConfig {
        name: name.into(),
        value,
        read_only: true,
        source: SET_FOR_BROKER,
        kind: STRING,
        ..default()
    };
    configs.map(describe).into()
}
