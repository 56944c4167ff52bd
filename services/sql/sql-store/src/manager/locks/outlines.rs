//! Finds the [spilled locks](crate::lock::spilled) that a request conflicts with.
//!
//! Their node names one for each target, and the manager puts those back into its table. The request
//! then waits, fails or closes a cycle as it would if nothing had been spilled. Such a lock stays only
//! if the request is queued, and a later spill leaves it for as long as that lasts.

use crate::Mode;
use crate::layout::HolderId;
use crate::lock::Target;
use crate::lock::spilled::Outline;
use crate::message::SessionId;
use crate::message::nodes::NodeRequest;
use crate::range_set::RangeSet;
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The holders that have spilled locks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Outlines(BTreeMap<HolderId, (u64, Outline, RangeSet)>);

/// What a request wants.
pub struct Wanted<'a> {
    pub session: SessionId,
    pub targets: Cow<'a, [Target]>,
    pub mode: Mode,
    pub backward: bool,
}

/// A holder, and the number of its last spill.
pub type Spill = (HolderId, u64);

/// What the nodes have named, by the spill before each question.
pub type Answers = BTreeMap<Spill, Vec<(Bytes, Mode)>>;

/// What to ask the node of a holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Question {
    pub spill: Spill,
    pub node: u64,
    pub request: NodeRequest,
}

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

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `None` once the answers have a conflicting lock of each holder for each target, if that
    /// holder has any.
    pub fn next_question(&self, wanted: &Wanted<'_>, answers: &mut Answers) -> Option<Question> {
        let suspects = self.suspects(wanted);
        // An answer lacks what has been spilled since its question.
        answers.retain(|spill, _| suspects.iter().any(|(it, ..)| it == spill));
        let (spill, node, targets) =
            suspects.into_iter().find(|it| !answers.contains_key(&it.0))?;
        let Wanted { mode, backward, .. } = *wanted;
        let request = NodeRequest::Conflicts { holder: spill.0, targets, mode, backward };
        Some(Question { spill, node, request })
    }

    /// The holders of other sessions that may have locked some targets, each with its node and those
    /// targets.
    pub fn suspects(&self, wanted: &Wanted<'_>) -> Vec<(Spill, u64, Vec<Target>)> {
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
