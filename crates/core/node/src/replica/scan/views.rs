//! Views that stay open between a client's pages: a copy's of one shard, a moment's of many.
//!
//! They have names, which no two nodes and no two lives of one use for different moments. Each view keeps tables
//! on the disk that were merged since, and up to two memtables. So there are few names at a time, and one that
//! was not asked for so long that nobody can still want it is forgotten. That takes only seconds if its
//! client's connection has closed.

use super::engine_range;
use crate::core::Core;
use crate::core::descriptor::Descriptor;
use base::checksum::hash64;
use base::{Bytes, KeyRange, Mono, ShardId};
use state::Space;
use state::keyspace::row;
use state::kv::Bucket;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::engine::ViewId;

/// Names at a time.
const NAMES_MAX: usize = 4;
/// A name that was not asked for so long is forgotten.
const REST: Duration = Duration::from_secs(60);
/// A client that has lost its connection has so long to go on through another.
const RECONNECT: Duration = Duration::from_secs(5);

/// A name that nobody has used, by a number that this node has not used for one.
pub(crate) fn new_name(core: &Core, number: u64) -> u64 {
    let seed = [core.me.0, core.now.wall.0, number].map(u64::to_le_bytes).concat();
    (hash64(&seed, 0) >> 11).max(1)
}

/// A shard's rows at some moment.
#[derive(Debug)]
pub(super) struct View {
    pub id: ViewId,
    /// As it was then.
    pub descriptor: Descriptor,
    /// For some spaces: the place before which no key is read any more, or `None` if none is.
    done: BTreeMap<Space, Option<Bytes>>,
}

impl View {
    /// Whether the keys from a place on can still be read.
    pub fn has_from(&self, space: Space, place: &[u8]) -> bool {
        self.done
            .get(&space)
            .is_none_or(|until| until.as_ref().is_some_and(|until| **until <= *place))
    }

    /// Gives up the keys before a place, or all if that is empty.
    pub fn give_up(&mut self, space: Space, until: &Bytes) {
        if until.is_empty() || self.has_from(space, until) {
            self.done.insert(space, (!until.is_empty()).then(|| until.clone()));
        }
    }

    /// The engine's keys that may still be read. Keys come first in a space, and their pages behind.
    fn ranges(&self) -> Vec<KeyRange> {
        let pages = row::places(Bucket(0), &KeyRange::all()).end.unwrap_or_default();
        let left = |(space, data): (&Space, &u64)| {
            let start = self.done.get(space).map_or(Some(Bytes::new()), Clone::clone)?;
            Some(engine_range(*data, &KeyRange { start: start.min(pages.clone()), end: None }))
        };
        self.descriptor.spaces.iter().filter_map(left).collect()
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Views {
    views: BTreeMap<(u64, ShardId), View>,
    /// When each name was last asked for.
    asked: BTreeMap<u64, Mono>,
    /// When the connections closed that have last asked for some of them.
    abandoned: BTreeMap<u64, Mono>,
}

impl Views {
    pub fn are_none(&self) -> bool {
        self.views.is_empty()
    }

    /// Opens a view of what is applied now.
    pub fn open(&mut self, core: &mut Core, descriptor: &Descriptor, name: u64) {
        // One more than there may be takes the place of that which was not asked for longest: most likely
        // nobody goes on with it.
        if self.asked.len() >= NAMES_MAX
            && !self.asked.contains_key(&name)
            && let Some((idle, _)) = self.asked.iter().min_by_key(|(_, at)| **at)
        {
            self.close(core, *idle);
        }
        self.asked.insert(name, core.now.mono);
        let view = View {
            id: core.engine.open_view(),
            descriptor: descriptor.clone(),
            done: BTreeMap::new(),
        };
        if let Some(before) = self.views.insert((name, descriptor.shard), view) {
            core.engine.close_view(before.id);
        }
    }

    /// A shard's view, if it is still known.
    pub fn find(&mut self, now: Mono, name: u64, shard: ShardId) -> Option<&mut View> {
        let view = self.views.get_mut(&(name, shard))?;
        self.asked.insert(name, now);
        Some(view)
    }

    /// Somebody still wants a name: how many views have it.
    pub fn keep(&mut self, now: Mono, name: u64) -> usize {
        if let Some(asked) = self.asked.get_mut(&name) {
            *asked = now;
        }
        self.named(name).count()
    }

    fn named(&self, name: u64) -> impl Iterator<Item = ShardId> {
        self.views
            .range((name, ShardId(0))..=(name, ShardId(u64::MAX)))
            .map(|((_, shard), _)| *shard)
    }

    pub fn abandon(&mut self, now: Mono, name: u64) {
        if self.asked.contains_key(&name) {
            self.abandoned.insert(name, now);
        }
    }

    /// Nobody wants a name any more.
    pub fn close(&mut self, core: &mut Core, name: u64) {
        self.asked.remove(&name);
        self.abandoned.remove(&name);
        for shard in self.named(name).collect::<Vec<_>>() {
            if let Some(view) = self.views.remove(&(name, shard)) {
                core.engine.close_view(view.id);
            }
        }
    }

    /// Forgets those that nobody goes on with. On a full disk that is all of them: they keep tables that
    /// merging would let go.
    pub fn tend(&mut self, core: &mut Core) {
        let ends_at = |name, asked: Mono| match self.abandoned.get(name) {
            Some(closed) if asked <= *closed => *closed + RECONNECT,
            _ => asked + REST,
        };
        let over = self
            .asked
            .iter()
            .filter(|(name, at)| ends_at(*name, **at) <= core.now.mono || core.disk_full());
        let over = over.map(|(name, _)| *name);
        over.collect::<Vec<_>>().into_iter().for_each(|name| self.close(core, name));
    }

    /// The engine's keys that may still be read of each view.
    pub fn ranges(&self) -> impl Iterator<Item = (ViewId, Vec<KeyRange>)> {
        self.views.values().map(|view| (view.id, view.ranges()))
    }

    /// Where the rows are that they show.
    pub fn data_ids(&self) -> BTreeSet<u64> {
        self.views.values().flat_map(|view| view.descriptor.spaces.values().copied()).collect()
    }
}
