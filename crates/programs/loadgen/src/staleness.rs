//! How old the answers of each consistency level are.
//!
//! One client counts upwards in a key, and a reader on each node reads it. A read is stale if a
//! later value had been acknowledged before the read began. Its age is the time between the two.

use crate::load::micros;
use crate::workloads::{TTL_SECONDS, in_bucket};
use crate::{DATABASE, Run};
use client::{Client, Command, Level, Options};
use kit::cli::report::{Failed, say};
use serde_json::Value;
use std::thread;
use std::time::{Duration, Instant};

const LEVELS: [(&str, Level); 5] = [
    ("strong", Level::Strong),
    ("bounded 100", Level::Within(Duration::from_millis(100))),
    ("session", Level::Session),
    ("monotonic-reads", Level::MonotonicReads),
    ("eventual", Level::Eventual),
];
/// The pause between two reads or writes, which keeps the load small.
const PAUSE: Duration = Duration::from_micros(500);

/// The reads of one level.
#[derive(Debug)]
pub struct Staleness {
    pub level: &'static str,
    pub nodes: usize,
    /// In microseconds, sorted. A read that was not stale has the age 0.
    pub ages: Vec<u32>,
}

impl Staleness {
    pub fn stale_reads(&self) -> usize {
        self.ages.iter().filter(|age| **age > 0).count()
    }
}

pub fn measure(run: &Run) -> Result<Vec<Staleness>, Failed> {
    say("measuring staleness");
    let options = in_bucket(&run.target.redis, DATABASE);
    let (nodes, mut levels) = (endpoints(&options), Vec::new());
    for (name, level) in LEVELS.into_iter().take_while(|_| !run.is_interrupted()) {
        let key = format!("{}:{name}", run.name);
        let reader = |node: &String| {
            Client::new(Options { endpoints: vec![node.clone()], level, ..options.clone() })
        };
        let mut writer = Client::new(options.clone());
        let ages = ages(run, &key, &mut writer, nodes.iter().map(reader).collect());
        let deleted = writer.call(&Command::repeatable(["DEL", &key]));
        let ages = ages.and_then(|ages| deleted.map(|_| ages)).map_err(Failed::call)?;
        levels.push(Staleness { level: name, nodes: nodes.len(), ages });
    }
    Ok(levels)
}

fn ages(
    run: &Run,
    key: &str,
    writer: &mut Client,
    readers: Vec<Client>,
) -> Result<Vec<u32>, client::Error> {
    let end = Instant::now() + run.step_time();
    let goes_on = || {
        thread::sleep(PAUSE);
        Instant::now() < end && !run.is_interrupted()
    };
    let read = |mut reader: Client| {
        let mut reads = Vec::new();
        loop {
            let began = Instant::now();
            let value = reader.call(&Command::read(["GET", key]))?;
            reads.push((began, value.text().and_then(|it| it.parse().ok()).unwrap_or(0)));
            if !goes_on() {
                return Ok::<_, client::Error>(reads);
            }
        }
    };
    thread::scope(|scope| {
        let threads: Vec<_> = readers.into_iter().map(|it| scope.spawn(|| read(it))).collect();
        // Element n says when the value n was replaced.
        let mut replaced = Vec::new();
        while goes_on() {
            let value = (replaced.len() + 1).to_string();
            writer.call(&Command::write(["SET", key, &value, "EX", TTL_SECONDS]))?;
            replaced.push(Instant::now());
        }
        let mut ages = Vec::new();
        for thread in threads {
            let reads: Vec<(Instant, usize)> = thread.join().expect("a reader does not panic")?;
            ages.extend(reads.into_iter().map(|(began, value)| {
                replaced.get(value).map_or(0, |at| micros(began.saturating_duration_since(*at)))
            }));
        }
        ages.sort_unstable();
        Ok(ages)
    })
}

/// The endpoints that the user gave. If there is only one, it names the others. An advertised
/// address may belong to another server as seen from here, so no password is sent to one.
fn endpoints(options: &Options) -> Vec<String> {
    let status = |endpoint: &str| -> Option<Value> {
        let mut client =
            Client::new(Options { endpoints: vec![endpoint.into()], ..options.clone() });
        let answer = client.call(&Command::read(["UNDERPIN.STATUS", "JSON"])).ok()?;
        serde_json::from_str(answer.text()?).ok()
    };
    let discovered = || {
        let [only] = &options.endpoints[..] else { return None };
        let own = (options.password.is_none() && !only.contains("://")).then(|| status(only))??;
        let addresses =
            own["nodes"].as_array()?.iter().filter_map(|it| it["client_address"].as_str());
        let is_member = |it: &&str| status(it).is_some_and(|it| it["cluster"] == own["cluster"]);
        let members: Vec<String> = addresses.filter(is_member).map(str::to_owned).collect();
        (members.len() > 1).then_some(members)
    };
    discovered().unwrap_or_else(|| options.endpoints.clone())
}
