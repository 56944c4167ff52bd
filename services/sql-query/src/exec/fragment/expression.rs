//! The expressions that any node can evaluate, and their serialized form.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sql_types::{Charset, Comparator, DateReading, Function, Type, Value};

use crate::ir::{CacheId, Expr, InList, Op, Slot};

const TERMS_MAX: usize = 1024;
const HEIGHT_MAX: usize = 64;

/// The operations whose results depend only on the row, the parameters and the settings.
#[derive(Serialize, Deserialize)]
enum Portable {
    Constant(Value),
    Parameter(usize),
    Slot(Slot),
    Call(String, Function),
    And,
    Or,
    Case,
    Coalesce,
    Present,
    Convert,
    Retype,
    ValidText,
    ValidIn(Charset, u16),
    AnyValue,
    InList(Vec<Expr>, Vec<Comparator>),
    ReadDate(DateReading),
}

/// An operation, the number of its arguments, and its type. It follows its arguments.
type Postfix = Vec<(Portable, usize, Type)>;

/// Returns whether another node can evaluate an expression.
pub(in crate::exec) fn is_portable(expr: &Expr) -> bool {
    fn has_portable_ops(expr: &Expr) -> bool {
        Portable::of(&expr.op).is_some() && expr.args.iter().all(has_portable_ops)
    }
    let is_small = expr.size <= TERMS_MAX && expr.height <= HEIGHT_MAX;
    is_small && !expr.volatile && has_portable_ops(expr)
}

impl Portable {
    fn of(op: &Op) -> Option<Portable> {
        Some(match op {
            Op::Constant(value) => Portable::Constant(value.clone()),
            Op::Parameter(at) => Portable::Parameter(*at),
            Op::Slot(slot) => Portable::Slot(*slot),
            Op::Call(name, function) => Portable::Call(name.clone(), function.clone()),
            Op::And => Portable::And,
            Op::Or => Portable::Or,
            Op::Case => Portable::Case,
            Op::Coalesce => Portable::Coalesce,
            Op::Present => Portable::Present,
            Op::Convert => Portable::Convert,
            Op::Retype => Portable::Retype,
            Op::ValidText => Portable::ValidText,
            Op::ValidIn(charset, code) => Portable::ValidIn(*charset, *code),
            Op::AnyValue => Portable::AnyValue,
            Op::ReadDate(reading) => Portable::ReadDate(*reading),
            Op::InList(list)
                if list.items.len() <= TERMS_MAX && list.items.iter().all(is_portable) =>
            {
                Portable::InList(list.items.clone(), list.comparators.clone())
            }
            _ => return None,
        })
    }

    fn into_op(self) -> Op {
        match self {
            Portable::Constant(value) => Op::Constant(value),
            Portable::Parameter(at) => Op::Parameter(at),
            Portable::Slot(slot) => Op::Slot(slot),
            Portable::Call(name, function) => Op::Call(name, function),
            Portable::And => Op::And,
            Portable::Or => Op::Or,
            Portable::Case => Op::Case,
            Portable::Coalesce => Op::Coalesce,
            Portable::Present => Op::Present,
            Portable::Convert => Op::Convert,
            Portable::Retype => Op::Retype,
            Portable::ValidText => Op::ValidText,
            Portable::ValidIn(charset, code) => Op::ValidIn(charset, code),
            Portable::AnyValue => Op::AnyValue,
            Portable::ReadDate(reading) => Op::ReadDate(reading),
            Portable::InList(items, comparators) => {
                let id = CacheId::new();
                Op::InList(Arc::new(InList { id, items, comparators, spelled_out: None }))
            }
        }
    }
}

/// Returns whether an expression has a long IN list. Its table is built when it is first used, and
/// so would raise its warnings again in each step.
pub(super) fn has_list(expr: &Expr) -> bool {
    matches!(expr.op, Op::InList(_)) || expr.args.iter().any(has_list)
}

fn put(expr: &Expr, out: &mut Postfix) -> Option<()> {
    expr.args.iter().try_for_each(|arg| put(arg, out))?;
    out.push((Portable::of(&expr.op)?, expr.args.len(), expr.ty.clone()));
    Some(())
}

fn take(terms: Postfix) -> Option<Expr> {
    let mut stack = Vec::new();
    for (op, count, ty) in terms {
        let args = stack.split_off(stack.len().checked_sub(count)?);
        stack.push(Expr::new(op.into_op(), args, ty));
    }
    stack.pop().filter(|_| stack.is_empty())
}

impl Serialize for Expr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut terms = Vec::new();
        match is_portable(self) && put(self, &mut terms).is_some() {
            true => terms.serialize(serializer),
            false => Err(serde::ser::Error::custom("the expression needs its session")),
        }
    }
}

impl<'de> Deserialize<'de> for Expr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Expr, D::Error> {
        let expr = take(Postfix::deserialize(deserializer)?);
        expr.ok_or_else(|| serde::de::Error::custom("the expression is incomplete"))
    }
}
