//! A model of the log, for its unit tests and its crash tests.

use super::{Record, RecoveredShard};

pub type State = std::collections::BTreeMap<base::ShardId, RecoveredShard>;

/// What the log should remember after each record, and after each entry of it.
pub fn follow(state: &mut State, record: &Record, mut after: impl FnMut(&State)) {
    match record {
        Record::HardState { shard, state: hard } => {
            state.entry(*shard).or_default().hard_state = *hard;
        }
        Record::Replica { shard, replica, about } => {
            state.entry(*shard).or_default().replica = Some((*replica, about.clone()));
        }
        Record::Drop { shard } => {
            state.remove(shard);
        }
        Record::LogStart { shard, start } => {
            let log = state.entry(*shard).or_default();
            log.entries.retain(|entry| entry.index > start.index);
            log.log_start = start.clone();
        }
        Record::Reset { shard, start } => {
            let log = state.entry(*shard).or_default();
            log.entries.clear();
            log.log_start = start.clone();
        }
        Record::Entries { shard, .. } | Record::Placed { shard, .. } => {
            for entry in record.entries() {
                let log = state.entry(*shard).or_default();
                log.entries.retain(|old| old.index < entry.index);
                log.entries.push(entry.clone());
                after(state);
            }
        }
    }
    after(state);
}
