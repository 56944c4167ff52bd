//! `sys.schema_unused_indexes`.

use super::{missing_node, visible};
use sql_engine::catalog::Object;
use sql_engine::listing::{Row, row};
use sql_engine::session::Session;
use sql_query::schema::{Index, IndexState};
use sql_types::Result;

/// The indexes that no node has read since it started. As in MySQL, unique ones are left out, since
/// they have a purpose without that.
pub async fn rows(session: &mut Session) -> Result<Vec<Row>> {
    let catalog = session.engine().newest_catalog().await?;
    let gathered = session.engine().index_use.gather().await;
    let warning = |node: &u64| missing_node(*node, "indexes that only it uses are listed too");
    session.warn_at_end(gathered.missing.iter().map(warning).collect());
    let mut rows = Vec::new();
    for stored in visible(session, &catalog, None, None).filter_map(Object::as_table) {
        let (table, name) = (&stored.table, &stored.table.name);
        let is_unused = |index: &&Index| {
            !index.unique
                && index.state == IndexState::Public
                && !gathered.used.contains(&(table.id, index.id))
        };
        let unused = table.indexes.iter().filter(is_unused);
        rows.extend(unused.map(|index| row![&*name.database, &*name.name, &*index.name]));
    }
    Ok(rows)
}
