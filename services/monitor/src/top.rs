//! `underpin top`.

use clap::{ArgMatches, Args, FromArgMatches};
use kit::cli::report::{Exit, Failed};
use kit::cli::table::Table;
use kit::cli::{self, Remote, units};
use serde_json::Value;
use std::io::Write;

/// How many characters of a request the table shows.
const TEXT_CHARS_MAX: usize = 80;

pub const TOP: cli::Command =
    cli::Command { grammar: || Top::augment_args(clap::Command::new("top")), connects: true, run };

/// Show the running requests of all nodes, or end one
///
/// The list has SQL statements and the requests of the other protocols' clients. Those that have
/// computed longest come first. Without the permissions monitor:top and monitor:kill, you see and
/// end only your own.
#[derive(Args)]
struct Top {
    /// End the request with this id
    #[arg(long, value_name = "ID")]
    kill: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let top = Top::from_arg_matches(matches);
    let top = top.map_err(|error| Failed::new(Exit::Usage, error.to_string()))?;
    let answer = match &top.kill {
        Some(id) => remote.http("DELETE", &format!("/v1/requests/{}", cli::escape(id)), None),
        None => remote.http("GET", "/v1/requests", None),
    };
    let answer = answer?.json()?;
    let text = match (top.json, top.kill) {
        (true, _) => format!("{answer}\n"),
        (false, Some(id)) => format!("Told {id} to end: {}\n", shown(&answer["text"])),
        (false, None) => table(&answer),
    };
    let written = std::io::stdout().write_all(text.as_bytes());
    written.map_err(|error| Failed::new(Exit::No, format!("cannot write the output: {error}")))
}

fn table(answer: &Value) -> String {
    let mut table =
        Table::new(["ID", "LISTENER", "USER", "CLIENT", "TIME", "BUSY", "MEMORY", "REQUEST"]);
    let seconds = |ms: &Value| format!("{:.2} s", ms.as_f64().unwrap_or(0.0) / 1e3);
    for request in answer["requests"].as_array().into_iter().flatten() {
        let [id, listener, user, client, text] =
            ["id", "listener", "user", "client", "text"].map(|field| shown(&request[field]));
        let (age, busy) = (seconds(&request["age_ms"]), seconds(&request["busy_ms"]));
        let memory = units::size(request["memory_bytes"].as_u64().unwrap_or(0));
        table.row([id, listener, user, client, age, busy, memory, text]);
    }
    let missing = answer["unreachable"].as_array().into_iter().flatten();
    missing.fold(table.text(), |text, node| format!("{text}Node {node} does not answer.\n"))
}

/// Clients choose these texts, so they must not control the terminal.
pub fn shown(text: &Value) -> String {
    let characters = text.as_str().unwrap_or("-").chars().take(TEXT_CHARS_MAX);
    characters.map(|character| if character.is_control() { ' ' } else { character }).collect()
}
