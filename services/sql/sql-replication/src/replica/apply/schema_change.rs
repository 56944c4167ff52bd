//! Runs a schema change of the source, or has its tables [copied again](crate::replica::store::recopy).

use crate::binlog::query::Query;
use crate::replica::apply::session::{Checkpoint, Session};
use crate::replica::client::catalog::path;
use crate::replica::client::environment::Environment;
use crate::replica::client::filter::Filter;
use crate::replica::sql_text::subject::{self, Subject, Tables};
use crate::replica::store::copies::why_not_copyable;
use crate::replica::store::handle::Replica;
use crate::replica::store::missing;
use crate::replica::store::recopy::{PendingCopy, Recopy};
use crate::replica::store::relay::Relayed;
use crate::replica::store::state::{Applied, Config};
use crate::{database_error, is_transient};
use sql_query::schema::{TableName, same_name};
use sql_query::store_error;
use sql_store::Isolation;
use sql_types::{Collation, Error, Result};

/// The errors that stop the applier: a denied or killed statement, a lack of memory, a missing
/// database, and a name that one of the cluster's own tables has.
const UNREPAIRABLE: [u16; 8] = [Checkpoint::UNREPAIRABLE, 1044, 1142, 1227, 1317, 1041, 1049, 1050];

/// One statement of the relay log that changes definitions.
pub struct SchemaChange<'a> {
    pub replica: &'a Replica,
    pub config: &'a Config,
    pub env: &'a Environment,
    pub recopy: &'a Recopy,
    pub session: &'a mut dyn Session,
    pub relayed: &'a Relayed,
    pub checkpoint: Checkpoint,
}

impl SchemaChange<'_> {
    /// Returns the position afterwards.
    pub async fn apply(mut self, query: Query, subject: &Subject) -> Result<Applied> {
        let result = self.run(query, subject).await;
        let txn = self.replica.store.begin(Isolation::ReadCommitted);
        let (stored, Checkpoint { before, after, .. }) =
            (Applied::lock(&txn).await?, self.checkpoint);
        let next = match &result {
            // The statement had no effect, and so no transaction.
            Ok(()) if stored == before => &after,
            // An index build has stored its checkpoint, and has then met a duplicate or a KILL.
            Err(error) if stored == after && matches!(error.code, 1062 | 1317) => &before,
            Err(_) if stored == before => return result.map(|()| stored),
            // This statement has moved the position, or another applier has.
            _ => return Ok(stored.within(self.config)),
        };
        next.write(&txn)?;
        txn.commit().await.map_err(store_error)?;
        result.map(|()| after)
    }

    /// Runs as much of the statement as concerns this cluster.
    async fn run(&mut self, query: Query, subject: &Subject) -> Result<()> {
        let filter = self.config.filter();
        let Some(query) = filter.narrow(query, subject, self.env)? else { return Ok(()) };
        self.env.check_case(&query, subject)?;
        missing::follow(&self.replica.db, &query, subject).await?;
        let (mut tables, is_view) = match subject {
            Subject::Tables(Tables { names, is_view, .. })
            | Subject::Dropped(Tables { names, is_view, .. }) => (names.clone(), *is_view),
            Subject::Program(program) => {
                self.env.check_program(program)?;
                if program.triggers.iter().any(|it| self.recopy.has(&it.table)) {
                    return self
                        .replica
                        .control
                        .note_missing(&query, "its table is copied again")
                        .await;
                }
                (Vec::new(), false)
            }
            _ => (subject::optimized_tables(&query), false),
        };
        tables.retain(|name| filter.has_table(name));
        if let Some(known) = tables.iter().find(|name| self.recopy.has(name)) {
            let reason = format!("a statement links it with {}", path(known));
            return self.skip(&query, tables, reason).await;
        } else if is_view && !self.recopy.is_empty() {
            return self.skip(&query, tables, "it may read a table that is copied".into()).await;
        }
        let Err(error) = self.session.define(&query, self.checkpoint.clone()).await else {
            return Ok(());
        };
        if tables.is_empty() || is_transient(&error) || UNREPAIRABLE.contains(&error.code) {
            return Err(error);
        } else if is_view {
            return self.leave_out_views(query, &tables, &error).await;
        } else if let Some(reason) = why_not_copyable(self.config) {
            let message = format!("{}; the table cannot be copied: {reason}", error.message);
            return Err(Error::new(error.code, message));
        }
        let (table, reason) = (path(&tables[0]), error.message);
        self.skip(&query, tables, reason.clone()).await?;
        tracing::warn!(table, reason, "the SQL replica is going to copy a table again");
        Ok(())
    }

    /// A view changes no row, so the replica goes on without it. It must not keep its old query.
    async fn leave_out_views(
        &mut self,
        query: Query,
        all: &[TableName],
        why: &Error,
    ) -> Result<()> {
        all.iter().for_each(|view| missing::warn_of_view(view, why));
        let names = Vec::from_iter(all.iter().map(path)).join(", ");
        let (text, client_collation) =
            (format!("DROP VIEW IF EXISTS {names}").into(), Collation::Utf8mb4GeneralCi.id());
        let removal = Query { text, client_collation, settings: Vec::new(), ..query };
        self.session.define(&removal, self.checkpoint.clone()).await
    }

    /// Moves the position past the statement, and has its tables copied.
    async fn skip(&mut self, query: &Query, tables: Vec<TableName>, reason: String) -> Result<()> {
        let (keys, words) = (self.session.foreign_keys().await?, subject::names(query));
        let since_seconds = self.replica.db.time().await.map_err(database_error)?.as_secs();
        let txn = self.replica.store.begin(Isolation::ReadCommitted);
        // An index build stores its checkpoint before it may fail.
        if ![&self.checkpoint.before, &self.checkpoint.after].contains(&&Applied::lock(&txn).await?)
        {
            return Err(Error::deadlock());
        }
        let mut recopy = Recopy::load(&txn).await?;
        if recopy.is_after_snapshot(self.relayed) {
            recopy.discard_snapshot(&txn);
        }
        for name in tables.iter().cloned() {
            let reason = reason.clone();
            recopy.add(PendingCopy { name, reason, since_seconds, may_be_dropped: true });
        }
        // A new name of a table or a column changes the foreign keys that refer to it.
        let has = |word: &str| words.iter().any(|it| same_name(it, word));
        for key in keys.iter().filter(|key| tables.contains(&key.parent)) {
            if (has("RENAME") || has("CHANGE"))
                && (tables.len() > 1 || key.parent_columns.iter().any(|it| has(it)))
            {
                recopy.add_beside(&key.child, &key.parent);
            }
        }
        recopy.complete(&keys, self.config.filter());
        recopy.write(&txn)?;
        self.checkpoint.after.write(&txn)?;
        txn.commit().await.map_err(store_error)?;
        self.replica.copies.is_needed.notify_one();
        Ok(())
    }
}

/// Fails if a table that passes the filter has a foreign key to one that does not.
pub async fn check_filter(session: &mut dyn Session, filter: &Filter) -> Result<()> {
    if filter.is_empty() {
        return Ok(());
    }
    let keys = session.foreign_keys().await?;
    let cut =
        keys.iter().find(|key| filter.has_table(&key.child) && !filter.has_table(&key.parent));
    cut.map_or(Ok(()), |key| {
        Err(Error::unsupported(format!(
            "the foreign key {} of {}.{}, whose parent the filter leaves out; let both tables pass \
             or neither",
            key.name, key.child.database, key.child.name
        )))
    })
}
