//! The state machine of a shard, whichever kind it is.
//!
//! [`Machine::apply`] passes a committed [`Command`] to the module that implements it. A [`Loader`]
//! rebuilds what the machine keeps in memory from the shard's rows, after a restart or a snapshot.

mod command;
mod sweep;

pub use command::Command;

use crate::changes::{Changes, RowKey, Space};
use crate::id;
use crate::keyspace::{Rows, computed, session};
use crate::kv;
use crate::leaderless;
use crate::log;
use crate::meta::{self, ShardKind};
use crate::tree;
use crate::two_phase;
use base::codec::DecodeError;
use base::{Bytes, Failure, KeyRange, Refusal, Stamp};

/// What a command answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Of a batch.
    Kv(kv::Outcome),
    /// A session's id.
    Session(u64),
    /// Done, with nothing to say.
    Done,
    /// Of the `meta` shard.
    Meta(meta::Answer),
    /// About ids.
    Id(Box<id::Answer>),
    /// Of a tree, and what watches may wait for.
    Tree(tree::Answer, Vec<tree::Event>),
    /// Of a log, and what must change in its segment files.
    Log(Box<topic_log::Answer>, Vec<topic_log::FileChange>),
    /// It can't be done as asked.
    Failed(Failure),
}

/// Rows that one sweep looks at, at most.
pub const SWEEP_ROWS_MAX: usize = 1000;

/// The service of one shard, with what it remembers beside its rows (all of it can be read back from
/// them).
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a replica has one, and it does not move")]
pub enum Machine {
    /// Key-value buckets and sessions, and what is known of transactions with other shards.
    Kv(two_phase::Ledger),
    /// The cluster's own records.
    Meta(meta::ClusterMap),
    /// A coordination tree.
    Tree(Box<tree::Tree>),
    /// A partition of a topic.
    Log(Box<topic_log::Partition>),
}

/// What a machine remembers beside its rows, as it is read back from them.
#[derive(Debug)]
pub enum Loader {
    /// Prepare records and commit records.
    Kv(two_phase::Ledger),
    /// All rows: there are few.
    Meta(Vec<(Bytes, Bytes)>),
    /// The tree so far.
    Tree(Box<tree::row::Loader>),
    /// The log so far.
    Log(Box<topic_log::Partition>),
}

impl Loader {
    /// The next rows of [`Machine::memory_spans`], in order.
    pub fn feed(
        &mut self,
        mut rows: impl Iterator<Item = (Bytes, Bytes)>,
    ) -> Result<(), DecodeError> {
        match self {
            Loader::Kv(ledger) => rows.try_for_each(|(key, row)| ledger.put(&key, row)),
            Loader::Meta(all) => {
                all.extend(rows);
                Ok(())
            }
            Loader::Tree(loader) => rows.try_for_each(|(place, row)| loader.feed(&place, row)),
            Loader::Log(partition) => rows.try_for_each(|(key, row)| partition.load(&key, row)),
        }
    }

    /// The machine, once there are no more rows.
    pub fn finish(self) -> Result<Machine, DecodeError> {
        Ok(match self {
            Loader::Kv(ledger) => Machine::Kv(ledger),
            Loader::Meta(rows) => Machine::Meta(meta::ClusterMap::load(rows.into_iter())?),
            Loader::Tree(loader) => Machine::Tree(Box::new(loader.finish()?)),
            Loader::Log(partition) => Machine::Log(partition),
        })
    }
}

impl Machine {
    /// That of a shard of this kind, before any command.
    pub fn new(kind: ShardKind) -> Machine {
        match kind {
            ShardKind::Kv => Machine::Kv(two_phase::Ledger::default()),
            ShardKind::Meta => Machine::Meta(meta::ClusterMap::default()),
            ShardKind::Tree => Machine::Tree(Box::default()),
            ShardKind::Log => Machine::Log(Box::default()),
        }
    }

    /// Where the rows lie from which a [`Loader`] makes the machine again, when it starts or after a
    /// snapshot was installed.
    pub fn memory_spans(&self) -> Vec<(Space, KeyRange)> {
        match self {
            Machine::Kv(_) => vec![(two_phase::SPACE, KeyRange::all())],
            Machine::Meta(_) => vec![(meta::SPACE, KeyRange::all())],
            Machine::Tree(_) => vec![(tree::row::SPACE, KeyRange::all())],
            Machine::Log(_) => vec![(log::SPACE, KeyRange::all())],
        }
    }

    /// Reads such a machine back from its rows.
    pub fn loader(&self) -> Loader {
        match self {
            Machine::Kv(_) => Loader::Kv(two_phase::Ledger::default()),
            Machine::Meta(_) => Loader::Meta(Vec::new()),
            Machine::Tree(_) => Loader::Tree(Box::default()),
            Machine::Log(_) => Loader::Log(Box::default()),
        }
    }

    /// The rows that `command` must be given; one may stand there twice.
    pub fn reads(&self, command: &Command) -> Vec<RowKey> {
        match command {
            Command::Kv(batch) => kv::reads(batch),
            Command::Once { session, number, batch } => kv::once::reads(*session, *number, batch),
            Command::SessionClose { session } => session::close_reads(*session),
            Command::Sweep { index } => index.iter().filter_map(sweep::reads).collect(),
            Command::Id(command) => id::reads(command),
            Command::Rows(rows) => computed::reads(rows),
            Command::Leaderless(step) => step.reads(),
            Command::SessionOpen { .. }
            | Command::Stamp
            | Command::HashMark
            | Command::Meta(_)
            | Command::Tree(_)
            | Command::Log(..)
            | Command::TwoPhase(_) => Vec::new(),
        }
    }

    /// Applies `command` under its entry's stamp: pushes what changes, and says what to answer.
    pub fn apply(
        &mut self,
        stamp: Stamp,
        command: &Command,
        rows: &dyn Rows,
        changes: &mut Changes,
    ) -> Reply {
        match (self, command) {
            (_, Command::Stamp | Command::HashMark) => Reply::Done,
            (Machine::Kv(_), Command::Kv(batch)) => {
                Reply::Kv(kv::apply(stamp, batch, rows, changes))
            }
            (Machine::Kv(_), Command::Once { session, number, batch }) => {
                let outcome = kv::once::apply(stamp, (*session, *number), batch, rows, changes);
                outcome.map_or_else(refused, Reply::Kv)
            }
            (Machine::Kv(_), Command::SessionOpen { ttl_ms }) => {
                session::open(stamp, *ttl_ms, changes).map_or_else(refused, Reply::Session)
            }
            (Machine::Kv(_), Command::SessionClose { session }) => {
                session::close(stamp, *session, rows, changes)
                    .map_or_else(refused, |()| Reply::Done)
            }
            (Machine::Kv(_), Command::Sweep { index }) => {
                index.iter().for_each(|index| sweep::apply(stamp, index, rows, changes));
                Reply::Done
            }
            (Machine::Kv(_), Command::Id(command)) => {
                Reply::Id(Box::new(id::apply(stamp, command, rows, changes)))
            }
            (Machine::Kv(_), Command::Rows(computed)) => {
                computed::apply(computed, rows, changes);
                Reply::Done
            }
            (Machine::Kv(_), Command::Leaderless(step)) => {
                Reply::Kv(leaderless::apply(stamp, step, rows, changes))
            }
            (Machine::Kv(_), Command::TwoPhase(step)) => {
                Reply::Kv(two_phase::apply(stamp, step, rows, changes).into())
            }
            (Machine::Meta(map), Command::Meta(command)) => {
                Reply::Meta(map.apply(command, changes))
            }
            (Machine::Tree(tree), Command::Tree(command)) => {
                let mut events = Vec::new();
                let answer = tree.apply(stamp, command, changes, &mut events);
                Reply::Tree(answer, events)
            }
            (Machine::Log(partition), Command::Log(place, write)) => {
                let (answer, files) = log::apply(partition, stamp, write, *place, changes);
                Reply::Log(Box::new(answer), files)
            }
            (Machine::Kv(_), Command::Meta(_) | Command::Tree(_) | Command::Log(..))
            | (Machine::Meta(_) | Machine::Tree(_) | Machine::Log(_), _) => {
                refused(Refusal::Invalid("command of another kind of shard"))
            }
        }
    }

    /// What is known of transactions with other shards, if this has keys.
    pub fn ledger(&self) -> Option<&two_phase::Ledger> {
        if let Machine::Kv(ledger) = self { Some(ledger) } else { None }
    }

    /// Learns what was applied, as far as it keeps some of that in memory.
    pub fn note(&mut self, changes: &Changes) {
        if let Machine::Kv(ledger) = self {
            ledger.note(changes);
        }
    }

    /// Where rows lie that are past due at `now`; the leader's node scans there from time to time
    /// and logs what [`Machine::sweep_commands`] makes of them.
    pub fn due_spans(&self, now: Stamp) -> Vec<(Space, KeyRange)> {
        match self {
            Machine::Kv(_) => sweep::spans(now),
            Machine::Meta(_) | Machine::Tree(_) | Machine::Log(_) => Vec::new(),
        }
    }

    /// The commands that deal with the rows found by a scan of [`Machine::due_spans`]: the keys, in
    /// their space. Looks at the first [`SWEEP_ROWS_MAX`].
    pub fn sweep_commands(&self, found: impl IntoIterator<Item = (Space, Bytes)>) -> Vec<Command> {
        let shard = found.into_iter().filter(|(space, _)| *space == Space::SHARD);
        let index = shard.map(|(_, key)| key).take(SWEEP_ROWS_MAX).collect();
        sweep::commands(index, self.bounds())
    }

    /// The command that removes the stale ones among these rows of the expiry index.
    pub fn prune_command(&self, index: Vec<Bytes>) -> Option<Command> {
        sweep::pruning(index, self.bounds())
    }

    fn bounds(&self) -> Option<&two_phase::Bounds> {
        self.ledger().and_then(two_phase::Ledger::bounds).map(|it| &**it)
    }
}

fn refused(refusal: Refusal) -> Reply {
    Reply::Failed(Failure::Refused(refusal))
}
