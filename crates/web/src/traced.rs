//! Requests with a `traceparent` (W3C Trace Context): their steps here go on with that trace.

use crate::{Client, Site};
use api::trace::{Context, Protocol, Span, Step};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use base::{Bytes, Wall};
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Notes how long such a request took, and has what it asks of a node belong to it.
pub(crate) async fn trace(
    State(site): State<Arc<Site>>,
    mut request: Request,
    next: Next,
) -> Response {
    let parent = request.headers().get("traceparent").and_then(|text| text.to_str().ok());
    let Some((context, true)) = parent.and_then(Context::parse) else {
        return next.run(request).await;
    };
    let command = name(request.method().as_str(), request.uri().path());
    let id = uuid::Uuid::new_v4().as_u64_pair().1;
    if let Some(client) = request.extensions_mut().get_mut::<Client>() {
        client.trace = Some(Context { parent: id, ..context });
    }
    let (start, since) = (SystemTime::now(), Instant::now());
    let response = next.run(request).await;
    let node = &site.nodes[0];
    node.note_span(Span {
        context,
        id,
        step: Step::Request(Protocol::Http, Bytes::from(command)),
        node: node.node(),
        start: Wall(start.duration_since(UNIX_EPOCH).map_or(0, |at| at.as_nanos() as u64)),
        took_ns: Some(since.elapsed().as_nanos() as u64),
        failed: response.status().is_server_error(),
    });
    response
}

/// What was asked, without what a path says of keys.
fn name(method: &str, path: &str) -> String {
    let ends = path.match_indices('/').nth(2).map_or(path.len(), |(at, _)| at);
    format!("{method} {}", &path[..ends])
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_key_is_named() {
        assert_eq!(super::name("POST", "/v1/redis"), "POST /v1/redis");
        assert_eq!(super::name("GET", "/v1/k2v/bucket/key/x"), "GET /v1/k2v");
        assert_eq!(super::name("GET", "/"), "GET /");
    }
}
