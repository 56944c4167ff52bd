//! Requests that can be read in one way only, and ask for nothing but an answer.

use crate::http::headers::is_connection_scheme;
use httparse::{Request, Status};
use hyper::Method;
use std::mem::MaybeUninit;

/// Headers of a request at most, as many as hyper takes.
const HEADERS_MAX: usize = 100;
/// Bytes of a body that may stand behind its head.
const BODY_MAX: usize = 64 << 10;
/// Bytes of a target that hyper takes.
const TARGET_MAX: usize = 65_534;
const METHODS: [Method; 7] = [
    Method::GET,
    Method::HEAD,
    Method::POST,
    Method::PUT,
    Method::DELETE,
    Method::OPTIONS,
    Method::PATCH,
];

/// What the first bytes of a connection, or those behind a request, are.
#[derive(Debug)]
pub enum Seen<'a> {
    /// The beginning of a request.
    Part,
    /// Something that hyper should read.
    Other,
    /// A whole request.
    Plain(Plain<'a>),
}

/// A whole request.
#[derive(Debug, PartialEq, Eq)]
pub struct Plain<'a> {
    pub method: Method,
    pub target: &'a str,
    pub host: &'a str,
    /// No other one comes on this connection.
    pub closes: bool,
    /// Bytes of its head, and of its body.
    pub head: usize,
    pub body: usize,
}

/// Who asks, as servers are told it.
#[derive(Clone, Copy, Debug)]
pub struct Asker<'a> {
    pub address: &'a [u8],
    pub secure: bool,
}

/// What a header is to us.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meaning {
    Passes,
    Host,
    Length,
    Connection,
    Authorization,
    ForwardedFor,
    /// We say this ourselves.
    Forwarded,
    /// It asks for more than an answer.
    Asks,
}

fn meaning(name: &str) -> Meaning {
    let known: &[(&str, Meaning)] = match name.len() {
        2 => &[("te", Meaning::Asks)],
        4 => &[("host", Meaning::Host)],
        6 => &[("expect", Meaning::Asks)],
        7 => &[("upgrade", Meaning::Asks), ("trailer", Meaning::Asks)],
        10 => &[("connection", Meaning::Connection), ("keep-alive", Meaning::Asks)],
        13 => &[("authorization", Meaning::Authorization)],
        14 => &[("content-length", Meaning::Length)],
        15 => &[("x-forwarded-for", Meaning::ForwardedFor)],
        16 => &[("x-forwarded-host", Meaning::Forwarded), ("proxy-connection", Meaning::Asks)],
        17 => &[("x-forwarded-proto", Meaning::Forwarded), ("transfer-encoding", Meaning::Asks)],
        19 => &[("proxy-authorization", Meaning::Authorization)],
        _ => &[],
    };
    let found = known.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map_or(Meaning::Passes, |(_, meaning)| *meaning)
}

/// Whether a target can be passed on as it is. Like nginx and HAProxy, this accepts `"`, `<` and
/// `>`, which scripts send unencoded and hyper refuses.
fn is_clear(target: &str) -> bool {
    let clear = |byte: u8| byte.is_ascii_graphic() && byte != b'#';
    target.len() <= TARGET_MAX
        && target.starts_with('/')
        && !target.starts_with("//")
        && target.bytes().all(clear)
}

/// Whether all lines of a head end as they should, and are as many as were read.
fn has_clear_lines(head: &[u8], headers: usize) -> bool {
    let count = |wanted: u8| head.iter().filter(|byte| **byte == wanted).count();
    let lines = headers + 2;
    count(b'\n') == lines && count(b'\r') == lines
}

/// Reads a request, and appends its head to `out` as a server gets it.
pub fn read<'a>(bytes: &'a [u8], asker: Asker<'_>, out: &mut Vec<u8>) -> Seen<'a> {
    let mut headers = [MaybeUninit::uninit(); HEADERS_MAX];
    let mut request = Request::new(&mut []);
    let head = match request.parse_with_uninit_headers(bytes, &mut headers) {
        Ok(Status::Complete(head)) => head,
        Ok(Status::Partial) => return Seen::Part,
        Err(_) => return Seen::Other,
    };
    let found = plain(&request, head, asker, out).filter(|plain| {
        has_clear_lines(&bytes[..head], request.headers.len())
            && bytes.len() - head >= plain.body
            && plain.body <= BODY_MAX
    });
    found.map_or(Seen::Other, Seen::Plain)
}

fn plain<'a>(
    request: &Request<'_, 'a>,
    head: usize,
    asker: Asker<'_>,
    out: &mut Vec<u8>,
) -> Option<Plain<'a>> {
    let (name, target) = (request.method?, request.path.filter(|target| is_clear(target))?);
    let method = METHODS.into_iter().find(|known| known.as_str() == name)?;
    if request.version != Some(1) {
        return None;
    }
    let (mut host, mut length, mut connection) = (None, None, None);
    let mut way = Vec::new();
    for part in [name, " ", target, " HTTP/1.1\r\n"] {
        out.extend_from_slice(part.as_bytes());
    }
    for header in request.headers.iter() {
        let value = header.value.trim_ascii();
        match meaning(header.name) {
            // Such a request needs a server connection that no other client will use.
            Meaning::Authorization if is_connection_scheme(value) => return None,
            Meaning::Passes | Meaning::Authorization => {}
            Meaning::Host => {
                let value = std::str::from_utf8(value).ok().filter(|host| !host.is_empty())?;
                if !value.is_ascii() || host.replace(value).is_some() {
                    return None;
                }
            }
            Meaning::Length => {
                let digits = !value.is_empty() && value.iter().all(u8::is_ascii_digit);
                let value = std::str::from_utf8(value).ok().filter(|_| digits)?.parse().ok()?;
                if length.replace(value).is_some() {
                    return None;
                }
            }
            Meaning::Connection => {
                let closes = value.eq_ignore_ascii_case(b"close");
                let stays = value.eq_ignore_ascii_case(b"keep-alive");
                if !(closes || stays) || connection.replace(closes).is_some() {
                    return None;
                }
                continue;
            }
            Meaning::ForwardedFor => {
                way.extend_from_slice(value);
                way.extend_from_slice(b", ");
                continue;
            }
            Meaning::Forwarded => continue,
            Meaning::Asks => return None,
        }
        put(out, header.name, value);
    }
    let host = host?;
    for part in [b"x-forwarded-for: ", &way[..], asker.address, b"\r\n"] {
        out.extend_from_slice(part);
    }
    put(out, "x-forwarded-proto", if asker.secure { b"https" } else { b"http" });
    put(out, "x-forwarded-host", host.as_bytes());
    out.extend_from_slice(b"\r\n");
    let (closes, body) = (connection == Some(true), length.unwrap_or(0));
    Some(Plain { method, target, host, closes, head, body })
}

/// Appends a header.
pub fn put(out: &mut Vec<u8>, name: &str, value: &[u8]) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a server gets of `text`, if it is plain.
    fn passed(text: &str) -> Option<String> {
        let mut out = Vec::new();
        match read(text.as_bytes(), Asker { address: b"192.0.2.1", secure: false }, &mut out) {
            Seen::Plain(_) => String::from_utf8(out).ok(),
            _ => None,
        }
    }

    #[test]
    fn a_plain_request_is_passed_on_with_who_asks() {
        let text = "POST /a?b=c HTTP/1.1\r\nHost: a.example\r\nConnection: keep-alive\r\nX: \t y \r\n\
                    X-Forwarded-For: 192.0.2.9\r\nX-Forwarded-Proto: gopher\r\nContent-Length: 2\r\n\r\nhi";
        let wanted = "POST /a?b=c HTTP/1.1\r\nHost: a.example\r\nX: y\r\nContent-Length: 2\r\n\
                      x-forwarded-for: 192.0.2.9, 192.0.2.1\r\nx-forwarded-proto: http\r\n\
                      x-forwarded-host: a.example\r\n\r\n";
        assert_eq!(passed(text).as_deref(), Some(wanted));
        let (part, mut out) = (&text.as_bytes()[..40], Vec::new());
        assert!(matches!(read(part, Asker { address: b"", secure: true }, &mut out), Seen::Part));
    }

    #[test]
    fn whatever_is_unusual_is_left_to_others() {
        let get = "GET / HTTP/1.1\r\nHost: a\r\n";
        for rest in [
            "Host: b\r\n\r\n",
            "Content-Length: 3\r\n\r\nab",
            "Content-Length: 1\r\nContent-Length: 1\r\n\r\na",
            "Content-Length: +1\r\n\r\na",
            "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            "Connection: x-secret\r\n\r\n",
            "Connection: close\r\nConnection: close\r\n\r\n",
            "Upgrade: websocket\r\n\r\n",
            "Expect: 100-continue\r\n\r\n",
            "X: a\nY: b\r\n\r\n",
            "X: a\r\n b\r\n\r\n",
            "X : a\r\n\r\n",
        ] {
            assert_eq!(passed(&format!("{get}{rest}")), None, "{rest:?}");
        }
        for line in [
            "GET / HTTP/1.0",
            "GET http://a/ HTTP/1.1",
            "CONNECT a:1 HTTP/1.1",
            "GET //a HTTP/1.1",
            "GET /\u{e9} HTTP/1.1",
            "GET /a#b HTTP/1.1",
            "BREW / HTTP/1.1",
            "OPTIONS * HTTP/1.1",
        ] {
            assert_eq!(passed(&format!("{line}\r\nHost: a\r\n\r\n")), None, "{line:?}");
        }
        assert_eq!(passed("GET / HTTP/1.1\r\n\r\n"), None, "no host");
    }
}
