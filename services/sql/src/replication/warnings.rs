//! Refuses a statement event that has stored a substitute for a value, unless the source is known to
//! store the same one.

use super::determinism::refuse;
use replication::{Query, Setting};
use sql_query::schema::{Column, Table};
use sql_types::{Context, Error, Kind, Level, Result, Warning};

/// The warnings after which MariaDB has the same rows, except in the columns of [`differs`]: those
/// about rows that IGNORE skips, missing values, divisions by zero, and values that do not fit.
/// A failed check is not among them, since MariaDB's MODIFY drops the check of its column.
const KNOWN: [u16; 13] =
    [1062, 1451, 1452, 1048, 1364, 1365, 1264, 1265, 1292, 1299, 1366, 1406, 1441];

/// Takes the warnings of a statement that has written these tables.
pub fn check(query: &Query, written: &[&Table], cx: &Context) -> Result<()> {
    let (count, warnings) = (cx.warning_count(), cx.take_warnings());
    let columns = || written.iter().flat_map(|table| &table.columns);
    let substitute = |column: &Column| {
        format!(
            "what the source stores in the column {} for a value that does not fit",
            column.name
        )
    };
    for Warning { error, .. } in warnings.iter().filter(|it| it.level != Level::Note) {
        if query.is_mariadb && !KNOWN.contains(&error.code) {
            return refuse(Some(format!("what MariaDB does after \"{}\"", error.message)));
        }
        let is_meant = |column: &&Column| {
            differs(query, column, *error == Error::null_in_column(&column.name))
                && error.code != 1364
                && error.message.contains(&format!("olumn '{}'", column.name))
        };
        refuse(columns().find(is_meant).map(substitute))?;
    }
    // The warnings that were not kept may have been about any column.
    let may_differ = |it: &&Column| differs(query, it, false) || differs(query, it, true);
    refuse(columns().filter(|_| count > warnings.len()).find(may_differ).map(substitute))
}

/// Whether the source may store something else for a NULL, or for another value that does not fit.
fn differs(query: &Query, Column { ty, .. }: &Column, is_null: bool) -> bool {
    let is_implicit = query.settings.contains(&Setting::ImplicitTimestamps);
    match ty.kind {
        _ if is_null && ty.nullable => false,
        // The source takes the current time, or the first label.
        Kind::Timestamp => is_null && (query.is_mariadb || is_implicit),
        Kind::Enum => is_null && query.is_mariadb,
        Kind::Time | Kind::Set | Kind::Float | Kind::Double => !is_null && query.is_mariadb,
        _ => false,
    }
}
