//! Keeps a user variable that the statement assigns from being rounded to the type that it had.

use sql_types::{Collation, Kind, Type};

use super::{Expr, Op};

/// Returns whether `expr` is a numeric variable that may change while the statement runs, or an IF
/// or CASE of integers that may choose one.
pub(crate) fn is_changing_number(expr: &Expr) -> bool {
    match &expr.op {
        _ if !expr.volatile => false,
        Op::UserVariable(_) => expr.ty.is_numeric(),
        Op::Case if expr.ty.is_integer() => {
            let mut args = expr.args.iter().enumerate();
            args.any(|(at, arg)| expr.is_result(at) && is_changing_number(unconverted(arg)))
        }
        _ => false,
    }
}

fn unconverted(result: &Expr) -> &Expr {
    match (&result.op, &result.args[..]) {
        (Op::Convert, [own]) => own,
        _ => result,
    }
}

impl Expr {
    /// Keeps a variable from being rounded to its own type on its way to the type `ty`.
    pub fn read_as(self, ty: &Type) -> Expr {
        match ty.kind {
            _ if !is_changing_number(&self) => self,
            Kind::Decimal if self.ty.is_integer() => self.typed(&Type::decimal(65, 0)),
            Kind::Double => self.typed(&Type::double()),
            _ => self,
        }
    }

    /// Keeps a string that the statement has assigned from becoming a number on its way to text.
    pub fn read_as_text(self) -> Expr {
        let text = Type { collation: Collation::DEFAULT, ..Type::new(Kind::MediumText) };
        match &self.op {
            _ if !is_changing_number(&self) => self,
            Op::UserVariable(name) if self.ty.is_integer() => {
                Expr::with_volatility(Op::IntegerVariableText(name.clone()), Vec::new(), text, true)
            }
            _ => self.typed(&text),
        }
    }

    pub fn typed(&self, ty: &Type) -> Expr {
        if let Op::Case = self.op {
            let retyped = |(at, arg): (usize, &Expr)| match unconverted(arg) {
                _ if !self.is_result(at) => arg.clone(),
                own if is_changing_number(own) => own.typed(ty),
                _ => arg.clone().converted(ty),
            };
            let args = self.args.iter().enumerate().map(retyped).collect();
            return Expr::new(Op::Case, args, ty.clone());
        }
        Expr::with_volatility(self.op.clone(), Vec::new(), ty.clone(), self.volatile)
    }
}
