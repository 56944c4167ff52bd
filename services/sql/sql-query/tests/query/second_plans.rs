//! What writes with subqueries, joins with views and correlated aggregates read and lock.

use std::time::Duration;

use underpin_sql_query::Switches;

use crate::connection::Connection;
use crate::joins::shop;

/// Checks that each statement reads at most so many rows, and that its plan has a text.
async fn check(c: &mut Connection, cases: &[(&str, u64, &str)]) {
    for &(sql, most, shown) in cases {
        let plan = c.ok(&format!("EXPLAIN FORMAT=TREE {sql}")).await;
        assert!(plan.contains(shown), "the plan of {sql} lacks `{shown}`:\n{plan}");
        c.check_reads(&[(sql, most)]).await;
    }
}

#[tokio::test]
async fn a_write_reads_the_selective_side_first() {
    let mut c = shop().await;
    c.ok("CREATE TABLE few (id INT PRIMARY KEY); INSERT INTO few VALUES (901), (902)").await;
    c.ok("CREATE TABLE pairs (a INT, b INT, n INT, PRIMARY KEY (a, b))").await;
    c.ok("INSERT INTO pairs SELECT id % 30, id DIV 30, 0 FROM o").await;
    let (keys, rare) = ("keys from a subquery", "FROM old WHERE old.rare = 1 AND old.n = o.id");
    let pair = "FROM o WHERE id < 21 AND o.c = a AND o.rare = b";
    let cases = [
        (&*format!("UPDATE o SET s = 'x' WHERE EXISTS (SELECT 1 {rare})"), 2, keys),
        (&format!("UPDATE o SET s = 'y' WHERE EXISTS (SELECT 1 {rare} AND old.c <= o.c)"), 4, keys),
        (&format!("UPDATE o SET s = 'z' WHERE c IN (SELECT c {rare}) ORDER BY n LIMIT 1"), 2, keys),
        (
            &format!("UPDATE o, c SET o.s = 'w' WHERE c.id = o.c AND EXISTS (SELECT 1 {rare})"),
            3,
            keys,
        ),
        ("UPDATE o SET s = 'v' WHERE id IN (SELECT id FROM few)", 4, keys),
        ("UPDATE c SET n = 0 WHERE id = 5 AND id IN (SELECT c FROM o WHERE n > 0)", 2, "dependent"),
        ("UPDATE c SET n = 1 WHERE id = 5 AND id NOT IN (SELECT c FROM o)", 2, "dependent"),
        (
            "UPDATE o SET s = 'u' WHERE EXISTS (SELECT 1 FROM c WHERE c.id = o.c) LIMIT 1",
            2,
            "depend",
        ),
        ("UPDATE pairs SET n = 1 WHERE (a, b) IN (SELECT c, rare FROM o WHERE id < 21)", 40, keys),
        (&format!("UPDATE pairs SET n = 2 WHERE EXISTS (SELECT 1 {pair})"), 40, keys),
        (&format!("DELETE FROM o WHERE EXISTS (SELECT 1 {rare})"), 2, keys),
    ];
    check(&mut c, &cases).await;
    c.analyze().await;
    let small = "DELETE FROM few WHERE id IN (SELECT c FROM o WHERE n > 0)";
    check(&mut c, &[(small, 2, "dependent")]).await;
    c.state.settings.safe_updates = true;
    c.ok(&format!("{small}; {}", cases[0].0)).await;
    c.state.settings.optimizer = Switches::stored("semijoin_in_writes=off");
    assert!(!c.ok(&format!("EXPLAIN FORMAT=TREE {}", cases[0].0)).await.contains(keys));
}

#[tokio::test]
async fn a_write_locks_the_rows_that_its_subquery_names_and_keeps_others_from_joining_them() {
    let mut a = shop().await;
    let mut b = a.another();
    b.state.settings.lock_wait = Duration::from_millis(1);
    let delete = "DELETE FROM o WHERE EXISTS (SELECT 1 FROM old WHERE old.n = o.id AND rare = 2)";
    a.ok(&format!("BEGIN; {delete}")).await;
    b.ok("UPDATE o SET n = 0 WHERE id NOT IN (1, 102); UPDATE old SET c = 0 WHERE id = 1050").await;
    assert_eq!(b.code("UPDATE o SET n = 0 WHERE id = 102").await, 1205);
    assert_eq!(b.code("UPDATE old SET n = 7 WHERE id = 1001").await, 1205);
    assert_eq!(b.code("UPDATE old SET rare = 2 WHERE id = 1050").await, 1205);

    // A lock that the subquery cannot get fails the statement.
    b.ok("BEGIN; UPDATE old SET c = 0 WHERE id = 1002").await;
    a.state.settings.lock_wait = Duration::from_millis(1);
    assert_eq!(a.code(&delete.replace("= 2", "= 3")).await, 1205);
}

#[tokio::test]
async fn a_join_computes_only_its_keys_of_a_view() {
    let mut c = shop().await;
    c.ok("CREATE VIEW sums (c, total) AS SELECT c, SUM(n) FROM o GROUP BY c").await;
    c.ok("CREATE VIEW counts (c, n) AS SELECT c, COUNT(*) FROM v GROUP BY c").await;
    let (each, whole) = ("Compute for each key", "Hash lookup");
    let ranked = "SELECT c, RANK() OVER (PARTITION BY c ORDER BY n) FROM o";
    let cases = [
        ("SELECT * FROM c JOIN v ON v.id = c.n WHERE c.id < 4", 6, each),
        ("SELECT * FROM c JOIN v ON v.c = c.n WHERE c.id < 4", 39, each),
        ("SELECT * FROM c JOIN sums ON sums.c = c.n WHERE c.id < 4", 33, each),
        ("SELECT * FROM c LEFT JOIN counts ON counts.c = c.n WHERE c.id < 4", 39, each),
        (&format!("SELECT * FROM c JOIN ({ranked}) r ON r.c = c.n WHERE c.id < 3"), 22, each),
        ("SELECT (SELECT total FROM sums WHERE sums.c = c.n) FROM c WHERE id = 7", 11, each),
        ("SELECT COUNT(*) FROM o LEFT JOIN sums ON sums.c = o.c", 2100, whole),
    ];
    check(&mut c, &cases).await;
    c.state.settings.optimizer = Switches::stored("derived_join_pushdown=off");
    assert!(!c.ok(&format!("EXPLAIN FORMAT=TREE {}", cases[0].0)).await.contains(each));
}

#[tokio::test]
async fn far_more_keys_than_estimated_make_a_join_compute_its_view_once() {
    let mut c = shop().await;
    c.ok("INSERT INTO c SELECT id + 100, c, 77 FROM o").await;
    let sums = "(SELECT c, SUM(n) total FROM o GROUP BY c) d";
    let sql = format!("SELECT SUM(total) FROM c JOIN {sums} ON d.c = c.n WHERE region = 77");
    check(&mut c, &[(&sql, 2500, "After many keys, compute once")]).await;
    assert_eq!(c.ok(&sql).await, (10 * 500_500).to_string());
}

#[tokio::test]
async fn a_correlated_aggregate_reads_its_table_about_once() {
    let mut c = shop().await;
    let (once, later) = ("Group once, then look up", "After many keys, group once");
    let extreme = "SELECT SUM((SELECT MAX(id) FROM o i WHERE i.n = o.id + 900)) FROM o";
    let cases = [
        ("SELECT (SELECT COUNT(*) FROM o WHERE o.n = c.n) FROM c", 1100, once),
        (extreme, 6000, "roup once"),
        ("SELECT (SELECT SUM(n) FROM o WHERE o.c = c.id) FROM c WHERE id < 4", 33, later),
        ("UPDATE c SET n = (SELECT COUNT(*) FROM o WHERE o.n % 5 = c.region)", 1100, once),
    ];
    check(&mut c, &cases).await;
    assert_eq!(c.ok(extreme).await, (901..=1000).sum::<u32>().to_string());
    let counts = "SELECT SUM((SELECT COUNT(*) FROM o i WHERE i.c = o.id)) FROM o";
    assert_eq!(c.ok(counts).await, "1000");
    assert!(!c.ok(&format!("EXPLAIN ANALYZE {counts}")).await.contains("never executed"));
    c.state.settings.optimizer = Switches::stored("decorrelate_aggregates=off");
    assert!(!c.ok(&format!("EXPLAIN FORMAT=TREE {}", cases[0].0)).await.contains(once));
}

#[tokio::test]
async fn rows_that_nobody_asks_for_raise_nothing() {
    let mut c = shop().await;
    let sum = "SELECT (SELECT SUM(100 DIV (o.id - 500)) FROM o WHERE o.n = c.id) FROM c";
    assert!(c.run(sum, &[]).await.unwrap().warnings.is_empty());
    let asked = c.run(&sum.replace("500", "50"), &[]).await.unwrap();
    assert_eq!(Vec::from_iter(asked.warnings.iter().map(|it| it.error.code)), [1365]);

    // The row 102 of `o` has `rare = 2`, and no customer refers to it.
    let test = "EXISTS (SELECT 1 FROM o WHERE o.id = c.id AND rare = 2 AND 1 / (o.n - 102) < 0)";
    let update = format!("UPDATE c SET n = 0 WHERE {test}");
    assert!(c.ok(&format!("EXPLAIN FORMAT=TREE {update}")).await.contains("keys from a subquery"));
    let answer = c.run(&update, &[]).await.unwrap();
    assert_eq!((answer.outcome.affected_rows, answer.warnings.len()), (1, 0));
    assert_eq!(c.code(&update.replace("102", "1")).await, 1365);
}
