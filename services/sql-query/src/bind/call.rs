//! Binds calls of functions and operators.

use sql_types::{
    Aggregate, Argument, Cast, Charset, Error, Function, Result, SqlMode, Type, Value,
};

use super::Binder;
use super::branches::{as_key, branches_for_call, deliver, for_condition};
use super::charsets::{require_text, unmix};
use super::coercion::cast_coercion;
use super::date_coercion::date_for_cast;
use super::expression::{column_path, without_json};
use super::operands::{field_operands, known_value, lenient_dates};
use super::scope::Field;
use super::variables::read_for_call;
use crate::ir::{Expr, Op};
use crate::schema::ColumnDefault;
use crate::syntax::{Call, tree as ast};

/// Functions whose result may differ between two calls in one statement.
const VOLATILE: [&str; 4] = ["rand", "uuid", "sysdate", "random_bytes"];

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
                self.compare(name, left, right)
            }
            ("between", _) => {
                let args = without_json(self.expressions(args)?);
                self.comparison(name, args)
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
            ("if", [_, _, _]) => self.expressions(args).and_then(|it| self.conditional(it, name)),
            ("ifnull", [_, _]) | ("coalesce", [_, ..]) => {
                self.expressions(args).and_then(|it| self.coalesce(it, name))
            }
            ("nullif", [a, b]) => {
                let (a, b) = (self.expression(a)?, self.expression(b)?);
                self.null_if(a, b)
            }
            ("like", [_, _, _]) => self.like_with_escape(args),
            // It is bound without the session too, because a column's default may call it.
            ("uuid_short", []) => {
                self.bindings.volatile_count += 1;
                let ty = Type::unsigned_bigint().not_null();
                Ok(Expr::with_volatility(Op::Session(name.to_owned()), Vec::new(), ty, true))
            }
            ("any_value", [value]) => {
                let value = self.expression(value)?;
                let ty = Type { boolean: false, ..value.ty.clone() };
                Ok(super::expression::without_labels(Expr::new(Op::AnyValue, vec![value], ty)))
            }
            ("grouping", [_, ..]) if self.scope().clause.allows_aggregates() => {
                let keys = self.expressions(args)?.into_iter().map(as_key);
                Ok(Expr::new(Op::Grouping, keys.collect(), Type::bigint().not_null()))
            }
            ("grouping", [_, ..]) => Err(Error::new(1111, "Invalid use of group function")),
            ("ifnull" | "any_value" | "adddate" | "subdate" | "uuid_short", _) => {
                Err(wrong_count(name))
            }
            _ if matches!(name, "if" | "coalesce" | "default" | "values" | "grouping")
                || super::window::is_window_function(name) =>
            {
                Err(Error::syntax(format_args!("wrong use of {}", name.to_uppercase())))
            }
            _ if Aggregate::exists(name) => self.aggregate(call),
            _ => {
                let args = self.expressions(args)?;
                match self.session_function(name, &args)? {
                    Some(call) => Ok(call),
                    None if !self.privileges.has_session() || Function::exists(name) => {
                        self.function(name, args)
                    }
                    None => self.unknown_call(name, args),
                }
            }
        }
    }

    /// Binds a call of a function or operator of `sql_types`.
    pub(super) fn function(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        sql_types::work::spend(100 * args.len())?;
        if !self.privileges.has_session() && matches!(name, "aes_encrypt" | "aes_decrypt") {
            // The stored values would depend on each writer's `block_encryption_mode`.
            return Err(Error::unsupported(format!("{name} in a table's definition")));
        }
        self.infer_unset_arguments(name, &mut args);
        self.record(name, &args);
        // The expressions of a table keep the rule by which their stored values were computed.
        let is_field = name == "field" && self.privileges.has_session();
        let args = if is_field { field_operands(args, self.cx)? } else { args };
        let args = lenient_dates(name, self.convertible(name, unmix(name, args)?)?);
        let args = self.inexact_operands(name, args);
        let arguments = args
            .iter()
            .map(|arg| Argument { ty: arg.ty.clone(), constant: known_value(name, arg, self.cx) });
        let function = Function::resolve(name, &arguments.collect::<Vec<_>>(), self.cx)?;
        let ty = function.ty.clone();
        self.bindings.usage.calls.extend(dependent_call(name, &args));
        if let ("-", [operand]) = (name, &args[..])
            && let Some(number) = operand.as_constant().filter(|_| operand.ty.is_numeric())
        {
            return Ok(Expr::constant(function.call(std::slice::from_ref(number), self.cx)?, ty));
        }
        let volatile = VOLATILE.contains(&name);
        self.bindings.volatile_count += usize::from(volatile);
        // RAND(seed) keeps its generator in the function, so each run needs a new one.
        self.bindings.reads_variables |= volatile && !args.is_empty();
        let args = read_for_call(name, &ty, require_text(name, &ty, args));
        let args = self.dates_for_function(name, branches_for_call(name, &ty, args));
        let call = Expr::with_volatility(Op::Call(name.to_owned(), function), args, ty, volatile);
        let call = if name == "<=>" { self.unless_refused(call)? } else { call };
        self.without_invalid_matches(call)
    }

    fn session_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Expr>> {
        let Some(session) = &self.privileges.session else { return Ok(None) };
        let types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        let Some(ty) = session.function_type(name, &types) else { return Ok(None) };
        self.record(name, args);
        // Those with arguments, such as SLEEP and GET_LOCK, have effects.
        let volatile = !args.is_empty() || name == "release_all_locks";
        self.bindings.volatile_count += usize::from(volatile);
        let mut args = args.to_vec();
        // In a view, the current user is its definer, whom the session gets as an argument.
        if let Some(definer) = self.privileges.definer.clone().filter(|_| name == "current_user") {
            args.push(self.constant(definer.into()));
        }
        Ok(Some(Expr::with_volatility(Op::Session(name.to_owned()), args, ty?, volatile)))
    }

    /// As in MySQL, an escape character that is NULL stands for the backslash.
    fn like_with_escape(&mut self, args: &'a [ast::Expr]) -> Result<Expr> {
        let mut args = self.expressions(args)?;
        if args[2].ty.nullable {
            args[2] = self.coalesce(vec![args[2].clone(), self.constant("\\".into())], "like")?;
        }
        self.function("like", args)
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
        let args = vec![date, self.expression(amount)?, self.constant(Value::from(unit))];
        self.function(name, args)
    }

    pub(super) fn cast(&mut self, value: &'a ast::Expr, target: &ast::CastType) -> Result<Expr> {
        let ast::CastType { name, length, scale, ref charset } = *target;
        let small = |number: Option<u32>| number.map_or(0, |it| it.try_into().unwrap_or(u8::MAX));
        let cast = match name {
            "BINARY" => Cast::Binary(length),
            "CHAR" => {
                let of_view = self.origin.in_view.then(|| self.origin.collation.charset());
                Cast::Char(
                    length,
                    charset.as_deref().map(Charset::from_name).transpose()?.or(of_view),
                )
            }
            "NCHAR" => Cast::Char(length, Some(Charset::Utf8mb3)),
            "DATE" => Cast::Date,
            "DATETIME" => Cast::DateTime(small(length)),
            "TIME" => Cast::Time(small(length)),
            "DEC" | "DECIMAL" => Cast::Decimal(length.unwrap_or(10), small(scale)),
            "FLOAT" if small(length) <= 24 => Cast::Float,
            "REAL" if self.cx.mode.has(SqlMode::REAL_AS_FLOAT) => Cast::Float,
            "FLOAT" | "DOUBLE" | "REAL" => Cast::Double,
            "JSON" => Cast::Json,
            "SIGNED" => Cast::Signed,
            "UNSIGNED" => Cast::Unsigned,
            "YEAR" => Cast::Year,
            other => return Err(Error::unsupported(format_args!("CAST AS {other}"))),
        };
        let mut value = self.expression(value)?;
        if matches!(name, "SIGNED" | "UNSIGNED") {
            value = super::returned_form(value);
        }
        let mut function = Function::cast(&value.ty, cast, self.cx)?;
        if let Some((ast::RETURNING_JSON | ast::RETURNING_TEXT, _)) = value.as_call() {
            function = function.returning();
        }
        let ty = function.ty.clone();
        self.record_conversion("cast", &value, &ty);
        let coercion = cast_coercion(&value, &ty);
        let value = date_for_cast(deliver(value, coercion), &ty);
        Ok(Expr::new(Op::Call("cast".into(), function), vec![value.read_as(&ty)], ty))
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
}

/// Returns the kind of a call, if its arguments alone do not decide its result.
pub(crate) fn dependent_call(name: &str, args: &[Expr]) -> Option<Call> {
    let is_week = |unit: &str| unit.eq_ignore_ascii_case("week");
    match (name, args) {
        ("/" | "avg", _) => Some(Call::Division),
        ("week", [_]) => Some(Call::Week),
        ("extract", [unit, _]) if unit.as_constant()?.as_str().is_some_and(is_week) => {
            Some(Call::Week)
        }
        ("group_concat", _) => Some(Call::GroupConcat),
        ("json_arrayagg", _) => Some(Call::JsonArrayAgg),
        _ => None,
    }
}

pub(super) fn is_interval(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Interval(..))
}

pub(super) fn stray_interval() -> Error {
    Error::syntax("an INTERVAL must be added to a date or subtracted from one")
}

fn wrong_count(name: &str) -> Error {
    Error::new(1582, format!("Incorrect parameter count in the call to native function '{name}'"))
}
