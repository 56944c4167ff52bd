//! MySQL replication in both directions. It is a library that the SQL service calls.
//!
//! **As a source**, each transaction records its changes as binlog events, which the store commits
//! with it in its change feed. The binlog is a view of that feed: an entry's sequence number is its
//! GTID, and its offset gives its file and position. So every node serves the same binlog.
//!
//! **As a replica**, one elected node runs a receiver, which writes the source's transactions into
//! a relay log, and an applier, which executes them. The applier stores its position in the same
//! transaction as the rows, so each is applied exactly once, whichever nodes die.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `binlog` | the bytes of events |
//! | `gtid` | sets of transaction ids |
//! | `identity` | the cluster's server id and UUID |
//! | `source` | recording changes, and serving them to replicas |
//! | `replica` | following another server |
//! | `changefeed` | the changes as a topic of JSON records |
//! | `elected_task` | electing the node that does background work |
//!
//! The steps for a new kind of binlog event are at the top of [`replica`]. A replica reaches SQL only
//! through the traits [`replica::Session`] and [`replica::Target`], and a changefeed through
//! [`changefeed::ReadTables`].

mod binlog;
pub mod changefeed;
mod elected_task;
mod gtid;
mod identity;
pub mod replica;
pub mod source;

pub use binlog::checksum::row_checksum;
pub use binlog::json_edit::JsonEdit;
pub use binlog::query::{Query, Setting};
pub use binlog::statement::Statement;
pub use binlog::table::{Gaps, RowChange, row_key};
pub use elected_task::ElectedTask;
pub use gtid::{GtidSet, Uuid};
pub use identity::Identity;

use bytes::Bytes;
use kit::metrics::Gauge;
use ring::rand::{SecureRandom, SystemRandom};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sql_query::store_error;
use sql_types::{Error, Result};

const FORMAT: u8 = 1;
/// Begins the name of a database in which a replica fills the new copies of tables.
const COPY_PREFIX: &str = "_underpin_copy_";

/// A small record as it is stored: a format byte and JSON.
fn encode(record: &impl Serialize) -> Bytes {
    let mut bytes = vec![FORMAT];
    serde_json::to_writer(&mut bytes, record).expect("records have only plain fields");
    bytes.into()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let record = bytes.strip_prefix(&[FORMAT]).and_then(|json| serde_json::from_slice(json).ok());
    record.ok_or_else(|| Error::internal("a record of replication has an unknown format"))
}

/// A random number for a restore, which runs outside the nodes.
fn system_random() -> u64 {
    let mut bytes = [0; 8];
    SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
    u64::from_be_bytes(bytes)
}

fn database_error(error: handle::db::Error) -> Error {
    store_error(error.into())
}

/// Whether trying again may help: after a lock wait, a deadlock or an outage of this cluster.
pub fn is_transient(error: &Error) -> bool {
    let outages = [sql_store::Error::Unavailable, sql_store::Error::Unknown];
    let is_outage =
        outages.iter().any(|outage| store_error(outage(String::new())).code == error.code);
    is_outage || matches!(error.code, 1205 | 1213)
}

/// Gauges that only the elected node reports.
struct ClearOnDrop<'a>([&'a Gauge; 2]);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|gauge| gauge.set(0));
    }
}
