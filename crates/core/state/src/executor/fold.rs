//! Writes what has changed in a collection: as pages, or as edits in its [journal](super::journal).
//!
//! The batches that add to a journal also fold its oldest segments, so it stays bounded. What they
//! leave behind is folded by a command that the leader logs when the value is no longer busy.

use super::btree::{Change, Saved};
use super::cache::{Decoded, Version};
use super::collection::Collection;
use super::journal::{self, EditJournal, Head, NewSegment};
use super::page::Form;
use super::{CommandError, Executor};
use crate::keyspace::Bucket;
use crate::keyspace::row::trailer::Trailer;
use crate::keyspace::row::{self, Kind, LargeValue, ValueId};
use base::Bytes;
use std::collections::BTreeMap;

/// With fewer changed elements, a segment and a head cost more than they save.
const ELEMENTS_MIN: usize = 8;
/// A segment takes no further edits once it is this long.
const SEGMENT_BYTES_MAX: usize = 256 << 10;
/// Bounds on a journal, which a node without it in memory has to read whole.
const SEGMENTS_MAX: u64 = 2048;
const JOURNAL_BYTES_MAX: usize = 4 << 20;
const JOURNAL_BYTES_OF_PAGE: usize = 512;
/// Bounds on the edits of one page, which are repeated whenever it is decoded.
const PAGE_BATCHES_MAX: usize = 24;
const PAGE_EDIT_BYTES_MAX: usize = 1536;
/// The leader folds a journal that has had no edit for so long.
const IDLE_MS: u64 = 500;
/// How many pages and segments one batch of such commands takes: a few milliseconds of work.
pub(super) const FOLDS_MAX: usize = 1024;

/// The next state of a value's journal.
struct Update {
    bucket: Bucket,
    id: ValueId,
    journal: Option<EditJournal>,
    segment: NewSegment,
    /// The first segment that stays.
    first: u64,
    /// The pages that have edits before it, and have not been written yet.
    due: BTreeMap<u32, Form>,
    /// The pages that have edits in the new segment.
    edited: Vec<(u32, Decoded)>,
}

impl Update {
    /// Adds a page's edits to the new segment, if there is room for them.
    fn add_edits(&mut self, page: u32, form: Form, row: &[u8], edits: &[u8]) -> bool {
        let pending = self.journal.as_ref().and_then(|journal| journal.pending(page));
        let (batches, bytes) = pending.map_or((0, 0), |it| (it.batches(), it.bytes()));
        let has_room = self.segment.bytes() < SEGMENT_BYTES_MAX
            && batches < PAGE_BATCHES_MAX
            && bytes + edits.len() <= PAGE_EDIT_BYTES_MAX
            && !self.due.contains_key(&page);
        if has_room {
            self.segment.add_edits(page, form, (batches == 0).then_some(row), edits);
        }
        has_room
    }
}

impl Executor<'_> {
    /// Writes what commands have left open, since somebody is about to look at rows.
    pub(crate) fn store_collections(&mut self) {
        for (bucket, key, of) in std::mem::take(&mut self.open.values) {
            self.store(bucket, &key, of);
        }
    }

    pub(crate) fn store(&mut self, bucket: Bucket, key: &[u8], mut of: Collection) {
        let changed = of.first.changed() || of.second.changed() || of.state != of.state_before;
        if !changed {
            return;
        }
        if of.is_empty() && of.kind != Kind::Stream {
            return self.delete(bucket, key);
        }
        if let Some(large) = of.large.clone() {
            if large.is_new(self.now_ms()) {
                let check = row::orphan_check(large.check_ms, bucket, large.value_id, key);
                self.put_other(check, Some(Bytes::new()));
            }
            // A renaming lists any value that may have a journal. If that row outlived the flag, the
            // next renaming would leave it behind, and its fold would delete a later journal.
            let (had_journal, may_be_listed) = (of.journal.is_some(), of.may_have_journal);
            of.may_have_journal = self.store_pages(bucket, &large, &mut of);
            if of.may_have_journal != had_journal || of.may_have_journal != may_be_listed {
                let index = row::journal::index(bucket, large.value_id, key);
                self.put_other(index, of.may_have_journal.then(Bytes::new));
            }
        }
        let end = of.trailer.map_or(of.end, Trailer::row_expiry);
        self.put_value(bucket, key, (of.kind, of.encode()), end);
    }

    /// Returns whether the value has a journal afterwards.
    fn store_pages(&mut self, bucket: Bucket, large: &LargeValue, of: &mut Collection) -> bool {
        let mut update = self.update_of(bucket, large.value_id, of.journal.take());
        let takes_edits = of.first.edits.max(of.second.edits) >= ELEMENTS_MIN;
        let bytes_max = JOURNAL_BYTES_MAX.min(large.next as usize * JOURNAL_BYTES_OF_PAGE);
        self.shorten(&mut update, |journal, first, _| {
            journal.head.segments.end - first >= SEGMENTS_MAX
                || journal.bytes_from(first) > bytes_max
        });
        for Saved { form, changed, gone, released } in [of.first.save(), of.second.save()] {
            for (number, change, page) in changed {
                if let Change::Edits(mut edits) = change
                    && takes_edits
                    && update.add_edits(number, form, page.node.stored(), edits.buffer())
                {
                    update.edited.push((number, page));
                } else {
                    self.put_page(&mut update, number, form, Some(&page));
                }
            }
            gone.into_iter().for_each(|number| self.put_page(&mut update, number, form, None));
            for number in released {
                let tombstone = row::page_tombstone(bucket, large.value_id, number);
                self.put_other(tombstone, Some(Bytes::new()));
            }
        }
        self.finish_update(update)
    }

    fn update_of(&self, bucket: Bucket, id: ValueId, journal: Option<EditJournal>) -> Update {
        // The stamp tells a journal from an earlier one of the same value.
        let (first, hash) = (journal.as_ref())
            .map_or((0, self.stamp.0), |it| (it.head.segments.start, it.head.last_hash));
        let (segment, due, edited) = (NewSegment::after(hash), BTreeMap::new(), Vec::new());
        Update { bucket, id, journal, segment, first, due, edited }
    }

    /// Lets the oldest segments go while `is_too_long` holds. That is given the first segment that
    /// would stay, and the number of pages that are due.
    fn shorten(&self, update: &mut Update, is_too_long: impl Fn(&EditJournal, u64, usize) -> bool) {
        let Update { bucket, id, journal: Some(journal), first, due, .. } = update else { return };
        while *first < journal.head.segments.end && is_too_long(journal, *first, due.len()) {
            due.extend(journal.oldest_in(*first));
            *first += 1;
        }
        self.ask(&Vec::from_iter(due.keys().map(|page| row::page(*bucket, *id, *page))));
        // Such a run will be discarded, but a script goes on and must find a whole value.
        if self.lacks_rows() {
            (*first, *due) = (journal.head.segments.start, BTreeMap::new());
        }
    }

    /// Writes or deletes a page, which voids its edits.
    fn put_page(&mut self, update: &mut Update, number: u32, form: Form, page: Option<&Decoded>) {
        let row = page.map(|page| page.node.write(page.bytes));
        self.put_other(row::page(update.bucket, update.id, number), row);
        update.due.remove(&number);
        let pending = update.journal.as_ref().and_then(|journal| journal.pending(number));
        if pending.is_some_and(|it| it.last_segment() >= update.first) {
            update.segment.add_written(number, form);
        }
    }

    /// Folds the pages that are due, and writes the journal. Returns whether anything is left of it.
    fn finish_update(&mut self, mut update: Update) -> bool {
        let (bucket, id) = (update.bucket, update.id);
        for (number, form) in std::mem::take(&mut update.due) {
            // One that is missing was swept, with a part of the tree that was removed at once.
            if self.other(&row::page(bucket, id, number)).is_some()
                && let Some(page) =
                    self.cached_page((bucket, id), update.journal.as_ref(), number, form)
            {
                self.put_page(&mut update, number, form, Some(&page));
                self.cache().release_page(id, number);
            }
        }
        let Update { journal, segment, first, edited, .. } = update;
        let new = Head { segments: 0..0, last_hash: 0, edited_ms: 0 };
        let before = journal.map_or(new, |journal| journal.head);
        let mut head = Head { segments: first..before.segments.end, ..before };
        for number in before.segments.start..first {
            self.put_other(row::journal::segment(bucket, id, number), None);
        }
        if segment.bytes() > 0 {
            let (at, row) =
                (row::journal::segment(bucket, id, head.segments.end), segment.finish());
            (head.segments.end, head.last_hash) = (head.segments.end + 1, journal::hash_of(&row));
            self.put_other(at, Some(row));
        }
        for (page, decoded) in edited {
            head.edited_ms = self.now_ms();
            self.cache().keep_page(Version { id, page, edits: Some(head.last_hash) }, decoded);
        }
        let is_left = !head.segments.is_empty();
        if head != before {
            self.put_other(row::journal::head(bucket, id), is_left.then(|| head.encode()));
        }
        if !is_left && !before.segments.is_empty() {
            self.cache().take_segments(id);
        }
        is_left
    }

    /// Folds a part of the journal that a row of the index names, unless its value is still busy.
    pub(crate) fn fold(&mut self, index: &Bytes) -> Result<(), CommandError> {
        let Some((bucket, id, key)) = row::journal::of_index(index) else { return Ok(()) };
        let index = row::journal::index(bucket, id, &key);
        // A renaming may have moved the row since the leader found it.
        if self.folds_left == 0 || self.other(&index).is_none() {
            return Ok(());
        }
        let large = self.look(&row::place(bucket, &key)).as_ref().and_then(LargeValue::of);
        let head = self.journal_head(bucket, id)?;
        let is_left = match head {
            Some(head) if large.is_none_or(|it| it.value_id != id) => {
                self.drop_journal(bucket, id, head);
                false
            }
            Some(head) if self.now_ms() < head.edited_ms + IDLE_MS => return Ok(()),
            Some(head) => self.fold_oldest(bucket, id, head)?,
            None => {
                self.cache().take_segments(id);
                false
            }
        };
        // Writing this row makes the command wait for the transactions that are reading the value.
        self.put_other(index, is_left.then(Bytes::new));
        Ok(())
    }

    /// Returns whether anything is left of the journal.
    fn fold_oldest(
        &mut self,
        bucket: Bucket,
        id: ValueId,
        head: Head,
    ) -> Result<bool, CommandError> {
        let (start, budget) = (head.segments.start, self.folds_left);
        let mut update = self.update_of(bucket, id, Some(self.journal(bucket, id, head)?));
        self.shorten(&mut update, |_, first, pages| (first - start) as usize + pages < budget);
        self.folds_left = budget.saturating_sub((update.first - start) as usize + update.due.len());
        Ok(self.finish_update(update))
    }

    /// Gives the copy of a value, which `key` is going to have, the same journal.
    pub(crate) fn copy_journal(
        &mut self,
        from: (Bucket, ValueId),
        (bucket, id): (Bucket, ValueId),
        key: &[u8],
    ) -> Result<(), CommandError> {
        self.note_copy(id);
        let Some(head) = self.journal_head(from.0, from.1)? else { return Ok(()) };
        let journal = self.journal(from.0, from.1, head)?;
        for (number, segment) in journal.rows() {
            self.put_other(row::journal::segment(bucket, id, number), Some(segment));
        }
        self.put_other(row::journal::head(bucket, id), Some(journal.head.encode()));
        self.put_other(row::journal::index(bucket, id, key), Some(Bytes::new()));
        Ok(())
    }

    /// Deletes the journal of a value that is gone.
    fn drop_journal(&mut self, bucket: Bucket, id: ValueId, head: Head) {
        for number in head.segments {
            self.put_other(row::journal::segment(bucket, id, number), None);
            self.folds_left = self.folds_left.saturating_sub(1);
        }
        self.put_other(row::journal::head(bucket, id), None);
        self.cache().take_segments(id);
    }
}
