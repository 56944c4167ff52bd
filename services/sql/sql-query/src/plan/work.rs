//! Estimates what planned operators cost, so that two plans of one query can be compared.

use super::cost::REQUEST_COST;
use super::steps::{BUILD_COST, PROBE_COST};
use crate::ir::{Node, Operator, Probe, Work};
use crate::stack::with_stack;

impl Work {
    pub(super) fn of(node: &Node) -> Work {
        let of = |node: &Node| with_stack(|| Work::of(node));
        let keeping = |input: &Node| of(input).and(Work::each(PROBE_COST * input.rows));
        match &node.operator {
            Operator::Scan(scan) => {
                // The cost of such a scan assumes that it shares its request with others.
                let searches = scan.probes.iter().any(Probe::is_correlated);
                let each = scan.cost + if searches { REQUEST_COST } else { 0.0 };
                Work { once: 0.0, each, searches }
            }
            Operator::Join { left, right, batch } => {
                let inner = of(right);
                let shared = if batch.is_some() { REQUEST_COST } else { 0.0 };
                let each = shared + left.rows.max(1.0) * (inner.each - shared).max(PROBE_COST);
                of(left).and(Work { each, ..inner })
            }
            Operator::Lookup(lookup) => {
                let mut built = of(&lookup.input).and(Work::each(BUILD_COST * lookup.input.rows));
                if lookup.outer.is_empty() {
                    (built.once, built.each) = (built.total(), 0.0);
                }
                built.and(Work::each(PROBE_COST + node.rows))
            }
            Operator::Filter { input, .. }
            | Operator::Guard { input, .. }
            | Operator::Project { input, .. }
            | Operator::Outer { input, .. }
            | Operator::Limit { input, .. } => of(input),
            Operator::Distinct { input, .. } => keeping(input),
            Operator::Aggregate(plan) => keeping(&plan.input),
            Operator::Window(window) => keeping(&window.input),
            Operator::Sort(sort) => keeping(&sort.input),
            Operator::Append(inputs) => inputs.iter().map(of).fold(Work::default(), Work::and),
            Operator::Difference(both) => keeping(&both.left).and(keeping(&both.right)),
            Operator::Decorrelated(plan) => of(&plan.each),
            Operator::Values { .. }
            | Operator::Virtual { .. }
            | Operator::Topic(_)
            | Operator::JsonTable(_)
            | Operator::Shared { .. }
            | Operator::Working { .. }
            | Operator::Recursive(_) => Work::each(node.rows),
        }
    }

    /// The cost if the operators are opened once.
    pub(super) fn total(self) -> f64 {
        self.once + self.each
    }

    fn each(each: f64) -> Work {
        Work { each, ..Work::default() }
    }

    fn and(self, other: Work) -> Work {
        let (once, each) = (self.once + other.once, self.each + other.each);
        Work { once, each, searches: self.searches || other.searches }
    }
}
