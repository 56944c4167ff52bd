//! Lets a service read a few keys on its own thread, without a request.
//!
//! A request for a row that is not in memory wakes a thread four times, which costs more than the
//! read does. A direct read has two steps instead. The first needs the node for a moment: it checks
//! the lease, and takes the rows that are in memory. The second reads the others from a
//! [snapshot](Snapshot) of the tables, and needs no node. The read takes effect at the first step.
//!
//! The snapshot must be taken before that step, since the files of a replica that is emptied or
//! removed may go at any time. In any doubt, the read becomes a request.

use super::Node;
use crate::router::Route;
use api::{Call, Reply};
use base::{Bytes, Key, Stamp, Time};
use state::keyspace::sharded::is_system;
use state::kv::{self, Batch, Op, ReadOutcome};
use state::{RowKey, Rows};
use storage::engine::Lookup;
use storage::tables::Snapshot;

/// More keys are left to a request, whose cost they share.
const KEYS_MAX: usize = 16;

/// See the [module](self).
pub struct DirectRead<'a> {
    call: &'a Call,
    batch: &'a Batch,
    tables: Snapshot,
}

/// A direct read after its first step.
pub struct AdmittedRead<'a> {
    read: DirectRead<'a>,
    applied: Stamp,
    now: Stamp,
    known: KnownRows,
    /// The rows that only the tables have, with their keys there.
    missing: Vec<(RowKey, Key)>,
}

struct KnownRows(Vec<(RowKey, Option<Bytes>)>);

impl<'a> DirectRead<'a> {
    /// A direct read, if the call gets a few keys of system buckets. Only then does it take a snapshot.
    pub fn of(call: &'a Call, tables: impl FnOnce() -> Snapshot) -> Option<DirectRead<'a>> {
        let Call::Kv(batch) = call else { return None };
        let is_simple = batch.conditions.is_empty()
            && (1..=KEYS_MAX).contains(&batch.ops.len())
            && batch.ops.iter().all(|(of, op)| is_system(*of) && matches!(op, Op::GetVersioned(_)));
        is_simple.then(|| DirectRead { call, batch, tables: tables() })
    }

    /// The first step, if the node leads the shard of all keys. `now` must follow the call's beginning.
    pub fn admit(self, node: &mut Node, now: Time) -> Option<AdmittedRead<'a>> {
        // The node's thread may have read its clock before this one did, and its time must not go back.
        let own = node.core.now;
        if now.mono > own.mono {
            node.core.now = now;
        }
        let admitted = self.look_up(node);
        node.core.now = own;
        admitted
    }

    fn look_up(self, node: &mut Node) -> Option<AdmittedRead<'a>> {
        let Ok(Route::One(shard)) = node.route_of(self.call) else { return None };
        let Node { core, store, skew, .. } = node;
        let replica = store.replicas.get_quietly(&shard)?;
        let is_valid = |(of, op): &(_, Op)| kv::check_op(*of, op, &core.options.limits).is_ok();
        if core.stopping
            || skew.is_some()
            || self.tables.generation() < core.engine.generation()
            || !replica.is_current(core)
            || replica.data.is_foreign(self.batch)
            || !self.batch.ops.iter().all(is_valid)
        {
            return None;
        }
        let (descriptor, mut known, mut missing) = (&replica.data.descriptor, vec![], vec![]);
        for at in kv::rows(self.batch) {
            match descriptor.look_up(&mut core.engine, &at) {
                Lookup::Found(row) => known.push((at, Some(row))),
                Lookup::Absent => known.push((at, None)),
                Lookup::Unknown => missing.push((at.clone(), descriptor.engine_key(&at)?)),
            }
        }
        let (applied, now) = (descriptor.applied.stamp, replica.member.raft.shard_time(core));
        replica.samples.note(kv::keys(self.batch).next()?.1);
        Some(AdmittedRead { read: self, applied, now, known: KnownRows(known), missing })
    }
}

impl AdmittedRead<'_> {
    /// Whether the second step reads the tables, and so may wait for the disk.
    pub fn needs_tables(&self) -> bool {
        !self.missing.is_empty()
    }

    /// The second step. An expired key and a damaged file are left to a request, which deals with them.
    pub fn finish(mut self) -> Option<Reply> {
        for (at, key) in self.missing {
            self.known.0.push((at, self.read.tables.get(&key).ok()?));
        }
        match kv::read(self.read.batch, self.applied, self.now, &self.known) {
            ReadOutcome::Done(outcome) => Some(Reply::Kv(outcome)),
            ReadOutcome::Due => None,
        }
    }
}

impl Rows for KnownRows {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        let (_, row) = self.0.iter().find(|(at, _)| at == key).expect("a get declares its row");
        row.clone()
    }
}
