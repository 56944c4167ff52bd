//! Links between nodes break while the nodes run.

use crate::peer_tls;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use underpin_e2e::cluster::{self, Servers, Setup};
use underpin_e2e::metrics::Metrics;
use underpin_e2e::wire::Wire;
use underpin_e2e::writers::{self, Writers};
use underpin_e2e::{http, resp, wait};

/// Three nodes with TLS between them, and the wire on which each dials each other one.
fn wired() -> (Servers, BTreeMap<(usize, usize), Wire>) {
    let settings = &peer_tls::settings("require");
    let setup = Setup { settings, prepare: &peer_tls::certify, ..Setup::default() };
    let (servers, mut wires) = (Servers::formatted_with(3, &setup), BTreeMap::new());
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let (wire, path) = (Wire::to(servers.peer(to)), servers.home(from).join("underpin.toml"));
        let [direct, wired] = [servers.peer(to), wire.address()].map(|it| format!("\"{it}\""));
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(&direct, &wired)).unwrap();
        wires.insert((from, to), wire);
    }
    (servers.started(), wires)
}

fn wait_for(servers: &Servers, node: usize, metric: &str, value: f64) {
    wait::until(&format!("{metric} to be {value} on node {}", node + 1), wait::READY, || {
        (Metrics::of(servers.http(node)).ok()?.value(metric) == value).then_some(())
    });
}

/// Waits until a node gets the reports of all nodes, which services' calls carry.
fn calls_everyone(servers: &Servers, node: usize) {
    wait::until("the reports of all nodes", wait::READY, || {
        let page = http::get(servers.http(node), "/v1/overview").ok()?;
        let overview: Value = serde_json::from_str(page.split_once("\r\n\r\n")?.1).ok()?;
        overview["nodes"].as_array()?.iter().all(|it| it["leads"].is_number()).then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_broken_link_is_bypassed_and_a_node_without_links_sends_its_clients_away() {
    let (servers, wires) = wired();
    let leader = cluster::leader(&servers);
    let (other, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let writers = Writers::start(&[0, 1, 2].map(|node| servers.address(node)), 3);
    calls_everyone(&servers, other);

    for broken in [&[(leader, other), (other, leader)][..], &[(other, leader)]] {
        broken.iter().for_each(|pair| wires[pair].set_broken(true));
        for (from, _) in broken {
            wait_for(&servers, *from, "underpin_peers_tunneled", 1.0);
            calls_everyone(&servers, *from);
        }
        cluster::ready(&servers);
        writers.everyone(20);
        wait::until("the tunnel to be reported", wait::READY, || {
            let page = http::get(servers.http(other), "/readyz?verbose").ok()?;
            page.contains(&format!("up, but only through n{}", third + 1)).then_some(())
        });
        broken.iter().for_each(|pair| wires[pair].set_broken(false));
        (0..3).for_each(|node| wait_for(&servers, node, "underpin_peers_tunneled", 0.0));
        wait_for(&servers, third, "underpin_tunnels_carried", 0.0);
        calls_everyone(&servers, other);
    }
    let histories = writers.finish();
    assert_eq!(writers::verify(servers.address(leader), &histories), [""; 0]);

    let of_other = wires.iter().filter(|((from, to), _)| [from, to].contains(&&other));
    of_other.for_each(|(_, wire)| wire.set_broken(true));
    wait_for(&servers, other, "underpin_cut_off", 1.0);
    let refused = resp::reply(servers.address(other), &["SET", "late", "1"]).text();
    assert!(refused.starts_with("CLUSTERDOWN"), "{refused}");
    wires.values().for_each(|wire| wire.set_broken(false));
    cluster::ready(&servers);
    assert_eq!(resp::ask_patiently(servers.address(other), &["EXISTS", "late"]).number(), Some(0));
    cluster::agree(&servers);
}
