//! Starts the services of a node, and serves their listeners: HTTP, gRPC and those of single services.

use super::host::{Access, NodeHost};
use super::nodes::{Advertised, Listeners};
use super::port::GATEWAYS;
use super::{
    Port, RedisSurroundings, SENTINEL, Threads, sentinel, slow_commands, standby, traffic, usage,
};
use crate::differences::Differences;
use crate::proxies::ByListener;
use crate::settings::{ForGateways, Keeper, after_first_reading};
use crate::tls::{self, Handler, ListenerConfig, Protocol};
use crate::users::logouts::Logouts;
use crate::users::sessions::{Sessions, Signer};
use axum::Router;
use gateway::resp::SlowCommands;
use kit::cli::report::{Exit, Failed};
use kit::standby::Gate;
use kit::{Context, GRPC, Host, Listener, Peers, Service, Settings};
use resources::Resources;
use resources::connections::{Pool, Share};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;

/// The listener of the web page and the HTTP API.
const HTTP: Listener = Listener {
    name: "http",
    protocol: "HTTP",
    default_port: 8080,
    refusal: b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
    when_closed: b"",
    serves_over_limit: true,
};

/// The bound ports without TLS, by the name of their listener. `http` is among them.
pub type Sockets = BTreeMap<&'static str, TcpListener>;

/// What the services of a node are started with.
pub struct Start<'a> {
    /// The node.
    pub server: &'a runtime::Server,
    /// The services' declarations.
    pub all: &'static [Service],
    /// The threads that run them.
    pub threads: Threads,
    /// Who may connect.
    pub access: Access,
    /// The ports without TLS.
    pub sockets: Sockets,
    /// The ports with TLS.
    pub tls: Option<tls::Setup>,
    /// The proxies in front of the ports.
    pub proxies: ByListener,
    /// The addresses that clients are told instead of the bound ones.
    pub advertised: Advertised,
    /// What the Redis gateway asks.
    pub surroundings: Arc<RedisSurroundings>,
    /// The entries of its slow log.
    pub slow_commands: Arc<SlowCommands>,
    /// The connections of the Redis gateway, and those of ZooKeeper's.
    pub gateway_shares: [Share; 2],
    /// The parent of the services' directories.
    pub directory: PathBuf,
    /// Whether this is `underpin dev`.
    pub dev: bool,
    /// The node's settings.
    pub settings: Settings,
    /// What the gateways ask about those.
    pub for_gateways: Arc<ForGateways>,
    /// How HTTP is served.
    pub web: web::Options,
    /// What signs the sessions of the web page.
    pub signer: Signer,
    /// The settings that must not differ, as the other nodes are told.
    pub compared: kit::Live<base::Bytes>,
    /// The connections of the process.
    pub connections: Pool,
    /// How many of them one listener may have.
    pub connections_max: usize,
    /// The memory budget of the services' requests.
    pub request_memory_bytes: usize,
    /// Seconds of silence after which TCP asks whether a client is still there; 0 means never.
    pub keepalive_s: u64,
}

/// The running services of a node. Dropping it closes their ports. Their other tasks end with the
/// threads, once no node uses those any more.
pub struct Running {
    host: Arc<NodeHost>,
    listeners: Mutex<JoinSet<()>>,
    threads: Threads,
    limits: Settings,
}

impl Running {
    /// Starts every service, and serves the ports.
    pub fn start(start: Start) -> Result<Running, Failed> {
        let (threads, limits, mut listeners) =
            (start.threads.clone(), start.settings.section("limits"), JoinSet::new());
        let entered = threads.handle().enter();
        let host = serve(start, &mut listeners)?;
        drop(entered);
        Ok(Running { host, listeners: Mutex::new(listeners), threads, limits })
    }

    /// Lets the services release what they hold and hand their roles over, while the node still
    /// runs. After the wait for clients, it takes a few seconds at most.
    pub fn prepare_stop(&self) {
        let listeners =
            std::mem::take(&mut *self.listeners.lock().unwrap_or_else(PoisonError::into_inner));
        let drain = Duration::from_secs(self.limits.number("drain_s"));
        self.threads.handle().block_on(self.host.prepare_stop(listeners, drain));
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _entered = self.threads.handle().enter();
        self.host.hooks().clear();
    }
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Running").field(&self.host.node()).finish()
    }
}

fn serve(start: Start, tasks: &mut JoinSet<()>) -> Result<Arc<NodeHost>, Failed> {
    let Start { server, all, access, sockets, tls, advertised, directory, dev, .. } = start;
    let Start { settings, web, connections, connections_max, keepalive_s, proxies, .. } = start;
    let gateways = GATEWAYS.into_iter().zip(server.client_addresses().iter().copied());
    let bound = sockets.iter().filter_map(|(name, it)| Some((*name, it.local_addr().ok()?)));
    let listeners = Listeners {
        plain: gateways.chain(bound).collect(),
        tls: tls.as_ref().map(|tls| tls.listeners.clone()).unwrap_or_default(),
        advertised,
    };
    let book = access.policy.book.clone();
    let sentinel_address = listeners.plain.get(SENTINEL.name).copied();
    let built_in = [HTTP].into_iter().chain(sentinel_address.map(|_| SENTINEL));
    let declared = Vec::from_iter(super::listeners(all).into_iter().chain(built_in));
    let resources = Resources::new(start.request_memory_bytes, declared.len());
    let host = NodeHost::new(server, all, access, &listeners, directory, dev, resources.clone());
    let host = Arc::new(host);
    let keeper = Keeper::start(host.clone(), server.cluster(), settings.clone(), tasks);
    start.for_gateways.connect(&keeper);
    let port = |listener: Listener| {
        let (share, resources) = (connections.share(connections_max), resources.clone());
        // These refuse single requests.
        let stays_open = [HTTP.name, GRPC.name, SENTINEL.name].contains(&listener.name);
        let gate = if stays_open { Gate::default() } else { host.hooks().gate().clone() };
        // Health checks over HTTP do not wait.
        let first_reading = (listener != HTTP).then(|| keeper.first_reading.clone());
        (listener.name, Port { listener, share, resources, gate, first_reading })
    };
    let ports: BTreeMap<_, _> = declared.into_iter().map(port).collect();
    start.surroundings.connect(&host);
    let shares = ports.iter().map(|(name, port)| (*name, port.share.clone()));
    let shares = shares.chain(GATEWAYS.into_iter().zip(start.gateway_shares));
    tasks.spawn(usage::watch(host.metrics(), resources, shares, connections_max));
    let differences = Differences::start(
        Peers::new(host.transport(), "settings"),
        start.compared,
        settings.clone(),
    );
    let (mut maintenance, closed) =
        standby::start(host.clone(), host.switches.clone(), keeper.first_reading.clone(), tasks);
    maintenance = maintenance.merge(crate::settings::routes(&keeper));
    let (mut http, mut checks) = (Router::new(), vec![Arc::new(differences) as _, closed]);
    let context = Context::of_node(Arc::clone(&host) as Arc<dyn Host>, "slowlog");
    let slow = slow_commands::start(context, start.slow_commands, web.permissions.clone());
    maintenance = maintenance.merge(slow);
    if let Some(book) = book {
        crate::users::usage::report(Arc::clone(&book), host.metrics());
        let context = Context::of_node(Arc::clone(&host) as Arc<dyn Host>, "secrets");
        let (routes, check) = crate::secrets::start(context, book, server.cluster(), tasks);
        maintenance = maintenance.merge(routes);
        checks.push(check);
    }

    let (mut grpc, mut handlers) = (Router::new(), BTreeMap::new());
    let mut preambles = BTreeMap::new();
    for service in all {
        let context = Context::new(Arc::clone(&host) as Arc<dyn Host>, service, settings.clone());
        let started = (service.start)(&context)
            .map_err(|why| failed(&format!("the service {} cannot start", service.name), why))?;
        http = http.merge(traffic::measured(started.http, service.name, host.metrics()));
        maintenance = maintenance.merge(started.maintenance);
        grpc = grpc.merge(started.grpc);
        handlers.extend(started.streams);
        preambles.extend(started.preambles);
    }
    let (metrics, peers) = (host.metrics().clone(), Some(Peers::new(host.transport(), "web")));
    let context = Some(Context::of_node(Arc::clone(&host) as Arc<dyn Host>, "web"));
    let logouts =
        Logouts::start(Context::of_node(Arc::clone(&host) as Arc<dyn Host>, "logouts"), tasks);
    let sessions = Some(Arc::new(Sessions::new(start.signer, logouts)) as Arc<dyn web::Sessions>);
    let services =
        web::Services { all, routes: http, maintenance, metrics, peers, context, sessions, checks };
    let site = web::site(server.cluster(), web, services);
    let site = after_first_reading(site, keeper.first_reading.clone());
    handlers.insert(HTTP.name, web::serve::handler(site));
    let grpc = web::unless_closed(grpc, host.hooks().gate().clone());
    handlers.insert(GRPC.name, super::cut_off::grpc_handler(host.maintenance_database(), grpc));
    handlers.extend(
        sentinel_address.map(|at| (SENTINEL.name, sentinel::handler(server.cluster(), 0, at))),
    );

    for (name, socket) in sockets {
        let listener = socket.set_nonblocking(true).and_then(|()| socket.try_into());
        let listener = listener.map_err(|error| failed(&format!("cannot serve {name}"), error))?;
        let handler = Arc::clone(&handlers[name]);
        tasks.spawn(ports[name].clone().accept(
            (listener, proxies.plain(name)),
            handler,
            keepalive_s,
        ));
    }
    let Some(tls) = tls else { return Ok(host) };
    let config = |(name, listen): (&&str, &SocketAddr)| {
        let gateway = |place: usize| Handler::Gateway(server.cluster(), place);
        let service = || match preambles.get(name) {
            Some(preamble) => Handler::Preamble(ports[name].clone(), Arc::clone(preamble)),
            None => Handler::Service(ports[name].clone(), Arc::clone(&handlers[name])),
        };
        let (protocol, handler) = match *name {
            "resp" | "sentinel" => (Protocol::Redis, gateway(0)),
            "zookeeper" => (Protocol::ZooKeeper, gateway(1)),
            name if name == HTTP.name || name == GRPC.name => (Protocol::Http, service()),
            _ => (Protocol::Other, service()),
        };
        ListenerConfig { protocol, listen: *listen, handler, proxies: proxies.tls(name) }
    };
    let configs = tls.listeners.iter().map(config).collect();
    tls::start(tls.files, configs, tls.options, tasks)
        .map_err(|why| Failed::new(Exit::Usage, format!("TLS: {why}")))?;
    Ok(host)
}

fn failed(what: &str, why: impl std::fmt::Display) -> Failed {
    Failed::new(Exit::No, format!("{what}: {why}"))
}
