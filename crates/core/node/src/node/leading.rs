//! Answers a gateway's simple reads where they are parsed.
//!
//! This is safe for the reason that a read in a turn is: the lease covers a moment after the request
//! came, and all that was committed by then is applied. In any doubt the read becomes a request.

use super::Node;
use crate::core::shard_ids::KV;
use api::leader::Leader;
use base::{ConnId, Time};
use state::kv::{self, Answer, Bucket, Op};

/// A larger answer is left to a turn, which limits how many it gives.
const ANSWER_BYTES_MAX: usize = 16 << 10;

struct Leading<'a> {
    node: &'a mut Node,
    /// How many more reads it answers. The first one finds that out, since most writers send none.
    reads_left: Option<usize>,
}

impl Node {
    /// The node as a gateway may ask it about bytes that had arrived by `now`.
    pub fn as_leader(&mut self, now: Time) -> impl Leader {
        if now.mono > self.core.now.mono {
            self.core.now = now;
        }
        Leading { node: self, reads_left: None }
    }
}

impl Leader for Leading<'_> {
    fn read(&mut self, conn: ConnId, bucket: Bucket, op: &Op) -> Option<Answer> {
        let Node { core, store, router, skew, .. } = &mut *self.node;
        let replica = store.replicas.get_quietly(&KV)?;
        let left = self.reads_left.get_or_insert_with(|| {
            if core.stopping || skew.is_some() || !replica.is_current(core) {
                return 0;
            }
            router.clients.has_read(conn, replica.data.descriptor.applied.stamp);
            core.share_of(core.options.turn_requests)
        });
        *left = left.checked_sub(1)?;
        kv::check_op(bucket, op, &core.options.limits).ok()?;
        replica.read_now(core, bucket, op).filter(|answer| answer.bytes() <= ANSWER_BYTES_MAX)
    }

    fn is_unawaited(&self, bucket: Bucket, key: &[u8]) -> bool {
        let replica = self.node.store.replicas.get(&KV);
        replica.is_some_and(|it| it.leads() && !it.is_awaited(bucket, key))
    }
}
