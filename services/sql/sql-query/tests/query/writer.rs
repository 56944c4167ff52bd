//! What schema changes and replication do through `TableWriter`.

use std::sync::Arc;

use sql_types::{Context, Result, Value};
use underpin_sql_query::schema::{IndexState, Table};
use underpin_sql_query::{Environment, Relation, TableWriter};

use crate::connection::Connection;
use crate::definition::add_index;

fn alter(c: &Connection, change: impl FnOnce(&mut Table)) {
    let mut table = Table::clone(&c.table("t"));
    change(&mut table);
    c.state.catalog.lock().unwrap().insert("t".into(), Relation::Table(Arc::new(table)));
}

/// Backfills the last index for the first `limit` rows.
async fn backfill(c: &mut Connection, limit: usize) -> Result<()> {
    let (table, transaction) = (c.table("t"), &c.store.begin(c.isolation));
    let (session, context) = (&mut c.state, &mut Context::default());
    let writer = TableWriter::new(table.clone(), session, context)?;
    let rows =
        writer.read_rows(Environment { session, transaction, context }, None, limit, true).await?;
    let index = table.indexes.last().unwrap().id;
    writer.backfill(Environment { session, transaction, context }, index, &rows).await?;
    transaction.commit().await.unwrap();
    Ok(())
}

#[tokio::test]
async fn a_unique_index_is_built_while_rows_change() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY, u INT)").await;
    c.ok("INSERT INTO t VALUES (1, 1), (2, 1), (3, 3), (4, 4)").await;
    alter(&c, |table| {
        add_index(table, "UNIQUE", &["u".into()], false);
        table.indexes[1].state = IndexState::WriteOnly;
    });
    assert_eq!(backfill(&mut c, 9).await.unwrap_err().code, 1062);
    backfill(&mut c, 1).await.unwrap();
    assert_eq!(c.ok("SELECT id FROM t WHERE u = 4").await, "4");
    // The entry that row 2 would have belongs to row 1, and must stay.
    c.ok("DELETE FROM t WHERE id = 2; UPDATE t SET u = 5 WHERE id = 3").await;
    assert_eq!(c.code("INSERT INTO t VALUES (6, 1)").await, 1062);
    backfill(&mut c, 9).await.unwrap();
    alter(&c, |table| table.indexes[1].state = IndexState::Public);
    c.verify().await;
}

#[tokio::test]
async fn changes_are_reported_in_order_without_cascades() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)").await;
    c.ok("CREATE TABLE c (p INT, FOREIGN KEY (p) REFERENCES t (id) ON DELETE CASCADE)").await;
    c.state.settings.report_changes = true;
    c.ok("UPDATE t SET id = id + 1 ORDER BY id DESC; INSERT IGNORE INTO c VALUES (9), (2)").await;
    c.ok("DELETE FROM t WHERE id = 2").await;
    // A real session keeps the changes in the transaction, where IGNORE takes the 9 back.
    assert_eq!(c.state.changes, ["t 2 3", "t 1 2", "c - 9", "c - 2", "t 2 -"]);
}

#[tokio::test]
async fn a_replica_changes_one_of_two_equal_rows() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (a INT, KEY (a)); INSERT INTO t VALUES (1), (1)").await;
    let (table, transaction) = (c.table("t"), &c.store.begin(c.isolation));
    let (session, context) = (&mut c.state, &mut Context::default());
    let writer = TableWriter::new(table, session, context).unwrap();
    for (before, after, code) in [(1, Some(2), 0), (3, None, 1032)] {
        let (before, after) = ([Value::Int(before)], after.map(|after| [Value::Int(after)]));
        let environment = Environment { session, transaction, context };
        let result = writer
            .apply_row(
                environment,
                Some(&before),
                after.as_ref().map(|row| &row[..]),
                &mut Default::default(),
            )
            .await;
        assert_eq!(result.err().map_or(0, |error| error.code), code);
    }
    transaction.commit().await.unwrap();
    assert_eq!(c.ok("SELECT a FROM t ORDER BY a").await, "1, 2");
    c.verify().await;
}
