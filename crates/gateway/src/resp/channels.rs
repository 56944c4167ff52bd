//! Publish and subscribe: SUBSCRIBE and its relatives, PUBLISH, PUBSUB, and what a subscriber hears.
//!
//! The node knows who subscribed to what (`node::Channels`); a connection here knows how many names it
//! has, since with some, and version 2 of the protocol, it may do little else.
//!
//! A message comes when it likes. It is written between two replies, and never before the reply to the
//! request by which the client subscribed:
//!
//! ```text
//! GET k, SUBSCRIBE c        slots 7 and 8 wait
//! message on c, after 8     waits too
//! both are answered         value, subscription, message
//! ```

use super::Resp;
use super::conn::Conn;
use super::errors::Wrong;
use super::local;
use super::slot::Want;
use super::table::{Context, Spec};
use api::channel::{self, Ask, Counts, Heard, Kind, Message, Reply, Subscribed, Told};
use api::{Call, FromConn};
use base::{Bytes, Mono, Time};
use bytes::BytesMut;
use std::collections::VecDeque;
use std::time::Duration;
use wire::resp::Out;

/// Bytes that a subscriber may leave unread, as Redis' `client-output-buffer-limit pubsub` has it:
/// beyond the first it is closed, beyond the second if that lasts.
pub(super) const UNREAD_MAX: usize = 32 << 20;
pub(super) const UNREAD_LONG_MAX: usize = 8 << 20;
pub(super) const UNREAD_LONG: Duration = Duration::from_secs(60);

/// What a connection hears.
#[derive(Debug, Default)]
pub(super) struct Ears {
    /// To how much it is subscribed.
    pub(super) counts: Counts,
    /// Messages that come after replies that are not written yet: each with the last of those.
    waiting: VecDeque<(u64, BytesMut)>,
    waiting_bytes: usize,
    /// Since when it has left much unread.
    slow_since: Option<Mono>,
}

impl Ears {
    /// Whether it is subscribed to anything.
    pub(super) fn are_open(&self) -> bool {
        self.counts != Counts::default()
    }

    /// Bytes of messages that wait.
    pub(super) fn bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// Keeps a message until its turn comes.
    pub(super) fn keep(&mut self, after: u64, message: BytesMut) {
        self.waiting_bytes += message.len();
        self.waiting.push_back((after, message));
    }

    /// The next message, if all that it comes after is written; `next` is the first reply that is not.
    pub(super) fn next(&mut self, next: Option<u64>) -> Option<BytesMut> {
        let written = |(after, _): &mut (u64, BytesMut)| next.is_none_or(|next| *after < next);
        let (_, message) = self.waiting.pop_front_if(written)?;
        self.waiting_bytes -= message.len();
        Some(message)
    }

    /// Whether it is to be closed, as it has left so many bytes unread.
    pub(super) fn are_deaf(&mut self, now: Mono, unread: usize) -> bool {
        if unread <= UNREAD_LONG_MAX {
            self.slow_since = None;
            return false;
        }
        let since = *self.slow_since.get_or_insert(now);
        unread > UNREAD_MAX || since + UNREAD_LONG < now
    }
}

/// What a subscriber hears, as bytes.
pub(super) fn message(told: &Told, three: bool) -> BytesMut {
    let Message { sharded, channel, text } = &told.message;
    let pattern = told.pattern.as_ref().map_or(0, Bytes::len);
    let mut buffer = BytesMut::with_capacity(64 + pattern + channel.len() + text.len());
    let mut out = Out::new(&mut buffer, three);
    match &told.pattern {
        Some(pattern) => {
            out.push(4);
            out.bulk(b"pmessage");
            out.bulk(pattern);
        }
        None => {
            out.push(3);
            out.bulk(if *sharded { b"smessage" } else { b"message" });
        }
    }
    out.bulk(channel);
    out.bulk(text);
    buffer
}

/// What is shown of the node's answer.
#[derive(Debug)]
pub(super) enum Shown {
    /// A reply for each name, which begins with the command's.
    Steps,
    /// The connection is as new.
    Reset,
    /// A number: of those who heard it, or of names.
    Count,
    /// Names.
    Names,
    /// These names, with how many subscribed to each.
    Counts(Vec<Bytes>),
    /// The steps of a trace.
    Spans,
    /// What is left of shards that lost most of their copies.
    Copies,
}

impl Shown {
    /// Whether the connection is another one after the answer, so that nothing is looked at before.
    pub(super) fn changes_mode(&self) -> bool {
        matches!(self, Shown::Steps | Shown::Reset)
    }

    pub(super) fn write(self, spec: &Spec, reply: Reply, out: &mut Out) {
        match (self, reply) {
            (Shown::Steps, Reply::Now(subscribed)) => write_steps(spec, subscribed, out),
            (Shown::Reset, _) => out.simple("RESET"),
            (Shown::Count, Reply::Heard(Heard::By(count))) => out.integer(count as i64),
            (Shown::Count, Reply::Heard(Heard::Names(names))) => out.integer(names.len() as i64),
            (Shown::Names, Reply::Heard(Heard::Names(names))) => {
                out.array(names.len());
                names.iter().for_each(|name| out.bulk(name));
            }
            (Shown::Counts(names), Reply::Heard(Heard::Counts(counts))) => {
                out.array(2 * names.len());
                for (name, count) in names.iter().zip(counts) {
                    out.bulk(name);
                    out.integer(count as i64);
                }
            }
            (Shown::Spans, Reply::Heard(Heard::Spans(spans))) => super::traces::write(&spans, out),
            (Shown::Copies, Reply::Heard(Heard::Copies(copies))) => {
                super::recover::write(&copies, out);
            }
            (_, reply) => out.error(format!("ERR unexpected answer: {reply:?}").as_bytes()),
        }
    }
}

fn write_steps(spec: &Spec, subscribed: Subscribed, out: &mut Out) {
    for (name, count) in subscribed.steps {
        out.push(3);
        out.bulk(spec.name.as_bytes());
        match name {
            Some(name) => out.bulk(&name),
            None => out.null(),
        }
        out.integer(count as i64);
    }
}

type Plan = Result<(Call, Want), Wrong>;

fn plan(call: channel::Call, shown: Shown) -> Plan {
    Ok((Call::Channel(Box::new(call)), Want::Channel(shown)))
}

fn kind(name: &str) -> Kind {
    match name.as_bytes()[0] {
        b'p' => Kind::Pattern,
        b's' if name.starts_with("ss") || name.starts_with("sun") => Kind::Sharded,
        _ => Kind::Channel,
    }
}

/// SUBSCRIBE channel [channel ...], PSUBSCRIBE pattern [...], SSUBSCRIBE channel [...]
pub(super) fn subscribe(conn: &mut Conn, _: &mut Resp, context: &Context, args: &[Bytes]) -> Plan {
    conn.running.subscribe(kind(context.spec.name), &args[1..]);
    let names = args[1..].to_vec();
    plan(channel::Call::Subscribe(kind(context.spec.name), names), Shown::Steps)
}

/// UNSUBSCRIBE [channel ...], PUNSUBSCRIBE [pattern ...], SUNSUBSCRIBE [channel ...]
pub(super) fn unsubscribe(
    conn: &mut Conn,
    _: &mut Resp,
    context: &Context,
    args: &[Bytes],
) -> Plan {
    conn.running.unsubscribe(kind(context.spec.name), &args[1..]);
    let names = args[1..].to_vec();
    plan(channel::Call::Unsubscribe(kind(context.spec.name), names), Shown::Steps)
}

/// PUBLISH channel message, SPUBLISH channel message: the call that says it at once.
pub(super) fn publish(spec: &Spec, args: &[Bytes]) -> (Call, Want) {
    let (channel, text) = (args[1].clone(), args[2].clone());
    let message = Message { sharded: spec.name == "spublish", channel, text };
    let call = channel::Call::Ask(Ask::Publish(message));
    (Call::Channel(Box::new(call)), Want::Channel(Shown::Count))
}

/// PUBSUB CHANNELS [pattern], PUBSUB SHARDCHANNELS [pattern]
pub(super) fn names(_: &mut Conn, _: &mut Resp, context: &Context, args: &[Bytes]) -> Plan {
    if args.len() > 3 {
        return Err(miscounted(&args[1], "PUBSUB"));
    }
    let ask = Ask::Names(listed(context.spec), args.get(2).cloned());
    plan(channel::Call::Ask(ask), Shown::Names)
}

/// PUBSUB NUMSUB [channel ...], PUBSUB SHARDNUMSUB [channel ...]
pub(super) fn counts(_: &mut Conn, _: &mut Resp, context: &Context, args: &[Bytes]) -> Plan {
    let names = args[2..].to_vec();
    let ask = Ask::Counts(listed(context.spec), names.clone());
    plan(channel::Call::Ask(ask), Shown::Counts(names))
}

/// PUBSUB NUMPAT
pub(super) fn patterns(_: &mut Conn, _: &mut Resp, _: &Context, _: &[Bytes]) -> Plan {
    plan(channel::Call::Ask(Ask::Names(Kind::Pattern, None)), Shown::Count)
}

fn listed(spec: &Spec) -> Kind {
    if spec.name.starts_with("pubsub|shard") { Kind::Sharded } else { Kind::Channel }
}

/// What Redis says where a subcommand has more arguments than it takes.
pub(super) fn miscounted(subcommand: &[u8], family: &str) -> Wrong {
    let after = format!("'. Try {family} HELP.");
    Wrong::quoting("ERR unknown subcommand or wrong number of arguments for '", subcommand, &after)
}

/// Whether a subscriber that speaks version 2 may send this.
pub(super) fn is_for_subscribers(spec: &Spec) -> bool {
    spec.name.ends_with("subscribe") || matches!(spec.name, "ping" | "quit" | "reset")
}

/// What it is told about all else.
pub(super) fn only_for_others(spec: &Spec) -> Wrong {
    format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
         allowed in this context",
        spec.name
    )
    .into()
}

/// PING [text]: a subscriber that speaks version 2 is answered as by a message.
pub(super) fn ping(
    conn: &mut Conn,
    resp: &mut Resp,
    now: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    if !conn.is_only_subscriber() || args.len() > 2 {
        return local::ping(conn, resp, now, args, buffer);
    }
    let mut out = Out::new(buffer, false);
    out.array(2);
    out.bulk(b"pong");
    out.bulk(args.get(1).map(|text| &text[..]).unwrap_or_default());
}

/// RESET: the connection is as it was when it began, and hears nothing.
pub(super) fn reset(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    if !conn.ears.are_open() && conn.tracking.is_none() {
        return local::reset(conn, resp, context, args, cost, out);
    }
    local::renew(conn, resp);
    let call = Call::Channel(Box::new(channel::Call::Leave));
    let want = Want::Channel(Shown::Reset);
    let seq = conn.send(resp, context.now, context.spec, call, want, cost, out);
    conn.wait_for(seq);
}
