//! SQL over HTTP, for the web page and `underpin sql`.
//!
//! A request is a session of its own, unless it asks to keep that. A kept session stays on its node
//! until it has been idle for a while. JSON can carry only text, so a second route takes the bytes
//! that a MySQL client would send.
//!
//! A request that is killed, or whose client goes away, ends its session as `KILL` does: the running
//! statement is interrupted, and the later ones do not begin.

use crate::access::Access;
use crate::attributes::{Attributes, PROGRAM_HEADER, PROGRAM_NAME, SESSION_TAG, TAG_HEADER};
use crate::engine::Engine;
use crate::results::Collected;
use crate::session::Session;
use crate::syntax::script::Script;
use crate::{access, execution};
use axum::body::Body;
use axum::extract::{FromRequest, Query, State};
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bytes::Bytes;
use handle::locked;
use kit::resources::{Client, Interrupt, Line};
use kit::{Caller, Connection, Denied};
use serde::Deserialize;
use serde_json::{Value, json};
use sql_types::{Charset, Error, Result, SqlMode};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;

/// The largest body of `/v1/sql/bytes`, which is the default of `max_allowed_packet`.
pub const STATEMENT_BYTES_MAX: usize = 64 << 20;
const KEPT_FOR: Duration = Duration::from_secs(600);
const KEPT_MAX: usize = 256;
/// The most that the rows of one answer may take together.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// How much memory an answer takes for each byte of its rows, and for each statement.
const COPIES_OF_ROWS: usize = 4;
const RESULT_BYTES: usize = 1 << 10;

/// Who has sent a request, and over which connection.
struct Visitor {
    caller: Caller,
    connection: Connection,
    attributes: Attributes,
}

#[derive(Clone)]
struct Api {
    engine: Arc<Engine>,
    /// The kept sessions that no request is using.
    kept: Arc<Mutex<BTreeMap<String, IdleSession>>>,
}

struct IdleSession {
    session: Session,
    /// Dropping it ends the task that would end the session.
    _timer: oneshot::Sender<()>,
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

/// Where a request runs.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Place {
    database: Option<String>,
    session: Option<String>,
}

/// The HTTP request, as the task that runs its statements knows it.
struct Origin {
    line: Line,
    /// Completes when the request has ended.
    ended: oneshot::Receiver<()>,
}

/// What a request runs.
enum Statements {
    Text(String),
    /// They are in the session's `character_set_client`.
    Bytes(Bytes),
}

/// The paths below `/v1/sql`.
pub fn routes(engine: Arc<Engine>) -> Router {
    Router::new()
        .route("/v1/sql", post(run_text))
        .route("/v1/sql/bytes", post(run_bytes))
        .route("/v1/sql/slow", get(slow))
        .with_state(Api { engine, kept: Arc::default() })
}

/// Whether the values of the type with this name are bytes rather than text.
pub fn is_binary(type_name: &str) -> bool {
    ["bit", "geometry", "geomcollection"].contains(&type_name)
        || ["binary", "blob", "point", "linestring", "polygon"]
            .iter()
            .any(|it| type_name.ends_with(it))
}

/// The message of a syntax error ends with a line of its statement. This returns it with the line of
/// a script in which that statement begins on line `first`, or `None` if it names no line.
pub fn with_line_of_script(message: &str, first: u64) -> Option<String> {
    let (text, line) = message.rsplit_once(" at line ")?;
    Some(format!("{text} at line {}", (first - 1).saturating_add(line.parse().ok()?)))
}

async fn run_text(
    State(api): State<Api>,
    request: axum::extract::Request,
) -> Result<Response, Denied> {
    let (head, body) = request.into_parts();
    let visitor = api.log_in(&head).await?;
    let body = Json::from_request(axum::extract::Request::from_parts(head, body), &()).await;
    Ok(match body {
        Ok(Json(Request { sql, database, session, keep })) => {
            run(api, visitor, Place { database, session }, Statements::Text(sql), keep).await
        }
        Err(rejection) => rejection.into_response(),
    })
}

async fn run_bytes(
    State(api): State<Api>,
    Query(place): Query<Place>,
    head: Parts,
    body: Body,
) -> Result<Response, Denied> {
    let visitor = api.log_in(&head).await?;
    let Ok(bytes) = axum::body::to_bytes(body, STATEMENT_BYTES_MAX).await else {
        let message = format!("The body is cut short or has more than {STATEMENT_BYTES_MAX} bytes");
        let error = Json(error_json(&Error::new(1153, message)));
        return Ok((StatusCode::PAYLOAD_TOO_LARGE, error).into_response());
    };
    Ok(run(api, visitor, place, Statements::Bytes(bytes), true).await)
}

async fn run(api: Api, visitor: Visitor, place: Place, sql: Statements, keep: bool) -> Response {
    // A statement must not be dropped when its client goes away, so it runs as a task.
    let database = api.engine.store.database().clone();
    let (_alive, ended) = oneshot::channel();
    let origin = Origin { line: Line::current(), ended };
    // The future is large, and `spawn` would copy it several times.
    let answer = Box::pin(async move { api.answer(visitor, origin, place, sql, keep).await });
    match database.spawn(answer).await {
        Ok(answer) => Json(answer).into_response(),
        Err(error) => {
            let status = match error.code {
                1297 => StatusCode::SERVICE_UNAVAILABLE,
                1045 | 3118 => StatusCode::FORBIDDEN,
                _ => StatusCode::BAD_REQUEST,
            };
            (status, Json(error_json(&error))).into_response()
        }
    }
}

async fn slow(State(api): State<Api>, head: Parts) -> Result<Json<Value>, Denied> {
    let context = &api.engine.context;
    let Visitor { caller, connection, .. } = api.log_in(&head).await?;
    api.admit(&caller, &connection).map_err(|_| Denied::Login)?;
    let access = Access::new(Arc::clone(&api.engine.users), Some(caller.clone()), String::new());
    if !access.may_on_server(&access::PROCESS) {
        context.authorize(&caller, &access::PROCESS, access::SERVER)?;
    }
    let mut lists = json!(api.engine.incidents.gather().await);
    lists["node"] = context.node().into();
    Ok(Json(lists))
}

impl Api {
    async fn log_in(&self, head: &Parts) -> Result<Visitor, Denied> {
        let caller = self.engine.context.login_request(&head.headers, &head.extensions).await?;
        let connection = head.extensions.get::<Connection>().ok_or(Denied::Login)?;
        let mut attributes = Attributes::default();
        for (name, header) in [(PROGRAM_NAME, PROGRAM_HEADER), (SESSION_TAG, TAG_HEADER)] {
            if let Some(value) = head.headers.get(header) {
                attributes.add(name.as_bytes(), value.as_bytes());
            }
        }
        Ok(Visitor { caller, connection: connection.clone(), attributes })
    }

    /// An account's host and options hold here as they do on MySQL's ports.
    fn admit(&self, caller: &Caller, connection: &Connection) -> Result<()> {
        let directory = self.engine.users.recent(caller);
        directory.of(caller).map_or(Ok(()), |account| account.admit(connection)).inspect_err(|_| {
            self.engine.statistics.refused_logins.add(1);
            let entry = kit::AuditEntry::of(caller, "login", &[]);
            self.engine.context.audit(kit::AuditEntry { allowed: false, ..entry });
        })
    }

    async fn answer(
        &self,
        Visitor { caller, connection, attributes }: Visitor,
        origin: Origin,
        place: Place,
        sql: Statements,
        keep: bool,
    ) -> Result<Value> {
        self.admit(&caller, &connection)?;
        let client = connection.client;
        let mut session = self.session(caller, client.clone(), place.session.as_deref()).await?;
        session.move_to(client);
        session.process().set_attributes(attributes);
        origin.line.show_session(&session.memory().account);
        let process = Arc::clone(session.process());
        let kill = async {
            let _ = origin.ended.await;
            process.kill(false);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            never = kill => never,
            answer = self.run_script(session, place, sql, keep) => answer,
        }
    }

    async fn run_script(
        &self,
        mut session: Session,
        place: Place,
        sql: Statements,
        keep: bool,
    ) -> Result<Value> {
        let mut answer_charge = session.memory().account.charge();
        if let Some(database) = &place.database {
            session.use_database(database).await?;
        }
        let (mut results, mut error, mut room) = (Vec::new(), None, ANSWER_BYTES_MAX);
        let (text, is_encoded) = match &sql {
            Statements::Text(text) => (text.as_bytes(), false),
            Statements::Bytes(bytes) => (&bytes[..], true),
        };
        let mut script = Script::new(text, true);
        while error.is_none() {
            let (variables, account) = (&session.variables, &session.memory().account);
            // The statement before it may have been SET NAMES.
            let decode = |text| if is_encoded { variables.decode(text) } else { text.into() };
            let charset = if is_encoded { variables.client_charset() } else { Charset::Utf8mb4 };
            let Some(text) = script.next_within(account, (charset, variables.mode), decode) else {
                break;
            };
            // Some statements, such as SELECT SLEEP(9), succeed although they are killed.
            if session.process().is_killed() {
                error = Some(error_json(&Error::interrupted()));
                break;
            }
            let (mut result, mode) = (Collected::with_limit(room), session.variables.mode);
            let failure = execution::collect(&mut session, &text, &mut result).await.err();
            if failure.is_none() || !result.earlier.is_empty() {
                let cost = COPIES_OF_ROWS * (room - result.room()) + RESULT_BYTES;
                let json = || results_json(&session, &result, failure.is_none());
                match answer_charge.grow_async(cost).await {
                    Ok(()) => results.extend(session.memory().account.compute(cost, json)),
                    Err(why) => error = Some(error_json(&not_shown(why))),
                }
            }
            error = failure.map(|it| failure_json(&it, &script, mode)).or(error);
            room = result.room();
        }
        let (database, mode) = (session.database.clone(), session.variables.mode);
        let charset = session.variables.client_charset();
        let is_uncommitted = session.transactions.open().is_some_and(|it| it.has_writes());
        if !keep && error.is_none() && is_uncommitted {
            let message =
                "The statements ended inside a transaction, which was rolled back; add COMMIT";
            error = Some(error_json(&Error::new(1196, message)));
        }
        let name = if keep { self.keep(session).await } else { None };
        let mut answer =
            json!({"results": results, "error": error, "database": database, "session": name});
        if let Statements::Bytes(_) = sql {
            answer["uncommitted"] = is_uncommitted.into();
            answer["no_backslash_escapes"] = mode.has(SqlMode::NO_BACKSLASH_ESCAPES).into();
            answer["charset"] = charset.name().into();
            answer["ansi_quotes"] = mode.has(SqlMode::ANSI_QUOTES).into();
        }
        Ok(answer)
    }

    async fn session(&self, caller: Caller, client: Client, name: Option<&str>) -> Result<Session> {
        let Some(name) = name else {
            let (id, user) =
                (self.engine.processes.new_id(), String::from_utf8_lossy(&caller.user).into());
            return Session::open(Arc::clone(&self.engine), id, Some(caller), user, client).await;
        };
        let is_own = |kept: &IdleSession| {
            kept.session.access().caller().is_some_and(|it| it.incarnation == caller.incarnation)
        };
        let mut kept = locked(&self.kept);
        let found = kept.get(name).is_some_and(is_own);
        let session = found.then(|| kept.remove(name)).flatten().map(|kept| kept.session);
        let message = "The session has ended, and its transaction was rolled back; begin a new one";
        session.filter(|it| !it.process().is_killed()).ok_or_else(|| Error::new(4031, message))
    }

    /// Returns the name under which the next request finds the session, if there is room for it.
    async fn keep(&self, session: Session) -> Option<String> {
        let (database, process) = (self.engine.store.database(), Arc::clone(session.process()));
        let account = session.memory().account.clone();
        let (name, kept) =
            (format!("{}-{:x}", process.id, database.random()), Arc::clone(&self.kept));
        if locked(&kept).len() >= KEPT_MAX {
            session.release().await;
            return None;
        }
        let (_timer, taken) = oneshot::channel();
        locked(&kept).insert(name.clone(), IdleSession { session, _timer });
        let key = name.clone();
        database.spawn(async move {
            tokio::select! {
                _ = tokio::time::timeout(KEPT_FOR, process.killed()) => {}
                _ = account.interrupted() => {}
                _ = taken => {}
            }
            locked(&kept).remove(&key);
        });
        Some(name)
    }
}

fn not_shown(why: Interrupt) -> Error {
    Error::new(1041, format!("The statement has run, but its result is not shown: {why}"))
}

/// The result sets of a procedure, and then the statement's own result if it has succeeded.
fn results_json(session: &Session, result: &Collected, has_succeeded: bool) -> Vec<Value> {
    let warnings = session.diagnostics.warnings.iter().take(session.diagnostics.reported);
    let warnings = warnings.map(|warning| error_json(&warning.error)).collect();
    let earlier = result.earlier.iter().map(|it| result_json(it, Vec::new()));
    earlier.chain(has_succeeded.then(|| result_json(result, warnings))).collect()
}

fn result_json(result: &Collected, warnings: Vec<Value>) -> Value {
    if result.columns.is_empty() {
        let sql_query::Outcome { affected_rows, insert_id, .. } = result.outcome;
        return json!({
            "affected_rows": affected_rows, "insert_id": insert_id, "warnings": warnings,
        });
    }
    let columns = result.columns.iter().map(|it| json!({"name": it.name, "type": it.ty.name()}));
    json!({"columns": columns.collect::<Vec<_>>(), "rows": rows(result), "warnings": warnings})
}

/// Bytes that are no text are written as `0x…`. So are those that begin like that, which makes
/// every binary value unambiguous.
fn rows(result: &Collected) -> Vec<Vec<Option<String>>> {
    let mut rows = result.texts();
    for (texts, values) in rows.iter_mut().zip(&result.rows) {
        for ((text, value), column) in texts.iter_mut().zip(values).zip(&result.columns) {
            if is_binary(column.ty.name())
                && let Some(bytes) = value.display(&column.ty, &result.presentation.cx)
                && bytes.starts_with(b"0x")
            {
                *text = Some(crate::text::hex(&bytes));
            }
        }
    }
    rows
}

/// The error of a script's latest statement, with lines that count from the script's beginning.
fn failure_json(error: &Error, script: &Script, mode: SqlMode) -> Value {
    let mut json = error_json(error);
    json["line"] = script.line_of_verb(mode).into();
    if error.code == 1064
        && let Some(message) = with_line_of_script(&error.message, script.first_line())
    {
        json["message"] = message.into();
    }
    json
}

fn error_json(error: &Error) -> Value {
    json!({"code": error.code, "state": error.sqlstate(), "message": error.message})
}
