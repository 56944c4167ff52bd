//! Texts that differ only in their literals share a tree and a plan, and nobody can tell.

use super::{engine, plain_session, run, session};
use kit::testing::Cluster;
use sql_engine::execution;
use sql_engine::results::Collected;
use sql_engine::session::Session;

const TYPES: [&str; 16] = [
    "INT",
    "BIGINT UNSIGNED",
    "DECIMAL(20, 2)",
    "FLOAT(5, 2)",
    "DOUBLE",
    "YEAR",
    "BIT(8)",
    "DATE",
    "DATETIME",
    "TIME",
    "VARCHAR(20)",
    "CHAR(5) CHARSET latin1",
    "VARCHAR(20) CHARSET utf8mb3",
    "VARBINARY(20)",
    "ENUM('a', '20')",
    "JSON",
];
/// Neighbours are of one kind, so that each meets the plan of the one before it.
const LITERALS: &str = "1 20 0 2020 20200102 9223372036854775807 1.5 1.50 20.0 1.1 \
    '1' '20' '' '0.5' '1x' 'a' 'A' 'é' 'ж' '😀' '2020-01-02' '2020-13-45' '10:00' 'it''s' '\\'' '1'";

/// All that a client sees of a statement.
async fn observe(session: &mut Session, text: &str) -> String {
    let mut result = Collected::default();
    let error = execution::collect(session, text.as_bytes(), &mut result).await.err();
    let columns = Vec::from_iter(result.columns.iter().map(|it| (&it.name, &it.ty)));
    let seen =
        format!("{error:?} {columns:?} {:?} {}", result.texts(), result.outcome.affected_rows);
    seen + &run(session, "SHOW WARNINGS").await.unwrap()
}

/// How many statements were parsed and planned, and how many rows were read, for a text.
async fn cost(session: &mut Session, text: &str) -> [u64; 3] {
    let counts = |session: &Session| {
        let all = &session.engine().statistics;
        [all.parses.get(), all.plans.get(), all.rows_examined.get()]
    };
    let before = counts(session);
    run(session, text).await.unwrap();
    std::array::from_fn(|at| counts(session)[at] - before[at])
}

/// Runs statements with each literal in place of `$`, with templates and without, on a column of
/// each type.
async fn compare(settings: &str, statements: &[&str]) {
    let (one, other) = (Cluster::new(1), Cluster::new(1));
    let (kept, plain) =
        (&mut session(&engine(&one, 1)).await, &mut plain_session(&engine(&other, 1)).await);
    for ty in TYPES {
        let key = if ty == "JSON" { "" } else { ", KEY (c)" };
        let table = format!(
            "{settings}; DROP TABLE IF EXISTS t; \
             CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, c {ty} {key})"
        );
        run(kept, &table).await.unwrap();
        run(plain, &table).await.unwrap();
        for statement in ["INSERT INTO t (c) VALUES ($)", "TABLE t"].iter().chain(statements) {
            let literals = LITERALS.split(' ').take(if statement.contains('$') { 99 } else { 1 });
            for text in literals.map(|literal| statement.replace('$', literal)) {
                assert_eq!(observe(kept, &text).await, observe(plain, &text).await, "{ty}: {text}");
            }
        }
    }
    let plans = |session: &Session| session.engine().statistics.plans.get();
    assert!(plans(kept) < plans(plain), "no plan was used twice");
}

#[tokio::test(start_paused = true)]
async fn a_condition_gets_the_same_answer_with_a_template_as_without() {
    let statements = [
        "SELECT id FROM t WHERE c = $ ORDER BY id",
        "SELECT id FROM t WHERE c BETWEEN $ AND '5' OR c IN ($, 20) ORDER BY id",
        "SELECT id FROM t WHERE c NOT IN ($, $, $, $, $, $, $, $, $) AND id > 3 ORDER BY id",
    ];
    compare("SET sql_mode = ''", &statements).await;
}

#[tokio::test(start_paused = true)]
async fn writes_and_names_are_the_same_with_a_template_as_without() {
    let statements = [
        "SELECT c = $, (SELECT 1 FROM t WHERE c = $ LIMIT 1) FROM t WHERE id = 1 GROUP BY c = $",
        "UPDATE t SET c = c + $ WHERE id = 2",
        "TABLE t",
    ];
    compare("SET NAMES utf8mb3", &statements).await;
}

#[tokio::test]
async fn only_the_first_text_of_a_kind_is_parsed_and_planned() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    run(session, "CREATE TABLE t (id INT PRIMARY KEY, k INT, c CHAR(20), KEY (k))").await.unwrap();
    let transaction = |id: u64| {
        format!(
            "BEGIN; INSERT INTO t VALUES ({id}, {id}, 'row {id}'); SELECT c FROM t WHERE id = {id};
             /* a comment */ SELECT DISTINCT c FROM t WHERE id BETWEEN {id} AND {id}0 ORDER BY c;
             UPDATE t SET k = k + 1, c = '{id}' WHERE id = {id}; DELETE FROM t WHERE k = {id}; COMMIT"
        )
    };
    assert_eq!(cost(session, &transaction(1)).await[..2], [7, 5]);
    for id in [7, 12_345] {
        run(session, "SET autocommit = 0; SET autocommit = 1").await.unwrap();
        assert_eq!(cost(session, &transaction(id)).await[..2], [0, 0]);
    }
    assert_eq!(
        run(session, "SELECT * FROM t WHERE id > 1").await.unwrap(),
        "7 8 7\n12345 12346 12345"
    );
}

#[tokio::test]
async fn literals_that_shape_a_statement_are_never_taken_from_another() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let table =
        "CREATE TABLE t (a INT PRIMARY KEY, b CHAR(3)); INSERT INTO t VALUES (1, 'y'), (2, 'x')";
    run(session, table).await.unwrap();
    for (text, expected) in [
        ("SELECT a, b FROM t ORDER BY 1 LIMIT 1", "1 y"),
        ("SELECT a, b FROM t ORDER BY 2 LIMIT 1", "2 x"),
        ("SELECT a, b FROM t ORDER BY 2 LIMIT 2", "2 x\n1 y"),
        ("SELECT a FROM t WHERE b = '' 'x'", "2"),
        ("SELECT a FROM t WHERE b = 'y' ''", "1"),
        ("SELECT a FROM t WHERE b = x'78'", "2"),
        ("SELECT a FROM t WHERE b = x'79'", "1"),
        ("SELECT a FROM t /* it's */ WHERE a = 1 /* it's */", "1"),
        ("SELECT a FROM t /* it's */ WHERE a = 2 /* it's */", "2"),
        ("SELECT a FROM t WHERE a = 1 /*!80000 + 1 */", "2"),
        ("SELECT a FROM t WHERE a = 1 /*!90000 + 1 */", "1"),
        ("SELECT a FROM t WHERE 1 = 1 AND a = 1e0", "1"),
        ("SELECT a FROM t WHERE 1 = 0 AND a = 1e0", ""),
        ("SELECT a FROM t WHERE a = 2 OR 1 = 0", "2"),
        ("SELECT a FROM t WHERE a = 2 OR 1 = 1", "1\n2"),
    ] {
        assert_eq!(run(session, text).await.unwrap(), expected, "{text}");
    }
    assert_eq!(run(session, "SELECT a FROM t WHERE a = ?").await.unwrap_err().code, 1064);
}

#[tokio::test]
async fn a_plan_ends_with_the_definitions_and_settings_that_it_was_made_for() {
    let cluster = Cluster::new(2);
    let (own, other) =
        (&mut session(&engine(&cluster, 1)).await, &mut session(&engine(&cluster, 2)).await);
    run(own, "CREATE TABLE t (a INT PRIMARY KEY); INSERT INTO t VALUES (1)").await.unwrap();
    let row = "SELECT * FROM t WHERE a = 1";
    let (case, pipes) = ("SELECT 'a' = 'A' FROM t", "SELECT a || 0 FROM t WHERE a = 1");
    for (is_own, change, query, before, after) in [
        (false, "ALTER TABLE t ADD b INT DEFAULT 2", row, "1", "1 2"),
        (false, "RENAME TABLE t TO u; CREATE VIEW t AS SELECT a, 3 FROM u", row, "1 2", "1 3"),
        (true, "CREATE TEMPORARY TABLE t SELECT 1 a, 4", row, "1 3", "1 4"),
        (true, "DROP TEMPORARY TABLE t", row, "1 4", "1 3"),
        (true, "CREATE DATABASE e; CREATE TABLE e.t SELECT 1 a, 5", row, "1 3", "1 3"),
        (true, "USE e", row, "1 3", "1 5"),
        (true, "SET collation_connection = utf8mb4_bin", case, "1", "0"),
        (true, "SET sql_mode = 'PIPES_AS_CONCAT'", pipes, "1", "10"),
    ] {
        assert_eq!(run(own, query).await.unwrap(), before, "{change}");
        assert_eq!(cost(own, query).await[..2], [0, 0], "{change}");
        run(if is_own { own } else { other }, change).await.unwrap();
        assert_eq!(run(own, query).await.unwrap(), after, "{change}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_skewed_literal_reads_as_few_rows_as_with_a_plan_of_its_own() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let (kept, plain) = (&mut session(&engine).await, &mut plain_session(&engine).await);
    let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, c INT, KEY (a), KEY (b));
        INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 1000)
        SELECT i + k, IF(i < 990, 0, i + k), IF(i > 9, 0, i + k + 1), i
        FROM n, (SELECT 0 k UNION SELECT 1000) m; ANALYZE TABLE t";
    run(kept, table).await.unwrap();
    for (first, second) in [
        ("a = 0", "a = 995"),
        ("a = 995 AND b = 0", "a = 0 AND b = 5"),
        ("id > 1998 AND b = 5", "id > 0 AND b = 5"),
    ] {
        let query = |condition| format!("SELECT SUM(c) FROM t WHERE {condition}");
        run(kept, &query(first)).await.unwrap();
        let [parses, plans, rows] = cost(kept, &query(second)).await;
        assert_eq!([parses, plans, rows], [0, 1, cost(plain, &query(second)).await[2]], "{second}");
    }
    assert_eq!(cost(kept, "SELECT SUM(c) FROM t WHERE a = 996").await[..2], [0, 0]);
}

#[tokio::test]
async fn a_join_is_planned_again_when_a_table_has_grown() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let join = "SELECT 1 FROM t x JOIN t y ON y.b = x.a WHERE x.a = 1";
    let fill = "INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
        LIMIT 600) SELECT i, i FROM n";
    run(session, &format!("CREATE TABLE t (a INT PRIMARY KEY, b INT); BEGIN; {join}"))
        .await
        .unwrap();
    assert_eq!(cost(session, join).await[1], 0);
    run(session, fill).await.unwrap();
    assert_eq!([cost(session, join).await[1], cost(session, join).await[1]], [1, 0]);
}

#[tokio::test]
async fn templates_keep_within_the_room_of_their_node_and_give_it_back() {
    use std::sync::atomic::Ordering::Relaxed;
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    engine.template_room.store(20_000, Relaxed);
    let mut session = session(&engine).await;
    for name in 0..50 {
        run(&mut session, &format!("SELECT 1 AS a{name}")).await.unwrap();
        assert_eq!(cost(&mut session, "SELECT 2").await[0], u64::from(name == 0));
    }
    assert_eq!(cost(&mut session, "SELECT 1 AS a0").await[0], 1);
    drop(session);
    assert_eq!(engine.template_room.load(Relaxed), 20_000);
}

#[tokio::test]
async fn a_plan_gives_no_right_that_its_user_has_lost() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    run(&mut session(&engine).await, "CREATE TABLE t (a INT PRIMARY KEY, b INT)").await.unwrap();
    let admin = &mut super::definers::login(&engine, "default").await;
    run(admin, "CREATE USER app; GRANT SELECT, UPDATE ON d.t TO app").await.unwrap();
    let app = &mut super::definers::login(&engine, "app").await;
    let texts = ["SELECT b FROM t WHERE a = 1", "UPDATE t SET b = 2 WHERE a = 1"];
    for text in texts {
        assert_eq!([cost(app, text).await[1], cost(app, text).await[1]], [1, 0]);
    }
    run(admin, "REVOKE SELECT ON d.t FROM app").await.unwrap();
    for (text, code) in texts.into_iter().zip([1142, 1143]) {
        assert_eq!(run(app, text).await.unwrap_err().code, code, "{text}");
    }
}
