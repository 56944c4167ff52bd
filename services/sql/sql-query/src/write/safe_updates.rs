//! `sql_safe_updates`, which refuses an UPDATE or DELETE that neither a key nor a LIMIT restricts.

use sql_types::{Error, Result};

use super::change::ChangePlan;
use crate::ir::{Bound, Choice, Comparison, Expr, Node, Op, Operator, Probe, Scan};
use crate::plan::is_false;

pub(super) fn check(plan: &ChangePlan) -> Result<()> {
    if reads_whole_target(plan, &plan.node, true) {
        let message = "You are using safe update mode and you tried to update a table without a \
                       WHERE that uses a KEY column.";
        return Err(Error::new(1175, message));
    }
    Ok(())
}

/// The table that `leads` a join counts like a target, unless a condition chooses among its rows.
fn reads_whole_target(plan: &ChangePlan, node: &Node, leads: bool) -> bool {
    match &node.operator {
        Operator::Scan(scan) => {
            let is_target = plan.targets.iter().any(|target| target.first == scan.first);
            (is_target || leads && scan.filter.is_none())
                && scan.probes.iter().any(|it| finds_all(scan, it) || has_keys_of_all(plan, it))
                && !scan.filter.as_ref().is_some_and(|it| excludes_keys(scan, it))
        }
        Operator::Guard { condition, .. } if is_false(condition) => false,
        Operator::Filter { input, .. }
        | Operator::Guard { input, .. }
        | Operator::Project { input, .. }
        | Operator::Outer { input, .. } => reads_whole_target(plan, input, leads),
        Operator::Join { left, right, .. } => {
            reads_whole_target(plan, left, leads) || reads_whole_target(plan, right, false)
        }
        Operator::Lookup(lookup) => reads_whole_target(plan, &lookup.input, false),
        Operator::Sort(sort) => reads_whole_target(plan, &sort.input, leads),
        _ => false,
    }
}

fn finds_all(scan: &Scan, probe: &Probe) -> bool {
    let first = scan.layout.indexes[probe.index].parts.first();
    let has_nulls = first.is_some_and(|part| scan.layout.table.columns[part.column].ty.nullable);
    probe.equal.is_empty()
        && probe.bounds.iter().all(|bound| matches!(bound, Bound::NotNull) && !has_nulls)
}

/// Whether the keys come from a subquery that reads a whole table, which then leads the join.
fn has_keys_of_all(plan: &ChangePlan, probe: &Probe) -> bool {
    matches!(probe.equal.first(), Some(Choice::Subquery(subquery, _))
        if reads_whole_target(plan, &subquery.rows.node, true))
}

/// Whether a condition demands something like `id <> 0`, for which MySQL uses a key.
fn excludes_keys(scan: &Scan, condition: &Expr) -> bool {
    let is_key = |operand: &Expr| {
        let mut firsts = scan.layout.indexes.iter().filter_map(|index| index.parts.first());
        firsts.any(|part| operand.as_slot() == Some(scan.first + part.column))
    };
    match (&condition.op, condition.as_call()) {
        (Op::And, _) => condition.args.iter().any(|operand| excludes_keys(scan, operand)),
        (_, Some((name, [a, b]))) if Comparison::named(name) == Some(Comparison::NotEqual) => {
            is_key(a) && b.is_fixed() || is_key(b) && a.is_fixed()
        }
        _ => false,
    }
}
