//! `underpin shard`: the shards of buckets that have their own.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Failed, put};
use crate::status::size;
use crate::table::Table;
use client::{Client, Command, Value};
use indicatif::{ProgressBar, ProgressStyle};
use std::time::Duration;

/// List, locate, split, merge and move the shards of hashed and ordered buckets
///
/// The cluster splits, merges and moves shards automatically. `underpin rebalance --dry-run` shows what it
/// plans next.
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// List each shard with its nodes, size and leader
    #[command(visible_alias = "ls")]
    List(List),
    /// Show the way through the index, from Root over Meta, to the shard that has a key
    Locate(Locate),
    /// Split a shard: its keys from a given key on, or half of its hash range, move to a new shard
    Split(Split),
    /// Merge a shard into the one before it
    Merge(Merge),
    /// Move a shard's replicas to these nodes
    Move(Move),
    /// Show progress until no shard is moving, being split or merged, or planned to move
    Wait(List),
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Locate {
    /// The key, which need not exist
    key: String,
    #[command(flatten)]
    common: data_tools::kv::Common,
}

#[derive(Debug, clap::Args)]
pub struct Split {
    /// The shard's number, with or without an s
    #[arg(value_parser = number)]
    shard: u64,
    /// The first key of the new shard, in an ordered bucket
    key: Option<String>,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Merge {
    /// The shard's number, with or without an s
    #[arg(value_parser = number)]
    shard: u64,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Move {
    /// The shard's number, with or without an s
    #[arg(value_parser = number)]
    shard: u64,
    /// The nodes' numbers, with or without an n
    #[arg(required = true, value_parser = number)]
    nodes: Vec<u64>,
    #[command(flatten)]
    connect: Connect,
}

/// A shard's or a node's number, with or without its letter.
pub fn number(text: &str) -> Result<u64, String> {
    let digits = text.trim_start_matches(['s', 'n']);
    digits.parse().map_err(|_| "a number, such as 65541".to_owned())
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::List(args) => list(&mut args.connect.client(0)?),
        Verb::Locate(args) => locate(&mut args.common.client()?, &args.key),
        Verb::Split(args) => {
            let key = args.key.as_deref().unwrap_or_default();
            let words = ["UNDERPIN.SHARD", "SPLIT", &args.shard.to_string(), key];
            args.connect.client(0)?.call(&Command::repeatable(words)).map_err(Failed::call)?;
            put(&match key {
                "" => format!("s{} is splitting: half of its keys move to a new shard", args.shard),
                key => format!(
                    "s{} is splitting: its keys from {key:?} on move to a new shard",
                    args.shard
                ),
            })
        }
        Verb::Merge(args) => {
            let words = ["UNDERPIN.SHARD", "MERGE", &args.shard.to_string()];
            args.connect.client(0)?.call(&Command::repeatable(words)).map_err(Failed::call)?;
            put(&format!("s{} is merging: its keys move to the shard before it", args.shard))
        }
        Verb::Wait(args) => wait(&mut args.connect.client(0)?),
        Verb::Move(args) => {
            let mut words = vec!["UNDERPIN.SHARD".into(), "MOVE".into(), args.shard.to_string()];
            words.extend(args.nodes.iter().map(u64::to_string));
            args.connect.client(0)?.call(&Command::repeatable(words)).map_err(Failed::call)?;
            put(&format!("s{} moves; `underpin shard wait` shows how far it is", args.shard))
        }
    }
}

/// A boundary need not be a key that anybody has written, so it can be binary in any bucket.
fn readable(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) if !text.contains(char::is_control) => text.to_owned(),
        _ => key.escape_ascii().to_string(),
    }
}

fn list(client: &mut Client) -> Done {
    let answer = client.call(&Command::read(["UNDERPIN.SHARD", "LIST"])).map_err(Failed::call)?;
    let Value::Array(shards) = &answer else { return Ok(()) };
    let mut table =
        Table::new(["SHARD", "BUCKET", "FROM KEY", "NODES", "LEADER", "SIZE", "REQUESTS/S", ""]);
    for shard in shards {
        let number = |name| field(shard, name).and_then(Value::integer);
        let text = |name| field(shard, name).and_then(Value::text).unwrap_or_default().to_owned();
        let coming = number("split-from").map(|from| format!("its keys come from s{from}"));
        let leaving = number("merging-into").map(|into| format!("merging into s{into}"));
        table.row([
            format!("s{}", number("shard").unwrap_or_default()),
            text("bucket"),
            readable(field(shard, "from").and_then(Value::bytes).unwrap_or_default()),
            nodes(shard),
            leader(shard),
            match number("bytes").unwrap_or_default() {
                0 if number("leader") == Some(0) => "unknown".into(),
                bytes => size(bytes as u64),
            },
            number("requests").unwrap_or_default().to_string(),
            coming
                .or(leaving)
                .or((number("moving") == Some(1)).then(|| "moving".into()))
                .unwrap_or_default(),
        ]);
    }
    put(table.text().trim_end())?;
    if count_in(shards, state::meta::META_NAME) > 0
        && let Value::Array(buckets) =
            client.call(&Command::read(["UNDERPIN.BUCKET", "LIST"])).map_err(Failed::call)?
    {
        buckets.iter().filter_map(|it| missing_shards(shards, it)).try_for_each(|it| put(&it))?;
    }
    Ok(())
}

fn count_in(shards: &[Value], bucket: &str) -> i64 {
    let is_in = |shard: &&Value| field(shard, "bucket").and_then(Value::text) == Some(bucket);
    shards.iter().filter(is_in).count() as i64
}

/// While Root or a Meta shard has no leader, a node lists only the shards that it knows.
fn missing_shards(shards: &[Value], bucket: &Value) -> Option<String> {
    let (name, all) = (field(bucket, "name")?.text()?, field(bucket, "shards")?.integer()?);
    let known = count_in(shards, name);
    (known < all).then(|| {
        format!(
            "\nThe list has only {known} of the {all} shards of {name}. If that persists, Root or a \
             Meta shard has no leader; run `underpin recover` to see why."
        )
    })
}

fn locate(client: &mut Client, key: &str) -> Done {
    let command = Command::read(["UNDERPIN.SHARD", "LOCATE", key]);
    let Value::Array(steps) = client.call(&command).map_err(Failed::call)? else { return Ok(()) };
    let mut table = Table::new(["LEVEL", "SHARD", "NODES", "LEADER", "KEYS"]);
    for step in &steps {
        let key = |name| field(step, name).and_then(Value::bytes).map(|it| it.escape_ascii());
        let keys = match (key("from"), key("until")) {
            (Some(from), Some(until)) => format!("from \"{from}\" until \"{until}\""),
            (Some(from), None) => format!("from \"{from}\""),
            (None, _) => String::new(),
        };
        table.row([
            field(step, "level").and_then(Value::text).unwrap_or_default().to_owned(),
            format!("s{}", field(step, "shard").and_then(Value::integer).unwrap_or_default()),
            nodes(step),
            leader(step),
            keys,
        ]);
    }
    put(table.text().trim_end())
}

fn nodes(shard: &Value) -> String {
    let Some(Value::Array(nodes)) = field(shard, "nodes") else { return String::new() };
    let nodes = nodes.iter().filter_map(Value::integer).map(|node| format!("n{node}"));
    nodes.collect::<Vec<_>>().join(" ")
}

fn leader(shard: &Value) -> String {
    let leader = field(shard, "leader").and_then(Value::integer).filter(|leader| *leader > 0);
    leader.map_or_else(|| "none".into(), |leader| format!("n{leader}"))
}

fn wait(client: &mut Client) -> Done {
    let style = ProgressStyle::with_template("{bar:30} {pos} of {len} shards in place {msg}");
    let bar = ProgressBar::new(0).with_style(style.expect("a template of ours"));
    loop {
        // The node that is asked may not have heard yet of what was just ordered.
        std::thread::sleep(Duration::from_millis(200));
        let planned = plan(client)?;
        let answer =
            client.call(&Command::read(["UNDERPIN.SHARD", "LIST"])).map_err(Failed::call)?;
        let Value::Array(shards) = &answer else { return Ok(()) };
        let rests = |shard: &&Value| {
            let number = |name| field(shard, name).and_then(Value::integer);
            number("split-from").or(number("merging-into")).is_none() && number("moving") != Some(1)
        };
        let placed = shards.iter().filter(rests).count();
        if placed == shards.len() && planned.is_empty() {
            bar.finish_and_clear();
            return put("all shards are in place");
        }
        bar.set_length(shards.len() as u64);
        bar.set_position(placed as u64);
        bar.set_message(planned.first().map(|next| format!("(next: {next})")).unwrap_or_default());
    }
}

/// What the cluster would move next, line by line.
pub fn plan(client: &mut Client) -> Result<Vec<String>, Failed> {
    let answer = client.call(&Command::read(["UNDERPIN.SHARD", "PLAN"])).map_err(Failed::call)?;
    let Value::Array(lines) = &answer else { return Ok(Vec::new()) };
    Ok(lines.iter().filter_map(Value::text).map(str::to_owned).collect())
}

fn field<'a>(shard: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Array(pairs) = shard else { return None };
    let pair = pairs.as_chunks::<2>().0.iter().find(|pair| pair[0].text() == Some(name));
    pair.map(|pair| &pair[1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_that_lacks_shards_of_a_bucket_says_so() {
        let text = |text: &'static str| Value::Bulk(text.into());
        let shards =
            ["orders", "more", "orders"].map(|it| Value::Array(vec![text("bucket"), text(it)]));
        let orders = |all| {
            Value::Array(vec![text("name"), text("orders"), text("shards"), Value::Integer(all)])
        };
        assert_eq!(missing_shards(&shards, &orders(2)), None);
        assert!(
            missing_shards(&shards, &orders(3)).unwrap().contains("2 of the 3 shards of orders")
        );
    }
}
