//! The coordinators' rows. They use Kafka's encoding behind a format byte, which is their version.

use crate::wire::codec::{Codec, Field};
use bytes::Bytes;
use handle::db::{Bucket, Database};
use kit::restore::{Choice, Conflicts, Mixed, Role, Rule};

/// | key | value |
/// | --- | --- |
/// | `cluster_id` | what Metadata calls the cluster |
/// | `producer_ids` | a counter: the last producer id |
/// | `challenges` | a counter that orders connections, see [`crate::transactions::channel`] |
/// | `transaction/ID` | the state of a transactional id |
/// | `open/ID` | the deadline of a transaction that has not ended in all its partitions |
/// | `staged/` length, group, producer id | offsets that a transaction will commit |
pub const KAFKA: Bucket = Bucket::system("_kafka");

/// A cluster that has given out producer ids keeps all of these rows. With a counter that went
/// back, two producers would share an id, and a log would drop one's records as repeats. Restored
/// logs know no producers, so nothing else needs the backup's rows.
pub const RESTORE: &[Rule] = &[Rule::Mixed(Mixed {
    bucket: KAFKA,
    role: |key| if key == b"cluster_id" { Role::IfAbsent } else { Role::Auxiliary },
    conflicts: Some(Conflicts {
        what: "Kafka's producer ids and transactions",
        unit: |key| (key != b"cluster_id").then_some(&b"producers"[..]),
        choose: |_| Choice::Replace,
    }),
})];

pub const PRODUCER_IDS: &str = "producer_ids";
const FORMAT: i8 = 1;

/// Producers of the old cluster go on with ids that its backup or its standby has never heard of.
pub async fn skip_producer_ids(db: Database, margin: u64) -> Result<(), String> {
    let skipped = db.add(&KAFKA, PRODUCER_IDS, margin.try_into().unwrap_or(i64::MAX)).await;
    skipped.map(drop).map_err(|error| error.to_string())
}

pub fn encode<T: Field>(mut value: T) -> Bytes {
    let mut out = Codec::writer(FORMAT.into(), true);
    out.write(&mut { FORMAT });
    out.write(&mut value);
    out.finish().into()
}

pub fn decode<T: Field>(row: Bytes) -> topics::Result<T> {
    Ok(decode_extended::<T, bool>(row)?.0)
}

/// A row with an addition, which is left out if it has its default.
pub fn encode_extended<T: Field, U: Field + PartialEq>(value: T, mut addition: U) -> Bytes {
    let mut out = Codec::writer(FORMAT.into(), true);
    if addition != U::default() {
        out.write(&mut addition);
    }
    [&encode(value)[..], &out.finish()].concat().into()
}

/// Reads such a row. A missing addition has its default.
pub fn decode_extended<T: Field, U: Field>(row: Bytes) -> topics::Result<(T, U)> {
    let mut input = Codec::stored_reader(row, FORMAT.into());
    let value = (input.read() == Ok(FORMAT)).then(|| input.read().ok()).flatten();
    let unreadable = || topics::Error::Unreadable("the state of a group or transaction".into());
    Ok((value.ok_or_else(unreadable)?, input.read().unwrap_or_default()))
}
