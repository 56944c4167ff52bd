//! Checks the definition of a FULLTEXT index.

use super::indexes::column_of;
use sql_query::schema::{Column, Index, Table, same_name};
use sql_types::{Error, Kind, Result};

/// Refuses an index that replaces one which differs only in its parser. MySQL would keep the old
/// index in silence, so a replica would find other rows than its source.
pub fn check_replaced(old: &Table, index: &Index) -> Result<()> {
    let is_replaced = |it: &Index| {
        it.fulltext.is_some()
            && it.fulltext != index.fulltext
            && same_name(&it.name, &index.name)
            && it.parts == index.parts
    };
    if !old.indexes.iter().any(is_replaced) {
        return Ok(());
    }
    Err(Error::unsupported(format!(
        "another parser for the index {} in one statement; drop the index first, or use a new name",
        index.name
    )))
}

/// Checks an index against the final columns. Like MySQL, it ignores the lengths of prefixes.
pub fn check(table: &Table, index: &mut Index) -> Result<()> {
    if table.temporary {
        return Err(Error::new(1796, "Cannot create FULLTEXT index on temporary InnoDB table"));
    }
    let collation = column_of(table, &index.parts[0]).ty.collation;
    for part in &mut index.parts {
        let column @ Column { name, ty, .. } = column_of(table, part);
        let is_text =
            ty.is_text() && (ty.is_blob() || matches!(ty.kind, Kind::Char | Kind::VarChar));
        if part.descending {
            let message = "Incorrect usage of spatial/fulltext/hash index and explicit index order";
            return Err(Error::new(1221, message));
        } else if column.is_virtual() {
            let message = "'Fulltext index on virtual generated column' is not supported for generated columns.";
            return Err(Error::new(3106, message));
        } else if !is_text || ty.collation != collation {
            let code = if ty.kind == Kind::Json { 3152 } else { 1283 };
            return Err(Error::new(
                code,
                format!("Column '{name}' cannot be part of FULLTEXT index"),
            ));
        }
        part.prefix = None;
    }
    Ok(())
}
