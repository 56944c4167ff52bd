//! Literals and parameters.

use sql_types::{Cast, Charset, Collation, Context, Error, Function, Kind, Result, Type, Value};

use super::typer::Typer;
use crate::indexed::has_offset;
use crate::ir::{Expr, Op};
use crate::syntax::tree as ast;
use crate::syntax::tree::Literal;
use crate::values::literal_value;

impl Typer<'_> {
    pub(super) fn constant(&self, value: Value) -> Expr {
        let value = match value {
            Value::Text(bytes) if self.origin.collation == Collation::Binary => {
                Value::Binary(bytes)
            }
            value => value,
        };
        let ty = Type::of(&value, self.origin.collation).with_nullable(value.is_null());
        Expr::constant(value, ty)
    }

    pub(super) fn literal(&mut self, literal: &Literal) -> Result<Expr> {
        if let Literal::Varying(at) = *literal {
            let value = self.literals.value(at).ok_or_else(|| Error::wrong_arguments("EXECUTE"))?;
            let constant = self.constant(value.clone());
            self.literals.note(at, &constant);
            return Ok(constant);
        }
        if let Literal::Parameter(at) = *literal {
            let ty = self.parameters.get(at);
            let ty = ty.ok_or_else(|| Error::syntax("a parameter (?) has no value"))?;
            return Ok(Expr::new(Op::Parameter(at), Vec::new(), ty.clone()));
        }
        if let Literal::Boolean(truth) = literal {
            return Ok(Expr::constant(Value::from(*truth), Type::boolean().not_null()));
        }
        Ok(self.constant(literal_value(literal)?))
    }

    /// Binds a string with an introducer, such as `_binary'…'`.
    pub(super) fn introduced(&self, charset: &str, literal: &Literal) -> Result<Expr> {
        let charset = Charset::from_name(charset)?;
        let bytes = literal_value(literal)?.to_bytes(self.cx);
        let value = match charset {
            Charset::Binary => Value::Binary(bytes),
            _ => charset.value(bytes),
        };
        let ty = Type::of(&value, charset.default_collation()).not_null();
        Ok(Expr::constant(value, ty))
    }

    /// Binds `DATE '…'`, `TIME '…'` or `TIMESTAMP '…'`.
    pub(super) fn temporal_literal(&mut self, literal: &ast::Temporal) -> Result<Expr> {
        let (kind, text) = (literal.kind, &*literal.text);
        if literal.is_escape && !has_form_of(kind, text) {
            return Ok(self.constant(Value::from(text)));
        }
        let digits = fraction_digits(kind, text);
        let (cast, name) = match kind {
            "date" => (Cast::Date, "DATE"),
            "time" => (Cast::Time(digits), "TIME"),
            _ => (Cast::DateTime(digits), "DATETIME"),
        };
        let mut strict = Context::new(self.cx.now_micros, 0);
        (strict.mode, strict.strict) = (self.cx.mode, true);
        // A definition can have an offset only if it was made in UTC.
        if !self.origin.is_definition() && !self.origin.in_view() && has_offset(&Value::from(text))
        {
            strict.zone = self.cx.zone.clone();
            self.effects.reads_variables = true;
        }
        let function = Function::cast(&Type::new(Kind::Text), cast, &strict)?;
        match function.call(&[Value::from(text)], &strict) {
            Ok(value) if !value.is_null() => Ok(Expr::constant(value, function.ty.not_null())),
            _ if literal.is_escape => Ok(self.constant(Value::from(text))),
            _ => Err(Error::new(1525, format!("Incorrect {name} value: '{text}'"))),
        }
    }
}

/// A dot may also separate the parts of a date or a time, so only one after the seconds counts.
fn fraction_digits(kind: &str, text: &str) -> u8 {
    let Some((before, fraction)) = text.rsplit_once('.') else { return 0 };
    let numbers = || before.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty());
    let is_packed = numbers().next().is_some_and(|first| first.len() > 4);
    match kind == "time" || is_packed || numbers().count() == 6 {
        true => fraction.bytes().take_while(u8::is_ascii_digit).count().min(6) as u8,
        false => 0,
    }
}

/// Returns whether `text` has the parts of a date, a time or a timestamp, and no others.
fn has_form_of(kind: &str, text: &str) -> bool {
    let numbers = || text.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty());
    let is_packed = numbers().next().is_some_and(|first| first.len() > 8);
    match kind {
        "date" => !is_packed && numbers().count() <= 3,
        "time" => !is_packed && !text.trim_start().trim_start_matches('-').contains(['-', '/']),
        _ => is_packed || numbers().count() > 3,
    }
}
