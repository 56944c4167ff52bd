//! `log` shards under the faults of whole worlds. `UNDERPIN_SEEDS` says in how many.
//!
//! Producers write to three logs: one keeps everything, one has a small retention, and one is
//! compacted. Consumers follow them through other nodes. The world itself checks that no replica
//! ever lacks batches that its rows refer to.

#![allow(clippy::print_stdout)]

use handle::Later;
use handle::db::Database;
use handle::db::log::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use underpin_sim::{Run, run_service};

const SECONDS: u64 = 10;
const SET: u128 = 7;
const KEPT: u32 = 0;
const TRIMMED: u32 = 1;
const COMPACTED: u32 = 2;

/// Mistakes that the checks must find.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    RetriesWithoutProducer,
    ReadsUncommitted,
    RenumbersLateMarkers,
}

/// A batch's producer and sequence number.
type Name = (u64, u32);

#[derive(Default)]
struct Facts {
    /// By partition and offset: what was acknowledged.
    acknowledged: BTreeMap<(u32, u64), Name>,
    aborted: BTreeSet<Name>,
    /// The same for what consumers were given as committed.
    consumed: BTreeMap<(u32, u64), Name>,
    rewrites: u64,
}

#[derive(Clone)]
struct Client {
    db: Database,
    facts: Arc<Mutex<Facts>>,
    bug: Option<Bug>,
}

fn body((producer, sequence): Name) -> bytes::Bytes {
    format!("{producer} {sequence} ").repeat(1 + sequence as usize % 60).into()
}

fn name(bytes: &[u8]) -> Result<Name, String> {
    let mut words = str::from_utf8(bytes).unwrap_or("").split(' ');
    let name = words.next().zip(words.next());
    let name = name.and_then(|(id, sequence)| Some((id.parse().ok()?, sequence.parse().ok()?)));
    name.filter(|name| body(*name) == bytes).ok_or("a batch has a body that nobody sent".into())
}

impl Client {
    fn log(&self, partition: u32) -> Log {
        self.db.log(LogId { set: SET, partition })
    }

    fn goes_on(&self) -> bool {
        self.db.now().as_secs() < SECONDS
    }

    /// Repeats a request until the log answers it.
    async fn answered<T, F>(&self, send: impl Fn() -> F) -> Result<T, Rejection>
    where
        F: Future<Output = Result<T, LogError>>,
    {
        loop {
            match send().await {
                Ok(answer) => return Ok(answer),
                Err(LogError::Rejected(rejection)) => return Err(rejection),
                Err(LogError::Failed(_)) => self.db.sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// The producer 0 of each log writes transactions, and repeats old markers in the next one.
    async fn produce(self, partition: u32, id: u64) -> Result<(), String> {
        let (log, mut sequence, mut transaction) = (self.log(partition), 0, 0);
        let mut late: Option<Marker> = None;
        while self.goes_on() {
            transaction += 1;
            let commit = id != 0 || !self.db.random().is_multiple_of(3);
            for _ in 0..=self.db.random() % 3 {
                let transaction = (id == 0).then_some(transaction);
                let producer = Some(Producer { id, epoch: 0, sequence, transaction });
                let producer =
                    producer.filter(|_| self.bug != Some(Bug::RetriesWithoutProducer) || id == 0);
                let append = Append { body: body((id, sequence)), count: 1, time: None, producer };
                if !commit {
                    self.facts.lock().unwrap().aborted.insert((id, sequence));
                }
                let appended = self.answered(|| log.append(append.clone())).await;
                let offset =
                    appended.map_err(|why| format!("an append was rejected: {why}"))?.offset;
                if self
                    .facts
                    .lock()
                    .unwrap()
                    .acknowledged
                    .insert((partition, offset), (id, sequence))
                    .is_some()
                {
                    return Err(format!("offset {offset} was given out twice"));
                }
                sequence += 1;
                if let Some(mut marker) = late.take() {
                    marker.transaction += u64::from(self.bug == Some(Bug::RenumbersLateMarkers));
                    self.answered(|| log.end_transaction(marker))
                        .await
                        .map_err(|e| e.to_string())?;
                }
                self.db.sleep(Duration::from_millis(self.db.random() % 60)).await;
            }
            if id == 0 {
                let marker = Marker { producer: id, epoch: 0, transaction, commit };
                self.answered(|| log.end_transaction(marker)).await.map_err(|e| e.to_string())?;
                late = Some(marker);
            }
        }
        Ok(())
    }

    /// Reads committed batches until the time is over and the log is read to its end.
    async fn consume(self, partition: u32) -> Result<BTreeMap<u64, Name>, String> {
        let (log, mut offset, mut seen) = (self.log(partition), 0, BTreeMap::new());
        let committed = self.bug != Some(Bug::ReadsUncommitted);
        loop {
            let bytes_max = 1 << (self.db.random() % 16);
            let read = Read { offset, bytes_max, committed, wait_ms: 300 };
            let records = match self.answered(|| log.read(read)).await {
                Ok(records) => records,
                Err(Rejection::OutOfRange(bounds))
                    if partition == TRIMMED && offset < bounds.start =>
                {
                    offset = bounds.start;
                    continue;
                }
                Err(why) => return Err(format!("a read at {offset} was rejected: {why}")),
            };
            for batch in &records.batches {
                let Content::Records(bytes) = &batch.content else { continue };
                let name = name(bytes)?;
                let drops = |it: &Aborted| {
                    it.producer == name.0 && (it.first..it.marker).contains(&batch.offset)
                };
                if records.aborted.iter().any(drops) {
                    continue;
                }
                let mut facts = self.facts.lock().unwrap();
                if name.0 == 0 && partition == KEPT && facts.aborted.contains(&name) {
                    return Err("an aborted batch was read".into());
                }
                if *facts.consumed.entry((partition, batch.offset)).or_insert(name) != name {
                    return Err(format!("offset {} has two contents", batch.offset));
                }
                seen.insert(batch.offset, name);
            }
            offset = records.next;
            if !self.goes_on() && offset == records.bounds.end {
                return Ok(seen);
            }
        }
    }

    /// Removes the batches with odd sequence numbers.
    async fn compact(self) -> Result<(), String> {
        let (log, mut offset) = (self.log(COMPACTED), 0);
        while self.goes_on() {
            self.db.sleep(Duration::from_millis(100)).await;
            let (mut span, _) =
                self.answered(|| log.span(offset)).await.map_err(|e| e.to_string())?;
            offset = if span.from == span.until { 0 } else { span.until };
            span.batches.retain(|batch| match &batch.content {
                Content::Records(bytes) => name(bytes).is_ok_and(|name| name.1 % 2 == 0),
                Content::Marker(_) => true,
            });
            self.facts.lock().unwrap().rewrites += u64::from(log.rewrite(span).await.is_ok());
        }
        Ok(())
    }

    /// Reads a log once more, and compares it with what was acknowledged.
    async fn audit(&self, partition: u32) -> Result<(), String> {
        let bounds = self.answered(|| async { self.log(partition).bounds().await }).await;
        let mut found = self.clone().consume(partition).await?;
        let facts = self.facts.lock().unwrap();
        let acknowledged = facts.acknowledged.iter().filter(|((of, _), _)| *of == partition);
        for ((_, offset), name) in acknowledged {
            let may_lack = *offset < bounds.unwrap().start
                || partition == KEPT && facts.aborted.contains(name)
                || partition == COMPACTED && name.1 % 2 == 1;
            if found.remove(offset).map_or(!may_lack, |it| it != *name) {
                return Err(format!(
                    "the acknowledged batch at {offset} of log {partition} is lost"
                ));
            }
        }
        match found.first_key_value() {
            Some((offset, _)) => Err(format!("the batch at {offset} is a duplicate")),
            None => Ok(()),
        }
    }
}

async fn scenario(clients: Vec<Client>) -> Result<(), String> {
    let client = |number: u32| clients[number as usize % clients.len()].clone();
    let (first, db) = (client(0), client(0).db);
    while db.create_logs(SET, 3).await.is_err() {
        db.sleep(Duration::from_millis(20)).await;
    }
    let mut tasks = vec![db.spawn(client(2).compact())];
    for partition in [KEPT, TRIMMED, COMPACTED] {
        let retention_bytes = (partition == TRIMMED).then_some(8_000);
        let (log, config) = (
            first.log(partition),
            Config { retention_ms: None, retention_bytes, segment_bytes: 3_000 },
        );
        first.answered(|| log.configure(config)).await.map_err(|e| e.to_string())?;
        let ids = if partition == KEPT { [0, 1] } else { [2, 3] };
        tasks.extend(ids.map(|id| db.spawn(client(partition + id as u32).produce(partition, id))));
        let consumer = client(partition + 2);
        tasks.push(db.spawn(async move { consumer.consume(partition).await.map(drop) }));
    }
    // A failed producer leaves its transaction open, so wait for whichever task ends next.
    while !tasks.is_empty() {
        let mut task = tasks.remove(0);
        match db.within(Duration::from_millis(50), &mut task).await {
            Some(result) => result?,
            None => tasks.push(task),
        }
    }
    for partition in [KEPT, TRIMMED, COMPACTED] {
        client(partition).audit(partition).await?;
    }
    let seen = delete_seen(&db, Generation::default()).await.ok_or("unseen logs were deleted")?;
    if let Some(later) = delete_seen(&db, seen).await {
        return Err(format!("the generation rose from {seen:?} to {later:?} without a new log"));
    }
    let (last, log) = (client(1), client(1).log(KEPT));
    while last.answered(|| log.bounds()).await != Err(Rejection::NoSuchLog) {
        db.sleep(Duration::from_millis(20)).await;
    }
    while db.create_logs(SET, 1).await.is_err() {
        db.sleep(Duration::from_millis(20)).await;
    }
    delete_seen(&last.db, seen).await.ok_or("a late deletion has hit a new log")?;
    while db.delete_logs(SET).await.is_err() {
        db.sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

async fn delete_seen(db: &Database, seen: Generation) -> Option<Generation> {
    loop {
        match db.compare_and_delete_logs(SET, seen).await {
            Ok(later) => return later,
            Err(_) => db.sleep(Duration::from_millis(20)).await,
        }
    }
}

fn world(seed: u64, bug: Option<Bug>, reader: &mut dyn FnMut(&str)) -> (Option<String>, Facts) {
    let facts = Arc::<Mutex<Facts>>::default();
    let service = |nodes: Vec<Database>| -> Later<Result<(), String>> {
        let client = |db: &Database| Client {
            db: db.with_timeout(Duration::from_secs(1)),
            facts: Arc::clone(&facts),
            bug,
        };
        Box::pin(scenario(nodes.iter().map(client).collect()))
    };
    let report = run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, Some(reader));
    (report.violation, std::mem::take(&mut *facts.lock().unwrap()))
}

#[test]
fn acknowledged_batches_are_kept_exactly_once_and_aborted_ones_are_hidden() {
    explore(3);
}

#[test]
#[ignore = "deep tier"]
fn deep_acknowledged_batches_are_kept_exactly_once_and_aborted_ones_are_hidden() {
    explore(8);
}

/// Few worlds flip a bit in a segment, so this runs up to eight until one has.
fn explore(default_seeds: u64) {
    let seeds =
        std::env::var("UNDERPIN_SEEDS").map_or(default_seeds, |seeds| seeds.parse().unwrap());
    let (mut batches, mut rewrites, mut flips, mut wrong) = (0, 0, 0, Vec::new());
    let mut seed = 0_u64;
    while seed < seeds || (seed < 8 && flips == 0) {
        seed += 1;
        let mut count = |line: &str| flips += u64::from(line.contains(": segments/"));
        let (violation, facts) = world(seed, None, &mut count);
        wrong.extend(violation.map(|violation| format!("seed {seed}: {violation}")));
        (batches, rewrites) = (batches + facts.acknowledged.len(), rewrites + facts.rewrites);
    }
    println!("{seed} worlds: {batches} batches, {rewrites} rewrites, {flips} flipped bits");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(batches > 500 && rewrites > 10 && flips > 0);
}

#[test]
fn deliberate_mistakes_are_found() {
    for (bug, finding) in [
        (Bug::RetriesWithoutProducer, "is a duplicate"),
        (Bug::ReadsUncommitted, "an aborted batch was read"),
        (Bug::RenumbersLateMarkers, "the transaction has ended"),
    ] {
        let mut found = (1..=40).filter_map(|seed| world(seed, Some(bug), &mut |_| {}).0);
        assert!(found.any(|violation| violation.ends_with(finding)), "{finding}");
    }
}
