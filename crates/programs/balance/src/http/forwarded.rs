//! Who the client is, and how servers are told: the `X-Forwarded-*` headers.
//!
//! Any client can send these headers, so they count only if the peer is a trusted proxy. Each proxy
//! appends the address of its own peer to `X-Forwarded-For`. The client is therefore the last
//! address in the list that is not itself trusted; anything before it may be forged.

use crate::config::Network;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use std::net::{IpAddr, SocketAddr};

const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// Where a request comes from.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The client's address, as far as trusted proxies report it.
    pub client: IpAddr,
    /// Whether the client used TLS.
    pub secure: bool,
    /// The host that it asked for.
    pub host: Option<HeaderValue>,
    trust: Trust,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trust {
    /// The listener has no `trusted-proxies`.
    Unconfigured,
    Trusted,
    Untrusted,
}

impl Origin {
    /// The origin of a request with `headers` that came from `peer`.
    pub fn new(
        peer: IpAddr,
        secure: bool,
        host: Option<HeaderValue>,
        headers: &HeaderMap,
        trusted: &[Network],
    ) -> Origin {
        let is_trusted = |address| trusted.iter().any(|network| network.contains(address));
        if !is_trusted(peer) {
            let trust = if trusted.is_empty() { Trust::Unconfigured } else { Trust::Untrusted };
            return Origin { client: peer, secure, host, trust };
        }
        let lines = headers.get_all(FOR).iter().rev();
        let hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
        let mut client = peer;
        for hop in hops.map_while(address) {
            client = hop;
            if !is_trusted(hop) {
                break;
            }
        }
        let proto = headers.get(PROTO).and_then(|it| it.as_bytes().split(|b| *b == b',').next());
        let secure = proto.map_or(secure, |it| it.trim_ascii().eq_ignore_ascii_case(b"https"));
        Origin { client, secure, host, trust: Trust::Trusted }
    }

    /// `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.secure { "https" } else { "http" }
    }

    /// Writes the `X-Forwarded-*` headers for a server. `peer` is the peer's address as text.
    pub fn add_headers(&self, headers: &mut HeaderMap, peer: &HeaderValue) {
        if self.trust == Trust::Untrusted {
            let is_claim = |name: &&HeaderName| {
                name.as_str().starts_with("x-forwarded-")
                    || ["forwarded", "x-real-ip"].contains(&name.as_str())
            };
            for name in headers.keys().filter(is_claim).cloned().collect::<Vec<_>>() {
                headers.remove(name);
            }
        }
        let mut hops = Vec::new();
        for known in headers.get_all(FOR) {
            hops.extend_from_slice(known.as_bytes());
            hops.extend_from_slice(b", ");
        }
        let all = (!hops.is_empty()).then(|| Bytes::from([&hops, peer.as_bytes()].concat()));
        let all = all.and_then(|all| HeaderValue::from_maybe_shared(all).ok());
        headers.insert(FOR, all.unwrap_or_else(|| peer.clone()));
        let proto = Some(HeaderValue::from_static(self.scheme()));
        for (name, value) in [(PROTO, proto), (HOST, self.host.clone())] {
            match value {
                _ if self.trust == Trust::Trusted && headers.contains_key(&name) => {}
                Some(value) => drop(headers.insert(name, value)),
                // What we cannot say, the client must not say in our place.
                None => drop(headers.remove(name)),
            }
        }
    }
}

/// An entry of `X-Forwarded-For`. Some proxies add the port.
fn address(entry: &[u8]) -> Option<IpAddr> {
    let entry = std::str::from_utf8(entry).ok()?.trim();
    let with_port = || entry.parse::<SocketAddr>().ok().map(|address| address.ip());
    entry.parse().ok().or_else(with_port).map(|address| address.to_canonical())
}
