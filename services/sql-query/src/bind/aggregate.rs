//! Binds calls of aggregate functions.

use sql_types::{Aggregate, Error, Result, Type, Value};
use sqlparser::ast::{self, DuplicateTreatment, FunctionArgumentClause, FunctionArguments};

use super::Binder;
use super::literal::literal_value;
use super::select::{is_descending, position};
use crate::expr::{Expr, all_same};
use crate::plan::{AggregateCall, SortKey};
use crate::syntax::tree::{arguments_of, name_of};

impl<'a> Binder<'a> {
    pub(super) fn aggregate(&mut self, call: &'a ast::Function) -> Result<Expr> {
        let invalid = || Error::new(1111, "Invalid use of group function");
        let before: Vec<usize> = self.scopes.iter().map(|scope| scope.references).collect();
        let resolved = self.bindings.resolved.len();
        let nested = std::mem::replace(&mut self.scope().in_aggregate, true);
        let mut call = self.aggregate_call(call)?;
        self.scope().in_aggregate = nested;

        // An aggregate belongs to the innermost query whose columns it reads.
        let innermost = self.scopes.len() - 1;
        let mut depths = (0..=innermost).rev();
        let read = depths.find(|&depth| self.scopes[depth].references > before[depth]);
        let owner = read.filter(|&depth| self.scopes[depth].clause.allows_aggregates());
        let scope = &mut self.scopes[owner.unwrap_or(innermost)];
        if !scope.clause.allows_aggregates() || scope.in_aggregate {
            return Err(invalid());
        }
        let same = scope.aggregates.iter().find(|known| {
            (&known.name, known.distinct) == (&call.name, call.distinct)
                && known.order.is_empty()
                && call.order.is_empty()
                && !call.args.iter().any(|arg| arg.volatile)
                && all_same(&known.args, &call.args)
        });
        let slot = same.map(|known| known.slot);
        call.slot = slot.unwrap_or_else(|| self.bindings.slots.allocate_used());
        let result = Expr::slot(call.slot, call.aggregate.ty.clone());
        if slot.is_none() {
            scope.aggregates.push(call);
        }
        // A subquery that contains the call reads its result, not its arguments.
        if owner.is_some_and(|depth| depth < innermost) {
            self.bindings.resolved.truncate(resolved);
        }
        self.note(&result);
        Ok(result)
    }

    /// Binds the arguments. The caller gives the call its slot.
    pub(super) fn aggregate_call(&mut self, call: &'a ast::Function) -> Result<AggregateCall> {
        let name = name_of(call).to_owned();
        let FunctionArguments::List(list) = &call.args else {
            return Err(super::call::wrong_count(&name));
        };
        let distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
        let mut args = self.expressions(&arguments_of(call))?;
        self.record(&name, &args);
        if distinct && self.cx.lacks_collation {
            self.record_keys("distinct", &args);
        }
        if matches!(name.as_str(), "min" | "max" | "group_concat") {
            args = args.iter().map(|arg| arg.clone().converted(&arg.ty)).collect();
        }
        let (mut order, mut separator) = (Vec::new(), Value::from(","));
        for clause in &list.clauses {
            match clause {
                FunctionArgumentClause::OrderBy(keys) => {
                    for key in keys {
                        let expr = match position(&key.expr, args.len(), "order clause")? {
                            Some(at) => args[at].clone(),
                            None => self.expression(&key.expr)?,
                        };
                        self.record("order", [&expr]);
                        order.push(SortKey { expr, descending: is_descending(key)? });
                    }
                }
                FunctionArgumentClause::Separator(text) => separator = literal_value(&text.value)?,
                other => return Err(Error::unsupported(other)),
            }
        }
        if name == "group_concat" {
            args = self.convertible(&name, args)?;
            args.push(self.constant(separator));
            args = super::charsets::unmix(&name, args)?;
        }
        let mut types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        if name == "count" && types.len() > 1 {
            if !distinct {
                return Err(Error::syntax("COUNT takes several arguments only with DISTINCT"));
            }
            types.truncate(1);
        }
        let aggregate = Aggregate::resolve(&name, &types, self.cx)?;
        self.bindings.calls.extend(super::call::dependent_call(&name, &args));
        let mut args = args.into_iter().map(|arg| arg.read_as(&aggregate.ty)).collect();
        // For DISTINCT and for a window, MySQL first stores the argument in a temporary table.
        if !distinct && call.over.is_none() {
            args = super::branches::branches_for_call(&name, &aggregate.ty, args);
        }
        Ok(AggregateCall { name, aggregate, args, distinct, order, slot: 0 })
    }
}
