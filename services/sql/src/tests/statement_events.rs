//! Statement events whose results depend on settings that no binlog has.

use super::{engine, run, session};
use crate::engine::Engine;
use crate::replication::applier;
use kit::testing::Cluster;
use replication::replica::Triggers;
use replication::{Query, Setting, Statement};
use sql_store::Isolation;
use sql_types::{Collation, Result, SqlMode};
use std::sync::Arc;

async fn apply(engine: &Arc<Engine>, text: &'static str, settings: &[Setting]) -> Result<()> {
    apply_from(engine, text, settings, false).await
}

async fn apply_from(
    engine: &Arc<Engine>,
    text: &'static str,
    settings: &[Setting],
    is_mariadb: bool,
) -> Result<()> {
    let collation = if is_mariadb { Collation::Utf8mb4GeneralCi } else { Collation::DEFAULT }.id();
    let query = Query {
        text: text.into(),
        database: Some("d".into()),
        mode: SqlMode::default(),
        foreign_key_checks: true,
        client_collation: collation,
        connection_collation: collation,
        server_collation: collation,
        time_zone: None,
        now_micros: 1,
        auto_increment: (1, 1),
        utf8mb4_collation: collation,
        is_mariadb,
        invoker: None,
        settings: settings.to_vec(),
    };
    let statement =
        Statement { query, insert_id: Some(7), last_insert_id: 0, variables: Vec::new() };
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
async fn a_statement_is_applied_only_if_no_unlogged_setting_can_change_its_rows() {
    let cluster = Cluster::new(1);
    let engine = &engine(&cluster, 1);
    let client = &mut session(engine).await;
    let setup = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n DECIMAL(5, 2), text TEXT);
        CREATE TABLE u (a INT); CREATE VIEW v AS SELECT GROUP_CONCAT(a) AS list FROM u;
        CREATE VIEW w AS SELECT ANY_VALUE(a) AS one FROM u";
    run(client, setup).await.unwrap();
    let insert = "INSERT INTO t (n, text) VALUES (10.0 / 3, WEEK('2024-12-30', 3))";
    apply(engine, insert, &[]).await.unwrap();
    apply(engine, "UPDATE t SET n = n / 2 + 1", &[]).await.unwrap();
    for (statement, reason) in [
        ("UPDATE t SET text = n / 7", "div_precision_increment"),
        ("UPDATE t SET n = 10 / 3", "div_precision_increment"),
        ("UPDATE t SET n = (SELECT one FROM w)", "the order of rows in ANY_VALUE()"),
        ("UPDATE t SET n = WEEK('2024-12-30')", "default_week_format"),
        ("UPDATE t SET n = EXTRACT(WEEK FROM '2024-12-30')", "default_week_format"),
        ("UPDATE t SET text = (SELECT list FROM v)", "group_concat_max_len"),
    ] {
        let error = apply(engine, statement, &[]).await.unwrap_err();
        assert!(error.message.contains(reason), "{statement}: {error}");
    }
    // Without digits, the source has stored 3.00.
    let rounded = apply(engine, "UPDATE t SET n = 10 / 3", &[Setting::DivisionDigits(0)]).await;
    assert_eq!(rounded.unwrap_err().code, 1235);
    assert_eq!(run(client, "SELECT * FROM t").await.unwrap(), "7 2.67 1");
}

#[tokio::test(start_paused = true)]
async fn ordinary_statements_of_mariadb_pass_and_those_that_could_differ_stop() {
    let cluster = Cluster::new(1);
    let engine = &engine(&cluster, 1);
    let setup = "ALTER DATABASE d COLLATE utf8mb4_general_ci;
        CREATE TABLE t (n INT, d DECIMAL(5, 2), s TEXT, at DATETIME);
        CREATE TABLE u (n INT, s VARCHAR(20)); INSERT INTO u VALUES (1, 'a'), (1, 'A');
        CREATE TABLE q (n INT, q DOUBLE AS (n / 3) STORED);
        CREATE TABLE w (d DATE, w INT DEFAULT (WEEK(d)))";
    run(&mut session(engine).await, setup).await.unwrap();
    for statement in [
        "INSERT INTO t VALUES (1, -1.5, CONCAT('a', 1), NOW() + INTERVAL 1 DAY)",
        "UPDATE t SET d = ROUND(GREATEST(d * 2, 0), 1) WHERE at < '2024-01-01' AND s LIKE 'a%'",
        "UPDATE t JOIN u USING (n) SET t.d = u.n",
        "UPDATE t JOIN u USING (n) SET t.d = t.d + u.n, u.s = 'a' WHERE u.s = 'b'",
        "UPDATE t SET s = CONVERT(s USING utf8mb4) WHERE s = _utf8mb4 'a'",
        "UPDATE t JOIN (SELECT s, COUNT(*) AS c FROM u GROUP BY s) AS g USING (s) SET n = c",
    ] {
        apply_from(engine, statement, &[], true).await.expect(statement);
    }
    for (statement, reason) in [
        ("UPDATE t SET n = GREATEST(n, s)", "MariaDB's own GREATEST()"),
        ("UPDATE t SET n = CAST(d AS UNSIGNED)", "MariaDB's own CAST()"),
        ("UPDATE t SET n = UNIX_TIMESTAMP(at)", "MariaDB's own UNIX_TIMESTAMP()"),
        ("UPDATE t SET s = LPAD(s, 9, '')", "MariaDB's own LPAD()"),
        ("UPDATE t SET s = ROUND(d, 3)", "MariaDB's own STORE()"),
        ("UPDATE t SET s = (SELECT MIN(s) FROM u)", "compare as equal"),
        ("UPDATE t SET s = (SELECT DISTINCT s FROM u)", "compare as equal"),
        ("UPDATE u SET n = (SELECT COUNT(*) FROM t GROUP BY s)", "max_sort_length"),
        ("UPDATE t SET d = (SELECT SUM(s) FROM u)", "the order of rows in SUM()"),
        ("UPDATE t JOIN u USING (n) SET t.s = u.s", "one row different values"),
        ("UPDATE t JOIN u USING (s) SET t.n = u.n, u.n = t.n", "the order of tables"),
        ("UPDATE t JOIN u USING (s) SET t.n = 1, t.d = t.n", "the order of tables"),
        ("UPDATE t JOIN u ON t.n < u.n SET t.n = 9, u.s = 'a'", "the order of tables"),
        ("UPDATE t SET n = CONVERT(s USING utf8mb4) = 's'", "default collation of utf8mb4"),
        ("INSERT INTO q (n) VALUES (1)", "div_precision_increment in the column q"),
        ("INSERT INTO w (d) VALUES (NULL)", "default_week_format in the column w"),
    ] {
        let error = apply_from(engine, statement, &[], true).await.expect_err(statement);
        assert!(error.message.contains(reason), "{statement}: {error}");
    }
}
