//! What the engine needs to know of definitions. `sql_ddl` computes and prints them.

pub mod expression;
pub mod programs;
mod sys_views;
pub mod system_tables;

use crate::catalog::StoredTable;
use sql_query::schema::{Column, ColumnId, Table, TableId, TableName};
use sql_types::{Collation, Context, Type, Value};
use std::sync::Arc;

/// A table without columns.
pub fn empty_table(
    name: TableName,
    collation: Collation,
    temporary: bool,
    cx: &Context,
) -> StoredTable {
    let table = Table {
        id: TableId(0),
        name,
        kind: Default::default(),
        columns: Vec::new(),
        indexes: Vec::new(),
        foreign_keys: Vec::new(),
        checks: Vec::new(),
        temporary,
        collation: collation.name().to_owned(),
        comment: String::new(),
        next_column_id: 1,
        next_index_id: 1,
        partitioning: None,
    };
    StoredTable {
        table: Arc::new(table),
        complete_since: 0,
        late_indexes: None,
        created_micros: cx.now_micros,
        explicit_collations: Vec::new(),
        implicit_indexes: Vec::new(),
        options: Vec::new(),
        build: None,
        statistics: None,
        sampled_id: None,
        histograms: Vec::new(),
        has_other_engine: false,
        former_columns: Default::default(),
        repeats_rows: false,
        unlogged_defaults: Vec::new(),
        rebuild: None,
        last_rebuild: None,
    }
}

/// A column without any options, which gets the table's next id.
pub fn plain_column(table: &mut Table, name: String, ty: Type) -> Column {
    table.next_column_id += 1;
    Column {
        id: ColumnId(table.next_column_id - 1),
        name,
        ty,
        default: None,
        absent_value: Value::Null,
        on_update_now: false,
        auto_increment: None,
        generated: None,
        invisible: false,
        comment: String::new(),
    }
}

/// Whether a column exists only for an index on an expression.
pub fn is_hidden(column: &Column) -> bool {
    column.name.starts_with("!hidden!")
}
