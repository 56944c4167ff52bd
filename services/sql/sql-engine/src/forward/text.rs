//! The statement and the settings as they are sent to the source, and the values that come back.

use crate::builtins::functions;
use crate::session::Session;
use crate::session::replication::source_link::{LOCK_FUNCTIONS, Prelude, RUNNING_CLOCK};
use crate::syntax::cursor::bare_word;
use crate::syntax::varying::is_word;
use crate::text::{quote_name, quote_string};
use bytes::Bytes;
use sql_query::ResultColumn;
use sql_query::syntax::{Token, byte_range, tokenize};
use sql_replication::replica::documents;
use sql_store::Isolation;
use sql_types::{Charset, Collation, Context, Error, Kind, Result, SqlMode, Type, Value};
use std::collections::BTreeSet;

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

/// The functions about the client's session. The source would answer about the replica's.
const LOCAL_FUNCTIONS: [&str; 7] = [
    "connection_id",
    "current_user",
    "found_rows",
    "row_count",
    "session_user",
    "system_user",
    "user",
];

/// A statement as it is sent.
pub struct Forwarded {
    pub statement: Vec<u8>,
    /// The names of its user variables, in lower case.
    pub variables: BTreeSet<String>,
    /// Whether it calls LAST_INSERT_ID with an argument.
    pub sets_insert_id: bool,
}

/// `knows_default` says that the source has this server's default collation.
pub fn prelude(session: &Session, isolation: Isolation, knows_default: bool) -> Prelude {
    let (variables, cx) = (&session.variables, session.new_context());
    // The source's system may be in another zone.
    let zone = Some(cx.zone.to_string()).filter(|zone| zone != "SYSTEM");
    let collation = quote_string(source_collation(cx.collation, knows_default).name());
    let mut set = format!(
        "SET autocommit = 1, sql_mode = '{}', time_zone = {}, collation_connection = {collation}",
        cx.mode,
        quote_string(zone.as_deref().unwrap_or("+00:00")),
    );
    for name in NUMBERS {
        set += &format!(", {name} = {}", variables.value(name).to_sql(&cx));
    }
    // Not every source has this variable.
    if let Some(mode) = variables.assigned("block_encryption_mode") {
        set += &format!(", block_encryption_mode = {}", mode.to_sql(&cx));
    }
    // A source may have a step of its own, to keep its ids apart from another server's.
    for name in ["auto_increment_increment", "auto_increment_offset"] {
        let value = Some(variables.value(name).to_sql(&cx)).filter(|value| value != "1");
        set += &format!(", {name} = {}", value.as_deref().unwrap_or("DEFAULT"));
    }
    let clock = match variables.value("timestamp") {
        Value::Double(seconds) if seconds > 0.0 => format!("SET timestamp = {seconds:.6}"),
        _ => RUNNING_CLOCK.into(),
    };
    let level = match isolation {
        Isolation::ReadCommitted => "READ COMMITTED",
        Isolation::RepeatableRead => "REPEATABLE READ",
        Isolation::Serializable => "SERIALIZABLE",
    };
    let level = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
    let database = session.database.as_deref().map(|name| format!("USE {}", quote_name(name)));
    let settings = [set, level, database.unwrap_or_default(), clock];
    Prelude { settings, last_insert_id: session.diagnostics.last_insert_id }
}

fn source_collation(own: Collation, knows_default: bool) -> Collation {
    if own == Collation::DEFAULT && !knows_default { Collation::Utf8mb4GeneralCi } else { own }
}

/// The SET that gives user variables on the source their values and types.
pub fn assignments(
    session: &Session,
    cx: &Context,
    names: &BTreeSet<String>,
    knows_default: bool,
) -> Option<String> {
    let assignment = |name: &String| {
        let value = match session.user_variables.get(name) {
            None => "NULL".into(),
            Some((Value::UInt(number), _)) => format!("CAST({number} AS UNSIGNED)"),
            Some((Value::Text(text), ty)) if ty.is_text() => {
                let (charset, collation) =
                    (ty.collation.charset(), source_collation(ty.collation, knows_default));
                format!(
                    "{} COLLATE {}",
                    introduced(charset, &charset.encode(text)),
                    collation.name()
                )
            }
            Some((value, _)) => literal(value, cx),
        };
        format!("@{} = {value}", quote_name(name))
    };
    (!names.is_empty())
        .then(|| format!("SET {}", Vec::from_iter(names.iter().map(assignment)).join(", ")))
}

/// The functions about named locks that a statement calls.
pub fn lock_calls(text: &[u8], mode: SqlMode) -> Result<Vec<&'static str>> {
    if !text.windows(5).any(|part| part.eq_ignore_ascii_case(b"_lock")) {
        return Ok(Vec::new());
    }
    let tokens = tokenize(text, mode)?;
    let calls = tokens.windows(2).filter(|pair| pair[1].token == Token::LParen);
    Ok(calls.filter_map(|pair| function(&pair[0].token, &LOCK_FUNCTIONS)).collect())
}

fn function(token: &Token, names: &[&'static str]) -> Option<&'static str> {
    let word = bare_word(token)?;
    names.iter().copied().find(|name| name.eq_ignore_ascii_case(word))
}

/// The statement with the values of its parameters and of the functions about its session.
/// It has only the tokens that were checked here: the source might execute what is a
/// comment to us.
pub async fn statement(
    session: &mut Session,
    cx: &Context,
    text: &[u8],
    values: &[Value],
) -> Result<Forwarded> {
    let (mut out, mut end, mut values) = (Vec::new(), 0, values.iter());
    let (tokens, mut at) = (tokenize(text, cx.mode)?, 0);
    let (mut variables, mut sets_insert_id, mut is_in_keys) = (BTreeSet::new(), false, false);
    // IS_USED_LOCK answers with the id of a connection of the source.
    let keeps_id = lock_calls(text, cx.mode)?.contains(&"is_used_lock");
    while let Some(token) = tokens.get(at) {
        is_in_keys = is_word(token, "BY") || is_in_keys && !is_word(token, "LIMIT");
        let may_be_position = is_in_keys
            && at > 0
            && (tokens[at - 1].token == Token::Comma || is_word(&tokens[at - 1], "BY"));
        // The table of `INSERT INTO user () VALUES ()` is no call.
        let is_table = at > 0
            && function(&tokens[at - 1].token, &["into", "insert", "replace", "ignore"]).is_some();
        let is_call = matches!(&tokens[at + 1..], [open, close, ..]
            if open.token == Token::LParen && close.token == Token::RParen && !is_table);
        let name =
            function(&token.token, &LOCAL_FUNCTIONS).filter(|it| is_call || *it == "current_user");
        sets_insert_id |= is_word(token, "LAST_INSERT_ID") && !is_call;
        let result = match name.filter(|it| !keeps_id || *it != "connection_id") {
            Some(name) => Some(functions::call(session, name, &[]).await?),
            None => None,
        };
        at += if result.is_some() && is_call { 3 } else { 1 };
        let value = match &token.token {
            Token::Placeholder(_) => values.next().map(|value| literal(value, cx)),
            Token::Word(word) if word.quote_style == Some('@') => {
                variables.insert(word.value.to_lowercase());
                None
            }
            _ => result.map(|value| literal(&value, cx)),
        };
        let place = byte_range(token);
        // Two minus signs before a space would begin a comment.
        if place.start != end || out.ends_with(b"-") {
            out.push(b' ');
        }
        end = place.end;
        match value {
            // A bare number in ORDER BY or GROUP BY would be the position of a column.
            Some(value) if may_be_position && value.bytes().all(|it| it.is_ascii_digit()) => {
                out.extend(format!(" ({value} + 0) ").bytes());
            }
            Some(value) => out.extend(format!(" {value} ").bytes()),
            None => out.extend(&text[place]),
        }
    }
    Ok(Forwarded { statement: out, variables, sets_insert_id })
}

/// Without its introducer, a hexadecimal literal would be a number in arithmetic.
fn introduced(charset: Charset, bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xF]);
    let digits: String = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
    format!("_{} X'{digits}'", charset.name())
}

fn literal(value: &Value, cx: &Context) -> String {
    let text = match value {
        Value::Binary(bytes) => return introduced(Charset::Binary, bytes),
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
        Kind::Json => documents::parse(&text.to_text(cx), None).map(Value::from),
        Kind::Enum | Kind::Set => sql_types::store(text.clone(), ty, "", 1, cx),
        _ if ty.is_temporal() => sql_types::store(text.clone(), ty, "", 1, cx),
        _ if ty.is_numeric() || ty.kind == Kind::Year => Value::number(&text.to_text(cx)),
        _ if ty.is_text() => return text,
        _ => Ok(Value::Binary(bytes)),
    };
    converted.unwrap_or(text)
}
