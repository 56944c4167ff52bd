//! Binds calls of window functions.

use sql_types::{Aggregate, Comparator, Error, Kind, Result, Type};

use super::binder::Binder;
use super::branches::shown;
use super::call::is_interval;
use super::convertible::alternative;
use super::scope::Clause;
use crate::ir::{Edge, Expr, Op, SortKey, WindowCall, WindowFunction};
use crate::syntax::tree as ast;
use crate::syntax::tree::{Bound, Frame, FrameUnits, Over};

pub(super) fn is_window_function(name: &str) -> bool {
    matches!(name, "row_number" | "rank" | "dense_rank" | "percent_rank" | "cume_dist" | "ntile")
        || matches!(name, "lag" | "lead" | "first_value" | "last_value" | "nth_value")
}

impl<'a> Binder<'a> {
    pub(super) fn window_call(&mut self, call: &'a ast::Call, over: &'a Over) -> Result<Expr> {
        let (name, scope) = (&*call.name, self.scope());
        if !matches!(scope.clause, Clause::Items | Clause::Order)
            || scope.aggregates.is_inside
            || scope.windows.is_inside
        {
            let message = format!("You cannot use the window function '{name}' in this context.'");
            return Err(Error::new(3593, message));
        }
        scope.windows.is_inside = true;
        let window = match over {
            Over::Window(spec) => scope.windows.specification(spec, 0)?,
            Over::Named(name) => scope.windows.named_window(name, 0)?,
        };
        let (function, args, ty) = self.window_function(call)?;
        let partition = self.expressions(window.partition)?;
        let mut order = Vec::new();
        for key in window.order {
            order.push(SortKey { expr: self.expression(&key.expr)?, descending: key.descending });
        }
        self.typer()
            .record_keys("order", partition.iter().chain(order.iter().map(|key| &key.expr)));
        let (start, end) = self.frame(window.frame, &order)?;
        let slot = self.bindings.slots.allocate_used();
        let call = WindowCall { name: name.to_owned(), function, args, start, end, slot };
        self.scope().windows.is_inside = false;
        self.scope().windows.add(call, partition, order)?;
        // As in MySQL, the value of a BIT column comes out of a window as a number.
        let number = Type::unsigned_bigint().with_nullable(ty.nullable);
        let result = Expr::slot(slot, ty);
        Ok(if result.ty.kind == Kind::Bit { result.converted(&number) } else { result })
    }

    fn window_function(
        &mut self,
        call: &'a ast::Call,
    ) -> Result<(WindowFunction, Vec<Expr>, Type)> {
        let name = &*call.name;
        if Aggregate::exists(name) {
            let call = self.aggregate_call(call)?;
            if name == "group_concat" {
                return Err(Error::unsupported("group_concat as window function"));
            }
            if call.distinct {
                return Err(Error::unsupported("<window function>(DISTINCT ..)"));
            }
            let ty = call.aggregate.ty.clone();
            return Ok((WindowFunction::Aggregate(call.aggregate), call.args, ty));
        }
        let mut args = self.expressions(&call.args)?;
        self.typer().record(name, &args);
        let is_count = |arg: &Expr| arg.is_fixed() && !arg.waits;
        let (count, fraction) = (Type::unsigned_bigint().not_null(), Type::double().not_null());
        let value = args.first().map_or_else(Type::null, |arg| arg.ty.clone().with_nullable(true));
        let (function, ty) = match (name, args.len()) {
            ("row_number", 0) => (WindowFunction::RowNumber, count),
            ("rank", 0) => (WindowFunction::Rank, count),
            ("dense_rank", 0) => (WindowFunction::DenseRank, count),
            ("percent_rank", 0) => (WindowFunction::PercentRank, fraction),
            ("cume_dist", 0) => (WindowFunction::CumeDist, fraction),
            ("ntile", 1) if is_count(&args[0]) => (WindowFunction::Ntile, Type::unsigned_bigint()),
            ("first_value", 1) => (WindowFunction::FirstValue, value),
            ("last_value", 1) => (WindowFunction::LastValue, value),
            ("nth_value", 2) if is_count(&args[1]) => (WindowFunction::NthValue, value),
            ("lag" | "lead", 1..=3) if args.get(1).is_none_or(is_count) => {
                let distance = args.get(1).cloned().unwrap_or_else(|| Expr::integer(1));
                let default = args.get(2).cloned().unwrap_or_else(Expr::null);
                let nullable = args[0].ty.nullable || default.ty.nullable;
                let ty = Type::unify(&[value, default.ty.clone()], name)?.with_nullable(nullable);
                let result = |value| {
                    let value = alternative(value, &ty, 2, &self.origin)?;
                    let is_padded = value.ty.is_fixed_float() && !value.chooses();
                    let value = if is_padded { shown(value, &ty) } else { value };
                    Ok::<_, Error>(value.converted(&ty))
                };
                args = vec![result(args[0].clone())?, distance, result(default)?];
                (if name == "lag" { WindowFunction::Lag } else { WindowFunction::Lead }, ty)
            }
            _ => return Err(Error::syntax(format_args!("wrong use of {name} with OVER"))),
        };
        Ok((function, args, ty))
    }

    fn frame(&mut self, frame: Option<&'a Frame>, order: &[SortKey]) -> Result<(Edge, Edge)> {
        let Some(frame) = frame else { return Ok((Edge::Unbounded, Edge::Peers)) };
        let (start, end) = (&frame.start, &frame.end);
        let fault =
            |code, text| Err(Error::new(code, format!("Window '<unnamed window>': {text}")));
        match (start, end) {
            (Bound::Following(None), _) => {
                fault(3584, "frame start cannot be UNBOUNDED FOLLOWING.")
            }
            (_, Bound::Preceding(None)) => fault(3585, "frame end cannot be UNBOUNDED PRECEDING."),
            (Bound::CurrentRow, Bound::Preceding(_))
            | (Bound::Following(_), Bound::CurrentRow)
            | (Bound::Following(_), Bound::Preceding(_)) => {
                fault(3586, "frame start or end is negative, NULL or of non-integral type")
            }
            _ => Ok((self.edge(frame.units, start, order)?, self.edge(frame.units, end, order)?)),
        }
    }

    fn edge(&mut self, units: FrameUnits, bound: &'a Bound, order: &[SortKey]) -> Result<Edge> {
        let rows = match units {
            FrameUnits::Rows => true,
            FrameUnits::Range => false,
            FrameUnits::Groups => return Err(Error::unsupported("GROUPS")),
        };
        let (distance, preceding) = match bound {
            Bound::CurrentRow if rows => {
                return Ok(Edge::Rows { count: Expr::integer(0), preceding: true });
            }
            Bound::CurrentRow => return Ok(Edge::Peers),
            Bound::Preceding(Some(distance)) => (distance, true),
            Bound::Following(Some(distance)) => (distance, false),
            _ => return Ok(Edge::Unbounded),
        };
        if !is_interval(distance) && !matches!(distance, ast::Expr::Literal(_)) {
            return Err(Error::syntax("the bound of a frame must be a number or an INTERVAL"));
        }
        if rows {
            let count = self.expression(distance)?;
            if !count.ty.is_integer() && !matches!(count.op, Op::Parameter(_)) {
                return Err(Error::new(3586, "The bound of a ROWS frame must be an integer"));
            }
            return Ok(Edge::Rows { count, preceding });
        }
        let key = match order {
            [key] if key.expr.ty.is_numeric() || key.expr.ty.is_temporal() => key,
            _ => {
                let message = "Window '<unnamed window>' with RANGE N PRECEDING/FOLLOWING frame \
                               requires exactly one ORDER BY expression, of numeric or temporal \
                               type";
                return Err(Error::new(3587, message));
            }
        };
        let subtracts = preceding != key.descending;
        let limit = match (key.expr.ty.is_temporal(), is_interval(distance)) {
            (true, true) => {
                let name = if subtracts { "date_sub" } else { "date_add" };
                self.shift_date(name, key.expr.clone(), distance)?
            }
            (false, false) => {
                // A decimal cannot overflow at the ends of an integer's range.
                let mut distance = self.expression(distance)?;
                if distance.ty.is_integer() {
                    distance = distance.converted(&Type::decimal(20, 0));
                }
                self.typer()
                    .function(if subtracts { "-" } else { "+" }, vec![key.expr.clone(), distance])?
            }
            (true, false) => return Err(Error::new(3588, "A RANGE over times needs an INTERVAL")),
            (false, true) => return Err(Error::new(3589, "A RANGE over numbers needs a number")),
        };
        let comparator = Comparator::new(&key.expr.ty, &limit.ty)?;
        Ok(Edge::Range(limit, comparator))
    }
}
