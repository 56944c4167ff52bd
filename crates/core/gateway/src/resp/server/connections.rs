//! All connections of a node, and the limit on the memory that they use together.
//!
//! A client may write for as long as it likes before it reads a reply, so it can use much memory.
//! `Options::held_bytes_max` limits the sum of incomplete requests, unanswered requests, queued
//! transactions and unread replies. One connection may use half of it. A connection that uses less
//! than its *share*, the limit divided by the number of connections, is never affected. The others
//! are limited in these steps:
//!
//! | memory in use | effect |
//! | --- | --- |
//! | half of the limit | a connection above its share has one request in flight at a time, and cannot queue more in a transaction (`TRYAGAIN`) |
//! | the limit, or half of it by one connection | a connection with unread replies gets `TRYAGAIN` for reads, and the one with the most loses its unread replies to reads |
//! | a quarter above the limit | the connection that uses the most is closed |
//!
//! The first step applies to requests, whose size is known in advance. The size of replies is not,
//! but a read can be answered with "not done" at any time. Replies that report a change are always
//! kept, so only a client that causes many of those and reads none reaches the last step, which
//! Redis calls client eviction.

use super::stats::Stats;
use crate::resp::conn::Conn;
use base::ConnId;
use state::IdMap;

/// The connections, and the memory that they use.
#[derive(Debug, Default)]
pub struct Connections {
    /// The connection that is being served is taken out of its place, so that it can use the others.
    pub by_id: IdMap<ConnId, Option<Box<Conn>>>,
    /// Those that have new output, or are closing.
    pub touched: Vec<ConnId>,
    /// The bytes of all incomplete requests.
    pub partial_bytes: usize,
    /// The bytes that all connections use, as last counted.
    pub memory_bytes: usize,
    /// What that was when memory was last freed.
    freed_at: usize,
    held_bytes_max: usize,
}

impl Connections {
    pub fn new(held_bytes_max: usize) -> Connections {
        Connections { held_bytes_max, ..Connections::default() }
    }

    /// The connections other than the one that is being worked on.
    pub fn others(&mut self) -> impl Iterator<Item = &mut Conn> {
        self.by_id.values_mut().filter_map(|conn| conn.as_deref_mut())
    }

    /// Closes another connection at once.
    pub fn kill(&mut self, id: ConnId) {
        if let Some(Some(conn)) = self.by_id.get_mut(&id) {
            conn.pipeline.kill();
            conn.touched = true;
            self.touched.push(id);
        }
    }

    /// Updates the total with the memory that a connection uses now.
    pub fn count(&mut self, conn: &mut Conn) {
        let memory_bytes = conn.memory_bytes();
        self.memory_bytes =
            self.memory_bytes + memory_bytes - std::mem::replace(&mut conn.counted, memory_bytes);
    }

    /// Whether `more` bytes would take the total above `part`, and this connection above its share
    /// of it.
    fn exceeds(&self, conn: &Conn, more: usize, part: usize) -> bool {
        let memory_bytes = conn.memory_bytes() + more;
        self.memory_bytes - conn.counted + memory_bytes > part
            && memory_bytes > part / self.by_id.len().max(1)
    }

    /// Whether a connection should not begin with so many bytes more before others are done.
    pub fn is_crowded(&self, conn: &Conn, more: usize) -> bool {
        self.exceeds(conn, more, self.held_bytes_max / 2)
    }

    /// Whether there is no room for an answer of so many bytes, unless the client takes what it has.
    pub fn is_full(&self, conn: &Conn, more: usize) -> bool {
        conn.memory_bytes() + more > self.held_bytes_max / 2
            || self.exceeds(conn, more, self.held_bytes_max)
    }

    /// Whether all connections together use more than they may.
    pub fn is_over_limit(&self) -> bool {
        self.memory_bytes > self.held_bytes_max
    }

    /// Frees memory if the total is above the limit, first by dropping replies to reads.
    pub fn free_memory(&mut self, stats: &mut Stats) {
        let allowed = self.held_bytes_max;
        if self.memory_bytes <= allowed {
            self.freed_at = allowed;
            return;
        }
        // Looking costs time, so not at every request.
        if self.memory_bytes <= self.freed_at + allowed / 64 {
            return;
        }
        while self.memory_bytes > allowed && self.drop_read_replies() {}
        while self.memory_bytes > allowed / 4 * 5 && self.evict(stats) {}
        self.freed_at = self.memory_bytes.max(allowed);
    }

    /// The connection that is worst by some measure.
    fn worst(&self, measure: impl Fn(&Conn) -> usize) -> Option<ConnId> {
        let there = self.by_id.iter().filter_map(|(id, conn)| Some((id, conn.as_ref()?)));
        there.max_by_key(|(_, conn)| measure(conn)).map(|(id, _)| *id)
    }

    /// Drops the replies to reads of the connection with the most unread bytes. Returns whether
    /// that freed anything.
    fn drop_read_replies(&mut self) -> bool {
        let worst = self.worst(|conn| conn.pipeline.unread_bytes());
        let Some(mut conn) = worst.and_then(|id| self.by_id.get_mut(&id)?.take()) else {
            return false;
        };
        let before = conn.counted;
        conn.pipeline.drop_read_replies();
        self.count(&mut conn);
        let freed = conn.counted < before;
        self.by_id.insert(conn.id, Some(conn));
        freed
    }

    /// Closes the connection that uses the most memory. Returns whether that freed anything.
    fn evict(&mut self, stats: &mut Stats) -> bool {
        let worst = self.worst(|conn| conn.counted);
        let Some(mut conn) = worst.and_then(|id| self.by_id.get_mut(&id)?.take()) else {
            return false;
        };
        let (id, before) = (conn.id, conn.counted);
        self.partial_bytes -= conn.partial_bytes();
        conn.drop_everything();
        self.count(&mut conn);
        stats.evicted += 1;
        let freed = conn.counted < before;
        self.by_id.insert(id, Some(conn));
        self.kill(id);
        freed
    }
}
