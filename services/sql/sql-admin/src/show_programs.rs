//! SHOW CREATE, SHOW … STATUS, SHOW TRIGGERS and SHOW EVENTS for stored programs.

use crate::information_schema::programs::{self, is_visible, shows_body};
use sql_engine::access;
use sql_engine::catalog::programs::missing;
use sql_engine::listing::{Listing, Row, row};
use sql_engine::schema::programs::create_statement;
use sql_engine::session::Session;
use sql_engine::syntax::cursor::Name;
use sql_engine::syntax::program::Kind;
use sql_query::schema::Authors;
use sql_types::{Collation, Error, Result, Value};
use std::sync::Arc;

const SETTINGS: &str = "character_set_client,collation_connection,Database Collation";

/// The programs of a kind. Triggers and events are those of one database.
pub async fn list(session: &Session, kind: Kind, database: Option<&str>) -> Result<Listing> {
    let catalog = session.catalog();
    let (mut rows, headings, positions): (_, _, &[usize]) = match kind {
        Kind::Trigger => (
            programs::triggers(session, catalog),
            "Trigger,Event,Table:name,Statement:text,Timing,Created:instant,sql_mode,Definer",
            &[2, 3, 6, 9, 11, 16, 17, 18, 19, 20, 21],
        ),
        Kind::Event => (
            programs::events(session, catalog).await?,
            "Db:name,Name,Definer,Time zone,Type,Execute at:time,Interval value,Interval field,\
             Starts:time,Ends:time,Status,Originator:uint",
            &[1, 2, 3, 4, 7, 8, 9, 10, 12, 13, 14, 20, 21, 22, 23],
        ),
        _ => (
            programs::routines(session, catalog),
            "Db:name,Name,Type,Language,Definer,Modified:time,Created:time,Security_type,\
             Comment:text",
            &[2, 3, 4, 17, 27, 24, 23, 22, 26, 28, 29, 30],
        ),
    };
    match database {
        Some(database) => rows.retain(|row| row[1].as_str() == Some(database)),
        None => rows.retain(|row| row[4].as_str() == Some(kind.name())),
    }
    Ok(Listing::picked(&format!("{headings},{SETTINGS}"), positions, &rows))
}

/// The column that LIKE is about.
pub fn filtered_column(kind: Kind) -> usize {
    if kind == Kind::Trigger { 2 } else { 1 }
}

pub fn definition(session: &Session, kind: Kind, name: &Name) -> Result<Listing> {
    let (name, access) = (session.resolve(name)?, session.access());
    if kind == Kind::Event {
        access.require_database(&access::EVENT, &name.database)?;
    }
    let found = session.catalog().programs.get(kind, &name).filter(|it| is_visible(access, it));
    let program = found.ok_or_else(|| match kind {
        Kind::Trigger | Kind::Event => missing(kind, &name),
        _ => Error::new(1305, format!("{} {} does not exist", kind.name(), name.name)),
    })?;
    let mut row = row![&*program.name.name, program.sql_mode().to_string()];
    row.extend(program.event().map(|event| Value::from(&*event.time_zone)));
    let place = row.len();
    row.push(shows_body(access, program).then(|| create_statement(program)).into());
    row.extend(programs::settings(program));
    row.extend(program.trigger().map(|_| programs::time(session, program.created_micros, 2)));
    let (start, end) = match kind {
        Kind::Procedure => ("Procedure,sql_mode,Create Procedure", ""),
        Kind::Function => ("Function,sql_mode,Create Function", ""),
        Kind::Trigger => ("Trigger,sql_mode,SQL Original Statement", ",Created:instant"),
        Kind::Event => ("Event,sql_mode,time_zone,Create Event", ""),
    };
    let headings = format!("{start}:text,{SETTINGS}{end}");
    let mut listing = with_authors(session, (&headings, row), &program.authors);
    // A dump asks for the text unconverted, and loads it in the character set of its author.
    let client = Some(program.client).filter(|it| *it != Collation::Binary);
    Arc::make_mut(&mut listing.table).columns[place].ty.collation = client.unwrap_or_default();
    Ok(listing)
}

/// The result of SHOW CREATE for a view or a program. A restore gets the authors in a last column,
/// in the form that `underpin_authors` takes.
pub fn with_authors(
    session: &Session,
    (headings, mut row): (&str, Row),
    authors: &Authors,
) -> Listing {
    if !session.variables.is_restoring {
        return Listing::with(headings, vec![row]);
    }
    row.push(serde_json::json!(authors).to_string().into());
    Listing::with(&format!("{headings},Authors:text"), vec![row])
}
