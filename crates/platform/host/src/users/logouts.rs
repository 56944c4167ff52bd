//! The sessions that were ended before their expiry.
//!
//! Every node keeps them in memory, so that a token is checked without a quorum. A logout is told to
//! the other nodes at once, and stored for those that are away. Each node reads the stored ones every
//! few seconds, and stores what only it knows. A session is named by its user and its expiry:
//!
//! ```text
//! logouts/USER    the expiries of that user's ended sessions, each as u64 BE
//! ```

use crate::services::wall_clock;
use base::Bytes;
use handle::db::{Error, Range, Version, Write};
use handle::locked;
use kit::Context;
// Its rows do not make a cluster count as used, and a restore replaces none of them.
use kit::role::BUCKET;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;

const PREFIX: &[u8] = b"logouts/";
const PERIOD: Duration = Duration::from_secs(5);
/// The pause after a failed reading.
const RETRY: Duration = Duration::from_millis(200);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How many logouts of one user are kept. Beyond that, its oldest sessions all count as ended.
const KEPT_MAX: usize = 1_000;
/// How long a logout is kept after its session's expiry, for nodes whose clocks are behind.
const MARGIN_MS: u64 = 600_000;

/// One node's knowledge of them.
pub struct Logouts {
    context: Context,
    by_user: Mutex<BTreeMap<Bytes, Expiries>>,
    has_read: AtomicBool,
}

/// Those of one user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Expiries(BTreeSet<u64>);

impl Logouts {
    /// Begins to listen to the other nodes, and to read what is stored.
    pub fn start(context: Context, tasks: &mut JoinSet<()>) -> Arc<Logouts> {
        let (peers, (by_user, has_read)) = (context.peers(), Default::default());
        let logouts = Arc::new(Logouts { context, by_user, has_read });
        let told = Arc::downgrade(&logouts);
        peers.serve(move |_, message| {
            if let Some((logouts, (expiry, user))) = told.upgrade().zip(message.split_at_checked(8))
            {
                logouts.note(user, &Expiries::decode(expiry));
            }
            std::future::ready(Bytes::new())
        });
        let own = Arc::clone(&logouts);
        tasks.spawn(resources::tasks::supervise("logouts", move || Arc::clone(&own).follow()));
        logouts
    }

    /// Whether it has read the stored logouts since the node started.
    pub fn has_read(&self) -> bool {
        self.has_read.load(Ordering::Acquire)
    }

    /// Whether the session of this user with this expiry has been ended.
    pub fn includes(&self, user: &[u8], expires_ms: u64) -> bool {
        locked(&self.by_user).get(user).is_some_and(|it| it.includes(expires_ms))
    }

    /// Ends a session on all nodes that answer, and returns whether that is stored too.
    pub async fn add(&self, user: &[u8], expires_ms: u64) -> bool {
        self.note(user, &Expiries([expires_ms].into()));
        let (peers, mut calls) = (self.context.peers(), JoinSet::new());
        let message = Bytes::from([&expires_ms.to_be_bytes(), user].concat());
        for node in peers.nodes().await.iter() {
            calls.spawn(peers.call(node.id, message.clone(), CALL_TIMEOUT));
        }
        let is_stored = self.store(user).await.is_ok();
        calls.join_all().await;
        is_stored
    }

    async fn follow(self: Arc<Self>) {
        loop {
            let outcome = self.reconcile().await;
            tokio::time::sleep(if outcome.is_ok() || self.has_read() { PERIOD } else { RETRY })
                .await;
        }
    }

    async fn reconcile(&self) -> Result<(), Error> {
        let mut stored = BTreeMap::new();
        for (key, value) in self.context.database().range(&BUCKET, &Range::prefix(PREFIX)).await? {
            let (user, mut expiries) = (key.slice(PREFIX.len()..), Expiries::decode(&value));
            expiries.trim();
            self.note(&user, &expiries);
            stored.insert(user, expiries);
        }
        self.has_read.store(true, Ordering::Release);
        let mut unstored = Vec::new();
        locked(&self.by_user).retain(|user, own| {
            own.trim();
            unstored.extend((stored.get(user) != Some(own)).then(|| user.clone()));
            !own.0.is_empty()
        });
        for user in unstored {
            self.store(&user).await?;
        }
        Ok(())
    }

    /// Returns all that is known of this user afterwards.
    fn note(&self, user: &[u8], expiries: &Expiries) -> Expiries {
        let mut by_user = locked(&self.by_user);
        let own = by_user.entry(Bytes::copy_from_slice(user)).or_default();
        own.0.extend(&expiries.0);
        own.trim();
        own.clone()
    }

    async fn store(&self, user: &[u8]) -> Result<(), Error> {
        let (db, key) = (self.context.database().essential(), Bytes::from([PREFIX, user].concat()));
        loop {
            let row = db.get(&BUCKET, key.clone()).await?;
            let stored = row.as_ref().map(|it| Expiries::decode(&it.value)).unwrap_or_default();
            let all = self.note(user, &stored);
            let Some(last) = all.0.last().filter(|_| !all.0.is_subset(&stored.0)) else {
                return Ok(());
            };
            let ttl = Duration::from_millis(last.saturating_sub(now_ms()) + MARGIN_MS);
            let version = row.map_or(Version::ABSENT, |it| it.version);
            let write = Write::set_with_ttl(all.encode(), ttl);
            match db.compare_and_set(&BUCKET, key.clone(), version, write).await {
                Err(Error::Conflict) => {}
                outcome => return outcome.map(drop),
            }
        }
    }
}

impl Expiries {
    fn includes(&self, expires_ms: u64) -> bool {
        self.0.contains(&expires_ms)
            || self.0.len() >= KEPT_MAX && self.0.first() > Some(&expires_ms)
    }

    fn trim(&mut self) {
        self.0 = self.0.split_off(&now_ms().saturating_sub(MARGIN_MS));
        while self.0.len() > KEPT_MAX {
            self.0.pop_first();
        }
    }

    fn encode(&self) -> Bytes {
        self.0.iter().flat_map(|expiry| expiry.to_be_bytes()).collect()
    }

    fn decode(bytes: &[u8]) -> Expiries {
        Expiries(bytes.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect())
    }
}

fn now_ms() -> u64 {
    wall_clock().as_millis() as u64
}

#[cfg(test)]
#[test]
fn no_number_of_logouts_brings_a_session_back() {
    let first = now_ms() + 3_600_000;
    let ended = || (0..2 * KEPT_MAX as u64).map(|it| first + 2 * it);
    let mut expiries = Expiries(ended().chain([1]).collect());
    expiries.trim();
    let expiries = Expiries::decode(&expiries.encode());
    assert_eq!(expiries.0.len(), KEPT_MAX);
    assert!(ended().all(|it| expiries.includes(it)));
    assert!(!expiries.includes(first + 3 * KEPT_MAX as u64 + 1), "a recent session goes on");
}
