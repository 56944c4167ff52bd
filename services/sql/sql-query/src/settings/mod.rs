//! The settings of a session that planning and execution depend on.

mod switches;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub use switches::Switches;

/// The session's settings, apart from those in `sql_types::Context`.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Whether the client set CLIENT_FOUND_ROWS. Default: false.
    pub found_rows: bool,
    /// `foreign_key_checks`. Default: true.
    pub foreign_key_checks: bool,
    /// `sql_safe_updates`. Default: false.
    pub safe_updates: bool,
    /// `auto_increment_increment`. Default: 1.
    pub auto_increment_increment: u64,
    /// `auto_increment_offset`. Default: 1.
    pub auto_increment_offset: u64,
    /// The first id that a replicated statement generated on its source. Default: none.
    pub insert_id: Option<u64>,
    /// Whether an UPDATE fails if its join gives one row different values, and an INSERT if its ids
    /// depend on the rows that it skips. Default: false.
    pub refuses_ambiguous_updates: bool,
    /// Whether a negative zero is assigned as zero, as in MariaDB. Default: false.
    pub stores_positive_zero: bool,
    /// `sql_select_limit`. Default: no limit.
    pub select_limit: u64,
    /// Whether a query's rows are stored, so that strict mode holds for it. Default: false.
    pub stores_result: bool,
    /// Whether the transaction ends with the statement. Default: false.
    pub is_autocommit: bool,
    /// Set for the statements of a stored function or a trigger. Default: none.
    pub enclosing: Option<Enclosing>,
    /// `cte_max_recursion_depth`. Default: 1000, as in MySQL.
    pub recursion_depth_max: u64,
    /// `underpin_max_rows_examined`. Default: no limit.
    pub rows_examined_max: u64,
    /// `innodb_lock_wait_timeout`. Default: 50 seconds, as in MySQL.
    pub lock_wait: Duration,
    /// `optimizer_switch`. Default: all kinds of plans are allowed.
    pub optimizer: Switches,
    /// Whether `Session::row_changed` is called. Default: false.
    pub report_changes: bool,
    /// The memory that one statement may use for sorting, joining and grouping. Default: 256 MiB.
    pub memory_bytes_max: usize,
    /// The directory for temporary files. Without one, nothing spills to disk.
    pub spill_directory: Option<Arc<PathBuf>>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            found_rows: false,
            foreign_key_checks: true,
            safe_updates: false,
            auto_increment_increment: 1,
            auto_increment_offset: 1,
            insert_id: None,
            refuses_ambiguous_updates: false,
            stores_positive_zero: false,
            select_limit: u64::MAX,
            stores_result: false,
            is_autocommit: false,
            enclosing: None,
            recursion_depth_max: 1000,
            rows_examined_max: u64::MAX,
            lock_wait: Duration::from_secs(50),
            optimizer: Switches::default(),
            report_changes: false,
            memory_bytes_max: 256 << 20,
            spill_directory: None,
        }
    }
}

/// The kind of statement within which a stored function or a trigger runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Enclosing {
    /// A SELECT. The subqueries of the program's expressions then read the snapshot too.
    Query,
    /// Any other statement. They then read the newest rows under shared locks.
    Write,
}
