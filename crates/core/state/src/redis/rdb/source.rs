//! Bytes that are read from the front: numbers, lengths and strings as Redis writes them.
//!
//! ```text
//! length   00 and 6 bits | 01 and 14 bits | 80 and u32 BE | 81 and u64 BE
//! string   length and bytes | c0 i8 | c1 i16 | c2 i32 | c3 packed length, length, LZF
//! ```

use super::{Broken, Read};
use base::Bytes;

/// Where bytes come from: a payload, or a file of any size.
pub trait Source {
    /// The next bytes.
    fn take(&mut self, count: usize) -> Read<Bytes>;

    /// How many bytes are left, at most.
    fn left(&self) -> usize;

    /// Bytes that a packed string may unpack to.
    fn unpacked_bytes_max(&self) -> usize {
        16 << 20
    }

    /// The next byte.
    fn byte(&mut self) -> Read<u8> {
        Ok(self.take(1)?[0])
    }

    /// An integer of so many bytes, the lowest first.
    fn little(&mut self, bytes: usize) -> Read<u64> {
        Ok(self.take(bytes)?.iter().rev().fold(0, |all, byte| all << 8 | u64::from(*byte)))
    }

    /// An integer of so many bytes, the highest first.
    fn big(&mut self, bytes: usize) -> Read<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)))
    }

    /// An integer with a sign, the lowest byte first.
    fn signed(&mut self, bytes: usize) -> Read<i64> {
        let unused = 64 - 8 * bytes as u32;
        Ok((self.little(bytes)? << unused) as i64 >> unused)
    }

    /// A length, or the kind of a special string.
    fn length_or_kind(&mut self) -> Read<Result<u64, u8>> {
        let first = self.byte()?;
        Ok(match first >> 6 {
            0 => Ok(u64::from(first & 63)),
            1 => Ok(u64::from(first & 63) << 8 | u64::from(self.byte()?)),
            2 if first == 0x80 => Ok(self.big(4)?),
            2 if first == 0x81 => Ok(self.big(8)?),
            2 => return Err(Broken("a length in an unknown encoding")),
            _ => Err(first & 63),
        })
    }

    /// A length or a count.
    fn length(&mut self) -> Read<u64> {
        self.length_or_kind()?.map_err(|_| Broken("a string where a length should be"))
    }

    /// A count of things that take at least one byte each.
    fn count(&mut self) -> Read<usize> {
        match usize::try_from(self.length()?) {
            Ok(count) if count <= self.left() => Ok(count),
            _ => Err(Broken("more elements than bytes")),
        }
    }

    /// A string.
    fn string(&mut self) -> Read<Bytes> {
        let text = |number: i64| Bytes::from(number.to_string());
        match self.length_or_kind()? {
            Ok(length) => self.take(usize::try_from(length).unwrap_or(usize::MAX)),
            Err(0) => Ok(text(self.signed(1)?)),
            Err(1) => Ok(text(self.signed(2)?)),
            Err(2) => Ok(text(self.signed(4)?)),
            Err(3) => {
                let (packed, length) = (self.length()?, self.length()?);
                let packed = self.take(usize::try_from(packed).unwrap_or(usize::MAX))?;
                match usize::try_from(length) {
                    Ok(length) if length <= self.unpacked_bytes_max() => unpack(&packed, length),
                    _ => Err(Broken("a packed string is too long")),
                }
            }
            Err(_) => Err(Broken("a string in an unknown encoding")),
        }
    }
}

impl Source for Bytes {
    fn take(&mut self, count: usize) -> Read<Bytes> {
        match count <= self.len() {
            true => Ok(self.split_to(count)),
            false => Err(Broken::TOO_SHORT),
        }
    }

    fn left(&self) -> usize {
        self.len()
    }
}

/// So many things in a row, after their count.
pub(super) fn many<S: Source, T>(
    source: &mut S,
    mut read: impl FnMut(&mut S) -> Read<T>,
) -> Read<Vec<T>> {
    let count = source.count()?;
    (0..count).map(|_| read(source)).collect()
}

/// Unpacks LZF: runs of bytes as they are, and copies of what was there before.
fn unpack(packed: &[u8], length: usize) -> Read<Bytes> {
    const SHORT: Broken = Broken("a packed string ends too early");
    let (mut out, mut at) = (Vec::with_capacity(length.min(packed.len() * 8)), 0);
    while let Some(&control) = packed.get(at) {
        at += 1;
        let control = usize::from(control);
        if control < 32 {
            out.extend_from_slice(packed.get(at..=at + control).ok_or(SHORT)?);
            at += control + 1;
            continue;
        }
        let mut count = control >> 5;
        if count == 7 {
            count += usize::from(*packed.get(at).ok_or(SHORT)?);
            at += 1;
        }
        let back = (control & 31) << 8 | usize::from(*packed.get(at).ok_or(SHORT)?);
        at += 1;
        let from = out.len().checked_sub(back + 1).ok_or(SHORT)?;
        if out.len() + count + 2 > length {
            return Err(Broken("a packed string is longer than it says"));
        }
        (from..from + count + 2).for_each(|place| out.push(out[place]));
    }
    if out.len() == length { Ok(out.into()) } else { Err(SHORT) }
}
