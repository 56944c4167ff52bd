//! Where messages go: an HTTP endpoint, or a stream in Redis or Underpin.

use crate::table::Message;
use client::{Client, Command, ErrorCode};
use kit::cli::escape;
use participant::http::{self, Agent};
use percent_encoding::percent_decode_str;
use std::time::Duration;
use url::Url;

/// Stands for the message's topic in a URL or in the name of a stream.
const TOPIC: &str = "{topic}";

/// A destination, with one worker's connection to it.
pub enum Destination {
    Http { agent: Agent, url: String, authorization: Option<String> },
    Stream { client: Box<Client>, name: String },
}

/// Why a message was not delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The destination takes no messages now. This never sets a message aside.
    Unavailable(String),
    /// The destination failed on this message. Enough of these set it aside.
    Failed(String),
    /// The destination will never take this message.
    Refused(String),
}

/// What the command line says about the destination.
#[derive(Clone, Debug)]
pub struct Options {
    pub url: String,
    pub stream: String,
    pub authorization: Option<String>,
    pub timeout: Duration,
}

impl Destination {
    /// Checks the options, and makes one destination for each worker. Nothing is contacted yet.
    pub fn for_workers(options: &Options, count: usize) -> Result<Vec<Destination>, String> {
        let Options { url, stream, authorization, timeout } = options;
        if url.starts_with("http://") || url.starts_with("https://") {
            let origin = |topic| {
                let parsed = Url::parse(&url.replace(TOPIC, topic));
                parsed.map(|url| url.origin()).map_err(|error| format!("the URL is wrong: {error}"))
            };
            if origin("a")? != origin("b")? {
                return Err(format!("{TOPIC} may stand only in the path or the query"));
            }
            let agent = http::agent(*timeout);
            let one = |_| Destination::Http {
                agent: agent.clone(),
                url: url.clone(),
                authorization: authorization.clone(),
            };
            return Ok((0..count).map(one).collect());
        }
        let redis = client::Options { timeout: *timeout, ..redis_options(url)? };
        let one = |_| Destination::Stream {
            client: Box::new(Client::new(redis.clone())),
            name: stream.clone(),
        };
        Ok((0..count).map(one).collect())
    }

    /// Delivers one message.
    pub fn deliver(&mut self, message: &Message) -> Result<(), Problem> {
        match self {
            Destination::Http { agent, url, authorization } => {
                post(agent, url, authorization.as_deref(), message)
            }
            Destination::Stream { client, name } => append(client, name, message),
        }
    }
}

/// Reads `redis://[user:password@]host[:port][/database]`, or the same with `rediss`.
pub fn redis_options(text: &str) -> Result<client::Options, String> {
    let url = Url::parse(text).map_err(|error| format!("the URL is wrong: {error}"))?;
    let prefix = match url.scheme() {
        "redis" => "",
        "rediss" => "rediss://",
        other => return Err(format!("got a URL with the scheme {other:?}")),
    };
    let (host, port) = (url.host_str().ok_or("the URL has no host")?, url.port().unwrap_or(6379));
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let mut options = client::Options::new([format!("{prefix}{host}:{port}")]);
    options.user = Some(decode(url.username())).filter(|user| !user.is_empty());
    options.password = url.password().map(decode);
    options.ca_file = std::env::var_os("SSL_CERT_FILE").map(Into::into);
    options.made = Some(decode(url.path().trim_start_matches('/'))).filter(|name| !name.is_empty());
    Ok(options)
}

fn post(agent: &Agent, url: &str, login: Option<&str>, message: &Message) -> Result<(), Problem> {
    let mut request = agent
        .post(url.replace(TOPIC, &escape(&message.topic)))
        .content_type("application/json")
        .header("underpin-message-id", escape(&message.message_id))
        .header("underpin-topic", escape(&message.topic))
        .header("underpin-key", escape(&message.key));
    if let Some(value) = login {
        request = request.header("authorization", value.as_bytes());
    }
    let mut response =
        request.send(&message.payload).map_err(|error| Problem::Unavailable(error.to_string()))?;
    let body = response.body_mut().with_config().limit(64 << 10).lossy_utf8(true).read_to_string();
    let status = response.status().as_u16();
    let text = format!("HTTP {status}: {}", body.unwrap_or_default());
    match status {
        200..300 => Ok(()),
        400 | 409 | 413 | 415 | 422 => Err(Problem::Refused(text)),
        300..400 | 401 | 403 | 408 | 425 | 429 | 502..=504 => Err(Problem::Unavailable(text)),
        _ => Err(Problem::Failed(text)),
    }
}

fn append(client: &mut Client, name: &str, message: &Message) -> Result<(), Problem> {
    let Message { message_id, topic, key, payload, .. } = message;
    let stream = name.replace(TOPIC, topic);
    let fields = ["id", message_id, "topic", topic, "key", key, "payload", payload];
    match client.call(&Command::write(["XADD", &stream, "*"].into_iter().chain(fields))) {
        Ok(_) => Ok(()),
        Err(client::Error::Refused { code, message })
            if matches!(ErrorCode::of(&code), ErrorCode::WrongType | ErrorCode::Err) =>
        {
            Err(Problem::Failed(format!("{code} {message}")))
        }
        Err(error) => Err(Problem::Unavailable(error.to_string())),
    }
}
