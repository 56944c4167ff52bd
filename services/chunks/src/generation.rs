//! Keeps a node with outdated rows away from its added disks.
//!
//! A sweep deletes the fragments that have no row. After a start with an older copy of the data
//! directory, that would be all newer ones. Each added disk therefore has a generation, which grows
//! when the disk is opened and while it is written. It is stored in a row first, and then as the
//! name of an empty file on the disk. A disk that is ahead of its row is not used.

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

/// What the rows say about a node's disks, by their labels.
#[derive(Clone, Default)]
pub struct Generations(Arc<Mutex<BTreeMap<String, u64>>>);

impl Generations {
    /// Reads the rows of all labels that begin with `prefix`.
    pub async fn read(db: &Database, prefix: &str) -> Result<Generations, Error> {
        let (mut all, mut range) = (BTreeMap::new(), Range::prefix(&key(prefix)));
        loop {
            let page = db.range(&CHUNKS, &range).await?;
            let Some((last, _)) = page.last() else { break };
            range = range.after(last);
            for (key, row) in page {
                all.insert(String::from_utf8_lossy(&key[1..]).into_owned(), decode(row)?);
            }
        }
        Ok(Generations(Arc::new(Mutex::new(all))))
    }

    /// Fails if these files of a disk show a later generation than its row.
    pub fn check(&self, label: &str, files: &[(String, u64)]) -> io::Result<()> {
        let number = |name: &str| -> Option<u64> {
            name.strip_prefix(&stem(label))?.strip_suffix(EXTENSION)?.parse().ok()
        };
        let found = files.iter().filter_map(|(name, _)| number(name)).max().unwrap_or(0);
        match self.of(label) {
            known if known < found => Err(io::Error::other(format!(
                "it has generation {found}, expected at most {known}, so the data directory is an \
                 older copy, or a copy of this node uses the disk; start with the right one, or \
                 empty the file {LABEL_FILE} to give up the files that this one does not know"
            ))),
            _ => Ok(()),
        }
    }

    fn of(&self, label: &str) -> u64 {
        locked(&self.0).get(label).copied().unwrap_or(0)
    }
}

/// Gives the next generation to the disks that were opened or written since their last one.
pub async fn advance(store: &Store, disks: &Disks) {
    for (label, volumes) in disks.take_changed() {
        let (key, next) = (&key(&label), disks.generations.of(&label) + 1);
        // A write whose outcome was unknown may arrive late, and must not lower the row.
        let raise = |txn: Transaction| async move {
            let stored = txn.get(&CHUNKS, key).await?.map(decode).transpose()?;
            txn.set(&CHUNKS, key, encode(next.max(stored.unwrap_or(0))));
            Ok::<_, Error>(())
        };
        if store.0.db.transact(raise).await.is_err() || store.0.stopped.load(SeqCst) {
            disks.note_changed(&label);
            continue;
        }
        locked(&disks.generations.0).insert(label.clone(), next);
        // The inspection finds out whether a disk that refuses this has failed.
        drop(store.blocking(move || stamp(volumes.disk(), &label, next)).await);
    }
}

fn stamp(disk: &dyn Disk, label: &str, generation: u64) -> io::Result<()> {
    let (files, new) = (disk.list()?, format!("{}{generation}{EXTENSION}", stem(label)));
    disk.append_to(&new)?;
    let mut old = files.iter().filter(|(name, _)| name.ends_with(EXTENSION) && *name != new);
    old.try_for_each(|(name, _)| disk.remove(name))
}

/// The random end of a label, so that a disk with a new label begins anew.
fn stem(label: &str) -> String {
    format!("{}.", label.rsplit([' ', '/']).next().unwrap_or_default())
}

fn key(label: &str) -> Bytes {
    [&[GENERATION], label.as_bytes()].concat().into()
}

fn encode(generation: u64) -> Bytes {
    let mut out = Writer::new();
    out.varint(generation);
    out.finish()
}

fn decode(value: Bytes) -> Result<u64, DecodeError> {
    Reader::new(value).varint()
}
