//! Warns of the virtual columns that the source may compute otherwise. No copy can repair those.

use sql_engine::binlog::known;
use sql_engine::schema::is_hidden;
use sql_query::schema::{ColumnId, Table, TableId};
use sql_replication::replica::warn_of_virtual_column;
use sql_types::Result;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The virtual columns that an applier has looked at, with their expressions.
pub type Seen = BTreeSet<(TableId, ColumnId, Option<String>)>;

/// It warns of each column once.
pub fn warn(seen: &mut Seen, is_mariadb: bool, table: &Arc<Table>) -> Result<()> {
    for column in table.columns.iter().filter(|it| it.is_virtual() && !is_hidden(it)) {
        let expression = column.generated.as_ref().map(|it| it.expression.clone());
        if !seen.insert((table.id, column.id, expression)) {
            continue;
        }
        let cx = &sql_engine::binlog::expressions::binding_context();
        if is_mariadb || known::dependency(table, column, cx)?.is_some() {
            warn_of_virtual_column(&table.name, &column.name);
        }
    }
    Ok(())
}
