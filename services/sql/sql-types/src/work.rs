//! Reports work and memory to the running request, so that it can be interrupted and stays within
//! the node's budget.
//!
//! A loop whose length a client chooses calls [`spend`]. A pass over a long string that is much
//! slower than copying it goes through [`pieces`]. A buffer that can outgrow the values that it is
//! made from has a [`Meter`]. Units of work are about nanoseconds, and need only be roughly right.

use crate::{Error, Result};
use bytes::Bytes;
use resources::compute;
use resources::memory::{self, Charge};
use std::cell::{Cell, RefCell};
use std::cmp::Ordering;

/// Smaller values and buffers are not charged to the budget.
pub(crate) const LARGE_BYTES: usize = 8 << 10;
/// The most memory of one JSON document or sort key.
const VALUE_BYTES_MAX: usize = 256 << 20;
pub(crate) const PIECE_BYTES: usize = 4 << 10;

/// Reports work. Fails if the statement must end, and then every later call fails too.
#[inline]
pub fn spend(work: usize) -> Result<()> {
    Ok(compute::spend(work)?)
}

/// The same for code that cannot fail. It leaves the error to the next call of [`spend`].
#[inline]
pub fn report(work: usize) {
    let _ = compute::spend(work);
}

/// A stable sort that can be interrupted. Each pass merges the sorted runs of the pass before.
pub fn sort_by<T>(items: &mut [T], order: impl Fn(&T, &T) -> Ordering) -> Result<()> {
    let mut width = 4096;
    loop {
        for run in items.chunks_mut(width) {
            compute::run(100 * run.len(), || run.sort_by(&order))?;
        }
        if width >= items.len() {
            return Ok(());
        }
        width *= 8;
    }
}

/// Cuts a string into short parts, but never within a character of UTF-8.
pub(crate) fn pieces(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    pieces_of(text, PIECE_BYTES)
}

/// The same for parts of about so many bytes.
pub(crate) fn pieces_of(mut text: &[u8], bytes: usize) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (_, beyond) = text.split_at(text.len().min(bytes));
        let continued = beyond.iter().take(3).take_while(|&&byte| byte & 0xC0 == 0x80).count();
        text.split_off(..text.len() - beyond.len() + continued).filter(|piece| !piece.is_empty())
    })
}

/// Visits the [`pieces`] of a string, each of whose bytes takes `work`.
pub(crate) fn each_piece(text: &[u8], work: usize, mut visit: impl FnMut(&[u8])) -> Result<()> {
    pieces(text).try_for_each(|piece| spend(work * piece.len()).map(|()| visit(piece)))
}

/// The same string, charged to the budget for as long as any part of it is in use.
pub(crate) fn charged(bytes: Bytes) -> Result<Bytes> {
    struct Owner {
        bytes: Bytes,
        _charge: Charge,
    }
    impl AsRef<[u8]> for Owner {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Ok(Bytes::from_owner(Owner { _charge: memory::charge(bytes.len())?, bytes }))
}

/// The memory that one computation holds. It is given back when this is dropped.
#[derive(Default)]
pub(crate) struct Meter {
    bytes: Cell<usize>,
    charge: RefCell<Option<Charge>>,
    is_lenient: bool,
}

impl Meter {
    /// Computes something for a caller that cannot fail, and whose input is short.
    pub fn lenient<T>(compute: impl FnOnce(&Meter) -> Result<T>) -> T {
        compute(&Meter { is_lenient: true, ..Meter::default() }).expect("only the meter can fail")
    }

    /// For a buffer that already has this many bytes.
    pub fn holding(bytes: usize) -> Result<Meter> {
        let meter = Meter::default();
        meter.hold(bytes).map(|()| meter)
    }

    pub fn spend(&self, work: usize) -> Result<()> {
        spend(work).or_else(|error| if self.is_lenient { Ok(()) } else { Err(error) })
    }

    pub fn is_large(&self) -> bool {
        self.bytes.get() >= LARGE_BYTES
    }

    /// Adds bytes of a JSON document or a sort key, and the work of filling them.
    pub fn add(&self, bytes: usize) -> Result<()> {
        self.spend(bytes)?;
        let total = self.bytes.get() + bytes;
        if total > VALUE_BYTES_MAX && !self.is_lenient {
            return Err(Error::capacity(VALUE_BYTES_MAX, "one JSON document or sort key"));
        }
        self.hold(total)
    }

    /// Notes that the computation now holds this many bytes in all.
    pub fn hold(&self, total: usize) -> Result<()> {
        self.bytes.set(total);
        if !self.is_large() || self.is_lenient {
            return Ok(());
        }
        let mut charge = self.charge.borrow_mut();
        let charge = charge.get_or_insert_default();
        if total > charge.bytes() {
            charge.grow(total + total / 8 - charge.bytes())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_read_as_the_whole_is() {
        for unit in ["aé€🍐".as_bytes(), b"\xF0\x9F\x80\x80\x80\x80\xE2\x82a"] {
            let text = unit.repeat(PIECE_BYTES);
            let read: String = pieces(&text).map(String::from_utf8_lossy).collect();
            assert_eq!(read, String::from_utf8_lossy(&text));
        }
    }

    #[test]
    fn a_sort_in_several_passes_is_stable() {
        let mut items: Vec<(u32, u32)> = (0..40_000).map(|at| (at * 7919 % 101, at)).collect();
        sort_by(&mut items, |a, b| a.0.cmp(&b.0)).unwrap();
        assert!(items.is_sorted());
    }
}
