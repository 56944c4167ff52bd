//! Binds the FROM clause and its joins.

use sql_types::{Error, Result, Type};

use super::Binder;
use super::branches::for_condition;
use super::scope::{Clause, Field, ambiguous, names};
use crate::ir::{Expr, Joined, Member, Op};
use crate::schema::same_name;
use crate::stack::with_stack;
use crate::syntax::rewrite::Edit;
use crate::syntax::tree::{self as ast, Factor, JoinCondition, JoinKind};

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
            if let JoinCondition::Natural(place) = *constraint {
                let names = self.common_names(start, middle);
                self.edit(place, |_| Edit::Using(names, place.end));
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
                self.simplified(condition).split_into(&mut conditions);
                let scope = self.scope();
                (scope.first_visible, scope.clause) = (0, Clause::From);
                None
            }
            JoinCondition::Using(names) => Some(names.clone()),
            JoinCondition::Natural(_) => Some(self.common_names(start, middle)),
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

    /// Returns the columns by which NATURAL joins the fields from `start` with those from `middle`.
    fn common_names(&mut self, start: usize, middle: usize) -> Vec<String> {
        let (left, right) = self.scope().fields[start..].split_at(middle - start);
        let shown = |field: &&Field| !field.shadowed && !field.invisible;
        let names = left.iter().filter(shown).map(|field| field.item.name.clone());
        let in_right = |name: &String| {
            right.iter().filter(shown).any(|field| same_name(&field.item.name, name))
        };
        names.filter(in_right).collect()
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
            let sides = self.exact_operands(sides)?;
            conditions.push(self.function("=", sides)?);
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
                self.note_bare_table(&table.path);
                let joined = self.named_table(&path, table.alias.as_deref(), &table.hints)?;
                self.read_partitions(joined, &path, &table.partitions)
            }
            Factor::Derived { query, alias, lateral } => {
                self.derived_table(query, alias.as_ref().ok_or_else(no_alias)?, *lateral)
            }
            Factor::Nested(joins) => with_stack(|| self.joins(joins)),
            Factor::JsonTable { document, rows, alias } => {
                let unnamed = || Error::new(3667, "Every table function must have an alias");
                self.json_table(document, rows, alias.as_ref().ok_or_else(unnamed)?)
            }
        }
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

pub(super) fn duplicate_alias(alias: &str) -> Error {
    Error::new(1066, format!("Not unique table/alias: '{alias}'"))
}
