//! What follows the verdict on a service's login: the audit log, the throttle and the metrics.

use super::host::wall_clock;
use base::{Bytes, Wall};
use gateway::audit_backlog::Kind;
use gateway::guard::Policy;
use gateway::throttle::{Claimant, Event, Throttle};
use handle::Later;
use kit::metrics::Registry;
use kit::{AuditEntry, AuditKind, Caller, Denied, LoginKind};
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long a connection that logs in with every request is not audited again.
const AUDITED_FOR: Duration = Duration::from_secs(60);
/// How many such connections are remembered.
const AUDITED_MAX: usize = 20_000;

/// The logins of one node's services.
#[derive(Clone)]
pub(super) struct Logins(Arc<Shared>);

struct Shared {
    policy: Policy,
    /// The logins that have been audited since that time.
    audited: Mutex<(Instant, HashSet<Login>)>,
}

/// A connection with its user and its protocol.
type Login = (SocketAddr, Bytes, &'static str);

/// A client that waits for a verdict.
pub(super) struct Attempt {
    pub kind: LoginKind,
    pub address: SocketAddr,
    pub user: Bytes,
    /// The name in whose queue it waits, if that is not the user's.
    pub alias: Option<Bytes>,
    /// Whether the verdict depends on a secret that could be guessed.
    pub is_guess: bool,
}

/// The throttle, for the HTTP API.
#[derive(Debug)]
pub struct LoginQueues(pub Arc<Throttle>);

/// Counts an attempt as failed if it is dropped before its verdict.
struct Unjudged<'a>(Option<(&'a Throttle, Claimant)>);

impl Logins {
    pub fn new(policy: Policy, metrics: &Registry) -> Logins {
        let help = "Logins with a wrong password or signature, on all protocols.";
        let failed = metrics.counter("underpin_failed_logins_total", help, &[]);
        let help = "Logins that had to wait because others from their address have failed.";
        let delayed = metrics.counter("underpin_delayed_logins_total", help, &[]);
        if let Some(throttle) = &policy.throttle {
            throttle.observe(move |event| match event {
                Event::Failed => failed.add(1),
                Event::Delayed => delayed.add(1),
            });
        }
        Logins(Arc::new(Shared { policy, audited: Mutex::new((Instant::now(), HashSet::new())) }))
    }

    /// Returns the verdict when the client may hear it.
    pub fn settle(
        &self,
        attempt: Attempt,
        verdict: Later<Result<Caller, Denied>>,
    ) -> Later<Result<Caller, Denied>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let throttle = shared.policy.throttle.as_deref().filter(|_| attempt.is_guess);
            let name = attempt.alias.as_ref().unwrap_or(&attempt.user);
            let claimant = |throttle: &Throttle| throttle.claimant(attempt.address, name);
            let mut unjudged = Unjudged(throttle.map(|throttle| (throttle, claimant(throttle))));
            let verdict = verdict.await;
            if verdict == Err(Denied::Unavailable) {
                return verdict;
            }
            let right = verdict.is_ok();
            shared.audit(&attempt, right);
            if let Some((throttle, claimant)) = unjudged.0.take() {
                wait_in_queue(throttle, claimant, right).await;
            }
            verdict
        })
    }
}

impl Shared {
    fn audit(&self, attempt: &Attempt, allowed: bool) {
        let protocol = match attempt.kind {
            _ if !self.policy.audit => return,
            LoginKind::Request(protocol) if allowed && !self.is_new(attempt, protocol) => return,
            LoginKind::Request(protocol) | LoginKind::Session(protocol) => protocol,
        };
        let (user, address, resources) = (&attempt.user[..], attempt.address, &[protocol]);
        let (action, kind) = ("auth", AuditKind::Routine);
        let entry = AuditEntry { user, login: None, address, action, resources, allowed, kind };
        record(&self.policy, "service", entry);
    }

    fn is_new(&self, attempt: &Attempt, protocol: &'static str) -> bool {
        let mut audited = self.audited.lock().unwrap_or_else(PoisonError::into_inner);
        if audited.0.elapsed() > AUDITED_FOR || audited.1.len() >= AUDITED_MAX {
            *audited = (Instant::now(), HashSet::new());
        }
        // The name may be a slice of a request's buffer, which must not be kept.
        audited.1.insert((attempt.address, Bytes::copy_from_slice(&attempt.user), protocol))
    }
}

impl web::LoginQueues for LoginQueues {
    fn wait(&self, client: SocketAddr, name: &[u8]) -> Later<()> {
        let (throttle, claimant) = (Arc::clone(&self.0), self.0.claimant(client, name));
        Box::pin(async move { wait_in_queue(&throttle, claimant, true).await })
    }
}

impl Drop for Unjudged<'_> {
    fn drop(&mut self) {
        if let Some((throttle, claimant)) = self.0 {
            throttle.abandon(claimant);
        }
    }
}

async fn wait_in_queue(throttle: &Throttle, claimant: Claimant, right: bool) {
    let wait = throttle.delay(claimant, right);
    if !wait.is_zero() {
        tokio::time::sleep(wait).await;
    }
    throttle.finish(claimant, right);
}

/// Writes a service's line to the audit log, if there is one.
pub(super) fn record(policy: &Policy, service: &'static str, entry: AuditEntry) {
    if !policy.audit {
        return;
    }
    let names = entry.resources.iter().take(gateway::audit::NAMES_MAX);
    let entry = gateway::audit::Entry {
        at: Wall(wall_clock().as_nanos() as u64),
        user: entry.user,
        login: entry.login,
        client: &entry.address.to_string(),
        protocol: service,
        command: entry.action,
        bucket: None,
        about: names.map(|name| name.as_bytes()).collect(),
        allowed: entry.allowed,
        kind: match entry.kind {
            AuditKind::Routine => Kind::Routine,
            AuditKind::Change => Kind::Change,
        },
    };
    entry.note(policy);
}
