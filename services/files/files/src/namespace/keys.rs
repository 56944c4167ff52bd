//! The keys of the rows. The [namespace](super) lists what each kind holds.

use bytes::Bytes;
use handle::db;

/// The system bucket of buckets and objects.
pub const FILES: db::Bucket = db::Bucket::system("_files");

pub fn bucket_key(bucket: &str) -> Bytes {
    format!("b{bucket}").into()
}

pub fn tombstone_key(bucket: &str) -> Bytes {
    format!("d{bucket}").into()
}

pub fn head_key(bucket: &str, key: &str) -> Bytes {
    format!("o{bucket}\0{key}").into()
}

pub fn history_prefix(bucket: &str, key: &str) -> Bytes {
    format!("v{bucket}\0{key}\0").into()
}

pub fn version_key(bucket: &str, key: &str, sequence: u64) -> Bytes {
    [&history_prefix(bucket, key)[..], &(!sequence).to_be_bytes()].concat().into()
}

pub fn upload_key(bucket: &str, key: &str, upload: &str) -> Bytes {
    format!("u{bucket}\0{key}\0{upload}").into()
}

pub fn parts_prefix(upload: &str) -> Bytes {
    format!("p{upload}").into()
}

pub fn part_key(upload: &str, number: u16) -> Bytes {
    [&parts_prefix(upload)[..], &number.to_be_bytes()].concat().into()
}
