//! The comparisons that the planner may move, copy and restate.
//!
//! MySQL's `=` is not transitive: `'a' = 0` and `0 = 'b'` both hold, and two strings that are equal
//! in one collation differ in another. So every rewrite that puts one value in the place of an
//! equal one is limited to the types and conditions that this module accepts.

use sql_types::{Argument, Comparator, Context, Function, Kind, Type};

use crate::ir::{Expr, Op};

/// Returns whether values of both types compare with each other exactly as they do among
/// themselves, without a conversion that could warn or fail.
pub(super) fn are_alike(a: &Type, b: &Type) -> bool {
    let is_exact = |ty: &Type| ty.is_integer() || ty.kind == Kind::Decimal;
    let is_string = |ty: &Type| ty.is_string() && ty.labels.is_none() && !ty.is_spatial();
    if is_string(a) && is_string(b) {
        return a.collation == b.collation && Comparator::new(a, b).ok() == Some(Comparator::of(a));
    }
    (is_exact(a) && is_exact(b)) || (a.has_date() && a.kind == b.kind)
}

/// Returns whether they are alike, and their keys in a hash table are equal only for equal values.
/// Two instants can have one local time, and so one key.
pub(super) fn are_keys(a: &Type, b: &Type) -> bool {
    are_alike(a, b) && a.kind != Kind::Timestamp
}

/// Returns the columns of `a = b`, if they are alike.
pub(super) fn equal_columns(condition: &Expr) -> Option<[&Expr; 2]> {
    let Some(("=", [a, b])) = condition.as_call() else { return None };
    (a.as_slot()? != b.as_slot()? && are_alike(&a.ty, &b.ty)).then_some([a, b])
}

/// Returns the column that `condition` compares with fixed values, if the outcome is the same for
/// all values of the column that are equal. Such a condition is called a *test*.
pub(super) fn tested(condition: &Expr) -> Option<&Expr> {
    let (column, values) = operands(condition)?;
    let own = Some(Comparator::of(&column.ty));
    let is_plain = |value: &Expr| {
        !value.waits
            && value.is_fixed()
            && (!column.ty.is_string() || Comparator::new(&column.ty, &value.ty).ok() == own)
    };
    let is_column = column.as_slot().is_some() && are_alike(&column.ty, &column.ty);
    (is_column && values.iter().all(is_plain)).then_some(column)
}

fn operands(condition: &Expr) -> Option<(&Expr, &[Expr])> {
    Some(match (&condition.op, condition.as_call(), &condition.args[..]) {
        (Op::InList(list), _, [column]) => (column, &list.items[..]),
        (_, Some(("=" | "<>" | "<" | "<=" | ">" | ">=" | "<=>", _)), [a, b]) => match a.as_slot() {
            Some(_) => (a, std::slice::from_ref(b)),
            None => (b, std::slice::from_ref(a)),
        },
        (_, Some(("in" | "between" | "isnull", _)), [column, values @ ..]) => (column, values),
        _ => return None,
    })
}

/// Returns whether `condition` combines nothing but tests.
pub(super) fn only_tests(condition: &Expr) -> bool {
    match (&condition.op, condition.as_call()) {
        (Op::And | Op::Or, _) | (_, Some(("not", _))) => condition.args.iter().all(only_tests),
        _ => tested(condition).is_some(),
    }
}

/// Applies a test to `other`, which is known to equal its column.
pub(super) fn restated(test: &Expr, other: &Expr) -> Option<Expr> {
    let (column, values) = operands(test)?;
    let compares_alike = |value: &Expr| {
        Comparator::new(&column.ty, &value.ty).ok() == Comparator::new(&other.ty, &value.ty).ok()
    };
    (are_alike(&column.ty, &other.ty) && values.iter().all(compares_alike))
        .then(|| test.rewrite(&mut |part| part.as_slot().map(|_| other.clone())))
}

/// Strips a conversion to a wider type that keeps every value as it is.
pub(super) fn unwidened(expr: &Expr) -> &Expr {
    let (Op::Convert, [inner]) = (&expr.op, &expr.args[..]) else { return expr };
    let (from, to) = (&inner.ty, &expr.ty);
    let keeps = match from.kind {
        Kind::Decimal => to.kind == Kind::Decimal && from.scale == to.scale,
        _ if from.is_string() => to.kind != Kind::Char || (from.kind == Kind::Char && to.is_text()),
        _ => from.is_integer() || from.scale <= to.scale,
    };
    if keeps && are_alike(from, to) && inner.as_slot().is_some() { inner } else { expr }
}

/// Makes a call of `=`, `not` or `isnull`, which depend on no setting for operands that are alike.
pub(super) fn call(name: &str, args: Vec<Expr>) -> Option<Expr> {
    let arguments = args.iter().map(|arg| Argument { ty: arg.ty.clone(), constant: None });
    let function = Function::resolve(name, &Vec::from_iter(arguments), &Context::default()).ok()?;
    let ty = function.ty.clone();
    Some(Expr::new(Op::Call(name.to_owned(), function), args, ty))
}

/// Returns the sets of columns that the conditions make equal.
pub(super) fn equal_sets<'e>(conditions: impl Iterator<Item = &'e Expr>) -> Vec<Vec<Expr>> {
    let mut sets: Vec<Vec<Expr>> = Vec::new();
    for pair in conditions.filter_map(equal_columns) {
        let mut merged: Vec<Expr> = Vec::new();
        for column in pair {
            let has = |set: &Vec<Expr>| set.iter().any(|it| it.as_slot() == column.as_slot());
            match sets.iter().position(has) {
                Some(at) => merged.extend(sets.remove(at)),
                None if has(&merged) => {}
                None => merged.push(column.clone()),
            }
        }
        sets.push(merged);
    }
    sets
}
