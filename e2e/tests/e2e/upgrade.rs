//! A cluster of an earlier build is upgraded as the guide says, one node after the other, while clients
//! write: nobody is refused, nothing is lost, and afterwards it can do what only today's build can.
//!
//! `cargo xtask upgrade` builds the binary that it starts from.

use client::tree::{Acl, Mode, TreeClient, TreeError};
use std::collections::BTreeSet;
use std::env;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::outage::Outages;
use underpin_e2e::resp::{self, Conn};
use underpin_e2e::wait;
use underpin_e2e::writers::{self, Writers};

const WRITERS: usize = 24;
const KEYS: usize = 2_000;
/// The longest time without acknowledged writes when a node is stopped in good order.
const OUTAGE_MAX: Duration = Duration::from_secs(1);

#[test]
#[ignore = "needs an earlier build: cargo xtask upgrade"]
fn a_cluster_is_upgraded_node_by_node_under_load() {
    let mut cluster = old_cluster();
    let mut stored = Stored::new(&cluster);
    let load = Writers::start(&cluster.addresses(), WRITERS);
    load.everyone(50);
    let mut times = Vec::new();
    for node in 0..3 {
        times.push(Instant::now());
        cluster.process(node).expect("it runs").signal("TERM");
        let (status, said) = cluster.end_of(node);
        assert!(status.success(), "node {} ended with {status}:\n{said}", node + 1);
        load.everyone(20);
        cluster.binaries.remove(&node);
        times.push(Instant::now());
        Cluster::start(&mut cluster, node);
        cluster::ready(&cluster);
        cluster::caught_up(&cluster);
        load.everyone(20);
        stored.look(&cluster);
        println!("node {} is upgraded", node + 1);
    }
    let end = Instant::now();
    let diaries = load.finish();
    println!("{}", writers::summary(&diaries));
    for address in cluster.addresses() {
        let wrong = writers::verify(address, &diaries);
        assert!(wrong.is_empty(), "asked at {address}:\n{}", wrong.join("\n"));
    }
    let acknowledged = diaries.iter().flat_map(|diary| diary.times.iter().copied()).collect();
    let outages = Outages::find(&times, acknowledged, end);
    println!("{outages}");
    assert!(outages.percentile(100.0) <= OUTAGE_MAX, "{outages}");
    new_commands_work(&cluster);
    cluster::agree(&cluster);
    // What it has stored since opens as well.
    cluster.kill_all();
    let cluster = cluster.started();
    stored.look(&cluster);
    assert_eq!(resp::reply(cluster.address(0), &["LLEN", "list"]).number(), Some(4));
}

#[test]
#[ignore = "needs an earlier build: cargo xtask upgrade"]
fn the_index_moves_to_meta_while_a_client_writes_through_the_upgrade() {
    let mut cluster = old_cluster();
    cluster::registered(&cluster);
    let addresses = cluster.addresses();
    let create = ["UNDERPIN.BUCKET", "CREATE", "orders", "SHARDS", "16"];
    let created = wait::until("an answer", wait::READY, || {
        resp::ask(addresses[0], &create).ok().filter(|it| !it.text().starts_with("TRYAGAIN"))
    });
    if created.text().contains("unknown command") {
        return println!("the earlier build has no sharded buckets, and so no index");
    }
    let ask = |node: usize, words: &[&str]| {
        let mut conn = Conn::open(addresses[node % 3], wait::READY).ok()?;
        conn.call(&["SELECT", "orders"]).ok().filter(|it| it.text() == "OK")?;
        conn.call(words).ok()
    };
    let (mut written, mut node) = (0, 0);
    let mut write = || {
        let key = written.to_string();
        wait::until("a write", wait::READY, || {
            node += 1;
            ask(node, &["SET", &key, &key]).filter(|it| it.text() == "OK")
        });
        written += 1;
    };
    for node in 0..3 {
        (0..50).for_each(|_| write());
        cluster.process(node).expect("it runs").signal("TERM");
        cluster.end_of(node);
        (0..50).for_each(|_| write());
        cluster.binaries.remove(&node);
        cluster.start_with_setting(node, "storage.root_shards=4");
        cluster::ready(&cluster);
    }
    wait::until("Meta", wait::READY, || {
        write();
        let way = ask(0, &["UNDERPIN.SHARD", "LOCATE", "0"])?;
        way.items().get(1)?.field("level").filter(|it| it.text() == "meta").map(drop)
    });
    cluster.kill_all();
    let _restarted = cluster.started();
    for number in 0..written {
        let key = number.to_string();
        let is_answer = |it: &resp::Reply| !matches!(it, resp::Reply::Error(_));
        let value =
            wait::until("a read", wait::READY, || ask(number, &["GET", &key]).filter(is_answer));
        assert_eq!(value.text(), key);
    }
}

fn old_cluster() -> Servers {
    let old = env::var_os("UNDERPIN_OLD_BIN").map(PathBuf::from);
    let old = old.expect("UNDERPIN_OLD_BIN, which `cargo xtask upgrade` builds");
    Servers::start_with(3, &Setup { binary: Some(&old), ..Setup::default() })
}

/// What the earlier build can store, beside what the writers do.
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

/// Lists, scripts and locks, which came after the first release.
fn new_commands_work(cluster: &Servers) {
    for (place, address) in cluster.addresses().into_iter().enumerate() {
        let mut conn = Conn::open(address, wait::READY).unwrap();
        assert_eq!(conn.accepted(&["RPUSH", "list", "x"]).number(), Some(place as i64 + 1));
        let script = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
        let sum = conn.accepted(&["EVAL", script, "1", "by-script", "5"]);
        assert_eq!(sum.number(), Some(5 * (place as i64 + 1)));
    }
    let mut conn = Conn::open(cluster.address(0), wait::READY).unwrap();
    conn.accepted(&["MULTI"]);
    conn.accepted(&["RPUSH", "list", "y"]);
    conn.accepted(&["HSET", "hash", "f", "v"]);
    assert_eq!(conn.accepted(&["EXEC"]).items().len(), 2);
    assert!(!conn.accepted(&["LOCK.ACQUIRE", "lock", "me", "10000"]).items().is_empty());
}
