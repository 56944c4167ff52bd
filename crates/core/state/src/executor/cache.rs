//! Decoded pages and indexed journals, which a node keeps from one batch to the next.
//!
//! Each is compared with the rows whenever it is used. So nothing has to be invalidated, whether an
//! entry is lost, a snapshot arrives or another leader writes.

use super::journal::Segments;
use super::page::Node;
use crate::keyspace::row::ValueId;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Longer pages are not kept. They consist of a few large elements, and are quick to decode.
const PAGE_BYTES_MAX: usize = 4096;
/// What a page may take with its row, its offsets and its edits, on average.
const SLOT_BYTES: usize = 4096;
/// Slots are allocated in chunks of so many.
const CHUNK_SLOTS: usize = 64;
/// A journal that has not been used for so long has been folded by another node.
const IDLE_MS: u64 = 60_000;

/// A page with all its edits.
#[derive(Clone, Debug)]
pub(crate) struct Decoded {
    pub(crate) node: Arc<Node>,
    /// About how long its encoding is.
    pub(crate) bytes: usize,
}

/// What a decoded page depends on besides its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) id: ValueId,
    pub(crate) page: u32,
    /// See [`Pending::hash`](super::journal::Pending::hash).
    pub(crate) edits: Option<u64>,
}

type Slot = Option<(Version, Decoded)>;

/// What a node keeps in memory of large hashes, sets and sorted sets, besides their rows.
#[derive(Debug, Default)]
pub struct CollectionCache {
    /// Each page has one possible slot.
    chunks: RefCell<Vec<Vec<Slot>>>,
    journals: RefCell<Journals>,
    journal_bytes_max: usize,
}

#[derive(Debug, Default)]
struct Journals {
    /// Each with the time of its last use.
    by_value: BTreeMap<ValueId, (Arc<Segments>, u64)>,
    bytes: usize,
}

impl CollectionCache {
    /// One that takes about `bytes`, and the journal that is in use.
    pub fn new(bytes: usize) -> CollectionCache {
        let chunks = vec![Vec::new(); (bytes / 2).div_ceil(SLOT_BYTES * CHUNK_SLOTS)];
        let (chunks, journals) = (RefCell::new(chunks), RefCell::default());
        CollectionCache { chunks, journals, journal_bytes_max: bytes / 2 }
    }

    /// Bytes that the journals take.
    pub fn journal_bytes(&self) -> usize {
        self.journals.borrow().bytes
    }

    fn with_slot<T>(&self, id: ValueId, page: u32, work: impl FnOnce(&mut Slot) -> T) -> T {
        let mut chunks = self.chunks.borrow_mut();
        let slots = (chunks.len() * CHUNK_SLOTS) as u64;
        let Some(at) = id.id.wrapping_add(u64::from(page)).checked_rem(slots) else {
            return work(&mut None);
        };
        let chunk = &mut chunks[at as usize / CHUNK_SLOTS];
        if chunk.is_empty() {
            chunk.resize(CHUNK_SLOTS, None);
        }
        work(&mut chunk[at as usize % CHUNK_SLOTS])
    }

    pub(crate) fn page(&self, version: Version) -> Option<Decoded> {
        self.with_slot(version.id, version.page, |slot| {
            slot.as_ref().filter(|(of, _)| *of == version).map(|(_, page)| page.clone())
        })
    }

    pub(crate) fn keep_page(&self, version: Version, page: Decoded) {
        if page.node.stored().len() <= PAGE_BYTES_MAX {
            self.with_slot(version.id, version.page, |slot| *slot = Some((version, page)));
        }
    }

    pub(crate) fn release_page(&self, id: ValueId, page: u32) {
        self.with_slot(id, page, |slot| *slot = None);
    }

    /// Takes a value's segments out, so that they can be changed without a copy.
    pub(crate) fn take_segments(&self, id: ValueId) -> Arc<Segments> {
        let mut journals = self.journals.borrow_mut();
        let (segments, _) = journals.by_value.remove(&id).unwrap_or_default();
        journals.bytes -= segments.memory_bytes();
        segments
    }

    /// Puts them back. If the others take more than the room, the least recently used of them go.
    pub(crate) fn keep_segments(&self, id: ValueId, segments: Arc<Segments>, now_ms: u64) {
        let Journals { by_value, bytes } = &mut *self.journals.borrow_mut();
        while *bytes > self.journal_bytes_max
            && let Some(oldest) = by_value.iter().min_by_key(|(_, it)| it.1).map(|(id, _)| *id)
        {
            *bytes -= by_value.remove(&oldest).map_or(0, |it| it.0.memory_bytes());
        }
        *bytes += segments.memory_bytes();
        by_value.insert(id, (segments, now_ms));
    }

    /// Whether a value may get more edits. A journal that does not stay in memory would have to be
    /// read again for each batch, so the others may take only half of the room.
    pub(crate) fn has_room_for(&self, id: ValueId, now_ms: u64) -> bool {
        let Journals { by_value, bytes } = &mut *self.journals.borrow_mut();
        let own = by_value.get(&id).map_or(0, |it| it.0.memory_bytes());
        if *bytes - own > self.journal_bytes_max / 2 {
            let is_idle = |of: &ValueId, it: &mut (_, u64)| *of != id && it.1 + IDLE_MS < now_ms;
            by_value.extract_if(.., is_idle).for_each(|(_, it)| *bytes -= it.0.memory_bytes());
        }
        *bytes - own <= self.journal_bytes_max / 2
    }
}
