//! Lists the calls that are bound, for a caller that must judge what a statement computes.

use sql_types::{Argument, Context, Type, Value};

use super::Binder;
use crate::expr::{Expr, Op};

/// One use of a function, an operator or an aggregate, by its name in lower case.
///
/// `cast` and `store`, which is an assignment to a column, have the target as a second argument.
/// `case` has the results of a conditional, and `distinct` has keys that rows are grouped by.
#[derive(Clone, Debug)]
pub struct BoundCall {
    /// Its name.
    pub name: String,
    /// Its arguments. `NOW()` counts as a constant.
    pub arguments: Vec<Argument>,
}

impl Binder<'_> {
    pub(super) fn record<'e>(&mut self, name: &str, args: impl IntoIterator<Item = &'e Expr>) {
        let Some(seen) = &mut self.bindings.seen else { return };
        let describe = |arg: &Expr| Argument { ty: arg.ty.clone(), constant: value(arg, self.cx) };
        let arguments = args.into_iter().map(describe).collect();
        seen.push(BoundCall { name: name.to_owned(), arguments });
    }

    pub(super) fn record_conversion(&mut self, name: &str, value: &Expr, to: &Type) {
        if self.bindings.seen.is_some() {
            self.record(name, [value, &Expr::slot(0, to.clone())]);
        }
    }
}

fn value(expr: &Expr, cx: &Context) -> Option<Value> {
    match &expr.op {
        Op::Constant(value) => Some(value.clone()),
        Op::Call(_, function) if !expr.volatile => {
            let values = expr.args.iter().map(|arg| value(arg, cx));
            function.call(&values.collect::<Option<Vec<_>>>()?, &cx.quiet()).ok()
        }
        _ => None,
    }
}
