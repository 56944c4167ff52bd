//! Compares the services' rows in a backup with the cluster's, before a restore writes anything.
//!
//! The services' [rules](kit::restore) say what can be mixed. The comparison either refuses the
//! restore, or finds the rows that the cluster keeps as they are.
//!
//! Clients go on working between the comparison and the writes. So a row that was equal is not
//! written at all, and one that combines both values is computed again in a transaction. Rows
//! that they create are [not overwritten](super::concurrent).

use super::claim::transact;
use super::file::Key;
use super::hooks::Hooks;
use super::leftovers::Missing;
use super::rows::{SystemBuckets, any_key, link};
use super::target::Origin;
use base::Bytes;
use client::{Client, Command, Options};
use kit::cli::report::{Exit, Failed, say};
use kit::restore::{Choice, Conflicts, Difference, Link, Role, Rule, UNFINISHED, Whole};
use std::collections::{BTreeMap, BTreeSet};

/// What the cluster has that a backup may conflict with.
#[derive(Default)]
pub struct Comparison {
    /// Each with the name of the backup whose restore of it is unfinished.
    in_use: Vec<(&'static Whole, Option<Bytes>)>,
    mixed: BTreeMap<&'static str, MixedBucket>,
    pub missing: Vec<Missing>,
    origin: Origin,
}

/// The rows that the cluster keeps, by bucket.
pub struct Kept(BTreeMap<&'static str, KeptRows>);

struct MixedBucket {
    client: Client,
    conflicts: Conflicts,
    /// The cluster's keys for which the backup has not shown the same value.
    unmatched: BTreeSet<Bytes>,
    kept: BTreeSet<Bytes>,
    equal: BTreeSet<Bytes>,
    combined: BTreeSet<Bytes>,
    /// The units that have lost a row since the keys were listed.
    shrunk: BTreeSet<Vec<u8>>,
}

struct KeptRows {
    client: Client,
    conflicts: Conflicts,
    keys: BTreeSet<Bytes>,
    /// The keys to which the backup adds nothing.
    equal: BTreeSet<Bytes>,
    /// The keys whose two values are combined.
    combined: BTreeSet<Bytes>,
    /// The cluster's keys for which the backup has not shown the same value.
    unmatched: BTreeSet<Bytes>,
    units: BTreeSet<Vec<u8>>,
    has_warned: bool,
}

impl Comparison {
    /// Looks at the cluster.
    pub fn begin(options: &Options, hooks: &Hooks, origin: Origin) -> Result<Comparison, Failed> {
        let (buckets, mut in_use, mut mixed) =
            (SystemBuckets::list(options)?, Vec::new(), BTreeMap::new());
        let mut catalogs = Vec::new();
        for rule in hooks.rules() {
            match rule {
                Rule::Whole(whole) => {
                    let unfinished = buckets.unfinished(whole)?;
                    if unfinished.is_some() || buckets.have_linked(whole)? {
                        in_use.push((whole, unfinished));
                    }
                }
                Rule::Mixed(rule) => {
                    let name = rule.bucket.name();
                    if let Some((conflicts, client)) = rule.conflicts.zip(buckets.open(name)) {
                        mixed.insert(name, MixedBucket::read(client, conflicts, rule.role)?);
                    }
                }
                Rule::Leftovers(rule) => {
                    catalogs.extend(buckets.open(rule.catalog.name()).map(|client| (rule, client)));
                }
                Rule::Paused(_) => {}
            }
        }
        let keys = || {
            mixed.iter().flat_map(|(name, bucket)| bucket.unmatched.iter().map(|key| (*name, key)))
        };
        let missing = |(rule, client)| Missing::new(rule, (client, options), keys());
        let missing = catalogs.into_iter().map(missing).collect();
        mixed.retain(|_, bucket| !bucket.unmatched.is_empty());
        Ok(Comparison { in_use, mixed, missing, origin })
    }

    /// Whether it must see the backup's rows.
    pub fn is_needed(&self) -> bool {
        !self.in_use.is_empty() || !self.mixed.is_empty()
    }

    /// Compares some rows of the backup with this name.
    pub fn add(&mut self, backup: &[u8], bucket: &str, rows: &[Key]) -> Result<(), Failed> {
        for (whole, unfinished) in &self.in_use {
            if unfinished.as_deref() != Some(backup)
                && whole.buckets.iter().any(|known| known.name() == bucket)
                && rows.iter().any(|row| link(whole, bucket, &row.key) == Link::Linked)
            {
                let refusal = both_have(whole, unfinished.is_some(), self.origin);
                return Err(refusal.line("note", NOTHING_CHANGED));
            }
        }
        self.mixed.get_mut(bucket).map_or(Ok(()), |bucket| bucket.compare(rows))?;
        self.missing.iter_mut().try_for_each(|missing| missing.add(bucket, rows))
    }

    /// Ends it, after the last row.
    pub fn finish(mut self) -> Result<Kept, Failed> {
        self.mixed.values_mut().try_for_each(MixedBucket::list_shrunk_again)?;
        let finish =
            |MixedBucket { client, conflicts, unmatched, kept, equal, combined, .. }| {
                let units = unmatched.iter().filter_map(|key| (conflicts.unit)(key));
                let units = units.map(<[u8]>::to_vec).collect();
                KeptRows {
                    client,
                    conflicts,
                    keys: kept,
                    equal,
                    combined,
                    unmatched,
                    units,
                    has_warned: false,
                }
            };
        Ok(Kept(self.mixed.into_iter().map(|(name, bucket)| (name, finish(bucket))).collect()))
    }
}

impl MixedBucket {
    fn read(
        mut client: Client,
        conflicts: Conflicts,
        role: fn(&[u8]) -> Role,
    ) -> Result<MixedBucket, Failed> {
        let mut unmatched = BTreeSet::new();
        any_key(&mut client, |key| {
            if matches!(role(key), Role::Data | Role::Auxiliary) {
                unmatched.insert(Bytes::copy_from_slice(key));
            }
            false
        })?;
        let (kept, equal, combined, shrunk) = Default::default();
        Ok(MixedBucket { client, conflicts, unmatched, kept, equal, combined, shrunk })
    }

    /// A service that has consumed a row leaves others, which show that it must not come back.
    fn list_shrunk_again(&mut self) -> Result<(), Failed> {
        if !self.shrunk.is_empty() {
            any_key(&mut self.client, |key| {
                let unit = (self.conflicts.unit)(key);
                if unit.is_some_and(|unit| self.shrunk.contains(unit)) && !self.equal.contains(key)
                {
                    self.unmatched.insert(Bytes::copy_from_slice(key));
                }
                false
            })?;
        }
        Ok(())
    }

    fn compare(&mut self, rows: &[Key]) -> Result<(), Failed> {
        let shared = Vec::from_iter(rows.iter().filter(|row| self.unmatched.contains(&row.key)));
        let gets = Vec::from_iter(shared.iter().map(|row| Command::read(["GET"]).word(&row.key)));
        if gets.is_empty() {
            return Ok(());
        }
        for (row, answer) in shared.into_iter().zip(self.client.pipeline(&gets)) {
            let found = answer.map_err(Failed::call)?.bytes().map(Bytes::copy_from_slice);
            let exists = found.is_some();
            let unit = (self.conflicts.unit)(&row.key);
            self.shrunk.extend(unit.filter(|_| !exists).map(<[u8]>::to_vec));
            let Some(cluster) = found.filter(|value| *value != row.value) else {
                self.equal.extend(self.unmatched.take(&row.key).filter(|_| exists));
                continue;
            };
            // The key is a slice of a whole block, which must not stay in memory.
            let key = Bytes::copy_from_slice(&row.key);
            let difference = Difference { key, backup: row.value.clone(), cluster };
            match (self.conflicts.choose)(&difference) {
                Choice::Replace => {}
                Choice::Keep => drop(self.kept.insert(difference.key)),
                Choice::Combine(value) if value == difference.cluster => {
                    self.equal.insert(difference.key);
                }
                Choice::Combine(_) => drop(self.combined.insert(difference.key)),
                Choice::Refuse(what) => {
                    let failed =
                        Failed::new(Exit::Conflict, what).help("restore into a new cluster");
                    return Err(failed.line("note", NOTHING_CHANGED));
                }
            }
        }
        Ok(())
    }
}

impl Kept {
    /// Removes those of the backup's rows that must not be stored as they are, and says so once. It
    /// stores the combined ones.
    pub fn remove_from(&mut self, bucket: &str, rows: &mut Vec<Key>) -> Result<(), Failed> {
        let Some(kept) = self.0.get_mut(bucket) else { return Ok(()) };
        let before = rows.len();
        rows.retain(|row| {
            let unit = (kept.conflicts.unit)(&row.key);
            !kept.keys.contains(&row.key) && !unit.is_some_and(|unit| kept.units.contains(unit))
        });
        let combined = Vec::from_iter(rows.extract_if(.., |row| kept.combined.contains(&row.key)));
        if rows.len() < before && !std::mem::replace(&mut kept.has_warned, true) {
            let what = kept.conflicts.what;
            say(&format!("warning: the cluster keeps its own state of {what}, not the backup's"));
        }
        rows.retain(|row| !kept.equal.contains(&row.key));
        let store = |row| combine(&mut kept.client, kept.conflicts, row, true).map(drop);
        combined.iter().try_for_each(store)
    }

    /// What its service calls this unit, if the cluster keeps its own.
    pub fn keeps(&self, bucket: &str, unit: &[u8]) -> Option<&'static str> {
        self.0.get(bucket).filter(|kept| kept.units.contains(unit)).map(|kept| kept.conflicts.what)
    }

    /// Whether the comparison has found this key with another value, and so has decided about it.
    pub fn has_compared(&self, bucket: &str, key: &[u8]) -> bool {
        self.0.get(bucket).is_some_and(|kept| kept.unmatched.contains(key))
    }
}

/// Decides about a row by the value that the cluster has now, and stores the result. Returns `false`
/// instead if that would replace the cluster's value, and `may_replace` is not set.
pub fn combine(
    client: &mut Client,
    conflicts: Conflicts,
    row: &Key,
    may_replace: bool,
) -> Result<bool, Failed> {
    let (Key { key, value: backup, .. }, choose) = (row, conflicts.choose);
    transact(client, |txn| {
        let differing = txn.get(key)?.filter(|cluster| cluster != backup);
        let is_protected = differing.is_some() && !may_replace;
        let choice = differing.map_or(Choice::Replace, |cluster| {
            choose(&Difference { key: key.clone(), backup: backup.clone(), cluster })
        });
        let value = match choice {
            Choice::Replace if is_protected => return Ok(Ok(false)),
            Choice::Replace => backup.clone(),
            Choice::Combine(value) => value,
            Choice::Keep => return Ok(Ok(true)),
            Choice::Refuse(what) => return Ok(Err(Failed::new(Exit::Conflict, what))),
        };
        txn.write(Command::write(["SET"]).word(key).word(value));
        Ok(Ok(true))
    })?
}

const NOTHING_CHANGED: &str = "nothing was changed";

/// The refusal to mix linked rows.
pub fn both_have(Whole { what, flag, .. }: &Whole, is_unfinished: bool, origin: Origin) -> Failed {
    let message = match is_unfinished {
        true => format!("the cluster has {what} from the unfinished restore of another backup"),
        false => format!(
            "both the backup and the cluster have {what}, which cannot be merged because their \
             ids belong to one cluster at one time"
        ),
    };
    let first = if is_unfinished { "repeat that restore with --merge, " } else { "" };
    let help =
        format!("{first}restore into a new cluster, or restore the rest with --merge --{flag}");
    Failed::new(Exit::Conflict, message).help(origin.help(&help))
}

/// Refuses the rows of a service that was half restored when they were saved.
pub fn check_finished(whole: &Whole, rows: &[Key]) -> Result<(), Failed> {
    if rows.iter().all(|row| row.key != UNFINISHED) {
        return Ok(());
    }
    let Whole { what, flag, .. } = whole;
    let message = format!("the backup was taken during a restore, and has only some of the {what}");
    Err(Failed::new(Exit::No, message).help(format!("use another backup, or add --{flag}")))
}
