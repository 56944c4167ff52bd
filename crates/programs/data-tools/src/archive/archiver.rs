//! Makes the next point.
//!
//! The next catalog grows as a draft. If an attempt fails, the draft stays with what is finished, and
//! the other changes stay too. So each attempt has less to do, however long the first one took.

use super::catalog::{self, Catalog, Name, PROVISIONAL, Segment, Stream};
use super::collections::{Collections, Known};
use super::frames::is_damage;
use super::layers;
use super::packs::{Class, Packs};
use super::point::{Cursors, Point};
use super::series::{self, SeriesWriter};
use super::shards::{self, Copier};
use super::store::{Archive, State};
use super::tracker::{ALL_SHARDS, Changes, Tracker};
use crate::backup::cut::Cut;
use crate::backup::file::{Bucket, Key, Part, TOMBSTONE};
use crate::backup::mirror::Mirror;
use crate::backup::snapshot_read::Shard;
use crate::backup::{Hooks, buckets, hooks, keys, now_ms};
use base::Bytes;
use base::checksum::hash64;
use client::{Client, Options};
use cmdline::progress::Progress;
use kit::backup::Rows;
use kit::cli::report::{Exit, Failed, say};
use kit::handle::locked;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// So many segments of one level are merged into one.
const FAN_IN: usize = 8;
/// Larger segments of a series stay as they are.
const JOINED_BYTES_MAX: u64 = 1 << 20;
/// How many points follow a checkpoint, at least and at most.
const CHAIN: (u64, u64) = (16, 500);
/// An idle cluster gets a point this often, which keeps the saved versions of its watches fresh.
const IDLE_MS: u64 = 3_600_000;
/// The keys in a block of a leaderless bucket, on average.
const LEADERLESS_KEYS: u64 = 512;
/// A leaderless bucket that takes longer to read rests for a multiple of that time.
const QUICK: Duration = Duration::from_secs(2);
const REST_FACTOR: u32 = 10;

/// What stays the same from one point to the next.
pub struct Settings<'a> {
    pub archive: &'a Archive,
    pub options: Options,
    pub hooks: &'a Hooks,
    pub cluster: String,
    pub with_users: bool,
    pub every: Duration,
    pub keep: Option<Duration>,
    pub is_stopped: &'a AtomicBool,
}

pub struct Archiver<'a> {
    settings: &'a Settings<'a>,
    /// The last point. Its id is 0 if the next one must not build on it.
    pub head: State,
    pub tracker: Arc<Mutex<Tracker>>,
    pub tree: Option<Mirror>,
    draft: Catalog,
    packs: Packs<'a>,
    known: Known,
    /// Those that the draft may lack.
    changes: Changes,
    /// The lost shards that have a base in the draft, and were not lost again.
    based: BTreeSet<(u32, u64)>,
    /// The slow leaderless buckets, each with when it was last read, and until when it rests.
    resting: BTreeMap<u32, (u64, Instant)>,
}

/// A point that is ready to be published.
pub struct Prepared {
    /// `None` if nothing has changed.
    pub point: Option<Point>,
    /// The archive has, or will have, all that was acknowledged before this time.
    pub began_ms: u64,
    /// The same for what was not read again.
    pub oldest_ms: u64,
    pub pause_ms: u64,
    /// How many shards were copied whole.
    pub bases: usize,
}

/// What has become of the rows of a service's index.
enum Listing {
    /// The service has seen all.
    Whole,
    /// It has seen those that have changed, except for these, which are deleted.
    Changed(Vec<Bytes>),
}

impl<'a> Archiver<'a> {
    pub fn new(settings: &'a Settings<'a>, head: State, tree: Option<Mirror>) -> Archiver<'a> {
        let tracker = Tracker::new(&settings.options, head.point.cursors.clone());
        Archiver {
            settings,
            tracker: Arc::new(Mutex::new(tracker)),
            tree,
            draft: head.catalog.clone(),
            packs: Packs::new(settings.archive, head.point.number + 1, settings.is_stopped),
            head,
            known: Known::new(),
            changes: Changes::default(),
            based: BTreeSet::new(),
            resting: BTreeMap::new(),
        }
    }

    /// Takes a cut, and writes its packs. If it `is_needed`, there is a point even without changes.
    pub fn prepare(&mut self, is_needed: bool) -> Result<Prepared, Failed> {
        let Settings { options, hooks, with_users, .. } = self.settings;
        let list = || {
            let mut all = buckets::with_system(&mut Client::new(options.clone()))?;
            all.retain(|bucket| !hooks.leaves_out(&bucket.name));
            Ok::<_, Failed>(all)
        };
        locked(&self.tracker).follow(&list()?);
        // While the location refuses packs, the cluster is left alone.
        self.packs.flush()?;
        self.merge_segments()?;
        let began_ms = now_ms();
        // They come before the snapshot, so that the point has nothing that began after its time.
        for bucket in list()?.iter().filter(|bucket| buckets::is_leaderless(bucket)) {
            self.copy_leaderless(bucket)?;
        }
        let (earlier, cursors) = locked(&self.tracker).take()?;
        self.note(earlier);
        let mut cut = Cut::open(options, hooks, self.tree.as_mut())?;
        cut.complete((options, hooks), self.tree.as_mut(), *with_users)?;
        cut.began_ms = began_ms;
        self.tree.iter_mut().for_each(Mirror::rest);
        let mut shards = BTreeMap::<u32, Vec<Shard>>::new();
        for (shard, database) in keys::shards(&cut.snapshot, &cut.buckets) {
            shards.entry(database.into()).or_default().push(shard);
        }
        let numbers =
            shards.iter().flat_map(|(at, all)| all.iter().map(|it| (*at, shards::number(*it))));
        let numbers = BTreeSet::from_iter(numbers);
        let recent = locked(&self.tracker).peek(numbers.iter().copied())?;
        self.note(recent);
        self.draft.retain(|name, _| match name {
            Name::Keys { database, shard } => numbers.contains(&(*database, *shard)),
            Name::Leaderless { database, .. } => {
                cut.buckets.iter().any(|it| it.number == *database)
            }
            Name::Series { kind, .. } => hooks.wanted().any(|backup| backup.block_kind == *kind),
            Name::Part { .. } => true,
        });
        self.known.retain(|name, _| self.draft.contains_key(name));
        let mut progress = Progress::new("saved", None);
        let copied = self.copy(&mut cut, &shards, &mut progress);
        progress.clear();
        copied?;
        let (older, pause_ms, bases) = (self.older(&cut), cut.pause_ms, self.based.len());
        let oldest_ms = older.iter().map(|(_, time_ms)| *time_ms).fold(began_ms, u64::min);
        let point = if !is_needed && self.is_unchanged(&cut) {
            self.draft = self.head.catalog.clone();
            self.packs.restart(self.head.point.number + 1);
            None
        } else {
            self.packs.flush()?;
            Some(self.point(&cut, cursors, older))
        };
        Ok(Prepared { point, began_ms, oldest_ms, pause_ms, bases })
    }

    /// The next point reads the slow leaderless buckets too.
    pub fn end_rests(&mut self) {
        self.resting.values_mut().for_each(|(_, until)| *until = Instant::now());
    }

    /// A file that is gone, although the point that was just prepared needs it.
    pub fn find_missing(&self, is_thorough: bool) -> Result<Option<String>, Failed> {
        self.settings.archive.find_missing(&self.head.point, &self.draft, is_thorough)
    }

    /// What may lack changes that belong to a cut, and since when.
    fn older(&self, cut: &Cut) -> Vec<(String, u64)> {
        let resting = |Bucket { number, name, .. }: &Bucket| {
            Some((format!("the leaderless bucket {name}"), self.resting.get(number)?.0))
        };
        let buckets = cut.buckets.iter().filter_map(resting).filter(|it| it.1 < cut.began_ms);
        let acls_ms = self.tree.as_ref().and_then(Mirror::acls_lacking_since);
        buckets.chain(acls_ms.map(|time_ms| ("the znodes' ACLs".to_owned(), time_ms))).collect()
    }

    /// Returns the size of the point's file, or `None` if another archiver was first.
    pub fn publish(&mut self, point: Point) -> Result<Option<u64>, Failed> {
        let Some(bytes) = self.settings.archive.publish(&point)? else { return Ok(None) };
        self.head.advance(point, bytes)?;
        assert!(self.head.catalog == self.draft, "a point's changes lead to its catalog");
        self.head.catalog = self.draft.clone();
        (self.changes, self.based) = Default::default();
        self.packs.restart(self.head.point.number + 1);
        Ok(Some(bytes))
    }

    fn note(&mut self, later: Changes) {
        let lost = self.changes.extend(later);
        self.based.retain(|it| !lost.contains(it) && !lost.contains(&(it.0, ALL_SHARDS)));
    }

    fn copy(
        &mut self,
        cut: &mut Cut,
        shards: &BTreeMap<u32, Vec<Shard>>,
        progress: &mut Progress,
    ) -> Result<(), Failed> {
        let mut listings = BTreeMap::new();
        for (database, shards) in shards {
            listings.extend(self.copy_keys(cut, *database, shards, progress)?);
            // The tracker still has the keys that changed around the snapshot.
            if !self.is_noise(cut, *database) {
                self.changes.forget_keys(*database);
            }
        }
        for key in &cut.snapshot.left_out {
            let key = key.escape_ascii();
            say(&format!("warning: the stream {key} is left out; acknowledge its pending entries"));
        }
        cut.release();
        for (backup, mut saver) in std::mem::take(&mut cut.savers) {
            let own = backup.block_kind;
            let mut writer = SeriesWriter::new(own, &mut self.draft, &mut self.packs, progress);
            saver.save(&cut.cluster, &mut writer)?;
            let opened = writer.opened;
            match listings.remove(&own).unwrap_or(Listing::Whole) {
                Listing::Whole => self.draft.retain(|name, _| {
                    !matches!(name, Name::Series { kind, name } if *kind == own && !opened.contains(name))
                }),
                Listing::Changed(deleted) => {
                    for name in deleted.into_iter().filter(|name| !opened.contains(name)) {
                        self.draft.remove(&Name::Series { kind: own, name });
                    }
                }
            }
        }
        let name = |body: &[u8], digest| Name::Part { kind: body[0], digest };
        let names = cut.parts.iter().map(|part| self.copy_part(part, &name));
        let names: BTreeSet<Name> = names.collect::<Result<_, _>>()?;
        self.draft.retain(|name, _| !matches!(name, Name::Part { .. }) || names.contains(name));
        Ok(())
    }

    /// If the bucket is the index of a service, it returns the kind of its blocks, and its listing.
    fn copy_keys(
        &mut self,
        cut: &mut Cut,
        database: u32,
        shards: &[Shard],
        progress: &mut Progress,
    ) -> Result<Option<(u8, Listing)>, Failed> {
        let name = cut.buckets.iter().find(|it| it.number == database).map_or("", |it| &it.name);
        let mut savers = cut.savers.iter_mut();
        let mut index =
            savers.find(|it| matches!(hooks::rows(it.0, name), Some(Rows::Index { .. })));
        let needs_base = |shard: &Shard| {
            let shard = shards::number(*shard);
            let is_based = index.is_none() && self.based.contains(&(database, shard));
            self.changes.is_lost(database, shard) && !is_based
                || self
                    .draft
                    .get(&Name::Keys { database, shard })
                    .is_none_or(|it| shards::is_outgrown(it))
        };
        let mut shards = Vec::from_iter(shards.iter().map(|shard| (*shard, needs_base(shard))));
        let is_listed = index.is_some() && shards.iter().any(|(_, needs_base)| *needs_base);
        if is_listed {
            // Only a whole index tells which series have ended, also in a later attempt.
            self.changes.lost.insert((database, ALL_SHARDS));
            shards.iter_mut().for_each(|shard| shard.1 = true);
        }
        let mut deleted = Vec::new();
        let observe = &mut |key: &Key| match &mut index {
            Some(_) if key.kind == TOMBSTONE => {
                deleted.push(key.key.clone());
                Ok(())
            }
            Some((_, saver)) => saver
                .index_row(&key.key, key.value.clone())
                .map_err(|why| Failed::new(Exit::No, why)),
            None => Ok(()),
        };
        let (snapshot, client) = (&mut cut.snapshot, &mut cut.client);
        let (catalog, packs, known) = (&mut self.draft, &mut self.packs, &mut self.known);
        let mut copier =
            Copier { database, snapshot, client, catalog, packs, known, progress, observe };
        for (shard, needs_base) in shards {
            let numbers = (database, shards::number(shard));
            if needs_base {
                copier.copy_whole(shard)?;
                self.based.insert(numbers);
            } else if let Some(changed) = self.changes.keys.get(&numbers) {
                copier.copy_changes(shard, changed)?;
            }
        }
        let listing = if is_listed { Listing::Whole } else { Listing::Changed(deleted) };
        Ok(index.map(|(backup, _)| (backup.block_kind, listing)))
    }

    /// Such a bucket has no watches, so all of it is read. Blocks end after certain keys, so only
    /// those with a change are written.
    fn copy_leaderless(&mut self, bucket: &Bucket) -> Result<(), Failed> {
        let (database, began, began_ms) = (bucket.number, Instant::now(), now_ms());
        if self.resting.get(&database).is_some_and(|(_, until)| began < *until) {
            return Ok(());
        }
        let (settings, mut block, mut names) =
            (self.settings, keys::Block::default(), BTreeSet::new());
        let name = |_: &[u8], digest| Name::Leaderless { database, digest };
        let mut write = |keys| {
            names.insert(self.copy_part(&Part::Keys { database, keys }, &name)?);
            Ok(())
        };
        buckets::copy(&settings.options, bucket, &mut |key| {
            let is_last = hash64(&key.key, 1).is_multiple_of(LEADERLESS_KEYS);
            let full = block.push(key).or_else(|| is_last.then(|| block.take()).flatten());
            full.map_or(Ok(()), &mut write)
        })?;
        block.take().map_or(Ok(()), write)?;
        self.draft.retain(|name, _| {
            !matches!(name, Name::Leaderless { database: of, .. } if *of == database)
                || names.contains(name)
        });
        let (took, rest) = (began.elapsed(), began.elapsed() * REST_FACTOR);
        if took <= QUICK {
            self.resting.remove(&database);
        } else if self.resting.insert(database, (began_ms, began + rest)).is_none() {
            say(&format!(
                "warning: reading the leaderless bucket {} takes {took:.0?}, so it is read only \
                 every {rest:.0?}; the points in between have its older state",
                bucket.name
            ));
        }
        Ok(())
    }

    /// Writes a part unless the draft has the same. It is named by its bytes and their digest.
    fn copy_part(
        &mut self,
        part: &Part,
        name: &dyn Fn(&[u8], u128) -> Name,
    ) -> Result<Name, Failed> {
        let body = part.encode();
        let digest = ring::digest::digest(&ring::digest::SHA256, &body);
        let name =
            name(&body, u128::from_le_bytes(*digest.as_ref().first_chunk().expect("32 bytes")));
        if !self.draft.contains_key(&name) {
            let mut segment = Segment::default();
            self.packs.put(Class::Parts, &body, &mut segment)?;
            let stream = Stream { note: Bytes::new(), segments: vec![segment] };
            self.draft.insert(name.clone(), Arc::new(stream));
        }
        Ok(name)
    }

    /// Keeps the number of a stream's segments logarithmic. All of them must be in the location.
    fn merge_segments(&mut self) -> Result<(), Failed> {
        let long = self.draft.iter().filter(|(_, stream)| stream.segments.len() >= FAN_IN);
        for (name, stream) in Vec::from_iter(long.map(|(name, it)| (name.clone(), Arc::clone(it))))
        {
            let is_keys = matches!(name, Name::Keys { .. });
            let may_merge =
                |it: &Segment| is_keys || it.end != PROVISIONAL && it.bytes < JOINED_BYTES_MAX;
            let is_run =
                |run: &[Segment]| run.iter().all(|it| it.level == run[0].level && may_merge(it));
            // The first segment of keys is their base.
            let mut runs = stream.segments.windows(FAN_IN).enumerate().skip(is_keys.into());
            let Some((at, run)) = runs.find(|(_, run)| is_run(run)) else { continue };
            let merged = match &name {
                Name::Keys { database, .. } => {
                    let none = Collections::new();
                    let known = self.known.get(&name).unwrap_or(&none);
                    layers::merge(&mut self.packs, *database, run, known)
                }
                Name::Series { kind, .. } => series::join(&mut self.packs, *kind, run),
                Name::Leaderless { .. } | Name::Part { .. } => continue,
            };
            match merged {
                Ok(merged) => {
                    let mut stream = Stream::clone(&stream);
                    stream
                        .segments
                        .splice(at..at + FAN_IN, [Segment { level: run[0].level + 1, ..merged }]);
                    self.draft.insert(name, Arc::new(stream));
                }
                Err(failed) if is_damage(&failed) => {
                    say(&format!("warning: {}; its data is copied again", failed.what));
                    self.draft.remove(&name);
                }
                Err(failed) => return Err(failed),
            }
        }
        Ok(())
    }

    /// Whether a bucket's changes alone are not worth a point. The draft then drops them again.
    fn is_noise(&self, cut: &Cut, database: u32) -> bool {
        cut.buckets.iter().filter(|it| it.number == database).any(|Bucket { name, .. }| {
            matches!(self.settings.hooks.rows(name), Some(Rows::Index { .. }))
                || Hooks::has_only_leases(name)
        })
    }

    /// Whether the last point has all that matters, and is recent.
    fn is_unchanged(&self, cut: &Cut) -> bool {
        let is_of_noise = |name: &Name| matches!(name, Name::Keys { database, .. } if self.is_noise(cut, *database));
        let last = &self.head.point;
        last.id != 0
            && self.based.is_empty()
            && cut.began_ms < last.ended_ms + IDLE_MS
            && cut.buckets == last.buckets
            && self.flags() == last.flags
            && last.newer.iter().all(|what| cut.newer.contains(what))
            && catalog::difference(&self.head.catalog, &self.draft)
                .iter()
                .all(|it| is_of_noise(&it.0))
    }

    /// The flags that leave something out.
    fn flags(&self) -> Vec<String> {
        let tree = self.tree.is_none().then_some("without-tree");
        let users = (!self.settings.with_users).then_some("without-users");
        let all = self.settings.hooks.set_flags().into_iter().chain(tree).chain(users);
        all.map(str::to_owned).collect()
    }

    fn point(&self, cut: &Cut, cursors: Cursors, older: Vec<(String, u64)>) -> Point {
        let State { point: last, catalog, checkpoint_ms, checkpoint_bytes, later_bytes } =
            &self.head;
        let (number, length) = (last.number + 1, last.number - last.checkpoint);
        // A clock that goes back must not disorder the points.
        let ended_ms = cut.ended_ms.max(last.ended_ms + 1);
        // Pruning goes by checkpoints.
        let age = Duration::from_millis(ended_ms.saturating_sub(*checkpoint_ms));
        let is_checkpoint = last.id == 0
            || length >= CHAIN.1
            || length >= CHAIN.0 && later_bytes > checkpoint_bytes
            || self.settings.keep.is_some_and(|keep| age > keep / 8);
        let none = Catalog::new();
        Point {
            number,
            id: uuid::Uuid::new_v4().as_u128(),
            checkpoint: if is_checkpoint { number } else { last.checkpoint },
            parent: if is_checkpoint { 0 } else { last.id },
            began_ms: cut.began_ms,
            ended_ms,
            cluster: self.settings.cluster.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            written_bytes: self.packs.written_bytes,
            stored_bytes: self.draft.values().map(|stream| stream.stored_bytes()).sum(),
            buckets: cut.buckets.clone(),
            cursors,
            older,
            newer: cut.newer.clone(),
            flags: self.flags(),
            every_ms: self.settings.every.as_millis() as u64,
            sealed_by: None,
            changes: catalog::difference(if is_checkpoint { &none } else { catalog }, &self.draft),
        }
    }
}
