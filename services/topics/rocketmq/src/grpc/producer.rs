//! Routes, and the calls of producers.

use super::Call;
use crate::broker::BATCH_MAX;
use crate::error::Result;
use crate::message::type_of;
use crate::proto::{
    Broker, Code, EndTransactionRequest, Endpoints, Message, MessageQueue, MessageType, Permission,
    QueryRouteRequest, QueryRouteResponse, RecallMessageRequest, RecallMessageResponse, Resource,
    SendMessageRequest, SendMessageResponse, SendResultEntry, Status, TransactionResolution,
};
use topics::held::{Decision, Held};
use topics::permissions::{READ, WRITE};

pub async fn route(call: &Call, request: QueryRouteRequest) -> Result<QueryRouteResponse> {
    let message_queues = vec![queue(call, request.topic, request.endpoints).await?];
    Ok(QueryRouteResponse { status: Status::ok(), message_queues })
}

/// Clients see one queue for each topic, at the addresses that they already use. Any node serves
/// it, and chooses the partitions itself.
pub async fn queue(
    call: &Call,
    topic: Option<Resource>,
    endpoints: Option<Endpoints>,
) -> Result<MessageQueue> {
    if endpoints.as_ref().is_none_or(|endpoints| endpoints.addresses.is_empty()) {
        return Err(Code::IllegalAccessPoint.because("the request names no endpoints"));
    }
    let (broker, name) = (&call.broker, call.name(topic.as_ref()));
    let action = if broker.rules.may(&call.caller, &WRITE, &name) { WRITE } else { READ };
    let kind = type_of(&*broker.topic(&call.caller, &action, &name).await?);
    Ok(MessageQueue {
        topic,
        id: 0,
        permission: Permission::ReadWrite.into(),
        broker: Some(Broker { name: "underpin".into(), id: 0, endpoints }),
        accept_message_types: vec![kind.into()],
    })
}

pub async fn send(call: &Call, request: SendMessageRequest) -> Result<SendMessageResponse> {
    let count = request.messages.len();
    if !(1..=BATCH_MAX).contains(&count) {
        return Err(
            Code::BadRequest.because(format!("got {count} messages, expected 1 to {BATCH_MAX}"))
        );
    }
    audit(call, &request.messages);
    let mut entries: Vec<SendResultEntry> = Vec::new();
    let mut failure = None;
    for message in &request.messages {
        // Those after a failure are not sent either, or a retry would change their order.
        let result = match failure.clone() {
            Some(status) => Err(status),
            None => send_one(call, message).await,
        };
        failure = result.as_ref().err().cloned();
        let failed = |status| SendResultEntry { status: Some(status), ..Default::default() };
        entries.push(result.unwrap_or_else(failed));
    }
    call.broker.counters.failed_calls.add(failure.is_some().into());
    Ok(SendMessageResponse {
        status: Status::overall(entries.iter().map(|it| &it.status)),
        entries,
    })
}

/// Writes one line for a request. A refusal gets its own when the message is sent.
fn audit(call: &Call, messages: &[Message]) {
    let rules = &call.broker.rules;
    if !rules.audits_writes() {
        return;
    }
    let names = messages.iter().map(|message| call.name(message.topic.as_ref()));
    let names: std::collections::BTreeSet<_> = names.collect();
    let allowed = names.iter().map(|name| &**name).filter(|it| rules.may(&call.caller, &WRITE, it));
    let allowed: Vec<&str> = allowed.collect();
    if !allowed.is_empty() {
        rules.audit_write(&call.caller, &WRITE, &allowed);
    }
}

async fn send_one(call: &Call, message: &Message) -> Result<SendResultEntry> {
    let (broker, name) = (&call.broker, call.name(message.topic.as_ref()));
    let topic = broker.topic(&call.caller, &WRITE, &name).await?;
    if let (MessageType::Transaction, Some(resource)) = (type_of(&topic), &message.topic) {
        // A producer need not have named the topic when it started.
        broker.producers.add_topic(&call.client, &name, resource);
    }
    let message_id = message.system_properties.as_ref().map_or("", |it| &it.message_id);
    let id = Held::id_of(&[call.client.1.as_bytes(), message_id.as_bytes(), &message.body]);
    broker.send(&topic, message, id, "").await
}

pub async fn end_transaction(call: &Call, request: EndTransactionRequest) -> Result<()> {
    let topic = call.broker.topic(&call.caller, &WRITE, &call.name(request.topic.as_ref())).await?;
    let decision = match request.resolution() {
        TransactionResolution::Commit => Decision::Commit,
        TransactionResolution::Rollback => Decision::Rollback,
        // The producer does not know yet, and is asked again.
        TransactionResolution::Unspecified => return Ok(()),
    };
    call.broker.decide(&topic, &request.transaction_id, decision).await
}

pub async fn recall(call: &Call, request: RecallMessageRequest) -> Result<RecallMessageResponse> {
    let topic = call.broker.topic(&call.caller, &WRITE, &call.name(request.topic.as_ref())).await?;
    let parts = request.recall_handle.split_once('-');
    let (id, message_id) =
        parts.ok_or_else(|| Code::BadRequest.because("this is no recall handle"))?;
    call.broker.decide(&topic, id, Decision::Rollback).await?;
    Ok(RecallMessageResponse { status: Status::ok(), message_id: message_id.into() })
}
