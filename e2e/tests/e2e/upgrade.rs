//! A cluster of the previous release is upgraded as the guide says, rolled back, upgraded again and
//! finalized, while clients of all services write. Nothing that was acknowledged is lost.
//!
//! `cargo xtask upgrade` builds the binary that it starts from. Run it after adding a format.

use client::tree::{Acl, Mode, TreeClient, TreeError};
use std::collections::BTreeSet;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, thread};
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::files::succeed;
use underpin_e2e::resp::Conn;
use underpin_e2e::writers::{self, Writers};
use underpin_e2e::{http, place, wait};

const KEYS: usize = 2_000;
const MANUAL: &str = "upgrade.finalize=manual";

#[test]
#[ignore = "needs the previous release: cargo xtask upgrade"]
fn a_cluster_is_upgraded_rolled_back_and_finalized_under_load() {
    let old = previous_release();
    let mut cluster = Servers::start_with(3, &Setup { binary: Some(&old), ..Setup::default() });
    let mut stored = Stored::new(&cluster);
    let keys = Writers::start(&cluster.addresses(), 6);
    let services = Services::start(&cluster, &old);
    let finalize = |cluster: &Servers, node| {
        run(place::underpin(), cluster.address(node), &["upgrade", "finalize"], "")
    };
    for is_upgrade in [true, false, true] {
        for node in 0..3 {
            stop(&mut cluster, node);
            keys.everyone(20);
            match is_upgrade {
                true => drop(cluster.binaries.remove(&node)),
                false => drop(cluster.binaries.insert(node, old.clone())),
            }
            // With default settings, the way back stays open for a day.
            Cluster::start(&mut cluster, node);
            cluster::ready(&cluster);
            cluster::caught_up(&cluster);
            services.await_writes();
            stored.look(&cluster);
            if node < 2 {
                for asked in [0, 2] {
                    let refused = finalize(&cluster, asked);
                    assert_eq!(refused.status.code(), Some(5), "{refused:?}");
                }
            }
        }
        let status = cluster.tell(0, &["status"]);
        assert_eq!(status.contains("underpin upgrade finalize"), is_upgrade, "{status}");
    }
    wait::until("the finalization", wait::READY, || {
        finalize(&cluster, 2).status.success().then_some(())
    });
    services.await_writes();
    let (diaries, acknowledged) = (keys.finish(), services.finish());
    println!("{}", writers::summary(&diaries));
    cluster::agree(&cluster);

    stop(&mut cluster, 1);
    cluster.binaries.insert(1, old);
    let (_, said) = cluster.start_in_vain(1);
    assert!(said.contains("has directory format 4"), "{said}");
    cluster.binaries.clear();
    cluster.kill_all();
    let cluster = cluster.started();
    stored.look(&cluster);
    for address in cluster.addresses() {
        let wrong = writers::verify(address, &diaries);
        assert!(wrong.is_empty(), "asked at {address}:\n{}", wrong.join("\n"));
    }
    for (service, numbers) in SERVICES.iter().zip(acknowledged) {
        println!("{}: {} writes", service.name, numbers.len());
        let at = Endpoint::of(&cluster, 0, place::underpin());
        for number in numbers {
            let what = format!("write {number} of {}", service.name);
            wait::until(&what, wait::READY, || (service.has)(&at, number).then_some(()));
        }
    }
}

#[test]
#[ignore = "needs the previous release: cargo xtask upgrade"]
fn a_node_refuses_to_start_until_the_previous_upgrade_is_finalized() {
    let old = previous_release();
    let setup = Setup { binary: Some(&old), ..Setup::default() };
    let mut cluster = Servers::formatted_with(3, &setup).set(MANUAL).started();
    let mut stored = Stored::new(&cluster);
    await_directory_format(&cluster, 2);
    stop(&mut cluster, 0);
    cluster.binaries.remove(&0);
    let (status, said) = cluster.start_in_vain(0);
    assert!(!status.success() && said.contains("underpin upgrade finalize"), "{said}");
    assert_eq!(directory_format(&cluster), "underpin directory 2");

    // The message says what to do.
    cluster.binaries.insert(0, old.clone());
    let mut cluster = cluster.started();
    await_version(&cluster, 0, "0.3");
    wait::until("the finalization", wait::READY, || {
        run(&old, cluster.address(0), &["upgrade", "finalize"], "").status.success().then_some(())
    });
    stop(&mut cluster, 0);
    cluster.binaries.remove(&0);
    let cluster = cluster.started();
    await_version(&cluster, 0, "0.4");
    stored.look(&cluster);
}

#[test]
#[ignore = "needs the previous release: cargo xtask upgrade"]
fn older_data_rises_to_the_previous_version_while_a_node_is_down() {
    let old = previous_release();
    let setup = Setup { binary: Some(&old), ..Setup::default() };
    let mut cluster = Servers::formatted_with(3, &setup).set(MANUAL).started();
    await_version(&cluster, 0, "0.3");
    cluster.kill_all();
    cluster.binaries.clear();
    (0..2).for_each(|node| Cluster::start(&mut cluster, node));
    await_version(&cluster, 0, "0.4");
    await_directory_format(&cluster, 3);
}

#[test]
#[ignore = "needs the previous release: cargo xtask upgrade"]
fn the_previous_releases_backup_archive_and_standby_come_back_whole() {
    succeed(&mut crate::archives::pytest(&["test_everything.py", "-k", "previous_release"]));
}

#[test]
fn one_node_holds_the_cluster_version_back_until_it_is_finalized() {
    let mut cluster = Servers::formatted(3);
    cluster.start_with_setting(1, MANUAL);
    let mut cluster = cluster.started();
    await_version(&cluster, 0, "0.4");
    assert!(cluster.tell(0, &["status"]).contains("run: underpin upgrade finalize"));
    assert!(http::get(cluster.http(0), "/v1/status?brief").unwrap().contains("not finalized"));

    stop(&mut cluster, 2);
    wait::until("node 3 to count as down", wait::READY, || {
        cluster::status(cluster.address(0)).filter(|it| it["nodes"][2]["live"] == false)
    });
    let refused = run(place::underpin(), cluster.address(0), &["upgrade", "finalize"], "");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("n3 is down"), "{refused:?}");
    await_directory_format(&cluster, 3);

    let cluster = cluster.started();
    wait::until("the finalization", wait::READY, || {
        let done = run(place::underpin(), cluster.address(0), &["upgrade", "finalize"], "");
        done.status.success().then_some(())
    });
    for node in 0..3 {
        assert!(await_version(&cluster, node, "0.5")["upgrade"].is_null());
    }
    await_directory_format(&cluster, 4);
}

#[test]
fn a_new_cluster_is_finalized_at_once_and_one_of_the_previous_version_is_not() {
    await_version(&Servers::formatted(1).started(), 0, "0.5");

    let mut cluster = Servers::formatted(1);
    cluster.start_with_setting(0, MANUAL);
    cluster::ready(&cluster);
    // A cluster that stops before its node has registered is still a new one.
    cluster::registered(&cluster);
    await_directory_format(&cluster, 3);
    stop(&mut cluster, 0);
    let cluster = cluster.started();
    // A node looks at its record four times a second.
    wait::until("some looks", wait::READY, || {
        cluster::status(cluster.address(0)).filter(|it| it["uptime_ms"].as_u64() > Some(2_000))
    });
    assert!(cluster.tell(0, &["status"]).contains("nodes can go back to 0.4"));
}

fn previous_release() -> PathBuf {
    let old = env::var_os("UNDERPIN_OLD_BIN");
    old.expect("UNDERPIN_OLD_BIN, which `cargo xtask upgrade` builds").into()
}

/// Returns the node's status once it has this cluster version.
fn await_version(cluster: &Servers, node: usize, wanted: &str) -> serde_json::Value {
    wait::until(wanted, wait::READY, || {
        cluster::status(cluster.address(node)).filter(|it| it["cluster_version"] == wanted)
    })
}

/// The first line of the first node's identity.
fn directory_format(cluster: &Servers) -> String {
    let identity = std::fs::read_to_string(cluster.data(0).join("identity")).unwrap();
    identity.lines().next().unwrap().to_owned()
}

fn await_directory_format(cluster: &Servers, format: u32) {
    let wanted = format!("underpin directory {format}");
    wait::until(&wanted, wait::READY, || (directory_format(cluster) == wanted).then_some(()));
}

fn stop(cluster: &mut Servers, node: usize) {
    cluster.process(node).expect("it runs").signal("TERM");
    let (status, said) = cluster.end_of(node);
    assert!(status.success(), "node {} ended with {status}:\n{said}", node + 1);
}

fn run(binary: &Path, node: SocketAddr, words: &[&str], input: &str) -> Output {
    let mut command = Command::new(binary);
    command.args(words).env("UNDERPIN_ENDPOINT", node.to_string());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A command that fails early does not read its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.wait_with_output().unwrap()
}

/// A node, and the binary whose commands talk to it.
struct Endpoint {
    binary: PathBuf,
    resp: SocketAddr,
    http: SocketAddr,
}

impl Endpoint {
    fn of(cluster: &Servers, node: usize, binary: &Path) -> Endpoint {
        Endpoint { binary: binary.into(), resp: cluster.address(node), http: cluster.http(node) }
    }

    /// What a command has printed, if it succeeded.
    fn run(&self, words: &[&str], input: &str) -> Option<String> {
        let output = run(&self.binary, self.resp, words, input);
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn prints(&self, words: &[&str], line: &str) -> bool {
        self.run(words, "").is_some_and(|printed| printed.lines().any(|it| it.trim() == line))
    }
}

/// How a numbered write goes to a service, and how it is found again.
struct Service {
    name: &'static str,
    setup: &'static [&'static str],
    write: fn(&Endpoint, u64) -> bool,
    has: fn(&Endpoint, u64) -> bool,
}

const SERVICES: [Service; 5] = [
    Service {
        name: "SQL",
        setup: &[
            "sql",
            "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, n INT, KEY (n))",
        ],
        write: |at, n| {
            at.run(&["sql", &format!("INSERT INTO shop.t VALUES ({n}, {n})")], "").is_some()
        },
        has: |at, n| {
            at.prints(&["sql", &format!("SELECT id FROM shop.t WHERE n = {n}")], &n.to_string())
        },
    },
    Service {
        name: "topics",
        setup: &["topic", "create", "orders", "--partitions", "3"],
        write: |at, n| at.run(&["topic", "produce", "orders", &n.to_string()], "").is_some(),
        has: |at, n| at.prints(&["topic", "consume", "orders"], &n.to_string()),
    },
    Service {
        name: "files",
        setup: &["fs", "mb", "s3://photos"],
        write: |at, n| at.run(&["fs", "cp", "-", &format!("s3://photos/{n}")], &photo(n)).is_some(),
        has: |at, n| at.run(&["fs", "cat", &format!("s3://photos/{n}")], "") == Some(photo(n)),
    },
    Service {
        name: "schemas",
        setup: &["status"],
        write: |at, n| {
            let words = ["schema", "register", &format!("s{n}"), "-", "--type", "avro"];
            at.run(&words, "\"string\"").is_some()
        },
        has: |at, n| at.run(&["schema", "show", &format!("s{n}")], "").is_some(),
    },
    Service {
        name: "the coordinator",
        setup: &["status"],
        write: |at, n| {
            let body =
                format!(r#"{{"gid": "g{n}", "trans_type": "tcc", "timeout_to_fail": 3600}}"#);
            let answer = http::send(at.http, "POST", "/api/dtmsvr/prepare", &body);
            answer.is_ok_and(|it| it.contains("SUCCESS"))
        },
        has: |at, n| {
            let answer = http::get(at.http, &format!("/api/dtmsvr/query?gid=g{n}"));
            answer.is_ok_and(|it| it.contains("prepared"))
        },
    },
];

/// It is too large for a row, so it lies in the chunk store.
fn photo(number: u64) -> String {
    format!("{number:08}\n").repeat(4_000)
}

/// A writer for each service, which takes the nodes in turn.
struct Services {
    is_over: Arc<AtomicBool>,
    acknowledged: Vec<Arc<Mutex<Vec<u64>>>>,
    threads: Vec<thread::JoinHandle<()>>,
}

impl Services {
    fn start(cluster: &Servers, binary: &Path) -> Services {
        let (is_over, acknowledged, threads) = Default::default();
        let mut services = Services { is_over, acknowledged, threads };
        for service in &SERVICES {
            let nodes = [0, 1, 2].map(|node| Endpoint::of(cluster, node, binary));
            wait::until(service.name, wait::READY, || nodes[0].run(service.setup, ""));
            let (is_over, done) = (Arc::clone(&services.is_over), Arc::<Mutex<Vec<_>>>::default());
            services.acknowledged.push(Arc::clone(&done));
            services.threads.push(thread::spawn(move || {
                for number in (0..).take_while(|_| !is_over.load(Relaxed)) {
                    if (service.write)(&nodes[number as usize % 3], number) {
                        done.lock().unwrap().push(number);
                    }
                    thread::sleep(Duration::from_millis(300));
                }
            }));
        }
        services
    }

    /// Waits until every service has acknowledged some more writes.
    fn await_writes(&self) {
        let count = |done: &Arc<Mutex<Vec<u64>>>| done.lock().unwrap().len();
        let before = Vec::from_iter(self.acknowledged.iter().map(count));
        for ((service, done), before) in SERVICES.iter().zip(&self.acknowledged).zip(before) {
            wait::until(service.name, wait::READY, || (count(done) >= before + 4).then_some(()));
        }
    }

    fn finish(self) -> Vec<Vec<u64>> {
        self.is_over.store(true, Relaxed);
        self.threads.into_iter().for_each(|thread| thread.join().unwrap());
        self.acknowledged.iter().map(|done| done.lock().unwrap().clone()).collect()
    }
}

/// Keys, IDs and znodes, beside what the writers store.
struct Stored {
    ids: BTreeSet<u64>,
    /// A session with an ephemeral node.
    session: TreeClient,
}

impl Stored {
    fn new(cluster: &Servers) -> Stored {
        let mut conn = Conn::open(cluster.address(0), wait::READY).unwrap();
        conn.accepted(&["SET", "ends", "v", "PXAT", "4102444800000"]);
        for key in 0..KEYS {
            conn.accepted(&["SET", &format!("k{key}"), &format!("{key}").repeat(13)]);
        }
        let endpoints: Vec<String> =
            (0..3).map(|node| cluster.zookeeper(node).to_string()).collect();
        let mut session = wait::until("a session of the tree", wait::READY, || {
            TreeClient::open_session(&endpoints, Duration::from_secs(40)).ok()
        });
        session.create("/kept", b"data", &[Acl::open()], Mode::Persistent).unwrap();
        session.create("/here", b"", &[Acl::open()], Mode::Ephemeral).unwrap();
        Stored { ids: BTreeSet::new(), session }
    }

    /// All of it is there, whichever node is asked.
    fn look(&mut self, cluster: &Servers) {
        for address in cluster.addresses() {
            let mut conn = Conn::open(address, wait::READY).unwrap();
            let ends = conn.accepted(&["PEXPIRETIME", "ends"]);
            assert_eq!(ends.number(), Some(4_102_444_800_000));
            for key in (0..KEYS).step_by(97) {
                let value = conn.accepted(&["GET", &format!("k{key}")]);
                assert_eq!(value.text(), format!("{key}").repeat(13));
            }
            let id = conn.accepted(&["ID.NEXT", "default"]).text().parse().unwrap();
            assert!(self.ids.insert(id), "{id} was given twice");
        }
        self.tree(|session| {
            assert_eq!(session.get("/kept")?.0, b"data");
            assert!(session.exists("/here")?.is_some(), "the session's node is gone");
            Ok(())
        });
    }

    /// Asks the tree, on another connection of the session if the last is lost.
    fn tree(&mut self, ask: impl Fn(&mut TreeClient) -> Result<(), TreeError>) {
        wait::until("an answer of the tree", wait::READY, || match ask(&mut self.session) {
            Ok(()) => Some(()),
            Err(TreeError::Refused(code)) => panic!("refused with {code}"),
            Err(_) => {
                if let Ok(there) = self.session.resume() {
                    assert!(there, "the session has ended");
                }
                None
            }
        });
    }
}
