//! The segment files of `log` shards.
//!
//! The node decides what goes where (see `topic-log`), and this module carries out each shard's
//! [`Job`]s in order, on a helper thread. Writes are not synced one by one, because the write-ahead
//! log has their batches. The node asks for a [`Job::Sync`] before it flushes the rows that refer to
//! them, and only that flush lets the log drop the entries. After a crash, replay writes the same
//! bytes to the same places again. Only the bodies of large batches are synced at once, since the
//! log has [no copy of them](crate::wal::Record::Placed).
//!
//! A file is also synced whenever it has grown by the disk's [piece](Disk::piece_bytes). Later writes
//! wait in memory for that, or for space on a full disk, and reads still see them.

use crate::disk::{Disk, FileId, is_full};
use base::{Bytes, ReplicaId, ShardId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::Range;
use topic_log::frame;

pub use topic_log::{Batch, Extent, PLACED_SEGMENTS, Place};

/// The directory of the segment files, below the data directory.
pub const SEGMENTS_DIRECTORY: &str = "segments";
/// How many files stay open.
const OPEN_FILES_MAX: usize = 128;

/// The replica that a file belongs to.
pub type Owner = (ShardId, ReplicaId);
type Name = (Owner, u64);

/// An operation on segment files.
#[derive(Debug)]
pub enum Job {
    /// Writes the batches that fill an extent, and creates the file if it is missing.
    Write(Owner, Extent, Vec<Batch>),
    /// Writes the body of a large batch. It is answered with [`Done::Stored`].
    WriteBody(Owner, Place, Bytes),
    /// Completes the frame of a batch whose body lies in the extent already.
    WriteHeader(Owner, Extent, Batch),
    /// Deletes some of a replica's segments.
    Remove(Removal),
    /// Deletes the segments of all replicas but these.
    RetainOwners(BTreeSet<Owner>),
    /// Reads extents. It is answered with [`Done::Read`] and the same number.
    Read(u64, Owner, Vec<Extent>),
    /// Makes all earlier writes durable. It is answered with [`Done::Synced`] and the same number,
    /// or by the answer to a later sync.
    Sync(u64),
}

/// Segments to delete.
#[derive(Clone, Debug)]
pub struct Removal {
    /// The replica.
    pub owner: Owner,
    /// Their numbers.
    pub segments: Range<u64>,
    /// These stay.
    pub kept: BTreeSet<u64>,
}

impl Removal {
    /// All segments in a range.
    pub fn of(owner: Owner, segments: Range<u64>) -> Removal {
        Removal { owner, segments, kept: BTreeSet::new() }
    }

    /// All segments of a replica.
    pub fn all(owner: Owner) -> Removal {
        Removal::of(owner, 0..u64::MAX)
    }

    fn hits(&self, (owner, segment): Name) -> bool {
        owner == self.owner && self.segments.contains(&segment) && !self.kept.contains(&segment)
    }
}

/// The answer to a [`Job`].
#[derive(Debug)]
pub enum Done {
    /// The batches of all extents in order, or the first extent that could not be read.
    Read(u64, Result<Vec<Batch>, Damage>),
    /// The writes before this sync are durable.
    Synced(u64),
    /// This body is durable.
    Stored(Owner, Place),
}

/// An extent that is missing or does not match its checksums.
#[derive(Debug)]
pub struct Damage {
    /// The extent.
    pub extent: Extent,
    /// The file, the position and what is wrong.
    pub text: String,
}

/// The segment files of one node. An error from any method is a fault of the disk, after which the
/// node must stop.
pub struct Segments {
    disk: Box<dyn Disk>,
    files: BTreeSet<Name>,
    open: BTreeMap<Name, FileId>,
    open_max: usize,
    /// The bytes that each file has got since it was synced.
    dirty: BTreeMap<Name, u64>,
    /// A file is synced before it has more than so many.
    piece_bytes: u64,
    has_new_files: bool,
    waiting: VecDeque<Waiting>,
    /// The first of those has found the disk full.
    is_full: bool,
    /// The bodies that are written, and not synced yet.
    bodies: VecDeque<(Owner, Place)>,
    /// The newest sync that waits for no write, and has not begun.
    requested: Option<u64>,
    /// The sync that has begun, with the files that are left.
    syncing: Option<(u64, BTreeSet<Name>)>,
}

/// What is done in order.
enum Waiting {
    Write(Unwritten),
    Sync(u64),
}

struct Unwritten {
    name: Name,
    position: u64,
    bytes: Bytes,
    /// They are the body of this place, or the rest of it.
    body: Option<Place>,
}

impl Segments {
    /// Lists the files of a data directory. Their directory is created by the first write.
    pub fn open(mut disk: Box<dyn Disk>) -> io::Result<Segments> {
        let names = match disk.list(SEGMENTS_DIRECTORY) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        let files = names.iter().filter_map(|name| parse(name)).collect();
        Ok(Segments::with(disk, files, OPEN_FILES_MAX))
    }

    /// Like [`Segments::open`], in `count` parts that can work side by side. Each must be given the
    /// jobs of the shards that `part_of` assigns to it, and all jobs that name no single owner.
    pub fn open_parts(
        disk: Box<dyn Disk>,
        count: usize,
        part_of: impl Fn(ShardId) -> usize,
    ) -> io::Result<Vec<Segments>> {
        let Segments { disk, files, .. } = Segments::open(disk)?;
        let part = |index| {
            let own = files.iter().filter(|((shard, _), _)| part_of(*shard) == index);
            Segments::with(
                disk.new_handle(),
                own.copied().collect(),
                OPEN_FILES_MAX.div_ceil(count),
            )
        };
        Ok((0..count).map(part).collect())
    }

    fn with(disk: Box<dyn Disk>, files: BTreeSet<Name>, open_max: usize) -> Segments {
        Segments {
            piece_bytes: disk.piece_bytes(),
            disk,
            // The process that created them may have died before it synced their names.
            has_new_files: !files.is_empty(),
            files,
            open: BTreeMap::new(),
            open_max,
            dirty: BTreeMap::new(),
            waiting: VecDeque::new(),
            is_full: false,
            bodies: VecDeque::new(),
            requested: None,
            syncing: None,
        }
    }

    /// Whether writes wait for room. [`Segments::work`] tries them again.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether [`Segments::work`] has something to do at once.
    pub fn is_busy(&self) -> bool {
        let has_syncs =
            self.requested.is_some() || self.syncing.is_some() || !self.bodies.is_empty();
        has_syncs || !(self.waiting.is_empty() || self.is_full)
    }

    /// Runs a job as far as that needs no sync. [`Segments::work`] does the rest.
    pub fn run(&mut self, job: Job) -> io::Result<Option<Done>> {
        let write = |owner, extent: Extent, bytes| {
            let (name, position) = ((owner, extent.segment), extent.position);
            Waiting::Write(Unwritten { name, position, bytes, body: None })
        };
        match job {
            Job::Write(owner, extent, batches) => {
                self.queue(write(owner, extent, frame::encode(owner.0, extent, &batches)))?;
            }
            Job::WriteHeader(owner, extent, batch) => {
                self.queue(write(owner, extent, frame::header(owner.0, extent, &batch)))?;
            }
            Job::WriteBody(owner, place, bytes) => {
                let (name, position) = ((owner, place.segment), place.body_position());
                self.queue(Waiting::Write(Unwritten { name, position, bytes, body: Some(place) }))?;
            }
            Job::Remove(removal) => self.remove(&removal)?,
            Job::RetainOwners(owners) => {
                let known: BTreeSet<Owner> = self.files.iter().map(|(owner, _)| *owner).collect();
                known.difference(&owners).try_for_each(|it| self.remove(&Removal::all(*it)))?;
            }
            Job::Read(number, owner, extents) => {
                return Ok(Some(Done::Read(number, self.read_all(owner, &extents))));
            }
            Job::Sync(number) => self.queue(Waiting::Sync(number))?,
        }
        Ok(None)
    }

    /// Goes on with the waiting writes, and syncs a file or two. So few at a time let reads run in
    /// between.
    pub fn work(&mut self) -> io::Result<Vec<Done>> {
        let filled = self.write_waiting()?;
        let mut done = Vec::new();
        let of_body = self.bodies.front().map(|(owner, place)| (*owner, place.segment));
        if let Some(name) = of_body.or(filled) {
            self.sync(name, &mut done)?;
        }
        if self.syncing.is_none() {
            self.syncing =
                self.requested.take().map(|it| (it, self.dirty.keys().copied().collect()));
        }
        let Some((number, left)) = &mut self.syncing else { return Ok(done) };
        let (number, next) = (*number, left.pop_first());
        match next {
            Some(name) => self.sync(name, &mut done)?,
            None => {
                self.sync_names()?;
                self.syncing = None;
                done.push(Done::Synced(number));
            }
        }
        Ok(done)
    }

    fn queue(&mut self, next: Waiting) -> io::Result<()> {
        self.waiting.push_back(next);
        if self.waiting.len() == 1 { self.write_waiting().map(drop) } else { Ok(()) }
    }

    /// Writes until the disk is full, or a file has got a whole piece. That file is returned.
    fn write_waiting(&mut self) -> io::Result<Option<Name>> {
        self.is_full = false;
        while let Some(next) = self.waiting.front_mut() {
            let next = match next {
                Waiting::Write(next) => next,
                Waiting::Sync(number) => {
                    self.requested = Some(*number);
                    self.waiting.pop_front();
                    continue;
                }
            };
            let (name, position) = (next.name, next.position);
            let room = self.piece_bytes.saturating_sub(self.dirty.get(&name).copied().unwrap_or(0));
            let some = next.bytes.slice(..next.bytes.len().min(room as usize));
            if room == 0 {
                return Ok(Some(name));
            }
            match self.write(name, position, &some) {
                Ok(()) => self.advance(some.len()),
                Err(error) if is_full(&error) => {
                    self.is_full = true;
                    break;
                }
                Err(error) => return Err(self.located(name, &error)),
            }
        }
        Ok(None)
    }

    /// So many bytes of the first waiting write are in their file.
    fn advance(&mut self, bytes: usize) {
        let Some(Waiting::Write(first)) = self.waiting.front_mut() else { return };
        *self.dirty.entry(first.name).or_default() += bytes as u64;
        (first.position, first.bytes) = (first.position + bytes as u64, first.bytes.slice(bytes..));
        if first.bytes.is_empty() {
            self.bodies.extend(first.body.map(|place| (first.name.0, place)));
            self.waiting.pop_front();
        }
    }

    fn write(&mut self, name: Name, position: u64, bytes: &[u8]) -> io::Result<()> {
        let file = match self.file(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.create(name)?,
            file => file?,
        };
        self.disk.write(file, position, bytes)
    }

    /// Syncs a file if it has changed, and reports the bodies in it.
    fn sync(&mut self, name: Name, done: &mut Vec<Done>) -> io::Result<()> {
        if self.dirty.remove(&name).is_none() {
            return Ok(());
        }
        let file = self.file(name)?;
        self.disk.sync_data(file).map_err(|error| self.located(name, &error))?;
        self.piece_bytes = self.disk.piece_bytes();
        let (stored, others): (VecDeque<_>, _) =
            self.bodies.iter().partition(|(owner, place)| (*owner, place.segment) == name);
        if !stored.is_empty() {
            self.sync_names()?;
        }
        self.bodies = others;
        done.extend(stored.into_iter().map(|(owner, place)| Done::Stored(owner, place)));
        Ok(())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.has_new_files) {
            self.disk.sync_dir(SEGMENTS_DIRECTORY)?;
        }
        Ok(())
    }

    fn create(&mut self, name: Name) -> io::Result<FileId> {
        if self.files.is_empty() {
            self.disk.create_dir(SEGMENTS_DIRECTORY)?;
        }
        let file = self.disk.create(&path(name))?;
        self.files.insert(name);
        self.has_new_files = true;
        Ok(self.keep_open(name, file))
    }

    fn file(&mut self, name: Name) -> io::Result<FileId> {
        if let Some(file) = self.open.get(&name) {
            return Ok(*file);
        }
        let file = self.disk.open(&path(name))?;
        Ok(self.keep_open(name, file))
    }

    fn keep_open(&mut self, name: Name, file: FileId) -> FileId {
        if self.open.len() == self.open_max {
            // Disks number their handles upwards, so this is the one that was opened first.
            let oldest = self.open.iter().min_by_key(|(_, file)| **file).map(|(name, _)| *name);
            oldest.into_iter().for_each(|name| self.close(name));
        }
        self.open.insert(name, file);
        file
    }

    fn close(&mut self, name: Name) {
        if let Some(file) = self.open.remove(&name) {
            self.disk.close(file);
        }
    }

    fn remove(&mut self, removal: &Removal) -> io::Result<()> {
        self.waiting.retain(|it| !matches!(it, Waiting::Write(write) if removal.hits(write.name)));
        self.bodies.retain(|(owner, place)| !removal.hits((*owner, place.segment)));
        let of_owner = (removal.owner, 0)..=(removal.owner, u64::MAX);
        let gone = self.files.extract_if(of_owner, |name| removal.hits(*name));
        for name in gone.collect::<Vec<_>>() {
            self.close(name);
            self.dirty.remove(&name);
            match self.disk.remove(&path(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(self.located(name, &error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn read_all(&mut self, owner: Owner, extents: &[Extent]) -> Result<Vec<Batch>, Damage> {
        let mut batches = Vec::new();
        for extent in extents.iter().copied() {
            let name = (owner, extent.segment);
            let bytes = self.read(name, extent).map_err(|error| error.to_string());
            match bytes.and_then(|it| frame::decode(owner.0, extent, it).map_err(|e| e.to_string()))
            {
                Ok(read) => batches.extend(read),
                Err(why) => {
                    let (file, at) = (self.disk.describe(&path(name)), extent.position);
                    return Err(Damage { extent, text: format!("{file} from byte {at}: {why}") });
                }
            }
        }
        Ok(batches)
    }

    fn read(&mut self, name: Name, extent: Extent) -> io::Result<Bytes> {
        let file = self.file(name);
        let read = file.and_then(|file| self.disk.read_up_to(file, extent.position, extent.length));
        let waiting = self.waiting.iter().filter_map(|it| match it {
            Waiting::Write(write) if write.name == name => Some(write),
            _ => None,
        });
        let mut waiting = waiting.peekable();
        let mut bytes = if waiting.peek().is_none() { read? } else { read.unwrap_or_default() };
        // If the file is too short, these zeros fail the checksum.
        bytes.resize(extent.length as usize, 0);
        for Unwritten { position, bytes: data, .. } in waiting {
            let from = extent.position.max(*position);
            let until = extent.end().min(position + data.len() as u64);
            if from < until {
                let inside = |start: u64| (from - start) as usize..(until - start) as usize;
                bytes[inside(extent.position)].copy_from_slice(&data[inside(*position)]);
            }
        }
        Ok(bytes.into())
    }

    fn located(&self, name: Name, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{}: {error}", self.disk.describe(&path(name))))
    }
}

pub(crate) fn path(((shard, replica), segment): Name) -> String {
    format!("{SEGMENTS_DIRECTORY}/{}-{}-{segment}", shard.0, replica.0)
}

fn parse(name: &str) -> Option<Name> {
    let numbers: Vec<u64> = name.split('-').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    let [shard, replica, segment] = numbers[..] else { return None };
    Some(((ShardId(shard), ReplicaId(replica)), segment))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;
    use base::Random;
    use topic_log::Content;

    const OWNER: Owner = (ShardId(7), ReplicaId(8));

    fn batch(offset: u64) -> Vec<Batch> {
        let content = Content::Records(vec![offset as u8; 971].into());
        vec![Batch { offset, count: 1, time: 0, content }]
    }

    fn extent(offset: u64) -> Extent {
        Extent { segment: 1, position: 1_000 * offset, length: 1_000 }
    }

    fn write(segments: &mut Segments, offset: u64) {
        segments.run(Job::Write(OWNER, extent(offset), batch(offset))).unwrap();
    }

    fn read(segments: &mut Segments, offset: u64) -> Option<Vec<Batch>> {
        segments.read_all(OWNER, &[extent(offset)]).ok()
    }

    fn syncs(segments: &mut Segments) -> bool {
        segments.run(Job::Sync(1)).unwrap();
        (0..10).any(|_| !segments.work().unwrap().is_empty())
    }

    #[test]
    fn synced_batches_survive_a_power_cut_and_a_flipped_bit_is_found() {
        for seed in 0..50 {
            let disk = SimDisk::new();
            let mut segments = Segments::open(Box::new(disk.clone())).unwrap();
            (0..3).for_each(|offset| write(&mut segments, offset));
            assert!(syncs(&mut segments));
            write(&mut segments, 3);
            let disk = disk.after_crash(&mut Random::new(seed));
            disk.flip_bit(&path((OWNER, 1)), 1_000 + seed * 20, 3);
            let mut segments = Segments::open(Box::new(disk)).unwrap();
            assert_eq!(read(&mut segments, 0), Some(batch(0)));
            assert_eq!(read(&mut segments, 1), None);
            assert_eq!(read(&mut segments, 2), Some(batch(2)));
            assert!(read(&mut segments, 3).is_none_or(|torn| torn == batch(3)));
        }
    }

    #[test]
    fn a_full_disk_keeps_serving_reads_and_completes_no_sync() {
        let disk = SimDisk::new();
        let mut segments = Segments::open(Box::new(disk.clone())).unwrap();
        write(&mut segments, 0);
        disk.set_capacity(Some(disk.used()));
        (1..9).for_each(|offset| write(&mut segments, offset));
        assert!(segments.is_full() && !syncs(&mut segments));
        assert!((0..9).all(|offset| read(&mut segments, offset) == Some(batch(offset))));
        disk.set_capacity(None);
        assert!(syncs(&mut segments) && !segments.is_full());
        assert!((0..9).all(|offset| read(&mut segments, offset) == Some(batch(offset))));
    }

    #[test]
    fn files_of_replicas_that_are_gone_are_deleted_at_the_start() {
        let disk = SimDisk::new();
        write(&mut Segments::open(Box::new(disk.clone())).unwrap(), 0);
        let mut segments = Segments::open(Box::new(disk.clone())).unwrap();
        segments.run(Job::RetainOwners([OWNER].into())).unwrap();
        assert_eq!(disk.paths(), [path((OWNER, 1))]);
        segments.run(Job::RetainOwners(BTreeSet::new())).unwrap();
        assert!(disk.paths().is_empty());
    }
}
