//! What evaluation needs to know of the session, and where its warnings go.

use crate::work::{self, LARGE_BYTES};
use crate::{
    BlockMode, Collation, DateTime, Error, Json, Level, Result, SqlMode, TimeZone, Value, Warning,
};
use base::random::Random;
use resources::memory::{self, Charge};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The default of MySQL's `max_error_count`.
const WARNINGS_MAX: usize = 1024;

/// The surroundings of one statement. Only its settings are serialized. The clock and the random
/// numbers stay on their node.
#[derive(Debug, Serialize, Deserialize)]
pub struct Context {
    /// `sql_mode`.
    pub mode: SqlMode,
    /// `time_zone`.
    pub zone: TimeZone,
    /// When the statement began, since the Unix epoch.
    pub now_micros: i64,
    /// Reads the time since the Unix epoch. Without it, time stands still at `now_micros`.
    #[serde(skip)]
    pub clock: Option<fn() -> i64>,
    /// `collation_connection`.
    pub collation: Collation,
    /// Whether warnings are errors: true for writes in strict mode without IGNORE.
    pub strict: bool,
    /// The server whose statement event a replica runs. Computing with a day that does not exist is
    /// then an error, because servers disagree about the results.
    pub replicates: Option<Server>,
    /// The longest string that a function may return.
    pub max_allowed_packet: usize,
    /// The longest result of GROUP_CONCAT, in bytes.
    pub group_concat_max_len: usize,
    /// How many digits a division adds to the scale.
    pub div_precision_increment: u8,
    /// `block_encryption_mode`. A function keeps the one under which it was resolved.
    #[serde(skip)]
    pub block_mode: BlockMode,
    /// Whether a generated column is being computed. A time with a malformed offset then still counts
    /// as a time, because the index entries that earlier releases have stored must be found again.
    #[serde(skip)]
    pub generates_column: bool,
    #[serde(skip)]
    state: Mutex<State>,
}

/// A kind of server that has run a statement before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Server {
    /// MySQL, or another cluster.
    MySql,
    /// MariaDB.
    MariaDb,
}

#[derive(Debug, Default)]
struct State {
    warnings: Vec<Warning>,
    warning_count: usize,
    seed: u64,
    /// Made on first use, since most statements need none.
    random: Option<Random>,
    /// The large JSON documents that the statement has made.
    documents: Vec<(Weak<Json>, Charge)>,
}

impl Context {
    /// A context with MySQL's default settings. `seed` feeds RAND and UUID.
    pub fn new(now_micros: i64, seed: u64) -> Context {
        Context {
            mode: SqlMode::default(),
            zone: TimeZone::default(),
            now_micros,
            clock: None,
            collation: Collation::DEFAULT,
            strict: false,
            replicates: None,
            max_allowed_packet: 64 << 20,
            group_concat_max_len: 1024,
            div_precision_increment: 4,
            block_mode: BlockMode::default(),
            generates_column: false,
            state: Mutex::new(State { seed, ..State::default() }),
        }
    }

    /// Records a warning, or returns it as an error if the statement is strict.
    pub fn warn(&self, error: Error) -> Result<()> {
        if self.strict {
            return Err(error);
        }
        self.record(Level::Warning, error);
        Ok(())
    }

    /// Records a condition that never fails the statement.
    pub fn record(&self, level: Level, error: Error) {
        let mut state = self.state();
        state.warning_count += 1;
        if state.warnings.len() < WARNINGS_MAX {
            state.warnings.push(Warning { level, error });
        }
    }

    /// How many conditions were recorded, including those that were not kept.
    pub fn warning_count(&self) -> usize {
        self.state().warning_count
    }

    /// Removes and returns the recorded conditions.
    pub fn take_warnings(&self) -> Vec<Warning> {
        let mut state = self.state();
        state.warning_count = 0;
        std::mem::take(&mut state.warnings)
    }

    /// `CURRENT_TIMESTAMP(digits)`.
    pub fn now(&self, digits: u8) -> Value {
        Value::DateTime(self.local_now().truncate(digits))
    }

    pub(crate) fn local_now(&self) -> DateTime {
        self.zone.to_local(DateTime::from_unix_micros(self.now_micros))
    }

    /// The time of this call, which unlike `now_micros` advances during a statement.
    pub(crate) fn clock_micros(&self) -> i64 {
        self.clock.map_or(self.now_micros, |clock| clock())
    }

    /// A context with the same settings, for conversions whose warnings nobody should see.
    pub fn quiet(&self) -> Context {
        let Context { mode, generates_column, now_micros, .. } = *self;
        Context { mode, generates_column, zone: self.zone.clone(), ..Context::new(now_micros, 0) }
    }

    /// The same, except that a warning is an error.
    pub fn quiet_and_strict(&self) -> Context {
        Context { strict: true, ..self.quiet() }
    }

    /// A context with all of the same settings, and warnings of its own.
    pub fn fork(&self) -> Context {
        Context { zone: self.zone.clone(), state: Mutex::default(), ..*self }
    }

    /// Records the conditions of a fork, which has counted `count` of them and kept the first.
    pub fn record_all(&self, kept: Vec<Warning>, count: usize) {
        self.state().warning_count += count.saturating_sub(kept.len());
        kept.into_iter().for_each(|Warning { level, error }| self.record(level, error));
    }

    /// Charges a computed value to the node's budget for as long as it lives, if it is large.
    pub(crate) fn charged(&self, value: Value) -> Result<Value> {
        Ok(match value {
            Value::Text(text) if text.len() >= LARGE_BYTES => Value::Text(work::charged(text)?),
            Value::Binary(it) if it.len() >= LARGE_BYTES => Value::Binary(work::charged(it)?),
            Value::Json(json) => self.charge_document(&json).map(|()| Value::Json(json))?,
            value => value,
        })
    }

    /// A document has no place for its charge, so that is kept here. It includes the text form.
    pub(crate) fn charge_document(&self, json: &Arc<Json>) -> Result<()> {
        let size = json.size();
        if size < LARGE_BYTES {
            return Ok(());
        }
        let mut state = self.state();
        let documents = &mut state.documents;
        if documents.last().is_some_and(|(last, _)| last.as_ptr() == Arc::as_ptr(json)) {
            return Ok(());
        }
        // The search for dropped documents must not cost more than making them did.
        if documents.len() < size / 64 || documents.len().is_power_of_two() {
            documents.retain(|(document, _)| document.strong_count() > 0);
        }
        drop(state);
        let charge = memory::charge(size + json.text_bytes())?;
        self.state().documents.push((Arc::downgrade(json), charge));
        Ok(())
    }

    pub(crate) fn random(&self) -> u64 {
        let mut state = self.state();
        let seed = state.seed;
        state.random.get_or_insert_with(|| Random::new(seed)).u64()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for Context {
    fn default() -> Context {
        Context::new(0, 0)
    }
}
