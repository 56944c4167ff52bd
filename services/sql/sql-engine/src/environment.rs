//! Answers what the planner and the executor of `sql_query` ask of a session: tables, privileges,
//! variables and functions.

use crate::access::{self, INFORMATION_SCHEMA};
use crate::binlog::gtids;
use crate::builtins::{functions, variables};
use crate::engine::write_counts::{SMALL_ROWS, is_outdated};
use crate::restore::STAGED;
use crate::schema::system_tables;
use crate::session::Session;
use crate::syntax::program::Kind;
use crate::{binlog, topic_tables};
use futures_util::future::BoxFuture;
use sql_query::schema::{IndexId, Statistics, Table, TableId, TableName};
use sql_query::{Privilege, Relation, Settings, StoredFunction, VariableScope};
use sql_store::Transaction;
use sql_types::{Result, Type, Value};
use std::sync::Arc;

impl sql_query::Session for Session {
    fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    fn settings(&self) -> Settings {
        let mut settings = self.variables.settings.clone();
        settings.report_changes = binlog::reports_rows(self);
        settings.is_autocommit = self.transactions.enclosing().is_none();
        // `sql_select_limit` does not hold within a CALL. In MySQL, it does limit the cursors of a
        // function or a trigger that runs outside of one.
        if self.programs.is_in_procedure() {
            settings.select_limit = u64::MAX;
        }
        settings
    }

    fn relation(&mut self, name: &TableName) -> Result<Option<Relation>> {
        if name.database.eq_ignore_ascii_case(INFORMATION_SCHEMA) {
            let listing = self.tables.listing.as_ref().filter(|(table, _)| table.name == *name);
            let table =
                listing.map_or_else(|| system_tables::table(&name.name), |it| Ok(it.0.clone()));
            return Ok(Some(Relation::Virtual(table?)));
        }
        if let Some(table) = self.tables.find(name) {
            return Ok(Some(Relation::Table(Arc::clone(table))));
        }
        self.plans.asked.read_catalog = true;
        if system_tables::has_topic_tables(self.catalog(), &name.database) {
            return Ok(Some(Relation::Table(topic_tables::table(self, name)?)));
        }
        if let Some(table) = system_tables::monitoring_table(self.catalog(), name) {
            return Ok(Some(Relation::Virtual(table)));
        }
        if !self.catalog().objects.contains_key(name) && !self.access().sees(name) {
            // A user must not learn which tables exist from the kind of error.
            self.access().require(&access::SELECT, name)?;
        }
        let mut relation = system_tables::object(self.catalog(), name)?.relation();
        // Whoever can give a table such a name could also change its columns.
        if let Relation::Table(table) = &mut relation
            && self.variables.keeps_generated
            && name.name.starts_with(STAGED)
        {
            for column in &mut Arc::make_mut(table).columns {
                column.generated.take_if(|it| it.stored);
            }
        }
        if let Relation::Table(table) = &mut relation
            && !self.plans.hidden_indexes.is_empty()
        {
            let table = Arc::make_mut(table);
            for index in &mut table.indexes {
                index.invisible |= self.plans.hidden_indexes.contains(&(table.id, index.id));
            }
        }
        Ok(Some(relation))
    }

    fn parent(&mut self, name: &TableName) -> Option<Arc<Table>> {
        let stored = || self.catalog().table(name).map(|stored| &stored.table);
        let table =
            self.tables.overlay.as_ref().filter(|it| it.name == *name).or_else(stored).cloned();
        self.plans.asked.read_catalog = true;
        table
    }

    fn children(&mut self, parent: &TableName) -> Vec<Arc<Table>> {
        if self.tables.overlay.is_some() {
            return Vec::new();
        }
        // The rows of a table that a replica copies again do not belong to those of the others.
        let copied = &self.replay.copied;
        let children = self.catalog().children(parent).map(|child| Arc::clone(&child.table));
        children.filter(|child| copied.contains(&child.name) == copied.contains(parent)).collect()
    }

    fn statistics(&mut self, table: &Table) -> Option<Arc<Statistics>> {
        let catalog = Arc::clone(self.catalog());
        let stored = catalog.entry_of(table)?;
        if stored.statistics.is_none() || is_outdated(stored) {
            // This makes the analyzer look at the table.
            self.transactions.changes.add(&stored.table, 0, 0);
        }
        let known = self.statistics_of(stored);
        (stored.statistics.is_some() || known.rows >= SMALL_ROWS).then(|| Arc::new(known))
    }

    fn count_row(&mut self, table: &Arc<Table>, growth: i64) {
        // The copy of a table takes over its statistics.
        let is_copy =
            || self.catalog().table(&table.name).is_some_and(|it| it.table.id != table.id);
        if self.tables.overlay.is_none() || !is_copy() {
            self.transactions.changes.add(table, 1, growth);
        }
    }

    fn count_examined(&mut self, rows: u64) {
        self.diagnostics.rows_examined += rows;
    }

    fn count_table_scan(&mut self) {
        self.work.scans_table = true;
    }

    fn count_index_read(&mut self, table: TableId, index: IndexId) {
        if self.work.last_index.replace((table, index)) != Some((table, index)) {
            let engine = self.engine();
            engine.index_use.note((table, index), || engine.catalog.current());
        }
    }

    fn rebuild_of(&self, table: &Table) -> Option<TableId> {
        let stored = self.catalog().entry_of(table)?;
        stored.rebuild.as_ref().filter(|it| !it.has_failed).map(|it| it.id)
    }

    fn check_privilege(&mut self, privilege: Privilege, table: &TableName) -> Result<()> {
        self.plans.asked.add_privilege(privilege, table, None);
        check_privilege(self, privilege, table, None)
    }

    fn check_definer(&mut self, definer: &str, it: Privilege, table: &TableName) -> Result<()> {
        self.plans.asked.add_privilege(it, table, Some(definer));
        check_privilege(self, it, table, Some(definer))
    }

    fn sees(&self, table: &TableName) -> bool {
        self.access().sees(table)
    }

    fn virtual_rows<'a>(
        &'a mut self,
        table: &'a Table,
        equal: &'a [(usize, Value)],
    ) -> BoxFuture<'a, Result<Vec<Vec<Value>>>> {
        Box::pin(async move {
            match self.tables.listing.as_ref().filter(|(listed, _)| listed.name == table.name) {
                Some((_, rows)) => Ok(rows.clone()),
                None => {
                    let administration = self.engine().administration;
                    administration.system_rows(self, table, equal).await
                }
            }
        })
    }

    fn topics(&self) -> Result<Arc<dyn sql_query::topics::Topics>> {
        Ok(Arc::new(topic_tables::client(self, self.access())))
    }

    fn system_variable(&mut self, scope: VariableScope, name: &str) -> Result<Value> {
        self.plans.asked.read_variables = true;
        self.plans.asked.read_catalog |= variables::is_read_globally(scope, name);
        gtids::note_read(self, name);
        variables::read(self, scope, name)
    }

    fn user_variable(&self, name: &str) -> Option<(Value, Type)> {
        self.user_variables.get(name).cloned()
    }

    fn set_user_variable(&mut self, name: &str, value: Value, ty: Type) {
        self.plans.invalidate();
        self.user_variables.insert(name.to_owned(), (value, ty));
    }

    fn function_type(&self, name: &str, arguments: &[Type]) -> Option<Result<Type>> {
        functions::result_type(name, arguments.len())
    }

    fn call<'a>(
        &'a mut self,
        name: &'a str,
        arguments: &'a [Value],
    ) -> BoxFuture<'a, Result<Value>> {
        if name == sql_query::topics::MAY_USE_GROUP {
            return Box::pin(std::future::ready(Ok(topic_tables::may_use_group(self, arguments))));
        }
        Box::pin(functions::call(self, name, arguments))
    }

    fn stored_function(&mut self, name: &TableName) -> Option<StoredFunction> {
        let found = self.catalog().programs.function(name);
        // A program that runs has a recent catalog, and would ask for it in each turn of a loop.
        self.plans.asked.read_catalog |= found.is_none() || !self.programs.is_running();
        found
    }

    fn programs(&mut self) -> Option<&mut dyn sql_query::Programs> {
        Some(self)
    }

    fn snowflake_id(&mut self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(self.engine().snowflake_id())
    }

    fn check_cancelled(&self) -> Result<()> {
        self.process().check()
    }

    fn count_change(&self, transaction: &Transaction) {
        self.process().count_changes(transaction, 1);
    }

    fn row_changed(
        &mut self,
        transaction: &Transaction,
        table: &Arc<Table>,
        before: Option<&[Value]>,
        after: Option<&[Value]>,
    ) -> Result<()> {
        binlog::row_changed(self, transaction, table, (before, after))
    }

    fn row_cascaded(
        &mut self,
        transaction: &Transaction,
        table: &Arc<Table>,
        before: Option<&[Value]>,
        after: Option<&[Value]>,
    ) -> Result<()> {
        if !self.variables.logs_changes {
            return binlog::gaps::note_rows(transaction, &table.name);
        }
        binlog::followers::protect(self, || {
            let mut rows = before.into_iter().chain(after);
            rows.try_for_each(|row| binlog::cascades::check(self.catalog(), table, row))
        })?;
        binlog::for_changefeeds(self, transaction, table, (before, after))?;
        let Some(update) = before.zip(after) else { return Ok(()) };
        binlog::assertion::record_cascade(self, transaction, table, update)
    }
}

pub fn check_privilege(
    session: &Session,
    privilege: Privilege,
    table: &TableName,
    definer: Option<&str>,
) -> Result<()> {
    let is_system = table.database.eq_ignore_ascii_case(INFORMATION_SCHEMA);
    if session.tables.find(table).is_some() && privilege != Privilege::Execute {
        return Ok(());
    }
    // There are no views of topics. One whose table has become a topic borrows no permission.
    if system_tables::has_topic_tables(session.catalog(), &table.database) {
        return topic_tables::check_privilege(session, session.access(), privilege, table);
    }
    let definer = definer.and_then(|definer| session.access().of_user(definer));
    let user = definer.as_ref().unwrap_or(session.access());
    let action = match privilege {
        Privilege::Insert => &access::INSERT,
        Privilege::Update => &access::UPDATE,
        Privilege::Delete => &access::DELETE,
        Privilege::Execute => {
            let owner = session
                .catalog()
                .programs
                .get(Kind::Function, table)
                .and_then(|it| it.owner(&access::EXECUTE));
            return user.require_routine(&access::EXECUTE, (Kind::Function.name(), table), owner);
        }
        _ if is_system || system_tables::is_about_sessions(session.catalog(), table) => {
            return Ok(());
        }
        Privilege::LockRows => return user.require_locking_read(table),
        Privilege::SelectOrUpdate if user.may(&access::UPDATE, table) => return Ok(()),
        Privilege::SelectOrDelete if user.may(&access::DELETE, table) => return Ok(()),
        Privilege::Select | Privilege::SelectOrUpdate | Privilege::SelectOrDelete => {
            &access::SELECT
        }
    };
    user.require(action, table)
}
