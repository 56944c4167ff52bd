//! How stored records and messages are encoded.

use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;

/// The first byte of every value.
pub(super) const FORMAT: u8 = 1;
/// The same if the rest is such a value, compressed with LZ4.
const COMPRESSED: u8 = 2;
/// No value is longer.
const PLAIN_BYTES_MAX: usize = 20 << 20;

pub type Decoded<T> = Result<T, DecodeError>;

/// A value's place in a stored record or a message.
pub trait Field: Sized {
    fn put(&self, out: &mut Writer);
    fn take(input: &mut Reader) -> Decoded<Self>;

    /// The value on its own, after the format byte.
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        self.encode_into(&mut out);
        out.finish()
    }

    fn encode_into(&self, out: &mut Writer) {
        out.u8(FORMAT);
        self.put(out);
    }

    fn decode(bytes: Bytes) -> Decoded<Self> {
        let mut input = Reader::new(bytes);
        let value = match input.u8()? {
            FORMAT => Self::take(&mut input)?,
            other => return Err(DecodeError::unknown("format", other)),
        };
        input.end().map(|()| value)
    }
}

/// The place of a field that has no meaning any more: a number, a flag, or a list or an option that is
/// always empty. It is written as 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Unused;

/// Compresses an encoded value that is soon deleted again, if that makes it shorter. Until then it passes
/// through the log, a flush and some compactions of each replica, which cost more.
pub fn compress(plain: Bytes) -> Bytes {
    let packed = lz4_flex::block::compress_prepend_size(&plain);
    if packed.len() < plain.len() - 1 {
        [&[COMPRESSED], &packed[..]].concat().into()
    } else {
        plain
    }
}

/// The inverse of [`compress`].
pub fn decompress(stored: Bytes) -> Decoded<Bytes> {
    let Some(packed) = stored.strip_prefix(&[COMPRESSED]) else { return Ok(stored) };
    let sized =
        lz4_flex::block::uncompressed_size(packed).ok().filter(|it| it.0 <= PLAIN_BYTES_MAX);
    let plain = sized.and_then(|(bytes, block)| lz4_flex::block::decompress(block, bytes).ok());
    plain.map(Bytes::from).ok_or(DecodeError::Invalid("compressed value"))
}

/// Encodes a struct as its fields, in the order in which they are listed here. A field after a
/// semicolon was added later, and is left out while it has its default value.
macro_rules! fields {
    ($name:ident: $($field:ident),+ $(; $added:ident: $kind:ty)?) => {
        impl $crate::layout::Field for $name {
            fn put(&self, out: &mut base::codec::Writer) {
                $($crate::layout::Field::put(&self.$field, out);)+
                $(if self.$added != <$kind>::default() {
                    $crate::layout::Field::put(&self.$added, out);
                })?
            }
            fn take(input: &mut base::codec::Reader) -> $crate::layout::Decoded<Self> {
                Ok($name {
                    $($field: $crate::layout::Field::take(input)?,)+
                    $($added: if input.left() > 0 { $crate::layout::Field::take(input)? } else { <$kind>::default() },)?
                })
            }
        }
    };
}
pub(crate) use fields;

/// Encodes an enum as a tag and the fields of the variant.
macro_rules! variants {
    ($name:ident: $($tag:literal $variant:ident $({ $($field:ident),+ })? $(($inner:ident))?),+) => {
        impl $crate::layout::Field for $name {
            fn put(&self, out: &mut base::codec::Writer) {
                match self {
                    $($name::$variant $({ $($field),+ })? $(($inner))? => {
                        out.u8($tag);
                        $($($crate::layout::Field::put($field, out);)+)?
                        $($crate::layout::Field::put($inner, out);)?
                    })+
                }
            }
            fn take(input: &mut base::codec::Reader) -> $crate::layout::Decoded<Self> {
                match input.u8()? {
                    $($tag => {
                        $($(let $field = $crate::layout::Field::take(input)?;)+)?
                        $(let $inner = $crate::layout::Field::take(input)?;)?
                        Ok($name::$variant $({ $($field),+ })? $(($inner))?)
                    })+
                    other => Err(base::codec::DecodeError::unknown(stringify!($name), other)),
                }
            }
        }
    };
}

pub(crate) use variants;

impl Field for Unused {
    fn put(&self, out: &mut Writer) {
        out.varint(0);
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        input.varint().map(|_| Unused)
    }
}

impl Field for u64 {
    fn put(&self, out: &mut Writer) {
        out.varint(*self);
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        input.varint()
    }
}

impl Field for std::time::Duration {
    fn put(&self, out: &mut Writer) {
        out.varint(u64::try_from(self.as_micros()).unwrap_or(u64::MAX));
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        input.varint().map(Self::from_micros)
    }
}

impl Field for bool {
    fn put(&self, out: &mut Writer) {
        out.bool(*self);
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        input.bool()
    }
}

impl Field for Bytes {
    fn put(&self, out: &mut Writer) {
        out.blob(self);
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        input.blob()
    }
}

impl<T: Field> Field for Option<T> {
    fn put(&self, out: &mut Writer) {
        out.option(self.as_ref(), |out, value| value.put(out));
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        input.option(T::take)
    }
}

impl<T: Field> Field for Box<T> {
    fn put(&self, out: &mut Writer) {
        T::put(self, out);
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        T::take(input).map(Box::new)
    }
}

impl<T: Field> Field for Vec<T> {
    fn put(&self, out: &mut Writer) {
        out.varint(self.len() as u64);
        self.iter().for_each(|item| item.put(out));
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        (0..input.varint()?).map(|_| T::take(input)).collect()
    }
}

impl<A: Field, B: Field> Field for (A, B) {
    fn put(&self, out: &mut Writer) {
        self.0.put(out);
        self.1.put(out);
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        Ok((A::take(input)?, B::take(input)?))
    }
}
