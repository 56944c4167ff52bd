//! The values that are known before a statement runs.

use sql_types::{Context, Kind, Value};

use crate::ir::{Comparison, Expr, Op};
use crate::values::convert_keeping_bytes;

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
    /// The conditions on parameters on which the plan relies, each with whether it holds.
    pub(in crate::plan) decided: Vec<(Expr, bool)>,
}

impl Known {
    pub fn new(parameters: &[Value], cx: &Context) -> Known {
        let (parameters, decided) = (parameters.to_vec(), Vec::new());
        Known { parameters, cx: cx.quiet(), has_context: true, decided }
    }

    /// Returns whether a condition holds, if its literals and parameters decide that without raising
    /// anything. The plan then serves only parameters that give the same answer.
    pub fn decide(&mut self, condition: &Expr) -> Option<bool> {
        let holds = self.holds(condition)?;
        if !self.parameters.is_empty() {
            self.decided.push((condition.clone(), holds));
        }
        Some(holds)
    }

    pub(in crate::plan) fn holds(&self, condition: &Expr) -> Option<bool> {
        if !self.has_context || condition.size > EVALUATED_SIZE_MAX || !is_decidable(condition) {
            return None;
        }
        let cx = self.cx.quiet();
        let truth = self.exact_value(condition, &cx)?.truth(&cx).ok()?;
        (cx.warning_count() == 0).then_some(truth == Some(true))
    }

    fn exact_value(&self, expr: &Expr, cx: &Context) -> Option<Value> {
        let args = expr.args.iter().map(|arg| self.exact_value(arg, cx));
        let args = args.collect::<Option<Vec<_>>>()?;
        let value = match &expr.op {
            Op::Constant(value) => value.clone(),
            Op::Parameter(at) => self.parameters.get(*at)?.clone(),
            Op::Call(_, function) => function.call(&args, cx).ok()?,
            Op::Convert => {
                convert_keeping_bytes(args[0].clone(), &expr.args[0].ty, &expr.ty, cx).ok()?
            }
            Op::Present => Value::from(!args[0].is_null()),
            Op::Coalesce => args.into_iter().find(|it| !it.is_null()).unwrap_or_default(),
            Op::And | Op::Or => {
                let decisive = matches!(expr.op, Op::Or);
                let truths = args.iter().map(|it| it.truth(cx).ok()).collect::<Option<Vec<_>>>()?;
                match truths.contains(&Some(decisive)) {
                    true => Value::from(decisive),
                    false => Value::from((!truths.contains(&None)).then_some(!decisive)),
                }
            }
            _ => return None,
        };
        (value.string_bytes() <= EVALUATED_BYTES_MAX).then_some(value)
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

/// Returns whether an expression depends on no row, and on no setting that may change while a plan
/// is kept. A TIMESTAMP depends on the time zone, and a TIME may take the current date.
fn is_decidable(expr: &Expr) -> bool {
    let is_plain = match &expr.op {
        Op::Constant(_) | Op::Parameter(_) => true,
        Op::And | Op::Or | Op::Present | Op::Coalesce | Op::Convert => true,
        Op::Call(name, _) => {
            Comparison::named(name).is_some()
                || matches!(&**name, "<=>" | "in" | "not" | "isnull" | "cast")
                || name == "-" && expr.args.len() == 1
        }
        _ => false,
    };
    is_plain
        && !expr.volatile
        && !matches!(expr.ty.kind, Kind::Timestamp | Kind::Time)
        && expr.args.iter().all(is_decidable)
}
