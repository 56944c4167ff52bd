//! Quotas for HTTP and gRPC requests that log in with the header `Authorization`.
//!
//! A request is counted before its handler checks the login. That must not cost a hash, so a
//! password that the node sees for the first time passes uncounted.

use super::{Exceeded, Usage};
use crate::Context;
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};

/// gRPC's status for an exhausted quota.
const RESOURCE_EXHAUSTED: &str = "8";

/// Serves an HTTP request within its user's quota, or answers 429.
pub async fn serve_http(context: &Context, request: Request, next: Next) -> Response {
    serve(context, request, |request| next.run(request)).await.unwrap_or_else(|exceeded| {
        let seconds = exceeded.retry_after.as_nanos().div_ceil(1_000_000_000).to_string();
        let retry = [(header::RETRY_AFTER, seconds)];
        (StatusCode::TOO_MANY_REQUESTS, retry, format!("{exceeded}\n")).into_response()
    })
}

/// Serves a gRPC call by `handler` within its user's quota, or refuses it.
pub async fn serve_grpc<F: Future<Output = Response>>(
    context: &Context,
    request: Request,
    handler: impl FnOnce(Request) -> F,
) -> Response {
    serve(context, request, handler).await.unwrap_or_else(grpc_refusal)
}

/// The same for all routes of a gRPC service, at the cost of a layer.
pub fn limit_grpc(routes: Router, context: &Context) -> Router {
    let context = context.clone();
    routes.route_layer(from_fn(move |request: Request, next: Next| {
        let context = context.clone();
        async move { serve_grpc(&context, request, |request| next.run(request)).await }
    }))
}

fn grpc_refusal(exceeded: Exceeded) -> Response {
    let headers = [
        ("content-type", "application/grpc"),
        ("grpc-status", RESOURCE_EXHAUSTED),
        ("grpc-message", &exceeded.to_string()),
        ("underpin-outcome", "not-done"),
    ];
    headers.into_response()
}

async fn serve<F: Future<Output = Response>>(
    context: &Context,
    request: Request,
    handler: impl FnOnce(Request) -> F,
) -> Result<Response, Exceeded> {
    let Some(caller) = context.caller_with_quota(request.headers(), request.extensions()) else {
        return Ok(handler(request).await);
    };
    let usage = Usage::default();
    if let Err(exceeded) = usage.begin_request(context.users(), &caller) {
        // A refusal confirms the password, so it must take as long as any other login.
        let (head, _) = request.into_parts();
        drop(context.login_request(&head.headers, &head.extensions).await);
        return Err(exceeded);
    }
    let response = handler(request.map(|body| Body::new(usage.pace(body)))).await;
    Ok(response.map(|body| Body::new(usage.pace(body))))
}
