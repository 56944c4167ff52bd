//! The clauses of CREATE EVENT and ALTER EVENT.

use super::{Purpose, body, expression_before};
use crate::syntax::cursor::{Cursor, Name};
use serde::{Deserialize, Serialize};
use sql_types::{Error, Result, SqlMode};

const UNITS: &[&str] = &[
    "YEAR",
    "QUARTER",
    "MONTH",
    "WEEK",
    "DAY",
    "HOUR",
    "MINUTE",
    "SECOND",
    "YEAR_MONTH",
    "DAY_HOUR",
    "DAY_MINUTE",
    "DAY_SECOND",
    "HOUR_MINUTE",
    "HOUR_SECOND",
    "MINUTE_SECOND",
    "MICROSECOND",
    "DAY_MICROSECOND",
    "HOUR_MICROSECOND",
    "MINUTE_MICROSECOND",
    "SECOND_MICROSECOND",
];
const AFTER_TIME: &[&str] = &["ENDS", "ON", "RENAME", "ENABLE", "DISABLE", "COMMENT", "DO"];

/// The clauses that a statement has.
#[derive(Default)]
pub struct EventClauses {
    pub schedule: Option<ScheduleSpec>,
    pub is_preserved: Option<bool>,
    pub new_name: Option<Name>,
    pub status: Option<Status>,
    pub comment: Option<String>,
    pub body: Option<String>,
}

/// A schedule with the texts of its expressions.
pub enum ScheduleSpec {
    At(Vec<u8>),
    Every { amount: Vec<u8>, unit: &'static str, starts: Option<Vec<u8>>, ends: Option<Vec<u8>> },
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Enabled,
    Disabled,
    /// It was replicated or imported, and runs on the source.
    ReplicaSideDisabled,
}

/// Reads what follows the name. CREATE needs a schedule and a body.
pub(crate) fn clauses(cursor: &mut Cursor, creates: bool, mode: SqlMode) -> Result<EventClauses> {
    let (start, mut clauses) = (cursor.position(), EventClauses::default());
    if cursor.take("ON SCHEDULE") {
        clauses.schedule = Some(schedule(cursor)?);
    } else if creates {
        return Err(cursor.error());
    }
    let completion = cursor.take_any(&["ON COMPLETION PRESERVE", "ON COMPLETION NOT PRESERVE"]);
    clauses.is_preserved = completion.map(|it| !it.contains("NOT"));
    if !creates && cursor.take("RENAME TO") {
        clauses.new_name = Some(cursor.name()?);
    }
    let states = ["ENABLE", "DISABLE ON REPLICA", "DISABLE ON SLAVE", "DISABLE"];
    clauses.status = cursor.take_any(&states).map(|status| match status {
        "ENABLE" => Status::Enabled,
        "DISABLE" => Status::Disabled,
        _ => Status::ReplicaSideDisabled,
    });
    clauses.comment = cursor.take("COMMENT").then(|| cursor.string()).transpose()?;
    if cursor.take("DO") {
        clauses.body = Some(body(cursor, Purpose::Procedure, Vec::new(), mode)?.0);
    } else if creates || cursor.position() == start {
        return Err(cursor.error());
    }
    Ok(clauses)
}

/// Reads what follows ON SCHEDULE.
pub fn schedule(cursor: &mut Cursor) -> Result<ScheduleSpec> {
    if cursor.expect_any(&["AT", "EVERY"])? == "AT" {
        return expression_before(cursor, AFTER_TIME).map(ScheduleSpec::At);
    }
    let (amount, unit) = (expression_before(cursor, UNITS)?, cursor.expect_any(UNITS)?);
    if unit.ends_with("MICROSECOND") {
        return Err(Error::unsupported("MICROSECOND"));
    }
    let mut time =
        |keyword| cursor.take(keyword).then(|| expression_before(cursor, AFTER_TIME)).transpose();
    Ok(ScheduleSpec::Every { amount, unit, starts: time("STARTS")?, ends: time("ENDS")? })
}
