//! A port that speaks HTTP: which service a request is for, and how it gets there.

mod access;
mod body;
mod declared;
mod headers;
mod limit;
mod pac;
mod plain;
mod pool;
mod proxy;
mod redirect;
mod streams;
mod upgrade;

pub use access::{AccessLog, Entry};
pub use body::{Body, Flow};
pub(crate) use declared::settle;
pub(crate) use headers::strip_hop_by_hop;
pub use limit::Limiter;
pub use pool::Pool;

use crate::config::{self, Answer};
use crate::net::alarm::after;
use crate::net::io::{Io, Stream};
use crate::net::listen::{About, Open, Serve, Served};
use crate::net::{proxy_protocol, tls};
use crate::registry::{Registry, Service};
use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::ext::Protocol;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST, HeaderValue, RETRY_AFTER};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, Version};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use streams::Streams;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

/// Requests at a time on an HTTP/2 connection.
const STREAMS_MAX: u32 = 200;
/// How often a silent HTTP/2 client is asked whether it is still there.
const PING_EVERY: Duration = Duration::from_secs(30);

/// What a port serves, made from its configuration once. Connections keep the one they began with.
pub struct Site {
    about: config::Http,
    routes: Vec<Route>,
    tls: Option<TlsAcceptor>,
    limiter: Option<Arc<Limiter>>,
    log: AccessLog,
}

struct Route {
    host: Option<String>,
    path: String,
    answer: Answer,
    service: Arc<Service>,
}

/// A client's connection, as its requests see it.
struct Client {
    site: Arc<Site>,
    address: SocketAddr,
    /// Its IP address, as servers are told it.
    forwarded: HeaderValue,
    /// Lets everything through once HTTP ends on it; HTTP/2 needs no such gate.
    gate: Option<Arc<AtomicBool>>,
    _open: Open,
}

impl Site {
    /// Makes what `about` describes of the services in `registry`.
    pub fn new(
        about: &config::Http,
        registry: &Registry,
        limiter: Option<Arc<Limiter>>,
        log: AccessLog,
    ) -> std::result::Result<Site, String> {
        let tls = tls::acceptor(&about.tls, &[b"h2", b"http/1.1"])?;
        let route = |host: &Option<String>, path: &str, answer, service: &str| {
            let service = registry.service(service);
            let service = service.ok_or_else(|| format!("{}: no such service", about.listen))?;
            Ok::<_, String>(Route { host: host.clone(), path: path.to_owned(), answer, service })
        };
        let mut routes = Vec::new();
        for it in &about.route {
            routes.push(route(&it.host, &it.path, it.answer, &it.service)?);
        }
        if let Some(service) = &about.service {
            routes.push(route(&None, "/", Answer::Proxy, service)?);
        }
        // What says more comes first: a host before none, a whole one before a star, longer paths.
        routes.sort_by_key(|route| {
            let host = route.host.as_ref().map(|host| (!host.starts_with("*."), host.len()));
            std::cmp::Reverse((host, route.path.len()))
        });
        Ok(Site { about: about.clone(), routes, tls, limiter, log })
    }

    fn route(&self, host: &str, path: &str) -> Option<&Route> {
        let host = without_port(host);
        let fits = |route: &&Route| {
            let host_fits = route.host.as_ref().is_none_or(|pattern| tls::covers(pattern, host));
            host_fits && is_below(path, &route.path)
        };
        self.routes.iter().find(fits)
    }

    async fn connection(self: Arc<Self>, mut stream: TcpStream, about: About) -> Result<()> {
        let (head_timeout, send_timeout) = (self.about.head_timeout.0, self.about.send_timeout.0);
        let head_until = after(head_timeout);
        let greeted = async {
            let mut address = about.client;
            // Small answers should not wait for more to come. A socket that can't do it still works.
            let _ = stream.set_nodelay(true);
            if self.about.proxy_protocol {
                address = proxy_protocol::read(&mut stream).await?.unwrap_or(address);
            }
            let Some(tls) = &self.tls else {
                let mut io = Io::new(Stream::Plain(stream));
                let http2 = io.speaks_http2().await?;
                return Ok::<_, Error>((io, http2, address));
            };
            let stream = tls.accept(stream).await?;
            let http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
            Ok((Io::new(Stream::Tls(Box::new(stream.into()))), http2, address))
        };
        let greeted = tokio::time::timeout_at(head_until, greeted).await;
        let (mut io, http2, address) = greeted.map_err(|_| Error::from(ErrorKind::TimedOut))??;
        io.limit_sending(send_timeout);
        let gate = (!http2).then(Arc::<AtomicBool>::default);
        let mut stop = about.stop;
        let forwarded = HeaderValue::try_from(address.ip().to_canonical().to_string());
        let forwarded = forwarded.map_err(Error::other)?;
        let (site, _open) = (Arc::clone(&self), about.open);
        let client = Arc::new(Client { site, address, forwarded, gate, _open });
        if let Some(gate) = &client.gate {
            if plain::serve(&client, &mut io, &stop, head_until).await? == plain::Next::Ended {
                return Ok(());
            }
            io.guard(Arc::clone(gate));
        }
        let service = service_fn(move |request| answer(Arc::clone(&client), request));
        let head_max = self.about.head_max;
        let stopping = async move {
            // The sender lives as long as the whole balancer.
            let _ = stop.wait_for(|stop| *stop).await;
        };
        // Errors of a connection are its client's business: it went away, or sent what was refused.
        if http2 {
            let connection = http2::Builder::new(Streams { send_timeout })
                .timer(TokioTimer::new())
                .max_header_list_size(head_max as u32)
                .max_concurrent_streams(STREAMS_MAX)
                .enable_connect_protocol()
                .keep_alive_interval(PING_EVERY)
                .serve_connection(TokioIo::new(io), service);
            let mut connection = std::pin::pin!(connection);
            tokio::select! {
                _ = connection.as_mut() => return Ok(()),
                () = stopping => connection.as_mut().graceful_shutdown(),
            }
            let _ = connection.await;
        } else {
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(head_timeout)
                .max_header_size(head_max)
                .max_buf_size(head_max + 8_192)
                .serve_connection(TokioIo::new(io), service)
                .with_upgrades();
            let mut connection = std::pin::pin!(connection);
            tokio::select! {
                // The request that was handed over is read before the connection may count as idle.
                biased;
                _ = connection.as_mut() => return Ok(()),
                () = stopping => connection.as_mut().graceful_shutdown(),
            }
            let _ = connection.await;
        }
        Ok(())
    }
}

impl Serve for Site {
    fn connections_max(&self) -> usize {
        self.about.connections
    }

    fn serve(self: Arc<Self>, stream: TcpStream, about: About) -> Served {
        Box::pin(async move {
            let client = about.client;
            if let Err(error) = self.connection(stream, about).await {
                tracing::debug!(%client, %error, "a connection came to nothing");
            }
        })
    }
}

async fn answer(
    client: Arc<Client>,
    request: Request<Incoming>,
) -> std::result::Result<Response<Body>, Infallible> {
    let site = Arc::clone(&client.site);
    let mut entry = Entry::new(&site.log, client.address, &request);
    let response = match judge(&client, &request) {
        Err(refusal) => *refusal,
        Ok(route) => {
            entry.service = Some(Arc::clone(&route.service));
            match route.answer {
                Answer::Proxy => return Ok(proxy::forward(&client, route, request, entry).await),
                Answer::Redirect => {
                    redirect::answer(route, &request, StatusCode::TEMPORARY_REDIRECT)
                }
                Answer::PermanentRedirect => {
                    redirect::answer(route, &request, StatusCode::PERMANENT_REDIRECT)
                }
                Answer::Pac => pac::answer(&route.service, &request),
            }
        }
    };
    entry.answered(response.status(), response.body().size_hint().lower());
    Ok(response)
}

/// Where a request goes, or why it goes nowhere.
fn judge<'a>(
    client: &'a Client,
    request: &Request<Incoming>,
) -> std::result::Result<&'a Route, Box<Response<Body>>> {
    let site = &client.site;
    let body_max = site.about.body_max.unwrap_or(u64::MAX);
    let mut hosts = request.headers().get_all(HOST).iter();
    let (first, second) = (hosts.next(), hosts.next());
    if second.is_some() || (first.is_none() && request.version() == Version::HTTP_11) {
        return Err(Box::new(text(StatusCode::BAD_REQUEST, "a request must name one host\n")));
    }
    if first.is_some_and(|host| !host.as_bytes().is_ascii()) {
        let what = "the host is not in ASCII; write an international name as xn--...\n";
        return Err(Box::new(text(StatusCode::BAD_REQUEST, what)));
    }
    if request.method() == Method::CONNECT && request.extensions().get::<Protocol>().is_none() {
        let what = "this is no forward proxy; it can't CONNECT elsewhere\n";
        let mut response = text(StatusCode::METHOD_NOT_ALLOWED, what);
        if request.version() != Version::HTTP_2 {
            // What the client sends next need not be HTTP.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        return Err(Box::new(response));
    }
    if let Some(limiter) = &site.limiter
        && let Err(wait) = limiter.request(client.address.ip())
    {
        let mut response = text(StatusCode::TOO_MANY_REQUESTS, "too many requests; slow down\n");
        response.headers_mut().insert(RETRY_AFTER, wait.as_secs().max(1).into());
        return Err(Box::new(response));
    }
    if request.body().size_hint().lower() > body_max {
        return Err(Box::new(text(
            StatusCode::PAYLOAD_TOO_LARGE,
            "the body is larger than allowed here\n",
        )));
    }
    let route = site.route(&host(request), request.uri().path());
    route
        .ok_or_else(|| Box::new(text(StatusCode::NOT_FOUND, "no service has this host and path\n")))
}

/// The host that a request is for, with its port if it has one.
fn host(request: &Request<Incoming>) -> String {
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

/// Whether `path` is `parent` or lies below it, by whole segments.
fn is_below(path: &str, parent: &str) -> bool {
    let parent = parent.strip_suffix('/').unwrap_or(parent);
    path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// A short answer of our own.
pub(crate) fn text(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::Full(text.into()));
    *response.status_mut() = status;
    let plain = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

impl Client {
    fn ip(&self) -> IpAddr {
        self.address.ip().to_canonical()
    }

    /// HTTP ends here; what follows is passed on as it is.
    fn open_gate(&self) {
        if let Some(gate) = &self.gate {
            gate.store(true, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_match_by_whole_segments() {
        assert!(is_below("/", "/") && is_below("/a", "/"));
        assert!(
            is_below("/api", "/api") && is_below("/api/x", "/api") && is_below("/api/x", "/api/")
        );
        assert!(!is_below("/apis", "/api") && !is_below("/", "/api"));
    }

    #[test]
    fn a_port_is_no_part_of_a_host() {
        let hosts = ["a.b:80", "a.b", "[::1]:80", "[::1]"].map(without_port);
        assert_eq!(hosts, ["a.b", "a.b", "[::1]", "[::1]"]);
    }
}
