//! Binds the FROM clause and its joins.

use sql_types::{Error, Result, Type};
use sqlparser::ast::{self, JoinConstraint, JoinOperator, TableFactor};

use super::branches::for_condition;
use super::scope::{Clause, Field, ambiguous};
use super::view::place_of;
use super::{Binder, with_stack};
use crate::expr::{Expr, Op};
use crate::plan::logical::{Joined, Member};
use crate::schema::same_name;
use crate::syntax::rewrite::Edit;
use crate::syntax::tree::parts_of;

/// MySQL's limit. The planner keeps sets of tables in 64 bits.
const TABLES_MAX: usize = 61;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Inner,
    Left,
    Right,
}

impl<'a> Binder<'a> {
    /// Binds the tables, and adds their columns to the current scope.
    pub(super) fn from(&mut self, tables: &'a [ast::TableWithJoins]) -> Result<Joined> {
        let mut joined = Joined::default();
        for table in tables {
            joined.absorb(self.joins(table)?);
            check_size(&joined)?;
        }
        Ok(joined)
    }

    /// Adds the columns of one table to the current scope.
    pub(super) fn add_fields(&mut self, fields: Vec<Field>) -> Result<()> {
        let known = &mut self.scope().fields;
        if let Some(Field { item, database, .. }) = fields.first() {
            let clashes = |other: &Field| {
                other.item.table_alias == item.table_alias
                    && (other.database == *database
                        || other.database.is_empty()
                        || database.is_empty())
            };
            if known.iter().any(clashes) {
                return Err(duplicate_alias(&item.table_alias));
            }
        }
        known.extend(fields);
        Ok(())
    }

    fn joins(&mut self, tables: &'a ast::TableWithJoins) -> Result<Joined> {
        let start = self.scope().fields.len();
        let mut left = self.factor(&tables.relation)?;
        for join in &tables.joins {
            let (kind, constraint) = match &join.join_operator {
                JoinOperator::Join(on) | JoinOperator::Inner(on) | JoinOperator::CrossJoin(on) => {
                    (Kind::Inner, on)
                }
                JoinOperator::StraightJoin(on) => {
                    left.straight = true;
                    (Kind::Inner, on)
                }
                JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (Kind::Left, on),
                JoinOperator::Right(on) | JoinOperator::RightOuter(on) => (Kind::Right, on),
                _ => return Err(Error::syntax("a join has a form that MySQL does not have")),
            };
            let middle = self.scope().fields.len();
            let (right, dependencies) = self.tracked(|binder| binder.factor(&join.relation))?;
            if kind == Kind::Right && dependencies.outer.iter().any(|&slot| left.owns(slot)) {
                return Err(Error::unsupported("a lateral reference to the left of a RIGHT JOIN"));
            }
            if matches!(constraint, JoinConstraint::Natural) {
                let names = self.common_names(start, middle);
                self.edit(place_of(&join.relation), |_| Edit::Using(names));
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
        kind: Kind,
        constraint: &'a JoinConstraint,
        start: usize,
        middle: usize,
    ) -> Result<Joined> {
        let mut conditions = Vec::new();
        let common = match constraint {
            JoinConstraint::On(condition) => {
                let scope = self.scope();
                (scope.first_visible, scope.clause) = (start, Clause::On);
                for_condition(self.expression(condition)?).split_into(&mut conditions);
                let scope = self.scope();
                (scope.first_visible, scope.clause) = (0, Clause::From);
                None
            }
            JoinConstraint::Using(names) => {
                Some(names.iter().map(|name| parts_of(name).join(".")).collect())
            }
            JoinConstraint::Natural => Some(self.common_names(start, middle)),
            JoinConstraint::None if kind == Kind::Inner => None,
            _ => return Err(Error::syntax("an outer join needs ON or USING")),
        };
        let mut fields = self.scope().fields.split_off(start);
        let mut right_fields = fields.split_off(middle - start);
        let (mut joined, mut other) = (left, right);
        if kind == Kind::Right {
            std::mem::swap(&mut joined, &mut other);
            std::mem::swap(&mut fields, &mut right_fields);
        }
        let (mut fields, mut other_fields) = (fields, right_fields);
        if let Some(names) = &common {
            conditions = self.merge_columns(names, &mut fields, &mut other_fields)?;
        }
        other.conditions.extend(conditions);
        if kind == Kind::Inner {
            joined.absorb(other);
        } else {
            let matched = self.bindings.slots.allocate(1).start;
            other_fields.iter_mut().for_each(|field| pad(&mut field.item.expr, &other, matched));
            joined.members.push(Member::Outer { inner: other, matched });
        }
        if kind == Kind::Right && common.is_none() {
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
            conditions.push(self.function("=", sides)?);
        }
        first.sort_by_key(|field| !names.iter().any(|name| is_named(field, name)));
        Ok(conditions)
    }

    fn factor(&mut self, factor: &'a TableFactor) -> Result<Joined> {
        let no_alias = || Error::new(1248, "Every derived table must have its own alias");
        match factor {
            TableFactor::Table { partitions, .. } if !partitions.is_empty() => {
                Err(Error::unsupported("PARTITION"))
            }
            TableFactor::Table {
                name, alias, args: None, with_hints, index_directives, ..
            } if with_hints.is_empty() && alias.iter().all(|alias| alias.columns.is_empty()) => {
                match &name.0[..] {
                    [only] if only.to_string().eq_ignore_ascii_case("dual") => {
                        Ok(Joined::default())
                    }
                    _ => {
                        let alias = alias.as_ref().map(|alias| alias.name.value.as_str());
                        self.named_table(&parts_of(name), alias, index_directives)
                    }
                }
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                self.derived_table(subquery, alias.as_ref().ok_or_else(no_alias)?, *lateral)
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                with_stack(|| self.joins(table_with_joins))
            }
            TableFactor::JsonTable { json_expr, json_path, columns, alias } => {
                let unnamed = || Error::new(3667, "Every table function must have an alias");
                let alias = &alias.as_ref().ok_or_else(unnamed)?.name.value;
                self.json_table(json_expr, &json_path.value, columns, alias)
            }
            _ => Err(Error::syntax("a table reference has a form that MySQL does not have")),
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
            let ty = nullable.ty.clone();
            Expr::new(
                Op::Case,
                vec![Expr::slot(matched, Type::boolean()), nullable, Expr::null()],
                ty,
            )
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
