//! The user that a client's TLS certificate, its session or a trusted proxy names.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue};
use base::Bytes;
use kit::Connection;

/// The header in which handlers find whom a client's certificate names. [`mark`] alone writes it.
const CERTIFIED: &str = "underpin-certified";

/// Has a request say whom its connection's certificate names, whatever its client wrote there.
pub(crate) fn mark(request: &mut Request) {
    let user = request.extensions().get::<Connection>().and_then(|it| it.certified_user.as_ref());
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
