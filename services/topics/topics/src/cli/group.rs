//! `underpin group`.

use super::{cell, items, usage};
use clap::{ArgGroup, ArgMatches, FromArgMatches, Parser, Subcommand};
use kit::cli::report::{self, Failed};
use kit::cli::table::Table;
use kit::cli::{Remote, escape};
use serde_json::{Value, json};

/// See consumer groups and their lag, and reset their offsets
#[derive(Debug, Parser)]
#[command(name = "group")]
pub struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List the groups with their lag
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show a group's offset and lag in each partition
    Show {
        /// The group's name
        name: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Set where a group continues in a topic; its consumers must be stopped
    #[command(group = ArgGroup::new("target").required(true))]
    Reset {
        /// The group's name
        name: String,
        /// The topic's name
        topic: String,
        /// Only this partition
        #[arg(long)]
        partition: Option<u32>,
        /// earliest, latest or an offset
        #[arg(long, value_name = "WHERE", group = "target", value_parser = target)]
        to: Option<Value>,
        /// The first record from this time on, in milliseconds since the Unix epoch
        #[arg(long, value_name = "MS", group = "target")]
        to_time: Option<i64>,
    },
    /// Delete a group and its offsets; its consumers must be stopped
    Delete {
        /// The group's name
        name: String,
    },
}

pub fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let path = |name: &str| format!("/v1/consumer-groups/{}", escape(name));
    match Group::from_arg_matches(matches).map_err(usage)?.verb {
        Verb::List { json } => {
            let groups = &remote.http("GET", "/v1/consumer-groups", None)?.json()?["groups"];
            report::put(&if json { groups.to_string() } else { list_text(items(groups)) })
        }
        Verb::Show { name, json } => {
            let group = remote.http("GET", &path(&name), None)?.json()?;
            report::put(&if json { group.to_string() } else { show_text(&group) })
        }
        Verb::Reset { name, topic, partition, to, to_time } => {
            let to = to.unwrap_or_else(|| json!({"time_ms": to_time}));
            let body = json!({"topic": topic, "partition": partition, "to": to});
            let is_new = remote.http("GET", &path(&name), None)?.status == 404;
            let group = remote.http("POST", &format!("{}/offsets", path(&name)), Some(&body))?;
            let group = group.json()?;
            if is_new {
                report::say(&format!("there was no group {name:?}, so it has been created"));
            }
            report::put(&show_text(&group))
        }
        Verb::Delete { name } => {
            let group = remote.http("DELETE", &path(&name), None)?.json()?;
            report::put(&format!("deleted {}", cell(&group["name"])))
        }
    }
}

fn target(text: &str) -> Result<Value, &'static str> {
    match (text, text.parse::<u64>()) {
        ("earliest" | "latest", _) => Ok(text.into()),
        (_, Ok(offset)) => Ok(json!({"offset": offset})),
        (_, Err(_)) => Err("expected earliest, latest or an offset"),
    }
}

fn list_text(groups: &[Value]) -> String {
    let mut table = Table::new(["NAME", "STATE", "MEMBERS", "LAG", "TOPICS"]);
    for group in groups {
        table.row(["name", "state", "members", "lag", "topics"].map(|key| cell(&group[key])));
    }
    table.text().trim_end().into()
}

fn show_text(group: &Value) -> String {
    let mut table = Table::new(["TOPIC", "PARTITION", "OFFSET", "END", "LAG"]);
    for offset in items(&group["offsets"]) {
        table.row(["topic", "partition", "offset", "end", "lag"].map(|key| cell(&offset[key])));
    }
    let [name, state, members, lag] =
        ["name", "state", "members", "lag"].map(|key| cell(&group[key]));
    format!("{name}: {state}, members {members}, lag {lag}\n\n{}", table.text().trim_end())
}
