//! The transactions of SQL: snapshots, row locks and the change feed, over ordered byte keys.
//!
//! Rows and their older versions lie in one system bucket, which every node reads directly. One
//! elected instance, the manager, hands out snapshots and timestamps and keeps the locks in memory.
//! It logs each batch of commits with one write, and brings the shards up to date later.
//! `docs/design/sql-transactions.md` has the rules and their reasons.
//!
//! ```
//! use bytes::Bytes;
//! use underpin_sql_store::{Error, Isolation, Locked, Mode, Store, Wait};
//!
//! /// Appends a byte to a value. It loses no concurrent update.
//! async fn append(store: &Store, key: Bytes, byte: u8) -> Result<(), Error> {
//!     let txn = store.begin(Isolation::RepeatableRead);
//!     let wait = Wait::For(std::time::Duration::from_secs(50));
//!     let found = txn.lock_and_get(&[key.clone()], Mode::Exclusive, wait).await?;
//!     let mut value = match &found[0] {
//!         Locked::Value(Some(value)) => value.to_vec(),
//!         _ => Vec::new(),
//!     };
//!     value.push(byte);
//!     txn.put(key, value.into())?;
//!     txn.commit().await.map(drop)
//! }
//! ```
//!
//! Any future may be dropped. Dropping a commit leaves its outcome unknown.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `store`, `session`, `transaction`, `scan` | the interface |
//! | `fragments` | running a part of a query on the leaders of its shards |
//! | `branch` | prepared transactions, for XA |
//! | `buffer`, `events` | a transaction's own writes and events, with savepoints |
//! | `spill` | the temporary files for those and for its locks |
//! | `snapshots` | learning the newest state from the manager |
//! | `tail`, `positions` | the versions that the shards do not have yet, and the caches below them |
//! | `read_ahead` | caching many short ranges by one scan |
//! | `versions` | reading a key as of a snapshot |
//! | `holder`, `holding`, `held`, `range_set` | a transaction's or a session's requests for locks, and those granted |
//! | `timeouts` | a second timeout for locks, while certain names are held |
//! | `listing` | the lock table, as operators see it |
//! | `nodes` | the calls that every node answers |
//! | `writers` | finding and awaiting the uncommitted writes of others |
//! | `commit` | having a commit written, and finding out what became of it |
//! | `batch`, `lanes` | what a batch of commits writes, and how their order is recorded |
//! | `staging`, `steps` | writing the rows of a large transaction |
//! | `client` | what this node has open, and the heartbeats that keep it alive |
//! | `route` | the election of the manager, and the way to it |
//! | `message`, `layout` | the formats of calls and of stored records |
//! | `feed` | reading and trimming the change feed |
//! | `queue` | messages that commit with a transaction, in the order of the commits |
//! | `restore` | how a restore replaces the manager |
//! | `manager` | the lock table, the journal, the applier, the head, and the collection of old versions |
//! | `previous` | running beside nodes of 0.2 |

mod batch;
mod branch;
mod buffer;
mod client;
mod commit;
mod events;
mod feed;
mod fragments;
mod held;
mod holder;
mod holding;
mod lanes;
mod layout;
mod listing;
mod manager;
mod message;
mod nodes;
mod options;
mod positions;
mod previous;
mod queue;
mod range_set;
mod read_ahead;
pub mod restore;
mod route;
mod scan;
mod session;
mod signal;
mod snapshots;
mod spill;
mod staging;
mod store;
mod stored_rows;
mod tail;
mod timeouts;
mod transaction;
mod types;
mod undo;
mod versions;
mod writers;

pub use base::KeyRange;
pub use branch::Branch;
pub use buffer::Savepoint;
pub use events::{EncodedEvents, EventEncoder, Events};
pub use feed::FeedEntry;
pub use fragments::{Part, Pieces, STEP_TIME_MAX, Shard, Step};
pub use listing::{Lock, LockHolder, LockList, LockObject, LockWait};
pub use options::Options;
pub use queue::{Position, Queue, QueueWatch};
pub use scan::Scan;
pub use session::{NamedLock, Session};
pub use spill::Multimap;
pub use store::Store;
pub use transaction::Transaction;
pub use types::{
    Committed, Direction, EVENT_BYTES_MAX, Error, Isolation, KEPT_BYTES_MAX, KEY_BYTES_MAX, Locked,
    Mode, Snapshot, TRANSACTION_BYTES_MAX, VALUE_BYTES_MAX, View, Wait,
};
pub use writers::Writers;

/// The result of a call to the store.
pub type Result<T> = std::result::Result<T, Error>;

/// Shared state stays usable when a task has panicked.
fn locked<T>(shared: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
