//! Comparisons of a string with a column whose values doubles cannot tell apart.
//!
//! MySQL compares a string and a number as doubles, unless the string is a constant or is looked up
//! in an index. Applications rely on both exceptions, because they pass large ids as strings. Here
//! such a column is compared exactly with every string, whatever the plan.

use sql_types::{Coercibility, Comparator, Context, Kind, Result, Type};

use super::branches::deliver;
use super::coercion::{Coercion, compares};
use super::late::{is_column, is_late};
use super::origin::Origin;
use crate::ir::Expr;

/// Every decimal number of this many digits has a double of its own.
const DOUBLE_DIGITS: u32 = 15;

/// Lets a column be compared with a computed string as it is with a column of strings. The type
/// of such a string, as that of `j->>'$.a'`, can be the same as a literal's.
pub(super) fn inexact_operands(
    name: &str,
    mut operands: Vec<Expr>,
    origin: &Origin,
    cx: &Context,
) -> Vec<Expr> {
    let ([first, others @ ..], true) = (&mut operands[..], compares(name)) else {
        return operands;
    };
    // No integer is lost in a comparison with a constant below 1, but that constant might be.
    let is_fraction = |text: &Expr| {
        let number = text.as_constant().and_then(|it| it.to_f64(&cx.quiet()).ok());
        number.is_some_and(|it| it != 0.0 && it.abs() < 1.0)
    };
    let needs_double = |number: &Expr, text: &Expr| {
        text.ty.is_text()
            && (number.ty.is_integer() || number.ty.kind == Kind::Decimal)
            && is_exact(number, text)
            && if text.is_fixed() {
                number.ty.is_integer() && is_fraction(text)
            } else {
                origin.is_definition() || !is_wide(number, false)
            }
    };
    let double = |text: &Expr| {
        let ty = Type::double().with_nullable(text.ty.nullable);
        deliver(text.clone(), Coercion::Double).converted(&ty)
    };
    for other in others.iter_mut().filter(|other| needs_double(first, other)) {
        *other = double(other);
    }
    // The first argument of NULLIF is also its result.
    if name != "nullif" && !others.is_empty() && others.iter().all(|it| needs_double(it, first)) {
        *first = double(first);
    }
    operands
}

fn is_exact(number: &Expr, text: &Expr) -> bool {
    Comparator::new(&number.ty, &text.ty).is_ok_and(|it| it == Comparator::of(&number.ty))
}

/// The comparator for `left` and the literals or parameters of a list, which have the type `item`.
pub(super) fn list_comparator(left: &Expr, item: &Type) -> Result<Comparator> {
    match is_wide(left, true) && item.is_string() {
        true => Ok(Comparator::of(&left.ty)),
        false => Comparator::new(&left.ty, item),
    }
}

pub(super) fn needs_exact(number: &Expr, text: &Expr) -> bool {
    let is_constant = || {
        matches!(text.ty.coercibility, Coercibility::Literal | Coercibility::Explicit)
            && text.is_fixed()
            && !is_late(text)
    };
    text.ty.is_string()
        && text.ty.labels.is_none()
        && is_wide(number, is_constant())
        && !(text.is_fixed() && is_exact(number, text))
}

/// MySQL compares a constant string exactly with any decimal that is computed from a row.
fn is_wide(number: &Expr, is_beside_constant: bool) -> bool {
    match number.ty.kind {
        Kind::BigInt => is_column(number),
        Kind::Decimal if number.ty.length > DOUBLE_DIGITS => {
            is_column(number) || is_beside_constant && !number.is_fixed()
        }
        _ => false,
    }
}
