//! The sizes as metrics: the total of each kind, and its largest items.
//!
//! The live node with the lowest number reports them. It measures only when it is scraped, and spends
//! at most a hundredth of the time on that.

use super::{Report, kinds, measure};
use crate::Site;
use kit::handle::locked;
use kit::metrics::{GaugeSet, Registry};
use kit::usage::{Item, Question};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How many items of each kind get a series.
const LARGEST: usize = 50;
const REUSE_MIN: Duration = Duration::from_secs(10);
const REUSE_FACTOR: u32 = 100;
/// No outage during a measurement delays the next one by more.
const REUSE_MAX: Duration = Duration::from_secs(600);
/// How long a scrape waits for new figures before it takes the previous ones.
const SCRAPE_WAIT: Duration = Duration::from_millis(300);

pub(crate) struct Gauges {
    largest: GaugeSet,
    totals: GaugeSet,
    due: Mutex<Instant>,
}

impl Gauges {
    pub fn new(metrics: &Registry) -> Gauges {
        Gauges {
            largest: metrics.gauge_set(
                "underpin_usage_bytes",
                "The sizes of `underpin usage`, for the 50 largest things of each kind. One node \
                 reports them.",
            ),
            totals: metrics.gauge_set(
                "underpin_usage_total_bytes",
                "The size of all things of a kind. One node reports it.",
            ),
            due: Mutex::new(Instant::now()),
        }
    }

    fn set(&self, items: &[Item]) {
        let (mut largest, mut totals) = (Vec::new(), Vec::new());
        for items in items.chunk_by(|one, other| one.kind == other.kind) {
            let series = |Item { kind, database, name, bytes }: &Item| {
                let database = database.clone().unwrap_or_default();
                Some(([(*kind).to_owned(), database, name.clone()], (*bytes)?))
            };
            largest.extend(items.iter().filter_map(series).take(LARGEST));
            let total: Option<u64> = items.iter().map(|item| item.bytes).sum();
            totals.extend(total.map(|bytes| ([items[0].kind.to_owned()], bytes)));
        }
        self.largest.replace(["kind", "database", "name"], &largest);
        self.totals.replace(["kind"], &totals);
    }
}

/// Brings the gauges up to date for a scrape, if that is due.
pub(crate) async fn refresh(site: &Arc<Site>, status: &api::Status) {
    let first = status.nodes.iter().filter(|it| it.live).map(|it| it.node).min();
    let reports = |context: &kit::Context| first == Some(status.node) && !context.is_cut_off();
    let Some(context) = site.context.clone().filter(reports) else {
        return site.usage.set(&[]);
    };
    let began = Instant::now();
    {
        let mut due = locked(&site.usage.due);
        if began < *due {
            return;
        }
        *due = began + REUSE_MAX;
    }
    let site = Arc::clone(site);
    let measuring = tokio::spawn(async move {
        let Report { items, failures } =
            measure(&site, &context, &Question::default(), &kinds(&context)).await;
        site.usage.set(&items);
        let reuse = if failures.is_empty() { began.elapsed() * REUSE_FACTOR } else { REUSE_MIN };
        *locked(&site.usage.due) = Instant::now() + reuse.clamp(REUSE_MIN, REUSE_MAX);
    });
    drop(tokio::time::timeout(SCRAPE_WAIT, measuring).await);
}
