//! CREATE TABLE, ALTER TABLE and CREATE INDEX. Each is read as a list of changes to a table.

pub mod partition;
mod storage;

use super::change::{
    Change, ColumnPosition, IndexKind, IndexSpec, PartSource, PartSpec, Requirement, check,
    constraint_name, optional_name, references,
};
use super::column::CollationSpec;
use super::column_definition;
use super::cursor::{Cursor, Name};
use sql_query::OnDuplicate;
use sql_query::schema::TextParser;
use sql_query::syntax::Token;
use sql_types::{Error, Result, SqlMode};

pub struct CreateTable {
    pub name: Name,
    pub temporary: bool,
    pub if_not_exists: bool,
    pub like: Option<Name>,
    pub changes: Vec<Change>,
    /// The text of the query that fills the table.
    pub query: Option<(Vec<u8>, OnDuplicate)>,
}

/// Reads what follows CREATE [TEMPORARY] TABLE.
pub(crate) fn create(cursor: &mut Cursor, mode: SqlMode, temporary: bool) -> Result<CreateTable> {
    let if_not_exists = cursor.take("IF NOT EXISTS");
    let name = cursor.name()?;
    let mut table = CreateTable {
        name,
        temporary,
        if_not_exists,
        like: None,
        changes: Vec::new(),
        query: None,
    };
    let mut inside = cursor.clone();
    let opened = inside.take_token(&Token::LParen);
    if inside.take("LIKE") {
        table.like = Some(inside.name()?);
        if opened {
            inside.expect_token(&Token::RParen)?;
        }
        *cursor = inside;
        return Ok(table);
    }
    if opened && !sees_query(&inside) {
        cursor.group(|cursor| element(cursor, mode, false, &mut table.changes))?;
    }
    while options(cursor, &mut table.changes)? && cursor.take_token(&Token::Comma) {}
    if cursor.sees("PARTITION BY") {
        table.changes.extend(partition::ending(cursor)?.map(Change::Partitions));
    }
    let on_duplicate = match cursor.take_any(&["IGNORE", "REPLACE"]) {
        Some("IGNORE") => OnDuplicate::Ignore,
        Some(_) => OnDuplicate::Replace,
        None => OnDuplicate::Fail,
    };
    if cursor.take("AS") || sees_query(cursor) {
        let query = cursor.rest();
        table.query = Some((cursor.checked_query(query)?, on_duplicate));
    }
    Ok(table)
}

/// Reads the clauses of ALTER TABLE.
pub(crate) fn alter(cursor: &mut Cursor, mode: SqlMode) -> Result<Vec<Change>> {
    let mut changes = Vec::new();
    let mut ahead = cursor.clone();
    while requirement(&mut ahead, &mut changes)? && ahead.take_token(&Token::Comma) {}
    if let Some(change) = partition::command(&mut ahead)? {
        *cursor = ahead;
        changes.push(Change::Partitions(change));
        return Ok(changes);
    }
    changes.clear();
    if !(cursor.is_done() || cursor.sees("PARTITION BY") || cursor.sees("REMOVE PARTITIONING")) {
        cursor.list(|cursor| clause(cursor, mode, &mut changes))?;
    }
    changes.extend(partition::ending(cursor)?.map(Change::Partitions));
    Ok(changes)
}

/// Reads what follows CREATE [UNIQUE] INDEX.
pub(crate) fn create_index(cursor: &mut Cursor, kind: IndexKind) -> Result<(Name, Vec<Change>)> {
    let name = cursor.identifier()?;
    index_type(cursor)?;
    cursor.expect("ON")?;
    let table = cursor.name()?;
    let mut changes = vec![Change::AddIndex(index_body(cursor, Some(name), kind)?)];
    while requirement(cursor, &mut changes)? {}
    Ok((table, changes))
}

/// Reads what follows DROP INDEX.
pub(crate) fn drop_index(cursor: &mut Cursor) -> Result<(Name, Vec<Change>)> {
    let mut changes = vec![Change::DropIndex(cursor.identifier()?)];
    cursor.expect("ON")?;
    let table = cursor.name()?;
    while requirement(cursor, &mut changes)? {}
    Ok((table, changes))
}

fn sees_query(cursor: &Cursor) -> bool {
    cursor.peek() == &Token::LParen
        || matches!(&*cursor.keyword(), "SELECT" | "WITH" | "TABLE" | "VALUES")
}

/// Reads a column, a key or a check. `placed` allows FIRST and AFTER.
fn element(cursor: &mut Cursor, mode: SqlMode, placed: bool, out: &mut Vec<Change>) -> Result<()> {
    let constraint = constraint_name(cursor)?;
    let kind = match cursor.take_any(&["PRIMARY KEY", "UNIQUE KEY", "UNIQUE INDEX", "UNIQUE"]) {
        Some("PRIMARY KEY") => Some(IndexKind::Primary),
        Some(_) => Some(IndexKind::Unique),
        None if cursor.take_any(&["FULLTEXT KEY", "FULLTEXT INDEX", "FULLTEXT"]).is_some() => {
            Some(IndexKind::FullText(TextParser::Words))
        }
        None if cursor.take_any(&["SPATIAL KEY", "SPATIAL INDEX", "SPATIAL"]).is_some() => {
            Some(IndexKind::Spatial)
        }
        None => cursor.take_any(&["KEY", "INDEX"]).map(|_| IndexKind::Plain),
    };
    if let Some(kind) = kind {
        let name = optional_name(cursor)?.or(constraint);
        index_type(cursor)?;
        out.push(Change::AddIndex(index_body(cursor, name, kind)?));
    } else if cursor.take("FOREIGN KEY") {
        let (index_name, columns) = (optional_name(cursor)?, cursor.group(Cursor::identifier)?);
        out.push(Change::AddForeignKey(references(cursor, constraint, index_name, columns)?));
    } else if cursor.take("CHECK") {
        out.push(check(cursor, constraint)?);
    } else {
        let column = column_definition::parse(cursor, mode, out)?;
        out.push(Change::AddColumn(column, if placed { place(cursor)? } else { None }));
    }
    Ok(())
}

fn index_type(cursor: &mut Cursor) -> Result<bool> {
    let found = cursor.take("USING");
    if found {
        cursor.expect_any(&["BTREE", "HASH"])?;
    }
    Ok(found)
}

fn index_body(cursor: &mut Cursor, name: Option<String>, kind: IndexKind) -> Result<IndexSpec> {
    let parts = cursor.group(part)?;
    let mut index = IndexSpec { name, kind, parts, invisible: false, comment: String::new() };
    loop {
        if cursor.take("COMMENT") {
            index.comment = cursor.string()?;
        } else if let Some(word) = cursor.take_any(&["VISIBLE", "INVISIBLE"]) {
            index.invisible = word == "INVISIBLE";
        } else if cursor.take("KEY_BLOCK_SIZE") {
            cursor.skip_equals().number()?;
        } else if matches!(kind, IndexKind::FullText(_)) && cursor.take("WITH PARSER") {
            let parser = cursor.identifier()?;
            if !parser.eq_ignore_ascii_case("ngram") {
                return Err(Error::new(1128, format!("Function '{parser}' is not defined")));
            }
            index.kind = IndexKind::FullText(TextParser::Ngram);
        } else if !index_type(cursor)? {
            return Ok(index);
        }
    }
}

fn part(cursor: &mut Cursor) -> Result<PartSpec> {
    let source = if cursor.peek() == &Token::LParen {
        PartSource::Expression(cursor.parenthesized()?)
    } else {
        let (column, mut prefix) = (cursor.identifier()?, None);
        if cursor.take_token(&Token::LParen) {
            prefix = Some(cursor.number()?);
            cursor.expect_token(&Token::RParen)?;
        }
        PartSource::Column(column, prefix)
    };
    Ok(PartSpec { source, descending: cursor.take_any(&["ASC", "DESC"]) == Some("DESC") })
}

fn place(cursor: &mut Cursor) -> Result<Option<ColumnPosition>> {
    Ok(match cursor.take_any(&["FIRST", "AFTER"]) {
        Some("FIRST") => Some(ColumnPosition::First),
        Some(_) => Some(ColumnPosition::After(cursor.identifier()?)),
        None => None,
    })
}

const STORAGE_OPTIONS: &[&str] = &[
    "ROW_FORMAT",
    "KEY_BLOCK_SIZE",
    "AVG_ROW_LENGTH",
    "MAX_ROWS",
    "MIN_ROWS",
    "PACK_KEYS",
    "CHECKSUM",
    "DELAY_KEY_WRITE",
    "STATS_AUTO_RECALC",
    "STATS_PERSISTENT",
    "STATS_SAMPLE_PAGES",
];

/// Reads table options that have no commas between them. Returns whether there were any.
fn options(cursor: &mut Cursor, out: &mut Vec<Change>) -> Result<bool> {
    let (before, mut text, mut has_idle) = (out.len(), CollationSpec::default(), false);
    loop {
        let is_default = cursor.take("DEFAULT");
        if text.take(cursor)? {
        } else if is_default {
            return Err(cursor.error());
        } else if cursor.take("ENGINE") {
            out.push(Change::Engine(cursor.skip_equals().word_or_string()?));
        } else if cursor.take("AUTO_INCREMENT") {
            out.push(Change::AutoIncrement(cursor.skip_equals().number()?));
        } else if cursor.take("COMMENT") {
            out.push(Change::Comment(cursor.skip_equals().string()?));
        } else if let Some(option) = cursor.take_any(STORAGE_OPTIONS) {
            let word = cursor.skip_equals().take_any(ROW_FORMATS).map(str::to_owned);
            let value = word.map_or_else(|| cursor.number().map(|n| n.to_string()), Ok)?;
            out.push(Change::StorageOption(option, value));
        } else if cursor.take("COMPRESSION") {
            out.push(Change::StorageOption("COMPRESSION", storage::compression(cursor)?));
        } else if storage::idle_option(cursor)? {
            has_idle = true;
        } else {
            break;
        }
    }
    if text.resolve()?.is_some() {
        out.push(Change::Collation(text));
    }
    Ok(has_idle || out.len() > before)
}

const ROW_FORMATS: &[&str] = &["DEFAULT", "DYNAMIC", "FIXED", "COMPRESSED", "REDUNDANT", "COMPACT"];

fn requirement(cursor: &mut Cursor, out: &mut Vec<Change>) -> Result<bool> {
    let choices: &[&str] = match cursor.take_any(&["ALGORITHM", "LOCK"]) {
        Some("ALGORITHM") => &["DEFAULT", "INSTANT", "INPLACE", "COPY"],
        Some(_) => &["DEFAULT", "NONE", "SHARED", "EXCLUSIVE"],
        None => return Ok(false),
    };
    match cursor.skip_equals().expect_any(choices)? {
        "INSTANT" => out.push(Change::Requires(Requirement::Instant)),
        "COPY" => out.push(Change::Requires(Requirement::Copy)),
        "NONE" => out.push(Change::Requires(Requirement::NoLock)),
        "SHARED" | "EXCLUSIVE" => out.push(Change::Requires(Requirement::Lock)),
        _ => {}
    }
    Ok(true)
}

fn clause(cursor: &mut Cursor, mode: SqlMode, out: &mut Vec<Change>) -> Result<()> {
    if cursor.sees("ORDER BY") {
        return Err(Error::unsupported("ALTER TABLE with ORDER BY"));
    }
    if cursor.take_any(&["ADD COLUMN", "ADD"]).is_some() {
        if cursor.peek() == &Token::LParen {
            return cursor.group(|cursor| element(cursor, mode, false, out)).map(drop);
        }
        return element(cursor, mode, true, out);
    }
    let change = if let Some(verb) = cursor.take_any(&["MODIFY", "CHANGE"]) {
        cursor.take("COLUMN");
        let old =
            if verb == "CHANGE" { cursor.identifier()? } else { cursor.clone().identifier()? };
        Change::ReplaceColumn(old, column_definition::parse(cursor, mode, out)?, place(cursor)?)
    } else if cursor.take("DROP") {
        drop_clause(cursor)?
    } else if cursor.take("RENAME") {
        rename_clause(cursor)?
    } else if cursor.take("ALTER") {
        alter_clause(cursor)?
    } else if cursor.take("CONVERT TO") {
        let mut text = CollationSpec::default();
        while text.take(cursor)? {}
        Change::Convert(text)
    } else if cursor.take("FORCE") {
        Change::Requires(Requirement::Rebuild)
    } else {
        let idle = ["DISABLE KEYS", "ENABLE KEYS", "WITH VALIDATION"];
        let known =
            cursor.take_any(&idle).is_some() || requirement(cursor, out)? || options(cursor, out)?;
        return if known { Ok(()) } else { Err(cursor.error()) };
    };
    out.push(change);
    Ok(())
}

fn drop_clause(cursor: &mut Cursor) -> Result<Change> {
    let kinds = ["PRIMARY KEY", "INDEX", "KEY", "FOREIGN KEY", "CHECK", "CONSTRAINT", "COLUMN"];
    Ok(match cursor.take_any(&kinds) {
        Some("PRIMARY KEY") => Change::DropIndex("PRIMARY".into()),
        Some("INDEX" | "KEY") => Change::DropIndex(cursor.identifier()?),
        Some("FOREIGN KEY") => Change::DropForeignKey(cursor.identifier()?),
        Some("CHECK") => Change::DropCheck(cursor.identifier()?),
        Some("CONSTRAINT") => Change::DropConstraint(cursor.identifier()?),
        _ => {
            let column = cursor.identifier()?;
            cursor.take_any(&["RESTRICT", "CASCADE"]);
            Change::DropColumn(column)
        }
    })
}

fn rename_clause(cursor: &mut Cursor) -> Result<Change> {
    let Some(kind) = cursor.take_any(&["COLUMN", "INDEX", "KEY"]) else {
        cursor.take_any(&["TO", "AS"]);
        return Ok(Change::Rename(cursor.name()?));
    };
    let old = cursor.identifier()?;
    cursor.expect("TO")?;
    let new = cursor.identifier()?;
    Ok(if kind == "COLUMN" {
        Change::RenameColumn(old, new)
    } else {
        Change::RenameIndex(old, new)
    })
}

fn alter_clause(cursor: &mut Cursor) -> Result<Change> {
    let kind = cursor.take_any(&["INDEX", "CHECK", "CONSTRAINT", "COLUMN"]);
    let name = cursor.identifier()?;
    let verbs: &[&str] = match kind {
        Some("INDEX") => &["VISIBLE", "INVISIBLE"],
        Some("CHECK" | "CONSTRAINT") => &["ENFORCED", "NOT ENFORCED"],
        _ => &["SET DEFAULT", "DROP DEFAULT", "SET VISIBLE", "SET INVISIBLE"],
    };
    Ok(match cursor.expect_any(verbs)? {
        verb @ ("VISIBLE" | "INVISIBLE") => Change::SetIndexInvisible(name, verb == "INVISIBLE"),
        verb @ ("ENFORCED" | "NOT ENFORCED") => Change::SetEnforced(name, verb == "ENFORCED"),
        "SET DEFAULT" => Change::SetDefault(name, Some(column_definition::default(cursor)?)),
        "DROP DEFAULT" => Change::SetDefault(name, None),
        verb => Change::SetColumnInvisible(name, verb == "SET INVISIBLE"),
    })
}
