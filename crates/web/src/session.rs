//! The sessions of the web page, which let it forget the password.
//!
//! `POST /v1/session` exchanges a password for a token, which later requests send as
//! `Authorization: Session TOKEN`. The token is signed and nothing is stored, so every node accepts
//! it, also while the cluster has no quorum. It is no cookie, because a browser would send that to
//! all ports of the host, and along with the requests of other pages.

use crate::password::{Login, admit, own_page};
use crate::redis::json_response;
use crate::{Site, arrival};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::Bytes;
use kit::{Caller, Connection, Credentials, Denied, LoginKind};
use serde_json::json;
use std::fmt::Debug;
use std::sync::Arc;

/// Signs and verifies tokens.
pub trait Sessions: Debug + Send + Sync {
    /// A token for a user who has just logged in, and when it expires, in milliseconds since the
    /// Unix epoch. `None` if that user has been deleted since.
    fn begin(&self, caller: &Caller) -> Option<(String, u64)>;

    /// The user of a valid token, with its incarnation.
    fn resume(&self, token: &str) -> Result<(Bytes, u64), Denied>;
}

/// Turns a request's token into the user of its connection.
pub(crate) async fn resume(site: &Site, request: &mut Request) -> Result<(), Denied> {
    let value = request.headers().get(header::AUTHORIZATION).and_then(|it| it.to_str().ok());
    let Some(token) = value.and_then(|it| it.strip_prefix("Session ")).map(str::to_owned) else {
        return Ok(());
    };
    let (sessions, context) =
        site.sessions.as_ref().zip(site.context.as_ref()).ok_or(Denied::Login)?;
    request.headers_mut().remove(header::AUTHORIZATION);
    let connection = request.extensions_mut().get_mut::<Connection>().ok_or(Denied::Login)?;
    // This waits until the node has read the users.
    context.users().login_required(connection).await?;
    let (user, incarnation) = sessions.resume(&token)?;
    (connection.certified_user, connection.certified_incarnation) = (Some(user), Some(incarnation));
    Ok(())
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

/// `GET /v1/session`: the user whom a session, a certificate or a trusted proxy names, or `null`.
pub(crate) async fn show(head: Parts) -> Response {
    let user = arrival::certified(&head.headers);
    json_response(&json!({"user": user.as_deref().map(String::from_utf8_lossy)}))
}
