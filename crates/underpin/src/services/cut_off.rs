//! Sends RocketMQ's clients away from a node that is cut off from the majority.
//!
//! They stay with an address for as long as they can connect to it, whatever its calls return. So
//! their call fails with UNAVAILABLE, its connection is closed, and their host is refused for a
//! while. The other gRPC services say in their own errors and health checks that the node is cut off.

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use handle::db::Database;
use kit::{Connection, StreamHandler};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How long a host is refused, unless the node reaches the majority sooner.
const REFUSED_FOR: Duration = Duration::from_secs(5);
/// How long the answers get to leave before their connection is closed.
const LINGER: Duration = Duration::from_millis(100);
const WHY: &str = "this node cannot reach a majority of the nodes; use another one";

struct Guard {
    db: Database,
    /// The connections that were sent away, and when.
    dismissed: watch::Sender<BTreeMap<SocketAddr, Instant>>,
}

/// Serves the gRPC port with these routes.
pub fn grpc_handler(db: &Database, routes: Router) -> StreamHandler {
    let guard = Arc::new(Guard { db: db.clone(), dismissed: watch::Sender::default() });
    let serve = web::serve::grpc_handler(routes.layer(from_fn_with_state(guard.clone(), screen)));
    Arc::new(move |stream, connection| {
        let (guard, client, opened_at) = (Arc::clone(&guard), connection.address, Instant::now());
        let served = (!guard.refuses(client)).then(|| serve(stream, connection));
        Box::pin(async move {
            let Some(served) = served else { return };
            let dismissed = async {
                let mut all = guard.dismissed.subscribe();
                drop(all.wait_for(|all| all.get(&client).is_some_and(|at| *at >= opened_at)).await);
                tokio::time::sleep(LINGER).await;
            };
            tokio::select! {
                () = served => {}
                () = dismissed => {}
            }
        })
    })
}

async fn screen(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let client = request.extensions().get::<Connection>().map(|connection| connection.address);
    let Some(client) = client.filter(|_| guard.db.is_cut_off() && is_rocketmq(&request)) else {
        return next.run(request).await;
    };
    guard.dismissed.send_modify(|all| {
        all.retain(|_, at| at.elapsed() < REFUSED_FOR);
        all.insert(client, Instant::now());
    });
    kit::http::failure(true, true, WHY)
}

fn is_rocketmq(request: &Request) -> bool {
    request.uri().path().starts_with("/apache.rocketmq.")
}

impl Guard {
    fn refuses(&self, client: SocketAddr) -> bool {
        let is_recent = |(other, at): (&SocketAddr, &Instant)| {
            other.ip() == client.ip() && at.elapsed() < REFUSED_FOR
        };
        self.db.is_cut_off() && self.dismissed.borrow().iter().any(is_recent)
    }
}
