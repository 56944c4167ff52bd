//! `underpin health`: one line and an exit code, for whatever looks after containers and services.

use crate::cli::Done;
use crate::config::{Address, Loaded, Sources};
use crate::connect::{Connect, listener_port};
use crate::report::{Exit, Failed, put, say};
use axum::http::{Request, StatusCode};
use client::Client;
use std::path::PathBuf;

/// Say in one line whether a node is ready; the exit code is 0 if it is
///
/// It asks the node's HTTP address, which needs no password. For a container:
/// `HEALTHCHECK CMD ["underpin", "health"]`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The node's address for HTTP [default: that of --config or --endpoint,
    /// UNDERPIN_LISTEN__HTTP, that of UNDERPIN_ENDPOINT, or 127.0.0.1:7480]
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "endpoint")]
    http: Option<String>,
    /// The node's configuration file, to take the address from
    #[arg(long, value_name = "FILE", conflicts_with_all = ["http", "endpoint"])]
    config: Option<PathBuf>,
    /// Ask only whether the node is alive: if it is not, restart it
    #[arg(long)]
    live: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let address = address(args)?;
    let (path, good) = if args.live { ("/livez", "alive") } else { ("/readyz", "ready") };
    let request = Request::get(format!("http://{address}{path}"));
    let answer = cmdline::http::ask(request, "", args.connect.timeout()).map_err(|why| {
        Failed::new(Exit::Unavailable, format!("{address} does not answer: {why}"))
    })?;
    match check_answer(answer.status(), &String::from_utf8_lossy(answer.body())) {
        Ok(()) => put(good),
        Err(why) => Err(Failed::new(Exit::Unavailable, format!("not {good}: {why}"))),
    }
}

fn address(args: &Args) -> Result<Address, Failed> {
    let wrong = |why| Failed::new(Exit::Usage, why);
    let variable = std::env::var("UNDERPIN_LISTEN__HTTP").ok();
    let mut address = match (&args.http, &args.config) {
        (Some(text), _) => Address::parse(text).map_err(wrong)?,
        (None, Some(file)) => {
            let loaded = Loaded::read(&Sources::of_process(file, &[]));
            loaded.map_err(|problems| Failed::config(&problems))?.address("listen.http")
        }
        (None, None) if args.connect.has_endpoint_flag() => of_endpoint(&args.connect)?,
        (None, None) if variable.is_none() && !args.connect.named_endpoints().is_empty() => {
            of_endpoint(&args.connect)?
        }
        (None, None) => {
            Address::parse(variable.as_deref().unwrap_or("127.0.0.1:7480")).map_err(wrong)?
        }
    };
    if address.is_unspecified() {
        address.host = if address.host.contains(':') { "::1" } else { "127.0.0.1" }.to_owned();
    }
    Ok(address)
}

/// Asks the first endpoint that answers for its HTTP port.
fn of_endpoint(connect: &Connect) -> Result<Address, Failed> {
    let mut client = Client::new(connect.options(0)?);
    let port = match listener_port(&mut client, "http") {
        // A container's health check has the variable, but often no password.
        Err(Failed { exit: Exit::Denied, .. }) if !connect.has_endpoint_flag() => None,
        port => port?,
    };
    let endpoint = client.endpoint().trim_start_matches("rediss://");
    let address = Address::parse(endpoint).map_err(|why| Failed::new(Exit::Usage, why))?;
    if port.is_none() {
        say(&format!("{address} did not tell its HTTP port; trying 7480 (--http names another)"));
    }
    Ok(Address { port: port.unwrap_or(7480), ..address })
}

/// What an answer says; why not, if the node is not well.
fn check_answer(status: StatusCode, body: &str) -> Result<(), String> {
    if status == StatusCode::OK {
        return Ok(());
    }
    let mut reasons = body.lines().filter_map(|line| line.strip_prefix("[-] "));
    match (reasons.next(), reasons.count()) {
        (Some(first), 0) => Err(first.to_owned()),
        (Some(first), more) => Err(format!("{first} (and {more} more)")),
        (None, _) => Err(format!("it answered `{status}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_reason_is_told() {
        assert_eq!(check_answer(StatusCode::OK, "ok\n"), Ok(()));
        let bad = "[+] n1 answers\n[-] n1 shard s1 (meta): no \
                   leader is known\n[-] n1 shard s2 (kv): no leader is known\nreadyz failed\n";
        let why = "n1 shard s1 (meta): no leader is known (and 1 more)";
        assert_eq!(check_answer(StatusCode::SERVICE_UNAVAILABLE, bad), Err(why.to_owned()));
        assert_eq!(
            check_answer(StatusCode::NOT_FOUND, ""),
            Err("it answered `404 Not Found`".into())
        );
    }
}
