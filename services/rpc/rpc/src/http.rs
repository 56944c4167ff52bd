//! HTTP routes: the IDL files, and the methods with their call counts for the web page.

use crate::Server;
use crate::proto::{METHODS, comment};
use axum::extract::{Request, State};
use axum::routing::get;
use axum::{Json, Router};
use kit::Denied;
use serde_json::{Value, json};
use std::sync::Arc;

const PROTO: &str = include_str!("../../../../api/underpin/v1/underpin.proto");
const THRIFT: &str = include_str!("../../../../api/underpin.thrift");

pub fn routes(server: &Arc<Server>) -> Router {
    Router::new()
        .route("/v1/rpc", get(methods))
        .route("/v1/rpc/underpin.proto", get(async || PROTO))
        .route("/v1/rpc/underpin.thrift", get(async || THRIFT))
        .with_state(Arc::clone(server))
}

async fn methods(
    State(server): State<Arc<Server>>,
    request: Request,
) -> Result<Json<Value>, Denied> {
    let (head, _) = request.into_parts();
    server.context.login_request(&head.headers, &head.extensions).await?;
    let methods = METHODS.iter().map(|method| {
        json!({
            "name": method.name(),
            "description": comment(method.descriptor.path()).join(" "),
            "grpc_calls": server.metrics.grpc.calls(method).get(),
            "thrift_calls": server.metrics.thrift.calls(method).get(),
        })
    });
    Ok(Json(json!({ "methods": methods.collect::<Vec<_>>() })))
}
