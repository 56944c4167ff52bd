//! The bounds on memory, nesting and time.

use std::sync::Arc;

use resources::{Interrupt, Request, Resources, compute};
use sql_types::SqlMode;

use crate::connection::Connection;
use crate::plans::thousand_rows;

#[tokio::test]
async fn spilling_changes_no_result() {
    let (mut c, directory) = (thousand_rows().await, tempfile::tempdir().unwrap());
    for sql in [
        "SELECT id, s FROM t ORDER BY n % 7, s DESC",
        "SELECT a.id, b.s FROM t a LEFT JOIN t b ON b.n DIV 2 = a.n",
        // With long keys, the index of the spilled rows has several levels on disk.
        "SELECT a.id, b.id FROM t a LEFT JOIN t b ON LPAD(b.n DIV 7 * 2, 600, 0) = LPAD(a.n, 600, 0)",
        "SELECT id, LPAD(n, 6000, 0) IN (SELECT LPAD(n * 3, 6000, 0) FROM t WHERE id < 40) \
         FROM t WHERE id < 130",
        "SELECT n DIV 2 h, COUNT(*), MAX(s) FROM t GROUP BY h ORDER BY h",
        "SELECT DISTINCT n * 7 % 900 FROM t",
        "SELECT COUNT(DISTINCT n % 900), SUM(DISTINCT n % 900), COUNT(*) FROM t",
        "WITH c AS (SELECT DISTINCT s FROM t) SELECT s FROM c UNION ALL SELECT s FROM c",
        "SELECT id, RANK() OVER w, LAG(s, 300) OVER w, SUM(n) OVER (w RANGE 9 PRECEDING), \
         COUNT(*) OVER () FROM t WINDOW w AS (ORDER BY n DIV 3) ORDER BY id",
        "SELECT id, NULLIF(n, 5) IN (SELECT n * 2 FROM t), \
         (n, NULL) IN (SELECT n * 3, s FROM t) FROM t",
        "SELECT id FROM t WHERE id IN (SELECT n + 7 FROM t) OR id < 0 ORDER BY id",
        "SELECT n DIV 2 h FROM t EXCEPT ALL SELECT n + 100 FROM t ORDER BY h",
        "SELECT n DIV 2 h FROM t INTERSECT SELECT n + 100 FROM t ORDER BY h",
    ] {
        c.state.settings = underpin_sql_query::Settings::default();
        let expected = c.ok(sql).await;
        c.state.settings.memory_bytes_max = 40_000;
        assert_eq!(c.code(sql).await, 3170, "{sql} fits into memory");
        c.state.settings.spill_directory = Some(Arc::new(directory.path().into()));
        assert_eq!(c.ok(sql).await, expected, "{sql}");
    }
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_cancelled_statement_stops() {
    let mut c = thousand_rows().await;
    c.state.cancelled = true;
    assert_eq!(c.code("SELECT COUNT(*) FROM t a, t b, t c, t d").await, 1317);
}

fn request(budget_bytes: usize) -> Request {
    let request =
        Resources::new(budget_bytes, 1).client("sql", ([127, 0, 0, 1], 1).into()).begin("");
    request.set_user(b"user");
    request
}

#[tokio::test]
async fn a_killed_request_stops_after_little_work() {
    let (mut c, request) = (thousand_rows().await, request(1 << 30));
    request.interrupt(Interrupt::TimedOut);
    let numbers = Vec::from_iter((0..2000).map(|it| it.to_string())).join(",");
    for sql in [
        "SELECT COUNT(*) FROM t a, t b, t c, t d".to_owned(),
        "SELECT a.id FROM t a, t b ORDER BY a.s, b.n".to_owned(),
        "SELECT SUM(n) OVER (ROWS 900 PRECEDING) FROM t".to_owned(),
        "SELECT REPEAT('a', 7000) LIKE CONCAT('%', REPEAT('a_', 2000), 'b%')".to_owned(),
        format!("SELECT 1 FROM t WHERE id IN ({numbers})"),
    ] {
        let before = compute::spent();
        assert_eq!(request.scope(Box::pin(c.code(&sql))).await, 3024, "{sql:.60}");
        assert!(compute::spent() - before < 1_000_000, "{sql:.60}");
    }
}

#[tokio::test]
async fn what_a_statement_holds_must_fit_the_budget() {
    let (mut c, directory) = (thousand_rows().await, tempfile::tempdir().unwrap());
    let sort = "SELECT id FROM t ORDER BY BINARY CONCAT(n, REPEAT('a', 3000))";
    let numbers = Vec::from_iter((0..5000).map(|it| it.to_string())).join(",");
    c.ok("CREATE TABLE wide (id INT PRIMARY KEY, s VARCHAR(2000))").await;
    for sql in [
        sort,
        "SELECT DISTINCT BINARY CONCAT(n, REPEAT('a', 3000)) FROM t",
        "SELECT JSON_ARRAYAGG(REPEAT('a', 3000)) FROM t",
        "SELECT GREATEST(SPACE(900000), SPACE(900000), SPACE(900000))",
        "SELECT JSON_VALID(CONCAT('[', REPEAT('1,', 100000), '1]'))",
        "INSERT INTO wide SELECT id, REPEAT('a', 1500) FROM t",
        &format!("SELECT 1 IN ({numbers})"),
    ] {
        assert_eq!(request(2 << 20).scope(Box::pin(c.code(sql))).await, 1041, "{sql:.60}");
    }
    let expected = c.ok(sort).await;
    c.state.settings.spill_directory = Some(Arc::new(directory.path().into()));
    assert_eq!(request(2 << 20).scope(Box::pin(c.ok(sort))).await, expected);
}

/// MySQL also stops at the argument that makes the result too long.
#[tokio::test]
async fn concat_does_not_evaluate_all_of_its_long_arguments() {
    let (mut c, arguments) = (Connection::new(), vec!["SPACE(40000000)"; 60].join(", "));
    let sql = format!("SELECT CONCAT({arguments}, @late := 1) IS NULL; SELECT @late");
    assert_eq!(request(100 << 20).scope(Box::pin(c.ok(&sql))).await, "NULL");
    assert_eq!(c.code(&format!("SELECT FIELD({arguments})")).await, 3170);
}

#[tokio::test]
async fn a_long_insert_of_literals_takes_little_memory_and_stores_the_same() {
    let mut c = Connection::new();
    let row = |id| format!(r"({id},-1.5,'a,(\'{id}',NULL,_binary 'x',0x41)");
    let rows = Vec::from_iter((0..3000).map(row)).join(",");
    for name in ["a", "b"] {
        let columns =
            "id INT PRIMARY KEY, d DECIMAL(3,1), s VARCHAR(20), n INT, b VARCHAR(1), h INT";
        c.ok(&format!("CREATE TABLE {name} ({columns})")).await;
    }
    // One subquery makes it an ordinary statement.
    let ordinary = format!("INSERT INTO a VALUES {rows}, ((SELECT 7), 0, '', 0, '', 0)");
    let upsert = " ON DUPLICATE KEY UPDATE n = 9";
    let ordinary = ordinary + upsert;
    assert_eq!(request(2 << 20).scope(Box::pin(c.code(&ordinary))).await, 1041);
    let expected = c.run(&ordinary, &[]).await.unwrap().outcome;
    let bulk = format!("INSERT INTO b VALUES {rows}, (7, 0, '', 0, '', 0){upsert}");
    let answer = request(2 << 20).scope(Box::pin(c.run(&bulk, &[]))).await;
    assert_eq!(answer.unwrap().outcome, expected);
    assert_eq!(c.ok("TABLE a").await, c.ok("TABLE b").await);
    for (last, message) in
        [("(1)", "at row 3001"), ("(1,'x','',0,'',0)", "at row 3001"), ("", "near")]
    {
        let error = c.run(&format!("REPLACE b VALUES {rows},{last}"), &[]).await.err().unwrap();
        assert!(error.message.contains(message), "{error}");
    }
}

#[tokio::test]
async fn a_long_insert_with_simple_calls_takes_little_memory_and_stores_the_same() {
    let mut c = Connection::new();
    let row = |id| {
        format!(
            "(-(0 - {id}), CONCAT(MD5(CAST({id} / 2 AS DECIMAL(9, 1))), LOWER(UNHEX('41')), \
             NOW() + INTERVAL 1 DAY, CASE WHEN 1 IN (1) THEN IF(1, '', NULL) END, CURRENT_TIMESTAMP, CURRENT_DATE(), \
             CURDATE(), UTC_TIMESTAMP(0), DATE '2020-1-2', FROM_BASE64('QQ=='), FROM_UNIXTIME(9), \
             JSON_OBJECT('a', JSON_ARRAY()), STR_TO_DATE('1.2.2020', '%d.%m.%Y')), \
             MD5(UUID_TO_BIN(UUID())))"
        )
    };
    let rows = Vec::from_iter((1..=200).map(row)).join(",");
    c.ok("CREATE TABLE a (id INT PRIMARY KEY, s VARCHAR(300), u VARCHAR(40))").await;
    let ordinary = format!("INSERT INTO a VALUES {rows}, ((SELECT 0), '', '')");
    assert_eq!(request(2 << 20).scope(Box::pin(c.code(&ordinary))).await, 1041);
    c.ok(&ordinary).await;
    // The times of two statements may differ.
    let stored = "SELECT id, LEFT(s, 33), LENGTH(s), RIGHT(s, 49) FROM a ORDER BY id";
    let expected = c.ok(stored).await;
    let bulk = format!("REPLACE a VALUES {rows}, (0, '', '')");
    request(2 << 20).scope(Box::pin(c.ok(&bulk))).await;
    assert_eq!(c.ok(stored).await, expected);
    assert_eq!(c.ok("SELECT COUNT(DISTINCT u) FROM a").await, "201");
    for (last, code) in [("MD5(1, 2)", 1582), ("NOW", 1054), ("MD5(1,)", 1064), ("DATE 'x'", 1525)]
    {
        assert_eq!(c.code(&format!("REPLACE a VALUES {rows}, (0, {last}, '')")).await, code);
    }
}

/// Each shape works at a modest depth, and at any depth it works or is refused.
#[tokio::test]
async fn no_nesting_overflows_the_stack() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)").await;
    for (head, open, core, close) in [
        ("SELECT ", "(", "1", ")"),
        ("SELECT ", "- ", "id FROM t", ""),
        ("SELECT ", "NOT ", "1", ""),
        ("SELECT ", "1 + ", "(SELECT 1)", ""),
        ("SELECT ", "1 AND ", "1", ""),
        ("SELECT ", "ABS(", "1", ")"),
        ("SELECT ", "@a := ", "1", ""),
        ("SELECT ", "CASE WHEN 1 THEN ", "1", " END"),
        ("SELECT ", "(SELECT ", "1", " FROM t)"),
        ("SELECT ", "1 IN (SELECT ", "1", ")"),
        ("", "(", "SELECT 1", ")"),
        ("", "SELECT 1 UNION ", "SELECT 1", ""),
        ("", "SELECT 1 UNION (", "SELECT 1", ")"),
        ("", "SELECT * FROM (", "SELECT 1", " LIMIT 1) d"),
        ("", "SELECT id + id id FROM (", "TABLE t", ") d"),
        ("", "WITH c AS (", "SELECT 1", ") TABLE c"),
        ("SELECT 1 FROM ", "(", "t", ")"),
        ("SELECT 1 FROM ", "t # LEFT JOIN ", "t", " ON 1"),
        ("SELECT 1 FROM ", "{OJ ", "t", "}"),
        ("SELECT 1 FROM ", "(t #, ", "t", ")"),
        ("", "SELECT 1 FROM ((", "SELECT 1", ") UNION SELECT 2) d"),
        ("SELECT ", "{fn ", "1", "}"),
        ("SELECT ", "((", "SELECT 1", ") LIMIT 1)"),
        ("SELECT ", "+", "1", ""),
        ("SELECT ", "INTERVAL(1, ", "1", ")"),
        ("SELECT ", "SUM(1) OVER (ORDER BY (SELECT ", "1", "))"),
    ] {
        for depth in [10, 60, 250, 2100] {
            let opening = (0..depth).map(|at| open.replace('#', &format!("a{at}")));
            let sql = format!("{head}{}{core}{}", opening.collect::<String>(), close.repeat(depth));
            let code = c.code(&sql).await;
            let refused = depth > 10 && matches!(code, 1116 | 1436 | 1473);
            assert!(code == 0 || refused, "{open} {depth} times gave error {code}");
        }
    }
}

/// The parser reports each token that it consumes, so one that went back would report more.
#[test]
fn parentheses_are_read_once() {
    let list = vec!["1"; 2000].join(",");
    let work = |head: &str, depth: usize, tail: &str| {
        let sql = format!("{head}{}SELECT {list}{}{tail}", "(".repeat(depth), ")".repeat(depth));
        let before = compute::spent();
        underpin_sql_query::parse(sql.as_bytes(), SqlMode::default()).unwrap();
        compute::spent() - before
    };
    for (head, tail) in [("", ""), ("DO ", ""), ("DO 1 IN ", ""), ("SELECT 1 FROM ", " t")] {
        assert!(work(head, 200, tail) < 2 * work(head, 1, tail), "{head}");
    }
}

#[test]
fn strings_hold_any_bytes() {
    let tokens =
        underpin_sql_query::syntax::tokenize(b"'\xff\0\\0\\'''\\%'", SqlMode::default()).unwrap();
    assert_eq!(
        underpin_sql_query::syntax::string_bytes(&tokens[0].token).unwrap(),
        b"\xff\0\0''\\%"
    );
}

/// Drops or repeats each word of the scripts' statements in turn.
#[tokio::test]
async fn damaged_statements_get_errors_and_no_panic() {
    let mut count = 0;
    for name in ["joins", "grouping", "subqueries", "sets", "windows", "changes"] {
        let mut c = Connection::new();
        let script = std::fs::read_to_string(format!("tests/scripts/{name}.txt")).unwrap();
        for sql in script.replace("\n  ", " ").lines().filter_map(|line| line.strip_prefix("> ")) {
            if sql.starts_with("CREATE") || sql.starts_with("SET") {
                c.ok(sql).await;
                continue;
            }
            c.code(sql).await;
            let words: Vec<&str> = sql.split(' ').collect();
            for at in 0..words.len() {
                for (end, start) in [(at, at + 1), (at + 1, at)] {
                    let damaged = [&words[..end], &words[start..]].concat().join(" ");
                    assert_ne!(c.code(&damaged).await, 1105, "{damaged}");
                    count += 1;
                }
            }
        }
    }
    assert!(count > 4000, "only {count} statements");
}
