//! Everything together, and changes while it runs.
//!
//! A change is applied in two steps. First whatever can fail: ports are opened and certificates read;
//! if anything does fail, all stays as it was. Then services, ports and rules are replaced one by one.
//! No request is cut. The next request on an open HTTP connection follows the new routes.

use crate::address::{FloatingIp, prepare};
use crate::api::Api;
use crate::cluster::Cluster;
use crate::config::{Config, ServerTls};
use crate::dns::{Responder, keep_resolving};
use crate::forward::Gateway;
use crate::http::{AccessLog, Limiter, Listener, Site};
use crate::net::dial::{Dialers, dialers};
use crate::net::listen::{Port, Serve, open_tcp, open_udp};
use crate::net::task::Task;
use crate::net::tls;
use crate::packets::Kernel;
use crate::registry::{Registry, keep_checking};
use crate::shared::Sharing;
use crate::source::Source;
use crate::tcp::Pipe;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, SystemTime};
use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::{Mutex, Notify, watch};

/// How often the configuration's source is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a changed text must stay the same before it is applied.
const SETTLE: Duration = Duration::from_millis(100);

const SERVES_NOTHING: &str =
    "the configuration has no listener; add a table such as [[http]] or [[tcp]]";

/// A running balancer.
pub struct Balance {
    registry: Arc<Registry>,
    config: Config,
    ports: BTreeMap<SocketAddr, Port>,
    /// The current site of each HTTP port, which its open connections watch.
    sites: BTreeMap<SocketAddr, watch::Sender<Arc<Site>>>,
    limiters: BTreeMap<SocketAddr, Arc<Limiter>>,
    log: AccessLog,
    /// The socket for DNS over UDP, and the task that answers there.
    datagrams: Option<(SocketAddr, Arc<UdpSocket>, Task)>,
    /// The kernel's rules, and the task that keeps them true.
    kernel: Option<(Arc<Mutex<Kernel>>, Task)>,
    cluster: Option<Arc<dyn Cluster>>,
    /// Telling balancers beside us, and listening to them.
    sharing: Option<Task>,
    floating_ips: Vec<FloatingIp>,
    _checks: Task,
    open: Arc<AtomicUsize>,
}

/// What a configuration names outside itself, read and checked.
struct Resources {
    dialers: Dialers,
    token: Option<String>,
}

/// Checks all that starting `config` needs except its ports: certificates, keys, the API's token
/// and the place of the access log. It creates and changes nothing.
pub fn check(config: &Config) -> Result<(), String> {
    if config.serves_nothing() {
        return Err(SERVES_NOTHING.to_owned());
    }
    load(config)?;
    let Some(log) = config.access_log.as_deref().filter(|path| *path != Path::new("-")) else {
        return Ok(());
    };
    let folder = log.parent().filter(|folder| !folder.as_os_str().is_empty());
    if log.is_dir() || folder.is_some_and(|folder| !folder.is_dir()) {
        let log = log.display();
        return Err(format!("cannot open the access log {log}; name a file in an existing folder"));
    }
    Ok(())
}

fn load(config: &Config) -> Result<Resources, String> {
    let http = config.http.iter().map(|http| &http.tls);
    for certificates in http.chain(config.tcp.iter().map(|tcp| &tcp.tls)) {
        tls::acceptor(certificates, &[])?;
    }
    if let Some(dns) = &config.dns {
        Responder::new(dns, &Arc::default())?;
    }
    let token = config.api_token_file.as_ref().map(|path| {
        match std::fs::read_to_string(path).map(|token| token.trim().to_owned()) {
            Ok(token) if token.is_empty() => {
                Err(format!("the API's token is empty; write one into {}", path.display()))
            }
            read => read.map_err(|error| format!("cannot read {}: {error}", path.display())),
        }
    });
    Ok(Resources { dialers: dialers(&config.service)?, token: token.transpose()? })
}

impl Balance {
    /// Starts what `config` says, alone.
    pub async fn start(config: Config) -> Result<Balance, String> {
        Balance::start_beside(config, None).await
    }

    /// Starts what `config` says, beside others that share `cluster`.
    pub async fn start_beside(
        config: Config,
        cluster: Option<Arc<dyn Cluster>>,
    ) -> Result<Balance, String> {
        let registry = Arc::new(Registry::default());
        let checks = Task::spawn(keep_checking(Arc::clone(&registry)));
        let mut balance = Balance {
            registry,
            config: Config::default(),
            ports: BTreeMap::new(),
            sites: BTreeMap::new(),
            limiters: BTreeMap::new(),
            log: AccessLog::default(),
            datagrams: None,
            kernel: None,
            cluster,
            sharing: None,
            floating_ips: Vec::new(),
            _checks: checks,
            open: Arc::default(),
        };
        balance.apply(config).await?;
        Ok(balance)
    }

    /// The registry, to look at or to change.
    pub fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    /// The configuration as it is now.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Changes to `config`, or stays as it is and says why.
    pub async fn apply(&mut self, config: Config) -> Result<(), String> {
        if config.needs_cluster() && self.cluster.is_none() {
            return Err("address and share need a cluster, and none is configured".to_owned());
        }
        for address in config.address.iter().filter(|it| !self.config.address.contains(it)) {
            prepare(address)?;
        }
        let mut opened = self.open_ports(&config)?;
        let datagrams = match (&config.dns, &self.datagrams) {
            (None, _) => None,
            (Some(dns), Some((address, socket, _))) if *address == dns.listen => {
                Some(Arc::clone(socket))
            }
            (Some(dns), _) => {
                let socket = open_udp(dns.listen, config.is_movable(dns.listen));
                Some(Arc::new(socket.map_err(|error| cannot_listen(dns.listen, &error))?))
            }
        };
        let Resources { dialers, token } = load(&config)?;
        if self.config.access_log != config.access_log {
            let log = config.access_log.as_deref().map(AccessLog::open).transpose()?;
            self.log = log.unwrap_or_default();
        }
        // From here on nothing is expected to fail.
        self.registry.set_datacenter(config.datacenter.clone());
        self.registry.define_with(&config.service, &dialers);
        let mut serves: BTreeMap<SocketAddr, Arc<dyn Serve>> = BTreeMap::new();
        for http in &config.http {
            let limiter = http.limit.as_ref().map(|limit| {
                let known = self.limiters.get(&http.listen).filter(|known| known.about == *limit);
                known.cloned().unwrap_or_else(|| Arc::new(Limiter::new(limit)))
            });
            self.limiters.remove(&http.listen);
            self.limiters.extend(limiter.clone().map(|limiter| (http.listen, limiter)));
            let site = Arc::new(Site::new(http, &self.registry, limiter, self.log.clone())?);
            let current = self.sites.entry(http.listen);
            let current = current.or_insert_with(|| watch::Sender::new(Arc::clone(&site)));
            current.send_replace(site);
            serves.insert(http.listen, Arc::new(Listener(current.subscribe())));
        }
        self.sites.retain(|address, _| config.http.iter().any(|http| http.listen == *address));
        for tcp in &config.tcp {
            serves.insert(tcp.listen, Arc::new(Pipe::new(tcp, &self.registry)?));
        }
        for forward in &config.forward {
            serves.insert(forward.listen, Arc::new(Gateway::new(forward)));
        }
        if let Some(listen) = config.api {
            let registry = Arc::clone(&self.registry);
            serves.insert(listen, Arc::new(Api { registry, token, log: self.log.clone() }));
        }
        self.serve_dns(&config, datagrams, &mut serves)?;
        self.ports.retain(|address, _| serves.contains_key(address));
        for (address, serves) in serves {
            if let Some(listener) = opened.remove(&address) {
                let port = Port::open(listener, serves, &self.open);
                self.ports.insert(address, port);
            } else if let Some(port) = self.ports.get(&address) {
                port.serve(serves);
            }
        }
        match &self.kernel {
            _ if self.config.packets == config.packets => {}
            _ if config.packets.is_empty() => self.kernel = None,
            Some((kernel, _)) => kernel.lock().await.set(&config.packets).await?,
            None => {
                let kernel = Kernel::start(&config.packets, &self.registry).await?;
                let kernel = Arc::new(Mutex::new(kernel));
                let following = Task::spawn(Kernel::follow(Arc::clone(&kernel)));
                self.kernel = Some((kernel, following));
            }
        }
        self.stand_beside(&config)?;
        self.config = config;
        Ok(())
    }

    /// What is shared with other balancers.
    fn stand_beside(&mut self, config: &Config) -> Result<(), String> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        if self.config.share != config.share {
            self.sharing = None;
            self.registry.share(config.share.is_some());
            let sharing = config.share.as_ref();
            let sharing = sharing.map(|name| Sharing::new(&self.registry, cluster, name));
            self.sharing = sharing.map(|sharing| Task::spawn(sharing.keep()));
        }
        // Addresses that stay don't move because of others.
        self.floating_ips.retain(|floating_ip| config.address.contains(floating_ip.about()));
        for address in &config.address {
            if !self.floating_ips.iter().any(|floating_ip| floating_ip.about() == address) {
                self.floating_ips.push(FloatingIp::start(address, &**cluster)?);
            }
        }
        Ok(())
    }

    /// Opens the ports that are new.
    fn open_ports(&self, config: &Config) -> Result<BTreeMap<SocketAddr, TcpListener>, String> {
        let mut opened = BTreeMap::new();
        for address in config.listen_addresses().filter(|it| !self.ports.contains_key(it)) {
            let listener = open_tcp(address, config.is_movable(address));
            opened.insert(address, listener.map_err(|error| cannot_listen(address, &error))?);
        }
        Ok(opened)
    }

    fn serve_dns(
        &mut self,
        config: &Config,
        socket: Option<Arc<UdpSocket>>,
        serves: &mut BTreeMap<SocketAddr, Arc<dyn Serve>>,
    ) -> Result<(), String> {
        self.datagrams = None;
        let Some((dns, socket)) = config.dns.as_ref().zip(socket) else { return Ok(()) };
        let responder = Arc::new(Responder::new(dns, &self.registry)?);
        serves.insert(dns.listen, Arc::clone(&responder) as Arc<dyn Serve>);
        let answering = Arc::clone(&socket);
        let registry = Arc::clone(&self.registry);
        let task = Task::spawn(async move {
            tokio::join!(responder.answer_udp(&answering), keep_resolving(&registry));
        });
        self.datagrams = Some((dns.listen, socket, task));
        Ok(())
    }

    /// Follows a source whose text is `text` now. Mistakes are logged and change nothing. When
    /// `reload` is notified, the access log is reopened and the configuration is applied at once,
    /// whether or not it has changed.
    pub async fn follow(&mut self, source: &impl Source, mut text: String, reload: &Notify) {
        let mut certificates = changed_at(&self.config);
        loop {
            let is_forced = tokio::time::timeout(LOOK_EVERY, reload.notified()).await.is_ok();
            if let Some(path) = self.config.access_log.as_deref().filter(|_| is_forced)
                && let Err(problem) = self.log.reopen(path)
            {
                tracing::error!("{problem}; the access log stays in its old file");
            }
            let now = match source.read().await {
                Ok(now) => now,
                Err(problem) => {
                    tracing::warn!(%problem, "the previous configuration stays in use");
                    continue;
                }
            };
            let touched = changed_at(&self.config);
            if !is_forced {
                if now == text && touched == certificates {
                    continue;
                }
                // A file that is still being written may be valid and yet incomplete.
                tokio::time::sleep(SETTLE).await;
                if source.read().await.as_ref() != Ok(&now) {
                    continue;
                }
            }
            (text, certificates) = (now, touched);
            let applied = match Config::parse(&text) {
                Ok(config) if config.serves_nothing() => Err(SERVES_NOTHING.to_owned()),
                Ok(config) => self.apply(config).await,
                Err(problem) => Err(problem),
            };
            let name = source.name();
            match applied {
                Ok(()) if is_forced => tracing::info!("{name} was reloaded"),
                Ok(()) => tracing::info!("{name} has changed and was reloaded"),
                Err(problem) => tracing::error!("{name} was not applied: {problem}"),
            }
        }
    }

    /// Takes no new connections, and waits for those that are open to end, for `patience` at most.
    pub async fn stop(mut self, patience: Duration) {
        // Another balancer can have our addresses at once.
        self.floating_ips.clear();
        self.ports.clear();
        let until = tokio::time::Instant::now() + patience;
        while self.open.load(Relaxed) > 0 && tokio::time::Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// When the files of certificates were written, since they are renewed under the same names.
fn changed_at(config: &Config) -> Vec<Option<SystemTime>> {
    let http = config.http.iter().flat_map(|http| &http.tls);
    let all = http.chain(config.tcp.iter().flat_map(|tcp| &tcp.tls));
    let files = all.flat_map(|it| [&it.certificate, &it.key]);
    let servers = config.service.values().filter_map(|service| service.tls.as_ref());
    let files = files.chain(servers.flat_map(ServerTls::files));
    files.map(|path| std::fs::metadata(path).and_then(|about| about.modified()).ok()).collect()
}

fn cannot_listen(address: SocketAddr, error: &std::io::Error) -> String {
    format!("cannot listen at {address}: {error}")
}
