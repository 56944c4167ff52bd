//! Finds the [spilled locks](crate::lock::spilled) that a request conflicts with.
//!
//! Their node names one for each target, and the manager puts those back into its table. The request
//! then waits, fails or closes a cycle as it would if nothing had been spilled. Such a lock stays only
//! if the request is queued, and a later spill leaves it for as long as that lasts.

use super::{Manager, State};
use crate::Mode;
use crate::layout::HolderId;
use crate::lock::Target;
use crate::lock::spilled::Outline;
use crate::message::SessionId;
use crate::message::nodes::{self, NodeRequest};
use crate::range_set::RangeSet;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The holders that have spilled locks.
#[derive(Default)]
pub struct Outlines(BTreeMap<HolderId, (u64, Outline, RangeSet)>);

/// What a request wants.
#[derive(Clone, Copy)]
pub struct Wanted<'a> {
    pub session: SessionId,
    pub targets: &'a [Target],
    pub mode: Mode,
    pub backward: bool,
}

/// What a node has named, by the holder and the number of its spill before the question.
type Answers = BTreeMap<(HolderId, u64), Vec<(Bytes, Mode)>>;

impl Outlines {
    pub fn set(&mut self, holder: HolderId, session: u64, outline: Outline) {
        let mut ranges = RangeSet::default();
        outline.ranges().for_each(|range| _ = ranges.insert(range));
        self.0.insert(holder, (session, outline, ranges));
    }

    pub fn remove(&mut self, holder: HolderId) {
        self.0.remove(&holder);
    }

    pub fn get(&self, holder: HolderId) -> Option<&Outline> {
        self.0.get(&holder).map(|(_, outline, _)| outline)
    }

    pub fn count(&self, holder: HolderId) -> u64 {
        self.get(holder).map_or(0, |outline| outline.count)
    }

    /// The holders of other sessions that may have locked some targets, each with the number of its
    /// last spill, its node and those targets.
    pub fn suspects(&self, wanted: Wanted<'_>) -> Vec<((HolderId, u64), u64, Vec<Target>)> {
        let mut suspects = Vec::new();
        for (holder, (session, outline, ranges)) in &self.0 {
            let is_within = |target: &&Target| match target {
                Target::Point(point) => ranges.contains(point),
                Target::Range(range) => ranges.overlaps(range),
            };
            let others =
                wanted.targets.iter().filter(|_| (holder.client, *session) != wanted.session);
            let targets = Vec::from_iter(others.filter(is_within).cloned());
            if !targets.is_empty() {
                suspects.push(((*holder, outline.number), outline.node, targets));
            }
        }
        suspects
    }
}

/// Calls `act` while the table has a conflicting lock of each holder for each target, if that holder
/// has any. Returns `None` if a node has not answered for a tick.
pub async fn with_conflicts<T>(
    manager: &Manager,
    wanted: Wanted<'_>,
    act: impl FnOnce(&mut State) -> T,
) -> Option<T> {
    let (db, tick) = (&manager.db, manager.options.tick());
    let (mut answers, mut deadline) = (Answers::new(), None);
    loop {
        let ((holder, number), node, targets) = {
            let mut state = manager.state();
            let suspects = state.holders.outlines.suspects(wanted);
            // An answer lacks what has been spilled since its question.
            answers.retain(|spill, _| suspects.iter().any(|(it, ..)| it == spill));
            match suspects.into_iter().find(|(spill, ..)| !answers.contains_key(spill)) {
                Some(unasked) => unasked,
                None => {
                    let mut added = Vec::new();
                    for ((holder, _), locks) in answers {
                        added.extend(state.holders.unspill(holder, locks));
                    }
                    let result = act(&mut state);
                    state.holders.respill(wanted.session, added);
                    return Some(result);
                }
            }
        };
        if db.now() >= *deadline.get_or_insert(db.now() + tick) {
            return None;
        }
        let Wanted { mode, backward, .. } = wanted;
        let question = NodeRequest::Conflicts { holder, targets, mode, backward };
        match Box::pin(nodes::ask(manager.peers.as_ref()?, node, question, tick)).await {
            Some(locks) => _ = answers.insert((holder, number), locks),
            // The holder may have just ended.
            None => db.sleep(tick / 100).await,
        }
    }
}
