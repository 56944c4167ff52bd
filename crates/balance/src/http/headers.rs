//! Headers that belong to a connection stay on it (RFC 9110, 7.6.1); servers are told who asks.

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, PROXY_AUTHENTICATE,
    PROXY_AUTHORIZATION, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// Takes out what is meant for this connection only, and returns the protocol that it asks to change
/// to, if it does.
pub fn strip_hop_by_hop(headers: &mut HeaderMap) -> Option<HeaderValue> {
    let mut upgrades = false;
    let mut named = Vec::new();
    for value in headers.get_all(CONNECTION) {
        for name in value.as_bytes().split(|&byte| byte == b',').map(<[u8]>::trim_ascii) {
            if name.eq_ignore_ascii_case(b"upgrade") {
                upgrades = true;
            } else if !name.eq_ignore_ascii_case(b"close")
                && !name.eq_ignore_ascii_case(b"keep-alive")
            {
                named.extend(HeaderName::from_bytes(name));
            }
        }
    }
    // Without these two the message would be another one than that which was read.
    for name in named.iter().filter(|name| ![HOST, CONTENT_LENGTH].contains(name)) {
        headers.remove(name);
    }
    // gRPC needs its servers to know that the client can read trailers, which we pass on.
    let trailers =
        headers.get(TE).is_some_and(|te| te.as_bytes().eq_ignore_ascii_case(b"trailers"));
    let upgrade = headers.remove(UPGRADE).filter(|_| upgrades);
    for name in
        [CONNECTION, TE, TRAILER, TRANSFER_ENCODING, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION]
    {
        headers.remove(name);
    }
    headers.remove("keep-alive");
    headers.remove("proxy-connection");
    if trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    upgrade
}

/// Adds who asks, how, and for which host.
pub fn add_forwarded(
    headers: &mut HeaderMap,
    client: &HeaderValue,
    secure: bool,
    host: Option<HeaderValue>,
) {
    let mut way = Vec::new();
    for known in headers.get_all(&FORWARDED_FOR) {
        way.extend_from_slice(known.as_bytes());
        way.extend_from_slice(b", ");
    }
    let client = match way.is_empty() {
        true => Some(client.clone()),
        false => {
            way.extend_from_slice(client.as_bytes());
            HeaderValue::from_maybe_shared(Bytes::from(way)).ok()
        }
    };
    let proto = HeaderValue::from_static(if secure { "https" } else { "http" });
    let all = [(FORWARDED_FOR, client), (FORWARDED_PROTO, Some(proto)), (FORWARDED_HOST, host)];
    for (name, value) in all {
        // What we can't say, the client must not say in our place.
        match value {
            Some(value) => drop(headers.insert(name, value)),
            None => drop(headers.remove(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
            .collect()
    }

    #[test]
    fn what_belongs_to_a_connection_stays_on_it() {
        let mut map = headers(&[
            ("connection", "close, X-Secret"),
            ("x-secret", "1"),
            ("keep-alive", "timeout=5"),
            ("te", "trailers"),
            ("upgrade", "h2c"),
            ("accept", "*/*"),
        ]);
        assert_eq!(strip_hop_by_hop(&mut map), None, "nobody asked to upgrade");
        assert_eq!(map, headers(&[("accept", "*/*"), ("te", "trailers")]));
    }

    #[test]
    fn an_upgrade_is_told() {
        let mut map = headers(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")]);
        assert_eq!(strip_hop_by_hop(&mut map), Some(HeaderValue::from_static("websocket")));
    }

    #[test]
    fn the_client_is_added_behind_those_before_us() {
        let mut map = headers(&[("x-forwarded-for", "192.0.2.1"), ("x-forwarded-proto", "gopher")]);
        let client = HeaderValue::from_static("192.0.2.2");
        add_forwarded(&mut map, &client, true, Some(HeaderValue::from_static("a.example")));
        assert_eq!(map["x-forwarded-for"], "192.0.2.1, 192.0.2.2");
        assert_eq!(map["x-forwarded-proto"], "https");
        assert_eq!(map["x-forwarded-host"], "a.example");
    }
}
