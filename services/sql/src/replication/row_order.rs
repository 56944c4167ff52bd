//! Refuses a replicated statement whose query could give another result if it read its rows in
//! another order, or that reads a view whose result may differ from run to run.

use super::determinism::{is_word, refuse, varying_part};
use super::settings::catalog_part;
use crate::catalog::Object;
use crate::session::{Planning, Session};
use sql_query::syntax::{Token, TokenWithSpan, tokenize};
use sql_query::{BoundCall, Statement};
use sql_types::{Argument, Coercibility, Kind, Result, SqlMode, Value};

/// The functions that choose among rows that tie, or that round after each row.
const FUNCTIONS: &[&str] = &[
    "ANY_VALUE",
    "FIRST_VALUE",
    "JSON_OBJECTAGG",
    "LAG",
    "LAST_VALUE",
    "LEAD",
    "NTH_VALUE",
    "NTILE",
    "ROW_NUMBER",
    "STD",
    "STDDEV",
    "STDDEV_POP",
    "STDDEV_SAMP",
    "VARIANCE",
    "VAR_POP",
    "VAR_SAMP",
];
/// The errors of `ONLY_FULL_GROUP_BY`.
const UNGROUPED: [u16; 2] = [1055, 1140];

/// Checks a statement that can be planned. `tokens` are those of its text.
pub fn check(session: &mut Session, statement: &Statement, tokens: &[TokenWithSpan]) -> Result<()> {
    if !tokens
        .iter()
        .any(|it| ["SELECT", "UPDATE", "DELETE", "TABLE"].iter().any(|word| is_word(it, word)))
    {
        return Ok(());
    }
    let mut cx = session.new_context();
    cx.mode.0 |= SqlMode::ONLY_FULL_GROUP_BY.0;
    session.planning = Planning::default();
    match statement.plan(session, &cx, &[]) {
        Err(error) if UNGROUPED.contains(&error.code) => {
            return refuse(Some("the row that a group takes an ungrouped column from".into()));
        }
        plan => drop(plan?),
    }
    let mut reason = ordered_part(tokens);
    for (_, name, _) in &session.planning.privileges {
        if let Some(Object::View(stored)) = session.catalog.objects.get(name) {
            let tokens = tokenize(stored.view.query.as_bytes(), SqlMode::default())?;
            reason = reason.or(varying_part(&tokens)).or(ordered_part(&tokens));
            reason = reason.or(catalog_part(&tokens));
        }
    }
    refuse(reason)
}

/// Checks for sums that round after each row, for named time zones, and for a choice among texts
/// that compare as equal. `stores_all` says that the statement stores all of its query's columns.
pub fn check_calls(calls: &[BoundCall], stores_all: bool) -> Result<()> {
    let is_exact = |it: &Argument| it.ty.is_integer() || it.ty.kind == Kind::Decimal;
    let rounds = |call: &&BoundCall| {
        matches!(&*call.name, "sum" | "avg") && !call.arguments.iter().all(is_exact)
    };
    if let Some(call) = calls.iter().find(rounds) {
        return refuse(Some(format!("the order of rows in {}()", call.name.to_uppercase())));
    }
    let is_offset = |it: &Argument| {
        it.constant.as_ref().and_then(Value::as_str).is_some_and(|it| it.starts_with(['+', '-']))
    };
    if calls.iter().any(|it| it.name == "convert_tz" && !it.arguments[1..].iter().all(is_offset)) {
        return refuse(Some("the source's tables of time zones".into()));
    }
    let chooses = |call: &BoundCall| {
        matches!(&*call.name, "min" | "max" | "distinct") && call.arguments.iter().any(may_tie)
    };
    let shows_choice = |BoundCall { name, arguments }: &BoundCall| match &**name {
        "min" | "max" | "distinct" | "order" | "count" | "isnull" => false,
        "store" => may_tie(&arguments[0]),
        "=" | "<>" | "<" | "<=" | ">" | ">=" | "<=>" | "in" | "between" => {
            let deciding = arguments
                .iter()
                .filter(|it| it.ty.is_string() && it.ty.coercibility <= Coercibility::Implicit);
            let mut pairs = deciding.clone().zip(deciding.skip(1));
            pairs.any(|(a, b)| a.ty.collation != b.ty.collation)
        }
        _ => arguments.iter().any(may_tie),
    };
    let differs = calls.iter().any(chooses) && (stores_all || calls.iter().any(shows_choice));
    refuse(differs.then(|| "the choice among texts that compare as equal".into()))
}

/// Whether two of its values can be equal without being the same.
fn may_tie(Argument { ty, constant }: &Argument) -> bool {
    let is_text = ty.is_text() && !matches!(ty.kind, Kind::Enum | Kind::Set);
    let ignores = !ty.collation.is_exact() || ty.collation.pads();
    constant.is_none() && (is_text && ignores || ty.kind == Kind::Json)
}

fn ordered_part(tokens: &[TokenWithSpan]) -> Option<String> {
    let has_window = tokens.iter().any(|it| is_word(it, "OVER"));
    tokens.iter().enumerate().find_map(|(at, token)| {
        if has_window && is_word(token, "ROWS") {
            return Some("the order of rows in a window's frame".into());
        }
        tokens.get(at + 1).filter(|next| next.token == Token::LParen)?;
        let name = FUNCTIONS.iter().find(|it| is_word(token, it))?;
        Some(format!("the order of rows in {name}()"))
    })
}
