//! Receipts: a log entry names each forwarded write in it, so that the node that forwarded the write
//! can learn its outcome after a failover. `tasks/failover.rs` has the protocol.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `attempt` | how a forwarded write asks for a receipt |
//! | `receipt` | receipts in a log entry |
//! | `retained` | receipts that are kept in memory |

mod attempt;
mod receipt;
mod retained;

pub(crate) use attempt::{Attempt, Retention};
pub(crate) use receipt::{Receipt, decode_receipts, encode_receipts};
pub(crate) use retained::Retained;
