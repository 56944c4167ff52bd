//! Shard time that is ahead of the nodes' clocks, as it is after a start with wrong clocks.
//!
//! Stamps never go back, so shard time takes long to return. Meanwhile a key that is to expire at a
//! time of day would go early. The node therefore turns such times into TTLs when a request arrives.

use crate::core::Core;
use crate::core::shard_ids::FOUNDING;
use crate::replica::Store;
use api::Call;
use base::Wall;
use base::time::MILLISECOND;
use state::kv::{Expiry, Op};

/// Less than this is neither reported nor corrected.
const AHEAD_MS_MIN: u64 = 5_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Skew {
    pub ahead_ms: u64,
    /// The quorum's clocks less this node's.
    offset_ms: i64,
}

impl Skew {
    pub fn measure(core: &Core, store: &Store) -> Option<Skew> {
        let replicas = FOUNDING.iter().filter_map(|(id, _)| store.replicas.get(id));
        let skews = replicas.filter_map(|replica| {
            let raft = &replica.member.raft;
            let clocks = raft.quorum_clock(core.context())?;
            let ahead_ms = raft.shard_time(core).0.saturating_sub(clocks.0) / MILLISECOND;
            Some(Skew { ahead_ms, offset_ms: millis(clocks) - millis(core.now.wall) })
        });
        skews.filter(|skew| skew.ahead_ms >= AHEAD_MS_MIN).max_by_key(|skew| skew.ahead_ms)
    }

    /// Turns the call's times of expiry that have not passed by the clocks into TTLs.
    pub fn correct(self, wall: Wall, call: &mut Call) {
        let (Call::Kv(batch) | Call::Once { batch, .. }) = call else { return };
        let now_ms = millis(wall) + self.offset_ms;
        for (_, op) in &mut batch.ops {
            if let Op::Set { expiry, .. } | Op::GetExpire(_, expiry) | Op::Expire(_, expiry, _) = op
                && let Expiry::AtMs(at) = *expiry
                && at > now_ms
            {
                *expiry = Expiry::InMs(at - now_ms);
            }
        }
    }
}

fn millis(wall: Wall) -> i64 {
    (wall.0 / MILLISECOND) as i64
}
