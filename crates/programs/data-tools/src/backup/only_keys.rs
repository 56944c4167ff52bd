//! `--only keys:BUCKET[/PREFIX]`.
//!
//! The journal has the number of the blocks that are stored. A large collection arrives in pieces, so
//! the journal also names those that were begun since, and a continued restore
//! [completes](super::remainder) them.

use super::file::{Bucket, DUMP, Key, Part, SLICE, count_keys};
use super::keys::{DATABASES, client_of, is_large, value_of};
use super::once::InUse;
use super::only::{Attempt, Staying};
use super::target::{Item, Source};
use super::{Writing, buckets, settings, sliced};
use base::{Bytes, base64};
use client::{Client, Command, Options};
use cmdline::Done;
use kit::cli::report::{Exit, Failed, say};
use kit::extract::Request;
use serde_json::{Value, json};
use state::redis::rdb;

/// What has been stored.
#[derive(Clone, Default)]
struct Stored {
    blocks: u64,
    keys: u64,
    kept: Staying,
}

struct Loader<'a> {
    writing: Writing,
    attempt: &'a mut Attempt,
    overwrites: bool,
    /// How many blocks with chosen keys have been read.
    blocks: u64,
    stored: Stored,
    /// The last state in which no collection was under way.
    resumable: Stored,
    /// The large collections since then, which the cluster did not have.
    begun: Vec<Bytes>,
    /// Whether this restore has created the bucket.
    is_new: bool,
}

/// Returns the line that says what was restored.
pub fn restore(
    source: &mut dyn Source,
    options: Options,
    request: &Request,
    attempt: &mut Attempt,
) -> Result<String, Failed> {
    let [(from, prefix), (to, new_prefix)] =
        [&request.name, &request.new_name].map(|name| name.split_once('/').unwrap_or((name, "")));
    if [from, to].iter().any(|bucket| bucket.is_empty() || bucket.starts_with('_')) {
        let what = "expected keys:BUCKET[/PREFIX], with a database from 0 to 15 or a user's bucket";
        return Err(Failed::new(Exit::Usage, what));
    }
    let (mut number, mut saved, mut target) = (database(from), None, None);
    let writing = Writing { in_use: Some(InUse::default()), ..Writing::new(options) };
    let overwrites = request.overwrites;
    let (blocks, stored, resumable, begun, is_new) = Default::default();
    let mut loader =
        Loader { writing, attempt, overwrites, blocks, stored, resumable, begun, is_new };
    let (mut expired, now) = (0, super::now_ms());
    loop {
        let next = source.next(&|item| match item {
            Item::Keys(database) => number == Some(database),
            Item::Settings => loader.is_new,
            Item::Series(..) | Item::Rest => false,
        });
        // If this fails too, the journal has an earlier position.
        let next = next.inspect_err(|_| drop(target.map(|bucket| loader.save(bucket))));
        let Some(part) = next? else { break };
        match part {
            Part::Bucket(it) if is_named(&it, from) => {
                (number, saved) = (Some(it.number), Some(it))
            }
            Part::Keys { database, mut keys } if number == Some(database) => {
                keys.retain(|key| key.key.starts_with(prefix.as_bytes()));
                loader.blocks += u64::from(!keys.is_empty());
                // Restoring one would only delete the key that has its name by now.
                let ended = keys.extract_if(.., |key| has_expired(key, now));
                expired += count_keys(&Vec::from_iter(ended));
                for key in &mut keys {
                    key.key = [new_prefix.as_bytes(), &key.key[prefix.len()..]].concat().into();
                }
                if keys.is_empty() {
                    continue;
                }
                let to = match target {
                    Some(to) => to,
                    None => *target.insert(loader.open(saved.as_ref(), to, &keys[0].key)?),
                };
                loader.load(to, keys).inspect_err(|_| drop(loader.save(to)))?;
            }
            Part::Settings(all) if loader.is_new => {
                let copy = |saved| settings::copy_limit(&loader.writing.options, &all, saved, to);
                saved.as_ref().map_or(Ok(()), copy)?;
            }
            _ => {}
        }
    }
    if expired > 0 {
        say(&format!("warning: {expired} keys have expired since they were saved"));
    } else if loader.stored.keys == 0 {
        return Err(request.missing("key in"));
    }
    loader.stored.kept.report(loader.stored.keys, "keys", request)
}

impl Loader<'_> {
    /// Opens the bucket that gets the keys, and takes up an interrupted restore. Returns its number.
    fn open(&mut self, saved: Option<&Bucket>, name: &str, first: &Bytes) -> Result<u32, Failed> {
        let (number, is_new) = open_bucket(&mut self.writing, saved, name)?;
        let position = self.attempt.position();
        self.is_new = is_new || position["bucket"] == number && position["is_new"] == true;
        // A bucket that was dropped and created again has another number.
        if position["bucket"] != number {
            return Ok(number);
        }
        let texts = |name: &str| {
            let all = position[name].as_array().into_iter().flatten();
            Vec::from_iter(all.filter_map(Value::as_str).map(str::to_owned))
        };
        let [blocks, keys, count] =
            ["blocks", "keys", "kept"].map(|name| position[name].as_u64().unwrap_or(0));
        self.stored = Stored { blocks, keys, kept: Staying { names: texts("names"), count } };
        self.resumable = self.stored.clone();
        if !self.exists(number, first)? {
            // Somebody has deleted what was stored.
            (self.stored, self.resumable) = Default::default();
        }
        let begun = texts("begun").into_iter().filter_map(|key| base64::decode(&key));
        self.writing.begun = begun.map(Bytes::from).collect();
        Ok(number)
    }

    fn load(&mut self, bucket: u32, keys: Vec<Key>) -> Done {
        if self.blocks <= self.stored.blocks {
            return Ok(());
        }
        if self.note_large(bucket, &keys)? || self.attempt.is_due() {
            self.save(bucket)?;
        }
        let is_whole = keys.last().is_some_and(|key| key.kind != SLICE);
        (self.stored.blocks, self.stored.keys) =
            (self.blocks, self.stored.keys + count_keys(&keys));
        for key in sliced::load(&mut self.writing, bucket, keys, self.overwrites)? {
            self.stored.kept.add(key.escape_ascii().to_string());
        }
        if is_whole {
            self.resumable = self.stored.clone();
            // What clients do to a complete collection must not look like a gap in it.
            if !std::mem::take(&mut self.begun).is_empty() {
                self.save(bucket)?;
            }
        }
        Ok(())
    }

    fn exists(&mut self, bucket: u32, key: &Bytes) -> Result<bool, Failed> {
        let client = client_of(&mut self.writing, bucket)?;
        let found = client.call(&Command::read(["EXISTS"]).word(key)).map_err(Failed::call)?;
        Ok(found.integer() != Some(0))
    }

    fn save(&mut self, bucket: u32) -> Done {
        let Stored { blocks, keys, kept } = &self.resumable;
        let begun = self.begun.iter().chain(&self.writing.begun);
        self.attempt.save(json!({
            "bucket": bucket, "is_new": self.is_new, "blocks": blocks, "keys": keys,
            "kept": kept.count, "names": kept.names,
            "begun": Vec::from_iter(begun.map(|key| base64::encode(key))),
        }))
    }

    /// Notes the large collections that these keys begin, and returns whether there are any.
    fn note_large(&mut self, bucket: u32, keys: &[Key]) -> Result<bool, Failed> {
        let before = self.begun.len();
        for Key { key, .. } in keys.iter().filter(|key| key.kind == SLICE || is_large(key)) {
            if !self.overwrites && !self.begun.contains(key) {
                let is_new = self.writing.begun.contains(key) || !self.exists(bucket, key)?;
                self.begun.extend(is_new.then(|| key.clone()));
            }
        }
        Ok(self.begun.len() > before)
    }
}

/// Whether a key has expired, or all fields of a hash have.
fn has_expired(key: &Key, now_ms: u64) -> bool {
    // In RDB, the types of hashes with expiring fields begin here.
    const EXPIRING_HASH: u8 = 22;
    let has_ended = |end_ms: Option<u64>| end_ms.is_some_and(|it| it <= now_ms);
    has_ended(key.ends_at_ms)
        || key.kind == DUMP
            && key.value.first() >= Some(&EXPIRING_HASH)
            && matches!(value_of(key), Ok(rdb::Value::ExpiringHash(all)) if all.iter().all(|it| has_ended(it.2)))
}

/// A user's bucket is also known by its number.
fn is_named(bucket: &Bucket, name: &str) -> bool {
    bucket.name == name || !bucket.is_system() && name.parse() == Ok(bucket.number)
}

fn database(name: &str) -> Option<u32> {
    name.parse().ok().filter(|number| *number < u32::from(DATABASES))
}

/// Finds the bucket that gets the keys, or creates it like the saved one. Returns its number, and
/// whether it is new.
fn open_bucket(
    writing: &mut Writing,
    saved: Option<&Bucket>,
    name: &str,
) -> Result<(u32, bool), Failed> {
    let mut client = Client::new(writing.options.clone());
    let find = |client: &mut Client| {
        buckets::all(client).map(|all| all.into_iter().find(|bucket| is_named(bucket, name)))
    };
    let is_new = database(name).is_none() && find(&mut client)?.is_none();
    if let Some(saved) = saved.filter(|_| is_new) {
        buckets::make(&mut client, &Bucket { number: 0, name: name.to_owned(), ..saved.clone() })?;
    }
    let found = find(&mut client)?;
    let Some(number) = database(name).or(found.as_ref().map(|bucket| bucket.number)) else {
        return Err(Failed::new(Exit::Usage, format!("there is no bucket `{name}`"))
            .help("create it with `underpin bucket create`, or name a database from 0 to 15"));
    };
    let [from, to] = [saved, found.as_ref()].map(|it| it.filter(|it| buckets::is_leaderless(it)));
    if from.map(|bucket| &bucket.kind) != to.map(|bucket| &bucket.kind) {
        let what = "keys cannot move between a leaderless or Paxos bucket and one of another kind";
        return Err(Failed::new(Exit::Conflict, what).help("name a new bucket with --as"));
    }
    writing.buckets.extend(found.map(|bucket| (bucket.number, bucket)));
    Ok((number, is_new))
}
