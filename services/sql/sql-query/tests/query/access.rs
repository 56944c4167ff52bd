//! How many rows the access paths read, with good, stale and missing statistics.

use sql_store::Isolation;
use sql_types::{Context, SqlMode, Value};
use underpin_sql_query::Switches;

use crate::connection::Connection;

const WIDE_AND_NARROW: &str = "SELECT * FROM e WHERE id > 5 AND at > 3918";

/// Adds the events after `first`, up to `last`. Tenant 1 owns half of them, and 1 in 100 is a refund.
async fn add_events(c: &mut Connection, first: u32, last: u32) {
    for before in (first..last).step_by(500) {
        c.ok(&format!(
            "INSERT INTO e WITH RECURSIVE r (i) AS (SELECT {before} + 1 UNION ALL SELECT i + 1 \
             FROM r LIMIT 500) SELECT i, IF(i % 2, 1, i % 50), i % 401, i, \
             IF(i % 100, ELT(1 + i % 2, 'view', 'buy'), 'refund'), i % 1000, MD5(i), i FROM r"
        ))
        .await;
    }
}

async fn events(count: u32) -> Connection {
    let mut c = Connection::new();
    c.ok("CREATE TABLE e (id INT PRIMARY KEY, tenant INT, usr INT, at INT, kind VARCHAR(9), n INT, \
          path VARCHAR(32), x INT, KEY (tenant), KEY (usr), KEY (at), KEY (kind, n), KEY (path(5)))")
        .await;
    add_events(&mut c, 0, count).await;
    c
}

#[tokio::test]
async fn few_rows_are_read_whatever_the_statistics_say() {
    let cases = [
        ("SELECT MIN(id), MAX(id) FROM e", 2),
        ("SELECT MIN(at), MAX(usr) FROM e", 2),
        (WIDE_AND_NARROW, 82),
        ("SELECT * FROM e WHERE tenant = 1 AND at > 3918", 170),
        ("SELECT * FROM e WHERE tenant = 1 AND kind = 'refund'", 80),
        ("SELECT * FROM e WHERE tenant = 1 ORDER BY id DESC LIMIT 20", 20),
        ("SELECT * FROM e WHERE tenant = 1 ORDER BY at DESC LIMIT 20", 41),
        ("SELECT * FROM e WHERE usr = 7 ORDER BY at DESC LIMIT 20", 20),
        ("SELECT * FROM e WHERE tenant = 1 AND id > 3000 ORDER BY id LIMIT 5", 5),
        ("SELECT * FROM e WHERE (at, id) > (3000, 1) ORDER BY at, id LIMIT 5", 5),
        ("SELECT * FROM e WHERE path LIKE 'ab%'", 30),
        ("SELECT * FROM e WHERE path BETWEEN 'ab1' AND 'ab9'", 30),
        ("SELECT * FROM e WHERE kind NOT IN ('view', 'buy')", 40),
        ("SELECT * FROM e WHERE usr = 7 OR usr IS NULL OR at < 5", 14),
        ("SELECT * FROM e WHERE (NULL IS NULL OR at = NULL) AND (7 IS NULL OR usr = 7)", 14),
        ("SELECT * FROM e WHERE (7 = -1 OR usr = 7) AND ('' = '' OR kind = '')", 14),
        ("SELECT * FROM e WHERE CAST('a' AS CHAR) IS NULL OR 1.5 = 0 OR usr = 7", 14),
        ("SELECT * FROM e WHERE usr = COALESCE(7, usr) AND at = IFNULL(NULL, at)", 14),
        ("SELECT * FROM e WHERE CASE WHEN 7 IS NULL THEN TRUE ELSE usr = 7 END", 14),
        ("UPDATE e SET x = x WHERE usr = IF(7 > 0, 7, usr)", 14),
        ("SELECT * FROM e WHERE at NOT BETWEEN 3 AND 3998", 4),
        ("SELECT * FROM e WHERE id = 5 OR 1 = 0", 1),
        ("SELECT * FROM e WHERE id = 5 OR at = 7 OR FALSE", 2),
        ("SELECT * FROM e WHERE NOT (id > 5 OR x < 3)", 5),
        ("SELECT * FROM e WHERE NOT (at > 2 AND at < 3999)", 4),
        ("SELECT * FROM e WHERE path LIKE 'ab%' ESCAPE '!'", 30),
        ("SELECT * FROM e WHERE kind = BINARY 'refund'", 40),
        ("SELECT DISTINCT kind FROM e", 3),
        ("SELECT kind, MIN(n), MAX(n) FROM e GROUP BY kind", 6),
        ("SELECT COUNT(DISTINCT tenant) FROM e", 26),
        (&format!("{WIDE_AND_NARROW} FOR UPDATE"), 82),
        ("UPDATE e SET x = x WHERE tenant = 1 AND at > 3918", 82),
        ("DELETE FROM e WHERE id > 5 AND at > 3918 AND x = 0", 82),
    ];
    let mut c = events(1000).await;
    c.analyze().await;
    add_events(&mut c, 1000, 4000).await;
    let answers = c.check_reads(&cases).await;
    c.state.statistics.clear();
    assert_eq!(c.check_reads(&cases).await, answers);
    let plan = c.ok(&format!("EXPLAIN {WIDE_AND_NARROW}")).await;
    assert!(plan.contains("|range|") && plan.contains("|at|5|NULL|82|"), "{plan}");
    c.analyze().await;
    assert_eq!(c.check_reads(&cases).await, answers);
    let tuples = [
        ("SELECT * FROM e WHERE (usr, x) IN (SELECT id, 1 FROM e WHERE id < 3)", 30),
        ("SELECT * FROM e WHERE (kind, n) IN (SELECT kind, 1 FROM e WHERE id < 3)", 20),
        ("SELECT * FROM e WHERE (usr, x) IN (SELECT MAX(id), 7 FROM e WHERE id < 8)", 30),
        ("SELECT * FROM e WHERE (id, x) IN (SELECT at, 2 FROM e WHERE id < 4) FOR UPDATE", 6),
    ];
    let found = c.check_reads(&tuples).await;
    assert_eq!(Vec::from_iter(found.iter().map(Vec::len)), [1, 4, 1, 1]);

    for (sql, method) in [
        ("SELECT kind, n FROM e WHERE n = 500", "skipping its first column"),
        ("SELECT x FROM e WHERE kind = 'refund' AND n % 200 = 0", "checking entries"),
        ("SELECT x FROM e WHERE usr < 40 AND at > 3600", "intersected with"),
        ("SELECT x FROM e WHERE tenant = 1", "Table scan"),
        ("SELECT x FROM e ORDER BY at LIMIT 2 OFFSET 500", "using at"),
        ("SELECT COUNT(*) FROM e", "using tenant, covering"),
    ] {
        let plan = c.ok(&format!("EXPLAIN FORMAT=TREE {sql}")).await;
        assert!(plan.contains(method), "{sql}: {plan}");
        let scanned = sql.replace("FROM e", "FROM e USE INDEX ()");
        let answers = c.check_reads(&[(sql, 4000), (&scanned, 4000)]).await;
        assert_eq!(answers[0], answers[1], "{sql}");
    }
    c.state.settings.optimizer = Switches::stored("min_max_seek=off,loose_index_scan=off");
    for sql in ["SELECT MIN(id), MAX(id) FROM e", "SELECT DISTINCT kind FROM e"] {
        assert_eq!(c.run(sql, &[]).await.unwrap().outcome.rows_examined, 4000, "{sql}");
    }
}

#[tokio::test]
async fn a_locking_read_searches_for_all_conditions_on_a_column() {
    let mut c = events(1000).await;
    c.ok("CREATE TABLE x (id INT PRIMARY KEY, a INT, b INT, KEY (a, b))").await;
    c.ok("INSERT INTO x SELECT id, tenant, id FROM e").await;
    c.ok("CREATE TABLE t (id INT PRIMARY KEY, a INT, is_alone INT)").await;
    // Each case has the value of the first outer row, which matches, and that of the other 49.
    for (conditions, first, others) in [
        ("x.a = 1 AND x.a = t.a", 1, "2"),
        ("x.a = 1 AND x.a = t.a", 1, "NULL"),
        ("x.a = 1 AND x.a >= t.a", 1, "2"),
        ("x.a = t.a AND x.a = 2", 2, "1"),
        ("x.a = t.a AND x.a IN (2, 4)", 2, "1"),
        ("x.a = t.a AND x.a BETWEEN 2 AND 4", 2, "1"),
        ("x.a = t.a AND x.a <> 1", 2, "1"),
    ] {
        let rows = format!("SELECT id, IF(id = 1, {first}, {others}), 0 FROM e WHERE id <= 50");
        c.ok(&format!("REPLACE INTO t {rows}")).await;
        let matches = format!("SELECT 1 FROM x WHERE {conditions} AND x.b >= t.id");
        let update = format!("UPDATE t SET is_alone = 1 WHERE NOT EXISTS ({matches})");
        c.check_reads(&[(&update, 51)]).await;
        assert_eq!(c.ok("SELECT id FROM t WHERE NOT is_alone").await, "1", "{conditions}");
    }
    let listed = "SELECT id FROM x WHERE a IN (1, 2) AND a > 1 FOR UPDATE";
    assert_eq!(c.check_reads(&[(listed, 20)]).await[0].len(), 20);
}

#[tokio::test]
async fn a_change_of_index_keeps_the_snapshot_and_the_own_writes() {
    let mut c = events(1000).await;
    let mut other = c.another();
    for isolation in [Isolation::RepeatableRead, Isolation::ReadCommitted] {
        c.isolation = isolation;
        c.ok("BEGIN; SELECT * FROM e WHERE id = 1").await;
        other.ok("UPDATE e SET usr = usr + 1, at = at + 400 WHERE id % 50 = 7").await;
        c.ok("UPDATE e SET at = 1500 - at, kind = 'own' WHERE id % 100 IN (7, 8)").await;
        c.ok("DELETE FROM e WHERE usr = 9 LIMIT 1").await;
        for sql in [
            "SELECT id FROM e WHERE id > 5 AND at > 950 ORDER BY id",
            "SELECT id, x FROM e WHERE usr < 20 ORDER BY at DESC, id DESC LIMIT 30",
            "SELECT id, x FROM e WHERE usr < 100 AND x % 50 = 7 ORDER BY at, id LIMIT 30",
            "SELECT kind, MIN(n), MAX(n) FROM e GROUP BY kind ORDER BY kind",
            "SELECT id, x FROM e WHERE at % 2 ORDER BY at, id LIMIT 5 OFFSET 300",
        ] {
            let scanned = c.ok(&sql.replace("FROM e", "FROM e USE INDEX ()")).await;
            assert_eq!(c.ok(sql).await, scanned, "{sql}");
        }
        c.ok("COMMIT").await;
    }
}

#[tokio::test]
async fn a_join_is_planned_again_for_parameters_that_select_other_numbers_of_rows() {
    let mut c = events(1000).await;
    c.analyze().await;
    let mut accepts = |sql: &str, first: i64, second: i64| {
        let statement = underpin_sql_query::parse(sql.as_bytes(), SqlMode::default()).unwrap();
        let plan = statement.plan(&mut c.state, &Context::default(), &[Value::Int(first)]);
        plan.unwrap().accepts(&[Value::Int(second)])
    };
    let join = "SELECT 1 FROM e a JOIN e b ON b.id = a.x WHERE a.tenant = ?";
    assert!(accepts(join, 2, 4) && !accepts(join, 2, 1) && !accepts(join, 1, 2));
    let page = "SELECT x FROM e ORDER BY at LIMIT ?";
    assert!(accepts(page, 10, 20) && !accepts(page, 10, 900));
    assert!(accepts("SELECT x FROM e WHERE tenant = ?", 2, 1));
}

#[tokio::test]
async fn an_optional_filter_is_planned_again_when_it_is_turned_on_or_off() {
    let mut c = events(1000).await;
    let sql = "SELECT id FROM e WHERE (? = '' OR kind = ?) AND usr = COALESCE(?, usr)";
    let given = |kind: &str, user: Value| [Value::from(kind), Value::from(kind), user];
    for (values, rows) in [
        (given("refund", Value::Null), 10),
        (given("", Value::Int(7)), 3),
        (given("", Value::Null), 1000),
    ] {
        let answer = c.run(sql, &values).await.unwrap();
        assert_eq!((answer.rows.len() as u64, answer.outcome.rows_examined), (rows, rows));
    }
    let statement = underpin_sql_query::parse(sql.as_bytes(), SqlMode::default()).unwrap();
    let plan = statement.plan(&mut c.state, &Context::default(), &given("buy", Value::Int(1)));
    let plan = plan.unwrap();
    assert!(plan.accepts(&given("view", Value::Int(2))));
    assert!(!plan.accepts(&given("", Value::Int(2))));
}

#[tokio::test]
async fn two_conditions_on_a_prefix_index_find_a_row_that_equals_both() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE p (id INT PRIMARY KEY, s VARCHAR(9), KEY (s(2)))").await;
    c.ok("INSERT INTO p VALUES (1, 'ssa')").await;
    assert_eq!(c.ok("SELECT id FROM p WHERE s = 'ssa' AND s = 'ßa' FOR UPDATE").await, "1");
}

/// MySQL uses the index for each of these conditions.
#[tokio::test]
async fn a_number_from_json_is_looked_up_in_the_column_that_is_generated_from_it() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY, doc JSON, owner INT AS (doc->>'$.owner'), \
          price DECIMAL(8,2) AS (doc->'$.price') STORED, KEY (owner), KEY (price)); \
          INSERT INTO t (id, doc) WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r \
          LIMIT 200) SELECT i, JSON_OBJECT('owner', i, 'price', i + 0.5) FROM r")
        .await;
    for (condition, ids) in [
        ("doc->>'$.owner' = 7", &["7"][..]),
        ("7 = JSON_EXTRACT(doc, '$.owner')", &["7"]),
        ("doc->>'$.owner' IN (7, 8)", &["7", "8"]),
        ("doc->'$.owner' IN (7, -1, -2, -3, -4, -5, -6, -7, -8)", &["7"]),
        ("doc->'$.owner' BETWEEN 7 AND 8", &["7", "8"]),
        ("doc->>'$.owner' > 199 OR id = 1", &["1", "200"]),
        ("doc->'$.price' <= 2.5", &["1", "2"]),
    ] {
        let query = format!("SELECT id FROM t WHERE {condition}");
        assert_eq!(c.check_reads(&[(&query, 2)]).await, [ids], "{condition}");
    }
    c.check_reads(&[("DELETE FROM t WHERE doc->>'$.owner' = 7", 1)]).await;
    let found =
        c.run("SELECT id FROM t WHERE doc->>'$.owner' = ?", &[Value::Int(8)]).await.unwrap();
    assert_eq!((found.rows, found.outcome.rows_examined), (vec!["8".to_owned()], 1));
}
