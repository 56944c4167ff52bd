//! Whether a statement event is sure to have the same effect here as on the source.
//!
//! [`sql_query::narrow`] has the few shapes that are accepted.

use sql_engine::binlog::statements;
use sql_engine::session::Session;
pub use sql_engine::syntax::varying::{is_word, varying_part};
use sql_query::narrow::{Inputs, Shape};
use sql_query::schema::Table;
use sql_query::syntax::TokenWithSpan;
use sql_query::{Outcome, Plan, Statement};
use sql_replication::replica::{Trigger, Triggers};
use sql_types::{Context, Error, Result, Type, Value};

const ADVICE: &str = "set binlog_format=ROW on the source";
const ORDER: &str = "the order of a query's rows";

/// `variables` are the user variables that were logged with the statement.
pub fn shape(
    session: &Session,
    (statement, plan): (&Statement, &Plan),
    variables: &[(String, (Value, Type))],
    cx: &Context,
) -> Result<Shape> {
    refuse(plan.calls_functions().then(|| "a stored function".into()))?;
    let tables = &Vec::from_iter(plan.named_tables().map(|(table, _)| table));
    let database = session.database.as_deref();
    let inputs = Inputs { tables, database, variables, has_last_insert_id: true, cx };
    statement.narrow_shape(inputs)?.map_err(|reason| refusal(&reason))
}

/// Checks a statement that has run. `insert_id` is the first id that the source has generated.
pub fn check_outcome(
    shape: Shape,
    insert_id: Option<u64>,
    outcome: &Outcome,
    cx: &Context,
) -> Result<()> {
    refuse((shape.is_unordered && insert_id.is_some()).then(|| ORDER.into()))?;
    let lacks_id = outcome.generated_id.is_some() && insert_id.is_none();
    refuse(lacks_id.then(|| "an id that the source has not logged".into()))?;
    refuse(statements::unsafe_warning(shape, cx))
}

/// A statement event lacks what the source's triggers did, because a replica is to run its own.
pub fn check_triggers(
    tokens: &[TokenWithSpan],
    written: &[&Table],
    triggers: Triggers,
) -> Result<()> {
    if let Some(Table { name, .. }) = written.iter().find(|it| !triggers.are_shown(&it.name)) {
        return Err(Error::unsupported(format!(
            "statement events on {}.{}, whose triggers the source hides; grant TRIGGER to the \
             replica's user and run STOP REPLICA and START REPLICA, or set binlog_format=ROW",
            name.database, name.name
        )));
    }
    let fires = |Trigger { table, event, .. }: &&Trigger| {
        let is_replaced = is_word(&tokens[0], "REPLACE") && event != "UPDATE";
        written.iter().any(|it| it.name == *table)
            && (is_replaced || tokens.iter().any(|it| is_word(it, event)))
    };
    refuse(triggers.known.iter().find(fires).map(|Trigger { table, event, .. }| {
        format!("the source's {event} trigger on {}.{}", table.database, table.name)
    }))
}

pub fn refuse(reason: Option<String>) -> Result<()> {
    reason.map_or(Ok(()), |reason| Err(refusal(&reason)))
}

/// A statement that cannot be parsed or planned here needs the same advice as one that is refused.
pub fn advise(error: Error) -> Error {
    match error.code {
        1064 | 1235 | 1305 => Error::new(error.code, format!("{}; {ADVICE}", error.message)),
        _ => error,
    }
}

fn refusal(reason: &str) -> Error {
    Error::unsupported(format!("statement events that depend on {reason}; {ADVICE}"))
}
