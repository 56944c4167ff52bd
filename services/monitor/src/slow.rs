//! `underpin slow`.

use crate::top::shown;
use clap::{ArgMatches, Args, FromArgMatches, ValueEnum};
use kit::cli::report::{self, Exit, Failed, shell_word};
use kit::cli::table::Table;
use kit::cli::{self, Remote, units};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::SystemTime;

pub const SLOW: cli::Command = cli::Command {
    grammar: || Slow::augment_args(clap::Command::new("slow")),
    connects: true,
    run,
};

/// Show the slow SQL statements and Redis commands of all nodes
///
/// The newest come first. A statement is slow if it takes longer than long_query_time, and a
/// command if it takes slowlog-log-slower-than. Statements need the privilege PROCESS, and commands
/// the right to run SLOWLOG GET.
#[derive(Args)]
struct Slow {
    /// Only this kind
    kind: Option<Kind>,
    /// How many to show; the cluster lists up to 128 of each kind
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: usize,
    /// Print JSON, with the whole texts
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Kind {
    Sql,
    Redis,
}

/// What the cluster has answered.
#[derive(Default)]
struct Found {
    requests: Vec<Value>,
    unreachable: BTreeSet<u64>,
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let slow = Slow::from_arg_matches(matches);
    let slow = slow.map_err(|error| Failed::new(Exit::Usage, error.to_string()))?;
    let (kinds, mut found) = (slow.kind.as_slice(), Found::default());
    let kinds = if kinds.is_empty() { Kind::value_variants() } else { kinds };
    let mut failures = Vec::from_iter(kinds.iter().filter_map(|it| found.add(*it, remote).err()));
    if failures.len() == kinds.len() {
        return Err(failures.swap_remove(0));
    }
    // A user may have the right to one kind only, and a standby serves no SQL.
    failures.iter().for_each(|it| report::say(&format!("warning: a list is missing: {}", it.what)));
    let Found { mut requests, unreachable } = found;
    requests.sort_by_key(|request| Reverse(request["started_ms"].as_u64()));
    requests.truncate(slow.limit);
    if slow.json {
        return report::put(&json!({"requests": requests, "unreachable": unreachable}).to_string());
    }
    unreachable.iter().for_each(|it| report::say(&format!("warning: node {it} does not answer")));
    report::put(table(&requests).trim_end())
}

impl Found {
    /// Gives both kinds the fields `kind`, `duration_ms`, `program` and `text`.
    fn add(&mut self, kind: Kind, remote: &dyn Remote) -> Result<(), Failed> {
        let (path, list, name) = match kind {
            Kind::Sql => ("/v1/sql/slow", "statements", "sql"),
            Kind::Redis => ("/v1/slow-commands", "commands", "redis"),
        };
        let answer = remote.http("GET", path, None)?.json()?;
        self.unreachable.extend(items(&answer["unreachable"]).filter_map(Value::as_u64));
        for mut request in items(&answer[list]).cloned() {
            request["kind"] = name.into();
            if let Kind::Redis = kind {
                let words = items(&request["words"]).filter_map(Value::as_str).map(shell_word);
                request["text"] = Vec::from_iter(words).join(" ").into();
                request["duration_ms"] = request["duration_us"].as_u64().map(|us| us / 1000).into();
                request["program"] =
                    request["client_name"].as_str().filter(|it| !it.is_empty()).into();
            }
            self.requests.push(request);
        }
        Ok(())
    }
}

fn table(requests: &[Value]) -> String {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let mut table = Table::new(["AGO", "TIME", "NODE", "KIND", "USER", "PROGRAM", "REQUEST"]);
    for request in requests {
        let [started_ms, duration_ms, node] =
            ["started_ms", "duration_ms", "node"].map(|it| request[it].as_u64().unwrap_or(0));
        let [kind, user, program, text] =
            ["kind", "user", "program", "text"].map(|field| shown(&request[field]));
        let ago = units::duration(now_ms.saturating_sub(started_ms));
        let time = format!("{:.3} s", duration_ms as f64 / 1e3);
        table.row([ago, time, node.to_string(), kind, user, program, text]);
    }
    table.text()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
