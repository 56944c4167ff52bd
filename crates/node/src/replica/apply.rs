//! From a committed entry to rows, and to the answers of those who proposed it.

use super::Replica;
use super::kv::history;
use super::large::{self, Half};
use super::rows::Loaded;
use super::write::Pending;
use crate::core::descriptor::write_engine_key;
use crate::core::options::Options;
use crate::core::receipts::{Receipt, decode_receipts};
use crate::core::{Core, Followup};
use api::trace::Step;
use api::{Reply, channel};
use base::codec::{DecodeError, Reader};
use base::{Bytes, Entry, EntryKind, Failure, Index, Membership, NodeId, ShardId, Stamp};
use state::machine::Command;
use state::{Change, Changes, ShardKind};
use std::collections::VecDeque;

/// Keys that one question to the tables asks for, about.
const KEYS_AHEAD: usize = 1_024;

/// Bytes of an entry that cost as much as a command.
const APPLY_BYTES: usize = 1 << 10;

/// The commands of an entry up to this size share its memory.
const SHARED_BYTES_MAX: usize = 4 << 10;

impl Replica {
    /// Whether committed entries wait to be applied.
    pub fn has_unapplied(&self) -> bool {
        self.loading.is_none() && self.installing.is_none() && self.reached() < self.committed
    }

    /// Whether there is something to do without waiting for anything.
    pub fn busy(&self, options: &Options) -> bool {
        self.has_unapplied() && !self.fetches.blocked
            || self.has_late_reads()
            || self.has_proposals(options)
    }

    /// Applies committed entries, up to about `budget` of cost; what is left of the budget.
    /// Stops where a row must be fetched first.
    pub fn apply(&mut self, core: &mut Core, mut budget: usize) -> usize {
        if self.fetches.blocked {
            return budget;
        }
        let start = self.reached();
        'all: while self.has_unapplied() && budget > 0 {
            let entries = self.raft.entries(self.reached(), self.committed, 256 << 10);
            if entries.is_empty() {
                break;
            }
            for (at, entry) in entries.iter().enumerate() {
                match self.apply_entry(core, entry) {
                    Ok(cost) => {
                        core.work.entries += 1;
                        core.work.applied += cost;
                        budget = budget.saturating_sub(cost.max(1));
                    }
                    Err(mut missing) => {
                        self.missing_ahead(core, &entries[at + 1..], &mut missing);
                        self.ask_for_entry(core, missing);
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
        let moved_on = !self.fetches.blocked || self.reached() > start;
        let writes_wait = self.writes.halt.is_some() || !self.writes.deferred.is_empty();
        if moved_on && !self.reads_miss_rows() && !writes_wait {
            self.end_fetches(core);
        }
        let reached = self.reached();
        if self.installing.is_none() && reached > self.raft.applied_index() {
            self.raft.applied(reached);
        }
        budget
    }

    /// Adds what the entries behind a blocked one will miss, so that a replica that catches up asks
    /// the tables once for many entries.
    fn missing_ahead(&self, core: &mut Core, entries: &[Entry], missing: &mut Vec<Bytes>) {
        for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Command) {
            if missing.len() >= KEYS_AHEAD {
                return;
            }
            let Ok(commands) = decode_commands(&mut Reader::new(entry.data.clone())) else {
                return;
            };
            if let Err(more) = self.all_in_memory(core, &commands) {
                missing.extend(more);
            }
        }
    }

    fn apply_entry(&mut self, core: &mut Core, entry: &Entry) -> Result<usize, Vec<Bytes>> {
        assert_eq!(entry.index, self.reached().next(), "{}: entries apply in order", self.id);
        let applied = &self.descriptor.applied;
        assert!(entry.stamp > applied.stamp, "{}: stamps grow from entry to entry", self.id);
        self.reclaim_displaced(entry);
        let among_parts = self.is_among_parts(entry);
        let whole = match among_parts {
            true => self.pass(entry),
            false => None,
        };
        if among_parts && whole.is_none() {
            return Ok(1 + entry.data.len() / APPLY_BYTES);
        }
        let whole = whole.as_ref().unwrap_or(entry);
        let cost = match entry.kind {
            EntryKind::Noop | EntryKind::Membership => 1,
            EntryKind::Command if self.is_half_way() => self.apply_piece(core, whole)?,
            EntryKind::Command => self.apply_commands(core, whole)?,
        };
        if self.is_half_way() {
            return Ok(cost);
        }
        if among_parts {
            self.end_parts();
        }
        if entry.kind == EntryKind::Membership {
            self.descriptor.applied.membership = membership(self.id, entry);
        }
        let applied = &mut self.descriptor.applied;
        if applied.term != entry.term || entry.kind == EntryKind::Membership {
            core.followups.push(Followup::Routes(self.id)); // A leader can say now who the members are.
        }
        (applied.index, applied.term, applied.stamp) = (entry.index, entry.term, entry.stamp);
        self.applied_bytes += whole.cost();
        self.written += whole.cost() as u64;
        self.with_driver(core, |driver, cx| driver.entry_applied(cx, entry.stamp));
        self.settle(core, entry);
        Ok(cost)
    }

    fn apply_commands(&mut self, core: &mut Core, entry: &Entry) -> Result<usize, Vec<Bytes>> {
        let is_it =
            |pending: &mut Pending| pending.index == entry.index && pending.term == entry.term;
        let mut ours = self.writes.pending.pop_front_if(is_it);
        let mut answers = ours.as_mut().map(|ours| std::mem::take(&mut ours.answers));
        let (mut decoded, mut receipts) = match &ours {
            Some(_) => Default::default(),
            None => decode_entry(&entry.data, core.me)
                .unwrap_or_else(|e| panic!("{} entry {}: {e}", self.id, entry.index)),
        };
        let (commands, origins) = match &ours {
            Some(Pending { commands, origins, .. }) => (&commands[..], &origins[..]),
            None => (&decoded[..], &[][..]),
        };
        if core.traces.any() {
            for origin in origins {
                core.takes_step(*origin, Some(Step::Apply));
            }
        }
        if large::alone(commands, &core.options) {
            let (origin, is_ours) = (origins.first().copied(), ours.is_some());
            let answer = answers.and_then(|mut answers| answers.pop_front());
            let answer = answer.map(|(_, answer)| answer);
            let commands = ours.as_mut().map_or(&mut decoded, |ours| &mut ours.commands);
            let command = commands.pop().expect("just seen");
            self.half = Some(Half::new(command, origin, answer, is_ours, receipts.pop_front()));
            return self.apply_piece(core, entry);
        }
        let batches = commands.iter().filter_map(|command| match command {
            Command::Kv(batch) | Command::Once { batch, .. } => Some(batch),
            _ => None,
        });
        self.warm(&core.engine, batches, true);
        self.warm_computed(core, commands);
        let mut loaded = match self.all_in_memory(core, commands) {
            Ok(loaded) => loaded,
            Err(missing) => {
                if let (Some(ours), Some(answers)) = (ours, answers) {
                    self.writes.pending.push_front(Pending { answers, ..ours });
                }
                return Err(missing);
            }
        };
        if ours.is_some() {
            loaded.events = core.events;
        }
        let (count, mut changes) = (commands.len() as u64, Changes::new());
        for (position, command) in commands.iter().enumerate() {
            let stamp = Stamp(entry.stamp.0 - (count - 1 - position as u64));
            let applied = self.machine.apply(stamp, command, &loaded, &mut changes);
            // A command that was carried out beforehand has its answer already.
            let answer = answers.as_mut().and_then(|it| it.pop_front_if(|(at, _)| *at == position));
            let reply = answer.map_or(applied, |(_, reply)| reply);
            if position + 1 < commands.len() {
                loaded.note(&changes);
            }
            self.changed(core, stamp, &mut changes, ours.is_some());
            if let Command::HashMark = command {
                let view = core.engine.open_view();
                core.followups.push(Followup::Hash { shard: self.id, index: entry.index, view });
            }
            let origin = origins.get(position).copied();
            let reply = self
                .with_driver(core, |driver, cx| driver.command_applied(cx, origin, stamp, reply));
            match (reply, origin) {
                (None, _) => {}
                (Some(reply), Some(origin)) => {
                    core.reply_applied(origin, api_reply(reply, entry.index));
                }
                (Some(reply), None) => {
                    if let Some(receipt) = receipts.pop_front_if(|it| it.position == position) {
                        receipt.applied(core, api_reply(reply, entry.index));
                    }
                }
            }
        }
        let cost: usize = commands.iter().map(Command::cost).sum();
        Ok(cost + entry.data.len() / APPLY_BYTES)
    }

    /// A command changes rows: writes them, and tells whoever wants to know.
    pub(super) fn changed(
        &mut self,
        core: &mut Core,
        stamp: Stamp,
        changes: &mut Changes,
        ours: bool,
    ) {
        if self.descriptor.kind == ShardKind::Kv {
            self.history.note(stamp, changes);
            self.history.trim(history::share(self.id, core.shards_here));
            self.machine.note(changes);
            self.note_bounds(stamp, changes);
            if core.cached.any() {
                core.cached.changed(changes, &mut core.effects);
            }
            say(core, changes, ours);
        }
        self.write(core, changes);
    }

    /// The rows that an entry's commands declare, or the engine's keys of those that must be
    /// fetched first.
    fn all_in_memory(&self, core: &mut Core, commands: &[Command]) -> Result<Loaded, Vec<Bytes>> {
        let mut reads = Vec::new();
        for command in commands {
            reads.append(&mut self.machine.reads(command));
        }
        self.resolve(core, reads)
    }

    pub(super) fn write(&mut self, core: &mut Core, changes: &mut Changes) {
        if changes.is_empty() {
            return;
        }
        core.engine.begin_write();
        for change in changes.drain(..) {
            let (data, key, row) = match change {
                Change::Put(key, row) => (Some(self.data_id(core, key.space)), key, Some(row)),
                Change::Delete(key) => (self.descriptor.spaces.get(&key.space).copied(), key, None),
                Change::Reset(space) => {
                    if let Some(old) = self.descriptor.spaces.remove(&space) {
                        core.ids.release(old);
                    }
                    continue;
                }
            };
            if let Some(data) = data {
                write_engine_key(data, &key.key, &mut core.engine_key);
                core.engine.put(&core.engine_key, row);
            }
        }
    }

    fn data_id(&mut self, core: &mut Core, space: state::Space) -> u64 {
        *self.descriptor.spaces.entry(space).or_insert_with(|| core.ids.fresh())
    }
}

/// Takes out what is to be said on channels, which no replica stores. Who proposed the command says it:
/// others apply it too, perhaps once more after a restart.
fn say(core: &mut Core, changes: &mut Changes, ours: bool) {
    changes.retain(|change| {
        let Change::Put(place, text) = change else { return true };
        let Some((sharded, channel)) = state::keyspace::channel::of_place(place) else {
            return true;
        };
        if ours {
            let message = channel::Message { sharded, channel, text: text.clone() };
            core.followups.push(Followup::Say(message));
        }
        false
    });
}

/// The membership that an entry sets.
pub(super) fn membership(shard: ShardId, entry: &Entry) -> Membership {
    Membership::decode(&mut Reader::new(entry.data.clone()))
        .unwrap_or_else(|e| panic!("{shard} entry {}: {e}", entry.index))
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

fn meta_failure(answer: &state::meta::Answer) -> Option<&'static str> {
    use state::meta::Answer;
    match answer {
        Answer::Done | Answer::Joined(_) | Answer::Bucket(_) | Answer::Stale => None,
        Answer::BucketTaken => Some("bucket: there is one of that name, with other settings"),
        Answer::UnknownBucket => Some("bucket: there is none of that name"),
        Answer::AddressTaken(_) => Some(
            "address: another node has it; use `node replace` to bring that node back on a new \
             disk",
        ),
        Answer::NotDrained(_) => Some("node: drain it first"),
        Answer::LastNode(_) => Some("node: it is the last one that votes"),
        Answer::OtherCluster(_) => Some("cluster: the node belongs to another one"),
        Answer::UnknownNode(_) => Some("node: there is no node with that number"),
        Answer::OtherIncarnation { .. } => {
            Some("incarnation: the node is registered with another one")
        }
        Answer::DeadIncarnation { .. } => Some("incarnation: it was replaced and can't come back"),
        Answer::LevelTooLow { .. } => Some("apply level: the cluster needs a newer version"),
        Answer::Invalid(what) => Some(what),
    }
}

pub(super) fn api_reply(reply: state::Reply, index: Index) -> Result<Reply, Failure> {
    match reply {
        state::Reply::Kv(outcome) => Ok(Reply::Kv(outcome)),
        state::Reply::Session(session) => Ok(Reply::Session(session)),
        state::Reply::Done => Ok(Reply::Index(index)),
        state::Reply::Log(answer, _) => Ok(Reply::Log(answer)),
        state::Reply::Id(answer) => Ok(Reply::Id(answer)),
        state::Reply::Meta(state::meta::Answer::Joined(node)) => Ok(Reply::Node(node)),
        state::Reply::Meta(state::meta::Answer::Bucket(number)) => {
            let answer = state::kv::Answer::Integer(i64::from(number));
            Ok(Reply::Kv(state::kv::Outcome::Answers(vec![answer])))
        }
        state::Reply::Meta(state::meta::Answer::Stale) => Err(crate::core::TRY_AGAIN),
        state::Reply::Meta(answer) => match meta_failure(&answer) {
            None => Ok(Reply::Done),
            Some(why) => Err(Failure::Refused(base::Refusal::Invalid(why))),
        },
        state::Reply::Tree(..) => unreachable!("its host hears of it"),
        state::Reply::Failed(failure) => Err(failure),
    }
}
