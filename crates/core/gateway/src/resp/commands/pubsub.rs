//! Publish and subscribe: SUBSCRIBE and its relatives, PUBLISH and PUBSUB.
//!
//! The node knows who has subscribed to what. `conn/subscriber.rs` delivers the messages.

use crate::resp::conn::ongoing::Ongoing;
use crate::resp::reply::errors::wrong_argument_count;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::pubsub::ChannelFormat;
use crate::resp::table::{Context, Spec};
use api::Call;
use api::channel::{self, Ask, Kind, Message};
use base::Bytes;

fn plan(call: channel::Call, shown: ChannelFormat) -> Plan {
    Ok((Call::Channel(Box::new(call)), Format::Channel(shown)))
}

/// The kind of subscription that a command is about.
pub fn kind(name: &str) -> Kind {
    match name.as_bytes()[0] {
        b'p' => Kind::Pattern,
        b's' if name.starts_with("ss") || name.starts_with("sun") => Kind::Sharded,
        _ => Kind::Channel,
    }
}

/// SUBSCRIBE channel [channel ...], PSUBSCRIBE pattern [...], SSUBSCRIBE channel [...]
pub fn subscribe(ongoing: &mut Ongoing, context: &Context, args: &[Bytes]) -> Plan {
    ongoing.subscribe(kind(context.spec.name), &args[1..]);
    let names = args[1..].to_vec();
    plan(channel::Call::Subscribe(kind(context.spec.name), names), ChannelFormat::Steps)
}

/// UNSUBSCRIBE [channel ...], PUNSUBSCRIBE [pattern ...], SUNSUBSCRIBE [channel ...]
pub fn unsubscribe(ongoing: &mut Ongoing, context: &Context, args: &[Bytes]) -> Plan {
    ongoing.unsubscribe(kind(context.spec.name), &args[1..]);
    let names = args[1..].to_vec();
    plan(channel::Call::Unsubscribe(kind(context.spec.name), names), ChannelFormat::Steps)
}

/// PUBLISH channel message, SPUBLISH channel message
pub fn publish(spec: &Spec, args: &[Bytes]) -> (Call, Format) {
    let (channel, text) = (args[1].clone(), args[2].clone());
    let message = Message { sharded: spec.name == "spublish", channel, text };
    let call = channel::Call::Ask(Ask::Publish(message));
    (Call::Channel(Box::new(call)), Format::Channel(ChannelFormat::Count))
}

/// PUBSUB CHANNELS [pattern], PUBSUB SHARDCHANNELS [pattern]
pub fn names(context: &Context, args: &[Bytes]) -> Plan {
    if args.len() > 3 {
        return Err(wrong_argument_count(&args[1], "PUBSUB"));
    }
    let ask = Ask::Names(listed(context.spec), args.get(2).cloned());
    plan(channel::Call::Ask(ask), ChannelFormat::Names)
}

/// PUBSUB NUMSUB [channel ...], PUBSUB SHARDNUMSUB [channel ...]
pub fn counts(context: &Context, args: &[Bytes]) -> Plan {
    let names = args[2..].to_vec();
    let ask = Ask::Counts(listed(context.spec), names.clone());
    plan(channel::Call::Ask(ask), ChannelFormat::Counts(names))
}

/// PUBSUB NUMPAT
pub fn patterns() -> Plan {
    plan(channel::Call::Ask(Ask::Names(Kind::Pattern, None)), ChannelFormat::Count)
}

fn listed(spec: &Spec) -> Kind {
    if spec.name.starts_with("pubsub|shard") { Kind::Sharded } else { Kind::Channel }
}

/// Whether a subscriber that speaks version 2 may send this.
pub fn is_for_subscribers(spec: &Spec) -> bool {
    spec.name.ends_with("subscribe") || matches!(spec.name, "ping" | "quit" | "reset")
}
