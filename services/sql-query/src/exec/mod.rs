//! The executor pulls rows through a plan, one at a time.
//!
//! Each operator has a [`Cursor`] that leaves its current row in the slots of the [`Run`]. Rows
//! stream unless an operator must keep them. Those move to temporary files at the memory limit,
//! except for a recursive query, which fails there.
//!
//! Most rows are at hand when they are asked for. So a cursor first tries a plain call, and makes a
//! future only if it has to wait. A long scan passes its pages through one loop (`bulk`), or has
//! the leaders of its shards do that (`fragment`).

mod adaptive;
mod aggregate;
mod bulk;
mod date_coercion;
mod eval;
mod fold;
mod fragment;
mod frames;
pub(crate) mod index_trial;
mod join;
mod json_table;
mod key_sets;
mod lookup;
mod loose;
mod memo;
pub(crate) mod memory;
mod outdated_offsets;
mod pages;
mod ranges;
mod read_committed;
pub(crate) mod reads;
mod scan;
mod sets;
mod simple;
mod sorted_file;
pub(crate) mod sorter;
mod spill;
mod spool;
mod subquery;
mod text_search;
mod topic;
mod window;

use std::collections::{BTreeMap, HashMap};
use std::future::poll_fn;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sql_store::Transaction;
use sql_types::work::{report, spend};
use sql_types::{Context, Error, Result, Value, key};
use tokio::time::Instant;

use crate::errors::too_many_rows;
use crate::ir::{CacheId, Expr, Limit, Node, Op, Operator, Slot, SortKey};
use crate::session::{Environment, Session};
use crate::settings::Settings;
use crate::stack::with_stack;
pub use fragment::serve_fragments;
use fragment::{Contribution, Reduction};
use memory::Memory;
pub use spool::{Spool, Spooled};
use text_search::Searches;

/// After this many rows, a statement checks whether it was cancelled.
const ROWS_BETWEEN_CHECKS: u32 = 512;
/// After this many, it lets other tasks run. A long statement changes its thread for that.
const ROWS_BETWEEN_PAUSES: u32 = 8192;
/// The work of passing a row from one operator to the next.
const ROW_WORK: usize = 100;
const VALUE_WORK: usize = 10;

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
    batches: Option<scan::Batches>,
    parameters: &'a [Value],
    rows_since_pause: u32,
    /// Set while a scan stands at a group that another node has formed: its keys and results.
    partial: Option<Vec<Value>>,
    folded: fold::Folded,
    kept: HashMap<CacheId, Value>,
    results: Cache<Option<Vec<Value>>>,
    memo: memo::Memo,
    adaptive: adaptive::Adaptive,
    sets: Cache<Arc<subquery::RowSet>>,
    tables: Cache<Arc<lookup::RowTable>>,
    /// The rows that the last round of each recursive query added.
    working: HashMap<CacheId, Arc<Vec<Vec<Value>>>>,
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
struct Cache<T>(HashMap<CacheId, (Vec<Value>, T)>);

impl<T> Cache<T> {
    fn get(&self, id: CacheId, outer: &[Slot], slots: &[Value]) -> Option<&T> {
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
    pub fn new<'e: 'a>(
        environment: Environment<'e>,
        parameters: &'a [Value],
        slot_count: usize,
    ) -> Run<'a> {
        let Environment { session, transaction, context } = environment;
        let settings = session.settings();
        Run {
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
            folded: fold::Folded::default(),
            kept: HashMap::new(),
            results: Cache(HashMap::new()),
            memo: memo::Memo::default(),
            adaptive: adaptive::Adaptive::default(),
            sets: Cache(HashMap::new()),
            tables: Cache(HashMap::new()),
            working: HashMap::new(),
        }
    }

    /// Says whether the statement is sure not to write until the next call. Meanwhile, correlated
    /// scans may lock and read for many outer rows at once.
    pub fn set_only_reads(&mut self, only_reads: bool) {
        self.batches = (only_reads && self.has_fixed_settings).then(scan::Batches::default);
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
    fn count_row(&mut self) -> Result<()> {
        self.rows_since_pause += 1;
        if self.rows_since_pause.is_multiple_of(ROWS_BETWEEN_CHECKS) {
            self.session.check_cancelled()?;
        }
        if self.rows_examined > self.settings.rows_examined_max {
            return Err(too_many_rows(self.settings.rows_examined_max));
        }
        spend(ROW_WORK)
    }

    fn must_pause(&self) -> bool {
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
    fn begin_trial(&mut self) -> Context {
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
    fn rows_for(&mut self, limit: Option<&Limit>) -> Result<Option<usize>> {
        let Some(limit) = limit else { return Ok(None) };
        let (count, offset) = self.limit(limit)?;
        Ok(usize::try_from(count.saturating_add(offset)).ok())
    }

    /// Evaluates a number that may not be NULL or negative.
    fn count(&mut self, number: &Expr, user: &str) -> Result<u64> {
        let value = self.compute(number)?;
        if value.is_null() || value.to_i64(self.cx)? < 0 {
            return Err(Error::wrong_arguments(user));
        }
        value.to_u64(self.cx)
    }

    /// Returns bytes that are equal exactly when the values are not distinct.
    async fn group_key(&mut self, exprs: &[Expr]) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.put_group_key(exprs, &mut bytes).await.map(|()| bytes)
    }

    /// The same in a buffer, whose content is replaced.
    async fn put_group_key(&mut self, exprs: &[Expr], bytes: &mut Vec<u8>) -> Result<()> {
        bytes.clear();
        for expr in exprs {
            key::try_encode(&self.evaluate(expr).await?, &expr.ty, false, bytes)?;
        }
        Ok(())
    }

    async fn sort_key(&mut self, keys: &[SortKey]) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.put_sort_key(keys, &mut bytes).await.map(|()| bytes)
    }

    async fn put_sort_key(&mut self, keys: &[SortKey], bytes: &mut Vec<u8>) -> Result<()> {
        bytes.clear();
        for SortKey { expr, descending } in keys {
            key::try_encode(&self.evaluate(expr).await?, &expr.ty, *descending, bytes)?;
        }
        Ok(())
    }
}

type Next<'a> = BoxFuture<'a, Result<bool>>;

/// The state of an opened operator.
trait Advance: Send {
    /// Puts the next row into the slots, or returns false. It is not called again after that.
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a>;

    /// Does the same if that takes no waiting. After `None`, `advance` goes on where this stopped.
    fn advance_now(&mut self, _: &mut Run<'_>) -> Result<Option<bool>> {
        Ok(None)
    }

    /// Tells a scan that its groups are no longer wanted, after those of the current answer.
    fn stop_reducing(&mut self) {}
}

/// An operator that is being read. It does nothing until its first row is asked for.
pub(crate) struct Cursor<'p> {
    node: &'p Node,
    state: Option<Box<dyn Advance + 'p>>,
    started: bool,
    finished: bool,
}

impl<'p> Cursor<'p> {
    pub fn new(node: &'p Node) -> Cursor<'p> {
        Cursor { node, state: None, started: false, finished: false }
    }

    fn with_state(node: &'p Node, state: impl Advance + 'p) -> Cursor<'p> {
        Cursor { state: Some(Box::new(state)), ..Cursor::new(node) }
    }

    /// If `node` is a scan, other nodes may reduce its rows.
    fn reducing(node: &'p Node, reduction: Reduction<'p>) -> Cursor<'p> {
        match &node.operator {
            Operator::Scan(scan) => {
                Cursor::with_state(node, scan::ScanCursor::new(scan).reducing(reduction))
            }
            _ => Cursor::new(node),
        }
    }

    fn stop_reducing(&mut self) {
        self.state.iter_mut().for_each(|state| state.stop_reducing());
    }

    /// Does what `next` does if that takes no waiting, and otherwise returns `None`.
    #[inline]
    fn next_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if self.finished {
            return Ok(Some(false));
        }
        if run.profile.is_some() || run.must_pause() {
            return Ok(None);
        }
        let state = self.state.get_or_insert_with(|| open(self.node));
        let found = with_stack(|| state.advance_now(run))?;
        if found == Some(false) {
            (self.state, self.finished) = (None, true);
        }
        run.count_row().map(|()| found)
    }

    /// Puts the next row into the slots, or returns false at the end.
    pub async fn next(&mut self, run: &mut Run<'_>) -> Result<bool> {
        if let Some(found) = self.next_now(run)? {
            return Ok(found);
        }
        run.pause().await?;
        let start = run.profile.is_some().then(Instant::now);
        let mut next = self.state.get_or_insert_with(|| open(self.node)).advance(run);
        let found = poll_fn(move |cx| with_stack(|| next.as_mut().poll(cx))).await?;
        if let (Some(profile), Some(start)) = (&mut run.profile, start) {
            let measured = profile.entry(self.node.address()).or_default();
            measured.rows += u64::from(found);
            measured.time += start.elapsed();
            if !self.started {
                measured.loops += 1;
                measured.first_rows += start.elapsed();
            }
        }
        (self.started, self.finished) = (true, !found);
        if !found {
            self.state = None;
        }
        Ok(found)
    }
}

fn open<'p>(node: &'p Node) -> Box<dyn Advance + 'p> {
    use simple::{Filter, Guard, Limited, Project, Values, Virtual};
    let read = Cursor::new;
    match &node.operator {
        Operator::Values { rows, first } => Box::new(Values { rows: rows.iter(), first: *first }),
        Operator::Scan(scan) => Box::new(scan::ScanCursor::new(scan)),
        Operator::Virtual { table, first, equal, .. } => {
            Box::new(Virtual { table, first: *first, equal, rows: None })
        }
        Operator::Topic(scan) => Box::new(topic::TopicCursor { scan, rows: None }),
        Operator::JsonTable(table) => Box::new(json_table::JsonCursor { table, rows: None }),
        Operator::Shared { query, first, .. } => Box::new(lookup::SharedCursor::new(query, *first)),
        Operator::Working { id, first, .. } => {
            Box::new(sets::Working { id: *id, first: *first, position: 0 })
        }
        Operator::Filter { input, condition } => Box::new(Filter { input: read(input), condition }),
        Operator::Guard { input, condition } => {
            Box::new(Guard { input: read(input), condition: Some(condition) })
        }
        Operator::Project { input, outputs } => Box::new(Project { input: read(input), outputs }),
        Operator::Join { left, right, batch } => {
            Box::new(join::Join::new(left, right, batch.as_deref()))
        }
        Operator::Outer { input, slots, matched } => {
            Box::new(join::Outer::new(read(input), slots, *matched))
        }
        Operator::Lookup(lookup) => Box::new(lookup::LookupCursor::new(lookup)),
        Operator::Aggregate(aggregation) => Box::new(aggregate::AggregateCursor::new(aggregation)),
        Operator::Decorrelated(plan) => Box::new(adaptive::DecorrelatedCursor { plan: Some(plan) }),
        Operator::Window(window) => Box::new(window::WindowCursor::new(window)),
        Operator::Sort(sort) => Box::new(simple::Sorting { sort, sorted: None }),
        Operator::Distinct { input, keys, saved } => {
            Box::new(sets::Distinct::new(input, keys, saved))
        }
        Operator::Limit { input, limit } => {
            Box::new(Limited { input: read(input), limit, left: None })
        }
        Operator::Append(inputs) => Box::new(sets::Append { inputs: inputs.iter(), current: None }),
        Operator::Difference(difference) => Box::new(sets::DifferenceCursor::new(difference)),
        Operator::Recursive(recursive) => Box::new(sets::RecursiveCursor::new(recursive)),
    }
}
