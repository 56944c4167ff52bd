//! Batches of many megabytes take effect as a whole or not at all, whoever dies meanwhile; and scripts of
//! many seconds cost no leader.

use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::{self, number};
use underpin_e2e::resp::Conn;

#[test]
#[ignore = "deep tier"]
fn deep_large_batches_are_whole_while_leaders_are_killed() {
    let mut cluster = Servers::start(3);
    cluster::registered(&cluster);
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/redis_py/large.py");
    let rounds = number("UNDERPIN_ROUNDS", 4).to_string();
    let addresses = cluster.addresses().into_iter().map(|address| address.to_string());
    let mut python = Command::new(place::python())
        .args([script, &rounds])
        .args(addresses)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("python runs");
    let mut kills = 0;
    while python.try_wait().expect("it is ours").is_none() {
        // Not always at the same point of a batch.
        thread::sleep(Duration::from_millis(3_000 + 370 * (kills % 7)));
        let leader = cluster::leader(&cluster);
        cluster.kill(leader);
        thread::sleep(Duration::from_secs(1));
        cluster.start(leader);
        cluster::ready(&cluster);
        cluster::caught_up(&cluster);
        kills += 1;
    }
    let output = python.wait_with_output().expect("it has ended");
    let (said, wrong) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    println!("{kills} leaders killed\n{said}");
    assert!(output.status.success(), "{said}{wrong}");
    cluster::agree(&cluster);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_script_that_never_ends_is_ended_by_the_leader_that_began_it() {
    let cluster = Servers::start(3);
    cluster::registered(&cluster);
    let leader = cluster.address(cluster::leader(&cluster));
    let mut conn = Conn::open(leader, Duration::from_secs(60)).unwrap();
    conn.accepted(&["EVAL", "for n = 1, 5000 do redis.call('RPUSH', 'list', n) end", "0"]);
    conn.repeated(&["SET", "runs", "0"]);
    // Its steps would last for hours.
    let script = "redis.call('INCR', 'runs') while true do redis.call('LPOS', 'list', 'none') end";
    let said = conn.call(&["EVAL", script, "0"]).unwrap().text();
    let runs = conn.repeated(&["GET", "runs"]).text();
    // On a busy machine, five seconds of processor time last beyond the request's deadline.
    assert!(said.starts_with("UNKNOWN") || said.contains("it took more than 5000 ms"), "{said}");
    assert_eq!(runs, "0");
}
