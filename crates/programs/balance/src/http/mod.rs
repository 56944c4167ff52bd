//! A port that speaks HTTP: which service a request is for, and how it gets there.
//!
//! ```text
//! client ─▶ plain ──────────────────────────────────────────▶ server     simple HTTP/1.1 requests
//!        ├▶ hyper (HTTP/1) ─┬▶ answer ─▶ proxy ─▶ link ─────▶ server     everything else
//!        └▶ http2::server ──┘          └▶ redirect, pac
//! ```

mod access;
mod body;
mod client;
mod declared;
mod flow;
mod forwarded;
mod headers;
mod http2;
mod interim;
mod limit;
mod link;
mod pac;
mod plain;
mod pool;
mod prepare;
mod proxy;
mod redirect;
mod retry;
mod route;
mod upgrade;

pub use access::{AccessLog, Entry};
pub use body::Body;
pub use client::Listener;
pub(crate) use declared::settle;
pub use flow::{Flow, Source};
pub(crate) use headers::{announce_body, strip_hop_by_hop};
pub use limit::Limiter;
pub use pool::Pool;

use crate::config::{self, Answer};
use crate::net::tls;
use crate::registry::Registry;
use bytes::Bytes;
use client::Client;
use forwarded::Origin;
use h2::ext::Protocol;
use hyper::body::Body as _;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request, Response, StatusCode, Version};
use interim::Interims;
use route::{HeaderEdits, Route};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use upgrade::Tunnel;

/// What a port serves, made from its configuration. A reload replaces it.
pub struct Site {
    about: config::Http,
    /// The most specific ones come first.
    routes: Vec<Route>,
    /// For responses to requests that have no route.
    response_headers: HeaderEdits,
    tls: Option<TlsAcceptor>,
    limiter: Option<Arc<Limiter>>,
    log: AccessLog,
}

/// A client's request in any version of HTTP.
struct Inbound {
    request: Request<Source>,
    interims: Interims,
    /// The client's side of the tunnel, if it asks to change the protocol.
    tunnel: Option<Tunnel>,
}

impl Site {
    /// Makes what `about` describes of the services in `registry`.
    pub fn new(
        about: &config::Http,
        registry: &Registry,
        limiter: Option<Arc<Limiter>>,
        log: AccessLog,
    ) -> Result<Site, String> {
        let tls = tls::acceptor(&about.tls, &[b"h2", b"http/1.1"])?;
        let listed = about.route.iter().map(|route| (Some(route), &route.service));
        let mut routes = Vec::new();
        for (route, service) in listed.chain(about.service.iter().map(|name| (None, name))) {
            let service = registry.service(service);
            let service = service.ok_or_else(|| format!("{}: no such service", about.listen))?;
            routes.push(Route::new(about, route, service));
        }
        routes.sort_by_key(|route| std::cmp::Reverse(route.specificity()));
        let response_headers = HeaderEdits::new([&about.response_headers]);
        Ok(Site { about: about.clone(), routes, response_headers, tls, limiter, log })
    }

    fn route(&self, host: &str, path: &str) -> Option<&Route> {
        let host = without_port(host);
        self.routes.iter().find(|route| route.matches(host, path))
    }

    /// Where a request goes, or the response that refuses it.
    fn admit(
        &self,
        request: &mut Request<Source>,
        origin: &Origin,
    ) -> Result<&Route, Box<Response<Body>>> {
        let refuse = |status, what: &'static str| Box::new(text(status, what));
        let bad = |what| refuse(StatusCode::BAD_REQUEST, what);
        check_target(request).map_err(bad)?;
        let has_body = !request.body().has_ended();
        let length = declared::request_length(request.headers_mut(), has_body).map_err(bad)?;
        if request.method() == Method::CONNECT
            && request.extensions().get::<Protocol>().is_none_or(|it| it.as_str() == "h2c")
        {
            let what = "this is not a forward proxy, so it does not support CONNECT\n";
            let mut response = refuse(StatusCode::METHOD_NOT_ALLOWED, what);
            // What an HTTP/1 client sends next need not be HTTP.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            return Err(response);
        }
        if let Some(limiter) = &self.limiter
            && let Err(wait) = limiter.request(origin.client)
        {
            let what = "too many requests; slow down\n";
            let mut response = refuse(StatusCode::TOO_MANY_REQUESTS, what);
            response.headers_mut().insert(RETRY_AFTER, wait.as_secs().max(1).into());
            return Err(response);
        }
        if length.zip(self.about.body_max).is_some_and(|(length, max)| length > max) {
            let (status, what) = proxy::TOO_LARGE;
            return Err(refuse(status, what));
        }
        let path = if request.uri().path() == "*" { "/" } else { request.uri().path() };
        let route = self.route(&host(request), path);
        route.ok_or_else(|| refuse(StatusCode::NOT_FOUND, "no service has this host and path\n"))
    }
}

/// Answers a request that the plain relay did not take.
async fn answer(client: &Arc<Client>, mut inbound: Inbound) -> Response<Body> {
    let site = client.site();
    let request = &mut inbound.request;
    let asked = HeaderValue::try_from(host(request)).ok().filter(|host| !host.is_empty());
    let trusted = &site.about.trusted_proxies;
    let origin = Origin::new(client.ip(), client.secure, asked, request.headers(), trusted);
    let address = match origin.client == client.ip() {
        true => client.address,
        false => SocketAddr::new(origin.client, 0),
    };
    let mut entry = Entry::new(&site.log, address, request);
    let (mut response, edits) = match site.admit(request, &origin) {
        Err(refusal) => (*refusal, &site.response_headers),
        Ok(route) => {
            entry.service = Some(Arc::clone(&route.service));
            let response = match route.answer {
                Answer::Proxy => {
                    let context = proxy::Context { client, site: &site, route, origin: &origin };
                    let mut response = context.forward(inbound, entry).await;
                    route.response_headers.apply(response.headers_mut(), &origin);
                    return response;
                }
                Answer::Redirect => {
                    redirect::answer(route, request, StatusCode::TEMPORARY_REDIRECT)
                }
                Answer::PermanentRedirect => {
                    redirect::answer(route, request, StatusCode::PERMANENT_REDIRECT)
                }
                Answer::Pac => pac::answer(&route.service, request),
            };
            (response, &route.response_headers)
        }
    };
    edits.apply(response.headers_mut(), &origin);
    entry.answered(response.status(), response.body().size_hint().lower());
    response
}

/// Checks that a request names one host and a target that every server reads in the same way.
fn check_target(request: &Request<Source>) -> Result<(), &'static str> {
    let mut hosts = request.headers().get_all(HOST).iter();
    let (first, second) = (hosts.next(), hosts.next());
    if second.is_some() || (first.is_none() && request.version() == Version::HTTP_11) {
        return Err("a request must name one host\n");
    }
    if first.is_some_and(|host| !host.as_bytes().is_ascii()) {
        return Err("the host is not in ASCII; write an international name as xn--...\n");
    }
    if request.uri().authority().is_some_and(|authority| authority.as_str().contains('@')) {
        return Err("the target must not contain a user name\n");
    }
    if request.uri().path() == "*" && request.method() != Method::OPTIONS {
        return Err("only OPTIONS can have the target *\n");
    }
    Ok(())
}

/// The host that a request is for, with its port if it has one.
fn host(request: &Request<Source>) -> String {
    let header = || request.headers().get(HOST)?.to_str().ok();
    let authority = request.uri().authority().map(|authority| authority.as_str());
    authority.or_else(header).unwrap_or_default().to_owned()
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

/// A short answer of our own.
pub(crate) fn text(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::Full(text.into()));
    *response.status_mut() = status;
    let plain = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_no_part_of_a_host() {
        let hosts = ["a.b:80", "a.b", "[::1]:80", "[::1]"].map(without_port);
        assert_eq!(hosts, ["a.b", "a.b", "[::1]", "[::1]"]);
    }
}
