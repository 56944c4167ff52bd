//! Headers that belong to a connection stay on it (RFC 9110, 7.6.1).

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_LENGTH, COOKIE, HOST, HeaderName, HeaderValue,
    PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRANSFER_ENCODING, UPGRADE, WWW_AUTHENTICATE,
};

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
    for name in [CONNECTION, TE, TRANSFER_ENCODING] {
        headers.remove(name);
    }
    headers.remove("keep-alive");
    headers.remove("proxy-connection");
    if trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    upgrade
}

/// Joins the `cookie` fields of an HTTP/2 request, since HTTP/1.1 allows one (RFC 9113, 8.2.3).
pub fn join_cookies(headers: &mut HeaderMap) {
    if headers.get_all(COOKIE).iter().nth(1).is_none() {
        return;
    }
    let all: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if let Ok(joined) = HeaderValue::from_maybe_shared(Bytes::from(all.join(&b"; "[..]))) {
        headers.insert(COOKIE, joined);
    }
}

/// Announces a request body of unknown length as chunked. Left to itself, hyper would drop such a
/// body from a GET or a HEAD.
pub fn announce_body(headers: &mut HeaderMap) {
    if !headers.contains_key(CONTENT_LENGTH) {
        headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
    }
}

/// Whether a request or a response takes part in NTLM or Negotiate authentication. These schemes
/// authenticate the connection, not the request (RFC 4559, 6).
pub fn authenticates_connection(headers: &HeaderMap) -> bool {
    let names = [AUTHORIZATION, PROXY_AUTHORIZATION, WWW_AUTHENTICATE, PROXY_AUTHENTICATE];
    let mut values = names.iter().flat_map(|name| headers.get_all(name));
    values.any(|value| is_connection_scheme(value.as_bytes()))
}

/// Whether the value of an `Authorization` header starts with such a scheme.
pub fn is_connection_scheme(value: &[u8]) -> bool {
    [&b"ntlm"[..], b"negotiate", b"nego2", b"kerberos"].iter().any(|scheme| {
        value.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme))
    })
}

/// Whether a field may follow a body. Those that frame, route or authenticate a message may not,
/// since a recipient might merge them into the head (RFC 9110, 6.5.1).
pub fn may_be_trailer(name: &str) -> bool {
    const FORBIDDEN: [&str; 13] = [
        "authorization",
        "connection",
        "content-encoding",
        "content-length",
        "content-type",
        "host",
        "keep-alive",
        "proxy-connection",
        "set-cookie",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    ];
    !FORBIDDEN.iter().any(|forbidden| forbidden.eq_ignore_ascii_case(name))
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
}
