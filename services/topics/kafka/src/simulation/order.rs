//! Producers with five batches in flight to one partition, in simulated clusters with crashes and
//! network partitions.
//!
//! Each node has a producer with idempotence and one without. A producer works in *rounds*: it sends
//! until a batch fails, waits for the other answers, and then goes on from the failed batch. The log
//! must have a prefix of each round, in order, with every acknowledged batch at its offset.

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesOrdered;
use handle::Later;
use handle::db::{self, Database};
use sim::{Run, run_service};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use topics::records::{self, Batch, Compression};
use topics::{Config, Error, Partition, Pipeline, Record, Topics};

/// How long the faults last.
const SECONDS: u64 = 6;
const IN_FLIGHT: usize = 5;
const MESSAGES_MIN: u32 = 20;
const MESSAGES_MAX: u32 = 400;

/// One request for one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    producer: u32,
    round: u32,
    message: u32,
}

/// What a producer was told about its attempts, in their order.
type Answers = Vec<(Attempt, Result<u64, Error>)>;

struct Producer {
    id: u32,
    db: Database,
    partition: Partition,
    pipeline: Pipeline,
}

impl Attempt {
    fn record(self) -> Record {
        let value = [self.producer, self.round, self.message].map(u32::to_be_bytes).concat();
        Record { value: Some(value.into()), ..Record::default() }
    }

    fn of(record: &Record) -> Attempt {
        let (numbers, _) = record.value.as_ref().unwrap().as_chunks();
        let [producer, round, message] = [0, 1, 2].map(|at| u32::from_be_bytes(numbers[at]));
        Attempt { producer, round, message }
    }

    fn is_idempotent(self) -> bool {
        self.producer.is_multiple_of(2)
    }
}

impl Producer {
    async fn run(mut self) -> Answers {
        let (mut answers, mut next) =
            (Answers::new(), Attempt { producer: self.id, round: 0, message: 0 });
        loop {
            let round = self.send_round(next).await;
            let failed = round.iter().find(|(_, result)| result.is_err()).map(|(it, _)| *it);
            answers.extend(round);
            let Some(failed) = failed else { return answers };
            next = Attempt { round: failed.round + 1, ..failed };
            self.db.sleep(Duration::from_millis(self.db.random() % 100)).await;
            // It may connect again. A lone batch would get no id that refuses the late ones of before.
            let has_several = self.has(Attempt { message: next.message + 1, ..next });
            if has_several && self.db.random().is_multiple_of(3) {
                self.pipeline = Pipeline::default();
            }
        }
    }

    async fn send_round(&self, mut next: Attempt) -> Answers {
        let has_failed = &AtomicBool::new(false);
        let (mut in_flight, mut answers) = (FuturesOrdered::new(), Answers::new());
        loop {
            while in_flight.len() < IN_FLIGHT && !has_failed.load(Relaxed) && self.has(next) {
                let (mut turn, attempt) = (self.pipeline.enter(), next);
                // Short timeouts leave outcomes unknown.
                let is_short = self.has_faults() && self.db.random().is_multiple_of(30);
                let timeout_ms = if is_short { 1 + self.db.random() % 20 } else { 3_000 };
                in_flight.push_back(async move {
                    let timeout = Duration::from_millis(timeout_ms);
                    let result = turn.append(&self.partition, batch(attempt), None, timeout).await;
                    has_failed.fetch_or(result.is_err(), Relaxed);
                    (attempt, result.map(|it| it.offset))
                });
                next.message += 1;
            }
            let Some(answer) = in_flight.next().await else { return answers };
            answers.push(answer);
        }
    }

    fn has(&self, attempt: Attempt) -> bool {
        attempt.message < if self.has_faults() { MESSAGES_MAX } else { MESSAGES_MIN }
    }

    fn has_faults(&self) -> bool {
        self.db.now().as_secs() < SECONDS
    }
}

fn batch(attempt: Attempt) -> Batch {
    let batch = Batch::encode(&[attempt.record()], Compression::None);
    let by = records::Producer {
        id: attempt.producer.into(),
        epoch: 0,
        sequence: attempt.message as i32,
    };
    if attempt.is_idempotent() { batch.produced_by(by, false) } else { batch }
}

async fn open(db: &Database) -> Partition {
    let topics = Topics::new(db);
    loop {
        match topics.catalog().get_or_create("events", 1, Config::default()).await {
            Ok(topic) => return topics.partition(&topic, 0).unwrap(),
            Err(_) => db.sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn read_all(dbs: &[Database]) -> Vec<Attempt> {
    let mut log = Vec::new();
    loop {
        let db = &dbs[dbs[0].random() as usize % dbs.len()];
        match open(db).await.fetch(log.len() as u64, usize::MAX, 0).await {
            Ok(fetched) => {
                log.extend(fetched.records.iter().map(Attempt::of));
                if fetched.next == fetched.bounds.end {
                    return log;
                }
            }
            Err(_) => db.sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Checks what the log has of one producer.
fn check(log: &[Attempt], answers: &Answers) -> Result<(), String> {
    let producer = answers[0].0.producer;
    let own = Vec::from_iter(log.iter().copied().filter(|it| it.producer == producer));
    if answers[0].0.is_idempotent() && !own.iter().map(|it| it.message).eq(0..own.len() as u32) {
        return Err(format!("an idempotent producer has {own:?}"));
    }
    let mut next_of_round = BTreeMap::new();
    for (attempt, _) in answers {
        next_of_round.entry(attempt.round).or_insert(attempt.message);
    }
    if !answers[0].0.is_idempotent() && !own.is_sorted() {
        return Err(format!("a batch has come after a later round in {own:?}"));
    }
    // The round of an idempotent producer may continue an earlier one.
    for attempt in own.iter().filter(|it| !it.is_idempotent()) {
        let expected = next_of_round.get_mut(&attempt.round).unwrap();
        if attempt.message != std::mem::replace(expected, attempt.message + 1) {
            return Err(format!("{attempt:?} is out of order in {own:?}"));
        }
    }
    for (attempt, result) in answers {
        let is_same = |it: &Attempt| {
            it == attempt
                || attempt.is_idempotent() && Attempt { round: attempt.round, ..*it } == *attempt
        };
        let is_right = match result {
            Ok(offset) => log.get(*offset as usize).is_some_and(is_same),
            Err(Error::Failed(db::Error::Unknown(_))) => true,
            Err(Error::Failed(_)) => !own.contains(attempt),
            Err(_) => false,
        };
        if !is_right {
            return Err(format!(
                "{attempt:?} was answered with {result:?}, and the log has {own:?}"
            ));
        }
    }
    Ok(())
}

async fn world(dbs: Vec<Database>, failures: Arc<AtomicU64>) -> Result<(), String> {
    let dbs = &dbs;
    let produce = |id: u32| async move {
        let db = dbs[id as usize / 2].clone();
        Producer { id, partition: open(&db).await, db, pipeline: Pipeline::default() }.run().await
    };
    let all = join_all((0..2 * dbs.len() as u32).map(produce)).await;
    failures.fetch_add(all.iter().flatten().filter(|it| it.1.is_err()).count() as u64, Relaxed);
    let log = read_all(dbs).await;
    all.iter().try_for_each(|answers| check(&log, answers))
}

fn explore(seeds: RangeInclusive<u64>) {
    let failures = Arc::new(AtomicU64::new(0));
    for seed in seeds {
        let service = |dbs| -> Later<_> { Box::pin(world(dbs, Arc::clone(&failures))) };
        let report = run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, None);
        assert_eq!(report.violation, None, "seed {seed}");
    }
    assert!(failures.load(Relaxed) > 0, "no batch has failed");
}

#[test]
fn batches_in_flight_keep_their_order() {
    explore(1..=2);
}

#[test]
#[ignore = "deep tier"]
fn deep_batches_in_flight_keep_their_order_under_many_seeds() {
    explore(3..=60);
}
