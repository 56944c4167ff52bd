//! Binds calls of aggregate functions.

use sql_types::{Aggregate, Error, Result, Type, Value};

use super::binder::Binder;
use super::branches::branches_for_call;
use super::charsets::unmix;
use super::convertible::convertible;
use super::date_coercion::dates_for_call;
use super::select::position;
use crate::ir::{AggregateCall, Expr, SortKey};
use crate::syntax::tree as ast;
use crate::values::literal_value;

impl<'a> Binder<'a> {
    pub(super) fn aggregate(&mut self, call: &'a ast::Call) -> Result<Expr> {
        let before: Vec<usize> = self.scopes.0.iter().map(|scope| scope.references).collect();
        let resolved = self.bindings.resolved.len();
        let nested = std::mem::replace(&mut self.scope().aggregates.is_inside, true);
        let call = self.aggregate_call(call)?;
        self.scope().aggregates.is_inside = nested;

        // An aggregate belongs to the innermost query whose columns it reads.
        let innermost = self.scopes.0.len() - 1;
        let mut depths = (0..=innermost).rev();
        let read = depths.find(|&depth| self.scopes.0[depth].references > before[depth]);
        let owner = read.filter(|&depth| self.scopes.0[depth].clause.allows_aggregates());
        let scope = &mut self.scopes.0[owner.unwrap_or(innermost)];
        if !scope.clause.allows_aggregates() || scope.aggregates.is_inside {
            return Err(Error::new(1111, "Invalid use of group function"));
        }
        let ty = call.aggregate.ty.clone();
        let result = Expr::slot(scope.aggregates.add(call, &mut self.bindings.slots), ty);
        // A subquery that contains the call reads its result, not its arguments.
        if owner.is_some_and(|depth| depth < innermost) {
            self.bindings.resolved.truncate(resolved);
        }
        self.note(&result);
        Ok(result)
    }

    /// Binds the arguments. The caller gives the call its slot.
    pub(super) fn aggregate_call(&mut self, call: &'a ast::Call) -> Result<AggregateCall> {
        let (name, distinct) = (call.name.to_string(), call.distinct);
        let mut args = self.expressions(&call.args)?;
        self.typer().record(&name, &args);
        if matches!(name.as_str(), "min" | "max" | "group_concat") {
            args = args.iter().map(|arg| arg.clone().converted(&arg.ty)).collect();
        }
        let mut order = Vec::new();
        for key in &call.order {
            let expr = match position(&key.expr, args.len(), "order clause")? {
                Some(at) => args[at].clone(),
                None => self.expression(&key.expr)?,
            };
            self.typer().record("order", [&expr]);
            order.push(SortKey { expr, descending: key.descending });
        }
        if name == "group_concat" {
            let separator = call.separator.as_ref().map_or(Ok(Value::from(",")), literal_value)?;
            args = convertible(&name, args, &self.origin)?;
            args.push(self.typer().constant(separator));
            args = unmix(&name, args)?;
        }
        let mut types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        if name == "count" && types.len() > 1 {
            if !distinct {
                return Err(Error::syntax("COUNT takes several arguments only with DISTINCT"));
            }
            types.truncate(1);
        }
        let aggregate = Aggregate::resolve(&name, &types, self.cx)?;
        self.bindings.effects.concatenates_rows |=
            matches!(&*name, "group_concat" | "json_arrayagg");
        let mut args = args.into_iter().map(|arg| arg.read_as(&aggregate.ty)).collect();
        // For DISTINCT and for a window, MySQL first stores the argument in a temporary table.
        if !distinct && call.over.is_none() {
            args = branches_for_call(&name, &aggregate.ty, args);
            args = dates_for_call(&name, args);
        }
        Ok(AggregateCall { name, aggregate, args, distinct, order, slot: 0 })
    }
}
