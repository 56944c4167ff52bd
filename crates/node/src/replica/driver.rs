//! How a replica reaches the driver of its kind of shard.

use super::Replica;
use crate::core::{Core, TreeAction};
use crate::machine::log::{self, LogQuery};
use crate::machine::tree::Host;
use crate::machine::{Context, Driver};
use partition::{Extent, Partition};
use state::Machine;
use state::tree::Tree;
use storage::segments::Owner;

impl Replica {
    /// Calls the driver.
    pub fn with_driver<T>(
        &mut self,
        core: &mut Core,
        call: impl FnOnce(&mut Driver, &mut Context) -> T,
    ) -> T {
        let (owner, leads) = (self.owner(), self.leads());
        call(&mut self.driver, &mut Context { core, state: &self.machine, owner, leads })
    }

    /// Calls the host, if this is a replica of the tree.
    pub fn with_host<T>(
        &mut self,
        core: &mut Core,
        call: impl FnOnce(&mut Host, &Tree, &mut Vec<TreeAction>) -> T,
    ) -> Option<T> {
        match (&mut self.driver, &self.machine) {
            (Driver::Tree(host), Machine::Tree(tree)) => {
                Some(call(host, tree, &mut core.tree_actions))
            }
            _ => None,
        }
    }

    /// The host, if this is a replica of the tree.
    pub fn host(&self) -> Option<&Host> {
        if let Driver::Tree(host) = &self.driver { Some(host) } else { None }
    }

    pub(super) fn run_query(&mut self, core: &mut Core, query: LogQuery) {
        self.with_driver(core, |driver, cx| match driver {
            Driver::Log(polls) => polls.query(cx, query),
            _ => log::query_existence(cx, query),
        });
    }

    /// The state of a log, unless this is another kind of shard or its rows are being loaded.
    pub fn partition(&self) -> Option<&Partition> {
        match &self.machine {
            Machine::Log(partition) if self.loading.is_none() => Some(partition),
            _ => None,
        }
    }

    /// The name under which this replica keeps its segment files.
    pub fn owner(&self) -> Owner {
        (self.id, self.descriptor.replica)
    }

    /// Whether this replica needs an extent, and should have it.
    pub fn holds(&self, extent: Extent) -> bool {
        self.partition().is_some_and(|partition| partition.holds(extent))
    }

    /// Whether this leader should log that batches have expired. Any other write would do that too.
    pub fn has_expired_batches(&self, core: &Core) -> bool {
        self.partition().is_some_and(|partition| {
            self.leads()
                && self.writes.queue.is_empty()
                && self.writes.pending.is_empty()
                && partition.has_expired(self.raft.shard_time(core).millis())
        })
    }
}
