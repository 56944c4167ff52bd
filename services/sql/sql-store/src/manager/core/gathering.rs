//! Decides how long a batch stays open for further commits.
//!
//! A write costs more processor time than several commits do, so fuller batches help a node that is
//! busy. Waiting costs such a node nothing, since it has other work. An idle one would only answer
//! later. So the manager lets the node's other tasks run, and keeps the batch open for as long as they
//! bring it further calls, up to [`OPEN_MAX`].
//!
//! A batch closes at once if a request waits for one of its locks. So does that of a lone client, which
//! is a session that has also sent the commit before.

use super::interface::Effect;
use super::state::State;
use crate::message::SessionId;
use std::time::Duration;

/// A batch takes no further commits this long after its first has arrived.
const OPEN_MAX: Duration = Duration::from_millis(2);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Gathering {
    last_session: Option<SessionId>,
    is_closed: bool,
    /// While other tasks have their turn, whether a call has arrived in it.
    turn: Option<bool>,
}

impl Gathering {
    pub fn note_call(&mut self) {
        self.turn = self.turn.and(Some(true));
    }

    pub fn note_commit(&mut self, session: SessionId) {
        self.is_closed |= self.last_session.replace(session).is_none_or(|last| last == session);
    }

    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns whether no call has arrived while the other tasks ran.
    pub fn end_turn(&mut self) -> bool {
        self.turn.take() == Some(false)
    }

    /// Whether a batch that opened at this time is to be written now. If it is not, a turn is under way.
    pub fn is_over(&mut self, state: &mut State, opened_at: Duration) -> bool {
        if std::mem::take(&mut self.is_closed) || state.now >= opened_at + OPEN_MAX {
            return true;
        }
        if self.turn.is_none() {
            self.turn = Some(false);
            state.effects.push(Effect::Yield);
        }
        false
    }
}
