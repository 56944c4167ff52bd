//! Binds whole queries: WITH, set operations, VALUES and TABLE.

use sql_types::{Error, Kind, Result, Type};
use sqlparser::ast::{self, OrderByKind, SetExpr, SetOperator, SetQuantifier};

use super::Binder;
use super::scope::{Clause, Field, Scope};
use super::select::Tail;
use super::view::start_of_name;
use crate::expr::{Expr, Slot};
use crate::plan::logical::{Block, Item, Joined, Source, SourceKind};
use crate::plan::{Difference, Node, Operator, Rows, plan_block};
use crate::syntax::rewrite::Edit;
use crate::syntax::too_deep;

/// How often the kind of operator may change in one chain of set operations.
const SET_LEVELS_MAX: usize = 32;

/// An operand of a chain of set operations, with the operator before it.
pub(super) struct Operand<'a> {
    pub operator: SetOperator,
    pub all: bool,
    pub body: &'a SetExpr,
}

/// The rows of an operator that fills consecutive slots.
pub(super) struct Filled {
    pub node: Node,
    pub first: Slot,
    /// The names and types of the columns.
    pub items: Vec<Item>,
}

impl<'a> Binder<'a> {
    pub(crate) fn query(&mut self, query: &'a ast::Query) -> Result<Block> {
        Ok(self.query_with_fields(query, Tail::default())?.0)
    }

    /// `outer` follows the parentheses around the query. Also returns the columns of its FROM.
    pub(super) fn query_with_fields(
        &mut self,
        query: &'a ast::Query,
        outer: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        let mut tail = tail_of(query)?;
        if tail.locks.is_empty() {
            tail.locks = outer.locks;
        }
        if tail.limit.is_none() {
            tail.limit = outer.limit;
            tail.order = if outer.order.is_empty() { tail.order } else { outer.order };
        }
        self.nested(|binder| {
            let known = binder.ctes.len();
            binder.declare_ctes(query.with.as_ref())?;
            let bound = binder.body(&query.body, tail)?;
            binder.ctes.truncate(known);
            Ok(bound)
        })
    }

    pub(super) fn body(
        &mut self,
        body: &'a SetExpr,
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        let locks = Tail { locks: tail.locks, ..Tail::default() };
        let (filled, dependencies) = match body {
            SetExpr::Select(select) => return self.select(select, tail),
            SetExpr::Table(table) => return self.table_statement(table, tail),
            SetExpr::Query(inner)
                if inner.limit_clause.is_none()
                    || (tail.order.is_empty() && tail.limit.is_none()) =>
            {
                return self.query_with_fields(inner, tail);
            }
            SetExpr::Query(inner) => self.tracked(|binder| {
                let rows = binder.planned(|binder| binder.query_with_fields(inner, locks))?;
                Ok(binder.fill(rows))
            })?,
            SetExpr::SetOperation { .. } => {
                self.tracked(|binder| binder.set_operation(body, locks))?
            }
            SetExpr::Values(values) => self.tracked(|binder| binder.values(values))?,
            _ => return Err(Error::syntax("a query cannot contain a statement that writes")),
        };
        let (source, fields) = filled.into_source(String::new(), dependencies.outer, false);
        self.scopes.push(Scope { fields, ..Scope::new(Clause::Items) });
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

    /// Stores the columns of a query in new slots.
    pub(super) fn fill(&mut self, rows: Rows) -> Filled {
        let slots = self.bindings.slots.allocate(rows.outputs.len());
        let items = slots.clone().zip(rows.columns).map(|(slot, column)| Item {
            expr: Expr::slot(slot, column.ty),
            name: column.name,
            table_alias: String::new(),
            origin: column.origin,
        });
        let items = items.collect();
        Filled {
            node: rows.node.project(slots.clone().zip(rows.outputs).collect()),
            first: slots.start,
            items,
        }
    }

    fn set_operation(&mut self, body: &'a SetExpr, locks: Tail<'a>) -> Result<Filled> {
        let operands = operands_of(body);
        let parts =
            operands.iter().map(|operand| self.planned(|binder| binder.body(operand.body, locks)));
        let parts = parts.collect::<Result<Vec<Rows>>>()?;
        let types = common_types(parts.iter().map(|part| &part.outputs[..]), "UNION")?;
        let (first, items) =
            self.new_columns(parts[0].columns.iter().map(|c| c.name.clone()), types);
        let keys: Vec<Expr> = items.iter().map(|item| item.expr.clone()).collect();
        if operands[1..].iter().any(|it| !it.all || it.operator != SetOperator::Union) {
            self.record_keys("distinct", &keys);
        }

        let mut chain = Chain { inputs: Vec::new(), distinct: false, levels: 0, keys };
        for (operand, part) in operands.iter().zip(parts) {
            let convert = |(output, key): (Expr, &Expr)| {
                // Among strings, a BIT value becomes its digits, except in TEXT and BLOB.
                let number = Type::unsigned_bigint().with_nullable(output.ty.nullable);
                let has_digits =
                    output.ty.kind == Kind::Bit && key.ty.is_string() && !key.ty.is_blob();
                let output = if has_digits { output.converted(&number) } else { output };
                Ok(self.alternative(output, &key.ty, 2)?.converted(&key.ty))
            };
            let outputs = part.outputs.into_iter().zip(&chain.keys).map(convert);
            let outputs = outputs.collect::<Result<Vec<Expr>>>()?;
            chain.add(operand, part.node.project((first..).zip(outputs).collect()));
            if chain.levels > SET_LEVELS_MAX {
                return Err(too_deep("changes between set operators", SET_LEVELS_MAX));
            }
        }
        Ok(Filled { node: chain.take(), first, items })
    }

    pub(super) fn new_columns(
        &mut self,
        names: impl Iterator<Item = String>,
        types: Vec<Type>,
    ) -> (Slot, Vec<Item>) {
        let slots = self.bindings.slots.allocate(types.len());
        let exprs = slots.clone().zip(types).map(|(slot, ty)| Expr::slot(slot, ty));
        (slots.start, exprs.zip(names).map(|(expr, name)| Item::computed(expr, name)).collect())
    }

    fn values(&mut self, values: &'a ast::Values) -> Result<Filled> {
        self.scopes.push(Scope::new(Clause::Assignment));
        let mut rows: Vec<Vec<Expr>> = Vec::new();
        for (number, row) in (1..).zip(&values.rows) {
            let row = self.expressions(&row.content.iter().collect::<Vec<_>>())?;
            if row.is_empty() || !values.explicit_row {
                return Err(Error::syntax("each row of VALUES needs ROW and at least one value"));
            }
            if rows.first().is_some_and(|first| first.len() != row.len()) {
                return Err(super::write::wrong_value_count(number));
            }
            rows.push(row);
        }
        self.scopes.pop();
        let types = common_types(rows.iter().map(|row| &row[..]), "VALUES")?;
        for (value, ty) in rows.iter_mut().flat_map(|row| row.iter_mut().zip(&types)) {
            *value = value.clone().converted(ty);
        }
        let (first, items) = self.new_columns((0..).map(|at| format!("column_{at}")), types);
        let count = rows.len() as f64;
        Ok(Filled { node: Node::new(Operator::Values { rows, first }, count), first, items })
    }

    /// Binds `TABLE name`.
    fn table_statement(
        &mut self,
        table: &'a ast::Table,
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        let parts = table.schema_name.iter().chain(&table.table_name);
        let path: Vec<&str> = parts.map(|part| part.value.as_str()).collect();
        self.scopes.push(Scope::new(Clause::From));
        self.scope().locking.clauses = tail.locks;
        let mut from = self.named_table(&path, None, &[])?;
        self.lock(&mut from, tail.locks)?;
        let fields = self.wildcard(&[])?;
        self.edit(start_of_name(table), |binder| Edit::Table(binder.full_names(&fields)));
        self.finish(Block { from, ..Block::default() }, false, tail)
    }
}

impl Filled {
    pub fn into_source(
        self,
        alias: String,
        outer: Vec<Slot>,
        stable: bool,
    ) -> (Source, Vec<Field>) {
        let slots = self.first..self.first + self.items.len();
        let fields = self.items.into_iter().enumerate().map(|(ordinal, item)| {
            Field::new(Item { table_alias: alias.clone(), ..item }, "", ordinal)
        });
        let fields = fields.collect();
        let kind = SourceKind::Planned { node: self.node, stable };
        (Source { alias, slots, outer, keys: Vec::new(), kind }, fields)
    }
}

/// A chain of set operations, built from left to right.
struct Chain {
    inputs: Vec<Node>,
    /// Whether duplicates among `inputs` must still be removed.
    distinct: bool,
    levels: usize,
    keys: Vec<Expr>,
}

impl Chain {
    fn add(&mut self, operand: &Operand, right: Node) {
        if operand.operator == SetOperator::Union {
            if self.distinct && operand.all {
                self.inputs = vec![self.take()];
            }
            self.distinct = !operand.all;
            return self.inputs.push(right);
        }
        let (left, intersect) = (self.take(), operand.operator == SetOperator::Intersect);
        let (rows, keys) = (left.rows, self.keys.clone());
        let difference = Difference { left, right, keys, intersect, all: operand.all };
        self.inputs.push(Node::new(Operator::Difference(Box::new(difference)), rows));
        self.distinct = !operand.all;
    }

    fn take(&mut self) -> Node {
        self.levels += 1;
        let node = append(std::mem::take(&mut self.inputs));
        if !std::mem::take(&mut self.distinct) {
            return node;
        }
        let (keys, saved) = (self.keys.clone(), crate::expr::slots_of(&self.keys));
        node.wrap(|input| Operator::Distinct { input, keys, saved })
    }
}

pub(super) fn append(mut inputs: Vec<Node>) -> Node {
    if inputs.len() == 1 {
        return inputs.remove(0);
    }
    let rows = inputs.iter().map(|input| input.rows).sum();
    Node::new(Operator::Append(inputs), rows)
}

pub(super) fn tail_of(query: &ast::Query) -> Result<Tail<'_>> {
    let order = match query.order_by.as_ref().map(|order| &order.kind) {
        None => &[][..],
        Some(OrderByKind::Expressions(keys)) => keys,
        Some(OrderByKind::All(_)) => return Err(Error::syntax("MySQL has no ORDER BY ALL")),
    };
    Ok(Tail { order, limit: query.limit_clause.as_ref(), locks: &query.locks })
}

/// Lists the operands from left to right. The first has UNION ALL as its operator.
pub(super) fn operands_of(mut body: &SetExpr) -> Vec<Operand<'_>> {
    let mut operands = Vec::new();
    while let SetExpr::SetOperation { left, op, set_quantifier, right } = body {
        let all = *set_quantifier == SetQuantifier::All;
        operands.push(Operand { operator: *op, all, body: right });
        body = left;
    }
    operands.push(Operand { operator: SetOperator::Union, all: true, body });
    operands.reverse();
    operands
}

pub(super) fn different_widths() -> Error {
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
