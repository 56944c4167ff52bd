//! Buckets, objects and multipart uploads as rows of one system bucket.
//!
//! | key | value |
//! | --- | --- |
//! | `b` bucket | a [`Bucket`] |
//! | `d` bucket | the tombstone of a bucket: the time of its deletion, in decimal milliseconds |
//! | `o` bucket 0 key | a [`Head`]: the latest version of a key, which may be a delete marker |
//! | `v` bucket 0 key 0 sequence | an older [`Object`]; the sequence is inverted, so newest first |
//! | `u` bucket 0 key 0 upload | an [`Upload`] |
//! | `p` upload number | a [`Part`] |
//! | `n` kind bucket | the counters of its [`quota`] |
//! | `f` | a mark that only 0.2 writes and reads |
//!
//! Neither names nor keys contain a zero byte, so rows are in the order that listings need, and the
//! history of a key does not slow down a listing of objects. Each row that names a blob owns one
//! reference to it, and gives that up in the transaction that deletes the row.

pub mod acl;
mod buckets;
pub mod count;
pub mod events;
pub mod listing;
pub mod lock;
pub mod multipart;
pub mod objects;
pub mod quota;
pub mod restore;
pub mod rows;
#[cfg(test)]
mod tests;
mod versions;

use crate::error::Result;
use bytes::Bytes;
use chunks::{Redundancy, Store};
use handle::db::{self, Database};
pub use rows::{Bucket, Content, Head, Object, Part, Upload, VersionId, Versioning};
pub use versions::Versions;

/// The system bucket of buckets and objects.
pub const FILES: db::Bucket = db::Bucket::system("_files");

/// All buckets and objects. It checks no permissions, and is cheap to clone.
#[derive(Clone)]
pub struct Namespace {
    pub db: Database,
    pub chunks: Store,
    /// For buckets that name none.
    pub redundancy: kit::Live<Redundancy>,
    pub events: events::Events,
}

impl Namespace {
    /// The same namespace for deletions, which a full disk must not refuse.
    pub fn essential(&self) -> Namespace {
        Namespace { db: self.db.essential(), ..self.clone() }
    }

    /// The cluster's time.
    pub async fn now_ms(&self) -> Result<u64> {
        Ok(self.db.time().await?.as_millis() as u64)
    }

    /// How new objects of a bucket are stored.
    pub fn redundancy_of(&self, bucket: &Bucket) -> Redundancy {
        bucket.redundancy.unwrap_or_else(|| self.redundancy.get())
    }
}

fn bucket_key(bucket: &str) -> Bytes {
    format!("b{bucket}").into()
}

fn tombstone_key(bucket: &str) -> Bytes {
    format!("d{bucket}").into()
}

pub fn head_key(bucket: &str, key: &str) -> Bytes {
    format!("o{bucket}\0{key}").into()
}

fn history_prefix(bucket: &str, key: &str) -> Bytes {
    format!("v{bucket}\0{key}\0").into()
}

fn version_key(bucket: &str, key: &str, sequence: u64) -> Bytes {
    [&history_prefix(bucket, key)[..], &(!sequence).to_be_bytes()].concat().into()
}

fn upload_key(bucket: &str, key: &str, upload: &str) -> Bytes {
    format!("u{bucket}\0{key}\0{upload}").into()
}

fn parts_prefix(upload: &str) -> Bytes {
    format!("p{upload}").into()
}

fn part_key(upload: &str, number: u16) -> Bytes {
    [&parts_prefix(upload)[..], &number.to_be_bytes()].concat().into()
}
