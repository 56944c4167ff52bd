//! Builds the index of a disk from its files.

use super::{Index, Tail, Usage, Volumes};
use crate::disk::Disk;
use crate::locked;
use crate::volume::{self, Location, Records, VolumeId};
use base::Random;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

impl Volumes {
    /// Builds the index from the files. It writes nothing if there are none.
    pub fn open(disk: Arc<dyn Disk>, volume_bytes: u64, seed: u64) -> io::Result<Volumes> {
        let files = BTreeMap::from_iter(disk.list()?);
        let tail = Mutex::new(Tail { open: None, random: Random::new(seed) });
        let (index, damaged) = (Mutex::new(Index::default()), 0.into());
        let mut volumes = Volumes { disk, volume_bytes, tail, index, damaged, sync_error: None };
        for (name, &size) in &files {
            let Some(id) = VolumeId::of_file(name) else { continue };
            let (disk, cached) = (&*volumes.disk, files.get(&id.index_file()));
            let cached = cached.and_then(|size| volume::read_index(disk, id, *size));
            match cached.map_or_else(|| recover(disk, id, size), |it| Ok((it, Ok(())))) {
                Ok((records, synced)) => {
                    volumes.add(id, size, records);
                    if let Err(error) = synced {
                        volumes.sync_error = Some(format!("{name} cannot be synced: {error}"));
                    }
                }
                Err(error) => {
                    tracing::error!(file = name, %error, "a volume cannot be read, and is kept");
                    locked(&volumes.index).unread.insert(id, 0);
                }
            }
        }
        Ok(volumes)
    }

    /// Why some of the fragments that were found at the start may not be durable.
    pub fn sync_error(&self) -> Option<&str> {
        self.sync_error.as_deref()
    }

    /// Tries again to read a volume that could not be read, and returns whether it could.
    pub(super) fn open_late(&self, id: VolumeId, size: u64) -> bool {
        let Ok((records, Ok(()))) = recover(&*self.disk, id, size) else { return false };
        self.add(id, size, records);
        locked(&self.index).unread.remove(&id);
        true
    }

    fn add(&self, volume: VolumeId, size: u64, records: Records) {
        locked(&self.index).usage.insert(volume, Usage { size, live: 0 });
        // A damaged record is still in its volume after repair has stored another.
        let is_intact = |known: Location| matches!(volume::read(&*self.disk, known), Ok(Some(_)));
        for (id, at) in records {
            if self.locate(id).is_some_and(is_intact) {
                continue;
            }
            let mut index = locked(&self.index);
            if let Some(known) = index.fragments.get(&id).copied() {
                index.set_aside(id, known);
            }
            index.insert(id, at);
        }
    }
}

/// Reads a volume that was open when the node stopped, and gives it an index. Returns its records,
/// and whether they are durable: a disk that has become read-only can still be read.
fn recover(disk: &dyn Disk, id: VolumeId, size: u64) -> io::Result<(Records, io::Result<()>)> {
    let records = volume::scan(disk, id, size)?;
    // After a crash of the process alone, its end may be only in the page cache.
    let synced = disk.append_to(&id.file()).and_then(|file| file.sync());
    if synced.is_ok() {
        drop(volume::write_index(disk, id, &records));
    }
    Ok((records, synced))
}
