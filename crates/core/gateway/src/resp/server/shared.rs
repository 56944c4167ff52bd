//! `Server` owns everything that the connections of a node share, and keeps its view of the users
//! current.

use super::acl_log::{self, AclLog};
use super::connections::Connections;
use super::discovery::Directory;
use super::latency::Latency;
use super::pause::Pause;
use super::slowlog::Slowlog;
use super::stats::Stats;
use crate::guard::{Guard, is_locked};
use crate::resp::conn::Conn;
use crate::resp::conn::settings::State;
use crate::resp::options::Options;
use crate::resp::surroundings::{CachePart, KeyCount, ProcessUsage};
use crate::sampler::Sampler;
use crate::settings::{Follower, Outcome};
use base::{ConnId, Mono, Random, Time};
use state::kv::KeyFilter;
use state::users::{DEFAULT, Denied, User};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The parameter that selects keyspace notifications.
pub const KEYSPACE_EVENTS: &str = "notify-keyspace-events";

/// Connections whose user has changed since they were last reviewed, each with the user as it was.
pub type Unreviewed = BTreeMap<ConnId, Arc<User>>;

/// The state that all RESP connections of a node share.
#[derive(Debug)]
pub struct Server {
    pub options: Options,
    pub conns: Connections,
    pub random: Random,
    pub started: Option<Mono>,
    pub stats: Stats,
    pub slowlog: Slowlog,
    pub latency: Latency,
    /// Settings without a meaning here that somebody set, and the keyspace notifications.
    pub settings: BTreeMap<&'static str, String>,
    pub cluster_settings: Follower,
    /// What the cluster has made of the `CONFIG SET` that is about to run.
    pub config_outcome: Option<Outcome>,
    pub pause: Pause,
    /// Until then at most, requests wait for users that were changed from here.
    pub users_due: Mono,
    /// The connections that have run MONITOR.
    pub monitors: BTreeSet<ConnId>,
    pub guard: Guard,
    pub unreviewed: Unreviewed,
    pub acl_log: AclLog,
    pub sampler: Sampler,
    pub directory: Directory,
    /// The last count of the keys, for INFO.
    pub key_counts: Vec<KeyCount>,
    /// The other nodes' parts of the caches, for INFO.
    pub other_cache_parts: Vec<CachePart>,
    /// The other nodes' lines for the `CLIENT LIST` that is about to run.
    pub other_clients: String,
    /// See [`api::Gateway::take_joined`].
    pub joined: u64,
    /// The keys of the run of writes that is open. Only that of the last request is.
    pub run_keys: KeyFilter,
}

impl Server {
    /// No connections yet.
    pub fn new(options: Options) -> Server {
        Server {
            cluster_settings: Follower::new(options.settings.clone()),
            config_outcome: None,
            random: Random::new(options.seed),
            sampler: Sampler::new(options.traced_one_in, !options.seed),
            guard: Guard::new(options.policy.clone(), options.password.clone()),
            conns: Connections::new(options.held_bytes_max),
            slowlog: Slowlog::new(options.slow_commands.clone().unwrap_or_default()),
            options,
            started: None,
            stats: Stats::default(),
            latency: Latency::default(),
            settings: BTreeMap::new(),
            pause: Pause::default(),
            users_due: Mono(0),
            monitors: BTreeSet::new(),
            unreviewed: BTreeMap::new(),
            acl_log: AclLog::default(),
            directory: Directory::default(),
            key_counts: Vec::new(),
            other_cache_parts: Vec::new(),
            other_clients: String::new(),
            joined: 0,
            run_keys: KeyFilter::default(),
        }
    }

    /// Works on a connection, if it is there.
    pub fn with<T>(
        &mut self,
        id: ConnId,
        work: impl FnOnce(&mut Server, &mut Conn) -> T,
    ) -> Option<T> {
        self.look_up();
        let mut conn = self.conns.by_id.get_mut(&id)?.take()?;
        let before = conn.pipeline.observable();
        let result = work(self, &mut conn);
        if conn.pipeline.observable() != before && !conn.touched {
            conn.touched = true;
            self.conns.touched.push(id);
        }
        self.conns.count(&mut conn);
        if let Some(place) = self.conns.by_id.get_mut(&id) {
            *place = Some(conn);
        }
        self.conns.free_memory(&mut self.stats);
        Some(result)
    }

    /// Takes over what has changed about the cluster's settings.
    #[cold]
    pub fn take_settings(&mut self) {
        let Some(values) = self.cluster_settings.news() else { return };
        self.options.value_bytes_max = values.value_bytes_max;
        self.options.timeout = values.timeout;
        self.options.discovery = values.discovery;
        self.options.policy.audit_skips_key_writes = values.audit_skips_key_writes;
        self.sampler.set_rate(values.traced_one_in);
        self.settings.extend(values.keyspace_events.map(|it| (KEYSPACE_EVENTS, it.letters())));
    }

    /// Takes over what has changed about the users.
    pub fn look_up(&mut self) {
        if self.cluster_settings.is_starting() {
            self.take_settings();
        }
        if self.guard.is_current() {
            return;
        }
        let (first, before) = (!self.guard.knows(), self.guard.snapshot());
        self.guard.look_up();
        let mut gone = Vec::new();
        for conn in self.conns.by_id.values_mut().filter_map(|conn| conn.as_deref_mut()) {
            if first {
                // It came before anybody knew.
                conn.state.admitted = match conn.state.authenticated {
                    true => self.guard.is_on(&conn.state.user),
                    false => self.guard.is_open(DEFAULT, conn.origin.anonymous),
                };
            }
            match (
                before.get(&conn.state.user),
                self.guard.living(&conn.state.user, conn.state.incarnation),
            ) {
                (_, None) => gone.push(conn.id),
                (Some(before), Some(user))
                    if conn.state.admitted && is_locked(user) && !is_locked(before) =>
                {
                    gone.push(conn.id);
                }
                (Some(before), Some(user)) if before != user => {
                    if before.quota != user.quota {
                        conn.usage.due = Mono(0);
                    }
                    self.unreviewed.entry(conn.id).or_insert_with(|| Arc::clone(before));
                }
                _ => {}
            }
        }
        // A connection that is being worked on is not in its place, so its user is not known here.
        // It is reviewed as if its user could have done anything before.
        for (id, _) in self.conns.by_id.iter().filter(|(_, conn)| conn.is_none()) {
            self.unreviewed.entry(*id).or_insert_with(|| Arc::new(User::anybody()));
        }
        gone.into_iter().for_each(|conn| self.conns.kill(conn));
    }

    /// A connection's user, unless everybody may do everything.
    pub fn user(&self, state: &State) -> Option<&Arc<User>> {
        if self.guard.is_ruled() { self.guard.living(&state.user, state.incarnation) } else { None }
    }

    /// A client of this node has changed the users, and the next request must see the change.
    pub fn users_changed(&mut self) {
        if let Some(book) = &self.options.policy.book {
            book.note_own_change();
        }
    }

    /// Whether the users are known as they were last changed from here.
    pub fn has_users(&mut self) -> bool {
        let read =
            self.options.policy.book.as_ref().is_none_or(|book| book.has_read(book.own_change()));
        if read {
            self.look_up();
            self.users_due = Mono(0);
        }
        read
    }

    /// Takes over the host's count of the keys. Returns false if a new one will be there in a moment.
    pub fn refresh_key_counts(&mut self, waited: Duration) -> bool {
        let Some(surroundings) = &self.options.surroundings else { return true };
        surroundings.key_counts(waited).map(|counts| self.key_counts = counts).is_some()
    }

    /// The same for the other nodes' parts of the caches.
    pub fn refresh_cache_parts(&mut self) -> bool {
        let Some(surroundings) = &self.options.surroundings else { return true };
        surroundings.other_cache_parts().map(|parts| self.other_cache_parts = parts).is_some()
    }

    /// The same for the clients of the other nodes.
    pub fn refresh_other_clients(&mut self) -> bool {
        let Some(surroundings) = &self.options.surroundings else { return true };
        surroundings.other_clients().map(|lines| self.other_clients = lines).is_some()
    }

    /// What the process has used since it started.
    pub fn usage(&self) -> ProcessUsage {
        self.options.surroundings.as_ref().map(|it| it.usage()).unwrap_or_default()
    }

    /// Records in ACL LOG that a rule has denied a request.
    pub fn denied(&mut self, conn: &Conn, now: Time, denied: &Denied) {
        let (reason, object) = denied.reason_and_object();
        let (context, user) = (acl_log::context(conn), &conn.state.user);
        self.note_refusal(conn, now, acl_log::Refused { reason, context, user, object });
    }

    /// Records any refusal in ACL LOG.
    pub fn note_refusal(&mut self, conn: &Conn, now: Time, refused: acl_log::Refused) {
        acl_log::note(&mut self.acl_log, &mut self.stats, conn, now, refused);
    }
}
