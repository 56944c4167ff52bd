//! Finds what a backup brings back although the cluster has deleted it, and has its
//! [leftovers](kit::restore::Leftovers) purged first.

use super::file::Key;
use base::Bytes;
use client::{Client, Command, Options};
use cmdline::Done;
use kit::cli::Session;
use kit::cli::report::{Exit, Failed};
use kit::restore::Leftovers;
use std::collections::BTreeSet;

/// The things of one kind that the backup has and the cluster lacks.
pub struct Missing {
    rule: &'static Leftovers,
    /// Reads the catalog.
    client: Client,
    /// Leads to the service, until that has been told to stop late deletions.
    untold: Option<Options>,
    ids: BTreeSet<u128>,
    /// The ids of the cluster's things whose names they will take.
    replaced: BTreeSet<u128>,
    /// All ids that the backup defines.
    saved: BTreeSet<u128>,
    /// All ids to which some row of the cluster belongs.
    owners: BTreeSet<u128>,
}

impl Missing {
    /// Takes the cluster's keys, each with its bucket.
    pub fn new<'a>(
        rule: &'static Leftovers,
        (client, options): (Client, &Options),
        keys: impl Iterator<Item = (&'a str, &'a Bytes)>,
    ) -> Missing {
        let owners = keys.filter_map(|(bucket, key)| (rule.owner)(bucket, key)).collect();
        let (ids, replaced, saved) = Default::default();
        Missing { rule, client, untold: Some(options.clone()), ids, replaced, saved, owners }
    }

    /// Looks up what some rows of the backup define.
    pub fn add(&mut self, bucket: &str, rows: &[Key]) -> Done {
        let defined =
            Vec::from_iter(rows.iter().filter_map(|row| Some((row, self.id_of(bucket, row)?))));
        if defined.is_empty() {
            return Ok(());
        }
        if let Some(options) = self.untold.take() {
            (self.rule.purge)(&cmdline::session::Session::new(options), &[])?;
        }
        let gets = defined.iter().map(|(row, _)| Command::read(["GET"]).word(&row.key));
        for ((row, id), answer) in defined.iter().zip(self.client.pipeline(&Vec::from_iter(gets))) {
            self.saved.insert(*id);
            let own = answer.map_err(Failed::call)?.bytes().map(Bytes::copy_from_slice);
            let own = own.and_then(|value| (self.rule.defines)(&row.key, value));
            if own != Some(*id) {
                self.replaced.extend(own);
                self.ids.insert(*id);
            }
        }
        Ok(())
    }

    /// Purges those that have leftovers and are not in `purged` yet, and adds them to it.
    pub fn purge(&self, session: &dyn Session, purged: &mut BTreeSet<u128>) -> Done {
        let ids = self.ids.intersection(&self.owners).copied();
        let ids = Vec::from_iter(ids.filter(|id| purged.insert(*id)));
        if ids.is_empty() { Ok(()) } else { (self.rule.purge)(session, &ids) }
    }

    /// Whether a row belongs to one of them. If an interrupted restore has stored it, it may have
    /// been purged since.
    pub fn owns(&self, bucket: &str, key: &[u8]) -> bool {
        (self.rule.owner)(bucket, key).is_some_and(|id| self.ids.contains(&id))
    }

    /// Whether a row is one of the backup's own leftovers, of a thing that the cluster may have again.
    pub fn is_stale(&self, bucket: &str, key: &[u8]) -> bool {
        // The catalog's note of a deletion is true again if the restore replaces that thing.
        let is_needed =
            |id: &u128| bucket == self.rule.catalog.name() && self.replaced.contains(id);
        let owner = (self.rule.owner)(bucket, key).filter(|id| !is_needed(id));
        owner.is_some_and(|id| !self.saved.contains(&id) && self.owners.contains(&id))
    }

    /// Fails with a conflict if rows that an interrupted restore has stored define one of them.
    pub fn check_stored(&self, bucket: &str, rows: &[Key]) -> Done {
        let is_missing =
            |row: &&Key| self.id_of(bucket, row).is_some_and(|id| self.ids.contains(&id));
        let Some(row) = rows.iter().find(is_missing) else { return Ok(()) };
        let what = format!(
            "{} were not restored, because clients deleted them or took their names before the \
             restore continued",
            self.rule.what
        );
        Err(Failed::new(Exit::Conflict, what)
            .line("first", format!("key `{}` in bucket {bucket}", row.key.escape_ascii()))
            .help("if you need them, repeat the restore with --merge"))
    }

    /// Waits until no node accepts writes for what the restore has replaced.
    pub fn wait_for_caches(&self) {
        if !self.replaced.is_empty() {
            std::thread::sleep(self.rule.cached_for);
        }
    }

    fn id_of(&self, bucket: &str, row: &Key) -> Option<u128> {
        let is_catalog = bucket == self.rule.catalog.name();
        is_catalog.then(|| (self.rule.defines)(&row.key, row.value.clone()))?
    }
}
