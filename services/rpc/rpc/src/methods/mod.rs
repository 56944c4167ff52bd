//! The API's methods. Each takes a request message and returns a response message; neither gRPC nor
//! Thrift appears here. Most are one command to the Redis gateway, sent as the calling user.

mod collections;
mod elections;
mod functions;
mod ids;
mod keys;
mod locks;
mod pubsub;
mod range;
mod transact;
mod watch;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::limits::ITEMS_MAX;
use crate::metrics::ProtocolMetrics;
use crate::proto::Method;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Code;

/// The responses of a streaming call. Like requests, they are encoded as Protobuf.
pub type Responses = BoxStream<'static, Result<Bytes>>;

/// Runs a method, and returns its encoded response. For a streaming method, it returns the first
/// response and the stream of the others. The timeout ends with the first response.
pub async fn invoke(
    call: &Call,
    metrics: &ProtocolMetrics,
    method: &'static Method,
    request: Bytes,
    timeout: Option<Duration>,
) -> Result<(Bytes, Option<Responses>)> {
    metrics.calls(method).add(1);
    let started = Instant::now();
    let work = async {
        if !method.is_streaming() {
            return Ok((unary(call, method.name(), request).await?, None));
        }
        let mut responses = Box::pin(streaming(call.clone(), method.name(), request)).await?;
        let first = responses.try_next().await?.ok_or_else(Error::unexpected_reply)?;
        Ok((first, Some(responses)))
    };
    let result = match timeout {
        None => work.await,
        Some(timeout) => match tokio::time::timeout(timeout, work).await {
            Ok(result) => result,
            Err(_) => Err(Error::deadline_exceeded(method)),
        },
    };
    metrics.finished(&result, started.elapsed());
    result
}

/// The error for a name that the API does not have.
pub fn unknown_method(name: &str) -> Error {
    let message = format!("the API has no method named {name:.100}; see its IDL file");
    Error::not_done(Code::Unimplemented, message)
}

fn unary<'a>(call: &'a Call, method: &str, request: Bytes) -> BoxFuture<'a, Result<Bytes>> {
    match method {
        "Get" => run(call, request, keys::get),
        "Put" => run(call, request, keys::put),
        "Delete" => run(call, request, keys::delete),
        "Increment" => run(call, request, keys::increment),
        "Range" => run(call, request, range::range),
        "Transact" => run(call, request, transact::transact),
        "MapGet" => run(call, request, collections::map_get),
        "MapPut" => run(call, request, collections::map_put),
        "MapDelete" => run(call, request, collections::map_delete),
        "MapScan" => run(call, request, collections::map_scan),
        "MapSize" => run(call, request, collections::map_size),
        "QueuePush" => run(call, request, collections::queue_push),
        "QueuePop" => run(call, request, collections::queue_pop),
        "QueueSize" => run(call, request, collections::queue_size),
        "AcquireLock" => run(call, request, locks::acquire),
        "RenewLock" => run(call, request, locks::renew),
        "ReleaseLock" => run(call, request, locks::release),
        "DescribeLock" => run(call, request, locks::describe),
        "Campaign" => run(call, request, elections::campaign),
        "RenewLeadership" => run(call, request, elections::renew),
        "Resign" => run(call, request, elections::resign),
        "GetLeader" => run(call, request, elections::leader),
        "NextIds" => run(call, request, ids::next),
        "Publish" => run(call, request, pubsub::publish),
        "DeployLibrary" => run(call, request, functions::deploy),
        "ListLibraries" => run(call, request, functions::list),
        "DeleteLibrary" => run(call, request, functions::delete),
        "CallFunction" => run(call, request, functions::call),
        _ => Box::pin(std::future::ready(Err(unknown_method(method)))),
    }
}

async fn streaming(call: Call, method: &str, request: Bytes) -> Result<Responses> {
    match method {
        "Watch" => Ok(encode(watch::watch(call, decode(request)?))),
        "ObserveLeader" => Ok(encode(elections::observe(call, decode(request)?))),
        "Subscribe" => Ok(encode(pubsub::subscribe(&call, decode(request)?).await?)),
        _ => Err(unknown_method(method)),
    }
}

fn run<'a, Request, Response, Work>(
    call: &'a Call,
    request: Bytes,
    method: fn(&'a Call, Request) -> Work,
) -> BoxFuture<'a, Result<Bytes>>
where
    Request: Message + Default + 'a,
    Response: Message,
    Work: Future<Output = Result<Response>> + Send + 'a,
{
    Box::pin(async move { Ok(method(call, decode(request)?).await?.encode_to_vec().into()) })
}

fn encode<T: Message>(responses: impl Stream<Item = Result<T>> + Send + 'static) -> Responses {
    responses.map_ok(|response| response.encode_to_vec().into()).boxed()
}

fn decode<T: Message + Default>(request: Bytes) -> Result<T> {
    let malformed = |error| Error::invalid(format!("the request is malformed: {error}"));
    // Only the top level of a request has repeated fields, and each item takes two bytes or more.
    if request.len() > 2 * ITEMS_MAX {
        let mut rest = &request[..];
        for _ in 0..ITEMS_MAX {
            if rest.is_empty() {
                break;
            }
            let (tag, kind) = decode_key(&mut rest).map_err(malformed)?;
            skip_field(kind, tag, &mut rest, DecodeContext::default()).map_err(malformed)?;
        }
        if !rest.is_empty() {
            let message = format!("the request has more than {ITEMS_MAX} items; send it in parts");
            return Err(Error::invalid(message));
        }
    }
    T::decode(request).map_err(malformed)
}
