//! Finds the keys that have changed, by watching every database and every bucket with a leader.
//!
//! ```text
//! changes  ──────────┬──────────┬───────────┬────────────────┬──────────┬───────────┬──▶
//!                  take     snapshot 1   catch up          take     snapshot 2   catch up
//! point 1  ─────────────────────────────────┘
//! point 2            └──────────────────────────────────────────────────────────────┘
//! ```
//!
//! A snapshot does not say at which versions it lies. So the keys that change around it are looked up
//! both in it and in the next one. A shard whose history has a gap is *lost*, and is copied whole.
//! That includes every shard that has given away or received keys, since it then forgets its history.
//! It is not asked again before the next point.

use super::point::Cursors;
use crate::backup::keys::DATABASES;
use crate::backup::snapshot_read::place;
use crate::backup::{buckets, file::Bucket};
use base::Bytes;
use client::{Client, Command, Error, Options, Value};
use kit::cli::report::{Exit, Failed, say};
use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Stands for all shards of a bucket.
pub const ALL_SHARDS: u64 = u64::MAX;
/// Beyond this much memory for changed keys, the shard with the most is copied whole.
const CHANGES_BYTES_MAX: usize = 128 << 20;
/// The memory of a changed key besides its bytes.
const KEY_BYTES: usize = 96;
/// A watch is asked again when it should have about so many bytes of changes, which is far less than
/// a node keeps. So few changes cost few requests, and many are fetched without a pause.
const POLL_BYTES: usize = 128 << 10;
/// The longest pause while its keys change, and the pause otherwise.
const POLL_BUSY: Duration = Duration::from_millis(100);
const POLL_IDLE: Duration = Duration::from_millis(200);
/// The shortest pause of all watches, in which a point can take their changes.
const POLL_MIN: Duration = Duration::from_millis(2);
/// Of a bucket with more shards, only so many busy ones are asked that often. All are asked after one
/// [`POLL_IDLE`] for each such number of shards, but at least this often.
const POLL_SHARDS: usize = 256;
const POLL_ALL_MAX: Duration = Duration::from_secs(2);
/// How long a node may take to hear of all changes up to a snapshot.
const CATCH_UP_MAX: Duration = Duration::from_secs(30);
/// How long a node that is down may hold up the watches of other buckets.
const PATIENCE: Duration = Duration::from_secs(5);

/// By shard, the version up to which its changes were seen. The databases have the shard 0.
type Versions = BTreeMap<u64, u64>;

/// What has changed since some time.
#[derive(Clone, Default)]
pub struct Changes {
    /// By database or bucket and shard, and by the places of the keys.
    pub keys: BTreeMap<(u32, u64), BTreeMap<Bytes, Hint>>,
    /// Databases or buckets, each with a shard.
    pub lost: BTreeSet<(u32, u64)>,
    bytes: usize,
}

/// What the watch has said of a key's values.
#[derive(Clone, Copy, Default)]
pub struct Hint {
    /// The size of the largest string.
    pub bytes: usize,
    pub was_collection: bool,
}

pub struct Tracker {
    options: Options,
    watches: BTreeMap<u32, Watch>,
    /// Where an earlier archiver has stopped, for the buckets that are not watched yet.
    inherited: Cursors,
    changes: Changes,
}

/// The watch of one database or bucket.
struct Watch {
    database: u32,
    options: Options,
    client: Client,
    /// It lacks the shards that are lost or have not begun.
    versions: Versions,
    has_warned: bool,
    /// When it was last polled, and the time before which it is not polled again.
    polled_at: Instant,
    rests_until: Instant,
    /// When all shards are next asked, and those that are asked until then.
    all_due: Instant,
    busy: Vec<u64>,
    /// By shard, the bytes of the changes since the busy ones were chosen.
    recent: BTreeMap<u64, usize>,
}

/// By shard, its next version and the places of its changed keys. A shard with a gap is missing.
type Seen = BTreeMap<u64, (u64, Vec<(Bytes, Hint)>)>;

impl Changes {
    pub fn is_lost(&self, database: u32, shard: u64) -> bool {
        self.lost.contains(&(database, shard)) || self.lost.contains(&(database, ALL_SHARDS))
    }

    /// Adds later changes, and returns the shards that are lost by now.
    pub fn extend(&mut self, later: Changes) -> BTreeSet<(u32, u64)> {
        let earlier = std::mem::replace(&mut self.lost, later.lost);
        later.keys.into_iter().for_each(|(shard, keys)| self.add(shard, keys));
        let lost = self.lost.clone();
        self.lost.extend(earlier);
        lost
    }

    /// Forgets the changed keys of a database or bucket.
    pub fn forget_keys(&mut self, database: u32) {
        let shards = self.keys.range((database, 0)..=(database, ALL_SHARDS)).map(|it| *it.0);
        Vec::from_iter(shards).into_iter().for_each(|shard| self.forget(shard));
    }

    fn forget(&mut self, shard: (u32, u64)) {
        let places = self.keys.remove(&shard).unwrap_or_default().into_keys();
        self.bytes -= places.map(|place| KEY_BYTES + place.len()).sum::<usize>();
    }

    fn add(&mut self, shard: (u32, u64), keys: impl IntoIterator<Item = (Bytes, Hint)>) {
        let known = self.keys.entry(shard).or_default();
        for (place, hint) in keys {
            self.bytes += if known.contains_key(&place) { 0 } else { KEY_BYTES + place.len() };
            let all = known.entry(place).or_default();
            all.bytes = all.bytes.max(hint.bytes);
            all.was_collection |= hint.was_collection;
        }
        while self.bytes > CHANGES_BYTES_MAX
            && let Some((&largest, _)) = self.keys.iter().max_by_key(|(_, keys)| keys.len())
        {
            self.forget(largest);
            self.lost.insert(largest);
        }
    }
}

impl Tracker {
    pub fn new(options: &Options, inherited: Cursors) -> Tracker {
        let options = Options { timeout: PATIENCE, ..options.clone() };
        Tracker { options, watches: BTreeMap::new(), inherited, changes: Changes::default() }
    }

    /// Watches the databases and these buckets from now on.
    pub fn follow(&mut self, all: &[Bucket]) {
        let databases = (0..DATABASES)
            .map(|bucket| (bucket.into(), Options { bucket, ..self.options.clone() }));
        let sharded = all.iter().filter(|bucket| !buckets::is_leaderless(bucket));
        let sharded =
            sharded.map(|bucket| (bucket.number, buckets::selected(&self.options, bucket)));
        let mut known = std::mem::take(&mut self.watches);
        for (database, options) in databases.chain(sharded) {
            let watch = known.remove(&database).unwrap_or_else(|| Watch {
                database,
                client: Client::new(options.clone()),
                options,
                versions: self.inherited.remove(&database).unwrap_or_default(),
                has_warned: false,
                polled_at: Instant::now(),
                rests_until: Instant::now(),
                all_due: Instant::now(),
                busy: Vec::new(),
                recent: BTreeMap::new(),
            });
            self.watches.insert(database, watch);
        }
    }

    /// Asks each watch that is due, and returns the time until the next one is. One that fails is
    /// asked later.
    pub fn poll(&mut self) -> Duration {
        let (began, mut has_failed) = (Instant::now(), false);
        for watch in self.watches.values_mut().filter(|it| it.rests_until <= began) {
            let stepped = watch.poll(&mut self.changes);
            has_failed |= stepped.is_err();
            let since = began - std::mem::replace(&mut watch.polled_at, began);
            watch.rests_until = Instant::now() + pause(stepped.unwrap_or(0), since);
        }
        if has_failed && let Ok(all) = buckets::all(&mut Client::new(self.options.clone())) {
            let is_dropped = |watch: &Watch| {
                let name = watch.options.made.as_ref().filter(|name| !name.starts_with('_'));
                name.is_some() && all.iter().all(|bucket| bucket.number != watch.database)
            };
            self.watches.retain(|_, watch| !is_dropped(watch));
        }
        let next = self.watches.values().map(|watch| watch.rests_until).min();
        let rest = next.map_or(POLL_IDLE, |next| next.saturating_duration_since(Instant::now()));
        rest.max(POLL_MIN)
    }

    /// Takes all changes up to now, with the versions at which the next ones begin.
    pub fn take(&mut self) -> Result<(Changes, Cursors), Failed> {
        self.catch_up()?;
        let cursors = self.watches.iter().map(|(database, it)| (*database, it.versions.clone()));
        Ok((std::mem::take(&mut self.changes), cursors.collect()))
    }

    /// Returns the changes since they were last taken, up to a snapshot that has these shards.
    pub fn peek(&mut self, shards: impl Iterator<Item = (u32, u64)>) -> Result<Changes, Failed> {
        self.catch_up()?;
        let is_watched = |(database, shard): &(u32, u64)| {
            self.watches.get(database).is_some_and(|watch| watch.versions.contains_key(shard))
        };
        self.changes.lost.extend(shards.filter(|shard| !is_watched(shard)));
        Ok(self.changes.clone())
    }

    fn catch_up(&mut self) -> Result<(), Failed> {
        self.watches.values_mut().try_for_each(|watch| watch.catch_up(&mut self.changes))
    }
}

impl Watch {
    /// Reads on to the versions that the leaders have now. The lost shards begin again there.
    fn catch_up(&mut self, changes: &mut Changes) -> Result<(), Failed> {
        let newest = match ask(&mut self.client, self.database, None) {
            Err(Error::Refused { message, .. }) => {
                if !std::mem::replace(&mut self.has_warned, true) {
                    let name = self.options.made.as_deref().unwrap_or_default();
                    say(&format!(
                        "warning: every point copies all of the bucket {name}, whose changes the \
                         node does not tell ({message}); upgrade the nodes before the archiver"
                    ));
                }
                self.versions.clear();
                return Ok(());
            }
            newest => newest.map_err(Failed::call)?,
        };
        self.versions.retain(|shard, _| newest.contains_key(shard));
        let (mut waits_since, mut before) = (Instant::now(), Versions::new());
        loop {
            let mut behind = self.versions.clone();
            behind.retain(|shard, seen| *seen < newest[shard].0);
            if behind.is_empty() {
                break;
            } else if behind != before {
                waits_since = Instant::now();
            } else if waits_since.elapsed() > CATCH_UP_MAX {
                let what = format!("the node at {} is far behind", self.client.endpoint());
                let mut options = self.options.clone();
                options.endpoints.rotate_left(1);
                (self.client, self.options) = (Client::new(options.clone()), options);
                return Err(Failed::new(Exit::Unavailable, what));
            } else {
                std::thread::sleep(Duration::from_millis(10));
            }
            self.step(&behind, changes).map_err(Failed::call)?;
            before = behind;
        }
        for (shard, (version, _)) in newest {
            if let Entry::Vacant(unwatched) = self.versions.entry(shard) {
                unwatched.insert(version);
                changes.lost.insert((self.database, shard));
            }
        }
        Ok(())
    }

    /// Asks the shards that are due, and returns about how many bytes of the nodes' history the
    /// changes took.
    fn poll(&mut self, changes: &mut Changes) -> Result<usize, Error> {
        let rounds = self.versions.len().div_ceil(POLL_SHARDS) as u32;
        if rounds > 1 && Instant::now() < self.all_due {
            let busy = self.busy.iter().filter_map(|it| Some((*it, *self.versions.get(it)?)));
            return self.step(&busy.collect(), changes);
        }
        let bytes = self.step(&self.versions.clone(), changes)?;
        let mut recent = Vec::from_iter(std::mem::take(&mut self.recent));
        recent.sort_by_key(|(_, bytes)| Reverse(*bytes));
        self.busy = recent.into_iter().take(POLL_SHARDS).map(|(shard, _)| shard).collect();
        self.all_due = Instant::now() + (POLL_IDLE * rounds).min(POLL_ALL_MAX);
        Ok(bytes)
    }

    /// Asks these shards once.
    fn step(&mut self, after: &Versions, changes: &mut Changes) -> Result<usize, Error> {
        if after.is_empty() {
            return Ok(0);
        }
        let mut seen = ask(&mut self.client, self.database, Some(after))?;
        if seen.is_empty() && is_database(self.database) {
            seen = self.ask_all_nodes(after).unwrap_or_default();
        }
        let mut all_bytes = 0;
        for shard in after.keys().copied() {
            let Some((version, keys)) = seen.remove(&shard) else {
                self.versions.remove(&shard);
                changes.lost.insert((self.database, shard));
                continue;
            };
            self.versions.insert(shard, version);
            if !keys.is_empty() {
                let sizes = keys.iter().map(|(place, hint)| KEY_BYTES + place.len() + hint.bytes);
                let bytes: usize = sizes.sum();
                all_bytes += bytes;
                *self.recent.entry(shard).or_default() += bytes;
                changes.add((self.database, shard), keys);
            }
        }
        Ok(all_bytes)
    }

    /// Each node tells the databases' changes from its own replica, and one that has restarted may
    /// lack some that the others still have.
    fn ask_all_nodes(&self, after: &Versions) -> Option<Seen> {
        let others = self.options.endpoints.iter().filter(|it| *it != self.client.endpoint());
        let ask = |endpoint: &String| {
            let options = Options { endpoints: vec![endpoint.clone()], ..self.options.clone() };
            ask(&mut Client::new(options), self.database, Some(after)).ok()
        };
        others
            .filter(|it| !self.options.is_silent(it))
            .filter_map(ask)
            .find(|seen| !seen.is_empty())
    }
}

/// How long a watch rests after it has got so many bytes of changes in some time.
fn pause(bytes: usize, time: Duration) -> Duration {
    match bytes {
        0 => POLL_IDLE,
        _ => time.min(POLL_IDLE).mul_f64(POLL_BYTES as f64 / bytes as f64).min(POLL_BUSY),
    }
}

fn is_database(number: u32) -> bool {
    number < u32::from(DATABASES)
}

/// Without versions, the answer has those of the leaders.
fn ask(client: &mut Client, database: u32, after: Option<&Versions>) -> Result<Seen, Error> {
    let seen = if is_database(database) {
        let command = Command::read(["UNDERPIN.WATCH", "PREFIX", "", "BRIEF"]);
        let after = after.into_iter().flat_map(Versions::values);
        let command = after.fold(command, |it, after| it.word("AFTER").word(after.to_string()));
        parse_watch(database, &client.call(&command)?)
    } else {
        let one = |(shard, version): (&u64, &u64)| format!("{shard}-{version}");
        let after = after.map(|after| Vec::from_iter(after.iter().map(one)).join("."));
        let command = Command::read(["UNDERPIN.MOMENT", "CHANGES"]);
        parse_changes(database, &client.call(&after.into_iter().fold(command, Command::word))?)
    };
    seen.ok_or_else(|| Error::Refused {
        code: "ERR".into(),
        message: "the answer to a watch cannot be understood".into(),
    })
}

fn parse_watch(database: u32, answer: &Value) -> Option<Seen> {
    let [version, changes, has_gap] = answer.items()? else { return None };
    let change = |change: &Value| {
        let [key, _, value, kind] = change.items()? else { return None };
        let omitted_bytes = value.integer().unwrap_or(0) as usize;
        let (bytes, kind) = (value.bytes().map_or(omitted_bytes, <[u8]>::len), kind.text()?);
        let was_collection = !matches!(kind, "string" | "none");
        Some((place(database as u16, key.bytes()?), Hint { bytes, was_collection }))
    };
    let changes = changes.items()?.iter().map(change).collect::<Option<_>>()?;
    let seen = (0, (version.text()?.parse().ok()?, changes));
    Some((has_gap.integer()? == 0).then_some(seen).into_iter().collect())
}

fn parse_changes(bucket: u32, answer: &Value) -> Option<Seen> {
    let change = |[key, size]: &[Value; 2]| {
        let (bytes, was_collection) = (size.integer().unwrap_or(0) as usize, *size == Value::Null);
        Some((place(bucket as u16, key.bytes()?), Hint { bytes, was_collection }))
    };
    let shard = |[shard, version, changes]: &[Value; 3]| {
        let changes = changes.items()?.as_chunks::<2>().0.iter().map(change);
        let seen = (version.text()?.parse().ok()?, changes.collect::<Option<_>>()?);
        Some((shard.integer()? as u64, seen))
    };
    answer.items()?.as_chunks::<3>().0.iter().map(shard).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_is_asked_as_often_as_its_changes_need() {
        let after = |bytes| pause(bytes, POLL_BUSY);
        assert_eq!([0, 100].map(after), [POLL_IDLE, POLL_BUSY]);
        assert_eq!(after(2 * POLL_BYTES), POLL_BUSY / 2);
    }

    #[test]
    fn too_many_changed_keys_cost_only_the_shard_that_has_most() {
        let key = |n: usize| (Bytes::from(n.to_string().repeat(1 << 18)), Hint::default());
        let mut changes = Changes::default();
        changes.add((20, 1), [key(0)]);
        changes.add((20, 2), (100..300).map(key));
        assert_eq!(Vec::from_iter(changes.keys.keys()), [&(20, 1)]);
        assert!(changes.is_lost(20, 2) && !changes.is_lost(20, 1));
    }
}
