//! Buckets without a leader, on real processes: what goes on without a majority, and what is left after kill -9.

use std::net::SocketAddr;
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::resp::{self, Conn, Outcome};
use underpin_e2e::wait;

/// Carries out one command in a bucket.
fn ask(address: SocketAddr, bucket: &str, words: &[&str]) -> Outcome {
    let Ok(mut conn) = Conn::open(address, Duration::from_secs(3)) else {
        return Outcome::NotDone("no connection".into());
    };
    match conn.once(&["SELECT", bucket]) {
        Outcome::Done(_) => conn.once(words),
        other => other,
    }
}

fn text(outcome: Outcome) -> String {
    match outcome {
        Outcome::Done(reply) => reply.text(),
        other => panic!("{other:?}"),
    }
}

/// Waits until a bucket takes writes at every node.
fn usable(cluster: &Servers, bucket: &str) {
    for (node, address) in cluster.addresses().into_iter().enumerate() {
        wait::until(&format!("{bucket} at node {}", node + 1), wait::READY, || {
            let set = ask(address, bucket, &["SET", "ready", "yes"]);
            matches!(set, Outcome::Done(_)).then_some(())
        });
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_two_of_five_nodes_take_writes_and_nothing_is_lost_when_all_are_back() {
    let mut cluster = Servers::start(5);
    cluster.tell(0, &["bucket", "create", "carts"]);
    usable(&cluster, "carts");
    let addresses = cluster.addresses();
    assert_eq!(text(ask(addresses[4], "carts", &["SADD", "cart", "milk"])), "1");

    (2..5).for_each(|node| cluster.freeze(node));
    for (node, item) in [(0, "bread"), (1, "eggs")] {
        wait::until("a write without a majority", wait::READY, || {
            let outcome = ask(addresses[node], "carts", &["SADD", "cart", item]);
            matches!(outcome, Outcome::Done(_)).then_some(())
        });
    }
    let strong = resp::ask(addresses[0], &["SET", "strong", "x"]);
    assert!(!strong.is_ok_and(|reply| reply.text() == "OK"), "a leader needs a majority");
    (2..5).for_each(|node| cluster.thaw(node));

    // The others had no part in it, and lose their memory on top.
    thread::sleep(Duration::from_secs(1));
    cluster.kill(3);
    cluster.start(3);
    for address in addresses {
        wait::until("one cart everywhere", wait::READY, || {
            let Outcome::Done(reply) = ask(address, "carts", &["SCARD", "cart"]) else {
                return None;
            };
            (reply.text() == "3").then_some(())
        });
    }
}

#[test]
fn copies_that_agree_hand_out_each_seat_once_while_nodes_are_killed() {
    const SEATS: usize = 40;
    let mut cluster = Servers::start(3);
    cluster.tell(0, &["bucket", "create", "seats", "--paxos"]);
    usable(&cluster, "seats");
    let addresses = cluster.addresses();
    let guests = addresses.iter().enumerate().map(|(guest, address)| {
        let (address, name) = (*address, format!("guest{guest}"));
        thread::spawn(move || {
            let mut seats = Vec::new();
            for seat in 0..SEATS {
                let key = format!("seat{seat}");
                // Whoever was not told looks again: it is somebody's in any case.
                loop {
                    match ask(address, "seats", &["SET", &key, &name, "NX", "GET"]) {
                        Outcome::Done(reply) => {
                            let had = reply.text();
                            if had.is_empty() || had == name {
                                seats.push(seat);
                            }
                            break;
                        }
                        _ => thread::sleep(Duration::from_millis(50)),
                    }
                }
            }
            seats
        })
    });
    let guests: Vec<_> = guests.collect();
    for node in [1, 2] {
        thread::sleep(Duration::from_millis(700));
        cluster.kill(node);
        thread::sleep(Duration::from_millis(700));
        cluster.start(node);
    }
    let mut taken: Vec<usize> = guests.into_iter().flat_map(|it| it.join().unwrap()).collect();
    taken.sort();
    assert_eq!(taken, (0..SEATS).collect::<Vec<_>>(), "each seat is one guest's");
    cluster::ready(&cluster);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_drained_node_may_be_killed_though_it_had_the_only_copies() {
    let mut cluster = Servers::start_of(1, 2);
    cluster.tell(0, &["bucket", "create", "carts", "--replicas", "1"]);
    usable(&cluster, "carts");
    let keys: Vec<String> = (0..2_000).map(|key| format!("k{key}")).collect();
    let open = |address| {
        let mut conn = Conn::open(address, wait::READY).unwrap();
        conn.accepted(&["SELECT", "carts"]);
        conn
    };
    let mut conn = open(cluster.address(0));
    for some in keys.chunks(100) {
        let pairs = some.iter().flat_map(|key| [&key[..], "v"]);
        conn.repeated(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>());
    }
    let new = cluster.join(0);
    cluster::ready(&cluster);
    cluster.tell(new, &["node", "drain", "1"]);
    cluster.kill(0);
    assert_eq!(open(cluster.address(new)).repeated(&["DBSIZE"]).text(), "2001");
}
