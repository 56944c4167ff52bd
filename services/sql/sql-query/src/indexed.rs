//! The settings under which index entries are computed.
//!
//! A virtual column is computed under the settings of the session that reads it: `DATE(ts)` depends
//! on `time_zone`, and `CAST(s AS DATE)` on `sql_mode`. An index entry, however, must be found again
//! by whichever session deletes its row. So entries always hold what the default settings give, and
//! a session that could compute other values does not read them.

use sql_types::{Context, Kind, SqlMode, TimeZone, Value};

use crate::ir::{Expr, Op};

/// The modes that decide which dates are valid, and how their fractions are rounded.
const DATE_MODES: [SqlMode; 4] = [
    SqlMode::NO_ZERO_DATE,
    SqlMode::NO_ZERO_IN_DATE,
    SqlMode::ALLOW_INVALID_DATES,
    SqlMode::TIME_TRUNCATE_FRACTIONAL,
];

/// Returns the context in which the values of index entries are computed.
pub(crate) fn entry_context(cx: &Context) -> Context {
    Context::new(cx.now_micros, 0)
}

/// Returns the context in which the expressions of a table are bound. What they mean must not
/// depend on the session that evaluates them.
pub(crate) fn neutral(cx: &Context) -> Context {
    let mut neutral = Context::new(cx.now_micros, 0);
    neutral.zone = cx.zone.clone();
    neutral
}

/// Returns whether a session computes every virtual column as [`entry_context`] does.
pub(crate) fn has_default_settings(cx: &Context) -> bool {
    cx.zone.is_utc()
        && !has_other_date_modes(cx)
        && !cx.mode.has(SqlMode::NO_BACKSLASH_ESCAPES)
        && cx.max_allowed_packet == entry_context(cx).max_allowed_packet
}

/// Returns the positions of the virtual columns for which a session may compute other values than
/// their index entries hold.
pub(crate) fn differing_columns(virtuals: &[(usize, Expr)], cx: &Context) -> Vec<usize> {
    let mut differing = Vec::new();
    if virtuals.is_empty() || has_default_settings(cx) {
        return differing;
    }
    for (at, expr) in virtuals {
        if may_differ(expr, cx) || expr.reads(|slot| differing.contains(&slot)) {
            differing.push(*at);
        }
    }
    differing
}

/// Returns a context that has the default settings, except for its time zone.
pub(crate) fn outside_utc() -> Context {
    let mut cx = Context::new(0, 0);
    cx.zone = TimeZone::parse("+01:00").unwrap_or_default();
    cx
}

/// Returns whether a value is a date with an offset, which is converted to the session's zone.
pub fn has_offset(value: &Value) -> bool {
    let read = |cx: Context| value.to_datetime(&cx.quiet()).ok();
    read(outside_utc()) != read(Context::new(0, 0))
}

/// Returns whether `cx` may give an expression another value than [`entry_context`] does.
pub(crate) fn may_differ(expr: &Expr, cx: &Context) -> bool {
    let name = expr.as_call().map_or("", |(name, _)| name);
    let has_dates = matches!(&expr.op, Op::Call(_, function) if function.works_on_dates())
        || expr.ty.is_temporal()
        || expr.args.iter().any(|arg| arg.ty.is_temporal());
    let uses_zone = || {
        expr.ty.kind == Kind::Timestamp
            || matches!(name, "from_unixtime" | "unix_timestamp")
            || has_dates && expr.args.iter().any(|arg| may_have_offset(arg, cx))
    };
    has_dates && has_other_date_modes(cx)
        || !cx.zone.is_utc() && uses_zone()
        || name == "like" && cx.mode.has(SqlMode::NO_BACKSLASH_ESCAPES)
        || expr.args.iter().any(|arg| may_differ(arg, cx))
}

/// A date such as `'2020-01-01 10:00:00+01:00'` is converted to the session's zone.
fn may_have_offset(operand: &Expr, cx: &Context) -> bool {
    match operand.as_constant() {
        Some(value) => {
            value.to_datetime(&cx.quiet()).ok() != value.to_datetime(&entry_context(cx)).ok()
        }
        None => operand.ty.is_string() || operand.ty.kind == Kind::Json,
    }
}

fn has_other_date_modes(cx: &Context) -> bool {
    DATE_MODES.iter().any(|&mode| cx.mode.has(mode) != SqlMode::default().has(mode))
}
