//! Chooses the index through which a stored table is read.

use std::ops::Range;

use sql_types::work::{report, spend};
use sql_types::{Context, Kind, Type, key};

use super::logical::Stored;
use super::{Bound, Choice, Probe, Slots, SortKey};
use crate::expr::{Comparison, Expr, Op, Slot};
use crate::layout::{PRIMARY, Part};

/// The size that is assumed of a table without statistics.
const ROWS_DEFAULT: f64 = 10_000.0;
/// Costs are in rows of a sequential scan. A request to the store costs as much as this many.
const REQUEST_COST: f64 = 2.0;
/// The cost of finding a row by its index entry.
const FETCH_COST: f64 = 2.0;
/// The cost of sorting one row.
pub(super) const SORT_COST: f64 = 1.0;
/// The number of rows that a full-text search is assumed to find.
const SEARCHED_ROWS: f64 = 10.0;
const CONDITION_WORK: usize = 100;
/// The operands of an OR get probes of their own only if those have no more values than this.
const UNION_VALUES_MAX: usize = 1 << 22;

/// What is known when a table is read.
pub(super) struct Request<'a> {
    pub table: &'a Stored,
    pub own: Range<Slot>,
    pub conditions: &'a [&'a Expr],
    pub slots: &'a Slots,
    /// The order that would save a sort.
    pub order: &'a [SortKey],
    /// How many rows are wanted, if that order is kept.
    pub wanted: Option<f64>,
}

pub(super) struct Access {
    pub probes: Vec<Probe>,
    pub search: Option<Expr>,
    /// The direction, backward if true, in which the scan has the requested order.
    pub backward: Option<bool>,
    /// Whether an order was requested, and the scan has it.
    pub saves_sort: bool,
    pub covering: bool,
    /// How many rows pass the conditions.
    pub rows: f64,
    pub cost: f64,
}

impl Access {
    /// Returns whether the keys depend on the row of another table.
    pub fn is_correlated(&self) -> bool {
        self.probes.iter().any(|probe| {
            let varies = |choice: &Choice| match choice {
                Choice::List(values) => !values.iter().all(Expr::is_fixed),
                Choice::NullSafe(value) => !value.is_fixed(),
                Choice::Subquery(subquery, _) => !subquery.outer.is_empty(),
            };
            let limits = probe.bounds.iter().filter_map(|bound| match bound {
                Bound::Lower { value, .. } | Bound::Upper { value, .. } => Some(value),
                Bound::Pattern(value) => Some(value),
                Bound::NotNull => None,
            });
            probe.equal.iter().any(varies) || !limits.into_iter().all(Expr::is_fixed)
        })
    }
}

/// What the conditions say about one column.
enum Restriction {
    Equal(Choice),
    Bound(Bound),
}

/// Restrictions, each with the position of its column.
type Restrictions = Vec<(usize, Restriction)>;

impl Request<'_> {
    pub fn choose(&self) -> Access {
        let mut restrictions = Vec::new();
        self.conditions.iter().for_each(|condition| self.restrict(condition, &mut restrictions));
        let mut candidates: Vec<Vec<Probe>> =
            self.indexes().map(|index| vec![self.probe(index, &[&restrictions])]).collect();
        if !self.table.usable[PRIMARY] {
            candidates.push(vec![Probe { index: PRIMARY, equal: Vec::new(), bounds: Vec::new() }]);
        }
        for condition in self.conditions {
            let alternatives = match &condition.op {
                Op::Or => Some(*condition),
                Op::InList(list) => list.spelled_out.as_ref(),
                _ => None,
            };
            candidates.extend(alternatives.and_then(|any| self.union(any, &restrictions)));
        }
        let found = |probes: &Vec<Probe>| probes.iter().map(|probe| self.found(probe)).sum::<f64>();
        // Conditions that no index serves still make the result smaller.
        let filtered = self.table_rows() * 0.3f64.powi(self.conditions.len().min(3) as i32);
        let rows = candidates.iter().map(found).fold(filtered.max(1.0), f64::min);
        let accesses =
            candidates.into_iter().map(|probes| self.assess(probes, rows, &restrictions));
        let best = accesses.min_by(|a, b| self.total(a).total_cmp(&self.total(b)));
        let best = best.expect("the rows can always be scanned");
        // As in MySQL, only a lookup of one row is preferred to a full-text index.
        let search = self.conditions.iter().find_map(|condition| self.required_match(condition));
        let Some(search) = search.filter(|_| found(&best.probes) > 1.0) else { return best };
        Access {
            probes: Vec::new(),
            search: Some(search.clone()),
            backward: self.order.is_empty().then_some(false),
            saves_sort: false,
            covering: false,
            rows: SEARCHED_ROWS,
            cost: REQUEST_COST + SEARCHED_ROWS * (1.0 + FETCH_COST),
        }
    }

    /// Returns a MATCH on this table, if `condition` fails for the rows whose relevance is 0.
    fn required_match<'e>(&self, condition: &'e Expr) -> Option<&'e Expr> {
        if let Some((name, [a, b])) = condition.as_call() {
            let comparison = Comparison::named(name)?;
            let (search, comparison, limit) = match b.as_constant() {
                Some(limit) => (a, comparison, limit),
                None => (b, comparison.mirrored(), a.as_constant()?),
            };
            let zero = 0_f64.partial_cmp(&limit.to_f64(&Context::default()).ok()?)?;
            let is_required = matches!(search.op, Op::Match(_)) && !comparison.holds(zero);
            return self.required_match(is_required.then_some(search)?);
        }
        let Op::Match(of) = &condition.op else { return None };
        let first = self.own.start + of.index.columns[0];
        let is_own = of.table.id == self.table.layout.table.id;
        (is_own && condition.args[1].as_slot() == Some(first)).then_some(condition)
    }

    fn indexes(&self) -> impl Iterator<Item = usize> {
        let indexes = &self.table.layout.indexes;
        (0..indexes.len()).filter(|&at| self.table.usable[at] && indexes[at].is_readable)
    }

    fn table_rows(&self) -> f64 {
        // A table that was small when it was analyzed may have grown since.
        self.table.statistics.as_ref().map_or(ROWS_DEFAULT, |known| (known.rows as f64).max(100.0))
    }

    fn total(&self, access: &Access) -> f64 {
        let sorts = !self.order.is_empty() && access.backward.is_none();
        access.cost + if sorts { access.rows * SORT_COST } else { 0.0 }
    }

    fn assess(&self, probes: Vec<Probe>, rows: f64, restrictions: &Restrictions) -> Access {
        let index = probes[0].index;
        let one_index = probes.iter().all(|probe| probe.index == index);
        let covered = &self.table.layout.indexes[index].covered;
        let mut read = self.slots.used_in(self.own.start..self.own.end - 1);
        let covering = one_index
            && index != PRIMARY
            && read.all(|slot| covered.contains(&(slot - self.own.start)));
        let backward = if one_index { self.direction(index, restrictions) } else { None };
        let mut cost = 0.0;
        for probe in &probes {
            let per_row = match probe.index {
                PRIMARY => 1.0,
                _ if covering => 0.9,
                _ => 1.0 + FETCH_COST,
            };
            cost += self.found(probe) * per_row;
        }
        if let Some(wanted) = self.wanted.filter(|_| backward.is_some()) {
            // The wanted rows are rarely spread evenly, so a scan that filters is charged more.
            let found: f64 = probes.iter().map(|probe| self.found(probe)).sum();
            let risk = if found > 4.0 * rows { 4.0 } else { 1.0 };
            cost *= (risk * wanted / rows).min(1.0);
        }
        if self.table.forced && !self.table.usable[index] {
            cost *= 1000.0;
        }
        let saves_sort = !self.order.is_empty() && backward.is_some();
        Access {
            cost: cost + REQUEST_COST,
            probes,
            search: None,
            backward,
            saves_sort,
            covering,
            rows,
        }
    }

    /// Estimates how many entries a probe finds.
    fn found(&self, probe: &Probe) -> f64 {
        let index = &self.table.layout.indexes[probe.index];
        let (total, matched) = (self.table_rows(), probe.equal.len());
        let keys = probe.equal.iter().map(|choice| match choice {
            Choice::List(values) => values.len() as f64,
            Choice::NullSafe(_) => 2.0,
            Choice::Subquery(subquery, _) => subquery.rows.node.rows.clamp(1.0, 100.0),
        });
        let distinct = self.table.statistics.as_ref().and_then(|known| {
            let (_, counts) = known.distinct.iter().find(|(id, _)| *id == index.id)?;
            Some(known.rows as f64 / (*counts.get(matched.checked_sub(1)?)?).max(1) as f64)
        });
        let per_key = match distinct {
            _ if matched == 0 => total,
            _ if index.unique && matched == index.parts.len() => 1.0,
            Some(per_key) => per_key.max(1.5),
            None => 2.0 + 8.0 / matched as f64,
        };
        let share = probe.bounds.iter().take(2).map(|bound| match bound {
            Bound::Lower { .. } | Bound::Upper { .. } => 0.2,
            Bound::Pattern(_) => 0.05,
            Bound::NotNull => 0.9,
        });
        let per_key = (per_key * share.product::<f64>()).max(per_key.min(1.2));
        // A long list is not known to cover the table, whose size is a guess.
        let most = if matched > 0 { total / 4.0 } else { total };
        (keys.product::<f64>() * per_key).min(most)
    }

    /// Returns the direction in which an index has the requested order.
    fn direction(&self, index: usize, restrictions: &Restrictions) -> Option<bool> {
        let indexes = &self.table.layout.indexes;
        let is_constant = |column: usize| {
            restrictions.iter().any(|(restricted, restriction)| {
                *restricted == column
                    && match restriction {
                        Restriction::Equal(Choice::List(values)) => values.len() == 1,
                        Restriction::Equal(Choice::NullSafe(_)) => true,
                        _ => false,
                    }
            })
        };
        let suffix: &[Part] = if index == PRIMARY { &[] } else { &indexes[PRIMARY].parts };
        let parts = indexes[index].parts.iter().chain(suffix);
        let mut parts = parts.filter(|part| !is_constant(part.column));
        let mut backward = None;
        for key in self.order {
            let column = self.column(&key.expr)?;
            if is_constant(column) {
                continue;
            }
            let Some(part) = parts.next() else {
                // The primary key has ordered the rows completely.
                let complete = indexes[PRIMARY].unique;
                return complete.then_some(backward.unwrap_or(false));
            };
            let opposite = part.descending != key.descending;
            let whole = part.column == column && part.prefix.is_none();
            if !whole || *backward.get_or_insert(opposite) != opposite {
                return None;
            }
        }
        Some(backward.unwrap_or(false))
    }

    /// Returns a probe for each operand of an OR, if all of them can use an index.
    fn union(&self, condition: &Expr, common: &Restrictions) -> Option<Vec<Probe>> {
        // Each probe has its own copy of the lists in the common restrictions.
        let listed = common.iter().map(|(_, restriction)| match restriction {
            Restriction::Equal(Choice::List(values)) => values.len(),
            _ => 1,
        });
        if listed.sum::<usize>() * condition.args.len() > UNION_VALUES_MAX {
            return None;
        }
        report(common.len());
        let mut probes = Vec::new();
        for operand in &condition.args {
            spend(CONDITION_WORK).ok()?;
            if let Op::Or = operand.op {
                probes.extend(self.union(operand, common)?);
                continue;
            }
            let mut own = Vec::new();
            self.restrict(operand, &mut own);
            let candidates = self.indexes().map(|index| self.probe(index, &[&own, common]));
            let narrow = candidates.filter(|probe| probe.equal.len() + probe.bounds.len() > 0);
            probes.push(narrow.min_by(|a, b| self.found(a).total_cmp(&self.found(b)))?);
        }
        Some(probes)
    }

    fn probe(&self, index: usize, restrictions: &[&Restrictions]) -> Probe {
        let mut probe = Probe { index, equal: Vec::new(), bounds: Vec::new() };
        for part in &self.table.layout.indexes[index].parts {
            let all = restrictions.iter().copied().flatten();
            report(5 * restrictions.iter().map(|some| some.len()).sum::<usize>());
            let own = all.filter(|(column, _)| *column == part.column).map(|(_, own)| own);
            let choices = own.clone().filter_map(|restriction| match restriction {
                Restriction::Equal(choice) => Some(choice),
                Restriction::Bound(_) => None,
            });
            let narrowest = choices.min_by_key(|choice| match choice {
                Choice::List(values) => values.len(),
                Choice::NullSafe(_) => 1,
                Choice::Subquery(..) => usize::MAX,
            });
            if let Some(choice) = narrowest {
                probe.equal.push(choice.clone());
                continue;
            }
            // The sort key of a prefix does not order like that of the whole value.
            for restriction in own.filter(|_| part.prefix.is_none()) {
                if let Restriction::Bound(bound) = restriction {
                    probe.bounds.push(bound.clone());
                }
            }
            break;
        }
        probe
    }

    /// Returns the position of the table's column that `expr` is. An expression that is written
    /// like a virtual column counts as that column, so that it can use the column's index.
    fn column(&self, expr: &Expr) -> Option<usize> {
        if let Some(slot) = expr.as_slot() {
            return self.own.contains(&slot).then(|| slot - self.own.start);
        }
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
        !value.volatile
            && !value.reads(|slot| self.own.contains(&slot))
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
                ty => key::is_usable(ty, &value.ty),
            }
    }

    fn restrict(&self, condition: &Expr, out: &mut Restrictions) {
        // Any plan will do for a statement that has been interrupted.
        if spend(CONDITION_WORK).is_err() {
            return;
        } else if let Op::And = condition.op {
            return condition.args.iter().for_each(|operand| self.restrict(operand, out));
        }
        if let Some((name, [a, b])) = condition.as_call()
            && let Some(comparison) = Comparison::named(name)
        {
            self.compare(a, comparison, b, out);
            return self.compare(b, comparison.mirrored(), a, out);
        }
        let equal = |column, choice| (column, Restriction::Equal(choice));
        if let Some(("not", [test])) = condition.as_call() {
            if let Some(("isnull", [operand])) = test.as_call() {
                let not_null = |column| (column, Restriction::Bound(Bound::NotNull));
                out.extend(self.column(operand).map(not_null));
            }
            return;
        }
        let Some(column) = condition.args.first().and_then(|left| self.column(left)) else {
            return;
        };
        let all_keys = |values: &[Expr]| values.iter().all(|value| self.is_key(column, value));
        match (&condition.op, condition.as_call()) {
            (Op::InList(list), _) if condition.args.len() == 1 && all_keys(&list.items) => {
                out.push(equal(column, Choice::List(list.items.clone())));
            }
            (Op::Any(subquery, Comparison::Equal, comparators), _)
                if comparators.len() == 1
                    && !subquery.volatile
                    && !subquery.outer.iter().any(|slot| self.own.contains(slot))
                    && key::is_usable(self.column_type(column), &subquery.rows.outputs[0].ty) =>
            {
                out.push(equal(column, Choice::Subquery(subquery.clone(), comparators[0])));
            }
            (_, Some(("in", [_, values @ ..]))) if all_keys(values) => {
                out.push(equal(column, Choice::List(values.to_vec())));
            }
            (_, Some(("<=>", [_, value]))) if self.is_key(column, value) => {
                out.push(equal(column, Choice::NullSafe(value.clone())));
            }
            (_, Some(("isnull", _))) => out.push(equal(column, Choice::NullSafe(Expr::null()))),
            // The three operands are compared in one common type, so both must fit the index.
            (_, Some(("between", [operand, low, high]))) if all_keys(&condition.args[1..]) => {
                self.compare(operand, Comparison::GreaterOrEqual, low, out);
                self.compare(operand, Comparison::LessOrEqual, high, out);
            }
            (_, Some(("like", [operand, pattern])))
                if operand.ty.is_string()
                    && operand.ty.labels.is_none()
                    && self.is_key(column, pattern)
                    && !starts_with_wildcard(pattern) =>
            {
                out.push((column, Restriction::Bound(Bound::Pattern(pattern.clone()))));
            }
            _ => {}
        }
    }

    fn compare(&self, left: &Expr, comparison: Comparison, value: &Expr, out: &mut Restrictions) {
        let Some(column) = self.column(left).filter(|&column| self.is_key(column, value)) else {
            return;
        };
        let (value, inclusive) = (value.clone(), comparison.holds(std::cmp::Ordering::Equal));
        let restriction = match comparison {
            Comparison::Equal => Restriction::Equal(Choice::List(vec![value])),
            Comparison::NotEqual => return,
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

fn starts_with_wildcard(pattern: &Expr) -> bool {
    let text = pattern.as_constant().and_then(|value| value.as_str());
    text.is_some_and(|text| text.starts_with(['%', '_']))
}
