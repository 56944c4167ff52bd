//! The state of CLIENT PAUSE: until when this node's clients wait, and for which commands.

use crate::resp::table::{Spec, WRITE};
use base::{Mono, Time};
use state::keyspace::spec::{CONNECTION, PUBSUB};

/// A pause of this node's clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pause {
    pub until: Mono,
    /// Only writes are paused.
    pub writes: bool,
}

impl Pause {
    /// Whether a command has to wait. Commands about connections never do, so that somebody can end it.
    pub fn delays(&self, now: Time, spec: &Spec) -> bool {
        now.mono < self.until
            && !spec.has(CONNECTION)
            && (!self.writes || spec.has(WRITE | PUBSUB) || spec.name == "exec")
    }
}
