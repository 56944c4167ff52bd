//! One question to a server about its health: over TCP, HTTP or gRPC.

use super::redirect::{REQUESTS_MAX, Redirects, Target, is_same_host};
use super::{Server, Status};
use crate::config::{self, Protocol, ServerTls};
use crate::net::dial::{Dialer, ProxyHeader, dial};
use crate::net::io::Stream;
use crate::net::task::Task;
use bytes::Bytes;
use h2::RecvStream;
use hyper::header::{CONTENT_TYPE, LOCATION, TE, USER_AGENT};
use hyper::http::request::Builder;
use hyper::http::uri::Authority;
use hyper::{Request, Response};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

const AGENT: &str = "underpin-check";
/// How much of a redirect is searched for its `Location`.
const HEAD_BYTES_MAX: u64 = 64 << 10;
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
    /// Does it answer this request with 200 to 299? A 429 is a warning.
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
    /// What a status from 300 to 399 means.
    #[serde(default)]
    pub redirects: Redirects,
}

/// What matters of the response to an HTTP probe.
struct Head {
    code: u16,
    line: String,
    location: Option<String>,
}

impl HttpRequest {
    /// A plain GET.
    pub fn get(path: &str) -> HttpRequest {
        let (method, path) = ("GET".to_owned(), path.to_owned());
        let (headers, body, redirects) = Default::default();
        HttpRequest { method, path, headers, body, redirects }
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
        let route = Route::new(server, rules, self.port, self.tls)?;
        match &self.question {
            Question::Tcp => {
                route.connect(None).await?;
                Ok((Status::Passing, "it accepts connections".to_owned()))
            }
            Question::Grpc(service) => {
                let origin = format!("{}://{}", route.scheme(), route.address);
                grpc(route.connect(Some(Protocol::Http2)).await?, &origin, service).await
            }
            Question::Http(request) => http(server, rules, route, request.clone()).await,
        }
    }
}

/// How one port of a server's host is reached.
struct Route<'a> {
    address: String,
    dialer: Option<&'a Dialer>,
    header: Option<ProxyHeader>,
    protocol: Protocol,
}

impl<'a> Route<'a> {
    /// `port` and `tls` are those of a [`Probe`].
    fn new(
        server: &'a Server,
        rules: &config::Service,
        port: Option<u16>,
        tls: bool,
    ) -> Outcome<Route<'a>> {
        let own = &server.about.address;
        let address = match (port, own.rsplit_once(':')) {
            (Some(port), Some((host, _))) => format!("{host}:{port}"),
            _ => own.clone(),
        };
        let is_own_port = port.is_none();
        let dialer = match server.dialer.as_deref().filter(|_| is_own_port || tls) {
            None if tls => Some(SYSTEM_TLS.as_ref().map_err(String::as_str)?),
            dialer => dialer,
        };
        let version = rules.proxy_protocol.filter(|_| is_own_port);
        let header = version.map(|version| ProxyHeader::Local { version });
        let protocol = if is_own_port { rules.protocol } else { Protocol::Http1 };
        Ok(Route { address, dialer, header, protocol })
    }

    fn scheme(&self) -> &'static str {
        if self.dialer.is_some() { "https" } else { "http" }
    }

    async fn connect(&self, protocol: Option<Protocol>) -> Outcome<Stream> {
        Ok(dial(&self.address, self.dialer, protocol, self.header).await?)
    }

    async fn send(&self, request: &HttpRequest) -> Outcome<Head> {
        let stream = self.connect(Some(self.protocol)).await?;
        let host = request.header("host").unwrap_or(&self.address);
        match self.protocol {
            Protocol::Http1 => http1(stream, host, request).await,
            Protocol::Http2 => http2(stream, &format!("{}://{host}", self.scheme()), request).await,
        }
    }
}

/// Sends the request, and those that redirects ask for. They all go to the server's host: a server
/// must not make the balancer send requests to a third machine.
async fn http<'a>(
    server: &'a Server,
    rules: &config::Service,
    mut route: Route<'a>,
    mut request: HttpRequest,
) -> Outcome<(Status, String)> {
    let (own_host, own_port) = server.about.host_and_port();
    let named = request.header("host").and_then(|host| host.parse::<Authority>().ok());
    for _ in 0..REQUESTS_MAX {
        let Head { code, line, location } = route.send(&request).await?;
        let said = format!("{}: {line}", request.path);
        let location = match (code, request.redirects, location) {
            (301..=303 | 307 | 308, Redirects::Follow, Some(location)) => location,
            (200..=299, ..) | (300..=399, Redirects::Pass, _) => {
                return Ok((Status::Passing, said));
            }
            (429, ..) => return Ok((Status::Warning, said)),
            _ => return Ok((Status::Critical, said)),
        };
        let target = Target::resolve(route.scheme(), &request.path, &location);
        let Target { origin, path } = target.ok_or_else(|| format!("{said} to {location:?}"))?;
        if let Some((authority, tls)) = origin {
            let host = authority.host().trim_matches(['[', ']']);
            let is_named = |it: &Authority| it.host().eq_ignore_ascii_case(host);
            if !is_same_host(host, own_host) && !named.as_ref().is_some_and(is_named) {
                return Err(format!("{said} to {host}, but a check stays on {own_host}").into());
            }
            let port = authority.port_u16().unwrap_or(if tls { 443 } else { 80 });
            // A server that repeats the request's `Host` means the port that it was reached at.
            if request.header("host") != Some(authority.as_str()) || tls != route.dialer.is_some() {
                route = Route::new(server, rules, (port != own_port).then_some(port), tls)?;
            }
            request.headers.retain(|(name, _)| !name.eq_ignore_ascii_case("host"));
            request.headers.push(("Host".to_owned(), authority.to_string()));
        }
        if code <= 303 && request.method != "HEAD" {
            (request.method, request.body) = ("GET".to_owned(), String::new());
        }
        request.path = path;
    }
    Err(format!("{}: stopped after {REQUESTS_MAX} redirects", request.path).into())
}

/// Writes the request by hand, and reads only the beginning of the response. Health scripts behind
/// inetd often answer before they read, or with a status line alone, which hyper's client refuses.
async fn http1(mut stream: Stream, host: &str, request: &HttpRequest) -> Outcome<Head> {
    let HttpRequest { method, path, body, .. } = request;
    let mut text = format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
    text.extend(request.fields().map(|(name, value)| format!("{name}: {value}\r\n")));
    if !body.is_empty() || !["GET", "HEAD"].contains(&method.as_str()) {
        text += &format!("Content-Length: {}\r\n", body.len());
    }
    stream.write_all(format!("{text}\r\n{body}").as_bytes()).await?;
    stream.flush().await?;
    let mut response = BufReader::with_capacity(1 << 10, stream).take(64);
    let line = read_line(&mut response).await?;
    let code = line.strip_prefix("HTTP/1.").and_then(|rest| rest.get(2..5)?.parse().ok());
    let (code, mut location) = (code.ok_or_else(|| format!("{path}: no HTTP answer"))?, None);
    if request.redirects == Redirects::Follow && (300..=399).contains(&code) {
        response.set_limit(HEAD_BYTES_MAX);
        while location.is_none()
            && let Some((name, value)) = read_line(&mut response).await?.split_once(':')
        {
            location = name.eq_ignore_ascii_case("location").then(|| value.trim().to_owned());
        }
    }
    Ok(Head { code, line, location })
}

async fn read_line(from: &mut (impl AsyncBufReadExt + Unpin)) -> Outcome<String> {
    let mut line = Vec::new();
    from.read_until(b'\n', &mut line).await?;
    Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
}

async fn http2(stream: Stream, origin: &str, request: &HttpRequest) -> Outcome<Head> {
    let head = Request::builder().method(&*request.method).uri(format!("{origin}{}", request.path));
    let head =
        request.fields().fold(head, |head, (name, value)| head.header(name, value.as_bytes()));
    let (response, _connection) = exchange(stream, head, request.body.clone().into()).await?;
    let (status, location) = (response.status(), response.headers().get(LOCATION));
    let location = location.map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
    Ok(Head { code: status.as_u16(), line: format!("HTTP/2 {status}"), location })
}

/// Calls `grpc.health.v1.Health/Check`, whose two messages are small enough to write by hand.
async fn grpc(stream: Stream, origin: &str, service: &str) -> Outcome<(Status, String)> {
    let mut message = base::codec::Writer::new();
    message.u8(0x0a);
    message.blob(service.as_bytes());
    let message = message.finish();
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
