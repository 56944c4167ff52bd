//! Computes the constant parts of an expression once for a run, instead of once for each row.
//!
//! A plan is made for any parameters and any time, so only a run can do this. A part is replaced by
//! its value only if computing it raises neither a warning nor an error. Any other part stays, and
//! raises them for exactly the rows that reach it.

use std::collections::BTreeMap;

use sql_types::Value;

use super::run::Run;
use crate::ir::{Expr, Op, Term};

/// A statement that has read fewer rows would gain nothing.
const ROWS_MIN: u64 = 64;
const EXPRESSIONS_MAX: usize = 256;
const TERMS_MAX: usize = 4096;
const HEIGHT_MAX: usize = 64;
/// The largest argument and result of a part that is computed.
const VALUE_BYTES_MAX: usize = 4 << 10;

/// Expressions by their address, each with its folded form if that differs. Keeping the expression
/// keeps its address from being used again.
#[derive(Default)]
pub(super) struct Folded(BTreeMap<usize, (Expr, Option<Expr>)>);

impl Run<'_> {
    /// Returns an expression that gives the same results in this run with less work, if there is one.
    pub(super) fn folded(&mut self, expr: &Expr) -> Option<Expr> {
        if expr.height == 1 || self.rows_examined < ROWS_MIN || !self.has_fixed_settings {
            return None;
        }
        let address = std::ptr::from_ref::<Term>(expr).addr();
        if let Some((_, folded)) = self.folded.0.get(&address) {
            return folded.clone();
        }
        let is_large = expr.size > TERMS_MAX || expr.height > HEIGHT_MAX;
        if is_large || self.folded.0.len() >= EXPRESSIONS_MAX {
            return None;
        }
        let folded = self.fold(expr);
        self.folded.0.insert(address, (expr.clone(), folded.clone()));
        folded
    }

    fn fold(&mut self, expr: &Expr) -> Option<Expr> {
        if let Op::Parameter(at) = expr.op {
            return Some(Expr::constant(self.parameters[at].clone(), expr.ty.clone()));
        }
        let mut changed: Vec<Option<Expr>> = expr.args.iter().map(|arg| self.fold(arg)).collect();
        if let Op::Call(_, function) = &expr.op {
            for (at, (new, old)) in changed.iter_mut().zip(&expr.args).enumerate() {
                let Some(value) = small_constant(new.as_ref().unwrap_or(old)) else { continue };
                if let Some(plain) = self.quietly(|run| function.plain_operand(at, value, run.cx)) {
                    *new = Some(Expr::constant(plain, old.ty.clone()));
                }
            }
        }
        let rebuilt = expr.with_args(changed);
        self.value_of(rebuilt.as_ref().unwrap_or(expr)).or(rebuilt)
    }

    /// Computes an operation whose arguments are constants.
    fn value_of(&mut self, expr: &Expr) -> Option<Expr> {
        let is_pure = matches!(expr.op, Op::Call(..) | Op::And | Op::Or | Op::Case | Op::Coalesce)
            || matches!(expr.op, Op::Convert | Op::Retype | Op::ValidText | Op::ValidIn(..))
            || matches!(expr.op, Op::ReadDate(_));
        if !is_pure || expr.volatile || !expr.args.iter().all(|it| small_constant(it).is_some()) {
            return None;
        }
        // A NULL may stand for a string that was too long for `quietly`.
        let value = self.quietly(|run| run.compute(expr).ok()).filter(|it| !it.is_null())?;
        (value.size() <= VALUE_BYTES_MAX).then(|| Expr::constant(value, expr.ty.clone()))
    }

    /// Returns what `compute` gives, unless it raises a warning. No row may need the value, so it
    /// may not build long strings either.
    fn quietly(&mut self, compute: impl FnOnce(&mut Self) -> Option<Value>) -> Option<Value> {
        let mut fork = self.cx.fork();
        fork.max_allowed_packet = fork.max_allowed_packet.min(VALUE_BYTES_MAX);
        let own = std::mem::replace(self.cx, fork);
        let value = compute(self);
        let fork = std::mem::replace(self.cx, own);
        value.filter(|_| fork.warning_count() == 0)
    }
}

fn small_constant(expr: &Expr) -> Option<&Value> {
    expr.as_constant().filter(|value| value.size() <= VALUE_BYTES_MAX)
}
