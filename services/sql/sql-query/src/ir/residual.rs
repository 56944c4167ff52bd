//! Finds the conditions of a scan that its range of keys already decides.
//!
//! That is certain only for integers in the primary key: each has an exact key, and a row cannot
//! change them without moving.

use super::{Bound, Choice, Comparison, Expr, Op, Probe, Scan};
use crate::layout::PRIMARY;
use crate::schema::TableKind;

impl Scan {
    /// Returns the part of the filter that must be checked on the rows which the probes find.
    pub fn residual(&self) -> Option<&Expr> {
        let find = || {
            let (filter, Some(probe)) = (self.filter.as_ref()?, self.exact_probe()) else {
                return self.filter.clone();
            };
            let mut conditions = filter.conjuncts();
            let count = conditions.len();
            conditions.retain(|it| !self.is_implied(it, probe));
            match conditions.len() {
                0 => None,
                left if left == count => Some(filter.clone()),
                // The operands of AND are tested in another way than a condition that stands alone.
                _ => Some(Expr::logical(Op::And, conditions)),
            }
        };
        self.residual.get_or_init(find).as_ref()
    }

    /// Returns the probe, if all rows come from one probe of the primary key.
    pub fn primary_probe(&self) -> Option<&Probe> {
        let [probe] = &self.probes[..] else { return None };
        let is_alone = self.search.is_none() && self.options.alternatives.is_empty();
        let is_stored = self.layout.table.kind == TableKind::Stored;
        (is_alone && is_stored && probe.index == PRIMARY).then_some(probe)
    }

    /// The same, if it looks for one integer in each of its leading parts.
    fn exact_probe(&self) -> Option<&Probe> {
        let probe = self.primary_probe()?;
        let is_exact = |(at, choice): (usize, &Choice)| matches!(choice, Choice::List(all) if all.len() == 1 && self.is_exact(at, &all[0]));
        probe.equal.iter().enumerate().all(is_exact).then_some(probe)
    }

    /// Returns whether a value is sure to have a key in a part of the primary key.
    fn is_exact(&self, part: usize, value: &Expr) -> bool {
        let part = self.layout.indexes[PRIMARY].parts.get(part);
        part.is_some_and(|part| self.layout.table.columns[part.column].ty.is_integer())
            && matches!(value.op, Op::Constant(_) | Op::Parameter(_))
            && value.ty.is_integer()
    }

    fn is_implied(&self, condition: &Expr, probe: &Probe) -> bool {
        match condition.as_call() {
            Some(("between", [column, low, high])) => {
                self.bounds(probe, column, Comparison::GreaterOrEqual, low)
                    && self.bounds(probe, column, Comparison::LessOrEqual, high)
            }
            Some((name, [column, value])) if let Some(comparison) = Comparison::named(name) => {
                self.bounds(probe, column, comparison, value)
            }
            _ => false,
        }
    }

    /// Returns whether the probe has this very comparison.
    fn bounds(&self, probe: &Probe, column: &Expr, how: Comparison, value: &Expr) -> bool {
        let mut parts = self.layout.indexes[PRIMARY].parts.iter();
        let part = parts.position(|part| column.as_slot() == Some(self.first + part.column));
        let Some(part) = part.filter(|&part| self.is_exact(part, value)) else { return false };
        let is_value = |other: &Expr| other.is_same(value) && self.is_exact(part, other);
        if let Some(choice) = probe.equal.get(part) {
            let is_chosen = matches!(choice, Choice::List(all) if is_value(&all[0]));
            return how == Comparison::Equal && is_chosen;
        }
        let is_own = |bound: &Bound| match (bound, how) {
            (Bound::Lower { value, inclusive: true }, Comparison::GreaterOrEqual)
            | (Bound::Lower { value, inclusive: false }, Comparison::Greater)
            | (Bound::Upper { value, inclusive: true }, Comparison::LessOrEqual)
            | (Bound::Upper { value, inclusive: false }, Comparison::Less) => is_value(value),
            _ => false,
        };
        part == probe.equal.len() && probe.bounds.iter().any(is_own)
    }
}
