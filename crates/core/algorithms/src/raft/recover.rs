//! The worst day: most voters of a shard are lost for good, and an operator has it go on with one copy.
//!
//! No vote can tell that from a network partition, so nothing here happens by itself. The copy is made the
//! only voter by an entry of its own log, and elects itself:
//!
//! ```text
//! voters 1 2 3; 2 and 3 are gone              1 has entries up to 40, and knows 38 committed
//! term + 1024, entry 41: voters 1             it leads, and with 41 all before it is committed
//! ```
//!
//! Of the copies that are left it must be the one whose log ends last, by term and then by index. Then it has
//! whatever any of the others knows to be committed, for the reason that makes votes safe: they learn from it.
//! What only lost copies had is lost.
//!
//! The lost ones would still elect each other if they came back together. The term leaves them behind, and
//! the owner must see to it that no message of theirs arrives again.

use super::{Context, Effect, Raft, log};
use base::{Entry, EntryKind, Membership, NodeId, ReplicaId, Stamp, Term};

/// So many terms are left out: more than lost copies can have begun that nobody here has heard of.
const TERMS_LEFT_OUT: u64 = 1024;

impl Raft {
    /// This replica becomes the shard's only voter. Of the others, those that `stays` names learn from it;
    /// all the rest are members no more.
    pub fn take_over(
        &mut self,
        ctx: Context,
        stays: impl Fn(ReplicaId, NodeId) -> bool,
        effects: &mut Vec<Effect>,
    ) {
        self.adopt(ctx, Term(self.term.0 + TERMS_LEFT_OUT));
        self.binding = None;
        let others = self.log.membership().all_but(self.id);
        let learners = others.filter(|(replica, node)| stays(*replica, *node)).collect();
        let voters = [(self.id, self.node)].into();
        let alone = Membership { voters, learners, ..Membership::default() };
        let entry = Entry {
            term: self.term,
            index: self.log.last().next(),
            stamp: Stamp(self.log.last_stamp().0 + 1),
            kind: EntryKind::Membership,
            data: log::membership_data(&alone),
        };
        self.storage.dirty_from.get_or_insert(entry.index);
        self.log.push(entry);
        self.election_at = ctx.now.mono;
        self.finish(ctx, effects);
    }
}
