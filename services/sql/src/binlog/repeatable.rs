//! Finds the parts of a statement that may give another server other rows. A source that logs
//! statements and a replica that applies them both refuse these.
//!
//! The calls come from binding the statement, so they include those in its views.

use crate::session::{Planning, Session};
use crate::syntax::varying::{is_call, is_varying, is_word};
use sql_query::schema::{IndexId, Table};
use sql_query::syntax::TokenWithSpan;
use sql_query::{BoundCall, Plan, Statement};
use sql_types::{Argument, Charset, Coercibility, Kind, Result, SqlMode, Value};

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

/// Plans a statement, and leaves what it uses in the session's `planning`.
pub fn ungrouped_column(session: &mut Session, statement: &Statement) -> Result<Option<String>> {
    let mut cx = session.new_context();
    cx.mode.0 |= SqlMode::ONLY_FULL_GROUP_BY.0;
    session.planning = Planning::default();
    match statement.plan(session, &cx, &[]) {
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

/// A row may collide with two others, and servers check their secondary keys in different orders.
pub fn differing_key(tokens: &[TokenWithSpan], plan: &Plan) -> Option<String> {
    let has_choice = |(table, is_written): (&Table, bool)| {
        let keys = table.indexes.iter().filter(|it| it.unique && it.id != IndexId::PRIMARY);
        is_written && keys.count() > 1
    };
    let updates =
        tokens.windows(2).any(|it| is_word(&it[0], "DUPLICATE") && is_word(&it[1], "KEY"));
    (updates && plan.named_tables().any(has_choice))
        .then(|| "the order of unique keys in ON DUPLICATE KEY UPDATE".into())
}

/// `stores_all` says that the statement stores all of its query's columns.
pub fn differing_call(calls: &[BoundCall], stores_all: bool) -> Option<String> {
    let has_insert_id =
        |count| calls.iter().any(|it| it.name == "last_insert_id" && it.arguments.len() == count);
    let chooses = |ties: fn(&Argument) -> bool| {
        let is_choice = |call: &BoundCall| {
            matches!(&*call.name, "min" | "max" | "distinct") && call.arguments.iter().any(ties)
        };
        calls.iter().any(is_choice) && (stores_all || calls.iter().any(|it| shows_choice(it, ties)))
    };
    calls.iter().find_map(dependency).or_else(|| {
        Some(String::from(match () {
            () if has_insert_id(0) && has_insert_id(1) => "the order of rows in LAST_INSERT_ID()",
            () if chooses(may_tie) => "the choice among texts that compare as equal",
            () if chooses(has_two_zeros) => "the choice between 0 and -0",
            () => return None,
        }))
    })
}

fn dependency(BoundCall { name, arguments }: &BoundCall) -> Option<String> {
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

fn shows_choice(BoundCall { name, arguments }: &BoundCall, ties: fn(&Argument) -> bool) -> bool {
    match &**name {
        "min" | "max" | "distinct" | "order" | "count" | "isnull" => false,
        "store" => ties(&arguments[0]),
        "=" | "<>" | "<" | "<=" | ">" | ">=" | "<=>" | "in" | "between" => {
            let deciding = arguments
                .iter()
                .filter(|it| it.ty.is_string() && it.ty.coercibility <= Coercibility::Implicit);
            let mut pairs = deciding.clone().zip(deciding.skip(1));
            pairs.any(|(a, b)| a.ty.collation != b.ty.collation)
        }
        _ => arguments.iter().any(ties),
    }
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
