//! Watching keys: every change of a key, or of all keys with a prefix, once and in order.
//!
//! A watcher names the version that it has seen and is told what came after it, or waits until something
//! does. Any node answers from its own replica, so a new leader is no matter: versions are places in the
//! shard's log, and the next node goes on where the last one stopped. How far back a node remembers is
//! bounded; who comes from before that is told to read again.
//!
//! In a bucket with shards of its own a version names a place in each of their logs, and changes are in order
//! for each key.

use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Key, ShardId};
use state::kv::Bucket;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// How far a watcher has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Version {
    /// On one shard. Written as its number.
    One(u64),
    /// On each of a bucket's own. Written `65537-120.65541-95`.
    Each(BTreeMap<ShardId, u64>),
}

impl Version {
    /// The number of one shard's; 0, which is before everything, of another kind.
    pub fn number(&self) -> u64 {
        if let Version::One(number) = self { *number } else { 0 }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Version::One(number) => write!(out, "{number}"),
            Version::Each(shards) => {
                let each = shards.iter().map(|(shard, number)| format!("{}-{number}", shard.0));
                out.write_str(&each.collect::<Vec<_>>().join("."))
            }
        }
    }
}

impl FromStr for Version {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Version, &'static str> {
        let one = |part: &str| {
            let (shard, number) = part.split_once('-')?;
            Some((ShardId(shard.parse().ok()?), number.parse().ok()?))
        };
        let each = || text.split('.').map(one).collect::<Option<_>>().map(Version::Each);
        let version = text.parse().ok().map(Version::One).or_else(each);
        version.ok_or("it is a version that a watcher was told")
    }
}

/// What a watcher wants to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    /// Where.
    pub bucket: Bucket,
    /// Which keys.
    pub keys: Watched,
    /// Changes after this version; `None`: from now on.
    pub after: Option<Version>,
    /// How long to wait for one, in milliseconds.
    pub wait_ms: u64,
    /// Whether the length of a large string will do for its value. From cluster version 0.4 on.
    pub is_brief: bool,
}

/// Which keys are watched.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Watched {
    /// This one.
    Key(Key),
    /// All that begin with this.
    Prefix(Bytes),
}

impl Watched {
    /// Whether `key` is one of them.
    pub fn has(&self, key: &[u8]) -> bool {
        match self {
            Watched::Key(one) => one == key,
            Watched::Prefix(prefix) => key.starts_with(prefix),
        }
    }
}

/// What a watcher is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// What changed, in order; nothing, if the time is up.
    pub changes: Vec<KeyChange>,
    /// To be given as [`Watch::after`] next time.
    pub version: Version,
    /// Changes are missing: the node does not remember so far back, the bucket was emptied, or a shard
    /// was split. Read what there is, then go on from `version`.
    pub read_again: bool,
}

/// A key's change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// The key.
    pub key: Key,
    /// The version that it got; for one that is gone, the version at which it went.
    pub version: u64,
    /// Its row, as `state::keyspace::row` reads it; `None`: it is gone, or omitted.
    pub row: Option<Bytes>,
    /// The length of a large string whose row a brief watch leaves out.
    pub omitted_bytes: Option<u32>,
}

impl Watch {
    /// Appends what one shard is asked to `out`.
    pub fn encode(&self, out: &mut Writer) {
        let (Watched::Key(name) | Watched::Prefix(name)) = &self.keys;
        out.u16(self.bucket.0);
        out.u8(u8::from(matches!(self.keys, Watched::Prefix(_))) | u8::from(self.is_brief) << 1);
        out.blob(name);
        out.option(self.after.as_ref().map(Version::number), Writer::u64);
        out.u32(self.wait_ms as u32);
    }

    /// Reads what `encode` wrote.
    pub fn decode(reader: &mut Reader) -> Result<Watch, DecodeError> {
        let bucket = Bucket(reader.u16()?);
        let (is_prefix, is_brief) = match reader.u8()? {
            flags @ 0..4 => (flags & 1 != 0, flags & 2 != 0),
            seen => return Err(DecodeError::unknown("flag", seen)),
        };
        let keys = if is_prefix { Watched::Prefix } else { Watched::Key };
        let (keys, after) = (keys(reader.blob()?), reader.option(Reader::u64)?.map(Version::One));
        Ok(Watch { bucket, keys, after, wait_ms: reader.u32()?.into(), is_brief })
    }
}

impl Seen {
    /// Nothing has changed up to this version.
    pub fn nothing(version: Version) -> Seen {
        Seen { changes: Vec::new(), version, read_again: false }
    }

    /// Appends what one shard answers to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.u64(self.version.number());
        out.bool(self.read_again);
        out.u32(self.changes.len() as u32);
        for change in &self.changes {
            out.blob(&change.key);
            out.u64(change.version);
            match change.omitted_bytes {
                None => out.option(change.row.as_ref(), |out, row| out.blob(row)),
                Some(bytes) => {
                    out.u8(2);
                    out.u32(bytes);
                }
            }
        }
    }

    /// Reads what `encode` wrote.
    pub fn decode(reader: &mut Reader) -> Result<Seen, DecodeError> {
        let (version, read_again) = (Version::One(reader.u64()?), reader.bool()?);
        let count = reader.count(10)?;
        let change = |_| {
            let (key, version) = (reader.blob()?, reader.u64()?);
            let (row, omitted_bytes) = match reader.u8()? {
                0 => (None, None),
                1 => (Some(reader.blob()?), None),
                2 => (None, Some(reader.u32()?)),
                seen => return Err(DecodeError::unknown("flag", seen)),
            };
            Ok(KeyChange { key, version, row, omitted_bytes })
        };
        let changes = (0..count).map(change).collect::<Result<_, DecodeError>>()?;
        Ok(Seen { changes, version, read_again })
    }
}
