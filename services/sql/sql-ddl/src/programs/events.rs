//! CREATE EVENT, ALTER EVENT and DROP EVENT.

use crate::operation::Operation;
use sql_engine::catalog::Edit;
use sql_engine::catalog::programs::{self, Detail, Event, Interval, Schedule, StoredProgram};
use sql_engine::catalog::stored::{Key, Record};
use sql_engine::syntax::program::event::{EventClauses, ScheduleSpec, Status};
use sql_engine::syntax::program::{Kind, ProgramChange};
use sql_engine::{access, query, schema};
use sql_query::schema::TableName;
use sql_types::{Error, Level, Result, Value};

/// The longest interval in seconds, which is also MySQL's, and in months.
const SECONDS_MAX: i64 = 1_000_000_000;
const MONTHS_MAX: i64 = 12_000;
const IS_PAST: &str = "Event execution time is in the past";

pub async fn create(
    op: &mut Operation<'_>,
    change: &ProgramChange,
    name: TableName,
    clauses: &EventClauses,
) -> Result<()> {
    op.session.access().require_database(&access::EVENT, &name.database)?;
    let (Some(schedule), Some(body)) = (&clauses.schedule, &clauses.body) else {
        return Err(Error::internal("a new event lacks its schedule or its body"));
    };
    let (schedule, originator) = (evaluate(op, schedule).await?, originator(op).await?);
    let mut edit = op.edit().await?;
    let event = Event {
        id: edit.catalog().generation,
        schedule,
        time_zone: op.cx.zone.to_string(),
        status: Status::Enabled,
        is_preserved: false,
        originator,
        enabled_micros: None,
    };
    let mut program = super::define(op, &edit, (change, name), (body, Detail::Event(event)))?;
    match edit.catalog().programs.get(Kind::Event, &program.name).cloned() {
        Some(old) if change.header.replaces => super::remove(&mut edit, &old)?,
        Some(old) => return op.tolerate(change.is_conditional, exists(&old.name)),
        None => {}
    }
    if !apply(op, &mut program, clauses) {
        let message = format!(
            "{IS_PAST} and ON COMPLETION NOT PRESERVE is set. The event was dropped immediately \
             after creation."
        );
        return op.tolerate(true, Error::new(1588, message));
    }
    store(op, edit, program, clauses).await
}

pub async fn alter(
    op: &mut Operation<'_>,
    change: &ProgramChange,
    name: &TableName,
    clauses: &EventClauses,
) -> Result<()> {
    let new_name = clauses.new_name.as_ref().map(|it| op.session.resolve(it)).transpose()?;
    for name in [name].into_iter().chain(&new_name) {
        op.session.access().require_database(&access::EVENT, &name.database)?;
    }
    let schedule = match &clauses.schedule {
        Some(schedule) => Some(evaluate(op, schedule).await?),
        None => None,
    };
    let originator = originator(op).await?;
    let mut edit = op.edit().await?;
    let old = edit.catalog().programs.get(Kind::Event, name).cloned();
    let old = old.ok_or_else(|| programs::missing(Kind::Event, name))?;
    if let Some(taken) =
        new_name.as_ref().and_then(|it| edit.catalog().programs.get(Kind::Event, it))
    {
        let is_same = taken.key() == old.key();
        return Err(if is_same {
            Error::new(1551, "Same old and new event name")
        } else {
            exists(&taken.name)
        });
    }
    let mut detail = old.detail.clone();
    if let Detail::Event(event) = &mut detail {
        event.originator = originator;
        let stays_due = event.status == Status::Enabled && schedule.is_none();
        event.enabled_micros =
            stays_due.then(|| event.enabled_micros.unwrap_or(old.altered_micros));
        if let Some(schedule) = schedule {
            (event.schedule, event.time_zone) = (schedule, op.cx.zone.to_string());
        }
    }
    let (name, body) =
        (new_name.unwrap_or(old.name.clone()), clauses.body.as_ref().unwrap_or(&old.body));
    let mut program = super::define(op, &edit, (change, name), (body, detail))?;
    (program.created_micros, program.comment) = (old.created_micros, old.comment.clone());
    if clauses.body.is_none() {
        (program.mode, program.client, program.collation) = (old.mode, old.client, old.collation);
        program.database_collation = old.database_collation;
        // An administrator who enables an event becomes its definer, and may not have read it.
        program.authors.extend(old.authors.iter().cloned());
    }
    if !apply(op, &mut program, clauses) {
        let message = format!(
            "{IS_PAST} and ON COMPLETION NOT PRESERVE is set. The event was not changed. Specify a \
             time in the future."
        );
        return Err(Error::new(1589, message));
    }
    edit.remove(Key::Program(old.key()))?;
    store(op, edit, program, clauses).await
}

pub async fn drop(op: &mut Operation<'_>, name: &TableName, if_exists: bool) -> Result<()> {
    op.session.access().require_database(&access::EVENT, &name.database)?;
    let mut edit = op.edit().await?;
    match edit.catalog().programs.get(Kind::Event, name).cloned() {
        Some(found) => super::remove(&mut edit, &found)?,
        None if if_exists => {
            return op
                .tolerate(true, Error::new(1305, format!("Event {} does not exist", name.name)));
        }
        None => return Err(programs::missing(Kind::Event, name)),
    }
    op.publish(edit).await
}

/// Drops or disables an event whose schedule has ended, unless it has been changed since.
pub async fn complete(op: &mut Operation<'_>, ended: &StoredProgram) -> Result<()> {
    let mut edit = op.edit().await?;
    let found = edit.catalog().programs.get(Kind::Event, &ended.name);
    let version = |it: &StoredProgram| (it.altered_micros, it.event().map(|it| it.id));
    if found.is_none_or(|it| version(it) != version(ended)) {
        return Ok(());
    }
    let mut program = ended.clone();
    if let Detail::Event(event @ Event { is_preserved: true, .. }) = &mut program.detail {
        event.status = Status::Disabled;
        edit.put(Record::Program(program))?;
        return edit.commit().await;
    }
    super::remove(&mut edit, ended)?;
    let name = sql_engine::text::quote_names([&*ended.name.database, &*ended.name.name], ".");
    op.publish_text(edit, format!("DROP EVENT IF EXISTS {name}").as_bytes()).await
}

/// Applies the plain clauses. Returns false if the event would be over and dropped at once.
fn apply(op: &Operation, program: &mut StoredProgram, clauses: &EventClauses) -> bool {
    clauses.comment.iter().for_each(|comment| program.comment.clone_from(comment));
    let Detail::Event(event) = &mut program.detail else { return true };
    event.is_preserved = clauses.is_preserved.unwrap_or(event.is_preserved);
    event.status = clauses.status.unwrap_or(event.status);
    // The node's own sessions apply a source's binlog, or import from it.
    if op.session.replay.copies_rows {
        // A promotion enables what the replica holds back, so that must be only what the source runs.
        event.status = match (event.status, clauses.status) {
            _ if op.session.engine().events.are_frozen => event.status,
            (Status::Enabled, _) => Status::ReplicaSideDisabled,
            (_, Some(Status::ReplicaSideDisabled)) => Status::Disabled,
            (status, _) => status,
        };
        return true;
    }
    let Schedule { starts, ends, interval } = &event.schedule;
    let last = if interval.is_some() { ends.unwrap_or(i64::MAX) } else { *starts };
    if clauses.schedule.is_none() || last >= op.cx.now_micros / 1_000_000 {
        return true;
    } else if event.is_preserved && event.status == Status::Enabled {
        event.status = Status::Disabled;
        op.cx.record(Level::Note, Error::new(1544, format!("{IS_PAST}. Event has been disabled")));
    }
    event.is_preserved
}

async fn store(
    op: &mut Operation<'_>,
    mut edit: Edit,
    program: StoredProgram,
    clauses: &EventClauses,
) -> Result<()> {
    let definer = program.definer.clone();
    let schedule =
        program.event().filter(|_| clauses.schedule.is_some()).map(schema::programs::schedule_text);
    op.session.engine().events.mark().await?;
    edit.put(Record::Program(program))?;
    super::publish_with(op, edit, &definer, schedule).await?;
    op.session.engine().events.task.announce().await;
    Ok(())
}

async fn originator(op: &Operation<'_>) -> Result<u32> {
    Ok(op.session.engine().identity().await?.server_id)
}

async fn evaluate(op: &mut Operation<'_>, spec: &ScheduleSpec) -> Result<Schedule> {
    let (amount, unit, starts, ends) = match spec {
        ScheduleSpec::Every { amount, unit, starts, ends } => (amount, *unit, starts, ends),
        ScheduleSpec::At(at) => {
            return Ok(Schedule { starts: time(op, at, "AT").await?, ends: None, interval: None });
        }
    };
    let (counted, most) = match Interval::counts_months(unit) {
        true => ("MONTH", MONTHS_MAX),
        false => ("SECOND", SECONDS_MAX),
    };
    let start = "TIMESTAMP '2000-01-01 00:00:00'";
    let before = format!("TIMESTAMPDIFF({counted}, {start}, {start} + INTERVAL (");
    let length = [before.as_bytes(), amount, format!(") {unit})").as_bytes()].concat();
    let length = query::evaluate(op.session, op.cx, &length).await?.0.to_i64(op.cx)?;
    if !(1..=most).contains(&length) {
        return Err(Error::new(1542, "INTERVAL is either not positive or too big"));
    }
    let interval = Some(Interval { unit: unit.into(), length });
    let mut schedule = Schedule { starts: op.cx.now_micros / 1_000_000, ends: None, interval };
    if let Some(starts) = starts {
        schedule.starts = time(op, starts, "STARTS").await?;
    }
    if let Some(ends) = ends {
        schedule.ends = Some(time(op, ends, "ENDS").await?);
    }
    match schedule.ends.is_some_and(|ends| ends <= schedule.starts) {
        true => Err(Error::new(1543, "ENDS is either invalid or before STARTS")),
        false => Ok(schedule),
    }
}

/// The value of a clause, in seconds since the Unix epoch.
async fn time(op: &mut Operation<'_>, text: &[u8], clause: &str) -> Result<i64> {
    let (value, _) = query::evaluate(op.session, op.cx, text).await?;
    let local =
        value.to_datetime(op.cx)?.filter(|it| it.month > 0 && it.day > 0 && it.year >= 1970);
    let shown = || if value == Value::Null { "NULL".into() } else { value.to_text(op.cx) };
    let wrong = || Error::new(1525, format!("Incorrect {clause} value: '{:.128}'", shown()));
    Ok(op.cx.zone.to_utc(local.ok_or_else(wrong)?).unix_micros() / 1_000_000)
}

fn exists(name: &TableName) -> Error {
    Error::new(1537, format!("Event '{}' already exists", name.name))
}
