//! Changes rows, and keeps their indexes and constraints.
//!
//! `values` makes a complete and valid row from what a statement gives. `editor` writes one change
//! of a row: it locks every key that the change touches, checks unique keys, and follows foreign
//! keys (`foreign`). `insert` and `change` run the statements. They work in batches, so that the
//! locks and checks of many rows share one request, but rows still take effect one by one and in
//! order, as in MySQL.

mod analysis;
mod change;
mod editor;
mod finder;
mod foreign;
mod guessed_locks;
mod ids;
mod insert;
mod insert_select;
mod maintenance;
mod messages;
mod postings;
mod rebuild;
mod repair;
mod row_hash;
mod safe_updates;
mod triggers;
mod values;
mod views;

use std::sync::Arc;

use bytes::Bytes;
use sql_types::{Context, Result, Value};

use crate::bind::copied_form;
use crate::bind::row::{generated_columns, row_expression};
use crate::ir::partition::Partitioner;
use crate::ir::{Expr, ViewCheck};
use crate::layout::{Decoder, Layout};
use crate::programs::Trigger;
use crate::schema::{ColumnDefault, ForeignKey, Table, TableId};
use crate::session::Session;
use foreign::{Child, Parent};

pub(crate) use change::{ChangePlan, ChangeTarget};
pub use finder::RowFinder;
pub use ids::UnusedIds;
pub(crate) use insert::{InsertPlan, NewRows, Upsert};
pub use rebuild::ChangedRows;

/// How many rows share one request for locks.
const BATCH_ROWS: usize = 512;

/// A row with the key under which it is stored.
#[derive(Clone, Debug)]
pub struct StoredRow {
    /// Its key.
    pub key: Bytes,
    /// The values of all columns, in their order.
    pub values: Vec<Value>,
}

/// What an insert does with a row that would duplicate a unique key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnDuplicate {
    /// The statement fails.
    #[default]
    Fail,
    /// The row is skipped with a warning, as is any row that breaks a constraint.
    Ignore,
    /// The existing rows are deleted first.
    Replace,
}

/// Writes the rows of one table. It checks no privileges.
pub struct TableWriter {
    pub(crate) view_checks: Vec<ViewCheck>,
    /// The condition of the view through which a REPLACE goes.
    pub(crate) replaceable: Option<ViewCheck>,
    /// How many slots the conditions of views need, if the writer is used without its statement.
    pub(crate) slot_count: usize,
    /// Whether its statement calls a stored function.
    pub(crate) calls_functions: bool,
    /// Whether it may change a table that the query of its INSERT reads.
    pub(crate) changes_source: bool,
    triggers: Vec<Trigger>,
    /// The table itself, and then those that its foreign keys can reach.
    targets: Vec<Target>,
}

/// `column = value` in an UPDATE. A value of `None` stands for DEFAULT.
pub(crate) struct Assignment {
    pub column: usize,
    pub value: Option<Expr>,
}

/// A table with its expressions bound and its foreign keys resolved.
struct Target {
    layout: Layout,
    decoder: Decoder,
    generated: Vec<(usize, Expr)>,
    virtuals: Vec<(usize, Expr)>,
    /// Whether an index has a virtual column.
    indexes_virtuals: bool,
    /// The defaults that are expressions, by position.
    defaults: Vec<Option<Expr>>,
    /// The enforced checks with their names, in the order of those names.
    checks: Vec<(String, Expr)>,
    parents: Vec<Parent>,
    children: Vec<Child>,
    /// False for a child table that is only searched.
    written: bool,
    /// Whether an update may assign NULL to any column, because a trigger can still replace it.
    defers_nulls: bool,
    /// The positions of the columns whose values are stored as they are given.
    unconverted: Vec<usize>,
    /// The rebuild in whose change log each changed row is noted.
    rebuild: Option<TableId>,
    /// The partitions in which new rows must lie.
    partitions: Option<Arc<Partitioner>>,
}

/// The position of the writer's own table among its targets.
const OWN: usize = 0;

impl TableWriter {
    /// Prepares to write `table`.
    pub fn new(table: Arc<Table>, session: &mut dyn Session, cx: &Context) -> Result<TableWriter> {
        TableWriter::build(table, session, cx, true)
    }

    /// Stores the values of these columns as they are given, whatever the mode says about them.
    /// They must have their columns' types.
    pub fn skip_conversion(&mut self, columns: Vec<usize>) {
        self.targets[OWN].unconverted = columns;
    }

    /// Returns the tables that a write may touch, each with whether it may be changed.
    pub fn tables(&self) -> impl Iterator<Item = (&Arc<Table>, bool)> {
        let parents = self.targets.iter().flat_map(|target| &target.parents);
        let parents = parents.filter_map(|parent| Some((parent.table()?, false)));
        self.targets.iter().map(|target| (target.table(), target.written)).chain(parents)
    }

    /// Unless `changes_rows`, the writer can only add rows, and so needs no child tables.
    pub(crate) fn build(
        table: Arc<Table>,
        session: &mut dyn Session,
        cx: &Context,
        changes_rows: bool,
    ) -> Result<TableWriter> {
        let mut pending = Vec::from_iter((changes_rows && !table.temporary).then_some(OWN));
        let mut targets = vec![Target { written: true, ..Target::new(table, session, cx)? }];
        while let Some(at) = pending.pop() {
            let (parent, mut links) = (targets[at].table().clone(), Vec::new());
            for child in session.children(&parent.name) {
                let known = targets.iter().position(|target| target.table().id == child.id);
                let target = known.unwrap_or(targets.len());
                if known.is_none() {
                    targets.push(Target::new(child, session, cx)?);
                }
                let child = targets[target].table().clone();
                for key in child.foreign_keys.iter().filter(|key| key.parent == parent.name) {
                    if key.changes_rows() && !targets[target].written {
                        targets[target].written = true;
                        pending.push(target);
                    }
                    let link =
                        Child::new(&targets[at].layout, key, target, &targets[target].layout);
                    let name = format!("{}/{}", child.name.database, key.name);
                    links.extend(link.map(|link| (name, link)));
                }
            }
            // InnoDB follows the keys in this order.
            links.sort_by(|a, b| a.0.cmp(&b.0));
            targets[at].children.extend(links.into_iter().map(|(_, link)| link));
        }
        Ok(TableWriter {
            view_checks: Vec::new(),
            replaceable: None,
            slot_count: 0,
            calls_functions: false,
            changes_source: false,
            triggers: Vec::new(),
            targets,
        })
    }

    /// Lets it write only the rows of some partitions.
    pub(crate) fn restrict(&mut self, partitions: Arc<Partitioner>) {
        self.targets[OWN].partitions = Some(partitions);
    }

    /// Returns whether the cascade of a foreign key may come back to its own table.
    pub(crate) fn cascades_back(&self) -> bool {
        self.keys_to_itself().next().is_some()
    }

    /// Returns the foreign keys of its table that its own changes may reach.
    pub(crate) fn keys_to_itself(&self) -> impl Iterator<Item = &ForeignKey> {
        let children = self.targets.iter().flat_map(|it| &it.children);
        children.filter(|child| child.target == OWN).map(|child| &child.key)
    }

    pub(crate) fn table(&self) -> &Table {
        self.own().table()
    }

    fn own(&self) -> &Target {
        &self.targets[OWN]
    }
}

impl Target {
    fn new(table: Arc<Table>, session: &mut dyn Session, cx: &Context) -> Result<Target> {
        let defaults = table.columns.iter().map(|column| match &column.default {
            Some(ColumnDefault::Expression(sql)) => {
                row_expression(sql, &table, cx).map(|it| Some(copied_form(it, &column.ty)))
            }
            _ => Ok(None),
        });
        let checks =
            table.checks.iter().filter(|check| check.enforced).map(|check| {
                Ok((check.name.clone(), row_expression(&check.expression, &table, cx)?))
            });
        let mut checks = checks.collect::<Result<Vec<_>>>()?;
        checks.sort_by(|a, b| a.0.cmp(&b.0));
        let layout = Layout::new(Arc::clone(&table));
        let parents = table.foreign_keys.iter().map(|key| Parent::new(&layout, key, session));
        let generated = generated_columns(&table, cx, false)?;
        let virtuals = generated.iter().filter(|(at, _)| table.columns[*at].is_virtual());
        let mut parts = table.indexes.iter().flat_map(|index| &index.parts);
        Ok(Target {
            indexes_virtuals: parts.any(|it| table.columns[table.position(it.column)].is_virtual()),
            decoder: Decoder::new(&table, |_| true),
            virtuals: virtuals.cloned().collect(),
            generated,
            defaults: defaults.collect::<Result<_>>()?,
            checks,
            parents: parents.collect(),
            children: Vec::new(),
            written: false,
            defers_nulls: false,
            unconverted: Vec::new(),
            rebuild: session.rebuild_of(&table),
            partitions: Partitioner::new(&table)?.map(Arc::new),
            layout,
        })
    }

    fn table(&self) -> &Arc<Table> {
        &self.layout.table
    }
}
