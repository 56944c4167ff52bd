//! `underpin status`: how the cluster is, as one of its nodes sees it.

mod availability;
mod details;
mod summary;

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put};
use client::{Client, Command, Options};
use cmdline::session::Session;
use kit::cli::Session as _;
pub use kit::cli::units::duration;
use serde_json::Value;
use std::time::{Duration, Instant};

/// Say whether all is well, and show the services, the space and the age of the last backup
///
/// It shows the cluster as one of its nodes sees it. It exits with 3 if a shard has no quorum and
/// therefore serves no requests.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The output format: a table, or the node's complete answer as JSON
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
    /// Also show the nodes' incarnations and clocks, the shards with their terms and log indexes,
    /// the outages and the roles
    #[arg(long)]
    details: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

/// How long a shard may be without a leader before that is told: longer than an election.
const ELECTION_MAX: Duration = Duration::from_secs(2);

/// The status must not wait long for an HTTP port that cannot be reached.
const HTTP_TIMEOUT: Duration = Duration::from_secs(2);

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    // This finds a node, and keeps an election out of the problems.
    after_elections(&mut client)?;
    let ask = asker(args.connect.options(0)?, client.endpoint());
    let brief = ask(&format!("/v1/status?brief&after={}", u64::MAX));
    let more = |path: &str| brief.as_ref().and_then(|_| ask(path));
    let for_table = |path: &str| (args.output == Output::Table).then(|| more(path))?;
    let availability = more("/v1/availability");
    let overview = for_table(&format!("/v1/overview?after={}", u64::MAX)).unwrap_or_default();
    let backups = for_table("/v1/backups");
    // Those answers wait for nodes that have just failed, so the verdict needs a newer status.
    let mut status = after_elections(&mut client)?;
    if let Some(mut brief) = brief {
        status["problems"] = brief["problems"].take();
    }
    if let Some(report) = availability {
        status["availability"] = report;
    }
    match args.output {
        Output::Json => put(&status.to_string())?,
        Output::Table => {
            let mut text = summary::text(&status, &overview, backups.as_ref());
            if args.details {
                text += &format!("\n{}", details::text(&status));
            }
            put(text.trim_end())?;
        }
    }
    match quorum(&status) {
        Some(missing) => Err(Failed::new(Exit::Unavailable, missing)
            .help("start the nodes that are down; what was acknowledged is on their disks")),
        None => Ok(()),
    }
}

/// A node's status, once its shards have leaders or have had the time to elect them.
fn after_elections(client: &mut Client) -> Result<Value, Failed> {
    let started = Instant::now();
    loop {
        let status = ask(client)?;
        // Without a majority of the nodes there is nothing to wait for.
        if leaderless(&status).is_empty() || !majority(&status) || started.elapsed() > ELECTION_MAX
        {
            return Ok(status);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// A node's whole answer.
pub fn ask(client: &mut Client) -> Result<Value, Failed> {
    let answer = client.call(&Command::read(["UNDERPIN.STATUS", "JSON"])).map_err(Failed::call)?;
    let odd = || Failed::new(Exit::Usage, format!("{} is not an Underpin node", client.endpoint()));
    answer.text().and_then(|text| serde_json::from_str(text).ok()).ok_or_else(odd)
}

/// Gets JSON from a node's HTTP port, unless that is out of reach or refuses.
fn asker(options: Options, endpoint: &str) -> impl Fn(&str) -> Option<Value> + use<> {
    let options = Options { endpoints: vec![endpoint.into()], timeout: HTTP_TIMEOUT, ..options };
    let session = Session::new(options);
    move |path| session.json("GET", path, None, Duration::ZERO).ok()?.json().ok()
}

/// The kinds of shards without a leader.
fn leaderless(status: &Value) -> Vec<&str> {
    let led = |shard: &&Value| shard["leader"].as_u64().is_some();
    let shards = list(&status["shards"]).iter().filter(|shard| !led(shard));
    shards.filter_map(|shard| shard["kind"].as_str()).collect()
}

fn live(status: &Value) -> usize {
    list(&status["nodes"]).iter().filter(|node| node["live"] == true).count()
}

fn majority(status: &Value) -> bool {
    2 * live(status) > list(&status["nodes"]).len()
}

/// What there is to say if there is no quorum.
fn quorum(status: &Value) -> Option<String> {
    let leaderless = leaderless(status);
    if leaderless.is_empty() {
        return None;
    }
    let (live, all) = (live(status), list(&status["nodes"]).len());
    let shards = match leaderless.len() == list(&status["shards"]).len() {
        true => String::new(),
        false => format!(" for {}", leaderless.join(" and ")),
    };
    Some(format!("no quorum{shards}: n{} sees {live} of {all} nodes", status["node"]))
}

/// The items of a list.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// A text, or a dash.
pub fn word(value: &Value) -> String {
    match value.as_str() {
        Some("") | None => "-".to_owned(),
        Some(text) => text.to_owned(),
    }
}

/// Bytes in the largest unit that they fill.
pub fn size(bytes: u64) -> String {
    match bytes {
        0..1_024 => format!("{bytes} bytes"),
        1_024..1_048_576 => format!("{} KiB", bytes >> 10),
        1_048_576..10_737_418_240 => format!("{} MiB", bytes >> 20),
        _ => format!("{} GiB", bytes >> 30),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn without_leaders_there_is_no_quorum_and_it_says_whom_it_sees() {
        let status = |leaders: [Option<u64>; 2], live: bool| {
            json!({
                "node": 1,
                "nodes": [{ "live": true }, { "live": live }, { "live": false }],
                "shards": [
                    { "kind": "meta", "leader": leaders[0] },
                    { "kind": "kv", "leader": leaders[1] },
                ],
            })
        };
        assert_eq!(quorum(&status([Some(1), Some(2)], true)), None);
        let none = quorum(&status([None, None], false));
        assert_eq!(none.unwrap(), "no quorum: n1 sees 1 of 3 nodes");
        let some = quorum(&status([Some(1), None], true));
        assert_eq!(some.unwrap(), "no quorum for kv: n1 sees 2 of 3 nodes");
    }

    #[test]
    fn memory_is_never_nothing() {
        let sizes = [512, 300 << 10, 48 << 20, 20 << 30].map(size);
        assert_eq!(sizes, ["512 bytes", "300 KiB", "48 MiB", "20 GiB"]);
    }
}
