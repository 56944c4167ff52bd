//! Runs the scripts in `tests/scripts`. Their answers come from MySQL 8.4, through `record.py`.
//!
//! A line that begins with `> ` is a statement, and indented lines continue it. Its answer follows.
//! Rows are sorted unless the statement has an ORDER BY.

use underpin_sql_query::Switches;

use crate::connection::Connection;
use crate::fragments::Nodes;

async fn answer(connection: &mut Connection, sql: &str) -> Vec<String> {
    let mut answer = match connection.run(sql, &[]).await {
        Ok(answer) => answer,
        Err(error) => return vec![format!("error {}", error.code)],
    };
    let Some(columns) = answer.columns else {
        return match (answer.outcome.affected_rows, answer.outcome.insert_id) {
            (0, 0) => Vec::new(),
            (rows, 0) => vec![format!("affected {rows}")],
            (rows, id) => vec![format!("affected {rows}, id {id}")],
        };
    };
    if !sql.contains("ORDER BY") {
        answer.rows.sort();
    }
    let names: Vec<String> = columns.into_iter().map(|column| column.name).collect();
    let rows = answer.rows.iter().map(|row| format!("|{row}|"));
    [format!("[{}]", names.join("|"))].into_iter().chain(rows).collect()
}

/// The flags of `optimizer_switch` with which a script is run again.
const REWRITES_OFF: &str = "semijoin=off,subquery_to_derived=off,derived_condition_pushdown=off,\
    simplify_conditions=off,join_reordering=off,hash_join=off,index_merge=off,\
    use_index_extensions=off,loose_index_scan=off,min_max_seek=off,prefer_ordering_index=off,\
    semijoin_in_writes=off,derived_join_pushdown=off,decorrelate_aggregates=off";

/// Runs a script with its secondary indexes, without them, without the planner's rewrites, with
/// statistics, and with all rows after the first of each range read by another node.
async fn check(script: &str) {
    let mut cases: Vec<(String, Vec<&str>)> = Vec::new();
    for line in script.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match (line.strip_prefix("> "), cases.last_mut()) {
            (Some(sql), _) => cases.push((sql.into(), Vec::new())),
            (None, Some((sql, _))) if line.starts_with("  ") => sql.push_str(&line[1..]),
            (None, case) => case.unwrap().1.push(line),
        }
    }
    let runs =
        [(false, "", false), (true, "", false), (false, REWRITES_OFF, false), (false, "", true)];
    let nodes = Nodes::start(1);
    let runs = runs.map(|run| (Connection::new(), run)).into_iter();
    for (mut connection, (hides_indexes, flags, analyzes)) in
        runs.chain([(nodes.connect(), (false, "", false))])
    {
        let mut differences = String::new();
        connection.hides_indexes = hides_indexes;
        connection.state.settings.optimizer = Switches::stored(flags);
        for (sql, expected) in &cases {
            let seen = answer(&mut connection, sql).await;
            if analyzes && sql.starts_with("INSERT") {
                connection.analyze().await;
            }
            if seen != *expected {
                differences += &format!("\n> {sql}\n  MySQL: {expected:?}\n  seen:  {seen:?}");
            }
        }
        assert!(
            differences.is_empty(),
            "hidden: {hides_indexes}, analyzed: {analyzes}, {flags}{differences}"
        );
        connection.verify().await;
    }
}

/// MySQL refuses these forms, but a stored view may have them. The answers are those of the last
/// release that had another parser.
#[tokio::test]
async fn forms_that_earlier_releases_accepted_keep_their_meaning() {
    let mut c = Connection::new();
    c.ok("CREATE TABLE b (id INT PRIMARY KEY); INSERT INTO b VALUES (1), (2), (4)").await;
    for (sql, expected) in [
        ("SELECT COUNT(*) FROM (b x, b y JOIN b z ON x.id = z.id)", "9"),
        ("SELECT COUNT(t.id) FROM ('b') t, DUAL", "3"),
        ("SELECT id FROM b ORDER BY id OFFSET 2 LIMIT 1", "4"),
        ("SELECT id FROM b ORDER BY id FOR UPDATE LIMIT (1)", "1"),
        ("SELECT (*) FROM b WHERE id = 1 + NOT 0 LIMIT ALL", "2"),
        ("WITH rank (n INT) AS (SELECT 1) SELECT SQL_CACHE n FROM rank", "1"),
    ] {
        assert!(matches!(c.code(sql).await, 1054 | 1064), "{sql}");
        c.ok(&format!("CREATE VIEW v (n) AS {sql}")).await;
        assert_eq!(c.ok("TABLE v").await, expected, "{sql}");
    }
}

macro_rules! scripts {
    ($($name:ident)*) => {$(
        #[tokio::test]
        async fn $name() {
            let path = concat!("tests/scripts/", stringify!($name), ".txt");
            check(&std::fs::read_to_string(path).unwrap()).await;
        }
    )*};
}

scripts!(syntax grammar joins indexes paths grouping subqueries sets windows inserts changes foreign_keys rewrites second_plans zero_dates);
