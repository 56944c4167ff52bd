//! A consume-transform-produce pipeline in simulated clusters with crashes and network partitions.
//!
//! Each node runs an instance of one worker under the same transactional id, so they keep fencing
//! each other. They abort some transactions, and their EndTxn is sometimes delivered a second time,
//! late. Every input must be in the output once, in order, and nothing aborted may be.

use crate::metrics::Metrics;
use crate::transactions::channel::Origin;
use crate::transactions::state::Identity;
use crate::transactions::{Failure, Sender, Transactions, staged};
use crate::wire::Code;
use futures_util::future::join_all;
use handle::Later;
use handle::db::log::LogId;
use handle::db::{Database, Version};
use sim::{Run, run_service};
use std::sync::Arc;
use std::time::Duration;
use topics::records::{Batch, Compression, Producer};
use topics::{Config, Offset, Offsets, Record, Topic, Topics};

/// Some worlds have slow disks, so the workers stop with the faults once they have done this many.
const INPUTS_MIN: u8 = 6;
const INPUTS_MAX: u8 = 120;
/// How long the faults last.
const SECONDS: u64 = 6;
const ABORTED: u8 = u8::MAX;
const ID: &str = "worker";
const GROUP: &str = "pipeline";

/// A deliberate bug, which the check must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// A late request cannot be told from a timely one, as without the channels.
    OneConnection,
    /// The offsets are read before the previous instance is fenced.
    EarlyOffsets,
}

/// The inputs are the numbers from 0 on, and each goes to the partition of its parity.
struct Worker {
    db: Database,
    topics: Topics,
    transactions: Transactions,
    bug: Option<Bug>,
}

/// One life of a worker.
struct Instance {
    output: Arc<Topic>,
    sender: Sender<'static>,
    sequences: [i32; 2],
}

impl Worker {
    /// Instances that keep fencing each other may never finish, so all but one give up in the end.
    async fn run(&self, is_persistent: bool) {
        while self.live().await.is_err() && (is_persistent || self.db.now().as_secs() < SECONDS) {
            self.pause(800).await;
        }
    }

    async fn live(&self) -> Result<(), Failure> {
        let output = self.topics.catalog().get_or_create("output", 2, Config::default()).await?;
        let early = self.position(&output).await?;
        let producer = self.transactions.init(ID, Identity::default(), 2_000).await?;
        let sender = Sender { transactional_id: ID, producer, origin: Origin::new(&self.db).await };
        let position = self.position(&output).await?;
        let mut next = if self.bug == Some(Bug::EarlyOffsets) { early } else { position };
        let mut own = Instance { output, sender, sequences: [0; 2] };
        while next < INPUTS_MIN || next < INPUTS_MAX && self.db.now().as_secs() < SECONDS {
            if self.db.random().is_multiple_of(4) {
                self.send(&mut own, ABORTED).await?;
                self.end(&mut own, false).await?;
            }
            self.send(&mut own, next).await?;
            self.send(&mut own, next + 1).await?;
            next += 2;
            self.stage(&own, next).await?;
            self.end(&mut own, true).await?;
        }
        Ok(())
    }

    async fn position(&self, output: &Topic) -> Result<u8, Code> {
        let offsets = self.topics.groups().offsets(GROUP).await?;
        Ok(offsets.get(&input(output)).map_or(0, |committed| committed.offset as u8))
    }

    async fn send(&self, own: &mut Instance, value: u8) -> Result<(), Failure> {
        let partition = self.topics.partition(&own.output, u32::from(value % 2))?;
        self.transactions.add(&own.sender, &[partition.id()], None).await?;
        let state = self.transactions.get(ID).await?;
        state.check(&own.sender.producer)?;
        let (Identity { id, epoch }, sequence) =
            (state.producer, &mut own.sequences[usize::from(value % 2)]);
        let record = Record { value: Some(vec![value].into()), ..Record::default() };
        let by = Producer { id, epoch, sequence: std::mem::replace(sequence, *sequence + 1) };
        let batch = Batch::encode(&[record], Compression::None).produced_by(by, true);
        Ok(partition.append(batch, Some(state.number)).await.map(drop)?)
    }

    async fn stage(&self, own: &Instance, next: u8) -> Result<(), Failure> {
        self.transactions.add(&own.sender, &[], Some(GROUP)).await?;
        let offsets = Offsets::from([(
            input(&own.output),
            Offset { offset: next.into(), ..Offset::default() },
        )]);
        let version = self.topics.groups().get(GROUP).await?.map_or(Version::ABSENT, |row| row.1);
        loop {
            let sender = Sender { origin: Origin::new(&self.db).await, ..own.sender.clone() };
            match self.transactions.stage(&sender, GROUP, version, &offsets).await {
                Err(Failure::Challenged) => {}
                result => return result?.then_some(()).ok_or(Code::NOT_COORDINATOR.into()),
            }
        }
    }

    async fn end(&self, own: &mut Instance, commit: bool) -> Result<(), Failure> {
        if self.db.random().is_multiple_of(3) {
            let (db, transactions, old) =
                (self.db.clone(), self.transactions.clone(), own.sender.clone());
            self.db.spawn(async move {
                db.sleep(Duration::from_millis(db.random() % 200)).await;
                transactions.end(&old, commit).await
            });
            self.reconnect(own).await;
        }
        loop {
            match self.transactions.end(&own.sender, commit).await {
                Err(Failure::Challenged) => self.reconnect(own).await,
                result => return result,
            }
        }
    }

    async fn reconnect(&self, own: &mut Instance) {
        if self.bug != Some(Bug::OneConnection) {
            own.sender.origin = Origin::new(&self.db).await;
        }
    }

    async fn pause(&self, ms_max: u64) {
        self.db.sleep(Duration::from_millis(self.db.random() % ms_max)).await;
    }

    /// Each partition's committed values and the committed position, once no transaction is open.
    async fn outputs(&self) -> Result<(Vec<Vec<u8>>, u8), Code> {
        let (mut outputs, is_open) = (Vec::new(), self.transactions.sweep().await?);
        let output = self.topics.catalog().get("output").await?;
        for partition in self.topics.partitions(&output) {
            let fetched = partition.fetch(0, usize::MAX, 0).await?;
            if is_open {
                return Err(Code::CONCURRENT_TRANSACTIONS);
            }
            assert_eq!(fetched.bounds.stable, fetched.bounds.end, "a transaction hangs");
            outputs
                .push(fetched.records.iter().flat_map(|one| one.value.clone()).flatten().collect());
        }
        assert!(staged::partitions(&self.db, GROUP).await?.is_empty(), "staged offsets hang");
        Ok((outputs, self.position(&output).await?))
    }
}

/// The name under which the position is committed.
fn input(output: &Topic) -> LogId {
    LogId { set: output.id, partition: 2 }
}

async fn world(dbs: Vec<Database>, bug: Option<Bug>) -> Result<(), String> {
    let worker = |db: Database| {
        let (topics, counters) = (Topics::new(&db), Metrics::new(&Default::default()).transactions);
        Worker { transactions: Transactions::new(topics.clone(), counters), db, topics, bug }
    };
    let workers = Vec::from_iter(dbs.into_iter().map(worker));
    join_all(workers.iter().enumerate().map(|(index, worker)| worker.run(index == 0))).await;
    let (outputs, position) = loop {
        let worker = &workers[workers[0].db.random() as usize % workers.len()];
        match worker.outputs().await {
            Ok(outputs) => break outputs,
            Err(_) => worker.pause(200).await,
        }
    };
    let expected = [0, 1].map(|first| Vec::from_iter((first..position).step_by(2)));
    if outputs == expected && position >= INPUTS_MIN {
        Ok(())
    } else {
        Err(format!("the outputs are {outputs:?}"))
    }
}

fn violation(seed: u64, bug: Option<Bug>) -> Option<String> {
    let service = |dbs| -> Later<_> { Box::pin(world(dbs, bug)) };
    let report = run_service(Run { seconds: SECONDS, ..Run::of(seed) }, &service, None);
    report.violation.map(|violation| format!("seed {seed}: {violation:?}"))
}

#[test]
fn a_pipeline_is_exactly_once() {
    assert_eq!((1..=3).find_map(|seed| violation(seed, None)), None);
}

#[test]
fn the_check_finds_deliberate_bugs() {
    for bug in [Bug::OneConnection, Bug::EarlyOffsets] {
        let found = (1..=30).find_map(|seed| violation(seed, Some(bug)));
        assert!(
            found.as_ref().is_some_and(|it| it.contains("the outputs are")),
            "{bug:?}: {found:?}"
        );
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_pipeline_is_exactly_once_under_many_seeds() {
    assert_eq!((4..=60).find_map(|seed| violation(seed, None)), None);
}
