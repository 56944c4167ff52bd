//! `underpin service`: the registry of a running balancer.

use cmdline::Done;
use cmdline::connect::duration;
use hyper::Request;
use hyper::header::{AUTHORIZATION, HOST};
use kit::cli::report::{Exit, Failed, put};
use kit::cli::table::Table;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value};
use std::net::ToSocketAddrs;
use std::path::PathBuf;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(10);
/// What can't stand in a path.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':');

/// See and change the services of a balancer (`underpin balance`)
#[derive(Debug, clap::Parser)]
#[command(name = "service")]
pub enum Verb {
    /// List the servers with their health
    List(List),
    /// Add a server to a service, or renew it
    Add(Add),
    /// Remove a server; its requests in progress continue
    Remove(One),
    /// Stop sending new requests to a server
    Drain(One),
    /// Send requests to a drained server again
    Undrain(One),
}

#[derive(Debug, clap::Args)]
pub struct List {
    /// Only this service
    service: Option<String>,
    /// The output format: a table, or the balancer's complete answer as JSON
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
    #[command(flatten)]
    api: Api,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

#[derive(Debug, clap::Args)]
pub struct One {
    /// The service
    service: String,
    /// The server's id; its address, unless it was given another
    server: String,
    #[command(flatten)]
    api: Api,
}

#[derive(Debug, clap::Args)]
pub struct Add {
    /// The service
    service: String,
    /// The server's address, `host:port`
    address: String,
    /// Its id [default: its address]
    #[arg(long)]
    id: Option<String>,
    /// Its weight, relative to the other servers
    #[arg(long, default_value_t = 1)]
    weight: u32,
    /// Tags by which DNS and Consul's clients find it
    #[arg(long, value_delimiter = ',')]
    tags: Vec<String>,
    /// Its zone
    #[arg(long)]
    zone: Option<String>,
    /// Remove it unless it is added again within this time
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lease: Option<Duration>,
    #[command(flatten)]
    api: Api,
}

/// How to reach the balancer.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Connection")]
struct Api {
    /// The address of its API [default: UNDERPIN_BALANCE, or 127.0.0.1:8500]
    #[arg(long, value_name = "HOST:PORT")]
    api: Option<String>,
    /// A file that holds its token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

/// Runs it.
pub fn run(matches: &clap::ArgMatches, _: &dyn kit::cli::Remote) -> Done {
    match super::parse(matches)? {
        Verb::List(list) => list.run(),
        Verb::Add(add) => add.run(),
        Verb::Remove(one) => one.run("DELETE", ""),
        Verb::Drain(one) => one.run("PUT", "/drain"),
        Verb::Undrain(one) => one.run("DELETE", "/drain"),
    }
}

impl List {
    fn run(&self) -> Done {
        let name = self.service.as_ref().map(|name| format!("/{}", encode(name)));
        let path = format!("/v1/services{}", name.unwrap_or_default());
        let answer = self.api.ask("GET", &path, "")?;
        if self.output == Output::Json {
            return put(answer.trim_end());
        }
        let read = serde_json::from_str(&answer);
        let answer: Value = read.map_err(|error| {
            Failed::new(Exit::No, format!("the response is not from a balancer: {error}"))
        })?;
        let services = answer.as_array().cloned().unwrap_or_else(|| vec![answer]);
        let mut table =
            Table::new(["service", "server", "weight", "state", "in flight", "requests", "check"]);
        for service in &services {
            let name = service["name"].as_str().unwrap_or_default();
            for server in service["servers"].as_array().into_iter().flatten() {
                let text = |field: &str| match &server[field] {
                    Value::String(text) => text.clone(),
                    other => other.to_string(),
                };
                table.row([
                    name.to_owned(),
                    text("id"),
                    text("weight"),
                    text("state"),
                    text("in-flight"),
                    text("requests"),
                    text("check"),
                ]);
            }
        }
        put(table.text().trim_end())
    }
}

impl Add {
    fn run(&self) -> Done {
        let mut about = Map::new();
        about.insert("address".to_owned(), self.address.clone().into());
        about.insert("weight".to_owned(), self.weight.into());
        about.insert("tags".to_owned(), self.tags.clone().into());
        if let Some(zone) = &self.zone {
            about.insert("zone".to_owned(), zone.clone().into());
        }
        if let Some(lease) = self.lease {
            about.insert("lease".to_owned(), format!("{}ms", lease.as_millis()).into());
        }
        let id = self.id.as_ref().unwrap_or(&self.address);
        let path = format!("/v1/services/{}/servers/{}", encode(&self.service), encode(id));
        self.api.ask("PUT", &path, &Value::Object(about).to_string()).map(drop)
    }
}

impl One {
    fn run(&self, method: &str, rest: &str) -> Done {
        let (service, server) = (encode(&self.service), encode(&self.server));
        let path = format!("/v1/services/{service}/servers/{server}{rest}");
        self.api.ask(method, &path, "").map(drop)
    }
}

impl Api {
    fn ask(&self, method: &str, path: &str, body: &str) -> Result<String, Failed> {
        let variable = || std::env::var("UNDERPIN_BALANCE").ok().filter(|value| !value.is_empty());
        let address = self.api.clone().or_else(variable);
        let address = address.unwrap_or_else(|| "127.0.0.1:8500".to_owned());
        let token = self.token_file.as_ref().map(|path| {
            let read = std::fs::read_to_string(path);
            read.map_err(|error| Failed::file("read", path, &error))
        });
        let mut request = Request::builder().method(method).uri(format!("http://{address}{path}"));
        if let Some(token) = token.transpose()? {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        // Without a token, the API refuses a host's name.
        if let Some(found) = address.to_socket_addrs().ok().and_then(|mut all| all.next()) {
            request = request.header(HOST, found.to_string());
        }
        let answer = cmdline::http::ask(request, body, PATIENCE).map_err(|error| {
            Failed::new(Exit::Unavailable, "cannot reach the balancer")
                .line("tried", format!("{address}   {error}"))
                .help("its configuration needs a line like api = \"127.0.0.1:8500\"")
        })?;
        let text = String::from_utf8_lossy(answer.body()).into_owned();
        let exit = match answer.status().as_u16() {
            200..=299 => return Ok(text),
            404 => Exit::No,
            401 | 403 => Exit::Denied,
            400..=499 => Exit::Usage,
            _ => Exit::Unavailable,
        };
        Err(Failed::new(exit, text.trim_end().to_owned()))
    }
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}
