//! Notices tables and columns that the source renames between a snapshot and their copy.
//!
//! A snapshot has old rows under new names. If two names have been swapped, a copy therefore
//! succeeds, and the applier would swap them a second time. If the user may not read the binlog, the
//! copy goes on, and the applier stops at the renames that the copy could not look for.

use crate::binlog::query::Query;
use crate::database_error;
use crate::replica::client::catalog;
use crate::replica::client::connection::Connection;
use crate::replica::client::options::Source;
use crate::replica::client::position::{Coordinates, Mark, place};
use crate::replica::receive::tail;
use crate::replica::sql_text::subject::{self, Subject};
use crate::replica::store::relay::Relayed;
use crate::replica::store::state::{self, BUCKET};
use handle::db::Database;
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::BTreeSet;

const UNCHECKED: &str = "unchecked-renames";

/// The end of the part of a source's binlog in which an import could not look for renames.
#[derive(Serialize, Deserialize)]
struct Unchecked {
    server_id: String,
    file: String,
    offset: u64,
}

pub struct Renames {
    /// How far the binlog has been read, if the source has one.
    position: Option<Coordinates>,
    tables: BTreeSet<TableName>,
    is_unreadable: bool,
}

impl Renames {
    pub fn since(snapshot: Option<Mark>) -> Renames {
        let position = |Mark { file, offset, .. }| Coordinates { file, offset, ..<_>::default() };
        Renames { position: snapshot.map(position), tables: BTreeSet::new(), is_unreadable: false }
    }

    /// Fails if a table may have had other names. `snapshot` has read it, and still has its lock.
    /// Returns the end of the binlog if that could not be read.
    pub async fn check(
        &mut self,
        (source, snapshot): (&Source, &mut Connection),
        table: &TableName,
    ) -> Result<Option<(String, u64)>> {
        if self.position.is_none() {
            return Ok(None);
        }
        let end = Mark::read(snapshot).await?;
        match self.read(source, &end).await {
            // The user may not read the binlog, or it has expired.
            Err(error) if matches!(error.code, 1045 | 1227 | 1236) => {
                tracing::warn!("an import cannot look for renamed tables: {}", error.message);
                self.is_unreadable = true;
            }
            result => result?,
        }
        if self.tables.contains(table) {
            let message = "the source has renamed it or a column; run the import again";
            return Err(Error::new(1412, message));
        }
        Ok(self.is_unreadable.then_some((end.file, end.offset)))
    }

    async fn read(&mut self, source: &Source, end: &Mark) -> Result<()> {
        let Renames { position: Some(position), tables, is_unreadable: false } = self else {
            return Ok(());
        };
        while place(&position.file, position.offset) < place(&end.file, end.offset) {
            let connection = catalog::connect(source).await?;
            if tail::read(connection, position, |it, _| tables.extend(renamed(it))).await? {
                break;
            }
        }
        Ok(())
    }
}

/// Stores the end that [`Renames::check`] has returned.
pub async fn note_unchecked(
    db: &Database,
    server_id: &str,
    (file, offset): (String, u64),
) -> Result<()> {
    state::write(db, UNCHECKED, &Unchecked { server_id: server_id.into(), file, offset }).await
}

pub async fn forget_unchecked(db: &Database) -> Result<()> {
    db.delete(&BUCKET, UNCHECKED).await.map_err(database_error)
}

/// Fails at a definition that renames something, if the import may already have seen the new names.
pub async fn check_definition(db: &Database, relayed: &Relayed) -> Result<()> {
    if renamed(relayed).is_empty() {
        return Ok(());
    }
    let Some(Unchecked { server_id, file, offset }) = state::read(db, UNCHECKED).await? else {
        return Ok(());
    };
    if server_id != relayed.server_id.to_string()
        || place(&relayed.file, relayed.offset) > place(&file, offset)
    {
        return Ok(());
    }
    let message = "the source has renamed a table or a column during the import, whose user could \
                   not read the binlog, so the copy may have the new names already; drop the \
                   databases here and import them again";
    Err(Error::new(1412, message))
}

fn renamed(relayed: &Relayed) -> Vec<TableName> {
    let Some(Subject::Tables(tables)) = Subject::of_definition(&relayed.events) else {
        return Vec::new();
    };
    let is_verb = |words: &[String]| match &*words[0].to_uppercase() {
        "RENAME" | "CHANGE" => true,
        "EXCHANGE" => words[1].eq_ignore_ascii_case("PARTITION"),
        _ => false,
    };
    let query = Query::from_event(&relayed.events[0], false);
    let renames = query.is_ok_and(|(query, _)| subject::names(&query).windows(2).any(is_verb));
    if renames { tables.names } else { Vec::new() }
}
