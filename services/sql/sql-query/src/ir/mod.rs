//! The intermediate representation of a statement, which the binder, the planner and the executor
//! share. A subquery is an expression that contains operators, so `expr` and `operator` belong
//! together. `logical` has a query before it is planned.

mod alternatives;
mod expr;
mod logical;
mod operator;
pub(crate) mod partition;
mod residual;
mod scan;
mod variables;

pub(crate) use alternatives::*;
pub(crate) use expr::*;
pub(crate) use logical::*;
pub(crate) use operator::*;
pub(crate) use scan::*;
pub(crate) use variables::is_changing_number;
