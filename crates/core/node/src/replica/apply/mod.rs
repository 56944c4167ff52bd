//! Applies committed entries to the rows, and answers the clients that proposed them.

mod large;
mod results;

pub(super) use results::api_reply;

use super::context::Context;
use super::data::Data;
use super::member::Member;
use super::multipart::{Parts, membership};
use super::write::Writer;
use super::write::draft::is_large;
use super::write::in_flight::Pending;
use crate::core::receipts::{Receipt, decode_receipts};
use crate::core::{Core, Followup};
use api::trace::Step;
use base::codec::{DecodeError, Reader};
use base::{Bytes, Entry, EntryKind, Failure, Index, Mono, NodeId, Stamp};
use large::LargeEntry;
use results::{answer_shares, deleted_keys, store};
use state::Changes;
use state::machine::Command;
use std::collections::VecDeque;

/// Keys that one question to the tables asks for, about.
const KEYS_AHEAD: usize = 1_024;

/// Bytes of an entry that cost as much as a command.
const APPLY_BYTES: usize = 1 << 10;

/// The commands of an entry up to this size share its memory.
const SHARED_BYTES_MAX: usize = 4 << 10;

#[derive(Debug, Default)]
pub(crate) struct Applier {
    /// The cost of the entries that were applied since the newest memtable was frozen.
    pub applied_bytes: usize,
    /// The cost of all entries that this process has applied.
    pub written: u64,
    /// When a snapshot last replaced the rows.
    restored_at: Mono,
    half: Option<LargeEntry>,
    parts: Parts,
}

/// How far a replica has come, for those who read its rows.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    /// See [`Applier::reached`].
    pub reached: Index,
    /// See [`Applier::is_half_way`].
    pub is_half_way: bool,
    /// When a snapshot last replaced the rows.
    pub restored_at: Mono,
}

impl Applier {
    /// The applied index, or that of the last part of an entry that is not complete yet.
    pub fn reached(&self, data: &Data) -> Index {
        data.applied().max(self.parts.passed())
    }

    /// Whether an entry is partly applied, so that nobody may read the rows.
    pub fn is_half_way(&self) -> bool {
        self.half.is_some()
    }

    pub(super) fn progress(&self, data: &Data) -> Progress {
        Progress {
            reached: self.reached(data),
            is_half_way: self.is_half_way(),
            restored_at: self.restored_at,
        }
    }

    /// Whether committed entries wait to be applied.
    pub fn has_unapplied(&self, member: &Member, data: &Data) -> bool {
        data.loading.is_none() && data.installing.is_none() && self.reached(data) < member.committed
    }

    /// Drops what is partly applied, since the rows are replaced or removed.
    pub fn reset(&mut self, core: &mut Core) {
        self.parts = Parts::default();
        self.restored_at = core.now.mono;
        if let Some(origin) = self.half.take().and_then(|half| half.origin()) {
            core.reply(origin, Err(Failure::Unknown));
        }
    }

    /// Applies committed entries, up to about `budget` of cost; what is left of the budget.
    /// Stops where a row must be fetched first. `reads_wait` says that reads wait for rows.
    pub(super) fn apply(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer,
        reads_wait: bool,
        mut budget: usize,
    ) -> usize {
        if cx.data.fetches.blocks_entry() {
            return budget;
        }
        let start = self.reached(cx.data);
        'all: while self.has_unapplied(cx.member, cx.data) && budget > 0 {
            let entries =
                cx.member.raft.entries(self.reached(cx.data), cx.member.committed, 256 << 10);
            if entries.is_empty() {
                break;
            }
            for (at, entry) in entries.iter().enumerate() {
                match self.apply_entry(cx, writer, entry) {
                    Ok(cost) => {
                        cx.core.work.entries += 1;
                        cx.core.work.applied += cost;
                        budget = budget.saturating_sub(cost.max(1));
                    }
                    Err(mut missing) => {
                        self.missing_ahead(cx, &entries[at + 1..], &mut missing);
                        cx.data.fetches.ask_for_entry(cx.core, cx.member.id, missing);
                        break 'all;
                    }
                }
                if self.is_half_way() {
                    budget = 0; // The rest of it is for the next turns.
                    break 'all;
                }
                if budget == 0 {
                    break;
                }
            }
        }
        // Also while the next entry waits: a cold catch-up must not pin every row that it has used.
        let moved_on = !cx.data.fetches.blocks_entry() || self.reached(cx.data) > start;
        if moved_on && !reads_wait && !writer.queue.is_waiting() {
            cx.data.fetches.release(cx.core);
        }
        let reached = self.reached(cx.data);
        if cx.data.installing.is_none() && reached > cx.member.raft.applied_index() {
            cx.member.raft.applied(reached);
        }
        budget
    }

    /// Adds what the entries behind a blocked one will miss, so that a replica that catches up asks
    /// the tables once for many entries.
    fn missing_ahead(&self, cx: &mut Context, entries: &[Entry], missing: &mut Vec<Bytes>) {
        for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Command) {
            if missing.len() >= KEYS_AHEAD {
                return;
            }
            let Ok(commands) = decode_commands(&mut Reader::new(entry.data.clone())) else {
                return;
            };
            if let Err(more) = cx.data.all_in_memory(cx.core, &commands) {
                missing.extend(more);
            }
        }
    }

    fn apply_entry(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer,
        entry: &Entry,
    ) -> Result<usize, Vec<Bytes>> {
        assert_eq!(
            entry.index,
            self.reached(cx.data).next(),
            "{}: entries apply in order",
            cx.member.id
        );
        let applied = &cx.data.descriptor.applied;
        assert!(entry.stamp > applied.stamp, "{}: stamps grow from entry to entry", cx.member.id);
        writer.in_flight.reclaim_displaced(entry);
        let among_parts = self.parts.is_among(entry, cx.data.applied());
        let whole = match among_parts {
            true => {
                let is_it = |it: &Pending| (it.index, it.term) == (entry.index, entry.term);
                self.parts.pass(cx.member, entry, writer.in_flight.pending.iter().any(is_it))
            }
            false => None,
        };
        if among_parts && whole.is_none() {
            return Ok(1 + entry.data.len() / APPLY_BYTES);
        }
        let whole = whole.as_ref().unwrap_or(entry);
        let cost = match entry.kind {
            EntryKind::Noop | EntryKind::Membership => 1,
            EntryKind::Command if self.is_half_way() => self.apply_piece(cx, writer, whole)?,
            EntryKind::Command => self.apply_commands(cx, writer, whole)?,
        };
        if self.is_half_way() {
            return Ok(cost);
        }
        if among_parts && let Some(membership) = self.parts.end() {
            cx.data.descriptor.applied.membership = membership;
        }
        if entry.kind == EntryKind::Membership {
            cx.data.descriptor.applied.membership = membership(cx.member.id, entry);
        }
        let applied = &mut cx.data.descriptor.applied;
        if applied.term != entry.term || entry.kind == EntryKind::Membership {
            cx.core.followups.push(Followup::Routes(cx.member.id)); // A leader can say now who the members are.
        }
        (applied.index, applied.term, applied.stamp) = (entry.index, entry.term, entry.stamp);
        self.applied_bytes += whole.cost();
        self.written += whole.cost() as u64;
        cx.with_driver(|driver, cx| driver.entry_applied(cx, entry.stamp));
        writer.applied(cx.core, entry);
        Ok(cost)
    }

    fn apply_commands(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer,
        entry: &Entry,
    ) -> Result<usize, Vec<Bytes>> {
        let is_it =
            |pending: &mut Pending| pending.index == entry.index && pending.term == entry.term;
        let mut ours = writer.in_flight.pending.pop_front_if(is_it);
        let mut answers = ours.as_mut().map(|ours| std::mem::take(&mut ours.answers));
        let (mut decoded, mut receipts) = match &ours {
            Some(_) => Default::default(),
            None => decode_entry(&entry.data, cx.core.me)
                .unwrap_or_else(|e| panic!("{} entry {}: {e}", cx.member.id, entry.index)),
        };
        let (commands, origins) = match &ours {
            Some(Pending { commands, origins, .. }) => (&commands[..], &origins[..]),
            None => (&decoded[..], &[][..]),
        };
        if cx.core.traces.any() {
            for origin in origins {
                cx.core.takes_step(*origin, Some(Step::Apply));
            }
        }
        if is_large(commands, &cx.core.options) {
            let (origin, is_ours) = (origins.first().copied(), ours.is_some());
            let answer = answers.and_then(|mut answers| answers.pop_front());
            let answer = answer.map(|(_, answer)| answer);
            let commands = ours.as_mut().map_or(&mut decoded, |ours| &mut ours.commands);
            let command = commands.pop().expect("just seen");
            self.half =
                Some(LargeEntry::new(command, origin, answer, is_ours, receipts.pop_front()));
            return self.apply_piece(cx, writer, entry);
        }
        let batches = commands.iter().filter_map(|command| match command {
            Command::Kv(batch) | Command::Once { batch, .. } => Some(batch),
            _ => None,
        });
        cx.data.warm(&cx.core.engine, batches, true);
        cx.data.warm_computed(cx.core, commands);
        let mut loaded = match cx.data.all_in_memory(cx.core, commands) {
            Ok(loaded) => loaded,
            Err(missing) => {
                if let (Some(ours), Some(answers)) = (ours, answers) {
                    writer.in_flight.pending.push_front(Pending { answers, ..ours });
                }
                return Err(missing);
            }
        };
        if let Some(ours) = &ours {
            writer.window.note_commit(cx.core.now.mono.since(ours.since));
            loaded.events = cx.core.events;
        }
        let count = commands.len() as u64;
        let mut changes = Changes::with_capacity(commands.first().map_or(0, changes_about));
        let mut shares = ours.as_ref().map_or(&[][..], |ours| &ours.shares);
        for (position, command) in commands.iter().enumerate() {
            let stamp = Stamp(entry.stamp.0 - (count - 1 - position as u64));
            let applied = cx.data.machine.apply(stamp, command, &loaded, &mut changes);
            // A command that was carried out beforehand has its answer already.
            let answer = answers.as_mut().and_then(|it| it.pop_front_if(|(at, _)| *at == position));
            let reply = answer.map_or(applied, |(_, reply)| reply);
            if position + 1 < commands.len() {
                loaded.note(&changes);
            }
            if ours.is_some() && matches!(command, Command::Sweep { .. }) {
                cx.core.expired_keys += deleted_keys(&changes);
            }
            store(cx, writer, stamp, &mut changes, ours.is_some());
            if let Command::HashMark = command {
                let view = cx.core.engine.open_view();
                cx.core.followups.push(Followup::Hash {
                    shard: cx.member.id,
                    index: entry.index,
                    view,
                });
            }
            let origin = origins.get(position).copied();
            let reply =
                cx.with_driver(|driver, cx| driver.command_applied(cx, origin, stamp, reply));
            match (reply, origin) {
                (None, _) => {}
                (Some(reply), _) if shares.first().is_some_and(|it| it.place == position) => {
                    let own;
                    (own, shares) =
                        shares.split_at(shares.partition_point(|it| it.place == position));
                    answer_shares(cx.core, own, reply);
                }
                (Some(reply), Some(origin)) => {
                    cx.core.reply_applied(origin, api_reply(reply, entry.index));
                }
                (Some(reply), None) => {
                    if let Some(receipt) = receipts.pop_front_if(|it| it.position == position) {
                        receipt.applied(cx.core, api_reply(reply, entry.index));
                    }
                }
            }
        }
        let cost: usize = commands.iter().map(Command::cost).sum();
        Ok(cost + entry.data.len() / APPLY_BYTES)
    }

    fn apply_piece(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer,
        entry: &Entry,
    ) -> Result<usize, Vec<Bytes>> {
        let cost = self.half.as_mut().expect("the caller saw it").apply_piece(cx, writer, entry)?;
        self.half.take_if(|_| cost.is_none());
        Ok(cost.unwrap_or(1))
    }
}

/// About how many rows a command changes.
fn changes_about(command: &Command) -> usize {
    match command {
        Command::Kv(batch) => batch.ops.len(),
        Command::Rows(rows) => rows.len(),
        _ => 0,
    }
}

/// An entry's commands, and those of its receipts that concern this node.
fn decode_entry(
    data: &Bytes,
    me: NodeId,
) -> Result<(Vec<Command>, VecDeque<Receipt>), DecodeError> {
    let mut reader = Reader::new(data.clone());
    Ok((decode_commands(&mut reader)?, decode_receipts(&mut reader, me)?))
}

fn decode_commands(reader: &mut Reader) -> Result<Vec<Command>, DecodeError> {
    let count = reader.count(4)?;
    let entry_bytes = reader.left();
    let mut next = || {
        let bytes = reader.bytes()?;
        // Its keys and values may be kept for long, and must not keep a much larger entry alive.
        let is_small_part = entry_bytes > SHARED_BYTES_MAX && 2 * bytes.len() < entry_bytes;
        Command::decode(if is_small_part { Bytes::copy_from_slice(&bytes) } else { bytes })
    };
    (0..count).map(|_| next()).collect()
}
