//! Channels: who wants to hear what, and what is said.
//!
//! A node keeps what its own connections subscribed to; nothing of it is logged. What is published goes
//! straight to every node, and who is not there at that moment never hears it.

use super::recover::{Copy, TakeOver};
use super::trace::Span;
use base::{Bytes, ConnId};
use state::keyspace::events::Events;
use std::collections::BTreeSet;

/// What a connection can subscribe to. Each kind has names of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// A channel.
    Channel,
    /// All channels whose names match a pattern.
    Pattern,
    /// A sharded channel, which no pattern matches.
    Sharded,
}

/// What a connection can want of channels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// To hear these.
    Subscribe(Kind, Vec<Bytes>),
    /// To hear these no more; without names, none of this kind.
    Unsubscribe(Kind, Vec<Bytes>),
    /// To hear nothing more.
    Leave,
    /// To be told when keys change that it has read, or not any more.
    Cache(Option<Caching>),
    /// Whether it keeps what its next request reads.
    CacheNext(bool),
    /// Every node says these events of keys from now on; `None`: as before.
    Events(Option<Events>),
    /// Something that every node has to be asked.
    Ask(Ask),
    /// What stopping this node would cost. Every node is asked for its replicas, and the answer is a
    /// list as [`Call::Kv`](super::Call::Kv) gives it.
    RisksOfStopping(base::NodeId),
}

/// What a connection keeps of what it reads, and must hear of when it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caching {
    /// Whatever it reads; otherwise only what it says so of.
    pub all: bool,
    /// If there are any: all keys that begin so, whether it reads them or not.
    pub prefixes: Vec<Bytes>,
    /// This connection is told instead.
    pub tell: Option<ConnId>,
}

/// What every node of a cluster is told or asked, about its own connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// Say this to whoever wants to hear it. Answered by how many did.
    Publish(Message),
    /// Which names are subscribed to, if they match a pattern.
    Names(Kind, Option<Bytes>),
    /// How many subscribed to each of these.
    Counts(Kind, Vec<Bytes>),
    /// Say these events of keys from now on, if nobody set others later than at this time of the wall
    /// clock, in milliseconds.
    Events(Events, u64),
    /// Which steps of this trace they took.
    Trace(u128),
    /// Which copies of shards they have.
    Leaderless,
    /// That copies go on without lost ones. Answered by how many did.
    TakeOver(TakeOver),
}

/// Something that is said on a channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Whether the channel is a sharded one.
    pub sharded: bool,
    /// The channel.
    pub channel: Bytes,
    /// What is said.
    pub text: Bytes,
}

/// What a connection hears.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// The pattern by which it hears this, if it is one.
    pub pattern: Option<Bytes>,
    /// What was said.
    pub message: Message,
}

/// What a call is answered with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Of subscribing and unsubscribing.
    Now(Subscribed),
    /// Of what nodes were asked, all their answers together.
    Heard(Heard),
}

/// What a connection is subscribed to after a call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscribed {
    /// Each name of the call, with how many the connection had after it: channels and patterns together,
    /// sharded ones by themselves. No name: there was none to unsubscribe from.
    pub steps: Vec<(Option<Bytes>, usize)>,
    /// What it is subscribed to now.
    pub all: Counts,
}

/// To how many names a connection is subscribed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Channels.
    pub channels: usize,
    /// Patterns.
    pub patterns: usize,
    /// Sharded channels.
    pub sharded: usize,
}

impl Counts {
    /// The count for this kind of subscription.
    pub fn of(&mut self, kind: Kind) -> &mut usize {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
            Kind::Sharded => &mut self.sharded,
        }
    }

    /// How many clients are told that there are, of a name of this kind.
    /// The count that a client is told after a change of this kind.
    pub fn told(&self, kind: Kind) -> usize {
        match kind {
            Kind::Channel | Kind::Pattern => self.channels + self.patterns,
            Kind::Sharded => self.sharded,
        }
    }
}

/// What nodes answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heard {
    /// So many heard it.
    By(u64),
    /// These names are subscribed to.
    Names(BTreeSet<Bytes>),
    /// So many subscribed to each name.
    Counts(Vec<u64>),
    /// These steps.
    Spans(Vec<Span>),
    /// These copies of shards.
    Leaderless(Vec<Copy>),
}

impl Heard {
    /// Adds what another node answered to the same question.
    pub fn add(&mut self, other: Heard) {
        match (self, other) {
            (Heard::By(all), Heard::By(more)) => *all = all.saturating_add(more),
            (Heard::Names(all), Heard::Names(mut more)) => all.append(&mut more),
            (Heard::Counts(all), Heard::Counts(more)) => {
                let pairs = all.iter_mut().zip(more);
                pairs.for_each(|(all, more)| *all = all.saturating_add(more));
            }
            (Heard::Spans(all), Heard::Spans(more)) => all.extend(more),
            (Heard::Leaderless(all), Heard::Leaderless(more)) => all.extend(more),
            // Another question's: a node that answers so has nothing to add.
            _ => {}
        }
    }
}
