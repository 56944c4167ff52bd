//! Commands of the `underpin` binary.
//!
//! A service describes a command with clap. The binary adds the connection flags (`--endpoint`,
//! `--user` and the others) to it, and hands it a [`Remote`] that finds the HTTP port by itself.

pub mod report;
pub mod table;

use report::{Exit, Failed};
use serde_json::Value;

/// A noun of the command line, such as `underpin schema`.
#[derive(Clone, Copy, Debug)]
pub struct Command {
    /// Its grammar, with its name and its verbs.
    pub grammar: fn() -> clap::Command,
    /// Whether it talks to a cluster, and so takes the connection flags.
    pub connects: bool,
    /// Runs it. `Args::from_arg_matches` turns the matches back into the service's own types.
    pub run: fn(&clap::ArgMatches, &dyn Remote) -> Result<(), Failed>,
}

/// The cluster that the connection flags name. Nothing is contacted before the first request.
pub trait Remote {
    /// Sends an HTTP request with the user's login, and a JSON body if one is given. `target` is a
    /// path with its query. A status of 401 or 403 is returned as a failure.
    fn http(&self, method: &str, target: &str, body: Option<&Value>) -> Result<Response, Failed>;

    /// An async Redis client with the user's login. Use it inside a tokio runtime.
    fn redis(&self) -> Result<handle::Cluster, Failed>;
}

/// The answer to an HTTP request.
#[derive(Clone, Debug)]
pub struct Response {
    /// Its status code.
    pub status: u16,
    /// Its body.
    pub body: Vec<u8>,
}

impl Response {
    /// The body as JSON if the request succeeded. Otherwise a failure with the server's message and
    /// the exit code that fits the status.
    pub fn json(&self) -> Result<Value, Failed> {
        let json = serde_json::from_slice::<Value>(&self.body);
        let exit = match self.status {
            200..300 => {
                let wrong = |error| format!("the server's answer is not JSON: {error}");
                return json.map_err(|error| Failed::new(Exit::No, wrong(error)));
            }
            401 | 403 => Exit::Denied,
            404 => Exit::No,
            409 => Exit::Conflict,
            400..500 => Exit::Usage,
            503 => Exit::Unavailable,
            _ => Exit::Unknown,
        };
        let message = json.ok().and_then(|json| Some(json.get("message")?.as_str()?.to_owned()));
        let text = || String::from_utf8_lossy(&self.body).trim().to_owned();
        Err(Failed::new(exit, message.unwrap_or_else(text)))
    }
}

/// Percent-encodes a text for one segment of a path or one value of a query.
pub fn escape(text: &str) -> String {
    let one = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_~".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(one).collect()
}
