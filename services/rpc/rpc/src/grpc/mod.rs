//! The gRPC service. tonic does the framing; messages pass through it as bytes.

pub mod codec;
mod health;
mod reflection;

use crate::Server;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::methods::{self, Responses};
use crate::proto::{Method, SERVICE_NAME};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Response};
use axum::response::IntoResponse;
use axum::routing::post;
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataValue;

/// Clients refuse more than 8 KiB of trailers, and percent-encoding can triple a message.
const ERROR_MESSAGE_BYTES_MAX: usize = 2 << 10;

/// The API, and health checks and reflection for all services on the listener.
pub fn routes(server: &Arc<Server>) -> std::result::Result<Router, String> {
    let api = Router::new().route(&format!("/{SERVICE_NAME}/{{method}}"), post(serve_within_quota));
    let (reflection, services) = reflection::routes(&server.context)?;
    let health = health::routes(server.context.database().clone(), services);
    Ok(api.with_state(Arc::clone(server)).merge(reflection).merge(health))
}

async fn serve_within_quota(
    State(server): State<Arc<Server>>,
    request: Request,
) -> axum::response::Response {
    let handler = |request| Box::pin(serve(&server, request)).map(IntoResponse::into_response);
    kit::quota::serve_grpc(&server.context, request, handler).await
}

async fn serve(server: &Arc<Server>, request: Request) -> Response<Body> {
    let (head, body) = request.into_parts();
    // The login comes first, so that an unauthenticated client's message is never buffered.
    let accepted = async {
        let name = head.uri.path().rsplit('/').next().unwrap_or_default();
        let method = Method::find(name).ok_or_else(|| methods::unknown_method(name))?;
        let deadline = deadline(&head.headers)?;
        let caller = server.context.login_request(&head.headers, &head.extensions).await?;
        let consistency = text(&head.headers, "underpin-consistency")?;
        let token = text(&head.headers, "underpin-token")?;
        Ok((Call::new(Arc::clone(server), caller, consistency, token), method, deadline))
    };
    let (call, method, deadline) = match accepted.await {
        Ok(accepted) => accepted,
        Err(error) => return status(error).into_http(),
    };
    // On the wire, a unary response is a stream of one message.
    let service = tower::service_fn(|request: tonic::Request<Bytes>| {
        Box::pin(respond(&call, method, request.into_inner(), deadline))
    });
    let mut grpc =
        tonic::server::Grpc::new(codec::Raw).max_decoding_message_size(MESSAGE_BYTES_MAX);
    grpc.server_streaming(service, Request::from_parts(head, body)).await
}

type Messages = stream::BoxStream<'static, std::result::Result<Bytes, Status>>;

async fn respond(
    call: &Call,
    method: &'static Method,
    request: Bytes,
    deadline: Option<Instant>,
) -> std::result::Result<tonic::Response<Messages>, Status> {
    let timeout = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
    let invoked = methods::invoke(call, &call.server.metrics.grpc, method, request, timeout).await;
    let (first, others) = invoked.map_err(status)?;
    let first = stream::once(ready(Ok(first)));
    let mut response = tonic::Response::new(match others {
        None => first.boxed(),
        Some(others) => first.chain(until(deadline, method, others).map_err(status)).boxed(),
    });
    if let Some(token) = call.token().and_then(|token| token.parse().ok()) {
        response.metadata_mut().insert("underpin-token", token);
    }
    Ok(response)
}

/// Ends a stream with an error at the deadline. The API's streams never end by themselves.
fn until(deadline: Option<Instant>, method: &Method, responses: Responses) -> Responses {
    let Some(deadline) = deadline else { return responses };
    let expired = stream::once(ready(Err(Error::deadline_exceeded(method))));
    responses.take_until(tokio::time::sleep_until(deadline)).chain(expired).boxed()
}

fn status(mut error: Error) -> Status {
    error.message.truncate(error.message.floor_char_boundary(ERROR_MESSAGE_BYTES_MAX));
    let mut status = Status::new(error.code, error.message);
    let outcome = MetadataValue::from_static(error.outcome.name());
    status.metadata_mut().insert("underpin-outcome", outcome);
    status
}

fn text(headers: &HeaderMap, name: &str) -> Result<String> {
    let text = headers.get(name).map_or(Ok(""), |value| value.to_str());
    text.map(str::to_owned).map_err(|_| Error::invalid(format!("the metadata {name} is not ASCII")))
}

fn deadline(headers: &HeaderMap) -> Result<Option<Instant>> {
    let text = text(headers, "grpc-timeout")?;
    if text.is_empty() {
        return Ok(None);
    }
    let malformed =
        || Error::invalid("grpc-timeout must be up to eight digits and a unit, as 500m");
    Ok(Instant::now().checked_add(timeout(&text).ok_or_else(malformed)?))
}

fn timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(digits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_digits_and_a_unit() {
        assert_eq!(timeout("2M"), Some(Duration::from_secs(120)));
        assert_eq!(timeout("99999999u"), Some(Duration::from_micros(99_999_999)));
        for malformed in ["", "m", "5", "-1S", "5s", "99999999999S"] {
            assert_eq!(timeout(malformed), None, "{malformed}");
        }
    }
}
