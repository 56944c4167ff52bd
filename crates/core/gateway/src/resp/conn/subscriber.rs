//! The messages that are pushed to a connection: pub/sub, invalidations and MONITOR.
//!
//! A message can arrive at any time. It is written between two replies, and never before the reply
//! to the request by which the client subscribed:
//!
//! ```text
//! GET k, SUBSCRIBE c        slots 7 and 8 wait
//! message on c, after 8     waits too
//! both are answered         value, subscription, message
//! ```

use api::channel::Counts;
use base::Mono;
use bytes::BytesMut;
use std::collections::VecDeque;
use std::time::Duration;

/// Bytes that a subscriber may leave unread, as Redis' `client-output-buffer-limit pubsub` has it:
/// beyond the first it is closed, beyond the second if that lasts.
pub const UNREAD_MAX: usize = 32 << 20;
pub const UNREAD_LONG_MAX: usize = 8 << 20;
pub const UNREAD_LONG: Duration = Duration::from_secs(60);

/// A connection's subscription counts, and its messages that are not written yet.
#[derive(Debug, Default)]
pub struct Subscriber {
    /// To how much it is subscribed.
    pub counts: Counts,
    /// Messages that come after replies that are not written yet: each with the last of those.
    waiting: VecDeque<(u64, BytesMut)>,
    /// Invalidations that come after the reply to a blocked read. Other messages pass them.
    deferred: VecDeque<(u64, BytesMut)>,
    waiting_bytes: usize,
    /// Since when it has left much unread.
    slow_since: Option<Mono>,
}

impl Subscriber {
    /// Whether it is subscribed to anything.
    pub fn is_subscribed(&self) -> bool {
        self.counts != Counts::default()
    }

    /// Bytes of messages that wait.
    pub fn bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// Keeps a message until its turn comes.
    pub fn keep(&mut self, after: u64, message: BytesMut) {
        self.waiting_bytes += message.len();
        self.waiting.push_back((after, message));
    }

    /// Keeps a message until a blocked request is answered, and lets later messages pass it.
    pub fn defer(&mut self, after: u64, message: BytesMut) {
        self.waiting_bytes += message.len();
        self.deferred.push_back((after, message));
    }

    /// The next message, if all that it comes after is written; `next` is the first reply that is not.
    pub fn next(&mut self, next: Option<u64>) -> Option<BytesMut> {
        let written = |(after, _): &mut (u64, BytesMut)| next.is_none_or(|next| *after < next);
        let (_, message) =
            self.waiting.pop_front_if(written).or_else(|| self.deferred.pop_front_if(written))?;
        self.waiting_bytes -= message.len();
        Some(message)
    }

    /// Whether it is to be closed, as it has left so many bytes unread.
    pub fn is_too_slow(&mut self, now: Mono, unread: usize) -> bool {
        if unread <= UNREAD_LONG_MAX {
            self.slow_since = None;
            return false;
        }
        let since = *self.slow_since.get_or_insert(now);
        unread > UNREAD_MAX || since + UNREAD_LONG < now
    }
}
