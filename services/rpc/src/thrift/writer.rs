//! Encodes Thrift messages.

use super::value::{
    BINARY_ID, COMPACT_FALSE, COMPACT_ID, COMPACT_TRUE, Dialect, Fields, Header, Message, Protocol,
    VERSION, Value,
};
use prost::encoding::encode_varint;

/// Returns the bytes of a message, with its frame if the dialect has frames.
pub fn write(dialect: Dialect, message: &Message) -> Vec<u8> {
    let frame = if dialect.framed { vec![0; 4] } else { Vec::new() };
    let mut writer = Writer { protocol: dialect.protocol, out: frame };
    writer.header(&message.header);
    writer.fields(&message.fields);
    let mut out = writer.out;
    if dialect.framed {
        let size = length(out.len() - 4);
        out[..4].copy_from_slice(&size.to_be_bytes());
    }
    out
}

struct Writer {
    protocol: Protocol,
    out: Vec<u8>,
}

impl Writer {
    fn header(&mut self, header: &Header) {
        match self.protocol {
            Protocol::Binary => {
                self.out.extend([BINARY_ID, VERSION, 0, header.kind as u8]);
                self.binary(header.name.as_bytes());
                self.out.extend(header.sequence.to_be_bytes());
            }
            Protocol::Compact => {
                self.out.extend([COMPACT_ID, (header.kind as u8) << 5 | VERSION]);
                encode_varint(u64::from(header.sequence as u32), &mut self.out);
                self.binary(header.name.as_bytes());
            }
        }
    }

    fn fields(&mut self, fields: &Fields) {
        let mut previous = 0;
        for (id, value) in fields {
            match (self.protocol, value) {
                (Protocol::Compact, Value::Bool(truth)) => {
                    self.field(previous, *id, if *truth { COMPACT_TRUE } else { COMPACT_FALSE });
                }
                _ => {
                    self.field(previous, *id, self.protocol.code_of(value.kind()));
                    self.value(value);
                }
            }
            previous = *id;
        }
        self.out.push(0);
    }

    fn field(&mut self, previous_id: i16, id: i16, code: u8) {
        match (self.protocol, id.checked_sub(previous_id)) {
            (Protocol::Binary, _) => {
                self.out.push(code);
                self.out.extend(id.to_be_bytes());
            }
            (Protocol::Compact, Some(delta @ 1..=15)) => self.out.push((delta as u8) << 4 | code),
            (Protocol::Compact, _) => {
                self.out.push(code);
                self.zigzag(id.into());
            }
        }
    }

    fn value(&mut self, value: &Value) {
        match (self.protocol, value) {
            (Protocol::Compact, Value::Bool(false)) => self.out.push(COMPACT_FALSE),
            (_, Value::Bool(truth)) => self.out.push(u8::from(*truth)),
            (Protocol::Binary, Value::I32(number)) => self.out.extend(number.to_be_bytes()),
            (Protocol::Binary, Value::I64(number)) => self.out.extend(number.to_be_bytes()),
            (Protocol::Compact, Value::I32(number)) => self.zigzag((*number).into()),
            (Protocol::Compact, Value::I64(number)) => self.zigzag(*number),
            (_, Value::Binary(bytes)) => self.binary(bytes),
            (_, Value::Struct(fields)) => self.fields(fields),
            (_, Value::List(kind, items)) => {
                self.list(self.protocol.code_of(*kind), items.len());
                items.iter().for_each(|item| self.value(item));
            }
            (_, Value::Skipped(_)) => unreachable!("only the parser makes skipped values"),
        }
    }

    fn list(&mut self, code: u8, size: usize) {
        match self.protocol {
            Protocol::Compact if size < 15 => return self.out.push((size as u8) << 4 | code),
            Protocol::Compact => self.out.push(0xf0 | code),
            Protocol::Binary => self.out.push(code),
        }
        self.size(size);
    }

    fn binary(&mut self, bytes: &[u8]) {
        self.size(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn size(&mut self, size: usize) {
        match self.protocol {
            Protocol::Binary => self.out.extend(length(size).to_be_bytes()),
            Protocol::Compact => encode_varint(size as u64, &mut self.out),
        }
    }

    fn zigzag(&mut self, number: i64) {
        encode_varint((number << 1 ^ number >> 63) as u64, &mut self.out);
    }
}

fn length(size: usize) -> i32 {
    i32::try_from(size).expect("the gateway's replies are far smaller than 2 GiB")
}
