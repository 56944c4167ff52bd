//! What a running service can ask of its node.

use crate::audit::{AuditEntry, AuditKind, Claim, LoginAttempt, LoginKind};
use crate::caller::{Caller, Connection, Credentials, Denied};
use crate::hooks::{Hooks, Objection, Probe, Probed, Problem};
use crate::metrics::Registry;
use crate::role::Role;
use crate::secrets::Secrets;
use crate::service::{Action, Service};
use crate::settings::Settings;
use crate::standby::Gate;
use crate::usage::{DiskSpace, Item, Meter, OwnFiles, Question};
use crate::users::Users;
use axum::http::{Extensions, HeaderMap};
use base::Bytes;
use handle::db::{Bucket, ClusterVersion, Database};
use handle::peers::{Node, Peers, Transport};
use handle::{Later, World};
use resources::{Request, Resources, Running};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often a long stream looks whether its user has lost a right.
const RECHECK: Duration = Duration::from_millis(500);

/// The node as the kit sees it. The binary implements it, and so does [`testing`](crate::testing).
pub trait Host: Send + Sync + 'static {
    /// The node's number.
    fn node(&self) -> u64;
    /// All services of the binary.
    fn services(&self) -> &'static [Service];
    /// The typed handle.
    fn database(&self) -> &Database;
    /// The same, but it also works while the cluster is [closed](crate::standby).
    fn maintenance_database(&self) -> &Database {
        self.database()
    }
    /// What carries calls to other nodes.
    fn transport(&self) -> Arc<dyn Transport>;
    /// The parent of the services' directories. It may not exist yet.
    fn directory(&self) -> &Path;
    /// Whether the node belongs to `underpin dev`.
    fn is_dev(&self) -> bool;
    /// The users.
    fn users(&self) -> &dyn Users;
    /// See [`Context::secrets`].
    fn secrets(&self) -> Secrets {
        Secrets::default()
    }
    /// Where the services' metrics are registered.
    fn metrics(&self) -> &Registry;
    /// The node's requests and their memory.
    fn resources(&self) -> &Resources;
    /// What the services have registered.
    fn hooks(&self) -> &Hooks;
    /// See [`Context::gateway_requests`].
    fn gateway_requests(&self) -> Later<Option<Vec<Running>>> {
        Box::pin(std::future::ready(Some(Vec::new())))
    }
    /// See [`Context::disconnect`].
    fn disconnect(&self, _connection: u64) -> Later<()> {
        Box::pin(std::future::ready(()))
    }
    /// See [`Context::purge`].
    fn purge(&self) -> Later<()> {
        Box::pin(std::future::ready(()))
    }
    /// Finds out which user a client is.
    fn login(&self, connection: &Connection, with: Credentials) -> Later<Result<Caller, Denied>>;
    /// Whether the user's rules match `SERVICE:ACTION:RESOURCE`.
    fn may(&self, caller: &Caller, permission: &str) -> bool;
    /// Audits a login, and returns its verdict after the delay that failed logins have caused.
    fn settle_login(
        &self,
        _attempt: LoginAttempt,
        verdict: Later<Result<Caller, Denied>>,
    ) -> Later<Result<Caller, Denied>> {
        verdict
    }
    /// See [`Context::audit`].
    fn record(&self, _service: &'static str, _entry: AuditEntry) {}
    /// See [`Context::audits_writes`].
    fn audits_writes(&self) -> bool {
        false
    }
    /// See [`Context::redis`].
    fn redis(&self, caller: &Caller) -> Arc<dyn World>;
    /// See [`Context::listeners`].
    fn listeners(&self) -> &[SocketAddr];
    /// See [`Context::node_addresses`].
    fn node_addresses(&self) -> Later<Vec<String>>;
    /// The user of these credentials, if it has a quota and they are known to be right.
    fn caller_with_quota(&self, _connection: &Connection, _with: Credentials) -> Option<Caller> {
        None
    }
}

/// One service's view of its node. It is cheap to clone.
#[derive(Clone)]
pub struct Context {
    host: Arc<dyn Host>,
    service: &'static str,
    /// The service whose name its permissions begin with.
    authority: &'static str,
    settings: Settings,
    /// See [`Context::on_behalf_of`].
    behalf: Option<Bytes>,
    is_for_maintenance: bool,
}

impl Context {
    /// The context in which `service` starts.
    pub fn new(host: Arc<dyn Host>, service: &Service, settings: Settings) -> Context {
        Context {
            host,
            service: service.name,
            authority: service.name,
            settings: settings.section(service.name),
            behalf: None,
            is_for_maintenance: false,
        }
    }

    /// The context of a part of the node that is no service. It is one for maintenance.
    pub fn of_node(host: Arc<dyn Host>, name: &'static str) -> Context {
        let service = Service { name, ..Service::EMPTY };
        Context::new(host, &service, Settings::default()).for_maintenance()
    }

    /// The same context, whose database also works while the cluster is [closed](crate::standby).
    #[must_use]
    pub fn for_maintenance(&self) -> Context {
        Context { is_for_maintenance: true, ..self.clone() }
    }

    /// Whether the cluster serves clients.
    pub fn gate(&self) -> &Gate {
        self.host.hooks().gate()
    }

    /// Runs `hook` on one node at the end of a restore, and when a standby is promoted. It must raise
    /// each counter whose numbers clients see, by the margin that it gets. It may run several times,
    /// and after a merge it runs while clients are served.
    pub fn at_reopening<F>(&self, hook: impl Fn(u64) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let hook = Arc::new(move |margin| Box::pin(hook(margin)) as Later<_>);
        self.host.hooks().add_reopening(self.service, hook);
    }

    /// The node's number.
    pub fn node(&self) -> u64 {
        self.host.node()
    }

    /// The cluster as a database, with time, tasks and randomness.
    pub fn database(&self) -> &Database {
        match self.is_for_maintenance {
            true => self.host.maintenance_database(),
            false => self.host.database(),
        }
    }

    /// All nodes of the cluster, ordered by number. It is cheap enough to call for each request.
    pub async fn nodes(&self) -> Arc<[Node]> {
        self.host.transport().nodes().await
    }

    /// This service on all nodes: register the handler for their calls, and call them.
    pub fn peers(&self) -> Peers {
        Peers::new(self.host.transport(), self.service)
    }

    /// The same for a part of the node that answers under another name.
    pub fn peers_named(&self, name: &'static str) -> Peers {
        Peers::new(self.host.transport(), name)
    }

    /// Whether this node has reached no majority of the cluster for a while. Answer requests at once
    /// then, with the error that makes the protocol's clients try another node.
    pub fn is_cut_off(&self) -> bool {
        self.database().is_cut_off()
    }

    /// Check this before you store or send anything that the previous release cannot read.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.database().cluster_version()
    }

    /// Whether a planned stop of this node has begun.
    pub fn is_stopping(&self) -> bool {
        self.host.hooks().is_stopping()
    }

    /// Runs `hook` at a planned stop, while the database and all roles still work. The hooks of all
    /// services run side by side, and are dropped after a second.
    pub fn before_stop<F>(&self, hook: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.host.hooks().add_stop(Arc::new(move || Box::pin(hook())));
    }

    /// Lets this service say why a node, which may be any of the cluster, must not be stopped now.
    pub fn object_to_stopping<F>(&self, hook: impl Fn(u64) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<String>> + Send + 'static,
    {
        self.host.hooks().add_stop_check(self.service, Arc::new(move |node| Box::pin(hook(node))));
    }

    /// Lets this service say why this node is not ready. It must answer quickly.
    pub fn object_to_readiness<F>(&self, hook: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<String>> + Send + 'static,
    {
        self.host.hooks().add_readiness(self.service, Arc::new(move || Box::pin(hook())));
    }

    /// Why the services want `node` to keep running.
    pub async fn objections_to_stopping(&self, node: u64) -> Vec<Objection> {
        self.host.hooks().objections_to_stopping(node).await
    }

    /// Why the services find this node not ready.
    pub async fn objections_to_readiness(&self) -> Vec<Objection> {
        self.host.hooks().objections_to_readiness().await
    }

    /// Lets this service add problems to the cluster's status. It answers from memory.
    pub fn report_problems(&self, hook: impl Fn() -> Vec<Problem> + Send + Sync + 'static) {
        self.host.hooks().add_problems(Arc::new(hook));
    }

    /// The problems that all services report on this node.
    pub fn problems(&self) -> Vec<Problem> {
        self.host.hooks().problems()
    }

    /// Registers this service's probe, from which its health and availability are measured. It runs
    /// about once a second, must change nothing, and fails if it takes more than a second.
    pub fn probe<F>(&self, probe: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Probed> + Send + 'static,
    {
        let gate = self.gate().clone();
        let probe = move || match gate.is_closed() {
            true => Box::pin(std::future::ready(Probed::Unused)) as Later<_>,
            false => Box::pin(probe()),
        };
        self.host.hooks().add_probe(self.service, Arc::new(probe));
    }

    /// Registers the probe of a service that works whenever its system bucket does.
    pub fn probe_bucket(&self, bucket: Bucket) {
        let db = self.database().clone();
        self.probe(move || {
            let (db, bucket) = (db.clone(), bucket.clone());
            async move { Probed::of(db.probe(&bucket).await) }
        });
    }

    /// The probes of all services, by the services' names.
    pub fn probes(&self) -> Vec<(&'static str, Probe)> {
        self.host.hooks().probes()
    }

    /// Registers what measures this service's things of these kinds, for `underpin usage`, the web
    /// page and the metrics. It must not read large data, and an error is a text for users.
    pub fn meter<F>(
        &self,
        kinds: &'static [&'static str],
        measure: impl Fn(Question) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<Vec<Item>, String>> + Send + 'static,
    {
        let measure = Arc::new(move |question| Box::pin(measure(question)) as Later<_>);
        self.host.hooks().add_meter(Meter { kinds, measure });
    }

    /// The meters of all services.
    pub fn meters(&self) -> Vec<Meter> {
        self.host.hooks().meters()
    }

    /// Registers what measures the files that this service keeps on this node, for `underpin usage`.
    pub fn meter_own_files<F>(&self, measure: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = OwnFiles> + Send + 'static,
    {
        self.host.hooks().add_own_files(Arc::new(move || Box::pin(measure())));
    }

    /// What those find, for all services.
    pub async fn own_files(&self) -> Vec<OwnFiles> {
        self.host.hooks().own_files().await
    }

    /// Has a role handed over at a planned stop, and shown in the cluster's status.
    pub fn add_role(&self, role: &Role) {
        self.host.hooks().add_role(self.service, role);
    }

    /// The roles of all services, with the services' names.
    pub fn roles(&self) -> Vec<(&'static str, Role)> {
        self.host.hooks().roles()
    }

    /// This service's directory on the node's disk, which is created if it is missing. It is not
    /// replicated and not part of backups.
    pub fn directory(&self) -> std::io::Result<PathBuf> {
        let path = self.directory_path();
        if !path.is_dir() {
            std::fs::create_dir_all(&path)?;
            // Synced files inside are durable only if the entries that lead to them are.
            for parent in path.ancestors().skip(1).take(2) {
                std::fs::File::open(parent)?.sync_all()?;
            }
        }
        Ok(path)
    }

    /// Where [`directory`](Context::directory) is or will be.
    pub fn directory_path(&self) -> PathBuf {
        self.host.directory().join(self.service)
    }

    /// The space of the file system that has the node's data directory.
    pub fn disk_space(&self) -> Option<DiskSpace> {
        let disk = self.host.directory().ancestors().find_map(|it| rustix::fs::statvfs(it).ok())?;
        Some(DiskSpace { free: disk.f_bavail * disk.f_frsize, size: disk.f_blocks * disk.f_frsize })
    }

    /// Whether the node belongs to `underpin dev`.
    pub fn is_dev(&self) -> bool {
        self.host.is_dev()
    }

    /// The users: their verifiers and access keys, and changes of them.
    pub fn users(&self) -> &dyn Users {
        self.host.users()
    }

    /// Seals the secrets that the service stores, and opens them.
    pub fn secrets(&self) -> Secrets {
        self.host.secrets()
    }

    /// The values of this service's settings. They may change at any time.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Where to register metrics. Their names begin with `underpin_` and the service's name.
    pub fn metrics(&self) -> &Registry {
        self.host.metrics()
    }

    /// The node's requests and their memory.
    pub fn resources(&self) -> &Resources {
        self.host.resources()
    }

    /// The oldest unanswered request of each Redis and ZooKeeper client, with the number of its
    /// connection as its id. `None` if the node's main thread does not answer in time.
    pub async fn gateway_requests(&self) -> Option<Vec<Running>> {
        self.host.gateway_requests().await
    }

    /// Closes the connection of such a client.
    pub async fn disconnect(&self, connection: u64) {
        self.host.disconnect(connection).await;
    }

    /// Has this node free the space of all deleted rows, in the background.
    pub async fn purge(&self) {
        self.host.purge().await;
    }

    /// The declarations of all services.
    pub fn services(&self) -> &'static [Service] {
        self.host.services()
    }

    /// Logs a client in for a session. The audit log names the service as its protocol.
    pub async fn login(
        &self,
        connection: &Connection,
        with: Credentials,
    ) -> Result<Caller, Denied> {
        self.login_as(LoginKind::Session(self.service), connection, with).await
    }

    /// Logs a client in. It takes longer after failed logins from the client's address. A password
    /// costs a slow hash only the first time that the node sees it, so a protocol without sessions
    /// may call this for every request.
    pub async fn login_as(
        &self,
        kind: LoginKind,
        connection: &Connection,
        with: Credentials,
    ) -> Result<Caller, Denied> {
        let verdict = self.host.login(connection, with.clone());
        let attempt = LoginAttempt { kind, connection, claim: Claim::Credentials(&with) };
        self.host.settle_login(attempt, verdict).await.inspect(note_user)
    }

    /// Ends a login whose proof the service has checked with the help of [`users`](Context::users).
    /// Tell the client nothing before it returns.
    pub async fn finish_login(
        &self,
        kind: LoginKind,
        connection: &Connection,
        user: &[u8],
        valid: bool,
    ) -> Result<Caller, Denied> {
        let verdict = std::future::ready(self.users().finish_login(connection, user, valid));
        let attempt = LoginAttempt { kind, connection, claim: Claim::Proof(user) };
        self.host.settle_login(attempt, Box::pin(verdict)).await.inspect(note_user)
    }

    /// Logs the client of an HTTP or gRPC request in.
    pub async fn login_request(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Caller, Denied> {
        let connection = extensions.get::<Connection>().ok_or(Denied::Login)?;
        let kind = LoginKind::Request(if crate::http::is_grpc(headers) { "grpc" } else { "http" });
        self.login_as(kind, connection, Credentials::of_headers(headers)?).await
    }

    /// The same context, acting under another service's name in [`may`](Context::may) and
    /// [`authorize`](Context::authorize). Protocols that serve the same data share its rules this way.
    #[must_use]
    pub fn with_permissions_of(&self, service: &Service) -> Context {
        Context { authority: service.name, ..self.clone() }
    }

    /// The same for the rules that begin with any other name.
    #[must_use]
    pub fn with_authority(&self, authority: &'static str) -> Context {
        Context { authority, ..self.clone() }
    }

    /// The same context for code that runs as another user than the one who has logged in. Its
    /// lines in the audit log name that login beside the caller.
    #[must_use]
    pub fn on_behalf_of(&self, login: Bytes) -> Context {
        Context { behalf: Some(login), ..self.clone() }
    }

    /// The login that was given to [`on_behalf_of`](Context::on_behalf_of).
    pub fn behalf(&self) -> Option<&Bytes> {
        self.behalf.as_ref()
    }

    /// Whether the caller may take an action on a resource. Use it to filter lists.
    pub fn may(&self, caller: &Caller, action: &Action, resource: &str) -> bool {
        self.host.may(caller, &self.permission(action, resource))
    }

    /// Whether the caller has `+@all ~*`.
    pub fn is_administrator(&self, caller: &Caller) -> bool {
        let users = self.users().list();
        users.iter().any(|user| user.incarnation == caller.incarnation && user.administrator)
    }

    /// Checks that the caller has `+@all ~*`, and tells the audit log if it has not.
    pub async fn authorize_administrator(
        &self,
        caller: &Caller,
        action: &'static str,
    ) -> Result<(), Denied> {
        self.users().catch_up().await;
        if self.is_administrator(caller) {
            return Ok(());
        }
        self.audit(AuditEntry { allowed: false, ..AuditEntry::of(caller, action, &[]) });
        let user = String::from_utf8_lossy(&caller.user).into_owned();
        Err(Denied::Permission { user, permission: "+@all ~*".into() })
    }

    /// Checks a permission before the action is taken, and tells the audit log.
    pub fn authorize(
        &self,
        caller: &Caller,
        action: &Action,
        resource: &str,
    ) -> Result<(), Denied> {
        self.authorize_as(AuditKind::Change, caller, action, resource)
    }

    /// The same for an audited action that is not, or not always, an administrative change.
    pub fn authorize_as(
        &self,
        kind: AuditKind,
        caller: &Caller,
        action: &Action,
        resource: &str,
    ) -> Result<(), Denied> {
        let permission = self.permission(action, resource);
        let allowed = self.host.may(caller, &permission);
        if action.audited || !allowed {
            let resources = [resource];
            let entry = AuditEntry::of(caller, action.name, &resources);
            self.audit(AuditEntry { allowed, kind, ..entry });
        }
        let user = || String::from_utf8_lossy(&caller.user).into_owned();
        if allowed { Ok(()) } else { Err(Denied::Permission { user: user(), permission }) }
    }

    /// The same for a permission that each of several users needs. The audit log names the first,
    /// and the error the one who lacks it.
    pub fn authorize_all(
        &self,
        callers: &[Caller],
        action: &Action,
        resource: &str,
    ) -> Result<(), Denied> {
        let Some((first, others)) = callers.split_first() else { return Ok(()) };
        let Some(lacking) = others.iter().find(|it| !self.may(it, action, resource)) else {
            return self.authorize(first, action, resource);
        };
        self.audit(AuditEntry {
            allowed: false,
            ..AuditEntry::of(first, action.name, &[resource])
        });
        let user = String::from_utf8_lossy(&lacking.user).into_owned();
        Err(Denied::Permission { user, permission: self.permission(action, resource) })
    }

    /// Writes a line to the audit log, for what [`authorize`](Context::authorize) does not record.
    pub fn audit(&self, entry: AuditEntry) {
        let login = entry.login.or(self.behalf.as_deref());
        self.host.record(self.authority, AuditEntry { login, ..entry });
    }

    /// Whether the audit log is to record writes of data, as `[audit] service_writes` says.
    pub fn audits_writes(&self) -> bool {
        self.host.audits_writes()
    }

    /// Records an allowed write of data, if such writes are audited.
    pub fn audit_write(&self, caller: &Caller, action: &Action, resources: &[&str]) {
        if self.audits_writes() {
            let entry = AuditEntry::of(caller, action.name, resources);
            self.audit(AuditEntry { kind: AuditKind::Routine, ..entry });
        }
    }

    /// Connections to this node's Redis gateway that are logged in as the caller and pass no socket.
    /// The user's rules and the audit log apply to them as to any Redis client.
    ///
    /// `resp_client::Cluster::new(world, settings)` pools them, and `world.connect(0)` opens one. Replies
    /// and messages queue up without a limit until they are read, so keep reading a subscription.
    pub fn redis(&self, caller: &Caller) -> Arc<dyn World> {
        self.host.redis(caller)
    }

    /// Every address on which this node listens.
    pub fn listeners(&self) -> &[SocketAddr] {
        self.host.listeners()
    }

    /// The peer and Redis addresses of all nodes, as `host:port`, as far as this node knows them.
    pub async fn node_addresses(&self) -> Vec<String> {
        self.host.node_addresses().await
    }

    /// Returns soon after the caller's user is deleted or locked. End a long stream then.
    pub async fn until_shut_out(&self, caller: &Caller) {
        while !self.users().is_shut_out(caller) {
            self.database().sleep(RECHECK).await;
        }
    }

    pub(crate) fn caller_with_quota(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Option<Caller> {
        let connection = self.users().has_quotas().then(|| extensions.get::<Connection>())??;
        // Some routes take a header that they cannot read for none.
        let credentials = Credentials::of_headers(headers).unwrap_or(Credentials::None);
        self.host.caller_with_quota(connection, credentials)
    }

    fn permission(&self, action: &Action, resource: &str) -> String {
        format!("{}:{}:{resource}", self.authority, action.name)
    }
}

/// Tells the running request whose it is.
fn note_user(caller: &Caller) {
    Request::set_current_user(&caller.user);
}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context").field("service", &self.service).finish_non_exhaustive()
    }
}
