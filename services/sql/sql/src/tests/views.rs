//! Views and other stored definitions, also those that an earlier release has stored.

use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::catalog::{Edit, stored};
use sql_engine::session::Session;
use sql_store::Isolation;

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10);
    CREATE TABLE u (id INT PRIMARY KEY, m INT); INSERT INTO u VALUES (1, 100)";

async fn store_unexpanded(session: &mut Session, name: &str, columns: &[&str], query: &str) {
    let record = format!(
        r#"{{"View":{{"view":{{"name":{{"database":"d","name":"{name}"}},"query":"{query}",
        "default_database":"d","columns":{columns:?},"definer":null,"materialized":false,
        "checks_writes":false}},"definer":"root","created_micros":0}}}}"#
    );
    let (engine, txn) = (session.engine(), session.store().begin(Isolation::ReadCommitted));
    let mut edit = Edit::begin(&engine.store, &engine.catalog, &txn).await.unwrap();
    edit.put(stored::decode(&[b"\x01", record.as_bytes()].concat()).unwrap()).unwrap();
    edit.commit().await.unwrap();
    session.refresh().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_view_of_an_earlier_release_keeps_its_columns_when_its_tables_change() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    run(session, TABLES).await.unwrap();
    let views = [
        ("star", &["id", "n"][..], "SELECT * FROM t", "1 10"),
        ("renamed", &["a", "b"], "SELECT * FROM star", "1 10"),
        ("swapped", &["n", "id"], "SELECT * FROM t", "1 10"),
        ("joined", &["id", "n", "m"], "SELECT * FROM t NATURAL JOIN u", "1 10 100"),
        ("inner_n", &["x"], "SELECT (SELECT n FROM u) FROM t", "10"),
    ];
    for (name, columns, query, _) in views {
        store_unexpanded(session, name, columns, query).await;
    }
    store_unexpanded(session, "broken", &["x"], "SELECT * FROM missing").await;
    for change in ["DO 0", "ALTER TABLE t MODIFY n INT FIRST", "ALTER TABLE u ADD n INT DEFAULT 7"]
    {
        run(session, change).await.unwrap();
        for (name, _, _, row) in views {
            let seen = run(session, &format!("SELECT * FROM {name}")).await.unwrap();
            assert_eq!(seen, row, "{name} after {change}");
        }
        assert_eq!(run(session, "SELECT * FROM broken").await.unwrap_err().code, 1356);
    }
}

#[tokio::test(start_paused = true)]
async fn a_view_whose_table_an_earlier_release_has_altered_finds_its_columns_by_name() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let altered = "ALTER TABLE t MODIFY n INT FIRST; ALTER TABLE u ADD extra INT FIRST";
    run(session, &format!("{TABLES}; {altered}")).await.unwrap();
    store_unexpanded(session, "reordered", &["id", "n"], "SELECT * FROM t").await;
    store_unexpanded(session, "widened", &["id", "m"], "SELECT * FROM u").await;
    store_unexpanded(session, "renamed", &["a", "b"], "SELECT * FROM u").await;
    for change in ["DO 0", "ALTER TABLE t ADD more INT FIRST", "ALTER TABLE u DROP extra"] {
        run(session, change).await.unwrap();
        let seen = run(session, "SELECT * FROM reordered, widened").await.unwrap();
        assert_eq!(seen, "1 10 1 100", "after {change}");
        // Nothing says which columns this view meant.
        assert_eq!(run(session, "SELECT * FROM renamed").await.unwrap_err().code, 1356);
    }
}

#[tokio::test(start_paused = true)]
async fn a_view_that_is_made_again_from_its_shown_text_still_sorts_by_its_alias() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let setup = "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2);
        CREATE VIEW v AS SELECT n + 10 AS x FROM t ORDER BY -x LIMIT 1;
        ALTER TABLE t ADD x INT; UPDATE t SET x = -n; SELECT * FROM v";
    assert_eq!(run(session, setup).await.unwrap(), "12");
    let shown = run(session, "SHOW CREATE VIEW v").await.unwrap();
    let query = shown.split_once(") AS ").unwrap().1.split_once(" utf8mb4").unwrap().0;
    assert_eq!(query, "SELECT n + 10 AS x FROM t ORDER BY -(n + 10) LIMIT 1");
    let again = format!("CREATE VIEW w AS {query}; SELECT * FROM w");
    assert_eq!(run(session, &again).await.unwrap(), "12");
}

/// The errors are MySQL's.
#[tokio::test(start_paused = true)]
async fn a_new_definition_refuses_a_literal_that_latin1_cannot_hold() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let table = "CREATE TABLE l (a VARCHAR(9) CHARSET latin1, b TEXT AS (CONCAT(a, 'é')))";
    run(session, table).await.unwrap();
    for statement in [
        "ALTER TABLE l ADD g VARCHAR(20) AS (CONCAT(a, 'ж'))",
        "ALTER TABLE l ADD g VARCHAR(20) AS (CONCAT(a, UPPER('ж')))",
        "ALTER TABLE l ADD d VARCHAR(20) DEFAULT (CONCAT(a, 'ж'))",
        "ALTER TABLE l ADD CHECK (a <> 'ж')",
        "ALTER TABLE l ADD KEY ((CONCAT(a, 'ж')))",
        "CREATE TABLE m (g TEXT AS (IFNULL(a, 'ж')), a VARCHAR(9) CHARSET latin1)",
        "CREATE VIEW v AS SELECT CONCAT(a, 'ж') FROM l",
        "SELECT GROUP_CONCAT(a, 'ж') FROM l",
    ] {
        assert_eq!(run(session, statement).await.unwrap_err().code, 1267, "{statement}");
    }
}

/// A restore stores these definitions as an earlier release did.
#[tokio::test(start_paused = true)]
async fn only_stored_definitions_have_the_forms_that_mysql_refuses() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    session(&engine).await;
    let session = &mut super::definers::login(&engine, "default").await;
    for definition in [
        "CREATE TABLE `rank` (n INT, g INT AS (n + NOT 0), d INT DEFAULT (2 + NOT 0), CHECK (n > NOT 1))",
        "CREATE VIEW v AS SELECT n, g, d FROM rank LIMIT ALL",
        "CREATE FUNCTION f() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM rank)",
        "CREATE TRIGGER t BEFORE INSERT ON `rank` FOR EACH ROW SET NEW.n = NEW.n + NOT 0",
        "CREATE PROCEDURE p() BEGIN SET @a = 1 + NOT 0; CREATE TABLE c SELECT n FROM rank; END",
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM rank",
    ] {
        assert_eq!(run(session, definition).await.unwrap_err().code, 1064, "{definition}");
        run(session, "SET underpin_restoring = ON").await.unwrap();
        run(session, definition).await.unwrap();
        run(session, "SET underpin_restoring = OFF").await.unwrap();
    }
    let uses = "INSERT INTO `rank` (n) VALUES (4); ALTER TABLE `rank` MODIFY n BIGINT; CALL p();
        ALTER EVENT e COMMENT 'kept'; SELECT v.*, f(), @a, c.n FROM v, c";
    assert_eq!(run(session, uses).await.unwrap(), "5 6 3 1 2 5");
}

/// MySQL refuses such an offset, but the index entries of earlier releases were computed without it.
#[tokio::test(start_paused = true)]
async fn a_generated_column_still_ignores_a_malformed_offset() {
    let cluster = Cluster::new(1);
    let session = &mut session(&engine(&cluster, 1)).await;
    let text = "CREATE TABLE t (s TEXT, a DATETIME AS (s), b DATE AS (DATE(s)), KEY (a), KEY (b));
        INSERT IGNORE INTO t (s) VALUES ('2024-05-02T10:00:00+0200'); SELECT a, b, DATE(CONCAT(s)) FROM t";
    assert_eq!(run(session, text).await.unwrap(), "2024-05-02 10:00:00 2024-05-02 NULL");
}
