//! Writing and reading one partition.

use crate::commits::{Stamp, deleted};
use crate::quota::{self, Stored};
use crate::records::{Batch, BatchError, Compression, DECOMPRESSED_BYTES_MAX, Record};
use crate::{Error, Result, Topic, Topics, sequences, timestamps, validation};
use handle::Pending;
use handle::db::log::{
    self, Aborted, Appended, Bounds, Content, Log, LogError, LogId, Read, Rejection,
};
use std::sync::Arc;
use std::time::Duration;

/// One partition of a topic. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Partition {
    topics: Topics,
    topic: Arc<Topic>,
    index: u32,
    log: Log,
}

/// Decoded records of committed transactions and of producers without transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    /// The records, in order. There may be none although `next` has moved.
    pub records: Vec<Record>,
    /// Where the next fetch continues.
    pub next: u64,
    /// The partition's offsets at the time of the read.
    pub bounds: Bounds,
}

impl Partition {
    pub(crate) fn new(topics: &Topics, topic: &Arc<Topic>, index: u32) -> Result<Partition> {
        let log = topics.database().log(topic.log(index)?);
        Ok(Partition { topics: topics.clone(), topic: topic.clone(), index, log })
    }

    /// The same partition with another timeout for each request to its log.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Partition {
        Partition { log: self.topics.database().with_timeout(timeout).log(self.id()), ..self }
    }

    /// Its topic.
    pub fn topic(&self) -> &Arc<Topic> {
        &self.topic
    }

    pub(crate) fn topics(&self) -> &Topics {
        &self.topics
    }

    /// Its number.
    pub fn index(&self) -> u32 {
        self.index
    }

    /// Its topic's id and its number.
    pub fn id(&self) -> LogId {
        LogId { set: self.topic.id, partition: self.index }
    }

    /// Its log, for what has no method here.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Appends records as one batch. There must be at least one.
    pub async fn produce(&self, records: &[Record]) -> Result<Appended> {
        self.append(Batch::encode(records, Compression::None), None).await
    }

    /// Checks a producer's batch and appends it. A transactional batch needs its transaction's
    /// number.
    pub fn append(&self, batch: Batch, transaction: Option<u64>) -> Pending<'_, Result<Appended>> {
        Box::pin(async move { self.send_produced(self.prepare(batch, transaction).await?).await })
    }

    /// Checks a producer's batch, counts it against the quota, and returns what appends it.
    pub(crate) async fn prepare(
        &self,
        batch: Batch,
        transaction: Option<u64>,
    ) -> Result<log::Append> {
        let latest_ms = self.admit(&batch).await?;
        let batch = self.compressed(&batch)?;
        if self.topic.config.quota_bytes().is_some() {
            let only_deletes = self.topic.config.is_compacted()
                && batch.records(0)?.all(|record| record.is_ok_and(|it| it.value.is_none()));
            let what = if only_deletes { Stored::Tombstones } else { Stored::Records };
            Box::pin(quota::charge(&self.topics, self, what, batch.bytes().len() as u64)).await?;
        }
        let producer = producer_of(&batch, transaction);
        // Some clients leave the header's largest timestamp unset, and lookups by time need it.
        self.request(batch.with_timestamp(latest_ms, false), producer).await
    }

    /// Appends a record whatever the quota says, because the cluster would lose it otherwise.
    pub(crate) async fn produce_beyond_quota(&self, record: Record) -> Result<Appended> {
        let batch = Batch::encode(&[record], Compression::None);
        // The record may come from a topic that takes any timestamp.
        let topic = Arc::new(Topic { limits_ahead: false, ..Topic::clone(&self.topic) });
        Partition { topic, ..self.clone() }.admit(&batch).await?;
        self.append_checked(batch, None).await
    }

    /// Appends a batch that was checked earlier, whatever the configuration has become since.
    pub(crate) async fn append_checked(
        &self,
        batch: Batch,
        transaction: Option<u64>,
    ) -> Result<Appended> {
        let producer = producer_of(&batch, transaction);
        self.send_produced(self.request(batch, producer).await?).await
    }

    /// Sends a batch with the numbers of its own producer, who may be older than the topic.
    pub(crate) async fn send_produced(&self, append: log::Append) -> Result<Appended> {
        match append.producer.filter(|_| self.topic.is_recreated) {
            Some(by) => Box::pin(sequences::append(&self.topics, self, by, append)).await,
            None => self.send(&append).await,
        }
    }

    /// What appends a batch. It gets the time of its append here, if the topic asks for that.
    pub(crate) async fn request(
        &self,
        mut batch: Batch,
        producer: Option<log::Producer>,
    ) -> Result<log::Append> {
        // It has been admitted, so it stays as it is if the topic's codec would make it too large.
        batch = self.compressed(&batch).unwrap_or(batch);
        if self.topic.config.uses_append_time() {
            batch = batch.with_timestamp(self.topics.now_ms().await? as i64, true);
        }
        let (count, time) = (batch.record_count(), Some(batch.max_timestamp_ms()));
        Ok(log::Append { body: batch.bytes().clone(), count, time, producer })
    }

    /// A batch in the topic's codec. As in Kafka, the limit on its size holds for that too.
    fn compressed(&self, batch: &Batch) -> Result<Batch> {
        let Some(codec) = self.topic.config.compression() else { return Ok(batch.clone()) };
        let batch = batch.compressed(codec)?;
        let (size, limit) = (batch.bytes().len(), self.topic.config.batch_bytes_max());
        if size > limit { Err(Error::TooLarge(size, limit)) } else { Ok(batch) }
    }

    pub(crate) async fn send(&self, append: &log::Append) -> Result<Appended> {
        self.ask(|| self.log.append(append.clone())).await
    }

    /// Reads batches as they are stored, except for those without records. Some clients would ask
    /// for such a batch again and again.
    pub fn read(&self, mut read: Read) -> Pending<'_, Result<log::Records>> {
        Box::pin(async move {
            loop {
                let mut found = self.read_with_emptied(read).await?;
                let had_batches = !found.batches.is_empty();
                found.batches.retain(|stored| match &stored.content {
                    Content::Records(body) => !Batch::is_emptied(body),
                    Content::Marker(_) => true,
                });
                if !had_batches || !found.batches.is_empty() || found.next <= read.offset {
                    return Ok(found);
                }
                read.offset = found.next;
            }
        })
    }

    /// The same with the batches that compaction has kept only for their [`Stamp`].
    pub(crate) async fn read_with_emptied(&self, read: Read) -> Result<log::Records> {
        self.ask(|| self.log.read(read)).await
    }

    /// Reads up to `records_max` records from an offset on. If there are none, it waits up to
    /// `wait_ms`. An offset before the start reads from the start.
    pub async fn fetch(&self, offset: u64, records_max: usize, wait_ms: u32) -> Result<Fetched> {
        self.fetch_by(Read { offset, bytes_max: 1 << 20, committed: true, wait_ms }, records_max)
            .await
    }

    /// Like [`Partition::fetch`], but it does not wait, and it reads about `bytes_max` or one
    /// batch.
    pub fn fetch_some(
        &self,
        offset: u64,
        records_max: usize,
        bytes_max: u32,
    ) -> Pending<'_, Result<Fetched>> {
        Box::pin(async move {
            self.fetch_by(Read { offset, bytes_max, committed: true, wait_ms: 0 }, records_max)
                .await
        })
    }

    async fn fetch_by(&self, mut read: Read, records_max: usize) -> Result<Fetched> {
        let found = loop {
            match self.read(read).await {
                Err(Error::Rejected(Rejection::OutOfRange(bounds)))
                    if read.offset < bounds.start =>
                {
                    read.offset = bounds.start;
                }
                result => break result?,
            }
        };
        let (mut records, mut bytes) = (Vec::new(), 0);
        for stored in &found.batches {
            let Some(batch) = committed(stored, &found.aborted)? else { continue };
            for record in batch.records(stored.offset)? {
                let record = record?;
                if records.len() >= records_max || bytes >= DECOMPRESSED_BYTES_MAX {
                    let next = record.offset.max(read.offset);
                    return Ok(Fetched { records, next, bounds: found.bounds });
                }
                if record.offset >= read.offset {
                    bytes += record.memory_bytes();
                    records.push(record);
                }
            }
        }
        Ok(Fetched { records, next: found.next.max(read.offset), bounds: found.bounds })
    }

    /// Its offsets and its size.
    pub async fn bounds(&self) -> Result<Bounds> {
        self.ask(|| self.log.bounds()).await
    }

    /// Deletes the records before an offset, unless the topic is only compacted.
    pub fn delete_before(&self, offset: u64) -> Pending<'_, Result<Bounds>> {
        Box::pin(async move {
            // The cached configuration may be from before the policy was changed.
            let topic = self.topics.catalog().get(&self.topic.name).await?;
            if topic.config.is_compacted() && !topic.config.deletes() {
                return Err(Error::OnlyCompacted(topic.name.clone()));
            }
            Box::pin(deleted::keep_stamp(self.topics.database(), self, offset)).await?;
            self.ask(|| self.log.delete_before(offset)).await
        })
    }

    /// The first record whose timestamp is at least `time_ms`.
    pub fn at_time(&self, time_ms: i64) -> Pending<'_, Result<Option<Record>>> {
        Box::pin(async move {
            let Some(first) = self.ask(|| self.log.at_time(time_ms)).await? else {
                return Ok(None);
            };
            // The batch's late records may have been deleted or compacted, so the search can go on.
            let mut offset = first.offset.max(self.bounds().await?.start);
            loop {
                let found =
                    self.read(Read { offset, bytes_max: 64 << 10, ..Read::default() }).await?;
                for stored in found.batches.iter().filter(|stored| stored.time >= time_ms) {
                    let Some(batch) = committed(stored, &[])? else { continue };
                    for record in batch.records(stored.offset)? {
                        let record = record?;
                        if record.offset >= offset && record.timestamp_ms >= time_ms {
                            return Ok(Some(record));
                        }
                    }
                }
                if found.next <= offset {
                    return Ok(None);
                }
                offset = found.next;
            }
        })
    }

    /// The first record that has the largest timestamp.
    pub async fn at_largest_time(&self) -> Result<Option<Record>> {
        match self.ask(|| self.log.at_largest_time()).await? {
            Some(batch) => self.at_time(batch.time).await,
            None => Ok(None),
        }
    }

    /// Does all that must precede the acknowledgement of a batch. Returns its largest timestamp.
    pub(crate) async fn admit(&self, batch: &Batch) -> Result<i64> {
        if self.topic.config.is_being_imported() {
            return Err(Error::BeingImported(self.topic.name.clone()));
        }
        let now_ms = self.topics.now_ms().await? as i64;
        let latest_ms = self.check(batch, now_ms)?;
        validation::check(&self.topics.0.decoder, &self.topic, batch).await?;
        timestamps::retain(&self.topics, &self.topic, latest_ms, now_ms).await?;
        Ok(latest_ms)
    }

    /// Checks every record, so that consumers never meet one that they cannot read. Returns the
    /// largest timestamp.
    fn check(&self, batch: &Batch, now_ms: i64) -> Result<i64> {
        let invalid = |why: &str| Err(BatchError::Invalid(why.into()).into());
        let (size, limit) = (batch.bytes().len(), self.topic.config.batch_bytes_max());
        if size > limit {
            return Err(Error::TooLarge(size, limit));
        } else if batch.is_control() {
            return invalid("only the transaction coordinator writes control batches");
        } else if batch.offset_count() != u64::from(batch.record_count()) {
            return invalid("its last offset delta does not match its number of records");
        } else if batch.producer().is_some_and(|by| by.epoch < 0 || by.sequence < 0) {
            return invalid("its producer has a negative epoch or sequence number");
        } else if Stamp::of(batch).is_some() {
            return invalid("its producer id is reserved for the messages of SQL transactions");
        }
        let (needs_key, mut latest_ms) = (self.topic.config.is_compacted(), i64::MIN);
        let allowed = timestamps::Allowed::new(&self.topic, now_ms);
        for (offset, record) in (0..).zip(batch.records(0)?) {
            let record = record?;
            if record.offset != offset {
                return invalid("its records' offsets are not consecutive");
            } else if needs_key && record.key.is_none() {
                let why = format!("record {offset} has no key, and the topic is compacted");
                return Err(BatchError::Record(offset, why).into());
            }
            allowed.check(&record)?;
            latest_ms = latest_ms.max(record.timestamp_ms);
        }
        Ok(latest_ms)
    }

    /// Sends a request to the log. The log is missing if the topic was deleted, if its creation was
    /// interrupted, or if it was restored without its records.
    async fn ask<T, F>(&self, send: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = std::result::Result<T, LogError>>,
    {
        match send().await {
            Err(LogError::Rejected(Rejection::NoSuchLog)) => Box::pin(self.repair()).await?,
            result => return Ok(result?),
        }
        Ok(send().await?)
    }

    async fn repair(&self) -> Result<()> {
        let catalog = self.topics.catalog();
        if catalog.get(&self.topic.name).await?.id != self.topic.id {
            return Err(Error::NoSuchTopic(self.topic.name.clone()));
        }
        let _alone = self.topics.0.provisioning.lock().await;
        if self.log.bounds().await == Err(LogError::Rejected(Rejection::NoSuchLog)) {
            catalog.provision(&self.topic.name).await?;
        }
        Ok(())
    }
}

fn producer_of(batch: &Batch, transaction: Option<u64>) -> Option<log::Producer> {
    batch.producer().map(|producer| log::Producer {
        id: producer.id as u64,
        epoch: producer.epoch as u16,
        sequence: producer.sequence as u32,
        transaction,
    })
}

/// The records of a stored batch, unless it is a marker or its transaction was aborted.
pub(crate) fn committed(stored: &log::Batch, aborted: &[Aborted]) -> Result<Option<Batch>> {
    let Content::Records(body) = &stored.content else { return Ok(None) };
    let batch = Batch::parse(body.clone())?;
    let producer = batch.producer().filter(|_| batch.is_transactional()).map(|by| by.id as u64);
    let covers = |one: &Aborted| {
        Some(one.producer) == producer && (one.first..one.marker).contains(&stored.offset)
    };
    Ok((!aborted.iter().any(covers)).then_some(batch))
}
