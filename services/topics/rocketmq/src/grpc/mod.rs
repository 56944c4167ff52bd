//! The gRPC service. Errors travel in each response's `status`, not in gRPC's.

mod consumer;
mod decode;
mod login;
mod producer;
mod telemetry;

use crate::broker::Broker;
use crate::check_back::ClientId;
use crate::error::Result;
use crate::message::BODY_BYTES_MAX;
use crate::proto::{Code, HeartbeatResponse, Resource, Status};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Response, request::Parts};
use axum::routing::post;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use kit::Caller;
use kit::quota::Usage;
use prost::Message;
use std::sync::Arc;
use tonic::Streaming;

const REQUEST_BYTES_MAX: usize = BODY_BYTES_MAX + (1 << 20);

type Responses = BoxStream<'static, Bytes>;

/// A call whose client has logged in.
struct Call {
    broker: Arc<Broker>,
    caller: Caller,
    client: ClientId,
    namespace: String,
}

pub fn routes(broker: &Arc<Broker>) -> Router {
    let path = "/apache.rocketmq.v2.MessagingService/{method}";
    Router::new().route(path, post(serve)).with_state(broker.clone())
}

async fn serve(State(broker): State<Arc<Broker>>, request: Request) -> Response<tonic::body::Body> {
    let (head, body) = request.into_parts();
    let usage = &Usage::default();
    let request = Request::from_parts(head.clone(), usage.pace(body));
    // On the wire, a unary call is two streams of one message each.
    let (broker, head) = (&broker, &head);
    let service = tower::service_fn(|request: tonic::Request<Streaming<Bytes>>| async move {
        let responses = dispatch(broker, head, usage, request.into_inner()).await;
        broker.counters.calls.add(1);
        // An idle consumer gets that status after each wait.
        let has_failed =
            responses.as_ref().is_err_and(|it| it.code != Code::MessageNotFound as i32);
        broker.counters.failed_calls.add(has_failed.into());
        let responses = responses.unwrap_or_else(|error| one(&status_only(Some(error))));
        Ok(tonic::Response::new(responses.map(Ok)))
    });
    let mut grpc = tonic::server::Grpc::new(rpc::Raw).max_decoding_message_size(REQUEST_BYTES_MAX);
    grpc.streaming(service, request).await.map(|body| tonic::body::Body::new(usage.pace(body)))
}

async fn dispatch(
    broker: &Arc<Broker>,
    head: &Parts,
    usage: &Usage,
    mut input: Streaming<Bytes>,
) -> Result<Responses> {
    // The login comes first, so that an unauthenticated client's message is never buffered.
    let caller = login::login(&broker.context, head).await?;
    usage.begin_request(broker.context.users(), &caller)?;
    let client = (caller.user.clone(), login::header(head, "x-mq-client-id").to_owned());
    if client.1.is_empty() {
        return Err(Code::ClientIdRequired.because("the metadata x-mq-client-id is missing"));
    }
    broker.renewals.touch(&client, broker.db().now());
    let namespace = login::header(head, "x-mq-namespace").to_owned();
    let call = Call { broker: broker.clone(), caller, client, namespace };
    let method = head.uri.path().rsplit('/').next().unwrap_or_default();
    if method == "Telemetry" {
        let stop = kit::http::until_stop(&head.extensions);
        return Ok(telemetry::open(call, input).take_until(stop).boxed());
    }
    let bytes = input.message().await.map_err(|error| match error.code() {
        tonic::Code::OutOfRange => Code::MessageBodyTooLarge.because(format!(
            "a request may have {REQUEST_BYTES_MAX} bytes, and a body {BODY_BYTES_MAX}"
        )),
        _ => Code::BadRequest.because(error.message()),
    })?;
    let bytes = bytes.unwrap_or_default();
    let done = |()| one(&status_only(Status::ok()));
    Ok(match method {
        "QueryRoute" => one(&producer::route(&call, decode::request(bytes)?).await?),
        "SendMessage" => {
            let started = broker.db().now();
            let response = producer::send(&call, decode::messages(bytes)?).await;
            broker.counters.send_time.observe(broker.db().now() - started);
            one(&response?)
        }
        "EndTransaction" => done(producer::end_transaction(&call, decode::request(bytes)?).await?),
        "RecallMessage" => one(&producer::recall(&call, decode::request(bytes)?).await?),
        "QueryAssignment" => one(&consumer::assignment(&call, decode::request(bytes)?).await?),
        "ReceiveMessage" => consumer::receive(&call, decode::request(bytes)?).await?,
        "AckMessage" => one(&consumer::acknowledge(&call, decode::request(bytes)?).await?),
        "ChangeInvisibleDuration" => one(&consumer::hide(&call, decode::request(bytes)?).await?),
        "ForwardMessageToDeadLetterQueue" => {
            done(consumer::reject(&call, decode::request(bytes)?).await?)
        }
        "Heartbeat" => done(()),
        "NotifyClientTermination" => {
            broker.renewals.release_all(&call.client);
            done(())
        }
        other => return Err(Code::NotImplemented.because(format!("{other} is not supported"))),
    })
}

impl Call {
    /// The name of a topic or a group. As in RocketMQ, a namespace goes in front with a `%`.
    fn name(&self, resource: Option<&Resource>) -> String {
        let Some(Resource { resource_namespace: own, name }) = resource else {
            return String::new();
        };
        // Node's client leaves the namespace out of some resources.
        match if own.is_empty() { &self.namespace } else { own } {
            namespace if namespace.is_empty() => name.clone(),
            namespace => match name.strip_prefix("%DLQ%") {
                Some(group) => format!("%DLQ%{namespace}%{group}"),
                None => format!("{namespace}%{name}"),
            },
        }
    }
}

/// Every response has its status in field 1, so this one can stand for any of them.
fn status_only(status: Option<Status>) -> HeartbeatResponse {
    HeartbeatResponse { status }
}

fn one(response: &impl Message) -> Responses {
    stream::iter([Bytes::from(response.encode_to_vec())]).boxed()
}
