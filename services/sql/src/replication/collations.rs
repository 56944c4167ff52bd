//! Finds comparisons of text under the default collation of utf8mb4, which is another on MariaDB.
//! `CONVERT(… USING utf8mb4)`, `CAST` and `_utf8mb4` give such text.

use sql_query::BoundCall;
use sql_types::Collation;

/// Describes the first call whose result this server's default collation decides.
pub fn default_comparison(calls: &[BoundCall]) -> Option<String> {
    let compares = |call: &&BoundCall| {
        call.deciding_texts().iter().any(|ty| ty.collation == Collation::DEFAULT)
    };
    let name = calls.iter().find(compares)?.name.to_uppercase();
    Some(format!("the source's default collation of utf8mb4 in {name}()"))
}
