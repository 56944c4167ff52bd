//! One question to a server about its health: over TCP, HTTP or gRPC.

use super::{Server, Status};
use crate::config::{self, Protocol, ServerTls};
use crate::net::dial::{Dialer, ProxyHeader, dial};
use crate::net::io::Stream;
use crate::net::task::Task;
use bytes::Bytes;
use h2::RecvStream;
use hyper::header::{CONTENT_TYPE, TE, USER_AGENT};
use hyper::http::request::Builder;
use hyper::{Request, Response};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const AGENT: &str = "underpin-check";
/// A `HealthCheckResponse` with the status SERVING, in gRPC's framing.
const SERVING: [u8; 7] = [0, 0, 0, 0, 2, 0x08, 1];

/// TLS that trusts the system's authorities, for services that have no TLS settings.
static SYSTEM_TLS: LazyLock<Result<Dialer, String>> =
    LazyLock::new(|| Dialer::new(&ServerTls::default()));

type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// What is asked, and where.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Probe {
    /// The question.
    pub question: Question,
    /// Another port of the server's host. At the server's own port, the probe follows the service's
    /// settings for TLS, the PROXY protocol and the version of HTTP.
    pub port: Option<u16>,
    /// Whether it uses TLS even if the service does not.
    pub tls: bool,
}

/// The kinds of probe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Question {
    /// Does it accept a connection?
    Tcp,
    /// Does it answer this request with 200 to 399? A 429 is a warning.
    Http(HttpRequest),
    /// Does gRPC's health service report this service, or with "" the server, as SERVING?
    Grpc(String),
}

/// The request of an HTTP probe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HttpRequest {
    /// Its method.
    pub method: String,
    /// Its path and query.
    pub path: String,
    /// Its headers.
    pub headers: Vec<(String, String)>,
    /// Its body.
    pub body: String,
}

impl HttpRequest {
    /// A plain GET.
    pub fn get(path: &str) -> HttpRequest {
        let (method, path) = ("GET".to_owned(), path.to_owned());
        HttpRequest { method, path, headers: Vec::new(), body: String::new() }
    }

    fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Its headers without `Host`, and with our `User-Agent` unless it has one.
    fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        let agent = self.header("user-agent").is_none().then_some(("User-Agent", AGENT));
        let listed = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        listed.filter(|(name, _)| !name.eq_ignore_ascii_case("host")).chain(agent)
    }
}

impl Probe {
    /// A question at the server's own port.
    pub fn new(question: Question) -> Probe {
        Probe { question, port: None, tls: false }
    }

    /// Asks `server`. Returns its status and a line that says why.
    pub(super) async fn ask(&self, server: &Server, rules: &config::Service) -> (Status, String) {
        let asked = self.try_ask(server, rules).await;
        asked.unwrap_or_else(|error| (Status::Critical, error.to_string()))
    }

    async fn try_ask(&self, server: &Server, rules: &config::Service) -> Outcome<(Status, String)> {
        let own = &server.about.address;
        let address = match (self.port, own.rsplit_once(':')) {
            (Some(port), Some((host, _))) => format!("{host}:{port}"),
            _ => own.clone(),
        };
        let is_own_port = self.port.is_none();
        let dialer = match server.dialer.as_deref().filter(|_| is_own_port || self.tls) {
            None if self.tls => Some(SYSTEM_TLS.as_ref().map_err(String::as_str)?),
            dialer => dialer,
        };
        let version = rules.proxy_protocol.filter(|_| is_own_port);
        let header = version.map(|version| ProxyHeader::Local { version });
        let connect = |protocol| dial(&address, dialer, protocol, header);
        let scheme = if dialer.is_some() { "https" } else { "http" };
        match &self.question {
            Question::Tcp => {
                connect(None).await?;
                Ok((Status::Passing, "it accepts connections".to_owned()))
            }
            Question::Grpc(service) => {
                let origin = format!("{scheme}://{address}");
                grpc(connect(Some(Protocol::Http2)).await?, &origin, service).await
            }
            Question::Http(request) => {
                let protocol = if is_own_port { rules.protocol } else { Protocol::Http1 };
                let stream = connect(Some(protocol)).await?;
                let host = request.header("host").unwrap_or(&address);
                let (code, line) = match protocol {
                    Protocol::Http1 => http1(stream, host, request).await?,
                    Protocol::Http2 => {
                        http2(stream, &format!("{scheme}://{host}"), request).await?
                    }
                };
                let status = match code {
                    200..=399 => Status::Passing,
                    429 => Status::Warning,
                    _ => Status::Critical,
                };
                Ok((status, format!("{}: {line}", request.path)))
            }
        }
    }
}

/// Writes the request by hand, since only the first line of the response matters.
async fn http1(mut stream: Stream, host: &str, request: &HttpRequest) -> Outcome<(u16, String)> {
    let HttpRequest { method, path, body, .. } = request;
    let mut text = format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
    text.extend(request.fields().map(|(name, value)| format!("{name}: {value}\r\n")));
    if !body.is_empty() || !["GET", "HEAD"].contains(&method.as_str()) {
        text += &format!("Content-Length: {}\r\n", body.len());
    }
    stream.write_all(format!("{text}\r\n{body}").as_bytes()).await?;
    stream.flush().await?;
    let (mut line, mut rest) = (Vec::with_capacity(64), stream.take(64));
    while !line.contains(&b'\n') && rest.read_buf(&mut line).await? > 0 {}
    let line = String::from_utf8_lossy(&line);
    let line = line.lines().next().unwrap_or_default().trim_end();
    let code = line.strip_prefix("HTTP/1.").and_then(|rest| rest.get(2..5)?.parse().ok());
    Ok((code.ok_or_else(|| format!("{path}: no HTTP answer"))?, line.to_owned()))
}

async fn http2(stream: Stream, origin: &str, request: &HttpRequest) -> Outcome<(u16, String)> {
    let head = Request::builder().method(&*request.method).uri(format!("{origin}{}", request.path));
    let head = request.fields().fold(head, |head, (name, value)| head.header(name, value));
    let (response, _connection) = exchange(stream, head, request.body.clone().into()).await?;
    Ok((response.status().as_u16(), format!("HTTP/2 {}", response.status())))
}

/// Calls `grpc.health.v1.Health/Check`, whose two messages are small enough to write by hand.
async fn grpc(stream: Stream, origin: &str, service: &str) -> Outcome<(Status, String)> {
    let (mut message, mut length) = (vec![0x0a], service.len());
    while length >= 0x80 {
        message.push(length as u8 | 0x80);
        length >>= 7;
    }
    message.push(length as u8);
    message.extend_from_slice(service.as_bytes());
    let framed = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let head = Request::post(format!("{origin}/grpc.health.v1.Health/Check"))
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .header(USER_AGENT, AGENT);
    let (response, _connection) = exchange(stream, head, framed.into()).await?;
    let (head, mut body) = response.into_parts();
    let mut answer = Vec::new();
    while answer.len() <= SERVING.len()
        && let Some(data) = body.data().await
    {
        answer.extend_from_slice(&data?);
    }
    if answer == SERVING {
        return Ok((Status::Passing, "gRPC health: SERVING".to_owned()));
    }
    let why = match head.headers.get("grpc-status").and_then(|code| code.to_str().ok()) {
        Some(code) => format!("gRPC health: the call failed with the code {code}"),
        None => "gRPC health: not serving".to_owned(),
    };
    Ok((Status::Critical, why))
}

/// One request on an HTTP/2 connection of its own: a server that takes no new ones is not healthy.
async fn exchange(
    stream: Stream,
    head: Builder,
    body: Bytes,
) -> Outcome<(Response<RecvStream>, Task)> {
    let (sender, connection) = h2::client::handshake(stream).await?;
    // The request is told how the connection ended.
    let connection = Task::spawn(async { drop(connection.await) });
    let (response, mut send) =
        sender.ready().await?.send_request(head.body(())?, body.is_empty())?;
    if !body.is_empty() {
        send.send_data(body, true)?;
    }
    Ok((response.await?, connection))
}
