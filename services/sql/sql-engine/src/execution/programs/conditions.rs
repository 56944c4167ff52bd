//! SIGNAL, RESIGNAL and GET DIAGNOSTICS.

use crate::results::Done;
use crate::session::Session;
use crate::syntax::program::conditions::{self, GetDiagnostics, Raised, Signal};
use sql_query::Outcome;
use sql_types::{Collation, Context, Error, Level, Result, Signaled, Type, Value, Warning};

/// The longest MESSAGE_TEXT, and the longest text of another item, in characters.
const MESSAGE_MAX: usize = 128;
const ITEM_MAX: usize = 64;

/// The diagnostics area as a handler has found it.
pub struct Stacked {
    pub conditions: Vec<Warning>,
    /// The position of the condition that has started the handler.
    pub handled: usize,
    pub row_count: i64,
}

pub async fn signal(
    session: &mut Session,
    cx: &mut Context,
    signal: &Signal,
    stacked: Option<&Stacked>,
) -> Result<Done> {
    let stacked = stacked.filter(|_| signal.is_resignal);
    if signal.is_resignal && stacked.is_none() {
        return Err(Error::new(1645, "RESIGNAL when handler not active"));
    }
    let handled = stacked.map(|it| &it.conditions[it.handled]);
    let mut raised = match (&signal.raised, handled) {
        (Raised::Named(name), _) => return Err(conditions::undefined(name)),
        (Raised::State(state), _) => with_state(state, handled.map(|it| &it.error)),
        (Raised::Same, handled) => handled.expect("only RESIGNAL names no condition").clone(),
    };
    for (item, expression) in &signal.items {
        let (value, _) = super::evaluate(session, cx, (expression, &mut None), &[], false).await?;
        set_item(&mut raised.error, item, &value, cx)?;
    }
    if let Some(Stacked { conditions, handled, .. }) = stacked {
        let replaces = matches!(signal.raised, Raised::Same);
        let kept = conditions.iter().enumerate().filter(|(at, _)| !replaces || at != handled);
        kept.for_each(|(_, it)| cx.record(it.level, it.error.clone()));
    }
    if raised.level == Level::Error {
        return Err(raised.error);
    }
    cx.record(raised.level, raised.error);
    Ok(Done::Ok(Outcome::default()))
}

pub async fn get(
    session: &mut Session,
    cx: &mut Context,
    get: &GetDiagnostics,
    stacked: Option<&Stacked>,
) -> Result<Done> {
    let (conditions, row_count) = match stacked {
        _ if !get.is_stacked => {
            (session.diagnostics.warnings.clone(), session.diagnostics.row_count)
        }
        Some(stacked) => (stacked.conditions.clone(), stacked.row_count),
        None => return Err(Error::new(3004, "GET STACKED DIAGNOSTICS when handler not active")),
    };
    let mut condition = None;
    if let Some(number) = &get.condition {
        let number = super::evaluate(session, cx, (number, &mut None), &[], false).await?.0;
        let at = usize::try_from(number.to_i64(cx)?.saturating_sub(1)).ok();
        condition = at.and_then(|at| conditions.get(at)).filter(|_| !number.is_null());
        if condition.is_none() {
            // The statement succeeds, and adds this to the area that it reads.
            let error = Error::new(1758, "Invalid condition number");
            session.diagnostics.fail(&error);
            cx.record(Level::Error, error);
            return Ok(Done::Ok(Outcome::default()));
        }
    }
    cx.strict = cx.mode.is_strict();
    for (target, item) in &get.items {
        let value = match condition {
            Some(condition) => item_of(&condition.error, item),
            None if *item == "NUMBER" => Value::Int(conditions.len() as i64),
            None => Value::Int(row_count),
        };
        let ty = Type::of(&value, Collation::Utf8mb3GeneralCi);
        super::assign(session, cx, target, (value, &ty))?;
    }
    Ok(Done::Ok(Outcome::default()))
}

/// A new condition. That of RESIGNAL begins with the texts of the one that is handled.
fn with_state(state: &str, handled: Option<&Error>) -> Warning {
    let (level, code, what) = match &state[..2] {
        "01" => (Level::Warning, 1642, "warning"),
        "02" => (Level::Error, 1643, "not found"),
        _ => (Level::Error, 1644, "exception"),
    };
    let default = || format!("Unhandled user-defined {what} condition");
    let message = handled.map_or_else(default, |it| it.message.clone());
    let items = handled.and_then(|it| it.signal.as_ref()).map(|it| it.items.clone());
    let signal = Signaled { state: state.to_owned(), items: items.unwrap_or_default() };
    Warning { level, error: Error { code, message, signal: Some(Box::new(signal)) } }
}

fn set_item(error: &mut Error, item: &'static str, value: &Value, cx: &Context) -> Result<()> {
    let text = if value.is_null() { "NULL".into() } else { value.to_text(cx) };
    let wrong =
        || Error::new(1231, format!("Variable '{item}' can't be set to the value of '{text:.64}'"));
    if value.is_null() {
        return Err(wrong());
    } else if item == "MYSQL_ERRNO" {
        let code = u16::try_from(value.to_i64(cx)?).ok().filter(|code| *code > 0);
        signaled(error);
        error.code = code.ok_or_else(wrong)?;
        return Ok(());
    }
    let kept: String =
        text.chars().take(if item == "MESSAGE_TEXT" { MESSAGE_MAX } else { ITEM_MAX }).collect();
    if kept.len() < text.len() && cx.mode.is_strict() {
        return Err(Error::new(1648, format!("Data too long for condition item '{item}'")));
    } else if kept.len() < text.len() {
        let warning = Error::new(1647, format!("Data truncated for condition item '{item}'"));
        cx.record(Level::Warning, warning);
    }
    match item {
        "MESSAGE_TEXT" => error.message = kept,
        _ => drop(signaled(error).items.insert(item, kept)),
    }
    Ok(())
}

/// Makes the SQLSTATE of an error independent of its number.
fn signaled(error: &mut Error) -> &mut Signaled {
    let state = error.sqlstate().to_owned();
    error.signal.get_or_insert_with(|| Box::new(Signaled { state, items: Default::default() }))
}

fn item_of(error: &Error, item: &str) -> Value {
    let state = error.sqlstate();
    // The standard keeps the classes that begin with 0 to 4 and A to H.
    let is_standard = matches!(state.as_bytes()[0], b'0'..=b'4' | b'A'..=b'H');
    let origin = |is_standard| Value::from(if is_standard { "ISO 9075" } else { "MySQL" });
    match (item, &error.signal) {
        ("MYSQL_ERRNO", _) => Value::Int(error.code.into()),
        ("MESSAGE_TEXT", _) => error.message.as_str().into(),
        ("RETURNED_SQLSTATE", _) => state.into(),
        (_, Some(signal)) => signal.items.get(item).map_or("", String::as_str).into(),
        ("CLASS_ORIGIN", None) => origin(is_standard),
        ("SUBCLASS_ORIGIN", None) => origin(is_standard || state.ends_with("000")),
        _ => "".into(),
    }
}
