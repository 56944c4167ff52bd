//! One node's tables on a disk of finite size, with long readers, crashes and jobs that end in any order.
//!
//! A seed draws the sizes and the workload. Writers go on until the disk is full, and other
//! programs then take the rest. Every generation must match a model, every state must open again,
//! no merge may find less room than the planner has counted on, and deletes must bring the room
//! back.

use super::driver::Driver;
use super::tests::{ALL, Rows, key, scan};
use super::*;
use crate::disk::{Room, SimDisk};
use base::Random;

type Map = BTreeMap<Key, Bytes>;

struct World {
    seed: u64,
    random: Random,
    disk: SimDisk,
    driver: Driver<ModelTables>,
    /// What the newest generation has, and what each that is still read has.
    live: Map,
    read: BTreeMap<u64, Map>,
    ids: Vec<u64>,
    /// How many keys an id may have, and the size of their values.
    names: u64,
    value_bytes: u64,
    memtable_bytes: u64,
    jobs_at_once: usize,
}

impl World {
    fn new(seed: u64) -> World {
        let (mut random, disk) = (Random::new(seed), SimDisk::new());
        let memtable_bytes = 4 << random.between(10, 12);
        disk.set_capacity(Some(memtable_bytes * random.between(10, 26)));
        let file_bytes_max = memtable_bytes << random.below(3);
        let options = TablesOptions { file_bytes_max, ..ModelTables::options(2 * memtable_bytes) };
        let mut driver = Driver::new(ModelTables::on(disk.clone(), options));
        driver.rest();
        World {
            seed,
            disk,
            driver,
            live: Map::new(),
            read: BTreeMap::new(),
            ids: (1..=1 << random.below(5)).collect(),
            names: 1 << random.between(9, 22),
            value_bytes: 64 << random.below(4),
            memtable_bytes,
            jobs_at_once: 0,
            random,
        }
    }

    /// Flushes a run, while tasks end in any order.
    fn flush(&mut self, rows: Rows) {
        self.driver.flush(rows.clone());
        let deadline = self.driver.now + Duration::from_secs(600);
        while self.driver.unflushed > 0 || self.random.chance(3, 4) {
            let stats = self.driver.tables.stats();
            assert!(
                self.driver.now < deadline,
                "seed {}: a flush never fits: {stats:?}",
                self.seed
            );
            self.jobs_at_once = self.jobs_at_once.max(self.driver.tasks.len());
            match self.driver.tasks.len() as u64 {
                tasks @ 1.. if self.random.chance(1, 3) => {
                    self.driver.end_task(self.random.below(tasks) as usize)
                }
                _ => self.driver.work(),
            }
        }
        for (key, value) in rows {
            match value {
                Some(value) => self.live.insert(key, value),
                None => self.live.remove(&key),
            };
        }
    }

    fn write(&mut self, step: u64) {
        let (mut rows, mut bytes) = (Rows::new(), 0);
        let (is_appending, size) =
            (self.random.chance(1, 5), self.random.below(self.memtable_bytes) + 1);
        while bytes < size {
            // Some runs have only the first and the last id, and reach over the others.
            let ends = [self.ids[0], self.ids[self.ids.len() - 1]];
            let id = *self.random.pick(if step % 7 < 3 { &ends } else { &self.ids }).unwrap();
            let name = if is_appending {
                9_000_000 + step * 100 + rows.len() as u64
            } else {
                self.random.below(self.names)
            };
            let length = self.random.below(self.value_bytes);
            let value =
                self.random.chance(9, 10).then(|| Bytes::from(vec![step as u8; length as usize]));
            bytes += length + 30;
            rows.insert(key(id, name), value);
        }
        self.flush(rows);
    }

    /// A reader begins, goes on or ends, an id dies, or the node crashes.
    fn disturb(&mut self) {
        let generation = self.driver.tables.generation();
        let reader = self.random.pick(&Vec::from_iter(self.read.keys().copied())).copied();
        match (self.random.below(40), reader) {
            (0..3, _) => {
                self.driver.readers.insert(generation, vec![KeyRange::all()]);
                self.read.insert(generation, self.live.clone());
            }
            (3..8, Some(reader)) => {
                self.check_reader(reader);
                let rest = &mut self.driver.readers.get_mut(&reader).unwrap()[0];
                rest.start =
                    rest.start.clone().max(key(*self.random.pick(&self.ids).unwrap(), 500));
            }
            (8..11, Some(reader)) => self.end_reader(reader),
            (11, None) if self.random.chance(1, 3) => self.replace_an_id(),
            (12, _) => {
                let dead = std::mem::take(&mut self.driver.dead);
                self.driver = Driver::new(self.driver.tables.reopened());
                (self.driver.dead, self.read) = (dead, BTreeMap::new());
                self.driver.work();
            }
            (13, _) => self.check(),
            _ => {}
        }
    }

    fn replace_an_id(&mut self) {
        let id = self.ids.remove(self.random.below(self.ids.len() as u64) as usize);
        self.ids.push(self.ids.iter().chain(&self.driver.dead).fold(id, |a, b| a.max(*b)) + 1);
        self.driver.dead.insert(id);
        self.live.retain(|key, _| data_id(key) != Some(id));
    }

    fn end_reader(&mut self, generation: u64) {
        self.check_reader(generation);
        self.read.remove(&generation);
        self.driver.readers.remove(&generation);
    }

    fn end_readers(&mut self) {
        Vec::from_iter(self.read.keys().copied()).into_iter().for_each(|it| self.end_reader(it));
        self.driver.rest();
    }

    fn check_reader(&self, generation: u64) {
        let rest = &self.driver.readers[&generation][0];
        let expected = self.read[&generation].range(rest.start.clone()..);
        let found = scan(&self.driver.tables, rest, generation, ALL);
        assert!(found.iter().map(|(key, value)| (key, value)).eq(expected), "seed {}", self.seed);
    }

    fn check(&self) {
        let tables = self.driver.tables.reopened();
        let found = Map::from_iter(scan(&tables, &KeyRange::all(), tables.generation(), ALL));
        assert!(found == self.live, "seed {}: the tables open with other rows", self.seed);
    }

    fn live_bytes(&self) -> u64 {
        self.live.iter().map(|(key, value)| (8 + key.len() + value.len()) as u64).sum()
    }

    /// Deletes about half of the keys: scattered ones, or a range.
    fn delete(&mut self) {
        let mut keys = Vec::from_iter(self.live.keys().cloned());
        if self.random.chance(2, 3) {
            keys.sort_by_cached_key(|_| self.random.u64());
        }
        keys.truncate(keys.len() * self.random.between(4, 9) as usize / 10);
        for keys in keys.chunks(self.memtable_bytes as usize / 200) {
            self.flush(keys.iter().map(|key| (key.clone(), None)).collect());
        }
    }
}

/// Returns whether the disk became full, and the most jobs that ran at a time.
fn run(seed: u64) -> (bool, usize) {
    let mut world = World::new(seed);
    let mut was_full = false;
    for step in 0..400 {
        if world.driver.room != Room::Ample {
            // A node ends the long reads on a full disk, and merges may then make room again.
            world.end_readers();
            was_full = world.driver.room != Room::Ample;
            if was_full {
                break;
            }
        }
        world.write(step);
        world.disturb();
    }
    world.end_readers();
    assert_eq!(world.driver.misfits, 0, "seed {seed}: a merge has exceeded the space");
    if was_full && world.random.chance(1, 2) {
        world.disk.set_capacity(Some(world.disk.external_bytes()));
    }
    let (before, live_before) = (world.disk.external_bytes(), world.live_bytes());
    world.delete();
    world.driver.rest();
    world.check();
    let (stats, deleted) = (world.driver.tables.stats(), live_before - world.live_bytes());
    let freed = before.saturating_sub(world.disk.external_bytes());
    assert!(freed >= deleted * 3 / 4, "seed {seed}: {freed} bytes for {deleted}: {stats:?}");
    assert_eq!(world.driver.room, Room::Ample, "seed {seed}: {stats:?}");
    let reserve = world.driver.tables.store().space().reserve;
    assert_eq!(
        world.disk.external_bytes(),
        stats.disk_bytes + reserve,
        "seed {seed}: a file is left over"
    );
    (was_full, world.jobs_at_once)
}

fn campaign(seeds: std::ops::Range<u64>) {
    let outcomes = Vec::from_iter(seeds.map(run));
    let full = outcomes.iter().filter(|(was_full, _)| *was_full).count();
    assert!(full > outcomes.len() / 4, "only {full} disks have become full");
    assert!(outcomes.iter().any(|(_, jobs)| *jobs > 1), "no jobs have run side by side");
}

#[test]
fn tables_stay_right_on_a_finite_disk_and_deletes_free_it() {
    campaign(0..60);
}

#[test]
#[ignore = "deep tier"]
fn deep_tables_stay_right_on_a_finite_disk_and_deletes_free_it() {
    campaign(60..3_000);
}

/// Tables with 100 KB in rows of 100 bytes, all of which a run then overwrites.
fn overwritten() -> (Driver<ModelTables>, Rows) {
    let rows = super::tests::noise(&mut Random::new(1), 1, 0..1_000);
    let mut driver = Driver::new(ModelTables::new());
    driver.flush(rows.clone());
    driver.rest();
    (driver, rows)
}

#[test]
fn flushes_go_on_beside_merges_until_the_debt_is_whole() {
    let (mut driver, rows) = overwritten();
    let mut debts = Vec::new();
    for part in Vec::from_iter(rows).chunks(100).cycle().take(40) {
        driver.flush(part.iter().cloned().collect());
        (0..6).for_each(|_| driver.work());
        debts.push((driver.debt, driver.unflushed));
    }
    assert!(debts.is_sorted() && debts[0].0 == 0, "{debts:?}");
    assert!(debts.iter().any(|(debt, _)| (20..80).contains(debt)), "it rises by steps: {debts:?}");
    assert!(debts.iter().all(|(debt, waiting)| *waiting == 0 || *debt == 100), "{debts:?}");
    assert!(driver.unflushed > 0, "{debts:?}");
    driver.rest();
    assert_eq!((driver.debt, driver.unflushed, driver.tables.stats().garbage_bytes), (0, 0, 0));
}

#[test]
fn few_tombstones_are_purged_on_request_or_when_reads_keep_passing_them() {
    let (mut driver, _) = overwritten();
    let tombstones = |driver: &Driver<ModelTables>| {
        driver.tables.range(&KeyRange::all(), driver.tables.generation(), ALL).unwrap().tombstones
    };
    let scattered =
        |first: u64| (first..1_000).step_by(25).map(|name| (key(1, name), None)).collect();
    driver.upkeep.request_purge();
    driver.flush(scattered(0));
    driver.rest();
    assert_eq!(tombstones(&driver), 0);
    driver.flush(scattered(1));
    driver.rest();
    (0..50).for_each(|_| assert!(tombstones(&driver) > 30));
    driver.rest();
    assert_eq!(tombstones(&driver), 0);
}

#[test]
fn with_ample_room_the_reserve_comes_back_before_the_merges_end() {
    let mut driver = Driver::new(ModelTables::on(SimDisk::new(), ModelTables::options(1 << 20)));
    driver.rest();
    driver.upkeep.log_needs(1);
    driver.work();
    assert_eq!(driver.room, Room::Headroom);
    driver.upkeep.log_needs(0);
    for _ in 0..2 {
        driver.upkeep.retain(Retention::default());
        driver.now = driver.now + Duration::from_secs(1);
        driver.work();
    }
    assert_eq!(driver.room, Room::Ample);
}
