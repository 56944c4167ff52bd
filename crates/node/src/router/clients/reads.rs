//! Keeps a connection's reads of keys in order when they go to different replicas, or go twice.
//!
//! One replica runs them in order (`replica/read_order.rs`). But a leader may refuse a request and
//! answer the read behind it. That answer is dropped, and both go again. A read that goes again
//! gets a new number on the wire, so that a late answer to its first attempt is dropped too.

use super::{Clients, InFlight, Place};
use api::{Call, Request};
use base::{ConnId, Mono, ShardId};

/// Whether a call that changes nothing has a place in its connection's order.
pub(crate) fn reads_keys(call: &Call) -> bool {
    matches!(call, Call::Kv(_) | Call::Walk(_))
}

impl InFlight {
    /// Whether it is a read of keys that a replica has been given.
    pub(super) fn is_reading(&self) -> bool {
        !self.writes
            && matches!(self.place, Place::Reading { .. } | Place::Sent { .. })
            && self.sent.as_ref().is_some_and(|sent| reads_keys(&sent.call))
    }
}

impl Clients {
    /// A request has its whole answer. Returns whether it is a read that goes again instead, because
    /// an earlier request to its shard does. If it cannot, that earlier request fails.
    pub fn repeats_read(&mut self, conn: ConnId, seq: u64, now: Mono) -> bool {
        if self.undone.is_empty() || !self.undone.contains(&conn) {
            return false;
        }
        let Some(read) = self.in_flight(conn, seq).filter(|it| it.is_reading()) else {
            return false;
        };
        let (undone, refused_by) = (Place::Undone(read.place.shard()), self.refused_by);
        let has_overtaken = self.before(conn, seq).any(|flight| flight.place == undone);
        let repeats = has_overtaken && self.undo(conn, seq, now);
        self.refused_by = refused_by; // Nobody has refused this one.
        repeats
    }

    /// Whether a request is a read whose first attempt no longer counts.
    pub fn is_repeated_read(&mut self, conn: ConnId, seq: u64) -> bool {
        self.in_flight(conn, seq).is_some_and(|flight| flight.is_repeated_read)
    }

    /// Whether an earlier request is at another node, which may show it more than the replica here has.
    pub fn is_behind_forwarded(&self, request: &Request) -> bool {
        self.before(request.conn, request.seq)
            .any(|flight| matches!(flight.place, Place::Sent { .. } | Place::Undone(_)))
    }

    /// Makes a read for the leader [follow](Self::follows) those that wait at the replica here.
    pub fn await_local_reads(&mut self, request: &Request, shard: ShardId) {
        let local = Place::Reading { shard, as_leader: false };
        if self.before(request.conn, request.seq).any(|flight| flight.place == local) {
            self.undone.insert(request.conn);
        }
    }

    fn before(&self, conn: ConnId, seq: u64) -> impl Iterator<Item = &InFlight> {
        let flights = self.clients.get(&conn).into_iter().flat_map(|client| &client.in_flight);
        flights.take_while(move |flight| flight.seq < seq)
    }
}
