//! The sizes of buckets.
//!
//! The bytes of large objects lie in the chunk store, so the size of a bucket's rows says little. A
//! bucket with a quota has a counter. The rows of any other are added up in the background, when
//! someone asks, and the sum is reused for a hundred times as long as that took. So a small bucket's
//! size is current, and a large one is read for a hundredth of the time at most.

use crate::error::{Error, Result};
use crate::namespace::Namespace;
use crate::namespace::count::Count;
use crate::s3::access::LIST;
use futures_util::future::join_all;
use handle::locked;
use kit::Context;
use kit::usage::{Item, OwnFiles, Question};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

const BUCKET: &str = "s3-bucket";
const REUSE_FACTOR: u32 = 100;
/// How long a request waits for the counts that are under way.
const WAIT: Duration = Duration::from_secs(1);
/// How many pages all counts of a node read at a time.
const PAGES_AT_ONCE: usize = 4;

/// A bucket's name, and the time of its creation.
type Identity = (String, u64);

struct Sizes {
    context: Context,
    namespace: Namespace,
    known: Mutex<BTreeMap<Identity, Known>>,
    pages: Semaphore,
}

#[derive(Default)]
struct Known {
    /// What the last count has found.
    bytes: Option<u64>,
    reuse_until: Duration,
    /// It is closed when the count that is under way has ended.
    counting: Option<watch::Receiver<()>>,
}

pub fn register(context: &Context, namespace: &Namespace) {
    let sizes = Arc::new(Sizes {
        context: context.clone(),
        namespace: namespace.clone(),
        known: Mutex::default(),
        pages: Semaphore::new(PAGES_AT_ONCE),
    });
    context.meter(&[BUCKET], move |question| {
        let sizes = Arc::clone(&sizes);
        async move { sizes.measure(&question).await.map_err(|Error(it)| it.to_string()) }
    });
    let chunks = namespace.chunks.clone();
    context.meter_own_files(move || {
        let chunks = chunks.clone();
        async move {
            let mut files = OwnFiles::default();
            // The first disk is the data directory.
            for (number, disk) in chunks.own_disks().await.iter().enumerate() {
                files.live += disk.live_bytes;
                files.garbage += disk.volume_bytes.saturating_sub(disk.live_bytes);
                files.elsewhere += if number == 0 { 0 } else { disk.volume_bytes };
            }
            files
        }
    });
}

impl Sizes {
    async fn measure(self: Arc<Self>, question: &Question) -> Result<Vec<Item>> {
        let mut buckets = self.namespace.buckets().await?;
        let names = BTreeSet::from_iter(buckets.iter().map(|it| it.name.clone()));
        locked(&self.known).retain(|(name, _), _| names.contains(name));
        buckets.retain(|bucket| {
            question.shows(|caller| self.context.may(caller, &LIST, &format!("{}/", bucket.name)))
        });
        let (mut items, mut counted) = (Vec::new(), Vec::new());
        for bucket in buckets {
            let usage = match bucket.quota {
                Some(_) => Some(self.namespace.usage(&bucket.name).await?),
                None => None,
            };
            match usage.filter(|it| !it.is_counting) {
                Some(usage) => items.push(Item::new(BUCKET, &bucket.name, usage.bytes)),
                None => counted.push((bucket.name, bucket.created_ms)),
            }
        }
        let mut counts = Vec::from_iter(counted.iter().filter_map(|it| self.count_if_due(it)));
        self.namespace.db.within(WAIT, join_all(counts.iter_mut().map(|it| it.changed()))).await;
        let known = locked(&self.known);
        items.extend(counted.into_iter().map(|bucket| {
            let bytes = known.get(&bucket).and_then(|it| it.bytes);
            Item { kind: BUCKET, database: None, name: bucket.0, bytes }
        }));
        Ok(items)
    }

    /// Returns what tells the end of a bucket's count, if one is under way.
    fn count_if_due(self: &Arc<Self>, bucket: &Identity) -> Option<watch::Receiver<()>> {
        let mut all = locked(&self.known);
        let known = all.entry(bucket.clone()).or_default();
        known.counting.take_if(|it| it.has_changed().is_err());
        if known.counting.is_none() && known.reuse_until <= self.namespace.db.now() {
            let (running, counting) = watch::channel(());
            let (sizes, bucket) = (Arc::clone(self), bucket.clone());
            self.namespace.db.spawn(async move {
                if let Err(Error(error)) = sizes.count(&bucket).await {
                    tracing::debug!(bucket = bucket.0, %error, "a count was interrupted");
                }
                drop(running);
            });
            known.counting = Some(counting);
        }
        known.counting.clone()
    }

    async fn count(&self, bucket: &Identity) -> Result<()> {
        let (db, mut count) = (&self.namespace.db, Count::new(&bucket.0));
        let (mut took, mut has_more) = (Duration::ZERO, true);
        while has_more {
            let (_turn, began) = (self.pages.acquire().await, db.now());
            has_more = count.advance(db).await?;
            took += db.now().saturating_sub(began);
        }
        if let Some(known) = locked(&self.known).get_mut(bucket) {
            (known.bytes, known.reuse_until) = (Some(count.bytes), db.now() + took * REUSE_FACTOR);
        }
        Ok(())
    }
}
