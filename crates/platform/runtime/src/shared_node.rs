//! Shares a node between its own thread and the services' [direct reads](node::DirectRead).
//!
//! A service never waits for the node: if it is in use, the read becomes a request. A read of the
//! tables does hold up its thread, which also serves other clients. That is short while the files are
//! in the system's page cache. After a read that has waited for the disk, the fetch threads take over
//! for a while.

use crate::clock::Clock;
use api::{Call, Reply};
use node::{DirectRead, Node};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use storage::tables::Tables;

/// A read that takes longer has probably waited for the disk.
const QUICK_NS: u64 = 200_000;
/// The pause after such a read is so many times as long as the read was.
const PAUSE_FACTOR: u64 = 20;
const PAUSE_NS_MAX: u64 = base::time::SECOND;

/// See the [module](self).
pub(crate) struct SharedNode {
    node: Mutex<Node>,
    tables: Arc<dyn Tables>,
    clock: Clock,
    /// Until this monotonic time, direct reads leave the tables alone.
    paused_until: AtomicU64,
}

impl SharedNode {
    pub fn new(node: Node, tables: Arc<dyn Tables>, clock: Clock) -> SharedNode {
        SharedNode { node: node.into(), tables, clock, paused_until: 0.into() }
    }

    /// For the node's thread.
    pub fn lock(&self) -> MutexGuard<'_, Node> {
        self.node.lock().expect("a direct read does not panic")
    }

    /// Answers a call on this thread, if it is a small read that needs no request.
    pub fn read(&self, call: &Call) -> Option<Reply> {
        let read = DirectRead::of(call, || self.tables.snapshot())?;
        let now = self.clock.now();
        let read = read.admit(&mut *self.node.try_lock().ok()?, now)?;
        if !read.needs_tables() {
            return read.finish();
        }
        if now.mono.0 < self.paused_until.load(Relaxed) {
            return None;
        }
        let (reply, end) = (read.finish(), self.clock.mono());
        let took_ns = end.since(now.mono);
        if took_ns > QUICK_NS {
            self.paused_until.store(end.0 + (took_ns * PAUSE_FACTOR).min(PAUSE_NS_MAX), Relaxed);
        }
        reply
    }
}
