//! One node's probes of the cluster or of one service, and its exchange with the others.

use crate::file::UptimeFile;
use crate::report::Metrics;
use crate::uptime::Uptime;
use futures_util::future::join_all;
use handle::db::{Bucket, Database, Error, Version, Write};
use handle::peers::Peers;
use kit::resources::tasks::supervise;
use kit::{Context, Probe, Probed, Settings};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A probe that takes longer has failed. An election normally fits.
pub const DEADLINE: Duration = Duration::from_secs(1);
/// The pause after a probe that failed, which is short so that the end of an outage is exact.
const RETRY: Duration = Duration::from_millis(100);
/// How long a reading of the cluster's clock is carried forward on the monotonic clock.
const CLOCK_READING_LASTS: Duration = Duration::from_secs(60);
/// A service that nobody uses is probed this many times less often.
const UNUSED_INTERVALS: u32 = 3;
const KEY: &str = "underpin:probe";

pub struct Prober {
    /// `None` for the cluster as a whole.
    pub service: Option<&'static str>,
    probe: Probe,
    latest: Mutex<Option<Probed>>,
    db: Database,
    peers: Peers,
    settings: Settings,
    uptime: Mutex<Uptime>,
    /// A time of the cluster, and the monotonic time at which it was read.
    clock: Mutex<Option<(Duration, Duration)>>,
}

/// Starts the probes of the cluster as a whole.
pub fn start(context: &Context) -> Arc<Prober> {
    let db = context.database().with_timeout(DEADLINE);
    let probe = Arc::new(move || Box::pin(probe_keys(db.clone())) as handle::Later<Probed>);
    let prober = Prober::new(context, context.peers(), None, probe);
    // A strong reference would keep the node's transport alive through its own handler.
    let weak = Arc::downgrade(&prober);
    prober.peers.serve(move |_, _| {
        std::future::ready(weak.upgrade().map(|it| it.uptime().encode()).unwrap_or_default().into())
    });
    prober.spawn(context, Some(Metrics::new(context.metrics())));
    prober
}

/// Reads linearizably, and writes through the log of the databases' shard. The write's condition
/// never holds, so it changes no key.
async fn probe_keys(db: Database) -> Probed {
    let bucket = Bucket::named("0").expect("a database");
    let write = Write::Set { value: Default::default(), ttl: None };
    match db.compare_and_set(&bucket, KEY, Version(1 << 62), write).await {
        Ok(_) | Err(Error::Conflict) => Probed::of(db.get(&bucket, KEY).await.map(|_| true)),
        Err(error) => Probed::Failing(error.to_string()),
    }
}

impl Prober {
    /// The handler of `peers` must answer the service's name with its uptime.
    pub fn new(
        context: &Context,
        peers: Peers,
        service: Option<&'static str>,
        probe: Probe,
    ) -> Arc<Prober> {
        Arc::new(Prober {
            service,
            probe,
            latest: Mutex::default(),
            db: context.database().with_timeout(DEADLINE),
            peers,
            settings: context.settings().clone(),
            uptime: Mutex::new(UptimeFile::new(context, service).read()),
            clock: Mutex::default(),
        })
    }

    /// Begins to probe, whenever that is turned on.
    pub fn spawn(self: &Arc<Self>, context: &Context, metrics: Option<Metrics>) {
        let (this, context) = (Arc::clone(self), context.clone());
        let run =
            move || Arc::clone(&this).run(UptimeFile::new(&context, this.service), metrics.clone());
        self.db.spawn(supervise("monitor", run));
    }

    /// What the last probe has found.
    pub fn latest(&self) -> MutexGuard<'_, Option<Probed>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_off(&self) -> bool {
        self.interval().is_zero()
    }

    /// Returns when probes are turned on.
    pub async fn until_on(&self) {
        self.settings.until(|_| !self.is_off()).await;
    }

    pub fn interval(&self) -> Duration {
        Duration::from_secs(self.settings.number("probe_seconds"))
    }

    pub fn uptime(&self) -> MutexGuard<'_, Uptime> {
        self.uptime.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The longest time between two successful probes that is not an outage.
    pub fn patience_ms(&self) -> u64 {
        (self.interval().max(DEADLINE) + 2 * DEADLINE).as_millis() as u64
    }

    /// The cluster's time. A reading is kept only while the cluster works, because a node that
    /// hears no other has only its own clock.
    pub async fn now_ms(&self, is_working: bool) -> Option<u64> {
        let clock = || self.clock.lock().unwrap_or_else(PoisonError::into_inner);
        let is_usable = |(_, at): &_| !is_working || self.db.now() < *at + CLOCK_READING_LASTS;
        let kept = clock().filter(is_usable);
        let (time, at) = match kept {
            Some(reading) => reading,
            None => (self.db.time().await.ok()?, self.db.now()),
        };
        if is_working {
            *clock() = Some((time, at));
        }
        Some((time + self.db.now().saturating_sub(at)).as_millis() as u64)
    }

    /// Learns what the other nodes have seen.
    pub async fn gather(&self) {
        let nodes = self.peers.nodes().await;
        let others = nodes.iter().filter(|node| node.alive && node.id != self.peers.node());
        let name = self.service.unwrap_or_default();
        let answers = join_all(others.map(|node| self.peers.call(node.id, name, DEADLINE)));
        for uptime in answers.await.iter().flatten().filter_map(|bytes| Uptime::decode(bytes)) {
            self.uptime().merge(uptime);
        }
    }

    async fn run(self: Arc<Self>, mut file: UptimeFile, metrics: Option<Metrics>) {
        // The time of the last probe, if it succeeded, and how many have succeeded in a row.
        let (mut last, mut streak) = (None, 0_u64);
        loop {
            if self.is_off() {
                *self.latest() = None;
                self.until_on().await;
            }
            let late = || Probed::Failing(format!("the probe took more than {DEADLINE:?}"));
            let found = self.db.within(DEADLINE, (self.probe)()).await.unwrap_or_else(late);
            *self.latest() = Some(found.clone());
            if found == Probed::Unused {
                self.db.sleep(self.interval() * UNUSED_INTERVALS).await;
                continue;
            }
            let succeeded = found == Probed::Working;
            metrics.iter().for_each(|metrics| metrics.count(succeeded));
            let now = self.now_ms(succeeded).await;
            let since = last.filter(|last| now <= Some(last + self.patience_ms()));
            last = now.filter(|_| succeeded);
            streak = last.map_or(0, |_| if since.is_some() { streak + 1 } else { 1 });
            if let Some(now) = last {
                self.uptime().extend(std::iter::once(since.unwrap_or(now).min(now)..now));
                self.uptime().forget_old(now);
                let bytes = self.uptime().encode();
                let writing = tokio::task::spawn_blocking(move || (file.write(bytes), file));
                let Ok((written, returned)) = writing.await else { return };
                file = returned;
                written.unwrap_or_else(|error| tracing::debug!("cannot store the uptime: {error}"));
            }
            // Others may have worked during this node's gap. Their next probes tell of its end.
            if streak <= 3 {
                self.gather().await;
            }
            if let (Some(now), Some(metrics)) = (now, &metrics) {
                metrics.update(&self.uptime(), now, self.patience_ms());
            }
            self.db.sleep(if succeeded { self.interval() } else { RETRY }).await;
        }
    }
}
