//! The transactions of SQL: snapshots, row locks and the change feed.
