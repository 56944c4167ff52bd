//! One cache in one shard: when its hand moves, and which keys of a slice are evicted.

use super::recency::Recency;
use super::sizes::Sizes;
use super::slice::{SLICE_BYTES, Sample, Slice};
use super::values::Values;
use base::{Bytes, KeyRange, Stamp};
use state::keyspace::cache::{CacheLimit, Policy};
use state::keyspace::row::{self, ValueId};
use state::kv::Bucket;
use std::collections::BTreeMap;
use storage::engine::Lookup;

/// The hand goes round so many times while the limit's worth of bytes is written.
const PASSES: u64 = 8;
/// At most one in so many candidates of a slice is evicted, so that the recently used ones stay.
const CANDIDATES_PER_VICTIM: usize = 4;
/// A victim that has not been deleted after this long counts as part of the cache again.
const VICTIM_MS_MAX: u64 = 5_000;
/// The table of access times has an entry for so many bytes of the limit, and a bounded size.
const BYTES_PER_ENTRY: u64 = 128;
const ENTRIES_MAX: u64 = 4 << 20;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Cache {
    limit: CacheLimit,
    pub recency: Recency,
    sizes: Sizes,
    values: Values,
    /// Where the next slice begins.
    hand: Bytes,
    /// The number of the slice that began last.
    slice: u64,
    /// While that slice is being read: how rows have changed in size since it began.
    reading: Option<BTreeMap<Bytes, i64>>,
    /// Whether the hand has been all the way round.
    is_measured: bool,
    /// Bytes that the hand has to pass for the writes so far.
    debt: u64,
    /// How often the hand has reached the end since the last change, and since it last met a candidate.
    quiet_passes: u8,
    barren_passes: u8,
    /// The keys that are about to be evicted, each with its bytes and the time of the choice.
    victims: BTreeMap<Bytes, (u64, Stamp)>,
    victim_bytes: u64,
    /// The mean size of the pages that the hand met last.
    page_bytes: u64,
}

impl Cache {
    /// A cache that has `limit` in this shard, and `whole_bytes` in all shards together.
    pub fn new(limit: CacheLimit, whole_bytes: u64) -> Cache {
        Cache {
            limit,
            recency: Recency::new(entries(limit, whole_bytes)),
            sizes: Sizes::new(),
            values: Values::new(whole_bytes),
            hand: Bytes::new(),
            slice: 0,
            reading: None,
            is_measured: false,
            debt: 0,
            quiet_passes: 0,
            barren_passes: 0,
            victims: BTreeMap::new(),
            victim_bytes: 0,
            page_bytes: 1_000,
        }
    }

    /// Begins to measure again if the limit has changed, since a split may have taken keys away too.
    pub fn set_limit(&mut self, limit: CacheLimit, whole_bytes: u64) {
        if limit != self.limit {
            let former = std::mem::replace(self, Cache::new(limit, whole_bytes));
            self.recency.take_over(&former.recency);
        }
    }

    /// Its size without what is being deleted.
    pub fn used_bytes(&self) -> u64 {
        self.sizes.total().saturating_sub(self.victim_bytes)
    }

    pub fn is_full(&self) -> bool {
        self.excess() > 0 && !self.may_have_candidates()
    }

    pub fn is_behind(&self) -> bool {
        self.debt > (self.limit.bytes / 2).max(SLICE_BYTES)
    }

    pub fn is_victim(&self, place: &Bytes) -> bool {
        self.victims.contains_key(place)
    }

    fn excess(&self) -> u64 {
        self.used_bytes().saturating_sub(self.limit.bytes)
    }

    /// The hand has seen every row once it has reached the end twice.
    fn may_have_candidates(&self) -> bool {
        self.limit.policy != Policy::NoEviction && self.barren_passes < 2
    }

    /// Follows a change of the row at `place`. Returns whether that is the eviction of a key.
    pub fn note(&mut self, place: &Bytes, old: Lookup, new: Option<&Bytes>) -> bool {
        let value = row::value_of_page(place);
        if value.is_some_and(|id| self.values.is_released(id)) {
            return false;
        }
        let size = |row: &Bytes| (place.len() + row.len()) as u64;
        let new_bytes = new.map_or(0, size);
        let old_bytes = match &old {
            Lookup::Found(row) => size(row),
            Lookup::Absent => 0,
            Lookup::Unknown if new.is_none() && value.is_some() => self.page_bytes,
            Lookup::Unknown => new_bytes,
        };
        let growth = new_bytes as i64 - old_bytes as i64;
        self.sizes.add(place, growth);
        if let Some(id) = value {
            self.values.add(id, growth);
        }
        if let Some(changed) = &mut self.reading {
            *changed.entry(place.clone()).or_default() += growth;
        }
        self.quiet_passes = 0;
        self.debt += new_bytes * self.pace();
        let Some((bytes, _)) = self.victims.remove(place) else { return false };
        self.victim_bytes -= bytes;
        new.is_none()
    }

    /// A large value has been deleted, and its pages are left to the sweep.
    pub fn release(&mut self, bucket: Bucket, id: ValueId) {
        let bytes = self.values.release(id, self.slice);
        self.sizes.remove(&row::pages(bucket, id).0, bytes);
        self.quiet_passes = 0;
    }

    /// How many bytes the hand must pass for one that is written.
    fn pace(&self) -> u64 {
        match self.is_measured {
            true => (PASSES * self.sizes.total()).div_ceil(self.limit.bytes).clamp(1, PASSES),
            false => PASSES,
        }
    }

    /// Gives up on deletions that have not happened, for example of keys that a transaction held.
    pub fn spare_overdue(&mut self, now: Stamp) {
        let is_recent = |since: Stamp| now.millis() < since.millis() + VICTIM_MS_MAX;
        self.victims.retain(|_, (_, since)| is_recent(*since));
        self.victim_bytes = self.victims.values().map(|(bytes, _)| bytes).sum();
    }

    /// Whether the hand should move now. What is not urgent waits for the node's next round.
    pub fn wants_slice(&self, is_round: bool, may_evict: bool) -> bool {
        let step = (self.limit.bytes / PASSES).clamp(1, SLICE_BYTES);
        let is_urgent = !self.is_measured
            || self.debt >= (step * self.pace()).min(SLICE_BYTES)
            || may_evict && self.may_have_candidates() && self.excess() > step / 16;
        let has_news = self.quiet_passes < 2 || self.excess() > 0 && self.may_have_candidates();
        self.reading.is_none() && (is_urgent || is_round && (self.debt > 0 || has_news))
    }

    /// The rows with which the slice of this number begins.
    pub fn begin_slice(&mut self, number: u64) -> KeyRange {
        (self.slice, self.reading) = (number, Some(BTreeMap::new()));
        KeyRange { start: self.hand.clone(), end: None }
    }

    /// Takes a slice that has been read, and returns its victims.
    pub fn found(&mut self, mut slice: Slice, now: Stamp, may_evict: bool) -> Vec<Sample> {
        let Some(changed) = self.reading.take_if(|_| self.slice == slice.number) else {
            return Vec::new();
        };
        let range = KeyRange { start: std::mem::take(&mut self.hand), end: slice.end.clone() };
        self.measure(&mut slice, &range, &changed);
        let is_whole = range.start.is_empty() && range.end.is_none();
        self.debt = if is_whole { 0 } else { self.debt.saturating_sub(slice.bytes) };
        let ranked = slice.keys.into_iter().filter_map(|key| Some((self.rank(&key, now)?, key)));
        let mut candidates = Vec::from_iter(ranked);
        // A key that has just been written, or is about to be deleted, shows that there will be room.
        if !candidates.is_empty() {
            self.barren_passes = 0;
        }
        match range.end {
            Some(end) => self.hand = end,
            None => {
                self.is_measured = true;
                self.quiet_passes = self.quiet_passes.saturating_add(1);
                self.barren_passes = self.barren_passes.saturating_add(1);
            }
        }
        candidates.retain(|(_, key)| {
            may_evict && !changed.contains_key(&key.place) && !self.is_victim(&key.place)
        });
        self.choose(candidates, now)
    }

    /// Corrects the sizes by a slice, and by what has changed while it was read.
    fn measure(&mut self, slice: &mut Slice, range: &KeyRange, changed: &BTreeMap<Bytes, i64>) {
        let mut values = std::mem::take(&mut slice.values);
        let mut key_bytes = (slice.bytes - slice.page_bytes) as i64;
        for (place, growth) in changed.iter().filter(|(place, _)| range.contains(place)) {
            match row::value_of_page(place) {
                Some(id) => *values.entry(id).or_default() += growth,
                None => key_bytes += growth,
            }
        }
        let bytes = key_bytes + self.values.measured(slice.number, range, values);
        self.sizes.measured(&range.start, range.end.as_ref(), bytes.max(0) as u64);
        self.page_bytes = slice.page_bytes.checked_div(slice.pages).unwrap_or(self.page_bytes);
    }

    /// The lower a key's rank is, the sooner it is evicted. It has none if the policy spares it, or if it
    /// has expired and is about to be deleted anyway.
    fn rank(&self, key: &Sample, now: Stamp) -> Option<u64> {
        if key.expires_at_ms.is_some_and(|end| end <= now.millis()) {
            return None;
        }
        let used_ms =
            || Some(self.recency.used_ms(row::key_in(&key.place)?).max(key.version.millis()));
        match self.limit.policy {
            Policy::NoEviction => None,
            Policy::AllKeysLru => used_ms(),
            Policy::VolatileLru => key.expires_at_ms.and(used_ms()),
            Policy::VolatileTtl => key.expires_at_ms,
        }
    }

    fn choose(&mut self, mut candidates: Vec<(u64, Sample)>, now: Stamp) -> Vec<Sample> {
        let mut chosen = Vec::new();
        if self.excess() == 0 {
            return chosen;
        }
        candidates.sort_unstable_by_key(|(rank, key)| (*rank, key.version));
        candidates.truncate(candidates.len().div_ceil(CANDIDATES_PER_VICTIM));
        for (_, key) in candidates {
            if self.excess() == 0 {
                break;
            }
            let bytes = key.bytes + key.value.map_or(0, |id| self.values.bytes_of(id));
            self.victims.insert(key.place.clone(), (bytes, now));
            self.victim_bytes += bytes;
            chosen.push(key);
        }
        chosen
    }
}

/// A shard's part of the entries for access times.
fn entries(limit: CacheLimit, whole_bytes: u64) -> usize {
    let bytes_per_entry = BYTES_PER_ENTRY.max(whole_bytes / ENTRIES_MAX);
    if limit.policy == Policy::NoEviction { 0 } else { (limit.bytes / bytes_per_entry) as usize }
}
