//! Runs stored programs.
//!
//! A procedure's statements run as a client's would, each with its own commit in autocommit mode.
//! Those of a function or a trigger are parts of the statement that has called it: they use its
//! transaction and its time, and are undone if it fails.

pub mod call;
pub mod conditions;
mod instructions;
mod interpreter;
mod within;

use crate::access::Access;
use crate::catalog::programs::{Detail, StoredProgram};
use crate::results::{Collected, Done, ResultSink};
use crate::session::Session;
use crate::session::programs::{Compiled, Entered, Frame};
use crate::syntax::program::code::Source;
use crate::syntax::program::conditions::Target;
use crate::syntax::program::{self, Kind, Purpose};
use crate::{query, schema};
use futures_util::future::BoxFuture;
use kit::resources::memory;
use sql_query::{Statement, StoredCall};
use sql_types::{Context, Error, Result, Type, Value};
use std::pin::pin;
use std::sync::Arc;

/// How many programs may run within each other.
const DEPTH_MAX: usize = 256;
/// How many compiled programs a session keeps, which is MySQL's `stored_program_cache`.
const COMPILED_MAX: usize = 256;
/// About what the code and the plans of a body take for each byte of its text.
const BYTES_PER_BYTE: usize = 64;

/// Runs the body of an event in a session of its own.
pub fn run_event<'a>(
    session: &'a mut Session,
    event: &'a Arc<StoredProgram>,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let (request, started) = (session.memory().request(), tokio::time::Instant::now());
        let (cx, text) = (session.new_context(), event.body.as_bytes());
        let text = crate::redaction::masked(&text[..text.len().min(crate::process::TEXT_MAX)]);
        session.process().attach(&request);
        session.process().begin(Some(&text), Some(&event.name.database));
        let run = async {
            let (user, frame) = (definer(session, event)?, frame(session, event)?);
            user.require_database(&crate::access::EVENT, &event.name.database)?;
            user.statement_time_max().into_iter().for_each(|time| session.process().limit(time));
            let mut entered = Entered::new(session, (event, frame), Some(user), None);
            interpreter::run(&mut entered, &cx, &mut Collected::discarding())
                .await
                .map(|_| Done::Rows)
        };
        let result = request.scope(pin!(run)).await;
        session.end(&cx, &text, started, result.as_ref(), false).await;
        session.note_changes();
        result.map(drop)
    })
}

/// A frame for one more run of a program, if that is within the limits on recursion.
fn frame(session: &mut Session, program: &Arc<StoredProgram>) -> Result<Frame> {
    check_depth(session, program)?;
    let (cache, address) = (&mut session.programs.compiled, Arc::as_ptr(program) as usize);
    if !cache.contains_key(&address) {
        if cache.len() >= COMPILED_MAX {
            cache.clear();
        }
        cache.insert(address, compile(program)?);
    }
    Ok(Frame::new(Arc::clone(&cache[&address].code), cache[&address].types.clone()))
}

fn check_depth(session: &Session, program: &StoredProgram) -> Result<()> {
    let stack = &session.programs.stack;
    let depth = stack.iter().filter(|it| it.name == program.name && it.kind() == program.kind());
    let depth = depth.count() as u64;
    if depth > 0 && program.kind() != Kind::Procedure {
        return Err(Error::new(1424, "Recursive stored functions and triggers are not allowed."));
    } else if depth > 0 && depth > session.variables.recursion_depth_max() {
        let (limit, name) = (session.variables.recursion_depth_max(), &program.name.name);
        let message = format!(
            "Recursive limit {limit} (as set by the max_sp_recursion_depth variable) was exceeded \
             for routine {name}"
        );
        return Err(Error::new(1456, message));
    } else if stack.len() >= DEPTH_MAX {
        let message = format!("More than {DEPTH_MAX} stored programs run within each other");
        return Err(Error::new(1436, message));
    }
    Ok(())
}

fn compile(stored: &Arc<StoredProgram>) -> Result<Compiled> {
    let _charge = memory::charge(BYTES_PER_BYTE * stored.body.len())?;
    let (purpose, parameters) = match &stored.detail {
        Detail::Routine(it) if it.returns.is_some() => (Purpose::Function, &*it.parameter_text),
        Detail::Routine(it) => (Purpose::Procedure, &*it.parameter_text),
        Detail::Trigger(it) => (Purpose::Trigger(it.timing, it.event), ""),
        Detail::Event(_) => (Purpose::Procedure, ""),
    };
    let code = program::compile(purpose, parameters, &stored.body, stored.sql_mode())?;
    let types = schema::programs::variable_types(&code, stored.database_collation)?;
    let (_program, plans) = (Arc::clone(stored), Default::default());
    Ok(Compiled { _program, code: Arc::new(code), types, plans, _charge })
}

/// The privileges of a program's definer. A definer who runs it keeps the roles that are active.
fn definer(session: &Session, program: &StoredProgram) -> Result<Access> {
    let found = session.access().of_definer(&program.definer);
    let mut user = found.ok_or_else(|| program.definer.missing())?;
    user.limit_to(&program.authors);
    if user.account_name() == session.access().account_name() && session.access().caller().is_some()
    {
        user.set_roles(session.access().roles().clone());
    }
    Ok(user)
}

/// The rights that a routine runs with, unless they are those of the session. Only a function has
/// a `call`.
fn routine_user(
    session: &Session,
    program: &StoredProgram,
    call: Option<&StoredCall>,
) -> Result<Option<Access>> {
    if program.routine().is_none_or(|it| it.runs_as_invoker) {
        let mut authors = program.authors.clone();
        authors.extend(call.iter().flat_map(|it| &it.authors).cloned());
        return Ok(session
            .access()
            .of_invoker(call.and_then(|it| it.invoker.as_deref()), &authors));
    }
    let user = definer(session, program)?;
    if program.owner(&crate::access::EXECUTE).is_none() {
        let routine = (program.kind().name(), &program.name);
        user.require_routine(&crate::access::EXECUTE, routine, None)?;
    }
    Ok(Some(user))
}

/// The value and the type of an expression. It leaves FOUND_ROWS() as it is. With `is_stored`,
/// strict mode applies as it does to the value for a column.
async fn evaluate(
    session: &mut Session,
    cx: &mut Context,
    (expression, plan): (&Statement, &mut Option<crate::session::CachedPlan>),
    parameters: &[Value],
    is_stored: bool,
) -> Result<(Value, Type)> {
    let (found_rows, mut result) =
        (session.diagnostics.found_rows, Collected::with_limit(usize::MAX));
    session.variables.settings.stores_result = is_stored;
    let done = Box::pin(query::run(session, cx, expression, plan, parameters, &mut result)).await;
    session.variables.settings.stores_result = false;
    done?;
    session.diagnostics.found_rows = found_rows;
    let value = result.rows.pop().and_then(|mut row| row.pop()).unwrap_or_default();
    Ok((value, result.columns.pop().map_or_else(Type::null, |column| column.ty)))
}

/// The variable of the running program that a statement may assign.
fn assignable(session: &Session, path: &[String]) -> Option<usize> {
    let frame = session.programs.frame.as_ref().filter(|it| !it.is_hidden)?;
    let variable = frame.code.find(frame.visible, &Vec::from_iter(path.iter().map(|it| &**it)))?;
    let trigger = session.programs.stack.last()?.trigger();
    match frame.code.variables[variable].source {
        Source::Field(program::code::Row::Old) => None,
        Source::Field(_) if trigger?.timing == sql_query::Timing::After => None,
        _ => Some(variable),
    }
}

/// Gives a value to a user variable, or to one of the running program.
fn assign(
    session: &mut Session,
    cx: &Context,
    to: &Target,
    (value, ty): (Value, &Type),
) -> Result<()> {
    match to {
        Target::User(name) => {
            let before = session.user_variables.get(name).map(|(_, ty)| ty);
            let (value, ty) = sql_query::variable_content(value, ty, before, cx)?;
            sql_query::Session::set_user_variable(session, name, value, ty);
            Ok(())
        }
        Target::Local(path) => {
            let undeclared = || program::undeclared(&path.join("."));
            let variable = assignable(session, path).ok_or_else(undeclared)?;
            sql_query::Programs::set_local(session, variable, value, ty, cx)
        }
        Target::Placeholder => Ok(()),
    }
}

/// Hands the conditions that a program has ended with to the statement that has run it. That
/// statement adds the error itself.
fn pass_conditions(session: &mut Session, cx: &Context, has_failed: bool) {
    let mut conditions = std::mem::take(&mut session.diagnostics.warnings);
    session.transactions.program_error =
        conditions.last().filter(|_| has_failed).map(|it| it.error.code);
    conditions.truncate(conditions.len().saturating_sub(has_failed.into()));
    conditions.into_iter().for_each(|it| cx.record(it.level, it.error));
}

/// Ends a result set of a procedure.
async fn end_result(
    session: &mut Session,
    sink: &mut dyn ResultSink,
    is_whole: bool,
) -> Result<()> {
    let warnings = session.diagnostics.reported;
    if sink.end_result(is_whole, warnings)? {
        session.process().interruptible(sink.flush()).await??;
    }
    Ok(())
}
