//! Steps as OpenTelemetry's protocol has them, in JSON (OTLP 1, `ExportTraceServiceRequest`).

use api::trace::{Span, Step};
use base::NodeId;
use serde_json::{Value, json};

/// Kinds of spans in `opentelemetry.proto.trace.v1`.
const INTERNAL: u8 = 1;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;
/// `STATUS_CODE_ERROR` there.
const ERROR: u8 = 2;

/// The body of one request. Each node is an instance of the service.
pub fn request(node: NodeId, spans: &[Span]) -> Value {
    let version = env!("CARGO_PKG_VERSION");
    let about = [("service.name", "underpin"), ("service.version", version)].map(text);
    let instance = text(("service.instance.id", &node.to_string()));
    let attributes: Vec<Value> = about.into_iter().chain([instance]).collect();
    let spans: Vec<Value> = spans.iter().map(span).collect();
    json!({ "resourceSpans": [{
        "resource": { "attributes": attributes },
        "scopeSpans": [{ "scope": { "name": "underpin", "version": version }, "spans": spans }],
    }] })
}

fn text((key, value): (&str, &str)) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}

fn span(span: &Span) -> Value {
    let (kind, about) = match &span.step {
        Step::Request(protocol, _) => (SERVER, Some(text(("underpin.door", protocol.name())))),
        Step::Forward(_) => (CLIENT, None),
        _ => (INTERNAL, None),
    };
    let with = span.step.with().map(|node| text(("underpin.with", &node.to_string())));
    let end = span.start.0 + span.took_ns.unwrap_or_default();
    let mut value = json!({
        "traceId": format!("{:032x}", span.context.trace),
        "spanId": format!("{:016x}", span.id),
        "name": span.step.name(),
        "kind": kind,
        // JSON's numbers are too short for these.
        "startTimeUnixNano": span.start.0.to_string(),
        "endTimeUnixNano": end.to_string(),
        "attributes": about.into_iter().chain(with).collect::<Vec<_>>(),
    });
    if span.context.parent != 0 {
        value["parentSpanId"] = format!("{:016x}", span.context.parent).into();
    }
    if span.failed {
        value["status"] = json!({ "code": ERROR });
    }
    value
}
