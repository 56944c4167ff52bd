//! `underpin upgrade`: finalizes an upgrade at once.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put};
use crate::status::{self, list, word};
use base::ClusterVersion;
use client::{Command, Error};
use serde_json::Value;

/// Finish an upgrade
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Let the cluster use the formats of the new release
    ///
    /// Afterwards no node can go back to the previous release. Every node must be up and run the
    /// new one. The cluster does this by itself when each node has run the new release for a day,
    /// unless one has the setting `[upgrade] finalize = "manual"`.
    Finalize(Connect),
}

/// Carries it out.
pub fn run(Verb::Finalize(connect): &Verb) -> Done {
    let mut client = connect.client(0)?;
    let status = status::ask(&mut client)?;
    let (runs, latest) = (word(&status["version"]), ClusterVersion::LATEST);
    // A node of the previous release finalizes the upgrade to that one, and reports success.
    let version =
        if runs.starts_with(&format!("{latest}.")) { latest } else { ClusterVersion::PREVIOUS };
    if version < latest && status["cluster_version"] == version.to_string() {
        let why = format!("n{} runs {runs}", status["node"]);
        return Err(refused(&why).help("upgrade all nodes first"));
    }
    match client.call(&Command::repeatable(["UNDERPIN.NODE", "FINALIZE"])) {
        Ok(_) => put(&format!("the cluster version is {version}")),
        Err(error @ Error::Refused { .. }) => {
            Err(obstacle(&status::ask(&mut client)?).unwrap_or_else(|| Failed::call(error)))
        }
        Err(error) => Err(Failed::call(error)),
    }
}

/// Why the cluster cannot finalize now, if its status shows that.
fn obstacle(status: &Value) -> Option<Failed> {
    if let Some(node) = list(&status["nodes"]).iter().find(|node| node["live"] == false) {
        let help = "start it with the new release, or replace it if it is lost";
        return Some(refused(&format!("n{} is down", node["node"])).help(help));
    }
    let upgrade = status["upgrade"].as_object()?;
    let help = word(&upgrade["do"]);
    (!help.contains("finalize")).then(|| refused(&word(&upgrade["what"])).help(help))
}

fn refused(why: &str) -> Failed {
    Failed::new(Exit::Conflict, format!("cannot finalize: {why}"))
}
