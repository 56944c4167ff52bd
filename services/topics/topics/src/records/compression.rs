//! The four codecs of record batches. Decompression stops at a fixed size, whatever the input
//! claims.

use super::BatchError;
use bytes::Bytes;
use kit::resources::memory::Charge;
use kit::resources::{Interrupt, compute};
use std::io::{self, Read, Write};

/// The most bytes that the records of one batch may take when they are decompressed.
pub const DECOMPRESSED_BYTES_MAX: usize = 32 << 20;

/// A batch that decompresses to more is finished on the compute pool, with this estimate of its work.
const SMALL_BYTES: usize = 1 << 20;
const LARGE_WORK: usize = 4 * DECOMPRESSED_BYTES_MAX;

/// How Java's snappy library begins a stream. Two version numbers and the blocks follow.
const SNAPPY_JAVA_MAGIC: &[u8] = b"\x82SNAPPY\0";

/// How the records of a batch are compressed. The numbers are those of the batch's attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// They are not compressed.
    None = 0,
    /// gzip.
    Gzip = 1,
    /// Snappy, raw or in the framing of Java's library.
    Snappy = 2,
    /// LZ4 frames.
    Lz4 = 3,
    /// Zstandard.
    Zstd = 4,
}

impl Compression {
    /// All of them, in the order of their numbers.
    pub const ALL: [Compression; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// An estimate of the nanoseconds that compressing a byte takes.
    pub(super) fn work_per_byte(self) -> usize {
        if self == Compression::Gzip { 40 } else { 4 }
    }

    pub(super) fn compress(self, plain: Vec<u8>) -> Vec<u8> {
        self.try_compress(plain).expect("compressing into memory does not fail")
    }

    fn try_compress(self, plain: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Compression::None => Ok(plain),
            Compression::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
                encoder.write_all(&plain)?;
                encoder.finish()
            }
            Compression::Snappy => Ok(snap::raw::Encoder::new().compress_vec(&plain)?),
            Compression::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
                encoder.write_all(&plain)?;
                Ok(encoder.finish()?)
            }
            Compression::Zstd => zstd::bulk::compress(&plain, 0),
        }
    }

    pub(super) fn decompress(self, packed: Bytes) -> Result<Bytes, BatchError> {
        let mut charge = Charge::default();
        let mut read = |decoder: &mut dyn Read| read_bounded(decoder, &mut charge);
        let plain = match self {
            Compression::None => return Ok(packed),
            Compression::Gzip => read(&mut flate2::bufread::MultiGzDecoder::new(&*packed)),
            Compression::Snappy => snappy(&packed, &mut charge),
            Compression::Lz4 => read(&mut lz4_flex::frame::FrameDecoder::new(&*packed)),
            Compression::Zstd => {
                zstd::Decoder::with_buffer(&*packed).and_then(|mut it| read(&mut it))
            }
        };
        let mut plain = plain.map_err(|error| self.explain(error))?;
        plain.shrink_to_fit();
        charge.shrink(charge.bytes().saturating_sub(plain.len()));
        charge.grow(plain.len() - charge.bytes()).map_err(BatchError::Interrupted)?;
        Ok(Bytes::from_owner(charge.attach(plain)))
    }

    fn explain(self, error: io::Error) -> BatchError {
        match error.downcast::<Interrupt>() {
            Ok(why) => BatchError::Interrupted(why),
            Err(error) => match error.kind() {
                io::ErrorKind::FileTooLarge => BatchError::TooLarge,
                io::ErrorKind::OutOfMemory => BatchError::Interrupted(Interrupt::OutOfMemory),
                _ => BatchError::Invalid(format!("its records are not valid {self:?}: {error}")),
            },
        }
    }
}

fn read_bounded(decoder: &mut dyn Read, charge: &mut Charge) -> io::Result<Vec<u8>> {
    // The work is bounded, so an interrupt need not end it.
    let _ = compute::spend(SMALL_BYTES);
    let mut plain = Vec::new();
    let mut decoder = decoder.take(SMALL_BYTES as u64);
    if decoder.read_to_end(&mut plain)? == SMALL_BYTES {
        charge.grow(DECOMPRESSED_BYTES_MAX).map_err(io::Error::other)?;
        reserve_all(&mut plain);
        decoder.set_limit((DECOMPRESSED_BYTES_MAX - SMALL_BYTES) as u64);
        compute::run_regardless(LARGE_WORK, || decoder.read_to_end(&mut plain))?;
    }
    let decoder = decoder.into_inner();
    match decoder.read(&mut [0])? {
        0 => Ok(plain),
        _ => Err(io::ErrorKind::FileTooLarge.into()),
    }
}

/// A buffer that kept doubling would leave its smaller copies with the allocator, and so take
/// several times what it is charged. Room that is never written takes no further memory.
fn reserve_all(plain: &mut Vec<u8>) {
    plain.reserve_exact(DECOMPRESSED_BYTES_MAX - plain.len());
}

fn snappy(packed: &[u8], charge: &mut Charge) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    let Some(framed) = packed.strip_prefix(SNAPPY_JAVA_MAGIC) else {
        return snappy_block(packed, &mut plain, charge).map(|()| plain);
    };
    let mut blocks = framed.get(8..).ok_or(io::ErrorKind::UnexpectedEof)?;
    while !blocks.is_empty() {
        let (block, rest) = (blocks.split_first_chunk())
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize))
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        snappy_block(block, &mut plain, charge)?;
        blocks = rest;
    }
    Ok(plain)
}

fn snappy_block(block: &[u8], plain: &mut Vec<u8>, charge: &mut Charge) -> io::Result<()> {
    let (start, length) = (plain.len(), snap::raw::decompress_len(block)?);
    if length > DECOMPRESSED_BYTES_MAX - start {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    charge.grow(length).map_err(io::Error::other)?;
    if start >= SMALL_BYTES {
        reserve_all(plain);
    }
    compute::run_regardless(4 * length, || {
        plain.resize(start + length, 0);
        snap::raw::Decoder::new().decompress(block, &mut plain[start..])
    })?;
    Ok(())
}
