//! Writes the commits of this node's sessions in batches, as a manager of 0.2 expects.
//!
//! A batch takes three steps. The manager checks the locks of its commits, and gives it a timestamp
//! and a [slot](crate::layout::slots). The node writes it as one transaction of the handle. The manager then
//! publishes it, once all earlier timestamps have finished.
//!
//! The commits that arrive during one write form the next batch. If they are many, or if that write
//! is slow, they do not wait for it.

use crate::client::Client;
use crate::layout::batch::{Batch, STEPS_IN_BATCH, replaced_versions};
use crate::layout::slots::{self, COMMITS_IN_BATCH, Slot, Traces};
use crate::layout::{BUCKET, queue};
use crate::message::previous::{Admission, BatchRequest, Grant, Intent, Written};
use crate::message::{Body, CommitRequest, Reply, Request, Submission};
use crate::{Error, Options, Result, locked};
use bytes::Bytes;
use handle::db::Version;
use kit::resources::tasks::contain;
use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;

/// The most batches that a node writes at once.
const BATCHES_AT_ONCE: usize = 4;

#[derive(Default)]
pub struct Batcher(Mutex<State>);

#[derive(Default)]
struct State {
    queue: VecDeque<Queued>,
    queued_bytes: usize,
    writing: usize,
    batches: u64,
}

struct Queued {
    request: Arc<CommitRequest>,
    bytes: usize,
    failures: u64,
    queued_at: Duration,
    caller: oneshot::Sender<Result<Attempt>>,
}

/// What became of one attempt at a commit. Only [`Attempt::Answered`] can mean that it happened.
#[derive(Clone)]
enum Attempt {
    Answered(Reply),
    /// It must wait for other commits.
    Postponed,
    /// Its batch was not written, for this reason.
    Fenced(String),
    /// The manager must write it.
    Declined,
}

/// A batch that has a timestamp, and whose write has ended.
struct Sent {
    grant: Grant,
    commits: Vec<Queued>,
    /// The new version of its slot.
    result: std::result::Result<Version, handle::db::Error>,
}

/// Has a commit written. An error means that this call has not made it happen.
pub async fn commit(client: &Arc<Client>, submission: &Submission) -> Result<Reply> {
    let (db, request, mut failures) = (&client.db, Arc::new(submission.commit.clone()), 0);
    if !submission.locks.is_empty() {
        return Ok(Reply::Conflict);
    } else if let Body::Staged(_) = request.body {
        return client.call(Request::Commit((*request).clone())).await;
    }
    let deadline = db.now() + client.options.call_timeout;
    loop {
        match attempt(client, Arc::clone(&request), failures).await? {
            Attempt::Answered(reply) => return Ok(reply),
            Attempt::Postponed => db.sleep(client.options.tick() / 100).await,
            Attempt::Fenced(why) if db.now() >= deadline || db.is_cut_off() => {
                return Err(Error::Unavailable(why));
            }
            Attempt::Fenced(_) => failures += 1,
            Attempt::Declined => return client.call(Request::Commit((*request).clone())).await,
        }
    }
}

/// Tries to write a commit whose body is inline. An error means that it has not happened.
async fn attempt(
    client: &Arc<Client>,
    request: Arc<CommitRequest>,
    failures: u64,
) -> Result<Attempt> {
    if client.route.stop.is_set() {
        return Err(Error::Unavailable("this node is stopping".into()));
    }
    let bytes = request.bytes();
    let ((caller, mut answer), queued_at) = (oneshot::channel(), client.db.now());
    {
        let mut state = locked(&client.previous.batcher.0);
        state.queued_bytes += bytes;
        state.queue.push_back(Queued { request, bytes, failures, queued_at, caller });
    }
    let answer = if start_batch(client) {
        answer.await
    } else if let Some(answer) = client.db.within(wait_max(&client.options), &mut answer).await {
        answer
    } else {
        start_batch(client);
        answer.await
    };
    answer.unwrap_or(Ok(Attempt::Answered(Reply::Interrupted)))
}

/// How long commits wait for the batch before them.
fn wait_max(options: &Options) -> Duration {
    options.tick() / 50
}

/// Starts a batch if one is due, and returns whether it has taken all commits.
fn start_batch(client: &Arc<Client>) -> bool {
    let (now, options) = (client.db.now(), &client.options);
    let mut state = locked(&client.previous.batcher.0);
    let Some(first) = state.queue.front() else { return true };
    let is_urgent = state.queued_bytes >= options.step_bytes
        || state.queue.len() >= COMMITS_IN_BATCH
        || now >= first.queued_at + wait_max(options);
    if state.writing >= if is_urgent { BATCHES_AT_ONCE } else { 1 } {
        return false;
    }
    let (mut commits, mut bytes) = (Vec::new(), 0);
    while bytes < STEPS_IN_BATCH * options.step_bytes
        && commits.len() < COMMITS_IN_BATCH
        && let Some(next) = state.queue.pop_front()
    {
        bytes += next.bytes;
        commits.push(next);
    }
    state.queued_bytes -= bytes;
    state.writing += 1;
    state.batches += 1;
    let (number, has_all) = (state.batches, state.queue.is_empty());
    drop(state);
    client.db.spawn(run(Arc::clone(client), number, commits));
    has_all
}

async fn run(client: Arc<Client>, number: u64, commits: Vec<Queued>) {
    let stop = &client.route.stop;
    let sent = stop.or(contain("sql-batch", pin!(send(&client, number, commits)))).await;
    locked(&client.previous.batcher.0).writing -= 1;
    start_batch(&client);
    if let Some(sent) = sent.flatten().flatten() {
        stop.or(contain("sql-batch", pin!(finish(&client, sent)))).await;
    }
}

/// Gets a timestamp and writes the batch. It answers the commits that are not admitted.
async fn send(client: &Client, number: u64, commits: Vec<Queued>) -> Option<Sent> {
    let reply = client.call(Request::BeginBatch(describe(client, number, &commits))).await;
    let Ok(Reply::Batch { admissions, grant }) = reply else {
        let attempt = reply.map(|reply| match reply {
            Reply::Waiting => Attempt::Postponed,
            _ => Attempt::Declined,
        });
        commits.into_iter().for_each(|commit| commit.answer(attempt.clone()));
        return None;
    };
    let mut admitted = Vec::new();
    for (commit, admission) in commits.into_iter().zip(admissions) {
        match admission {
            Admission::Admitted => admitted.push(commit),
            Admission::Postponed => commit.answer(Ok(Attempt::Postponed)),
            Admission::Lost => commit.answer(Ok(Attempt::Answered(Reply::Lost))),
            Admission::Unknown => commit.answer(Ok(Attempt::Answered(Reply::Interrupted))),
        }
    }
    let (grant, mut batch) = (grant?, Batch::default());
    let result = async {
        fill(client, &mut batch, &grant, &admitted).await?;
        let expected = [(slots::key(grant.timestamp), Version(grant.version))];
        client.db.commit_if(&BUCKET, &expected, |txn| batch.write_into(txn)).await
    };
    let result = result.await;
    Some(Sent { grant, commits: admitted, result })
}

fn describe(client: &Client, number: u64, commits: &[Queued]) -> BatchRequest {
    let requests = || commits.iter().map(|commit| &*commit.request);
    let writes = requests().flat_map(|request| request.inline().0);
    let queues = BTreeSet::from_iter(writes.filter_map(|(key, _)| queue::name_in(key)));
    BatchRequest {
        sender: (client.id, number),
        failures: commits.iter().map(|commit| commit.failures).max().unwrap_or(0),
        commits: requests().map(|it| Intent::of(it, it.inline().1.len() as u64)).collect(),
        written: requests()
            .flat_map(CommitRequest::rows)
            .map(|(key, _)| Written::of(key))
            .collect(),
        queues: queues.into_iter().map(Bytes::copy_from_slice).collect(),
    }
}

async fn fill(
    client: &Client,
    batch: &mut Batch,
    grant: &Grant,
    commits: &[Queued],
) -> std::result::Result<(), handle::db::Error> {
    let Grant { timestamp, time_ms, .. } = *grant;
    let (rows, summaries) =
        CommitRequest::add_all(batch, commits.iter().map(|it| &*it.request), timestamp);
    let stored = replaced_versions(&client.db, &client.options, &rows).await?;
    if stored.len() < rows.len() {
        return Err(handle::db::Error::Refused("the replaced versions are too large".into()));
    }
    let refused = |why: base::codec::DecodeError| handle::db::Error::Refused(why.to_string());
    batch.add_rows(&rows, stored, timestamp).map_err(refused)?;
    let replaced = std::mem::take(&mut batch.record.replaced);
    let traces = Traces { replaced, created: std::mem::take(&mut batch.created) };
    batch.set(slots::traces_key(timestamp), &traces);
    let slot = Slot { timestamp, time_ms, commits: summaries, counters: grant.counters.clone() };
    batch.set(slots::key(timestamp), &slot);
    Ok(())
}

/// Reports the write to the manager, which finds out its outcome if the node does not know it.
async fn finish(client: &Client, Sent { grant, commits, result }: Sent) {
    let Grant { epoch, timestamp, .. } = grant;
    let version = result.as_ref().ok().map(|version| version.0);
    let attempt = match client.call(Request::FinishBatch { epoch, timestamp, version }).await {
        Ok(Reply::Outcomes(outcomes)) => {
            for (commit, committed) in commits.into_iter().zip(outcomes) {
                commit.answer(Ok(Attempt::Answered(Reply::Committed(committed))));
            }
            return;
        }
        // The manager forgets a fenced batch, often before its node has noticed.
        reply => match (result, reply) {
            // Small writes can replace large values. In steps, they fit.
            (Err(handle::db::Error::Refused(_)), Ok(Reply::Fenced)) => Attempt::Declined,
            (Err(handle::db::Error::NotDone(why) | handle::db::Error::Refused(why)), _) => {
                Attempt::Fenced(why)
            }
            (Err(handle::db::Error::Conflict), _) | (_, Ok(Reply::Fenced)) => {
                Attempt::Fenced("the shards did not store the commit in time".into())
            }
            _ => Attempt::Answered(Reply::Interrupted),
        },
    };
    commits.into_iter().for_each(|commit| commit.answer(Ok(attempt.clone())));
}

impl Queued {
    fn answer(self, attempt: std::result::Result<Attempt, Error>) {
        // A caller that is gone has given up knowing the outcome.
        let _ = self.caller.send(attempt);
    }
}
