//! The state of one running statement, and its limits on time and rows.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use sql_store::Transaction;
use sql_types::work::{report, spend};
use sql_types::{Context, Error, Result, Value, key};

use super::attempt::Adaptive;
use super::batches::Batches;
use super::cursor::Open;
use super::fold::Folded;
use super::memo::Memo;
use super::memory::Memory;
use super::row_table::RowTable;
use super::subquery::RowSet;
use super::text_search::Searches;
use crate::errors::too_many_rows;
use crate::ir::{CacheId, Expr, Limit, Op, Slot, SortKey};
use crate::session::{Environment, Session};
use crate::settings::Settings;

/// After this many rows, a statement checks whether it was cancelled.
const ROWS_BETWEEN_CHECKS: u32 = 512;
/// After this many, it lets other tasks run. A long statement changes its thread for that.
const ROWS_BETWEEN_PAUSES: u32 = 8192;
/// The work of passing a row from one operator to the next.
pub(super) const ROW_WORK: usize = 100;
pub(super) const VALUE_WORK: usize = 10;

/// The state of one running statement.
pub(crate) struct Run<'a> {
    pub session: &'a mut dyn Session,
    pub transaction: &'a Transaction,
    pub cx: &'a mut Context,
    pub settings: Settings,
    pub slots: Vec<Value>,
    pub memory: Memory,
    pub rows_examined: u64,
    pub searches: Searches,
    /// While assignments change a row: its first slot, and its values before them.
    pub old_row: Option<(usize, Vec<Value>)>,
    /// Whether a call has returned a zero or invalid date, if that is being watched.
    pub saw_irregular_date: Option<bool>,
    pub interleaved: Option<Interleaved>,
    /// The first slots of the tables from which the statement deletes.
    pub deletes_from: Vec<Slot>,
    /// Whether a stored program has changed `time_zone`.
    pub has_changed_zone: bool,
    /// Whether it is known that no stored program runs, which could change a setting.
    pub has_fixed_settings: bool,
    /// For EXPLAIN ANALYZE: what each operator did, by its address, and what other nodes did for a
    /// scan, by the address of its `Scan`.
    pub profile: Option<HashMap<usize, Measured>>,
    /// The one way from expressions and cursors to the operators.
    pub(super) open: Open,
    pub(super) batches: Option<Batches>,
    pub(super) parameters: &'a [Value],
    rows_since_pause: u32,
    /// Set while a scan stands at a group that another node has formed: its keys and results.
    pub(super) partial: Option<Vec<Value>>,
    pub(super) folded: Folded,
    pub(super) kept: HashMap<CacheId, Value>,
    pub(super) results: Cache<Option<Vec<Value>>>,
    pub(super) memo: Memo,
    pub(super) adaptive: Adaptive,
    pub(super) sets: Cache<Arc<RowSet>>,
    pub(super) tables: Cache<Arc<RowTable>>,
    /// The rows that the last round of each recursive query added.
    pub(super) working: HashMap<CacheId, Arc<Vec<Vec<Value>>>>,
}

/// The table whose rows an UPDATE or a DELETE writes while it still reads them.
#[derive(Clone, Copy)]
pub(crate) struct Interleaved {
    /// The slot of its first column.
    pub first: Slot,
    /// Whether the change of one of its rows may change others that the statement reads.
    pub cascades_to_join: bool,
}

/// Results, each with the values of the outer slots for which it was computed.
pub(super) struct Cache<T>(pub HashMap<CacheId, (Vec<Value>, T)>);

impl<T> Cache<T> {
    pub(super) fn get(&self, id: CacheId, outer: &[Slot], slots: &[Value]) -> Option<&T> {
        let (values, result) = self.0.get(&id)?;
        outer.iter().zip(values).all(|(&slot, value)| slots[slot] == *value).then_some(result)
    }
}

#[derive(Clone, Default)]
pub(crate) struct Measured {
    pub rows: u64,
    pub loops: u64,
    pub first_rows: Duration,
    pub time: Duration,
    pub nodes: BTreeMap<u64, Contribution>,
}

impl<'a> Run<'a> {
    pub(super) fn new<'e: 'a>(
        environment: Environment<'e>,
        parameters: &'a [Value],
        slot_count: usize,
        open: Open,
    ) -> Run<'a> {
        let Environment { session, transaction, context } = environment;
        let settings = session.settings();
        Run {
            open,
            session,
            transaction,
            cx: context,
            memory: Memory::new(&settings),
            settings,
            slots: vec![Value::Null; slot_count],
            rows_examined: 0,
            searches: Searches::default(),
            old_row: None,
            saw_irregular_date: None,
            interleaved: None,
            deletes_from: Vec::new(),
            has_changed_zone: false,
            has_fixed_settings: false,
            profile: None,
            batches: None,
            parameters,
            rows_since_pause: 0,
            partial: None,
            folded: Folded::default(),
            kept: HashMap::new(),
            results: Cache(HashMap::new()),
            memo: Memo::default(),
            adaptive: Adaptive::default(),
            sets: Cache(HashMap::new()),
            tables: Cache(HashMap::new()),
            working: HashMap::new(),
        }
    }

    /// Says whether the statement is sure not to write until the next call. Meanwhile, correlated
    /// scans may lock and read for many outer rows at once.
    pub fn set_only_reads(&mut self, only_reads: bool) {
        self.batches = (only_reads && self.has_fixed_settings).then(Batches::default);
    }

    /// Must be called for each row by any loop that does not get its rows from a cursor.
    pub async fn pause(&mut self) -> Result<()> {
        self.count_row()?;
        if self.must_pause() {
            self.rows_since_pause = 0;
            tokio::task::yield_now().await;
            self.session.check_cancelled()?;
        }
        Ok(())
    }

    /// The same for a loop that cannot wait. It must end soon once `must_pause` is true.
    #[inline]
    pub(super) fn count_row(&mut self) -> Result<()> {
        self.rows_since_pause += 1;
        if self.rows_since_pause.is_multiple_of(ROWS_BETWEEN_CHECKS) {
            self.session.check_cancelled()?;
        }
        if self.rows_examined > self.settings.rows_examined_max {
            return Err(too_many_rows(self.settings.rows_examined_max));
        }
        spend(ROW_WORK)
    }

    pub(super) fn must_pause(&self) -> bool {
        self.rows_since_pause >= ROWS_BETWEEN_PAUSES
    }

    /// Must be called after each stored function and trigger, which may have set variables.
    pub fn follow_variables(&mut self) {
        if let Some(programs) = self.session.programs() {
            self.has_changed_zone |= programs.pass_variables(self.cx, &mut self.settings);
        }
    }

    /// Makes every warning an error, and returns the context that the caller must put back. It is
    /// for evaluations that the result does not need, and that are given up if they fail.
    pub fn begin_trial(&mut self) -> Context {
        let mut trial = self.cx.quiet();
        (trial.clock, trial.strict) = (self.cx.clock, true);
        trial.collation = self.cx.collation;
        trial.max_allowed_packet = self.cx.max_allowed_packet;
        trial.div_precision_increment = self.cx.div_precision_increment;
        std::mem::replace(self.cx, trial)
    }

    pub fn save(&self, slots: &[Slot]) -> Vec<Value> {
        report(VALUE_WORK * slots.len());
        slots.iter().map(|&slot| self.slots[slot].clone()).collect()
    }

    pub fn restore(&mut self, slots: &[Slot], values: impl IntoIterator<Item = Value>) {
        report(VALUE_WORK * slots.len());
        slots.iter().zip(values).for_each(|(&slot, value)| self.slots[slot] = value);
    }

    /// Writes values to consecutive slots.
    pub fn fill(&mut self, first: Slot, values: impl IntoIterator<Item = Value>) {
        self.slots[first..].iter_mut().zip(values).for_each(|(slot, value)| *slot = value);
    }

    /// Returns the positions of the rows that a limit keeps.
    pub fn positions(&mut self, limit: Option<&Limit>) -> Result<Range<u64>> {
        let (count, offset) = limit.map_or(Ok((u64::MAX, 0)), |limit| self.limit(limit))?;
        Ok(offset..offset.saturating_add(count))
    }

    /// Returns the count and the offset.
    pub fn limit(&mut self, limit: &Limit) -> Result<(u64, u64)> {
        let mut number = |number: &Expr| match number.op {
            // MySQL reads a program's variable as unsigned, and NULL as 0.
            Op::Local(_) => match self.compute(number)? {
                Value::Null => Ok(0),
                value => value.to_i128(self.cx).map(|it| it.try_into().unwrap_or(u64::MAX)),
            },
            _ => self.count(number, "LIMIT"),
        };
        let offset = limit.offset.as_ref().map_or(Ok(0), &mut number)?;
        Ok((number(&limit.count)?, offset))
    }

    /// Returns how many rows must be produced for a limit.
    pub(super) fn rows_for(&mut self, limit: Option<&Limit>) -> Result<Option<usize>> {
        let Some(limit) = limit else { return Ok(None) };
        let (count, offset) = self.limit(limit)?;
        Ok(usize::try_from(count.saturating_add(offset)).ok())
    }

    /// Evaluates a number that may not be NULL or negative.
    pub(super) fn count(&mut self, number: &Expr, user: &str) -> Result<u64> {
        let value = self.compute(number)?;
        if value.is_null() || value.to_i64(self.cx)? < 0 {
            return Err(Error::wrong_arguments(user));
        }
        value.to_u64(self.cx)
    }

    /// Returns bytes that are equal exactly when the values are not distinct.
    pub(super) async fn group_key(&mut self, exprs: &[Expr]) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.put_group_key(exprs, &mut bytes).await.map(|()| bytes)
    }

    /// The same in a buffer, whose content is replaced.
    pub(super) async fn put_group_key(
        &mut self,
        exprs: &[Expr],
        bytes: &mut Vec<u8>,
    ) -> Result<()> {
        bytes.clear();
        for expr in exprs {
            key::try_encode(&self.evaluate(expr).await?, &expr.ty, false, bytes)?;
        }
        Ok(())
    }

    pub(super) async fn sort_key(&mut self, keys: &[SortKey]) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.put_sort_key(keys, &mut bytes).await.map(|()| bytes)
    }

    pub(super) async fn put_sort_key(
        &mut self,
        keys: &[SortKey],
        bytes: &mut Vec<u8>,
    ) -> Result<()> {
        bytes.clear();
        for SortKey { expr, descending } in keys {
            key::try_encode(&self.evaluate(expr).await?, &expr.ty, *descending, bytes)?;
        }
        Ok(())
    }
}

/// For EXPLAIN ANALYZE: what one node did for a scan.
#[derive(Clone, Default)]
pub(crate) struct Contribution {
    pub work: &'static str,
    pub steps: u64,
    pub rows_read: u64,
    pub rows_matched: u64,
    pub rows_sent: u64,
    pub bytes: u64,
}
