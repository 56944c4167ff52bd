//! Runs the statements about the binlog's length and its readers.

use super::survey::{Reader, State, Survey, Who};
use sql_engine::engine::Engine;
use sql_engine::listing::{Listing, row};
use sql_engine::query;
use sql_engine::session::Session;
use sql_query::store_error;
use sql_replication::source::{Position, replicas};
use sql_types::{Context, Error, Level, Result, Value};
use std::time::Duration;

/// Deletes the transactions that have committed before the time that an expression gives.
pub async fn purge_before(session: &mut Session, cx: &Context, expression: &[u8]) -> Result<()> {
    let mut own = session.new_context();
    let (value, _) = query::evaluate(session, &mut own, expression).await?;
    let Some(local) = value.to_datetime(&own)?.filter(|it| it.month > 0 && it.day > 0) else {
        let shown = if value == Value::Null { "NULL".into() } else { value.to_text(&own) };
        return Err(Error::new(1525, format!("Incorrect DATETIME value: '{shown:.128}'")));
    };
    let (micros, engine) = (own.zone.to_utc(local).unix_micros(), session.engine());
    // NOW() has whole seconds, and means everything.
    let first = if micros / 1_000_000 >= own.now_micros / 1_000_000 {
        u64::MAX
    } else {
        let time = Duration::from_micros(micros.max(0).unsigned_abs());
        engine.store.find_in_feed(|it| it.is_since(time)).await.map_err(store_error)?.sequence
    };
    purge(engine, cx, first).await
}

/// Deletes the transactions before one, with a warning for each reader that has not read them.
pub async fn purge(engine: &Engine, cx: &Context, first: u64) -> Result<()> {
    // A purge must work on full disks, so a survey that fails costs only the warnings.
    let survey = Survey::take_if_used(engine).await.ok().flatten();
    engine.store.trim_feed(first).await.map_err(store_error)?;
    for who in survey.iter().flat_map(|it| it.losers(first)) {
        let message = format!("The purge has dropped transactions that {who} has not read");
        tracing::warn!("{message}");
        cx.record(Level::Warning, Error::new(1105, message));
    }
    Ok(())
}

/// The answer to SHOW BINLOG READERS.
pub async fn readers(engine: &Engine) -> Result<Listing> {
    let survey = Survey::take_if_used(engine).await?;
    let rows = survey.iter().flat_map(|it| it.readers.iter().map(|reader| describe(it, reader)));
    let headings = "Kind,Name,Host,State,Risk_Percent:uint,Next_Transaction:uint,File,\
                    Position:uint,Bytes_Behind:uint,Seconds_Behind:uint,Seconds_Since_Seen:uint";
    Ok(Listing::with(headings, rows.collect()))
}

/// Forgets a replica.
pub async fn drop_reader(engine: &Engine, server_id: u64) -> Result<()> {
    let db = engine.store.database();
    match replicas::list(db).await?.iter().find(|it| u64::from(it.server_id) == server_id) {
        Some(record) => replicas::forget(db, record.server_id).await,
        None => Err(Error::new(
            1210,
            format!("No replica has the server id {server_id}; SHOW BINLOG READERS lists them"),
        )),
    }
}

fn describe(survey: &Survey, reader: &Reader) -> Vec<Value> {
    let Reader { who, next, place } = reader;
    let replica = if let Who::Replica(record) = who { Some(record) } else { None };
    let position = place.map(|it| Position::of(it.offset));
    let state = match survey.state(reader) {
        State::Safe => "ok",
        State::AtRisk => "at risk",
        State::Lost => "lost",
    };
    row![
        who.kind(),
        who.name(),
        replica.map(|it| it.host.clone()),
        state,
        survey.risk_percent(reader),
        *next,
        position.map(Position::file_name),
        position.map(|it| it.offset),
        place.map(|it| survey.extent.bytes_from(&it)),
        place.map(|it| survey.age(&it).as_secs()),
        replica.map(|it| survey.now.saturating_sub(it.seen).as_secs()),
    ]
}
