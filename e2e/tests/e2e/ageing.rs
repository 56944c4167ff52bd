//! Everything that is read from its oldest end is churned through a hundred times its live size. The
//! end of such a run costs no more than its beginning, and the idle node no more than a new one.

use client::tree::{Acl, Mode, TreeClient};
use mysql::prelude::Queryable;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use underpin_e2e::metrics::Metrics;
use underpin_e2e::resp::{self, Conn, Reply};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{http, wait};

/// Small memtables and caches, so that the rows reach the tables, and nothing is kept for long.
const SETTINGS: &str = r#"
[storage]
memtable_bytes = "512 KiB"
flush_log_bytes = "1 MiB"
row_cache_bytes = "1 MiB"
block_cache_bytes = "1 MiB"
[log]
retention_bytes = "1 MiB"
[sql]
binlog_retention_hours = 0
row_cache_bytes = "1 MiB"
range_cache_bytes = "1 MiB"
[coordinator]
retention_ms = 1000
scan_interval_ms = 100
"#;
/// A round adds so many items, and takes as many from the oldest end.
const BATCH: u64 = 10;
/// So many rounds' items are live.
const LIVE_ROUNDS: u64 = 10;
const MIB: f64 = (1 << 20) as f64;
const IDLE: Duration = Duration::from_secs(10);

/// What a tenth of a run has cost, and what is left after it.
#[derive(Clone, Copy)]
struct Tenth {
    rows_per_round: f64,
    busy_ms: f64,
    tables_mib: f64,
    /// Outside the caches.
    memory_mib: f64,
}

struct Node {
    servers: SqlServers,
    redis: Conn,
}

impl Node {
    fn start() -> Node {
        let servers = SqlServers::start_with(1, SETTINGS);
        let redis = Conn::open(servers.servers.address(0), wait::READY).unwrap();
        Node { servers, redis }
    }

    fn http(&self) -> SocketAddr {
        self.servers.servers.http(0)
    }

    fn sql(&self) -> mysql::Conn {
        let url =
            format!("mysql://root@127.0.0.1:{}?prefer_socket=false", self.servers.ports.start);
        mysql::Conn::new(url.as_str()).unwrap()
    }

    /// Sends commands as one pipeline.
    fn pipeline(&mut self, commands: impl Iterator<Item = String>) {
        let commands =
            Vec::from_iter(commands.map(|it| resp::encode(&Vec::from_iter(it.split(' ')))));
        self.redis.send_raw(&commands.concat()).unwrap();
        for _ in commands {
            let reply = self.redis.receive().unwrap();
            assert!(!matches!(reply, Reply::Error(_)), "{reply:?}");
        }
    }

    /// The body of a successful answer.
    fn request(&self, method: &str, path: &str, body: &str) -> String {
        let answer = http::send(self.http(), method, path, body).unwrap();
        assert!(answer.starts_with("HTTP/1.1 2"), "{method} {path}: {answer}");
        answer.split_once("\r\n\r\n").unwrap().1.to_owned()
    }

    fn counters(&self) -> (f64, f64) {
        let passed = Metrics::of(self.http()).unwrap().value("underpin_rows_visited_total");
        (passed, self.servers.servers.process(0).unwrap().busy_ms() as f64)
    }

    fn idle_ms(&self) -> f64 {
        let before = self.counters().1;
        std::thread::sleep(IDLE);
        self.counters().1 - before
    }

    /// Runs `round` with the items to add and those to take, prints the curves, and checks them.
    fn churn(mut self, mut round: impl FnMut(&mut Node, Items, Items)) {
        let items = |round: u64| round * BATCH..(round + 1) * BATCH;
        (0..LIVE_ROUNDS).for_each(|at| round(&mut self, items(at), 0..0));
        let new_idle_ms = self.idle_ms();
        let (rounds, mut tenths) = (10 * LIVE_ROUNDS, Vec::new());
        println!("tenth  rows visited a round  processor ms  tables MiB  memory MiB");
        for tenth in 0..10 {
            let before = self.counters();
            for at in tenth * rounds..(tenth + 1) * rounds {
                round(&mut self, items(at + LIVE_ROUNDS), items(at));
            }
            let (after, servers) = (self.counters(), &self.servers.servers);
            let resident = servers.process(0).unwrap().fact("RssAnon") as f64 * 1024.0;
            let caches = Metrics::of(self.http()).unwrap().value("underpin_memory_rows_bytes");
            let it = Tenth {
                rows_per_round: (after.0 - before.0) / rounds as f64,
                busy_ms: after.1 - before.1,
                tables_mib: bytes_in(&servers.data(0).join("tables/tables")) as f64 / MIB,
                memory_mib: (resident - caches) / MIB,
            };
            let Tenth { rows_per_round, busy_ms, tables_mib, memory_mib } = it;
            println!(
                "{tenth:5}  {rows_per_round:20.0}  {busy_ms:12.0}  {tables_mib:10.1}  {memory_mib:10.1}"
            );
            tenths.push(it);
        }
        // Purges and pruning come in bursts, so three tenths are taken together.
        let within = |of: fn(&Tenth) -> f64, slack: f64| {
            let mean = |tenths: &[Tenth]| tenths.iter().map(of).sum::<f64>() / 3.0;
            let (early, late) = (mean(&tenths[1..4]), mean(&tenths[7..]));
            assert!(late <= (2.0 * early).max(early + slack), "{early} early, {late} late");
        };
        within(|it| it.rows_per_round, BATCH as f64);
        // The clock of processor time ticks every 10 ms.
        within(|it| it.busy_ms, 30.0);
        within(|it| it.tables_mib, 4.0);
        within(|it| it.memory_mib, 4.0);
        let is_calm = |ms: &f64| *ms <= (2.0 * new_idle_ms).max(new_idle_ms + 30.0);
        let idle_ms =
            wait::until("an idle node", 9 * IDLE, || Some(self.idle_ms()).filter(is_calm));
        println!("idle for {IDLE:?}: {new_idle_ms} ms when new, {idle_ms} ms afterwards");
    }
}

type Items = std::ops::Range<u64>;

fn bytes_in(folder: &Path) -> u64 {
    let files = std::fs::read_dir(folder).unwrap().flatten();
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

fn payload(item: u64) -> String {
    format!("{item:01000}")
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_sessions_that_are_renewed_or_deleted() {
    Node::start().churn(|node, added, taken| {
        // Stale deadlines are pruned in bursts. With ten renewals a round, each tenth has several.
        let live = if taken.is_empty() { added.start } else { taken.end }..added.end;
        for _ in 0..10 {
            node.pipeline(live.clone().map(|it| format!("SET session:{it} v EX 1209600")));
        }
        node.pipeline(taken.map(|it| format!("DEL session:{it}")));
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_keys_that_expire() {
    Node::start().churn(|node, added, taken| {
        node.pipeline(added.map(|it| format!("SET key:{it} {} EX 3600", payload(it))));
        node.pipeline(taken.clone().map(|it| format!("PEXPIRE key:{it} 1")));
        // Sweeps follow the clock, so a fast machine would leave a tenth's keys to a later one.
        if !taken.is_empty() && taken.end % (LIVE_ROUNDS * BATCH * 2) == 0 {
            wait::until("a sweep", wait::READY, || {
                let keys = node.redis.call(&["DBSIZE"]).unwrap().number();
                (keys == Some((LIVE_ROUNDS * BATCH) as i64)).then_some(())
            });
        }
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_lists_streams_and_schedules() {
    Node::start().churn(|node, added, taken| {
        for it in added {
            let adds =
                ["RPUSH list", &format!("XADD stream {}-1 job", it + 1), &format!("ZADD due {it}")];
            node.pipeline(adds.iter().map(|add| format!("{add} {}", payload(it))));
        }
        if !taken.is_empty() {
            let (trim, pop) =
                (format!("XTRIM stream MINID {}", taken.end + 1), format!("ZPOPMIN due {BATCH}"));
            let reads = [format!("XRANGE stream - + COUNT {BATCH}"), trim, pop];
            node.pipeline(taken.map(|_| "LPOP list".to_owned()).chain(reads));
        }
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_a_table_of_jobs_with_messages() {
    let node = Node::start();
    node.servers.servers.tell(0, &["topic", "create", "done", "--partitions", "1"]);
    let mut sql = node.sql();
    let table = "jobs (id BIGINT PRIMARY KEY, state INT, body TEXT, KEY (state, id))";
    sql.query_drop(format!("CREATE DATABASE app; USE app; CREATE TABLE {table}")).unwrap();
    node.churn(|_, added, taken| {
        // Deleted versions stay some seconds for snapshots. At this pace, that is less than a tenth.
        std::thread::sleep(Duration::from_millis(120));
        let rows = Vec::from_iter(added.map(|it| format!("({it}, 0, 'job {it}')")));
        sql.query_drop(format!("INSERT INTO jobs VALUES {}", rows.join(","))).unwrap();
        if taken.is_empty() {
            return;
        }
        sql.query_drop("BEGIN").unwrap();
        let next = format!(
            "SELECT id FROM jobs WHERE state = 0 ORDER BY id LIMIT {BATCH} FOR UPDATE SKIP LOCKED"
        );
        assert_eq!(sql.query::<u64, _>(next).unwrap(), Vec::from_iter(taken.clone()));
        let done = "INSERT INTO underpin_topics.done (_value) VALUES ('done')";
        sql.query_drop(format!("DELETE FROM jobs WHERE id < {}; {done}; COMMIT", taken.end))
            .unwrap();
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_delayed_messages() {
    let node = Node::start();
    node.servers
        .servers
        .tell(0, &["topic", "create", "later", "--type", "delay", "--partitions", "1"]);
    let group = "/v1/messages/later/groups/workers";
    node.churn(|node, added, taken| {
        for it in added {
            let message = json!({"message_id": it.to_string(), "body": "job", "delay_ms": 1});
            node.request("POST", "/v1/messages/later", &message.to_string());
        }
        let mut left = taken.count();
        while left > 0 {
            let wanted = json!({"count": left, "wait_ms": 5_000}).to_string();
            let received = node.request("POST", &format!("{group}/receive"), &wanted);
            let received: Vec<Value> = serde_json::from_str(&received).unwrap();
            let receipts = Vec::from_iter(received.iter().map(|it| &it["receipt"]));
            let done = json!({"action": "ack", "receipts": receipts}).to_string();
            node.request("POST", &format!("{group}/settle"), &done);
            left -= received.len();
        }
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_global_transactions() {
    Node::start().churn(|node, added, taken| {
        for (verb, items) in [("prepare", added), ("submit", taken)] {
            for it in items {
                let body = json!({"gid": format!("g{it:08}"), "trans_type": "tcc", "timeout_to_fail": 600});
                node.request("POST", &format!("/api/dtmsvr/{verb}"), &body.to_string());
            }
        }
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_sequential_znodes() {
    let node = Node::start();
    let endpoints = [node.servers.servers.zookeeper(0).to_string()];
    let mut tree = TreeClient::open_session(&endpoints, Duration::from_secs(40)).unwrap();
    tree.create("/queue", b"", &[Acl::open()], Mode::Persistent).unwrap();
    node.churn(|_, added, taken| {
        for it in added {
            tree.create(
                "/queue/job-",
                payload(it).as_bytes(),
                &[Acl::open()],
                Mode::PersistentSequential,
            )
            .unwrap();
        }
        let mut children = tree.children("/queue").unwrap();
        children.sort();
        for child in &children[..taken.count()] {
            tree.delete(&format!("/queue/{child}"), -1).unwrap();
        }
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_ageing_of_a_listing_of_files() {
    let node = Node::start();
    node.servers.servers.tell(0, &["fs", "mb", "s3://inbox"]);
    let path = |item: u64| format!("/v1/files/s3/inbox/{item:08}");
    node.churn(|node, added, taken| {
        added.for_each(|it| drop(node.request("PUT", &path(it), &payload(it))));
        let listed = node.request("GET", "/v1/files/s3/inbox?list-type=2&max-keys=1", "");
        assert!(listed.contains(&format!("<Key>{:08}</Key>", taken.start)), "{listed}");
        taken.for_each(|it| drop(node.request("DELETE", &path(it), "")));
    });
}
