//! The bounds on memory, nesting and time.

use std::sync::Arc;

use sql_types::SqlMode;

use crate::connection::Connection;
use crate::plans::thousand_rows;

#[tokio::test]
async fn spilling_changes_no_result() {
    let (mut c, directory) = (thousand_rows().await, tempfile::tempdir().unwrap());
    for sql in [
        "SELECT id, s FROM t ORDER BY n % 7, s DESC",
        "SELECT a.id, b.s FROM t a LEFT JOIN t b ON b.n DIV 2 = a.n",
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
