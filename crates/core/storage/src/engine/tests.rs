//! The engine over model tables, against the history of a map.

use super::*;
use crate::tables::{Direction, ModelTables, Prepared, RangeLimit, Retention, Tables, Urgency};
use base::Random;

type Map = BTreeMap<Key, Bytes>;

fn key(n: u64) -> Key {
    Key::from(format!("datum-id/{n:03}"))
}

fn value(n: u64) -> Bytes {
    Bytes::from(n.to_be_bytes().to_vec())
}

struct World {
    random: Random,
    engine: Engine,
    tables: ModelTables,
    latest: Map,
    views: BTreeMap<ViewId, Map>,
    flushes: VecDeque<(u64, Prepared)>,
    fetches: Vec<(FetchId, Vec<Key>, u64, bool)>,
    unknown: u64,
    found: u64,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::new(seed);
        let cache_bytes = random.pick(&[0, 500, 2000, 1 << 20]).copied().unwrap();
        let options = EngineOptions { memtable_bytes: 4000, cache_bytes, cache_seed: seed };
        World {
            engine: Engine::new(options, 0),
            tables: ModelTables::new(),
            latest: Map::new(),
            views: BTreeMap::new(),
            flushes: VecDeque::new(),
            fetches: Vec::new(),
            unknown: 0,
            found: 0,
            random,
        }
    }

    fn draw_key(&mut self) -> Key {
        key(self.random.below(60))
    }

    fn step(&mut self) {
        match self.random.below(21) {
            20 => {
                if let Some(id) = self.draw_view() {
                    let same = self.engine.share_view(id);
                    self.views.insert(same, self.views[&id].clone());
                }
            }
            0..=5 => self.write(),
            6 => self.freeze(),
            7 => self.publish(),
            8 => {
                let id = self.engine.open_view();
                self.views.insert(id, self.latest.clone());
            }
            9 => {
                if let Some(id) = self.draw_view() {
                    self.engine.close_view(id);
                    self.views.remove(&id);
                }
            }
            10 => self.begin_fetch(),
            11 | 12 => self.go_on_with_fetch(),
            13 => {
                let retention =
                    Retention::since(self.engine.oldest_generation(), Default::default());
                self.tables.compact(&retention, Urgency::Idle).unwrap();
            }
            14 | 15 => self.check_latest(),
            16 | 17 => self.check_view(),
            _ => self.check_scan(),
        }
    }

    fn draw_view(&mut self) -> Option<ViewId> {
        let ids: Vec<ViewId> = self.views.keys().copied().collect();
        self.random.pick(&ids).copied()
    }

    fn write(&mut self) {
        let mut rows = Vec::new();
        for _ in 0..self.random.between(1, 5) {
            let key = self.draw_key();
            let value = self.random.chance(2, 3).then(|| value(self.random.u64()));
            match &value {
                Some(value) => self.latest.insert(key.clone(), value.clone()),
                None => self.latest.remove(&key),
            };
            rows.push((key, value));
        }
        self.engine.write(rows);
    }

    fn freeze(&mut self) {
        if let Some(job) = self.engine.freeze() {
            self.flushes.push_back((job.id, self.tables.prepare(&mut job.rows.rows())));
        }
    }

    fn publish(&mut self) {
        if let Some((id, run)) = self.flushes.pop_front() {
            let generation = self.tables.publish(run).unwrap();
            // Fetches may be answered between the two.
            if self.random.chance(1, 2) {
                self.go_on_with_fetch();
            }
            self.engine.flushed(id, generation);
        }
    }

    fn begin_fetch(&mut self) {
        let keys: Vec<Key> = (0..self.random.between(1, 4)).map(|_| self.draw_key()).collect();
        let (id, generation) = self.engine.fetch_started(keys.clone());
        self.fetches.push((id, keys, generation, false));
    }

    fn go_on_with_fetch(&mut self) {
        if self.fetches.is_empty() {
            return;
        }
        let which = self.random.below(self.fetches.len() as u64) as usize;
        let (id, keys, generation, answered) = self.fetches[which].clone();
        if !answered && self.random.chance(4, 5) {
            let rows = self.tables.get(&keys, generation).unwrap();
            self.engine.fetched(id, rows);
            self.fetches[which].3 = true;
            return;
        }
        if answered {
            for key in &keys {
                assert_ne!(self.engine.get(key), Lookup::Unknown, "a fetched row is held");
                assert_eq!(self.resolve(key), self.latest.get(key).cloned());
            }
        }
        self.engine.fetch_ended(id);
        self.fetches.remove(which);
    }

    fn resolve(&mut self, key: &Key) -> Option<Bytes> {
        match self.engine.get(key) {
            Lookup::Found(value) => Some(value),
            Lookup::Absent => None,
            Lookup::Unknown => {
                self.unknown += 1;
                let generation = self.engine.generation();
                self.tables.get(std::slice::from_ref(key), generation).unwrap().remove(0)
            }
        }
    }

    fn check_latest(&mut self) {
        let key = self.draw_key();
        assert_eq!(self.resolve(&key), self.latest.get(&key).cloned(), "{key:?}");
        self.found += 1;
    }

    fn check_view(&mut self) {
        let Some(id) = self.draw_view() else { return };
        let key = self.draw_key();
        let seen = match self.engine.get_at(id, &key) {
            Lookup::Found(value) => Some(value),
            Lookup::Absent => None,
            Lookup::Unknown => {
                let generation = self.engine.view_generation(id);
                self.tables.get(std::slice::from_ref(&key), generation).unwrap().remove(0)
            }
        };
        assert_eq!(seen, self.views[&id].get(&key).cloned(), "{key:?} at {id:?}");
    }

    fn check_scan(&mut self) {
        let Some(id) = self.draw_view() else { return };
        let start = self.draw_key();
        let end = self.random.chance(1, 2).then(|| self.draw_key());
        let range = KeyRange { start, end };
        let mut left = range.clone();
        let mut rows = Vec::new();
        loop {
            let limit = Limit {
                rows: self.random.between(1, 20) as usize,
                bytes: self.random.between(1, 400) as usize,
                visits: self.random.between(1, 20) as usize,
            };
            let generation = self.engine.view_generation(id);
            let table_limit = RangeLimit { rows: self.random.between(1, 20) as usize, bytes: 400 };
            let (table_rows, covered) = if generation == 0 {
                (Vec::new(), None)
            } else {
                let slice = self.tables.range(&left, generation, table_limit).unwrap();
                (slice.rows, slice.covered_until)
            };
            let slice = self.engine.merge(id, &left, table_rows, covered, limit);
            rows.extend(slice.rows);
            match slice.next {
                Some(next) => {
                    assert!(next > left.start || rows.is_empty(), "a slice makes progress");
                    left.start = next;
                }
                None => break,
            }
        }
        let inside = self.views[&id].iter().filter(|(key, _)| range.contains(key));
        let expected: Vec<(Key, Bytes)> =
            inside.map(|(key, value)| (key.clone(), value.clone())).collect();
        assert_eq!(rows, expected, "{range:?} at {id:?}");
        assert_eq!(self.read_pinned(id, &range, Direction::Forward), expected);
        rows.reverse();
        assert_eq!(self.read_pinned(id, &range, Direction::Backward), rows, "{range:?} at {id:?}");
    }

    /// All rows of a range, in slices that end at a limit or because their reader has enough.
    fn read_pinned(
        &mut self,
        id: ViewId,
        range: &KeyRange,
        direction: Direction,
    ) -> Vec<(Key, Bytes)> {
        let (mut left, mut rows) = (range.clone(), Vec::new());
        loop {
            let mut draw = |most| self.random.between(1, most) as usize;
            let limit = Limit { rows: draw(20), bytes: draw(400), visits: draw(20) };
            let (before, enough) = (left.clone(), rows.len() + draw(20));
            let pinned = self.engine.pin(id, left.clone(), direction, limit);
            let read = pinned.read(Some((&self.tables, pinned.generation())), |key, value| {
                let is_wanted = rows.len() < enough;
                rows.extend(is_wanted.then(|| (key.clone(), value.clone())));
                is_wanted
            });
            let (boundary, passed) = read.unwrap();
            self.engine.note_passed(id, passed);
            match (boundary, direction) {
                (None, _) => return rows,
                (Some(start), Direction::Forward) => left.start = start,
                (end, Direction::Backward) => left.end = end,
            }
            assert!(left != before && left.and(&before) == left, "a slice makes progress");
        }
    }

    /// With no view open and everything flushed, only the cache takes memory.
    fn wind_down(&mut self) {
        for id in std::mem::take(&mut self.views).into_keys() {
            self.engine.close_view(id);
        }
        self.freeze();
        while !self.flushes.is_empty() {
            self.publish();
        }
        let (stats, kept) = (self.engine.stats(), self.engine.options.cache_bytes / 2);
        assert_eq!((stats.active_bytes, stats.unflushed), (0, 0));
        assert!(stats.frozen_bytes <= kept, "{} bytes of {kept}", stats.frozen_bytes);
        (0..60).for_each(|n| {
            let key = key(n);
            assert_eq!(self.resolve(&key), self.latest.get(&key).cloned());
        });
    }
}

#[test]
fn every_read_is_what_a_map_says() {
    let (mut unknown, mut found) = (0, 0);
    for seed in 0..200 {
        let mut world = World::new(seed);
        (0..600).for_each(|_| world.step());
        world.wind_down();
        unknown += world.unknown;
        found += world.found;
    }
    assert!(unknown > 1000 && found > 1000, "{unknown} unknown, {found} found");
}

fn engine() -> Engine {
    Engine::new(EngineOptions::default(), 0)
}

fn row(key: &'static str, value: &'static str) -> (Key, Option<Bytes>) {
    (Key::from(key), Some(Bytes::from(value)))
}

#[test]
fn an_overwritten_version_goes_at_once_unless_a_view_needs_it() {
    let mut engine = engine();
    engine.write([row("k", "first value")]);
    let one = engine.stats().active_bytes;
    engine.write([row("k", "other value")]);
    assert_eq!(engine.stats().active_bytes, one);
    let view = engine.open_view();
    engine.write([row("k", "third value")]);
    assert!(engine.stats().active_bytes > one);
    assert_eq!(engine.get_at(view, &Key::from("k")), Lookup::Found("other value".into()));
    engine.close_view(view);
    engine.write([row("k", "forth value")]);
    assert_eq!(engine.stats().active_bytes, one);
}

#[test]
fn without_tables_a_miss_is_an_answer() {
    let mut engine = engine();
    assert_eq!(engine.get(&Key::from("k")), Lookup::Absent);
    engine.write([row("k", "v")]);
    let job = engine.freeze().unwrap();
    assert_eq!(engine.get(&Key::from("other")), Lookup::Absent);
    engine.flushed(job.id, 2);
    assert_eq!(engine.get(&Key::from("other")), Lookup::Unknown);
}

#[test]
fn a_slow_fetch_does_not_bring_back_an_overwritten_row() {
    let mut engine = Engine::new(EngineOptions::default(), 7);
    let k = Key::from("k");
    let (fetch, generation) = engine.fetch_started(vec![k.clone()]);
    assert_eq!(generation, 7);
    engine.write([row("k", "new")]);
    let job = engine.freeze().unwrap();
    engine.flushed(job.id, 8);
    assert_eq!(engine.oldest_generation(), 7, "the fetch still reads it");
    engine.fetched(fetch, vec![Some("old".into())]);
    assert_eq!(engine.get(&k), Lookup::Found("new".into()));
    engine.fetch_ended(fetch);
    assert_eq!(engine.get(&k), Lookup::Found("new".into()));
    assert_eq!(engine.oldest_generation(), 8);
}

#[test]
fn a_frozen_memtable_is_kept_for_the_views_that_need_it_and_handed_out_to_be_dropped() {
    let mut engine = Engine::new(EngineOptions { cache_bytes: 0, ..EngineOptions::default() }, 0);
    engine.write([row("k", "v")]);
    let view = engine.open_view();
    let job = engine.freeze().unwrap();
    engine.flushed(job.id, 2);
    assert!(engine.take_garbage().is_empty());
    assert_eq!(engine.get_at(view, &Key::from("k")), Lookup::Found("v".into()));
    engine.close_view(view);
    assert_eq!(engine.take_garbage().len(), 1);
    assert_eq!(engine.stats().frozen_bytes, 0);
}

#[test]
fn a_view_that_stays_open_keeps_no_memtable_that_began_after_it() {
    let mut engine = Engine::new(EngineOptions { cache_bytes: 0, ..EngineOptions::default() }, 0);
    engine.write([row("k", "old")]);
    let view = engine.open_view();
    for generation in 1..=5 {
        engine.write([row("k", "new"), row("l", "new")]);
        let job = engine.freeze().unwrap();
        engine.flushed(job.id, generation);
        assert_eq!(engine.take_garbage().len(), usize::from(generation > 1));
    }
    assert_eq!(engine.get_at(view, &Key::from("k")), Lookup::Found("old".into()));
    assert_eq!(engine.get_at(view, &Key::from("l")), Lookup::Absent);
    engine.close_view(view);
    assert_eq!(engine.stats().frozen_bytes, 0);
}

#[test]
fn what_was_written_last_is_read_from_memory_though_it_became_a_table() {
    let cache_bytes = 2 * (memtable::VERSION_BYTES + 3);
    let mut engine = Engine::new(EngineOptions { cache_bytes, ..EngineOptions::default() }, 0);
    for (generation, key) in [(1, "a"), (2, "b")] {
        engine.write([row(key, "v")]);
        let job = engine.freeze().unwrap();
        engine.flushed(job.id, generation);
    }
    assert_eq!(engine.get(&Key::from("b")), Lookup::Found("v".into()));
    assert_eq!(engine.get(&Key::from("a")), Lookup::Unknown, "there is room for one");
    assert_eq!(engine.take_garbage().len(), 1);
}

#[test]
fn a_hot_read_is_answered_by_the_row_cache() {
    let mut engine = engine();
    engine.write([row("k", "v")]);
    engine.get(&Key::from("k"));
    engine.write([row("k", "w")]);
    assert_eq!(engine.get(&Key::from("k")), Lookup::Found("w".into()));
    assert_eq!((engine.stats().cache_hits, engine.stats().cache_misses), (1, 1));
}

#[test]
fn deleted_rows_count_as_work_in_a_slice() {
    let mut engine = engine();
    engine.write((0..100).map(|n| (key(n), None)));
    engine.write([(key(100), Some(value(1)))]);
    let view = engine.open_view();
    let limit = Limit { rows: 10, bytes: 1000, visits: 40 };
    let slice = engine.merge(view, &KeyRange::all(), Vec::new(), None, limit);
    assert_eq!(slice, Slice { rows: vec![], next: Some(key(40)), tombstones: 40 });
}

/// A store whose keys are numbers, with a map as its model.
struct Queue {
    engine: Engine,
    tables: ModelTables,
    model: std::collections::BTreeSet<u64>,
}

impl Queue {
    fn new() -> Queue {
        Queue { engine: engine(), tables: ModelTables::new(), model: Default::default() }
    }

    fn key(number: u64) -> Key {
        [7u64.to_be_bytes(), number.to_be_bytes()].concat().into()
    }

    fn write(&mut self, numbers: impl Iterator<Item = u64>, is_there: bool) {
        for number in numbers {
            self.engine.write([(Queue::key(number), is_there.then(Bytes::new))]);
            _ = if is_there { self.model.insert(number) } else { self.model.remove(&number) };
        }
    }

    fn flush(&mut self) {
        let Some(job) = self.engine.freeze() else { return };
        let rows = Vec::from_iter(job.rows.rows());
        self.engine.flushed(job.id, self.tables.ingest(&mut rows.into_iter()).unwrap());
    }

    /// The first rows of a view. `meanwhile` runs while each slice is with the fetch thread.
    fn read(
        &mut self,
        (view, direction): (ViewId, Direction),
        count: usize,
        mut meanwhile: impl FnMut(&mut Queue),
    ) -> Vec<u64> {
        let (mut left, mut rows) = (KeyRange::of_prefix(&7u64.to_be_bytes()), Vec::new());
        while rows.len() < count {
            let pinned = self.engine.pin(view, left.clone(), direction, Limit::new(200, 1 << 20));
            let read = pinned.read(Some((&self.tables, pinned.generation())), |key, _| {
                let is_wanted = rows.len() < count;
                rows.extend(is_wanted.then(|| u64::from_be_bytes(key[8..].try_into().unwrap())));
                is_wanted
            });
            let (boundary, passed) = read.unwrap();
            meanwhile(self);
            self.engine.note_passed(view, passed);
            match (boundary, direction) {
                (None, _) => break,
                (Some(start), Direction::Forward) => left.start = start,
                (end, Direction::Backward) => left.end = end,
            }
        }
        rows
    }

    fn first(&self, direction: Direction, count: usize) -> Vec<u64> {
        match direction {
            Direction::Forward => self.model.iter().copied().take(count).collect(),
            Direction::Backward => self.model.iter().rev().copied().take(count).collect(),
        }
    }
}

#[test]
fn a_queue_passes_each_tombstone_a_few_times_also_behind_a_row_that_stays() {
    for (direction, stuck) in
        [Direction::Forward, Direction::Backward].into_iter().flat_map(|it| [(it, 0), (it, 1)])
    {
        let (mut queue, jobs) = (Queue::new(), 10_000);
        let at = |n: u64| if direction == Direction::Forward { n } else { 2 * jobs - n };
        queue.write((0..100).map(at), true);
        for job in 100..jobs {
            queue.write([at(job)].into_iter(), true);
            queue.write([at(job - 100 + stuck)].into_iter(), false);
            if job % 3_000 == 0 {
                queue.flush();
            }
            let view = queue.engine.open_view();
            assert_eq!(queue.read((view, direction), 2, |_| ()), queue.first(direction, 2));
            queue.engine.close_view(view);
        }
        let passed = queue.engine.stats().rows_visited;
        assert!(passed < 40 * jobs, "{passed} rows, {direction:?}, {stuck} stuck");
    }
}

#[test]
fn no_gap_hides_a_row_from_any_view() {
    for seed in 0..12 {
        let (mut queue, mut random) = (Queue::new(), base::Random::new(seed));
        let mut views = VecDeque::new();
        let change = |queue: &mut Queue, random: &mut base::Random| {
            let first = random.below(3_000);
            match random.below(12) {
                0 => queue.flush(),
                1 | 2 => queue.write(first..first + random.below(1_500), false),
                3..=5 => queue.write(first..first + 1, true),
                6 => queue.write(queue.model.first().copied().into_iter(), false),
                _ => {}
            }
        };
        for _ in 0..300 {
            change(&mut queue, &mut random);
            let direction = [Direction::Forward, Direction::Backward][random.below(2) as usize];
            let count = [1, 3, usize::MAX][random.below(3) as usize];
            views.push_back((
                queue.engine.open_view(),
                direction,
                count,
                queue.first(direction, count),
            ));
            while views.len() > 3 || random.chance(2, 3) {
                let at = random.below(4) as usize % views.len().max(1);
                let Some((view, direction, count, expected)) = views.remove(at) else { break };
                let read = queue.read((view, direction), count, |it| change(it, &mut random));
                assert_eq!(read, expected, "seed {seed}");
                queue.engine.close_view(view);
            }
        }
    }
}
