//! Keeps the binlog from filling the disks, and tells who would miss what it drops.
//!
//! The store drops transactions by their age. The node of the transaction manager also drops the
//! oldest ones when the binlog exceeds its limit, or when a disk is about to be full.
//!
//! | module | what it does |
//! | --- | --- |
//! | `room` | computes how much of the binlog the disks can hold |
//! | `nodes` | asks the nodes for their free space, and gives them the problems for their status |
//! | `survey` | finds the readers, and how close each is to losing transactions |
//! | `keeper` | drops transactions, and reports |
//! | `statements` | runs PURGE BINARY LOGS, SHOW BINLOG READERS and DROP BINLOG READER |

mod keeper;
mod nodes;
mod room;
mod statements;
mod survey;

pub use keeper::start;
pub(super) use statements::{drop_reader, purge, purge_before, readers};
