//! Passes interim responses, such as 103 Early Hints, from a server to the client.

use super::headers::strip_hop_by_hop;
use super::http2::Responder;
use crate::net::interim::Outbox;
use hyper::header::{CONTENT_LENGTH, TE};
use hyper::{HeaderMap, Response, StatusCode};
use std::sync::Arc;

/// Where the interim responses to one request go.
#[derive(Clone, Debug)]
pub enum Interims {
    /// Nowhere: HTTP/1.0 has none.
    Dropped,
    /// To an HTTP/1.1 connection, for the request with this number.
    Http1(Arc<Outbox>, u64),
    /// To an HTTP/2 stream.
    Http2(Responder),
}

impl Interims {
    /// Sends one to the client.
    pub fn send(&self, status: StatusCode, mut headers: HeaderMap) {
        strip_hop_by_hop(&mut headers);
        headers.remove(CONTENT_LENGTH);
        headers.remove(TE);
        match self {
            _ if status == StatusCode::SWITCHING_PROTOCOLS => {}
            Interims::Dropped => {}
            // hyper itself answers `Expect: 100-continue`, when the body is first read.
            Interims::Http1(..) if status == StatusCode::CONTINUE => {}
            Interims::Http1(outbox, request) => outbox.push(*request, &encode(status, &headers)),
            Interims::Http2(responder) => {
                let mut response = Response::new(());
                (*response.status_mut(), *response.headers_mut()) = (status, headers);
                responder.send_interim(response);
            }
        }
    }
}

fn encode(status: StatusCode, headers: &HeaderMap) -> Vec<u8> {
    let reason = status.canonical_reason().unwrap_or_default();
    let mut head = format!("HTTP/1.1 {} {reason}\r\n", status.as_u16()).into_bytes();
    for (name, value) in headers {
        head.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    head.extend_from_slice(b"\r\n");
    head
}
