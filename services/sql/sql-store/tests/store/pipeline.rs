//! Batches that are sent while earlier ones are in flight: how long commits take, and that no gap arises.

use crate::clock::{run, run_seed, sleep, work, world};
use crate::shards::Sharded;
use crate::transactions::{LONG, all, b, metric, set};
use bytes::Bytes;
use futures_util::future::join_all;
use handle::Later;
use handle::db::{ClusterVersion, Database, Error, Memory, Range, Version};
use kit::metrics::Registry;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::Mode::Exclusive;
use underpin_sql_store::{Options, Store, restore};

const CLIENTS: u32 = 12;
/// What a write takes across zones, and on one machine with a fast disk.
const FAR: Duration = Duration::from_micros(2_200);
const NEAR: Duration = Duration::from_micros(900);

type Write = Later<Result<Version, Error>>;

struct Setup {
    shards: Arc<Sharded>,
    store: Store,
    metrics: Registry,
}

impl Setup {
    /// `prepare` is called before the manager starts. All batches then go through `carry`.
    async fn start(
        prepare: impl FnOnce(&Sharded),
        mut carry: impl FnMut(u8, Write) -> Write + Send + 'static,
    ) -> Setup {
        let (shards, metrics) = (Arc::new(Sharded::new(Memory::new(world()))), Registry::default());
        prepare(&shards);
        shards.state().carry = Some(Box::new(move |key, write| match key[..] {
            [b'w', slot, b'h'] => carry(slot, write),
            _ => write,
        }));
        // The handle does not send a write again that was not done.
        let db = Database::new(world(), shards.clone()).with_timeout(Duration::from_micros(1));
        let store = Store::new(db, None, Options::default(), &metrics);
        for _ in 0..2 {
            set(&store, "first", None).await;
        }
        Setup { shards, store, metrics }
    }

    async fn with_write_time(time: Duration, prepare: impl FnOnce(&Sharded)) -> Setup {
        Setup::start(prepare, move |_, write| delayed(time, write)).await
    }

    /// Each client counts in a key of its own, and pauses in between. Returns a commit's mean time.
    async fn count(&self, clients: u32, rounds: u32) -> Duration {
        let client = |client: u32| {
            let (session, db) = (self.store.session(), self.store.database().clone());
            self.store.database().spawn(async move {
                let (key, mut waited) = (b(format!("k{client:02}")), Duration::ZERO);
                for round in 1..=rounds {
                    db.sleep(Duration::from_micros(db.random() % 3_000)).await;
                    let txn = session.begin(RepeatableRead);
                    txn.lock(std::slice::from_ref(&key), Exclusive, LONG).await.unwrap();
                    txn.put(key.clone(), b(round.to_string())).unwrap();
                    txn.append_event(key.clone()).unwrap();
                    let began = db.now();
                    txn.commit().await.unwrap();
                    waited += db.now() - began;
                }
                waited
            })
        };
        join_all((0..clients).map(client)).await.into_iter().sum::<Duration>() / (clients * rounds)
    }

    /// The same for many clients, after the batches have gone round the slots.
    async fn mean_time(&self) -> Duration {
        self.count(CLIENTS, 50).await;
        self.count(CLIENTS, 50).await
    }

    async fn gates(&self) -> usize {
        let stored = self.store.database().range(&restore::BUCKET, &Range::prefix("w")).await;
        stored.unwrap().iter().filter(|(key, _)| key[2] == b'i').count()
    }

    fn batches(&self, kind: &str) -> u64 {
        metric(&self.metrics, &format!("underpin_sql_{kind}_batches_total"))
    }
}

fn delayed(time: Duration, write: Write) -> Write {
    Box::pin(async move {
        sleep(time).await;
        write.await
    })
}

#[test]
fn across_zones_a_commit_hardly_waits_for_earlier_batches() {
    run(async {
        let setup = Setup::with_write_time(FAR, |_| {}).await;
        let mean = setup.mean_time().await;
        assert!(mean < FAR * 12 / 10, "{mean:?}");
        assert_eq!(setup.batches("fenced"), 0);
    });
}

#[test]
fn the_pipeline_drains_at_the_border_of_a_shard() {
    run(async {
        let split = |it: &Sharded| it.state().splits = vec![b("w\x10"), b("w\x20f")];
        let sent = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&sent);
        let carry = move |slot, write| {
            log.lock().unwrap().push((slot, world().now()));
            delayed(FAR, write)
        };
        Setup::start(split, carry).await.mean_time().await;
        let sent = sent.lock().unwrap();
        let follows = |slot: &u8| {
            sent.array_windows().any(|[before, it]| it.0 == *slot && it.1 < before.1 + FAR)
        };
        assert_eq!(Vec::from_iter((0..64).filter(|it| !follows(it))), [0, 0x10, 0x20, 0x21]);
    });
}

#[test]
fn fast_writes_a_lone_client_and_an_unfinished_upgrade_store_no_gates() {
    run(async {
        let near = Setup::with_write_time(NEAR, |_| {}).await;
        near.mean_time().await;
        let alone = Setup::with_write_time(FAR, |_| {}).await;
        alone.count(1, 200).await;
        let upgrade = |it: &Sharded| it.state().version = Some(ClusterVersion::V0_4);
        let old = Setup::with_write_time(FAR, upgrade).await;
        let mean = old.mean_time().await;
        assert!(mean > FAR * 14 / 10, "{mean:?}");
        for setup in [&near, &alone, &old] {
            assert_eq!((setup.gates().await, setup.batches("pipelined")), (0, 0));
        }

        old.shards.state().version = None;
        old.count(CLIENTS, 400).await;
        assert!(old.batches("pipelined") > 0, "the manager notices the end of the upgrade");
    });
}

#[test]
fn a_busy_node_writes_one_batch_at_a_time() {
    run(async {
        let setup = Setup::with_write_time(FAR * 2, |_| {}).await;
        setup.mean_time().await;
        let (store, before) = (setup.store.clone(), setup.batches("pipelined"));
        let queries = async move {
            for _ in 0..5_000 {
                store.begin(RepeatableRead).snapshot().await.unwrap();
                work(Duration::from_micros(20)).await;
            }
        };
        let queries = setup.store.database().spawn(queries);
        setup.count(CLIENTS, 8).await;
        queries.await;
        // A session that commits twice in a row still closes its batch.
        assert!(before > 100 && setup.batches("pipelined") <= before + 2);
    });
}

/// Some writes overtake others, are not done, or time out and land much later.
#[test]
fn batches_land_in_order_and_once_whatever_happens_to_their_writes() {
    for seed in 0..4 {
        run_seed(seed, async move {
            let landed = Arc::new(Mutex::new(Vec::new()));
            let log = Arc::clone(&landed);
            let carry = move |slot, write: Write| -> Write {
                let log = Arc::clone(&log);
                let write: Write =
                    Box::pin(
                        async move { write.await.inspect(|_| log.lock().unwrap().push(slot)) },
                    );
                let late = Duration::from_micros(world().random() % 60_000);
                let error = match world().random() % 24 {
                    0 => return delayed(FAR + late / 20, write),
                    1 => Error::NotDone("the shard has no leader".into()),
                    2..5 => {
                        world().spawn(Box::pin(async move { drop(delayed(late, write).await) }));
                        Error::Unknown("no answer came in time".into())
                    }
                    _ => return delayed(FAR, write),
                };
                delayed(FAR, Box::pin(std::future::ready(Err(error))))
            };
            let setup = Setup::start(|_| {}, carry).await;
            setup.count(CLIENTS, 200).await;
            sleep(Duration::from_secs(1)).await;

            let landed = std::mem::take(&mut *landed.lock().unwrap());
            assert!(landed.array_windows().all(|[it, next]| (it + 1) % 64 == *next), "seed {seed}");
            assert_eq!(landed.len() as u64, setup.batches("written"), "seed {seed}");
            assert!(setup.batches("pipelined").min(setup.batches("fenced")) > 50, "seed {seed}");
            // A successor finds what the clients were told.
            setup.store.stop();
            let next = Store::local(Database::new(world(), setup.shards.clone()));
            let txn = next.begin(RepeatableRead);
            assert_eq!(txn.snapshot().await.unwrap().feed_sequence, u64::from(CLIENTS) * 200);
            let values = Vec::from_iter(all(&txn).await.into_iter().map(|(_, value)| value));
            assert_eq!(values, vec![Bytes::from("200"); CLIENTS as usize]);
        });
    }
}
