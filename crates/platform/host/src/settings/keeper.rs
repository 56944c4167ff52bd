//! Reads the stored settings, and puts them in force on one node.
//!
//! A node that starts makes its clients wait until it has read them. If it reaches no majority, it
//! serves with the values that it has [remembered](super::remembered), so operators can still log in.

use super::{declared, remembered, upgrade};
use base::Bytes;
use gateway::settings::Progress;
use handle::db::Error;
use kit::cluster_settings::{self, CHANGED};
use kit::settings::{Origin, Stored};
use kit::{Context, Host, Service, Settings};
use resources::tasks::supervise;
use runtime::Cluster;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// How often the values are read although no node has announced a change.
const PERIOD: Duration = Duration::from_secs(1);
/// The pause after a failed first reading, and between the looks of a waiting client.
const RETRY_AFTER: Duration = Duration::from_millis(20);
const READ_MAX: Duration = Duration::from_secs(2);
/// How long after its start a node may merely not have met the others yet.
const MEETING_MAX: Duration = Duration::from_secs(2);
/// How long clients wait if the node has a majority, but the shards of the settings do not answer.
const FIRST_READING_MAX: Duration = Duration::from_secs(5);

/// Tells whether clients must wait for a node's first reading. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct FirstReading {
    node: Cluster,
    started: Instant,
    is_done: Arc<AtomicBool>,
}

/// One node's keeper.
pub struct Keeper {
    pub(super) context: Context,
    pub(super) node: Cluster,
    pub first_reading: FirstReading,
    directory: PathBuf,
    applied: Mutex<Applied>,
    /// Set once the settings have said which keyspace notifications the node publishes.
    has_events: AtomicBool,
}

/// What the parts of the node were last given.
struct Applied {
    generation: u64,
    stored: Stored,
    log_level: Option<String>,
}

impl FirstReading {
    pub(super) fn progress(&self) -> Progress {
        if self.is_done.load(SeqCst) {
            Progress::Done
        } else if self.node.is_cut_off() && self.started.elapsed() >= MEETING_MAX {
            Progress::CutOff
        } else {
            Progress::Reading
        }
    }

    /// Returns when clients may be served.
    pub async fn wait(&self) {
        while self.progress() == Progress::Reading {
            sleep(RETRY_AFTER).await;
        }
    }

    /// The same, but being cut off does not end the wait.
    pub(crate) async fn until_done(&self) {
        while self.progress() != Progress::Done {
            sleep(RETRY_AFTER).await;
        }
    }
}

impl Keeper {
    /// Begins to read the stored values, and to listen to the other nodes.
    pub fn start(
        host: Arc<dyn Host>,
        node: Cluster,
        settings: Settings,
        tasks: &mut JoinSet<()>,
    ) -> Arc<Keeper> {
        let (service, directory) =
            (Service { name: "settings", ..Service::EMPTY }, host.directory());
        let applied = Applied { generation: 0, stored: settings.stored(), log_level: None };
        let keeper = Arc::new(Keeper {
            directory: directory.to_owned(),
            first_reading: FirstReading {
                node: node.clone(),
                started: Instant::now(),
                is_done: Arc::default(),
            },
            context: Context::new(Arc::clone(&host), &service, settings).for_maintenance(),
            node,
            applied: Mutex::new(applied),
            has_events: AtomicBool::new(false),
        });
        let weak = Arc::downgrade(&keeper);
        keeper.context.peers_named(CHANGED).serve(move |_, _| {
            let keeper = weak.upgrade();
            async move {
                match keeper {
                    Some(keeper) if keeper.read().await.is_ok() => Bytes::from_static(b"read"),
                    _ => Bytes::new(),
                }
            }
        });
        // A restore and a promotion end with the restored values in force.
        let context = keeper.context.clone();
        keeper.context.at_reopening(move |_| {
            let context = context.clone();
            async move {
                cluster_settings::announce(&context).await;
                Ok(())
            }
        });
        let own = Arc::clone(&keeper);
        tasks.spawn(supervise("settings", move || Arc::clone(&own).follow()));
        keeper
    }

    async fn follow(self: Arc<Self>) {
        self.apply().await;
        let (is_done, mut connected_since) = (&self.first_reading.is_done, Instant::now());
        loop {
            let is_read = self.read().await.is_ok();
            if self.node.is_cut_off() {
                connected_since = Instant::now();
            }
            if is_read || connected_since.elapsed() >= FIRST_READING_MAX {
                is_done.store(true, SeqCst);
            }
            if is_read {
                upgrade::store_events(&self.context, &self.node, &self.has_events).await;
            }
            sleep(if is_done.load(SeqCst) { PERIOD } else { RETRY_AFTER }).await;
        }
    }

    /// Reads the stored values, and returns once all parts of this node obey them.
    pub(super) async fn read(&self) -> Result<(), Error> {
        let read = timeout(READ_MAX, cluster_settings::refresh(&self.context)).await;
        // A service may have read newer ones, even if this reading has failed.
        self.apply().await;
        read.unwrap_or_else(|_| {
            Err(Error::NotDone("the stored settings were not read in time".into()))
        })
    }

    async fn apply(&self) {
        let (mut applied, settings) = (self.applied.lock().await, self.context.settings());
        let generation = settings.generation();
        if std::mem::replace(&mut applied.generation, generation) == generation {
            return;
        }
        let stored = settings.stored();
        if stored != applied.stored {
            self.log_changes(&applied.stored, &stored);
            if let Err(error) = remembered::remember(&self.directory, &stored).await {
                tracing::warn!(%error, "the cluster's settings were not saved on this node");
            }
            applied.stored = stored;
        }
        let level = declared::stored_log_level(settings);
        if level != applied.log_level {
            cmdline::logs::override_level(level.as_ref().and_then(|level| level.parse().ok()));
            applied.log_level = level;
        }
        let events = declared::keyspace_events(settings, &self.has_events);
        let settings = settings.clone();
        self.node.review_rights();
        let tune = self.node.with_node(move |node| {
            declared::tune(&settings, node.options_mut());
            events.into_iter().for_each(|events| *node.keyspace_events_mut() = events);
        });
        tune.await;
    }

    fn log_changes(&self, before: &Stored, after: &Stored) {
        for entry in self.context.settings().all().iter() {
            let setting = &entry.name;
            let rows = |of: &Stored| [&of.restorable, &of.local].map(|it| it.get(setting).cloned());
            match (&entry.ignored, entry.origin) {
                _ if rows(before) == rows(after) => {}
                (Some(why), _) => tracing::warn!(setting, "a stored setting is ignored: {why}"),
                (None, Origin::Flag) => tracing::info!(setting, "--set overrides a stored setting"),
                (None, from) => {
                    tracing::info!(setting, from = from.name(), "a setting has changed")
                }
            }
        }
    }
}

impl std::fmt::Debug for Keeper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Keeper").field("first_reading", &self.first_reading).finish_non_exhaustive()
    }
}
