//! Whether this node is cut off: it hears from no majority of the voters of `meta`.
//!
//! An election or the death of a leader never makes a node cut off, because a majority is still
//! heard. Rounds of housekeeping are counted instead of time, so a node that was frozen does not
//! blame the others. A peer counts as heard if only its own heartbeats arrive, as they do while it
//! runs a long script.

use crate::core::Core;
use api::recover::has_majority;
use base::{Membership, NodeId, ReplicaId};

/// A node is cut off after more rounds without a majority than this, which take a second.
const ROUNDS_MAX: u32 = 10;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    /// Consecutive rounds without a majority.
    rounds: u32,
}

impl Isolation {
    /// Looks at the voters, once in each round of housekeeping.
    pub fn observe(&mut self, core: &Core, meta: &Membership) {
        let is_heard = |node: NodeId| {
            core.hears(node) || core.liveness.supports(node, core.now.mono).is_some()
        };
        let answers = |voter: &ReplicaId| meta.node_of(*voter).is_some_and(is_heard);
        let was_cut_off = self.is_cut_off();
        // The nodes of a cluster do not all start at the same moment.
        let is_fine = has_majority(meta, answers) || core.has_just_started();
        self.rounds = if is_fine { 0 } else { self.rounds.saturating_add(1) };
        match (was_cut_off, self.is_cut_off()) {
            (false, true) => tracing::info!(node = %core.me, "cut off from the majority of nodes"),
            (true, false) => tracing::info!(node = %core.me, "in touch with a majority again"),
            _ => {}
        }
    }

    /// Whether no majority was heard in the last round.
    pub fn is_suspected(&self) -> bool {
        self.rounds > 0
    }

    /// Whether that has lasted so long that clients should go to another node.
    pub fn is_cut_off(&self) -> bool {
        self.rounds > ROUNDS_MAX
    }
}
