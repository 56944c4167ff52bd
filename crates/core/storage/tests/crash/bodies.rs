//! Large batches, whose bodies lie in segment files while the log has references to them.
//!
//! The three parts are joined as the runtime joins them, and each of their syncs is a boundary.

use crate::campaign::{Tally, histories};
use crate::log::options;
use crate::memory::NotedDisk;
use crate::platter::{Image, Op, Plan, Platter};
use base::{Entry, EntryKind, Index, ReplicaId, ShardId, Stamp, Term};
use topic_log::{Content, frame};
use underpin_storage::disk::Disk;
use underpin_storage::segments::{
    Batch, Done, Extent, Job, Owner, PLACED_SEGMENTS, Place, Segments,
};
use underpin_storage::wal::{AwaitedBodies, Body, Record, Wal};

const OWNER: Owner = (ShardId(1), ReplicaId(2));
/// Where a body lies in its entry. It shares its sectors with its neighbors and their headers.
const BODY: std::ops::Range<usize> = 10..710;

/// One operation of a history.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// An entry with a body in the open file.
    Large,
    /// Two of them in one turn, the second in a new file.
    LargeInTwoFiles,
    Small,
    /// A new leader replaces the last entry, unless that is applied.
    Replace,
    /// The headers of all bodies are written, and not synced.
    Apply,
}

struct Run {
    disk: NotedDisk,
    wal: Wal,
    segments: Segments,
    awaited: AwaitedBodies,
    log: Vec<Entry>,
    unapplied: Vec<(Place, Entry)>,
    term: Term,
    next: Place,
    /// Each log that was acknowledged, with the number of the disk's operations by then.
    acknowledged: Vec<(usize, Vec<Entry>)>,
    /// The references do not wait for their bodies: a defect that must be found.
    is_hasty: bool,
}

impl Run {
    fn step(&mut self, step: Step) {
        let records = match step {
            Step::Large => vec![self.large()],
            Step::LargeInTwoFiles => {
                let first = self.large();
                self.next = Place { segment: self.next.segment + 1, position: 0 };
                vec![first, self.large()]
            }
            Step::Small => vec![Record::Entries { shard: OWNER.0, entries: vec![self.entry(40)] }],
            Step::Replace => {
                if self.unapplied.pop_if(|(_, it)| Some(&*it) == self.log.last()).is_some() {
                    self.log.pop();
                }
                self.term.0 += 1;
                self.next = Place { segment: self.next.segment + 1, position: 0 };
                vec![self.large()]
            }
            Step::Apply => return self.apply(),
        };
        self.awaited.hold(0, records);
        let (_, records) = loop {
            if let Some(released) = self.awaited.release(false) {
                break released;
            }
            for done in self.segments.work().expect("the disk is sound") {
                let Done::Stored(owner, place) = done else { panic!("{done:?}") };
                self.awaited.note_stored(owner, place);
            }
        };
        self.wal.append(&records).and_then(|()| self.wal.sync()).expect("the disk has room");
        self.acknowledged.push((self.disk.noted(), self.log.clone()));
    }

    fn entry(&mut self, bytes: usize) -> Entry {
        let (term, index) = (self.term, self.log.len() as u64 + 1);
        let data = (0..bytes).map(|at| (at as u64 * index + term.0) as u8).collect();
        let kind = EntryKind::Command;
        self.log.push(Entry { term, index: Index(index), stamp: Stamp(index), kind, data });
        self.log[index as usize - 1].clone()
    }

    fn large(&mut self) -> Record {
        let (entry, place) = (self.entry(BODY.end + 5), self.next);
        self.next.position = place.body_position() + BODY.len() as u64;
        let job = Job::WriteBody(OWNER, place, entry.data.slice(BODY));
        if !self.is_hasty {
            self.awaited.note_job(&job);
        }
        self.segments.run(job).expect("the disk is sound");
        self.unapplied.push((place, entry.clone()));
        Record::Placed {
            shard: OWNER.0,
            entry,
            body: Body { replica: OWNER.1, place, range: BODY },
        }
    }

    fn apply(&mut self) {
        for (Place { segment, position }, entry) in self.unapplied.drain(..) {
            let content = Content::Records(entry.data.slice(BODY));
            let batch = Batch { offset: entry.index.0, count: 1, time: 0, content };
            let extent = Extent { segment, position, length: frame::length(&batch) };
            self.segments.run(Job::WriteHeader(OWNER, extent, batch)).expect("the disk is sound");
        }
    }

    /// After `done` operations, the log is the last acknowledged one, or on its way to the next.
    fn check(&self, done: usize, image: &Image) -> Result<(), String> {
        let opened = Wal::open(Box::new(NotedDisk::of(image)), options());
        let (_, mut recovered) = opened.map_err(|error| error.to_string())?;
        let found = recovered.shards.remove(&OWNER.0).unwrap_or_default();
        if let Some((index, seen)) = found.missing_body {
            return Err(format!("entry {index} lacks its body: {seen}"));
        }
        let next = self.acknowledged.partition_point(|(at, _)| *at <= done);
        let before = &self.acknowledged[next - 1].1;
        let is_on_its_way = |(_, after): &(usize, Vec<Entry>)| {
            after.starts_with(&found.entries) && found.entries.len() >= before.len()
        };
        match found.entries == *before || self.acknowledged.get(next).is_some_and(is_on_its_way) {
            true => Ok(()),
            false => Err(format!("{} entries came back, and not those", found.entries.len())),
        }
    }
}

fn play(history: &[Step], is_hasty: bool) -> (Image, Run) {
    let mut disk = NotedDisk::of(&Image::default());
    Wal::create(&mut disk, &options()).expect("an empty disk takes a log");
    let image = disk.image();
    let disk = NotedDisk::of(&image);
    let mut run = Run {
        wal: Wal::open(disk.new_handle(), options()).expect("a new log opens").0,
        segments: Segments::open(disk.new_handle()).expect("the disk is sound"),
        disk,
        awaited: AwaitedBodies::default(),
        log: Vec::new(),
        unapplied: Vec::new(),
        term: Term(1),
        next: Place { segment: PLACED_SEGMENTS, position: 0 },
        acknowledged: vec![(0, Vec::new())],
        is_hasty,
    };
    history.iter().for_each(|step| run.step(*step));
    (image, run)
}

/// Checks every crash within the last step of each history, until it has seen so many images.
pub fn campaign(images: u64, is_hasty: bool) -> Result<Tally, String> {
    let steps = [Step::Large, Step::LargeInTwoFiles, Step::Small, Step::Replace, Step::Apply];
    let mut tally = Tally::begin();
    for (seed, history) in (0..).zip(histories(&steps).iter().cycle()) {
        if tally.images >= images {
            break;
        }
        let from = play(&history[..history.len() - 1], is_hasty).1.disk.noted();
        let (image, run) = play(history, is_hasty);
        let (ops, mut platter) = (run.disk.ops(), Platter::of(&image));
        let plan = Plan { limit: 16, samples: 8, torn: true, seed };
        for done in 0..=ops.len() {
            if done > from && ops.get(done).is_none_or(Op::is_sync) {
                let mut outcome = Ok(());
                platter.images(&plan, |image| {
                    tally.images += 1;
                    outcome = outcome.clone().and_then(|()| run.check(done, &image));
                });
                outcome.map_err(|why| format!("{history:?}, after {done}: {why}"))?;
                tally.boundaries += 1;
            }
            ops.get(done).into_iter().for_each(|op| platter.apply(op));
        }
        tally.histories += 1;
    }
    Ok(tally.end())
}
