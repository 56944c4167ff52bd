//! The routes that show and repair held messages, groups and dead letters.

use super::{Call, Reply, describe};
use crate::broker::{BATCH_MAX, parse_id};
use crate::error::Result;
use crate::proto::Code;
use axum::Json;
use serde_json::{Value, json};
use topics::held::State;
use topics::permissions::{GROUP, READ, may_see};
use topics::queue::{Position, Progress};

/// How many messages one page has, and how much of each body it shows.
const PAGE: usize = 50;
const PREVIEW_BYTES: usize = 200;

pub async fn topics(call: Call) -> Reply {
    let all = call.broker.topics.catalog().list().await?;
    let shown = all.iter().filter(|topic| may_see(&call.broker.rules, &call.caller, &topic.name));
    Ok(Json(
        shown.map(|it| json!({"name": it.name, "type": it.config.get("message.type")})).collect(),
    ))
}

pub async fn held(call: Call) -> Reply {
    let (topic, held) = (call.topic(&READ).await?, &call.broker.held);
    let state = match call.parameter("state") {
        "delayed" => State::Delayed,
        "half" => State::Half,
        "parked" => State::Parked,
        _ => return Err(Code::BadRequest.because("the state must be delayed, half or parked")),
    };
    let after = after(&call).map(parse_id).transpose()?;
    let (page, mut messages) = (held.list(&topic, state, after, PAGE).await?, Vec::new());
    for waiting in &page {
        let Some(record) = held.record(&topic, waiting).await? else { continue };
        let mut json = describe(&topic, waiting.partition, &record, PREVIEW_BYTES);
        json["id"] = format!("{:032x}", waiting.id).into();
        json["stored_ms"] = waiting.stored_ms.into();
        json["due_ms"] = waiting.due_ms.into();
        json["checks"] = waiting.checks.into();
        messages.push(json);
    }
    let next = page.get(PAGE - 1).map(|last| format!("{:032x}", last.id));
    Ok(Json(json!({"messages": messages, "next": next})))
}

pub async fn groups(call: Call) -> Reply {
    let mut groups = call.broker.queues.progress(&call.topic(&READ).await?).await?;
    groups.retain(|it| call.broker.rules.may(&call.caller, &GROUP, &it.group));
    let show = |it: Progress| {
        json!({
            "group": it.group, "backlog": it.backlog, "unacknowledged": it.unacknowledged,
            "dead": it.dead,
        })
    };
    Ok(Json(groups.into_iter().map(show).collect()))
}

pub async fn reset(call: Call) -> Reply {
    let (topic, queue) = call.queue().await?;
    let about = [call.parameter("group"), &topic.name];
    call.broker.rules.audit(kit::AuditEntry::of(&call.caller, "reset-group", &about));
    queue.reset().await?;
    Ok(Json(json!({})))
}

pub async fn dead(call: Call) -> Reply {
    let ((topic, queue), after) = (call.queue().await?, after(&call).map(position).transpose()?);
    let (page, mut messages) = (queue.dead_letters(after, PAGE).await?, Vec::<Value>::new());
    for letter in &page {
        let record = queue.dead_record(letter).await?.unwrap_or_default();
        let mut json = describe(&topic, letter.position.partition, &record, PREVIEW_BYTES);
        json["id"] = letter.position.to_string().into();
        json["attempts"] = letter.attempts.into();
        json["died_ms"] = letter.died_ms.into();
        messages.push(json);
    }
    let next = page.get(PAGE - 1).map(|last| last.position.to_string());
    Ok(Json(json!({"messages": messages, "next": next})))
}

pub async fn resolve(call: Call) -> Reply {
    #[derive(serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Resolve {
        ids: Vec<String>,
        replay: bool,
    }
    let ((_, queue), request) = (call.queue().await?, call.json::<Resolve>()?);
    if request.ids.len() > BATCH_MAX {
        return Err(Code::BadRequest.because(format!("give at most {BATCH_MAX} ids")));
    }
    let positions: Vec<_> = request.ids.iter().map(|id| position(id)).collect::<Result<_>>()?;
    let about = [call.parameter("group"), call.parameter("topic")];
    call.broker.rules.audit(kit::AuditEntry::of(&call.caller, "resolve-dead-letters", &about));
    Ok(Json(json!({"count": queue.resolve(&positions, request.replay).await?})))
}

fn after(call: &Call) -> Option<&str> {
    Some(call.parameter("after")).filter(|after| !after.is_empty())
}

fn position(text: &str) -> Result<Position> {
    Position::parse(text)
        .ok_or_else(|| Code::BadRequest.because("expected PARTITION-OFFSET, as 0-17"))
}
