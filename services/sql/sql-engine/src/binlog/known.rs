//! Which defaults and generated columns a MySQL server computes as this one does.
//!
//! Nothing is trusted unless `known.txt` lists it with the types of its arguments. The values of any
//! other column are checked against the source's, by this cluster or by its MySQL replica.

use super::repeatable;
use crate::schema::expression;
use sql_query::schema::{Column, Table};
use sql_query::{BoundCall, describe_expression, expression_calls, unusual_form};
use sql_types::{Argument, Coercibility, Context, Kind, Result, Type, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// The signatures of each call, separated by ` | `.
static SIGNATURES: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let lines = include_str!("known.txt").lines().filter(|it| !it.starts_with('#'));
    let entries = lines.filter_map(|it| it.split_once(": "));
    entries.flat_map(|(names, all)| names.split(',').map(move |name| (name, all))).collect()
});
/// The binder adds these to the operands of a call, whose own entry covers them.
const ADAPTERS: [&str; 3] = ["as operand", "as exact", "is utf8"];
/// In MySQL, the text of a FLOAT or DOUBLE that these return depends on the argument it comes from.
const CONDITIONALS: [&str; 4] = ["case", "nullif", "greatest", "least"];

/// The letters of the fields that DATE_FORMAT shows without a calendar.
const FIELDS: &str = "YymcdeHkisSfT";
/// No DOUBLE has a longer text.
const NUMBER_LENGTH_MAX: u32 = 40;

/// The calls that make a column's default or generated value. The last is the `store` of the result.
pub(crate) fn calls(table: &Arc<Table>, column: &Column, cx: &Context) -> Result<Vec<BoundCall>> {
    let Some(sql) = expression::of_column(column) else { return Ok(Vec::new()) };
    let mut calls = expression_calls(sql, table, cx)?;
    let result = describe_expression(sql, table, cx)?.ty;
    let arguments = vec![result.into(), column.ty.clone().into()];
    calls.push(BoundCall { name: "store".into(), arguments });
    Ok(calls)
}

/// What may give a column's expression another result on a MySQL server.
pub fn dependency(table: &Arc<Table>, column: &Column, cx: &Context) -> Result<Option<String>> {
    let calls = calls(table, column, cx)?;
    let setting = |call: &BoundCall| match (&*call.name, &call.arguments[..]) {
        ("/", _) => Some("div_precision_increment"),
        ("week", [_]) => Some("default_week_format"),
        ("extract", [unit, _]) if unit.constant.as_ref()?.as_str() == Some("WEEK") => {
            Some("default_week_format")
        }
        // The expression has not kept the settings that these had when it was defined.
        ("cast", [_, to]) if to.ty.is_text() => Some("character_set_connection"),
        ("cast", [_, to]) if to.ty.kind == Kind::Double => Some("REAL_AS_FLOAT"),
        _ => None,
    };
    let setting = calls.iter().find_map(setting).map(String::from);
    match setting.or_else(|| calls.iter().find_map(repeatable::dependency)) {
        None => unlisted_part(table, column, &calls, cx),
        found => Ok(found),
    }
}

/// Describes a part of a column's expression that the list does not cover.
pub(crate) fn unlisted(
    table: &Arc<Table>,
    column: &Column,
    cx: &Context,
) -> Result<Option<String>> {
    unlisted_part(table, column, &calls(table, column, cx)?, cx)
}

fn unlisted_part(
    table: &Arc<Table>,
    column: &Column,
    calls: &[BoundCall],
    cx: &Context,
) -> Result<Option<String>> {
    let Some(sql) = expression::of_column(column) else { return Ok(None) };
    let part = match unlisted_call(calls) {
        None if is_copy_of_date(calls) => Some("copy of a date".into()),
        None => unusual_form(sql, table, cx)?.map(String::from),
        call => call,
    };
    Ok(part.map(|it| format!("the server's own {it}")))
}

/// Whether an expression only names a date column of its own type. MySQL keeps or clears an invalid
/// date there by the mode of the session that was the first to use the table since it was opened.
fn is_copy_of_date(calls: &[BoundCall]) -> bool {
    let [BoundCall { arguments, .. }] = calls else { return false };
    let (from, to) = (&arguments[0].ty, &arguments[1].ty);
    !is_computed(from)
        && matches!(to.kind, Kind::Date | Kind::DateTime)
        && (from.kind, from.scale) == (to.kind, to.scale)
}

fn unlisted_call(calls: &[BoundCall]) -> Option<String> {
    let chooses = |is_such: fn(&Type) -> bool| {
        let conditionals = calls.iter().filter(|call| CONDITIONALS.contains(&&*call.name));
        conditionals.flat_map(|call| &call.arguments).any(|it| is_such(&it.ty))
    };
    let (chooses_real, chooses_float) =
        (chooses(Type::is_real), chooses(|it| it.kind == Kind::Float));
    let chooses_timestamp = chooses(|it| it.kind == Kind::Timestamp);
    let scales = calls.iter().any(|call| match &*call.name {
        "+" | "-" | "%" | "mod" => call.arguments.iter().any(|it| it.ty.kind == Kind::Decimal),
        name => matches!(name, "*" | "/"),
    });
    let is_in = |class, argument: &Argument| match class {
        'r' => is_in('f', argument) && !(chooses_real && is_computed(&argument.ty)),
        'W' => is_in(class, argument) && !chooses_float,
        'D' if chooses_timestamp => is_in('K', argument),
        'p' => is_in('d', argument) && !scales,
        _ => is_in(class, argument),
    };
    let is_listed = |call: &BoundCall| {
        let mut signatures = SIGNATURES.get(&*call.name).into_iter().flat_map(|it| it.split(" | "));
        ADAPTERS.contains(&&*call.name) || signatures.any(|it| fits(call, it, is_in))
    };
    // A literal, a cast and a number's text have the collation of some session.
    let casts_to_text = calls.iter().any(|it| it.name == "cast" && it.arguments[1].ty.is_text());
    let is_fixed = |ty: &&Type| !casts_to_text && (!is_computed(ty) || ty.collation.is_exact());
    let has_collation = |call: &BoundCall| {
        let deciding = call.deciding_texts();
        (deciding.is_empty() || deciding.iter().any(is_fixed)) && !mixes_collations(call)
    };
    calls.iter().find(|call| !is_listed(call) || !has_collation(call)).map(describe)
}

/// Whether a call must choose among the collations of its arguments.
fn mixes_collations(call: &BoundCall) -> bool {
    let texts = call.arguments.iter().filter(|it| it.ty.is_text() && it.constant.is_none());
    let mut collations = texts.map(|it| it.ty.collation);
    !matches!(&*call.name, "store" | "cast")
        && collations.next().is_some_and(|first| collations.any(|it| it != first))
}

/// Whether each argument is in one of the classes of its word in a signature.
pub(crate) fn fits(
    call: &BoundCall,
    signature: &str,
    is_in: impl Fn(char, &Argument) -> bool,
) -> bool {
    let words = signature.split(' ').chain(signature.rsplit(' ').take(1).cycle());
    call.arguments.iter().zip(words).all(|(it, word)| word.chars().any(|class| is_in(class, it)))
}

/// A call with the types of its arguments.
pub(crate) fn describe(BoundCall { name, arguments }: &BoundCall) -> String {
    let kinds = Vec::from_iter(arguments.iter().map(|it| format!("{:?}", it.ty.kind))).join(", ");
    format!("{}() for ({})", name.to_uppercase(), kinds.to_uppercase())
}

/// Whether a text is a date, which a time may follow.
pub(crate) fn is_date(text: &str) -> bool {
    text.len() >= 10 && begins(text, "0000-00-00 00:00:00.000000")
}

/// Whether a text is the beginning of a form, in which 0 stands for any digit.
pub(crate) fn begins(text: &str, form: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| byte == wanted || wanted == b'0' && byte.is_ascii_digit();
    text.len() <= form.len() && text.bytes().zip(form.bytes()).all(fits)
}

fn is_computed(ty: &Type) -> bool {
    ty.coercibility != Coercibility::Implicit
}

/// What a class of `known.txt` asks of the argument itself.
fn is_in(class: char, Argument { ty, constant }: &Argument) -> bool {
    let text = constant.as_ref().filter(|_| ty.is_text()).and_then(Value::as_str);
    let has_labels = matches!(ty.kind, Kind::Enum | Kind::Set);
    match class {
        '-' => false,
        _ if ty.kind == Kind::Null => true,
        _ if ty.zerofill && ty.is_numeric() => false,
        'i' => ty.is_integer(),
        'I' => ty.is_integer() && !(ty.kind == Kind::BigInt && ty.unsigned),
        'U' => ty.is_integer() && ty.unsigned,
        'F' => ty.is_real() && !ty.is_fixed_float(),
        'W' => ty.kind == Kind::Double,
        'x' => ty.is_real() && is_computed(ty),
        'd' => ty.kind == Kind::Decimal,
        'f' => ty.is_real(),
        't' => ty.is_text() && !has_labels,
        'e' => has_labels,
        'b' => ty.is_string() && !ty.is_text() && !has_labels && !ty.is_spatial(),
        'D' => ty.has_date(),
        'K' => ty.has_date() && (!is_computed(ty) || constant.is_some()),
        'T' => ty.kind == Kind::Time,
        'y' => ty.kind == Kind::Year,
        'B' => ty.kind == Kind::Bit,
        'j' => ty.kind == Kind::Json,
        'g' => ty.is_spatial(),
        'n' => matches!(constant, Some(Value::Int(0..=0x7FFF_FFFF))),
        'c' => text.is_some(),
        'w' => text.is_some_and(|text| {
            text.split('%').skip(1).all(|it| it.starts_with(|c| FIELDS.contains(c)))
        }),
        'u' => text.is_some_and(|unit| unit != "YEAR"),
        'L' => ty.is_text() && !has_labels && (ty.is_blob() || ty.length >= NUMBER_LENGTH_MAX),
        'S' => text.is_some_and(is_date),
        _ => false,
    }
}
