//! Runs the receiver and the applier on one elected node, for as long as they are started. The
//! copier of single tables runs whenever the applier does.
//!
//! Both roles check their positions as they write, so a second instance of either can do no harm to
//! the data. But it meets errors that the first has caused, and so it must not report any.

use crate::is_transient;
use crate::replica::apply::applier::Applier;
use crate::replica::apply::recopier;
use crate::replica::apply::session::OpenSession;
use crate::replica::failover::{automatic, fence};
use crate::replica::receive::receiver;
use crate::replica::store::handle::Replica;
use crate::replica::store::state::{BUCKET, CONFIG, Config, Fault};
use futures_util::future::{join, join5, select};
use kit::metrics::Gauge;
use sql_types::Error;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// How often it looks for changes while the replica runs.
const POLL: Duration = Duration::from_millis(250);
/// The receiver stops when the source has ended so many of its connections in favor of others with
/// the same server id, each within [`EVICTIONS_APART`] of the last. Fewer may be its predecessors'.
const EVICTIONS_MAX: usize = 3;
const EVICTIONS_APART: Duration = Duration::from_secs(60);

struct Supervisor {
    replica: Arc<Replica>,
    open_session: OpenSession,
    lag: Gauge,
    broken: Gauge,
    former: fence::Gauges,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Receiver,
    Applier,
    Copier,
}

/// Lets this node take over the receiver and the applier when they have no node.
pub fn supervise(replica: &Arc<Replica>, context: &kit::Context, open_session: OpenSession) {
    let gauge = |name, help| context.metrics().gauge(name, help, &[]);
    let lag = gauge(
        "underpin_sql_replica_lag_seconds",
        "The age of the oldest transaction that was received and is not applied yet",
    );
    let broken = gauge("underpin_sql_replica_broken", "Whether the replica has an error");
    let (shared, former) = (Arc::clone(replica), fence::Gauges::new(context));
    replica.db.spawn(Supervisor { replica: shared, open_session, lag, broken, former }.run());
}

impl Supervisor {
    async fn run(self) {
        let db = &self.replica.db;
        let has_source = || async {
            Ok(db.get(&BUCKET, CONFIG).await?.is_some() || fence::is_watched(db).await?)
        };
        let roles = || async {
            let _cleared = crate::ClearOnDrop([&self.lag, &self.broken]);
            let watch = automatic::watch(&self.replica, &self.open_session);
            let fence = fence::watch(&self.replica, &self.open_session, &self.former);
            join5(
                self.keep(Kind::Receiver),
                join(self.keep(Kind::Applier), self.keep(Kind::Copier)),
                self.measure(),
                watch,
                fence,
            )
            .await;
        };
        self.replica.control.task.run(has_source, roles).await;
    }

    /// Runs a role whenever it is started.
    async fn keep(&self, kind: Kind) {
        loop {
            let config = self.next_run(kind, None).await;
            select(pin!(self.retry(kind, &config)), pin!(self.next_run(kind, kind.run(&config))))
                .await;
        }
    }

    /// Waits until the role's run is another than `current`. None begins while the replica is paused.
    async fn next_run(&self, kind: Kind, current: Option<u64>) -> Config {
        loop {
            if let Ok(Some(config)) = self.replica.control.config().await
                && kind.run(&config) != current
                && (current.is_some() || !self.replica.control.is_paused().await.unwrap_or(true))
            {
                return config;
            }
            self.replica.db.sleep(POLL).await;
        }
    }

    /// Runs a role again after each failure. One that needs an administrator ends its run.
    async fn retry(&self, kind: Kind, config: &Config) {
        let (replica, db, mut pause) = (&*self.replica, &self.replica.db, POLL / 4);
        let longest = if kind == Kind::Applier { 1 } else { config.source.connect_retry_seconds };
        let mut backoff = base::Backoff::new(POLL / 2, Duration::from_secs(longest.max(1)));
        let mut evictions = 0;
        loop {
            while !replica.control.task.is_certain() {
                db.sleep(POLL).await;
            }
            let began = db.now();
            let result = match kind {
                Kind::Receiver => replica.as_request(receiver::receive(replica, config)).await,
                Kind::Applier => match (self.open_session)().await {
                    Ok(session) => Applier::new(replica, config, session).run().await,
                    Err(error) => Err(error),
                },
                Kind::Copier => recopier::run(replica, config, &self.open_session).await,
            };
            let Err(error) = result else { return };
            if !replica.control.task.is_certain() {
                continue;
            }
            let stops = match kind {
                Kind::Receiver if receiver::is_eviction(&error) => {
                    evictions = if db.now() - began < EVICTIONS_APART { evictions + 1 } else { 1 };
                    evictions >= EVICTIONS_MAX
                }
                Kind::Receiver => receiver::FATAL.contains(&error.code),
                Kind::Applier => !is_transient(&error),
                Kind::Copier => !recopier::may_retry(&error),
            };
            // These two mean that the role was stopped or replaced, or that it met a lock.
            if !matches!(error.code, 1205 | 1213) && (stops || kind == Kind::Receiver) {
                self.record(kind, config, &error, stops).await;
            } else if kind == Kind::Copier && !is_transient(&error) {
                tracing::warn!("the SQL replica will try again: {}", error.message);
            }
            if db.now() - began > 4 * POLL + pause {
                backoff.pause = POLL;
            }
            pause = backoff.advance();
            db.sleep(pause).await;
        }
    }

    async fn record(&self, kind: Kind, config: &Config, error: &Error, stops: bool) {
        let Error { code, message, .. } = error;
        match stops {
            true => tracing::error!(code, "the SQL replica has stopped: {message}"),
            false => tracing::warn!(code, "the SQL replica will connect again: {message}"),
        }
        let seconds = self.replica.db.time().await.unwrap_or_default().as_secs();
        let recorded = self.replica.control.report(kind.run(config), |config| {
            config.is_connected &= kind != Kind::Receiver;
            let role =
                if kind == Kind::Receiver { &mut config.receiver } else { &mut config.applier };
            role.fault = Some(Fault { code: *code, message: message.clone(), seconds });
            role.run = role.run.filter(|_| !stops);
        });
        // If this fails, the role meets its error again.
        let _ = recorded.await;
    }

    async fn measure(&self) {
        loop {
            if let Ok(Some(status)) = self.replica.control.shown_status().await {
                self.lag.set(status.lag_seconds);
                self.broken
                    .set(u64::from(status.receiver.fault.or(status.applier.fault).is_some()));
            }
            self.replica.db.sleep(4 * POLL).await;
        }
    }
}

impl Kind {
    fn run(self, config: &Config) -> Option<u64> {
        if self == Kind::Receiver { config.receiver.run } else { config.applier.run }
    }
}
