//! What the statements of applications cost when they are sent as text to one node, and find their
//! rows in its caches. The bucket is a map in memory, so the node's own work is left out.

use super::client::Client;
use super::{SETTLING, counted, runtime};
use crate::allocations;
use tokio::time::sleep;

/// How often each case is run.
pub const RUNS: u64 = 40;
const ROWS: u64 = 2_000;

/// The name of a case, and its statements for the id of a row.
pub type Case = (&'static str, fn(u64) -> Vec<String>);

pub const CASES: [Case; 4] = [
    ("sql-point", |id| vec![point(id)]),
    ("sql-ranges", ranges),
    ("sql-insert", |id| vec![insert(0, id)]),
    ("sql-read-write", read_write),
];

/// Returns the allocations of all runs.
pub fn run((_, statements): Case) -> u64 {
    let runtime = runtime();
    let (_cluster, mut client) = runtime.block_on(prepare());
    let ids = (0..RUNS).map(|run| run * 7_919 % (ROWS - 100) + 1);
    let texts = Vec::from_iter(ids.flat_map(statements));
    // The first pass makes the plans and fills the caches.
    runtime.block_on(execute_all(&mut client, &texts));
    let before = allocations::so_far();
    counted(&runtime, execute_all(&mut client, &texts));
    allocations::so_far() - before
}

async fn prepare() -> (kit::testing::Cluster, Client) {
    let cluster = kit::testing::Cluster::new(1);
    let started = (sql::SERVICE.start)(&cluster.context(&sql::SERVICE, 1));
    let mut client = Client::connect(&started.expect("SQL starts").streams.remove(0).1).await;
    let columns = "id INT AUTO_INCREMENT PRIMARY KEY, k INT, c CHAR(120), pad CHAR(60), KEY (k)";
    client.execute("CREATE DATABASE d").await;
    client.execute(&format!("CREATE TABLE d.t ({columns})")).await;
    let rows = Vec::from_iter((1..=ROWS).map(|id| row(id, id)));
    client.execute(&format!("INSERT INTO d.t VALUES {}", rows.join(","))).await;
    sleep(SETTLING).await;
    (cluster, client)
}

async fn execute_all(client: &mut Client, statements: &[String]) {
    for statement in statements {
        client.execute(statement).await;
    }
}

fn point(id: u64) -> String {
    format!("SELECT c FROM d.t WHERE id = {id}")
}

fn ranges(id: u64) -> Vec<String> {
    let forms = [("c", ""), ("SUM(k)", ""), ("c", "ORDER BY c"), ("DISTINCT c", "ORDER BY c")];
    let last = id + 99;
    let query = |(items, order)| {
        format!("SELECT {items} FROM d.t WHERE id BETWEEN {id} AND {last} {order}")
    };
    forms.map(query).into()
}

fn insert(id: u64, seed: u64) -> String {
    format!("INSERT INTO d.t VALUES {}", row(id, seed))
}

/// The statements of sysbench's transaction.
fn read_write(id: u64) -> Vec<String> {
    let mut all = vec!["BEGIN".to_owned()];
    all.extend((id..id + 10).map(point).chain(ranges(id)));
    all.extend([
        format!("UPDATE d.t SET k = k + 1 WHERE id = {id}"),
        format!("UPDATE d.t SET c = '{}' WHERE id = {}", digits(id, 10), id + 1),
        format!("DELETE FROM d.t WHERE id = {}", id + 1),
        insert(id + 1, id + 1),
        "COMMIT".to_owned(),
    ]);
    all
}

fn row(id: u64, seed: u64) -> String {
    format!("({id}, {seed}, '{}', '{}')", digits(seed, 10), digits(seed, 5))
}

/// Groups of eleven digits, as sysbench writes them.
fn digits(seed: u64, groups: usize) -> String {
    let mut random = base::Random::new(seed);
    Vec::from_iter((0..groups).map(|_| format!("{:011}", random.below(100_000_000_000)))).join("-")
}
