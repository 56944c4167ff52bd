//! The settings that one group can have in place of the broker's.

use super::Call;
use crate::errors::Refusal;
use crate::permissions::{CONFIGURE_GROUP, SEE_GROUP_CONFIGS};
use crate::settings::Options;
use crate::wire::Code;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use topics::queue::{self, Queues};

/// It is stored apart from the others, since it holds in every protocol.
const START: &str = "share.auto.offset.reset";
const ISOLATION: (&str, &str) = ("share.isolation.level", "read_committed");
/// How long a connection uses a group's settings without reading them again.
const CACHE_LASTS: Duration = Duration::from_secs(5);

/// A setting that is a number.
pub struct Key {
    name: &'static str,
    range: RangeInclusive<u64>,
    default: fn(&Options) -> u64,
}

pub const CONSUMER_HEARTBEAT: Key = heartbeat("consumer.heartbeat.interval.ms");
pub const CONSUMER_SESSION: Key = session("consumer.session.timeout.ms");
pub const SHARE_HEARTBEAT: Key = heartbeat("share.heartbeat.interval.ms");
pub const SHARE_SESSION: Key = session("share.session.timeout.ms");
pub const LOCK: Key =
    Key { name: "share.record.lock.duration.ms", range: 1_000..=3_600_000, default: |_| 30_000 };
pub const DELIVERIES: Key =
    Key { name: "share.delivery.count.limit", range: 2..=25, default: |_| 5 };
const KEYS: &[Key] =
    &[CONSUMER_HEARTBEAT, CONSUMER_SESSION, SHARE_HEARTBEAT, SHARE_SESSION, LOCK, DELIVERIES];

const fn heartbeat(name: &'static str) -> Key {
    Key { name, range: 100..=15_000, default: |it| it.heartbeat_interval.as_millis() as u64 }
}

const fn session(name: &'static str) -> Key {
    Key { name, range: 1_000..=1_800_000, default: |it| it.session_timeout.as_millis() as u64 }
}

/// A group's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    set: BTreeMap<String, String>,
    options: Options,
}

/// The settings of the group that a connection has used last, with the time of reading them.
#[derive(Debug, Default)]
pub struct Cache(Option<(String, Duration, Settings)>);

impl Settings {
    async fn read(call: &Call, group: &str) -> topics::Result<Settings> {
        let set = call.broker.topics.groups().settings(group).await?;
        Ok(Settings { set, options: call.broker.options.get() })
    }

    pub fn get(&self, key: &Key) -> u64 {
        let set = self.set.get(key.name).and_then(|value| value.trim().parse().ok());
        set.unwrap_or_else(|| (key.default)(&self.options))
    }
}

impl Cache {
    pub async fn get(&mut self, call: &Call, group: &str) -> topics::Result<Settings> {
        let now = call.broker.db.now();
        match &self.0 {
            Some((name, read_at, known)) if name == group && now < *read_at + CACHE_LASTS => {
                Ok(known.clone())
            }
            _ => {
                Ok(self.0.insert((group.into(), now, Settings::read(call, group).await?)).2.clone())
            }
        }
    }
}

pub fn names() -> impl Iterator<Item = &'static str> {
    KEYS.iter().map(|key| key.name).chain([START, ISOLATION.0])
}

/// Each setting with its value, and whether that was set.
pub async fn describe(
    call: &Call,
    group: &str,
) -> Result<Vec<(&'static str, String, bool)>, Refusal> {
    call.authorize(&SEE_GROUP_CONFIGS, group)?;
    let settings = Settings::read(call, group).await?;
    let start = match queue::check_group(group) {
        Ok(()) => call.broker.queues.start(group).await?,
        Err(_) => None,
    };
    let usual = if call.broker.options.get().shares_begin_at_end { "latest" } else { "earliest" };
    let with = |name: &'static str, value: String| (name, value, settings.set.contains_key(name));
    let numbers = KEYS.iter().map(|key| with(key.name, settings.get(key).to_string()));
    let start = (START, start.clone().unwrap_or_else(|| usual.into()), start.is_some());
    Ok(numbers.chain([start, with(ISOLATION.0, ISOLATION.1.into())]).collect())
}

/// Sets some settings, and returns those without a value to their defaults.
pub async fn change(
    call: &Call,
    group: &str,
    mut changes: Vec<(String, Option<String>)>,
    validate_only: bool,
) -> Result<(), Refusal> {
    call.authorize(&CONFIGURE_GROUP, group)?;
    let mut after = Settings::read(call, group).await?;
    for (name, value) in &changes {
        check(name, value.as_deref())?;
        after.set.remove(name);
        after.set.extend(value.clone().map(|value| (name.clone(), value)));
    }
    for (interval, session) in
        [(CONSUMER_HEARTBEAT, CONSUMER_SESSION), (SHARE_HEARTBEAT, SHARE_SESSION)]
    {
        if after.get(&interval) >= after.get(&session) {
            let why = format!("{} must be shorter than {}", interval.name, session.name);
            return Err(Refusal::new(Code::INVALID_CONFIG, why));
        }
    }
    let mut start = changes.extract_if(.., |(name, _)| name == START).last().map(|it| it.1);
    if let Err(why) = queue::check_group(group)
        && start.take().flatten().is_some()
    {
        return Err(Refusal::new(Code::INVALID_GROUP_ID, why));
    }
    if validate_only {
        return Ok(());
    }
    if let Some(start) = start {
        call.broker.queues.set_start(group, start.as_deref()).await?;
    }
    Ok(call.broker.topics.groups().configure(group, &changes).await?)
}

fn check(name: &str, value: Option<&str>) -> Result<(), Refusal> {
    let why = match (KEYS.iter().find(|key| key.name == name), value) {
        _ if !names().any(|known| known == name) => {
            format!(
                "{name:?} is not a setting of groups: use {}",
                Vec::from_iter(names()).join(", ")
            )
        }
        (_, None) => return Ok(()),
        (Some(Key { range, .. }), Some(value)) => match value.trim().parse::<u64>() {
            Ok(number) if range.contains(&number) => return Ok(()),
            _ => format!("{name} is {value:?}, expected {} to {}", range.start(), range.end()),
        },
        (None, Some(value)) if name == START => return Ok(Queues::check_start(value)?),
        (None, Some(value)) if value == ISOLATION.1 => return Ok(()),
        (None, Some(value)) => format!("{name} is {value:?}, expected {}", ISOLATION.1),
    };
    Err(Refusal::new(Code::INVALID_CONFIG, why))
}
