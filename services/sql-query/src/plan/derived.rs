//! Plans the derived tables and views that could not be merged.
//!
//! Conditions on their columns are copied into them first, so that `SELECT … FROM totals WHERE
//! customer = 7` groups the rows of one customer, and can find them through an index.

use super::logical::{Block, Joined, Member, Source, SourceKind};
use super::{Slots, plan_block};
use crate::bind::with_stack;
use crate::expr::Expr;
use crate::syntax::DEPTH_MAX;

/// A copied condition may not grow beyond this many terms.
const SIZE_MAX: usize = 1000;

pub(super) fn plan_derived(joined: &mut Joined, slots: &mut Slots) {
    for member in &mut joined.members {
        match member {
            Member::Outer { inner, .. } => plan_derived(inner, slots),
            Member::Source(source) => plan_source(source, &joined.conditions, slots),
        }
    }
}

fn plan_source(source: &mut Source, conditions: &[Expr], slots: &mut Slots) {
    let SourceKind::Derived(block) = &mut source.kind else { return };
    let mut block = std::mem::take(&mut **block);
    for condition in conditions {
        let pushed = inner_condition(condition, source, &block);
        block.from.conditions.extend(pushed);
    }
    let rows = with_stack(|| plan_block(block, !source.outer.is_empty(), slots));
    let node = rows.node.project(source.slots.clone().zip(rows.outputs).collect());
    source.kind = SourceKind::Planned { node, stable: true };
}

/// Returns `condition` in terms of the block's tables, if it drops only whole rows of the result.
fn inner_condition(condition: &Expr, source: &Source, block: &Block) -> Option<Expr> {
    let own = |slot| source.slots.contains(&slot);
    let numbers_rows = block.items.iter().any(|item| item.expr.volatile)
        || !(block.early.is_empty() && block.late.is_empty());
    if condition.waits
        || condition.volatile
        || condition.reads(|slot| !own(slot))
        || numbers_rows
        || block.limit.is_some()
    {
        return None;
    }
    let item = |slot: usize| &block.items[slot - source.slots.start].expr;
    let is_safe = |item: &Expr| {
        let among = |keys: &[Expr]| keys.iter().any(|key| key.is_same(item));
        !item.waits
            && block.grouping.as_ref().is_none_or(|g| g.rollup.is_none() && among(&g.keys))
            && block.windows.iter().all(|window| among(&window.partition))
    };
    if !condition.reads(own) || condition.reads(|slot| !is_safe(item(slot))) {
        return None;
    }
    let inner = condition.rewrite(&mut |part| part.as_slot().map(|slot| item(slot).clone()));
    (inner.height <= DEPTH_MAX && inner.size <= SIZE_MAX).then_some(inner)
}
