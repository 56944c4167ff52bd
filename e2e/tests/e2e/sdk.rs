//! The Rust SDK against real nodes: transactions and watchers while nodes are killed, and levels.

use client::{Client, Command, Error, Level, Options, Transaction, Watcher};
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place;

const ACCOUNTS: u64 = 5;
const EACH: i64 = 100;

/// Runs async code on this thread.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

pub fn options(cluster: &Servers) -> Options {
    let timeout = Duration::from_secs(20);
    let endpoints = cluster.addresses().into_iter().map(|address| address.to_string());
    Options { timeout, rounds_max: 1_000, ..Options::new(endpoints) }
}

fn balance(transaction: &mut Transaction<'_>, account: u64) -> Result<i64, Error> {
    let value = transaction.get(format!("account:{account}"))?;
    Ok(std::str::from_utf8(&value.expect("it exists")).unwrap().parse().unwrap())
}

fn total(client: &mut Client) -> i64 {
    let sum = |transaction: &mut Transaction<'_>| {
        (0..ACCOUNTS).map(|account| balance(transaction, account)).sum()
    };
    client.transact(sum).unwrap()
}

/// Moves money between accounts until the time is over; how often it did, and how often it can't say.
fn move_money(options: Options, seed: u64, until: Instant) -> (u64, u64) {
    let (mut client, mut moved, mut unknown) = (Client::new(options), 0, 0);
    let mut state = seed;
    while Instant::now() < until {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let (from, to) = ((state >> 33) % ACCOUNTS, (state >> 43) % ACCOUNTS);
        if from == to {
            continue;
        }
        let done = client.transact(|transaction| {
            let (has, gets) = (balance(transaction, from)?, balance(transaction, to)?);
            let amount = has / 3;
            let set = |account, value: i64| {
                Command::write(["SET".to_owned(), format!("account:{account}"), value.to_string()])
            };
            transaction.write(set(from, has - amount));
            transaction.write(set(to, gets + amount));
            Ok(())
        });
        match done {
            Ok(()) => moved += 1,
            Err(Error::Unknown { .. }) => unknown += 1,
            Err(Error::Refused { code, .. }) if code == "CONFLICT" => {}
            Err(error) => panic!("{error}"),
        }
    }
    (moved, unknown)
}

#[test]
#[ignore = "deep tier"]
fn deep_money_is_neither_made_nor_lost_and_a_watcher_misses_nothing() {
    let mut cluster = Servers::start(3);
    let mut client = Client::new(options(&cluster));
    for account in 0..ACCOUNTS {
        let words = ["SET".to_owned(), format!("account:{account}"), EACH.to_string()];
        client.call(&Command::write(words)).unwrap();
    }
    // A watch begins where its node is, which must be after these writes.
    cluster::caught_up(&cluster);
    let mut watcher = Watcher::prefix(options(&cluster), "account:");
    watcher.wait(Duration::ZERO).unwrap();
    let until = Instant::now() + Duration::from_secs(5);
    let movers: Vec<_> = (1..=6)
        .map(|seed| (options(&cluster), seed))
        .map(|(options, seed)| thread::spawn(move || move_money(options, seed, until)))
        .collect();
    let reader = options(&cluster);
    let (all_applied, is_applied) = std::sync::mpsc::channel();
    let watching = thread::spawn(move || {
        let mut seen: BTreeMap<String, i64> = BTreeMap::new();
        let (mut last, mut count, mut is_over) = (0, 0, false);
        loop {
            is_over |= is_applied.try_recv().is_ok();
            let news = watcher.wait(Duration::from_millis(300)).unwrap();
            assert!(!news.missed, "so few changes are all remembered");
            if is_over && news.changes.is_empty() && Instant::now() > until + Duration::from_secs(2)
            {
                break;
            }
            for change in news.changes {
                let version: u64 = change.version.parse().unwrap();
                assert!(version >= last, "{version} came after {last}");
                (last, count) = (version, count + 1);
                let value = std::str::from_utf8(&change.value.expect("a string")).unwrap().parse();
                seen.insert(String::from_utf8_lossy(&change.key).into_owned(), value.unwrap());
            }
        }
        (seen, count)
    });
    thread::sleep(Duration::from_millis(1_500));
    let leader = cluster::leader(&cluster);
    cluster.kill(leader);
    thread::sleep(Duration::from_millis(1_500));
    cluster.start(leader);
    let moved: Vec<(u64, u64)> = movers.into_iter().map(|it| it.join().unwrap()).collect();
    let all: u64 = moved.iter().map(|(moved, _)| moved).sum();
    assert!(all > 10, "{moved:?}");
    assert_eq!(total(&mut Client::new(reader)), ACCOUNTS as i64 * EACH);
    cluster::caught_up(&cluster);
    all_applied.send(()).unwrap();
    let (seen, changes) = watching.join().unwrap();
    let unknown: u64 = moved.iter().map(|(_, unknown)| unknown).sum();
    assert!(
        (2 * all..=2 * (all + unknown)).contains(&changes),
        "{changes} changes of {all} moves and {unknown} unknown ones"
    );
    assert_eq!(seen.values().sum::<i64>(), ACCOUNTS as i64 * EACH, "{seen:?}");
}

#[test]
fn a_token_carries_what_was_seen_to_another_client_at_another_node() {
    let cluster = Servers::start(3);
    let at = |node: usize, level| {
        let address = cluster.address(node).to_string();
        Client::new(Options { level, ..Options::new([address]) })
    };
    let mut writer = at(0, Level::Strong);
    for number in 0..200 {
        let mut reader = at(1 + number % 2, Level::Session);
        writer.call(&Command::write(["SET", "k", &number.to_string()])).unwrap();
        reader.follow(&writer.token().unwrap()).unwrap();
        let seen = reader.call(&Command::read(["GET", "k"])).unwrap();
        assert_eq!(seen.text(), Some(&*number.to_string()));
    }
    let mut late = at(1, Level::Within(Duration::from_millis(50)));
    thread::sleep(Duration::from_millis(100));
    assert_eq!(late.call(&Command::read(["GET", "k"])).unwrap().text(), Some("199"));
    assert!(late.follow("u12-34").is_err(), "that is no token of this cluster");
}

#[test]
fn the_async_handle_speaks_tls() {
    let address = format!("127.0.0.1:{}", place::ports(1));
    let cluster = Servers::formatted(1);
    cluster.tell(0, &["cert", "create", "db1", "127.0.0.1"]);
    let cluster = cluster.set("tls.certificate=certs/db1.pem").set("tls.key=certs/db1.key");
    let cluster = cluster.set(&format!("tls.resp={address}")).started();
    let (endpoints, ca_file) =
        (vec![format!("rediss://{address}")], Some(cluster.home(0).join("certs/ca.pem")));
    let handle = client::connect(Options { endpoints, ca_file, ..options(&cluster) });
    block_on(async {
        let large = vec![7; 1 << 20];
        handle.call(&Command::write(["SET", "k"]).word(&large)).await.unwrap();
        assert!(handle.get("k").await.unwrap().unwrap() == large);
    });
}
