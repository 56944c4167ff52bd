//! Who is at the other end of a connection: its socket says so, or the [door with TLS](wire::visitor) that it
//! came through.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue};
use base::Bytes;
use std::net::SocketAddr;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use wire::visitor::{Beginning, MARK, Pass, Visitor};

/// The header in which handlers find whom a client's certificate names. [`mark`] alone writes it.
const CERTIFIED: &str = "underpin-certified";

/// Takes the introduction that a connection may begin with; `None` if it is forged or broke off.
pub(crate) async fn visitor(
    stream: &mut TcpStream,
    address: SocketAddr,
    pass: Option<Pass>,
) -> Option<Visitor> {
    let mut first = [0];
    stream.peek(&mut first).await.ok()?;
    let Some(pass) = pass.filter(|_| first[0] == MARK[0]) else {
        return Some(Visitor::at(address));
    };
    let mut bytes = Vec::new();
    loop {
        match Visitor::read(&bytes, &pass) {
            Beginning::Of(visitor, _) => return Some(visitor),
            Beginning::Plain | Beginning::Forged => return None,
            Beginning::Needs(length) => {
                let have = bytes.len();
                bytes.resize(length, 0);
                stream.read_exact(&mut bytes[have..]).await.ok()?;
            }
        }
    }
}

/// Has a request say whom its connection's certificate names, whatever its client wrote there.
pub(crate) fn mark(request: &mut Request) {
    let user = request.extensions().get::<Visitor>().and_then(|visitor| visitor.user.as_ref());
    // A name that no header can hold is nobody's.
    let user =
        user.map(|name| HeaderValue::from_bytes(name).unwrap_or(HeaderValue::from_static("")));
    match user {
        Some(user) => request.headers_mut().insert(CERTIFIED, user),
        None => request.headers_mut().remove(CERTIFIED),
    };
}

/// Whom the client's certificate names.
pub(crate) fn certified(headers: &HeaderMap) -> Option<Bytes> {
    headers.get(CERTIFIED).map(|name| Bytes::copy_from_slice(name.as_bytes()))
}
