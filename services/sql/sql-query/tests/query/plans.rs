//! How many rows statements read, and how plans are shown and reused.

use sql_types::{Context, SqlMode, Value};
use underpin_sql_query::Privilege;

use crate::connection::Connection;

/// Makes `t` with 1000 rows. `k` has 100 values and an index; `n` is `id` without one.
pub async fn thousand_rows() -> Connection {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY, k INT, n INT, s VARCHAR(9), KEY (k), UNIQUE (s))")
        .await;
    let numbers = "WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r LIMIT 1000)";
    c.ok(&format!("INSERT INTO t {numbers} SELECT i, i % 100, i, CONCAT('s', i) FROM r")).await;
    c
}

#[tokio::test]
async fn indexes_bound_the_rows_that_are_read() {
    let mut c = thousand_rows().await;
    c.ok("CREATE VIEW v (x, y) AS SELECT id, n + 1 FROM t").await;
    c.ok("CREATE TABLE e (id BIGINT PRIMARY KEY, state ENUM('new','old'), KEY (state))").await;
    c.ok("INSERT INTO e VALUES (1, 'new'), (2, 'old'), (3, 'old')").await;
    let cases = [
        ("SELECT * FROM t WHERE id = '5'", 1),
        ("SELECT * FROM t WHERE id BETWEEN 5 AND 14", 10),
        ("SELECT * FROM t WHERE k IN (1, 2)", 20),
        ("SELECT * FROM t WHERE k = 1 OR s = 's7'", 11),
        ("SELECT * FROM t WHERE s LIKE 's99%'", 11),
        ("SELECT * FROM t ORDER BY k DESC LIMIT 3", 3),
        ("SELECT * FROM t WHERE k = 7 ORDER BY id DESC LIMIT 1", 1),
        ("SELECT MAX(id) FROM t", 1),
        ("SELECT * FROM t WHERE 1 = 0", 0),
        ("SELECT * FROM v WHERE x = 3", 1),
        ("SELECT * FROM (SELECT k, SUM(n) FROM t GROUP BY k) d WHERE k = 3", 10),
        ("SELECT * FROM (SELECT * FROM t ORDER BY n) d WHERE id = 3", 1),
        ("SELECT * FROM e WHERE state = 'NEW'", 1),
        ("SELECT * FROM e WHERE id = 2e0", 1),
        (&format!("SELECT * FROM t WHERE (k, n) IN ({}(2, 2))", "(1, 1), ".repeat(9)), 20),
        ("SELECT * FROM t a JOIN t b ON a.id = b.n WHERE b.k = 3", 20),
        ("SELECT * FROM t a LEFT JOIN t b ON b.k = a.id WHERE a.id < 3", 22),
        ("SELECT * FROM t a LEFT JOIN t b ON a.id = b.n WHERE b.id = 3", 2),
        ("SELECT * FROM t a JOIN t b ON b.id = a.n ORDER BY a.id LIMIT 2", 10),
        ("SELECT * FROM t WHERE id IN (SELECT n FROM t WHERE k = 3)", 20),
        ("SELECT * FROM t WHERE id = 1 AND id IN (SELECT id FROM t)", 2),
        ("SELECT COUNT(*) FROM t a JOIN t b ON a.n = b.n", 2000),
        ("SELECT COUNT(*) FROM t a WHERE EXISTS (SELECT 1 FROM t b WHERE b.n = a.n + 1)", 2000),
        ("UPDATE t SET n = 0 WHERE s = 's1'", 1),
        ("DELETE FROM t ORDER BY id LIMIT 2", 2),
    ];
    c.check_reads(&cases).await;
}

#[tokio::test]
async fn explain_shows_indexes_and_measured_rows() {
    let mut c = thousand_rows().await;
    let sql = "SELECT a.id FROM t a JOIN t b ON b.id = a.n WHERE a.k = 3 ORDER BY b.n";
    let table = c.ok(&format!("EXPLAIN {sql}")).await;
    assert!(
        table.contains("|a|NULL|ref|k|k|") && table.contains("|b|NULL|eq_ref|PRIMARY|"),
        "{table}"
    );
    let tree = c.ok(&format!("EXPLAIN ANALYZE {sql}")).await;
    assert!(tree.starts_with("-> Sort") && tree.contains("rows=1 loops=10)"), "{tree}");
    assert!(sql_types::Json::parse(&c.ok(&format!("EXPLAIN FORMAT=JSON {sql}")).await).is_ok());
    assert_eq!(c.ok("EXPLAIN DELETE FROM t; SELECT COUNT(*) FROM t").await, "1000");
}

#[tokio::test]
async fn a_plan_serves_parameters_of_the_same_types() {
    let mut c = thousand_rows().await;
    let sql = "SELECT SQL_CALC_FOUND_ROWS id FROM t WHERE k = ? AND s <> ? ORDER BY id LIMIT ?";
    let parameters = [Value::Int(3), Value::from("s3"), Value::Int(2)];
    let answer = c.run(sql, &parameters).await.unwrap();
    assert_eq!((answer.rows.join(" "), answer.outcome.found_rows), ("103 203".into(), Some(9)));
    let statement = underpin_sql_query::parse(sql.as_bytes(), SqlMode::default()).unwrap();
    let plan = statement.plan(&mut c.state, &Context::default(), &parameters).unwrap();
    assert!(plan.accepts(&[Value::Int(-12345), Value::from("longer"), Value::Int(0)]));
    assert!(!plan.accepts(&[Value::from("3"), Value::from("s3"), Value::Int(2)]));
}

#[tokio::test]
async fn every_table_that_is_read_needs_the_privilege() {
    let mut c = thousand_rows().await;
    c.ok("CREATE TABLE u (id INT); CREATE VIEW v (x) AS SELECT id FROM t").await;
    c.state.denied = vec![(Privilege::Select, "t"), (Privilege::Delete, "t")];
    for sql in [
        "SELECT 1 FROM u WHERE EXISTS (SELECT 1 FROM t)",
        "WITH c AS (TABLE t) UPDATE u, c SET u.id = c.n",
        "UPDATE u, t SET u.id = 1",
        "UPDATE t SET n = 1 WHERE k = 1",
        "INSERT INTO u SELECT id FROM t",
        "INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE n = k",
        "REPLACE INTO t (id) VALUES (1)",
    ] {
        assert_eq!(c.code(sql).await, 1142, "{sql}");
    }
    assert_eq!(c.code("SELECT * FROM v").await, 1356);
    c.state.denied.remove(0);
    assert_eq!(c.code("DELETE FROM v").await, 1142);
    c.state.denied = vec![(Privilege::Select, "t")];
    c.ok("UPDATE t SET n = 1 LIMIT 1").await;
}
