//! What an import has done so far, so that another run can resume it.
//!
//! The finished tables are all as of the replica's position.

use super::state::{self, BUCKET};
use crate::{GtidSet, database_error};
use handle::db::{Database, Range};
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_types::Result;
use std::collections::BTreeSet;

const KEY: &str = "import";
const ENTRIES: &str = "import/";

#[derive(Default, Serialize, Deserialize)]
pub struct Import {
    /// The host, the port and the server id of its source.
    pub source: (String, u16, String),
    /// Those that it has created.
    pub databases: BTreeSet<String>,
    pub is_complete: bool,
    /// The kinds and the names of the stored programs that it may have created.
    #[serde(default)]
    pub programs: BTreeSet<(String, TableName)>,
    /// The GTIDs of its snapshot, once it may have set the replica's position.
    #[serde(default)]
    pub gtids: Option<GtidSet>,
}

/// A table or a view that the import may have created.
#[derive(Serialize, Deserialize)]
pub struct Entry {
    pub name: TableName,
    /// How many rows were copied, once all have been.
    pub rows: Option<u64>,
}

impl Import {
    pub async fn read(db: &Database) -> Result<Option<Import>> {
        state::read(db, KEY).await
    }

    pub async fn write(&self, db: &Database) -> Result<()> {
        state::write(db, KEY, self).await
    }
}

impl Entry {
    pub async fn all(db: &Database) -> Result<Vec<Entry>> {
        let rows = db.range(&BUCKET, &Range::prefix(ENTRIES)).await.map_err(database_error)?;
        rows.iter().map(|(_, row)| crate::decode(row)).collect()
    }

    pub async fn write(db: &Database, name: &TableName, rows: Option<u64>) -> Result<()> {
        state::write(db, &key(name), &Entry { name: name.clone(), rows }).await
    }

    pub async fn delete(db: &Database, name: &TableName) -> Result<()> {
        db.delete(&BUCKET, key(name)).await.map_err(database_error)
    }
}

pub async fn forget(db: &Database) -> Result<()> {
    db.delete_range(&BUCKET, &Range::prefix(ENTRIES)).await.map_err(database_error)?;
    db.delete(&BUCKET, KEY).await.map_err(database_error)
}

fn key(TableName { database, name }: &TableName) -> String {
    format!("{ENTRIES}{database}\0{name}")
}
