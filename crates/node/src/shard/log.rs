//! Queries at the replica of a log, and reads that wait for the next batch.

use super::Shard;
use crate::core::{Core, Origin};
use crate::logs::{Reader, TRY_AGAIN};
use api::Reply;
use base::{Failure, Mono, NotDone};
use partition::{Answer, Extent, LogId, Partition, Query, Read, Rejection};
use state::Machine;
use std::time::Duration;
use storage::segments::{Job, Owner};

/// A read waits for at most this long.
const WAIT_MS_MAX: u32 = 60_000;

/// A query that waits until the replica is known to be up to date.
#[derive(Debug)]
pub(crate) struct LogQuery {
    pub origin: Origin,
    pub log: LogId,
    pub query: Query,
}

/// A read that has found nothing yet.
#[derive(Debug)]
pub(super) struct Poll {
    origin: Origin,
    read: Read,
    until: Mono,
}

impl Shard {
    /// The state of a log, unless this is another kind of shard or its rows are being loaded.
    pub fn partition(&self) -> Option<&Partition> {
        match &self.machine {
            Machine::Log(partition) if self.loading.is_none() => Some(partition),
            _ => None,
        }
    }

    /// The name under which this replica keeps its segment files.
    pub fn owner(&self) -> Owner {
        (self.id, self.descriptor.replica)
    }

    /// Whether this replica needs an extent, and should have it.
    pub fn holds(&self, extent: Extent) -> bool {
        self.partition().is_some_and(|partition| partition.holds(extent))
    }

    /// Whether this leader should log that batches have expired. Any other write would do that too.
    pub fn has_expired_batches(&self, core: &Core) -> bool {
        self.partition().is_some_and(|partition| {
            self.leads()
                && self.writes.queue.is_empty()
                && self.writes.pending.is_empty()
                && partition.has_expired(self.raft.shard_time(core).millis())
        })
    }

    /// Deletes the files that the rows do not refer to.
    pub fn remove_unused_segments(&self, core: &mut Core) {
        if let Some(partition) = self.partition() {
            let (last, kept) = (partition.last_segment(), partition.segments());
            core.files.remove_later(Job::Retain(self.owner(), last, kept));
        }
    }

    /// Answers a query, or lets it wait. At `meta` it asks whether the log exists at all.
    pub(super) fn run_query(&mut self, core: &mut Core, LogQuery { origin, log, query }: LogQuery) {
        match (&self.machine, query) {
            (Machine::Log(partition), Query::Read(read))
                if read.wait_ms > 0 && partition.must_wait(&read) =>
            {
                let wait = Duration::from_millis(read.wait_ms.min(WAIT_MS_MAX).into());
                self.polls.push(Poll { origin, read, until: core.now.mono + wait });
            }
            (Machine::Log(partition), _) => answer(core, self.owner(), partition, origin, &query),
            (Machine::Meta(map), _) if map.shard_of_log(log).is_none() => {
                core.reply(
                    origin,
                    Ok(Reply::Log(Box::new(Answer::Rejected(Rejection::NoSuchLog)))),
                );
            }
            _ => core.reply(origin, Err(TRY_AGAIN)),
        }
    }

    /// Answers the reads that have something to read now, or have waited long enough.
    pub fn answer_polls(&mut self, core: &mut Core) {
        if self.polls.is_empty() {
            return;
        }
        let (owner, now) = (self.owner(), core.now.mono);
        let (Machine::Log(partition), true) = (&self.machine, self.leads()) else {
            return self.abandon_polls(core);
        };
        let is_due = |poll: &mut Poll| poll.until <= now || !partition.must_wait(&poll.read);
        for poll in self.polls.extract_if(.., is_due) {
            answer(core, owner, partition, poll.origin, &Query::Read(poll.read));
        }
    }

    /// The waiting reads must ask the next leader.
    pub(super) fn abandon_polls(&mut self, core: &mut Core) {
        for poll in self.polls.drain(..) {
            core.reply(poll.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }

    pub(super) fn polls_until(&self) -> Option<Mono> {
        self.polls.iter().map(|poll| poll.until).min()
    }
}

fn answer(core: &mut Core, owner: Owner, partition: &Partition, origin: Origin, query: &Query) {
    let mut plan = partition.plan(query);
    match std::mem::take(&mut plan.extents) {
        extents if extents.is_empty() => {
            core.reply(origin, Ok(Reply::Log(Box::new(plan.finish(Vec::new())))));
        }
        extents => {
            let reader = Reader::Client(origin, Box::new(plan));
            core.files.read(owner, extents, reader, &mut core.effects);
        }
    }
}
