//! Finds what conditions say about the columns of one table, and makes probes of that.

use std::ops::Range;
use std::sync::Arc;

use sql_types::work::{report, spend};
use sql_types::{Charset, Collation, Comparator, Context, Kind, Type, Value, key};

use super::plain::are_keys;
use crate::ir::{
    Bound, Choice, Comparison, Expr, InColumn, JsonKey, Op, Probe, Slot, Stored, Subquery,
};
use crate::layout::{Layout, PRIMARY, Part};

const CONDITION_WORK: usize = 100;
/// A longer list of NOT IN is not cut out of a range.
const EXCEPTIONS_MAX: usize = 32;
/// What an equality adds to the depth of a probe. Any number of bounds add less.
const EQUALITY_DEPTH: usize = 8;
/// An OR of at most this many operands is small enough to be combined with other conditions.
pub(super) const FEW_BRANCHES: usize = 16;

/// What a condition says about one column.
#[derive(Clone)]
pub(super) enum Restriction {
    Equal(Choice),
    Bound(Bound),
}

/// Restrictions that all hold, each with the position of its column.
pub(super) type Restrictions = Vec<(usize, Restriction)>;

/// Returns the parts by which the entries of an index can be searched. Those of an index that is
/// not unique go on with the primary key, unless its keys have an outdated form.
pub(crate) fn key_parts(layout: &Layout, index: usize) -> impl Iterator<Item = Part> + Clone {
    let (own, primary) = (&layout.indexes[index], &layout.indexes[PRIMARY]);
    let goes_on = !own.unique && index != PRIMARY && primary.is_readable;
    let suffix: &[Part] = if goes_on { &primary.parts } else { &[] };
    own.parts.iter().chain(suffix).copied()
}

/// Matches conditions against one table.
pub(super) struct Matcher<'a> {
    pub table: &'a Stored,
    pub own: Range<Slot>,
    /// Whether a probe may go on into the primary key.
    pub extends: bool,
}

impl Matcher<'_> {
    /// Returns the narrowest probe of an index that the restrictions allow.
    pub fn probe(&self, index: usize, restrictions: &[&Restrictions]) -> Probe {
        self.continued(Probe { index, equal: Vec::new(), bounds: Vec::new() }, restrictions)
    }

    /// Adds to a probe what the restrictions say about the parts that it does not have yet.
    pub fn continued(&self, mut probe: Probe, restrictions: &[&Restrictions]) -> Probe {
        let declared = &self.table.layout.indexes[probe.index].parts;
        let parts = key_parts(&self.table.layout, probe.index).enumerate();
        for (at, part) in parts.skip(probe.equal.len()) {
            let is_extension = at >= declared.len();
            if is_extension && !self.extends {
                break;
            }
            let all = restrictions.iter().copied().flatten();
            report(5 * restrictions.iter().map(|some| some.len()).sum::<usize>());
            let own = all.filter(|(column, _)| *column == part.column).map(|(_, own)| own);
            let choices = own.clone().filter_map(|restriction| match restriction {
                Restriction::Equal(choice) => Some(choice),
                Restriction::Bound(_) => None,
            });
            if let Some(choice) = choices.min_by_key(|choice| value_count(choice)) {
                // Lists of primary keys are better looked up in the primary key.
                if is_extension && value_count(choice) > 1 {
                    break;
                }
                probe.equal.push(choice.clone());
                continue;
            }
            let bounds = own.filter_map(|restriction| match restriction {
                Restriction::Bound(Bound::Except(_)) if is_extension || part.prefix.is_some() => {
                    None
                }
                Restriction::Bound(bound) => Some(bound.clone()),
                Restriction::Equal(_) => None,
            });
            probe.bounds.extend(bounds);
            break;
        }
        probe
    }

    /// For a condition such as an OR, returns restrictions of which each matching row passes one.
    pub fn branches(&self, condition: &Expr) -> Option<Vec<Restrictions>> {
        let any = match (&condition.op, condition.as_call()) {
            (Op::Or, _) => condition,
            (Op::InList(list), _) if let [text] = &condition.args[..] => {
                return self.json_branches(text, &list.items);
            }
            (_, Some(("in", [text, values @ ..]))) => return self.json_branches(text, values),
            (Op::InList(list), _) => list.spelled_out.as_ref()?,
            (_, Some(("not", [test]))) => return self.outside(test),
            _ => return None,
        };
        let mut branches = Vec::new();
        for operand in &any.args {
            spend(CONDITION_WORK).ok()?;
            if let Some(nested) = self.branches(operand) {
                branches.extend(nested);
                continue;
            }
            let mut own = Vec::new();
            self.restrict(operand, &mut own);
            match self.refinements(operand, &own) {
                Some(inner) => {
                    branches.extend(inner.into_iter().map(|it| [it, own.clone()].concat()))
                }
                None => branches.push(own),
            }
        }
        Some(branches)
    }

    /// Returns a branch for each value of an IN, if its left side is a text from JSON that has a key.
    fn json_branches(&self, text: &Expr, values: &[Expr]) -> Option<Vec<Restrictions>> {
        let branch = |value| {
            spend(CONDITION_WORK).ok()?;
            Some(self.json_restrictions(text, value)).filter(|all| !all.is_empty())
        };
        values.iter().map(branch).collect()
    }

    /// Returns what `text = value` says about the columns that are generated from `text`.
    fn json_restrictions(&self, text: &Expr, value: &Expr) -> Restrictions {
        let of_key = |key: &JsonKey| {
            let (column, all) = (key.column, key.restrict(self.own.start, text, value));
            all.into_iter().flatten().map(move |restriction| (column, restriction))
        };
        self.table.json_keys.iter().flat_map(of_key).collect()
    }

    /// Returns the branches of the OR in `a = 1 AND (b > 2 OR …)`, if one index has all columns.
    fn refinements(&self, operand: &Expr, own: &Restrictions) -> Option<Vec<Restrictions>> {
        let is_and = matches!(operand.op, Op::And);
        let inner = operand.args.iter().find(|arg| is_and && matches!(arg.op, Op::Or))?;
        let inner = self.branches(inner).filter(|inner| inner.len() <= FEW_BRANCHES)?;
        let layout = &self.table.layout;
        let has_all = |index| {
            let mut all = inner.iter().flatten().chain(own);
            all.all(|(column, _)| key_parts(layout, index).any(|part| part.column == *column))
        };
        let helps = inner.iter().all(|branch| !branch.is_empty());
        (helps && (0..layout.indexes.len()).any(has_all)).then_some(inner)
    }

    /// Returns the branches of a negated AND, and the two of NOT BETWEEN.
    fn outside(&self, test: &Expr) -> Option<Vec<Restrictions>> {
        if let Op::And = test.op {
            let branch = |operand| {
                let mut own = Vec::new();
                self.restrict_negated(operand, &mut own);
                own
            };
            return Some(test.args.iter().map(branch).collect());
        }
        let ("between", [operand, low, high]) = test.as_call()? else { return None };
        let column = self.column(operand)?;
        let (mut below, mut above) = (Vec::new(), Vec::new());
        self.compare(operand, Comparison::Less, low, &mut below);
        self.compare(operand, Comparison::Greater, high, &mut above);
        let are_plain = [low, high].iter().all(|it| self.is_of_same_class(column, it));
        are_plain.then(|| vec![below, above])
    }

    /// Returns the position of the table's column that `expr` is. An expression that is written
    /// like a virtual column counts as that column, so that it can use the column's index.
    pub fn column(&self, expr: &Expr) -> Option<usize> {
        if let Some(slot) = expr.as_slot() {
            return self.own.contains(&slot).then(|| slot - self.own.start);
        }
        // As in MySQL, an index stands in for a conditional although it keeps its zero dates.
        let expr = if let Op::ReadDate(_) = expr.op { &expr.args[0] } else { expr };
        let first = self.own.start;
        let mut shift =
            |part: &Expr| part.as_slot().map(|slot| Expr::slot(slot + first, part.ty.clone()));
        let found = self.table.computed.iter().find(|(at, stored)| {
            let exact = stored.args[0].ty.clone().with_nullable(true);
            let declared = self.column_type(*at).clone().with_nullable(true);
            (exact.kind, exact.length, exact.scale, exact.collation, exact.unsigned)
                == (
                    declared.kind,
                    declared.length,
                    declared.scale,
                    declared.collation,
                    declared.unsigned,
                )
                && stored.args[0].rewrite(&mut shift).is_same(expr)
        });
        found.map(|(at, _)| *at)
    }

    fn column_type(&self, column: usize) -> &Type {
        &self.table.layout.table.columns[column].ty
    }

    /// Returns whether `value` is known before the table is read and can be looked up in `column`.
    fn is_key(&self, column: usize, value: &Expr) -> bool {
        self.is_known(value)
            && match self.column_type(column) {
                _ if value.ty.kind == Kind::Null => true,
                // The executor finds the labels that equal the text.
                ty if ty.kind == Kind::Enum => {
                    value.ty.is_string()
                        && key::is_usable(&Type::varchar(1, ty.collation), &value.ty)
                }
                // Some drivers send every number as a double. The executor looks up those that are
                // small enough to be exact.
                ty if ty.kind == Kind::BigInt
                    && (value.ty.is_numeric() || value.ty.is_string()) =>
                {
                    true
                }
                ty if ty.kind == Kind::Decimal && ty.length <= f64::DIGITS => {
                    let doubles = Comparator::of(&Type::double());
                    key::is_usable(ty, &value.ty) || Comparator::new(ty, &value.ty) == Ok(doubles)
                }
                ty => key::is_usable(ty, &value.ty),
            }
    }

    /// Returns whether looking `value` up in `column` finds every row that equals it. That is also so
    /// if they are compared more strictly than the index sorts, as in `email = BINARY 'a'`.
    fn is_equality_key(&self, column: usize, value: &Expr) -> bool {
        let (ty, strict) = (self.column_type(column), value.ty.collation);
        let is_utf8 = |it: Collation| matches!(it.charset(), Charset::Utf8mb4 | Charset::Utf8mb3);
        let is_stricter = [ty, &value.ty].iter().all(|it| it.is_string() && it.labels.is_none())
            && is_utf8(ty.collation)
            && (strict == Collation::Binary || is_utf8(strict) && strict.is_exact())
            && (ty.collation.pads() || !strict.pads())
            && Comparator::new(ty, &value.ty) == Ok(Comparator::of(&value.ty));
        is_stricter && self.is_known(value) || self.is_key(column, value)
    }

    /// Returns whether `value` is known before the table is read.
    fn is_known(&self, value: &Expr) -> bool {
        !value.volatile && !value.reads(|slot| self.own.contains(&slot))
    }

    /// Returns whether `value` is a key that is compared with `column` without a conversion.
    fn is_of_same_class(&self, column: usize, value: &Expr) -> bool {
        let ty = self.column_type(column);
        let are_strings = (ty.is_string() || ty.kind == Kind::Enum) && value.ty.is_string();
        let are_integers = ty.is_integer() && ty.kind != Kind::Year && value.ty.is_integer();
        (are_strings || are_integers) && self.is_key(column, value)
    }

    /// Adds restrictions that every row passes for which `condition` holds.
    pub fn restrict(&self, condition: &Expr, out: &mut Restrictions) {
        // Any plan will do for a statement that has been interrupted.
        if spend(CONDITION_WORK).is_err() {
            return;
        }
        match (&condition.op, condition.as_call()) {
            (Op::And, _) => condition.args.iter().for_each(|operand| self.restrict(operand, out)),
            (Op::Or, _) => out.extend(self.listed(condition)),
            (Op::Present, _) => out.extend(self.not_null(&condition.args[0])),
            (Op::Any(subquery, Comparison::Equal, comparators), _) => {
                self.among_rows(&condition.args, subquery, comparators, out);
            }
            (_, Some(("not", [test]))) => self.restrict_negated(test, out),
            (_, Some(("<=>", [a, b]))) => {
                for (left, value) in [(a, b), (b, a)] {
                    let column = self.column(left).filter(|&column| self.is_key(column, value));
                    let equal = || Restriction::Equal(Choice::NullSafe(value.clone()));
                    out.extend(column.map(|column| (column, equal())));
                }
            }
            (_, Some((name, [a, b]))) if let Some(comparison) = Comparison::named(name) => {
                self.compare(a, comparison, b, out);
                self.compare(b, comparison.mirrored(), a, out);
            }
            _ => self.restrict_operand(condition, out),
        }
    }

    /// The same for a test whose first argument is a column.
    fn restrict_operand(&self, condition: &Expr, out: &mut Restrictions) {
        let Some(column) = condition.args.first().and_then(|left| self.column(left)) else {
            return;
        };
        let equal = |choice| (column, Restriction::Equal(choice));
        let all_keys = |values: &[Expr]| values.iter().all(|it| self.is_equality_key(column, it));
        match (&condition.op, condition.as_call()) {
            (Op::InList(list), _) if condition.args.len() == 1 && all_keys(&list.items) => {
                out.push(equal(Choice::List(list.items.clone())));
            }
            (_, Some(("in", [_, values @ ..]))) if all_keys(values) => {
                out.push(equal(Choice::List(values.to_vec())));
            }
            (_, Some(("isnull", _))) => out.push(equal(Choice::NullSafe(Expr::null()))),
            // The three operands are compared in one common type, so both must fit the index.
            (_, Some(("between", [operand, low, high])))
                if self.is_key(column, low) && self.is_key(column, high) =>
            {
                self.compare(operand, Comparison::GreaterOrEqual, low, out);
                self.compare(operand, Comparison::LessOrEqual, high, out);
            }
            (_, Some(("like", [operand, pattern, escape @ ..])))
                if operand.ty.is_string()
                    && operand.ty.labels.is_none()
                    && self.is_key(column, pattern)
                    && !starts_with_wildcard(pattern) =>
            {
                let escape = match escape.first().map(|it| it.as_constant()?.as_bytes()) {
                    None => None,
                    Some(Some(text)) if text.is_ascii() => text.first().copied(),
                    Some(_) => return,
                };
                out.push((column, Restriction::Bound(Bound::Pattern(pattern.clone(), escape))));
            }
            _ => {}
        }
    }

    /// The same for `(values) IN (subquery)`.
    fn among_rows(
        &self,
        values: &[Expr],
        subquery: &Arc<Subquery>,
        comparators: &[Comparator],
        out: &mut Restrictions,
    ) {
        if subquery.volatile || subquery.outer.iter().any(|slot| self.own.contains(slot)) {
            return;
        }
        for (at, (value, output)) in values.iter().zip(&subquery.rows.outputs).enumerate() {
            let Some(column) = self.column(value) else { continue };
            let ty = self.column_type(column);
            let is_in_tuple = subquery.alternatives.gives_tuples && are_keys(ty, &output.ty);
            if (values.len() == 1 || is_in_tuple) && key::is_usable(ty, &output.ty) {
                let of_row = InColumn { at, comparators: comparators.to_vec() };
                out.push((column, Restriction::Equal(Choice::Subquery(subquery.clone(), of_row))));
            }
        }
    }

    /// Reads `a = 1 OR a = 2` as a list.
    fn listed(&self, any: &Expr) -> Option<(usize, Restriction)> {
        let (mut column, mut values) = (None, Vec::new());
        for operand in &any.args {
            let mut own = Vec::new();
            self.restrict(operand, &mut own);
            match &mut own[..] {
                [(at, Restriction::Equal(Choice::List(more)))]
                    if *column.get_or_insert(*at) == *at =>
                {
                    values.append(more);
                }
                _ => return None,
            }
        }
        Some((column?, Restriction::Equal(Choice::List(values))))
    }

    /// Adds restrictions that every row passes for which `test` is false.
    fn restrict_negated(&self, test: &Expr, out: &mut Restrictions) {
        report(CONDITION_WORK);
        match (&test.op, test.as_call()) {
            (Op::Or, _) => test.args.iter().for_each(|it| self.restrict_negated(it, out)),
            (Op::InList(list), _) if test.args.len() == 1 => {
                out.extend(self.except(&test.args[0], &list.items));
            }
            (_, Some(("in", [left, values @ ..]))) => out.extend(self.except(left, values)),
            (_, Some(("isnull", [operand]))) => out.extend(self.not_null(operand)),
            (_, Some(("not", [condition]))) => self.restrict(condition, out),
            (_, Some((name, [a, b]))) if let Some(comparison) = Comparison::named(name) => {
                self.compare(a, comparison.negated(), b, out);
                self.compare(b, comparison.negated().mirrored(), a, out);
            }
            _ => {}
        }
    }

    fn not_null(&self, operand: &Expr) -> Option<(usize, Restriction)> {
        let column = self.column(operand).filter(|&column| self.column_type(column).nullable)?;
        Some((column, Restriction::Bound(Bound::NotNull)))
    }

    fn except(&self, left: &Expr, values: &[Expr]) -> Option<(usize, Restriction)> {
        let column = self.column(left).filter(|_| values.len() <= EXCEPTIONS_MAX)?;
        let is_plain = |it: &Expr| !it.waits && it.is_fixed() && self.is_of_same_class(column, it);
        let bound = || (column, Restriction::Bound(Bound::Except(values.to_vec())));
        values.iter().all(is_plain).then(bound)
    }

    fn compare(&self, left: &Expr, comparison: Comparison, value: &Expr, out: &mut Restrictions) {
        let is_key = |column: &usize| match comparison {
            Comparison::Equal => self.is_equality_key(*column, value),
            _ => self.is_key(*column, value),
        };
        let Some(column) = self.column(left).filter(is_key) else {
            if comparison == Comparison::Equal {
                out.extend(self.json_restrictions(left, value));
            }
            return;
        };
        let (value, inclusive) = (value.clone(), comparison.holds(std::cmp::Ordering::Equal));
        let restriction = match comparison {
            Comparison::Equal => Restriction::Equal(Choice::List(vec![value])),
            Comparison::NotEqual => return out.extend(self.except(left, &[value])),
            // An ENUM is sorted by number but compared as text.
            _ if left.ty.labels.is_some() => return,
            Comparison::Less | Comparison::LessOrEqual => {
                Restriction::Bound(Bound::Upper { value, inclusive })
            }
            Comparison::Greater | Comparison::GreaterOrEqual => {
                Restriction::Bound(Bound::Lower { value, inclusive })
            }
        };
        out.push((column, restriction));
    }
}

/// Returns the number of values, which for a subquery is not known to be small.
pub(super) fn value_count(choice: &Choice) -> usize {
    match choice {
        Choice::List(values) => values.len(),
        Choice::NullSafe(_) => 1,
        Choice::Subquery(..) | Choice::Every => usize::MAX,
    }
}

/// Returns whether a condition is false or NULL by its text, like the `1 = 0` that stands for an
/// empty list.
pub(crate) fn is_false(condition: &Expr) -> bool {
    let are_plain = |args: &[Expr]| {
        args.iter().all(|it| it.ty.is_integer()) || args.iter().all(|it| it.ty.is_text())
    };
    let value = match &condition.op {
        Op::And => return condition.args.iter().any(is_false),
        Op::Or => return condition.args.iter().all(is_false),
        Op::Call(name, function)
            if Comparison::named(name).is_some() && are_plain(&condition.args) =>
        {
            let values = condition.args.iter().map(|it| it.as_constant().cloned());
            let values = values.collect::<Option<Vec<_>>>();
            values.and_then(|values| function.call(&values, &Context::default()).ok())
        }
        _ => condition.as_constant().cloned(),
    };
    matches!(value, Some(Value::Null | Value::Int(0)))
}

fn starts_with_wildcard(pattern: &Expr) -> bool {
    let text = pattern.as_constant().and_then(|value| value.as_str());
    text.is_some_and(|text| text.starts_with(['%', '_']))
}

impl Probe {
    /// Returns the expressions from which its keys are computed, apart from subqueries of IN.
    pub fn values(&self) -> impl Iterator<Item = &Expr> {
        let equal = self.equal.iter().flat_map(|choice| match choice {
            Choice::List(values) => &values[..],
            Choice::NullSafe(value) => std::slice::from_ref(value),
            Choice::Subquery(..) | Choice::Every => &[],
        });
        equal.chain(self.bounds.iter().flat_map(|bound| match bound {
            Bound::Lower { value, .. } | Bound::Upper { value, .. } | Bound::Pattern(value, _) => {
                std::slice::from_ref(value)
            }
            Bound::Except(values) => &values[..],
            Bound::NotNull => &[],
        }))
    }

    /// Returns whether its keys depend on the row of another table.
    pub fn is_correlated(&self) -> bool {
        let varies = |it: &Choice| matches!(it, Choice::Subquery(it, _) if !it.outer.is_empty());
        self.equal.iter().any(varies) || !self.values().all(Expr::is_fixed)
    }

    /// Returns whether its keys can be computed without a request and without an effect.
    pub fn is_immediate(&self) -> bool {
        let is_listed = |it: &Choice| matches!(it, Choice::List(_) | Choice::NullSafe(_));
        self.equal.iter().all(is_listed) && !self.values().any(|value| value.waits)
    }

    /// Returns whether it searches at all.
    pub fn is_restricted(&self) -> bool {
        self.depth() > 0
    }

    /// Returns whether it looks for values, rather than only leaving some out.
    pub fn is_selective(&self) -> bool {
        let selects = |bound: &Bound| !matches!(bound, Bound::NotNull | Bound::Except(_));
        match self.equal.first() {
            Some(first) => !matches!(first, Choice::Every),
            None => self.bounds.iter().any(selects),
        }
    }

    /// Returns whether it finds at most one entry for each of its keys.
    pub fn is_unique(&self, layout: &Layout) -> bool {
        let index = &layout.indexes[self.index];
        let is_value = |it: &Choice| matches!(it, Choice::List(_) | Choice::Subquery(..));
        index.unique && self.equal.len() == index.parts.len() && self.equal.iter().all(is_value)
    }

    /// A measure of how much it says about the keys of its index.
    pub fn depth(&self) -> usize {
        EQUALITY_DEPTH * self.equal.len() + self.bounds.len().min(EQUALITY_DEPTH - 1)
    }
}
