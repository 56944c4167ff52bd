//! Makes the replica writable, planned or not, and deals with the former source.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `switchover` | makes the source read-only, and waits for its last transaction |
//! | `automatic` | promotes the replica when its source is unreachable |
//! | `handover` | ends forwarding first, so that no acknowledged write is left behind |
//! | `reset` | applies the rest of the relay log, and forgets the source |
//! | `fence` | keeps the former source read-only |
//! | `errant` | finds the transactions that only it has |

pub mod automatic;
pub mod errant;
pub mod fence;
pub mod handover;
pub mod reset;
pub mod switchover;
