//! Copies the shards of one database or bucket from a snapshot: whole, or only their changed keys.
//!
//! A watch does not say which shard has a key. But a shard that is not lost has kept its bounds, so
//! the archive notes the first and the last key that it has ever saved of it. These *hulls* tell where
//! to look first. A key that was deleted lies within the hull of the shard that had it.

use super::catalog::{Catalog, Name, Stream};
use super::collections::Known;
use super::layers::LayerWriter;
use super::packs::Packs;
use super::tracker::Hint;
use crate::backup::file::{Key, SLICE, STRING, TOMBSTONE};
use crate::backup::snapshot_read::{Shard, SnapshotRead, place};
use base::Bytes;
use base::codec::{Reader, Writer};
use client::Client;
use cmdline::progress::Progress;
use kit::cli::report::Failed;
use std::collections::BTreeMap;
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
    /// `None` if it has just got a base from the same snapshot.
    layer: Option<LayerWriter>,
}

/// A changed key.
struct Lookup {
    key: Bytes,
    hint: Hint,
    /// The outputs whose hulls have it.
    covering: Vec<usize>,
    /// The outputs that are asked first, and those that are asked if it is not found there.
    rounds: [Vec<usize>; 2],
    found: Option<(usize, Key)>,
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
        let layer = Some(LayerWriter::new(self.database, Vec::new(), <_>::default()));
        let (mut output, of) =
            (Output { shard, hull: None, added: None, layer }, (shard, self.database as u16));
        let Copier { snapshot, client, packs, progress, observe, .. } = self;
        snapshot.copy(client, of, &mut |key| output.push(of.1, key, packs, progress, observe))?;
        self.finish(output)
    }

    /// Adds a layer to those shards that have changed. Each comes with whether its base is new.
    pub fn copy_changes(
        &mut self,
        shards: &[(Shard, bool)],
        changed: &BTreeMap<Bytes, Hint>,
    ) -> Result<(), Failed> {
        if shards.iter().all(|(_, is_new)| *is_new) {
            return Ok(());
        }
        let mut outputs = Vec::from_iter(shards.iter().map(|it| self.output(it.0, !it.1)));
        outputs.sort_by_key(|output| output.hull.as_ref().map(|hull| hull.start().clone()));
        // While a shard is being split, the new one's keys lie between those of the old one.
        let hulls = Vec::from_iter(outputs.iter().filter_map(|output| output.hull.as_ref()));
        let overlap = hulls.windows(2).any(|pair| pair[0].end() >= pair[1].start());
        let (mut batch, mut bytes, prefix) =
            (Vec::new(), 0, place(self.database as u16, b"").len());
        for (place, hint) in changed {
            batch.extend(Lookup::plan(&outputs, overlap, place, place.slice(prefix..), *hint));
            bytes += hint.bytes + if hint.was_collection { COLLECTION_BYTES } else { 0 };
            if batch.len() >= LOOKUPS || bytes >= LOOKUP_BYTES {
                self.copy_batch(&mut outputs, std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        self.copy_batch(&mut outputs, batch)?;
        for output in outputs {
            match (&output.added, &output.layer) {
                (Some(_), _) => self.finish(output)?,
                (None, Some(_)) => {
                    let known = output.layer.map(LayerWriter::abandon).unwrap_or_default();
                    self.known.insert(self.name(output.shard), known);
                }
                (None, None) => {}
            }
        }
        Ok(())
    }

    fn copy_batch(&mut self, outputs: &mut [Output], mut batch: Vec<Lookup>) -> Result<(), Failed> {
        let bucket = self.database as u16;
        for round in 0..2 {
            let open = batch.iter().enumerate().filter(|(_, lookup)| lookup.found.is_none());
            let asks =
                open.flat_map(|(at, it)| it.rounds[round].iter().map(move |output| (at, *output)));
            for asks in Vec::from_iter(asks).chunks(LOOKUPS) {
                let keys =
                    asks.iter().map(|(at, output)| (outputs[*output].shard, &batch[*at].key));
                let answers = self.snapshot.look_up(self.client, bucket, &Vec::from_iter(keys))?;
                for ((at, output), key) in asks.iter().zip(answers) {
                    batch[*at].found = key.map(|key| (*output, key)).or(batch[*at].found.take());
                }
            }
        }
        let Copier { snapshot, client, packs, progress, observe, .. } = self;
        for Lookup { key, hint, covering, rounds, mut found } in batch {
            // A collection whose first elements are more than a node gives out looks like no key.
            for at in rounds.into_iter().flatten().filter(|_| hint.was_collection) {
                if found.is_none() {
                    let (page, _) = snapshot.page_at(client, (outputs[at].shard, bucket), &key)?;
                    let first = page.into_iter().next().filter(|first| first.key == key);
                    found = first.map(|first| (at, first));
                }
            }
            let finder = found.as_ref().map(|(at, _)| *at);
            for at in covering.into_iter().filter(|at| Some(*at) != finder) {
                let gone = Key {
                    key: key.clone(),
                    kind: TOMBSTONE,
                    ends_at_ms: None,
                    value: Bytes::new(),
                };
                outputs[at].push(bucket, gone, packs, progress, observe)?;
            }
            let Some((at, found)) = found else { continue };
            let of = (outputs[at].shard, bucket);
            let mut take = |key| outputs[at].push(bucket, key, packs, progress, observe);
            match found.kind != STRING && found.value.is_empty() {
                true => snapshot.collection(client, of, &key, &mut take)?,
                false => take(found)?,
            }
        }
        Ok(())
    }

    fn name(&self, shard: Shard) -> Name {
        Name::Keys { database: self.database, shard: number(shard) }
    }

    fn output(&mut self, shard: Shard, is_written: bool) -> Output {
        let name = self.name(shard);
        let stream = self.catalog.get(&name);
        let layer = is_written.then(|| {
            let earlier = stream.map(|it| it.segments.clone()).unwrap_or_default();
            LayerWriter::new(self.database, earlier, self.known.remove(&name).unwrap_or_default())
        });
        Output { shard, hull: stream.and_then(|stream| hull(stream)), added: None, layer }
    }

    fn finish(&mut self, output: Output) -> Result<(), Failed> {
        let Some(layer) = output.layer else { return Ok(()) };
        let (segments, known) = layer.finish(self.packs)?;
        self.known.insert(self.name(output.shard), known);
        let ends = || output.hull.iter().chain(&output.added).flat_map(|it| [it.start(), it.end()]);
        let mut note = Writer::new();
        ends().min().into_iter().chain(ends().max()).for_each(|place| note.blob(place));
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
        let Some(layer) = &mut self.layer else { return Ok(()) };
        let last = place(bucket, &key.key);
        let first = self.added.take().map_or_else(|| last.clone(), |added| added.into_inner().0);
        self.added = Some(first..=last);
        progress.add((key.kind != SLICE).into(), 0);
        observe(&key)?;
        layer.push(packs, key)
    }
}

impl Lookup {
    /// The outputs are in the order of their hulls. Returns `None` if a new base has the key.
    fn plan(
        outputs: &[Output],
        overlap: bool,
        place: &Bytes,
        key: Bytes,
        hint: Hint,
    ) -> Option<Lookup> {
        let all = || 0..outputs.len();
        let holds =
            |at: &usize| outputs[*at].hull.as_ref().is_some_and(|hull| hull.contains(place));
        let covering = Vec::from_iter(all().filter(holds));
        let is_certain = !overlap && !covering.is_empty();
        if is_certain && outputs[covering[0]].layer.is_none() {
            return None;
        }
        let is_below =
            |at: &usize| outputs[*at].hull.as_ref().is_none_or(|hull| hull.end() < place);
        let neighbor = all().rfind(is_below).unwrap_or(0);
        let first = if covering.is_empty() { vec![neighbor] } else { covering.clone() };
        let may_have =
            |at: &usize| !first.contains(at) && (!is_certain || outputs[*at].hull.is_none());
        let mut rounds = [first.clone(), all().filter(may_have).collect()];
        rounds.iter_mut().for_each(|round| round.retain(|at| outputs[*at].layer.is_some()));
        Some(Lookup { key, hint, covering, rounds, found: None })
    }
}
