//! Follows the shards of the [slots](crate::layout::slots), and brings their leaders to this node.
//!
//! A batch costs one more round trip if another node leads its shard. The leaders come to the manager
//! and not the other way round, because there may be many of them, and because a new leader costs a
//! few milliseconds, where a new manager reads the whole tail and can lose locks.
//!
//! The controller may move such a leader away to even out the load. It then sees the leader return,
//! and moves other shards instead. Whatever else takes a leader away again and again, such as a full
//! disk, meets ever longer pauses.

use super::core::Input;
use super::driver::Manager;
use crate::layout::slots::{self, SLOTS, SlotShards};
use crate::layout::{BUCKET, MESSAGES, SLOT};
use base::Backoff;
use bytes::Bytes;
use handle::db::{ClusterVersion, Range, Shard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The first pause before a leader is asked for again, in ticks. The controller must see it leave.
const PAUSE_TICKS_MIN: u32 = 2;
const PAUSE_TICKS_MAX: u32 = 300;
/// It watches a leader for so many ticks after it has asked for it, also without commits.
const WATCHED_TICKS: u32 = 10;
/// The pauses begin anew once a leader has stayed for so many ticks.
const SETTLED_TICKS: u32 = 120;

/// By the key of the first slot in each shard.
type Claims = BTreeMap<Bytes, Claim>;

/// The requests for the leadership of one shard.
struct Claim {
    asked_at: Duration,
    /// When to ask again, once another node has been seen to lead.
    due_at: Option<Duration>,
    pauses: Backoff,
}

/// Looks at the shards whenever the batches have gone round the slots, but at most once in a tick.
pub async fn run(manager: Arc<Manager>) {
    let (db, tick, mut claims) = (&manager.db, manager.options.tick(), Claims::new());
    let mut looked_at = manager.published();
    look(&manager).await;
    loop {
        db.sleep(tick).await;
        let is_watching = claims.values().any(|it| db.now() < it.asked_at + tick * WATCHED_TICKS);
        if !is_watching && manager.published() < looked_at + SLOTS {
            continue;
        }
        looked_at = manager.published();
        if let (Some(shards), Some(peers)) = (look(&manager).await, &manager.peers) {
            claims = claim_leaders(&manager, peers.node(), shards, claims).await;
        }
    }
}

/// Tells the core where the borders are. Returns the shards from the queues to the last slot.
async fn look(manager: &Manager) -> Option<Vec<Shard>> {
    let keys = Range::between(vec![MESSAGES], vec![SLOT + 1]);
    let shards = manager.db.shards(&BUCKET, &keys).await.ok()?;
    // Release 0.4 knows no gates, and the core stores none while it takes all slots to be apart.
    if manager.db.cluster_version() >= ClusterVersion::V0_5 {
        let starts = Vec::from_iter(shards.iter().map(|it| it.keys.start.clone()));
        manager.step(Input::ShardsSeen(SlotShards::new(&starts, manager.published())));
    }
    Some(shards)
}

/// Asks for the leaders that are due.
async fn claim_leaders(
    manager: &Manager,
    node: u64,
    shards: Vec<Shard>,
    mut earlier: Claims,
) -> Claims {
    let (db, tick, mut claims) = (&manager.db, manager.options.tick(), Claims::new());
    for Shard { keys, leader, .. } in shards {
        let Some(slot) = slots::keys().find(|key| keys.contains(key)) else { continue };
        let (now, is_elsewhere) = (db.now(), leader.is_some_and(|leader| leader != node));
        let mut claim = earlier.remove(&slot);
        let is_due = match &mut claim {
            Some(claim) => claim.is_due(is_elsewhere, now, tick),
            None => is_elsewhere,
        };
        if is_due {
            claim.get_or_insert(Claim::new(now, tick));
            // This fails if the node has no voting replica of the shard, or one that is behind.
            if let Err(error) = db.move_leader(&BUCKET, slot.clone(), node).await {
                tracing::debug!(node, %error, "the leader of SQL's commits stays on another node");
            }
        }
        claims.extend(claim.map(|claim| (slot, claim)));
    }
    claims
}

impl Claim {
    fn new(now: Duration, tick: Duration) -> Claim {
        let pauses = Backoff::new(tick * PAUSE_TICKS_MIN, tick * PAUSE_TICKS_MAX);
        Claim { asked_at: now, due_at: None, pauses }
    }

    /// Notes where the leader is, and returns whether to ask for it now.
    fn is_due(&mut self, is_elsewhere: bool, now: Duration, tick: Duration) -> bool {
        if !is_elsewhere {
            self.due_at = None;
            if now >= self.asked_at + tick * SETTLED_TICKS {
                *self = Claim::new(self.asked_at, tick);
            }
            return false;
        }
        let is_due = now >= *self.due_at.get_or_insert_with(|| now + self.pauses.advance());
        if is_due {
            (self.asked_at, self.due_at) = (now, None);
        }
        is_due
    }
}
