//! Decodes a client's message after charging for what it may become.
//!
//! An empty field takes two bytes on the wire and hundreds in memory, so the size of a message says
//! little. Its fields are counted first.

use crate::error::Result;
use crate::proto::{Code, SendMessageRequest};
use bytes::Bytes;
use kit::resources::{compute, memory};
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field};

/// The most fields at the top level of a request, such as messages or acknowledgements.
const FIELDS_MAX: usize = 10_000;
/// The most memory for one such field, and for each byte inside it.
const FIELD_BYTES: usize = 1 << 10;
const BYTES_PER_BYTE: usize = 128;
/// The field of a `Message` that has its body, which is not copied.
const BODY: u32 = 4;

/// Decodes a request that has no bodies of messages.
pub fn request<T: Message + Default>(bytes: Bytes) -> Result<T> {
    charged(bytes, 0)
}

/// Decodes a request to send messages.
pub fn messages(bytes: Bytes) -> Result<SendMessageRequest> {
    let messages = fields(&bytes).take(FIELDS_MAX).filter(|(tag, _)| *tag == 1);
    let bodies = messages.flat_map(|(_, message)| fields(message)).filter(|(tag, _)| *tag == BODY);
    let body_bytes = bodies.map(|(_, body)| body.len()).sum();
    charged(bytes, body_bytes)
}

fn charged<T: Message + Default>(bytes: Bytes, body_bytes: usize) -> Result<T> {
    let count = fields(&bytes).take(FIELDS_MAX + 1).count();
    if count > FIELDS_MAX {
        let why = format!("the request has more than {FIELDS_MAX} items; send it in parts");
        return Err(Code::BadRequest.because(why));
    }
    let cost = count * FIELD_BYTES + (bytes.len() - body_bytes) * BYTES_PER_BYTE;
    let refused = |why: kit::resources::Interrupt| Code::TooManyRequests.because(why.to_string());
    memory::charge(cost).map_err(refused)?.keep();
    let decoded = compute::run(cost, || T::decode(bytes)).map_err(refused)?;
    decoded.map_err(|why| Code::BadRequest.because(why.to_string()))
}

/// The numbers of a message's fields, each with its bytes if it has a length. It ends at a fault.
fn fields(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        let (tag, kind) = decode_key(&mut rest).ok()?;
        if kind != WireType::LengthDelimited {
            skip_field(kind, tag, &mut rest, DecodeContext::default()).ok()?;
            return Some((tag, &[][..]));
        }
        let length = prost::decode_length_delimiter(&mut rest).ok()?;
        Some((tag, rest.split_off(..length)?))
    })
}
