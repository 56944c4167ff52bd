//! The cache of ranges beside a map, on nodes that write behind each other's backs.

use crate::clock::{database, run, run_seed, sleep};
use crate::transactions::{MINUTE, b, cluster, get, metric, set};
use bytes::Bytes;
use kit::metrics::Registry;
use std::collections::BTreeMap;
use std::time::Duration;
use underpin_sql_store::Direction::{Backward, Forward};
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::{KeyRange, Options, Store, Transaction, View};

type Model = BTreeMap<Bytes, Bytes>;

const KEYS: u64 = 3_000;

fn key(number: u64) -> Bytes {
    b(format!("k{number:04}"))
}

fn between(first: u64, end: u64) -> KeyRange {
    KeyRange { start: key(first), end: Some(key(end)) }
}

async fn write(store: &Store, writes: Vec<(u64, Option<Bytes>)>, model: &mut Model) {
    let txn = store.begin(RepeatableRead);
    for (number, value) in writes {
        match value {
            Some(value) => {
                model.insert(key(number), value.clone());
                txn.put(key(number), value).unwrap();
            }
            None => {
                model.remove(&key(number));
                txn.delete(key(number)).unwrap();
            }
        }
    }
    txn.commit().await.unwrap();
}

async fn check(txn: &Transaction, model: &Model, draw: impl Fn(u64) -> u64) {
    let (first, direction) = (draw(KEYS), [Forward, Backward][draw(2) as usize]);
    let mut range = between(first, first + draw([3, 40, 900][draw(3) as usize]));
    range.end = range.end.filter(|_| draw(20) > 0);
    let rows = model.range(range.start.clone()..).take_while(|(key, _)| range.contains(key));
    let mut expected = Vec::from_iter(rows.map(|(key, value)| (key.clone(), value.clone())));
    if direction == Backward {
        expected.reverse();
    }
    let scan = txn.scan(range.clone(), direction, View::Snapshot).expecting(1 << draw(10));
    assert!(scan.collect().await.unwrap() == expected, "{range:?}, {direction:?}");
    let hot = draw([20, KEYS][draw(2) as usize]);
    assert_eq!(get(txn, &format!("k{hot:04}")).await.as_ref(), model.get(&key(hot)));
}

#[test]
fn cached_ranges_agree_with_a_map_at_every_snapshot() {
    let sizes = [(64 << 20, 64 << 20), (100 << 10, 64 << 20), (64 << 20, 20_000)];
    for (seed, (range_cache_bytes, tail_bytes)) in (0..).zip(sizes) {
        run_seed(seed, async move {
            let (small_bytes, step_bytes) = (150_000, 150_000);
            let options = Options {
                range_cache_bytes,
                tail_bytes,
                small_bytes,
                step_bytes,
                ..Options::default()
            };
            let (_network, stores) = cluster(options).await;
            let draw = |below: u64| stores[0].database().random() % below;
            let (mut model, mut readers) = (Model::new(), Vec::new());
            for round in 0..120 {
                // The second is a large transaction.
                let count = [1_300, 5_000].get(round % 40).copied().unwrap_or_else(|| 1 + draw(3));
                let value = |_| {
                    (
                        draw([20, KEYS, KEYS][draw(3) as usize]),
                        (draw(5) > 0).then(|| b(round.to_string())),
                    )
                };
                let writes = (0..count).map(value).collect();
                write(&stores[draw(3) as usize], writes, &mut model).await;
                let reader = stores[draw(2) as usize].begin(RepeatableRead);
                reader.snapshot().await.unwrap();
                readers.push((reader, model.clone()));
                for _ in 0..12 {
                    let age = draw(readers.len() as u64).min(draw(8)) as usize;
                    let (reader, model) = &readers[readers.len() - 1 - age];
                    check(reader, model, draw).await;
                }
                readers.drain(..readers.len().saturating_sub(8));
                sleep(Duration::from_secs(draw(4))).await;
            }
        });
    }
}

/// A store with a row for each key, and a function that reads one of its metrics.
async fn filled(range_cache_bytes: usize) -> (Store, impl Fn(&str) -> u64) {
    let (options, registry) =
        (Options { range_cache_bytes, ..Options::default() }, Registry::default());
    let store = Store::new(database(), None, options, &registry);
    let rows = (0..KEYS).map(|number| (number, Some(b("row")))).collect();
    write(&store, rows, &mut Model::new()).await;
    sleep(MINUTE).await;
    (store, move |part: &str| metric(&registry, part))
}

async fn count(store: &Store, range: KeyRange) -> usize {
    let scan = store.begin(RepeatableRead).scan(range, Forward, View::Snapshot);
    scan.collect().await.unwrap().len()
}

#[test]
fn a_write_updates_the_cached_rows_around_it() {
    run(async {
        let (store, metric) = filled(64 << 20).await;
        assert_eq!(count(&store, between(0, 2_000)).await, 2_000);
        let requests = metric("\"miss\"");
        assert_eq!(count(&store, between(700, 710)).await, 10);
        assert_eq!(metric("\"miss\""), requests);
        set(&store, "k1000", None).await;
        for _ in 0..2 {
            assert_eq!(count(&store, between(0, 2_000)).await, 1_999);
            assert_eq!(count(&store, between(990, 1_010)).await, 19);
            sleep(MINUTE).await;
        }
        assert_eq!([metric("\"miss\""), metric("tail_bytes")], [requests, 0]);
    });
}

#[test]
fn a_full_cache_keeps_the_ranges_in_use() {
    run(async {
        let (store, metric) = filled(20_000).await;
        count(&store, between(0, 5)).await;
        let requests = metric("\"miss\"");
        for first in 1..=200 {
            assert_eq!(count(&store, between(0, 5)).await, 5);
            assert_eq!(count(&store, between(10 * first, 10 * first + 5)).await, 5);
        }
        assert_eq!(metric("\"miss\""), requests + 200);
        assert!((15_000..=20_000).contains(&metric("range_cache_bytes")));
    });
}

#[test]
fn close_ranges_share_requests_and_distant_ones_waste_only_one() {
    for (distance, requests) in [(5, 3), (100, 1 + 28)] {
        run(async move {
            let (store, metric) = filled(64 << 20).await;
            let ranges =
                Vec::from_iter((0..29).map(|at| between(distance * at, distance * at + 2)));
            let txn = store.begin(RepeatableRead);
            txn.read_ahead(&Vec::from_iter(ranges.iter().rev())).await.unwrap();
            for range in ranges {
                assert_eq!(count(&store, range).await, 2);
            }
            assert!(metric("\"miss\"") <= requests, "{distance}: {}", metric("\"miss\""));
        });
    }
}

#[test]
fn overlapping_ranges_fill_the_cache_and_stay_in_it_across_writes() {
    run(async {
        let (store, metric) = filled(64 << 20).await;
        let read_all = async || {
            for first in (0..290).map(|at| at * 97 % 290 * 10) {
                assert_eq!(count(&store, between(first, first + 110)).await, 110);
            }
        };
        read_all().await;
        let requests = metric("\"miss\"");
        for round in 0..5 {
            let rows = (0..KEYS).step_by(100).map(|number| (number + round, Some(b("new"))));
            write(&store, rows.collect(), &mut Model::new()).await;
            sleep(MINUTE).await;
        }
        read_all().await;
        assert_eq!([metric("\"miss\""), metric("tail_bytes")], [requests, 0]);
    });
}
