//! Stores small strings without an expiry by the hundreds, which costs the cluster far less than a
//! command for each.

use super::file::{Key, STRING};
use super::{Writing, buckets, once};
use client::{Command, Error, Value};
use kit::cli::report::Failed;

/// One command takes so many strings, and none that is larger.
const KEYS_MAX: usize = 500;
const STRING_BYTES_MAX: usize = 4 << 10;

/// Stores strings, and `replaces` existing keys or not. Returns the rows that are left to be stored
/// one by one. Among them are all of a batch that has met an existing key or has failed.
pub fn load(
    writing: &mut Writing,
    database: u32,
    mut rows: Vec<Key>,
    replaces: bool,
) -> Result<Vec<Key>, Failed> {
    let is_plain = |row: &mut Key| {
        row.kind == STRING
            && row.ends_at_ms.is_none()
            && row.key.len() + row.value.len() <= STRING_BYTES_MAX
    };
    if rows.len() < 2 || writing.buckets.get(&database).is_some_and(buckets::is_leaderless) {
        return Ok(rows);
    }
    let plain = Vec::from_iter(rows.extract_if(.., is_plain));
    let command = |batch: &[Key]| {
        let verb = Command::repeatable([if replaces { "MSET" } else { "MSETNX" }]);
        batch.iter().fold(verb, |command, row| command.word(&row.key).word(&row.value))
    };
    let writes = plain.chunks(KEYS_MAX).map(|batch| (command(batch), batch));
    let answers = once::send(writing, database, writes.collect())?;
    for (batch, answer) in plain.chunks(KEYS_MAX).zip(answers) {
        match answer {
            Ok(Value::Integer(0)) | Err(Error::Refused { .. } | Error::Denied { .. }) => {
                rows.extend_from_slice(batch)
            }
            answer => drop(answer.map_err(Failed::call)?),
        }
    }
    Ok(rows)
}
