//! Evaluates expressions.
//!
//! Most expressions need no waiting and are computed by plain recursion. Those with a subquery or a
//! function of the session take an asynchronous path. Both share the rules for which arguments are
//! evaluated (`Lazy`) and what is done with them (`apply`). A call borrows the arguments that are
//! columns or constants, and tries the function's shortcut first.

use futures_util::future::BoxFuture;
use sql_types::work::spend;
use sql_types::{Context, Error, Function, Result, Type, Value, convert, recode, store};

use super::run::{Run, VALUE_WORK};
use crate::ir::{Expr, Op};
use crate::session::VariableScope;
use crate::values::{check_charset, convert_keeping_bytes, variable_content, without_padding};

const SHORTCUT_WORK: usize = 20;
/// Enough for the longest IN list that has no hash table.
const BORROWED_ARGUMENTS_MAX: usize = 9;

impl Run<'_> {
    pub async fn evaluate(&mut self, expr: &Expr) -> Result<Value> {
        if expr.waits { self.evaluate_waiting(expr).await } else { self.evaluate_now(expr) }
    }

    /// The same for an expression that does not wait.
    pub fn evaluate_now(&mut self, expr: &Expr) -> Result<Value> {
        let folded = self.folded(expr);
        self.compute(folded.as_ref().unwrap_or(expr))
    }

    pub async fn evaluate_all(&mut self, exprs: &[Expr]) -> Result<Vec<Value>> {
        let (mut values, mut bytes) = (Vec::with_capacity(exprs.len()), 0);
        for expr in exprs {
            let value = self.evaluate(expr).await?;
            self.add_value(&value, &mut bytes)?;
            values.push(value);
        }
        Ok(values)
    }

    /// Counts a value of a row or of a call's arguments, which are all held at once.
    fn add_value(&self, value: &Value, bytes: &mut usize) -> Result<()> {
        let size = value.size();
        *bytes += size;
        let limit = self.settings.memory_bytes_max.max(2 * self.cx.max_allowed_packet);
        if *bytes > limit {
            return Err(Error::capacity(limit, "one row or the arguments of one call"));
        }
        spend(VALUE_WORK + size / 8)
    }

    /// Adds an argument of a call. Returns the call's result if it is too long already.
    fn add_argument(
        &self,
        call: &Expr,
        value: Value,
        arguments: &mut Arguments,
    ) -> Result<Option<Value>> {
        let is_string = value.string_bytes() > 0;
        arguments.string_bytes += value.string_bytes();
        arguments.values.push(value);
        if let Op::Call(_, function) = &call.op
            && is_string
            && arguments.string_bytes > self.cx.max_allowed_packet
            && let Some(result) = function.overflow(&arguments.values, self.cx)
        {
            return result.map(Some);
        }
        let Arguments { values, bytes, .. } = arguments;
        self.add_value(&values[values.len() - 1], bytes).map(|()| None)
    }

    /// Returns whether a condition is true, rather than false or NULL.
    pub async fn holds(&mut self, condition: &Expr) -> Result<bool> {
        if !condition.waits {
            return self.holds_now(condition);
        }
        let is_list = matches!(condition.op, Op::And);
        for part in if is_list { &condition.args[..] } else { std::slice::from_ref(condition) } {
            let holds = if part.waits {
                let value = self.evaluate_waiting(part).await?;
                is_true(&value, self.cx)?
            } else {
                let folded = self.folded(part);
                self.is_operand_true(folded.as_ref().unwrap_or(part))?
            };
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The same for a condition that does not wait.
    pub fn holds_now(&mut self, condition: &Expr) -> Result<bool> {
        let folded = self.folded(condition);
        self.is_true(folded.as_ref().unwrap_or(condition))
    }

    /// The same without folding. As in MySQL, an AND stops at NULL where only truth matters.
    pub(super) fn is_true(&mut self, condition: &Expr) -> Result<bool> {
        let decisive = match condition.op {
            Op::And => false,
            Op::Or => true,
            _ => return is_true(&self.compute(condition)?, self.cx),
        };
        for operand in &condition.args {
            if self.is_operand_true(operand)? == decisive {
                return Ok(decisive);
            }
        }
        Ok(!decisive)
    }

    fn is_operand_true(&mut self, operand: &Expr) -> Result<bool> {
        match is_blob_field(operand) {
            true => is_true(&self.compute(operand)?, &self.cx.quiet()),
            false => self.is_true(operand),
        }
    }

    /// Evaluates an expression of a table's definition on one of its rows.
    pub fn compute_on(&mut self, row: &mut Vec<Value>, expr: &Expr) -> Result<Value> {
        std::mem::swap(&mut self.slots, row);
        let value = self.compute(expr);
        std::mem::swap(&mut self.slots, row);
        value
    }

    /// The same for a default, which may wait for UUID_SHORT.
    pub async fn evaluate_on(&mut self, row: &mut Vec<Value>, expr: &Expr) -> Result<Value> {
        std::mem::swap(&mut self.slots, row);
        let value = self.evaluate(expr).await;
        std::mem::swap(&mut self.slots, row);
        value
    }

    /// Computes generated columns, in order.
    pub fn generate(&mut self, row: &mut Vec<Value>, columns: &[(usize, Expr)]) -> Result<()> {
        for (at, expr) in columns {
            row[*at] = match self.compute_on(row, expr)? {
                // A statement that ignores errors has let this row in.
                Value::Null if !expr.ty.nullable => expr.ty.in_place_of_null(),
                value => value,
            };
        }
        Ok(())
    }

    /// Computes the virtual columns of a stored row. Their warnings were given when it was written.
    pub fn regenerate(&mut self, row: &mut Vec<Value>, columns: &[(usize, Expr)]) -> Result<()> {
        if columns.is_empty() {
            return Ok(());
        }
        self.generate_under(self.cx.quiet(), row, columns)
    }

    /// Computes generated columns under other settings than the session's.
    pub fn generate_under(
        &mut self,
        settings: Context,
        row: &mut Vec<Value>,
        columns: &[(usize, Expr)],
    ) -> Result<()> {
        let cx = std::mem::replace(self.cx, settings);
        let result = self.generate(row, columns);
        *self.cx = cx;
        result
    }

    /// Evaluates an expression that does not wait.
    pub fn compute(&mut self, expr: &Expr) -> Result<Value> {
        match (&expr.op, &expr.args[..]) {
            (Op::Slot(slot), _) => Ok(self.slots[*slot].clone()),
            (Op::Constant(value), _) => Ok(value.clone()),
            (Op::Parameter(at), _) => Ok(self.parameters[*at].clone()),
            (Op::And | Op::Or | Op::Case | Op::Coalesce, args) => {
                let mut lazy = Lazy::default();
                loop {
                    let value = self.compute(&args[lazy.next])?;
                    if let Some(result) = lazy.take(expr, value, self.cx)? {
                        return Ok(result);
                    }
                }
            }
            (Op::Call(_, function), [a, b]) => self.call_with_two(expr, function, [a, b]),
            (Op::Call(_, function), [_, _, _, ..]) => self.call_with_many(expr, function),
            (Op::ReadDate(reading), _) => self.compute_date(expr, *reading),
            (Op::Store(_), [a]) => {
                let before = std::mem::replace(&mut self.cx.generates_column, true);
                let stored = self.compute(a).and_then(|value| self.apply(expr, &[value]));
                self.cx.generates_column = before;
                stored
            }
            (_, [a]) => {
                let values = [self.compute(a)?];
                self.apply(expr, &values)
            }
            (_, [a, b]) => {
                let values = [self.compute(a)?, self.compute(b)?];
                self.apply(expr, &values)
            }
            _ => self.apply_to_arguments(expr, None),
        }
    }

    /// Computes the arguments, except for a `first` one that is known, and applies the operator.
    fn apply_to_arguments(&mut self, expr: &Expr, mut first: Option<Value>) -> Result<Value> {
        let mut arguments = Arguments::of(expr);
        for arg in &expr.args {
            let value = match first.take() {
                Some(value) => value,
                None => self.compute(arg)?,
            };
            if let Some(result) = self.add_argument(expr, value, &mut arguments)? {
                return Ok(result);
            }
        }
        self.apply(expr, &arguments.values)
    }

    fn call_with_many(&mut self, call: &Expr, function: &Function) -> Result<Value> {
        let first = if is_leaf(&call.args[0]) { None } else { Some(self.compute(&call.args[0])?) };
        match self.shortcut(call, function, first.as_ref()) {
            Some(result) => spend(SHORTCUT_WORK * call.args.len()).map(|()| result),
            None => self.apply_to_arguments(call, first),
        }
    }

    fn call_with_two(
        &mut self,
        call: &Expr,
        function: &Function,
        [a, b]: [&Expr; 2],
    ) -> Result<Value> {
        let first = if is_leaf(a) { Value::Null } else { self.compute(a)? };
        let second = if is_leaf(b) { Value::Null } else { self.compute(b)? };
        let values = [self.leaf(a).unwrap_or(&first), self.leaf(b).unwrap_or(&second)];
        if let Some(result) = function.shortcut(&values) {
            return spend(SHORTCUT_WORK).map(|()| result);
        }
        let values = values.map(Value::clone);
        self.apply(call, &values)
    }

    /// Tries the shortcut of a call whose arguments are columns and constants, but for a `first`.
    fn shortcut(&self, call: &Expr, function: &Function, first: Option<&Value>) -> Option<Value> {
        let null = Value::Null;
        let mut values = [&null; BORROWED_ARGUMENTS_MAX];
        let values = values.get_mut(..call.args.len())?;
        values[0] = first.or_else(|| self.leaf(&call.args[0]))?;
        for (value, arg) in values.iter_mut().zip(&call.args).skip(1) {
            *value = self.leaf(arg)?;
        }
        function.shortcut(values)
    }

    #[inline]
    pub(super) fn leaf<'v>(&'v self, expr: &'v Expr) -> Option<&'v Value> {
        match &expr.op {
            Op::Slot(slot) => Some(&self.slots[*slot]),
            Op::Constant(value) => Some(value),
            Op::Parameter(at) => Some(&self.parameters[*at]),
            _ => None,
        }
    }

    /// MATCH ranks a row as its index has it, whatever earlier assignments have put in its slots.
    fn old_value(&self, column: &Expr) -> Option<&Value> {
        let (first, row) = self.old_row.as_ref()?;
        row.get(column.as_slot()?.checked_sub(*first)?)
    }

    fn evaluate_waiting<'e>(&'e mut self, expr: &'e Expr) -> BoxFuture<'e, Result<Value>> {
        Box::pin(async move {
            if let Op::ReadDate(reading) = expr.op {
                return self.evaluate_date(expr, reading).await;
            }
            if let Op::And | Op::Or | Op::Case | Op::Coalesce = expr.op {
                let mut lazy = Lazy::default();
                loop {
                    let value = self.evaluate(&expr.args[lazy.next]).await?;
                    if let Some(result) = lazy.take(expr, value, self.cx)? {
                        return Ok(result);
                    }
                }
            }
            let mut arguments = Arguments::of(expr);
            for arg in &expr.args {
                // A parameter is assigned as a variable is, also in a query.
                let is_strict = matches!(expr.op, Op::Stored(_)) && self.cx.mode.is_strict();
                let was_strict = self.cx.strict;
                self.cx.strict |= is_strict;
                let value = self.evaluate(arg).await;
                self.cx.strict = was_strict;
                let value = value?;
                if let Some(result) = self.add_argument(expr, value, &mut arguments)? {
                    return Ok(result);
                }
            }
            let values = arguments.values;
            match &expr.op {
                Op::Match(of) => {
                    let search = self.search(of, &values[0], None).await?;
                    let columns = expr.args.iter().zip(&values).skip(1);
                    let texts =
                        columns.map(|(arg, new)| self.old_value(arg).unwrap_or(new).clone());
                    Ok(Value::Double(search.rank(&Vec::from_iter(texts))?.into()))
                }
                Op::Session(name) => self.session.call(name, &values).await,
                Op::Stored(call) => match self.session.programs() {
                    Some(programs) => {
                        let call = programs.call_function(call, values, self.transaction, self.cx);
                        let value = call.await?;
                        self.follow_variables();
                        Ok(value)
                    }
                    None => Err(Error::internal("this session runs no stored functions")),
                },
                op if op.subquery().is_some() => Box::pin(self.subquery_value(expr, &values)).await,
                _ => self.apply(expr, &values),
            }
        })
    }

    pub(super) fn apply(&mut self, expr: &Expr, values: &[Value]) -> Result<Value> {
        if let Op::Call(_, function) = &expr.op {
            let result = function.call(values, self.cx);
            if let (Some(seen), Ok(value)) = (&mut self.saw_irregular_date, &result) {
                *seen |= value.is_irregular_date();
            }
            return result.or_else(|error| {
                let mut strings = expr.args.iter().filter(|arg| arg.ty.is_string());
                let is_excused = error.code == 1292
                    && error.message.starts_with("Truncated incorrect DOUBLE")
                    && expr.args.iter().any(is_blob_field)
                    && strings.all(is_blob_field);
                if is_excused { function.call(values, &self.cx.quiet()) } else { Err(error) }
            });
        }
        spend(VALUE_WORK + values.first().map_or(0, Value::string_bytes))?;
        let first = || values[0].clone();
        let recoded = || recode(first(), &expr.args[0].ty, &expr.ty);
        match &expr.op {
            Op::Local(at) => {
                Ok(self.session.programs().map_or(Value::Null, |it| it.local_value(*at)))
            }
            Op::Convert => convert_keeping_bytes(first(), &expr.args[0].ty, &expr.ty, self.cx),
            Op::Store(_) if expr.args[0].is_copied_date(&expr.ty, self.cx) => Ok(first()),
            Op::Store(column) => store(recoded(), &expr.ty, column, 1, self.cx),
            Op::Fit(column) => {
                let strict = self.cx.strict || self.cx.mode.is_strict();
                let strict = std::mem::replace(&mut self.cx.strict, strict);
                let value = store(recoded(), &expr.ty, column, 1, self.cx);
                self.cx.strict = strict;
                value
            }
            Op::ValidText => match &values[0] {
                Value::Binary(bytes) | Value::Bits(bytes) if str::from_utf8(bytes).is_err() => {
                    let shown = bytes[..bytes.len().min(6)].escape_ascii();
                    let message = format!("Cannot convert string '{shown}' from binary to UTF-8");
                    Err(Error::new(3854, message))
                }
                _ => Ok(first()),
            },
            Op::ValidIn(charset, code) => {
                check_charset(&values[0], *charset, *code, self.cx).map(|()| first())
            }
            Op::Retype | Op::AnyValue => Ok(first()),
            Op::Present => Ok(Value::from(!values[0].is_null())),
            Op::Keep(id) => {
                self.kept.insert(*id, first());
                Ok(first())
            }
            Op::Kept(id) => Ok(self.kept.get(id).cloned().unwrap_or_default()),
            Op::InPartitions(partitions) => partitions.contains_values(values).map(Value::from),
            Op::InList(list) => self.in_list(list, values),
            Op::UserVariable(name) => match self.session.user_variable(name) {
                // The statement itself may have assigned a value of another type.
                Some((value, ty))
                    if (ty.kind, ty.collation) == (expr.ty.kind, expr.ty.collation) =>
                {
                    Ok(value)
                }
                Some((value, _)) if expr.ty.is_integer() && value.as_bytes().is_some() => {
                    convert(value, &expr.ty, &self.cx.quiet())
                }
                Some((value, ty)) => convert_keeping_bytes(value, &ty, &expr.ty, self.cx),
                None => Ok(Value::Null),
            },
            Op::IntegerVariableText(name) => match self.session.user_variable(name) {
                Some((Value::Decimal(number), _)) => Ok(number.round(0).to_string().into()),
                Some((Value::Double(number), _)) => Ok(format!("{number:.0}").into()),
                Some((value, ty)) => convert_keeping_bytes(value, &ty, &expr.ty, self.cx),
                None => Ok(Value::Null),
            },
            Op::SystemVariable(name, id) => {
                if !self.kept.contains_key(id) {
                    let value = self.session.system_variable(VariableScope::Default, name)?;
                    self.kept.insert(*id, value);
                }
                Ok(self.kept[id].clone())
            }
            Op::Assign(name) => {
                self.assign_variable(name, first(), &expr.ty)?;
                Ok(without_padding(first(), &expr.ty))
            }
            _ => Err(Error::internal("an expression was evaluated in a place where it cannot be")),
        }
    }

    pub fn assign_variable(&mut self, name: &str, value: Value, ty: &Type) -> Result<()> {
        let before = self.session.user_variable(name).map(|(_, ty)| ty);
        let (value, ty) = variable_content(value, ty, before.as_ref(), self.cx)?;
        self.session.set_user_variable(name, value, ty);
        Ok(())
    }
}

fn is_leaf(expr: &Expr) -> bool {
    matches!(expr.op, Op::Slot(_) | Op::Constant(_) | Op::Parameter(_))
}

#[inline]
fn is_true(value: &Value, cx: &Context) -> Result<bool> {
    if let Value::Int(integer) = value {
        return spend(VALUE_WORK).map(|()| *integer != 0);
    }
    spend(VALUE_WORK + value.string_bytes())?;
    Ok(value.truth(cx)? == Some(true))
}

/// MySQL reads a column or a variable of a TEXT or BLOB type as a number even in strict mode.
fn is_blob_field(expr: &Expr) -> bool {
    matches!(expr.op, Op::Slot(_) | Op::Local(_)) && expr.ty.is_blob()
}

/// The arguments of a call that have been evaluated so far.
struct Arguments {
    values: Vec<Value>,
    /// Their memory, and the part of it that is strings.
    bytes: usize,
    string_bytes: usize,
}

impl Arguments {
    fn of(call: &Expr) -> Arguments {
        Arguments { values: Vec::with_capacity(call.args.len()), bytes: 0, string_bytes: 0 }
    }
}

/// Decides which argument of AND, OR, CASE or COALESCE is evaluated next.
#[derive(Default)]
pub(super) struct Lazy {
    pub next: usize,
    saw_null: bool,
}

impl Lazy {
    /// Takes the value of argument `next`, and returns the result if that decides it.
    pub fn take(&mut self, expr: &Expr, value: Value, cx: &Context) -> Result<Option<Value>> {
        let (at, last) = (self.next, self.next + 1 == expr.args.len());
        self.next += 1;
        spend(VALUE_WORK + value.string_bytes())?;
        let quiet = is_blob_field(&expr.args[at]).then(|| cx.quiet());
        let cx = quiet.as_ref().unwrap_or(cx);
        match expr.op {
            Op::Coalesce => Ok((last || !value.is_null()).then_some(value)),
            Op::Case if last || at % 2 == 1 => Ok(Some(value)),
            Op::Case => {
                self.next += usize::from(value.truth(cx)? != Some(true));
                Ok(None)
            }
            _ => {
                let decisive = matches!(expr.op, Op::Or);
                match value.truth(cx)? {
                    Some(truth) if truth == decisive => return Ok(Some(Value::from(decisive))),
                    truth => self.saw_null |= truth.is_none(),
                }
                Ok(last.then(|| Value::from((!self.saw_null).then_some(!decisive))))
            }
        }
    }
}
