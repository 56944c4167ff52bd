//! Stopping in good order: leaderships go to other nodes, and writes in flight are answered.

use crate::core::effect::Effect;
use crate::replica::Replica;
use crate::tasks::Context;
use algorithms::raft::Role;
use base::{Failure, Mono, ShardId};
use std::time::Duration;

/// How long a node that is told to stop takes at most.
const STOP: Duration = Duration::from_secs(2);
/// And of that, for answers from others to its clients' writes.
const FOR_ANSWERS: Duration = Duration::from_millis(300);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Shutdown {
    /// The node was told to stop, and does so by then.
    stop_by: Option<Mono>,
}

impl Shutdown {
    /// Refuses new requests, and transfers the leaderships.
    pub fn begin(&mut self, cx: &mut Context) {
        cx.core.stopping = true;
        cx.store.replicas.wake_all();
        for (shard, error) in transfer_all(cx) {
            tracing::info!(%shard, "could not transfer the leadership before stopping: {error:?}");
        }
        self.stop_by = Some(cx.core.now.mono + STOP);
    }

    /// Tells the driver to stop once nothing holds the node back.
    pub fn finish_if_ready(&mut self, cx: &mut Context) {
        let Some(by) = self.stop_by else { return };
        let now = cx.core.now.mono;
        // The controller does not know that this node stops, and may have given it a leadership.
        transfer_all(cx);
        // What is in the log is answered first, though another leads by now: nobody else knows who asked.
        let holds = |shard: &Replica| {
            shard.member.role == Role::Leader
                || shard.delay_ns(now) > 0
                || shard.applier.is_half_way()
        };
        let leads = !cx.view().is_alone() && cx.store.shared().any(holds);
        // So is what others were asked to do. Who waits for something to come does not hold it up for long.
        let asked = cx.router.clients.await_writes() && now + (STOP - FOR_ANSWERS) < by;
        if !leads && !asked || now >= by {
            self.stop_by = None;
            cx.core.effects.push(Effect::Stopped);
        }
    }
}

/// Hands over the leaderships that are not on their way yet. Returns those that nobody can take.
fn transfer_all(cx: &mut Context) -> Vec<(ShardId, Failure)> {
    let stays = |shard: &&Replica| shard.member.raft.takes_proposals();
    let led = Vec::from_iter(cx.store.shared().filter(stays).map(|shard| shard.id));
    let failure = |id| Some((id, cx.store.replicas.get_mut(&id)?.transfer(cx.core, None).err()?));
    led.into_iter().filter_map(failure).collect()
}
