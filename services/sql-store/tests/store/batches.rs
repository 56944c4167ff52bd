//! The batches that the nodes write: late ones, those that a backup cuts through, and their feed.

use crate::clock::{database, run, run_seed, sleep, slow_world, world};
use crate::process::Process;
use crate::transactions::{LONG, MINUTE, all, b, get, set, stored};
use bytes::Bytes;
use futures_util::FutureExt;
use handle::Task;
use handle::db::{Bucket, Database, Memory, Range};
use handle::peers::{Network, Node, Peers};
use kit::backup::{Producer, Row};
use kit::cli::report::Failed;
use kit::metrics::Registry;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::Mode::Exclusive;
use underpin_sql_store::{Committed, FeedEntry, Options, Snapshot, Store, View, restore};

const BUCKET: Bucket = restore::BUCKET;
const MILLISECOND: Duration = Duration::from_millis(1);

/// Three nodes whose lanes are open. The first is the manager, and each request takes a while.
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

    fn count(&self, node: usize, name: &str) -> u64 {
        let text = self.metrics[node].text(0);
        let line = text.lines().find(|line| line.starts_with(name)).unwrap();
        line.rsplit(' ').next().unwrap().parse().unwrap()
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
fn each_node_writes_its_own_commits_and_the_head_follows_once_for_many() {
    run(async {
        let cluster = Cluster::start().await;
        for round in 0..100 {
            write(&cluster.stores[1 + round % 2], format!("k{}", round % 7)).await;
        }
        let written = [0, 1, 2].map(|it| cluster.count(it, "underpin_sql_written_batches_total"));
        assert_eq!(written, [1, 50, 50]);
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
        assert_eq!(stored(cluster.stores[0].database(), "giuw").await, 64, "only the lanes stay");
    });
}

#[test]
fn a_writer_that_pauses_at_any_moment_delays_others_briefly_and_commits_once() {
    let mut fenced = 0;
    for moment in 0..24 {
        fenced += run_seed(moment.into(), async move {
            let cluster = Cluster::start().await;
            let [one, two, three] = &cluster.stores;
            let late = write(two, "late".into());
            sleep(moment * MILLISECOND / 2).await;
            cluster.processes[1].pause(Duration::from_secs(5));
            let began = one.database().now();
            write(three, "other".into()).await;
            assert!(one.database().now() - began < 400 * MILLISECOND, "moment {moment}");
            let is_in_feed = feed(one).await.len() == 2;
            let row = one.begin(RepeatableRead).get(b"late", View::Newest).await.unwrap();
            assert_eq!(row.is_some(), is_in_feed);
            late.await;
            let entries = feed(one).await;
            assert_eq!(entries.len(), 2);
            assert_eq!(all(&one.begin(RepeatableRead)).await, replayed(&entries));
            cluster.count(0, "underpin_sql_fenced_batches_total")
        });
    }
    assert!(fenced > 0);
}

#[test]
fn a_writer_that_is_always_slow_commits_beside_a_fast_one() {
    run(async {
        let cluster = Cluster::start().await;
        let [one, two, three] = &cluster.stores;
        let (mut slow, mut count) = (write(two, "slow".into()), 1);
        while (&mut slow).now_or_never().is_none() {
            cluster.processes[1].pause(1_200 * MILLISECOND);
            let pause = database().spawn(sleep(1_200 * MILLISECOND + MILLISECOND / 10));
            write(three, "fast".into()).await;
            pause.await;
            count += 1;
        }
        assert_eq!(feed(one).await.len(), count);
        assert!(cluster.count(0, "underpin_sql_fenced_batches_total") >= 3);
    });
}

#[test]
fn a_batch_behind_a_gap_is_hidden_and_then_rolled_back_and_its_commit_goes_on() {
    let mut rollbacks = 0;
    for moment in 0..24 {
        rollbacks += run_seed(moment.into(), async move {
            let cluster = Cluster::start().await;
            let [one, two, three] = &cluster.stores;
            write(three, "k".into()).await;
            let reader = three.begin(RepeatableRead);
            reader.snapshot().await.unwrap();
            write(two, "late".into());
            sleep(moment * MILLISECOND / 2).await;
            cluster.processes[1].kill();
            let behind = write(three, "k".into());
            sleep(100 * MILLISECOND).await;
            let is_waiting = replayed(&feed(one).await)[0].1 == "1";
            let seen = three.begin(RepeatableRead).get(b"k", View::Newest).await.unwrap();
            assert_eq!(seen == Some(b("1")), is_waiting);
            one.stop();
            two.stop();
            let committed = behind.await;
            let entries = feed(three).await;
            assert_eq!(committed.feed_sequence, Some(entries.len() as u64));
            assert_eq!(all(&three.begin(RepeatableRead)).await, replayed(&entries));
            assert_eq!(get(&reader, "k").await, Some(b("1")));
            u64::from(is_waiting)
        });
    }
    assert!(rollbacks > 0);
}

#[test]
fn a_batch_that_an_earlier_manager_has_allowed_is_not_written_after_the_takeover() {
    for moment in 0..24 {
        run_seed(moment.into(), async move {
            let cluster = Cluster::start().await;
            let [one, two, three] = &cluster.stores;
            let txn = two.begin(RepeatableRead);
            txn.put(b("late"), b("1")).unwrap();
            txn.append_event(b("late=1")).unwrap();
            let late = two.database().spawn(async move { txn.commit().await });
            sleep(moment * MILLISECOND / 2).await;
            cluster.processes[1].pause(Duration::from_secs(20));
            one.stop();
            three.begin(RepeatableRead).snapshot().await.unwrap();
            let is_committed = late.await.is_ok();
            write(three, "other".into()).await;
            let entries = feed(three).await;
            assert_eq!(entries.len(), 1 + usize::from(is_committed), "moment {moment}");
            assert_eq!(all(&three.begin(RepeatableRead)).await, replayed(&entries));
            assert_eq!(entries.last().unwrap().events, "other=1");
        });
    }
}

/// A backup has every acknowledged commit, and numbers its commits as the original cluster does.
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
        let (original, mut rollbacks) = (feed(&cluster.stores[0]).await, 0);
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
            let now = restored.database().range(&BUCKET, &Range::prefix("d")).await.unwrap();
            let before = saved.0.iter().filter(|(key, _)| key[0] == b'd');
            rollbacks += usize::from(!before.eq(now.iter().map(|(key, value)| (key, value))));
            restored.stop();
        }
        assert!(rollbacks > 0, "no backup had a batch behind a gap");
    });
}
