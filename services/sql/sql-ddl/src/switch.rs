//! The last step of ALTER TABLE, which puts the new definition in place of the old one.

use super::alter::is_kept;
use super::operation::Operation;
use super::replica_safety::{self, defaults, repeat};
use super::retry::lock_as_owner;
use super::{build, references};
use serde::{Deserialize, Serialize};
use sql_engine::catalog::StoredTable;
use sql_engine::catalog::stored::Alteration;
use sql_engine::results::Collected;
use sql_engine::scratch;
use sql_engine::text::quote_name;
use sql_query::schema::Table;
use sql_query::{layout, store_error};
use sql_types::{Result, SqlMode};
use std::sync::Arc;

/// What the statement has noticed in the rows.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Findings {
    /// A stored generated column has a value that the statement's settings do not give.
    pub is_stale: bool,
    /// A value was cut or replaced.
    pub has_warned: bool,
    /// A row was left out with its partition.
    #[serde(default)]
    pub has_removed: bool,
    /// A new type has given a generated column another value.
    #[serde(default)]
    pub has_other_values: bool,
    /// A converted row had a date that the statement's mode [forbids](super::dates::at_risk).
    #[serde(default)]
    pub has_invalid_date: bool,
}

/// Commits the statement. It holds its metadata locks, and all rows fit the new definition.
/// `is_converted` says that their generated columns were computed again.
pub async fn run(
    op: &mut Operation<'_>,
    old: &StoredTable,
    Alteration { mut new, name, next_id, .. }: Alteration,
    findings: Findings,
    is_converted: bool,
) -> Result<()> {
    if let Some(next) = next_id {
        set_next_id(op, &new.table, next).await?;
    }
    Arc::make_mut(&mut new.table).name = name;
    let logged_mode = replica_safety::finish(op, old, &mut new, findings, is_converted).await?;
    replace(op, old, new, logged_mode).await
}

/// Sets the next id, but not below those that are in use.
pub async fn set_next_id(op: &mut Operation<'_>, table: &Arc<Table>, next: u64) -> Result<()> {
    let Some(column) = table.columns.iter().find(|column| column.auto_increment.is_some()) else {
        return Ok(());
    };
    let [column, database, name] =
        [&column.name, &table.name.database, &table.name.name].map(|name| quote_name(name));
    let query = format!("SELECT {column} FROM {database}.{name} ORDER BY {column} DESC LIMIT 1");
    op.session.tables.overlay = Some(Arc::clone(table));
    let plan = sql_query::parse(query.as_bytes(), op.cx.mode)?.plan(op.session, op.cx, &[])?;
    let (txn, mut found) = (op.txn.clone(), Collected::default());
    txn.begin_statement();
    plan.execute(op.environment(&txn), &[], &mut found).await?;
    let highest = found.rows.first().map_or(Ok(0), |row| row[0].to_i64(op.cx))?;
    let last = u64::try_from(highest).unwrap_or(0).max(next.saturating_sub(1));
    txn.set_counter(&layout::auto_increment_counter(table.id), last).await.map_err(store_error)
}

/// Puts the new definition in place of the old one, and has the data removed that only that had.
async fn replace(
    op: &mut Operation<'_>,
    old: &StoredTable,
    mut new: StoredTable,
    logged_mode: SqlMode,
) -> Result<()> {
    let (old_id, new_id) = (old.table.id, new.table.id);
    if old.table.temporary {
        op.session.tables.remove(&old.table.name);
        op.session.tables.add(new);
        return Ok(());
    }
    if old_id == new_id {
        build::destroy_dropped_indexes(op, &old.table, &new.table);
    } else {
        op.session.engine().scratch.unmark(&op.txn, new_id).await?;
        scratch::destroy(&op.txn, old_id);
    }
    let (table, repeats) = (Arc::clone(&new.table), new.repeats_rows);
    let _owner = match repeats {
        true => Some(lock_as_owner(op.session.store(), &repeat::owner_lock(&table)).await?),
        false => None,
    };
    let mut edit = op.edit().await?;
    if old_id != new_id || !new.table.indexes.iter().all(|index| is_kept(&old.table, index)) {
        new.complete_since = edit.catalog().generation;
    }
    let text = match new.unlogged_defaults.is_empty() {
        true => op.text.to_vec(),
        false => defaults::remove(op.text, op.cx.mode)?,
    };
    references::store(&mut edit, Some(&old.table), new)?;
    let text = [&text[..], if repeats { repeat::ROWS_FOLLOW } else { b"" }].concat();
    let mode = std::mem::replace(&mut op.cx.mode, logged_mode);
    let published = op.publish_text(edit, &text).await;
    op.cx.mode = mode;
    published?;
    if old_id != new_id {
        op.session.tables.keep(new_id);
        scratch::forget_counters(op.session.store(), &[Arc::clone(&old.table)]).await;
    }
    // The statement has succeeded, and another session logs the rows if this one cannot.
    if repeats && let Err(error) = repeat::run(op.session, &table).await {
        tracing::debug!(%error, "the rows of an altered table are logged later");
    }
    Ok(())
}
