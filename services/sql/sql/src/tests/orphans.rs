//! CHECK TABLE ... EXTENDED and the rows that lack their parents.

use super::definers::login;
use super::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;
use sql_query::revision::REVISION;
use sql_query::schema::TableName;
use sql_query::{Environment, find_orphans};
use std::sync::Arc;

const SHOP: &str = "CREATE TABLE shop (id INT PRIMARY KEY, code INT UNIQUE);
    CREATE TABLE item (id INT PRIMARY KEY, code INT,
        CONSTRAINT k FOREIGN KEY (code) REFERENCES shop (code));
    INSERT INTO shop VALUES (1, 5), (2, NULL)";

/// A session that has run some statements without the checks of foreign keys.
async fn unchecked(statements: &str) -> (Cluster, Session) {
    let cluster = Cluster::new(1);
    let mut session = session(&engine(&cluster, 1)).await;
    run(&mut session, &format!("SET foreign_key_checks = 0; {statements}")).await.unwrap();
    (cluster, session)
}

/// The first sentence of each warning, without its first words.
async fn warnings(session: &mut Session, table: &str) -> Vec<String> {
    let answer = run(session, &format!("CHECK TABLE {table} EXTENDED")).await.unwrap();
    let mut lines = Vec::from_iter(answer.lines());
    assert_eq!(lines.pop(), Some(&*format!("d.{table} check status OK")));
    let prefix = format!("d.{table} check Warning Foreign key ");
    let sentence = |line: &str| Some(line.strip_prefix(&prefix)?.split(". ").next()?.to_owned());
    lines.into_iter().map(|line| sentence(line).expect(line)).collect()
}

/// A statement that inserts the rows `SELECT list` for each i from 1 to `count`.
fn fill(table: &str, list: &str, count: u32) -> String {
    format!(
        "SET cte_max_recursion_depth = {count}; INSERT INTO {table} WITH RECURSIVE n (i) AS \
         (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) SELECT {list} FROM n"
    )
}

#[tokio::test(start_paused = true)]
async fn only_the_extended_check_warns_and_it_says_what_to_do() {
    let rows = "INSERT INTO item VALUES (1, 5), (2, NULL), (3, 7), (4, 7), (5, 1)";
    let (_cluster, session) = &mut unchecked(&format!("{SHOP}; {rows}")).await;
    assert_eq!(run(session, "CHECK TABLE item").await.unwrap(), "d.item check status OK");
    assert_eq!(
        run(session, "CHECK TABLE item, shop QUICK EXTENDED").await.unwrap(),
        "d.item check Warning Foreign key 'k' has 3 rows without a parent in `d`.`shop`, for \
         example where `code` = 7. Insert the missing parents, or change or delete those rows\n\
         d.item check status OK\nd.shop check status OK"
    );
    run(session, "INSERT INTO shop VALUES (3, 7); DELETE FROM item WHERE id = 5").await.unwrap();
    assert!(warnings(session, "item").await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn keys_may_be_composite_refer_to_their_own_table_or_to_another_database() {
    let (_cluster, session) = &mut unchecked(
        "CREATE DATABASE e;
         CREATE TABLE e.p (a INT, b DATE, c INT, PRIMARY KEY (a DESC, b));
         CREATE TABLE t (id INT PRIMARY KEY, up INT, y DATE, x INT,
            CONSTRAINT far FOREIGN KEY (x, y) REFERENCES e.p (a, b),
            CONSTRAINT own FOREIGN KEY (up) REFERENCES t (id));
         INSERT INTO e.p VALUES (1, '2020-01-01', 0), (2, '2020-01-02', 0);
         INSERT INTO t VALUES (1, 1, '2020-01-01', 1), (2, 4, NULL, 9), (3, 9, '2020-09-09', NULL),
            (4, NULL, '2020-01-02', 1)",
    )
    .await;
    let far = "'far' has 1 row without a parent in `e`.`p`, for example where `x` = 1 AND \
               `y` = '2020-01-02'";
    let own = "'own' has 1 row without a parent in `d`.`t`, for example where `up` = 9";
    assert_eq!(warnings(session, "t").await, [far, own]);
}

#[tokio::test(start_paused = true)]
async fn texts_are_compared_in_the_collation_of_the_parent() {
    for (parent, child, orphans, example) in [
        ("utf8mb4_0900_ai_ci", "utf8mb4_0900_ai_ci", "2 rows", "'café '"),
        ("utf8mb4_general_ci", "utf8mb4_general_ci", "1 row", "'it''s'"),
        ("utf8mb4_0900_bin", "utf8mb4_0900_bin", "3 rows", "'CAFE'"),
        ("latin1_swedish_ci", "utf8mb4_0900_bin", "1 row", "'it''s'"),
    ] {
        let (_cluster, session) = &mut unchecked(&format!(
            "CREATE TABLE p (s VARCHAR(9) COLLATE {parent} PRIMARY KEY);
             CREATE TABLE t (s VARCHAR(20) COLLATE {child},
                CONSTRAINT k FOREIGN KEY (s) REFERENCES p (s));
             INSERT INTO p VALUES ('café');
             INSERT INTO t VALUES ('café'), ('CAFE'), ('café '), ('it''s')"
        ))
        .await;
        let expected = format!(
            "'k' has {orphans} without a parent in `d`.`p`, for example where `s` = {example}"
        );
        assert_eq!(warnings(session, "t").await, [expected], "{parent}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_parent_table_every_row_that_refers_to_it_is_an_orphan() {
    let rows = "INSERT INTO item VALUES (1, NULL); DROP TABLE shop";
    let (_cluster, session) = &mut unchecked(&format!("{SHOP}; {rows}")).await;
    assert!(warnings(session, "item").await.is_empty());
    let hiding = "CREATE TEMPORARY TABLE shop (code INT UNIQUE); INSERT INTO shop VALUES (5)";
    run(session, &format!("INSERT INTO item VALUES (2, 5); {hiding}")).await.unwrap();
    assert_eq!(
        run(session, "CHECK TABLE item EXTENDED").await.unwrap(),
        "d.item check Warning Foreign key 'k' has 1 row without a parent in `d`.`shop`, for \
         example where `code` = 5. That table does not exist. Create and fill it, or drop the \
         foreign key\nd.item check status OK"
    );
}

/// The parents are found by a whole key, by the beginning of one, and without a readable index.
#[tokio::test(start_paused = true)]
async fn every_page_of_a_table_is_checked_with_every_kind_of_index() {
    let (_cluster, session) = &mut unchecked(&format!(
        "CREATE TABLE p (id INT PRIMARY KEY, n INT, v INT AS (n + 0), KEY (n, id), UNIQUE (v));
         CREATE TABLE t (id INT PRIMARY KEY, n INT, CONSTRAINT a FOREIGN KEY (n) REFERENCES p (id),
            CONSTRAINT b FOREIGN KEY (n) REFERENCES p (n),
            CONSTRAINT c FOREIGN KEY (n) REFERENCES p (v));
         {}; {}; DELETE FROM p WHERE id % 100 = 0",
        fill("p (id, n)", "i, i", 700),
        fill("t", "i, i % 700 + 1", 2_100),
    ))
    .await;
    let mut edit = session.edit_catalog().await.unwrap();
    let name = TableName { database: "d".into(), name: "p".into() };
    let mut stored = sql_engine::catalog::StoredTable::clone(edit.catalog().table(&name).unwrap());
    Arc::make_mut(&mut stored.table).indexes.iter_mut().for_each(|it| it.revision = REVISION - 1);
    edit.put_table(stored).unwrap();
    // Holding the lock of the repair keeps the index outdated.
    let (mode, wait) = (sql_store::Mode::Exclusive, sql_store::Wait::No);
    let _repair = session.store().lock_name(b"index repair", mode, wait).await.unwrap();
    edit.commit().await.unwrap();
    let expected = ["a", "b", "c"].map(|key| {
        format!("'{key}' has 21 rows without a parent in `d`.`p`, for example where `n` = 100")
    });
    assert_eq!(warnings(session, "t").await, expected);
    let parent = &session.catalog().table(&name).unwrap().table;
    assert!(parent.indexes.iter().any(|it| !sql_query::revision::is_readable(parent, it)));
}

#[tokio::test(start_paused = true)]
async fn concurrent_writes_cause_no_warning() {
    let (_cluster, checker) = &mut unchecked(&format!(
        "CREATE TABLE p (id INT PRIMARY KEY);
         CREATE TABLE t (id INT PRIMARY KEY, n INT, FOREIGN KEY (n) REFERENCES p (id) ON UPDATE CASCADE);
         {}; {}",
        fill("p", "i", 1_500),
        fill("t", "i, i", 1_500),
    ))
    .await;
    let mut writer = session(checker.engine()).await;
    let mut check = std::pin::pin!(warnings(checker, "t"));
    let mut writes = 0;
    // Whenever the check waits, a parent of each page gets another key.
    let found = loop {
        if let Some(found) = futures_util::FutureExt::now_or_never(&mut check) {
            break found;
        }
        let change = "UPDATE p SET id = id + 1500 WHERE id % 500 = 0 ORDER BY id DESC";
        run(&mut writer, change).await.unwrap();
        writes += 1;
    };
    assert!(found.is_empty() && writes > 2, "{found:?} after {writes} writes");
}

#[tokio::test(start_paused = true)]
async fn a_kill_stops_the_search_before_its_end() {
    let (_cluster, session) = &mut unchecked(SHOP).await;
    run(session, &fill("item", "i, i", 3_000)).await.unwrap();
    let name = TableName { database: "d".into(), name: "item".into() };
    let table = Arc::clone(&session.base_table(&name).unwrap().table);
    let txn = session.store().begin(sql_store::Isolation::RepeatableRead);
    session.process().kill(true);
    let (context, keys) = (&mut sql_types::Context::default(), [&table.foreign_keys[0]]);
    let environment = Environment { session, transaction: &txn, context };
    let found = find_orphans(environment, &table, &keys).await;
    assert_eq!(found.err().map(|error| error.code), Some(1317));
}

#[tokio::test(start_paused = true)]
async fn a_user_learns_nothing_about_a_parent_that_it_may_not_read() {
    let rows = "INSERT INTO item VALUES (1, 7)";
    let (cluster, admin) = &mut unchecked(&format!("{SHOP}; {rows}")).await;
    cluster.users().add("clerk", "secret", &["sql:select:d.item"]);
    cluster.users().add("auditor", "secret", &["sql:select:d.item", "sql:select:d.shop"]);
    let auditor = &mut login(admin.engine(), "auditor").await;
    assert!(warnings(auditor, "item").await[0].starts_with("'k' has 1 row"));
    let clerk = &mut login(admin.engine(), "clerk").await;
    for change in ["DO 0", "INSERT INTO shop VALUES (3, 7)", "DROP TABLE shop"] {
        run(admin, change).await.unwrap();
        let expected = "'k' was not checked, because that needs SELECT on `d`.`shop`";
        assert_eq!(warnings(clerk, "item").await, [expected]);
    }
}
