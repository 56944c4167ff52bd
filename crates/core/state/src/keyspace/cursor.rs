//! The position of a scan among the keys of a bucket.
//!
//! Rows are ordered by a 63-bit hash of their keys (the *slot*), and then by the keys. A position is a
//! slot, so it means the same on every replica and after a failover, and the server keeps no state for it.
//!
//! Many clients keep a cursor as a double, which is exact only below 2^53. A scan therefore stops between
//! *steps* of 2^11 slots, and the client gets the 52-bit number of the step. A page has all keys of its
//! steps, so a key that exists during the whole scan is never missed. Two keys rarely share a step, so
//! pages have the length that was asked for.

use base::Bytes;

/// A walk's position: 0 at the beginning, then the first slot not yet visited, where a step begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cursor(pub u64);

/// A step has 2 to the power of this slots.
const STEP_BITS: u32 = 11;

impl Cursor {
    /// Behind all slots.
    pub const END: Cursor = Cursor(1 << 63);

    /// Where the next step begins.
    pub fn next(self) -> Cursor {
        Cursor(self.0 + (1 << STEP_BITS))
    }

    /// As the bounds of shards have it; the first is empty.
    pub fn position(self) -> Bytes {
        match self.0 {
            0 => Bytes::new(),
            slot => Bytes::copy_from_slice(&slot.to_be_bytes()),
        }
    }

    /// The inverse of [`Cursor::position`].
    pub fn of_position(position: &[u8]) -> Cursor {
        Cursor(position.try_into().map(u64::from_be_bytes).unwrap_or_default())
    }

    /// The beginning of the step that a slot lies in.
    pub fn at(slot: u64) -> Cursor {
        Cursor(slot >> STEP_BITS << STEP_BITS)
    }

    /// What a client is told: less than 2^53, so that it survives being kept as a double.
    pub fn number(self) -> u64 {
        self.0 >> STEP_BITS
    }

    /// The position that a client was told as `number`. One beyond all steps is a slot: that is what
    /// clients were told before there were steps, and such a walk may still be going on.
    pub fn of_number(number: u64) -> Cursor {
        match number.leading_zeros() > STEP_BITS {
            true => Cursor(number << STEP_BITS),
            false => Cursor(number),
        }
    }
}

/// The slot of a key: 1 to 2^63 - 1.
pub fn slot(key: &[u8]) -> u64 {
    (base::checksum::hash64(key, 0) >> 1).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_being_kept_as_a_double() {
        for key in 0..10_000_u32 {
            let cursor = Cursor::at(slot(&key.to_be_bytes()));
            let kept = cursor.number() as f64;
            assert!(cursor.number() < 1 << 53 && kept as u64 == cursor.number());
            assert_eq!(Cursor::of_number(kept as u64), cursor);
        }
        assert_eq!(Cursor::at(u64::MAX >> 1).number(), (1 << 52) - 1, "the last of all");
    }

    #[test]
    fn a_walk_that_began_before_there_were_steps_goes_on() {
        assert_eq!(Cursor::of_number(1 << 62 | 5), Cursor(1 << 62 | 5));
    }
}
