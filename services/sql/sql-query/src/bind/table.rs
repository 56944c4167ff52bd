//! Binds references to tables, views and derived tables.

use std::ops::Range;
use std::sync::Arc;

use sql_types::{Coercibility, Error, Kind, Result, Type};

use super::binder::{Binder, Dependencies};
use super::row::{generated_columns, json_columns};
use super::scope::{Field, names};
use super::source::{as_column, rename, table_fields};
use crate::ir::{Block, Expr, Item, Joined, Slot, Source, SourceKind, Stored};
use crate::layout::Layout;
use crate::schema::{IndexState, Table, TableId, same_name};
use crate::session::Relation;
use crate::syntax::tree as ast;
use crate::syntax::tree::{HintKind, IndexHint};

/// Each use of a merged item repeats its expression, so larger ones are computed once instead.
const MERGED_SIZE_MAX: usize = 200;

/// The tables that a statement changes.
#[derive(Default)]
pub(crate) struct Targets {
    /// Its subqueries may not read them.
    pub tables: Vec<(TableId, String)>,
    /// The subqueries of such a statement may read its table under another alias.
    pub inserts_one_row: bool,
    /// In ON DUPLICATE KEY UPDATE: the slots of the existing row, which those of the new follow.
    pub upserted: Option<Range<Slot>>,
}

impl Targets {
    pub(super) fn is_any_of(&self, tables: &[TableId]) -> bool {
        self.tables.iter().any(|(id, _)| tables.contains(id))
    }

    fn check_read(&self, table: &Table, alias: &str) -> Result<()> {
        let conflicts =
            |(id, name): &&(_, String)| *id == table.id && (!self.inserts_one_row || name == alias);
        if let Some((_, target)) = self.tables.iter().find(conflicts) {
            let message =
                format!("You can't specify target table '{target}' for update in FROM clause");
            return Err(Error::new(1093, message));
        }
        Ok(())
    }
}

impl<'a> Binder<'a> {
    pub fn named_table(
        &mut self,
        path: &[ast::Ident],
        alias: Option<&str>,
        hints: &[IndexHint],
    ) -> Result<Joined> {
        let alias = alias.or(path.last().map(|name| &*name.value)).unwrap_or_default();
        if let [name] = path {
            if let Some(joined) = self.cte_reference(&name.value, alias)? {
                return Ok(joined);
            } else if let Some(edits) = &mut self.edits {
                edits.bare_tables.insert(name.span.start);
            }
        }
        let name = self.origin.table_name(&names(path))?;
        let is_outermost = self.bindings.query_depth == 0;
        let is_locked = self.scope().locking.is_exclusive(alias);
        self.privileges.check_named(&name, is_outermost, is_locked)?;
        let first = self.bindings.slots.count();
        let joined = match self.privileges.session("a subquery")?.relation(&name)? {
            None => return Err(Error::no_such_table(&name.database, &name.name)),
            // The invoker must not be able to replace a table of somebody else's view.
            Some(Relation::Table(table)) if table.temporary && self.origin.in_view() => {
                let message = format!("View's SELECT refers to a temporary table '{}'", name.name);
                return Err(Error::new(1352, message));
            }
            Some(Relation::Table(table)) => self.stored_table(table, alias, hints)?,
            Some(Relation::View(view)) => self.view(&view, alias)?,
            Some(Relation::Virtual(table)) => {
                let slots = self.bindings.slots.allocate(table.columns.len());
                let mut fields = table_fields(&table, alias, slots.start);
                // In MySQL, only the views of `information_schema` impose their spelling.
                let is_view =
                    table.name.database == "information_schema" && table.name.name != "INNODB_TRX";
                fields.iter_mut().for_each(|field| field.keeps_spelling = is_view);
                self.scopes.add_fields(fields)?;
                let (alias, kind) = (alias.to_owned(), SourceKind::Virtual(table));
                Joined::of(Source { alias, slots, outer: Vec::new(), keys: Vec::new(), kind })
            }
        };
        let named = (name, first..self.bindings.slots.count());
        self.scope().locking.checked.extend(is_locked.then(|| named.1.clone()));
        if self.origin.in_view() {
            self.bindings.in_views.push((named.clone(), self.privileges.definer.clone()));
        }
        self.privileges.note_named(named, is_outermost);
        Ok(joined)
    }

    fn stored_table(
        &mut self,
        table: Arc<Table>,
        alias: &str,
        hints: &[IndexHint],
    ) -> Result<Joined> {
        self.targets.check_read(&table, alias)?;
        self.bindings.add_table(&table, false);
        self.bindings.usage.named.entry(table.id).or_default();
        let slots = self.bindings.slots.allocate(table.columns.len() + 1);
        self.scopes.add_fields(table_fields(&table, alias, slots.start))?;
        let layout = Arc::new(Layout::new(table.clone()));
        let unique = layout.indexes.iter().filter(|index| {
            index.unique && index.parts.iter().all(|part| !table.columns[part.column].ty.nullable)
        });
        let keys =
            unique.map(|index| index.parts.iter().map(|part| slots.start + part.column).collect());
        let keys = keys.collect();
        let (mut usable, forced) = apply_hints(&layout, alias, hints)?;
        let computed = generated_columns(&table, self.cx, true)?;
        let differing = crate::indexed::differing_columns(&computed, self.cx);
        for (index, usable) in layout.indexes.iter().zip(&mut usable) {
            *usable &= !index.parts.iter().any(|part| differing.contains(&part.column));
        }
        let (json_keys, json_numbers) = json_columns(&table, &computed, self.cx);
        let stored = Stored {
            json_keys,
            json_numbers,
            computed,
            usable,
            forced,
            lock: self.bindings.default_lock,
            inherits_lock: true,
            statistics: self.privileges.session("a subquery")?.statistics(&table),
            layout,
        };
        let (alias, kind) = (alias.to_owned(), SourceKind::Stored(stored));
        Ok(Joined::of(Source { alias, slots, outer: Vec::new(), keys, kind }))
    }

    pub(super) fn derived_table(
        &mut self,
        query: &'a ast::Query,
        alias: &ast::Alias,
        lateral: bool,
    ) -> Result<Joined> {
        let scope = self.scope();
        scope.first_visible = if lateral { 0 } else { scope.fields.len() };
        let (mut block, dependencies) = self.tracked(|binder| binder.apart(|b| b.query(query)))?;
        self.scope().first_visible = 0;
        rename(&mut block.items, alias.columns.iter())?;
        self.derived(block, dependencies, &alias.name, "")
    }

    /// Binds a query that may read the tables that the statement changes.
    pub(super) fn apart<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let targets = std::mem::take(&mut self.targets.tables);
        let bound = bind(self);
        self.targets.tables = targets;
        bound
    }

    /// Adds a bound query to the current scope as a table.
    pub(super) fn derived(
        &mut self,
        mut block: Block,
        dependencies: Dependencies,
        alias: &str,
        database: &str,
    ) -> Result<Joined> {
        // MySQL's FOR UPDATE reaches only into a view that it merges. Only views have a database.
        if database.is_empty() || dependencies.is_materialized {
            block.from.shield_from_locks();
        }
        let (joined, items) = if is_mergeable(&block, &dependencies) {
            (block.from, block.items)
        } else {
            let slots = self.bindings.slots.allocate(block.items.len());
            let key = result_key(&block).map(|key| key.iter().map(|at| slots.start + at).collect());
            let items = slots.clone().zip(&block.items).map(|(slot, item)| Item {
                expr: Expr::slot(slot, materialized_type(&block, &item.expr)),
                ..item.clone()
            });
            let (items, keys) = (items.collect(), key.into_iter().collect());
            let (alias, kind) = (alias.to_owned(), SourceKind::Derived(Box::new(block)));
            (Joined::of(Source { alias, slots, outer: dependencies.outer, keys, kind }), items)
        };
        let fields = items.into_iter().enumerate().map(|(ordinal, mut item)| {
            alias.clone_into(&mut item.table_alias);
            Field::new(item, database, ordinal)
        });
        self.scopes.add_fields(fields.collect())?;
        Ok(joined)
    }
}

/// A computed year becomes a plain number, except for the MIN or MAX of a YEAR column.
fn materialized_type(block: &Block, item: &Expr) -> Type {
    let is_year =
        |it: &Expr| it.ty.kind == Kind::Year && it.ty.coercibility == Coercibility::Implicit;
    let mut calls = block.grouping.iter().flat_map(|grouping| &grouping.calls);
    let call = calls.find(|call| Some(call.slot) == item.as_slot());
    match item.ty.kind == Kind::Year && call.is_some_and(|call| call.exprs().all(is_year)) {
        true => Type { coercibility: Coercibility::Implicit, ..item.ty.clone() },
        false => as_column(item.ty.clone()),
    }
}

/// Returns whether a query's tables can become those of the query that uses it.
pub(super) fn is_mergeable(block: &Block, dependencies: &Dependencies) -> bool {
    let is_planned_once = |source: &&Source| match source.kind {
        // The result of a set operation must be kept if it is read many times.
        SourceKind::Planned { stable, .. } => stable,
        SourceKind::Set(_) => false,
        _ => true,
    };
    let sources = block.from.sources();
    block.only_projects()
        && block.order.is_empty()
        && block.items.iter().all(|item| item.expr.size <= MERGED_SIZE_MAX)
        && !dependencies.is_materialized
        && !sources.is_empty()
        && sources.iter().all(is_planned_once)
}

/// Returns the positions of the items that determine a row of a grouped query.
fn result_key(block: &Block) -> Option<Vec<usize>> {
    let grouping = block.grouping.as_ref().filter(|grouping| grouping.rollup.is_none())?;
    let item_of = |key: &Expr| block.items.iter().position(|item| item.expr.is_same(key));
    grouping.keys.iter().map(item_of).collect()
}

/// Returns which indexes may be used, and whether one of them must be.
fn apply_hints(layout: &Layout, alias: &str, hints: &[IndexHint]) -> Result<(Vec<bool>, bool)> {
    let (mut listed, mut ignored, mut forced) = (None, Vec::new(), false);
    for hint in hints {
        let list = match hint.kind {
            HintKind::Ignore => &mut ignored,
            _ => listed.get_or_insert_with(Vec::new),
        };
        forced |= hint.kind == HintKind::Force;
        for name in &hint.indexes {
            // MATCH uses its index whatever the hints say.
            if layout.text_indexes.iter().any(|index| same_name(&index.name, name)) {
                continue;
            }
            let found = layout.indexes.iter().position(|index| {
                let exists = !index.parts.is_empty() && index.state == IndexState::Public;
                exists && !index.invisible && same_name(&index.name, name)
            });
            let message = || format!("Key '{name}' doesn't exist in table '{alias}'");
            list.push(found.ok_or_else(|| Error::new(1176, message()))?);
        }
    }
    let usable = layout.indexes.iter().enumerate().map(|(at, index)| {
        !index.invisible
            && !ignored.contains(&at)
            && listed.as_ref().is_none_or(|list| list.contains(&at))
    });
    Ok((usable.collect(), forced))
}
