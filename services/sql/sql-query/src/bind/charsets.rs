//! Where text meets binary strings.
//!
//! All text is held in UTF-8. So before text in latin1, gbk or gb18030 meets a binary string,
//! one of them must be converted, or the operation would see other bytes than the client sent.

use sql_types::{Charset, Coercibility, Result, Type, recode};

use crate::ir::{Expr, Op};

const COPYING: &str = "concat concat_ws elt export_set insert lpad make_set replace rpad";

/// Returns whether such text and binary strings are both among the operands.
pub(super) fn are_mixed<'e>(operands: impl Iterator<Item = &'e Expr> + Clone) -> bool {
    operands.clone().any(|operand| is_in(operand, Charset::Binary))
        && operands.clone().any(is_recoded)
}

/// Converts the strings among the operands of `operation` to their common character set.
pub(super) fn unmix(operation: &str, operands: Vec<Expr>) -> Result<Vec<Expr>> {
    // The functions of JSON treat each argument by itself.
    if !are_mixed(operands.iter()) || operation.starts_with("json") {
        return Ok(operands);
    }
    let strings = operands.iter().map(|operand| &operand.ty).filter(|ty| ty.is_string());
    let collation = Type::unify(&strings.cloned().collect::<Vec<_>>(), operation)?.collation;
    let is_other = |operand: &Expr| match collation.charset() {
        Charset::Binary => is_recoded(operand),
        common => common.is_recoded() && is_in(operand, Charset::Binary),
    };
    let convert = |operand: Expr| {
        if !is_other(&operand) {
            return operand;
        }
        let Type { length, nullable, coercibility, .. } = operand.ty;
        let ty = Type { nullable, coercibility, ..Type::varchar(length, collation) };
        match operand.as_constant() {
            Some(value) => Expr::constant(recode(value.clone(), &operand.ty, &ty), ty),
            None => Expr::new(Op::Convert, vec![operand], ty),
        }
    };
    Ok(operands.into_iter().map(convert).collect())
}

/// Lets the collation of the first string win over those of the others, as it does in FIELD.
pub(super) fn prefer_first(operands: Vec<Expr>) -> Result<Vec<Expr>> {
    let Some(first) = operands.first().map(|it| it.ty.clone()) else { return Ok(operands) };
    if !operands.iter().any(|it| competes(&it.ty, &first)) {
        return Ok(operands);
    }
    let rank = |(at, operand): (usize, Expr)| -> Result<Expr> {
        let coercibility = match (at, operand.ty.coercibility) {
            (0, _) => Coercibility::Explicit,
            (_, Coercibility::Explicit) => Coercibility::Implicit,
            _ => return Ok(operand),
        };
        let ty = Type { coercibility, ..operand.ty.collate(operand.ty.collation)? };
        Ok(Expr::new(Op::Retype, vec![operand], ty))
    };
    operands.into_iter().enumerate().map(rank).collect()
}

/// Returns whether a string's collation could win over that of `first` in a comparison.
pub(super) fn competes(other: &Type, first: &Type) -> bool {
    first.is_string()
        && other.is_string()
        && other.collation != first.collation
        && other.coercibility <= first.coercibility
}

/// Makes a call fail if it would copy bytes that are not UTF-8 into its `result` of text.
pub(super) fn require_text(name: &str, result: &Type, args: Vec<Expr>) -> Vec<Expr> {
    if !result.is_text() || !COPYING.split(' ').any(|it| it == name) {
        return args;
    }
    let check = |arg: Expr| {
        let is_unchecked = is_in(&arg, Charset::Binary) && !matches!(arg.op, Op::ValidText);
        if is_unchecked { arg.wrapped(Op::ValidText) } else { arg }
    };
    args.into_iter().map(check).collect()
}

fn is_recoded(operand: &Expr) -> bool {
    operand.ty.is_string() && operand.ty.collation.charset().is_recoded()
}

pub(super) fn is_in(operand: &Expr, charset: Charset) -> bool {
    operand.ty.is_string() && operand.ty.collation.charset() == charset
}
