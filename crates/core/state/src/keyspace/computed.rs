//! The rows that a leader has changed, as the log carries them to every replica.
//!
//! Scripts, commands on collections and conditions on ranges cannot name their rows in advance. The
//! leader runs them once, on its rows plus the results of its unapplied entries, and logs the changed
//! rows. An entry commits only on top of the log that it was computed on, so no replica checks or runs
//! the command again.
//!
//! A changed row is logged as its difference from the old row if that is shorter. Adding an element to a
//! page of two kilobytes then costs about thirty bytes:
//!
//! ```text
//! before  [head, 18 bytes] aaaaaaaaaa 07 bbbbbbbbbbbbbb
//! after   [head', 18 bytes] aaaaaaaaaa 08 bbbbbbbbbbbbbb
//! logged  length before | head' | 10 bytes stay | 08 | 14 bytes stay
//! ```
//!
//! The head is always logged, because it contains the stamp, which changes with every write.

use super::Rows;
use crate::changes::{Change, Changes, RowKey, Space};
use crate::progress;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

/// Bytes at the beginning of a row that are always sent whole: format, flags, stamp and expiry.
const HEAD: usize = 18;
/// A difference that saves fewer bytes than this is not worth reading the row before.
const WORTH: usize = 64;

/// One row's change, as it is logged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RowChange {
    /// The row is this now.
    Put(RowKey, Bytes),
    /// The row is what it was but for a part.
    Edit(RowKey, Edit),
    /// The row is gone.
    Delete(RowKey),
    /// Every row of the space is gone.
    Reset(Space),
}

/// How a row differs from the one before.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Edit {
    /// Bytes that the row had.
    before: usize,
    /// Its first bytes now, in place of as many.
    head: Bytes,
    /// So many bytes stay.
    same: usize,
    /// These come in the place of those that are neither before nor behind them.
    new: Bytes,
    /// So many bytes stay at the end.
    tail: usize,
    /// The whole new row. Only the leader has it, and need not rebuild the row from the difference.
    after: Option<Bytes>,
}

impl Edit {
    /// The difference, if it is worth it.
    fn between(before: &Bytes, after: &Bytes) -> Option<Edit> {
        if before.len() < HEAD + WORTH || after.len() < HEAD + WORTH {
            return None;
        }
        let (old, new) = (&before[HEAD..], &after[HEAD..]);
        let same = same_at_start(old, new);
        let (old, new) = (&old[same..], &new[same..]);
        let tail = same_at_end(old, new);
        let changed = HEAD + same..after.len() - tail;
        (same + tail >= WORTH).then(|| Edit {
            before: before.len(),
            head: after.slice(..HEAD),
            same,
            new: after.slice(changed),
            tail,
            after: Some(after.clone()),
        })
    }

    /// The row after it.
    fn of(&self, before: &[u8]) -> Option<Bytes> {
        let kept_to = HEAD + self.same;
        let kept_from = before.len().checked_sub(self.tail)?;
        if before.len() != self.before || kept_to > kept_from {
            return None;
        }
        let parts = [&self.head, &before[HEAD..kept_to], &self.new, &before[kept_from..]];
        Some(parts.concat().into())
    }
}

/// Bytes that are compared at once.
const WORD: usize = 16;

/// How many bytes both begin with.
fn same_at_start(a: &[u8], b: &[u8]) -> usize {
    let words = a.as_chunks::<WORD>().0.iter().zip(b.as_chunks::<WORD>().0);
    let same = WORD * words.take_while(|(a, b)| a == b).count();
    same + a[same..].iter().zip(&b[same..]).take_while(|(a, b)| a == b).count()
}

/// How many both end with.
fn same_at_end(a: &[u8], b: &[u8]) -> usize {
    let words = a.as_rchunks::<WORD>().1.iter().rev().zip(b.as_rchunks::<WORD>().1.iter().rev());
    let same = WORD * words.take_while(|(a, b)| a == b).count();
    let rest = a[..a.len() - same].iter().rev().zip(b[..b.len() - same].iter().rev());
    same + rest.take_while(|(a, b)| a == b).count()
}

/// What the log gets of `changes`. `before` tells a row as it was, if that is at hand: no row is
/// fetched for the sake of a difference.
pub fn of_changes(changes: &Changes, before: impl Fn(&RowKey) -> Option<Bytes>) -> Vec<RowChange> {
    if changes.iter().any(|change| matches!(change, Change::Reset(_))) {
        // Differences would have to say whether they are seen before or behind it.
        let whole = |change: &Change| match change {
            Change::Put(key, row) => RowChange::Put(key.clone(), row.clone()),
            Change::Delete(key) => RowChange::Delete(key.clone()),
            Change::Reset(space) => RowChange::Reset(*space),
        };
        return changes.iter().map(whole).collect();
    }
    // Of a row that was written several times, the last word counts.
    let mut last: Vec<(&RowKey, Option<&Bytes>)> = changes
        .iter()
        .filter_map(|change| match change {
            Change::Put(key, row) => Some((key, Some(row))),
            Change::Delete(key) => Some((key, None)),
            Change::Reset(_) => None,
        })
        .collect();
    last.sort_by(|(a, _), (b, _)| {
        progress::note();
        a.cmp(b)
    });
    last.dedup_by(|later, earlier| {
        let is_same_row = later.0 == earlier.0;
        if is_same_row {
            earlier.1 = later.1;
        }
        is_same_row
    });
    let logged = last.into_iter().inspect(|_| progress::note()).map(|(key, row)| match row {
        None => RowChange::Delete(key.clone()),
        Some(row) => {
            let old = if row.len() < HEAD + WORTH { None } else { before(key) };
            match old.and_then(|old| Edit::between(&old, row)) {
                Some(edit) => RowChange::Edit(key.clone(), edit),
                None => RowChange::Put(key.clone(), row.clone()),
            }
        }
    });
    logged.collect()
}

/// The rows that must be known before these changes can take place.
pub(crate) fn reads(changes: &[RowChange]) -> Vec<RowKey> {
    let edited = changes.iter().filter_map(|change| match change {
        RowChange::Edit(key, Edit { after: None, .. }) => Some(key.clone()),
        _ => None,
    });
    edited.collect()
}

/// Makes the changes. A row that is not what the leader had before it means that this replica's rows
/// are not the leader's: it must not go on.
pub(crate) fn apply(logged: &[RowChange], rows: &dyn Rows, changes: &mut Changes) {
    for change in logged {
        changes.push(match change {
            RowChange::Put(key, row) => Change::Put(key.clone(), row.clone()),
            RowChange::Delete(key) => Change::Delete(key.clone()),
            RowChange::Reset(space) => Change::Reset(*space),
            RowChange::Edit(key, Edit { after: Some(row), .. }) => {
                Change::Put(key.clone(), row.clone())
            }
            RowChange::Edit(key, edit) => {
                let Some(before) = rows.get(key) else {
                    // Whoever asks in vain for a row that is still to come throws this away.
                    continue;
                };
                let after = edit.of(&before).unwrap_or_else(|| {
                    panic!(
                        "row {:?} of space {} has {} bytes where the leader's had {}: this replica's \
                         rows are damaged; run \"underpin node rebuild\"",
                        key.key,
                        key.space.0,
                        before.len(),
                        edit.before
                    )
                });
                Change::Put(key.clone(), after)
            }
        });
    }
}

/// About how many bytes the changes take in a log.
pub(crate) fn bytes(changes: &[RowChange]) -> usize {
    changes.iter().map(bytes_of).sum()
}

/// The same of one.
pub fn bytes_of(change: &RowChange) -> usize {
    match change {
        RowChange::Put(key, row) => 16 + key.key.len() + row.len(),
        RowChange::Edit(key, edit) => 32 + key.key.len() + edit.head.len() + edit.new.len(),
        RowChange::Delete(key) => 12 + key.key.len(),
        RowChange::Reset(_) => 8,
    }
}

fn put_key(key: &RowKey, out: &mut Writer) {
    out.varint(u64::from(key.space.0));
    out.blob(&key.key);
}

fn space(reader: &mut Reader) -> Result<Space, DecodeError> {
    let space = reader.varint()?;
    u32::try_from(space).map(Space).map_err(|_| DecodeError::unknown("space", space))
}

fn key(reader: &mut Reader) -> Result<RowKey, DecodeError> {
    Ok(RowKey { space: space(reader)?, key: owned(reader)? })
}

/// Reads a key or a row into memory of its own. The row cache and the history of changes keep rows
/// for long, and a slice would keep the whole message in which the entry came.
fn owned(reader: &mut Reader) -> Result<Bytes, DecodeError> {
    Ok(Bytes::copy_from_slice(&reader.blob()?))
}

fn length(reader: &mut Reader) -> Result<usize, DecodeError> {
    let length = reader.varint()?;
    usize::try_from(length)
        .ok()
        .filter(|length| *length <= u32::MAX as usize)
        .ok_or(DecodeError::Invalid("a row's length"))
}

pub(crate) fn encode(changes: &[RowChange], out: &mut Writer) {
    out.varint(changes.len() as u64);
    for change in changes {
        progress::note();
        match change {
            RowChange::Put(at, row) => {
                out.u8(0);
                put_key(at, out);
                out.blob(row);
            }
            RowChange::Edit(at, edit) => {
                out.u8(1);
                put_key(at, out);
                out.varint(edit.before as u64);
                out.blob(&edit.head);
                out.varint(edit.same as u64);
                out.blob(&edit.new);
                out.varint(edit.tail as u64);
            }
            RowChange::Delete(at) => {
                out.u8(2);
                put_key(at, out);
            }
            RowChange::Reset(space) => {
                out.u8(3);
                out.varint(u64::from(space.0));
            }
        }
    }
}

pub(crate) fn decode(reader: &mut Reader) -> Result<Vec<RowChange>, DecodeError> {
    let count = reader.varint()?;
    if count > reader.left() as u64 {
        return Err(DecodeError::Invalid("rows: longer than their bytes"));
    }
    let mut changes = Vec::with_capacity(count.min(64) as usize);
    for _ in 0..count {
        progress::note();
        changes.push(match reader.u8()? {
            0 => RowChange::Put(key(reader)?, owned(reader)?),
            1 => {
                let at = key(reader)?;
                let before = length(reader)?;
                let head = reader.blob()?;
                let (same, new, tail) = (length(reader)?, reader.blob()?, length(reader)?);
                if head.len() != HEAD || HEAD + same + tail > before {
                    return Err(DecodeError::Invalid("difference of a row"));
                }
                RowChange::Edit(at, Edit { before, head, same, new, tail, after: None })
            }
            2 => RowChange::Delete(key(reader)?),
            3 => RowChange::Reset(space(reader)?),
            seen => return Err(DecodeError::unknown("change of a row", seen)),
        });
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use std::collections::BTreeMap;

    struct Table(BTreeMap<RowKey, Bytes>);

    impl Rows for Table {
        fn get(&self, key: &RowKey) -> Option<Bytes> {
            self.0.get(key).cloned()
        }
    }

    impl Table {
        fn change(&mut self, changes: Changes) {
            for change in changes {
                match change {
                    Change::Put(key, row) => drop(self.0.insert(key, row)),
                    Change::Delete(key) => drop(self.0.remove(&key)),
                    Change::Reset(space) => self.0.retain(|key, _| key.space != space),
                }
            }
        }
    }

    fn at(space: u32, key: u8) -> RowKey {
        RowKey { space: Space(space), key: Bytes::copy_from_slice(&[key]) }
    }

    #[test]
    fn a_count_in_a_page_costs_a_few_bytes() {
        let before = Bytes::from(vec![7; 2000]);
        let mut after = before.to_vec();
        (after[3], after[1000]) = (9, 8);
        let table = Table([(at(1, 1), before)].into());
        let after = Bytes::from(after);
        let logged = of_changes(&vec![Change::Put(at(1, 1), after.clone())], |key| table.get(key));
        assert!(matches!(logged[..], [RowChange::Edit(..)]));
        assert!(bytes(&logged) < 60, "{}", bytes(&logged));
        let mut changes = Changes::new();
        apply(&logged, &table, &mut changes);
        assert_eq!(changes, [Change::Put(at(1, 1), after)]);
    }

    #[test]
    fn replicas_come_to_the_leaders_rows_whatever_changed() {
        let mut random = Random::new(7);
        let (mut leader, mut replica) = (Table(BTreeMap::new()), Table(BTreeMap::new()));
        for _ in 0..3000 {
            let mut changes = Changes::new();
            for _ in 0..random.below(4) + 1 {
                let key = at(random.below(2) as u32, random.below(4) as u8);
                let row = |random: &mut Random| {
                    let mut row = leader.get(&key).map_or_else(Vec::new, |row| row.to_vec());
                    let part = vec![random.below(256) as u8; random.below(90) as usize];
                    let from = random.below(row.len() as u64 + 1) as usize;
                    let to = from + random.below((row.len() - from) as u64 + 1).min(50) as usize;
                    row.splice(from..to, part);
                    row.truncate(3000);
                    Bytes::from(row)
                };
                changes.push(match random.below(20) {
                    0 => Change::Reset(key.space),
                    1..4 => Change::Delete(key.clone()),
                    _ => Change::Put(key.clone(), row(&mut random)),
                });
            }
            let logged = of_changes(&changes, |key| leader.get(key));
            let mut out = Writer::new();
            encode(&logged, &mut out);
            let read = decode(&mut Reader::new(out.finish())).unwrap();
            let (mut computed, mut at_leader) = (Changes::new(), Changes::new());
            apply(&read, &replica, &mut computed);
            assert_eq!(reads(&logged), [], "the leader needs no row to apply its own changes");
            apply(&logged, &Table(BTreeMap::new()), &mut at_leader);
            assert_eq!(computed, at_leader);
            replica.change(computed);
            leader.change(changes);
            assert_eq!(leader.0, replica.0);
        }
    }
}
