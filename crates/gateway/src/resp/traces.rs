//! UNDERPIN.TRACE: which steps a request goes through, and how long each takes.
//!
//! ```text
//! UNDERPIN.TRACE NEXT                        -> "0af7651916cd43dd8448eb211c80319c", the trace's id
//! SET k v
//! UNDERPIN.TRACE GET 0af7651916cd43dd8448eb211c80319c
//!   -> [[id, caused by, step, node, with node, start, microseconds, failed], ...]
//! UNDERPIN.TRACE ON 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01
//!                                            all that this connection asks from now on
//! ```
//!
//! A step that is not over has null microseconds. What the connection answers by itself has no steps.

use super::Resp;
use super::channels::Shown;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::local;
use super::slot::Want;
use super::table::{Context, Spec};
use api::channel::{self, Ask};
use api::trace::{self, Begin, Door, Span};
use api::{Call, FromConn};
use base::time::MILLISECOND;
use base::{Bytes, Time};
use bytes::BytesMut;
use wire::resp::Out;

/// What a connection wants to be traced.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wish {
    context: trace::Context,
    /// All requests from now on, not only the next.
    all: bool,
}

impl Wish {
    /// All that it asks, as steps of this one.
    pub(super) fn all(context: trace::Context) -> Wish {
        Wish { context, all: true }
    }
}

/// UNDERPIN.TRACE NEXT [traceparent], UNDERPIN.TRACE ON [traceparent]
pub(super) fn wish(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let context = match &args[2..] {
        [] => Ok(resp.sampler.fresh()),
        [parent] => parse(parent),
        _ => Err(SYNTAX),
    };
    match context {
        Ok(context) => {
            conn.traced = Some(Wish { context, all: state::redis::args::is(&args[1], "on") });
            let id = format!("{:032x}", context.trace);
            Out::new(buffer, conn.state.three).bulk(id.as_bytes());
        }
        Err(wrong) => local::answer(conn, buffer, Err(wrong)),
    }
}

fn parse(parent: &[u8]) -> Result<trace::Context, Wrong> {
    let text = std::str::from_utf8(parent).unwrap_or_default();
    let read = trace::Context::parse(text).map(|(context, _)| context);
    read.ok_or_else(|| {
        "ERR that is not a traceparent, such as \
         00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
            .into()
    })
}

/// UNDERPIN.TRACE OFF
pub(super) fn off(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    conn.traced = None;
    local::answer(conn, buffer, Ok("OK"));
}

/// UNDERPIN.TRACE GET trace
pub(super) fn get(
    _: &mut Conn,
    _: &mut Resp,
    _: &Context,
    args: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    let text = std::str::from_utf8(&args[2]).unwrap_or_default();
    let trace = u128::from_str_radix(text, 16);
    let trace = trace.map_err(|_| "ERR a trace id has 32 hexadecimal digits")?;
    let call = Call::Channel(Box::new(channel::Call::Ask(Ask::Trace(trace))));
    Ok((call, Want::Channel(Shown::Spans)))
}

/// Writes what is known of a trace.
pub(super) fn write(spans: &[Span], out: &mut Out) {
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

impl Conn {
    /// Whether the next request may be traced.
    pub(super) fn may_trace(&self, resp: &Resp) -> bool {
        self.traced.is_some() || resp.sampler.is_on()
    }

    /// Has the node trace request `seq`, which comes next, if it is to be.
    pub(super) fn trace(
        &mut self,
        resp: &mut Resp,
        now: Time,
        spec: &Spec,
        seq: u64,
        out: &mut Vec<FromConn>,
    ) {
        if spec.name == "underpin.trace|get" {
            return;
        }
        let context = match self.traced {
            Some(wish) => {
                self.traced = Some(wish).filter(|wish| wish.all);
                Some(wish.context)
            }
            None => resp.sampler.draw(),
        };
        if let Some(context) = context {
            let command = Bytes::from(spec.name.replace('|', " ").to_ascii_uppercase());
            let (conn, door, came) = (self.id, Door::Resp, now.mono);
            let begin = Begin { conn, seq, context, door, command, came };
            out.push(FromConn::Trace(Box::new(begin)));
        }
    }
}
