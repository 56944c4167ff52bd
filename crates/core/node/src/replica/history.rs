//! The newest changes of keys, as this replica applied them, and who waits for the next.
//!
//! Every replica remembers them for itself, since all apply the same log: a watcher may come to any of
//! them, with the version at which it stopped at another.
//!
//! Large strings do not push all other changes out: their values are forgotten first. Only a watcher that
//! needs such a value must then read again, and a *brief* one, such as the archive, needs none.

use super::byte_queue::{ByteQueue, Span};
use crate::core::{Core, Origin};
use api::watch::{KeyChange, Seen, Version, Watch, Watched};
use api::{BYTES_IN_FLIGHT_MAX, Reply};
use base::{Bytes, Key, Mono, ShardId, Stamp};
use state::keyspace::guarded::Guarded;
use state::keyspace::row::{self, Kind, Row};
use state::keyspace::sharded::is_sharded;
use state::{RowKey, Space};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Bytes of keys and rows that are remembered, with [`CHANGE_BYTES`] for each change.
const HISTORY_BYTES_MAX: usize = 16 << 20;
/// The same for all shards of a node together that are of buckets with their own.
const SHARED_BYTES: usize = 64 << 20;
/// Busy shards share so many bytes more, since an even share among thousands is gone in a moment.
const LOANS_BYTES: usize = 32 << 20;
/// A shard borrows only up to this size, and only for changes that are not older than this.
const LOAN_BYTES_MAX: usize = 4 << 20;
const LOAN_LASTS: u64 = 10 * base::time::SECOND;
/// What a change takes besides its key and its row.
const CHANGE_BYTES: usize = 96;
/// A longer row is shared with the memtable instead of copied.
const COPIED_BYTES_MAX: usize = 512;
/// A string is large from so many bytes on.
const LARGE_BYTES: usize = 16 << 10;
/// Bytes that one answer tells; what is left comes with the next.
const ANSWER_BYTES_MAX: usize = BYTES_IN_FLIGHT_MAX / 16;

/// Bytes that a shard may remember, on a node with so many.
pub(super) fn share(shard: ShardId, shards: usize) -> usize {
    match crate::core::shard_ids::is_dynamic(shard) {
        true => (SHARED_BYTES / shards.max(1)).min(HISTORY_BYTES_MAX),
        false => HISTORY_BYTES_MAX,
    }
}

#[derive(Debug)]
struct Changed {
    at: Stamp,
    space: Space,
    /// The key, and behind it the row if that is copied.
    copied: Span,
    key_bytes: u32,
    content: Content,
}

#[derive(Debug)]
enum Content {
    /// The whole space was emptied, and there is no key.
    Emptied,
    Deleted,
    Copied,
    Shared(Box<SharedRow>),
}

#[derive(Debug)]
struct SharedRow {
    /// That of a large string may be forgotten.
    row: Option<Bytes>,
    /// The length of a large string.
    large_bytes: Option<u32>,
}

impl Changed {
    fn bytes(&self) -> usize {
        let shared = match &self.content {
            Content::Shared(shared) => shared.row.as_ref().map_or(0, Bytes::len),
            _ => 0,
        };
        CHANGE_BYTES + self.copied.len as usize + shared
    }
}

/// What changed lately.
#[derive(Debug, Default)]
pub(super) struct History {
    changes: VecDeque<Changed>,
    copies: ByteQueue,
    bytes: usize,
    /// How many changes have left `changes`.
    dropped: usize,
    /// The changes that still have the row of a large string, counted from the first of all.
    large: VecDeque<usize>,
    /// The bytes of these rows.
    large_bytes: usize,
    /// Changes up to here may be forgotten.
    forgotten: Stamp,
    /// Whether it had more than its share when it was last trimmed.
    is_borrowing: bool,
    watchers: Watchers,
}

impl History {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// A replica that has applied everything up to `applied` begins to remember.
    pub fn from(applied: Stamp) -> History {
        History { forgotten: applied, ..History::default() }
    }

    /// Whether it remembers the changes of the keys in this space.
    pub fn follows(space: Space) -> bool {
        is_watchable(space)
    }

    /// A command with this stamp has written or deleted a key that the history [follows](Self::follows).
    pub fn note(&mut self, at: Stamp, place: &RowKey, row: Option<&Bytes>) {
        let Some(key) = row::key_in(&place.key) else { return };
        self.watchers.wake(place.space, Some(key));
        let (content, copied) = match row {
            None => (Content::Deleted, &[][..]),
            Some(row) if row.len() <= COPIED_BYTES_MAX => (Content::Copied, &row[..]),
            Some(row) => (self.share(row), &[][..]),
        };
        let (copied, key_bytes) = (self.copies.push(key, copied), key.len() as u32);
        self.push(Changed { at, space: place.space, copied, key_bytes, content });
    }

    fn share(&mut self, row: &Bytes) -> Content {
        let mut large_bytes = None;
        if row.len() >= LARGE_BYTES
            && let Ok(Row { kind: Kind::String, value, .. }) = Row::decode(row.clone())
        {
            large_bytes = Some(value.len() as u32);
            self.large.push_back(self.dropped + self.changes.len());
            self.large_bytes += row.len();
        }
        Content::Shared(Box::new(SharedRow { row: Some(row.clone()), large_bytes }))
    }

    /// A command with this stamp has emptied a space.
    pub fn note_reset(&mut self, at: Stamp, space: Space) {
        if is_watchable(space) {
            self.watchers.wake(space, None);
            let copied = self.copies.push(&[], &[]);
            self.push(Changed { at, space, copied, key_bytes: 0, content: Content::Emptied });
        }
    }

    fn push(&mut self, changed: Changed) {
        self.bytes += changed.bytes();
        self.changes.push_back(changed);
    }

    /// The key of a change and its copied row, unless it has emptied the space.
    fn copies_of(&self, changed: &Changed) -> Option<(&[u8], &[u8])> {
        let copies = self.copies.get(changed.copied).split_at(changed.key_bytes as usize);
        (!matches!(changed.content, Content::Emptied)).then_some(copies)
    }

    /// Nothing is known any more of what happened up to here.
    pub fn forget(&mut self, until: Stamp) {
        let mut watchers = std::mem::take(&mut self.watchers);
        watchers.woken.extend(watchers.all.keys());
        *self = History { watchers, is_borrowing: self.is_borrowing, ..History::from(until) };
    }

    pub fn is_borrowing(&self) -> bool {
        self.is_borrowing
    }

    /// Forgets the oldest changes beyond its share of so many `bytes`, unless they are recent and fit
    /// into a loan. `borrowers` counts the node's shards that have one. Large strings lose their values
    /// before the other changes shrink to a quarter of the room.
    pub fn trim(&mut self, bytes: usize, now: Stamp, borrowers: &mut usize) {
        let others = borrowers.saturating_sub(self.is_borrowing.into());
        let with_loan = (bytes + LOANS_BYTES / (others + 1)).min(LOAN_BYTES_MAX);
        let recent = Stamp(now.0.saturating_sub(LOAN_LASTS));
        while self.bytes > bytes
            && (self.bytes > with_loan || self.changes.front().is_some_and(|it| it.at < recent))
        {
            let is_crowded = self.bytes - self.large_bytes <= bytes.max(with_loan) / 4;
            if let Some(at) = self.large.pop_front_if(|at| is_crowded || *at == self.dropped) {
                let Content::Shared(shared) = &mut self.changes[at - self.dropped].content else {
                    unreachable!("a large string is shared")
                };
                let freed = shared.row.take().map_or(0, |row| row.len());
                (self.bytes, self.large_bytes) = (self.bytes - freed, self.large_bytes - freed);
            } else if let Some(oldest) = self.changes.pop_front() {
                self.bytes -= oldest.bytes();
                (self.forgotten, self.dropped) = (oldest.at, self.dropped + 1);
            }
        }
        self.copies.keep_from(self.changes.front().map(|oldest| oldest.copied));
        self.is_borrowing = self.bytes > bytes;
        *borrowers = others + usize::from(self.is_borrowing);
        if self.changes.capacity() > 4 * self.changes.len().max(bytes / CHANGE_BYTES) {
            self.changes.shrink_to_fit();
        }
    }

    /// Whether a key that begins with `prefix` changed after `since`, or may have: what is forgotten is
    /// not known, as after a start.
    pub fn changed(&self, space: Space, prefix: &[u8], since: Stamp) -> bool {
        let keys = Guarded::decode(prefix);
        let from = self.changes.partition_point(|changed| changed.at <= since);
        since < self.forgotten
            || self.changes.range(from..).any(|changed| {
                changed.space == space
                    && self.copies_of(changed).is_none_or(|(key, _)| keys.contains(key))
            })
    }

    /// Answers a watcher, or lets it wait. `is_partial` says that an entry is only partly applied.
    pub fn watch(
        &mut self,
        core: &mut Core,
        origin: Origin,
        watch: Watch,
        applied: Stamp,
        is_partial: bool,
    ) {
        // A version that this replica has not reached comes from one that is ahead of it.
        let after = watch.after.as_ref().map_or(applied, |after| Stamp(after.number()));
        let seen = self.tell(&watch, after, applied);
        if !seen.changes.is_empty() || seen.read_again || watch.wait_ms == 0 {
            return core.reply(origin, Ok(Reply::Watch(Box::new(seen))));
        }
        let until = core.now.mono + Duration::from_millis(watch.wait_ms);
        let after = after.max(applied);
        self.watchers.add(Watcher { origin, watch, after, until });
        if is_partial {
            // What concerns it may be among the changes that it was not told.
            self.watchers.woken.insert(self.watchers.next);
        }
    }

    /// Tells watchers what was applied since they came, and those whose time is up that it is.
    pub fn tell_watchers(&mut self, core: &mut Core, applied: Stamp) {
        let (now, watchers) = (core.now.mono, &mut self.watchers);
        let told = std::mem::replace(&mut watchers.told, applied);
        let due = watchers.by_time.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id);
        let woken = std::mem::take(&mut watchers.woken);
        let due: Vec<u64> = due.chain(woken.iter().copied()).collect();
        for id in due {
            let Some(watcher) = self.watchers.take(id) else { continue };
            let Watcher { origin, mut watch, after, until } = watcher;
            // Nothing concerned it before it was woken, however much of that is forgotten by now.
            let after = after.max(if woken.contains(&id) { told } else { applied });
            watch.after = Some(Version::One(after.0));
            watch.wait_ms = until.since(now) / base::time::MILLISECOND;
            self.watch(core, origin, watch, applied, false);
        }
    }

    pub fn has_watchers(&self) -> bool {
        !self.watchers.all.is_empty()
    }

    /// When the next watcher's time is up.
    pub fn watches_until(&self) -> Option<Mono> {
        self.watchers.by_time.first().map(|(at, _)| *at)
    }

    /// Nobody waits for the answers to these any more.
    pub fn forget_watchers(&mut self, gone: impl Fn(Origin) -> bool) {
        let watchers = &mut self.watchers;
        if !watchers.all.is_empty() {
            let gone = watchers.all.iter().filter(|(_, watcher)| gone(watcher.origin));
            let gone: Vec<u64> = gone.map(|(id, _)| *id).collect();
            gone.into_iter().for_each(|id| drop(watchers.take(id)));
        }
    }

    /// What a watcher of `after` has to be told, everything up to `applied` being here.
    fn tell(&self, watch: &Watch, after: Stamp, applied: Stamp) -> Seen {
        let again = |version: Stamp| Seen {
            read_again: true,
            ..Seen::nothing(Version::One(version.max(after).0))
        };
        if after < self.forgotten {
            return again(applied);
        }
        let space = row::space(watch.bucket);
        let from = self.changes.partition_point(|changed| changed.at <= after);
        let (mut changes, mut bytes, mut version) = (Vec::new(), 0, applied);
        for changed in self.changes.range(from..).filter(|changed| changed.space == space) {
            // All that one command did is told together, so nothing of one that is half applied.
            if changed.at.0 > version.0 {
                break;
            }
            let Some((key, copied)) = self.copies_of(changed) else { return again(changed.at) };
            if watch.keys.has(key) {
                let (row, omitted_bytes) = match &changed.content {
                    Content::Emptied | Content::Deleted => (None, None),
                    Content::Copied => (Some(Bytes::copy_from_slice(copied)), None),
                    Content::Shared(it) if watch.is_brief && it.large_bytes.is_some() => {
                        (None, it.large_bytes)
                    }
                    Content::Shared(it) if it.row.is_none() => return again(applied),
                    Content::Shared(it) => (it.row.clone(), None),
                };
                bytes += CHANGE_BYTES + key.len() + row.as_ref().map_or(0, Bytes::len);
                let (key, version) = (Bytes::copy_from_slice(key), changed.at.0);
                changes.push(KeyChange { key, version, row, omitted_bytes });
            }
            if bytes > ANSWER_BYTES_MAX {
                version = changed.at;
            }
        }
        Seen { changes, version: Version::One(version.max(after).0), read_again: false }
    }
}

/// Only buckets can be watched, not what lies beside them; but nodes must hear of users.
fn is_watchable(space: Space) -> bool {
    row::bucket_of(space).is_some_and(|bucket| {
        bucket.is_database() || is_sharded(bucket) || bucket == state::users::BUCKET
    })
}

#[derive(Debug)]
struct Watcher {
    origin: Origin,
    watch: Watch,
    after: Stamp,
    until: Mono,
}

/// Those who wait, and by what they are found: a change looks at as many places as there are lengths of
/// prefixes, not at every watcher.
#[derive(Debug, Default)]
struct Watchers {
    next: u64,
    all: BTreeMap<u64, Watcher>,
    keys: BTreeMap<(Space, Key), BTreeSet<u64>>,
    prefixes: BTreeMap<(Space, Bytes), BTreeSet<u64>>,
    /// How many prefixes there are of each length.
    lengths: BTreeMap<usize, usize>,
    by_time: BTreeSet<(Mono, u64)>,
    woken: BTreeSet<u64>,
    /// Whoever was woken by changes up to here has been told.
    told: Stamp,
}

impl Watchers {
    fn add(&mut self, watcher: Watcher) {
        self.next += 1;
        let (id, space) = (self.next, row::space(watcher.watch.bucket));
        match &watcher.watch.keys {
            Watched::Key(key) => {
                self.keys.entry((space, key.clone())).or_default().insert(id);
            }
            Watched::Prefix(prefix) => {
                self.prefixes.entry((space, prefix.clone())).or_default().insert(id);
                *self.lengths.entry(prefix.len()).or_default() += 1;
            }
        }
        self.by_time.insert((watcher.until, id));
        self.all.insert(id, watcher);
    }

    fn take(&mut self, id: u64) -> Option<Watcher> {
        let watcher = self.all.remove(&id)?;
        let space = row::space(watcher.watch.bucket);
        let (places, at) = match &watcher.watch.keys {
            Watched::Key(key) => (&mut self.keys, (space, key.clone())),
            Watched::Prefix(prefix) => {
                if let Some(count) = self.lengths.get_mut(&prefix.len()) {
                    *count -= 1;
                    if *count == 0 {
                        self.lengths.remove(&prefix.len());
                    }
                }
                (&mut self.prefixes, (space, prefix.clone()))
            }
        };
        if let Some(ids) = places.get_mut(&at) {
            ids.remove(&id);
            if ids.is_empty() {
                places.remove(&at);
            }
        }
        self.by_time.remove(&(watcher.until, id));
        self.woken.remove(&id);
        Some(watcher)
    }

    fn wake(&mut self, space: Space, key: Option<&[u8]>) {
        if self.all.is_empty() {
            return;
        }
        let Some(key) = key.map(Key::copy_from_slice) else {
            return self.woken.extend(self.all.keys());
        };
        if let Some(ids) = self.keys.get(&(space, key.clone())) {
            self.woken.extend(ids);
        }
        for length in self.lengths.keys().take_while(|length| **length <= key.len()) {
            if let Some(ids) = self.prefixes.get(&(space, key.slice(..*length))) {
                self.woken.extend(ids);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::Change;
    use state::RowKey;
    use state::kv::Bucket;

    fn place(key: &'static str) -> RowKey {
        row::place(Bucket(0), key.as_bytes())
    }
    fn put(key: &'static str, bytes: usize) -> Change {
        Change::Put(place(key), Bytes::from(vec![b'v'; bytes]))
    }
    fn note(history: &mut History, at: Stamp, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            match change {
                Change::Put(place, row) => history.note(at, &place, Some(&row)),
                Change::Delete(place) => history.note(at, &place, None),
                Change::Reset(space) => history.note_reset(at, space),
            }
        }
    }
    fn watch(keys: Watched) -> Watch {
        Watch { bucket: Bucket(0), keys, after: None, wait_ms: 0, is_brief: false }
    }
    fn prefix(prefix: &'static str) -> Watch {
        watch(Watched::Prefix(Bytes::from_static(prefix.as_bytes())))
    }
    fn told(seen: &Seen) -> Vec<(&[u8], u64)> {
        seen.changes.iter().map(|change| (&change.key[..], change.version)).collect()
    }

    #[test]
    fn a_watcher_is_told_what_came_after_its_version_and_no_more() {
        let mut history = History::from(Stamp(10));
        note(&mut history, Stamp(11), [put("a1", 1), put("b", 1)]);
        note(&mut history, Stamp(12), [Change::Delete(place("a1"))]);
        note(&mut history, Stamp(13), [put("a2", 1)]);
        let seen = history.tell(&prefix("a"), Stamp(11), Stamp(20));
        assert_eq!(told(&seen), [(&b"a1"[..], 12), (b"a2", 13)]);
        assert_eq!((seen.version.number(), seen.read_again), (20, false));
        assert!(history.tell(&prefix("a"), Stamp(9), Stamp(20)).read_again);
        let one = watch(Watched::Key(Bytes::from_static(b"b")));
        assert_eq!(told(&history.tell(&one, Stamp(10), Stamp(20))), [(&b"b"[..], 11)]);
    }

    #[test]
    fn a_range_has_changed_if_any_key_in_it_has_or_nobody_knows() {
        let mut history = History::from(Stamp(10));
        let changed = |history: &History, prefix: &str, since| {
            history.changed(row::space(Bucket(0)), prefix.as_bytes(), Stamp(since))
        };
        note(&mut history, Stamp(11), [put("a1", 1), put("b", 1)]);
        note(&mut history, Stamp(12), [Change::Delete(place("a1"))]);
        assert!(changed(&history, "a", 11) && changed(&history, "b", 10));
        assert!(!changed(&history, "a", 12) && !changed(&history, "b", 11));
        assert!(changed(&history, "c", 9), "that is before it began to remember");
        assert!(!history.changed(row::space(Bucket(1)), b"a", Stamp(10)));
        note(&mut history, Stamp(13), [Change::Reset(row::space(Bucket(0)))]);
        assert!(changed(&history, "c", 12) && !changed(&history, "c", 13));
    }

    #[test]
    fn what_is_too_much_for_one_answer_comes_with_the_next() {
        let mut history = History::from(Stamp(0));
        for at in 1..=8 {
            note(&mut history, Stamp(at), [put("a", ANSWER_BYTES_MAX / 3), put("b", 10)]);
        }
        let (mut after, mut all) = (Stamp(0), Vec::new());
        while after < Stamp(8) {
            let seen = history.tell(&prefix(""), after, Stamp(8));
            assert!(seen.version.number() > after.0 && !seen.read_again);
            all.extend(seen.changes.iter().map(|change| (change.version, change.key.clone())));
            after = Stamp(seen.version.number());
        }
        assert_eq!(all.len(), 16);
        assert!(all.is_sorted());
    }

    #[test]
    fn large_strings_lose_their_values_before_other_changes_are_forgotten() {
        let string = |key, bytes| {
            let value = Bytes::from(vec![b'v'; bytes]);
            let row = Row { kind: Kind::String, stamp: Stamp(1), expires_at_ms: None, value };
            Change::Put(place(key), row.encode())
        };
        let mut history = History::from(Stamp(0));
        for at in 1..=9 {
            let change = if at % 3 == 0 { string("big", 3 << 20) } else { string("small", 9) };
            note(&mut history, Stamp(at), [change]);
            history.trim(4 << 20, Stamp(at), &mut 0);
        }
        assert!(history.bytes <= 4 << 20);
        assert_eq!(history.tell(&prefix("small"), Stamp(0), Stamp(9)).changes.len(), 6);
        assert!(history.tell(&prefix("big"), Stamp(0), Stamp(9)).read_again);
        assert!(history.tell(&prefix("big"), Stamp(6), Stamp(9)).changes[0].row.is_some());
        let brief = history.tell(&Watch { is_brief: true, ..prefix("big") }, Stamp(0), Stamp(9));
        let omitted = Vec::from_iter(brief.changes.iter().map(|it| it.omitted_bytes));
        assert_eq!(omitted, [Some(3 << 20); 3]);
        history.trim(0, Stamp(2 * LOAN_LASTS), &mut 0);
        assert_eq!((history.bytes, history.large_bytes, history.forgotten), (0, 0, Stamp(9)));
    }

    #[test]
    fn a_busy_shard_among_thousands_keeps_its_recent_changes_while_few_others_are_busy() {
        let (mut history, share, mut borrowers) = (History::from(Stamp(0)), 16 << 10, 0);
        (1..=1_000).for_each(|at| note(&mut history, Stamp(at), [put("a", 1 << 10)]));
        history.trim(share, Stamp(LOAN_LASTS), &mut borrowers);
        assert_eq!((history.forgotten, borrowers), (Stamp(0), 1));
        borrowers = 1_024;
        history.trim(share, Stamp(LOAN_LASTS), &mut borrowers);
        assert!(share < history.bytes && history.bytes <= share + LOANS_BYTES / 1_024);
        history.trim(share, Stamp(2 * LOAN_LASTS), &mut borrowers);
        assert!(history.bytes <= share && borrowers == 1_023);
    }

    #[test]
    fn who_comes_from_too_far_back_or_meets_an_emptied_bucket_reads_again() {
        let mut history = History::from(Stamp(0));
        for at in 1..=40 {
            note(&mut history, Stamp(at), [put("a", 1 << 20)]);
        }
        history.trim(HISTORY_BYTES_MAX, Stamp(40), &mut 0);
        assert!(history.bytes <= HISTORY_BYTES_MAX);
        assert!(history.tell(&prefix("a"), Stamp(1), Stamp(40)).read_again);
        note(&mut history, Stamp(41), [Change::Reset(row::space(Bucket(0))), put("a", 1)]);
        let seen = history.tell(&prefix("a"), Stamp(40), Stamp(41));
        assert!(seen.read_again && seen.version.number() == 41);
    }
}
