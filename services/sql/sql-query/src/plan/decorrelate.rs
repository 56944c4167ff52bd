//! Gives a correlated aggregate a second plan, which computes it for all outer rows at once.
//!
//! `(SELECT SUM(amount) FROM orders WHERE customer = c.id)` is the row for `c.id` among the groups
//! of `orders` by `customer`. If there is no such group, or if `c.id` is NULL, it is the aggregate
//! of no rows. Only the aggregation is replaced: HAVING and the selected expressions are still
//! evaluated for each outer row.
//!
//! Without an index on the key, the table is read whole anyway, so it is grouped at once. Otherwise
//! the executor changes plans when single rows have cost as much as all groups would. The groups
//! include rows that no outer row asks for, so they are given up if they raise anything.

use sql_types::{Comparator, Kind};

use super::Slots;
use super::block::aggregate;
use super::correlation::Correlation;
use super::join::plan_joins;
use super::order::Want;
use super::steps::BUILD_COST;
use crate::ir::{
    AggregateCall, Block, CacheId, Decorrelated, Expr, Grouping, JoinKey, Lookup, Node, Operator,
    SortKey, Work, slots_of,
};

/// An aggregate whose only connections with the outer row are equalities.
pub(super) struct Candidate {
    correlation: Correlation,
    calls: Vec<AggregateCall>,
    /// Whether it may read other rows than its own plan does, and at other times.
    may_read_more: bool,
}

impl Candidate {
    /// The caller must know that no column of the block's tables is read after its grouping.
    pub fn of(block: &Block, slots: &Slots) -> Option<Candidate> {
        let Grouping { keys, calls, rollup: None } = block.grouping.as_ref()? else { return None };
        let is_own = |it: &Expr| !it.waits && !it.reads(|slot| !block.from.owns(slot));
        let applies = slots.switches.decorrelate_aggregates
            && block.is_deterministic
            && keys.is_empty()
            && block.early.is_empty()
            && calls.iter().all(|call| ignores_order(call) && call.exprs().all(is_own))
            && !block.from.conditions.iter().any(|it| it.waits);
        let correlation = applies.then(|| Correlation::of(&block.from))??;
        let may_read_more = !block.is_in_write && !block.from.locks();
        correlation.is_complete.then(|| Candidate {
            correlation,
            calls: calls.clone(),
            may_read_more,
        })
    }

    /// Adds the second plan to `each`, unless it is unsafe or cannot be estimated.
    pub fn plan(self, each: Node, slots: &mut Slots) -> Node {
        let (work, tables) = (Work::of(&each), self.correlation.alone.sources().len());
        let reads_all = tables == 1 && work.once > 0.0 && !work.searches;
        // The size of a table without statistics is a guess, so its index is not given up.
        let is_estimated = !work.searches || self.correlation.alone.is_analyzed();
        if !(reads_all || self.may_read_more && is_estimated) {
            return each;
        }
        let no_rows = Node::new(Operator::Values { rows: Vec::new(), first: 0 }, 0.0);
        let ungrouped = Grouping { keys: Vec::new(), calls: self.calls.clone(), rollup: None };
        let empty = aggregate(no_rows, ungrouped, Vec::new(), Vec::new(), true);
        let Some(groups) = self.groups(slots) else { return each };
        let whole = Work::of(&groups.input).total() + BUILD_COST * groups.input.rows;
        let budget = if reads_all { 0.0 } else { work.once + whole };
        let plan = Decorrelated { each, groups, empty, cost: work.each, budget };
        Node::new(Operator::Decorrelated(Box::new(plan)), 1.0)
    }

    fn groups(self, slots: &mut Slots) -> Option<Lookup> {
        let Candidate { correlation: Correlation { alone, links, .. }, calls, .. } = self;
        let keys = Vec::from_iter(links.iter().map(|link| link.key.clone()));
        let order =
            keys.iter().map(|key| SortKey { expr: key.clone(), descending: false }).collect();
        let (read, saved) = (slots_of(&keys), calls.iter().map(|call| call.slot).collect());
        let rows = plan_joins(alone, Want::ALL, slots).0;
        let input = aggregate(rows, Grouping { keys, calls, rollup: None }, order, read, false);
        let keys = links.into_iter().map(|link| {
            let comparator = Comparator::new(&link.key.ty, &link.value.ty).ok()?;
            Some(JoinKey { build: link.key, probe: link.value, comparator })
        });
        let keys = keys.collect::<Option<_>>()?;
        Some(Lookup { id: CacheId::new(), input, keys, saved, outer: Vec::new(), keyed: None })
    }
}

/// Returns whether a call has the same result for any order of its rows.
fn ignores_order(call: &AggregateCall) -> bool {
    match call.name.as_str() {
        "count" | "min" | "max" | "bit_and" | "bit_or" | "bit_xor" => true,
        "sum" | "avg" => call.aggregate.ty.kind == Kind::Decimal,
        _ => false,
    }
}
