//! Keeps a node with outdated rows away from its added disks.
//!
//! A sweep deletes the fragments that have no row. After a start with an older copy of the data
//! directory, that would be all newer ones. Each added disk therefore has a generation, which grows
//! at a start, while the disk is written, and at a stop. It is stored in a row first, and then as the
//! name of an empty file on the disk. A disk whose generation its row does not know is not used.

use crate::catalog::{CHUNKS, GENERATION};
use crate::disk::Disk;
use crate::disks::Disks;
use crate::store::Store;
use crate::{Error, LABEL_FILE, locked};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::{Database, Range, Transaction};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};

const EXTENSION: &str = ".generation";
/// How many starts of its node a disk's row remembers.
const RUNS_MAX: usize = 256;

/// What the rows say about a node's disks, by their labels.
#[derive(Clone, Default)]
pub struct Generations {
    histories: Arc<Mutex<BTreeMap<String, History>>>,
    /// A random number that tells this run of the node from those of its copies.
    run: u64,
}

#[derive(Clone, Copy)]
struct Generation {
    run: u64,
    number: u64,
}

/// The last generation of each run, oldest first.
#[derive(Clone, Default)]
struct History(Vec<Generation>);

impl Generations {
    /// Reads the rows of all labels that begin with `prefix`.
    pub async fn read(db: &Database, prefix: &str) -> Result<Generations, Error> {
        let (mut all, mut range) = (BTreeMap::new(), Range::prefix(key(prefix)));
        loop {
            let page = db.range(&CHUNKS, &range).await?;
            let Some((last, _)) = page.last() else { break };
            range = range.after(last);
            for (key, row) in page {
                all.insert(String::from_utf8_lossy(&key[1..]).into_owned(), History::decode(row)?);
            }
        }
        Ok(Generations { histories: Arc::new(Mutex::new(all)), run: db.random() })
    }

    /// Fails if these files of a disk show a generation that its row does not know.
    pub fn check(&self, label: &str, files: &[(String, u64)]) -> io::Result<()> {
        let history = locked(&self.histories).get(label).cloned().unwrap_or_default();
        let mut found = files.iter().filter_map(|(name, _)| Generation::of_file(label, name));
        if found.all(|generation| history.includes(generation)) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "it was last used with another copy of this node's data directory; start with that \
             one, or if this is the right one, empty the file {LABEL_FILE} to give up the files \
             that it does not know"
        )))
    }
}

impl Generation {
    fn of_file(label: &str, name: &str) -> Option<Generation> {
        let (run, number) =
            name.strip_prefix(&stem(label))?.strip_suffix(EXTENSION)?.split_once('.')?;
        Some(Generation { run: u64::from_str_radix(run, 16).ok()?, number: number.parse().ok()? })
    }

    fn file(self, label: &str) -> String {
        format!("{}{:016x}.{}{EXTENSION}", stem(label), self.run, self.number)
    }
}

impl History {
    fn includes(&self, Generation { run, number }: Generation) -> bool {
        let is_forgotten = self.0.len() == RUNS_MAX && number < self.0[0].number;
        is_forgotten || self.0.iter().any(|last| last.run == run && number <= last.number)
    }

    fn advance(&mut self, run: u64) -> Generation {
        let next = Generation { run, number: self.0.last().map_or(0, |last| last.number) + 1 };
        self.0.pop_if(|last| last.run == run);
        self.0.push(next);
        self.0.drain(..self.0.len().saturating_sub(RUNS_MAX));
        next
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        for Generation { run, number } in &self.0 {
            out.u64(*run);
            out.varint(*number);
        }
        out.finish()
    }

    fn decode(value: Bytes) -> Result<History, DecodeError> {
        let (mut from, mut history) = (Reader::new(value), History::default());
        while from.left() > 0 {
            history.0.push(Generation { run: from.u64()?, number: from.varint()? });
        }
        Ok(history)
    }
}

/// Gives the next generation to the disks that were opened or written since their last one. It
/// waits only briefly for the rows, which cannot be written while the data directory is full.
pub async fn advance(store: &Store, disks: &Disks) {
    let (db, changed, run) = (&store.0.db, &disks.take_changed(), disks.generations.run);
    if changed.is_empty() {
        return;
    }
    let raise = |txn: Transaction| async move {
        let mut raised = Vec::new();
        for (label, _) in changed {
            let stored = txn.get(&CHUNKS, key(label)).await?.map(History::decode).transpose()?;
            let mut history = stored.unwrap_or_default();
            let next = history.advance(run);
            txn.set(&CHUNKS, key(label), history.encode());
            raised.push((history, next));
        }
        Ok::<_, Error>(raised)
    };
    let raised = db.within(store.0.options.tick, Box::pin(db.transact(raise))).await;
    let Some(Ok(raised)) = raised.filter(|_| !store.0.stopped.load(SeqCst)) else {
        return changed.iter().for_each(|(label, _)| disks.note_changed(label, false));
    };
    for ((label, volumes), (history, next)) in changed.iter().zip(raised) {
        locked(&disks.generations.histories).insert(label.clone(), history);
        let (volumes, name) = (Arc::clone(volumes), next.file(label));
        if store.blocking(move || stamp(volumes.disk(), &name)).await.is_err() {
            disks.note_changed(label, true);
        }
    }
}

fn stamp(disk: &dyn Disk, new: &str) -> io::Result<()> {
    let files = disk.list()?;
    disk.append_to(new)?;
    let mut old = files.iter().filter(|(name, _)| name.ends_with(EXTENSION) && name != new);
    old.try_for_each(|(name, _)| disk.remove(name))
}

/// The random end of a label, so that a disk with a new label starts over.
fn stem(label: &str) -> String {
    format!("{}.", label.rsplit([' ', '/']).next().unwrap_or_default())
}

fn key(label: &str) -> Bytes {
    [&[GENERATION], label.as_bytes()].concat().into()
}

#[cfg(test)]
#[test]
fn a_copy_does_not_know_what_the_original_did_after_it_was_made() {
    let mut original = History::default();
    let shared = original.advance(1);
    let mut copy = original.clone();
    let later = [original.advance(1), original.advance(2)];
    (3..20).for_each(|run| _ = copy.advance(run));
    let copy = History::decode(copy.encode()).unwrap();
    assert!(copy.includes(shared) && later.iter().all(|it| original.includes(*it)));
    assert!(!later.iter().any(|it| copy.includes(*it)));
}
