//! How index builds, rebuilds and repairs wait and retry when the cluster fails one of their steps.

use sql_query::store_error;
use sql_store::Wait;
use sql_types::Error;
use std::time::Duration;

/// The pause before a step is tried again after the cluster has failed it.
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long a node waits for the lock of a build or repair that another node runs.
pub const OWNER_WAIT: Wait = Wait::For(Duration::from_secs(3600));

/// Whether a step failed for a lock or because the cluster was unavailable.
pub fn is_transient(error: &Error) -> bool {
    let (reason, code) = (String::new, |error| store_error(error).code);
    let outages = [sql_store::Error::Unavailable(reason()), sql_store::Error::Unknown(reason())];
    matches!(error.code, 1205 | 1213) || outages.map(code).contains(&error.code)
}
