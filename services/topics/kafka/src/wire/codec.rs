//! Kafka's encoding, in both directions.
//!
//! A message is declared once with [`message!`], which lists its fields and the versions that have
//! them. One function, [`Field::code`], then reads it or writes it, depending on the [`Codec`].
//!
//! From a certain version on, each API is *flexible*: lengths are varints, and every structure ends
//! with tagged fields. We skip the tagged fields that we read, and write only [`Tags`].
//!
//! No length on the wire reserves memory. An array grows as its elements are read, and one message
//! may have only [`ELEMENTS_MAX`] elements in all of its arrays.

use super::Rope;
use bytes::{Buf, BufMut, Bytes};
use kit::resources::{compute, memory};

/// The most array elements in one message. An element of one byte can take a hundred in memory.
pub const ELEMENTS_MAX: usize = 200_000;
/// What an element may take in a request and in its answer. They are charged in steps.
const ELEMENT_BYTES: usize = 400;
const ELEMENTS_STEP: usize = 1_000;
/// The longest string, as in Kafka.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// Why bytes are not the message that they should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed(pub &'static str);

const TRUNCATED: Malformed = Malformed("a field or an array is longer than the request");

/// Reads or writes the fields of one message.
#[derive(Debug)]
pub struct Codec {
    /// The version of the message.
    pub version: i16,
    /// Whether that version is flexible.
    pub flexible: bool,
    /// What it writes for a field `throttle_ms`, unless that is 0.
    pub throttle_ms: i32,
    direction: Direction,
    /// The tagged fields of the structure that is being written.
    tags: Vec<Vec<u8>>,
}

#[derive(Debug)]
enum Direction {
    Read { input: Bytes, elements_left: usize },
    Write(Rope),
}

/// Something that has an encoding.
pub trait Field: Default {
    /// Overwrites `self` with what the codec reads, or writes `self`. Writing does not fail.
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed>;
}

/// Declares structures. A field is `name: Type [versions] = default`, where the last two parts are
/// optional. In the other versions the field is not on the wire, and has its default.
macro_rules! message {
    ($($(#[$about:meta])* $name:ident {
        $($field:ident: $kind:ty $([$versions:expr])? $(= $default:expr)?),* $(,)?
    })*) => {$(
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $(pub $field: $kind,)*
        }

        impl Default for $name {
            fn default() -> Self {
                $name { $($field: $crate::wire::codec::message!(@default $($default)?),)* }
            }
        }

        impl $crate::wire::codec::Field for $name {
            fn code(
                &mut self,
                codec: &mut $crate::wire::codec::Codec,
            ) -> Result<(), $crate::wire::codec::Malformed> {
                $(if true $(&& ($versions).contains(&codec.version))? {
                    match codec.throttle_ms {
                        mut ms @ 1.. if stringify!($field) == "throttle_ms" => codec.write(&mut ms),
                        _ => self.$field.code(codec)?,
                    }
                })*
                codec.tagged_fields()
            }
        }
    )*};
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
}
pub(crate) use message;

impl Codec {
    /// A codec that reads `input`.
    pub fn reader(input: Bytes, version: i16, flexible: bool) -> Codec {
        let direction = Direction::Read { input, elements_left: ELEMENTS_MAX };
        Codec { version, flexible, throttle_ms: 0, direction, tags: Vec::new() }
    }

    /// A codec that reads what we stored ourselves, in the flexible encoding.
    pub fn stored_reader(input: Bytes, version: i16) -> Codec {
        let direction = Direction::Read { input, elements_left: usize::MAX };
        Codec { version, flexible: true, throttle_ms: 0, direction, tags: Vec::new() }
    }

    /// A codec that writes.
    pub fn writer(version: i16, flexible: bool) -> Codec {
        Codec {
            version,
            flexible,
            throttle_ms: 0,
            direction: Direction::Write(Rope::default()),
            tags: Vec::new(),
        }
    }

    /// Reads the next value.
    pub fn read<T: Field>(&mut self) -> Result<T, Malformed> {
        let mut value = T::default();
        value.code(self)?;
        Ok(value)
    }

    /// Writes a value.
    pub fn write<T: Field>(&mut self, value: &mut T) {
        value.code(self).expect("writing does not fail");
    }

    /// What was written, or what is left to read.
    pub fn finish(self) -> Vec<u8> {
        self.into_rope().into_vec()
    }

    /// The same, without joining its pieces.
    pub fn into_rope(self) -> Rope {
        match self.direction {
            Direction::Read { input, .. } => Vec::from(input).into(),
            Direction::Write(output) => output,
        }
    }

    /// The end of a structure.
    pub fn tagged_fields(&mut self) -> Result<(), Malformed> {
        let mut tags = std::mem::take(&mut self.tags);
        if self.flexible {
            for tag in 0..self.varint(tags.len() as u32)? {
                let value = tags.get_mut(tag as usize).map_or(&mut [][..], |it| it);
                let (_tag, length) = (self.varint(tag)?, self.varint(value.len() as u32)?);
                match self.is_reading() {
                    true => drop(self.take(length as usize)?),
                    false => self.fixed(value)?,
                }
            }
        }
        Ok(())
    }

    /// A structure that may be null.
    pub fn nullable<T: Field>(&mut self, value: &mut Option<T>) -> Result<(), Malformed> {
        let mut present: i8 = if value.is_some() { 1 } else { -1 };
        present.code(self)?;
        if present < 0 { Ok(()) } else { value.get_or_insert_default().code(self) }
    }

    fn is_reading(&self) -> bool {
        matches!(self.direction, Direction::Read { .. })
    }

    fn fixed(&mut self, bytes: &mut [u8]) -> Result<(), Malformed> {
        match &mut self.direction {
            Direction::Read { input, .. } => input.try_copy_to_slice(bytes).map_err(|_| TRUNCATED),
            Direction::Write(output) => {
                output.copied().put_slice(bytes);
                Ok(())
            }
        }
    }

    fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        match &mut self.direction {
            Direction::Read { input, .. } if length <= input.len() => Ok(input.split_to(length)),
            _ => Err(TRUNCATED),
        }
    }

    /// Writes `value` or ignores it, and returns the value that is on the wire.
    fn varint(&mut self, value: u32) -> Result<u32, Malformed> {
        let mut result = 0;
        for shift in (0..32).step_by(7) {
            let rest = value >> shift;
            let mut byte = [rest as u8 | if rest >= 0x80 { 0x80 } else { 0 }];
            self.fixed(&mut byte)?;
            result |= u32::from(byte[0] & 0x7f) << shift;
            if byte[0] < 0x80 {
                return Ok(result);
            }
        }
        Err(Malformed("a varint has more than five bytes"))
    }

    /// Like [`varint`](Codec::varint), for a length. `None` is null.
    fn length(&mut self, length: Option<usize>, short: bool) -> Result<Option<usize>, Malformed> {
        let mut length = length.map_or(-1, |length| length as i32);
        if self.flexible {
            return Ok((self.varint((length + 1) as u32)? as usize).checked_sub(1));
        } else if short {
            let mut narrow = length as i16;
            narrow.code(self)?;
            length = narrow.into();
        } else {
            length.code(self)?;
        }
        Ok(usize::try_from(length).ok())
    }

    /// Writes `bytes` with their length, or returns the bytes that it reads.
    fn blob(&mut self, bytes: Option<&[u8]>, short: bool) -> Result<Option<Bytes>, Malformed> {
        let length = self.length(bytes.map(<[u8]>::len), short)?;
        if let Direction::Write(output) = &mut self.direction {
            output.copied().put_slice(bytes.unwrap_or_default());
            return Ok(None);
        }
        length.map(|length| self.take(length)).transpose()
    }

    fn string(&mut self, text: Option<&str>) -> Result<Option<String>, Malformed> {
        let text = text.map(|text| &text.as_bytes()[..text.floor_char_boundary(STRING_BYTES_MAX)]);
        let Some(bytes) = self.blob(text, true)? else { return Ok(None) };
        let text = str::from_utf8(&bytes).ok().filter(|text| text.len() <= STRING_BYTES_MAX);
        Ok(Some(text.ok_or(Malformed("a string is too long or not UTF-8"))?.to_owned()))
    }

    /// The length of an array, which counts against the message's elements.
    fn count(&mut self, count: Option<usize>) -> Result<Option<usize>, Malformed> {
        let count = self.length(count, false)?;
        if let (Direction::Read { input, elements_left }, Some(count)) =
            (&mut self.direction, count)
        {
            if count > input.len() {
                return Err(TRUNCATED);
            }
            let too_many = Malformed("the request has too many array elements");
            let left = elements_left.checked_sub(count).ok_or(too_many)?;
            let steps = elements_left.div_ceil(ELEMENTS_STEP) - left.div_ceil(ELEMENTS_STEP);
            // What we stored ourselves has no limit, and must never fail to be read.
            if steps > 0 && *elements_left <= ELEMENTS_MAX {
                let bytes = steps * ELEMENTS_STEP * ELEMENT_BYTES;
                let charged = compute::spend(bytes).and_then(|()| memory::charge(bytes));
                charged.map_err(|_| Malformed("the node has no memory for the request"))?.keep();
            }
            *elements_left = left;
        }
        Ok(count)
    }

    fn elements<T: Field>(&mut self, items: &mut Vec<T>, count: usize) -> Result<(), Malformed> {
        for index in 0..count {
            if index == items.len() {
                items.push(T::default());
            }
            items[index].code(self)?;
        }
        Ok(())
    }
}

macro_rules! numbers {
    ($($kind:ty),*) => {$(
        impl Field for $kind {
            fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
                let mut bytes = self.to_be_bytes();
                codec.fixed(&mut bytes)?;
                *self = Self::from_be_bytes(bytes);
                Ok(())
            }
        }
    )*};
}
numbers!(i8, i16, i32, i64, u64, u128, f64);

impl Field for bool {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        let mut byte = [u8::from(*self)];
        codec.fixed(&mut byte)?;
        *self = byte[0] != 0;
        Ok(())
    }
}

// Where a field is not optional, null is read as empty.

impl Field for String {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        if let Some(read) = codec.string(Some(self))? {
            *self = read;
        }
        Ok(())
    }
}

impl Field for Option<String> {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        let read = codec.string(self.as_deref())?;
        if codec.is_reading() {
            *self = read;
        }
        Ok(())
    }
}

impl Field for Bytes {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        if let Some(read) = codec.blob(Some(self), false)? {
            *self = read;
        }
        Ok(())
    }
}

/// Encoded like [`Bytes`]. Writing moves the pieces into the output, and leaves it empty.
impl Field for Rope {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        let length = codec.length(Some(self.len()), false)?;
        let pieces = std::mem::take(self);
        match &mut codec.direction {
            Direction::Write(output) => output.append(pieces),
            Direction::Read { .. } => self.push(codec.take(length.unwrap_or(0))?),
        }
        Ok(())
    }
}

impl<T: Field> Field for Vec<T> {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        let count = codec.count(Some(self.len()))?;
        codec.elements(self, count.unwrap_or(0))
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        match codec.count(self.as_ref().map(Vec::len))? {
            Some(count) => codec.elements(self.get_or_insert_default(), count),
            None => Ok(()),
        }
    }
}

/// The encoded values of the tags from 0 on. It must be the last field of its structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tags(pub Vec<Vec<u8>>);

impl Field for Tags {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        codec.tags.clone_from(&self.0);
        Ok(())
    }
}

/// A topic's name and something for each of some of its partitions. Most APIs nest this way.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ByTopic<P> {
    pub name: String,
    pub partitions: Vec<P>,
}

impl<P> ByTopic<P> {
    /// The same topic with an answer for each partition.
    pub fn map<Q>(&self, answer: impl FnMut(&P) -> Q) -> ByTopic<Q> {
        ByTopic {
            name: self.name.clone(),
            partitions: self.partitions.iter().map(answer).collect(),
        }
    }
}

impl<P: Field> Field for ByTopic<P> {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        self.name.code(codec)?;
        self.partitions.code(codec)?;
        codec.tagged_fields()
    }
}
