//! A proxy that clients are set to use: for HTTP by whole URLs, for everything else by CONNECT.
//!
//! Such a proxy stands inside and asks for others, so what it may reach is the point. Names are
//! resolved here, once, and the addresses are judged: those inside (this machine, private networks,
//! those of the local link, where clouds keep their secrets) are refused unless they are listed.

use crate::config::{self, Network};
use crate::http::{Body, Flow, Source, announce_body, settle, strip_hop_by_hop, text};
use crate::net::io::{Io, Stream};
use crate::net::listen::{About, Open, Serve, Served, stopped};
use crate::net::relay::relay;
use crate::net::tls::covers;
use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::{HOST, HeaderValue, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE: Duration = Duration::from_secs(600);

/// What a forward proxy's port serves.
#[derive(Debug)]
pub struct Gateway {
    about: config::Forward,
}

type Refused = (StatusCode, String);

impl Gateway {
    /// The proxy of `about`.
    pub fn new(about: &config::Forward) -> Gateway {
        Gateway { about: about.clone() }
    }

    /// Whether this host and port may be asked for at all.
    fn permits(&self, host: &str, port: u16) -> Result<(), Refused> {
        let config::Forward { allow, deny, ports, .. } = &self.about;
        let any = |patterns: &[String]| patterns.iter().any(|pattern| covers(pattern, host));
        let refused = |why: String| Err((StatusCode::FORBIDDEN, why));
        if !ports.contains(&port) {
            return refused(format!("port {port} may not be reached through this proxy\n"));
        }
        if any(deny) || !(allow.is_empty() || any(allow)) {
            return refused(format!("{host} may not be reached through this proxy\n"));
        }
        Ok(())
    }

    async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Refused> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        self.permits(host, port)?;
        let failed = |why: String| (StatusCode::BAD_GATEWAY, format!("{host}: {why}\n"));
        let connecting = async {
            let found = tokio::net::lookup_host((host, port)).await;
            let found: Vec<SocketAddr> =
                found.map_err(|error| failed(error.to_string()))?.collect();
            let may = |address: &SocketAddr| may_reach(address.ip(), &self.about.inside);
            let allowed: Vec<SocketAddr> = found.into_iter().filter(may).collect();
            if allowed.is_empty() {
                let why = format!(
                    "{host} is an internal address, which this proxy does not connect to\n"
                );
                return Err((StatusCode::FORBIDDEN, why));
            }
            TcpStream::connect(&*allowed).await.map_err(|error| failed(error.to_string()))
        };
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        let stream =
            connected.unwrap_or_else(|_| Err(failed("no connection in time".to_owned())))?;
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }

    /// CONNECT: a tunnel.
    async fn tunnel(
        &self,
        open: Arc<Open>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Refused> {
        let authority = request.uri().authority();
        let target = authority.and_then(|it| Some((it.host().to_owned(), it.port_u16()?)));
        let Some((host, port)) = target else {
            return Err((StatusCode::BAD_REQUEST, "CONNECT needs a host and a port\n".to_owned()));
        };
        let server = self.connect(&host, port).await?;
        let client = hyper::upgrade::on(request);
        tokio::spawn(async move {
            // The client may have left before it heard that the way is free.
            if let Ok(client) = client.await {
                relay(TokioIo::new(client), server, IDLE).await;
            }
            drop(open);
        });
        Ok(Response::new(Body::Full(Bytes::new())))
    }

    /// A request with a whole URL.
    async fn fetch(&self, request: Request<Incoming>) -> Result<Response<Body>, Refused> {
        let (mut parts, body) = request.into_parts();
        let authority = parts.uri.authority().filter(|_| parts.uri.scheme_str() == Some("http"));
        let Some(authority) = authority.cloned() else {
            let what = "this is a proxy: ask it for http://host/path, or CONNECT\n";
            return Err((StatusCode::BAD_REQUEST, what.to_owned()));
        };
        let server = self.connect(authority.host(), authority.port_u16().unwrap_or(80)).await?;
        strip_hop_by_hop(&mut parts.headers);
        // These credentials are meant for us, and must not reach the site.
        parts.headers.remove(PROXY_AUTHORIZATION);
        let host = authority.as_str().rsplit('@').next().unwrap_or_default();
        if let Ok(host) = HeaderValue::from_bytes(host.as_bytes()) {
            // RFC 9112, 3.2.2: the URL counts, whatever the header says.
            parts.headers.insert(HOST, host);
        }
        parts.uri = parts.uri.path_and_query().cloned().map_or_else(Uri::default, Uri::from);
        let body = match body.is_end_stream() {
            true => Body::Full(Bytes::new()),
            false => {
                announce_body(&mut parts.headers);
                Body::Upload(Box::new(Flow::new(Source::Http1(body), IDLE)))
            }
        };
        let failed =
            |error: hyper::Error| (StatusCode::BAD_GATEWAY, format!("{authority}: {error}\n"));
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(server)).await.map_err(failed)?;
        // How it ended is told to the request below.
        tokio::spawn(async move { drop(connection.await) });
        let sent = sender.send_request(Request::from_parts(parts, body)).await;
        let (mut parts, body) = sent.map_err(failed)?.into_parts();
        let settled = settle(&mut parts.headers);
        settled.map_err(|why| (StatusCode::BAD_GATEWAY, format!("{authority}: {why}\n")))?;
        strip_hop_by_hop(&mut parts.headers);
        parts.headers.remove(PROXY_AUTHENTICATE);
        Ok(Response::from_parts(
            parts,
            Body::Upload(Box::new(Flow::new(Source::Http1(body), IDLE))),
        ))
    }

    async fn answer(
        self: Arc<Self>,
        open: Arc<Open>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        let answered = match *request.method() {
            Method::CONNECT => self.tunnel(open, request).await,
            _ => self.fetch(request).await,
        };
        Ok(answered.unwrap_or_else(|(status, why)| text(status, why)))
    }
}

impl Serve for Gateway {
    fn connections_max(&self) -> usize {
        self.about.connections
    }

    fn terms(&self) -> String {
        format!("{:?}", self.about)
    }

    fn serve(self: Arc<Self>, stream: TcpStream, about: About) -> Served {
        Box::pin(async move {
            let client = about.client.ip();
            if !self.about.clients.iter().any(|network| network.contains(client)) {
                tracing::debug!(%client, "not a client of this proxy");
                return;
            }
            let _ = stream.set_nodelay(true);
            let mut io = Io::new(Stream::Plain(stream));
            io.limit_sending(IDLE);
            io.guard(Arc::default());
            let open = Arc::new(about.open);
            let service =
                service_fn(move |request| Arc::clone(&self).answer(Arc::clone(&open), request));
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(HEAD_TIMEOUT)
                .serve_connection(TokioIo::new(io), service)
                .with_upgrades();
            let mut connection = std::pin::pin!(connection);
            // A client that breaks off needs no answer.
            tokio::select! {
                _ = connection.as_mut() => return,
                () = stopped(about.stop) => connection.as_mut().graceful_shutdown(),
            }
            drop(connection.await);
        })
    }
}

/// Whether a proxy may lead to `address`, given the networks inside that are open.
fn may_reach(address: IpAddr, open: &[Network]) -> bool {
    !is_inside(address) || open.iter().any(|network| network.contains(address))
}

/// Whether an address means something only here: this machine, this link, this organisation.
fn is_inside(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => is_inside_v4(address),
        IpAddr::V6(address) => {
            let [first, second, .., high, low] = address.segments();
            // 64:ff9b::/96 leads to the IPv4 address in its last bits (RFC 6052).
            let embedded = Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low));
            address == Ipv6Addr::UNSPECIFIED
                || address == Ipv6Addr::LOCALHOST
                || address.is_multicast()
                || first & 0xfe00 == 0xfc00
                || first & 0xffc0 == 0xfe80
                || (first == 0x64 && second == 0xff9b && is_inside_v4(embedded))
        }
    }
}

fn is_inside_v4(address: Ipv4Addr) -> bool {
    let [first, second, ..] = address.octets();
    first == 0
        || address.is_loopback()
        || address.is_private()
        || address.is_link_local()
        || address.is_multicast()
        || address.is_broadcast()
        || (first == 100 && second & 0xc0 == 64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn gateway(text: &str) -> Gateway {
        let text = format!("[[forward]]\nlisten = \"127.0.0.1:3128\"\n{text}");
        Gateway::new(&Config::parse(&text).expect("a configuration").forward[0])
    }

    #[test]
    fn hosts_and_ports_are_judged_by_the_rules() {
        let open = gateway("");
        assert!(open.permits("a.example", 443).is_ok());
        assert!(open.permits("a.example", 25).is_err());
        let closed = gateway("allow = [\"*.example\"]\ndeny = [\"b.example\"]");
        assert!(closed.permits("a.example", 443).is_ok());
        assert!(closed.permits("B.example", 443).is_err());
        assert!(closed.permits("a.test", 443).is_err());
    }

    #[test]
    fn inside_addresses_need_to_be_listed() {
        let may =
            |address: &str, open: &[Network]| may_reach(address.parse().expect("an address"), open);
        for address in ["127.0.0.1", "10.0.0.1", "192.168.0.1", "::1", "fd00::1", "fe80::1"] {
            assert!(!may(address, &[]), "{address}");
        }
        for address in ["::ffff:127.0.0.1", "64:ff9b::7f00:1", "100.64.0.1", "0.0.0.0"] {
            assert!(!may(address, &[]), "{address}");
        }
        assert!(may("192.0.2.1", &[]) && may("2001:db8::1", &[]));
        let open = [Network::read("127.0.0.0/8").expect("a network")];
        assert!(may("127.0.0.1", &open) && !may("10.0.0.1", &open));
    }
}
