//! Checks spatial columns and SPATIAL indexes.
//!
//! As in MySQL, every index on a spatial column is a SPATIAL one. No function searches by area, so
//! it is stored as an ordinary index on the first bytes of the value, which serves `=`.

use super::indexes::column_of;
use sql_engine::syntax::change::{IndexKind, IndexSpec};
use sql_query::schema::{Index, IndexPart, Table};
use sql_types::{Error, Result, Spatial, Type};

/// What MySQL shows as the SUB_PART of such an index.
const PREFIX_BYTES: u32 = 32;

/// The type of a column with its SRID attribute.
pub fn with_srid(mut ty: Type, srid: Option<u64>) -> Result<Type> {
    if let Some(srid) = srid {
        let misplaced = || Error::new(1221, "Incorrect usage of SRID and non-geometry column");
        ty.spatial.as_mut().ok_or_else(misplaced)?.srid = Some(Spatial::check_srid(srid)?);
    }
    Ok(ty)
}

pub fn is_spatial(table: &Table, index: &Index) -> bool {
    index.parts.iter().any(|part| column_of(table, part).ty.is_spatial())
}

/// Checks the parts of a new index against the way in which it was declared.
pub fn check_declared(table: &Table, spec: &IndexSpec, parts: &[IndexPart]) -> Result<()> {
    for part in parts {
        let is_spatial = column_of(table, part).ty.is_spatial();
        if spec.kind == IndexKind::Spatial && !is_spatial {
            return Err(not_spatial());
        } else if is_spatial && part.prefix.is_some() {
            return Err(Error::new(1089, "Incorrect prefix key; a SPATIAL index has no prefix"));
        }
    }
    Ok(())
}

/// Checks an index against the final columns, if it is or was a SPATIAL one.
pub fn check(old: &Table, table: &Table, index: &mut Index) -> Result<()> {
    if !is_spatial(table, index) {
        let is_same = |it: &&Index| it.id == index.id && it.parts == index.parts;
        let was_spatial = old.indexes.iter().find(is_same).is_some_and(|it| is_spatial(old, it));
        return if was_spatial { Err(not_spatial()) } else { Ok(()) };
    }
    let column = column_of(table, &index.parts[0]);
    let was_ordered = old.indexes.iter().any(|it| it.id == index.id && !is_spatial(old, it));
    let (code, message) = if index.parts.len() > 1 {
        (1070, "Too many key parts specified; max 1 parts allowed")
    } else if index.unique {
        (3728, "Spatial indexes can't be primary or unique indexes.")
    } else if index.parts[0].descending || was_ordered {
        (1221, "Incorrect usage of spatial/fulltext/hash index and explicit index order")
    } else if column.is_virtual() {
        (
            3106,
            "'Spatial index on virtual generated column' is not supported for generated columns.",
        )
    } else if column.ty.nullable {
        (1252, "All parts of a SPATIAL index must be NOT NULL")
    } else {
        index.parts[0].prefix = Some(PREFIX_BYTES);
        return Ok(());
    };
    Err(Error::new(code, message))
}

fn not_spatial() -> Error {
    Error::new(1687, "A SPATIAL index may only contain a geometrical type column")
}
