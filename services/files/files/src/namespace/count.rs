//! Adds up the sizes of a bucket's versions and parts, a page of rows at a time.

use super::rows::Row;
use super::{FILES, Head, Object, Part, Upload, head_key, parts_prefix};
use crate::error::Result;
use bytes::Bytes;
use handle::db::{Database, Range};

const PAGE_ROWS: usize = 500;

/// A count in progress. It is no snapshot.
pub struct Count {
    /// The sum so far.
    pub bytes: u64,
    /// The rows that are still to be read, the next ones last.
    left: Vec<Range>,
}

impl Count {
    pub fn new(bucket: &str) -> Count {
        let prefixes: [Bytes; 3] =
            [format!("u{bucket}\0").into(), format!("v{bucket}\0").into(), head_key(bucket, "")];
        Count { bytes: 0, left: prefixes.map(|it| Range::prefix(it).limit(PAGE_ROWS)).into() }
    }

    /// Reads on until a page is full, and returns whether any rows may be left.
    pub async fn advance(&mut self, db: &Database) -> Result<bool> {
        while let Some(range) = self.left.pop() {
            let page = db.range(&FILES, &range).await?;
            for (key, value) in &page {
                self.bytes += size_of(db, key, value.clone()).await?;
            }
            if let Some((last, _)) = page.get(PAGE_ROWS - 1) {
                self.left.push(range.after(last));
                return Ok(true);
            }
        }
        Ok(false)
    }
}

async fn size_of(db: &Database, key: &[u8], value: Bytes) -> Result<u64> {
    match key[0] {
        b'o' => Ok(Head::decode(value)?.latest.size()),
        b'v' => Ok(Object::decode(value)?.size()),
        _ => {
            let parts = Range::prefix(parts_prefix(&Upload::decode(value)?.id));
            let parts = db.range(&FILES, &parts).await?.into_iter();
            parts.map(|(_, value)| Ok(Part::decode(value)?.extent.size)).sum()
        }
    }
}
