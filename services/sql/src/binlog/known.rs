//! Which defaults and generated columns a MySQL server computes as this one does.
//!
//! Nothing is trusted unless `known.txt` lists it with the types of its arguments. The values of any
//! other column are checked against the source's, or make a MySQL replica stop.

use super::repeatable;
use crate::schema::expression;
use sql_query::schema::{Column, Table};
use sql_query::{BoundCall, describe_expression, expression_calls};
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

/// Texts of an expression that bind as listed calls, but that MySQL reads otherwise, with their names.
const FORMS: [(&str, &str); 3] = [("!!", "!!"), ("! !", "!!"), (" in ((", "in of rows")];

/// MySQL computes a week for the zero date too.
const WEEKS: [&str; 7] = ["WEEK", "%U", "%u", "%V", "%v", "%X", "%x"];

/// The calls that make a column's default or generated value. The last is the `store` of the result.
pub fn calls(table: &Arc<Table>, column: &Column, cx: &Context) -> Result<Vec<BoundCall>> {
    let Some(sql) = expression::of_column(column) else { return Ok(Vec::new()) };
    let mut calls = expression_calls(sql, table, cx)?;
    let forms = FORMS.into_iter().filter(|(text, _)| sql.contains(text));
    calls.extend(forms.map(|(_, name)| BoundCall { name: name.into(), arguments: Vec::new() }));
    let result = describe_expression(sql, table, cx)?.ty;
    let arguments = vec![result.into(), column.ty.clone().into()];
    calls.push(BoundCall { name: "store".into(), arguments });
    Ok(calls)
}

/// What may give the calls of a column's expression another result on a MySQL server.
pub fn dependency(calls: &[BoundCall]) -> Option<String> {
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
    setting.or_else(|| calls.iter().find_map(repeatable::dependency)).or_else(|| unlisted(calls))
}

/// Describes the first call that the list lacks.
pub fn unlisted(calls: &[BoundCall]) -> Option<String> {
    let chooses = |is_such: fn(&Type) -> bool| {
        let conditionals = calls.iter().filter(|call| CONDITIONALS.contains(&&*call.name));
        conditionals.flat_map(|call| &call.arguments).any(|it| is_such(&it.ty))
    };
    let (chooses_real, chooses_float) =
        (chooses(Type::is_real), chooses(|it| it.kind == Kind::Float));
    let scales = calls.iter().any(|call| match &*call.name {
        "+" | "-" | "%" | "mod" => call.arguments.iter().any(|it| it.ty.kind == Kind::Decimal),
        name => matches!(name, "*" | "/"),
    });
    let is_in = |class, argument: &Argument| match class {
        'r' => is_in('f', argument) && !(chooses_real && is_computed(&argument.ty)),
        'W' => is_in(class, argument) && !chooses_float,
        'p' => is_in('d', argument) && !scales,
        _ => is_in(class, argument),
    };
    let is_listed = |call: &BoundCall| {
        let mut signatures = SIGNATURES.get(&*call.name).into_iter().flat_map(|it| it.split(" | "));
        ADAPTERS.contains(&&*call.name) || signatures.any(|it| fits(call, it, is_in))
    };
    let call = calls.iter().find(|call| !is_listed(call) || is_excepted(call, calls))?;
    Some(format!("the server's own {}", describe(call)))
}

/// Whether MySQL computes this form of a listed call otherwise, among `all` calls of a definition.
fn is_excepted(call: &BoundCall, all: &[BoundCall]) -> bool {
    let text = |it: &Argument| it.constant.as_ref().and_then(Value::as_str).map(str::to_owned);
    let has = |name: &str| all.iter().any(|it| it.name == name);
    match (&*call.name, &call.arguments[..]) {
        // A conditional keeps the type of the branch that it has chosen.
        ("timediff", _) => CONDITIONALS.into_iter().any(has),
        // It stores these as casts, which round to seconds.
        ("time" | "timestamp", [of]) => !of.ty.is_temporal() || of.ty.scale > 0,
        ("date_add" | "date_sub", [of, _, unit]) if of.ty.kind == Kind::Time => {
            text(unit).is_some_and(|it| it.to_uppercase().starts_with("DAY_"))
        }
        ("strcmp", _) => {
            has("not") || all.iter().flat_map(|it| &it.arguments).any(|it| it.ty.kind == Kind::Json)
        }
        ("like", [_, _, escape]) => text(escape).is_none_or(|it| it == "%" || it == "_"),
        ("locate", [sought, _, _]) => text(sought).is_none_or(|it| it.is_empty()),
        // It searches a longer list as if it were sorted.
        ("interval", arguments) => arguments.len() > 8,
        // A simple CASE compares the bits.
        ("=", [a, b]) => [(a, b), (b, a)].iter().any(|(large, other)| {
            let is_small = |it: &Argument| matches!(it.constant, Some(Value::Int(0..)));
            let may_be_large = large.ty.kind == Kind::BigInt && large.ty.unsigned;
            let may_be_negative = other.ty.is_integer() && !other.ty.unsigned;
            has("case") && may_be_large && may_be_negative && !is_small(large) && !is_small(other)
        }),
        _ => false,
    }
}

/// Whether each argument is in one of the classes of its word in a signature.
pub fn fits(call: &BoundCall, signature: &str, is_in: impl Fn(char, &Argument) -> bool) -> bool {
    let words = signature.split(' ').chain(signature.rsplit(' ').take(1).cycle());
    call.arguments.iter().zip(words).all(|(it, word)| word.chars().any(|class| is_in(class, it)))
}

/// A call with the types of its arguments.
pub fn describe(BoundCall { name, arguments }: &BoundCall) -> String {
    let kinds = Vec::from_iter(arguments.iter().map(|it| format!("{:?}", it.ty.kind))).join(", ");
    format!("{}() for ({})", name.to_uppercase(), kinds.to_uppercase())
}

/// Whether a text is a date, which a time may follow.
pub fn is_date(text: &str) -> bool {
    text.len() >= 10 && begins(text, "0000-00-00 00:00:00.000000")
}

/// Whether a text is a time of day.
pub fn is_time(text: &str) -> bool {
    text.len() >= 5 && begins(text, "00:00:00.000000")
}

/// Whether a text is the beginning of a form, in which 0 stands for any digit.
pub fn begins(text: &str, form: &str) -> bool {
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
        _ if ty.zerofill && ty.is_numeric() => class == 'z',
        'i' => ty.is_integer(),
        'I' => ty.is_integer() && !(ty.kind == Kind::BigInt && ty.unsigned),
        'F' => ty.is_real() && !ty.is_fixed_float(),
        'W' => ty.kind == Kind::Double,
        'x' => ty.is_real() && is_computed(ty),
        'd' => ty.kind == Kind::Decimal,
        'f' => ty.is_real(),
        't' => ty.is_text() && !has_labels,
        'k' => ty.is_text() && !has_labels && !is_computed(ty),
        'm' => ty.kind == Kind::Decimal && !is_computed(ty),
        'e' => has_labels,
        'b' => ty.is_string() && !ty.is_text() && !has_labels && !ty.is_spatial(),
        'D' => ty.has_date(),
        'T' => ty.kind == Kind::Time,
        'y' => ty.kind == Kind::Year,
        'B' => ty.kind == Kind::Bit,
        'j' => ty.kind == Kind::Json,
        'g' => ty.is_spatial(),
        'n' => matches!(constant, Some(Value::Int(0..=0x7FFF_FFFF))),
        '2' => matches!(constant, Some(Value::Int(2))),
        'c' => text.is_some(),
        'w' => text.is_some_and(|text| !WEEKS.iter().any(|it| text.contains(it))),
        'S' => text.is_some_and(is_date),
        'C' => text.is_some_and(is_time),
        _ => false,
    }
}
