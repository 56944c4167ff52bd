//! The bodies of large batches, which lie in their segment files and not in the log.
//!
//! The node has such a body written to its [place](topic_log::Place), and gives the log a
//! [`Record::Placed`]. The log stores that entry without the body, and with a reference to it.
//! Recovery reads the body back, so Raft only ever sees whole entries.
//!
//! A reference must not be durable before its body. So [`AwaitedBodies`] holds the records of topics
//! back, in order, until the segments' threads have synced the bodies among them. If those threads
//! find the disk full, the entries go into the log whole, since it has a reserve, and the writes that
//! would free space wait behind them.

use super::Record;
use crate::disk::Disk;
use crate::segments::{self, Job, Owner};
use base::checksum::crc32c;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Entry, ReplicaId, ShardId};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::ops::Range;
use topic_log::{Codec, Place};

/// The part of an entry's data that lies in a segment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Body {
    /// The replica whose file has it.
    pub replica: ReplicaId,
    /// Its place there.
    pub place: Place,
    /// Where it lies in the entry's data.
    pub range: Range<usize>,
}

/// What the log stores of a [`Body`], behind the rest of its entry.
#[derive(Clone, Debug)]
pub(super) struct Reference {
    body: Body,
    checksum: u32,
}

impl Reference {
    /// The most bytes that one takes.
    pub const BYTES_MAX: usize = 40;

    /// Takes a body out of its entry.
    pub fn cut(entry: &Entry, body: &Body) -> (Entry, Reference) {
        let (data, range) = (&entry.data, body.range.clone());
        let rest = [&data[..range.start], &data[range.end..]].concat().into();
        let reference = Reference { body: body.clone(), checksum: crc32c(&data[range]) };
        (Entry { data: rest, ..entry.clone() }, reference)
    }

    /// Puts the body back into the rest of its entry's data. The inner error says what is wrong with
    /// the file.
    pub fn join(
        &self,
        disk: &mut dyn Disk,
        shard: ShardId,
        rest: &[u8],
    ) -> io::Result<Result<Bytes, String>> {
        let Body { replica, place, range } = &self.body;
        let (path, at) =
            (segments::path(((shard, *replica), place.segment)), place.body_position());
        let body = match disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(error),
            Ok(file) => {
                let read = disk.read_up_to(file, at, range.len() as u64);
                disk.close(file);
                read?
            }
        };
        let (expected, seen) = (self.checksum, crc32c(&body));
        Ok(match rest.split_at_checked(range.start) {
            Some((before, after)) if (body.len(), seen) == (range.len(), expected) => {
                Ok([before, &body, after].concat().into())
            }
            _ => Err(format!(
                "{} at byte {at}: expected {} bytes with checksum {expected:08x}, saw {} with \
                 {seen:08x}",
                disk.describe(&path),
                range.len(),
                body.len()
            )),
        })
    }

    pub fn encode(&self, out: &mut Writer) {
        let Body { replica, place, range } = &self.body;
        out.u64(replica.0);
        place.encode(out);
        out.u32(range.start as u32);
        out.u32(range.len() as u32);
        out.u32(self.checksum);
    }

    pub fn decode(reader: &mut Reader) -> Result<Reference, DecodeError> {
        let (replica, place) = (ReplicaId(reader.u64()?), Place::decode(reader)?);
        let (start, length) = (reader.u32()? as usize, reader.u32()? as usize);
        let body = Body { replica, place, range: start..start + length };
        Ok(Reference { body, checksum: reader.u32()? })
    }
}

/// The records of topics that may not enter the log yet. See the [module](self).
#[derive(Debug, Default)]
pub struct AwaitedBodies {
    unstored: BTreeSet<(Owner, Place)>,
    held: VecDeque<(u64, Vec<Record>)>,
}

impl AwaitedBodies {
    /// Looks at a job on its way to the segments' threads.
    pub fn note_job(&mut self, job: &Job) {
        if let Job::WriteBody(owner, place, _) = job {
            self.unstored.insert((*owner, *place));
        }
    }

    /// A body is durable.
    pub fn note_stored(&mut self, owner: Owner, place: Place) {
        self.unstored.remove(&(owner, place));
    }

    /// Takes the records of a ticket.
    pub fn hold(&mut self, ticket: u64, records: Vec<Record>) {
        self.held.push_back((ticket, records));
    }

    /// The next ticket whose records may enter the log. `is_full` says that the segments' threads wait
    /// for space.
    pub fn release(&mut self, is_full: bool) -> Option<(u64, Vec<Record>)> {
        for record in &mut self.held.front_mut()?.1 {
            if let Record::Placed { shard, entry, body } = record
                && self.unstored.contains(&((*shard, body.replica), body.place))
            {
                if !is_full {
                    return None;
                }
                *record = Record::Entries { shard: *shard, entries: vec![entry.clone()] };
            }
        }
        self.held.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;
    use crate::segments::{Done, PLACED_SEGMENTS, Segments};
    use crate::wal::{RecoveredShard, Wal, WalOptions};
    use base::{EntryKind, Index, Stamp, Term};

    const OWNER: Owner = (ShardId(7), ReplicaId(8));
    const PLACE: Place = Place { segment: PLACED_SEGMENTS, position: 0 };

    fn entry() -> Entry {
        let (kind, data) = (EntryKind::Command, (0..50_000).map(|at| (at % 251) as u8).collect());
        Entry { term: Term(1), index: Index(1), stamp: Stamp(1), kind, data }
    }

    fn open(disk: &SimDisk) -> (Wal, Option<RecoveredShard>) {
        let options = WalOptions { segment_bytes: 256 << 10, ..WalOptions::default() };
        if disk.paths().is_empty() {
            Wal::create(&mut disk.clone(), &options).unwrap();
        }
        let (wal, mut recovered) = Wal::open(disk.new_handle(), options).unwrap();
        (wal, recovered.shards.remove(&OWNER.0))
    }

    /// Gives the entry to the segments and to the log. Returns the syncs that came before its record.
    fn log_entry(disk: &SimDisk, wal: &mut Wal) -> usize {
        let mut segments = Segments::open(Box::new(disk.with_pieces(10_000))).unwrap();
        let (mut awaited, range) = (AwaitedBodies::default(), 20..49_990);
        let job = Job::WriteBody(OWNER, PLACE, entry().data.slice(range.clone()));
        awaited.note_job(&job);
        segments.run(job).unwrap();
        let body = Body { replica: OWNER.1, place: PLACE, range };
        awaited.hold(1, vec![Record::Placed { shard: OWNER.0, entry: entry(), body }]);
        for syncs in 0.. {
            if let Some((_, records)) = awaited.release(segments.is_full()) {
                wal.append_urgent(&records).and_then(|()| wal.sync()).unwrap();
                return syncs;
            }
            if let [Done::Stored(owner, place)] = segments.work().unwrap()[..] {
                awaited.note_stored(owner, place);
            }
        }
        unreachable!("the loop has no end")
    }

    #[test]
    fn a_body_is_written_once_and_in_pieces_and_its_damage_is_found() {
        let disk = SimDisk::new();
        let (mut wal, _) = open(&disk);
        assert_eq!(log_entry(&disk, &mut wal), 5);
        assert!(wal.stats().written_bytes < 300);
        let recovered = open(&disk).1.unwrap();
        assert_eq!((recovered.entries, recovered.missing_body), (vec![entry()], None));

        let path = segments::path((OWNER, PLACE.segment));
        disk.flip_bit(&path, 30_000, 1);
        let (index, seen) = open(&disk).1.unwrap().missing_body.unwrap();
        assert!(index == Index(1) && seen.contains(&path), "{seen}");
    }

    #[test]
    fn on_a_full_disk_the_log_takes_the_whole_entry() {
        let disk = SimDisk::new();
        let (mut wal, _) = open(&disk);
        while wal.maintain().unwrap() {}
        disk.set_capacity(Some(disk.used()));
        assert_eq!(log_entry(&disk, &mut wal), 0);
        let recovered = open(&disk).1.unwrap();
        assert_eq!((recovered.entries, recovered.missing_body), (vec![entry()], None));
    }
}
