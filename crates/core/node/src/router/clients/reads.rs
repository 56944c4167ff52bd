//! Keeps a connection's reads of keys in order when they go to different replicas, or go twice.
//!
//! One replica runs them in order (`replica/read_order.rs`). But a leader may refuse a request and
//! answer the read behind it. That answer is dropped, and both go again. A read that goes again
//! gets a new number on the wire, so that a late answer to its first attempt is dropped too.

use super::{Client, Clients, InFlight, Place};
use crate::core::shard_ids::KV;
use api::{Call, Request};
use base::{ConnId, Mono};

/// Where a weak read of the databases is. Weak reads of other shards are eventual, and have no order.
const LOCAL_READ: Place = Place::Reading { shard: KV, as_leader: false };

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

    /// Whether it is a batch in which a read has gone through the log with a write.
    pub(super) fn has_logged_read(&self) -> bool {
        let Some(Request { call: Call::Kv(batch), .. }) = self.sent.as_deref() else {
            return false;
        };
        self.writes && batch.ops.len() > 1 && batch.ops.iter().any(|(_, op)| !op.writes())
    }
}

impl Client {
    pub(super) fn note_place(&mut self, seq: u64, place: Place) {
        match place {
            LOCAL_READ => self.last_local_read = Some(seq),
            Place::Sent { .. } | Place::Undone(_) => {
                self.last_forwarded = self.last_forwarded.max(Some(seq));
            }
            Place::Here | Place::Reading { .. } | Place::Logged(_) => {}
        }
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
        let mut before = self.clients[&conn].in_flight.iter().take_while(|flight| flight.seq < seq);
        let has_overtaken = before.any(|flight| flight.place == undone);
        let repeats = has_overtaken && self.undo(conn, seq, now);
        self.refused_by = refused_by; // Nobody has refused this one.
        repeats
    }

    /// Whether a request is a read whose first attempt no longer counts.
    pub fn is_repeated_read(&mut self, conn: ConnId, seq: u64) -> bool {
        self.in_flight(conn, seq).is_some_and(|flight| flight.is_repeated_read)
    }

    /// Whether a request may still be at another node, which can show it more than the replica here has.
    pub fn has_forwarded(&self, conn: ConnId) -> bool {
        let Some(client) = self.clients.get(&conn) else { return false };
        client.in_flight.front().is_some_and(|first| Some(first.seq) <= client.last_forwarded)
    }

    /// Makes a read for another node [follow](Self::follows) those that wait at the replica here.
    pub fn await_local_reads(&mut self, request: &Request) {
        let Some(client) = self.clients.get(&request.conn) else { return };
        let last = client.last_local_read.and_then(|seq| client.place_of(seq));
        if last.is_some_and(|at| client.in_flight[at].place == LOCAL_READ) {
            self.undone.insert(request.conn);
            self.may_try_any();
        }
    }
}
