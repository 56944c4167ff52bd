//! Encodes pub/sub messages, and the answers to calls that the node sends to all nodes through its
//! channels.

use super::{recover, trace};
use crate::resp::table::Spec;
use api::channel::{Heard, Message, Reply, Subscribed, Told};
use base::Bytes;
use bytes::BytesMut;
use wire::resp::Out;

/// Encodes a message for a subscriber.
pub fn message(told: &Told, resp3: bool) -> BytesMut {
    let Message { sharded, channel, text } = &told.message;
    let pattern = told.pattern.as_ref().map_or(0, Bytes::len);
    let mut buffer = BytesMut::with_capacity(64 + pattern + channel.len() + text.len());
    let mut out = Out::new(&mut buffer, resp3);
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
pub enum ChannelFormat {
    /// A reply for each name, which begins with the command's.
    Steps,
    /// The connection is as new.
    Reset,
    /// A number of receivers, or of names.
    Count,
    /// Names.
    Names,
    /// These names, with how many subscribed to each.
    Counts(Vec<Bytes>),
    /// The steps of a trace.
    Spans,
    /// The surviving replicas of shards that have lost their majority.
    Survivors,
}

impl ChannelFormat {
    /// Whether the connection is another one after the answer, so that nothing is looked at before.
    pub fn changes_mode(&self) -> bool {
        matches!(self, ChannelFormat::Steps | ChannelFormat::Reset)
    }

    pub fn write(self, spec: &Spec, reply: Reply, out: &mut Out) {
        match (self, reply) {
            (ChannelFormat::Steps, Reply::Now(subscribed)) => write_steps(spec, subscribed, out),
            (ChannelFormat::Reset, _) => out.simple("RESET"),
            (ChannelFormat::Count, Reply::Heard(Heard::By(count))) => out.integer(count as i64),
            (ChannelFormat::Count, Reply::Heard(Heard::Names(names))) => {
                out.integer(names.len() as i64)
            }
            (ChannelFormat::Names, Reply::Heard(Heard::Names(names))) => {
                out.array(names.len());
                names.iter().for_each(|name| out.bulk(name));
            }
            (ChannelFormat::Counts(names), Reply::Heard(Heard::Counts(counts))) => {
                out.array(2 * names.len());
                for (name, count) in names.iter().zip(counts) {
                    out.bulk(name);
                    out.integer(count as i64);
                }
            }
            (ChannelFormat::Spans, Reply::Heard(Heard::Spans(spans))) => trace::write(&spans, out),
            (ChannelFormat::Survivors, Reply::Heard(Heard::Leaderless(copies))) => {
                recover::write(&copies, out);
            }
            (_, reply) => out.error(format!("ERR unexpected answer: {reply:?}").as_bytes()),
        }
    }
}

fn write_steps(spec: &Spec, subscribed: Subscribed, out: &mut Out) {
    subscribed.steps.iter().for_each(|(name, count)| write_step(spec, name.as_ref(), *count, out));
}

/// Confirms that a subscription has begun or ended, after which the connection has so many.
pub fn write_step(spec: &Spec, name: Option<&Bytes>, count: usize, out: &mut Out) {
    out.push(3);
    out.bulk(spec.name.as_bytes());
    match name {
        Some(name) => out.bulk(name),
        None => out.null(),
    }
    out.integer(count as i64);
}
