//! The fields of one hash, with their expiry times.
//!
//! Fields and values lie in the collection's first tree. Each field that expires has two entries in
//! the second tree, one to find it by time and one to find its time:
//!
//! ```text
//! E | expiry in ms u64 BE | field     empty
//! F | field                           expiry in ms u64 BE
//! ```
//!
//! A field that has expired stays in both trees until the leader's sweep removes it, and is hidden
//! until then. The expired ones are the first entries of the second tree, so counting them costs
//! one look-up however many there are.

use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::keyspace::row::trailer::Trailer;
use crate::keyspace::row::{self, Kind};
use crate::redis::Call;
use crate::redis::collection::Side::{First, Second};
use base::Bytes;

/// Fields, and bytes of a field or value, up to which Redis keeps a hash compact.
const COMPACT_COUNT_MAX: u64 = 128;
const COMPACT_BYTES_MAX: usize = 64;

/// A hash as a command works on it.
pub(in crate::redis) struct Hash {
    /// All fields, also those that have expired.
    pub(in crate::redis) of: Collection,
    /// Fields that expire at this time or before have expired.
    pub(super) now_ms: u64,
    /// How many of those are still stored.
    expired: u64,
}

fn by_time(expiry_ms: u64, field: &[u8]) -> Bytes {
    [b"E", &expiry_ms.to_be_bytes()[..], field].concat().into()
}

fn by_name(field: &[u8]) -> Bytes {
    [b"F", field].concat().into()
}

fn time_of(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(*bytes.first_chunk().expect("an expiry has eight bytes"))
}

impl Call<'_, '_> {
    /// The hash of a key; an empty one if the key does not exist.
    pub(in crate::redis) fn hash(&mut self, key: &[u8]) -> Result<Hash, CommandError> {
        let of = self.open(key, Kind::Hash)?;
        let now_ms = self.executor.stamp_of((self.bucket, key)).millis();
        let mut hash = Hash { of, now_ms, expired: 0 };
        let Some(Trailer { first_ms, .. }) = hash.of.trailer else { return Ok(hash) };
        // A read sees a field expire only once a committed entry says that its time has come.
        let clock_ms = self.executor.now_ms_of(self.bucket, key);
        if first_ms <= clock_ms {
            hash.expired = hash.expired_at(self, now_ms)?;
            if clock_ms > now_ms && hash.expired_at(self, clock_ms)? > hash.expired {
                self.executor.needs_stamp();
            }
        }
        if hash.expired > 0 && self.executor.is_computed() {
            // Writing this row again commits the stamp even if the command changes nothing else, so
            // that the next leader cannot show a field that this one called expired.
            let index = row::field_expiry_index(first_ms, self.bucket, key);
            self.executor.put_other(index, Some(Bytes::new()));
        }
        Ok(hash)
    }
}

impl Hash {
    /// How many fields there are.
    pub(super) fn len(&self) -> u64 {
        self.of.len() - self.expired
    }

    /// A field's value.
    pub(in crate::redis) fn get(
        &mut self,
        on: &mut Call,
        field: &[u8],
    ) -> Result<Option<Bytes>, CommandError> {
        let value = self.of.locate(on, First, field)?.1;
        Ok(if value.is_some() && self.has_expired(on, field)? { None } else { value })
    }

    /// Those of some stored fields that have not expired.
    pub(in crate::redis) fn without_expired(
        &mut self,
        on: &mut Call,
        pairs: Vec<(Bytes, Bytes)>,
    ) -> Result<Vec<(Bytes, Bytes)>, CommandError> {
        if self.expired == 0 {
            return Ok(pairs);
        }
        self.prefetch(on, pairs.iter().map(|(field, _)| field))?;
        let mut live = Vec::with_capacity(pairs.len());
        for pair in pairs {
            if !self.has_expired(on, &pair.0)? {
                live.push(pair);
            }
        }
        Ok(live)
    }

    /// Whether a field that is stored has expired.
    fn has_expired(&mut self, on: &mut Call, field: &[u8]) -> Result<bool, CommandError> {
        Ok(self.expired > 0 && self.expiry(on, field)?.is_some_and(|ms| ms <= self.now_ms))
    }

    /// When a field that is stored expires.
    pub(in crate::redis) fn expiry(
        &mut self,
        on: &mut Call,
        field: &[u8],
    ) -> Result<Option<u64>, CommandError> {
        if self.of.second_len() == 0 {
            return Ok(None);
        }
        Ok(self.of.find(on, Second, &by_name(field))?.1.map(|time| time_of(&time)))
    }

    /// Gives a field a value and takes its expiry away. Returns whether the field is new.
    pub(in crate::redis) fn set(
        &mut self,
        on: &mut Call,
        field: &Bytes,
        value: Bytes,
    ) -> Result<bool, CommandError> {
        let had_expired = self.persist(on, field)?.is_some_and(|ms| ms <= self.now_ms);
        Ok(self.store(on, field, value)? || had_expired)
    }

    /// Gives a field a value and keeps its expiry.
    pub(super) fn update(
        &mut self,
        on: &mut Call,
        field: &Bytes,
        value: Bytes,
    ) -> Result<(), CommandError> {
        if self.has_expired(on, field)? {
            self.persist(on, field)?;
        }
        self.store(on, field, value).map(drop)
    }

    /// Deletes a field. Returns the value that it had.
    pub(super) fn remove(
        &mut self,
        on: &mut Call,
        field: &[u8],
    ) -> Result<Option<Bytes>, CommandError> {
        if self.has_expired(on, field)? {
            return Ok(None);
        }
        self.persist(on, field)?;
        self.of.forget(on, First, field)
    }

    /// Lets a field that exists expire at this time; deletes it if that has passed.
    pub(in crate::redis) fn expire(
        &mut self,
        on: &mut Call,
        field: &[u8],
        expiry_ms: u64,
    ) -> Result<(), CommandError> {
        if expiry_ms <= self.now_ms {
            return self.remove(on, field).map(drop);
        }
        self.persist(on, field)?;
        let time = Bytes::copy_from_slice(&expiry_ms.to_be_bytes());
        for entry in [(by_time(expiry_ms, field), Bytes::new()), (by_name(field), time)] {
            let at = self.of.find(on, Second, &entry.0)?.0;
            self.of.insert(on, Second, at, entry)?;
        }
        Ok(())
    }

    /// Takes a stored field's expiry away, and returns it.
    pub(super) fn persist(
        &mut self,
        on: &mut Call,
        field: &[u8],
    ) -> Result<Option<u64>, CommandError> {
        let Some(expiry_ms) = self.expiry(on, field)? else { return Ok(None) };
        for name in [by_time(expiry_ms, field), by_name(field)] {
            let at = self.of.find(on, Second, &name)?.0;
            self.of.remove(on, Second, at)?;
        }
        self.expired -= u64::from(expiry_ms <= self.now_ms);
        Ok(Some(expiry_ms))
    }

    /// Removes up to so many fields that have expired, and returns how many. A read may do this to
    /// see the other fields alone: nothing is written unless the hash is closed.
    pub(in crate::redis) fn purge(
        &mut self,
        on: &mut Call,
        count_max: u64,
    ) -> Result<u64, CommandError> {
        if self.expired == 0 {
            return Ok(0);
        }
        let expired = self.of.range(on, Second, 0, self.expired.min(count_max))?;
        let fields: Vec<Bytes> = expired.iter().map(|(name, _)| name.slice(9..)).collect();
        self.prefetch(on, &fields)?;
        for field in &fields {
            self.persist(on, field)?;
            self.of.forget(on, First, field)?;
        }
        Ok(fields.len() as u64)
    }

    /// The command is about to look at these fields; see [`Collection::prefetch`].
    pub(in crate::redis) fn prefetch<'f>(
        &mut self,
        on: &mut Call,
        fields: impl IntoIterator<Item = &'f Bytes>,
    ) -> Result<(), CommandError> {
        self.of.prefetch(on, fields, |of, on, field| {
            let value = of.locate(on, First, field);
            if of.second_len() > 0
                && let (_, Some(time)) = of.find(on, Second, &by_name(field))?
            {
                of.find(on, Second, &by_time(time_of(&time), field))?;
            }
            value
        })
    }

    /// Keeps what changed. Without fields the key is deleted.
    pub(in crate::redis) fn close(mut self, on: &mut Call, key: &[u8]) -> Result<(), CommandError> {
        let expiring = self.of.second_len() / 2;
        self.of.trailer = None;
        if expiring > 0 {
            let all_expire = expiring == self.of.len();
            let mut time = |at| self.of.get(on, Second, at).map(|(name, _)| time_of(&name[1..]));
            let (first_ms, last_ms) = (time(0)?, all_expire.then(|| time(expiring - 1)));
            let (key_ms, all_ms) = (self.of.key_expiry(), last_ms.transpose()?);
            self.of.trailer = Some(Trailer { key_ms, first_ms, all_ms });
        }
        on.close(key, self.of);
        Ok(())
    }

    fn store(&mut self, on: &mut Call, field: &Bytes, value: Bytes) -> Result<bool, CommandError> {
        self.of.wide |= field.len().max(value.len()) > COMPACT_BYTES_MAX;
        let new = self.of.keep(on, First, field, value)?.is_none();
        self.of.wide |= self.of.len() > COMPACT_COUNT_MAX;
        Ok(new)
    }

    fn expired_at(&mut self, on: &mut Call, now_ms: u64) -> Result<u64, CommandError> {
        Ok(self.of.find(on, Second, &by_time(now_ms + 1, b""))?.0)
    }
}
