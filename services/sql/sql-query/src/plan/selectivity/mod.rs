//! Estimates how many rows of a stored table pass conditions.
//!
//! A comparison with a known value is looked up in the column's distribution. With any other value,
//! such as a column of another table, it gets the column's average. Columns are assumed to be
//! independent, except where an index has counted their combinations. Without statistics, each kind
//! of condition has a fixed share. No estimate is zero, because statistics are never quite current.

mod guess;
mod known;

use std::ops::Range;

use sql_types::work::report;
use sql_types::{Type, Value, key};

use super::Slots;
use crate::ir::{Bound, Choice, Comparison, Expr, Op, Probe, Slot, Stored};
use crate::layout::{Layout, PRIMARY, Part};
use crate::schema::Statistics;
use crate::schema::distribution::{Distribution, Key, Limit};
use guess::{either, guess, mean};

pub(crate) use guess::guessed_share;
pub(crate) use known::Known;

/// The size that is assumed of a table without statistics.
const ROWS_DEFAULT: f64 = 10_000.0;
/// The shares of conditions about which nothing is known.
const EQUAL: f64 = 0.1;
const ONE_LIMIT: f64 = 0.2;
const PREFIX: f64 = 0.05;
const PATTERN: f64 = 0.1;
const NULLS: f64 = 0.1;
const OTHER: f64 = 0.5;
/// Of a longer list of values or of alternatives, only this many are looked at.
const LOOKED_AT_MAX: usize = 32;
/// Conditions that are nested deeper get a fixed share.
const DEPTH_MAX: usize = 6;
const LOOKUP_WORK: usize = 100;

/// Answers questions about one stored table.
#[derive(Clone, Copy)]
pub(crate) struct Estimator<'a> {
    layout: &'a Layout,
    statistics: Option<&'a Statistics>,
    /// The slot of the first column.
    first: Slot,
    known: &'a Known,
    uses_histograms: bool,
}

/// The share of the rows in which a column has one of some values.
#[derive(Clone, Copy)]
struct Equality {
    column: usize,
    share: f64,
    values: f64,
}

/// The limits of one column.
#[derive(Default)]
struct Interval {
    lower: Option<Limit>,
    upper: Option<Limit>,
    /// The shares of a lower limit, an upper limit and a pattern that could not be looked up.
    guesses: [Option<f64>; 3],
}

/// Conditions that all must hold.
#[derive(Default)]
struct Conjunction {
    equalities: Vec<Equality>,
    intervals: Vec<(usize, Interval)>,
    others: Vec<f64>,
}

impl<'a> Estimator<'a> {
    pub fn new(table: &'a Stored, first: Slot, slots: &'a Slots) -> Estimator<'a> {
        let estimator =
            Estimator::with(&table.layout, table.statistics.as_deref(), first, &slots.known);
        Estimator { uses_histograms: slots.switches.histograms, ..estimator }
    }

    pub fn with(
        layout: &'a Layout,
        statistics: Option<&'a Statistics>,
        first: Slot,
        known: &'a Known,
    ) -> Estimator<'a> {
        Estimator { layout, statistics, first, known, uses_histograms: true }
    }

    pub fn is_analyzed(&self) -> bool {
        self.statistics.is_some()
    }

    pub fn rows(&self) -> f64 {
        self.statistics.map_or(ROWS_DEFAULT, |known| known.rows.max(1) as f64)
    }

    /// Returns the share of the rows that pass all conditions. It is that of one row at least.
    pub fn share(&self, conditions: &[&Expr]) -> f64 {
        self.share_of_all(conditions.iter().copied(), 0).clamp(1.0 / self.rows(), 1.0)
    }

    /// Returns how many entries a probe finds. The index's parts are followed by the primary key's.
    pub fn found(&self, probe: &Probe) -> f64 {
        let (index, equal, bounds) = (probe.index, &probe.equal, &probe.bounds);
        let (rows, own) = (self.rows(), &self.layout.indexes[index]);
        let is_list = |choice: &Choice| matches!(choice, Choice::List(_));
        let keys = if own.unique && equal.len() >= own.parts.len() && equal.iter().all(is_list) {
            Some(equal.iter().map(count).product::<f64>())
        } else {
            None
        };
        let found = keys.unwrap_or_else(|| {
            let mut parts = self.parts(index).map(|part| part.column);
            let equalities =
                equal.iter().zip(&mut parts).map(|(it, column)| self.chosen(column, it));
            let share = self.share_together(index, &Vec::from_iter(equalities));
            let limited = parts.next().filter(|_| !bounds.is_empty());
            rows * share * limited.map_or(1.0, |column| self.share_within(column, bounds))
        });
        // A long list is not known to cover a table whose size is a guess.
        found.min(if self.is_analyzed() || equal.is_empty() { rows } else { rows / 4.0 }).max(1.0)
    }

    /// Returns the number of distinct combinations of some expressions in the whole table.
    pub fn distinct_together(&self, exprs: &[&Expr]) -> f64 {
        let (mut columns, mut product) = (Vec::new(), 1.0);
        for expr in exprs {
            match self.column(expr) {
                Some(column) => columns.push(column),
                None => product *= self.distinct_computed(expr),
            }
        }
        columns.sort_unstable();
        columns.dedup();
        if let Some((index, length)) = self.longest_prefix(|column| columns.contains(&column)) {
            product *= self.distinct_prefixes(index, length);
            columns.retain(|it| !self.parts(index).take(length).any(|part| part.column == *it));
        }
        let others: f64 = columns.into_iter().map(|column| self.distinct_in(column)).product();
        (product * others).clamp(1.0, self.rows())
    }

    /// Returns the number of distinct values of the first `parts` parts of an index.
    pub fn distinct_prefixes(&self, index: usize, parts: usize) -> f64 {
        let (own, rows) = (&self.layout.indexes[index], self.rows());
        let counted = |known: &Statistics| known.distinct_prefixes(own.id, parts);
        let distinct = match self.statistics.and_then(counted) {
            _ if parts == 0 => 1.0,
            _ if own.unique && parts >= own.parts.len() => rows,
            Some(distinct) => distinct as f64,
            None if self.parts(index).take(parts).all(|it| self.sampled(it.column).is_some()) => {
                self.parts(index).take(parts).map(|it| self.distinct_in(it.column)).product()
            }
            None => rows / (2.0 + 8.0 / parts as f64),
        };
        distinct.clamp(1.0, rows)
    }

    fn slots(&self) -> Range<Slot> {
        self.first..self.first + self.layout.table.columns.len()
    }

    fn column(&self, expr: &Expr) -> Option<usize> {
        expr.as_slot().filter(|slot| self.slots().contains(slot)).map(|slot| slot - self.first)
    }

    fn is_foreign(&self, expr: &Expr) -> bool {
        !expr.reads(|slot| self.slots().contains(&slot))
    }

    fn ty(&self, column: usize) -> &'a Type {
        &self.layout.table.columns[column].ty
    }

    fn parts(&self, index: usize) -> impl Iterator<Item = &'a Part> + use<'a> {
        let indexes = &self.layout.indexes;
        let own = &indexes[index].parts;
        let is_new = move |part: &&Part| {
            !own.iter().any(|it| it.column == part.column && it.prefix.is_none())
        };
        own.iter().chain(indexes[PRIMARY].parts.iter().filter(is_new))
    }

    /// Returns the index with the most leading parts that `has` accepts, if they are several.
    fn longest_prefix(&self, has: impl Fn(usize) -> bool) -> Option<(usize, usize)> {
        let lengths = self.layout.indexes.iter().map(|index| {
            index.parts.iter().take_while(|it| it.prefix.is_none() && has(it.column)).count()
        });
        lengths.enumerate().filter(|(_, length)| *length > 1).max_by_key(|(_, length)| *length)
    }

    fn sampled(&self, column: usize) -> Option<&'a Distribution> {
        self.statistics?.column(&self.layout.table.columns[column])
    }

    fn histogram(&self, column: usize) -> Option<&'a Distribution> {
        self.sampled(column).filter(|it| self.uses_histograms && it.has_values())
    }

    fn nulls_in(&self, column: usize) -> f64 {
        let guess = if self.ty(column).nullable { NULLS } else { 0.0 };
        self.sampled(column).map_or(guess, Distribution::null_share)
    }

    /// The share of the rows that are not NULL, or all of them if that is not known.
    fn present_in(&self, column: usize) -> f64 {
        1.0 - self.sampled(column).map_or(0.0, Distribution::null_share)
    }

    fn distinct_in(&self, column: usize) -> f64 {
        let indexes = self.layout.indexes.iter().enumerate();
        let mut leading =
            indexes.filter(|(_, it)| it.parts.first().is_some_and(|it| it.column == column));
        if leading.clone().any(|(_, index)| index.unique && index.parts.len() == 1) {
            return (self.rows() * self.present_in(column)).max(1.0);
        }
        let distinct = match (self.statistics.zip(self.sampled(column)), leading.next()) {
            (Some((all, own)), _) => all.scaled(own.distinct) as f64,
            (None, Some((index, _))) => self.distinct_prefixes(index, 1),
            (None, None) => 1.0 / EQUAL,
        };
        distinct.clamp(1.0, self.rows())
    }

    /// A function has no more values than its arguments have combinations, and mostly fewer.
    fn distinct_computed(&self, expr: &Expr) -> f64 {
        let mut product = 1.0;
        expr.visit_slots(&mut |slot| {
            if self.slots().contains(&slot) {
                product *= self.distinct_in(slot - self.first);
            }
        });
        let most = match expr.as_call() {
            _ if expr.ty.boolean => 2.0,
            Some(("year" | "month" | "quarter" | "weekday" | "dayofweek" | "extract", _)) => 10.0,
            Some(("hour" | "day" | "dayofmonth" | "week" | "minute", _)) => 30.0,
            _ => self.rows(),
        };
        f64::min(product, most)
    }

    /// Returns the key that a known value has in a column.
    fn key(&self, column: usize, expr: &Expr) -> Option<Key> {
        report(LOOKUP_WORK);
        let (value, ty) = (self.known.value(expr).filter(|it| !it.is_null())?, self.ty(column));
        if ty.is_string() && !expr.ty.is_string() {
            return None;
        }
        let rounded = || (ty.is_numeric() && expr.ty.is_numeric()).then(|| value.clone());
        Some(Key::of(&key::probe(&value, ty, &self.known.cx).or_else(rounded)?, ty))
    }

    fn average(&self, column: usize, values: f64) -> Equality {
        let share = (values / self.distinct_in(column)).min(1.0) * self.present_in(column);
        Equality { column, share, values }
    }

    fn listed(&self, column: usize, list: &[Expr]) -> Equality {
        let values = list.len() as f64;
        let Some(histogram) = self.histogram(column) else { return self.average(column, values) };
        let (distinct, present) = (self.distinct_in(column), self.present_in(column));
        let share = mean(list, |value| match self.key(column, value) {
            Some(key) => histogram.share_equal(&key, distinct).max(1.0 / self.rows()),
            None => present / distinct,
        });
        Equality { column, share: (share * values).min(present), values }
    }

    fn null_safe(&self, column: usize, value: &Expr) -> Equality {
        match value.as_constant() {
            Some(Value::Null) => self.null(column),
            _ => self.listed(column, std::slice::from_ref(value)),
        }
    }

    fn null(&self, column: usize) -> Equality {
        let guess = || self.nulls_in(column).min(2.0 * self.average(column, 1.0).share);
        let share = self.sampled(column).map_or_else(guess, Distribution::null_share);
        // Even a unique index may have any number of NULLs, so they count as many values.
        Equality { column, share, values: (share * self.distinct_in(column)).max(1.0) }
    }

    fn chosen(&self, column: usize, choice: &Choice) -> Equality {
        match choice {
            Choice::List(values) => self.listed(column, values),
            Choice::NullSafe(value) => self.null_safe(column, value),
            other => self.average(column, count(other)),
        }
    }

    /// Returns the share of the rows that pass equalities on the first parts of an index.
    fn share_together(&self, index: usize, equalities: &[Equality]) -> f64 {
        let own = &self.layout.indexes[index];
        let (counted, rest) = equalities.split_at(equalities.len().min(own.parts.len()));
        let average = 1.0 / self.distinct_prefixes(index, counted.len());
        let is_cut = own.parts[..counted.len()].iter().any(|part| part.prefix.is_some());
        let share = match counted {
            [] => 1.0,
            [only] if is_cut => only.share.max(only.values * average).min(1.0),
            [only] => only.share,
            _ => {
                // Each value is as much more frequent than the average as it is in its own column.
                let is_unique = own.unique && counted.len() == own.parts.len();
                let weight = |it: &Equality| match is_unique {
                    true => it.values,
                    false => it.share * self.distinct_in(it.column),
                };
                let share = average * counted.iter().map(weight).product::<f64>();
                counted.iter().map(|it| it.share).fold(share, f64::min)
            }
        };
        share * rest.iter().map(|it| it.share).product::<f64>()
    }

    fn share_within(&self, column: usize, bounds: &[Bound]) -> f64 {
        let mut interval = Interval::default();
        for bound in bounds.iter().take(LOOKED_AT_MAX) {
            if let Bound::Lower { value, inclusive } | Bound::Upper { value, inclusive } = bound {
                let is_lower = matches!(bound, Bound::Lower { .. });
                self.limit(column, value, (is_lower, *inclusive), &mut interval);
            } else if let Bound::Pattern(pattern, _) = bound {
                self.pattern(column, pattern, &mut interval);
            }
        }
        self.share_of_interval(column, &interval)
    }

    fn limit(&self, column: usize, value: &Expr, end: (bool, bool), interval: &mut Interval) {
        let (is_lower, inclusive) = end;
        let is_ordered = self.histogram(column).is_some() && self.ty(column).labels.is_none();
        match is_ordered.then(|| self.key(column, value)).flatten() {
            Some(key) => interval.narrow(Limit { key, inclusive }, is_lower),
            None => interval.guesses[usize::from(is_lower)] = Some(ONE_LIMIT),
        }
    }

    /// Narrows an interval to the strings that begin as a pattern of LIKE does.
    fn pattern(&self, column: usize, pattern: &Expr, interval: &mut Interval) {
        let (value, ty) = (self.known.value(pattern), self.ty(column));
        let text = value.as_ref().and_then(Value::as_str);
        let start = text.and_then(|text| text.split(['%', '_', '\\']).next());
        let is_ordered = self.histogram(column).is_some() && ty.is_string() && ty.labels.is_none();
        let Some(start) = start.filter(|start| is_ordered && !start.is_empty()) else {
            interval.guesses[2] = Some(if start == Some("") { PATTERN } else { PREFIX });
            return;
        };
        report(4 * LOOKUP_WORK);
        let keys = ["", "zzz", "\u{ff}", "\u{fffd}"];
        let keys = keys.map(|ending| Key::of(&Value::from([start, ending].concat()), ty));
        for (key, is_lower) in [(keys.iter().min(), true), (keys.iter().max(), false)] {
            key.iter().for_each(|&key| {
                interval.narrow(Limit { key: key.clone(), inclusive: true }, is_lower);
            });
        }
    }

    fn share_of_interval(&self, column: usize, interval: &Interval) -> f64 {
        let Interval { lower, upper, guesses } = interval;
        let known = match self.histogram(column) {
            Some(histogram) => histogram.share_between(lower.as_ref(), upper.as_ref()),
            None => self.present_in(column),
        };
        known * guesses.iter().flatten().product::<f64>()
    }

    fn share_of_all<'e>(&self, conditions: impl Iterator<Item = &'e Expr>, depth: usize) -> f64 {
        let mut all = Conjunction::default();
        conditions.take(4 * LOOKED_AT_MAX).for_each(|it| self.add(it, depth, &mut all));
        let Conjunction { mut equalities, mut intervals, others } = all;
        equalities.sort_by(|a, b| a.column.cmp(&b.column).then(a.share.total_cmp(&b.share)));
        equalities.dedup_by_key(|it| it.column);
        let of = |column: usize| equalities.iter().find(|it| it.column == column).copied();
        intervals.retain(|(column, _)| of(*column).is_none());
        let mut share = others.iter().product::<f64>();
        if let Some((index, length)) = self.longest_prefix(|column| of(column).is_some()) {
            let joint =
                Vec::from_iter(self.parts(index).take(length).filter_map(|it| of(it.column)));
            share *= self.share_together(index, &joint);
            equalities.retain(|it| !joint.iter().any(|used| used.column == it.column));
        }
        let intervals = intervals.iter().map(|(column, it)| self.share_of_interval(*column, it));
        share * equalities.iter().map(|it| it.share).chain(intervals).product::<f64>()
    }

    fn add(&self, condition: &Expr, depth: usize, all: &mut Conjunction) {
        let inner = |expr: &Expr| self.share_of_all([expr].into_iter(), depth + 1);
        let share = match (&condition.op, condition.as_call()) {
            _ if depth > DEPTH_MAX => OTHER,
            (Op::And, _) => {
                let operands = condition.args.iter().take(LOOKED_AT_MAX);
                return operands.for_each(|operand| self.add(operand, depth + 1, all));
            }
            (Op::Or, _) => either(&condition.args, inner),
            (_, Some(("not", [test]))) => self.share_of_not(test, inner(test)),
            _ if self.add_comparison(condition, all).is_some() => return,
            (_, Some(("<>", [a, b]))) => {
                self.share_of_unequal(a, b).or(self.share_of_unequal(b, a)).unwrap_or(1.0 - EQUAL)
            }
            _ => guess(condition, depth),
        };
        all.others.push(share);
    }

    /// A test that is NULL fails, and so does its negation.
    fn share_of_not(&self, test: &Expr, passing: f64) -> f64 {
        let column = test.args.first().and_then(|it| self.column(it)).filter(|_| test.ty.nullable);
        (column.map_or(1.0, |column| self.present_in(column)) - passing).max(1.0 / self.rows())
    }

    fn share_of_unequal(&self, left: &Expr, value: &Expr) -> Option<f64> {
        let column = self.column(left).filter(|_| self.is_foreign(value))?;
        let equal = self.listed(column, std::slice::from_ref(value)).share;
        Some((self.present_in(column) - equal).max(1.0 / self.rows()))
    }

    /// Adds a condition that compares a column with values from outside of the table.
    fn add_comparison(&self, condition: &Expr, all: &mut Conjunction) -> Option<()> {
        if let Some((name, [a, b])) = condition.as_call()
            && let Some(comparison) = Comparison::named(name)
        {
            return (self.compare(a, comparison, b, all))
                .or_else(|| self.compare(b, comparison.mirrored(), a, all));
        }
        if let Some(column) = self.column(condition) {
            let zeros = self.listed(column, &[Expr::integer(0)]).share;
            all.others.push((self.present_in(column) - zeros).max(1.0 / self.rows()));
            return Some(());
        }
        let (left, values) = condition.args.split_first()?;
        let column = self.column(left)?;
        values.iter().take(LOOKED_AT_MAX).all(|value| self.is_foreign(value)).then_some(())?;
        match (&condition.op, condition.as_call().map(|(name, _)| name), values) {
            (Op::InList(list), _, []) => all.equalities.push(self.listed(column, &list.items)),
            (Op::Any(subquery, Comparison::Equal, _), _, []) => {
                all.equalities.push(self.average(column, subquery.rows.node.rows.max(1.0)));
            }
            (_, Some("in"), _) => all.equalities.push(self.listed(column, values)),
            (_, Some("<=>"), [value]) => all.equalities.push(self.null_safe(column, value)),
            (_, Some("isnull"), _) => all.equalities.push(self.null(column)),
            (_, Some("between"), [low, high]) => {
                self.limit(column, low, (true, true), all.interval(column));
                self.limit(column, high, (false, true), all.interval(column));
            }
            (_, Some("like"), [pattern, ..]) => self.pattern(column, pattern, all.interval(column)),
            _ => return None,
        }
        Some(())
    }

    fn compare(
        &self,
        left: &Expr,
        how: Comparison,
        value: &Expr,
        all: &mut Conjunction,
    ) -> Option<()> {
        let column = self.column(left).filter(|_| self.is_foreign(value))?;
        let end = (how.holds(std::cmp::Ordering::Greater), how.holds(std::cmp::Ordering::Equal));
        match how {
            Comparison::NotEqual => return None,
            Comparison::Equal => {
                all.equalities.push(self.listed(column, std::slice::from_ref(value)))
            }
            _ => self.limit(column, value, end, all.interval(column)),
        }
        Some(())
    }
}

impl Interval {
    fn narrow(&mut self, limit: Limit, is_lower: bool) {
        let end = if is_lower { &mut self.lower } else { &mut self.upper };
        if end.as_ref().is_none_or(|old| (limit.key > old.key) == is_lower) {
            *end = Some(limit);
        }
    }
}

impl Conjunction {
    fn interval(&mut self, column: usize) -> &mut Interval {
        let at =
            self.intervals.iter().position(|(known, _)| *known == column).unwrap_or_else(|| {
                self.intervals.push((column, Interval::default()));
                self.intervals.len() - 1
            });
        &mut self.intervals[at].1
    }
}

/// Returns how many values a choice has.
fn count(choice: &Choice) -> f64 {
    if let Choice::Subquery(subquery, _) = choice {
        return subquery.rows.node.rows.max(1.0);
    }
    if let Choice::List(values) = choice { values.len() as f64 } else { 1.0 }
}
