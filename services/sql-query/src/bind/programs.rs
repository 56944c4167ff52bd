//! Binds the variables of stored programs, and calls of stored functions.

use super::Binder;
use super::assignment::stored_form;
use super::select::undeclared;
use crate::ir::{Block, Expr, Op};
use crate::programs::StoredCall;
use crate::schema::TableName;
use crate::session::Privilege;
use std::sync::Arc;

use sql_types::{Coercibility, Error, Function, Kind, Level, Result, Type};

impl Binder<'_> {
    /// Returns the variable that a name means. It hides any column, but a view sees none.
    pub(super) fn local(&mut self, path: &[&str]) -> Result<Option<Expr>> {
        Ok(self
            .find_local(path)?
            .map(|(at, ty)| Expr::new(Op::Local(at), Vec::new(), computed(ty))))
    }

    /// Returns the number and the type of the variable that INTO or LIMIT names.
    pub(crate) fn declared_local(&mut self, name: &str) -> Result<(usize, Type)> {
        self.find_local(&[name])?.ok_or_else(|| undeclared(name))
    }

    pub(super) fn find_local(&mut self, path: &[&str]) -> Result<Option<(usize, Type)>> {
        let session = self.privileges.session.as_deref_mut().filter(|_| !self.origin.in_view);
        session.and_then(|it| it.programs()).map_or(Ok(None), |programs| programs.local(path))
    }

    /// Binds a call that has no database, and whose name no built-in function has.
    pub(super) fn unknown_call(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        self.stored_call((None, name), args).map_err(|error| {
            // It may be one of MySQL's functions that are missing here.
            let built_in = Function::resolve(name, &[], self.cx).err().filter(|it| it.code == 1235);
            built_in.filter(|_| matches!(error.code, 1046 | 1305 | 1370)).unwrap_or(error)
        })
    }

    /// Binds a call of a stored function, which is in the default database unless one is given.
    pub(super) fn stored_call(
        &mut self,
        (database, name): (Option<&str>, &str),
        args: Vec<Expr>,
    ) -> Result<Expr> {
        self.privileges.session("a stored function")?;
        if let (Some(edits), None) = (&mut self.edits, database) {
            edits.bare_functions.insert(name.to_lowercase());
        }
        let database =
            database.or(self.origin.database.as_deref()).ok_or_else(Error::no_database)?;
        let name = TableName { database: database.to_owned(), name: name.to_owned() };
        let shown = format!("{}.{}", name.database, name.name);
        let function = self.privileges.session("a stored function")?.stored_function(&name);
        self.privileges.check(Privilege::Execute, &name)?;
        let missing = || Error::new(1305, format!("FUNCTION {shown} does not exist"));
        let function = function.ok_or_else(missing)?;
        if function.parameters.len() != args.len() {
            let (expected, got) = (function.parameters.len(), args.len());
            let counts = format!("expected {expected}, got {got}");
            let message = format!("Incorrect number of arguments for FUNCTION {shown}; {counts}");
            return Err(Error::new(1318, message));
        }
        if Function::exists(&name.name) {
            self.cx.record(Level::Note, native_name(&name.name));
        }
        let args = args.into_iter().zip(function.parameters).map(|(arg, (parameter, ty))| {
            Expr::new(Op::Fit(parameter), vec![stored_form(arg, &ty)], ty)
        });
        let mut ty = computed(function.result);
        if ty.is_string() {
            ty.coercibility = Coercibility::Literal;
        }
        let volatile = !function.is_deterministic;
        self.bindings.volatile_count += usize::from(volatile);
        self.bindings.volatile_stored_count += usize::from(volatile);
        self.bindings.stored_count += 1;
        self.bindings.usage.calls_functions = true;
        let (invoker, authors) = (self.privileges.definer.clone(), self.privileges.authors.clone());
        let call = StoredCall { program: function.program, invoker, authors };
        Ok(Expr::with_volatility(Op::Stored(Arc::new(call)), args.collect(), ty, volatile))
    }
}

/// Only a column lends its date or time type to a constant that it is compared with.
fn computed(ty: Type) -> Type {
    if ty.is_temporal() { Type { coercibility: Coercibility::Numeric, ..ty } } else { ty }
}

/// An ENUM or a SET that a stored function returns is assigned as its text, even to a number.
pub(crate) fn returned_form(value: Expr) -> Expr {
    if !matches!((&value.op, value.ty.kind), (Op::Stored(_), Kind::Enum | Kind::Set)) {
        return value;
    }
    let text = Type::varchar(value.ty.characters() as u32, value.ty.collation);
    let text = Type { coercibility: value.ty.coercibility, ..text.with_nullable(true) };
    value.converted(&text)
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
