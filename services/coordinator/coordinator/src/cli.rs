//! `underpin txn`.

use crate::api::views::timestamp;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::table::Table;
use kit::cli::{Command, Remote, escape};
use serde_json::{Value, json};

/// The command's declaration.
pub const TXN: Command = Command { grammar: Txn::command, connects: true, run };

/// See and repair transactions across services
#[derive(Debug, Parser)]
#[command(name = "txn")]
struct Txn {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List transactions, newest first; unfinished ones by their next attempt
    List {
        /// Only those with this status
        #[arg(long, value_parser = [
            "stuck", "unfinished", "prepared", "submitted", "aborting", "succeed", "failed",
        ])]
        status: Option<String>,
        /// Only those of this type
        #[arg(long = "type", value_name = "TYPE")]
        #[arg(value_parser = ["saga", "tcc", "xa", "msg", "workflow"])]
        mode: Option<String>,
        /// The most transactions to list
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show a transaction's steps and history
    Show {
        /// The transaction's id
        gid: String,
        /// Print JSON, which includes the payloads
        #[arg(long)]
        json: bool,
    },
    /// Make a transaction's waiting calls now
    Retry(Target),
    /// Roll a transaction back, and compensate the steps that may have run
    Abort(Target),
    /// End a transaction without its remaining calls, after you have repaired the data yourself
    Close {
        #[command(flatten)]
        target: Target,
        /// Its final status
        #[arg(long = "as", value_name = "STATUS", value_parser = ["succeed", "failed"])]
        status: String,
    },
}

#[derive(Debug, clap::Args)]
struct Target {
    /// The transaction's id
    gid: String,
    /// A note for the transaction's history
    #[arg(long)]
    reason: Option<String>,
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let txn = Txn::from_arg_matches(matches);
    match txn.map_err(|error| Failed::new(Exit::Usage, error.to_string()))?.verb {
        Verb::List { status, mode, limit, json } => {
            let (status, mode) = (status.unwrap_or_default(), mode.unwrap_or_default());
            let found = list(remote, &format!("status={status}&type={mode}"), limit)?;
            report::put(&if json { Value::from(found).to_string() } else { list_text(&found) })
        }
        Verb::Show { gid, json } => {
            let txn = remote.http("GET", &path(&gid), None)?.json()?;
            report::put(&if json { txn.to_string() } else { show_text(&txn) })
        }
        Verb::Retry(target) => intervene(remote, &target, "retry", None),
        Verb::Abort(target) => intervene(remote, &target, "abort", None),
        Verb::Close { target, status } => intervene(remote, &target, "close", Some(&status)),
    }
}

fn list(remote: &dyn Remote, filter: &str, limit: usize) -> Result<Vec<Value>, Failed> {
    let (mut found, mut position) = (Vec::new(), String::new());
    while found.len() < limit {
        let page = (limit - found.len()).min(crate::listing::LIMIT_MAX);
        let target = format!("/v1/transactions?{filter}&limit={page}&position={position}");
        let page = remote.http("GET", &target, None)?.json()?;
        found.extend_from_slice(items(&page["transactions"]));
        position = escape(page["next_position"].as_str().unwrap_or_default());
        if position.is_empty() {
            return Ok(found);
        }
    }
    report::say("there may be more transactions; raise --limit to see them");
    Ok(found)
}

fn intervene(
    remote: &dyn Remote,
    target: &Target,
    action: &str,
    status: Option<&str>,
) -> Result<(), Failed> {
    let body = json!({"reason": target.reason, "status": status});
    let txn =
        remote.http("POST", &format!("{}/{action}", path(&target.gid)), Some(&body))?.json()?;
    report::put(&format!("{} has status {}", text(&txn["gid"]), text(&txn["status"])))
}

fn list_text(transactions: &[Value]) -> String {
    let mut table = Table::new(["GID", "TYPE", "STATUS", "CREATED", "NOTE"]);
    for txn in transactions {
        let note = if txn["last_error"].is_null() { "rollback_reason" } else { "last_error" };
        let created = time(&txn["created_ms"]);
        table.row([text(&txn["gid"]), text(&txn["type"]), status(txn), created, text(&txn[note])]);
    }
    table.text().trim_end().to_owned()
}

fn show_text(txn: &Value) -> String {
    let mut head = format!("{} {}: {}", text(&txn["type"]), text(&txn["gid"]), status(txn));
    if txn["rollback_reason"] != "" {
        head += &format!("\nreason: {}", text(&txn["rollback_reason"]));
    }
    let mut steps =
        Table::new(["BRANCH", "OP", "STATE", "CALLS", "NEXT CALL", "URL", "LAST ERROR"]);
    for step in items(&txn["steps"]) {
        let [id, op, state, calls, url, error] =
            ["branch_id", "op", "state", "attempts", "url", "last_error"].map(|k| text(&step[k]));
        steps.row([id, op, state, calls, time(&step["retry_ms"]), url, error]);
    }
    let mut history = Table::new(["TIME", "EVENT", "USER", "REASON"]);
    for event in items(&txn["history"]) {
        let [what, user, reason] = ["what", "user", "reason"].map(|key| text(&event[key]));
        history.row([time(&event["at_ms"]), what, user, reason]);
    }
    format!("{head}\n\n{}\n{}", steps.text(), history.text().trim_end())
}

fn path(gid: &str) -> String {
    format!("/v1/transactions/{}", escape(gid))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn status(txn: &Value) -> String {
    text(&txn["status"]) + if txn["stuck"] == true { " (stuck)" } else { "" }
}

fn time(ms: &Value) -> String {
    ms.as_u64().map(timestamp).unwrap_or_default()
}

/// A value for a terminal. A participant's error may hold line breaks and escape sequences.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.replace(char::is_control, " "),
        other => other.to_string(),
    }
}
