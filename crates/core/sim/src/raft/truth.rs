//! What the observer remembers of all logs.

use base::{Entry, Index, Membership, ReplicaId, Term};
use std::collections::BTreeMap;

/// What the observer knows.
#[derive(Default)]
pub struct Truth {
    pub leaders: BTreeMap<Term, ReplicaId>,
    /// Entries by place, with the term before them.
    pub entries: BTreeMap<(Index, Term), (Entry, Term)>,
    pub committed: Vec<Entry>,
    /// The term in which each was first seen to be. A leader of an earlier one may lack it: it was
    /// elected by votes that came late, and nobody listens to it.
    pub committed_in: Vec<Term>,
    /// Who voted in a term, and for whom.
    pub votes: BTreeMap<(Term, ReplicaId), ReplicaId>,
    /// Before any other.
    pub first_members: Membership,
}

impl Truth {
    pub fn commit(&self) -> Index {
        Index(self.committed.len() as u64)
    }
}
