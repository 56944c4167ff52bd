//! The cluster as a source of replication.

mod dump;
mod extent;
mod files;
mod listing;
mod recorder;
pub mod replicas;

pub use dump::{COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID, Dump, DumpSettings};
pub use extent::Extent;
pub use files::{Position, files, offset_after_restore, start_of_file};
pub use listing::{EventListing, ListedEvent};
pub(crate) use recorder::Origin;
pub(crate) use recorder::cascaded_tables;
pub use recorder::{Audience, Notice, Recorder, RowSettings};
