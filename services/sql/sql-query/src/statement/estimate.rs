//! Counts rows for EXPLAIN, where tools act on its estimate.
//!
//! For a statement on one table, EXPLAIN looks into the indexes as the scan would, and shows the one
//! that wins with the number of its entries. pt-table-checksum relies on such numbers: it skips a
//! chunk whose estimate is twice what it expects, and a table without a key that does not seem small.

use sql_types::Result;

use crate::exec::index_trial::index_dive;
use crate::exec::{Cursor, Run};
use crate::ir::{Node, Operator, Probe};
use crate::syntax::statement::Body;
use crate::syntax::tree::{Factor, HintKind, Joins, QueryBody};

/// The most rows that are counted for an aggregate over a forced index, which is a tool's chunk.
const CHUNK_ROWS_MAX: u64 = 2_000_000;
/// The same for the entries of any other scan.
const ENTRIES_MAX: usize = 2_000;

/// How the only scan of a statement would run.
#[derive(Clone, Copy)]
pub(crate) struct Counted<'p> {
    pub probes: &'p [Probe],
    pub rows: u64,
}

pub(crate) fn forces_index(body: &Body) -> bool {
    let Body::Query(query) = body else { return false };
    let QueryBody::Select(select) = &query.body else { return false };
    matches!(&select.from[..], [Joins { first: Factor::Table(table), .. }]
        if table.hints.iter().any(|it| it.kind == HintKind::Force))
}

/// Looks at the only scan of a statement, if it is such a statement.
pub(crate) async fn count<'p>(
    mut node: &'p Node,
    forces_index: bool,
    run: &mut Run<'_>,
) -> Result<Option<Counted<'p>>> {
    let mut aggregates = false;
    let scan = loop {
        node = match &node.operator {
            Operator::Scan(scan) => break scan,
            Operator::Aggregate(plan) => {
                aggregates = true;
                &plan.input
            }
            Operator::Sort(sort) => &sort.input,
            Operator::Guard { input, .. }
            | Operator::Project { input, .. }
            | Operator::Distinct { input, .. }
            | Operator::Limit { input, .. } => &**input,
            _ => return Ok(None),
        };
    };
    let has_effects = scan.filter.as_ref().is_some_and(|it| it.volatile || it.waits);
    let is_plain = scan.lock.is_none() && scan.search.is_none() && !has_effects;
    if forces_index && aggregates && is_plain {
        // The limits of a chunk may be conditions that no index serves, such as those on an ENUM.
        let (mut cursor, mut rows) = (Cursor::new(node), 0);
        while rows <= CHUNK_ROWS_MAX && cursor.next(run).await? {
            rows += 1;
        }
        let least = if rows > CHUNK_ROWS_MAX { node.rows as u64 } else { 1 };
        return Ok(Some(Counted { probes: &scan.probes, rows: rows.max(least) }));
    }
    Ok(index_dive(scan, ENTRIES_MAX, run).await?.map(|(probes, entries)| {
        let rows = entries.unwrap_or((node.rows.ceil() as usize).max(ENTRIES_MAX + 1));
        Counted { probes, rows: rows.max(1) as u64 }
    }))
}
