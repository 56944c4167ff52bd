//! Sessions of web applications as the guide has them: connect-redis and Flask-Session behind a balancer.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::{http, resp, wait};

/// Browsers at each application.
const BROWSERS: usize = 2;

/// Each node is killed in turn, so also the leader and whichever an application is connected to.
#[test]
#[ignore = "deep tier"]
fn deep_no_visit_fails_or_is_forgotten_while_nodes_are_killed() {
    let mut servers = Servers::start(3);
    let folder = Folder::new("sessions");
    let (_balancer, store) = balancer(&servers, &folder);
    let applications = [
        application(Path::new("node"), "express_app.js", store, &folder),
        application(&place::python(), "flask_app.py", store, &folder),
    ];
    let at = applications.iter().flat_map(|(_, at)| [*at; BROWSERS]);
    let mut browsers: Vec<Browser> = at.map(Browser::new).collect();
    for node in 0..3 {
        thread::scope(|scope| {
            for browser in &mut browsers {
                let goal = browser.visits + 20;
                let victim = servers.address(node);
                scope.spawn(move || {
                    while browser.visits < goal || TcpStream::connect(victim).is_ok() {
                        browser.visit();
                    }
                    browser.visit();
                });
            }
            // Visits are under way when this has been answered.
            cluster::ready(&servers);
            servers.kill(node);
        });
        servers.start(node);
        cluster::caught_up(&servers);
    }
    let mut conn = resp::Conn::open(store, wait::READY).unwrap();
    let sessions = conn.accepted(&["KEYS", "sess*"]);
    assert_eq!(sessions.items().len(), browsers.len());
    for session in sessions.items() {
        let left_s = conn.accepted(&["TTL", &session.text()]).number().unwrap();
        assert!((3_000..=3_600).contains(&left_s), "a session of an hour has {left_s} s left");
    }
    for browser in &mut browsers {
        assert_eq!(browser.ask("POST", "/logout"), "bye");
    }
    assert_eq!(conn.accepted(&["KEYS", "sess*"]).items(), []);
}

/// Somebody with a cookie, who never asks twice.
struct Browser {
    at: SocketAddr,
    cookie: String,
    visits: u64,
}

impl Browser {
    fn new(at: SocketAddr) -> Browser {
        let mut browser = Browser { at, cookie: String::new(), visits: 0 };
        browser.visit();
        browser
    }

    fn visit(&mut self) {
        self.visits += 1;
        assert_eq!(self.ask("GET", "/"), self.visits.to_string());
    }

    fn ask(&mut self, method: &str, path: &str) -> String {
        let cookie = format!("Cookie: {}\r\n", self.cookie);
        let answer = http::send_with(self.at, method, path, &cookie, "").expect("an answer");
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
        let set = head.lines().find_map(|line| line.strip_prefix("Set-Cookie: ")?.split_once(';'));
        if let Some((cookie, _)) = set {
            cookie.clone_into(&mut self.cookie);
        }
        body.to_owned()
    }
}

fn balancer(servers: &Servers, folder: &Folder) -> (Process, SocketAddr) {
    let at = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
    let nodes: Vec<String> = servers.addresses().iter().map(ToString::to_string).collect();
    let config = format!(
        "[service.nodes]\nservers = {nodes:?}\ncheck = {{ every = \"1s\" }}\n\
         [[tcp]]\nlisten = \"{at}\"\nservice = \"nodes\"\n"
    );
    fs::write(folder.join("balance.toml"), config).expect("a file");
    let mut command = Command::new(place::underpin());
    command.args(["balance", "--config"]).arg(folder.join("balance.toml"));
    listening(Process::start(&mut command, &folder.join("balancer")), at)
}

fn application(
    program: &Path,
    file: &str,
    store: SocketAddr,
    folder: &Folder,
) -> (Process, SocketAddr) {
    let at = SocketAddr::from(([127, 0, 0, 1], place::ports(1)));
    let mut command = Command::new(program);
    command.arg(format!("{}/sessions/{file}", env!("CARGO_MANIFEST_DIR")));
    command.env("REDIS_URL", format!("redis://{store}")).env("PORT", at.port().to_string());
    listening(Process::start(command.env("SECRET", "not a secret"), &folder.join(file)), at)
}

fn listening(mut process: Process, at: SocketAddr) -> (Process, SocketAddr) {
    wait::until(&format!("a server at {at}"), wait::READY, || {
        assert_eq!(process.ended(), None, "{}", process.log());
        TcpStream::connect(at).ok()
    });
    (process, at)
}
