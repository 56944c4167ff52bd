//! HTTP beside the client protocols: health, metrics, data, and a page to look at them.
//!
//! It runs on a thread and a runtime of its own, so that a scrape never stands in a node's way, and
//! reaches the nodes through [`runtime::Cluster`] handles.
//!
//! | path | answers |
//! | --- | --- |
//! | `/` | the web page; see [`page`] |
//! | `/livez` | 200 if the node's thread answers: otherwise restart the process |
//! | `/startupz` | 200 once the node was ready for the first time |
//! | `/readyz` | 200 if requests can be served; `?verbose` lists every check |
//! | `/metrics` | numbers for Prometheus, in base units |
//! | `/v1/status` | the cluster at a glance; see [`status`] |
//! | `/v1/redis` | Redis' commands; see [`redis`] |
//! | `/v1/buckets` | buckets besides the sixteen databases; see [`buckets`] |
//! | `/v1/tree` | the coordination tree; see [`tree`] |
//! | `/v1/ids/…` | new ids; see [`ids`] |
//! | `/v1/k2v/…` | buckets without a leader; see [`k2v`] |
//! | `/v1/watch` | changes of keys; see [`watch`] |
//! | `/commands/…` | what ZooKeeper's exporters ask for; see [`commands`] |
//!
//! What clients have stored is shown and changed only below `/v1`, as the user's rules allow; [`password`]
//! finds out who asks. Health, metrics and the page's own files need no login: who must
//! not see the numbers, or use them up, must not reach the port. On a loopback port the Host header is
//! checked, too. A web page that has its own name resolve to 127.0.0.1 (DNS rebinding) would otherwise read
//! what only local programs should; its requests carry that name, and are refused.

mod arrival;
mod buckets;
mod commands;
mod events;
mod health;
mod history;
mod host;
mod ids;
mod k2v;
mod metrics;
mod page;
mod password;
mod problems;
mod process;
mod redis;
mod status;
mod talk;
mod traced;
mod tree;
mod watch;

use api::trace::Context;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use base::Bytes;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use runtime::Cluster;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use wire::visitor::{Pass, Visitor};

/// How long a client may take to send its request's head.
const HEAD_MAX: Duration = Duration::from_secs(5);
/// How long a connection may live: health checks and scrapes are short.
const CONNECTION_MAX: Duration = Duration::from_secs(300);
/// Bytes of a request's head.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// How HTTP is served.
#[derive(Clone, Debug)]
pub struct Options {
    /// Names besides localhost under which a loopback port may be asked. Default none.
    pub hosts: Vec<String>,
    /// What clients must say before they see what is stored. Default: none, everybody may.
    pub password: Option<Bytes>,
    /// What this server, the doors with TLS and the nodes' gateways know each other by. Default: none, for
    /// gateways that know no users.
    pub pass: Option<Pass>,
    /// While this is true ids are for everybody, and no gateway is asked about them. Default: false.
    pub ids_open: Arc<AtomicBool>,
    /// Whether others reach a loopback port all the same, through a proxy. Default: no.
    pub behind: bool,
    /// Connections at a time. Default 256; further ones wait to be accepted.
    pub connections_max: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            hosts: Vec::new(),
            password: None,
            pass: None,
            ids_open: Arc::default(),
            behind: false,
            connections_max: 256,
        }
    }
}

/// What every request handler has.
pub(crate) struct Site {
    nodes: Vec<Cluster>,
    /// Whether the Host header is checked, and which names pass.
    guarded: bool,
    hosts: Vec<String>,
    password: Option<Bytes>,
    pass: Option<Pass>,
    ids_open: Arc<AtomicBool>,
    /// Every node was ready once.
    started: AtomicBool,
    history: history::History,
    /// When this process began to serve, in milliseconds since the Unix epoch.
    since_ms: u64,
}

impl Site {
    /// What a conversation with a gateway begins with.
    fn introduction(&self, visitor: &Visitor) -> Vec<u8> {
        self.pass.as_ref().map(|pass| visitor.write(pass)).unwrap_or_default()
    }
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client {
    from: SocketAddr,
    /// Where its steps belong, if it is traced.
    trace: Option<Context>,
}

/// A running HTTP server. Dropping it ends it.
#[derive(Debug)]
pub struct Web {
    address: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// Serves HTTP on `listener` about these nodes, which run in this process.
pub fn start(listener: TcpListener, nodes: Vec<Cluster>, options: Options) -> io::Result<Web> {
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    let site = Arc::new(Site {
        nodes,
        guarded: address.ip().is_loopback() && !options.behind,
        hosts: options.hosts,
        password: options.password,
        pass: options.pass,
        ids_open: options.ids_open,
        started: AtomicBool::new(false),
        history: history::History::default(),
        since_ms: status::now_ms(),
    });
    let router = router(Arc::clone(&site));
    let (stop, stopped) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let thread = std::thread::Builder::new().name("web".into()).spawn(move || {
        let served = runtime.block_on(async {
            tokio::select! {
                served = serve(listener, router, options.pass, options.connections_max) => served,
                () = history::keep(site) => Ok(()),
                _ = stopped => Ok(()),
            }
        });
        if let Err(error) = served {
            tracing::error!(%error, "HTTP is not served any more");
        }
    })?;
    Ok(Web { address, stop: Some(stop), thread: Some(thread) })
}

impl Web {
    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn router(site: Arc<Site>) -> Router {
    Router::new()
        .route("/v1/status", get(status::status))
        .route("/livez", get(health::live))
        .route("/startupz", get(health::started))
        .route("/readyz", get(health::ready))
        .route("/metrics", get(metrics::all))
        .merge(page::routes())
        .merge(redis::routes())
        .merge(buckets::routes())
        .merge(tree::routes())
        .merge(ids::routes())
        .merge(k2v::routes())
        .merge(commands::routes())
        .merge(watch::routes())
        .fallback(page::nothing)
        .layer(from_fn_with_state(Arc::clone(&site), traced::trace))
        .layer(from_fn_with_state(Arc::clone(&site), guard))
        .with_state(site)
}

/// Refuses requests under names that a loopback port does not have.
async fn guard(State(site): State<Arc<Site>>, mut request: Request, next: Next) -> Response {
    arrival::mark(&mut request);
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.or(request.uri().host()).unwrap_or_default();
    if site.guarded && !host::is_local(host, &site.hosts) {
        let text = "this port is for local programs: ask it as localhost or by its address, or \
                    add the name to the hosts of the HTTP options\n";
        return (StatusCode::MISDIRECTED_REQUEST, text).into_response();
    }
    next.run(request).await
}

async fn serve(
    listener: TcpListener,
    router: Router,
    pass: Option<Pass>,
    connections_max: usize,
) -> io::Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let room = Arc::new(Semaphore::new(connections_max));
    loop {
        let Ok(place) = Arc::clone(&room).acquire_owned().await else { return Ok(()) };
        let (mut stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "an HTTP client could not be accepted");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let router = router.clone();
        tokio::spawn(async move {
            let visitor = arrival::visitor(&mut stream, address, pass);
            let Ok(Some(visitor)) = tokio::time::timeout(HEAD_MAX, visitor).await else { return };
            let client = Client { from: visitor.address, trace: None };
            let service =
                TowerToHyperService::new(router.layer((Extension(client), Extension(visitor))));
            let connection = hyper::server::conn::http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(HEAD_MAX)
                .max_buf_size(HEAD_BYTES_MAX)
                .serve_connection(TokioIo::new(stream), service);
            // A client that breaks off or takes for ever is its own trouble.
            let _ = tokio::time::timeout(CONNECTION_MAX, connection).await;
            drop(place);
        });
    }
}
