//! Parts of queries on other nodes: wherever they run, the statement's outcome is the same.

use std::sync::Arc;

use bytes::Bytes;
use kit::Service;
use kit::testing::Cluster;
use sql_store::{Direction, Isolation, KeyRange, Options, Shard, Store, View};
use sql_types::{TimeZone, Value};
use underpin_sql_query::{Switches, serve_fragments};

use crate::connection::{Connection, State};

/// Four nodes, of which the last is of a version that runs no fragments.
pub struct Nodes {
    cluster: Cluster,
    contexts: Vec<kit::Context>,
    stores: Vec<Store>,
}

impl Nodes {
    /// A scan asks other nodes after its first page.
    pub fn start(page_rows_max: usize) -> Nodes {
        let cluster = Cluster::new(4);
        let contexts = Vec::from_iter((1..=4).map(|node| cluster.context(&Service::EMPTY, node)));
        let start =
            |context| Store::start_with(context, Options { page_rows_max, ..<_>::default() });
        let stores = Vec::from_iter(contexts.iter().map(start));
        for (store, context) in stores.iter().zip(&contexts).take(3) {
            serve_fragments(store, context.resources().clone(), "sql");
        }
        stores[0].place(vec![Shard { keys: KeyRange::all(), leader: Some(2) }]);
        Nodes { cluster, contexts, stores }
    }

    /// Connects to the first node.
    pub fn connect(&self) -> Connection {
        Connection::on(self.stores[0].clone(), State::default())
    }

    /// Puts every so many of the stored keys into a shard, and gives the shards to `leaders` in turn.
    async fn place(&self, keys: usize, leaders: &[Option<u64>]) {
        let all = self.stores[0].begin(Isolation::RepeatableRead);
        let all = all.scan(KeyRange::all(), Direction::Forward, View::Snapshot).collect().await;
        let ends = all.unwrap().into_iter().step_by(keys).map(|(key, _)| Some(key)).chain([None]);
        let mut start = Bytes::new();
        let shards = ends.zip(leaders.iter().cycle()).map(|(end, leader)| {
            let start = std::mem::replace(&mut start, end.clone().unwrap_or_default());
            Shard { keys: KeyRange { start, end }, leader: *leader }
        });
        self.stores[0].place(shards.collect());
    }

    fn metric(&self, name: &str, label: &str) -> u64 {
        let text = self.contexts[0].metrics().text(1);
        let line = text.lines().find(|line| line.starts_with(name) && line.contains(label));
        line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
    }

    fn steps(&self, outcome: &str) -> u64 {
        self.metric("underpin_sql_fragments_total", outcome)
    }
}

async fn fill(c: &mut Connection, name: &str, rows: usize) {
    let columns = "id INT PRIMARY KEY, k INT, n INT, d DECIMAL(30,2), s VARCHAR(9), day DATE";
    c.ok(&format!("CREATE TABLE {name} ({columns}, e ENUM('z','y','x'), KEY (k, n))")).await;
    let numbers =
        format!("WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r LIMIT {rows})");
    let values = "i, i % 7, NULLIF(i * 37 % 101, 5), i * 12345678901234.57, \
        ELT(1 + i * i % 5, 'a', 'B', 'b', 'ä', 'A'), '2024-03-01' + INTERVAL i % 60 DAY, 1 + i % 3";
    c.state.settings.recursion_depth_max = 10_000;
    c.ok(&format!("INSERT INTO {name} {numbers} SELECT {values} FROM r")).await;
}

/// Everything that a client can see of a statement. The order of the rows counts.
async fn outcome(c: &mut Connection, sql: &str, switches: &str) -> String {
    c.state.settings.optimizer = Switches::stored(switches);
    let parameters = &[Value::Int(40), Value::from("2024-04-01")][..sql.matches('?').count()];
    match c.run(sql, parameters).await {
        Ok(answer) => format!("{:?} {:?}", answer.rows, answer.warnings),
        Err(error) => error.to_string(),
    }
}

/// Each of these has a part that another node can run.
const QUERIES: &[&str] = &[
    "SELECT COUNT(*), COUNT(n), SUM(d), AVG(d * n), MIN(s), MAX(s), MAX(e), MIN(day) FROM t",
    "SELECT s, COUNT(*), SUM(n / 3), BIT_XOR(n), BIT_AND(n), BIT_OR(n), ANY_VALUE(id) FROM t GROUP BY s",
    "SELECT k, SUM(n), MAX(n) FROM t GROUP BY k WITH ROLLUP",
    "SELECT e, MONTH(day) m, AVG(n) FROM t WHERE n > ? AND day < ? GROUP BY e, m",
    "SELECT SUM(d), COUNT(*) FROM t WHERE s = 'nothing'",
    "SELECT SUM(n * 1e-1), STD(d), COUNT(DISTINCT s), GROUP_CONCAT(id) FROM t WHERE n < 30",
    "SELECT id, s FROM t WHERE n <> 3 ORDER BY s DESC, day LIMIT 3, 9",
    "SELECT id, d FROM t WHERE s LIKE 'b%' AND n IN (1, 2, 3, 5, 8, 13, 21, 34, 55, 89)",
    "SELECT id FROM t WHERE day = '2024-04-29' AND s <> 'q' LIMIT 4",
    "SELECT id FROM t WHERE s = 'b' AND @unset IS NULL AND n > (SELECT AVG(n) FROM t)",
    "SELECT id, (SELECT SUM(b.d + a.id) FROM t b WHERE b.id % 9 > a.id) FROM t a WHERE id < 4",
    "SELECT MAX(UNIX_TIMESTAMP(day)), MIN(TIMESTAMPDIFF(HOUR, day, NOW())), \
     SUM(CASE WHEN n > 50 THEN 1.5 ELSE CAST(k AS DECIMAL(4,2)) END) FROM t",
    // Warnings that travel, warnings that a limit cuts short, and an error.
    "SELECT e, SUM(id DIV n) FROM t WHERE s = 0 GROUP BY e",
    "SELECT id FROM t WHERE id > 200 XOR IF(id > 190, s, 0) LIMIT 3",
    "SELECT SUM(IF(id = 250, 9223372036854775807, 0) + id) FROM t",
];

async fn compare_all(c: &mut Connection) {
    for sql in QUERIES {
        let expected = outcome(c, sql, "engine_condition_pushdown=off").await;
        assert_eq!(outcome(c, sql, "").await, expected, "{sql}");
    }
}

#[tokio::test]
async fn no_placement_changes_an_outcome() {
    let nodes = Nodes::start(16);
    let c = &mut nodes.connect();
    c.zone = TimeZone::parse("Europe/Berlin").unwrap();
    fill(c, "t", 300).await;
    nodes.place(23, &[Some(2), Some(3), Some(1), Some(2), None]).await;
    for (at, sql) in QUERIES.iter().enumerate() {
        let before = nodes.steps("answered");
        let expected = outcome(c, sql, "engine_condition_pushdown=off").await;
        assert_eq!(nodes.steps("answered"), before, "{sql}");
        assert_eq!(expected.starts_with('['), at + 1 < QUERIES.len(), "{sql}: {expected}");
        assert_eq!(outcome(c, sql, "").await, expected, "{sql}");
        assert!(nodes.steps("answered") > before, "{sql}");
        assert!(nodes.steps("failed") == 0 || at + 2 >= QUERIES.len(), "{sql}");
    }
    let counted = c.run("SELECT SUM(d) FROM t", &[]).await.unwrap().outcome.rows_examined;
    assert_eq!(counted, 300);

    // A node without the handler, one that is cut off, and one that is unknown.
    nodes.place(31, &[Some(2), Some(4), Some(3), Some(9)]).await;
    nodes.cluster.network().update(3, |node| node.alive = false);
    let before = nodes.steps("failed");
    compare_all(c).await;
    assert!(nodes.steps("failed") > before + 10);
}

#[tokio::test]
async fn other_nodes_read_the_snapshot_and_own_writes_stay_visible() {
    let nodes = Nodes::start(16);
    let c = &mut nodes.connect();
    fill(c, "t", 300).await;
    nodes.place(23, &[Some(2), Some(3)]).await;
    let total = "SELECT COUNT(*), SUM(id), COUNT(s) FROM t WHERE day IS NOT NULL";
    assert_eq!(c.ok(&format!("BEGIN; {total}")).await, "300|45150|300");
    let changes = "UPDATE t SET s = NULL WHERE id % 2; DELETE FROM t WHERE id % 5 = 0 AND id > 150; \
        UPDATE t SET day = NULL WHERE id > 250; INSERT INTO t (id, day) VALUES (400, '2024-01-01')";
    c.another().ok(changes).await;
    assert_eq!(c.ok(total).await, "300|45150|300");
    c.ok("DELETE FROM t WHERE id = 100; INSERT INTO t (id, day) VALUES (1000, '2024-01-01')").await;
    let before = nodes.steps("answered");
    assert_eq!(c.ok(total).await, "300|46050|299");
    assert!(nodes.steps("answered") > before);
    compare_all(c).await;
}

#[tokio::test]
async fn an_aggregate_gets_bytes_for_its_groups_and_not_for_its_rows() {
    let nodes = Nodes::start(100);
    let c = &mut nodes.connect();
    let mut received = Vec::new();
    for (name, rows) in [("small", 200), ("large", 2000)] {
        fill(c, name, rows).await;
        for groups in [3, 90] {
            let before = nodes.metric("underpin_sql_fragment_bytes_total", "received");
            let sql = format!("SELECT id % {groups} g, AVG(n), MAX(s) FROM {name} GROUP BY g");
            assert_eq!(c.run(&sql, &[]).await.unwrap().rows.len(), groups);
            received.push(nodes.metric("underpin_sql_fragment_bytes_total", "received") - before);
        }
    }
    // A step also ends after some time, so a slow machine may take a few.
    let (steps, [few, many, few_of_more, many_of_more]) =
        (nodes.steps("answered") - 3, received[..].try_into().unwrap());
    assert!(few > 0 && many > 10 * few, "{received:?}");
    assert!(few_of_more < 2 * few * steps && many_of_more < 2 * many * steps, "{received:?}");

    let tree = c.ok("EXPLAIN ANALYZE SELECT s, SUM(d) FROM large WHERE id % 2 GROUP BY s").await;
    assert!(tree.contains("rows=1000 loops=1) (on node 2: read=1900 matched=950 sent="), "{tree}");
}

#[tokio::test]
async fn groups_that_outgrow_the_memory_go_on_as_rows() {
    let (nodes, directory) = (Nodes::start(2), tempfile::tempdir().unwrap());
    let c = &mut nodes.connect();
    fill(c, "t", 700).await;
    let sql = "SELECT id % 200 g, SUM(d), COUNT(*), MIN(s) FROM t GROUP BY g ORDER BY g";
    let expected = outcome(c, sql, "engine_condition_pushdown=off").await;
    // One shard takes several steps.
    assert_eq!(outcome(c, sql, "").await, expected);
    assert!(nodes.steps("answered") >= 2);
    c.state.settings.memory_bytes_max = 100_000;
    assert_eq!(c.code(sql).await, 3170);
    c.state.settings.spill_directory = Some(Arc::new(directory.path().into()));
    assert_eq!(outcome(c, sql, "").await, expected);
    nodes.place(41, &[Some(2), Some(3), Some(1)]).await;
    assert_eq!(outcome(c, sql, "").await, expected);
}
