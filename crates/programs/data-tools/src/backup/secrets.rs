//! The secrets in a backup: those of access keys, and those in the services' rows.
//!
//! They are saved and restored as they are stored. A cluster can use a sealed one only if its nodes
//! have the key, so a restore checks that, unless it leaves the secrets out.

use super::Hooks;
use super::file::Part;
use super::target::{Item, Source};
use base::Bytes;
use cmdline::Done;
use cmdline::session::Session;
use kit::cli::Session as _;
use kit::cli::report::{Exit, Failed};
use kit::secrets::{Row, key_of};
use serde_json::Value;
use state::users::words;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const ACCESS_KEY: &[u8] = b"accesskey:";

/// Follows the parts of a backup.
pub struct Secrets<'a> {
    hooks: &'a Hooks,
    /// The rows that may have secrets, by the numbers of their buckets.
    rows: BTreeMap<u32, Vec<&'static Row>>,
    with_users: bool,
    /// The IDs of the keys that the parts so far need, and that have not been checked.
    needed: BTreeSet<String>,
}

impl<'a> Secrets<'a> {
    pub fn new(hooks: &'a Hooks, with_users: bool) -> Secrets<'a> {
        Secrets { hooks, rows: BTreeMap::new(), with_users, needed: BTreeSet::new() }
    }

    /// Notes the keys that a part needs.
    pub fn note(&mut self, part: &Part) {
        let stored = match part {
            Part::Bucket(bucket) => {
                let rows = self.hooks.secrets_in(&bucket.name);
                return self.rows.extend((!rows.is_empty()).then_some((bucket.number, rows)));
            }
            Part::Keys { database, keys } if self.rows.contains_key(database) => {
                let stored =
                    keys.iter().filter_map(|it| (self.row(*database, &it.key)?.get)(&it.value));
                stored.collect()
            }
            Part::Users(lines) if self.with_users => {
                let words = lines.iter().flat_map(|line| words(line).into_iter().skip(2));
                let pairs =
                    words.filter_map(|it| str::from_utf8(it.strip_prefix(ACCESS_KEY)?).ok());
                pairs.filter_map(|pair| Some(pair.split_once(':')?.1.to_owned())).collect()
            }
            _ => Vec::new(),
        };
        self.needed.extend(stored.iter().filter_map(|it| key_of(it)).map(Into::into));
    }

    /// The same for all parts of a source that can skip the others.
    pub fn note_all(&mut self, source: &mut dyn Source) -> Done {
        while let Some(part) = source.next(&|item| match item {
            Item::Keys(database) => self.rows.contains_key(&database),
            Item::Series(..) | Item::Settings => false,
            Item::Rest => self.with_users,
        })? {
            self.note(&part);
        }
        Ok(())
    }

    /// The IDs of the keys that have been noted.
    pub fn needed(&self) -> &BTreeSet<String> {
        &self.needed
    }

    /// Takes the secrets out of a part.
    pub fn remove_from(&mut self, part: &mut Part) {
        match part {
            Part::Bucket(_) => self.note(part),
            Part::Keys { database, keys } => {
                for key in keys {
                    let row = self.row(*database, &key.key);
                    if let Some(value) = row.and_then(|row| (row.set)(&key.value, "")) {
                        key.value = value;
                    }
                }
            }
            Part::Users(lines) => {
                for line in lines {
                    // The second word is the user's name.
                    let all = words(line).into_iter().enumerate();
                    let kept = all.filter(|(at, word)| *at < 2 || !word.starts_with(ACCESS_KEY));
                    *line = Bytes::from(Vec::from_iter(kept.map(|(_, word)| word)).join(&b' '));
                }
            }
            _ => {}
        }
    }

    /// Fails unless the cluster can open the secrets that have been noted since the last call.
    pub fn check(&mut self, session: &Session) -> Done {
        if self.needed.is_empty() {
            return Ok(());
        }
        let report = session.json("GET", "/v1/secrets", None, Duration::ZERO)?.json()?;
        let nodes = Vec::from_iter(report["nodes"].as_array().into_iter().flatten());
        for id in std::mem::take(&mut self.needed) {
            let lacks = |node: &&&Value| {
                node["keys"].as_array().is_some_and(|keys| keys.iter().all(|key| *key != id))
            };
            let Some(node) = nodes.iter().find(lacks) else { continue };
            let what = format!(
                "the backup has secrets that are sealed with the key {id}, and node {} lacks that key",
                node["node"]
            );
            return Err(Failed::new(Exit::Denied, what).help(
                "append the original cluster's `secrets.key_file` to that of every node, and \
                 restart them; or restore everything else with --without-secrets",
            ));
        }
        Ok(())
    }

    fn row(&self, database: u32, key: &[u8]) -> Option<&'static Row> {
        self.rows.get(&database)?.iter().copied().find(|row| row.key.as_bytes() == key)
    }
}
