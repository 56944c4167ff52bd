//! Starts the services of a node, and serves their listeners: HTTP, gRPC and those of single services.

use super::host::{Access, NodeHost};
use super::nodes::{Advertised, Listeners};
use super::{ALL, Threads};
use crate::report::{Exit, Failed};
use crate::tls::{self, Handler, ListenerConfig, Protocol};
use axum::Router;
use kit::{Connection, Context, GRPC, Host, Peers, Settings, StreamHandler};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// The name of the HTTP listener.
const HTTP: &str = "http";

/// The bound ports without TLS, by the name of their listener. `http` is among them.
pub type Sockets = BTreeMap<&'static str, TcpListener>;

/// What the services of a node are started with.
pub struct Start<'a> {
    /// The node.
    pub server: &'a runtime::Server,
    /// The threads that run them.
    pub threads: Threads,
    /// Who may connect.
    pub access: Access,
    /// The ports without TLS.
    pub sockets: Sockets,
    /// The ports with TLS.
    pub tls: Option<tls::Setup>,
    /// The addresses that clients are told instead of the bound ones.
    pub advertised: Advertised,
    /// The parent of the services' directories.
    pub directory: PathBuf,
    /// Whether this is `underpin dev`.
    pub dev: bool,
    /// The values of the services' settings, by service.
    pub settings: BTreeMap<&'static str, Settings>,
    /// How HTTP is served.
    pub web: web::Options,
    /// How many clients all ports without TLS take, in equal shares. Further ones wait to be accepted.
    pub connections_max: usize,
    /// Seconds of silence after which TCP asks whether a client is still there; 0 means never.
    pub keepalive_s: u64,
}

/// The running services of a node. Dropping it closes their ports. Their other tasks end with the
/// threads, once no node uses those any more.
#[derive(Debug)]
pub struct Running {
    _listeners: JoinSet<()>,
    _threads: Threads,
}

impl Running {
    /// Starts every service, and serves the ports.
    pub fn start(start: Start) -> Result<Running, Failed> {
        let (threads, mut listeners) = (start.threads.clone(), JoinSet::new());
        let entered = threads.handle().enter();
        serve(start, &mut listeners)?;
        drop(entered);
        Ok(Running { _listeners: listeners, _threads: threads })
    }
}

fn serve(start: Start, tasks: &mut JoinSet<()>) -> Result<(), Failed> {
    let Start { server, access, sockets, tls, advertised, directory, dev, .. } = start;
    let Start { mut settings, web, connections_max, keepalive_s, .. } = start;
    let gateways = ["resp", "zookeeper"].into_iter().zip(server.client_addresses().iter().copied());
    let bound = sockets.iter().filter_map(|(name, it)| Some((*name, it.local_addr().ok()?)));
    let listeners = Listeners {
        plain: gateways.chain(bound).collect(),
        tls: tls.as_ref().map(|tls| tls.listeners.clone()).unwrap_or_default(),
        advertised,
    };
    let book = access.policy.book.clone();
    let host = Arc::new(NodeHost::new(server, access, &listeners, directory, dev));
    book.into_iter().for_each(|book| crate::users::usage::report(book, host.metrics()));

    let (mut http, mut grpc, mut handlers) = (Router::new(), Router::new(), BTreeMap::new());
    let mut preambles = BTreeMap::new();
    for service in ALL {
        let settings = settings.remove(service.name).unwrap_or_default();
        let context = Context::new(Arc::clone(&host) as Arc<dyn Host>, service, settings);
        let started = (service.start)(&context)
            .map_err(|why| failed(&format!("the service {} cannot start", service.name), why))?;
        http = http.merge(started.http);
        grpc = grpc.merge(started.grpc);
        handlers.extend(started.streams);
        preambles.extend(started.preambles);
    }
    let (metrics, peers) = (host.metrics().clone(), Some(Peers::new(host.transport(), "web")));
    let context = Some(Context::of_node(Arc::clone(&host) as Arc<dyn Host>, "web"));
    let services = web::Services { all: ALL, routes: http, metrics, peers, context };
    handlers.insert(HTTP, web::serve::handler(web::site(server.cluster(), web, services)));
    handlers.insert(GRPC.name, web::serve::grpc_handler(grpc));

    // Each port has a share of its own, so that RPC clients cannot crowd out health checks.
    let share = (connections_max / sockets.len()).max(1);
    for (name, socket) in sockets {
        let listener = socket.set_nonblocking(true).and_then(|()| socket.try_into());
        let listener = listener.map_err(|error| failed(&format!("cannot serve {name}"), error))?;
        let handler = Arc::clone(&handlers[name]);
        tasks.spawn(accept(listener, handler, Arc::new(Semaphore::new(share)), keepalive_s));
    }
    let Some(tls) = tls else { return Ok(()) };
    let config = |(name, listen): (&&str, &SocketAddr)| {
        let gateway = |place: usize| Handler::Gateway(server.cluster(), place);
        let service = || match preambles.get(name) {
            Some(preamble) => Handler::Preamble(Arc::clone(preamble)),
            None => Handler::Service(Arc::clone(&handlers[name])),
        };
        let (protocol, handler) = match *name {
            "resp" => (Protocol::Redis, gateway(0)),
            "zookeeper" => (Protocol::ZooKeeper, gateway(1)),
            name if name == HTTP || name == GRPC.name => (Protocol::Http, service()),
            _ => (Protocol::Other, service()),
        };
        ListenerConfig { protocol, listen: *listen, handler }
    };
    let configs = tls.listeners.iter().map(config).collect();
    tls::start(tls.files, configs, tls.options, tasks)
        .map_err(|why| Failed::new(Exit::Usage, format!("TLS: {why}")))
}

/// Accepts the clients of a port without TLS.
async fn accept(
    listener: tokio::net::TcpListener,
    handler: StreamHandler,
    room: Arc<Semaphore>,
    keepalive_s: u64,
) {
    let exposed = !listener.local_addr().is_ok_and(|address| address.ip().is_loopback());
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "a client could not be accepted");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let Ok(place) = Arc::clone(&room).acquire_owned().await else { return };
        if runtime::prepare_socket(&stream, keepalive_s).is_err() {
            continue; // The client has already gone.
        }
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let connection = Connection { address, certified_user: None, exposed, tls: false };
        let served = handler(Box::new(stream), connection);
        tokio::spawn(async move {
            served.await;
            drop(place);
        });
    }
}

fn failed(what: &str, why: impl std::fmt::Display) -> Failed {
    Failed::new(Exit::No, format!("{what}: {why}"))
}
