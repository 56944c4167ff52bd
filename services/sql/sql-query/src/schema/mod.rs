//! The definitions of tables and views, as the catalog stores them.
//!
//! Columns and indexes have ids that are never reused, and stored rows name their columns by id.
//! So adding, dropping, renaming or moving a column changes only the definition. Expressions
//! (defaults, generated columns, checks, views) are kept as SQL text that names columns.

pub(crate) mod distribution;
pub(crate) mod partitioning;
mod statistics;

use serde::{Deserialize, Serialize};
use sql_types::{Error, Type, Value};

use partitioning::Partitioning;
pub use statistics::Statistics;

/// Identifies the stored data of a table. TRUNCATE and a rebuild give the table a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TableId(pub u64);

/// Identifies a column within its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ColumnId(pub u32);

/// Identifies an index within its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IndexId(pub u32);

impl IndexId {
    /// The primary key, under which the rows themselves are stored. A table without an index of
    /// this id stores its rows under hidden row ids.
    pub const PRIMARY: IndexId = IndexId(0);
}

/// The name of a table or view. Both parts are case-sensitive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TableName {
    /// The database that contains the table.
    pub database: String,
    /// The name within the database.
    pub name: String,
}

/// The definition of a table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Table {
    /// The id of its data.
    pub id: TableId,
    /// Its name.
    pub name: TableName,
    /// Where its rows are. The catalog has only stored tables.
    #[serde(skip)]
    pub kind: TableKind,
    /// The columns in the order of `SELECT *`. A row is a `Vec<Value>` in this order.
    pub columns: Vec<Column>,
    /// The indexes, the primary key among them. Unique keys are checked in this order.
    pub indexes: Vec<Index>,
    /// The foreign keys in which this table is the child.
    pub foreign_keys: Vec<ForeignKey>,
    /// The CHECK constraints.
    pub checks: Vec<Check>,
    /// Whether the table belongs to one session. Its changes are not reported for the binlog.
    pub temporary: bool,
    /// The name of the default collation of new columns.
    pub collation: String,
    /// The COMMENT option.
    pub comment: String,
    /// The id that the next new column gets.
    pub next_column_id: u32,
    /// The id that the next new secondary index gets; at least 1.
    pub next_index_id: u32,
    /// The PARTITION BY clause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitioning: Option<Partitioning>,
}

/// Where the rows of a table are. See [`crate::topics`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TableKind {
    /// In the store.
    #[default]
    Stored,
    /// In a topic.
    Topic {
        /// The id of the schema whose fields are columns.
        schema: Option<u32>,
    },
    /// In the store, and they are the offsets of consumer groups.
    Offsets,
}

/// The definition of a column.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Column {
    /// Its id.
    pub id: ColumnId,
    /// Its name, which is compared without regard to case.
    pub name: String,
    /// Its type, which also says whether it accepts NULL.
    pub ty: Type,
    /// The DEFAULT clause. Without one, a nullable column defaults to NULL.
    pub default: Option<ColumnDefault>,
    /// The value in rows that were stored before the column was added.
    pub absent_value: Value,
    /// Whether the column has ON UPDATE CURRENT_TIMESTAMP.
    pub on_update_now: bool,
    /// How the column gets ids, if it is AUTO_INCREMENT.
    pub auto_increment: Option<AutoIncrement>,
    /// The expression of a generated column.
    pub generated: Option<Generated>,
    /// Whether `SELECT *` and an INSERT without a column list leave it out.
    pub invisible: bool,
    /// The COMMENT option.
    pub comment: String,
}

/// The DEFAULT clause of a column.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ColumnDefault {
    /// A constant that has been converted to the column's type.
    Value(Value),
    /// CURRENT_TIMESTAMP, with the column's precision.
    Now,
    /// The SQL text of an expression.
    Expression(String),
}

/// Where the ids of an AUTO_INCREMENT column come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutoIncrement {
    /// 1, 2, 3 from the counter `layout::auto_increment_counter`.
    Sequential,
    /// Snowflake ids from `Session::snowflake_id`.
    Snowflake,
}

/// How a generated column is computed.
///
/// A stored column is computed when its row is written. A virtual column is computed when its row
/// is read, so adding one needs no backfill.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Generated {
    /// The SQL text of the expression.
    pub expression: String,
    /// Whether the column is STORED rather than VIRTUAL.
    pub stored: bool,
}

/// The definition of an index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Index {
    /// Its id.
    pub id: IndexId,
    /// Its name; `PRIMARY` for the primary key.
    pub name: String,
    /// The indexed columns. An index on an expression uses an invisible virtual column.
    pub parts: Vec<IndexPart>,
    /// Whether two rows may not have equal values, none of them NULL, in all parts.
    pub unique: bool,
    /// How far its online build or removal has come.
    pub state: IndexState,
    /// The [revision](crate::revision) of the evaluator that has computed all its entries. It is 0
    /// if an earlier release may have written some.
    #[serde(default)]
    pub revision: u32,
    /// Whether the planner ignores it.
    pub invisible: bool,
    /// The COMMENT option.
    pub comment: String,
    /// For a FULLTEXT index, how it splits text. Such an index serves only MATCH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fulltext: Option<TextParser>,
}

/// How a FULLTEXT index splits text into tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TextParser {
    /// Into runs of letters and digits.
    Words,
    /// Into pairs of characters: WITH PARSER ngram.
    Ngram,
}

/// One column of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexPart {
    /// The column.
    pub column: ColumnId,
    /// How many leading characters (bytes of a binary string) are indexed, if not all.
    pub prefix: Option<u32>,
    /// Whether the part is sorted in descending order.
    pub descending: bool,
}

/// The states of an online schema change, as in Google's F1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexState {
    /// Writes remove entries but add none.
    DeleteOnly,
    /// Writes maintain the index and enforce its uniqueness, but reads do not use it.
    WriteOnly,
    /// The index is complete.
    Public,
}

/// A foreign key. Both tables need a public index that begins with the key's columns.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForeignKey {
    /// The name of the constraint.
    pub name: String,
    /// The columns of the child table.
    pub columns: Vec<ColumnId>,
    /// The parent, which need not exist while `foreign_key_checks` is off.
    pub parent: TableName,
    /// The names of the parent's columns.
    pub parent_columns: Vec<String>,
    /// What happens to children when their parent is deleted.
    pub on_delete: ReferentialAction,
    /// What happens to children when their parent's key changes.
    pub on_update: ReferentialAction,
}

impl ForeignKey {
    /// Whether a change of the parent can change or delete children.
    pub fn changes_rows(&self) -> bool {
        let acts = |it| matches!(it, ReferentialAction::Cascade | ReferentialAction::SetNull);
        acts(self.on_delete) || acts(self.on_update)
    }
}

/// What happens to the children of a row that is deleted or whose key changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferentialAction {
    /// The statement fails. This is the default, which SHOW CREATE TABLE does not print.
    NoAction,
    /// The statement fails.
    Restrict,
    /// The children are deleted or changed too.
    Cascade,
    /// The children's columns become NULL.
    SetNull,
}

/// A CHECK constraint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Check {
    /// The name of the constraint.
    pub name: String,
    /// The SQL text of the condition.
    pub expression: String,
    /// Whether writes are checked.
    pub enforced: bool,
}

/// The users who have written a view or a stored program, or have chosen whom it runs as. The
/// cluster's administrators are left out, because they lack no right. Each is a name, a space and the
/// number of that user's creation, so that a later user of the same name does not count.
pub type Authors = std::collections::BTreeSet<String>;

/// The definition of a view.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct View {
    /// Its name.
    pub name: TableName,
    /// The SQL text of its query.
    pub query: String,
    /// The database of the tables that the query names without one.
    pub default_database: Option<String>,
    /// The names of its columns.
    pub columns: Vec<String>,
    /// The user with whose privileges it uses its tables. Without one, they are its invoker's.
    #[serde(default)]
    pub definer: Option<String>,
    /// The users whose rights outside SQL limit those that a definer lends to its functions.
    #[serde(default, skip_serializing_if = "Authors::is_empty")]
    pub authors: Authors,
    /// ALGORITHM=TEMPTABLE, which makes it read-only.
    #[serde(default)]
    pub materialized: bool,
    /// WITH CASCADED CHECK OPTION.
    #[serde(default)]
    pub checks_writes: bool,
    /// The collation of its literals. Earlier releases stored none.
    #[serde(default)]
    pub collation: Option<sql_types::Collation>,
    /// Whether the query names each column that it means. Earlier releases stored it as written.
    #[serde(default)]
    pub expanded: bool,
}

impl Table {
    /// Returns the position of the column with this name.
    pub fn column_named(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| same_name(&column.name, name))
    }

    /// Returns the position of a column that an index or a foreign key of this table names.
    pub fn position(&self, id: ColumnId) -> usize {
        let position = self.columns.iter().position(|column| column.id == id);
        position.unwrap_or_else(|| panic!("table {} has no column {id:?}", self.name.name))
    }

    /// Returns the primary key, unless the rows have hidden ids.
    pub fn primary_key(&self) -> Option<&Index> {
        self.indexes.iter().find(|index| index.id == IndexId::PRIMARY)
    }
}

impl View {
    /// Returns the error to report when the view's query cannot be planned.
    pub fn failure(&self, error: Error) -> Error {
        if matches!(error.code, 1049 | 1054 | 1142 | 1146 | 1305 | 1370) {
            self.invalid()
        } else {
            error
        }
    }

    pub(crate) fn invalid(&self) -> Error {
        let TableName { database, name } = &self.name;
        let message = format!(
            "View '{database}.{name}' references invalid table(s) or column(s) or function(s) or \
             definer/invoker of view lack rights to use them"
        );
        Error::new(1356, message)
    }
}

impl Column {
    /// Returns whether the column is computed when it is read, and not stored.
    pub fn is_virtual(&self) -> bool {
        self.generated.as_ref().is_some_and(|generated| !generated.stored)
    }
}

/// Compares the names of columns, indexes or aliases, in which case does not matter.
pub fn same_name(a: &str, b: &str) -> bool {
    if a.is_ascii() && b.is_ascii() {
        return a.eq_ignore_ascii_case(b);
    }
    a.to_lowercase() == b.to_lowercase()
}

pub(crate) const TABLE_PREFIX_BYTES: usize = 9;

pub(crate) const INDEX_PREFIX_BYTES: usize = 13;

pub(crate) fn index_prefix(table: TableId, index: IndexId) -> [u8; INDEX_PREFIX_BYTES] {
    let mut prefix = [b't'; INDEX_PREFIX_BYTES];
    prefix[1..TABLE_PREFIX_BYTES].copy_from_slice(&table.0.to_be_bytes());
    prefix[TABLE_PREFIX_BYTES..].copy_from_slice(&index.0.to_be_bytes());
    prefix
}
