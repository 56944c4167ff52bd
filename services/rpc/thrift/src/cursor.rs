//! Reads the smallest pieces of Thrift's two protocols: headers and scalars.

use crate::{
    BINARY_ID, COMPACT_FALSE, COMPACT_ID, COMPACT_TRUE, Header, MessageKind, Protocol, Type,
    VERSION,
};

const NAME_BYTES_MAX: usize = 256;

/// Why a piece could not be read.
#[derive(Debug, PartialEq, Eq)]
pub enum Stop {
    /// More bytes are needed.
    Incomplete,
    /// The bytes are not Thrift, for this reason.
    Malformed(String),
}

/// The result of reading a piece.
pub type Read<T> = Result<T, Stop>;

/// Fails as [`Stop::Malformed`].
pub fn malformed<T>(why: impl Into<String>) -> Read<T> {
    Err(Stop::Malformed(why.into()))
}

/// The start of a field.
#[derive(Debug)]
pub struct FieldHeader {
    /// Its number in the IDL.
    pub id: i16,
    /// The type of its value.
    pub kind: Type,
    /// The compact protocol puts the value of a boolean here.
    pub value: Option<bool>,
}

/// A position in encoded bytes.
#[derive(Debug)]
pub struct Cursor<'a> {
    /// Their encoding.
    pub protocol: Protocol,
    /// The bytes that have not been read yet.
    pub rest: &'a [u8],
    /// A string or a collection that claims a larger size is malformed.
    pub size_max: usize,
}

impl<'a> Cursor<'a> {
    /// The start of a message.
    pub fn header(&mut self) -> Read<Header> {
        let (name, kind, sequence) = match (self.protocol, self.rest.first()) {
            (Protocol::Compact, _) => {
                let [id, second] = self.array()?;
                if id != COMPACT_ID || second & 0x1f != VERSION {
                    return malformed("the message is not in version 1 of the compact protocol");
                }
                // This varint alone has no zigzag encoding.
                let sequence = self.varint()? as i32;
                (self.name()?, second >> 5, sequence)
            }
            (Protocol::Binary, Some(&BINARY_ID)) => {
                let [_, version, _, kind] = self.array()?;
                if version != VERSION {
                    return malformed("the message is not in version 1 of the binary protocol");
                }
                (self.name()?, kind, self.i32()?)
            }
            // Clients that are not "strict" leave out the version.
            (Protocol::Binary, _) => (self.name()?, self.byte()?, self.i32()?),
        };
        let kind = match kind {
            1 => MessageKind::Call,
            2 => MessageKind::Reply,
            3 => MessageKind::Exception,
            4 => MessageKind::Oneway,
            other => return malformed(format!("{other} is not a message type")),
        };
        Ok(Header { name, kind, sequence })
    }

    /// Returns `None` at the end of the struct.
    pub fn field(&mut self, previous_id: i16) -> Read<Option<FieldHeader>> {
        let byte = self.byte()?;
        if byte == 0 {
            return Ok(None);
        }
        if self.protocol == Protocol::Binary {
            return Ok(Some(FieldHeader { kind: self.kind(byte)?, id: self.i16()?, value: None }));
        }
        let (delta, code) = (byte >> 4, byte & 0x0f);
        let id = if delta == 0 { self.i16()? } else { previous_id.wrapping_add(delta.into()) };
        let value = matches!(code, COMPACT_TRUE | COMPACT_FALSE).then_some(code == COMPACT_TRUE);
        Ok(Some(FieldHeader { id, kind: self.kind(code)?, value }))
    }

    /// The type of a list's or a set's items, and their number.
    pub fn list(&mut self) -> Read<(Type, usize)> {
        let byte = self.byte()?;
        match (self.protocol, byte >> 4) {
            (Protocol::Binary, _) => Ok((self.kind(byte)?, self.size()?)),
            (Protocol::Compact, 15) => Ok((self.kind(byte & 0x0f)?, self.size()?)),
            (Protocol::Compact, size) => Ok((self.kind(byte & 0x0f)?, size.into())),
        }
    }

    /// The types of a map's keys and values, and the number of pairs.
    pub fn map(&mut self) -> Read<([Type; 2], usize)> {
        if self.protocol == Protocol::Binary {
            let [key, value] = self.array()?;
            return Ok(([self.kind(key)?, self.kind(value)?], self.size()?));
        }
        match self.size()? {
            0 => Ok(([Type::Bool; 2], 0)),
            size => {
                let byte = self.byte()?;
                Ok(([self.kind(byte >> 4)?, self.kind(byte & 0x0f)?], size))
            }
        }
    }

    /// A boolean in a collection. Compact implementations write false as 0 or as 2.
    pub fn bool(&mut self) -> Read<bool> {
        let byte = self.byte()?;
        Ok(if self.protocol == Protocol::Compact { byte == COMPACT_TRUE } else { byte != 0 })
    }

    /// An `i16`.
    pub fn i16(&mut self) -> Read<i16> {
        match self.protocol {
            Protocol::Binary => self.array().map(i16::from_be_bytes),
            Protocol::Compact => self.zigzag(),
        }
    }

    /// An `i32`.
    pub fn i32(&mut self) -> Read<i32> {
        match self.protocol {
            Protocol::Binary => self.array().map(i32::from_be_bytes),
            Protocol::Compact => self.zigzag(),
        }
    }

    /// An `i64`.
    pub fn i64(&mut self) -> Read<i64> {
        match self.protocol {
            Protocol::Binary => self.array().map(i64::from_be_bytes),
            Protocol::Compact => self.zigzag(),
        }
    }

    /// A `double`. The two protocols differ in the order of its bytes.
    pub fn double(&mut self) -> Read<f64> {
        match self.protocol {
            Protocol::Binary => self.array().map(f64::from_be_bytes),
            Protocol::Compact => self.array().map(f64::from_le_bytes),
        }
    }

    /// A string or a binary.
    pub fn binary(&mut self) -> Read<&'a [u8]> {
        let size = self.size()?;
        self.take(size)
    }

    /// So many bytes, as they are.
    pub fn take(&mut self, size: usize) -> Read<&'a [u8]> {
        self.rest.split_off(..size).ok_or(Stop::Incomplete)
    }

    fn name(&mut self) -> Read<String> {
        match self.size()? {
            size @ ..=NAME_BYTES_MAX => Ok(String::from_utf8_lossy(self.take(size)?).into_owned()),
            size => malformed(format!("a method's name has {size} bytes")),
        }
    }

    fn size(&mut self) -> Read<usize> {
        let size = match self.protocol {
            Protocol::Binary => self.array().map(u32::from_be_bytes)?.into(),
            Protocol::Compact => self.varint()?,
        };
        match usize::try_from(size) {
            Ok(size) if size <= self.size_max => Ok(size),
            _ => malformed(format!(
                "a size is {size}, but a message may have at most {} bytes",
                self.size_max
            )),
        }
    }

    fn kind(&self, code: u8) -> Read<Type> {
        self.protocol.type_of(code).map_or_else(|| malformed(format!("{code} is not a type")), Ok)
    }

    fn zigzag<T: TryFrom<i64>>(&mut self) -> Read<T> {
        let raw = self.varint()?;
        let number = (raw >> 1) as i64 ^ -((raw & 1) as i64);
        T::try_from(number).or_else(|_| malformed(format!("{number} is too large for its type")))
    }

    fn varint(&mut self) -> Read<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        malformed("a varint has more than 10 bytes")
    }

    fn byte(&mut self) -> Read<u8> {
        self.array().map(|[byte]| byte)
    }

    fn array<const N: usize>(&mut self) -> Read<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("it has N bytes"))
    }
}
