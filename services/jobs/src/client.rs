//! The API below `/v1/jobs`, as commands and workers call it.

use crate::job::{Job, Report, Submission};
use crate::messages::{Detail, Heartbeat, LeaseAnswer, LeaseRequest};
use kit::cli::Session;
use kit::cli::report::{Exit, Failed};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// For how long a request is repeated while the cluster is unavailable.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// A connection to the cluster's jobs and files.
#[derive(Clone)]
pub struct Client {
    pub session: Arc<dyn Session>,
    pub files: files_client::Client,
}

impl Client {
    pub fn new(session: Arc<dyn Session>) -> Client {
        Client { files: files_client::Client::new(Arc::clone(&session)), session }
    }

    pub fn submit(&self, submission: &Submission) -> Result<Job, Failed> {
        persist(|| self.call("", Some(json!(submission)), Duration::ZERO))
    }

    pub fn show(&self, id: u64, attempts: bool) -> Result<Detail, Failed> {
        self.call(&format!("/{id}?attempts={attempts}"), None, Duration::ZERO)
    }

    /// The newest jobs that the user may see.
    pub fn list(&self, limit: usize) -> Result<Vec<Detail>, Failed> {
        #[derive(serde::Deserialize)]
        struct Page {
            jobs: Vec<Detail>,
            next_before: Option<u64>,
        }
        let (mut jobs, mut next) = (Vec::new(), Some(u64::MAX));
        while let Some(before) = next.filter(|_| jobs.len() < limit) {
            let page: Page = self.call(&format!("?before={before}"), None, Duration::ZERO)?;
            jobs.extend(page.jobs);
            next = page.next_before;
        }
        jobs.truncate(limit);
        Ok(jobs)
    }

    pub fn cancel(&self, id: u64) -> Result<Job, Failed> {
        self.call(&format!("/{id}/cancel"), Some(json!({})), Duration::ZERO)
    }

    pub fn lease(&self, request: &LeaseRequest) -> Result<LeaseAnswer, Failed> {
        self.call("/leases", Some(json!(request)), Duration::from_millis(request.wait_ms))
    }

    /// Returns the attempts that must stop.
    pub fn renew(&self, id: u64, heartbeats: &[Heartbeat]) -> Result<Vec<u32>, Failed> {
        self.call(&format!("/{id}/heartbeats"), Some(json!(heartbeats)), Duration::ZERO)
    }

    /// Returns whether the attempt won its task.
    pub fn finish(&self, id: u64, attempt: u32, report: &Report) -> Result<bool, Failed> {
        let path = format!("/{id}/attempts/{attempt}");
        persist(|| self.call(&path, Some(json!(report)), Duration::ZERO))
    }

    fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<Value>,
        wait: Duration,
    ) -> Result<T, Failed> {
        let method = if body.is_some() { "POST" } else { "GET" };
        let answer = self.session.json(method, &format!("/v1/jobs{path}"), body.as_ref(), wait)?;
        serde_json::from_value(answer.json()?).map_err(|error| {
            Failed::new(Exit::No, format!("cannot read the node's answer: {error}"))
                .help("use the same version of underpin as the cluster")
        })
    }
}

/// Whether a request may succeed if it is sent again.
pub fn is_passing(failed: &Failed) -> bool {
    matches!(failed.exit, Exit::Unavailable | Exit::Unknown)
}

/// Repeats a request for up to a minute while the cluster is unavailable.
pub fn persist<T>(request: impl Fn() -> Result<T, Failed>) -> Result<T, Failed> {
    let began = Instant::now();
    loop {
        match request() {
            Err(failed) if is_passing(&failed) && began.elapsed() < RETRY_MAX => {
                std::thread::sleep(Duration::from_millis(200));
            }
            result => return result,
        }
    }
}
