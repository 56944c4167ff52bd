//! Pipelines to logs in memory, whose requests take a chosen time. Failures of the cluster are tried
//! in the simulation of Kafka's producers.

use super::*;
use crate::records::{self, Compression};
use crate::tests::record;
use crate::{Config, Topics};
use futures_util::future::join_all;
use handle::db::{Database, Memory};
use handle::{Later, Line, World};
use kit::testing::Cluster;
use std::collections::VecDeque;
use std::ops::Range;
use tokio::time::Instant;

const TIMEOUT: Duration = Duration::from_secs(30);
const APPEND: Duration = Duration::from_millis(10);

type Delays = Arc<Mutex<VecDeque<Duration>>>;

/// A world in which each append takes [`APPEND`], or else the next of some other times.
struct Delaying {
    world: Arc<dyn World>,
    delays: Delays,
}

struct Fixture {
    delays: Delays,
    partition: Partition,
    pipeline: Pipeline,
    _cluster: Cluster,
}

impl Fixture {
    async fn new(is_recreated: bool) -> Fixture {
        let delays = Delays::default();
        let shared = Arc::clone(&delays);
        let cluster = Cluster::with_databases(1, move |_, world| {
            let delaying = Delaying { world: Arc::clone(&world), delays: Arc::clone(&shared) };
            let memory = Memory::new(Arc::new(delaying)).on(Arc::clone(&world));
            Database::new(world, Arc::new(memory))
        });
        let topics = Topics::new(&cluster.database());
        if is_recreated {
            topics.catalog().create("orders", 1, Config::default()).await.unwrap();
            topics.catalog().delete("orders", None).await.unwrap();
        }
        let topic = topics.catalog().create("orders", 1, Config::default()).await.unwrap();
        let partition = topics.partition(&topic, 0).unwrap();
        Fixture { delays, partition, pipeline: Pipeline::default(), _cluster: cluster }
    }

    /// Sends batches at once, and returns their offsets.
    async fn send(&self, batches: impl IntoIterator<Item = Batch>) -> Vec<Result<u64>> {
        let append = |batch| {
            let mut turn = self.pipeline.enter();
            async move { Ok(turn.append(&self.partition, batch, None, TIMEOUT).await?.offset) }
        };
        join_all(Vec::from_iter(batches.into_iter().map(append))).await
    }
}

fn batch(sequence: i32, is_idempotent: bool) -> Batch {
    let batch = Batch::encode(&[record("k", "v", 1)], Compression::None);
    let by = records::Producer { id: 7, epoch: 0, sequence };
    if is_idempotent { batch.produced_by(by, false) } else { batch }
}

fn offsets(range: Range<u64>) -> Vec<Result<u64>> {
    range.map(Ok).collect()
}

#[tokio::test(start_paused = true)]
async fn five_batches_take_the_time_of_one_append() {
    for (is_idempotent, is_recreated) in [(false, false), (true, false), (true, true)] {
        let fixture = Fixture::new(is_recreated).await;
        let first = if is_recreated { 100 } else { 0 };
        let batches = |range: Range<i32>| range.map(move |it| batch(first + it, is_idempotent));
        assert_eq!(fixture.send(batches(0..2)).await, offsets(0..2));
        let began = Instant::now();
        assert_eq!(fixture.send(batches(2..22)).await, offsets(2..22));
        assert_eq!(began.elapsed(), 4 * APPEND, "{is_idempotent} {is_recreated}");
    }
}

#[tokio::test(start_paused = true)]
async fn batches_that_overtake_a_slow_one_are_appended_after_it() {
    for is_idempotent in [false, true] {
        let fixture = Fixture::new(false).await;
        let batches = |range: Range<i32>| range.map(move |it| batch(it, is_idempotent));
        assert_eq!(fixture.send(batches(0..2)).await, offsets(0..2));
        locked(&fixture.delays).extend([APPEND, 3 * APPEND]);
        let began = Instant::now();
        assert_eq!(fixture.send(batches(2..102)).await, offsets(2..102));
        assert!(began.elapsed() <= 30 * APPEND, "it has not recovered in {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_its_topic_refuses_does_not_stop_the_next() {
    let fixture = Fixture::new(false).await;
    let mut batches = Vec::from_iter((0..5).map(|_| batch(0, false)));
    batches[2] = batch(-1, true);
    let mut results = fixture.send(batches).await;
    assert!(matches!(results.remove(2), Err(Error::Batch(_))));
    assert_eq!(results, offsets(0..4));
}

#[tokio::test(start_paused = true)]
async fn a_failure_reaches_the_batches_behind_it_and_not_their_retries() {
    let fixture = Fixture::new(false).await;
    let [mut before, failing, mut behind] = [(); 3].map(|()| fixture.pipeline.enter());
    failing.fail_followers();
    drop(failing);
    let (mut retry, partition) = (fixture.pipeline.enter(), &fixture.partition);
    let failed = behind.append(partition, batch(0, false), None, TIMEOUT).await;
    assert!(matches!(failed, Err(Error::Failed(db::Error::NotDone(_)))), "{failed:?}");
    assert_eq!(before.append(partition, batch(0, false), None, TIMEOUT).await.unwrap().offset, 0);
    drop((before, behind));
    assert_eq!(retry.append(partition, batch(0, false), None, TIMEOUT).await.unwrap().offset, 1);
}

#[tokio::test(start_paused = true)]
async fn the_next_connection_gets_a_lent_id_with_a_higher_epoch() {
    let Fixture { partition, .. } = Fixture::new(false).await;
    let (mut one, mut other) = (None, None);
    let first = next_epoch(&mut one, &partition);
    assert_ne!(next_epoch(&mut other, &partition).id, first.id);
    drop(one);
    let again = next_epoch(&mut None, &partition);
    assert_eq!((again.id, again.epoch), (first.id, first.epoch + 1));
}

impl World for Delaying {
    fn now(&self) -> Duration {
        self.world.now()
    }

    /// Each request to a log in memory begins with a sleep.
    fn sleep(&self, _: Duration) -> Later<()> {
        self.world.sleep(locked(&self.delays).pop_front().unwrap_or(APPEND))
    }

    fn spawn(&self, task: Later<()>) {
        self.world.spawn(task);
    }

    fn random(&self) -> u64 {
        self.world.random()
    }

    fn endpoints(&self) -> Vec<String> {
        self.world.endpoints()
    }

    fn connect(&self, endpoint: usize) -> Later<std::result::Result<Box<dyn Line>, String>> {
        self.world.connect(endpoint)
    }
}
