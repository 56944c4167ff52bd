//! The JSON between workers and nodes, below `/v1/jobs`.

use crate::job::{Attempt, Ended, Job, Phase};
use files_client::Url;
use serde::{Deserialize, Serialize};

/// A worker asks for a task.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeaseRequest {
    pub worker: String,
    /// Only tasks of this job.
    pub job: Option<u64>,
    /// How long the node may wait for one.
    pub wait_ms: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LeaseAnswer {
    pub assignment: Option<Assignment>,
    /// Whether the job that the worker named has finished.
    pub finished: bool,
}

/// An attempt, with all that its worker must know.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    pub job: u64,
    pub output: Url,
    pub token: String,
    pub plan_digest: String,
    pub attempt: Attempt,
    /// For a reduce task the map outputs, and for the publication the parts, by task.
    pub inputs: Vec<TaskOutput>,
}

/// The object that the winner of a task wrote.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TaskOutput {
    pub phase: Phase,
    pub task: u32,
    pub attempt: u32,
    pub bytes: u64,
}

/// A worker renews the leases of its attempts in one job. The answer lists those that must stop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Heartbeat {
    pub attempt: u32,
    pub percent: u8,
    pub status: String,
}

/// A job with its attempts that have ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Detail {
    #[serde(flatten)]
    pub job: Job,
    pub state: String,
    pub ended: Vec<Ended>,
    pub now_ms: u64,
}

impl Assignment {
    pub fn new(job: &Job, attempt: Attempt, inputs: Vec<TaskOutput>) -> Assignment {
        let (output, token) = (job.submission.output.clone(), job.submission.token.clone());
        let plan_digest = job.shape.plan_digest.clone();
        Assignment { job: job.id, output, token, plan_digest, attempt, inputs }
    }

    /// An object in the job's temporary folder.
    pub fn temporary(&self, name: &str) -> Url {
        self.output.join(&format!("_temporary/{}/{name}", self.token))
    }

    /// Where an attempt writes.
    pub fn location(&self, phase: Phase, task: u32, attempt: u32) -> Url {
        self.temporary(&format!("{}-{task:05}-{attempt}", phase.name()))
    }

    /// Where this attempt writes.
    pub fn own_location(&self) -> Url {
        self.location(self.attempt.phase, self.attempt.task, self.attempt.number)
    }
}
