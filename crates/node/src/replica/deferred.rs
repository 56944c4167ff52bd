//! Commands on collections that wait for pages from the tables, while other connections go on.
//!
//! Only the commands of one connection have an order. So a command that misses a page leaves the
//! queue, the later commands of its connection line up behind it, and all of them return to the
//! front of the queue when the page has come.
//!
//! A deferred command could lose its pages to other fetches again and again. After a few attempts it
//! therefore halts the queue instead, which keeps every page that it has fetched in memory.

use super::Replica;
use crate::core::{Core, Origin};
use crate::machine::{Attempts, Proposal};
use base::{Bytes, ConnId, NodeId};
use std::collections::{BTreeMap, VecDeque};

type Stream = (NodeId, ConnId);

#[derive(Debug, Default)]
pub(super) struct Deferred {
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
}

impl Replica {
    /// Asks for the missing rows of commands that have a connection, and lets them wait.
    pub(super) fn defer(
        &mut self,
        core: &mut Core,
        commands: impl IntoIterator<Item = Proposal>,
        attempts: Attempts,
        missing: Vec<Bytes>,
    ) {
        let (deferred, mut streams) = (&mut self.writes.deferred, Vec::new());
        for command in commands {
            let stream =
                command.origin.stream(core.me).expect("only clients' commands are deferred");
            let line = deferred.commands.entry(stream).or_default();
            if line.is_empty() {
                streams.push(stream);
            }
            line.push_back(Proposal { attempts: Some(attempts), ..command });
        }
        deferred.awaited.push((missing.clone(), streams));
        self.ask(core, missing);
    }

    /// Returns to the queue the commands whose rows have all come.
    pub(super) fn resume_deferred(&mut self) {
        let (fetches, awaited) = (&self.fetches, &mut self.writes.deferred.awaited);
        let ready = awaited.extract_if(.., |(keys, _)| fetches.next_awaited(keys).is_none());
        let streams = ready.flat_map(|(_, streams)| streams).collect();
        self.resume(streams);
    }

    /// Returns all of them, since the leadership has changed.
    pub(super) fn resume_all_deferred(&mut self) {
        let awaited = std::mem::take(&mut self.writes.deferred.awaited);
        self.resume(awaited.into_iter().flat_map(|(_, streams)| streams).collect());
    }

    fn resume(&mut self, streams: Vec<Stream>) {
        if streams.is_empty() {
            return;
        }
        let (queue, commands) = (&mut self.writes.queue, &mut self.writes.deferred.commands);
        // A blocked command that was woken stays first.
        let first = queue.pop_front_if(|first| first.waited.is_some());
        for line in streams.iter().rev().filter_map(|stream| commands.remove(stream)) {
            line.into_iter().rev().for_each(|command| queue.push_front(command));
        }
        first.into_iter().for_each(|first| queue.push_front(first));
    }
}
