//! Refuses the requests for data while the cluster is [closed](kit::standby).

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use kit::http::{failure, is_grpc};
use kit::standby::{Gate, REFUSAL};

/// The same routes, which fail while the gate is closed.
pub fn unless_closed<S: Clone + Send + Sync + 'static>(routes: Router<S>, gate: Gate) -> Router<S> {
    routes.layer(from_fn_with_state(gate, screen))
}

async fn screen(State(gate): State<Gate>, request: Request, next: Next) -> Response {
    let is_grpc = is_grpc(request.headers());
    if gate.is_closed() {
        return failure(is_grpc, true, REFUSAL);
    }
    let response = next.run(request).await;
    // The primary's last point may lack this write.
    if gate.is_closed() { failure(is_grpc, false, REFUSAL) } else { response }
}
