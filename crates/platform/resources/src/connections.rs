//! The pool from which all listeners of a process take their connections.
//!
//! Each connection takes a file descriptor, and the process has one limit for those. Every listener
//! has a reserve, so that the clients of one cannot lock out those of another, and the rest goes to
//! whichever listener asks first. A full listener can still take a few *extra* connections, on
//! which it serves administrators and health checks. A new one displaces the oldest that serves
//! neither, so idle clients cannot keep them out.

use crate::locked;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The reserve of a listener, if the pool is large enough.
const RESERVE_MAX: usize = 64;
/// How many extra connections a listener may have.
const EXTRA_MAX: usize = 64;

/// The connections of a process. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Pool {
    reserve: usize,
    shared_left: Arc<Mutex<usize>>,
}

/// One listener's part of the pool. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Share {
    pool: Pool,
    limit: usize,
    counts: Arc<Mutex<Counts>>,
    /// The oldest first.
    extras: Arc<Mutex<Vec<Arc<Extra>>>>,
}

/// The figures of a listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Its connections within the limit.
    pub open: usize,
    /// Its extra connections.
    pub extra: usize,
    /// How many clients came while it was full.
    pub over_limit: u64,
}

/// The room for one connection. Dropping it frees that.
#[derive(Debug)]
pub struct Slot {
    share: Share,
    pub(crate) extra: Option<Arc<Extra>>,
}

/// An extra connection.
#[derive(Debug, Default)]
pub(crate) struct Extra {
    pub is_kept: AtomicBool,
    displaced: Notify,
}

impl Pool {
    /// A pool of `capacity` connections for at most so many listeners.
    pub fn new(capacity: usize, listeners: usize) -> Pool {
        let reserve = (capacity / 4 / listeners.max(1)).clamp(1, RESERVE_MAX);
        let shared = capacity.saturating_sub(reserve * listeners);
        Pool { reserve, shared_left: Arc::new(Mutex::new(shared)) }
    }

    /// The part of a listener that takes up to `limit` connections.
    pub fn share(&self, limit: usize) -> Share {
        Share { pool: self.clone(), limit, counts: Arc::default(), extras: Arc::default() }
    }
}

impl Share {
    /// Room for one more connection, unless the listener is full.
    pub fn admit(&self) -> Option<Slot> {
        let (mut counts, mut left) = (locked(&self.counts), locked(&self.pool.shared_left));
        let needed = usize::from(counts.open >= self.pool.reserve);
        if counts.open >= self.limit || *left < needed {
            counts.over_limit += 1;
            return None;
        }
        counts.open += 1;
        *left -= needed;
        Some(Slot { share: self.clone(), extra: None })
    }

    /// Room for an extra connection of a full listener, unless administrators have all of it.
    pub fn admit_extra(&self) -> Option<Slot> {
        let (mut extras, extra) = (locked(&self.extras), Arc::default());
        if extras.len() >= EXTRA_MAX {
            let oldest = extras.iter().position(|it| !it.is_kept.load(Relaxed))?;
            extras.remove(oldest).displaced.notify_one();
        }
        extras.push(Arc::clone(&extra));
        Some(Slot { share: self.clone(), extra: Some(extra) })
    }

    /// The current figures.
    pub fn counts(&self) -> Counts {
        let extra = locked(&self.extras).len();
        Counts { extra, ..*locked(&self.counts) }
    }
}

impl Slot {
    /// Returns when a newer extra connection has taken its place. Its own must be closed then.
    pub async fn displaced(&self) {
        match &self.extra {
            Some(extra) => extra.displaced.notified().await,
            None => std::future::pending().await,
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let Share { pool, counts, extras, .. } = &self.share;
        if let Some(extra) = &self.extra {
            locked(extras).retain(|other| !Arc::ptr_eq(other, extra));
        } else {
            let mut counts = locked(counts);
            counts.open -= 1;
            *locked(&pool.shared_left) += usize::from(counts.open >= pool.reserve);
        }
    }
}
