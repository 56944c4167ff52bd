//! What of a sweep may go into the log. Its rows were found a while ago; what is left out, a later one finds.

use crate::core::{Core, Origin};
use crate::machine::Proposal;
use crate::replica::Replica;
use crate::replica::rows::View;
use crate::replica::write::{Draft, Halt};
use base::Bytes;
use state::keyspace::row::{self, Owner};
use state::{Command, RowKey, Rows, Space};

fn place(due: &Bytes) -> RowKey {
    RowKey { space: Space::SHARD, key: due.clone() }
}

impl Replica {
    pub(in crate::replica) fn sweep(
        &mut self,
        core: &mut Core,
        draft: &mut Draft,
        mut index: Vec<Bytes>,
    ) {
        if !self.raft.takes_proposals() {
            return;
        }
        // A transaction may write back what it holds, as it was.
        index.retain(|due| match row::owner(&place(due)) {
            Owner::Key(bucket, key) => !self.writes.locks.blocks_write(&row::place(bucket, &key)),
            _ => true,
        });
        match self.without_stale_looks(core, draft, &index) {
            Ok(index) if index.is_empty() => {}
            Ok(index) => {
                self.wake_by_expiry(&index);
                draft.push(Origin::Own, Command::Sweep { index });
            }
            Err(halt) => {
                let command = Command::Sweep { index };
                self.halt(Proposal::new(Origin::Own, command), halt);
            }
        }
    }

    /// A read of a consumer group ends when its stream expires.
    fn wake_by_expiry(&mut self, index: &[Bytes]) {
        if self.writes.blocked.is_empty() {
            return;
        }
        for due in index {
            if let Owner::Key(bucket, key) = row::owner(&place(due)) {
                self.writes.blocked.written(&row::place(bucket, &key));
            }
        }
    }

    /// A look at a large value that was renamed since would find its key gone, and delete its pages.
    fn without_stale_looks(
        &mut self,
        core: &mut Core,
        draft: &Draft,
        index: &[Bytes],
    ) -> Result<Vec<Bytes>, Halt> {
        if !index.iter().any(|due| row::is_orphan_check(&place(due))) {
            return Ok(index.to_vec());
        }
        if let Some(awaited) = self.awaited() {
            return Err(Halt::Applied(awaited));
        }
        let entry = (self.raft.last_index().next(), self.raft.next_stamp(core.context()));
        let left = self.look_ahead(core, entry, &draft.commands).and_then(|()| {
            let lead = Some(self.writes.lead(core.events, core.apply_level));
            let rows = View::new(&self.descriptor, &self.history, &mut core.engine, lead);
            let counts = |at: &RowKey| !row::is_orphan_check(at) || rows.get(at).is_some();
            let left = index.iter().map(place).filter(counts).map(|at| at.key).collect();
            let missing = rows.missing();
            if missing.is_empty() { Ok(left) } else { Err(missing) }
        });
        left.map_err(|missing| {
            self.ask_for_queue(core, missing);
            Halt::Rows
        })
    }
}
