//! What the catalog contributes to plans.

use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;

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

/// The answer to a query, and the rows that it has read.
async fn measured(session: &mut Session, query: &str) -> (String, u64) {
    let before = session.engine().statistics.rows_examined.get();
    let answer = run(session, query).await.unwrap();
    (answer, session.engine().statistics.rows_examined.get() - before)
}

const NUMBERS: &str = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000)";

#[tokio::test(start_paused = true)]
async fn a_page_of_groups_or_after_a_cursor_reads_only_the_rows_near_it() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let tables = format!(
        "CREATE TABLE post (id INT PRIMARY KEY, title CHAR(9));
        CREATE TABLE tag (id INT PRIMARY KEY AUTO_INCREMENT, post INT, name CHAR(9), KEY (post));
        INSERT INTO post {NUMBERS} SELECT i, i FROM n;
        INSERT INTO tag (post, name) SELECT id, 'a' FROM post UNION ALL SELECT id, 'b' FROM post;
        ANALYZE TABLE post, tag"
    );
    run(session, &tables).await.unwrap();
    for (query, expected) in [
        (
            "SELECT p.id, COUNT(t.name) FROM post p LEFT JOIN tag t ON t.post = p.id
            GROUP BY p.id ORDER BY p.id DESC LIMIT 2",
            "1000 2\n999 2",
        ),
        (
            "SELECT DISTINCT p.* FROM post p JOIN tag t ON t.post = p.id WHERE t.name <> 'c'
            ORDER BY p.id LIMIT 2 OFFSET 1",
            "2 2\n3 3",
        ),
        (
            "SELECT p.id FROM post p, (SELECT id FROM post WHERE id = 900) c
            WHERE p.id >= c.id ORDER BY p.id LIMIT 2 OFFSET 1",
            "901\n902",
        ),
    ] {
        let (answer, rows) = measured(session, query).await;
        assert!(answer == expected && rows < 100, "{query}: {answer} from {rows} rows");
    }
}

#[tokio::test(start_paused = true)]
async fn a_text_in_json_is_found_through_a_column_that_is_generated_from_it() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    for key in [
        "KEY ((CAST(meta->>'$.ref' AS CHAR(5)) COLLATE utf8mb4_bin))",
        "KEY ((CAST(meta->>'$.ref' AS CHAR(5))))",
        "ref VARCHAR(5) AS (meta->>'$.ref'), KEY (ref)",
        "ref CHAR(5) AS (JSON_UNQUOTE(JSON_EXTRACT(meta, '$.ref'))) STORED, KEY (ref)",
    ] {
        let table = format!(
            "SET sql_mode = ''; DROP TABLE IF EXISTS t;
            CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, meta JSON, {key});
            INSERT INTO t (meta) {NUMBERS} SELECT JSON_OBJECT('ref', CONCAT('r', i)) FROM n LIMIT 200;
            INSERT IGNORE INTO t (meta) SELECT JSON_OBJECT('ref', column_0)
            FROM (VALUES ROW('R7'), ROW('r7 '), ROW('r7      '), ROW('too long'), ROW('')) v;
            SET sql_mode = DEFAULT"
        );
        run(session, &table).await.unwrap();
        let texts =
            ["r7", "r7 ", "R7", "too long", "too l", "", "none"].map(|it| format!("= '{it}'"));
        for text in texts.iter().map(String::as_str).chain(["IN ('r7', 'r8', 'too long')"]) {
            let query = format!("SELECT id FROM t WHERE meta->>'$.ref' {text} ORDER BY id");
            let (answer, rows) = measured(session, &query).await;
            let scanned = run(session, &query.replace("FROM t", "FROM t USE INDEX ()")).await;
            assert!(Ok(&answer) == scanned.as_ref() && rows < 10, "{key}, {text}: {rows} rows");
        }
    }
}

#[tokio::test]
async fn a_range_of_the_primary_key_leaves_out_exactly_the_rows_that_its_conditions_do() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let values = ["-1", "0", "1", "1.5", "'2'", "255", "256", "18446744073709551615", "NULL"];
    let table = "CREATE TABLE t (a TINYINT UNSIGNED, b BIGINT, PRIMARY KEY (a, b DESC));
        INSERT INTO t WITH v (i) AS (VALUES ROW(0), ROW(1), ROW(2), ROW(255))
        SELECT x.i, y.i - 1 FROM v x, v y";
    run(session, table).await.unwrap();
    for condition in [
        "a = $",
        "a > $ AND a <= 2 AND b > 0",
        "a BETWEEN 1 AND $",
        "a = 1 AND a = $",
        "a = $ AND b >= 0",
        "a = 1 AND b < $ AND b <> 0",
        "a IN (1, 2) AND b >= $",
        "a = 1 AND b = $",
    ] {
        for condition in values.map(|value| condition.replace('$', value)) {
            let found = run(session, &format!("SELECT * FROM t WHERE {condition}")).await;
            let tested = run(session, &format!("SELECT * FROM t WHERE ({condition}) + 0")).await;
            assert_eq!(found, tested, "{condition}");
        }
    }
}
