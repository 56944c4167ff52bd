//! The keys in which two states of a shard differ.

use crate::archive::catalog::Segment;
use crate::archive::layers::Merge;
use crate::archive::store::Archive;
use crate::backup::file::{Key, SLICE, SLICES_END, TOMBSTONE};
use crate::backup::snapshot_read::place;
use base::Bytes;
use kit::cli::report::Failed;
use std::cmp::Ordering;

/// Reads both states side by side.
pub struct Changes<'a> {
    old: Side<'a>,
    new: Side<'a>,
    /// Without an old state, there is nothing to delete.
    is_first: bool,
}

struct Side<'a> {
    database: u16,
    merge: Merge<'a>,
    /// The next entry, with its place.
    head: Option<(Bytes, Key)>,
}

impl<'a> Changes<'a> {
    /// The layers that both states begin with are not read.
    pub fn new(
        archive: &'a Archive,
        database: u32,
        (old, new): (&[Segment], &[Segment]),
    ) -> Result<Changes<'a>, Failed> {
        let shared = old.iter().zip(new).take_while(|(old, new)| is_kept(old, new)).count();
        let side = |layers: &[Segment]| {
            let merge = Merge::new(archive, database, &layers[shared..]);
            let mut side = Side { database: database as u16, merge, head: None };
            side.take().map(|_| side)
        };
        Ok(Changes { old: side(old)?, new: side(new)?, is_first: old.is_empty() })
    }

    /// The next entry that is new, or a tombstone. A collection in slices comes whole. An unreadable
    /// key exists, and a standby may have an older value of it.
    pub fn next(&mut self) -> Result<Option<Key>, Failed> {
        loop {
            let order = match (&self.old.head, &self.new.head) {
                (None, None) => return Ok(None),
                (Some(old), Some(new)) => old.0.cmp(&new.0),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            let old = if order.is_le() { self.old.take()? } else { None };
            if old.as_ref().is_some_and(|old| old.kind == SLICE) {
                continue;
            }
            let new = if order.is_ge() { self.new.take()? } else { None };
            match (old, new) {
                (Some(old), Some(new)) if old == new && new.kind != SLICES_END => {}
                (_, Some(new)) if new.kind != TOMBSTONE => return Ok(Some(new)),
                (Some(old), None) if old.kind == TOMBSTONE => {}
                (_, Some(Key { key, .. })) | (Some(Key { key, .. }), None) if !self.is_first => {
                    let value = Bytes::new();
                    return Ok(Some(Key { key, kind: TOMBSTONE, ends_at_ms: None, value }));
                }
                _ => {}
            }
        }
    }
}

impl Side<'_> {
    fn take(&mut self) -> Result<Option<Key>, Failed> {
        let next = self.merge.next()?.map(|key| (place(self.database, &key.key), key));
        Ok(std::mem::replace(&mut self.head, next).map(|(_, key)| key))
    }
}

/// Whether this is the same layer. It may have given up frames of collections that a later one has.
fn is_kept(old: &Segment, new: &Segment) -> bool {
    if old == new {
        return true;
    }
    let mut had = old.extents.clone();
    had.sort_unstable();
    (old.level, old.bytes) == (new.level, new.bytes)
        && new.extents.iter().all(|kept| {
            let before = &had[..had.partition_point(|it| it.start() <= kept.start())];
            before.last().is_some_and(|it| it.pack == kept.pack && kept.end() <= it.end())
        })
}
