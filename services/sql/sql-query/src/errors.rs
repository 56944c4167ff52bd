//! MySQL's errors for failures of the store, and for a limit of the session.

use sql_types::Error;

/// Returns MySQL's error for a failure of the store. The number is 1213 exactly when the whole
/// transaction has been rolled back.
pub fn store_error(error: sql_store::Error) -> Error {
    use sql_store::Error as Store;
    match error {
        Store::LockTimeout => Error::lock_wait_timeout(),
        Store::WouldWait => Error::new(
            3572,
            "Statement aborted because lock(s) could not be acquired immediately and NOWAIT is \
             set.",
        ),
        Store::Deadlock => Error::deadlock(),
        Store::Aborted(why) => {
            Error::new(1213, format!("Transaction aborted: {why}; try restarting transaction"))
        }
        Store::Unavailable(_) | Store::Restoring => {
            Error::new(1297, format!("Got temporary error: {error}"))
        }
        Store::DiskFull => Error::new(
            1114,
            "The table is full, because the cluster's disks are; use DROP or TRUNCATE, purge \
             the binary logs, delete rows in smaller batches with sql_log_bin = 0, or enlarge the \
             disks",
        ),
        Store::Unknown(_) => Error::new(1180, format!("Got error during COMMIT: {error}")),
        Store::TooLarge { what: "key", .. } => Error::new(1071, format!("Key too long: {error}")),
        Store::TooLarge { what: "value", .. } => {
            Error::new(1118, format!("Row size too large: {error}"))
        }
        Store::TooLarge { .. } => Error::new(1197, format!("Transaction too large: {error}")),
        Store::TemporaryFile(why) => Error::new(
            3,
            format!(
                "Error writing or reading a temporary file: {why}; if the disk is full, use DROP \
                 or TRUNCATE, or delete rows in smaller batches"
            ),
        ),
        Store::Trimmed { .. } | Store::Internal(_) => Error::internal(error),
    }
}

pub(crate) fn too_many_rows(rows_max: u64) -> Error {
    let advice = "narrow the statement, add an index or raise underpin_max_rows_examined";
    Error::new(1104, format!("The statement has examined more than {rows_max} rows; {advice}"))
}
