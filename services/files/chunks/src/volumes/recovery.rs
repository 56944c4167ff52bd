//! Builds the index of a disk from its files.

use super::{Index, Tail, Volumes};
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
            match volumes.load(id, size, &files) {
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

    /// Reads what is unread of a volume, if it can. Returns whether that has brought records.
    pub(super) fn open_late(&self, id: VolumeId, files: &BTreeMap<String, u64>) -> bool {
        let Some(&size) = files.get(&id.file()) else { return false };
        let live = || locked(&self.index).usage.get(&id).map_or(0, |usage| usage.live);
        let before = live();
        match self.load(id, size, files) {
            Ok((records, Ok(()))) => {
                self.add(id, size, records);
                locked(&self.index).unread.remove(&id);
            }
            Ok((_, Err(error))) | Err(error) => {
                tracing::warn!(file = id.file(), %error, "a volume cannot be read, and is kept");
            }
        }
        live() > before
    }

    /// Adds the records in a new volume's index file, and reads the gaps. Returns the records in
    /// these, and whether they are durable: a disk that has become read-only can still be read.
    fn load(
        &self,
        id: VolumeId,
        size: u64,
        files: &BTreeMap<String, u64>,
    ) -> io::Result<(Records, io::Result<()>)> {
        let (disk, is_new) = (&*self.disk, !locked(&self.index).usage.contains_key(&id));
        let cached = files.get(&id.index_file()).filter(|_| is_new);
        let cached = cached.and_then(|size| volume::read_index(disk, id, *size));
        if let Some(cached) = &cached {
            self.add(id, size, cached.clone());
        }
        let found = self.gaps_of(id).scan(disk, id, size)?;
        if found.is_empty() && (cached.is_some() || !is_new) {
            return Ok((found, Ok(())));
        }
        // After a crash of the process alone, its end may be only in the page cache.
        let synced = disk.sync(&id.file());
        if synced.is_ok() && is_new {
            let all = [cached.as_deref().unwrap_or_default(), &found[..]].concat();
            drop(volume::write_index(disk, id, &all));
        }
        Ok((found, synced))
    }

    fn add(&self, volume: VolumeId, size: u64, records: Records) {
        let gaps = self.gaps_of(volume).without(&records);
        locked(&self.index).gaps.insert(volume, gaps);
        locked(&self.index).usage.entry(volume).or_default().size = size;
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
