//! Executes commands at the leader, on the rows as they will be once the whole log is applied.

use super::draft::Draft;
use super::in_flight::InFlight;
use super::queue::Queue;
use crate::core::Origin;
use crate::core::subscribers::Subscribers;
use crate::machine::kv::speculation::Speculation;
use crate::replica::context::Context;
use crate::replica::data::Data;
use crate::replica::rows::{LeaderState, View};
use base::{Bytes, Index, Stamp};
use state::keyspace::computed;
use state::keyspace::events::Events;
use state::kv::CollectionCache;
use state::{Changes, Command};
use storage::engine::Engine;

#[derive(Debug, Default)]
pub(super) struct Executor {
    /// The results of the unapplied entries.
    pub speculation: Speculation,
    /// When this leadership began, by the shard's time.
    pub led_since: Stamp,
    /// Whose command missed rows when it last ran, and when it first ran.
    pub lacked: Option<(Origin, Stamp)>,
    /// So many of the next commands run alone, because their group has failed.
    pub singly: usize,
}

/// The parts of the writer that a command works on while an entry is drafted.
pub(super) struct Drafting<'a> {
    pub draft: &'a mut Draft,
    pub queue: &'a mut Queue,
    pub executor: &'a mut Executor,
    pub in_flight: &'a InFlight,
    /// How much work is left for this turn.
    pub budget: &'a mut usize,
}

/// What came of a command.
pub(super) struct Executed {
    pub reply: state::Reply,
    pub changes: Changes,
    /// The changes as a log gets them.
    pub logged: Vec<computed::RowChange>,
    /// Rows that it looked at.
    pub looked: usize,
    /// Among them a key that has ended.
    pub met_ended: bool,
    /// Among them a key that is about to change, by a transaction over several shards.
    pub met_held: bool,
    /// Among them a key that another shard has.
    pub met_foreign: bool,
}

impl Executor {
    /// When a command first ran, if it has missed rows.
    pub fn first_run(&mut self, origin: Origin) -> Option<Stamp> {
        self.lacked.take().filter(|(of, _)| *of == origin).map(|(_, stamp)| stamp)
    }

    /// What a command may know about the leader.
    pub fn lead<'a>(
        &'a self,
        queue: &'a Queue,
        events: Events,
        subscribers: &'a Subscribers,
    ) -> LeaderState<'a> {
        LeaderState {
            speculation: &self.speculation,
            blocked: &queue.blocked,
            queue: &queue.ready,
            locks: Some(&queue.participant.locks),
            bounds: None,
            since: self.led_since,
            first_run: None,
            has_waited: false,
            events,
            subscribers,
        }
    }
}

impl Drafting<'_> {
    /// Runs a command behind all that are logged or drafted. The error has the engine's keys of the
    /// rows that are not in memory.
    pub fn run(
        &mut self,
        cx: &mut Context,
        entry: (Index, Stamp),
        (stamp, command): (Stamp, &Command),
        first_run: Option<Stamp>,
        has_waited: bool,
    ) -> Result<Executed, Vec<Bytes>> {
        self.speculate(cx, entry)?;
        let lead = self.executor.lead(self.queue, cx.core.events, &cx.core.subscribers);
        let bounds = cx.data.bounds();
        run(
            (cx.data, &mut cx.core.engine, &cx.core.collections),
            LeaderState { bounds, first_run, has_waited, ..lead },
            stamp,
            command,
        )
    }

    /// Computes the results of the logged and drafted commands that have not been run yet. The draft
    /// will get the index `entry`, and its first command the stamp `first`.
    pub fn speculate(
        &mut self,
        cx: &mut Context,
        (entry, first): (Index, Stamp),
    ) -> Result<(), Vec<Bytes>> {
        let logged = self.in_flight.pending.iter().map(|it| (it.index, it.first, &it.commands[..]));
        for (index, first, commands) in logged.chain([(entry, first, &self.draft.commands[..])]) {
            let (next, place) = self.executor.speculation.next(cx.data.applied());
            if index < next {
                continue;
            }
            for (at, command) in
                commands.iter().enumerate().skip(if index == next { place } else { 0 })
            {
                // Its notifications are published when it is applied.
                let lead = self.executor.lead(self.queue, Events::default(), &cx.core.subscribers);
                let ran = run(
                    (cx.data, &mut cx.core.engine, &cx.core.collections),
                    LeaderState { locks: None, ..lead },
                    Stamp(first.0 + at as u64),
                    command,
                )?;
                self.executor.speculation.add((index, at), &ran.changes);
            }
        }
        Ok(())
    }
}

fn run(
    (data, engine, collections): (&mut Data, &mut Engine, &CollectionCache),
    lead: LeaderState,
    stamp: Stamp,
    command: &Command,
) -> Result<Executed, Vec<Bytes>> {
    let recent = (&data.history, &data.fetches.listings);
    let mut view = View::new(&data.descriptor, recent, (engine, collections), Some(lead)).at(stamp);
    view.caches = Some(&data.caches);
    // A session would keep the refusal as the answer to every retry. Its request was admitted with room.
    view.is_disk_full = data.is_disk_full && !matches!(command, Command::Once { .. });
    let mut changes = Changes::new();
    let reply = data.machine.apply(stamp, command, &view, &mut changes);
    let logged = match command.is_computed() {
        true => computed::of_changes(&changes, |key| view.known(key)),
        false => Vec::new(),
    };
    let (looked, met_ended, met_held) = (view.looked(), view.met_ended(), view.met_held());
    let met_foreign = view.met_foreign();
    match view.missing() {
        missing if missing.is_empty() => {
            Ok(Executed { reply, changes, logged, looked, met_ended, met_held, met_foreign })
        }
        missing => Err(missing),
    }
}
