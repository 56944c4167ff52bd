//! Backups of all buckets while clients write over their shards and a leader dies: each, restored, has every
//! transaction whole and no effect without its cause.

use client::tree::{Acl, Lifetime, Mode, TreeClient};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use underpin_e2e::cluster::{Cluster, Dev, Servers, leader, ready};
use underpin_e2e::resp::{Conn, Outcome};
use underpin_e2e::{place, wait};

const ACCOUNTS: u64 = 20;
const LINKS: u64 = 12;

/// What clients write until they are told to stop.
struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    fn start(addresses: &[SocketAddr]) -> Load {
        let (stop, done) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let client = |number: u64| {
            let (stop, done) = (stop.clone(), done.clone());
            let mut addresses = addresses.to_vec();
            addresses.rotate_left(number as usize % 3);
            thread::spawn(move || {
                let mut at = 1;
                for address in addresses.iter().cycle() {
                    // One that is dead refuses, and the next is asked.
                    while !stop.load(Ordering::Relaxed)
                        && let Ok(mut conn) = Conn::open(*address, Duration::from_secs(5))
                        && write(&mut conn, number, &mut at, &stop, &done)
                    {}
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                }
            })
        };
        let clients = (0..6).map(client).collect();
        Load { stop, done, clients }
    }

    fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.clients.into_iter().for_each(|client| client.join().unwrap());
    }
}

/// Where a link is: in a database, or in one of two buckets with shards.
fn bucket(number: u64) -> &'static str {
    ["0", "accounts", "events"][number as usize % 3]
}

/// Buckets with money.
const BANKS: [&str; 2] = ["accounts", "events"];

/// Half of the clients move money; of the others each writes one number after the other, everywhere in turn. False
/// if the connection breaks before anything was done.
fn write(conn: &mut Conn, number: u64, at: &mut u64, stop: &AtomicBool, done: &AtomicU64) -> bool {
    let before = *at;
    while !stop.load(Ordering::Relaxed) {
        let link = format!("link:{number}:{}", *at % LINKS);
        let (from, to) = (*at * 7 % ACCOUNTS, (*at * 7 + 1 + number) % ACCOUNTS);
        let accounts = [from, to].map(|account| format!("account:{account}"));
        let is_done = match number % 2 {
            0 => {
                conn.once(&["SELECT", bucket(*at % LINKS)]);
                matches!(conn.once(&["SET", &link, &at.to_string()]), Outcome::Done(_))
            }
            _ => {
                conn.once(&["SELECT", BANKS[number as usize / 2 % 2]]);
                conn.once(&["MULTI"]);
                conn.once(&["DECRBY", &accounts[0], "3"]);
                conn.once(&["INCRBY", &accounts[1], "3"]);
                matches!(conn.once(&["EXEC"]), Outcome::Done(_))
            }
        };
        if !is_done {
            return *at > before;
        }
        *at += 1;
        done.fetch_add(1, Ordering::Relaxed);
    }
    true
}

/// All numbers under these names.
fn numbers(
    servers: &Servers,
    name: &str,
    count: u64,
    bucket: impl Fn(u64) -> &'static str,
) -> BTreeMap<u64, i64> {
    let mut conn = Conn::open(servers.addresses()[0], Duration::from_secs(20)).expect("a node");
    let mut number = |at: u64| {
        conn.accepted(&["SELECT", bucket(at)]);
        conn.accepted(&["GET", &format!("{name}:{at}")]).number().unwrap_or_default()
    };
    (0..count).map(|at| (at, number(at))).collect()
}

#[test]
fn each_backup_of_a_cluster_at_work_is_of_one_moment() {
    let mut servers = Servers::start(3);
    servers.tell(0, &["bucket", "create", "accounts", "--shards", "5"]);
    servers.tell(0, &["bucket", "create", "events", "--ordered", "--split-at", "64KiB"]);
    servers.tell(0, &["bucket", "create", "carts", "--read", "1"]);
    servers.tell(0, &["bucket", "create", "seats", "--paxos"]);
    let addresses = servers.addresses();
    let mut conn = Conn::open(addresses[0], Duration::from_secs(20)).expect("a node");
    for name in BANKS {
        conn.accepted(&["SELECT", name]);
        for account in 0..ACCOUNTS {
            conn.accepted(&["SET", &format!("account:{account}"), "100"]);
        }
        for part in 0..30 {
            let members: Vec<String> = (0..100).map(|n| format!("member {part} {n}")).collect();
            let words = ["SADD", "large"].into_iter().chain(members.iter().map(String::as_str));
            conn.accepted(&words.collect::<Vec<_>>());
        }
        conn.accepted(&["EXPIREAT", "large", "4000000000"]);
    }
    conn.accepted(&["SELECT", "carts"]);
    conn.accepted(&["SADD", "basket", "milk", "eggs"]);
    conn.accepted(&["UNDERPIN.PUT", "title", "Draft", ""]);
    conn.accepted(&["UNDERPIN.PUT", "title", "Final", "", "PXAT", "4000000000000"]);
    conn.accepted(&["INCRBY", "visits", "7"]);
    conn.accepted(&["SELECT", "seats"]);
    conn.accepted(&["SET", "12A", "ann", "PXAT", "4000000000000"]);
    conn.accepted(&["RPUSH", "queue", "bob", "cy"]);

    let load = Load::start(&addresses);
    let is_at_work = || (load.done.load(Ordering::Relaxed) > 200).then_some(());
    wait::until("clients at work", wait::READY, is_at_work);
    let files: Vec<String> = (0..4).map(|n| format!("{n}.backup")).collect();
    for (at, file) in files.iter().enumerate() {
        let killed = (at == 2).then(|| leader(&servers));
        if let Some(node) = killed {
            servers.kill(node);
        }
        let through = killed.map_or(at % 3, |node| (node + 1) % 3);
        let path = servers.home(0).join(file);
        servers.tell(through, &["backup", path.to_str().unwrap(), "--without-tree"]);
        if let Some(node) = killed {
            servers.start(node);
            ready(&servers);
        }
    }
    load.end();

    for file in &files {
        let restored = Servers::start(1);
        let path = servers.home(0).join(file);
        let path = path.to_str().unwrap();
        let mut conn = Conn::open(restored.address(0), Duration::from_secs(20)).expect("a node");
        conn.accepted(&["FLUSHALL"]); // Whoever started it has tried it.
        restored.tell(0, &["restore", path, "--without-tree"]);
        for bank in BANKS {
            let accounts = numbers(&restored, "account", ACCOUNTS, |_| bank);
            let money: i64 = accounts.values().sum();
            assert_eq!(money, 100 * ACCOUNTS as i64, "{file}, {bank}: {accounts:?}");
        }
        for client in [0, 2, 4] {
            let links = numbers(&restored, &format!("link:{client}"), LINKS, bucket);
            let last = links.values().copied().max().unwrap();
            let first = (last - LINKS as i64 + 1).max(1);
            let whole = (first..=last).all(|at| links[&(at as u64 % LINKS)] == at);
            assert!(whole, "{file}: client {client} came to {last}: {links:?}");
        }
        if *file == files[0] {
            has_everything(&restored);
            conn.accepted(&["FLUSHALL"]);
            let again = Command::new(place::underpin())
                .args(["restore", path, "--without-tree"])
                .env("UNDERPIN_ENDPOINT", restored.address(0).to_string())
                .output()
                .unwrap();
            let said = String::from_utf8_lossy(&again.stderr);
            assert!(said.contains("has a bucket `carts` already, with keys"), "{said}");
        }
    }
}

/// What nobody wrote meanwhile.
fn has_everything(restored: &Servers) {
    let mut conn = Conn::open(restored.addresses()[0], Duration::from_secs(20)).expect("a node");
    let mut ask = |bucket: &str, words: &str| {
        conn.accepted(&["SELECT", bucket]);
        conn.accepted(&words.split(' ').collect::<Vec<_>>()).text()
    };
    for name in BANKS {
        assert_eq!(ask(name, "SCARD large"), "3000");
        assert_eq!(ask(name, "EXPIRETIME large"), "4000000000");
    }
    assert_eq!(ask("carts", "SMEMBERS basket"), "eggs\nmilk");
    assert_eq!(
        (ask("carts", "GET visits"), ask("carts", "GET title")),
        ("7".into(), "Final".into())
    );
    let versions = ask("carts", "UNDERPIN.VERSIONS title");
    assert!(versions.contains("Draft\nFinal"), "{versions}");
    assert_eq!(ask("carts", "PEXPIRETIME title"), "4000000000000");
    assert_eq!(ask("seats", "GET 12A"), "ann");
    assert_eq!(ask("seats", "PEXPIRETIME 12A"), "4000000000000");
    assert_eq!(ask("seats", "LRANGE queue 0 -1"), "bob\ncy");
    let kinds = restored.tell(0, &["bucket", "list"]);
    for kind in ["sharded", "ordered", "leaderless", "paxos"] {
        assert!(kinds.contains(kind), "{kinds}");
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_functions_come_back_and_so_do_collections_that_no_command_reads_whole() {
    let servers = Servers::start(1);
    let mut conn = Conn::open(servers.address(0), Duration::from_secs(30)).unwrap();
    let element = |at: usize| format!("{at:4}").repeat(if at < 30 { 1 } else { 1 << 18 });
    for at in 0..96 {
        conn.accepted(&["RPUSH", "list", &element(at)]);
        conn.accepted(&["XADD", "stream", &format!("1-{at}"), "field", &element(at)]);
    }
    conn.accepted(&["EXPIREAT", "list", "4000000000"]);
    conn.accepted(&["XGROUP", "CREATE", "stream", "workers", "1-9"]);
    conn.accepted(&[
        "XREADGROUP",
        "GROUP",
        "workers",
        "ann",
        "COUNT",
        "3",
        "STREAMS",
        "stream",
        ">",
    ]);
    let library = "#!lua name=some\nredis.register_function('seven', function() return 7 end)";
    conn.accepted(&["FUNCTION", "LOAD", library]);
    let path = servers.home(0).join("large.backup");
    servers.tell(0, &["backup", path.to_str().unwrap(), "--without-tree"]);
    conn.accepted(&["FLUSHALL"]);
    conn.accepted(&["FUNCTION", "FLUSH"]);
    servers.tell(0, &["restore", path.to_str().unwrap(), "--without-tree"]);

    let mut ask = |words: &str| conn.accepted(&words.split(' ').collect::<Vec<_>>()).text();
    assert_eq!([ask("LLEN list"), ask("XLEN stream"), ask("FCALL seven 0")], ["96", "96", "7"]);
    assert_eq!(ask("EXPIRETIME list"), "4000000000");
    assert_eq!(ask("XPENDING stream workers"), "3\n1-10\n1-12\nann\n3");
    for at in 0..96 {
        assert!(ask(&format!("LINDEX list {at}")) == element(at), "element {at}");
        assert!(ask(&format!("XRANGE stream 1-{at} 1-{at}")).ends_with(&element(at)), "entry {at}");
    }
}

#[test]
fn the_tree_comes_back_with_its_numbers_and_lists_however_long_the_keys_take() {
    // Sessions last two seconds at most.
    let servers = Servers::formatted(1).set("zookeeper.tick_ms=100").started();
    let port = servers.zookeeper(0).to_string();
    let open = || TreeClient::open(std::slice::from_ref(&port), wait::READY).unwrap();
    let (mut tree, acls) = (open(), [Acl { perms: 5, ..Acl::open() }]);
    tree.create("/zookeepers", b"", &acls, Mode::Persistent).unwrap();
    wait::until("a number", wait::READY, || tree.number("/zookeepers", 50_000).ok());
    let path = servers.home(0).join("tree.backup");
    servers.tell(0, &["backup", path.to_str().unwrap(), "--zookeeper", &port]);
    open().delete("/zookeepers", -1).unwrap();

    let slowly = r#"(head -c 30 "$1"; sleep 5; tail -c +31 "$1") | "$0" restore - --merge"#;
    let mut restore = Command::new("sh");
    restore.args(["-c", slowly]).arg(place::underpin()).arg(path).env("UNDERPIN_ZOOKEEPER", &port);
    let output = restore.env("UNDERPIN_ENDPOINT", servers.address(0).to_string()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(open().acls("/zookeepers").unwrap(), acls);
    let next = open().create("/zookeepers/", b"", &acls, Mode::EphemeralSequential);
    assert_eq!(next.unwrap(), "/zookeepers/0000050000");
}

#[test]
fn container_and_ttl_nodes_come_back_as_what_they_were() {
    let (old, new) = (Servers::start(1), Servers::start(1));
    let [from, to] = [&old, &new].map(|servers| servers.zookeeper(0).to_string());
    let open = |address| TreeClient::open(std::slice::from_ref(address), wait::READY).unwrap();
    let nodes = [
        ("/locks", Lifetime::Container),
        ("/locks/kept", Lifetime::Persistent),
        ("/lease", Lifetime::Ttl(3_600_000)),
    ];
    let mut tree = open(&from);
    for (path, lifetime) in nodes {
        tree.write_as(path, Some(b"x"), &[Acl::open()], lifetime).unwrap();
    }
    let file = old.home(0).join("tree.backup");
    old.tell(0, &["backup", file.to_str().unwrap(), "--zookeeper", &from]);
    Conn::open(new.address(0), wait::READY).unwrap().accepted(&["FLUSHALL"]);
    new.tell(0, &["restore", file.to_str().unwrap(), "--zookeeper", &to]);

    let mut tree = open(&to);
    for copy in [
        &["tree", "export", "--zookeeper", &from, "--to-zookeeper", &to][..],
        &["tree", "import", "--zookeeper", &to, "--from-zookeeper", &from],
        &[],
    ] {
        for (path, lifetime) in nodes {
            assert_eq!(tree.lifetime(path), Ok(lifetime), "{path} before {copy:?}");
        }
        if !copy.is_empty() {
            // The container may end by itself once it is empty.
            nodes.iter().rev().for_each(|(path, _)| drop(tree.delete(path, -1)));
            old.tell(0, copy);
        }
    }
}

/// Runs `underpin` against the first node, and returns its exit code and messages.
fn attempt(servers: &Servers, line: &str) -> (Option<i32>, String) {
    let mut command = Command::new(place::underpin());
    command.args(place::words(line)).env("UNDERPIN_ENDPOINT", servers.address(0).to_string());
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn users_and_bucket_numbers_survive_a_restore() {
    let (old, new) = (Servers::start(3), Servers::start(1));
    let tell = |line: &str| old.tell(0, &line.split(' ').collect::<Vec<_>>());
    for (kind, how) in ["--leaderless", "--paxos", "--shards=2", "--ordered"].iter().enumerate() {
        (0..3).for_each(|n| drop(tell(&format!("bucket create b{kind}{n} {how}"))));
        (0..2).for_each(|n| drop(tell(&format!("bucket drop b{kind}{n}"))));
    }
    old.tell(0, &["user", "set", "ann", "on", ">pw", "~ann:*", "+@read", "(~shared +set)"]);
    tell("user set guest on nopass ~* +@all -@admin");
    let file = old.home(0).join("all.backup").display().to_string();
    old.tell(0, &["backup", &file]);
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);

    let mut conn = Conn::open(new.address(0), wait::READY).unwrap();
    conn.accepted(&["FLUSHALL"]);
    // All `Servers` have the same cluster id, and `dev` draws its own.
    let other = Dev::start();
    for verb in ["backup", "restore"] {
        let (code, said) =
            attempt(&new, &format!("{verb} {file} --zookeeper {}", other.zookeeper()[0]));
        assert!(code == Some(5) && said.contains("belongs to cluster"), "{verb}: {said}");
    }
    new.tell(0, &["restore", &file]);
    assert_eq!(new.tell(0, &["bucket", "list"]), tell("bucket list"));
    assert_eq!(new.tell(0, &["user", "list"]), tell("user list"));
    conn.accepted(&["AUTH", "ann", "pw"]);
}

#[test]
fn system_buckets_are_saved_with_the_others_and_only_for_administrators() {
    let (old, new) = (Servers::start(3), Servers::start(1));
    let open = |servers: &Servers, commands: &[&str]| {
        let mut conn = Conn::open(servers.address(0), wait::READY).unwrap();
        commands.iter().for_each(|line| drop(conn.accepted(&line.split(' ').collect::<Vec<_>>())));
        conn
    };
    let (create, select) =
        ("UNDERPIN.BUCKET SYSTEM CREATE _keys ORDERED", "UNDERPIN.BUCKET SYSTEM SELECT _keys");
    let (mut system, mut plain) = (open(&old, &[create, select, "SET n 0"]), open(&old, &[]));
    assert!(!old.tell(0, &["bucket", "list"]).contains("_keys"));

    // The counter in the system bucket is always equal to the other one, or one ahead.
    let file = old.home(0).join("all.backup").display().to_string();
    thread::scope(|scope| {
        let backup = scope.spawn(|| old.tell(0, &["backup", &file, "--without-users"]));
        while !backup.is_finished() {
            system.accepted(&["INCR", "n"]);
            plain.accepted(&["INCR", "n"]);
        }
    });

    // This user lacks a single command.
    let operator = "ACL SETUSER operator on nopass ~* +@all -lolwut";
    open(&new, &["FLUSHALL", operator, "ACL SETUSER admin on nopass ~* +@all"]);
    let (code, said) = attempt(&new, &format!("restore {file} --user operator"));
    assert!(code == Some(4) && said.contains("+@all ~*"), "{said}");
    new.tell(0, &["restore", &file, "--user", "admin"]);
    let n = |commands| open(&new, commands).accepted(&["GET", "n"]).number();
    let ahead = n(&[select]).expect("the system bucket's key") - n(&[]).unwrap_or(0);
    assert!((0..=1).contains(&ahead), "{ahead}");

    let mut conn = open(&old, &[operator, "AUTH operator any"]);
    for line in [create, select, "UNDERPIN.MOMENT VALUE 1 1 65536 15000 n"] {
        let said = conn.call(&line.split(' ').collect::<Vec<_>>()).unwrap().text();
        assert!(said.contains("NOPERM"), "{line}: {said}");
    }
    let (code, said) = attempt(&old, &format!("backup {file} --user operator"));
    assert!(code == Some(0) && said.contains("the state of services is left out"), "{said}");
}
