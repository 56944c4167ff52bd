//! Statement events of narrow shapes are applied, and all others are refused.

use super::{engine, run, session};
use crate::replication::applier;
use kit::testing::Cluster;
use sql_engine::engine::Engine;
use sql_replication::replica::Triggers;
use sql_replication::{Query, Statement};
use sql_store::Isolation;
use sql_types::{Collation, Result, SqlMode};
use std::sync::Arc;

/// Applies a statement in the mode that the decoder gives MariaDB's default, which cuts fractions of
/// a second off.
async fn apply(engine: &Arc<Engine>, text: &str) -> Result<()> {
    let mode = SqlMode(SqlMode::default().0 | SqlMode::TIME_TRUNCATE_FRACTIONAL.0);
    apply_in(engine, mode, text).await
}

async fn apply_in(engine: &Arc<Engine>, mode: SqlMode, text: &str) -> Result<()> {
    let collation = Collation::Utf8mb4GeneralCi.id();
    let query = Query {
        text: text.to_owned().into(),
        database: Some("d".into()),
        mode,
        foreign_key_checks: true,
        client_collation: collation,
        connection_collation: collation,
        server_collation: collation,
        time_zone: None,
        now_micros: 1,
        auto_increment: (1, 1),
        utf8mb4_collation: collation,
        is_mariadb: true,
        invoker: None,
        settings: Vec::new(),
    };
    let statement = Statement { query, insert_id: None, last_insert_id: 0, variables: Vec::new() };
    let mut applier = applier::open(Arc::clone(engine)).await?;
    let txn = engine.store.begin(Isolation::ReadCommitted);
    let result = applier.execute(&txn, &statement, Triggers::default()).await;
    match result {
        Ok(()) => drop(txn.commit().await.unwrap()),
        Err(_) => txn.rollback().await,
    }
    result
}

#[tokio::test(start_paused = true)]
async fn only_statements_of_narrow_shapes_are_applied() {
    let cluster = Cluster::new(1);
    let engine = &engine(&cluster, 1);
    let client = &mut session(engine).await;
    let setup = "ALTER DATABASE d COLLATE utf8mb4_general_ci;
        CREATE TABLE t (n INT, d DECIMAL(5, 2), s TEXT, at DATETIME, f FLOAT);
        CREATE TABLE u (n INT PRIMARY KEY); CREATE VIEW v AS SELECT n FROM u;
        CREATE TABLE q (n INT, q DOUBLE AS (n / 3)); INSERT INTO q (n) VALUES (1);
        CREATE TABLE sums (db TEXT, tbl TEXT, chunk INT, chunk_index TEXT, lower_boundary TEXT,
            upper_boundary TEXT, this_crc TEXT, this_cnt INT)";
    run(client, setup).await.unwrap();
    // Most of these rows stay text until they are inserted, and each gives a warning.
    let long = format!("INSERT IGNORE INTO u VALUES (1){}", ", (     1)".repeat(4000));
    for statement in [
        "INSERT INTO t VALUES ('1', -1.5, CONCAT('a', 1), '2023-12-31', 0.1)",
        "UPDATE t SET d = ROUND(LEAST(d * 2.1, 0), 1) WHERE at < '2024-01-01' AND s LIKE 'a%'",
        &long,
        "REPLACE INTO sums (db, tbl, chunk, chunk_index, lower_boundary, upper_boundary, this_cnt, \
         this_crc) SELECT 'd', 'q', '1', NULL, NULL, NULL, COUNT(*) AS cnt, COALESCE(LOWER(CONV(\
         BIT_XOR(CAST(CRC32(CONCAT_WS('#', n, q)) AS UNSIGNED)), 10, 16)), 0) AS crc FROM q",
        "DELETE FROM q WHERE n = 1",
    ] {
        apply(engine, statement).await.unwrap_or_else(|error| panic!("{error}"));
    }
    for (statement, reason) in [
        (&*format!("{long}, ('x')"), "stores this VARCHAR in the INT column n"),
        ("INSERT IGNORE INTO t (d) VALUES (1000)", "Out of range value"),
        ("INSERT INTO t (at) VALUES ('24-1-1')", "in the DATETIME column at"),
        ("INSERT INTO q (n) VALUES (1)", "div_precision_increment in the column q"),
        ("REPLACE INTO u SELECT n FROM t", "the order of a query's rows"),
        ("UPDATE t SET s = d", "stores this DECIMAL in the TEXT column s"),
        ("UPDATE t SET n = GREATEST(n, s)", "GREATEST() of INT and TEXT"),
        ("UPDATE t SET s = LPAD(s, 9, '')", "LPAD()"),
        ("UPDATE t SET n = 1, n = 2", "two assignments"),
        ("UPDATE t JOIN u USING (n) SET t.d = u.n", "more than a search of one table"),
        ("DELETE FROM t WHERE n IN (SELECT n FROM u)", "more than a search of one table"),
        ("DELETE FROM t WHERE s = 0", "compares TEXT and BIGINT"),
        ("DELETE FROM t WHERE f = 0.1", "compares FLOAT and DECIMAL"),
        ("DELETE FROM q WHERE q > 0", "computes the column q"),
        ("DELETE FROM v", "no replicated table"),
        ("DELETE FROM t RETURNING n", "syntax"),
    ] {
        let message = apply(engine, statement).await.expect_err(reason).message;
        assert!(message.contains(reason) && message.contains("binlog_format=ROW"), "{message}");
    }
    let message = apply_in(engine, SqlMode::default(), "DELETE FROM t").await.unwrap_err().message;
    assert!(message.contains("TIME_ROUND_FRACTIONAL"), "{message}");
    assert_eq!(run(client, "SELECT d, s, u.n FROM t, u").await.unwrap(), "-3.20 a1 1");
}
