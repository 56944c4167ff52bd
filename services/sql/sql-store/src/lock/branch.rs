//! The record of a [prepared branch](crate::Branch).
//!
//! It consists of ordinary keys, so it is atomic at any size and part of backups. They are
//! guarded by a lock on the branch's name and by no key locks, so finishing never queues behind a
//! request that waits for the branch.
//!
//! | key after [`PREFIX`] | value |
//! | --- | --- |
//! | `n` name | the caller's note |
//! | `l` length, name, index | a piece of the list of locks |
//! | `w` length, name, index | a piece of the writes and events |

use super::{Locks, Target};
use crate::layout::{self, BUCKET, Field, KeyWrite, Version};
use crate::{Direction, KeyRange, Result};
use bytes::Bytes;
use handle::db::Database;

/// No other key may begin with this.
const PREFIX: &[u8] = b"\0branch/";
pub const NOTE: u8 = b'n';
pub const LOCKS: u8 = b'l';
pub const WRITES: u8 = b'w';

/// The lock that guards a branch's record.
pub fn name_lock(name: &[u8]) -> Target {
    Target::name(&key(NOTE, name))
}

/// How the keys begin that have the locks of prepared branches.
pub fn locks_prefix() -> Bytes {
    key(LOCKS, b"")
}

/// The names and locks of all prepared branches, given the `recent` writes of those keys. Nothing may
/// be writing meanwhile.
pub async fn stored_locks(db: &Database, recent: Vec<KeyWrite>) -> Result<Vec<(Bytes, Locks)>> {
    let (start, mut found) = (locks_prefix(), Vec::<(Bytes, Vec<u8>)>::new());
    let mut pieces = Vec::new();
    for (key, version) in
        db.range(&BUCKET, &layout::stored_range(&KeyRange::of_prefix(&start))).await?
    {
        pieces.extend(Version::decode(version)?.value.map(|piece| (key.slice(1..), piece)));
    }
    for (key, piece) in layout::merge(pieces, recent, Direction::Forward, false) {
        let name = key.slice(start.len() + 2..key.len() - 4);
        match found.last_mut().filter(|(last, _)| *last == name) {
            Some((_, bytes)) => bytes.extend(piece),
            None => found.push((name, piece.to_vec())),
        }
    }
    found.into_iter().map(|(name, bytes)| Ok((name, Locks::decode(bytes.into())?))).collect()
}

pub fn key(kind: u8, rest: &[u8]) -> Bytes {
    [PREFIX, &[kind], rest].concat().into()
}

pub fn pieces_prefix(kind: u8, name: &[u8]) -> Bytes {
    key(kind, &[&(name.len() as u16).to_be_bytes(), name].concat())
}
