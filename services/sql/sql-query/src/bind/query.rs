//! Binds whole queries: WITH, set operations, VALUES and TABLE.

use sql_types::{Coercibility, Error, Kind, Result, Type};

use super::assignment::wrong_value_count;
use super::binder::Binder;
use super::convertible::{alternative, check_comparable};
use super::scope::{Clause, Field, Scope};
use super::select::Tail;
use super::source::{Filled, as_column, source_of};
use crate::ir::{
    Block, Branch, Expr, Item, Joined, Node, Operator, Rows, SetOperation, Slot, Source, SourceKind,
};
use crate::plan::{Slots, plan_block};
use crate::syntax::rewrite::Edit;
use crate::syntax::tree::{Operand, QueryBody, SetOperator};
use crate::syntax::{too_deep, tree as ast};

/// How often the kind of operator may change in one chain of set operations.
const SET_LEVELS_MAX: usize = 32;

impl<'a> Binder<'a> {
    pub(crate) fn query(&mut self, query: &'a ast::Query) -> Result<Block> {
        Ok(self.query_with_fields(query, Tail::default())?.0)
    }

    /// `outer` follows the parentheses around the query. Also returns the columns of its FROM.
    pub fn query_with_fields(
        &mut self,
        query: &'a ast::Query,
        outer: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        let mut tail = tail_of(query);
        if tail.locks.is_empty() {
            tail.locks = outer.locks;
        }
        if tail.limit.is_none() {
            tail.limit = outer.limit;
            tail.order = if outer.order.is_empty() { tail.order } else { outer.order };
        }
        self.nested(|binder| {
            let (known, before) = (binder.ctes.0.len(), binder.bindings.effects.counts);
            binder.ctes.declare(query.with.as_ref(), &binder.scopes)?;
            let (mut block, fields) = binder.body(&query.body, tail)?;
            binder.ctes.0.truncate(known);
            let effects = &binder.bindings.effects;
            block.is_deterministic = effects.counts.volatile() == before.volatile()
                && !effects.calls_functions()
                && !effects.assigns;
            block.is_in_write = binder.bindings.writes;
            Ok((block, fields))
        })
    }

    pub(super) fn body(
        &mut self,
        body: &'a QueryBody,
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        let locks = Tail { locks: tail.locks, ..Tail::default() };
        let (filled, dependencies) = match body {
            QueryBody::Select(select) => return self.select(select, tail),
            QueryBody::Table(table) => return self.table_statement(table, tail),
            QueryBody::Nested(inner)
                if inner.limit.is_none() || (tail.order.is_empty() && tail.limit.is_none()) =>
            {
                return self.query_with_fields(inner, tail);
            }
            QueryBody::Nested(inner) => self.tracked(|binder| {
                let rows = binder.planned(|binder| binder.query_with_fields(inner, locks))?;
                Ok(Filled::of(rows, &mut binder.bindings.slots))
            })?,
            QueryBody::Set(operands) => {
                let ((set, first, items), dependencies) =
                    self.tracked(|binder| binder.set_operation(operands, locks))?;
                let kind = SourceKind::Set(Box::new(set));
                let table = source_of(kind, (first, items), String::new(), dependencies.outer);
                return self.all_columns_of(table, tail);
            }
            QueryBody::Values(values) => self.tracked(|binder| binder.values(values))?,
        };
        self.all_columns_of(filled.into_source(String::new(), dependencies.outer, false), tail)
    }

    pub(super) fn all_columns_of(
        &mut self,
        (source, fields): (Source, Vec<Field>),
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        self.scopes.enter(Scope { fields, ..Scope::new(Clause::Items) });
        self.wildcard(&[])?;
        let block = Block { from: Joined::of(source), ..Block::default() };
        Ok((self.finish(block, false, tail)?.0, Vec::new()))
    }

    /// Binds and plans a part of a query.
    pub(super) fn planned(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<(Block, Vec<Field>)>,
    ) -> Result<Rows> {
        let ((mut block, _), dependencies) = self.tracked(bind)?;
        if block.limit.is_none() {
            block.order.clear();
        }
        Ok(plan_block(block, !dependencies.outer.is_empty(), &mut self.bindings.slots))
    }

    /// Also returns the first slot of the result, and its columns.
    fn set_operation(
        &mut self,
        operands: &'a [Operand],
        locks: Tail<'a>,
    ) -> Result<(SetOperation, Slot, Vec<Item>)> {
        let branches = operands.iter().map(|operand| self.branch(operand, locks));
        let mut branches = branches.collect::<Result<Vec<Branch>>>()?;
        let exprs = |it: &Branch| Vec::from_iter(it.block.items.iter().map(|it| it.expr.clone()));
        let outputs = Vec::from_iter(branches.iter().map(exprs));
        let outputs = Vec::from_iter(outputs.iter().map(Vec::as_slice));
        let mut types = common_types(outputs.iter().copied(), "UNION")?;
        // As with a table's column, a quoted number is compared with these exactly.
        let is_exact = |ty: &Type| ty.is_integer() || matches!(ty.kind, Kind::Decimal | Kind::Year);
        let exact = types.iter_mut().filter(|ty| is_exact(ty));
        exact.for_each(|ty| ty.coercibility = Coercibility::Implicit);
        let names = branches[0].block.items.iter().map(|item| item.name.clone());
        let (first, items) = new_columns(names, types, &mut self.bindings.slots);
        let keys: Vec<Expr> = items.iter().map(|item| item.expr.clone()).collect();
        if operands[1..].iter().any(|it| !it.all || it.operator != SetOperator::Union) {
            self.typer().record_keys("distinct", &keys);
            check_comparable(&keys, &outputs, &self.origin)?;
        }
        for (item, key) in branches.iter_mut().flat_map(|it| it.block.items.iter_mut().zip(&keys)) {
            // Among strings, a BIT value becomes its digits, except in TEXT and BLOB.
            let output = item.expr.clone();
            let number = Type::unsigned_bigint().with_nullable(output.ty.nullable);
            let has_digits = output.ty.kind == Kind::Bit && key.ty.is_string() && !key.ty.is_blob();
            let output = if has_digits { output.converted(&number) } else { output };
            item.expr = alternative(output, &key.ty, 2, &self.origin)?.converted(&key.ty);
        }
        if levels(operands) > SET_LEVELS_MAX {
            return Err(too_deep("changes between set operators", SET_LEVELS_MAX));
        }
        Ok((SetOperation { branches, keys }, first, items))
    }

    fn branch(&mut self, operand: &'a Operand, locks: Tail<'a>) -> Result<Branch> {
        let ((mut block, _), dependencies) = self.tracked(|it| it.body(&operand.body, locks))?;
        let is_correlated = !dependencies.outer.is_empty();
        if block.limit.is_none() {
            block.order.clear();
        }
        if block.distinct {
            // Its duplicates are removed before its columns are converted, so it becomes a table.
            let names = block.items.iter().map(|item| item.name.clone());
            let types = block.items.iter().map(|item| item.expr.ty.clone()).collect();
            let (first, items) = new_columns(names, types, &mut self.bindings.slots);
            (first..first + items.len()).for_each(|slot| self.bindings.slots.mark_used(slot));
            let kind = SourceKind::Derived(Box::new(block));
            let (source, _) =
                source_of(kind, (first, items.clone()), String::new(), dependencies.outer);
            block = Block { from: Joined::of(source), items, ..Block::default() };
        }
        Ok(Branch { block, is_correlated, operator: operand.operator, all: operand.all })
    }

    fn values(&mut self, values: &'a [Vec<ast::Expr>]) -> Result<Filled> {
        self.scopes.enter(Scope::new(Clause::Assignment));
        let mut rows: Vec<Vec<Expr>> = Vec::new();
        for (number, row) in (1..).zip(values) {
            let row = self.expressions(row)?;
            if row.is_empty() {
                return Err(Error::syntax("each row of VALUES needs at least one value"));
            }
            if rows.first().is_some_and(|first| first.len() != row.len()) {
                return Err(wrong_value_count(number));
            }
            rows.push(row);
        }
        self.scopes.0.pop();
        let types = common_types(rows.iter().map(|row| &row[..]), "VALUES")?;
        for (value, ty) in rows.iter_mut().flat_map(|row| row.iter_mut().zip(&types)) {
            *value = value.clone().converted(ty);
        }
        let (first, items) =
            new_columns((0..).map(|at| format!("column_{at}")), types, &mut self.bindings.slots);
        let count = rows.len() as f64;
        Ok(Filled { node: Node::new(Operator::Values { rows, first }, count), first, items })
    }

    /// Binds `TABLE name`.
    fn table_statement(
        &mut self,
        table: &'a [ast::Ident],
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        self.scopes.enter(Scope::new(Clause::From));
        self.scope().locking.clauses = tail.locks;
        let mut from = self.named_table(table, None, &[])?;
        self.lock(&mut from, tail.locks)?;
        let fields = self.wildcard(&[])?;
        if let Some(edits) = &mut self.edits {
            edits.add(table[0].span, Edit::Table(self.scopes.full_names(&fields)));
        }
        self.finish(Block { from, ..Block::default() }, false, tail)
    }
}

/// Returns the first of the slots that it allocates, and the columns.
pub(super) fn new_columns(
    names: impl Iterator<Item = String>,
    types: Vec<Type>,
    slots: &mut Slots,
) -> (Slot, Vec<Item>) {
    let slots = slots.allocate(types.len());
    let exprs = slots.clone().zip(types).map(|(slot, ty)| Expr::slot(slot, as_column(ty)));
    (slots.start, exprs.zip(names).map(|(expr, name)| Item::computed(expr, name)).collect())
}

/// Returns how deeply the operators of a chain of set operations nest.
fn levels(operands: &[Operand]) -> usize {
    let nests =
        |pair: &&[Operand]| pair[1].operator != SetOperator::Union || (pair[1].all && !pair[0].all);
    operands.windows(2).filter(nests).count()
}

pub(super) fn tail_of(query: &ast::Query) -> Tail<'_> {
    Tail { order: &query.order, limit: query.limit.as_ref(), locks: &query.locks }
}

pub(crate) fn different_widths() -> Error {
    Error::new(1222, "The used SELECT statements have a different number of columns")
}

pub(super) fn common_types<'e>(
    rows: impl Iterator<Item = &'e [Expr]> + Clone,
    operation: &str,
) -> Result<Vec<Type>> {
    let width = rows.clone().next().map_or(0, <[Expr]>::len);
    if rows.clone().any(|row| row.len() != width) {
        return Err(different_widths());
    }
    let unify = |at: usize| {
        let types: Vec<Type> = rows.clone().map(|row| row[at].ty.clone()).collect();
        Ok(Type::unify(&types, operation)?.with_nullable(types.iter().any(|ty| ty.nullable)))
    };
    (0..width).map(unify).collect()
}
