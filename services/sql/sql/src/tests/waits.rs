//! The syncs and round trips that statements wait for, in a simulated cluster.

use super::{engine, run, session};
use kit::testing::Cluster;
use sim::waits::{self, NODES, ROUND_TRIP, Waits};
use std::time::Duration;

/// The first cell is that of the manager's node.
const WAITS: &str = "
    UPDATE: 1 sync + 2 trips | 1 sync + 4 trips | 1 sync + 4 trips
    read-write: 1 sync + 2 trips | 1 sync + 10 trips | 1 sync + 10 trips";

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, k INT, c INT, KEY (k));
    INSERT INTO t VALUES (1, 1, 0), (2, 2, 0), (3, 3, 0), (4, 4, 0)";
const UPDATE: &str = "UPDATE t SET k = k + 1 WHERE id = 4";
/// The writes of sysbench's transaction, and one of each kind of its reads.
const READ_WRITE: &str = "BEGIN; SELECT c FROM t WHERE id = 1; SELECT SUM(k) FROM t WHERE id < 3;
    UPDATE t SET k = k + 1 WHERE id = 1; UPDATE t SET c = c + 1 WHERE id = 2;
    DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (3, 9, 9); COMMIT";

#[test]
fn statements_wait_for_few_syncs_and_round_trips() {
    // The engine's timeouts need a runtime. It must not run, or tasks that yield would wait for it.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let _entered = runtime.enter();
    waits::check(WAITS, |hosts| async move {
        let (mut waits, nodes) = (Waits::new(&hosts).await, hosts.clone());
        let cluster = Cluster::with_databases(NODES as u64, move |node, _| {
            nodes.database(node as usize - 1, nodes.world())
        });
        cluster.network().set_delay(ROUND_TRIP / 2);
        // The first node to run a statement becomes the manager.
        let mut sessions = vec![session(&engine(&cluster, 1)).await];
        run(&mut sessions[0], TABLE).await.unwrap();
        for node in [2, 3] {
            sessions.push(session(&engine(&cluster, node)).await);
        }
        // Another node leads the shard, and the manager gets time and commits to change that.
        waits::lead(&hosts, "_sql", 1).await;
        for _ in 0..70 {
            hosts.world().sleep(Duration::from_millis(50)).await;
            run(&mut sessions[0], UPDATE).await.unwrap();
        }
        hosts.world().sleep(Duration::from_secs(1)).await;
        for node in waits::turns() {
            for (name, text) in [("UPDATE", UPDATE), ("read-write", READ_WRITE)] {
                waits.time(name, node, run(&mut sessions[node], text)).await.unwrap();
            }
        }
        waits
    });
}
