//! A node in this process: the one place where storage, node, gateway and runtime are put together.

use crate::descriptors::Connections;
use crate::differences::Compared;
use crate::memory;
use crate::proxies::{ByListener, OfGateway};
use crate::services::{self, Access, LoginQueues, RedisSurroundings, Running, Sockets, Threads};
use crate::settings::{self, ForGateways};
use crate::sizing::{Sharing, Sizes};
use crate::tls;
use crate::users::sessions::Signer;
use crate::users::{self, sync, sync::UserSync};
use api::trace::Span;
use bytes::Bytes;
use gateway::guard::Policy;
use gateway::resp::{self, Resp};
use gateway::settings::ClusterSettings;
use gateway::zookeeper::{self, ZooKeeper};
use kit::Settings;
use kit::cli::report::{Exit, Failed};
use kit::secrets::{Keys, Secrets};
use kit::settings::Configured;
use kit::standby::State;
use runtime::{Bind, ClockTest, DiskOptions, PeerTls, Secret, Server, ServerOptions};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::Duration;

/// What a node is started with.
#[derive(Debug)]
pub struct Setup {
    /// Its data directory, formatted before.
    pub data: PathBuf,
    /// Where Redis clients connect.
    pub resp: Bind,
    /// Where ZooKeeper's clients connect.
    pub zookeeper: Bind,
    /// Where the other nodes connect.
    pub peer: Bind,
    /// HTTP and the services' listeners, by name.
    pub listeners: BTreeMap<&'static str, Bind>,
    /// The listeners with TLS.
    pub tls: Option<tls::Setup>,
    /// The addresses that clients are told instead of the bound ones.
    pub advertised: services::Advertised,
    /// Whether it belongs to `underpin dev`.
    pub dev: bool,
    /// The declarations of its services.
    pub declarations: &'static [kit::Service],
    /// The values that it uses where the cluster stores none.
    pub settings: Configured,
    /// Peer addresses that the cluster may not know.
    pub peers: BTreeMap<base::NodeId, String>,
    /// Where clients reach it, to be told to others.
    pub client_address: String,
    /// The cluster's secret.
    pub secret: String,
    /// TLS between its nodes.
    pub peer_tls: Option<PeerTls>,
    /// What clients must say.
    pub password: Option<String>,
    /// Whether every client needs a password or a certificate.
    pub login_required: bool,
    /// Proxies, and the keys for secrets.
    pub security: Security,
    /// Where it is written who does what.
    pub audit: Option<users::audit::Audit>,
    /// The files of all its certificates, whose expiry it watches.
    pub certificates: Vec<PathBuf>,
    /// Who takes the steps of traced requests.
    pub traces: Option<SyncSender<Vec<Span>>>,
    /// How ZooKeeper's clients are served; port and seed are the node's.
    pub tree: zookeeper::Options,
    /// Everything else that can be set.
    pub tuning: Tuning,
    /// The connections of its process.
    pub connections: Connections,
    /// The threads that run its services.
    pub threads: Threads,
    /// How a test bends the clock.
    pub clock: ClockTest,
}

/// Whom a node trusts, and how it keeps secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// The proxies in front of its listeners. Default: none.
    pub proxies: ByListener,
    /// The keys that seal stored secrets. Default: none.
    pub keys: Keys,
    /// What the status compares between the nodes. Default: nothing.
    pub compared: Compared,
}

/// What a configuration may set of the parts that a node is made of.
#[derive(Clone, Debug, Default)]
pub struct Tuning {
    /// The node itself: raft, memory, bounds on requests.
    pub node: node::Options,
    /// Bounds on clients and peers.
    pub limits: runtime::Limits,
    /// Log and tables.
    pub disk: DiskOptions,
    /// The memory budget of the services' requests.
    pub request_memory_bytes: usize,
}

/// A running node with its services.
#[derive(Debug)]
pub struct Local {
    /// The node.
    pub server: Arc<Server>,
    /// Its services.
    pub services: Running,
    _user_sync: UserSync,
}

/// Starts it.
pub fn start(setup: Setup) -> Result<Local, Failed> {
    let sockets = bind(setup.listeners)?;
    let plain = sockets.iter().filter_map(|(name, it)| Some((*name, it.local_addr().ok()?)));
    let plain: BTreeMap<&str, SocketAddr> = plain.collect();
    let https = setup.tls.as_ref().and_then(|tls| tls.listeners.get("http")).copied();
    let Tuning { mut node, limits, mut disk, request_memory_bytes } = setup.tuning;
    let directory = setup.data.join("services");
    let settings = Settings::new(settings::sections(setup.declarations), setup.settings, setup.dev);
    settings.assume(settings::remembered(&directory));
    settings::tune(&settings, &mut node);
    let for_gateways = Arc::new(ForGateways::new(settings.clone()));
    let auth = settings.section("auth");
    let connections_max = setup.connections.grant(limits.connections_max);
    disk.tables.open_files_max += setup.connections.more_table_files;
    let pool = setup.connections.pool;
    let client_bytes_max = limits.client_bytes_max;
    let has_io_threads = limits.io_threads > 0;
    let keepalive = Duration::from_secs(limits.keepalive_s);
    let whole_process = Sharing { on_machine: 1, in_process: 1 };
    let Security { proxies, keys, compared } = setup.security;
    let of_gateway = |name| Arc::new(OfGateway(proxies.plain(name))) as Arc<dyn runtime::Proxies>;
    let gateway_shares = [(); 2].map(|()| pool.share(connections_max));
    let limits = runtime::Limits {
        proxies: vec![of_gateway("resp"), of_gateway("zookeeper")],
        memory_bytes: Some(crate::sizing::available_bytes(whole_process)),
        connection_shares: gateway_shares.to_vec(),
        ..limits
    };
    let options = ServerOptions {
        data: setup.data,
        clients: vec![setup.resp, setup.zookeeper],
        peer: setup.peer,
        peers: setup.peers,
        client_address: setup.client_address,
        secret: Secret::from_text(&setup.secret),
        tls: setup.peer_tls,
        clock: setup.clock,
        disk,
        node,
        limits,
        traces: setup.traces,
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let password = setup.password.map(Bytes::from);
    let book = users::book();
    let policy = Policy {
        book: Some(Arc::clone(&book)),
        audit: setup.audit.is_some(),
        audit_skips_key_writes: settings.section("audit").is("key_writes", "off"),
        throttle: Some(users::throttle()),
        required: setup.login_required,
        closed: Arc::new((services::standby::last_state(&directory) != State::Open).into()),
    };
    let salt_key = users::salt_key(&setup.secret);
    let secrets = Secrets::new(keys);
    let has_audit = policy.audit;
    let audits_service_writes =
        settings.section("audit").live(move |it| has_audit && it.is("service_writes", "on"));
    let access = Access {
        policy: policy.clone(),
        password: password.clone(),
        salt_key,
        secrets,
        audits_service_writes,
    };
    let compared = compared.message(&setup.secret, settings.clone());
    let session_lifetime = auth.live(|it| Duration::from_secs(it.number("session_s")));
    let signer = Signer::new(&setup.secret, Arc::clone(&book), password.clone(), session_lifetime);
    let web_options = web::Options {
        password: password.clone(),
        has_users: true,
        login_queues: policy.throttle.clone().map(|it| Arc::new(LoginQueues(it)) as _),
        ids_for_anyone: auth.live(|it| it.is("ids", "open")),
        is_unruled: if policy.audit || policy.required { Arc::default() } else { book.blank() },
        exposed: https.iter().chain(plain.get("http")).any(|at| !at.ip().is_loopback())
            || proxies.plain("http").exist()
            || proxies.tls("http").exist(),
        metrics_need_login: auth.live(|it| it.is("metrics", "login")),
        certificates: Some(Arc::new(tls::CertificateFiles(setup.certificates))),
        permissions: Some(Arc::new(users::permissions::Permissions(Arc::clone(&book)))),
        ports: (plain.get("http").map(|at| at.port()), https.map(|at| at.port())),
        ..web::Options::default()
    };
    let ports = plain.iter().map(|(name, at)| (*name, at.port()));
    let mut other_ports: Vec<_> = ports.chain(https.map(|at| ("tls_http", at.port()))).collect();
    let tls_address = setup.tls.as_ref().and_then(|tls| tls.listeners.get("resp")).copied();
    let sentinel_address = plain.get("sentinel").copied();
    let tls_sentinel_address =
        setup.tls.as_ref().and_then(|tls| tls.listeners.get("sentinel")).copied();
    let surroundings = Arc::new(RedisSurroundings::new(gateway_shares[0].clone()));
    let slow_commands = Arc::new(resp::SlowCommands::default());
    let slowlog = Some(Arc::clone(&slow_commands));
    let of_gateway = Arc::clone(&surroundings);
    let declarations = setup.declarations;
    let cluster_settings = Some(Arc::clone(&for_gateways) as Arc<dyn ClusterSettings>);
    let gateways = move |facts: runtime::GatewaySetup| -> Vec<Box<dyn runtime::Gateway>> {
        // This runs on the node's thread.
        memory::reuse_on_this_thread();
        let port = |place: usize| facts.clients[place].port();
        other_ports.insert(0, ("zookeeper", port(1)));
        let metrics = Arc::clone(&facts.metrics);
        let observe = move |group, us| metrics.commands.observe(group, Duration::from_micros(us));
        let rules = users::rules::NodeRules { services: declarations };
        let redis = Resp::new(resp::Options {
            rule_check: Some(Arc::new(rules)),
            slow_commands: slowlog,
            observer: Some(resp::CommandObserver(Arc::new(observe))),
            password: password.clone(),
            policy: policy.clone(),
            held_bytes_max: client_bytes_max,
            partial_bytes_max: client_bytes_max / 2,
            connections_max,
            keepalive,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            node: facts.node,
            port: port(0),
            tls_address,
            sentinel_address,
            tls_sentinel_address,
            settings: cluster_settings.clone(),
            surroundings: Some(of_gateway),
            other_ports,
            has_io_threads,
            seed: facts.seed,
            ..resp::Options::default()
        });
        let zookeeper = ZooKeeper::new(zookeeper::Options {
            password,
            policy,
            port: port(1),
            cluster: facts.cluster,
            settings: cluster_settings,
            observer: Some(Arc::new(services::TreeTraffic(Arc::clone(&facts.metrics)))),
            seed: facts.seed ^ 1,
            ..setup.tree
        });
        vec![Box::new(redis), Box::new(zookeeper)]
    };
    let server = runtime::start(options, gateways)
        .map_err(|error| Failed::new(Exit::No, error.to_string()))?;
    // The file may lie in the data directory, which is known to be formatted only now.
    let audit = setup.audit.as_ref().map(users::audit::AuditFiles::open).transpose()?;
    let server = Arc::new(server);
    let user_sync = sync::start(&book, &server.cluster(), audit, access.secrets.clone())
        .map_err(|error| Failed::new(Exit::No, format!("starting a thread: {error}")))?;
    let services = Running::start(services::Start {
        server: &server,
        all: setup.declarations,
        threads: setup.threads,
        access,
        sockets,
        tls: setup.tls,
        proxies,
        advertised: setup.advertised,
        surroundings,
        slow_commands,
        gateway_shares,
        directory,
        dev: setup.dev,
        settings,
        for_gateways,
        web: web_options,
        signer,
        compared,
        connections: pool,
        connections_max,
        request_memory_bytes,
        keepalive_s: keepalive.as_secs(),
    })?;
    Ok(Local { server, services, _user_sync: user_sync })
}

fn bind(listeners: BTreeMap<&'static str, Bind>) -> Result<Sockets, Failed> {
    let one = |(name, bind): (&'static str, Bind)| match bind {
        Bind::Listener(listener) => Ok((name, listener)),
        Bind::Address(address) => {
            TcpListener::bind(address).map(|it| (name, it)).map_err(|error| {
                let protocol = name.to_uppercase();
                Failed::new(Exit::No, format!("listening for {protocol} on {address}: {error}"))
                    .help("use another address, or stop the process that has this one")
            })
        }
    };
    listeners.into_iter().map(one).collect()
}

impl Tuning {
    /// This, with caches and memtables of these sizes.
    pub fn sized(mut self, sizes: Sizes) -> Tuning {
        let size = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
        self.request_memory_bytes = size(sizes.requests);
        let Tuning { node, disk, .. } = &mut self;
        node.engine.cache_bytes = size(sizes.row_cache);
        node.engine.memtable_bytes = size(sizes.memtable);
        // One that gathers rows, and three that wait for the disk.
        node.memtables_bytes_max = node.engine.memtable_bytes.saturating_mul(4);
        disk.tables.cache_bytes = sizes.block_cache;
        // What a full disk must still take: the memtable that frees the log, and a segment if the
        // log can't go on before that.
        disk.tables.reserve_bytes = sizes.memtable.saturating_add(disk.wal.segment_bytes);
        self
    }
}
