//! Commands of the `underpin` binary.
//!
//! A service describes a command with clap. The binary adds the connection flags (`--endpoint`,
//! `--user` and the others) to it, and hands it a [`Remote`] that finds the HTTP port by itself.

pub mod report;
pub mod spelling;
pub mod table;
pub mod units;

use axum::body::Bytes;
use axum::http;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use report::{Exit, Failed};
use serde_json::Value;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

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
    fn http(&self, method: &str, target: &str, body: Option<&Value>) -> Result<Response, Failed> {
        self.session()?.json(method, target, body, Duration::ZERO)
    }

    /// HTTP connections for a command that sends many requests, or bodies that are not JSON.
    fn session(&self) -> Result<Arc<dyn Session>, Failed>;

    /// Another such session, whose failures do not make the first one leave its node.
    fn separate_session(&self) -> Result<Arc<dyn Session>, Failed> {
        self.session()
    }

    /// Whether a system bucket has been created, which tells whether its service is in use. It needs
    /// no HTTP port. A user without `+@all ~*` sees no system bucket.
    fn has_bucket(&self, bucket: &handle::db::Bucket) -> Result<bool, Failed>;

    /// An async Redis client with the user's login. Use it inside a tokio runtime.
    fn redis(&self) -> Result<resp_client::Cluster, Failed>;
}

/// Blocking HTTP requests with the user's login, from any number of threads. Connections are kept
/// open. A request is sent once; after a failure, the next one goes to another endpoint.
pub trait Session: Send + Sync {
    /// Sends a request whose URI is a path with its query. It may take `--timeout` and `extra_time`.
    /// Every status is a success here.
    fn send(
        &self,
        request: http::Request<Bytes>,
        extra_time: Duration,
    ) -> Result<http::Response<Bytes>, Failed>;

    /// Sends a request whose work may take any time, such as an SQL statement, and waits for as
    /// long as the node is alive. Returns `None`, and closes the connection, once `limit` has passed.
    fn send_and_wait(
        &self,
        request: http::Request<Bytes>,
        limit: Option<Duration>,
    ) -> Result<Option<http::Response<Bytes>>, Failed> {
        self.send(request, limit.unwrap_or(Duration::MAX)).map(Some)
    }

    /// How another program can send such requests.
    fn access(&self) -> Result<HttpAccess, Failed>;

    /// See [`Remote::http`].
    fn json(
        &self,
        method: &str,
        target: &str,
        body: Option<&Value>,
        extra_time: Duration,
    ) -> Result<Response, Failed> {
        let mut request = http::Request::builder().method(method).uri(target);
        if body.is_some() {
            request = request.header(http::header::CONTENT_TYPE, "application/json");
        }
        let request = request.body(body.map(Value::to_string).unwrap_or_default().into());
        let invalid = |error| Failed::new(Exit::Usage, format!("cannot make the request: {error}"));
        let (head, body) = self.send(request.map_err(invalid)?, extra_time)?.into_parts();
        let response = Response { status: head.status.as_u16(), body: body.into() };
        match response.status {
            401 | 403 => Err(response.json().expect_err("the status is a failure")),
            _ => Ok(response),
        }
    }
}

/// The HTTP addresses of the endpoints that answered, and the user's login.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "it holds a password")]
pub struct HttpAccess {
    /// Such as `https://db1:8443`.
    pub urls: Vec<String>,
    /// The user's name.
    pub user: Option<String>,
    /// The password.
    pub password: Option<String>,
    /// The authority that signed the nodes' certificates.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate and key.
    pub certificate: Option<(PathBuf, PathBuf)>,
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
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}
