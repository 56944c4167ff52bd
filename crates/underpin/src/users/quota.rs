//! `underpin user quota`: a user's limits on connections, requests, bytes and statements.

use super::line;
use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Failed, put};
use client::Command;
use kit::cli::units::{parse_duration, parse_size};

/// Show or change how much a user may use on each node, over all protocols together
///
/// 0 removes a limit. The limits that you do not name stay as they are.
#[derive(Debug, clap::Args)]
pub struct Quota {
    /// Its name
    name: String,
    /// Connections at a time
    #[arg(long, value_name = "COUNT")]
    connections: Option<u64>,
    /// Requests a second
    #[arg(long, value_name = "COUNT")]
    requests: Option<u64>,
    /// Bytes a second, received and sent, such as 10MiB
    #[arg(long, value_name = "SIZE", value_parser = size)]
    bytes: Option<u64>,
    /// How long one SQL statement may run, such as 30s
    #[arg(long, value_name = "TIME", value_parser = milliseconds)]
    statement_time: Option<u64>,
    #[command(flatten)]
    connect: Connect,
}

/// Runs the command.
pub fn run(args: &Quota) -> Done {
    let mut client = args.connect.client(0)?;
    let before = line(&mut client, &args.name)?;
    let limits = [
        ("maxconnections:", "connections", args.connections),
        ("maxrequests:", "requests a second", args.requests),
        ("maxbytes:", "bytes a second", args.bytes),
        ("maxstatementms:", "milliseconds a statement", args.statement_time),
    ];
    let rules = limits.iter().filter_map(|(rule, _, new)| Some(format!("{rule}{}", (*new)?)));
    let words: Vec<String> =
        ["ACL", "SETUSER", &args.name].map(str::to_owned).into_iter().chain(rules).collect();
    if words.len() > 3 {
        client.call(&Command::repeatable(words)).map_err(Failed::call)?;
    }
    limits.iter().try_for_each(|(rule, what, new)| {
        let old = || before.split(' ').skip(1).find_map(|it| it.strip_prefix(rule)?.parse().ok());
        match new.or_else(old) {
            None | Some(0) => put(&format!("{what}: no limit")),
            Some(value) => put(&format!("{what}: {value}")),
        }
    })
}

fn size(text: &str) -> Result<u64, &'static str> {
    parse_size(text).ok_or("expected a size such as 65536 or 10MiB")
}

/// Reads a time, or 0.
pub fn milliseconds(text: &str) -> Result<u64, String> {
    if text == "0" { Ok(0) } else { parse_duration(text).map(|time| time.as_millis() as u64) }
}
