//! Tells whether the source's table can still confirm the values that a definition has computed.
//!
//! The source has moved on since. That does no harm as long as the name means the same column of
//! the same rows, and each row that has changed or gone there will do so here by a row event.

use super::applier::{decode, maintained_table};
use super::definitions;
use super::determinism::is_word;
use crate::syntax::change::Change;
use crate::syntax::column::{ColumnSpec, DefaultSpec};
use crate::syntax::cursor::Cursor;
use crate::syntax::definition::Definition;
use crate::syntax::table::partition::PartitionChange;
use crate::syntax::{self, Statement};
use replication::Query;
use sql_query::schema::{TableName, same_name};
use sql_query::syntax::{Token, TokenWithSpan, tokenize};
use sql_types::SqlMode;

/// Whether a later statement takes the name from the table or from one of the columns, derives
/// something from those, or changes rows without row events. One that cannot be parsed may do so.
pub fn is_spoiled_by(query: &Query, table: &TableName, columns: &[&str]) -> bool {
    let text = decode(query);
    let Ok(tokens) = tokenize(&text, query.mode) else { return true };
    let is_default = query.database.as_ref().is_some_and(|it| same_name(it, &table.database));
    if !(names(&tokens, &table.name) && (is_default || names(&tokens, &table.database))) {
        return false;
    }
    let has_any = |words: &[&str]| words.iter().any(|it| tokens.iter().any(|t| is_word(t, it)));
    let mut cursor = Cursor::new(&text, &tokens);
    if cursor.take("INSERT") {
        return has_any(&["SELECT", "TABLE", "UPDATE", "IGNORE"]);
    } else if cursor.take_any(&["UPDATE", "DELETE", "REPLACE", "WITH"]).is_some() {
        return true;
    } else if maintained_table(&mut cursor.clone()).is_some()
        || cursor.take_any(&["CREATE", "ALTER", "RENAME"]).is_none()
        || !has_any(&["TABLE", "TABLES"])
    {
        return false;
    }
    let hides = |changes: &[Change]| {
        changes.iter().any(|change| columns.iter().any(|it| hides_values(change, it, query.mode)))
    };
    match definitions::translate(query, &text).and_then(|it| syntax::parse(&it, query.mode)) {
        Ok(Statement::Definition(Definition::AlterTable(_, changes))) => hides(&changes),
        Ok(Statement::Definition(Definition::CreateTable(mut new))) => {
            new.changes.retain(|it| matches!(it, Change::AddForeignKey(_)));
            new.query.is_some() || hides(&new.changes)
        }
        Ok(Statement::Definition(Definition::CreateView(_) | Definition::Program(_))) => false,
        _ => true,
    }
}

fn hides_values(change: &Change, column: &str, mode: SqlMode) -> bool {
    let is_it = |name: &String| same_name(name, column);
    let reads_it = |sql: &Vec<u8>| !tokenize(sql, mode).is_ok_and(|it| !names(&it, column));
    let derives = |spec: &ColumnSpec| spec.generated.as_ref().is_some_and(reads_it);
    if matches!(change.new_default(), Some((_, DefaultSpec::Expression(sql))) if reads_it(sql)) {
        return true;
    }
    match change {
        // The values of an ordinary column no longer follow its inputs.
        Change::ReplaceColumn(old, spec, _) if is_it(old) => {
            !is_it(&spec.name) || spec.generated.is_none()
        }
        Change::AddColumn(spec, _) | Change::ReplaceColumn(_, spec, _) => derives(spec),
        Change::RenameColumn(name, _) | Change::DropColumn(name) => is_it(name),
        // Without a list, a key refers to the parent's primary key.
        Change::AddForeignKey(key) => {
            key.parent_columns.is_empty()
                || key.columns.iter().chain(&key.parent_columns).any(is_it)
        }
        Change::Rename(_)
        | Change::Partitions(PartitionChange::Drop(_) | PartitionChange::Truncate(_)) => true,
        _ => false,
    }
}

fn names(tokens: &[TokenWithSpan], name: &str) -> bool {
    tokens.iter().any(|it| matches!(&it.token, Token::Word(word) if same_name(&word.value, name)))
}
