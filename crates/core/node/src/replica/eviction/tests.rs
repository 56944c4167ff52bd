//! Compares a cache's estimate with its true size, under random commands on all types.

use super::*;
use base::{Bytes, Random};
use state::keyspace::cache::Policy;
use state::{Command, Machine, Rows, ShardKind};
use std::collections::BTreeSet;

const CACHE: Bucket = Bucket(1);

struct Table(BTreeMap<RowKey, Bytes>);

impl Rows for Table {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.0.get(key).cloned()
    }
}

/// A shard's leader without its log.
struct Leader {
    table: Table,
    machine: Machine,
    caches: Caches,
    now: Stamp,
    random: Random,
    /// Whether some writes do not know what they replace.
    is_forgetful: bool,
}

impl Leader {
    fn new(seed: u64, is_forgetful: bool) -> Leader {
        let mut caches = Caches::default();
        let limit = CacheLimit { bytes: 1 << 20, policy: Policy::NoEviction };
        caches.set_limits([(CACHE, (limit, limit.bytes))].into());
        let (table, machine) = (Table(BTreeMap::new()), Machine::new(ShardKind::Kv));
        let (now, random) = (Stamp(1 << 60), Random::new(seed));
        let mut leader = Leader { table, machine, caches, now, random, is_forgetful };
        leader.move_hand();
        leader
    }

    fn apply(&mut self, command: &Command) {
        self.now.0 += 1_000_000;
        let mut changes = Changes::new();
        self.machine.apply(self.now, command, &self.table, &mut changes);
        let look_up = |at: &RowKey| match self.table.get(at) {
            _ if self.is_forgetful && self.random.below(2) == 0 => Lookup::Unknown,
            row => row.map_or(Lookup::Absent, Lookup::Found),
        };
        self.caches.note(&changes, look_up, &mut BTreeMap::new());
        for change in changes {
            match change {
                Change::Put(at, row) => drop(self.table.0.insert(at, row)),
                Change::Delete(at) => drop(self.table.0.remove(&at)),
                Change::Reset(space) => self.table.0.retain(|at, _| at.space != space),
            }
        }
    }

    fn run_random_command(&mut self) {
        let random = &mut self.random;
        let (count, bytes) = [(1, 10), (200, 10), (40, 500), (3, 9_000)][random.below(4) as usize];
        let kind = ["string", "list", "hash", "set", "zset", "stream"][random.below(6) as usize];
        let [key, other] = [(); 2].map(|()| format!("{kind}{}", random.below(3)));
        let mut elements = |before: &str| {
            let element = |_| format!(" {before} {:0bytes$}", random.below(300));
            String::from_iter((0..count).map(element))
        };
        let [plain, paired] = ["", "1"].map(&mut elements);
        let line = match (kind, random.below(10)) {
            (_, 0) => format!("DEL {key}"),
            (_, 1) => format!("RENAME {key} {other}"),
            (_, 2) => format!("COPY {key} {other} REPLACE"),
            ("string", _) => format!("APPEND {key} {}", plain.replace(' ', "")),
            ("list", 3..6) => format!("LTRIM {key} 0 20"),
            ("list", _) => format!("LPUSH {key} {plain}"),
            ("hash", 3..5) => format!("HDEL {key} {plain}"),
            ("hash", _) => format!("HSET {key} {} 1", &paired[2..]),
            ("set", 3..5) => format!("SPOP {key} 50"),
            ("set", _) => format!("SADD {key} {plain}"),
            ("zset", 3..5) => format!("ZREMRANGEBYRANK {key} 0 50"),
            ("zset", _) => format!("ZADD {key} {paired}"),
            _ => format!("XADD {key} MAXLEN 5 * {paired}"),
        };
        let words = line.split_whitespace().map(|word| Bytes::from(word.to_owned()));
        self.apply(&Command::Kv(Batch::one(CACHE, Op::Command(words.collect()))));
    }

    /// Deletes the next pages that are garbage.
    fn sweep(&mut self) {
        let spans = self.machine.due_spans(self.now);
        let is_due =
            |at: &&RowKey| spans.iter().any(|it| it.0 == at.space && it.1.contains(&at.key));
        let due = self.table.0.keys().filter(is_due).map(|at| (at.space, at.key.clone()));
        let commands = self.machine.sweep_commands(due);
        commands.iter().for_each(|command| self.apply(command));
    }

    /// Reads a slice of a random length, if the hand wants one. Returns whether it did.
    fn move_hand(&mut self) -> bool {
        let Some((mut slice, range)) = self.caches.next_slices(true, self.now, true).pop() else {
            return false;
        };
        let rows = Vec::from_iter(self.rows().filter(|(place, _)| range.contains(place)));
        let (taken, rest) = rows.split_at(rows.len().min(1 + self.random.below(200) as usize));
        slice.feed(taken.iter().cloned(), rest.first().map(|(place, _)| place));
        self.caches.found(true, slice, self.now);
        true
    }

    fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> + use<'_> {
        let rows = self.table.0.iter().filter(|(at, _)| at.space == row::space(CACHE));
        rows.map(|(at, row)| (at.key.clone(), row.clone()))
    }

    /// The bytes of the keys, and of the pages of their values.
    fn true_bytes(&self) -> u64 {
        let values = self.table.0.iter().filter_map(|(at, row)| row::value_id_of_key(at, row));
        let values = BTreeSet::from_iter(values);
        let counts =
            |place: &Bytes| row::value_of_page(place).is_none_or(|it| values.contains(&it));
        let rows = self.rows().filter(|(place, _)| counts(place));
        rows.map(|(place, row)| (place.len() + row.len()) as u64).sum()
    }
}

#[test]
fn the_estimate_is_exact_if_writes_know_what_they_replace() {
    for seed in 0..4 {
        let mut leader = Leader::new(seed, false);
        for step in 0..400 {
            leader.run_random_command();
            if step % 7 == 0 {
                leader.sweep();
            }
            assert_eq!(leader.caches.used_bytes(CACHE), leader.true_bytes(), "seed {seed}, {step}");
        }
        assert!(leader.true_bytes() > 100_000, "{}", leader.true_bytes());
    }
}

#[test]
fn the_hand_corrects_the_estimate_before_it_rests() {
    for seed in 0..4 {
        let mut leader = Leader::new(seed, true);
        for step in 1..=400 {
            leader.run_random_command();
            if step % 3 == 0 {
                leader.move_hand();
            }
            if step % 7 == 0 {
                leader.sweep();
            }
            if step % 100 == 0 {
                while leader.move_hand() {}
                let estimate = leader.caches.used_bytes(CACHE);
                assert_eq!(estimate, leader.true_bytes(), "seed {seed}, {step}");
            }
        }
    }
}
