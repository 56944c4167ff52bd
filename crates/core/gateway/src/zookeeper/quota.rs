//! Keeps a ZooKeeper connection within its user's quota.
//!
//! A connection beyond the limit is closed, as ZooKeeper closes one beyond `maxClientCnxns`. A
//! request beyond a rate is delayed. Pings wait behind it, so a delay is kept short enough for the
//! session to survive.

use super::Shared;
use crate::quota::{Exceeded, Limit, Seat};
use base::time::MILLISECOND;
use base::{Mono, Wall};
use std::time::Duration;
use wire::zookeeper::op;

/// A connection's part in its user's quota.
#[derive(Default)]
pub(super) struct Usage {
    seat: Option<Seat>,
    /// The request at hand has been charged for, and may run from then on.
    due: Option<Mono>,
}

impl Usage {
    /// Counts a request of the user with this incarnation. Returns the milliseconds after which
    /// to offer it again, if it must wait.
    pub(super) fn delay_ms(
        &mut self,
        shared: &Shared,
        now: Mono,
        (incarnation, timeout_ms): (u64, u32),
        frame: &[u8],
    ) -> Result<Option<u64>, Exceeded> {
        let code = frame.get(4..8).and_then(|code| code.try_into().ok()).map(i32::from_be_bytes);
        let Some(book) = &shared.options.policy.book else { return Ok(None) };
        if matches!(code, Some(op::AUTH | op::SASL | op::CLOSE)) {
            return Ok(None);
        }
        let seat = match self.seat.take() {
            Some(seat) if seat.incarnation == incarnation => self.seat.insert(seat),
            _ => self.seat.insert(book.connect(incarnation)?),
        };
        let due = self.due.take();
        if !seat.is_limited() || code == Some(op::PING) {
            return Ok(None);
        }
        let longest = Duration::from_millis(u64::from(timeout_ms) / 4);
        let due =
            due.unwrap_or_else(|| now + seat.charge_request(shared.wall, frame.len()).min(longest));
        self.due = Some(due).filter(|due| *due > now);
        Ok(self.due.map(|due| due.since(now).div_ceil(MILLISECOND)))
    }

    /// Counts the bytes of replies. The next request waits for them.
    pub(super) fn count_output(&self, now: Wall, bytes: usize) {
        if let Some(seat) = self.seat.as_ref().filter(|_| bytes > 0) {
            seat.charge(now, Limit::Bytes, bytes as u64);
        }
    }
}
