//! Keeps the reads of each connection in order while some of them wait.
//!
//! A read may wait for rows, for a transaction or for its turn. If a later read of its connection
//! were answered meanwhile, the client could see a new value first and an old one after it. The
//! later read is therefore *queued* until those before it are over. Reads that run at once are not
//! recorded here.

use super::context::Context;
use super::waiters::Waiter;
use crate::core::receipts::Attempt;
use crate::core::shard_ids::local_shard;
use crate::core::{Core, Origin};
use base::{ConnId, Failure, Mono, NodeId, NotDone};
use std::collections::{BTreeMap, VecDeque};

/// A connection, with its node if that is another one.
type Stream = (Option<NodeId>, ConnId);
/// A read's connection, its request number, and the number of its attempt.
type Key = (Stream, u64, u64);

#[derive(Debug, Default)]
pub(super) struct ReadOrder {
    pending: BTreeMap<Key, Pending>,
    /// Queued reads that have become the first of their connections.
    ready: VecDeque<Waiter>,
    /// How many reads are queued or ready.
    queued: usize,
    /// The earliest deadline of a read that may be holding up another.
    expiry: Option<Mono>,
}

#[derive(Debug)]
struct Pending {
    origin: Origin,
    until: Mono,
    /// The read, if it is queued.
    queued: Vec<Waiter>,
}

impl ReadOrder {
    /// Notes that a read waits, so that later ones are queued until it [ends](Self::end).
    pub fn begin(&mut self, cx: &Context, origin: Origin, until: Mono) {
        // The requests to a local shard share one connection, but are those of different clients.
        if let Some(key) = key_of(origin).filter(|_| cx.member.id != local_shard(cx.core.me)) {
            self.pending.entry(key).or_insert(Pending { origin, until, queued: Vec::new() });
        }
    }

    /// Whether an earlier read of the same connection is waiting.
    pub fn is_behind(&mut self, origin: Origin) -> bool {
        !self.pending.is_empty()
            && key_of(origin).is_some_and(|key| self.first(key.0).is_some_and(|it| *it.0 < key))
    }

    /// Keeps a read that [is behind](Self::is_behind) another.
    pub fn queue(&mut self, waiter: Waiter, until: Mono) {
        let origin = waiter.origin();
        let key = key_of(origin).expect("a read that is behind another has a connection");
        let pending = Pending { origin, until, queued: Vec::with_capacity(1) };
        self.pending.entry(key).or_insert(pending).queued.push(waiter);
        self.queued += 1;
        self.advance(key.0);
    }

    /// A read is answered or refused, or has opened its view.
    pub fn end(&mut self, origin: Origin) {
        if !self.pending.is_empty()
            && let Some(key) = key_of(origin)
            && let Some(over) = self.pending.remove(&key)
        {
            self.ready.extend(over.queued);
            self.advance(key.0);
        }
    }

    /// Fails the reads that are past their deadlines, so that they hold up no others. Their clients
    /// ignore the answers that may follow.
    pub fn expire(&mut self, core: &mut Core) {
        let now = core.now.mono;
        if self.expiry.take_if(|at| *at <= now).is_none() {
            return;
        }
        for (_, over) in self.pending.extract_if(.., |_, pending| pending.until <= now) {
            self.queued -= over.queued.len();
            core.reply(over.origin, Err(Failure::NotDone(NotDone::Deadline)));
        }
        let queued = self.pending.iter().filter(|(_, pending)| !pending.queued.is_empty());
        let mut streams: Vec<Stream> = queued.map(|(key, _)| key.0).collect();
        streams.dedup();
        streams.into_iter().for_each(|stream| self.advance(stream));
    }

    /// When [`expire`](Self::expire) may have something to do.
    pub fn deadline(&self) -> Option<Mono> {
        self.expiry.filter(|_| !self.pending.is_empty())
    }

    pub fn has_queued(&self) -> bool {
        self.queued > 0
    }

    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub fn next_ready(&mut self) -> Option<Waiter> {
        self.ready.pop_front().inspect(|_| self.queued -= 1)
    }

    pub fn into_waiters(self) -> impl Iterator<Item = Waiter> {
        self.ready.into_iter().chain(self.pending.into_values().flat_map(|it| it.queued))
    }

    /// Lets the first read of a connection run, and watches its deadline.
    fn advance(&mut self, stream: Stream) {
        let Some((_, first)) = self.first(stream) else { return };
        let (queued, until) = (std::mem::take(&mut first.queued), first.until);
        self.ready.extend(queued);
        self.expiry = Some(self.expiry.map_or(until, |at| at.min(until)));
    }

    fn first(&mut self, stream: Stream) -> Option<(&Key, &mut Pending)> {
        self.pending.range_mut((stream, 0, 0)..).next().filter(|(key, _)| key.0 == stream)
    }
}

fn key_of(origin: Origin) -> Option<Key> {
    match origin {
        Origin::Client(conn, seq) => Some(((None, conn), seq, 0)),
        Origin::Peer(node, conn, wire) => Some(((Some(node), conn), Attempt::seq_of(wire), wire)),
        Origin::Own => None,
    }
}
