//! Keeps a service's clients within their users' quotas: connections, requests and bytes a second.
//!
//! The node counts, for all protocols together. A service gives each connection a [`Usage`], and
//! reports [`Exceeded`] in its protocol's way:
//!
//! ```text
//! let stream = usage.pace(stream);          counts bytes, and slows the stream down
//! usage.connect(context.users(), &caller)?  after the login
//! usage.admit()?                            before each request
//! ```
//!
//! Where every request logs in by itself, it counts as a connection until it is answered
//! ([`Usage::begin_request`]). The node does that for the HTTP port, and [`limit_grpc`] for a gRPC
//! service.

mod http;
mod paced;

pub use base::quota::{Exceeded, Limit};
pub use http::{limit_grpc, serve_grpc, serve_http};
pub use paced::Paced;

use crate::{Caller, Users};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Paced transfers keep a user slightly behind with its bytes. A new request is refused only if the
/// user is further behind than this.
const BYTES_PATIENCE: Duration = Duration::from_secs(1);

/// One connection's place in its user's quota, which the node supplies. Dropping it frees the place.
pub trait Seat: Send + Sync {
    /// Uses requests or bytes, and returns how long the user must wait for them.
    fn charge(&self, limit: Limit, amount: u64) -> Duration;
    /// The same, unless the user would have to wait longer than `patience`.
    fn admit(&self, limit: Limit, amount: u64, patience: Duration) -> Result<(), Exceeded>;
}

/// What one connection or request uses. It counts as a connection until its last clone is dropped.
#[derive(Clone, Default)]
pub struct Usage(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// With the incarnation of its user.
    seat: Option<(u64, Box<dyn Seat>)>,
    /// Bytes that passed before the user was known.
    early_bytes: u64,
}

impl Usage {
    /// Counts it as a connection of the caller, unless it is one already.
    pub fn connect(&self, users: &dyn Users, caller: &Caller) -> Result<(), Exceeded> {
        let mut state = self.state();
        if state.seat.as_ref().is_none_or(|(incarnation, _)| *incarnation != caller.incarnation) {
            state.seat = users.connect(caller)?.map(|seat| (caller.incarnation, seat));
        }
        Ok(())
    }

    /// Counts a request, or refuses it.
    pub fn admit(&self) -> Result<(), Exceeded> {
        let state = self.state();
        state.seat.as_ref().map_or(Ok(()), |(_, it)| it.admit(Limit::Requests, 1, Duration::ZERO))
    }

    /// Counts a request that has its own login, or refuses it. Further calls do nothing.
    pub fn begin_request(&self, users: &dyn Users, caller: &Caller) -> Result<(), Exceeded> {
        let mut state = self.state();
        if !users.has_quotas() || state.seat.is_some() {
            return Ok(());
        }
        let Some(seat) = users.connect(caller)? else { return Ok(()) };
        seat.admit(Limit::Bytes, 0, BYTES_PATIENCE)?;
        seat.admit(Limit::Requests, 1, Duration::ZERO)?;
        seat.charge(Limit::Bytes, state.early_bytes);
        state.seat = Some((caller.incarnation, seat));
        Ok(())
    }

    /// Counts requests or bytes, and returns how long the connection should wait for them.
    pub fn charge(&self, limit: Limit, amount: usize) -> Duration {
        let mut state = self.state();
        if let Some((_, seat)) = &state.seat {
            return seat.charge(limit, amount as u64);
        }
        state.early_bytes += if limit == Limit::Bytes { amount as u64 } else { 0 };
        Duration::ZERO
    }

    /// Counts the bytes of a stream or of an HTTP body, and slows them down to the quota.
    pub fn pace<T>(&self, inner: T) -> Paced<T> {
        Paced::new(inner, self.clone())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Usage(..)")
    }
}
