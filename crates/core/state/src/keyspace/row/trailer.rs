//! What the row of a hash says about the expiry of its fields.
//!
//! A hash whose fields have all expired does not exist. So that `EXISTS`, `SCAN` and the sweep need
//! no special case for that, the row's own expiry is the earlier of two times: the key's TTL, and
//! the moment at which its last field expires. The trailer keeps the two apart:
//!
//! ```text
//! value of the row   form u8 with HAS_TRAILER | ... | key u64 | first field u64 | all fields u64
//! ```
//!
//! Times are milliseconds since the Unix epoch, and 0 means never.

use crate::keyspace::row::{Kind, Row};
use base::Bytes;

/// The bit of a collection's first byte which says that its value ends with a trailer.
pub(crate) const HAS_TRAILER: u8 = 1 << 2;

/// When a hash and its fields expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trailer {
    /// The TTL that was set for the key.
    pub(crate) key_ms: Option<u64>,
    /// When the first field expires.
    pub(crate) first_ms: u64,
    /// When the last field expires, if all of them do.
    pub(crate) all_ms: Option<u64>,
}

impl Trailer {
    pub(crate) const BYTES: usize = 24;

    /// The trailer of a row's value, if that is a hash with fields that expire.
    pub(crate) fn of(kind: Kind, value: &[u8]) -> Option<Trailer> {
        if kind != Kind::Hash || value.first()? & HAS_TRAILER == 0 {
            return None;
        }
        let (times, _) = value.last_chunk::<{ Trailer::BYTES }>()?.as_chunks::<8>();
        let time = |at: usize| Some(u64::from_le_bytes(times[at])).filter(|ms| *ms > 0);
        Some(Trailer { key_ms: time(0), first_ms: time(1)?, all_ms: time(2) })
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let times = [self.key_ms, Some(self.first_ms), self.all_ms];
        times.into_iter().flat_map(|ms| ms.unwrap_or(0).to_le_bytes()).collect()
    }

    /// When the row expires.
    pub(crate) fn row_expiry(self) -> Option<u64> {
        self.key_ms.into_iter().chain(self.all_ms).min()
    }
}

impl Row {
    /// The expiry that was set for the key, as `TTL` shows it. A hash may expire earlier, with its
    /// last field.
    pub fn key_expiry(&self) -> Option<u64> {
        Trailer::of(self.kind, &self.value).map_or(self.expires_at_ms, |trailer| trailer.key_ms)
    }

    /// The value and the expiry that the row has once the key is set to expire at `key_ms`.
    pub(crate) fn with_key_expiry(self, key_ms: Option<u64>) -> ((Kind, Bytes), Option<u64>) {
        let Some(trailer) = Trailer::of(self.kind, &self.value) else {
            return ((self.kind, self.value), key_ms);
        };
        let trailer = Trailer { key_ms: key_ms.map(|ms| ms.max(1)), ..trailer };
        let body = &self.value[..self.value.len() - Trailer::BYTES];
        ((self.kind, [body, &trailer.encode()].concat().into()), trailer.row_expiry())
    }
}
