//! Carries out the steps of a [plan](super::plan).
//!
//! The services are stopped, so their rows are stored as they are. Only their
//! [bookkeeping](Link::Bookkeeping) waits in the commands' own bucket until the promotion.

use super::changes::Changes;
use super::plan::{Layers, Step};
use crate::archive::catalog::Extent;
use crate::archive::left_out::LeftOut;
use crate::archive::packs::Frames;
use crate::archive::store::Archive;
use crate::backup::file::{Bucket, Key, Part, TOMBSTONE, UNREADABLE};
use crate::backup::keys::{Block, client_of};
use crate::backup::{DATABASES, Hooks, Replicas, Writing, buckets, hooks, rows, sliced};
use base::Bytes;
use client::{Client, Command, Options, Value};
use cmdline::Done;
use cmdline::session::Session;
use kit::backup::{Backup, Follower, Row, Rows};
use kit::cli::report::{Exit, Failed, say};
use kit::restore::{Link, Role, UNFINISHED};
use std::collections::BTreeMap;

/// Begins the keys of rows that wait. Their bucket's name, a slash and their own key follow.
const WAITING: &str = "waiting/";
/// The number under which [`Writing`] knows the commands' own bucket.
const OWN: u32 = u32::MAX;
const DELETES_AT_ONCE: usize = 1_000;

pub struct Writer<'a> {
    archive: &'a Archive,
    hooks: &'a Hooks,
    options: &'a Options,
    session: &'a Session,
    writing: Writing,
    /// The keys whose copies stay as they are, even if they have moved to another shard.
    pub left_out: LeftOut,
}

/// Called before each write. A failure ends the step.
pub type Check<'a> = &'a mut dyn FnMut() -> Done;

impl Step<'_> {
    /// Reads all that the step needs. Returns whether it has anything to write.
    pub fn verify(&self, archive: &Archive) -> Result<bool, Failed> {
        let extents: Vec<Extent> = match self {
            // The shard's `Delete` reads the same.
            Step::Store(layers) if !layers.old.is_empty() => return Ok(true),
            Step::Delete(layers) | Step::Store(layers) => {
                let (mut changes, mut deletes) = (layers.changes(archive)?, false);
                while let Some(key) = changes.next()? {
                    deletes |= key.kind == TOMBSTONE;
                }
                return Ok(deletes || matches!(self, Step::Store(_)));
            }
            Step::Leaderless { removed, added, .. } => [&removed[..], added].concat(),
            Step::Append { segments, .. } => {
                segments.iter().flat_map(|it| it.extents.clone()).collect()
            }
            Step::Remove { .. } => Vec::new(),
        };
        let mut frames = Frames::new(archive, extents);
        while frames.next()?.is_some() {}
        Ok(true)
    }
}

impl Layers<'_> {
    fn changes<'a>(&self, archive: &'a Archive) -> Result<Changes<'a>, Failed> {
        Changes::new(archive, self.database, (self.old, self.new))
    }
}

impl<'a> Writer<'a> {
    /// Writes to these buckets of the primary.
    pub fn new(
        (archive, hooks): (&'a Archive, &'a Hooks),
        (options, session): (&'a Options, &'a Session),
        known: &[Bucket],
    ) -> Writer<'a> {
        let mut writing = Writing::new(options.clone());
        let all = known.iter().cloned().chain([buckets::of_service(buckets::OWN)]);
        writing.buckets = all.map(|bucket| (bucket.number, bucket)).collect();
        Writer { archive, hooks, options, session, writing, left_out: LeftOut::new() }
    }

    /// Drops, creates and changes buckets.
    pub fn change_buckets(&self, old: &[Bucket], new: &[Bucket]) -> Done {
        let mut client = Client::new(self.options.clone());
        let is_among =
            |all: &[Bucket], it: &Bucket| all.iter().any(|other| other.number == it.number);
        for dropped in old.iter().filter(|it| !it.is_system() && !is_among(new, it)) {
            // An interrupted attempt may have created its successor.
            let own = buckets::all(&mut client)?.into_iter().find(|it| it.name == dropped.name);
            if own.is_some_and(|own| {
                !new.iter().any(|it| (&it.name, it.number) == (&own.name, own.number))
            }) {
                let drop = Command::write(["UNDERPIN.BUCKET", "DROP", &dropped.name]);
                client.call(&drop).map_err(Failed::call)?;
            }
        }
        let copies = |it: &Bucket| it.settings.iter().find(|it| it.0 == "copies").map(|it| it.1);
        for bucket in new {
            match old.iter().find(|it| it.number == bucket.number) {
                None => buckets::make(&mut client, bucket)?,
                Some(before) => {
                    let count = copies(bucket).filter(|it| Some(*it) != copies(before));
                    if let Some(count) = count.filter(|_| !bucket.is_system()) {
                        let set = Replicas::command(Some(&bucket.name), &count.to_string());
                        client.call(&set).map_err(Failed::call)?;
                    }
                }
            }
        }
        Ok(())
    }

    pub fn run(&mut self, step: &Step, check: Check) -> Done {
        match step {
            // Its bucket has been dropped.
            Step::Delete(Layers { database, .. }) | Step::Leaderless { database, .. }
                if *database >= DATABASES.into()
                    && !self.writing.buckets.contains_key(database) =>
            {
                Ok(())
            }
            Step::Delete(layers) | Step::Store(layers) => {
                let (mut changes, mut block) = (layers.changes(self.archive)?, Block::default());
                while let Some(key) = changes.next()? {
                    if (key.kind == TOMBSTONE) == matches!(step, Step::Delete(_))
                        && !self.is_left_out(layers.database, &key)
                        && let Some(keys) = block.push(key)
                    {
                        check().and_then(|()| self.write(layers.database, keys))?;
                    }
                }
                let Some(keys) = block.take() else { return Ok(()) };
                check().and_then(|()| self.write(layers.database, keys))
            }
            Step::Leaderless { database, removed, added } => {
                self.replace_blocks(*database, (removed, added), check)
            }
            Step::Remove { kind, units } => {
                self.backup(*kind)?.follower.remove(self.session, Some(units))
            }
            Step::Append { kind, series, note, segments: [] } => {
                self.backup(*kind)?.follower.note(self.session, series, note)
            }
            Step::Append { kind, note, segments, .. } => {
                let backup = self.backup(*kind)?;
                let mut frames =
                    Frames::new(self.archive, segments.iter().flat_map(|it| it.extents.clone()));
                while let Some(block) = frames.next()? {
                    let block =
                        (backup.amend_block)(note, block).map_err(|why| frames.damaged(why))?;
                    check().and_then(|()| backup.follower.store(self.session, block))?;
                }
                Ok(())
            }
        }
    }

    /// Deletes all that earlier steps have stored.
    pub fn clear(&mut self) -> Done {
        let mut client = Client::new(self.options.clone());
        for bucket in buckets::all(&mut client)? {
            let drop = Command::write(["UNDERPIN.BUCKET", "DROP", &bucket.name]);
            client.call(&drop).map_err(Failed::call)?;
        }
        let system = buckets::system(&mut client)?.unwrap_or_default();
        let is_filled = |name: &&String| {
            *name != buckets::OWN && !Hooks::has_only_leases(name) && self.index_of(name).is_none()
        };
        let system = system.iter().map(|it| &it.name).filter(is_filled).cloned();
        for name in (0..DATABASES).map(|number| number.to_string()).chain(system) {
            let mut client = Client::new(Options { made: Some(name), ..self.options.clone() });
            client.call(&Command::repeatable(["FLUSHDB"])).map_err(Failed::call)?;
        }
        let waiting = waiting_keys(client_of(&mut self.writing, OWN)?, WAITING)?;
        self.delete(OWN, &waiting)?;
        self.hooks.wanted().try_for_each(|backup| backup.follower.remove(self.session, None))
    }

    /// The rows of a bucket that wait for the promotion.
    pub fn waiting(&mut self, bucket: &str) -> Result<Vec<Row>, Failed> {
        let (client, prefix) = (client_of(&mut self.writing, OWN)?, format!("{WAITING}{bucket}/"));
        let mut rows = Vec::new();
        for key in waiting_keys(client, &prefix)? {
            let value = client.call(&Command::read(["GET"]).word(&key)).map_err(Failed::call)?;
            rows.extend(
                value.bytes().map(|it| (key.slice(prefix.len()..), Bytes::copy_from_slice(it))),
            );
        }
        Ok(rows)
    }

    fn is_left_out(&self, database: u32, key: &Key) -> bool {
        let is_listed = self.left_out.contains(&(database, key.key.clone()));
        // The archiver of release 0.3 lists none.
        if key.kind == UNREADABLE && !is_listed {
            say(&format!("warning: the archive has left out the key {}", key.key.escape_ascii()));
        }
        is_listed || key.kind == UNREADABLE
    }

    fn backup(&self, kind: u8) -> Result<&'static Backup, Failed> {
        self.hooks.backup(kind).ok_or_else(|| {
            Failed::new(Exit::Usage, format!("the archive has blocks of the unknown kind {kind}"))
                .help("use a newer version")
        })
    }

    fn index_of(&self, bucket: &str) -> Option<&'static dyn Follower> {
        let has_it = |it: &&Backup| matches!(hooks::rows(it, bucket), Some(Rows::Index { .. }));
        self.hooks.wanted().find(has_it).map(|backup| backup.follower)
    }

    /// A key's versions would stay beside the new ones, so it is deleted first.
    fn replace_blocks(
        &mut self,
        database: u32,
        (removed, added): (&[Extent], &[Extent]),
        check: Check,
    ) -> Done {
        let next_block = |frames: &mut Frames| match frames.next()?.map(Part::decode) {
            Some(Ok(Part::Keys { keys, .. })) => Ok(Some(keys)),
            Some(_) => Err(frames.damaged("a frame is not a block of keys")),
            None => Ok(None),
        };
        let (mut frames, mut old) = (Frames::new(self.archive, removed.to_vec()), BTreeMap::new());
        while let Some(keys) = next_block(&mut frames)? {
            old.extend(keys.into_iter().map(|key| (key.key.clone(), key)));
        }
        let mut frames = Frames::new(self.archive, added.to_vec());
        while let Some(mut keys) = next_block(&mut frames)? {
            keys.retain(|key| old.remove(&key.key).as_ref() != Some(key));
            check()?;
            self.delete(database, &Vec::from_iter(keys.iter().map(|it| it.key.clone())))?;
            self.write(database, keys)?;
        }
        self.delete(database, &Vec::from_iter(old.into_keys()))
    }

    fn write(&mut self, database: u32, mut keys: Vec<Key>) -> Done {
        let name =
            self.writing.buckets.get(&database).map(|it| it.name.clone()).unwrap_or_default();
        if let Some(follower) = self.index_of(&name) {
            let row = |it: Key| (it.key, (it.kind != TOMBSTONE).then_some(it.value));
            return follower.index(self.session, &Vec::from_iter(keys.into_iter().map(row)));
        } else if Hooks::has_only_leases(&name) {
            return Ok(());
        } else if let Some(role) = self.hooks.role(&name) {
            keys.retain(|it| role(&it.key) != Role::Local);
        } else if let Some(whole) = self.hooks.whole(&name) {
            let waits = |it: &mut Key| {
                it.key == UNFINISHED || rows::link(whole, &name, &it.key) == Link::Bookkeeping
            };
            let prefix = format!("{WAITING}{name}/");
            let renamed = |it: Key| Key { key: [prefix.as_bytes(), &it.key].concat().into(), ..it };
            self.store(OWN, keys.extract_if(.., waits).map(renamed).collect())?;
        }
        self.store(database, keys)
    }

    fn store(&mut self, database: u32, mut keys: Vec<Key>) -> Done {
        let deleted = keys.extract_if(.., |it| it.kind == TOMBSTONE).map(|it| it.key);
        self.delete(database, &Vec::from_iter(deleted))?;
        if keys.is_empty() {
            return Ok(());
        }
        match sliced::load(&mut self.writing, database, keys, true)?.first() {
            Some(key) => {
                let what = format!("the key `{}` was not stored whole", key.escape_ascii());
                Err(Failed::new(Exit::Unknown, what))
            }
            None => Ok(()),
        }
    }

    fn delete(&mut self, database: u32, keys: &[Bytes]) -> Done {
        for some in keys.chunks(DELETES_AT_ONCE) {
            let deletes =
                Vec::from_iter(some.iter().map(|key| Command::repeatable(["DEL"]).word(key)));
            let answers = client_of(&mut self.writing, database)?.pipeline(&deletes);
            answers.into_iter().try_for_each(|it| it.map(drop)).map_err(Failed::call)?;
        }
        Ok(())
    }
}

fn waiting_keys(own: &mut Client, prefix: &str) -> Result<Vec<Bytes>, Failed> {
    let keys = own.call(&Command::read(["KEYS", &format!("{prefix}*")])).map_err(Failed::call)?;
    let keys = keys.items().unwrap_or_default().iter().filter_map(Value::bytes);
    Ok(keys.map(Bytes::copy_from_slice).collect())
}
