//! The bytes of a volume that belong to no known record.
//!
//! Usually that is nothing, or a torn record at the end. But the file may have been an unfinished
//! or older copy when it was read. Its gaps are therefore read again at each start, when it grows,
//! and before it is removed.

use super::Volumes;
use crate::disk::Disk;
use crate::locked;
use crate::volume::{self, Records, VolumeId};
use std::io;
use std::ops::Range;

/// The default is that of a volume of which nothing is known.
#[derive(Clone, Default)]
pub struct Gaps {
    /// The gaps between records, in order.
    inner: Vec<Range<u64>>,
    /// Where the last record ends. All that follows is a gap.
    end: u64,
}

impl Gaps {
    /// What remains once these records, which lie in the gaps, are known.
    pub fn without(self, records: &Records) -> Gaps {
        let mut places = Vec::from_iter(records.iter().map(|(_, at)| *at));
        places.sort();
        let (mut places, mut rest) = (places.into_iter().peekable(), Gaps::default());
        for mut gap in self.ranges() {
            while let Some(at) = places.next_if(|at| u64::from(at.offset) < gap.end) {
                rest.inner.push(gap.start..at.offset.into());
                gap.start = at.end();
            }
            if gap.end == u64::MAX {
                rest.end = gap.start;
            } else {
                rest.inner.push(gap);
            }
        }
        rest.inner.retain(|gap| !gap.is_empty());
        rest.inner.shrink_to_fit();
        rest
    }

    /// Finds the intact records in the gaps of a file of `size` bytes.
    pub fn scan(&self, disk: &dyn Disk, id: VolumeId, size: u64) -> io::Result<Records> {
        let mut records = Records::new();
        for gap in self.ranges() {
            records.extend(volume::scan(disk, id, gap.start..gap.end.min(size))?);
        }
        Ok(records)
    }

    fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        self.inner.iter().cloned().chain(std::iter::once(self.end..u64::MAX))
    }
}

impl Volumes {
    pub(super) fn gaps_of(&self, id: VolumeId) -> Gaps {
        locked(&self.index).gaps.get(&id).cloned().unwrap_or_default()
    }

    /// Removes a sealed volume whose known records are garbage. If it may have others, it is left
    /// to the next inspection instead.
    pub(super) fn remove_if_accounted_for(&self, id: VolumeId) -> io::Result<()> {
        let (gaps, name) = (self.gaps_of(id), id.file());
        // This saves nearly all volumes a listing of the disk.
        let has_no_gap = gaps.inner.is_empty()
            && self.disk.read(&name, gaps.end, 1).is_ok_and(|more| more.is_empty());
        let size = if has_no_gap {
            Some(gaps.end)
        } else {
            self.disk.list()?.into_iter().find(|(file, _)| *file == name).map(|(_, size)| size)
        };
        // A file that is away is only forgotten, and is read again if it returns.
        if let Some(size) = size {
            if !gaps.scan(&*self.disk, id, size).is_ok_and(|found| found.is_empty()) {
                locked(&self.index).unread.insert(id, 0);
                return Ok(());
            }
            self.disk.remove(&id.index_file())?;
            self.disk.remove(&name)?;
        } else {
            self.disk.remove(&id.index_file())?;
        }
        let mut index = locked(&self.index);
        index.usage.remove(&id);
        index.gaps.remove(&id);
        Ok(())
    }
}
