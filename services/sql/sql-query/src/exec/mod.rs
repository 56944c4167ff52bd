//! The executor pulls rows through a plan, one at a time.
//!
//! Each operator has a [`Cursor`] that leaves its current row in the slots of the [`Run`]. Rows
//! stream unless an operator must keep them. Those move to temporary files at the memory limit,
//! except for a recursive query, which fails there.
//!
//! Most rows are at hand when they are asked for. So a cursor first tries a plain call, and makes a
//! future only if it has to wait. A long scan passes its pages through one loop (`bulk`), or has
//! the leaders of its shards do that (`fragment`).
//!
//! Operators evaluate expressions, and subqueries in those read operators. That way back leads only
//! through `open`, which [`start`] gives to the run. So `run`, `cursor` and `eval` know no operator.

mod adaptive;
mod aggregate;
mod attempt;
mod batches;
mod bulk;
mod cursor;
mod date_coercion;
mod eval;
mod fold;
mod found;
mod fragment;
mod frames;
mod guess;
pub(crate) mod index_trial;
mod join;
mod json_table;
mod key_sets;
mod locking;
mod lookup;
mod loose;
mod memo;
pub(crate) mod memory;
mod outdated_offsets;
mod pages;
mod ranges;
mod read_committed;
pub(crate) mod reads;
mod row_table;
mod run;
mod scan;
mod selection;
mod sets;
mod simple;
mod sorted_file;
pub(crate) mod sorter;
mod span;
mod spill;
mod spool;
mod subquery;
mod text_search;
mod topic;
mod window;

use sql_types::Value;

use crate::ir::{Node, Operator};
use crate::session::Environment;
use cursor::Advance;
pub(crate) use cursor::Cursor;
pub use fragment::serve_fragments;
pub(crate) use guess::load_guessed_row;
pub(crate) use run::{Interleaved, Measured, Run};
pub use spool::{Spool, Spooled};

/// Begins to run a statement.
pub(crate) fn start<'a, 'e: 'a>(
    environment: Environment<'e>,
    parameters: &'a [Value],
    slot_count: usize,
) -> Run<'a> {
    Run::new(environment, parameters, slot_count, open)
}

fn open<'p>(node: &'p Node) -> Box<dyn Advance + 'p> {
    use simple::{Filter, Guard, Limited, Project, Values, Virtual};
    let read = Cursor::new;
    match &node.operator {
        Operator::Values { rows, first } => Box::new(Values { rows: rows.iter(), first: *first }),
        Operator::Scan(scan) => Box::new(scan::ScanCursor::new(scan)),
        Operator::Virtual { table, first, equal, .. } => {
            Box::new(Virtual { table, first: *first, equal, rows: None })
        }
        Operator::Topic(scan) => Box::new(topic::TopicCursor { scan, rows: None }),
        Operator::JsonTable(table) => Box::new(json_table::JsonCursor { table, rows: None }),
        Operator::Shared { query, first, .. } => Box::new(lookup::SharedCursor::new(query, *first)),
        Operator::Working { id, first, .. } => {
            Box::new(sets::Working { id: *id, first: *first, position: 0 })
        }
        Operator::Filter { input, condition } => Box::new(Filter { input: read(input), condition }),
        Operator::Guard { input, condition } => {
            Box::new(Guard { input: read(input), condition: Some(condition) })
        }
        Operator::Project { input, outputs } => Box::new(Project { input: read(input), outputs }),
        Operator::Join { left, right, batch } => {
            Box::new(join::Join::new(left, right, batch.as_deref()))
        }
        Operator::Outer { input, slots, matched } => {
            Box::new(join::Outer::new(read(input), slots, *matched))
        }
        Operator::Lookup(lookup) => Box::new(lookup::LookupCursor::new(lookup)),
        Operator::Aggregate(aggregation) => Box::new(aggregate::AggregateCursor::new(aggregation)),
        Operator::Decorrelated(plan) => Box::new(adaptive::DecorrelatedCursor { plan: Some(plan) }),
        Operator::Window(window) => Box::new(window::WindowCursor::new(window)),
        Operator::Sort(sort) => Box::new(simple::Sorting { sort, sorted: None }),
        Operator::Distinct { input, keys, saved } => {
            Box::new(sets::Distinct::new(input, keys, saved))
        }
        Operator::Limit { input, limit } => {
            Box::new(Limited { input: read(input), limit, left: None })
        }
        Operator::Append(inputs) => Box::new(sets::Append { inputs: inputs.iter(), current: None }),
        Operator::Difference(difference) => Box::new(sets::DifferenceCursor::new(difference)),
        Operator::Recursive(recursive) => Box::new(sets::RecursiveCursor::new(recursive)),
    }
}
