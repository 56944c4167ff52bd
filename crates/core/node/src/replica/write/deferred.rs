//! Commands on collections that wait for pages from the tables, while other connections go on.
//!
//! Only the commands of one connection have an order. So a command that misses a page leaves the
//! queue, the later commands of its connection line up behind it, and all of them return to the
//! front of the queue when the page has come.
//!
//! A deferred command could lose its pages to other fetches again and again. After a few attempts it
//! therefore halts the queue instead, which keeps every page that it has fetched in memory.

use crate::core::Origin;
use crate::machine::{Attempts, Proposal};
use base::{Bytes, ConnId, NodeId};
use std::collections::{BTreeMap, VecDeque};

type Stream = (NodeId, ConnId);

#[derive(Debug, Default)]
pub(in crate::replica) struct Deferred {
    commands: BTreeMap<Stream, VecDeque<Proposal>>,
    /// The keys that each failed attempt has asked for, and the connections that wait for them.
    awaited: Vec<(Vec<Bytes>, Vec<Stream>)>,
}

impl Deferred {
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    pub fn streams(&self) -> impl Iterator<Item = Stream> {
        self.commands.keys().copied()
    }

    /// Whether an earlier command of the same connection is deferred.
    pub fn holds_up(&self, me: NodeId, origin: Origin) -> bool {
        origin.stream(me).is_some_and(|stream| self.commands.contains_key(&stream))
    }

    /// Keeps a command if an earlier one of its connection is deferred, and returns it otherwise.
    pub fn line_up(&mut self, me: NodeId, next: Proposal) -> Option<Proposal> {
        // A blocked command that was woken came before all that are here.
        let stream = next.origin.stream(me).filter(|_| next.waited.is_none());
        match stream.and_then(|stream| self.commands.get_mut(&stream)) {
            Some(line) => line.push_back(next),
            None => return Some(next),
        }
        None
    }

    pub fn retain(&mut self, keep: impl Fn(&Proposal) -> bool) {
        self.commands.values_mut().for_each(|line| line.retain(&keep));
    }

    /// Lets commands of clients wait for the rows with these engine keys.
    pub fn add(
        &mut self,
        me: NodeId,
        commands: impl IntoIterator<Item = Proposal>,
        attempts: Attempts,
        missing: Vec<Bytes>,
    ) {
        let mut streams = Vec::new();
        for command in commands {
            let stream = command.origin.stream(me).expect("only clients' commands are deferred");
            let line = self.commands.entry(stream).or_default();
            if line.is_empty() {
                streams.push(stream);
            }
            line.push_back(Proposal { attempts: Some(attempts), ..command });
        }
        self.awaited.push((missing, streams));
    }

    /// Returns the commands whose rows have all come to the front of the queue.
    pub fn resume(
        &mut self,
        queue: &mut VecDeque<Proposal>,
        mut have_come: impl FnMut(&mut Vec<Bytes>) -> bool,
    ) {
        let ready = self.awaited.extract_if(.., |(keys, _)| have_come(keys));
        let streams: Vec<Stream> = ready.flat_map(|(_, streams)| streams).collect();
        if streams.is_empty() {
            return;
        }
        // A blocked command that was woken stays first.
        let first = queue.pop_front_if(|first| first.waited.is_some());
        for line in streams.iter().rev().filter_map(|stream| self.commands.remove(stream)) {
            line.into_iter().rev().for_each(|command| queue.push_front(command));
        }
        first.into_iter().for_each(|first| queue.push_front(first));
    }
}
