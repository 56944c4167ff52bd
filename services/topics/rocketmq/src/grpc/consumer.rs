//! The calls of simple consumers and push consumers.

use super::{Call, Responses, producer};
use crate::broker::Demand;
use crate::error::Result;
use crate::filter::Subscription;
use crate::proto::receive_message_response::Content;
use crate::proto::{
    AckMessageEntry, AckMessageRequest, AckMessageResponse, AckMessageResultEntry, Assignment,
    ChangeInvisibleDurationRequest, ChangeInvisibleDurationResponse, Code, FilterType,
    ForwardMessageToDeadLetterQueueRequest, QueryAssignmentRequest, QueryAssignmentResponse,
    ReceiveMessageRequest, ReceiveMessageResponse, Resource, Status,
};
use crate::{message, renewals};
use futures_util::{StreamExt, stream};
use prost::Message;
use topics::queue::{Delivery, Settlement};

pub async fn assignment(
    call: &Call,
    request: QueryAssignmentRequest,
) -> Result<QueryAssignmentResponse> {
    let message_queue = Some(producer::queue(call, request.topic, request.endpoints).await?);
    Ok(QueryAssignmentResponse {
        status: Status::ok(),
        assignments: vec![Assignment { message_queue }],
    })
}

pub async fn receive(call: &Call, request: ReceiveMessageRequest) -> Result<Responses> {
    let (broker, resource) =
        (&call.broker, request.message_queue.as_ref().and_then(|it| it.topic.clone()));
    let (topic, group) = (call.name(resource.as_ref()), call.name(request.group.as_ref()));
    let (topic, queue) = broker.queue(&call.caller, &topic, &group).await?;
    let filter = request.filter_expression.clone().unwrap_or_default();
    let demand = Demand {
        count: request.batch_size.try_into().unwrap_or(0),
        invisible_ms: match request.auto_renew {
            true => renewals::INVISIBLE_MS,
            false => request.invisible_duration.map_or(0, message::duration_ms),
        },
        wait_ms: request.long_polling_timeout.map_or(0, message::duration_ms),
        consumer: Some(call.client.1.clone()),
        subscription: match filter.r#type() {
            FilterType::Sql => Subscription::sql(&filter.expression)?,
            FilterType::Tag | FilterType::Unspecified => Subscription::tags(&filter.expression)?,
        },
    };
    let lost = broker.renewals.release_lost(&call.client, request.attempt_id());
    if !lost.is_empty() {
        queue.settle(&lost, Settlement::Hide(0)).await?;
    }
    let deliveries = broker.receive(&queue, &demand).await?;
    if deliveries.is_empty() {
        return Err(Code::MessageNotFound.because("there is no new message"));
    }
    let now = Content::DeliveryTimestamp(message::timestamp(broker.topics.now_ms().await?));
    if request.auto_renew {
        renewals::start(broker, &call.client, queue, request.attempt_id(), &deliveries);
    }
    let convert = move |Delivery { record, receipt, attempt }| {
        let mut message = message::from_record(&topic, receipt.position.partition, &record);
        let system = message.system_properties.get_or_insert_default();
        system.receipt_handle = Some(receipt.to_string());
        system.delivery_attempt = Some(attempt.cast_signed());
        system.invisible_duration = Some(message::duration(demand.invisible_ms));
        message.topic.clone_from(&resource);
        Content::Message(message)
    };
    let contents = Status::ok().map(Content::Status).into_iter();
    let contents = contents.chain(deliveries.into_iter().map(convert)).chain([now]);
    let encode = |content| ReceiveMessageResponse { content: Some(content) }.encode_to_vec().into();
    Ok(stream::iter(contents.map(encode)).boxed())
}

pub async fn acknowledge(call: &Call, request: AckMessageRequest) -> Result<AckMessageResponse> {
    let handles: Vec<&str> = request.entries.iter().map(|it| it.receipt_handle.as_str()).collect();
    let results =
        settle(call, [request.topic, request.group], &handles, Settlement::Acknowledge).await?;
    let entry = |(AckMessageEntry { message_id, receipt_handle }, result)| AckMessageResultEntry {
        message_id,
        receipt_handle,
        status: Status::of(&result),
    };
    let entries: Vec<_> = request.entries.into_iter().zip(results).map(entry).collect();
    Ok(AckMessageResponse { status: Status::overall(entries.iter().map(|it| &it.status)), entries })
}

pub async fn hide(
    call: &Call,
    request: ChangeInvisibleDurationRequest,
) -> Result<ChangeInvisibleDurationResponse> {
    let receipt_handle = request.receipt_handle;
    // This is how a push consumer reports a failure. Node's takes the seconds of its backoff for
    // milliseconds, and would use up all attempts in a minute.
    let backoff_ms = call.broker.renewals.release(&call.client, &receipt_handle).unwrap_or(0);
    let how = Settlement::Hide(
        request.invisible_duration.map_or(0, message::duration_ms).max(backoff_ms),
    );
    settle(call, [request.topic, request.group], &[&receipt_handle], how).await?.remove(0)?;
    Ok(ChangeInvisibleDurationResponse { status: Status::ok(), receipt_handle })
}

pub async fn reject(call: &Call, request: ForwardMessageToDeadLetterQueueRequest) -> Result<()> {
    let (resources, handle) = ([request.topic, request.group], request.receipt_handle);
    // Clients repeat this call until it succeeds. A stale receipt means that the message is no
    // longer theirs, which is all that they want.
    settle(call, resources, &[&handle], Settlement::Reject).await.map(drop)
}

async fn settle(
    call: &Call,
    resources: [Option<Resource>; 2],
    handles: &[&str],
    how: Settlement,
) -> Result<Vec<Result<()>>> {
    let [topic, group] = resources.map(|resource| call.name(resource.as_ref()));
    let (_, queue) = call.broker.queue(&call.caller, &topic, &group).await?;
    for handle in handles {
        call.broker.renewals.release(&call.client, handle);
    }
    call.broker.settle(&queue, handles, how).await
}
