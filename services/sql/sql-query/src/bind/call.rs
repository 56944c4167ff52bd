//! Binds calls of functions and operators.

use sql_types::{Aggregate, Error, Function, Result, Type, Value};

use super::binder::Binder;
use super::branches::{as_key, for_condition};
use super::coercion::{without_json, without_labels};
use super::compare::wrong_width;
use super::expression::column_path;
use super::programs::stored_call;
use super::scope::Field;
use super::window::is_window_function;
use crate::ir::{Expr, Op};
use crate::schema::{ColumnDefault, TableName};
use crate::syntax::tree as ast;

impl<'a> Binder<'a> {
    pub(super) fn call(&mut self, call: &'a ast::Call) -> Result<Expr> {
        let (name, args) = (&*call.name, &call.args[..]);
        if let Some(over) = &call.over {
            return self.window_call(call, over);
        }
        match (name, args) {
            ("and" | "or", _) => {
                let operands = self.expressions(args)?.into_iter().map(for_condition);
                Ok(Expr::logical(if name == "and" { Op::And } else { Op::Or }, operands.collect()))
            }
            ("=" | "<>" | "<" | "<=" | ">" | ">=" | "<=>", [left, right]) => {
                let (left, right) = (self.row(left)?, self.row(right)?);
                let test = self.typer().compare(name, left, right)?;
                Ok(self.bindings.literals.lift_test(test, &self.scopes))
            }
            ("between", _) => {
                let args = without_json(self.expressions(args)?);
                let test = self.typer().comparison(name, args)?;
                Ok(self.bindings.literals.lift_test(test, &self.scopes))
            }
            ("in", [left, items @ ..]) => self.in_list(left, items),
            ("+", [date, step] | [step, date]) | ("date_add" | "adddate", [date, step])
                if is_interval(step) =>
            {
                self.add_interval("date_add", date, step)
            }
            ("-" | "date_sub" | "subdate", [date, step]) if is_interval(step) => {
                self.add_interval("date_sub", date, step)
            }
            ("adddate", [date, days]) => self.add_interval("date_add", date, days),
            ("subdate", [date, days]) => self.add_interval("date_sub", date, days),
            ("date_add" | "date_sub", _) => Err(stray_interval()),
            ("default" | "values", [column]) if let Some(path) = column_path(column) => {
                if name == "default" { self.default_of(path) } else { self.inserted_value(path) }
            }
            ("if", [_, _, _]) => {
                let args = self.expressions(args)?;
                self.typer().conditional(args, name)
            }
            ("ifnull", [_, _]) | ("coalesce", [_, ..]) => {
                let args = self.expressions(args)?;
                self.typer().coalesce(args, name)
            }
            ("nullif", [a, b]) => {
                let (a, b) = (self.expression(a)?, self.expression(b)?);
                self.typer().null_if(a, b)
            }
            ("like", [_, _, _]) => self.like_with_escape(args),
            // It is bound without the session too, because a column's default may call it.
            ("uuid_short", []) => {
                self.bindings.effects.counts.volatile_built_in += 1;
                let ty = Type::unsigned_bigint().not_null();
                Ok(Expr::with_volatility(Op::Session(name.to_owned()), Vec::new(), ty, true))
            }
            ("any_value", [value]) => {
                let value = self.expression(value)?;
                let ty = Type { boolean: false, ..value.ty.clone() };
                Ok(without_labels(Expr::new(Op::AnyValue, vec![value], ty)))
            }
            ("grouping", [_, ..]) if self.scope().clause.allows_aggregates() => {
                let keys = self.expressions(args)?.into_iter().map(as_key);
                Ok(Expr::new(Op::Grouping, keys.collect(), Type::bigint().not_null()))
            }
            ("grouping", [_, ..]) => Err(Error::new(1111, "Invalid use of group function")),
            ("ifnull" | "any_value" | "adddate" | "subdate" | "uuid_short", _) => {
                Err(Error::wrong_count(name))
            }
            _ if matches!(name, "if" | "coalesce" | "default" | "values" | "grouping")
                || is_window_function(name) =>
            {
                Err(Error::syntax(format_args!("wrong use of {}", name.to_uppercase())))
            }
            _ if Aggregate::exists(name) => self.aggregate(call),
            _ => {
                let args = self.expressions(args)?;
                match self.session_function(name, &args)? {
                    Some(call) => Ok(call),
                    None if self.origin.is_definition() || Function::exists(name) => {
                        self.typer().function(name, args)
                    }
                    None => self.unknown_call(name, args),
                }
            }
        }
    }

    fn session_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Expr>> {
        let Some(session) = &self.privileges.session else { return Ok(None) };
        let types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        let Some(ty) = session.function_type(name, &types) else { return Ok(None) };
        self.typer().record(name, args);
        // Those with arguments, such as SLEEP and GET_LOCK, have effects.
        let volatile = !args.is_empty() || name == "release_all_locks";
        self.bindings.effects.counts.volatile_built_in += usize::from(volatile);
        let mut args = args.to_vec();
        // In a view, the current user is its definer, whom the session gets as an argument.
        if let Some(definer) = self.privileges.definer.clone().filter(|_| name == "current_user") {
            args.push(self.typer().constant(definer.into()));
        }
        self.bindings.effects.acts_on_session |= volatile;
        Ok(Some(Expr::with_volatility(Op::Session(name.to_owned()), args, ty?, volatile)))
    }

    fn in_list(&mut self, left: &'a ast::Expr, items: &'a [ast::Expr]) -> Result<Expr> {
        let left = self.row(left)?;
        let (mut values, mut alternatives) = (Vec::new(), Vec::new());
        for item in items {
            let row = self.row(item)?;
            if row.len() != left.len() {
                return Err(wrong_width(left.len()));
            }
            if row.len() > 1 {
                alternatives.push(self.typer().compare("=", left.clone(), row.clone())?);
            }
            values.extend(row);
        }
        let test = self.typer().in_list(left, values, alternatives)?;
        Ok(self.bindings.literals.lift_test(test, &self.scopes))
    }

    /// As in MySQL, an escape character that is NULL stands for the backslash.
    fn like_with_escape(&mut self, args: &'a [ast::Expr]) -> Result<Expr> {
        let mut args = self.expressions(args)?;
        if args[2].ty.nullable {
            let backslash = self.typer().constant("\\".into());
            args[2] = self.typer().coalesce(vec![args[2].clone(), backslash], "like")?;
        }
        self.typer().function("like", args)
    }

    /// `step` is an INTERVAL or a number of days.
    fn add_interval(
        &mut self,
        name: &str,
        date: &'a ast::Expr,
        step: &'a ast::Expr,
    ) -> Result<Expr> {
        let date = self.expression(date)?;
        self.shift_date(name, date, step)
    }

    pub(super) fn shift_date(
        &mut self,
        name: &str,
        date: Expr,
        step: &'a ast::Expr,
    ) -> Result<Expr> {
        let (amount, unit) = match step {
            ast::Expr::Interval(amount, unit) => (&**amount, *unit),
            days => (days, "DAY"),
        };
        let args = vec![date, self.expression(amount)?, self.typer().constant(Value::from(unit))];
        self.typer().function(name, args)
    }

    /// Binds `DEFAULT(column)`.
    fn default_of(&mut self, path: &[ast::Ident]) -> Result<Expr> {
        let item = self.column(path)?;
        let Some((table, at)) = &item.origin else { return Err(Error::no_default(&item.name)) };
        let column = &table.columns[*at];
        let value = match &column.default {
            Some(ColumnDefault::Value(value)) => value.clone(),
            Some(ColumnDefault::Expression(_)) => {
                let message = "DEFAULT function cannot be used with default value expressions";
                return Err(Error::new(3774, message));
            }
            _ if column.ty.nullable => Value::Null,
            None if column.auto_increment.is_none() => return Err(Error::no_default(&column.name)),
            _ => column.ty.zero(),
        };
        Ok(Expr::constant(value, column.ty.clone()))
    }

    /// Binds `VALUES(column)`, which is NULL outside ON DUPLICATE KEY UPDATE.
    fn inserted_value(&mut self, path: &[ast::Ident]) -> Result<Expr> {
        let Some(existing) = self.targets.upserted.clone() else {
            return self.column(path).map(|_| Expr::null());
        };
        // The name may also be that of a column of the new row's alias or of the SELECT.
        let name = path.last().map_or("", |name| &name.value);
        let qualifiers = Vec::from_iter(path.iter().rev().skip(1).rev().map(|it| &*it.value));
        let is_named = |field: &&Field| crate::schema::same_name(&field.item.name, name);
        // A subquery's own column hides that of the inserted row, and has no inserted value.
        let mut inner =
            self.scopes.0.iter().skip(1).flat_map(|scope| &scope.fields).filter(is_named);
        if inner.any(|field| field.belongs_to(&qualifiers)) {
            return self.column(path).map(|_| Expr::null());
        }
        let found = self.scopes.fields().filter(is_named).find_map(|field| {
            let slot = field.item.expr.as_slot().filter(|slot| existing.contains(slot))?;
            Some(Expr::slot(slot + existing.len(), field.item.expr.ty.clone()).nullable())
        });
        let value = found.ok_or_else(|| Error::unknown_column(name, "field list"))?;
        self.note(&value);
        Ok(value)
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
        stored_call(&name, args, &mut self.privileges, &mut self.bindings.effects, self.cx)
    }
}

pub(super) fn is_interval(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Interval(..))
}

pub(super) fn stray_interval() -> Error {
    Error::syntax("an INTERVAL must be added to a date or subtracted from one")
}
