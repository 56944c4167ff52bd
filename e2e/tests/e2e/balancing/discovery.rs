//! Consul's clients and dig at a balancer's API and DNS.

use super::{balance, script};
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::network::said;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::{http, wait};

#[test]
fn py_consul_registers_checks_and_watches_services() {
    let (folder, port) = (Folder::new("py-consul"), place::ports(2));
    let (api, dns) = (port.to_string(), (port + 1).to_string());
    let config = format!("api = \"localhost:{api}\"\n[dns]\nlisten = \"localhost:{dns}\"");
    let _balance = balance(&folder, &config);
    script("balance/consul_clients.py", &[&api, &dns]);
}

/// Prometheus from conda-forge, because Debian builds it without Consul's service discovery.
fn prometheus() -> Command {
    let folder = place::target().join("deep-prometheus");
    let program = folder.join("bin/prometheus");
    if !program.exists() {
        let words = ["create", "-y", "-c", "conda-forge", "prometheus", "-p"];
        said(Command::new("micromamba").args(words).arg(&folder));
    }
    Command::new(program)
}

#[test]
#[ignore = "deep tier"]
fn deep_prometheus_discovers_a_service_with_its_metadata() {
    let (folder, port) = (Folder::new("consul-sd"), place::ports(2));
    let [api, web] = [port, port + 1].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let _balance = balance(&folder, &format!("api = \"{api}\""));
    let service = format!(r#"{{"Name": "lb", "Port": {port}, "Meta": {{"env": "prod"}}}}"#);
    http::send(api, "PUT", "/v1/agent/service/register", &service).expect("a registration");
    let jobs = format!("scrape_configs: [{{ job_name: a, consul_sd_configs: [server: '{api}'] }}]");
    std::fs::write(folder.join("prometheus.yml"), jobs).expect("a file");
    let mut command = prometheus();
    command.current_dir(folder.path()).arg("--config.file=prometheus.yml");
    command.args(["--storage.tsdb.path=data", &format!("--web.listen-address={web}")]);
    let _prometheus = Process::start(&mut command, &folder.join("prometheus.log"));
    let targets = wait::until("a target", wait::READY, || {
        let mut curl = Command::new("curl");
        let output = curl.args(["-s", "--noproxy", "*", &format!("{web}/api/v1/targets")]).output();
        let targets = String::from_utf8(output.expect("curl is installed").stdout).ok()?;
        targets.contains(&format!("http://{api}/metrics")).then_some(targets)
    });
    for label in [r#"dc":"dc1""#, r#"health":"passing""#, r#"service_metadata_env":"prod""#] {
        assert!(targets.contains(&format!("__meta_consul_{label}")), "{label}: {targets}");
    }
}

#[test]
fn dns_on_all_addresses_answers_from_the_one_asked_and_resolves_host_names() {
    let (folder, port) = (Folder::new("dns-any"), place::ports(1));
    let config =
        format!("[dns]\nlisten = \"0.0.0.0:{port}\"\n[service.web]\nservers = [\"localhost:81\"]");
    let _balance = balance(&folder, &config);
    // dig ignores an answer from another address than the one that it asked.
    let dig = |kind: &str| {
        let words = format!("+short +timeout=30 -b 127.0.0.1 @127.0.0.2 -p {port}");
        said(Command::new("dig").args(words.split(' ')).args(["web.service.consul", kind]))
    };
    wait::until("the address of localhost", wait::READY, || {
        (dig("A") == "127.0.0.1\n").then_some(())
    });
    assert!(dig("SRV").contains("1 1 81 7f000001.addr.consul."));
}
