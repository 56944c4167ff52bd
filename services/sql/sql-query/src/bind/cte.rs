//! Binds common table expressions (WITH).
//!
//! A definition is bound where it is used. One that is simple or has only one reference is treated
//! like a derived table. Any other is computed once, and all references read that result.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use sql_types::{Error, Result};

use super::binder::Binder;
use super::query::{common_types, different_widths, new_columns, tail_of};
use super::scope::{Scopes, duplicate_alias};
use super::select::Tail;
use super::source::{Filled, rename};
use super::table::is_mergeable;
use crate::ir::{
    Alternatives, Block, CacheId, Expr, Item, Joined, Node, Op, Operator, Recursive, Rows, Subquery,
};
use crate::plan::append;
use crate::session::ResultColumn;
use crate::syntax::tree as ast;
use crate::syntax::tree::SetOperator;

/// The common table expressions in sight, innermost last.
#[derive(Default)]
pub(crate) struct Ctes<'a>(pub(super) Vec<Cte<'a>>);

pub(super) struct Cte<'a> {
    definition: &'a ast::Cte,
    recursive: bool,
    /// How many scopes enclose the WITH.
    depth: usize,
    state: State,
}

enum State {
    Unbound,
    /// The first part of a recursive definition is being bound.
    Anchoring,
    /// A later part is being bound, which has referred to the definition this often.
    Recursing {
        id: CacheId,
        columns: Vec<ResultColumn>,
        references: usize,
    },
    Shared(Arc<Subquery>),
}

impl<'a> Ctes<'a> {
    /// `scopes` enclose the WITH.
    pub fn declare(&mut self, with: Option<&'a ast::With>, scopes: &Scopes) -> Result<()> {
        let Some(with) = with else { return Ok(()) };
        let (first, depth) = (self.0.len(), scopes.0.len());
        for definition in &with.tables {
            let name = &definition.alias.name;
            if self.0[first..].iter().any(|cte| cte.definition.alias.name == *name) {
                return Err(duplicate_alias(name));
            }
            self.0.push(Cte {
                definition,
                recursive: with.recursive,
                depth,
                state: State::Unbound,
            });
        }
        Ok(())
    }

    fn find(&self, name: &str) -> Option<usize> {
        self.0.iter().rposition(|cte| cte.definition.alias.name == name)
    }
}

impl<'a> Binder<'a> {
    /// Binds a reference to the common table expression `name`, if there is one.
    pub(super) fn cte_reference(&mut self, name: &str, alias: &str) -> Result<Option<Joined>> {
        let Some(at) = self.ctes.find(name) else { return Ok(None) };
        if let State::Unbound = self.ctes.0[at].state {
            let (block, dependencies) = self.tracked(|binder| binder.definition(at))?;
            let is_private =
                self.is_read_once(at) && !dependencies.volatile && block.limit.is_none();
            if is_private || is_mergeable(&block, &dependencies) {
                return self.derived(block, dependencies, alias, "").map(Some);
            }
            self.ctes.0[at].state =
                State::Shared(self.plan_subquery(block, Alternatives::default(), dependencies));
        }
        let (alias, first) = (alias.to_owned(), self.bindings.slots.count());
        let directly = self.scopes.0.len() == self.ctes.0[at].depth + 1;
        let (operator, columns, outer, stable) = match &mut self.ctes.0[at].state {
            State::Shared(query) => {
                let operator =
                    Operator::Shared { query: query.clone(), alias: alias.clone(), first };
                (operator, query.rows.columns.clone(), query.outer.clone(), true)
            }
            State::Recursing { id, columns, references } if directly && *references == 0 => {
                *references += 1;
                let operator = Operator::Working { id: *id, alias: alias.clone(), first };
                (operator, columns.clone(), Vec::new(), false)
            }
            State::Recursing { .. } => {
                let message = format!(
                    "In recursive query block of Recursive Common Table Expression '{name}', \
                         the recursive table must be referenced only once, and not in any subquery"
                );
                return Err(Error::new(3577, message));
            }
            State::Unbound | State::Anchoring => {
                let has_union = !self.ctes.0[at].definition.query.body.operands().is_empty();
                return Err(match has_union {
                    true => misordered(name),
                    false => fault(3573, name, "should contain a UNION"),
                });
            }
        };
        self.bindings.resolved.extend(&outer);
        let rows = if let Operator::Shared { query, .. } = &operator {
            query.rows.node.rows
        } else {
            10.0
        };
        let (names, types): (Vec<_>, _) = columns.into_iter().map(|c| (c.name, c.ty)).unzip();
        let (first, items) = new_columns(names.into_iter(), types, &mut self.bindings.slots);
        let filled = Filled { node: Node::new(operator, rows), first, items };
        self.scopes.add_table(filled.into_source(alias, outer, stable)).map(Some)
    }

    /// Returns whether conditions may be copied into a definition, because no other reference needs
    /// its other rows. A write reads a copy, and a recursive query would compute it in each round.
    fn is_read_once(&self, at: usize) -> bool {
        self.ctes.0[at].definition.references.load(Ordering::Relaxed) == 1
            && self.bindings.slots.switches.derived_condition_pushdown
            && !self.bindings.writes
            && !self.ctes.0.iter().any(|cte| matches!(cte.state, State::Recursing { .. }))
    }

    /// Binds a definition with only the names that are visible where it stands.
    fn definition(&mut self, at: usize) -> Result<Block> {
        let Cte { definition, recursive, depth, .. } = self.ctes.0[at];
        let scopes = self.scopes.0.split_off(depth);
        let ctes = self.ctes.0.split_off(at + usize::from(recursive));
        let mut block = self.apart(|binder| match recursive {
            true => binder.nested(|binder| binder.recursive_definition(at)),
            false => binder.query(&definition.query),
        })?;
        self.scopes.0.extend(scopes);
        self.ctes.0.extend(ctes);
        self.ctes.0[at].state = State::Unbound;
        rename(&mut block.items, definition.alias.columns.iter())?;
        Ok(block)
    }

    fn recursive_definition(&mut self, at: usize) -> Result<Block> {
        let ast::Cte { alias, query, .. } = self.ctes.0[at].definition;
        let (name, operands) = (&alias.name, query.body.operands());
        self.ctes.0[at].state = State::Anchoring;
        if operands.is_empty() || operands.iter().any(|part| part.operator != SetOperator::Union) {
            return self.query(query);
        }
        let (id, known) = (CacheId::new(), self.ctes.0.len());
        self.ctes.declare(query.with.as_ref(), &self.scopes)?;
        let (mut anchors, mut steps): (Vec<Rows>, Vec<Rows>) = (Vec::new(), Vec::new());
        let mut items = Vec::new();
        let ((), dependencies) = self.tracked(|binder| {
            for operand in operands {
                let mut grouped = false;
                let part = binder.planned(|binder| {
                    let bound = binder
                        .body(&operand.body, Tail { locks: &query.locks, ..Tail::default() })?;
                    grouped = bound.0.grouping.is_some() || !bound.0.windows.is_empty();
                    Ok(bound)
                })?;
                if let State::Recursing { references: 1.., .. } = binder.ctes.0[at].state {
                    if grouped {
                        let what = "can contain neither aggregation nor window functions in \
                                    recursive query block";
                        return Err(fault(3575, name, what));
                    }
                    steps.push(part);
                } else if steps.is_empty() {
                    anchors.push(part);
                } else {
                    return Err(misordered(name));
                }
                // Only the parts that are not recursive decide the types.
                let types = common_types(anchors.iter().map(|part| &part.outputs[..]), "UNION")?;
                let named = types.into_iter().zip(&anchors[0].columns);
                let null =
                    |ty: sql_types::Type| Expr::constant(sql_types::Value::Null, ty).nullable();
                items = named
                    .map(|(ty, column)| Item::computed(null(ty), column.name.clone()))
                    .collect();
                rename(&mut items, alias.columns.iter())?;
                let columns = items.iter().cloned().map(Item::into_column).collect();
                binder.ctes.0[at].state = State::Recursing { id, columns, references: 0 };
            }
            Ok(())
        })?;
        self.ctes.0.truncate(known);
        let tail = tail_of(query);
        if steps.is_empty() {
            return self.query(query);
        }
        if !tail.order.is_empty() {
            return Err(Error::unsupported(
                "ORDER BY over UNION in recursive Common Table Expression",
            ));
        }
        if steps.iter().any(|step| step.outputs.len() != items.len()) {
            return Err(different_widths());
        }

        let (names, types): (Vec<_>, _) =
            items.into_iter().map(|i| (i.name, i.expr.ty.clone())).unzip();
        let (first, items) = new_columns(names.into_iter(), types, &mut self.bindings.slots);
        let fill = |parts: Vec<Rows>, convert: fn(Expr, &Item) -> Expr| {
            let nodes = parts.into_iter().map(|part| {
                let outputs = part.outputs.into_iter().zip(&items).map(|(a, b)| convert(a, b));
                part.node.project((first..).zip(outputs).collect())
            });
            append(nodes.collect())
        };
        if operands.iter().any(|operand| !operand.all) {
            self.typer().record_keys("distinct", items.iter().map(|item| &item.expr));
        }
        let recursive = Recursive {
            id,
            anchor: fill(anchors, |value, column| value.converted(&column.expr.ty)),
            step: fill(steps, |value, column| {
                Expr::new(Op::Fit(column.name.clone()), vec![value], column.expr.ty.clone())
            }),
            columns: items.iter().map(|item| item.expr.clone()).collect(),
            distinct: operands.iter().any(|operand| !operand.all),
        };
        let node = Node::new(Operator::Recursive(Box::new(recursive)), 100.0);
        let filled = Filled { node, first, items };
        let table = filled.into_source(String::new(), dependencies.outer, false);
        Ok(self.all_columns_of(table, tail)?.0)
    }
}

fn fault(code: u16, name: &str, what: &str) -> Error {
    Error::new(code, format!("Recursive Common Table Expression '{name}' {what}"))
}

fn misordered(name: &str) -> Error {
    let what = "should have one or more non-recursive query blocks followed by one or more \
                recursive ones";
    fault(3574, name, what)
}
