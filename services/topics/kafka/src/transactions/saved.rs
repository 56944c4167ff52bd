//! Which transactions a backup's snapshot has decided.
//!
//! The decision commits the consumer's offsets. So a backup that keeps the batches of exactly these
//! transactions has each input either consumed with all of its outputs, or neither.

use super::state::{Participant, Phase, State};
use crate::stored::KAFKA;
use kit::backup::{Producer, Snapshot};
use kit::cli::report::{Exit, Failed};

pub fn producers(snapshot: &mut dyn Snapshot) -> Result<Vec<Producer>, Failed> {
    let unreadable = |error: topics::Error| Failed::new(Exit::No, error.to_string());
    let rows = snapshot.scan(&KAFKA, b"transaction/", usize::MAX)?.into_iter();
    rows.map(|(_, row)| Ok(producer(&State::decode(row).map_err(unreadable)?))).collect()
}

fn producer(state: &State) -> Producer {
    let logs = state.partitions.iter().map(Participant::log);
    Producer::Transactional {
        id: state.producer.id.cast_unsigned(),
        decided: state.number.saturating_sub((state.phase == Phase::Ongoing).into()),
        committing: logs.filter(|_| state.phase == Phase::PrepareCommit).collect(),
    }
}
