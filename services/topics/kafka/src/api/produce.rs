//! Produce. Whatever `acks` says, a batch is answered when it is on the disks of a majority.

use super::{Call, all};
use crate::connection::{Answer, Close};
use crate::errors::Refusal;
use crate::permissions::{TRANSACT, WRITE};
use crate::transactions::state::{Identity, Phase, State};
use crate::wire::*;
use futures_util::FutureExt;
use handle::db::log::{LogId, Rejection};
use kit::resources::memory;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use topics::held::Held;
use topics::records::{Batch, BatchError};
use topics::{Pipeline, Topic, TopicType, Turn};

/// A connection keeps at least so many pipelines before it drops the idle ones.
const PIPELINES_KEPT: usize = 256;
/// What a batch's pipeline and its place there take at most, without the topic's name.
const PIPELINE_BYTES: usize = 800;

/// Keeps a connection's batches for each partition in order.
#[derive(Debug, Default)]
pub struct Pipelines {
    by_partition: BTreeMap<(String, u128, i32), Pipeline>,
    /// How many were left when the idle ones were last dropped.
    busy: usize,
}

/// What the partitions of one request share.
struct Producing<'a> {
    call: &'a Call,
    request: &'a ProduceRequest,
    transaction: OnceCell<Result<State, Code>>,
}

/// Why a batch was refused, with the position of the first record that is to blame.
struct Refused {
    refusal: Refusal,
    record: Option<u64>,
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Refused {
        Refused { refusal, record: None }
    }
}

impl From<topics::Error> for Refused {
    fn from(error: topics::Error) -> Refused {
        let record = match error {
            topics::Error::Batch(BatchError::Record(at, _) | BatchError::Timestamp(at, _)) => {
                Some(at)
            }
            _ => None,
        };
        Refused { refusal: error.into(), record }
    }
}

/// Gives a request's batches their places at once, and returns the work of appending them.
pub fn begin(
    call: Call,
    request: ProduceRequest,
    pipelines: &mut Pipelines,
) -> Result<impl Future<Output = Answer> + use<>, Close> {
    let turns = pipelines.enter(&request)?;
    Ok(async move {
        let began = call.broker.db.now();
        let producing = Producing { call: &call, request: &request, transaction: OnceCell::new() };
        let response = producing.run(turns).await;
        call.broker.metrics.produce_time.observe(call.broker.db.now().saturating_sub(began));
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let has_failed = partitions.any(|partition| partition.error != Code::NONE);
        match request.acks {
            // After REQUEST_TIMED_OUT, librdkafka would stay with this node.
            _ if has_failed && call.broker.db.is_cut_off() => Err(Close::Quietly),
            // A closed connection is the only way to tell such a producer of an error.
            0 if has_failed => Err(Close::Quietly),
            0 => Ok(default()),
            _ => Ok(call.header.answer(response)),
        }
    })
}

impl Pipelines {
    fn enter(&mut self, request: &ProduceRequest) -> Result<Vec<Turn>, Close> {
        let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        if count > PIPELINES_KEPT {
            memory::charge(count * PIPELINE_BYTES)?.keep();
        }
        let mut turns = Vec::with_capacity(count);
        for topic in &request.topics {
            // No topic has a longer name, and each pipeline copies it.
            let name = &topic.name[..topic.name.floor_char_boundary(256)];
            for partition in &topic.partitions {
                let key = (name.to_owned(), topic.id, partition.index);
                turns.push(self.by_partition.entry(key).or_default().enter());
            }
        }
        if self.by_partition.len() > PIPELINES_KEPT.max(2 * self.busy) {
            self.drop_idle();
        }
        Ok(turns)
    }

    /// Call this when no request is running. It frees what a request for many partitions has left.
    pub fn shrink(&mut self) {
        if self.by_partition.len() > PIPELINES_KEPT {
            self.drop_idle();
        }
    }

    fn drop_idle(&mut self) {
        self.by_partition.retain(|_, pipeline| !pipeline.is_idle());
        self.busy = self.by_partition.len();
    }
}

impl Producing<'_> {
    async fn run(&self, turns: Vec<Turn>) -> ProduceResponse {
        let mut topics = Vec::new();
        for asked in &self.request.topics {
            topics.push(self.call.topic(&asked.name, asked.id, Some(&WRITE)).await);
        }
        let context = &self.call.broker.context;
        if context.audits_writes() && topics.iter().any(Result::is_ok) {
            let names: Vec<&str> = topics.iter().flatten().map(|topic| &*topic.name).collect();
            context.audit_write(&self.call.caller, &topics::permissions::WRITE, &names);
        }
        let work = (self.request.topics.iter().zip(&topics))
            .flat_map(|(asked, topic)| asked.partitions.iter().map(move |it| (topic, it)))
            .zip(turns)
            .map(|((topic, partition), turn)| self.answer(topic, partition, turn).boxed());
        let mut answers = all(work).await.into_iter();
        let answer = |asked: &ProduceTopic| ProducedTopic {
            name: asked.name.clone(),
            id: asked.id,
            partitions: answers.by_ref().take(asked.partitions.len()).collect(),
        };
        ProduceResponse { topics: self.request.topics.iter().map(answer).collect(), throttle_ms: 0 }
    }

    async fn answer(
        &self,
        topic: &Result<Arc<Topic>, Refusal>,
        asked: &ProducePartition,
        mut turn: Turn,
    ) -> ProducedPartition {
        let appended = self.append(topic, asked, &mut turn).await;
        appended.unwrap_or_else(|Refused { refusal, record }| {
            if refusal.error == Code::REQUEST_TIMED_OUT {
                turn.fail_followers();
            }
            self.call.broker.metrics.refused_batches.add(1);
            let Refusal { error, message } = refusal;
            let name = |index: u64| RecordError { index: index as i32, message: message.clone() };
            let record_errors = Vec::from_iter(record.map(name));
            ProducedPartition { index: asked.index, error, message, record_errors, ..default() }
        })
    }

    async fn append(
        &self,
        topic: &Result<Arc<Topic>, Refusal>,
        asked: &ProducePartition,
        turn: &mut Turn,
    ) -> Result<ProducedPartition, Refused> {
        if !(-1..=1).contains(&self.request.acks) {
            return Err(Refusal::from(Code::INVALID_REQUIRED_ACKS).into());
        }
        let partition = self.call.partition(topic, asked.index).await?.with_timeout(self.timeout());
        // The second of two nodes is an asynchronous replica. As in Kafka, a partition with a single
        // replica needs no other.
        if self.request.acks == -1
            && partition.topic().config.replicas_min() > 1
            && self.call.broker.context.nodes().await.len() == 2
        {
            let why = "two nodes keep only one replica in sync; add a third, or set the topic's \
                       min.insync.replicas to 1";
            return Err(Refusal::new(Code::NOT_ENOUGH_REPLICAS, why).into());
        }
        let batch = Batch::parse(asked.records.clone()).map_err(topics::Error::from)?;
        let (broker, count) = (&self.call.broker, batch.record_count());
        let count_it = || {
            broker.metrics.produced_records.add(count.into());
            broker.metrics.produced_bytes.add(asked.records.len() as u64);
        };
        // Every batch is held, since holding only some would leave gaps in a producer's sequence.
        if partition.topic().config.topic_type() == TopicType::Delay {
            turn.wait_until_oldest().await?;
            Held::new(&broker.topics).delay_batch(&partition, &batch).await?;
            count_it();
            let (index, base_offset, append_time_ms, start_offset) = (asked.index, -1, -1, -1);
            return Ok(ProducedPartition {
                index,
                base_offset,
                append_time_ms,
                start_offset,
                ..default()
            });
        }
        let transaction = match batch.is_transactional() {
            true => Some(self.transaction_of(&batch, partition.id()).await?),
            false => None,
        };
        let appended = match turn.append(&partition, batch, transaction, self.timeout()).await {
            // The producer has begun before a restore. With this answer it aborts, and counts from 0
            // again.
            Err(topics::Error::Rejected(Rejection::OutOfSequence { expected: 0 }))
                if transaction.is_some() && partition.topic().is_recreated =>
            {
                let (index, error) = (asked.index, Code::UNKNOWN_PRODUCER_ID);
                return Ok(ProducedPartition { index, error, start_offset: 0, ..default() });
            }
            result => result?,
        };
        count_it();
        Ok(ProducedPartition {
            index: asked.index,
            base_offset: appended.offset as i64,
            append_time_ms: if partition.topic().config.uses_append_time() {
                appended.time
            } else {
                -1
            },
            start_offset: appended.start as i64,
            ..default()
        })
    }

    /// How long an append may take. Kafka limits only the wait for replicas, and ignores the timeout
    /// with other `acks`. Here it also covers the leader's own sync, so it has a floor.
    fn timeout(&self) -> Duration {
        let floor_ms = if self.request.acks == -1 { 1_000 } else { 10_000 };
        Duration::from_millis(self.request.timeout_ms.max(floor_ms) as u64)
    }

    /// The number of the batch's transaction. That must be open and include the partition, since no
    /// marker would follow otherwise.
    async fn transaction_of(&self, batch: &Batch, log: LogId) -> Result<u64, Refusal> {
        let (Some(id), Some(by)) = (&self.request.transactional_id, batch.producer()) else {
            return Err(Refusal::new(
                Code::INVALID_RECORD,
                "a transactional batch needs a transactional id",
            ));
        };
        self.call.authorize(&TRANSACT, id)?;
        let read = || self.call.broker.transactions.get(id);
        let state =
            self.transaction.get_or_init(read).await.as_ref().map_err(|code| match *code {
                Code::COORDINATOR_NOT_AVAILABLE => Code::REQUEST_TIMED_OUT,
                code => code,
            })?;
        state.check(&Identity { id: by.id, epoch: by.epoch }).map_err(|code| match code {
            Code::PRODUCER_FENCED => Code::INVALID_PRODUCER_EPOCH,
            code => code,
        })?;
        let is_added = state.partitions.binary_search_by_key(&log, |one| one.log()).is_ok();
        if state.phase != Phase::Ongoing || !is_added {
            return Err(Refusal::new(
                Code::INVALID_TXN_STATE,
                "the partition is in no open transaction",
            ));
        }
        Ok(state.number)
    }
}
