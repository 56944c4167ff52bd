//! The web page in a real browser.

use std::cell::Cell;
use std::path::Path;
use std::process::Command;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::files::FileServers;
use underpin_e2e::{http, place, wait};

#[test]
#[ignore = "deep tier"]
fn deep_the_page_shows_and_changes_what_the_cluster_has() {
    let mut servers = Servers::start(3);
    use_page(&servers, "exercise.py", &[]);
    servers.kill(2);
    use_page(&servers, "exercise.py", &["n3"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_users_log_in_by_name_and_see_what_is_theirs() {
    let password = "sésame: ouvre-toi";
    let mut servers = Servers::formatted(1).set(&format!("auth.password={password}"));
    servers.start(0);
    wait::until("the node", wait::READY, || {
        http::get(servers.http(0), "/readyz").ok().filter(|it| it.starts_with("HTTP/1.1 200"))
    });
    use_page(&servers, "login.py", &[password]);
}

#[test]
#[ignore = "deep tier"]
fn deep_every_view_shows_its_data() {
    use_page(&with_every_listener(3).servers, "tour.py", &["data", "every_view", "archive"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_page_drives_every_service_also_with_a_node_down_and_as_a_restricted_user() {
    let mut nodes = with_every_listener(3);
    use_page(&nodes.servers, "tour.py", &["all"]);
    nodes.servers.kill(2);
    use_page(&nodes.servers, "tour.py", &["without_n3"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_lists_and_the_search_stay_small_with_10_000_topics_tables_and_objects() {
    use_page(&with_every_listener(1).servers, "long_lists.py", &[]);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_page_does_not_mislead_and_neither_changes_nor_hides_data() {
    use_page(&with_every_listener(3).servers, "trust.py", &[]);
}

fn with_every_listener(count: u16) -> FileServers {
    let next = Cell::new(place::ports(2 * count));
    let listen = |home: &Path| {
        let (path, port) = (home.join("underpin.toml"), next.replace(next.get() + 2));
        let listeners = format!("kafka = \"127.0.0.1:{port}\"\nmysql = \"127.0.0.1:{}\"", port + 1);
        let config = std::fs::read_to_string(&path).expect("a node's configuration");
        let config = config.replace("[listen]", &format!("[listen]\n{listeners}"));
        std::fs::write(path, config).expect("a node's configuration");
    };
    FileServers::start_prepared(count, "", &listen)
}

fn use_page(servers: &Servers, script: &str, words: &[&str]) {
    let pids = Vec::from_iter(servers.ids().iter().map(u32::to_string));
    let pages = Vec::from_iter((0..pids.len()).map(|node| servers.http(node).to_string()));
    let output = Command::new(place::python())
        .env("UNDERPIN_PIDS", pids.join(" "))
        .env("UNDERPIN_PAGES", pages.join(" "))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("UNDERPIN_BIN", place::underpin())
        .env("UNDERPIN_ENDPOINT", servers.address(0).to_string())
        .env("UNDERPIN_BALANCE", format!("127.0.0.1:{}", place::ports(1)))
        .arg(format!("{}/browser/{script}", env!("CARGO_MANIFEST_DIR")))
        .arg(format!("http://{}", servers.http(0)))
        .args(words)
        .output()
        .expect("it runs");
    let said = String::from_utf8_lossy(&output.stdout);
    let wrong = String::from_utf8_lossy(&output.stderr);
    println!("{said}");
    assert!(output.status.success(), "{said}{wrong}\nit needs Debian's chromium-driver");
}
