//! What each function reads its arguments as.
//!
//! MySQL asks an argument for an integer, a number, a date or a text, and some expressions answer
//! these with values that are not conversions of each other.

use std::ops::Range;

use sql_types::{Collation, Function, Kind, Type};

use crate::ir::{Expr, Op};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Coercion {
    /// The value in the argument's own type.
    Converted,
    Double,
    Decimal,
    /// What a comparison needs that may also take it for a string.
    Operand,
    /// A condition, or an item of a list in which a number is searched.
    Number,
    Integer,
    /// A date or a time.
    Date,
    Text,
}

const ALL: Range<usize> = 0..usize::MAX;
const BITWISE: [&str; 10] =
    ["&", "|", "^", "~", "<<", ">>", "bit_count", "bit_and", "bit_or", "bit_xor"];
const COMPARING: [&str; 8] = ["=", "<>", "<", "<=", ">", ">=", "<=>", "between"];

/// Whether the function compares its first argument with each of the others.
pub(super) fn compares(name: &str) -> bool {
    COMPARING.contains(&name) || matches!(name, "in" | "nullif" | "field")
}

/// How the call `name(args)` of the type `result` reads the argument `at`.
pub(super) fn coercion(name: &str, at: usize, result: &Type, args: &[Expr]) -> Coercion {
    let any = |test: fn(&Type) -> bool| args.iter().any(|arg| test(&arg.ty));
    let compares = compares(name);
    match name {
        _ if integer_arguments(name).contains(&at) => Coercion::Integer,
        "export_set" if at == 0 || at == 4 => Coercion::Integer,
        // These work on the bytes of a binary string.
        "bit_count" if args[0].ty.is_string() && !args[0].ty.is_text() => Coercion::Converted,
        "<<" | ">>" if at == 1 => Coercion::Integer,
        _ if BITWISE.contains(&name) && result.is_string() => Coercion::Converted,
        _ if BITWISE.contains(&name) => Coercion::Integer,
        "str_to_date" => Coercion::Text,
        "date_format" | "time_format" if at == 1 => Coercion::Text,
        // Its result is the text of this argument.
        "nullif" if at == 0 && has_padded_branch(&args[0]) => Coercion::Converted,
        "sign" | "interval" | "as exact" => Coercion::Double,
        "format" if at == 0 => Coercion::Double,
        "from_unixtime" if at == 0 => Coercion::Decimal,
        "div" | "sec_to_time" | "maketime" => Coercion::Decimal,
        "not" | "xor" | "istrue" | "isfalse" => Coercion::Number,
        "date_add" | "date_sub" if at == 1 => interval_coercion(&args[2]),
        "timestampadd" if at == 1 => interval_coercion(&args[0]),
        "in" if args[1..].iter().all(|arg| arg.ty.is_numeric()) => Coercion::Double,
        _ if compares && any(|ty| ty.kind == Kind::Json) => Coercion::Converted,
        _ if COMPARING.contains(&name) && any(Type::is_numeric) => Coercion::Double,
        _ if compares && args[0].ty.is_numeric() => Coercion::Number,
        _ if compares && any(Type::is_numeric) => Coercion::Operand,
        _ if result.kind == Kind::Double => Coercion::Double,
        _ if text_arguments(name).is_some_and(|texts| texts.contains(&at)) => Coercion::Text,
        "elt" | "make_set" | "export_set" => Coercion::Text,
        "least" | "greatest" if result.is_string() && !any(Type::is_temporal) => Coercion::Text,
        "hex" if !args[0].ty.is_string() => Coercion::Integer,
        _ if Function::is_about_dates(name) => Coercion::Date,
        _ => Coercion::Converted,
    }
}

/// How a cast to the type `to` reads `value`.
pub(super) fn cast_coercion(value: &Expr, to: &Type) -> Coercion {
    let is_whole = to.is_integer() || to.kind == Kind::Year;
    match () {
        // It parses the text of a string itself.
        () if is_whole && value.ty.is_string() && value.chooses() => Coercion::Converted,
        () if is_whole && matches!(value.op, Op::Coalesce) => Coercion::Converted,
        () if is_whole => Coercion::Integer,
        () if to.kind == Kind::Decimal => Coercion::Decimal,
        () if to.is_numeric() => Coercion::Double,
        () if to.is_temporal() => Coercion::Date,
        () if to.is_string() => Coercion::Text,
        () => Coercion::Converted,
    }
}

fn has_padded_branch(value: &Expr) -> bool {
    value.is_padded() || value.ty.is_string() && value.args.iter().any(has_padded_branch)
}

/// A unit with several parts, such as MINUTE_SECOND, takes a text.
fn interval_coercion(unit: &Expr) -> Coercion {
    match unit.as_constant().and_then(|unit| unit.as_str()) {
        Some(unit) if unit.contains('_') => Coercion::Text,
        Some(unit) if unit.eq_ignore_ascii_case("second") => Coercion::Decimal,
        _ => Coercion::Integer,
    }
}

fn integer_arguments(name: &str) -> Range<usize> {
    match name {
        "char" | "makedate" | "period_add" | "period_diff" | "rand" | "inet_ntoa" => ALL,
        "elt" | "make_set" | "space" | "from_days" => 0..1,
        "maketime" => 0..2,
        "left" | "right" | "repeat" | "lpad" | "rpad" | "round" | "truncate" | "format"
        | "sha2" | "week" | "yearweek" => 1..2,
        "substring" | "substr" | "mid" | "insert" | "conv" => 1..3,
        "locate" | "substring_index" => 2..3,
        "regexp_substr" => 2..4,
        "regexp_instr" => 2..5,
        "regexp_replace" => 3..5,
        _ => 0..0,
    }
}

/// Returns the positions of the arguments that a function reads as text.
pub(super) fn text_arguments(name: &str) -> Option<Range<usize>> {
    Some(match name {
        "concat" | "concat_ws" | "replace" | "instr" | "find_in_set" | "strcmp" | "like"
        | "length" | "octet_length" | "bit_length" | "char_length" | "character_length"
        | "upper" | "ucase" | "lower" | "lcase" | "reverse" | "trim" | "ltrim" | "rtrim"
        | "ascii" | "ord" | "quote" | "soundex" | "to_base64" | "from_base64" | "unhex" | "md5"
        | "sha" | "sha1" | "crc32" => ALL,
        "locate" | "position" | "substring_index" | "regexp" | "rlike" | "regexp_like"
        | "regexp_instr" | "regexp_substr" | "regexp_replace" => 0..2,
        "left" | "right" | "substring" | "substr" | "mid" | "repeat" | "lpad" | "rpad"
        | "insert" | "sha2" => 0..1,
        _ => return None,
    })
}

/// An ENUM or a SET as a plain string, which stands for the number in its text and not its index.
pub(super) fn without_labels(value: Expr) -> Expr {
    if value.ty.labels.is_none() {
        return value;
    }
    let ty = Type { kind: Kind::VarChar, labels: None, ..value.ty.clone() };
    Expr::new(Op::Convert, vec![value], ty)
}

/// MySQL's CASE and BETWEEN compare a JSON value with a number as a number, and otherwise as text.
pub(super) fn without_json(operands: Vec<Expr>) -> Vec<Expr> {
    let plain = match operands.iter().any(|operand| operand.ty.is_numeric()) {
        true => Type::new(Kind::Double),
        false => Type { collation: Collation::Utf8mb4Bin, ..Type::new(Kind::LongText) },
    };
    let convert = |operand: Expr| {
        let ty = plain.clone().with_nullable(operand.ty.nullable);
        if operand.ty.kind == Kind::Json { operand.converted(&ty) } else { operand }
    };
    operands.into_iter().map(convert).collect()
}

/// YEAR and BIT count as numbers too.
pub(super) fn is_number(ty: &Type) -> bool {
    ty.is_numeric() || matches!(ty.kind, Kind::Year | Kind::Bit)
}
