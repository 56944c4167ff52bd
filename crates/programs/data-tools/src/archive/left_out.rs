//! The keys that a point has only as [unreadable](crate::backup::file::UNREADABLE).
//!
//! A node gives out a stream's consumer groups only at once, and only up to 64 MiB. The note of a
//! shard lists such keys after its [hull](super::shards::hull), so they are known without its layers.

use super::catalog::{Name, Stream};
use super::store::State;
use base::Bytes;
use base::codec::Reader;
use std::collections::BTreeSet;

/// What makes a node give such a key out again.
pub const REMEDY: &str = "on the primary, acknowledge the stream's pending entries";

/// Keys, each after the number of its database or bucket.
pub type LeftOut = BTreeSet<(u32, Bytes)>;

pub fn of_shard(stream: &Stream) -> impl Iterator<Item = Bytes> + use<> {
    let mut note = Reader::new(stream.note.clone());
    std::iter::from_fn(move || note.blob().ok()).skip(2)
}

pub fn of_point(state: &State) -> LeftOut {
    let mut all = LeftOut::new();
    for (name, stream) in &state.catalog {
        if let Name::Keys { database, .. } = name {
            all.extend(of_shard(stream).map(|key| (*database, key)));
        }
    }
    all
}

/// The same as a person is told.
pub fn names(state: &State) -> Vec<String> {
    let name = |(database, key): (u32, Bytes)| {
        let key = key.escape_ascii();
        match state.point.buckets.iter().find(|it| it.number == database) {
            Some(bucket) => format!("{key} in bucket {}", bucket.name),
            None => format!("{key} in database {database}"),
        }
    };
    of_point(state).into_iter().map(name).collect()
}
