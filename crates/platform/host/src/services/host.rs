//! The node as services see it.

use super::logins::{self, Logins};
use super::nodes::{Listeners, Nodes};
use super::standby::{self, Switches};
use super::users::{NodeUsers, await_reading};
use api::{Call, Consistency, Reply};
use base::{Bytes, ConnId, Failure, NotDone};
use gateway::accounts::{Accounts, Login, Proof};
use gateway::book::Book;
use gateway::guard::Policy;
use handle::db::Database;
use handle::peers::Transport;
use handle::{Later, World};
use kit::metrics::Registry;
use kit::secrets::Secrets;
use kit::{Caller, Connection, Credentials, Denied, Hooks, Service};
use resources::{Resources, Running};
use state::users::DEFAULT;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::task::JoinSet;
use wire::visitor::{AnonymousAccess, Visitor};

/// The place of the Redis gateway among a node's gateways.
const REDIS_GATEWAY: usize = 0;
/// How long a login waits for the users to be read and for its password to be hashed.
pub(super) const LOGIN_MAX: Duration = Duration::from_secs(10);
/// How often it looks whether that has happened.
pub(super) const LOGIN_POLL: Duration = Duration::from_millis(5);
/// How long the node may take to report its status.
const STATUS_MAX: Duration = Duration::from_secs(5);

/// Who may connect to a node.
#[derive(Clone, Debug)]
pub struct Access {
    /// The users, and whether a login is required.
    pub policy: Policy,
    /// The password that the configuration gives the user `default`.
    pub password: Option<Bytes>,
    /// A key that all nodes share, from which unknown users get their SCRAM salts.
    pub salt_key: ring::hmac::Key,
    /// What seals the secrets that are stored.
    pub secrets: Secrets,
    /// Whether the audit log records the services' writes of data.
    pub audits_service_writes: handle::Live<bool>,
}

/// One node's side of the kit.
pub struct NodeHost {
    pub(super) node: runtime::Cluster,
    services: &'static [Service],
    database: Database,
    maintenance_database: Database,
    pub(super) switches: Switches,
    metrics: Registry,
    resources: Resources,
    hooks: Hooks,
    accounts: SharedAccounts,
    access: Access,
    users: NodeUsers,
    logins: Logins,
    pub(super) nodes: Nodes,
    directory: PathBuf,
    dev: bool,
    listeners: Vec<SocketAddr>,
    /// Numbers logins downwards from the top, far from the gateways' connections.
    next_attempt: AtomicU64,
}

impl NodeHost {
    /// Call it inside the runtime that is to run the services' tasks.
    pub fn new(
        server: &runtime::Server,
        services: &'static [Service],
        access: Access,
        listeners: &Listeners,
        directory: PathBuf,
        dev: bool,
        resources: Resources,
    ) -> NodeHost {
        let node = server.cluster();
        let world = node.world(REDIS_GATEWAY, None);
        let accounts = Accounts::new(access.policy.clone(), access.password.clone());
        let accounts = SharedAccounts(Arc::new(Mutex::new(accounts)));
        let bound = listeners.plain.values().chain(listeners.tls.values()).copied();
        let metrics = Registry::default();
        let hooks = Hooks::default();
        hooks.gate().set(standby::last_state(&directory));
        let (gate, gateways) = (hooks.gate().clone(), Arc::clone(&access.policy.closed));
        let switches = Switches { gate, gateways, is_known: Arc::default() };
        let database = |switches| {
            let local = LocalNode { node: node.clone(), switches };
            adapter::database(Arc::clone(&world), Arc::new(local))
        };
        NodeHost {
            logins: Logins::new(access.policy.clone(), &metrics),
            database: database(Some(switches.clone())),
            maintenance_database: database(None),
            switches,
            users: NodeUsers::new(node.clone(), accounts.clone(), access.clone(), dev),
            nodes: Nodes::start(node.clone(), listeners, &directory),
            node,
            services,
            metrics,
            resources,
            hooks,
            accounts,
            access,
            directory,
            dev,
            listeners: bound.chain([server.peer_address()]).collect(),
            next_attempt: AtomicU64::new(u64::MAX),
        }
    }

    /// Prepares a planned stop: the other nodes learn of it, the `listeners` close, clients finish
    /// their requests within `drain`, and the services hand their work over.
    pub async fn prepare_stop(&self, mut listeners: JoinSet<()>, drain: Duration) {
        self.nodes.announce_stop().await;
        listeners.shutdown().await;
        if tokio::time::timeout(drain, self.resources.drain()).await.is_err() {
            tracing::info!(
                "stopping although clients still have requests, streams or transactions; \
                 raise limits.drain_s to wait longer"
            );
        }
        self.hooks.prepare_stop(&self.database).await;
    }

    /// The user that a client claims to be, and its proof.
    fn claim(&self, connection: &Connection, credentials: Credentials) -> (Bytes, Proof) {
        let default = Bytes::from_static(DEFAULT);
        match credentials {
            Credentials::None => match &connection.certified_user {
                Some(user) => (user.clone(), Proof::Certificate),
                None => (default, Proof::None),
            },
            Credentials::Password { user, password } => {
                (if user.is_empty() { default } else { user }, Proof::Password(password))
            }
            // The cluster's password may itself hold a colon.
            Credentials::Token(token) => match Credentials::of_pair(&token) {
                Some(pair) if !self.is_cluster_password(&token) => self.claim(connection, pair),
                _ => (default, Proof::Password(token)),
            },
        }
    }

    fn has_read_users(&self) -> bool {
        self.access.policy.book.as_ref().is_none_or(|book| book.generation() > 0)
    }

    /// Compares digests, so that the time it takes says nothing about the password.
    fn is_cluster_password(&self, token: &[u8]) -> bool {
        let digest = |text: &[u8]| ring::digest::digest(&ring::digest::SHA256, text);
        self.access
            .password
            .as_ref()
            .is_some_and(|own| digest(own).as_ref() == digest(token).as_ref())
    }
}

impl kit::Host for NodeHost {
    fn node(&self) -> u64 {
        self.node.node().0
    }

    fn services(&self) -> &'static [Service] {
        self.services
    }

    fn database(&self) -> &Database {
        &self.database
    }

    fn maintenance_database(&self) -> &Database {
        &self.maintenance_database
    }

    fn transport(&self) -> Arc<dyn Transport> {
        Arc::new(self.nodes.clone())
    }

    fn directory(&self) -> &Path {
        &self.directory
    }

    fn is_dev(&self) -> bool {
        self.dev
    }

    fn users(&self) -> &dyn kit::Users {
        &self.users
    }

    fn secrets(&self) -> Secrets {
        self.access.secrets.clone()
    }

    fn resources(&self) -> &Resources {
        &self.resources
    }

    fn hooks(&self) -> &Hooks {
        &self.hooks
    }

    fn gateway_requests(&self) -> Later<Option<Vec<Running>>> {
        let node = self.node.clone();
        let describe = |request: api::Unanswered| Running {
            id: request.conn.0,
            listener: request.listener,
            address: request.address.parse().ok(),
            user: request.user.map(|user| user.to_vec()),
            text: request.text,
            age: request.age,
            busy: Duration::ZERO,
            memory_bytes: request.memory_bytes,
        };
        Box::pin(async move {
            Some(node.unanswered(STATUS_MAX).await?.into_iter().map(describe).collect())
        })
    }

    fn disconnect(&self, connection: u64) -> Later<()> {
        let node = self.node.clone();
        Box::pin(async move { node.disconnect(ConnId(connection)).await })
    }

    fn purge(&self) -> Later<()> {
        let node = self.node.clone();
        Box::pin(async move { node.purge().await })
    }

    fn metrics(&self) -> &Registry {
        &self.metrics
    }

    fn login(&self, connection: &Connection, with: Credentials) -> Later<Result<Caller, Denied>> {
        let (user, proof) = self.claim(connection, with);
        let anonymous = anonymous(connection);
        let only = connection.certified_incarnation.filter(|_| matches!(proof, Proof::Certificate));
        let id = ConnId(self.next_attempt.fetch_sub(1, Ordering::Relaxed));
        let mut attempt = Attempt { accounts: self.accounts.clone(), id, waited: false };
        let caller = Caller { user, incarnation: u64::MAX, address: connection.address };
        let book = self.access.policy.book.clone();
        Box::pin(async move {
            await_reading(book.as_deref(), Book::own_change).await;
            let began = tokio::time::Instant::now();
            loop {
                let client = (id, &*caller.address.to_string());
                let login =
                    attempt.accounts.locked().login(client, &caller.user, &proof, anonymous);
                match login {
                    Login::Accepted(incarnation) => {
                        let caller = Caller { incarnation, ..caller };
                        return caller.of_incarnation(only.unwrap_or(incarnation));
                    }
                    Login::Refused => return Err(Denied::Login),
                    Login::Pending if began.elapsed() > LOGIN_MAX => {
                        return Err(Denied::Unavailable);
                    }
                    Login::Pending => attempt.wait().await,
                }
            }
        })
    }

    fn may(&self, caller: &Caller, permission: &str) -> bool {
        self.accounts.locked().may(&caller.user, caller.incarnation, permission)
    }

    fn caller_with_quota(&self, connection: &Connection, with: Credentials) -> Option<Caller> {
        let (user, proof) = match self.claim(connection, with) {
            // The HTTP API takes the cluster's password with any name.
            (_, Proof::Password(password)) if self.is_cluster_password(&password) => {
                (Bytes::from_static(DEFAULT), Proof::Password(password))
            }
            claim => claim,
        };
        let incarnation = self.accounts.locked().recognize(&user, &proof, anonymous(connection))?;
        Some(Caller { user, incarnation, address: connection.address })
    }

    fn settle_login(
        &self,
        kit::LoginAttempt { kind, connection, claim }: kit::LoginAttempt,
        verdict: Later<Result<Caller, Denied>>,
    ) -> Later<Result<Caller, Denied>> {
        let (user, is_guess) = match claim {
            kit::Claim::Proof(user) => (Bytes::copy_from_slice(user), true),
            kit::Claim::Credentials(credentials) => {
                let (user, proof) = self.claim(connection, credentials.clone());
                // A client that gives up on a node that is still starting has not failed.
                (user, matches!(proof, Proof::Password(_)) && self.has_read_users())
            }
        };
        // Wrong guesses at a cluster's password with a colon fail under the name before it.
        let alias = match claim {
            kit::Claim::Credentials(Credentials::Token(token)) => {
                let colon = token.iter().position(|byte| *byte == b':');
                colon.filter(|at| *at > 0).map(|at| token.slice(..at))
            }
            _ => None,
        };
        let attempt = logins::Attempt { kind, address: connection.address, user, alias, is_guess };
        self.logins.settle(attempt, verdict)
    }

    fn record(&self, service: &'static str, entry: kit::AuditEntry) {
        logins::record(&self.access.policy, service, entry);
    }

    fn audits_writes(&self) -> bool {
        self.access.audits_service_writes.get()
    }

    fn redis(&self, caller: &Caller) -> Arc<dyn World> {
        redis_world(&self.node, caller)
    }

    fn listeners(&self) -> &[SocketAddr] {
        &self.listeners
    }

    fn node_addresses(&self) -> Later<Vec<String>> {
        let node = self.node.clone();
        Box::pin(async move {
            let nodes =
                node.summary(STATUS_MAX).await.map(|status| status.nodes).unwrap_or_default();
            let addresses = nodes.into_iter().flat_map(|node| [node.address, node.client_address]);
            addresses.filter(|address| !address.is_empty()).collect()
        })
    }
}

/// Whether users without a password are accepted on a connection.
pub(super) fn anonymous(connection: &Connection) -> AnonymousAccess {
    // With a certificate, a client must not shed its rules by naming a user without a password.
    let barred = connection.exposed || connection.certified_user.is_some();
    if barred { AnonymousAccess::Barred } else { AnonymousAccess::Usual }
}

/// Connections to the Redis gateway that are logged in as the caller.
pub(super) fn redis_world(node: &runtime::Cluster, caller: &Caller) -> Arc<dyn World> {
    let (user, incarnation) = (Some(caller.user.clone()), Some(caller.incarnation));
    let visitor = Visitor {
        user,
        incarnation,
        anonymous: AnonymousAccess::Barred,
        ..Visitor::at(caller.address)
    };
    node.world(REDIS_GATEWAY, Some(visitor))
}

#[derive(Clone)]
pub(super) struct SharedAccounts(Arc<Mutex<Accounts>>);

impl SharedAccounts {
    pub fn locked(&self) -> MutexGuard<'_, Accounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A login under way. Dropping it withdraws its password from the queue for hashing.
struct Attempt {
    accounts: SharedAccounts,
    id: ConnId,
    waited: bool,
}

impl Attempt {
    async fn wait(&mut self) {
        self.waited = true;
        tokio::time::sleep(LOGIN_POLL).await;
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if self.waited {
            self.accounts.locked().forget(self.id);
        }
    }
}

/// The node in this process.
struct LocalNode {
    node: runtime::Cluster,
    /// Set unless it serves maintenance. A closed cluster then looks like one that is out of reach.
    switches: Option<Switches>,
}

impl LocalNode {
    fn is_stopped(&self) -> bool {
        self.switches.as_ref().is_some_and(|it| it.gate.state().stops_services())
    }
}

impl adapter::Node for LocalNode {
    fn call(&self, call: Call, timeout: Duration) -> Later<Result<Reply, Failure>> {
        const OUT_OF_REACH: Failure = Failure::NotDone(NotDone::NoQuorum);
        let node = self.node.clone();
        if let Some(switches) = self.switches.as_ref().filter(|it| !*it.is_known.borrow()) {
            let Switches { gate, is_known, .. } = switches.clone();
            return Box::pin(async move {
                let (began, mut is_known) = (tokio::time::Instant::now(), is_known.subscribe());
                let is_known = !node.is_cut_off()
                    && tokio::time::timeout(timeout, is_known.wait_for(|it| *it)).await.is_ok();
                if !is_known || gate.state().stops_services() {
                    return Err(OUT_OF_REACH);
                }
                node.call(call, Consistency::Strong, timeout.saturating_sub(began.elapsed())).await
            });
        }
        if self.is_stopped() {
            return Box::pin(std::future::ready(Err(OUT_OF_REACH)));
        }
        Box::pin(async move { node.call(call, Consistency::Strong, timeout).await })
    }

    fn wall_clock(&self) -> Duration {
        wall_clock()
    }

    fn is_cut_off(&self) -> bool {
        self.node.is_cut_off() || self.is_stopped()
    }

    fn lacks_room(&self) -> bool {
        self.node.metrics().services_lack_room.get() > 0
    }

    fn cluster_version(&self) -> base::ClusterVersion {
        self.node.cluster_version()
    }
}

pub(crate) fn wall_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
