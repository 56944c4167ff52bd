//! Runs stored functions and triggers within a statement, and lets the statements of a program
//! use its variables.

use super::interpreter;
use crate::access;
use crate::catalog::programs::StoredProgram;
use crate::results::Collected;
use crate::session::Session;
use crate::session::programs::{Entered, Frame};
use crate::syntax::program::Kind;
use crate::syntax::program::code::{Row, Source};
use futures_util::future::BoxFuture;
use sql_query::schema::Table;
use sql_query::{Program, Settings, StoredCall, Trigger, TriggerRows};
use sql_store::Transaction;
use sql_types::{Context, Error, Result, Type, Value};
use std::sync::Arc;

impl sql_query::Programs for Session {
    fn local(&self, path: &[&str]) -> Result<Option<(usize, Type)>> {
        let frame = self.programs.frame.as_ref().filter(|it| !it.is_hidden);
        let found = frame.and_then(|it| Some((it, it.code.find(it.visible, path)?)));
        found.map(|(frame, at)| Ok((at, type_of(frame, at)?.clone()))).transpose()
    }

    fn local_value(&self, local: usize) -> Value {
        self.programs.frame.as_ref().map_or(Value::Null, |frame| frame.values[local].clone())
    }

    fn set_local(&mut self, local: usize, value: Value, ty: &Type, cx: &Context) -> Result<()> {
        let frame = self.programs.frame.as_mut();
        let frame = frame.ok_or_else(|| Error::internal("no stored program runs"))?;
        let name = &frame.code.variables[local].name;
        let value = sql_query::store_local((value, ty), type_of(frame, local)?, name, cx);
        // As in MySQL, a handler finds the variable NULL.
        let value = value.or_else(|error| frame.put(local, Value::Null).and(Err(error)))?;
        frame.is_assigned[local] = true;
        frame.put(local, value)
    }

    fn triggers(&self, table: &Table) -> Vec<Trigger> {
        // An import copies the rows that the source's triggers have made.
        if table.temporary || self.tables.is_filling {
            return Vec::new();
        }
        let describe = |program: &Arc<StoredProgram>| {
            let (timing, event) = program.trigger().map(|it| (it.timing, it.event))?;
            Some(Trigger { program: Arc::<StoredProgram>::clone(program), timing, event })
        };
        self.catalog().programs.triggers_of(&table.name).iter().filter_map(describe).collect()
    }

    fn call_function<'a>(
        &'a mut self,
        call: &'a StoredCall,
        arguments: Vec<Value>,
        transaction: &'a Transaction,
        cx: &'a Context,
    ) -> BoxFuture<'a, Result<Value>> {
        Box::pin(async move {
            let program = definition(self, &call.program)?;
            let user = super::routine_user(self, &program, Some(call))?;
            let mut frame = super::frame(self, &program)?;
            arguments.into_iter().enumerate().try_for_each(|(at, value)| frame.put(at, value))?;
            self.engine().statistics.program_runs[Kind::Function as usize].add(1);
            let mut entered = Entered::new(self, (&program, frame), user, Some(transaction));
            let result = interpreter::run(&mut entered, cx, &mut Collected::default()).await;
            super::pass_conditions(entered.session, cx, result.is_err());
            let name = &program.name.name;
            result?.ok_or_else(|| Error::new(1321, format!("FUNCTION {name} ended without RETURN")))
        })
    }

    fn fire<'a>(
        &'a mut self,
        trigger: &'a Program,
        rows: TriggerRows<'a>,
        transaction: &'a Transaction,
        cx: &'a Context,
    ) -> BoxFuture<'a, Result<Vec<(usize, Value)>>> {
        Box::pin(async move {
            let program = definition(self, trigger)?;
            let (user, mut frame) =
                (super::definer(self, &program)?, super::frame(self, &program)?);
            let (reads, writes) = (frame.code.reads_row, frame.code.writes_row);
            let needed =
                [(access::TRIGGER, true), (access::SELECT, reads), (access::UPDATE, writes)];
            for (action, _) in needed.iter().filter(|(_, is_needed)| *is_needed) {
                if !user.may(action, &rows.table.name) {
                    user.require(action, &rows.table.name)?;
                }
            }
            let columns = fill_fields(&mut frame, rows)?;
            self.engine().statistics.program_runs[Kind::Trigger as usize].add(1);
            let mut entered = Entered::new(self, (&program, frame), Some(user), Some(transaction));
            entered.session.programs.tables_in_use.push(rows.table.id);
            // As in MySQL, the warnings of a trigger that succeeds are dropped.
            if let Err(error) = interpreter::run(&mut entered, cx, &mut Collected::default()).await
            {
                super::pass_conditions(entered.session, cx, true);
                return Err(error);
            }
            let Frame { values, is_assigned, .. } = entered.frame();
            let assigned = columns.into_iter().filter(|(variable, _)| is_assigned[*variable]);
            Ok(assigned.map(|(variable, column)| (column, values[variable].clone())).collect())
        })
    }

    fn pass_variables(&mut self, cx: &mut Context, settings: &mut Settings) -> bool {
        let (changed, new) = (std::mem::take(&mut self.programs.changed), &self.variables.settings);
        for &name in &changed {
            match name {
                "time_zone" => cx.zone = self.new_context().zone,
                "timestamp" => cx.now_micros = self.new_context().now_micros,
                "auto_increment_increment" => {
                    settings.auto_increment_increment = new.auto_increment_increment;
                }
                "auto_increment_offset" => {
                    settings.auto_increment_offset = new.auto_increment_offset
                }
                "cte_max_recursion_depth" => settings.recursion_depth_max = new.recursion_depth_max,
                "innodb_lock_wait_timeout" => settings.lock_wait = new.lock_wait,
                _ => {}
            }
        }
        changed.contains("time_zone")
    }
}

/// A replica's own run of a program could give other rows than the source's.
fn definition(session: &Session, program: &Program) -> Result<Arc<StoredProgram>> {
    let program = Arc::clone(program).downcast::<StoredProgram>();
    let program = program.map_err(|_| Error::internal("a plan has an unknown kind of program"))?;
    if session.replay.copies_rows {
        let (kind, name) = (program.kind().name().to_lowercase(), &program.name.name);
        return Err(Error::unsupported(format!(
            "statement events that run the {kind} {name}; set binlog_format=ROW on the source"
        )));
    }
    Ok(program)
}

/// Gives the variables of `NEW` and `OLD` their types and values. Returns each with its column.
fn fill_fields(frame: &mut Frame, rows: TriggerRows) -> Result<Vec<(usize, usize)>> {
    let (code, mut columns) = (Arc::clone(&frame.code), Vec::new());
    for &at in &code.fields {
        let variable = &code.variables[at];
        let row =
            if matches!(variable.source, Source::Field(Row::Old)) { rows.old } else { rows.new };
        if let Some((row, column)) = row.zip(rows.table.column_named(&variable.name)) {
            frame.types[at] = Some(rows.table.columns[column].ty.clone().with_nullable(true));
            frame.put(at, row[column].clone())?;
            columns.push((at, column));
        }
    }
    Ok(columns)
}

fn type_of(frame: &Frame, at: usize) -> Result<&Type> {
    let variable = &frame.code.variables[at];
    let place = if let Source::Field(row) = variable.source { row.name() } else { "field list" };
    frame.types[at].as_ref().ok_or_else(|| Error::unknown_column(&variable.name, place))
}
