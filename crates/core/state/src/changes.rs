//! How rows are addressed and changed.
//!
//! All state of a shard is rows, which are divided into [`Space`]s. A state machine never writes them
//! itself: it returns [`Changes`], and the node stores those together with the applied index.

use base::Bytes;

/// A part of a shard's rows that can be emptied at once, by giving it a fresh data id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Space(pub u32);

impl Space {
    /// The shard's own rows: sessions and their windows.
    pub const SHARD: Space = Space(0);
}

/// A row's place: its space and its key there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowKey {
    /// The space it lies in.
    pub space: Space,
    /// Its key there, in the service's own encoding.
    pub key: Bytes,
}

/// One change of a shard's rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The row is this now.
    Put(RowKey, Bytes),
    /// The row is gone, if it was there.
    Delete(RowKey),
    /// Every row of the space is gone.
    Reset(Space),
}

/// What a command changes, in order.
pub type Changes = Vec<Change>;
