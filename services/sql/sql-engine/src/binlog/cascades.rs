//! Refuses a cascade that InnoDB would not run, or would run otherwise. No binlog has its rows, so
//! a source and its replica must each find the same ones.

use crate::catalog::Catalog;
use sql_query::schema::{ForeignKey, Table};
use sql_types::{Error, Kind, Result, Type, Value};

/// Checks a row that a cascade changes.
pub fn check(catalog: &Catalog, child: &Table, row: &[Value]) -> Result<()> {
    let is_set =
        |key: &&ForeignKey| key.columns.iter().all(|id| !row[child.position(*id)].is_null());
    let keys = || child.foreign_keys.iter().filter(|key| key.changes_rows()).filter(is_set);
    for key in keys() {
        let Some(parent) = catalog.table(&key.parent).map(|it| &it.table) else { continue };
        let is_found = key.columns.iter().zip(&key.parent_columns).all(|(id, name)| {
            let (at, other) = (child.position(*id), parent.column_named(name));
            other.is_none_or(|it| {
                is_stored_alike(&child.columns[at].ty, &parent.columns[it].ty, &row[at])
            })
        });
        let what = match () {
            () if !is_found => {
                "between a padded CHAR and another type, or between columns of other \
                lengths, digits or collations, which MySQL does not run; \
                give both the same type"
            }
            () if keys().any(|other| conflicts(key, other)) => {
                "beside another action on the same column, since MySQL \
                may run the other first; drop one of the keys"
            }
            () => continue,
        };
        return Err(Error::unsupported(format!("a cascade of {} {what}", key.name)));
    }
    Ok(())
}

/// InnoDB looks for the parent's stored bytes. Those of a CHAR include its padding.
fn is_stored_alike(own: &Type, other: &Type, value: &Value) -> bool {
    let stored = |ty: &Type| {
        value.string_bytes().max(if ty.kind == Kind::Char { ty.length as usize } else { 0 })
    };
    match own.kind {
        _ if own.is_string() => {
            own.collation == other.collation
                && (!own.is_text() || own.collation.pads() || stored(own) == stored(other))
        }
        Kind::Decimal => (own.length, own.scale) == (other.length, other.scale),
        Kind::Bit => own.length.div_ceil(8) == other.length.div_ceil(8),
        _ => !own.is_temporal() || own.scale.div_ceil(2) == other.scale.div_ceil(2),
    }
}

/// InnoDB follows the keys of one parent in the order of its indexes.
fn conflicts(key: &ForeignKey, other: &ForeignKey) -> bool {
    key.parent == other.parent
        && key.parent_columns != other.parent_columns
        && key.columns.iter().any(|it| other.columns.contains(it))
        && (key.on_delete, key.on_update) != (other.on_delete, other.on_update)
}
