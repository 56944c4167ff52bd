//! Small collections that lie packed in one string: listpacks, ziplists, sets of integers.

use super::source::Source;
use super::{Broken, Read};
use crate::keyspace::number::parse_integer;
use base::Bytes;

/// The elements of a listpack.
pub(super) fn listpack(mut source: Bytes) -> Read<Vec<Bytes>> {
    let mut found = Vec::new();
    source.take(6)?;
    loop {
        let before = source.left();
        let first = source.byte()?;
        let text = |number: i64| Bytes::from(number.to_string());
        let element = match first {
            0xff => return Ok(found),
            0..=0x7f => text(i64::from(first)),
            0x80..=0xbf => source.take(usize::from(first & 63))?,
            0xc0..=0xdf => {
                let number = i64::from(first & 31) << 8 | i64::from(source.byte()?);
                text(if number >= 1 << 12 { number - (1 << 13) } else { number })
            }
            0xe0..=0xef => {
                let length = usize::from(first & 15) << 8 | usize::from(source.byte()?);
                source.take(length)?
            }
            0xf0 => {
                let length = source.little(4)? as usize;
                source.take(length)?
            }
            0xf1 => text(source.signed(2)?),
            0xf2 => text(source.signed(3)?),
            0xf3 => text(source.signed(4)?),
            0xf4 => text(source.signed(8)?),
            _ => return Err(Broken("a listpack element of an unknown kind")),
        };
        source.take(back_bytes(before - source.left()))?;
        found.push(element);
    }
}

/// Bytes that tell an element's length to whoever reads backwards.
fn back_bytes(length: usize) -> usize {
    match length {
        0..=127 => 1,
        128..=16_382 => 2,
        16_383..=2_097_150 => 3,
        2_097_151..=268_435_454 => 4,
        _ => 5,
    }
}

/// The elements of a ziplist.
pub(super) fn ziplist(mut source: Bytes) -> Read<Vec<Bytes>> {
    let mut found = Vec::new();
    source.take(10)?;
    loop {
        match source.byte()? {
            0xff => return Ok(found),
            0xfe => drop(source.take(4)?),
            _ => {}
        }
        let first = source.byte()?;
        let text = |number: i64| Bytes::from(number.to_string());
        found.push(match first {
            0..=0x3f => source.take(usize::from(first))?,
            0x40..=0x7f => {
                let length = usize::from(first & 63) << 8 | usize::from(source.byte()?);
                source.take(length)?
            }
            0x80..=0xbf => {
                let length = source.big(4)? as usize;
                source.take(length)?
            }
            0xc0 => text(source.signed(2)?),
            0xd0 => text(source.signed(4)?),
            0xe0 => text(source.signed(8)?),
            0xf0 => text(source.signed(3)?),
            0xfe => text(source.signed(1)?),
            0xf1..=0xfd => text(i64::from(first & 15) - 1),
            _ => return Err(Broken("a ziplist element of an unknown kind")),
        });
    }
}

/// The members of a set of integers.
pub(super) fn intset(mut source: Bytes) -> Read<Vec<Bytes>> {
    let (size, count) = (source.little(4)? as usize, source.little(4)? as usize);
    if !matches!(size, 2 | 4 | 8) || count.checked_mul(size) != Some(source.left()) {
        return Err(Broken("an integer set with a wrong length"));
    }
    (0..count).map(|_| Ok(source.signed(size)?.to_string().into())).collect()
}

/// Writes a listpack.
#[derive(Default)]
pub(super) struct Pack {
    bytes: Vec<u8>,
    /// Elements so far.
    pub count: usize,
}

impl Pack {
    /// One more integer.
    pub fn number(&mut self, number: i64) {
        let start = self.bytes.len();
        match number {
            0..=127 => self.bytes.push(number as u8),
            _ if i16::try_from(number).is_ok() => {
                self.bytes.push(0xf1);
                self.bytes.extend((number as i16).to_le_bytes());
            }
            _ if i32::try_from(number).is_ok() => {
                self.bytes.push(0xf3);
                self.bytes.extend((number as i32).to_le_bytes());
            }
            _ => {
                self.bytes.push(0xf4);
                self.bytes.extend(number.to_le_bytes());
            }
        }
        self.end(start);
    }

    /// One more string.
    pub fn text(&mut self, text: &[u8]) {
        if let Some(number) = parse_integer(text) {
            return self.number(number);
        }
        let start = self.bytes.len();
        match text.len() {
            length @ 0..=63 => self.bytes.push(0x80 | length as u8),
            length @ 64..=4095 => self.bytes.extend([0xe0 | (length >> 8) as u8, length as u8]),
            length => {
                self.bytes.push(0xf0);
                self.bytes.extend((length as u32).to_le_bytes());
            }
        }
        self.bytes.extend_from_slice(text);
        self.end(start);
    }

    /// The element's length behind it, seven bits a byte, to be read backwards.
    fn end(&mut self, start: usize) {
        let length = self.bytes.len() - start;
        let count = back_bytes(length);
        for at in (0..count).rev() {
            let more = if at + 1 < count { 0x80 } else { 0 };
            self.bytes.push((length >> (7 * at)) as u8 & 127 | more);
        }
        self.count += 1;
    }

    /// The listpack.
    pub fn finish(self) -> Vec<u8> {
        let mut out = (self.bytes.len() as u32 + 7).to_le_bytes().to_vec();
        out.extend((self.count.min(65_535) as u16).to_le_bytes());
        out.extend(self.bytes);
        out.push(0xff);
        out
    }
}
