//! Keeps a connection's requests in order around one that is not sent to a single shard at once.
//!
//! Requests to different shards may overtake each other. But a request that spans shards waits for
//! all before it, and those behind it wait for it. So does a *bulky* request, which is too large for
//! one frame and travels to its leader in pieces, beside everything else. A node has only so many
//! bytes of bulky requests in flight, which bounds the memory that they take at the leaders.
//!
//! Such a write may still be on its way when its client is told that the outcome is unknown. Later
//! requests keep waiting then, or a read could miss the write and see it afterwards.

use crate::core::Core;
use api::{Call, Request};
use base::ConnId;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How long after its deadline a write with an unknown outcome holds up its connection at most.
pub(crate) const OUTCOME_PATIENCE: Duration = Duration::from_secs(30);
/// How many bytes of bulky requests a node has in flight, unless it is a single one.
const BULKY_BYTES_MAX: usize = 64 << 20;

/// The connections that have such a request in flight or waiting.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    streams: BTreeMap<ConnId, Stream>,
    bulky_bytes: usize,
}

#[derive(Debug, Default)]
struct Stream {
    is_busy: bool,
    waiting: VecDeque<Request>,
}

impl Streams {
    pub fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    /// Keeps a new request if it must wait behind others. Otherwise returns it.
    pub fn admit(&mut self, request: Request) -> Option<Request> {
        let Some(stream) = self.streams.get_mut(&request.conn) else { return Some(request) };
        stream.waiting.push_back(request);
        None
    }

    /// Lets a request wait for its turn, by its number.
    pub fn enqueue(&mut self, request: Request) {
        let stream = self.streams.entry(request.conn).or_default();
        let place = stream.waiting.partition_point(|other| other.seq < request.seq);
        stream.waiting.insert(place, request);
    }

    /// The connections whose next request may be able to go on.
    pub fn idle(&self) -> Vec<ConnId> {
        self.streams.iter().filter(|(_, stream)| !stream.is_busy).map(|(conn, _)| *conn).collect()
    }

    /// Takes the next request of a connection, unless one is in flight.
    pub fn next(&mut self, conn: ConnId) -> Option<Request> {
        let stream = self.streams.get_mut(&conn).filter(|stream| !stream.is_busy)?;
        let next = stream.waiting.pop_front();
        if next.is_none() {
            self.streams.remove(&conn);
        }
        next
    }

    /// Returns the request that [`Streams::next`] gave, because it cannot go on yet.
    pub fn put_back(&mut self, request: Request) {
        self.streams.entry(request.conn).or_default().waiting.push_front(request);
    }

    /// Notes that a connection's request is in flight, or has been answered.
    pub fn set_busy(&mut self, conn: ConnId, is_busy: bool) {
        if let Some(stream) = self.streams.get_mut(&conn) {
            stream.is_busy = is_busy;
        }
    }

    /// Counts a bulky request as in flight, if there is room for it.
    pub fn reserve(&mut self, bytes: usize) -> bool {
        let has_room = self.bulky_bytes == 0 || self.bulky_bytes + bytes <= BULKY_BYTES_MAX;
        self.bulky_bytes += if has_room { bytes } else { 0 };
        has_room
    }

    pub fn release(&mut self, bytes: usize) {
        self.bulky_bytes -= bytes;
    }
}

/// The size of a call, if it is bulky.
pub(crate) fn bulky_bytes(core: &Core, call: &Call) -> Option<usize> {
    let Call::Kv(batch) = call else { return None };
    Some(batch.bytes()).filter(|it| *it > core.options.entry_whole_bytes_max)
}
