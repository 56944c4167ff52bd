//! The fields of a payload: little-endian integers, and strings that end with NUL or begin with
//! their length.

use bytes::{Buf, BufMut, Bytes};

/// A payload ended early, or holds something that the protocol does not allow.
#[derive(Debug, PartialEq, Eq)]
pub struct Malformed;

/// Reads fields from the front of a payload.
#[derive(Clone, Debug)]
pub struct Reader(pub Bytes);

impl Reader {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn bytes(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length <= self.0.len() { Ok(self.0.split_to(length)) } else { Err(Malformed) }
    }

    /// An unsigned integer of up to eight bytes.
    pub fn uint(&mut self, length: usize) -> Result<u64, Malformed> {
        self.0.try_get_uint_le(length).map_err(|_| Malformed)
    }

    pub fn u8(&mut self) -> Result<u8, Malformed> {
        Ok(self.uint(1)? as u8)
    }

    pub fn u16(&mut self) -> Result<u16, Malformed> {
        Ok(self.uint(2)? as u16)
    }

    pub fn u32(&mut self) -> Result<u32, Malformed> {
        Ok(self.uint(4)? as u32)
    }

    /// A length-encoded integer.
    pub fn length(&mut self) -> Result<u64, Malformed> {
        match self.u8()? {
            short @ 0..=0xfa => Ok(short.into()),
            0xfc => self.uint(2),
            0xfd => self.uint(3),
            0xfe => self.uint(8),
            0xfb | 0xff => Err(Malformed),
        }
    }

    /// A length-encoded string.
    pub fn string(&mut self) -> Result<Bytes, Malformed> {
        let length = self.length()?;
        self.bytes(usize::try_from(length).map_err(|_| Malformed)?)
    }

    /// A string up to a NUL. Some clients leave the NUL out at the end of a payload.
    pub fn terminated(&mut self) -> Bytes {
        let Some(end) = self.0.iter().position(|byte| *byte == 0) else { return self.rest() };
        self.0.split_to(end + 1).slice(..end)
    }

    pub fn rest(&mut self) -> Bytes {
        std::mem::take(&mut self.0)
    }
}

/// Appends a length-encoded integer.
pub fn put_length(out: &mut Vec<u8>, length: u64) {
    let (marker, width) = match length {
        0..=0xfa => return out.push(length as u8),
        0xfb..=0xffff => (0xfc, 2),
        0x1_0000..=0xff_ffff => (0xfd, 3),
        _ => (0xfe, 8),
    };
    out.push(marker);
    out.put_uint_le(length, width);
}

/// Appends a length-encoded string.
pub fn put_string(out: &mut Vec<u8>, text: &[u8]) {
    put_length(out, text.len() as u64);
    out.extend_from_slice(text);
}

/// Appends a string and a NUL.
pub fn put_terminated(out: &mut Vec<u8>, text: &[u8]) {
    out.extend_from_slice(text);
    out.push(0);
}
