//! Writes a [cut](super::cut) into a backup file.

use super::cut::Cut;
use super::file::{Key, Output, Part, Place};
use super::hooks::{Hooks, rows};
use super::keys::{self, Saved, Sink};
use super::mirror::Mirror;
use super::{buckets, written};
use base::Bytes;
use client::Options;
use cmdline::progress::Progress;
use kit::backup::{Blocks, Rows, Saver};
use kit::cli::report::{Exit, Failed};
use std::collections::BTreeMap;
use std::io;

/// Copies the snapshot, lets each service add its blocks, and adds the rest.
pub fn save(
    options: &Options,
    hooks: &Hooks,
    (mut tree, with_users): (Option<Mirror>, bool),
    output: &mut Output,
) -> Result<Saved, Failed> {
    let (place, mut restarts) = (output.place(), 0);
    let mut progress = Progress::new("saved", None);
    let mut cut = loop {
        let mut cut = Cut::open(options, hooks, tree.as_mut())?;
        let copied = cut.complete((options, hooks), tree.as_mut(), with_users);
        let copied = copied.and_then(|()| copy_keys(&mut cut, output, &mut progress));
        if !cut.snapshot.is_lost || !keys::restart(output, place, &mut restarts)? {
            break copied.map(|()| cut)?;
        }
    };
    cut.release();
    let mut ahead = Vec::new();
    for (backup, mut saver) in std::mem::take(&mut cut.savers) {
        let mut blocks = ServiceBlocks { kind: backup.block_kind, output, progress: &mut progress };
        match saver.save(&cut.cluster, &mut blocks) {
            // It has written all its blocks, but some are newer than the snapshot.
            Err(failed) if failed.exit == Exit::Conflict => ahead.push(failed),
            saved => saved?,
        }
    }
    buckets::save(options, &cut.buckets, output, &mut progress)?;
    progress.finish();
    cut.parts.iter().try_for_each(|part| output.put(part)).map_err(written)?;
    Ok(Saved { left_out: std::mem::take(&mut cut.snapshot.left_out), ahead })
}

fn copy_keys(cut: &mut Cut, output: &mut Output, progress: &mut Progress) -> Result<(), Failed> {
    let mut indexes: BTreeMap<u32, &mut dyn Saver> = BTreeMap::new();
    for (backup, saver) in &mut cut.savers {
        let mut all = cut.buckets.iter();
        if let Some(index) =
            all.find(|it| matches!(rows(backup, &it.name), Some(Rows::Index { .. })))
        {
            indexes.insert(index.number, &mut **saver);
        }
    }
    for bucket in &cut.buckets {
        output.put(&Part::Bucket(bucket.clone())).map_err(written)?;
    }
    let mut sink = WithIndexes { output, indexes };
    keys::copy(&mut cut.snapshot, &mut cut.client, &cut.buckets, &mut sink, progress)
}

/// Passes keys on to the backup, and the rows of an index to its service.
struct WithIndexes<'a> {
    output: &'a mut Output,
    /// By the numbers of their buckets.
    indexes: BTreeMap<u32, &'a mut dyn Saver>,
}

impl Sink for WithIndexes<'_> {
    type Place = Place;

    fn place(&self) -> Place {
        self.output.place()
    }

    fn go_back(&mut self, place: Place) -> io::Result<bool> {
        self.output.go_back(place)
    }

    fn keys(&mut self, database: u32, keys: Vec<Key>) -> io::Result<()> {
        let Some(saver) = self.indexes.get_mut(&database) else {
            return self.output.keys(database, keys);
        };
        let taken = keys.into_iter().try_for_each(|key| saver.index_row(&key.key, key.value));
        taken.map_err(io::Error::other)
    }
}

impl Sink for Output {
    type Place = Place;

    fn place(&self) -> Place {
        Output::place(self)
    }

    fn go_back(&mut self, place: Place) -> io::Result<bool> {
        Output::go_back(self, place)
    }

    fn keys(&mut self, database: u32, keys: Vec<Key>) -> io::Result<()> {
        self.put(&Part::Keys { database, keys })
    }
}

struct ServiceBlocks<'a> {
    kind: u8,
    output: &'a mut Output,
    progress: &'a mut Progress,
}

impl Blocks for ServiceBlocks<'_> {
    fn put(&mut self, content: Bytes) -> Result<(), Failed> {
        self.progress.add(0, content.len() as u64);
        self.output.put(&Part::Service { kind: self.kind, content }).map_err(written)
    }
}
