//! What a committed command does. A state machine is deterministic: the same rows, stamp and command
//! give the same changes and the same answers on every replica, today and at every replay.
//!
//! It never reads a clock, never waits and never touches a disk. It is handed the rows that a
//! command declared it would read ([`Rows`]) and pushes what must change onto [`Changes`]; whoever
//! hosts it (the node) turns those into writes of its engine, in one step with the applied index.
//!
//! All state is rows. A shard's rows are divided into [`Space`]s, each of which can be emptied at
//! once; space 0 belongs to the shard itself (sessions), the others to the state machine.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | operations on strings, and their execution | `kv/op.rs`, `kv/exec.rs` |
//! | scans, and batches of many keys | `kv/walk.rs`, `kv/pieces.rs` |
//! | the format of a row, and the removal of expired keys | `row.rs`, `sweep.rs` |
//! | the Redis commands on keys, for clients and scripts | `redis/table.rs` |
//! | large collections as pages | `redis/collection.rs`, `redis/tree.rs`, `redis/cold.rs` |
//! | what scripts may call; `DUMP`, `RESTORE` and RDB files | `redis/script.rs`, `redis/rdb/` |
//! | deduplication of retried requests | `session.rs` |
//! | keyspace notifications, and messages published by a transaction | `events.rs`, `channel.rs` |
//! | a shard's part in two-phase commit | `legs.rs` |
//! | commands and checksums of leaderless buckets | `copies/` |
//! | the coordination tree: writes, rows, reads and watches | `tree/` |
//! | locks, and the supply of IDs | `lock.rs`, `id.rs` |
//! | the rows of a topic's partition | `log.rs` |
//! | users and their permissions | `users/` |
//! | the cluster's members and the map of shards | `meta/` |

pub mod channel;
pub mod command;
pub mod computed;
pub mod copies;
pub mod events;
pub mod hash;
pub mod id;
pub mod kv;
pub mod legs;
pub mod lock;
pub mod log;
pub mod meta;
pub mod pack;
pub mod progress;
pub mod redis;
pub mod row;
pub mod session;
mod sweep;
pub mod tree;
pub mod users;
pub mod vote;

pub use command::Command;
pub use meta::ShardKind;

use base::codec::DecodeError;
use base::{Bytes, Failure, KeyRange, Refusal, Stamp};

/// A part of a shard's rows that can be emptied at once, by giving it a fresh data id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Space(pub u32);

impl Space {
    /// The shard's own rows: sessions and their windows.
    pub const SHARD: Space = Space(0);
}

/// A row's place: its space and its key there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowKey {
    /// The space it lies in.
    pub space: Space,
    /// Its key there, in the service's own encoding.
    pub key: Bytes,
}

/// The rows a command declared, as they are when it is applied.
pub trait Rows {
    /// The row at `key`, or `None` if there is none. Asking for a key that was not declared is a
    /// bug of the service, and implementations panic on it where they can tell.
    fn get(&self, key: &RowKey) -> Option<Bytes>;

    /// These rows are about to be read, so whoever has to bring them may do so at once. Only what
    /// runs at the leader asks: see [`kv::Batch::computed`].
    fn ask(&self, _: &[RowKey]) {}

    /// The keys that a script's `SCAN` or `KEYS` may find. While a listing is pending, the script
    /// [lacks rows](Rows::lacks_rows).
    fn list(&self, _: &kv::listing::ListRequest) -> kv::listing::Listed {
        kv::listing::Listed::Unavailable
    }

    /// Whether a row that was asked for is still to come, so that whatever this comes to is thrown away
    /// and begun again.
    fn lacks_rows(&self) -> bool {
        false
    }

    /// When a batch ran first, if it lacked rows then. A script that names a key by the time must name the same
    /// one again, or it would lack a row for ever.
    fn first_run(&self) -> Option<Stamp> {
        None
    }

    /// Whether the batch was blocked and has been woken.
    fn has_waited(&self) -> bool {
        false
    }

    /// What time it is for a key, where keys are of several shards, each with a time of its own.
    fn time_of(&self, _key: &RowKey) -> Option<Stamp> {
        None
    }

    /// When the leader that runs a computed batch began to lead, by the shard's time.
    fn led_since(&self) -> Stamp {
        Stamp(0)
    }

    /// Which events are to be said of what happens to keys: some, at most for whoever proposed it.
    fn events(&self) -> events::Events {
        events::Events::default()
    }

    /// Whether a key that begins with this may have been written or deleted after `since`: yes, unless
    /// whoever keeps the rows knows better.
    fn changed(&self, _space: Space, _prefix: &[u8], _since: Stamp) -> bool {
        true
    }

    /// The cluster's apply level, which says what every node can read. Only commands that the
    /// leader runs ask for it, before they store something in a new form.
    fn apply_level(&self) -> u32 {
        u32::MAX
    }

    /// Whether somebody waits at this leader until the row is written.
    fn is_awaited(&self, _: &RowKey) -> bool {
        true
    }
}

/// One change of a shard's rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The row is this now.
    Put(RowKey, Bytes),
    /// The row is gone, if it was there.
    Delete(RowKey),
    /// Every row of the space is gone.
    Reset(Space),
}

/// What a command changes, in order.
pub type Changes = Vec<Change>;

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
    Log(Box<partition::Answer>, Vec<partition::FileChange>),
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
    Kv(legs::Ledger),
    /// The cluster's own records.
    Meta(meta::ClusterMap),
    /// A coordination tree.
    Tree(Box<tree::Tree>),
    /// A partition of a topic.
    Log(Box<partition::Partition>),
}

/// What a machine remembers beside its rows, as it is read back from them.
#[derive(Debug)]
pub enum Loader {
    /// Pledges and decisions.
    Kv(legs::Ledger),
    /// All rows: there are few.
    Meta(Vec<(Bytes, Bytes)>),
    /// The tree so far.
    Tree(Box<tree::row::Loader>),
    /// The log so far.
    Log(Box<partition::Partition>),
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
            ShardKind::Kv => Machine::Kv(legs::Ledger::default()),
            ShardKind::Meta => Machine::Meta(meta::ClusterMap::default()),
            ShardKind::Tree => Machine::Tree(Box::default()),
            ShardKind::Log => Machine::Log(Box::default()),
        }
    }

    /// Where the rows lie from which a [`Loader`] makes the machine anew, when it starts or after a
    /// snapshot was installed.
    pub fn memory_spans(&self) -> Vec<(Space, KeyRange)> {
        match self {
            Machine::Kv(_) => vec![(legs::SPACE, KeyRange::all())],
            Machine::Meta(_) => vec![(meta::SPACE, KeyRange::all())],
            Machine::Tree(_) => vec![(tree::row::SPACE, KeyRange::all())],
            Machine::Log(_) => vec![(log::SPACE, KeyRange::all())],
        }
    }

    /// Reads such a machine back from its rows.
    pub fn loader(&self) -> Loader {
        match self {
            Machine::Kv(_) => Loader::Kv(legs::Ledger::default()),
            Machine::Meta(_) => Loader::Meta(Vec::new()),
            Machine::Tree(_) => Loader::Tree(Box::default()),
            Machine::Log(_) => Loader::Log(Box::default()),
        }
    }

    /// The rows that `command` must be given; one may stand there twice.
    pub fn reads(&self, command: &Command) -> Vec<RowKey> {
        match command {
            Command::Kv(batch) => kv::reads(batch),
            Command::Once { session, number, batch } => {
                session::once_reads(*session, *number, batch)
            }
            Command::SessionClose { session } => session::close_reads(*session),
            Command::Sweep { index } => index.iter().filter_map(sweep::reads).collect(),
            Command::Id(command) => id::reads(command),
            Command::Rows(rows) => computed::reads(rows),
            Command::Copy(step) => step.reads(),
            Command::SessionOpen { .. }
            | Command::Stamp
            | Command::HashMark
            | Command::Meta(_)
            | Command::Tree(_)
            | Command::Log(_)
            | Command::Leg(_) => Vec::new(),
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
                session::once(stamp, (*session, *number), batch, rows, changes)
            }
            (Machine::Kv(_), Command::SessionOpen { ttl_ms }) => {
                session::open(stamp, *ttl_ms, changes)
            }
            (Machine::Kv(_), Command::SessionClose { session }) => {
                session::close(stamp, *session, rows, changes)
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
            (Machine::Kv(_), Command::Copy(step)) => copies::apply(stamp, step, rows, changes),
            (Machine::Kv(_), Command::Leg(step)) => legs::apply(stamp, step, rows, changes),
            (Machine::Meta(map), Command::Meta(command)) => {
                Reply::Meta(map.apply(command, changes))
            }
            (Machine::Tree(tree), Command::Tree(command)) => {
                let mut events = Vec::new();
                let answer = tree.apply(stamp, command, changes, &mut events);
                Reply::Tree(answer, events)
            }
            (Machine::Log(partition), Command::Log(write)) => {
                log::apply(partition, stamp, write, changes)
            }
            (Machine::Kv(_), Command::Meta(_) | Command::Tree(_) | Command::Log(_))
            | (Machine::Meta(_) | Machine::Tree(_) | Machine::Log(_), _) => Reply::Failed(
                Failure::Refused(Refusal::Invalid("command of another kind of shard")),
            ),
        }
    }

    /// What is known of transactions with other shards, if this has keys.
    pub fn ledger(&self) -> Option<&legs::Ledger> {
        if let Machine::Kv(ledger) = self { Some(ledger) } else { None }
    }

    /// Learns what was applied, as far as it keeps some of that in memory.
    pub fn note(&mut self, changes: &Changes) {
        if let Machine::Kv(ledger) = self {
            ledger.note(changes);
        }
    }

    /// Where rows lie that are past due at `now`; the leader's node scans there from time to time
    /// and logs what [`Machine::sweep_command`] makes of them.
    pub fn due_spans(&self, now: Stamp) -> Vec<(Space, KeyRange)> {
        match self {
            Machine::Kv(_) => sweep::spans(now),
            Machine::Meta(_) | Machine::Tree(_) | Machine::Log(_) => Vec::new(),
        }
    }

    /// The command that removes the rows found by a scan of [`Machine::due_spans`]: the keys, in
    /// their space. Looks at the first [`SWEEP_ROWS_MAX`]; `None` if there are none.
    pub fn sweep_command(
        &self,
        found: impl IntoIterator<Item = (Space, Bytes)>,
    ) -> Option<Command> {
        let shard = found.into_iter().filter(|(space, _)| *space == Space::SHARD);
        let index = shard.map(|(_, key)| key).take(SWEEP_ROWS_MAX).collect();
        sweep::command(index, self.ledger().and_then(legs::Ledger::bounds).map(|it| &**it))
    }
}
