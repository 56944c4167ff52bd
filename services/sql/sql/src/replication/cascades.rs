//! Refuses what makes a foreign key change other rows here than on another server. No binlog has
//! the rows that InnoDB changes for one.

use super::determinism::{is_word, refuse};
use sql_ddl::{alter, references};
use sql_engine::catalog::{Catalog, StoredTable};
use sql_engine::session::Session;
use sql_engine::syntax::change::Change;
use sql_query::Plan;
use sql_query::schema::{Column, ForeignKey, ReferentialAction, Table, TableName, same_name};
use sql_query::syntax::{Token, TokenWithSpan};
use sql_replication::Query;
use sql_replication::replica::Checkpoint;
use sql_types::{Error, Result};
use std::collections::BTreeSet;

/// Checks an ALTER TABLE of the source.
pub fn check_change(
    catalog: &Catalog,
    query: &Query,
    (old, new): (&StoredTable, &Table),
    changes: &[Change],
) -> Result<()> {
    let (old, may_copy) = (&*old.table, changes.len() > 1);
    let own = || old.foreign_keys.iter().filter(|key| key.changes_rows());
    let renames = changes.iter().any(|it| matches!(it, Change::Rename(_)));
    let drops = |key: &ForeignKey| {
        let is_dropped =
            |it: &Change| matches!(it, Change::DropConstraint(name) if same_name(name, &key.name));
        changes.iter().any(is_dropped)
    };
    let is_lost = renames && (catalog.cascades_from(&old.name) || own().next().is_some());
    if alter::breaks_cascades(catalog, old, new, changes)
        || query.is_mariadb && may_copy && (is_lost || own().any(drops))
    {
        return Err(Error::new(
            Checkpoint::UNREPAIRABLE,
            "After RENAME or MariaDB's DROP CONSTRAINT together with other changes, the \
             source may run other cascades than it shows; repair its foreign keys, make the \
             changes here one by one, and skip the statement",
        ));
    }
    Ok(())
}

/// Checks a table that the source has written.
pub fn check_parent(catalog: &Catalog, table: &Table) -> Result<()> {
    let has_other_engine = catalog.table(&table.name).is_some_and(|it| it.has_other_engine);
    if has_other_engine && catalog.cascades_from(&table.name) {
        return Err(Error::unsupported(
            "a cascading foreign key to a table whose engine ignores it on the source; drop the \
             key here",
        ));
    }
    Ok(())
}

/// MariaDB ignores a foreign key whose parent was created later with columns that do not fit it.
pub fn check_types(catalog: &Catalog, parent: &Table) -> Result<()> {
    for child in catalog.children(&parent.name).map(|it| &*it.table) {
        let cascades = |key: &&ForeignKey| key.parent == parent.name && key.changes_rows();
        for key in child.foreign_keys.iter().filter(cascades) {
            references::check_key(child, &mut key.clone(), parent, true).map_err(|error| {
                Error::unsupported(format!(
                    "a cascading foreign key that MariaDB may ignore ({}); drop the key here",
                    error.message
                ))
            })?;
        }
    }
    Ok(())
}

/// The source looks at each row of a DELETE only after it has run the cascades of those before it.
/// `written` are the tables that the statement and its cascades may change.
pub fn check_delete(query: &Query, tokens: &[TokenWithSpan], written: &[&Table]) -> Result<()> {
    if !is_word(&tokens[0], "DELETE") || !query.foreign_key_checks {
        return Ok(());
    }
    let is_named = |name: &str| {
        tokens
            .iter()
            .any(|it| matches!(&it.token, Token::Word(word) if same_name(&word.value, name)))
    };
    let ignores = tokens.iter().any(|it| is_word(it, "IGNORE"));
    let mut keys = written.iter().flat_map(|table| &table.foreign_keys);
    let sets_null = keys.any(|key| key.on_delete == ReferentialAction::SetNull);
    let sees_cascade = |table: &&Table| {
        let is_seen = |key: &ForeignKey| {
            let may_change = |it: &&Column| key.columns.contains(&it.id) || it.generated.is_some();
            // A NULL that a cascade has stored in another table may come back as an update.
            let follows_update = sets_null
                && key.parent != table.name
                && matches!(key.on_update, ReferentialAction::Cascade | ReferentialAction::SetNull);
            ignores && key.parent == table.name
                || (key.on_delete == ReferentialAction::SetNull || follows_update)
                    && written.iter().any(|it| it.name == key.parent)
                    && table.columns.iter().filter(may_change).any(|it| is_named(&it.name))
        };
        is_named(&table.name.name) && table.foreign_keys.iter().any(is_seen)
    };
    let reason = "the order in which the rows of a table that refers to itself are deleted";
    refuse(written.iter().any(sees_cascade).then(|| reason.into()))
}

/// A source may run each row's cascades before it looks at the next row. So a statement must not read
/// what they change, and must not skip the rows that other foreign keys restrict.
pub fn check_reads(
    session: &Session,
    query: &Query,
    tokens: &[TokenWithSpan],
    plan: &Plan,
) -> Result<()> {
    let has = |word| tokens.iter().any(|it| is_word(it, word));
    let deletes = has("DELETE") || is_word(&tokens[0], "REPLACE");
    if !query.foreign_key_checks || !deletes && !has("UPDATE") {
        return Ok(());
    }
    for (table, _) in plan.named_tables().filter(|(_, is_written)| *is_written) {
        let may_change = |name: &String| {
            let column = table.column_named(name).map(|at| &table.columns[at]);
            let is_computed = column.is_some_and(|it| it.generated.is_some() || it.on_update_now);
            is_computed || is_assigned(name, tokens)
        };
        let acts = |key: &ForeignKey| deletes || key.parent_columns.iter().any(may_change);
        let changed = cascaded(session.catalog(), &table.name, acts);
        let is_read = |(other, _): (&Table, bool)| {
            changed.contains(&other.name) && (other.id != table.id || has("SELECT"))
        };
        if plan.named_tables().any(is_read) || deletes && has("IGNORE") && !changed.is_empty() {
            return refuse(Some("the order of rows, since it sees its own cascades".into()));
        }
        let tables = changed.iter().filter_map(|name| session.catalog().table(name));
        let is_reached = |name: &TableName| *name == table.name || changed.contains(name);
        let is_chained = |key: &ForeignKey| {
            key.parent == table.name
                && key.on_update == ReferentialAction::Cascade
                && key.parent_columns.iter().any(may_change)
                && !is_unique(table, &key.parent_columns)
        };
        for child in tables.map(|it| &*it.table) {
            if deletes && has_conflicting_keys(child, is_reached)
                || has("UPDATE") && child.foreign_keys.iter().any(is_chained)
            {
                return refuse(Some("the order in which its rows run their cascades".into()));
            }
        }
    }
    Ok(())
}

/// Whether one key can set a column to NULL by which another key would have found the row.
fn has_conflicting_keys(child: &Table, is_reached: impl Fn(&TableName) -> bool) -> bool {
    let keys = Vec::from_iter(child.foreign_keys.iter().filter(|key| is_reached(&key.parent)));
    let hides = |key: &ForeignKey, other: &ForeignKey| {
        let has_same_parent_row = key.columns == other.columns
            && key.parent == other.parent
            && key.parent_columns == other.parent_columns;
        key.on_delete == ReferentialAction::SetNull
            && matches!(other.on_delete, ReferentialAction::Cascade | ReferentialAction::SetNull)
            && key.columns.iter().any(|it| other.columns.contains(it))
            && !has_same_parent_row
    };
    keys.iter().any(|&key| keys.iter().any(|&other| hides(key, other)))
}

/// Without a unique key, a row may take the value of one that is updated later, and its children
/// then follow that row too.
fn is_unique(table: &Table, columns: &[String]) -> bool {
    table.indexes.iter().filter(|index| index.unique).any(|index| {
        let mut names = index.parts.iter().map(|it| &table.columns[table.position(it.column)].name);
        names.all(|name| columns.iter().any(|it| same_name(it, name)))
    })
}

/// The tables that cascades may change. `acts` chooses among the keys that refer to `table` itself.
fn cascaded(
    catalog: &Catalog,
    table: &TableName,
    acts: impl Fn(&ForeignKey) -> bool,
) -> BTreeSet<TableName> {
    let (mut pending, mut found) = (vec![table.clone()], BTreeSet::new());
    while let Some(parent) = pending.pop() {
        let cascades = |key: &ForeignKey| {
            key.parent == parent && key.changes_rows() && (parent != *table || acts(key))
        };
        for child in catalog.children(&parent).map(|it| &*it.table) {
            if child.foreign_keys.iter().any(cascades) && found.insert(child.name.clone()) {
                pending.push(child.name.clone());
            }
        }
    }
    found
}

/// Whether a name, with any qualifiers, begins an assignment.
fn is_assigned(column: &str, tokens: &[TokenWithSpan]) -> bool {
    let is_column = |it: &Token| matches!(it, Token::Word(word) if same_name(&word.value, column));
    (2..tokens.len()).any(|at| {
        let mut before = at - 2;
        while before >= 2 && tokens[before].token == Token::Period {
            before -= 2;
        }
        let start = &tokens[before];
        tokens[at].token == Token::Eq
            && is_column(&tokens[at - 1].token)
            && (start.token == Token::Comma || is_word(start, "SET") || is_word(start, "UPDATE"))
    })
}
