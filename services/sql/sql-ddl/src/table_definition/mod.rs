//! Computes and prints the definitions of tables, without any I/O.
//!
//! [`apply`] computes a table's new definition from its old one and the clauses of a statement.
//! CREATE TABLE starts from a table without columns. As in MySQL, the order of the clauses hardly
//! matters: those that drop or change something use its old name, and those that add a key use the
//! new names of its columns.

pub(crate) mod columns;
pub(crate) mod constraints;
pub mod create_table;
pub mod draft;
mod fulltext;
pub mod indexes;
pub mod partition_text;
pub mod partitions;
pub(crate) mod spatial;

use draft::{Draft, names_other_engine};
use sql_engine::catalog::StoredTable;
use sql_engine::syntax::change::Change;
use sql_types::{Context, Result};

/// Applies the changes, except for a new name of the table and AUTO_INCREMENT's next value.
pub fn apply(old: &StoredTable, cx: &Context, changes: &[Change]) -> Result<StoredTable> {
    let mut draft = Draft::new(old, cx);
    let options = draft.apply_options(changes)?;
    constraints::drop(&mut draft, changes)?;
    indexes::drop(&mut draft, changes)?;
    columns::apply(&mut draft, changes)?;
    indexes::apply(&mut draft, changes)?;
    constraints::apply(&mut draft, changes)?;
    indexes::finish(&mut draft)?;
    columns::finish(&mut draft)?;
    partitions::apply(&mut draft, changes)?;
    let has_other_engine = names_other_engine(changes).unwrap_or(old.has_other_engine);
    Ok(StoredTable { options, has_other_engine, ..draft.into_stored() })
}
