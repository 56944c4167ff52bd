//! Sends the clients of the gRPC port away from a node that is cut off from the majority.
//!
//! They stay with an address for as long as they can connect to it, whatever its calls return. So
//! their call fails with UNAVAILABLE, its connection is closed, and their host is refused.
//!
//! RocketMQ's clients can do nothing here, and are refused for a while. Others may want weak reads
//! or leaderless buckets, so they are refused once. If they come back, they have no other address,
//! and may stay.

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use handle::db::Database;
use kit::{Connection, StreamHandler};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How long a host is refused, unless the node reaches the majority sooner.
const REFUSED_FOR: Duration = Duration::from_secs(5);
/// How long the answers get to leave before their connection is closed.
const LINGER: Duration = Duration::from_millis(100);
/// How long a connection may stay that was opened while the node was cut off.
const SPARED_FOR: Duration = Duration::from_secs(600);
const UNAVAILABLE: &str = "14";
const WHY: &str = "this node cannot reach a majority of the nodes; use another one";

struct Guard {
    db: Database,
    /// For each open connection, the last call that has failed because the node is cut off.
    failures: Mutex<BTreeMap<SocketAddr, watch::Sender<Option<Failure>>>>,
    /// The hosts whose connections were closed for that.
    dismissed: Mutex<Vec<(IpAddr, Failure)>>,
}

#[derive(Clone, Copy)]
struct Failure {
    at: Instant,
    is_rocketmq: bool,
}

/// Removes a connection from [`Guard::failures`] when it ends.
struct Registration<'a>(&'a Guard, SocketAddr);

/// Serves the gRPC port with these routes.
pub fn grpc_handler(db: &Database, routes: Router) -> StreamHandler {
    let (failures, dismissed) = Default::default();
    let guard = Arc::new(Guard { db: db.clone(), failures, dismissed });
    let serve = web::serve::grpc_handler(routes.layer(from_fn_with_state(guard.clone(), screen)));
    Arc::new(move |stream, connection| {
        let (guard, client) = (Arc::clone(&guard), connection.address);
        let served = (!guard.refuses(client.ip())).then(|| serve(stream, connection));
        Box::pin(async move {
            let Some(served) = served else { return };
            tokio::select! {
                biased;
                () = guard.dismissal(client) => {}
                () = served => {}
            }
        })
    })
}

async fn screen(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let client = request.extensions().get::<Connection>().map(|connection| connection.address);
    let is_rocketmq = request.uri().path().starts_with("/apache.rocketmq.");
    let response = match is_rocketmq && guard.db.is_cut_off() {
        true => kit::http::failure(true, true, WHY),
        false => next.run(request).await,
    };
    let has_failed = response.headers().get("grpc-status").is_some_and(|it| it == UNAVAILABLE);
    if let Some(client) = client.filter(|_| has_failed && guard.db.is_cut_off())
        && let Some(last) = lock(&guard.failures).get(&client)
    {
        last.send_replace(Some(Failure { at: Instant::now(), is_rocketmq }));
    }
    response
}

impl Guard {
    /// Returns when a connection that has just been opened is to be closed.
    async fn dismissal(&self, client: SocketAddr) {
        let (opened_at, _registration) = (Instant::now(), Registration(self, client));
        let mut failures = lock(&self.failures).entry(client).or_default().subscribe();
        let spared_until = if self.db.is_cut_off() { opened_at + SPARED_FOR } else { opened_at };
        let counts = |it: &Failure| it.at >= if it.is_rocketmq { opened_at } else { spared_until };
        let found = failures.wait_for(|last| last.as_ref().is_some_and(counts));
        let failure = found.await.expect("the guard has the sender").expect("a call has failed");
        self.recently_dismissed().push((client.ip(), failure));
        tokio::time::sleep(LINGER).await;
    }

    fn refuses(&self, host: IpAddr) -> bool {
        if !self.db.is_cut_off() {
            return false;
        }
        let mut dismissed = self.recently_dismissed();
        let Some(at) = dismissed.iter().position(|it| it.0 == host) else { return false };
        if !dismissed[at].1.is_rocketmq {
            dismissed.remove(at);
        }
        true
    }

    fn recently_dismissed(&self) -> MutexGuard<'_, Vec<(IpAddr, Failure)>> {
        let mut dismissed = lock(&self.dismissed);
        dismissed.retain(|(_, failure)| failure.at.elapsed() < REFUSED_FOR);
        dismissed
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let mut failures = lock(&self.0.failures);
        // A new connection may already have the same address.
        if failures.get(&self.1).is_some_and(watch::Sender::is_closed) {
            failures.remove(&self.1);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
