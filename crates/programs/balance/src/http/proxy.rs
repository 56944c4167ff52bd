//! Sends a request to a server of its service, and passes the response back.
//!
//! [`retry`](super::retry) decides which server is asked next. This file runs each attempt.

use super::body::Download;
use super::flow::{Progress, Upload};
use super::headers::{authenticates_connection, strip_hop_by_hop};
use super::link::{Failure, Link, Reply, Upstream};
use super::prepare::{Prepared, prepare};
use super::retry::{self, Attempts, Refusal};
use super::upgrade::Change;
use super::{Body, Client, Entry, Flow, Inbound, Interims, Origin, Route, Site, Source};
use super::{host, settle, text};
use crate::config::{self, HashBy, Protocol};
use crate::net::dial::ProxyHeader;
use crate::net::relay::relay;
use crate::registry::{Server, Ticket};
use algorithms::balance::hash;
use bytes::Bytes;
use hyper::body::Body as _;
use hyper::header::{CONNECTION, CONTENT_LENGTH, COOKIE, HeaderValue, SET_COOKIE, TRAILER};
use hyper::{HeaderMap, Request, Response, StatusCode, Version};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

pub const TOO_LARGE: Refusal =
    (StatusCode::PAYLOAD_TOO_LARGE, "the body is larger than allowed here\n");
const BODY_LATE: Refusal =
    (StatusCode::REQUEST_TIMEOUT, "the request body did not arrive in time\n");
const BODY_BROKEN: Refusal = (StatusCode::BAD_REQUEST, "the body broke off\n");
const NO_TUNNEL: Refusal =
    (StatusCode::BAD_GATEWAY, "the server does not offer WebSockets over HTTP/2\n");

/// How many connections to one server a request is offered to. A busy HTTP/2 server that ends each
/// connection after a number of requests may turn the same request away several times.
const CONNECTIONS_MAX: u32 = 16;

/// What is known about a request once it has a route.
pub struct Context<'a> {
    pub client: &'a Arc<Client>,
    pub site: &'a Site,
    pub route: &'a Route,
    pub origin: &'a Origin,
}

/// Why an attempt brought no response.
enum Failed {
    /// The server did not receive the request, which is unharmed.
    Unreached(Box<Request<Body>>, String),
    /// It may have: what the client is told, and the log.
    Lost(&'static str, String),
    /// It did not answer in time.
    Silent,
    /// The fault is not the server's, and no other server would do better.
    Refused(Refusal),
}

/// A server's response, and what it holds until its end.
struct Answered {
    reply: Reply,
    link: Link,
    ticket: Ticket,
}

impl Context<'_> {
    /// Answers a request with a server's response, or with the reason why there is none.
    pub async fn forward(&self, inbound: Inbound, mut entry: Entry) -> Response<Body> {
        let Inbound { request, interims, tunnel } = inbound;
        let service = &self.route.service;
        let rules = service.rules();
        service.deposit();
        let cookie = rules.sticky.as_deref().and_then(|name| cookie(request.headers(), name));
        let sticky_to = cookie.and_then(|value| u64::from_str_radix(value, 16).ok());
        let hash = match rules.algorithm.keeps_clients() {
            true => client_hash(self.origin, &rules.hash, &request),
            false => 0,
        };
        let is_http1 = request.version() != Version::HTTP_2;
        let answered = async {
            let Prepared { request, change, progress } = prepare(self, &rules, request, tunnel)?;
            let exchange = Exchange {
                context: self,
                rules: &rules,
                interims: &interims,
                progress: progress.as_deref(),
                changes_protocol: change.is_some(),
            };
            let answered = exchange.ask_servers(request, hash, sticky_to, &mut entry).await?;
            Ok::<_, Refusal>((answered, change, progress))
        };
        let (mut answered, change, progress) = match answered.await {
            Ok(answered) => answered,
            Err((status, what)) => {
                entry.answered(status, what.len() as u64);
                return text(status, what);
            }
        };
        let server = &answered.ticket.server;
        entry.server = Some(Arc::clone(server));
        let headers = answered.reply.response.headers_mut();
        if let Some(name) = rules.sticky.as_deref().filter(|_| sticky_to != Some(server.key)) {
            headers.append(SET_COOKIE, set_cookie(name, server.key, self.origin.secure));
        }
        // In HTTP/1.1 only a chunked body can have trailers.
        if is_http1 && rules.protocol == Protocol::Http2 && headers.contains_key(TRAILER) {
            headers.remove(CONTENT_LENGTH);
        }
        self.pass_on(answered, change, progress, entry, rules.timeout.idle.0)
    }

    /// The response as the client gets it.
    fn pass_on(
        &self,
        answered: Answered,
        change: Option<Change>,
        progress: Option<Arc<Progress>>,
        mut entry: Entry,
        idle: Duration,
    ) -> Response<Body> {
        let Answered { reply: Reply { response, tunnel }, link, ticket } = answered;
        let (mut head, source) = response.into_parts();
        let chosen = strip_hop_by_hop(&mut head.headers);
        head.version = Version::HTTP_11;
        entry.status = head.status;
        let Some(server_side) = tunnel else {
            if let Some(denied) = change.and_then(|change| change.denied(head.status)) {
                entry.status = denied.status();
                return denied;
            }
            let flow = Flow::new(source, idle).of_response(progress);
            // A server that refuses a request early may never read its body (RFC 9112, 9.5).
            let ends_upload = flow.upload() != Upload::Complete
                && head.status.as_u16() >= 300
                && !authenticates_connection(&head.headers);
            if ends_upload {
                head.headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
            let download = Download { flow, link: Some(link), ends_upload, entry, _ticket: ticket };
            return Response::from_parts(head, Body::Download(Box::new(download)));
        };
        let Some(change) = change else {
            entry.status = StatusCode::BAD_GATEWAY;
            return text(entry.status, "the server switched protocols without being asked\n");
        };
        change.agree(&mut head, chosen);
        entry.status = head.status;
        self.client.open_gate();
        let client = Arc::clone(self.client);
        tokio::spawn(async move {
            // Until both are done, the connection counts, and so does the request at its server.
            if let (Some(client_side), Some(server_side)) = (change.client.await, server_side.await)
            {
                relay(client_side, server_side, idle).await;
            }
            drop((client, ticket, entry));
            link.release(Upload::Abandoned);
        });
        Response::from_parts(head, Body::Full(Bytes::new()))
    }
}

/// What stays the same over all attempts of a request.
struct Exchange<'a> {
    context: &'a Context<'a>,
    rules: &'a config::Service,
    interims: &'a Interims,
    progress: Option<&'a Progress>,
    changes_protocol: bool,
}

impl Exchange<'_> {
    /// Asks one server after another until one answers or the retry rules say stop.
    async fn ask_servers(
        &self,
        mut request: Request<Body>,
        hash: u64,
        sticky_to: Option<u64>,
        entry: &mut Entry,
    ) -> Result<Answered, Refusal> {
        let service = &self.context.route.service;
        let can_repeat = request.body().is_end_stream()
            && request.method().is_idempotent()
            && !self.changes_protocol;
        let authenticated_at = self.context.client.authenticated_at(service);
        let is_authenticated = self.rules.protocol == Protocol::Http1
            && (authenticated_at.is_some() || authenticates_connection(request.headers()));
        let (mut attempts, mut busy) = (Attempts::new(service, self.rules, can_repeat), None);
        let refusal = loop {
            let mut ticket = match attempts.pick(hash, authenticated_at.or(sticky_to)) {
                Ok(ticket) => ticket,
                Err(refusal) => break refusal,
            };
            entry.server = Some(Arc::clone(&ticket.server));
            entry.tries += 1;
            let again = can_repeat.then(|| copy(&request));
            let upstream = self.upstream(&ticket.server, is_authenticated);
            request = match self.attempt(upstream, request, again.as_ref()).await {
                Ok((reply, link)) => {
                    let is_busy = attempts.answered(&mut ticket, reply.response.status().as_u16());
                    let answered = Answered { reply, link, ticket };
                    let Some(again) = again.filter(|_| is_busy) else { return Ok(answered) };
                    busy = Some(answered);
                    again
                }
                Err(Failed::Unreached(unsent, why)) => {
                    attempts.unreached(&mut ticket, &why);
                    *unsent
                }
                Err(Failed::Lost(what, why)) => {
                    let repeats = attempts.lost(&mut ticket, what, &why).is_ok();
                    let Some(again) = again.filter(|_| repeats) else {
                        break (StatusCode::BAD_GATEWAY, what);
                    };
                    again
                }
                Err(Failed::Silent) => {
                    ticket.failed();
                    break retry::SILENT;
                }
                Err(Failed::Refused(refusal)) => break refusal,
            };
        };
        busy.ok_or(refusal)
    }

    fn upstream<'a>(&'a self, server: &'a Arc<Server>, is_authenticated: bool) -> Upstream<'a> {
        let Context { client, route, .. } = self.context;
        let header =
            |version| ProxyHeader::Client { version, from: client.address, to: client.local() };
        let proxy_header = self.rules.proxy_protocol.map(header);
        let pool = match is_authenticated || proxy_header.is_some() {
            true => client.private_pool(&route.service, server, is_authenticated),
            false => Arc::clone(&server.pool),
        };
        Upstream { server, rules: self.rules, pool, proxy_header }
    }

    /// Sends the request to one server. If a connection turns out to be closed, another is used.
    /// `again` is the same request, if a server may receive it twice.
    async fn attempt(
        &self,
        upstream: Upstream<'_>,
        mut request: Request<Body>,
        mut again: Option<&Request<Body>>,
    ) -> Result<(Reply, Link), Failed> {
        let is_http2 = self.rules.protocol == Protocol::Http2;
        for count in 0..if is_http2 { CONNECTIONS_MAX } else { 2 } {
            // If one idle HTTP/1 connection was closed, the others probably are too.
            let kept = if count == 0 || is_http2 { upstream.kept().await } else { None };
            let was_kept = kept.is_some();
            let channel = match kept {
                Some(channel) => channel,
                None => match upstream.open().await {
                    Ok(channel) => channel,
                    Err(why) => return Err(Failed::Unreached(Box::new(request), why.to_string())),
                },
            };
            let sent = tokio::select! {
                biased;
                sent = upstream.send(channel, request, self.interims) => sent,
                () = self.response_is_late() => Err(self.client_fault().unwrap_or(Failed::Silent))?,
            };
            let failure = match sent {
                Ok((mut reply, link)) => {
                    let settled = settle(reply.response.headers_mut());
                    settled.map_err(|why| Failed::Lost(retry::UNREADABLE, why.to_owned()))?;
                    return Ok((reply, link));
                }
                Err(failure) => self.client_fault().map_or(Ok(failure), Err)?,
            };
            request = match failure {
                Failure::Unsent(unsent) => *unsent,
                Failure::Lost(why) => match again.take().filter(|_| was_kept) {
                    Some(again) => copy(again),
                    None => return Err(Failed::Lost(retry::LOST, why)),
                },
                Failure::Unreadable(why) => return Err(Failed::Lost(retry::UNREADABLE, why)),
                Failure::NoTunnel => return Err(Failed::Refused(NO_TUNNEL)),
            };
        }
        Err(Failed::Unreached(Box::new(request), "it turned the request away".to_owned()))
    }

    /// A long upload is no long silence: the server's time begins when it has everything.
    async fn response_is_late(&self) {
        if let Some(progress) = self.progress {
            progress.upload_ended().await;
        }
        tokio::time::sleep(self.rules.timeout.answer.0).await;
    }

    /// The failure of the request's own body, if it has failed.
    fn client_fault(&self) -> Option<Failed> {
        let Upload::Failed(kind) = self.progress?.upload() else { return None };
        Some(Failed::Refused(match kind {
            ErrorKind::FileTooLarge => TOO_LARGE,
            ErrorKind::TimedOut => BODY_LATE,
            _ => BODY_BROKEN,
        }))
    }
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

/// The hash of what the service keeps together.
fn client_hash(origin: &Origin, by: &HashBy, request: &Request<Source>) -> u64 {
    let address = || hash::of(origin.client.to_string().as_bytes());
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
