//! Binds comparisons of rows, IN, EXISTS, ANY and ALL.

use std::sync::Arc;

use sql_types::{Comparator, Error, Kind, Result, Type};

use super::Binder;
use super::branches::deliver;
use super::charsets::{are_mixed, unmix};
use super::coercion::Coercion;
use super::date_coercion::{dates_for_call, dates_without_nulls};
use super::expression::wrong_width;
use super::late::{is_late, lends_type};
use super::operands::{adapts, lenient_dates};
use super::wide::list_comparator;
use crate::ir::{
    Alternatives, Block, CacheId, Comparison, Expr, InList, Item, Joinable, Limit, Membership, Op,
    SourceKind,
};
use crate::syntax::{too_deep, tree as ast};

/// A longer list of constants is searched through a hash table.
const SHORT_LIST_MAX: usize = 8;
/// Ordering two rows takes a number of terms that is quadratic in their columns.
const ORDERED_COLUMNS_MAX: usize = 64;

impl<'a> Binder<'a> {
    /// Rewrites a comparison of rows into comparisons of their columns.
    pub(super) fn compare(
        &mut self,
        name: &str,
        left: Vec<Expr>,
        right: Vec<Expr>,
    ) -> Result<Expr> {
        if left.len() != right.len() {
            return Err(wrong_width(left.len()));
        }
        let pairs = left.into_iter().zip(right).map(|(a, b)| self.without_time(vec![a, b]));
        let pairs: Vec<Vec<Expr>> = pairs.collect::<Result<_>>()?;
        if matches!(name, "=" | "<=>" | "<>") || pairs.len() == 1 {
            let each = pairs.into_iter().map(|pair| self.comparison(name, pair));
            let mut each = each.collect::<Result<Vec<Expr>>>()?;
            let op = if name == "<>" { Op::Or } else { Op::And };
            return Ok(if each.len() == 1 { each.remove(0) } else { Expr::logical(op, each) });
        }
        if pairs.len() > ORDERED_COLUMNS_MAX {
            return Err(too_deep("columns in a comparison of rows", ORDERED_COLUMNS_MAX));
        }
        // (a, b) <= (x, y) is a < x OR (a = x AND b <= y).
        let (mut equal, mut alternatives) = (Vec::new(), Vec::new());
        for (at, pair) in pairs.iter().enumerate() {
            let operator = if at + 1 == pairs.len() { name } else { &name[..1] };
            let mut conditions = equal.clone();
            conditions.push(self.comparison(operator, pair.clone())?);
            alternatives.extend(Expr::all(conditions));
            equal.push(self.comparison("=", pair.clone())?);
        }
        Ok(Expr::logical(Op::Or, alternatives))
    }

    pub(super) fn in_list(&mut self, left: &'a ast::Expr, items: &'a [ast::Expr]) -> Result<Expr> {
        let mut left = self.row(left)?;
        let (mut values, mut alternatives) = (Vec::new(), Vec::new());
        for item in items {
            let row = self.row(item)?;
            if row.len() != left.len() {
                return Err(wrong_width(left.len()));
            }
            if row.len() > 1 {
                alternatives.push(self.compare("=", left.clone(), row.clone())?);
            }
            values.extend(row);
        }
        if left.len() == 1 && are_mixed(left.iter().chain(&values)) {
            left = unmix("in", [left, values].concat())?;
            values = left.split_off(1);
        }
        if left.len() == 1 && values.iter().any(|value| value.ty.has_date()) {
            left = lenient_dates("in", [left, values].concat());
            values = left.split_off(1);
        }
        let is_mixed = |at: usize| are_mixed([&left[at], &values[at]].into_iter());
        // The comparisons of rows would each evaluate the left side again.
        let repeats = left.len() > 1 && left.iter().any(|it| it.volatile || it.calls_function());
        let hashes = (items.len() > SHORT_LIST_MAX || repeats) && !(0..left.len()).any(is_mixed);
        let spelled_out = (left.len() > 1).then(|| Expr::logical(Op::Or, alternatives));
        let column = |at: usize| hashable_type(values[at..].iter().step_by(left.len()));
        let common: Option<Vec<&Type>> = (0..left.len()).map(column).collect();
        let is_plain = values.iter().zip(left.iter().cycle()).all(|(a, b)| !adapts(a, b, self.cx))
            && !left.iter().any(|it| lends_type(it) && is_late(it));
        let Some(common) = common.filter(|_| hashes && is_plain) else {
            return spelled_out.map_or_else(|| self.comparison("in", [left, values].concat()), Ok);
        };
        for (value, item) in left.iter().cycle().zip(&values) {
            self.record("in", [value, item]);
        }
        let comparators =
            left.iter().zip(common).map(|(a, b)| match self.privileges.has_session() {
                true => list_comparator(a, b),
                false => Comparator::new(&a.ty, b),
            });
        let comparators = comparators.collect::<Result<_>>()?;
        if left.len() == 1 {
            left = self.convertible("in", [left, values].concat())?;
            values = left.split_off(1);
        }
        if left.len() == 1 && values.iter().all(|value| value.ty.is_numeric()) {
            left = left.into_iter().map(|value| deliver(value, Coercion::Double)).collect();
        }
        for (value, item) in left.iter_mut().zip(&values) {
            *value = dates_for_call("in", vec![value.clone(), item.clone()]).swap_remove(0);
        }
        let nullable = left.iter().chain(&values).any(|operand| operand.ty.nullable);
        let list = Arc::new(InList { id: CacheId::new(), items: values, comparators, spelled_out });
        Ok(Expr::new(Op::InList(list), left, Type::boolean().with_nullable(nullable)))
    }

    pub(super) fn exists(&mut self, query: &'a ast::Query) -> Result<Expr> {
        self.privileges.session("a subquery")?;
        let (block, dependencies) = self.tracked(|binder| binder.query(query))?;
        if let Some(edits) = &mut self.edits {
            super::view::keep_stars(edits, query);
        }
        Ok(self.has_row(block, dependencies))
    }

    fn has_row(&mut self, block: Block, dependencies: super::Dependencies) -> Expr {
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
            self.record("in", [&*value, &item.expr]);
            let sides = self.any_operands([value.clone(), item.expr.clone()], is_joined)?;
            let sides = unmix(operator, sides)?;
            let sides = self.convertible(operator, sides)?;
            let sides = lenient_dates(operator, self.without_time(sides)?);
            let mut sides = dates_without_nulls(operator, sides);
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
        if all { self.function("not", vec![any]) } else { Ok(any) }
    }

    /// Turns `x IN (SELECT y …)` into `EXISTS (SELECT … WHERE y = x)`. Neither may be NULL.
    fn lookup(
        &mut self,
        left: Vec<Expr>,
        mut block: Block,
        mut dependencies: super::Dependencies,
    ) -> Result<Expr> {
        dependencies.outer.extend(crate::ir::slots_of(&left));
        for (value, item) in left.into_iter().zip(&block.items) {
            block.from.conditions.push(self.function("=", vec![item.expr.clone(), value])?);
        }
        Ok(self.has_row(block, dependencies))
    }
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

/// Returns the common type of a list of constants and parameters that all compare alike.
fn hashable_type<'e>(items: impl Iterator<Item = &'e Expr> + Clone) -> Option<&'e Type> {
    let is_plain = |item: &Expr| {
        let item = if let Op::Convert = item.op { &item.args[0] } else { item };
        matches!(item.op, Op::Constant(_) | Op::Parameter(_))
    };
    if !items.clone().all(is_plain) {
        return None;
    }
    let mut types = items.map(|item| &item.ty).filter(|ty| ty.kind != Kind::Null);
    let first = types.next()?;
    let alike = |ty: &Type| {
        (ty.is_integer() && first.is_integer())
            || (ty.kind == first.kind && ty.collation == first.collation)
    };
    types.all(alike).then_some(first)
}
