//! Finds where the source would choose another collation. Its default for utf8mb4 may be another,
//! and MariaDB combines a table's options otherwise.

use crate::syntax::change::Change;
use replication::Query;
use sql_query::BoundCall;
use sql_types::{Collation, Error, Result};

/// Checks the options of a table, after the source's default collation has been written into them.
pub fn check_options(query: &Query, changes: &[Change]) -> Result<()> {
    let (mut named, mut converts) = (Vec::new(), false);
    for change in changes {
        if let Change::Collation(text) | Change::Convert(text) = change {
            named.extend(text.resolve()?);
            converts |= matches!(change, Change::Convert(_));
        }
    }
    let Some(last) = named.last().filter(|last| named.iter().any(|it| it != *last)) else {
        return Ok(());
    };
    // It may have been added to a CHARACTER SET, and would then undo an earlier COLLATE.
    let may_be_added = last.id() == query.utf8mb4_collation && *last != Collation::DEFAULT;
    if may_be_added || converts && query.is_mariadb {
        return Err(Error::unsupported(
            "several options for the collation of a table; run the statement here with the \
             collations that the source shows, and skip it",
        ));
    }
    Ok(())
}

/// Describes the first call whose result this server's default collation decides.
/// `CONVERT(… USING utf8mb4)`, `CAST` and `_utf8mb4` give text of that collation.
pub fn default_comparison(calls: &[BoundCall]) -> Option<String> {
    let compares = |call: &&BoundCall| {
        call.deciding_texts().iter().any(|ty| ty.collation == Collation::DEFAULT)
    };
    let name = calls.iter().find(compares)?.name.to_uppercase();
    Some(format!("the source's default collation of utf8mb4 in {name}()"))
}
