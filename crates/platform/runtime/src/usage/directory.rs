//! Adds up the files of a data directory by what they are for.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use storage::directory::TABLES_DIRECTORY;
use storage::segments::SEGMENTS_DIRECTORY;
use storage::wal::WAL_DIRECTORY;

/// The name of the files that keep room for a full disk, among the tables and among the volumes.
const RESERVE: &str = "reserve";
/// The beginning of the usual name of the audit log, and of its rotated files.
const AUDIT: &str = "audit";

/// The space that a data directory occupies, as `du` counts it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DirectoryBytes {
    /// Everything, also what none of the other fields has.
    pub total: u64,
    /// The write-ahead log, with its spare segments.
    pub log: u64,
    /// The table files of all generations.
    pub tables: u64,
    /// The segment files of topics.
    pub segments: u64,
    /// The reserves.
    pub reserves: u64,
    /// The audit log.
    pub audit: u64,
}

impl DirectoryBytes {
    /// Files that are deleted during the walk are left out.
    pub(super) fn of(directory: &Path) -> DirectoryBytes {
        let mut bytes = DirectoryBytes::default();
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            let mut reserves = 0;
            let all = occupied(&entry, &mut reserves);
            (bytes.total, bytes.reserves) = (bytes.total + all, bytes.reserves + reserves);
            let part = match &*entry.file_name().to_string_lossy() {
                WAL_DIRECTORY => &mut bytes.log,
                TABLES_DIRECTORY => &mut bytes.tables,
                SEGMENTS_DIRECTORY => &mut bytes.segments,
                name if name.starts_with(AUDIT) => &mut bytes.audit,
                _ => continue,
            };
            *part += all - reserves;
        }
        bytes
    }
}

/// The bytes of a file, or of a directory with its content. It adds those of reserves to `reserves`.
fn occupied(entry: &std::fs::DirEntry, reserves: &mut u64) -> u64 {
    let Ok(facts) = entry.metadata() else { return 0 };
    let own = facts.blocks() * 512;
    if facts.is_dir() {
        let inside = entry.path().read_dir().into_iter().flatten().flatten();
        return own + inside.map(|entry| occupied(&entry, reserves)).sum::<u64>();
    }
    *reserves += if entry.file_name() == RESERVE { own } else { 0 };
    own
}
