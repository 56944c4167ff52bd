//! CREATE DATABASE and CREATE TABLE.

use super::operation::Operation;
use super::{operation, references, replica_safety};
use crate::table_definition;
use crate::table_definition::draft::check_name;
use crate::table_definition::{columns, constraints};
use futures_util::future::BoxFuture;
use sql_engine::access;
use sql_engine::catalog::StoredTable;
use sql_engine::catalog::stored::Record;
use sql_engine::results::{Presentation, ResultSink};
use sql_engine::schema::{empty_table, expression, plain_column};
use sql_engine::syntax::change::Change;
use sql_engine::syntax::table::CreateTable;
use sql_query::schema::{Column, ColumnDefault, Table, TableName, same_name};
use sql_query::{
    OnDuplicate, Outcome, ResultColumn, RowSink, Spool, TableWriter, layout, store_error,
};
use sql_types::{Charset, Collation, Error, Result, SqlMode, Value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The result of the query of CREATE TABLE ... SELECT.
struct Selected {
    columns: Vec<ResultColumn>,
    rows: Spool,
}

impl ResultSink for Selected {
    fn begin(&mut self, columns: &[ResultColumn], _: Presentation) {
        self.columns = columns.to_vec();
    }
}

impl RowSink for Selected {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        self.rows.push(row).map(|()| false)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

pub async fn database(
    op: &mut Operation<'_>,
    name: &str,
    if_not_exists: bool,
    collation: Option<Collation>,
) -> Result<u64> {
    check_name(name, 1102, "database")?;
    op.session.access().require_database(&access::CREATE, name)?;
    let mut edit = op.edit().await?;
    let is_built_in = sql_engine::schema::system_tables::has_topic_tables(edit.catalog(), name);
    if is_built_in || edit.catalog().databases.contains_key(name) {
        let error = Error::new(1007, format!("Can't create database '{name}'; database exists"));
        return op.tolerate(if_not_exists, error).map(|()| 1);
    }
    let collation = collation.unwrap_or(op.session.variables.server_collation());
    edit.put(Record::Database { name: name.to_owned(), collation: collation.name().to_owned() })?;
    op.publish_database(edit, name).await.map(|()| 1)
}

pub async fn table(op: &mut Operation<'_>, statement: &CreateTable) -> Result<Outcome> {
    let name = op.session.resolve(&statement.name)?;
    check_name(&name.name, 1103, "table")?;
    if statement.temporary {
        op.session.access().require_in_database(&access::TEMPORARY, &name)?;
    } else {
        op.session.access().require(&access::CREATE, &name)?;
        if statement.query.is_some() {
            op.session.access().require_if_strict(&access::INSERT, &name)?;
        }
    }
    let exists = if statement.temporary {
        op.session.refresh().await?;
        op.session.tables.is_temporary(&name)
    } else {
        let mut wanted = parents(op, &name, &statement.changes)?;
        // A table that exists is not locked, so that IF NOT EXISTS does not wait for its users.
        wanted.insert(name.clone());
        if !op.session.catalog().objects.contains_key(&name) {
            op.lock(|_| wanted.clone()).await?;
        }
        op.session.catalog().objects.contains_key(&name)
    };
    if exists {
        op.tolerate(statement.if_not_exists, Error::table_exists(&name.name))?;
        return Ok(Outcome::default());
    }
    let source = match &statement.query {
        Some((query, on_duplicate)) => Some(read_source(op, query, *on_duplicate).await?),
        None => None,
    };
    if !statement.temporary {
        // Without autocommit, the query has begun a transaction that could not see the new table.
        op.session.transactions.commit().await?;
    }
    let columns = source.as_ref().map_or(&[][..], |source| &source.columns);
    let mut stored = define(op, name, statement, columns)?;
    let strict = op.session.variables.settings.foreign_key_checks;
    references::check_as_parent(op.session.catalog(), (&stored.table.name, &stored), strict)?;
    let id = op.new_table_id().await?;
    Arc::make_mut(&mut stored.table).id = id;
    if let Some(next @ 2..) = operation::next_id(&statement.changes) {
        let counter = layout::auto_increment_counter(id);
        op.txn.set_counter(&counter, next - 1).await.map_err(store_error)?;
    }
    if statement.temporary {
        op.session.engine().scratch.mark(op.session.store(), id).await?;
    }
    let filled = match source.zip(statement.query.as_ref()) {
        Some((source, (_, on_duplicate))) => fill(op, &stored.table, source, *on_duplicate).await,
        None => Ok(Outcome::default()),
    };
    if statement.temporary {
        match &filled {
            Ok(_) => op.session.tables.add(stored),
            Err(_) => op.session.tables.discard(id),
        }
        return filled;
    }
    let outcome = filled?;
    op.session.replay.check_local_times(op.cx)?;
    let mut edit = op.edit().await?;
    stored.complete_since = edit.catalog().generation;
    if statement.query.is_none() && statement.like.is_none() {
        references::store(&mut edit, None, stored)?;
        return op.publish(edit).await.map(|()| outcome);
    }
    // A replica gets the definition and the rows, since it may not have what they were made from.
    let next_id = operation::next_id(&statement.changes);
    let mut text = table_definition::create_table::table(&stored, next_id, op.cx)?;
    if outcome.affected_rows > 0 {
        text += " START TRANSACTION";
    }
    let database = Some(stored.table.name.database.clone());
    references::store(&mut edit, None, stored)?;
    // The text is written for the default syntax, and its defaults have been checked already.
    op.cx.mode = SqlMode::ALLOW_INVALID_DATES;
    if op.cx.collation.charset() != Charset::Utf8mb4 {
        op.cx.collation = Collation::Utf8mb4GeneralCi;
    }
    op.publish_as(edit, database, text.as_bytes()).await.map(|()| outcome)
}

/// The parents of the foreign keys that the changes add. The user must be allowed to refer to them.
pub fn parents(
    op: &Operation,
    child: &TableName,
    changes: &[Change],
) -> Result<BTreeSet<TableName>> {
    let mut parents = BTreeSet::new();
    for change in changes {
        if let Change::AddForeignKey(spec) = change {
            let parent = constraints::parent_name(child, spec);
            op.session.access().require(&access::REFERENCES, &parent)?;
            parents.insert(parent);
        }
    }
    Ok(parents)
}

fn define(
    op: &Operation,
    name: TableName,
    statement: &CreateTable,
    selected: &[ResultColumn],
) -> Result<StoredTable> {
    let catalog = op.session.catalog();
    let collation = catalog.collation_of(&name.database)?;
    let mut empty = empty_table(name, collation, statement.temporary, op.cx);
    if let Some(like) = &statement.like {
        let source = op.session.resolve(like)?;
        op.session.access().require(&access::SELECT, &source)?;
        let copy = copy_of(&*op.session.base_table(&source)?, empty);
        if statement.temporary && copy.has_search_format() {
            // This gives the error for partitions or a FULLTEXT index in a temporary table.
            table_definition::apply(&copy, op.cx, &[])?;
        }
        return Ok(copy);
    }
    let table = Arc::make_mut(&mut empty.table);
    let is_declared = |name: &str| {
        let declares =
            |c: &Change| matches!(c, Change::AddColumn(s, _) if same_name(&s.name, name));
        statement.changes.iter().any(declares)
    };
    for result in selected.iter().filter(|result| !is_declared(&result.name)) {
        let column = selected_column(table, result)?;
        table.columns.push(column);
    }
    let mut stored = table_definition::apply(&empty, op.cx, &statement.changes)?;
    let table = Arc::make_mut(&mut stored.table);
    // The columns that only the definition has come first, and then those of the query.
    let place = |column: &Column| selected.iter().position(|r| same_name(&r.name, &column.name));
    table.columns.sort_by_key(place);
    let strict = op.session.variables.settings.foreign_key_checks;
    references::check(catalog, &empty.table, table, strict)?;
    replica_safety::check_table(op, &empty.table, table, &statement.changes)?;
    if statement.query.is_some() {
        replica_safety::portable::check_filled(op, table)?;
    }
    Ok(stored)
}

/// CREATE TABLE ... LIKE, which copies no foreign keys.
fn copy_of(source: &StoredTable, empty: StoredTable) -> StoredTable {
    let (name, temporary) = (empty.table.name.clone(), empty.table.temporary);
    let mut table =
        Table { name, temporary, foreign_keys: Vec::new(), ..Table::clone(&source.table) };
    table.indexes.retain(|index| index.state == sql_query::schema::IndexState::Public);
    for (number, check) in (1..).zip(&mut table.checks) {
        check.name = format!("{}_chk_{number}", table.name.name);
    }
    let (explicit_collations, options) =
        (source.explicit_collations.clone(), source.options.clone());
    let has_other_engine = source.has_other_engine;
    StoredTable { table: Arc::new(table), explicit_collations, options, has_other_engine, ..empty }
}

fn selected_column(table: &mut Table, result: &ResultColumn) -> Result<Column> {
    check_name(&result.name, 1166, "column")?;
    let ty = columns::type_for_result(&result.name, &result.ty)?;
    let mut column = plain_column(table, result.name.clone(), ty);
    column.ty.nullable = result.ty.nullable;
    if let Some((source, position)) = &result.origin {
        let source = &source.columns[*position];
        (column.ty, column.comment) =
            (source.ty.clone().with_nullable(result.ty.nullable), source.comment.clone());
        column.on_update_now = source.on_update_now;
        column.default = match &source.default {
            None if source.auto_increment.is_some() => Some(ColumnDefault::Value(source.ty.zero())),
            Some(ColumnDefault::Expression(sql)) if !expression::columns(sql).is_empty() => None,
            default => default.clone(),
        };
    } else if !column.ty.nullable && !column.ty.is_blob() && !column.ty.is_temporal() {
        let has_default = column.ty.kind != sql_types::Kind::Json;
        column.default = has_default.then(|| ColumnDefault::Value(column.ty.zero()));
    }
    Ok(column)
}

/// Runs the query of CREATE TABLE ... SELECT. Its rows wait until the table has been defined.
async fn read_source(
    op: &mut Operation<'_>,
    query: &[u8],
    on_duplicate: OnDuplicate,
) -> Result<Selected> {
    let statement = sql_query::parse(query, op.cx.mode)?.for_copy();
    let settings = &mut op.session.variables.settings;
    let mut source = Selected { columns: Vec::new(), rows: Spool::new(settings) };
    let usual = settings.clone();
    // `sql_select_limit` is only for the rows that go to the client.
    settings.select_limit = u64::MAX;
    settings.stores_result = on_duplicate != OnDuplicate::Ignore;
    let result = sql_engine::query::run_once(op.session, op.cx, &statement, &mut source).await;
    op.session.variables.settings = usual;
    result.map(|_| source)
}

async fn fill(
    op: &mut Operation<'_>,
    table: &Arc<Table>,
    source: Selected,
    on_duplicate: OnDuplicate,
) -> Result<Outcome> {
    let names = source.columns.iter().map(|column| &column.name);
    let positions: Vec<usize> = names.filter_map(|name| table.column_named(name)).collect();
    op.session.tables.overlay = Some(Arc::clone(table));
    op.session.tables.is_filling = true;
    let mut writer = TableWriter::new(Arc::clone(table), op.session, op.cx)?;
    let copied = source.columns.iter().zip(&positions).filter(|&(from, &to)| {
        from.origin.is_some() && sql_types::copies_date(&from.ty, &table.columns[to].ty, op.cx)
    });
    writer.skip_conversion(copied.map(|(_, &to)| to).collect());
    // The rows of a temporary table belong to the open transaction, like any others.
    let open = op.session.transactions.enclosing().filter(|_| table.temporary);
    let txn = open.clone().unwrap_or_else(|| op.txn.clone());
    let (mut batches, mut records, mut outcome) = (source.rows.finish()?, 0, Outcome::default());
    let ids = &mut sql_query::UnusedIds::default();
    while let Some(mut rows) = batches.next_batch()? {
        for row in &mut rows {
            for ((value, from), to) in row.iter_mut().zip(&source.columns).zip(&positions) {
                *value = sql_types::recode(std::mem::take(value), &from.ty, &table.columns[*to].ty);
            }
        }
        let first_row = records + 1;
        records += rows.len() as u64;
        let inserted =
            writer.insert(op.environment(&txn), &positions, rows, on_duplicate, first_row, ids);
        let Outcome { affected_rows, generated_id, .. } = inserted.await?;
        outcome.affected_rows += affected_rows;
        outcome.generated_id = outcome.generated_id.or(generated_id);
    }
    if table.temporary && open.is_none() {
        txn.commit().await.map_err(store_error)?;
    }
    // IGNORE affects fewer rows than there are, and REPLACE more.
    let (duplicates, warnings) = (records.abs_diff(outcome.affected_rows), op.cx.warning_count());
    let info = format!("Records: {records}  Duplicates: {duplicates}  Warnings: {warnings}");
    Ok(Outcome { info, insert_id: outcome.generated_id.unwrap_or(0), ..outcome })
}
