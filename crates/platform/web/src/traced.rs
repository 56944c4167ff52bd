//! Requests with a `traceparent` (W3C Trace Context): their steps here go on with that trace.

use crate::Client;
use api::trace::{Context, Protocol, Span, Step};
use axum::extract::Request;
use axum::http::StatusCode;
use base::{Bytes, Wall};
use runtime::Cluster;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Such a request while it runs.
pub(crate) struct Trace {
    context: Context,
    id: u64,
    command: String,
    start: SystemTime,
    since: Instant,
}

/// Has what a request asks of a node belong to its trace, if it has one.
pub(crate) fn begin(request: &mut Request) -> Option<Trace> {
    let parent = request.headers().get("traceparent")?.to_str().ok()?;
    let (context, true) = Context::parse(parent)? else { return None };
    let command = name(request.method().as_str(), request.uri().path());
    let id = uuid::Uuid::new_v4().as_u64_pair().1;
    if let Some(client) = request.extensions_mut().get_mut::<Client>() {
        client.trace = Some(Context { parent: id, ..context });
    }
    Some(Trace { context, id, command, start: SystemTime::now(), since: Instant::now() })
}

impl Trace {
    /// Notes how long the request took.
    pub(crate) fn end(self, node: &Cluster, status: StatusCode) {
        let Trace { context, id, command, start, since } = self;
        node.note_span(Span {
            context,
            id,
            step: Step::Request(Protocol::Http, Bytes::from(command)),
            node: node.node(),
            start: Wall(start.duration_since(UNIX_EPOCH).map_or(0, |at| at.as_nanos() as u64)),
            took_ns: Some(since.elapsed().as_nanos() as u64),
            failed: status.is_server_error(),
        });
    }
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
