//! The entries that this replica has proposed, until their outcome is known.
//!
//! When such an entry is applied, its clients get their answers. If an entry of another term is applied in
//! its place, the commands did not happen. If a snapshot skips the entry, the outcome is unknown.

use super::draft::{Draft, Share};
use crate::core::{Core, Origin};
use base::{ConnId, Entry, Failure, Index, Mono, NodeId, NotDone, Stamp, Term};
use state::{Command, IdMap};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(in crate::replica) struct InFlight {
    /// The entries in this log, oldest first.
    pub pending: VecDeque<Pending>,
    /// The entries that were cut from this log. Another leader may still commit them.
    displaced: Vec<Pending>,
    /// The last entry of the log when this replica was elected, and when that was.
    pub(super) inherited: Option<(Index, Mono)>,
    /// The index of each connection's newest write, as long as it may be unapplied.
    last_of: IdMap<(NodeId, ConnId), Index>,
    /// The newest entry that is applied over several turns.
    pub(super) large: Option<Index>,
}

/// An entry of ours whose fate is not known yet.
#[derive(Debug)]
pub(in crate::replica) struct Pending {
    pub term: Term,
    pub index: Index,
    pub since: Mono,
    /// The stamp of its first command.
    pub first: Stamp,
    pub origins: Vec<Origin>,
    pub shares: Vec<Share>,
    /// What is in it, so that whoever wrote it need not read it back.
    pub commands: Vec<Command>,
    /// What those commands answer that were carried out already, by their places, in order.
    pub answers: VecDeque<(usize, state::Reply)>,
}

impl InFlight {
    /// The entry that must be applied before the leader can execute a command, if there is one.
    pub fn awaited(&self, applied: Index) -> Option<Index> {
        let inherited = self.inherited.map(|(last, _)| last);
        // Speculating on a batch of many keys would take as long as applying it.
        inherited.max(self.large).filter(|last| applied < *last)
    }

    /// The index of a connection's newest write, if it may be unapplied.
    pub fn last_of(&self, stream: (NodeId, ConnId)) -> Option<Index> {
        self.last_of.get(&stream).copied()
    }

    /// A connection's write changed nothing, but has seen the log up to `index`. Its later reads must
    /// see as much.
    pub fn has_seen(&mut self, stream: (NodeId, ConnId), index: Index) {
        let last = self.last_of.entry(stream).or_default();
        *last = index.max(*last);
    }

    /// The role has changed. The log ends at `last`, and a leader was elected at `elected`.
    pub fn role_changed(&mut self, last: Index, elected: Option<Mono>) {
        self.inherited = elected.map(|at| (last, at));
        self.large = None;
        self.last_of.values_mut().for_each(|index| *index = last.min(*index));
    }

    /// An entry has its place in the log: those who proposed it are answered when it is applied.
    pub fn add(
        &mut self,
        me: NodeId,
        (term, index): (Term, Index),
        (since, first): (Mono, Stamp),
        draft: Draft,
    ) {
        let Draft { origins, shares, commands, answers, .. } = draft;
        for stream in origins.iter().filter_map(|origin| origin.stream(me)) {
            self.last_of.insert(stream, index);
        }
        let pending = Pending { term, index, since, first, origins, shares, commands, answers };
        self.pending.push_back(pending);
    }

    /// Tells those whose entries can't be applied any more.
    pub fn settle(&mut self, core: &mut Core, entry: &Entry) {
        while let Some(pending) = self.pending.pop_front_if(|pending| pending.index <= entry.index)
        {
            let failure = if pending.index == entry.index && pending.term != entry.term {
                Failure::NotDone(NotDone::LeaderChanged)
            } else {
                Failure::Unknown
            };
            for origin in pending.origins {
                core.reply(origin, Err(failure.clone()));
            }
        }
        // Terms never decrease along a log, so an entry of an older term can't come any more.
        let is_lost = |it: &mut Pending| it.index <= entry.index || it.term < entry.term;
        for origin in self.displaced.extract_if(.., is_lost).flat_map(|it| it.origins) {
            core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        if self.last_of.len() > 64 {
            self.last_of.retain(|_, index| *index > entry.index);
        }
    }

    /// Takes back an entry that was cut from this log, if another leader has committed it.
    pub fn reclaim_displaced(&mut self, entry: &Entry) {
        let is_it = |it: &Pending| (it.index, it.term) == (entry.index, entry.term);
        if let Some(at) = self.displaced.iter().position(is_it) {
            self.pending.push_front(self.displaced.remove(at));
        }
    }

    /// This replica will not see whether the entries that were cut from its log are committed.
    pub fn abandon_displaced(&mut self, core: &mut Core) {
        for origin in self.displaced.drain(..).flat_map(|pending| pending.origins) {
            core.reply(origin, Err(Failure::Unknown));
        }
    }

    /// The entries from `from` on are replaced in this log. Another replica may still hold them and
    /// win an election with them (Raft, figure 8), so their outcome is known only when their index
    /// is applied.
    pub fn cut_off(&mut self, from: Index) {
        while let Some(pending) = self.pending.pop_back_if(|pending| pending.index >= from) {
            self.displaced.push(pending);
        }
    }

    /// This replica will not apply the entries up to `last`, so it cannot tell their outcome.
    pub fn skip(&mut self, core: &mut Core, last: Index) {
        while let Some(pending) = self.pending.pop_front_if(|pending| pending.index <= last) {
            for origin in pending.origins {
                core.reply(origin, Err(Failure::Unknown));
            }
        }
    }
}
