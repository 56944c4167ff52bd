//! Watches what needs an operator's care although no request fails: archives and certificates.
//!
//! Archivers run outside the cluster, and keep these keys in a system bucket:
//!
//! | key | value |
//! | --- | --- |
//! | `lease/ID` | the owner, while an archiver is active |
//! | `archiver/ID` | the last active archiver: `location`, `every_ms`, `is_once` and its `failure` |
//! | `progress/ID` | `current_ms`, before which the archive has everything |
//! | `damage/ID` | the flaw that an archiver has found within the last day |

use crate::problems::{Problem, Severity, problem};
use crate::status::now_ms;
use kit::cli::units::duration;
use kit::handle::db::{Database, Error, Range};
use kit::metrics::{GaugeSet, Registry};
use kit::resources::tasks::supervise;
use kit::standby::BUCKET as ARCHIVES;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);
/// An archive is behind after this time, or after two of its intervals.
const STALE_MS: u64 = 300_000;
/// One that is written with `--once` is behind when a daily run is overdue.
const STALE_ONCE_MS: u64 = 26 * 3_600_000;
const EXPIRES_SOON_MS: u64 = 14 * 86_400_000;

/// A node's certificates.
pub trait Certificates: std::fmt::Debug + Send + Sync {
    /// By file, when the first of its certificates expires, in seconds since the Unix epoch.
    fn expiries(&self) -> BTreeMap<String, u64>;
}

pub(crate) struct Upkeep {
    db: Option<Database>,
    certificates: Option<Arc<dyn Certificates>>,
    node: base::NodeId,
    ages: GaugeSet,
    troubled: GaugeSet,
    expiries: GaugeSet,
    problems: Mutex<Vec<Problem>>,
}

/// What the cluster knows of one archive.
pub(crate) struct Archive {
    archiver: Value,
    is_active: bool,
    /// How far it is behind. `None` before its first point.
    pub age_ms: Option<u64>,
    damage: Option<String>,
}

impl Upkeep {
    pub fn start(
        (node, db): (base::NodeId, Option<Database>),
        certificates: Option<Arc<dyn Certificates>>,
        metrics: &Registry,
    ) -> Arc<Upkeep> {
        let upkeep = Arc::new(Upkeep {
            db,
            certificates,
            node,
            ages: metrics.gauge_set(
                "underpin_archive_age_seconds",
                "How long ago an archive was last up to date.",
            ),
            troubled: metrics.gauge_set(
                "underpin_archive_troubled",
                "1 if an archive is behind or damaged, or if its archiver fails or has gone.",
            ),
            expiries: metrics.gauge_set(
                "underpin_certificate_expiry_timestamp_seconds",
                "When the first certificate in a file of `[tls]` or `[peer_tls]` expires.",
            ),
            problems: Mutex::default(),
        });
        let own = Arc::clone(&upkeep);
        tokio::spawn(supervise("upkeep", move || Arc::clone(&own).watch()));
        upkeep
    }

    pub fn problems(&self) -> Vec<Problem> {
        self.problems.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn watch(self: Arc<Self>) {
        let mut archives = Vec::new();
        loop {
            let mut found = self.check_certificates();
            // While the cluster cannot be read, the last findings stay.
            if let Some(db) = &self.db {
                archives = read_archives(db).await.unwrap_or(archives);
            }
            let (mut ages, mut troubled) = (Vec::new(), Vec::new());
            for archive in &archives {
                let (label, problems) = ([archive.location().to_owned()], archive.problems());
                ages.extend(archive.age_ms.map(|ms| (label.clone(), ms / 1_000)));
                troubled.push((label, u64::from(!problems.is_empty())));
                found.extend(problems);
            }
            self.ages.replace(["location"], &ages);
            self.troubled.replace(["location"], &troubled);
            *self.problems.lock().unwrap_or_else(PoisonError::into_inner) = found;
            tokio::time::sleep(PERIOD).await;
        }
    }

    fn check_certificates(&self) -> Vec<Problem> {
        let all = self.certificates.as_ref().map(|it| it.expiries()).unwrap_or_default();
        let gauges = Vec::from_iter(all.iter().map(|(file, end)| ([file.clone()], *end)));
        self.expiries.replace(["file"], &gauges);
        let describe = |(file, end): (&String, &u64)| {
            let left_ms = end.saturating_mul(1_000).saturating_sub(now_ms());
            let when = match left_ms {
                0 => "has expired".to_owned(),
                1..EXPIRES_SOON_MS => format!("expires in {}", duration(left_ms)),
                _ => return None,
            };
            let what = format!("a certificate in {file} on {} {when}", self.node);
            let help = "replace the file, which needs no restart: underpin cert create";
            Some(problem(left_ms == 0, what, help))
        };
        all.iter().filter_map(describe).collect()
    }
}

pub(crate) async fn read_archives(db: &Database) -> Result<Vec<Archive>, Error> {
    let mut archives = Vec::new();
    // After a restore or a new start, one location can have had several archives.
    for (key, archiver) in db.range(&ARCHIVES, &Range::prefix("archiver/")).await? {
        let id = String::from_utf8_lossy(&key["archiver/".len()..]).into_owned();
        let keys = ["lease", "progress", "damage"].map(|name| format!("{name}/{id}"));
        let rows = db.get_many(&ARCHIVES, keys).await?;
        let text = |at: usize| rows[at].as_ref().map(|it| String::from_utf8_lossy(&it.value));
        let progress: Value = text(1).and_then(|it| it.parse().ok()).unwrap_or_default();
        let now_ms = db.time().await?.as_millis() as u64;
        archives.push(Archive {
            archiver: serde_json::from_slice(&archiver).unwrap_or_default(),
            is_active: rows[0].is_some(),
            age_ms: progress["current_ms"].as_u64().map(|ms| now_ms.saturating_sub(ms)),
            damage: text(2).map(Into::into),
        });
    }
    archives.sort_by_key(|it| (it.location().to_owned(), !it.is_active, it.age_ms));
    archives.dedup_by(|later, first| later.location() == first.location());
    Ok(archives)
}

impl Archive {
    pub fn location(&self) -> &str {
        self.archiver["location"].as_str().unwrap_or_default()
    }

    fn problems(&self) -> Vec<Problem> {
        let (location, is_once) = (self.location(), self.archiver["is_once"] == true);
        let age = match self.age_ms {
            Some(ms) => format!("it was last up to date {} ago", duration(ms)),
            None => "it has no point yet".to_owned(),
        };
        let stale_ms = match is_once {
            true => STALE_ONCE_MS,
            false => {
                STALE_MS.max(self.archiver["every_ms"].as_u64().unwrap_or(0).saturating_mul(2))
            }
        };
        let is_stale = self.age_ms.is_some_and(|ms| ms > stale_ms);
        let lagging = |what: String, help: &str| match is_stale {
            true => {
                Problem::new(Severity::Urgent, what, help).with_headline("The archive is behind")
            }
            false => problem(false, what, help),
        };
        let mut found = Vec::new();
        if !self.is_active && (!is_once || is_stale) {
            let what = format!("no archiver writes the archive {location}; {age}");
            let help = "start one: underpin archive run. If the archive is no longer wanted: \
                        underpin archive forget";
            found.push(lagging(what, help));
        } else if let Some(why) = self.archiver["failure"]["what"].as_str() {
            let what = format!("the archiver of {location} fails ({why}); {age}");
            found.push(lagging(what, "remove the cause, and it goes on by itself"));
        } else if is_stale {
            let what = format!("the archive {location} is behind; {age}");
            found.push(lagging(what, "read the archiver's log"));
        }
        found.extend(self.damage.as_ref().map(|flaw| {
            let what = format!("in the archive {location}, {flaw}");
            let help = "the archiver copies everything again; check the storage, and see which \
                        earlier points are lost: underpin archive verify";
            problem(false, what, help)
        }));
        found
    }
}
