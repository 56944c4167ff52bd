//! Counts rows for EXPLAIN, where tools act on its estimate.
//!
//! The planner takes a fixed share of a table for any range. MySQL looks into the index instead, and
//! pt-table-checksum relies on that: it skips a chunk whose estimate is twice what it expects, and a
//! table without a key that does not seem small.

use sql_types::Result;

use crate::exec::{Cursor, Run};
use crate::plan::{Node, Operator};
use crate::syntax::statement::Body;
use crate::syntax::tree::{Factor, HintKind, Joins, QueryBody};

/// The most rows that are counted for an aggregate over a forced index, which is a tool's chunk.
const CHUNK_ROWS_MAX: u64 = 2_000_000;
/// The same for a whole table.
const TABLE_ROWS_MAX: u64 = 2_000;

pub(crate) fn forces_index(body: &Body) -> bool {
    let Body::Query(query) = body else { return false };
    let QueryBody::Select(select) = &query.body else { return false };
    matches!(&select.from[..], [Joins { first: Factor::Table(table), .. }]
        if table.hints.iter().any(|it| it.kind == HintKind::Force))
}

/// The rows that the only scan of a query finds, if it is such a query and they are few enough.
pub(crate) async fn count(
    mut node: &Node,
    forces_index: bool,
    run: &mut Run<'_>,
) -> Result<Option<u64>> {
    let mut aggregates = false;
    let scan = loop {
        node = match &node.operator {
            Operator::Scan(scan) => break scan,
            Operator::Aggregate(plan) => {
                aggregates = true;
                &plan.input
            }
            Operator::Sort(sort) => &sort.input,
            Operator::Guard { input, .. } | Operator::Project { input, .. } => &**input,
            _ => return Ok(None),
        };
    };
    let has_effects = scan.filter.as_ref().is_some_and(|it| it.volatile || it.waits);
    let most = match () {
        () if scan.lock.is_some() || scan.search.is_some() || has_effects => return Ok(None),
        () if forces_index && aggregates => CHUNK_ROWS_MAX,
        () if scan.filter.is_none() => TABLE_ROWS_MAX,
        () => return Ok(None),
    };
    let (mut cursor, mut count) = (Cursor::new(node), 0);
    while cursor.next(run).await? {
        count += 1;
        if count > most {
            return Ok(Some(count.max(node.rows as u64)));
        }
    }
    Ok(Some(count.max(1)))
}
