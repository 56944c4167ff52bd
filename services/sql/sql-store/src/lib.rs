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
//! Each module may use only those above it in this table, which `cargo xtask tidy` enforces.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `types`, `options`, `signal`, `range_set` | what all others share |
//! | `layout` | what is stored: versions, undo blocks, the slots of recent batches, the feed and the queues |
//! | `spill` | the temporary files of a transaction that outgrows its memory |
//! | `lock` | what a lock covers, and the sets of locks that both sides keep |
//! | `message` | the calls between the nodes and the manager |
//! | `staging` | the chunks in which a large transaction waits for its steps |
//! | `manager` | the elected side: a pure core with the locks and the commits, and the tasks that write for it |
//! | `client` | every node's side: [`Store`], [`Session`], [`Transaction`], the tail and the caches |
//! | `restore` | how a restore replaces the manager |

mod client;
mod layout;
mod lock;
mod manager;
mod message;
mod options;
mod range_set;
pub mod restore;
mod signal;
mod spill;
mod staging;
mod types;

pub use base::KeyRange;
pub use client::{
    Branch, EncodedEvents, EventEncoder, Events, NamedLock, Part, Pieces, STEP_TIME_MAX, Savepoint,
    Scan, Session, Shard, Step, Store, Transaction, Writers,
};
pub use layout::FEED_READERS;
pub use layout::feed::gaps::Gap;
pub use layout::feed::{FeedEntry, FeedPlace};
pub use layout::queue::{Position, Queue};
pub use lock::listing::{Lock, LockHolder, LockList, LockObject, LockWait};
pub use manager::QueueWatch;
pub use options::Options;
pub use spill::Multimap;
pub use types::{
    Committed, Direction, EVENT_BYTES_MAX, Error, Isolation, KEPT_BYTES_MAX, KEY_BYTES_MAX, Locked,
    MESSAGE_BYTES_MAX, Mode, Result, Snapshot, TRANSACTION_BYTES_MAX, VALUE_BYTES_MAX, View, Wait,
};

use handle::locked;
