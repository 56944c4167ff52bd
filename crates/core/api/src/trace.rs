//! Traces: the steps that one request went through, on every node that had a part in it, and how long
//! each took.
//!
//! ```text
//! SET                    node 2   the request: from the client's bytes to the answer's
//! └ forward              node 2   until the leader's answer is here
//!   ├ queue              node 1   until its entry is put together
//!   ├ log                node 1   until that is on the disk here
//!   ├ copy, node 2       node 1   until that node has it on its disk
//!   ├ copy, node 3       node 1
//!   └ apply              node 1
//! ```
//!
//! A trace is asked for by whoever sends the request, or sampled by a gateway. Each node notes its own steps,
//! and is told with a forwarded request what they belong to. Spans name commands and nodes, and never a
//! key or a value.
//!
//! Trace and span ids are those of W3C's Trace Context, whose `traceparent` [`Context`] reads and writes.

use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, ConnId, Mono, NodeId, Wall};
use std::fmt;

/// Where a step belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Context {
    /// The trace.
    pub trace: u128,
    /// The step that caused this one; 0 if none did.
    pub parent: u64,
}

impl Context {
    /// Reads a `traceparent`, and whether its sender records the trace. `None` if it is none.
    pub fn parse(text: &str) -> Option<(Context, bool)> {
        let (version, rest) = text.split_once('-')?;
        let mut parts = rest.split('-');
        let (trace, parent, flags) = (parts.next()?, parts.next()?, parts.next()?);
        let hex = |text: &str, digits: usize| {
            let lower = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let whole = text.len() == digits && text.bytes().all(lower);
            whole.then(|| u128::from_str_radix(text, 16).ok()).flatten()
        };
        // Later versions may have more parts.
        let known = match hex(version, 2)? {
            0 => parts.next().is_none(),
            version => version != 0xff,
        };
        let (trace, parent, flags) = (hex(trace, 32)?, hex(parent, 16)?, hex(flags, 2)?);
        let context = Context { trace, parent: parent as u64 };
        (known && trace != 0 && parent != 0).then_some((context, flags & 1 == 1))
    }

    /// Writes it.
    pub fn encode(&self, out: &mut Writer) {
        out.u128(self.trace);
        out.u64(self.parent);
    }

    /// The inverse of [`Context::encode`].
    pub fn decode(r: &mut Reader) -> Result<Context, DecodeError> {
        Ok(Context { trace: r.u128()?, parent: r.u64()? })
    }
}

/// As a `traceparent`.
impl fmt::Display for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-01", self.trace, self.parent)
    }
}

/// A request that comes next is to be traced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Begin {
    /// The request's connection.
    pub conn: ConnId,
    /// Its number there.
    pub seq: u64,
    /// Where it belongs.
    pub context: Context,
    /// The protocol in which it came.
    pub protocol: Protocol,
    /// What it is there, without what it is about.
    pub command: Bytes,
    /// When its bytes were here.
    pub came: Mono,
}

/// Client protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// Redis'.
    Resp,
    /// ZooKeeper's.
    ZooKeeper,
    /// HTTP.
    Http,
}

impl Protocol {
    /// Its name in a trace.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Resp => "resp",
            Protocol::ZooKeeper => "zookeeper",
            Protocol::Http => "http",
        }
    }
}

/// What a step is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// A client's request, from its bytes to its answer's: the protocol and the command.
    Request(Protocol, Bytes),
    /// It waits until a leader can be reached.
    Leader,
    /// It is with the node that leads its shard.
    Forward(NodeId),
    /// It waits at the leader until it has a place in the log.
    Queue,
    /// Its entry is written to the leader's log and synced.
    Log,
    /// Its entry goes to a copy, which writes and syncs it.
    Copy(NodeId),
    /// It is carried out on the rows.
    Apply,
    /// It reads rows; before that the leader may have to make sure that it leads.
    Read,
    /// Keys of one shard are held for a transaction over several.
    Lock,
    /// A shard writes its prepare record.
    Prepare,
    /// A shard decides that the transaction takes place.
    Commit,
}

impl Step {
    /// Its name in a trace: for a request, the command.
    pub fn name(&self) -> &str {
        match self {
            Step::Request(_, command) => std::str::from_utf8(command).unwrap_or("?"),
            Step::Leader => "wait for a leader",
            Step::Forward(_) => "forward",
            Step::Queue => "queue",
            Step::Log => "log",
            Step::Copy(_) => "copy",
            Step::Apply => "apply",
            Step::Read => "read",
            Step::Lock => "hold keys",
            Step::Prepare => "pledge",
            Step::Commit => "commit",
        }
    }

    /// The other node that has a part in it.
    pub fn with(&self) -> Option<NodeId> {
        match self {
            Step::Forward(node) | Step::Copy(node) => Some(*node),
            _ => None,
        }
    }
}

/// A step that was taken, or is being taken.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Span {
    /// What caused it, and the trace.
    pub context: Context,
    /// Its own number.
    pub id: u64,
    /// What it is.
    pub step: Step,
    /// The node that noted it.
    pub node: NodeId,
    /// When it began, by that node's clock.
    pub start: Wall,
    /// How many nanoseconds it took; `None`: it is not over.
    pub took_ns: Option<u64>,
    /// It ended in a failure.
    pub failed: bool,
}

impl Span {
    /// Bytes that one takes at least.
    pub const BYTES_MIN: usize = 51;

    /// Writes it.
    pub fn encode(&self, out: &mut Writer) {
        self.context.encode(out);
        out.u64(self.id);
        let number = match &self.step {
            Step::Request(Protocol::Resp, _) => 1,
            Step::Request(Protocol::ZooKeeper, _) => 2,
            Step::Request(Protocol::Http, _) => 3,
            Step::Leader => 4,
            Step::Forward(_) => 5,
            Step::Queue => 6,
            Step::Log => 7,
            Step::Copy(_) => 8,
            Step::Apply => 9,
            Step::Read => 10,
            Step::Lock => 11,
            Step::Prepare => 12,
            Step::Commit => 13,
        };
        out.u8(number);
        match &self.step {
            Step::Request(_, command) => out.bytes(command),
            Step::Forward(node) | Step::Copy(node) => out.u64(node.0),
            _ => {}
        }
        out.u64(self.node.0);
        out.u64(self.start.0);
        out.option(self.took_ns, Writer::u64);
        out.bool(self.failed);
    }

    /// The inverse of [`Span::encode`].
    pub fn decode(r: &mut Reader) -> Result<Span, DecodeError> {
        let context = Context::decode(r)?;
        let id = r.u64()?;
        let step = match r.u8()? {
            1 => Step::Request(Protocol::Resp, r.bytes()?),
            2 => Step::Request(Protocol::ZooKeeper, r.bytes()?),
            3 => Step::Request(Protocol::Http, r.bytes()?),
            4 => Step::Leader,
            5 => Step::Forward(NodeId(r.u64()?)),
            6 => Step::Queue,
            7 => Step::Log,
            8 => Step::Copy(NodeId(r.u64()?)),
            9 => Step::Apply,
            10 => Step::Read,
            11 => Step::Lock,
            12 => Step::Prepare,
            13 => Step::Commit,
            seen => return Err(DecodeError::unknown("step of a trace", seen)),
        };
        Ok(Span {
            context,
            id,
            step,
            node: NodeId(r.u64()?),
            start: Wall(r.u64()?),
            took_ns: r.option(Reader::u64)?,
            failed: r.bool()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_traceparent_is_read_as_the_standard_has_it() {
        let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let context = Context {
            trace: 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736,
            parent: 0xf0_67aa_0ba9_02b7,
        };
        assert_eq!(Context::parse(text), Some((context, true)));
        assert_eq!(context.to_string(), text);
        assert_eq!(Context::parse(&text.replace("-01", "-00")), Some((context, false)));
        let later = text.replacen("00", "01", 1) + "-more";
        assert_eq!(Context::parse(&later), Some((context, true)));
        for wrong in [
            "",
            "00",
            &text.to_uppercase(),
            &text.replacen("00", "ff", 1),
            &format!("{text}-more"),
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-4bf92f3577b34da6a3ce929d0e0e473-00f067aa0ba902b7-01",
            "00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        ] {
            assert_eq!(Context::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_span_is_read_back() {
        let command = Bytes::from_static(b"SET");
        let steps = [
            Step::Request(Protocol::Resp, command.clone()),
            Step::Request(Protocol::ZooKeeper, command.clone()),
            Step::Request(Protocol::Http, command),
            Step::Leader,
            Step::Forward(NodeId(2)),
            Step::Queue,
            Step::Log,
            Step::Copy(NodeId(3)),
            Step::Apply,
            Step::Read,
            Step::Lock,
            Step::Prepare,
            Step::Commit,
        ];
        for (id, step) in (1..).zip(steps) {
            let context = Context { trace: u128::MAX - 5, parent: 7 };
            let took_ns = (id % 2 == 0).then_some(9);
            let (node, start, failed) = (NodeId(1), Wall(4), id % 3 == 0);
            let span = Span { context, id, step, node, start, took_ns, failed };
            let mut out = Writer::new();
            span.encode(&mut out);
            assert!(out.len() >= Span::BYTES_MIN);
            assert_eq!(Span::decode(&mut Reader::new(out.finish())), Ok(span));
        }
    }
}
