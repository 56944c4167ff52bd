//! The types of a stored program's variables, and the statement that creates the program.

use crate::access::Definer;
use crate::catalog::programs::{Detail, Event, Routine, StoredProgram};
use crate::syntax::column::TypeSpec;
use crate::syntax::program::code::{Code, Source};
use crate::syntax::program::event::Status;
use crate::syntax::program::{event_name, timing_name};
use crate::text::{quote_name, quote_string};
use sql_types::{Collation, Context, Result, SqlMode, Type, Value};

/// The type of a variable, a parameter or a result in a database with this default collation.
pub fn declared_type(name: &str, ty: &TypeSpec, collation: Collation) -> Result<Type> {
    if let Some(class) = ty.geometry {
        return Ok(Type::geometry(class));
    }
    Type::declare(name, ty.declaration(collation)?).map(|ty| ty.with_nullable(true))
}

/// The types of the variables that have a declared one.
pub fn variable_types(code: &Code, collation: Collation) -> Result<Vec<Option<Type>>> {
    let types = code.variables.iter().map(|variable| match &variable.source {
        Source::Declared(ty) => declared_type(&variable.name, ty, collation).map(Some),
        Source::Case | Source::Field(_) => Ok(None),
    });
    types.collect()
}

/// What SHOW CREATE prints. It is written for the program's own `sql_mode`.
pub fn create_statement(program: &StoredProgram) -> String {
    let (mode, comment, body) = (program.sql_mode(), &program.comment, &program.body);
    let (kind, name) = (program.kind().name(), identifier(&program.name.name, mode));
    let middle = match &program.detail {
        Detail::Routine(routine) => signature(routine, comment, mode),
        Detail::Event(event) => event_clauses(event, comment, mode),
        Detail::Trigger(it) => {
            let (timing, event) = (timing_name(it.timing), event_name(it.event));
            format!(" {timing} {event} ON {} FOR EACH ROW ", identifier(&it.table, mode))
        }
    };
    format!("CREATE {} {kind} {name}{middle}{body}", definer_clause(&program.definer, mode))
}

/// The DEFINER clause, as SHOW CREATE writes it.
pub fn definer_clause(Definer { user, host }: &Definer, mode: SqlMode) -> String {
    format!("DEFINER={}@{}", identifier(user, mode), identifier(host, mode))
}

fn signature(routine: &Routine, comment: &str, mode: SqlMode) -> String {
    let mut text = format!("({})", routine.parameter_text);
    if let Some(ty) = &routine.returns {
        text += &format!(" RETURNS {}", ty.sql());
        if ty.is_text() {
            text += &format!(" CHARSET {}", ty.collation.charset().name());
        }
        if ty.is_text() && ty.collation != ty.collation.charset().default_collation() {
            text += &format!(" COLLATE {}", ty.collation.name());
        }
    }
    let lines = [
        (routine.data_access != "CONTAINS SQL", routine.data_access.clone()),
        (routine.is_deterministic, "DETERMINISTIC".into()),
        (routine.runs_as_invoker, "SQL SECURITY INVOKER".into()),
        (!comment.is_empty(), format!("COMMENT {}", string(comment, mode))),
    ];
    let shown = lines.iter().filter(|(is_shown, _)| *is_shown);
    shown.fold(text + "\n", |text, (_, line)| text + "    " + line + "\n")
}

/// What follows ON SCHEDULE, with times in the event's zone.
pub fn schedule_text(event: &Event) -> String {
    let time = |seconds| Value::DateTime(event.local(seconds)).to_text(&Context::default());
    let (starts, ends) = (time(event.schedule.starts), event.schedule.ends.map(time));
    let schedule = match &event.schedule.interval {
        None => format!("AT '{starts}'"),
        Some(it) => format!("EVERY {} {} STARTS '{starts}'", it.amount(), it.unit),
    };
    let ends = ends.map(|ends| format!(" ENDS '{ends}'")).unwrap_or_default();
    format!("{schedule}{ends}")
}

fn event_clauses(event: &Event, comment: &str, mode: SqlMode) -> String {
    let schedule = schedule_text(event);
    let not = if event.is_preserved { "" } else { "NOT " };
    let status = match event.status {
        Status::Enabled => "ENABLE",
        Status::Disabled => "DISABLE",
        Status::ReplicaSideDisabled => "DISABLE ON REPLICA",
    };
    let comment = Some(comment).filter(|it| !it.is_empty());
    let comment = comment.map(|it| format!(" COMMENT {}", string(it, mode))).unwrap_or_default();
    format!(" ON SCHEDULE {schedule} ON COMPLETION {not}PRESERVE {status}{comment} DO ")
}

fn identifier(name: &str, mode: SqlMode) -> String {
    match mode.has(SqlMode::ANSI_QUOTES) {
        true => format!("\"{}\"", name.replace('"', "\"\"")),
        false => quote_name(name),
    }
}

fn string(text: &str, mode: SqlMode) -> String {
    match mode.has(SqlMode::NO_BACKSLASH_ESCAPES) {
        true => format!("'{}'", text.replace('\'', "''")),
        false => quote_string(text),
    }
}
