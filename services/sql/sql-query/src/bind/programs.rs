//! The calls of stored functions, and the types of their results and of programs' variables.

use std::sync::Arc;

use sql_types::{Coercibility, Context, Error, Function, Kind, Level, Result, Type};

use super::assignment::stored_form;
use super::effects::Effects;
use super::privileges::Privileges;
use crate::ir::{Block, Expr, Op};
use crate::programs::StoredCall;
use crate::schema::TableName;
use crate::session::Privilege;

/// Binds a call of the stored function `name`, if the user may execute it.
pub(super) fn stored_call(
    name: &TableName,
    args: Vec<Expr>,
    privileges: &mut Privileges,
    effects: &mut Effects,
    cx: &Context,
) -> Result<Expr> {
    let shown = format!("{}.{}", name.database, name.name);
    let function = privileges.session("a stored function")?.stored_function(name);
    privileges.check(Privilege::Execute, name)?;
    let missing = || Error::new(1305, format!("FUNCTION {shown} does not exist"));
    let function = function.ok_or_else(missing)?;
    if function.parameters.len() != args.len() {
        let (expected, got) = (function.parameters.len(), args.len());
        let counts = format!("expected {expected}, got {got}");
        let message = format!("Incorrect number of arguments for FUNCTION {shown}; {counts}");
        return Err(Error::new(1318, message));
    }
    if Function::exists(&name.name) {
        cx.record(Level::Note, native_name(&name.name));
    }
    let args = args.into_iter().zip(function.parameters).map(|(arg, (parameter, ty))| {
        Expr::new(Op::Fit(parameter), vec![stored_form(arg, &ty)], ty)
    });
    let mut ty = computed(function.result);
    if ty.is_string() {
        ty.coercibility = Coercibility::Literal;
    }
    let volatile = !function.is_deterministic;
    effects.counts.volatile_stored += usize::from(volatile);
    effects.counts.stored += 1;
    let (invoker, authors) = (privileges.definer.clone(), privileges.authors.clone());
    let call = StoredCall { program: function.program, invoker, authors };
    Ok(Expr::with_volatility(Op::Stored(Arc::new(call)), args.collect(), ty, volatile))
}

/// Only a column lends its date or time type to a constant that it is compared with.
pub(super) fn computed(ty: Type) -> Type {
    if ty.is_temporal() { Type { coercibility: Coercibility::Numeric, ..ty } } else { ty }
}

/// Returns the type that MySQL gives a query's item, if that is not the type of its expression.
/// `is_column` says that a table or a view gets a column for it, and no client its value.
pub(crate) fn result_type(block: &Block, item: &Expr, is_column: bool) -> Option<Type> {
    let ty = &item.ty;
    let is_grouped = block.grouping.as_ref().is_some_and(|it| !it.keys.is_empty());
    let has_temporary_table = is_grouped || block.distinct || !block.windows.is_empty();
    match &item.op {
        Op::Call(name, _) if name == "year" && has_temporary_table && !is_column => {
            Some(Type { kind: Kind::Int, zerofill: false, ..ty.clone() })
        }
        Op::Stored(_) | Op::Local(_)
            if is_column && matches!(ty.kind, Kind::Char | Kind::Enum | Kind::Set) =>
        {
            Some(Type::varchar(ty.characters() as u32, ty.collation).with_nullable(true))
        }
        Op::Local(_) if is_column && ty.is_integer() => {
            Some(Type::bigint().with_unsigned(ty.unsigned).with_nullable(true))
        }
        Op::Stored(_) if ty.kind == Kind::Year => None,
        Op::Stored(_) | Op::Scalar(..) if !is_column && ty.zerofill && ty.kind != Kind::Decimal => {
            Some(Type { zerofill: false, ..ty.clone() })
        }
        _ => None,
    }
}

/// The note about a stored function that a built-in one hides.
pub fn native_name(name: &str) -> Error {
    Error::new(1585, format!("This function '{name}' has the same name as a native function"))
}
