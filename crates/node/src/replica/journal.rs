//! Batches on their way into the node's log, and which replicas wait for each.

use crate::core::Core;
use crate::core::effect::Effect;
use base::ShardId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Journal {
    /// The number of the newest batch.
    ticket: u64,
    /// By batch: replicas, each with a ticket of its own Raft.
    owed: BTreeMap<u64, Vec<(ShardId, u64)>>,
}

impl Journal {
    /// Everything that this turn must make durable goes out as one batch; its number, if there is anything.
    pub fn write(&mut self, core: &mut Core) -> Option<u64> {
        if core.records.is_empty() && core.owed.is_empty() {
            return None;
        }
        self.ticket += 1;
        self.owed.insert(self.ticket, std::mem::take(&mut core.owed));
        let records = std::mem::take(&mut core.records);
        core.effects.push(Effect::Log { ticket: self.ticket, records });
        Some(self.ticket)
    }

    /// Batches are durable up to this one: who is to be told, in order.
    pub fn durable(&mut self, ticket: u64) -> impl Iterator<Item = (ShardId, u64)> + use<> {
        let later = self.owed.split_off(&(ticket + 1));
        std::mem::replace(&mut self.owed, later).into_values().flatten()
    }

    /// A replica is gone. That something of its log is durable says nothing about the next one's here.
    pub fn forget(&mut self, core: &mut Core, id: ShardId) {
        let under_way = self.owed.values_mut().chain([&mut core.owed]);
        under_way.for_each(|owed| owed.retain(|(shard, _)| *shard != id));
    }
}
