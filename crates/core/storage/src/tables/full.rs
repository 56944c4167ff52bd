//! Tests with real files on a completely full file system. Deletes must free space, whatever filled
//! the disk and in whatever order they come.
//!
//! These tests mount a file system. Where the system does not allow that, they fail, and can be
//! skipped by the name of this module.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, clippy::print_stdout)]

use super::driver::Driver;
use super::tests::{ALL, Rows, Scratch, ingest, key, scan};
use super::*;
use crate::disk::Room;
use base::Random;
use std::io::Write;
use std::path::{Path, PathBuf};

/// One key in this many is kept.
const KEPT: usize = 10;

/// Runs the calling test again, in a process that alone sees a file system of 4 MiB, and does `test`
/// there.
fn on_a_small_disk(test: impl FnOnce(&Path)) {
    if let Some(small) = std::env::var_os("UNDERPIN_SMALL_DIR") {
        test(Path::new(&small));
        return println!("it has run");
    }
    let (scratch, thread) = (Scratch::new(), std::thread::current());
    std::fs::create_dir_all(&scratch.0).unwrap();
    let script = r#"mount -t tmpfs -o size=4m none "$UNDERPIN_SMALL_DIR" &&
        exec "$0" --include-ignored --nocapture --exact "$1""#;
    let mut command = std::process::Command::new("unshare");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", script]);
    command.arg(std::env::current_exe().unwrap()).arg(thread.name().unwrap());
    let output =
        command.env("UNDERPIN_SMALL_DIR", &scratch.0).output().expect("unshare, of util-linux");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.success() && said.contains("it has run"),
        "on a mount of its own: {said}"
    );
}

/// Tables on that file system, and what is in them.
struct Filled {
    driver: Driver<LsmTables>,
    options: TablesOptions,
    live: BTreeMap<Key, Bytes>,
    random: Random,
    scratch: Scratch,
    filler: PathBuf,
}

impl Drop for Filled {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.filler);
    }
}

fn noise(random: &mut Random, longest: u64) -> Bytes {
    (0..random.below(longest)).map(|_| random.u64() as u8).collect()
}

impl Filled {
    /// With files of `file_bytes`.
    fn empty(small: &Path, file_bytes: u64, reserve_bytes: u64, seed: u64) -> Filled {
        let scratch = Scratch(small.join("tables-of-a-test"));
        let (file_bytes_max, cache_bytes) = (32 * file_bytes, 1 << 16);
        let options = TablesOptions {
            file_bytes_max,
            cache_bytes,
            reserve_bytes,
            ..TablesOptions::default()
        };
        let mut driver = Driver::new(LsmTables::create(&scratch.0, options.clone()).unwrap());
        driver.rest();
        let (live, random, filler) = (BTreeMap::new(), Random::new(seed), small.join("filler"));
        Filled { driver, options, live, random, scratch, filler }
    }

    /// Runs that overlap, of which some are merged, until none fits. Another program takes the rest.
    fn draw(small: &Path, seed: u64) -> Filled {
        let mut random = Random::new(seed);
        let (file_bytes, reserve) = (16 << random.between(10, 13), random.between(400, 800) << 10);
        let mut filled = Filled::empty(small, file_bytes, reserve, seed);
        let (longest, merged) = (256 << random.below(5), random.between(0, 3));
        loop {
            let rows = random.between(10, 200_000 / (longest + 50));
            let row = |_| {
                (
                    key(random.between(1, 2), random.below(1_000_000)),
                    Some(noise(&mut random, longest)),
                )
            };
            if filled.add((0..rows).map(row).collect()) == Err(TablesError::Full) {
                break;
            }
            if random.chance(merged, 3) {
                filled.merge();
            }
        }
        filled.take_the_rest();
        filled
    }

    fn take_the_rest(&self) {
        let mut filler = std::fs::File::create(&self.filler).unwrap();
        while filler.write_all(&[1; 512]).is_ok() {}
    }

    fn add(&mut self, run: Rows) -> Result<(), TablesError> {
        ingest(&self.driver.tables, &run)?;
        self.live.extend(run.into_iter().filter_map(|(key, value)| Some((key, value?))));
        Ok(())
    }

    /// Merges as long as there is more to do, and room for it.
    fn merge(&self) {
        let retention = Retention::since(self.driver.tables.generation(), BTreeSet::new());
        let merged = self.driver.tables.compact(&retention, Urgency::Busy);
        assert!(matches!(merged, Ok(()) | Err(TablesError::Full)), "{merged:?}");
    }

    /// Flushes deletes as a node does, and returns the room that it has in the end.
    fn delete(&mut self, keys: &[Key]) -> Room {
        keys.iter().for_each(|key| drop(self.live.remove(key)));
        self.driver.flush(keys.iter().map(|key| (key.clone(), None)).collect());
        self.driver.rest();
        assert_eq!(self.driver.unflushed, 0, "the reserve has room for deletes");
        self.driver.room
    }

    /// Nine keys of ten, in any order.
    fn victims(&mut self) -> Vec<Key> {
        let mut keys: Vec<(u64, Key)> =
            self.live.keys().map(|key| (self.random.u64(), key.clone())).collect();
        keys.sort();
        keys.drain(..keys.len() / KEPT);
        keys.into_iter().map(|(_, key)| key).collect()
    }

    fn disk_bytes(&self) -> u64 {
        self.driver.tables.stats().disk_bytes
    }

    fn restart(&mut self) {
        self.driver = Driver::new(LsmTables::open(&self.scratch.0, self.options.clone()).unwrap());
    }

    /// Exactly what is live is there, now and after a restart.
    fn check(&mut self) {
        for _ in 0..2 {
            let tables = &self.driver.tables;
            let found = scan(tables, &KeyRange::all(), tables.generation(), ALL);
            assert_eq!(found.into_iter().collect::<BTreeMap<_, _>>(), self.live);
            tables.verify().unwrap();
            self.restart();
        }
    }
}

#[test]
fn a_full_disk_refuses_runs_and_goes_on_once_there_is_room() {
    on_a_small_disk(|small| {
        let ballast = small.join("ballast");
        std::fs::write(&ballast, vec![1; 1 << 20]).unwrap();
        let mut filled = Filled::draw(small, 1);
        let (tables, run) = (&filled.driver.tables, Rows::from([(key(3, 0), Some(Bytes::new()))]));
        assert_eq!(ingest(tables, &run), Err(TablesError::Full));
        tables.retain(&Retention::since(tables.generation(), BTreeSet::new()));
        let files = std::fs::read_dir(filled.scratch.0.join("tables")).unwrap().count();
        assert_eq!(files, tables.stats().tables, "what was begun is gone");
        std::fs::remove_file(&ballast).unwrap();
        filled.add(run).unwrap();
        filled.check();
    });
}

#[test]
fn deletes_in_any_order_make_room() {
    on_a_small_disk(|small| (0..6).for_each(|seed| delete_from_filling(small, seed)));
}

#[test]
#[ignore = "deep tier"]
fn deep_deletes_in_any_order_make_room() {
    on_a_small_disk(|small| (6..100).for_each(|seed| delete_from_filling(small, seed)));
}

fn delete_from_filling(small: &Path, seed: u64) {
    let mut filled = Filled::draw(small, seed);
    let (before, victims) = (filled.disk_bytes(), filled.victims());
    // No more than the reserve has room for, as in a memtable.
    let run = victims.len() / filled.random.between(1, 8) as usize + 1;
    let run = run.min(filled.options.reserve_bytes as usize / 64);
    let room = victims.chunks(run).map(|keys| filled.delete(keys)).last();
    let live: usize = filled.live.iter().map(|(key, value)| key.len() + value.len()).sum();
    let stats = filled.driver.tables.stats();
    assert!(
        room == Some(Room::Ample) && stats.disk_bytes <= live as u64 * 3 / 2 + (64 << 10),
        "seed {seed}: {room:?}; {before} bytes, {live} of them live, became {stats:?}"
    );
    filled.check();
}

#[test]
fn dead_ids_make_room() {
    on_a_small_disk(|small| {
        let mut filled = Filled::draw(small, 3);
        filled.driver.dead = [1, 2].into();
        filled.driver.rest();
        assert_eq!((filled.driver.room, filled.disk_bytes()), (Room::Ample, 0));
    });
}

#[test]
fn a_deleted_range_frees_its_space() {
    on_a_small_disk(|small| {
        let mut filled = Filled::empty(small, 64 << 10, 128 << 10, 1);
        // Three tables of a database grow side by side.
        for first in (1_000..).step_by(30) {
            let keys = (1..=3)
                .flat_map(|table| (first..first + 30).map(move |n| key(1, 100_000 * table + n)));
            let run: Rows = keys.map(|key| (key, Some(noise(&mut filled.random, 2_000)))).collect();
            if filled.add(run) == Err(TablesError::Full) {
                break;
            }
            filled.merge();
        }
        filled.take_the_rest();
        let dropped = filled.live.range(key(1, 200_000)..key(1, 300_000));
        let (dropped, before) =
            (Vec::from_iter(dropped.map(|it| it.0.clone())), filled.disk_bytes());
        filled.delete(&dropped);
        let after = filled.disk_bytes();
        assert!(after < before * 7 / 10, "{after} of {before} bytes are left");
        filled.check();
    });
}

/// Keys are stored in the order of their hashes, so the deletes of a prefix are scattered like this.
#[test]
fn scattered_deletes_free_space_where_only_small_merges_fit() {
    on_a_small_disk(|small| {
        for seed in 0..4 {
            let mut filled = Filled::empty(small, 16 << (10 + seed % 2 * 2), 128 << 10, seed);
            for every in [10, 4] {
                while filled.driver.room == Room::Ample {
                    let random = &mut filled.random;
                    let rows = (0..200).map(|_| (key(1, random.u64()), Some(noise(random, 400))));
                    let run: Rows = rows.collect();
                    filled.add(run).unwrap();
                    filled.driver.rest();
                }
                let before = filled.disk_bytes();
                let victims = Vec::from_iter(filled.live.keys().step_by(every).cloned());
                assert_eq!(filled.delete(&victims), Room::Ample, "seed {seed}, 1 of {every}");
                let freed = before - filled.disk_bytes();
                assert!(
                    freed > before / (2 * every as u64),
                    "seed {seed}: {freed} of {before} bytes"
                );
            }
            filled.check();
        }
    });
}

/// Each flush adds a run, and the runs that filled the disk could not be merged with them at once.
#[test]
fn slow_deletes_leave_few_runs_and_tables_that_open_and_can_be_emptied() {
    on_a_small_disk(|small| {
        let mut filled = Filled::empty(small, 64 << 10, 128 << 10, 1);
        for first in 0..3 {
            let keys = (first..3_000).step_by(3).map(|name| key(1, 1_000 + name));
            let run: Rows = keys.map(|key| (key, Some(noise(&mut filled.random, 1_000)))).collect();
            filled.add(run).unwrap();
        }
        filled.take_the_rest();
        for name in 0..400 {
            filled.delete(&[key(1, 1_000 + name), key(1, 3_999 - name)]);
            assert!(filled.driver.tables.stats().runs < 16);
            if name == 300 {
                filled.check();
            }
        }
        filled.driver.dead = [1].into();
        filled.driver.rest();
        assert_eq!((filled.driver.room, filled.disk_bytes()), (Room::Ample, 0));
    });
}
