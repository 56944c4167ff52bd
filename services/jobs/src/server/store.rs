//! The rows of jobs, in the system bucket `_jobs`. A value is a format byte and JSON.
//!
//! | key | value |
//! | --- | --- |
//! | `job/NEWEST_FIRST` | the [`Job`], under the complement of its ID |
//! | `active/ID` | the [`Submission`] of a job that has not finished |
//! | `finished/MILLISECONDS/ID` | the ID, so that old jobs are found |
//! | `of/ID/attempt/NUMBER` | an attempt that has [`Ended`] |
//! | `of/ID/locations` | the [`Locations`] of its map tasks, if they differ |
//! | `of/ID/output/PHASE/TASK` | the [`TaskOutput`] of a task's winner |
//! | `last-id` | the last ID that was given out |

use super::{Error, Result};
use crate::job::{End, Ended, Job, Phase, Report, Submission};
use crate::locality::{Locations, Nearness};
use crate::messages::{Assignment, Heartbeat, TaskOutput};
use kit::handle::db::{Bucket, Database, Range, Transaction, Watch};
use kit::metrics::Counter;
use kit::restore::{Link, Rule, UNFINISHED, UNFINISHED_MESSAGE, Whole};
use kit::{Context, Live};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub const JOBS: Bucket = Bucket::system("_jobs");
const FORMAT: u8 = 1;
const ACTIVE_MAX: usize = 1_000;

/// Every cluster counts its jobs from 1, so a merge would mix the tasks of different jobs.
pub const RESTORE: &[Rule] = &[Rule::Whole(Whole {
    what: "jobs",
    flag: "without-jobs",
    flag_help: "Leave jobs and their history out",
    buckets: &[JOBS],
    link: |_| Link::Linked,
    fence: None,
})];

#[derive(Clone)]
pub struct Store {
    db: Database,
    lease_ms: Live<u64>,
    history_ms: Live<u64>,
    submitted: Counter,
    /// In the order of [`End`]'s variants.
    ended: [Counter; 4],
}

impl Store {
    pub fn new(context: &Context) -> Store {
        let (metrics, settings) = (context.metrics(), context.settings());
        let ended = |end| {
            let help = "Attempts of tasks whose end this node recorded.";
            metrics.counter("underpin_jobs_attempts_total", help, &[("end", end)])
        };
        let help = "Submissions of jobs that this node accepted.";
        Store {
            db: context.database().clone(),
            lease_ms: settings.live(|it| it.number("lease_s") * 1_000),
            history_ms: settings.live(|it| it.number("history_days") * 86_400_000),
            submitted: metrics.counter("underpin_jobs_submitted_total", help, &[]),
            ended: ["done", "failed", "lost", "superseded"].map(ended),
        }
    }

    pub async fn now_ms(&self) -> Result<u64> {
        Ok(self.db.time().await?.as_millis() as u64)
    }

    pub async fn submit(&self, owner: &str, submission: &Submission) -> Result<Job> {
        let now_ms = self.now_ms().await?;
        self.delete_old(now_ms).await?;
        let work = |txn: Transaction| async move {
            if txn.get(&JOBS, UNFINISHED).await?.is_some() {
                return Err(Error::Conflict(UNFINISHED_MESSAGE.into()));
            }
            let active = txn.range(&JOBS, &Range::prefix("active/")).await?;
            for (_, row) in &active {
                let (id, other): (u64, Submission) = decode(row)?;
                let (ours, theirs) = (submission.output.to_string(), other.output.to_string());
                if other == *submission {
                    return read_job(&txn, id).await;
                } else if ours.starts_with(&theirs) || theirs.starts_with(&ours) {
                    let advice = format!("wait for it, or run `underpin job cancel {id}`");
                    return Err(Error::Conflict(format!("job {id} writes to {theirs}; {advice}")));
                }
            }
            if active.len() >= ACTIVE_MAX {
                return Err(Error::Conflict(format!("{ACTIVE_MAX} jobs are running already")));
            }
            let id = txn.get(&JOBS, "last-id").await?.map_or(Ok(0), |row| decode::<u64>(&row))? + 1;
            let job = Job::new(id, owner.to_owned(), submission.clone(), now_ms);
            txn.set(&JOBS, "last-id", encode(&id));
            txn.set(&JOBS, format!("active/{id:016x}"), encode(&(id, submission)));
            txn.set(&JOBS, job_key(id), encode(&job));
            Ok(job)
        };
        self.db.transact(work).await.inspect(|_| self.submitted.add(1))
    }

    pub async fn job(&self, id: u64) -> Result<Job> {
        decode(&self.db.get(&JOBS, job_key(id)).await?.ok_or(Error::NoSuchJob(id))?.value)
    }

    /// The newest jobs with IDs below `before`.
    pub async fn list(&self, before: u64, limit: usize) -> Result<Vec<Job>> {
        self.rows(Range::prefix("job/").after(job_key(before)).limit(limit)).await
    }

    /// The jobs that have not finished, oldest first.
    pub async fn active(&self) -> Result<Vec<(u64, Submission)>> {
        self.rows(Range::prefix("active/")).await
    }

    pub async fn ended(&self, id: u64) -> Result<Vec<Ended>> {
        self.rows(Range::prefix(format!("of/{id:016x}/attempt/"))).await
    }

    pub async fn locations(&self, id: u64) -> Result<Locations> {
        let row = self.db.get(&JOBS, locations_key(id)).await?;
        row.map_or(Ok(Locations::default()), |row| decode(&row.value))
    }

    pub async fn set_locations(&self, id: u64, locations: &Locations) -> Result<()> {
        Ok(self.db.set(&JOBS, locations_key(id), encode(locations)).await?)
    }

    /// Watches one job, or all.
    pub async fn watch(&self, id: Option<u64>) -> Result<Watch> {
        Ok(self.db.watch(&JOBS, id.map_or("job/".into(), job_key)).await?)
    }

    /// Leases a task if there is one. Also returns whether the job has finished.
    pub async fn lease(
        &self,
        id: u64,
        worker: &str,
        nearness: &[Nearness],
    ) -> Result<(Option<Assignment>, bool)> {
        let change = |job: &mut Job, now_ms| {
            let lost = job.expire(now_ms, self.lease_ms.get());
            (job.lease(worker, nearness, now_ms), lost)
        };
        let (attempt, job) = self.update(id, change).await?;
        let Some(attempt) = attempt else { return Ok((None, job.finished_ms.is_some())) };
        let inputs = match job.inputs() {
            None => Vec::new(),
            Some(_) if job.shape.ready_parts > 0 => (0..job.shape.ready_parts)
                .map(|task| TaskOutput { phase: Phase::Setup, task, attempt: 0, bytes: 0 })
                .collect(),
            Some((phase, count)) => self.outputs(id, phase, count).await?,
        };
        Ok((Some(Assignment::new(&job, attempt, inputs)), false))
    }

    /// Returns the attempts that must stop.
    pub async fn renew(&self, id: u64, heartbeats: &[Heartbeat]) -> Result<Vec<u32>> {
        let change = |job: &mut Job, now_ms| {
            let over = |it: &&Heartbeat| !job.renew(it.attempt, it.percent, &it.status, now_ms);
            (heartbeats.iter().filter(over).map(|it| it.attempt).collect(), Vec::new())
        };
        Ok(self.update(id, change).await?.0)
    }

    /// Ends an attempt, and returns whether it won. A repeated report gets the same answer.
    pub async fn finish(&self, id: u64, attempt: u32, report: &Report) -> Result<bool> {
        let change = |job: &mut Job, now_ms| {
            let ended = job.finish(attempt, report.clone(), now_ms);
            (ended.as_ref().map(|it| it.end), ended.into_iter().collect())
        };
        let end = match self.update(id, change).await?.0 {
            Some(end) => end,
            None => {
                let row = self.db.get(&JOBS, attempt_key(id, attempt)).await?;
                let unknown = || Error::Invalid(format!("job {id} has no attempt {attempt}"));
                decode::<Ended>(&row.ok_or_else(unknown)?.value)?.end
            }
        };
        Ok(end == End::Done)
    }

    pub async fn cancel(&self, id: u64) -> Result<Job> {
        match self.update(id, |job, _| (job.cancel(), Vec::new())).await? {
            (true, job) => Ok(job),
            (false, _) => Err(Error::Conflict(format!("job {id} has begun to publish its output"))),
        }
    }

    /// The outputs of all tasks of a phase. With fewer, the job would succeed with lines missing.
    async fn outputs(&self, id: u64, phase: Phase, count: u32) -> Result<Vec<TaskOutput>> {
        let outputs: Vec<TaskOutput> = self.rows(Range::prefix(outputs_prefix(id, phase))).await?;
        if outputs.iter().map(|output| output.task).eq(0..count) {
            return Ok(outputs);
        }
        // A backup that was taken while the job ran may hold its rows from different instants.
        let (found, phase) = (outputs.len(), phase.name());
        let what = format!("job {id} has {found} of {count} {phase} outputs");
        Err(Error::Conflict(format!("{what}; cancel it and submit it again")))
    }

    /// Changes a job in a transaction. `change` also returns the attempts that it has ended.
    async fn update<T>(
        &self,
        id: u64,
        change: impl Fn(&mut Job, u64) -> (T, Vec<Ended>),
    ) -> Result<(T, Job)> {
        let (now_ms, change) = (self.now_ms().await?, &change);
        let work = |txn: Transaction| async move {
            let before = read_job(&txn, id).await?;
            let mut job = before.clone();
            let (result, ended) = change(&mut job, now_ms);
            if job != before {
                write_job(&txn, &job, &ended);
            }
            Ok::<_, Error>((result, job, ended))
        };
        let (result, job, ended) = self.db.transact(work).await?;
        ended.iter().for_each(|it| self.ended[it.end as usize].add(1));
        Ok((result, job))
    }

    /// Deletes up to two old jobs, so that the history shrinks faster than it grows.
    async fn delete_old(&self, now_ms: u64) -> Result<()> {
        let end = format!("finished/{:016x}", now_ms.saturating_sub(self.history_ms.get()));
        for (key, row) in self.db.range(&JOBS, &Range::between("finished/", end).limit(2)).await? {
            let id: u64 = decode(&row)?;
            self.db.delete(&JOBS, job_key(id)).await?;
            self.db.delete_range(&JOBS, &Range::prefix(format!("of/{id:016x}/"))).await?;
            self.db.delete(&JOBS, key).await?;
        }
        Ok(())
    }

    async fn rows<T: DeserializeOwned>(&self, range: Range) -> Result<Vec<T>> {
        self.db.range(&JOBS, &range).await?.iter().map(|(_, row)| decode(row)).collect()
    }
}

async fn read_job(txn: &Transaction, id: u64) -> Result<Job> {
    decode(&txn.get(&JOBS, job_key(id)).await?.ok_or(Error::NoSuchJob(id))?)
}

fn write_job(txn: &Transaction, job: &Job, ended: &[Ended]) {
    let id = job.id;
    txn.set(&JOBS, job_key(id), encode(job));
    for ended in ended {
        let (phase, task, attempt) =
            (ended.attempt.phase, ended.attempt.task, ended.attempt.number);
        txn.set(&JOBS, attempt_key(id, attempt), encode(ended));
        if ended.end == End::Done && matches!(phase, Phase::Map | Phase::Reduce) {
            let output = TaskOutput { phase, task, attempt, bytes: ended.bytes };
            txn.set(&JOBS, format!("{}{task:08x}", outputs_prefix(id, phase)), encode(&output));
        }
    }
    if let Some(finished_ms) = job.finished_ms {
        txn.delete(&JOBS, format!("active/{id:016x}"));
        txn.set(&JOBS, format!("finished/{finished_ms:016x}/{id:016x}"), encode(&id));
    }
}

fn job_key(id: u64) -> String {
    format!("job/{:016x}", !id)
}

fn attempt_key(id: u64, attempt: u32) -> String {
    format!("of/{id:016x}/attempt/{attempt:08x}")
}

fn locations_key(id: u64) -> String {
    format!("of/{id:016x}/locations")
}

fn outputs_prefix(id: u64, phase: Phase) -> String {
    format!("of/{id:016x}/output/{}/", phase.name())
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut row = vec![FORMAT];
    serde_json::to_writer(&mut row, value).expect("the rows have only plain fields");
    row
}

fn decode<T: DeserializeOwned>(row: &[u8]) -> Result<T> {
    let value = row.strip_prefix(&[FORMAT]).and_then(|json| serde_json::from_slice(json).ok());
    value.ok_or_else(|| Error::Invalid("a job has an unknown format; upgrade this node".into()))
}
