//! A message is stored as a record that Kafka's consumers can read, and the reverse.
//!
//! The record's key is the message group, or else the message's first key. Properties are headers.
//! The system properties are headers whose names begin with `rocketmq.`.

use crate::error::Result;
use crate::proto::{
    Code, DeadLetterQueue, Digest, DigestType, Encoding, Message, MessageType, SystemProperties,
};
use bytes::Bytes;
use md5::{Digest as _, Md5};
use prost_types::{Duration, Timestamp};
use topics::held::DELIVER_AT_HEADER;
use topics::queue::{ORIGIN_HEADER, Position};
use topics::{Record, Topic, TopicType};

pub const BODY_BYTES_MAX: usize = 4 << 20;
const PROPERTIES_MAX: usize = 128;
/// For properties, tag, keys and the other texts together.
const PROPERTY_BYTES_MAX: usize = 32 << 10;

const PREFIX: &str = "rocketmq.";
pub const ID: &str = "rocketmq.id";
pub const TAG: &str = "rocketmq.tag";
const KEY: &str = "rocketmq.key";
const BORN_HOST: &str = "rocketmq.born-host";
const BORN_AT: &str = "rocketmq.born-at-ms";
const TRACE: &str = "rocketmq.trace-context";
const ENCODING: &str = "rocketmq.encoding";

pub fn type_of(topic: &Topic) -> MessageType {
    match topic.config.topic_type() {
        TopicType::Normal => MessageType::Normal,
        TopicType::Fifo => MessageType::Fifo,
        TopicType::Delay => MessageType::Delay,
        TopicType::Transaction => MessageType::Transaction,
    }
}

/// Checks the limits. The record gets the cluster's time, since the producer's may be wrong.
pub fn to_record(message: &Message, system: &SystemProperties, now_ms: u64) -> Result<Record> {
    let (size, properties) = (message.body.len(), &message.user_properties);
    if size == 0 {
        return Err(Code::MessageBodyEmpty.because("a message needs a body"));
    } else if size > BODY_BYTES_MAX {
        let why = format!("the body has {size} bytes, and the limit is {BODY_BYTES_MAX}");
        return Err(Code::MessageBodyTooLarge.because(why));
    } else if system.message_id.is_empty() {
        return Err(Code::IllegalMessageId.because("a message needs an id"));
    } else if system.tag().contains('|') {
        return Err(Code::IllegalMessageTag.because("a tag must not contain |"));
    } else if properties.keys().any(|name| name.is_empty() || name.starts_with(PREFIX)) {
        let why = format!("a property's name must not be empty or begin with {PREFIX}");
        return Err(Code::IllegalMessagePropertyKey.because(why));
    }
    let time = |time: Option<Timestamp>| time.map(|it| millis(it).to_string()).unwrap_or_default();
    let (born_at, deliver_at) = (time(system.born_timestamp), time(system.delivery_timestamp));
    let own = [
        (ID, system.message_id.as_str()),
        (TAG, system.tag()),
        (BORN_HOST, &system.born_host),
        (BORN_AT, &born_at),
        (TRACE, system.trace_context()),
        (ENCODING, if system.body_encoding() == Encoding::Gzip { "gzip" } else { "" }),
        (DELIVER_AT_HEADER, &deliver_at),
    ];
    let own = own.into_iter().chain(system.keys.iter().map(|key| (KEY, key.as_str())));
    let given = properties.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let headers = given.chain(own.filter(|(_, value)| !value.is_empty()));
    let key = system.message_group.as_ref().or(system.keys.first());

    let bytes: usize = headers.clone().map(|(name, value)| name.len() + value.len()).sum();
    let (count, bytes) = (properties.len(), bytes + system.message_group().len());
    if count > PROPERTIES_MAX || bytes > PROPERTY_BYTES_MAX {
        return Err(Code::MessagePropertiesTooLarge.because(format!(
            "the message has {count} properties, and {bytes} bytes in them, its tag and its keys; \
             the limits are {PROPERTIES_MAX} and {PROPERTY_BYTES_MAX}"
        )));
    }
    let owned = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    Ok(Record {
        offset: 0,
        timestamp_ms: now_ms as i64,
        key: key.map(|key| owned(key)),
        value: Some(message.body.clone()),
        headers: headers.map(|(name, value)| (owned(name), Some(owned(value)))).collect(),
    })
}

/// A key or a header as text. The protocol has only UTF-8, so other bytes are given in base64.
pub fn text(bytes: &Bytes) -> String {
    str::from_utf8(bytes)
        .map_or_else(|_| format!("base64:{}", base::base64::encode(bytes)), Into::into)
}

/// The message without its topic and its receipt.
pub fn from_record(topic: &Topic, partition: u32, record: &Record) -> Message {
    let header = |name| record.header(name).map(text);
    let time = |name| header(name).and_then(|ms| ms.parse().ok()).map(timestamp);
    let headers = || record.headers.iter().filter_map(|(name, it)| Some((name, it.as_ref()?)));

    let (kind, key) = (type_of(topic), record.key.as_ref().map(text));
    let position = Position { partition, offset: record.offset };
    let message_id = header(ID).unwrap_or_else(|| format!("{:016X}-{position}", topic.id as u64));
    let keys = match record.header(ID) {
        Some(_) => headers().filter(|(name, _)| *name == KEY).map(|it| text(it.1)).collect(),
        None => key.iter().cloned().collect(),
    };
    let body = record.value.clone().unwrap_or_default();
    // The clients disagree on how a CRC is written, and Node's needs a digest.
    let checksum = hex_simd::encode_to_string(Md5::digest(&body), hex_simd::AsciiCase::Upper);
    let is_gzip = record.header(ENCODING).is_some_and(|encoding| encoding == "gzip");
    let stored = Some(timestamp(record.timestamp_ms.max(0).cast_unsigned()));
    let system = SystemProperties {
        tag: header(TAG),
        keys,
        body_digest: Some(Digest { r#type: DigestType::Md5.into(), checksum }),
        body_encoding: if is_gzip { Encoding::Gzip } else { Encoding::Identity }.into(),
        message_type: kind.into(),
        born_timestamp: time(BORN_AT).or(stored),
        born_host: header(BORN_HOST).unwrap_or_default(),
        store_timestamp: stored,
        delivery_timestamp: time(DELIVER_AT_HEADER),
        queue_offset: Some(record.offset.cast_signed()),
        message_group: key.filter(|_| kind == MessageType::Fifo),
        trace_context: header(TRACE),
        dead_letter_queue: header(ORIGIN_HEADER)
            .map(|topic| DeadLetterQueue { topic, message_id: message_id.clone() }),
        message_id,
        ..SystemProperties::default()
    };
    let is_own = |name: &Bytes| name.starts_with(PREFIX.as_bytes()) || name == DELIVER_AT_HEADER;
    let given = headers().filter(|(name, _)| !is_own(name));
    let user_properties = given.map(|(name, value)| (text(name), text(value))).collect();
    Message { topic: None, user_properties, system_properties: Some(system), body }
}

/// Times beyond the year 9999 are cut, because clients cannot convert them.
pub fn timestamp(ms: u64) -> Timestamp {
    let Duration { seconds, nanos } = duration(ms);
    Timestamp { seconds: seconds.min(253_402_300_799), nanos }
}

pub fn duration(ms: u64) -> Duration {
    Duration { seconds: (ms / 1_000).cast_signed(), nanos: (ms % 1_000) as i32 * 1_000_000 }
}

pub fn millis(Timestamp { seconds, nanos }: Timestamp) -> u64 {
    duration_ms(Duration { seconds, nanos })
}

pub fn duration_ms(Duration { seconds, nanos }: Duration) -> u64 {
    seconds.saturating_mul(1_000).saturating_add((nanos / 1_000_000).into()).max(0).cast_unsigned()
}
