//! Encodes the reply to UNDERPIN.TRACE GET.

use api::trace::Span;
use base::time::MILLISECOND;
use wire::resp::Out;

/// Writes what is known of a trace.
pub fn write(spans: &[Span], out: &mut Out) {
    const MICROSECOND: u64 = MILLISECOND / 1000;
    out.array(spans.len());
    for span in spans {
        out.array(8);
        out.bulk(format!("{:016x}", span.id).as_bytes());
        out.bulk(format!("{:016x}", span.context.parent).as_bytes());
        out.bulk(span.step.name().as_bytes());
        out.integer(span.node.0 as i64);
        match span.step.with() {
            Some(node) => out.integer(node.0 as i64),
            None => out.null(),
        }
        out.integer((span.start.0 / MICROSECOND) as i64);
        match span.took_ns {
            Some(ns) => out.integer((ns / MICROSECOND) as i64),
            None => out.null(),
        }
        out.integer(i64::from(span.failed));
    }
}
