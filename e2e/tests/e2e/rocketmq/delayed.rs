//! A million delayed messages that are due in the course of a day.

use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use underpin_e2e::cluster::Servers;
use underpin_e2e::{http, place};

const DAY_MS: u64 = 86_400_000;
const BATCH: u64 = 250;
/// The test fails if no message comes for this long although some are due.
const PATIENCE: Duration = Duration::from_secs(300);
/// A message is due at least this long after it is sent.
const DELAY_MS_MIN: u64 = 2_000;

/// Reads the topic, and checks that each message comes once and not early.
struct Reader {
    address: SocketAddr,
    offset: u64,
    seen: Vec<bool>,
    last_arrival: Instant,
}

/// Only the start of the day passes, while the messages are stored and their shards split.
/// `UNDERPIN_DELAYED` sets their number.
#[test]
#[ignore = "deep tier"]
fn deep_a_million_delayed_messages_need_bounded_memory() {
    let servers = Servers::start(1);
    servers.tell(0, &["topic", "create", "later", "--type", "delay", "--partitions", "1"]);
    let count = place::number("UNDERPIN_DELAYED", 1_000_000) / (4 * BATCH) * (4 * BATCH);
    let (address, seen) = (servers.http(0), vec![false; count as usize]);
    let mut reader = Reader { address, offset: 0, seen, last_arrival: Instant::now() };
    let (mut memory, mut lateness, stored) = (Vec::new(), Vec::new(), AtomicU64::new(0));
    let memory_mib = |servers: &Servers| servers.process(0).unwrap().fact("RssAnon") >> 10;
    for quarter in 1..=4 {
        thread::scope(|scope| {
            let producer = scope.spawn(|| {
                while stored.load(SeqCst) < count * quarter / 4 {
                    send(address, stored.fetch_add(BATCH, SeqCst));
                }
            });
            while !producer.is_finished() {
                lateness.extend(reader.read());
            }
        });
        memory.push(memory_mib(&servers));
    }
    lateness.sort_unstable();
    let [median, p99, most] = [50, 99, 100].map(|at| lateness[(lateness.len() - 1) * at / 100]);
    println!("{memory:?} MiB after each quarter of {count} messages");
    println!("{} came meanwhile, {median} ms late (p99 {p99}, at most {most})", lateness.len());
    assert!(memory[3] < memory[1] + 200, "the memory grows with the waiting messages");
}

/// Sends a batch whose messages are numbered from `first`.
fn send(address: SocketAddr, first: u64) {
    let record = |number: u64| {
        // One message of each batch is due soon, so that every split meets some.
        let spread_ms = if number == first { 0 } else { number.wrapping_mul(2_654_435_761) };
        let due_ms = now_ms() + DELAY_MS_MIN + spread_ms % DAY_MS;
        let headers = [["underpin-deliver-at-ms".to_owned(), due_ms.to_string()]];
        json!({"value": format!("{number:0100}"), "headers": headers})
    };
    let body = json!({"records": Vec::from_iter((first..first + BATCH).map(record))});
    let answer = http::send(address, "POST", "/v1/topics/later/records", &body.to_string());
    assert!(answer.as_ref().is_ok_and(|it| it.starts_with("HTTP/1.1 200")), "{answer:?}");
}

impl Reader {
    /// Waits a little for messages, and returns how late each was.
    fn read(&mut self) -> Vec<u64> {
        assert!(self.last_arrival.elapsed() < PATIENCE, "only {} messages came", self.offset);
        let query = format!("offset={}&limit=10000&wait_ms=200", self.offset);
        let path = format!("/v1/topics/later/partitions/0/records?{query}");
        let answer = http::get(self.address, &path).unwrap();
        let arrived_ms = now_ms();
        let page: Value = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
        let Some(records) = page["records"].as_array() else { return Vec::new() };
        let number = |text: &Value| text.as_str().unwrap().parse::<u64>().unwrap();
        let check = |record: &Value| {
            let seen = &mut self.seen[number(&record["value"]) as usize];
            assert!(!std::mem::replace(seen, true), "it came twice: {record}");
            (self.offset, self.last_arrival) = (self.offset + 1, Instant::now());
            arrived_ms.checked_sub(number(&record["headers"][0][1])).expect("it is not early")
        };
        records.iter().map(check).collect()
    }
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}
