//! A request's way to a server and its answer's way back.
//!
//! What never reached a server is sent to another one. What may have reached it is sent again only if
//! it has no body and a method that can be repeated, and only within the service's budget. A server
//! that says it is busy (502 to 504) has the last word unless another one answers.

use super::body::{Download, Flow};
use super::pool::{Link, Unsent, timed_out};
use super::upgrade::Change;
use super::{Body, Client, Entry, Route, headers, host, settle, text};
use crate::config::{self, HashBy, Protocol};
use crate::net::relay::relay;
use crate::registry::{Service, Ticket, Wish};
use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::{COOKIE, HOST, HeaderValue, SET_COOKIE, UPGRADE};
use hyper::http::uri::PathAndQuery;
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Uri, Version};
use hyper_util::rt::TokioIo;
use protocols::balance::hash;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::watch;

/// What we say where no server did.
const NO_SERVER: &str = "no server of this service is available\n";
const NONE_REACHED: &str = "no server of this service could be reached\n";
pub(super) const UNREACHED: &str = "the server could not be reached\n";
pub(super) const LOST: &str = "the server closed the connection without an answer\n";
pub(super) const UNREADABLE: &str =
    "the server's answer is not valid HTTP, or has a transfer coding other than chunked\n";
pub(super) const SILENT: &str = "the server did not answer in time\n";

/// Why an attempt brought no answer.
enum Failed {
    /// The server was not reached; the request is unharmed.
    Unreached(Box<Request<Body>>, String),
    /// It may have been reached: what the client is told, and the log.
    Lost(&'static str, String),
    /// The client's body broke off, or was too large.
    Broken,
    /// It did not answer in time.
    Silent,
}

/// Sends `request` to a server of the route's service.
pub async fn forward(
    client: &Arc<Client>,
    route: &Route,
    request: Request<Incoming>,
    mut entry: Entry,
) -> Response<Body> {
    let service = &route.service;
    let rules = service.rules();
    service.deposit();
    let cookie = rules.sticky.as_deref().and_then(|name| cookie(request.headers(), name));
    let wished = cookie.and_then(|value| u64::from_str_radix(value, 16).ok());
    let hash = match rules.algorithm.keeps_clients() {
        true => client_hash(client, &rules.hash, &request),
        false => 0,
    };
    let secure = client.site.tls.is_some();
    let (mut request, change, sent) = prepare(client, request, secure, &rules);
    let can_repeat = request.body().is_end_stream()
        && matches!(
            *request.method(),
            Method::GET
                | Method::HEAD
                | Method::OPTIONS
                | Method::TRACE
                | Method::PUT
                | Method::DELETE
        )
        && change.is_none();
    let mut tried: Vec<u64> = Vec::new();
    let mut busy = None;
    let outcome = loop {
        let Some(mut ticket) = service.pick(Wish { client: hash, server: wished, tried: &tried })
        else {
            break Err(without_server(service, &tried));
        };
        tried.push(ticket.server.key);
        entry.server = Some(Arc::clone(&ticket.server));
        entry.tries += 1;
        let again = can_repeat.then(|| copy(&request));
        let attempted = attempt(&ticket, &rules, sent.clone(), request, again.as_ref()).await;
        request = match attempted {
            Ok((response, link)) => {
                let is_busy = note(&mut ticket, response.status().as_u16());
                let again = again.filter(|_| is_busy && may_repeat(service, &rules, &tried));
                let Some(again) = again else { break Ok((response, link, ticket)) };
                busy = Some((response, link, ticket));
                again
            }
            Err(Failed::Unreached(unsent, why)) => {
                ticket.failed();
                tracing::debug!(server = %ticket.server.about.id, %why, "not reached");
                if !may_retry(service, &rules, &tried) {
                    break Err((StatusCode::BAD_GATEWAY, UNREACHED));
                }
                *unsent
            }
            Err(Failed::Lost(what, why)) => {
                ticket.failed();
                tracing::debug!(server = %ticket.server.about.id, %why, "no answer");
                let again = again.filter(|_| may_repeat(service, &rules, &tried));
                let Some(again) = again else { break Err((StatusCode::BAD_GATEWAY, what)) };
                again
            }
            Err(Failed::Broken) => {
                let what = "the body broke off, or is larger than allowed here\n";
                break Err((StatusCode::BAD_REQUEST, what));
            }
            Err(Failed::Silent) => {
                ticket.failed();
                break Err((StatusCode::GATEWAY_TIMEOUT, SILENT));
            }
        };
    };
    match outcome.or_else(|failure| busy.ok_or(failure)) {
        Ok((response, link, ticket)) => {
            entry.server = Some(Arc::clone(&ticket.server));
            let sticky = rules.sticky.as_deref().filter(|_| wished != Some(ticket.server.key));
            let cookie = sticky.map(|name| set_cookie(name, ticket.server.key, secure));
            pass_on(client, response, link, ticket, entry, cookie, change, rules.timeout.idle.0)
        }
        Err((status, what)) => {
            entry.answered(status, what.len() as u64);
            text(status, what)
        }
    }
}

/// Notes how a server answered. Whether it is busy, so that another might do better.
pub(super) fn note(ticket: &mut Ticket, status: u16) -> bool {
    match status {
        500..=599 => ticket.failed(),
        _ => ticket.answered(),
    }
    matches!(status, 502..=504)
}

/// Counts a request that no server is left for; what its client is told.
pub(super) fn without_server(service: &Service, tried: &[u64]) -> (StatusCode, &'static str) {
    service.counts.without_server.fetch_add(1, Relaxed);
    (StatusCode::SERVICE_UNAVAILABLE, if tried.is_empty() { NO_SERVER } else { NONE_REACHED })
}

/// Whether rules and budget allow another try; if so it is paid for.
pub(super) fn may_retry(service: &Service, rules: &config::Service, tried: &[u64]) -> bool {
    let may = (tried.len() as u32) < rules.retry.attempts && service.may_retry();
    service.counts.retries.fetch_add(u64::from(may), Relaxed);
    may
}

/// The same for a request that has reached a server: what came of that stands if no other is left.
pub(super) fn may_repeat(service: &Service, rules: &config::Service, tried: &[u64]) -> bool {
    service.has_untried(tried) && may_retry(service, rules, tried)
}

/// The request as a server gets it, whether it asks to change the protocol, and what closes when its
/// body is through, if it has one.
fn prepare(
    client: &Client,
    mut request: Request<Incoming>,
    secure: bool,
    rules: &config::Service,
) -> (Request<Body>, Option<Change>, Option<watch::Receiver<()>>) {
    let host = host(&request);
    let asks = request.headers().contains_key(UPGRADE) || request.method() == Method::CONNECT;
    let client_side = asks.then(|| hyper::upgrade::on(&mut request));
    let (mut parts, body) = request.into_parts();
    let upgrade = headers::strip_hop_by_hop(&mut parts.headers);
    let change = Change::asked(&mut parts, upgrade, client_side);
    let asked = match parts.uri.authority() {
        Some(_) => HeaderValue::try_from(&host).ok(),
        None => parts.headers.get(HOST).cloned(),
    };
    headers::add_forwarded(&mut parts.headers, &client.forwarded, secure, asked.clone());
    if let Some(change) = &change {
        change.ask(&mut parts, rules.protocol);
    }
    let path = parts.uri.path_and_query().cloned();
    let path = path.unwrap_or_else(|| PathAndQuery::from_static("/"));
    parts.uri = match rules.protocol {
        Protocol::Http1 => {
            // Where the URI names a host, the header has no say (RFC 9112, 3.2.2).
            if let Some(asked) = asked {
                parts.headers.insert(HOST, asked);
            }
            parts.version = Version::HTTP_11;
            Uri::from(path)
        }
        Protocol::Http2 => {
            parts.headers.remove(HOST);
            parts.version = Version::HTTP_2;
            let authority = if host.is_empty() { "localhost" } else { &host };
            let scheme = if rules.tls.is_some() { "https" } else { "http" };
            let uri = Uri::builder().scheme(scheme).authority(authority).path_and_query(path);
            // What was parsed as a host and a path before is one again.
            uri.build().unwrap_or_default()
        }
    };
    if body.is_end_stream() {
        return (Request::from_parts(parts, Body::Full(Bytes::new())), change, None);
    }
    let max = client.site.about.body_max.unwrap_or(u64::MAX);
    let (flow, sent) = Flow::new(body, max, rules.timeout.idle.0).with_end();
    (Request::from_parts(parts, Body::Upload(flow)), change, Some(sent))
}

/// The same request without a body.
fn copy(request: &Request<Body>) -> Request<Body> {
    let mut copy = Request::new(Body::Full(Bytes::new()));
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    copy
}

/// Sends the request to one server: over a connection that was kept, and over a new one if that
/// turns out to be closed. `again` is the same request, if it may be sent twice.
async fn attempt(
    ticket: &Ticket,
    rules: &config::Service,
    sent: Option<watch::Receiver<()>>,
    mut request: Request<Body>,
    again: Option<&Request<Body>>,
) -> Result<(Response<Incoming>, Link), Failed> {
    let (server, protocol) = (&ticket.server, rules.protocol);
    let (connect, answer) = (rules.timeout.connect.0, rules.timeout.answer.0);
    let answered = async {
        if let Some(mut kept) = server.pool.take(protocol).await {
            match kept.send(request).await {
                Ok(response) => return Ok((response, kept)),
                Err(Unsent::Back(unsent)) => request = *unsent,
                Err(Unsent::Lost(error)) => match again {
                    Some(again) if !error.is_parse() => request = copy(again),
                    _ => return Err(lost(&error)),
                },
            }
        }
        let opened = tokio::time::timeout(connect, Link::open(server, protocol)).await;
        let mut link = match opened.unwrap_or_else(|_| Err(timed_out())) {
            Ok(link) => link,
            Err(error) => return Err(Failed::Unreached(Box::new(request), error.to_string())),
        };
        match link.send(request).await {
            Ok(response) => Ok((response, link)),
            Err(Unsent::Back(unsent)) => Err(Failed::Unreached(unsent, "it hung up".to_owned())),
            Err(Unsent::Lost(error)) => Err(lost(&error)),
        }
    };
    let silence = async {
        // A long upload is no long silence: the server's time begins when it has everything.
        if let Some(mut sent) = sent {
            while sent.changed().await.is_ok() {}
        }
        tokio::time::sleep(answer).await;
    };
    let (mut response, link) = tokio::select! {
        biased;
        answered = answered => answered?,
        () = silence => return Err(Failed::Silent),
    };
    settle(response.headers_mut()).map_err(|why| Failed::Lost(UNREADABLE, why.to_owned()))?;
    Ok((response, link))
}

fn lost(error: &hyper::Error) -> Failed {
    // What hyper calls the user's errors are those of the body that we gave it.
    if error.is_user() {
        return Failed::Broken;
    }
    Failed::Lost(if error.is_parse() { UNREADABLE } else { LOST }, error.to_string())
}

/// The answer as the client gets it.
#[expect(clippy::too_many_arguments, reason = "all that a request gathered on its way")]
fn pass_on(
    client: &Arc<Client>,
    mut response: Response<Incoming>,
    link: Link,
    ticket: Ticket,
    mut entry: Entry,
    cookie: Option<HeaderValue>,
    change: Option<Change>,
    idle: Duration,
) -> Response<Body> {
    let changes = match link {
        Link::Http1(_) => response.status() == StatusCode::SWITCHING_PROTOCOLS,
        Link::Http2(_) => change.is_some() && response.status().is_success(),
    };
    let server_side = changes.then(|| hyper::upgrade::on(&mut response));
    let (mut parts, body) = response.into_parts();
    headers::strip_hop_by_hop(&mut parts.headers);
    parts.version = Version::HTTP_11;
    if let Some(cookie) = cookie {
        parts.headers.append(SET_COOKIE, cookie);
    }
    entry.status = parts.status;
    let Some(server_side) = server_side else {
        if let Some(denied) = change.and_then(|change| change.denied(parts.status)) {
            entry.status = denied.status();
            return denied;
        }
        let flow = Flow::new(body, u64::MAX, idle);
        let download = Download::new(flow, Some(link), ticket, entry);
        return Response::from_parts(parts, Body::Download(Box::new(download)));
    };
    let Some(change) = change else {
        return text(StatusCode::BAD_GATEWAY, "the server changed the protocol unasked\n");
    };
    change.agree(&mut parts);
    entry.status = parts.status;
    client.open_gate();
    let client = Arc::clone(client);
    tokio::spawn(async move {
        // Until both are done, the connection counts, and so does the request at its server.
        if let (Ok(client_side), Ok(server_side)) = (change.client.await, server_side.await) {
            relay(TokioIo::new(client_side), TokioIo::new(server_side), idle).await;
        }
        drop((client, ticket, entry, link));
    });
    Response::from_parts(parts, Body::Full(Bytes::new()))
}

/// The hash of what the service keeps together.
fn client_hash(client: &Client, by: &HashBy, request: &Request<Incoming>) -> u64 {
    let address = || hash::of(client.ip().to_string().as_bytes());
    match by {
        HashBy::Address => address(),
        HashBy::Path => hash::of(request.uri().path().as_bytes()),
        HashBy::Host => hash::of(host(request).to_ascii_lowercase().as_bytes()),
        HashBy::Header(name) => {
            request.headers().get(name).map_or_else(address, |value| hash::of(value.as_bytes()))
        }
        HashBy::Cookie(name) => {
            cookie(request.headers(), name).map_or_else(address, |value| hash::of(value.as_bytes()))
        }
    }
}

fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let all = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs = all.flat_map(|all| all.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.filter(|(known, _)| *known == name).map(|(_, value)| value).next()
}

/// A cookie that names a server by its hash, so that nothing about it is told.
fn set_cookie(name: &str, key: u64, secure: bool) -> HeaderValue {
    let secure = if secure { "; Secure" } else { "" };
    let cookie = format!("{name}={key:016x}; Path=/; HttpOnly; SameSite=Lax{secure}");
    HeaderValue::try_from(cookie).expect("names of cookies were checked")
}
