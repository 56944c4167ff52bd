//! Requests that walk over the keys of a bucket, and their replies. `walk.rs` executes them.

use super::Growth;
use crate::keyspace::Bucket;
use crate::keyspace::cursor::Cursor;
use crate::keyspace::row::Kind;
use base::{Bytes, Key, KeyRange, NodeId, ShardId};

/// What to collect on a walk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Walk {
    /// Keys that match a glob, in pages. Answers [`WalkReply::Page`].
    Page {
        /// Where to begin.
        cursor: Cursor,
        /// Only keys that match this glob (Redis' KEYS syntax).
        matching: Option<Bytes>,
        /// About how many keys to look at, at least 1.
        count: u64,
        /// With the values of strings and all expiries.
        values: bool,
        /// Only keys that hold this type.
        kind: Option<Kind>,
    },
    /// A page of a copy: keys with values and ends, all pages as of one moment. Answers
    /// [`WalkReply::Copy`].
    Copy {
        /// The moment, as the first page's answer names it; 0 asks for a new one.
        view: u64,
        /// Where to begin.
        cursor: Cursor,
    },
    /// All keys that match a glob, in chunks ([`WalkReply::Page`] with `more` on the answer).
    Keys {
        /// The glob.
        matching: Bytes,
    },
    /// How many keys the bucket holds. Answers [`WalkReply::Count`].
    Count,
    /// Keys of an ordered bucket, in their order. Answers [`WalkReply::Range`].
    Range {
        /// These.
        range: KeyRange,
        /// So many at most, at least 1.
        count: u64,
        /// With the values of strings and all expiries.
        values: bool,
        /// Only keys that match this glob.
        matching: Option<Bytes>,
        /// What is wanted goes on behind the range, with another shard.
        goes_on: bool,
        /// Only keys that hold this type.
        kind: Option<Kind>,
    },
    /// Keys of an ordered bucket in descending order, with the values of strings and all expiries.
    /// Answers [`WalkReply::Range`].
    Reverse {
        /// The keys to read.
        range: KeyRange,
        /// So many at most, at least 1.
        count: u64,
        /// What is wanted goes on before the range, with another shard.
        goes_on: bool,
    },
    /// Rows as they are, by their places in the bucket's space. Answers [`WalkReply::Range`] with places in
    /// place of keys.
    Rows {
        /// These places.
        range: KeyRange,
        /// So many bytes, or one row more.
        bytes: u64,
    },
    /// How much there is. Answers [`WalkReply::Measured`].
    Measure,
    /// About how many bytes one replica stores for each of these ranges, before compression. Only an
    /// ordered bucket has other ranges than all keys, and only that one counts the pages of large
    /// collections. Answers [`WalkReply::Sizes`]. It is of version 0.4.
    Sizes(Vec<KeyRange>),
    /// Something about a view that many shards have of one moment.
    Snapshot {
        /// The view's name.
        view: u64,
        /// What is to be done.
        step: SnapshotStep,
    },
    /// Some key: the first at or after a slot drawn by the caller, wrapping around.
    /// Answers [`WalkReply::Page`] with one key or none.
    Any {
        /// The slot.
        from: u64,
    },
}

/// What is done about a moment: the first two by a shard's leader, the others by the node whose view it is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SnapshotStep {
    /// Opens the view. Nobody writes to the shard until [`SnapshotStep::Resume`], or for so many milliseconds. Answers
    /// [`WalkReply::Opened`].
    Open {
        /// So many.
        ms: u64,
    },
    /// Others may write again. Answers 1 if nobody has since the view was opened, as a batch is answered.
    Resume,
    /// Keys with values and ends. Answers [`WalkReply::Part`].
    Page {
        /// The shard that has them.
        shard: ShardId,
        /// Their first place in the bucket's space; empty: the very first.
        from: Bytes,
    },
    /// The same of one key; of none if its value is more than a command may read.
    Value {
        /// The shard that has it.
        shard: ShardId,
        /// The key.
        key: Key,
        /// Not all of its elements, but from this one on, so many.
        slice: Option<(u64, u64)>,
    },
    /// Some keys of a bucket will not be read again, so their files may go. It is of version 0.4.
    Done {
        /// The shard that has them.
        shard: ShardId,
        /// Those before this place; empty: all.
        until: Bytes,
    },
    /// Somebody goes on reading. Answers how many shards' views are here.
    Keep,
    /// Nobody does.
    End,
}

/// A walk over one bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WalkRequest {
    /// The bucket.
    pub bucket: Bucket,
    /// What to collect.
    pub walk: Walk,
}

/// A key that a walk found.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Found {
    /// The key.
    pub key: Key,
    /// Its value, if it was asked for.
    pub value: Option<Bytes>,
    /// When it ends, ms since the Unix epoch, if its value was asked for and it ends.
    pub expires_at_ms: Option<u64>,
    /// The value is no string and stands as DUMP tells it; only in copies.
    pub dumped: bool,
}

/// What a walk answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WalkReply {
    /// Keys, and where to go on: 0 if the walk is over.
    Page {
        /// The next position.
        next: Cursor,
        /// What was found.
        found: Vec<Found>,
    },
    /// How many keys there are.
    Count(u64),
    /// Keys in their order.
    Range {
        /// The start of the rest of the range, or its end after a [`Walk::Reverse`]; none if there
        /// are no more keys in the range.
        next: Option<Key>,
        /// What was found.
        found: Vec<Found>,
    },
    /// How much there is.
    Measured {
        /// Bytes of keys and rows, without those of large values' pages.
        bytes: u64,
        /// Keys.
        keys: u64,
        /// The key that half of it lies before, if there are several.
        middle: Option<Key>,
        /// Where keys are being appended. It is not sent to other nodes.
        growth: Option<Box<Growth>>,
    },
    /// The bytes of each range.
    Sizes(Vec<u64>),
    /// A page of a copy.
    Copy {
        /// The moment's name for the next page, not above 2^53; 0 if it is no longer known, and nothing
        /// was found.
        view: u64,
        /// The shard whose moment it is.
        shard: ShardId,
        /// The next position; 0 if the bucket has no more.
        next: Cursor,
        /// What was found.
        found: Vec<Found>,
    },
    /// A shard's view of a moment is open.
    Opened {
        /// Whose view it is.
        node: NodeId,
        /// Which shards there are, if the shard knows ([`ClusterMap::shards_sum`](crate::meta::ClusterMap)).
        shards: u64,
    },
    /// Keys as of a moment.
    Part {
        /// Where the next ones begin, if there are more.
        next: Option<Bytes>,
        /// What was found.
        found: Vec<Found>,
    },
}
