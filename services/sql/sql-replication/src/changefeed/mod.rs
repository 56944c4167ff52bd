//! Changefeeds: the changes of tables as a topic of JSON records.
//!
//! `reader` turns the binlog into a numbered stream of records, which `publisher` appends to the topic.

mod envelope;
mod publisher;
mod reader;
mod restored;
mod snapshot;

pub use restored::producers;
pub use snapshot::{ReadTables, Snapshot};

use crate::elected_task::ElectedTask;
use crate::{COPY_PREFIX, Identity, database_error};
use futures_util::future::{join_all, select};
use handle::db::{self, Bucket, Database, Range, Version, Write};
use kit::metrics::Gauge;
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::Store;
use sql_types::{Error, Result};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use topics::{Topic, Topics};

/// Each changefeed is one row, under the name of its topic.
pub const BUCKET: Bucket = Bucket::system("_sql_changefeeds");
const CHANGEFEEDS_MAX: usize = 100;
const POLL: Duration = Duration::from_secs(1);

/// One node's access to the changefeeds. Any node can control them.
pub struct Changefeeds {
    store: Store,
    db: Database,
    topics: Topics,
    task: ElectedTask,
    behind: Gauge,
    broken: Gauge,
}

/// A changefeed as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changefeed {
    /// The name of its topic.
    pub topic: String,
    /// A database with one of its tables or with all. Without any, it has all tables.
    pub tables: Vec<(String, Option<String>)>,
    /// Why it cannot go on. It keeps trying.
    pub error: Option<String>,
    /// Tells it from an earlier one on the same topic.
    id: u64,
    progress: publisher::Progress,
    /// How many restores the cluster had when the topic was last known not to be ahead of it.
    #[serde(default)]
    restores: usize,
    /// Whether the records of a table without a primary key have a unique key. Changefeeds of
    /// earlier versions go on without, so that a row's records stay in one partition.
    #[serde(default)]
    pub takes_unique_keys: bool,
    /// How many snapshots of single tables its publishers have begun.
    #[serde(default)]
    snapshots_begun: u64,
    /// The finished ones that the stream has not passed yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    snapshots: Vec<Covered>,
}

/// The transactions whose changes of a table a snapshot has in their place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Covered {
    table: TableName,
    /// The one whose rows the binlog lacks.
    first: u64,
    last: u64,
}

/// Where a new changefeed begins.
#[derive(Clone, Copy)]
pub enum Start {
    /// With the next transaction.
    Now,
    /// With the oldest transaction of the binlog.
    Oldest,
    /// With the transaction that has this sequence number.
    At(u64),
}

impl Changefeed {
    /// The number of the first transaction that may not be in the topic yet.
    pub fn next_transaction(&self) -> u64 {
        self.progress.done.transaction
    }

    /// Whether it publishes the changes of a table.
    pub fn includes(&self, name: &TableName) -> bool {
        includes(&self.tables, name)
    }

    /// Whether it publishes what a transaction has logged about a table. A snapshot is begun in
    /// the middle of its first transaction, which must keep the numbers of its records.
    fn publishes(&self, name: &TableName, transaction: u64) -> bool {
        self.includes(name)
            && self.covered(name, transaction).is_none_or(|it| it.first == transaction)
    }

    fn covered(&self, name: &TableName, transaction: u64) -> Option<&Covered> {
        let covers =
            |it: &&Covered| it.table == *name && (it.first..=it.last).contains(&transaction);
        self.snapshots.iter().find(covers)
    }
}

/// Whether a changefeed for these tables publishes the changes of one.
pub fn includes(tables: &[(String, Option<String>)], name: &TableName) -> bool {
    let is_own = !is_interim_name(&name.name) && !name.database.starts_with(COPY_PREFIX);
    let matches = |(database, table): &(String, Option<String>)| {
        *database == name.database && table.as_ref().map_or(is_own, |it| *it == name.name)
    };
    tables.is_empty() && is_own || tables.iter().any(matches)
}

/// Whether `restore --only` has given a table this name, until it takes its place or is removed.
pub fn is_interim_name(table: &str) -> bool {
    let rest = ["_restoring_", "_replaced_"].iter().find_map(|prefix| table.strip_prefix(prefix));
    let digest = rest.and_then(|rest| rest.split('_').next()).unwrap_or_default();
    digest.len() == 16 && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl Changefeeds {
    /// It sends no request until it is used.
    pub fn new(context: &kit::Context, store: Store) -> Arc<Changefeeds> {
        let (db, gauge) =
            (store.database().clone(), |name, help| context.metrics().gauge(name, help, &[]));
        Arc::new(Changefeeds {
            topics: Topics::new(&db),
            task: ElectedTask::new("sql-changefeeds", context),
            behind: gauge(
                "underpin_sql_changefeed_lag_transactions",
                "How many transactions the slowest changefeed has yet to publish",
            ),
            broken: gauge("underpin_sql_changefeeds_broken", "How many changefeeds have an error"),
            store,
            db,
        })
    }

    /// Lets this node publish when it is elected to.
    pub fn supervise(self: &Arc<Self>, tables: Box<dyn ReadTables>) {
        let this = Arc::clone(self);
        self.db.spawn(async move {
            let first = Range::prefix("").limit(1);
            let has_work = || async { Ok(!this.db.range(&BUCKET, &first).await?.is_empty()) };
            this.task.run(has_work, || this.publish_all(&*tables)).await;
        });
    }

    /// Lets this node look for changefeeds that a restore may have brought.
    pub fn wake(&self) {
        self.task.wake();
    }

    /// Creates a changefeed. A topic that does not exist is created with one partition.
    pub async fn create(
        &self,
        topic: &str,
        tables: Vec<(String, Option<String>)>,
        start: Start,
    ) -> Result<()> {
        let oldest = self.store.feed_start().await.map_err(store_error)?;
        let next = self.store.newest().await.map_err(store_error)?.feed_sequence + 1;
        let first = match start {
            Start::Now => next,
            Start::Oldest => oldest,
            Start::At(number) if (oldest..=next).contains(&number) => number,
            Start::At(number) => {
                let message = format!("A changefeed can begin at {oldest} to {next}, not {number}");
                return Err(Error::new(1236, message));
            }
        };
        self.prepare_topic(topic, &tables).await?;
        let progress = publisher::Progress::at(first);
        let (id, restores) = (self.db.random(), Identity::load(&self.store).await?.restores());
        let feed = Changefeed {
            topic: topic.into(),
            tables,
            error: None,
            id,
            progress,
            restores,
            takes_unique_keys: true,
            snapshots_begun: 0,
            snapshots: Vec::new(),
        };
        let row = Write::set(crate::encode(&feed));
        match self.db.compare_and_set(&BUCKET, topic, Version::ABSENT, row).await {
            Err(db::Error::Conflict) => return Err(exists(topic)),
            result => result.map_err(database_error)?,
        };
        self.task.announce().await;
        Ok(())
    }

    /// Checks that there is room for a changefeed on a topic, and creates the topic if need be.
    async fn prepare_topic(
        &self,
        topic: &str,
        tables: &[(String, Option<String>)],
    ) -> Result<Arc<Topic>> {
        let feeds = self.list().await?;
        if feeds.iter().any(|feed| feed.topic == topic) {
            return Err(exists(topic));
        } else if feeds.len() >= CHANGEFEEDS_MAX {
            let message = format!("A cluster can have at most {CHANGEFEEDS_MAX} changefeeds");
            return Err(Error::new(1210, message));
        }
        // This replaces what the node has cached of a topic that was just deleted.
        drop(self.topics.catalog().get(topic).await);
        let created = self.topics.catalog().get_or_create(topic, 1, topics::Config::default());
        let topic = created.await.map_err(topic_error)?;
        check_keys(&topic, tables).map(|()| topic)
    }

    /// Removes a changefeed, and returns whether it existed. Its topic stays.
    pub async fn remove(&self, topic: &str) -> Result<bool> {
        let existed = self.db.get(&BUCKET, topic).await.map_err(database_error)?.is_some();
        if existed {
            self.db.delete(&BUCKET, topic).await.map_err(database_error)?;
        }
        Ok(existed)
    }

    /// All changefeeds, by the names of their topics.
    pub async fn list(&self) -> Result<Vec<Changefeed>> {
        let rows = self.db.range(&BUCKET, &Range::prefix("")).await.map_err(database_error)?;
        rows.iter().map(|(_, row)| crate::decode(row)).collect()
    }

    /// Starts all publishers again whenever a changefeed is created or removed.
    async fn publish_all(&self, tables: &dyn ReadTables) {
        let _cleared = crate::ClearOnDrop([&self.behind, &self.broken]);
        loop {
            let (Ok(feeds), Ok(identity)) = (self.list().await, Identity::load(&self.store).await)
            else {
                self.db.sleep(POLL).await;
                continue;
            };
            let publishers =
                join_all(feeds.iter().map(|it| publisher::run(self, it, &identity, tables)));
            let forever = async {
                publishers.await;
                std::future::pending::<()>().await;
            };
            select(pin!(forever), pin!(self.measure_until_changed(&feeds))).await;
        }
    }

    async fn measure_until_changed(&self, known: &[Changefeed]) {
        loop {
            self.db.sleep(POLL).await;
            let (Ok(feeds), Ok(newest)) = (self.list().await, self.store.newest().await) else {
                continue;
            };
            if !feeds.iter().map(|it| it.id).eq(known.iter().map(|it| it.id)) {
                return;
            }
            let behind =
                |it: &Changefeed| (newest.feed_sequence + 1).saturating_sub(it.next_transaction());
            self.behind.set(feeds.iter().map(behind).max().unwrap_or(0));
            self.broken.set(feeds.iter().filter(|it| it.error.is_some()).count() as u64);
        }
    }
}

/// A record's key does not name its table, so compaction would let one table's rows remove another's.
fn check_keys(topic: &Topic, tables: &[(String, Option<String>)]) -> Result<()> {
    if topic.config.is_compacted() && !matches!(tables, [(_, Some(_))]) {
        let message = "A compacted topic can take the changes of only one table, since rows of \
                       different tables may have the same key; create a changefeed for each \
                       table, or set cleanup.policy=delete";
        return Err(Error::new(1210, message));
    }
    Ok(())
}

fn exists(topic: &str) -> Error {
    Error::new(1050, format!("Changefeed '{topic}' already exists"))
}

fn topic_error(error: topics::Error) -> Error {
    match error {
        topics::Error::Failed(error) => database_error(error),
        other => Error::new(1210, format!("The topic cannot be written: {other}")),
    }
}
