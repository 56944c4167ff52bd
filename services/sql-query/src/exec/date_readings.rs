//! Evaluates a conditional whose results are checked for [the function that reads it](DateReading).

use futures_util::future::BoxFuture;
use sql_types::{DateReading, Result, Value};

use super::Run;
use super::eval::Lazy;
use crate::bind::with_stack;
use crate::expr::{Expr, Op};

impl Run<'_> {
    /// Evaluates an expression that does not wait.
    pub(super) fn compute_date(&mut self, expr: &Expr, reading: DateReading) -> Result<Value> {
        if !expr.passes_dates() {
            let value = self.compute(expr)?;
            return self.read_result(expr, value, reading);
        }
        let mut lazy = Lazy::default();
        loop {
            let arg = &expr.args[lazy.next];
            let value = match expr.is_result(lazy.next) {
                true => with_stack(|| self.compute_date(arg, reading))?,
                false => self.compute(arg)?,
            };
            if let Some(result) = self.pass_on(expr, value, &mut lazy)? {
                return Ok(result);
            }
        }
    }

    /// The same for any expression.
    pub(super) fn evaluate_date<'e>(
        &'e mut self,
        expr: &'e Expr,
        reading: DateReading,
    ) -> BoxFuture<'e, Result<Value>> {
        Box::pin(async move {
            if !expr.passes_dates() {
                let value = self.evaluate(expr).await?;
                return self.read_result(expr, value, reading);
            }
            let mut lazy = Lazy::default();
            loop {
                let arg = &expr.args[lazy.next];
                let value = match expr.is_result(lazy.next) {
                    true if arg.waits => self.evaluate_date(arg, reading).await?,
                    true => self.compute_date(arg, reading)?,
                    false => self.evaluate(arg).await?,
                };
                if let Some(result) = self.pass_on(expr, value, &mut lazy)? {
                    return Ok(result);
                }
            }
        })
    }

    fn read_result(&self, expr: &Expr, value: Value, reading: DateReading) -> Result<Value> {
        match expr.is_extreme_date() {
            true => reading.of_extreme(value, self.cx),
            false => reading.of_result(value, self.cx),
        }
    }

    fn pass_on(&mut self, expr: &Expr, value: Value, lazy: &mut Lazy) -> Result<Option<Value>> {
        match expr.op {
            Op::Case | Op::Coalesce => lazy.take(expr, value, self.cx),
            // Its text would not be read as a date again.
            _ if expr.ty.is_string() && value.is_irregular_date() => Ok(Some(value)),
            _ => self.apply(expr, &[value]).map(Some),
        }
    }
}
