//! Hexadecimal and Base64, checksums and hashes, and UUIDs.

use super::call::{Binding, Call, boolean, unsigned};
use super::{Definition, bit_pattern, define};
use crate::value::{from_digits, hex};
use crate::work::{each_piece, spend};
use crate::{Coercibility, Collation, Error, Kind, Result, Type, Value};
use sha2::Digest;

/// How many digits are decoded at a time. It is a multiple of 4.
const CHUNK_BYTES: usize = 4 << 10;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("hex", (1, 1), hex_type, |c| {
        if c.site.types[0].is_numeric() || matches!(c.site.types[0].kind, Kind::Bit | Kind::Year) {
            return Ok(format!("{:X}", bit_pattern(&c[0], c.cx)?).into());
        }
        let bytes = c.encoded(0);
        c.bounded(bytes.len() * 2, |out| {
            each_piece(&bytes, 5, |piece| out.extend(hex(piece).to_ascii_uppercase().as_bytes()))
        })
    }),
    define("unhex", (1, 1), |b| b.binary(b.characters(0).div_ceil(2)), unhex),
    define("to_base64", (1, 1), |b| b.text(b.characters(0) * 6), to_base64),
    define("from_base64", (1, 1), |b| b.binary(b.characters(0)), from_base64),
    define("crc32", (1, 1), unsigned, |c| Ok(Value::UInt(crc32fast::hash(&c.encoded(0)).into()))),
    define("md5", (1, 1), |b| b.text(32), digest::<md5::Md5>),
    define("sha,sha1", (1, 1), |b| b.text(40), digest::<sha1::Sha1>),
    define("sha2", (2, 2), |b| b.text(128), sha2),
    define("uuid", (0, 0), uuid_type, uuid).volatile(),
    define("is_uuid", (1, 1), boolean, |c| Ok(parse_uuid(&c.bytes(0)).is_some().into())),
    define(
        "uuid_to_bin",
        (1, 2),
        |b| b.binary(16),
        |c| {
            let bytes = parse_uuid(&c.bytes(0)).ok_or_else(|| c.incorrect("string", 0))?;
            match c.integer_or(1, 0)? {
                0 => c.string(bytes),
                _ => c.string([&bytes[6..8], &bytes[4..6], &bytes[..4], &bytes[8..]].concat()),
            }
        },
    ),
    define(
        "bin_to_uuid",
        (1, 2),
        |b| b.text(36),
        |c| {
            let bytes = Some(c.encoded(0))
                .filter(|b| b.len() == 16)
                .ok_or_else(|| c.incorrect("string", 0))?;
            Ok(match c.integer_or(1, 0)? {
                0 => uuid_text(&bytes),
                _ => uuid_text(&[&bytes[4..8], &bytes[2..4], &bytes[..2], &bytes[8..]].concat()),
            })
        },
    ),
];

fn unhex(c: &Call) -> Result<Value> {
    let (digits, mut out) = (c.bytes(0), Vec::new());
    // An odd digit stands at the beginning.
    for chunk in digits.rchunks(CHUNK_BYTES).rev() {
        spend(5 * chunk.len())?;
        let Some(bytes) = from_digits(chunk, 4) else { return c.invalid("string", 0) };
        out.extend_from_slice(&bytes);
    }
    c.string(out)
}

fn to_base64(c: &Call) -> Result<Value> {
    const LINE_BYTES: usize = 57;
    let bytes = c.encoded(0);
    c.bounded(bytes.len().div_ceil(3) * 4 + bytes.len().saturating_sub(1) / LINE_BYTES, |out| {
        for (at, line) in bytes.chunks(LINE_BYTES).enumerate() {
            spend(4 * line.len())?;
            out.extend((at > 0).then_some(b'\n'));
            out.extend_from_slice(base::base64::encode(line).as_bytes());
        }
        Ok(())
    })
}

/// Unlike the strict decoder, MySQL ignores the bits that are left over before the padding.
fn from_base64(c: &Call) -> Result<Value> {
    let (mut text, mut out) = (Vec::new(), Vec::new());
    let keep = |piece: &[u8]| text.extend(piece.iter().filter(|byte| !byte.is_ascii_whitespace()));
    each_piece(&c.bytes(0), 2, keep)?;
    let mut padding = 0;
    for byte in text.iter_mut().rev().take(2).take_while(|byte| **byte == b'=') {
        (*byte, padding) = (b'A', padding + 1);
    }
    for chunk in text.chunks(CHUNK_BYTES) {
        spend(20 * chunk.len())?;
        let chunk = str::from_utf8(chunk).ok().filter(|chunk| !chunk.ends_with('='));
        let Some(bytes) = chunk.and_then(base::base64::decode) else { return Ok(Value::Null) };
        out.extend(bytes);
    }
    out.truncate(out.len() - padding);
    c.string(out)
}

fn digest<D: Digest>(c: &Call) -> Result<Value> {
    let mut state = D::new();
    each_piece(&c.encoded(0), 4, |piece| state.update(piece))?;
    Ok(hex(&state.finalize()).into())
}

fn hex_type(b: &mut Binding) -> Result<Type> {
    b.text((b.characters(0) * 2 * u64::from(b.ty(0).charset().max_bytes())).max(16))
}

fn sha2(c: &Call) -> Result<Value> {
    match c.integer(1)? {
        224 => digest::<sha2::Sha224>(c),
        0 | 256 => digest::<sha2::Sha256>(c),
        384 => digest::<sha2::Sha384>(c),
        512 => digest::<sha2::Sha512>(c),
        _ => {
            let message = "Incorrect parameters in the call to native function 'sha2'";
            c.null_with(Error::new(1583, message))
        }
    }
}

fn uuid_type(_: &mut Binding) -> Result<Type> {
    Ok(Type {
        coercibility: Coercibility::Literal,
        ..Type::varchar(36, Collation::Utf8mb3GeneralCi)
    })
}

/// Version 1 of RFC 9562, with a random clock sequence and node for each value.
fn uuid(c: &Call) -> Result<Value> {
    const TICKS_BEFORE_1970: u64 = 0x01B2_1DD2_1381_4000;
    let ticks = (c.cx.now_micros as u64).wrapping_mul(10).wrapping_add(TICKS_BEFORE_1970);
    let time = ticks << 32 | (ticks >> 32 & 0xFFFF) << 16 | 0x1000 | ticks >> 48 & 0x0FFF;
    let node = c.cx.random() >> 2 | 1 << 63 | 1 << 40;
    Ok(uuid_text(&[time.to_be_bytes(), node.to_be_bytes()].concat()))
}

fn uuid_text(bytes: &[u8]) -> Value {
    [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&bytes[part])).join("-").into()
}

fn parse_uuid(text: &[u8]) -> Option<bytes::Bytes> {
    let text = match text {
        [b'{', inner @ .., b'}'] if inner.len() == 36 => inner,
        _ => text,
    };
    let text = Some(text).filter(|text| text.len() <= 36)?;
    let parts: Vec<&[u8]> = text.split(|&byte| byte == b'-').collect();
    let lengths: Vec<usize> = parts.iter().map(|part| part.len()).collect();
    from_digits(&parts.concat(), 4).filter(|_| matches!(lengths[..], [32] | [8, 4, 4, 4, 12]))
}
