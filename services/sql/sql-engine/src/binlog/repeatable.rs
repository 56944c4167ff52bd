//! Finds the parts of a query that may give other rows with another plan or on another server.
//!
//! The calls come from binding the statement, so they include those in its views.

use crate::session::Session;
use crate::syntax::varying::{is_call, is_varying, is_word};
use sql_query::syntax::TokenWithSpan;
use sql_query::{BoundCall, Statement};
use sql_types::{Argument, Charset, Kind, Result, SqlMode, Value};

/// The functions that choose among rows that tie, or that round after each row.
const ORDERED: &[&str] = &[
    "first_value",
    "json_objectagg",
    "lag",
    "last_value",
    "lead",
    "nth_value",
    "ntile",
    "row_number",
    "std",
    "stddev",
    "stddev_pop",
    "stddev_samp",
    "variance",
    "var_pop",
    "var_samp",
];
/// The errors of `ONLY_FULL_GROUP_BY`.
const UNGROUPED: [u16; 2] = [1055, 1140];

/// What a statement depends on if `ONLY_FULL_GROUP_BY` would refuse it.
pub fn ungrouped_column(session: &mut Session, statement: &Statement) -> Result<Option<String>> {
    let mut cx = session.new_context();
    cx.mode.0 |= SqlMode::ONLY_FULL_GROUP_BY.0;
    match session.plan(statement, &cx, &[]).0 {
        Err(error) if UNGROUPED.contains(&error.code) => {
            Ok(Some("the row that a group takes an ungrouped column from".into()))
        }
        plan => plan.map(|_| None),
    }
}

/// What the calls do not show: `ANY_VALUE`, a frame of rows, `SKIP LOCKED`, and a search, which
/// depends on the settings that the index was built with.
pub fn differing_part(tokens: &[TokenWithSpan]) -> Option<String> {
    let has = |word| tokens.iter().any(|it| is_word(it, word));
    Some(String::from(match () {
        () if has("OVER") && has("ROWS") => "the order of rows in a window's frame",
        () if has("SKIP") && has("LOCKED") => "the locks of other sessions",
        () if has("MATCH") && has("AGAINST") => "a full-text search",
        () if (0..tokens.len()).any(|at| is_call(&tokens[at..], "ANY_VALUE")) => {
            "the order of rows in ANY_VALUE()"
        }
        () => return None,
    }))
}

/// What the calls of a query depend on.
pub fn differing_call(calls: &[BoundCall]) -> Option<String> {
    let chooses = |ties: fn(&Argument) -> bool| {
        calls.iter().any(|call| {
            matches!(&*call.name, "min" | "max" | "distinct") && call.arguments.iter().any(ties)
        })
    };
    calls.iter().find_map(dependency).or_else(|| {
        Some(String::from(match () {
            () if chooses(may_tie) => "the choice among texts that compare as equal",
            () if chooses(has_two_zeros) => "the choice between 0 and -0",
            () => return None,
        }))
    })
}

/// What one call depends on besides its arguments.
pub(crate) fn dependency(BoundCall { name, arguments }: &BoundCall) -> Option<String> {
    let is_exact = |it: &Argument| it.ty.is_integer() || it.ty.kind == Kind::Decimal;
    let is_offset = |it: &Argument| {
        it.constant.as_ref().and_then(Value::as_str).is_some_and(|it| it.starts_with(['+', '-']))
    };
    let rounds = matches!(&**name, "sum" | "avg") && !arguments.iter().all(is_exact);
    let has_column = |is_gbk: bool| {
        let mut texts = arguments.iter().filter(|it| it.ty.is_text() && it.constant.is_none());
        texts.any(|it| (it.ty.collation.charset() == Charset::Gbk) == is_gbk)
    };
    Some(match () {
        () if is_varying(name) => format!("{}()", name.to_uppercase()),
        () if rounds || ORDERED.contains(&&**name) => {
            format!("the order of rows in {}()", name.to_uppercase())
        }
        () if name == "convert_tz" && !arguments.iter().skip(1).all(is_offset) => {
            "the source's tables of time zones".into()
        }
        () if has_column(true) && has_column(false) => {
            "the conversion of the codes that gbk leaves unassigned".into()
        }
        () => return None,
    })
}

fn has_two_zeros(Argument { ty, constant }: &Argument) -> bool {
    constant.is_none() && matches!(ty.kind, Kind::Float | Kind::Double)
}

/// Whether two of its values can be equal without being the same.
fn may_tie(Argument { ty, constant }: &Argument) -> bool {
    let is_text = ty.is_text() && !matches!(ty.kind, Kind::Enum | Kind::Set);
    let ignores = !ty.collation.is_exact() || ty.collation.pads();
    constant.is_none() && (is_text && ignores || ty.kind == Kind::Json)
}
