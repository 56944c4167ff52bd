//! What the catalog contributes to plans.

use super::{engine, run, session};
use kit::testing::Cluster;

#[tokio::test]
async fn statistics_choose_the_selective_index() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let table = "CREATE TABLE t (id INT PRIMARY KEY, few INT, many INT, KEY (few), KEY (many));
        INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200)
        SELECT i, i % 2, i FROM n";
    run(session, table).await.unwrap();
    let explain = "EXPLAIN FORMAT=TREE SELECT * FROM t WHERE few = 1 AND many = 7";
    assert!(run(session, explain).await.unwrap().contains("using few"));
    run(session, "ANALYZE TABLE t").await.unwrap();
    assert!(run(session, explain).await.unwrap().contains("using many"));
}

#[tokio::test]
async fn a_view_keeps_the_meaning_that_its_quotes_had() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let script = r#"CREATE TABLE t (a INT); INSERT INTO t VALUES (7); SET sql_mode = 'ANSI_QUOTES';
        CREATE VIEW v AS SELECT "a" FROM t; SET sql_mode = DEFAULT; SELECT * FROM v"#;
    assert_eq!(run(session, script).await.unwrap(), "7");
}

#[tokio::test(start_paused = true)]
async fn a_table_that_has_been_filled_is_analyzed_in_the_background() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let table = "CREATE TABLE t (a INT);
        INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600)
        SELECT i FROM n";
    let rows = "SELECT table_rows FROM information_schema.tables WHERE table_name = 't'";
    for (write, expected) in [(table, "600"), ("INSERT INTO t TABLE t", "1200")] {
        run(session, write).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
        assert_eq!(run(session, rows).await.unwrap(), expected);
    }
}

#[tokio::test]
async fn a_definition_never_divides_with_other_digits_than_the_settings_give() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let table = "CREATE TABLE t (n INT, third DECIMAL(30, 20) AS (n / 3) STORED)";
    let global = "SET GLOBAL div_precision_increment = 12";
    run(session, "SET div_precision_increment = 12").await.unwrap();
    assert_eq!(run(session, table).await.unwrap_err().code, 1235);
    run(session, "CREATE TABLE u (d DOUBLE, CHECK (d / 3 > 0))").await.unwrap();
    run(session, &format!("SET div_precision_increment = 4; {table}")).await.unwrap();
    assert_eq!(run(session, global).await.unwrap_err().code, 1235);
    run(session, &format!("DROP TABLE t; {global}")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_update_with_a_correlated_sum_reads_each_row_once() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let session = &mut session(&engine).await;
    let tables = "CREATE TABLE a (id INT PRIMARY KEY, n INT); CREATE TABLE b (a INT, n INT);
        INSERT INTO a WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100)
        SELECT i, 0 FROM n;
        INSERT INTO b SELECT id, id FROM a UNION ALL SELECT id, 1 FROM a";
    run(session, tables).await.unwrap();
    for change in ["DO 0", "ALTER TABLE b ADD KEY (a)", "ANALYZE TABLE a, b"] {
        run(session, &format!("{change}; UPDATE a SET n = 0")).await.unwrap();
        let before = engine.statistics.rows_examined.get();
        run(session, "UPDATE a SET n = (SELECT SUM(n) FROM b WHERE b.a = a.id)").await.unwrap();
        assert_eq!(engine.statistics.rows_examined.get() - before, 300, "{change}");
        assert_eq!(run(session, "SELECT SUM(n = id + 1) FROM a").await.unwrap(), "100");
    }
}
