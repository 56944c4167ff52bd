//! DISTINCT, UNION, INTERSECT, EXCEPT and recursive queries.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use sql_types::{Error, Result, Value};

use super::cursor::{Advance, Cursor, Next};
use super::memory::{Reservation, row_bytes};
use super::run::Run;
use super::simple::Replay;
use super::sorter::{Sorted, Sorter};
use crate::ir::{CacheId, Difference, Expr, Node, Recursive, Slot};

/// Streams rows while their keys fit into memory. Later rows are sorted by key to drop the
/// duplicates among them, and then by their position to get their order back.
pub(super) struct Distinct<'p> {
    input: Cursor<'p>,
    keys: &'p [Expr],
    saved: &'p [Slot],
    seen: HashSet<Vec<u8>>,
    /// The key of the current row.
    key: Vec<u8>,
    reservation: Option<Reservation>,
    full: bool,
    rest: Option<Replay<'p>>,
}

impl<'p> Distinct<'p> {
    pub fn new(input: &'p Node, keys: &'p [Expr], saved: &'p [Slot]) -> Distinct<'p> {
        let (input, seen, key) = (Cursor::new(input), HashSet::new(), Vec::new());
        Distinct { input, keys, saved, seen, key, reservation: None, full: false, rest: None }
    }

    async fn sort_rest(&mut self, run: &mut Run<'_>) -> Result<Replay<'p>> {
        let (mut by_key, mut position) = (Sorter::new(&run.memory, None), 0u64);
        while self.input.next(run).await? {
            let key = run.group_key(self.keys).await?;
            if !self.seen.contains(&key) {
                position += 1;
                by_key.push(key, [run.save(self.saved), vec![Value::UInt(position)]].concat())?;
            }
        }
        (self.seen, self.reservation) = (HashSet::new(), None);
        let (mut by_key, mut by_position) = (by_key.finish()?, Sorter::new(&run.memory, None));
        let mut last = None;
        while let Some((key, mut row)) = by_key.next()? {
            if last.replace(key.clone()) != Some(key)
                && let Some(Value::UInt(position)) = row.pop()
            {
                by_position.push(position.to_be_bytes().to_vec(), row)?;
            }
            run.pause().await?;
        }
        Ok(Replay { rows: by_position.finish()?, slots: self.saved.into() })
    }
}

impl Advance for Distinct<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.full && self.rest.is_none() {
                self.rest = Some(Box::pin(self.sort_rest(run)).await?);
            }
            if let Some(rest) = &mut self.rest {
                return rest.advance(run).await;
            }
            while self.input.next(run).await? {
                run.put_group_key(self.keys, &mut self.key).await?;
                if !self.seen.contains(&self.key) {
                    self.seen.insert(self.key.clone());
                    let bytes = row_bytes(&self.key, &[]);
                    let reservation = self.reservation.get_or_insert_with(|| run.memory.reserve());
                    self.full = reservation.grow(bytes, "DISTINCT")?;
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}

pub(super) struct Append<'p> {
    pub inputs: std::slice::Iter<'p, Node>,
    pub current: Option<Cursor<'p>>,
}

impl Advance for Append<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            loop {
                if let Some(input) = &mut self.current
                    && input.next(run).await?
                {
                    return Ok(true);
                }
                let Some(input) = self.inputs.next() else { return Ok(false) };
                self.current = Some(Cursor::new(input));
            }
        })
    }
}

/// Streams the left side against the keys of the right. If those do not fit into memory, both
/// sides are sorted together instead.
pub(super) struct DifferenceCursor<'p> {
    difference: &'p Difference,
    left: Cursor<'p>,
    /// How many rows of the right side with each key are still unmatched.
    counts: HashMap<Vec<u8>, u64>,
    reservation: Option<Reservation>,
    /// For each key, the right side's rows without their values, and then the left side's.
    sorted: Option<Sorted>,
}

impl<'p> DifferenceCursor<'p> {
    pub fn new(difference: &'p Difference) -> DifferenceCursor<'p> {
        let (left, counts) = (Cursor::new(&difference.left), HashMap::new());
        DifferenceCursor { difference, left, counts, reservation: None, sorted: None }
    }

    async fn read_right(&mut self, run: &mut Run<'_>) -> Result<()> {
        let (keys, mut right) = (&self.difference.keys, Cursor::new(&self.difference.right));
        let (reservation, mut full) = (self.reservation.insert(run.memory.reserve()), false);
        while !full && right.next(run).await? {
            let key = run.group_key(keys).await?;
            if !self.counts.contains_key(&key) {
                full = reservation.grow(row_bytes(&key, &[]), "INTERSECT or EXCEPT")?;
            }
            *self.counts.entry(key).or_default() += 1;
        }
        if !full {
            return Ok(());
        }
        reservation.release();
        let mut sorter = Sorter::new(&run.memory, None);
        for (key, count) in std::mem::take(&mut self.counts) {
            (0..count).try_for_each(|_| sorter.push(key.clone(), Vec::new()))?;
        }
        while right.next(run).await? {
            sorter.push(run.group_key(keys).await?, Vec::new())?;
        }
        while self.left.next(run).await? {
            sorter.push(run.group_key(keys).await?, run.evaluate_all(keys).await?)?;
        }
        self.sorted = Some(sorter.finish()?);
        Ok(())
    }

    /// Puts the next row of the left side into the slots, and returns its key.
    async fn next_left(&mut self, run: &mut Run<'_>) -> Result<Option<Vec<u8>>> {
        let keys = &self.difference.keys;
        let Some(sorted) = &mut self.sorted else {
            let found = self.left.next(run).await?;
            return if found { run.group_key(keys).await.map(Some) } else { Ok(None) };
        };
        while let Some((key, row)) = sorted.next()? {
            run.pause().await?;
            self.counts.retain(|known, _| *known == key);
            if !row.is_empty() {
                run.restore(&Vec::from_iter(keys.iter().filter_map(Expr::as_slot)), row);
                return Ok(Some(key.to_vec()));
            }
            *self.counts.entry(key.to_vec()).or_default() += 1;
        }
        Ok(None)
    }
}

impl Advance for DifferenceCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let Difference { intersect, all, .. } = self.difference;
            if self.reservation.is_none() {
                Box::pin(self.read_right(run)).await?;
            }
            while let Some(key) = self.next_left(run).await? {
                let count = self.counts.get_mut(&key).filter(|count| **count > 0);
                if count.map(|count| *count -= u64::from(*all)).is_some() == *intersect {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}

pub(super) struct RecursiveCursor<'p> {
    recursive: &'p Recursive,
    input: Cursor<'p>,
    round: u64,
    /// The rows of this round, which the next one reads.
    added: Vec<Vec<Value>>,
    seen: HashSet<Vec<u8>>,
    /// For `seen`, for `added`, and for the rows of the round before.
    reservations: Option<[Reservation; 3]>,
}

impl<'p> RecursiveCursor<'p> {
    pub fn new(recursive: &'p Recursive) -> RecursiveCursor<'p> {
        let (input, seen) = (Cursor::new(&recursive.anchor), HashSet::new());
        RecursiveCursor { recursive, input, round: 0, added: Vec::new(), seen, reservations: None }
    }
}

impl Advance for RecursiveCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        const USER: &str = "a recursive query";
        Box::pin(async move {
            let Recursive { id, step, columns, distinct, .. } = self.recursive;
            let reserve = || std::array::from_fn(|_| run.memory.reserve());
            let [seen_bytes, added_bytes, working_bytes] =
                self.reservations.get_or_insert_with(reserve);
            loop {
                if !self.input.next(run).await? {
                    if self.added.is_empty() {
                        run.working.remove(id);
                        return Ok(false);
                    }
                    self.round += 1;
                    if self.round > run.settings.recursion_depth_max {
                        return Err(too_many_rounds(self.round));
                    }
                    run.working.insert(*id, Arc::new(std::mem::take(&mut self.added)));
                    working_bytes.release();
                    std::mem::swap(added_bytes, working_bytes);
                    self.input = Cursor::new(step);
                    continue;
                }
                if *distinct {
                    let key = run.group_key(columns).await?;
                    let bytes = row_bytes(&key, &[]);
                    if !self.seen.insert(key) {
                        continue;
                    }
                    seen_bytes.require(bytes, USER)?;
                }
                let row = run.evaluate_all(columns).await?;
                added_bytes.require(row_bytes(&[], &row), USER)?;
                self.added.push(row);
                return Ok(true);
            }
        })
    }
}

fn too_many_rounds(rounds: u64) -> Error {
    let message = format!(
        "Recursive query aborted after {rounds} iterations. Try increasing \
         @@cte_max_recursion_depth to a larger value."
    );
    Error::new(3636, message)
}

pub(super) struct Working {
    pub id: CacheId,
    pub first: Slot,
    pub position: usize,
}

impl Advance for Working {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        let row = run.working.get(&self.id).and_then(|rows| rows.get(self.position)).cloned();
        self.position += 1;
        Box::pin(std::future::ready(Ok(row.map(|row| run.fill(self.first, row)).is_some())))
    }
}
