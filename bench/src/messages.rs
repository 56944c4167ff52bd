//! What a half message with its commit costs, beside a plain message in the same kind of cluster.

use crate::closed_loop::{self, Client, Speed};
use crate::options::Timed as Options;
use crate::plain_http::Connection;
use crate::run;
use crate::spread::Spread;
use serde_json::{Value, json};
use std::fmt::Write;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Servers};
use underpin_e2e::wait;

const PRODUCERS: [usize; 2] = [1, 48];
const BODY_BYTES: usize = 256;

/// Measures both with each number of producers, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let time = Duration::from_secs(options.seconds as u64);
    let mut page = format!(
        "# Half messages\n\nEach producer sends one message of {BODY_BYTES} bytes after another \
         over HTTP, to one partition on three nodes. It commits a half message with a second \
         request. Processor time is that of all nodes, and includes the release into the \
         partition. Cells show the median [lowest–highest] of {} rounds.\n\n\
         | producers | plain, messages/s | half, messages/s | ratio | plain, p99 ms | half, p99 ms \
         | plain, µs a message | half, µs a message | ratio |\n|{}\n",
        options.rounds,
        " --- |".repeat(9),
    );
    let mut backlog = Duration::ZERO;
    for producers in PRODUCERS {
        let rounds = closed_loop::in_turns(options.rounds, |is_plain| {
            let kind = if is_plain { "normal" } else { "transaction" };
            let (speed, waited) = measure(kind, producers, time)?;
            backlog = backlog.max(waited);
            Ok(speed)
        })?;
        let spread =
            |of: &dyn Fn(&[Speed; 2]) -> f64| Spread::of(rounds.iter().map(of)).unwrap_or_default();
        let [plain, half] = [0, 1].map(|side| spread(&|it| it[side].server_us));
        let ratio = spread(&|[plain, half]| half.server_us / plain.server_us);
        let cells = closed_loop::cells(&rounds, 1.0);
        let _ = writeln!(page, "| {producers} | {cells} | {plain:.0} | {half:.0} | {ratio} |");
    }
    let backlog_ms = backlog.as_millis();
    let _ = writeln!(page, "\nAll messages were readable at most {backlog_ms} ms after a round.\n");
    run::publish(&folder, page)
}

/// The speed with a topic of this type, and how long its last message took to become readable.
fn measure(kind: &str, producers: usize, time: Duration) -> io::Result<(Speed, Duration)> {
    let servers = Servers::start(3);
    cluster::registered(&servers);
    servers.tell(0, &["topic", "create", "bench", "--type", kind, "--partitions", "1"]);
    let (body, sent) = (&json!({"body": "x".repeat(BODY_BYTES)}).to_string(), &AtomicU64::new(0));
    let producer = |number: usize| {
        let mut connection = Connection::open(servers.http(number % 3))?;
        Ok(Box::new(move || {
            let answer: Value =
                serde_json::from_str(&connection.post("/v1/messages/bench", body)?)?;
            if let Some(id) = answer["held_id"].as_str() {
                connection.post(&format!("/v1/messages/bench/held/{id}/commit"), "")?;
            }
            sent.fetch_add(1, Relaxed);
            Ok(())
        }) as Client)
    };
    let mut clients = (0..producers).map(producer).collect::<io::Result<Vec<_>>>()?;
    let mut reader = Connection::open(servers.http(0))?;
    let mut wait_for_all = || {
        let began = Instant::now();
        wait::until("every message in the partition", wait::READY, || {
            let topic: Value = serde_json::from_str(&reader.get("/v1/topics/bench").ok()?).ok()?;
            (topic["logs"][0]["stable"] == sent.load(Relaxed)).then(|| began.elapsed())
        })
    };
    // The first message waits for elections.
    clients[0]()?;
    wait_for_all();
    let speed = closed_loop::measure(clients, time, &servers.ids())?;
    Ok((speed, wait_for_all()))
}
