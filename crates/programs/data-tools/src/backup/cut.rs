//! One cut through all services, for a backup or for a point of an archive.
//!
//! The snapshot has all buckets with a leader and the ends of all logs at one instant. The tree stays
//! paused from that instant until its last changes have been read. All that takes long is done before
//! or afterwards. So a cut has two times: it has all that was acknowledged before the first, and
//! nothing that began after the second.

use super::file::{Bucket, Part};
use super::hooks::Hooks;
use super::mirror::Mirror;
use super::snapshot_read::{Page, Shard, SnapshotRead};
use super::{buckets, functions, ids, now_ms, settings, users};
use base::Bytes;
use client::{Client, Command, Options, Value};
use cmdline::remote::Remote;
use kit::backup::{Backup, Producer, Row, Saver, Snapshot};
use kit::cli::report::{Failed, say};
use kit::handle::db::log::LogId;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long the tree may stay paused, in each attempt.
const TREE_PAUSES_MS: [u64; 3] = [500, 1_000, 2_000];
/// How many snapshots are taken while an access list or the end of a log is unknown.
const SNAPSHOTS_MAX: usize = 4;
/// How many shards that begin before a prefix are asked for its rows at once.
const SHARDS_AT_ONCE: usize = 256;

/// A cut whose keys and blocks are still to be copied.
pub struct Cut {
    /// The snapshot, which ends when this is dropped.
    pub snapshot: SnapshotRead,
    /// The client that reads it.
    pub client: Client,
    /// The cluster, as services reach it.
    pub cluster: Remote,
    /// The buckets that are wanted, in the order in which a restore can give them their numbers.
    pub buckets: Vec<Bucket>,
    /// The services that write blocks.
    pub savers: Vec<(&'static Backup, Box<dyn Saver>)>,
    /// Functions, namespaces of ids, settings, the tree and users.
    pub parts: Vec<Part>,
    /// It has all that was acknowledged before this time.
    pub began_ms: u64,
    /// It has nothing that began after this time.
    pub ended_ms: u64,
    /// How long the snapshot and the tree's last changes took. Writes have paused for no longer.
    pub pause_ms: u64,
    /// What may have changes that came after the snapshot.
    pub newer: Vec<String>,
}

impl Cut {
    /// Opens the snapshot. [`complete`](Cut::complete) must follow at once.
    pub fn open(
        options: &Options,
        hooks: &Hooks,
        mut tree: Option<&mut Mirror>,
    ) -> Result<Cut, Failed> {
        tree.as_deref_mut().map(Mirror::prepare).transpose()?;
        let (mut client, cluster) =
            (Client::new(options.clone()), Remote::with_options(options.clone()));
        // A node that is cut off would try to open the snapshot until the time is over. It refuses
        // a read at once, and the client then moves to another node.
        if let Err(error @ client::Error::NotDone { .. }) =
            client.call(&Command::read(["EXISTS", ""]))
        {
            return Err(Failed::call(error));
        }
        let begin = |backup: &'static Backup| Ok((backup, (backup.begin)(&cluster)?));
        let savers: Vec<_> = hooks.wanted().map(begin).collect::<Result<_, Failed>>()?;
        let (began_ms, logs) = (now_ms(), savers.iter().any(|(_, saver)| saver.reads_logs()));
        let (snapshot, pause) = match tree {
            Some(tree) => snapshot_with_tree(&mut client, logs, tree)?,
            None => timed(|| SnapshotRead::open_with(&mut client, logs, None))?,
        };
        let ((buckets, parts, newer), ended_ms) = (Default::default(), now_ms());
        let pause_ms = pause.as_millis() as u64;
        Ok(Cut {
            snapshot,
            client,
            cluster,
            buckets,
            savers,
            parts,
            began_ms,
            ended_ms,
            pause_ms,
            newer,
        })
    }

    /// Notes where all the rest stands. It takes another snapshot if that may settle what is unknown.
    pub fn complete(
        &mut self,
        (options, hooks): (&Options, &Hooks),
        mut tree: Option<&mut Mirror>,
        with_users: bool,
    ) -> Result<(), Failed> {
        for attempt in 1.. {
            // A node that has not yet heard of a new log opens a snapshot without it.
            let lacks_new_log = !self.cut_services(hooks)?;
            let confirmed = tree.as_deref_mut().map(Mirror::confirm).transpose()?;
            let is_late = tree.as_ref().is_some_and(|tree| tree.is_ahead());
            if attempt == SNAPSHOTS_MAX || !lacks_new_log && (is_late || confirmed != Some(false)) {
                self.newer.extend(is_late.then(|| "the tree".to_owned()));
                if lacks_new_log {
                    self.newer.push("topics".to_owned());
                    say("warning: a topic that has just been created may be ahead of the rest");
                }
                break;
            }
            self.release();
            let pause_ms = self.pause_ms;
            *self = Cut::open(options, hooks, tree.as_deref_mut())?;
            self.pause_ms = self.pause_ms.max(pause_ms);
        }
        self.parts = functions::save(&mut self.client)?;
        // Later than the snapshot, so that no key has an id that would be given out again.
        self.parts.extend(ids::save(&mut self.client)?);
        self.parts.extend(settings::save(&mut self.client)?);
        self.parts.extend(tree.map(Mirror::parts).into_iter().flatten());
        self.parts.extend(if with_users { users::save(&mut self.client)? } else { None });
        self.ended_ms = now_ms();
        Ok(())
    }

    /// Returns whether the snapshot has the ends of all logs that the services need.
    fn cut_services(&mut self, hooks: &Hooks) -> Result<bool, Failed> {
        let Cut { snapshot, client, cluster, savers, .. } = self;
        let (buckets, starts, lacks_log) = Default::default();
        let mut rows = SystemRows { snapshot, client, hooks, buckets, starts, lacks_log };
        savers.iter_mut().try_for_each(|(_, saver)| saver.cut(cluster, &mut rows))?;
        self.buckets = rows.buckets()?.clone();
        Ok(!rows.lacks_log.get())
    }

    /// Lets the nodes forget the snapshot.
    pub fn release(&mut self) {
        self.snapshot.end(&mut self.client);
        self.snapshot.shards.clear();
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        self.release();
    }
}

/// Opens a snapshot, and brings the tree's copy to the same instant. Where that fails, the copy is
/// of a later one. It also returns how long all attempts have paused writes.
fn snapshot_with_tree(
    client: &mut Client,
    logs: bool,
    tree: &mut Mirror,
) -> Result<(SnapshotRead, Duration), Failed> {
    let mut pauses = TREE_PAUSES_MS.map(Duration::from_millis).into_iter();
    let mut paused = Duration::ZERO;
    loop {
        let pause = pauses.next().filter(|_| tree.is_worth_a_pause());
        let (snapshot, opening) = timed(|| SnapshotRead::open_with(client, logs, pause))?;
        let (began, followed) = (Instant::now(), tree.follow_snapshot());
        tree.is_late = pause.is_none() || !snapshot.resume_tree(client);
        let reading = pause.map_or(Duration::ZERO, |_| began.elapsed());
        paused += opening + reading;
        if followed.is_ok() && (!tree.is_late || pause.is_none()) {
            return Ok((snapshot, paused));
        }
        snapshot.end(client);
        followed?;
        if pauses.len() == 0 && Some(reading) > pause {
            tree.forgo_pauses();
        }
    }
}

fn timed<T>(work: impl FnOnce() -> Result<T, Failed>) -> Result<(T, Duration), Failed> {
    let began = Instant::now();
    Ok((work()?, began.elapsed()))
}

/// The snapshot as services see it.
struct SystemRows<'a> {
    snapshot: &'a mut SnapshotRead,
    client: &'a mut Client,
    hooks: &'a Hooks,
    /// They are listed late, so that the services can read their ends first.
    buckets: Option<Vec<Bucket>>,
    /// By shard, the key at which it begins, which never changes. They are listed when first needed.
    starts: Option<BTreeMap<i64, Bytes>>,
    /// Whether a service has asked for the end of a log that the snapshot lacks.
    lacks_log: Cell<bool>,
}

impl SystemRows<'_> {
    /// Whatever the snapshot has, its bucket is there by now, or gone for good.
    fn buckets(&mut self) -> Result<&Vec<Bucket>, Failed> {
        if self.buckets.is_none() {
            let mut all = buckets::with_system(self.client)?;
            all.retain(|bucket| !self.hooks.leaves_out(&bucket.name));
            let has_positions = |it: &&mut Bucket| self.hooks.with_positions_in(&it.name).is_some();
            all.iter_mut().filter(has_positions).for_each(Bucket::mark_saved_with_blocks);
            // The cluster chooses that number, unless the settings have one.
            for bucket in all.iter_mut().filter(|bucket| bucket.is_system()) {
                bucket.settings.retain(|(name, _)| name != "copies");
            }
            all.sort_by_key(|bucket| bucket.number);
            self.buckets = Some(all);
        }
        Ok(self.buckets.as_ref().expect("they were just listed"))
    }

    /// Those shards that may have keys with a prefix, in groups that can be asked at once. A shard that
    /// begins behind these keys is left out, since it would answer with a whole page of others.
    fn groups_with(&mut self, shards: Vec<Shard>, prefix: &[u8]) -> Vec<Vec<Shard>> {
        if shards.len() <= 1 {
            return vec![shards];
        }
        let starts = self.starts.get_or_insert_with(|| starts(self.client).unwrap_or_default());
        let (mut groups, mut before) = (Vec::new(), Vec::new());
        for shard in shards {
            match starts.get(&shard.0) {
                Some(start) if **start < *prefix => before.push(shard),
                Some(start) if !start.starts_with(prefix) => {}
                _ => groups.push(vec![shard]),
            }
        }
        groups.extend(before.chunks(SHARDS_AT_ONCE).map(<[Shard]>::to_vec));
        groups
    }
}

/// The keys at which the shards of ordered buckets begin, as far as a node knows them.
fn starts(client: &mut Client) -> Option<BTreeMap<i64, Bytes>> {
    let start = |shard: &Value| {
        Some((shard.get("shard")?.integer()?, Bytes::copy_from_slice(shard.get("from")?.bytes()?)))
    };
    let shards = client.call(&Command::read(["UNDERPIN.SHARD", "LIST"])).ok()?;
    Some(shards.items()?.iter().filter_map(start).collect())
}

impl Snapshot for SystemRows<'_> {
    fn scan(
        &mut self,
        bucket: &kit::handle::db::Bucket,
        prefix: &[u8],
        limit: usize,
    ) -> Result<Vec<Row>, Failed> {
        let number = self.buckets()?.iter().find(|it| it.name == bucket.name()).map(|it| it.number);
        let shards = self.snapshot.shards.iter().filter(|it| number == Some(it.2.into()));
        let groups = self.groups_with(shards.copied().collect(), prefix);
        let (mut rows, mut pages) = (Vec::new(), Vec::new());
        for group in groups {
            let first = self.snapshot.pages_at(self.client, &group, prefix)?;
            let fits = |page: &Page| page.0.first().is_none_or(|it| it.key.starts_with(prefix));
            pages.extend(group.into_iter().zip(first).filter(|(_, page)| fits(page)));
        }
        for (shard, mut page) in pages {
            let (of, before) = ((shard, shard.2), rows.len());
            loop {
                let is_last = page.0.last().is_some_and(|key| !key.key.starts_with(prefix));
                let found = page.0.into_iter().take_while(|key| key.key.starts_with(prefix));
                rows.extend(found.map(|key| (key.key, key.value)));
                let Some(next) = page.1.filter(|_| !is_last && rows.len() - before < limit) else {
                    break;
                };
                page = self.snapshot.page(self.client, of, &next)?;
            }
        }
        rows.sort();
        rows.truncate(limit);
        Ok(rows)
    }

    fn log_end(&self, log: LogId) -> Option<u64> {
        let end = self.snapshot.log_ends.get(&log).copied();
        self.lacks_log.set(self.lacks_log.get() || end.is_none());
        end
    }

    fn producers(&mut self) -> Result<Vec<Producer>, Failed> {
        let mut all = Vec::new();
        for read in self.hooks.producers() {
            all.extend(read(self)?);
        }
        Ok(all)
    }
}
