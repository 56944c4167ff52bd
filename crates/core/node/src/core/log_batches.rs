//! The log records that a turn has gathered, in one batch for each class of the log.

use base::{Entry, HardState, LogStart, ShardId};
use state::ShardKind;
use storage::wal::{Body, IoClass, Record};

#[derive(Debug, Default)]
pub(crate) struct LogBatches([LogBatch; 2]);

#[derive(Debug, Default)]
pub(crate) struct LogBatch {
    pub records: Vec<Record>,
    /// The replicas that wait for it, each with a ticket of its own Raft.
    pub owed: Vec<(ShardId, u64)>,
}

impl LogBatch {
    /// Adds what a shard's Raft wants to be durable, in an order that a crash may cut short.
    /// `bodies` is empty, or says for each entry whether its body lies in a segment file.
    pub fn persist(
        &mut self,
        shard: ShardId,
        hard_state: Option<HardState>,
        mut entries: Vec<Entry>,
        bodies: Vec<Option<Body>>,
        reset: Option<LogStart>,
    ) {
        self.records.extend(reset.map(|start| Record::Reset { shard, start }));
        // The term must precede the entries. A commit index among them must follow them, or it
        // could survive alone and commit the entries that they were to replace.
        let before = entries.first().map(|first| first.index.prev());
        let early = hard_state
            .map(|it| HardState { commit: before.map_or(it.commit, |at| at.min(it.commit)), ..it });
        self.records.extend(early.map(|state| Record::HardState { shard, state }));
        if bodies.iter().any(Option::is_some) {
            self.records.extend(entries.drain(..).zip(bodies).map(|(entry, body)| match body {
                Some(body) => Record::Placed { shard, entry, body },
                None => Record::Entries { shard, entries: vec![entry] },
            }));
        } else if !entries.is_empty() {
            self.records.push(Record::Entries { shard, entries });
        }
        let late = hard_state.filter(|_| hard_state != early);
        self.records.extend(late.map(|state| Record::HardState { shard, state }));
    }

    fn is_empty(&self) -> bool {
        self.records.is_empty() && self.owed.is_empty()
    }
}

impl LogBatches {
    /// The batch for the shards of a kind.
    pub fn of(&mut self, kind: ShardKind) -> &mut LogBatch {
        let class = if kind == ShardKind::Log { IoClass::Topics } else { IoClass::Normal };
        &mut self.0[class as usize]
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(LogBatch::is_empty)
    }

    /// Takes those that are not empty.
    pub fn take(&mut self) -> impl Iterator<Item = (IoClass, LogBatch)> + use<> {
        IoClass::ALL.into_iter().zip(std::mem::take(&mut self.0)).filter(|(_, it)| !it.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{Bytes, EntryKind, Index, Stamp, Term};

    #[test]
    fn a_commit_index_is_not_written_before_its_entries() {
        let (shard, term, kind) = (ShardId(2), Term(3), EntryKind::Noop);
        let entry = Entry { term, index: Index(8), stamp: Stamp(1), kind, data: Bytes::new() };
        let state = |commit| HardState { term, vote: None, commit: Index(commit) };
        let record = |commit| Record::HardState { shard, state: state(commit) };
        let entries = Record::Entries { shard, entries: vec![entry.clone()] };
        let records = |commit| {
            let mut batch = LogBatch::default();
            batch.persist(shard, Some(state(commit)), vec![entry.clone()], Vec::new(), None);
            batch.records
        };
        assert_eq!(records(8), [record(7), entries.clone(), record(8)]);
        assert_eq!(records(5), [record(5), entries]);
    }
}
