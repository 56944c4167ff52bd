//! The pairs of types that may meet in an assignment or a comparison.
//!
//! A value meets a column of its own family, or it is a constant in the one notation that all
//! servers read alike, such as `'12'` or `'2024-02-29 10:00:00'`.

use sql_types::{
    Charset, Coercibility, Context, DateTime, Error, Json, Kind, SqlMode, Type, Value,
};

use super::terms::{Origin, Term};
use super::{Checked, Refusal, refuse, require};
use crate::schema::Column;

/// Numbers of so many digits compare alike as doubles and as decimals.
const DOUBLE_DIGITS: usize = 15;
/// The codes that gbk leaves unassigned are these characters here, and none in MySQL.
const PRIVATE_PLANE: char = '\u{100000}';
/// The errors of a value that its column or its function does not take.
const UNFIT: [u16; 9] = [1048, 1264, 1265, 1292, 1366, 1406, 1441, 1690, 3140];

/// Checks an assignment. What is not constant is checked for warnings when the statement has run.
pub(super) fn store(term: &Term, column: &Column, cx: &Context) -> Checked<()> {
    let (to, name) = (&column.ty, &column.name);
    if term.is_null() {
        let is_allowed = to.nullable || column.auto_increment.is_some();
        return if is_allowed { Ok(()) } else { unfit(Error::null_in_column(name)) };
    } else if !is_copy(term, to) && !is_storable(term, to) {
        let (from, to) = (type_name(&term.ty), type_name(to));
        return refuse(format!("how the source stores this {from} in the {to} column {name}"));
    }
    let Some(value) = &term.constant else { return Ok(()) };
    let value = sql_types::recode(value.clone(), &term.ty, to);
    match sql_types::store(value, to, name, 1, &cx.quiet_and_strict()).or_else(unfit)? {
        // MySQL's parser does not always find the nearest double.
        Value::Json(json) => require(!has_double(&json), "how the source reads fractions in JSON"),
        Value::Timestamp(_) => date_of(term).map_or(Ok(()), |it| check_instant(it, false, cx)),
        _ => Ok(()),
    }
}

fn is_copy(term: &Term, to: &Type) -> bool {
    let essence = |ty: &Type| (ty.kind, ty.length, ty.scale, ty.unsigned, ty.collation, ty.spatial);
    term.is_column() && essence(&term.ty) == essence(to) && term.ty.labels() == to.labels()
}

fn is_storable(term: &Term, to: &Type) -> bool {
    let (from, is_constant) = (&term.ty, term.constant.is_some());
    let is_quoted_number = term.text().is_some_and(|it| plain_number(it).is_some());
    let is_bytes = is_constant && from.is_string() && !from.is_text();
    match to.kind {
        Kind::Float | Kind::Double => from.is_numeric() || term.text().is_some_and(is_double),
        _ if is_exact(to) => is_exact(from) || is_real(from) || is_quoted_number,
        Kind::Bit => is_bytes || term.integer().is_some_and(|it| it >= 0),
        Kind::Year => is_year(term),
        // Servers differ about a fraction that rounds up to the next day.
        Kind::Date => match date_of(term) {
            Some(date) => date.micros == 0,
            None => !is_constant && from.has_date() && from.scale == 0,
        },
        Kind::DateTime | Kind::Timestamp => {
            date_of(term).is_some() || !is_constant && from.has_date()
        }
        Kind::Time => time_digits(term).is_some(),
        Kind::Enum => term.text().is_some_and(|it| is_label(it, to)) || term.integer() > Some(0),
        Kind::Set => term
            .text()
            .is_some_and(|it| it.is_empty() || it.split(',').all(|label| is_label(label, to))),
        Kind::Json => term.text().is_some(),
        _ if is_bytes || prints_alike(from) => true,
        _ if to.is_text() => is_plain_text(from) && is_convertible(term, to.collation.charset()),
        _ => term.text().is_some() || is_plain_bytes(from),
    }
}

/// Checks a comparison of the first term with the others.
pub(super) fn compare(name: &str, terms: &[Term], cx: &Context) -> Checked<()> {
    let mut operands = Vec::from_iter(terms);
    if matches!(terms, [left, right] if left.constant.is_some() && right.constant.is_none()) {
        operands.reverse();
    }
    let Some((subject, others)) = operands.split_first() else { return Ok(()) };
    let others = Vec::from_iter(others.iter().copied().filter(|it| !it.is_null()));
    let all = |holds: &dyn Fn(&Term) -> bool| others.iter().all(|it| holds(it));
    let (ty, is_order) = (&subject.ty, matches!(name, "<" | "<=" | ">" | ">=" | "between"));
    let is_certain = match ty.kind {
        _ if others.is_empty() || subject.is_null() && others.len() == 1 => true,
        // In a list that has a decimal too, MySQL takes -1 for the largest unsigned number.
        _ if others.len() > 1
            && terms.iter().any(may_exceed_bigint)
            && terms.iter().any(|it| it.ty.kind == Kind::Decimal) =>
        {
            false
        }
        _ if is_exact(ty) => {
            let converts = subject.is_column() && ty.is_integer() && name != "case";
            all(&|it| is_exact(&it.ty))
                || converts && all(&|it| is_literal_within(it, ty))
                || all(&|it| is_short_number(it, ty.scale))
        }
        Kind::Double if is_real(ty) => all(&|it| {
            it.constant.is_some() && it.ty.is_numeric() || it.text().is_some_and(is_double)
        }),
        Kind::Date | Kind::DateTime | Kind::Timestamp => all(&|it| match date_of(it) {
            // An index may be searched for the rounded constant.
            Some(date) => {
                is_order || date.micros.is_multiple_of(10_u32.pow(6 - u32::from(ty.scale)))
            }
            None => it.constant.is_none() && is_zoneless_date(ty) && is_zoneless_date(&it.ty),
        }),
        _ if !subject.is_column() || ty.is_spatial() => false,
        Kind::Time => all(&|it| time_digits(it).is_some_and(|it| it <= ty.scale.into())),
        Kind::Year => all(&is_year),
        Kind::Bit => all(&|it| it.integer().is_some_and(|it| it >= 0)),
        Kind::Enum if !is_order => {
            all(&|it| it.origin == Origin::Literal && it.text().is_some_and(|it| is_label(it, ty)))
        }
        _ if is_plain_text(ty) => all(&|it| takes_collation(it, ty)),
        _ if is_plain_bytes(ty) => {
            all(&|it| is_plain_bytes(&it.ty) || it.origin == Origin::Literal && it.text().is_some())
        }
        _ => false,
    };
    if !is_certain {
        return refuse(format!("how the source compares {}", type_names(terms)));
    }
    let mut instants = others.iter().filter(|_| ty.kind == Kind::Timestamp);
    instants.try_for_each(|it| date_of(it).map_or(Ok(()), |it| check_instant(it, true, cx)))
}

/// MariaDB keeps the backslash as the escape character under `NO_BACKSLASH_ESCAPES`.
pub(super) fn like(subject: &Term, pattern: &Term, cx: &Context) -> Checked<()> {
    let escapes = !cx.mode.has(SqlMode::NO_BACKSLASH_ESCAPES);
    let is_plain = |text: &str| !text.contains('\\') || escapes && !text.ends_with('\\');
    let is_certain = subject.is_column()
        && is_plain_text(&subject.ty)
        && takes_collation(pattern, &subject.ty)
        && pattern.text().is_some_and(is_plain);
    require(is_certain, "how the source matches such a LIKE")
}

/// Whether the texts among some terms get one collation, without losing a character.
pub(super) fn share_collation(terms: &[Term]) -> bool {
    let mut texts = terms.iter().filter(|it| it.ty.is_text());
    match texts.clone().min_by_key(|it| it.ty.coercibility) {
        Some(first) => texts.all(|it| takes_collation(it, &first.ty)),
        None => true,
    }
}

/// Whether a term is a text of this collation, or a constant that gives way to it.
fn takes_collation(term: &Term, ty: &Type) -> bool {
    let gives_way = term.ty.coercibility >= Coercibility::Literal
        && term.text().is_some_and(|it| holds(ty.collation.charset(), it))
        && is_convertible(term, ty.collation.charset());
    is_plain_text(&term.ty) && (term.ty.collation == ty.collation || gives_way)
}

fn is_convertible(term: &Term, to: Charset) -> bool {
    (term.ty.collation.charset() == Charset::Gbk) == (to == Charset::Gbk)
        || term.text().is_some_and(|text| text.chars().all(|it| it < PRIVATE_PLANE))
}

/// A TIMESTAMP is handled as an instant or as a local time, depending on the server and the index.
/// `is_compared` says that a time which the clocks skip matters too.
fn check_instant(local: DateTime, is_compared: bool, cx: &Context) -> Checked<()> {
    if local.is_zero() {
        return Ok(());
    }
    let back = cx.zone.to_local(cx.zone.to_utc(local));
    let is_skipped = is_compared && back.unix_micros() != local.unix_micros();
    require(!cx.zone.take_ambiguity() && !is_skipped, "a local time that occurs twice or never")
}

fn may_exceed_bigint(term: &Term) -> bool {
    term.ty.is_integer() && term.integer().unwrap_or(term.ty.range().1) > i128::from(i64::MAX)
}

/// Every server converts such a literal to the type of an integer column.
fn is_literal_within(term: &Term, ty: &Type) -> bool {
    let (low, high) = ty.range();
    term.origin == Origin::Literal
        && term.quoted_integer().is_some_and(|it| (low..=high).contains(&it))
}

/// Whether a constant and the numbers of this scale that are near it all fit a double.
fn is_short_number(term: &Term, scale: u8) -> bool {
    let value = term.constant.as_ref().filter(|_| term.ty.is_numeric() || term.text().is_some());
    let digits = value.and_then(|it| plain_number(&it.to_text(&Context::default())));
    digits.is_some_and(|(whole, fraction)| whole + fraction.max(scale.into()) <= DOUBLE_DIGITS)
}

/// The numbers of digits before and after the point of a text such as `-12.5`.
pub(super) fn plain_number(text: &str) -> Option<(usize, usize)> {
    let digits = |part: &str| {
        Some(part.len())
            .filter(|it| (1..=20).contains(it) && part.bytes().all(|it| it.is_ascii_digit()))
    };
    let text = text.strip_prefix('-').unwrap_or(text);
    match text.split_once('.') {
        Some((whole, fraction)) => digits(whole).zip(digits(fraction)),
        None => Some((digits(text)?, 0)),
    }
}

fn is_double(text: &str) -> bool {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    plain_number(mantissa).is_some() && exponent.parse::<i8>().is_ok()
}

fn is_year(term: &Term) -> bool {
    term.quoted_integer().is_some_and(|it| (1901..=2155).contains(&it))
}

fn is_label(text: &str, ty: &Type) -> bool {
    let is_same = |label: &&String| ty.collation.compare(label.as_bytes(), text.as_bytes()).is_eq();
    ty.labels().iter().filter(is_same).eq([text])
}

/// The value of a constant date.
fn date_of(term: &Term) -> Option<DateTime> {
    match term.constant {
        Some(Value::Date(date) | Value::DateTime(date)) => Some(date),
        _ => plain_date(term.text()?),
    }
}

/// Reads a day that exists or the zero date, with or without a time.
pub(super) fn plain_date(text: &str) -> Option<DateTime> {
    let forms = ["0000-00-00 00:00:00.000000", "0000-00-00T00:00:00.000000"];
    if !matches!(text.len(), 10 | 16 | 19 | 21..) || !forms.iter().any(|it| begins(text, it)) {
        return None;
    } else if forms[0].starts_with(text) {
        return Some(DateTime::default());
    }
    let strict = Context::default().quiet_and_strict();
    match sql_types::store(text.into(), &Type::datetime(6), "", 1, &strict) {
        Ok(Value::DateTime(time)) => Some(time),
        _ => None,
    }
}

/// The fractional digits of a constant time.
fn time_digits(term: &Term) -> Option<usize> {
    if let Some(Value::Time(time)) = term.constant {
        return Some(time.digits.into());
    }
    let text = term.text().map(|it| it.strip_prefix('-').unwrap_or(it))?;
    let (clock, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_whole = |form: &&str| clock.len() == form.len() && begins(clock, form);
    (["00:00:00", "000:00:00"].iter().any(is_whole) && begins(fraction, "000000"))
        .then(|| fraction.trim_end_matches('0').len())
}

/// Whether a text is the beginning of a form, in which 0 stands for any digit.
fn begins(text: &str, form: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| byte == wanted || wanted == b'0' && byte.is_ascii_digit();
    text.len() <= form.len() && text.bytes().zip(form.bytes()).all(fits)
}

fn has_double(json: &Json) -> bool {
    match json {
        Json::Array(items) => items.iter().any(has_double),
        Json::Object(members) => members.iter().any(|(_, it)| has_double(it)),
        other => matches!(other, Json::Double(_)),
    }
}

pub(super) fn holds(charset: Charset, text: &str) -> bool {
    text.is_ascii() || text.chars().all(|it| charset.contains(it))
}

pub(super) fn is_exact(ty: &Type) -> bool {
    ty.is_integer() || ty.kind == Kind::Decimal
}

/// A FLOAT or DOUBLE without a fixed number of digits, to which servers round at different points.
pub(super) fn is_real(ty: &Type) -> bool {
    ty.is_real() && !ty.is_fixed_float()
}

pub(super) fn prints_alike(ty: &Type) -> bool {
    ty.is_integer() && !ty.zerofill
}

pub(super) fn is_plain_text(ty: &Type) -> bool {
    ty.is_text() && !matches!(ty.kind, Kind::Enum | Kind::Set)
}

fn is_plain_bytes(ty: &Type) -> bool {
    ty.is_string() && !ty.is_text() && !matches!(ty.kind, Kind::Enum | Kind::Set)
}

fn is_zoneless_date(ty: &Type) -> bool {
    matches!(ty.kind, Kind::Date | Kind::DateTime)
}

/// Servers store different substitutes for a value that does not fit.
pub(super) fn unfit<T>(error: Error) -> Checked<T> {
    if !UNFIT.contains(&error.code) {
        return Err(Refusal::Failed(error));
    }
    refuse(format!("what the source does after \"{}\"", error.message))
}

fn type_name(ty: &Type) -> String {
    ty.name().to_uppercase()
}

/// The distinct types of some terms, for a message.
pub(super) fn type_names(terms: &[Term]) -> String {
    let mut names = Vec::from_iter(terms.iter().map(|it| type_name(&it.ty)));
    names.dedup();
    names.truncate(4);
    names.join(" and ")
}
