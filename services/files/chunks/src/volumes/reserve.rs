//! A file that keeps room for a compaction, in case others fill the disk.
//!
//! A volume's garbage is freed only after its live records have been copied. Without that room,
//! deleting objects would free nothing on a full disk.

use super::{Garbage, Volumes};
use std::io;

const FILE: &str = "reserve";
const PIECE_BYTES: u64 = 1 << 20;

impl Volumes {
    /// Keeps a reserve of so many bytes, once the volumes are larger than that. Gives it up if that
    /// lets a compaction begin, and then returns true.
    pub fn tend_reserve(&self, bytes: u64) -> io::Result<bool> {
        if self.usage().size < bytes {
            return Ok(false);
        }
        let free = self.disk.space()?.0;
        if self.disk.read(FILE, bytes - 1, 1).is_ok_and(|last| !last.is_empty()) {
            let needed = self.most_wasteful(Garbage::Much, None).map(|(_, usage)| 2 * usage.live);
            let helps = needed.is_some_and(|needed| free < needed && needed <= free + bytes);
            return if helps { self.disk.remove(FILE).map(|()| true) } else { Ok(false) };
        }
        if free >= 3 * bytes {
            self.disk.remove(FILE)?;
            let (file, piece) =
                (self.disk.append_to(FILE)?, vec![0; bytes.min(PIECE_BYTES) as usize]);
            (0..bytes.div_ceil(PIECE_BYTES)).try_for_each(|_| file.append(&piece))?;
            file.sync()?;
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::{BlobId, Fragment, FragmentId};
    use crate::disk::Disk;
    use crate::testing::MemoryDisk;
    use std::sync::Arc;

    #[test]
    fn a_disk_without_a_free_byte_compacts_a_volume_with_little_live_data() {
        let disk = MemoryDisk::default();
        let volumes = Volumes::open(Arc::new(disk.clone()), 1 << 20, 1).unwrap();
        let fragment = |blob, bytes| {
            Fragment::new(
                FragmentId { blob: BlobId(blob), slot: 0, chunk: 0 },
                vec![7; bytes].into(),
            )
        };
        let (kept, deleted) = (fragment(1, 1_000), fragment(2, 100_000));
        [&kept, &deleted].into_iter().for_each(|it| volumes.put(it).unwrap());
        assert!(!volumes.tend_reserve(10_000).unwrap());
        disk.set_capacity(disk.used());
        volumes.begin_sweep();
        volumes.finish_sweep([(deleted.id.blob, None)].into());

        assert_eq!(volumes.compact(Garbage::Much, None).unwrap(), None);
        assert!(volumes.tend_reserve(10_000).unwrap());
        assert!(volumes.compact(Garbage::Much, None).unwrap().is_some());
        assert!(disk.space().unwrap().0 > 100_000);
        assert_eq!(volumes.get(kept.id).unwrap(), Some(kept));
    }
}
