//! Follows the instructions of a body, and finds the handlers of the conditions that they raise.
//!
//! The session's warnings are the *current* diagnostics area. Each statement replaces them, and so
//! does each expression that is evaluated. A handler keeps a copy of those that it was started
//! with, which is the *stacked* area.

use super::conditions::Stacked;
use super::instructions::{Flow, Machine};
use crate::results::{Done, ResultSink};
use crate::session::Session;
use crate::session::programs::Entered;
use crate::syntax::program::code::{Code, Instruction, Op};
use sql_types::{Context, Error, Level, Result, Value, Warning};
use std::future::poll_fn;
use std::sync::Arc;

/// The work of one instruction, besides that of its expressions.
const INSTRUCTION_WORK: usize = 500;

/// A handler that runs.
struct Activation {
    /// The block that declares it.
    block: usize,
    /// Where it goes on, unless it leaves its block.
    resume: Option<usize>,
    stacked: Stacked,
    /// Whether the current diagnostics area is still the one that it was started with.
    has_old_area: bool,
}

/// Runs the program that the session has entered, and returns the result of a function. `outer`
/// belongs to the statement that runs the program.
pub async fn run(
    entered: &mut Entered<'_>,
    outer: &Context,
    sink: &mut dyn ResultSink,
) -> Result<Option<Value>> {
    let code = Arc::clone(&entered.frame().code);
    let session = &mut *entered.session;
    let address = session.programs.stack.last().map_or(0, |it| Arc::as_ptr(it) as usize);
    let enclosing = session.variables.settings.enclosing;
    let compiled = session.programs.compiled.get_mut(&address);
    let plans = compiled.and_then(|it| it.plans.remove(&enclosing)).unwrap_or_default();
    session.diagnostics.clear();
    let mut machine = Machine::new(&code, plans, outer);
    let result = {
        // Programs nest deeper than one stack allows.
        let mut work = Box::pin(follow(session, &mut machine, sink));
        poll_fn(|task| sql_query::with_stack(|| work.as_mut().poll(task))).await
    };
    if let Some(compiled) = session.programs.compiled.get_mut(&address) {
        compiled.plans.insert(enclosing, machine.plans);
    }
    result
}

async fn follow(
    session: &mut Session,
    machine: &mut Machine<'_>,
    sink: &mut dyn ResultSink,
) -> Result<Option<Value>> {
    let (code, mut at, mut active) = (machine.code, 0, Vec::<Activation>::new());
    // The value of a RETURN whose warning has started a handler. A later RETURN replaces it.
    let mut returned = None;
    while let Some(instruction) = code.instructions.get(at) {
        pause(session).await.inspect_err(|error| session.diagnostics.fail(error))?;
        match instruction.op {
            Op::Jump(to) => {
                at = to;
                continue;
            }
            Op::EndHandler => {
                at = end_handler(session, code, &mut active);
                continue;
            }
            _ => {}
        }
        let mut cx = machine.context(session);
        let stacked = active.last().map(|it| &it.stacked);
        let result = machine.step(session, &mut cx, (at, stacked), sink).await;
        let (has_warnings, keeps) = (cx.warning_count() > 0, keeps_area(instruction));
        record(session, &cx, instruction, &result).await;
        active.iter_mut().for_each(|it| it.has_old_area &= keeps && result.is_ok());

        let handler = match &result {
            Err(error) if is_fatal(session, error) => None,
            Ok(_) if keeps || !has_warnings => None,
            _ => activate(session, code, instruction, result.is_err()),
        };
        if matches!(instruction.op, Op::Run(..)) && (result.is_ok() || handler.is_some()) {
            let ended = super::end_result(session, sink, result.is_ok()).await;
            ended.inspect_err(|error| session.diagnostics.fail(error))?;
        }
        at = match (handler, result) {
            (Some((entry, activation)), result) => {
                if let Ok(Flow::Return(value)) = result {
                    returned = Some(value);
                }
                active.push(activation);
                entry
            }
            (None, Err(error)) => return Err(error),
            (None, Ok(Flow::Return(value))) => return Ok(Some(value)),
            (None, Ok(Flow::Jump(to))) => to,
            (None, Ok(Flow::Next | Flow::Done(_))) => at + 1,
        };
    }
    Ok(returned)
}

/// Lets other tasks run, and KILL end the program.
async fn pause(session: &mut Session) -> Result<()> {
    tokio::task::coop::consume_budget().await;
    sql_types::work::spend(INSTRUCTION_WORK)?;
    session.process().check()
}

fn keeps_area(instruction: &Instruction) -> bool {
    match &instruction.op {
        Op::Run(statement, _) => crate::execution::dispatch::reads_warnings(statement),
        op => matches!(op, Op::DeclareCursor(_)),
    }
}

/// Puts what an instruction has raised into the diagnostics area. Only statements count rows.
async fn record(session: &mut Session, cx: &Context, it: &Instruction, result: &Result<Flow>) {
    let (row_count, rows) = (session.diagnostics.row_count, Done::Rows);
    let done = result.as_ref().map(|flow| if let Flow::Done(done) = flow { done } else { &rows });
    session.diagnostics.end_statement(cx, done, keeps_area(it) && result.is_ok());
    if result.is_ok() && !matches!(it.op, Op::Run(..)) {
        session.diagnostics.row_count = row_count;
    }
    if session.transactions.nested.is_none() {
        session.clean_up(done).await;
    }
}

/// No handler runs after KILL, a lack of memory or a misplaced GET STACKED DIAGNOSTICS, or when a
/// deadlock or the timeout of a lock has ended an enclosing statement.
fn is_fatal(session: &Session, error: &Error) -> bool {
    let is_timeout = error.code == 1205 && error.signal.is_none();
    let ends_statement =
        (error.is_deadlock() || is_timeout) && session.transactions.nested.is_some();
    ends_statement
        || error.signal.is_none() && (error.is_interruption() || matches!(error.code, 3004 | 4081))
}

/// Starts the handler of the error, or else that of the last warning that has one. Returns where
/// it begins.
fn activate(
    session: &Session,
    code: &Code,
    instruction: &Instruction,
    has_failed: bool,
) -> Option<(usize, Activation)> {
    let area = &session.diagnostics.warnings;
    let candidates = area.iter().enumerate().rev().take(if has_failed { 1 } else { area.len() });
    let mut candidates = candidates.filter(|(_, it)| has_failed || it.level != Level::Error);
    let (handled, (block, handler)) =
        candidates.find_map(|(at, it)| Some((at, find_handler(code, instruction.block, it)?)))?;
    let handler = &code.blocks[block].handlers[handler];
    let row_count = session.diagnostics.row_count;
    let stacked = Stacked { conditions: area.clone(), handled, row_count };
    let resume = (!handler.exits).then_some(instruction.resume);
    Some((handler.entry, Activation { block, resume, stacked, has_old_area: true }))
}

/// The innermost block that has a handler for a condition, and its most specific one.
fn find_handler(code: &Code, innermost: Option<usize>, it: &Warning) -> Option<(usize, usize)> {
    std::iter::successors(innermost, |block| code.blocks[*block].parent).find_map(|block| {
        let handlers = code.blocks[block].handlers.iter().enumerate();
        let ranked = handlers.filter_map(|(at, handler)| {
            let ranks = handler.conditions.iter().filter_map(|own| own.rank(it.level, &it.error));
            Some((ranks.min()?, at))
        });
        Some((block, ranked.min()?.1))
    })
}

/// Returns where the program goes on.
fn end_handler(session: &mut Session, code: &Code, active: &mut Vec<Activation>) -> usize {
    let ended = active.pop().expect("only an activation leads into a handler");
    if ended.has_old_area {
        session.diagnostics.clear();
    }
    ended.resume.unwrap_or_else(|| {
        // The condition may have come from the handler of an inner block, which ends too.
        let inner =
            |block| std::iter::successors(Some(block), |at: &usize| code.blocks[*at].parent);
        while active.pop_if(|it| inner(it.block).any(|block| block == ended.block)).is_some() {}
        code.blocks[ended.block].end
    })
}
