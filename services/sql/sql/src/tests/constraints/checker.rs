//! Judges what is stored. It reads the store's keys itself, and runs no statement.

use super::schema::{self, COLUMNS, ID, Row, Table, Trigger, V, V_MAX};
use sql_engine::engine::Engine;
use sql_query::layout::{key_values, locate, table_range};
use sql_query::schema::{IndexId, TableName};
use sql_store::{Direction, Isolation, Transaction, View};
use sql_types::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the rows of each table, or the first fault. No definition may change meanwhile.
pub async fn check(engine: &Arc<Engine>, tables: &[Table]) -> Result<Vec<Vec<Row>>, String> {
    let catalog = engine.newest_catalog().await.unwrap();
    let txn = engine.store.begin(Isolation::RepeatableRead);
    let read = async |name: String| {
        let stored = catalog.table(&TableName { database: "d".into(), name }).unwrap();
        read_rows(&txn, &stored.table).await
    };
    let mut rows = Vec::new();
    for at in 0..tables.len() {
        rows.push(read(format!("t{at}")).await?);
    }
    let tally = read("tally".into()).await?;
    for at in 0..tables.len() {
        check_constraints(tables, at, &rows, &tally).map_err(|fault| format!("t{at}: {fault}"))?;
    }
    Ok(rows)
}

/// Fails unless each index has one entry for each row, and no others.
async fn read_rows(
    txn: &Transaction,
    table: &Arc<sql_query::schema::Table>,
) -> Result<Vec<Row>, String> {
    let scan = txn.scan(table_range(table.id), Direction::Forward, View::Snapshot);
    let stored = scan.collect().await.unwrap();
    let values_in = |index| {
        let inside = stored.iter().filter(move |(key, _)| locate(key).unwrap().1 == Some(index));
        inside.map(|(_, value)| value)
    };
    let wanted = Vec::from_iter(table.columns.iter().map(|column| column.id.0).zip(0..));
    let rows = Vec::from_iter(values_in(IndexId::PRIMARY).map(|value| {
        let mut row = [const { Value::Null }; COLUMNS.len()];
        sql_types::row::decode_listed(value, &wanted, &mut row).unwrap();
        row.each_ref().map(number)
    }));
    for index in table.indexes.iter().filter(|index| index.id != IndexId::PRIMARY) {
        let mut columns = Vec::new();
        for part in index.parts.iter().chain(table.primary_key().iter().flat_map(|it| &it.parts)) {
            let at = table.position(part.column);
            columns.extend((!columns.contains(&at)).then_some(at));
        }
        let entries = values_in(index.id).map(|value| key_values(table, index.id, value).unwrap());
        let entries = Vec::from_iter(entries.map(|it| Vec::from_iter(it.iter().map(number))));
        let mut expected = Vec::from_iter(rows.iter().map(|row| values(row, &columns)));
        expected.sort();
        if entries != expected {
            let (table, index) = (&table.name.name, &index.name);
            return Err(format!("{table}: index {index} has {entries:?} instead of {expected:?}"));
        }
    }
    Ok(rows)
}

fn check_constraints(
    tables: &[Table],
    at: usize,
    all: &[Vec<Row>],
    tally: &[Row],
) -> Result<(), String> {
    let (table, rows) = (&tables[at], &all[at]);
    let complete = |row: &Row, columns| Some(values(row, columns)).filter(|it| !it.contains(&None));
    for row in rows {
        if row[V] > Some(V_MAX)
            || (0..row.len()).any(|it| row[it].is_none() && !table.is_nullable(it))
        {
            return Err(format!("{row:?} has a value that is not allowed"));
        }
    }
    for key in table.primary.iter().chain(&table.unique) {
        let mut seen = BTreeSet::new();
        if let Some(row) =
            rows.iter().find(|it| complete(it, key).is_some_and(|it| !seen.insert(it)))
        {
            return Err(format!("{row:?} is a duplicate in ({})", schema::names(key)));
        }
    }
    for key in &table.foreign {
        let parents = all[key.parent].iter().map(|row| values(row, key.referenced));
        let parents = BTreeSet::from_iter(parents);
        let is_orphan =
            |row: &&Row| complete(row, key.columns).is_some_and(|it| !parents.contains(&it));
        if let Some(row) = rows.iter().find(is_orphan) {
            return Err(format!("{row:?} has no parent in t{}", key.parent));
        }
    }
    let counted = tally.iter().find(|row| row[ID] == Some(at as i64)).and_then(|row| row[1]);
    if table.trigger == Some(Trigger::Counts) && counted != Some(rows.len() as i64) {
        return Err(format!("its triggers have counted {counted:?} of {} rows", rows.len()));
    }
    Ok(())
}

fn values(row: &Row, columns: &[usize]) -> Vec<Option<i64>> {
    columns.iter().map(|&at| row[at]).collect()
}

fn number(value: &Value) -> Option<i64> {
    match value {
        Value::Null => None,
        Value::Int(number) => Some(*number),
        other => panic!("{other:?} is not an integer"),
    }
}
