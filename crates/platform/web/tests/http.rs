//! A node, asked over HTTP.

#![allow(missing_docs)]

use base::{ClusterId, Incarnation, NodeId};
use node::Identity;
use runtime::{Bind, DiskOptions, Limits, Secret, Server, ServerOptions};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use underpin_web::{Options, Services, serve};

/// The routes of a node, served on a port.
struct Web {
    address: SocketAddr,
    _runtime: tokio::runtime::Runtime,
}

impl Web {
    fn start(listener: TcpListener, node: runtime::Cluster, options: Options) -> Web {
        let (address, runtime) =
            (listener.local_addr().unwrap(), tokio::runtime::Runtime::new().unwrap());
        let exposed = !address.ip().is_loopback();
        listener.set_nonblocking(true).unwrap();
        runtime.spawn(async move {
            let site =
                underpin_web::site(node, Options { exposed, ..options }, Services::default());
            let (listener, handler) =
                (tokio::net::TcpListener::from_std(listener).unwrap(), serve::handler(site));
            while let Ok((stream, address)) = listener.accept().await {
                let connection = kit::Connection {
                    address,
                    is_address_known: true,
                    certified_user: None,
                    certified_incarnation: None,
                    proxies: None,
                    exposed,
                    tls: false,
                    client: Default::default(),
                };
                tokio::spawn(handler(Box::new(stream), connection));
            }
        });
        Web { address, _runtime: runtime }
    }
}

struct Site {
    web: Web,
    server: Server,
    directory: PathBuf,
}

impl Site {
    /// One node of a cluster of `members`, whose others never come.
    fn new(name: &str, members: u64) -> Site {
        Site::with(name, members, "127.0.0.1:0", Options::default())
    }

    /// The same, with HTTP at another address or with a password.
    fn with(name: &str, members: u64, http: &str, web: Options) -> Site {
        let directory = std::env::temp_dir().join(format!("web-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&directory);
        let identity = Identity {
            cluster: ClusterId(1),
            node: NodeId(1),
            incarnation: Incarnation(1),
            founder: true,
            members: (1..=members).map(|id| (NodeId(id), format!("127.0.0.1:{id}"))).collect(),
        };
        runtime::format(&directory, &identity, &DiskOptions::default()).unwrap();
        let options = ServerOptions {
            data: directory.clone(),
            clients: Vec::new(),
            peer: Bind::Address("127.0.0.1:0".parse().unwrap()),
            peers: BTreeMap::new(),
            client_address: String::new(),
            secret: Secret::from_text("web"),
            tls: None,
            clock: Default::default(),
            disk: DiskOptions::default(),
            node: node::Options::default(),
            limits: Limits::default(),
            traces: None,
            version: "0.1.0".into(),
        };
        let server = runtime::start(options, |_| Vec::new()).unwrap();
        let listener = TcpListener::bind(http).unwrap();
        let web = Web::start(listener, server.cluster(), web);
        Site { web, server, directory }
    }

    fn get(&self, path: &str, host: &str) -> (u16, String) {
        self.ask(&format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n"))
    }

    /// Posts a command of Redis'; with these lines in the head.
    fn post(&self, head: &str) -> u16 {
        let usual = "Host: localhost\r\nConnection: close\r\nContent-Length: 8\r\n";
        self.ask(&format!("POST /v1/redis HTTP/1.1\r\n{usual}{head}\r\n\r\n[\"PING\"]")).0
    }

    fn ask(&self, request: &str) -> (u16, String) {
        let mut stream = connect(self.web.address);
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let status = answer.split(' ').nth(1).unwrap().parse().unwrap();
        let body = answer.split_once("\r\n\r\n").unwrap().1;
        (status, body.to_string())
    }

    fn until(&self, path: &str, status: u16) -> String {
        let started = Instant::now();
        loop {
            let (seen, body) = self.get(path, "localhost");
            if seen == status {
                return body;
            }
            assert!(started.elapsed() < Duration::from_secs(60), "{path}: {seen}\n{body}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.server.kill();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    stream
}

#[test]
fn a_node_by_itself_is_ready_and_counts() {
    let site = Site::new("alone", 1);
    assert_eq!(site.until("/readyz", 200), "ok\n");
    assert_eq!(site.until("/startupz", 200), "ok\n");
    assert_eq!(site.until("/livez", 200), "ok\n");
    let checks = site.until("/readyz?verbose", 200);
    assert!(checks.contains("[+] n1 shard s2 (kv): leader n1\n"), "{checks}");
    assert!(checks.ends_with("readyz passed\n"), "{checks}");
    let metrics = site.until("/metrics", 200);
    assert!(metrics.contains("underpin_up{node=\"n1\"} 1\n"), "{metrics}");
    assert!(metrics.contains("underpin_shard_leader{node=\"n1\",shard=\"s2\",kind=\"kv\"} 1\n"));
    site.until("/nothing", 404);
}

#[test]
fn without_a_quorum_it_is_alive_and_not_ready_and_says_why() {
    let site = Site::new("minority", 3);
    site.until("/livez", 200);
    let checks = site.until("/readyz", 503);
    assert!(checks.contains("no leader is known"), "{checks}");
    assert!(checks.contains("[!] n1 link to n2 (normal): down"), "{checks}");
    site.until("/startupz", 503);
    let ids = site.until("/v1/ids/default", 503);
    assert!(ids.starts_with("no ids now: ") && ids.contains("too few nodes"), "{ids}");
}

#[test]
fn a_browser_is_told_where_things_are() {
    let site = Site::new("browser", 1);
    let page = site.until("/", 200);
    for path in ["/readyz?verbose", "/livez?verbose", "/metrics", "/v1/ids/default", "/commands"] {
        assert!(page.contains(&format!("href=\".{path}\"")), "{page}");
        site.until(path, 200);
    }
    assert!(page.contains("src=\"./page/main.js\""));
    assert!(site.until("/page/main.js", 200).contains("import"));
    site.until("/page/password.js", 404);
    site.until("/favicon.ico", 204);
    assert_eq!(site.until("/nothing", 404), "there is nothing at /nothing; / lists the routes\n");
}

/// Whoever looks after a node asks again and again, also while it loses the others and sends all away.
#[test]
fn what_monitoring_asks_ends_no_node_and_is_answered_without_a_quorum() {
    let site = Site::new("monitored", 3);
    let started = Instant::now();
    let mut told = String::new();
    while started.elapsed() < Duration::from_millis(1_500) {
        for command in ["monitor", "ruok", "dump", "nonsense"] {
            told = site.get(&format!("/commands/{command}"), "localhost").1;
            assert!(told.contains(&format!("\"command\": \"{command}\"")), "{told}");
        }
        site.get("/v1/ids/default?count=0", "localhost");
    }
    assert!(told.contains("Unknown command"), "{told}");
    assert!(site.until("/commands/ruok", 200).contains("\"error\": null"));
    let told = site.until("/commands/monitor", 200);
    assert!(told.contains("not currently serving requests"), "{told}");
    site.until("/livez", 200);
}

#[test]
fn a_dead_node_is_told() {
    let site = Site::new("dead", 1);
    site.until("/readyz", 200);
    site.server.kill();
    assert!(site.until("/livez", 503).contains("n1 does not answer"));
    site.until("/readyz", 503);
    assert!(site.until("/metrics", 200).contains("underpin_up{node=\"n1\"} 0\n"));
}

#[test]
fn a_name_that_was_made_to_point_here_is_refused() {
    let site = Site::new("rebinding", 1);
    assert_eq!(site.get("/metrics", "attacker.example").0, 421);
    assert_eq!(site.get("/metrics", "").0, 421);
    assert_eq!(site.get("/livez", "127.0.0.1:80").0, 200);
}

const JSON: &str = "Content-Type: application/json";

#[test]
fn data_needs_the_password_and_a_request_that_no_foreign_page_can_make() {
    let options = Options { password: Some("secret".into()), ..Options::default() };
    let site = Site::with("password", 1, "127.0.0.1:0", options);
    assert_eq!(site.post(JSON), 401);
    assert_eq!(site.post(&format!("{JSON}\r\nAuthorization: Bearer wrong")), 401);
    assert_eq!(site.get("/v1/status", "localhost").0, 401);
    assert_eq!(site.post("Content-Type: text/plain\r\nAuthorization: Bearer secret"), 415);
    let foreign = format!("{JSON}\r\nAuthorization: Bearer secret\r\nOrigin: http://evil.example");
    assert_eq!(site.post(&foreign), 403);
    // This node has no gateway that could carry it out.
    assert_eq!(site.post(&format!("{JSON}\r\nAuthorization: Bearer secret")), 504);
    site.until("/", 200);
}

#[test]
fn without_a_password_data_is_for_this_machine_alone() {
    let site = Site::new("no-password", 1);
    assert_eq!(site.post(JSON), 504);
    let site = Site::with("open", 1, "0.0.0.0:0", Options::default());
    assert_eq!(site.post(JSON), 403);
    for path in ["/v1/status", "/v1/watch?prefix=a"] {
        assert_eq!(site.get(path, "localhost").0, 403, "{path}");
    }
    site.until("/metrics", 200);
}

#[test]
fn a_client_that_never_finishes_its_request_is_let_go() {
    let site = Site::new("slow", 1);
    let mut slow = connect(site.web.address);
    slow.write_all(b"GET /livez HTTP/1.1\r\nHost: local").unwrap();
    let mut large = connect(site.web.address);
    let _ = large.write_all(&[b'x'; 100_000]);
    site.until("/livez", 200);
    let mut rest = Vec::new();
    let _ = large.read_to_end(&mut rest);
    let _ = slow.read_to_end(&mut rest); // Fails by its timeout if the server holds on.
    assert!(slow.read(&mut [0]).is_ok_and(|bytes| bytes == 0));
}

#[test]
fn new_ids_are_had_by_whoever_asks() {
    let site = Site::new("ids", 1);
    let first: u64 = site.until("/v1/ids/default", 200).trim().parse().unwrap();
    let more = site.until("/v1/ids/default?count=1000", 200);
    let more: Vec<u64> = more.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(more.len(), 1_000);
    assert!(more.is_sorted_by(|one, next| one < next) && first < more[0]);
    let leaf: u64 = site.until("/api/snowflake/get/anything", 200).parse().unwrap();
    assert!(leaf > more[999], "as a number without a line's end, as Leaf does");
    assert!(site.until("/v1/ids/orders", 404).contains("underpin id create"));
    assert!(site.until("/api/segment/get/orders", 404).contains("orders"));
    for wrong in ["0", "10001", "many"] {
        site.until(&format!("/v1/ids/default?count={wrong}"), 400);
    }

    let uuids = site.until("/v1/uuid?count=100", 200);
    assert!(uuids.lines().is_sorted_by(|one, next| one < next && one.len() == 36), "{uuids}");
    assert_eq!(&site.until("/v1/uuid?version=4", 200)[14..15], "4");
    site.until("/v1/uuid?version=5", 400);
    let ulids = site.until("/v1/ulid?count=100", 200);
    assert!(ulids.lines().is_sorted_by(|one, next| one < next && one.len() == 26), "{ulids}");
}
