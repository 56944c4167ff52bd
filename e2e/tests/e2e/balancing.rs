//! `underpin balance` before servers and clients that nobody adapted to it.

mod clients;
mod discovery;
mod operation;
mod packets;

use std::path::Path;
use std::process::{Command, Stdio};
use underpin_e2e::cluster::Dev;
use underpin_e2e::files::succeed;
use underpin_e2e::network::said;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

/// A balancer that runs what `config` says, once it does.
fn balance(folder: &Folder, config: &str) -> Process {
    balance_beside(folder, "balance", config, "127.0.0.1:1")
}

/// One of several in a folder, at a cluster.
fn balance_beside(folder: &Folder, name: &str, config: &str, cluster: &str) -> Process {
    let path = folder.join(&format!("{name}.toml"));
    std::fs::write(&path, config).expect("a file");
    let mut command = Command::new(place::underpin());
    command.args(["balance", "--endpoint", cluster, "--config"]).arg(&path);
    let process = Process::start(&mut command, &folder.join(&format!("{name}.log")));
    wait::until("the balancer", wait::READY, || process.log().contains("is up").then_some(()));
    process
}

/// Makes a certificate; the line by which a port uses it.
fn certificate(folder: &Folder) -> String {
    let words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 \
                 -subj /CN=localhost -keyout key.pem -out cert.pem";
    let made = Command::new("openssl")
        .args(words.split_whitespace())
        .current_dir(folder.path())
        .stderr(Stdio::null())
        .status();
    assert!(made.expect("openssl is installed").success());
    let place = folder.path().display();
    format!("tls = [{{ certificate = \"{place}/cert.pem\", key = \"{place}/key.pem\" }}]")
}

/// Runs a Python script of ours, which asserts.
fn script(path: &str, words: &[&str]) {
    let output = Command::new(place::python())
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(path))
        .args(words)
        .output()
        .expect("it runs");
    let said = String::from_utf8_lossy(&output.stdout);
    println!("{said}");
    let wrong = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}{wrong}\nrun this by `cargo xtask e2e`");
}

#[test]
fn grpc_passes_with_its_trailers() {
    let folder = Folder::new("grpc");
    let port = place::ports(2);
    let (server, at) = (port.to_string(), (port + 1).to_string());
    let _balance = balance(
        &folder,
        &format!(
            "[service.test]\nservers = [\"127.0.0.1:{server}\"]\nprotocol = \"http2\"\n\
             [[http]]\nlisten = \"127.0.0.1:{at}\"\nservice = \"test\""
        ),
    );
    script("balance/exercise_grpc.py", &[&server, &at]);
}

#[test]
fn a_browsers_websocket_passes_over_http2() {
    let folder = Folder::new("websocket");
    let port = place::ports(2);
    let (server, at) = (port.to_string(), (port + 1).to_string());
    let tls = certificate(&folder);
    let place = folder.path().display();
    let _balance = balance(
        &folder,
        &format!(
            "access-log = \"{place}/access.log\"\n\
             [[http]]\nlisten = \"127.0.0.1:{at}\"\nservers = [\"127.0.0.1:{server}\"]\n\
             {tls}"
        ),
    );
    script("browser/balancing.py", &["websocket", &server, &at]);
    let log = std::fs::read_to_string(folder.join("access.log")).expect("a log");
    let connects = log.lines().any(|it| it.contains("\"CONNECT\"") && it.contains("/echo"));
    assert!(connects, "the WebSocket was no stream of an HTTP/2 connection:\n{log}");
}

#[test]
fn a_browser_logs_in_with_two_cookies_over_http2() {
    let (folder, port) = (Folder::new("cookies"), place::ports(2));
    let (server, at) = (port.to_string(), (port + 1).to_string());
    let listener = format!("listen = \"127.0.0.1:{at}\"\nservers = [\"127.0.0.1:{server}\"]");
    let _balance = balance(&folder, &format!("[[http]]\n{listener}\n{}", certificate(&folder)));
    script("browser/cookies_behind_proxy.py", &[&server, &at]);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_proxy_agrees_with_nginx_or_haproxy_except_where_the_docs_say_why() {
    let (folder, port) = (Folder::new("differential"), place::ports(40).to_string());
    let [program, folder_path] = [place::underpin(), folder.path()].map(Path::to_string_lossy);
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/compat/http-proxy.md");
    script("balance/differential/compare.py", &[&program, &folder_path, &port, page]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_browser_spreads_hosts_by_a_pac_file() {
    let folder = Folder::new("pac");
    let port = place::ports(4);
    let [first, second, api, at] = [0, 1, 2, 3].map(|n| (port + n).to_string());
    let _balance = balance(
        &folder,
        &format!(
            "api = \"127.0.0.1:{api}\"\n\
             [service.proxies]\nservers = [\"127.0.0.1:{first}\", \"127.0.0.1:{second}\"]\n\
             [[http]]\nlisten = \"127.0.0.1:{at}\"\n\
             [[http.route]]\npath = \"/proxy.pac\"\nservice = \"proxies\"\nanswer = \"pac\""
        ),
    );
    let url = format!("http://127.0.0.1:{at}/proxy.pac");
    script("browser/balancing.py", &["pac", &first, &second, &api, &url]);
}

#[test]
fn balancers_know_what_each_ones_api_was_told() {
    let dev = Dev::start();
    let folder = Folder::new("beside");
    let apis = [0, 1].map(|n| place::ports(2) + n).map(|port| format!("127.0.0.1:{port}"));
    let cluster = dev.addresses()[0].to_string();
    let start = |api: &String| {
        let name = api.replace(':', "-");
        balance_beside(&folder, &name, &format!("api = \"{api}\"\nshare = \"web\""), &cluster)
    };
    let _first = start(&apis[0]);
    let service = |api: &str, words: &[&str]| {
        succeed(Command::new(place::underpin()).arg("service").args(words).args(["--api", api]))
    };
    // One that comes later learns it too.
    service(&apis[0], &["add", "web", "192.0.2.1:80", "--lease", "3s"]);
    service(&apis[0], &["add", "web", "192.0.2.2:80", "--lease", "10m"]);
    let _second = start(&apis[1]);
    let sees = |api: &str, what: &str, fits: &dyn Fn(&str) -> bool| {
        wait::until(what, wait::READY, || fits(&service(api, &["list"])).then_some(()));
    };
    sees(&apis[1], "both servers", &|list| {
        service(&apis[0], &["add", "web", "192.0.2.1:80", "--lease", "3s"]);
        list.contains("192.0.2.1") && list.contains("192.0.2.2")
    });
    service(&apis[1], &["drain", "web", "192.0.2.2:80"]);
    sees(&apis[0], "a drained server", &|list| list.contains("drained"));
    for api in &apis {
        sees(api, "the end of a lease", &|list| !list.contains("192.0.2.1"));
    }
    service(&apis[1], &["remove", "web", "192.0.2.2:80"]);
    sees(&apis[0], "that it left", &|list| !list.contains("192.0.2.2"));
}

#[test]
fn balancers_follow_a_path_of_the_tree_or_a_key() {
    let (dev, folder) = (Dev::start(), Folder::new("stored"));
    let underpin = |words: &[&str]| {
        let mut command = Command::new(place::underpin());
        command.env("UNDERPIN_ZOOKEEPER", dev.zookeeper().join(","));
        command.env("UNDERPIN_ENDPOINT", dev.addresses()[0].to_string()).args(words);
        command
    };
    for (flag, store, first, later) in
        [("--path", "tree", "create", "set"), ("--key", "kv", "put", "put")]
    {
        let missing = underpin(&["balance", flag, "/lb"]).output().expect("it runs");
        let complaint = String::from_utf8_lossy(&missing.stderr);
        assert!(!missing.status.success() && complaint.contains("cannot read"), "{complaint}");
        let api = format!("127.0.0.1:{}", place::ports(1));
        let write = |verb: &str, server: &str| {
            let text = format!("api = \"{api}\"\n[service.web]\nservers = [\"{server}\"]");
            said(&mut underpin(&[store, verb, "/lb", &text]));
        };
        write(first, "192.0.2.1:80");
        let balancer =
            Process::start(&mut underpin(&["balance", flag, "/lb"]), &folder.join("log"));
        let list = |after: &str| {
            wait::until(after, wait::READY, || balancer.said().contains(after).then_some(()));
            said(&mut underpin(&["service", "list", "--api", &api]))
        };
        assert!(list("is up").contains("192.0.2.1"));
        write(later, "192.0.2.2:80");
        assert!(list("has changed").contains("192.0.2.2"));
    }
}
