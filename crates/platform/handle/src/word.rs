//! Conversion of keys, values and command arguments to bytes.

use bytes::{Bytes, BytesMut};

/// A word of a command: text or bytes, lent or given. What is given is not copied.
pub trait Word {
    /// Its bytes.
    fn into_bytes(self) -> Bytes;
}

macro_rules! given {
    ($($kind:ty),*) => {
        $(impl Word for $kind {
            fn into_bytes(self) -> Bytes {
                self.into()
            }
        })*
    };
}

macro_rules! lent {
    ($($kind:ty),*) => {
        $(impl Word for &$kind {
            fn into_bytes(self) -> Bytes {
                Bytes::copy_from_slice(self.as_ref())
            }
        })*
    };
}

given!(Bytes, BytesMut, Vec<u8>, String, Box<[u8]>);
lent!(str, [u8], Vec<u8>, String, Bytes);

impl<const N: usize> Word for &[u8; N] {
    fn into_bytes(self) -> Bytes {
        Bytes::copy_from_slice(self)
    }
}
