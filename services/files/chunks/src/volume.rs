//! The format of a volume file and of its index file.
//!
//! A volume, `ID.volume`, is a series of records:
//!
//! ```text
//! "UPV" 1 | blob (16) | slot (1) | chunk (4) | length (4) | checksum (4) | header CRC (4) | bytes
//! ```
//!
//! The header's CRC also covers the volume's random ID and the record's offset. After damage, a
//! scan can therefore search for the next header, and is not misled by a volume file that a user
//! has stored as an object.
//!
//! A volume that is no longer written has an index, `ID.index`, so that a node starts without
//! reading its volumes. The index is only a cache: if it is missing or damaged, the volume is read.
//! So are the bytes that none of its records covers.

use crate::blob::{FRAGMENT_BYTES, Fragment, FragmentId};
use crate::disk::Disk;
use base::checksum::{crc32c, crc32c_append};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::io;
use std::ops::Range;

/// The last byte is the format's number.
const MAGIC: &[u8; 4] = b"UPV\x01";
const INDEX_FORMAT: u8 = 1;
const HEADER_BYTES: usize = 37;

/// The random name of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct VolumeId(pub u64);

impl VolumeId {
    pub fn of_file(name: &str) -> Option<VolumeId> {
        u64::from_str_radix(name.strip_suffix(".volume")?, 16).ok().map(VolumeId)
    }

    pub fn file(self) -> String {
        format!("{:016x}.volume", self.0)
    }

    pub fn index_file(self) -> String {
        format!("{:016x}.index", self.0)
    }
}

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    pub volume: VolumeId,
    pub offset: u32,
    /// The length of the fragment's bytes.
    pub length: u32,
}

impl Location {
    /// Less than any other location.
    pub const FIRST: Location = Location { volume: VolumeId(0), offset: 0, length: 0 };
    /// Greater than any other location.
    pub const LAST: Location =
        Location { volume: VolumeId(u64::MAX), offset: u32::MAX, length: u32::MAX };

    /// The offset after the record.
    pub fn end(self) -> u64 {
        u64::from(self.offset) + self.record_bytes()
    }

    /// The size of the record with its header.
    pub fn record_bytes(self) -> u64 {
        HEADER_BYTES as u64 + u64::from(self.length)
    }
}

/// The records of one volume.
pub type Records = Vec<(FragmentId, Location)>;

/// The header that precedes a fragment's bytes.
pub fn header(fragment: &Fragment, at: Location) -> Bytes {
    let mut out = Writer::with_capacity(HEADER_BYTES);
    out.raw(MAGIC);
    fragment.id.encode(&mut out);
    out.u32(at.length);
    out.u32(fragment.checksum);
    let crc = header_crc(out.buffer(), at.volume, at.offset);
    out.u32(crc);
    out.finish()
}

/// Reads a record. Returns `None` if it is damaged.
pub fn read(disk: &dyn Disk, at: Location) -> io::Result<Option<Fragment>> {
    Ok(read_unverified(disk, at)?.and_then(intact_fragment))
}

/// Reads a record with its header, and checks only the header. Returns `None` if that is damaged.
pub fn read_unverified(disk: &dyn Disk, at: Location) -> io::Result<Option<Bytes>> {
    let record = disk.read(&at.volume.file(), at.offset.into(), at.record_bytes() as usize)?;
    Ok(has_intact_header(&record, at.volume, at.offset).then(|| record.into()))
}

/// The fragment of the record at the start of `bytes`, if its ID and its bytes match its checksum.
/// This ignores the header's CRC, which only the owner of the volume can check.
pub fn intact_fragment(bytes: Bytes) -> Option<Fragment> {
    let mut from = Reader::new(bytes);
    from.raw(MAGIC.len()).ok().filter(|magic| magic[..] == MAGIC[..])?;
    let id = FragmentId::decode(&mut from).ok()?;
    let (length, checksum, _header_crc) = (from.u32().ok()?, from.u32().ok()?, from.u32().ok()?);
    Some(Fragment { id, checksum, bytes: from.raw(length as usize).ok()? })
        .filter(Fragment::is_intact)
}

/// Finds all intact records in a range of a volume. It fails unless it gets all those bytes.
pub fn scan(disk: &dyn Disk, volume: VolumeId, range: Range<u64>) -> io::Result<Records> {
    const RECORD_MAX: usize = HEADER_BYTES + FRAGMENT_BYTES;
    let (mut records, mut start) = (Vec::new(), range.start);
    while start < range.end.min(u32::MAX.into()) {
        // Every record that begins in the first three quarters ends within the window.
        let length = (range.end - start).min(4 * RECORD_MAX as u64) as usize;
        let window = Bytes::from(disk.read(&volume.file(), start, length)?);
        if window.len() < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut at = 0;
        while at < window.len().min(3 * RECORD_MAX) {
            let offset = (start + at as u64) as u32;
            let rest = &window[at..];
            let is_record = rest.starts_with(MAGIC) && has_intact_header(rest, volume, offset);
            match is_record.then(|| window.slice(at..)).and_then(intact_fragment) {
                Some(Fragment { id, bytes, .. }) => {
                    records.push((id, Location { volume, offset, length: bytes.len() as u32 }));
                    at += HEADER_BYTES + bytes.len();
                }
                None => at += 1,
            }
        }
        start += at.max(1) as u64;
    }
    Ok(records)
}

/// Writes the index of a volume that has been synced and will not grow.
pub fn write_index(disk: &dyn Disk, volume: VolumeId, records: &Records) -> io::Result<()> {
    let mut out = Writer::new();
    out.u8(INDEX_FORMAT);
    out.u64(volume.0);
    out.u32(records.len() as u32);
    for (id, at) in records {
        id.encode(&mut out);
        out.u32(at.offset);
        out.u32(at.length);
    }
    let crc = crc32c(out.buffer());
    out.u32(crc);
    disk.remove(&volume.index_file())?;
    disk.append_to(&volume.index_file())?.append(&out.finish())
}

/// Reads an index file of `size` bytes. Returns `None` if it cannot be used.
pub fn read_index(disk: &dyn Disk, volume: VolumeId, size: u64) -> Option<Records> {
    let file = Bytes::from(disk.read(&volume.index_file(), 0, size as usize).ok()?);
    let (body, crc) = file.split_last_chunk()?;
    let mut from = Reader::new(file.slice(..body.len()));
    let valid = crc32c(body) == u32::from_le_bytes(*crc)
        && from.u8().ok()? == INDEX_FORMAT
        && from.u64().ok()? == volume.0;
    let count = from.count(1).ok().filter(|_| valid)?;
    let mut record = |_| -> Result<_, DecodeError> {
        let id = FragmentId::decode(&mut from)?;
        Ok((id, Location { volume, offset: from.u32()?, length: from.u32()? }))
    };
    (0..count).map(&mut record).collect::<Result<_, _>>().ok()
}

fn has_intact_header(record: &[u8], volume: VolumeId, offset: u32) -> bool {
    let header = record.get(..HEADER_BYTES).and_then(<[u8]>::split_last_chunk);
    header.is_some_and(|(rest, crc)| header_crc(rest, volume, offset) == u32::from_le_bytes(*crc))
}

fn header_crc(header: &[u8], volume: VolumeId, offset: u32) -> u32 {
    let place = crc32c_append(crc32c(&volume.0.to_le_bytes()), &offset.to_le_bytes());
    crc32c_append(place, header)
}
