//! The warnings of CHECK TABLE ... EXTENDED about rows that lack the parent of a foreign key.
//!
//! An orphan tells which value its parent table lacks. So a key is checked only for a user who may
//! read that table, and the others do not even learn whether it exists.

use sql_engine::access;
use sql_engine::session::Session;
use sql_engine::text::{quote_name, quote_names};
use sql_query::schema::{ForeignKey, Table};
use sql_query::{Environment, Orphans, find_orphans};
use sql_store::Transaction;
use sql_types::{Context, Result, Value};
use std::sync::Arc;

/// How many characters of a value an example shows.
const SHOWN_MAX: usize = 200;

/// Returns a warning for each foreign key that has orphans in the snapshot, or was not checked.
pub async fn warnings(
    session: &mut Session,
    cx: &mut Context,
    txn: &Transaction,
    table: &Arc<Table>,
) -> Result<Vec<String>> {
    let may_read = |key: &&ForeignKey| session.access().may(&access::SELECT, &key.parent);
    let (keys, denied): (Vec<_>, Vec<_>) = table.foreign_keys.iter().partition(may_read);
    let process = Arc::clone(session.process());
    let environment = Environment { session, transaction: txn, context: cx };
    let found = process.interruptible(find_orphans(environment, table, &keys)).await??;
    let mut warnings = Vec::new();
    for (key, orphans) in keys.into_iter().zip(found).filter(|(_, it)| it.count > 0) {
        let has_parent_table = session.catalog().table(&key.parent).is_some();
        warnings.push(describe(table, key, &orphans, has_parent_table, cx));
    }
    warnings.extend(denied.into_iter().map(|key| {
        let (name, parent) = (&key.name, parent_name(key));
        format!("Foreign key '{name}' was not checked, because that needs SELECT on {parent}")
    }));
    Ok(warnings)
}

fn describe(
    table: &Table,
    key: &ForeignKey,
    Orphans { count, example }: &Orphans,
    has_parent_table: bool,
    cx: &Context,
) -> String {
    let condition = |(&id, value)| {
        let column = &table.columns[table.position(id)];
        format!("{} = {}", quote_name(&column.name), shown(value, cx))
    };
    let example = Vec::from_iter(key.columns.iter().zip(example).map(condition)).join(" AND ");
    let rows = if *count == 1 { "1 row".to_owned() } else { format!("{count} rows") };
    let advice = match has_parent_table {
        true => "Insert the missing parents, or change or delete those rows",
        false => "That table does not exist. Create and fill it, or drop the foreign key",
    };
    format!(
        "Foreign key '{}' has {rows} without a parent in {}, for example where {example}. {advice}",
        key.name,
        parent_name(key)
    )
}

fn parent_name(key: &ForeignKey) -> String {
    quote_names([key.parent.database.as_str(), &key.parent.name], ".")
}

fn shown(value: &Value, cx: &Context) -> String {
    let literal = value.to_sql(cx);
    match literal.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}...", &literal[..end]),
        None => literal,
    }
}
