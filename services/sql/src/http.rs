//! SQL over HTTP, for the web page and `underpin sql`.
//!
//! A request is a session of its own, unless it asks to keep that. A kept session stays on its node
//! until it has been idle for a while.

use crate::engine::Engine;
use crate::session::{Collected, Script, Session};
use crate::{access, locked};
use axum::extract::State;
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use kit::{Caller, Denied};
use serde::Deserialize;
use serde_json::{Value, json};
use sql_types::{Error, Result};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const KEPT_FOR: Duration = Duration::from_secs(600);
const KEPT_MAX: usize = 256;
/// The most that the rows of one answer may take together.
const ANSWER_BYTES_MAX: usize = 32 << 20;

#[derive(Clone)]
struct Api {
    engine: Arc<Engine>,
    /// The kept sessions that no request is using.
    kept: Arc<Mutex<BTreeMap<String, Session>>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    sql: String,
    database: Option<String>,
    /// What an earlier answer called its session.
    session: Option<String>,
    #[serde(default)]
    keep: bool,
}

pub fn routes(engine: Arc<Engine>) -> Router {
    let routes = Router::new().route("/v1/sql", post(run)).route("/v1/sql/slow", get(slow));
    routes.with_state(Api { engine, kept: Arc::default() })
}

async fn run(State(api): State<Api>, head: Parts, Json(request): Json<Request>) -> Response {
    let caller = match api.engine.context.login_request(&head.headers, &head.extensions).await {
        Ok(caller) => caller,
        Err(denied) => return denied.into_response(),
    };
    // A statement must not be dropped when its client goes away, so it runs as a task.
    let database = api.engine.store.database().clone();
    match database.spawn(async move { api.answer(caller, request).await }).await {
        Ok(answer) => Json(answer).into_response(),
        Err(error) => {
            let unavailable = error.code == 1297;
            let status =
                if unavailable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::BAD_REQUEST };
            (status, Json(error_json(&error))).into_response()
        }
    }
}

async fn slow(State(api): State<Api>, head: Parts) -> Result<Json<Value>, Denied> {
    let context = &api.engine.context;
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    context.authorize(&caller, &access::PROCESS, access::SERVER)?;
    Ok(Json(json!({"node": context.node(), "statements": api.engine.statistics.slow()})))
}

impl Api {
    async fn answer(&self, caller: Caller, request: Request) -> Result<Value> {
        let mut session = self.session(caller, request.session.as_deref()).await?;
        if let Some(database) = &request.database {
            session.use_database(database).await?;
        }
        let (mut results, mut error, mut room) = (Vec::new(), None, ANSWER_BYTES_MAX);
        let mut script = Script::new(request.sql.as_bytes(), true);
        while let Some(text) = script.next(session.variables.mode).filter(|_| error.is_none()) {
            let mut result = Collected::with_limit(room);
            match session.collect(text, &mut result).await {
                Ok(()) => results.push(result_json(&session, &result)),
                Err(failure) => error = Some(error_json(&failure)),
            }
            room = result.room();
        }
        let database = session.database.clone();
        if !request.keep
            && error.is_none()
            && session.transactions.open().is_some_and(|it| it.has_writes())
        {
            let message =
                "The statements ended inside a transaction, which was rolled back; add COMMIT";
            error = Some(error_json(&Error::new(1196, message)));
        }
        let name = if request.keep { self.keep(session).await } else { None };
        Ok(json!({"results": results, "error": error, "database": database, "session": name}))
    }

    async fn session(&self, caller: Caller, name: Option<&str>) -> Result<Session> {
        let Some(name) = name else {
            let (id, user) =
                (self.engine.processes.new_id(), String::from_utf8_lossy(&caller.user).into());
            return Session::open(Arc::clone(&self.engine), id, Some(caller), user).await;
        };
        let is_own =
            |session: &Session| session.access.caller().is_some_and(|it| it.user == caller.user);
        let mut kept = locked(&self.kept);
        let found = kept.get(name).is_some_and(is_own);
        let session = found.then(|| kept.remove(name)).flatten();
        let message = "The session has ended, and its transaction was rolled back; begin a new one";
        session.filter(|it| !it.process.is_killed()).ok_or_else(|| Error::new(4031, message))
    }

    /// Returns the name under which the next request finds the session, if there is room for it.
    async fn keep(&self, session: Session) -> Option<String> {
        let (database, process) = (self.engine.store.database(), Arc::clone(&session.process));
        let (name, kept) =
            (format!("{}-{:x}", process.id, database.random()), Arc::clone(&self.kept));
        if locked(&kept).len() >= KEPT_MAX {
            session.release().await;
            return None;
        }
        locked(&kept).insert(name.clone(), session);
        let key = name.clone();
        database.spawn(async move {
            let _ = tokio::time::timeout(KEPT_FOR, process.killed()).await;
            locked(&kept).remove(&key);
        });
        Some(name)
    }
}

fn result_json(session: &Session, result: &Collected) -> Value {
    let warnings = session.diagnostics.warnings.iter().take(session.diagnostics.reported);
    let warnings: Vec<_> = warnings.map(|warning| error_json(&warning.error)).collect();
    if result.columns.is_empty() {
        let sql_query::Outcome { affected_rows, insert_id, .. } = result.outcome;
        return json!({
            "affected_rows": affected_rows, "insert_id": insert_id, "warnings": warnings,
        });
    }
    let columns = result.columns.iter().map(|it| json!({"name": it.name, "type": it.ty.name()}));
    json!({"columns": columns.collect::<Vec<_>>(), "rows": result.texts(), "warnings": warnings})
}

fn error_json(error: &Error) -> Value {
    json!({"code": error.code, "state": error.sqlstate(), "message": error.message})
}
