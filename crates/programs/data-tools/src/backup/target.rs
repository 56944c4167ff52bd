//! Stores a backup or a point of an archive in a cluster.

use super::absent::IfNoneMatch;
use super::claim::Claim;
use super::concurrent::Begun;
use super::counters::{self, Reopening};
use super::file::{Bucket, Key, Node, Part, count_keys};
use super::leftovers::Missing;
use super::merge::{Comparison, Kept};
use super::paused::Paused;
use super::refusals::Refusals;
use super::rows::SystemBuckets;
use super::secrets::Secrets;
use super::{
    Hooks, Writing, batches, buckets, cluster_id, functions, keys, resume, rows, settings, sliced,
    tree, tree_restore, users,
};
use base::Bytes;
use client::tree::TreeClient;
use client::{Client, Options};
use cmdline::Done;
use cmdline::progress::Progress;
use cmdline::session::Session;
use kit::backup::Rows;
use kit::cli::report::{Exit, Failed, say};
use kit::restore::{Link, Role};
use kit::standby::State;
use std::collections::{BTreeMap, BTreeSet};

/// Where a restore reads from: the head, all buckets, their keys, and then the rest.
pub trait Source {
    /// The next part. It may skip those that are not wanted.
    fn next(&mut self, is_wanted: &dyn Fn(Item) -> bool) -> Result<Option<Part>, Failed>;

    /// How many bytes it has read or skipped.
    fn bytes(&self) -> u64;

    /// Whether an interrupted restore has stored the last part.
    fn is_repeated(&self) -> bool {
        false
    }

    /// Hears how far the restore has come.
    fn reach(&mut self, _stage: Stage) -> Done {
        Ok(())
    }
}

/// What a source can skip.
#[derive(Clone, Copy, Debug)]
pub enum Item<'a> {
    /// The keys of the database or bucket with this number.
    Keys(u32),
    /// A series, by the kind of its blocks and its name.
    Series(u8, &'a [u8]),
    /// The cluster's settings.
    Settings,
    /// Functions, namespaces of ids, the tree and users.
    Rest,
}

/// How far a restore has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It has stored the last part.
    Stored,
    /// It has stored everything, and has yet to hand the buckets back to their services.
    Finishing,
    /// Nothing is left.
    Finished,
}

/// What a restore expects of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It is empty.
    Empty,
    /// It may have anything.
    Merge,
    /// An interrupted restore of the same data has reached this stage in it.
    Resume(Stage),
}

/// What a restore reads from, which decides what its user can do about a refusal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// A backup file.
    #[default]
    File,
    /// A point of an archive, which cannot be merged.
    Archive,
    /// The same for a standby.
    Standby,
}

impl Origin {
    /// The advice if the cluster has data, given that for a file.
    pub fn help(self, for_file: &str) -> &str {
        match self {
            Origin::File => for_file,
            Origin::Archive => "restore into a new cluster, or bring one thing back with --only",
            Origin::Standby => "a standby must be a new cluster",
        }
    }
}

/// What must be known about a backup before anything is stored.
#[derive(Default)]
pub struct Contents {
    /// Its buckets, if they are known.
    pub buckets: Vec<Bucket>,
    /// Whether it is known to have users.
    pub has_users: bool,
    /// How many bytes its source has.
    pub size: Option<u64>,
    /// Whether it only fills a temporary node, which is not worth a line.
    pub is_temporary: bool,
    /// Whether its secrets are left out.
    pub without_secrets: bool,
    /// The flags with which another command reaches the cluster.
    pub flags: String,
    /// How many numbers its counters skip.
    pub margin: u64,
}

/// Shows the rows of the system buckets to the comparison. They are all in the snapshot, with
/// which a backup begins.
pub fn compare(comparison: &mut Comparison, source: &mut dyn Source) -> Done {
    let (mut backup, mut names) = (Bytes::new(), BTreeMap::new());
    while let Some(part) =
        source.next(&|item| matches!(item, Item::Keys(number) if names.contains_key(&number)))?
    {
        match part {
            Part::Head { cluster, unix_ms, .. } => backup = backup_name(&cluster, unix_ms),
            Part::Bucket(it) => names.extend(it.is_system().then_some((it.number, it.name))),
            Part::Keys { database, keys } => {
                if let Some(bucket) = names.get(&database) {
                    comparison.add(&backup, bucket, &keys)?;
                }
            }
            _ => break,
        }
    }
    Ok(())
}

/// Tells one backup from all others.
pub fn backup_name(cluster: &str, unix_ms: u64) -> Bytes {
    format!("{cluster}/{unix_ms}").into()
}

/// The cluster that a backup is stored in.
pub struct Target<'a> {
    mode: Mode,
    origin: Origin,
    with_users: bool,
    hooks: &'a Hooks,
    client: Client,
    tree_access: Option<tree::Access>,
    writing: Writing,
    session: Session,
    /// The name of the backup.
    backup: Bytes,
    /// By the flags of their services.
    claims: BTreeMap<&'static str, Claim>,
    /// The flags of the services for which the backup has linked rows.
    linked: BTreeSet<&'static str>,
    /// The rows that must follow the services' blocks.
    deferred: BTreeMap<u32, Vec<Key>>,
    begun: Begun,
    paused: Paused,
    missing: Vec<Missing>,
}

impl<'a> Target<'a> {
    /// Checks that the cluster is as the mode expects it.
    pub fn open(
        options: Options,
        hooks: &'a Hooks,
        (tree_access, with_users): (Option<tree::Access>, bool),
        (mode, origin): (Mode, Origin),
    ) -> Result<(Target<'a>, Comparison), Failed> {
        let mut tree = tree_access.as_ref().map(tree::Access::open).transpose()?;
        if mode == Mode::Empty {
            check_empty(&options, tree.as_mut(), origin)?;
        }
        let comparison = match mode {
            Mode::Resume(Stage::Finishing) => Comparison::default(),
            _ => Comparison::begin(&options, hooks, origin)?,
        };
        let (client, session) = (Client::new(options.clone()), Session::new(options.clone()));
        let (backup, claims, linked, deferred, begun, paused, missing) = Default::default();
        let target = Target {
            mode,
            origin,
            with_users,
            hooks,
            client,
            tree_access,
            writing: Writing::new(options),
            session,
            backup,
            claims,
            linked,
            deferred,
            begun,
            paused,
            missing,
        };
        Ok((target, comparison))
    }

    /// Completes the comparison, for which `read` must [`compare`] the backup from its beginning.
    /// If leftovers have to be purged, it starts again.
    pub fn prepare(
        &mut self,
        mut comparison: Comparison,
        read: &mut dyn FnMut(&mut Comparison) -> Done,
    ) -> Result<Kept, Failed> {
        let mut purged = BTreeSet::new();
        while comparison.is_needed() {
            read(&mut comparison)?;
            self.missing = std::mem::take(&mut comparison.missing);
            let before = purged.len();
            self.missing.iter().try_for_each(|it| it.purge(&self.session, &mut purged))?;
            if purged.len() == before {
                break;
            }
            comparison = Comparison::begin(&self.writing.options, self.hooks, self.origin)?;
        }
        comparison.finish()
    }

    /// Whether what the cluster has is replaced.
    fn replaces(&self) -> bool {
        self.mode != Mode::Empty
    }

    /// Stores everything.
    pub fn load(mut self, source: &mut dyn Source, contents: &Contents, mut kept: Kept) -> Done {
        let (hooks, is_merge) = (self.hooks, self.mode == Mode::Merge);
        buckets::check_free(
            &self.writing.options,
            hooks,
            &contents.buckets,
            (self.replaces(), self.origin),
        )?;
        if contents.has_users && self.with_users {
            users::check_allowed(&mut self.client)?;
        }
        // The counters of a temporary node are raised once it has been amended.
        let with_tree = self.tree_access.is_some();
        let check = || counters::services(&self.session, with_tree);
        let mut services = if contents.is_temporary { Vec::new() } else { check()? };
        let (mut origin, mut namespaces) = (Default::default(), Vec::new());
        let is_in_use = is_merge && !contents.is_temporary;
        let in_use = is_in_use.then(|| settings::in_use(&self.writing.options)).transpose()?;
        let mut saved_settings = None;
        let (mut users, mut skipped) = (Vec::new(), Vec::new());
        let (mut nodes, mut kinds) = (Vec::new(), BTreeSet::new());
        let mut progress = Progress::new("restored", contents.size);
        let (mut read, mut refused, mut restorers) = (0, Refusals::default(), hooks.restorers());
        let mut secrets = Secrets::new(hooks, self.with_users);
        while let Some(mut part) = source.next(&|item| match item {
            Item::Keys(database) => !skipped.contains(&database),
            Item::Series(kind, _) => restorers.contains_key(&kind),
            Item::Settings | Item::Rest => true,
        })? {
            if contents.without_secrets {
                secrets.remove_from(&mut part);
            } else if !contents.is_temporary {
                // A stream could not be checked in advance.
                secrets.note(&part);
                secrets.check(&self.session)?;
            }
            let mut count = 0;
            match part {
                Part::Head { cluster, unix_ms, .. } => {
                    self.backup = backup_name(&cluster, unix_ms);
                    origin = (cluster, unix_ms);
                }
                Part::Bucket(it) if hooks.leaves_out(&it.name) => skipped.push(it.number),
                Part::Bucket(bucket) => self.make_bucket(bucket, !contents.buckets.is_empty())?,
                Part::Keys { database, .. } if skipped.contains(&database) => {}
                Part::Keys { database, keys } => {
                    count = count_keys(&keys);
                    self.store((database, keys), source.is_repeated(), &mut kept, &mut refused)?;
                }
                Part::Service { kind, content } => {
                    kinds.insert(kind);
                    // A merge needs every block to find its conflicts.
                    let is_stored = source.is_repeated() && !is_merge;
                    if let Some(restorer) = restorers.get_mut(&kind).filter(|_| !is_stored) {
                        refused.defer(Exit::Conflict, restorer.store(&self.session, content))?;
                    }
                }
                Part::Users(lines) => users.extend(lines),
                Part::Settings(all) => saved_settings = Some(all),
                Part::Library(source) => functions::load(&mut self.client, source, is_merge)?,
                Part::Namespace(namespace) => namespaces.push(namespace),
                Part::Nodes(some) => nodes.extend(some),
                Part::End(_) => {}
            }
            source.reach(Stage::Stored)?;
            progress.add(count, source.bytes() - read);
            read = source.bytes();
        }
        // A continued restore finds the data that it has stored itself.
        if !matches!(self.mode, Mode::Resume(_)) {
            refused.0.extend(restorers.values().flat_map(|restorer| restorer.conflicts()));
        }
        if self.mode != Mode::Resume(Stage::Finishing) {
            self.write_deferred(&kinds, &kept)?;
            refused.0.extend(self.paused.end(&mut self.writing, &kept)?);
            if !contents.is_temporary {
                let (cluster, saved_ms) = origin;
                let reopening = Reopening {
                    margin: contents.margin,
                    lead_ms: counters::lead_of_backup(&mut self.client, saved_ms)?,
                    with_tree,
                    is_into_origin: is_merge && cluster_id(&mut self.client)? == cluster,
                };
                reopening.raise_in_core(&self.writing.options, namespaces, &mut refused)?;
            }
            // An archive has its blocks in any order.
            nodes.sort_by(|a, b| a.path.cmp(&b.path));
            self.make_nodes(&nodes, &mut refused)?;
            if let Some(saved) = &saved_settings {
                let loaded = settings::load(&mut self.client, saved, in_use.as_ref());
                refused.defer(Exit::Denied, loaded)?;
            }
        }
        refused.0.extend(self.begun.failures());
        let missing = std::mem::take(&mut self.missing);
        // The restored users may take the right to read this away.
        let paused = resume::advice(&self.writing.options, &contents.flags)?;
        // The cluster may have tables of its own, whose counters have not gone back.
        services.retain(|service| hooks.is_restored(service, &self.linked));
        self.finish(source, (&services, contents.margin), &users)?;
        missing.iter().for_each(Missing::wait_for_caches);
        if contents.is_temporary {
            progress.clear()
        } else {
            progress.finish()
        }
        paused.iter().for_each(|line| say(line));
        refused.report()
    }

    fn make_bucket(&mut self, bucket: Bucket, is_checked: bool) -> Done {
        if !is_checked {
            let one = std::slice::from_ref(&bucket);
            buckets::check_free(
                &self.writing.options,
                self.hooks,
                one,
                (self.replaces(), self.origin),
            )?;
        }
        buckets::make(&mut self.client, &bucket)?;
        self.writing.buckets.insert(bucket.number, bucket);
        Ok(())
    }

    fn make_nodes(&mut self, nodes: &[Node], refused: &mut Refusals) -> Done {
        let Some(access) = self.tree_access.as_ref().filter(|_| !nodes.is_empty()) else {
            return Ok(());
        };
        let tree = access.open()?;
        let omitted = tree_restore::restore(tree, &self.backup, nodes, self.replaces())?;
        omitted.taken.iter().for_each(|path| self.begun.note(format!("znode {path}")));
        refused.0.extend(omitted.denied);
        Ok(())
    }

    /// Writes the rows that follow the blocks, of which the backup had these kinds.
    ///
    /// Earlier versions saved positions also if a flag left the blocks out, and did not note that
    /// flag. A backup of theirs without any block has either lost its data or had none.
    fn write_deferred(&mut self, kinds: &BTreeSet<u8>, kept: &Kept) -> Done {
        let mut flags = BTreeSet::new();
        for (database, rows) in std::mem::take(&mut self.deferred) {
            let bucket = &self.writing.buckets[&database];
            match self.hooks.with_positions_in(&bucket.name) {
                Some(it) if !kinds.contains(&it.block_kind) && !bucket.is_saved_with_blocks() => {
                    flags.extend((!rows.is_empty()).then_some(it.flag));
                }
                _ => self.write(database, rows, kept)?,
            }
        }
        for flag in flags {
            say(&format!(
                "warning: an earlier version made this backup with --{flag}, or had nothing to \
                 save there; the groups are left out, because their offsets would skip new data"
            ));
        }
        Ok(())
    }

    fn store(
        &mut self,
        (database, mut rows): (u32, Vec<Key>),
        is_repeated: bool,
        kept: &mut Kept,
        refused: &mut Refusals,
    ) -> Done {
        let Some(name) = self.writing.buckets.get(&database).map(|it| it.name.clone()) else {
            rows.retain(|_| !is_repeated);
            return self.write_data(database, &format!("database {database}"), rows);
        };
        // A shorter retention among them would delete data that the cluster has of its own.
        if self.mode == Mode::Merge && name == kit::cluster_settings::BUCKET.name() {
            if !is_repeated {
                say(
                    "note: a merge leaves the backup's settings out; `underpin config set` stores them",
                );
            }
            return Ok(());
        }
        refused.defer(Exit::Conflict, self.paused.note(self.hooks, (database, &name), &rows))?;
        rows.retain(|row| !self.missing.iter().any(|missing| missing.is_stale(&name, &row.key)));
        kept.remove_from(&name, &mut rows)?;
        if let Some(whole) = self.hooks.whole(&name) {
            if rows.iter().any(|row| rows::link(whole, &name, &row.key) == Link::Linked) {
                self.linked.insert(whole.flag);
            }
            if self.mode == Mode::Resume(Stage::Finishing)
                && SystemBuckets::list(&self.writing.options)?.unfinished(whole)?.is_none()
            {
                return Ok(());
            }
            let claim = self.claims.entry(whole.flag);
            let claim =
                claim.or_insert_with(|| Claim::new(whole, self.backup.clone(), self.origin));
            rows = claim.admit(&self.writing.options, &name, rows)?;
        }
        let is_deferred =
            matches!(self.hooks.rows(&name), Some(Rows::AfterBlocks | Rows::Positions));
        if is_repeated && !is_deferred {
            for missing in &self.missing {
                refused.defer(Exit::Conflict, missing.check_stored(&name, &rows))?;
            }
            rows.retain(|row| self.missing.iter().any(|missing| missing.owns(&name, &row.key)));
            if rows.is_empty() {
                return Ok(());
            }
        }
        if let Some(role) = self.hooks.role(&name) {
            rows.retain(|row| role(&row.key) != Role::Local);
            let optional = rows.extract_if(.., |row| role(&row.key) == Role::IfAbsent).collect();
            keys::load_if_absent(&mut self.writing, database, optional)?;
        }
        let restored = match self.replaces() {
            true => self.hooks.restore_keys(&self.session, &name, &mut rows),
            false => self.hooks.restore_keys(&IfNoneMatch(&self.session), &name, &mut rows),
        };
        refused.defer(Exit::Conflict, restored)?;
        match is_deferred {
            true => self.deferred.entry(database).or_default().extend(rows),
            false => self.write(database, rows, kept)?,
        }
        Ok(())
    }

    /// Writes rows of a bucket that was made.
    fn write(&mut self, database: u32, mut rows: Vec<Key>, kept: &Kept) -> Done {
        let name = &self.writing.buckets[&database].name.clone();
        let (whole, role) = (self.hooks.whole(name), self.hooks.role(name));
        resume::pause(&self.writing.options, self.hooks, name, &rows)?;
        // An empty cluster may have other rows of a service, or a claim keeps clients from them.
        let is_data = |key: &[u8]| {
            whole.is_none_or(|whole| rows::link(whole, name, key) == Link::Independent)
                && role.is_none_or(|role| role(key) == Role::Data)
        };
        if let Some(conflicts) = self.hooks.conflicts(name) {
            Paused::begin(self.hooks, &mut self.writing, database, &rows)?;
            let new = rows.extract_if(.., |row| !kept.has_compared(name, &row.key)).collect();
            let replaces = self.replaces();
            let client = keys::client_of(&mut self.writing, database)?;
            let may_replace = |key: &[u8]| replaces && !is_data(key);
            rows.extend(self.begun.store(client, (name, conflicts), new, may_replace)?);
        }
        let others = Vec::from_iter(rows.extract_if(.., |row| !is_data(&row.key)));
        if !others.is_empty() {
            let others = batches::load(&mut self.writing, database, others, true)?;
            keys::load(&mut self.writing, database, others)?;
        }
        self.write_data(database, &format!("bucket {name}"), rows)
    }

    /// Writes keys that only a merge may replace.
    fn write_data(&mut self, database: u32, place: &str, rows: Vec<Key>) -> Done {
        let replaces = self.replaces();
        self.begun.note_keys(place, &sliced::load(&mut self.writing, database, rows, replaces)?);
        Ok(())
    }

    fn finish(
        mut self,
        source: &mut dyn Source,
        (services, margin): (&[String], u64),
        users: &[Bytes],
    ) -> Done {
        source.reach(Stage::Finishing)?;
        self.claims.into_values().try_for_each(Claim::finish)?;
        if !services.is_empty() {
            counters::raise_in_services(&self.session, State::Open, Some(services), margin)?;
        }
        if users.is_empty() || !self.with_users {
            return source.reach(Stage::Finished);
        }
        let own = self.writing.options.user.as_deref();
        users::load(&mut self.client, users, own, self.mode == Mode::Merge)?;
        // The restored users may have taken this one's rights away.
        if let Err(failed) = source.reach(Stage::Finished) {
            say(&format!("warning: all is restored, but the journal stays: {}", failed.what));
        }
        Ok(())
    }
}

pub fn check_empty(options: &Options, tree: Option<&mut TreeClient>, origin: Origin) -> Done {
    let nodes = tree.map(tree::any).transpose()?.unwrap_or_default();
    if !nodes && !keys::any(options)? {
        return Ok(());
    }
    let what = if nodes { "the tree has nodes already" } else { "the cluster has keys already" };
    Err(Failed::new(Exit::Conflict, what)
        .help(origin.help("restore into a new cluster, or over the existing data with --merge")))
}
