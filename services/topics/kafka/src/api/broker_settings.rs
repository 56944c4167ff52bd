//! The keys of brokers that are settings of the cluster. A change for one broker holds for all.

use crate::errors::Refusal;
use crate::wire::Code;
use kit::cluster_settings::{self, Change};
use kit::settings::{Alias, Entry, Protocol};
use kit::{Caller, Context};
use topics::Topics;

/// Checks the named values, of which `None` removes a stored one. With `resets_others`, the stored
/// values of the keys that are not named are removed too.
pub async fn check(
    context: &Context,
    caller: &Caller,
    named: Vec<(String, Option<String>)>,
    resets_others: bool,
) -> Result<Vec<Change>, Refusal> {
    let allowed = context.authorize_administrator(caller, "change-setting").await;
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
    Ok(changes)
}

/// Stores changes, and returns once all topics have the new defaults.
pub async fn store(
    context: &Context,
    caller: &Caller,
    topics: &Topics,
    changes: &[Change],
) -> Result<(), Refusal> {
    cluster_settings::change(context, Some(caller), changes).await.map_err(refusal)?;
    Ok(topics::defaults::adopt(context, topics).await?)
}

/// The settings that have a key of brokers, each with that key.
pub fn aliased(all: &[Entry]) -> impl Iterator<Item = (&Entry, &Alias)> {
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
    refusal(cluster_settings::Error::NeedsRestart(key.into()))
}

fn refusal(error: cluster_settings::Error) -> Refusal {
    let code = match error {
        cluster_settings::Error::Invalid(_) => Code::INVALID_CONFIG,
        cluster_settings::Error::NeedsRestart(_)
        | cluster_settings::Error::NotFinalized
        | cluster_settings::Error::Closed => Code::INVALID_REQUEST,
        cluster_settings::Error::Database(_) => Code::REQUEST_TIMED_OUT,
    };
    Refusal::new(code, error)
}
