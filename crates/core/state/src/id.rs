//! Ids: who may make which. See `algorithms::snowflake` for how they are made then.
//!
//! A *namespace* is either a row of numbers, of which ranges are given out, or a set of workers, each
//! with a number, of which *windows* of time are given out. What was given out once is never given out
//! again; that is all that uniqueness rests on, and it rests on nothing but the order of the log:
//!
//! - A range begins where the last one ended.
//! - A window of a worker begins where its last one ended, or later. Its end, the *ceiling*, lies
//!   [`AHEAD_MS`] ahead of the log's own time, and its owner has it moved on in time.
//! - A worker whose lease ended gives its number back once the log's time has passed its ceiling.
//!
//! What ids look like (their layout, what to do when a clock goes back) is kept here as [`About`] for
//! those who make them, and not looked into.
//!
//! One case is beyond this: a cluster that is restored from an old backup does not know what was given
//! out since. Then an operator raises the cluster's *epoch*, which is a part of every worker's number.
//! Ranges have no epoch; they are moved on by hand ([`Command::Skip`]).

use crate::changes::{Change, Changes, RowKey, Space};
use crate::keyspace::Rows;
use crate::keyspace::rows::read;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Stamp};
use std::collections::BTreeSet;

/// The space of namespaces. Emptying buckets does not touch it.
pub const SPACE: Space = Space(1 << 24);

/// How far ahead of the log's time a worker may go, in milliseconds: as long as an election may take
/// some times over, so that workers outlast one, and short enough that an id tells the time.
pub const AHEAD_MS: u64 = 3_000;
/// A worker's number is its owner's for so many milliseconds after it last asked.
pub const LEASE_MS: u64 = 10_000;
/// Values of the epoch.
pub const EPOCHS: u32 = 4;
/// Longest name of a namespace, in bytes.
pub const NAME_BYTES_MAX: usize = 64;
/// Longest [`About`], in bytes.
pub const ABOUT_BYTES_MAX: usize = 256;
/// Namespaces at most.
pub const NAMESPACES_MAX: usize = 1_000;
/// Workers of a namespace at a time, whatever its ids have room for.
pub const WORKERS_MAX: u32 = 1_024;
/// Numbers in one range.
pub const RANGE_MAX: u64 = 1 << 32;
/// The largest number of a range: what a signed integer of 64 bits holds.
pub const NUMBER_MAX: u64 = i64::MAX as u64;

const FORMAT: u8 = 1;

/// What those who make ids want to know, in their own encoding.
pub type About = Bytes;

/// What a namespace gives out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Ranges of numbers.
    Ranges {
        /// The first number.
        first: u64,
        /// Every request is a range of its own, in the order of the log; nobody keeps some ahead.
        strict: bool,
    },
    /// Windows of workers.
    Workers {
        /// How many there can be.
        limit: u32,
    },
}

/// A command about ids.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Makes a namespace. The same again changes nothing.
    Create {
        /// Its name.
        name: Bytes,
        /// What it gives out.
        kind: Kind,
        /// For those who make ids.
        about: About,
        /// A namespace that was made with this is the same: what the same words once meant.
        former: Option<About>,
    },
    /// Whoever makes ids of a namespace needs something to make them of: a worker and its window, or a
    /// range.
    Supply {
        /// The namespace.
        name: Bytes,
        /// The worker that it has, with its fence.
        held: Option<(u32, u64)>,
        /// Of ranges: how many numbers.
        count: u64,
    },
    /// A range, also of a strict namespace.
    Take {
        /// The namespace.
        name: Bytes,
        /// How many numbers.
        count: u64,
    },
    /// Ranges go on from this number, if that is ahead.
    Skip {
        /// The namespace.
        name: Bytes,
        /// The next number to be given out.
        to: u64,
    },
    /// The cluster's epoch is this from now on, if it was less.
    Epoch(u32),
    /// The names of all namespaces.
    List,
    /// A namespace as it is.
    Describe {
        /// The namespace.
        name: Bytes,
    },
}

/// What a command about ids answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// Done, or done before.
    Done,
    /// Numbers from `first` on.
    Range {
        /// The first.
        first: u64,
        /// How many.
        count: u64,
    },
    /// A worker may use this time.
    Worker {
        /// Its number, without the epoch.
        worker: u32,
        /// The cluster's epoch.
        epoch: u32,
        /// Proves who its owner is.
        fence: u64,
        /// The log's time, in milliseconds since the Unix epoch: where a new owner begins.
        now_ms: u64,
        /// The first millisecond that it may not use.
        until_ms: u64,
        /// How ids are made.
        about: About,
    },
    /// Each range must be asked for by [`Command::Take`].
    Strict,
    /// Names of namespaces, in the order in which they were made.
    Names(Vec<Bytes>),
    /// A namespace as it is.
    Described(Described),
    /// There is none of that name.
    NoSuchNamespace,
    /// There is one of that name, which is another.
    Exists,
    /// Nothing is left: of numbers for ever, of workers' until a lease ends.
    Exhausted,
    /// The worker's lease ended, and its number may be another's.
    LeaseLost,
    /// The command can't be right.
    Invalid(&'static str),
}

/// A namespace as it is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Described {
    /// What it gives out; of ranges with the next number.
    pub kind: Kind,
    /// Workers that have an owner.
    pub held: u32,
    /// For those who make ids.
    pub about: About,
}

/// A worker that has an owner, or had one a moment ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct WorkerLease {
    worker: u32,
    fence: u64,
    lease_ms: u64,
    /// Its window's end.
    ceiling_ms: u64,
}

impl WorkerLease {
    /// Whether its number may be another's at `now_ms`.
    fn is_free(&self, now_ms: u64) -> bool {
        self.lease_ms <= now_ms && self.ceiling_ms <= now_ms
    }
}

/// A namespace's row.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Namespace {
    /// Of ranges with the next number.
    kind: Kind,
    about: About,
    held: Vec<WorkerLease>,
    /// Where the search for a free number begins, so that one is not used again sooner than it must.
    next_worker: u32,
}

/// What all namespaces share: the epoch, and their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Shared {
    epoch: u32,
    names: Vec<Bytes>,
}

fn shared_place() -> RowKey {
    RowKey { space: SPACE, key: Bytes::new() }
}

fn place(name: &Bytes) -> RowKey {
    RowKey { space: SPACE, key: name.clone() }
}

/// The rows that `command` must be given.
pub(crate) fn reads(command: &Command) -> Vec<RowKey> {
    match command {
        Command::Create { name, .. } | Command::Supply { name, .. } => {
            vec![shared_place(), place(name)]
        }
        Command::Take { name, .. } | Command::Skip { name, .. } | Command::Describe { name } => {
            vec![place(name)]
        }
        Command::Epoch(_) | Command::List => vec![shared_place()],
    }
}

/// Applies `command` under its entry's stamp.
pub(crate) fn apply(
    stamp: Stamp,
    command: &Command,
    rows: &dyn Rows,
    changes: &mut Changes,
) -> Answer {
    let mut executor = Executor { stamp, rows, changes };
    let answer = match command {
        Command::Create { name, kind, about, former } => {
            executor.create(name, kind, about, former.as_ref())
        }
        Command::Supply { name, held, count } => executor.supply(name, *held, *count),
        Command::Take { name, count } => executor.take(name, *count),
        Command::Skip { name, to } => executor.skip(name, *to),
        Command::Epoch(epoch) => executor.epoch(*epoch),
        Command::List => Ok(Answer::Names(executor.shared().names)),
        Command::Describe { name } => executor.describe(name),
    };
    answer.unwrap_or_else(|refused| refused)
}

/// A command at its place in the log. An `Err` is an answer too: one by which nothing changed.
struct Executor<'a> {
    stamp: Stamp,
    rows: &'a dyn Rows,
    changes: &'a mut Changes,
}

impl Executor<'_> {
    fn shared(&self) -> Shared {
        read(self.rows, &shared_place(), Shared::decode).unwrap_or_default()
    }

    fn namespace(&self, name: &Bytes) -> Result<Namespace, Answer> {
        let known = (!name.is_empty()).then(|| read(self.rows, &place(name), Namespace::decode));
        known.flatten().ok_or(Answer::NoSuchNamespace)
    }

    fn put(&mut self, name: &Bytes, namespace: &Namespace) {
        self.changes.push(Change::Put(place(name), namespace.encode()));
    }

    fn create(
        &mut self,
        name: &Bytes,
        kind: &Kind,
        about: &About,
        former: Option<&About>,
    ) -> Result<Answer, Answer> {
        check(name, kind, about).map_err(Answer::Invalid)?;
        if let Ok(known) = self.namespace(name) {
            let mut alike = [Some(about), former].into_iter().flatten();
            let is_it = alike.any(|about| known.is(kind, about));
            return if is_it { Ok(Answer::Done) } else { Err(Answer::Exists) };
        }
        let mut shared = self.shared();
        if shared.names.len() >= NAMESPACES_MAX {
            return Err(Answer::Invalid("the limit on the number of namespaces is reached"));
        }
        shared.names.push(name.clone());
        self.changes.push(Change::Put(shared_place(), shared.encode()));
        let (kind, about) = (kind.clone(), about.clone());
        self.put(name, &Namespace { kind, about, held: Vec::new(), next_worker: 0 });
        Ok(Answer::Done)
    }

    fn supply(
        &mut self,
        name: &Bytes,
        held: Option<(u32, u64)>,
        count: u64,
    ) -> Result<Answer, Answer> {
        let mut namespace = self.namespace(name)?;
        match namespace.kind {
            Kind::Ranges { strict: true, .. } => return Ok(Answer::Strict),
            Kind::Ranges { .. } => return self.take(name, count),
            Kind::Workers { .. } => {}
        }
        let (epoch, now_ms) = (self.shared().epoch, self.stamp.millis());
        let held = match held {
            Some((worker, fence)) => namespace.extend(worker, fence, now_ms)?,
            None => namespace.lease(self.stamp)?,
        };
        self.put(name, &namespace);
        Ok(Answer::Worker {
            worker: held.worker,
            epoch,
            fence: held.fence,
            now_ms,
            until_ms: held.ceiling_ms,
            about: namespace.about.clone(),
        })
    }

    fn take(&mut self, name: &Bytes, count: u64) -> Result<Answer, Answer> {
        let mut namespace = self.namespace(name)?;
        let Kind::Ranges { first, .. } = &mut namespace.kind else {
            return Err(Answer::Invalid("a namespace of workers has no ranges"));
        };
        if count == 0 || count > RANGE_MAX {
            return Err(Answer::Invalid("a range has 1 to 4,294,967,296 numbers"));
        }
        if *first > NUMBER_MAX || NUMBER_MAX - *first < count - 1 {
            return Err(Answer::Exhausted);
        }
        let answer = Answer::Range { first: *first, count };
        *first += count;
        self.put(name, &namespace);
        Ok(answer)
    }

    fn skip(&mut self, name: &Bytes, to: u64) -> Result<Answer, Answer> {
        let mut namespace = self.namespace(name)?;
        let Kind::Ranges { first, .. } = &mut namespace.kind else {
            return Err(Answer::Invalid("a namespace of workers has no ranges"));
        };
        if to > NUMBER_MAX {
            return Err(Answer::Invalid("numbers have 63 bits"));
        }
        if to > *first {
            *first = to;
            self.put(name, &namespace);
        }
        Ok(Answer::Done)
    }

    fn epoch(&mut self, epoch: u32) -> Result<Answer, Answer> {
        let mut shared = self.shared();
        match epoch {
            _ if epoch >= EPOCHS => return Err(Answer::Invalid("the epoch is 0 to 3")),
            _ if epoch < shared.epoch => {
                return Err(Answer::Invalid("the epoch cannot decrease, because ids would repeat"));
            }
            _ => shared.epoch = epoch,
        }
        self.changes.push(Change::Put(shared_place(), shared.encode()));
        Ok(Answer::Done)
    }

    fn describe(&mut self, name: &Bytes) -> Result<Answer, Answer> {
        let Namespace { kind, about, held, .. } = self.namespace(name)?;
        let now_ms = self.stamp.millis();
        let held = held.iter().filter(|held| !held.is_free(now_ms)).count() as u32;
        Ok(Answer::Described(Described { kind, held, about }))
    }
}

impl Namespace {
    /// Whether it was made like this.
    fn is(&self, kind: &Kind, about: &About) -> bool {
        let alike = match (&self.kind, kind) {
            (Kind::Ranges { strict, .. }, Kind::Ranges { strict: wanted, .. }) => strict == wanted,
            (known, wanted) => known == wanted,
        };
        alike && self.about == *about
    }

    /// The owner of a worker goes on: its ceiling moves.
    fn extend(&mut self, worker: u32, fence: u64, now_ms: u64) -> Result<WorkerLease, Answer> {
        let is_it = |held: &&mut WorkerLease| held.worker == worker && held.fence == fence;
        let held = self.held.iter_mut().find(is_it).ok_or(Answer::LeaseLost)?;
        held.lease_ms = now_ms + LEASE_MS;
        held.ceiling_ms = held.ceiling_ms.max(now_ms + AHEAD_MS);
        Ok(*held)
    }

    /// A worker for a new owner, who is known by the stamp.
    fn lease(&mut self, stamp: Stamp) -> Result<WorkerLease, Answer> {
        let Kind::Workers { limit } = self.kind else { return Err(Answer::LeaseLost) };
        let now_ms = stamp.millis();
        // Whoever is free is forgotten: its ceiling lies behind every window from now on.
        self.held.retain(|held| !held.is_free(now_ms));
        let taken: BTreeSet<u32> = self.held.iter().map(|held| held.worker).collect();
        let mut numbers = (0..limit).map(|after| (self.next_worker + after) % limit);
        let worker = numbers.find(|worker| !taken.contains(worker)).ok_or(Answer::Exhausted)?;
        self.next_worker = (worker + 1) % limit;
        let (lease_ms, ceiling_ms) = (now_ms + LEASE_MS, now_ms + AHEAD_MS);
        let held = WorkerLease { worker, fence: stamp.0, lease_ms, ceiling_ms };
        self.held.push(held);
        Ok(held)
    }
}

/// Whether a namespace can have this name. Others need not be looked for: they may be longer than a key.
pub fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.len() <= NAME_BYTES_MAX
}

/// Whether a namespace may be like this.
fn check(name: &Bytes, kind: &Kind, about: &About) -> Result<(), &'static str> {
    match kind {
        _ if !is_name(name) => Err("a namespace's name has 1 to 64 bytes"),
        _ if about.len() > ABOUT_BYTES_MAX => Err("a namespace's options are too long"),
        Kind::Ranges { first, .. } if *first > NUMBER_MAX => Err("numbers have 63 bits"),
        Kind::Workers { limit } if *limit == 0 || *limit > WORKERS_MAX => {
            Err("a namespace has 1 to 1,024 workers")
        }
        _ => Ok(()),
    }
}

// ---- bytes

fn format(reader: &mut Reader) -> Result<(), DecodeError> {
    match reader.u8()? {
        FORMAT => Ok(()),
        seen => Err(DecodeError::unknown("row format of ids", seen)),
    }
}

/// A count of items that take at least so many bytes each.
fn many<T>(
    reader: &mut Reader,
    bytes_min: usize,
    mut read: impl FnMut(&mut Reader) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = reader.count(bytes_min)?;
    (0..count).map(|_| read(reader)).collect()
}

impl Shared {
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(FORMAT);
        out.u32(self.epoch);
        out.u32(self.names.len() as u32);
        self.names.iter().for_each(|name| out.blob(name));
        out.finish()
    }

    fn decode(bytes: Bytes) -> Result<Shared, DecodeError> {
        let mut reader = Reader::new(bytes);
        format(&mut reader)?;
        let shared = Shared { epoch: reader.u32()?, names: many(&mut reader, 1, Reader::blob)? };
        reader.end()?;
        Ok(shared)
    }
}

impl Namespace {
    fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(64 + 28 * self.held.len());
        out.u8(FORMAT);
        self.kind.encode(&mut out);
        out.blob(&self.about);
        out.u32(self.next_worker);
        out.u32(self.held.len() as u32);
        for held in &self.held {
            out.u32(held.worker);
            out.u64(held.fence);
            out.u64(held.lease_ms);
            out.u64(held.ceiling_ms);
        }
        out.finish()
    }

    fn decode(bytes: Bytes) -> Result<Namespace, DecodeError> {
        let mut reader = Reader::new(bytes);
        format(&mut reader)?;
        let (kind, about) = (Kind::decode(&mut reader)?, reader.blob()?);
        let next_worker = reader.u32()?;
        let held = many(&mut reader, 28, |reader| {
            Ok(WorkerLease {
                worker: reader.u32()?,
                fence: reader.u64()?,
                lease_ms: reader.u64()?,
                ceiling_ms: reader.u64()?,
            })
        })?;
        reader.end()?;
        Ok(Namespace { kind, about, held, next_worker })
    }
}

impl Kind {
    fn encode(&self, out: &mut Writer) {
        match self {
            Kind::Ranges { first, strict } => {
                out.u8(0);
                out.u64(*first);
                out.bool(*strict);
            }
            Kind::Workers { limit } => {
                out.u8(1);
                out.u32(*limit);
            }
        }
    }

    fn decode(reader: &mut Reader) -> Result<Kind, DecodeError> {
        Ok(match reader.u8()? {
            0 => Kind::Ranges { first: reader.u64()?, strict: reader.bool()? },
            1 => Kind::Workers { limit: reader.u32()? },
            seen => return Err(DecodeError::unknown("kind of namespace", seen)),
        })
    }
}

impl Command {
    /// The namespace that it is about.
    pub fn name(&self) -> Option<&Bytes> {
        match self {
            Command::Create { name, .. }
            | Command::Supply { name, .. }
            | Command::Take { name, .. }
            | Command::Skip { name, .. }
            | Command::Describe { name } => Some(name),
            Command::Epoch(_) | Command::List => None,
        }
    }

    /// Appends the command to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Command::Create { name, kind, about, former } => {
                out.u8(if former.is_some() { 7 } else { 0 });
                out.blob(name);
                kind.encode(out);
                out.blob(about);
                former.iter().for_each(|former| out.blob(former));
            }
            Command::Supply { name, held, count } => {
                out.u8(1);
                out.blob(name);
                out.option(*held, |out, (worker, fence)| {
                    out.u32(worker);
                    out.u64(fence);
                });
                out.u64(*count);
            }
            Command::Take { name, count } => {
                out.u8(2);
                out.blob(name);
                out.u64(*count);
            }
            Command::Skip { name, to } => {
                out.u8(3);
                out.blob(name);
                out.u64(*to);
            }
            Command::Epoch(epoch) => {
                out.u8(4);
                out.u32(*epoch);
            }
            Command::List => out.u8(5),
            Command::Describe { name } => {
                out.u8(6);
                out.blob(name);
            }
        }
    }

    /// The inverse of [`Command::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Command, DecodeError> {
        Ok(match reader.u8()? {
            tag @ (0 | 7) => Command::Create {
                name: reader.blob()?,
                kind: Kind::decode(reader)?,
                about: reader.blob()?,
                former: if tag == 7 { Some(reader.blob()?) } else { None },
            },
            1 => Command::Supply {
                name: reader.blob()?,
                held: reader.option(|reader| Ok((reader.u32()?, reader.u64()?)))?,
                count: reader.u64()?,
            },
            2 => Command::Take { name: reader.blob()?, count: reader.u64()? },
            3 => Command::Skip { name: reader.blob()?, to: reader.u64()? },
            4 => Command::Epoch(reader.u32()?),
            5 => Command::List,
            6 => Command::Describe { name: reader.blob()? },
            seen => return Err(DecodeError::unknown("command about ids", seen)),
        })
    }
}

/// What [`Answer::Invalid`] may say; a reason's place is its encoding, so they are added at the end.
const REASONS: [&str; 10] = [
    "the limit on the number of namespaces is reached",
    "a namespace of workers has no ranges",
    "a range has 1 to 4,294,967,296 numbers",
    "numbers have 63 bits",
    "the epoch is 0 to 3",
    "the epoch cannot decrease, because ids would repeat",
    "a namespace's name has 1 to 64 bytes",
    "a namespace's options are too long",
    "a namespace has 1 to 1,024 workers",
    "an error that this version does not know",
];

impl Answer {
    /// Appends the answer to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Answer::Done => out.u8(0),
            Answer::Range { first, count } => {
                out.u8(1);
                out.u64(*first);
                out.u64(*count);
            }
            Answer::Worker { worker, epoch, fence, now_ms, until_ms, about } => {
                out.u8(2);
                out.u32(*worker);
                out.u32(*epoch);
                [*fence, *now_ms, *until_ms].into_iter().for_each(|number| out.u64(number));
                out.blob(about);
            }
            Answer::Strict => out.u8(3),
            Answer::Names(names) => {
                out.u8(4);
                out.u32(names.len() as u32);
                names.iter().for_each(|name| out.blob(name));
            }
            Answer::Described(Described { kind, held, about }) => {
                out.u8(5);
                kind.encode(out);
                out.u32(*held);
                out.blob(about);
            }
            Answer::NoSuchNamespace => out.u8(6),
            Answer::Exists => out.u8(7),
            Answer::Exhausted => out.u8(8),
            Answer::LeaseLost => out.u8(9),
            Answer::Invalid(reason) => {
                out.u8(10);
                let place = REASONS.iter().position(|known| known == reason);
                out.u8(place.unwrap_or(REASONS.len() - 1) as u8);
            }
        }
    }

    /// The inverse of [`Answer::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Answer, DecodeError> {
        Ok(match reader.u8()? {
            0 => Answer::Done,
            1 => Answer::Range { first: reader.u64()?, count: reader.u64()? },
            2 => Answer::Worker {
                worker: reader.u32()?,
                epoch: reader.u32()?,
                fence: reader.u64()?,
                now_ms: reader.u64()?,
                until_ms: reader.u64()?,
                about: reader.blob()?,
            },
            3 => Answer::Strict,
            4 => Answer::Names(many(reader, 1, Reader::blob)?),
            5 => Answer::Described(Described {
                kind: Kind::decode(reader)?,
                held: reader.u32()?,
                about: reader.blob()?,
            }),
            6 => Answer::NoSuchNamespace,
            7 => Answer::Exists,
            8 => Answer::Exhausted,
            9 => Answer::LeaseLost,
            10 => {
                let place = reader.u8()?;
                let reason = REASONS.get(usize::from(place));
                Answer::Invalid(reason.ok_or(DecodeError::unknown("reason", place))?)
            }
            seen => return Err(DecodeError::unknown("answer about ids", seen)),
        })
    }
}
