//! Clients of the surviving nodes notice nothing of a leader's death but a pause, and no large
//! command costs a leader its place.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::jobs::Program;
use underpin_e2e::resp::{self, Conn, Outcome, Reply};
use underpin_e2e::{http, wait};

fn connect(address: SocketAddr) -> Conn {
    Conn::open(address, wait::READY).expect("a connection")
}

fn kv_status(servers: &Servers, node: usize, field: &str) -> u64 {
    wait::until("a status", wait::READY, || {
        cluster::shard(&cluster::status(servers.address(node))?, "kv")?[field].as_u64()
    })
}

/// Sends a command until it is executed or refused. Its outcome must never be unknown.
fn known(conn: &mut Conn, words: &[&str]) -> Reply {
    wait::until("a leader", wait::READY, || match conn.once(words) {
        Outcome::Done(reply) => Some(reply),
        Outcome::NotDone(_) => None,
        other => panic!("{words:?}: {other:?}"),
    })
}

/// Sends `command` with the words that `words` makes of each number below `count`.
fn fill(conn: &mut Conn, command: &[&str], count: usize, words: impl Fn(usize) -> Vec<String>) {
    for start in (0..count).step_by(1_000) {
        let head = command.iter().map(ToString::to_string);
        let all = head.chain((start..count.min(start + 1_000)).flat_map(&words));
        conn.accepted(&all.collect::<Vec<_>>());
    }
}

#[test]
fn blocking_pops_on_followers_deliver_every_element_once_when_the_leader_is_killed() {
    const ELEMENTS: usize = 2_000;
    let mut servers = Servers::start(3);
    let leader = cluster::leader(&servers);
    fill(&mut connect(servers.address(leader)), &["RPUSH", "q"], ELEMENTS, |n| vec![n.to_string()]);
    let count = AtomicUsize::new(0);
    let pop_all = |address| {
        let (mut conn, mut popped) = (connect(address), Vec::new());
        loop {
            let reply = known(&mut conn, &["BRPOP", "q", "1"]);
            let [_, element] = reply.items() else {
                // A pop can also time out during the election.
                match known(&mut conn, &["LLEN", "q"]).text().as_str() {
                    "0" => break,
                    _ => continue,
                }
            };
            popped.push(element.text());
            known(&mut conn, &["INCR", "popped"]);
            count.fetch_add(1, Ordering::Relaxed);
        }
        popped
    };
    let followers = [1, 2].map(|offset| servers.address((leader + offset) % 3));
    let popped: Vec<String> = thread::scope(|scope| {
        let addresses = followers.into_iter().cycle().take(8);
        let clients: Vec<_> = addresses.map(|at| scope.spawn(move || pop_all(at))).collect();
        wait::until("some pops", wait::READY, || {
            (count.load(Ordering::Relaxed) > 100).then_some(())
        });
        servers.kill(leader);
        clients.into_iter().flat_map(|client| client.join().expect("a client")).collect()
    });
    assert_eq!((popped.len(), popped.iter().collect::<BTreeSet<_>>().len()), (ELEMENTS, ELEMENTS));
    let counted = known(&mut connect(followers[0]), &["GET", "popped"]);
    assert_eq!(counted.text(), ELEMENTS.to_string());
}

#[test]
fn a_follower_delivers_an_answer_that_is_too_large_for_a_receipt() {
    let servers = Servers::start(3);
    let mut conn = connect(servers.address((cluster::leader(&servers) + 1) % 3));
    let element = "x".repeat(3_500_000);
    for _ in 0..3 {
        known(&mut conn, &["RPUSH", "q", &element]);
        assert_eq!(known(&mut conn, &["LPOP", "q"]).text().len(), element.len());
    }
}

#[test]
fn a_restarted_node_is_ready_only_when_it_has_caught_up() {
    let mut servers = Servers::start(3);
    let leader = cluster::leader(&servers);
    let node = (leader + 1) % 3;
    servers.kill(node);
    let (mut conn, value) = (connect(servers.address(leader)), "v".repeat(20_000));
    (0..500).for_each(|n| drop(conn.repeated(&["SET", &format!("k{n}"), &value])));
    let committed = kv_status(&servers, leader, "commit");
    servers.start(node);
    wait::until("readiness", wait::READY, || {
        http::get(servers.http(node), "/readyz").ok().filter(|it| it.starts_with("HTTP/1.1 200"))
    });
    let applied = kv_status(&servers, node, "applied");
    assert!(applied + 10 >= committed, "ready at {applied} of {committed}");
}

#[test]
#[ignore = "deep tier"]
fn deep_large_commands_complete_without_an_election() {
    let servers = Servers::start(3);
    let leader = cluster::leader(&servers);
    let mut conn = connect(servers.address((leader + 1) % 3));
    let member = |n: usize| vec![n.to_string(), format!("member:{n}")];
    fill(&mut conn, &["ZADD", "z"], 250_000, member);
    fill(&mut conn, &["ZADD", "y"], 400_000, member);
    let term = kv_status(&servers, leader, "term");

    assert_eq!(conn.call(&["ZUNIONSTORE", "d", "1", "z"]).unwrap(), Reply::Integer(250_000));
    let removed = conn.call(&["ZREMRANGEBYSCORE", "y", "0", "389999"]).unwrap();
    assert_eq!(removed, Reply::Integer(390_000));
    conn.call(&["MULTI"]).unwrap();
    for start in (0..100_000).step_by(1_000) {
        let hset = |n| resp::encode(&["HSET", &format!("h{}", n % 1_000), &format!("f{n}"), "v"]);
        conn.send_raw(&(start..start + 1_000).flat_map(hset).collect::<Vec<_>>()).unwrap();
        (0..1_000).for_each(|_| assert_eq!(conn.receive().unwrap().text(), "QUEUED"));
    }
    let replies = conn.call(&["EXEC"]).unwrap();
    assert_eq!(replies.items().len(), 100_000, "{:.200}", format!("{replies:?}"));
    assert_eq!(kv_status(&servers, leader, "term"), term);
}

#[test]
#[ignore = "deep tier"]
fn deep_celerys_worker_survives_ten_kills_of_a_leader_that_is_not_its_node() {
    const OWN: usize = 0;
    let mut servers = Servers::start(3);
    let shard = kv_status(&servers, OWN, "shard").to_string();
    let mut kills = 0;
    let done = Program::Celery.run(&[servers.address(OWN)], 2_000, 10, || {
        let leader = wait::until("a leader on another node", wait::READY, || {
            let leader = cluster::leader(&servers);
            if leader == OWN {
                drop(resp::ask(servers.address(OWN), &["UNDERPIN.TRANSFER", &shard, "2"]));
                thread::sleep(Duration::from_millis(50));
            }
            (leader != OWN).then_some(leader)
        });
        servers.kill(leader);
        kills += 1;
        cluster::leader(&servers);
        servers.start(leader);
        cluster::caught_up(&servers);
    });
    println!("{kills} kills: {done}");
    assert_eq!(kills, 10);
    assert!(done.lost.is_empty() && done.restarts + done.again + done.repeated == 0, "{done}");
}
