//! User variables and system variables.
//!
//! As in MySQL, a user variable has the type that it had when the statement was planned, though the
//! statement may assign it a value of another type. Each operation reads the current value in the
//! type in which it computes. So after `SET @s = 0`, the sum in `@s := @s + amount` keeps its
//! cents, while a bare `@s` is an integer. A variable that was never set takes its type from the
//! operands beside it, and is a binary string only as a column of a result.

use sql_types::{Coercibility, Collation, Context, Kind, Result, Type};

use super::coercion::text_arguments;
use super::expression::without_labels;
use super::{Effects, parameter_type};
use crate::ir::{CacheId, Expr, Op, is_changing_number};
use crate::session::{Session, VariableScope};
use crate::values::variable_type;

impl Effects {
    pub(super) fn user_variable(
        &mut self,
        name: &str,
        session: &dyn Session,
        cx: &Context,
    ) -> Expr {
        let name = name.to_lowercase();
        let stored = session.user_variable(&name).map(|(_, ty)| ty);
        let text = Type { collation: cx.collation, ..Type::new(Kind::MediumText) };
        let ty = match (&stored, self.assigned.get(&name)) {
            // MySQL creates the variable as a string, which also holds the fractions that follow.
            (None, Some(assigned)) if assigned.is_integer() => text,
            (Some(ty), _) | (None, Some(ty)) => variable_type(ty),
            (None, None) => Type { coercibility: Coercibility::Null, ..text },
        };
        self.reads_variables = true;
        let volatile = self.assigns;
        self.counts.volatile_built_in += usize::from(volatile);
        Expr::with_volatility(Op::UserVariable(name), Vec::new(), ty, volatile)
    }

    pub(super) fn assignment(&mut self, name: &str, value: Expr) -> Expr {
        // The result has the type that the variable gets.
        let value = match &value.ty {
            ty if ty.is_temporal() || matches!(ty.kind, Kind::Float | Kind::Bit) => {
                let ty = variable_type(ty).with_nullable(ty.nullable);
                value.converted(&ty)
            }
            _ => without_labels(value),
        };
        let (name, ty) = (name.to_lowercase(), value.ty.clone());
        self.assigned.insert(name.clone(), ty.clone());
        self.counts.volatile_built_in += 1;
        Expr::new(Op::Assign(name), vec![value], ty)
    }

    pub(super) fn system_variable(
        &mut self,
        path: &[String],
        session: &mut dyn Session,
    ) -> Result<Expr> {
        let path: Vec<String> = path.iter().map(|part| part.to_lowercase()).collect();
        let (scope, name) = match &path[..] {
            [scope, name] if scope == "global" => (VariableScope::Global, name.clone()),
            [scope, name] if scope == "session" || scope == "local" => {
                (VariableScope::Session, name.clone())
            }
            _ => (VariableScope::Default, path.join(".")),
        };
        self.reads_variables = true;
        let value = session.system_variable(scope, &name)?;
        let mut ty = parameter_type(&value, Collation::Utf8mb3GeneralCi);
        if ty.is_string() {
            ty.coercibility = Coercibility::System;
        }
        if self.calls_functions() && scope != VariableScope::Global && !value.is_null() {
            return Ok(Expr::new(Op::SystemVariable(name, CacheId::new()), Vec::new(), ty));
        }
        Ok(Expr::constant(value, ty))
    }
}

/// Gives the variables that were never set the type of the first other operand that has one.
pub(super) fn infer_unset<'e>(operands: impl IntoIterator<Item = &'e mut Expr>, cx: &Context) {
    let (unset, others): (Vec<_>, Vec<_>) = operands.into_iter().partition(|it| is_unset(it));
    let ty = match others.iter().map(|it| &it.ty).find(|ty| ty.kind != Kind::Null) {
        _ if unset.is_empty() => return,
        Some(other) if other.is_numeric() => variable_type(other),
        other => {
            let string = other.filter(|ty| ty.is_string());
            let collation = string.map_or(cx.collation, |ty| ty.collation);
            let coercibility = Coercibility::Literal;
            Type { collation, coercibility, ..Type::new(Kind::MediumText) }
        }
    };
    unset.into_iter().for_each(|variable| *variable = variable.typed(&ty));
}

/// Does the same for the arguments of a call, most of which take such a variable as a string.
pub(super) fn infer_unset_arguments(name: &str, args: &mut [Expr], cx: &Context) {
    match name {
        _ if !args.iter().any(is_unset) => {}
        "charset" | "collation" | "coercibility" => {
            args[0] = args[0].typed(&variable_type(&Type::null()));
        }
        "greatest" | "least" | "nullif" => infer_unset(args, cx),
        _ => infer_unset(args.iter_mut().filter(|it| it.ty.is_string()), cx),
    }
}

fn is_unset(expr: &Expr) -> bool {
    matches!(expr.op, Op::UserVariable(_)) && expr.ty.coercibility == Coercibility::Null
}

/// The type that a client gets for a variable that was never set.
pub(crate) fn sent_type(item: &Expr) -> Option<Type> {
    is_unset(item).then(|| variable_type(&Type::null()))
}

/// Makes the variables among the arguments of a call deliver what the call computes with.
pub(super) fn read_for_call(name: &str, result: &Type, args: Vec<Expr>) -> Vec<Expr> {
    let any = |test: fn(&Type) -> bool| args.iter().any(|arg| test(&arg.ty));
    let domain = match result.kind {
        _ if !args.iter().any(is_changing_number) => return args,
        Kind::Decimal | Kind::Double => result.clone(),
        _ if let Some(positions) = text_arguments(name) => {
            let read = |(at, arg): (usize, Expr)| match positions.contains(&at) {
                true => arg.read_as_text(),
                false => arg,
            };
            return args.into_iter().enumerate().map(read).collect();
        }
        _ if name == "format" => Type::decimal(65, 0),
        _ if !result.boolean && name != "div" => return args,
        _ if any(|ty| ty.is_real() || ty.is_string()) => Type::double(),
        _ if any(|ty| ty.kind == Kind::Decimal) => Type::decimal(65, 0),
        _ => return args,
    };
    args.into_iter().map(|arg| arg.read_as(&domain)).collect()
}
