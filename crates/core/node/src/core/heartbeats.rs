//! A node's heartbeats, for a driver that sends some itself while a turn takes long.

use super::Core;
use crate::core::peer::Message;
use algorithms::liveness;
use base::{Bytes, Time};
use std::time::Duration;

/// Makes them without the node. A heartbeat changes nothing in who sends it, so there can't be too many.
#[derive(Clone, Copy, Debug)]
pub struct Heartbeats {
    /// How often one is due.
    pub period: Duration,
    boot: u64,
}

impl Heartbeats {
    pub(crate) fn of(core: &Core) -> Heartbeats {
        let period = Duration::from_nanos(core.options.liveness.heartbeat_ns);
        Heartbeats { period, boot: core.liveness.boot() }
    }

    /// One for any peer.
    pub fn at(self, now: Time) -> Bytes {
        let (sent_at, boot, wall) = (now.mono, self.boot, now.wall);
        Message::Liveness(liveness::Message::Heartbeat { sent_at, boot, wall }).encode()
    }
}
