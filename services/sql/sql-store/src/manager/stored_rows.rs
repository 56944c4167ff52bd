//! Reads the stored versions that some sorted writes will replace.
//!
//! A row costs several times less in a scan than by its key. So the keys are scanned while they lie
//! close together, which they do in a load and in a statement that changes most rows of a range.

use crate::layout::batch::replaced_versions;
use crate::layout::{self, BUCKET, KeyWrite};
use crate::{Options, Result};
use bytes::Bytes;
use handle::db::{Database, Range};
use std::collections::VecDeque;

/// The first page of a scan, before the size of the rows is known.
const FIRST_PAGE_ROWS: usize = 32;
/// A scan goes on while it reads at most so many rows for each key that is wanted.
const ROWS_FOR_KEY_MAX: usize = 4;
/// Otherwise, so many keys are read one by one before the next scan.
const KEYS_IN_READ: usize = 1_000;

pub struct StoredRows<'a> {
    db: &'a Database,
    options: &'a Options,
    /// The writes whose keys have not been read.
    rest: &'a [KeyWrite],
    ready: VecDeque<Option<Bytes>>,
    /// The size of the next page, unless single keys are read next.
    page_rows: Option<usize>,
}

impl<'a> StoredRows<'a> {
    pub fn new(db: &'a Database, options: &'a Options, rest: &'a [KeyWrite]) -> StoredRows<'a> {
        StoredRows { db, options, rest, ready: VecDeque::new(), page_rows: Some(FIRST_PAGE_ROWS) }
    }

    /// What is stored for the next write. There must be one.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        if self.ready.is_empty() {
            let stored = match self.page_rows.replace(FIRST_PAGE_ROWS) {
                Some(page_rows) => self.scan(page_rows).await?,
                None => {
                    let some = &self.rest[..self.rest.len().min(KEYS_IN_READ)];
                    replaced_versions(self.db, self.options, some).await?
                }
            };
            (self.rest, self.ready) = (&self.rest[stored.len()..], stored.into());
        }
        Ok(self.ready.pop_front().expect("each read answers for at least one key"))
    }

    async fn scan(&mut self, page_rows: usize) -> Result<Vec<Option<Bytes>>> {
        let (first, last) = (&self.rest[0].0, &self.rest[self.rest.len() - 1].0);
        let keys = Range::between(layout::data_key(first), [b"d", &last[..], &[0]].concat());
        let page = self.db.range(&BUCKET, &keys.limit(page_rows)).await?;
        let covered = match page.last().filter(|_| page.len() == page_rows) {
            Some((end, _)) => self.rest.partition_point(|(key, _)| key[..] <= end[1..]),
            None => self.rest.len(),
        };
        let bytes: usize = page.iter().map(|(key, version)| key.len() + version.len()).sum();
        let fitting = (self.options.chunk_bytes() * page.len()).div_ceil(bytes.max(1));
        self.page_rows = (page.len() <= ROWS_FOR_KEY_MAX * covered)
            .then(|| (4 * page_rows).min(fitting).clamp(1, self.options.page_rows_max));
        let mut page = page.into_iter().peekable();
        let find = |(key, _): &KeyWrite| {
            while page.next_if(|(stored, _)| stored[1..] < key[..]).is_some() {}
            page.next_if(|(stored, _)| stored[1..] == key[..]).map(|(_, version)| version)
        };
        Ok(self.rest[..covered].iter().map(find).collect())
    }
}
