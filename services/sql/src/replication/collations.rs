//! Refuses a statement that compares text under the default collation of utf8mb4, if the source's
//! default is another. `CONVERT(… USING utf8mb4)`, `CAST` and `_utf8mb4` give such text.

use replication::Query;
use sql_query::BoundCall;
use sql_types::Collation;

/// Why the calls of a statement may give another result on the source.
pub fn dependency(query: &Query, calls: &[BoundCall]) -> Option<String> {
    // MariaDB has no column with this server's default collation.
    let converts = || query.text.windows(7).any(|it| it.eq_ignore_ascii_case(b"utf8mb4"));
    if query.utf8mb4_collation == Collation::DEFAULT.id() || !query.is_mariadb && !converts() {
        return None;
    }
    default_comparison(calls)
}

/// Describes the first call whose result this server's default collation decides.
pub fn default_comparison(calls: &[BoundCall]) -> Option<String> {
    let compares = |call: &&BoundCall| {
        call.deciding_texts().iter().any(|ty| ty.collation == Collation::DEFAULT)
    };
    let name = calls.iter().find(compares)?.name.to_uppercase();
    Some(format!("the source's default collation of utf8mb4 in {name}()"))
}
