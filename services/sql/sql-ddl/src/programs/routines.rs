//! CREATE, ALTER and DROP of procedures and functions.

use crate::operation::Operation;
use sql_engine::access::{self, Definer};
use sql_engine::catalog::Edit;
use sql_engine::catalog::programs::{self, Detail, Routine, StoredProgram};
use sql_engine::catalog::stored::Record;
use sql_engine::schema::programs::declared_type;
use sql_engine::session::Session;
use sql_engine::syntax::program::code::Op;
use sql_engine::syntax::program::{Characteristics, Kind, ProgramChange, RoutineSpec};
use sql_query::schema::TableName;
use sql_types::{Error, Function, Level, Result};
use std::sync::Arc;

pub async fn create(
    op: &mut Operation<'_>,
    change: &ProgramChange,
    name: TableName,
    spec: &RoutineSpec,
) -> Result<()> {
    let kind = change.header.kind;
    op.session.access().require_database(&access::CREATE_ROUTINE, &name.database)?;
    let returns = spec.code.instructions.iter().any(|it| matches!(it.op, Op::Return(_)));
    if kind == Kind::Function && !returns {
        let TableName { database, name } = &name;
        return Err(Error::new(1320, format!("No RETURN found in FUNCTION {database}.{name}")));
    }
    let mut edit = op.edit().await?;
    let collation = super::database_collation(op, &edit, &name)?;
    let parameters = spec
        .parameters
        .iter()
        .map(|it| Ok((it.name.clone(), it.mode, declared_type(&it.name, &it.ty, collation)?)));
    let routine = Routine {
        parameters: parameters.collect::<Result<_>>()?,
        parameter_text: spec.parameter_text.clone(),
        returns: spec.returns.as_ref().map(|ty| declared_type("", ty, collation)).transpose()?,
        is_deterministic: false,
        data_access: "CONTAINS SQL".into(),
        runs_as_invoker: false,
        needs_grants: false,
        kept_action: None,
    };
    let mut program =
        super::define(op, &edit, (change, name), (&spec.body, Detail::Routine(routine)))?;
    let needs_grants =
        is_for_another(op.session, &program.definer) || has_privileges(op.session, &program);
    if let Detail::Routine(routine) = &mut program.detail {
        routine.needs_grants = needs_grants;
    }
    super::check_code(&spec.code, &program)?;
    characterize(op, &mut program, &spec.characteristics)?;
    let name = &program.name.name;
    if edit.catalog().programs.get(kind, &program.name).is_some() && !change.header.replaces {
        let exists = Error::new(1304, format!("{} {name} already exists", kind.name()));
        return op.tolerate(change.is_conditional, exists);
    } else if kind == Kind::Function && Function::exists(name) {
        op.cx.record(Level::Note, sql_query::native_name(name));
    }
    let definer = program.definer.clone();
    edit.put(Record::Program(program))?;
    super::publish(op, edit, &definer).await
}

/// MySQL gives a routine's creator its privileges. A restore and a replica do not know who that
/// was, so they take the definer for it.
fn is_for_another(session: &Session, definer: &Definer) -> bool {
    !session.repeats_definitions() && !session.access().is_definer(definer)
}

/// MySQL adds nothing for a creator who has both privileges, so revoking those leaves it none.
fn has_privileges(session: &Session, program: &StoredProgram) -> bool {
    let routine = (program.kind().name(), &program.name);
    session.access().of_definer(&program.definer).is_some_and(|definer| {
        let needed = [access::EXECUTE, access::ALTER_ROUTINE];
        needed.iter().all(|action| definer.may_on_routine(action, routine, None))
    })
}

pub async fn alter(
    op: &mut Operation<'_>,
    kind: Kind,
    name: &TableName,
    given: &Characteristics,
) -> Result<()> {
    let mut edit = op.edit().await?;
    let found = find(op, &edit, kind, name)?.ok_or_else(|| programs::missing(kind, name))?;
    let mut program =
        StoredProgram { altered_micros: op.cx.now_micros, ..StoredProgram::clone(&found) };
    // Whoever may call it would get the definer's privileges.
    let takes_definer = given.runs_as_invoker == Some(false)
        && found.routine().is_some_and(|it| it.runs_as_invoker);
    if takes_definer && !op.session.access().is_definer(&program.definer) {
        op.session.access().require_on_server(&access::ANY_DEFINER)?;
    }
    if takes_definer {
        program.authors.extend(op.session.access().authors());
    }
    characterize(op, &mut program, given)?;
    edit.put(Record::Program(program))?;
    op.publish(edit).await
}

pub async fn drop(
    op: &mut Operation<'_>,
    kind: Kind,
    name: &TableName,
    if_exists: bool,
) -> Result<()> {
    let mut edit = op.edit().await?;
    let Some(found) = find(op, &edit, kind, name)? else {
        return op.tolerate(if_exists, programs::missing(kind, name));
    };
    super::remove(&mut edit, &found)?;
    op.publish(edit).await
}

/// A routine that the user may change.
fn find(
    op: &Operation,
    edit: &Edit,
    kind: Kind,
    name: &TableName,
) -> Result<Option<Arc<StoredProgram>>> {
    let found = edit.catalog().programs.get(kind, name);
    let (access, definer) =
        (op.session.access(), found.and_then(|it| it.owner(&access::ALTER_ROUTINE)));
    // A script drops what it is about to create, which its author may then drop anyway.
    if found.is_some()
        || !access.allows(&access::CREATE_ROUTINE, &access::database_resource(&name.database))
    {
        access.require_routine(&access::ALTER_ROUTINE, (kind.name(), name), definer)?;
    }
    Ok(found.cloned())
}

fn characterize(
    op: &Operation,
    program: &mut StoredProgram,
    given: &Characteristics,
) -> Result<()> {
    let Detail::Routine(routine) = &mut program.detail else { return Ok(()) };
    // MySQL takes an empty comment for none.
    if let Some(comment) = given.comment.as_ref().filter(|it| !it.is_empty()) {
        program.comment.clone_from(comment);
    }
    routine.is_deterministic = given.is_deterministic.unwrap_or(routine.is_deterministic);
    routine.runs_as_invoker = given.runs_as_invoker.unwrap_or(routine.runs_as_invoker);
    routine.data_access = given.data_access.unwrap_or(&routine.data_access).to_owned();
    let may_write = matches!(&*routine.data_access, "CONTAINS SQL" | "MODIFIES SQL DATA");
    let is_trusted = op.session.catalog().globals.contains_key("log_bin_trust_function_creators")
        || !op.session.variables.logs_changes
        || op.session.variables.is_restoring
        || op.session.access().caller().is_none();
    // A MySQL replica would stop at such a function.
    if routine.returns.is_some() && may_write && !routine.is_deterministic && !is_trusted {
        let message = "This function has none of DETERMINISTIC, NO SQL, or READS SQL DATA in its \
                       declaration and binary logging is enabled (you *might* want to use the less \
                       safe log_bin_trust_function_creators variable)";
        return Err(Error::new(1418, message));
    }
    Ok(())
}
