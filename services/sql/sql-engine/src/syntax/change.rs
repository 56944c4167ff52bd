//! The changes that CREATE TABLE and ALTER TABLE can make to a table, and the parser of the
//! constraints that may be written with a column as well as on their own.

use super::column::{CollationSpec, ColumnSpec, DefaultSpec};
use super::cursor::{Cursor, Name};
use super::table::partition::PartitionChange;
use sql_query::schema::{ReferentialAction, TextParser};
use sql_query::syntax::Token;
use sql_types::{Error, Result};

/// One clause of ALTER TABLE, or one element or option of CREATE TABLE.
pub enum Change {
    AddColumn(ColumnSpec, Option<ColumnPosition>),
    /// MODIFY or CHANGE, with the old name.
    ReplaceColumn(String, ColumnSpec, Option<ColumnPosition>),
    RenameColumn(String, String),
    SetDefault(String, Option<DefaultSpec>),
    SetColumnInvisible(String, bool),
    DropColumn(String),
    AddIndex(IndexSpec),
    RenameIndex(String, String),
    SetIndexInvisible(String, bool),
    DropIndex(String),
    AddForeignKey(ForeignKeySpec),
    DropForeignKey(String),
    AddCheck {
        name: Option<String>,
        expression: Vec<u8>,
        enforced: bool,
    },
    SetEnforced(String, bool),
    DropCheck(String),
    /// Drops the key or check of this name, whichever it is.
    DropConstraint(String),
    Rename(Name),
    /// The default for new columns.
    Collation(CollationSpec),
    /// CONVERT TO CHARACTER SET, which changes the columns too.
    Convert(CollationSpec),
    Comment(String),
    AutoIncrement(u64),
    /// Every engine is InnoDB here.
    Engine(String),
    /// An option about InnoDB's files, which is kept only to be shown again.
    StorageOption(&'static str, String),
    /// ALGORITHM, LOCK or FORCE.
    Requires(Requirement),
    Partitions(PartitionChange),
}

impl Change {
    /// Whether it drops or replaces the definition of a column.
    pub fn discards(&self, column: &str) -> bool {
        matches!(self, Change::DropColumn(name) | Change::ReplaceColumn(name, ..) if sql_query::schema::same_name(name, column))
    }

    /// The column that gets a default, and that default.
    pub fn new_default(&self) -> Option<(&str, &DefaultSpec)> {
        match self {
            Change::AddColumn(spec, _) | Change::ReplaceColumn(_, spec, _) => {
                Some((&spec.name, spec.default.as_ref()?))
            }
            Change::SetDefault(name, default) => Some((name, default.as_ref()?)),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    Instant,
    /// It binds only a MySQL replica.
    Copy,
    NoLock,
    /// LOCK=SHARED or LOCK=EXCLUSIVE.
    Lock,
    /// FORCE.
    Rebuild,
}

pub enum ColumnPosition {
    First,
    After(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IndexKind {
    Primary,
    Unique,
    Plain,
    FullText(TextParser),
    Spatial,
}

pub struct IndexSpec {
    pub name: Option<String>,
    pub kind: IndexKind,
    pub parts: Vec<PartSpec>,
    pub invisible: bool,
    pub comment: String,
}

pub struct PartSpec {
    pub source: PartSource,
    pub descending: bool,
}

pub enum PartSource {
    /// A column, with the length of its indexed prefix.
    Column(String, Option<u64>),
    Expression(Vec<u8>),
}

pub struct ForeignKeySpec {
    pub name: Option<String>,
    pub index_name: Option<String>,
    pub columns: Vec<String>,
    pub parent: Name,
    pub parent_columns: Vec<String>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
}

impl IndexSpec {
    /// An unnamed index on one column.
    pub fn on(column: &str, kind: IndexKind) -> IndexSpec {
        let source = PartSource::Column(column.to_owned(), None);
        let parts = vec![PartSpec { source, descending: false }];
        IndexSpec { name: None, kind, parts, invisible: false, comment: String::new() }
    }
}

/// Reads `CONSTRAINT [name]`, if it comes next.
pub(crate) fn constraint_name(cursor: &mut Cursor) -> Result<Option<String>> {
    if cursor.take("CONSTRAINT") { optional_name(cursor) } else { Ok(None) }
}

/// Reads what follows CHECK.
pub(crate) fn check(cursor: &mut Cursor, name: Option<String>) -> Result<Change> {
    let expression = cursor.parenthesized()?;
    let enforced = cursor.take_any(&["ENFORCED", "NOT ENFORCED"]) != Some("NOT ENFORCED");
    Ok(Change::AddCheck { name, expression, enforced })
}

/// Reads the REFERENCES clause of a foreign key.
pub(crate) fn references(
    cursor: &mut Cursor,
    name: Option<String>,
    index_name: Option<String>,
    columns: Vec<String>,
) -> Result<ForeignKeySpec> {
    cursor.expect("REFERENCES")?;
    let parent = cursor.name()?;
    let listed = cursor.peek() == &Token::LParen;
    let parent_columns = if listed { cursor.group(Cursor::identifier)? } else { Vec::new() };
    cursor.take_any(&["MATCH FULL", "MATCH PARTIAL", "MATCH SIMPLE"]);
    let (mut on_delete, mut on_update) = (ReferentialAction::NoAction, ReferentialAction::NoAction);
    while let Some(event) = cursor.take_any(&["ON DELETE", "ON UPDATE"]) {
        let actions = ["RESTRICT", "CASCADE", "SET NULL", "NO ACTION", "SET DEFAULT"];
        let action = match cursor.expect_any(&actions)? {
            "RESTRICT" => ReferentialAction::Restrict,
            "CASCADE" => ReferentialAction::Cascade,
            "SET NULL" => ReferentialAction::SetNull,
            "NO ACTION" => ReferentialAction::NoAction,
            other => return Err(Error::unsupported(format!("{event} {other}"))),
        };
        *(if event == "ON DELETE" { &mut on_delete } else { &mut on_update }) = action;
    }
    Ok(ForeignKeySpec { name, index_name, columns, parent, parent_columns, on_delete, on_update })
}

pub(crate) fn optional_name(cursor: &mut Cursor) -> Result<Option<String>> {
    cursor.sees_identifier().then(|| cursor.identifier()).transpose()
}
