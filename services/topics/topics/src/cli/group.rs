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
    /// Show a group's offset and lag in each partition, and which client has it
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
            let mut group = remote.http("GET", &path(&name), None)?.json()?;
            if group["members"] != 0 {
                match remote.http("GET", &format!("{}/members", path(&name)), None)?.json() {
                    Ok(answer) => add_clients(&mut group, items(&answer["members"])),
                    Err(failed) => {
                        report::say(&format!("the clients are unknown: {}", failed.what))
                    }
                }
            }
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

/// Adds to each partition of a group the member that has it.
fn add_clients(group: &mut Value, members: &[Value]) {
    for offset in group["offsets"].as_array_mut().into_iter().flatten() {
        let topic = offset["topic"].as_str().unwrap_or_default();
        let has_it = |it: &&Value| items(&it["partitions"][topic]).contains(&offset["partition"]);
        if let Some(member) = members.iter().find(has_it) {
            for (field, from) in [("client_id", "client_id"), ("host", "host"), ("member", "id")] {
                offset[field] = member[from].clone();
            }
        }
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
    let mut table =
        Table::new(["TOPIC", "PARTITION", "OFFSET", "END", "LAG", "CLIENT", "HOST", "MEMBER"]);
    let keys = ["topic", "partition", "offset", "end", "lag", "client_id", "host", "member"];
    for offset in items(&group["offsets"]) {
        table.row(keys.map(|key| cell(&offset[key])));
    }
    let [name, state, members, lag] =
        ["name", "state", "members", "lag"].map(|key| cell(&group[key]));
    format!("{name}: {state}, members {members}, lag {lag}\n\n{}", table.text().trim_end())
}
