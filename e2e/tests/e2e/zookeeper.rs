//! ZooKeeper's clients as they are, on a cluster of three nodes.

use client::tree::TreeClient;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;
use underpin_e2e::cluster::{Cluster, Servers, caught_up, leader_of};
use underpin_e2e::files::succeed;
use underpin_e2e::zookeeper::Server;
use underpin_e2e::{place, process, wait};

fn hosts(cluster: &Servers) -> String {
    let hosts: Vec<String> = (0..3).map(|node| cluster.zookeeper(node).to_string()).collect();
    hosts.join(",")
}

fn script(name: &str) -> Command {
    let mut command = Command::new(place::python());
    command.arg(format!("{}/kazoo/{name}", env!("CARGO_MANIFEST_DIR")));
    command
}

#[test]
fn kazoo_does_all_its_recipes() {
    let cluster = Servers::start(3);
    let said = succeed(script("exercise.py").arg(hosts(&cluster)));
    assert_eq!(said.lines().count(), 10, "{said}");
}

#[test]
fn clients_are_known_by_name_and_http_tells_of_them() {
    let folder = place::Folder::new("names");
    let names = folder.join("names");
    std::fs::write(&names, "ann:sesame\n").expect("a file");
    let cluster = Servers::formatted(1)
        .set("zookeeper.words=all")
        .set(&format!("auth.zookeeper_users_file={}", names.display()))
        .started();
    let (server, http) = (cluster.zookeeper(0).to_string(), cluster.http(0).to_string());
    assert_eq!(succeed(script("known.py").args([server, http])), "known\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_tree_moves_over_with_its_numbers_lists_and_quotas() {
    let old = Server::start("");
    let from = old.address.to_string();
    let mut filler = Exercise::new(script("move.py").args(["fill", &from]));
    assert_eq!(filler.next_line(), "filled");
    let cluster = Servers::formatted(3).set("zookeeper.frame_bytes_max=512 KiB").started();
    let here = hosts(&cluster);
    let import = |more: &[&str]| {
        let mut command = Command::new(place::underpin());
        command.args(["tree", "import", "--from-zookeeper", &from, "--zookeeper", &here]);
        let output = command.args(more).output().expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    for path in ["/hers", "/mistyped"] {
        let (code, said) = import(&[path]);
        assert!(code == Some(1) && said.contains(path), "{code:?}: {said}");
    }
    let (code, said) = import(&["--auth", "digest:ann:sesame"]);
    assert_eq!(code, Some(1), "{said}");
    for expected in ["1 nodes belong to sessions", "/here", "1 nodes are larger", "/big"] {
        assert!(said.contains(expected), "{expected:?} is missing:\n{said}");
    }
    assert_eq!(succeed(script("move.py").args(["check", &here])), "moved\n");

    let open = |at: String| TreeClient::open(&[at], Duration::from_secs(20)).unwrap();
    let mut old = open(from.clone());
    old.set("/big", b"smaller", -1).unwrap();
    let (code, said) = import(&["--auth", "digest:ann:sesame"]);
    assert_eq!(code, Some(0), "{said}");
    caught_up(&cluster);
    let mut new = open(cluster.zookeeper(0).to_string());
    assert_eq!(new.acls("/").unwrap(), old.acls("/").unwrap());
    assert_eq!(new.data("/").unwrap().0, old.data("/").unwrap().0);
}

/// One after the other, all nodes are killed while a lock is held: the session lives on elsewhere.
#[test]
fn curator_does_its_recipes_and_keeps_a_lock_while_nodes_are_killed() {
    let mut cluster = Servers::start(3);
    let mut command = Command::new("java");
    command.args(["-XX:TieredStopAtLevel=1", "-cp", &place::curator(), "Exercise"]);
    let mut exercise = Exercise::new(command.arg(hosts(&cluster)));
    let recipes = [
        "nodes",
        "locks",
        "elections",
        "barriers",
        "queues",
        "caches",
        "counters",
        "sessions",
        "holds",
    ];
    for recipe in recipes {
        assert_eq!(exercise.next_line(), recipe);
    }
    for node in 0..3 {
        cluster.kill(node);
        std::thread::sleep(Duration::from_secs(1));
        cluster.start(node);
        caught_up(&cluster);
    }
    exercise.go_on();
    assert_eq!(exercise.next_line(), "killed nodes");
}

/// What a shell says to these words.
fn told(shell: &mut Command, input: &str) -> String {
    let piped = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = piped.spawn().expect("it runs");
    let mut stdin = process.stdin.take().expect("it is piped");
    stdin.write_all(input.as_bytes()).expect("it listens");
    drop(stdin);
    let output = process.wait_with_output().expect("it ends");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn the_shells_of_java_and_c_do_what_they_are_told() {
    let cluster = Servers::start(3);
    let hosts = hosts(&cluster);
    let said = told(
        Command::new("/usr/share/zookeeper/bin/zkCli.sh").args(["-server", &hosts]),
        "create /java hello\ncreate -s /java/n- a\ncreate -e /java/e b\ncreate -c /java/c\n\
         create -t 100000 /java/t x\nset /java world\nget -s /java\nls -R /java\naddWatch /java\n\
         set /java again\nsetquota -n 10 /java\nlistquota /java\nsync /java\nwhoami\n\
         getEphemerals\ndeleteall /java/n-0000000000\nls /java\nquit\n",
    );
    for expected in [
        "Created /java/n-0000000000",
        "world",
        "dataVersion = 1",
        "type:NodeDataChanged path:/java",
        "count=10",
        "Sync is OK",
        "[/java/e]",
        "[c, e, t]",
    ] {
        assert!(said.contains(expected), "{expected:?} is missing:\n{said}");
    }
    for (words, expected) in [
        ("create /c", "name = /c"),
        ("set /c hello", "rc = 0"),
        ("get /c", "hello"),
        ("create +s /c/n-", "name = /c/n-0000000000"),
        ("ls /", "java"),
        ("sync /", "rc = 0"),
        ("delete /c", "rc = -111"),
        ("get /nowhere", "rc = -101"),
    ] {
        let mut shell = Command::new("/usr/lib/zookeeper/bin/cli_mt");
        let said = told(shell.args([&hosts, &format!("cmd:{words}")]), "");
        assert!(said.contains(expected), "{words}: {expected:?} is missing:\n{said}");
    }
}

/// A client in a process of its own, which says a line when it has done something, and waits for one.
struct Exercise {
    process: Child,
    said: BufReader<ChildStdout>,
}

impl Exercise {
    fn new(command: &mut Command) -> Exercise {
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        let said = BufReader::new(process.stdout.take().expect("it is piped"));
        Exercise { process, said }
    }

    fn next_line(&mut self) -> String {
        let mut line = String::new();
        self.said.read_line(&mut line).expect("it says something");
        line.trim_end().to_owned()
    }

    fn go_on(&mut self) {
        let stdin = self.process.stdin.as_mut().expect("it is piped");
        stdin.write_all(b"\n").expect("it listens");
    }

    fn signal(&self, name: &str) {
        process::signal(self.process.id(), name);
    }
}

impl Drop for Exercise {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The node that a client is connected to is killed. Its session goes on elsewhere, and with it the lock;
/// whoever waits for that gets it only once it is let go.
#[test]
#[ignore = "deep tier"]
fn deep_a_lock_outlives_the_node_that_its_holder_is_connected_to() {
    let mut cluster = Servers::start(3);
    let holder = |cluster: &Servers, name: &str| {
        Exercise::new(script("holder.py").args([&hosts(cluster)[..], name]))
    };
    let mut first = holder(&cluster, "first");
    let held = first.next_line();
    let address = held.strip_prefix("first holds through ").expect("it has the lock");
    let node = (0..3).find(|node| cluster.zookeeper(*node).to_string() == address);
    let node = node.expect("one of the nodes");
    cluster.kill(node);

    let mut second = holder(&cluster, "second");
    let waits = std::thread::spawn(move || (second.next_line(), second));
    // Longer than a session may be silent.
    std::thread::sleep(Duration::from_secs(8));
    assert!(!waits.is_finished(), "two hold one lock");
    cluster.start(node);
    first.go_on();
    wait::until("the lock", wait::READY, || waits.is_finished().then_some(()));
    let (held, mut second) = waits.join().expect("it has waited");
    assert!(held.starts_with("second holds through "), "{held}");
    second.go_on();
    assert!(second.process.wait().expect("it ends").success());
}

/// The leader dies or stands still again and again while five clients want one lock. A client stops when
/// it may have lost its session, and no two of them ever have the lock at once.
#[test]
#[ignore = "deep tier"]
fn deep_one_at_a_time_has_a_lock_whatever_happens_to_leaders() {
    let mut cluster = Servers::start(3);
    let user = |name| Exercise::new(script("user.py").args([&hosts(&cluster)[..], name]));
    let mut users = ["a", "b", "c", "d", "e"].map(user);
    users.iter_mut().for_each(|user| assert_eq!(user.next_line(), "ready"));
    for round in 0..place::number("UNDERPIN_KILLS", 2) {
        let leader = leader_of(&cluster, "tree");
        if round % 2 == 0 {
            cluster.kill(leader);
            std::thread::sleep(Duration::from_secs(1));
            cluster.start(leader);
        } else {
            // Longer than a session may be silent.
            cluster.freeze(leader);
            std::thread::sleep(Duration::from_secs(7));
            cluster.thaw(leader);
        }
        caught_up(&cluster);
        std::thread::sleep(Duration::from_secs(1));
    }
    let mut times: Vec<[u64; 2]> = Vec::new();
    for user in &mut users {
        user.go_on();
        let before = times.len();
        loop {
            let line = user.next_line();
            if line == "over" {
                break;
            }
            let (since, until) = line.split_once(' ').expect("two times");
            times.push([since, until].map(|time| time.parse().expect("a time")));
        }
        assert!(times.len() > before, "somebody never had the lock");
    }
    times.sort_unstable();
    println!("the lock was held {} times", times.len());
    let both = times.windows(2).find(|pair| pair[0][1] > pair[1][0]);
    assert!(both.is_none(), "two had the lock: {both:?}");
}

/// A holder stands still until its session is over and another one has its lock. It can't know that when
/// it goes on, but what it writes to does.
#[test]
#[ignore = "deep tier"]
fn deep_what_a_former_holder_writes_is_refused_by_its_fence() {
    let cluster = Servers::start(3);
    let holder = |name| {
        let store = Cluster::addresses(&cluster)[0].to_string();
        Exercise::new(script("fenced.py").args([&hosts(&cluster)[..], &store, name]))
    };
    let fence = |holder: &mut Exercise| {
        let line = holder.next_line();
        line.strip_prefix("has ").and_then(|fence| fence.parse::<u64>().ok()).expect("a fence")
    };
    let mut first = holder("first");
    let older = fence(&mut first);
    first.signal("STOP");
    first.go_on();
    let mut second = holder("second");
    assert!(fence(&mut second) > older);
    second.go_on();
    assert_eq!((second.next_line(), second.next_line()), ("wrote".into(), "second".into()));
    first.signal("CONT");
    assert_eq!((first.next_line(), first.next_line()), ("refused".into(), "second".into()));
}

#[test]
fn the_guide_shows_the_fence_that_is_tested() {
    let script = include_str!("../../kazoo/fenced.py");
    let from = script.find("def write(").expect("it writes");
    let (write, _) = script[from..].split_once("\n\n\n").expect("something follows");
    assert!(include_str!("../../../docs/guide/coordination.md").contains(write), "{write}");
}
