//! Lists objects, versions and uploads. A page costs what it returns: a listing jumps over the
//! keys below a common prefix.

use super::rows::Row;
use super::{FILES, Head, Namespace, Object, Upload, VersionId, head_key, history_prefix};
use super::{upload_key, version_key};
use crate::error::Result;
use bytes::Bytes;
use handle::db::{Database, Range};
use std::collections::VecDeque;

/// How many rows are read at first where most may belong to one common prefix.
const BATCH_MIN: usize = 16;
const BATCH_MAX: usize = 1_001;
/// Greater than every byte of UTF-8.
const END: &[u8] = &[0xff];

/// Which page is wanted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Query<'a> {
    pub bucket: &'a str,
    pub prefix: &'a str,
    /// Empty if keys are not to be grouped.
    pub delimiter: &'a str,
    /// Only greater keys and common prefixes are listed.
    pub marker: &'a str,
    /// How many entries and common prefixes the page may have together.
    pub limit: usize,
}

#[derive(Debug)]
pub struct Page<T> {
    pub entries: Vec<(String, T)>,
    pub prefixes: Vec<String>,
    /// Whether more follows.
    pub is_truncated: bool,
    limit: usize,
}

/// A version, and whether it is the latest of its key.
pub type Listed = (Object, bool);

impl Namespace {
    /// Lists current objects.
    pub async fn list_objects(&self, query: Query<'_>) -> Result<Page<Object>> {
        let (mut walk, mut page) = (Walk::new(&self.db, 'o', query), Page::new(query));
        while page.is_open()
            && let Some((key, value)) = walk.next().await?
        {
            let object = Head::decode(value)?.latest;
            if !object.is_delete_marker() && !walk.groups(&key, &mut page) {
                page.add(key, object);
            }
        }
        Ok(page)
    }

    /// Lists all versions and delete markers, the newest of each key first. With `after`, it begins
    /// with the older versions of the marker.
    pub async fn list_versions(
        &self,
        query: Query<'_>,
        after: Option<VersionId>,
    ) -> Result<Page<Listed>> {
        let (mut walk, mut page) = (Walk::new(&self.db, 'o', query), Page::new(query));
        if after.is_some() {
            walk.rewind(head_key(query.bucket, query.marker));
        }
        while page.is_open()
            && let Some((key, value)) = walk.next().await?
        {
            if walk.groups(&key, &mut page) {
                continue;
            }
            let head = Head::decode(value)?;
            // If the null version has been deleted, its place is unknown and the key is repeated.
            let after = after.filter(|_| key == query.marker).and_then(|it| head.sequence_of(it));
            let (before, room) = (after.unwrap_or(u64::MAX), query.limit + 1 - page.len());
            for version in self.versions_before(query.bucket, &key, head, before, room).await? {
                page.add(key.clone(), version);
            }
        }
        Ok(page)
    }

    /// The versions of a key that are older than the sequence `before`, newest first. They begin
    /// with that in `head` if it is one of them, and up to `limit` others follow.
    ///
    /// Deleting the latest version moves the next one from the history into the head. If that has
    /// happened since `head` was read, neither shows it, so both are read again.
    async fn versions_before(
        &self,
        bucket: &str,
        key: &str,
        mut head: Head,
        before: u64,
        limit: usize,
    ) -> Result<Vec<Listed>> {
        loop {
            let newest = head.latest.sequence;
            let older = match head.older {
                0 => Vec::new(),
                _ => self.history(bucket, key, before.min(newest), limit).await?,
            };
            if (older.len() as u64) < head.older {
                let rows = [head_key(bucket, key), version_key(bucket, key, newest)];
                let mut rows = self.db.get_many(&FILES, rows).await?;
                let is_superseded = rows.pop().flatten().is_some();
                let Some(now) = rows.pop().flatten() else { return Ok(Vec::new()) };
                let now = Head::decode(now.value)?;
                if !is_superseded && now.latest.sequence != newest {
                    head = now;
                    continue;
                }
            }
            let latest = (newest < before).then_some((head.latest, true));
            return Ok(latest.into_iter().chain(older.into_iter().map(|it| (it, false))).collect());
        }
    }

    /// Up to `limit` versions of a key that are older than the sequence `before`, newest first.
    async fn history(
        &self,
        bucket: &str,
        key: &str,
        before: u64,
        limit: usize,
    ) -> Result<Vec<Object>> {
        let range = Range::prefix(history_prefix(bucket, key));
        let range = range.after(version_key(bucket, key, before)).limit(limit);
        let rows = self.db.range(&FILES, &range).await?;
        rows.into_iter().map(|(_, value)| Ok(Object::decode(value)?)).collect()
    }

    /// Lists uploads. With `after`, it begins with the later uploads of the marker.
    pub async fn list_uploads(
        &self,
        query: Query<'_>,
        after: Option<&str>,
    ) -> Result<Page<Upload>> {
        let (mut walk, mut page) = (Walk::new(&self.db, 'u', query), Page::new(query));
        if let Some(after) = after {
            walk.rewind(upload_key(query.bucket, query.marker, &format!("{after}\0")));
        }
        while page.is_open()
            && let Some((key, value)) = walk.next().await?
        {
            if !walk.groups(&key, &mut page) {
                page.add(key, Upload::decode(value)?);
            }
        }
        Ok(page)
    }
}

impl<T> Page<T> {
    /// Where the next page begins, if there is one: a common prefix, or a key with its last entry.
    pub fn next(&self) -> Option<(&str, Option<&T>)> {
        let entry = self.entries.last().map(|(key, entry)| (&key[..], Some(entry)));
        let prefix = self.prefixes.last().map(|prefix| (&prefix[..], None));
        entry.into_iter().chain(prefix).max_by_key(|(name, _)| *name).filter(|_| self.is_truncated)
    }

    pub fn len(&self) -> usize {
        self.entries.len() + self.prefixes.len()
    }

    fn new(query: Query) -> Page<T> {
        Page { entries: Vec::new(), prefixes: Vec::new(), is_truncated: false, limit: query.limit }
    }

    fn is_open(&self) -> bool {
        self.limit > 0 && !self.is_truncated
    }

    fn add(&mut self, key: String, entry: T) {
        self.is_truncated = self.len() == self.limit;
        if !self.is_truncated {
            self.entries.push((key, entry));
        }
    }

    fn add_prefix(&mut self, prefix: &str) {
        self.is_truncated = self.len() == self.limit;
        if !self.is_truncated {
            self.prefixes.push(prefix.to_owned());
        }
    }
}

/// Reads one kind of rows in the order of their keys.
struct Walk<'a> {
    db: &'a Database,
    query: Query<'a>,
    /// What precedes the object's key in each row's key.
    base: String,
    /// Where the next read begins.
    start: Bytes,
    buffer: VecDeque<(Bytes, Bytes)>,
    batch: usize,
    is_exhausted: bool,
}

impl<'a> Walk<'a> {
    fn new(db: &'a Database, kind: char, query: Query<'a>) -> Walk<'a> {
        let base = format!("{kind}{}\0", query.bucket);
        let start = format!("{base}{}\x01", query.marker).into();
        let batch = if query.delimiter.is_empty() { query.limit + 1 } else { BATCH_MIN };
        Walk { db, query, base, start, buffer: VecDeque::new(), batch, is_exhausted: false }
    }

    /// Begins within the rows of the marker instead of after them.
    fn rewind(&mut self, start: Bytes) {
        self.start = start;
    }

    /// The next object key with its row.
    async fn next(&mut self) -> Result<Option<(String, Bytes)>> {
        if self.buffer.is_empty() && !self.is_exhausted {
            let first = Bytes::from(format!("{}{}", self.base, self.query.prefix));
            let end = [&first[..], END].concat();
            let range = Range::between(first.max(self.start.clone()), end).limit(self.batch);
            self.buffer = self.db.range(&FILES, &range).await?.into();
            self.is_exhausted = self.buffer.len() < self.batch;
            self.batch = (self.batch * 2).min(BATCH_MAX);
            if let Some((last, _)) = self.buffer.back() {
                self.start = [&last[..], &[0]].concat().into();
            }
        }
        Ok(self.buffer.pop_front().map(|(row, value)| {
            let key = row[self.base.len()..].split(|byte| *byte == 0).next().unwrap_or_default();
            (String::from_utf8_lossy(key).into_owned(), value)
        }))
    }

    /// If `key` is below a common prefix, adds that to the page and skips all its keys.
    fn groups<T>(&mut self, key: &str, page: &mut Page<T>) -> bool {
        let Query { prefix, delimiter, marker, .. } = self.query;
        let found = key.get(prefix.len()..).and_then(|rest| rest.find(delimiter));
        let Some(at) = found.filter(|_| !delimiter.is_empty()) else { return false };
        let common = &key[..prefix.len() + at + delimiter.len()];
        if common > marker {
            page.add_prefix(common);
        }
        let end = Bytes::from([self.base.as_bytes(), common.as_bytes(), END].concat());
        let skipped = self.buffer.partition_point(|(row, _)| *row < end);
        self.buffer.drain(..skipped);
        if skipped >= BATCH_MIN / 2 {
            self.batch = BATCH_MIN;
        }
        self.start = end.max(self.start.clone());
        true
    }
}
