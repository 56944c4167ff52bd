//! What the snapshot of a backup says about releases.
//!
//! A backup keeps the batch of a release that is under way in its snapshot, as a
//! [round](crate::rounds). In a log that is too new for the snapshot to know its end, it may also
//! meet later releases. A restored cluster would repeat those, so they are left out.

use super::State;
use super::release::Release;
use super::rows::{self, BODY, BUCKET, RELEASE};
use crate::{Round, Topic};
use bytes::Bytes;
use handle::db::log::LogId;
use kit::cli::report::Failed;
use std::collections::{BTreeMap, BTreeSet};

/// The rows of `_held` in a snapshot, as far as they concern releases.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The topics whose later releases are left out.
    cut_topics: BTreeSet<u128>,
    /// The topics that have half or parked messages.
    undecided: BTreeSet<u128>,
    /// Each partition's release row, unless this version cannot read it.
    releases: BTreeMap<LogId, Option<Release>>,
}

impl Snapshot {
    /// Reads what concerns these topics.
    pub fn read(
        snapshot: &mut dyn kit::backup::Snapshot,
        topics: &[Topic],
    ) -> Result<Snapshot, Failed> {
        let mut held = Snapshot::default();
        let mut found = snapshot.scan(&BUCKET, &[RELEASE], usize::MAX)?;
        for topic in topics {
            if !topic.config.is_compacted() {
                held.cut_topics.insert(topic.id);
                continue;
            }
            // A release may supersede a value there, so it is kept unless the snapshot may hold it.
            for tag in [BODY, State::Half.tag(), State::Parked.tag()] {
                found.extend(snapshot.scan(&BUCKET, &rows::prefix(tag, topic.id), 1)?);
            }
        }
        found.iter().for_each(|(key, value)| held.add_row(key, value));
        Ok(held)
    }

    fn add_row(&mut self, key: &[u8], value: &Bytes) {
        let Some((&tag, ids)) = key.split_first() else { return };
        let [topic, second, ..] = ids.as_chunks().0 else { return };
        let set = u128::from_be_bytes(*topic);
        if tag == BODY {
            self.cut_topics.insert(set);
        } else if tag == State::Half.tag() || tag == State::Parked.tag() {
            self.undecided.insert(set);
        } else if tag == RELEASE {
            let log = LogId { set, partition: u128::from_be_bytes(*second) as u32 };
            self.releases.insert(log, Release::decode(value.clone()).ok());
        }
    }

    /// Whether a topic has messages that a restored cluster might never release.
    pub fn has_undecided(&self, topic: u128) -> bool {
        self.undecided.contains(&topic)
    }

    /// Whether a batch is that of the release which is under way in the snapshot.
    pub fn is_releasing(&self, log: LogId, batch: Round) -> bool {
        let release = self.releases.get(&log).and_then(Option::as_ref);
        release.is_some_and(|it| !it.batch.is_empty() && it.round == batch)
    }

    /// Whether a batch may have messages that the snapshot holds. `producer` must be the log's
    /// releasing producer at a time after the snapshot.
    pub fn may_hold(&self, log: LogId, producer: u64, sequence: u32) -> bool {
        let is_later = |Release { round, .. }: &Release| {
            round.producer != producer || round.sequence <= sequence
        };
        self.cut_topics.contains(&log.set)
            && self.releases.get(&log).is_none_or(|row| row.as_ref().is_some_and(is_later))
    }
}
