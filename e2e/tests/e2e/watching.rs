//! Watchers of every kind, and a service on the async handle, while the leader changes ten times.
//!
//! Writers count keys up, so the values themselves say whether a change was left out or came twice.
//! `UNDERPIN_KILLS` of the changes are by `kill -9`, the others are handed over.

use crate::sdk::{block_on, options};
use client::{Client, Command, Error, Options, Seen, Watched, Watcher};
use serde_json::Value;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::{http, place, resp, wait};

const CHANGES_OF_LEADER: u64 = 10;
const COUNTERS: [&str; 4] = ["n:0", "n:1", "n:2", "n:3"];
/// The last key that is written.
const END: &str = "n:end";

/// One watcher: where it asks, and what it was told, as version, key and value.
#[derive(Clone)]
struct Told {
    options: Options,
    pages: Vec<SocketAddr>,
    from: String,
    changes: Arc<Mutex<Vec<(u64, String, u64)>>>,
}

impl Told {
    fn note(&self, version: &str, key: &str, value: &str) {
        let change = (version.parse().unwrap(), key.to_owned(), value.parse().unwrap());
        self.changes.lock().unwrap().push(change);
    }

    fn seen(&self, seen: Seen) {
        assert!(!seen.missed, "so few changes are all remembered");
        for change in seen.changes {
            let (text, value) = (String::from_utf8_lossy, change.value.unwrap());
            self.note(&change.version, &text(&change.key), &text(&value));
        }
    }

    fn json(&self, seen: &Value) {
        assert_eq!(seen["read_again"], false, "so few changes are all remembered");
        for change in seen["changes"].as_array().unwrap() {
            let text = |name: &str| change[name].as_str().unwrap();
            self.note(text("version"), text("key"), text("value"));
        }
    }

    fn has(&self, key: &str, value: u64) -> bool {
        self.changes.lock().unwrap().iter().rev().any(|it| it.1 == key && it.2 >= value)
    }

    fn is_over(&self) -> bool {
        self.changes.lock().unwrap().last().is_some_and(|it| it.1 == END)
    }
}

fn blocking(told: &Told) {
    let mut watcher = Watcher::prefix(told.options.clone(), "n:").after(&told.from);
    while !told.is_over() {
        told.seen(watcher.wait(Duration::from_secs(5)).unwrap());
    }
}

fn by_the_handle(told: &Told) {
    block_on(async {
        let cluster = client::connect(told.options.clone());
        let mut watch = cluster.watch_after(Watched::prefix("n:"), &told.from);
        while !told.is_over() {
            told.seen(watch.wait(Duration::from_secs(5)).await.unwrap());
        }
    });
}

/// Each poll at another node.
fn long_polls(told: &Told) {
    let mut version = told.from.clone();
    for page in told.pages.iter().cycle().take_while(|_| !told.is_over()) {
        let answer = http::get(*page, &format!("/v1/watch?prefix=n:&after={version}&wait=5"));
        let body =
            |answer: String| serde_json::from_str::<Value>(answer.split_once("\r\n\r\n")?.1).ok();
        if let Some(seen) = answer.ok().and_then(body) {
            told.json(&seen);
            version = seen["version"].as_str().unwrap().to_owned();
        }
        thread::sleep(Duration::from_millis(5));
    }
}

/// As a browser does it: always the same address, and the id of the last whole event.
fn events(told: &Told) {
    let mut last = String::new();
    for page in told.pages.iter().cycle().take_while(|_| !told.is_over()) {
        // However it ends, the next node is asked.
        drop(stream(told, *page, &mut last));
    }
}

fn stream(told: &Told, page: SocketAddr, last: &mut String) -> io::Result<()> {
    let mut socket = TcpStream::connect(page)?;
    let path = format!("/v1/watch?prefix=n:&after={}", told.from);
    write!(
        socket,
        "GET {path} HTTP/1.0\r\nHost: {page}\r\nAccept: text/event-stream\r\n{last}\r\n"
    )?;
    let (mut id, mut data) = (None, None);
    for line in BufReader::new(socket).lines() {
        let line = line?;
        match line.split_once(": ") {
            Some(("id", text)) => id = Some(text.to_owned()),
            Some(("data", text)) => data = Some(text.to_owned()),
            _ => {}
        }
        if let Some(id) = id.take_if(|_| line.is_empty()) {
            *last = format!("Last-Event-ID: {id}\r\n");
            if let Some(data) = data.take() {
                told.json(&serde_json::from_str(&data).unwrap());
            }
        }
        if told.is_over() {
            break;
        }
    }
    Ok(())
}

fn count_up(options: Options, key: &str, open: &AtomicBool) {
    let mut client = Client::new(options);
    // So that no write is still under way when the writers have ended.
    client.open_session(Duration::from_secs(600)).unwrap();
    while open.load(Ordering::Relaxed) {
        match client.call(&Command::write(["INCR", key])) {
            Ok(_) | Err(Error::NotDone { .. }) => thread::sleep(Duration::from_millis(1)),
            Err(error) => panic!("{error}"),
        }
    }
}

fn change_leader(cluster: &mut Servers, kill: bool) {
    let old = cluster::leader(cluster);
    if kill {
        cluster.kill(old);
        assert_ne!(cluster::leader(cluster), old);
        cluster.start(old);
        return cluster::ready(cluster);
    }
    wait::until("another leader", wait::READY, || {
        let status = cluster::status(cluster.address(old))?;
        let shard = cluster::shard(&status, "kv")?["shard"].to_string();
        let next = ((old + 1) % 3 + 1).to_string();
        drop(resp::ask(cluster.address(old), &["UNDERPIN.TRANSFER", &shard, &next]));
        wait::within(Duration::from_secs(3), || (cluster::leader(cluster) != old).then_some(()))
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_every_watcher_sees_every_change_once_and_in_order_over_ten_changes_of_leader() {
    let mut cluster = Servers::start(3);
    let mut client = Client::new(options(&cluster));
    let mut first = Watcher::prefix(options(&cluster), "n:");
    first.wait(Duration::ZERO).unwrap();
    // They begin at the node that is killed first.
    let leader = cluster::leader(&cluster);
    let watchers = [blocking, by_the_handle, long_polls, events].map(|watch| {
        let mut options = options(&cluster);
        options.endpoints.rotate_left(leader);
        let pages = (0..3).map(|node| cluster.http((leader + node) % 3)).collect();
        let told =
            Told { options, pages, from: first.version().unwrap().into(), changes: Arc::default() };
        (told.clone(), thread::spawn(move || watch(&told)))
    });
    let open = Arc::new(AtomicBool::new(true));
    let writers = COUNTERS.map(|key| {
        let (options, open) = (options(&cluster), Arc::clone(&open));
        thread::spawn(move || count_up(options, key, &open))
    });
    let (handle, office) = (client::connect(options(&cluster)), Arc::clone(&open));
    let is_open = move || office.load(Ordering::Relaxed);
    let office = thread::spawn(|| block_on(layer::trial::run(handle, "1", is_open)));
    let count = |client: &mut Client, key: &str| {
        client.call(&Command::read(["GET", key])).unwrap().integer().unwrap_or(0) as u64
    };
    let all_hear = |key: &str, value: u64| {
        let heard = || watchers.iter().all(|(told, _)| told.has(key, value)).then_some(());
        wait::until(&format!("all watchers to hear that {key} is {value}"), wait::READY, heard);
    };
    for change in 0..CHANGES_OF_LEADER {
        all_hear(COUNTERS[0], count(&mut client, COUNTERS[0]) + 20);
        change_leader(&mut cluster, change < place::number("UNDERPIN_KILLS", 3));
    }
    open.store(false, Ordering::Relaxed);
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    client.call(&Command::repeatable(["SET", END, "1", "NX"])).unwrap();
    all_hear(END, 1);
    let changes = watchers[0].0.changes.lock().unwrap().clone();
    assert!(changes.is_sorted_by(|one, next| one.0 < next.0), "versions only grow");
    for key in COUNTERS {
        let values: Vec<u64> = changes.iter().filter(|it| it.1 == key).map(|it| it.2).collect();
        assert!(values.iter().copied().eq(1..=count(&mut client, key)), "{key}: {values:?}");
    }
    for (number, (told, watching)) in watchers.into_iter().enumerate() {
        watching.join().unwrap();
        assert!(*told.changes.lock().unwrap() == changes, "watcher {number} saw other changes");
    }
    println!("{} changes; {:?}", changes.len(), office.join().unwrap().unwrap());
}

#[test]
#[ignore = "deep tier"]
fn deep_a_watcher_whose_node_dies_before_its_first_change_misses_nothing() {
    let mut servers = Servers::start(3);
    let leader = cluster::leader(&servers);
    let follower = (leader + 1) % 3;
    let options = Options::new([follower, leader].map(|node| servers.address(node).to_string()));
    let watcher = thread::spawn(|| Watcher::prefix(options, "n:").wait(Duration::from_secs(15)));
    thread::sleep(Duration::from_secs(2));
    servers.freeze(follower);
    resp::Conn::open(servers.address(leader), wait::READY).unwrap().accepted(&["SET", END, "1"]);
    servers.kill(follower);
    assert_eq!(watcher.join().unwrap().unwrap().changes.len(), 1);
}
