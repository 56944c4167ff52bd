//! The figures behind the web page's overview.

use serde_json::Value;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::{http, resp, wait};

fn overview(servers: &Servers, query: &str) -> Option<Value> {
    let answer = http::get(servers.http(0), &format!("/v1/overview{query}")).ok()?;
    serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
}

#[test]
fn a_node_shows_the_load_of_the_others_and_says_which_one_is_missing() {
    let mut servers = Servers::start(3);
    let mut busy = resp::Conn::open(servers.address(2), wait::READY).expect("a connection");
    let idle: Vec<_> = (0..20).map(|_| resp::Conn::open(servers.address(1), wait::READY)).collect();
    wait::until("the load of n2 and n3 at n1", wait::READY, || {
        busy.repeated(&["SET", "key", "value"]);
        let seen = overview(&servers, "")?;
        let (newest, nodes) = (seen["series"].as_array()?.last()?, seen["nodes"].as_array()?);
        let has = |list: &str, is: &dyn Fn(&Value) -> bool| {
            seen[list].as_array().is_some_and(|it| it.iter().any(is))
        };
        let is_complete = newest["connections"].as_u64()? > idle.len() as u64
            && newest["latency_p99_ms"].as_f64()? > 0.0
            && nodes[2]["load"]["latency_p50_ms"].is_number()
            && nodes.iter().all(|node| node["disk"]["used_bytes"].as_u64() > Some(0))
            && has("keys", &|count| count["bucket"] == 0 && count["keys"] == 2)
            && has("hot_shards", &|shard| shard["kind"] == "kv");
        is_complete.then_some(())
    });
    wait::until("the same connections in the points of a day", wait::READY, || {
        let day = overview(&servers, "?step_ms=300000")?;
        let newest = day["series"].as_array()?.last()?;
        assert_eq!(newest["at_ms"].as_u64()? % 300_000, 0);
        assert_eq!(newest["services"]["sql"]["requests_per_s"], 0.0);
        (newest["connections"].as_u64()? > idle.len() as u64).then_some(())
    });
    let status = servers.tell(0, &["status"]);
    assert!(status.contains("Backup   none is recorded") && !status.contains("TERM"), "{status}");
    servers.tell(0, &["backup", &servers.home(0).join("saved").display().to_string()]);
    wait::until("a status with the space and the backup", wait::READY, || {
        let status = servers.tell(0, &["status"]);
        let line = |start: &str| status.lines().find(|line| line.starts_with(start));
        let has_space = line("n3 ")?.ends_with("iB");
        (line("All is well.").is_some() && has_space && line("Backup")?.ends_with(" ago"))
            .then_some(())
    });
    servers.kill(2);
    wait::until("n3 to be missing", wait::READY, || {
        let nodes = &overview(&servers, "")?["nodes"];
        (nodes[1]["load"].is_object() && nodes[2]["load"].is_null()).then_some(())
    });
    let refusal = http::get(servers.http(0), "/v1/overview?after=soon").expect("an answer");
    assert!(refusal.starts_with("HTTP/1.1 400") && refusal.contains("`at_ms`"), "{refusal}");
    let refusal = http::get(servers.http(0), "/v1/overview?step_ms=0").expect("an answer");
    assert!(refusal.starts_with("HTTP/1.1 400") && refusal.contains("300000"), "{refusal}");
}
