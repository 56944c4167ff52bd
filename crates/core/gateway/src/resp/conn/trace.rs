//! Which requests of a connection are traced.

use api::trace;

/// A client's request for tracing.
#[derive(Clone, Copy, Debug)]
pub struct TraceRequest {
    pub context: trace::Context,
    /// All requests from now on, not only the next.
    pub all: bool,
}

impl TraceRequest {
    /// Traces all requests, as steps of this trace.
    pub fn all(context: trace::Context) -> TraceRequest {
        TraceRequest { context, all: true }
    }
}
