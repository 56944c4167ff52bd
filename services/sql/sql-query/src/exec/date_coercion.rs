//! Evaluates a conditional whose results are checked for [the function that reads it](DateReading).

use futures_util::future::BoxFuture;
use sql_types::{Context, DateReading, DateTime, Result, Type, Value};

use super::eval::Lazy;
use super::run::Run;
use crate::ir::{Expr, Op};
use crate::stack::with_stack;

struct Reader {
    reading: DateReading,
    has_refused: bool,
}

impl Reader {
    fn read(&mut self, expr: &Expr, value: Value, cx: &Context) -> Result<Value> {
        let was_null = value.is_null();
        let value = match expr.is_extreme_date() {
            true => self.reading.of_extreme(value, cx)?,
            false => self.reading.of_result(value, cx)?,
        };
        self.has_refused |= value.is_null() && !was_null;
        Ok(value)
    }

    /// The zero date or the empty text takes the place of a refused date if the type is NOT NULL.
    fn finish(self, value: Value, ty: &Type) -> Value {
        match value.is_null() && self.has_refused && !ty.nullable {
            true if self.reading == DateReading::Text => "".into(),
            true if ty.has_date() => ty.zero(),
            true => Value::DateTime(DateTime::default()),
            false => value,
        }
    }
}

impl Run<'_> {
    /// Evaluates an [`Op::ReadDate`] that does not wait.
    pub(super) fn compute_date(&mut self, mark: &Expr, reading: DateReading) -> Result<Value> {
        let mut reader = Reader { reading, has_refused: false };
        let value = self.compute_result(&mark.args[0], &mut reader)?;
        Ok(reader.finish(value, &mark.ty))
    }

    /// The same for one that waits.
    pub(super) async fn evaluate_date(
        &mut self,
        mark: &Expr,
        reading: DateReading,
    ) -> Result<Value> {
        let mut reader = Reader { reading, has_refused: false };
        let value = self.evaluate_result(&mark.args[0], &mut reader).await?;
        Ok(reader.finish(value, &mark.ty))
    }

    fn compute_result(&mut self, expr: &Expr, reader: &mut Reader) -> Result<Value> {
        if !expr.passes_dates() {
            let value = self.compute(expr)?;
            return reader.read(expr, value, self.cx);
        }
        let mut lazy = Lazy::default();
        loop {
            let arg = &expr.args[lazy.next];
            let value = match expr.is_result(lazy.next) {
                true => with_stack(|| self.compute_result(arg, reader))?,
                false => self.compute(arg)?,
            };
            if let Some(result) = self.pass_on(expr, value, &mut lazy)? {
                return Ok(result);
            }
        }
    }

    fn evaluate_result<'e>(
        &'e mut self,
        expr: &'e Expr,
        reader: &'e mut Reader,
    ) -> BoxFuture<'e, Result<Value>> {
        Box::pin(async move {
            if !expr.passes_dates() {
                let value = self.evaluate(expr).await?;
                return reader.read(expr, value, self.cx);
            }
            let mut lazy = Lazy::default();
            loop {
                let arg = &expr.args[lazy.next];
                let value = match expr.is_result(lazy.next) {
                    true if arg.waits => self.evaluate_result(arg, reader).await?,
                    true => self.compute_result(arg, reader)?,
                    false => self.evaluate(arg).await?,
                };
                if let Some(result) = self.pass_on(expr, value, &mut lazy)? {
                    return Ok(result);
                }
            }
        })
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
