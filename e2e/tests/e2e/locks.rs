//! Locks while the nodes under them are killed.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::{self, number};
use underpin_e2e::process::Process;
use underpin_e2e::resp::{Conn, Outcome, Reply};
use underpin_e2e::wait;

/// Clients that stand in line for one lock.
const CLIENTS: usize = 100;
/// Longer than any outage here, so that nobody loses the lock.
const LEASE_MS: &str = "60000";

/// A client that goes on at the next node when its own is gone, and asks until it knows.
struct Client {
    addresses: Vec<SocketAddr>,
    at: usize,
    conn: Option<Conn>,
}

impl Client {
    fn ask(&mut self, words: &[&str]) -> Reply {
        let end = Instant::now() + Duration::from_secs(120);
        while Instant::now() < end {
            let patience = Duration::from_secs(60);
            let address = self.addresses[self.at % self.addresses.len()];
            if self.conn.is_none() {
                self.conn = Conn::open(address, patience).ok();
            }
            match self.conn.as_mut().map(|conn| conn.once(words)) {
                Some(Outcome::Done(reply)) => return reply,
                Some(Outcome::NotDone(_)) => thread::sleep(Duration::from_millis(20)),
                // Every request here may be sent again.
                _ => {
                    (self.conn, self.at) = (None, self.at + 1);
                    thread::sleep(Duration::from_millis(20));
                }
            }
        }
        panic!("{words:?} had no answer for two minutes");
    }

    /// Who waits for the lock, in order.
    fn line(&mut self) -> Vec<String> {
        let shown = self.ask(&["LOCK.SHOW", "l"]);
        shown.field("waiting").expect("it is held").items().iter().map(Reply::text).collect()
    }
}

#[test]
fn all_have_a_lock_one_at_a_time_in_the_order_they_came_though_its_leader_is_killed() {
    let mut cluster = Servers::start(3);
    let addresses = cluster.addresses();
    let (inside, fences) = (Arc::new(AtomicUsize::new(0)), Arc::new(Mutex::new(Vec::new())));
    let mut first = Client { addresses: addresses.clone(), at: 0, conn: None };
    first.ask(&["LOCK.ACQUIRE", "l", "first", "600000", "ID", "1"]);
    let clients: Vec<_> = (0..CLIENTS)
        .map(|number| {
            let (addresses, inside, fences) =
                (addresses.clone(), Arc::clone(&inside), Arc::clone(&fences));
            let client = thread::spawn(move || {
                let mut client = Client { addresses, at: number, conn: None };
                let owner = format!("client{number}");
                let words = ["LOCK.ACQUIRE", "l", &owner, LEASE_MS, "ID", "1", "WAIT", "100000"];
                let grant = client.ask(&words);
                let fence = grant.items().first().and_then(Reply::number).expect("its turn came");
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "{owner} was not alone");
                fences.lock().unwrap().push((fence, owner.clone()));
                thread::sleep(Duration::from_millis(20));
                let written =
                    client.ask(&["LOCK.FENCED", "l", &fence.to_string(), "SET", "k", &owner]);
                assert_eq!(written.text(), "OK", "{owner}");
                inside.fetch_sub(1, Ordering::SeqCst);
                client.ask(&["LOCK.RELEASE", "l", &owner]);
            });
            wait::until("its place in line", wait::READY, || {
                (first.line().len() > number).then_some(())
            });
            client
        })
        .collect();
    let came: Vec<String> = (0..CLIENTS).map(|number| format!("client{number}")).collect();
    let mut kill_leader = || {
        let leader = cluster::leader(&cluster);
        cluster.kill(leader);
        cluster::ready(&cluster);
        cluster.start(leader);
        cluster::ready(&cluster);
    };
    // Once while all stand in line, and then while the lock goes from hand to hand.
    kill_leader();
    assert_eq!(first.line(), came);
    first.ask(&["LOCK.RELEASE", "l", "first"]);
    let kills = number("UNDERPIN_KILLS", 2) as usize;
    for kill in 1..kills {
        let due = || (fences.lock().unwrap().len() >= kill * CLIENTS / (2 * kills)).then_some(());
        wait::until("the line to move", wait::READY, due);
        kill_leader();
    }
    clients.into_iter().for_each(|client| client.join().expect("a client had the lock alone"));
    let (fences, had): (Vec<i64>, Vec<String>) = fences.lock().unwrap().iter().cloned().unzip();
    assert_eq!(had, came);
    assert!(fences.is_sorted_by(|a, b| a < b), "{fences:?}");
}

#[test]
fn who_stood_still_beyond_its_lease_writes_no_more() {
    let cluster = Servers::start(3);
    let mut conn = Conn::open(cluster.address(0), wait::READY).unwrap();
    let mut command = Command::new(place::underpin());
    command.env("UNDERPIN_ENDPOINT", cluster.address(0).to_string());
    command.args([
        "lock",
        "l",
        "--lease",
        "4s",
        "--",
        "sh",
        "-c",
        "echo $UNDERPIN_FENCE; exec sleep 60",
    ]);
    let mut holder = Process::start(&mut command, &cluster.home(0).join("holder"));
    let fence =
        wait::until("its fence", wait::READY, || Some(holder.out().strip_suffix('\n')?.to_owned()));
    let write = ["LOCK.FENCED", "l", &fence, "SET", "k", "slow"];
    assert_eq!(conn.accepted(&write).text(), "OK");
    holder.signal("STOP");
    wait::until("the lease to expire", wait::READY, || {
        conn.call(&write).unwrap().text().starts_with("FENCED").then_some(())
    });
    let next = conn.accepted(&["LOCK.ACQUIRE", "l", "next", "60000", "WAIT", "5000"]);
    assert!(next.items()[0].number() > fence.parse().ok());
    conn.accepted(&["LOCK.FENCED", "l", &next.items()[0].text(), "SET", "k", "next"]);
    holder.signal("CONT");
    assert!(!holder.wait(wait::READY).success());
    assert!(holder.log().contains("the lock was lost"), "{}", holder.log());
    let late = conn.call(&write).unwrap().text();
    assert!(late.starts_with("FENCED"), "{late}");
    assert_eq!(conn.accepted(&["GET", "k"]).text(), "next");
}
