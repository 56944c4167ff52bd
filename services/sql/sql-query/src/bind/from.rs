//! Binds the FROM clause and its joins.

use std::sync::Arc;

use sql_types::{Error, Result, Type};

use super::binder::Binder;
use super::branches::for_condition;
use super::folding::add_simplified;
use super::json_table::json_table;
use super::operands::exact_operands;
use super::scope::{Clause, Field, ambiguous, names};
use crate::ir::partition::Partitioner;
use crate::ir::{Expr, Joined, Member, Op, Slot, SourceKind};
use crate::schema::same_name;
use crate::stack::with_stack;
use crate::syntax::rewrite::Edit;
use crate::syntax::tree as ast;
use crate::syntax::tree::{Factor, JoinCondition, JoinKind};

/// MySQL's limit. The planner keeps sets of tables in 64 bits.
const TABLES_MAX: usize = 61;

impl<'a> Binder<'a> {
    /// Binds the tables, and adds their columns to the current scope.
    pub fn from(&mut self, tables: &'a [ast::Joins]) -> Result<Joined> {
        let mut joined = Joined::default();
        for table in tables {
            joined.absorb(self.joins(table)?);
            check_size(&joined)?;
        }
        Ok(joined)
    }

    fn joins(&mut self, tables: &'a ast::Joins) -> Result<Joined> {
        let start = self.scope().fields.len();
        let mut left = self.factor(&tables.first)?;
        for join in &tables.joins {
            let (kind, constraint) = (join.kind, &join.condition);
            left.straight |= kind == JoinKind::Straight;
            let middle = self.scope().fields.len();
            let (right, dependencies) = self.tracked(|binder| binder.factor(&join.table))?;
            if kind == JoinKind::Right && dependencies.outer.iter().any(|&slot| left.owns(slot)) {
                return Err(Error::unsupported("a lateral reference to the left of a RIGHT JOIN"));
            }
            if let (Some(edits), &JoinCondition::Natural(place)) = (&mut self.edits, constraint) {
                let names = self.scopes.current().common_names(start, middle);
                edits.add(place, Edit::Using(names, place.end));
            }
            left = self.join(left, right, kind, constraint, start, middle)?;
            check_size(&left)?;
        }
        Ok(left)
    }

    /// The left side's fields begin at `start`, and the right side's at `middle`.
    fn join(
        &mut self,
        left: Joined,
        right: Joined,
        kind: JoinKind,
        constraint: &'a JoinCondition,
        start: usize,
        middle: usize,
    ) -> Result<Joined> {
        let mut conditions = Vec::new();
        let common = match constraint {
            JoinCondition::On(condition) => {
                let scope = self.scope();
                (scope.first_visible, scope.clause) = (start, Clause::On);
                let condition = for_condition(self.expression(condition)?);
                add_simplified(condition, &mut self.bindings.slots.known, &mut conditions);
                let scope = self.scope();
                (scope.first_visible, scope.clause) = (0, Clause::From);
                None
            }
            JoinCondition::Using(names) => Some(names.clone()),
            JoinCondition::Natural(_) => Some(self.scope().common_names(start, middle)),
            JoinCondition::None => None,
        };
        let mut fields = self.scope().fields.split_off(start);
        let mut other_fields = fields.split_off(middle - start);
        let (mut joined, mut other) = (left, right);
        if kind == JoinKind::Right {
            std::mem::swap(&mut joined, &mut other);
            std::mem::swap(&mut fields, &mut other_fields);
        }
        if let Some(names) = &common {
            conditions = self.merge_columns(names, &mut fields, &mut other_fields)?;
        }
        other.conditions.extend(conditions);
        if matches!(kind, JoinKind::Inner | JoinKind::Straight) {
            joined.absorb(other);
        } else {
            let matched = self.bindings.slots.allocate(1).start;
            other_fields.iter_mut().for_each(|field| pad(&mut field.item.expr, &other, matched));
            joined.members.push(Member::Outer { inner: other, matched });
        }
        if kind == JoinKind::Right && common.is_none() {
            std::mem::swap(&mut fields, &mut other_fields);
        }
        self.scope().fields.extend(fields.into_iter().chain(other_fields));
        Ok(joined)
    }

    /// Returns the conditions of USING. The common columns of `first` move to its front, and those
    /// of `second` lose their unqualified names.
    fn merge_columns(
        &mut self,
        names: &[String],
        first: &mut [Field],
        second: &mut [Field],
    ) -> Result<Vec<Expr>> {
        let is_named =
            |field: &Field, name: &str| !field.shadowed && same_name(&field.item.name, name);
        let find = |fields: &[Field], name: &str| {
            let mut found = (0..fields.len()).filter(|&at| is_named(&fields[at], name));
            match (found.next(), found.next()) {
                (Some(at), None) => Ok(at),
                (Some(_), Some(_)) => Err(ambiguous(name, Clause::From)),
                (None, _) => Err(Error::unknown_column(name, Clause::From.name())),
            }
        };
        let mut conditions = Vec::new();
        for name in names {
            let (kept, merged) = (find(first, name)?, find(second, name)?);
            second[merged].shadowed = true;
            let sides = vec![first[kept].item.expr.clone(), second[merged].item.expr.clone()];
            sides.iter().for_each(|side| self.note(side));
            let sides = exact_operands(sides, &mut self.typer())?;
            conditions.push(self.typer().function("=", sides)?);
        }
        first.sort_by_key(|field| !names.iter().any(|name| is_named(field, name)));
        Ok(conditions)
    }

    fn factor(&mut self, factor: &'a Factor) -> Result<Joined> {
        let no_alias = || Error::new(1248, "Every derived table must have its own alias");
        match factor {
            Factor::Dual => Ok(Joined::default()),
            Factor::Table(table) => {
                let path = names(&table.path);
                let joined = self.named_table(&table.path, table.alias.as_deref(), &table.hints)?;
                self.read_partitions(joined, &path, &table.partitions)
            }
            Factor::Derived { query, alias, lateral } => {
                self.derived_table(query, alias.as_ref().ok_or_else(no_alias)?, *lateral)
            }
            Factor::Nested(joins) => with_stack(|| self.joins(joins)),
            Factor::JsonTable { document, rows, alias } => {
                let unnamed = || Error::new(3667, "Every table function must have an alias");
                let alias = alias.as_ref().ok_or_else(unnamed)?;
                let (document, dependencies) =
                    self.tracked(|binder| binder.expression(document))?;
                let filled = json_table(document, rows, alias, &mut self.bindings.slots, self.cx)?;
                self.scopes.add_table(filled.into_source(alias.clone(), dependencies.outer, true))
            }
        }
    }

    /// Lets a statement read and write only some partitions of the table at `path`.
    pub(super) fn read_partitions(
        &mut self,
        mut table: Joined,
        path: &[&str],
        names: &[String],
    ) -> Result<Joined> {
        let Some((first, partitions)) = self.select_partitions(&table, path, names)? else {
            return Ok(table);
        };
        let columns = partitions.columns().iter().map(|&at| {
            self.bindings.slots.mark_used(first + at);
            Expr::slot(first + at, partitions.table().columns[at].ty.clone())
        });
        let (columns, test) = (columns.collect(), Op::InPartitions(partitions));
        table.conditions.push(Expr::new(test, columns, Type::boolean().not_null()));
        Ok(table)
    }

    /// The same for writes alone. Returns the table's first slot with its selection, if any.
    pub fn select_partitions(
        &mut self,
        table: &Joined,
        path: &[&str],
        names: &[String],
    ) -> Result<Option<(Slot, Arc<Partitioner>)>> {
        if names.is_empty() {
            return Ok(None);
        }
        let (name, sources) = (self.origin.table_name(path)?, table.sources());
        let stored = sources.first().and_then(|source| match &source.kind {
            SourceKind::Stored(stored) => Some((source.slots.start, &stored.layout.table)),
            _ => None,
        });
        // The table of a view has another name.
        let Some((first, table)) = stored.filter(|(_, table)| table.name == name) else {
            return Err(Error::new(1747, "PARTITION () clause on non partitioned table"));
        };
        let selection = (first, Arc::new(Partitioner::selecting(table, names)?));
        self.bindings.partitions.push(selection.clone());
        Ok(Some(selection))
    }
}

/// Makes a column of the inner side of an outer join NULL in padded rows. A merged derived table
/// may have columns, such as constants, that would not become NULL by themselves.
fn pad(column: &mut Expr, inner: &Joined, matched: usize) {
    let nullable = column.nullable();
    *column = match column.as_slot() {
        Some(slot) if inner.owns(slot) => nullable,
        _ => {
            let (ty, matched) = (nullable.ty.clone(), Expr::slot(matched, Type::boolean()));
            Expr::new(Op::Case, vec![matched, nullable, Expr::null()], ty)
        }
    };
}

fn check_size(joined: &Joined) -> Result<()> {
    fn size(joined: &Joined) -> usize {
        let sizes = joined.members.iter().map(|member| match member {
            Member::Source(_) => 1,
            Member::Outer { inner, .. } => size(inner).max(1),
        });
        sizes.sum()
    }
    if size(joined) > TABLES_MAX {
        let message = format!("Too many tables; MySQL can only use {TABLES_MAX} tables in a join");
        return Err(Error::new(1116, message));
    }
    Ok(())
}
