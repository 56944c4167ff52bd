//! Exponential backoff with jitter, within the deadline of one call.

use crate::world::World;
use base::Backoff;
use std::time::Duration;

/// The longest pause before the second try, and before any.
const BACKOFF: Backoff = Backoff::millis(2, 200);

/// The time that one call has for its tries.
pub struct Tries<'a> {
    world: &'a dyn World,
    /// When the call gives up, on the world's clock.
    pub deadline: Duration,
    backoff: Backoff,
}

impl<'a> Tries<'a> {
    /// For a call that begins now.
    pub fn new(world: &'a dyn World, timeout: Duration) -> Tries<'a> {
        Tries { world, deadline: world.now().saturating_add(timeout), backoff: BACKOFF }
    }

    /// The time until the deadline.
    pub fn time_left(&self) -> Duration {
        self.deadline.saturating_sub(self.world.now())
    }

    /// Waits before the next try, if there is time for one. The pause is drawn, so that those who were in
    /// each other's way do not meet again.
    pub async fn again(&mut self) -> bool {
        let half = self.backoff.advance() / 2;
        let pause = half + Duration::from_nanos(self.world.random() % half.as_nanos() as u64);
        if self.world.now() + pause >= self.deadline {
            return false;
        }
        self.world.sleep(pause).await;
        true
    }
}
