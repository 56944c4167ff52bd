//! The encoding of replies and errors, for RESP2 and RESP3.
//!
//! A command that needs the node chooses a `Format`, which says how the node's answer will
//! be encoded. It waits in a `Slot` until the answer has arrived and all earlier replies are
//! written to the connection's `Output`. Nothing here knows connections.

pub mod answer;
pub mod buckets;
pub mod errors;
pub mod exec;
pub mod format;
pub mod ids;
pub mod output;
pub mod pubsub;
pub mod recover;
pub mod role;
pub mod scan;
pub mod slot;
pub mod snapshot;
pub mod status;
pub mod trace;
pub mod watch;
