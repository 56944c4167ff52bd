//! Both kinds of tables against a map, and the real ones against damage.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, clippy::print_stderr)]

use super::*;
use base::Random;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

/// A directory that goes away with the test.
pub(super) struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new() -> Scratch {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("underpin-tables-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = std::fs::remove_dir_all(&path);
        Scratch(path)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Files of 4 KiB, as long as the tables are small.
fn options() -> TablesOptions {
    TablesOptions { cache_bytes: 1 << 16, file_bytes_max: 64 << 10, ..TablesOptions::default() }
}

/// Merges as a node does whose readers have all ended.
pub(super) fn settle(tables: &dyn Tables, dead: &[u64], urgency: Urgency) {
    let retention = Retention::since(tables.generation(), dead.iter().copied().collect());
    tables.compact(&retention, urgency).unwrap();
}

fn bytes_on_disk(scratch: &Scratch) -> u64 {
    let files = std::fs::read_dir(scratch.0.join("tables")).unwrap();
    files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
}

pub(super) fn key(id: u64, name: u64) -> Key {
    let mut key = id.to_be_bytes().to_vec();
    key.extend_from_slice(format!("k{name:03}").as_bytes());
    key.into()
}

const URGENCIES: [Urgency; 4] = [Urgency::Busy, Urgency::Idle, Urgency::Purge, Urgency::Full];
pub(super) const ALL: RangeLimit = RangeLimit { rows: usize::MAX, bytes: usize::MAX };

pub(super) type Rows = BTreeMap<Key, Option<Bytes>>;

fn draw_run(random: &mut Random, step: u64) -> Rows {
    (0..random.below(40))
        .map(|_| {
            let value = random
                .chance(3, 4)
                .then(|| Bytes::from(vec![step as u8; random.below(300) as usize]));
            (key(random.between(1, 3), random.below(60)), value)
        })
        .collect()
}

pub(super) fn ingest(tables: &dyn Tables, run: &Rows) -> Result<u64, TablesError> {
    tables.ingest(&mut run.iter().map(|(key, value)| (key, value.as_ref())))
}

/// All rows of a range, slice by slice.
pub(super) fn scan(
    tables: &dyn Tables,
    range: &KeyRange,
    generation: u64,
    limit: RangeLimit,
) -> Vec<(Key, Bytes)> {
    let mut rows = Vec::new();
    let mut left = range.clone();
    loop {
        let slice = tables.range(&left, generation, limit).unwrap();
        assert!(slice.rows.len() <= limit.rows);
        rows.extend(slice.rows);
        match slice.covered_until {
            Some(until) => left.start = until,
            None => return rows,
        }
    }
}

/// The last `count` rows of a range, in descending order.
fn last_rows(tables: &dyn Tables, range: &KeyRange, at: u64, count: usize) -> Vec<(Key, Bytes)> {
    let mut rows = Vec::new();
    let mut visit = |key: &Key, value: Option<&Bytes>| {
        rows.extend(value.map(|value| (key.clone(), value.clone())));
        rows.len() < count
    };
    tables.scan(range, Direction::Backward, at, &mut visit).unwrap();
    rows
}

/// Merging must come to an end, whether dead ids have rows left or not.
#[test]
fn merging_comes_to_an_end_while_ids_are_dead() {
    let scratch = Scratch::new();
    let tables = LsmTables::create(&scratch.0, options()).unwrap();
    for step in 0..5 {
        let row = |id, name| (key(id, name), Some(Bytes::from(vec![step; 200])));
        ingest(&tables, &[row(1, 1), row(2, u64::from(step))].into()).unwrap();
        ingest(&tables, &[row(2, 9)].into()).unwrap();
    }
    settle(&tables, &[2, 7], Urgency::Idle);
    let files = tables.stats();
    assert_eq!(files.rows, 1);
    settle(&tables, &[2, 7], Urgency::Full);
    assert_eq!(tables.stats(), files);
}

/// Replicas leave a node one after the other. Large ones have files of their own, and small ones share.
#[test]
fn ids_that_die_one_by_one_cost_few_rewrites() {
    for (file_bytes_max, rewrites_max) in [(1 << 20, 0), (64 << 20, 8)] {
        let scratch = Scratch::new();
        let tables =
            LsmTables::create(&scratch.0, TablesOptions { file_bytes_max, ..options() }).unwrap();
        let mut random = Random::new(1);
        let rows: Rows = (1..=40).flat_map(|id| noise(&mut random, id, 0..1_900)).collect();
        ingest(&tables, &rows).unwrap();
        let stored = tables.stats().disk_bytes;
        for id in 1..=40 {
            settle(&tables, &Vec::from_iter(1..=id), Urgency::Idle);
            let (size, live) = (bytes_on_disk(&scratch), stored / 40 * (40 - id));
            assert!(size <= live * 5 / 4, "{size} bytes are kept for {live}");
        }
        let written = tables.stats().merged_bytes;
        assert!(written <= rewrites_max * stored, "{written} bytes were written to free {stored}");
    }
}

/// Runs go in, views read old generations, merging and restarts come in between: both kinds of
/// tables say what a map says, for every generation that may still be read.
fn matches_a_map(seed: u64) {
    let mut random = Random::new(seed);
    let scratch = Scratch::new();
    let mut real = LsmTables::create(&scratch.0, options()).unwrap();
    let model = ModelTables::new();
    let mut dead: BTreeSet<u64> = BTreeSet::new();
    // The map of each readable generation, by the generations of the two.
    let mut maps: Vec<(u64, u64, BTreeMap<Key, Bytes>)> = vec![(0, 0, BTreeMap::new())];
    for step in 0..120 {
        match random.below(12) {
            0..=3 => {
                let mut run = draw_run(&mut random, step);
                run.retain(|key, _| !dead.contains(&data_id(key).unwrap()));
                let (a, b) = (ingest(&real, &run).unwrap(), ingest(&model, &run).unwrap());
                let mut map = maps.last().unwrap().2.clone();
                for (key, value) in run {
                    match value {
                        Some(value) => map.insert(key, value),
                        None => map.remove(&key),
                    };
                }
                maps.push((a, b, map));
            }
            4 | 5 => {
                let kept = random.below(maps.len() as u64) as usize;
                maps.drain(..kept);
                if random.chance(1, 20) && !dead.contains(&3) {
                    dead.insert(3);
                    maps.drain(..maps.len() - 1);
                    maps[0].2.retain(|key, _| data_id(key) != Some(3));
                }
                let urgency = *random.pick(&URGENCIES).unwrap();
                real.compact(&Retention::since(maps[0].0, dead.clone()), urgency).unwrap();
                model.compact(&Retention::since(maps[0].1, dead.clone()), urgency).unwrap();
                if urgency == Urgency::Full && !dead.is_empty() {
                    let of_dead = KeyRange::of_prefix(&3u64.to_be_bytes());
                    assert_eq!(scan(&real, &of_dead, real.generation(), ALL), [], "seed {seed}");
                }
            }
            6 if random.chance(1, 3) => {
                drop(real);
                real = LsmTables::open(&scratch.0, options()).unwrap();
                let last = maps.pop().unwrap();
                maps = vec![(real.generation(), model.generation(), last.2)];
            }
            7 | 8 => {
                let (a, b, map) = random.pick(&maps).unwrap();
                let keys: Vec<Key> =
                    (0..5).map(|_| key(random.between(1, 2), random.below(60))).collect();
                let expected: Vec<Option<Bytes>> =
                    keys.iter().map(|key| map.get(key).cloned()).collect();
                assert_eq!(real.get(&keys, *a).unwrap(), expected, "seed {seed}, step {step}");
                assert_eq!(model.get(&keys, *b).unwrap(), expected);
            }
            _ => {
                let (a, b, map) = random.pick(&maps).unwrap();
                let start = key(random.between(1, 2), random.below(60));
                let end = random.chance(2, 3).then(|| key(2, random.below(60)));
                let end = end.or(Some(key(3, 0)));
                let range = KeyRange { start, end };
                let limit = RangeLimit {
                    rows: random.between(1, 50) as usize,
                    bytes: random.between(1, 5000) as usize,
                };
                let inside = map.iter().filter(|(key, _)| range.contains(key));
                let expected: Vec<(Key, Bytes)> =
                    inside.map(|(key, value)| (key.clone(), value.clone())).collect();
                assert_eq!(scan(&real, &range, *a, limit), expected, "seed {seed}, step {step}");
                assert_eq!(scan(&model, &range, *b, limit), expected);
                let last: Vec<_> = expected.into_iter().rev().take(limit.rows).collect();
                assert_eq!(
                    last_rows(&real, &range, *a, limit.rows),
                    last,
                    "seed {seed}, step {step}"
                );
                assert_eq!(last_rows(&model, &range, *b, limit.rows), last);
            }
        }
    }
    real.verify().unwrap();
}

#[test]
fn both_kinds_match_a_map() {
    (0..12).for_each(matches_a_map);
}

#[test]
fn a_generation_that_was_given_up_is_refused() {
    let scratch = Scratch::new();
    let real = LsmTables::create(&scratch.0, options()).unwrap();
    let model = ModelTables::new();
    for tables in [&real as &dyn Tables, &model] {
        let mut random = Random::new(1);
        let old = ingest(tables, &draw_run(&mut random, 1)).unwrap();
        let new = ingest(tables, &draw_run(&mut random, 2)).unwrap();
        tables.get(&[key(1, 1)], old).unwrap();
        settle(tables, &[], Urgency::Busy);
        tables.get(&[key(1, 1)], new).unwrap();
        let refused = TablesError::NoSuchGeneration { asked: old, kept: vec![new] };
        assert_eq!(tables.get(&[key(1, 1)], old), Err(refused));
    }
}

#[test]
fn merging_gives_disk_space_back() {
    let scratch = Scratch::new();
    let tables = LsmTables::create(&scratch.0, options()).unwrap();
    let run: Rows = (0..200).map(|n| (key(1, n), Some(vec![n as u8; 500].into()))).collect();
    for _ in 0..12 {
        ingest(&tables, &run).unwrap();
        settle(&tables, &[], Urgency::Busy);
    }
    let on_disk = bytes_on_disk(&scratch);
    assert_eq!(on_disk, tables.stats().disk_bytes, "indexes and filters count too");
    assert!(on_disk < 2 * 200 * 512, "{on_disk} bytes for 200 rows of 500");
}

/// Whatever bit flips in whatever file, reads bring what was written or an error that names a file.
#[test]
fn a_flipped_bit_in_a_table_is_an_error_and_never_wrong_data() {
    let scratch = Scratch::new();
    let mut map: BTreeMap<Key, Bytes> = BTreeMap::new();
    {
        let tables = LsmTables::create(&scratch.0, options()).unwrap();
        for round in 0..5u8 {
            let run: Rows =
                (0..60).map(|n| (key(1, n), Some(vec![round ^ n as u8; 100].into()))).collect();
            ingest(&tables, &run).unwrap();
            if round == 3 {
                settle(&tables, &[], Urgency::Idle);
            }
            map.extend(run.into_iter().map(|(key, value)| (key, value.unwrap())));
        }
    }
    let files: Vec<PathBuf> = [scratch.0.clone(), scratch.0.join("tables")]
        .iter()
        .flat_map(|dir| std::fs::read_dir(dir).unwrap())
        .map(|file| file.unwrap().path())
        // Nobody reads what is in the reserve.
        .filter(|path| path.is_file() && !path.ends_with("reserve"))
        .collect();
    let pristine: Vec<(PathBuf, Vec<u8>)> =
        files.iter().map(|path| (path.clone(), std::fs::read(path).unwrap())).collect();
    let mut random = Random::new(11);
    let (mut errors, mut harmless) = (0, 0);
    for _ in 0..300 {
        let (path, content) = random.pick(&pristine).unwrap();
        let at = random.below(content.len() as u64) as usize;
        let mut damaged = content.clone();
        damaged[at] ^= 1 << random.below(8);
        std::fs::write(path, &damaged).unwrap();
        match read_all(&scratch.0) {
            Ok(rows) => {
                assert_eq!(rows, map, "{} at {at}", path.display());
                harmless += 1;
            }
            Err(TablesError::Corrupt { path, .. }) => {
                assert!(path.contains("underpin-tables"), "{path}");
                errors += 1;
            }
            Err(other) => panic!("{} at {at}: {other}", path.display()),
        }
        // Opening may have tidied up: put everything back.
        for (path, content) in &pristine {
            std::fs::write(path, content).unwrap();
        }
    }
    assert!(errors > 150, "{errors} errors, {harmless} harmless");
}

fn read_all(path: &std::path::Path) -> Result<BTreeMap<Key, Bytes>, TablesError> {
    let tables = LsmTables::open(path, options())?;
    let generation = tables.generation();
    let keys: Vec<Key> = (0..60).map(|n| key(1, n)).collect();
    let got = tables.get(&keys, generation)?;
    let limit = RangeLimit { rows: 1000, bytes: 1 << 20 };
    let rows = tables.range(&KeyRange::all(), generation, limit)?.rows;
    let rows: BTreeMap<Key, Bytes> = rows.into_iter().collect();
    for (key, value) in keys.iter().zip(got) {
        assert_eq!(rows.get(key), value.as_ref());
    }
    Ok(rows)
}

#[test]
fn a_flipped_bit_names_its_file_and_the_remedy() {
    let scratch = Scratch::new();
    let tables = LsmTables::create(&scratch.0, TablesOptions::default()).unwrap();
    let run: Rows = (0..60).map(|n| (key(1, n), Some(vec![n as u8; 100].into()))).collect();
    ingest(&tables, &run).unwrap();
    drop(tables);
    let mut files = std::fs::read_dir(scratch.0.join("tables")).unwrap();
    let file = files.next().unwrap().unwrap().path();
    let mut content = std::fs::read(&file).unwrap();
    content[1000] ^= 4;
    std::fs::write(&file, content).unwrap();
    let message = read_all(&scratch.0).unwrap_err().to_string();
    assert!(message.contains(&format!("{} at byte ", file.display())), "{message}");
    assert!(message.contains(": expected checksum"), "{message}");
    assert!(message.contains("underpin node rebuild"), "{message}");
}

#[test]
fn compression_can_be_turned_on_and_off() {
    let scratch = Scratch::new();
    let rows = |id| -> Rows { (0..200).map(|n| (key(id, n), Some(vec![7; 500].into()))).collect() };
    let mut sizes = Vec::new();
    drop(LsmTables::create(&scratch.0, options()).unwrap());
    for (id, compresses) in [(1, false), (2, true), (3, false)] {
        let tables =
            LsmTables::open(&scratch.0, TablesOptions { compresses, ..TablesOptions::default() })
                .unwrap();
        let before = tables.stats().disk_bytes;
        let generation = ingest(&tables, &rows(id)).unwrap();
        sizes.push(tables.stats().disk_bytes - before);
        let (keys, values): (Vec<_>, Vec<_>) = (1..=id).flat_map(rows).unzip();
        assert_eq!(tables.get(&keys, generation).unwrap(), values);
        tables.verify().unwrap();
    }
    assert!(sizes[1] * 4 < sizes[0] && sizes[1] * 4 < sizes[2], "{sizes:?}");
}

/// Flushes, merges and reads on threads of their own, as in a running node.
#[test]
fn reads_stay_right_beside_flushes_and_merges() {
    let scratch = Scratch::new();
    let tables = LsmTables::create(&scratch.0, options()).unwrap();
    let rounds = 60u64;
    let value = |round: u64| Bytes::from(round.to_be_bytes().to_vec());
    let first: Rows = (0..50).map(|n| (key(1, n), Some(value(0)))).collect();
    let published = AtomicU64::new(ingest(&tables, &first).unwrap());
    let base = published.load(Ordering::SeqCst);
    let tables = &tables;
    let rounds_of = std::sync::Mutex::new(BTreeMap::from([(base, 0)]));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 1..=rounds {
                let run: Rows = (0..50).map(|n| (key(1, n), Some(value(round)))).collect();
                let generation = ingest(tables, &run).unwrap();
                rounds_of.lock().unwrap().insert(generation, round);
                published.store(generation, Ordering::SeqCst);
            }
        });
        let merger = scope.spawn(move || {
            while !writer.is_finished() {
                tables.compact(&Retention::since(base, BTreeSet::new()), Urgency::Idle).unwrap();
            }
        });
        while !merger.is_finished() {
            let generation = published.load(Ordering::SeqCst);
            let round = rounds_of.lock().unwrap()[&generation];
            let keys: Vec<Key> = (0..50).map(|n| key(1, n)).collect();
            let rows = tables.get(&keys, generation).unwrap();
            assert!(rows.iter().all(|row| *row == Some(value(round))), "round {round}: {rows:?}");
            let limit = RangeLimit { rows: 100, bytes: 1 << 20 };
            let rows = tables.range(&KeyRange::all(), generation, limit).unwrap().rows;
            assert_eq!(rows.len(), 50);
            assert!(rows.iter().all(|row| row.1 == value(round)), "round {round}: {rows:?}");
        }
    });
    tables.verify().unwrap();
}

#[test]
fn tables_that_are_gone_are_not_made_again() {
    let scratch = Scratch::new();
    drop(LsmTables::create(&scratch.0, options()).unwrap());
    LsmTables::open(&scratch.0, options()).unwrap();
    std::fs::remove_file(scratch.0.join("current")).unwrap();
    let error = LsmTables::open(&scratch.0, options()).err().unwrap();
    assert!(matches!(error, TablesError::Corrupt { .. }), "{error}");
}

#[test]
fn an_error_of_the_system_says_where_it_was_and_what_to_do() {
    let scratch = Scratch::new();
    drop(LsmTables::create(&scratch.0, options()).unwrap());
    let reserve = scratch.0.join("reserve");
    std::fs::remove_file(&reserve).unwrap();
    std::fs::create_dir(&reserve).unwrap();
    let message = LsmTables::open(&scratch.0, options()).err().unwrap().to_string();
    assert!(message.contains(&format!("the reserve in {}: ", scratch.0.display())), "{message}");
    assert!(message.contains("Is a directory"), "{message}");
    assert!(message.contains("check the disk, then start the node again"), "{message}");
}

/// Rows of noise, 100 bytes each, that no compression makes small.
pub(super) fn noise(random: &mut Random, id: u64, numbers: std::ops::Range<u64>) -> Rows {
    let mut noise = || Bytes::from((0..100).map(|_| random.u64() as u8).collect::<Vec<u8>>());
    numbers.map(|n| (key(id, n), Some(noise()))).collect()
}

/// The error names the block in which the bit flipped, or where the list behind the blocks begins.
#[test]
fn a_flipped_bit_in_a_table_is_found_to_the_block() {
    const BLOCK_BYTES: u64 = 5 << 10;
    let scratch = Scratch::new();
    let tables = LsmTables::create(&scratch.0, TablesOptions::default()).unwrap();
    ingest(&tables, &noise(&mut Random::new(5), 1, 0..500)).unwrap();
    let mut files = std::fs::read_dir(scratch.0.join("tables")).unwrap();
    let file = files.next().unwrap().unwrap().path();
    let pristine = std::fs::read(&file).unwrap();
    let bytes = pristine.len() as u64;
    for at in (0..bytes).step_by(97) {
        let mut damaged = pristine.clone();
        damaged[at as usize] ^= 1;
        std::fs::write(&file, damaged).unwrap();
        let Err(TablesError::Corrupt { offset: Some(offset), .. }) = tables.verify() else {
            panic!("{at} was not seen");
        };
        assert!(offset <= at && at < offset + BLOCK_BYTES, "{offset} for {at} of {bytes}");
    }
}

#[test]
fn a_run_that_was_only_prepared_is_lost_in_a_crash() {
    let tables = ModelTables::new();
    let run: Rows = [(key(1, 1), Some(Bytes::from_static(b"v")))].into();
    let prepared = tables.prepare(&mut run.iter().map(|(key, value)| (key, value.as_ref())));
    assert_eq!(tables.generation(), 0);
    drop(prepared.clone());
    assert_eq!(tables.get(&[key(1, 1)], 0).unwrap(), [None]);
    let generation = tables.publish(prepared).unwrap();
    assert_eq!(tables.get(&[key(1, 1)], generation).unwrap(), [Some(Bytes::from_static(b"v"))]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_point_read_loads_little_of_a_file_whose_filter_exceeds_the_cache() {
    let bytes_read = || {
        let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap()
    };
    let scratch = Scratch::new();
    let tables =
        LsmTables::create(&scratch.0, TablesOptions { file_bytes_max: 1 << 30, ..options() })
            .unwrap();
    let rows = (0..200_000).map(|name| (key(1, name), Some(Bytes::new()))).collect();
    let generation = ingest(&tables, &rows).unwrap();
    let (keys, before) = (Vec::from_iter((0..100).map(|n| key(1, n * 1_999))), bytes_read());
    assert!(tables.get(&keys, generation).unwrap().iter().all(Option::is_some));
    let each = (bytes_read() - before) / 100;
    assert!(each < 32 << 10, "a read loaded {each} bytes");
}

/// 4,000 rows of 1 KB, in files of 32 KiB.
fn filled(scratch: &Scratch) -> LsmTables {
    let options = TablesOptions { file_bytes_max: 512 << 10, ..options() };
    let tables = LsmTables::create(&scratch.0, options).unwrap();
    // Later runs reach beyond the earlier ones at both ends.
    for first in [3, 4, 2, 5, 1, 6, 0, 7] {
        change(&tables, (first..4_000).step_by(8), Some(Bytes::from(vec![1; 1_000])));
    }
    tables
}

/// Ingests a run, and lets the tables merge as an idle node does.
fn change(tables: &dyn Tables, names: impl Iterator<Item = u64>, value: Option<Bytes>) {
    ingest(tables, &names.map(|name| (key(1, 1_000 + name), value.clone())).collect()).unwrap();
    settle(tables, &[], Urgency::Idle);
}

fn live_rows(tables: &dyn Tables) -> (usize, u64) {
    let slice = tables.range(&KeyRange::all(), tables.generation(), ALL).unwrap();
    (slice.rows.len(), slice.tombstones)
}

#[test]
fn deleted_rows_give_their_space_back() {
    let scratch = Scratch::new();
    let tables = filled(&scratch);
    let before = tables.stats().disk_bytes;
    change(&tables, (0..4_000).filter(|name| name % 10 > 0), None);
    let after = bytes_on_disk(&scratch);
    assert!(after < before / 8, "{after} of {before} bytes");
    assert_eq!(live_rows(&tables), (400, 0));
    drop(tables);
    assert_eq!(live_rows(&LsmTables::open(&scratch.0, options()).unwrap()).0, 400);
}

#[test]
fn a_purge_rewrites_only_the_files_that_have_deleted_rows() {
    let scratch = Scratch::new();
    let tables = filled(&scratch);
    change(&tables, 2_000..2_002, None);
    let before = tables.stats();
    assert_eq!(live_rows(&tables), (3_998, 2));
    settle(&tables, &[], Urgency::Purge);
    assert_eq!(live_rows(&tables), (3_998, 0));
    let written = tables.stats().merged_bytes - before.merged_bytes;
    assert!(written < before.disk_bytes / 20, "{written} bytes were written for two rows");
}

#[test]
fn few_deletes_of_large_rows_count_by_the_bytes_that_they_free() {
    let (tables, mut random) = (ModelTables::new(), Random::new(1));
    let large = |value: Option<Bytes>| (0..160).map(move |name| (key(2, name), value.clone()));
    let mut rows = noise(&mut random, 1, 0..10_000);
    rows.extend(large(Some(vec![0; 100_000].into())));
    ingest(&tables, &rows).unwrap();
    let before = tables.stats().disk_bytes;
    ingest(
        &tables,
        &noise(&mut random, 1, 10_000..12_000).into_iter().chain(large(None)).collect(),
    )
    .unwrap();
    settle(&tables, &[], Urgency::Busy);
    let after = tables.stats();
    assert!(after.disk_bytes < before / 10, "{after:?} of {before} bytes");
    assert!(after.merged_bytes < before / 10, "{after:?} of {before} bytes");
}

#[test]
fn files_that_are_large_for_their_store_give_their_garbage_back() {
    let (scratch, mut random) = (Scratch::new(), Random::new(1));
    let large_files = TablesOptions { file_bytes_max: 8 << 20, ..options() };
    let tables = LsmTables::create(&scratch.0, large_files).unwrap();
    ingest(&tables, &noise(&mut random, 1, 10_000..20_000)).unwrap();
    drop(tables);
    let tables = LsmTables::open(&scratch.0, options()).unwrap();
    let before = tables.stats().disk_bytes;
    ingest(&tables, &noise(&mut random, 1, 10_000..20_000)).unwrap();
    settle(&tables, &[], Urgency::Idle);
    let after = tables.stats();
    assert!(after.disk_bytes < before * 3 / 2, "{after:?} of {before} bytes");
}

#[test]
fn appended_rows_are_written_once() {
    let (tables, mut random) = (ModelTables::new(), Random::new(1));
    for first in (1_000_000..1_060_000).step_by(300) {
        let mut rows = noise(&mut random, 1, first..first + 300);
        rows.extend(noise(&mut random, 2, first..first + 300));
        ingest(&tables, &rows).unwrap();
        settle(&tables, &[], Urgency::Busy);
    }
    let stats = tables.stats();
    assert!(stats.merged_bytes < stats.flushed_bytes / 4 && stats.runs <= 5, "{stats:?}");
}

/// Its data id lies between two others, which are overwritten meanwhile and share their files.
#[test]
fn a_replica_that_arrives_beside_other_writes_is_written_once() {
    let written = |rows_in_flush: u64| {
        let (tables, mut random) = (ModelTables::new(), Random::new(1));
        for flush in 0..200 {
            let first = 1_000_000 + flush * rows_in_flush;
            let mut rows = noise(&mut random, 2, first..first + rows_in_flush);
            [1, 3].into_iter().for_each(|id| rows.extend(noise(&mut random, id, 0..2)));
            ingest(&tables, &rows).unwrap();
            settle(&tables, &[], Urgency::Busy);
        }
        settle(&tables, &[], Urgency::Idle);
        assert_eq!(live_rows(&tables).0 as u64, 4 + 200 * rows_in_flush);
        tables.stats()
    };
    let (without, with) = (written(0), written(300));
    let merged = with.merged_bytes.saturating_sub(without.merged_bytes);
    assert!(merged < with.flushed_bytes / 10, "{with:?}, and {without:?} without it");
}

#[test]
fn a_reader_keeps_only_the_files_that_it_has_yet_to_read() {
    let scratch = Scratch::new();
    let tables = filled(&scratch);
    let (old, before) = (tables.generation(), bytes_on_disk(&scratch));
    let keep = |from: u64| {
        let rest = KeyRange { start: key(1, 1_000 + from), end: None };
        let older = [(old, vec![rest.clone()])].into();
        let retention = Retention { from: tables.generation(), older, dead: BTreeSet::new() };
        tables.compact(&retention, Urgency::Idle).unwrap();
        let rows = scan(&tables, &rest, old, ALL);
        assert!(rows.len() as u64 == 4_000 - from && rows.iter().all(|(_, value)| value[0] == 1));
        bytes_on_disk(&scratch)
    };
    for round in 2..6 {
        let value = Some(Bytes::from(vec![round; 1_000]));
        ingest(&tables, &(1_000..5_000).map(|name| (key(1, name), value.clone())).collect())
            .unwrap();
        assert!(keep(0) < before * 9 / 4, "the versions in between are not kept");
    }
    assert!(keep(3_000) < before * 3 / 2);
    let refused = tables.get(&[key(1, 1_000)], old);
    assert!(matches!(refused, Err(TablesError::Released { .. })), "{refused:?}");
    settle(&tables, &[], Urgency::Idle);
    assert_eq!(bytes_on_disk(&scratch), tables.stats().disk_bytes);
}

#[test]
fn the_scrubber_reports_a_damaged_file_that_nobody_reads() {
    let scratch = Scratch::new();
    let mut driver = driver::Driver::new(filled(&scratch));
    let period = TablesOptions::default().scrub_period;
    driver.rest();
    assert_eq!(driver.report.damage, None);
    let files = std::fs::read_dir(scratch.0.join("tables")).unwrap().map(|it| it.unwrap().path());
    let file = files.max().unwrap();
    let mut content = std::fs::read(&file).unwrap();
    content[1_000] ^= 4;
    std::fs::write(&file, content).unwrap();
    for _ in 0..1_000 {
        driver.now = driver.now + period / 800;
        driver.wait(Duration::ZERO);
    }
    let damage = driver.report.damage.clone().expect("a period has passed");
    assert!(damage.starts_with(&format!("{} at byte 0: ", file.display())), "{damage}");
    driver.dead = [1].into();
    driver.rest();
    assert_eq!(driver.report.damage, None, "the file is gone");
}
