//! Decides how long a batch stays open for further commits.
//!
//! A write costs more processor time than several commits do, so fuller batches help a node that is
//! busy. Waiting costs such a node nothing, since it has other work. An idle one would only answer
//! later. So the manager lets the node's other tasks run, and keeps the batch open for as long as they
//! bring it further calls, up to [`OPEN_MAX`].
//!
//! Behind a batch in flight, that limit does not apply. So a busy node writes one batch at a time, and
//! only one that would otherwise be idle fills the [pipeline](super::pipeline).
//!
//! The manager's node may be idle while the others are busy, and each write costs those too. So a batch
//! also *lingers* for a small share of the time that its transactions have already taken, if commits
//! have lately come often enough for another one to join it. One short transaction ends that.
//!
//! A batch closes at once if a request waits for one of its locks. So does that of a lone client, which
//! is a session that has also sent the commit before.

use super::interface::Effect;
use super::state::State;
use crate::message::SessionId;
use std::time::Duration;

/// Calls keep a batch open for at most this long after its first commit has arrived.
const OPEN_MAX: Duration = Duration::from_millis(2);
/// A commit lingers for its transaction's age divided by this.
const LINGER_DIVISOR: u32 = 16;
/// Timers are too coarse for a shorter time.
const LINGER_MIN: Duration = Duration::from_millis(1);
const LINGER_MAX: Duration = Duration::from_millis(8);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Gathering {
    last_session: Option<SessionId>,
    last_commit_at: Duration,
    /// The moving average of the time between two commits.
    interval: Duration,
    /// When the first commit of the open batch has lingered enough.
    lingers_until: Option<Duration>,
    is_closed: bool,
    /// While other tasks have their turn, whether a call has arrived in it.
    turn: Option<bool>,
}

impl Gathering {
    pub fn note_call(&mut self) {
        self.turn = self.turn.and(Some(true));
    }

    /// Notes the commit of a transaction that took its first lock `age` ago.
    pub fn note_commit(&mut self, session: SessionId, now: Duration, age: Duration) {
        self.is_closed |= self.last_session.replace(session).is_none_or(|last| last == session);
        let gap = now.saturating_sub(std::mem::replace(&mut self.last_commit_at, now));
        self.interval = (self.interval * 7 + gap.min(LINGER_MAX * 4)) / 8;
        let linger = (age / LINGER_DIVISOR).min(LINGER_MAX);
        let until = if linger >= self.interval.max(LINGER_MIN) { now + linger } else { now };
        self.lingers_until = Some(self.lingers_until.map_or(until, |earlier| earlier.min(until)));
    }

    /// When the open batch stops lingering, if it does linger.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        self.lingers_until.filter(|until| now < *until)
    }

    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns whether no call has arrived while the other tasks ran.
    pub fn end_turn(&mut self) -> bool {
        self.turn.take() == Some(false)
    }

    /// Whether a batch that opened at this time is to be written now. If it is not, it lingers or a turn
    /// is under way.
    pub fn is_over(&mut self, state: &mut State, opened_at: Duration, is_behind: bool) -> bool {
        let lingers = self.deadline(state.now).is_some();
        let is_overdue = !is_behind && state.now >= opened_at + OPEN_MAX;
        if std::mem::take(&mut self.is_closed) || !lingers && is_overdue {
            self.lingers_until = None;
            return true;
        }
        if !lingers && self.turn.is_none() {
            self.turn = Some(false);
            state.effects.push(Effect::Yield);
        }
        false
    }
}
