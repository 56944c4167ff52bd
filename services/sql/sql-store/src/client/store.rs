//! The entry point: one [`Store`] on each node.

use crate::client::node::Client;
use crate::client::route::Route;
use crate::client::{fragments, node_calls};
use crate::layout::{BUCKET, HEAD, Unused, data_range, feed};
use crate::manager::Metrics;
use crate::message::{Reply, Request};
use crate::{FeedEntry, FeedPlace, Isolation, LockList, Options, QueueWatch, Result};
use crate::{Scan, Session, Shard, Snapshot, Step, Transaction};
use base::KeyRange;
use bytes::Bytes;
use handle::Pending;
use handle::db::Database;
use handle::peers::Peers;
use kit::metrics::Registry;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A node's access to the data of SQL. It is cheap to clone, and does nothing until it is used.
#[derive(Clone)]
pub struct Store {
    client: Arc<Client>,
    /// The ordinary handle. The client's own is essential, so its commits check for room first.
    db: Database,
    /// Set once the bucket is known to exist.
    is_used: Arc<AtomicBool>,
}

impl Store {
    /// The store of a service's instance. It answers other nodes under a name of its own.
    pub fn start(context: &kit::Context) -> Store {
        Store::start_with(context, Options::default())
    }

    /// The same with other options.
    pub fn start_with(context: &kit::Context, options: Options) -> Store {
        let peers = context.peers().named("sql-store");
        let store = Store::new(context.database().clone(), Some(peers), options, context.metrics());
        store.client.route.role().iter().for_each(|role| context.add_role(role));
        let stopping = store.clone();
        context.before_stop(move || {
            let store = stopping.clone();
            async move { store.release_all().await }
        });
        let probed = store.clone();
        context.probe(move || {
            let store = probed.clone();
            async move { kit::Probed::of(store.probe().await) }
        });
        store
    }

    /// The only store on a database, for tests.
    pub fn local(db: Database) -> Store {
        Store::new(db, None, Options::default(), &Registry::default())
    }

    /// A store from its parts. Without `peers`, it must be the only one on its database.
    pub fn new(db: Database, peers: Option<Peers>, options: Options, metrics: &Registry) -> Store {
        let (ordinary, db) = (db.clone(), db.essential());
        let route = Route::new(db.clone(), peers.clone(), options.clone(), Metrics::new(metrics));
        if let Some(peers) = &peers {
            let route = Arc::clone(&route);
            peers.serve(move |_, request| {
                let route = Arc::clone(&route);
                async move { route.answer(request).await }
            });
        }
        let client = Arc::new(Client::new(db, peers, options, route, metrics));
        node_calls::serve(&client);
        Store { client, db: ordinary, is_used: Arc::default() }
    }

    /// Ends its background tasks, as the death of its process would. Later calls fail.
    pub fn stop(&self) {
        self.client.route.shut_down();
    }

    /// Call this when the node is about to stop. Its transactions get a moment to end. Then their
    /// locks are released, so that other nodes need not wait for them, and no new ones are taken.
    pub async fn release_all(&self) {
        self.client.leave().await;
    }

    /// Whether the transaction manager runs on this node, as far as it knows.
    pub fn is_manager(&self) -> bool {
        self.client.route.manager().is_some()
    }

    /// Waits until the manager runs on this node, and watches its commits. It starts no manager.
    pub async fn watch_queues(&self) -> QueueWatch {
        QueueWatch::new(self.client.route.next_manager().await)
    }

    /// Lets other nodes send fragments of queries. `run` gets a transaction at the sender's snapshot,
    /// a scan of the keys, and the fragment. If it gives no step, the sender reads the keys itself.
    pub fn serve_fragments<F>(
        &self,
        run: impl Fn(Transaction, Scan, Bytes) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Option<Step>> + Send + 'static,
    {
        fragments::serve(&self.client, run);
    }

    /// Runs `hook` with the label of each session here that loses a deadlock, before its locks go.
    pub fn on_deadlock(
        &self,
        hook: impl Fn(Store, u64) -> handle::Later<()> + Send + Sync + 'static,
    ) {
        let (db, is_used) = (self.db.clone(), Arc::clone(&self.is_used));
        let store = move |client| Store { client, db: db.clone(), is_used: Arc::clone(&is_used) };
        self.client.on_deadlock.get_or_init(|| Box::new(move |it, label| hook(store(it), label)));
    }

    /// The shards of a range in the order of their keys, as far as this node knows them.
    pub async fn shards(&self, range: &KeyRange) -> Result<Vec<Shard>> {
        fragments::shards(&self.client, range).await
    }

    /// Makes [`shards`](Store::shards) answer from this list, for tests.
    pub fn place(&self, shards: Vec<Shard>) {
        self.client.fragments.place(shards);
    }

    /// The [sizes](Database::sizes) of ranges, without the rows that the applier has yet to write.
    pub async fn sizes(&self, ranges: &[KeyRange]) -> Result<Vec<u64>> {
        let stored = Vec::from_iter(ranges.iter().map(data_range));
        Ok(self.db.sizes(&BUCKET, &stored).await?)
    }

    /// The same for the feed.
    pub async fn feed_size(&self) -> Result<u64> {
        Ok(self.db.sizes(&BUCKET, &feed::ranges()).await?.iter().sum())
    }

    /// The database that it lies in.
    pub fn database(&self) -> &Database {
        &self.db
    }

    /// A new session, for one connection.
    pub fn session(&self) -> Session {
        Session::new(Arc::clone(&self.client))
    }

    /// Begins a transaction in a session of its own.
    pub fn begin(&self, isolation: Isolation) -> Transaction {
        self.session().begin(isolation)
    }

    /// The state after all commits that have been acknowledged. This starts no manager in an
    /// unused store, so a client that only connects writes nothing.
    pub async fn newest(&self) -> Result<Snapshot> {
        if !self.is_used().await? {
            return Ok(Snapshot::default());
        }
        self.published().await
    }

    /// Reads the bucket and asks the manager, as a transaction does. Returns whether SQL is in use.
    async fn probe(&self) -> Result<bool> {
        if self.database().get(&BUCKET, HEAD).await?.is_none() {
            return Ok(false);
        }
        self.published().await?;
        Ok(self.database().probe(&BUCKET).await?)
    }

    async fn published(&self) -> Result<Snapshot> {
        match self.client.call(Request::Published(Unused)).await? {
            Reply::Published { applied, .. } => Ok(applied),
            other => Err(other.into_error()),
        }
    }

    /// Who holds locks and who waits, in the whole cluster. This starts no manager in an unused
    /// store.
    pub fn locks(&self) -> Pending<'_, Result<LockList>> {
        Box::pin(async move {
            if !self.is_used().await? {
                return Ok(LockList::default());
            }
            node_calls::list_locks(&self.client).await
        })
    }

    /// The last id that a counter has given out, or 0.
    pub async fn counter(&self, name: &[u8]) -> Result<u64> {
        match self.client.call(Request::ReadCounter(Bytes::copy_from_slice(name))).await? {
            Reply::Number(Some(last)) => Ok(last),
            other => Err(other.into_error()),
        }
    }

    /// Some entries of the feed from a sequence number on, or none if `wait` passes first. A large
    /// entry comes with only its first part.
    pub fn read_feed(&self, from: u64, wait: Duration) -> Pending<'_, Result<Vec<FeedEntry>>> {
        Box::pin(async move {
            let (db, sequence) = (self.database(), from.max(1));
            let deadline = db.now().saturating_add(wait);
            loop {
                let left = deadline.saturating_sub(db.now()).as_millis();
                let wait_ms = u64::try_from(left).unwrap_or(u64::MAX);
                let last = match self.client.call(Request::AwaitFeed { sequence, wait_ms }).await? {
                    Reply::Snapshot(snapshot) => snapshot.feed_sequence,
                    other => return Err(other.into_error()),
                };
                if last >= sequence {
                    return feed::read(db, sequence, last).await;
                } else if wait_ms == 0 {
                    return Ok(Vec::new());
                }
            }
        })
    }

    /// The sequence number of the oldest entry of the feed, or of the next one if it is empty.
    pub async fn feed_start(&self) -> Result<u64> {
        feed::start(self.database()).await
    }

    /// The sequence number and the offset of the first entry that begins at or after an offset. If
    /// there is none, they are those of the next entry to be written.
    pub async fn seek_feed(&self, offset: u64) -> Result<(u64, u64)> {
        let place = self.find_in_feed(|it| it.offset >= offset).await?;
        Ok((place.sequence, place.offset))
    }

    /// The first entry from which on `holds` is true, or else the next entry to be written.
    pub fn find_in_feed<'a>(
        &'a self,
        holds: impl Fn(&FeedPlace) -> bool + Send + Sync + 'a,
    ) -> Pending<'a, Result<FeedPlace>> {
        Box::pin(async move {
            let (first, end) = (self.feed_start().await?, self.feed_end().await?);
            let found = feed::search(self.database(), first, end.sequence - 1, holds).await?;
            Ok(found.unwrap_or(end))
        })
    }

    /// The place of the next entry to be written.
    pub async fn feed_end(&self) -> Result<FeedPlace> {
        let newest = self.indexed().await?;
        Ok(FeedPlace { sequence: newest.feed_sequence + 1, offset: newest.feed_bytes, time: None })
    }

    /// Where an entry begins, if it is not trimmed and precedes a [`Store::feed_end`].
    pub async fn place_in_feed(&self, sequence: u64) -> Result<Option<FeedPlace>> {
        feed::place_of(self.database(), sequence).await
    }

    /// Deletes the entries of the feed before a sequence number.
    pub fn trim_feed(&self, before: u64) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            feed::trim(&self.client.db, before.min(self.indexed().await?.feed_sequence + 1)).await
        })
    }

    /// The same as [`Store::newest`], once the index of the feed has all its entries.
    async fn indexed(&self) -> Result<Snapshot> {
        let newest = self.newest().await?;
        if newest.feed_sequence == 0 {
            return Ok(newest);
        }
        let request = Request::AwaitFeed { sequence: newest.feed_sequence, wait_ms: 0 };
        match self.client.call(request).await? {
            Reply::Snapshot(_) => Ok(newest),
            other => Err(other.into_error()),
        }
    }

    async fn is_used(&self) -> Result<bool> {
        if !self.is_used.load(Relaxed) {
            if Box::pin(self.database().get(&BUCKET, HEAD)).await?.is_none() {
                return Ok(false);
            }
            self.is_used.store(true, Relaxed);
        }
        Ok(true)
    }
}
