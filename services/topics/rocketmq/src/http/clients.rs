//! The routes of producers and consumers.

use super::{Call, Reply, describe};
use crate::broker::{Demand, explain, parse_id};
use crate::filter::Subscription;
use crate::message::{duration, timestamp, type_of};
use crate::proto::{Code, Message, MessageType, SystemProperties};
use axum::Json;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use topics::held::{Decision, Held};
use topics::permissions::WRITE;
use topics::queue::{Delivery, Settlement};

const URL_BYTES_MAX: usize = 2_048;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Send {
    body: Option<String>,
    body_base64: Option<String>,
    message_id: Option<String>,
    key: Option<String>,
    tag: Option<String>,
    #[serde(default)]
    properties: BTreeMap<String, String>,
    delay_ms: Option<u64>,
    check_url: Option<String>,
    check_after_ms: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Receive {
    count: Option<usize>,
    invisible_ms: Option<u64>,
    wait_ms: Option<u64>,
    tags: Option<String>,
    sql: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settle {
    receipts: Vec<String>,
    action: String,
    invisible_ms: Option<u64>,
}

pub async fn send(call: Call) -> Reply {
    let (topic, broker, send) = (call.topic(&WRITE).await?, &call.broker, call.json::<Send>()?);
    broker.rules.audit_write(&call.caller, &WRITE, &[&topic.name]);
    let body = match (send.body, send.body_base64) {
        (Some(text), None) => Some(text.into_bytes()),
        (None, Some(encoded)) => base::base64::decode(&encoded),
        _ => None,
    };
    let body =
        body.ok_or_else(|| Code::BadRequest.because("give either body or a valid body_base64"))?;
    let (kind, check_url) = (type_of(&topic), send.check_url.unwrap_or_default());
    if !check_url.is_empty() {
        if kind != MessageType::Transaction || check_url.len() > URL_BYTES_MAX {
            return Err(Code::BadRequest.because(format!(
                "a check_url needs a transaction topic, and has at most {URL_BYTES_MAX} bytes"
            )));
        }
        broker.allow_url(&check_url).await?;
    }
    let message_id = send.message_id.unwrap_or_else(|| format!("{:032X}", broker.held.random_id()));
    let (id, now_ms) = (Held::id_of(&[message_id.as_bytes()]), broker.topics.now_ms().await?);
    let system = SystemProperties {
        message_id,
        message_type: kind.into(),
        tag: send.tag,
        message_group: send.key.clone().filter(|_| kind == MessageType::Fifo),
        keys: send.key.into_iter().collect(),
        delivery_timestamp: send.delay_ms.map(|ms| timestamp(now_ms.saturating_add(ms))),
        orphaned_transaction_recovery_duration: send.check_after_ms.map(duration),
        ..SystemProperties::default()
    };
    let (user_properties, system_properties) = (send.properties, Some(system));
    let message = Message { topic: None, user_properties, system_properties, body: body.into() };
    let entry = broker.send(&topic, &message, id, &check_url).await?;
    let is_held = matches!(kind, MessageType::Delay | MessageType::Transaction);
    Ok(Json(
        json!({"message_id": entry.message_id, "held_id": is_held.then(|| format!("{id:032x}"))}),
    ))
}

pub async fn decide(call: Call) -> Reply {
    let (topic, id, broker) = (call.topic(&WRITE).await?, call.parameter("id"), &call.broker);
    match call.parameter("verb") {
        "commit" => broker.decide(&topic, id, Decision::Commit).await?,
        "rollback" => broker.decide(&topic, id, Decision::Rollback).await?,
        "check" => explain(broker.held.check_again(&topic, parse_id(id)?).await?)?,
        _ => return Err(Code::NotFound.because("expected commit, rollback or check")),
    }
    Ok(Json(json!({})))
}

pub async fn receive(call: Call) -> Reply {
    let ((topic, queue), request) = (call.queue().await?, call.json::<Receive>()?);
    let demand = Demand {
        count: request.count.unwrap_or(1),
        invisible_ms: request.invisible_ms.unwrap_or(30_000),
        wait_ms: request.wait_ms.unwrap_or(0),
        consumer: None,
        subscription: match (request.tags, request.sql) {
            (tags, None) => Subscription::tags(&tags.unwrap_or_default())?,
            (None, Some(sql)) => Subscription::sql(&sql)?,
            _ => return Err(Code::IllegalFilterExpression.because("give either tags or sql")),
        },
    };
    let show = |Delivery { record, receipt, attempt }| {
        let mut json = describe(&topic, receipt.position.partition, &record, usize::MAX);
        json["receipt"] = receipt.to_string().into();
        json["attempt"] = attempt.into();
        json
    };
    let deliveries = call.broker.receive(&queue, &demand).await?;
    let bytes = deliveries.iter().map(|delivery| delivery.record.json_bytes()).sum();
    kit::http::hold_for_json_patiently(bytes).await.map_err(|why| {
        let effect = "the messages were received, and come again when their invisibility ends";
        Code::InternalServerError.because(format!("{why}; {effect}"))
    })?;
    Ok(Json(deliveries.into_iter().map(show).collect()))
}

pub async fn settle(call: Call) -> Reply {
    let ((_, queue), request) = (call.queue().await?, call.json::<Settle>()?);
    let how = match (request.action.as_str(), request.invisible_ms) {
        ("ack", None) => Settlement::Acknowledge,
        ("reject", None) => Settlement::Reject,
        ("hide", Some(ms)) => Settlement::Hide(ms),
        _ => {
            return Err(Code::BadRequest.because("expected ack, reject, or hide with invisible_ms"));
        }
    };
    let handles: Vec<&str> = request.receipts.iter().map(String::as_str).collect();
    let results = call.broker.settle(&queue, &handles, how).await?;
    let stale = handles.iter().zip(results).filter(|(_, result)| result.is_err()).map(|it| it.0);
    Ok(Json(json!({"stale": stale.collect::<Vec<_>>()})))
}
