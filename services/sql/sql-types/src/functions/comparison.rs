//! Comparisons and other conditions.

use super::call::{Binding, Call, boolean, integer};
use super::{Definition, MANY, define};
use crate::compare::Domain;
use crate::{Coercibility, Comparator, DateTime, Error, Kind, Result, SqlMode};
use crate::{Type, Value, convert};
use std::cmp::Ordering;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("=", (2, 2), comparison, |c| Ok(order(c, 1)?.map(Ordering::is_eq).into())),
    define("<>,!=", (2, 2), comparison, |c| Ok(order(c, 1)?.map(Ordering::is_ne).into())),
    define("<", (2, 2), comparison, |c| Ok(order(c, 1)?.map(Ordering::is_lt).into())),
    define("<=", (2, 2), comparison, |c| Ok(order(c, 1)?.map(Ordering::is_le).into())),
    define(">", (2, 2), comparison, |c| Ok(order(c, 1)?.map(Ordering::is_gt).into())),
    define(">=", (2, 2), comparison, |c| Ok(order(c, 1)?.map(Ordering::is_ge).into())),
    define(
        "<=>",
        (2, 2),
        |b| Ok(comparison(b)?.not_null()),
        |c| Ok(order(c, 1)?.map_or(c[0].is_null() && c[1].is_null(), Ordering::is_eq).into()),
    )
    .taking_null(),
    define("between", (3, 3), between_type, between).taking_null(),
    define("in", (2, MANY), comparison, is_in).taking_null(),
    define("not", (1, 1), boolean, |c| Ok(c[0].truth(c.cx)?.map(|truth| !truth).into())),
    define("xor", (2, 2), boolean, |c| Ok((c[0].truth(c.cx)? != c[1].truth(c.cx)?).into())),
    define("isnull", (1, 1), boolean, |c| Ok(c[0].is_null().into())).taking_null(),
    // Only the binder calls this. Whatever is not a string passes.
    define("is utf8", (1, 1), boolean, |c| {
        Ok(c[0].as_bytes().is_none_or(|bytes| str::from_utf8(bytes).is_ok()).into())
    })
    .taking_null(),
    define("istrue", (1, 1), boolean, |c| Ok((c[0].truth(c.cx)? == Some(true)).into()))
        .taking_null(),
    define("isfalse", (1, 1), boolean, |c| Ok((c[0].truth(c.cx)? == Some(false)).into()))
        .taking_null(),
    define("like", (2, 3), |b| b.collate(..2).and(boolean(b)), like),
    define(
        "strcmp",
        (2, 2),
        |b| b.collate(..).and(integer(b)),
        |c| Ok(Value::Int(c.site.collation.try_compare(&c.bytes(0), &c.bytes(1))? as i64)),
    ),
    define("nullif", (2, 2), nullif_type, |c| match order(c, 1)? {
        Some(Ordering::Equal) => Ok(Value::Null),
        _ => convert(c[0].clone(), c.ty, c.cx),
    })
    .taking_null(),
    define("greatest", (2, MANY), extreme_type, |c| extreme(c, Ordering::Greater)),
    define("least", (2, MANY), extreme_type, |c| extreme(c, Ordering::Less)),
    define("field", (2, MANY), field_type, field).taking_null(),
    define("interval", (2, MANY), integer, interval).taking_null(),
    define("any_value", (1, 1), |b| Ok(b.ty(0).clone()), |c| Ok(c[0].clone())),
];

fn comparison(b: &mut Binding) -> Result<Type> {
    for other in &b.arguments[1..] {
        b.site.comparators.push(Comparator::for_operation(b.ty(0), &other.ty, b.site.name)?);
    }
    Ok(Type::boolean().with_nullable(b.any_nullable()))
}

/// The order of the first argument and another.
fn order(c: &Call, other: usize) -> Result<Option<Ordering>> {
    c.site.comparators[other - 1].compare(&c[0], &c[other], c.cx)
}

/// If one bound compares as a number, so does the other.
fn between_type(b: &mut Binding) -> Result<Type> {
    let ty = comparison(b)?;
    let has = |test: fn(Domain) -> bool| b.site.comparators.iter().any(|c| test(c.0));
    if has(|domain| domain == Domain::Double) && has(|domain| matches!(domain, Domain::String(_))) {
        b.site.comparators.fill(Comparator(Domain::Double));
    }
    Ok(ty)
}

/// Numbers are compared as doubles, unless all arguments are exact numbers. NULL is not one.
fn field_type(b: &mut Binding) -> Result<Type> {
    between_type(b)?;
    let is_exact = |ty: &Type| is_whole(ty) || ty.kind == Kind::Decimal;
    let types = &b.site.types;
    if types.iter().any(|ty| is_exact(ty) || ty.is_real())
        && !types.iter().all(is_exact)
        && !types.iter().any(|ty| ty.is_temporal() || ty.kind == Kind::Json)
    {
        b.site.comparators.fill(Comparator(Domain::Double));
    }
    integer(b)
}

fn is_whole(ty: &Type) -> bool {
    ty.is_integer() || matches!(ty.kind, Kind::Year | Kind::Bit)
}

/// Among integers, MySQL compares the 64 bits without their sign.
fn field(c: &Call) -> Result<Value> {
    let compares_bits = c.site.types.iter().all(is_whole);
    let bits = |at: usize| c[at].to_i128(c.cx).map(|it| it as u64);
    for at in 1..c.count() {
        let is_equal = match compares_bits && !c[0].is_null() && !c[at].is_null() {
            true => bits(0)? == bits(at)?,
            false => order(c, at)? == Some(Ordering::Equal),
        };
        if is_equal {
            return Ok(Value::Int(at as i64));
        }
    }
    Ok(Value::Int(0))
}

fn between(c: &Call) -> Result<Value> {
    Ok(match (order(c, 1)?.map(Ordering::is_ge), order(c, 2)?.map(Ordering::is_le)) {
        (Some(false), _) | (_, Some(false)) => false.into(),
        (above, below) => above.and(below).into(),
    })
}

fn is_in(c: &Call) -> Result<Value> {
    let mut found = Some(false);
    for at in 1..c.count() {
        match order(c, at)? {
            Some(Ordering::Equal) => return Ok(true.into()),
            Some(_) => {}
            None => found = None,
        }
    }
    Ok(found.into())
}

fn like(c: &Call) -> Result<Value> {
    let escape = match c.arguments.get(2).map(|escape| escape.to_text(c.cx)) {
        Some(text) if text.chars().count() > 1 => return Err(Error::wrong_arguments("ESCAPE")),
        Some(text) => text.chars().next(),
        None => (!c.cx.mode.has(SqlMode::NO_BACKSLASH_ESCAPES)).then_some('\\'),
    };
    Ok(c.site.collation.like(&c.bytes(0), &c.bytes(1), escape)?.into())
}

fn nullif_type(b: &mut Binding) -> Result<Type> {
    comparison(b)?;
    let ty = b.ty(0);
    if ty.is_temporal() {
        return b.text(ty.characters());
    }
    let zerofill = ty.zerofill && ty.kind == Kind::Year;
    Ok(Type { boolean: false, zerofill, nullable: true, ..ty.clone() })
}

fn extreme_type(b: &mut Binding) -> Result<Type> {
    let mut ty = Type::unify(&b.site.types, b.site.name)?;
    // In MySQL, a BIGINT does not widen a FLOAT that comes before it.
    let keeps_float = |ty: &Type| ty.kind == Kind::Float || ty.is_integer() && ty.kind != Kind::Int;
    if b.ty(0).kind == Kind::Float && b.site.types.iter().all(keeps_float) {
        ty = Type { scale: ty.scale, nullable: ty.nullable, ..Type::new(Kind::Float) };
    }
    let with_date = b.site.types.iter().find(|ty| ty.has_date());
    let with_date = with_date.filter(|_| b.site.types.iter().all(|ty| ty.kind != Kind::Json));
    b.site.comparators.push(Comparator::of(with_date.unwrap_or(&ty)));
    if ty.kind == Kind::Json {
        b.site.comparators[0] = Comparator(Domain::String(crate::Collation::Utf8mb4Bin));
        return b.string(.., ty.characters());
    }
    if ty.is_string() && b.site.types.iter().any(|ty| ty.has_date() && ty.kind != Kind::Date) {
        return Ok(Type { length: ty.length.max(Type::datetime(6).characters() as u32), ..ty });
    }
    Ok(ty)
}

fn extreme(c: &Call, wanted: Ordering) -> Result<Value> {
    let mut comparator = c.site.comparators[0];
    if c.ty.is_string() && matches!(comparator.0, Domain::DateTime { .. }) {
        match extreme_date(c, wanted)? {
            Some(date) => return c.string(date),
            None => comparator = Comparator(Domain::String(c.ty.collation)),
        }
    }
    let argument = |at: usize| match &c.site.types[at] {
        ty if c.ty.is_string() && (ty.pads_numbers() || ty.is_real()) => c[at].displayed(ty, c.cx),
        _ => c[at].clone(),
    };
    let mut best = argument(0);
    for value in (1..c.count()).map(argument) {
        // Of equal values, LEAST takes the first and GREATEST the last.
        if comparator.compare(&value, &best, c.cx)?.map(Ordering::is_ge) == Some(wanted.is_gt()) {
            best = value;
        }
    }
    convert(best, c.ty, c.cx)
}

/// Among dates, the result is text in the dates' form. What is not a date is less than every date.
/// If such a value wins, there is no result, and MySQL compares all values as strings instead.
fn extreme_date(c: &Call, wanted: Ordering) -> Result<Option<String>> {
    let (mut dates, mut digits) = (Vec::new(), 0);
    for (value, ty) in c.arguments.iter().zip(&c.site.types) {
        let date = value.to_datetime(c.cx)?;
        let zero = || value.read_datetime(c.cx).map(|date| date.value).filter(DateTime::is_zero);
        let varies = ty.is_string() && ty.coercibility != Coercibility::Literal;
        let shown = date.or_else(zero).filter(|_| !varies).map(|date| date.digits);
        digits = digits.max(shown.unwrap_or(ty.as_number().scale.min(6)));
        dates.push(date);
    }
    let rank = |date: &Option<DateTime>| date.map(|date| date.packed());
    let dates = dates.into_iter();
    let best = if wanted.is_gt() { dates.max_by_key(rank) } else { dates.min_by_key(rank) };
    let has_time = c.site.types.iter().any(|ty| ty.has_date() && ty.kind != Kind::Date);
    let text = |date: DateTime| if has_time { date.to_string() } else { date.date_text() };
    Ok(best.flatten().map(|date| text(DateTime { digits, ..date })))
}

fn interval(c: &Call) -> Result<Value> {
    if c[0].is_null() {
        return Ok(Value::Int(-1));
    }
    let are_exact = c.site.types.iter().all(|ty| ty.as_number().kind != Kind::Double);
    let comparator = Comparator(if are_exact { Domain::Exact } else { Domain::Double });
    for at in 1..c.count() {
        if comparator.compare(&c[at], &c[0], c.cx)? == Some(Ordering::Greater) {
            return Ok(Value::Int(at as i64 - 1));
        }
    }
    Ok(Value::Int(c.count() as i64 - 1))
}
