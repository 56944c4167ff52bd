//! Writes the smallest pieces of Thrift's two protocols: headers and scalars.

use crate::{BINARY_ID, COMPACT_FALSE, COMPACT_ID, COMPACT_TRUE, Header, Protocol, Type, VERSION};

/// Appends encoded pieces. Strings and collections must be far smaller than 2 GiB.
#[derive(Debug)]
pub struct Writer {
    /// The encoding.
    pub protocol: Protocol,
    /// What has been written.
    pub out: Vec<u8>,
}

impl Writer {
    /// The start of a message.
    pub fn header(&mut self, header: &Header) {
        match self.protocol {
            Protocol::Binary => {
                self.out.extend([BINARY_ID, VERSION, 0, header.kind as u8]);
                self.binary(header.name.as_bytes());
                self.out.extend(header.sequence.to_be_bytes());
            }
            Protocol::Compact => {
                self.out.extend([COMPACT_ID, (header.kind as u8) << 5 | VERSION]);
                self.varint(u64::from(header.sequence as u32));
                self.binary(header.name.as_bytes());
            }
        }
    }

    /// The start of a field that is not a boolean. `previous_id` is 0 for a struct's first field.
    pub fn field(&mut self, previous_id: i16, id: i16, kind: Type) {
        self.field_with_code(previous_id, id, self.protocol.code_of(kind));
    }

    /// A boolean field with its value.
    pub fn bool_field(&mut self, previous_id: i16, id: i16, truth: bool) {
        if self.protocol == Protocol::Compact {
            self.field_with_code(previous_id, id, if truth { COMPACT_TRUE } else { COMPACT_FALSE });
        } else {
            self.field(previous_id, id, Type::Bool);
            self.bool(truth);
        }
    }

    /// The end of a struct.
    pub fn stop(&mut self) {
        self.out.push(0);
    }

    /// The start of a list or a set.
    pub fn list(&mut self, item: Type, size: usize) {
        let code = self.protocol.code_of(item);
        match self.protocol {
            Protocol::Compact if size < 15 => return self.out.push((size as u8) << 4 | code),
            Protocol::Compact => self.out.push(0xf0 | code),
            Protocol::Binary => self.out.push(code),
        }
        self.size(size);
    }

    /// The start of a map, with the types of its keys and values.
    pub fn map(&mut self, kinds: [Type; 2], pairs: usize) {
        let [key, value] = kinds.map(|kind| self.protocol.code_of(kind));
        if self.protocol == Protocol::Binary {
            self.out.extend([key, value]);
            self.size(pairs);
        } else {
            self.size(pairs);
            self.out.extend((pairs > 0).then_some(key << 4 | value));
        }
    }

    /// A boolean in a collection.
    pub fn bool(&mut self, truth: bool) {
        let is_special = self.protocol == Protocol::Compact && !truth;
        self.out.push(if is_special { COMPACT_FALSE } else { u8::from(truth) });
    }

    /// An `i16`.
    pub fn i16(&mut self, number: i16) {
        self.integer(number.into(), &number.to_be_bytes());
    }

    /// An `i32`.
    pub fn i32(&mut self, number: i32) {
        self.integer(number.into(), &number.to_be_bytes());
    }

    /// An `i64`.
    pub fn i64(&mut self, number: i64) {
        self.integer(number, &number.to_be_bytes());
    }

    /// A `double`.
    pub fn double(&mut self, number: f64) {
        self.out.extend(match self.protocol {
            Protocol::Binary => number.to_be_bytes(),
            Protocol::Compact => number.to_le_bytes(),
        });
    }

    /// A string or a binary.
    pub fn binary(&mut self, bytes: &[u8]) {
        self.size(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn field_with_code(&mut self, previous_id: i16, id: i16, code: u8) {
        match (self.protocol, id.checked_sub(previous_id)) {
            (Protocol::Compact, Some(delta @ 1..=15)) => self.out.push((delta as u8) << 4 | code),
            _ => {
                self.out.push(code);
                self.i16(id);
            }
        }
    }

    fn size(&mut self, size: usize) {
        let size = i32::try_from(size).expect("values are far smaller than 2 GiB");
        match self.protocol {
            Protocol::Binary => self.i32(size),
            Protocol::Compact => self.varint(size as u64),
        }
    }

    fn integer(&mut self, number: i64, big_endian: &[u8]) {
        match self.protocol {
            Protocol::Binary => self.out.extend_from_slice(big_endian),
            Protocol::Compact => self.varint((number << 1 ^ number >> 63) as u64),
        }
    }

    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.out.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.out.push(number as u8);
    }
}
