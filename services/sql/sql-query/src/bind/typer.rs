//! Builds functions, casts and conditionals from operands that are already bound.
//!
//! MySQL has many rules by which an operand is converted before an operation reads it. Each kind
//! has a file of plain functions, and [`Typer::function`] applies them in order.

use sql_types::{Argument, Cast, Charset, Context, Error, Function, Kind, Result, SqlMode, Type};

use super::assignment::returned_form;
use super::branches::{branches_for_call, deliver, for_condition, shown};
use super::call_log::BoundCall;
use super::charsets::{require_text, unmix};
use super::coercion::cast_coercion;
use super::convertible::{alternative, common_charset, convertible, may_be_invalid};
use super::date_coercion::{date_for_cast, dates_for_function, may_become_null};
use super::effects::Effects;
use super::lifting::Literals;
use super::operands::{field_operands, known_value, lenient_dates};
use super::origin::Origin;
use super::scope::Scopes;
use super::variables::{infer_unset, infer_unset_arguments, read_for_call};
use super::wide::inexact_operands;
use crate::ir::{Expr, Op, is_changing_number};
use crate::syntax::tree as ast;

/// Functions whose result may differ between two calls in one statement.
const VOLATILE: [&str; 4] = ["rand", "uuid", "sysdate", "random_bytes"];

/// Gives operations their types. It resolves no names, and cannot reach the session or the slots.
/// Its comparisons are in `compare` and `operands`, and its constants in `literal`.
pub(crate) struct Typer<'a> {
    pub(super) cx: &'a Context,
    pub(super) origin: &'a Origin,
    pub(super) scopes: &'a Scopes<'a>,
    pub(super) parameters: &'a [Type],
    pub(super) literals: &'a mut Literals,
    pub(super) effects: &'a mut Effects,
}

impl Typer<'_> {
    /// Binds a call of a function or operator of `sql_types`.
    pub(super) fn function(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        sql_types::work::spend(100 * args.len())?;
        if self.origin.is_definition() && matches!(name, "aes_encrypt" | "aes_decrypt") {
            // The stored values would depend on each writer's `block_encryption_mode`.
            return Err(Error::unsupported(format!("{name} in a table's definition")));
        }
        infer_unset_arguments(name, &mut args, self.cx);
        self.record(name, &args);

        let is_field = name == "field" && !self.origin.is_definition();
        let args = if is_field { field_operands(args, self.cx)? } else { args };
        let args = lenient_dates(name, convertible(name, unmix(name, args)?, self.origin)?);
        let args = self.without_offsets(name, args)?;
        let args = inexact_operands(name, args, self.origin, self.cx);
        let arguments = args
            .iter()
            .map(|arg| Argument { ty: arg.ty.clone(), constant: known_value(name, arg, self.cx) });
        let function = Function::resolve(name, &arguments.collect::<Vec<_>>(), self.cx)?;
        let ty = function.ty.clone();
        if let ("-", [operand]) = (name, &args[..])
            && let Some(number) = operand.as_constant().filter(|_| operand.ty.is_numeric())
        {
            return Ok(Expr::constant(function.call(std::slice::from_ref(number), self.cx)?, ty));
        }
        let volatile = VOLATILE.contains(&name);
        self.effects.counts.volatile_built_in += usize::from(volatile);
        // RAND(seed) keeps its generator in the function, so each run needs a new one.
        self.effects.reads_variables |= volatile && !args.is_empty();
        let args = read_for_call(name, &ty, require_text(name, &ty, args));
        let args = dates_for_function(name, branches_for_call(name, &ty, args), self.origin);
        let call = Expr::with_volatility(Op::Call(name.to_owned(), function), args, ty, volatile);
        let call = if name == "<=>" { unless_refused(call, self)? } else { call };
        without_invalid_matches(call, self)
    }

    /// Returns the conversion that the type of a CAST asks for.
    pub(super) fn cast_target(&self, target: &ast::CastType) -> Result<Cast> {
        let ast::CastType { name, length, scale, ref charset } = *target;
        let small = |number: Option<u32>| number.map_or(0, |it| it.try_into().unwrap_or(u8::MAX));
        Ok(match name {
            "BINARY" => Cast::Binary(length),
            "CHAR" => {
                let of_view = self.origin.in_view().then(|| self.origin.collation.charset());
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
        })
    }

    pub(super) fn cast(&mut self, mut value: Expr, cast: Cast) -> Result<Expr> {
        if matches!(cast, Cast::Signed | Cast::Unsigned) {
            value = returned_form(value);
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

    /// Makes a CASE from pairs of a condition and a result, followed by the ELSE.
    pub(super) fn conditional(&mut self, mut args: Vec<Expr>, name: &str) -> Result<Expr> {
        let last = args.len() - 1;
        let is_result = |at: usize| at % 2 == 1 || at == last;
        let results = args.iter_mut().enumerate().filter(|it| is_result(it.0));
        infer_unset(results.map(|it| it.1), self.cx);
        let results = args.iter().enumerate().filter(|(at, _)| is_result(*at));
        self.record("case", results.clone().map(|(_, result)| result));
        let types: Vec<Type> = results.map(|(_, result)| result.ty.clone()).collect();
        let ty = Type::unify(&types, name)?.with_nullable(types.iter().any(|ty| ty.nullable));
        let args = args.into_iter().enumerate();
        let convert = |arg: Expr| {
            // As in MySQL, a decimal result keeps the scale of the chosen branch.
            if ty.kind == Kind::Decimal && (arg.varies_in_scale() || is_changing_number(&arg)) {
                return arg.read_as(&ty);
            }
            let scale = if ty.kind == Kind::Decimal { arg.ty.scale } else { ty.scale };
            shown(arg, &ty).converted(&Type { scale: scale.min(ty.scale), ..ty.clone() })
        };
        let args = args.map(|(at, arg)| match arg.ty.kind {
            _ if is_result(at) => alternative(arg, &ty, types.len(), self.origin).map(convert),
            // Unlike other conditions, these read a JSON value as a number.
            Kind::Json => Ok(arg.converted(&Type::double())),
            _ => Ok(for_condition(arg)),
        });
        Ok(Expr::new(Op::Case, args.collect::<Result<_>>()?, ty))
    }

    pub(super) fn coalesce(&mut self, mut args: Vec<Expr>, name: &str) -> Result<Expr> {
        infer_unset(&mut args, self.cx);
        self.record("case", &args);
        let types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        let ty = Type::unify(&types, name)?.with_nullable(types.iter().all(|ty| ty.nullable));
        let convert =
            |arg| Ok(shown(alternative(arg, &ty, types.len(), self.origin)?, &ty).converted(&ty));
        Ok(Expr::new(Op::Coalesce, args.into_iter().map(convert).collect::<Result<_>>()?, ty))
    }

    /// Records keys by which rows are sorted or grouped. Each is compared only with itself.
    pub(super) fn record_keys<'e>(&mut self, name: &str, keys: impl IntoIterator<Item = &'e Expr>) {
        keys.into_iter().for_each(|key| self.record(name, [key]));
    }

    pub(super) fn record<'e>(&mut self, name: &str, args: impl IntoIterator<Item = &'e Expr>) {
        let Some(log) = &mut self.effects.log else { return };
        let value = |arg: &Expr| arg.computed(|call, _| !call.volatile, &self.cx.quiet());
        let describe = |arg: &Expr| Argument { ty: arg.ty.clone(), constant: value(arg) };
        let arguments = args.into_iter().map(describe).collect();
        log.push(BoundCall { name: name.to_owned(), arguments });
    }

    pub fn record_conversion(&mut self, name: &str, value: &Expr, to: &Type) {
        if self.effects.log.is_some() {
            self.record(name, [value, &Expr::slot(0, to.clone())]);
        }
    }
}

/// For `<=>`, a refused date equals nothing, not even NULL.
fn unless_refused(equality: Expr, typer: &mut Typer) -> Result<Expr> {
    let mut conditions = vec![equality.clone()];
    for mark in equality.args.iter().filter(|it| may_become_null(it)) {
        let is_accepted = Expr::new(Op::Present, vec![mark.clone()], Type::boolean().not_null());
        let was_null = typer.function("isnull", mark.args.clone())?;
        conditions.push(Expr::logical(Op::Or, vec![is_accepted, was_null]));
    }
    Ok(if conditions.len() > 1 { Expr::logical(Op::And, conditions) } else { equality })
}

/// Keeps a `call` that compares text with bytes from being true if those are not UTF-8.
fn without_invalid_matches(call: Expr, typer: &mut Typer) -> Result<Expr> {
    let (text, bytes) = match call.as_call() {
        Some(("=" | "<=>" | "like", [a, b, ..])) if may_be_invalid(b) => (a, b),
        Some(("=" | "<=>", [a, b])) if may_be_invalid(a) => (b, a),
        _ => return Ok(call),
    };
    let is_utf8 =
        matches!(common_charset(&call.args[..2]), Some(Charset::Utf8mb3 | Charset::Utf8mb4));
    if !is_utf8 || call.volatile || typer.origin.is_stored() {
        return Ok(call);
    }
    let is_valid = typer.function("is utf8", vec![bytes.clone()])?;
    let is_null = typer.function("isnull", vec![text.clone()])?;
    Ok(Expr::logical(Op::And, vec![call, Expr::logical(Op::Or, vec![is_valid, is_null])]))
}
