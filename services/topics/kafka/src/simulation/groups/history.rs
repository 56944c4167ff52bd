//! What the clients of one run have seen, and what Kafka's protocol promises about it.
//!
//! 1. In one generation or epoch, a partition has one owner (KIP-848; KIP-345 for static members).
//! 2. The stored generation never goes back.
//! 3. An offset is seen only if its commit was not refused, and its transaction was to commit.
//! 4. An offset that was acknowledged or seen stays until a later commit replaces it.
//! 5. Once a partition's new owner has read a stable offset, no earlier owner changes it (KIP-447).
//! 6. A static member is fenced only by a later join with its instance id (KIP-345).
//!
//! Each commit has its own offset, which is its index here. A commit without an answer may take
//! effect at any later time, unless rule 5 forbids that.

use crate::wire::Code;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// How often each kind of event has occurred.
pub type Counts = BTreeMap<&'static str, u64>;

/// It is cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct History(Arc<Mutex<State>>);

/// A position in the order of all events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tick(u64);

/// A member's process in one generation. Of two owners of a partition, the greater is the later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    pub generation: i32,
    /// The processes are numbered in the order of their starts.
    pub process: u64,
}

#[derive(Debug, Default)]
struct State {
    now: Tick,
    /// The instance or the member that has a partition, by generation and partition.
    owners: BTreeMap<(i32, i32), String>,
    generation: i32,
    joins: Vec<Join>,
    commits: Vec<Commit>,
    reads: Vec<Read>,
    violation: Option<String>,
    counts: Counts,
}

/// A request that claims an instance id for a new member.
#[derive(Debug)]
struct Join {
    instance: String,
    began: Tick,
    answered: Option<Tick>,
}

#[derive(Debug)]
struct Commit {
    by: Owner,
    partitions: Vec<i32>,
    began: Tick,
    /// From when on it may be seen, if ever.
    allowed: Option<Tick>,
    /// By when it has certainly taken effect.
    done: Option<Tick>,
}

#[derive(Debug)]
pub struct Read {
    /// The partition's new owner, if that has asked for a stable offset.
    pub by: Option<Owner>,
    pub partition: i32,
    /// -1 if there is none.
    pub offset: i64,
    pub began: Tick,
    pub ended: Tick,
}

impl History {
    pub fn tick(&self) -> Tick {
        let mut state = self.state();
        state.now.0 += 1;
        state.now
    }

    pub fn count(&self, what: &'static str) {
        *self.state().counts.entry(what).or_default() += 1;
    }

    pub fn counts(&self) -> Counts {
        self.state().counts.clone()
    }

    /// Notes an error that the protocol does not have in this place.
    pub fn unexpected(&self, request: &str, Code(code): Code) {
        self.state().violation.get_or_insert(format!("{request} has got the error {code}"));
    }

    pub fn owns(&self, name: &str, generation: i32, partition: i32) {
        let mut state = self.state();
        let other = state.owners.insert((generation, partition), name.into());
        if let Some(other) = other.filter(|other| other != name) {
            state.violation.get_or_insert(format!(
                "partition {partition} has two owners in generation {generation}: {other}, {name}"
            ));
        }
    }

    pub fn stored(&self, generation: i32) {
        let mut state = self.state();
        let before = std::mem::replace(&mut state.generation, generation);
        if generation < before {
            state.violation.get_or_insert(format!("generation {generation} follows {before}"));
        }
    }

    /// Returns the number of a new join.
    pub fn begin_join(&self, instance: &str) -> usize {
        let (began, mut state) = (self.tick(), self.state());
        state.joins.push(Join { instance: instance.into(), began, answered: None });
        state.joins.len() - 1
    }

    pub fn end_join(&self, join: usize) {
        let now = self.tick();
        self.state().joins[join].answered = Some(now);
    }

    /// Notes that the member that a join has made is fenced.
    pub fn fenced(&self, join: usize) {
        self.count("fenced instances");
        let state = &mut *self.state();
        let own = &state.joins[join];
        let may_be_later = |other: &Join| {
            other.instance == own.instance
                && other.began != own.began
                && other.answered.is_none_or(|at| own.began < at)
        };
        if !state.joins.iter().any(may_be_later) {
            state.violation.get_or_insert(format!("the latest member is fenced: {own:?}"));
        }
    }

    /// Returns the offset for a new commit, which must not be seen until it is allowed.
    pub fn begin(&self, by: Owner, partitions: &[i32]) -> i64 {
        let (began, mut state) = (self.tick(), self.state());
        let partitions = partitions.to_vec();
        state.commits.push(Commit { by, partitions, began, allowed: None, done: None });
        state.commits.len() as i64 - 1
    }

    pub fn allow(&self, offset: i64) {
        let now = self.tick();
        self.state().commits[offset as usize].allowed = Some(now);
    }

    pub fn refuse(&self, offset: i64) {
        self.state().commits[offset as usize].allowed = None;
    }

    pub fn acknowledge(&self, offset: i64) {
        let now = self.tick();
        self.state().commits[offset as usize].done = Some(now);
    }

    pub fn read(&self, read: Read) {
        self.state().reads.push(read);
    }

    pub fn check(&self) -> Result<(), String> {
        let state = &mut *self.state();
        state.violation.clone().map_or(Ok(()), Err)?;
        for read in state.reads.iter().filter(|read| read.offset >= 0) {
            let commit = &mut state.commits[read.offset as usize];
            let is_allowed = commit.allowed.is_some_and(|at| at < read.ended);
            if !is_allowed || !commit.partitions.contains(&read.partition) {
                return Err(format!("a refused or aborted offset is seen: {read:?} of {commit:?}"));
            }
            commit.done = Some(commit.done.map_or(read.ended, |done| done.min(read.ended)));
        }
        state.reads.iter().try_for_each(|read| state.check_read(read))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }
}

impl State {
    /// Rules 4 and 5.
    fn check_read(&self, read: &Read) -> Result<(), String> {
        let seen = usize::try_from(read.offset).ok().map(|offset| &self.commits[offset]);
        let is_lost = |commit: &&Commit| {
            commit.done.is_some_and(|done| done < read.began)
                && seen.is_none_or(|seen| seen.done < Some(commit.began))
                && commit.partitions.contains(&read.partition)
        };
        if let Some(lost) = self.commits.iter().find(is_lost) {
            return Err(format!("an acknowledged offset is lost: {read:?} misses {lost:?}"));
        }
        let Some(seen) = seen else { return Ok(()) };
        let has_fenced = |earlier: &&Read| {
            earlier.by.is_some_and(|by| by > seen.by && by.process != seen.by.process)
                && earlier.partition == read.partition
                && earlier.ended < read.began
                && earlier.offset != read.offset
        };
        self.reads.iter().find(has_fenced).map_or(Ok(()), |earlier| {
            Err(format!("a fenced member's commit has landed: {seen:?} after {earlier:?}"))
        })
    }
}
