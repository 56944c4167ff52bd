//! A database with a size limit, beside a Redis with `maxmemory`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::files::succeed;
use underpin_e2e::place::Folder;
use underpin_e2e::process::Process;
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::{http, place, wait};

fn open(address: SocketAddr, database: &str) -> Conn {
    let mut conn = Conn::open(address, wait::READY).unwrap();
    conn.accepted(&["SELECT", database]);
    conn
}

fn pipeline(conn: &mut Conn, commands: &[Vec<String>]) -> Vec<Reply> {
    conn.send_raw(&Vec::from_iter(commands.iter().flat_map(|words| resp::encode(words)))).unwrap();
    commands.iter().map(|_| conn.receive().unwrap()).collect()
}

#[test]
fn a_full_cache_refuses_what_redis_refuses() {
    let (servers, redis) = (Servers::start(1), Redis::start(&[]));
    let [mut ours, mut theirs] = [servers.address(0), redis.address].map(|it| open(it, "1"));
    for conn in [&mut ours, &mut theirs] {
        conn.accepted(&["MSET", "large", &"x".repeat(200_000), "a", "1", "b", "1", "c", "1"]);
        conn.accepted(&["RPUSH", "jobs", "1", "2", "3", "4", "5"]);
    }
    ours.repeated(&["UNDERPIN.BUCKET", "LIMIT", "1", "64kb", "noeviction"]);
    theirs.accepted(&["CONFIG", "SET", "maxmemory", "64kb"]);
    let is_full =
        |conn: &mut Conn| conn.call(&["SET", "a", "1"]).unwrap().text().starts_with("OOM");
    wait::until("a full cache", wait::READY, || is_full(&mut ours).then_some(()));
    let lines = [
        "SET|new|1",
        "DEL|a",
        "INCR|b",
        "EXPIRE|b|1000",
        "RENAME|b|d",
        "GETDEL|c",
        "COPY|d|e",
        "RPUSH|jobs|6",
        "HSET|hash|f|v",
        "LPOP|jobs",
        "LREM|jobs|0|5",
        "LMOVE|jobs|taken|LEFT|LEFT",
        "EVAL|return redis.call('LLEN', 'jobs')|0",
        "EVAL|return redis.call('SET', 'new', 1)|0",
        "EVAL|return redis.call('RPUSH', 'taken', redis.call('LPOP', 'jobs'))|0",
        "EVAL|#!lua flags=allow-oom\nreturn redis.call('INCR', 'allowed')|0",
        "MGET|new|a|b|c|d|e",
    ];
    let commands = lines.map(|line| Vec::from_iter(line.split('|').map(str::to_owned)));
    // Redis adds the place in a script to its errors.
    let shown = |reply: &Reply| String::from_iter(reply.text().chars().take(55));
    let [here, there] = [&mut ours, &mut theirs].map(|conn| pipeline(conn, &commands));
    for (line, (here, there)) in lines.iter().zip(here.iter().zip(&there)) {
        assert_eq!(shown(here), shown(there), "{line}");
    }
    assert!(!is_full(&mut open(servers.address(0), "0")), "another database has no limit");
    ours.accepted(&["DEL", "large"]);
    wait::until("room", wait::READY, || (!is_full(&mut ours)).then_some(()));
}

#[test]
fn every_node_shows_how_full_a_cache_is() {
    let servers = Servers::start(3);
    let mut conns = Vec::from_iter(servers.addresses().into_iter().map(|it| open(it, "1")));
    conns[0].repeated(&["UNDERPIN.BUCKET", "LIMIT", "1", "1mb", "allkeys-lru"]);
    let figures = |conn: &mut Conn| {
        let info = conn.accepted(&["INFO"]).text();
        ["used_memory:", "maxmemory:", "evicted_keys:"].map(|name| {
            info.lines().find_map(|it| it.strip_prefix(name)?.parse::<i64>().ok()).unwrap()
        })
    };
    for conn in &mut conns {
        wait::until("an empty cache", wait::READY, || {
            (figures(conn) == [0, 1 << 20, 0]).then_some(())
        });
    }
    let set = |number| vec!["SET".to_owned(), format!("key:{number}"), "v".repeat(10_000)];
    pipeline(&mut conns[0], &Vec::from_iter((0..300).map(set)));
    for conn in &mut conns {
        wait::until("the figures of a full cache", wait::READY, || {
            let ([used, limit, evicted], keys) =
                (figures(conn), conn.accepted(&["DBSIZE"]).number()?);
            (evicted == 300 - keys && (keys * 10_000..=limit).contains(&used)).then_some(())
        });
    }
    let pages =
        String::from_iter((0..3).map(|it| http::get(servers.http(it), "/metrics").unwrap()));
    let sum = |name: &str| -> i64 {
        let samples = pages.lines().filter(|it| it.starts_with(name) && it.contains("cache=\"1\""));
        samples.map(|it| it.rsplit(' ').next().unwrap().parse::<i64>().unwrap()).sum()
    };
    let names = ["used_bytes", "limit_bytes", "evicted_keys_total"];
    let [used, limits, evicted] = names.map(|name| sum(&format!("underpin_cache_{name}")));
    assert_eq!([used, limits / 3, evicted], figures(&mut conns[0]));
}

/// The samples without labels, and those of database 1, that redis_exporter makes of that database.
fn exported(address: SocketAddr) -> BTreeMap<String, f64> {
    let (folder, at) =
        (Folder::new("exporter"), SocketAddr::from(([127, 0, 0, 1], place::ports(1))));
    let mut exporter = Command::new("prometheus-redis-exporter");
    exporter.arg(format!("-redis.addr=redis://{address}/1"));
    let _running =
        Process::start(exporter.arg(format!("-web.listen-address={at}")), &folder.join("log"));
    let page = wait::until("the exporter", wait::READY, || http::get(at, "/metrics").ok());
    let sample = |line: &str| {
        let (name, value) = line.strip_prefix("redis_")?.split_once(' ')?;
        Some((name.replace("{db=\"db1\"}", ""), value.parse().ok()?))
    };
    page.lines().filter_map(sample).collect()
}

#[test]
#[ignore = "deep tier"]
fn deep_redis_exporter_reads_a_full_cache_at_every_node_as_at_redis() {
    let servers = Servers::start(3);
    let redis = Redis::start(&["--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru"]);
    open(servers.address(0), "1").repeated(&[
        "UNDERPIN.BUCKET",
        "LIMIT",
        "1",
        "4mb",
        "allkeys-lru",
    ]);
    for mut conn in [servers.address(0), redis.address].map(|it| open(it, "1")) {
        for number in 0..600 {
            conn.accepted(&["SET", &format!("key:{number}"), &"v".repeat(10_000)]);
        }
    }
    for address in servers.addresses().into_iter().chain([redis.address]) {
        wait::until("the samples of a full cache", wait::READY, || {
            let samples = exported(address);
            let names =
                ["up", "memory_used_bytes", "memory_max_bytes", "evicted_keys_total", "db_keys"];
            let [up, used, limit, evicted, keys] = names.map(|name| samples.get(name).copied());
            println!("{address}: {up:?} {used:?} {limit:?} {evicted:?} {keys:?}");
            let is_full = limit? == f64::from(4 << 20) && (0.7..1.1).contains(&(used? / limit?));
            // INFO reuses its count of the keys, which may be from before the last evictions.
            let left = open(address, "1").accepted(&["DBSIZE"]).number()? as f64;
            let adds_up = evicted? + left == 600.0 && (left..=600.0).contains(&keys?);
            (up? == 1.0 && is_full && adds_up).then_some(())
        });
    }
}

#[test]
fn a_wrong_limit_is_refused_with_advice() {
    let servers = Servers::start(1);
    let mut conn = open(servers.address(0), "0");
    conn.repeated(&["UNDERPIN.BUCKET", "CREATE", "log", "ORDERED"]);
    for (words, advice) in [
        ("1 100 allkeys-lru", "'100' is not a size limit; give at least 64kb"),
        ("1 1gb", "needs a policy; add allkeys-lru"),
        ("1 1gb lru", "'lru' is not an eviction policy; use allkeys-lru"),
        ("log 1gb allkeys-lru", "only a database or a hashed bucket"),
        ("16 1gb allkeys-lru", "bucket"),
    ] {
        let words =
            Vec::from_iter(["UNDERPIN.BUCKET", "LIMIT"].into_iter().chain(words.split(' ')));
        let reply = conn.call(&words).unwrap().text();
        assert!(reply.starts_with("ERR") && reply.contains(advice), "{reply}");
    }
    assert_eq!(conn.accepted(&["UNDERPIN.BUCKET", "LIMITS"]).items(), []);
}

#[test]
fn a_user_who_may_not_delete_cannot_set_a_limit() {
    let servers = Servers::start(1);
    let mut conn = open(servers.address(0), "0");
    conn.repeated(&[
        "ACL",
        "SETUSER",
        "backup",
        "on",
        "nopass",
        "~*",
        "+@read",
        "+underpin.bucket",
    ]);
    conn.repeated(&["AUTH", "backup", "any"]);
    let reply = conn.call(&["UNDERPIN.BUCKET", "LIMIT", "1", "1mb", "allkeys-lru"]).unwrap().text();
    assert!(reply.starts_with("NOPERM") && reply.contains("'del'"), "{reply}");
}

#[test]
fn djangos_cache_runs_on_it_and_evictions_are_announced() {
    let servers = Servers::start(1);
    let (mut conn, mut subscriber) = (open(servers.address(0), "1"), open(servers.address(0), "1"));
    conn.repeated(&["UNDERPIN.BUCKET", "LIMIT", "1", "1mb", "allkeys-lfu"]);
    let memory = conn.accepted(&["INFO", "memory"]).text();
    assert!(
        memory.contains("maxmemory:1048576\r") && memory.contains("policy:allkeys-lru"),
        "{memory}"
    );
    conn.accepted(&["CONFIG", "SET", "notify-keyspace-events", "Ee"]);
    subscriber.accepted(&["SUBSCRIBE", "__keyevent@1__:evicted"]);
    let mut django = Command::new(place::python());
    django.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/redis_py/django_cache.py"));
    succeed(django.arg(servers.address(0).to_string()));
    let evicted = subscriber.receive().unwrap().items()[2].text();
    assert!(evicted.starts_with(":1:page:"), "{evicted}");
}

const LIMIT_BYTES: u64 = 32 << 20;
const VALUE_BYTES: usize = 2_000;
const KEYS: f64 = 400_000.0;

/// Reads keys whose popularity follows Zipf's law, and stores those that are missing.
struct Load {
    conn: Conn,
    state: u64,
}

impl Load {
    fn draw(&mut self) -> u64 {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        self.state >> 32
    }

    /// Makes 100 reads, and returns how many of them missed. The values cannot be compressed.
    fn round(&mut self) -> u64 {
        let mut key = |_| format!("key:{}", KEYS.powf(self.draw() as f64 / 2_f64.powi(32)) as u64);
        let reads = Vec::from_iter((0..100).map(|at| vec!["GET".to_owned(), key(at)]));
        let replies = pipeline(&mut self.conn, &reads);
        let (mut writes, mut missed) = (Vec::new(), 0);
        for (read, _) in reads.iter().zip(replies).filter(|(_, reply)| *reply == Reply::Nil) {
            let mut value = Vec::with_capacity(VALUE_BYTES);
            while value.len() < VALUE_BYTES {
                value.extend_from_slice(&(self.draw() as u32).to_le_bytes());
            }
            writes.extend(resp::encode(&[b"SET", read[1].as_bytes(), &value]));
            missed += 1;
        }
        self.conn.send_raw(&writes).unwrap();
        (0..missed).for_each(|_| assert_eq!(self.conn.receive().unwrap().text(), "OK"));
        missed
    }

    fn keys(&mut self) -> f64 {
        self.conn.accepted(&["DBSIZE"]).number().unwrap() as f64
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_skewed_load_hits_as_often_as_in_redis_within_twice_the_limit() {
    let servers = Servers::start(1);
    let mut other = open(servers.address(0), "2");
    let jobs =
        Vec::from_iter((0..1_000).map(|job| vec!["SET".into(), format!("job:{job}"), "x".into()]));
    pipeline(&mut other, &jobs);
    other.repeated(&["UNDERPIN.BUCKET", "LIMIT", "1", &LIMIT_BYTES.to_string(), "allkeys-lru"]);
    let tables = || {
        let files = std::fs::read_dir(servers.data(0).join("tables/tables")).unwrap().flatten();
        files.filter_map(|file| Some(file.metadata().ok()?.len())).sum::<u64>() as f64
            / LIMIT_BYTES as f64
    };
    let mut ours = Load { conn: open(servers.address(0), "1"), state: 1 };
    let (mut rounds, mut missed, mut sizes) = (0, 0, Vec::new());
    while missed * (VALUE_BYTES as u64) < 10 * LIMIT_BYTES {
        (rounds, missed) = (rounds + 1, missed + ours.round());
        sizes.push(tables());
    }
    // A purge writes the new tables before it deletes the old ones, so the peak is higher.
    sizes.sort_by(f64::total_cmp);
    let (median, most) = (sizes[sizes.len() / 2], sizes[sizes.len() - 1]);

    // Redis gets the memory in which it keeps as many keys.
    let redis = Redis::start(&["--maxmemory-policy", "allkeys-lru"]);
    let (mut theirs, keys) = (Load { conn: open(redis.address, "1"), state: 1 }, ours.keys());
    let mut missed_there = 0;
    let mut is_limited = false;
    for _ in 0..rounds {
        missed_there += theirs.round();
        if !is_limited && theirs.keys() >= keys {
            let memory = theirs.conn.accepted(&["INFO", "memory"]).text();
            let used = memory.lines().find_map(|line| line.strip_prefix("used_memory:")).unwrap();
            theirs.conn.accepted(&["CONFIG", "SET", "maxmemory", used]);
            is_limited = true;
        }
    }
    let [here, there] = [missed, missed_there].map(|it| 100.0 - it as f64 / f64::from(rounds));
    let keys_there = theirs.keys();
    println!("hits: {here:.1} % with {keys} keys, in Redis {there:.1} % with {keys_there}");
    println!("tables: {median:.2} times the limit, at most {most:.2}");
    assert!((keys_there / keys - 1.0).abs() < 0.05 && here > there - 5.0);
    assert!(median <= 2.0 && keys * VALUE_BYTES as f64 <= 1.15 * LIMIT_BYTES as f64);
    assert_eq!(other.accepted(&["DBSIZE"]).number(), Some(1_000));
}
