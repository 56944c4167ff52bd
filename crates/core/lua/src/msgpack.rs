//! `cmsgpack`: MessagePack, in the version of it that has no extension types.

use crate::item::{Arguments, BYTES, Fault, Item, Items, VALUES};

/// Tables that lie deeper than this in each other are written as nil.
pub const DEPTH: usize = 16;

/// Lists that lie deeper than this in each other are not read, for our own stack's sake.
const READ_DEPTH: usize = 500;

/// `cmsgpack.pack(value, ...)`: all of them, one after the other.
pub fn pack(arguments: Arguments) -> Items {
    if arguments.0.is_empty() {
        return Err(Fault::Argument(0, "MessagePack pack needs input.".into()));
    }
    let mut out = Vec::new();
    for item in arguments.0 {
        write(&mut out, item)?;
    }
    Ok(vec![Item::text(out)])
}

fn write(out: &mut Vec<u8>, item: &Item) -> Result<(), Fault> {
    match item {
        Item::Nil | Item::Null | Item::List(_) | Item::Other(_) => out.push(0xc0),
        Item::Boolean(value) => out.push(0xc2 + u8::from(*value)),
        Item::Number(number) => write_number(out, *number),
        Item::Text(text) => {
            match text.len() {
                length @ 0..32 => out.push(0xa0 | length as u8),
                length => write_length(out, length, [Some(0xd9), Some(0xda), Some(0xdb)]),
            }
            if out.len() + text.len() > BYTES {
                return Err(Fault::too_much());
            }
            out.extend_from_slice(text);
        }
        Item::Table(pairs) => match list(pairs) {
            Some(items) => {
                match items.len() {
                    length @ 0..16 => out.push(0x90 | length as u8),
                    length => write_length(out, length, [None, Some(0xdc), Some(0xdd)]),
                }
                for item in items {
                    write(out, item)?;
                }
            }
            None => {
                match pairs.len() {
                    length @ 0..16 => out.push(0x80 | length as u8),
                    length => write_length(out, length, [None, Some(0xde), Some(0xdf)]),
                }
                for (key, value) in pairs {
                    write(out, key)?;
                    write(out, value)?;
                }
            }
        },
    }
    Ok(())
}

/// A length in one, two or four bytes, after the code that says how many.
fn write_length(out: &mut Vec<u8>, length: usize, codes: [Option<u8>; 3]) {
    match codes {
        [Some(code), ..] if length <= 0xff => out.extend([code, length as u8]),
        [_, Some(code), _] if length <= 0xffff => {
            out.push(code);
            out.extend((length as u16).to_be_bytes());
        }
        [.., code] => {
            out.extend(code);
            out.extend((length as u32).to_be_bytes());
        }
    }
}

fn write_number(out: &mut Vec<u8>, number: f64) {
    let whole = number as i64;
    if whole as f64 != number || whole == i64::MAX {
        let short = number as f32;
        if f64::from(short) == number {
            out.push(0xca);
            out.extend(short.to_be_bytes());
        } else {
            out.push(0xcb);
            out.extend(number.to_be_bytes());
        }
        return;
    }
    match whole {
        -32..=127 => out.push(whole as u8),
        128..=0xff => out.extend([0xcc, whole as u8]),
        0x100..=0xffff => {
            out.push(0xcd);
            out.extend((whole as u16).to_be_bytes());
        }
        0x1_0000..=0xffff_ffff => {
            out.push(0xce);
            out.extend((whole as u32).to_be_bytes());
        }
        0x1_0000_0000.. => {
            out.push(0xcf);
            out.extend(whole.to_be_bytes());
        }
        -0x80..-32 => out.extend([0xd0, whole as u8]),
        -0x8000..-0x80 => {
            out.push(0xd1);
            out.extend((whole as i16).to_be_bytes());
        }
        -0x8000_0000..-0x8000 => {
            out.push(0xd2);
            out.extend((whole as i32).to_be_bytes());
        }
        _ => {
            out.push(0xd3);
            out.extend(whole.to_be_bytes());
        }
    }
}

/// The values of a table whose keys are 1, 2, 3 ... without a gap, in that order.
fn list<'p>(pairs: &'p [(Item, Item)]) -> Option<Vec<&'p Item<'p>>> {
    let mut items = vec![None; pairs.len()];
    for (key, value) in pairs {
        let Item::Number(number) = key else { return None };
        if *number < 1.0 || number.fract() != 0.0 {
            return None;
        }
        *items.get_mut(*number as usize - 1)? = Some(value);
    }
    items.into_iter().collect()
}

/// `cmsgpack.unpack(text)`: everything that is in it.
pub fn unpack(arguments: Arguments) -> Items {
    unpack_some(arguments, 0, 0)
}

/// `cmsgpack.unpack_one(text, offset)`: where to go on, and one value.
pub fn unpack_one(arguments: Arguments) -> Items {
    arguments.bytes(1)?;
    unpack_some(arguments, 1, arguments.integer_or(2, 0)?)
}

/// `cmsgpack.unpack_limit(text, limit, offset)`: where to go on, and so many values at most.
pub fn unpack_limit(arguments: Arguments) -> Items {
    arguments.bytes(1)?;
    unpack_some(arguments, arguments.integer(2)?, arguments.integer_or(3, 0)?)
}

fn unpack_some(arguments: Arguments, limit: i64, offset: i64) -> Items {
    let text = arguments.bytes(1)?;
    let (limit, offset) = (limit as i32, offset as i32);
    let length = text.len();
    if offset < 0 || limit < 0 {
        return Err(Fault::Error(format!(
            "Invalid request to unpack with offset of {offset} and limit of {length}."
        )));
    }
    if offset as usize > length {
        return Err(Fault::Error(format!(
            "Start offset {offset} greater than input length {length}."
        )));
    }
    let all = limit == 0 && offset == 0;
    let limit = if all { usize::MAX } else { limit as usize };
    let mut reader = Reader { rest: &text[offset as usize..], room: VALUES };
    let mut items = Vec::new();
    while !reader.rest.is_empty() && items.len() < limit {
        items.push(reader.value(0)?);
    }
    if !all {
        let next = match reader.rest.len() {
            0 => -1.0,
            rest => (length - rest) as f64,
        };
        items.insert(0, Item::Number(next));
    }
    Ok(items)
}

struct Reader<'t> {
    rest: &'t [u8],
    /// How many more values may come: an empty table takes one byte here and a hundred in memory.
    room: usize,
}

impl Reader<'_> {
    fn take(&mut self, length: usize) -> Result<&[u8], Fault> {
        let missing = || Fault::Error("Missing bytes in input.".into());
        let (taken, rest) = self.rest.split_at_checked(length).ok_or_else(missing)?;
        self.rest = rest;
        Ok(taken)
    }

    /// A whole number of so many bytes.
    fn whole(&mut self, length: usize) -> Result<u64, Fault> {
        Ok(self.take(length)?.iter().fold(0, |sum, byte| (sum << 8) | u64::from(*byte)))
    }

    fn value(&mut self, depth: usize) -> Result<Item<'static>, Fault> {
        self.room =
            self.room.checked_sub(1).filter(|_| depth < READ_DEPTH).ok_or_else(Fault::too_much)?;
        let code = self.whole(1)? as u8;
        let number = |value: f64| Ok(Item::Number(value));
        match code {
            0..=0x7f => number(f64::from(code)),
            0xe0..=0xff => number(f64::from(code as i8)),
            0x80..=0x8f => self.map(u64::from(code & 15), depth),
            0x90..=0x9f => self.list(u64::from(code & 15), depth),
            0xa0..=0xbf => self.text(u64::from(code & 31)),
            0xc0 => Ok(Item::Nil),
            0xc2 | 0xc3 => Ok(Item::Boolean(code == 0xc3)),
            0xca => number(f64::from(f32::from_bits(self.whole(4)? as u32))),
            0xcb => number(f64::from_bits(self.whole(8)?)),
            0xcc => number(self.whole(1)? as f64),
            0xcd => number(self.whole(2)? as f64),
            0xce => number(self.whole(4)? as f64),
            0xcf => number(self.whole(8)? as f64),
            0xd0 => number(f64::from(self.whole(1)? as i8)),
            0xd1 => number(f64::from(self.whole(2)? as i16)),
            0xd2 => number(f64::from(self.whole(4)? as i32)),
            0xd3 => number(self.whole(8)? as i64 as f64),
            0xd9..=0xdb => {
                let length = self.whole(1 << (code - 0xd9))?;
                self.text(length)
            }
            0xdc | 0xdd => {
                let length = self.whole(2 << (code - 0xdc))?;
                self.list(length, depth)
            }
            0xde | 0xdf => {
                let length = self.whole(2 << (code - 0xde))?;
                self.map(length, depth)
            }
            0xc1 | 0xc4..=0xc9 | 0xd4..=0xd8 => {
                Err(Fault::Error("Bad data format in input.".into()))
            }
        }
    }

    fn text(&mut self, length: u64) -> Result<Item<'static>, Fault> {
        Ok(Item::text(self.take(length as usize)?))
    }

    fn list(&mut self, length: u64, depth: usize) -> Result<Item<'static>, Fault> {
        let mut items = Vec::new();
        for _ in 0..length {
            items.push(self.value(depth + 1)?);
        }
        Ok(Item::List(items))
    }

    fn map(&mut self, length: u64, depth: usize) -> Result<Item<'static>, Fault> {
        let mut pairs = Vec::new();
        for _ in 0..length {
            pairs.push((self.value(depth + 1)?, self.value(depth + 1)?));
        }
        Ok(Item::Table(pairs))
    }
}
