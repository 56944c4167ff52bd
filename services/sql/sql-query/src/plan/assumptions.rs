//! The estimates on which a plan rests, so that it is not reused where they no longer hold.
//!
//! A scan corrects a bad choice of index by itself. The order of joins and the place of a sort are
//! fixed, so a statement that has those is planned again when its parameters select far more or far
//! fewer rows than the ones that it was planned for.
//!
//! A template is held to more, since a statement that is sent as text should get the plan that its
//! own literals deserve. It is planned again if that holds for any one column, also in a lone scan.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::{Context, Value};

use super::Slots;
use super::selectivity::{Estimator, Known};
use crate::ir::{Block, Expr, Joined, Member, Op, Slot, SourceKind, slots_of};
use crate::layout::Layout;
use crate::schema::Statistics;

/// A plan is kept while each estimate stays within this factor of the one that it was made for.
const FACTOR_MAX: f64 = 4.0;
/// Fewer rows than this count as this many.
const ROWS_MIN: f64 = 10.0;

#[derive(Default)]
pub(crate) struct Assumptions {
    assumptions: Vec<Assumption>,
    tables: usize,
    sorts_for_limit: bool,
    /// What `assumptions` gave when the plan was made.
    planned: Vec<f64>,
    /// The conditions on parameters that the binder has decided, each with whether it holds.
    decided: Vec<(Expr, bool)>,
    /// The settings and the time with which it was made.
    cx: Option<Context>,
}

/// What differs between the runs of a plan, as far as its estimates matter.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Varying {
    Nothing,
    Parameters,
    Literals,
}

enum Assumption {
    Rows {
        layout: Arc<Layout>,
        statistics: Arc<Statistics>,
        first: Slot,
        conditions: Vec<Expr>,
    },
    /// The count or the offset of a LIMIT.
    Number(Expr),
}

impl Assumptions {
    /// Notes what the plan of a block will depend on.
    pub(super) fn note(&mut self, block: &Block) {
        self.note_tables(&block.from);
        if let Some(limit) = &block.limit {
            self.sorts_for_limit |= !block.order.is_empty();
            let numbers = [&limit.count].into_iter().chain(&limit.offset);
            let varying = numbers.filter(|number| number.as_constant().is_none());
            self.assumptions.extend(varying.cloned().map(Assumption::Number));
        }
    }

    fn note_tables(&mut self, joined: &Joined) {
        for member in &joined.members {
            if let Member::Outer { inner, .. } = member {
                self.note_tables(inner);
            }
            let Member::Source(source) = member else { continue };
            self.tables += 1;
            let SourceKind::Stored(table) = &source.kind else { continue };
            let Some(statistics) = table.statistics.clone() else { continue };
            let own = |slot| source.slots.contains(&slot);
            let local =
                joined.conditions.iter().filter(|it| it.reads(own) && !it.reads(|it| !own(it)));
            let conditions: Vec<Expr> = local.cloned().collect();
            if !conditions.is_empty() {
                let (layout, first) = (table.layout.clone(), source.slots.start);
                self.assumptions.push(Assumption::Rows { layout, statistics, first, conditions });
            }
        }
    }

    /// Takes the assumptions of a statement that has been planned.
    pub fn of(slots: &mut Slots, varying: Varying, cx: &Context) -> Assumptions {
        let mut noted = std::mem::take(&mut slots.assumptions);
        noted.decided = std::mem::take(&mut slots.known.decided);
        let is_lone_scan = noted.tables < 2 && !noted.sorts_for_limit;
        let all = std::mem::take(&mut noted.assumptions).into_iter();
        noted.assumptions = match varying {
            Varying::Nothing => Vec::new(),
            Varying::Parameters => all.filter(|_| !is_lone_scan).collect(),
            Varying::Literals => {
                let matters = |it: &Assumption| !is_lone_scan || it.reads_secondary_index();
                all.filter(matters).flat_map(Assumption::by_column).collect()
            }
        };
        if noted.assumptions.is_empty() && noted.decided.is_empty() {
            return Assumptions::default();
        }
        noted.planned = noted.assumptions.iter().map(|it| it.estimate(&slots.known)).collect();
        noted.cx = Some(cx.quiet());
        noted
    }

    /// Returns whether the estimates for these parameters are near those of the plan, and whether
    /// they leave the same filters.
    pub fn hold(&self, parameters: &[Value]) -> bool {
        let Some(cx) = &self.cx else { return true };
        let known = Known::new(parameters, cx);
        self.decided.iter().all(|(condition, holds)| known.holds(condition) == Some(*holds))
            && self.assumptions.iter().zip(&self.planned).all(|(assumption, planned)| {
                (1.0 / FACTOR_MAX..=FACTOR_MAX).contains(&(assumption.estimate(&known) / planned))
            })
    }
}

impl Assumption {
    fn reads_secondary_index(&self) -> bool {
        let Assumption::Rows { layout, first, conditions, .. } = self else { return false };
        let parts = || layout.indexes.iter().skip(1).flat_map(|index| &index.parts);
        let is_indexed = |slot| parts().any(|part| first + part.column == slot);
        conditions.iter().any(|it| it.reads(is_indexed))
    }

    /// Returns one assumption for each set of columns that is tested with parameters, and one for
    /// all of them together.
    fn by_column(self) -> Vec<Assumption> {
        let Assumption::Rows { layout, statistics, first, conditions } = self else {
            return vec![self];
        };
        let mut groups = BTreeMap::<Vec<Slot>, Vec<Expr>>::new();
        conditions.iter().for_each(|it| groups.entry(slots_of([it])).or_default().push(it.clone()));
        let varies =
            |it: &Expr| it.has_part(|it| matches!(it.op, Op::Parameter(_) | Op::InList(_)));
        let mut groups = Vec::from_iter(groups.into_values().filter(|all| all.iter().any(varies)));
        groups.extend((groups.len() > 1).then_some(conditions));
        let assume = |conditions| {
            let (layout, statistics) = (layout.clone(), statistics.clone());
            Assumption::Rows { layout, statistics, first, conditions }
        };
        groups.into_iter().map(assume).collect()
    }

    fn estimate(&self, known: &Known) -> f64 {
        let rows = match self {
            Assumption::Rows { layout, statistics, first, conditions } => {
                let estimator = Estimator::with(layout, Some(statistics), *first, known);
                estimator.rows() * estimator.share(&conditions.iter().collect::<Vec<_>>())
            }
            Assumption::Number(number) => known
                .value(number)
                .and_then(|it| it.to_f64(&Context::default()).ok())
                .unwrap_or(0.0),
        };
        rows.max(ROWS_MIN)
    }
}
