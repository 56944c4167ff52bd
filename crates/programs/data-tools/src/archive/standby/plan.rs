//! The steps that take a standby from one point to the next. Each can be repeated.

use crate::archive::catalog::{Catalog, Extent, Name, PROVISIONAL, Segment, Stream};
use crate::backup::Hooks;
use base::Bytes;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Deletes the keys that a shard has lost. These steps come first, since a key may have moved.
    Delete(Layers<'a>),
    /// Stores those that it has gained, or that have changed.
    Store(Layers<'a>),
    /// Replaces blocks of a leaderless bucket.
    Leaderless { database: u32, removed: Vec<Extent>, added: Vec<Extent> },
    /// Removes units of a service's series.
    Remove { kind: u8, units: Vec<Bytes> },
    /// Appends settled blocks to a series, or without any passes on its note.
    Append { kind: u8, series: &'a Bytes, note: &'a Bytes, segments: &'a [Segment] },
}

/// The two states of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layers<'a> {
    pub database: u32,
    pub old: &'a [Segment],
    pub new: &'a [Segment],
}

/// `old` must be empty, or the catalog of the point before `new`.
pub fn steps<'a>(hooks: &Hooks, old: &'a Catalog, new: &'a Catalog) -> Vec<Step<'a>> {
    let removed = old.keys().filter(|name| !new.contains_key(name));
    let changed = new.iter().filter(|(name, stream)| old.get(name) != Some(stream));
    let (mut shards, mut blocks) = (Vec::new(), BTreeMap::<u32, [Vec<Extent>; 2]>::new());
    let (mut series, mut units) = (BTreeSet::new(), BTreeMap::<u8, BTreeSet<Bytes>>::new());
    for name in removed.chain(changed.map(|(name, _)| name)) {
        let (before, after) = (old.get(name), new.get(name));
        match name {
            &Name::Keys { database, .. } => {
                let [old, new] = [before, after].map(|it| it.map_or(&[][..], |it| &it.segments));
                shards.push(Layers { database, old, new });
            }
            // Its name is its content's digest.
            Name::Leaderless { .. } if before.is_some() && after.is_some() => {}
            Name::Leaderless { database, .. } => {
                let extents = before.or(after).into_iter().flat_map(|it| it.extents());
                blocks.entry(*database).or_default()[usize::from(after.is_some())].extend(extents);
            }
            Name::Series { kind, name: own } => {
                let Some(follower) = hooks.backup(*kind).map(|it| it.follower) else { continue };
                let goes_on = |before: &Stream| {
                    after.is_some_and(|it| continues(before, it, follower.start(&it.note)))
                };
                if before.is_none_or(|before| goes_on(before)) {
                    series.insert(name);
                } else {
                    units.entry(*kind).or_default().insert(own.slice_ref(follower.unit(own)));
                }
            }
            Name::Part { .. } => {}
        }
    }
    let is_removed = |kind: &u8, series: &[u8]| {
        let backup = hooks.backup(*kind).zip(units.get(kind));
        backup.is_some_and(|(backup, units)| units.contains(backup.follower.unit(series)))
    };
    let append = |(name, stream): (&'a Name, &'a std::sync::Arc<Stream>)| {
        let Name::Series { kind, name: own } = name else { return None };
        let before = match is_removed(kind, own) {
            true => None,
            false => old.get(*series.get(name)?),
        };
        let (all, stored) = (settled(stream), before.and_then(|it| end(it)));
        let segments = &all[all.partition_point(|it| Some(it.end) <= stored)..];
        let is_new = !segments.is_empty() || before.is_none_or(|it| it.note != stream.note);
        is_new.then_some(Step::Append { kind: *kind, series: own, note: &stream.note, segments })
    };
    let appends = Vec::from_iter(new.iter().filter_map(append));
    let deletes = shards.iter().filter(|it| !it.old.is_empty()).map(|it| Step::Delete(*it));
    let stores = shards.iter().filter(|it| !it.new.is_empty()).map(|it| Step::Store(*it));
    let replace =
        |(database, [removed, added]): (u32, [_; 2])| Step::Leaderless { database, removed, added };
    let remove = |(kind, units)| Step::Remove { kind, units: Vec::from_iter(units) };
    let keys = deletes.chain(stores).chain(blocks.into_iter().map(replace));
    keys.chain(units.into_iter().map(remove)).chain(appends).collect()
}

/// The segments that the next point keeps.
pub fn settled(stream: &Stream) -> &[Segment] {
    &stream.segments[..stream.segments.partition_point(|it| it.end != PROVISIONAL)]
}

fn end(stream: &Stream) -> Option<u64> {
    settled(stream).last().map(|it| it.end)
}

/// Whether a series has only grown and expired. Otherwise it was written again, as a compacted partition
/// is from time to time, and what the standby has of it may be wrong.
fn continues(old: &Stream, new: &Stream, start: u64) -> bool {
    let Some(first) = settled(old).iter().find(|it| it.end > start) else {
        return end(old) <= end(new).max(Some(start));
    };
    let successor = settled(new).iter().find(|it| it.end >= first.end);
    successor.is_some_and(|it| it == first || it.level > first.level)
}
