//! `underpin topic`.

use super::stream::{self, Consume, Produce};
use super::{cell, items, pair, usage};
use clap::{ArgMatches, FromArgMatches, Parser, Subcommand};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::table::Table;
use kit::cli::{Remote, escape, units};
use serde_json::{Map, Value, json};

/// Create topics, and produce and consume their records
#[derive(Debug, Parser)]
#[command(name = "topic")]
pub struct Topic {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a topic
    Create {
        /// The topic's name
        name: String,
        /// How many partitions it has
        #[arg(long, default_value_t = 1)]
        partitions: u32,
        /// The kind of its messages
        #[arg(long = "type", value_name = "TYPE")]
        #[arg(value_parser = ["normal", "fifo", "delay", "transaction"])]
        kind: Option<String>,
        /// A configuration, such as retention.ms=3600000; may be repeated
        #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
        config: Vec<(String, String)>,
    },
    /// List the topics
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show a topic's configuration and partitions
    Show {
        /// The topic's name
        name: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Change a topic's configuration, or add partitions
    #[command(arg_required_else_help = true)]
    Set {
        /// The topic's name
        name: String,
        /// How many partitions it has from now on
        #[arg(long)]
        partitions: Option<u32>,
        /// A configuration; an empty value returns it to its default; may be repeated
        #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
        config: Vec<(String, String)>,
    },
    /// Show, set or remove the limit on a topic's stored bytes
    Quota {
        /// The topic's name
        name: String,
        /// The new limit, such as 10GiB, or `none`
        size: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    Produce(Produce),
    Consume(Consume),
    /// Delete a topic with all its records
    Delete {
        /// The topic's name
        name: String,
    },
}

pub fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    match Topic::from_arg_matches(matches).map_err(usage)?.verb {
        Verb::Create { name, partitions, kind, mut config } => {
            config.extend(kind.map(|kind| ("message.type".into(), kind)));
            let body = json!({"name": name, "partitions": partitions, "config": changes(config)});
            let topic = remote.http("POST", "/v1/topics", Some(&body))?.json()?;
            report::put(&format!("created {}", headline(&topic)))
        }
        Verb::List { json } => {
            let topics = &remote.http("GET", "/v1/topics", None)?.json()?["topics"];
            report::put(&if json { topics.to_string() } else { list_text(items(topics)) })
        }
        Verb::Show { name, json } => {
            let topic = remote.http("GET", &path(&name), None)?.json()?;
            report::put(&if json { topic.to_string() } else { show_text(&topic) })
        }
        Verb::Set { name, partitions, config } => {
            let body = json!({"partitions": partitions, "config": changes(config)});
            report::put(&headline(&remote.http("PATCH", &path(&name), Some(&body))?.json()?))
        }
        Verb::Quota { name, size, json } => {
            if let Some(size) = size {
                let wrong = format!("got {size:?}, expected a size such as 10GiB, or none");
                let parse = || units::parse_size(&size).ok_or(Failed::new(Exit::Usage, wrong));
                let bytes = (size != "none").then(parse).transpose()?;
                let body = json!({"config": {"quota.bytes": bytes.map(|it| it.to_string())}});
                remote.http("PATCH", &path(&name), Some(&body))?.json()?;
            }
            let quota = &remote.http("GET", &path(&name), None)?.json()?["quota"];
            report::put(&if json { quota.to_string() } else { quota_text(&name, quota) })
        }
        Verb::Produce(args) => stream::produce(&args, remote),
        Verb::Consume(args) => stream::consume(&args, remote),
        Verb::Delete { name } => {
            remote.http("DELETE", &path(&name), None)?.json()?;
            report::put(&format!("deleted {name}"))
        }
    }
}

pub fn path(name: &str) -> String {
    format!("/v1/topics/{}", escape(name))
}

fn changes(config: Vec<(String, String)>) -> Map<String, Value> {
    let change =
        |(key, value): (_, String)| (key, Some(value).filter(|text| !text.is_empty()).into());
    config.into_iter().map(change).collect()
}

fn headline(topic: &Value) -> String {
    let plural = if topic["partitions"] == 1 { "" } else { "s" };
    let line = format!(
        "{} with {} partition{plural} {}",
        cell(&topic["name"]),
        topic["partitions"],
        config(topic)
    );
    line.trim_end().into()
}

fn config(topic: &Value) -> String {
    let entries = topic["config"].as_object().into_iter().flatten();
    Vec::from_iter(entries.map(|(key, value)| format!("{key}={}", cell(value)))).join(" ")
}

fn quota_text(name: &str, quota: &Value) -> String {
    match ["used_bytes", "bytes"].map(|key| quota[key].as_u64().map(units::size)) {
        [Some(used), Some(limit)] => format!("{name} uses {used} of {limit}"),
        _ => format!("{name} has no quota"),
    }
}

fn list_text(topics: &[Value]) -> String {
    let mut table = Table::new(["NAME", "PARTITIONS", "TYPE", "CONFIG"]);
    for topic in topics {
        let [name, partitions, kind] = ["name", "partitions", "type"].map(|key| cell(&topic[key]));
        table.row([name, partitions, kind, config(topic)]);
    }
    table.text().trim_end().into()
}

fn show_text(topic: &Value) -> String {
    let mut table = Table::new(["PARTITION", "START", "STABLE", "END", "BYTES", "LEADER", "NODES"]);
    for log in items(&topic["logs"]) {
        table.row(
            ["partition", "start", "stable", "end", "bytes", "leader", "nodes"]
                .map(|key| cell(&log[key])),
        );
    }
    format!("{}\n\n{}", headline(topic), table.text().trim_end())
}
