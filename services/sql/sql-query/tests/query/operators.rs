//! The work of operators grows with their rows, and their faster ways change no result.

use resources::compute;

use crate::connection::Connection;
use crate::plans::thousand_rows;

#[tokio::test]
async fn ten_times_the_rows_take_about_ten_times_the_work() {
    let mut c = thousand_rows().await;
    let window =
        |call: &str, frame: &str| format!("SELECT {call} OVER (ORDER BY n {frame}) FROM #");
    let rest = "BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING";
    for sql in [
        &window("SUM(n)", &format!("ROWS {rest}")),
        &window("MAX(s)", &format!("RANGE {rest}")),
        &window("AVG(n)", "ROWS BETWEEN @ PRECEDING AND @ FOLLOWING"),
        &window("BIT_XOR(n)", "RANGE @ PRECEDING"),
        &window("STD(n)", "ROWS UNBOUNDED PRECEDING"),
        &window("NTH_VALUE(n, @)", &format!("RANGE {rest}")),
        "SELECT CUME_DIST() OVER w, COUNT(*) OVER w FROM # WINDOW w AS (ORDER BY n % 2)",
        "SELECT DISTINCT s FROM #",
        "SELECT s FROM # ORDER BY n % 7, s LIMIT @",
        "SELECT n DIV 2 h, COUNT(DISTINCT s), MIN(s) FROM # GROUP BY h WITH ROLLUP",
        "SELECT n DIV 2 h, SUM(n) FROM # GROUP BY h",
        "SELECT n % 2 FROM # EXCEPT ALL SELECT n FROM # UNION SELECT n FROM #",
        "SELECT n FROM # INTERSECT SELECT n + 1 FROM #",
    ] {
        let mut work = Vec::new();
        for rows in [100, 1000] {
            let sql = sql.replace('#', &format!("t WHERE id <= {rows}"));
            let before = compute::spent();
            c.ok(&sql.replace('@', &(rows / 4).to_string())).await;
            work.push(compute::spent() - before);
        }
        assert!(work[1] < 13 * work[0], "{sql}: {work:?}");
    }
}

/// The definition of a frame is the aggregate of a subquery.
#[tokio::test]
async fn a_wide_frame_has_the_aggregate_of_its_rows() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE t (id INT PRIMARY KEY, k INT, d DECIMAL(9,2), s VARCHAR(9), KEY (k))").await;
    c.state.settings.recursion_depth_max = 10_000;
    let numbers = "WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r LIMIT 2100)";
    let values =
        "i, i * i DIV 90, NULLIF(i * 37 % 23, 4) / 4, ELT(1 + i * i % 7, 'a', 'A', 'b', 'B')";
    c.ok(&format!("INSERT INTO t {numbers} SELECT {values} FROM r")).await;
    for (frame, rows) in [
        (
            "ORDER BY id ROWS BETWEEN 9 PRECEDING AND 3 FOLLOWING",
            "b.id BETWEEN a.id - 9 AND a.id + 3",
        ),
        ("ORDER BY id ROWS BETWEEN 2 FOLLOWING AND UNBOUNDED FOLLOWING", "b.id >= a.id + 2"),
        ("ORDER BY k RANGE BETWEEN 4 PRECEDING AND 1 PRECEDING", "b.k BETWEEN a.k - 4 AND a.k - 1"),
    ] {
        for call in ["AVG(d)", "COUNT(d)", "MIN(s)", "MAX(s)", "BIT_OR(k)"] {
            let seen = format!("SELECT {call} OVER ({frame}) FROM t WHERE id < 45 ORDER BY id");
            let defined = format!("(SELECT {call} FROM t b WHERE b.id < 45 AND {rows})");
            let defined = format!("SELECT {defined} FROM t a WHERE id < 45 ORDER BY id");
            assert_eq!(c.ok(&seen).await, c.ok(&defined).await, "{seen}");
        }
    }
    let calls = ["SUM(d * 1e-1)", "VAR_SAMP(d)"];
    let seen = calls.map(|call| format!("ROUND({call} OVER w, 8)")).join(", ");
    let seen = format!("SELECT {seen} FROM t WINDOW w AS (ORDER BY id ROWS 2059 PRECEDING)");
    let defined = calls.map(|call| format!("ROUND({call}, 8)")).join(", ");
    let defined = c.ok(&format!("SELECT {defined} FROM t WHERE id > 40")).await;
    assert_eq!(c.ok(&format!("{seen} ORDER BY id DESC LIMIT 1")).await, defined);
}

#[tokio::test]
async fn a_constant_raises_its_conditions_only_for_the_rows_that_reach_it() {
    let mut c = thousand_rows().await;
    for (condition, count, warnings) in [
        ("n > 2 * 450 AND n <> '950'", 99, 0),
        ("n > 990 AND 1 / 0 IS NULL", 10, 10),
        ("IF(n < 0, 9223372036854775807 + 1, n) > 990", 10, 0),
        ("NULLIF(n, n) AND n / 0", 0, 0),
    ] {
        // One operand, so that the planner does not check a constant part by itself.
        let sql = format!("SELECT COUNT(*) FROM t WHERE n < 0 OR {condition}");
        let answer = c.run(&sql, &[]).await.unwrap();
        assert_eq!(
            (&answer.rows[0], answer.warnings.len()),
            (&count.to_string(), warnings),
            "{sql}"
        );
    }
    assert_eq!(c.code("SELECT SUM(IF(n < 999, 0, 9223372036854775807 + 1)) FROM t").await, 1690);
}
