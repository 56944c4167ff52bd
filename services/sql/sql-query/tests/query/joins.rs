//! How many rows joins, subqueries and unions read.

use underpin_sql_query::Switches;

use crate::connection::Connection;

/// Makes 100 customers with 10 orders each, and 200 archived orders. `n` copies `id` without an
/// index, and nine orders have `rare = 1`.
pub async fn shop() -> Connection {
    let mut c = Connection::new();
    c.ok("CREATE TABLE c (id INT PRIMARY KEY, n INT, region INT)").await;
    for (table, key) in [("o", "INT"), ("old", "BIGINT")] {
        let columns = "c INT, n INT, rare INT, s VARCHAR(9), KEY (c), KEY (rare), KEY (s)";
        c.ok(&format!("CREATE TABLE {table} (id {key} PRIMARY KEY, {columns})")).await;
    }
    let numbers = "WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r LIMIT 1000)";
    let columns = "i, i % 100 + 1, i, i % 101 + 1, CONCAT('s', i)";
    c.ok(&format!("INSERT INTO o {numbers} SELECT {columns} FROM r")).await;
    c.ok("INSERT INTO c SELECT id, id, id % 5 FROM o WHERE id <= 100").await;
    c.ok("INSERT INTO old SELECT id + 1000, c, n, rare, s FROM o WHERE id <= 200").await;
    c.ok("CREATE VIEW v (id, c, s) AS SELECT id, c, s FROM o UNION ALL SELECT id, c, s FROM old")
        .await;
    c.analyze().await;
    c
}

#[tokio::test]
async fn the_selective_side_drives_the_other() {
    let mut c = shop().await;
    let cases = [
        ("SELECT * FROM c WHERE id = 50 AND id IN (SELECT c FROM o WHERE n > 0)", 2),
        ("SELECT * FROM o WHERE id = 50 AND id IN (SELECT c FROM old WHERE n > 0)", 2),
        ("SELECT * FROM c WHERE EXISTS (SELECT 1 FROM o WHERE o.c = c.id AND rare = 1)", 18),
        (
            "SELECT * FROM o WHERE EXISTS (SELECT 1 FROM old WHERE old.n = o.id AND s = 's7' LIMIT 1)",
            2,
        ),
        ("SELECT * FROM c WHERE id = 5 AND n NOT IN (SELECT c FROM o)", 2),
        ("SELECT * FROM c WHERE id < 4 AND NOT EXISTS (SELECT 1 FROM o WHERE o.c = c.id)", 6),
        ("SELECT c.id FROM c LEFT JOIN o ON o.c = c.id WHERE o.id IS NULL AND c.id < 4", 6),
        (
            "SELECT * FROM o WHERE NOT EXISTS (SELECT 1 FROM old WHERE old.n = o.n AND old.c <> o.c)",
            1200,
        ),
        ("SELECT * FROM c WHERE n > (SELECT AVG(id) FROM o WHERE o.c = c.region)", 140),
        ("SELECT * FROM c WHERE 7 IN (SELECT c FROM o WHERE n > 0) AND id = 1", 2),
        ("SELECT * FROM c WHERE id = 5 AND id IN (SELECT c FROM o GROUP BY c)", 2),
        ("SELECT id IN (SELECT c FROM o WHERE n > 0) FROM c WHERE id = 5", 2),
        ("SELECT * FROM c WHERE id = 5 AND n IN (SELECT c FROM old UNION SELECT c FROM o)", 2),
        ("SELECT COUNT(*) FROM o WHERE n = 1 OR n IN (SELECT c FROM o WHERE n > 0)", 2050),
        ("SELECT COUNT(*) FROM o JOIN c ON c.id = o.c", 1100),
        (
            "SELECT * FROM c, o, old WHERE o.c = c.n AND old.c = c.n AND c.n = 5 AND old.id = 1004",
            111,
        ),
        ("SELECT * FROM o JOIN (SELECT id FROM o ORDER BY s LIMIT 3) d USING (id)", 6),
        (
            "SELECT * FROM o, old WHERE (o.n = old.n AND o.c = 1 AND old.c = 1) OR (o.n = old.n AND o.c = 2 AND old.c = 2)",
            24,
        ),
        ("SELECT c, COUNT(*) FROM o GROUP BY c HAVING c = 5", 10),
        ("SELECT * FROM v WHERE id = 5", 1),
        ("SELECT * FROM v WHERE id = '1005'", 1),
        ("SELECT * FROM v WHERE s = 's5' OR s = 's6'", 4),
        ("SELECT * FROM v ORDER BY id DESC LIMIT 2, 3", 10),
        ("SELECT * FROM c JOIN v ON v.c = c.id WHERE c.id = 5", 24),
        ("SELECT * FROM (SELECT c FROM o UNION SELECT DISTINCT c FROM old) d WHERE c = 5", 12),
        ("WITH w AS (SELECT c, SUM(n) FROM o GROUP BY c) SELECT * FROM w WHERE c = 5", 10),
        (
            "SELECT * FROM c LEFT JOIN (SELECT c, SUM(n) FROM o GROUP BY c) d ON d.c = id WHERE id = 5",
            11,
        ),
    ];
    c.check_reads(&cases).await;
}

#[tokio::test]
async fn a_join_with_the_key_of_a_small_table_is_estimated_to_keep_its_rows() {
    let mut c = shop().await;
    c.ok("CREATE TABLE r (id INT PRIMARY KEY); INSERT INTO r VALUES (0), (1), (2), (3), (4)").await;
    c.analyze().await;
    let sql = "EXPLAIN FORMAT=TREE SELECT STRAIGHT_JOIN * FROM c JOIN r ON r.id = c.region";
    let plan = c.ok(sql).await;
    assert!(plan.lines().next().unwrap().ends_with("(rows=100)"), "{plan}");
}

#[tokio::test]
async fn a_primary_key_does_not_order_the_rows_that_are_joined_to_it() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE a (id INT PRIMARY KEY, x INT); INSERT INTO a VALUES (1, 0)").await;
    c.ok("CREATE TABLE b (id INT PRIMARY KEY, a INT, y INT, KEY (a))").await;
    c.ok("INSERT INTO b VALUES (1, 1, 9), (2, 1, 7), (3, 1, 9)").await;
    let (join, keys) = ("FROM a LEFT JOIN b ON b.a = a.id", "a.id, a.x, b.y");
    assert_eq!(c.ok(&format!("SELECT y {join} ORDER BY {keys}")).await, "7, 9, 9");
    let groups = format!("SELECT y, COUNT(*) {join} GROUP BY {keys} ORDER BY y");
    assert_eq!(c.ok(&groups).await, "7|1, 9|2");
}

#[test]
fn an_assignment_to_optimizer_switch_keeps_the_other_flags() {
    let (on, old) = (Switches::default(), Switches::stored("semijoin=off,unknown"));
    let change = |text| old.changed(text, on).map_err(|error| error.code);
    assert_eq!(change("HASH_JOIN=Off"), Ok(Switches { semijoin: false, hash_join: false, ..on }));
    assert_eq!(change("hash_join=off,default"), Ok(Switches { hash_join: false, ..on }));
    assert_eq!(change("semijoin=default"), Ok(on));
    assert_eq!(Switches::stored(&old.to_string()), old);
    for wrong in ["semijoin", "semijoin=1", "unknown=on", "mrr=on,mrr=off"] {
        assert_eq!(change(wrong), Err(1231), "{wrong}");
    }
}

/// MySQL 8.4 filters both operands first, and so returns a row that the EXCEPT does not have.
#[tokio::test]
async fn a_condition_that_tells_equal_rows_apart_stays_outside_of_except() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9))").await;
    c.ok("INSERT INTO t VALUES (1, 'a'), (2, 'A')").await;
    let except = "SELECT s FROM t WHERE id = 1 EXCEPT SELECT s FROM t WHERE id = 2";
    assert_eq!(c.ok(&format!("SELECT * FROM ({except}) d WHERE BINARY s = 'a'")).await, "");
}

#[tokio::test]
async fn long_joins_and_deep_subqueries_are_planned() {
    let mut c = shop().await;
    for (count, join) in [(10, "JOIN"), (61, "JOIN"), (61, "LEFT JOIN")] {
        let joins = (1..count).map(|at| format!(" {join} c c{at} ON c{at}.id = c{}.n", at - 1));
        let sql = format!("SELECT COUNT(*) FROM c c0{} WHERE c0.id = 7", String::from_iter(joins));
        let answer = c.run(&sql, &[]).await.unwrap();
        assert_eq!((&*answer.rows[0], answer.outcome.rows_examined), ("1", count), "{join}");
    }
    let nest = |inner, _| format!("SELECT c FROM o WHERE rare = 1 AND c NOT IN ({inner})");
    let sql = (0..20).fold("SELECT c FROM o WHERE id = 101".to_owned(), nest);
    assert_eq!(c.ok(&sql).await, "2");
}
