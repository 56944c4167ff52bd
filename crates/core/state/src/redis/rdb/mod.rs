//! Values as Redis writes them into its files ([`file`]) and DUMP: read in all forms from Redis 2.2
//! to Redis 8 and Valkey 9. They are written in forms that every Redis from 4.0 on reads; streams
//! in that of 7.0, and hashes whose fields expire in that of 7.4.
//!
//! ```text
//! DUMP's payload   type u8 | value | version u16 | CRC-64 of all before it
//! ```
//!
//! Small values are *listpacks*, *ziplists* or *intsets* there: bytes within a string that hold many
//! elements. What is read is not trusted: every length is checked against the bytes that are
//! left before anything is taken or reserved.

pub mod file;
mod foreign;
mod hash;
mod packed;
mod slices;
mod source;
mod stream;

pub use slices::Slices;
pub use source::Source;

use base::Bytes;
use std::fmt;

/// The version of the format that is written.
const VERSION: u16 = 10;
/// The first one that has all that is written but streams.
const VERSION_OF_PLAIN: u16 = 8;
/// The first one whose hashes have fields that expire.
const VERSION_OF_FIELD_EXPIRY: u16 = 12;
/// The newest one of Redis whose payloads are read, and Valkey's own. Valkey 8 writes Redis' 11.
const VERSION_MAX: u16 = 15;
const VALKEY_VERSIONS: std::ops::RangeInclusive<u16> = 80..=81;

/// Who wrote a value. From type 22 on, Redis and Valkey give the same numbers to different types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Any Redis, or Valkey up to 8.
    Redis,
    /// Valkey from 9 on.
    Valkey,
}

/// A field of a hash, its value, and when it expires in milliseconds since the Unix epoch.
pub type Field = (Bytes, Bytes, Option<u64>);

/// A value of any type.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A string.
    String(Bytes),
    /// A list's elements.
    List(Vec<Bytes>),
    /// A set's members.
    Set(Vec<Bytes>),
    /// A sorted set's members with their scores.
    SortedSet(Vec<(Bytes, f64)>),
    /// A hash's fields with their values.
    Hash(Vec<(Bytes, Bytes)>),
    /// A hash of which some fields may expire.
    ExpiringHash(Vec<Field>),
    /// A stream.
    Stream(Box<Stream>),
}

/// A stream's id: milliseconds, and a number among those of one millisecond.
pub type Id = (u64, u64);

/// A stream with its groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stream {
    /// Ids with fields and values by turns.
    pub entries: Vec<(Id, Vec<Bytes>)>,
    /// The last id that was given out.
    pub last: Id,
    /// The greatest id that was deleted.
    pub deleted: Id,
    /// Entries that were ever added.
    pub added: u64,
    /// Groups of consumers.
    pub groups: Vec<Group>,
}

/// A stream's group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Group {
    /// Its name.
    pub name: Bytes,
    /// The last id that was delivered.
    pub last: Id,
    /// Entries that were read, if that can be told.
    pub read: Option<u64>,
    /// Consumers, and when they were last seen in ms.
    pub consumers: Vec<(Bytes, u64)>,
    /// What is not acknowledged: id, consumer, when delivered in ms, how often.
    pub pending: Vec<(Id, Bytes, u64, u64)>,
}

/// The bytes are no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Broken(&'static str);

impl Broken {
    /// There should be more.
    pub const TOO_SHORT: Broken = Broken("it ends too early");
}

impl fmt::Display for Broken {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.0)
    }
}

impl std::error::Error for Broken {}

type Read<T> = Result<T, Broken>;

impl Value {
    /// How many elements it has; a string is one.
    pub fn elements(&self) -> usize {
        match self {
            Value::String(_) => 1,
            Value::List(all) | Value::Set(all) => all.len(),
            Value::SortedSet(all) => all.len(),
            Value::Hash(all) => all.len(),
            Value::ExpiringHash(all) => all.len(),
            Value::Stream(stream) => stream.entries.len(),
        }
    }

    /// This and the elements that follow it; `None` if those are of another type.
    pub fn join(mut self, more: Value) -> Option<Value> {
        match (&mut self, more) {
            (Value::List(all), Value::List(more)) | (Value::Set(all), Value::Set(more)) => {
                all.extend(more)
            }
            (Value::SortedSet(all), Value::SortedSet(more)) => all.extend(more),
            (Value::Hash(all), Value::Hash(more)) => all.extend(more),
            (Value::ExpiringHash(all), Value::ExpiringHash(more)) => all.extend(more),
            (Value::Stream(all), Value::Stream(more)) => all.entries.extend(more.entries),
            _ => return None,
        }
        Some(self)
    }

    /// Bytes of the longest of its elements.
    pub fn longest(&self) -> usize {
        let all: &mut dyn Iterator<Item = &Bytes> = match self {
            Value::String(text) => return text.len(),
            Value::List(elements) | Value::Set(elements) => &mut elements.iter(),
            Value::SortedSet(members) => &mut members.iter().map(|(member, _)| member),
            Value::Hash(fields) => &mut fields.iter().flat_map(|(field, value)| [field, value]),
            Value::ExpiringHash(all) => &mut all.iter().flat_map(|(field, it, _)| [field, it]),
            Value::Stream(stream) => &mut stream.entries.iter().flat_map(|(_, fields)| fields),
        };
        all.map(Bytes::len).max().unwrap_or(0)
    }

    /// A value of this type of Redis' files.
    pub fn read(kind: u8, dialect: Dialect, source: &mut impl Source) -> Read<Value> {
        Slices::of(kind, dialect).next(source, usize::MAX)
    }

    /// Whether there is nothing in it, which no key of Redis holds.
    pub fn is_empty(&self) -> bool {
        match self {
            Value::String(_) | Value::Stream(_) => false,
            Value::List(elements) | Value::Set(elements) => elements.is_empty(),
            Value::SortedSet(members) => members.is_empty(),
            Value::Hash(fields) => fields.is_empty(),
            Value::ExpiringHash(fields) => fields.is_empty(),
        }
    }

    /// The value of a payload that DUMP made. `Err(None)`: its version or its checksum is wrong.
    pub fn restore(payload: Bytes) -> Result<Value, Option<Broken>> {
        let (mut source, dialect) = unsealed(payload)?;
        let kind = source.byte().map_err(Some)?;
        let value = Value::read(kind, dialect, &mut source).map_err(Some)?;
        match source.len() {
            0 if !value.is_empty() => Ok(value),
            _ => Err(Some(Broken("not exactly one value"))),
        }
    }

    /// The payload that DUMP answers.
    pub fn dump(&self) -> Bytes {
        let mut out = Vec::new();
        match self {
            Value::String(text) => {
                out.push(0);
                write_string(text, &mut out);
            }
            Value::List(elements) | Value::Set(elements) => {
                out.push(if matches!(self, Value::List(_)) { 1 } else { 2 });
                write_length(elements.len() as u64, &mut out);
                elements.iter().for_each(|element| write_string(element, &mut out));
            }
            Value::SortedSet(members) => {
                out.push(5);
                write_length(members.len() as u64, &mut out);
                for (member, score) in members {
                    write_string(member, &mut out);
                    out.extend(score.to_le_bytes());
                }
            }
            Value::Hash(fields) => {
                out.push(4);
                write_length(fields.len() as u64, &mut out);
                for (field, value) in fields {
                    write_string(field, &mut out);
                    write_string(value, &mut out);
                }
            }
            Value::ExpiringHash(fields) => {
                out.push(24);
                hash::write(fields, &mut out);
            }
            Value::Stream(stream) => {
                out.push(19);
                stream::write(stream, &mut out);
            }
        }
        let version = match self {
            Value::Stream(_) => VERSION,
            Value::ExpiringHash(_) => VERSION_OF_FIELD_EXPIRY,
            _ => VERSION_OF_PLAIN,
        };
        sealed(out, version)
    }
}

/// A payload: what it holds, the format's version and a checksum.
fn sealed(mut out: Vec<u8>, version: u16) -> Bytes {
    out.extend(version.to_le_bytes());
    let sum = crc64(&out);
    out.extend(sum.to_le_bytes());
    out.into()
}

/// What a payload holds. `Err(None)`: its version or its checksum is wrong.
fn unsealed(payload: Bytes) -> Result<(Bytes, Dialect), Option<Broken>> {
    let body = payload.len().checked_sub(10).ok_or(None)?;
    let (version, sum) = (&payload[body..body + 2], &payload[body + 2..]);
    let version = u16::from_le_bytes([version[0], version[1]]);
    let dialect = match version {
        ..=VERSION_MAX => Dialect::Redis,
        _ if VALKEY_VERSIONS.contains(&version) => Dialect::Valkey,
        _ => return Err(None),
    };
    match crc64(&payload[..body + 2]).to_le_bytes() == *sum {
        true => Ok((payload.slice(..body), dialect)),
        false => Err(None),
    }
}

fn write_length(length: u64, out: &mut Vec<u8>) {
    match length {
        0..=63 => out.push(length as u8),
        64..=16_383 => out.extend([0x40 | (length >> 8) as u8, length as u8]),
        _ if length <= u64::from(u32::MAX) => {
            out.push(0x80);
            out.extend((length as u32).to_be_bytes());
        }
        _ => {
            out.push(0x81);
            out.extend(length.to_be_bytes());
        }
    }
}

fn write_string(text: &[u8], out: &mut Vec<u8>) {
    let number = if text.len() <= 11 { crate::keyspace::number::parse_integer(text) } else { None };
    match number {
        Some(number) if i8::try_from(number).is_ok() => out.extend([0xc0, number as u8]),
        Some(number) if i16::try_from(number).is_ok() => {
            out.push(0xc1);
            out.extend((number as i16).to_le_bytes());
        }
        Some(number) if i32::try_from(number).is_ok() => {
            out.push(0xc2);
            out.extend((number as i32).to_le_bytes());
        }
        _ => {
            write_length(text.len() as u64, out);
            out.extend_from_slice(text);
        }
    }
}

/// CRC-64 with the polynomial of Jones, its bits reversed.
pub fn crc64(bytes: &[u8]) -> u64 {
    crc64_on(0, bytes)
}

/// The same of what had this sum, and these bytes behind it.
fn crc64_on(sum: u64, bytes: &[u8]) -> u64 {
    static TABLE: [u64; 256] = {
        let (mut table, mut at) = ([0; 256], 0);
        while at < 256 {
            let (mut crc, mut bit) = (at as u64, 0);
            while bit < 8 {
                crc = if crc & 1 == 1 { crc >> 1 ^ 0x95ac_9329_ac4b_c9b5 } else { crc >> 1 };
                bit += 1;
            }
            table[at] = crc;
            at += 1;
        }
        table
    };
    bytes.iter().fold(sum, |crc, byte| TABLE[(crc as u8 ^ byte) as usize] ^ crc >> 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    #[test]
    fn the_checksum_is_that_of_redis() {
        assert_eq!(crc64(b"123456789"), 0xe9c6_d914_c4b8_d9ca);
    }

    #[test]
    fn every_type_is_read_back() {
        let group = Group {
            name: text("g"),
            last: (5, 1),
            read: Some(2),
            consumers: vec![(text("c"), 77), (text("idle"), 78)],
            pending: vec![((5, 1), text("c"), 76, 3)],
        };
        let entries = vec![
            ((5, 0), vec![text("a"), text("1")]),
            ((5, 1), vec![text("a"), text("x".repeat(5000).as_str())]),
            ((9, 0), vec![text("b"), text("-300"), text("c"), text("")]),
        ];
        let (last, deleted, added) = ((9, 0), (1, 0), 4);
        let stream = Stream { entries, last, deleted, added, groups: vec![group] };
        for value in [
            Value::String(text("")),
            Value::String(text("-129")),
            Value::String(text(&"long".repeat(5000))),
            Value::List(vec![text("a"), text("70000"), text("a")]),
            Value::Set(vec![text("b"), text("2147483648")]),
            Value::SortedSet(vec![(text("m"), 0.1), (text("n"), f64::INFINITY)]),
            Value::Hash(vec![(text("f"), text("v"))]),
            Value::ExpiringHash(vec![(text("f"), text("v"), Some(9)), (text("g"), text(""), None)]),
            Value::Stream(Box::new(stream)),
        ] {
            assert_eq!(Value::restore(value.dump()), Ok(value));
        }
    }

    #[test]
    fn what_is_broken_is_refused() {
        let good = Value::List(vec![text("a"), text("b")]).dump();
        let mut bad = good.to_vec();
        bad[3] ^= 1;
        assert_eq!(Value::restore(bad.into()), Err(None));
        assert_eq!(Value::restore(good.slice(1..)), Err(None));
        // Any bytes under a right checksum: refused or read, never a panic.
        let mut random = base::Random::new(7);
        for _ in 0..50_000 {
            let length = random.below(40) as usize;
            let mut bytes: Vec<u8> = (0..length).map(|_| random.u64() as u8).collect();
            bytes.insert(0, random.below(30) as u8);
            for dialect in [Dialect::Redis, Dialect::Valkey] {
                let _ = Value::read(bytes[0], dialect, &mut Bytes::from(bytes.clone()).slice(1..));
            }
        }
    }
}
