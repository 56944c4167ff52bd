//! Evaluates subqueries and long IN lists. A result is kept until an outer value changes.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::sync::Arc;

use sql_types::{Comparator, Context, Error, Result, Value, key, row, work};

use super::cursor::Cursor;
use super::memo::{Key, Memo};
use super::memory::{Reservation, row_bytes};
use super::row_table::{Builder, RowTable};
use super::run::{Run, VALUE_WORK};
use crate::ir::{Comparison, Expr, InList, Op, Subquery};

const USER: &str = "the rows of IN, ANY or ALL";

/// The distinct rows on the right of IN or ANY.
pub(super) struct RowSet {
    keys: HashSet<Vec<u8>>,
    /// The rows without NULL.
    pub complete: Vec<Vec<Value>>,
    /// The rows with a NULL.
    partial: Vec<Vec<Value>>,
    /// The rows without NULL that came after memory had run short.
    pub overflow: Option<Arc<RowTable>>,
    reservation: Reservation,
}

impl RowSet {
    fn new(reservation: Reservation) -> RowSet {
        let (keys, complete, partial, overflow) = Default::default();
        RowSet { keys, complete, partial, overflow, reservation }
    }

    fn insert(&mut self, row: Vec<Value>, comparators: &[Comparator], cx: &Context) -> Result<()> {
        let key = set_key(&row, comparators, cx)?;
        let bytes = row_bytes(&key, &row);
        work::spend(bytes)?;
        if self.keys.insert(key) {
            let partial = row.iter().any(Value::is_null);
            if partial { &mut self.partial } else { &mut self.complete }.push(row);
            self.reservation.require(bytes, USER)?;
        }
        Ok(())
    }

    /// Keeps a row of one value if that is the least or the greatest so far.
    fn widen(&mut self, row: Vec<Value>, order: Comparator, cx: &Context) -> Result<()> {
        self.complete.resize(2, row.clone());
        for (kept, beyond) in self.complete.iter_mut().zip([Ordering::Less, Ordering::Greater]) {
            if order.compare(&row[0], &kept[0], cx)? == Some(beyond) {
                kept.clone_from(&row);
            }
        }
        Ok(())
    }

    /// Returns whether `left` compares as asked with any row, or NULL if that is unknown.
    fn any(
        &self,
        left: &[Value],
        comparison: Comparison,
        comparators: &[Comparator],
        cx: &Context,
    ) -> Result<Value> {
        let hashed = comparison == Comparison::Equal && !left.iter().any(Value::is_null);
        if hashed {
            let (key, overflow) = (set_key(left, comparators, cx)?, self.overflow.as_ref());
            if self.keys.contains(&key) || overflow.map_or(Ok(false), |it| it.contains(key))? {
                return Ok(Value::from(true));
            }
        }
        // Only a comparison other than equality can still hold.
        let can_hold = comparison != Comparison::Equal && !left[0].is_null();
        let mut unknown = false;
        let kept = self.partial.iter().chain(if hashed { &[][..] } else { &self.complete });
        let spilled = self.overflow.iter().filter(|_| !hashed).flat_map(|table| table.rows());
        for row in kept.map(|row| Ok(Cow::from(row))).chain(spilled.map(|row| row.map(Cow::from))) {
            let (row, mut outcome) = (row?, Some(true));
            work::spend(VALUE_WORK * row.len())?;
            for ((a, b), comparator) in left.iter().zip(row.iter()).zip(comparators) {
                match comparator.compare(a, b, cx)? {
                    Some(order) if comparison.holds(order) => {}
                    Some(_) => outcome = Some(false),
                    None => outcome = outcome.filter(|holds| !holds),
                }
            }
            match outcome {
                Some(true) => return Ok(Value::from(true)),
                None if !can_hold => return Ok(Value::Null),
                outcome => unknown |= outcome.is_none(),
            }
        }
        Ok(Value::from((!unknown).then_some(false)))
    }
}

fn may_reuse(subquery: &Subquery) -> bool {
    !subquery.volatile && !subquery.alternatives.runs_for_each_row
}

fn set_key(row: &[Value], comparators: &[Comparator], cx: &Context) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    for (value, comparator) in row.iter().zip(comparators) {
        key.push(u8::from(value.is_null()));
        if !value.is_null() {
            comparator.hash_key(value, cx, &mut key)?;
        }
    }
    Ok(key)
}

impl Run<'_> {
    /// Returns the key of the subquery's result for the current outer row, if it may be kept.
    fn memo_key(&self, subquery: &Subquery) -> Option<Key> {
        let bytes = || subquery.outer.iter().map(|&slot| self.slots[slot].size()).sum::<usize>();
        (subquery.alternatives.is_memoized && bytes() <= KEY_BYTES_MAX).then(|| {
            let mut key = Vec::new();
            row::encode_values(&self.save(&subquery.outer), &mut key);
            (subquery.id, key)
        })
    }

    /// Keeps a result while there is room.
    fn memoize(&mut self, key: Key, row: &Option<Vec<Value>>) -> Result<()> {
        let Memo { rows, bytes, reservation, .. } = &mut self.memo;
        let added = row_bytes(&key.1, row.as_deref().unwrap_or_default());
        if *bytes + added > self.settings.memory_bytes_max / MEMORY_DIVISOR {
            return Ok(());
        }
        *bytes += added;
        let reservation = reservation.get_or_insert_with(|| self.memory.reserve());
        if reservation.require(added, "the results of a subquery").is_err() {
            // Memory is short, and the statement can do without.
            self.memo = Memo { bytes: usize::MAX / 2, ..Memo::default() };
            return self.session.check_cancelled();
        }
        rows.insert(key, row.clone());
        Ok(())
    }

    pub(super) fn in_list(&mut self, list: &InList, left: &[Value]) -> Result<Value> {
        let comparators = &list.comparators;
        if !self.sets.0.contains_key(&list.id) {
            let mut set = RowSet::new(self.memory.reserve());
            for items in list.items.chunks(comparators.len()) {
                let row = items.iter().map(|item| self.compute(item)).collect::<Result<_>>()?;
                set.insert(row, comparators, self.cx)?;
            }
            self.sets.0.insert(list.id, (Vec::new(), Arc::new(set)));
        }
        let (_, set) = &self.sets.0[&list.id];
        set.any(left, Comparison::Equal, comparators, self.cx)
    }

    pub(super) async fn subquery_value(&mut self, expr: &Expr, left: &[Value]) -> Result<Value> {
        match &expr.op {
            Op::Exists(subquery) => {
                Ok(Value::from(self.first_row(subquery, false).await?.is_some()))
            }
            Op::Scalar(subquery, column) => {
                let row = self.first_row(subquery, true).await?;
                Ok(row.map_or(Value::Null, |mut row| row.swap_remove(*column)))
            }
            Op::Any(subquery, comparison, comparators) => {
                if let Some(membership) = &subquery.alternatives.membership
                    && self.sets.get(subquery.id, &subquery.outer, &self.slots).is_none()
                    && let lookups = self.memo.lookups.entry(subquery.id).or_default()
                    && *lookups < membership.uses_max
                {
                    *lookups += 1;
                    self.slots[membership.slot] = left[0].clone();
                    return self.evaluate(&membership.result).await;
                }
                if let Some(fallback) = &subquery.alternatives.fallback
                    && self.key_set(subquery, comparators).await?.is_none()
                {
                    return self.evaluate(fallback).await;
                }
                // If any row compares as asked, the least or the greatest does.
                let extremes = *comparison != Comparison::Equal
                    && key::is_usable(&subquery.rows.outputs[0].ty, &expr.args[0].ty);
                self.row_set(subquery, comparators, extremes).await?.any(
                    left,
                    *comparison,
                    comparators,
                    self.cx,
                )
            }
            _ => Err(Error::internal("an expression is not a subquery")),
        }
    }

    /// If `scalar`, it returns the row's values and fails if there is a second row.
    async fn first_row(&mut self, subquery: &Subquery, scalar: bool) -> Result<Option<Vec<Value>>> {
        let known = self.results.get(subquery.id, &subquery.outer, &self.slots);
        if let Some(row) = known.filter(|_| may_reuse(subquery)) {
            return Ok(row.clone());
        }
        let key = self.memo_key(subquery);
        if let Some(row) = key.as_ref().and_then(|key| self.memo.rows.get(key)) {
            return Ok(row.clone());
        }
        let mut cursor = Cursor::new(&subquery.rows.node);
        let mut row = cursor.next(self).await?.then(Vec::new);
        if scalar && row.is_some() {
            row = Some(self.evaluate_all(&subquery.rows.outputs).await?);
            if cursor.next(self).await? {
                return Err(Error::new(1242, "Subquery returns more than 1 row"));
            }
        }
        if let Some(key) = key {
            self.memoize(key, &row)?;
        }
        self.results.0.insert(subquery.id, (self.save(&subquery.outer), row.clone()));
        Ok(row)
    }

    /// Returns the rows of an IN, unless its fallback must decide.
    pub(super) async fn key_set(
        &mut self,
        subquery: &Subquery,
        comparators: &[Comparator],
    ) -> Result<Option<Arc<RowSet>>> {
        if subquery.alternatives.fallback.is_none() || self.sets.0.contains_key(&subquery.id) {
            return Box::pin(self.row_set(subquery, comparators, false)).await.map(Some);
        }
        let Some(attempt) = self.begin_attempt(subquery.id) else { return Ok(None) };
        let set = Box::pin(self.row_set(subquery, comparators, false)).await;
        self.end_attempt(attempt, set)
    }

    /// With `extremes`, only the least and the greatest value and NULL are kept.
    async fn row_set(
        &mut self,
        subquery: &Subquery,
        comparators: &[Comparator],
        extremes: bool,
    ) -> Result<Arc<RowSet>> {
        let known = self.sets.get(subquery.id, &subquery.outer, &self.slots);
        if let Some(set) = known.filter(|_| may_reuse(subquery)) {
            return Ok(set.clone());
        }
        self.sets.0.remove(&subquery.id);
        let mut set = RowSet::new(self.memory.reserve());
        let (mut cursor, mut overflow) = (Cursor::new(&subquery.rows.node), None);
        while cursor.next(self).await? {
            let row = self.evaluate_all(&subquery.rows.outputs).await?;
            if extremes && !row[0].is_null() {
                set.widen(row, Comparator::of(&subquery.rows.outputs[0].ty), self.cx)?;
            } else if set.reservation.grow(0, USER)? && !row.iter().any(Value::is_null) {
                let key = set_key(&row, comparators, self.cx)?;
                overflow.get_or_insert_with(|| Builder::new(&self.memory)).push(key, row)?;
            } else {
                set.insert(row, comparators, self.cx)?;
            }
        }
        if let Some(overflow) = overflow {
            set.overflow = Some(overflow.finish(self).await?);
        }
        let set = Arc::new(set);
        self.sets.0.insert(subquery.id, (self.save(&subquery.outer), set.clone()));
        Ok(set)
    }
}

/// All results together may take this share of the statement's memory.
const MEMORY_DIVISOR: usize = 32;

/// Longer outer values are not worth comparing.
const KEY_BYTES_MAX: usize = 1024;
