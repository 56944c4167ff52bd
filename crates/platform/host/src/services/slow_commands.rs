//! Keeps the entries of Redis' SLOWLOG over a restart, and lists those of all nodes as
//! `GET /v1/slow-commands`. Whoever may run `SLOWLOG GET` may see them.

use super::other_nodes;
use axum::extract::State;
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use base::{Bytes, base64};
use gateway::resp::{SlowCommand, SlowCommands};
use kit::saved::{self, Saved};
use kit::{AuditEntry, Caller, Context, Denied};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use web::Permissions;

/// How many entries are saved and listed. It is the default of `slowlog-max-len`.
const ENTRIES_MAX: usize = 128;
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone)]
struct Api {
    context: Context,
    own: Arc<SlowCommands>,
    permissions: Option<Arc<dyn Permissions>>,
}

struct File(Arc<SlowCommands>);

/// Starts to save the entries and to answer the other nodes. Returns the route.
pub fn start(
    context: Context,
    own: Arc<SlowCommands>,
    permissions: Option<Arc<dyn Permissions>>,
) -> Router {
    saved::keep(&context, Arc::new(File(Arc::clone(&own))));
    let (node, served) = (context.node(), Arc::clone(&own));
    context
        .peers()
        .serve(move |_, _| std::future::ready(json!(described(node, &served)).to_string().into()));
    Router::new().route("/v1/slow-commands", get(list)).with_state(Api {
        context,
        own,
        permissions,
    })
}

async fn list(State(api): State<Api>, head: Parts) -> Result<Response, Denied> {
    let (context, node) = (&api.context, api.context.node());
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    if !api.may_see(&caller) {
        context.audit(AuditEntry { allowed: false, ..AuditEntry::of(&caller, "slowlog|get", &[]) });
        let why = "only a user who may run SLOWLOG GET sees the slow commands; that needs the rule \
                   +slowlog|get and the right to read all keys\n";
        return Ok((StatusCode::FORBIDDEN, why).into_response());
    }
    let (mut commands, mut answered) = (described(node, &api.own), vec![node]);
    for (node, answer) in other_nodes::ask(context.peers(), Bytes::new(), CALL_TIMEOUT).await {
        if let Ok(more) = serde_json::from_str::<Vec<Value>>(&answer) {
            commands.extend(more);
            answered.push(node);
        }
    }
    commands.sort_by_key(|command| Reverse(command["started_ms"].as_u64()));
    commands.truncate(ENTRIES_MAX);
    let nodes = context.nodes().await;
    let unreachable =
        Vec::from_iter(nodes.iter().map(|it| it.id).filter(|id| !answered.contains(id)));
    Ok(Json(json!({"commands": commands, "unreachable": unreachable})).into_response())
}

impl Api {
    fn may_see(&self, caller: &Caller) -> bool {
        let command = ["SLOWLOG", "GET"].map(Bytes::from);
        let verdict = |it: &dyn Permissions| it.judge(&it.user(&caller.user)?, &command, "0");
        matches!(self.permissions.as_deref().and_then(verdict), Some(Ok(())))
    }
}

/// A node's entries as the route shows them.
fn described(node: u64, own: &SlowCommands) -> Vec<Value> {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let describe = |entry: SlowCommand| {
        json!({
            "node": node,
            "started_ms": entry.ended_ms.saturating_sub(entry.took_us / 1000),
            "duration_us": entry.took_us,
            "user": text(&entry.user),
            "client": entry.address,
            "client_name": text(&entry.name),
            "words": Vec::from_iter(entry.words.iter().map(text)),
        })
    };
    own.newest(ENTRIES_MAX).into_iter().map(describe).collect()
}

/// Words and names may be any bytes, so the file has them in Base64.
impl Saved for File {
    const FILE: &'static str = "slow.json";

    fn version(&self) -> u64 {
        self.0.version()
    }

    fn save(&self) -> Value {
        let encode = |entry: SlowCommand| {
            json!({
                "id": entry.id,
                "ended_ms": entry.ended_ms,
                "took_us": entry.took_us,
                "words": Vec::from_iter(entry.words.iter().map(|word| base64::encode(word))),
                "address": entry.address,
                "name": base64::encode(&entry.name),
                "user": base64::encode(&entry.user),
            })
        };
        self.0.newest(ENTRIES_MAX).into_iter().map(encode).collect()
    }

    fn restore(&self, saved: Value) {
        let bytes = |text: &Value| Some(Bytes::from(base64::decode(text.as_str()?)?));
        let decode = |entry: &Value| {
            Some(SlowCommand {
                id: entry["id"].as_i64()?,
                ended_ms: entry["ended_ms"].as_u64()?,
                took_us: entry["took_us"].as_u64()?,
                words: entry["words"].as_array()?.iter().map(bytes).collect::<Option<_>>()?,
                address: entry["address"].as_str()?.to_owned(),
                name: bytes(&entry["name"])?,
                user: bytes(&entry["user"])?,
            })
        };
        self.0.restore(saved.as_array().into_iter().flatten().filter_map(decode).collect());
    }
}
