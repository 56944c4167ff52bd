//! A record batch in Kafka's format 2: a header of 61 bytes, and records that may be compressed.
//!
//! The checksum covers everything from the attributes on. The base offset lies before that, so it
//! can be set when a batch is served without reading the rest.

use super::{BatchError, Compression, Record};
use bytes::{BufMut, Bytes};
use kit::resources::compute;

// Where the fields of the header begin.
const LENGTH: usize = 8;
const LEADER_EPOCH: usize = 12;
const MAGIC: usize = 16;
const CHECKSUM: usize = 17;
const ATTRIBUTES: usize = 21;
const LAST_OFFSET_DELTA: usize = 23;
const BASE_TIMESTAMP: usize = 27;
const MAX_TIMESTAMP: usize = 35;
const PRODUCER_ID: usize = 43;
const PRODUCER_EPOCH: usize = 51;
const BASE_SEQUENCE: usize = 53;
const RECORD_COUNT: usize = 57;
const RECORDS: usize = 61;

// The bits of the attributes.
const CODEC: u16 = 0b111;
const LOG_APPEND_TIME: u16 = 1 << 3;
const TRANSACTIONAL: u16 = 1 << 4;
const CONTROL: u16 = 1 << 5;

/// A batch whose header and checksum have been checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch(Bytes);

/// The idempotent producer of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// Its id.
    pub id: i64,
    /// Its epoch. A newer one fences the older ones.
    pub epoch: i16,
    /// The sequence number of the batch's first record.
    pub sequence: i32,
}

impl Batch {
    /// Checks that `bytes` are exactly one batch. It does not look at the records.
    pub fn parse(bytes: Bytes) -> Result<Batch, BatchError> {
        if let Some(magic) = bytes.get(MAGIC).filter(|magic| **magic != 2) {
            let why = format!("it has format {magic}, expected 2; use a client for Kafka 0.11+");
            return Err(BatchError::Invalid(why));
        }
        let (batch, size) = (Batch(bytes.clone()), bytes.len());
        if size < RECORDS {
            return Err(BatchError::Invalid(format!("{size} bytes are less than its header")));
        }
        let declared = i64::from(i32::from_be_bytes(batch.field(LENGTH))) + LEADER_EPOCH as i64;
        if declared != size as i64 {
            let why =
                format!("it declares {declared} bytes and has {size}; send exactly one batch");
            let is_possible = declared >= RECORDS as i64;
            return Err(if is_possible {
                BatchError::Invalid(why)
            } else {
                BatchError::Corrupt(why)
            });
        }
        let (seen, expected) = (checksum(&bytes), u32::from_be_bytes(batch.field(CHECKSUM)));
        if seen != expected {
            let why = format!("its checksum is {seen:08x}, expected {expected:08x}");
            return Err(BatchError::Corrupt(why));
        }
        if usize::from(batch.attributes() & CODEC) >= Compression::ALL.len() {
            return Err(BatchError::Invalid("its compression codec is unknown".into()));
        }
        Ok(batch)
    }

    /// A batch of these records, which must not be empty. Their offsets are ignored.
    pub fn encode(records: &[Record], compression: Compression) -> Batch {
        Batch::encode_at(records, |index| index as u64, compression)
    }

    /// A batch that begins at the offset of the first record, and in which all keep their offsets.
    /// These must ascend, and span less than 2³¹.
    pub fn spanning(records: &[Record], compression: Compression) -> Batch {
        Batch::encode_at(records, |index| records[index].offset - records[0].offset, compression)
    }

    fn encode_at(
        records: &[Record],
        delta: impl Fn(usize) -> u64,
        compression: Compression,
    ) -> Batch {
        let base_timestamp_ms = records.first().expect("a batch has a record").timestamp_ms;
        let max_timestamp_ms = records.iter().map(|record| record.timestamp_ms).max();
        let mut body = Vec::new();
        for (index, record) in records.iter().enumerate() {
            record.encode(delta(index), base_timestamp_ms, &mut body);
        }
        let mut bytes = vec![0; LEADER_EPOCH];
        bytes.put_i32(-1);
        bytes.put_u8(2);
        bytes.put_u32(0);
        bytes.put_u16(compression as u16);
        bytes.put_u32(delta(records.len() - 1) as u32);
        bytes.put_i64(base_timestamp_ms);
        bytes.put_i64(max_timestamp_ms.unwrap_or(base_timestamp_ms));
        bytes.put_bytes(0xff, RECORD_COUNT - PRODUCER_ID);
        bytes.put_u32(records.len() as u32);
        bytes.put_slice(&compression.compress(body));
        Batch::seal(bytes)
    }

    /// A batch without records that takes this many offsets.
    pub fn empty(offset_count: u32) -> Batch {
        let mut bytes =
            Batch::encode(&[Record::default()], Compression::None).0[..RECORDS].to_vec();
        set(&mut bytes, LAST_OFFSET_DELTA, &(offset_count - 1).to_be_bytes());
        set(&mut bytes, RECORD_COUNT, &[0; 4]);
        Batch::seal(bytes)
    }

    /// The control batch that ends a producer's transaction.
    pub fn marker(producer_id: i64, epoch: i16, commit: bool, timestamp_ms: i64) -> Batch {
        // The key is a version and the type. The value is a version and the coordinator's epoch.
        let key = Some(Bytes::copy_from_slice(&[0, 0, 0, u8::from(commit)]));
        let value = Some(Bytes::from_static(&[0; 6]));
        let record = Record { timestamp_ms, key, value, ..Record::default() };
        let producer = Producer { id: producer_id, epoch, sequence: -1 };
        Batch::encode(&[record], Compression::None).produced_by(producer, true).flagged(CONTROL)
    }

    /// The same batch from another producer. One with the id -1 is no producer.
    #[must_use]
    pub fn produced_by(&self, producer: Producer, transactional: bool) -> Batch {
        let mut bytes = self.0.to_vec();
        set(&mut bytes, PRODUCER_ID, &producer.id.to_be_bytes());
        set(&mut bytes, PRODUCER_EPOCH, &producer.epoch.to_be_bytes());
        set(&mut bytes, BASE_SEQUENCE, &producer.sequence.to_be_bytes());
        let flag = if transactional { TRANSACTIONAL } else { 0 };
        set(&mut bytes, ATTRIBUTES, &(self.attributes() & !TRANSACTIONAL | flag).to_be_bytes());
        Batch::seal(bytes)
    }

    /// The same batch with another largest timestamp. If `is_append_time`, every record has it.
    #[must_use]
    pub fn with_timestamp(&self, timestamp_ms: i64, is_append_time: bool) -> Batch {
        let flag = if is_append_time { LOG_APPEND_TIME } else { 0 };
        let attributes = self.attributes() & !LOG_APPEND_TIME | flag;
        if (attributes, timestamp_ms) == (self.attributes(), self.max_timestamp_ms()) {
            return self.clone();
        }
        let mut bytes = self.0.to_vec();
        set(&mut bytes, MAX_TIMESTAMP, &timestamp_ms.to_be_bytes());
        set(&mut bytes, ATTRIBUTES, &attributes.to_be_bytes());
        Batch::seal(bytes)
    }

    /// The same batch with its records in another codec.
    pub fn compressed(&self, compression: Compression) -> Result<Batch, BatchError> {
        if compression == self.compression() {
            return Ok(self.clone());
        }
        let plain = self.compression().decompress(self.0.slice(RECORDS..))?;
        let work = compression.work_per_byte() * plain.len();
        let mut bytes = self.0[..RECORDS].to_vec();
        set(
            &mut bytes,
            ATTRIBUTES,
            &(self.attributes() & !CODEC | compression as u16).to_be_bytes(),
        );
        bytes.extend(compute::run_regardless(work, || compression.compress(plain.to_vec())));
        Ok(Batch::seal(bytes))
    }

    /// The same batch with only the records that `keep` accepts, which keep their offsets. It is
    /// given each record with its offset relative to the batch. The result may be empty.
    pub fn retain(&self, keep: &mut dyn FnMut(&Record) -> bool) -> Result<Batch, BatchError> {
        let (mut body, mut count) = (Vec::new(), 0_u32);
        for record in self.records(0)? {
            let record = record?;
            if keep(&record) {
                record.encode(record.offset, self.base_timestamp_ms(), &mut body);
                count += 1;
            }
        }
        if count == self.record_count() {
            return Ok(self.clone());
        }
        let compression = if count == 0 { Compression::None } else { self.compression() };
        let mut bytes = self.0[..RECORD_COUNT].to_vec();
        let attributes = self.attributes() & !CODEC | compression as u16;
        set(&mut bytes, ATTRIBUTES, &attributes.to_be_bytes());
        bytes.put_u32(count);
        bytes.put_slice(&compression.compress(body));
        Ok(Batch::seal(bytes))
    }

    /// Whether a stored batch has no records, since compaction has left only its header.
    pub(crate) fn is_emptied(stored: &[u8]) -> bool {
        stored.len() == RECORDS
    }

    /// A stored batch that ends at its last record, if compaction has removed the ones behind it.
    pub fn trimmed(stored: &Bytes) -> Option<Batch> {
        let batch = Batch(Some(stored).filter(|stored| stored.len() >= RECORDS)?.clone());
        if u64::from(batch.record_count()) == batch.offset_count() {
            return None;
        }
        let last = Batch::parse(stored.clone()).ok()?.records(0).ok()?.last()?.ok()?.offset;
        (last + 1 < batch.offset_count()).then(|| {
            let mut bytes = stored.to_vec();
            set(&mut bytes, LAST_OFFSET_DELTA, &(last as u32).to_be_bytes());
            Batch::seal(bytes)
        })
    }

    /// Decompresses the records, and charges the current request while any of them is kept. Their
    /// offsets count from `base_offset`.
    pub fn records(&self, base_offset: u64) -> Result<Records, BatchError> {
        Ok(Records {
            body: self.compression().decompress(self.0.slice(RECORDS..))?,
            left: self.record_count(),
            base_offset,
            base_timestamp_ms: self.base_timestamp_ms(),
            append_time_ms: self.has_append_time().then(|| self.max_timestamp_ms()),
        })
    }

    /// Appends a stored batch to a reply, with the offset that its log gave it. Acknowledged records
    /// are never truncated, so all have the leader epoch 0.
    pub fn serve(stored: &[u8], base_offset: u64, out: &mut Vec<u8>) {
        let start = out.len();
        out.put_slice(stored);
        if stored.len() >= RECORDS {
            set(&mut out[start..], 0, &base_offset.to_be_bytes());
            set(&mut out[start..], LEADER_EPOCH, &0_i32.to_be_bytes());
        }
    }

    /// Its bytes.
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// How many records it holds.
    pub fn record_count(&self) -> u32 {
        u32::from_be_bytes(self.field(RECORD_COUNT))
    }

    /// How many offsets it takes. After compaction that is more than it holds records.
    pub fn offset_count(&self) -> u64 {
        u64::from(u32::from_be_bytes(self.field(LAST_OFFSET_DELTA))) + 1
    }

    /// The largest timestamp of its records.
    pub fn max_timestamp_ms(&self) -> i64 {
        i64::from_be_bytes(self.field(MAX_TIMESTAMP))
    }

    /// Its producer, if that is idempotent.
    pub fn producer(&self) -> Option<Producer> {
        let id = i64::from_be_bytes(self.field(PRODUCER_ID));
        let epoch = i16::from_be_bytes(self.field(PRODUCER_EPOCH));
        let sequence = i32::from_be_bytes(self.field(BASE_SEQUENCE));
        (id >= 0).then_some(Producer { id, epoch, sequence })
    }

    /// How its records are compressed.
    pub fn compression(&self) -> Compression {
        Compression::ALL[usize::from(self.attributes() & CODEC)]
    }

    /// Whether its records have the time at which a broker appended it.
    pub fn has_append_time(&self) -> bool {
        self.attributes() & LOG_APPEND_TIME != 0
    }

    /// Whether it is part of a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes() & TRANSACTIONAL != 0
    }

    /// Whether it is a transaction's marker.
    pub fn is_control(&self) -> bool {
        self.attributes() & CONTROL != 0
    }

    fn base_timestamp_ms(&self) -> i64 {
        i64::from_be_bytes(self.field(BASE_TIMESTAMP))
    }

    fn attributes(&self) -> u16 {
        u16::from_be_bytes(self.field(ATTRIBUTES))
    }

    fn flagged(&self, flag: u16) -> Batch {
        let mut bytes = self.0.to_vec();
        set(&mut bytes, ATTRIBUTES, &(self.attributes() | flag).to_be_bytes());
        Batch::seal(bytes)
    }

    fn field<const N: usize>(&self, at: usize) -> [u8; N] {
        *self.0[at..].first_chunk().expect("a batch has a whole header")
    }

    /// Fills in the length and the checksum.
    pub(super) fn seal(mut bytes: Vec<u8>) -> Batch {
        let (length, checksum) = ((bytes.len() - LEADER_EPOCH) as u32, checksum(&bytes));
        set(&mut bytes, LENGTH, &length.to_be_bytes());
        set(&mut bytes, CHECKSUM, &checksum.to_be_bytes());
        Batch(bytes.into())
    }
}

/// The records of a batch, decoded one at a time. It ends after the first error.
#[derive(Debug)]
pub struct Records {
    body: Bytes,
    left: u32,
    base_offset: u64,
    base_timestamp_ms: i64,
    append_time_ms: Option<i64>,
}

impl Iterator for Records {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 && self.body.is_empty() {
            return None;
        }
        let Some(mut record) = Record::decode(&mut self.body).filter(|_| self.left > 0) else {
            (self.left, self.body) = (0, Bytes::new());
            let why = "a record is malformed, or the header gives a wrong number of records";
            return Some(Err(BatchError::Invalid(why.into())));
        };
        self.left -= 1;
        record.offset += self.base_offset;
        let created_ms = self.base_timestamp_ms.wrapping_add(record.timestamp_ms);
        record.timestamp_ms = self.append_time_ms.unwrap_or(created_ms);
        Some(Ok(record))
    }
}

fn set(bytes: &mut [u8], at: usize, value: &[u8]) {
    bytes[at..at + value.len()].copy_from_slice(value);
}

fn checksum(bytes: &[u8]) -> u32 {
    base::checksum::crc32c(&bytes[ATTRIBUTES..])
}
