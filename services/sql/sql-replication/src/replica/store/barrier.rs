//! The position at which `catch_up` holds the applier.

use super::relay::{Gtid, Relayed};
use crate::replica::client::position::place;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The position beyond which the applier does not go.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Barrier {
    pub(super) id: u64,
    pub(super) file: String,
    pub(super) offset: u64,
    /// When it expires, since the Unix epoch.
    pub(super) until_seconds: u64,
}

impl Barrier {
    pub fn has_expired(&self, now: Duration) -> bool {
        now.as_secs() >= self.until_seconds
    }

    pub fn keeps_back(&self, relayed: &Relayed) -> bool {
        (relayed.gtid != Gtid::None || !relayed.events.is_empty())
            && place(&relayed.file, relayed.offset) > place(&self.file, self.offset)
    }
}
