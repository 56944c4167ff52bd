//! Encodes Thrift messages.

use super::value::{Dialect, Fields, Message, Value};
use thrift::Writer;

/// Returns the bytes of a message, with its frame if the dialect has frames.
pub fn write(dialect: Dialect, message: &Message) -> Vec<u8> {
    let frame = if dialect.framed { vec![0; 4] } else { Vec::new() };
    let mut writer = Writer { protocol: dialect.protocol, out: frame };
    writer.header(&message.header);
    write_fields(&mut writer, &message.fields);
    let mut out = writer.out;
    if dialect.framed {
        let size = i32::try_from(out.len() - 4).expect("replies are far smaller than 2 GiB");
        out[..4].copy_from_slice(&size.to_be_bytes());
    }
    out
}

fn write_fields(writer: &mut Writer, fields: &Fields) {
    let mut previous = 0;
    for (id, value) in fields {
        if let Value::Bool(truth) = value {
            writer.bool_field(previous, *id, *truth);
        } else {
            writer.field(previous, *id, value.kind());
            write_value(writer, value);
        }
        previous = *id;
    }
    writer.stop();
}

fn write_value(writer: &mut Writer, value: &Value) {
    match value {
        Value::Bool(truth) => writer.bool(*truth),
        Value::I32(number) => writer.i32(*number),
        Value::I64(number) => writer.i64(*number),
        Value::Binary(bytes) => writer.binary(bytes),
        Value::Struct(fields) => write_fields(writer, fields),
        Value::List(kind, items) => {
            writer.list(*kind, items.len());
            items.iter().for_each(|item| write_value(writer, item));
        }
        Value::Skipped(_) => unreachable!("only the parser makes skipped values"),
    }
}
