//! The databases whose rows do not belong to the replica's position.
//!
//! An import moves the position past the source's changes of all databases, but brings only its own
//! to that point, and only if it is completed. Following the source with the others would leave a
//! gap, so the replica does not start while their tables pass the filter.

use super::target::{Target, texts};
use crate::replica::client::catalog;
use crate::replica::client::connection::Connection;
use crate::replica::client::options::Source;
use crate::replica::store::handle::Replica;
use crate::replica::store::progress::Import;
use crate::replica::store::state;
use handle::db::Database;
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};

const KEY: &str = "stale";
/// Has the address of the server from which each database was last imported.
const ORIGINS: &str = "origins";

/// Fails if one of the cluster's tables would be replicated from a position that is not its own.
pub async fn check_position(replica: &Replica, tables: &[&TableName]) -> Result<()> {
    let filter = replica.control.source().await?.unwrap_or_default().filter;
    let exists = |name: &String| tables.iter().any(|it| it.database == *name);
    let stale = change(&replica.db, |stale| stale.retain(exists)).await?;
    match tables.iter().find(|it| stale.contains(&it.database) && filter.has_table(it)) {
        None => Ok(()),
        Some(TableName { database, .. }) => Err(Error::new(
            1872,
            format!(
                "The database '{database}' may lack changes from before the replica's \
                 position, because its import was given up or a later import has moved the \
                 position. Drop it, leave it out with CHANGE REPLICATION FILTER, or import \
                 all databases together"
            ),
        )),
    }
}

/// Takes a position that an administrator has given as that of all databases.
pub async fn trust_position(replica: &Replica) -> Result<()> {
    change(&replica.db, BTreeSet::clear).await.map(drop)
}

/// The databases that both sides have, apart from those of an import.
pub async fn passed_by(
    connection: &mut Connection,
    target: &mut dyn Target,
    is_imported: impl Fn(&String) -> bool,
) -> Result<Vec<String>> {
    let theirs = connection.query(&catalog::databases_query()).await?.concat();
    let mut ours = texts(target, &catalog::databases_query()).await?.concat();
    ours.retain(|name| theirs.contains(name) && !is_imported(name));
    Ok(ours)
}

/// Notes what an import leaves behind. Its own databases are guarded by its progress.
pub async fn note_import(
    db: &Database,
    (source, import): (&Source, &Import),
    passed: Vec<String>,
) -> Result<()> {
    let address = format!("{}:{}", source.host, source.port);
    let mut origins: BTreeMap<String, String> = state::read(db, ORIGINS).await?.unwrap_or_default();
    // The source may have dropped these meanwhile, which the replica would never learn.
    let earlier = origins.iter().filter(|(_, origin)| **origin == address);
    let changed = change(db, |stale| {
        stale.extend(passed.into_iter().chain(earlier.map(|(name, _)| name.clone())));
        stale.retain(|name| !import.databases.contains(name));
    });
    changed.await?;
    origins.extend(import.databases.iter().map(|name| (name.clone(), address.clone())));
    state::write(db, ORIGINS, &origins).await
}

pub async fn note_given_up(db: &Database, import: &Import) -> Result<()> {
    change(db, |stale| stale.extend(import.databases.iter().cloned())).await.map(drop)
}

async fn change(
    db: &Database,
    change: impl FnOnce(&mut BTreeSet<String>),
) -> Result<BTreeSet<String>> {
    let old: BTreeSet<String> = state::read(db, KEY).await?.unwrap_or_default();
    let mut new = old.clone();
    change(&mut new);
    if new != old {
        state::write(db, KEY, &new).await?;
    }
    Ok(new)
}
