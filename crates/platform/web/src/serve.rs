//! Serves a router on accepted connections, by HTTP/1.1 or HTTP/2.
//!
//! A connection lives for as long as its client uses it. One that sends no request is closed.

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::{Either, FutureExt, ready};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use kit::handle::Later;
use kit::http::is_grpc;
use kit::{Connection, Stream, StreamHandler};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::{sleep, timeout};

/// How long an HTTP/1.1 client may take to send the head of its next request.
const HEAD_MAX: Duration = Duration::from_secs(5);
/// Bytes of a request's head.
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// How long an HTTP/2 client may take to send its first request. gRPC clients connect ahead of time.
const FIRST_REQUEST_MAX: Duration = Duration::from_secs(60);
/// A silent HTTP/2 client is pinged after this time, and has as long again to answer.
const PING_AFTER: Duration = Duration::from_secs(30);
/// Requests that one HTTP/2 connection may have under way.
const STREAMS_MAX: u32 = 1_024;
/// How every HTTP/2 connection begins, and no HTTP/1.1 request.
const HTTP2_PREFACE: &[u8] = b"PRI";
/// gRPC's status for a method that the server does not have.
const UNIMPLEMENTED: &str = "12";
const HEALTH_CHECKS: [&str; 3] = ["/livez", "/startupz", "/readyz"];
const TOO_MANY: &str = "the node has too many connections";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Port {
    Http,
    Grpc,
}

/// Serves each connection with `router`. Every request has the [`Connection`] as an extension.
pub fn handler(router: Router) -> StreamHandler {
    handler_of(router, Port::Http)
}

/// The same for gRPC services.
pub fn grpc_handler(router: Router) -> StreamHandler {
    handler_of(router.fallback(unknown_method), Port::Grpc)
}

fn handler_of(router: Router, port: Port) -> StreamHandler {
    // This turns handlers into routes once, in place of once for each request.
    let router = router.with_state(());
    Arc::new(move |stream, connection| Box::pin(serve(stream, connection, router.clone(), port)))
}

/// The answer to a request that no route gets.
fn refusal(request: &Request<Incoming>, connection: &Connection, port: Port) -> Option<Response> {
    if connection.client.is_over_limit() && !is_for_operators(request) {
        return Some(kit::http::failure(is_grpc(request.headers()), true, TOO_MANY));
    }
    let headers = request.headers();
    // A service of some node has made this call, to an address that a client chose.
    if headers.contains_key(kit::OUTBOUND_HEADER) {
        let text = "this is a listener of Underpin, which its services never call\n";
        return Some((StatusCode::FORBIDDEN, text).into_response());
    }
    // This refuses whatever a web page can make a browser send: it names its origin for every POST.
    let is_foreign =
        port == Port::Grpc && (!is_grpc(headers) || headers.contains_key(header::ORIGIN));
    let text = "this port speaks gRPC; the web page and the HTTP API have another port\n";
    is_foreign.then(|| (StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response())
}

async fn unknown_method() -> Response {
    [("content-type", "application/grpc"), ("grpc-status", UNIMPLEMENTED)].into_response()
}

/// Whether a request is served although the listener is full.
fn is_for_operators(request: &Request<Incoming>) -> bool {
    let path = request.uri().path();
    HEALTH_CHECKS.contains(&path)
        || ["/metrics", "/v1/status"].contains(&path)
        || path.starts_with("/v1/requests")
}

async fn serve(stream: Box<dyn Stream>, connection: Connection, router: Router, port: Port) {
    let mut stream = BufReader::with_capacity(HTTP2_PREFACE.len(), stream);
    let Ok(Ok(first)) = timeout(HEAD_MAX, stream.fill_buf()).await else { return };
    let is_http2 = first == HTTP2_PREFACE;

    let (router, used) = (TowerToHyperService::new(router), AtomicBool::new(false));
    let service = service_fn(|mut request: Request<Incoming>| {
        used.store(true, Ordering::Relaxed);
        // Such a connection ends with its short answer.
        if connection.client.is_over_limit()
            && !is_http2
            && HEALTH_CHECKS.contains(&request.uri().path())
        {
            connection.client.keep_over_limit();
        }
        // HTTP/2 names the host in the target. Handlers find it in the header for both versions.
        let host = request.uri().authority().and_then(|at| HeaderValue::from_str(at.as_str()).ok());
        if let Some(host) = host {
            request.headers_mut().entry(header::HOST).or_insert(host);
        }
        let forwarded = connection.forwarded(request.headers_mut());
        request.extensions_mut().insert(forwarded);
        let route = |request| -> Later<Response> {
            Box::pin(router.call(request).map(IntoResponse::into_response))
        };
        let answer = match refusal(&request, &connection, port) {
            Some(refusal) => Either::Left(ready(refusal)),
            None => {
                Either::Right(kit::http::serve(&connection.client, request.map(Body::new), &route))
            }
        };
        answer.map(Ok::<_, Infallible>)
    });
    // An error here is the client's: it broke off, or does not speak HTTP.
    if !is_http2 {
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(HEAD_MAX);
        builder.max_header_size(HEAD_BYTES_MAX as usize);
        builder.keep_alive(!connection.client.is_over_limit());
        let served = builder.serve_connection(TokioIo::new(stream), service).with_upgrades();
        return connection.client.serve_until_stop(served, |it| it.graceful_shutdown()).await;
    }
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.timer(TokioTimer::new()).keep_alive_interval(PING_AFTER).keep_alive_timeout(PING_AFTER);
    builder.max_concurrent_streams(STREAMS_MAX).max_header_list_size(HEAD_BYTES_MAX);
    let unused = async {
        if connection.client.is_over_limit() {
            return sleep(HEAD_MAX).await;
        }
        sleep(FIRST_REQUEST_MAX).await;
        if used.load(Ordering::Relaxed) {
            std::future::pending().await
        }
    };
    let served = builder.serve_connection(TokioIo::new(stream), service);
    tokio::select! {
        () = connection.client.serve_until_stop(served, |it| it.graceful_shutdown()) => {}
        () = unused => {}
    }
}
