//! HTTP beside the client protocols: health, metrics, data, and a page to look at them.
//!
//! It runs on the services' runtime, so that a scrape never stands in a node's way, and reaches the node
//! through a [`runtime::Cluster`] handle. Services add their routes, tabs and metrics ([`Services`]).
//!
//! | path | answers |
//! | --- | --- |
//! | `/` | the web page; see [`page`] |
//! | `/livez` | 200 if the node's thread answers: otherwise restart the process |
//! | `/startupz` | 200 once the node was ready for the first time |
//! | `/readyz` | 200 if requests can be served; `?verbose` lists every check |
//! | `/metrics` | numbers for Prometheus, in base units |
//! | `/v1/session` | the logins of the web page; see [`session`] |
//! | `/v1/permissions` | what the user who asks may do; see [`permissions`] |
//! | `/v1/status` | the cluster at a glance; see [`status`] |
//! | `/v1/overview` | the load of all nodes; see [`overview`] |
//! | `/v1/usage` | the sizes of tables, topics, buckets and caches; see [`usage`] |
//! | `/v1/backups` | the ages of the last backup and of the archives; see [`backups`] |
//! | `/v1/nodes/…/safe-to-stop` | whether a node may stop; see [`stopping`] |
//! | `/v1/redis` | Redis' commands; see [`redis`] |
//! | `/v1/buckets` | buckets besides the sixteen databases; see [`buckets`] |
//! | `/v1/tree` | the coordination tree; see [`tree`] |
//! | `/v1/ids/…` | new ids; see [`ids`] |
//! | `/v1/k2v/…` | buckets without a leader; see [`k2v`] |
//! | `/v1/watch` | changes of keys; see [`watch`] |
//! | `/commands/…` | what ZooKeeper's exporters ask for; see [`commands`] |
//!
//! What clients have stored is shown and changed only below `/v1`, as the user's rules allow; [`password`]
//! finds out who asks. Health checks and the page's own files need no login, and metrics need one only
//! if the [`Options`] say so. On a loopback port the Host header is
//! checked, too. A web page that has its own name resolve to 127.0.0.1 (DNS rebinding) would otherwise read
//! what only local programs should; its requests carry that name, and are refused.

mod arrival;
mod backups;
mod buckets;
mod closed;
mod commands;
mod events;
mod exchange;
mod health;
mod history;
mod host;
mod ids;
mod k2v;
mod metrics;
mod openapi;
mod overview;
mod page;
mod password;
mod paused;
mod permissions;
mod problems;
mod process;
mod redis;
pub mod serve;
mod session;
mod session_end;
mod status;
mod stopping;
mod traced;
mod tree;
mod upkeep;
mod usage;
mod watch;

pub use closed::unless_closed;
pub use password::LoginQueues;
pub use permissions::Permissions;
pub use problems::{Check, Problem, Severity, problem};
pub use session::{Session, Sessions};
pub use upkeep::Certificates;

use api::trace::Context;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use base::Bytes;
use kit::Connection;
use kit::resources::tasks::supervise;
use runtime::Cluster;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The header with which the web page marks the requests that it sends by itself.
const BACKGROUND: &str = "underpin-background";

/// How HTTP is served.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Names besides localhost under which a loopback port may be asked. Default none.
    pub hosts: Vec<String>,
    /// What clients must say before they see what is stored. Default: none, everybody may.
    pub password: Option<Bytes>,
    /// Whether the node's gateways know users. Default: no.
    pub has_users: bool,
    /// Where logins with the cluster's password wait. Default: nowhere.
    pub login_queues: Option<Arc<dyn LoginQueues>>,
    /// While this is true, no gateway has a rule or an audit log to apply to a request. Default: false.
    pub is_unruled: Arc<AtomicBool>,
    /// Whether a request for IDs without a login counts as one of `default`, whatever `password` and
    /// `exposed` say. Default: no.
    pub ids_for_anyone: kit::Live<bool>,
    /// Whether other machines can reach one of the ports that serve HTTP. Default: no.
    pub exposed: bool,
    /// Whether `/metrics` needs a login. Default: no.
    pub metrics_need_login: kit::Live<bool>,
    /// The certificates whose expiry is watched. Default: none.
    pub certificates: Option<Arc<dyn Certificates>>,
    /// The users' rules. Default: none.
    pub permissions: Option<Arc<dyn Permissions>>,
    /// The ports of HTTP and HTTPS, which the other nodes' pages name. Default: none.
    pub ports: (Option<u16>, Option<u16>),
}

/// What the services add.
#[derive(Debug, Default)]
pub struct Services {
    /// Their declarations, for the tabs of the page.
    pub all: &'static [kit::Service],
    /// Their routes.
    pub routes: Router,
    /// Those that are also served while the cluster is closed.
    pub maintenance: Router,
    /// Their metrics.
    pub metrics: kit::metrics::Registry,
    /// Calls to the other nodes. Without them, the overview covers only this node.
    pub peers: Option<kit::Peers>,
    /// The users. Without them, no quota applies.
    pub context: Option<kit::Context>,
    /// What signs the sessions of the web page. Without it, there are none.
    pub sessions: Option<Arc<dyn Sessions>>,
    /// What else is asked for the problems of `/v1/status`.
    pub checks: Vec<Arc<dyn Check>>,
}

/// What every request handler has.
pub(crate) struct Site {
    nodes: Vec<Cluster>,
    /// Whether the Host header is checked, and which names pass.
    guarded: bool,
    hosts: Vec<String>,
    password: Option<Bytes>,
    has_users: bool,
    login_queues: Option<Arc<dyn LoginQueues>>,
    is_unruled: Arc<AtomicBool>,
    ids_for_anyone: kit::Live<bool>,
    metrics_need_login: kit::Live<bool>,
    sessions: Option<Arc<dyn Sessions>>,
    permissions: Option<Arc<dyn Permissions>>,
    /// Every node was ready once.
    started: AtomicBool,
    history: history::History,
    reporter: Arc<overview::Reporter>,
    upkeep: Arc<upkeep::Upkeep>,
    usage: usage::Gauges,
    checks: Vec<Arc<dyn Check>>,
    paused: paused::Paused,
    peers: Option<kit::Peers>,
    /// When this process began to serve, in milliseconds since the Unix epoch.
    since_ms: u64,
    files: page::Files,
    service_metrics: kit::metrics::Registry,
    context: Option<kit::Context>,
}

impl Site {
    /// Whether the cluster serves clients, and why not.
    fn state(&self) -> kit::standby::State {
        self.context.as_ref().map(|it| it.gate().state()).unwrap_or_default()
    }
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client {
    from: SocketAddr,
    /// See [`Connection::is_address_known`].
    is_address_known: bool,
    /// Where its steps belong, if it is traced.
    trace: Option<Context>,
    /// The web page has sent it by itself, so it stays out of the slow log.
    background: bool,
    /// The incarnation of its user, if it has a session.
    incarnation: Option<u64>,
}

/// All routes of a node's HTTP port, for [`serve::handler`]. Call it inside a tokio runtime: it spawns
/// the tasks that sample the page's charts.
pub fn site(node: Cluster, options: Options, services: Services) -> Router {
    let reporter = overview::Reporter::new(node.clone(), services.metrics.clone(), options.ports);
    overview::start(&reporter, services.peers.as_ref());
    let db = services.context.as_ref().map(|context| context.database().clone());
    let gate = services.context.as_ref().map(|it| it.gate().clone()).unwrap_or_default();
    let data = tree::routes().merge(ids::routes()).merge(k2v::routes()).merge(watch::routes());
    let data = data.route("/v1/usage", get(usage::show));
    let data = data.route("/v1/usage/disks", get(usage::disks::show));
    services.context.iter().for_each(|context| usage::disks::answer_other_nodes(&node, context));
    let of_services = unless_closed(services.routes, gate.clone()).merge(services.maintenance);
    let site = Arc::new(Site {
        upkeep: upkeep::Upkeep::start((node.node(), db), options.certificates, &services.metrics),
        usage: usage::Gauges::new(&services.metrics),
        paused: paused::Paused::default(),
        nodes: vec![node],
        guarded: !options.exposed,
        hosts: options.hosts,
        password: options.password,
        has_users: options.has_users,
        login_queues: options.login_queues,
        is_unruled: options.is_unruled,
        ids_for_anyone: options.ids_for_anyone,
        metrics_need_login: options.metrics_need_login,
        sessions: services.sessions,
        permissions: options.permissions,
        checks: services.checks,
        started: AtomicBool::new(false),
        history: history::History::default(),
        reporter,
        peers: services.peers,
        since_ms: status::now_ms(),
        files: page::Files::new(services.all),
        service_metrics: services.metrics,
        context: services.context,
    });
    let sampled = Arc::clone(&site);
    tokio::spawn(supervise("history", move || history::keep(Arc::clone(&sampled))));
    Router::new()
        .route("/v1/session", get(session::show).post(session::begin).delete(session::end))
        .route("/v1/permissions", post(permissions::show))
        .route("/v1/status", get(status::status))
        .route("/v1/backups", get(backups::ages))
        .route("/v1/overview", get(overview::overview))
        .route("/v1/nodes/{node}/safe-to-stop", get(stopping::safe_to_stop))
        .route("/livez", get(health::live))
        .route("/startupz", get(health::started))
        .route("/readyz", get(health::ready))
        .route("/metrics", get(metrics::all))
        .merge(openapi::routes(
            services.all.iter().map(|it| it.openapi).filter(|it| !it.is_empty()),
        ))
        .merge(page::routes())
        .merge(redis::routes())
        .merge(buckets::routes())
        .merge(commands::routes())
        .merge(unless_closed(data, gate))
        .route("/v1/tree/session", post(tree::session))
        .with_state(Arc::clone(&site))
        .merge(of_services.layer(from_fn(password::refuse_other_sites)))
        .fallback(page::nothing)
        .layer(from_fn_with_state(site, guard))
}

/// Notes who a request comes from, and refuses it under a name that a loopback port does not have.
async fn guard(State(site): State<Arc<Site>>, mut request: Request, next: Next) -> Response {
    let session = match session::resume(&site, &mut request).await {
        Ok(session) => session,
        Err(refusal) => return refusal.into_response(),
    };
    let connection = request.extensions_mut().get_mut::<Connection>().expect("`serve` adds it");
    // Without the check of the Host header, a page of another site could reach a loopback port too.
    connection.exposed |= !site.guarded;
    let (from, incarnation) = (connection.address, connection.certified_incarnation);
    let is_address_known = connection.is_address_known;
    let background = request.headers().contains_key(BACKGROUND);
    let client = Client { from, is_address_known, trace: None, background, incarnation };
    request.extensions_mut().insert(client);
    arrival::mark(&mut request);
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    if site.guarded && !host::is_local(host.unwrap_or_default(), &site.hosts) {
        let text = "this port is for local programs: ask it as localhost or by its address, or \
                    add the name to the hosts of the HTTP options\n";
        return (StatusCode::MISDIRECTED_REQUEST, text).into_response();
    }
    let trace = traced::begin(&mut request);
    let response = match session {
        // Boxed, so that other requests do not carry its state.
        Some(held) => {
            let is_read = request.method().is_safe();
            Box::pin(held.serve(is_read, answer(&site, request, next))).await
        }
        None => answer(&site, request, next).await,
    };
    if let Some(trace) = trace {
        trace.end(&site.nodes[0], response.status());
    }
    response
}

async fn answer(site: &Site, request: Request, next: Next) -> Response {
    match site.context.as_ref().filter(|_| counts_for_quota(request.uri().path())) {
        Some(context) => kit::quota::serve_http(context, request, next).await,
        None => next.run(request).await,
    }
}

/// Monitoring and the page's own files work whatever the quota of `default` is.
fn counts_for_quota(path: &str) -> bool {
    let first = path.split('/').nth(1).unwrap_or_default();
    !matches!(first, "" | "livez" | "readyz" | "startupz" | "metrics" | "commands" | "page")
        && !matches!(path, "/v1/status" | "/v1/overview" | "/v1/session" | "/favicon.ico")
        && !matches!(path, "/v1/permissions" | "/v1/backups")
}
