//! The reference of metrics, from what a node and a balancer serve.

use super::{code_list, fetch, http_address, table};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::cluster::Dev;
use underpin_e2e::process::Process;
use underpin_e2e::{place, resp, wait};

const INTRODUCTION: &str = "\
Nodes and load balancers serve these metrics at `/metrics`, in Prometheus' text format. Times are in \
seconds and sizes in bytes. [Monitoring](../guide/monitoring.md) says what to alert on.
";

pub fn markdown(dev: &Dev) -> String {
    resp::ask_patiently(
        dev.addresses()[0],
        &["UNDERPIN.BUCKET", "LIMIT", "1", "1gb", "noeviction"],
    );
    // These appear last. They need an exchange with a peer, a count of the keys, a new map and a
    // measurement of the sizes.
    let late = [
        "underpin_peer_clock_offset_seconds{",
        "underpin_keys{",
        "underpin_cache_",
        "underpin_usage_bytes{",
        "underpin_usage_total_bytes{",
    ];
    let node = wait::until("all metrics of a node", wait::READY, || {
        fetch(http_address(dev), "/metrics")
            .filter(|page| late.iter().all(|name| page.contains(name)))
    });
    let (node, balancer) = (families(&node), families(&of_balancer(dev)));
    format!("{INTRODUCTION}\n## Node\n{node}\n## Load balancer\n{balancer}")
}

fn of_balancer(dev: &Dev) -> String {
    let api = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
    let config = dev.folder().join("balance.toml");
    let server = http_address(dev);
    std::fs::write(&config, format!("api = '{api}'\nservice.web.servers = ['{server}']\n"))
        .unwrap();
    let mut command = Command::new(place::underpin());
    command.args(["balance", "--config"]).arg(config);
    let _balancer = Process::start(&mut command, &dev.folder().join("balance.log"));
    wait::until("the balancer's metrics", wait::READY, || {
        fetch(api, "/metrics").filter(|page| page.contains(&server.to_string()))
    })
}

#[derive(Default)]
struct Family<'a> {
    kind: &'a str,
    help: &'a str,
    labels: BTreeSet<&'a str>,
}

/// A table of the metric families on a page. Samples follow their family's `# TYPE` line.
fn families(page: &str) -> String {
    let mut families: BTreeMap<&str, Family> = BTreeMap::new();
    let mut current = "";
    for line in page.lines() {
        let comment =
            |prefix| line.strip_prefix(prefix).and_then(|rest: &str| rest.split_once(' '));
        if let Some((name, help)) = comment("# HELP ") {
            families.entry(name).or_default().help = help;
        } else if let Some((name, kind)) = comment("# TYPE ") {
            families.entry(name).or_default().kind = kind;
            current = name;
        } else if let Some((_, labels)) = line.split_once('{') {
            let names = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0));
            families.entry(current).or_default().labels.extend(names.filter(|name| *name != "le"));
        }
    }
    let rows = families.into_iter().map(|(name, Family { kind, help, labels })| {
        [format!("`{name}`"), kind.to_owned(), code_list(labels), help.to_owned()]
    });
    table(["metric", "type", "labels", "meaning"], rows)
}
