//! Binds the subqueries in expressions: scalar ones, EXISTS, IN, ANY and ALL.

use std::sync::Arc;

use sql_types::{Comparator, Error, Result, Type};

use super::binder::{Binder, Dependencies};
use super::coercion::without_labels;
use super::compare::wrong_width;
use super::view::keep_stars;
use crate::ir::{
    Alternatives, Block, CacheId, Comparison, Expr, Item, Joinable, Limit, Membership, Op,
    Operator, SourceKind, Subquery, slots_of,
};
use crate::plan::plan_block;
use crate::syntax::tree as ast;
use crate::syntax::tree::{Factor, QueryBody};

impl<'a> Binder<'a> {
    /// Binds a subquery that stands for its only row.
    pub(super) fn scalar(&mut self, query: &'a ast::Query) -> Result<Vec<Expr>> {
        self.privileges.session("a subquery")?;
        let (block, dependencies) = self.tracked(|binder| binder.query(query))?;
        let subquery = self.plan_subquery(block, Alternatives::default(), dependencies);
        // MySQL replaces a subquery without tables by its expression.
        let is_bare = matches!(&query.body, QueryBody::Select(it) if it.from.iter().all(is_dual));
        let columns = subquery.rows.outputs.iter().enumerate().map(|(at, output)| {
            let ty = output.ty.clone().with_nullable(true);
            if is_bare && is_one_call(&subquery) {
                return output.with_type(ty);
            }
            let column = Expr::new(Op::Scalar(subquery.clone(), at), Vec::new(), ty);
            if is_bare { column } else { without_labels(column) }
        });
        Ok(columns.collect())
    }

    pub(super) fn exists(&mut self, query: &'a ast::Query) -> Result<Expr> {
        self.privileges.session("a subquery")?;
        let (block, dependencies) = self.tracked(|binder| binder.query(query))?;
        if let Some(edits) = &mut self.edits {
            keep_stars(edits, query);
        }
        Ok(self.has_row(block, dependencies))
    }

    fn has_row(&mut self, block: Block, dependencies: Dependencies) -> Expr {
        let joinable = Joinable::of(&block, true).filter(|_| self.may_rewrite(&dependencies));
        let joinable_in_write = Joinable::in_write(&block, true);
        let alternatives = Alternatives { joinable, joinable_in_write, ..Alternatives::default() };
        let subquery = self.plan_subquery(first_row_of(block), alternatives, dependencies);
        Expr::new(Op::Exists(subquery), Vec::new(), Type::boolean().not_null())
    }

    /// Binds `left operator ANY (query)`, which includes IN, or the same with ALL.
    pub(super) fn quantified(&mut self, test: &'a ast::Quantified) -> Result<Expr> {
        let ast::Quantified { ref left, operator, all, ref query } = *test;
        self.privileges.session("a subquery")?;
        let comparison = Comparison::named(operator);
        let comparison = comparison.ok_or_else(|| Error::syntax("<=> cannot take ANY or ALL"))?;
        // All rows pass a comparison unless any row fails it.
        let comparison = if all { comparison.negated() } else { comparison };
        let mut left = self.row(left)?;
        let (mut block, dependencies) = self.tracked(|binder| binder.query(query))?;
        if left.len() > 1 && comparison != Comparison::Equal {
            return Err(wrong_width(1));
        }
        if block.items.len() != left.len() {
            return Err(wrong_width(left.len()));
        }
        let is_ordering = !matches!(operator, "=" | "<>");
        let mixes = left[0].ty.is_numeric() && block.items[0].expr.ty.labels.is_some();
        if is_ordering && mixes && dependencies.outer.is_empty() {
            // Depending on its plan, MySQL takes the indexes, or the label that sorts first or last.
            return Err(Error::unsupported(format!(
                "a number {operator} ANY or ALL of an ENUM or SET; select `column + 0` for its \
                 index, or CONCAT(column) for its label"
            )));
        }
        let is_joined = comparison == Comparison::Equal || block.from.sources().is_empty();
        for (value, item) in left.iter_mut().zip(&mut block.items) {
            let mut sides = self.typer().any_operands(operator, [value, &item.expr], is_joined)?;
            (*value, item.expr) = (sides.remove(0), sides.remove(0));
        }
        let pairs = left.iter().zip(&block.items).map(|(a, b)| (&a.ty, &b.expr.ty));
        let nullable = pairs.clone().any(|(a, b)| a.nullable || b.nullable);
        let comparators = pairs.map(|(a, b)| Comparator::new(a, b)).collect::<Result<_>>()?;
        let any = if comparison == Comparison::Equal && !nullable && is_lookup(&block, &left) {
            self.lookup(left, block, dependencies)?
        } else {
            let switches = self.bindings.slots.switches;
            let may_join = switches.semijoin && (switches.semijoin_in_writes || !block.is_in_write);
            let gives_tuples = may_join && block.is_deterministic;
            let mut alternatives = Alternatives { gives_tuples, ..Alternatives::default() };
            if comparison == Comparison::Equal && self.may_rewrite(&dependencies) {
                let (outer, slots) = (&dependencies.outer, &mut self.bindings.slots);
                alternatives.joinable = Joinable::of(&block, false);
                alternatives.membership = Membership::of(&block, &left[0].ty, outer, slots);
            } else if comparison == Comparison::Equal && block.is_in_write {
                alternatives.joinable_in_write = Joinable::in_write(&block, false);
            }
            let subquery = self.plan_subquery(block, alternatives, dependencies);
            let ty = Type::boolean().with_nullable(nullable);
            Expr::new(Op::Any(subquery, comparison, comparators), left, ty)
        };
        if all { self.typer().function("not", vec![any]) } else { Ok(any) }
    }

    /// Turns `x IN (SELECT y …)` into `EXISTS (SELECT … WHERE y = x)`. Neither may be NULL.
    fn lookup(
        &mut self,
        left: Vec<Expr>,
        mut block: Block,
        mut dependencies: Dependencies,
    ) -> Result<Expr> {
        dependencies.outer.extend(slots_of(&left));
        for (value, item) in left.into_iter().zip(&block.items) {
            block.from.conditions.push(self.typer().function("=", vec![item.expr.clone(), value])?);
        }
        Ok(self.has_row(block, dependencies))
    }

    pub(super) fn plan_subquery(
        &mut self,
        block: Block,
        mut alternatives: Alternatives,
        dependencies: Dependencies,
    ) -> Arc<Subquery> {
        alternatives.is_memoized = self.may_rewrite(&dependencies)
            && !dependencies.outer.is_empty()
            && self.bindings.slots.switches.subquery_to_derived
            && !self.bindings.effects.reads_variables;
        let Dependencies { outer, volatile, calls_function, .. } = dependencies;
        alternatives.runs_for_each_row = calls_function && !outer.is_empty();
        let rows = plan_block(block, !outer.is_empty(), &mut self.bindings.slots);
        Arc::new(Subquery { id: CacheId::new(), rows, outer, volatile, alternatives })
    }

    /// Returns whether it cannot matter when, or how often, a subquery reads its tables. A write or
    /// its triggers may change them.
    fn may_rewrite(&self, subquery: &Dependencies) -> bool {
        !subquery.volatile && !self.bindings.effects.calls_functions() && !self.bindings.writes
    }
}

/// Returns whether a subquery without tables has no clause, and only an expression that calls a
/// stored function. Its result must not be kept for later rows.
fn is_one_call(subquery: &Subquery) -> bool {
    matches!(subquery.rows.node.operator, Operator::Values { ref rows, .. } if rows.len() == 1)
        && matches!(&subquery.rows.outputs[..], [only] if only.calls_function())
}

fn is_dual(from: &ast::Joins) -> bool {
    from.joins.is_empty() && matches!(from.first, Factor::Dual)
}

/// Returns whether IN had better search its subquery for each value than read all of it. That is so
/// for a whole table with an index on the column.
fn is_lookup(block: &Block, left: &[Expr]) -> bool {
    let ([source], Some(slot)) = (&block.from.sources()[..], block.items[0].expr.as_slot()) else {
        return false;
    };
    let SourceKind::Stored(table) = &source.kind else { return false };
    let mut leading = table.layout.indexes.iter().filter_map(|index| index.parts.first());
    block.is_simple()
        && block.from.conditions.is_empty()
        && !left.iter().any(|value| value.volatile)
        && leading.any(|part| source.slots.start + part.column == slot)
}

/// Drops what does not matter for whether a query has a row.
fn first_row_of(mut block: Block) -> Block {
    if block.limit.is_none() {
        block.limit = Some(Limit::one());
        block.order.clear();
        block.distinct = false;
        block.items = vec![Item::computed(Expr::integer(1), "1".into())];
    }
    block
}
