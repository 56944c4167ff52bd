//! Checks the definition of a FULLTEXT index.

use super::indexes::column_of;
use sql_query::schema::{Column, Index, Table};
use sql_types::{Error, Kind, Result};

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
