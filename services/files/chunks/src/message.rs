//! The calls between the stores of two nodes. The first byte of a message says which it is.

use crate::blob::{BlobId, Fragment, FragmentId};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;

#[derive(Clone, Debug)]
pub enum Request {
    /// Store a fragment durably. Answered by `Done` or `Full`.
    Put(Fragment),
    /// Verify a fragment, and set it aside if it is damaged. Answered by `Fragment` or `Missing`.
    Get(FragmentId),
    /// Answered by `Status`.
    Status,
    /// Which of these blobs are being read or written through this node? Answered by `Flags`.
    Pinned(Vec<BlobId>),
    /// Read these blobs' rows soon, and forget what they do not assign to you. Answered by `Done`.
    Sweep(Vec<BlobId>),
    /// For each ID: do you have that slot of all chunks before that one? Answered by `Flags`.
    Check(Vec<FragmentId>),
    /// Fetch some of the fragments that you lack. Answered by `Done`, `More`, `Full` or `Failed`.
    Rebuild(BlobId, u8),
    /// Answered by `Disks`.
    Disks,
    /// For each chunk before this one: can you read that slot of it? Answered by `Flags`.
    Present(FragmentId),
}

#[derive(Clone, Debug)]
pub enum Response {
    Done,
    More,
    Full,
    Missing,
    Failed(String),
    Fragment(Fragment),
    Flags(Vec<bool>),
    Status(NodeStatus),
    Disks(Vec<DiskStatus>),
}

/// What a node reports about one of its disks. The sizes of one that has a fault are zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskStatus {
    /// Its directory.
    pub name: String,
    /// Why it cannot be used.
    pub fault: Option<String>,
    /// Whether its fragments are to move to the other disks.
    pub is_draining: bool,
    /// How many more bytes it takes.
    pub free_bytes: u64,
    /// The size of its file system.
    pub disk_bytes: u64,
    /// The size of its volume files.
    pub volume_bytes: u64,
    /// How much of that is not garbage.
    pub live_bytes: u64,
}

/// What a node reports about its store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// Free bytes of its working disks, less the reserves.
    pub free_bytes: u64,
    /// The size of those disks.
    pub disk_bytes: u64,
    /// The size of its volume files.
    pub volume_bytes: u64,
    /// How much of that is not garbage.
    pub live_bytes: u64,
    /// Whether it is moving fragments between its disks, or slots between nodes.
    pub is_rebalancing: bool,
    /// Whether the disk of its data directory has more free space than the reserve.
    pub(crate) has_room_for_rows: bool,
    /// Changes when the node restarts, finds damage, loses or gains a disk,
    /// or has written a blob incompletely.
    pub repair_token: u64,
    /// The state of all blobs, if this node is the one that repairs.
    pub health: Option<Health>,
    /// A hash of the nodes' states at the start of the pass that found this health.
    pub(crate) checked: u64,
    /// A hash of the members as this node knows them. It places new blobs by that knowledge.
    pub(crate) membership: u64,
}

/// The state of all blobs, as the last repair pass left it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// Whether a pass is running or due, so that the numbers may be outdated.
    pub checking: bool,
    /// Blobs with fewer complete slots on reachable nodes than they should have.
    pub degraded: u64,
    /// Those of them that have too few complete slots to be read in full for certain.
    pub unavailable: u64,
    /// Blobs that would lack redundancy without their slots on draining nodes.
    pub draining: u64,
}

impl Request {
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Request::Put(fragment) => {
                out.u8(1);
                encode_fragment(&mut out, fragment);
            }
            Request::Get(id) => {
                out.u8(2);
                id.encode(&mut out);
            }
            Request::Status => out.u8(3),
            Request::Pinned(blobs) | Request::Sweep(blobs) => {
                out.u8(if matches!(self, Request::Pinned(_)) { 4 } else { 5 });
                out.u32(blobs.len() as u32);
                blobs.iter().for_each(|blob| out.u128(blob.0));
            }
            Request::Check(ends) => {
                out.u8(6);
                out.u32(ends.len() as u32);
                ends.iter().for_each(|end| end.encode(&mut out));
            }
            Request::Rebuild(blob, slot) => {
                out.u8(7);
                out.u128(blob.0);
                out.u8(*slot);
            }
            Request::Disks => out.u8(8),
            Request::Present(end) => {
                out.u8(9);
                end.encode(&mut out);
            }
        }
        out.finish()
    }

    pub fn decode(bytes: Bytes) -> Result<Request, DecodeError> {
        let from = &mut Reader::new(bytes);
        let blob = |from: &mut Reader| from.u128().map(BlobId);
        Ok(match from.u8()? {
            1 => Request::Put(decode_fragment(from)?),
            2 => Request::Get(FragmentId::decode(from)?),
            3 => Request::Status,
            4 => Request::Pinned(list(from, blob)?),
            5 => Request::Sweep(list(from, blob)?),
            6 => Request::Check(list(from, FragmentId::decode)?),
            7 => Request::Rebuild(blob(from)?, from.u8()?),
            8 => Request::Disks,
            9 => Request::Present(FragmentId::decode(from)?),
            other => return Err(DecodeError::unknown("request", other)),
        })
    }
}

impl Response {
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Response::Done => out.u8(1),
            Response::More => out.u8(2),
            Response::Full => out.u8(3),
            Response::Missing => out.u8(4),
            Response::Failed(why) => {
                out.u8(5);
                out.raw(why.as_bytes());
            }
            Response::Fragment(fragment) => {
                out.u8(6);
                encode_fragment(&mut out, fragment);
            }
            Response::Flags(flags) => {
                out.u8(7);
                out.u32(flags.len() as u32);
                flags.iter().for_each(|flag| out.bool(*flag));
            }
            Response::Status(status) => {
                out.u8(8);
                encode_status(&mut out, status);
            }
            Response::Disks(disks) => {
                out.u8(9);
                out.u32(disks.len() as u32);
                disks.iter().for_each(|disk| encode_disk(&mut out, disk));
            }
        }
        out.finish()
    }

    pub fn decode(bytes: Bytes) -> Result<Response, DecodeError> {
        let from = &mut Reader::new(bytes);
        Ok(match from.u8()? {
            1 => Response::Done,
            2 => Response::More,
            3 => Response::Full,
            4 => Response::Missing,
            5 => Response::Failed(String::from_utf8_lossy(&from.rest()).into_owned()),
            6 => Response::Fragment(decode_fragment(from)?),
            7 => Response::Flags(list(from, Reader::bool)?),
            8 => Response::Status(decode_status(from)?),
            9 => Response::Disks(list(from, decode_disk)?),
            other => return Err(DecodeError::unknown("response", other)),
        })
    }
}

fn encode_fragment(out: &mut Writer, fragment: &Fragment) {
    fragment.id.encode(out);
    out.u32(fragment.checksum);
    out.raw(&fragment.bytes);
}

fn decode_fragment(from: &mut Reader) -> Result<Fragment, DecodeError> {
    let id = FragmentId::decode(from)?;
    let fragment = Fragment { id, checksum: from.u32()?, bytes: from.rest() };
    Some(fragment).filter(Fragment::is_intact).ok_or(DecodeError::Invalid("fragment checksum"))
}

fn encode_status(out: &mut Writer, status: &NodeStatus) {
    out.u64(status.free_bytes);
    out.u64(status.disk_bytes);
    out.u64(status.volume_bytes);
    out.u64(status.live_bytes);
    out.u64(status.repair_token);
    out.u64(status.checked);
    out.u64(status.membership);
    out.option(status.health, |out, health| {
        out.bool(health.checking);
        out.u64(health.degraded);
        out.u64(health.unavailable);
        out.u64(health.draining);
    });
    out.bool(status.is_rebalancing);
    out.bool(status.has_room_for_rows);
}

fn decode_status(from: &mut Reader) -> Result<NodeStatus, DecodeError> {
    Ok(NodeStatus {
        free_bytes: from.u64()?,
        disk_bytes: from.u64()?,
        volume_bytes: from.u64()?,
        live_bytes: from.u64()?,
        repair_token: from.u64()?,
        checked: from.u64()?,
        membership: from.u64()?,
        health: from.option(|from| {
            let (checking, degraded) = (from.bool()?, from.u64()?);
            Ok(Health { checking, degraded, unavailable: from.u64()?, draining: from.u64()? })
        })?,
        is_rebalancing: from.bool()?,
        has_room_for_rows: from.bool()?,
    })
}

fn encode_disk(out: &mut Writer, disk: &DiskStatus) {
    out.blob(disk.name.as_bytes());
    out.option(disk.fault.as_ref(), |out, fault| out.blob(fault.as_bytes()));
    out.bool(disk.is_draining);
    for bytes in [disk.free_bytes, disk.disk_bytes, disk.volume_bytes, disk.live_bytes] {
        out.u64(bytes);
    }
}

fn decode_disk(from: &mut Reader) -> Result<DiskStatus, DecodeError> {
    let text = |from: &mut Reader| Ok(String::from_utf8_lossy(&from.blob()?).into_owned());
    Ok(DiskStatus {
        name: text(from)?,
        fault: from.option(text)?,
        is_draining: from.bool()?,
        free_bytes: from.u64()?,
        disk_bytes: from.u64()?,
        volume_bytes: from.u64()?,
        live_bytes: from.u64()?,
    })
}

fn list<T>(
    from: &mut Reader,
    item: fn(&mut Reader) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..from.count(1)?).map(|_| item(from)).collect()
}
