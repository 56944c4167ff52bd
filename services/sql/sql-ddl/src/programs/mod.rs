//! CREATE, ALTER and DROP of stored programs.

pub mod events;
mod routines;
pub mod triggers;

use super::operation::Operation;
use sql_engine::access::Definer;
use sql_engine::catalog::Edit;
use sql_engine::catalog::programs::{Detail, StoredProgram};
use sql_engine::catalog::stored::Key;
use sql_engine::syntax::Statement;
use sql_engine::syntax::cursor::Cursor;
use sql_engine::syntax::program::code::{Code, Op};
use sql_engine::syntax::program::{self, Action, Kind, ProgramChange};
use sql_engine::syntax::set::Assignment;
use sql_engine::{access, schema, variables};
use sql_query::schema::TableName;
use sql_query::syntax::tokenize;
use sql_types::{Collation, Error, Level, Result};

pub async fn change(op: &mut Operation<'_>, change: &ProgramChange) -> Result<()> {
    let (kind, name) = (change.header.kind, op.session.resolve(&change.name));
    if change.header.replaces && !is_replicated(op) {
        return Err(Error::syntax(format!("drop the {} instead of using OR REPLACE", kind.name())));
    }
    match &change.action {
        Action::CreateRoutine(spec) => routines::create(op, change, name?, spec).await,
        Action::AlterRoutine(given) => routines::alter(op, kind, &name?, given).await,
        Action::CreateTrigger(spec) => triggers::create(op, change, name?, spec).await,
        Action::CreateEvent(clauses) => events::create(op, change, name?, clauses).await,
        Action::AlterEvent(clauses) => events::alter(op, change, &name?, clauses).await,
        Action::Drop => match kind {
            Kind::Trigger => triggers::drop(op, &name?, change.is_conditional).await,
            Kind::Event => events::drop(op, &name?, change.is_conditional).await,
            _ => routines::drop(op, kind, &name?, change.is_conditional).await,
        },
    }
}

/// Removes the programs of a database that is dropped.
pub fn drop_all(edit: &mut Edit, database: &str) -> Result<()> {
    let all = Vec::from_iter(edit.catalog().programs.in_database(database).cloned());
    all.iter().try_for_each(|program| remove(edit, program))
}

fn remove(edit: &mut Edit, program: &StoredProgram) -> Result<()> {
    if let Some(event) = program.event() {
        let key = sql_engine::catalog::stored::last_run_key(event.id);
        edit.transaction().delete(key).map_err(sql_query::store_error)?;
    }
    edit.remove(Key::Program(program.key()))
}

fn is_replicated(op: &Operation) -> bool {
    op.session.replay.is_replicated()
}

/// A new program with the settings of the session.
fn define(
    op: &Operation,
    edit: &Edit,
    (change, name): (&ProgramChange, TableName),
    (body, detail): (&str, Detail),
) -> Result<StoredProgram> {
    if name.name.is_empty() || name.name.ends_with(' ') {
        return Err(Error::new(1458, format!("Incorrect routine name '{}'", name.name)));
    }
    super::replica_safety::replayable::check_name(op, edit.catalog(), change, &name)?;
    Ok(StoredProgram {
        database_collation: database_collation(op, edit, &name)?,
        name,
        definer: definer(op, change)?,
        authors: op.session.authors()?,
        mode: op.cx.mode.0,
        client: op.session.variables.dialect().client,
        collation: op.cx.collation,
        body: body.to_owned(),
        comment: String::new(),
        created_micros: op.cx.now_micros,
        altered_micros: op.cx.now_micros,
        detail,
    })
}

/// The default collation of a new program's variables.
fn database_collation(op: &Operation, edit: &Edit, name: &TableName) -> Result<Collation> {
    let current = edit.catalog().collation_of(&name.database)?;
    Ok(op.session.replay.database_collation.unwrap_or(current))
}

/// Only an administrator may name another user.
fn definer(op: &Operation, change: &ProgramChange) -> Result<Definer> {
    let (access, named) = (op.session.access(), change.header.definer.as_ref());
    let Some(user) = named.and_then(|it| it.name.clone()) else {
        return Ok(access.as_definer());
    };
    let host = named.and_then(|it| it.host.clone()).unwrap_or_else(|| "%".into());
    let definer = Definer { user, host };
    if !access.is_definer(&definer) {
        access.require_on_server(&access::ANY_DEFINER)?;
    } else if !access.may_on_server(&access::ANY_DEFINER) {
        // Another host must not come to mean an account that is created later.
        return Ok(access.as_definer());
    }
    if access.of_definer(&definer).is_none() {
        op.cx.record(Level::Note, definer.missing());
    }
    Ok(definer)
}

/// Checks what compiling a body could not: its types, and the system variables that it sets.
fn check_code(code: &Code, program: &StoredProgram) -> Result<()> {
    schema::programs::variable_types(code, program.database_collation)?;
    for instruction in &code.instructions {
        if let Op::Run(statement, _) = &instruction.op
            && let Statement::Set(assignments) = &**statement
            && let [Assignment::System(_, name, _)] = &assignments[..]
        {
            variables::definitions::find(name)?;
        }
    }
    Ok(())
}

/// Commits the edit. The logged statement names the definer, who would otherwise be the applier of
/// a replica.
async fn publish(op: &mut Operation<'_>, edit: Edit, definer: &Definer) -> Result<()> {
    publish_with(op, edit, definer, None).await
}

/// The same with the evaluated schedule in place of the one that the statement has. A replica lacks
/// the variables that its expressions may use.
async fn publish_with(
    op: &mut Operation<'_>,
    edit: Edit,
    definer: &Definer,
    schedule: Option<String>,
) -> Result<()> {
    let tokens = tokenize(op.text, op.cx.mode)?;
    let mut cursor = Cursor::new(op.text, &tokens);
    let header = program::header(&mut cursor)?;
    let header = header.ok_or_else(|| Error::internal("the statement defines no program"))?;
    let (mut start, mut head) = (cursor.clone(), String::new());
    if let Some(schedule) = schedule {
        while !cursor.is_done() && !cursor.take("ON SCHEDULE") {
            cursor.advance();
        }
        head = format!("{} {schedule} ", program::text::between(&start, &cursor, false)?);
        program::event::schedule(&mut cursor)?;
        start = cursor.clone();
    }
    while !cursor.is_done() {
        cursor.advance();
    }
    let (verb, kind) = (header.verb, header.kind.name());
    let definer = schema::programs::definer_clause(definer, op.cx.mode);
    let rest = program::text::between(&start, &cursor, false)?;
    let text = format!("{verb} {definer} {kind} {head}{rest}");
    op.publish_text(edit, text.trim_end().as_bytes()).await
}
