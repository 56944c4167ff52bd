//! Changing the protocol of a connection, which is how WebSockets begin.
//!
//! HTTP/1.1 asks by `Upgrade` and is answered 101. HTTP/2 has many requests on a connection, so there
//! one of them becomes the WebSocket: an extended CONNECT, answered 200 (RFC 8441). Client and server
//! need not speak the same version: each is asked and answered in its own way.

use super::{Body, text};
use crate::config::Protocol;
use base::base64;
use h2::ext;
use hyper::header::{CONNECTION, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, UPGRADE};
use hyper::http::{request, response};
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite};

/// What a WebSocket's server adds to the key to show that it has understood (RFC 6455, 1.3).
const MARK: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// A connection or an HTTP/2 stream that no longer carries HTTP messages.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// One side of a tunnel. It becomes available once the response that agrees to it has passed.
pub type Tunnel = Pin<Box<dyn Future<Output = Option<Box<dyn Duplex>>> + Send>>;

/// The tunnel that an HTTP/1 connection becomes.
pub fn http1_tunnel(upgrade: OnUpgrade) -> Tunnel {
    Box::pin(async { Some(Box::new(TokioIo::new(upgrade.await.ok()?)) as Box<dyn Duplex>) })
}

/// A client that asks to change the protocol.
pub struct Change {
    /// To which.
    protocol: HeaderValue,
    /// Its side, once the protocol has changed.
    pub client: Tunnel,
    /// Whether it asked by an extended CONNECT.
    by_connect: bool,
    key: Option<HeaderValue>,
}

impl Change {
    /// What a request asks for, in its `Upgrade` header or as an extended CONNECT.
    pub fn asked(
        parts: &mut request::Parts,
        upgrade: Option<HeaderValue>,
        client: Option<Tunnel>,
    ) -> Option<Change> {
        let by_connect = parts.extensions.remove::<ext::Protocol>();
        let named = by_connect.as_ref().and_then(|it| HeaderValue::from_str(it.as_str()).ok());
        let protocol = named.or(upgrade).filter(|it| !offers_h2c(it))?;
        let key = parts.headers.get(SEC_WEBSOCKET_KEY).cloned();
        Some(Change { protocol, client: client?, by_connect: by_connect.is_some(), key })
    }

    /// Asks a server that speaks `http` for the same.
    pub fn ask(&self, parts: &mut request::Parts, http: Protocol) {
        match http {
            Protocol::Http1 => {
                if self.by_connect {
                    parts.method = Method::GET;
                }
                parts.headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
                parts.headers.insert(UPGRADE, self.protocol.clone());
                if self.by_connect && self.is_websocket() {
                    parts.headers.insert(SEC_WEBSOCKET_KEY, new_key());
                }
            }
            Protocol::Http2 => {
                parts.method = Method::CONNECT;
                parts.headers.remove(SEC_WEBSOCKET_KEY);
                let protocol = self.protocol.to_str().unwrap_or_default();
                parts.extensions.insert(ext::Protocol::from(protocol));
            }
        }
    }

    /// Tells the client that the server agreed, to the protocol `chosen` if it named one.
    pub fn agree(&self, parts: &mut response::Parts, chosen: Option<HeaderValue>) {
        if self.by_connect {
            parts.status = StatusCode::OK;
            parts.headers.remove(SEC_WEBSOCKET_ACCEPT);
            return;
        }
        parts.status = StatusCode::SWITCHING_PROTOCOLS;
        parts.headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        parts.headers.insert(UPGRADE, chosen.unwrap_or_else(|| self.protocol.clone()));
        if self.is_websocket()
            && !parts.headers.contains_key(SEC_WEBSOCKET_ACCEPT)
            && let Some(key) = &self.key
        {
            parts.headers.insert(SEC_WEBSOCKET_ACCEPT, accept(key));
        }
    }

    /// What the client must be told in place of the server's answer, which would mislead it: to a
    /// CONNECT every 2xx is a yes.
    pub fn denied(&self, status: StatusCode) -> Option<Response<Body>> {
        let misleads = self.by_connect && status.is_success();
        misleads.then(|| text(StatusCode::BAD_GATEWAY, "the server did not switch protocols\n"))
    }

    fn is_websocket(&self) -> bool {
        self.protocol.as_bytes().eq_ignore_ascii_case(b"websocket")
    }
}

/// An upgrade to HTTP/2 is never passed on: the requests that followed would bypass the routes.
fn offers_h2c(protocols: &HeaderValue) -> bool {
    let mut offered = protocols.as_bytes().split(|byte| *byte == b',');
    offered.any(|protocol| protocol.trim_ascii().eq_ignore_ascii_case(b"h2c"))
}

/// 16 bytes that nothing cached can have been an answer to.
fn new_key() -> HeaderValue {
    let random = [(); 2].map(|()| RandomState::new().build_hasher().finish().to_ne_bytes());
    HeaderValue::try_from(base64::encode(&random.concat())).expect("base64 fits into a header")
}

fn accept(key: &HeaderValue) -> HeaderValue {
    let digest = sha1_smol::Sha1::from([key.as_bytes(), MARK].concat()).digest().bytes();
    HeaderValue::try_from(base64::encode(&digest)).expect("base64 fits into a header")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_accepted_as_the_standard_shows() {
        let key = HeaderValue::from_static("dGhlIHNhbXBsZSBub25jZQ==");
        assert_eq!(accept(&key), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!(new_key().len(), 24);
    }
}
