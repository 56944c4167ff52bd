//! The registry over HTTP.
//!
//! | request | does |
//! | --- | --- |
//! | `GET /v1/services`, `GET /v1/services/NAME` | tells what is there and how it is |
//! | `PUT /v1/services/NAME/servers/ID` | registers a server: `{"address": "host:port"}` and what else a server has; `"lease": "30s"` forgets it unless it comes again |
//! | `DELETE /v1/services/NAME/servers/ID` | forgets it |
//! | `PUT`, `DELETE /v1/services/NAME/servers/ID/drain` | drains it, takes that back |
//! | `GET /metrics`, `GET /health` | for Prometheus, and for those who check us |
//!
//! Consul's clients find what they know beside it: [`consul`].

mod consul;
mod metrics;

use crate::config::{self, Span};
use crate::http::{AccessLog, Body, text};
use crate::net::io::{Io, Stream};
use crate::net::listen::{About, Serve, Served};
use crate::registry::{Registration, Registry, Service, View};
use bytes::Buf;
use hyper::body::{Body as _, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, ORIGIN};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde::Deserialize;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

/// Bytes of a request's body.
const BODY_MAX: usize = 64 * 1024;
const CONNECTIONS_MAX: usize = 1_000;
/// Time for a request's head, and again for its body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The API of a registry.
#[derive(Debug)]
pub struct Api {
    /// The registry.
    pub registry: Arc<Registry>,
    /// What must be shown to be let in; without it only this machine can ask.
    pub token: Option<String>,
    /// The access log, for what it lost.
    pub log: AccessLog,
}

/// What a request came to, when not to an answer.
type Refused = (StatusCode, String);

/// A request taken apart.
struct Call {
    method: Method,
    /// The path's segments, decoded.
    path: Vec<String>,
    query: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Call {
    /// The value of a query's name; empty if it has none.
    fn query(&self, name: &str) -> Option<&str> {
        self.queries(name).next()
    }

    /// All values of a name that may be repeated.
    fn queries<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.query.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

impl Api {
    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        let answered = async {
            self.admit(&request)?;
            let late = |_| {
                (
                    StatusCode::REQUEST_TIMEOUT,
                    "the request body did not arrive in time\n".to_owned(),
                )
            };
            let call = tokio::time::timeout(REQUEST_TIMEOUT, take_apart(request)).await;
            let call = call.map_err(late)??;
            let path: Vec<&str> = call.path.iter().map(String::as_str).collect();
            match (call.method.as_str(), &path[..]) {
                ("GET", ["health"]) => Ok(text(StatusCode::OK, "ok\n")),
                ("GET", ["metrics"]) => Ok(text(StatusCode::OK, metrics::page(&self))),
                (_, ["v1", "services", rest @ ..]) => self.services(&call, rest),
                (_, ["v1", rest @ ..]) => consul::answer(&self.registry, &call, rest).await,
                _ => Err(unknown(&call)),
            }
        };
        Ok(answered.await.unwrap_or_else(|(status, why)| text(status, why)))
    }

    /// Whether a request may be answered at all.
    fn admit(&self, request: &Request<Incoming>) -> Result<(), Refused> {
        let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
        if let Some(token) = &self.token {
            let shown = header(AUTHORIZATION).and_then(|value| value.strip_prefix("Bearer "));
            // Consul's clients show theirs in a header of its own.
            let shown = shown.or_else(|| request.headers().get("x-consul-token")?.to_str().ok());
            if !shown.is_some_and(|shown| is_same(shown, token)) {
                let what = "send the API's token: Authorization: Bearer …\n";
                return Err((StatusCode::UNAUTHORIZED, what.to_owned()));
            }
            return Ok(());
        }
        // A page in a browser on this machine must not get here by a name of its own.
        if !is_local(header(HOST).unwrap_or_default()) {
            let what = "use an IP address or localhost as the host; other names need a token\n";
            return Err((StatusCode::FORBIDDEN, what.to_owned()));
        }
        if request.method() != Method::GET && header(ORIGIN).is_some() {
            return Err((StatusCode::FORBIDDEN, "web pages cannot change services\n".to_owned()));
        }
        Ok(())
    }

    fn services(&self, call: &Call, path: &[&str]) -> Result<Response<Body>, Refused> {
        let service = |name: &str| {
            let found = self.registry.service(name);
            found
                .ok_or_else(|| (StatusCode::NOT_FOUND, format!("there is no service \"{name}\"\n")))
        };
        let found = |found: bool, id: &str| match found {
            true => Ok(as_json(&json!({}))),
            false => Err((StatusCode::NOT_FOUND, format!("there is no server \"{id}\"\n"))),
        };
        match (call.method.as_str(), path) {
            ("GET", []) => {
                let services = self.registry.services();
                Ok(as_json(&services.iter().map(|service| describe(service)).collect()))
            }
            ("GET", [name]) => Ok(as_json(&describe(&*service(name)?))),
            ("PUT", [name, "servers", id]) => {
                self.registry.register(name, registration(id, &call.body)?);
                Ok(as_json(&json!({})))
            }
            ("DELETE", [name, "servers", id]) => found(service(name)?.remove(id), id),
            ("PUT", [name, "servers", id, "drain"]) => found(service(name)?.drain(id, true), id),
            ("DELETE", [name, "servers", id, "drain"]) => {
                found(service(name)?.drain(id, false), id)
            }
            _ => Err(unknown(call)),
        }
    }
}

/// A server as its own request describes it.
fn registration(id: &str, body: &[u8]) -> Result<Registration, Refused> {
    #[derive(Deserialize)]
    struct Lease {
        lease: Option<Span>,
    }
    let wrong = |error: String| (StatusCode::BAD_REQUEST, format!("{error}\n"));
    let mut about: Value =
        serde_json::from_slice(body).map_err(|error| wrong(error.to_string()))?;
    let Lease { lease } = Lease::deserialize(&about).map_err(|error| wrong(error.to_string()))?;
    if let Some(fields) = about.as_object_mut() {
        fields.remove("lease");
        fields.insert("id".to_owned(), id.into());
    }
    let server = config::Server::deserialize(&about).map_err(|error| wrong(error.to_string()))?;
    server.check().map_err(wrong)?;
    Ok(Registration { server, lease: lease.map(|lease| lease.0), ttl: None, instance: None })
}

/// A service with all its servers.
fn describe(service: &Service) -> Value {
    let rules = service.rules();
    let servers: Vec<Value> = service.view().iter().map(describe_server).collect();
    json!({ "name": service.name, "algorithm": rules.algorithm.name(), "servers": servers })
}

fn describe_server(view: &View) -> Value {
    use std::sync::atomic::Ordering::Relaxed;
    let about = &view.server.about;
    json!({
        "id": about.id,
        "address": about.address,
        "weight": about.weight,
        "zone": about.zone,
        "tags": about.tags,
        "state": state(view),
        "open-percent": view.open,
        "in-flight": view.in_flight,
        "requests": view.server.counts.requests.load(Relaxed),
        "failures": view.server.counts.failures.load(Relaxed),
        "check": view.remark,
    })
}

/// How a server is, in a word.
fn state(view: &View) -> &'static str {
    match view {
        View { drained: true, .. } => "drained",
        View { ejected: true, .. } => "ejected",
        View { well: false, .. } => "ill",
        View { open: 0..100, .. } => "warming",
        _ => "well",
    }
}

fn as_json(value: &Value) -> Response<Body> {
    let mut response = text(StatusCode::OK, format!("{value}\n"));
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

fn unknown(call: &Call) -> Refused {
    let what = format!("there is no {} /{} here\n", call.method, call.path.join("/"));
    (StatusCode::NOT_FOUND, what)
}

async fn take_apart(request: Request<Incoming>) -> Result<Call, Refused> {
    let (parts, mut body) = request.into_parts();
    let mut bytes = Vec::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let frame = frame.map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
        if let Some(data) = frame.data_ref() {
            bytes.extend_from_slice(data.chunk());
        }
        if bytes.len() > BODY_MAX {
            return Err((StatusCode::PAYLOAD_TOO_LARGE, "the body is too large\n".to_owned()));
        }
    }
    let path = parts.uri.path().split('/').filter(|segment| !segment.is_empty()).map(decode);
    let query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let query = query.into_owned().collect();
    Ok(Call { method: parts.method, path: path.collect(), query, body: bytes })
}

fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Whether a host is this machine's however names resolve: an address, or localhost.
fn is_local(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let address = name.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost") || address.parse::<IpAddr>().is_ok()
}

/// Compares without telling by its duration how much was right.
fn is_same(shown: &str, token: &str) -> bool {
    let differences = shown.bytes().zip(token.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
    differences == 0 && shown.len() == token.len()
}

impl Serve for Api {
    fn connections_max(&self) -> usize {
        CONNECTIONS_MAX
    }

    fn terms(&self) -> String {
        format!("api, token: {:?}", self.token)
    }

    fn serve(self: Arc<Self>, stream: TcpStream, about: About) -> Served {
        Box::pin(async move {
            let _ = stream.set_nodelay(true);
            let mut io = Io::new(Stream::Plain(stream));
            io.limit_sending(REQUEST_TIMEOUT);
            io.guard(Arc::default());
            let service = service_fn(move |request| Arc::clone(&self).answer(request));
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(REQUEST_TIMEOUT)
                .serve_connection(TokioIo::new(io), service);
            let (mut stop, _open) = (about.stop, about.open);
            tokio::select! {
                // A client that breaks off needs no answer.
                ended = connection => drop(ended),
                _ = stop.wait_for(|stop| *stop) => {}
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_decoded() {
        assert_eq!(decode("127.0.0.1%3A9001"), "127.0.0.1:9001");
        assert_eq!(decode("100%"), "100%");
        assert_eq!(decode("%zz%41"), "%zzA");
    }

    #[test]
    fn only_local_hosts_are_local() {
        for host in ["localhost", "LOCALHOST:8500", "127.0.0.1:8500", "[::1]:8500", "[::1]"] {
            assert!(is_local(host), "{host}");
        }
        for host in ["", "evil.example", "localhost.evil.example", "127.0.0.1.evil.example:80"] {
            assert!(!is_local(host), "{host}");
        }
    }

    #[test]
    fn a_registration_says_what_is_wrong_with_it() {
        let lease = registration("a", br#"{"address": "127.0.0.1:1", "lease": "5s"}"#);
        let lease = lease.expect("a good one");
        assert_eq!((lease.server.id.as_str(), lease.lease), ("a", Some(Duration::from_secs(5))));
        for (body, expected) in [
            ("", "EOF"),
            ("{}", "missing field `address`"),
            (r#"{"address": "a"}"#, "write host:port"),
            (r#"{"address": "a:1", "wieght": 2}"#, "unknown field `wieght`"),
            (r#"{"address": "a:1", "lease": "soon"}"#, "is not a duration"),
        ] {
            let (_, why) = registration("a", body.as_bytes()).expect_err(body);
            assert!(why.contains(expected), "{body}: {why}");
        }
    }
}
