//! Which sessions have been silent for too long.
//!
//! Only who leads the tree's shard keeps this, and none of it is logged: a session is heard of with
//! each request and ping, wherever its client is connected. Its end is a command
//! ([`super::Command::Close`]), which takes effect in its place among the others. A new leader knows
//! nothing of what was heard and gives every session its full time again, so none ends early.

use base::Mono;
use std::collections::{BTreeMap, BTreeSet};

/// When sessions end if they stay silent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expiry {
    ends: BTreeMap<u64, Mono>,
    queue: BTreeSet<(Mono, u64)>,
}

impl Expiry {
    /// Gives each of these sessions its full time from now on, and forgets all others.
    pub fn begin(sessions: impl Iterator<Item = (u64, u32)>, now: Mono) -> Expiry {
        let mut expiry = Expiry::default();
        sessions.for_each(|(session, timeout_ms)| expiry.hear(session, timeout_ms, now));
        expiry
    }

    /// The session was heard of at `now`, and may be silent for so many milliseconds.
    pub fn hear(&mut self, session: u64, timeout_ms: u32, now: Mono) {
        let end = Mono(now.0 + u64::from(timeout_ms) * 1_000_000);
        let before = self.ends.get(&session).copied();
        // News may come late, by another node.
        if before.is_none_or(|before| before < end) {
            if let Some(before) = before {
                self.queue.remove(&(before, session));
            }
            self.ends.insert(session, end);
            self.queue.insert((end, session));
        }
    }

    /// The session has ended.
    pub fn forget(&mut self, session: u64) {
        if let Some(end) = self.ends.remove(&session) {
            self.queue.remove(&(end, session));
        }
    }

    /// When the next one ends.
    pub fn deadline(&self) -> Option<Mono> {
        self.queue.first().map(|(end, _)| *end)
    }

    /// The sessions that end by `now`, which are forgotten.
    pub fn due(&mut self, now: Mono) -> Vec<u64> {
        let mut due = Vec::new();
        while let Some((end, session)) = self.queue.pop_first() {
            if end > now {
                self.queue.insert((end, session));
                break;
            }
            self.ends.remove(&session);
            due.push(session);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_session_ends_when_it_was_silent_for_its_time() {
        let at = |tenths: u64| Mono(tenths * SECOND / 10);
        let mut expiry = Expiry::begin([(1, 4000), (2, 6000)].into_iter(), at(0));
        assert_eq!(expiry.deadline(), Some(at(40)));
        expiry.hear(1, 4000, at(39));
        // What was heard before that changes nothing.
        expiry.hear(1, 4000, at(20));
        assert_eq!(expiry.due(at(59)), []);
        assert_eq!(expiry.due(at(60)), [2]);
        expiry.hear(3, 4000, at(60));
        expiry.forget(3);
        assert_eq!(expiry.due(at(1000)), [1]);
        assert_eq!(expiry, Expiry::default());
    }
}
