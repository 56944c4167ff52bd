//! The lab's routes, and the server of `underpin lab`.

use crate::json;
use crate::scenes::Request;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use kit::{Context, Denied};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

/// The files of the tab.
pub const FILES: &[(&str, &str)] = &[
    ("lab.css", include_str!("../page/lab.css")),
    ("lab.js", include_str!("../page/lab.js")),
    ("lab-diagram.js", include_str!("../page/lab-diagram.js")),
    ("lab-dom.js", include_str!("../page/lab-dom.js")),
    ("lab-panels.js", include_str!("../page/lab-panels.js")),
    ("lab-player.js", include_str!("../page/lab-player.js")),
    ("lab-run.js", include_str!("../page/lab-run.js")),
    ("lab-stage.js", include_str!("../page/lab-stage.js")),
];

/// What takes the place of a node's web page around the tab.
const FRAME: &[(&str, &str)] = &[
    ("api.js", include_str!("../page/standalone/api.js")),
    ("main.js", include_str!("../page/standalone/main.js")),
];
const INDEX: &str = include_str!("../page/standalone/index.html");
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'";
const CONNECTIONS_MAX: usize = 256;

/// The routes below `/v1/lab`. On a node, they need a login but no permission.
pub fn api(node: Option<Context>) -> Router {
    // One run at a time, so that the lab takes at most one core from a node.
    let routes = Router::new()
        .route("/v1/lab/scenes", get(async || Json(json::scenes())))
        .route("/v1/lab/run", get(run))
        .with_state(Arc::new(Semaphore::new(1)));
    match node {
        Some(context) => routes.route_layer(middleware::from_fn_with_state(context, log_in)),
        None => routes,
    }
}

/// Serves the page and the routes without a cluster, until the process ends.
pub async fn serve(listener: TcpListener) -> ! {
    let routes = api(None)
        .route("/", get(async || page("text/html; charset=utf-8", INDEX)))
        .route("/page/{name}", get(file))
        .route("/favicon.ico", get(async || StatusCode::NO_CONTENT));
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let slot = slots.clone().acquire_owned().await;
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let connection = hyper::server::conn::http1::Builder::new()
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes.clone()));
        tokio::spawn(async move { drop((connection.await, slot)) });
    }
}

async fn log_in(
    State(context): State<Context>,
    request: axum::extract::Request,
    next: Next,
) -> Result<Response, Denied> {
    let (head, body) = request.into_parts();
    context.login_request(&head.headers, &head.extensions).await?;
    Ok(next.run(axum::extract::Request::from_parts(head, body)).await)
}

async fn run(
    State(turn): State<Arc<Semaphore>>,
    Query(parameters): Query<Vec<(String, String)>>,
) -> Result<Response, (StatusCode, String)> {
    let wrong = |why| (StatusCode::BAD_REQUEST, format!("{why}\n"));
    let request = Request::parse(&parameters).map_err(wrong)?;
    let turn = turn.acquire_owned().await;
    let simulation = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        request.run().map(|trace| Json(json::run(&request, &trace)).into_response())
    });
    let failed = |error| (StatusCode::INTERNAL_SERVER_ERROR, format!("the run failed: {error}\n"));
    simulation.await.map_err(failed)?.map_err(wrong)
}

async fn file(Path(name): Path<String>) -> Response {
    match FILES.iter().chain(FRAME).find(|(known, _)| *known == name) {
        Some((_, text)) if name.ends_with(".css") => page("text/css; charset=utf-8", text),
        Some((_, text)) => page("text/javascript; charset=utf-8", text),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

fn page(content_type: &'static str, text: &'static str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, text).into_response()
}
