//! The figures that users measure themselves: availability, and `underpin bench`.

use serde_json::Value;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::metrics::Metrics;
use underpin_e2e::{resp, wait};

fn json(servers: &Servers, node: usize, words: &[&str]) -> Value {
    serde_json::from_str(&servers.tell(node, &[words, &["-o", "json"]].concat())).unwrap()
}

fn await_probes(servers: &Servers, node: usize) {
    let succeeded = || {
        let metrics = Metrics::of(servers.http(node)).ok()?;
        Some(metrics.labelled("underpin_monitor_probes_total", "result", "succeeded"))
    };
    let before = wait::until("the metrics", wait::READY, succeeded);
    wait::until("two probes", wait::READY, || succeeded().filter(|now| *now >= before + 2.0));
}

/// Runs a fault, and checks that `node` then reports an outage that covers it and is not longer
/// than the time from the last probe before it to the first after it.
fn assert_outage(servers: &mut Servers, down: &[usize], seconds: u64, node: usize) {
    let began = Instant::now();
    await_probes(servers, node);
    down.iter().for_each(|node| servers.kill(*node));
    std::thread::sleep(Duration::from_secs(seconds));
    down.iter().for_each(|node| servers.start(*node));
    cluster::ready(servers);
    await_probes(servers, node);
    let report = &json(servers, node, &["status"])["availability"];
    let elapsed_ms = began.elapsed().as_millis() as u64;
    let is_it = |outage: &Value| {
        let ago = report["now_ms"].as_u64().unwrap() - outage["start_ms"].as_u64().unwrap();
        ago <= elapsed_ms && outage["duration_ms"].as_u64().unwrap() >= seconds * 1_000
    };
    println!("{down:?} were down for {seconds} s: {report}");
    assert!(report["outages"].as_array().unwrap().iter().any(is_it), "{report}");
    assert!(report["windows"][0]["nines"].is_number(), "{report}");
}

#[test]
#[ignore = "deep tier"]
fn deep_losing_the_majority_or_all_nodes_shows_as_an_outage_of_that_length() {
    let mut servers = Servers::formatted(3).started();
    assert_outage(&mut servers, &[0, 1], 4, 1);
    assert_outage(&mut servers, &[0, 1, 2], 2, 2);
    assert!(servers.tell(0, &["status", "--details"]).contains("OUTAGE BEGAN"));
    assert_eq!(resp::reply(servers.address(0), &["EXISTS", "underpin:probe"]).text(), "0");
}

#[test]
#[ignore = "deep tier"]
fn deep_bench_measures_every_workload_and_leaves_nothing_behind() {
    let servers = Servers::formatted(3).started();
    let words = ["bench", "--rate", "20", "--clients", "2", "--timeout", "60s"];
    let report = json(&servers, 0, &words);
    let operations = report["operations"].as_array().unwrap();
    assert_eq!(operations.len(), 9, "{report}");
    for operation in operations {
        let step = &operation["steps"][0];
        assert_eq!(step["requests"], 20, "{operation}");
        assert!(step["p50_ms"].as_f64().unwrap() > 0.0, "{operation}");
    }
    let strong = &report["staleness"][0];
    assert!(strong["level"] == "strong" && strong["nodes"] == 3, "{report}");
    assert_eq!(strong["stale_reads"], 0, "{report}");

    let keyspace = resp::reply(servers.address(0), &["INFO", "keyspace"]).text();
    assert!(!keyspace.contains("db15"), "{keyspace}");
    for list in [&["topic", "list"][..], &["fs", "ls"], &["sql", "SHOW DATABASES"]] {
        assert!(!servers.tell(0, list).contains("bench"), "{list:?}");
    }
}
