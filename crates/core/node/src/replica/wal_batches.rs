//! Batches on their way into the node's log, and which replicas wait for each.

use crate::core::Core;
use crate::core::effect::Effect;
use crate::core::log_batches::LogBatch;
use base::ShardId;
use state::ShardKind;
use storage::wal::Tickets;

#[derive(Debug, Default)]
pub(crate) struct WalBatches {
    /// For each batch: replicas, each with a ticket of its own Raft.
    tickets: Tickets<Vec<(ShardId, u64)>>,
}

impl WalBatches {
    /// Hands out what this turn must make durable. Returns the newest ticket.
    pub fn write(&mut self, core: &mut Core) -> u64 {
        for (class, LogBatch { records, owed }) in core.log.take() {
            let ticket = self.tickets.newest() + 1;
            self.tickets.add(class, ticket, owed);
            core.effects.push(Effect::Log { ticket, class, records });
        }
        self.tickets.newest()
    }

    /// A class is durable up to this batch: who is to be told, in order.
    pub fn durable(&mut self, ticket: u64) -> impl Iterator<Item = (ShardId, u64)> + use<> {
        self.tickets.complete(ticket).into_iter().flatten()
    }

    /// The ticket up to which both classes are durable.
    pub fn durable_through(&self) -> u64 {
        self.tickets.durable_through()
    }

    /// A replica is gone. That something of its log is durable says nothing about the next one's here.
    pub fn forget(&mut self, core: &mut Core, id: ShardId, kind: ShardKind) {
        let under_way = self.tickets.waiters_mut().chain([&mut core.log.of(kind).owed]);
        under_way.for_each(|owed| owed.retain(|(shard, _)| *shard != id));
    }
}
