//! The encoding of requests, answers and rows.
//!
//! A struct is its fields in the order in which they are listed here, and an enum is a tag followed
//! by its content. Writes and rows are stored, so neither an order nor a tag may ever change.

use crate::blocks::Extent;
use crate::request::*;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

/// A value that can be written as bytes and read back.
pub trait Codec: Sized {
    /// Appends its bytes.
    fn encode(&self, out: &mut Writer);

    /// Reads it, and allocates no more than the remaining bytes justify.
    fn decode(r: &mut Reader) -> Result<Self, DecodeError>;
}

macro_rules! scalars {
    ($($type:ty: $method:ident),*) => {$(
        impl Codec for $type {
            fn encode(&self, out: &mut Writer) {
                out.$method(*self);
            }

            fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
                r.$method()
            }
        }
    )*};
}

macro_rules! structs {
    ($($type:ident { $($field:ident),* })*) => {$(
        impl $crate::Codec for $type {
            fn encode(&self, out: &mut base::codec::Writer) {
                $($crate::Codec::encode(&self.$field, out);)*
            }

            fn decode(r: &mut base::codec::Reader) -> Result<Self, base::codec::DecodeError> {
                Ok($type { $($field: $crate::Codec::decode(r)?),* })
            }
        }
    )*};
}
pub(crate) use structs;

macro_rules! enums {
    ($($type:ident {
        $($tag:literal => $variant:ident $(($($item:ident),*))? $({ $field:ident })?),*
    })*) => {$(
        impl Codec for $type {
            fn encode(&self, out: &mut Writer) {
                match self {$(
                    $type::$variant $(($($item),*))? $({ $field })? => {
                        out.u8($tag);
                        $($($item.encode(out);)*)?
                        $($field.encode(out);)?
                    }
                )*}
            }

            fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
                match r.u8()? {
                    $($tag => {
                        $($(let $item = Codec::decode(r)?;)*)?
                        $(let $field = Codec::decode(r)?;)?
                        Ok($type::$variant $(($($item),*))? $({ $field })?)
                    })*
                    seen => Err(DecodeError::unknown(stringify!($type), seen)),
                }
            }
        }
    )*};
}

scalars!(bool: bool, u16: u16, u32: u32, u64: varint, i64: zigzag, u128: u128);

structs! {
    LogId { set, partition }
    Append { body, count, time, producer }
    Producer { id, epoch, sequence, transaction }
    Marker { producer, epoch, transaction, commit }
    Config { retention_ms, retention_bytes, segment_bytes }
    Read { offset, bytes_max, committed, wait_ms }
    Bounds { start, stable, end, bytes }
    Batch { offset, count, time, content }
    Aborted { producer, first, marker }
    Records { bounds, batches, aborted, next }
    Span { from, until, generation, batches }
    Appended { offset, time, start }
    Extent { segment, position, length }
}

enums! {
    Write {
        0 => Append(append), 1 => EndTransaction(marker), 2 => Configure(config),
        3 => DeleteBefore(offset), 4 => SkipTo(offset), 5 => Rewrite(span), 6 => Expire,
        7 => ConfigureAt(version, config), 8 => AppendAt(offset, append)
    }
    Query { 0 => Bounds, 1 => Read(read), 2 => AtTime(time), 3 => LargestTime, 4 => Span(offset) }
    Content { 0 => Records(body), 1 => Marker(marker) }
    Answer {
        0 => Appended(appended), 1 => Bounds(bounds), 2 => Records(records),
        3 => Span(span, aborted), 4 => Rejected(rejection)
    }
    Rejection {
        0 => NoSuchLog, 1 => OutOfRange(bounds), 2 => TooLarge, 3 => Malformed, 4 => Fenced,
        5 => OutOfSequence { expected }, 6 => TransactionEnded, 7 => TransactionOpen, 8 => Stale,
        9 => Superseded { version }
    }
}

impl Codec for Bytes {
    fn encode(&self, out: &mut Writer) {
        out.blob(self);
    }

    fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        r.blob()
    }
}

impl<T: Codec> Codec for Option<T> {
    fn encode(&self, out: &mut Writer) {
        out.option(self.as_ref(), |out, value| value.encode(out));
    }

    fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        r.option(T::decode)
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn encode(&self, out: &mut Writer) {
        out.u32(self.len() as u32);
        self.iter().for_each(|item| item.encode(out));
    }

    fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        (0..r.count(1)?).map(|_| T::decode(r)).collect()
    }
}
