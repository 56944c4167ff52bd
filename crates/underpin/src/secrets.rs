//! `underpin secrets`: which nodes have which keys, and what the stored secrets are sealed with.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::put;
use crate::status::{list, word};
use crate::table::Table;
use cmdline::session::Session;
use kit::cli::Session as _;
use serde_json::Value;
use std::time::Duration;

/// Show how the secrets of access keys and the passwords of replication sources are stored
///
/// They are sealed with a key from the file that `secrets.key_file` names, once every node has that
/// key. The command shows the IDs of keys, and never a key or a secret.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Runs the command.
pub fn run(args: &Args) -> Done {
    let session = Session::new(args.connect.options(0)?);
    let report = session.json("GET", "/v1/secrets", None, Duration::ZERO)?.json()?;
    put(&if args.json { report.to_string() } else { text(&report) })
}

fn text(report: &Value) -> String {
    let mut stored = Table::new(["STORED", "SECRETS"]);
    stored.row(["in clear text".into(), report["clear"].to_string()]);
    for (id, count) in report["sealed"].as_object().into_iter().flatten() {
        stored.row([format!("sealed with {id}"), count.to_string()]);
    }
    let stored = stored.text();
    let mut nodes = Table::new(["NODE", "KEYS"]);
    for node in list(&report["nodes"]) {
        let keys = match node["keys"].as_array().map(Vec::as_slice) {
            None => "(it does not answer)".to_owned(),
            Some([]) => "none".to_owned(),
            Some(ids) => Vec::from_iter(ids.iter().map(word)).join(" "),
        };
        nodes.row([format!("n{}", node["node"]), keys]);
    }
    let verdict = match report["sealing_key"].as_str() {
        Some(id) => format!("New secrets are sealed with {id}."),
        None => "Secrets are not sealed until all nodes have a key in common.".to_owned(),
    };
    format!("{}\n{stored}\n{verdict}", nodes.text())
}
