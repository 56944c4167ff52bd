//! Receives the results of statements: a sink takes the rows, and the session's diagnostics keep
//! the warnings and counts.

use futures_util::future::BoxFuture;
use sql_query::{Outcome, ResultColumn, RowSink};
use sql_types::{Charset, Collation, Context, Error, Level, Result, Type, Value, Warning};
use std::borrow::Cow;

/// About what a result set takes besides its rows.
const RESULT_BYTES: usize = 1 << 10;
/// `max_error_count`.
const WARNINGS_MAX: usize = 1024;

/// Receives a result.
pub trait ResultSink: RowSink {
    /// Called before the first row, also if there is none.
    fn begin(&mut self, columns: &[ResultColumn], presentation: Presentation);

    /// Called after each statement of a procedure, whose result set, if it had one, is then followed
    /// by others. Unless it `is_whole`, the statement has failed. Returns true if `flush` is due.
    fn end_result(&mut self, _is_whole: bool, _warnings: usize) -> Result<bool> {
        Ok(false)
    }

    /// Says that the next result set has the OUT parameters of a CALL. Returns whether the client
    /// takes one.
    fn expect_outputs(&mut self) -> bool {
        false
    }
}

/// Counts the rows on their way to another sink.
pub(crate) struct Counting<'a> {
    pub sink: &'a mut dyn ResultSink,
    pub rows: u64,
}

impl ResultSink for Counting<'_> {
    fn begin(&mut self, columns: &[ResultColumn], presentation: Presentation) {
        self.sink.begin(columns, presentation);
    }

    fn end_result(&mut self, is_whole: bool, warnings: usize) -> Result<bool> {
        self.sink.end_result(is_whole, warnings)
    }

    fn expect_outputs(&mut self) -> bool {
        self.sink.expect_outputs()
    }
}

impl RowSink for Counting<'_> {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        self.rows += 1;
        self.sink.push(row)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        self.sink.flush()
    }
}

/// How a client wants values written.
#[derive(Default)]
pub struct Presentation {
    /// Holds the time zone.
    pub cx: Context,
    /// `None` and `binary` leave each text in its column's character set.
    pub collation: Option<Collation>,
}

impl Presentation {
    pub(crate) fn collation_for(&self, ty: &Type) -> Collation {
        self.collation.unwrap_or(ty.collation)
    }

    /// Converts UTF-8, which is a name or a value of type `ty`.
    pub fn encode<'a>(&self, text: &'a [u8], ty: Option<&Type>) -> Cow<'a, [u8]> {
        let collation =
            self.collation.filter(|it| *it != Collation::Binary).or(ty.map(|ty| ty.collation));
        collation.map_or(Charset::Utf8mb4, Collation::charset).encode(text)
    }
}

/// A result in memory.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Collected {
    pub columns: Vec<ResultColumn>,
    pub rows: Vec<Vec<Value>>,
    pub presentation: Presentation,
    /// What a statement without a result did.
    pub outcome: Outcome,
    /// The result sets of a procedure.
    pub earlier: Vec<Collected>,
    discards: bool,
    bytes_max: usize,
    bytes: usize,
}

impl Collected {
    pub(crate) fn with_limit(bytes_max: usize) -> Collected {
        let (columns, rows, presentation, outcome, earlier, discards) = Default::default();
        Collected { columns, rows, presentation, outcome, earlier, discards, bytes_max, bytes: 0 }
    }

    /// One that keeps no rows.
    pub(crate) fn discarding() -> Collected {
        Collected { discards: true, ..Collected::default() }
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes > self.bytes_max {
            let message = format!("The result exceeds {} bytes; add a LIMIT", self.bytes_max);
            return Err(Error::new(1104, message));
        }
        Ok(())
    }

    /// How many more bytes it would take.
    pub(crate) fn room(&self) -> usize {
        self.bytes_max.saturating_sub(self.bytes)
    }

    /// The rows as a client of the text protocol sees them. Bytes that are no text are shown in
    /// hexadecimal digits.
    pub fn texts(&self) -> Vec<Vec<Option<String>>> {
        let text = |(value, column): (&Value, &ResultColumn)| {
            let bytes = value.display(&column.ty, &self.presentation.cx)?;
            Some(
                std::str::from_utf8(&bytes)
                    .map_or_else(|_| crate::text::hex(&bytes), str::to_owned),
            )
        };
        self.rows.iter().map(|row| row.iter().zip(&self.columns).map(text).collect()).collect()
    }
}

impl Default for Collected {
    fn default() -> Collected {
        Collected::with_limit(32 << 20)
    }
}

impl ResultSink for Collected {
    fn begin(&mut self, columns: &[ResultColumn], presentation: Presentation) {
        (self.columns, self.presentation) = (columns.to_vec(), presentation);
    }

    fn end_result(&mut self, is_whole: bool, _: usize) -> Result<bool> {
        let (columns, rows) = (std::mem::take(&mut self.columns), std::mem::take(&mut self.rows));
        if !self.discards && !columns.is_empty() && (is_whole || !rows.is_empty()) {
            self.count(RESULT_BYTES)?;
            let presentation = std::mem::take(&mut self.presentation);
            self.earlier.push(Collected { columns, rows, presentation, ..Collected::default() });
        }
        Ok(false)
    }
}

impl RowSink for Collected {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        if !self.discards {
            self.count(row.iter().map(Value::size).sum())?;
            self.rows.push(row.to_vec());
        }
        Ok(false)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// What a session remembers of its last statements.
#[derive(Default)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Diagnostics {
    /// For SHOW WARNINGS.
    pub warnings: Vec<Warning>,
    /// The number of warnings, which may be more than were kept.
    pub warning_count: usize,
    /// The number that the answer to the last statement carries.
    pub reported: usize,
    pub(crate) row_count: i64,
    pub found_rows: u64,
    pub last_insert_id: u64,
    /// The argument of LAST_INSERT_ID(x) in the running statement.
    pub(crate) assigned_insert_id: Option<u64>,
    /// Of the running statement.
    pub rows_examined: u64,
}

impl Diagnostics {
    pub(crate) fn error_count(&self) -> usize {
        self.warnings.iter().filter(|warning| matches!(warning.level, Level::Error)).count()
    }

    /// Takes over what a query or a change of rows has counted.
    pub fn count(&mut self, outcome: &mut Outcome) {
        self.rows_examined += outcome.rows_examined;
        self.found_rows = outcome.found_rows.unwrap_or(self.found_rows);
        self.last_insert_id = outcome.generated_id.unwrap_or(self.last_insert_id);
        if let Some(id) = self.assigned_insert_id.filter(|_| outcome.generated_id.is_none()) {
            outcome.insert_id = id;
        }
    }

    pub(crate) fn end_statement(
        &mut self,
        cx: &Context,
        result: Result<&Done, &Error>,
        keeps: bool,
    ) {
        (self.reported, self.assigned_insert_id) = (cx.warning_count(), None);
        self.row_count = match result {
            Ok(Done::Ok(outcome)) => outcome.affected_rows as i64,
            _ => -1,
        };
        if keeps {
            return;
        }
        (self.warning_count, self.warnings) = (cx.warning_count(), cx.take_warnings());
        if let Err(error) = result {
            self.fail(error);
        }
    }

    /// Adds an error to the warnings.
    pub fn fail(&mut self, error: &Error) {
        self.warning_count += 1;
        self.warnings.truncate(WARNINGS_MAX);
        self.warnings.push(Warning { level: Level::Error, error: error.clone() });
    }

    /// Forgets the warnings.
    pub fn clear(&mut self) {
        (self.warning_count, self.warnings) = (0, Vec::new());
    }
}

/// How a statement has ended.
#[expect(missing_docs, reason = "the names say what they hold")]
pub enum Done {
    Ok(Outcome),
    /// Its rows have gone to the sink.
    Rows,
}
