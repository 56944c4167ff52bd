//! `underpin message`.

use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::table::Table;
use kit::cli::{Command, Remote, escape};
use serde_json::{Value, json};
use std::io::IsTerminal;

pub const MESSAGE: Command = Command { grammar: Message::command, connects: true, run };

/// Send and receive single messages, and repair half messages and dead letters
#[derive(Debug, Parser)]
#[command(name = "message")]
struct Message {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Send a message; for a delayed or half message, print the id that decides it
    Send {
        /// The topic, whose type says what kind of message this is
        topic: String,
        /// The message's body
        body: String,
        /// Its key; in a FIFO topic, its message group
        #[arg(long)]
        key: Option<String>,
        /// Its tag
        #[arg(long)]
        tag: Option<String>,
        /// In a delay topic, how many milliseconds it waits
        #[arg(long, value_name = "MS")]
        delay_ms: Option<u64>,
        /// In a transaction topic, the URL to ask if no decision comes
        #[arg(long, value_name = "URL")]
        check_url: Option<String>,
    },
    /// Print messages of a group, and acknowledge them; exit with 1 if there is none
    Receive {
        #[command(flatten)]
        of: Group,
        /// The most messages
        #[arg(long, default_value_t = 1)]
        count: usize,
        /// How many milliseconds to wait for each
        #[arg(long, value_name = "MS", default_value_t = 5_000)]
        #[arg(value_parser = clap::value_parser!(u64).range(..=30_000))]
        wait_ms: u64,
        /// Make dead letters of them instead
        #[arg(long)]
        reject: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// List the delayed, half and parked messages of a topic
    Held {
        /// The topic
        topic: String,
        /// Only those in this state
        #[arg(long, value_parser = STATES)]
        state: Option<String>,
        #[command(flatten)]
        listing: Listing,
    },
    /// Commit a half or parked message, or release a delayed one now
    Commit(Held),
    /// Drop a half or parked message, or recall a delayed one
    #[command(visible_alias = "drop")]
    Rollback(Held),
    /// Start the checks of a half or parked message again
    Check(Held),
    /// List the groups that receive from a topic
    Groups {
        /// The topic
        topic: String,
    },
    /// List a group's dead letters
    Dead {
        #[command(flatten)]
        of: Group,
        #[command(flatten)]
        listing: Listing,
    },
    /// Deliver dead letters to their group again
    Replay(Letters),
    /// Take dead letters off the list
    Discard(Letters),
    /// Make a group begin again with the oldest message; stop its consumers first
    Reset(Group),
}

const STATES: [&str; 3] = ["parked", "half", "delayed"];

#[derive(Debug, Args)]
struct Held {
    /// The topic
    topic: String,
    /// The id that `send` or `held` has printed
    id: String,
}

#[derive(Debug, Args)]
struct Group {
    /// The topic
    topic: String,
    /// The consumer group
    group: String,
}

#[derive(Debug, Args)]
struct Letters {
    #[command(flatten)]
    of: Group,
    /// The ids that `dead` has printed
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    ids: Vec<String>,
    /// All dead letters of the group
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Args)]
struct Listing {
    /// The most messages to list
    #[arg(long, default_value_t = 100)]
    limit: usize,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let message = Message::from_arg_matches(matches);
    match message.map_err(|error| Failed::new(Exit::Usage, error.to_string()))?.verb {
        Verb::Send { topic, body, key, tag, delay_ms, check_url } => {
            let request = json!({
                "body": body, "key": key, "tag": tag, "delay_ms": delay_ms, "check_url": check_url,
            });
            post(remote, &path(&topic), &request)?["held_id"].as_str().map_or(Ok(()), report::put)
        }
        Verb::Receive { of, count, wait_ms, reject, json } => {
            receive(remote, &of, count, wait_ms, if reject { "reject" } else { "ack" }, json)
        }
        Verb::Held { topic, state, listing } => {
            let mut found = Vec::new();
            for state in STATES.iter().filter(|it| state.as_ref().is_none_or(|only| only == *it)) {
                let target = format!("{}/held?state={state}", path(&topic));
                listing.fill(remote, &target, &mut found)?;
                found
                    .iter_mut()
                    .filter(|it| it["state"].is_null())
                    .for_each(|it| it["state"] = json!(state));
            }
            listing.print(found, ["id", "state", "checks", "key", "body"])
        }
        Verb::Commit(held) => held.request(remote, "commit"),
        Verb::Rollback(held) => held.request(remote, "rollback"),
        Verb::Check(held) => held.request(remote, "check"),
        Verb::Groups { topic } => {
            let groups = remote.http("GET", &format!("{}/groups", path(&topic)), None)?.json()?;
            report::put(&table(items(&groups), ["group", "backlog", "unacknowledged", "dead"]))
        }
        Verb::Dead { of, listing } => {
            let mut found = Vec::new();
            listing.fill(remote, &of.path("dead?"), &mut found)?;
            listing.print(found, ["id", "attempts", "key", "body"])
        }
        Verb::Replay(letters) => letters.resolve(remote, true),
        Verb::Discard(letters) => letters.resolve(remote, false),
        Verb::Reset(of) => post(remote, &of.path("reset"), &json!({})).map(drop),
    }
}

fn receive(
    remote: &dyn Remote,
    of: &Group,
    count: usize,
    wait_ms: u64,
    action: &str,
    json: bool,
) -> Result<(), Failed> {
    let (mut left, mut waited_ms) = (count, 0);
    while left > 0 {
        // A request must end before the command's own timeout.
        let step_ms = (wait_ms - waited_ms).min(1_000);
        let found = post(remote, &of.path("receive"), &json!({"count": left, "wait_ms": step_ms}))?;
        let found = items(&found);
        waited_ms = if found.is_empty() { waited_ms + step_ms } else { 0 };
        if found.is_empty() && waited_ms >= wait_ms {
            break;
        }
        for message in found {
            let line = match message["body"].as_str() {
                _ if json => message.to_string(),
                Some(body) if !std::io::stdout().is_terminal() => body.to_owned(),
                _ => cell(message, "body"),
            };
            // If nobody reads any more, the messages must not be acknowledged.
            report::list(&line)?;
        }
        let receipts: Vec<&Value> = found.iter().map(|message| &message["receipt"]).collect();
        post(remote, &of.path("settle"), &json!({"receipts": receipts, "action": action}))?;
        left = left.saturating_sub(found.len());
    }
    if left == count { Err(Failed::new(Exit::No, "there is no message")) } else { Ok(()) }
}

impl Held {
    fn request(&self, remote: &dyn Remote, verb: &str) -> Result<(), Failed> {
        let target = format!("{}/held/{}/{verb}", path(&self.topic), escape(&self.id));
        post(remote, &target, &json!({})).map(drop)
    }
}

impl Group {
    fn path(&self, rest: &str) -> String {
        format!("{}/groups/{}/{rest}", path(&self.topic), escape(&self.group))
    }
}

impl Letters {
    fn resolve(self, remote: &dyn Remote, replay: bool) -> Result<(), Failed> {
        let mut count = 0;
        let mut resolve = |ids: Value| {
            let answer =
                post(remote, &self.of.path("dead"), &json!({"ids": ids, "replay": replay}))?;
            count += answer["count"].as_u64().unwrap_or(0);
            Ok(true)
        };
        match self.all {
            true => pages(remote, &self.of.path("dead?"), &mut |page| {
                resolve(page.iter().map(|letter| letter["id"].clone()).collect())
            })?,
            false => drop(resolve(json!(self.ids))?),
        }
        if count == 0 && !self.all {
            return Err(Failed::new(Exit::No, "there is no such dead letter"));
        }
        report::put(&format!("{} {count}", if replay { "replayed" } else { "discarded" }))
    }
}

impl Listing {
    fn fill(
        &self,
        remote: &dyn Remote,
        target: &str,
        found: &mut Vec<Value>,
    ) -> Result<(), Failed> {
        pages(remote, target, &mut |page| {
            found.extend_from_slice(page);
            Ok(found.len() <= self.limit)
        })
    }

    fn print<const N: usize>(&self, mut found: Vec<Value>, keys: [&str; N]) -> Result<(), Failed> {
        if found.len() > self.limit {
            report::say("there are more messages; raise --limit to see them");
            found.truncate(self.limit);
        }
        report::put(&if self.json { Value::from(found).to_string() } else { table(&found, keys) })
    }
}

/// Passes the pages of a list to `take` until that returns false.
fn pages(
    remote: &dyn Remote,
    target: &str,
    take: &mut dyn FnMut(&[Value]) -> Result<bool, Failed>,
) -> Result<(), Failed> {
    let mut after = String::new();
    loop {
        let page = remote.http("GET", &format!("{target}&after={after}"), None)?.json()?;
        match (take(items(&page["messages"]))?, page["next"].as_str()) {
            (true, Some(next)) => after = escape(next),
            _ => return Ok(()),
        }
    }
}

fn post(remote: &dyn Remote, target: &str, body: &Value) -> Result<Value, Failed> {
    remote.http("POST", target, Some(body))?.json()
}

fn path(topic: &str) -> String {
    format!("/v1/messages/{}", escape(topic))
}

fn table<const N: usize>(rows: &[Value], keys: [&str; N]) -> String {
    let headings = keys.map(str::to_uppercase);
    let mut table = Table::new(headings.each_ref().map(String::as_str));
    rows.iter().for_each(|row| table.row(keys.map(|key| cell(row, key))));
    table.text().trim_end().to_owned()
}

/// A value for a terminal, on one line and without escape sequences.
fn cell(row: &Value, key: &str) -> String {
    match (&row[key], row["body_base64"].as_str()) {
        (Value::Null, Some(encoded)) if key == "body" => format!("base64:{encoded}"),
        (Value::Null, _) => String::new(),
        (Value::String(text), _) => text.replace(char::is_control, " "),
        (other, _) => other.to_string(),
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
