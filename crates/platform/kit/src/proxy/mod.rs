//! Learns from a trusted proxy who its client is.
//!
//! A proxy that passes bytes through names the client in a header of the PROXY [`protocol`]. One
//! that speaks HTTP names it in `X-Forwarded-For`. Each listener is told which of the two it gets,
//! because a client can send either of them through a proxy that does not write it.
//!
//! A request that shows signs of any other proxy has an unknown address, and so has one for which a
//! trusted proxy names none. Otherwise everyone behind a proxy would meet a condition that is meant
//! for the proxy's network.

pub mod protocol;

pub use axum::http::HeaderName;

use crate::Connection;
use axum::http::{HeaderMap, HeaderValue, header};
use base::Bytes;
use ipnet::IpNet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncRead;

/// How long a proxy may take to send the header of the PROXY protocol.
const HEADER_TIME_MAX: Duration = Duration::from_secs(5);

/// The headers by which a proxy shows itself, besides those that begin with `x-forwarded-`.
const SIGNS_OF_PROXY: [&str; 5] =
    ["forwarded", "via", "x-real-ip", "x-client-ip", "true-client-ip"];

/// Some addresses and networks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Networks(Arc<[IpNet]>);

/// The proxies in front of one listener. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proxies {
    /// Those whose connections must begin with a header of the PROXY protocol.
    pub protocol_from: Networks,
    /// Those whose `X-Forwarded-For` and `X-Forwarded-Proto` count.
    pub headers_from: Networks,
    /// The header with the name of a user who has logged in at a proxy, and the proxies that set it.
    pub user_header: Option<(HeaderName, Networks)>,
}

impl Networks {
    /// Reads addresses such as `10.0.0.7`, and networks such as `10.0.0.0/24`.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Networks, String> {
        let parse = |text: &str| {
            let single = || text.parse().ok().map(|it: IpAddr| it.to_canonical().into());
            text.parse().ok().or_else(single).ok_or_else(|| {
                format!("`{text}` is neither an IP address nor a network such as 10.0.0.0/24")
            })
        };
        texts.into_iter().map(parse).collect::<Result<_, _>>().map(Networks)
    }

    /// Whether the address is among them.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address.to_canonical()))
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Proxies {
    /// Whether the listener has any.
    pub fn exist(&self) -> bool {
        !self.protocol_from.is_empty() || !self.headers_from.is_empty()
    }

    /// The address of the client behind a new connection from `peer`, or `None` if a proxy names
    /// none. It reads nothing from a peer that is no proxy. After an error, close the connection.
    pub async fn client_of(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        peer: SocketAddr,
    ) -> io::Result<Option<SocketAddr>> {
        if !self.protocol_from.contains(peer.ip()) {
            return Ok(Some(peer));
        }
        let named = tokio::time::timeout(HEADER_TIME_MAX, protocol::read(stream)).await;
        let named = named.unwrap_or_else(|elapsed| Err(elapsed.into())).inspect_err(|error| {
            // A health check may connect and leave.
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::TimedOut) {
                static WARNED: std::sync::Once = std::sync::Once::new();
                WARNED.call_once(|| {
                    tracing::warn!(
                        %peer, %error,
                        "connections of a trusted proxy are closed unless they begin with the PROXY \
                         protocol's header; turn it on there, or correct [proxies]"
                    );
                });
            }
        })?;
        Ok(named.map(|it| SocketAddr::new(it.ip().to_canonical(), it.port())))
    }
}

impl Connection {
    /// The address that conditions and hosts are compared with, if it is known.
    pub fn client_ip(&self) -> Option<IpAddr> {
        self.is_address_known.then(|| self.address.ip())
    }

    /// The connection as one HTTP request on it has it, after what a trusted proxy says in its
    /// headers. A user that the proxy names replaces the request's own login.
    pub fn forwarded(&self, headers: &mut HeaderMap) -> Connection {
        let (mut connection, peer) = (self.clone(), self.address.ip());
        let Some(proxies) = self.proxies.as_deref().filter(|it| it.headers_from.contains(peer))
        else {
            connection.is_address_known &= !headers.keys().any(is_sign_of_proxy);
            return connection;
        };
        // Each proxy appends its own peer. What precedes the first one that is no proxy may be forged.
        connection.is_address_known = false;
        for hop in from_the_last(headers, "x-forwarded-for").map(parse_hop) {
            connection.is_address_known = hop.is_some();
            let Some(hop) = hop else { break };
            // The proxy's port stays, since it tells one connection from another.
            connection.address.set_ip(hop);
            if !proxies.headers_from.contains(hop) {
                break;
            }
        }
        if let Some(scheme) = from_the_last(headers, "x-forwarded-proto").next() {
            connection.tls = scheme.eq_ignore_ascii_case(b"https");
        }
        if let Some((name, from)) = &proxies.user_header
            && from.contains(peer)
            && let Some(user) = headers.get_all(name).iter().next_back().filter(|it| !it.is_empty())
        {
            connection.certified_user = Some(Bytes::copy_from_slice(user.as_bytes()));
            headers.remove(header::AUTHORIZATION);
        }
        connection
    }
}

fn is_sign_of_proxy(name: &HeaderName) -> bool {
    name.as_str().starts_with("x-forwarded-") || SIGNS_OF_PROXY.contains(&name.as_str())
}

/// The items of a header that is a list.
fn from_the_last<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a [u8]> {
    let lines = headers.get_all(name).into_iter().rev().map(HeaderValue::as_bytes);
    lines.flat_map(|line| line.rsplit(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// Some proxies add the port.
fn parse_hop(hop: &[u8]) -> Option<IpAddr> {
    let hop = str::from_utf8(hop).ok()?;
    let with_port = || hop.parse::<SocketAddr>().ok().map(|address| address.ip());
    hop.parse().ok().or_else(with_port).map(|address| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forwarded(peer: &str, lines: &[(&'static str, &'static str)]) -> Connection {
        let networks = |texts: &[&str]| Networks::parse(texts.iter().copied()).unwrap();
        let proxies = Proxies {
            headers_from: networks(&["10.0.0.0/24"]),
            user_header: Some((HeaderName::from_static("x-user"), networks(&["10.0.0.2"]))),
            ..Proxies::default()
        };
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, HeaderValue::from_static(value));
        }
        let address = SocketAddr::new(peer.parse().unwrap(), 1);
        Connection { address, proxies: Some(Arc::new(proxies)), ..crate::testing::connection() }
            .forwarded(&mut headers)
    }

    #[test]
    fn the_client_is_the_last_hop_that_is_no_proxy() {
        let client = |peer, hops| forwarded(peer, &[("x-forwarded-for", hops)]).address.to_string();
        assert_eq!(client("10.0.0.1", "10.0.0.9, 192.0.2.1, 10.0.0.3"), "192.0.2.1:1");
        assert_eq!(client("10.0.0.1", "nonsense,[2001:db8::1]:5"), "[2001:db8::1]:1");
        assert_eq!(client("192.0.2.1", "10.0.0.9"), "192.0.2.1:1");
    }

    #[test]
    fn an_address_is_unknown_unless_only_trusted_proxies_have_named_it() {
        let is_known = |peer, lines: &[_]| forwarded(peer, lines).client_ip().is_some();
        assert!(is_known("192.0.2.1", &[]));
        for name in ["x-forwarded-for", "x-forwarded-proto", "forwarded", "via", "x-real-ip"] {
            assert!(!is_known("192.0.2.1", &[(name, "10.0.0.9")]), "{name}");
        }
        assert!(!is_known("10.0.0.1", &[]));
        for hops in ["", "unknown", "192.0.2.1, unknown", "unknown, 10.0.0.3"] {
            assert!(!is_known("10.0.0.1", &[("x-forwarded-for", hops)]), "{hops}");
        }
        for hops in ["unknown, 192.0.2.1", "10.0.0.3"] {
            assert!(is_known("10.0.0.1", &[("x-forwarded-for", hops)]), "{hops}");
        }
    }

    #[test]
    fn only_the_proxy_that_logs_users_in_may_name_one() {
        let lines = [("x-user", "ann"), ("x-forwarded-proto", "https")];
        let seen = ["10.0.0.2", "10.0.0.1", "192.0.2.1"].map(|peer| forwarded(peer, &lines));
        let seen = seen.map(|it| (it.certified_user, it.tls));
        assert_eq!(seen, [(Some("ann".into()), true), (None, true), (None, false)]);
    }
}
