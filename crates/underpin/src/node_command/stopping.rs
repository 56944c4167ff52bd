//! `underpin node safe-to-stop`, and the same check before a node is removed or replaced.
//!
//! The shards are checked over the Redis port. What services keep on a node's disks, such as the
//! bytes of files, is checked over HTTP.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use client::{Client, Command, Options};
use cmdline::remote::Remote;
use kit::cli::Remote as _;
use serde_json::Value;
use std::time::{Duration, Instant};

/// How long a command that would do harm waits for replicas that are about to catch up.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(500);
/// How much longer than other requests the services may take, since they look at every file.
const SERVICES_MAX: Duration = Duration::from_secs(120);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The node: 4 or n4
    #[arg(value_parser = super::members::number)]
    node: u64,
    /// Wait this many seconds for the answer to become yes
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    wait: u32,
    #[command(flatten)]
    connect: Connect,
}

/// What is about to happen to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Its replicas and files move to other nodes.
    Drain,
    /// It leaves after it was drained.
    Remove,
    /// Its data directory is given up.
    Replace,
}

/// Succeeds if the node can be stopped.
pub fn run(args: &Args) -> Done {
    let (options, node) = (args.connect.options(0)?, args.node);
    let risks = wait_until_none(Duration::from_secs(args.wait.into()), || {
        let risks = risks_of_shards(&options, node, false)?;
        if risks.is_empty() { risks_of_services(&options, node) } else { Ok(risks) }
    })?;
    match risks.is_empty() {
        true => put(&format!("n{node} is safe to stop")),
        false => Err(refusal(Exit::No, format!("n{node} is not safe to stop"), risks).help(format!(
            "start the nodes that are down and let them catch up, or run `underpin node drain {node}`"
        ))),
    }
}

/// Fails if a step would cost a quorum or the last copy of anything, or if the check itself fails.
/// If the HTTP port is out of reach, it only warns.
pub fn check(options: &Options, node: u64, step: Step) -> Done {
    let risks = wait_until_none(PATIENCE, || {
        let risks = risks_of_shards(options, node, step != Step::Replace)?;
        if !risks.is_empty() || step == Step::Drain {
            return Ok(risks);
        }
        if let Err(failed) = reach_http(options) {
            say(&format!("warning: the files on n{node} were not checked: {}", failed.what));
            return Ok(Vec::new());
        }
        risks_of_services(options, node).map_err(|failed| {
            Failed::new(failed.exit, format!("the files on n{node} could not be checked"))
                .line("cause", failed.what)
                .help("try again when `underpin status` shows no problem; --force skips the check")
        })
    })?;
    if risks.is_empty() {
        return Ok(());
    }
    let verb = if step == Step::Replace { "replace" } else { "remove" };
    Err(refusal(Exit::Conflict, format!("it is not safe to {verb} n{node}"), risks).help(
        "start the nodes that are down, and wait until all are ready; --force accepts the loss",
    ))
}

fn wait_until_none(
    patience: Duration,
    risks: impl Fn() -> Result<Vec<String>, Failed>,
) -> Result<Vec<String>, Failed> {
    let began = Instant::now();
    loop {
        let (found, is_late) = (risks(), began.elapsed() >= patience);
        match &found {
            Ok(risks) if !risks.is_empty() && !is_late => {}
            Err(failed) if failed.exit == Exit::Unavailable && !is_late => {}
            _ => return found,
        }
        std::thread::sleep(PAUSE);
    }
}

fn risks_of_shards(options: &Options, node: u64, drains: bool) -> Result<Vec<String>, Failed> {
    let command = Command::read(["UNDERPIN.NODE", "RISKS", &node.to_string()]);
    let listed = Client::new(options.clone()).call(&command).map_err(Failed::call)?;
    let reason = |risk: &client::Value| {
        let passes = drains && risk.get("drainable")?.integer() == Some(1);
        (!passes).then_some(risk.get("reason")?.text()?.to_owned())
    };
    Ok(listed.items().unwrap_or_default().iter().filter_map(reason).collect())
}

fn reach_http(options: &Options) -> Done {
    let session = Remote::with_options(options.clone()).session()?;
    session.json("GET", "/livez", None, Duration::ZERO).map(drop)
}

fn risks_of_services(options: &Options, node: u64) -> Result<Vec<String>, Failed> {
    let session = Remote::with_options(options.clone()).session()?;
    let path = format!("/v1/nodes/{node}/safe-to-stop");
    let mut response = session.json("GET", &path, None, SERVICES_MAX)?;
    if response.status == 409 {
        response.status = 200; // It is an answer, with the same body.
    }
    let answer = response.json()?;
    let counts = |risk: &&Value| risk["drainable"] != true;
    let risks = answer["risks"].as_array().into_iter().flatten().filter(counts);
    Ok(risks.filter_map(|risk| Some(risk["reason"].as_str()?.to_owned())).collect())
}

fn refusal(exit: Exit, what: String, risks: Vec<String>) -> Failed {
    risks.into_iter().fold(Failed::new(exit, what), |failed, risk| failed.line("risk", risk))
}
