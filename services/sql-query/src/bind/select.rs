//! Binds one SELECT.

use sql_types::{Error, Kind, Result, Type, Value};
use sqlparser::ast::{
    self, Distinct, GroupByExpr, GroupByWithModifier, LimitClause, LockType, NonBlock, OrderByExpr,
    OrderBySort, SelectItem, SelectItemQualifiedWildcardKind,
};

use super::Binder;
use super::branches::for_condition;
use super::expression::column_path;
use super::scope::{Clause, Field, Scope};
use super::view::star_of;
use crate::expr::{Expr, Op};
use crate::plan::logical::{Block, Item, Joined, SourceKind};
use crate::plan::{Grouping, Limit, Lock, OnConflict, SortKey, Strength};
use crate::syntax::rewrite::Edit;
use crate::syntax::tree::{as_text, parts_of};

const COLUMNS_MAX: usize = 4096;

/// The clauses that follow the body of a query.
#[derive(Clone, Copy, Default)]
pub(super) struct Tail<'a> {
    pub order: &'a [OrderByExpr],
    pub limit: Option<&'a LimitClause>,
    pub locks: &'a [ast::LockClause],
}

impl<'a> Binder<'a> {
    /// Also returns the columns of the FROM clause.
    pub(super) fn select(
        &mut self,
        select: &'a ast::Select,
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        if select.into.is_some() {
            return Err(Error::new(
                3954,
                "Misplaced INTO clause: it must be in the outermost query",
            ));
        }
        self.scopes.push(Scope { named_windows: &select.named_window, ..Scope::new(Clause::From) });
        self.scope().locking.clauses = tail.locks;
        let mut from = self.from(&select.from)?;
        from.straight |= select.select_modifiers.as_ref().is_some_and(|given| given.straight_join);
        self.lock(&mut from, tail.locks)?;
        self.scope().clause = Clause::Items;
        select.projection.iter().try_for_each(|item| self.item(item))?;
        if self.scope().items.len() > COLUMNS_MAX {
            return Err(Error::new(1117, "Too many columns"));
        }
        self.condition(select.selection.as_ref(), &mut from)?;
        let rollup = self.group_by(&select.group_by)?;
        self.scope().clause = Clause::Having;
        let having = select.having.as_ref().map(|having| self.expression(having)).transpose()?;
        let having = having.map(for_condition);
        let distinct = match select.distinct {
            None | Some(Distinct::All) => false,
            Some(Distinct::Distinct) => true,
            Some(Distinct::On(_)) => return Err(Error::syntax("MySQL has no DISTINCT ON")),
        };
        self.finish(Block { from, having, distinct, ..Block::default() }, rollup, tail)
    }

    /// Binds ORDER BY and LIMIT, leaves the scope, and completes `block` from it.
    pub(super) fn finish(
        &mut self,
        mut block: Block,
        rollup: bool,
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        let aggregated = !self.scope().aggregates.is_empty() || !self.scope().group_keys.is_empty();
        block.order = self.order_by(tail.order)?;
        block.limit = self.limit_clause(tail.limit)?;
        let scope = self.scopes.pop().expect("the caller has entered a scope");
        if !aggregated && !scope.aggregates.is_empty() {
            let message = "An expression of ORDER BY contains aggregate function and applies to \
                           the result of a non-aggregated query";
            return Err(Error::new(3029, message));
        }
        (block.items, block.windows) = (scope.items, scope.windows);
        (block.early, block.late) = (scope.early, scope.late);
        let distinct = block.items.iter().filter(|_| block.distinct).map(|item| &item.expr);
        self.record_keys("distinct", distinct.chain(&scope.group_keys));
        if aggregated {
            let (keys, calls) = (scope.group_keys, scope.aggregates);
            block.grouping = Some(Grouping { keys, calls, rollup: None });
        }
        self.complete_grouping(&mut block, rollup, &scope.fields)?;
        Ok((block, scope.fields))
    }

    pub(super) fn condition(
        &mut self,
        condition: Option<&'a ast::Expr>,
        from: &mut Joined,
    ) -> Result<()> {
        self.scope().clause = Clause::Where;
        if let Some(condition) = condition {
            let mut conditions = Vec::new();
            for_condition(self.expression(condition)?).split_into(&mut conditions);
            for condition in conditions {
                from.conditions.push(self.find_zero_dates(condition)?);
            }
        }
        Ok(())
    }

    /// In MySQL's WHERE, outside of OR, IS NULL finds the zero dates of a column that is NOT NULL.
    fn find_zero_dates(&mut self, condition: Expr) -> Result<Expr> {
        let test = match condition.as_call() {
            Some(("not", [inner])) if let Some(("not", [test])) = inner.as_call() => test,
            _ => &condition,
        };
        let Some(("isnull", [date])) = test.as_call() else { return Ok(condition) };
        if !matches!(date.ty.kind, Kind::Date | Kind::DateTime) || date.as_slot().is_none() {
            return Ok(condition);
        }
        // On the optional side of an outer join, such a column can also be NULL.
        let fields = self.scopes.iter().flat_map(|scope| &scope.fields);
        let mut origins = fields
            .filter(|field| field.item.expr.as_slot() == date.as_slot())
            .filter_map(|field| field.item.origin.as_ref());
        if date.ty.nullable && origins.all(|(table, at)| table.columns[*at].ty.nullable) {
            return Ok(condition);
        }
        let zero = Expr::constant(date.ty.zero(), date.ty.clone());
        let is_zero = self.function("=", vec![date.clone(), zero])?;
        let either = || Expr::logical(Op::Or, vec![test.clone(), is_zero.clone()]);
        Ok(if date.ty.nullable { either() } else { is_zero })
    }

    fn item(&mut self, item: &'a SelectItem) -> Result<()> {
        let (expr, alias) = match item {
            SelectItem::UnnamedExpr(expr) => (expr, None),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(&alias.value)),
            SelectItem::Wildcard(_) => return self.star(item, &[]),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                return self.star(item, &parts_of(name));
            }
            _ => return Err(Error::syntax("a select item has a form that MySQL does not have")),
        };
        let (expr, typed, span) = match expr {
            ast::Expr::Named { expr, name } => (&**expr, name.value.as_str(), Some(name.span)),
            unnamed => (unnamed, "", None),
        };
        let mut item = match column_path(expr) {
            Some(path) => self.column(path)?,
            None => {
                let literal =
                    if let ast::Expr::Prefixed { value, .. } = expr { value } else { expr };
                let name = as_text(literal).unwrap_or(typed).trim_start();
                let name = if name.eq_ignore_ascii_case("null") && as_text(literal).is_none() {
                    "NULL"
                } else {
                    name
                };
                Item::computed(self.expression(expr)?, name.chars().take(255).collect())
            }
        };
        if let Some(alias) = alias {
            item.name = alias.trim_start().to_owned();
        } else if let (Some(edits), Some(span), None) = (&mut self.edits, span, column_path(expr)) {
            edits.keep_name(span, &item.name);
        }
        if let Some(span) = span.filter(|_| self.edits.is_some()) {
            let at = self.scope().items.len();
            self.scope().item_spans.insert(at, span);
        }
        self.scope().items.push(item);
        Ok(())
    }

    fn star(&mut self, item: &SelectItem, table: &[&str]) -> Result<()> {
        let fields = self.wildcard(table)?;
        self.edit(star_of(item), |binder| Edit::Star(binder.full_names(&fields)));
        Ok(())
    }

    /// Selects the visible columns of one table, or of all, and returns them.
    pub(super) fn wildcard(&mut self, table: &[&str]) -> Result<Vec<Field>> {
        let fields = self.scope().fields.iter();
        let mut fields: Vec<_> = fields.filter(|field| field.belongs_to(table)).collect();
        match (fields.is_empty(), table.is_empty()) {
            (true, true) => return Err(Error::new(1096, "No tables used")),
            (true, false) => {
                return Err(Error::new(1051, format!("Unknown table '{}'", table.join("."))));
            }
            (false, false) => fields.sort_by_key(|field| field.ordinal),
            (false, true) => {}
        }
        let visible: Vec<Field> = fields.into_iter().filter(|it| !it.invisible).cloned().collect();
        visible.iter().for_each(|field| self.note(&field.item.expr));
        self.scope().items.extend(visible.iter().map(|field| field.item.clone()));
        Ok(visible)
    }

    /// Returns whether the query has ROLLUP.
    fn group_by(&mut self, clause: &'a GroupByExpr) -> Result<bool> {
        let GroupByExpr::Expressions(keys, modifiers) = clause else {
            return Err(Error::syntax("MySQL has no GROUP BY ALL"));
        };
        self.scope().clause = Clause::Group;
        for key in keys {
            let key = match position(key, self.scope().items.len(), Clause::Group.name())? {
                Some(at) => self.select_item(self.scopes.len() - 1, at)?.expr,
                None => self.expression(key)?,
            };
            self.scope().group_keys.push(key);
        }
        match modifiers[..] {
            [] => Ok(false),
            [GroupByWithModifier::Rollup] => Ok(true),
            _ => Err(Error::unsupported("CUBE and GROUPING SETS")),
        }
    }

    pub(super) fn order_by(&mut self, keys: &'a [OrderByExpr]) -> Result<Vec<SortKey>> {
        self.scope().clause = Clause::Order;
        let mut order = Vec::new();
        for key in keys {
            // A bare name is first of all that of a select item.
            let item = match column_path(&key.expr) {
                Some([name]) => self.scope().item(&name.value)?,
                _ => position(&key.expr, self.scope().items.len(), Clause::Order.name())?,
            };
            let expr = match item {
                Some(at) => self.select_item(self.scopes.len() - 1, at)?.expr,
                None => self.expression(&key.expr)?,
            };
            self.record("order", [&expr]);
            order.push(SortKey { expr, descending: is_descending(key)? });
        }
        Ok(order)
    }

    fn limit_clause(&self, clause: Option<&LimitClause>) -> Result<Option<Limit>> {
        let (count, offset) = match clause {
            None => return Ok(None),
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (limit, Some(offset)),
            Some(LimitClause::LimitOffset { limit: Some(limit), offset, .. }) => {
                (limit, offset.as_ref().map(|offset| &offset.value))
            }
            Some(_) => return Err(Error::syntax("OFFSET needs a LIMIT")),
        };
        self.limit(count, offset).map(Some)
    }

    pub(super) fn limit(&self, count: &ast::Expr, offset: Option<&ast::Expr>) -> Result<Limit> {
        let number = |expr: &ast::Expr| {
            let ast::Expr::Value(literal) = expr else { return None };
            match &literal.value {
                ast::Value::Number(digits, _) => {
                    Some(Expr::constant(Value::UInt(digits.parse().ok()?), Type::unsigned_bigint()))
                }
                other => self.literal(other).ok().filter(|at| matches!(at.op, Op::Parameter(_))),
            }
        };
        let number = |expr| number(expr).ok_or_else(|| Error::syntax("LIMIT takes whole numbers"));
        Ok(Limit { count: number(count)?, offset: offset.map(number).transpose()? })
    }

    pub(super) fn lock(&mut self, from: &mut Joined, clauses: &[ast::LockClause]) -> Result<()> {
        // In `FOR UPDATE OF a, b NOWAIT`, each table has become a clause, and the last has NOWAIT.
        let mut later = None;
        for clause in clauses.iter().rev() {
            let strength = match clause.lock_type {
                LockType::Share => Strength::Shared,
                LockType::Update => Strength::Exclusive,
            };
            let same = later.filter(|later: &Lock| later.strength == strength);
            let conflict = match clause.nonblock {
                Some(NonBlock::Nowait) => OnConflict::Fail,
                Some(NonBlock::SkipLocked) => OnConflict::Skip,
                None => same.map_or(OnConflict::Wait, |later| later.conflict),
            };
            later = Some(Lock { strength, conflict });
            let named = clause.of.as_ref().and_then(|name| parts_of(name).pop());
            let mut sources = from.sources_mut();
            sources.retain(|source| named.is_none_or(|name| source.alias == name));
            if let Some(name) = named.filter(|_| sources.is_empty()) {
                let message = format!("Unresolved table name `{name}` in locking clause.");
                return Err(Error::new(3568, message));
            }
            while let Some(source) = sources.pop() {
                match &mut source.kind {
                    SourceKind::Stored(table) if table.inherits_lock || named.is_some() => {
                        table.lock = later;
                        if strength == Strength::Exclusive {
                            self.check_locked(&table.layout.table, source.slots.start)?;
                        }
                        self.bindings.locks_for_update |=
                            strength == Strength::Exclusive && !table.layout.table.temporary;
                    }
                    // MySQL merges more views than we do, and locks the rows of those that it does.
                    SourceKind::Derived(block) => {
                        let simple = block.is_simple();
                        sources.extend(block.from.sources_mut().into_iter().filter(|_| simple));
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

/// Returns the index that a number in ORDER BY or GROUP BY stands for.
pub(super) fn position(expr: &ast::Expr, count: usize, clause: &str) -> Result<Option<usize>> {
    let ast::Expr::Value(literal) = expr else { return Ok(None) };
    let ast::Value::Number(digits, _) = &literal.value else { return Ok(None) };
    match digits.parse::<usize>() {
        Ok(number) if (1..=count).contains(&number) => Ok(Some(number - 1)),
        Ok(_) => Err(Error::unknown_column(digits, clause)),
        Err(_) => Ok(None),
    }
}

pub(super) fn is_descending(key: &OrderByExpr) -> Result<bool> {
    match key.options.sort {
        None | Some(OrderBySort::Asc) => Ok(false),
        Some(OrderBySort::Desc) => Ok(true),
        Some(OrderBySort::Using(_)) => Err(Error::syntax("MySQL has no ORDER BY … USING")),
    }
}
