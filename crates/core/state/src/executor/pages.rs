//! Reads the pages of a large value: their rows, with the edits in its [journal](super::journal).

use super::btree::MISSING;
use super::cache::{CollectionCache, Decoded, Version};
use super::collection::Collection;
use super::journal::{self, EditJournal, Head};
use super::page::{Form, Node};
use super::{CommandError, Executor};
use crate::keyspace::Bucket;
use crate::keyspace::row::{self, Kind, ValueId};
use base::{Bytes, Stamp};
use std::sync::Arc;

/// A value is busy if its last change is no older than this.
const BUSY_MS: u64 = 100;
/// A smaller value gets no journal, since the changes of one batch share its pages anyway.
const PAGES_MIN: u32 = 32;

/// Whether the elements of a kind are changed all over its pages, and not only at its ends.
pub(crate) fn is_scattered(kind: Kind) -> bool {
    matches!(kind, Kind::Hash | Kind::Set | Kind::SortedSet)
}

impl Executor<'_> {
    /// The node's cache, or else one for this batch, which holds only a journal.
    pub(crate) fn cache(&self) -> &CollectionCache {
        self.nodes_cache().unwrap_or(&self.own_cache)
    }

    fn nodes_cache(&self) -> Option<&CollectionCache> {
        self.rows.collection_cache()?.downcast_ref()
    }

    /// Reads the journal of a collection that was last `written` then, and decides whether its
    /// changes may go there.
    pub(crate) fn prepare(
        &mut self,
        bucket: Bucket,
        of: &mut Collection,
        written: Stamp,
    ) -> Result<(), CommandError> {
        let Some(large) = &of.large else { return Ok(()) };
        if of.may_have_journal
            && let Some(head) = self.journal_head(bucket, large.value_id)?
        {
            of.journal = Some(self.journal(bucket, large.value_id, head)?);
        }
        // The shards of other buckets move values in steps, which a journal would have to follow.
        let notes_edits = self.computed
            && is_scattered(of.kind)
            && bucket.is_database()
            && self.now_ms() <= written.millis() + BUSY_MS
            && (PAGES_MIN..row::journal::NUMBERS).contains(&large.next)
            && self.nodes_cache().is_some_and(|it| it.has_room_for(large.value_id, self.now_ms()));
        (of.first.notes_edits, of.second.notes_edits) = (notes_edits, notes_edits);
        Ok(())
    }

    pub(crate) fn journal_head(
        &self,
        bucket: Bucket,
        id: ValueId,
    ) -> Result<Option<Head>, CommandError> {
        match self.other(&row::journal::head(bucket, id)).map(Head::decode) {
            None if self.lacks_rows() => Err(MISSING),
            head => {
                Ok(head.transpose().unwrap_or_else(|error| panic!("a journal's head: {error}")))
            }
        }
    }

    /// Reads the segments of a journal that are not in memory yet.
    pub(crate) fn journal(
        &self,
        bucket: Bucket,
        id: ValueId,
        head: Head,
    ) -> Result<EditJournal, CommandError> {
        let mut segments = self.cache().take_segments(id);
        let (first, place) = (head.segments.start, |it| row::journal::segment(bucket, id, it));
        let (mut rows, mut hash, mut result) = (Vec::<Bytes>::new(), head.last_hash, Ok(()));
        for number in head.segments.clone().rev() {
            if segments.has_chain(first, number, hash) {
                break;
            }
            let Some(row) = self.other(&place(number)) else {
                self.ask(&Vec::from_iter((first..number).map(place)));
                result = Err(MISSING);
                break;
            };
            if journal::hash_of(&row) != hash {
                result = Err(self.mismatch(format_args!("segment {number} of a journal")));
                break;
            }
            hash = journal::previous_hash(&row);
            rows.push(row);
        }
        if result.is_ok() && !rows.is_empty() {
            Arc::make_mut(&mut segments).follow(&head, rows.into_iter().rev());
        }
        self.cache().keep_segments(id, Arc::clone(&segments), self.now_ms());
        result.map(|()| EditJournal { head, segments })
    }

    /// A page with its edits, from the cache if possible.
    pub(crate) fn cached_page(
        &self,
        (bucket, id): (Bucket, ValueId),
        journal: Option<&EditJournal>,
        page: u32,
        form: Form,
    ) -> Option<Decoded> {
        let pending = journal.and_then(|journal| journal.pending(page));
        let version = Version { id, page, edits: pending.as_ref().map(|it| it.hash()) };
        let cached = self.cache().page(version);
        if cached.is_some() && pending.is_some() {
            return cached;
        }
        let stored = self.other(&row::page(bucket, id, page))?;
        let is_same = |it: &[u8]| std::ptr::eq(it, &stored[..]) || it == stored;
        cached.filter(|it| is_same(it.node.stored())).or_else(|| {
            let mut decoded = decode(page, form, stored.clone());
            if let Some(edits) = pending {
                let node = Arc::make_mut(&mut decoded.node);
                let applied = edits.apply_to(node);
                applied
                    .map_err(|error| self.mismatch(format_args!("page {page}: {error}")))
                    .ok()?;
                decoded.bytes = node.size();
            }
            self.cache().keep_page(version, decoded.clone());
            Some(decoded)
        })
    }

    /// A value's rows do not fit each other. A node's own rows must. The rows of a transaction
    /// across shards come from other nodes, so there it is an error, and the transaction is retried.
    fn mismatch(&self, what: std::fmt::Arguments) -> CommandError {
        assert!(self.nodes_cache().is_none(), "a large value is damaged: {what}");
        MISSING
    }
}

pub(crate) fn decode(page: u32, form: Form, stored: Bytes) -> Decoded {
    let node = Node::read(stored, form);
    let node = node.unwrap_or_else(|error| panic!("page {page} of a value: {error}"));
    Decoded { bytes: node.size(), node: Arc::new(node) }
}
