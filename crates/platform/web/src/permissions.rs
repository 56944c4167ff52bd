//! `POST /v1/permissions`: what the user who asks may do, so that the web page offers nothing else.
//!
//! ```text
//! curl localhost:7480/v1/permissions -u ann -H 'Content-Type: application/json' \
//!     -d '[["GET", "app:1"], ["GET", "other"], ["ACL", "USERS"]]'
//! {"administrator":false,"commands":["allowed","other keys","refused"],"rules":["~app:*"],…}
//! ```
//!
//! No command runs, and no refusal is logged.

use crate::Site;
use crate::redis::{commands, json_response, read};
use axum::body::Body;
use axum::extract::State;
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use base::Bytes;
use serde_json::json;
use state::users::{Denied, User};
use std::fmt::Debug;
use std::sync::Arc;

/// The users' rules, and what they say about commands.
pub trait Permissions: Debug + Send + Sync {
    /// Whether the node has read the users since it started. Until then, nobody can log in.
    fn are_known(&self) -> bool;

    /// The user who has this name now.
    fn user(&self, name: &[u8]) -> Option<User>;

    /// Whether the user may run a command in a database or bucket. `None` if there is no such command.
    fn judge(&self, user: &User, command: &[Bytes], bucket: &str) -> Option<Result<(), Denied>>;
}

pub(crate) async fn show(
    State(site): State<Arc<Site>>,
    head: Parts,
    body: Body,
) -> Result<Response, Response> {
    let (_, asked) = read(&site, &head.headers, body).await?;
    let wrong = |text: String| (StatusCode::BAD_REQUEST, text + "\n").into_response();
    let (commands, _) = commands(&asked).map_err(wrong)?;
    let Some((permissions, context)) = site.permissions.as_ref().zip(site.context.as_ref()) else {
        return Err((StatusCode::NOT_FOUND, "this node has no users\n").into_response());
    };
    let caller = context.login_request(&head.headers, &head.extensions).await;
    let user = caller.and_then(|it| permissions.user(&it.user).ok_or(kit::Denied::Login));
    let user = user.map_err(IntoResponse::into_response)?;
    let verdicts = commands.iter().map(|command| match permissions.judge(&user, command, "0") {
        Some(Ok(())) => "allowed",
        Some(Err(Denied::Command(_))) | None => "refused",
        Some(Err(_)) => "other keys",
    });
    let texts = std::iter::once(&user.root).chain(&user.selectors).map(|it| it.key_text());
    let text = Vec::from_iter(texts).join(&b' ');
    Ok(json_response(&json!({
        "administrator": user.is_administrator(),
        "state": site.state().name(),
        "metrics_need_login": site.metrics_need_login.get(),
        "commands": Vec::from_iter(verdicts),
        "rules": Vec::from_iter(String::from_utf8_lossy(&text).split(' ').filter(|it| !it.is_empty())),
    })))
}
