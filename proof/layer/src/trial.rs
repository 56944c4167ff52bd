//! Guests crowd the [office](crate::office), and all that they and a watcher see is judged:
//!
//! - No more sit than there are seats.
//! - Receipts are numbered from 1 without a gap, and each is stored as its guest was told.
//! - A step is found done only after a call whose outcome was unknown, never after "not done".
//! - The watcher sees each number once and in order, unless it is told that it missed some.

use crate::office::{self, SEATS, Step};
use resp_client::{Bytes, Cluster, Error, Range, Watch, Watched};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Tasks that send guests, one after the other.
const WORKERS: u64 = 4;

/// What happened in a trial that found nothing wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Guests who came and went.
    pub served: u64,
    /// Receipts of which the watcher was told.
    pub watched: u64,
    /// Calls that found no seat.
    pub full: u64,
    /// Calls that were not done.
    pub not_done: u64,
    /// Calls whose outcome was unknown, or that were dropped half way.
    pub unknown: u64,
    /// Steps that one of those turned out to have done.
    pub found_done: u64,
}

impl Tally {
    /// Adds another's.
    pub fn add(&mut self, other: Tally) {
        self.served += other.served;
        self.watched += other.watched;
        self.full += other.full;
        self.not_done += other.not_done;
        self.unknown += other.unknown;
        self.found_done += other.found_done;
    }
}

/// Lets guests into an empty bucket while `open` says so, at least one at each listener, and waits until all
/// have left. The error says what was wrong.
pub async fn run(
    cluster: Cluster,
    bucket: &str,
    open: impl Fn() -> bool + Clone + Send + 'static,
) -> Result<Tally, String> {
    let cluster = cluster.bucket(bucket);
    let watch = insist(|| cluster.watch(Watched::prefix("se"))).await?;
    let last = Arc::new(OnceLock::new());
    let watcher = cluster.spawn(look_on(cluster.clone(), watch, Arc::clone(&last)));
    // Each has a handle of its own, as if it were another process, and some give up early.
    let own = |number: u64| cluster.bucket(bucket).with_timeout(Duration::from_secs(1 + number));
    let worker = |number| Worker { cluster: own(number), number, tally: Tally::default() };
    let workers: Vec<_> =
        (0..WORKERS).map(|number| cluster.spawn(worker(number).run(open.clone()))).collect();
    let (mut tally, mut told) = (Tally::default(), BTreeMap::new());
    for worker in workers {
        let (more, receipts) = worker.await?;
        tally.add(more);
        told.extend(receipts);
    }
    check_books(&cluster, told).await?;
    last.get_or_init(|| tally.served);
    Ok(Tally { watched: watcher.await?, ..tally })
}

struct Worker {
    cluster: Cluster,
    number: u64,
    tally: Tally,
}

impl Worker {
    async fn run(mut self, open: impl Fn() -> bool) -> Result<(Tally, Vec<(String, u64)>), String> {
        let (cluster, mut receipts) = (self.cluster.clone(), Vec::new());
        while receipts.is_empty() || open() {
            let guest = format!("{}-{}", self.number, receipts.len());
            let sitting = self.settle(|| office::enter(&cluster, &guest)).await?;
            if sitting > SEATS as u64 {
                return Err(format!("{guest} is one of {sitting} on {SEATS} seats"));
            }
            cluster.sleep(self.up_to(40)).await;
            let receipt = self.settle(|| office::leave(&cluster, &guest)).await?;
            receipts.push((format!("receipt:{guest}"), receipt));
            self.tally.served += 1;
            cluster.sleep(self.up_to(40)).await;
        }
        Ok((self.tally, receipts))
    }

    /// Calls until a step is done. Some calls are dropped half way, as by a process that dies.
    async fn settle<F>(&mut self, call: impl Fn() -> F) -> Result<u64, String>
    where
        F: Future<Output = Result<Step, Error>>,
    {
        let unknown_before = self.tally.unknown;
        loop {
            let dies = self.cluster.random().is_multiple_of(10);
            let life = if dies { self.up_to(20) } else { Duration::MAX };
            match self.cluster.within(life, call()).await {
                Some(Ok(Step::Now(result))) => return Ok(result),
                Some(Ok(Step::Before(_))) if self.tally.unknown == unknown_before => {
                    return Err("a step took effect though no call of it may have".into());
                }
                Some(Ok(Step::Before(result))) => {
                    self.tally.found_done += 1;
                    return Ok(result);
                }
                Some(Ok(Step::Full)) => self.tally.full += 1,
                None | Some(Err(Error::Unknown { .. })) => self.tally.unknown += 1,
                Some(Err(error)) if passes(&error) => self.tally.not_done += 1,
                Some(Err(error)) => return Err(error.to_string()),
            }
            self.cluster.sleep(self.up_to(60)).await;
        }
    }

    fn up_to(&self, ms: u64) -> Duration {
        Duration::from_micros(self.cluster.random() % (ms * 1_000))
    }
}

async fn check_books(cluster: &Cluster, told: BTreeMap<String, u64>) -> Result<(), String> {
    let mut numbers: Vec<u64> = told.values().copied().collect();
    numbers.sort_unstable();
    if !numbers.iter().copied().eq(1..=told.len() as u64) {
        return Err(format!("receipts have the numbers {numbers:?}"));
    }
    let served = ("served".to_owned(), told.len() as u64);
    let pair = |(key, number): (String, u64)| (key.into(), number.to_string().into());
    let expected: Vec<(Bytes, Bytes)> = told.into_iter().chain([served]).map(pair).collect();
    let all = Range::prefix("");
    match insist(|| cluster.range(&all)).await? {
        stored if stored == expected => Ok(()),
        stored => Err(format!("the books hold {stored:?}, guests were told {expected:?}")),
    }
}

/// Follows seats and receipts up to the `last` one; of how many receipts it was told.
async fn look_on(
    cluster: Cluster,
    mut watch: Watch,
    last: Arc<OnceLock<u64>>,
) -> Result<u64, String> {
    let (mut sitting, mut served, mut watched) = (BTreeSet::new(), 0, 0);
    // So far numbers may be left out, since it was told to read again.
    let mut excused = 0;
    while last.get().is_none_or(|last| served.max(excused) < *last) {
        let seen = match watch.wait(Duration::from_millis(300)).await {
            Ok(seen) => seen,
            Err(error) if passes(&error) => continue,
            Err(error) => return Err(error.to_string()),
        };
        if seen.missed {
            sitting.clear();
            excused = insist(|| cluster.get("served")).await?.as_ref().map_or(Ok(0), number)?;
        }
        for change in seen.changes {
            match change.value {
                Some(value) if change.key == "served" => {
                    let next = number(&value)?;
                    if next <= served || next > served.max(excused) + 1 {
                        return Err(format!("the watcher saw receipt {next} after {served}"));
                    }
                    (served, watched) = (next, watched + 1);
                }
                Some(_) => drop(sitting.insert(change.key)),
                None => drop(sitting.remove(&change.key)),
            }
            if sitting.len() > SEATS {
                return Err(format!("the watcher saw {sitting:?} on {SEATS} seats"));
            }
        }
    }
    Ok(watched)
}

/// Reads until there is an answer.
async fn insist<T, F: Future<Output = Result<T, Error>>>(
    read: impl Fn() -> F,
) -> Result<T, String> {
    loop {
        match read().await {
            Err(error) if passes(&error) => {}
            result => return result.map_err(|error| error.to_string()),
        }
    }
}

/// Whether nothing was done, for a reason that will not last.
fn passes(error: &Error) -> bool {
    match error {
        Error::NotDone { .. } => true,
        Error::Refused { code, .. } => code == "CONFLICT" || code == "OOM",
        Error::Unknown { .. } | Error::Denied { .. } => false,
    }
}

fn number(value: &Bytes) -> Result<u64, String> {
    office::number(value).map_err(|error| error.to_string())
}
