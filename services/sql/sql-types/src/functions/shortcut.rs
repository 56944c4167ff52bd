//! The common cases of the common operators, without copies, conversions or errors.
//!
//! A shortcut gives exactly what the operator's body would give. If that takes more than a few
//! instructions, or may raise a warning, it gives nothing, and the caller makes the ordinary call.

use super::Function;
use crate::decimal::Small;
use crate::{Context, Kind, Value};
use std::cmp::Ordering;

/// The operators that have a shortcut.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shortcut {
    /// The results for a first argument that is less, equal and greater.
    Compare([bool; 3]),
    Between,
    In,
    Like,
    Arithmetic(Arithmetic),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
}

impl Shortcut {
    pub fn of(name: &str) -> Option<Shortcut> {
        Some(match name {
            "=" => Shortcut::Compare([false, true, false]),
            "<>" | "!=" => Shortcut::Compare([true, false, true]),
            "<" => Shortcut::Compare([true, false, false]),
            "<=" => Shortcut::Compare([true, true, false]),
            ">" => Shortcut::Compare([false, false, true]),
            ">=" => Shortcut::Compare([false, true, true]),
            "between" => Shortcut::Between,
            "in" => Shortcut::In,
            "like" => Shortcut::Like,
            "+" => Shortcut::Arithmetic(Arithmetic::Add),
            "-" => Shortcut::Arithmetic(Arithmetic::Subtract),
            "*" => Shortcut::Arithmetic(Arithmetic::Multiply),
            _ => return None,
        })
    }
}

impl Function {
    /// The result of [`call`](Function::call), if it is quickly found. The work is bounded by a
    /// small constant for each argument, and the caller reports it.
    #[inline]
    pub fn shortcut(&self, arguments: &[&Value]) -> Option<Value> {
        let site = &*self.site;
        let order = |at: usize| {
            site.comparators.get(at - 1)?.compare_plain(arguments[0], arguments.get(at)?)
        };
        let truth = match (site.shortcut?, arguments) {
            (Shortcut::Compare(results), [_, _]) => results[(order(1)? as i8 + 1) as usize],
            (Shortcut::Between, [_, _, _]) => order(1)?.is_ge() & order(2)?.is_le(),
            (Shortcut::In, [_, _, ..]) => {
                let mut orders = (1..arguments.len()).map(order);
                orders
                    .find(|order| order.is_none_or(Ordering::is_eq))
                    .map_or(Some(false), |it| it.map(Ordering::is_eq))?
            }
            (Shortcut::Like, [Value::Text(text), Value::Text(pattern)]) => {
                site.collation.like_ascii(text, pattern, b"\\")?
            }
            (Shortcut::Arithmetic(operator), [a, b]) => return self.calculate(operator, a, b),
            _ => return None,
        };
        Some(Value::Int(truth.into()))
    }

    /// For a constant operand of a comparison: a value that compares alike without being converted
    /// each time, such as the date that a string stands for. Warnings go to `cx`, and a caller that
    /// finds one there must keep the operand.
    pub fn plain_operand(&self, at: usize, value: &Value, cx: &Context) -> Option<Value> {
        let comparator = match (self.site.shortcut?, &self.site.comparators[..]) {
            (Shortcut::Like | Shortcut::Arithmetic(_), _) => return None,
            (_, [only]) => only,
            (_, several) => several.get(at.checked_sub(1)?)?,
        };
        comparator.plain_value(value, cx)
    }

    #[inline]
    fn calculate(&self, operator: Arithmetic, a: &Value, b: &Value) -> Option<Value> {
        match (self.ty.kind, a, b) {
            (Kind::BigInt, Value::Int(a), Value::Int(b)) if !self.ty.unsigned => match operator {
                Arithmetic::Add => a.checked_add(*b),
                Arithmetic::Subtract => a.checked_sub(*b),
                Arithmetic::Multiply => a.checked_mul(*b),
            }
            .map(Value::Int),
            (Kind::Decimal, ..) => {
                let (a, b) = (Small::of(a)?, Small::of(b)?);
                let result = match operator {
                    Arithmetic::Add => a.plus(b),
                    Arithmetic::Subtract => a.minus(b),
                    Arithmetic::Multiply => a.times(b),
                };
                Some(Value::Decimal(result?.showing(self.ty.scale)))
            }
            (Kind::Double, Value::Double(a), Value::Double(b)) => {
                let result = match operator {
                    Arithmetic::Add => a + b,
                    Arithmetic::Subtract => a - b,
                    Arithmetic::Multiply => a * b,
                };
                result.is_finite().then_some(Value::Double(result))
            }
            _ => None,
        }
    }
}
