//! The routes below `/v1/jobs`.

use super::store::Store;
use super::{CANCEL, Error, READ, Result, SUBMIT, WORK};
use crate::job::{Job, Report, STDERR_BYTES_MAX, Submission, TASKS_MAX};
use crate::locality::{NODES_MAX, Nearness};
use crate::messages::{Detail, Heartbeat, LeaseAnswer, LeaseRequest};
use axum::extract::{FromRequestParts, Path, Query};
use axum::http::request::Parts;
use axum::routing::{get, post};
use axum::{Json, Router};
use kit::{Action, AuditKind, Caller, Context, Denied};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

const WAIT_MS_MAX: u64 = 30_000;
/// How often a waiting worker looks for expired leases and slow attempts.
const RECHECK: Duration = Duration::from_secs(1);

pub fn routes(context: Context, store: Store) -> Router {
    Router::new()
        .route("/v1/jobs", get(list).post(submit))
        .route("/v1/jobs/leases", post(lease))
        .route("/v1/jobs/{id}", get(show))
        .route("/v1/jobs/{id}/cancel", post(cancel))
        .route("/v1/jobs/{id}/heartbeats", post(renew))
        .route("/v1/jobs/{id}/attempts/{attempt}", post(finish))
        .with_state((context, store))
}

/// A request of a client that has logged in.
struct Session {
    context: Context,
    store: Store,
    caller: Caller,
}

impl FromRequestParts<(Context, Store)> for Session {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, state: &(Context, Store)) -> Result<Session> {
        let (context, store) = state.clone();
        let caller = context.login_request(&parts.headers, &parts.extensions).await?;
        Ok(Session { context, store, caller })
    }
}

impl Session {
    fn user(&self) -> String {
        String::from_utf8_lossy(&self.caller.user).into_owned()
    }

    /// Who may submit a job may do everything with it afterwards.
    fn owns(&self, job: &Job) -> bool {
        job.owner == self.user() && self.may(&SUBMIT, &job.submission)
    }

    fn may(&self, action: &Action, job: &Submission) -> bool {
        self.context.may(&self.caller, action, &resource(job))
    }

    /// The job, if the caller owns it or may take the action on it.
    async fn job(&self, id: u64, action: &Action) -> Result<Job> {
        let job = self.store.job(id).await?;
        if self.owns(&job) {
            return Ok(job);
        }
        match self.context.authorize(&self.caller, action, &resource(&job.submission)) {
            Ok(()) => Ok(job),
            // The permission would tell where the job writes.
            Err(Denied::Permission { user, .. }) if !self.may(&READ, &job.submission) => {
                let permission = format!("jobs:{}:*", action.name);
                Err(Denied::Permission { user, permission }.into())
            }
            Err(denied) => Err(denied.into()),
        }
    }

    /// The nearness of a job's map tasks to this node, through which the caller also reads.
    async fn nearness(&self, id: u64) -> Result<Vec<Nearness>> {
        let locations = self.store.locations(id).await?;
        Ok(locations.nearness(self.context.node(), &self.context.nodes().await))
    }
}

fn resource(job: &Submission) -> String {
    format!("{}/{}", job.output.bucket, job.output.key)
}

fn require(holds: bool, expected: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::Invalid(format!("expected {expected}"))) }
}

fn require_worker(name: &str) -> Result<()> {
    require((1..=200).contains(&name.len()), "a worker's name of 1 to 200 bytes")
}

async fn submit(session: Session, Json(job): Json<Submission>) -> Result<Json<Job>> {
    session.context.authorize_as(AuditKind::Routine, &session.caller, &SUBMIT, &resource(&job))?;
    let plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    require(job.name.len() <= 1024, "a name of at most 1,024 bytes")?;
    require((8..=32).contains(&job.token.len()) && plain(&job.token), "8 to 32 letters as token")?;
    require((1..=100).contains(&job.attempts_max), "1 to 100 attempts")?;
    require(!job.output.bucket.is_empty() && !job.output.bucket.contains('/'), "a bucket's name")?;
    require(job.output.is_folder(), "an output that ends in a slash")?;
    require(resource(&job).len() <= 900, "an output of at most 900 bytes")?;
    require_worker(&job.worker)?;
    Ok(Json(session.store.submit(&session.user(), &job).await?))
}

#[derive(Deserialize)]
struct ListQuery {
    before: Option<u64>,
    limit: Option<usize>,
}

async fn list(session: Session, Query(query): Query<ListQuery>) -> Result<Json<Value>> {
    let limit = query.limit.unwrap_or(100);
    require((1..=1_000).contains(&limit), "a limit from 1 to 1,000")?;
    let page = session.store.list(query.before.unwrap_or(u64::MAX), limit).await?;
    let next_before = page.last().filter(|_| page.len() == limit).map(|job| job.id);
    let now_ms = session.store.now_ms().await?;
    let visible =
        page.into_iter().filter(|it| session.owns(it) || session.may(&READ, &it.submission));
    let detail = |job: Job| Detail { state: job.state().into(), job, ended: Vec::new(), now_ms };
    Ok(Json(json!({"jobs": visible.map(detail).collect::<Vec<_>>(), "next_before": next_before})))
}

#[derive(Deserialize)]
struct ShowQuery {
    #[serde(default)]
    attempts: bool,
}

async fn show(
    session: Session,
    Path(id): Path<u64>,
    query: Query<ShowQuery>,
) -> Result<Json<Detail>> {
    let job = session.job(id, &READ).await?;
    let mut ended = if query.attempts { session.store.ended(id).await? } else { Vec::new() };
    ended.retain(|it| job.running.iter().all(|running| running.number != it.attempt.number));
    let (state, now_ms) = (job.state().into(), session.store.now_ms().await?);
    Ok(Json(Detail { job, state, ended, now_ms }))
}

async fn cancel(session: Session, Path(id): Path<u64>) -> Result<Json<Job>> {
    session.job(id, &CANCEL).await?;
    Ok(Json(session.store.cancel(id).await?))
}

async fn lease(session: Session, Json(request): Json<LeaseRequest>) -> Result<Json<LeaseAnswer>> {
    require_worker(&request.worker)?;
    let db = session.context.database();
    let deadline = db.now() + Duration::from_millis(request.wait_ms.min(WAIT_MS_MAX));
    let mut watch = None;
    loop {
        let jobs: Vec<u64> = match request.job {
            Some(id) => vec![session.job(id, &WORK).await?.id],
            None => {
                let active = session.store.active().await?.into_iter();
                active.filter(|(_, job)| session.may(&WORK, job)).map(|(id, _)| id).collect()
            }
        };
        for id in &jobs {
            let nearness = session.nearness(*id).await?;
            let (assignment, finished) =
                session.store.lease(*id, &request.worker, &nearness).await?;
            let finished = finished && request.job.is_some();
            if assignment.is_some() || finished {
                return Ok(Json(LeaseAnswer { assignment, finished }));
            }
        }
        let left = deadline.saturating_sub(db.now());
        let pause = if jobs.is_empty() { left } else { left.min(RECHECK) };
        match &mut watch {
            _ if left.is_zero() => return Ok(Json(LeaseAnswer::default())),
            None => watch = Some(session.store.watch(request.job).await?),
            Some(watch) => drop(db.within(pause, watch.next()).await.transpose()?),
        }
    }
}

async fn renew(
    session: Session,
    Path(id): Path<u64>,
    Json(heartbeats): Json<Vec<Heartbeat>>,
) -> Result<Json<Vec<u32>>> {
    session.job(id, &WORK).await?;
    Ok(Json(session.store.renew(id, &heartbeats).await?))
}

async fn finish(
    session: Session,
    Path((id, attempt)): Path<(u64, u32)>,
    Json(mut report): Json<Report>,
) -> Result<Json<bool>> {
    session.job(id, &WORK).await?;
    if let Some(shape) = &report.shape {
        let most = shape.maps.max(shape.reducers).max(shape.ready_parts);
        require(most <= TASKS_MAX, &format!("at most {TASKS_MAX} tasks in a phase"))?;
        require(shape.plan_digest.len() <= 64, "a digest of at most 64 characters")?;
        let tasks = &report.locations.0;
        let fits =
            tasks.len() <= shape.maps as usize && tasks.iter().all(|it| it.len() <= NODES_MAX);
        require(fits, &format!("at most {NODES_MAX} locations for each map task"))?;
        if !tasks.is_empty() {
            session.store.set_locations(id, &report.locations).await?;
        }
    }
    // A replacement character takes three bytes.
    for text in report.error.iter_mut().chain([&mut report.stderr]) {
        text.truncate(text.floor_char_boundary(3 * STDERR_BYTES_MAX));
    }
    Ok(Json(session.store.finish(id, attempt, &report).await?))
}
