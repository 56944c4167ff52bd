//! The catalog's keys and values in the store.
//!
//! | key | value |
//! | --- | --- |
//! | `cg` | the generation, which is also the lock that serialises edits |
//! | `cl` generation | the entries that this edit changed; the last [`LOG_LENGTH`] are kept |
//! | `ce` kind name | one entry |
//! | `cp` table id | how far an index build or a rebuild has come |
//! | `cs` node, table id | marks data that no entry names: a temporary table, or a copy under way |
//! | `cv` event id | the last run of an event |
//! | `cw` table name | marks a table that a session may hold with `LOCK TABLES … WRITE` |
//!
//! Numbers in keys are big-endian. A value is a format byte followed by JSON.
//!
//! The entry of a table has format 2 during its [`Rebuild`], and format 3 if the table has partitions
//! or a FULLTEXT index. That of a stored program has format 4, and one with a spatial type format 5.
//! A node refuses a format that it does not know, so it writes no table that it would misread.

use super::programs::{ProgramKey, StoredProgram};
use crate::access::Definer;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sql_query::schema::{ColumnId, IndexId, Statistics, Table, TableId, TableName, View};
use sql_types::{Collation, Error, Result, Type, Value};
use std::collections::BTreeSet;
use std::sync::Arc;

const FORMAT: u8 = 1;
const REBUILD_FORMAT: u8 = 2;
const PROGRAM_FORMAT: u8 = 4;
const SEARCH_FORMAT: u8 = 3;
const SPATIAL_FORMAT: u8 = 5;
/// How many generations the log of changes keeps.
pub const LOG_LENGTH: u64 = 256;
pub(crate) const GENERATION: Bytes = Bytes::from_static(b"cg");
/// The prefix of the entries' keys.
pub const ENTRIES: &[u8] = b"ce";

/// A table's definition with what only DDL and SHOW need.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct StoredTable {
    #[serde(with = "shared")]
    pub table: Arc<Table>,
    /// The first generation at which all its rows and public indexes were in place. An older
    /// snapshot cannot be read with this definition.
    pub complete_since: u64,
    /// What [`Self::complete_since`] was before its last new indexes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_indexes: Option<LateIndexes>,
    pub created_micros: i64,
    /// The columns that were declared with a character set or a collation.
    pub explicit_collations: Vec<ColumnId>,
    /// The indexes that were made for foreign keys. They give way to declared ones.
    pub implicit_indexes: Vec<IndexId>,
    /// Options such as ROW_FORMAT, which have no effect.
    pub options: Vec<(String, String)>,
    /// Set while indexes are built. The definition does not change until they are done.
    pub build: Option<Build>,
    /// What the last sample of its rows has shown.
    #[serde(default)]
    pub statistics: Option<Statistics>,
    /// The id that the table had then. An earlier release leaves it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sampled_id: Option<TableId>,
    /// The histograms that users have asked for. The planner does not read them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub histograms: Vec<Histogram>,
    /// Whether it was declared with an engine such as MyISAM, or has one on a replication source.
    #[serde(default)]
    pub has_other_engine: bool,
    /// Set while its rows are repeated in the binlog. The definition does not change meanwhile.
    #[serde(default)]
    pub repeats_rows: bool,
    /// The new columns whose values the repeated rows bring, and whose defaults follow them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unlogged_defaults: Vec<ColumnId>,
    /// The names, in lower case, that columns have lost since changefeeds last got all its rows.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_columns: BTreeSet<String>,
    /// Set while it is rebuilt. The definition does not change until that is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<Box<Rebuild>>,
    /// The id of the last rebuild that has succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_rebuild: Option<TableId>,
}

/// The indexes that were built when a table's rows were already in place.
#[derive(Clone, Serialize, Deserialize)]
pub struct LateIndexes {
    /// The first generation at which the rows and all other indexes were in place.
    rows_since: u64,
    /// Each with the generation that made it public, in that order.
    indexes: Vec<(IndexId, u64)>,
}

/// What `ANALYZE TABLE … UPDATE HISTOGRAM` has made of one column.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Histogram {
    pub column: ColumnId,
    /// The column's type then. As in MySQL, the histogram does not outlive it.
    pub ty: String,
    pub buckets: u64,
    /// Whether it is made again with each sample.
    pub is_automatic: bool,
    pub json: String,
}

/// An ALTER TABLE that copies or checks all rows while they are written.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Rebuild {
    /// Names its change log and its progress. It is the id of the copy too, if there is one.
    pub id: TableId,
    pub rows: RowWork,
    pub alteration: Alteration,
    /// Whether a replica may compute stored generated columns again.
    pub checks_generated: bool,
    pub statement: StoredStatement,
    /// Set when it has failed. Its data is removed once no transaction can write to its log.
    pub has_failed: bool,
}

/// What a rebuild does with each row.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RowWork {
    /// It checks the row, which stays where it is.
    Check,
    /// It also copies the row as it is.
    Copy,
    /// It makes a row of the new definition, and computes its generated columns again.
    Convert,
}

/// What an ALTER TABLE makes of a table.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Alteration {
    /// The new definition, still under the old name.
    pub new: StoredTable,
    pub name: TableName,
    /// The AUTO_INCREMENT option.
    pub next_id: Option<u64>,
    /// Whether the foreign keys of other tables may have to follow new names.
    pub may_rename: bool,
    /// The parents of its new foreign keys.
    pub parents: BTreeSet<TableName>,
    /// The partitions of the old definition whose rows are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub emptied_partitions: Vec<String>,
}

/// A statement, with the settings of its session that its result and its binlog event depend on.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct StoredStatement {
    pub text: Vec<u8>,
    pub database: Option<String>,
    pub is_replicated: bool,
    pub logs_changes: bool,
    pub foreign_key_checks: bool,
    pub mode: u64,
    pub time_zone: String,
    pub collation: Collation,
    pub now_micros: i64,
}

/// The statement whose indexes are being built.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Build {
    pub statement: String,
    pub database: Option<String>,
    /// Where it was replicated from. Without this, it would be sent back after a switchover.
    pub origin: Option<Vec<u8>>,
    /// Whether its session had `sql_log_bin` off.
    #[serde(default)]
    pub is_unlogged: bool,
    /// The `sql_mode` under which the statement was read.
    #[serde(default)]
    pub mode: Option<u64>,
}

/// A view with what only DDL and SHOW need.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct StoredView {
    #[serde(with = "shared")]
    pub view: Arc<View>,
    pub definer: String,
    /// The host that DEFINER has named. It is only shown; no account need have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definer_host: Option<String>,
    pub created_micros: i64,
}

/// The last run of an event. Times are seconds since the Unix epoch.
#[derive(Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct LastRun {
    /// The time in its schedule.
    pub due: i64,
    pub started: i64,
}

/// What names an entry.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub enum Key {
    Database(String),
    Object(TableName),
    Global(String),
    Program(ProgramKey),
}

/// What an entry holds.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub enum Record {
    Database { name: String, collation: String },
    Table(StoredTable),
    View(StoredView),
    Program(StoredProgram),
    Global { name: String, value: Value },
}

impl StoredTable {
    /// Notes that the build of some indexes has ended at a generation.
    pub fn complete_indexes(&mut self, built: impl Iterator<Item = IndexId>, generation: u64) {
        let first = || LateIndexes { rows_since: self.complete_since, indexes: Vec::new() };
        let mut late = self.current_late_indexes().cloned().unwrap_or_else(first);
        late.indexes.retain(|(id, _)| self.table.indexes.iter().any(|index| index.id == *id));
        late.indexes.extend(built.map(|id| (id, generation)));
        (self.late_indexes, self.complete_since) = (Some(late), generation);
    }

    /// The indexes that a snapshot of a generation lacks, or `None` if it lacks the rows too.
    pub(crate) fn indexes_newer_than(&self, generation: u64) -> Option<Vec<IndexId>> {
        if self.complete_since <= generation {
            return Some(Vec::new());
        }
        let late = self.current_late_indexes().filter(|it| it.rows_since <= generation)?;
        Some(late.indexes.iter().filter(|it| it.1 > generation).map(|it| it.0).collect())
    }

    /// Any other change of `complete_since` outdates them.
    fn current_late_indexes(&self) -> Option<&LateIndexes> {
        let is_current = |(_, since): &(IndexId, u64)| *since == self.complete_since;
        self.late_indexes.as_ref().filter(|it| it.indexes.last().is_some_and(is_current))
    }

    /// The histograms whose columns still exist as they were, each with its column's position.
    pub fn current_histograms(&self) -> impl Iterator<Item = (usize, &Histogram)> {
        self.histograms.iter().filter_map(|histogram| {
            let position = self.table.columns.iter().position(|it| it.id == histogram.column)?;
            (self.table.columns[position].ty.sql() == histogram.ty).then_some((position, histogram))
        })
    }

    /// Whether it has partitions or a FULLTEXT index, or gets them by its rebuild.
    pub fn has_search_format(&self) -> bool {
        self.table.partitioning.is_some()
            || self.table.indexes.iter().any(|index| index.fulltext.is_some())
            || self.rebuild.as_ref().is_some_and(|it| it.alteration.new.has_search_format())
    }

    /// Whether it has a spatial column, or gets one by its rebuild.
    pub(crate) fn has_spatial_format(&self) -> bool {
        self.table.columns.iter().any(|column| column.ty.is_spatial())
            || self.rebuild.as_ref().is_some_and(|it| it.alteration.new.has_spatial_format())
    }
}

impl StoredProgram {
    /// Whether a parameter or its result has a spatial type.
    pub(crate) fn has_spatial_format(&self) -> bool {
        self.routine().is_some_and(|it| {
            it.parameters.iter().map(|(_, _, ty)| ty).chain(&it.returns).any(Type::is_spatial)
        })
    }
}

impl StoredView {
    /// Its DEFINER, given the account that it belongs to.
    pub fn shown_definer(&self, account: Definer) -> Definer {
        Definer { host: self.definer_host.clone().unwrap_or(account.host), user: account.user }
    }

    /// The word after SQL SECURITY.
    pub fn security(&self) -> &'static str {
        if self.view.definer.is_some() { "DEFINER" } else { "INVOKER" }
    }
}

impl Key {
    /// The key as it is stored.
    pub fn bytes(&self) -> Bytes {
        let name = match self {
            Key::Database(name) => format!("d{name}"),
            Key::Object(name) => format!("o{}\0{}", name.database, name.name),
            Key::Global(name) => format!("v{name}"),
            Key::Program(it) => format!("p{}\0{}\0{}", it.database, it.kind.name(), it.name),
        };
        [ENTRIES, name.as_bytes()].concat().into()
    }
}

impl Record {
    pub(crate) fn has_spatial_format(&self) -> bool {
        match self {
            Record::Table(stored) => stored.has_spatial_format(),
            Record::Program(program) => program.has_spatial_format(),
            _ => false,
        }
    }

    /// The stored form.
    pub fn encode(&self) -> Bytes {
        if self.has_spatial_format() {
            return encode_as(SPATIAL_FORMAT, self);
        }
        if let Record::Program(_) = self {
            return encode_as(PROGRAM_FORMAT, self);
        }
        if matches!(self, Record::Table(stored) if stored.has_search_format()) {
            return encode_as(SEARCH_FORMAT, self);
        }
        let is_rebuilt = matches!(self, Record::Table(stored) if stored.rebuild.is_some());
        encode_as(if is_rebuilt { REBUILD_FORMAT } else { FORMAT }, self)
    }

    /// The key under which it is stored.
    pub fn key(&self) -> Key {
        match self {
            Record::Database { name, .. } => Key::Database(name.clone()),
            Record::Table(stored) => Key::Object(stored.table.name.clone()),
            Record::View(stored) => Key::Object(stored.view.name.clone()),
            Record::Program(program) => Key::Program(program.key()),
            Record::Global { name, .. } => Key::Global(name.clone()),
        }
    }
}

pub(crate) fn log_key(generation: u64) -> Bytes {
    [b"cl", &generation.to_be_bytes()[..]].concat().into()
}

/// Where the progress of the work on a table is stored.
pub fn progress_key(table: TableId) -> Bytes {
    [b"cp", &table.0.to_be_bytes()[..]].concat().into()
}

/// Where an event's last run is stored.
pub fn last_run_key(event: u64) -> Bytes {
    [b"cv", &event.to_be_bytes()[..]].concat().into()
}

pub(crate) fn scratch_prefix(node: u64) -> Vec<u8> {
    [b"cs", &node.to_be_bytes()[..]].concat()
}

pub(crate) fn scratch_key(node: u64, table: TableId) -> Bytes {
    [&scratch_prefix(node)[..], &table.0.to_be_bytes()].concat().into()
}

/// The stored form.
pub fn encode(value: &impl Serialize) -> Bytes {
    encode_as(FORMAT, value)
}

fn encode_as(format: u8, value: &impl Serialize) -> Bytes {
    let mut bytes = vec![format];
    serde_json::to_writer(&mut bytes, value).expect("the catalog has no maps with other keys");
    bytes.into()
}

/// Reads what [`encode`] has written.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    match bytes {
        [FORMAT..=SPATIAL_FORMAT, json @ ..] => serde_json::from_slice(json)
            .map_err(|error| Error::internal(format!("the SQL catalog is damaged: {error}"))),
        _ => Err(Error::internal(format!(
            "the SQL catalog has format {:?}, and this node reads up to {SPATIAL_FORMAT}: upgrade it",
            bytes.first()
        ))),
    }
}

/// Whether bytes contain the entry of a table whose indexes are being built, or whose rows are being
/// repeated. No text of a user can look like these fields, because JSON escapes its quotes.
pub fn is_unfinished(bytes: &[u8]) -> bool {
    let has = |field: &str| bytes.windows(field.len()).any(|it| it == field.as_bytes());
    has(r#","build":{"#) || has(r#","repeats_rows":true"#)
}

/// The generation that a value of [`GENERATION`] holds.
pub(crate) fn generation(value: Option<Bytes>) -> Result<u64> {
    value.map_or(Ok(0), |bytes| decode(&bytes))
}

mod shared {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::sync::Arc;

    pub(crate) fn serialize<T: Serialize, S: Serializer>(
        it: &Arc<T>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        T::serialize(it, to)
    }

    pub(crate) fn deserialize<'a, T: Deserialize<'a>, D: Deserializer<'a>>(
        from: D,
    ) -> Result<Arc<T>, D::Error> {
        T::deserialize(from).map(Arc::new)
    }
}
