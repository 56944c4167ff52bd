//! Checks records against the schema registry, for a topic that asks for it.

use crate::records::{Batch, BatchError};
use crate::{Error, Result, Topic};
use bytes::Bytes;
use handle::db;
use schemas::{DecodeError, Decoder};
use std::collections::BTreeSet;

/// Checks that each key or value is valid for a version of the subject `TOPIC-key` or
/// `TOPIC-value`. A null one needs no schema, so that tombstones pass.
pub async fn check(decoder: &Decoder, topic: &Topic, batch: &Batch) -> Result<()> {
    let parts = [
        ("key", "confluent.key.schema.validation"),
        ("value", "confluent.value.schema.validation"),
    ];
    for (part, _) in parts.into_iter().filter(|(_, key)| topic.config.get(key) == "true") {
        let (subject, mut known) = (format!("{}-{part}", topic.name), BTreeSet::new());
        for record in batch.records(0)? {
            let record = record?;
            let Some(bytes) = (if part == "key" { record.key } else { record.value }) else {
                continue;
            };
            match check_one(decoder, &subject, &bytes, &mut known).await {
                Ok(()) => {}
                Err(DecodeError::Unavailable(why)) => {
                    return Err(Error::Failed(db::Error::NotDone(why)));
                }
                Err(DecodeError::Invalid(why)) => {
                    let why = format!(
                        "the {part} of record {} does not fit {subject}: {why}",
                        record.offset
                    );
                    return Err(BatchError::Record(record.offset, why).into());
                }
            }
        }
    }
    Ok(())
}

/// `known` holds the schemas that were already found in the subject.
async fn check_one(
    decoder: &Decoder,
    subject: &str,
    bytes: &Bytes,
    known: &mut BTreeSet<u32>,
) -> std::result::Result<(), DecodeError> {
    let id = decoder.validate(bytes).await?;
    if known.insert(id) && !decoder.belongs_to(id, subject).await? {
        return Err(DecodeError::Invalid(format!("the schema {id} is no version of it")));
    }
    Ok(())
}
