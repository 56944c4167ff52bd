//! UNDERPIN.TRACE shows the steps that a request goes through, and how long each takes.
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
//! An unfinished step has null microseconds. A command that the gateway answers itself has no
//! steps.

use crate::resp::conn::trace::TraceRequest;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::pubsub::ChannelFormat;
use crate::sampler::Sampler;
use api::channel::{self, Ask};
use api::{Call, trace};
use base::Bytes;
use wire::resp::Out;

/// UNDERPIN.TRACE NEXT [traceparent], UNDERPIN.TRACE ON [traceparent]
pub fn start(
    traced: &mut Option<TraceRequest>,
    sampler: &mut Sampler,
    args: &[Bytes],
    out: &mut Out,
) {
    let context = match &args[2..] {
        [] => Ok(sampler.fresh()),
        [parent] => parse(parent),
        _ => Err(SYNTAX),
    };
    match context {
        Ok(context) => {
            *traced = Some(TraceRequest { context, all: state::redis::args::is(&args[1], "on") });
            let id = format!("{:032x}", context.trace);
            out.bulk(id.as_bytes());
        }
        Err(wrong) => write_status(out, Err(wrong)),
    }
}

fn parse(parent: &[u8]) -> Result<trace::Context, CommandError> {
    let text = std::str::from_utf8(parent).unwrap_or_default();
    let read = trace::Context::parse(text).map(|(context, _)| context);
    read.ok_or_else(|| {
        "ERR that is not a traceparent, such as \
         00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
            .into()
    })
}

/// UNDERPIN.TRACE OFF
pub fn off(traced: &mut Option<TraceRequest>, out: &mut Out) {
    *traced = None;
    write_status(out, Ok("OK"));
}

/// UNDERPIN.TRACE GET trace
pub fn get(args: &[Bytes]) -> Plan {
    let text = std::str::from_utf8(&args[2]).unwrap_or_default();
    let trace = u128::from_str_radix(text, 16);
    let trace = trace.map_err(|_| "ERR a trace id has 32 hexadecimal digits")?;
    let call = Call::Channel(Box::new(channel::Call::Ask(Ask::Trace(trace))));
    Ok((call, Format::Channel(ChannelFormat::Spans)))
}
