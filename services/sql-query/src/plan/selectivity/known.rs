//! The values that are known before a statement runs.

use sql_types::{Context, Value};

use crate::expr::{Expr, Op};

/// Larger expressions and longer strings are not evaluated for an estimate.
const EVALUATED_SIZE_MAX: usize = 24;
const EVALUATED_BYTES_MAX: usize = 1024;
/// The functions that are evaluated besides those that return a time.
const CHEAP: [&str; 10] =
    ["+", "-", "*", "/", "concat", "lower", "upper", "unix_timestamp", "date_add", "date_sub"];

/// The parameters and the context of a statement. The default knows only constants.
#[derive(Default)]
pub(crate) struct Known {
    parameters: Vec<Value>,
    pub(super) cx: Context,
    has_context: bool,
}

impl Known {
    pub fn new(parameters: &[Value], cx: &Context) -> Known {
        Known { parameters: parameters.to_vec(), cx: cx.quiet(), has_context: true }
    }

    /// Returns the value of a constant, a parameter or a cheap function of them. It may differ from
    /// what the executor computes, so it must serve only for estimates.
    pub fn value(&self, expr: &Expr) -> Option<Value> {
        if expr.volatile || expr.size > EVALUATED_SIZE_MAX {
            return None;
        }
        let value = match &expr.op {
            Op::Constant(value) => value.clone(),
            // A statement is prepared with NULL for each parameter.
            Op::Parameter(at) => self.parameters.get(*at).filter(|it| !it.is_null())?.clone(),
            Op::Convert | Op::Retype | Op::ValidText | Op::ValidIn(..) => {
                self.value(&expr.args[0])?
            }
            Op::Call(name, function)
                if self.has_context && (expr.ty.is_temporal() || CHEAP.contains(&&**name)) =>
            {
                let args = expr.args.iter().map(|arg| self.value(arg));
                function.call(&args.collect::<Option<Vec<_>>>()?, &self.cx).ok()?
            }
            _ => return None,
        };
        (value.string_bytes() <= EVALUATED_BYTES_MAX).then_some(value)
    }
}
