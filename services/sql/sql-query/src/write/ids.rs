//! Gives out the ids of an AUTO_INCREMENT column within one statement.
//!
//! As in MySQL, a row that is not inserted leaves its id to the next one. But rows are locked and
//! read in batches, for which they need their ids in advance. So a row first gets the id that it is
//! [expected](Ids::expected) to have, and [uses one up](Ids::note_inserted) only when it is inserted.

use std::collections::VecDeque;

use bytes::Bytes;
use sql_store::Transaction;
use sql_types::{Result, SqlMode, Type, Value};

use crate::errors::store_error;
use crate::exec::Run;
use crate::layout::{Layout, PRIMARY, auto_increment_counter, index_range};
use crate::schema::{AutoIncrement, IndexId, Table};

/// A statement that does not know its size reserves 1, 2, 4 and so on up to this many ids.
const RESERVED_MAX: u64 = 65_535;

/// The ids that one batch of a statement's rows leaves to the next.
#[derive(Default)]
pub struct UnusedIds(pub(super) Option<Ids>);

pub(super) struct Ids {
    /// The position of the column.
    pub column: usize,
    kind: AutoIncrement,
    ty: Type,
    counter: Vec<u8>,
    /// The ids that this statement has reserved and not taken.
    next: u64,
    end: u64,
    /// Those that it has taken and that no inserted row has, in ascending order.
    unused: VecDeque<u64>,
    /// How many of those are meant for rows that wait to be written.
    promised: usize,
    /// The greatest explicit id to which the counter has not been raised yet.
    explicit: u64,
    last_reserved: u64,
    /// Whether an explicit id has moved the next one.
    has_jumped: bool,
    /// Whether an id has been generated after that.
    pub follows_explicit: bool,
}

impl Ids {
    pub fn new(table: &Table) -> Option<Ids> {
        let column = table.columns.iter().position(|column| column.auto_increment.is_some())?;
        let (kind, ty) = (table.columns[column].auto_increment?, table.columns[column].ty.clone());
        let counter = auto_increment_counter(table.id);
        let (next, end, explicit, last_reserved, has_jumped, follows_explicit) = Default::default();
        Some(Ids {
            column,
            kind,
            ty,
            counter,
            next,
            end,
            unused: VecDeque::new(),
            promised: 0,
            explicit,
            last_reserved,
            has_jumped,
            follows_explicit,
        })
    }

    pub fn is_wanted(&self, row: &[Value], run: &Run<'_>) -> bool {
        let value = &row[self.column];
        value.is_null()
            || (*value == self.ty.zero() && !run.cx.mode.has(SqlMode::NO_AUTO_VALUE_ON_ZERO))
    }

    /// Returns the id of a row as the protocol reports it.
    pub fn of(&self, row: &[Value], run: &Run<'_>) -> u64 {
        match &row[self.column] {
            Value::UInt(id) => *id,
            other => other.to_i64(run.cx).unwrap_or(0) as u64,
        }
    }

    /// Notes an id that the statement gave itself, which later ids must exceed.
    pub fn note(&mut self, row: &[Value], run: &Run<'_>) {
        let id = self.of(row, run);
        if self.is_in_sequence(id) {
            self.promised = self.promised.max(self.unused.partition_point(|it| *it <= id));
            self.explicit = self.explicit.max(id);
            self.has_jumped |= self.last_reserved > 0 && id >= self.next;
            self.next = self.next.max(id.saturating_add(1));
        }
    }

    /// Notes that a row has been inserted, so that no later one gets its id or a lower one.
    pub fn note_inserted(&mut self, row: &[Value], is_generated: bool, run: &Run<'_>) {
        if is_generated {
            self.unused.pop_front();
        } else if !self.unused.is_empty() && self.is_in_sequence(self.of(row, run)) {
            let id = self.of(row, run);
            self.unused.retain(|it| *it > id);
        }
    }

    fn is_in_sequence(&self, id: u64) -> bool {
        self.kind == AutoIncrement::Sequential && (self.ty.unsigned || id as i64 > 0)
    }

    /// Whether a row that is not inserted would waste an id that was reserved for it.
    pub fn are_scarce(&self, run: &Run<'_>) -> bool {
        self.kind == AutoIncrement::Sequential && run.settings.insert_id.is_none()
    }

    /// Whether rows with generated ids come after all others in the primary key.
    fn appends_to(&self, layout: &Layout) -> bool {
        let first = layout.indexes[PRIMARY].parts.first();
        self.kind == AutoIncrement::Sequential
            && first.is_some_and(|part| part.column == self.column && !part.descending)
    }

    /// Spares the reads that look for duplicates of the row with this key, and of those after it.
    pub async fn expect_rows(
        &self,
        layout: &Layout,
        first: &Bytes,
        txn: &Transaction,
    ) -> Result<()> {
        if !self.appends_to(layout) {
            return Ok(());
        }
        let mut keys = index_range(layout.table.id, IndexId::PRIMARY);
        keys.start = first.clone();
        txn.expect_appends(keys).await.map_err(store_error)
    }

    /// Whether the id of a row is in the key that its transaction has written before. The counter
    /// has then passed it.
    pub fn is_reused(&self, layout: &Layout, row: &[Value], run: &Run<'_>) -> Result<bool> {
        if !self.appends_to(layout) || !run.transaction.has_writes() {
            return Ok(false);
        }
        run.transaction.has_written(&layout.parts_key(PRIMARY, row)).map_err(store_error)
    }

    /// Returns the id of a row if the rows before it use up those that were promised to them.
    /// `rows_left` is how many rows the statement may still need one for. With `locks_in`, the
    /// statement is going to lock that table's row, and one request may do both.
    pub async fn expected(
        &mut self,
        rows_left: Option<u64>,
        locks_in: Option<&Layout>,
        run: &mut Run<'_>,
    ) -> Result<Value> {
        self.follows_explicit |= self.has_jumped;
        if self.unused.len() <= self.promised {
            self.take(rows_left, locks_in, run).await?;
        }
        self.value(self.unused[self.promised], run)
    }

    /// Sets the last expected id aside for its row.
    pub fn promise(&mut self) {
        self.promised += 1;
    }

    /// Ends a batch of rows. The ids that they have not used are free for the next.
    pub fn release(&mut self) {
        self.promised = 0;
    }

    /// Returns the id of the next row that is inserted.
    pub async fn due(&mut self, rows_left: Option<u64>, run: &mut Run<'_>) -> Result<Value> {
        if self.unused.is_empty() {
            Box::pin(self.take(rows_left, None, run)).await?;
        }
        self.value(self.unused[0], run)
    }

    /// Whether a row has the id that is due.
    pub fn is_due(&self, row: &[Value], run: &Run<'_>) -> bool {
        self.unused.front() == Some(&self.of(row, run))
    }

    fn value(&self, id: u64, run: &Run<'_>) -> Result<Value> {
        sql_types::store(Value::UInt(id), &self.ty, "", 1, run.cx)
    }

    async fn take(
        &mut self,
        rows_left: Option<u64>,
        locks_in: Option<&Layout>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let is_whole_key =
            |it: &&Layout| self.appends_to(it) && it.indexes[PRIMARY].parts.len() == 1;
        let keyed = locks_in.filter(is_whole_key).filter(|_| self.ty.is_integer());
        let prefix = keyed.map(|layout| &layout.indexes[PRIMARY].prefix[..]);
        let id = match self.kind {
            AutoIncrement::Snowflake => run.session.snowflake_id().await?,
            AutoIncrement::Sequential => self.next_in_sequence(rows_left, prefix, run).await?,
        };
        // Once the type is exhausted its greatest id repeats, and so is a duplicate, as in MySQL.
        self.unused.push_back(id.min(self.ty.range().1 as u64));
        Ok(())
    }

    async fn next_in_sequence(
        &mut self,
        rows_left: Option<u64>,
        prefix: Option<&[u8]>,
        run: &mut Run<'_>,
    ) -> Result<u64> {
        let step = run.settings.auto_increment_increment.max(1);
        let offset = Some(run.settings.auto_increment_offset).filter(|offset| *offset <= step);
        let align = |id: u64| id.saturating_add((offset.unwrap_or(0) + step - id % step) % step);
        if let Some(first) = run.settings.insert_id {
            // Nothing is reserved, so `flush` raises the counter above these ids.
            let is_first = std::mem::replace(&mut self.last_reserved, 1) == 0;
            let id = if is_first { first } else { align(self.next) };
            (self.next, self.explicit) = (id.saturating_add(1), self.explicit.max(id));
            return Ok(id);
        }
        if align(self.next) >= self.end {
            self.flush(run).await?;
            self.last_reserved =
                rows_left.unwrap_or((2 * self.last_reserved).clamp(1, RESERVED_MAX));
            let count = self.last_reserved.saturating_mul(step);
            let first = match prefix.filter(|_| count == 1) {
                Some(prefix) => run.transaction.next_key_id(&self.counter, prefix).await,
                None => run.transaction.next_ids(&self.counter, count).await,
            };
            self.next = first.map_err(store_error)?;
            self.end = self.next.saturating_add(count);
        }
        let id = align(self.next);
        self.next = id.saturating_add(1);
        Ok(id)
    }

    /// Raises the counter above the explicit ids.
    pub async fn flush(&mut self, run: &mut Run<'_>) -> Result<()> {
        let explicit = std::mem::take(&mut self.explicit);
        if explicit > 0 && explicit >= self.end {
            run.transaction.raise_counter(&self.counter, explicit).await.map_err(store_error)?;
        }
        Ok(())
    }
}
