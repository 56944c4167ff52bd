//! Refuses operands that have no equivalent in the character set of their operation.
//!
//! A column decides the character set over a literal. In `latin1_column = 'ж'` the literal would
//! become `?`, and in `utf8_column = X'FF'` it would become U+FFFD, so both would find wrong rows.
//! The same holds for ascii, and for an emoji beside utf8mb3.
//!
//! Views, generated columns and checks that are already stored are not checked. Earlier releases
//! accepted them, and their tables must stay usable.

use sql_types::{Charset, Comparator, Context, Error, Kind, Result, Type, Value};

use super::charsets::is_in;
use super::origin::Origin;
use crate::ir::{Expr, Op};
use crate::values::check_charset;

/// Bytes that are not UTF-8 are no error here. They match no text.
const MATCHING: [&str; 4] = ["=", "<=>", "like", "find_in_set"];

/// The other functions that work in the common character set of their strings.
const COMBINING: &str = "<> < <= > >= between in nullif strcmp field greatest least concat \
    concat_ws elt make_set export_set regexp_replace group_concat";

/// The functions that work in the character set of their first argument.
const EDITING: &str = "replace insert lpad rpad trim ltrim rtrim substring_index instr";

/// The functions that compare their first two arguments in one collation.
const SEARCHING: &str =
    "like strcmp find_in_set regexp rlike regexp_like regexp_instr regexp_substr regexp_replace";

/// Makes the arguments of the function `name` fail where converting them would change them.
pub(super) fn convertible(name: &str, args: Vec<Expr>, origin: &Origin) -> Result<Vec<Expr>> {
    if origin.is_stored() {
        return Ok(args);
    }
    let is_among = |names: &str| names.split(' ').any(|known| known == name);
    if let [a, b, ..] = &args[..]
        && a.ty.is_text()
        && b.ty.is_text()
        && a.ty.collation != b.ty.collation
        && is_among(SEARCHING)
    {
        // Where neither collation wins, the function would compare bytes.
        let named = |it: Error| it.message.replace("'='", &format!("'{name}'"));
        Comparator::new(&a.ty, &b.ty).map_err(|it| Error::new(it.code, named(it)))?;
    }
    let is_risky = |arg: &Expr| arg.ty.is_string() && !is_in(arg, Charset::Utf8mb4);
    if !args.iter().any(is_risky) {
        return Ok(args);
    }
    let (deciding, code) = match name {
        "locate" | "position" => (args.get(1..2), 3854),
        _ if is_among(EDITING) => (args.get(..1), 3854),
        _ if is_among(COMBINING) || MATCHING.contains(&name) => {
            (Some(&args[..]), mix_code(args.len()))
        }
        _ => return Ok(args),
    };
    let Some(charset) = deciding.and_then(common_charset) else { return Ok(args) };
    let is_utf8 = matches!(charset, Charset::Utf8mb3 | Charset::Utf8mb4);
    let check = |arg: Expr| match is_utf8 && !MATCHING.contains(&name) && may_be_invalid(&arg) {
        true => Ok(arg.wrapped(Op::ValidText)),
        false => within(charset, arg, code),
    };
    args.into_iter().map(check).collect()
}

/// The same for one of `count` alternatives of the type `ty`, as in CASE or UNION.
pub(super) fn alternative(value: Expr, ty: &Type, count: usize, origin: &Origin) -> Result<Expr> {
    match ty.is_text() && !origin.is_stored() {
        true => within(ty.collation.charset(), value, mix_code(count)),
        false => Ok(value),
    }
}

/// Refuses a set operation that would compare bytes, because no operand's collation wins.
pub(super) fn check_comparable(keys: &[Expr], operands: &[&[Expr]], origin: &Origin) -> Result<()> {
    for at in (0..keys.len()).filter(|at| keys[*at].ty.is_text() && !origin.is_stored()) {
        let collation = keys[at].ty.collation;
        if collation == collation.charset().binary_collation()
            && operands.iter().all(|it| it[at].ty.collation != collation)
            && operands.iter().all(|it| it[at].ty.is_text() && it[at].ty.kind != Kind::Json)
        {
            return Err(Error::new(1271, "Illegal mix of collations for operation 'UNION'"));
        }
    }
    Ok(())
}

/// Fails if a literal is part of an operand that gets a character set which cannot hold it.
/// `target` is that set with the code of the error, if `expr` is part of such an operand.
pub(super) fn check_literals(expr: &Expr, target: Option<(Charset, u16)>) -> Result<()> {
    let target = match (&expr.op, target) {
        (Op::Constant(value), Some((charset, code))) if expr.ty.is_text() => {
            return check_charset(value, charset, code, &Context::default());
        }
        (Op::ValidIn(charset, code), _) => Some((*charset, *code)),
        // What only a condition or a number is computed from is not converted.
        _ => target.filter(|_| expr.ty.is_text()),
    };
    expr.args.iter().try_for_each(|arg| check_literals(arg, target))
}

/// Makes an operand fail if it has a character that `charset` lacks.
fn within(charset: Charset, operand: Expr, code: u16) -> Result<Expr> {
    let own = operand.ty.collation.charset();
    let holds_all = match (charset, own) {
        (Charset::Utf8mb4 | Charset::Gb18030 | Charset::Binary, _) => true,
        (_, Charset::Ascii | Charset::Binary) | (Charset::Utf8mb3, Charset::Latin1) => true,
        _ => charset == own,
    };
    if holds_all || !operand.ty.is_string() {
        return Ok(operand);
    }
    match &operand.op {
        Op::Constant(value) => check_charset(value, charset, code, &Context::default())?,
        Op::Parameter(_) => return Ok(operand.wrapped(Op::ValidIn(charset, 3988))),
        _ => return Ok(operand.wrapped(Op::ValidIn(charset, code))),
    }
    Ok(operand)
}

/// Returns MySQL's error for an illegal mix of collations among `count` operands.
fn mix_code(count: usize) -> u16 {
    match count {
        ..=2 => 1267,
        3 => 1270,
        _ => 1271,
    }
}

pub(super) fn may_be_invalid(operand: &Expr) -> bool {
    let is_invalid = |value: &Value| value.as_bytes().is_some_and(|it| str::from_utf8(it).is_err());
    is_in(operand, Charset::Binary) && operand.as_constant().is_none_or(is_invalid)
}

pub(super) fn common_charset(operands: &[Expr]) -> Option<Charset> {
    let strings = operands.iter().map(|operand| &operand.ty).filter(|ty| ty.is_string());
    let common = Type::unify(&strings.cloned().collect::<Vec<_>>(), "").ok()?;
    common.is_string().then(|| common.collation.charset())
}
