//! The statement and the settings as they are sent to the source, and the values that come back.

use crate::session::Session;
use crate::text::{quote_name, quote_string};
use bytes::Bytes;
use sql_query::ResultColumn;
use sql_query::syntax::{byte_range, tokenize};
use sql_store::Isolation;
use sql_types::{Collation, Context, Error, Kind, Result, SqlMode, Type, Value};
use sqlparser::tokenizer::Token;

/// The variables that the source's session takes over, besides the mode and the zone.
const NUMBERS: [&str; 7] = [
    "div_precision_increment",
    "foreign_key_checks",
    "group_concat_max_len",
    "innodb_lock_wait_timeout",
    "sql_safe_updates",
    "sql_select_limit",
    "unique_checks",
];

/// What the source's session must have before a statement.
pub struct Prelude {
    /// Statements, each of which is sent when it has changed.
    pub settings: [String; 3],
    pub last_insert_id: u64,
}

pub fn prelude(session: &Session, isolation: Isolation) -> Prelude {
    let (variables, cx) = (&session.variables, session.new_context());
    // The source's system may be in another zone. MariaDB does not know the default collation.
    let zone = Some(cx.zone.to_string()).filter(|zone| zone != "SYSTEM");
    let is_named = cx.collation != Collation::DEFAULT && cx.collation != Collation::Binary;
    let collation = if is_named { cx.collation.name() } else { "@@collation_connection" };
    let mut set = format!(
        "SET autocommit = 1, sql_mode = '{}', time_zone = {}, collation_connection = {collation}",
        cx.mode,
        quote_string(zone.as_deref().unwrap_or("+00:00")),
    );
    for name in NUMBERS {
        set += &format!(", {name} = {}", variables.value(name).to_sql(&cx));
    }
    let level = match isolation {
        Isolation::ReadCommitted => "READ COMMITTED",
        Isolation::RepeatableRead => "REPEATABLE READ",
        Isolation::Serializable => "SERIALIZABLE",
    };
    let level = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
    let database = session.database.as_deref().map(|name| format!("USE {}", quote_name(name)));
    let settings = [set, level, database.unwrap_or_default()];
    Prelude { settings, last_insert_id: session.diagnostics.last_insert_id }
}

/// The statement with the values of its parameters and user variables. It has only the tokens that
/// were checked here: the source might execute what is a comment to us.
pub fn statement(
    session: &Session,
    cx: &Context,
    text: &[u8],
    values: &[Value],
) -> Result<Vec<u8>> {
    let (mut out, mut end, mut values) = (Vec::new(), 0, values.iter());
    for token in tokenize(text, cx.mode)? {
        let value = match &token.token {
            Token::Placeholder(_) => values.next(),
            Token::Word(word) if word.quote_style == Some('@') => {
                let variable = session.user_variables.get(&word.value.to_lowercase());
                Some(variable.map_or(&Value::Null, |(value, _)| value))
            }
            _ => None,
        };
        let place = byte_range(&token);
        // Two minus signs before a space would begin a comment.
        if place.start != end || out.ends_with(b"-") {
            out.push(b' ');
        }
        end = place.end;
        match value {
            Some(value) => out.extend(format!(" {} ", literal(value, cx)).bytes()),
            None => out.extend(&text[place]),
        }
    }
    Ok(out)
}

fn literal(value: &Value, cx: &Context) -> String {
    let text = match value {
        Value::Bits(_) => None,
        Value::Json(document) => Some(document.to_string()),
        Value::Double(number) => return format!("{number:e}"),
        _ => value.as_str().map(String::from),
    };
    match text {
        Some(text) if cx.mode.has(SqlMode::NO_BACKSLASH_ESCAPES) => {
            format!("'{}'", text.replace('\'', "''"))
        }
        Some(text) => quote_string(&text),
        None => value.to_sql(cx),
    }
}

/// A context that accepts every date that a table may hold.
pub fn reading_context(cx: &Context) -> Context {
    let mut quiet = cx.quiet();
    quiet.mode = SqlMode::ALLOW_INVALID_DATES;
    quiet
}

/// A row of the text protocol as values of the columns that were planned here.
pub fn values(
    row: Vec<Option<Bytes>>,
    columns: &[ResultColumn],
    cx: &Context,
) -> Result<Vec<Value>> {
    if row.len() != columns.len() {
        return Err(Error::new(1412, "a table has other columns there than here"));
    }
    let value = |(text, column): (Option<Bytes>, &ResultColumn)| {
        text.map_or(Value::Null, |text| value(text, &column.ty, cx))
    };
    Ok(row.into_iter().zip(columns).map(value).collect())
}

/// A value that does not fit the type that was planned here stays as the source has sent it.
fn value(bytes: Bytes, ty: &Type, cx: &Context) -> Value {
    let text = Value::string(bytes.clone());
    let converted = match ty.kind {
        Kind::Bit => Ok(Value::Bits(bytes)),
        Kind::Float => text.to_f64(cx).map(|number| Value::Float(number as f32)),
        Kind::Double => text.to_f64(cx).map(Value::Double),
        Kind::Enum | Kind::Set | Kind::Json => sql_types::store(text.clone(), ty, "", 1, cx),
        _ if ty.is_temporal() => sql_types::store(text.clone(), ty, "", 1, cx),
        _ if ty.is_numeric() || ty.kind == Kind::Year => Value::number(&text.to_text(cx)),
        _ if ty.is_text() => return text,
        _ => Ok(Value::Binary(bytes)),
    };
    converted.unwrap_or(text)
}
