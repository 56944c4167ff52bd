//! The cluster as a source of replication.

mod dump;
mod files;
mod listing;
mod recorder;

pub use dump::{COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID, Dump, DumpSettings};
pub use files::{Position, files, offset_after_restore, purge};
pub use listing::{EventListing, ListedEvent};
pub(crate) use recorder::Origin;
pub(crate) use recorder::cascaded_tables;
pub use recorder::{Audience, Notice, Recorder, RowSettings};
