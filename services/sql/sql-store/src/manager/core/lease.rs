//! How long the manager may answer from memory.
//!
//! A successor raises the stored epoch, and then waits for the length of a lease before it answers. So
//! a manager that finds its own epoch is alone for that long from the time at which it asked.

use super::interface::{Effect, Epoch, Errand};
use std::time::Duration;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Lease {
    until: Duration,
    /// When the read began that is under way. It serves all who wait.
    asked_at: Option<Duration>,
}

impl Lease {
    /// Whether no other manager had begun to serve by this time.
    pub fn covers(&self, time: Duration) -> bool {
        time < self.until
    }

    pub fn renew(&mut self, now: Duration, effects: &mut Vec<Effect>) {
        if self.asked_at.is_none() {
            self.asked_at = Some(now);
            effects.push(Effect::Errand(Errand::ReadEpoch));
        }
    }

    pub fn epoch_read(&mut self, epoch: Epoch, length: Duration) {
        let asked_at = self.asked_at.take().expect("the epoch was asked for");
        if epoch == Epoch::Own {
            self.until = asked_at + length;
        }
    }
}
