//! Maps and queues, which are Redis' hashes and lists.

use super::watch::Watch;
use crate::call::Call;
use crate::error::Result;
use crate::proto::{
    DeleteResponse, MapDeleteRequest, MapField, MapGetRequest, MapGetResponse, MapPutRequest,
    MapPutResponse, MapScanRequest, MapScanResponse, QueuePopRequest, QueuePopResponse,
    QueuePushRequest, SizeRequest, SizeResponse,
};
use crate::{limits, reply};
use resp_client::{Command, Watched};
use std::time::Duration;
use tokio::time::Instant;

pub async fn map_get(call: &Call, request: MapGetRequest) -> Result<MapGetResponse> {
    let command = Command::read(["HGET"]).word(request.key).word(request.name);
    Ok(MapGetResponse { value: reply::optional(&call.run(&request.bucket, command).await?) })
}

pub async fn map_put(call: &Call, request: MapPutRequest) -> Result<MapPutResponse> {
    if request.fields.is_empty() {
        return Ok(MapPutResponse::default());
    }
    let words = request.fields.into_iter().flat_map(|field| [field.name, field.value]);
    let command = words.fold(Command::write(["HSET"]).word(request.key), Command::word);
    let added = call.write(&request.bucket, request.request_id, command).await?;
    Ok(MapPutResponse { added: reply::integer(&added)? })
}

pub async fn map_delete(call: &Call, request: MapDeleteRequest) -> Result<DeleteResponse> {
    if request.names.is_empty() {
        return Ok(DeleteResponse::default());
    }
    let command = Command::write(["HDEL"]).word(request.key);
    let command = request.names.into_iter().fold(command, Command::word);
    let deleted = call.write(&request.bucket, request.request_id, command).await?;
    Ok(DeleteResponse { deleted: reply::integer(&deleted)? })
}

pub async fn map_scan(call: &Call, request: MapScanRequest) -> Result<MapScanResponse> {
    // Redis' cursor 0 stands for both the start and the end.
    let cursor = if request.cursor.is_empty() { "0" } else { &request.cursor };
    let command = Command::read(["HSCAN"]).word(request.key).word(cursor).word("COUNT").word("100");
    let page = call.run(&request.bucket, command).await?;
    let [cursor, words] = reply::tuple(&page)?;
    let fields =
        reply::items(words)?.as_chunks::<2>().0.iter().map(|pair| {
            Ok(MapField { name: reply::bytes(&pair[0])?, value: reply::bytes(&pair[1])? })
        });
    let cursor = Some(reply::text(cursor)).filter(|cursor| cursor != "0").unwrap_or_default();
    Ok(MapScanResponse { fields: fields.collect::<Result<_>>()?, cursor })
}

pub async fn map_size(call: &Call, request: SizeRequest) -> Result<SizeResponse> {
    size(call, "HLEN", request).await
}

pub async fn queue_size(call: &Call, request: SizeRequest) -> Result<SizeResponse> {
    size(call, "LLEN", request).await
}

pub async fn queue_push(call: &Call, request: QueuePushRequest) -> Result<SizeResponse> {
    let QueuePushRequest { bucket, key, items, request_id } = request;
    if items.is_empty() {
        return queue_size(call, SizeRequest { bucket, key }).await;
    }
    let command = items.into_iter().fold(Command::write(["RPUSH"]).word(key), Command::word);
    Ok(SizeResponse { size: reply::integer(&call.write(&bucket, request_id, command).await?)? })
}

pub async fn queue_pop(call: &Call, request: QueuePopRequest) -> Result<QueuePopResponse> {
    let QueuePopRequest { bucket, key, wait_ms, request_id } = request;
    let wait = Duration::from_millis(limits::wait_ms(wait_ms)?);
    if !wait.is_zero() && request_id.is_none() {
        let seconds = format!("{:.3}", wait.as_secs_f64());
        let popped = call.run(&bucket, Command::write(["BLPOP"]).word(key).word(seconds)).await?;
        let item = popped.items().and_then(<[_]>::last).and_then(reply::optional);
        return Ok(QueuePopResponse { item });
    }
    // A request id covers one command that does not block, so the wait comes before it.
    if !wait.is_zero() {
        wait_for_item(call, SizeRequest { bucket: bucket.clone(), key: key.clone() }, wait).await?;
    }
    let item = call.write(&bucket, request_id, Command::write(["LPOP"]).word(key)).await?;
    Ok(QueuePopResponse { item: reply::optional(&item) })
}

/// Waits until a queue has an item. It returns after a few seconds at the latest, because a
/// repeated request may already have its result, which must not wait for another item.
async fn wait_for_item(call: &Call, queue: SizeRequest, wait: Duration) -> Result<()> {
    const WAIT_MAX: Duration = Duration::from_secs(5);
    let deadline = Instant::now() + wait.min(WAIT_MAX);
    let mut watch = Watch::new(queue.bucket.clone(), Watched::key(&queue.key), String::new());
    watch.poll(call, Duration::ZERO).await?;
    while queue_size(call, queue.clone()).await?.size == 0 && Instant::now() < deadline {
        watch.poll(call, deadline.saturating_duration_since(Instant::now())).await?;
    }
    Ok(())
}

async fn size(call: &Call, command: &str, request: SizeRequest) -> Result<SizeResponse> {
    let size = call.run(&request.bucket, Command::read([command]).word(request.key)).await?;
    Ok(SizeResponse { size: reply::integer(&size)? })
}
