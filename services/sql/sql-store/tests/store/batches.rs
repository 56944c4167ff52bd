//! The batches of commits: late ones, those that a backup cuts through, and their feed.

use crate::clock::{database, run, run_seed, sleep, slow_world, world};
use crate::transactions::{LONG, MINUTE, all, b, metric, set, stored};
use bytes::Bytes;
use handle::Task;
use handle::db::{Bucket, Database, Memory, Range};
use handle::peers::{Network, Node, Peers};
use kit::backup::{Producer, Row};
use kit::cli::report::Failed;
use kit::metrics::Registry;
use sim::process::Process;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::Mode::Exclusive;
use underpin_sql_store::{Committed, FeedEntry, Options, Snapshot, Store, View, restore};

const BUCKET: Bucket = restore::BUCKET;
const MILLISECOND: Duration = Duration::from_millis(1);

/// Three nodes whose slots are open. The first is the manager, and each request takes a while.
struct Cluster {
    _network: Network,
    stores: [Store; 3],
    processes: [Process; 3],
    metrics: [Registry; 3],
}

/// The rows of a backup.
struct Saved(BTreeMap<Bytes, Bytes>);

impl Cluster {
    async fn start() -> Cluster {
        let (memory, network) = (Arc::new(Memory::new(slow_world())), Network::default());
        let (processes, metrics) = ([(); 3].map(|()| Process::new(world())), Default::default());
        let metrics: [Registry; 3] = metrics;
        let stores = [0, 1, 2].map(|node| {
            let db = Database::new(Arc::new(processes[node].clone()), memory.clone());
            let joined = Node { id: node as u64 + 1, alive: true, ..Node::default() };
            let peers = Some(Peers::new(network.join(joined, &db), "sql"));
            Store::new(db, peers, Options::default(), &metrics[node])
        });
        for _ in 0..2 {
            set(&stores[0], "first", None).await;
        }
        Cluster { _network: network, stores, processes, metrics }
    }

    async fn rows(&self) -> Vec<Row> {
        // One page is read at one instant.
        self.stores[0].database().range(&BUCKET, &Range::prefix("")).await.unwrap()
    }
}

impl Saved {
    fn between(
        &self,
        from: &[u8],
        until: &[u8],
        take: &mut dyn FnMut(Bytes, Bytes) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let mut rows = self.0.iter().filter(|(key, _)| from <= &key[..] && &key[..] < until);
        rows.try_for_each(|(key, value)| take(key.clone(), value.clone()))
    }

    /// Opens a store on the rows, after the changes that a restore makes.
    async fn restored(&self) -> Store {
        let (db, mut rows) = (database(), self.0.clone());
        let own = self.0.iter().filter(|(key, _)| restore::is_bookkeeping(key, b"first"));
        let own = Vec::from_iter(own.map(|(key, value)| (key.clone(), value.clone())));
        rows.extend((restore::FENCE.raise)(&[], &own).unwrap());
        for (key, value) in rows {
            db.set(&BUCKET, key, value).await.unwrap();
        }
        Store::local(db)
    }
}

impl kit::backup::Snapshot for Saved {
    fn scan(&mut self, _: &Bucket, prefix: &[u8], limit: usize) -> Result<Vec<Row>, Failed> {
        let rows = self.0.iter().filter(|(key, _)| key.starts_with(prefix)).take(limit);
        Ok(rows.map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    fn producers(&mut self) -> Result<Vec<Producer>, Failed> {
        Ok(Vec::new())
    }
}

/// Commits, in a task of its node, a row with an id as its value. Its event names both.
fn write(store: &Store, key: String) -> Task<Committed> {
    let txn = store.begin(RepeatableRead);
    store.database().spawn(async move {
        txn.lock(&[b(&key)], Exclusive, LONG).await.unwrap();
        let id = txn.next_ids(b"ids", 1).await.unwrap();
        txn.put(b(&key), b(id.to_string())).unwrap();
        txn.append_event(b(format!("{key}={id}"))).unwrap();
        txn.commit().await.unwrap()
    })
}

async fn feed(store: &Store) -> Vec<FeedEntry> {
    let mut entries = Vec::new();
    loop {
        match store.read_feed(entries.len() as u64 + 1, Duration::ZERO).await.unwrap() {
            more if more.is_empty() => return entries,
            more => entries.extend(more),
        }
    }
}

/// The rows that some entries of [`write`] leave.
fn replayed(entries: &[FeedEntry]) -> Vec<(Bytes, Bytes)> {
    let rows =
        entries.iter().map(|it| str::from_utf8(&it.events).unwrap().split_once('=').unwrap());
    BTreeMap::from_iter(rows.map(|(key, id)| (b(key), b(id)))).into_iter().collect()
}

#[test]
fn the_head_follows_once_for_many_batches() {
    run(async {
        let cluster = Cluster::start().await;
        for round in 0..100 {
            write(&cluster.stores[1 + round % 2], format!("k{}", round % 7)).await;
        }
        assert_eq!(metric(&cluster.metrics[0], "underpin_sql_written_batches_total"), 102);
        assert!(stored(cluster.stores[0].database(), "i").await <= 4);
        let entries = feed(&cluster.stores[2]).await;
        assert_eq!(entries.len(), 100);
        assert_eq!(all(&cluster.stores[0].begin(RepeatableRead)).await, replayed(&entries));

        cluster.stores[1].trim_feed(50).await.unwrap();
        assert!(cluster.stores[1].read_feed(49, Duration::ZERO).await.is_err());
        assert_eq!(cluster.stores[1].read_feed(50, Duration::ZERO).await.unwrap()[0], entries[49]);
        assert_eq!(cluster.stores[1].seek_feed(0).await, Ok((50, entries[49].offset)));
        cluster.stores[1].trim_feed(u64::MAX).await.unwrap();
        sleep(MINUTE).await;
        assert_eq!(stored(cluster.stores[0].database(), "giuw").await, 64, "only the slots stay");
    });
}

#[test]
fn a_node_that_pauses_at_any_moment_delays_no_other_and_commits_once() {
    for moment in 0..24 {
        run_seed(moment.into(), async move {
            let cluster = Cluster::start().await;
            let [one, two, three] = &cluster.stores;
            let late = write(two, "late".into());
            sleep(moment * MILLISECOND / 2).await;
            cluster.processes[1].pause(Duration::from_secs(5));
            let began = one.database().now();
            write(three, "other".into()).await;
            assert!(one.database().now() - began < 40 * MILLISECOND, "moment {moment}");
            let is_in_feed = feed(one).await.len() == 2;
            let row = one.begin(RepeatableRead).get(b"late", View::Newest).await.unwrap();
            assert_eq!(row.is_some(), is_in_feed);
            late.await;
            let entries = feed(one).await;
            assert_eq!(entries.len(), 2);
            assert_eq!(all(&one.begin(RepeatableRead)).await, replayed(&entries));
        });
    }
}

/// Nodes of 0.2 wrote several batches at once, so their backups can have one.
#[test]
fn a_batch_behind_a_gap_is_rolled_back() {
    run(async {
        let cluster = Cluster::start().await;
        let timestamp = write(&cluster.stores[0], "k".into()).await.timestamp as u8 + 2;
        sleep(MINUTE).await;
        let mut rows = BTreeMap::from_iter(cluster.rows().await);
        let version = vec![1, timestamp, 1, 1, 1, b'x'];
        let replaced = rows.insert(b("dk"), version.into()).unwrap();
        let stamp = [0, 0, 0, 0, 0, 0, 0, timestamp];
        rows.insert([&b"u\0\x01k"[..], &stamp].concat().into(), replaced);
        let (traces, slot) = (b"\x01\x01\x01k\0\0", vec![1, timestamp, 9, 1, 1, 1, 0, 0, 0]);
        rows.insert([&[b'w', timestamp, b'g'][..], &stamp].concat().into(), traces[..].into());
        rows.insert(vec![b'w', timestamp, b'h'].into(), slot.into());
        let restored = Saved(rows).restored().await;
        for _ in 0..3 {
            set(&restored, "other", None).await;
        }
        assert_eq!(all(&restored.begin(RepeatableRead)).await, [(b("k"), b("1"))]);
        assert_eq!(stored(restored.database(), "u").await, 0);
    });
}

#[test]
fn a_batch_of_a_paused_manager_is_not_written_after_the_takeover() {
    for moment in 0..24 {
        run_seed(moment.into(), async move {
            let cluster = Cluster::start().await;
            let [_, two, three] = &cluster.stores;
            let txn = two.begin(RepeatableRead);
            txn.put(b("late"), b("1")).unwrap();
            txn.append_event(b("late=1")).unwrap();
            let late = two.database().spawn(async move { txn.commit().await });
            sleep(moment * MILLISECOND / 2).await;
            cluster.processes[0].pause(Duration::from_secs(20));
            three.begin(RepeatableRead).snapshot().await.unwrap();
            let is_committed = late.await.is_ok();
            write(three, "other".into()).await;
            sleep(MINUTE).await;
            let entries = feed(three).await;
            assert_eq!(entries.len(), 1 + usize::from(is_committed), "moment {moment}");
            assert_eq!(all(&three.begin(RepeatableRead)).await, replayed(&entries));
            assert_eq!(entries.last().unwrap().events, "other=1");
        });
    }
}

/// A backup has every acknowledged commit, and numbers its commits as the original cluster does.
/// All its rows are still in the redo records.
#[test]
fn every_instant_of_concurrent_batches_restores_to_a_prefix_of_the_feed() {
    run(async {
        let (cluster, acknowledged) =
            (Arc::new(Cluster::start().await), Arc::<AtomicU64>::default());
        let backups = Arc::new(Mutex::new(Vec::new()));
        let writers = Vec::from_iter((0..6).map(|writer| {
            let (cluster, acknowledged) = (Arc::clone(&cluster), Arc::clone(&acknowledged));
            let backups = Arc::clone(&backups);
            database().spawn(async move {
                for round in 0..20 {
                    let key = format!("{writer}/{}", round % 8);
                    let committed = write(&cluster.stores[writer % 3], key).await;
                    acknowledged.fetch_max(committed.feed_sequence.unwrap(), SeqCst);
                    let backup = (acknowledged.load(SeqCst), cluster.rows().await);
                    backups.lock().unwrap().push(backup);
                }
            })
        }));
        for writer in writers {
            writer.await;
        }
        let original = feed(&cluster.stores[0]).await;
        let backups = std::mem::take(&mut *backups.lock().unwrap());
        for (acknowledged, rows) in backups {
            let mut saved = Saved(rows.into_iter().collect());
            let published = restore::published(&mut saved).unwrap();
            let scan = |from: &[u8], until: &[u8], take: &mut dyn FnMut(_, _) -> _| {
                saved.between(from, until, take)
            };
            let ((state, is_exact), mut entries) = (Snapshot::of_saved(&scan).unwrap(), Vec::new());
            FeedEntry::each_saved(&scan, 1..u64::MAX, &mut |entry| {
                entries.push(entry);
                Ok(())
            })
            .unwrap();
            assert!(
                is_exact && state.feed_sequence >= acknowledged && state.timestamp == published
            );
            assert_eq!(entries, original[..state.feed_sequence as usize]);

            let (restored, rows) = (saved.restored().await, replayed(&entries));
            let txn = restored.begin(RepeatableRead);
            assert_eq!((all(&txn).await, feed(&restored).await), (rows.clone(), entries));
            let ids = rows.iter().map(|(_, id)| str::from_utf8(id).unwrap().parse().unwrap());
            assert!(txn.next_ids(b"ids", 1).await.unwrap() > ids.max().unwrap());
            let values = Vec::from_iter(rows.into_iter().map(|(_, id)| id));
            assert_eq!(Snapshot::saved_values(&scan, b"").unwrap(), values);
            assert!(!saved.0.keys().any(|key| key[0] == b'd'), "the applier has had a round");
            restored.stop();
        }
    });
}
