//! Runs one instruction of a body.

use super::conditions::{self, Stacked};
use crate::binlog::gtids;
use crate::commands::Counter;
use crate::execution::{count, dispatch};
use crate::query;
use crate::results::{Done, Presentation, ResultSink};
use crate::session::memory::COPIES_OF_WRITES;
use crate::session::programs::{Frame, Plans};
use crate::session::{Prepared, Session};
use crate::syntax::Statement;
use crate::syntax::definition::Definition;
use crate::syntax::program::code::{Code, Op, Source};
use crate::syntax::program::{Kind, check_within_statement};
use futures_util::future::BoxFuture;
use kit::resources::memory::Charge;
use sql_query::{Programs, ResultColumn, RowSink};
use sql_types::{Context, Error, Result, Type, Value};
use std::collections::{BTreeMap, VecDeque};

/// One run of a body.
pub struct Machine<'a> {
    pub code: &'a Code,
    pub plans: Plans,
    /// Of the statement that runs the program.
    outer: &'a Context,
    /// Those that are open.
    cursors: BTreeMap<usize, Rows>,
}

/// What follows an instruction.
pub enum Flow {
    Next,
    /// The same after a statement.
    Done(Done),
    Jump(usize),
    Return(Value),
}

/// The rows that a cursor has yet to fetch. OPEN reads them all, as in MySQL.
#[derive(Default)]
struct Rows {
    types: Vec<Type>,
    rows: VecDeque<Vec<Value>>,
    charge: Charge,
}

impl<'a> Machine<'a> {
    pub fn new(code: &'a Code, plans: Plans, outer: &'a Context) -> Machine<'a> {
        Machine { code, plans, outer, cursors: BTreeMap::new() }
    }

    /// The context of the next instruction. Time stands still within one statement.
    pub fn context(&self, session: &Session) -> Context {
        let mut cx = session.new_context();
        // SET NAMES in a body does not change its literals.
        cx.collation = session.programs.stack.last().map_or(cx.collation, |it| it.collation);
        let has_set_time = session.programs.replaced.contains_key("timestamp");
        if session.transactions.nested.is_some() && !has_set_time {
            cx.now_micros = self.outer.now_micros;
        }
        cx
    }

    /// `stacked` belongs to the handler that runs, if one does.
    pub async fn step(
        &mut self,
        session: &mut Session,
        cx: &mut Context,
        (at, stacked): (usize, Option<&Stacked>),
        sink: &mut dyn ResultSink,
    ) -> Result<Flow> {
        let instruction = &self.code.instructions[at];
        (frame(session).visible, frame(session).is_hidden) = (instruction.visible, false);
        match &instruction.op {
            Op::Run(statement, text) => {
                let run = self.statement(session, cx, (at, stacked), (statement, text), sink);
                return Box::pin(run).await.map(Flow::Done);
            }
            Op::Assign(variable, None) => frame(session).put(*variable, Value::Null)?,
            Op::Assign(variable, Some(expression)) => {
                session.transactions.begin_parts();
                let is_operand = matches!(self.code.variables[*variable].source, Source::Case);
                let is_strict = self.outer.strict || !is_operand;
                let value = self.evaluate(session, cx, (at, expression), is_strict).await;
                let assigned = value.and_then(|it| self.assign(session, cx, *variable, it));
                let assigned = session.transactions.end_parts(assigned).await;
                // As in MySQL, a handler finds the variable NULL.
                assigned
                    .or_else(|error| frame(session).put(*variable, Value::Null).and(Err(error)))?;
            }
            Op::JumpUnless(condition, to) => {
                // As in MySQL, a condition is as strict as the statement that runs the program.
                let is_strict = self.outer.strict && !instruction.compares_operand;
                let (value, ty) = self.evaluate(session, cx, (at, condition), is_strict).await?;
                cx.strict = is_strict && cx.mode.is_strict() && !ty.is_blob();
                if value.truth(cx)? != Some(true) {
                    return Ok(Flow::Jump(*to));
                }
            }
            Op::CaseNotFound => return Err(Error::new(1339, "Case not found for CASE statement")),
            Op::Return(expression) => {
                let value = self.evaluate(session, cx, (at, expression), true).await?;
                return result(session, cx, value).map(Flow::Return);
            }
            Op::DeclareCursor(cursor) => drop(self.cursors.remove(cursor)),
            Op::Open(cursor) => Box::pin(self.open(session, cx, at, *cursor)).await?,
            Op::Fetch(cursor, variables) => self.fetch(session, cx, *cursor, variables)?,
            Op::Close(cursor) => drop(self.cursors.remove(cursor).ok_or_else(not_open)?),
            Op::Jump(_) | Op::EndHandler => unreachable!("the interpreter follows these"),
        }
        Ok(Flow::Next)
    }

    /// Evaluates the expression of an instruction. With `is_strict`, strict mode applies to it.
    async fn evaluate(
        &mut self,
        session: &mut Session,
        cx: &mut Context,
        (at, expression): (usize, &sql_query::Statement),
        is_strict: bool,
    ) -> Result<(Value, Type)> {
        let plan = self.plans.cached.entry(at).or_default();
        super::evaluate(session, cx, (expression, plan), &[], is_strict).await
    }

    fn assign(
        &mut self,
        session: &mut Session,
        cx: &mut Context,
        variable: usize,
        (value, ty): (Value, Type),
    ) -> Result<()> {
        if !matches!(self.code.variables[variable].source, Source::Case) {
            cx.strict = cx.mode.is_strict();
            return session.set_local(variable, value, &ty, cx);
        }
        // An ENUM or a SET is compared as its text.
        let (value, ty) = match value {
            Value::Enum(_, label) => {
                let text = Type::varchar(ty.characters() as u32, ty.collation);
                (Value::Text(label), Type { coercibility: ty.coercibility, ..text })
            }
            value => (value, ty),
        };
        if self.plans.operands.insert(variable, ty.clone()).is_some_and(|before| before != ty) {
            self.plans.cached.clear();
        }
        frame(session).types[variable] = Some(ty);
        frame(session).put(variable, value)
    }

    async fn statement(
        &mut self,
        session: &mut Session,
        cx: &mut Context,
        (at, stacked): (usize, Option<&Stacked>),
        (statement, text): (&Statement, &[u8]),
        sink: &mut dyn ResultSink,
    ) -> Result<Done> {
        let within = session.transactions.nested.as_ref().map(|it| it.txn.clone());
        let charged = session.programs.written.as_ref().map_or(0, Charge::bytes);
        let written = within.as_ref().map_or(0, |txn| txn.kept_bytes());
        let variable_bytes = session.user_variables.bytes();
        if within.is_some() {
            let mut kinds = session.programs.stack.iter().rev().map(|it| it.kind());
            let kind = kinds.find(|kind| *kind != Kind::Procedure).unwrap_or(Kind::Function);
            check_within_statement(statement, kind)?;
        } else {
            session.locks.check_before(statement).await?;
        }
        gtids::forget(session);
        count(session, statement, text);
        frame(session).is_hidden = match statement {
            Statement::Definition(Definition::CreateTable(_) | Definition::Program(_)) => false,
            Statement::Definition(_) | Statement::Execute { .. } | Statement::Maintain(..) => true,
            _ => false,
        };
        if matches!(statement, Statement::Execute { .. }) {
            cx.collation = session.new_context().collation;
        }
        // A replica must read the text as it was read here, also after SET sql_mode in the body.
        if let (Statement::Definition(_), Some(program)) =
            (statement, session.programs.stack.last())
        {
            cx.mode = Prepared::with_syntax_of(program.sql_mode(), cx.mode);
        }
        cx.strict = self.outer.strict && matches!(statement, Statement::Call(_));
        let result = match statement {
            Statement::Query(query) => {
                let plan = self.plans.cached.entry(at).or_default();
                query::run(session, cx, query, plan, &[], sink).await
            }
            Statement::Signal(signal) => conditions::signal(session, cx, signal, stacked).await,
            Statement::Diagnostics(get) => conditions::get(session, cx, get, stacked).await,
            _ => dispatch::run(session, cx, statement, text, sink).await,
        };
        match within {
            Some(txn) => {
                let due = charged + COPIES_OF_WRITES * txn.kept_bytes().saturating_sub(written);
                let due = (due + session.user_variables.bytes()).saturating_sub(variable_bytes);
                let charge = session.programs.written.get_or_insert_default();
                charge.shrink(charge.bytes().saturating_sub(due));
                charge.grow(due.saturating_sub(charge.bytes()))?;
            }
            None => session.keep_memory().await?,
        }
        result
    }

    async fn open(
        &mut self,
        session: &mut Session,
        cx: &mut Context,
        at: usize,
        cursor: usize,
    ) -> Result<()> {
        if self.cursors.contains_key(&cursor) {
            return Err(Error::new(1325, "Cursor is already open"));
        }
        let (declared, mut rows) = (&self.code.cursors[cursor], Rows::default());
        frame(session).visible = declared.visible;
        session.count(Counter::SELECT, 1);
        let plan = self.plans.cached.entry(at).or_default();
        query::run(session, cx, &declared.query, plan, &[], &mut rows).await?;
        self.cursors.insert(cursor, rows);
        Ok(())
    }

    fn fetch(
        &mut self,
        session: &mut Session,
        cx: &mut Context,
        cursor: usize,
        into: &[usize],
    ) -> Result<()> {
        let Rows { types, rows, charge } = self.cursors.get_mut(&cursor).ok_or_else(not_open)?;
        if types.len() != into.len() {
            return Err(Error::new(1328, "Incorrect number of FETCH variables"));
        }
        let no_data = || Error::new(1329, "No data - zero rows fetched, selected, or processed");
        let row = rows.pop_front().ok_or_else(no_data)?;
        charge.shrink(row_bytes(&row));
        cx.strict = cx.mode.is_strict();
        let mut values = into.iter().zip(row).zip(&*types);
        values.try_for_each(|((variable, value), ty)| session.set_local(*variable, value, ty, cx))
    }
}

impl ResultSink for Rows {
    fn begin(&mut self, columns: &[ResultColumn], _: Presentation) {
        self.types = columns.iter().map(|column| column.ty.clone()).collect();
    }
}

impl RowSink for Rows {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        self.charge.grow(row_bytes(row))?;
        self.rows.push_back(row.to_vec());
        Ok(false)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// Converts the value of RETURN to the type of the running function.
fn result(session: &Session, cx: &mut Context, (value, ty): (Value, Type)) -> Result<Value> {
    let function = session.programs.stack.last();
    let declared = function.and_then(|it| Some((&it.name.name, it.routine()?.returns.as_ref()?)));
    let (name, to) = declared.ok_or_else(|| Error::internal("RETURN outside of a function"))?;
    cx.strict = cx.mode.is_strict();
    sql_query::store_local((value, &ty), to, &format!("{name}()"), cx)
}

fn frame(session: &mut Session) -> &mut Frame {
    session.programs.frame.as_mut().expect("a program has its frame")
}

fn row_bytes(row: &[Value]) -> usize {
    size_of::<Vec<Value>>() + row.iter().map(Value::size).sum::<usize>()
}

fn not_open() -> Error {
    Error::new(1326, "Cursor is not open")
}
