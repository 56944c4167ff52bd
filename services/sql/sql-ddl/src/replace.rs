//! Puts the tables that a replica has copied again in place of the old ones.
//!
//! Readers here see one change. The binlog has two statements, a DROP TABLE and a RENAME TABLE,
//! which any replica can run. Foreign keys to an old table keep its name, and so refer to the new one.

use super::operation::Operation;
use super::replica_safety::changefeeds;
use super::{drop, references};
use futures_util::future::BoxFuture;
use sql_engine::catalog::StoredTable;
use sql_engine::session::Session;
use sql_engine::text::quote_names;
use sql_engine::{binlog, scratch};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::Isolation;
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// `copies` has the present name of each new table under its future one. The session must have
/// `foreign_key_checks` off.
pub fn tables<'a>(
    session: &'a mut Session,
    dropped: &'a BTreeSet<TableName>,
    copies: &'a BTreeMap<TableName, TableName>,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        if dropped.is_empty() && copies.is_empty() {
            return Ok(());
        }
        session.refresh().await?;
        let (cx, removal) = (&mut session.new_context(), drop::logged_drop(dropped, None, true));
        let op = &mut Operation::new(session, cx, removal.as_bytes());
        op.lock(|_| dropped.iter().chain(copies.keys()).chain(copies.values()).cloned().collect())
            .await?;
        if !dropped.is_empty() && !copies.is_empty() {
            let txn = op.session.store().begin(Isolation::ReadCommitted);
            binlog::definition(op.session, op.cx, &txn, (None, op.text)).await?;
            txn.commit().await.map_err(store_error)?;
        }
        let mut edit = op.edit().await?;
        let (old, mut steps) = (drop::remove(op, &mut edit, dropped)?, Vec::new());
        for (name, copy) in copies {
            let stored = Arc::clone(edit.catalog().base_table(copy)?);
            let mut new = StoredTable::clone(&stored);
            new.complete_since = edit.catalog().generation;
            Arc::make_mut(&mut new.table).name = name.clone();
            changefeeds::filled(op, &new.table).await?;
            references::store(&mut edit, Some(&stored.table), new)?;
            let [from, to] = [copy, name].map(|it| quote_names([&*it.database, &*it.name], "."));
            steps.push(format!("{from} TO {to}"));
        }
        let renaming = format!("RENAME TABLE {}", steps.join(", "));
        op.publish_as(edit, None, if steps.is_empty() { &removal } else { &renaming }.as_bytes())
            .await?;
        scratch::forget_counters(op.session.store(), &old).await;
        Ok(())
    })
}
