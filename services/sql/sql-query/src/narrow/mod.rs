//! Recognizes the statements that change the same rows on MySQL, on MariaDB and here.
//!
//! A statement event has no rows against which a replica could check its result. So it is accepted
//! only if it has one of these shapes:
//!
//! | shape | why its result is certain |
//! | --- | --- |
//! | `INSERT` or `REPLACE` with `VALUES` | The text orders the rows, and one key at most decides a duplicate. |
//! | `UPDATE` or `DELETE` of one table | Each row alone decides what becomes of it, so the order of rows can only decide whether the statement fails. |
//! | `INSERT … SELECT` from one table | The same, since it neither resolves duplicates nor generates ids. |
//! | a query that counts the rows of one table | It gives one row. |
//! | pt-table-checksum's `REPLACE` | A difference in its row is what the tool reports. |
//!
//! This is a grammar with types, and not a list of exceptions: `terms` has a rule for each form of
//! expression, and `conversions` one for each pair of types that may meet. What has no rule is
//! refused. The caller checks the session's settings, triggers, cascades and warnings.

mod checksum;
mod conversions;
mod terms;

use sql_types::{Context, Error, Result, SqlMode, Type, Value};

use crate::indexed::neutral;
use crate::schema::{Column, ColumnDefault, IndexId, Table};
use crate::syntax::statement::{
    Action, Body, Change, Insert, InsertSource, parse_expression, parse_rows,
};
use crate::syntax::tree::{
    Expr, Factor, Joins, OrderKey, Path, Query, QueryBody, Select, SelectItem,
};
use terms::{Readable, Scope, Term};

/// What a statement runs with.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// The stored tables that its plan names.
    pub tables: &'a [&'a Table],
    /// The default database.
    pub database: Option<&'a str>,
    /// The user variables that were logged with it, by their names in lower case.
    pub variables: &'a [(String, (Value, Type))],
    /// Whether the value of `LAST_INSERT_ID()` is logged with it.
    pub has_last_insert_id: bool,
    /// Its settings.
    pub cx: &'a Context,
}

/// What a caller must know about an accepted statement.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shape {
    /// Whether it is an INSERT or a REPLACE.
    pub inserts: bool,
    /// Whether it skips duplicates.
    pub ignores: bool,
    /// Whether it inserts rows in an order that its text does not give. They must not get ids.
    pub is_unordered: bool,
    /// Whether its values have been checked in advance, so that none of them can cause a warning.
    pub is_checked: bool,
    /// Whether it is that of pt-table-checksum.
    pub is_checksum: bool,
}

/// The shape, or what the statement's result depends on.
pub type Verdict = std::result::Result<Shape, String>;

enum Refusal {
    DependsOn(String),
    Failed(Error),
}

type Checked<T> = std::result::Result<T, Refusal>;

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        Refusal::Failed(error)
    }
}

fn refuse<T>(reason: impl Into<String>) -> Checked<T> {
    Err(Refusal::DependsOn(reason.into()))
}

fn require(holds: bool, reason: &str) -> Checked<()> {
    if holds { Ok(()) } else { refuse(reason) }
}

const ORDER: &str = "the order of a query's rows";
const ONE_TABLE: &str = "how the source runs more than a search of one table";
const LIMIT: &str = "the rows that LIMIT chooses";

/// Checks a statement that has been planned. A query is checked as that of CREATE TABLE … SELECT.
pub(crate) fn check(body: &Body, inputs: Inputs) -> Result<Verdict> {
    let checked = match body {
        Body::Insert(insert) => inputs.insert(insert),
        Body::Change(change) => inputs.change(change),
        Body::Query(query) => inputs.copy(query),
        Body::Do(_) => refuse("how the source runs DO"),
    };
    match checked {
        Ok(shape) => Ok(Ok(shape)),
        Err(Refusal::DependsOn(reason)) => Ok(Err(reason)),
        Err(Refusal::Failed(error)) => Err(error),
    }
}

impl<'a> Inputs<'a> {
    fn insert(self, insert: &Insert) -> Checked<Shape> {
        let table = self.table(&insert.table, &insert.partitions)?;
        self.definitions(table, true)?;
        let columns: Vec<&Column> = match &insert.columns {
            Some(paths) => paths.iter().map(|it| column(table, it)).collect::<Checked<_>>()?,
            None => table.columns.iter().filter(|it| !it.invisible).collect(),
        };
        self.duplicates(insert, table)?;
        let shape = Shape { inserts: true, ignores: insert.ignore, ..Shape::default() };
        let query = match &insert.source {
            InsertSource::Query(query) => query,
            InsertSource::Rows(rows) => {
                let mut is_checked = self.rows(rows, &columns)?;
                if let Some(bulk) = &insert.bulk {
                    for chunk in bulk.chunks() {
                        let (rows, _charge) = parse_rows(chunk, bulk.mode)?;
                        is_checked &= self.rows(&rows, &columns)?;
                    }
                }
                is_checked &= insert.updates.is_empty() && !table.columns.iter().any(is_computed);
                return Ok(Shape { is_checked, ..shape });
            }
        };
        let (select, source) = self.search(query)?;
        if checksum::is_checksum(&columns, select) {
            return Ok(Shape { is_checksum: true, ..shape });
        }
        let (terms, is_single) = self.results(select, source)?;
        require(insert.updates.is_empty(), ORDER)?;
        require(is_single || !(insert.replace || insert.ignore), ORDER)?;
        for (term, column) in terms.iter().zip(columns) {
            conversions::store(term, column, self.cx)?;
        }
        Ok(Shape { is_unordered: !is_single, ..shape })
    }

    /// Returns whether all values are constants that their columns hold.
    fn rows(self, rows: &[Vec<Expr>], columns: &[&Column]) -> Checked<bool> {
        let (scope, mut is_checked) = (self.scope(None, Readable::Plain), true);
        for (value, column) in rows.iter().flat_map(|row| row.iter().zip(columns)) {
            if !matches!(value, Expr::Default) {
                let term = scope.term(value)?;
                conversions::store(&term, column, self.cx)?;
                is_checked &= term.constant.is_some();
            }
        }
        Ok(is_checked)
    }

    fn duplicates(self, insert: &Insert, table: &Table) -> Checked<()> {
        // A row that only the source has skipped would leave no trace here.
        let skips_only_duplicates = table.checks.is_empty() && insert.updates.is_empty();
        require(!insert.ignore || skips_only_duplicates, "which rows IGNORE skips")?;
        if insert.updates.is_empty() {
            return Ok(());
        }
        // Servers check the primary key first, and the others in different orders.
        let keys = table.indexes.iter().filter(|it| it.unique && it.id != IndexId::PRIMARY);
        require(keys.count() < 2, "the order of unique keys in ON DUPLICATE KEY UPDATE")?;
        let renames = insert.alias.iter().any(|(_, columns)| !columns.is_empty());
        require(!renames, "other names for the columns of the new row")?;
        self.assignments(&insert.updates, table)
    }

    fn change(self, change: &Change) -> Checked<Shape> {
        require(change.with.is_none(), ONE_TABLE)?;
        let Some(table) = self.only_table(&change.from)? else { return refuse(ONE_TABLE) };
        require(!change.ignore, "which rows IGNORE skips")?;
        require(change.limit.is_none(), LIMIT)?;
        check_order(&change.order)?;
        self.condition(change.condition.as_ref(), Some(table))?;
        if let Action::Update(assignments) = &change.action {
            let takes_defaults = assignments.iter().any(|it| matches!(it.1, Expr::Default));
            self.definitions(table, takes_defaults)?;
            self.assignments(assignments, table)?;
        }
        Ok(Shape::default())
    }

    /// Servers give computed columns different types.
    fn copy(self, query: &Query) -> Checked<Shape> {
        let (select, source) = self.search(query)?;
        let (terms, _) = self.results(select, source)?;
        require(terms.iter().all(Term::is_column), "the types that the source gives expressions")?;
        Ok(Shape { inserts: true, is_unordered: true, ..Shape::default() })
    }

    fn assignments(self, assignments: &[(Path, Expr)], table: &Table) -> Checked<()> {
        let scope = self.scope(Some(table), Readable::Plain);
        let mut assigned = std::collections::BTreeSet::new();
        for (path, value) in assignments {
            let column = column(table, path)?;
            require(assigned.insert(column.id), "two assignments to one column")?;
            if !matches!(value, Expr::Default) {
                conversions::store(&scope.term(value)?, column, self.cx)?;
            }
        }
        Ok(())
    }

    /// The generated columns and the defaults that a write computes follow the same rules.
    fn definitions(self, table: &Table, takes_defaults: bool) -> Checked<()> {
        let inputs = Inputs { cx: &neutral(self.cx), ..self };
        for column in &table.columns {
            let (sql, row) = match (&column.generated, &column.default) {
                (Some(generated), _) => (&generated.expression, Some(table)),
                (_, Some(ColumnDefault::Expression(sql))) if takes_defaults => (sql, None),
                _ => continue,
            };
            let expr = parse_expression(sql.as_bytes(), SqlMode::default())?;
            let term = inputs.scope(row, Readable::All).term(&expr);
            match term.and_then(|term| conversions::store(&term, column, inputs.cx)) {
                Err(Refusal::DependsOn(reason)) => {
                    return refuse(format!("{reason} in the column {}", column.name));
                }
                other => other?,
            }
        }
        Ok(())
    }

    /// A query without any clause but WHERE and ORDER BY, with its table if it has one.
    fn search<'q>(self, query: &'q Query) -> Checked<(&'q Select, Option<&'a Table>)> {
        let QueryBody::Select(select) = &query.body else { return refuse(ONE_TABLE) };
        require(query.limit.is_none(), LIMIT)?;
        require(query.locks.is_empty(), "the locks of other sessions")?;
        let groups = select.distinct || !select.group_by.is_empty() || select.having.is_some();
        require(query.with.is_none() && !groups && select.windows.is_empty(), ONE_TABLE)?;
        check_order(&query.order)?;
        Ok((select, self.only_table(&select.from)?))
    }

    /// The columns of a search, and whether it gives one row at most.
    fn results(self, select: &Select, table: Option<&Table>) -> Checked<(Vec<Term>, bool)> {
        self.condition(select.condition.as_ref(), table)?;
        let counts = select.items.iter().any(counts_rows);
        let (scope, mut terms) = (self.scope(table.filter(|_| !counts), Readable::Stored), vec![]);
        for item in &select.items {
            match item {
                _ if counts_rows(item) => terms.push(Term::computed(Type::bigint())),
                SelectItem::Value(value, ..) => terms.push(scope.term(value)?),
                SelectItem::Star(..) => {
                    for column in table.iter().flat_map(|it| &it.columns).filter(|it| !it.invisible)
                    {
                        terms.push(scope.column(&column.name)?);
                    }
                }
            }
        }
        Ok((terms, counts || table.is_none()))
    }

    fn condition(self, condition: Option<&Expr>, table: Option<&Table>) -> Checked<()> {
        condition.map_or(Ok(()), |it| self.scope(table, Readable::Stored).condition(it))
    }

    fn only_table(self, from: &[Joins]) -> Checked<Option<&'a Table>> {
        match from {
            [] => Ok(None),
            [Joins { first: Factor::Dual, joins }] if joins.is_empty() => Ok(None),
            [Joins { first: Factor::Table(named), joins }] if joins.is_empty() => {
                self.table(&named.path, &named.partitions).map(Some)
            }
            _ => refuse(ONE_TABLE),
        }
    }

    fn table(self, path: &Path, partitions: &[String]) -> Checked<&'a Table> {
        require(partitions.is_empty(), "the rows that the source has in a partition")?;
        let mut parts = path.iter().rev().map(|it| it.value.as_str());
        let name = parts.next().unwrap_or_default();
        let database = parts.next().or(self.database).unwrap_or_default();
        match self.tables.iter().find(|it| it.name.name == name && it.name.database == database) {
            Some(table) => Ok(table),
            None => refuse(format!("{database}.{name}, which is no replicated table")),
        }
    }

    fn scope<'s>(self, table: Option<&'s Table>, readable: Readable) -> Scope<'s>
    where
        'a: 's,
    {
        Scope { inputs: self, table, readable }
    }
}

fn column<'t>(table: &'t Table, path: &Path) -> Checked<&'t Column> {
    match path.last().and_then(|name| table.column_named(&name.value)) {
        Some(at) => Ok(&table.columns[at]),
        None => refuse("a name that is no column"),
    }
}

fn is_computed(column: &Column) -> bool {
    column.generated.is_some() || matches!(column.default, Some(ColumnDefault::Expression(_)))
}

/// Without LIMIT, an order changes no row.
fn check_order(keys: &[OrderKey]) -> Checked<()> {
    require(keys.iter().all(|key| matches!(key.expr, Expr::Column(_))), "an expression in ORDER BY")
}

fn counts_rows(item: &SelectItem) -> bool {
    matches!(item, SelectItem::Value(Expr::Call(call), ..)
        if call.name == "count" && call.args.is_empty() && call.over.is_none())
}
