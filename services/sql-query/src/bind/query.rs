//! Binds whole queries: WITH, set operations, VALUES and TABLE.

use sql_types::{Error, Kind, Result, Type};

use super::Binder;
use super::scope::{Clause, Field, Scope, names};
use super::select::Tail;
use crate::expr::{Expr, Slot};
use crate::plan::logical::{Block, Item, Joined, Source, SourceKind};
use crate::plan::{Difference, Node, Operator, Rows, plan_block};
use crate::syntax::rewrite::Edit;
use crate::syntax::too_deep;
use crate::syntax::tree::{self as ast, Operand, QueryBody, SetOperator};

/// How often the kind of operator may change in one chain of set operations.
const SET_LEVELS_MAX: usize = 32;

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
        let mut tail = tail_of(query);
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
                Ok(binder.fill(rows))
            })?,
            QueryBody::Set(operands) => {
                self.tracked(|binder| binder.set_operation(operands, locks))?
            }
            QueryBody::Values(values) => self.tracked(|binder| binder.values(values))?,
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

    fn set_operation(&mut self, operands: &'a [Operand], locks: Tail<'a>) -> Result<Filled> {
        let parts =
            operands.iter().map(|operand| self.planned(|binder| binder.body(&operand.body, locks)));
        let parts = parts.collect::<Result<Vec<Rows>>>()?;
        let types = common_types(parts.iter().map(|part| &part.outputs[..]), "UNION")?;
        let (first, items) =
            self.new_columns(parts[0].columns.iter().map(|c| c.name.clone()), types);
        let keys: Vec<Expr> = items.iter().map(|item| item.expr.clone()).collect();
        if operands[1..].iter().any(|it| !it.all || it.operator != SetOperator::Union) {
            self.record_keys("distinct", &keys);
            self.check_comparable(&keys, &Vec::from_iter(parts.iter().map(|it| &it.outputs[..])))?;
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

    fn values(&mut self, values: &'a [Vec<ast::Expr>]) -> Result<Filled> {
        self.scopes.push(Scope::new(Clause::Assignment));
        let mut rows: Vec<Vec<Expr>> = Vec::new();
        for (number, row) in (1..).zip(values) {
            let row = self.expressions(row)?;
            if row.is_empty() {
                return Err(Error::syntax("each row of VALUES needs at least one value"));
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
        table: &'a [ast::Ident],
        tail: Tail<'a>,
    ) -> Result<(Block, Vec<Field>)> {
        self.scopes.push(Scope::new(Clause::From));
        self.scope().locking.clauses = tail.locks;
        self.note_bare_table(table);
        let mut from = self.named_table(&names(table), None, &[])?;
        self.lock(&mut from, tail.locks)?;
        let fields = self.wildcard(&[])?;
        self.edit(table[0].span, |binder| Edit::Table(binder.full_names(&fields)));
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

pub(super) fn tail_of(query: &ast::Query) -> Tail<'_> {
    Tail { order: &query.order, limit: query.limit.as_ref(), locks: &query.locks }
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
