//! Keeps a node's knowledge of whether its cluster is [closed](kit::standby), and changes that.
//!
//! The state is one key. The node that changes it has all others read it, and every node also reads it
//! from time to time. A file keeps it over a restart, so that a closed node is never open for a moment.
//!
//! `PUT /v1/standby` takes `{"from": "standby", "to": "promoting"}`, and names the nodes that have not
//! confirmed. With a `margin`, the services then raise their counters: all of them, or those that
//! `services` names. A restore asks for that from `open` to `open`.

use crate::settings::FirstReading;
use axum::extract::State as Shared;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use base::Bytes;
use futures_util::future::join_all;
use kit::cli::units::duration;
use kit::handle::db::{Error, Transaction};
use kit::handle::{Later, locked};
use kit::metrics::GaugeSet;
use kit::standby::{BUCKET, Gate, PATH, PROGRESS, State};
use kit::{AuditEntry, Caller, Context, Host};
use resources::tasks::supervise;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use web::{Problem, Severity, problem};

const KEY: &str = "state";
/// The key that a follower keeps alive while it runs. It expires a few seconds after the last renewal.
const FOLLOWER_LEASE: &str = "lease/restore";
const FILE: &str = "closed";
const PERIOD: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// How long a node may take to confirm. A starting node's services wait as long for the state.
const READ_MAX: Duration = Duration::from_secs(10);
/// A standby that is further behind needs an operator.
const LAG_MS_MAX: u64 = 300_000;

/// What the parts of a node obey.
#[derive(Clone, Debug)]
pub struct Switches {
    pub gate: Gate,
    /// The gateways' copy of whether the gate is closed.
    pub gateways: Arc<AtomicBool>,
    /// Set once the state and the settings have been read, or have proved unreadable.
    pub is_known: Arc<watch::Sender<bool>>,
}

struct Keeper {
    host: Arc<dyn Host>,
    context: Context,
    switches: Switches,
    file: PathBuf,
    /// Held from a read until its state holds, so that an older one cannot follow.
    reading: tokio::sync::Mutex<()>,
    lag: GaugeSet,
    closed: GaugeSet,
    problems: Arc<Problems>,
}

#[derive(Debug, Default)]
struct Problems(Mutex<Vec<Problem>>);

/// The state that a node had when it last ran, given its services' directory.
pub fn last_state(directory: &Path) -> State {
    match fs::read_to_string(directory.join(FILE)) {
        Ok(name) => State::parse(&name).unwrap_or(State::Fenced),
        Err(_) => State::Open,
    }
}

/// Returns the routes, and what tells the status of a closed cluster.
pub fn start(
    host: Arc<dyn Host>,
    switches: Switches,
    settings: FirstReading,
    tasks: &mut JoinSet<()>,
) -> (Router, Arc<dyn web::Check>) {
    let (context, metrics) = (Context::of_node(Arc::clone(&host), "standby"), host.metrics());
    let keeper = Arc::new(Keeper {
        lag: metrics.gauge_set(
            "underpin_standby_lag_seconds",
            "The age of the point that a standby has. It is missing before the first one.",
        ),
        closed: metrics.gauge_set(
            "underpin_cluster_closed",
            "1 for the state of a cluster that serves no clients, such as `standby` or `fenced`.",
        ),
        file: host.directory().join(FILE),
        host,
        context,
        switches,
        reading: tokio::sync::Mutex::default(),
        problems: Arc::default(),
    });
    let weak = Arc::downgrade(&keeper);
    keeper.context.peers().serve(move |_, _| {
        let keeper = weak.upgrade();
        async move {
            let Some(keeper) = keeper else { return Bytes::new() };
            keeper.read().await.map_or(Bytes::new(), |state| state.name().into())
        }
    });
    let own = Arc::clone(&keeper);
    tasks.spawn(supervise("standby", move || Arc::clone(&own).watch(settings.clone())));
    let problems = Arc::clone(&keeper.problems);
    (Router::new().route(PATH, get(show).put(change)).with_state(keeper), problems)
}

impl Keeper {
    async fn watch(self: Arc<Self>, settings: FirstReading) {
        let (started, is_known) = (Instant::now(), &self.switches.is_known);
        loop {
            let is_read = matches!(timeout(READ_MAX, self.read()).await, Ok(Ok(_)));
            if is_read || started.elapsed() >= READ_MAX {
                settings.until_done().await;
                is_known.send_replace(true);
            }
            sleep(if *is_known.borrow() { PERIOD } else { RETRY_AFTER }).await;
        }
    }

    /// Reads the state, and returns once no client of this node is served against it.
    async fn read(&self) -> Result<State, Error> {
        let (_alone, db) = (self.reading.lock().await, self.context.database());
        let rows = db.get_many(&BUCKET, [KEY, PROGRESS, FOLLOWER_LEASE]).await?;
        let state = decode(rows[0].as_ref().map(|row| &row.value));
        if state != self.switches.gate.state() {
            self.obey(state).await;
        }
        let progress = rows[1].as_ref().and_then(|row| serde_json::from_slice(&row.value).ok());
        self.report(state, &progress.unwrap_or_default(), rows[2].is_some());
        Ok(state)
    }

    async fn obey(&self, state: State) {
        tracing::info!(state = state.name(), "the cluster's state has changed");
        let is_closed = state != State::Open;
        let was_closed = self.switches.gateways.swap(is_closed, SeqCst);
        self.switches.gate.set(state);
        if let Err(error) = self.remember(state) {
            tracing::warn!(%error, file = %self.file.display(), "the cluster's state was not saved");
        }
        // A write that is still under way must not be acknowledged after the primary's last point.
        if state == State::Fenced && !was_closed {
            for request in self.context.gateway_requests().await.unwrap_or_default() {
                self.context.disconnect(request.id).await;
            }
        }
    }

    fn remember(&self, state: State) -> io::Result<()> {
        let directory = self.host.directory();
        fs::create_dir_all(directory)?;
        match state {
            State::Open => fs::remove_file(&self.file)?,
            _ => fs::write(&self.file, state.name())?,
        }
        fs::File::open(directory)?.sync_all()
    }

    fn report(&self, state: State, progress: &Value, has_follower: bool) {
        let location = progress["location"].as_str().unwrap_or("an archive");
        let now_ms = super::wall_clock().as_millis() as u64;
        let lag_ms = progress["point"]["began_ms"].as_u64().map(|ms| now_ms.saturating_sub(ms));
        let lag_ms = lag_ms.filter(|_| state == State::Standby);
        let lag = lag_ms.map(|ms| ([location.to_owned()], ms / 1_000));
        self.lag.replace(["location"], lag.as_slice());
        let closed = (state != State::Open).then(|| ([state.name().to_owned()], 1));
        self.closed.replace(["state"], closed.as_slice());
        let mut found = Vec::from_iter(match state {
            State::Open => None,
            State::Standby => Some(describe_standby(location, lag_ms)),
            State::Promoting | State::Opening => Some(
                problem(
                    true,
                    "this standby is being promoted, and serves no clients yet",
                    "if the command has stopped, repeat it: underpin standby promote",
                )
                .with_headline("Serves no clients yet"),
            ),
            State::Fenced => Some(
                problem(
                    true,
                    "this cluster is fenced for a standby to take its place, and serves no clients",
                    "send them to the new primary. If there is none: underpin standby unfence",
                )
                .with_headline("Serves no clients"),
            ),
        });
        if state == State::Standby {
            found.extend(describe_follower(progress, has_follower));
        }
        let stale = progress["stale"].as_array().filter(|_| state == State::Standby);
        found.extend(stale.into_iter().flatten().filter_map(Value::as_str).map(|key| {
            let what = format!("the archive has left out {key}, so it is stale in this standby");
            problem(false, what, "on the primary, acknowledge the stream's pending entries")
        }));
        *locked(&self.problems.0) = found;
    }

    async fn administrator(&self, head: &Parts) -> Result<Caller, Response> {
        let caller = self.context.login_request(&head.headers, &head.extensions).await;
        let caller = caller.map_err(IntoResponse::into_response)?;
        let allowed = self.context.authorize_administrator(&caller, "change").await;
        allowed.map(|()| caller).map_err(IntoResponse::into_response)
    }

    /// Returns the state that the cluster has afterwards.
    async fn store(&self, from: State, to: State) -> Result<State, Error> {
        let change = |txn: Transaction| async move {
            let state = decode(txn.get(&BUCKET, KEY).await?.as_ref());
            if state != from {
                return Ok(state);
            }
            txn.set(&BUCKET, KEY, to.name());
            Ok(to)
        };
        self.context.database().essential().transact(change).await
    }

    /// Runs the hooks of the services that a request names, if it has a margin.
    async fn raise_counters(&self, asked: &Value) -> Result<(), String> {
        let Some(margin) = asked["margin"].as_u64() else { return Ok(()) };
        let named = asked["services"].as_array();
        let is_named = |service: &str| named.is_none_or(|all| all.iter().any(|it| it == service));
        self.host.hooks().reopen(margin, is_named).await
    }

    /// Has every node read the state, and returns those that have not confirmed this one.
    async fn announce(&self, state: State) -> Vec<u64> {
        let peers = self.context.peers();
        let nodes = Vec::from_iter(peers.nodes().await.iter().map(|node| node.id));
        let answers = join_all(nodes.iter().map(|node| peers.call(*node, Vec::new(), READ_MAX)));
        let answers = nodes.into_iter().zip(answers.await);
        let silent = answers.filter(|(_, it)| !it.as_ref().is_ok_and(|it| it == state.name()));
        silent.map(|(node, _)| node).collect()
    }
}

fn describe_standby(location: &str, lag_ms: Option<u64>) -> Problem {
    let what = match lag_ms {
        Some(ms) => format!("this cluster is a standby of {location}, {} behind", duration(ms)),
        None => format!("this cluster is a standby of {location}, and has no whole point yet"),
    };
    match lag_ms {
        None => problem(false, what, "keep `underpin standby follow` running")
            .with_headline("No whole point yet"),
        Some(LAG_MS_MAX..) => {
            let help = "check the archiver, and `underpin standby follow`";
            Problem::new(Severity::Urgent, what, help).with_headline("Far behind")
        }
        Some(_) => {
            let help = "it serves clients after: underpin standby promote";
            Problem::new(Severity::Notice, what, help).with_headline("Following")
        }
    }
}

/// A first follower closes the cluster before it takes its lease, and stores its progress after that.
fn describe_follower(progress: &Value, is_running: bool) -> Option<Problem> {
    let failure = progress["failure"].as_str();
    if !is_running && !progress.is_null() {
        let last = failure.map(|why| format!(" (its last attempt failed: {why})"));
        let what =
            format!("no follower runs{}, so this standby falls behind", last.unwrap_or_default());
        let help = "start it again: underpin standby follow. After a switchover, or if the primary \
                    is lost: underpin standby promote";
        return Some(Problem::new(Severity::Urgent, what, help).with_headline("No follower runs"));
    }
    let what = format!("the standby's follower fails: {}", failure?);
    let help = "remove the cause, and it goes on by itself";
    Some(problem(false, what, help).with_headline("The follower fails"))
}

/// A state of a later release does not open the cluster.
fn decode(row: Option<&Bytes>) -> State {
    let parse = |row: &Bytes| str::from_utf8(row).ok().and_then(State::parse);
    row.map_or(State::Open, |row| parse(row).unwrap_or(State::Fenced))
}

fn unavailable(why: impl std::fmt::Display) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response()
}

async fn show(Shared(keeper): Shared<Arc<Keeper>>, head: Parts) -> Result<Json<Value>, Response> {
    keeper.administrator(&head).await?;
    let state = keeper.read().await.map_err(unavailable)?;
    Ok(Json(json!({"state": state.name(), "services": keeper.host.hooks().reopening_services()})))
}

async fn change(
    Shared(keeper): Shared<Arc<Keeper>>,
    head: Parts,
    Json(asked): Json<Value>,
) -> Result<Json<Value>, Response> {
    let caller = keeper.administrator(&head).await?;
    // A restore changes no state, so it waits for no other node.
    if asked["from"] == "open"
        && asked["to"] == "open"
        && keeper.read().await.map_err(unavailable)? == State::Open
    {
        keeper.context.audit(AuditEntry::of(&caller, "change", &["open", "open"]));
        keeper.raise_counters(&asked).await.map_err(unavailable)?;
        return Ok(Json(json!({"state": "open", "unconfirmed": []})));
    }
    let conflict = |why: String| (StatusCode::CONFLICT, why + "\n").into_response();
    let state = |name: &str| asked[name].as_str().and_then(State::parse);
    let Some((from, to)) = state("from").zip(state("to")) else {
        let why =
            "expected `from` and `to`, each one of open, standby, promoting, opening and fenced";
        return Err((StatusCode::BAD_REQUEST, format!("{why}\n")).into_response());
    };
    keeper.context.audit(AuditEntry::of(&caller, "change", &[from.name(), to.name()]));
    let state = keeper.store(from, to).await.map_err(unavailable)?;
    if state != to {
        return Err(conflict(format!("the cluster is {}, expected {}", state.name(), from.name())));
    }
    keeper.read().await.map_err(unavailable)?;
    let unconfirmed = keeper.announce(to).await;
    if to == State::Opening {
        keeper.raise_counters(&asked).await.map_err(unavailable)?;
    }
    Ok(Json(json!({"state": to.name(), "unconfirmed": unconfirmed})))
}

impl web::Check for Problems {
    fn problems(&self) -> Later<Vec<Problem>> {
        Box::pin(std::future::ready(locked(&self.0).clone()))
    }
}
