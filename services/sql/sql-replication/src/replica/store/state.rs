//! What the replica stores.
//!
//! The configuration and the relay log lie in a bucket of their own, so that they cause no
//! versions and no work for the transaction manager. The applier's position lies beside the rows.
//! Changing the source begins a new *epoch*, which discards the relay log and both positions in it
//! with one write.

use super::barrier::Barrier;
use crate::replica::client::environment::Environment;
use crate::replica::client::filter::Filter;
use crate::replica::client::options::Source;
use crate::replica::client::position::Coordinates;
use crate::{Uuid, database_error};
use bytes::Bytes;
use handle::db::{Bucket, Database};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sql_query::store_error;
use sql_store::{Mode, Transaction, View, Wait};
use sql_types::{Error, Result};
use std::time::Duration;

/// The bucket of the configuration and the relay log.
pub const BUCKET: Bucket = Bucket::system("_sql_replica");
pub const CONFIG: &str = "config";
pub const RECEIVED: &str = "received";
const APPLIED: Bytes = Bytes::from_static(b"r/applied");
pub const RECOPY: Bytes = Bytes::from_static(b"r/recopy");

/// The state of the receiver or of the applier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    /// Names the `START REPLICA` that it runs under, or `None` if it is stopped.
    pub run: Option<u64>,
    /// Its last error.
    pub fault: Option<Fault>,
}

/// An error as `SHOW REPLICA STATUS` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// MySQL's number.
    pub code: u16,
    /// What happened.
    pub message: String,
    /// When, since the Unix epoch.
    pub seconds: u64,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    pub source: Source,
    pub epoch: u64,
    /// The file and the position at which this epoch begins.
    pub start: (String, u64),
    pub receiver: Role,
    pub applier: Role,
    pub is_connected: bool,
    /// As of the last connection.
    pub source_id: u32,
    /// Whether the receiver has yet to connect with these options. Nothing is promoted by itself then.
    #[serde(default)]
    pub is_untried: bool,
    pub source_uuid: Option<Uuid>,
    /// Whether an automatic promotion has begun.
    #[serde(default)]
    pub is_promoting: bool,
    /// Whether any promotion has begun, so that no more writes are forwarded.
    #[serde(default, rename = "is_parting")]
    pub is_handing_over: bool,
    /// The receiver stores these before the events that they explain.
    #[serde(default, rename = "facts")]
    pub env: Environment,
    #[serde(default, rename = "hold")]
    pub barrier: Option<Barrier>,
    /// Replaces the source's filter while an import brings its finished tables up to date.
    #[serde(default)]
    pub import_filter: Option<Filter>,
    /// How far a source that does not log other servers' changes had replicated any at first.
    #[serde(default)]
    pub unlogged_position: Option<String>,
}

/// The end of the relay log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    pub epoch: u64,
    pub next_segment: u64,
    pub coordinates: Coordinates,
}

/// How far the relay log has been applied. Its GTIDs outlast the epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    pub epoch: u64,
    pub segment: u64,
    /// The next transaction of the segment.
    pub transaction: usize,
    /// Its next event. This is above 0 only after the first half of a `CREATE TABLE ... SELECT`.
    pub event: usize,
    pub coordinates: Coordinates,
    /// How many transactions an administrator has asked to skip.
    pub skip: u64,
    /// Counts stops and changes of the source, which thereby fail the checkpoint of a running statement.
    pub stops: u64,
}

impl Config {
    pub fn filter(&self) -> &Filter {
        self.import_filter.as_ref().unwrap_or(&self.source.filter)
    }

    pub fn refuses_forwarding(&self) -> bool {
        self.is_handing_over || self.is_promoting
    }

    pub fn is_running(&self) -> bool {
        self.receiver.run.is_some() && self.applier.run.is_some()
    }
}

impl Applied {
    pub async fn read(txn: &Transaction, view: View) -> Result<Applied> {
        let stored = txn.get(&APPLIED, view).await.map_err(store_error)?;
        stored.map_or_else(|| Ok(Applied::default()), |bytes| crate::decode(&bytes))
    }

    /// Reads it under a lock. That lock keeps appliers apart, whatever the election says.
    pub async fn lock(txn: &Transaction) -> Result<Applied> {
        let wait = Wait::For(Duration::from_secs(3600));
        txn.lock(&[APPLIED, RECOPY], Mode::Exclusive, wait).await.map_err(store_error)?;
        Applied::read(txn, View::Newest).await
    }

    pub fn write(&self, txn: &Transaction) -> Result<()> {
        txn.put(APPLIED, crate::encode(self)).map_err(store_error)
    }

    /// What it means in the configuration's epoch.
    pub fn within(mut self, config: &Config) -> Applied {
        if self.epoch != config.epoch {
            (self.epoch, self.segment, self.transaction, self.event) = (config.epoch, 0, 0, 0);
            (self.coordinates.file, self.coordinates.offset) = config.start.clone();
        }
        self
    }
}

pub async fn read<T: DeserializeOwned>(db: &Database, key: &str) -> Result<Option<T>> {
    let stored = db.get(&BUCKET, key).await.map_err(database_error)?;
    stored.map(|stored| crate::decode(&stored.value)).transpose()
}

pub async fn write(db: &Database, key: &str, record: &(impl Serialize + Sync)) -> Result<()> {
    db.set(&BUCKET, key, crate::encode(record)).await.map_err(database_error)
}

pub(crate) fn no_source() -> Error {
    Error::new(
        1200,
        "The server is not configured as replica; run CHANGE REPLICATION SOURCE TO first",
    )
}

/// Lets `?` convert the errors of both layers inside a transaction of the handle.
pub struct Failure(pub Error);

impl From<handle::db::Error> for Failure {
    fn from(error: handle::db::Error) -> Failure {
        Failure(database_error(error))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure(error)
    }
}
