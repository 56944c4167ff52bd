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

use super::point::Cursors;
use crate::backup::keys::DATABASES;
use crate::backup::snapshot_read::place;
use crate::backup::{buckets, file::Bucket};
use base::Bytes;
use client::{Client, Command, Error, Options, Value};
use kit::cli::report::{Exit, Failed, say};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Stands for all shards of a bucket.
pub const ALL_SHARDS: u64 = u64::MAX;
/// Beyond this much memory for changed keys, the bucket with the most is copied whole.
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
/// How long a node may take to hear of all changes up to a snapshot.
const CATCH_UP_MAX: Duration = Duration::from_secs(30);
/// How long a node that is down may hold up the watches of other buckets.
const PATIENCE: Duration = Duration::from_secs(5);

/// By shard, the version up to which its changes were seen. The databases have the shard 0.
type Versions = BTreeMap<u64, u64>;

/// What has changed since some time.
#[derive(Clone, Default)]
pub struct Changes {
    /// By database or bucket, and by the places of the keys.
    pub keys: BTreeMap<u32, BTreeMap<Bytes, Hint>>,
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
    /// Empty if it has not begun.
    versions: Versions,
    has_warned: bool,
    /// When it was last polled, and the time before which it is not polled again.
    polled_at: Instant,
    rests_until: Instant,
}

/// An answer to a watch.
struct Seen {
    versions: Versions,
    changes: Vec<(Bytes, Hint)>,
    has_gap: bool,
}

impl Changes {
    pub fn is_lost(&self, database: u32, shard: u64) -> bool {
        self.lost.contains(&(database, shard)) || self.lost.contains(&(database, ALL_SHARDS))
    }

    /// Adds later changes, and returns the shards that are lost by now.
    pub fn extend(&mut self, later: Changes) -> BTreeSet<(u32, u64)> {
        let earlier = std::mem::replace(&mut self.lost, later.lost);
        later.keys.into_iter().for_each(|(database, keys)| self.add(database, keys));
        let lost = self.lost.clone();
        self.lost.extend(earlier);
        lost
    }

    /// Forgets the changed keys of a database or bucket.
    pub fn forget_keys(&mut self, database: u32) {
        let places = self.keys.remove(&database).unwrap_or_default().into_keys();
        self.bytes -= places.map(|place| KEY_BYTES + place.len()).sum::<usize>();
    }

    fn add(&mut self, database: u32, keys: impl IntoIterator<Item = (Bytes, Hint)>) {
        let known = self.keys.entry(database).or_default();
        for (place, hint) in keys {
            self.bytes += if known.contains_key(&place) { 0 } else { KEY_BYTES + place.len() };
            let all = known.entry(place).or_default();
            all.bytes = all.bytes.max(hint.bytes);
            all.was_collection |= hint.was_collection;
        }
        while self.bytes > CHANGES_BYTES_MAX
            && let Some((&largest, _)) = self.keys.iter().max_by_key(|(_, keys)| keys.len())
        {
            self.forget_keys(largest);
            self.lost.insert((largest, ALL_SHARDS));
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
            });
            self.watches.insert(database, watch);
        }
    }

    /// Asks each watch that is due, and returns the time until the next one is. One that fails is
    /// asked later.
    pub fn poll(&mut self) -> Duration {
        let (began, mut has_failed) = (Instant::now(), false);
        for watch in self.watches.values_mut().filter(|it| it.rests_until <= began) {
            let stepped = watch.step(&mut self.changes);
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
    /// Reads on to the versions that the leaders have now.
    fn catch_up(&mut self, changes: &mut Changes) -> Result<(), Failed> {
        let newest = match ask(&mut self.client, self.database, None) {
            Err(Error::Refused { message, .. }) => {
                if !std::mem::replace(&mut self.has_warned, true) {
                    let name = self.options.made.as_deref().unwrap_or_default();
                    say(&format!(
                        "warning: every point copies all of the bucket {name}: {message}"
                    ));
                }
                self.versions.clear();
                return Ok(());
            }
            newest => newest.map_err(Failed::call)?.versions,
        };
        if self.versions.is_empty() {
            self.recover(newest, changes);
            return Ok(());
        }
        let mut waits_since = Instant::now();
        loop {
            let before = self.versions.clone();
            self.step(changes).map_err(Failed::call)?;
            if self.versions.iter().all(|(shard, seen)| newest.get(shard) <= Some(seen)) {
                return Ok(());
            } else if self.versions != before {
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
        }
    }

    /// Asks once, and returns about how many bytes of the node's history the changes took.
    fn step(&mut self, changes: &mut Changes) -> Result<usize, Error> {
        if self.versions.is_empty() {
            return Ok(0);
        }
        let seen = ask(&mut self.client, self.database, Some(&self.versions))?;
        let sizes = seen.changes.iter().map(|(place, hint)| KEY_BYTES + place.len() + hint.bytes);
        // After a gap, it must not fall behind again.
        let bytes = if seen.has_gap { usize::MAX } else { sizes.sum() };
        if seen.has_gap {
            self.recover(seen.versions, changes);
        } else {
            changes.add(self.database, seen.changes);
            self.versions = seen.versions;
        }
        Ok(bytes)
    }

    /// A gap is reported for a whole bucket. This finds its shards, which go on from `newest`.
    fn recover(&mut self, newest: Versions, changes: &mut Changes) {
        let known =
            Vec::from_iter(newest.keys().copied().filter(|it| self.versions.contains_key(it)));
        let (mut sound, mut suspects) = (Versions::new(), vec![&known[..]]);
        while let Some(shards) = suspects.pop() {
            // A shard has no gap, and no change, after a version that it has not reached.
            let after =
                |shard: &u64| if shards.contains(shard) { self.versions[shard] } else { u64::MAX };
            let after = Versions::from_iter(newest.keys().map(|shard| (*shard, after(shard))));
            let mut seen = ask(&mut self.client, self.database, Some(&after)).ok();
            if shards.len() == 1 && seen.as_ref().is_none_or(|seen| seen.has_gap) {
                seen = self.ask_all_nodes(&after);
            }
            match seen.filter(|seen| !seen.has_gap) {
                Some(seen) => {
                    changes.add(self.database, seen.changes);
                    sound.extend(seen.versions.into_iter().filter(|it| shards.contains(&it.0)));
                }
                None if shards.len() > 1 => {
                    suspects.extend(shards.chunks(shards.len().div_ceil(2)))
                }
                None => {}
            }
        }
        let lost = newest.keys().filter(|shard| !sound.contains_key(shard));
        changes.lost.extend(lost.map(|shard| (self.database, *shard)));
        self.versions = newest;
        self.versions.extend(sound);
    }

    /// A node that has restarted may lack changes that the others still have.
    fn ask_all_nodes(&self, after: &Versions) -> Option<Seen> {
        let others = self.options.endpoints.iter().filter(|it| *it != self.client.endpoint());
        let ask = |endpoint: &String| {
            let options = Options { endpoints: vec![endpoint.clone()], ..self.options.clone() };
            ask(&mut Client::new(options), self.database, Some(after)).ok()
        };
        others.filter(|it| !self.options.is_silent(it)).filter_map(ask).find(|seen| !seen.has_gap)
    }
}

/// How long a watch rests after it has got so many bytes of changes in some time.
fn pause(bytes: usize, time: Duration) -> Duration {
    match bytes {
        0 => POLL_IDLE,
        _ => time.min(POLL_IDLE).mul_f64(POLL_BYTES as f64 / bytes as f64).min(POLL_BUSY),
    }
}

/// Without versions, the answer has those of the leaders.
fn ask(client: &mut Client, database: u32, after: Option<&Versions>) -> Result<Seen, Error> {
    let mut command = Command::read(["UNDERPIN.WATCH", "PREFIX", "", "BRIEF"]);
    if let Some(after) = after {
        let one = |(shard, version): (&u64, &u64)| match shard {
            0 => version.to_string(),
            _ => format!("{shard}-{version}"),
        };
        command = command.word("AFTER").word(Vec::from_iter(after.iter().map(one)).join("."));
    }
    parse(database, &client.call(&command)?).ok_or_else(|| Error::Refused {
        code: "ERR".into(),
        message: "the answer to a watch cannot be understood".into(),
    })
}

fn parse(database: u32, answer: &Value) -> Option<Seen> {
    let [versions, changes, has_gap] = answer.items()? else { return None };
    let version = |text: &str| {
        let (shard, version) = text.split_once('-').unwrap_or(("0", text));
        shard.parse().ok().zip(version.parse().ok())
    };
    let change = |change: &Value| {
        let [key, _, value, kind] = change.items()? else { return None };
        let omitted_bytes = value.integer().unwrap_or(0) as usize;
        let (bytes, kind) = (value.bytes().map_or(omitted_bytes, <[u8]>::len), kind.text()?);
        let was_collection = !matches!(kind, "string" | "none");
        let hint = Hint { bytes, was_collection };
        Some((place(database as u16, key.bytes()?), hint))
    };
    Some(Seen {
        versions: versions.text()?.split('.').map(version).collect::<Option<_>>()?,
        changes: changes.items()?.iter().map(change).collect::<Option<_>>()?,
        has_gap: has_gap.integer()? != 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_is_asked_as_often_as_its_changes_need() {
        let after = |bytes| pause(bytes, POLL_BUSY);
        assert_eq!([0, 100].map(after), [POLL_IDLE, POLL_BUSY]);
        assert_eq!(after(2 * POLL_BYTES), POLL_BUSY / 2);
        assert!(after(usize::MAX) < POLL_MIN);
    }
}
