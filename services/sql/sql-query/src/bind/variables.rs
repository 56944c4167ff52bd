//! User variables and system variables.
//!
//! As in MySQL, a user variable has the type that it had when the statement was planned, though the
//! statement may assign it a value of another type. Each operation reads the current value in the
//! type in which it computes. So after `SET @s = 0`, the sum in `@s := @s + amount` keeps its
//! cents, while a bare `@s` is an integer. A variable that was never set takes its type from the
//! operands beside it, and is a binary string only as a column of a result.

use sql_types::{Coercibility, Collation, Context, Kind, Type, Value};

use super::coercion::text_arguments;
use crate::ir::{Expr, Op, is_changing_number};
use crate::values::variable_type;

/// Gives the variables that were never set the type of the first other operand that has one.
pub(super) fn infer_unset<'e>(operands: impl IntoIterator<Item = &'e mut Expr>, cx: &Context) {
    let (unset, others): (Vec<_>, Vec<_>) = operands.into_iter().partition(|it| is_unset(it));
    let ty = match others.iter().map(|it| &it.ty).find(|ty| ty.kind != Kind::Null) {
        _ if unset.is_empty() => return,
        Some(other) if other.is_numeric() => variable_type(other),
        other => {
            let string = other.filter(|ty| ty.is_string());
            let collation = string.map_or(cx.collation, |ty| ty.collation);
            let coercibility = Coercibility::Literal;
            Type { collation, coercibility, ..Type::new(Kind::MediumText) }
        }
    };
    unset.into_iter().for_each(|variable| *variable = variable.typed(&ty));
}

/// Does the same for the arguments of a call, most of which take such a variable as a string.
pub(super) fn infer_unset_arguments(name: &str, args: &mut [Expr], cx: &Context) {
    match name {
        _ if !args.iter().any(is_unset) => {}
        "charset" | "collation" | "coercibility" => {
            args[0] = args[0].typed(&variable_type(&Type::null()));
        }
        "greatest" | "least" | "nullif" => infer_unset(args, cx),
        _ => infer_unset(args.iter_mut().filter(|it| it.ty.is_string()), cx),
    }
}

fn is_unset(expr: &Expr) -> bool {
    matches!(expr.op, Op::UserVariable(_)) && expr.ty.coercibility == Coercibility::Null
}

/// The type that a client gets for a variable that was never set.
pub(crate) fn sent_type(item: &Expr) -> Option<Type> {
    is_unset(item).then(|| variable_type(&Type::null()))
}

/// Makes the variables among the arguments of a call deliver what the call computes with.
pub(super) fn read_for_call(name: &str, result: &Type, args: Vec<Expr>) -> Vec<Expr> {
    let any = |test: fn(&Type) -> bool| args.iter().any(|arg| test(&arg.ty));
    let domain = match result.kind {
        _ if !args.iter().any(is_changing_number) => return args,
        Kind::Decimal | Kind::Double => result.clone(),
        _ if let Some(positions) = text_arguments(name) => {
            let read = |(at, arg): (usize, Expr)| match positions.contains(&at) {
                true => arg.read_as_text(),
                false => arg,
            };
            return args.into_iter().enumerate().map(read).collect();
        }
        _ if name == "format" => Type::decimal(65, 0),
        _ if !result.boolean && name != "div" => return args,
        _ if any(|ty| ty.is_real() || ty.is_string()) => Type::double(),
        _ if any(|ty| ty.kind == Kind::Decimal) => Type::decimal(65, 0),
        _ => return args,
    };
    args.into_iter().map(|arg| arg.read_as(&domain)).collect()
}

/// Returns the type of a parameter. It does not depend on the value's size, so that a plan can be
/// reused with other values.
pub(crate) fn parameter_type(value: &Value, collation: Collation) -> Type {
    let mut ty = Type::of(value, collation).with_nullable(true);
    match value {
        Value::Int(_) | Value::UInt(_) => ty.length = 21,
        Value::Decimal(_) => ty.length = 65,
        Value::Double(_) => ty.length = 23,
        Value::Text(_) => ty.length = ty.length.max(16383),
        Value::Binary(_) => ty.length = ty.length.max(65535),
        _ => {}
    }
    ty
}
