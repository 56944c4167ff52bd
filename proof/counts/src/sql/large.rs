//! The log entries of large statements on narrow rows, with the work that they put off.

use super::client::Client;
use super::nodes::Nodes;
use super::{SETTLING, runtime, split};
use tokio::time::sleep;

const ROWS: u64 = 100_000;
/// What a statement may need at any size, for the catalog, its records and its first small batches.
const FIXED_ENTRIES: u64 = 40;

/// The entries that a statement adds to those of an idle cluster.
async fn entries(nodes: &Nodes, client: &mut Client, statement: &str) -> u64 {
    let before = nodes.shared().cluster.totals().entries;
    client.execute(statement).await;
    sleep(SETTLING).await;
    nodes.shared().cluster.totals().entries - before
}

#[test]
fn a_large_statement_makes_about_one_log_entry_for_a_thousand_rows() {
    runtime().block_on(async {
        let nodes = Nodes::start();
        let client = &mut Client::connect(&nodes.listeners[0]).await;
        client.execute("CREATE DATABASE d").await;
        client.execute("CREATE TABLE d.t (id INT PRIMARY KEY, k INT, n INT, KEY (k))").await;
        // The rows lie apart from the manager's records.
        split(&nodes, b"e").await;
        sleep(SETTLING).await;
        let rows = Vec::from_iter((0..ROWS).map(|id| format!("({id},{},0)", id * 7_919 % ROWS)));
        let idle = entries(&nodes, client, "DO 1").await;
        let mut counts = Vec::new();
        for statement in [
            &format!("INSERT INTO d.t VALUES {}", rows.join(",")),
            "UPDATE d.t SET k = k + 1",
            "CREATE INDEX n ON d.t (n)",
        ] {
            counts.push(entries(&nodes, client, statement).await.saturating_sub(idle));
        }
        let allowed = 1..=FIXED_ENTRIES + ROWS / 1_000;
        assert!(counts.iter().all(|count| allowed.contains(count)), "{counts:?}");
    });
}
