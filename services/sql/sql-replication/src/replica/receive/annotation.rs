//! Tells which of MariaDB's row events belong to an UPDATE, and so do not stand for a REPLACE.
//!
//! MariaDB logs all rows of a statement, its triggers and its functions as one group. The group's
//! annotation is the statement that has changed the first row, which may be an inner one.

use crate::binlog::event::{self, Event};
use crate::binlog::table::Rows;
use crate::binlog::{Decoded, ReadExt};
use bytes::Bytes;
use sql_query::syntax::{byte_range, tokens};
use sql_types::SqlMode;

/// A group whose annotation is an UPDATE, or an INSERT that may update rows.
#[derive(Default)]
pub struct AnnotatedUpdate {
    /// The table of the first map. It is the outer statement's, which no trigger may change.
    table_id: Option<u64>,
    /// The columns that its first update has set.
    columns: Option<Bytes>,
    has_rows: bool,
}

impl AnnotatedUpdate {
    pub fn of(statement: &[u8]) -> Option<AnnotatedUpdate> {
        let verb = tokens(statement, SqlMode(0)).next()?.ok()?;
        let is = |word: &[u8]| statement[byte_range(&verb)].eq_ignore_ascii_case(word);
        let mut words = statement.split(|byte| !byte.is_ascii_alphabetic());
        (is(b"UPDATE") || is(b"INSERT") && words.any(|it| it.eq_ignore_ascii_case(b"UPDATE")))
            .then(AnnotatedUpdate::default)
    }

    /// Marks an event if it has this statement's updates. Returns `None` once no later one can.
    pub fn mark(mut self, event: &mut Event) -> Decoded<Option<AnnotatedUpdate>> {
        if event.kind == event::TABLE_MAP && !self.has_rows {
            self.table_id.get_or_insert(event.reader().little(6)?);
            return Ok(Some(self));
        } else if !Rows::is_rows(event.kind) {
            return Ok(None);
        }
        let rows = Rows::from_event(event)?;
        if self.table_id != Some(rows.table_id) {
            return Ok(self.has_rows.then_some(self));
        }
        self.has_rows = true;
        if let Some(columns) = rows.updated_columns()
            && *self.columns.get_or_insert_with(|| columns.clone()) == *columns
        {
            event.flags |= event::NO_REPLACE;
        }
        Ok(Some(self))
    }
}
