//! The statements that a client has sent as text, kept by their text without its literals.
//!
//! An entry saves parsing, and holds a [`CachedPlan`] as a prepared statement does. So the same rules
//! decide when that plan is made again, and its privileges are checked at each run.

use super::CachedPlan;
use crate::commands::{self, Counter};
use crate::digests::Shape;
use crate::engine::Engine;
use crate::syntax::{self, Control, Statement};
use sql_query::Pattern;
use sql_query::syntax::Outline;
use sql_types::{SqlMode, Value};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

const ENTRIES_MAX: usize = 256;
const SESSION_BYTES_MAX: usize = 4 << 20;
/// What an entry takes besides its key, its tree and its plan.
const ENTRY_BYTES: usize = 2 << 10;
const QUERIES: [&str; 6] = ["SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH"];
const CONTROLS: [&str; 4] = ["BEGIN", "COMMIT", "ROLLBACK", "START"];

/// The templates of one session.
pub struct Templates {
    engine: Arc<Engine>,
    by_key: HashMap<Vec<u8>, Box<Template>>,
    /// The mode under which they were parsed.
    mode: SqlMode,
    /// What they have taken of the node's room for templates.
    bytes: usize,
    uses: u64,
}

/// A query, a change of rows, or the beginning or the end of a transaction.
pub struct Template {
    pub statement: Statement,
    pub shape: Arc<Shape>,
    pub counter: Option<Counter>,
    pub plan: Option<CachedPlan>,
    pattern: Pattern,
    /// What it counts for in [`Templates::bytes`].
    bytes: usize,
    last_use: u64,
}

/// A template that has been taken out for one run.
pub struct Taken {
    pub template: Box<Template>,
    pub values: Vec<Value>,
    key: Vec<u8>,
}

impl Templates {
    pub fn new(engine: Arc<Engine>) -> Templates {
        Templates { engine, by_key: HashMap::new(), mode: SqlMode::default(), bytes: 0, uses: 0 }
    }

    /// Finds or makes the template of a text. There is none for other statements, or after an error.
    pub fn take(&mut self, text: &[u8], mode: SqlMode) -> Option<Taken> {
        let first = commands::code(text).split(|byte| !byte.is_ascii_alphabetic()).next()?;
        let is_first = |word: &&str| word.as_bytes().eq_ignore_ascii_case(first);
        let is_query = QUERIES.iter().any(is_first);
        if !is_query && !CONTROLS.iter().any(is_first) {
            return None;
        }
        if std::mem::replace(&mut self.mode, mode) != mode {
            self.by_key.clear();
            self.give_back(self.bytes);
        }
        let outline = Outline::of(text, mode)?;
        let template = match self.by_key.remove(&outline.key) {
            Some(known) if known.pattern.matches(&outline) => known,
            other => {
                self.give_back(other.map_or(0, |it| it.bytes));
                let new = Template::parse(text, &outline, mode, is_query)?;
                self.engine.statistics.parses.add(1);
                new
            }
        };
        Some(Taken { template, values: outline.values, key: outline.key })
    }

    /// Keeps a template after its run, in place of those that were used least recently if need be.
    pub fn put_back(&mut self, Taken { mut template, key, .. }: Taken) {
        let plan_bytes = template.plan.as_ref().map_or(0, |it| it.plan.bytes());
        let bytes = ENTRY_BYTES + key.len() + template.pattern.bytes + plan_bytes;
        if bytes != template.bytes {
            self.give_back(template.bytes);
            while !self.take_room(bytes) {
                let oldest = self.by_key.values().map(|it| it.last_use).min();
                let mut evicted = self.by_key.extract_if(|_, it| Some(it.last_use) == oldest);
                let Some(freed) = evicted.next().map(|(_, it)| it.bytes) else { return };
                drop(evicted);
                self.give_back(freed);
            }
        }
        self.uses += 1;
        (template.bytes, template.last_use) = (bytes, self.uses);
        self.by_key.insert(key, template);
    }

    fn take_room(&mut self, bytes: usize) -> bool {
        let take = |room: usize| room.checked_sub(bytes);
        let fits = self.by_key.len() < ENTRIES_MAX
            && self.bytes + bytes <= SESSION_BYTES_MAX
            && self.engine.template_room.try_update(Relaxed, Relaxed, take).is_ok();
        self.bytes += if fits { bytes } else { 0 };
        fits
    }

    fn give_back(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.engine.template_room.fetch_add(bytes, Relaxed);
    }
}

impl Drop for Templates {
    fn drop(&mut self) {
        self.give_back(self.bytes);
    }
}

impl Template {
    fn parse(text: &[u8], outline: &Outline, mode: SqlMode, is_query: bool) -> Option<Box<Self>> {
        let (statement, pattern, is_select) = if is_query {
            let (query, pattern) = sql_query::Statement::template(outline, mode).ok()??;
            let is_select = !query.changes_rows();
            (Statement::Query(Box::new(query)), pattern, is_select)
        } else {
            match syntax::parse(text, mode).ok()? {
                it @ Statement::Transaction(Control::Begin { .. } | Control::End { .. }) => {
                    (it, Pattern::exactly(outline), false)
                }
                _ => return None,
            }
        };
        let (shape, counter) = (Arc::new(Shape::of(text, mode)), Counter::of(text, is_select));
        let (plan, bytes, last_use) = (None, 0, 0);
        Some(Box::new(Template { statement, shape, counter, plan, pattern, bytes, last_use }))
    }
}
