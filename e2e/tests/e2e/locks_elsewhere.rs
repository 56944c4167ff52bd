//! The SDK's locks: the same tests for every kind of server, and each server killed while a lock is held.

use client::tree::TreeClient;
use lock::redis::Redis as RedisLock;
use lock::redlock::Redlock;
use lock::sql::{MariaDb, Postgres, Sql, Version};
use lock::underpin::Underpin;
use lock::zookeeper::ZooKeeper;
use lock::{Backend, Error, Lock, Options, Settings};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::others::Library;
use underpin_e2e::redis::Redis;
use underpin_e2e::zookeeper::Server;

/// Outlives a server that is killed and started again.
const LONG: Duration = Duration::from_secs(20);
/// The shortest session that the ZooKeeper here gives.
const SHORT: Duration = Duration::from_secs(2);
/// More than anybody should need.
const PATIENCE: Duration = Duration::from_secs(30);

/// Makes the lock of a name for a new owner.
type Make<'a> = dyn Fn(&str, Settings) -> Box<dyn Lock> + Sync + 'a;

fn held(lease: Duration) -> Settings {
    Settings { lease, ..Settings::default() }
}

/// One owner at a time, who may enter again and leaves as often.
fn one_at_a_time(make: &Make) {
    let (mut a, mut b) = (make("one", held(LONG)), make("one", held(LONG)));
    assert_eq!(a.release(), Ok(false), "it was never had");
    assert_eq!((a.try_acquire(), b.try_acquire()), (Ok(true), Ok(false)));
    assert!(a.remaining() > LONG / 2 && a.remaining() <= LONG && b.remaining().is_zero());
    let asked = Instant::now();
    assert_eq!(b.acquire(Duration::from_millis(300)), Ok(false));
    let waited = asked.elapsed().as_millis();
    assert!(waited >= 300, "it waited for {waited} ms instead of 300");
    assert_eq!((a.acquire(LONG), a.release()), (Ok(true), Ok(true)), "it entered again, and left");
    assert_eq!((a.renew(), b.try_acquire()), (Ok(true), Ok(false)), "it is inside still");
    let first = a.fence();
    let next = thread::spawn(move || (b.acquire(PATIENCE), b.fence(), b));
    thread::sleep(Duration::from_millis(100));
    let left = Instant::now();
    assert_eq!(a.release(), Ok(true));
    let (entered, second, b) = next.join().expect("it waits without a panic");
    assert_eq!(entered, Ok(true));
    assert!(left.elapsed() < LONG / 2, "a waiter does not have to wait for the lease to expire");
    assert!(second > first || first.is_none(), "fences grow: {first:?}, {second:?}");
    drop(b);
    assert_eq!(a.acquire(PATIENCE), Ok(true), "a dropped lock is released");
}

/// Who is not heard of loses the lock, and knows it before another one has it.
fn a_lease_ends(make: &Make) {
    let silent = Settings { lease: SHORT, renewed: false };
    let (mut a, mut b) = (make("lease", silent), make("lease", held(SHORT)));
    let (tell, told) = channel();
    a.on_lost(Box::new(move || tell.send(()).expect("somebody listens")));
    assert_eq!(a.try_acquire(), Ok(true));
    assert_eq!(b.acquire(PATIENCE), Ok(true));
    assert_eq!(a.remaining(), Duration::ZERO, "two have it");
    told.recv_timeout(PATIENCE).expect("it is told of its loss");
    assert_eq!(
        (a.remaining(), a.renew(), a.try_acquire()),
        (Duration::ZERO, Ok(false), Err(Error::Lost))
    );
    assert_eq!(a.release(), Ok(false));
    // The other one's is renewed, and outlives its lease.
    assert_eq!(a.acquire(SHORT * 3 / 2), Ok(false));
    assert_eq!(b.release(), Ok(true));
    assert!(told.try_recv().is_err(), "a loss is told once");
}

/// The lock and the crowd that wants it outlive a killed server.
fn a_killed_server_changes_nothing(make: &Make, kill: &mut dyn FnMut()) {
    let (mut a, mut b) = (make("killed", held(LONG)), make("killed", held(LONG)));
    assert_eq!(a.try_acquire(), Ok(true));
    let inside = AtomicUsize::new(0);
    let entered = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut lock = make("crowd", held(LONG));
                for _ in 0..8 {
                    assert_eq!(lock.acquire(PATIENCE), Ok(true));
                    assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two were inside");
                    thread::sleep(Duration::from_millis(5));
                    inside.fetch_sub(1, Ordering::SeqCst);
                    entered.fetch_add(1, Ordering::SeqCst);
                    // After an error the lease ends it; who comes back finds its own.
                    let _ = lock.release();
                }
            });
        }
        thread::sleep(Duration::from_millis(50));
        kill();
    });
    assert_eq!(entered.into_inner(), 32);
    assert_eq!(b.acquire(Duration::from_millis(100)), Ok(false), "it is held by another one");
    assert_eq!((a.renew(), a.release()), (Ok(true), Ok(true)), "its owner has it still");
    assert_eq!(b.acquire(PATIENCE), Ok(true));
}

fn all(make: &Make, kill: &mut dyn FnMut()) {
    one_at_a_time(make);
    a_lease_ends(make);
    a_killed_server_changes_nothing(make, kill);
}

fn in_mariadb() {
    let mut server = Database::start(Kind::MariaDb);
    let url = server.url();
    let make = |name: &str, settings| -> Box<dyn Lock> {
        Box::new(Sql::new(MariaDb::new(&url).expect("a URL"), name).lock(settings))
    };
    all(&make, &mut || server.kill_and_restart());
    counts_changes(|| MariaDb::new(&url).expect("a URL"));
}

fn in_postgres() {
    let mut server = Database::start(Kind::Postgres);
    let url = server.url();
    let make = |name: &str, settings| -> Box<dyn Lock> {
        Box::new(Sql::new(Postgres::new(&url).expect("a URL"), name).lock(settings))
    };
    all(&make, &mut || server.kill_and_restart());
    counts_changes(|| Postgres::new(&url).expect("a URL"));
}

/// Four writers change one row a hundred times without a lock, and no change is lost.
fn counts_changes<D: lock::sql::Database>(open: impl Fn() -> D + Sync) {
    let mut database = open();
    let make = "CREATE TABLE stock (article varchar(20) PRIMARY KEY, pieces int, version int)";
    database.run(make, &[]).expect("a table");
    database.run("INSERT INTO stock VALUES ('shoes', 100, 1)", &[]).expect("a row");
    let stock = Version { table: "stock", key: "article", value: "pieces", version: "version" };
    let take = |pieces: &str| Some((pieces.parse::<u32>().ok()?.checked_sub(1)?).to_string());
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut database = open();
                for _ in 0..25 {
                    stock.change(&mut database, "shoes", 1_000, take).expect("a change");
                }
            });
        }
    });
    assert_eq!(stock.change(&mut database, "shoes", 1, take), Ok(None), "there are none left");
    let missing = stock.change(&mut database, "hats", 1, take);
    assert!(matches!(missing, Err(Error::Refused(_))), "{missing:?}");
}

fn server(address: impl ToString) -> Options {
    Options::new([address.to_string()])
}

fn in_redis() {
    // With Redis' own settings a killed server forgets its locks.
    let mut redis = Redis::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    let options = server(redis.address);
    let make = |name: &str, settings| -> Box<dyn Lock> {
        Box::new(RedisLock::new(&options, name).lock(settings))
    };
    all(&make, &mut || redis.kill_and_restart());
}

fn in_five_redis() {
    let mut servers: Vec<Redis> = (0..5).map(|_| Redis::start(&[])).collect();
    let options: Vec<Options> = servers.iter().map(|redis| server(redis.address)).collect();
    let make = |name: &str, settings| -> Box<dyn Lock> {
        Box::new(Redlock::with_patience(&options, name, SHORT / 2).lock(settings))
    };
    all(&make, &mut || servers[..2].iter_mut().for_each(Redis::kill_and_restart));
}

fn in_zookeeper() {
    let mut server = Server::start_with("", 1_000, &[]);
    let endpoints = [server.address.to_string()];
    let make = |name: &str, settings| -> Box<dyn Lock> {
        Box::new(ZooKeeper::new(&endpoints, name).lock(settings))
    };
    all(&make, &mut || server.kill_and_restart());
    let shared = |name: &str| ZooKeeper::shared(&endpoints, name).lock(held(LONG));
    readers_together(&make, &shared);
    // A connection may be lost before the lock's own node was ever made.
    let mut lock = make("unmade", held(LONG));
    assert_eq!((lock.acquire(PATIENCE), lock.release()), (Ok(true), Ok(true)));
    let mut tree = TreeClient::open_session(&endpoints, LONG).expect("a session");
    tree.delete("/locks/unmade", -1).expect("nobody stands there");
    server.kill_and_restart();
    assert_eq!(lock.acquire(PATIENCE), Ok(true));
}

/// Readers are inside together, and no writer with them.
fn readers_together<K: Backend>(make: &Make, shared: &dyn Fn(&str) -> lock::Handle<K>) {
    let (mut a, mut b, mut writer) = (shared("read"), shared("read"), make("read", held(LONG)));
    assert_eq!(
        (a.try_acquire(), b.try_acquire(), writer.try_acquire()),
        (Ok(true), Ok(true), Ok(false))
    );
    assert_eq!((a.release(), writer.try_acquire()), (Ok(true), Ok(false)));
    assert_eq!((b.release(), writer.acquire(PATIENCE)), (Ok(true), Ok(true)));
    assert_eq!(a.try_acquire(), Ok(false));
}

fn in_underpin() {
    let mut servers = Servers::start(3);
    let addresses: Vec<String> = servers.addresses().iter().map(ToString::to_string).collect();
    let options = Options::new(addresses.clone());
    let make = |name: &str, settings| -> Box<dyn Lock> {
        Box::new(Underpin::new(&options, name).lock(settings))
    };
    readers_together(&make, &|name| Underpin::shared(&options, name).lock(held(LONG)));
    // What is made for others works here as well, and Redlock sees that the three are one.
    let three: Vec<Options> = addresses.iter().map(server).collect();
    let trees: Vec<String> = (0..3).map(|node| servers.zookeeper(node).to_string()).collect();
    one_at_a_time(&|name, settings| Box::new(RedisLock::new(&options, name).lock(settings)));
    one_at_a_time(&|name, settings| {
        Box::new(
            Redlock::with_patience(&three, &format!("{name} of three"), LONG / 4).lock(settings),
        )
    });
    one_at_a_time(&|name, settings| Box::new(ZooKeeper::new(&trees, name).lock(settings)));
    all(&make, &mut || {
        let leader = cluster::leader(&servers);
        servers.kill(leader);
        thread::sleep(Duration::from_secs(1));
        servers.start(leader);
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_lock_is_a_lock_in_every_server() {
    let kinds: [(&str, fn()); 6] = [
        ("MariaDB", in_mariadb),
        ("PostgreSQL", in_postgres),
        ("Redis", in_redis),
        ("five Redis", in_five_redis),
        ("ZooKeeper", in_zookeeper),
        ("Underpin", in_underpin),
    ];
    // Most of the time they wait for leases to end: all at once.
    let started = Instant::now();
    let threads = kinds.map(|(name, test)| {
        let thread = thread::Builder::new().name(name.into());
        (name, thread.spawn(test).expect("a thread"))
    });
    let failed = threads.into_iter().filter_map(|(name, thread)| {
        let failed = thread.join().is_err();
        println!("{name}: done after {:.1} s", started.elapsed().as_secs_f64());
        failed.then_some(name)
    });
    assert_eq!(failed.collect::<Vec<_>>(), [""; 0]);
}

#[test]
#[ignore = "deep tier"]
fn deep_locks_of_other_libraries_work_here() {
    let servers = Servers::start(3);
    let trees: Vec<_> = (0..3).map(|node| servers.zookeeper(node)).collect();
    for library in Library::ALL {
        // Redlock's servers must know nothing of each other: a cluster is one.
        let at =
            if library.speaks_zookeeper() { &trees } else { &servers.addresses()[..1].to_vec() };
        let rates = library.run(at, Duration::from_millis(500));
        let rates = rates.unwrap_or_else(|wrong| panic!("{}: {wrong}", library.name()));
        assert!(rates.iter().all(|rate| *rate > 0), "{}: {rates:?}", library.name());
    }
}
