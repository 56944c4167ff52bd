//! Large scans run on the nodes that lead their shards.

use std::time::Duration;

use underpin_e2e::metrics::Metrics;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// The rows are wide, so that they outweigh what idle nodes send each other.
const ROW_BYTES: u64 = 250;
/// More than three idle nodes send each other.
const IDLE_BYTES_PER_SECOND: u64 = 200_000;

#[test]
#[ignore = "deep tier"]
fn deep_an_aggregate_sends_bytes_for_its_groups_and_not_for_its_rows() {
    let nodes = SqlServers::start(3);
    nodes.query(0, "CREATE DATABASE d");
    let tables = [("small", 4_000), ("large", 40_000)];
    for (name, rows) in tables {
        let create = format!("CREATE TABLE d.{name} (id INT PRIMARY KEY, n INT, note TEXT)");
        let numbers = format!("SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < {rows}");
        let values = format!("SELECT i, i, REPEAT('x', {ROW_BYTES}) FROM r");
        let insert = format!("INSERT INTO d.{name} WITH RECURSIVE r (i) AS ({numbers}) {values}");
        nodes.query(0, &format!("{create}; SET cte_max_recursion_depth = {rows}; {insert}"));
    }
    nodes.split_sql_shard(0, 0);
    wait::until("the split", wait::READY, || (nodes.sql_shards(0).len() == 2).then_some(()));

    // The bytes of answers, and all bytes from peers. Two of the nodes do not lead a table's shard.
    let received = || {
        let metrics = (0..3).map(|node| Metrics::of(nodes.servers.http(node)).unwrap());
        metrics.fold((0, 0), |(answers, all), it| {
            let more = it.labelled("underpin_sql_fragment_bytes_total", "direction", "received");
            (answers + more as u64, all + it.value("underpin_peer_received_bytes_total") as u64)
        })
    };
    // A split goes on copying rows between the nodes after its new shard is listed.
    let mut quiet_seconds = 0;
    wait::until("the end of the split's traffic", wait::READY, || {
        let before = received().1;
        std::thread::sleep(Duration::from_secs(1));
        let is_quiet = received().1 - before < IDLE_BYTES_PER_SECOND;
        quiet_seconds = if is_quiet { quiet_seconds + 1 } else { 0 };
        (quiet_seconds == 5).then_some(())
    });
    for (name, rows) in tables {
        let mut answer_bytes = Vec::new();
        for groups in [5, 200] {
            let grouped =
                format!("SELECT SUM(n) s, MAX(LENGTH(note)) FROM d.{name} GROUP BY id % {groups}");
            let before = received();
            for node in 0..3 {
                let totals =
                    nodes.query(node, &format!("SELECT COUNT(*), SUM(s) FROM ({grouped}) g"));
                assert_eq!(totals, format!("{groups}\t{}\n", rows * (rows + 1) / 2));
            }
            let (answers, all) = (received().0 - before.0, received().1 - before.1);
            println!("{rows} rows in {groups} groups: {answers} bytes of answers, {all} in all");
            assert!(rows < 10_000 || all < rows * ROW_BYTES / 4, "{all} bytes for {rows} rows");
            answer_bytes.push(answers);
        }
        assert!(answer_bytes[0] > 0 && answer_bytes[0] < rows, "{answer_bytes:?} for {rows} rows");
        assert!(answer_bytes[1] > 5 * answer_bytes[0], "{answer_bytes:?}");
    }
}
