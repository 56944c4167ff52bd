//! Puts the rows of a `log` shard into their space. The state machine is the crate `topic-log`.

use crate::changes::{Change, Changes, RowKey, Space};
use base::Stamp;
use topic_log::{Answer, Effects, FileChange, Partition, Place, Write};

/// The space of a log's rows.
pub const SPACE: Space = Space(1);

pub(crate) fn apply(
    partition: &mut Partition,
    stamp: Stamp,
    write: &Write,
    place: Option<Place>,
    changes: &mut Changes,
) -> (Answer, Vec<FileChange>) {
    let mut effects = Effects::default();
    let answer = partition.apply(stamp.millis(), write, place, &mut effects);
    changes.extend(effects.rows.into_iter().map(|(key, row)| {
        let key = RowKey { space: SPACE, key };
        match row {
            Some(row) => Change::Put(key, row),
            None => Change::Delete(key),
        }
    }));
    (answer, effects.files)
}
