//! Writes the snapshot of all buckets into a backup, and then the services' blocks.

use super::file::{Bucket, Key, Output, Part, Place};
use super::hooks::{Hooks, rows};
use super::keys::{self, Saved, Sink};
use super::{buckets, written};
use base::Bytes;
use client::{Client, Options};
use cmdline::progress::Progress;
use cmdline::remote::Remote;
use kit::backup::{Backup, Blocks, Rows, Saver};
use kit::cli::report::Failed;
use std::collections::BTreeMap;
use std::io;

/// Copies the snapshot, and lets each service add its blocks.
pub fn save(
    options: &Options,
    hooks: &Hooks,
    output: &mut Output,
    progress: &mut Progress,
) -> Result<Saved, Failed> {
    let cluster = Remote::with_options(options.clone());
    let begin = |backup: &'static Backup| Ok((backup, (backup.begin)(&cluster)?));
    let savers = hooks.wanted().map(begin).collect::<Result<_, Failed>>()?;
    let mut snapshot = Snapshot { output, hooks, savers, declared: BTreeMap::new() };
    let saved = keys::save(options, &mut snapshot, progress)?;
    let Snapshot { output, savers, .. } = snapshot;
    for (backup, mut saver) in savers {
        saver.save(&cluster, &mut ServiceBlocks { kind: backup.block_kind, output, progress })?;
    }
    Ok(saved)
}

/// Passes keys on to the backup, and the rows of an index to its service.
struct Snapshot<'a> {
    output: &'a mut Output,
    hooks: &'a Hooks,
    savers: Vec<(&'static Backup, Box<dyn Saver>)>,
    /// For each bucket that a service declares, by its number: the position of its saver.
    declared: BTreeMap<u32, (usize, Rows)>,
}

impl Sink for Snapshot<'_> {
    type Place = Place;

    fn place(&self) -> Place {
        self.output.place()
    }

    fn go_back(&mut self, place: Place) -> io::Result<bool> {
        self.savers.iter_mut().for_each(|(_, saver)| saver.restart());
        self.output.go_back(place)
    }

    fn buckets(&mut self, client: &mut Client) -> Result<Vec<u32>, Failed> {
        let mut all = buckets::with_system(client)?;
        all.retain(|bucket| !self.hooks.leaves_out(&bucket.name));
        let positions =
            all.iter_mut().filter(|it| self.hooks.with_positions_in(&it.name).is_some());
        positions.for_each(Bucket::mark_saved_with_blocks);
        let saver_of = |name: &str| {
            let mut savers = self.savers.iter().enumerate();
            savers.find_map(|(at, (backup, _))| Some((at, rows(backup, name)?)))
        };
        self.declared =
            all.iter().filter_map(|it| Some((it.number, saver_of(&it.name)?))).collect();
        let numbers = all.iter().map(|bucket| bucket.number).collect();
        buckets::put(self.output, all)?;
        Ok(numbers)
    }

    fn keys(&mut self, database: u32, keys: Vec<Key>) -> io::Result<()> {
        match self.declared.get(&database) {
            Some(&(at, Rows::Index { .. })) => {
                let (_, saver) = &mut self.savers[at];
                let taken =
                    keys.into_iter().try_for_each(|key| saver.index_row(&key.key, key.value));
                return taken.map_err(io::Error::other);
            }
            Some(&(at, Rows::AfterBlocks)) => {
                let (_, saver) = &mut self.savers[at];
                keys.iter().for_each(|key| saver.see_row(&key.key, &key.value));
            }
            Some((_, Rows::References { .. } | Rows::Positions)) | None => {}
        }
        self.output.keys(database, keys)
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
