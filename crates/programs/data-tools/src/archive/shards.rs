//! Copies the shards of one database or bucket from a snapshot: whole, or only their changed keys.
//!
//! The archive notes the first and the last key that it has ever saved of a shard. A key outside that
//! *hull* needs no tombstone, and a search for a key can pass over the shard.

use super::catalog::{Catalog, Name, Stream};
use super::collections::Known;
use super::layers::LayerWriter;
use super::left_out;
use super::packs::Packs;
use super::tracker::Hint;
use crate::backup::file::{Key, SLICE, STRING, TOMBSTONE, UNREADABLE};
use crate::backup::snapshot_read::{Shard, SnapshotRead, place};
use base::Bytes;
use base::codec::{Reader, Writer};
use client::Client;
use cmdline::progress::Progress;
use kit::cli::report::Failed;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// How many keys are looked up at once, and about how many bytes they may have.
const LOOKUPS: usize = 512;
const LOOKUP_BYTES: usize = 8 << 20;
/// What a collection counts for.
const COLLECTION_BYTES: usize = 128 << 10;
/// A shard gets a new base once its layers are larger than its base, and than this.
const LAYERS_BYTES_MIN: u64 = 4 << 20;

/// Copies one database or bucket.
pub struct Copier<'a, 'b> {
    pub database: u32,
    pub snapshot: &'a mut SnapshotRead,
    pub client: &'a mut Client,
    pub catalog: &'a mut Catalog,
    pub packs: &'a mut Packs<'b>,
    pub known: &'a mut Known,
    pub progress: &'a mut Progress,
    /// It is shown every entry.
    pub observe: &'a mut dyn FnMut(&Key) -> Result<(), Failed>,
}

/// A shard's next layer.
struct Output {
    shard: Shard,
    /// The places of the first and the last key in its earlier layers, and in this one.
    hull: Option<RangeInclusive<Bytes>>,
    added: Option<RangeInclusive<Bytes>>,
    left_out: BTreeSet<Bytes>,
    layer: LayerWriter,
}

/// The number by which the archive and the watches know a shard.
pub fn number((shard, _, bucket): Shard) -> u64 {
    if bucket == 0 { 0 } else { shard as u64 }
}

/// The places of the first and the last key in a shard's layers, if they have any.
pub fn hull(stream: &Stream) -> Option<RangeInclusive<Bytes>> {
    let mut note = Reader::new(stream.note.clone());
    note.blob().ok().zip(note.blob().ok()).map(|(first, last)| first..=last)
}

/// Whether a restore would read more for the layers than a new base costs.
pub fn is_outgrown(stream: &Stream) -> bool {
    let base = stream.segments.first().map_or(0, |base| base.bytes);
    stream.bytes() - base > base.max(LAYERS_BYTES_MIN)
}

impl Copier<'_, '_> {
    /// Gives a shard a new base.
    pub fn copy_whole(&mut self, shard: Shard) -> Result<(), Failed> {
        let layer = LayerWriter::new(self.database, Vec::new(), <_>::default());
        let mut output = Output { shard, hull: None, added: None, left_out: <_>::default(), layer };
        let of = (shard, self.database as u16);
        let Copier { snapshot, client, packs, progress, observe, .. } = self;
        snapshot.copy(client, of, &mut |key| output.push(of.1, key, packs, progress, observe))?;
        self.finish(output)
    }

    /// Adds a layer with the keys at these places to a shard that has a base.
    pub fn copy_changes(
        &mut self,
        shard: Shard,
        changed: &BTreeMap<Bytes, Hint>,
    ) -> Result<(), Failed> {
        let name = self.name(shard);
        let (stream, known) = (&self.catalog[&name], self.known.remove(&name).unwrap_or_default());
        let layer = LayerWriter::new(self.database, stream.segments.clone(), known);
        let left_out = left_out::of_shard(stream).collect();
        let mut output = Output { shard, hull: hull(stream), added: None, left_out, layer };
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (place, hint) in changed {
            batch.push((place, *hint));
            bytes += hint.bytes + if hint.was_collection { COLLECTION_BYTES } else { 0 };
            if batch.len() >= LOOKUPS || bytes >= LOOKUP_BYTES {
                self.copy_batch(&mut output, &std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        self.copy_batch(&mut output, &batch)?;
        if output.added.is_some() {
            return self.finish(output);
        }
        self.known.insert(name, output.layer.abandon());
        Ok(())
    }

    fn copy_batch(&mut self, output: &mut Output, batch: &[(&Bytes, Hint)]) -> Result<(), Failed> {
        let of @ (_, bucket) = (output.shard, self.database as u16);
        let prefix = place(bucket, b"").len();
        let keys = Vec::from_iter(batch.iter().map(|(place, _)| place.slice(prefix..)));
        let Copier { snapshot, client, packs, progress, observe, .. } = self;
        let answers = snapshot.look_up(client, of, &keys)?;
        for (((place, hint), key), mut found) in batch.iter().zip(keys).zip(answers) {
            // A collection whose first elements are more than a node gives out looks like no key.
            if found.is_none() && hint.was_collection {
                let (page, _) = snapshot.page_at(client, of, &key)?;
                found = page.into_iter().next().filter(|first| first.key == key);
            }
            let may_be_saved = output.hull.as_ref().is_some_and(|hull| hull.contains(*place));
            let mut take = |key| output.push(bucket, key, packs, progress, observe);
            match found {
                Some(found) if found.kind != STRING && found.value.is_empty() => {
                    snapshot.collection(client, of, &key, &mut take)?;
                }
                Some(found) => take(found)?,
                None if may_be_saved => {
                    take(Key { key, kind: TOMBSTONE, ends_at_ms: None, value: Bytes::new() })?;
                }
                None => {}
            }
        }
        Ok(())
    }

    fn name(&self, shard: Shard) -> Name {
        Name::Keys { database: self.database, shard: number(shard) }
    }

    fn finish(&mut self, output: Output) -> Result<(), Failed> {
        let (segments, known) = output.layer.finish(self.packs)?;
        self.known.insert(self.name(output.shard), known);
        let ends = || output.hull.iter().chain(&output.added).flat_map(|it| [it.start(), it.end()]);
        let mut note = Writer::new();
        ends().min().into_iter().chain(ends().max()).for_each(|place| note.blob(place));
        output.left_out.iter().for_each(|key| note.blob(key));
        self.catalog
            .insert(self.name(output.shard), Arc::new(Stream { note: note.finish(), segments }));
        Ok(())
    }
}

impl Output {
    fn push(
        &mut self,
        bucket: u16,
        key: Key,
        packs: &mut Packs,
        progress: &mut Progress,
        observe: &mut dyn FnMut(&Key) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let last = place(bucket, &key.key);
        let first = self.added.take().map_or_else(|| last.clone(), |added| added.into_inner().0);
        self.added = Some(first..=last);
        progress.add((key.kind != SLICE).into(), 0);
        match key.kind {
            UNREADABLE => self.left_out.insert(key.key.clone()),
            _ => self.left_out.remove(&key.key),
        };
        observe(&key)?;
        self.layer.push(packs, key)
    }
}
