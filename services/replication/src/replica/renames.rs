//! Notices tables and columns that the source renames between a snapshot and their copy.
//!
//! A snapshot has old rows under new names. If two names have been swapped, a copy therefore
//! succeeds, and the applier would swap them a second time.

use super::connection::Connection;
use super::inventory;
use super::relay::Relayed;
use super::state::{Coordinates, place};
use super::subject::{self, Subject};
use super::{Mark, Source, tail};
use crate::binlog::query::Query;
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::BTreeSet;

pub struct Renames {
    /// How far the binlog has been read, if it can be.
    position: Option<Coordinates>,
    tables: BTreeSet<TableName>,
}

impl Renames {
    pub fn since(snapshot: Option<Mark>) -> Renames {
        let position = |Mark { file, offset, .. }| Coordinates { file, offset, ..<_>::default() };
        Renames { position: snapshot.map(position), tables: BTreeSet::new() }
    }

    /// Fails if a table may have had other names. `snapshot` has read it, and still has its lock.
    pub async fn check(
        &mut self,
        (source, snapshot): (&Source, &mut Connection),
        table: &TableName,
    ) -> Result<()> {
        match self.read(source, snapshot).await {
            // No replica can follow a binlog that the user may not read, or that has expired.
            Err(error) if matches!(error.code, 1045 | 1227 | 1236) => {
                tracing::warn!("an import cannot look for renamed tables: {}", error.message);
                self.position = None;
            }
            result => result?,
        }
        if self.tables.contains(table) {
            let message = "the source has renamed it or a column; run the import again";
            return Err(Error::new(1412, message));
        }
        Ok(())
    }

    async fn read(&mut self, source: &Source, snapshot: &mut Connection) -> Result<()> {
        let Renames { position: Some(position), tables } = self else { return Ok(()) };
        let end = Mark::read(snapshot).await?;
        while place(&position.file, position.offset) < place(&end.file, end.offset) {
            let connection = inventory::connect(source).await?;
            if tail::read(connection, position, |it, _| tables.extend(renamed(it))).await? {
                break;
            }
        }
        Ok(())
    }
}

fn renamed(relayed: &Relayed) -> Vec<TableName> {
    let Some(Subject::Tables(tables)) = Subject::of_definition(relayed) else { return Vec::new() };
    let is_verb = |words: &[String]| match &*words[0].to_uppercase() {
        "RENAME" | "CHANGE" => true,
        "EXCHANGE" => words[1].eq_ignore_ascii_case("PARTITION"),
        _ => false,
    };
    let query = Query::from_event(&relayed.events[0], false);
    let renames = query.is_ok_and(|(query, _)| subject::names(&query).windows(2).any(is_verb));
    if renames { tables.names } else { Vec::new() }
}
