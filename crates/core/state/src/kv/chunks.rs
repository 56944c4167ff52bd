//! Memory for the keys and values that a range read returns.
//!
//! A slice of a table's block would keep the whole block alive, and an allocation for each key and
//! value costs more than the rest of the read. So small ones are copied, many to an allocation.

use bytes::{Bytes, BytesMut};

/// Longer values are shared instead of copied.
const COPY_BYTES_MAX: usize = 4 << 10;
/// Bytes of a chunk at most, and so the memory that one small value can keep alive.
const CHUNK_BYTES_MAX: usize = 64 << 10;

/// Chunks that grow with the bytes copied so far, so that a short read takes little memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Chunks {
    free: BytesMut,
    copied: usize,
}

impl Chunks {
    /// Keeps `part`, which lies within `whole`.
    pub fn keep(&mut self, whole: &Bytes, part: &[u8]) -> Bytes {
        if part.len() > COPY_BYTES_MAX { whole.slice_ref(part) } else { self.copy(part) }
    }

    pub fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if self.free.capacity() < bytes.len() {
            let room = self.copied.clamp(256, CHUNK_BYTES_MAX);
            self.free = BytesMut::with_capacity(room.max(bytes.len()));
        }
        self.copied += bytes.len();
        self.free.extend_from_slice(bytes);
        self.free.split().freeze()
    }
}
