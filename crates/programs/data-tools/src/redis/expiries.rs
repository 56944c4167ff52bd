//! Keeps keys from expiring in the cluster before they expire in the source.
//!
//! A Redis replica never expires a key by itself: it waits for the primary's `DEL`. Otherwise a key
//! could be gone when the command that extends its TTL arrives. The cluster is no replica, and the
//! import can be killed at any time, so it cannot switch expiry off and on again later.
//!
//! Instead, every key is stored with its real expiry time, and the import remembers that time.
//! Shortly before it comes, the import gives the key a short lease, and renews the lease until the
//! source deletes the key or changes its TTL. [`Expiries::settle`] restores the real times. If the
//! import is killed, only keys that were about to expire live longer, by at most one lease.
//!
//! Invariant: if a key or hash field has a TTL in the cluster, it is the one recorded here. A
//! record may outlive its TTL, which does no harm, because leases are written with `XX`.

use super::pieces::Words;
use base::Bytes;
use state::redis::args::{is, natural};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// A key gets a lease this long before it would expire. The import may stall for this long.
const MARGIN_MS: u64 = 30_000;
/// The first lease. Later ones grow with the delay, so that a long import renews a key rarely.
const LEASE_MS: u64 = 60_000;
const LEASE_MS_MAX: u64 = 600_000;
/// A record is dropped once the source's changes are stored up to this long after its time.
const FORGET_MS: u64 = 600_000;

/// A key, or a field of a hash. The fields of a key sort right after it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    key: Box<[u8]>,
    field: Option<Box<[u8]>>,
}

/// Milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    real_ms: u64,
    stored_ms: u64,
}

#[derive(Debug, Default)]
struct Database {
    records: BTreeMap<Rc<Target>, Expiry>,
    by_stored_ms: BTreeSet<(u64, Rc<Target>)>,
}

/// The expiry times of everything that was imported.
#[derive(Debug, Default)]
pub struct Expiries {
    databases: BTreeMap<u8, Database>,
    /// The earliest time that any key was stored with since the last renewal.
    earliest_ms: Option<u64>,
    /// All changes that the source made before this time are stored.
    pub caught_up_ms: u64,
}

impl Expiries {
    /// Records when a key or field expires, and returns the time to store it with.
    pub fn record(
        &mut self,
        database: u8,
        (key, field): (&[u8], Option<&[u8]>),
        real_ms: u64,
        now_ms: u64,
    ) -> u64 {
        let stored_ms = if real_ms > now_ms + MARGIN_MS { real_ms } else { now_ms + LEASE_MS };
        self.earliest_ms = Some(self.earliest_ms.map_or(stored_ms, |it| it.min(stored_ms)));
        self.database(database).insert(target(key, field), Expiry { real_ms, stored_ms });
        stored_ms
    }

    /// When a hash field really expires, if it was ever given a TTL.
    pub fn of_field(&self, database: u8, key: &[u8], field: &[u8]) -> Option<u64> {
        let records = &self.databases.get(&database)?.records;
        records.get(&target(key, Some(field))).map(|expiry| expiry.real_ms)
    }

    /// Follows a [translated](super::translate) command, and rewrites the expiry time in it.
    pub fn follow(&mut self, database: u8, words: &mut Words, now_ms: u64) {
        let name = words[0].to_ascii_lowercase();
        let Some(key) = words.get(1).cloned() else { return self.flushed(database, &name) };
        let number = |at: usize| natural(words.get(at)?).ok();
        let option = |name, from| (from..words.len()).find(|at| is(&words[*at], name));
        let place = |at: usize| u8::try_from(number(at)?).ok();
        let mut time_at = None;
        match (&name[..], &words.get(2).cloned()) {
            (b"del" | b"unlink", _) => {
                words[1..].iter().for_each(|key| drop(self.database(database).take(key)));
            }
            (b"persist", _) => self.database(database).remove(&target(&key, None)),
            (b"set", _) if option("keepttl", 3).is_some() => {}
            (b"set", _) => {
                self.database(database).take(&key);
                time_at = option("pxat", 3).map(|at| at + 1);
            }
            (b"restore", _) => {
                self.database(database).take(&key);
                time_at = number(2).filter(|ms| *ms > 0).map(|_| 2);
            }
            (b"pexpireat", _) => time_at = Some(2),
            (b"hpexpireat", _) => {
                let (Some(real_ms), Some(fields)) = (number(2), option("fields", 3)) else {
                    return;
                };
                let record = |it: &Bytes| self.record(database, (&key, Some(it)), real_ms, now_ms);
                let stored_ms = words.iter().skip(fields + 2).map(record).max();
                if let Some(stored_ms) = stored_ms {
                    words[2] = stored_ms.to_string().into();
                }
                return;
            }
            (b"hdel", _) => {
                let records = self.database(database);
                words[2..].iter().for_each(|field| records.remove(&target(&key, Some(field))));
            }
            (b"rename" | b"renamenx", Some(to)) => self.carry((database, &key), (database, to)),
            (b"move", _) => {
                place(2).into_iter().for_each(|to| self.carry((database, &key), (to, &key)));
            }
            (b"copy", Some(to)) => {
                let other = option("db", 3).and_then(|at| place(at + 1)).unwrap_or(database);
                let records = self.database(database).of_key(&key);
                self.database(other).replace(to, records);
            }
            (b"swapdb", _) => {
                if let (Some(one), Some(other)) = (place(1), place(2)) {
                    let first = std::mem::take(self.database(one));
                    let second = std::mem::replace(self.database(other), first);
                    if one != other {
                        *self.database(one) = second;
                    }
                }
            }
            _ => self.flushed(database, &name),
        }
        if let Some((at, real_ms)) = time_at.and_then(|at| Some((at, number(at)?))) {
            words[at] = self.record(database, (&key, None), real_ms, now_ms).to_string().into();
        }
    }

    /// Whether a lease is due.
    pub fn is_due(&self, now_ms: u64) -> bool {
        self.earliest_ms.is_some_and(|earliest| earliest <= now_ms + MARGIN_MS)
    }

    /// Returns the commands that renew all leases that are due, each with its database, and the
    /// time before which they must be stored.
    pub fn renew(&mut self, now_ms: u64) -> (Vec<(u8, Words)>, Option<u64>) {
        let mut commands = Vec::new();
        for (number, database) in &mut self.databases {
            while let Some((stored_ms, target)) = database.by_stored_ms.first().cloned()
                && stored_ms <= now_ms + MARGIN_MS
            {
                let real_ms = database.records[&target].real_ms;
                if real_ms + FORGET_MS < self.caught_up_ms {
                    database.remove(&target);
                    commands.push((*number, command(&target, real_ms)));
                    continue;
                }
                let lease_ms = now_ms.saturating_sub(real_ms).clamp(LEASE_MS, LEASE_MS_MAX);
                commands.push((*number, command(&target, now_ms + lease_ms)));
                database.insert(target, Expiry { real_ms, stored_ms: now_ms + lease_ms });
            }
        }
        let first = |database: &Database| database.by_stored_ms.first().map(|(ms, _)| *ms);
        let earliest_ms = self.databases.values().filter_map(first).min();
        (commands, std::mem::replace(&mut self.earliest_ms, earliest_ms))
    }

    /// Returns the commands that give all keys with a lease their real expiry times.
    pub fn settle(self) -> impl Iterator<Item = (u8, Words)> {
        self.databases.into_iter().flat_map(|(number, database)| {
            let leased = database.records.into_iter().filter(|(_, it)| it.stored_ms != it.real_ms);
            leased.map(move |(target, expiry)| (number, command(&target, expiry.real_ms)))
        })
    }

    fn database(&mut self, number: u8) -> &mut Database {
        self.databases.entry(number).or_default()
    }

    fn carry(&mut self, from: (u8, &[u8]), to: (u8, &[u8])) {
        let records = self.database(from.0).take(from.1);
        self.database(to.0).replace(to.1, records);
    }

    fn flushed(&mut self, database: u8, command: &[u8]) {
        match command {
            b"flushall" => self.databases.clear(),
            b"flushdb" => drop(self.databases.remove(&database)),
            _ => {}
        }
    }
}

impl Database {
    fn insert(&mut self, target: impl Into<Rc<Target>>, expiry: Expiry) {
        let target = target.into();
        self.remove(&target);
        self.by_stored_ms.insert((expiry.stored_ms, Rc::clone(&target)));
        self.records.insert(target, expiry);
    }

    fn remove(&mut self, target: &Target) {
        if let Some((target, expiry)) = self.records.remove_entry(target) {
            self.by_stored_ms.remove(&(expiry.stored_ms, target));
        }
    }

    /// The records of a key and its fields.
    fn of_key(&self, key: &[u8]) -> Vec<(Rc<Target>, Expiry)> {
        let records = self.records.range(target(key, None)..).take_while(|(it, _)| *it.key == *key);
        records.map(|(target, expiry)| (Rc::clone(target), *expiry)).collect()
    }

    fn take(&mut self, key: &[u8]) -> Vec<(Rc<Target>, Expiry)> {
        let records = self.of_key(key);
        records.iter().for_each(|(target, _)| self.remove(target));
        records
    }

    /// Gives a key the records of another one.
    fn replace(&mut self, key: &[u8], records: Vec<(Rc<Target>, Expiry)>) {
        self.take(key);
        for (old, expiry) in records {
            self.insert(target(key, old.field.as_deref()), expiry);
        }
    }
}

fn target(key: &[u8], field: Option<&[u8]>) -> Target {
    Target { key: key.into(), field: field.map(Box::from) }
}

/// The command that changes an expiry time, unless the target has lost its TTL.
fn command(target: &Target, at_ms: u64) -> Words {
    let (key, at) = (Bytes::copy_from_slice(&target.key), at_ms.to_string().into());
    match target.field.as_deref().map(Bytes::copy_from_slice) {
        None => vec!["PEXPIREAT".into(), key, at, "XX".into()],
        Some(field) => {
            vec!["HPEXPIREAT".into(), key, at, "XX".into(), "FIELDS".into(), "1".into(), field]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::translate::tests::{line, words};
    use super::*;

    fn follow(expiries: &mut Expiries, command: &str) -> String {
        let mut words = words(command);
        expiries.follow(0, &mut words, 0);
        line(&words)
    }

    fn lines(commands: impl IntoIterator<Item = (u8, Words)>) -> Vec<String> {
        commands.into_iter().map(|(number, words)| format!("{number} {}", line(&words))).collect()
    }

    #[test]
    fn only_a_key_that_is_about_to_expire_gets_a_lease() {
        let mut expiries = Expiries::default();
        assert_eq!(follow(&mut expiries, "SET far v PXAT 100000"), "SET far v PXAT 100000");
        assert_eq!(follow(&mut expiries, "SET near v PXAT 5"), "SET near v PXAT 60000");
        assert_eq!(follow(&mut expiries, "SET pxat pxat"), "SET pxat pxat");
        assert!(!expiries.is_due(29_999) && expiries.is_due(30_000));
        let (commands, before_ms) = expiries.renew(30_000);
        assert_eq!(lines(commands), ["0 PEXPIREAT near 90000 XX"]);
        assert_eq!(before_ms, Some(60_000));
        follow(&mut expiries, "DEL near");
        assert_eq!(lines(expiries.renew(70_000).0), ["0 PEXPIREAT far 130000 XX"]);
        assert_eq!(lines(expiries.settle()), ["0 PEXPIREAT far 100000 XX"]);
    }

    #[test]
    fn records_go_where_their_keys_go() {
        let mut expiries = Expiries::default();
        for command in [
            "PEXPIREAT a 1",
            "HPEXPIREAT a 2 FIELDS 2 f g",
            "HDEL a g",
            "PEXPIREAT b 3",
            "RENAME a b",
            "COPY b c DB 2",
            "PERSIST b",
            "MOVE b 1",
            "SWAPDB 1 3",
            "PEXPIREAT d 4",
            "FLUSHDB ASYNC",
        ] {
            follow(&mut expiries, command);
        }
        let expected = [
            "2 PEXPIREAT c 1 XX",
            "2 HPEXPIREAT c 2 XX FIELDS 1 f",
            "3 HPEXPIREAT b 2 XX FIELDS 1 f",
        ];
        assert_eq!(lines(expiries.settle()), expected);
    }

    #[test]
    fn a_record_that_the_source_never_deletes_is_forgotten() {
        let mut expiries = Expiries::default();
        follow(&mut expiries, "PEXPIREAT emptied 5");
        expiries.caught_up_ms = 700_000;
        assert_eq!(lines(expiries.renew(700_000).0), ["0 PEXPIREAT emptied 5 XX"]);
        assert!(!expiries.is_due(u64::MAX / 2));
    }
}
