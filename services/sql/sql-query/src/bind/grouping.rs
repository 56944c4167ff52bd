//! Checks what a grouped query selects (ONLY_FULL_GROUP_BY), and prepares ROLLUP.

use std::collections::BTreeSet;

use sql_types::work::spend;
use sql_types::{Error, Result, SqlMode, Type};

use super::scope::Field;
use super::typer::Typer;
use crate::ir::{Block, Edge, Expr, Grouping, Joined, Member, Op, Slot, slots_of};

pub(super) fn complete_grouping(
    block: &mut Block,
    fields: &[Field],
    typer: &mut Typer,
) -> Result<()> {
    if typer.cx.mode.has(SqlMode::ONLY_FULL_GROUP_BY) {
        check_groups(block, fields)?;
        check_distinct(block, fields)?;
    }
    prepare_rollup(block, typer)?;
    if block.grouping.as_ref().is_some_and(|grouping| grouping.keys.is_empty()) {
        // Without any row, the columns that are not aggregated are NULL.
        for item in &mut block.items {
            if item.expr.reads(|slot| block.from.owns(slot)) {
                item.expr = item.expr.nullable();
            }
        }
    }
    if later_exprs(block).any(|expr| expr.has_part(|it| matches!(it.op, Op::Grouping))) {
        return Err(Error::new(1111, "Invalid use of group function"));
    }
    Ok(())
}

/// Makes the clauses after grouping read the keys from slots that are NULL in rows of totals.
fn prepare_rollup(block: &mut Block, typer: &mut Typer) -> Result<()> {
    let Some(Grouping { keys, rollup: Some(first), .. }) = &block.grouping else { return Ok(()) };
    let (keys, first) = (keys.clone(), *first);
    let level = Expr::slot(first + keys.len(), Type::bigint().not_null());
    let mut failure = None;
    let mut replace = |expr: &Expr| {
        let key_of = |expr: &Expr| keys.iter().position(|key| key.is_same(expr));
        if let Some(at) = key_of(expr) {
            return Some(Expr::slot(first + at, expr.ty.clone()).nullable());
        }
        let Op::Grouping = expr.op else { return None };
        let bits = expr.args.iter().enumerate().try_fold(Expr::integer(0), |bits, (at, arg)| {
            let message = format!("Argument #{} of GROUPING function is not in GROUP BY", at + 1);
            let key = key_of(arg).ok_or_else(|| Error::new(3602, message))?;
            let total = typer.function("<=", vec![level.clone(), Expr::integer(key as i64)])?;
            let shifted = typer.function("*", vec![bits, Expr::integer(2)])?;
            typer.function("+", vec![shifted, total])
        });
        bits.map_err(|error| failure = Some(error)).ok()
    };
    for expr in later_exprs(block) {
        spend(1)?;
        *expr = expr.rewrite(&mut replace);
    }
    failure.map_or(Ok(()), Err)
}

/// Returns the expressions that are evaluated after grouping.
fn later_exprs(block: &mut Block) -> impl Iterator<Item = &mut Expr> {
    let windows = block.windows.iter_mut().flat_map(|window| {
        let calls = window.calls.iter_mut().flat_map(|call| {
            let edges =
                [&mut call.start, &mut call.end].into_iter().filter_map(|edge| match edge {
                    Edge::Range(limit, _) => Some(limit),
                    _ => None,
                });
            call.args.iter_mut().chain(edges)
        });
        let order = window.order.iter_mut().map(|key| &mut key.expr);
        window.partition.iter_mut().chain(order).chain(calls)
    });
    let items = block.items.iter_mut().map(|item| &mut item.expr);
    let order = block.order.iter_mut().map(|key| &mut key.expr);
    let late = block.late.iter_mut().map(|(_, expr)| expr);
    items.chain(order).chain(late).chain(&mut block.having).chain(windows)
}

fn check_groups(block: &Block, fields: &[Field]) -> Result<()> {
    let Some(grouping) = &block.grouping else { return Ok(()) };
    let mut known: BTreeSet<Slot> = grouping.keys.iter().filter_map(Expr::as_slot).collect();
    if grouping.rollup.is_none() {
        loop {
            spend(1)?;
            let count = known.len();
            add_determined(&block.from, &block.from, &[], &mut known);
            if known.len() == count {
                break;
            }
        }
    }
    let is_free = |slot| block.from.owns(slot) && !known.contains(&slot);
    let items = block.items.iter().map(|item| &item.expr);
    let windows = block.windows.iter().flat_map(|window| window.exprs());
    let late = block.late.iter().map(|(_, expr)| expr);
    // Without keys there is one row, and its order does not matter.
    let order = block.order.iter().map(|key| &key.expr).filter(|_| !grouping.keys.is_empty());
    let clauses: [(&str, Vec<&Expr>); 3] = [
        ("SELECT list", items.chain(windows).chain(late).collect()),
        ("HAVING clause", block.having.iter().collect()),
        ("ORDER BY clause", order.collect()),
    ];
    for (clause, exprs) in clauses {
        for (number, expr) in (1..).zip(exprs) {
            spend(1)?;
            let Some(slot) = free_slot(expr, &grouping.keys, &is_free) else { continue };
            let column = describe(slot, fields);
            let mode = "this is incompatible with sql_mode=only_full_group_by";
            return Err(if grouping.keys.is_empty() {
                let message = format!(
                    "In aggregated query without GROUP BY, expression #{number} of {clause} \
                     contains nonaggregated column '{column}'; {mode}"
                );
                Error::new(1140, message)
            } else {
                let message = format!(
                    "Expression #{number} of {clause} is not in GROUP BY clause and contains \
                     nonaggregated column '{column}' which is not functionally dependent on \
                     columns in GROUP BY clause; {mode}"
                );
                Error::new(1055, message)
            });
        }
    }
    Ok(())
}

fn check_distinct(block: &Block, fields: &[Field]) -> Result<()> {
    if !block.distinct {
        return Ok(());
    }
    let items: Vec<Expr> = block.items.iter().map(|item| item.expr.clone()).collect();
    let calls = block.grouping.iter().flat_map(|grouping| &grouping.calls);
    let is_aggregate = |slot| calls.clone().any(|call| call.slot == slot);
    for (number, key) in (1..).zip(&block.order) {
        let is_free = |slot| block.from.owns(slot) || is_aggregate(slot);
        spend(1)?;
        let Some(slot) = free_slot(&key.expr, &items, &is_free) else { continue };
        let (code, what) = match is_aggregate(slot) {
            true => (3066, "contains aggregate function".to_owned()),
            false => {
                let column = describe(slot, fields);
                (3065, format!("references column '{column}' which is not in SELECT list"))
            }
        };
        let message = format!(
            "Expression #{number} of ORDER BY clause is not in SELECT list, {what}; this is \
             incompatible with DISTINCT"
        );
        return Err(Error::new(code, message));
    }
    Ok(())
}

/// Returns a free slot that `expr` reads outside of any of `keys`.
fn free_slot(expr: &Expr, keys: &[Expr], is_free: &dyn Fn(Slot) -> bool) -> Option<Slot> {
    if matches!(expr.op, Op::AnyValue) || keys.iter().any(|key| key.is_same(expr)) {
        return None;
    }
    let outer = expr.op.subquery().into_iter().flat_map(|subquery| subquery.outer.iter().copied());
    let is_key = |slot| keys.iter().any(|key| key.as_slot() == Some(slot));
    let own = expr.as_slot().into_iter().chain(outer).find(|&slot| is_free(slot) && !is_key(slot));
    own.or_else(|| expr.args.iter().find_map(|arg| free_slot(arg, keys, is_free)))
}

/// Adds the slots whose values follow from the known ones, by keys and by equalities. Within an
/// outer join, that also takes `required`: what its condition reads of the other side.
fn add_determined(whole: &Joined, joined: &Joined, required: &[Slot], known: &mut BTreeSet<Slot>) {
    let is_known = |known: &BTreeSet<Slot>, slot: Slot| known.contains(&slot) || !whole.owns(slot);
    if required.iter().all(|&slot| is_known(known, slot)) {
        for condition in &joined.conditions {
            let Some(("=", [a, b])) = condition.as_call() else { continue };
            for (target, source) in [(a, b), (b, a)] {
                let follows =
                    source.is_fixed() || source.as_slot().is_some_and(|slot| is_known(known, slot));
                known.extend(target.as_slot().filter(|&slot| follows && joined.owns(slot)));
            }
        }
    }
    for member in &joined.members {
        match member {
            Member::Source(source) => {
                if source.keys.iter().any(|key| key.iter().all(|slot| known.contains(slot))) {
                    known.extend(source.slots.clone());
                }
            }
            Member::Outer { inner, matched } => {
                let mut required = slots_of(&inner.conditions);
                required.retain(|&slot| !inner.owns(slot));
                known.insert(*matched);
                add_determined(whole, inner, &required, known);
            }
        }
    }
}

fn describe(slot: Slot, fields: &[Field]) -> String {
    let exact = fields.iter().find(|field| field.item.expr.as_slot() == Some(slot));
    let field =
        exact.or_else(|| fields.iter().find(|field| field.item.expr.reads(|read| read == slot)));
    let Some(Field { item, database, .. }) = field else { return String::new() };
    format!("{database}.{}.{}", item.table_alias, item.name).trim_start_matches('.').to_owned()
}
