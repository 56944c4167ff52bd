//! The sessions of the web page, which let it forget the password.
//!
//! `POST /v1/session` exchanges a password for a token, which later requests send as
//! `Authorization: Session TOKEN`. The token is signed and not stored, so a login works while the
//! cluster has no quorum. It is no cookie, because a browser would send that to all ports of the
//! host, and along with the requests of other pages. `DELETE /v1/session` ends it on all nodes.

use crate::password::{Login, admit, own_page};
use crate::redis::json_response;
use crate::session_end::Held;
use crate::{Site, arrival, session_end};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::Bytes;
use kit::handle::Later;
use kit::{Caller, Connection, Credentials, Denied, LoginKind};
use serde_json::json;
use std::fmt::Debug;
use std::sync::Arc;

/// What a valid token says.
#[derive(Clone, Debug)]
pub struct Session {
    /// Its user.
    pub user: Bytes,
    /// The incarnation of that user.
    pub incarnation: u64,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
}

/// Signs and verifies tokens.
pub trait Sessions: Debug + Send + Sync {
    /// A token for a user who has just logged in, and when it expires, in milliseconds since the
    /// Unix epoch. `None` if that user has been deleted since.
    fn begin(&self, caller: &Caller) -> Option<(String, u64)>;

    /// Returns when a node that has just started can judge this token, or has waited long enough.
    fn prepare(&self, token: &str) -> Later<()>;

    /// The session of a token, if it is valid now.
    fn resume(&self, token: &str) -> Result<Session, Denied>;

    /// Ends a session for good, and returns whether the cluster has stored that yet.
    fn end(&self, session: Session) -> Later<bool>;
}

/// Turns a request's token into the user of its connection.
pub(crate) async fn resume(site: &Site, request: &mut Request) -> Result<Option<Held>, Denied> {
    let value = request.headers().get(header::AUTHORIZATION).and_then(|it| it.to_str().ok());
    let Some(token) = value.and_then(|it| it.strip_prefix("Session ")).map(str::to_owned) else {
        return Ok(None);
    };
    let (sessions, context) =
        site.sessions.as_ref().zip(site.context.as_ref()).ok_or(Denied::Login)?;
    request.headers_mut().remove(header::AUTHORIZATION);
    let connection = request.extensions_mut().get_mut::<Connection>().ok_or(Denied::Login)?;
    // This waits until the node has read the users.
    context.users().login_required(connection).await?;
    sessions.prepare(&token).await;
    let session = sessions.resume(&token)?;
    connection.certified_user = Some(session.user.clone());
    connection.certified_incarnation = Some(session.incarnation);
    request.extensions_mut().insert(session);
    let held = Held { sessions: Arc::clone(sessions), token };
    request.extensions_mut().insert(held.clone());
    Ok(Some(held))
}

/// `POST /v1/session`. It needs the password, so that no session can prolong itself.
pub(crate) async fn begin(State(site): State<Arc<Site>>, head: Parts) -> Response {
    let login = own_page(&head.headers).and_then(|()| admit(&site, &head.headers));
    let (user, password, alias) = match login {
        Ok(Login::Password { user, password, alias, .. }) => (user, password, alias),
        Ok(_) => return Denied::Login.into_response(),
        Err(barred) => return barred.into_response(),
    };
    let (Some(sessions), Some(context), Some(connection)) =
        (&site.sessions, &site.context, head.extensions.get::<Connection>())
    else {
        return (StatusCode::NOT_FOUND, "this node has no sessions\n").into_response();
    };
    if let Some((queues, alias)) = site.login_queues.as_ref().zip(alias) {
        queues.wait(connection.address, &alias).await;
    }
    let credentials = Credentials::Password { user, password };
    let caller = context.login_as(LoginKind::Session("http"), connection, credentials).await;
    let begun = caller.and_then(|caller| {
        let (token, expires_ms) = sessions.begin(&caller).ok_or(Denied::Login)?;
        let user = String::from_utf8_lossy(&caller.user);
        Ok(json_response(&json!({"user": user, "token": token, "expires_ms": expires_ms})))
    });
    ([(header::CACHE_CONTROL, "no-store")], begun).into_response()
}

/// `DELETE /v1/session`: the logout.
pub(crate) async fn end(State(site): State<Arc<Site>>, mut head: Parts) -> Response {
    let Some((sessions, session)) = site.sessions.as_ref().zip(head.extensions.remove()) else {
        let text = "the request has no session to end: send `Authorization: Session TOKEN`\n";
        return (StatusCode::BAD_REQUEST, text).into_response();
    };
    // As a task, it outlives this request, which ends with its session.
    let stored =
        tokio::time::timeout(session_end::GRACE, tokio::spawn(sessions.end(session))).await;
    let is_stored = matches!(stored, Ok(Ok(true)));
    json_response(&json!({"stored": is_stored}))
}

/// `GET /v1/session`: the user whom a session, a certificate or a trusted proxy names, or `null`.
pub(crate) async fn show(head: Parts) -> Response {
    let user = arrival::certified(&head.headers);
    json_response(&json!({"user": user.as_deref().map(String::from_utf8_lossy)}))
}
