//! The expressions that any node can evaluate, and their serialized form.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sql_types::{Charset, Comparator, DateReading, Function, Type, Value};

use crate::ir::{CacheId, Expr, InList, Op, Slot};

const TERMS_MAX: usize = 1024;
const HEIGHT_MAX: usize = 64;

/// Declares the variants that are copied from `Op`, and the conversions in both directions.
macro_rules! portable {
    ($($op:ident $(($($field:ident: $ty:ty),+))?,)+) => {
        /// The operations whose results depend only on the row, the parameters and the settings.
        #[derive(Serialize, Deserialize)]
        enum Portable {
            $($op $(($($ty),+))?,)+
            InList(Vec<Expr>, Vec<Comparator>),
        }

        impl Portable {
            fn of(op: &Op) -> Option<Portable> {
                Some(match op {
                    $(Op::$op $(($($field),+))? => Portable::$op $(($(Clone::clone($field)),+))?,)+
                    Op::InList(it) if it.items.len() > TERMS_MAX => return None,
                    Op::InList(it) if it.items.iter().all(is_portable) => {
                        Portable::InList(it.items.clone(), it.comparators.clone())
                    }
                    _ => return None,
                })
            }

            fn into_op(self) -> Op {
                match self {
                    $(Portable::$op $(($($field),+))? => Op::$op $(($($field),+))?,)+
                    Portable::InList(items, comparators) => {
                        let id = CacheId::new();
                        Op::InList(Arc::new(InList { id, items, comparators, spelled_out: None }))
                    }
                }
            }
        }
    };
}

portable! {
    Constant(value: Value), Parameter(at: usize), Slot(slot: Slot),
    Call(name: String, function: Function), And, Or, Case, Coalesce, Present, Convert, Retype,
    ValidText, ValidIn(charset: Charset, code: u16), AnyValue, ReadDate(reading: DateReading),
}

/// An operation, the number of its arguments, and its type. It follows its arguments.
type Postfix = Vec<(Portable, usize, Type)>;

/// Returns whether another node can evaluate an expression.
pub(in crate::exec) fn is_portable(expr: &Expr) -> bool {
    let is_small = expr.size <= TERMS_MAX && expr.height <= HEIGHT_MAX;
    is_small && !expr.volatile && !expr.has_part(|it| Portable::of(&it.op).is_none())
}

/// Returns whether an expression has a long IN list. Its table is built when it is first used, and
/// so would raise its warnings again in each step.
pub(super) fn has_list(expr: &Expr) -> bool {
    expr.has_part(|it| matches!(it.op, Op::InList(_)))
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
