//! The values of [settings](crate::settings) that the cluster stores: reading them, changing them,
//! and what a restore does with them.
//!
//! ```text
//! NAME                   in `_settings`; backups, archives and standbys carry it
//! local/settings/NAME    in the bucket of roles, whose keys below `local/` no restore stores
//! ```
//!
//! Each value is JSON. A [protective](Scope::Protective) setting has both rows, so one without the
//! second has been restored. The node that changes a value has all others read it at once. Each node
//! also reads the rows from time to time, for what it has missed and for what a restore has written.

#[cfg(test)]
mod tests;

use crate::cli::spelling::nearest;
use crate::restore::{Mixed, Role, Rule};
use crate::settings::{Alias, Entry, Scope, Settings, Stored, Value};
use crate::{AuditEntry, Caller, Context};
use base::Bytes;
use futures_util::future::{join_all, try_join};
use handle::db::{self, Bucket, ClusterVersion, Range, Transaction};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The bucket of the values that backups carry.
pub const BUCKET: Bucket = Bucket::system("_settings");
/// The route that shows and changes the settings.
pub const PATH: &str = "/v1/settings";
/// The name under which a node is told to read the stored values. It answers with any byte once they
/// are in force.
pub const CHANGED: &str = "settings-changed";
/// Settings do not make a cluster count as used, and a restore replaces none that it has.
pub static RESTORE: Rule =
    Rule::Mixed(Mixed { bucket: BUCKET, role: |_| Role::IfAbsent, conflicts: None });

const LOCAL: &str = "local/settings/";
/// How long a node may take to confirm a change.
const CONFIRMATION_MAX: Duration = Duration::from_secs(2);

/// A valid new value of a setting that the cluster stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    name: String,
    scope: Scope,
    value: Option<Value>,
}

/// Why settings were not changed.
#[derive(Clone, Debug)]
pub enum Error {
    /// There is no such setting, or the value is wrong. The text says which, with the bounds.
    Invalid(String),
    /// The setting with this full name belongs to each node's configuration.
    NeedsRestart(String),
    /// Nodes of the previous release may be running, which would not obey.
    NotFinalized,
    /// The cluster is [closed](crate::standby).
    Closed,
    /// The cluster has not stored the change, or may not have.
    Database(db::Error),
}

impl Change {
    /// Checks a value for the setting with this full name. Null removes the stored value.
    pub fn of(settings: &Settings, name: &str, value: &Json) -> Result<Change, Error> {
        let all = settings.all();
        let Some(entry) = all.iter().find(|entry| entry.name == name) else {
            return Err(Error::Invalid(unknown(name, &all)));
        };
        let setting = entry.setting.filter(|it| it.scope != Scope::Node);
        let setting = setting.ok_or_else(|| Error::NeedsRestart(name.to_owned()))?;
        let value = (!value.is_null()).then(|| setting.kind.read(value)).transpose();
        Change::new(entry, name, value)
    }

    /// The same for a client's text in a protocol. `None` removes the stored value.
    pub fn of_alias(entry: &Entry, alias: &Alias, text: Option<&str>) -> Result<Change, Error> {
        let setting = entry.setting.filter(|it| it.scope != Scope::Node);
        let setting = setting.ok_or_else(|| Error::NeedsRestart(entry.name.clone()))?;
        Change::new(entry, alias.name, text.map(|text| alias.read(setting.kind, text)).transpose())
    }

    fn new(
        entry: &Entry,
        called: &str,
        read: Result<Option<Value>, String>,
    ) -> Result<Self, Error> {
        let is_secret = entry.setting.is_some_and(|setting| setting.is_secret);
        let value = read.map_err(|why| match is_secret {
            true => Error::Invalid(format!("wrong value for `{called}`")),
            false => Error::Invalid(format!("wrong value for `{called}`: {why}")),
        })?;
        Ok(Change { name: entry.name.clone(), scope: entry.scope(), value })
    }

    /// The value that is to be stored, unless the stored one is to be removed.
    pub fn value(&self) -> Option<&Value> {
        self.value.as_ref()
    }

    fn write(&self, txn: &Transaction) {
        let restorable = (self.scope != Scope::NeverRestored).then(|| (BUCKET, self.name.clone()));
        let local = (self.scope != Scope::Cluster)
            .then(|| (crate::role::BUCKET, format!("{LOCAL}{}", self.name)));
        for (bucket, key) in restorable.into_iter().chain(local) {
            match &self.value {
                Some(value) => txn.set(&bucket, key, value.to_json().to_string()),
                None => txn.delete(&bucket, key),
            }
        }
    }
}

/// Stores all changes or none, and returns the nodes that have not confirmed that they obey. Check
/// the caller's permission first. Without a caller, the audit log is not told.
pub async fn change(
    context: &Context,
    caller: Option<&Caller>,
    changes: &[Change],
) -> Result<Vec<u64>, Error> {
    let db = context.for_maintenance().database().essential();
    if context.gate().is_closed() && changes.iter().any(|it| it.scope != Scope::NeverRestored) {
        return Err(Error::Closed);
    }
    if db.cluster_version() < ClusterVersion::V0_5 {
        // A node that has just started knows the version only once it has reached its cluster.
        refresh(context).await.map_err(Error::Database)?;
        if db.cluster_version() < ClusterVersion::V0_5 {
            return Err(Error::NotFinalized);
        }
    }
    if let Some(caller) = caller {
        let names = Vec::from_iter(changes.iter().map(|change| change.name.as_str()));
        context.audit(AuditEntry::of(caller, "change-setting", &names));
    }
    let write = |txn: Transaction| async move {
        changes.iter().for_each(|change| change.write(&txn));
        Ok::<_, db::Error>(())
    };
    db.transact(write).await.map_err(Error::Database)?;
    let (_, unconfirmed) = futures_util::future::join(refresh(context), announce(context)).await;
    Ok(unconfirmed)
}

/// Reads the stored values, and puts them in force for this node's services.
pub async fn refresh(context: &Context) -> Result<(), db::Error> {
    let db = context.for_maintenance().database().clone();
    let rows = |bucket: Bucket, prefix: &'static str| {
        let db = db.clone();
        async move {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let rows = db.range(&bucket, &Range::prefix(prefix)).await?.into_iter();
            let named = rows.map(|(key, value)| (text(&key[prefix.len()..]), text(&value)));
            Ok::<_, db::Error>(BTreeMap::from_iter(named))
        }
    };
    let read = async {
        let both = try_join(rows(BUCKET, ""), rows(crate::role::BUCKET, LOCAL));
        both.await.map(|(restorable, local)| Stored { restorable, local })
    };
    context.settings().load(read).await
}

/// Has every node read the stored values, and returns those that have not confirmed that.
pub async fn announce(context: &Context) -> Vec<u64> {
    let peers = context.peers_named(CHANGED);
    let nodes = peers.nodes().await;
    let (alive, down): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.alive);
    let calls = alive.iter().map(|node| peers.call(node.id, Bytes::new(), CONFIRMATION_MAX));
    let answers = join_all(Vec::from_iter(calls)).await;
    let silent = alive.into_iter().zip(answers).filter(|it| !it.1.as_ref().is_ok_and(is_given));
    silent.map(|(node, _)| node).chain(down).map(|node| node.id).collect()
}

fn is_given(answer: &Bytes) -> bool {
    !answer.is_empty()
}

fn unknown(name: &str, all: &[Entry]) -> String {
    let is_meant = |entry: &&Entry| {
        entry.name.split_once('.').is_some_and(|(_, key)| key == name)
            || entry.setting.is_some_and(|it| it.aliases.iter().any(|alias| alias.name == name))
    };
    let meant = all.iter().find(is_meant).map(|entry| entry.name.as_str());
    match meant.or_else(|| nearest(name, all.iter().map(|entry| entry.name.as_str()))) {
        Some(meant) => format!("there is no setting `{name}`; did you mean `{meant}`?"),
        None => format!("there is no setting `{name}`; `underpin config get` lists all"),
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Invalid(why) => f.write_str(why),
            Error::NeedsRestart(name) => write!(
                f,
                "`{name}` belongs to each node; change it in the node's configuration and restart \
                 the node"
            ),
            Error::NotFinalized => f.write_str(
                "the cluster stores settings only once its upgrade is finalized; run `underpin \
                 upgrade finalize`, or change each node's configuration",
            ),
            Error::Closed => f.write_str(
                "this cluster is a standby or has been replaced by one, and has the settings of its \
                 primary; change them there",
            ),
            Error::Database(error) => write!(f, "the change of the settings failed: {error}"),
        }
    }
}

impl std::error::Error for Error {}
