//! Estimates the bytes of a range's rows without reading them.
//!
//! A file's summary gives its bytes for each data id, and its index gives the position of a key.
//! The garbage of a data id is assumed to be spread evenly over its rows in the file. So an
//! estimate is off by a few blocks for each run, and by more for some seconds after a large delete
//! that ran concurrently with other writes.

use super::file::{File, Row};
use super::summary::Tally;
use super::version::Version;
use super::{DATA_ID_BYTES, Run, TablesError};
use base::KeyRange;

/// The bytes before compression that a range of one data id would have with the `newer` rows on top.
pub(super) fn size(version: &Version, range: &KeyRange, newer: Run) -> Result<u64, TablesError> {
    let (mut live, mut file_bytes, mut row_bytes) = (0.0, 0, 0);
    let files = version.runs.iter().flat_map(|run| run.overlapping(range));
    for file in files.filter(|file| file.may_have_some(range)) {
        live += added_by(file, range)?;
        (file_bytes, row_bytes) = (file_bytes + file.bytes, row_bytes + file.summary.row_bytes);
    }
    let (mut tally, mut newer_bytes) = (Tally::new(&version.runs), 0);
    for (key, value) in newer {
        let row = Row { key: key.clone(), value: value.cloned(), sequence: 0 };
        newer_bytes += value.map_or(0, |_| row.bytes());
        tally.add(&row)?;
    }
    let on_disk = (live - tally.hidden_bytes() as f64).max(0.0);
    Ok(newer_bytes + (on_disk * row_bytes as f64 / file_bytes.max(1) as f64) as u64)
}

/// The bytes on the disk that a file has in a range, less their garbage. Deletes make this negative.
fn added_by(file: &File, range: &KeyRange) -> Result<f64, TablesError> {
    let (bytes, garbage) = match &file.summary.parts[file.parts_in(range)] {
        [part] if !file.summary.is_guess => (part.bytes as f64, part.garbage as f64),
        _ => (file.bytes as f64, 0.0),
    };
    let mut bounds = [&range.start].into_iter().chain(&range.end);
    if !file.summary.is_guess && bounds.all(|key| key.len() <= DATA_ID_BYTES) {
        return Ok(bytes - garbage);
    }
    let share_before = |key: &[u8]| match key {
        _ if *key <= *file.first => Ok(0.0),
        _ if *key > *file.last => Ok(1.0),
        key => file.content.share_before(key),
    };
    let end = range.end.as_deref().map_or(Ok(1.0), share_before)?;
    let inside = (end - share_before(&range.start)?) * file.bytes as f64;
    Ok(inside.min(bytes) * (1.0 - garbage / bytes))
}

#[cfg(test)]
mod tests {
    use crate::tables::tests::{Rows, Scratch};
    use crate::tables::{LsmTables, ModelTables, Tables, TablesOptions};
    use base::{Key, KeyRange};
    use bytes::Bytes;
    use std::ops::Range;

    /// A row of [`rows`], with its key and the overhead.
    const ROW_BYTES: u64 = 16 + 200 + 8;

    fn key(id: u64, number: u64) -> Key {
        [id.to_be_bytes(), number.to_be_bytes()].concat().into()
    }

    fn rows(id: u64, numbers: Range<u64>, exist: bool) -> Rows {
        numbers.map(|it| (key(id, it), exist.then(|| Bytes::from(vec![7; 200])))).collect()
    }

    fn check(tables: &dyn Tables) {
        let run = |rows: &Rows| tables.ingest(&mut rows.iter().map(|(it, row)| (it, row.as_ref())));
        let is_near = |range: KeyRange, newer: &Rows, rows: u64| {
            let mut newer = newer.iter().map(|(key, value)| (key, value.as_ref()));
            let bytes = tables.estimate(&range, tables.generation(), &mut newer).unwrap();
            assert!(bytes.abs_diff(rows * ROW_BYTES) < rows * ROW_BYTES / 10, "{bytes}, {rows}");
        };
        let between = |from, to| KeyRange { start: key(1, from), end: Some(key(1, to)) };
        let none = &Rows::new();
        run(&rows(1, 0..30_000, true).into_iter().chain(rows(2, 0..5_000, true)).collect())
            .unwrap();
        is_near(KeyRange::of_prefix(&1u64.to_be_bytes()), none, 30_000);
        is_near(between(1_000, 3_000), none, 2_000);
        // Overwrites add nothing, and deletes take away, both from memory and from newer files.
        for (newer, left) in [(rows(1, 0..8_000, true), 20_000), (rows(1, 0..8_000, false), 12_000)]
        {
            is_near(between(0, 20_000), &newer, left);
            run(&newer).unwrap();
            is_near(between(0, 20_000), none, left);
        }
        is_near(between(20_000, 30_000), none, 10_000);
        is_near(KeyRange::of_prefix(&2u64.to_be_bytes()), none, 5_000);
    }

    #[test]
    fn an_estimate_is_within_a_tenth_of_the_live_rows() {
        check(&ModelTables::new());
        for compresses in [false, true] {
            let scratch = Scratch::new();
            let options = TablesOptions { compresses, ..TablesOptions::default() };
            check(&LsmTables::create(&scratch.0, options).unwrap());
        }
    }
}
