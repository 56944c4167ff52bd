//! A node's side of transactions. [`Store`] opens sessions, and those begin transactions.
//!
//! They rest on `owner`, then on `holder` and `snapshots`, then on `node`, and last on `route` and
//! `tail`. No lower module knows a higher one.

mod branch;
mod buffer;
mod commit;
mod events;
mod fragments;
mod holder;
mod holder_state;
mod node;
mod node_calls;
mod owner;
mod placement;
mod points;
mod read_ahead;
mod reserve;
mod route;
mod scan;
mod session;
mod snapshots;
mod store;
mod tail;
mod timeouts;
mod transaction;
mod unlocked;
mod versions;
mod writers;

pub use branch::Branch;
pub use buffer::Savepoint;
pub use events::{EncodedEvents, EventEncoder, Events};
pub use fragments::{Part, Pieces, STEP_TIME_MAX, Step};
pub use owner::NamedLock;
pub use placement::Shard;
pub use scan::Scan;
pub use session::Session;
pub use store::Store;
pub use transaction::Transaction;
pub use writers::Writers;
