//! The driver of a topic's partition: its segment files, its queries, and reads that wait for the
//! next batch.

use super::Context;
use crate::core::segment_files::Reader;
use crate::core::{Core, Origin, TRY_AGAIN};
use api::Reply;
use base::{Failure, Mono, NotDone};
use state::Machine;
use std::time::Duration;
use storage::segments::{Owner, Removal};
use topic_log::{Answer, LogId, Partition, Query, Read, Rejection};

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
struct Poll {
    origin: Origin,
    read: Read,
    until: Mono,
}

/// The reads that wait at a leader.
#[derive(Debug, Default)]
pub(crate) struct Polls(Vec<Poll>);

impl Polls {
    /// Answers a query, or lets it wait.
    pub fn query(&mut self, cx: &mut Context, LogQuery { origin, query, .. }: LogQuery) {
        match (cx.state, query) {
            (Machine::Log(partition), Query::Read(read))
                if read.wait_ms > 0 && partition.must_wait(&read) =>
            {
                let wait = Duration::from_millis(read.wait_ms.min(WAIT_MS_MAX).into());
                self.0.push(Poll { origin, read, until: cx.core.now.mono + wait });
            }
            (Machine::Log(partition), _) => answer(cx.core, cx.owner, partition, origin, &query),
            _ => cx.core.reply(origin, Err(TRY_AGAIN)),
        }
    }

    /// Answers the reads that have something to read now, or have waited long enough.
    pub(super) fn answer_due(&mut self, cx: &mut Context) {
        let (Machine::Log(partition), true) = (cx.state, cx.leads) else {
            return self.abandon(cx.core);
        };
        let now = cx.core.now.mono;
        let is_due = |poll: &mut Poll| poll.until <= now || !partition.must_wait(&poll.read);
        for poll in self.0.extract_if(.., is_due) {
            answer(cx.core, cx.owner, partition, poll.origin, &Query::Read(poll.read));
        }
    }

    /// The waiting reads must ask the next leader.
    pub(super) fn abandon(&mut self, core: &mut Core) {
        for poll in self.0.drain(..) {
            core.reply(poll.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.0.iter().map(|poll| poll.until).min()
    }
}

/// Answers a query that came to `meta`, which only tells whether the log exists.
pub(crate) fn query_existence(cx: &mut Context, LogQuery { origin, log, .. }: LogQuery) {
    let result = match cx.state {
        Machine::Meta(map) if map.shard_of_log(log).is_none() => {
            Ok(Reply::Log(Box::new(Answer::Rejected(Rejection::NoSuchLog))))
        }
        _ => Err(TRY_AGAIN),
    };
    cx.core.reply(origin, result);
}

/// Hands the changes that a command makes to segment files to the helper thread.
pub(super) fn write_files(cx: &mut Context, reply: &mut state::Reply) {
    if let state::Reply::Log(_, changes) = reply {
        for change in changes.drain(..) {
            cx.core.files.change(cx.owner, change, &mut cx.core.effects);
        }
    }
}

/// Deletes the files that the rows do not refer to.
pub(super) fn remove_unused_segments(cx: &mut Context) {
    if let Machine::Log(partition) = cx.state {
        for segments in partition.past_segments().into_iter().filter(|it| !it.is_empty()) {
            let kept = partition.segments();
            cx.core.files.remove_later(Removal { owner: cx.owner, segments, kept });
        }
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
